//! The operations. Each `await` is a step boundary.

use std::pin::pin;

use futures_util::FutureExt as _;

use super::rig::{Replica, Rig, boundary};
use crate::compaction::offset_map::{ENTRY_BYTES, OffsetMapLimit};
use crate::compaction::output::OutputBounds;
use crate::compaction::pass::{CleaningPass, CleaningProgress, CleaningScope, CleaningSettings};
use crate::partition::read::{ReadSources, ReadStart};
use crate::partition::truncate::{TruncationStep, TruncationTarget};
use crate::tests::NOW_MS;
use crate::{ReadBudget, ReadUpTo, RemoteStart, RemovalReason};
use klamm_base::types::Offset;

#[derive(Clone, Copy, Debug)]
pub enum Operation {
    /// Batches that the writer joins.
    Append(&'static str),
    /// With `read_committed`.
    Read(Offset),
    Delete(Deletion, Offset),
    Clean(Cleaning),
    Truncate(Truncation, Offset),
    Roll,
    Fault(Fault),
}

#[derive(Clone, Copy, Debug)]
pub enum Deletion {
    /// DeleteRecords on a leader, and the leader's log start on a follower.
    Records,
    /// At the timestamp of the offset.
    Retention,
    /// Tiered storage has the records.
    Local,
}

#[derive(Clone, Copy, Debug)]
pub enum Cleaning {
    /// Reads and commits one extent in a step.
    Stepwise,
    /// Joins all extents in one commit.
    Joining,
    /// The second of two cleanings removes tombstones, markers and index entries. The first has memory for one key.
    Twice,
}

#[derive(Clone, Copy, Debug)]
pub enum Truncation {
    End,
    Restart,
    AfterRemote,
}

/// Events that end other operations.
#[derive(Clone, Copy, Debug)]
pub enum Fault {
    /// Loses the queued writes and everything in memory.
    Crash,
    /// Loses the queued writes, and reloads the log while operations continue.
    FailedWrite,
    StoppedCleaner,
    DeletedLog,
}

impl Operation {
    pub fn all(rig: &Rig) -> Vec<Self> {
        let state = rig.log().tier_state();
        let (start, end) = (state.local_start, state.offsets.log_end);
        let mut all = vec![Self::Append("2+ b"), Self::Roll];
        all.extend([Cleaning::Stepwise, Cleaning::Joining, Cleaning::Twice].map(Self::Clean));
        all.extend(
            [Fault::Crash, Fault::FailedWrite, Fault::StoppedCleaner, Fault::DeletedLog].map(Self::Fault),
        );
        all.extend((start..state.offsets.last_stable).map(Self::Read));
        // Includes the offsets of the append.
        all.extend((start + 1..=end + 2).map(|offset| Self::Delete(Deletion::Records, offset)));
        // These delete whole segments.
        for deletion in [Deletion::Retention, Deletion::Local] {
            all.extend(state.segments.iter().map(|segment| Self::Delete(deletion, segment.end)));
        }
        if rig.replica() == Replica::Follower {
            all.extend((0..end + 2).map(|offset| Self::Truncate(Truncation::End, offset)));
            all.extend(
                [Truncation::Restart, Truncation::AfterRemote].map(|kind| Self::Truncate(kind, end + 3)),
            );
        }
        all
    }

    /// Every schedule ends with reads anyway.
    pub fn changes_log(self) -> bool {
        !matches!(self, Self::Read(_))
    }

    pub fn kills(self, other: Self) -> bool {
        matches!(
            (self, other),
            (Self::Fault(Fault::Crash), _) | (Self::Fault(Fault::StoppedCleaner), Self::Clean(_))
        )
    }

    pub async fn run(self, rig: &Rig) {
        match self {
            Self::Append(batches) => batches.split(' ').for_each(|batch| rig.append(batch)),
            Self::Read(offset) => read(rig, offset).await,
            Self::Delete(Deletion::Records, offset) => delete_records(rig, offset).await,
            Self::Delete(Deletion::Retention, offset) => apply_retention(rig, offset),
            Self::Delete(Deletion::Local, offset) => delete_local(rig, offset).await,
            Self::Clean(Cleaning::Stepwise) => clean(rig, CleaningScope::Dirty, 16, 1).await,
            Self::Clean(Cleaning::Joining) => clean(rig, CleaningScope::Whole, 16, 1 << 20).await,
            Self::Clean(Cleaning::Twice) => {
                clean(rig, CleaningScope::Dirty, 1, 1 << 20).await;
                clean(rig, CleaningScope::Whole, 16, 1 << 20).await;
            }
            Self::Truncate(kind, offset) => truncate(rig, kind, offset).await,
            Self::Roll => _ = rig.log().roll(NOW_MS),
            Self::Fault(Fault::Crash) => rig.crash(),
            Self::Fault(Fault::FailedWrite) => rig.fail_write(),
            Self::Fault(Fault::StoppedCleaner) => {}
            Self::Fault(Fault::DeletedLog) => rig.delete_log(),
        }
    }
}

async fn read(rig: &Rig, offset: Offset) {
    let log = rig.log();
    let Ok(ReadStart { mut read, end, version }) = log.begin_read(offset, ReadUpTo::LastStable) else {
        return;
    };
    boundary().await;
    read.batches =
        log.read_batches(offset..end, ReadBudget::new(usize::MAX, true), ReadSources::All).unwrap().unwrap();
    boundary().await;
    if log.complete_read(offset, &mut read, version).unwrap_or(false) {
        rig.model().ledger.check_read(&read, offset..end);
    }
}

async fn delete_records(rig: &Rig, offset: Offset) {
    let log = rig.log();
    let mut request = pin!(log.delete_records(offset));
    let response = match rig.replica() {
        Replica::Leader => Some((&mut request).now_or_never()),
        Replica::Follower => {
            rig.replicate(bytes::Bytes::new(), offset, offset);
            None
        }
    };
    if rig.model().accepts_changes() && offset <= log.stored_end() {
        rig.model().ledger.delete_below(offset);
    }
    let is_acknowledged = match response {
        Some(Some(response)) => response.is_ok(),
        Some(None) => request.await.is_ok(),
        None => false,
    };
    assert!(!is_acknowledged || rig.model().stored.log_start >= offset, "acknowledged, but not stored");
}

fn apply_retention(rig: &Rig, offset: Offset) {
    let (log, now_ms) = (rig.log(), NOW_MS + offset);
    log.apply_retention(Some(now_ms));
    let (ledger, offsets) = (&mut rig.model().ledger, log.offsets());
    assert!(ledger.required(ledger.local_start..offsets.log_start).all(|record| record.time < now_ms));
    assert!(offsets.log_start <= offsets.high_watermark);
    ledger.delete_below(offsets.log_start);
}

async fn delete_local(rig: &Rig, offset: Offset) {
    let log = rig.log();
    let (state, rewinds) = (log.tier_state(), rig.model().rewinds);
    boundary().await;
    log.delete_local_before(offset, state.generation);
    let mut model = rig.model();
    if model.accepts_changes() && model.rewinds == rewinds && offset <= log.offsets().high_watermark {
        model.ledger.local_start = model.ledger.local_start.max(offset);
    }
}

async fn clean(rig: &Rig, scope: CleaningScope, keys: usize, bytes: usize) {
    let log = rig.log();
    let settings = CleaningSettings {
        map: OffsetMapLimit { bytes: keys * ENTRY_BYTES, load_factor: 1.0 },
        output: OutputBounds { extent_bytes: bytes, read_bytes: bytes as u64, ..OutputBounds::default() },
        step_bytes: bytes,
    };
    let Some(mut pass) = CleaningPass::begin(&log, scope, settings) else { return };
    rig.model().ledger.allow_cleaning(log.offsets().high_watermark);
    let rewinds = rig.model().rewinds;
    loop {
        let step = pass.step().unwrap();
        if step.state == CleaningProgress::Obsolete {
            let model = rig.model();
            let is_useless = model.ledger.local_start >= pass.range.first_uncleanable;
            return assert!(
                is_useless || model.rewinds != rewinds || !model.accepts_changes(),
                "cancelled without need"
            );
        }
        boundary().await;
        let has_failed = step.committed.is_some_and(|mut stored| stored.try_recv().unwrap().is_err());
        if has_failed || step.state == CleaningProgress::Finished {
            return;
        }
    }
}

async fn truncate(rig: &Rig, kind: Truncation, offset: Offset) {
    let (log, remote) = (rig.log(), RemoteStart { log_end: offset, ..RemoteStart::default() });
    let begun = log.begin_truncation(match kind {
        Truncation::End => TruncationTarget::End(offset),
        Truncation::Restart => TruncationTarget::Empty(offset, RemovalReason::LeaderLogStart),
        Truncation::AfterRemote => TruncationTarget::AfterRemote(&remote),
    });
    let Ok(Some(mut truncation)) = begun else {
        let model = rig.model();
        return assert!(!model.accepts_changes() || offset >= model.ledger.log_end, "refused without need");
    };
    let (failures, mut writes) = (rig.model().failures, 0);
    rig.model().is_truncating = true;
    loop {
        let stored = match truncation.step() {
            Ok(TruncationStep::Waits(stored)) => Some(stored),
            Ok(TruncationStep::GoesOn) => None,
            Ok(TruncationStep::Finished(_)) => break,
            Err(error) => return assert_ne!(rig.model().failures, failures, "{error}"),
        };
        writes += usize::from(stored.is_some());
        // The first write is empty.
        if writes == 2 {
            let mut model = rig.model();
            model.rewinds += 1;
            match kind {
                Truncation::End => model.ledger.truncate(offset, log.offsets().log_end),
                Truncation::Restart => model.ledger.restart_at(offset),
                Truncation::AfterRemote => {
                    model.ledger.restart_at(offset);
                    model.ledger.log_start = remote.log_start;
                }
            }
        }
        boundary().await;
        if stored.is_some_and(|stored| stored().is_err()) {
            return;
        }
    }
    rig.model().is_truncating = false;
}
