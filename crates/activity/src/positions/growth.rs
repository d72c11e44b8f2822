//! When the offsets of a log were written. Timestamps cannot tell that, as producers choose them.

use klamm_base::clock::MonotonicMs;
use klamm_base::types::Offset;

/// The pause before a sample is the time that the earlier ones cover, divided by this. A year takes about a hundred.
const PAUSE_DIVISOR: i64 = 4;

/// The end of the log at some time.
#[derive(Clone, Copy, Debug)]
pub(super) struct LogEndSample {
    pub(super) offset: Offset,
    pub(super) at_ms: MonotonicMs,
}

/// Ends of a log, in ascending order.
#[derive(Debug, Default)]
pub(super) struct LogGrowth {
    samples: Vec<LogEndSample>,
}

impl LogGrowth {
    pub(super) fn observe(&mut self, end: Offset, now_ms: MonotonicMs) {
        let is_due = self.samples.first().zip(self.samples.last()).is_none_or(|(first, last)| {
            end > last.offset && now_ms - last.at_ms > (last.at_ms - first.at_ms) / PAUSE_DIVISOR
        });
        if is_due {
            self.samples.push(LogEndSample { offset: end, at_ms: now_ms });
        }
    }

    /// A time by which the offset was written; `None` if that was after the last sample.
    pub(super) fn written_by_ms(&self, offset: Offset) -> Option<MonotonicMs> {
        self.samples.iter().find(|sample| sample.offset > offset).map(|sample| sample.at_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_samples_date_each_offset_to_within_a_quarter_of_its_distance_from_the_first() {
        const SECONDS: i64 = 1_000_000;

        let mut growth = LogGrowth::default();
        for second in 0..2 * SECONDS {
            growth.observe(second + 1, MonotonicMs::new(second * 1_000));
        }
        assert!(growth.samples.len() < 100);

        for offset in (0..SECONDS).step_by(997) {
            let written_ms = MonotonicMs::new(offset * 1_000);
            let error_ms = growth.written_by_ms(offset).expect("a sample") - written_ms;
            assert!((0..=offset * 250).contains(&error_ms), "{offset} {error_ms}");
        }
    }
}
