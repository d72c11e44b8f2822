//! Defences against other sites' pages in the user's browser.

use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, header};
use axum::response::Response;

use crate::error::{Error, Result};

const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self'; \
                      form-action 'self'; base-uri 'none'; frame-ancestors 'none'";

pub(crate) fn text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name).map(|value| value.to_str().unwrap_or_default())
}

pub(crate) fn has_json_body(headers: &HeaderMap) -> bool {
    let media_type = text(headers, "content-type").and_then(|text| text.split(';').next());
    media_type.is_some_and(|text| text.trim().eq_ignore_ascii_case("application/json"))
}

/// Refuses requests that a page of another origin has made, other than following a link. Another port of the same host is
/// another origin.
pub(crate) fn check_origin(method: &Method, headers: &HeaderMap) -> Result<()> {
    let is_read = [Method::GET, Method::HEAD].contains(method);
    let is_allowed = match (text(headers, "sec-fetch-site"), text(headers, "origin")) {
        (Some("same-origin" | "none"), _) => true,
        (Some(_), _) => is_read && text(headers, "sec-fetch-dest") == Some("document"),
        // Browsers send `Sec-Fetch-Site` only to HTTPS and localhost.
        (None, Some(origin)) => {
            origin.split_once("://").is_some_and(|(_, address)| Some(address) == text(headers, "host"))
        }
        // No page can send JSON to another origin without a preflight request.
        (None, None) => is_read || has_json_body(headers),
    };
    if is_allowed {
        return Ok(());
    }
    Err(Error::forbidden(
        "Cross-origin requests are not allowed. Use the console's own pages, or send JSON with Content-Type: \
         application/json and no Origin header.",
    ))
}

/// Adds the security headers.
pub fn protect(mut response: Response) -> Response {
    let headers = response.headers_mut();
    for (name, value) in [
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        // With `no-referrer`, forms would send `Origin: null`.
        (header::REFERRER_POLICY, "same-origin"),
        (HeaderName::from_static("cross-origin-resource-policy"), "same-origin"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    headers.entry(header::CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_origins_may_only_link() {
        const HOST: (&str, &str) = ("host", "localhost:9404");
        type Headers = &'static [(&'static str, &'static str)];
        // Allowed: GET, POST.
        let cases: &[(Headers, [bool; 2])] = &[
            (&[HOST], [true, false]),
            (&[HOST, ("content-type", "application/json; charset=utf-8")], [true, true]),
            (&[HOST, ("content-type", "text/plain; application/json")], [true, false]),
            (&[HOST, ("origin", "http://localhost:9404")], [true, true]),
            (
                &[HOST, ("origin", "http://localhost:3000"), ("content-type", "application/json")],
                [false, false],
            ),
            (&[HOST, ("origin", "null")], [false, false]),
            (&[("origin", "null")], [false, false]),
            (&[HOST, ("sec-fetch-site", "same-origin"), ("origin", "https://proxy.example")], [true, true]),
            (&[HOST, ("sec-fetch-site", "same-site"), ("sec-fetch-dest", "document")], [true, false]),
            (&[HOST, ("sec-fetch-site", "cross-site"), ("sec-fetch-dest", "image")], [false, false]),
        ];
        for (pairs, expected) in cases {
            let pairs = pairs
                .iter()
                .map(|(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value)));
            let headers: HeaderMap = pairs.collect();
            assert_eq!(
                [Method::GET, Method::POST].map(|method| check_origin(&method, &headers).is_ok()),
                *expected,
                "{headers:?}"
            );
        }
    }
}
