//! Server side of [impersonation](klamm_client::impersonation).
//!
//! Only a super user or a node can impersonate, so a client never gains a permission.

use bytes::Bytes;

use super::context::RequestContext;
use crate::node::failure_log::ClientFailureKind;
use klamm_base::error::ErrorCode;
use klamm_client::impersonation::{TAG, decode};
use klamm_protocol::messages::ApiVersionsRequest;

/// Switches the connection to the user that the request names, if it names one. Returns the field to echo.
///
/// # Errors
/// `CLUSTER_AUTHORIZATION_FAILED` before the login and for all but super users, also in a dry run; without an authorizer,
/// for all but this node's own principal. `INVALID_REQUEST` for an invalid field, or a second impersonation.
pub(super) fn begin(
    context: &RequestContext,
    request: &ApiVersionsRequest,
) -> Result<Option<Bytes>, ErrorCode> {
    let Some(field) = request.unknown_tagged_fields.get(&i32::from(TAG)) else {
        return Ok(None);
    };

    let RequestContext { broker, connection, .. } = context;
    // ApiVersions is also served before the SASL handshake.
    let is_logged_in = connection.listener.security.mechanisms.is_empty() || connection.mechanism().is_some();
    let is_trusted = match &broker.access {
        Some(access) => access.is_super_user(connection.principal()),
        // The controller may enforce ACLs already, and trusts the principal that this node forwards.
        None => *connection.principal() == broker.principal,
    };
    if !is_logged_in || !is_trusted {
        let peer = connection.peer;
        let now_ms = broker.clock.monotonic_ms();
        if let Some(more) = broker.logins.failures.count(ClientFailureKind::Request, peer.ip(), now_ms) {
            let principal = connection.principal().as_str();
            tracing::info!(%peer, principal, more, "impersonation refused: the client is not an authenticated super user");
        }
        return Err(ErrorCode::ClusterAuthorizationFailed);
    }

    let (principal, host) = decode(field).ok_or(ErrorCode::InvalidRequest)?;
    tracing::debug!(peer = %connection.peer, by = connection.user(), user = principal.as_str(), %host, "impersonation");
    if connection.impersonate(principal, host) {
        Ok(Some(field.clone()))
    } else {
        Err(ErrorCode::InvalidRequest)
    }
}
