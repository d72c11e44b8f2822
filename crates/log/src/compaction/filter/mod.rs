//! Decides which records of a batch stay, and encodes the batch without the others (Kafka's `Cleaner` and
//! `MemoryRecords.filterTo`). Does no I/O.

use std::collections::HashMap;

use bytes::{BufMut as _, Bytes, BytesMut};

use super::offset_map::OffsetMap;
use super::transactions::CleanedTransactions;
use crate::batch_bytes::put_field;
use crate::producers::ProducerLastWrite;
use klamm_base::types::{Offset, ProducerId, TimestampMs};
use klamm_protocol::batch::{
    ATTRIBUTES_AT, BatchError, BatchView, CONTROL, DELETE_HORIZON, HEADER_BYTES, LENGTH_AT,
    LENGTH_PREFIX_BYTES, LOG_APPEND_TIME, TRANSACTIONAL, set_crc,
};
use klamm_protocol::compression::{Compression, MAX_INFLATED_BYTES, decompress};
use klamm_protocol::varint;

/// Remaining part of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum BatchRemainder {
    /// The batch is unchanged.
    Same,
    /// Some records were removed, or the header was changed.
    Rebuilt(Bytes),
    Nothing,
}

/// Result for one batch.
#[derive(Debug)]
pub(super) struct FilteredBatch {
    pub(super) kept: BatchRemainder,
    pub(super) records_read: u64,
    pub(super) records_kept: u64,
    /// True if tombstones or a marker of the batch have expired.
    pub(super) is_purged: bool,
}

impl FilteredBatch {
    pub(super) fn unchanged(batch: &BatchView) -> Self {
        let records = u64::try_from(batch.record_count()).unwrap_or(0);
        Self { kept: BatchRemainder::Same, records_read: records, records_kept: records, is_purged: false }
    }
}

/// Rules and state of a cleaning.
pub(super) struct CompactionFilter {
    /// Last offset of each key in the dirty part of the log.
    pub(super) map: OffsetMap,
    pub(super) transactions: CleanedTransactions,
    /// Last writes of active producers. Those batches keep at least their header, because their sequence
    /// numbers are needed.
    pub(super) last_records: HashMap<ProducerId, ProducerLastWrite>,
    /// End of the cleaned range. The last batch below it keeps at least its header, so that the log end is
    /// not lost.
    pub(super) upper_bound: Offset,
    pub(super) now_ms: TimestampMs,
    /// Time until which the tombstones and markers stay that this cleaning finds first; `None` leaves that to a later one.
    pub(super) new_horizon_ms: Option<TimestampMs>,
    /// False if a replica may lack tombstones and markers, or retention is on hold. They then stay.
    pub(super) drops_tombstones: bool,
}

impl CompactionFilter {
    /// Filters the next batch.
    pub(super) fn filter(&mut self, batch: &BatchView) -> Result<FilteredBatch, BatchError> {
        let is_discardable = self.transactions.observe(batch)?;
        let has_expired = self.has_expired(batch.delete_horizon_ms());

        // Aborted data is removed at once, and a marker without data only after its delete horizon.
        let is_discarded = is_discardable && (!batch.is_control() || has_expired);
        let (kept, records_kept) = if is_discarded {
            (self.without_records(batch), 0)
        } else {
            self.filter_records(batch, is_discardable)?
        };

        let records_read = u64::try_from(batch.record_count()).unwrap_or(0);
        let is_purged = has_expired && records_kept < records_read;
        Ok(FilteredBatch { kept, records_read, records_kept, is_purged })
    }

    /// Removes the superseded and expired records of a batch. Returns what remains, and the number of its records.
    fn filter_records(
        &self,
        batch: &BatchView,
        is_marker_without_data: bool,
    ) -> Result<(BatchRemainder, u64), BatchError> {
        let horizon = batch.delete_horizon_ms();
        let records = read_records(batch)?;

        let mut kept = Vec::new();
        for record in &records {
            if batch.is_control()
                || self.keeps(batch.base_offset() + i64::from(record.offset_delta), record, horizon)
            {
                kept.push(record);
            }
        }
        if kept.is_empty() {
            return Ok((self.without_records(batch), 0));
        }
        let count = kept.len() as u64;

        // The first cleaning that finds a tombstone, or a marker without data, sets the time of its removal.
        let needs_horizon = is_marker_without_data || kept.iter().any(|record| !record.has_value);
        if needs_horizon && horizon.is_none() && self.new_horizon_ms.is_some() {
            return Ok((BatchRemainder::Rebuilt(rebuild(batch, &kept, self.new_horizon_ms)), count));
        }

        if kept.len() == records.len() {
            return Ok((BatchRemainder::Same, count));
        }
        Ok((BatchRemainder::Rebuilt(rebuild(batch, &kept, horizon)), count))
    }

    /// Returns what remains of a batch that loses all records: nothing, unless its header is needed.
    fn without_records(&self, batch: &BatchView) -> BatchRemainder {
        let needs_header = self.is_last_of_producer(batch) || batch.last_offset() + 1 == self.upper_bound;
        if !needs_header {
            BatchRemainder::Nothing
        } else if batch.record_count() <= 0 {
            BatchRemainder::Same
        } else {
            BatchRemainder::Rebuilt(rebuild(batch, &[], None))
        }
    }

    /// True if the tombstones or the marker of a batch with this delete horizon may be removed.
    fn has_expired(&self, horizon: Option<TimestampMs>) -> bool {
        self.drops_tombstones && horizon.is_some_and(|horizon| horizon <= self.now_ms)
    }

    /// True if the batch is the last write of an active producer.
    fn is_last_of_producer(&self, batch: &BatchView) -> bool {
        if batch.producer_id() < 0 {
            return false;
        }
        match self.last_records.get(&batch.producer_id()) {
            None => false,
            Some(ProducerLastWrite { data_offset: Some(offset), .. }) => batch.last_offset() == *offset,
            Some(ProducerLastWrite { data_offset: None, epoch }) => {
                batch.is_control() && batch.producer_epoch() == *epoch
            }
        }
    }

    /// True if a record stays: no later one has its key, and it is not an expired tombstone.
    fn keeps(&self, offset: Offset, record: &CompactableRecord, horizon: Option<TimestampMs>) -> bool {
        if offset > self.map.latest_offset() {
            return true;
        }

        // Compacted topics accept no records without a key, as nothing could replace them.
        let Some(key) = &record.key else { return false };
        let is_latest = self.map.get(key).is_none_or(|latest| offset >= latest);
        is_latest && (record.has_value || !self.has_expired(horizon))
    }
}

/// Adds the keys of a batch to the map, without records below `from`. Returns false if the map is full.
pub(super) fn index_keys(
    batch: &BatchView,
    from: Offset,
    map: &mut OffsetMap,
    transactions: &mut CleanedTransactions,
) -> Result<bool, BatchError> {
    let is_aborted = transactions.observe(batch)?;
    if !batch.is_control() && !is_aborted {
        for record in read_records(batch)? {
            let offset = batch.base_offset() + i64::from(record.offset_delta);
            let Some(key) = &record.key else { continue };
            if offset < from {
                continue;
            }

            let fits = map.put(key, offset);
            if !fits {
                return Ok(false);
            }
        }
    }

    if batch.last_offset() >= from {
        map.update_latest_offset(batch.last_offset());
    }
    Ok(true)
}

/// Parsed record, as far as the filter needs it.
struct CompactableRecord {
    timestamp_delta: i64,
    offset_delta: i32,
    key: Option<Bytes>,
    has_value: bool,
    /// Encoded record from the offset on: offset, key, value and headers.
    rest: Bytes,
}

/// Decompresses and parses the records of a batch.
fn read_records(batch: &BatchView) -> Result<Vec<CompactableRecord>, BatchError> {
    let mut body = match batch.compression() {
        Some(Compression::None) => batch.bytes().slice(HEADER_BYTES..),
        Some(_) if batch.record_count() <= 0 => Bytes::new(),
        Some(compression) => decompress(compression, batch.body(), MAX_INFLATED_BYTES)
            .map_err(|error| BatchError::Decompression(error.to_string()))?
            .into(),
        None => return Err(BatchError::Decompression("unknown compression".to_owned())),
    };

    let mut records = Vec::new();
    for index in 0..batch.record_count() {
        let Some(record) = read_record(&mut body) else {
            return Err(BatchError::Record { index, problem: "longer than the batch" });
        };
        records.push(record);
    }
    Ok(records)
}

/// Takes the first record off `body`; `None` if it is invalid.
fn read_record(body: &mut Bytes) -> Option<CompactableRecord> {
    let length = usize::try_from(varint::take_i32(body)?).ok()?;
    if length == 0 || length > body.len() {
        return None;
    }

    // The first byte has the attributes, which are unused.
    let mut rest = body.split_to(length).split_off(1);
    let timestamp_delta = varint::take_i64(&mut rest)?;

    let mut fields = rest.clone();
    let offset_delta = varint::take_i32(&mut fields)?;
    let key = varint::take_bytes(&mut fields)?;
    let (value_length, _) = varint::read_i32(&fields)?;
    Some(CompactableRecord { timestamp_delta, offset_delta, key, has_value: value_length >= 0, rest })
}

/// Encodes the batch with some of its records. Its offsets, producer fields and compression stay. A delete
/// horizon becomes the base timestamp (KIP-534).
fn rebuild(batch: &BatchView, kept: &[&CompactableRecord], horizon: Option<TimestampMs>) -> Bytes {
    let append_time = batch.is_log_append_time().then(|| batch.max_timestamp());
    let timestamp_of = |record: &CompactableRecord| {
        append_time.unwrap_or_else(|| batch.base_timestamp().wrapping_add(record.timestamp_delta))
    };
    let first_timestamp = kept.first().map_or(-1, |record| timestamp_of(record));
    let base_timestamp = horizon.unwrap_or(first_timestamp);
    let max_timestamp = if kept.is_empty() || append_time.is_some() {
        batch.max_timestamp()
    } else {
        kept.iter().map(|record| timestamp_of(record)).fold(-1, TimestampMs::max)
    };

    let mut records = BytesMut::new();
    let mut head = Vec::with_capacity(16);
    for record in kept {
        head.clear();
        head.push(0);
        varint::put_i64(&mut head, timestamp_of(record).wrapping_sub(base_timestamp));
        varint::put_length(&mut records, head.len() + record.rest.len());
        records.extend_from_slice(&head);
        records.extend_from_slice(&record.rest);
    }

    let compression = batch.compression().filter(|_| !kept.is_empty()).unwrap_or(Compression::None);
    let body = if compression == Compression::None {
        records.freeze()
    } else {
        compression.compress(&records).into()
    };

    let attributes = (batch.attributes() & (LOG_APPEND_TIME | TRANSACTIONAL | CONTROL))
        | compression.id()
        | if horizon.is_some() { DELETE_HORIZON } else { 0 };

    let mut rebuilt = BytesMut::with_capacity(HEADER_BYTES + body.len());
    rebuilt.put_slice(&batch.bytes()[..ATTRIBUTES_AT]);
    let length = HEADER_BYTES - LENGTH_PREFIX_BYTES + body.len();
    // Some records of a valid batch always fit, unless the compression enlarges them by far, which none does.
    let length = i32::try_from(length).unwrap_or(i32::MAX);
    put_field(&mut rebuilt, LENGTH_AT, &length.to_be_bytes());

    rebuilt.put_i16(attributes);
    rebuilt.put_i32(batch.last_offset_delta());
    rebuilt.put_i64(base_timestamp);
    rebuilt.put_i64(max_timestamp);
    rebuilt.put_i64(batch.producer_id());
    rebuilt.put_i16(batch.producer_epoch());
    rebuilt.put_i32(batch.base_sequence());
    rebuilt.put_i32(i32::try_from(kept.len()).unwrap_or(i32::MAX));
    rebuilt.put_slice(&body);
    set_crc(&mut rebuilt);
    rebuilt.freeze()
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests;
