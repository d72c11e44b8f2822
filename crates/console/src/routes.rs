//! Checks a request and reads its form before the [`router`] gets it, and renders errors.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::body::Body;
use axum::http::request::Parts;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, Method, StatusCode};
use axum::response::{Html, IntoResponse, Response};
use serde_json::json;

use crate::error::{Error, Result};
use crate::form::{FormData, STRING_BYTES_MAX, name_in};
use crate::session::ConsoleSession;
use crate::ui::layout::{self, DoneNotice, NavSection, PageFrame};
use crate::visit::{Visit, json_response};
use crate::{Console, Root, assets, browser, router};
use klamm_activity::CONSOLE_CLIENT_ID;
use klamm_client::client_config::{ClientConfig, Properties};

/// Size of a request's body.
const BODY_BYTES_MAX: usize = 4 << 20;
const BODY_TIMEOUT: Duration = Duration::from_secs(30);

struct KafkaTimeouts {
    request_ms: i64,
    /// For a request with all its retries.
    api: Duration,
}

/// A page shows what it has instead of waiting for a failover.
const PAGE_TIMEOUTS: KafkaTimeouts = KafkaTimeouts { request_ms: 5_000, api: Duration::from_secs(2) };
/// For actions and SQL.
const LONG_TIMEOUTS: KafkaTimeouts = KafkaTimeouts { request_ms: 30_000, api: Duration::from_secs(30) };

/// Response for the style sheet, a script or the icon, which need no admission; `None` for other requests.
pub fn asset(parts: &Parts) -> Option<Response> {
    let name = parts
        .uri
        .path()
        .strip_prefix("/assets/")
        .filter(|_| [Method::GET, Method::HEAD].contains(&parts.method))?;
    assets::get(name).map(browser::protect)
}

fn accepts_json(headers: &HeaderMap) -> bool {
    let accept = browser::text(headers, "accept").unwrap_or_default();
    (accept.contains("application/json") || browser::has_json_body(headers)) && !accept.contains("text/html")
}

/// True if the request asks for JSON instead of a page.
pub fn wants_json(parts: &Parts) -> bool {
    accepts_json(&parts.headers)
        || parts.uri.query().is_some_and(|query| query.split('&').any(|pair| pair == "format=json"))
}

/// Response to a request that the node has not admitted.
pub fn refusal(parts: &Parts, status: StatusCode, message: &str) -> Response {
    browser::protect(if wants_json(parts) {
        json_response(status, &json!({"error": message}))
    } else {
        (status, format!("{message}\n")).into_response()
    })
}

/// List of the port's routes, for a client that does not get the console. With a `hint`, it has the path of the login or
/// the reason.
pub fn landing(parts: &Parts, hint: Option<std::result::Result<&str, &str>>) -> Response {
    let page = maud::html! {
        (maud::DOCTYPE)
        html lang="en" {
            meta name="viewport" content="width=device-width, initial-scale=1";
            link rel="icon" href=(assets::url("icon.svg"));
            link rel="stylesheet" href=(assets::url("console.css"));
            title { "klamm" }
            body.landing { main.card.empty {
                img src=(assets::url("icon.svg")) alt="" width="48" height="48";
                h1 { "klamm " (env!("CARGO_PKG_VERSION")) }
                @match hint {
                    Some(Ok(login)) => a.button.primary href=(login) { "Log in to the console" },
                    Some(Err(reason)) => p { (reason) },
                    None => {}
                }
                p {
                    a href="/metrics" { "/metrics" } " for Prometheus, " a href="/healthz" { "/healthz" } ", "
                    a href="/readyz" { "/readyz" } ", " a href="/denied" { "/denied" } " for refused requests."
                }
            } }
        }
    };
    browser::protect(Html(Root::of(parts).render(page)).into_response())
}

impl Console {
    /// Serves a request for one of [its paths](router::has_path). The node has admitted it, and checked its origin.
    pub async fn respond(
        self: &Arc<Self>,
        parts: &Parts,
        body: Body,
        session: Arc<dyn ConsoleSession>,
    ) -> Response {
        let served = self.serve(parts, body, Arc::clone(&session)).await;
        browser::protect(served.unwrap_or_else(|error| {
            if wants_json(parts) {
                return json_response(error.status, &json!({"error": error.message}));
            }
            let frame = PageFrame {
                section: NavSection::of_path(parts.uri.path()),
                title: error.status.canonical_reason().unwrap_or("Error"),
                node: self.node.id,
                user: session.user(),
                is_read_only: self.is_read_only,
                has_lab: session.lab().is_some(),
                done: None,
                warnings: Vec::new(),
            };
            (error.status, Html(Root::of(parts).render(layout::error(&frame, &error.message))))
                .into_response()
        }))
    }

    pub(crate) fn require_writable(&self) -> Result<()> {
        if self.is_read_only {
            return Err(Error::forbidden(
                "This console is read-only. Start klamm with --console on to allow changes.",
            ));
        }
        Ok(())
    }

    async fn serve(
        self: &Arc<Self>,
        parts: &Parts,
        body: Body,
        session: Arc<dyn ConsoleSession>,
    ) -> Result<Response> {
        let is_action = parts.method == Method::POST;
        if !is_action && ![Method::GET, Method::HEAD].contains(&parts.method) {
            return Err(Error::new(
                StatusCode::METHOD_NOT_ALLOWED,
                "The console takes GET and POST requests.",
            ));
        }

        let path = parts.uri.path();
        for segment in path.split('/') {
            if name_in(segment)?.len() > STRING_BYTES_MAX {
                return Err(Error::invalid("A name in the address is too long."));
            }
        }

        let mut form = FormData::parse(parts.uri.query().unwrap_or_default().as_bytes())?;
        if form.text("format") == "json" {
            form.take("format");
        }
        let done = form.take("done").and_then(|name| DoneNotice::named(&name));
        if is_action {
            // A query changes nothing, but may be too long for an address.
            if path != "/sql" {
                self.require_writable()?;
            }
            form.only(&[])?;
            form = receive(&parts.headers, body).await?;
        }

        let mut config = ClientConfig::new(&Properties::new(), CONSOLE_CLIENT_ID)?;
        let timeouts = if is_action || path == "/sql" { LONG_TIMEOUTS } else { PAGE_TIMEOUTS };
        config.request_timeout_ms = timeouts.request_ms;
        config.api_timeout = timeouts.api;

        let host = browser::text(&parts.headers, "host").and_then(|text| text.parse::<Authority>().ok());
        let visit = Arc::new(Visit {
            console: Arc::clone(self),
            cluster: session.connect(config).await?,
            session,
            path: path.to_owned(),
            root: Root::of(parts),
            form,
            host: host.as_ref().map_or("localhost", Authority::host).to_owned(),
            wants_json: wants_json(parts),
            done,
            warnings: Mutex::default(),
        });

        router::dispatch(&parts.uri, is_action, visit).await
    }
}

async fn receive(headers: &HeaderMap, body: Body) -> Result<FormData> {
    let received = tokio::time::timeout(BODY_TIMEOUT, axum::body::to_bytes(body, BODY_BYTES_MAX)).await;
    let received =
        received.map_err(|_| Error::new(StatusCode::REQUEST_TIMEOUT, "The body did not arrive in time."))?;
    let body = received.map_err(|_| {
        let message = format!("The body is incomplete, or larger than {BODY_BYTES_MAX} bytes. Use a Kafka client for larger records.");
        Error::new(StatusCode::PAYLOAD_TOO_LARGE, message)
    })?;
    if browser::has_json_body(headers) { FormData::from_json(&body) } else { FormData::from_body(&body) }
}
