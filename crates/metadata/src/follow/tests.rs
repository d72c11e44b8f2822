//! Restarts in the worst schedule: the task may publish after every single record.

#![expect(clippy::unwrap_used, reason = "a test")]

use bytes::Bytes;
use tempfile::TempDir;
use uuid::Uuid;

use super::*;
use crate::ResourceType;
use crate::handle::FirstImageReceiver;
use crate::snapshot::SnapshotSchedule;
use crate::testing::Node;
use klamm_base::clock::MonotonicMs;
use klamm_log::Partition;
use klamm_quorum::message::SnapshotContents;
use klamm_quorum::{CommittedRecords, LogRecord, SnapshotFiles, SnapshotId};
use klamm_records::metadata_record::{
    BeginTransactionRecord, ConfigRecord, PartitionChangeRecord, PartitionRecord, Record, RemoveTopicRecord,
    TopicRecord,
};
use klamm_storage::StoreKey;

const OLD: Uuid = Uuid::from_u128(1_001);
const NEW: Uuid = Uuid::from_u128(1_002);

/// Node 1, whose quorum is played by the test.
struct Restart {
    follow: MetadataFollowerTask,
    events: mpsc::Sender<QuorumEvent>,
    startup_offset: watch::Sender<Option<Offset>>,
    started: FirstImageReceiver,
    /// Log of the topic `NEW`, which an earlier process has left.
    log: Arc<Partition>,
    directory: TempDir,
}

impl Restart {
    async fn new(startup_offset: Option<Offset>) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let Node { metadata, logs } = Node::start(directory.path()).await;
        metadata.shutdown().await;
        let log = logs.create("t", NEW, 0, Arc::default()).unwrap();
        let config = Arc::new(BrokerConfig::default());
        let (shared, started) = MetadataContext::new(&config);
        let (events, received) = mpsc::channel(1);
        let startup_offset = watch::Sender::new(startup_offset);
        let due = SnapshotSchedule::new(i64::MAX, 0, MonotonicMs::new(0));
        let snapshots = MetadataSnapshotWriter::new(
            due,
            Arc::clone(metadata.quorum()),
            Arc::clone(&shared),
            Clock::virtual_at(0),
        );
        let follow = MetadataFollowerTask {
            events: received,
            leadership: metadata.quorum().leadership(),
            startup_offset: startup_offset.subscribe(),
            loader: MetadataLoader::new(),
            progress: watch::Sender::new(MetadataLogProgress::default()),
            publisher: LogPublisher {
                node_id: 1,
                incarnation_id: Uuid::nil(),
                logs,
                replicas: None,
                rollback: Arc::default(),
                has_registered: Arc::default(),
            },
            settings: ControllerSettings { node_id: 1, cluster_id: "c".into(), features: Vec::new(), config },
            shared,
            clock: Clock::virtual_at(0),
            quorum: Arc::clone(metadata.quorum()),
            snapshots,
            first_image: FirstImage::WhenLoaded,
            reconcile_at_ms: None,
            registered: false,
        };
        Self { follow, events, startup_offset, started, log, directory }
    }

    async fn deliver(&mut self, event: QuorumEvent) {
        self.follow.handle_event(event).await;
        if let Some(publication) = self.follow.publish_next() {
            self.follow.handle_publication_result(publication.await.unwrap());
        }
    }

    async fn commit(&mut self, records: &[Record]) {
        for record in records {
            self.deliver(committed(self.follow.loader.offset() + 1, encode(record))).await;
        }
    }

    async fn snapshot(&mut self, values: &[Bytes]) {
        let id = SnapshotId { end_offset: values.len().try_into().unwrap(), epoch: 1 };
        let files = SnapshotFiles::of(self.directory.path());
        files
            .write(id, &SnapshotContents { voters: None, kraft_version: 0 }, 0, values.iter().cloned())
            .unwrap();
        self.deliver(QuorumEvent::Snapshot(files.open(id).unwrap())).await;
    }

    #[track_caller]
    fn assert_waits(&self) {
        assert!(!self.log.is_deleted());
        assert_eq!(self.follow.shared.image().offset, -1);
        assert!(!self.follow.shared.caught_up.initialized());
    }

    #[track_caller]
    fn assert_serves(&self) {
        assert!(!self.log.is_deleted() && self.log.is_leader());
        assert!(self.follow.shared.caught_up.initialized());
    }
}

fn encode(record: &Record) -> Bytes {
    record.encode(0).unwrap()
}

fn committed(offset: Offset, value: Bytes) -> QuorumEvent {
    let records = vec![LogRecord { offset, epoch: 1, value }];
    QuorumEvent::Committed(CommittedRecords {
        records,
        end_offset: offset + 1,
        epoch: 1,
        ..CommittedRecords::default()
    })
}

fn topic(name: &str, topic_id: Uuid) -> Record {
    TopicRecord { name: name.into(), topic_id, ..TopicRecord::default() }.into()
}

fn replica(topic_id: Uuid, leader: NodeId) -> Record {
    PartitionRecord {
        topic_id,
        partition_id: 0,
        replicas: vec![leader],
        isr: vec![leader],
        leader,
        leader_epoch: 0,
        partition_epoch: 0,
        ..PartitionRecord::default()
    }
    .into()
}

fn moved(leader: NodeId) -> Record {
    let only = Some(vec![leader]);
    PartitionChangeRecord {
        topic_id: NEW,
        partition_id: 0,
        leader,
        replicas: only.clone(),
        isr: only,
        ..PartitionChangeRecord::default()
    }
    .into()
}

fn removal(topic_id: Uuid) -> Record {
    RemoveTopicRecord { topic_id, ..RemoveTopicRecord::default() }.into()
}

fn retention(ms: &str) -> Record {
    ConfigRecord {
        resource_type: ResourceType::Topic.id(),
        resource_name: "t".to_owned(),
        name: "retention.ms".to_owned(),
        value: Some(ms.to_owned()),
        ..ConfigRecord::default()
    }
    .into()
}

#[tokio::test]
async fn a_topic_that_is_newer_than_the_snapshot_keeps_its_log() {
    let mut node = Restart::new(Some(4)).await;
    node.snapshot(&[encode(&topic("early", OLD)), encode(&replica(OLD, 1))]).await;
    node.assert_waits();
    node.commit(&[topic("t", NEW), replica(NEW, 1)]).await;
    node.assert_serves();
}

#[tokio::test]
async fn a_recreated_topic_keeps_its_log_and_its_predecessor_does_not() {
    let mut node = Restart::new(Some(5)).await;
    let stale = node.follow.publisher.logs.create("t", OLD, 0, Arc::default()).unwrap();
    node.commit(&[topic("t", OLD), replica(OLD, 1), removal(OLD), topic("t", NEW), replica(NEW, 1)]).await;
    node.assert_serves();
    assert!(stale.is_deleted());
}

#[tokio::test]
async fn only_a_current_reassignment_deletes_a_log() {
    let mut node = Restart::new(Some(4)).await;
    node.snapshot(&[encode(&topic("t", NEW)), encode(&replica(NEW, 1))]).await;
    node.commit(&[moved(2), moved(1)]).await;
    node.assert_serves();
    node.commit(&[moved(2)]).await;
    assert!(node.log.is_deleted());
}

#[tokio::test]
async fn a_former_retention_is_never_applied() {
    let mut node = Restart::new(Some(4)).await;
    node.snapshot(&[topic("t", NEW), replica(NEW, 1), retention("1")].each_ref().map(encode)).await;
    assert_ne!(node.log.config().retention_ms, 1);
    node.commit(&[retention("-1")]).await;
    assert_eq!(node.log.config().retention_ms, -1);
}

#[tokio::test]
async fn an_open_transaction_does_not_delay_the_first_image() {
    let mut node = Restart::new(Some(4)).await;
    node.commit(&[topic("t", NEW), replica(NEW, 1), BeginTransactionRecord::default().into(), removal(NEW)])
        .await;
    node.assert_serves();
}

#[tokio::test]
async fn the_first_image_waits_for_the_startup_offset_and_for_no_further_record() {
    let mut node = Restart::new(None).await;
    node.commit(&[topic("t", NEW), replica(NEW, 1)]).await;
    node.assert_waits();
    let mut running = Box::pin(node.follow.run());
    // Polls the task once, so that it is idle when the offset arrives.
    tokio::select! {
        biased;
        () = &mut running => panic!("the task has ended"),
        () = std::future::ready(()) => {}
    }
    node.startup_offset.send_replace(Some(2));
    let running = tokio::spawn(running);
    tokio::time::timeout(klamm_base::testing::PATIENCE, node.started).await.unwrap().unwrap().unwrap();
    drop(node.events);
    running.await.unwrap();
}

#[tokio::test]
async fn incomplete_metadata_is_neither_published_nor_given_to_the_controller() {
    for is_snapshot in [true, false] {
        let mut node = Restart::new(Some(2)).await;
        let invalid = Bytes::from_static(b"\x07");
        if is_snapshot {
            node.snapshot(&[invalid]).await;
        } else {
            node.deliver(committed(0, invalid)).await;
        }
        node.deliver(committed(1, encode(&topic("other", OLD)))).await;
        node.deliver(QuorumEvent::Leading { epoch: 2, next_offset: 2 }).await;
        node.assert_waits();
        assert!(node.follow.progress.borrow().lead.is_none());
        assert!(matches!(node.started.try_recv(), Ok(Err(StorageError::Damaged(_)))));
    }
}

/// A startup offset of 0 disables the wait for the first image.
#[tokio::test]
async fn images_that_are_published_too_early_delete_nothing() {
    let mut node = Restart::new(Some(0)).await;
    node.log.set_leader_epoch(2);
    let logs = Arc::clone(&node.follow.publisher.logs);
    for (record, strays) in
        [(topic("early", OLD), 1), (topic("t", NEW), 1), (replica(NEW, 1), 0), (moved(2), 1), (moved(1), 0)]
    {
        node.commit(&[record]).await;
        assert_eq!((node.log.is_deleted(), logs.strays().len()), (false, strays));
    }
    node.assert_serves();
}

#[tokio::test]
async fn a_snapshot_that_lacks_a_topic_only_sets_its_log_aside() {
    let mut node = Restart::new(Some(2)).await;
    node.commit(&[topic("t", NEW), replica(NEW, 1)]).await;
    node.snapshot(&[topic("t", OLD), replica(OLD, 1), retention("1")].each_ref().map(encode)).await;
    assert!(!node.log.is_deleted() && !node.log.is_leader());
    assert_eq!(node.follow.publisher.logs.strays().len(), 1);
}

#[tokio::test]
async fn an_image_that_could_not_be_applied_is_retried_after_later_ones() {
    struct Changes(mpsc::UnboundedSender<Vec<Uuid>>);
    impl crate::ImageListener for Changes {
        fn on_image(&self, _: &MetadataImage, new: &Arc<MetadataImage>, delta: &MetadataDelta) {
            self.0.send(delta.changed(new).map(|topic| topic.id).collect()).unwrap();
        }
    }
    let mut node = Restart::new(Some(2)).await;
    node.commit(&[topic("t", NEW), replica(NEW, 1)]).await;
    node.log.offline();
    node.follow.handle_publication_result(Err(StorageError::Write("no space".to_owned())));
    node.commit(&[topic("other", OLD)]).await;
    assert_eq!(node.follow.reconcile_at_ms, Some(MonotonicMs::new(RETRY_MS)));
    let (changes, mut received) = mpsc::unbounded_channel();
    node.follow.shared.listeners.lock().push(Arc::new(Changes(changes)));
    node.follow.reconcile().unwrap().await.unwrap().unwrap();
    node.assert_serves();
    assert_eq!((received.try_recv().unwrap(), node.follow.reconcile_at_ms), (vec![OLD, NEW], None));
}

#[tokio::test]
async fn a_retry_repairs_the_errors_of_images_but_not_those_of_records() {
    let mut node = Restart::new(Some(2)).await;
    node.commit(&[topic("t", NEW), replica(NEW, 1)]).await;
    let shared = Arc::clone(&node.follow.shared);

    node.follow.handle_publication_result(Err(StorageError::Write("no space".to_owned())));
    node.commit(&[topic("other", OLD)]).await;
    assert_eq!(shared.counters.unrepaired_errors(), 1);

    node.follow.reconcile().unwrap().await.unwrap().unwrap();
    assert_eq!(shared.counters.unrepaired_errors(), 0);
    assert_eq!(shared.counters.apply_errors.load(Relaxed), 1, "the metric is a counter");

    node.follow.record_failed(&"unknown topic");
    node.follow.reconcile().unwrap().await.unwrap().unwrap();
    assert_eq!(shared.counters.unrepaired_errors(), 1);
}

#[tokio::test]
async fn a_retry_completes_a_failed_deletion_before_it_repairs_the_error() {
    let mut node = Restart::new(Some(2)).await;
    node.commit(&[topic("t", NEW), replica(NEW, 1)]).await;
    let logs = Arc::clone(&node.follow.publisher.logs);
    let key = StoreKey::Partition { topic_id: NEW, partition: 0 };
    let is_stored = || logs.store().get(&key).unwrap().is_some();

    logs.store().fail_writes(true);
    node.commit(&[removal(NEW)]).await;
    logs.store().fail_writes(false);
    logs.store().health().wait_for(|health| !health.has_failed()).await.unwrap();
    assert!(is_stored());
    assert_eq!(node.follow.shared.counters.unrepaired_errors(), 1);

    node.follow.reconcile().unwrap().await.unwrap().unwrap();

    assert!(!is_stored());
    assert_eq!(node.follow.shared.counters.unrepaired_errors(), 0);
}
