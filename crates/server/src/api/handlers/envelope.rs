//! Envelope (58): carries a client's request from a broker to the active controller, with the client's principal
//! and address (KIP-590).
//!
//! - Only APIs that brokers forward are allowed.
//! - NOT_CONTROLLER is an error of the envelope, so that the broker looks for the active controller. Other errors
//!   are in the response that the envelope contains.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::task::{self, Poll};
use std::time::Instant;

use bytes::Bytes;
use kafka_protocol::messages::EnvelopeResponse;

use crate::api::connection::Connection;
use crate::api::context::{Context, Disconnect};
use crate::api::dispatch;
use crate::api::metered::Metered;
use crate::api::response::{Encoded, Running};
use crate::api::throttle::throttle;
use crate::node::cluster::client_principal::Principal;
use crate::node::cluster::forwarding::may_cause_failover;
use klamm_base::error::ErrorCode;
use klamm_config::listener::ListenerKind;
use klamm_protocol::header::RequestHeader;
use klamm_protocol::messages::EnvelopeRequest;
use klamm_security::acl::Operation;

pub(in crate::api) fn begin(
    context: Context,
    request: EnvelopeRequest,
    header: RequestHeader,
) -> Result<Running, Disconnect> {
    Ok(Box::pin(async move {
        let response = match answer(context, request).await {
            Ok(response) => EnvelopeResponse::default().with_response_data(Some(response)),
            Err(code) => EnvelopeResponse::default().with_error_code(code.code()),
        };
        Encoded::response(&header, &response).map(Some)
    }))
}

async fn answer(context: Context, envelope: EnvelopeRequest) -> Result<Bytes, ErrorCode> {
    context.check_cluster(Operation::ClusterAction)?;
    let principal = envelope.request_principal.and_then(Principal::read);
    let principal = principal.ok_or(ErrorCode::PrincipalDeserializationFailure)?;
    let address = address(&envelope.client_host_address).ok_or(ErrorCode::InvalidRequest)?;
    let request = dispatch::parse(envelope.request_data, ListenerKind::Both)
        .map_err(|_| ErrorCode::UnsupportedVersion)?;
    if !request.api.forwarded {
        return Err(ErrorCode::InvalidRequest);
    }
    let metadata = Arc::clone(&context.broker.metadata);
    let epoch = metadata.active_epoch().ok_or(ErrorCode::NotController)?;
    let login = principal.login();
    klamm_base::debug!(api = request.api.name, %address, user = login.principal.name(), "forwarded by a broker");
    let local = context.connection.local;
    let listener = Arc::clone(&context.connection.listener);
    let connection = Connection::new(listener, local, SocketAddr::new(address, 0));
    connection.identify(login);
    let (broker, connection) = (context.broker, Arc::new(connection));
    let (api, version, sent_version) = (request.api, request.header.api_version, request.sent_version);
    let metered = Metered::start(&broker, &connection, &request);
    let inner =
        Context { metered: metered.clone(), forwarded: true, ..request.context(&broker, &connection) };
    if !inner.can_be_authorized() {
        return Err(ErrorCode::NotController);
    }
    let mut running = dispatch::start(request, inner).map_err(|_| ErrorCode::UnsupportedVersion)?;
    let mut answered =
        std::future::poll_fn(|task| poll_metered(&mut running, metered.as_deref(), task)).await;
    if let (Some(metered), Ok(Some(response))) = (&metered, &mut answered) {
        // The broker that the client is connected to throttles it.
        throttle(&broker, &connection, metered, (api, version), Some(response));
    }
    // A controller that lost its leadership responds with NOT_CONTROLLER, which is for the broker and not for the
    // client.
    if metadata.active_epoch() != Some(epoch) && !may_cause_failover(api.key) {
        return Err(ErrorCode::NotController);
    }
    match answered {
        Ok(Some(response)) => response
            .translated(api.key, sent_version)
            .and_then(Encoded::into_frame)
            .map_err(|_| ErrorCode::UnknownServerError),
        Ok(None) | Err(_) => Err(ErrorCode::UnknownServerError),
    }
}

/// Polls a request and measures the processing time.
fn poll_metered(
    running: &mut Running,
    metered: Option<&Metered>,
    task: &mut task::Context<'_>,
) -> Poll<Result<Option<Encoded>, Disconnect>> {
    let Some(metered) = metered else { return running.as_mut().poll(task) };
    metered.resume(Instant::now());
    let polled = running.as_mut().poll(task);
    metered.pause(Instant::now());
    polled
}

fn address(bytes: &[u8]) -> Option<IpAddr> {
    let four: Option<[u8; 4]> = bytes.try_into().ok();
    let sixteen: Option<[u8; 16]> = bytes.try_into().ok();
    four.map(IpAddr::from).or_else(|| sixteen.map(IpAddr::from))
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "a test")]

    use super::*;

    #[test]
    fn addresses_have_four_or_sixteen_bytes() {
        assert_eq!(address(&[127, 0, 0, 1]), Some("127.0.0.1".parse().unwrap()));
        assert_eq!(address(&[0; 16]), Some("::".parse().unwrap()));
        assert_eq!(address(&[1, 2, 3]), None);
    }
}
