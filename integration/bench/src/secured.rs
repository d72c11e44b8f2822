//! Listeners with a password, with and without TLS, beside the ordinary one.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::server::Kind;

/// User who logs in.
pub const USER: &str = "bench";
/// Password of the user and of the key store.
pub const PASSWORD: &str = "bench-secret";
const LOGIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";

/// Properties of a broker with a SASL_PLAINTEXT listener at `address`. `others` are its other listeners.
///
/// klamm checks the password against the user's SCRAM credential, which costs a hash. Apache Kafka cannot, and compares it
/// with the one in its configuration.
#[must_use]
pub fn login_properties(kind: Kind, address: &str, others: &str) -> Vec<String> {
    let user = if kind == Kind::Kafka { format!(" user_{USER}=\"{PASSWORD}\"") } else { String::new() };
    vec![
        format!("listeners={others},SASL_PLAINTEXT://{address}"),
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT".to_owned(),
        "sasl.enabled.mechanisms=PLAIN".to_owned(),
        format!("listener.name.sasl_plaintext.plain.sasl.jaas.config={LOGIN_MODULE}{user};"),
    ]
}

/// Secured listener of one broker.
#[derive(Debug)]
pub struct SecuredListener {
    port: u16,
    key_store: PathBuf,
    /// Configuration for Kafka's tools.
    pub command_config: PathBuf,
}

impl SecuredListener {
    /// Makes a certificate with `keytool`, which comes with Java, and writes the clients' configuration.
    ///
    /// # Errors
    /// If `keytool` fails, or a file cannot be written.
    pub fn create(directory: &Path, port: u16) -> io::Result<Self> {
        let (key_store, command_config) = (directory.join("keys.p12"), directory.join("client.properties"));
        let made = Command::new("keytool")
            .args([
                "-genkeypair",
                "-alias",
                "broker",
                "-keyalg",
                "RSA",
                "-keysize",
                "2048",
                "-validity",
                "30",
            ])
            .args(["-dname", "CN=127.0.0.1", "-ext", "san=ip:127.0.0.1", "-storetype", "PKCS12"])
            .args(["-storepass", PASSWORD, "-keystore"])
            .arg(&key_store)
            .stdin(Stdio::null())
            .output()?;
        if !made.status.success() {
            let reason = String::from_utf8_lossy(&made.stdout).into_owned();
            return Err(io::Error::other(format!("keytool cannot make a certificate: {reason}")));
        }
        let client = format!(
            "security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nssl.truststore.type=PKCS12\n\
             ssl.truststore.location={}\nssl.truststore.password={PASSWORD}\n\
             sasl.jaas.config={LOGIN_MODULE} username=\"{USER}\" password=\"{PASSWORD}\";\n",
            key_store.display()
        );
        fs::write(&command_config, client)?;
        Ok(Self { port, key_store, command_config })
    }

    /// Address of the listener.
    #[must_use]
    pub fn bootstrap(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// Properties of the broker. `others` are its other listeners.
    #[must_use]
    pub fn properties(&self, others: &str) -> Vec<String> {
        vec![
            format!("listeners={others},SASL_SSL://{}", self.bootstrap()),
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_SSL:SASL_SSL"
                .to_owned(),
            "ssl.keystore.type=PKCS12".to_owned(),
            format!("ssl.keystore.location={}", self.key_store.display()),
            format!("ssl.keystore.password={PASSWORD}"),
            "sasl.enabled.mechanisms=PLAIN".to_owned(),
            format!(
                "listener.name.sasl_ssl.plain.sasl.jaas.config={LOGIN_MODULE} user_{USER}=\"{PASSWORD}\";"
            ),
        ]
    }
}
