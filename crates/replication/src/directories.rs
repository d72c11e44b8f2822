//! Reports the directory of each replica to the controller (`AssignmentsManager`, KIP-858).
//!
//! A replica can lead only while its broker has the directory that the metadata contains for it. klamm has one
//! directory, and reports a change in four cases:
//!
//! - The broker has a new disk: until the new directory is reported, it cannot lead its former partitions.
//! - The broker was imported from Apache Kafka, which had several directories.
//! - The store refuses records, as its disk is full. Replicas that other brokers can replace are reported as
//!   [`LOST`], like replicas in a failed directory: they leave the ISR and lose their leadership at once. Partitions
//!   without another replica in the ISR stay readable here. When there is space again, all replicas are reported with
//!   their directory.
//! - A single replica withdraws for its [repair](super::repair), in the same way.

use std::collections::{BTreeSet, HashMap};

use kafka_protocol::messages::assign_replicas_to_dirs_request::{DirectoryData, PartitionData, TopicData};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use uuid::Uuid;

use super::fetcher::{Environment, purpose_of};
use klamm_base::clock::MonotonicClock as _;
use klamm_base::error::ErrorCode;
use klamm_base::types::{NodeId, TopicIdPartition};
use klamm_client::ControllerChannel;
use klamm_metadata::OwnEpoch;
use klamm_metadata::image::{Image, LOST, NO_LEADER, PartitionImage};
use klamm_metadata::recover::ShortList;
use klamm_protocol::messages::*;
use klamm_storage::Purpose;

/// First `metadata.version` with directories of replicas (3.7-IV2).
pub const DIRECTORIES: i16 = 17;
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
    /// True if the store accepts records, and the replica has not withdrawn.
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
    fn is_empty_and_unled(&self, partition: &PartitionImage) -> bool {
        // An eligible leader replica has caught up since the broker registered with this disk.
        partition.leader == NO_LEADER
            && partition.is_outside(self.node_id, &[self.directory])
            && !partition.elr.contains(&self.node_id)
    }

    pub fn check(&self, image: &Image, partition: &PartitionImage) -> DirectoryCheck {
        let Some(known) = partition.directory(self.node_id) else { return DirectoryCheck::Correct };
        let others = || partition.replicas.iter().copied().filter(|id| *id != self.node_id);
        if !self.accepts_records {
            let can_lead = |id: NodeId| partition.isr.contains(&id) && image.can_lead(partition, id);
            if partition.isr.contains(&self.node_id) && others().any(can_lead) {
                return DirectoryCheck::Report(LOST);
            }
            if partition.leader != NO_LEADER {
                return DirectoryCheck::Correct;
            }
        }
        if known == self.directory {
            return DirectoryCheck::Correct;
        }
        // A replica on a new disk is empty. It follows the leader once there is one. Before that it must not be
        // reported, as it could be elected, and the other replicas would truncate their records. Their volumes may only be unmounted.
        if self.is_empty_and_unled(partition) && others().next().is_some() {
            DirectoryCheck::Defer
        } else {
            DirectoryCheck::Report(self.directory)
        }
    }
}

/// True unless the controller would elect this replica on its own, for what another disk had.
fn needs_consent(partition: &PartitionImage, id: NodeId) -> bool {
    !partition.isr.contains(&id) && partition.last_known_elr.first() != Some(&id)
}

/// Replicas whose directory has to be reported.
pub(crate) struct Directories {
    directory: Uuid,
    state: Mutex<State>,
    changed: Notify,
    /// True if everything was reported.
    is_complete: watch::Sender<bool>,
}

#[derive(Default)]
struct State {
    image: Image,
    /// Directories of Apache Kafka whose replicas were imported into the store.
    imported: Vec<Uuid>,
    /// Topics to check.
    topics: BTreeSet<Uuid>,
    /// Topics with replicas that are reported later; they are checked with every image.
    waiting: BTreeSet<Uuid>,
    /// Directories that the controller has accepted and that the image does not contain yet, with the partition
    /// epoch of the image at that time.
    accepted: HashMap<TopicIdPartition, (Uuid, i32)>,
    /// Least urgent purpose for which the store could lead when the topics were checked.
    least_purpose: Option<Purpose>,
}

/// Replica to report.
struct ReplicaReport {
    key: TopicIdPartition,
    directory: Uuid,
    partition_epoch: i32,
}

impl State {
    fn check_all(&mut self) {
        self.topics.extend(self.image.topics.iter().map(|topic| topic.id));
    }

    /// Checks all replicas again if the store's health has changed. A notification would be lost during a request.
    fn observe(&mut self, least_purpose: Option<Purpose>) {
        if std::mem::replace(&mut self.least_purpose, least_purpose) != least_purpose {
            self.accepted.clear();
            self.check_all();
        }
    }

    /// Checks topics until one request is full.
    fn next(
        &mut self,
        local: impl Fn(&str, TopicIdPartition) -> LocalDisk,
        has_records: impl Fn(TopicIdPartition) -> bool,
    ) -> Vec<ReplicaReport> {
        let Self { image, imported, topics, waiting, accepted, .. } = self;
        let (mut reports, mut lost) = (Vec::new(), Vec::new());
        if image.metadata_version() < Some(DIRECTORIES) {
            topics.clear();
        }
        while reports.len() < REPORTS_MAX
            && let Some(topic_id) = topics.pop_first()
        {
            let Some(topic) = image.topics.by_id(topic_id) else {
                accepted.retain(|key, _| key.topic_id != topic_id);
                continue;
            };
            for (number, partition) in topic.partitions() {
                let key = TopicIdPartition { topic_id, partition: number };
                let local = local(&topic.name, key);
                let partition_epoch = partition.partition_epoch;
                let accepted_before = accepted.get(&key).copied();
                let is_imported =
                    || partition.directory(local.node_id).is_some_and(|id| imported.contains(&id));
                let check = match local.check(image, partition) {
                    // The replica is not empty, although it is in another directory now.
                    DirectoryCheck::Defer if is_imported() => DirectoryCheck::Report(local.directory),
                    // A former volume has returned. It may lack records, so only an unclean election may choose it.
                    DirectoryCheck::Defer if has_records(key) && needs_consent(partition, local.node_id) => {
                        DirectoryCheck::Report(local.directory)
                    }
                    check @ (DirectoryCheck::Correct | DirectoryCheck::Report(_) | DirectoryCheck::Defer) => {
                        check
                    }
                };
                match check {
                    DirectoryCheck::Correct => {
                        accepted.remove(&key);
                    }
                    DirectoryCheck::Defer => {
                        waiting.insert(topic_id);
                    }
                    DirectoryCheck::Report(directory)
                        if accepted_before == Some((directory, partition_epoch)) => {}
                    DirectoryCheck::Report(directory) => {
                        if local.is_empty_and_unled(partition) && !is_imported() && !has_records(key) {
                            lost.push(format!("{}-{number}", topic.name));
                        }
                        reports.push(ReplicaReport { key, directory, partition_epoch })
                    }
                }
            }
        }
        if !lost.is_empty() {
            let advice =
                "if the former data directory still exists, stop this node now and start it with that one";
            klamm_base::error!(partitions = %ShortList(&lost), advice, "no replica has the records of these partitions, so they restart empty");
        }
        reports
    }
}

impl Directories {
    pub fn new(directory: Uuid, imported: Vec<Uuid>) -> Self {
        let is_complete = watch::Sender::new(true);
        Self {
            directory,
            state: Mutex::new(State { imported, least_purpose: Some(Purpose::Records), ..State::default() }),
            changed: Notify::new(),
            is_complete,
        }
    }

    /// Takes a new image, in which these topics have changed.
    pub fn update(&self, image: &Image, topics: &BTreeSet<Uuid>) {
        let mut state = self.state.lock();
        let had_none = state.image.metadata_version() < Some(DIRECTORIES);
        state.image = image.clone();
        if had_none && image.metadata_version() >= Some(DIRECTORIES) {
            state.check_all();
        }
        let waiting = std::mem::take(&mut state.waiting);
        state.topics.extend(waiting.into_iter().chain(topics.iter().copied()));
        if !state.topics.is_empty() {
            self.is_complete.send_replace(false);
            self.changed.notify_one();
        }
    }

    /// Waits until the controller knows the directories of all replicas in the images so far.
    pub(crate) async fn complete(&self) {
        // The sender lives in `self`.
        let _ = self.is_complete.subscribe().wait_for(|is_complete| *is_complete).await;
    }

    /// Runs for ever; dropping the future stops it.
    pub async fn run(&self, environment: &Environment, channel: &ControllerChannel) {
        let mut health = environment.logs.store().health();
        let mut pause_ms = RETRY_MS;
        loop {
            let current = health.borrow_and_update().clone();
            let is_withdrawn = |key: TopicIdPartition| {
                environment.logs.get(key.topic_id, key.partition).is_some_and(|log| log.is_withdrawn())
            };
            let purposes = [Purpose::Records, Purpose::State, Purpose::Metadata];
            let least = purposes.into_iter().find(|purpose| current.for_purpose(*purpose).can_lead());
            self.state.lock().observe(least);
            let local = |topic: &str, key| LocalDisk {
                node_id: environment.node_id,
                directory: self.directory,
                accepts_records: least.is_some_and(|least| purpose_of(topic) >= least) && !is_withdrawn(key),
            };
            let reports = self.next(local, environment);
            if reports.is_empty() {
                tokio::select! {
                    () = self.changed.notified() => {}
                    changed = health.changed() => {
                        if changed.is_err() {
                            return std::future::pending().await;
                        }
                    }
                }
            } else if report(environment, channel, self, reports).await {
                pause_ms = RETRY_MS;
            } else {
                let clock = &environment.clock;
                clock.sleep_for(pause_ms).await;
                pause_ms = (2 * pause_ms).min(RETRY_MAX_MS);
            }
        }
    }

    fn next(
        &self,
        local: impl Fn(&str, TopicIdPartition) -> LocalDisk,
        environment: &Environment,
    ) -> Vec<ReplicaReport> {
        let mut state = self.state.lock();
        let reports = state.next(local, |key| {
            environment.logs.get(key.topic_id, key.partition).is_some_and(|log| log.offsets().log_end > 0)
        });
        if reports.is_empty() {
            self.is_complete.send_replace(true);
        }
        reports
    }

    /// Checks a topic again after a replica has withdrawn or returned.
    pub fn recheck(&self, topic_id: Uuid) {
        self.state.lock().topics.insert(topic_id);
        self.changed.notify_one();
    }

    fn accepted(&self, reports: &ReplicaReport) {
        let ReplicaReport { key, directory, partition_epoch } = *reports;
        self.state.lock().accepted.insert(key, (directory, partition_epoch));
    }
}

/// Reports replicas; returns true if the controller accepted all of them. The others are checked again.
async fn report(
    environment: &Environment,
    channel: &ControllerChannel,
    directories: &Directories,
    reports: Vec<ReplicaReport>,
) -> bool {
    let mut left: HashMap<_, _> = reports.into_iter().map(|reports| (reports.key, reports)).collect();
    let keys: BTreeSet<TopicIdPartition> = left.keys().copied().collect();
    let keys: Vec<_> = keys.into_iter().collect();
    for chunk in keys.chunks(REPORTS_MAX) {
        let Some(own_epoch) = environment.own_epoch() else { break };
        let request = request(environment, own_epoch, chunk.iter().filter_map(|key| left.get(key)));
        let timeout_ms = environment.config.controller_socket_timeout_ms.into();
        let answer = match channel.call(request, 0..=0, timeout_ms).await {
            Ok(answer) => answer,
            Err(error) => {
                klamm_base::warn!(%error, "AssignReplicasToDirs request failed");
                break;
            }
        };
        if let Some(code) = ErrorCode::try_from_code(answer.error_code) {
            klamm_base::warn!(%code, "AssignReplicasToDirs request refused");
            break;
        }
        let (mut count, mut lost) = (0, 0);
        for directory in answer.directories {
            for topic in directory.topics {
                for partition in topic.partitions {
                    let key =
                        TopicIdPartition { topic_id: topic.topic_id, partition: partition.partition_index };
                    if partition.error_code == 0
                        && let Some(reports) = left.remove(&key)
                    {
                        directories.accepted(&reports);
                        count += 1;
                        lost += usize::from(reports.directory == LOST);
                    }
                }
            }
        }
        klamm_base::info!(replicas = count, unwritable = lost, "replicas assigned to directories");
    }
    let again = left.keys().map(|key| key.topic_id);
    directories.state.lock().topics.extend(again);
    left.is_empty()
}

fn request<'a>(
    environment: &Environment,
    own_epoch: OwnEpoch,
    reports: impl Iterator<Item = &'a ReplicaReport>,
) -> AssignReplicasToDirsRequest {
    let mut request = AssignReplicasToDirsRequest::default()
        .with_broker_id(environment.node_id.into())
        .with_broker_epoch(own_epoch.get());
    for ReplicaReport { key, directory, .. } in reports {
        let index = request.directories.iter().position(|known| known.id == *directory);
        let index = index.unwrap_or_else(|| {
            request.directories.push(DirectoryData::default().with_id(*directory));
            request.directories.len() - 1
        });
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
    fn image(fenced: &[NodeId], leader: NodeId, isr: &[NodeId], directories: [Uuid; 3]) -> Image {
        let mut image = Image::empty();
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

    fn verdict(accepts_records: bool, image: &Image) -> DirectoryCheck {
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

    fn unchecked(mut image: Image) -> State {
        let (name, feature_level) = (METADATA_VERSION.to_owned(), DIRECTORIES);
        image.apply(&FeatureLevelRecord { name, feature_level, ..Default::default() }.into()).unwrap();
        State { image, topics: [TOPIC].into(), ..State::default() }
    }

    #[test]
    fn a_replica_returns_with_its_disk_although_no_image_or_notification_follows() {
        let mut state = unchecked(image(&[], 1, &[1], [disk(1), disk(2), LOST]));
        let reports = [false, true, true].map(|accepts_records| {
            state.observe(accepts_records.then_some(Purpose::Records));
            state.next(|_, _| LocalDisk { node_id: 3, directory: disk(3), accepts_records }, |_| true).len()
        });
        assert_eq!(reports, [0, 1, 0]);
    }

    /// Returns the reports for a partition without a leader, whose replica is known to be on another disk.
    fn reported(isr: NodeId, imported: Vec<Uuid>, has_records: bool) -> Vec<Uuid> {
        let mut state =
            State { imported, ..unchecked(image(&[1, 2], NO_LEADER, &[isr], [disk(1), disk(2), GONE])) };
        let local = LocalDisk { node_id: 3, directory: disk(3), accepts_records: true };
        state.next(|_, _| local, |_| has_records).iter().map(|report| report.directory).collect()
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
            let flaws = klamm_log::Flaws { holes: vec![0..1, 5..6], is_stale };
            let found = crate::repair::withdraws(3, &image, partition, &flaws, |id| damaged.contains(&id));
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
