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

use crate::api::connection::ClientConnection;
use crate::api::context::{Disconnect, RequestContext};
use crate::api::dispatch;
use crate::api::metered::RequestCost;
use crate::api::response::{EncodedResponse, ResponseFuture};
use crate::api::throttle::throttle;
use crate::node::cluster::client_principal::Principal;
use klamm_base::error::ErrorCode;
use klamm_config::listener::ListenerKind;
use klamm_protocol::header::{RequestHeader, decode_response_header};
use klamm_protocol::messages::{
    Body as _, EnvelopeRequest, RemoveRaftVoterRequest, RemoveRaftVoterResponse, Request as _,
};
use klamm_security::acl::Operation;

pub(in crate::api) fn begin(
    context: RequestContext,
    request: EnvelopeRequest,
    header: RequestHeader,
) -> Result<ResponseFuture, Disconnect> {
    Ok(Box::pin(async move {
        let response = match serve_inner_request(context, request).await {
            Ok(response) => EnvelopeResponse::default().with_response_data(Some(response)),
            Err(code) => EnvelopeResponse::default().with_error_code(code.code()),
        };
        EncodedResponse::response(&header, &response).map(Some)
    }))
}

/// Serves the request in the envelope as its original client, and returns the response without its length.
async fn serve_inner_request(context: RequestContext, envelope: EnvelopeRequest) -> Result<Bytes, ErrorCode> {
    context.check_cluster(Operation::ClusterAction)?;

    let principal = envelope
        .request_principal
        .and_then(Principal::read)
        .ok_or(ErrorCode::PrincipalDeserializationFailure)?;
    let address = parse_address(&envelope.client_host_address).ok_or(ErrorCode::InvalidRequest)?;
    let request = dispatch::parse(envelope.request_data, ListenerKind::Both)
        .map_err(|_| ErrorCode::UnsupportedVersion)?;
    if !request.api.forwarded {
        return Err(ErrorCode::InvalidRequest);
    }

    let metadata = Arc::clone(&context.broker.metadata);
    let epoch = metadata.active_epoch().ok_or(ErrorCode::NotController)?;

    // The handler sees a connection of the original client.
    let login = principal.login();
    tracing::debug!(api = request.api.name, %address, user = login.principal.name(), "forwarded by a broker");
    let local = context.connection.local;
    let listener = Arc::clone(&context.connection.listener);
    let connection = ClientConnection::new(listener, local, SocketAddr::new(address, 0));
    connection.identify(login);
    let connection = Arc::new(connection);

    let broker = context.broker;
    let api = request.api;
    let version = request.header.api_version;
    let sent_version = request.sent_version;
    let metered = RequestCost::start(&broker, &connection, &request);
    let inner_context =
        RequestContext { metered: metered.clone(), forwarded: true, ..request.context(&broker, &connection) };
    if !inner_context.can_be_authorized() {
        return Err(ErrorCode::NotController);
    }

    let mut running = dispatch::start(request, inner_context).map_err(|_| ErrorCode::UnsupportedVersion)?;
    let mut outcome = std::future::poll_fn(|task| poll_metered(&mut running, metered.as_deref(), task)).await;
    if let Some(metered) = &metered
        && let Ok(Some(response)) = &mut outcome
    {
        // The broker that the client is connected to throttles it.
        throttle(&broker, &connection, metered, (api, version), Some(response));
    }

    let frame = match outcome {
        Ok(Some(response)) => {
            response.translated(api.key, sent_version).and_then(EncodedResponse::into_frame).ok()
        }
        Ok(None) | Err(_) => None,
    };
    let removal = frame.clone().and_then(|frame| removal_code(api.key, sent_version, frame));
    let is_deposed = metadata.active_epoch() != Some(epoch);
    if is_for_next_controller(is_deposed, removal) {
        return Err(ErrorCode::NotController);
    }
    frame.ok_or(ErrorCode::UnknownServerError)
}

/// True if the broker has to send the request to the next controller, instead of passing on the response.
fn is_for_next_controller(is_deposed: bool, removal_code: Option<i16>) -> bool {
    match removal_code {
        // A controller that has removed its own voter resigns, and the repeated request would fail.
        Some(0) => false,
        // The quorum responds to this request itself, and knows of an election before the controller does.
        Some(code) if code == ErrorCode::NotLeaderOrFollower.code() => true,
        Some(_) | None => is_deposed,
    }
}

/// Returns the error code of a response to RemoveRaftVoter.
fn removal_code(api_key: i16, version: i16, mut response: Bytes) -> Option<i16> {
    if api_key != RemoveRaftVoterRequest::KEY {
        return None;
    }
    decode_response_header(&mut response, api_key, version).ok()?;
    RemoveRaftVoterResponse::decode(&mut response, version).ok().map(|body| body.error_code)
}

/// Polls a request and measures the processing time.
fn poll_metered(
    running: &mut ResponseFuture,
    metered: Option<&RequestCost>,
    task: &mut task::Context<'_>,
) -> Poll<Result<Option<EncodedResponse>, Disconnect>> {
    let Some(metered) = metered else { return running.as_mut().poll(task) };
    metered.resume(Instant::now());
    let polled = running.as_mut().poll(task);
    metered.pause(Instant::now());
    polled
}

/// Reads an IPv4 or IPv6 address from its bytes.
fn parse_address(bytes: &[u8]) -> Option<IpAddr> {
    if let Ok(v4) = <[u8; 4]>::try_from(bytes) {
        return Some(v4.into());
    }
    <[u8; 16]>::try_from(bytes).ok().map(IpAddr::from)
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "a test")]

    use super::*;

    #[test]
    fn a_removal_goes_to_the_next_controller_unless_it_succeeded() {
        let (create_topics, remove_voter, not_leader, not_found) = (19, 81, 6, 127);
        for (api_key, code, while_active, once_deposed) in [
            (remove_voter, 0, false, false),
            (remove_voter, not_leader, true, true),
            (remove_voter, not_found, false, true),
            (create_topics, 0, false, true),
        ] {
            // Header, throttle time, error code, no message, no tags.
            let response = Bytes::from(vec![0, 0, 0, 1, 0, 0, 0, 0, 0, 0, code, 0, 0]);
            let removal = removal_code(api_key, 0, response);
            let repeats = [false, true].map(|is_deposed| is_for_next_controller(is_deposed, removal));
            assert_eq!(repeats, [while_active, once_deposed], "API {api_key}, code {code}");
        }
    }

    #[test]
    fn addresses_have_four_or_sixteen_bytes() {
        assert_eq!(parse_address(&[127, 0, 0, 1]), Some("127.0.0.1".parse().unwrap()));
        assert_eq!(parse_address(&[0; 16]), Some("::".parse().unwrap()));
        assert_eq!(parse_address(&[1, 2, 3]), None);
    }
}
