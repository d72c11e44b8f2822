//! Access to a cluster that may be secured: Kafka connections, HTTP, and klamm's commands.

use std::net::TcpStream;

use std::process::{Command, Stdio};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};
use std::{fs, io, thread};

use integration::wire::{Connection, Handshake, PLAINTEXT};
use integration::{Klamm, binary};
use kafka_protocol::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
use kafka_protocol::protocol::StrBytes;
use klamm_security::tls::TlsSettings;
use rustls::{ClientConfig, ClientConnection, StreamOwned};

use super::life::note;

pub const REGISTRY_PORT: u16 = 8081;
/// Time in which a command has to succeed, including that of the faults.
const COMMAND_TIME: Duration = Duration::from_secs(180);

/// Path of a file of this life.
pub fn file(name: &str) -> String {
    std::env::temp_dir().join(name).display().to_string()
}

pub fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Security {
    None,
    Sasl,
    /// TLS and SASL.
    Tls,
}

impl Security {
    /// Handshake without a login.
    pub fn transport(self) -> Handshake {
        if self == Self::Tls { encrypt } else { PLAINTEXT }
    }

    pub fn handshake(self) -> Handshake {
        match self {
            Self::None => PLAINTEXT,
            Self::Sasl => |socket| as_admin(Connection::over(socket)),
            Self::Tls => |socket| as_admin(encrypt(socket)?),
        }
    }

    /// Writes the secrets and the commands' settings. Returns the options of a node.
    pub fn prepare(self) -> Vec<String> {
        let (secrets, mut options, mut settings) = (file("secrets"), Vec::new(), String::new());
        if self != Self::None {
            options.extend(["--user", "admin:secret", "--allow", "admin: all", "--secrets-dir", &secrets]);
            let protocol = if self == Self::Tls { "SASL_SSL" } else { "SASL_PLAINTEXT" };
            settings = format!(
                "security.protocol={protocol}\nsasl.mechanism=SCRAM-SHA-256\nsasl.jaas.config=\
                 org.apache.kafka.common.security.scram.ScramLoginModule required username=admin password=secret;\n"
            );
            if self == Self::Tls {
                options.push("--tls");
                settings += &format!("ssl.truststore.type=PEM\nssl.truststore.location={secrets}/ca.pem\n");
            }
            Klamm::spawn(&options).terminate();
        }
        fs::write(file("client.properties"), settings).expect("a file");
        options.into_iter().map(str::to_owned).collect()
    }
}

fn encrypt(socket: TcpStream) -> io::Result<Connection> {
    static CONFIG: LazyLock<Arc<ClientConfig>> = LazyLock::new(|| {
        let ca = fs::read_to_string(file("secrets/ca.pem")).expect("the CA");
        let settings = TlsSettings::new(|name| (name == "ssl.truststore.certificates").then(|| ca.clone()));
        Arc::new(settings.and_then(|settings| settings.client()).expect("valid settings"))
    });
    let tls = ClientConnection::new(Arc::clone(&CONFIG), socket.peer_addr()?.ip().into());
    Ok(Connection::over(StreamOwned::new(tls.map_err(io::Error::other)?, socket)))
}

/// Returns whether the broker accepts the password.
pub fn log_in(connection: &mut Connection, user: &str, password: &str) -> io::Result<bool> {
    connection.call(1, &SaslHandshakeRequest::default().with_mechanism(text("PLAIN")))?;
    let request = SaslAuthenticateRequest::default().with_auth_bytes(format!("\0{user}\0{password}").into());
    Ok(connection.call(2, &request)?.error_code == 0)
}

fn as_admin(mut connection: Connection) -> io::Result<Connection> {
    // Real clients give up after this error.
    assert!(log_in(&mut connection, "admin", "secret")?, "a valid password was refused");
    Ok(connection)
}

/// Sends a GET request, or a POST with a body. Returns the body of a successful response, or else what went wrong.
pub fn http(url: &str, body: Option<&str>) -> Result<String, String> {
    let (mut curl, ca) = (Command::new("curl"), file("secrets/ca.pem"));
    let url = if fs::exists(&ca).is_ok_and(|has_tls| has_tls) {
        curl.args(["--cacert", &ca]);
        &url.replacen("http:", "https:", 1)
    } else {
        url
    };
    // A scrape gets the default timeout of Prometheus.
    let seconds = if url.ends_with("/metrics") { "10" } else { "3" };
    curl.args([
        "-sS",
        "--fail-with-body",
        "--max-time",
        seconds,
        "--noproxy",
        "*",
        "--user",
        "admin:secret",
        url,
    ]);
    output(curl.args(body.into_iter().flat_map(|body| ["-H", "Content-Type: application/json", "-d", body])))
}

fn output(command: &mut Command) -> Result<String, String> {
    let output = command.stdin(Stdio::null()).output().expect("the program can be started");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).trim().to_owned();
    if output.status.success() { Ok(text) } else { Err(format!("{text} ({})", output.status)) }
}

/// Runs a command of klamm in the directory of this life.
pub fn klamm(line: &str) -> Result<String, String> {
    let mut command = Command::new("timeout");
    output(
        command
            .arg(COMMAND_TIME.as_secs().to_string())
            .arg(binary())
            .args(line.split_whitespace())
            .current_dir(file("")),
    )
}

/// Repeats a command until it succeeds, as an operator does. Returns its output.
pub fn insist(line: &str, bootstrap: &str) -> String {
    let began = Instant::now();
    loop {
        let error =
            match klamm(&format!("{line} --bootstrap-server {bootstrap} --command-config client.properties"))
            {
                Ok(output) => return output,
                Err(error) => error,
            };
        // The response to an earlier attempt was lost.
        if ["already has", "credential that does not exist"].iter().any(|done| error.contains(done)) {
            return error;
        }
        assert!(began.elapsed() < COMMAND_TIME && !error.ends_with("status: 2)"), "klamm {line}: {error}");
        note("Retry", error.lines().last().unwrap_or_default());
        thread::sleep(Duration::from_secs(1));
    }
}
