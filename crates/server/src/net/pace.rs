//! Watches the speed of a transfer that holds memory of a [`MemoryPool`](klamm_log::MemoryPool).

use std::pin::Pin;
use std::time::Duration;

use tokio::time::Sleep;

use klamm_log::Reservation;

/// Interval of the checks. A transfer that lasts until the first one is slow.
const TICK: Duration = Duration::from_secs(1);
/// A transfer has stalled if it moves less. At this rate, a request of 1 MB would outlast its client's default timeout.
const BYTES_PER_TICK_MIN: u64 = 32 << 10;
/// Ticks for which a download may stall. Its socket accepts more only when a large part of the buffer is free.
const DOWNLOAD_PATIENCE: u64 = 5;
const UPLOAD_PATIENCE: u64 = 1;

/// Progress of one transfer.
#[derive(Debug)]
pub(super) struct Pace {
    /// Created on first use, as many transfers never wait.
    timer: Option<Pin<Box<Sleep>>>,
    /// Position at the last tick with enough progress, and the number of ticks since.
    position: u64,
    stalled_ticks: u64,
    patience: u64,
}

impl Pace {
    pub(super) fn of_upload() -> Self {
        Self { timer: None, position: 0, stalled_ticks: 0, patience: UPLOAD_PATIENCE }
    }

    pub(super) fn of_download(position: u64) -> Self {
        Self { timer: None, position, stalled_ticks: 0, patience: DOWNLOAD_PATIENCE }
    }

    /// Call this after each [`tick`]. Marks the transfer's memory as slow. Returns true if the connection has to close.
    pub(super) fn must_yield<'a>(
        &mut self,
        position: u64,
        reservations: impl IntoIterator<Item = &'a Reservation>,
    ) -> bool {
        self.stalled_ticks += 1;
        if position.saturating_sub(self.position)
            >= self.stalled_ticks.min(self.patience) * BYTES_PER_TICK_MIN
        {
            self.position = position;
            self.stalled_ticks = 0;
        }

        let mut is_needed = false;
        for reservation in reservations {
            reservation.mark_slow();
            is_needed |= reservation.is_needed();
        }
        is_needed && self.stalled_ticks >= self.patience
    }
}

/// Waits until the next check of a transfer is due; forever if there is none. Cancel safe.
pub(super) async fn tick(pace: Option<&mut Pace>) {
    let Some(pace) = pace else { return std::future::pending().await };
    pace.timer.get_or_insert_with(|| Box::pin(tokio::time::sleep(TICK))).await;
    pace.timer = None;
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::sync::Arc;

    use futures_util::FutureExt as _;

    use super::*;
    use klamm_log::MemoryPool;

    /// Returns the tick at which a transfer has to yield, if it moves these numbers of bytes.
    async fn yields_at(mut pace: Pace, moved: &[u64], is_awaited: bool) -> Option<usize> {
        let pool = MemoryPool::new(100);
        let reservation = Arc::clone(&pool).reserve(1_000).await;
        let mut waiting = pin!(pool.reserve(1));
        if is_awaited {
            assert!(waiting.as_mut().now_or_never().is_none());
        }

        let mut position = 0;
        moved.iter().position(|bytes| {
            position += bytes;
            pace.must_yield(position, [&reservation])
        })
    }

    #[tokio::test]
    async fn only_a_stalled_transfer_yields_and_only_to_one_that_waits() {
        assert_eq!(yields_at(Pace::of_upload(), &[0; 20], false).await, None);
        assert_eq!(yields_at(Pace::of_upload(), &[40_000; 20], true).await, None);
        assert_eq!(yields_at(Pace::of_upload(), &[800_000, 100], true).await, Some(1));
        assert_eq!(yields_at(Pace::of_download(0), &[0, 0, 0, 0, 1 << 20].repeat(4), true).await, None);
        assert_eq!(yields_at(Pace::of_download(0), &[10_000; 20], true).await, Some(4));
    }

    #[tokio::test(start_paused = true)]
    async fn a_trickle_of_bytes_does_not_postpone_the_tick() {
        let mut pace = Pace::of_upload();
        assert!(tokio::time::timeout(TICK * 2 / 3, tick(Some(&mut pace))).await.is_err());
        assert!(tokio::time::timeout(TICK * 2 / 3, tick(Some(&mut pace))).await.is_ok());
    }
}
