//! Every cut and every changed byte of small logs, and input that klamm does not support.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use bytes::Bytes;

use super::kafka::{Kafka, METADATA_SEGMENT, TOPIC, builder, plain, producer_snapshot, topic_config};
use crate::ImportError;
use crate::error::unreadable_snapshot;
use crate::plan::ImportPlan;
use crate::scan::{ScanItem, scan};
use crate::source::KafkaNode;
use klamm_protocol::batch::LEADER_EPOCH_AT;
use klamm_quorum::SnapshotId;
use klamm_records::metadata_record::{FeatureLevelRecord, ZkMigrationStateRecord};

const FIRST: &str = "t-0/00000000000000000000.log";

fn plan(kafka: &Kafka) -> Result<ImportPlan, ImportError> {
    ImportPlan::new(&KafkaNode::open(&kafka.directories)?)
}

/// Batches that an import would copy from `t-0`; `None` if it refuses. Faster than an import.
fn accepted(kafka: &Kafka) -> Option<Vec<Bytes>> {
    let (plan, mut batches) = (plan(kafka).unwrap(), Vec::new());
    let log = &plan.partitions[0];
    let scanned = scan(&log.files, log.expected, |item| {
        if let ScanItem::Batch(batch) = item {
            batches.push(batch.into_bytes());
        }
        Ok(())
    });
    scanned.inspect_err(|error| assert!(error.to_string().contains("t-0"), "{error}")).ok().map(|_| batches)
}

#[test]
fn a_log_may_be_torn_only_above_the_recovery_point_of_a_killed_node() {
    let kafka = Kafka::new();
    let all = [plain(0), plain(2), plain(4)];
    let (bytes, size) = (all.concat(), all[0].len());
    kafka.checkpoint("recovery-point", 2);
    for length in 0..=bytes.len() {
        for zeros in [0, 200] {
            kafka.write(FIRST, [&bytes[..length], &vec![0; zeros]].concat());
            // The last byte of a batch is a zero too.
            let whole = (length + zeros.min(1)) / size;
            assert_eq!(accepted(&kafka), (whole > 0).then(|| all[..whole].to_vec()), "{length} + {zeros}");
        }
    }
    kafka.checkpoint("recovery-point", 6);
    kafka.shut_down();
    for length in 0..bytes.len() {
        kafka.write(FIRST, &bytes[..length]);
        assert_eq!(accepted(&kafka), None, "{length}");
    }
    kafka.write(FIRST, [&bytes[..], &[0]].concat());
    kafka.is_refused(&[FIRST, "an incomplete batch at position", "offset 6", "restore the file"]);
}

#[test]
fn no_changed_byte_is_imported() {
    let kafka = Kafka::new();
    let all = [plain(0), plain(2), plain(4)];
    let size = all[0].len();
    kafka.segment(6, &[plain(6)]);
    kafka.checkpoint("recovery-point", 4);
    for at in 0..3 * size {
        let mut bytes = all.concat();
        bytes[at] ^= 0x40;
        kafka.write(FIRST, bytes);
        // A torn write leaves no valid checksum after a wrong base offset or epoch.
        let is_torn = at >= 2 * size
            && !(0..8).chain(LEADER_EPOCH_AT..LEADER_EPOCH_AT + 4).any(|field| at % size == field);
        assert_eq!(accepted(&kafka), is_torn.then(|| all[..2].to_vec()), "{at}");
    }
}

#[test]
fn a_torn_tail_is_dropped_with_a_warning() {
    let kafka = Kafka::new();
    kafka.segment(0, &[plain(0), plain(2).slice(..70)]);
    kafka.segment(4, &[plain(4)]);
    let klamm = kafka.imported();
    assert_eq!((klamm.batches(), klamm.offsets()), (vec![plain(0)], [0, 2, 2, 2]));
    let expected = format!("ends at offset 2, without the last {} bytes", 70 + plain(4).len());
    assert!(klamm.warnings[0].contains(&expected), "{:?}", klamm.warnings);
    drop(klamm);
    kafka.segment(0, &[plain(0), plain(2), Bytes::from_static(b"garbage")]);
    kafka.checkpoint("recovery-point", 4);
    kafka.is_refused(&[FIRST, "is damaged"]);
    assert_eq!(
        fs::read_dir(kafka.scratch("klamm/unfinished-import")).unwrap().count(),
        0,
        "the space is free again"
    );
}

#[test]
fn a_huge_batch_is_checked_before_it_is_loaded() {
    let kafka = Kafka::new();
    let huge = builder(0, 0).record(0, None, Some(&vec![7; 17 << 20])).build();
    kafka.segment(0, &[huge.clone(), plain(3)]);
    assert!(accepted(&kafka) == Some(vec![huge.clone(), plain(3)]));
    kafka.write(FIRST, [&huge[..huge.len() - 1], &[1]].concat());
    assert_eq!(accepted(&kafka), Some(Vec::new()));
}

#[test]
fn old_message_formats_are_refused_unless_deleted() {
    let kafka = Kafka::new();
    for magic in [0_u8, 1] {
        let body = [&[magic, 0][..], &vec![0; usize::from(magic) * 8], &[0xff; 8]].concat();
        let mut crc = flate2::Crc::new();
        crc.update(&body);
        let length = u32::try_from(body.len() + 4).unwrap().to_be_bytes();
        kafka.write(FIRST, [&[0; 8][..], &length, &crc.sum().to_be_bytes(), &body, &plain(1)].concat());
        kafka.is_refused(&[FIRST, &format!("message format v{magic}"), "kafka-delete-records.sh"]);
    }
    kafka.checkpoint("log-start", 1);
    assert_eq!(kafka.imported().batches(), [plain(1)]);
}

#[test]
fn only_the_last_batch_of_the_metadata_log_may_be_torn() {
    let mut kafka = Kafka::new();
    kafka.append_metadata(topic_config("retention.ms", "-1"));
    let batches = kafka.metadata_batches();
    let (bytes, last) = (batches.concat(), batches[..batches.len() - 1].concat().len());
    let end = |kafka: &Kafka| plan(kafka).ok().map(|plan| plan.metadata.image.offset);
    assert_eq!(end(&kafka), Some(5));
    for at in 0..bytes.len() {
        let mut changed = bytes.clone();
        changed[at] ^= 0x40;
        kafka.write(METADATA_SEGMENT, changed);
        let is_torn =
            at >= last && !(0..8).chain(LEADER_EPOCH_AT..LEADER_EPOCH_AT + 4).any(|field| at == last + field);
        assert_eq!(end(&kafka), is_torn.then_some(4), "{at}");
    }
    kafka.write(METADATA_SEGMENT, &bytes[..last + 30]);
    assert!(kafka.imported().warnings[0].contains("ends at offset 5"));
    kafka.shut_down();
    kafka.is_refused(&[METADATA_SEGMENT, "is damaged"]);
}

#[test]
fn a_damaged_metadata_snapshot_is_refused() {
    let kafka = Kafka::new();
    kafka.write_snapshot(3, SnapshotId { epoch: 2, end_offset: 4 });
    let name = "__cluster_metadata-0/00000000000000000004-0000000002.checkpoint";
    let bytes = fs::read(kafka.path(name)).unwrap();
    for length in 0..bytes.len() {
        kafka.write(name, &bytes[..length]);
        assert!(plan(&kafka).is_err_and(|error| error.to_string().contains(name)), "{length}");
    }
}

#[test]
fn damaged_and_unsupported_directories_are_refused_by_name() {
    type Case = (fn(&mut Kafka), &'static [&'static str]);
    let cases: [Case; 21] = [
        (
            |kafka| kafka.write("meta.properties", "version=0\nbroker.id=1\n"),
            &["ZooKeeper mode", "migrate it to KRaft"],
        ),
        (|kafka| kafka.write("meta.properties", "version=2\n"), &["meta.properties is damaged", "version"]),
        (|kafka| kafka.write("meta.properties", "version=1\nnode.id=1\n"), &["no valid cluster.id"]),
        (|kafka| kafka.write("meta.properties", "version=1\nklamm.format=3\n"), &["data directory of klamm"]),
        (|kafka| kafka.remove("meta.properties"), &["kafka-0 has no meta.properties"]),
        (
            |kafka| kafka.write_in(1, "meta.properties", "version=1\nnode.id=2\ncluster.id=cluster"),
            &["node 1", "node 2"],
        ),
        (
            |kafka| kafka.write_in(1, "meta.properties", fs::read(kafka.path("meta.properties")).unwrap()),
            &["same directory.id"],
        ),
        (
            |kafka| kafka.directories.truncate(1),
            &["another log directory", "AAAAAAAAAAAAAAAAAAAD6Q", "log.dirs"],
        ),
        (|kafka| kafka.remove("__cluster_metadata-0"), &["metadata log", "metadata.log.dir"]),
        (|kafka| kafka.write_in(1, METADATA_SEGMENT, ""), &["both have a metadata log"]),
        (|kafka| kafka.write(METADATA_SEGMENT, ""), &["never served"]),
        (
            |kafka| kafka.write(METADATA_SEGMENT, kafka.metadata_batches()[1..].concat()),
            &["nor a snapshot has offset 0"],
        ),
        (|kafka| kafka.write("__cluster_metadata-0/quorum-state", "{"), &["quorum-state is damaged"]),
        (
            |kafka| kafka.append_metadata(topic_config("remote.storage.enable", "true")),
            &["topic t uses tiered storage"],
        ),
        (
            |kafka| {
                kafka.append_metadata(
                    FeatureLevelRecord {
                        name: "group.version".into(),
                        feature_level: 9,
                        ..Default::default()
                    }
                    .into(),
                )
            },
            &["group.version 9", "newer klamm"],
        ),
        (
            |kafka| kafka.write("log-start-offset-checkpoint", "0\n2\nt 0 1\n"),
            &["announces 2 entries", "deleted records"],
        ),
        (
            |kafka| kafka.write("t-0/leader-epoch-checkpoint", "0\n1\nx\n"),
            &["leader-epoch-checkpoint is damaged", "line 3"],
        ),
        (|kafka| kafka.remove("t-0/partition.metadata"), &["partition.metadata is damaged"]),
        (|kafka| kafka.remove("t-0"), &["t-0 of an assigned replica is missing"]),
        (|kafka| kafka.remove(FIRST), &["t-0 is damaged", "fsynced it up to 2"]),
        (|kafka| kafka.partition(1, "t-0", TOPIC), &["the same partition"]),
    ];
    for (change, words) in cases {
        let mut kafka = Kafka::with(2, &[1]);
        kafka.segment(0, &[plain(0)]);
        kafka.checkpoint("recovery-point", 2);
        change(&mut kafka);
        kafka.is_refused(words);
    }
}

#[test]
fn a_replica_that_kafka_had_not_created_yet_starts_empty() {
    let kafka = Kafka::new();
    kafka.remove("t-0");
    assert!(kafka.imported().warnings[0].contains("t-0 of an assigned replica is missing: it starts empty"));
}

#[test]
fn a_log_that_ends_below_its_high_watermark_is_reported() {
    let kafka = Kafka::new();
    kafka.segment(0, &[plain(0)]);
    kafka.checkpoint("replication", 2);
    assert!(kafka.imported().warnings.is_empty());
    kafka.checkpoint("replication", 4);
    assert!(kafka.imported().warnings[0].contains("t-0 ends at offset 2, below Kafka's high watermark 4"));
}

#[test]
fn a_metadata_log_without_its_last_batches_is_refused() {
    let mut kafka = Kafka::new();
    kafka.append_metadata(topic_config("retention.ms", "-1"));
    kafka.write("__cluster_metadata-0/00000000000000000006.snapshot", producer_snapshot(&[]));
    assert!(plan(&kafka).is_ok());
    kafka.write(METADATA_SEGMENT, kafka.metadata_batches()[..5].concat());
    kafka.is_refused(&["__cluster_metadata-0 is damaged", "ends at offset 5", "up to 6"]);
    kafka.write_snapshot(4, SnapshotId { epoch: 3, end_offset: 3 });
    assert!(plan(&kafka).is_ok(), "a fetched snapshot has replaced the log");
}

#[test]
fn a_segment_of_which_only_indexes_are_left_is_reported() {
    let kafka = Kafka::new();
    kafka.segment(2, &[plain(2)]);
    kafka.write("t-0/00000000000000000000.index", "");
    fs::rename(kafka.path(FIRST), kafka.path(&format!("{FIRST}.deleted"))).unwrap();
    assert!(plan(&kafka).unwrap().warnings.is_empty(), "retention was deleting it");
    kafka.write("t-0/00000000000000000000.timeindex.deleted", "");
    kafka.write("t-0/00000000000000000004.timeindex", "");
    let expected = "t-0 has the indexes of 2 missing segment(s), from 00000000000000000000.log on";
    assert!(kafka.imported().warnings[0].contains(expected));
}

#[test]
fn a_metadata_log_without_its_last_segment_is_refused() {
    let kafka = Kafka::new();
    kafka.write_snapshot(4, SnapshotId { epoch: 2, end_offset: 5 });
    kafka.remove(METADATA_SEGMENT);
    kafka.write("__cluster_metadata-0/00000000000000000000.index", "");
    kafka.is_refused(&["__cluster_metadata-0 is damaged", "00000000000000000000.log is missing"]);
    kafka.write("__cluster_metadata-0/00000000000000000005.log", "");
    assert!(plan(&kafka).is_ok(), "the snapshot has its records");
    kafka.write("__cluster_metadata-0/00000000000000000009.index", "");
    kafka.is_refused(&["00000000000000000009.log is missing"]);
}

#[test]
fn an_unfinished_migration_from_zookeeper_is_refused() {
    let mut kafka = Kafka::new();
    for (zk_migration_state, is_finished) in [(0, true), (2, false), (1, false), (3, true)] {
        kafka.append_metadata(ZkMigrationStateRecord { zk_migration_state, ..Default::default() }.into());
        for has_snapshot in [false, true] {
            if has_snapshot {
                let end_offset = i64::try_from(kafka.records.len()).unwrap() + 1;
                kafka.write_snapshot(kafka.records.len(), SnapshotId { epoch: 2, end_offset });
            }
            let refusal = plan(&kafka).err().map(|error| error.to_string());
            let is_named = refusal.as_ref().map(|text| text.contains("unfinished migration from ZooKeeper"));
            assert_eq!(is_named, (!is_finished).then_some(true), "{zk_migration_state}: {refusal:?}");
        }
    }
}

/// Tests may run as root, who can read every file.
#[test]
fn a_snapshot_of_another_user_is_explained() {
    let message =
        |kind: ErrorKind| unreadable_snapshot(Path::new("1-1.checkpoint"), &kind.into()).to_string();
    assert!(message(ErrorKind::PermissionDenied).contains("import as the user of Apache Kafka"));
    assert!(message(ErrorKind::NotFound).contains("1-1.checkpoint cannot be used"));
}

#[test]
fn a_lack_of_space_names_the_reserve_that_explains_it() {
    let error = ImportError::NoSpace { directory: "data".into(), needed: 1 << 20, free: 3 << 20 };
    assert!(
        error.to_string().contains("3.00 MiB are free for the 1.00 MiB left to import and a reserve"),
        "{error}"
    );
}
