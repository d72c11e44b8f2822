//! The address at which a test reaches its broker.

use std::net::{Ipv4Addr, SocketAddr};

use klamm_config::listener::{Listener, host_port};

/// Returns the address at which a test on this machine reaches the first broker listener, which is bound to `local`.
#[must_use]
pub fn bootstrap_address(listeners: &[Listener], local: SocketAddr) -> String {
    let first = listeners.iter().find(|listener| listener.kind.serves_broker());
    match first {
        _ if local.ip().is_unspecified() => SocketAddr::from((Ipv4Addr::LOCALHOST, local.port())).to_string(),
        // Certificates are for names.
        Some(listener) if listener.protocol.has_tls() => host_port(&listener.host, local.port()),
        _ => local.to_string(),
    }
}
