//! Serves the requests of `klamm backup` to users with full permission.
//!
//! A backup has all records, and credentials that no API reveals. So neither `klamm.acl.dry.run` nor
//! `allow.everyone.if.no.acl.found` grants it, and every request is checked.

mod access;

use std::sync::Arc;

use bytes::Bytes;

use super::context::RequestContext;
use crate::node::cluster::own_requests;
use crate::node::failure_log::ClientFailureKind;
use access::refusal_without_authorizer;
use klamm_base::error::{ApiError, ErrorCode};
use klamm_config::dynamic::ConfigOp;
use klamm_metadata::ConfigResource;
use klamm_security::acl::{CLUSTER, Operation, Permission, ResourceType};
use klamm_security::authorizer::{DecisionReason, Requester};

/// Time in which the controller has to record a backup or its attempt.
const RECORD_TIMEOUT_MS: i64 = 15_000;

/// Serves the command in the tagged `field`.
///
/// # Errors
/// `CLUSTER_AUTHORIZATION_FAILED` with the fix, and those of the checkpoints.
pub(super) async fn serve(context: &RequestContext, field: &[u8]) -> Result<Bytes, ApiError> {
    if let Some(reason) = refusal(context) {
        return Err(refuse(context, reason));
    }

    let broker = &context.broker;
    if let Some((key, age_ms)) = broker.backups.reported_event(field, &broker.metadata.image()) {
        let change = (key.to_owned(), ConfigOp::Set((broker.clock.now_ms() - age_ms).to_string()));
        own_requests::alter_configs(broker, ConfigResource::cluster(), &[change], RECORD_TIMEOUT_MS).await?;
    }

    let has_registry = broker.schemas.url.get().is_some();
    broker.backups.serve(field, Arc::clone(&broker.metadata), has_registry).await
}

/// Logs a refusal at a limited rate, and returns its error.
fn refuse(context: &RequestContext, reason: &'static str) -> ApiError {
    let broker = &context.broker;
    let peer = context.connection.peer;
    let principal = context.connection.principal().as_str();
    if let Some(more) =
        broker.logins.failures.count(ClientFailureKind::Request, peer.ip(), broker.clock.monotonic_ms())
    {
        tracing::info!(%peer, principal, reason, more, "backup refused");
    }

    ApiError::with(
        ErrorCode::ClusterAuthorizationFailed,
        format!("{principal} may not make a backup: {reason}"),
    )
}

/// Returns the fix if the client may not make a backup.
fn refusal(context: &RequestContext) -> Option<&'static str> {
    let RequestContext { broker, connection, .. } = context;
    let principal = connection.principal();
    let host = connection.host();
    let image = broker.metadata.image();
    if connection.is_by_token() {
        return Some("log in without a delegation token");
    }

    let Some(access) = &broker.access else {
        let user = (!principal.is_anonymous()).then(|| principal.as_str());
        let user_of_nodes = (!broker.principal.is_anonymous()).then(|| broker.principal.as_str());
        return refusal_without_authorizer(user, host, user_of_nodes, &broker.metadata.broker_config());
    };

    let rule = access.decide(
        broker,
        Requester { principal, host },
        Operation::All,
        (ResourceType::Cluster, CLUSTER),
    );
    let mut denials = image.security.acls().iter().filter(|acl| acl.permission == Permission::Deny);
    match rule {
        DecisionReason::SuperUser => None,
        DecisionReason::Acl(_) if denials.any(|acl| acl.applies_to(principal.as_str(), host)) => {
            Some("a DENY ACL applies to the user; remove it, or use a super user")
        }
        DecisionReason::Acl(acl) if acl.permission == Permission::Allow => None,
        DecisionReason::Acl(_) | DecisionReason::DefaultAllow | DecisionReason::DefaultDeny => Some(
            "it needs ALL on the cluster; grant that with klamm acls, or name another user in --command-config",
        ),
    }
}
