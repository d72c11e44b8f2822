//! Controller: computes the records for each request.
//!
//! A decision gets the image with the records of all earlier decisions, and returns records and a response. It has
//! no side effects: the image changes when the records are applied. The code has no clock, no randomness of its own,
//! no storage and does not block. Each family of records has a module, as in Kafka's `QuorumController`:
//!
//! | module | Kafka's class |
//! |---|---|
//! | [`topics`] | `ReplicationControlManager` |
//! | [`brokers`] | `ClusterControlManager` |
//! | [`heartbeats`] | `BrokerHeartbeatManager`, `BrokerHeartbeatTracker` |
//! | [`periodic`] | `PeriodicTaskControlManager` |
//! | [`partitions`], [`elections`], [`reassignments`] | `ReplicationControlManager`: requests of brokers and clients |
//! | `leaders` | `ReplicationControlManager`: changes after a broker fails or returns |
//! | `partition_change` | `PartitionChangeBuilder` |
//! | [`configs`] | `ConfigurationControlManager` |
//! | [`features`] | `FeatureControlManager`, `ActivationRecordsGenerator` |
//! | [`bootstrap`] | `BootstrapMetadata`, `Formatter`, `MetadataVersion` |
//! | [`quotas`] | `ClientQuotaControlManager` |
//! | [`credentials`] | `ScramControlManager` |
//! | [`acls`] | `AclControlManager` |
//! | [`tokens`] | `DelegationTokenControlManager` |
//! | [`producer_ids`] | `ProducerIdControlManager` |
//! | [`placement`] | `StripedReplicaPlacer` |
//! | [`rewind`] | none: Apache Kafka cannot go back |

pub mod acls;
pub mod bootstrap;
pub mod brokers;
pub mod configs;
pub mod credentials;
pub mod elections;
pub mod features;
pub mod heartbeats;
mod leaders;
mod partition_change;
pub mod partitions;
pub mod periodic;
pub mod placement;
pub mod producer_ids;
pub mod quotas;
pub mod reassignments;
pub mod rewind;
pub mod tokens;
pub mod topics;

use std::sync::Arc;

use rand::Rng;

pub use periodic::{ControllerSoftState, next_deadline_ms, tick};

use super::image::MetadataImage;
use klamm_base::error::ApiError;
use klamm_base::types::{NodeId, Offset};
use klamm_config::BrokerConfig;
use klamm_records::features::FeatureRange;
use klamm_records::metadata_record::Record;

/// Limit of records for one request (`QuorumController.MAX_RECORDS_PER_USER_OP`).
pub const RECORDS_PER_REQUEST_MAX: usize = 10_000;

/// Settings of the controller.
#[derive(Clone, Debug)]
pub struct ControllerSettings {
    /// `node.id` of the controller.
    pub node_id: NodeId,
    /// Cluster id, which brokers have to match.
    pub cluster_id: Arc<str>,
    /// Feature levels that this version of klamm supports.
    pub features: Vec<FeatureRange>,
    /// Static configuration, with the defaults of new topics.
    pub config: Arc<BrokerConfig>,
}

/// Input of a decision.
pub struct DecisionContext<'a> {
    /// Image with the records of all earlier decisions.
    pub image: &'a MetadataImage,
    /// Offset of the first record of this decision.
    pub next_offset: Offset,
    /// Settings of the controller.
    pub settings: &'a ControllerSettings,
    /// Source of random numbers.
    pub random: &'a mut dyn Rng,
    /// Time on the monotonic clock, in milliseconds.
    pub now_ms: i64,
    /// State that is not in the log.
    pub soft: &'a mut ControllerSoftState,
}

impl DecisionContext<'_> {
    /// Offset of the record that follows `records` others of this decision.
    pub(crate) fn offset_after(&self, records: usize) -> Offset {
        self.next_offset + i64::try_from(records).unwrap_or(i64::MAX)
    }
}

/// Result of a decision. The response is sent once the records are committed.
#[derive(Clone, Debug, PartialEq)]
pub struct ControllerDecision<T> {
    /// Records, which are written in one batch.
    pub records: Vec<Record>,
    /// Response to the sender.
    pub reply: T,
}

impl<T> ControllerDecision<T> {
    /// Creates a decision without records.
    pub fn reply(reply: T) -> Self {
        Self { records: Vec::new(), reply }
    }
}

impl ControllerDecision<ItemResults<()>> {
    /// Adds the result for the next item of a request: its records, or the error with which it fails alone.
    fn push_item(&mut self, result: Result<impl IntoIterator<Item = impl Into<Record>>, ApiError>) {
        match result {
            Ok(records) => {
                self.records.extend(records.into_iter().map(Into::into));
                self.reply.push(Ok(()));
            }
            Err(error) => self.reply.push(Err(error)),
        }
    }
}

/// Results for each item of a request, in its order.
pub type ItemResults<T> = Vec<Result<T, ApiError>>;

#[cfg(any(test, feature = "test-util"))]
pub mod testing;
#[cfg(test)]
mod tests;
