//! Logs the effective protection of each listener at the start.

use std::net::SocketAddr;

use crate::config::BrokerConfig;
use crate::config::listener::{Listener, SecurityProtocol};
use crate::security::tls::ClientAuth;

/// Effective protection of a listener.
struct Protection {
    mechanisms: Vec<String>,
    client_auth: ClientAuth,
}

impl Protection {
    /// The start has failed before if the listener's configuration is invalid.
    fn of(config: &BrokerConfig, listener: &Listener) -> Self {
        let (name, protocol) = (&listener.name, listener.protocol);
        let own = config.security_of(name).ok();
        let tls = own
            .as_ref()
            .filter(|_| protocol.has_tls())
            .and_then(|own| own.tls(name, protocol.has_sasl()).ok());
        Self {
            client_auth: tls.map_or(ClientAuth::None, |tls| tls.client_auth),
            mechanisms: own
                .filter(|_| protocol.has_sasl())
                .map(|own| own.sasl_enabled_mechanisms)
                .unwrap_or_default(),
        }
    }

    fn authenticates(&self) -> bool {
        !self.mechanisms.is_empty() || self.client_auth == ClientAuth::Required
    }
}

/// Logs one line for each listener, and warns of those that leave a secured broker open.
pub(super) fn log(config: &BrokerConfig, listeners: &[(&Listener, SocketAddr)]) {
    let has_authorizer = config.security().is_ok_and(|security| security.has_authorizer());
    let acls = match (has_authorizer, config.is_acl_dry_run()) {
        (false, _) => "off",
        (true, true) => "dry-run",
        (true, false) => "enforced",
    };
    let protections: Vec<Protection> =
        listeners.iter().map(|(listener, _)| Protection::of(config, listener)).collect();
    for ((listener, address), protection) in listeners.iter().zip(&protections) {
        let name = &listener.name;
        let mechanisms = Some(protection.mechanisms.join(",")).filter(|list| !list.is_empty());
        let client_certificates = match protection.client_auth {
            ClientAuth::None => "none",
            ClientAuth::Requested => "requested",
            ClientAuth::Required => "required",
        };
        tracing::info!(
            listener = %name,
            %address,
            protocol = %listener.protocol.name(),
            mechanisms = %mechanisms.as_deref().unwrap_or("none"),
            %client_certificates,
            %acls,
            "listener security"
        );
        if protection.authenticates() || address.ip().to_canonical().is_loopback() {
            continue;
        }
        let is_plaintext = |listener: &Listener| listener.protocol == SecurityProtocol::Plaintext;
        let has_stronger = protections.iter().any(Protection::authenticates)
            || is_plaintext(listener) && listeners.iter().any(|(other, _)| !is_plaintext(other));
        if has_stronger {
            tracing::warn!(listener = %name, %address, %acls, "listener accepts unauthenticated connections from the network, next to secured listeners");
        } else if acls != "enforced" {
            tracing::info!(listener = %name, %address, "listener is open to everybody who reaches it");
        }
    }
}
