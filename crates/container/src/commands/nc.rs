//! `nc -z`, which busybox lacks. Everything else is left to busybox.

use std::io::{self, Write as _};
use std::net::{IpAddr, SocketAddr};
use std::process::Command;
use std::time::Duration;

use tokio::net::{TcpStream, lookup_host};

use super::{block_on, fail, parse, replace_with, seconds};
use klamm_base::process::streams;
use klamm_client::failure::Failure;

const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, clap::Parser)]
#[command(name = "nc", args_override_self = true)]
struct Options {
    /// Only check that the ports are open
    #[arg(short = 'z')]
    is_scan: bool,
    /// With -z: use only IPv4
    #[arg(short = '4', requires = "is_scan", conflicts_with = "is_ipv6")]
    is_ipv4: bool,
    /// With -z: use only IPv6
    #[arg(short = '6', requires = "is_scan")]
    is_ipv6: bool,
    /// Do not resolve names
    #[arg(short = 'n')]
    is_numeric: bool,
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
    let has_own_flag = words.iter().any(|word| word.starts_with('-') && word.contains(['z', 'v', 'q']));
    let mut busybox = Command::new("busybox");
    busybox.arg("nc");
    if !has_own_flag {
        return Err(replace_with(busybox.args(words)));
    }

    let Options { is_scan, is_ipv4, is_ipv6, is_numeric, verbosity, timeout, linger, host, ports } =
        parse(words)?;
    if is_numeric && host.parse::<IpAddr>().is_err() {
        return Err(fail(1, "nc: -n needs an IP address"));
    }
    if !is_scan {
        let wait = timeout.or(linger).map(|time| format!("-w{}", time.as_secs().max(1)));
        return Err(replace_with(busybox.args(wait).arg(host).args(ports.iter().map(u16::to_string))));
    }

    block_on(async {
        let mut is_any_open = false;
        for port in ports {
            let is_allowed = |address: &SocketAddr| if address.is_ipv4() { !is_ipv6 } else { !is_ipv4 };
            let outcome = connect_to(&host, port, timeout.unwrap_or(TIMEOUT), is_allowed).await;
            match &outcome {
                _ if verbosity == 0 => {}
                Ok(()) => writeln!(streams::stderr(), "Connection to {host} {port} port [tcp/*] succeeded!")?,
                Err(error) => {
                    writeln!(streams::stderr(), "nc: connect to {host} port {port} (tcp) failed: {error}")?
                }
            }
            is_any_open |= outcome.is_ok();
        }
        if is_any_open { Ok(()) } else { Err(Failure::Reported(1)) }
    })
}

/// Opens and closes a connection.
pub(super) async fn connect(host: &str, port: u16, timeout: Duration) -> io::Result<()> {
    connect_to(host, port, timeout, |_| true).await
}

async fn connect_to(
    host: &str,
    port: u16,
    timeout: Duration,
    is_allowed: impl Fn(&SocketAddr) -> bool,
) -> io::Result<()> {
    let attempt = async {
        let addresses: Vec<_> = lookup_host((host, port)).await?.filter(is_allowed).collect();
        TcpStream::connect(&addresses[..]).await
    };
    tokio::time::timeout(timeout, attempt).await?.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scan_keeps_to_the_addresses_that_its_flags_allow() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
        let port = listener.local_addr().expect("an address").port().to_string();
        let is_open = |flags: &str, host: &str| run(&[flags, host, &port].map(str::to_owned)).is_ok();
        assert!(is_open("-4zn", "127.0.0.1"));
        assert!(!is_open("-6z", "127.0.0.1") && !is_open("-zn", "localhost"));
    }
}
