//! HTTP port of the schema registry. Unlike on the admin port, clients on the broker's machine have no privileges.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, HttpBody as _};
use axum::extract::{Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header};
use axum::response::Response;
use bytes::Bytes;
use futures_util::StreamExt as _;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::access::{HttpPeer, HttpUsers};
use super::origin::{Hosts, Route};
use super::server::{self, PortLimits};
use klamm_base::process::descriptors::Descriptors;
use klamm_registry::limits::BODY_BYTES;
use klamm_registry::{Code, RegistryResponse};
use klamm_registry_server::{HttpCall, Server};
use klamm_security::principal::Principal;
use klamm_server::net::admission::ConnectionQuota;
use klamm_server::net::sockets::ListenerSockets;
use klamm_server::net::tls::ListenerTls;
use klamm_server::node::BrokerHandles;
use klamm_server::node::schemas::RegistryUser;
use klamm_server::node::security::schema_writers;

/// Connections, of which the oldest is closed for a new one. At most a quarter of the broker's.
const CONNECTIONS_MAX: u32 = 4_096;
/// Bytes of a request's head, enough for the longest URL and a bearer token.
const HEAD_BYTES_MAX: usize = 48 << 10;
/// Time to receive a body.
const BODY_TIME: Duration = Duration::from_secs(30);
/// Time to receive and serve a request.
const REQUEST_TIME: Duration = Duration::from_secs(65);
/// Bytes that any body may have, so that large ones never keep out small ones.
const SMALL_BYTES: usize = 64 << 10;
/// Bytes beyond those in the bodies of all requests, and of all responses to `GET`.
const REQUESTS_BYTES: usize = 64 << 20;
const RESPONSES_BYTES: usize = 256 << 20;

/// The services that a node provides to the port.
pub(crate) struct Port {
    pub(crate) broker: Arc<BrokerHandles>,
    pub(crate) server: Arc<Server>,
    pub(crate) users: Arc<HttpUsers>,
    pub(crate) hosts: Arc<Hosts>,
    pub(crate) tls: Option<Arc<ListenerTls>>,
    pub(crate) quota: Arc<ConnectionQuota>,
}

struct RegistryService {
    port: Port,
    requests: Arc<Semaphore>,
    responses: Arc<Semaphore>,
}

/// Bytes that count against a budget for as long as they are in use.
#[derive(Default)]
struct BudgetedBytes {
    bytes: Vec<u8>,
    permit: Option<OwnedSemaphorePermit>,
}

impl AsRef<[u8]> for BudgetedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl BudgetedBytes {
    /// Charges the bytes that are not charged yet, up to the size of the budget.
    fn charge(&mut self, budget: &Arc<Semaphore>, size: usize) -> Result<(), RegistryResponse> {
        let held = self.permit.as_ref().map_or(0, OwnedSemaphorePermit::num_permits);
        let due = self.bytes.len().saturating_sub(SMALL_BYTES).min(size) - held;
        if due == 0 {
            return Ok(());
        }
        let more =
            u32::try_from(due).ok().and_then(|due| Arc::clone(budget).try_acquire_many_owned(due).ok());
        let more = more.ok_or_else(|| {
            RegistryResponse::error(Code::Unavailable, "Too many large requests are in progress. Try again.")
        })?;
        match &mut self.permit {
            Some(permit) => permit.merge(more),
            None => self.permit = Some(more),
        }
        Ok(())
    }
}

/// Serves until the broker stops.
pub(crate) async fn run(sockets: ListenerSockets, port: Port) {
    let address = sockets.local();
    let login = port.users.needs_login().then(|| port.users.means());
    tracing::info!(%address, https = port.tls.is_some(), login, "serving the schema registry");

    let connections_max =
        usize::try_from((Descriptors::now().connections / 4).min(CONNECTIONS_MAX)).unwrap_or(1);
    let quota = Some(Arc::clone(&port.quota));
    let limits = PortLimits { connections_max, head_bytes_max: HEAD_BYTES_MAX, request: REQUEST_TIME, quota };

    let broker = Arc::clone(&port.broker);
    let tls = port.tls.clone();
    let [requests, responses] =
        [REQUESTS_BYTES, RESPONSES_BYTES].map(|bytes| Arc::new(Semaphore::new(bytes)));
    let router =
        Router::new().fallback(handle).with_state(Arc::new(RegistryService { port, requests, responses }));

    tokio::join!(
        server::serve(sockets, router, Arc::clone(&broker), tls, limits),
        broker.stopping.run_until_cancelled(schema_writers::watch(&broker)),
    );
}

async fn handle(State(service): State<Arc<RegistryService>>, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    let mut reply = service.respond(&parts, body).await.unwrap_or_else(|refusal| refusal);
    let mut content = BudgetedBytes { bytes: std::mem::take(&mut reply.body).into_bytes(), permit: None };

    // The response to a write is never withheld, and is no larger than its request or one record.
    if parts.method == Method::GET
        && let Err(refusal) = content.charge(&service.responses, RESPONSES_BYTES)
    {
        reply = refusal;
        content.bytes = std::mem::take(&mut reply.body).into_bytes();
    }
    service.port.server.count(reply.status);

    let mut response = Response::new(Bytes::from_owner(content).into());
    *response.status_mut() = StatusCode::from_u16(reply.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let headers = [
        (header::CONTENT_TYPE, reply.content_type),
        (header::ALLOW, reply.allow.as_deref()),
        (header::X_CONTENT_TYPE_OPTIONS, Some("nosniff")),
    ];
    let headers =
        headers.into_iter().filter_map(|(name, value)| Some((name, HeaderValue::from_str(value?).ok()?)));
    response.headers_mut().extend(headers);
    service.port.users.challenge(&mut response);
    response
}

/// All values of a header, as one list.
fn header_text(headers: &HeaderMap, name: HeaderName) -> Option<String> {
    let values: Vec<Cow<'_, str>> =
        headers.get_all(name).iter().map(|value| String::from_utf8_lossy(value.as_bytes())).collect();
    (!values.is_empty()).then(|| values.join(","))
}

impl RegistryService {
    async fn respond(&self, parts: &Parts, body: Body) -> Result<RegistryResponse, RegistryResponse> {
        let user = self.admit(parts).await?;
        let body = tokio::time::timeout(BODY_TIME, self.receive(body)).await.map_err(|_| {
            RegistryResponse::error(
                Code::BadRequest,
                &format!("The body did not arrive within {} seconds.", BODY_TIME.as_secs()),
            )
        })??;
        let call = HttpCall {
            method: parts.method.to_string(),
            path: parts.uri.path().to_owned(),
            query: parts.uri.query().unwrap_or_default().to_owned(),
            content_type: header_text(&parts.headers, header::CONTENT_TYPE),
            accept: header_text(&parts.headers, header::ACCEPT),
            body,
        };
        Ok(self.port.server.respond(call, Arc::new(user)).await)
    }

    async fn admit(&self, parts: &Parts) -> Result<RegistryUser, RegistryResponse> {
        let Port { broker, users, hosts, tls, .. } = &self.port;
        let forbidden = |message: &str| Err(RegistryResponse::error(Code::Forbidden, message));
        let Some(client) = parts.extensions.get::<HttpPeer>() else {
            return forbidden("The client is unknown.");
        };
        // Liveness probes have no user.
        let is_probe = parts.uri.path() == "/" && [Method::GET, Method::HEAD].contains(&parts.method);
        if !is_probe
            && let Err((_, message)) = hosts.admit(Route::Registry, users.needs_login(), client, parts)
        {
            return forbidden(&message);
        }
        if !is_probe && tls.is_some() && !client.is_encrypted && !client.is_local {
            return forbidden("The broker has TLS, so other machines must use https:// on this port.");
        }
        let principal = if users.needs_login() && !is_probe {
            self.log_in(client, &parts.headers).await?
        } else {
            Principal::anonymous()
        };
        Ok(RegistryUser { broker: Arc::clone(broker), principal, host: client.address.ip() })
    }

    async fn log_in(&self, client: &HttpPeer, headers: &HeaderMap) -> Result<Principal, RegistryResponse> {
        let Port { broker, users, .. } = &self.port;
        let user = users.resume(broker, client, headers).await.map_err(|(status, cause)| {
            let code =
                if status == StatusCode::UNAUTHORIZED { Code::Unauthenticated } else { Code::Unavailable };
            RegistryResponse::error(code, &format!("Login failed: {cause}."))
        })?;
        Ok(user.principal)
    }

    async fn receive(&self, body: Body) -> Result<Bytes, RegistryResponse> {
        let too_large = || {
            let message = format!(
                "The body is larger than the limit of {BODY_BYTES} bytes. Split the schema with references."
            );
            RegistryResponse::error(Code::BodyTooLarge, &message)
        };
        if body.size_hint().lower() > BODY_BYTES as u64 {
            return Err(too_large());
        }

        let mut chunks = body.into_data_stream();
        let mut received = BudgetedBytes::default();
        while let Some(chunk) = chunks.next().await {
            let chunk = chunk.map_err(|error| {
                RegistryResponse::error(Code::BadRequest, &format!("Cannot read the body: {error}."))
            })?;
            if received.bytes.len() + chunk.len() > BODY_BYTES {
                return Err(too_large());
            }
            received.bytes.extend_from_slice(&chunk);
            received.charge(&self.requests, REQUESTS_BYTES)?;
        }
        Ok(Bytes::from_owner(received))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_bodies_share_a_budget_until_they_are_dropped() {
        let budget = Arc::new(Semaphore::new(100));
        let body = |extra| BudgetedBytes { bytes: vec![0; SMALL_BYTES + extra], permit: None };
        let mut first = body(30);
        assert!(first.charge(&budget, 100).is_ok());
        first.bytes.extend([0; 500]);
        assert!(first.charge(&budget, 100).is_ok(), "one body may take all of it");
        assert_eq!(body(1).charge(&budget, 100).map_err(|refusal| refusal.status), Err(503));
        assert!(body(0).charge(&budget, 100).is_ok());
        drop(Bytes::from_owner(first));
        assert_eq!(budget.available_permits(), 100);
    }
}
