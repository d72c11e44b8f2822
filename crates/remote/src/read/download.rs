//! Downloads batches of a log from its remote segments.

use std::sync::Arc;

use bytes::Bytes;
use tokio::task::spawn_blocking;

use super::ReadWindow;
use crate::RemoteError;
use crate::metrics::Counter;
use crate::segment::RemoteSegment;
use crate::tier::{Tier, key_of};
use crate::view::SegmentView;
use klamm_base::types::{LeaderEpoch, Offset, TimestampMs};
use klamm_log::{AbortedTransaction, FoundOffset, LogOffsets, Partition, record_at_least};
use klamm_protocol::batch::{BatchView, HEADER_BYTES, stated_length};

/// Size of each download of a search.
const SEARCH_BYTES: usize = 512 << 10;
/// Limit of the bytes before an offset that its first download includes.
const SKIPPED_BYTES_MAX: u64 = 512 << 10;

/// Interval in which a download asks again for more memory.
const GROW_MS: i64 = 20;

/// Reader of the remote records that a log had when it was created.
pub(crate) struct RemoteLogReader<'a> {
    tier: &'a Tier,
    log: &'a Arc<Partition>,
    view: SegmentView,
    epochs: Vec<(LeaderEpoch, Offset)>,
    offsets: LogOffsets,
    local_start: Offset,
    /// Asks for the memory of a batch that is larger than the download. False means not yet.
    grow: &'a (dyn Fn(usize) -> bool + Sync),
}

impl<'a> RemoteLogReader<'a> {
    pub async fn new(tier: &'a Tier, log: &'a Arc<Partition>) -> Result<Self, RemoteError> {
        let local_start = log.local_start();
        let epochs = log.epochs();
        let offsets = log.offsets();

        // The view comes last, so that it has all segments on which the local start relies.
        Ok(Self {
            tier,
            log,
            view: tier.view(key_of(log)).await?,
            epochs,
            offsets,
            local_start,
            grow: &|_| true,
        })
    }

    pub fn with_budget(self, grow: &'a (dyn Fn(usize) -> bool + Sync)) -> Self {
        Self { grow, ..self }
    }

    /// Returns the segment with an offset below the local start.
    fn segment(&self, offset: Offset) -> Result<&Arc<RemoteSegment>, RemoteError> {
        let found = self.view.chain(offset, &self.epochs, self.offsets.high_watermark).next();
        found.ok_or_else(|| {
            RemoteError::new(format!(
                "no known segment in tiered storage has offset {offset} of {}",
                self.log.name()
            ))
        })
    }

    /// Downloads about `bytes` from the batch with this offset on, at least one batch, and not beyond its segment. Only
    /// a window for `is_committed` readers needs the outcomes of its transactions, which may be in later segments.
    pub async fn window(
        &self,
        start: Offset,
        bytes: usize,
        is_committed: bool,
    ) -> Result<ReadWindow, RemoteError> {
        let mut offset = start;
        let mut batches = Bytes::new();
        // Compaction may have removed the rest of a segment before the topic was tiered.
        while batches.is_empty() && offset < self.local_start {
            let segment = self.segment(offset)?;
            batches = self.batches(segment, offset, bytes).await?;
            offset = segment.end;
        }
        if batches.is_empty() {
            batches = Box::pin(self.log.read_any_tier(offset, bytes)).await?.batches.concat().into();
        }

        let mut end = start;
        let mut has_transactions = false;
        for batch in BatchView::all(&batches).map_while(Result::ok) {
            end = batch.last_offset() + 1;
            has_transactions |= batch.is_transactional();
        }

        let stable_end =
            if has_transactions && !is_committed { start } else { end.min(self.offsets.last_stable) };
        let aborted = if has_transactions && is_committed {
            self.aborted(start, stable_end).await?
        } else {
            Vec::new()
        };
        Ok(ReadWindow { batches, end, stable_end, aborted })
    }

    /// Returns whole, verified batches of a segment from the one with this offset on; none if it has no more.
    async fn batches(
        &self,
        segment: &RemoteSegment,
        offset: Offset,
        bytes: usize,
    ) -> Result<Bytes, RemoteError> {
        let tier = self.tier;
        let damaged = |problem: &dyn std::fmt::Display| tier.bucket.damaged_segment(segment, problem);

        let (mut position, next) = tier.lookup(segment).await?.position(offset);
        let skipped = next.unwrap_or(segment.bytes).saturating_sub(position).min(SKIPPED_BYTES_MAX);
        let mut length = skipped + bytes.max(HEADER_BYTES) as u64;
        if position > 0 && position >= segment.bytes {
            return Err(damaged(&"its offset index points beyond its end"));
        }

        // An entry of the index names a batch that ends at or before the offset. Otherwise records would be skipped.
        let mut must_precede = position > 0;
        // The checksum does not cover the base offset.
        let mut previous_end = 0;
        while position < segment.bytes {
            let end = segment.bytes.min(position + length);
            let data = tier.bucket.read_segment(segment, position..end).await?;
            tier.fetch_quota.record(data.len() as u64, tier.clock().monotonic_ms().get());
            tier.metrics.count(self.log.topic(), Counter::FetchBytes, data.len() as u64);

            let mut first = None;
            let mut at = 0;
            let mut needed = HEADER_BYTES;
            while let Some(size) = stated_length(&data[at..]).map_err(|error| damaged(&error))? {
                if size > data.len() - at {
                    needed = size;
                    break;
                }

                let batch = BatchView::first(&data.slice(at..)).map_err(|error| damaged(&error))?;
                let is_misplaced = !(segment.start..segment.end).contains(&batch.last_offset())
                    || batch.base_offset() < previous_end
                    || (must_precede && batch.base_offset() > offset);
                if is_misplaced || !batch.crc_matches() {
                    return Err(damaged(&format_args!(
                        "the batch at byte {} is corrupt",
                        position + at as u64
                    )));
                }

                previous_end = batch.last_offset() + 1;
                must_precede = false;

                if batch.last_offset() >= offset {
                    first.get_or_insert(at);
                }
                at += size;
            }
            if let Some(first) = first {
                return Ok(data.slice(first..at));
            }

            position += at as u64;
            if position < segment.bytes && position + needed as u64 > segment.bytes {
                return Err(damaged(&"its last batch is truncated"));
            }
            drop(data);
            while needed > bytes && !(self.grow)(needed) {
                tier.clock().sleep_for(GROW_MS).await;
            }
            length = needed.max(bytes) as u64;
        }
        Ok(Bytes::new())
    }

    /// Returns the aborted transactions with records from `start` to `end`. Each is indexed where its marker is, which may
    /// be a later segment or the local log.
    async fn aborted(&self, start: Offset, end: Offset) -> Result<Vec<AbortedTransaction>, RemoteError> {
        let log = Arc::clone(self.log);
        let mut found = spawn_blocking(move || log.aborted_transactions(start, end)).await??;
        // Entries that have left the local index by now are in the segments below the present local start.
        let later = RemoteLogReader::new(self.tier, self.log).await?;
        let mut offset = start;
        while offset < later.local_start {
            let segment = later.segment(offset)?;
            offset = segment.end;
            let lookup = self.tier.lookup(segment).await?;
            found.extend(
                lookup
                    .aborted
                    .iter()
                    .filter(|transaction| transaction.last_offset >= start && transaction.first_offset < end),
            );
            if offset >= end && lookup.oldest_open.is_none_or(|open| open >= end) {
                break;
            }
        }
        found.sort_unstable_by_key(|transaction| transaction.last_offset);
        found.dedup();
        Ok(found)
    }

    /// Finds the first record below `end` whose timestamp is at least `target`.
    pub async fn search(&self, target: TimestampMs, end: Offset) -> Result<Option<FoundOffset>, RemoteError> {
        let mut offset = self.offsets.log_start;
        while offset < end {
            let segment = self.segment(offset)?;
            if segment.max_timestamp >= target {
                offset = offset.max(self.tier.lookup(segment).await?.older_until(target));
                while offset < segment.end {
                    let from = offset;
                    let batches = self.batches(segment, offset, SEARCH_BYTES).await?;
                    offset = segment.end;
                    for batch in BatchView::all(&batches).map_while(Result::ok) {
                        offset = batch.last_offset() + 1;
                        if batch.max_timestamp() >= target
                            && let Some(found) = record_at_least(&batch, from, target)?
                        {
                            return Ok(Some(found));
                        }
                    }
                }
            }
            offset = segment.end;
        }
        Ok(None)
    }
}
