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
use klamm_base::error::ErrorCode;
use klamm_config::listener::ListenerKind;
use klamm_protocol::header::{RequestHeader, decode_response_header};
use klamm_protocol::messages::{
    Body as _, EnvelopeRequest, RemoveRaftVoterRequest, RemoveRaftVoterResponse, Request as _,
};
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
    let frame = match answered {
        Ok(Some(response)) => response.translated(api.key, sent_version).and_then(Encoded::into_frame).ok(),
        Ok(None) | Err(_) => None,
    };
    let removal = frame.clone().and_then(|frame| removal_code(api.key, sent_version, frame));
    if is_for_next_controller(metadata.active_epoch() != Some(epoch), removal) {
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
        assert_eq!(address(&[127, 0, 0, 1]), Some("127.0.0.1".parse().unwrap()));
        assert_eq!(address(&[0; 16]), Some("::".parse().unwrap()));
        assert_eq!(address(&[1, 2, 3]), None);
    }
}
