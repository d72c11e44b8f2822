//! Reports the directory of each replica to the controller (`AssignmentsManager`, KIP-858).
//!
//! A replica can lead only while its broker has the directory that the metadata contains for it. klamm has one
//! directory, and reports a change in four cases:
//!
//! - The broker has a new disk: until the new directory is reported, it cannot lead its former partitions.
//! - The broker was imported from Apache Kafka, which had several directories.
//! - The store refuses records, as its disk is full. Replicas that other brokers can replace are reported as
//!   [`LOST`], like replicas in a failed directory: they leave the ISR and lose their leadership immediately. Partitions
//!   without another replica in the ISR stay readable here. When there is space again, all replicas are reported with
//!   their directory.
//! - A single replica is excluded from the ISR for its [repair](super::repair), in the same way.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use kafka_protocol::messages::assign_replicas_to_dirs_request::{DirectoryData, PartitionData, TopicData};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use uuid::Uuid;

use super::fetcher::{ReplicationContext, purpose_of};
use klamm_base::clock::Backoff;
use klamm_base::error::ErrorCode;
use klamm_base::types::{NodeId, TopicIdPartition};
use klamm_client::ControllerChannel;
use klamm_metadata::OwnEpoch;
use klamm_metadata::image::{LOST, MetadataImage, NO_LEADER, PartitionImage};
use klamm_metadata::recover::ShortList;
use klamm_protocol::messages::*;
use klamm_storage::WritePurpose;

/// First `metadata.version` with directories of replicas (3.7-IV2).
pub const DIRECTORIES_METADATA_VERSION: i16 = 17;
/// Limit of replicas in one request (`AssignReplicasToDirsRequest.MAX_ASSIGNMENTS_PER_REQUEST`).
const REPORTS_MAX: usize = 2_250;
/// Pause after a failed request; it doubles with each further failure, up to the maximum.
const RETRY_MS: i64 = 100;
const RETRY_MAX_MS: i64 = 10_000;

/// Disk of this broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LocalDisk {
    pub node_id: NodeId,
    /// Id of its directory.
    pub directory: Uuid,
    /// True if the store accepts records, and the replica is not excluded from the ISR.
    pub accepts_records: bool,
}

/// Comparison of a replica's directory in the metadata with the real one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DirectoryCheck {
    /// The metadata is right.
    Correct,
    /// The replica has to be reported with this directory.
    Report(Uuid),
    /// The replica has to be reported later: it is empty, and another replica may have the records.
    Defer,
}

impl LocalDisk {
    /// True if the partition has no leader, and this replica's records were on another disk.
    fn is_empty_and_leaderless(&self, partition: &PartitionImage) -> bool {
        // An eligible leader replica has caught up since the broker registered with this disk.
        partition.leader == NO_LEADER
            && partition.is_outside(self.node_id, &[self.directory])
            && !partition.elr.contains(&self.node_id)
    }

    /// Decides whether the replica on this disk has to be reported, and with which directory.
    pub fn check(&self, image: &MetadataImage, partition: &PartitionImage) -> DirectoryCheck {
        let Some(recorded_directory) = partition.directory(self.node_id) else {
            return DirectoryCheck::Correct;
        };
        let mut other_replicas = partition.replicas.iter().copied().filter(|id| *id != self.node_id);

        if !self.accepts_records {
            let can_be_replaced = partition.isr.contains(&self.node_id)
                && other_replicas
                    .clone()
                    .any(|id| partition.isr.contains(&id) && image.can_lead(partition, id));
            if can_be_replaced {
                return DirectoryCheck::Report(LOST);
            }
            if partition.leader != NO_LEADER {
                return DirectoryCheck::Correct;
            }
        }

        if recorded_directory == self.directory {
            return DirectoryCheck::Correct;
        }

        // A replica on a new disk is empty. It follows the leader once there is one. Before that it must not be
        // reported, as it could be elected, and the other replicas would truncate their records. Their volumes may only be unmounted.
        if self.is_empty_and_leaderless(partition) && other_replicas.next().is_some() {
            DirectoryCheck::Defer
        } else {
            DirectoryCheck::Report(self.directory)
        }
    }
}

/// True unless the controller would elect this replica automatically, for the records that another disk had.
fn needs_unclean_election(partition: &PartitionImage, id: NodeId) -> bool {
    !partition.isr.contains(&id) && partition.last_known_elr.first() != Some(&id)
}

/// Replicas whose directory has to be reported.
pub(crate) struct DirectoryReporter {
    directory: Uuid,
    state: Mutex<DirectoryReportState>,
    changed: Notify,
    /// True if everything was reported.
    is_complete: watch::Sender<bool>,
}

#[derive(Default)]
struct DirectoryReportState {
    image: MetadataImage,
    /// Directories of Apache Kafka whose replicas were imported into the store.
    imported: Vec<Uuid>,
    /// Topics to check.
    unchecked_topics: BTreeSet<Uuid>,
    /// Topics with replicas that are reported later; they are checked with every image.
    deferred_topics: BTreeSet<Uuid>,
    /// Reports that the controller has accepted and that the image does not contain yet.
    accepted: HashMap<TopicIdPartition, ReplicaReport>,
    /// Least urgent purpose for which the store could lead when the topics were checked.
    least_purpose: Option<WritePurpose>,
}

/// Replica to report.
#[derive(Clone, Copy, PartialEq, Eq)]
struct ReplicaReport {
    key: TopicIdPartition,
    directory: Uuid,
    /// Partition epoch in the image when the replica was checked.
    partition_epoch: i32,
}

impl DirectoryReportState {
    fn check_all(&mut self) {
        self.unchecked_topics.extend(self.image.topics.iter().map(|topic| topic.id));
    }

    /// Checks all replicas again if the store's health has changed. A notification would be lost during a request.
    fn observe_health(&mut self, least_purpose: Option<WritePurpose>) {
        if self.least_purpose != least_purpose {
            self.least_purpose = least_purpose;
            self.accepted.clear();
            self.check_all();
        }
    }

    /// Checks topics until one request is full.
    fn next_reports(
        &mut self,
        local_disk_of: impl Fn(&str, TopicIdPartition) -> LocalDisk,
        has_records: impl Fn(TopicIdPartition) -> bool,
    ) -> Vec<ReplicaReport> {
        if self.image.metadata_version() < Some(DIRECTORIES_METADATA_VERSION) {
            self.unchecked_topics.clear();
        }

        let mut reports = Vec::new();
        let mut lost = Vec::new();
        while reports.len() < REPORTS_MAX
            && let Some(topic_id) = self.unchecked_topics.pop_first()
        {
            let Some(topic) = self.image.topics.by_id(topic_id) else {
                self.accepted.retain(|key, _| key.topic_id != topic_id);
                continue;
            };

            for (number, partition) in topic.partitions() {
                let key = TopicIdPartition { topic_id, partition: number };
                let disk = local_disk_of(&topic.name, key);
                let is_imported =
                    partition.directory(disk.node_id).is_some_and(|id| self.imported.contains(&id));

                let directory = match disk.check(&self.image, partition) {
                    DirectoryCheck::Correct => {
                        self.accepted.remove(&key);
                        continue;
                    }
                    DirectoryCheck::Report(directory) => directory,
                    // The replica is not empty, although it is in another directory now.
                    DirectoryCheck::Defer if is_imported => disk.directory,
                    // A former volume has returned. It may lack records, so only an unclean election may choose it.
                    DirectoryCheck::Defer
                        if has_records(key) && needs_unclean_election(partition, disk.node_id) =>
                    {
                        disk.directory
                    }
                    DirectoryCheck::Defer => {
                        self.deferred_topics.insert(topic_id);
                        continue;
                    }
                };

                let report = ReplicaReport { key, directory, partition_epoch: partition.partition_epoch };
                if self.accepted.get(&key) == Some(&report) {
                    continue;
                }
                if disk.is_empty_and_leaderless(partition) && !is_imported && !has_records(key) {
                    lost.push(format!("{}-{number}", topic.name));
                }
                reports.push(report);
            }
        }

        if !lost.is_empty() {
            let advice =
                "if the former data directory still exists, stop this node now and start it with that one";
            tracing::error!(partitions = %ShortList(&lost), advice, "no replica has the records of these partitions, so they restart empty");
        }
        reports
    }
}

impl DirectoryReporter {
    pub fn new(directory: Uuid, imported: Vec<Uuid>) -> Self {
        let is_complete = watch::Sender::new(true);
        Self {
            directory,
            state: Mutex::new(DirectoryReportState {
                imported,
                least_purpose: Some(WritePurpose::Records),
                ..DirectoryReportState::default()
            }),
            changed: Notify::new(),
            is_complete,
        }
    }

    /// Takes a new image, in which these topics have changed.
    pub fn update(&self, image: &MetadataImage, topics: &BTreeSet<Uuid>) {
        let mut state = self.state.lock();
        let lacked_directories = state.image.metadata_version() < Some(DIRECTORIES_METADATA_VERSION);
        state.image = image.clone();
        if lacked_directories && image.metadata_version() >= Some(DIRECTORIES_METADATA_VERSION) {
            state.check_all();
        }

        let waiting = std::mem::take(&mut state.deferred_topics);
        state.unchecked_topics.extend(waiting.into_iter().chain(topics.iter().copied()));
        if !state.unchecked_topics.is_empty() {
            self.is_complete.send_replace(false);
            self.changed.notify_one();
        }
    }

    /// Waits until the controller knows the directories of all replicas in the images so far.
    pub(crate) async fn wait_until_reported(&self) {
        // The sender lives in `self`.
        let _ = self.is_complete.subscribe().wait_for(|is_complete| *is_complete).await;
    }

    /// Runs for ever; dropping the future stops it.
    pub async fn run(&self, environment: &ReplicationContext, channel: &ControllerChannel) {
        let mut health = environment.logs.store().health();
        let mut backoff = Backoff::from_ms(RETRY_MS, RETRY_MAX_MS);
        loop {
            let current_health = health.borrow_and_update().clone();
            let least_purpose = [WritePurpose::Records, WritePurpose::State, WritePurpose::Metadata]
                .into_iter()
                .find(|purpose| current_health.for_purpose(*purpose).can_lead());
            self.state.lock().observe_health(least_purpose);

            let reports = self.next_reports(environment, least_purpose);
            if reports.is_empty() {
                tokio::select! {
                    () = self.changed.notified() => {}
                    changed = health.changed() => {
                        if changed.is_err() {
                            return std::future::pending().await;
                        }
                    }
                }
            } else if self.send(environment, channel, reports).await {
                backoff.reset();
            } else {
                environment.clock.sleep_for(backoff.next_pause_ms()).await;
            }
        }
    }

    /// Returns the replicas for the next request. If there are none, the reports are complete.
    fn next_reports(
        &self,
        environment: &ReplicationContext,
        least_purpose: Option<WritePurpose>,
    ) -> Vec<ReplicaReport> {
        let log_of = |key: TopicIdPartition| environment.logs.get(key.topic_id, key.partition);

        let mut state = self.state.lock();
        let reports = state.next_reports(
            |topic, key| LocalDisk {
                node_id: environment.node_id,
                directory: self.directory,
                accepts_records: least_purpose.is_some_and(|least| purpose_of(topic) >= least)
                    && !log_of(key).is_some_and(|log| log.is_excluded_from_isr()),
            },
            |key| log_of(key).is_some_and(|log| log.offsets().log_end > 0),
        );
        if reports.is_empty() {
            self.is_complete.send_replace(true);
        }
        reports
    }

    /// Checks a topic again after a replica was excluded from the ISR, or may return to it.
    pub fn recheck(&self, topic_id: Uuid) {
        self.state.lock().unchecked_topics.insert(topic_id);
        self.changed.notify_one();
    }

    /// Reports replicas; returns true if the controller accepted all of them. The others are checked again.
    async fn send(
        &self,
        environment: &ReplicationContext,
        channel: &ControllerChannel,
        reports: Vec<ReplicaReport>,
    ) -> bool {
        let mut unaccepted: BTreeMap<_, _> = reports.into_iter().map(|report| (report.key, report)).collect();
        let keys: Vec<TopicIdPartition> = unaccepted.keys().copied().collect();

        for chunk in keys.chunks(REPORTS_MAX) {
            let Some(own_epoch) = environment.own_epoch() else { break };
            let request =
                build_request(environment, own_epoch, chunk.iter().filter_map(|key| unaccepted.get(key)));
            let timeout_ms = environment.config.controller_socket_timeout_ms.into();

            let response = match channel.call(request, 0..=0, timeout_ms).await {
                Ok(response) => response,
                Err(error) => {
                    tracing::warn!(%error, "AssignReplicasToDirs request failed");
                    break;
                }
            };
            if let Some(code) = ErrorCode::try_from_code(response.error_code) {
                tracing::warn!(%code, "AssignReplicasToDirs request refused");
                break;
            }
            self.record_accepted(response, &mut unaccepted);
        }

        self.state.lock().unchecked_topics.extend(unaccepted.keys().map(|key| key.topic_id));
        unaccepted.is_empty()
    }

    /// Moves the reports that the controller has accepted from `unaccepted` to the state.
    fn record_accepted(
        &self,
        response: AssignReplicasToDirsResponse,
        unaccepted: &mut BTreeMap<TopicIdPartition, ReplicaReport>,
    ) {
        let mut replicas = 0;
        let mut unwritable = 0;
        for topic in response.directories.into_iter().flat_map(|directory| directory.topics) {
            for partition in topic.partitions {
                let key = TopicIdPartition { topic_id: topic.topic_id, partition: partition.partition_index };
                if partition.error_code != 0 {
                    continue;
                }
                let Some(report) = unaccepted.remove(&key) else { continue };

                self.state.lock().accepted.insert(key, report);
                replicas += 1;
                unwritable += usize::from(report.directory == LOST);
            }
        }
        tracing::info!(replicas, unwritable, "replicas assigned to directories");
    }
}

/// Builds a request from reports that are ordered by their topic ids.
fn build_request<'a>(
    environment: &ReplicationContext,
    own_epoch: OwnEpoch,
    reports: impl Iterator<Item = &'a ReplicaReport>,
) -> AssignReplicasToDirsRequest {
    let mut request = AssignReplicasToDirsRequest::default()
        .with_broker_id(environment.node_id.into())
        .with_broker_epoch(own_epoch.get());

    for ReplicaReport { key, directory, .. } in reports {
        let index = match request.directories.iter().position(|listed| listed.id == *directory) {
            Some(index) => index,
            None => {
                request.directories.push(DirectoryData::default().with_id(*directory));
                request.directories.len() - 1
            }
        };

        let topics = &mut request.directories[index].topics;
        let partition = PartitionData::default().with_partition_index(key.partition);
        match topics.last_mut() {
            Some(topic) if topic.topic_id == key.topic_id => topic.partitions.push(partition),
            _ => {
                topics
                    .push(TopicData::default().with_topic_id(key.topic_id).with_partitions(vec![partition]));
            }
        }
    }
    request
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "a test")]

    use super::*;
    use klamm_metadata::image::{MIGRATING, UNASSIGNED};
    use klamm_records::features::METADATA_VERSION;
    use klamm_records::metadata_record::{
        FeatureLevelRecord, PartitionRecord, Record, RegisterBrokerRecord, TopicRecord,
    };

    const TOPIC: Uuid = Uuid::from_u128(9_000);
    const GONE: Uuid = Uuid::from_u128(7_777);

    fn disk(id: NodeId) -> Uuid {
        Uuid::from_u128(100 + u128::from(id.unsigned_abs()))
    }

    /// Creates an image with brokers 1 to 3, some of them fenced, and a partition on all of them.
    fn image(fenced: &[NodeId], leader: NodeId, isr: &[NodeId], directories: [Uuid; 3]) -> MetadataImage {
        let mut image = MetadataImage::empty();
        let mut apply = |record: Record| image.apply(&record).unwrap();
        for broker_id in 1..=3 {
            let (fenced, log_dirs) = (fenced.contains(&broker_id), vec![disk(broker_id)]);
            apply(RegisterBrokerRecord { broker_id, fenced, log_dirs, ..Default::default() }.into());
        }
        apply(TopicRecord { name: "t".to_owned(), topic_id: TOPIC, ..Default::default() }.into());
        let partition = PartitionRecord {
            partition_id: 0,
            topic_id: TOPIC,
            replicas: vec![1, 2, 3],
            isr: isr.to_vec(),
            leader,
            directories: directories.to_vec(),
            ..Default::default()
        };
        apply(partition.into());
        image
    }

    fn verdict(accepts_records: bool, image: &MetadataImage) -> DirectoryCheck {
        let local = LocalDisk { node_id: 3, directory: disk(3), accepts_records };
        local.check(image, image.topics.by_id(TOPIC).unwrap().partition(0).unwrap())
    }

    #[test]
    fn a_new_disk_is_reported_unless_another_replica_may_have_the_records() {
        let here = DirectoryCheck::Report(disk(3));
        let at = |third| [disk(1), disk(2), third];
        assert_eq!(verdict(true, &image(&[], 1, &[1], at(disk(3)))), DirectoryCheck::Correct);
        for known in [GONE, LOST, UNASSIGNED, MIGRATING] {
            assert_eq!(verdict(true, &image(&[], 1, &[1], at(known))), here, "{known}");
        }
        let leaderless = |directories| image(&[1, 2], NO_LEADER, &[3], directories);
        assert_eq!(verdict(true, &leaderless(at(GONE))), DirectoryCheck::Defer, "the others may come back");
        let waiting = leaderless(at(GONE));
        let mut caught_up = waiting.topics.by_id(TOPIC).unwrap().partition(0).unwrap().clone();
        caught_up.elr = vec![3];
        let local = LocalDisk { node_id: 3, directory: disk(3), accepts_records: true };
        assert_eq!(local.check(&waiting, &caught_up), here, "it has every committed record");
        assert_eq!(verdict(true, &leaderless(at(LOST))), here, "the disk was only full");
        assert_eq!(verdict(true, &leaderless([GONE; 3])), DirectoryCheck::Defer, "the volumes may come back");
    }

    fn unchecked(mut image: MetadataImage) -> DirectoryReportState {
        let (name, feature_level) = (METADATA_VERSION.to_owned(), DIRECTORIES_METADATA_VERSION);
        image.apply(&FeatureLevelRecord { name, feature_level, ..Default::default() }.into()).unwrap();
        DirectoryReportState { image, unchecked_topics: [TOPIC].into(), ..DirectoryReportState::default() }
    }

    #[test]
    fn a_replica_returns_with_its_disk_although_no_image_or_notification_follows() {
        let mut state = unchecked(image(&[], 1, &[1], [disk(1), disk(2), LOST]));
        let reports = [false, true, true].map(|accepts_records| {
            state.observe_health(accepts_records.then_some(WritePurpose::Records));
            state
                .next_reports(|_, _| LocalDisk { node_id: 3, directory: disk(3), accepts_records }, |_| true)
                .len()
        });
        assert_eq!(reports, [0, 1, 0]);
    }

    /// Returns the reports for a partition without a leader, whose replica is known to be on another disk.
    fn reported(isr: NodeId, imported: Vec<Uuid>, has_records: bool) -> Vec<Uuid> {
        let mut state = DirectoryReportState {
            imported,
            ..unchecked(image(&[1, 2], NO_LEADER, &[isr], [disk(1), disk(2), GONE]))
        };
        let local = LocalDisk { node_id: 3, directory: disk(3), accepts_records: true };
        state.next_reports(|_, _| local, |_| has_records).iter().map(|report| report.directory).collect()
    }

    #[test]
    fn a_replica_from_an_imported_directory_is_reported_while_it_has_no_leader() {
        assert_eq!(reported(3, vec![disk(3), GONE], false), [disk(3)]);
        assert!(reported(3, vec![disk(3)], false).is_empty());
    }

    #[test]
    fn a_returning_volume_can_be_elected_only_uncleanly() {
        assert_eq!(reported(1, Vec::new(), true), [disk(3)]);
        assert!(reported(1, Vec::new(), false).is_empty(), "it is empty");
        assert!(reported(3, Vec::new(), true).is_empty(), "it would pass for the disk that was in sync");
    }

    #[test]
    fn a_flawed_replica_withdraws_only_if_another_one_can_help() {
        for (leader, isr, damaged, is_stale, expected) in [
            (3, &[1, 2, 3][..], &[1][..], false, true),
            (3, &[1, 3], &[1], false, false),
            (3, &[3], &[], false, false),
            (1, &[1], &[1], false, false),
            (1, &[1], &[1], true, true),
            (NO_LEADER, &[1], &[], true, false),
        ] {
            let image = image(&[], leader, isr, [1, 2, 3].map(disk));
            let partition = image.topics.by_id(TOPIC).unwrap().partition(0).unwrap();
            let flaws = klamm_log::LogDamage { corrupt_ranges: vec![0..1, 5..6], is_stale };
            let found =
                crate::repair::should_leave_isr(3, &image, partition, &flaws, |id| damaged.contains(&id));
            assert_eq!(found, expected, "{leader} {isr:?} {damaged:?} {is_stale}");
        }
    }

    #[test]
    fn a_full_disk_gives_up_only_replicas_that_others_can_lead() {
        let all = [1, 2, 3].map(disk);
        let (away, here) = (DirectoryCheck::Report(LOST), DirectoryCheck::Report(disk(3)));
        let lost = [disk(1), disk(2), LOST];
        for (fenced, leader, isr, directories, expected) in [
            (&[][..], 3, &[1, 2, 3][..], all, away),
            (&[], 1, &[1, 3], all, away),
            (&[], 1, &[1, 3], lost, away),
            (&[], 3, &[3], all, DirectoryCheck::Correct),
            (&[1, 2], 3, &[1, 2, 3], all, DirectoryCheck::Correct),
            (&[], 1, &[1, 2], all, DirectoryCheck::Correct),
            (&[], 1, &[1, 2], lost, DirectoryCheck::Correct),
            // All brokers gave up their replicas at the same time.
            (&[], NO_LEADER, &[3], lost, here),
        ] {
            let image = image(fenced, leader, isr, directories);
            assert_eq!(verdict(false, &image), expected, "{fenced:?} {leader} {isr:?} {directories:?}");
        }
        assert_eq!(verdict(true, &image(&[], 1, &[1, 2], lost)), here, "there is space again");
    }
}
