//! Appends that depend on the end of the log, which fence a writer that has not read all of it.

use std::sync::Arc;

use bytes::Bytes;

use super::partition::{Inner, Partition};
use super::pending::PendingAppend;
use super::producers::Verdict;
use super::types::{Acks, AppendError, Origin};
use super::validate::validate;
use klamm_base::error::ErrorCode;
use klamm_base::process::end::contain;
use klamm_base::types::{LeaderEpoch, Offset};
use klamm_protocol::batch::BatchView;
use klamm_storage::Ops;

impl Partition {
    /// Appends a client's batch with `acks=all` if the log ends at `offset` with a batch of `last_epoch`. An epoch of -1
    /// is not compared.
    ///
    /// # Errors
    /// `OFFSET_OUT_OF_RANGE` if the log ends otherwise, `INVALID_RECORD` for a batch with a producer id, and those of
    /// [`Self::append_with`].
    pub fn append_at(
        self: &Arc<Self>,
        batch: Bytes,
        offset: Offset,
        last_epoch: LeaderEpoch,
    ) -> Result<PendingAppend, AppendError> {
        let (config, now_ms) = (self.log_config(), self.shared.clock.now_ms());
        let valid = contain(|| validate(batch, Origin::Client, &config, self.name(), now_ms));
        let valid = valid
            .ok_or_else(|| AppendError::with(ErrorCode::CorruptMessage, "The records are invalid"))??;
        let check = |inner: &mut Inner, batch: &BatchView| {
            if batch.producer_id() >= 0 || batch.is_transactional() {
                return Err(AppendError::with(
                    ErrorCode::InvalidRecord,
                    "A conditional append has no producer id",
                ));
            }
            let log = inner.log_start..=inner.log_end;
            if inner.log_end != offset || inner.epochs.diverging(last_epoch, offset, &log) != Ok(None) {
                let message = format!(
                    "Partition {} does not end at offset {offset} of epoch {last_epoch}",
                    self.name()
                );
                return Err(AppendError::with(ErrorCode::OffsetOutOfRange, message));
            }
            Ok(Verdict::Append)
        };
        let appended =
            self.enqueue(valid, (Origin::Client, Acks::InSync), Ops::new(), &config, now_ms, check);
        self.shared.tails.trim();
        appended
    }
}
