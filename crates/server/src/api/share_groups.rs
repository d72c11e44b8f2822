//! Common parts of the share group APIs: the check whether share groups are enabled, and steps that involve both
//! the group coordinator and the share coordinators (`GroupCoordinatorService`).

use std::collections::BTreeMap;
use std::sync::Arc;

use tracing::warn;

use crate::node::share_offsets::CONCURRENT_REQUESTS;
use futures_util::{StreamExt as _, stream};
use uuid::Uuid;

use super::context::RequestContext;
use crate::node::BrokerHandles;
use klamm_assignor::Partitions;
use klamm_base::error::{ApiError, ErrorCode};
use klamm_coordinator::group::core::GroupCore;
use klamm_coordinator::group::share::heartbeat::InitializeState;
use klamm_coordinator::share_state::types::SharePartition;
use klamm_records::features::SHARE_VERSION;

/// Failed partitions with their errors.
pub(super) type SharePartitionErrors = BTreeMap<(Uuid, i32), ApiError>;

/// Checks that share groups are enabled.
pub(super) fn check_enabled(context: &RequestContext) -> Result<(), ApiError> {
    if context.feature(SHARE_VERSION) >= 1 {
        Ok(())
    } else {
        Err(context.reject_before_authorization(ErrorCode::UnsupportedVersion).into())
    }
}

/// Initializes the states of these share partitions, and reports the result to the group coordinator. As in Kafka's
/// `handlePersisterInitializeResponse`, either all count as initialized or none.
pub(super) async fn initialize(
    broker: &BrokerHandles,
    group_id: &Arc<str>,
    initialize: InitializeState,
) -> SharePartitionErrors {
    let failed = initialize_states(broker, group_id, &initialize).await;
    let written = match failed.values().next() {
        None => record_initialized(broker, group_id, initialize.partitions()).await,
        Some(error) => {
            warn!(group = &**group_id, %error, "cannot initialize share partition states");
            let id = Arc::clone(group_id);
            let partitions = initialize.partitions();
            let decide = move |core: &GroupCore, now_ms| {
                core.share_not_initialized(now_ms, &id, &partitions).with_answer(Ok(()))
            };
            broker.groups.ask(group_id, decide).await
        }
    };

    if let Err(code) = written {
        // A later heartbeat requests them again.
        warn!(group = &**group_id, %code, "cannot record initialized share partitions");
    }
    failed
}

/// Reports to the group coordinator that the states of these partitions exist.
pub(super) async fn record_initialized(
    broker: &BrokerHandles,
    group_id: &Arc<str>,
    partitions: Partitions,
) -> Result<(), ErrorCode> {
    let id = Arc::clone(group_id);
    let decide =
        move |core: &GroupCore, now_ms| core.share_initialized(now_ms, &id, &partitions).with_answer(Ok(()));
    broker.groups.ask(group_id, decide).await
}

/// Initializes the states of these share partitions, and returns the failures.
pub(super) async fn initialize_states(
    broker: &BrokerHandles,
    group_id: &Arc<str>,
    initialize: &InitializeState,
) -> SharePartitionErrors {
    let mut partitions = Vec::new();
    for (topic_id, offsets) in &initialize.start_offsets {
        partitions.extend(offsets.iter().map(|(partition, offset)| (*topic_id, *partition, *offset)));
    }

    let epoch = initialize.state_epoch;
    let results = stream::iter(partitions)
        .map(|(topic_id, partition, start_offset)| async move {
            let share_partition = SharePartition { group_id: Arc::clone(group_id), topic_id, partition };
            ((topic_id, partition), broker.persister.initialize(share_partition, epoch, start_offset).await)
        })
        .buffer_unordered(CONCURRENT_REQUESTS);
    results.filter_map(|(key, result)| async move { Some((key, result.err()?)) }).collect().await
}

/// Deletes the states of these share partitions, and returns the failures.
pub(super) async fn delete(
    broker: &BrokerHandles,
    group_id: &Arc<str>,
    states: &Partitions,
) -> SharePartitionErrors {
    let mut partitions = Vec::new();
    for (topic_id, indexes) in states {
        partitions.extend(indexes.iter().map(|partition| (*topic_id, *partition)));
    }

    let results = stream::iter(partitions)
        .map(|(topic_id, partition)| async move {
            let share_partition = SharePartition { group_id: Arc::clone(group_id), topic_id, partition };
            ((topic_id, partition), broker.persister.delete(share_partition).await)
        })
        .buffer_unordered(CONCURRENT_REQUESTS);
    results.filter_map(|(key, result)| async move { Some((key, result.err()?)) }).collect().await
}

/// Deletes the share partition states of those groups that are share groups, before the groups themselves. Returns
/// the groups for which that failed, with the errors.
pub(super) async fn delete_states(
    broker: &BrokerHandles,
    group_ids: &[Arc<str>],
) -> BTreeMap<Arc<str>, ErrorCode> {
    let mut refused = BTreeMap::new();
    for group_id in group_ids {
        let id = Arc::clone(group_id);
        let decide = move |core: &GroupCore, now_ms| core.delete_share_state(now_ms, &id);
        let error = match broker.groups.ask(group_id, decide).await {
            Ok(states) => delete(broker, group_id, &states).await.into_values().next(),
            Err(code) => Some(code.into()),
        };
        if let Some(error) = error {
            refused.insert(Arc::clone(group_id), error.code);
        }
    }
    refused
}
