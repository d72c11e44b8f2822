//! State of imported partitions.

use uuid::Uuid;

use super::kafka::{
    Kafka, TOPIC, batches, builder, marker, plain, producer_snapshot, segments, topic_config, transactional,
};
use klamm_log::OffsetQuery;
use klamm_protocol::batch::{CONTROL_ABORT, CONTROL_COMMIT};
use klamm_protocol::producer_snapshot::ProducerEntry;

#[test]
fn batches_and_segments_are_kept() {
    let kafka = Kafka::new();
    let all = [plain(0), plain(2), plain(4)];
    kafka.segment(0, &all[..2]);
    kafka.segment(4, &all[2..]);
    kafka.segment(6, &[]);
    for leftover in ["index", "timeindex", "txnindex", "log.deleted", "log.cleaned", "snapshot"] {
        kafka.write(&format!("t-0/00000000000000000004.{leftover}"), "garbage");
    }
    let klamm = kafka.imported();
    let size = all[0].len() as u64;
    assert_eq!((klamm.batches(), klamm.offsets()), (all.to_vec(), [0, 6, 6, 6]));
    assert_eq!(segments(&klamm.log()), [(0, 2 * size), (4, size), (6, 0)]);
    assert_eq!(klamm.log().offset_for(OffsetQuery::Timestamp(103)).unwrap().unwrap().offset, 3);
    assert!(klamm.warnings.is_empty(), "{:?}", klamm.warnings);
}

#[test]
fn deleted_records_stay_deleted() {
    let kafka = Kafka::new();
    kafka.write("t-0/00000000000000000000.log", "a segment that awaits its deletion is not read");
    kafka.segment(2, &[plain(2), plain(4), plain(6)]);
    for (start, kept) in [(2, &[2, 4, 6][..]), (4, &[4, 6]), (5, &[4, 6]), (8, &[]), (20, &[])] {
        kafka.checkpoint("log-start", start);
        let (klamm, end) = (kafka.imported(), start.max(8));
        assert_eq!(klamm.offsets(), [start, end, end, end]);
        assert_eq!(klamm.batches(), kept.iter().copied().map(plain).collect::<Vec<_>>());
    }
    kafka.remove("t-0/00000000000000000000.log");
    kafka.checkpoint("log-start", 1);
    assert_eq!(kafka.imported().offsets(), [2, 8, 8, 8], "retention ran after the checkpoint");
}

#[test]
fn a_compacted_log_keeps_its_offsets_and_epochs() {
    let mut kafka = Kafka::new();
    let all = [builder(4, 1).build(), builder(20, 3).build()];
    kafka.segment(0, &all[..1]);
    kafka.segment(10, &all[1..]);
    kafka.segment(30, &[]);
    kafka.write("t-0/leader-epoch-checkpoint", "0\n6\n0 0\n1 3\n2 8\n3 15\n4 25\n5 30\n");
    assert!(kafka.imported().warnings[0].contains("lacks offsets 0 to 3"));
    kafka.append_metadata(topic_config("cleanup.policy", "compact"));
    let klamm = kafka.imported();
    assert_eq!((klamm.batches(), klamm.offsets()), (all.to_vec(), [0, 30, 30, 30]));
    let ends = [0, 1, 2, 3, 4].map(|epoch| klamm.log().epoch_end(epoch).1);
    assert_eq!((ends, klamm.warnings.len()), ([3, 8, 15, 25, 30], 0));
}

#[test]
fn batches_overrule_an_outdated_list_of_epochs() {
    let kafka = Kafka::new();
    kafka.segment(0, &[plain(0), plain(2), builder(4, 3).build()]);
    kafka.write("t-0/leader-epoch-checkpoint", "0\n2\n0 0\n1 2\n");
    let log = kafka.imported().log();
    assert_eq!([0, 1, 3].map(|epoch| log.epoch_end(epoch)), [(0, 4), (0, 4), (3, 6)]);
}

#[test]
fn uncommitted_records_and_transactions_stay_invisible() {
    let kafka = Kafka::with(1, &[1, 2]);
    let aborted = [transactional(0, 7, 0), marker(2, 7, CONTROL_ABORT)];
    let committed = [transactional(3, 8, 0), marker(5, 8, CONTROL_COMMIT)];
    kafka.segment(0, &[&aborted[..], &committed, &[transactional(6, 9, 0)]].concat());
    for (high_watermark, expected) in
        [(0, [0, 0, 0, 8]), (5, [0, 3, 5, 8]), (8, [0, 6, 8, 8]), (99, [0, 6, 8, 8])]
    {
        kafka.checkpoint("replication", high_watermark);
        let klamm = kafka.imported();
        assert_eq!(klamm.offsets(), expected);
        let aborted = klamm.log().aborted_transactions(0, 8).unwrap();
        assert_eq!(
            aborted.iter().map(|one| (one.producer_id, one.first_offset)).collect::<Vec<_>>(),
            [(7, 0)]
        );
    }
}

pub(super) fn entry(producer_id: i64, last_offset: i64, transaction_start: Option<i64>) -> ProducerEntry {
    ProducerEntry {
        producer_id,
        producer_epoch: 0,
        last_sequence: 41,
        last_offset,
        offset_delta: 1,
        timestamp: 5,
        coordinator_epoch: 3,
        transaction_start,
    }
}

#[test]
fn the_newest_valid_snapshot_decides_which_producers_exist() {
    let kafka = Kafka::new();
    kafka.remove("t-0/00000000000000000000.log");
    let idempotent = |offset, producer| builder(offset, 0).producer(producer, 0, 0).build();
    kafka.segment(10, &[idempotent(10, 1), transactional(12, 2, 0), marker(14, 2, CONTROL_ABORT)]);
    kafka.segment(15, &[idempotent(15, 5)]);
    kafka.write(
        "t-0/00000000000000000015.snapshot",
        producer_snapshot(&[entry(3, 7, None), entry(4, 9, Some(8))]),
    );
    kafka.write("t-0/00000000000000000017.snapshot", &producer_snapshot(&[entry(6, 7, None)])[..30]);
    let klamm = kafka.imported();
    let producers = klamm.log().producers();
    let found: Vec<_> = producers
        .iter()
        .map(|one| (one.producer_id, one.last_sequence, one.current_transaction_start_offset))
        .collect();
    assert_eq!(found, [(3, 41, -1), (4, 41, 8), (5, 1, -1)]);
    assert_eq!(klamm.offsets(), [10, 10, 17, 17], "the open transaction has only deleted records");
    assert_eq!(klamm.log().aborted_transactions(10, 17).unwrap().len(), 1, "its producer has expired");
}

#[test]
fn an_interrupted_compaction_ends_as_in_kafka() {
    let kafka = Kafka::new();
    let old = [plain(0), plain(2), plain(4), plain(6)];
    kafka.segment(0, &old[..1]);
    kafka.segment(2, &old[1..3]);
    kafka.segment(6, &old[3..]);
    kafka.write("t-0/00000000000000000000.log.swap", plain(4));
    kafka.write("t-0/00000000000000000000.index.cleaned", "");
    assert_eq!(kafka.imported().batches(), old);
    kafka.remove("t-0/00000000000000000000.index.cleaned");
    assert_eq!(kafka.imported().batches(), old[2..]);
    kafka.remove("t-0/00000000000000000000.log");
    let klamm = kafka.imported();
    assert_eq!((klamm.batches(), klamm.offsets()), (old[2..].to_vec(), [0, 8, 8, 8]));
    drop(klamm);
    kafka.write("t-0/00000000000000000000.log.swap", &plain(4)[..40]);
    kafka.is_refused(&["00000000000000000000.log.swap is damaged"]);
}

#[test]
fn obsolete_and_future_directories_are_skipped() {
    let kafka = Kafka::with(2, &[1]);
    kafka.segment(0, &[plain(0), plain(2)]);
    for name in ["t-0.1a-delete", "t-0.2b-stray", "t-0.3c-future"] {
        kafka.partition(1, name, TOPIC);
        kafka.write_in(1, &format!("{name}/00000000000000000000.log"), plain(0));
    }
    for name in
        ["lost+found/file", "remote-log-index-cache/file", "new-0/00000000000000000000.log", "notes-1"]
    {
        kafka.write(name, "");
    }
    let klamm = kafka.imported();
    assert_eq!((klamm.offsets()[3], klamm.logs.all().len(), klamm.warnings.len()), (4, 3, 0));
}

#[test]
fn a_future_log_that_the_metadata_names_replaces_a_missing_one() {
    let kafka = Kafka::new();
    kafka.segment(0, &[plain(0)]);
    std::fs::rename(kafka.path("t-0"), kafka.path("t-0.3c-future")).unwrap();
    assert_eq!(kafka.imported().batches(), [plain(0)]);
}

#[test]
fn a_log_that_the_metadata_lacks_is_left_to_the_broker() {
    let (kafka, other) = (Kafka::new(), Uuid::from_u128(501));
    kafka.partition(0, "a.b-c-12", other);
    kafka.write("a.b-c-12/00000000000000000000.log", plain(0));
    let klamm = kafka.imported();
    let log = klamm.logs.get(other, 12).unwrap();
    assert_eq!((log.name(), batches(&log)), ("a.b-c-12", vec![plain(0)]));
    assert!(klamm.warnings[0].contains("does not assign"));
}

#[test]
fn a_snapshot_above_the_end_of_the_log_is_skipped() {
    let kafka = Kafka::new();
    kafka.remove("t-0/00000000000000000000.log");
    kafka.segment(10, &[plain(10)]);
    kafka.segment(12, &[builder(12, 0).producer(5, 0, 0).build(), plain(14).slice(..40)]);
    kafka.checkpoint("recovery-point", 12);
    kafka.write("t-0/00000000000000000012.snapshot", producer_snapshot(&[entry(3, 7, None)]));
    kafka.write("t-0/00000000000000000016.snapshot", producer_snapshot(&[entry(6, 15, None)]));
    let producers = kafka.imported().log().producers();
    assert_eq!(producers.iter().map(|one| one.producer_id).collect::<Vec<_>>(), [3, 5]);
}
