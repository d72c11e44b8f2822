//! Copies a range of a local log to the bucket: announces the segment, uploads its objects, and declares it copied.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use tokio::task::spawn_blocking;

use super::RemoteError;
use super::bucket::{PART_BYTES, Upload};
use super::index::IndexBuilder;
use super::metrics::Counter;
use super::producers::Producers;
use super::segment::{RemoteSegment, SegmentEvent, SegmentState, epochs_between};
use super::tier::{Tier, key_of};
use super::view::SegmentView;
use klamm_base::types::{Offset, TimestampMs, random_kafka_id};
use klamm_log::{
    AbortedTransaction, LocalSegment, Partition, ReadUpTo, RemovalReason, TierState, WriteBatch,
};
use klamm_protocol::batch::BatchView;
use klamm_storage::Durability;

/// Size of a read from the local log.
const READ_BYTES: usize = 1 << 20;
/// Memory that a small upload counts with, which limits their number.
const UPLOAD_BYTES_MIN: usize = 2 << 20;

/// The state of a leader's last attempt.
#[derive(Debug, Default)]
pub(crate) struct CopyAttempt {
    /// Announced segment with its [`TierState::generation`]. A retry reuses it, so that an outage of the bucket does not fill
    /// the metadata topic.
    pub pending: Option<(RemoteSegment, u32)>,
    /// True if a local segment had another size than the log says, which compaction can cause.
    must_measure: bool,
}

/// Copy of one local segment.
pub(crate) struct SegmentCopy<'a> {
    pub tier: &'a Tier,
    pub log: &'a Arc<Partition>,
    pub state: &'a TierState,
    pub local: LocalSegment,
    /// Offset from which on it is copied.
    pub start: Offset,
    /// `producer.id.expiration.ms`.
    pub producer_expiration_ms: i64,
}

impl SegmentCopy<'_> {
    /// Returns the view in which the segment is copied.
    pub async fn run(
        &self,
        view: &SegmentView,
        attempt: &mut CopyAttempt,
    ) -> Result<SegmentView, RemoteError> {
        let copied = self.copy(view, attempt).await;
        self.tier.metrics.attempt(self.log.topic(), [Counter::CopyRequests, Counter::CopyErrors], copied)
    }

    async fn copy(&self, view: &SegmentView, attempt: &mut CopyAttempt) -> Result<SegmentView, RemoteError> {
        let Self { tier, log, state, local, start, .. } = *self;
        tier.claim_for_upload().await?;
        // An offline registry must not fill the disk. A restore then lacks the newest schemas, but reuses no id.
        if let Err(error) = tier.journal.save_schemas(&tier.bucket).await
            && tier.metrics.should_log("schemas", tier.clock().monotonic_ms())
        {
            tracing::warn!(%error, "cannot save the schemas to tiered storage before a segment");
        }

        let bytes =
            usize::try_from(local.bytes).unwrap_or(usize::MAX).clamp(UPLOAD_BYTES_MIN, 2 * PART_BYTES);
        // The semaphore is never closed.
        let _memory = tier.upload_memory.acquire_many(u32::try_from(bytes).unwrap_or(0)).await.ok();
        // A power failure must not take records from the log that are in the bucket.
        tier.logs.store().commit(WriteBatch::new(), Durability::Disk).await?;

        let aborted = self.aborted().await?;
        let producers = self.producers_at_start(view).await?;
        let segment = self.announce(view, attempt, !aborted.is_empty()).await?;

        let mut upload = Upload::new(&tier.bucket, &segment);
        let uploaded = self.upload(&segment, &mut upload, producers, attempt).await;
        upload.abort().await;
        let (index, producers) = uploaded?;

        let epochs = epochs_between(&state.epochs, state.offsets.log_start, local.end);
        tier.bucket
            .put_index_files(&segment, index.finish(&producers.into_entries(), &epochs, &aborted))
            .await?;

        tier.check_location().await?;
        let copied = segment.change(SegmentState::Copied, tier.node, tier.logs.clock().now_ms());
        let view = tier.journal.publish(segment.partition, vec![copied]).await?;
        *attempt = CopyAttempt::default();
        if view.get(segment.id).is_none_or(|segment| segment.state != SegmentState::Copied) {
            // Another leader has deleted the segment, and may not have seen all of its objects.
            tier.delete_segment(&segment, RemovalReason::Unreferenced).await?;
            return Err(RemoteError::new("another leader has deleted the segment during its copy"));
        }

        tier.metrics.count(log.topic(), Counter::CopyBytes, segment.bytes);
        tracing::debug!(
            partition = log.name(),
            start,
            end = local.end,
            bytes = segment.bytes,
            "segment copied"
        );
        Ok(view)
    }

    /// Returns the transactions whose abort marker is in the range.
    async fn aborted(&self) -> Result<Vec<AbortedTransaction>, RemoteError> {
        let log = Arc::clone(self.log);
        let start = self.start;
        let end = self.local.end;
        let mut aborted = spawn_blocking(move || log.aborted_transactions(start, end)).await??;
        aborted.retain(|transaction| transaction.last_offset < end);
        Ok(aborted)
    }

    async fn producers_at_start(&self, view: &SegmentView) -> Result<Producers, RemoteError> {
        let TierState { offsets, epochs, .. } = self.state;
        let previous = view.chain(self.start - 1, epochs, offsets.high_watermark).next();
        match previous.filter(|previous| previous.end == self.start) {
            Some(previous) if self.start > offsets.log_start => {
                let entries = match self.tier.parse_indexes(previous, |files| files.producers()).await {
                    Err(error) if error.is_not_found || error.is_damage => {
                        self.tier.check_before_advice().await?;
                        return Err(RemoteError::new(format!(
                            "{error}. The copy needs the producer state in that segment's index files. Check that --remote \
                             is not an outdated copy. Put them back, or give up all records before offset {} with klamm \
                             delete-records",
                            self.start
                        )));
                    }
                    entries => entries?,
                };
                // Relative to the segment, which may be copied long after it was written.
                Ok(Producers::new(
                    entries,
                    previous.max_timestamp.saturating_sub(self.producer_expiration_ms),
                ))
            }
            Some(_) | None => Ok(Producers::default()),
        }
    }

    /// Returns the pending segment if it is still right, or announces a new one.
    async fn announce(
        &self,
        view: &SegmentView,
        attempt: &mut CopyAttempt,
        has_aborts: bool,
    ) -> Result<RemoteSegment, RemoteError> {
        let Self { tier, log, state, local, start, .. } = *self;
        if let Some((segment, generation)) = &attempt.pending
            && (segment.start, segment.end, *generation) == (start, local.end, state.generation)
            && view.get(segment.id).is_some_and(|announced| announced.state == SegmentState::Copying)
        {
            return Ok(segment.clone());
        }

        let is_whole = start == local.start && state.segments.contains(&local) && !attempt.must_measure;
        let (bytes, max_timestamp) = if is_whole { (local.bytes, -1) } else { self.measure().await? };
        let segment = RemoteSegment {
            topic: Arc::clone(log.topic()),
            partition: key_of(log),
            id: random_kafka_id(&mut rand::rng()),
            start,
            end: local.end,
            bytes,
            max_timestamp: if max_timestamp < 0 { local.largest_timestamp } else { max_timestamp },
            epochs: epochs_between(&state.epochs, start, local.end),
            broker: tier.node,
            began_ms: tier.logs.clock().now_ms(),
            may_have_aborts: has_aborts,
            custom: None,
            state: SegmentState::Copying,
        };

        attempt.pending = Some((segment.clone(), state.generation));
        tier.journal.publish(segment.partition, vec![SegmentEvent::Added(segment.clone())]).await?;
        Ok(segment)
    }

    /// Returns the size and the largest timestamp of the range.
    async fn measure(&self) -> Result<(u64, TimestampMs), RemoteError> {
        let mut bytes = 0;
        let mut max_timestamp = -1;
        let mut unread = self.start..self.local.end;
        while !unread.is_empty() {
            self.read(&mut unread, |batch| {
                bytes += batch.len() as u64;
                max_timestamp = max_timestamp.max(batch.max_timestamp());
            })
            .await?;
        }
        Ok((bytes, max_timestamp))
    }

    async fn upload(
        &self,
        segment: &RemoteSegment,
        upload: &mut Upload<'_>,
        mut producers: Producers,
        attempt: &mut CopyAttempt,
    ) -> Result<(IndexBuilder, Producers), RemoteError> {
        let tier = self.tier;
        let mut index = IndexBuilder::new(segment);
        let mut unread = segment.start..segment.end;
        while !unread.is_empty() {
            tier.throttle(&tier.copy_quota).await;
            let visit = |batch: &BatchView| {
                index.add(batch);
                producers.add(batch);
            };
            for piece in self.read(&mut unread, visit).await? {
                tier.copy_quota.record(piece.len() as u64, tier.clock().monotonic_ms().get());
                upload.write(piece).await?;
            }
        }

        if index.bytes() != segment.bytes {
            *attempt = CopyAttempt { pending: None, must_measure: true };
            return Err(RemoteError::new(format!(
                "the segment has {} bytes instead of {}",
                index.bytes(),
                segment.bytes
            )));
        }
        upload.finish().await?;
        Ok((index, producers))
    }

    /// Reads the next batches of a range, and takes them off it. Returns them in as few pieces as the log did.
    async fn read(
        &self,
        unread: &mut Range<Offset>,
        mut visit: impl FnMut(&BatchView),
    ) -> Result<Vec<Bytes>, RemoteError> {
        let log = Arc::clone(self.log);
        let offset = unread.start;
        let read = spawn_blocking(move || log.read(offset, READ_BYTES, true, ReadUpTo::LogEnd)).await??;
        if !self.log.is_generation(self.state.generation) || !self.log.is_leader() {
            return Err(RemoteError::new("the leader has changed during the copy"));
        }

        let mut pieces = Vec::new();
        // Compaction may have removed the last batches of the range.
        let mut next = unread.end;
        for piece in &read.batches {
            let mut bytes = 0;
            for batch in BatchView::all(piece) {
                let batch = batch.map_err(|error| RemoteError::new(error.to_string()))?;
                next = batch.last_offset() + 1;
                if next <= unread.end {
                    bytes += batch.len();
                    visit(&batch);
                }
            }
            pieces.push(piece.slice(..bytes));
        }

        unread.start = next;
        Ok(pieces)
    }
}
