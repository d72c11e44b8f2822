use std::sync::Arc;

use axum::http::Request;

use super::*;

type Header = (&'static str, &'static str);
type Outcome = Result<Trust, u16>;

const ROUTES: [Route; 5] = [Route::Metrics, Route::Denied, Route::Lab, Route::Console, Route::Registry];
const LOCAL: Outcome = Ok(Trust::Local);
const REMOTE: Outcome = Ok(Trust::Remote);
const NO: Outcome = Err(403);
const MISDIRECTED: Outcome = Err(421);

const LOCALHOST: Header = ("host", "localhost:9404");
const KNOWN: Header = ("host", "KAFKA:9404");
const UNKNOWN: Header = ("host", "other.example:9404");
const BROWSER: Header = ("user-agent", "Mozilla/5.0");
const POWERSHELL: Header = ("user-agent", "Mozilla/5.0 (Linux) PowerShell/7.5");
const JSON: Header = ("content-type", "application/json; charset=utf-8");
const OWN_PAGE: Header = ("origin", "http://localhost:9404");
const OTHER_PORT: Header = ("origin", "http://localhost:3000");
const SAME_ORIGIN: Header = ("sec-fetch-site", "same-origin");
const CROSS_SITE: Header = ("sec-fetch-site", "cross-site");
const DOCUMENT: Header = ("sec-fetch-dest", "document");
const IMAGE: Header = ("sec-fetch-dest", "image");
const VIA: Header = ("via", "1.1 proxy");

fn request(method: &str, headers: &[Header]) -> Parts {
    let request =
        headers.iter().fold(Request::builder(), |request, (name, value)| request.header(*name, *value));
    request.method(method).body(()).expect("a request").into_parts().0
}

fn client(is_local: bool) -> HttpPeer {
    let address = ([127, 0, 0, 1], 1).into();
    HttpPeer { address, is_local, is_encrypted: false, certificate: None, session: Arc::default() }
}

/// Outcomes for all [`ROUTES`].
fn outcomes(has_login: bool, client: &HttpPeer, parts: &Parts) -> [Outcome; 5] {
    let hosts = Hosts { names: vec!["kafka".to_owned()], trusts_loopback: true };
    ROUTES.map(|route| hosts.admit(route, has_login, client, parts).map_err(|(status, _)| status.as_u16()))
}

#[test]
fn adding_a_header_never_raises_trust() {
    // The harmless value of a header comes first, where it would hide the other from `HeaderMap::get`.
    let optional = [
        POWERSHELL,
        BROWSER,
        OWN_PAGE,
        ("origin", "http://other.example:9404"),
        SAME_ORIGIN,
        CROSS_SITE,
        DOCUMENT,
        IMAGE,
        VIA,
        LOCALHOST,
    ];
    let situations =
        [(false, client(false)), (false, client(true)), (true, client(false)), (true, client(true))];
    for (method, host) in
        ["GET", "POST"].into_iter().flat_map(|method| [LOCALHOST, KNOWN, UNKNOWN].map(|host| (method, host)))
    {
        let headers = |set: usize| -> Vec<Header> {
            let chosen = optional.iter().enumerate().filter(|(bit, _)| set & (1 << bit) != 0);
            chosen.map(|(_, header)| *header).chain([host, JSON]).collect()
        };
        // A refusal is `None`, which is less than any trust.
        let trust = |set| -> Vec<Option<Trust>> {
            let parts = request(method, &headers(set));
            let all = situations.iter().flat_map(|(has_login, client)| outcomes(*has_login, client, &parts));
            all.map(Result::ok).collect()
        };
        let all: Vec<_> = (0..1_usize << optional.len()).map(trust).collect();
        for (set, before) in all.iter().enumerate() {
            for (bit, added) in optional.iter().enumerate() {
                let is_raised =
                    all[set | (1 << bit)].iter().zip(before).any(|(after, before)| after > before);
                assert!(!is_raised, "{added:?} raises {method} with {:?}", headers(set));
            }
        }
    }
}

#[test]
fn no_host_makes_a_remote_or_proxied_client_local() {
    for host in [LOCALHOST, KNOWN, UNKNOWN, ("host", "127.0.0.1")] {
        let mut parts = request("GET", &[host]);
        assert_eq!(outcomes(true, &client(false), &parts), [REMOTE; 5], "{host:?}");
        parts.version = Version::HTTP_10;
        assert_eq!(outcomes(true, &client(true), &parts), [REMOTE; 5], "{host:?}");
        for name in
            ["via", "forwarded", "x-real-ip", "x-forwarded-for", "x-forwarded-proto", "x-forwarded-port"]
        {
            let parts = request("GET", &[host, (name, "127.0.0.1")]);
            assert_eq!(outcomes(true, &client(true), &parts), [REMOTE; 5], "{host:?} {name}");
        }
    }
}

#[test]
fn host_names_lower_trust_and_unknown_ones_keep_browsers_out() {
    let rebound = [NO, NO, NO, MISDIRECTED, NO];
    let cases: &[(&[Header], [Outcome; 5])] = &[
        (&[], [LOCAL, LOCAL, LOCAL, MISDIRECTED, LOCAL]),
        (&[LOCALHOST, BROWSER], [LOCAL; 5]),
        (&[("host", "[::1]:9404"), BROWSER], [LOCAL; 5]),
        (&[("host", "0.0.0.0:9404")], [LOCAL; 5]),
        (&[("host", "192.0.2.7:9404")], [LOCAL, REMOTE, REMOTE, REMOTE, REMOTE]),
        (&[KNOWN, BROWSER], [REMOTE; 5]),
        (&[("host", "app.localhost"), BROWSER], [REMOTE; 5]),
        (&[UNKNOWN, ("user-agent", "Prometheus/3.0")], [LOCAL, REMOTE, REMOTE, MISDIRECTED, REMOTE]),
        (&[UNKNOWN, POWERSHELL], [LOCAL, REMOTE, REMOTE, MISDIRECTED, REMOTE]),
        (&[UNKNOWN, BROWSER], rebound),
        (&[UNKNOWN, BROWSER, VIA, ("sec-fetch-site", "none")], rebound),
        (&[UNKNOWN, ("origin", "http://other.example:9404")], rebound),
        (&[("host", "localhost.other.example"), BROWSER], rebound),
        (&[("host", ""), BROWSER], rebound),
    ];
    for (headers, expected) in cases {
        assert_eq!(outcomes(false, &client(true), &request("GET", headers)), *expected, "{headers:?}");
    }
    let browser = request("GET", &[UNKNOWN, BROWSER]);
    assert_eq!(outcomes(true, &client(true), &browser), [REMOTE; 5]);
    assert_eq!(outcomes(false, &client(false), &browser), [REMOTE, REMOTE, NO, MISDIRECTED, NO]);
    let https = HttpPeer { is_encrypted: true, ..client(true) };
    assert_eq!(outcomes(false, &https, &browser), [REMOTE, REMOTE, REMOTE, MISDIRECTED, REMOTE]);
}

#[test]
fn other_origins_may_only_link() {
    let (all, none) = ([true; 5], [false; 5]);
    let (not_console, not_registry) = ([true, true, true, false, true], [true, true, true, true, false]);
    // Admitted: GET, POST.
    let cases: &[(&[Header], [[bool; 5]; 2])] = &[
        (&[LOCALHOST, JSON], [all, all]),
        (&[LOCALHOST], [all, not_console]),
        (&[LOCALHOST, ("content-type", "text/plain; application/json")], [all, not_console]),
        // As `fetch` of Node.js.
        (&[LOCALHOST, JSON, ("sec-fetch-mode", "cors")], [all, all]),
        (&[LOCALHOST, OWN_PAGE, SAME_ORIGIN], [all, not_registry]),
        (&[("host", "kafka:443"), ("origin", "https://kafka"), VIA], [all, not_registry]),
        (&[("host", "kafka:443"), ("origin", "http://kafka")], [none, none]),
        (&[LOCALHOST, OTHER_PORT, JSON], [none, none]),
        (&[LOCALHOST, OTHER_PORT, SAME_ORIGIN], [none, none]),
        (&[LOCALHOST, ("origin", "http://localhost")], [none, none]),
        (&[LOCALHOST, ("origin", "null")], [none, none]),
        (&[OWN_PAGE], [none, none]),
        (&[LOCALHOST, ("sec-fetch-site", "same-site"), DOCUMENT], [all, none]),
        (&[LOCALHOST, CROSS_SITE, IMAGE], [none, none]),
        (&[LOCALHOST, CROSS_SITE, ("sec-fetch-mode", "no-cors")], [none, none]),
    ];
    for (headers, expected) in cases {
        for (has_login, is_local) in [(false, false), (false, true), (true, false), (true, true)] {
            let admitted = |method| {
                outcomes(has_login, &client(is_local), &request(method, headers)).map(|one| one.is_ok())
            };
            assert_eq!(["GET", "POST"].map(admitted), *expected, "{headers:?}");
        }
    }
}

#[test]
fn the_consoles_forms_pass_a_proxy_that_replaces_host_but_gain_no_trust() {
    let page = ("origin", "https://proxy.example");
    let post = |has_login, headers: &[Header]| outcomes(has_login, &client(true), &request("POST", headers));
    for has_login in [false, true] {
        assert_eq!(post(has_login, &[LOCALHOST, page, SAME_ORIGIN]), [NO, NO, NO, REMOTE, NO]);
        assert_eq!(post(has_login, &[LOCALHOST, page]), [NO; 5]);
        assert_eq!(post(has_login, &[LOCALHOST, page, SAME_ORIGIN, CROSS_SITE]), [NO; 5]);
    }
    assert_eq!(post(false, &[UNKNOWN, page, SAME_ORIGIN]), [NO, NO, NO, MISDIRECTED, NO]);
}
