//! Appends of a follower: the leader's batches with their offsets and epochs.

use std::sync::Arc;

use bytes::Bytes;

use super::compaction::gaps::Compacted;
use super::partition::{Inner, Partition, put_epochs};
use super::pending::PendingAppend;
use super::removal::Reason;
use super::role::Role;
use super::tier::REMOTE_METADATA_TOPIC;
use super::types::{AppendError, Appended};
use klamm_base::error::ErrorCode;
use klamm_base::types::{CLUSTER_METADATA_TOPIC_ID, LeaderEpoch, Offset};
use klamm_protocol::batch::{BatchView, batch_length};
use klamm_storage::{Key, Ops, Purpose};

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
        from: &LeaderResponse,
        extra: Ops,
    ) -> Result<Option<PendingAppend>, AppendError> {
        self.append_fetched(from, &Compacted::default(), extra)
    }

    /// [`Self::append_as_follower`], with what the leader has said about compaction.
    #[doc(hidden)]
    pub fn append_fetched(
        self: &Arc<Self>,
        from: &LeaderResponse,
        compacted: &Compacted,
        extra: Ops,
    ) -> Result<Option<PendingAppend>, AppendError> {
        let Compacted { gaps, epochs } = compacted;
        let mut epochs = epochs.iter().copied().peekable();
        let batches = whole_batches(&from.batches, from.leader_epoch);
        let config = self.config_now();
        let now_ms = self.shared.clock.now_ms();
        let mut inner = self.inner.lock();
        if inner.condition.flaws.is_stale {
            return Err(AppendError::with(ErrorCode::NotLeaderOrFollower, "the log has to be copied again"));
        }
        match &mut inner.role {
            Role::Follower(follower) => follower.high_watermark = from.high_watermark,
            Role::Quorum { .. } => {}
            Role::Leader(_) | Role::Offline => {
                return Err(AppendError::with(ErrorCode::NotLeaderOrFollower, "this node is not a follower"));
            }
        }

        // The leader's offsets free space, so a full disk takes them.
        self.check_writable(&inner, Purpose::Metadata)?;
        self.advance_high_watermark(&mut inner);
        self.follow_log_start(&mut inner, from.log_start);

        let frees_space =
            self.topic_id() == CLUSTER_METADATA_TOPIC_ID || **self.topic() == *REMOTE_METADATA_TOPIC;
        if !from.batches.is_empty() && !frees_space {
            self.check_writable(&inner, Purpose::State)?;
        }

        let (first_offset, mut bytes, mut ops) = (inner.log_end, 0, extra);
        let mut refused = batches.1;
        for batch in batches.0 {
            if let Err(error) = check_continues(&inner, &batch) {
                refused = Some(error);
                break;
            }
            bytes += batch.len() as u64;
            let (base_offset, last_offset) = (batch.base_offset(), batch.last_offset());
            let epoch = batch.leader_epoch();
            while let Some((earlier, start)) = epochs.next_if(|next| next.0 <= epoch && next.1 <= base_offset)
            {
                put_epochs(&mut ops, self.id(), inner.epochs.assign(earlier, start));
            }
            let largest_timestamp =
                self.update_state(&mut inner, &batch, base_offset, epoch, &config.1, now_ms, &mut ops);
            let batch = batch.into_bytes();
            self.tail.push(base_offset, last_offset, batch.clone());
            ops.extent(self.id(), base_offset, batch, largest_timestamp);
        }
        if bytes == 0 {
            return refused.map_or(Ok(None), Err);
        }
        inner.replicated_bytes += bytes;
        self.put_gaps(inner.gaps.cleaned(gaps.purged_to, gaps.replaced_to), &mut inner, &mut ops);
        ops.put(&Key::PartitionState { partition: self.id() }, inner.state().encode());
        let appended = Appended {
            base_offset: first_offset,
            last_offset: inner.log_end - 1,
            log_append_time_ms: -1,
            log_start_offset: inner.log_start,
        };
        let pending = self.commit_records(&mut inner, ops, &config.1, appended, bytes);
        drop(inner);
        self.shared.tails.trim();
        Ok(Some(pending))
    }

    /// Moves the log start to the leader's, once that offset is committed here.
    fn follow_log_start(&self, inner: &mut Inner, leader_log_start: Offset) {
        if leader_log_start > inner.log_start && leader_log_start <= inner.high_watermark {
            drop(self.move_log_start(inner, leader_log_start, Reason::LeaderLogStart));
        }
    }
}

/// Checks that a batch continues the log.
fn check_continues(inner: &Inner, batch: &BatchView) -> Result<(), AppendError> {
    let (first, last) = (batch.base_offset(), batch.last_offset());
    // The leader's log may start within a batch, which is sent as a whole.
    let is_first = inner.log_end == inner.local_start && last >= inner.log_end;
    if first >= inner.log_end || is_first {
        return Ok(());
    }
    let message =
        format!("offsets {first} to {last} are not contiguous with the log end offset {}", inner.log_end);
    Err(AppendError::with(ErrorCode::OffsetOutOfRange, message))
}

/// Returns the batches before the first invalid one, and the error of that one.
fn whole_batches(bytes: &Bytes, leader_epoch: LeaderEpoch) -> (Vec<BatchView>, Option<AppendError>) {
    let corrupt = |problem: &str| Some(AppendError::with(ErrorCode::CorruptMessage, problem));
    let (mut rest, mut found) = (bytes.clone(), Vec::new());
    loop {
        match batch_length(&rest) {
            Ok(Some(_)) => {}
            Ok(None) => return (found, None),
            Err(error) => return (found, corrupt(&error.to_string())),
        }
        let batch = match BatchView::first(&rest) {
            Ok(batch) => batch,
            Err(error) => return (found, corrupt(&error.to_string())),
        };
        drop(rest.split_to(batch.len()));
        if !batch.crc_matches() {
            return (found, corrupt("wrong checksum"));
        }
        let (first, delta) = (batch.base_offset(), batch.last_offset_delta());
        if first < 0
            || delta < 0
            || first.checked_add(i64::from(delta) + 1).is_none()
            || batch.record_count() < 0
        {
            return (found, corrupt("invalid offsets"));
        }
        if batch.leader_epoch() > leader_epoch {
            return (found, None);
        }
        found.push(batch);
    }
}
