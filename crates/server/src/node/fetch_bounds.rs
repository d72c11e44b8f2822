//! Limits that all fetches of a broker share.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::{Semaphore, SemaphorePermit};

/// Maximum size of record batches in all unsent responses. It limits the memory that slow consumers can use for old
/// records. Batches that several consumers get count for each of them.
const IN_FLIGHT_BYTES_MAX: usize = 24 << 20;
/// A response can use at most this part of the remaining bytes, so that a few do not take all.
const RESPONSE_FRACTION: usize = 4;
/// Size that every response can have, however many others there are.
const RESPONSE_BYTES_MIN: usize = 64 << 10;
/// Number of concurrent fetches that read from disk. More would not be faster, and each needs a thread.
const STORE_READS_MAX: usize = 4;

/// State of the limits.
#[derive(Debug)]
pub(crate) struct FetchBounds {
    in_flight: Arc<AtomicUsize>,
    store_reads: Semaphore,
}

impl Default for FetchBounds {
    fn default() -> Self {
        Self { in_flight: Arc::default(), store_reads: Semaphore::new(STORE_READS_MAX) }
    }
}

impl FetchBounds {
    /// Returns the number of record bytes that a new response can contain.
    pub(crate) fn response_bytes_max(&self) -> usize {
        let left = IN_FLIGHT_BYTES_MAX.saturating_sub(self.in_flight.load(Ordering::Relaxed));
        (left / RESPONSE_FRACTION).max(RESPONSE_BYTES_MIN)
    }

    /// Counts the bytes of a response until the returned value is dropped.
    pub(crate) fn hold(&self, bytes: usize) -> UnsentBytes {
        self.in_flight.fetch_add(bytes, Ordering::Relaxed);
        UnsentBytes { in_flight: Arc::clone(&self.in_flight), bytes }
    }

    /// Waits for permission to read from disk.
    pub(crate) async fn store_read(&self) -> Option<SemaphorePermit<'_>> {
        // The semaphore is never closed.
        self.store_reads.acquire().await.ok()
    }
}

/// Bytes of an unsent response.
#[derive(Debug)]
pub(crate) struct UnsentBytes {
    in_flight: Arc<AtomicUsize>,
    bytes: usize,
}

impl Drop for UnsentBytes {
    fn drop(&mut self) {
        self.in_flight.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn responses_shrink_while_others_are_unsent() {
        let bounds = FetchBounds::default();
        let mut held = Vec::new();
        for _ in 0..1_000 {
            held.push(bounds.hold(bounds.response_bytes_max()));
        }
        let in_flight = bounds.in_flight.load(Ordering::Relaxed);
        assert!(in_flight < IN_FLIGHT_BYTES_MAX + 1_000 * RESPONSE_BYTES_MIN, "{in_flight}");
        assert_eq!(bounds.response_bytes_max(), RESPONSE_BYTES_MIN);
        held.clear();
        assert_eq!(bounds.response_bytes_max(), IN_FLIGHT_BYTES_MAX / RESPONSE_FRACTION);
    }
}
