//! The node's side.

use std::fs;
use std::sync::Arc;

use super::{FREELY, Running, assert_fails, contents};
use crate::Checkpoints;
use crate::checkpoints::{CHECKPOINTS_MAX, IDLE_MS, PINNED_BYTES_MAX};
use crate::wire::{BackupRequest, CHUNK_BYTES, Listing};
use klamm_base::clock::{Clock, MonotonicMs};

fn begin(running: &Running) -> Listing {
    serde_json::from_slice(&running.ask(BackupRequest::Begin).unwrap()).unwrap()
}

#[test]
fn requests_reach_only_the_listed_files() {
    let running = Running::new();
    let Listing { checkpoint, files, .. } = begin(&running);
    let read = |checkpoint, file, position, bytes| {
        running.ask(BackupRequest::Read { checkpoint, file, position, bytes })
    };
    let size = files[0].1;
    assert_eq!(read(checkpoint, 0, 1, size - 1).unwrap().len() as u64, size - 1);
    for (file, position, bytes) in
        [(files.len(), 0, 1), (0, 1, size), (0, u64::MAX, 1), (0, 0, CHUNK_BYTES + 1)]
    {
        assert_fails(read(checkpoint, file, position, bytes), "no such part");
    }
    assert_fails(read(checkpoint ^ 1, 0, 0, 1), "the checkpoint is gone");
    let by_path = format!(r#"{{"read":{{"checkpoint":{checkpoint},"file":"../x","position":0,"bytes":1}}}}"#);
    for field in ["", "{}", &by_path, &format!("\"begin\"{}", " ".repeat(2_000))] {
        let refused = running
            .runtime
            .block_on(running.checkpoints.serve(field.as_bytes(), Arc::default, Arc::default(), false))
            .unwrap_err();
        assert!(refused.to_string().contains("invalid backup request"), "{field}");
    }
}

#[test]
fn checkpoints_are_limited_and_do_not_stay() {
    let running = Running::new();
    let ids: Vec<_> = (0..CHECKPOINTS_MAX).map(|_| begin(&running).checkpoint).collect();
    assert_fails(running.ask(BackupRequest::Begin), "backups are running");
    running.ask(BackupRequest::End { checkpoint: ids[0] }).unwrap();
    assert!(running.checkpoints.review(ids[1], MonotonicMs::new(IDLE_MS - 1)));
    assert!(!running.checkpoints.review(ids[1], MonotonicMs::new(IDLE_MS)));
    running.store().set_free_bytes(0);
    running.store().look_at_space();
    assert!(!running.checkpoints.review(ids[2], MonotonicMs::new(0)), "producers come first");
    assert_eq!(running.checkpoint_count(), 1);
    assert!(
        running.checkpoints.review(begin(&running).checkpoint, MonotonicMs::new(0)),
        "a full node can be backed up"
    );
    Checkpoints::new(Arc::clone(&running.node.logs), Clock::virtual_at(0));
    assert_eq!(running.checkpoint_count(), 0, "after a restart");
}

#[test]
fn a_checkpoint_on_a_full_disk_ends_when_it_keeps_deleted_files() {
    let running = Running::new();
    (0..=PINNED_BYTES_MAX >> 19).for_each(|_| running.append(&vec![2; 1 << 19]));
    running.store().flush_and_index();
    running.store().set_free_bytes(50 << 20);
    running.store().look_at_space();
    let checkpoint = begin(&running).checkpoint;
    assert!(running.checkpoints.review(checkpoint, MonotonicMs::new(0)));
    running.node.logs.delete_topic(running.log.topic_id()).unwrap();
    running.store().flush_and_index();
    running.store().reclaim().unwrap();
    assert!(!running.checkpoints.review(checkpoint, MonotonicMs::new(0)));
    assert_eq!(running.checkpoint_count(), 0);
}

#[test]
fn a_checkpoint_outlasts_the_deletion_of_its_records() {
    let running = Running::new();
    let ask = |_, request| {
        let answer = running.ask(request);
        if request == BackupRequest::Begin {
            running.append(b"later");
            running.node.logs.delete_topic(running.log.topic_id()).unwrap();
            running.store().reclaim().unwrap();
        }
        answer
    };
    running.backup_through(&ask).unwrap();
    running.restore(FREELY).unwrap();
    assert_eq!(running.restored_values(), [&[1; 10_000][..], b"small"]);
}

#[test]
fn corruption_on_the_node_fails_the_backup() {
    let running = Running::new();
    let files = contents(&running.path("data/store"));
    let (blob, mut bytes) =
        files.into_iter().find(|(path, _)| path.extension().is_some_and(|end| end == "blob")).unwrap();
    let at = bytes.windows(100).position(|window| window == [1; 100]).unwrap();
    bytes[at + 5_000] = 0;
    fs::write(blob, bytes).unwrap();
    // The second run resumes, and must not trust what the first has copied.
    (0..2).for_each(|_| assert_fails(running.backup(FREELY), "the copy of node 1 fails verification"));
    assert_fails(running.restore(FREELY), "is unfinished");
}

#[test]
fn a_node_that_lacks_writes_is_not_copied() {
    let running = Running::new();
    running.store().set_lost_synced_writes();
    assert_fails(running.backup(FREELY), "has lost writes");
    assert!(!running.path("backup").exists());
}

#[test]
fn a_node_cannot_write_outside_the_backup() {
    let running = Running::new();
    for path in ["../x", "/x", "store/../../x", "store/..", "store/a/b", "store/", "store/a\\b", "x"] {
        let ask = |_, request| {
            if request != BackupRequest::Begin {
                return running.ask(request);
            }
            let listing = Listing { files: vec![(path.to_owned(), 1)], ..begin(&running) };
            Ok(serde_json::to_vec(&listing).unwrap().into())
        };
        assert_fails(running.backup_through(&ask), "unknown file");
    }
    assert!(!running.path("backup").exists() && running.checkpoint_count() == 0);
}
