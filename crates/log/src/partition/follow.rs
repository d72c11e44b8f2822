//! Appends of a follower: the leader's batches with their offsets and epochs.

use std::sync::Arc;

use bytes::Bytes;

use super::Partition;
use super::inner::PartitionInner;
use super::pending::PendingAppend;
use super::remote_log::REMOTE_METADATA_TOPIC;
use crate::epochs::put_epochs;
use crate::gaps::CompactionInfo;
use crate::removal::RemovalReason;
use crate::role::ReplicaRole;
use crate::types::{AppendError, AppendedBatch};
use klamm_base::error::ErrorCode;
use klamm_base::types::{CLUSTER_METADATA_TOPIC_ID, LeaderEpoch, Offset};
use klamm_protocol::batch::{BatchView, batch_length};
use klamm_storage::{WriteBatch, WritePurpose};

/// Leader's response to a fetch, for one partition.
#[derive(Clone, Debug, Default)]
pub struct LeaderResponse {
    /// Whole batches in order. An incomplete one at the end is ignored.
    pub batches: Bytes,
    /// Leader epoch of the fetch. Batches of a later epoch are ignored (KAFKA-18723).
    pub leader_epoch: LeaderEpoch,
    /// High watermark of the leader, or -1 if the response has none or the quorum determines it.
    pub high_watermark: Offset,
    /// Log start offset of the leader, or -1 if the response has none.
    pub log_start: Offset,
}

impl Partition {
    /// Appends the leader's batches unchanged, together with `extra` in the same atomic write. Adopts the
    /// leader's high watermark when the batches are stored, and its log start. Returns `None`, without
    /// writing `extra`, if there was nothing to append. May wait for the disk when the log start moves.
    ///
    /// # Errors
    /// `CORRUPT_MESSAGE` for invalid batches or a wrong checksum; `OFFSET_OUT_OF_RANGE` for batches that do
    /// not continue the log. Valid batches before them are appended, and the error is returned when the
    /// leader sends the others again. `NOT_LEADER_OR_FOLLOWER` when this node is not a follower.
    pub fn append_as_follower(
        self: &Arc<Self>,
        response: &LeaderResponse,
        extra: WriteBatch,
    ) -> Result<Option<PendingAppend>, AppendError> {
        self.append_fetched(response, &CompactionInfo::default(), extra)
    }

    /// Like [`Self::append_as_follower`], with what the leader has sent about the compacted part of its log.
    pub fn append_fetched(
        self: &Arc<Self>,
        response: &LeaderResponse,
        compacted: &CompactionInfo,
        extra: WriteBatch,
    ) -> Result<Option<PendingAppend>, AppendError> {
        let FetchedBatches { batches, error: mut refusal } =
            parse_batches(&response.batches, response.leader_epoch);
        let config = self.current_config();
        let now_ms = self.shared.clock.now_ms();

        let mut inner = self.inner.lock();
        self.follow_leader_offsets(&mut inner, response)?;

        let frees_space =
            self.topic_id() == CLUSTER_METADATA_TOPIC_ID || **self.topic() == *REMOTE_METADATA_TOPIC;
        if !response.batches.is_empty() && !frees_space {
            self.check_writable(&inner, WritePurpose::State)?;
        }

        let first_offset = inner.log_end;
        let mut compacted_epochs = compacted.epochs.iter().copied().peekable();
        let mut ops = extra;
        let mut bytes = 0;
        for batch in batches {
            if let Err(error) = check_continues(&inner, &batch) {
                refusal = Some(error);
                break;
            }
            bytes += batch.len() as u64;
            let base_offset = batch.base_offset();
            let last_offset = batch.last_offset();
            let batch_epoch = batch.leader_epoch();

            // Epochs whose first records the leader's cleaner has removed.
            while let Some((epoch, start)) =
                compacted_epochs.next_if(|&(epoch, start)| epoch <= batch_epoch && start <= base_offset)
            {
                put_epochs(&mut ops, self.id(), inner.epochs.assign(epoch, start));
            }

            let largest_timestamp = self.update_state(
                &mut inner,
                &batch,
                base_offset,
                batch_epoch,
                &config.log,
                now_ms,
                &mut ops,
            );
            let batch = batch.into_bytes();
            self.tail.push(base_offset, last_offset, batch.clone());
            ops.extent(self.id(), base_offset, batch, largest_timestamp);
        }
        if bytes == 0 {
            return match refusal {
                Some(error) => Err(error),
                None => Ok(None),
            };
        }

        inner.replicated_bytes += bytes;
        let gaps = inner.gaps.cleaned(compacted.gaps.purged_to, compacted.gaps.replaced_to);
        self.put_gaps(gaps, &mut inner, &mut ops);
        self.put_state(&inner, &mut ops);

        let appended = AppendedBatch {
            base_offset: first_offset,
            last_offset: inner.log_end - 1,
            log_append_time_ms: -1,
            log_start_offset: inner.log_start,
        };
        let pending = self.commit_records(&mut inner, ops, &config.log, appended, bytes);
        drop(inner);

        self.shared.tails.trim();
        Ok(Some(pending))
    }

    /// Adopts the leader's high watermark and log start. Fails if this log must not follow a leader now.
    fn follow_leader_offsets(
        &self,
        inner: &mut PartitionInner,
        response: &LeaderResponse,
    ) -> Result<(), AppendError> {
        if inner.repair.damage.is_stale {
            return Err(AppendError::with(ErrorCode::NotLeaderOrFollower, "the log has to be copied again"));
        }
        match &mut inner.role {
            ReplicaRole::Follower(follower) => follower.high_watermark = response.high_watermark,
            ReplicaRole::Quorum { .. } => {}
            ReplicaRole::Leader(_) | ReplicaRole::Offline => {
                return Err(AppendError::with(ErrorCode::NotLeaderOrFollower, "this node is not a follower"));
            }
        }

        // The leader's offsets free space, so a full disk takes them.
        self.check_writable(inner, WritePurpose::Metadata)?;
        self.advance_high_watermark(inner);

        // The log start moves only once that offset is committed here.
        if response.log_start > inner.log_start && response.log_start <= inner.high_watermark {
            drop(self.move_log_start(inner, response.log_start, RemovalReason::LeaderLogStart));
        }
        Ok(())
    }
}

/// Checks that a batch continues the log.
fn check_continues(inner: &PartitionInner, batch: &BatchView) -> Result<(), AppendError> {
    let first = batch.base_offset();
    let last = batch.last_offset();

    // The leader's log may start within a batch, which is sent as a whole.
    let starts_empty_log = inner.log_end == inner.local_start && last >= inner.log_end;
    if first >= inner.log_end || starts_empty_log {
        return Ok(());
    }

    let message =
        format!("offsets {first} to {last} are not contiguous with the log end offset {}", inner.log_end);
    Err(AppendError::with(ErrorCode::OffsetOutOfRange, message))
}

/// The batches of a fetch response before the first invalid one.
struct FetchedBatches {
    batches: Vec<BatchView>,
    /// What is wrong with the invalid one.
    error: Option<AppendError>,
}

/// Splits a leader's response into batches. Stops without an error at an incomplete one, or one of a later epoch.
fn parse_batches(bytes: &Bytes, leader_epoch: LeaderEpoch) -> FetchedBatches {
    let mut rest = bytes.clone();
    let mut batches = Vec::new();
    loop {
        match take_valid_batch(&mut rest) {
            Ok(Some(batch)) if batch.leader_epoch() <= leader_epoch => batches.push(batch),
            Ok(_) => return FetchedBatches { batches, error: None },
            Err(error) => return FetchedBatches { batches, error: Some(error) },
        }
    }
}

/// Takes the first batch off `bytes`, and checks its checksum and offsets; `None` if it is incomplete.
fn take_valid_batch(bytes: &mut Bytes) -> Result<Option<BatchView>, AppendError> {
    if batch_length(bytes).map_err(corrupt)?.is_none() {
        return Ok(None);
    }
    let batch = BatchView::first(bytes).map_err(corrupt)?;
    drop(bytes.split_to(batch.len()));

    if !batch.crc_matches() {
        return Err(corrupt("wrong checksum"));
    }

    let base_offset = batch.base_offset();
    let delta = batch.last_offset_delta();
    let overflows = base_offset.checked_add(i64::from(delta) + 1).is_none();
    if base_offset < 0 || delta < 0 || overflows || batch.record_count() < 0 {
        return Err(corrupt("invalid offsets"));
    }
    Ok(Some(batch))
}

fn corrupt(problem: impl std::fmt::Display) -> AppendError {
    AppendError::with(ErrorCode::CorruptMessage, problem.to_string())
}
