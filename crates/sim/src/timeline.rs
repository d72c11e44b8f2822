//! Virtual time and scheduled events.

use std::cmp::Ordering;
use std::collections::BinaryHeap;

/// Events ordered by time; events of the same millisecond in the order in which they were scheduled.
#[derive(Clone, Debug)]
pub(crate) struct Timeline<E> {
    now_ms: i64,
    planned: u64,
    heap: BinaryHeap<Entry<E>>,
}

#[derive(Clone, Debug)]
struct Entry<E> {
    at_ms: i64,
    number: u64,
    event: E,
}

impl<E> Timeline<E> {
    pub(crate) fn new() -> Self {
        // Monotonic clocks do not start at 0.
        Self { now_ms: 1_000_000, planned: 0, heap: BinaryHeap::new() }
    }

    pub(crate) fn now_ms(&self) -> i64 {
        self.now_ms
    }

    pub(crate) fn after(&mut self, delay_ms: i64, event: E) {
        self.at(self.now_ms + delay_ms.max(0), event);
    }

    /// Schedules an event for a time; for now if it has passed.
    pub(crate) fn at(&mut self, at_ms: i64, event: E) {
        self.planned += 1;
        self.heap.push(Entry { at_ms: at_ms.max(self.now_ms), number: self.planned, event });
    }

    /// Time of the next event.
    pub(crate) fn next_ms(&self) -> Option<i64> {
        self.heap.peek().map(|entry| entry.at_ms)
    }

    /// Advances the time to the next event and returns it.
    pub(crate) fn next(&mut self) -> Option<E> {
        let Entry { at_ms, event, .. } = self.heap.pop()?;
        self.now_ms = at_ms;
        Some(event)
    }

    /// Removes and returns all events.
    pub(crate) fn drain(&mut self) -> impl Iterator<Item = E> {
        self.heap.drain().map(|entry| entry.event)
    }

    /// Advances the time without an event.
    pub(crate) fn advance_to(&mut self, now_ms: i64) {
        self.now_ms = self.now_ms.max(now_ms);
    }
}

impl<E> PartialEq for Entry<E> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl<E> Eq for Entry<E> {}

impl<E> PartialOrd for Entry<E> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// The heap returns the largest entry first, so the earliest event is the largest.
impl<E> Ord for Entry<E> {
    fn cmp(&self, other: &Self) -> Ordering {
        (other.at_ms, other.number).cmp(&(self.at_ms, self.number))
    }
}
