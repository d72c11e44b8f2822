//! The Origin, Host and proxy guard of all HTTP routes but probes and assets, which are open to everybody.
//!
//! The connection sets the highest trust that a request can have. Headers only lower it: they reveal a proxy, a page of
//! another origin, or DNS rebinding, where a page's own host name leads to the broker. No header cancels a sign of a
//! proxy or of rebinding, as the client of a proxy can add any.
//!
//! A request shows a proxy if it uses HTTP/1.0, or has one of the headers `Via`, `Forwarded`, `X-Forwarded-*` and
//! `X-Real-IP`. A request from another origin gets 403, even with a login. On a route without a login, an unknown host
//! name gets 421 from the console. The lab and the schema registry respond with 403 if a browser sends it over plain
//! HTTP, and the other routes only if it also comes over loopback.

#[cfg(test)]
mod tests;

use std::net::IpAddr;

use axum::http::request::Parts;
use axum::http::uri::Authority;
use axum::http::{Method, StatusCode, Version};

use super::access::HttpPeer;

/// Status and message of a refusal.
pub(super) type Refused = (StatusCode, String);

const CROSS_ORIGIN: &str = "Cross-origin requests are not allowed. A program must send no Origin header. A reverse \
    proxy must pass Host on with its port (nginx: proxy_set_header Host $http_host).";
const PAGE_WRITES: &str =
    "Web pages may not write to this port. For a web UI, let its reverse proxy remove the Origin header.";
const FORM_WITHOUT_ORIGIN: &str = "A form needs an Origin header. Use the console's own pages, or send JSON with \
    Content-Type: application/json.";
const UNKNOWN_NAME: &str = "klamm does not know this host name, which protects against DNS rebinding. Use localhost \
    or an IP address, or start klamm with --console-host NAME and without --console off.";

/// Kind of a guarded route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Route {
    /// `/metrics` and the list of routes.
    Metrics,
    Denied,
    Lab,
    Console,
    Registry,
}

/// Where an admitted request comes from, as far as its route is concerned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Trust {
    Remote,
    /// From this machine, without a sign of a proxy.
    Local,
}

/// Kind of name in a `Host` header, from the most to the least trusted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum HostKind {
    Loopback,
    /// Another IP address, or a name of this node.
    Known,
    Unknown,
}

/// Hosts that this node trusts.
#[derive(Debug)]
pub(crate) struct Hosts {
    /// Names of this node, which no other site controls.
    pub(crate) names: Vec<String>,
    /// False if no client is [local](Trust::Local). A proxy or tunnel need not leave a sign, so only the operator knows.
    pub(crate) trusts_loopback: bool,
}

impl Hosts {
    /// Refuses a request, or tells how far to trust it. `has_login` is true if remote clients of the route must log in.
    pub(super) fn admit(
        &self,
        route: Route,
        has_login: bool,
        client: &HttpPeer,
        parts: &Parts,
    ) -> Result<Trust, Refused> {
        check_origin(route, parts).map_err(|message| (StatusCode::FORBIDDEN, message.to_owned()))?;
        let without_host = if route == Route::Console { HostKind::Unknown } else { HostKind::Loopback };
        let host = values(parts, "host").map(|value| self.classify(value)).max().unwrap_or(without_host);
        let is_browser = is_browser(parts);
        // A page that rebinds its name has no credentials for this node, nor would it accept its certificate.
        if host == HostKind::Unknown && !has_login {
            let may_be_rebound = is_browser && !client.is_encrypted;
            let status = match route {
                Route::Console => Some(StatusCode::MISDIRECTED_REQUEST),
                Route::Lab | Route::Registry => may_be_rebound.then_some(StatusCode::FORBIDDEN),
                // Other machines open these under any name.
                Route::Metrics | Route::Denied => {
                    (may_be_rebound && client.is_local).then_some(StatusCode::FORBIDDEN)
                }
            };
            if let Some(status) = status {
                return Err((status, UNKNOWN_NAME.to_owned()));
            }
        }
        // A scraper on this machine may use any name that leads here.
        let is_scrape = route == Route::Metrics && !is_browser;
        let is_local = client.is_local && !is_proxied(parts) && (host == HostKind::Loopback || is_scrape);
        Ok(if is_local && self.trusts_loopback { Trust::Local } else { Trust::Remote })
    }

    fn classify(&self, value: &str) -> HostKind {
        let Ok(authority) = value.parse::<Authority>() else { return HostKind::Unknown };
        let name = authority.host().trim_matches(['[', ']']).to_ascii_lowercase();
        match name.parse::<IpAddr>().map(|address| address.to_canonical()) {
            // A connection to 0.0.0.0 goes to loopback.
            Ok(address) if address.is_loopback() || address.is_unspecified() => HostKind::Loopback,
            Ok(_) => HostKind::Known,
            Err(_) if name == "localhost" => HostKind::Loopback,
            // RFC 6761 reserves these names.
            Err(_) if name.ends_with(".localhost") => HostKind::Known,
            Err(_) if self.names.iter().any(|allowed| allowed.eq_ignore_ascii_case(&name)) => HostKind::Known,
            Err(_) => HostKind::Unknown,
        }
    }
}

/// All values of a header, so that one cannot hide another. One that is not ASCII is empty.
fn values<'a>(parts: &'a Parts, name: &'static str) -> impl Iterator<Item = &'a str> {
    parts.headers.get_all(name).into_iter().map(|value| value.to_str().unwrap_or_default())
}

fn is_proxied(parts: &Parts) -> bool {
    let is_of_proxy =
        |name: &str| matches!(name, "via" | "forwarded" | "x-real-ip") || name.starts_with("x-forwarded-");
    // A bare `proxy_pass` of nginx adds no header, but may use HTTP/1.0.
    parts.version < Version::HTTP_11
        || parts.headers.keys().any(|name| is_of_proxy(name.as_str()))
        || has_replaced_host(parts)
}

/// True if a browser calls its own HTTPS origin, and `Host` names another, as nginx and Apache make it by default. No page
/// can set these headers, and a program gets at least as much without them.
fn has_replaced_host(parts: &Parts) -> bool {
    values(parts, "sec-fetch-site").eq(["same-origin"])
        && values(parts, "origin").all(|origin| origin.starts_with("https://"))
        && has_other_origin(parts)
}

fn has_other_origin(parts: &Parts) -> bool {
    values(parts, "origin").any(|origin| {
        !parts.headers.contains_key("host") || values(parts, "host").any(|host| !is_same_origin(origin, host))
    })
}

fn is_browser(parts: &Parts) -> bool {
    parts.headers.contains_key("origin")
        || values(parts, "user-agent")
            .any(|agent| agent.starts_with("Mozilla") && !agent.contains("PowerShell/"))
}

/// True if both have the same host and port. The scheme may differ from this port's, as a proxy may terminate TLS.
fn is_same_origin(origin: &str, host: &str) -> bool {
    let (address, default_port) = match origin.split_once("://") {
        Some(("http", address)) => (address, ":80"),
        Some(("https", address)) => (address, ":443"),
        Some(_) | None => return false,
    };
    let [address, host] = [address, host].map(|text| text.strip_suffix(default_port).unwrap_or(text));
    address.eq_ignore_ascii_case(host)
}

/// Refuses what a page of another origin has sent, other than by a link.
fn check_origin(route: Route, parts: &Parts) -> Result<(), &'static str> {
    let is_read = [Method::GET, Method::HEAD].contains(&parts.method);
    // Browsers send `Origin` with every other method.
    let has_origin = parts.headers.contains_key("origin");
    if route == Route::Registry && !is_read && has_origin {
        return Err(PAGE_WRITES);
    }
    let has_other = |name, expected: &[&str]| values(parts, name).any(|value| !expected.contains(&value));
    let is_link =
        is_read && !has_other("sec-fetch-mode", &["navigate"]) && !has_other("sec-fetch-dest", &["document"]);
    // Only the console has pages that could be behind such a proxy.
    let is_proxied_page = route == Route::Console && has_replaced_host(parts);
    if (has_other_origin(parts) && !is_proxied_page)
        || (has_other("sec-fetch-site", &["same-origin", "none"]) && !is_link)
    {
        return Err(CROSS_ORIGIN);
    }
    // In case `Origin` was removed on the way: a page can post a form to any origin, but JSON only to its own.
    if route == Route::Console && !is_read && !has_origin && !klamm_console::has_json_body(&parts.headers) {
        return Err(FORM_WITHOUT_ORIGIN);
    }
    Ok(())
}
