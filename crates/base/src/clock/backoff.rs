//! Pauses between retries, for `backon::Retryable` and for loops that sleep on a [`Clock`](super::Clock).

use std::time::Duration;

use backon::{BackoffBuilder, ExponentialBuilder};

/// Endless pauses that double up to a limit.
#[derive(Debug)]
pub struct Backoff {
    builder: ExponentialBuilder,
    pauses: <ExponentialBuilder as BackoffBuilder>::Backoff,
}

impl Backoff {
    pub fn new(first: Duration, limit: Duration) -> Self {
        let builder =
            ExponentialBuilder::new().with_min_delay(first).with_max_delay(limit).without_max_times();
        Self { builder, pauses: builder.build() }
    }

    /// Negative times count as 0.
    pub fn from_ms(first_ms: i64, limit_ms: i64) -> Self {
        let duration = |ms: i64| Duration::from_millis(ms.max(0).unsigned_abs());
        Self::new(duration(first_ms), duration(limit_ms))
    }

    pub fn next_pause(&mut self) -> Duration {
        Duration::from_millis(self.next_pause_ms().unsigned_abs())
    }

    pub fn next_pause_ms(&mut self) -> i64 {
        let pause = self.pauses.next().unwrap_or(Duration::MAX);
        // The library multiplies floats, so twice 20 ms can be slightly less than 40 ms.
        super::milliseconds(pause.saturating_add(Duration::from_micros(500)))
    }

    /// Starts again with the first pause.
    pub fn reset(&mut self) {
        self.pauses = self.builder.build();
    }
}

impl Iterator for Backoff {
    type Item = Duration;

    fn next(&mut self) -> Option<Duration> {
        Some(self.next_pause())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_are_whole_milliseconds_and_do_not_end() {
        let mut backoff = Backoff::from_ms(20, 1_000);
        let pauses_ms: Vec<_> = (0..8).map(|_| backoff.next_pause_ms()).collect();
        assert_eq!(pauses_ms, [20, 40, 80, 160, 320, 640, 1_000, 1_000]);

        backoff.reset();
        assert_eq!(backoff.next_pause(), Duration::from_millis(20));
    }
}
