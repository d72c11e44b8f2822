//! Batches that a producer may retry although they are not among its last five. They are kept only in memory.
//!
//! The Java producer sends any number of batches to a new leader while its last requests to the former one are
//! unanswered. So the last batches of each leader are kept, however many follow them.

use std::collections::VecDeque;

use super::KnownBatch;
use klamm_base::types::{LeaderEpoch, Offset};
use klamm_protocol::batch::{BatchView, MAX_TIMESTAMP_AT, set_crc};

/// Number of batches for each leader. More than five, as new batches are in flight behind a retry that fails again.
const BATCHES_MAX: usize = 16;
const LEADERS_MAX: usize = 4;

/// Origin of consecutive batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Source {
    Stored,
    Client,
    Leader(LeaderEpoch),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Entry {
    known: KnownBatch,
    /// `None` for the last five batches before a restart, whose stored state has only their timestamps.
    crc: Option<u32>,
}

impl Entry {
    /// Sequence numbers alone do not identify a batch: some clients reuse them for other records.
    fn is(&self, batch: &BatchView) -> bool {
        let timestamp = self.known.timestamp;
        self.known.has_sequences_of(batch)
            && match self.crc {
                None => timestamp >= 0 && timestamp == batch.max_timestamp(),
                // The checksum covers the time that the broker has stamped on this attempt.
                Some(crc) if batch.is_log_append_time() => {
                    let mut bytes = batch.bytes().to_vec();
                    bytes[MAX_TIMESTAMP_AT..MAX_TIMESTAMP_AT + 8].copy_from_slice(&timestamp.to_be_bytes());
                    set_crc(&mut bytes);
                    crc == BatchView::trusted(bytes.into()).crc()
                }
                Some(crc) => crc == batch.crc(),
            }
    }
}

/// Recent batches of one producer epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Recent(Vec<(Source, VecDeque<Entry>)>);

impl Recent {
    pub(super) fn stored(batches: &VecDeque<KnownBatch>) -> Self {
        Self(vec![(Source::Stored, batches.iter().map(|known| Entry { known: *known, crc: None }).collect())])
    }

    pub(super) fn add(&mut self, batch: &BatchView, base_offset: Offset) {
        // A client's batch gets its offset and leader epoch later.
        let is_replicated = batch.base_offset() == base_offset && batch.leader_epoch() >= 0;
        let source = if is_replicated { Source::Leader(batch.leader_epoch()) } else { Source::Client };
        let entry = Entry { known: KnownBatch::of(batch, base_offset), crc: Some(batch.crc()) };
        if let Some((_, entries)) = self.0.last_mut().filter(|(last, _)| *last == source) {
            if entries.len() == BATCHES_MAX {
                entries.pop_front();
            }
            entries.push_back(entry);
        } else {
            if self.0.len() == LEADERS_MAX {
                self.0.remove(0);
            }
            self.0.reserve_exact(1);
            self.0.push((source, [entry].into()));
        }
    }

    /// Returns the original of a retried batch.
    pub(super) fn find(&self, batch: &BatchView) -> Option<KnownBatch> {
        self.0.iter().flat_map(|(_, entries)| entries).find(|entry| entry.is(batch)).map(|entry| entry.known)
    }

    /// Forgets the batches that a log with this end lacks.
    pub(super) fn truncate(&mut self, end: Offset) {
        self.0.retain_mut(|(_, entries)| {
            entries.retain(|entry| entry.known.last_offset < end);
            !entries.is_empty()
        });
    }
}
