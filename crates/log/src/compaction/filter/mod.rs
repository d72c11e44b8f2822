//! Decides which records of a batch stay, and encodes the batch without the others (Kafka's `Cleaner` and
//! `MemoryRecords.filterTo`). Does no I/O.

use std::collections::HashMap;

use bytes::{BufMut, Bytes, BytesMut};

use super::offset_map::OffsetMap;
use super::transactions::Transactions;
use klamm_base::types::{Offset, ProducerEpoch, ProducerId, TimestampMs};
use klamm_protocol::batch::{
    ATTRIBUTES_AT, BatchError, BatchView, CONTROL, DELETE_HORIZON, HEADER_BYTES, LENGTH_PREFIX_BYTES,
    LOG_APPEND_TIME, TRANSACTIONAL, set_crc,
};
use klamm_protocol::compression::{Compression, MAX_INFLATED_BYTES, decompress};
use klamm_protocol::varint;

/// Last write of a producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LastRecord {
    /// Last offset of its last batch; `None` if only a marker is known.
    pub(crate) data_offset: Option<Offset>,
    pub epoch: ProducerEpoch,
}

/// Remaining part of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Kept {
    /// The batch is unchanged.
    Same,
    /// Some records were removed, or the header was changed.
    Rebuilt(Bytes),
    Nothing,
}

/// Result for one batch.
#[derive(Debug)]
pub(super) struct Filtered {
    pub(super) kept: Kept,
    pub(super) records_read: u64,
    pub(super) records_kept: u64,
    /// True if tombstones or a marker of the batch have expired.
    pub(super) is_purged: bool,
}

/// Rules and state of a cleaning.
pub(super) struct Filter {
    /// Last offset of each key in the dirty part of the log.
    pub(super) map: OffsetMap,
    pub(super) transactions: Transactions,
    /// Last writes of active producers. Those batches keep at least their header, because their sequence
    /// numbers are needed.
    pub(super) last_records: HashMap<ProducerId, LastRecord>,
    /// End of the cleaned range. The last batch below it keeps at least its header, so that the log end is
    /// not lost.
    pub(super) upper_bound: Offset,
    pub(super) now_ms: TimestampMs,
    /// Time that tombstones and markers stay after everything that they hide is gone.
    pub(super) delete_retention_ms: i64,
    /// False if a replica may lack tombstones and markers, or retention is on hold. They then stay.
    pub(super) drops_tombstones: bool,
}

impl Filter {
    /// Filters the next batch.
    pub(super) fn filter(&mut self, batch: &BatchView) -> Result<Filtered, BatchError> {
        let is_discardable = self.transactions.observe(batch)?;
        let horizon = batch.delete_horizon_ms();
        let is_marker_of_nothing = is_discardable && batch.is_control();
        let discards = is_discardable && (!batch.is_control() || self.has_expired(horizon));
        let records_read = u64::try_from(batch.record_count()).unwrap_or(0);
        let has_expired = self.has_expired(horizon);
        let done = |kept, records_kept| {
            let is_purged = has_expired && records_kept < records_read;
            Ok(Filtered { kept, records_read, records_kept, is_purged })
        };
        let empty = |filter: &Self| {
            let stays = filter.is_last_of_producer(batch) || batch.last_offset() + 1 == filter.upper_bound;
            match (stays, batch.record_count()) {
                (false, _) => Kept::Nothing,
                (true, ..=0) => Kept::Same,
                (true, _) => Kept::Rebuilt(rebuild(batch, &[], None)),
            }
        };
        if discards {
            return done(empty(self), 0);
        }
        let records = read_records(batch)?;
        let is_kept = |record: &Record| {
            batch.is_control()
                || self.keeps(batch.base_offset() + i64::from(record.offset_delta), record, horizon)
        };
        let kept: Vec<&Record> = records.iter().filter(|record| is_kept(record)).collect();
        if kept.is_empty() {
            return done(empty(self), 0);
        }
        let hides_something = is_marker_of_nothing || kept.iter().any(|record| !record.has_value);
        let new_horizon = (hides_something && horizon.is_none())
            .then(|| self.now_ms.saturating_add(self.delete_retention_ms));
        let count = kept.len() as u64;
        if kept.len() == records.len() && new_horizon.is_none() {
            return done(Kept::Same, count);
        }
        done(Kept::Rebuilt(rebuild(batch, &kept, new_horizon.or(horizon))), count)
    }

    fn has_expired(&self, horizon: Option<TimestampMs>) -> bool {
        self.drops_tombstones && horizon.is_some_and(|horizon| horizon <= self.now_ms)
    }

    fn is_last_of_producer(&self, batch: &BatchView) -> bool {
        if batch.producer_id() < 0 {
            return false;
        }
        match self.last_records.get(&batch.producer_id()) {
            None => false,
            Some(LastRecord { data_offset: Some(offset), .. }) => batch.last_offset() == *offset,
            Some(LastRecord { data_offset: None, epoch }) => {
                batch.is_control() && batch.producer_epoch() == *epoch
            }
        }
    }

    fn keeps(&self, offset: Offset, record: &Record, horizon: Option<TimestampMs>) -> bool {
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
pub(super) fn index(
    batch: &BatchView,
    from: Offset,
    map: &mut OffsetMap,
    transactions: &mut Transactions,
) -> Result<bool, BatchError> {
    let is_aborted = transactions.observe(batch)?;
    if !batch.is_control() && !is_aborted {
        for record in read_records(batch)? {
            let offset = batch.base_offset() + i64::from(record.offset_delta);
            if let Some(key) = &record.key
                && offset >= from
                && !map.put(key, offset)
            {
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
struct Record {
    timestamp_delta: i64,
    offset_delta: i32,
    key: Option<Bytes>,
    has_value: bool,
    /// Encoded record from the offset on: offset, key, value and headers.
    rest: Bytes,
}

fn read_records(batch: &BatchView) -> Result<Vec<Record>, BatchError> {
    let mut body = match batch.compression() {
        Some(Compression::None) => batch.bytes().slice(HEADER_BYTES..),
        Some(_) if batch.record_count() <= 0 => Bytes::new(),
        Some(compression) => decompress(compression, batch.body(), MAX_INFLATED_BYTES)
            .map_err(|error| BatchError::Decompression(error.to_string()))?
            .into(),
        None => return Err(BatchError::Decompression("unknown compression".to_owned())),
    };
    let read =
        |index| read_record(&mut body).ok_or(BatchError::Record { index, problem: "longer than the batch" });
    (0..batch.record_count()).map(read).collect()
}

fn read_record(body: &mut Bytes) -> Option<Record> {
    let length = usize::try_from(varint::take_i32(body)?).ok()?;
    if length == 0 || length > body.len() {
        return None;
    }
    let mut rest = body.split_to(length).split_off(1);
    let timestamp_delta = varint::take_i64(&mut rest)?;
    let mut ahead = rest.clone();
    let offset_delta = varint::take_i32(&mut ahead)?;
    let key = varint::take_bytes(&mut ahead)?;
    let (value_length, _) = varint::read_i32(&ahead)?;
    Some(Record { timestamp_delta, offset_delta, key, has_value: value_length >= 0, rest })
}

/// Encodes the batch with some of its records. Its offsets, producer fields and compression stay. A delete
/// horizon becomes the base timestamp (KIP-534).
fn rebuild(batch: &BatchView, kept: &[&Record], horizon: Option<TimestampMs>) -> Bytes {
    let append_time = batch.is_log_append_time().then(|| batch.max_timestamp());
    let time = |record: &Record| {
        append_time.unwrap_or_else(|| batch.base_timestamp().wrapping_add(record.timestamp_delta))
    };
    let base_timestamp = horizon.or_else(|| kept.first().map(|record| time(record))).unwrap_or(-1);
    let largest = || kept.iter().map(|record| time(record)).fold(-1, TimestampMs::max);
    let max_timestamp =
        if kept.is_empty() { batch.max_timestamp() } else { append_time.unwrap_or_else(largest) };

    let mut records = BytesMut::new();
    let mut head = Vec::with_capacity(16);
    for record in kept {
        head.clear();
        head.push(0);
        varint::put_i64(&mut head, time(record).wrapping_sub(base_timestamp));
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
    rebuilt[8..LENGTH_PREFIX_BYTES].copy_from_slice(&length.to_be_bytes());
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
