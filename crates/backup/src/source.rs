//! Opens the checkpoints in a backup, which is only read.

use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::path::Path;

use crate::error::{Result, at, damaged};
use crate::layout;
use crate::manifest::{Checksum, Entry, Node, node_directory};
use crate::pace::Stage;
use klamm_base::process::private;
use klamm_config::cluster::Controllers;
use klamm_metadata::recover::Recovery;

/// How a checkpoint becomes a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Placement {
    /// All files are copied durably.
    Copy,
    /// Files that RocksDB never changes are linked, which needs little space.
    Link,
}

/// Makes `to` a data directory with a node's checkpoint, and verifies the checksum of every file.
pub(crate) fn place(
    backup: &Path,
    node: &Node,
    to: &Path,
    placement: Placement,
    stage: &Stage<'_>,
) -> Result<()> {
    let directory = std::path::absolute(node_directory(backup, node.id)).map_err(at(backup))?;
    layout::create(to).map_err(at(to))?;
    for entry in &node.files {
        let (from, to) = (directory.join(&entry.path), to.join(&entry.path));
        if placement == Placement::Link && layout::is_immutable(&entry.path) {
            read(&from, entry, stage, |_| Ok(()))?;
            #[expect(deprecated, reason = "its replacement is specific to the operating system")]
            fs::soft_link(&from, &to).map_err(at(&to))?;
            continue;
        }
        let mut file = private::create_file(&to).map_err(at(&to))?;
        read(&from, entry, stage, |chunk| file.write_all(chunk).map_err(at(&to)))?;
        if placement == Placement::Copy {
            file.sync_all().map_err(at(&to))?;
        }
    }
    layout::sync(to).map_err(at(to))
}

fn read(
    path: &Path,
    entry: &Entry,
    stage: &Stage<'_>,
    mut visit: impl FnMut(&[u8]) -> Result<()>,
) -> Result<()> {
    let file = File::open(path).map_err(at(path))?;
    let (mut checksum, mut chunk) = (Checksum::new(), Vec::new());
    let mut left = entry.bytes;
    while left > 0 {
        let bytes = left.min(stage.chunk_bytes());
        chunk.clear();
        (&file).take(bytes).read_to_end(&mut chunk).map_err(at(path))?;
        checksum.add(&chunk);
        visit(&chunk)?;
        stage.advance(bytes)?;
        left -= bytes;
    }
    let is_intact = checksum.text().eq_ignore_ascii_case(&entry.sha256);
    if is_intact { Ok(()) } else { Err(damaged(path, "does not match its checksum")) }
}

/// Opens a placed checkpoint, and checks that it is this node's and has every commit.
pub(crate) fn open(placed: &Path, backup: &Path, cluster_id: &str, node: &Node) -> Result<Recovery> {
    let recovery = Recovery::examine(placed, &Controllers::ThisNode)?;
    let (store, directory) = (recovery.logs().store(), node_directory(backup, node.id));
    let found = store.properties();
    if (found.node_id, found.cluster_id.as_str()) != (node.id, cluster_id) {
        let problem = format!("belongs to node {} of cluster {}", found.node_id, found.cluster_id);
        return Err(damaged(&directory, &problem));
    }
    if store.has_lost_synced_writes() {
        return Err(damaged(&directory, "lacks acknowledged writes"));
    }
    Ok(recovery)
}
