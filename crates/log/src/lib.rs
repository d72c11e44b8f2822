//! Partition logs. This crate owns the record batches of a broker in the order of their offsets, and all state that is
//! derived from them: offsets, leader epochs, producers, transactions and the leader's view of its followers.
//!
//! Start with [`Partition`], which is one log, and follow [`Partition::append_from`] and [`Partition::read`].
//! [`LogManager`] owns all partitions of the broker. `positions` states the order of a log's offsets.
//!
//! # Layers
//!
//! Each layer uses only those above it in this table.
//!
//! | modules | job |
//! |---|---|
//! | all others | rules and data structures, which know neither a partition nor its lock |
//! | `partition` | one log: its state under one lock, and its operations |
//! | `manager` | all logs: creation, deletion, loading, and the background tasks |
//! | `compaction`, `repair`, `import`, `large_batches` | jobs that work on logs |
//!
//! # Design
//!
//! - An append has two stages. The first is synchronous. `validate` checks the batch, `producers` detects
//!   duplicates, and offsets are assigned. The batch is then queued for the store together with all state
//!   that it changes. The order of these calls is the order of the log. The second stage is
//!   [`PendingAppend`], which resolves when the store has written the batch.
//! - The store keeps batches in *extents*: consecutive batches under the base offset of the first one.
//! - State derived from the records (offsets, segments, leader epochs, producers) is stored in the same
//!   atomic write. So a start reads a few small values and no records, and a crash leaves nothing to repair.
//! - The high watermark moves when a write is stored, and [`Partition::watch`] reports that to a [`PartitionWatch`].
//!   Batches that are not stored yet are invisible. `manager::checkpoint` stores it for replicated partitions.
//! - A read uses three sources. `tail` holds the newest batches of all partitions in memory, within one
//!   budget. The store caches extents that were read recently. The rest is on disk.
//!   [`Partition::read_memory`] never blocks, and [`Partition::read`] may.
//! - `transactions` tracks the start of open transactions, which is the end of the log for `read_committed`
//!   consumers, and the index of aborted transactions. `verification` ensures that no transaction begins
//!   without the knowledge of its coordinator.
//! - [`Partition::append_at`] appends only at an expected end of the log, for writers that decide on what they have read.
//! - [`restoring`] admits only the batches of `klamm restore --topic`, each at its offset.
//! - A [`RemoteLog`] moves the oldest records to tiered storage, and serves reads of them from it.
//! - `large_batches` bounds what consumers hold of batches that exceed a response, with a `memory_pool`.
//! - `partition::retention` moves the log start, and `partition::trim` removes what is below it. `owner` keeps that,
//!   compaction and truncation from running at the same time.
//! - `removal` is the gate of all deletions. `manager::strays` and `partition::preserve` keep what may be destroyed by
//!   mistake.
//! - `repair` finds damaged records, and puts those of other replicas in their place.
//! - An [`AcknowledgementPause`] withholds acknowledgements, so that a backup of several nodes is one point in time.
//! - [`LogImport`] fills a log from Apache Kafka's files.
//! - `compaction` keeps the newest record of each key in compacted topics.
//! - [`batch`](klamm_protocol::batch) encodes and decodes record batches, and [`compression`](klamm_protocol::compression) their records.

mod batch_bytes;
mod budget;
mod cleaner;
mod compaction;
mod damage;
mod epochs;
mod gaps;
mod import;
mod large_batches;
mod leadership;
mod manager;
mod memory_pool;
mod owner;
mod partition;
mod pause;
mod positions;
mod producers;
mod removal;
mod repair;
pub mod restoring;
mod role;
mod scan;
mod settings;
#[cfg(any(test, feature = "test-util"))]
mod simulated;
mod state;
mod tail;
#[cfg(test)]
mod tests;
mod transactions;
mod types;
mod validate;
mod verification;
mod waiters;
mod walk;
mod watch;

pub use budget::ReadBudget;
pub use cleaner::{CleanerMetrics, CleanerSettings};
pub use damage::LogDamage;
pub use gaps::CompactionInfo;
pub use import::{LogHistory, LogImport};
pub use klamm_storage::{FilePart, GroupCommit, WriteBatch};
pub use large_batches::{BatchLease, LargeBatches, LargeRead, LeasedRead};
pub use leadership::{
    ANY_BROKER_EPOCH, BrokerStatus, FollowerFetch, IsrAccepted, IsrMember, IsrOutcome, IsrProposal,
    LeaderAssignment, LeaderContext, PartitionLeadership, RegisteredBrokers,
};
pub use manager::{LogManager, LogSettings};
pub use memory_pool::{MemoryPool, MemoryReservation};
pub use partition::Partition;
pub use partition::follow::LeaderResponse;
pub use partition::offset_lookup::record_at_least;
pub use partition::pending::PendingAppend;
pub use partition::remote_log::{REMOTE_METADATA_TOPIC, RemoteLog, RemoteReply, RemoteStart};
pub use partition::tier::{LocalSegment, TierState};
pub use partition::transactions::TransactionVerification;
pub use pause::AcknowledgementPause;
pub use removal::{RemovalGate, RemovalPermit, RemovalReason, RemovalTarget};
pub use repair::{LogPatch, LogReplacement};
pub use role::{FollowerAssignment, IsrChanges, ReplicaFetch};
#[cfg(any(test, feature = "test-util"))]
pub use simulated::{SequencedRecord, SimulatedProducers};
pub use transactions::{AbortedTransaction, TransactionMarker};
pub use types::{
    Acks, ActiveProducer, AppendError, AppendOptions, AppendOrigin, AppendedBatch, FoundOffset, LogOffsets,
    LogRead, OffsetQuery, ReadIsolation, ReadUpTo,
};
pub use verification::{GuardNumber, TransactionalBatch, VerificationGuards};
pub use watch::PartitionWatch;
