//! Checkpoints from different moments.

use std::collections::BTreeSet;
use std::sync::Arc;

use uuid::Uuid;

use super::{FREELY, Running, TOPIC, assert_fails};
use crate::coverage::{self, View};
use crate::manifest::{Manifest, Node};
use crate::{backup, merge};
use klamm_base::clock::Clock;
use klamm_base::types::NodeId;
use klamm_config::meta_properties::StoreOptions;
use klamm_log::{LogManager, LogSettings};
use klamm_metadata::Image;
use klamm_records::metadata_record::{PartitionRecord, TopicRecord};
use klamm_storage::Store;

const ID: Uuid = Uuid::from_u128(10);

/// Metadata with one partition, which the first of its ISR leads.
fn image(isr: &[NodeId], partition_epoch: i32) -> Image {
    let mut image = Image::empty();
    image.apply(&TopicRecord { name: TOPIC.to_owned(), topic_id: ID, ..Default::default() }.into()).unwrap();
    let partition = PartitionRecord {
        partition_id: 0,
        topic_id: ID,
        replicas: vec![1, 2],
        isr: isr.to_vec(),
        leader: isr[0],
        partition_epoch,
        ..Default::default()
    };
    image.apply(&partition.into()).unwrap();
    image
}

#[test]
fn a_copy_is_in_sync_if_its_own_and_the_newest_metadata_say_so() {
    let scratch = tempfile::tempdir().unwrap();
    let [first, second] = [1, 2].map(|node_id| {
        let options = StoreOptions { node_id, cluster_id: None };
        let store = Store::open_without_threads(&scratch.path().join(node_id.to_string()), &options, None);
        LogManager::open(store.unwrap(), Clock::virtual_at(1_000), LogSettings::default()).unwrap()
    });
    let gaps = |newest: &Image, of_second: &Image| {
        let views = [(newest, &*first), (of_second, &*second)].map(|(image, logs)| View {
            image,
            logs,
            unapplied: BTreeSet::new(),
            is_outdated: false,
        });
        let chosen = merge::choose(newest, views.iter().map(|view| view.logs));
        coverage::gaps(&coverage::describe(newest, &chosen, &views))
    };
    let (moving, moved) = (image(&[1], 1), image(&[2], 2));
    assert_eq!(gaps(&moved, &Image::empty()), "1 partition(s) are missing: orders-0.\n");
    assert_eq!(gaps(&image(&[2], 0), &Image::empty()), "", "created after its leader's checkpoint");
    second.create(TOPIC, ID, 0, Arc::default()).unwrap();
    assert!(gaps(&moved, &moving).contains("lack records: orders-0."), "it was catching up");
    assert!(gaps(&moving, &image(&[1, 2], 0)).contains("lack records"), "it has left the ISR");
    assert_eq!(gaps(&moved, &moved), "");
}

#[test]
fn an_incomplete_backup_is_kept_only_on_request() {
    let running = Running::new();
    running.node.logs.delete_topic(running.log.topic_id()).unwrap();
    assert_fails(running.backup(FREELY), "are missing: orders-0.");
    assert_fails(running.restore(FREELY), "is unfinished");
    let kept = backup::run(
        &running.path("backup"),
        &[1],
        backup::Terms::Incomplete,
        &|_, request| running.ask(request),
        FREELY,
    )
    .unwrap();
    assert!(kept.contains("are missing: orders-0.") && kept.ends_with("INCOMPLETE."), "{kept}");
    assert_eq!(running.restore(FREELY).unwrap().partitions[0].offsets, None);
}

#[test]
fn no_partition_of_a_node_that_may_be_cut_off_is_complete() {
    let running = Running::new();
    let ask = |_, request| running.ask(request);
    let kept = backup::run(&running.path("backup"), &[1], backup::Terms::Outdated, &ask, FREELY).unwrap();
    assert!(kept.ends_with("INCOMPLETE."), "{kept}");
    assert!(running.restore(FREELY).unwrap().partitions[0].is_behind);
}

#[test]
fn a_partition_is_empty_and_not_missing_until_its_node_applies_its_creation() {
    let running = Running::new();
    let before = running.node.metadata.image().offset;
    let late = running.runtime.block_on(running.node.create("late", 2));
    let after = running.node.metadata.image().offset;
    running.node.logs.delete_topic(late).unwrap();
    let backup = |name, applied| {
        backup::run(
            &running.path(name),
            &[1],
            backup::Terms::Complete,
            &|_, request| running.ask_at(applied, request),
            FREELY,
        )
    };
    assert_fails(backup("applied", after), "are missing: late-0, late-1.");
    assert!(backup("backup", before).unwrap().ends_with("complete and verified."));
    let restored = running.restore(FREELY).unwrap().partitions;
    let found = restored.iter().map(|one| (one.partition.to_string(), one.offsets.clone(), one.is_behind));
    let expected = [("late-0", 0..0), ("late-1", 0..0), ("orders-0", 0..2)];
    assert_eq!(
        Vec::from_iter(found),
        expected.map(|(name, offsets)| (name.to_owned(), Some(offsets), false))
    );

    running.node.logs.delete_topic(running.log.topic_id()).unwrap();
    assert_fails(backup("lost", before), "1 partition(s) are missing: orders-0.");
}

/// Otherwise a topic that is deleted during a slow checkpoint would be restored without its records.
#[test]
fn the_newest_node_is_the_one_whose_checkpoint_has_the_latest_metadata() {
    let running = Running::new();
    let image = running.node.metadata.image();
    let ask = |_, request| running.ask_at(0, request);
    backup::run(&running.path("backup"), &[1], backup::Terms::Complete, &ask, FREELY).unwrap();
    let mut manifest = Manifest::read(&running.path("backup")).unwrap();
    let slow = manifest.nodes[0].clone();
    assert_eq!(slow.metadata_end, (image.epoch, image.offset));
    let earlier = image.offset - 1;
    let quick = Node { id: 2, metadata_offset: earlier, metadata_end: (image.epoch, earlier), ..slow };
    manifest.nodes.insert(0, quick);
    assert_eq!(manifest.newest_first()[0].id, 1);
}
