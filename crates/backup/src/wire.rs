//! Requests for a node's checkpoint. They are JSON in a tagged field of DescribeCluster, so they have the TLS and the login
//! of the Kafka port. They contain no paths.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use klamm_base::types::Offset;

/// Tag of the field in the request and in the response. Apache Kafka numbers its tags from 0.
pub const TAG: u16 = klamm_protocol::tags::BACKUP;
/// Largest part of a file in one response.
pub(crate) const CHUNK_BYTES: u64 = 1 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum Request {
    /// Makes a checkpoint. The response is its [`Listing`].
    Begin,
    /// Reads a part of a file, by its index in the listing. The response is the bytes.
    Read { checkpoint: u64, file: usize, position: u64, bytes: u64 },
    /// Removes the checkpoint. The response is empty.
    End { checkpoint: u64 },
}

/// Contents of a checkpoint.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Listing {
    pub checkpoint: u64,
    pub cluster_id: String,
    /// Offset up to which the node had applied the metadata log.
    pub metadata_offset: Offset,
    /// The node's defaults for topics, as broker keys. Its configuration file is not in a checkpoint.
    #[serde(default)]
    pub topic_defaults: BTreeMap<String, String>,
    /// Paths in a data directory, with their sizes.
    pub files: Vec<(String, u64)>,
}

impl Listing {
    pub fn bytes(&self) -> u64 {
        self.files.iter().fold(0, |sum, (_, bytes)| sum.saturating_add(*bytes))
    }
}
