//! Cluster events, triggered directly or by a rule before a matching request.
//!
//! An event that a rule triggers runs with the permissions of the user who added the rule. `compact`, `rebalance` and
//! `forget-offsets` need only DESCRIBE on their topic or group. If `main` is one node of a larger cluster, they affect
//! only that node's replicas and coordinators.

mod check;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use kafka_protocol::messages::{GroupId, ShareGroupHeartbeatRequest};
use kafka_protocol::protocol::StrBytes;

use super::cluster::VirtualCluster;
use super::condition::groups::{LabGroup, LabGroupKind};
use super::condition::{existing, transaction_state};
use klamm_base::error::ErrorCode;
use klamm_base::types::{CONSUMER_OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC, TopicPartition};
use klamm_client::admin::reassignments::{Election, alter, elect};
use klamm_client::admin::topics::{self, NewTopic};
use klamm_client::admin::transactions;
use klamm_client::cluster::{Cluster, Coordinator};
use klamm_client::failure::{Failure, check, unless};
use klamm_client::groups;
use klamm_client::reader::Extent;
use klamm_metadata::ConfigResource;
use klamm_protocol::messages::StreamsGroupHeartbeatRequest;
use klamm_server::faults::EventTarget;
use klamm_server::faults::rule::{ClusterEvent, duration};

/// Timeout for compacting one replica.
const COMPACTION_TIMEOUT: Duration = Duration::from_secs(20);
/// Number of attempts to recreate a deleted topic before a client auto-creates it.
const RECREATE_ATTEMPTS: usize = 50;
/// Member epoch of a heartbeat that leaves the group.
const LEAVE_EPOCH: i32 = -1;

fn text(value: &str) -> StrBytes {
    StrBytes::from_string(value.to_owned())
}

fn failure_text(failure: Failure) -> String {
    failure.to_string()
}

/// Removes a member from a group, with the request that it would send itself.
async fn leave(cluster: &Cluster, group: &str, kind: LabGroupKind, member: &str) -> Result<(), Failure> {
    let group_id = GroupId(text(group));
    match kind {
        LabGroupKind::Consumer => klamm_client::groups::remove_members(cluster, group, &[(member, "")]).await,
        LabGroupKind::Share => {
            let request = ShareGroupHeartbeatRequest::default()
                .with_group_id(group_id)
                .with_member_id(text(member))
                .with_member_epoch(LEAVE_EPOCH);
            cluster
                .ask_coordinator(Coordinator::Group, group, request, |response| {
                    check(response.error_code, None)
                })
                .await
        }
        LabGroupKind::Streams => {
            let request = StreamsGroupHeartbeatRequest::default()
                .with_group_id(GroupId(text(group)))
                .with_member_id(text(member))
                .with_member_epoch(LEAVE_EPOCH);
            cluster
                .ask_coordinator(Coordinator::Group, group, request, |response| {
                    check(response.error_code, None)
                })
                .await
        }
    }
}

impl EventTarget for VirtualCluster {
    fn trigger(self: Arc<Self>, event: ClusterEvent) -> BoxFuture<'static, Result<(), String>> {
        Box::pin(async move { self.run_event(&event).await })
    }
}

impl VirtualCluster {
    /// Runs an event to completion.
    ///
    /// # Errors
    /// A message that names what the cluster lacks for the event.
    pub(super) async fn run_event(self: &Arc<Self>, event: &ClusterEvent) -> Result<(), String> {
        self.check_event(event).await?;
        let node = event.number::<i32>("node")?;

        match event.name {
            "compact" | "delete-records" | "move-coordinator" | "move-leader" => self.settle().await,
            "disk-full" | "start-node" | "stop-node" => {}
            // The event may name a topic that was created a moment ago.
            _ => self.metadata_applied().await,
        }

        // Connect lazily: node events need no client, and no node may be running.
        let client = || self.client_of(&event.caller);
        let result = match event.name {
            "compact" => self.compact(&*client().await?, event).await,
            "create-topic" => {
                let topic = NewTopic::new(event.value("topic"), event.number("partitions")?.unwrap_or(1), -1);
                topic.create(&*client().await?).await.map_err(failure_text)
            }
            "delete-records" => Self::delete_records(&*client().await?, event).await,
            "disk-full" => {
                let time = duration(event.value("for"))?;
                self.update_disks(node, Some(time)).await?;
                let cluster = Arc::clone(self);
                tokio::spawn(async move {
                    tokio::time::sleep(time).await;
                    // The cluster may be gone.
                    let _ = cluster.update_disks(node, None).await;
                });
                Ok(())
            }
            "expire-member" => {
                Self::expire_member(&*client().await?, event.value("group"), event.value("client")).await
            }
            "fence" => {
                let client = client().await?;
                transaction_state(&client, event.value("txn")).await.map_err(failure_text)?;
                self.fence(&client, event.value("txn")).await
            }
            "forget-offsets" => self.forget_offsets(&*client().await?, event.value("group")).await,
            "move-coordinator" => {
                self.move_coordinator(&*client().await?, event.value("group"), event.value("txn")).await
            }
            "move-leader" => {
                Self::move_leader(&*client().await?, event.value("topic"), event.number("partition")?).await
            }
            "rebalance" => self.rebalance(&*client().await?, event.value("group")).await,
            "recreate-topic" => self.recreate(&*client().await?, event.value("topic")).await,
            "start-node" => self.restart(node.unwrap_or_default()).await,
            "stop-node" => {
                self.note_clients().await;
                self.stop_node(node.unwrap_or_default()).await
            }
            other => Err(format!("unknown event {other}")),
        };

        if result.is_ok() && matches!(event.name, "move-coordinator" | "move-leader") {
            self.decisions_applied().await;
        }
        self.metadata_applied().await;
        result
    }

    /// Starts a stopped node, and waits until it has caught up with the other replicas and with the clock.
    async fn restart(&self, id: i32) -> Result<(), String> {
        self.start_node(id).await?;
        self.in_sync().await;
        if self.clock.ahead_ms() > 0 {
            self.settle().await;
            self.apply_retention().await?;
        }
        Ok(())
    }

    /// Offsets of all partitions of a topic, or of one.
    async fn partitions(client: &Cluster, topic: &str, only: Option<i32>) -> Result<Vec<Extent>, String> {
        let mut extents = existing(client, topic).await.map_err(failure_text)?;
        let count = extents.len();
        extents.retain(|extent| only.is_none_or(|only| only == extent.partition.partition));
        match only {
            Some(only) if extents.is_empty() => {
                Err(format!("topic {topic} has no partition {only}: expected less than {count}"))
            }
            _ => Ok(extents),
        }
    }

    /// Compacts all replicas up to their end.
    async fn compact(&self, client: &Cluster, event: &ClusterEvent) -> Result<(), String> {
        let topic = event.value("topic");
        for Extent { partition, stable, end, .. } in
            Self::partitions(client, topic, event.number("partition")?).await?
        {
            let failed = |reason: &str| format!("cannot compact {topic}-{}: {reason}", partition.partition);
            if stable < end {
                return Err(failed("it has an open transaction: wait for it to complete"));
            }
            for broker in self.running().await {
                let id = broker.metadata.image().topics.get(topic).map(|topic| topic.id);
                let Some(log) = id.and_then(|id| broker.logs.get(id, partition.partition)) else { continue };
                let compacted =
                    tokio::time::timeout(COMPACTION_TIMEOUT, broker.logs.compact(&log, end)).await;
                compacted.map_err(|_| failed("timeout"))?.map_err(|reason| failed(&reason))?;
            }
        }
        Ok(())
    }

    /// Deletes the records below an offset: all of them in a partition that ends earlier, or with -1.
    async fn delete_records(client: &Cluster, event: &ClusterEvent) -> Result<(), String> {
        let topic = event.value("topic");
        let before = event.number::<i64>("before")?.filter(|before| *before >= 0);
        let mut extents = Self::partitions(client, topic, event.number("partition")?).await?;
        let offset = |extent: &Extent| before.map_or(extent.end, |before| before.min(extent.end));
        // Records that are already deleted count, so that the event can be repeated.
        if let Some(before) = before.filter(|_| extents.iter().all(|extent| offset(extent) == 0)) {
            return Err(format!("topic {topic} has no records before offset {before}"));
        }
        extents.retain(|extent| extent.start < offset(extent));
        let offsets = extents.iter().map(|extent| (extent.partition.clone(), offset(extent))).collect();
        for result in topics::delete_records(client, offsets).await.into_values() {
            result.map_err(failure_text)?;
        }
        Ok(())
    }

    /// Removes members of a group, as if their sessions had expired.
    async fn expire_member(client: &Cluster, group: &str, client_id: &str) -> Result<(), String> {
        let LabGroup { kind, mut members, .. } = LabGroup::find(client, group).await.map_err(failure_text)?;
        members.retain(|member| client_id.is_empty() || member.client_id == client_id);
        if members.is_empty() {
            let which =
                if client_id.is_empty() { String::new() } else { format!(" with the client id {client_id}") };
            return Err(format!("group {group} has no member{which}"));
        }
        for member in members {
            leave(client, group, kind, &member.id).await.map_err(failure_text)?;
        }
        Ok(())
    }

    /// Bumps the epoch of a transactional id to fence its producer.
    pub(super) async fn fence(&self, client: &Cluster, id: &str) -> Result<(), String> {
        let running = self.running().await;
        let limits = running.iter().map(|broker| broker.metadata.broker_config().transaction_max_timeout_ms);
        transactions::fence(client, id, limits.fold(60_000, i32::min)).await.map_err(failure_text)
    }

    /// Makes a classic group rebalance.
    async fn rebalance(&self, client: &Cluster, group: &str) -> Result<(), String> {
        let described = LabGroup::find(client, group).await.map_err(failure_text)?;
        if described.kind != LabGroupKind::Consumer {
            return Err(format!(
                "{group} is not a classic group and cannot be forced to rebalance: use expire-member"
            ));
        }
        if described.members.is_empty() {
            return Err(format!("group {group} has no member"));
        }

        let id: Arc<str> = group.into();
        let mut refusal = None;
        for broker in self.running().await {
            let group_id = Arc::clone(&id);
            match broker.groups.ask(&id, move |core, now_ms| core.rebalance(now_ms, &group_id)).await {
                Ok(()) => return Ok(()),
                Err(ErrorCode::NotCoordinator) => {}
                Err(ErrorCode::UnsupportedVersion) => {
                    return Err(format!(
                        "{group} uses the consumer protocol, whose members keep their assignments: use expire-member"
                    ));
                }
                Err(code) => refusal = Some(code),
            }
        }

        let reason = refusal.map_or("no coordinator", klamm_base::error::name);
        Err(format!("group {group} cannot rebalance: {reason}"))
    }

    /// Deletes and recreates a topic, empty and with a new id.
    async fn recreate(&self, client: &Cluster, name: &str) -> Result<(), String> {
        let partitions = i32::try_from(Self::partitions(client, name, None).await?.len()).unwrap_or(i32::MAX);
        let image = self.running().await.first().ok_or("no node is running")?.metadata.image();
        let replicas = image.topics.get(name).and_then(|topic| Some(topic.partition(0)?.replicas.len()));
        let configs = image.config(&ConfigResource::topic(name)).cloned();
        let topic = NewTopic::new(
            name,
            partitions,
            replicas.and_then(|count| i16::try_from(count).ok()).unwrap_or(-1),
        )
        .with_configs(configs.iter().flat_map(|values| values.iter()));

        // Delete nothing that cannot be created again.
        let usable = image.brokers.values().filter(|broker| broker.takes_replicas()).count();
        if let Some(replicas) = replicas.filter(|replicas| *replicas > usable) {
            return Err(format!(
                "topic {name} has {replicas} replicas, but only {usable} nodes accept new partitions: uncordon the others"
            ));
        }
        unless(ErrorCode::TopicAlreadyExists, topic.clone().validate(client).await).map_err(failure_text)?;

        for _ in 0..RECREATE_ATTEMPTS {
            topics::delete(client, &[name.to_owned()]).await.map_err(failure_text)?;
            match topic.clone().create(client).await {
                // A client auto-created it in the meantime, with the default partitions and configuration.
                Err(failure) if failure.code() == Some(ErrorCode::TopicAlreadyExists) => {}
                result => return result.map_err(failure_text),
            }
        }
        Err(format!("clients keep creating topic {name}: set auto.create.topics.enable=false"))
    }

    /// Makes another node the coordinator of a group or of a transactional id.
    async fn move_coordinator(&self, client: &Cluster, group: &str, txn: &str) -> Result<(), String> {
        let running = self.running().await;
        let broker = running.first().ok_or("no node is running")?;
        match (group, txn) {
            ("", txn) => {
                client.find_coordinator(Coordinator::Transaction, txn).await.map_err(failure_text)?;
                let partition = broker.transactions.partition_for(txn);
                Self::move_leader(client, TRANSACTION_STATE_TOPIC, Some(partition)).await
            }
            (group, _) => {
                // This creates the topic if no group has yet.
                client.find_coordinator(Coordinator::Group, group).await.map_err(failure_text)?;
                Self::move_leader(client, CONSUMER_OFFSETS_TOPIC, Some(broker.groups.partition_for(group)))
                    .await
            }
        }
    }

    /// Deletes the committed offsets of a group, as if they had expired.
    async fn forget_offsets(&self, client: &Cluster, group: &str) -> Result<(), String> {
        if groups::committed(client, group).await.map_err(failure_text)?.is_empty() {
            // The event can be repeated, but a mistyped name must not pass.
            let found = LabGroup::find(client, group).await;
            found.map_err(|failure| format!("group {group} has no committed offsets: {failure}"))?;
        }
        let id: Arc<str> = group.into();
        for broker in self.running().await {
            let own = Arc::clone(&id);
            match broker.groups.ask(&id, move |core, _| core.forget_offsets(&own)).await {
                Err(ErrorCode::NotCoordinator) => {}
                result => return result.map_err(|code| klamm_base::error::name(code).to_owned()),
            }
        }
        Err(format!("group {group} has no coordinator yet"))
    }

    /// Moves the leadership of partitions to another replica.
    async fn move_leader(client: &Cluster, name: &str, only: Option<i32>) -> Result<(), String> {
        Self::partitions(client, name, only).await?;
        let topics = client.topics(Some(vec![name.to_owned()])).await.map_err(failure_text)?;
        let partitions = topics.into_iter().flat_map(|topic| topic.partitions);

        let mut moves = Vec::new();
        for partition in
            partitions.filter(|partition| only.is_none_or(|only| only == partition.partition_index))
        {
            // In the order of the node ids, so that repeated moves reach every replica.
            let candidates = partition.isr_nodes.iter().copied().filter(|id| *id != partition.leader_id);
            let next = candidates.min_by_key(|id| (id.0 < partition.leader_id.0, id.0)).ok_or_else(|| {
                let fix = if partition.replica_nodes.len() > 1 {
                    "start the stopped nodes"
                } else {
                    "create the cluster with nodes=3, and the topic with more than one replica"
                };
                let index = partition.partition_index;
                format!("{name} has no other in-sync replica to become leader of partition {index}: {fix}")
            })?;
            moves.push((partition, next));
        }

        for (partition, next) in moves {
            // The first replica is the preferred leader.
            let others = partition.replica_nodes.iter().copied().filter(|id| *id != next);
            let replicas: Vec<_> = std::iter::once(next).chain(others).map(|id| id.0).collect();
            let key = TopicPartition { topic: name.into(), partition: partition.partition_index };
            let mut failures =
                alter(client, [(&key, Some(&*replicas))].into_iter(), true).await.map_err(failure_text)?;
            if let Some((_, failure)) = failures.pop() {
                return Err(failure_text(failure));
            }

            let elected = elect(client, Election::Preferred, Some(vec![key])).await.map_err(failure_text)?;
            let results = elected.iter().flat_map(|topic| &topic.partition_result);
            for result in results.filter(|result| result.error_code != ErrorCode::ElectionNotNeeded.code()) {
                check(result.error_code, result.error_message.as_deref()).map_err(failure_text)?;
            }
        }
        Ok(())
    }
}
