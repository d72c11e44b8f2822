//! Path of a request from its frame to its handler: the API lookup, the translation of a removed version, the request
//! log, the limit of `--kafka-version`, the lab's fault rules, the check of the body, and forwarding to the controller.

use std::sync::Arc;

use bytes::Bytes;

use super::activity::outdated;
use super::activity::trace::RequestTrace;
use super::context::{Disconnect, RequestContext};
use super::handlers::{alter_configs, api_versions, incremental_alter_configs};
use super::request::EncodedRequest;
use super::response::ResponseFuture;
use super::{call_handler, entry, faults, forward};
use crate::faults::is_of_node;
use crate::node::BrokerHandles;
use klamm_activity::text;
use klamm_base::error::ErrorCode;
use klamm_config::listener::ListenerKind;
use klamm_protocol::guard;
use klamm_protocol::header::{HeaderError, RequestHeader};
use klamm_protocol::removed::{Translation, has_old_messages};

/// Decodes the header of a frame from a listener of this kind.
///
/// # Errors
/// The frame is too short, or the API or version is not supported. As in Kafka, this closes the connection.
pub(crate) fn parse(mut frame: Bytes, listener: ListenerKind) -> Result<EncodedRequest, Disconnect> {
    let frame_bytes = frame.len();
    let header = RequestHeader::decode(&mut frame).map_err(invalid_header)?;
    let key = header.api_key;
    let version = header.api_version;
    let Some(api) = entry(key).filter(|api| listener.serves(api.listeners)) else {
        return Err(Disconnect::Malformed(format!("unsupported api key {key}")));
    };

    let request = EncodedRequest { header, api, sent_version: version, frame_bytes, body: frame };
    // Only ApiVersions responds to unknown versions, so that a newer client learns the supported ones.
    if api.serves(version) || key == api_versions::KEY { Ok(request) } else { translate(request) }
}

#[cold]
fn invalid_header(error: HeaderError) -> Disconnect {
    if let HeaderError::Unsupported { api_key, api_version, .. } = error
        && let Some(api) = entry(api_key)
    {
        return Disconnect::Malformed(format!("unsupported version {api_version} of {}", api.name));
    }
    Disconnect::Malformed(error.to_string())
}

/// Translates a request of a version that Kafka 4 removed to one that its handler takes.
#[cold]
fn translate(request: EncodedRequest) -> Result<EncodedRequest, Disconnect> {
    let api = request.api;
    let version = request.sent_version;
    let Some(translation) = Translation::of(api.key, version) else {
        let advice = if has_old_messages(api.key, version) {
            "message formats 0 and 1 are not served; upgrade the client, or set its Kafka version to 0.11.0 or later (Version \
             in sarama, api_version in kafka-python, api.version.request=true in librdkafka)"
        } else {
            "ApiVersions lists the supported ones"
        };
        return Err(unsupported(&request, advice));
    };

    let body = translation
        .request(request.body)
        .map_err(|error| Disconnect::Malformed(format!("{}: {error}", api.name)))?;
    Ok(EncodedRequest {
        header: RequestHeader { api_version: translation.current, ..request.header },
        body,
        ..request
    })
}

fn unsupported(request: &EncodedRequest, advice: &str) -> Disconnect {
    let api = request.api.name;
    let version = request.sent_version;
    let client = text::name(request.header.client_id.as_deref().unwrap_or_default());
    Disconnect::Malformed(format!("unsupported version {version} of {api} from client {client:?}: {advice}"))
}

/// Creates a request from a decoded header.
///
/// # Errors
/// The API or version is not supported.
pub(super) fn from_parts(header: RequestHeader, body: Bytes) -> Result<EncodedRequest, Disconnect> {
    let key = header.api_key;
    let api = entry(key).ok_or_else(|| Disconnect::Malformed(format!("unsupported api key {key}")))?;
    EncodedRequest::from_parts(api, header, body)
}

/// True if a request has to wait until the broker has caught up. Requests of other nodes to the controller do not
/// wait: without their responses, no broker catches up.
pub(crate) fn is_delayed(request: &EncodedRequest, broker: &BrokerHandles) -> bool {
    request.api.listeners == ListenerKind::Broker && !broker.caught_up.initialized()
}

/// Starts a request, and records it if the request log is on.
///
/// # Errors
/// The body is invalid, or the release of `--kafka-version` lacks the request.
pub(crate) fn start(
    request: EncodedRequest,
    mut context: RequestContext,
) -> Result<ResponseFuture, Disconnect> {
    if context.connection.is_only_for_nodes && is_refused_by_withdrawal(&request, &context) {
        return Err(Disconnect::Withdrawn);
    }

    let Some(trace) = RequestTrace::begin(&context, &request) else {
        return start_with_rules(request, context);
    };

    trace.note_request(&request);
    context.trace = Some(Arc::clone(&trace));
    trace.watch(start_with_rules(request, context))
}

/// A broker that has withdrawn still takes part in the quorum, as the others may need its vote.
#[cold]
fn is_refused_by_withdrawal(request: &EncodedRequest, context: &RequestContext) -> bool {
    let client_id = context.client_id();
    let is_node = is_of_node(client_id) || client_id.starts_with("raft-client-");
    context.broker.withdrawal.borrow().refuses_clients
        && (!is_node || request.api.listeners == ListenerKind::Broker)
}

/// Starts a request, within the limit of `--kafka-version` and under the lab's fault rules if there are any.
fn start_with_rules(request: EncodedRequest, context: RequestContext) -> Result<ResponseFuture, Disconnect> {
    if let Some(release) = context.release_without(&request) {
        if request.api.key == api_versions::KEY {
            context.trace_error(ErrorCode::UnsupportedVersion);
            return api_versions::refuse(&request.header, Some(release));
        }
        let advice = format!(
            "Kafka {} does not have it; use a client and a client configuration for that release, or change --kafka-version",
            release.name
        );
        return Err(unsupported(&request, &advice));
    }

    if request.sent_version != request.header.api_version {
        outdated::note(&context, &request);
    }

    match context.broker.faults.clone() {
        Some(faults) => faults::start(request, context, faults, serve),
        None => serve(request, context),
    }
}

/// Decodes a request and starts it. The ordered stage of a pipelined request is complete when this returns.
fn serve(request: EncodedRequest, context: RequestContext) -> Result<ResponseFuture, Disconnect> {
    let key = request.header.api_key;
    let version = request.header.api_version;
    if !request.api.serves(version) {
        context.trace_error(ErrorCode::UnsupportedVersion);
        return api_versions::refuse(&request.header, None);
    }
    guard::check(key, version, &request.body).map_err(|error| Disconnect::Malformed(error.to_string()))?;

    if request.api.forwarded
        && forward::is_needed(&context)
        && !alters_only_this_broker(&request)
        && forward::is_authorized(&context, request.api)
    {
        return Ok(forward::start(request, context, serve));
    }

    call_handler(context, request.api, request.header, request.body)
}

/// True for a configuration change that this broker handles itself, although its API is usually forwarded.
fn alters_only_this_broker(request: &EncodedRequest) -> bool {
    let version = request.header.api_version;
    match request.header.api_key {
        alter_configs::KEY => alter_configs::is_for_this_broker(version, &request.body),
        incremental_alter_configs::KEY => {
            incremental_alter_configs::is_for_this_broker(version, &request.body)
        }
        _ => false,
    }
}
