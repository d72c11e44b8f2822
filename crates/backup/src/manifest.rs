//! `manifest.json`: the files of a backup with their checksums.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use ring::digest;
use serde::{Deserialize, Serialize};

use crate::error::{Result, at, damaged, failed};
use crate::layout::{self, LAST_COMMIT};
use klamm_base::types::{LeaderEpoch, NodeId, Offset};
use klamm_config::meta_properties;

pub(crate) const FILE: &str = "manifest.json";
/// Name of the manifest until the backup is complete.
pub(crate) const UNFINISHED: &str = "backup.unfinished";
pub(crate) const FORMAT: u32 = 1;
const NODE_PREFIX: &str = "node-";
/// Enough for more than a million files.
const BYTES_MAX: u64 = 256 << 20;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Manifest {
    pub format: u32,
    pub cluster_id: String,
    /// Time of the checkpoints, in RFC 3339.
    pub created: String,
    pub nodes: Vec<Node>,
}

/// Checkpoint of one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Node {
    pub id: NodeId,
    /// Offset up to which the node had applied the metadata log before its checkpoint began.
    pub metadata_offset: Offset,
    /// Epoch and offset of the last metadata record in the checkpoint, which may be much later. Verification finds them.
    #[serde(default)]
    pub metadata_end: (LeaderEpoch, Offset),
    /// True if the quorum did not confirm that any copied node had its metadata. The node may then have left any ISR.
    #[serde(default)]
    pub is_outdated: bool,
    /// The node's defaults for topics, as broker keys.
    #[serde(default)]
    pub topic_defaults: BTreeMap<String, String>,
    pub files: Vec<Entry>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Entry {
    /// Path in the node's directory.
    pub path: String,
    pub bytes: u64,
    pub sha256: String,
}

/// Checksum of a file.
pub(crate) struct Checksum(digest::Context);

impl Checksum {
    pub fn new() -> Self {
        Self(digest::Context::new(&digest::SHA256))
    }

    pub fn add(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    pub fn text(self) -> String {
        self.0.finish().as_ref().iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().concat()
    }
}

pub(crate) fn node_directory(backup: &Path, id: NodeId) -> PathBuf {
    backup.join(format!("{NODE_PREFIX}{id}"))
}

/// Id of the node that a directory of this name belongs to.
pub(crate) fn node_of(name: &str) -> Option<NodeId> {
    name.strip_prefix(NODE_PREFIX)?.parse().ok()
}

impl Node {
    pub fn bytes(&self) -> u64 {
        self.files.iter().fold(0, |sum, file| sum.saturating_add(file.bytes))
    }

    /// Checks that the node's directory has exactly these files, with these sizes.
    fn check_files(&self, backup: &Path) -> Result<()> {
        let directory = node_directory(backup, self.id);
        let mut unlisted: BTreeSet<_> =
            layout::paths(&directory).map_err(at(&directory))?.into_iter().collect();
        for Entry { path, bytes, .. } in &self.files {
            if !layout::is_valid(path) {
                return Err(damaged(&backup.join(FILE), &format!("has the invalid path {path:?}")));
            }
            let file = directory.join(path);
            if !unlisted.remove(path) {
                return Err(damaged(&file, "is missing"));
            }
            let found = file.metadata().map_err(at(&file))?.len();
            if found != *bytes {
                return Err(damaged(&file, &format!("has {found} bytes instead of {bytes}")));
            }
        }
        let mut required = [meta_properties::FILE, LAST_COMMIT, "store/CURRENT"].into_iter();
        match (unlisted.first(), required.find(|path| self.files.iter().all(|file| file.path != *path))) {
            (Some(path), _) => Err(damaged(&directory.join(path), "is not in the manifest")),
            (None, Some(path)) => Err(damaged(&directory.join(path), "is missing")),
            (None, None) => Ok(()),
        }
    }
}

impl Manifest {
    /// The nodes, beginning with the one that is restored.
    pub fn newest_first(&self) -> Vec<&Node> {
        let mut nodes: Vec<_> = self.nodes.iter().collect();
        nodes.sort_by_key(|node| std::cmp::Reverse((node.metadata_end, node.metadata_offset)));
        nodes
    }

    /// Reads the manifest of a backup, and checks the names and sizes of all files.
    pub fn read(backup: &Path) -> Result<Self> {
        let (path, shown) = (backup.join(FILE), backup.display());
        let mut text = Vec::new();
        match File::open(&path).and_then(|file| file.take(BYTES_MAX).read_to_end(&mut text)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound && backup.join(UNFINISHED).exists() => {
                return failed(format!("the backup in {shown} is unfinished: run klamm backup again"));
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return failed(format!("{shown} has no {FILE}: name a directory that klamm backup wrote"));
            }
            read => read.map_err(at(&path))?,
        };
        let manifest = Self::parse(&path, text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&text))?;
        let mut unlisted: BTreeSet<_> =
            layout::names(backup).map_err(at(backup))?.iter().filter_map(|name| node_of(name)).collect();
        for node in &manifest.nodes {
            if !unlisted.remove(&node.id) {
                return Err(damaged(&node_directory(backup, node.id), "is missing"));
            }
            node.check_files(backup)?;
        }
        match unlisted.first() {
            Some(id) => Err(damaged(&node_directory(backup, *id), "is not in the manifest")),
            None => Ok(manifest),
        }
    }

    fn parse(path: &Path, text: &[u8]) -> Result<Self> {
        #[derive(Deserialize)]
        struct Versioned {
            format: u32,
        }

        let invalid = |error: serde_json::Error| damaged(path, &format!("is invalid ({error})"));
        let Versioned { format } = serde_json::from_slice(text).map_err(invalid)?;
        if format != FORMAT {
            let shown = path.display();
            return failed(format!(
                "{shown} has format {format}, and this klamm reads format {FORMAT}: upgrade klamm"
            ));
        }
        serde_json::from_slice(text).map_err(invalid)
    }
}
