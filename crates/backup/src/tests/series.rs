//! Several backups in one location.

use std::fs;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use super::{FREELY, Running, assert_fails, contents, values};
use crate::backup::{self, BackupOptions};
use crate::error::{Result, failed};
use crate::series::BackupRun;
use crate::wire::{BackupRequest, Listing};

const LARGE: usize = 500_000;

pub(super) fn keep(count: usize) -> BackupOptions<'static> {
    BackupOptions { keep: Some(count), ..BackupOptions::default() }
}

pub(super) fn add_blob_file(running: &Running, fill: u8) {
    running.append(&vec![fill; LARGE]);
    running.store().flush_and_index();
}

/// Makes a backup, and returns how many of the large values it has downloaded.
pub(super) fn downloads(running: &Running) -> u64 {
    let total = AtomicU64::new(0);
    let ask = |_, request| {
        if let BackupRequest::Read { bytes, .. } = request {
            total.fetch_add(bytes, Ordering::Relaxed);
        }
        running.ask(request)
    };
    running.backup_through(&ask).unwrap();
    total.into_inner() / LARGE as u64
}

#[test]
fn a_later_backup_copies_only_new_files_and_each_can_be_restored() {
    let running = Running::new();
    (0..3).for_each(|fill| add_blob_file(&running, fill));
    assert_eq!(downloads(&running), 3);
    let first = values(&running.log);
    add_blob_file(&running, 3);
    assert_eq!(downloads(&running), 1);
    let ids = running.repository().ids().unwrap();
    running.restore_to("first", Some(&ids[0]), false, FREELY).unwrap();
    running.restore(FREELY).unwrap();
    assert!(running.values_in("first") == first && running.restored_values() == values(&running.log));
    assert_fails(running.restore_to("other", Some("monday"), false, FREELY), "has no backup \"monday\"");
    assert_eq!(running.states().len(), 2);
}

#[test]
fn a_file_is_copied_again_if_its_copy_is_gone_or_it_may_be_another() {
    let running = Running::new();
    add_blob_file(&running, 0);
    running.backup(FREELY).unwrap();
    let large =
        |name| contents(&running.path(name)).into_iter().find(|(_, bytes)| bytes.len() >= LARGE).unwrap().0;
    fs::remove_file(large("backup/files")).unwrap();
    assert_eq!(downloads(&running), 1);
    fs::File::open(large("data/store")).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
    assert_eq!([downloads(&running), downloads(&running)], [1, 0]);
}

#[test]
fn a_failed_backup_is_resumed() {
    let running = Running::new();
    (0..3).for_each(|fill| add_blob_file(&running, fill));
    let files = AtomicU64::new(0);
    let fails_last = |_, request| {
        if matches!(request, BackupRequest::Read { file, .. } if file as u64 + 1 == files.load(Ordering::Relaxed))
        {
            return failed("lost".to_owned());
        }
        let answer = running.ask(request)?;
        if let Ok(listing) = serde_json::from_slice::<Listing>(&answer) {
            files.store(listing.files.len() as u64, Ordering::Relaxed);
        }
        Ok(answer)
    };
    assert_fails(running.backup_through(&fails_last), "lost");
    assert_eq!(downloads(&running), 0);
    running.restore(FREELY).unwrap();
    assert!(running.restored_values() == values(&running.log));
}

#[test]
fn pruning_leaves_exactly_the_files_of_the_kept_backups() {
    let running = Running::new();
    let repository = running.repository();
    running.backup(FREELY).unwrap();
    let (foreign, killed) =
        (running.path("backup/files/notes"), running.path("backup/files/20260101T000000Z-0-1-9.blob#1"));
    [&foreign, &killed].iter().for_each(|path| fs::write(path, "x").unwrap());
    for fill in 0..4 {
        add_blob_file(&running, fill);
        running.backup_on(keep(2)).unwrap();
        let kept: Vec<_> =
            repository.ids().unwrap().iter().map(|id| repository.manifest(id).unwrap()).collect();
        assert_eq!(kept.len(), 2);
        kept.iter().for_each(|manifest| drop(running.verify(manifest.id().as_deref()).unwrap()));
        let used =
            kept.iter().flat_map(|one| one.files()).map(|file| running.path("backup").join(&file.object));
        let expected: std::collections::BTreeSet<_> = used.chain([foreign.clone()]).collect();
        assert_eq!(expected, contents(&running.path("backup/files")).into_keys().collect());
    }
}

#[test]
fn incomplete_backups_neither_replace_nor_hide_the_last_complete_one() {
    let running = Running::new();
    running.backup(FREELY).unwrap();
    let expected = values(&running.log);
    running.node.logs.delete_topic(running.log.topic_id()).unwrap();
    (0..2)
        .for_each(|_| drop(running.backup_on(BackupOptions { allows_incomplete: true, ..keep(1) }).unwrap()));
    assert_eq!(running.states(), ["complete", "INCOMPLETE"]);
    running.restore(FREELY).unwrap();
    assert_eq!(running.restored_values(), expected);
}

#[test]
fn an_unreadable_manifest_stops_the_pruning() {
    let running = Running::new();
    (0..2).for_each(|_| drop(running.backup(FREELY).unwrap()));
    let first =
        running.path("backup/manifests").join(running.repository().ids().unwrap().remove(0) + ".json");
    fs::write(first, "{").unwrap();
    let before = contents(&running.path("backup/files"));
    assert_fails(running.backup_on(keep(3)), "older ones were not deleted");
    assert!(before.keys().all(|path| path.exists()));
}

#[test]
fn a_run_that_was_overtaken_publishes_and_deletes_nothing() {
    let running = Running::new();
    let is_first = AtomicBool::new(true);
    let overtaken = |_, request| {
        if matches!(request, BackupRequest::Read { .. }) && is_first.swap(false, Ordering::Relaxed) {
            running.backup_on(keep(1)).unwrap();
        }
        running.ask(request)
    };
    assert!(running.backup_through(&overtaken).is_err());
    let repository = running.repository();
    assert_eq!(repository.ids().unwrap().len(), 1);
    let earlier = BackupRun::begin(&repository, 0, [1].into()).unwrap();
    running.backup(FREELY).unwrap();
    assert_fails(
        earlier.prune(Some(1), &crate::lineage::SeriesWriter::default(), |_| Ok(Ok(Vec::new()))),
        "has taken over",
    );
    for id in repository.ids().unwrap() {
        running.verify(Some(&id)).unwrap();
    }
}

#[test]
fn a_new_cluster_with_the_same_id_cannot_add_to_the_backups_of_the_lost_one() {
    let (lost, new) = (Running::new(), Running::new());
    lost.backup(FREELY).unwrap();
    let before = contents(&lost.path("backup"));
    let ask = |_, request| -> Result<_> {
        let answer = new.ask(request)?;
        let Ok(listing) = serde_json::from_slice::<Listing>(&answer) else { return Ok(answer) };
        let mut listing = Listing { cluster_id: lost.store().properties().cluster_id.clone(), ..listing };
        listing.census.topics.clear();
        Ok(serde_json::to_vec(&listing).unwrap().into())
    };
    assert_fails(
        backup::run(&lost.repository(), &super::alone(), keep(1), &ask, FREELY),
        "backups of another cluster",
    );
    assert!(contents(&lost.path("backup")) == before);
}

#[test]
fn files_that_fail_verification_are_copied_again() {
    let running = Running::new();
    (0..3).for_each(|fill| add_blob_file(&running, fill));
    running.backup(FREELY).unwrap();
    let repository = running.repository();
    let first = repository.choose(None).unwrap();
    let mut large = contents(&running.path("backup/files"));
    large.retain(|_, bytes| bytes.len() >= LARGE);
    large.iter().take(2).for_each(|(path, bytes)| fs::write(path, vec![7; bytes.len()]).unwrap());
    assert_fails(running.verify(first.id().as_deref()), "nor do 1 more files");
    assert_eq!(running.states(), ["DAMAGED"]);
    assert_eq!(downloads(&running), 2);
    assert_eq!(running.states(), ["complete", "complete"]);
    running.verify(first.id().as_deref()).unwrap();
}

#[test]
fn an_unreadable_newest_manifest_is_repaired_from_its_copy() {
    let running = Running::new();
    add_blob_file(&running, 0);
    running.backup(FREELY).unwrap();
    let newest = running.repository().ids().unwrap().remove(0);
    fs::write(running.path("backup/manifests").join(newest + ".json"), "{").unwrap();
    running.restore(FREELY).unwrap();
    assert_eq!(downloads(&running), 0);
    running.backup_on(keep(3)).unwrap();
}
