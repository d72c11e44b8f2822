//! `klamm backup`: downloads the checkpoints of nodes, and verifies them.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use bytes::Bytes;
use indicatif::HumanBytes;

use crate::coverage::{self, View};
use crate::error::{BackupError, Result, at, failed};
use crate::manifest::{Checksum, Entry, FORMAT, Manifest, Node, node_directory};
use crate::pace::{Pace, Stage};
use crate::source::{self, Placement};
use crate::target::NewBackup;
use crate::wire::{Listing, Request};
use crate::{layout, merge, room};
use klamm_base::process::private;
use klamm_base::process::temporary::Temporary;
use klamm_base::types::NodeId;
use klamm_metadata::recover::Recovery;

/// Sends a request to a node, and waits for the response.
pub(crate) type Ask<'a> = &'a (dyn Fn(NodeId, Request) -> Result<Bytes> + Sync);

/// The completeness required of a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Terms {
    Complete,
    Incomplete,
    /// Anything, as the nodes may be cut off from the cluster.
    Outdated,
}

/// Checkpoint on a node, which is released when this is dropped.
struct Held<'a> {
    node: NodeId,
    listing: Listing,
    ask: Ask<'a>,
}

impl Drop for Held<'_> {
    fn drop(&mut self) {
        // Otherwise the node removes it when it is idle.
        drop((self.ask)(self.node, Request::End { checkpoint: self.listing.checkpoint }));
    }
}

/// Works on all items at once. Fails with the first error that is not an interruption, if there is one.
fn each<I: Send, T: Send>(items: Vec<I>, work: impl Fn(I) -> Result<T> + Sync) -> Result<Vec<T>> {
    let mut results: Vec<_> = thread::scope(|scope| {
        let threads: Vec<_> = items.into_iter().map(|item| scope.spawn(|| work(item))).collect();
        threads
            .into_iter()
            .map(|one| one.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
            .collect()
    });
    results.sort_by_key(|result| matches!(result, Err(BackupError::Interrupted)));
    results.into_iter().collect()
}

/// Makes the checkpoints, as close together in time as possible.
fn hold<'a>(nodes: &[NodeId], ask: Ask<'a>) -> Result<Vec<Held<'a>>> {
    each(nodes.to_vec(), |node| {
        let listing = serde_json::from_slice(&ask(node, Request::Begin)?).or_else(|error| {
            failed(format!("node {node} sent an invalid listing ({error}): use its version of klamm"))
        })?;
        let held = Held { node, listing, ask };
        match held.listing.files.iter().find(|(path, _)| !layout::is_valid(path)) {
            Some((path, _)) => {
                failed(format!("node {node} lists the unknown file {path:?}: use its version of klamm"))
            }
            None => Ok(held),
        }
    })
}

fn describe(held: &[Held<'_>]) -> String {
    let line = |Held { node, listing, .. }: &Held<'_>| {
        let (files, bytes) = (listing.files.len(), HumanBytes(listing.bytes()));
        format!("Node {node} of cluster {}: {files} files, {bytes}.\n", listing.cluster_id)
    };
    held.iter().map(line).collect()
}

/// Checks that the checkpoints fit into the directory and into TMPDIR. Returns their size, and a directory in TMPDIR.
fn prepare(directory: &Path, held: &[Held<'_>]) -> Result<(u64, Temporary)> {
    let bytes = held.iter().fold(0, |sum, one| one.listing.bytes().saturating_add(sum));
    room::check(directory, &NewBackup::check(directory)?, bytes)?;
    let files = held.iter().flat_map(|one| &one.listing.files).map(|(path, bytes)| (path.as_str(), *bytes));
    Ok((bytes, room::scratch(&std::env::temp_dir(), files)?))
}

/// Checks the directories and the permission, and describes what a backup would have.
pub(crate) fn dry_run(directory: &Path, nodes: &[NodeId], ask: Ask<'_>) -> Result<String> {
    NewBackup::check(directory)?;
    let held = hold(nodes, ask)?;
    prepare(directory, &held)?;
    Ok(describe(&held))
}

/// Backs up these nodes, and describes what the backup has.
pub(crate) fn run(
    directory: &Path,
    nodes: &[NodeId],
    terms: Terms,
    ask: Ask<'_>,
    pace: Pace<'_>,
) -> Result<String> {
    NewBackup::check(directory)?;
    let created = format!("{:.0}", jiff::Timestamp::now());
    let held = hold(nodes, ask)?;
    let Some(first) = held.first() else { return failed("the cluster has no live broker".to_owned()) };
    let (cluster_id, description) = (first.listing.cluster_id.clone(), describe(&held));
    let (bytes, scratch) = prepare(directory, &held)?;
    let target = NewBackup::begin(directory)?;
    let has_failed = AtomicBool::new(false);
    let is_interrupted = || has_failed.load(Ordering::Relaxed) || (pace.is_interrupted)();
    let stage = Pace { is_interrupted: &is_interrupted, ..pace }.stage("copied", bytes);
    let nodes = each(held, |held| {
        download(&held, directory, &stage).inspect_err(|_| has_failed.store(true, Ordering::Relaxed))
    })?;
    drop(stage);
    let mut manifest = Manifest { format: FORMAT, cluster_id, created, nodes };
    let mut opened = BTreeMap::new();
    for node in &mut manifest.nodes {
        let recovery = verify(directory, &manifest.cluster_id, node, scratch.path(), pace)?;
        node.is_outdated = terms == Terms::Outdated;
        node.metadata_end = (recovery.original_image().epoch, recovery.original_image().offset);
        opened.insert(node.id, recovery);
    }
    let gaps = gaps(&manifest, opened)?;
    let shown = directory.display();
    if !gaps.is_empty() && terms == Terms::Complete {
        return failed(format!(
            "{gaps}The backup in {shown} stays unfinished. Run it again with all nodes, when replicas are in sync and none \
             is moving, or accept the loss with --allow-incomplete."
        ));
    }
    pace.check()?;
    target.finish(&manifest)?;
    let state = if gaps.is_empty() && terms != Terms::Outdated {
        "complete and verified"
    } else {
        "verified, but INCOMPLETE"
    };
    Ok(format!("{description}{gaps}The backup in {shown} is {state}."))
}

/// Names the partitions that a restore would not bring back completely.
fn gaps(manifest: &Manifest, mut opened: BTreeMap<NodeId, Recovery>) -> Result<String> {
    let nodes = manifest.newest_first();
    let opened: Vec<_> = nodes.iter().filter_map(|node| opened.remove(&node.id)).collect();
    let views = View::all(&nodes, &opened)?;
    let Some(newest) = views.first() else { return Ok(String::new()) };
    let chosen = merge::choose(newest.image, views.iter().map(|view| view.logs));
    Ok(coverage::gaps(&coverage::describe(newest.image, &chosen, &views)))
}

fn download(held: &Held<'_>, backup: &Path, stage: &Stage<'_>) -> Result<Node> {
    let Held { node, listing: Listing { checkpoint, metadata_offset, topic_defaults, files, .. }, ask } =
        held;
    let directory = node_directory(backup, *node);
    layout::create(&directory).map_err(at(&directory))?;
    let mut entries = Vec::new();
    for (index, (name, size)) in files.iter().enumerate() {
        let path = directory.join(name);
        let mut file = private::create_file(&path).map_err(at(&path))?;
        let (mut checksum, mut position) = (Checksum::new(), 0);
        while position < *size {
            let bytes = stage.chunk_bytes().min(size - position);
            let chunk = ask(*node, Request::Read { checkpoint: *checkpoint, file: index, position, bytes })?;
            if chunk.len() as u64 != bytes {
                return failed(format!(
                    "node {node} sent {} bytes of {name} instead of {bytes}",
                    chunk.len()
                ));
            }
            checksum.add(&chunk);
            file.write_all(&chunk).map_err(at(&path))?;
            position += bytes;
            stage.advance(bytes)?;
        }
        file.sync_all().map_err(at(&path))?;
        entries.push(Entry { path: name.clone(), bytes: *size, sha256: checksum.text() });
    }
    layout::sync(&directory).map_err(at(&directory))?;
    Ok(Node {
        id: *node,
        metadata_offset: *metadata_offset,
        metadata_end: (0, 0),
        is_outdated: false,
        topic_defaults: topic_defaults.clone(),
        files: entries,
    })
}

/// Opens a downloaded checkpoint as a restore does, and reads every value. RocksDB's checksums are as old as the data, so
/// they also reveal corruption on the node's disk.
fn verify(backup: &Path, cluster_id: &str, node: &Node, scratch: &Path, pace: Pace<'_>) -> Result<Recovery> {
    let placed = node_directory(scratch, node.id);
    source::place(backup, node, &placed, Placement::Link, &pace.stage("read back", node.bytes()))?;
    let checked = source::open(&placed, backup, cluster_id, node).and_then(|recovery| {
        let stage = pace.stage("verified", node.bytes());
        recovery.logs().store().verify(|bytes| stage.advance(bytes as u64))?;
        Ok(recovery)
    });
    match checked {
        Err(error @ (BackupError::Storage(_) | BackupError::Failed(_))) => failed(format!(
            "the copy of node {} fails verification: {error}\nCheck that node's disk, or back up other nodes with --node if they have all its partitions",
            node.id
        )),
        other => other,
    }
}
