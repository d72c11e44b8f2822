//! The phases of a store: how each is prepared and caused.

use std::fs;
use std::path::Path;
use std::process::Command;

use integration::faults::Condition;
use tempfile::TempDir;

use super::model::{GROUP, Model};
use super::node::{self, Node, SIZES, current_wal, fill, first, store_files};
use super::operations::{Phase, Run, is_change};
use super::points::poll;
use super::regions;

/// Points per core of phases that wait a second or more for a timer.
const WAITING: usize = 8;

const BASE: Phase = Phase {
    name: "",
    includes_start: false,
    act: |_| {},
    expects: &[],
    covers: |_, _, _| true,
    sample: 8,
    per_core: 3,
};

fn sweep(phase: &Phase, prepare: impl FnOnce(&Path) -> Node) {
    let scratch = TempDir::new().expect("a temporary directory");
    phase.sweep(&prepare(scratch.path()));
}

/// Writes a record of each size, and an offset. The model notes which requests fail, here and below.
fn append(run: &mut Run, topic: &str) {
    let (model, client) = run.node.parts();
    for size in SIZES {
        let _ = model.produce(client, &first(topic), size);
    }
    let _ = model.commit(client, &first(topic));
}

/// Causes a flush by a deletion, and waits until it begins.
fn flush(run: &mut Run) {
    let wal = current_wal(&run.node.data);
    let (model, client) = run.node.parts();
    let _ = model.delete_records(client, &first("cut"), 1);
    run.wait_for("a flush", |data| current_wal(data) > wal);
}

/// The files of an append. A flush by a timer may follow it.
fn is_appended(file: &str) -> bool {
    file.ends_with(".log") || file.ends_with("last-commit")
}

fn is_append(call: &str, file: &str) -> bool {
    call == "write" && is_appended(file)
}

/// Thins out a long series of equal operations, one per record or block.
fn is_spread(earlier: u32) -> bool {
    earlier == 0 || earlier.is_power_of_two()
}

#[test]
fn unsynced_appends() {
    let phase = Phase {
        name: "unsynced append",
        act: |run| append(run, "plain"),
        expects: &[("write", ".log")],
        covers: |_, file, _| is_appended(file),
        ..BASE
    };
    sweep(&phase, node::stopped);
}

#[test]
fn synced_appends() {
    let act = |run: &mut Run| {
        append(run, "synced");
        let (model, client) = run.node.parts();
        let _ = model.create_topic(client, "new", 1, false);
    };
    let covers = |_: &str, file: &str, _| is_appended(file);
    sweep(&Phase { name: "synced append", act, expects: &[("sync", ".log")], covers, ..BASE }, node::stopped);
}

#[test]
fn flushes() {
    let act = |run: &mut Run| {
        append(run, "synced");
        flush(run);
        append(run, "plain");
    };
    let expects = &[("sync", ".blob"), ("sync", ".sst"), ("write", "MANIFEST"), ("unlink", ".log")];
    sweep(&Phase { name: "flush", act, expects, per_core: WAITING, ..BASE }, node::stopped);
}

/// No request waits for this flush, so only the store's own threads can notice that it fails.
#[test]
fn a_flush_by_age() {
    let act = |run: &mut Run| {
        let wal = current_wal(&run.node.data);
        append(run, "plain");
        run.wait_for("a flush", |data| current_wal(data) > wal);
    };
    let phase = Phase {
        name: "flush by age",
        act,
        expects: &[("sync", ".blob"), ("write", "MANIFEST")],
        covers: |call, file, _| !is_append(call, file),
        sample: 4,
        per_core: 3 * WAITING,
        ..BASE
    };
    sweep(&phase, node::stopped);
}

/// Appends continue during this flush. Each point writes 27 MB, so of many equal operations only some are covered.
#[test]
fn the_flush_of_a_full_memtable() {
    let act = |run: &mut Run| {
        let (model, client) = run.node.parts();
        for _ in 0..30 {
            let _ = model.produce(client, &first("plain"), 900_000);
        }
        run.wait_for("a flush", |data| store_files(data, ".sst").len() > 1);
    };
    let phase = Phase {
        name: "full memtable",
        act,
        expects: &[("sync", ".blob"), ("write", "MANIFEST")],
        covers: |call, file, earlier| {
            if is_append(call, file) { earlier == 28 } else { earlier == 0 || earlier == 12 }
        },
        sample: 2,
        per_core: 2,
        ..BASE
    };
    sweep(&phase, node::stopped);
}

/// The newer memtable's files are written first, and may only be installed together with those of the older one.
#[test]
fn concurrent_flushes() {
    let act = |run: &mut Run| {
        let written_tables = |data: &Path| {
            let files = fs::read_dir(data.join("store")).expect("a store").flatten();
            let tables = files.filter(|file| file.path().extension().is_some_and(|kind| kind == "sst"));
            tables.filter(|table| table.metadata().is_ok_and(|table| table.len() > 0)).count()
        };
        let tables = written_tables(&run.node.data);
        run.faults.set(Condition::HeldFlush, 1);
        for _ in 0..2 {
            let wal = current_wal(&run.node.data);
            while !run.is_hit() && current_wal(&run.node.data) == wal {
                let (model, client) = run.node.parts();
                let _ = model.produce(client, &first("plain"), 900_000);
            }
        }
        run.wait_for("the newer flush", |data| written_tables(data) > tables);
        run.faults.set(Condition::HeldFlush, 0);
        append(run, "synced");
        run.wait_for("the older flush", |data| written_tables(data) > tables + 1);
    };
    let phase = Phase {
        name: "concurrent flushes",
        act,
        expects: &[("sync", ".blob"), ("write", "MANIFEST"), ("unlink", ".log")],
        covers: |call, file, earlier| {
            is_change(call) && !is_append(call, file) && (earlier < 2 || earlier == 30)
        },
        sample: 2,
        per_core: 2,
        ..BASE
    };
    sweep(&phase, node::stopped);
}

/// A node with so many SST files in level 0 that RocksDB compacts them after the next flush.
fn before_a_compaction(scratch: &Path) -> Node {
    let mut node = node::stopped(scratch);
    let trigger = level_0_trigger(&node.data);
    poll(|| {
        if store_files(&node.data, ".sst").len() == trigger - 1 {
            return Ok(());
        }
        node.start();
        let (model, client) = node.parts();
        model.insist(client, |model, client| model.produce(client, &first("plain"), SIZES[1]));
        node.stop();
        Err(format!("the store never has {} SST files", trigger - 1))
    });
    node
}

fn level_0_trigger(data: &Path) -> usize {
    let options = node::files(data).into_iter().rfind(|file| file.starts_with("store/OPTIONS-"));
    let options = fs::read_to_string(data.join(options.expect("an OPTIONS file"))).expect("an OPTIONS file");
    let value =
        options.lines().find_map(|line| line.trim().strip_prefix("level0_file_num_compaction_trigger="));
    value.and_then(|value| value.parse().ok()).expect("the OPTIONS file has the trigger")
}

#[test]
fn compaction() {
    let act = |run: &mut Run| {
        let oldest = store_files(&run.node.data, ".sst").remove(0);
        append(run, "plain");
        flush(run);
        run.wait_for("a compaction", |data| !store_files(data, ".sst").contains(&oldest));
    };
    let phase = Phase {
        name: "compaction",
        act,
        expects: &[("unlink", ".sst")],
        covers: |call, file, _| !is_append(call, file),
        per_core: WAITING,
        ..BASE
    };
    sweep(&phase, before_a_compaction);
}

/// A node whose newest blob file has `count` large records of this topic, and with `is_shared` a few of another.
fn with_a_blob_file(scratch: &Path, topic: &str, count: usize, is_shared: bool) -> Node {
    let mut node = node::stopped(scratch);
    node.start();
    let (model, client) = node.parts();
    if is_shared {
        fill(model, client, &["plain"], 1);
    }
    for _ in 0..count {
        model.insist(client, |model, client| model.produce(client, &first(topic), 200_000));
    }
    node.stop();
    node
}

/// Deletes something, and waits until the newest blob file is gone.
fn reclaim(run: &mut Run, delete: fn(&mut Node)) {
    let newest = store_files(&run.node.data, ".blob").pop().expect("a blob file");
    delete(&mut run.node);
    run.wait_for("the removal of a blob file", |data| !store_files(data, ".blob").contains(&newest));
}

fn delete_topic(node: &mut Node) {
    let (model, client) = node.parts();
    let _ = model.delete_topic(client, "gone");
}

const RECLAMATION: Phase = Phase { expects: &[("unlink", ".blob")], per_core: WAITING, ..BASE };

#[test]
fn reclamation_of_a_topic() {
    let phase = Phase { name: "topic deletion", act: |run| reclaim(run, delete_topic), ..RECLAMATION };
    sweep(&phase, |scratch| with_a_blob_file(scratch, "gone", 2, false));
}

#[test]
fn reclamation_of_records() {
    let act = |run: &mut Run| {
        reclaim(run, |node| {
            let (model, client) = node.parts();
            let _ = model.produce(client, &first("cut"), SIZES[1]);
            let _ = model.delete_records(client, &first("cut"), 5);
        });
    };
    let phase = Phase { name: "DeleteRecords", act, ..RECLAMATION };
    sweep(&phase, |scratch| with_a_blob_file(scratch, "cut", 2, false));
}

/// The live records of a blob file that is almost all garbage are moved to a new one.
#[test]
fn reclamation_by_a_rewrite() {
    let expects = &[("create", ".blob"), ("unlink", ".blob")];
    let phase = Phase { name: "blob rewrite", act: |run| reclaim(run, delete_topic), expects, ..RECLAMATION };
    sweep(&phase, |scratch| with_a_blob_file(scratch, "gone", 6, true));
}

#[test]
fn shutdown() {
    let act = |run: &mut Run| {
        append(run, "plain");
        run.node.terminate();
    };
    let expects = &[("sync", ".blob"), ("write", "MANIFEST")];
    sweep(&Phase { name: "shutdown", act, expects, ..BASE }, node::stopped);
}

const START: Phase = Phase { includes_start: true, expects: &[("rename", "CURRENT")], ..BASE };

#[test]
fn recovery_after_a_kill() {
    sweep(&Phase { name: "recovery", sample: 12, ..START }, node::killed);
}

/// Expects of a stopped node what an undisturbed start of a copy serves.
fn learn(node: &mut Node, scratch: &Path, groups: &[&str]) {
    let mut copy = node.copy_to(&scratch.join("copy"));
    copy.start();
    node.model = poll(|| Model::learn(copy.parts().1, groups).map_err(|refusal| format!("{refusal:?}")));
}

/// No second fault hides the loss, makes it larger, or destroys the WAL.
#[test]
fn recovery_of_a_corrupt_wal() {
    let prepare = |scratch: &Path| {
        let mut node = node::killed(scratch);
        let flips = regions::flips(&node.data);
        let flip = flips.iter().find(|flip| flip.name() == regions::WAL_VALUE).expect("the WAL has records");
        flip.apply(&node.data);
        node.corrupt = Some(fs::read(node.data.join(&flip.file)).expect("the WAL exists"));
        learn(&mut node, scratch, &[GROUP]);
        node
    };
    sweep(
        &Phase { name: "recovery of a corrupt WAL", expects: &[("mkdir", "quarantine")], ..START },
        prepare,
    );
}

/// A node with a fixture of an older format. The model is what an undisturbed migration serves, which `stored_data`
/// compares with what was written; `offsets` is the sum of its log end offsets.
fn fixture(scratch: &Path, name: &str, groups: &[&str], offsets: i64) -> Node {
    let mut node = Node::new(scratch, Model::default());
    fs::create_dir(&node.data).expect("a directory");
    let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("data/{name}.tar.gz"));
    let unpacked = Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(&node.data).status();
    assert!(unpacked.expect("tar runs").success());
    learn(&mut node, scratch, groups);
    assert_eq!(node.model.offsets(), offsets, "{name} is not migrated whole");
    node
}

/// A migration opens RocksDB several times, and reads and writes each record. Of its reads and its replay only some are
/// covered.
const MIGRATION: Phase = Phase {
    covers: |call, file, earlier| is_change(call) && !is_append(call, file) || is_spread(earlier),
    ..START
};

/// Each point of these fixtures reads 25 MB. They are covered where they differ from the smaller ones: in the quarantine
/// and in the files that records are copied to.
const LARGE_MIGRATION: Phase = Phase {
    covers: |call, file, earlier| {
        let is_moved = file.contains("quarantine");
        let is_copy =
            is_change(call) && [".blob", ".sst", ".log"].iter().any(|suffix| file.ends_with(suffix));
        is_moved && is_change(call)
            || (is_moved || is_copy || file.contains("MANIFEST")) && is_spread(earlier)
    },
    sample: 2,
    ..START
};

const GROUPS: [&str; 3] = ["classic-group", "new-group", "manual"];

#[test]
fn migration_of_format_1() {
    sweep(&Phase { name: "format 1", ..MIGRATION }, |scratch| fixture(scratch, "format-1", &GROUPS, 1692));
}

#[test]
fn migration_of_format_2_with_an_unfinished_blob_file() {
    let phase = Phase { name: "format 2, unflushed", sample: 12, ..MIGRATION };
    sweep(&phase, |scratch| fixture(scratch, "format-2-unflushed", &[], 60));
}

#[test]
fn migration_of_format_2_killed_in_a_flush() {
    let phase = Phase { name: "format 2, killed in a flush", ..LARGE_MIGRATION };
    sweep(&phase, |scratch| fixture(scratch, "format-2-killed-in-flush", &[], 869));
}

#[test]
fn migration_of_format_2_that_its_own_version_cannot_open() {
    let phase = Phase { name: "format 2, unopenable", ..LARGE_MIGRATION };
    sweep(&phase, |scratch| fixture(scratch, "format-2-unopenable", &[], 869));
}
