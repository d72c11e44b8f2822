//! Percentiles of a run, and the spread over several runs.

use std::time::Duration;

/// Latencies of a run, in any order.
#[derive(Clone, Debug, Default)]
pub struct Latencies {
    micros: Vec<u32>,
}

/// Percentiles of a distribution, in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Percentiles {
    /// Median.
    pub p50: f64,
    /// 99th percentile.
    pub p99: f64,
    /// 99.9th percentile.
    pub p999: f64,
    /// Maximum.
    pub max: f64,
}

impl Latencies {
    /// Adds a latency. Values above 71 minutes count as 71 minutes.
    pub fn push(&mut self, latency: Duration) {
        self.micros.push(u32::try_from(latency.as_micros()).unwrap_or(u32::MAX));
    }

    /// Adds the latencies of another thread.
    pub fn append(&mut self, mut other: Self) {
        self.micros.append(&mut other.micros);
    }

    /// Computes the percentiles; `None` without latencies.
    #[must_use]
    pub fn percentiles(mut self) -> Option<Percentiles> {
        self.micros.sort_unstable();
        let at = |per_mille| percentile(&self.micros, per_mille).map(|micros| f64::from(micros) / 1_000.0);
        Some(Percentiles { p50: at(500)?, p99: at(990)?, p999: at(999)?, max: at(1_000)? })
    }
}

/// Nearest-rank percentile of sorted values.
fn percentile(sorted: &[u32], per_mille: usize) -> Option<u32> {
    let rank = (sorted.len() * per_mille).div_ceil(1_000).max(1);
    sorted.get(rank - 1).copied()
}

/// Minimum, median and maximum of several rounds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Spread {
    /// Minimum.
    pub min: f64,
    /// Median.
    pub median: f64,
    /// Maximum.
    pub max: f64,
}

impl Spread {
    /// Computes the spread of values in any order; `None` without values.
    #[must_use]
    pub fn of(values: &[f64]) -> Option<Self> {
        let mut sorted = values.to_vec();
        sorted.sort_unstable_by(f64::total_cmp);
        let (min, max) = (*sorted.first()?, *sorted.last()?);
        let middle = sorted.len() / 2;
        let median = if sorted.len() % 2 == 1 {
            sorted[middle]
        } else {
            f64::midpoint(sorted[middle - 1], sorted[middle])
        };
        Some(Self { min, median, max })
    }
}

/// Ratios of two series, round by round. Empty if a divisor is not positive, as the other rounds alone would be biased.
#[must_use]
pub fn ratios(ours: &[f64], theirs: &[f64]) -> Vec<f64> {
    let ratios = ours.iter().zip(theirs).map(|(ours, theirs)| (*theirs > 0.0).then(|| ours / theirs));
    ratios.collect::<Option<_>>().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_nearest_ranks() {
        let sorted: Vec<u32> = (1..=1_000).collect();
        assert_eq!(percentile(&sorted, 500), Some(500));
        assert_eq!(percentile(&sorted, 990), Some(990));
        assert_eq!(percentile(&sorted, 999), Some(999));
        assert_eq!(percentile(&sorted, 1_000), Some(1_000));
        assert_eq!(percentile(&[7], 999), Some(7));
        assert_eq!(percentile(&[1, 2], 500), Some(1));
        assert_eq!(percentile(&[1, 2, 3], 500), Some(2));
        assert_eq!(percentile(&[], 500), None);
    }

    #[test]
    fn percentiles_are_in_milliseconds_for_any_order() {
        let mut first = Latencies::default();
        let mut second = Latencies::default();
        for micros in (1..=500).rev() {
            first.push(Duration::from_micros(micros));
            second.push(Duration::from_micros(500 + micros));
        }
        second.append(first);
        let expected = Percentiles { p50: 0.5, p99: 0.99, p999: 0.999, max: 1.0 };
        assert_eq!(second.percentiles(), Some(expected));
        assert_eq!(Latencies::default().percentiles(), None);
    }

    #[test]
    fn the_median_of_an_even_count_is_a_mean() {
        assert_eq!(Spread::of(&[3.0, 1.0, 2.0]), Some(Spread { min: 1.0, median: 2.0, max: 3.0 }));
        assert_eq!(Spread::of(&[4.0, 1.0, 2.0, 3.0]), Some(Spread { min: 1.0, median: 2.5, max: 4.0 }));
        assert_eq!(Spread::of(&[]), None);
    }

    #[test]
    fn ratios_are_computed_by_round() {
        assert_eq!(ratios(&[1.0, 3.0], &[2.0, 4.0]), vec![0.5, 0.75]);
        assert!(ratios(&[1.0, 3.0], &[0.0, 4.0]).is_empty());
        assert!(ratios(&[1.0, 3.0], &[2.0, -0.4]).is_empty());
        assert_eq!(ratios(&[1.0], &[]), Vec::<f64>::new());
    }
}
