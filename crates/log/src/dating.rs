//! Timestamps of produced records when a test has moved the broker's clock, but not that of the producer.
//!
//! Only a timestamp that the producer has just read from its own clock is moved. One that was copied from another record or
//! chosen by the test is stored as it is. A batch may have both kinds.

use bytes::{Bytes, BytesMut};

use super::partition::Partition;
use super::restoring::is_restored;
use klamm_base::types::TimestampMs;
use klamm_protocol::batch::{
    BASE_TIMESTAMP_AT, BatchView, HEADER_BYTES, LENGTH_PREFIX_BYTES, MAX_TIMESTAMP_AT, set_crc,
};
use klamm_protocol::compression::{MAX_INFLATED_BYTES, decompress};
use klamm_protocol::varint;

/// Longest time between the creation of a record and its append.
const DELIVERY_MS: i64 = 60_000;
/// Largest lead of a producer's clock.
const SKEW_MS: i64 = 1_000;

/// One moment on the clock of producers and on that of the broker.
#[derive(Clone, Copy, Debug)]
struct Present {
    real_ms: TimestampMs,
    moved_ms: TimestampMs,
    is_stopped: bool,
    /// Timestamps up to this one were stored before a jump, so they are copies.
    kept_until_ms: TimestampMs,
}

impl Partition {
    /// Returns a producer's batch with the timestamps of the broker's clock. An invalid batch is left for the validation to reject.
    pub fn dated(&self, batch: Bytes) -> Bytes {
        let clock = self.clock();
        let is_stopped = !clock.runs();
        if clock.ahead_ms() == 0 && !is_stopped {
            return batch;
        }
        let (real_ms, moved_ms) = (clock.pace().now_ms(), clock.now_ms());
        dated(batch, Present { real_ms, moved_ms, is_stopped, kept_until_ms: clock.kept_until_ms() })
    }

    /// Largest timestamp that was appended; negative if there is none.
    pub fn largest_timestamp(&self) -> TimestampMs {
        self.inner.lock().largest_timestamp
    }
}

impl Present {
    fn translate(self, timestamp: TimestampMs) -> TimestampMs {
        let ahead_ms = self.moved_ms.saturating_sub(self.real_ms);
        // Excludes the broker's present, also if that is near the real one.
        let (oldest, newest) = if ahead_ms > 0 {
            (self.real_ms - DELIVERY_MS, self.real_ms + SKEW_MS.min(ahead_ms / 2))
        } else {
            ((self.real_ms - DELIVERY_MS).max(self.moved_ms + 1), self.real_ms + SKEW_MS)
        };
        if timestamp <= self.kept_until_ms || !(oldest..=newest).contains(&timestamp) {
            timestamp
        } else if self.is_stopped {
            self.moved_ms
        } else {
            timestamp.saturating_add(ahead_ms)
        }
    }
}

fn dated(bytes: Bytes, present: Present) -> Bytes {
    rewritten(&bytes, present).unwrap_or(bytes)
}

fn rewritten(bytes: &Bytes, present: Present) -> Option<Bytes> {
    let batch = BatchView::first(bytes).ok().filter(|batch| batch.crc_matches() && !is_restored(batch))?;
    let compression = batch.compression()?;
    let records = decompress(compression, batch.body(), MAX_INFLATED_BYTES).ok()?;
    let (old_base, base) = (batch.base_timestamp(), present.translate(batch.base_timestamp()));
    let mut moved = Vec::with_capacity(records.len());
    let (mut rest, mut head, mut largest) = (&records[..], Vec::new(), TimestampMs::MIN);
    while !rest.is_empty() {
        let (length, used) = varint::read_i32(rest)?;
        let (record, behind) = rest[used..].split_at_checked(usize::try_from(length).ok()?)?;
        rest = behind;
        let (attributes, record) = record.split_first()?;
        let (delta, used) = varint::read_i64(record)?;
        let timestamp = present.translate(old_base.checked_add(delta)?);
        largest = largest.max(timestamp);
        head.clear();
        head.push(*attributes);
        varint::put_i64(&mut head, timestamp.checked_sub(base)?);
        varint::put_length(&mut moved, head.len() + record.len() - used);
        moved.extend_from_slice(&head);
        moved.extend_from_slice(&record[used..]);
    }
    let mut out = BytesMut::from(&bytes[..HEADER_BYTES]);
    if moved != records {
        out.extend_from_slice(&compression.compress(&moved));
    } else if base != old_base {
        out.extend_from_slice(batch.body());
    } else {
        return None;
    }
    let length = i32::try_from(out.len() - LENGTH_PREFIX_BYTES).ok()?;
    out[8..LENGTH_PREFIX_BYTES].copy_from_slice(&length.to_be_bytes());
    for (at, timestamp) in [(BASE_TIMESTAMP_AT, base), (MAX_TIMESTAMP_AT, largest)] {
        out[at..at + size_of::<TimestampMs>()].copy_from_slice(&timestamp.to_be_bytes());
    }
    set_crc(&mut out);
    out.extend_from_slice(&bytes[batch.len()..]);
    Some(out.freeze())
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
        let present = Present { real_ms: REAL, moved_ms: REAL + ahead_ms, is_stopped, kept_until_ms: KEPT };
        let [plain, compressed] = [Compression::None, Compression::Zstd].map(|compression| {
            let add = |builder: BatchBuilder, time: &TimestampMs| builder.record(*time, None, Some(b"value"));
            let bytes = timestamps.iter().fold(BatchBuilder::new().compression(compression), add).build();
            let batch = BatchView::first(&dated(bytes, present)).expect("a batch");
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
            Present { real_ms: REAL, moved_ms: REAL + 10_000, is_stopped: false, kept_until_ms: KEPT };
        assert_eq!(dated(bytes.clone().into(), present), bytes);
    }
}
