//! Forwarding of requests to the active controller: they are wrapped in an Envelope (58), and the client gets the
//! controller's response (KIP-590, Kafka's `ForwardingManager`).
//!
//! The controller may have no authorizer, or be in a dry run. So a broker that enforces ACLs forwards only what they allow,
//! and the requests of the controller's super users. That a controller enforces ACLs is not enough: after an election, the
//! request goes to the next one.
//!
//! If the controller cannot be reached in time, the request is handled on this broker, which returns
//! NOT_CONTROLLER. Clients retry after that error.

use bytes::Bytes;

use super::api_entry::ApiEntry;
use super::context::{Disconnect, RequestContext};
use super::request::{EncodedRequest, ServeFn};
use super::response::{EncodedResponse, ResponseFuture};
use crate::node::cluster::client_principal::Principal;
use crate::node::cluster::forwarding::{self, ForwardedClient};
use klamm_base::error::{ApiError, ErrorCode};
use klamm_config::listener::ListenerKind;
use klamm_protocol::messages;
use klamm_security::acl::{CLUSTER, ResourceType};

/// True if the request has to be handled by another node as the active controller.
pub(super) fn is_needed(context: &RequestContext) -> bool {
    let from_client = !context.forwarded && context.connection.listener.kind != ListenerKind::Controller;
    from_client && !context.broker.metadata.is_active()
}

/// True if this broker's ACLs allow every request of the API. Otherwise the handler runs here: it refuses what they deny,
/// and passes the rest to [`call`].
pub(super) fn is_authorized(context: &RequestContext, api: &ApiEntry) -> bool {
    if !context.enforces_acls() || context.is_super_user_of_controller() {
        return true;
    }
    let requirements = api.branches.iter().flat_map(|branch| branch.requirements);
    requirements.flat_map(|requirement| requirement.any_of).all(|(operation, kind)| {
        *kind == ResourceType::Cluster && context.is_allowed_silently(*operation, *kind, CLUSTER)
    })
}

/// Sends the request to the active controller.
pub(super) fn start(request: EncodedRequest, context: RequestContext, serve: ServeFn) -> ResponseFuture {
    Box::pin(async move {
        match forwarding::send(&context.broker, &request.header, &request.body, &sender(&context)).await {
            Ok(response) => {
                super::note_forwarded(&context, &request.header, response.clone());

                let length = u32::try_from(response.len())
                    .map_err(|_| Disconnect::unencodable(format!("{} bytes", response.len())))?;
                let length = Bytes::copy_from_slice(&length.to_be_bytes());
                Ok(Some(EncodedResponse::from_pieces(vec![length, response])))
            }
            Err(error) => {
                fall_back(&error, request.header.api_key)?;
                serve(request, RequestContext { forwarded: true, ..context })?.await
            }
        }
    })
}

/// Sends what a handler has authorized to the active controller. Returns `None` if this node has to handle it.
pub(super) async fn call<R: messages::Request>(
    context: &RequestContext,
    request: &R,
    version: i16,
) -> Result<Option<R::Response>, Disconnect> {
    if !is_needed(context) {
        return Ok(None);
    }
    match forwarding::call(&context.broker, &sender(context), request, version).await {
        Ok(response) => Ok(Some(response)),
        Err(error) => fall_back(&error, R::KEY).map(|()| None),
    }
}

/// Succeeds if this broker may handle a request that it could not forward.
fn fall_back(error: &ApiError, api: i16) -> Result<(), Disconnect> {
    // The new controller supports other versions: the client has to request the API versions again.
    if error.code == ErrorCode::UnsupportedVersion {
        return Err(Disconnect::Malformed(error.to_string()));
    }
    tracing::warn!(%error, api, "cannot forward request to controller");
    Ok(())
}

/// Client of a request, as the controller sees it.
pub(super) fn sender(context: &RequestContext) -> ForwardedClient {
    let connection = &context.connection;
    let principal = Principal::of(connection.principal(), connection.is_by_token());
    ForwardedClient::new(context.client_id(), principal, connection.host())
}
