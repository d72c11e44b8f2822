//! Flips a bit in the files of a single node.
//!
//! The node may serve everything, refuse to start, answer with errors, or log a loss and serve an earlier state. It never
//! serves a wrong byte, loses anything silently, or destroys a file that a repair would need.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use tempfile::TempDir;

use super::node::{self, LOSS, Node, files};
use super::points::{Point, Sweep, poll};
use super::regions::{self, Flip, is_disposable};

type Contents = BTreeMap<String, Vec<u8>>;

fn contents(data: &Path) -> Contents {
    let files = files(data).into_iter().filter(|file| !is_disposable(file));
    files.map(|file| (file.clone(), fs::read(data.join(file)).expect("the file exists"))).collect()
}

/// Checks that these files are somewhere in the data directory, unchanged.
fn assert_kept(before: &Contents, data: &Path, is_needed: impl Fn(&str) -> bool) {
    let after = contents(data);
    for (file, bytes) in before.iter().filter(|(file, _)| is_needed(file)) {
        assert!(after.values().any(|kept| kept == bytes), "{file} is destroyed; left are {:?}", after.keys());
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Outcome {
    Served,
    Errors,
    Loss,
    Refused,
}

/// Starts the node, reads everything, and kills it.
fn observe(node: &mut Node) -> Outcome {
    if let Err(exit) = node.try_start(Vec::new()) {
        assert!(exit.code == Some(1) && !exit.stderr.trim().is_empty(), "the start ends with {exit:?}");
        return Outcome::Refused;
    }
    let found = poll(|| {
        let (model, client) = node.parts();
        // A second read may take another path: through the cache, or by sendfile.
        model.compare(client);
        let found = model.compare(client);
        let is_explained = (!found.unreadable.is_empty() || !found.unavailable.is_empty())
            && node.log().lines().any(|line| line.contains("ERROR") && line.contains("damaged"));
        let is_final = found.unreadable.is_empty() && found.unavailable.is_empty() || is_explained;
        if is_final { Ok(found) } else { Err(format!("no damage is logged: {found:?}")) }
    });
    if let Some(status) = node.ended() {
        assert!(status.code().is_some_and(|code| code == 1 || code == 3), "klamm ends with {status}");
    }
    node.kill();
    if !found.lost.is_empty() {
        assert!(node.log().contains(LOSS), "lost silently: {:?}", found.lost);
        assert!(found.is_earlier_state(), "not an earlier state: {found:?}");
        return Outcome::Loss;
    }
    if found.complete().is_ok() { Outcome::Served } else { Outcome::Errors }
}

fn run(prepared: &Node, flip: &Flip, scratch: &Path) -> &'static str {
    let mut node = prepared.copy_to(scratch);
    flip.apply(&node.data);
    let before = contents(&node.data);
    let first = observe(&mut node);
    if first == Outcome::Refused {
        assert_kept(&before, &node.data, |file| file == flip.file);
        // With the bit repaired, nothing is missing.
        flip.apply(&node.data);
        node.start();
        node.expect_everything();
        return "refused";
    }
    // The first start must not have turned the damage into something that the next one overlooks.
    match first.max(observe(&mut node)) {
        Outcome::Served => "served",
        Outcome::Errors => {
            assert_kept(&before, &node.data, |file| file == flip.file);
            "answered with errors"
        }
        Outcome::Loss => {
            let has_records =
                |file: &str| [".log", ".sst", ".blob"].iter().any(|suffix| file.ends_with(suffix));
            // With an intact MANIFEST all SST files stay in use, and the running node may compact them.
            let is_live = |file: &str| file.ends_with(".sst") && flip.file.ends_with(".log");
            assert_kept(&before, &node.data, |file| {
                file == flip.file || (has_records(file) && !is_live(file))
            });
            "logged a loss"
        }
        Outcome::Refused => {
            assert_kept(&before, &node.data, |file| file == flip.file);
            "refused the second start"
        }
    }
}

fn sweep(name: &str, prepare: fn(&Path) -> Node, sample: usize) {
    let scratch = TempDir::new().expect("a temporary directory");
    let prepared = prepare(scratch.path());
    let point = |flip: Flip| {
        let name = flip.name();
        let regressions = [regions::WAL_VALUE, "blob, footer, footer checksum, bit 0"];
        Point { is_regression: regressions.contains(&name.as_str()), name, fault: flip }
    };
    let points = regions::flips(&prepared.data).into_iter().map(point).collect();
    Sweep { name: name.to_owned(), points, sample, per_core: 2 }
        .run(|flip, scratch| run(&prepared, flip, scratch));
}

#[test]
fn a_flipped_bit_after_a_kill() {
    sweep("flipped bit after a kill", node::killed, 14);
}

#[test]
fn a_flipped_bit_after_a_shutdown() {
    sweep("flipped bit after a shutdown", node::stopped, 6);
}
