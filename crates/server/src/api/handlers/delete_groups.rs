//! DeleteGroups (42): deletes empty groups with their committed offsets, and share groups with their state on the
//! share coordinators.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::future::join_all;

use crate::api::context::{Context, Disconnect};
use crate::api::{share_groups, text};
use klamm_coordinator::group::core::GroupCore;
use klamm_protocol::messages::delete_groups::DeletableGroupResult;
use klamm_protocol::messages::{DeleteGroupsRequest, DeleteGroupsResponse};
use klamm_security::acl::Operation;

pub(in crate::api) async fn handle(
    context: &Context,
    request: DeleteGroupsRequest,
    _version: i16,
) -> Result<DeleteGroupsResponse, Disconnect> {
    let mut seen = BTreeSet::new();
    let group_ids = request.groups_names.iter().filter(|group_id| seen.insert((*group_id).clone()));
    let mut group_ids: Vec<Arc<str>> = group_ids.map(|group_id| text::shared(group_id)).collect();
    let mut hidden = Vec::new();
    group_ids.retain(|group_id| {
        let allowed = context.check_group(Operation::Delete, group_id);
        hidden.extend(allowed.err().map(|code| (Arc::clone(group_id), Some(code))));
        allowed.is_ok()
    });
    let refused = share_groups::delete_states(&context.broker, &group_ids).await;
    group_ids.retain(|group_id| !refused.contains_key(group_id));
    let deleted = join_all(group_ids.into_iter().map(|group_id| async move {
        let (groups, deleted) = (&context.broker.groups, group_id.clone());
        let delete = move |core: &GroupCore, now_ms| core.delete(now_ms, &deleted);
        let error = groups.ask(&group_id, delete).await.err();
        (group_id, error)
    }));
    let deleted = deleted.await;
    let refused = refused.into_iter().map(|(group_id, code)| (group_id, Some(code)));
    let results =
        hidden.into_iter().chain(refused).chain(deleted).map(|(group_id, error)| DeletableGroupResult {
            group_id: group_id.to_string(),
            error_code: text::wire_error(error),
            ..DeletableGroupResult::default()
        });
    Ok(DeleteGroupsResponse { results: results.collect(), ..DeleteGroupsResponse::default() })
}
