//! Age of a node's metadata: the time since it was last known to have all committed changes.

use klamm_base::clock::MonotonicMs;
use klamm_base::types::Offset;

/// What a node knows about the metadata log at one time.
#[derive(Clone, Copy, Debug)]
pub(super) struct MetadataReading {
    /// When the quorum's leader last served this node.
    pub served_ms: MonotonicMs,
    /// End of the records that were committed by then.
    pub committed: Offset,
    /// End of the records that the node has applied.
    pub applied: Offset,
}

#[derive(Debug)]
pub(super) struct MetadataFreshness {
    current_ms: MonotonicMs,
    /// Oldest reading whose committed records are not applied yet.
    unapplied: Option<MetadataReading>,
}

impl MetadataFreshness {
    pub fn new(now_ms: MonotonicMs) -> Self {
        Self { current_ms: now_ms, unapplied: None }
    }

    pub fn observe(&mut self, reading: MetadataReading) {
        if let Some(earlier) = self.unapplied.take_if(|earlier| earlier.committed <= reading.applied) {
            self.current_ms = self.current_ms.max(earlier.served_ms);
        }

        if reading.committed <= reading.applied {
            self.current_ms = self.current_ms.max(reading.served_ms);
        } else {
            self.unapplied.get_or_insert(reading);
        }
    }

    pub fn age_ms(&self, now_ms: MonotonicMs) -> i64 {
        now_ms - self.current_ms
    }

    /// Time for which this node has had committed records without applying them. The network cannot be the reason.
    pub fn unapplied_ms(&self, now_ms: MonotonicMs) -> i64 {
        self.unapplied.map_or(0, |reading| now_ms - reading.served_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the age and the unapplied time at 10 s, after readings of the time, the committed and the applied end.
    fn after(readings: &[(i64, Offset, Offset)]) -> (i64, i64) {
        let mut freshness = MetadataFreshness::new(MonotonicMs::new(0));
        for &(served_ms, committed, applied) in readings {
            freshness.observe(MetadataReading { served_ms: MonotonicMs::new(served_ms), committed, applied });
        }
        let now_ms = MonotonicMs::new(10_000);
        (freshness.age_ms(now_ms), freshness.unapplied_ms(now_ms))
    }

    #[test]
    fn metadata_ages_without_a_leader_and_while_it_is_not_applied() {
        assert_eq!(after(&[(1_000, 5, 5), (10_000, 5, 5)]), (0, 0));
        assert_eq!(after(&[(1_000, 5, 5), (1_000, 5, 5)]), (9_000, 0));
        assert_eq!(after(&[(1_000, 5, 5), (2_000, 6, 5), (10_000, 7, 5)]), (9_000, 8_000));
    }

    #[test]
    fn a_node_that_is_always_a_little_behind_stays_fresh() {
        assert_eq!(after(&[(8_000, 6, 5), (9_000, 7, 6), (10_000, 8, 7)]), (1_000, 0));
    }
}
