//! Positions for consumers that stay connected across a reset.
//!
//! A consumer without a committed offset rejoins its group some time after the reset. With `auto.offset.reset=latest`
//! it would skip what was written until then, so the reset commits the end of the snapshot for it. A consumer that
//! starts at the earliest offset must not get that commit, or it would skip the records of the snapshot.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use uuid::Uuid;

use super::cluster::VirtualCluster;
use super::condition::groups::LabGroup;
use klamm_base::error::ErrorCode;
use klamm_base::types::TopicPartition;
use klamm_client::failure::Failure;
use klamm_client::groups::share::{alter_offsets, offsets as share_offsets};
use klamm_client::groups::{self, CommittedPosition, Committer};
use klamm_coordinator::group::any_group::GroupFilter;
use klamm_coordinator::group::offsets::{CommitOffsets, CommittedPartition, CommittedTopic};
use klamm_log::LogOffsets;
use klamm_metadata::ConfigResource;

/// Timeout for describing a group. A test may have left its coordinator without enough replicas.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long to wait for a newly assigned member to look up its start offset. A member that seeks never does.
const START_TIMEOUT: Duration = Duration::from_secs(3);
const START_INTERVAL: Duration = Duration::from_millis(10);

/// Consumers that were connected at a snapshot or a reset. They are remembered, as one may not reconnect before the
/// next reset.
#[derive(Default)]
pub(super) struct Readers {
    /// Client ids of the members, by group and assigned topic.
    groups: BTreeMap<String, BTreeMap<String, BTreeSet<String>>>,
    /// Partitions that were assigned to any of them, by topic.
    assigned: BTreeMap<String, BTreeSet<i32>>,
    /// By client id and topic: true if it has asked for the earliest offset, false if only for the latest.
    asked_earliest: BTreeMap<(String, String), bool>,
    /// Groups and topics for which [`START_TIMEOUT`] has already been spent.
    awaited: BTreeSet<(String, String)>,
    /// Subscribed topics by share group.
    share_groups: BTreeMap<String, BTreeSet<String>>,
}

impl Readers {
    /// `None` if none of these clients has asked for an offset of the topic.
    fn start_at_earliest(&self, clients: &BTreeSet<String>, topic: &str) -> Option<bool> {
        let choices =
            clients.iter().filter_map(|id| self.asked_earliest.get(&(id.clone(), topic.to_owned())));
        choices.max().copied()
    }
}

impl VirtualCluster {
    /// Adds the current members of classic, consumer and share groups.
    pub(super) async fn note_readers(&self, readers: &mut Readers) {
        self.note_consumers(readers).await;
        self.note_start_queries(readers).await;
        let _ = tokio::time::timeout(START_TIMEOUT, self.await_start_queries(readers)).await;
        if tokio::time::timeout(DESCRIBE_TIMEOUT, self.note_share_groups(readers)).await.is_err() {
            tracing::warn!("cannot describe share groups, a reset will not restore their positions");
        }
    }

    async fn note_start_queries(&self, readers: &mut Readers) {
        for broker in self.running().await {
            for (key, is_earliest) in broker.logs.take_start_queries() {
                *readers.asked_earliest.entry(key).or_default() |= is_earliest;
            }
        }
    }

    /// Waits until groups without committed offsets have looked up their start offsets in all non-empty topics.
    async fn await_start_queries(&self, readers: &mut Readers) -> Result<(), String> {
        let logs = self.leader_offsets().await;
        let filled = logs.iter().filter(|(_, offsets)| offsets.log_start < offsets.log_end);
        let filled: BTreeSet<&str> = filled.map(|(partition, _)| &*partition.topic).collect();
        let mut unknown = Vec::new();
        for (group, topics) in &readers.groups {
            for (topic, clients) in topics.iter().filter(|(topic, _)| filled.contains(topic.as_str())) {
                if readers.start_at_earliest(clients, topic).is_none()
                    && readers.awaited.insert((group.clone(), topic.clone()))
                {
                    unknown.push((group.clone(), topic.clone(), clients.clone()));
                }
            }
        }
        for (group, topic, clients) in unknown {
            let committed = groups::committed(&*self.client().await?, &group).await.unwrap_or_default();
            if logs.keys().all(|partition| *partition.topic != *topic || committed.contains_key(partition)) {
                continue;
            }
            while readers.start_at_earliest(&clients, &topic).is_none() {
                tokio::time::sleep(START_INTERVAL).await;
                self.note_start_queries(readers).await;
            }
        }
        Ok(())
    }

    async fn note_share_groups(&self, readers: &mut Readers) -> Result<(), String> {
        let filter = GroupFilter { types: vec!["share".into()], states: Vec::new() };
        for broker in self.running().await {
            let listed = broker.groups.list(filter.clone()).await.unwrap_or_default();
            for group in listed.iter().filter(|group| group.members > 0) {
                if let Ok(found) = LabGroup::find(&*self.client().await?, &group.group_id).await {
                    readers.share_groups.entry(group.group_id.to_string()).or_default().extend(found.topics);
                }
            }
        }
        Ok(())
    }

    async fn note_consumers(&self, readers: &mut Readers) {
        let filter = GroupFilter { types: vec!["classic".into(), "consumer".into()], states: Vec::new() };
        for broker in self.running().await {
            let listed = broker.groups.list(filter.clone()).await.unwrap_or_default();
            for group in
                listed.iter().filter(|group| group.members > 0 && &*group.protocol_type == "consumer")
            {
                let described = async {
                    groups::describe(&*self.client().await?, &group.group_id)
                        .await
                        .map_err(|error| error.to_string())
                };
                let Ok(Ok(described)) = tokio::time::timeout(DESCRIBE_TIMEOUT, described).await else {
                    tracing::warn!(
                        group = &*group.group_id,
                        "cannot describe group, a reset will not restore its position"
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
                        let assigned = readers.assigned.entry(partition.topic.to_string()).or_default();
                        assigned.insert(partition.partition);
                    }
                }
            }
        }
    }

    /// Returns the offsets of all partitions, from the leader if it is running.
    async fn leader_offsets(&self) -> BTreeMap<TopicPartition, LogOffsets> {
        let mut logs: Vec<_> = self.running().await.iter().flat_map(|broker| broker.logs.all()).collect();
        logs.sort_by_key(|log| log.is_leader());
        let name = |topic: &_, partition| TopicPartition { topic: Arc::clone(topic), partition };
        logs.iter().map(|log| (name(log.topic(), log.index()), log.offsets())).collect()
    }

    /// Sets the start offset of a share group to the end of each partition where it has none and would start at the
    /// end.
    async fn position_share_group(&self, group: &str, topics: &BTreeSet<String>) -> Result<(), Failure> {
        let Some(image) = self.running().await.first().map(|broker| broker.metadata.image()) else {
            return Ok(());
        };
        let reset =
            image.config(&ConfigResource::group(group)).and_then(|set| set.get("share.auto.offset.reset"));
        if reset.is_some_and(|reset| !reset.eq_ignore_ascii_case("latest")) {
            return Ok(());
        }
        let client = &self.client().await.map_err(Failure::Failed)?;
        let stored = share_offsets(client, group).await?;
        let mut positions = BTreeMap::new();
        for (partition, offsets) in self.leader_offsets().await {
            if topics.contains(&*partition.topic)
                && stored.get(&partition).is_none_or(|stored| stored.start < 0)
            {
                positions
                    .insert(partition, CommittedPosition { offset: offsets.log_end, leader_epoch: None });
            }
        }
        if positions.is_empty() { Ok(()) } else { alter_offsets(client, group, &positions).await }
    }

    /// Commits offset 0 for topics that the snapshot lacks: one may be created and written before the group has rejoined.
    /// No request can commit for a topic that does not exist.
    async fn position_in_missing_topics(
        &self,
        group: &str,
        missing: &[(&String, &BTreeSet<i32>)],
    ) -> Result<(), String> {
        let start = |partition: &i32| CommittedPartition {
            partition: *partition,
            offset: 0,
            leader_epoch: -1,
            metadata: None,
        };
        let topics = missing.iter().map(|(topic, partitions)| CommittedTopic {
            topic: topic.as_str().into(),
            topic_id: Uuid::nil(),
            partitions: partitions.iter().map(start).collect(),
        });
        let commit = CommitOffsets {
            group_id: group.into(),
            generation_id: -1,
            member_id: "".into(),
            group_instance_id: None,
            retention_time_ms: None,
            unknown_group: ErrorCode::GroupIdNotFound,
            topics: topics.collect(),
        };
        if commit.topics.is_empty() {
            return Ok(());
        }

        let mut error_code = ErrorCode::NotCoordinator;
        for broker in self.running().await {
            let commit = commit.clone();
            match broker.groups.ask(group, move |core, now_ms| core.commit_offsets(now_ms, commit)).await {
                // The errors have the same reasons as in `position_readers`.
                Ok(_) | Err(ErrorCode::UnknownMemberId | ErrorCode::GroupIdNotFound) => return Ok(()),
                Err(ErrorCode::NotCoordinator) => {}
                Err(code) => error_code = code,
            }
        }
        Err(format!("cannot set the position of group {group}: {}", klamm_base::error::name(error_code)))
    }

    /// Commits the end of each partition where these consumers have no offset and would start at the end.
    pub(super) async fn position_readers(&self, readers: &Readers) -> Result<(), String> {
        for (group, topics) in &readers.share_groups {
            match self.position_share_group(group, topics).await {
                // A klamm tool has already rejoined, or the snapshot has a group of another type with this id.
                Err(failure)
                    if matches!(
                        failure.code(),
                        Some(ErrorCode::NonEmptyGroup | ErrorCode::GroupIdNotFound)
                    ) => {}
                result => result
                    .map_err(|failure| format!("cannot set the position of group {group}: {failure}"))?,
            }
        }

        if readers.groups.is_empty() {
            return Ok(());
        }

        // kafkajs sends no leader epoch. It would continue at its old position, permanently if the reset has
        // interrupted its join.
        for broker in self.running().await {
            for log in broker.logs.all() {
                for clients in readers.groups.values().filter_map(|topics| topics.get(&**log.topic())) {
                    for client_id in clients {
                        broker.logs.add_stale_position(client_id, &log);
                    }
                }
            }
        }

        let logs = self.leader_offsets().await;
        let client = &self.client().await?;
        for (group, topics) in &readers.groups {
            let failed = |failure| format!("cannot set the position of group {group}: {failure}");
            let committed = groups::committed(client, group).await.map_err(failed)?;

            let is_missing = |topic: &str| logs.keys().all(|partition| *partition.topic != *topic);
            let missing: Vec<_> = readers
                .assigned
                .iter()
                .filter(|(topic, _)| topics.contains_key(*topic) && is_missing(topic))
                .collect();
            self.position_in_missing_topics(group, &missing).await?;

            let mut positions = BTreeMap::new();
            for (partition, offsets) in
                logs.iter().filter(|(partition, _)| !committed.contains_key(partition))
            {
                let Some(clients) = topics.get(&*partition.topic) else { continue };
                if offsets.log_start == offsets.log_end
                    || readers.start_at_earliest(clients, &partition.topic) == Some(false)
                {
                    positions.insert(
                        partition.clone(),
                        CommittedPosition { offset: offsets.log_end, leader_epoch: None },
                    );
                }
            }
            if positions.is_empty() {
                continue;
            }

            match groups::commit(client, group, &Committer::without_member(), &positions).await {
                // A klamm tool has already rejoined, as it does not wait for the reset, or the snapshot has a share
                // group with this id.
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
