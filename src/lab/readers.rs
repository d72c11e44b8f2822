//! Positions for consumers that stay connected across a reset.
//!
//! A consumer without a committed offset joins its group again some time after the reset. With `auto.offset.reset=latest` it
//! would skip what was written until then, so the reset commits the end of the snapshot for it. A consumer that starts at the
//! earliest offset must not get that commit, or it would skip the records of the snapshot.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::cluster::VirtualCluster;
use crate::coordinator::group::any_group::GroupFilter;
use crate::error::ErrorCode;
use crate::tools::groups::{self, Committed, Committer};
use crate::types::TopicPartition;

/// Time for the description of a group. A test may have left its coordinator without enough replicas.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(5);

/// Consumers that were connected at a snapshot or a reset. They are remembered, as one may not be back before the next reset.
#[derive(Default)]
pub(super) struct Readers {
    /// Client ids of the members, by group and assigned topic.
    groups: BTreeMap<String, BTreeMap<String, BTreeSet<String>>>,
    /// By client id and topic: true if it has asked for the earliest offset, false if only for the latest.
    asked_earliest: BTreeMap<(String, String), bool>,
}

impl Readers {
    fn start_at_latest(&self, clients: &BTreeSet<String>, topic: &str) -> bool {
        let asked = clients.iter().filter_map(|id| self.asked_earliest.get(&(id.clone(), topic.to_owned())));
        asked.max() == Some(&false)
    }
}

impl VirtualCluster {
    /// Adds the present members of classic and consumer groups.
    pub(super) async fn note_readers(&self, readers: &mut Readers) {
        let filter = GroupFilter { types: vec!["classic".into(), "consumer".into()], states: Vec::new() };
        for broker in self.running().await {
            for (key, is_earliest) in broker.logs.take_start_queries() {
                *readers.asked_earliest.entry(key).or_default() |= is_earliest;
            }
            let listed = broker.groups.list(filter.clone()).await.unwrap_or_default();
            for group in
                listed.iter().filter(|group| group.members > 0 && &*group.protocol_type == "consumer")
            {
                let described = async {
                    groups::describe(self.client().await?, &group.group_id)
                        .await
                        .map_err(|error| error.to_string())
                };
                let Ok(Ok(described)) = tokio::time::timeout(DESCRIBE_TIMEOUT, described).await else {
                    tracing::warn!(
                        group = &*group.group_id,
                        "cannot describe group, a reset leaves it no position"
                    );
                    continue;
                };
                let topics = readers.groups.entry(described.id).or_default();
                for member in &described.members {
                    for partition in member.assignment.iter().chain(&member.target) {
                        topics
                            .entry(partition.topic.to_string())
                            .or_default()
                            .insert(member.client_id.clone());
                    }
                }
            }
        }
    }

    /// Commits the end of each partition where these consumers have no offset and would start at the end.
    pub(super) async fn position_readers(&self, readers: &Readers) -> Result<(), String> {
        if readers.groups.is_empty() {
            return Ok(());
        }
        // kafkajs sends no leader epoch. It would continue at its old position, permanently if the reset has interrupted its join.
        for broker in self.running().await {
            for log in broker.logs.all() {
                let clients = readers.groups.values().filter_map(|topics| topics.get(&**log.topic()));
                clients.flatten().for_each(|id| broker.logs.add_stale_position(id, &log));
            }
        }
        let mut logs: Vec<_> = self.running().await.iter().flat_map(|broker| broker.logs.all()).collect();
        // The offsets of a leader replace those of its followers.
        logs.sort_by_key(|log| log.is_leader());
        let name = |topic: &_, partition| TopicPartition { topic: std::sync::Arc::clone(topic), partition };
        let logs: BTreeMap<_, _> =
            logs.iter().map(|log| (name(log.topic(), log.index()), log.offsets())).collect();
        let client = self.client().await?;
        for (group, topics) in &readers.groups {
            let failed = |failure| format!("cannot give group {group} a position: {failure}");
            let committed = groups::committed(client, group).await.map_err(failed)?;
            let mut positions = BTreeMap::new();
            for (partition, offsets) in
                logs.iter().filter(|(partition, _)| !committed.contains_key(partition))
            {
                let Some(clients) = topics.get(&*partition.topic) else { continue };
                if offsets.log_start == offsets.log_end || readers.start_at_latest(clients, &partition.topic)
                {
                    positions
                        .insert(partition.clone(), Committed { offset: offsets.log_end, leader_epoch: None });
                }
            }
            if positions.is_empty() {
                continue;
            }
            match groups::commit(client, group, &Committer::without_member(), &positions).await {
                // A tool of klamm is back already, as it need not wait for the reset; or this is a share group in the snapshot.
                Err(failure)
                    if matches!(
                        failure.code(),
                        Some(ErrorCode::UnknownMemberId | ErrorCode::GroupIdNotFound)
                    ) => {}
                result => result.map_err(failed)?,
            }
        }
        Ok(())
    }
}
