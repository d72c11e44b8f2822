//! Monotonic time as a type, so that it cannot be compared with a timestamp or stored as one.

use std::ops::{Add, Sub};

/// Instant of a monotonic clock, in milliseconds since that clock's origin. All arithmetic saturates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct MonotonicMs(i64);

impl MonotonicMs {
    /// Deadline that has always passed.
    pub const MIN: Self = Self(i64::MIN);
    /// Deadline that is never reached.
    pub const MAX: Self = Self(i64::MAX);

    /// Wraps a value from an atomic, or from a core that computes with plain milliseconds.
    pub const fn new(since_origin_ms: i64) -> Self {
        Self(since_origin_ms)
    }

    /// Returns the value for an atomic, or for a core that computes with plain milliseconds.
    pub const fn get(self) -> i64 {
        self.0
    }
}

impl Add<i64> for MonotonicMs {
    type Output = Self;

    #[inline]
    fn add(self, duration_ms: i64) -> Self {
        Self(self.0.saturating_add(duration_ms))
    }
}

impl Sub for MonotonicMs {
    /// Milliseconds, which are negative if the other instant is later.
    type Output = i64;

    #[inline]
    fn sub(self, other: Self) -> i64 {
        self.0.saturating_sub(other.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::Clock;

    #[test]
    fn arithmetic_saturates() {
        let now_ms = MonotonicMs::new(5);
        assert_eq!(now_ms + i64::MAX, MonotonicMs::MAX);
        assert_eq!((now_ms - MonotonicMs::MIN, now_ms - (now_ms + 2)), (i64::MAX, -2));
    }

    #[test]
    fn a_sleep_begins_with_the_call_and_ignores_the_wall_clock() {
        let clock = Clock::virtual_at(1_000);
        let mut sleep = std::pin::pin!(clock.sleep_for(10));
        let mut context = std::task::Context::from_waker(std::task::Waker::noop());
        clock.set_wall(60_000);
        clock.advance(9);
        assert!(sleep.as_mut().poll(&mut context).is_pending());
        clock.advance(1);
        assert!(sleep.poll(&mut context).is_ready());
    }
}
