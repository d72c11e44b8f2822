//! The manifest of a backup: its files with their checksums.

use std::collections::{BTreeMap, BTreeSet};

use ring::digest;
use serde::{Deserialize, Serialize};

use crate::coverage::{self, Census};
use crate::error::{Result, damaged, failed};
use crate::layout::{self, LAST_COMMIT, SNAPSHOTS, STORE};
use crate::lineage::SeriesWriter;
use crate::offloaded::Offloaded;
use klamm_base::types::{NodeId, Offset, TimestampMs};
use klamm_config::meta_properties;
use klamm_protocol::batch::BatchView;
use klamm_storage::FileCheck;

/// Format 1 is a directory with one backup, whose files are in `node-ID/`.
pub(crate) const FORMAT: u32 = 2;
/// Directory of the files of format 2.
pub(crate) const FILES: &str = "files";
/// Suffix of [`ManifestFile::corruption_marker`].
pub(crate) const CORRUPT: &str = ".corrupt";
/// Topics by which a cluster is recognized. Those of the coordinators come first, as they stay.
pub(crate) const IDENTITIES_MAX: usize = 100;
const NODE_PREFIX: &str = "node-";
const ID_FORMAT: &str = "%Y%m%dT%H%M%SZ";

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(expecting = "struct Manifest")]
pub(crate) struct BackupManifest {
    pub format: u32,
    pub cluster_id: String,
    /// Time of the checkpoints, in RFC 3339.
    pub created: String,
    /// True if it lacks partitions or their latest records. Format 1 does not say.
    #[serde(default)]
    pub is_incomplete: bool,
    /// True if the checkpoints are known to be one point in time.
    #[serde(default)]
    pub is_consistent: bool,
    /// Ids of directories and topics. Unlike its own id, they tell a cluster from a new one with the same configuration.
    #[serde(default)]
    pub identities: BTreeSet<String>,
    /// Ids of all topics by their names. Earlier releases do not record them.
    #[serde(default)]
    pub topics: Option<BTreeMap<String, String>>,
    #[serde(default)]
    pub writer: SeriesWriter,
    /// True if the command of an earlier release has written it, which records no writer.
    #[serde(skip)]
    pub lacks_writer: bool,
    /// Lines that name what an incomplete backup lacks.
    #[serde(default)]
    pub gaps: String,
    /// Location of tiered storage, if the backup needs it.
    #[serde(default)]
    pub remote: Option<String>,
    #[serde(default)]
    pub offloaded: Vec<Offloaded>,
    /// See [`Census::hides_offloaded`].
    #[serde(default)]
    pub hides_offloaded: bool,
    pub nodes: Vec<NodeManifest>,
}

/// Checkpoint of one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(expecting = "struct Node")]
pub(crate) struct NodeManifest {
    pub id: NodeId,
    /// Offset up to which the node had applied the metadata log before its checkpoint began.
    pub metadata_offset: Offset,
    /// True if the quorum did not confirm that any copied node had its metadata. The node may then have left any ISR.
    #[serde(default)]
    pub is_outdated: bool,
    /// The node's defaults for topics, as broker keys.
    #[serde(default)]
    pub topic_defaults: BTreeMap<String, String>,
    /// True if the node served a schema registry.
    #[serde(default)]
    pub has_registry: bool,
    pub files: Vec<ManifestFile>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(expecting = "struct Entry")]
pub(crate) struct ManifestFile {
    /// Path in the node's directory.
    pub path: String,
    pub bytes: u64,
    pub sha256: String,
    /// Name of its copy in the repository.
    #[serde(default)]
    pub object: String,
    /// Directory id and modification time of an immutable file. Its path is not unique, as a node that is started from an
    /// older copy of its directory reuses file numbers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<String>,
    /// True if the checksums inside the file match too. `sha256` cannot tell of corruption before the upload.
    #[serde(default)]
    pub is_checked: bool,
}

/// Returns the check of the checksums inside a node's file, if it has any.
pub(crate) fn inner_check(path: &str) -> Option<FileCheck> {
    match path.split_once('/')? {
        (STORE, name) => FileCheck::of(name),
        (SNAPSHOTS, _) => Some(FileCheck::whole(|file| {
            BatchView::all(&file.to_vec().into()).all(|batch| batch.is_ok_and(|batch| batch.crc_matches()))
        })),
        _ => None,
    }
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
        hex::encode(self.0.finish())
    }
}

/// Id of the backup of a time, in seconds. Ids sort like their times.
pub(crate) fn id_at(second: i64) -> String {
    jiff::Timestamp::from_second(second).unwrap_or_default().strftime(ID_FORMAT).to_string()
}

/// Time of the id with which a name begins.
pub(crate) fn second_of(name: &str) -> Option<i64> {
    let time = jiff::civil::DateTime::strptime(ID_FORMAT, name.get(..id_at(0).len())?).ok()?;
    Some(jiff::tz::Offset::UTC.to_timestamp(time).ok()?.as_second())
}

pub(crate) fn node_directory(id: NodeId) -> String {
    format!("{NODE_PREFIX}{id}")
}

/// Id of the node that a directory of this name belongs to.
pub(crate) fn node_of(name: &str) -> Option<NodeId> {
    name.strip_prefix(NODE_PREFIX)?.parse().ok()
}

/// True for the name of a file that a backup of format 2 has written.
pub(crate) fn is_object(name: &str) -> bool {
    let name = name.strip_prefix(FILES).and_then(|rest| rest.strip_prefix('/'));
    name.is_some_and(|name| layout::is_plain(name) && second_of(name).is_some())
}

impl ManifestFile {
    /// Time of the backup that has uploaded the copy. `None` in format 1.
    pub fn upload_second(&self) -> Option<i64> {
        second_of(self.object.strip_prefix(FILES)?.strip_prefix('/')?)
    }

    /// Name of the empty object by which a verification marks the copy as corrupt.
    pub fn corruption_marker(&self) -> String {
        format!("{}{CORRUPT}", self.object)
    }

    /// Returns what is wrong with the copy, as far as the sizes of the repository's objects tell.
    pub fn size_problem(&self, sizes: &BTreeMap<String, u64>) -> Option<String> {
        match sizes.get(&self.object) {
            Some(found) if *found == self.bytes => None,
            Some(found) => Some(format!("has {found} bytes instead of {}", self.bytes)),
            None => Some("is missing".to_owned()),
        }
    }

    /// True unless the copy is missing, has the wrong size, or is marked as corrupt.
    pub fn seems_intact(&self, sizes: &BTreeMap<String, u64>) -> bool {
        self.size_problem(sizes).is_none() && !sizes.contains_key(&self.corruption_marker())
    }
}

impl NodeManifest {
    pub fn bytes(&self) -> u64 {
        self.files.iter().fold(0, |sum, file| sum.saturating_add(file.bytes))
    }
}

impl BackupManifest {
    /// Records what the checkpoints with these censuses have and lack.
    pub fn describe(&mut self, censuses: &[Census]) {
        let all = Vec::from_iter(censuses);
        let Some(newest) = coverage::newest(&all) else { return };

        self.gaps = newest.gaps(&all);
        self.offloaded = newest.offloaded(&all);
        self.hides_offloaded = censuses.iter().any(Census::hides_offloaded);
        self.is_incomplete |= !self.gaps.is_empty();
        self.topics = Some(newest.topics.iter().map(|(id, (name, _))| (name.clone(), id.clone())).collect());
        let topics = censuses.iter().flat_map(|census| &census.topics);
        let topics: BTreeSet<_> = topics.map(|(id, (name, _))| (!name.starts_with('_'), id)).collect();
        let topics = topics.into_iter().take(IDENTITIES_MAX).map(|(_, id)| id);
        self.identities = censuses.iter().map(|census| &census.directory_id).chain(topics).cloned().collect();
    }

    pub fn files(&self) -> impl Iterator<Item = &ManifestFile> {
        self.nodes.iter().flat_map(|node| &node.files)
    }

    pub fn bytes(&self) -> u64 {
        self.nodes.iter().fold(0, |sum, node| sum.saturating_add(node.bytes()))
    }

    /// Ids of the data directories that it has copied.
    pub fn directories(&self) -> BTreeSet<String> {
        self.files().filter_map(|file| Some(file.origin.as_ref()?.split_once(' ')?.0.to_owned())).collect()
    }

    /// Id of a backup of format 2. Each has files of its own, which are named after it.
    pub fn id(&self) -> Option<String> {
        self.files().filter_map(ManifestFile::upload_second).max().map(id_at)
    }

    pub fn created_ms(&self) -> TimestampMs {
        self.created.parse().map_or(0, jiff::Timestamp::as_millisecond)
    }

    /// Reads and checks a manifest. Errors call it `name`.
    pub fn parse(name: &str, text: &[u8]) -> Result<Self> {
        #[derive(Deserialize)]
        struct Versioned {
            format: u32,
            writer: Option<serde::de::IgnoredAny>,
        }

        let text = text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text);
        let invalid = |error: serde_json::Error| damaged(name, &format!("is invalid ({error})"));
        let Versioned { format, writer } = serde_json::from_slice(text).map_err(invalid)?;
        if !(1..=FORMAT).contains(&format) {
            return failed(format!(
                "{name} has format {format}, and this klamm reads format {FORMAT}: upgrade klamm"
            ));
        }

        let mut manifest: Self = serde_json::from_slice(text).map_err(invalid)?;
        manifest.lacks_writer = writer.is_none();
        let ids: BTreeSet<_> = manifest.nodes.iter().map(|node| node.id).collect();
        if ids.is_empty() || ids.len() < manifest.nodes.len() {
            return Err(damaged(name, "lists no node, or one twice"));
        }

        for node in &mut manifest.nodes {
            for file in &mut node.files {
                if format == 1 {
                    file.object = format!("{}/{}", node_directory(node.id), file.path);
                }
                if !layout::is_valid(&file.path) || !(format == 1 || is_object(&file.object)) {
                    return Err(damaged(name, &format!("has an invalid path for {:?}", file.path)));
                }
            }

            let mut required = [meta_properties::FILE, LAST_COMMIT, "store/CURRENT"].into_iter();
            if let Some(path) = required.find(|path| node.files.iter().all(|file| file.path != *path)) {
                return Err(damaged(name, &format!("lacks {path} of node {}", node.id)));
            }
        }
        Ok(manifest)
    }
}
