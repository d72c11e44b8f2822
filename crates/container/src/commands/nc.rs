//! `nc -z`, which busybox lacks. Everything else is left to busybox.

use std::io::{self, Write as _};
use std::process::Command;
use std::time::Duration;

use tokio::net::TcpStream;

use super::{block_on, parse, replace_with, seconds};
use klamm_client::failure::Failure;

const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, clap::Parser)]
#[command(name = "nc", args_override_self = true)]
struct Options {
    /// Only check that the ports are open
    #[arg(short = 'z')]
    is_scan: bool,
    #[arg(short = 'v', action = clap::ArgAction::Count)]
    verbosity: u8,
    /// Timeout in seconds
    #[arg(short = 'w', value_parser = seconds)]
    timeout: Option<Duration>,
    /// Seconds to wait after the end of the input
    #[arg(short = 'q', value_parser = seconds)]
    linger: Option<Duration>,
    host: String,
    #[arg(required = true)]
    ports: Vec<u16>,
}

pub(crate) fn run(words: &[String]) -> Result<(), Failure> {
    let has = |letters: [char; 3]| words.iter().any(|word| word.starts_with('-') && word.contains(letters));
    let mut busybox = Command::new("busybox");
    busybox.arg("nc");
    if !has(['z', 'v', 'q']) {
        return Err(replace_with(busybox.args(words)));
    }
    let Options { is_scan, verbosity, timeout, linger, host, ports } = parse(words)?;
    if !is_scan {
        let wait = timeout.or(linger).map(|time| format!("-w{}", time.as_secs().max(1)));
        return Err(replace_with(busybox.args(wait).arg(host).args(ports.iter().map(u16::to_string))));
    }
    block_on(async {
        let mut is_any_open = false;
        for port in ports {
            let outcome = connect(&host, port, timeout.unwrap_or(TIMEOUT)).await;
            match &outcome {
                _ if verbosity == 0 => {}
                Ok(()) => writeln!(io::stderr(), "Connection to {host} {port} port [tcp/*] succeeded!")?,
                Err(error) => {
                    writeln!(io::stderr(), "nc: connect to {host} port {port} (tcp) failed: {error}")?
                }
            }
            is_any_open |= outcome.is_ok();
        }
        if is_any_open { Ok(()) } else { Err(Failure::Reported(1)) }
    })
}

/// Opens and closes a connection.
pub(super) async fn connect(host: &str, port: u16, timeout: Duration) -> io::Result<()> {
    tokio::time::timeout(timeout, TcpStream::connect((host, port))).await?.map(drop)
}
