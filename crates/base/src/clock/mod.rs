//! Injectable clock: the system clock, or a manually advanced one for tests.
//!
//! A clock has two readings. The wall clock timestamps records, and may jump when it is set or a laptop resumes from
//! sleep. The monotonic clock measures durations and deadlines, so that such a jump does not expire all sessions.

mod agreement;
mod backoff;
mod monotonic;
mod virtual_clock;

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

pub use agreement::{ClockComparison, ClockStanding};
pub use backoff::Backoff;
pub use monotonic::MonotonicMs;
use tokio::sync::watch;
pub use virtual_clock::VirtualClock;
pub use virtual_clock::VirtualClockReading;

use crate::types::TimestampMs;

/// Client id of a seed that takes its timestamps from the cluster's clock. A lab cluster does not shift them again.
pub const DATED_CLIENT_ID: &str = "klamm-seed-dated";

/// Clock with timers. Clones show the same time.
#[derive(Clone, Debug)]
pub struct Clock(ClockSource);

#[derive(Clone, Debug)]
enum ClockSource {
    /// Origin of the monotonic clock.
    System(Instant),
    Virtual(Arc<ManualTime>),
}

#[derive(Debug)]
struct ManualTime {
    monotonic: watch::Sender<i64>,
    /// Difference between the wall clock and the monotonic clock.
    ahead_ms: AtomicI64,
}

impl Clock {
    /// Returns the clock of the operating system.
    pub fn system() -> Self {
        Self(ClockSource::System(Instant::now()))
    }

    /// Returns a clock that shows `now_ms` until [`Clock::advance`] moves it.
    pub fn virtual_at(now_ms: TimestampMs) -> Self {
        Self(ClockSource::Virtual(Arc::new(ManualTime {
            monotonic: watch::Sender::new(now_ms),
            ahead_ms: AtomicI64::new(0),
        })))
    }

    /// Wall clock: milliseconds since the Unix epoch.
    pub fn now_ms(&self) -> TimestampMs {
        match &self.0 {
            ClockSource::System(_) => {
                milliseconds(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default())
            }
            ClockSource::Virtual(now) => *now.monotonic.borrow() + now.ahead_ms.load(Ordering::Relaxed),
        }
    }

    /// Monotonic clock: milliseconds since an arbitrary origin, unaffected by changes to the wall clock.
    pub fn monotonic_ms(&self) -> MonotonicMs {
        MonotonicMs::new(match &self.0 {
            ClockSource::System(start) => milliseconds(start.elapsed()),
            ClockSource::Virtual(now) => *now.monotonic.borrow(),
        })
    }

    /// Wall-clock time at zero of the monotonic clock. It changes only when the wall clock jumps.
    pub fn epoch_ms(&self) -> TimestampMs {
        self.now_ms() - self.monotonic_ms().get()
    }

    /// Advances a virtual clock and wakes the tasks that wait for that time.
    ///
    /// # Panics
    /// On the system clock.
    pub fn advance(&self, by_ms: i64) {
        match &self.0 {
            ClockSource::System(_) => panic!("the system clock cannot be advanced"),
            ClockSource::Virtual(now) => now.monotonic.send_modify(|now| *now += by_ms),
        }
    }

    /// Shifts the wall clock of a virtual clock forward or back, as an administrator might. No monotonic time passes.
    ///
    /// # Panics
    /// On the system clock.
    pub fn set_wall(&self, by_ms: i64) {
        match &self.0 {
            ClockSource::System(_) => panic!("the system clock cannot be set"),
            ClockSource::Virtual(now) => {
                now.ahead_ms.fetch_add(by_ms, Ordering::Relaxed);
            }
        }
    }

    /// Waits until the monotonic clock reaches `deadline_ms`. Cancel safe.
    pub async fn sleep_until(&self, deadline_ms: MonotonicMs) {
        match &self.0 {
            ClockSource::System(_) => {
                let left_ms = deadline_ms - self.monotonic_ms();
                if let Ok(left_ms @ 1..) = u64::try_from(left_ms) {
                    tokio::time::sleep(Duration::from_millis(left_ms)).await;
                }
            }
            ClockSource::Virtual(now) => {
                // The sender lives in `self`, so only the deadline ends the wait.
                let _ = now.monotonic.subscribe().wait_for(|now| *now >= deadline_ms.get()).await;
            }
        }
    }

    /// Waits for a duration that begins with the call, not with the first poll. Cancel safe.
    pub fn sleep_for(&self, duration_ms: i64) -> impl Future<Output = ()> + Send {
        self.sleep_until(self.monotonic_ms() + duration_ms)
    }
}

fn milliseconds(time: Duration) -> i64 {
    i64::try_from(time.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn virtual_time_passes_only_by_advance() {
        let clock = Clock::virtual_at(1_000);
        let other = clock.clone();
        let sleeper = tokio::spawn(async move { other.sleep_until(MonotonicMs::new(1_500)).await });
        clock.advance(499);
        tokio::task::yield_now().await;
        assert!(!sleeper.is_finished());
        clock.advance(1);
        sleeper.await.expect("the sleeper ends");
        assert_eq!(clock.now_ms(), 1_500);
        clock.set_wall(-700);
        assert_eq!((clock.now_ms(), clock.monotonic_ms().get()), (800, 1_500));
    }
}
