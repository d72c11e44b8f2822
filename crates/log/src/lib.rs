//! Partition logs: Kafka record batches in the order of their offsets.
//!
//! - [`LogManager`] owns all partitions of this broker, and [`Partition`] is one log.
//! - An append has two stages. The first is synchronous. `validate` checks the batch, `producers` detects
//!   duplicates, and offsets are assigned. The batch is then queued for the store together with all state
//!   that it changes. The order of these calls is the order of the log. The second stage is
//!   [`PendingAppend`], which resolves when the store has written the batch.
//! - State derived from the records (offsets, segments, leader epochs, producers) is stored in the same
//!   atomic write. So a start reads a few small values and no records, and a crash leaves nothing to repair.
//! - The high watermark moves when a write is stored, and [`Partition::watch`] reports that to a [`Watch`].
//!   Batches that are not stored yet are invisible. `checkpoint` stores it for replicated partitions.
//! - A read uses three sources. `tail` holds the newest batches of all partitions in memory, within one
//!   budget. The store caches extents that were read recently. The rest is on disk.
//!   [`Partition::read_memory`] never blocks, and [`Partition::read`] may.
//! - `transactions` tracks the start of open transactions, which is the end of the log for `read_committed`
//!   consumers, and the index of aborted transactions. `verification` ensures that no transaction begins
//!   without the knowledge of its coordinator.
//! - `conditional` appends only at an expected end of the log, for writers that decide on what they have read.
//! - [`restoring`] admits only the batches of `klamm restore --topic`, each at its offset.
//! - `tier` lets a [`RemoteLog`] move the oldest records to tiered storage, and serves reads of them from it.
//! - `large_batches` bounds what consumers hold of batches that exceed a response, with a `memory_pool`.
//! - `retention` moves the log start, and `trim` removes what is below it. `owner` makes that, compaction and
//!   truncation take turns.
//! - `removal` is the gate of all deletions. `strays` and `preserve` keep what may be destroyed by mistake.
//! - `repair` finds damaged records, and puts those of other replicas in their place.
//! - A [`Pause`] withholds acknowledgements, so that a backup of several nodes is one point in time.
//! - [`LogImport`] fills a log from Apache Kafka's files.
//! - `compaction` keeps the newest record of each key in compacted topics.
//! - [`batch`](klamm_protocol::batch) encodes and decodes record batches, and [`compression`](klamm_protocol::compression) their records.

mod checkpoint;
mod compaction;
mod conditional;
mod dating;
mod deletion;
mod epochs;
mod follow;
mod import;
mod in_place;
mod large_batches;
mod leadership;
mod manager;
mod memory_pool;
mod owner;
mod partition;
mod pause;
mod pending;
mod preserve;
mod producers;
mod read;
mod removal;
mod repair;
pub mod restoring;
mod retention;
mod role;
mod scan;
mod settings;
#[cfg(any(test, feature = "test-util"))]
mod simulated;
mod state;
mod strays;
mod tail;
#[cfg(test)]
mod tests;
mod tier;
mod transactions;
mod trim;
mod truncate;
mod types;
mod validate;
mod verification;
mod waiters;
mod walk;
mod watch;

#[doc(hidden)]
pub use compaction::gaps::Compacted;
pub use compaction::{CleanerMetrics, CleanerSettings};
pub use follow::LeaderResponse;
pub use import::{LogHistory, LogImport};
pub use klamm_storage::{FilePart, GroupCommit, Ops};
#[doc(hidden)]
pub use large_batches::{BatchLease, LargeBatches, LargeRead, LeasedRead};
pub use leadership::{
    ANY_BROKER_EPOCH, BrokerStatus, Brokers, FollowerFetch, IsrAccepted, IsrMember, IsrOutcome, IsrProposal,
    LeaderAssignment, LeaderContext, Leadership,
};
pub use manager::{LogManager, LogSettings, RetentionClock};
#[doc(hidden)]
pub use memory_pool::{MemoryPool, Reservation};
pub use partition::Partition;
pub use pause::Pause;
pub use pending::PendingAppend;
#[doc(hidden)]
pub use read::ReadBudget;
pub use read::record_at_least;
pub use removal::{Permit, Reason, Removals, Removed};
pub use repair::{Flaws, Patch, Replacement};
pub use role::{FollowerAssignment, IsrChanges, ReplicaFetch};
#[cfg(any(test, feature = "test-util"))]
pub use simulated::{SequencedRecord, SimulatedProducers};
pub use tier::{LocalSegment, REMOTE_METADATA_TOPIC, RemoteLog, RemoteReply, RemoteStart, TierState};
pub use transactions::{AbortedTransaction, Marker};
pub use types::{
    Acks, ActiveProducer, AppendError, Appended, FoundOffset, Isolation, OffsetQuery, Offsets, Origin, Read,
    ReadUpTo, Source,
};
pub use verification::{GuardNumber, TransactionalBatch, Verification, Verifications};
pub use watch::Watch;
