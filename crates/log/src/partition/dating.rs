//! Timestamps of produced records when a test has moved the broker's clock, but not that of the producer.
//!
//! Only a timestamp that the producer has just read from its own clock is moved. One that was copied from another record or
//! chosen by the test is stored as it is. A batch may have both kinds.

use bytes::{Bytes, BytesMut};

use super::Partition;
use crate::batch_bytes::{put_field, take_record};
use crate::restoring::is_restored;
use klamm_base::types::TimestampMs;
use klamm_protocol::batch::{
    BASE_TIMESTAMP_AT, BatchView, HEADER_BYTES, LENGTH_AT, LENGTH_PREFIX_BYTES, MAX_TIMESTAMP_AT, set_crc,
};
use klamm_protocol::compression::{MAX_INFLATED_BYTES, decompress};
use klamm_protocol::varint;

/// Longest time between the creation of a record and its append.
const DELIVERY_MS: i64 = 60_000;
/// Largest lead of a producer's clock.
const SKEW_MS: i64 = 1_000;

/// One moment on the clock of producers and on that of the broker.
#[derive(Clone, Copy, Debug)]
struct ClockReading {
    /// Time of the producers.
    real_ms: TimestampMs,
    /// Time of the broker, which the test has moved.
    moved_ms: TimestampMs,
    /// True if the broker's clock stands still.
    is_stopped: bool,
    /// Timestamps up to this one were stored before a jump, so they are copies.
    kept_until_ms: TimestampMs,
}

impl Partition {
    /// Returns a producer's batch with the timestamps of the broker's clock. An invalid batch is left for the validation to reject.
    pub fn with_shifted_timestamps(&self, batch: Bytes) -> Bytes {
        let clock = self.clock();
        let is_stopped = !clock.runs();
        if clock.ahead_ms() == 0 && !is_stopped {
            return batch;
        }

        let reading = ClockReading {
            real_ms: clock.real_clock().now_ms(),
            moved_ms: clock.now_ms(),
            is_stopped,
            kept_until_ms: clock.kept_until_ms(),
        };
        shift_timestamps(batch, reading)
    }
}

impl ClockReading {
    /// Moves a timestamp to the broker's clock if the producer has just read it from its own.
    fn translate(self, timestamp: TimestampMs) -> TimestampMs {
        let ahead_ms = self.moved_ms.saturating_sub(self.real_ms);

        // Excludes the broker's present, also if that is near the real one.
        let mut oldest = self.real_ms - DELIVERY_MS;
        let mut newest = self.real_ms + SKEW_MS;
        if ahead_ms > 0 {
            newest = self.real_ms + SKEW_MS.min(ahead_ms / 2);
        } else {
            oldest = oldest.max(self.moved_ms + 1);
        }

        if timestamp <= self.kept_until_ms || !(oldest..=newest).contains(&timestamp) {
            timestamp
        } else if self.is_stopped {
            self.moved_ms
        } else {
            timestamp.saturating_add(ahead_ms)
        }
    }
}

/// Returns the batch with shifted timestamps, or unchanged if it has none to shift.
fn shift_timestamps(bytes: Bytes, reading: ClockReading) -> Bytes {
    rewrite_timestamps(&bytes, reading).unwrap_or(bytes)
}

/// Encodes the first batch again with shifted timestamps; `None` if it is invalid or needs no change.
fn rewrite_timestamps(bytes: &Bytes, reading: ClockReading) -> Option<Bytes> {
    let batch = BatchView::first(bytes).ok()?;
    if !batch.crc_matches() || is_restored(&batch) {
        return None;
    }
    let compression = batch.compression()?;
    let records = decompress(compression, batch.body(), MAX_INFLATED_BYTES).ok()?;

    let old_base = batch.base_timestamp();
    let new_base = reading.translate(old_base);
    let shifted = shift_records(&records, old_base, new_base, reading)?;

    let mut out = BytesMut::from(&bytes[..HEADER_BYTES]);
    if shifted.records != records {
        out.extend_from_slice(&compression.compress(&shifted.records));
    } else if new_base != old_base {
        out.extend_from_slice(batch.body());
    } else {
        return None;
    }

    let length = i32::try_from(out.len() - LENGTH_PREFIX_BYTES).ok()?;
    put_field(&mut out, LENGTH_AT, &length.to_be_bytes());
    put_field(&mut out, BASE_TIMESTAMP_AT, &new_base.to_be_bytes());
    put_field(&mut out, MAX_TIMESTAMP_AT, &shifted.max_timestamp.to_be_bytes());
    set_crc(&mut out);

    // What follows the first batch is left to the validation.
    out.extend_from_slice(&bytes[batch.len()..]);
    Some(out.freeze())
}

/// Uncompressed records whose timestamps were shifted.
struct ShiftedRecords {
    records: Vec<u8>,
    max_timestamp: TimestampMs,
}

/// Shifts the timestamp of each record, and encodes it relative to `new_base`; `None` if a record is invalid.
fn shift_records(
    mut records: &[u8],
    old_base: TimestampMs,
    new_base: TimestampMs,
    reading: ClockReading,
) -> Option<ShiftedRecords> {
    let mut shifted = Vec::with_capacity(records.len());
    let mut max_timestamp = TimestampMs::MIN;
    let mut head = Vec::new();

    while !records.is_empty() {
        let record = take_record(&mut records)?;
        let (attributes, fields) = record.split_first()?;
        let (delta, delta_bytes) = varint::read_i64(fields)?;
        let after_timestamp = &fields[delta_bytes..];

        let timestamp = reading.translate(old_base.checked_add(delta)?);
        max_timestamp = max_timestamp.max(timestamp);

        head.clear();
        head.push(*attributes);
        varint::put_i64(&mut head, timestamp.checked_sub(new_base)?);
        varint::put_length(&mut shifted, head.len() + after_timestamp.len());
        shifted.extend_from_slice(&head);
        shifted.extend_from_slice(after_timestamp);
    }
    Some(ShiftedRecords { records: shifted, max_timestamp })
}

#[cfg(test)]
mod tests {
    use super::*;
    use klamm_protocol::batch::BatchBuilder;
    use klamm_protocol::compression::Compression;

    const REAL: TimestampMs = 1_800_000_000_000;
    const KEPT: TimestampMs = REAL - 2_000;
    const EXPLICIT: TimestampMs = 1_700_000_000_000;

    fn stored(timestamps: &[TimestampMs], ahead_ms: i64, is_stopped: bool) -> Vec<TimestampMs> {
        let present =
            ClockReading { real_ms: REAL, moved_ms: REAL + ahead_ms, is_stopped, kept_until_ms: KEPT };
        let [plain, compressed] = [Compression::None, Compression::Zstd].map(|compression| {
            let add = |builder: BatchBuilder, time: &TimestampMs| builder.record(*time, None, Some(b"value"));
            let bytes = timestamps.iter().fold(BatchBuilder::new().compression(compression), add).build();
            let batch = BatchView::first(&shift_timestamps(bytes, present)).expect("a batch");
            assert!(batch.crc_matches());
            let records = batch.records().expect("records").map(|record| record.expect("a record"));
            let stored: Vec<_> = records.map(|record| record.timestamp).collect();
            assert_eq!(Some(&batch.max_timestamp()), stored.iter().max());
            stored
        });
        assert_eq!(plain, compressed);
        plain
    }

    #[test]
    fn only_timestamps_near_the_real_present_are_moved() {
        for ahead_ms in [10_000, 7_200_000, -7_200_000] {
            let now = REAL + ahead_ms;
            assert_eq!(stored(&[REAL - 5, REAL], ahead_ms, false), [now - 5, now]);
            assert_eq!(stored(&[now - 5, now, EXPLICIT], ahead_ms, false), [now - 5, now, EXPLICIT]);
            assert_eq!(stored(&[EXPLICIT, REAL, now], ahead_ms, false), [EXPLICIT, now, now]);
            assert_eq!(stored(&[KEPT, KEPT + 1], ahead_ms, false), [KEPT, KEPT + 1 + ahead_ms]);
            assert_eq!(stored(&[REAL, EXPLICIT, -1], ahead_ms, false), [now, EXPLICIT, -1]);
        }
    }

    #[test]
    fn a_stopped_clock_gives_all_new_records_its_time() {
        let now = REAL - 1_000;
        let timestamps = [REAL - 7, REAL, now, now - 1, EXPLICIT];
        assert_eq!(stored(&timestamps, -1_000, true), [now, now, now, now - 1, EXPLICIT]);
    }

    #[test]
    fn a_corrupt_batch_stays_corrupt() {
        let mut bytes = BatchBuilder::new().record(REAL, None, Some(b"value")).build().to_vec();
        *bytes.last_mut().expect("a byte") ^= 1;
        let present =
            ClockReading { real_ms: REAL, moved_ms: REAL + 10_000, is_stopped: false, kept_until_ms: KEPT };
        assert_eq!(shift_timestamps(bytes.clone().into(), present), bytes);
    }
}
