//! Protection against web pages that make a browser call the HTTP port: directly, or by DNS rebinding, where the page's
//! own host name leads to the broker.

use std::net::IpAddr;

use axum::http::{HeaderMap, header};

/// Sender of a request, as far as its headers tell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sender {
    /// Certainly no page of another site.
    Direct,
    /// A program that uses a host name. A page that imitates one looks the same.
    Named,
    /// A browser that uses a host name, which may be that of another site.
    NamedBrowser,
    /// A page of another site.
    CrossSite,
}

/// Host of an address such as `localhost:9404`, `[::1]:9404` or `http://localhost:9404`.
pub(super) fn host(address: &str) -> &str {
    let address = address.split_once("://").map_or(address, |(_, rest)| rest);
    match address.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        Some((host, _)) => host,
        None => address.split(':').next().unwrap_or_default(),
    }
}

impl Sender {
    pub(crate) fn of(headers: &HeaderMap) -> Self {
        let value = |name: &str| headers.get(name).map(|value| value.to_str().unwrap_or_default());
        let (own, origin) = (value("host").map(host), value("origin").map(host));
        if origin.is_some() && origin != own {
            return Self::CrossSite;
        }
        let is_fixed =
            own.is_none_or(|own| own.eq_ignore_ascii_case("localhost") || own.parse::<IpAddr>().is_ok());
        // Pages can set neither header. Reverse proxies add `Via`, and browsers send `Sec-Fetch-Site` only over HTTPS,
        // where the certificate prevents rebinding.
        let is_proxied = headers.contains_key(header::VIA)
            || matches!(value("sec-fetch-site"), Some("none" | "same-origin"));
        let is_browser = |agent: &str| agent.starts_with("Mozilla") && !agent.contains("PowerShell/");
        if is_fixed || is_proxied {
            Self::Direct
        } else if origin.is_some() || value("user-agent").is_some_and(is_browser) {
            Self::NamedBrowser
        } else {
            Self::Named
        }
    }

    /// True if the request is known to come from a browser that another site may control.
    pub(crate) fn may_be_foreign_page(self) -> bool {
        matches!(self, Self::NamedBrowser | Self::CrossSite)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn senders_are_told_apart() {
        const BROWSER: (&str, &str) = ("user-agent", "Mozilla/5.0");
        const NAME: (&str, &str) = ("host", "other.example:9404");
        let cases: &[(&[(&'static str, &str)], Sender)] = &[
            (&[], Sender::Direct),
            (&[("host", "localhost:9404"), BROWSER], Sender::Direct),
            (&[("host", "[::1]:9404"), BROWSER], Sender::Direct),
            (&[("host", "127.0.0.1:9404"), ("origin", "http://127.0.0.1:9404")], Sender::Direct),
            (&[NAME, BROWSER, ("via", "1.1 proxy")], Sender::Direct),
            (&[NAME, BROWSER, ("sec-fetch-site", "none")], Sender::Direct),
            (&[NAME, ("user-agent", "Prometheus/3.0")], Sender::Named),
            (&[NAME, ("user-agent", "Mozilla/5.0 (Linux) PowerShell/7.5")], Sender::Named),
            (&[NAME, BROWSER], Sender::NamedBrowser),
            (&[NAME, BROWSER, ("x-forwarded-for", "127.0.0.1")], Sender::NamedBrowser),
            (&[NAME, ("origin", "http://other.example:9404")], Sender::NamedBrowser),
            (&[("host", "localhost.other.example"), BROWSER], Sender::NamedBrowser),
            (&[("host", "localhost:9404"), ("origin", "http://other.example")], Sender::CrossSite),
            (&[("host", "localhost:9404"), ("origin", "null"), ("via", "1.1 proxy")], Sender::CrossSite),
        ];
        for (pairs, expected) in cases {
            let mut headers = HeaderMap::new();
            for (name, value) in *pairs {
                headers.insert(*name, value.parse().expect("a header"));
            }
            assert_eq!(Sender::of(&headers), *expected, "{pairs:?}");
        }
    }
}
