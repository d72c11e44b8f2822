//! From where the console may be used.

use std::net::IpAddr;

use axum::http::request::Parts;
use axum::http::{StatusCode, Version, header};

use super::Refused;
use crate::admin::access::Client;
use crate::admin::origin::host;

/// Headers by which proxies are known.
const PROXY_HEADERS: [&str; 6] =
    ["via", "forwarded", "x-forwarded-for", "x-forwarded-host", "x-forwarded-proto", "x-real-ip"];

#[derive(Clone, Debug, Default)]
pub(crate) struct Policy {
    /// True if some listener authenticates its clients.
    pub(crate) needs_login: bool,
    /// True if applications reach the broker over TLS.
    pub(crate) needs_encryption: bool,
    /// True if `--console` was given.
    pub(crate) is_explicit: bool,
    /// True if the port is bound to loopback addresses only.
    pub(crate) is_on_loopback: bool,
    /// Names of this machine, besides `localhost`.
    pub(crate) hosts: Vec<String>,
}

impl Policy {
    pub(super) fn check(&self, client: &Client, parts: &Parts) -> Result<(), Refused> {
        let refuse = |status, message: &str| Err((status, message.to_owned()));
        if self.needs_encryption && !client.is_encrypted && !client.is_local {
            return refuse(
                StatusCode::FORBIDDEN,
                "The broker has TLS, so other machines must use https:// for the console.",
            );
        }
        // A page that rebinds its name to this machine has no credentials for it.
        if self.needs_login {
            return Ok(());
        }
        let name = parts
            .headers
            .get(header::HOST)
            .and_then(|value| value.to_str().ok())
            .map(host)
            .unwrap_or_default();
        let (is_localhost, address) = (name.eq_ignore_ascii_case("localhost"), name.parse::<IpAddr>().ok());
        if !is_localhost
            && address.is_none()
            && !self.hosts.iter().any(|known| known.eq_ignore_ascii_case(name))
        {
            let message = "The console does not know this host name, which protects against DNS rebinding. Use an IP \
                           address, or start klamm with --console on --console-host NAME.";
            return refuse(StatusCode::MISDIRECTED_REQUEST, message);
        }
        // A port that was opened or proxied for Prometheus must not show records. nginx proxies with HTTP/1.0.
        let is_proxied = parts.version < Version::HTTP_11
            || PROXY_HEADERS.iter().any(|name| parts.headers.contains_key(*name));
        let is_private = self.is_on_loopback
            && !is_proxied
            && (is_localhost || address.is_some_and(|ip| ip.is_loopback()));
        if is_private || self.is_explicit {
            return Ok(());
        }
        let message = "The broker has no users, and this port can be reached from other machines or through a proxy. To let \
                       everybody who reaches it use the console, start klamm with --console on or --console read-only \
                       (variable: KLAMM_CONSOLE).";
        refuse(StatusCode::FORBIDDEN, message)
    }
}

#[cfg(test)]
mod tests {
    use axum::http::Request;

    use super::*;

    fn status(policy: &Policy, is_local: bool, headers: &[(&str, &str)]) -> u16 {
        let request =
            headers.iter().fold(Request::builder(), |request, (name, value)| request.header(*name, *value));
        let address = ([127, 0, 0, 1], 1).into();
        let client =
            Client { address, is_local, is_encrypted: false, certificate: None, session: Default::default() };
        let parts = request.body(()).expect("a request").into_parts().0;
        policy.check(&client, &parts).map_or_else(|(status, _)| status.as_u16(), |()| 200)
    }

    #[test]
    fn records_leave_the_machine_only_with_a_login_or_on_request() {
        let open = Policy { hosts: vec!["kafka".to_owned()], ..Policy::default() };
        let policies = [
            Policy { is_on_loopback: true, ..open.clone() },
            open.clone(),
            Policy { is_explicit: true, ..open.clone() },
            Policy { needs_login: true, ..open.clone() },
            Policy { needs_login: true, needs_encryption: true, ..open },
        ];
        type Headers = &'static [(&'static str, &'static str)];
        let cases: &[(bool, Headers, [u16; 5])] = &[
            (true, &[("host", "localhost:9404")], [200, 403, 200, 200, 200]),
            (true, &[("host", "[::1]:9404")], [200, 403, 200, 200, 200]),
            (true, &[("host", "localhost"), ("x-forwarded-for", "192.0.2.1")], [403, 403, 200, 200, 200]),
            (true, &[("host", "192.0.2.7:9404")], [403, 403, 200, 200, 200]),
            (
                true,
                &[("host", "other.example"), ("sec-fetch-site", "same-origin")],
                [421, 421, 421, 200, 200],
            ),
            (true, &[], [421, 421, 421, 200, 200]),
            (false, &[("host", "KAFKA:9404")], [403, 403, 200, 200, 403]),
        ];
        for (is_local, headers, expected) in cases {
            assert_eq!(
                policies.each_ref().map(|policy| status(policy, *is_local, headers)),
                *expected,
                "{headers:?}"
            );
        }
    }
}
