//! The gate for destruction. Whatever deletes or truncates records, in the store or in tiered storage, takes a
//! [`RemovalPermit`]. Only [`RemovalGate::permit`] issues one: it requires a [`RemovalReason`], and logs and counts it.

use std::collections::BTreeMap;
use std::ops::Range;

use parking_lot::Mutex;

use klamm_base::types::Offset;

/// Evidence that records may be destroyed. That the metadata does not mention a log is none: see [`strays`](crate::manager::strays).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RemovalReason {
    /// The deletion of the topic is committed.
    TopicDeleted,
    /// A committed assignment without this broker is newer than the log.
    Reassigned,
    /// A stray log was not assigned again in time.
    StrayExpired,
    /// The log was never used: its creation or its copying failed, or a restore has a better replica.
    Unused,
    /// Retention under the current configuration.
    Retention,
    Compaction,
    DeleteRecords,
    /// The leader's log starts after the records.
    LeaderLogStart,
    /// The leader's epochs prove that it lacks the records. They are [preserved](crate::partition::preserve) first.
    Diverged,
    /// A metadata snapshot contains the records.
    Snapshot,
    /// Tiered storage has the records.
    Tiered,
    TieringDisabled,
    /// A remote segment is not part of the log: it is below the log start, diverged, or was never completed.
    Unreferenced,
    /// The same write puts the records of another replica in their place: see [`repair`](super::repair).
    Repaired,
}

impl RemovalReason {
    /// Value in log lines and in the metric's label.
    pub fn name(self) -> &'static str {
        match self {
            Self::TopicDeleted => "topic_deleted",
            Self::Reassigned => "reassigned",
            Self::StrayExpired => "stray_expired",
            Self::Unused => "unused",
            Self::Retention => "retention",
            Self::Compaction => "compaction",
            Self::DeleteRecords => "delete_records",
            Self::LeaderLogStart => "leader_log_start",
            Self::Diverged => "diverged",
            Self::Snapshot => "snapshot",
            Self::Tiered => "tiered",
            Self::TieringDisabled => "tiering_disabled",
            Self::Unreferenced => "unreferenced",
            Self::Repaired => "repaired",
        }
    }
}

/// Records that are destroyed.
#[derive(Clone, Debug)]
pub enum RemovalTarget<'a> {
    /// A whole local log, with its offsets.
    Log(Range<Offset>),
    /// Local records. Compaction keeps some of them.
    Records(Range<Offset>),
    /// A segment in tiered storage, by its id.
    Segment(&'a str),
}

/// Proof that a removal has passed the gate.
#[must_use]
pub struct RemovalPermit(());

/// Counts the removals of a broker by tier and reason.
#[derive(Default)]
pub struct RemovalGate(Mutex<BTreeMap<(&'static str, RemovalReason), i64>>);

impl RemovalGate {
    /// Logs and counts a removal, and returns the permit for it.
    pub fn permit(
        &self,
        partition: &str,
        removed: RemovalTarget<'_>,
        reason: RemovalReason,
    ) -> RemovalPermit {
        let tier = if matches!(removed, RemovalTarget::Segment(_)) { "remote" } else { "local" };
        *self.0.lock().entry((tier, reason)).or_default() += 1;

        let is_compaction = reason == RemovalReason::Compaction;
        let reason = reason.name();
        match removed {
            RemovalTarget::Records(offsets) if is_compaction => {
                tracing::info!(partition, ?offsets, reason, "deleting superseded records")
            }
            RemovalTarget::Log(offsets) => tracing::info!(partition, ?offsets, reason, "deleting log"),
            RemovalTarget::Records(offsets) => {
                tracing::info!(partition, ?offsets, reason, "deleting records")
            }
            RemovalTarget::Segment(segment) => {
                tracing::info!(partition, segment, reason, "deleting remote segment")
            }
        }
        RemovalPermit(())
    }

    /// Returns the number of removals by tier and reason.
    pub fn counts(&self) -> BTreeMap<(&'static str, RemovalReason), i64> {
        self.0.lock().clone()
    }
}
