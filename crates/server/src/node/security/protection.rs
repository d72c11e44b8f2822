//! Logs the effective protection of each listener at startup.

use std::net::SocketAddr;

use super::access::NodeAuthorizer;
use klamm_config::listener::{Listener, SecurityProtocol};
use klamm_security::sasl::Mechanism;
use klamm_security::tls::ClientAuth;

/// Protection that a bound listener enforces. The configuration may differ, as not all stored values apply.
pub struct ListenerProtection<'a> {
    pub listener: &'a Listener,
    pub address: SocketAddr,
    pub mechanisms: &'a [Mechanism],
    pub client_auth: ClientAuth,
}

impl ListenerProtection<'_> {
    fn authenticates(&self) -> bool {
        !self.mechanisms.is_empty() || self.client_auth == ClientAuth::Required
    }
}

/// Logs one line for each listener, and warns of those that leave a secured broker open.
pub fn log(access: Option<&NodeAuthorizer>, protections: &[ListenerProtection<'_>]) {
    let acls = match access.map(NodeAuthorizer::is_dry_run) {
        None => "off",
        Some(true) => "dry-run",
        Some(false) => "enforced",
    };
    let is_plaintext = |listener: &Listener| listener.protocol == SecurityProtocol::Plaintext;
    let has_secured_protocol = protections.iter().any(|protection| !is_plaintext(protection.listener));
    let is_secured = access.is_some() || has_secured_protocol;

    for protection in protections {
        let ListenerProtection { listener, address, .. } = protection;
        let name = &listener.name;
        let mechanisms: Vec<_> = protection.mechanisms.iter().map(|mechanism| mechanism.name()).collect();
        let mechanisms = if mechanisms.is_empty() { "none".to_owned() } else { mechanisms.join(",") };
        let client_certificates = protection.client_auth.name();
        klamm_base::info_if!(
            is_secured,
            listener = %name,
            %address,
            protocol = %listener.protocol.name(),
            %mechanisms,
            %client_certificates,
            %acls,
            "listener security"
        );

        if protection.authenticates() || address.ip().to_canonical().is_loopback() {
            continue;
        }
        let has_stronger = protections.iter().any(ListenerProtection::authenticates)
            || (is_plaintext(listener) && has_secured_protocol);
        if has_stronger {
            tracing::warn!(listener = %name, %address, %acls, "listener accepts unauthenticated connections from the network, next to secured listeners");
        } else if acls != "enforced" {
            tracing::info!(listener = %name, %address, "listener is open to anyone who can reach it");
        }
    }
}
