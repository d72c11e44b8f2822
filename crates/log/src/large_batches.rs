//! Reads of batches that exceed the broker's limit for a consumer's response.
//!
//! A response holds such a batch with a lease, whether it comes from the tail, the store or tiered storage. Responses
//! with the same buffer share one lease. Any other buffer waits for room in a [`MemoryPool`] before it is read.
//! Followers and the quorum take no leases, so they never wait for consumers.

use std::collections::HashMap;
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::memory_pool::{MemoryPool, Reservation, Turn};
use super::partition::Partition;
use super::read::ReadBudget;
use super::types::{Read, ReadUpTo};
use klamm_base::error::{ApiError, ErrorCode};
use klamm_base::types::Offset;

/// Longest wait for memory. The fetch then responds, so that its other partitions advance.
const WAIT_MAX: Duration = Duration::from_secs(2);

/// Large batches in the unsent responses of a broker.
#[derive(Debug)]
pub struct LargeBatches {
    pool: Arc<MemoryPool>,
    /// Leases by the address of their batch.
    leases: Mutex<HashMap<usize, Weak<BatchLease>>>,
    leased: Notify,
}

/// Memory of one batch, returned when the last response with that batch is sent.
#[derive(Debug)]
pub struct BatchLease {
    /// Also keeps the address from being used for another batch.
    pub batch: Bytes,
    pub reservation: Reservation,
}

/// Read whose first batch may need a lease.
#[derive(Clone, Copy, Debug)]
pub struct LargeRead {
    pub offset: Offset,
    pub budget: ReadBudget,
    pub upto: ReadUpTo,
    /// Size up to which the result needs no lease. Only the first batch of the budget may exceed it.
    pub free_bytes: usize,
    /// Size of the leases that the response has already.
    pub leased_bytes: usize,
}

/// Result of a [`LargeRead`].
#[derive(Debug)]
pub struct LeasedRead {
    pub read: Read,
    pub lease: Option<Arc<BatchLease>>,
}

impl LargeBatches {
    pub fn new(bytes_max: usize) -> Arc<Self> {
        Arc::new(Self { pool: MemoryPool::new(bytes_max), leases: Mutex::default(), leased: Notify::new() })
    }

    /// Reads a partition; `None` if no memory became free in time. A response that has a lease does not wait for another.
    ///
    /// # Errors
    /// Those of [`Partition::read`].
    pub async fn read(
        self: &Arc<Self>,
        log: &Arc<Partition>,
        wanted: LargeRead,
    ) -> Result<Option<LeasedRead>, ApiError> {
        let LargeRead { offset, budget, upto, free_bytes, leased_bytes } = wanted;
        let mut next_turn = pin!(self.turn(leased_bytes));
        let mut deadline = pin!(tokio::time::sleep(WAIT_MAX));
        let turn = loop {
            let leased = self.leased.notified();
            if let Some(read) = log.read_memory_within(offset, budget.tentative_above(free_bytes), upto)? {
                let Some(batch) = large_batch(&read, free_bytes) else {
                    return Ok(Some(LeasedRead { read, lease: None }));
                };
                if let Some(lease) = self.find(batch) {
                    return Ok(Some(LeasedRead { read, lease: Some(lease) }));
                }
            }
            tokio::select! {
                biased;
                turn = &mut next_turn => break turn,
                () = &mut deadline => return Ok(None),
                // It may be for the same batch.
                () = leased => {}
            }
        };
        let Some(turn) = turn else { return Ok(None) };

        if let Some(read) = log.read_memory_within(offset, budget, upto)? {
            return Ok(Some(self.lease(read, free_bytes, &turn)));
        }

        // The thread keeps the turn, because it fills the buffer even if the fetch is cancelled.
        let this = Arc::clone(self);
        let log = Arc::clone(log);
        let reading = tokio::task::spawn_blocking(move || {
            let read = log.read_within(offset, budget, upto)?;
            Ok(Some(this.lease(read, free_bytes, &turn)))
        });
        reading.await.unwrap_or_else(|_| Err(ErrorCode::KafkaStorageError.into()))
    }

    async fn turn(&self, leased_bytes: usize) -> Option<Turn> {
        let pool = Arc::clone(&self.pool);
        if leased_bytes == 0 { Some(pool.turn().await) } else { pool.turn_if_room(leased_bytes).await }
    }

    fn find(&self, batch: &Bytes) -> Option<Arc<BatchLease>> {
        self.leases.lock().get(&batch.as_ptr().addr())?.upgrade()
    }

    fn lease(&self, read: Read, free_bytes: usize, turn: &Turn) -> LeasedRead {
        let Some(batch) = large_batch(&read, free_bytes) else { return LeasedRead { read, lease: None } };
        if let Some(lease) = self.find(batch) {
            return LeasedRead { read, lease: Some(lease) };
        }

        let lease = Arc::new(BatchLease { batch: batch.clone(), reservation: turn.reserve(batch.len()) });
        let mut leases = self.leases.lock();
        leases.retain(|_, lease| lease.strong_count() > 0);
        leases.insert(batch.as_ptr().addr(), Arc::downgrade(&lease));
        drop(leases);

        self.leased.notify_waiters();
        LeasedRead { read, lease: Some(lease) }
    }
}

/// Returns the batch that needs a lease.
fn large_batch(read: &Read, free_bytes: usize) -> Option<&Bytes> {
    let batch = read.batches.first().filter(|_| read.len() > free_bytes)?;
    debug_assert_eq!(read.batches.len(), 1, "more than the first batch exceeds the limit");
    Some(batch)
}
