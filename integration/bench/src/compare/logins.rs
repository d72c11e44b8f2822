//! Latency of a connected client while others fail to log in.

use std::io;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use integration::wire::Connection;
use kafka_protocol::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
use kafka_protocol::protocol::StrBytes;

use super::figure::{Figure, Sample};
use super::run::{LOAD_SECONDS, Scale};
use crate::load::latency::Latency;
use crate::load::{Limit, Shown, approximate};
use crate::secured::{PASSWORD, USER};
use crate::server::Server;
use crate::stats::Latencies;
use crate::topic::Topic;
use crate::wire::refused;

const SASL_AUTHENTICATION_FAILED: i16 = 58;
/// Time between the logins with the right password.
const LOGIN_INTERVAL: Duration = Duration::from_millis(500);

/// Logs in by PLAIN on a new connection, and expects this error code.
fn log_in(address: &str, password: &str, expected: i16) -> io::Result<()> {
    let mut connection = Connection::open(address)?;
    connection
        .call(1, &SaslHandshakeRequest::default().with_mechanism(StrBytes::from_static_str("PLAIN")))?;
    let token = format!("\0{USER}\0{password}").into_bytes();
    let code =
        connection.call(1, &SaslAuthenticateRequest::default().with_auth_bytes(token.into()))?.error_code;
    if code == expected { Ok(()) } else { Err(refused("unexpected result of a login", code)) }
}

/// Gives the user a SCRAM credential, against which klamm checks PLAIN passwords.
fn create_credential(server: &Server) -> io::Result<()> {
    let output = Command::new(&server.setup().klamm)
        .args(["configs", "--bootstrap-server", &server.bootstrap(), "--alter"])
        .args(["--entity-type", "users", "--entity-name", USER, "--add-config"])
        .arg(format!("SCRAM-SHA-512=[iterations=8192,password={PASSWORD}]"))
        .output()?;
    if output.status.success() {
        return Ok(());
    }
    Err(io::Error::other(format!("cannot create a user: {}", String::from_utf8_lossy(&output.stderr))))
}

/// Runs the load while `connections` clients retry a wrong password without a pause, and one logs in regularly.
fn flooded(
    address: &str,
    connections: usize,
    load: impl FnOnce() -> io::Result<Shown>,
) -> io::Result<(Shown, Sample)> {
    let (limit, start) = (Limit::new(LOAD_SECONDS, u64::MAX), Instant::now());
    let fail = || {
        let mut failures = 0;
        while !limit.is_over() {
            log_in(address, "wrong", SASL_AUTHENTICATION_FAILED)?;
            failures += 1;
        }
        io::Result::Ok(failures)
    };
    let succeed = || {
        let mut times = Latencies::default();
        while !limit.is_over() {
            thread::sleep(LOGIN_INTERVAL);
            let began = Instant::now();
            log_in(address, PASSWORD, 0)?;
            times.push(began.elapsed());
        }
        times.percentiles().ok_or_else(|| io::Error::other("no login was tried"))
    };
    let panicked = |_| io::Error::other("a client panicked");
    thread::scope(|scope| {
        let flood: Vec<_> = (0..connections).map(|_| scope.spawn(fail)).collect();
        let legitimate = scope.spawn(succeed);
        let shown = load();
        limit.stop();
        let failures: io::Result<u64> =
            flood.into_iter().map(|client| client.join().map_err(panicked)?).sum();
        let rate = approximate(failures?) / start.elapsed().as_secs_f64();
        let login = legitimate.join().map_err(panicked)??;
        Ok((shown?, Sample::from([(Figure::FailedLoginsPerS, rate), (Figure::Login, login.p50)])))
    })
}

/// Measures the same load without and with the flood, after both have warmed up the broker.
pub(super) fn flood(server: Server, connections: usize, scale: Scale) -> io::Result<Sample> {
    let mut server = server.with_login_listener();
    server.start()?;
    create_credential(&server)?;
    let (broker, address) = (server.broker()?, server.login_address());
    let topic = Topic::create(&broker.bootstrap, "connected", 4, &[])?;
    let latency =
        Latency { rate: 1_000, value_bytes: 100, seconds: 10.0 * scale.size, background_mb_s: None };
    let load = || latency.run(&broker, &topic, None);
    flooded(&address, connections, load)?;
    let quiet = load()?;
    let (during, mut sample) = flooded(&address, connections, load)?;
    let p99 =
        |shown: &Shown| shown.ack.map(|ack| ack.p99).ok_or_else(|| io::Error::other("no acknowledgement"));
    let (before, after) = (p99(&quiet)?, p99(&during)?);
    sample.extend([
        (Figure::AckP99, before),
        (Figure::FloodedAckP99, after),
        (Figure::FloodFactor, after / before),
        (Figure::OtherCores, during.used.other_cores),
    ]);
    Ok(sample)
}
