//! DeleteGroups (42): deletes empty groups with their committed offsets, and share groups with their state on the
//! share coordinators.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::future::join_all;
use kafka_protocol::messages::GroupId;
use kafka_protocol::messages::delete_groups_response::DeletableGroupResult;

use crate::api::context::{Disconnect, RequestContext};
use crate::api::{share_groups, text};
use crate::node::lag;
use klamm_base::error::ErrorCode;
use klamm_coordinator::group::core::GroupCore;
use klamm_protocol::messages::{DeleteGroupsRequest, DeleteGroupsResponse};
use klamm_security::acl::Operation;

pub(in crate::api) async fn handle(
    context: &RequestContext,
    request: DeleteGroupsRequest,
    _version: i16,
) -> Result<DeleteGroupsResponse, Disconnect> {
    let mut seen = BTreeSet::new();
    let mut group_ids: Vec<Arc<str>> = Vec::new();
    let mut results = Vec::new();
    for group_id in &request.groups_names {
        if !seen.insert(group_id) {
            continue;
        }
        match context.check_group(Operation::Delete, group_id) {
            Ok(()) => group_ids.push(text::shared(group_id)),
            Err(code) => results.push(group_result(group_id, Some(code))),
        }
    }

    // A share group stays if its state cannot be deleted.
    let failed = share_groups::delete_states(&context.broker, &group_ids).await;
    group_ids.retain(|group_id| !failed.contains_key(group_id));
    results.extend(failed.into_iter().map(|(group_id, code)| group_result(&group_id, Some(code))));

    let deletions = group_ids.into_iter().map(|group_id| delete_group(context, group_id));
    results.extend(join_all(deletions).await);
    Ok(DeleteGroupsResponse::default().with_results(results))
}

async fn delete_group(context: &RequestContext, group_id: Arc<str>) -> DeletableGroupResult {
    let id = Arc::clone(&group_id);
    let delete = move |core: &GroupCore, now_ms| core.delete(now_ms, &id);
    let error = context.broker.groups.ask(&group_id, delete).await.err();

    // A failed consumer is reported even after its empty group has expired.
    if matches!(error, None | Some(ErrorCode::GroupIdNotFound)) {
        lag::forget(&context.broker, &group_id).await;
    }
    group_result(&group_id, error)
}

fn group_result(group_id: &str, error: Option<ErrorCode>) -> DeletableGroupResult {
    DeletableGroupResult::default()
        .with_group_id(GroupId(text::wire(group_id)))
        .with_error_code(text::wire_error(error))
}
