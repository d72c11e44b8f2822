//! Opens and verifies the checkpoints in a backup.

use std::fs;
use std::io::Write as _;
use std::path::Path;

use crate::coverage::Census;
use crate::error::{BackupError, Result, at, damaged};
use crate::manifest::{Checksum, Entry, Manifest, Node, node_directory};
use crate::pace::{Pace, Stage};
use crate::repository::Repository;
use crate::{layout, parallel, room};
use klamm_base::process::private;
use klamm_base::process::temporary::Temporary;
use klamm_config::cluster::Controllers;
use klamm_metadata::recover::Recovery;

/// Chunks in one request to the object store.
const RANGE_CHUNKS: u64 = 4;

/// How a checkpoint becomes a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Placement {
    /// All files are copied durably.
    Lasting,
    /// Local files that RocksDB never changes are linked, which needs little space.
    Temporary,
}

/// Makes a directory in TMPDIR with room for these checkpoints.
pub(crate) fn scratch<'a>(
    repository: &Repository,
    nodes: impl Iterator<Item = &'a Node>,
) -> Result<Temporary> {
    // An opened checkpoint has a copy of its WAL, and the files that RocksDB flushes from it.
    let copies = |file: &Entry| {
        if layout::is_immutable(&file.path) { repository.directory.is_none().into() } else { 2 }
    };
    let sizes = nodes.flat_map(|node| &node.files).map(|file| file.bytes.saturating_mul(copies(file)));
    room::scratch(&std::env::temp_dir(), sizes.fold(0, u64::saturating_add))
}

/// Makes `to` a data directory with a node's checkpoint. Returns the files that do not match their checksums.
pub(crate) fn fetch<'a>(
    repository: &Repository,
    node: &'a Node,
    (to, placement): (&Path, Placement),
    stage: &Stage<'_>,
) -> Result<Vec<&'a Entry>> {
    layout::create(to).map_err(at(to))?;
    let are_intact = parallel::map(node.files.iter().collect(), parallel::TRANSFERS, |entry| {
        let to = to.join(&entry.path);
        let is_linked = placement == Placement::Temporary && layout::is_immutable(&entry.path);
        if let Some(directory) = repository.directory.as_ref().filter(|_| is_linked) {
            let from = std::path::absolute(directory.join(&entry.object)).map_err(at(directory))?;
            #[expect(deprecated, reason = "its replacement is specific to the operating system")]
            fs::soft_link(from, &to).map_err(at(&to))?;
            return read(repository, entry, stage, |_| Ok(()));
        }
        let mut file = private::create_file(&to).map_err(at(&to))?;
        let is_intact = read(repository, entry, stage, |chunk| file.write_all(chunk).map_err(at(&to)))?;
        if placement == Placement::Lasting {
            file.sync_all().map_err(at(&to))?;
        }
        Ok(is_intact)
    })?;
    layout::sync(to).map_err(at(to))?;
    Ok(node
        .files
        .iter()
        .zip(are_intact)
        .filter_map(|(file, is_intact)| (!is_intact).then_some(file))
        .collect())
}

/// Fails if there is a corrupt file. `advice` is for the backups of a cluster that still runs.
pub(crate) fn refuse_corrupt(repository: &Repository, corrupt: &[&Entry], advice: &str) -> Result<()> {
    let Some((first, others)) = corrupt.split_first() else { return Ok(()) };
    let others =
        if others.is_empty() { String::new() } else { format!(", nor do {} more files", others.len()) };
    Err(damaged(&repository.show(&first.object), &format!("does not match its checksum{others}. {advice}")))
}

/// Opens a fetched checkpoint.
pub(crate) fn open(repository: &Repository, cluster_id: &str, node: &Node, to: &Path) -> Result<Recovery> {
    let recovery = Recovery::examine(to, &Controllers::ThisNode)?;
    let (store, shown) = (recovery.logs().store(), format!("node {} in {}", node.id, repository.shown));
    let found = store.properties();
    if (found.node_id, found.cluster_id.as_str()) != (node.id, cluster_id) {
        return Err(damaged(
            &shown,
            &format!("belongs to node {} of cluster {}", found.node_id, found.cluster_id),
        ));
    }
    if store.has_lost_synced_writes() {
        return Err(damaged(&shown, "lacks acknowledged writes"));
    }
    Ok(recovery)
}

/// Returns true if the file matches its checksum.
fn read(
    repository: &Repository,
    entry: &Entry,
    stage: &Stage<'_>,
    mut visit: impl FnMut(&[u8]) -> Result<()>,
) -> Result<bool> {
    let (mut checksum, mut position) = (Checksum::new(), 0);
    while position < entry.bytes {
        let end = entry.bytes.min(position + stage.chunk_bytes() * RANGE_CHUNKS);
        let chunk =
            repository.runtime.block_on(repository.bucket()?.get_range(&entry.object, position..end))?;
        checksum.add(&chunk);
        visit(&chunk)?;
        stage.advance(end - position)?;
        position = end;
    }
    Ok(checksum.text().eq_ignore_ascii_case(&entry.sha256))
}

/// Opens each checkpoint as a restore does, and reads every value. RocksDB's checksums are as old as the data, so they also
/// reveal corruption on the node's disk.
pub(crate) fn verify_and_mark_corrupt(
    repository: &Repository,
    manifest: &Manifest,
    pace: Pace<'_>,
) -> Result<Vec<Census>> {
    repository.check_files(manifest)?;
    let of_node = |node: &Node| {
        let scratch = scratch(repository, [node].into_iter())?;
        let to = scratch.path().join(node_directory(node.id));
        let corrupt =
            fetch(repository, node, (&to, Placement::Temporary), &pace.stage("read back", node.bytes()))?;
        // Read-only credentials suffice for a verification.
        let advice = match repository.mark_corrupt(&node.files, &corrupt) {
            Ok(()) => "Run klamm backup now: it does not reuse corrupt files".to_owned(),
            Err(error) => {
                format!("Delete it, or later backups reuse it, as it could not be marked ({error})")
            }
        };
        refuse_corrupt(repository, &corrupt, &advice)?;
        let opened = open(repository, &manifest.cluster_id, node, &to)?;
        let stage = pace.stage("verified", node.bytes());
        opened.logs().store().verify(|bytes| stage.advance(bytes as u64))?;
        Ok(Census::of_checkpoint(node, &opened)?)
    };
    let explained = |node: &Node| match of_node(node) {
        Err(BackupError::Storage(error)) => Err(BackupError::Failed(format!(
            "the copy of node {} fails verification: {error}\nCheck that node's disk, and back up to a new location",
            node.id
        ))),
        other => other,
    };
    // The corrupt files of later nodes must be marked too.
    let mut results = Vec::new();
    for node in &manifest.nodes {
        pace.check()?;
        results.push(explained(node));
    }
    results.into_iter().collect()
}
