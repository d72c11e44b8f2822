//! Requests for a node's checkpoint. They are JSON in a tagged field of DescribeCluster, so they have the TLS and the login
//! of the Kafka port. They contain no paths.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::coverage::Census;
use crate::error::{Result, failed};
use crate::lineage::Lineage;
use klamm_base::types::{NodeId, Offset};
use klamm_config::dynamic::{BACKUP_DAMAGE, FIRST_BACKUP_ATTEMPT, LAST_BACKUP};
use klamm_metadata::MetadataImage;

/// Tag of the field in the request and in the response. Apache Kafka numbers its tags from 0.
pub const TAG: u16 = klamm_protocol::tags::BACKUP;
/// Largest part of a file in one response.
pub(crate) const CHUNK_BYTES: u64 = 1 << 20;
const REQUEST_BYTES_MAX: usize = 1 << 10;

/// Sends a request to a node, and waits for the response.
pub(crate) type Ask<'a> = &'a (dyn Fn(NodeId, BackupRequest) -> Result<Bytes> + Sync);

/// Request of `klamm backup` to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum BackupRequest {
    /// Reports that a run begins. The response is empty.
    Attempt,
    /// Flushes, so that a checkpoint has a short WAL, which no other backup can share. The response is true.
    Flush,
    /// Withholds the acknowledgements of writes. The response is true if the in-sync replicas have all earlier ones.
    Pause { pause: u64 },
    /// Ends a pause. The response is false if it had ended before.
    Resume { pause: u64 },
    /// Makes a checkpoint. The response is its [`Listing`].
    Begin,
    /// Reads a part of a file, by its index in the listing. The response is the bytes.
    Read { checkpoint: u64, file: usize, position: u64, bytes: u64 },
    /// Reads the next values of the store, which checks them. The response is their size, and 0 after the last.
    Verify { checkpoint: u64, bytes: u64 },
    /// Removes the checkpoint. The response is empty.
    End { checkpoint: u64 },
    /// Reports a complete backup, whose checkpoints have this age. The response is empty.
    Complete { age_ms: u64 },
    /// Reports that a run has found damage in its repository. The response is empty.
    Damage,
}

impl BackupRequest {
    pub fn parse(field: &[u8]) -> Option<Self> {
        (field.len() <= REQUEST_BYTES_MAX).then(|| serde_json::from_slice(field).ok()).flatten()
    }

    /// Sends a request whose response is JSON.
    pub fn send<T: DeserializeOwned>(self, node: NodeId, ask: Ask<'_>) -> Result<T> {
        serde_json::from_slice(&ask(node, self)?).or_else(|error| {
            failed(format!("node {node} sent an invalid response ({error}): use its version of klamm"))
        })
    }
}

/// If the request reports an event whose time has to be recorded, returns its key and its age in milliseconds.
pub fn reported_event(field: &[u8], image: &MetadataImage) -> Option<(&'static str, i64)> {
    let request = BackupRequest::parse(field)?;
    if let BackupRequest::Complete { age_ms } = request {
        return Some((LAST_BACKUP, age_ms.try_into().ok()?));
    }
    if request == BackupRequest::Damage {
        return Some((BACKUP_DAMAGE, 0));
    }
    (request == BackupRequest::Attempt && !image.has_backups()).then_some((FIRST_BACKUP_ATTEMPT, 0))
}

/// Contents of a checkpoint.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Listing {
    pub checkpoint: u64,
    pub cluster_id: String,
    /// Offset up to which the node had applied the metadata log.
    pub metadata_offset: Offset,
    /// The node's defaults for topics, as broker keys. Its configuration file is not in a checkpoint.
    pub topic_defaults: BTreeMap<String, String>,
    /// True if the node serves a schema registry, which may not have created its topic yet.
    pub has_registry: bool,
    /// Paths in a data directory, with their sizes.
    pub files: Vec<(String, u64)>,
    /// For each immutable file, its [origin](crate::manifest::ManifestFile::origin).
    pub origins: BTreeMap<String, String>,
    pub census: Census,
    pub lineage: Lineage,
    /// The node's `--remote`, with an absolute path for a directory.
    pub remote: Option<String>,
    /// True if RocksDB could not make hard links, and has copied the files.
    pub is_copied: bool,
}

impl Listing {
    pub fn bytes(&self) -> u64 {
        self.files.iter().fold(0, |sum, (_, bytes)| sum.saturating_add(*bytes))
    }
}
