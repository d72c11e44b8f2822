//! Limits the memory of large requests.
//!
//! A request takes its memory before it is read, and returns it when it starts. A Produce request returns it once its batches are in
//! the writer's queue, which has a limit of its own. No request keeps it while it waits for its own replication, and small ones never
//! wait for it, so neither elections nor replication depend on what clients upload.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::messages::ApiKey;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Sleep;

/// Time after which a request that its client holds up stops counting against a soft limit.
const LEASE: Duration = Duration::from_secs(1);
/// Requests up to this size bypass the limit, so that they do not queue behind slow uploads. Their sockets buffer more.
const SMALL_BYTES: usize = 64 << 10;

/// Memory for requests. As in Kafka (`SimpleMemoryPool`, not strict), a request is admitted while any memory is left, so that
/// one larger than the whole limit can be served.
#[derive(Clone, Debug)]
pub struct RequestMemory(Option<Arc<Pool>>);

#[derive(Debug)]
struct Pool {
    available_bytes: Mutex<i64>,
    /// Held by the first request that waits. The lock is fair, so none starves.
    turn: tokio::sync::Mutex<()>,
    freed: Notify,
    is_soft: bool,
}

impl Pool {
    fn take(self: &Arc<Self>, bytes: usize) -> Option<TakenMemory> {
        let bytes = i64::try_from(bytes).unwrap_or(i64::MAX);
        let mut available = Some(self.available_bytes.lock()).filter(|available| **available > 0)?;
        *available -= bytes;
        Some(TakenMemory { pool: Some(Arc::clone(self)), bytes, lease: None })
    }
}

impl RequestMemory {
    /// Creates the pool of `queued.max.request.bytes`; unlimited if `bytes_max` is not positive.
    pub fn new(bytes_max: i64) -> Self {
        Self::with(bytes_max, false)
    }

    /// Creates a pool that is safe as a default: only large Produce requests wait for it, and stalled clients cannot keep it.
    pub fn soft(bytes_max: i64) -> Self {
        Self::with(bytes_max, true)
    }

    fn with(bytes_max: i64, is_soft: bool) -> Self {
        let (available_bytes, turn) = (Mutex::new(bytes_max), tokio::sync::Mutex::new(()));
        Self((bytes_max > 0).then(|| Arc::new(Pool { available_bytes, turn, freed: Notify::new(), is_soft })))
    }

    /// Takes the memory for a frame of `bytes`, unless it has to wait. `read` is what has arrived of it.
    pub(crate) fn try_take(&self, bytes: usize, read: &[u8]) -> Option<TakenMemory> {
        let is_produce = read.starts_with(&(ApiKey::Produce as i16).to_be_bytes());
        let Some(pool) = self.0.as_ref().filter(|pool| bytes > SMALL_BYTES && (is_produce || !pool.is_soft))
        else {
            return Some(TakenMemory::default());
        };
        let _turn = pool.turn.try_lock().ok()?;
        pool.take(bytes)
    }

    /// Waits until memory is left, and takes `bytes` of it.
    pub async fn take(&self, bytes: usize) -> TakenMemory {
        let Some(pool) = &self.0 else { return TakenMemory::default() };
        let _turn = pool.turn.lock().await;
        loop {
            if let Some(taken) = pool.take(bytes) {
                return taken;
            }
            pool.freed.notified().await;
        }
    }
}

/// Memory of one request, returned on drop.
#[derive(Debug, Default)]
pub struct TakenMemory {
    pool: Option<Arc<Pool>>,
    bytes: i64,
    lease: Option<Pin<Box<Sleep>>>,
}

impl TakenMemory {
    /// Returns memory of a soft limit [`LEASE`] after the first call. Waits forever if there is none. Cancel safe.
    pub(crate) async fn expire(&mut self) {
        if !self.pool.as_ref().is_some_and(|pool| pool.is_soft) {
            return std::future::pending().await;
        }
        self.lease.get_or_insert_with(|| Box::pin(tokio::time::sleep(LEASE))).await;
        self.release();
    }

    pub(crate) fn release(&mut self) {
        *self = Self::default();
    }
}

impl Drop for TakenMemory {
    fn drop(&mut self) {
        if let Some(pool) = &self.pool {
            *pool.available_bytes.lock() += self.bytes;
            pool.freed.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt as _;

    use super::*;

    const PRODUCE: &[u8] = &[0, 0];
    const FETCH: &[u8] = &[0, 1];

    #[tokio::test]
    async fn requests_wait_in_order_while_no_memory_is_left() {
        let memory = RequestMemory::new(100);
        let large = memory.take(5_000).await;
        let (mut first, mut second) = (pin!(memory.take(1)), pin!(memory.take(1)));
        assert!(first.as_mut().now_or_never().is_none() && second.as_mut().now_or_never().is_none());
        drop(large);
        assert!(memory.try_take(900_000, FETCH).is_none(), "a new request overtakes");
        assert!(second.as_mut().now_or_never().is_none());
        assert!(first.now_or_never().is_some() && second.now_or_never().is_some());
    }

    #[tokio::test]
    async fn without_a_limit_requests_do_not_wait() {
        let memory = RequestMemory::new(-1);
        let _first = memory.take(usize::MAX).await;
        assert!(memory.take(usize::MAX).now_or_never().is_some());
    }

    #[tokio::test]
    async fn a_soft_limit_delays_only_large_produce_requests() {
        let memory = RequestMemory::soft(100);
        let _all = memory.take(100).await;
        assert!(memory.try_take(900_000, PRODUCE).is_none());
        assert!(memory.try_take(900_000, FETCH).is_some());
        assert!(memory.try_take(5_000, PRODUCE).is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn a_stalled_client_keeps_only_memory_of_a_hard_limit() {
        for (memory, is_returned) in [(RequestMemory::soft(100), true), (RequestMemory::new(100), false)] {
            let mut stalled = memory.take(100).await;
            // A trickle of bytes interrupts the wait, but does not renew the lease.
            for _ in 0..2 {
                assert!(memory.try_take(900_000, PRODUCE).is_none());
                let _ = tokio::time::timeout(LEASE * 2 / 3, stalled.expire()).await;
            }
            assert_eq!(memory.try_take(900_000, PRODUCE).is_some(), is_returned);
        }
    }
}
