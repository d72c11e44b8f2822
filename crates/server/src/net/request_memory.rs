//! Limits the memory of large requests.
//!
//! A request takes its memory before it is read, and returns it when it starts. A Produce request returns it once its batches are in
//! the writer's queue, which has a limit of its own. Only Produce requests wait for the memory of Produce requests, so neither
//! elections nor replication depend on what producers upload.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use kafka_protocol::messages::ApiKey;
use tokio::sync::{Mutex, Notify};
use tokio::time::Sleep;

/// Time after which a request that its client holds up stops counting against a soft limit.
const LEASE: Duration = Duration::from_secs(1);
/// Requests up to this size bypass the limit, so that they do not queue behind slow uploads. Their sockets buffer more.
const SMALL_BYTES: usize = 64 << 10;

/// Memory for requests. As in Kafka (`SimpleMemoryPool`, not strict), a request is admitted while any memory is left, so that
/// one larger than the whole limit can be served.
#[derive(Clone, Debug)]
pub struct RequestMemory {
    produce: Option<Arc<Pool>>,
    others: Option<Arc<Pool>>,
}

#[derive(Debug)]
struct Pool {
    available_bytes: parking_lot::Mutex<i64>,
    /// Held by the first request that waits. The lock is fair, so none starves.
    turn: Mutex<()>,
    freed: Notify,
    is_soft: bool,
}

impl Pool {
    fn new(bytes_max: i64, is_soft: bool) -> Option<Arc<Self>> {
        let (available_bytes, turn) = (parking_lot::Mutex::new(bytes_max), Mutex::new(()));
        (bytes_max > 0).then(|| Arc::new(Self { available_bytes, turn, freed: Notify::new(), is_soft }))
    }

    async fn take(&self, bytes: i64) {
        let _turn = self.turn.lock().await;
        while *self.available_bytes.lock() <= 0 {
            self.freed.notified().await;
        }
        *self.available_bytes.lock() -= bytes;
    }
}

impl RequestMemory {
    /// Creates the limit of `queued.max.request.bytes`; unlimited if `bytes_max` is not positive.
    pub fn new(bytes_max: i64) -> Self {
        Self { produce: Pool::new(bytes_max, false), others: Pool::new(bytes_max, false) }
    }

    /// Creates a limit that is safe as a default: it applies only to Produce requests, and stalled clients cannot keep the memory.
    pub fn soft(bytes_max: i64) -> Self {
        Self { produce: Pool::new(bytes_max, true), others: None }
    }

    /// Waits for the memory of a frame of `bytes`; `None` if no limit applies to it. `read` is what has arrived of it.
    pub(super) fn take(&self, bytes: usize, read: &[u8]) -> Option<BoxFuture<'static, TakenMemory>> {
        let is_produce = read.starts_with(&(ApiKey::Produce as i16).to_be_bytes());
        let pool = if is_produce { &self.produce } else { &self.others };
        let pool = Arc::clone(pool.as_ref().filter(|_| bytes > SMALL_BYTES)?);
        let bytes = i64::try_from(bytes).unwrap_or(i64::MAX);
        Some(Box::pin(async move {
            pool.take(bytes).await;
            TakenMemory(Some(Taken { pool, bytes, lease: None }))
        }))
    }
}

/// Memory of one request, returned on drop.
#[derive(Debug, Default)]
pub(super) struct TakenMemory(Option<Taken>);

#[derive(Debug)]
struct Taken {
    pool: Arc<Pool>,
    bytes: i64,
    lease: Option<Pin<Box<Sleep>>>,
}

impl TakenMemory {
    /// Returns memory of a soft limit [`LEASE`] after the first call. Waits forever if there is none. Cancel safe.
    pub(super) async fn expire(&mut self) {
        let Some(taken) = self.0.as_mut().filter(|taken| taken.pool.is_soft) else {
            return std::future::pending().await;
        };
        taken.lease.get_or_insert_with(|| Box::pin(tokio::time::sleep(LEASE))).await;
        self.release();
    }

    pub(super) fn release(&mut self) {
        self.0 = None;
    }
}

impl Drop for Taken {
    fn drop(&mut self) {
        *self.pool.available_bytes.lock() += self.bytes;
        self.pool.freed.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    const PRODUCE: &[u8] = &[0, 0];
    const FETCH: &[u8] = &[0, 1];

    /// Asks for 900 kB.
    fn take(memory: &RequestMemory, read: &[u8]) -> BoxFuture<'static, TakenMemory> {
        memory.take(900_000, read).expect("a limit")
    }

    #[tokio::test]
    async fn requests_wait_in_order_while_no_memory_is_left() {
        for kind in [PRODUCE, FETCH] {
            let memory = RequestMemory::new(100);
            let large = take(&memory, kind).await;
            let (mut first, mut second) = (take(&memory, kind), take(&memory, kind));
            assert!(first.as_mut().now_or_never().is_none() && second.as_mut().now_or_never().is_none());
            drop(large);
            assert!(take(&memory, kind).now_or_never().is_none(), "a new request overtakes");
            assert!(second.as_mut().now_or_never().is_none());
            assert!(first.now_or_never().is_some());
            assert!(second.now_or_never().is_some());
        }
    }

    #[test]
    fn some_requests_have_no_limit() {
        for (memory, bytes, kind) in [
            (RequestMemory::new(-1), usize::MAX, PRODUCE),
            (RequestMemory::new(100), SMALL_BYTES, PRODUCE),
            (RequestMemory::new(100), SMALL_BYTES, FETCH),
            (RequestMemory::soft(100), SMALL_BYTES, PRODUCE),
            (RequestMemory::soft(100), usize::MAX, FETCH),
        ] {
            assert!(memory.take(bytes, kind).is_none(), "{memory:?} {bytes} {kind:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_stalled_client_keeps_only_memory_of_a_hard_limit() {
        for (memory, is_returned) in [(RequestMemory::soft(100), true), (RequestMemory::new(100), false)] {
            let mut stalled = take(&memory, PRODUCE).await;
            // A trickle of bytes interrupts the wait, but does not renew the lease.
            for _ in 0..2 {
                assert!(take(&memory, PRODUCE).now_or_never().is_none());
                let _ = tokio::time::timeout(LEASE * 2 / 3, stalled.expire()).await;
            }
            assert_eq!(take(&memory, PRODUCE).now_or_never().is_some(), is_returned);
        }
    }
}
