//! Fills a response partition by partition, within the limits of the client and of the broker.
//!
//! The two have separate exemptions. The first batch of a response may exceed the client's limits (KIP-74). The first
//! two partitions with records each get a batch that exceeds only the broker's limit. The first is always the same
//! for a client without a session, but the others take turns as the second ([`room`](super::room)), so none starves.
//! A consumer needs a lease from [`LargeBatches`](klamm_log::LargeBatches) for such a batch, unless it is in a file.

use std::collections::VecDeque;
use std::sync::Arc;

use super::replica::Reader;
use super::{Limits, PartitionAnswer, read_error, read_one};
use crate::api::chunk::Chunk;
use crate::node::fetch_bounds::{FetchBounds, RESPONSE_BYTES_MIN, UnsentBytes};
use crate::node::fetch_session::Target;
use klamm_log::{BatchLease, LargeRead, LeasedRead, LogManager, ReadBudget};

/// Maximum bytes that a fetch loads into the page cache at once. A slow disk needs a tenth of a second for it.
const LOAD_BYTES_MAX: usize = 16 << 20;

/// Limit of one read.
#[derive(Clone, Copy)]
pub(super) struct Budget {
    pub(super) bytes: usize,
    /// Size up to which the first batch may exceed `bytes`.
    first_batch_bytes: usize,
    /// Size up to which that batch needs no lease.
    free_bytes: usize,
}

impl Budget {
    /// `allowance` is what is left of the broker's limit.
    pub(super) fn new(bytes: usize, first_batch_bytes: usize, allowance: usize, reader: Reader) -> Self {
        let free_bytes = if reader.is_follower() { usize::MAX } else { allowance.max(RESPONSE_BYTES_MIN) };
        Self { bytes, first_batch_bytes, free_bytes }
    }

    pub(super) fn whole(self) -> ReadBudget {
        ReadBudget::with_first_batch(self.bytes, self.first_batch_bytes)
    }

    pub(super) fn without_lease(self) -> ReadBudget {
        ReadBudget::with_first_batch(self.bytes, self.first_batch_bytes.min(self.free_bytes))
    }

    /// True if the first batch may have any size.
    pub(super) fn has_any_first_batch(self) -> bool {
        self.first_batch_bytes == usize::MAX
    }

    /// True if a lease could add a batch to this result.
    pub(super) fn withholds(self, answer: &PartitionAnswer) -> bool {
        self.first_batch_bytes > self.free_bytes && answer.lacks_room()
    }
}

/// Read that has to be repeated with a lease.
pub(super) struct Withheld {
    position: usize,
    budget: Budget,
}

/// Results of reading the targets, and the targets that still have to be read.
#[derive(Default)]
pub(super) struct Reads {
    pub(super) answers: Vec<PartitionAnswer>,
    pub(super) bytes: usize,
    /// Size that counts for the broker's limit.
    limited_bytes: usize,
    /// Size that counts for `min_bytes`.
    pub(super) available_bytes: usize,
    /// Number of results with records.
    served: usize,
    /// True if the response has no room for records that the client would take, so that waiting is useless.
    is_full: bool,
    /// Number of results that must not wait.
    pub(super) urgent: usize,
    /// Targets to read, in order.
    pub(super) pending: VecDeque<usize>,
    /// Read that comes before the pending ones.
    pub(super) withheld: Option<Withheld>,
    leases: Vec<Arc<BatchLease>>,
    /// True after a wait for a lease has failed. A response does not wait again.
    lacks_memory: bool,
}

impl Reads {
    pub(super) fn is_enough(&self, limits: &Limits) -> bool {
        self.urgent > 0 || self.is_full || self.available_bytes >= limits.min_bytes
    }

    /// True if [`Self::read_pending`] stopped because it must not block.
    pub(super) fn needs_disk(&self) -> bool {
        self.withheld.is_none() && !self.pending.is_empty()
    }

    /// Reads the remaining targets. Stops after one that is withheld, and when a read would have to wait for the disk
    /// and `may_block` is false. `allowance` is the broker's limit for all partitions together.
    pub(super) fn read_pending(
        &mut self,
        targets: &[Target],
        limits: &Limits,
        allowance: usize,
        may_block: bool,
    ) {
        let mut is_exhausted = false;
        while let Some(position) = self.pending.front().copied().filter(|_| self.withheld.is_none()) {
            let target = &targets[position];
            let wanted = target.requested.wanted_bytes();

            // The previous result is replaced, so it does not count for the limits.
            let before = self.answers.get(position);
            let before_bytes = before.map_or(0, PartitionAnswer::records_bytes);
            let others_limited = self.limited_bytes - before.map_or(0, PartitionAnswer::limited_bytes);
            let others_served = self.served - usize::from(before_bytes > 0);
            let broker_left = allowance.saturating_sub(others_limited);
            let client_left =
                if is_exhausted { 0 } else { limits.bytes_max.saturating_sub(self.bytes - before_bytes) };

            let left = broker_left.min(client_left).min(wanted);
            let first_batch_bytes = match others_served {
                0 => usize::MAX,
                1 => client_left.min(wanted),
                _ => 0,
            };
            let budget = Budget::new(left.min(limits.share), first_batch_bytes, broker_left, limits.reader);
            let Some(mut answer) = read_one(target, limits, budget, may_block) else { return };
            if answer.lacks_room() && first_batch_bytes == 0 && limits.share < left {
                let Some(larger) = read_one(target, limits, Budget { bytes: left, ..budget }, may_block)
                else {
                    return;
                };
                answer = larger;
            }

            if budget.withholds(&answer) && !self.lacks_memory {
                self.withheld = Some(Withheld { position, budget });
            } else if others_served > 0 && answer.lacks_room() && left < wanted {
                // A search for smaller batches in all other partitions would cost more than the next request.
                is_exhausted = true;
            }
            self.put(position, target, answer, broker_left);
            self.pending.pop_front();
        }
    }

    /// Repeats a read with a lease. If no memory becomes free in time, the partition stays without records.
    pub(super) async fn read_withheld(
        &mut self,
        bounds: &FetchBounds,
        targets: &[Target],
        limits: &Limits,
        withheld: Withheld,
    ) {
        let Withheld { position, budget } = withheld;
        let target = &targets[position];
        let Ok(partition) = &target.partition else { return };
        let wanted = LargeRead {
            offset: target.requested.fetch_offset,
            budget: budget.whole(),
            upto: limits.upto,
            free_bytes: budget.free_bytes,
            leased_bytes: self.leases.iter().map(|lease| lease.batch.len()).sum(),
        };

        let _held_meanwhile = self.hold(bounds, limits.reader);
        let answer = match bounds.large_batches.read(partition, wanted).await {
            Ok(Some(LeasedRead { read, lease })) => {
                self.leases.extend(lease);
                PartitionAnswer::read(target, limits, budget, read, None)
            }
            Ok(None) => {
                self.lacks_memory = true;
                self.is_full = true;
                return;
            }
            Err(error) => read_error(target, partition, limits, &error),
        };
        self.put(position, target, answer, budget.free_bytes);
    }

    /// Counts the records in memory as unsent, until the result is dropped.
    pub(super) fn hold(&self, bounds: &FetchBounds, reader: Reader) -> UnsentBytes {
        let mut memory_bytes = 0;
        for chunk in self.answers.iter().flat_map(|answer| &answer.records) {
            if let Chunk::Memory(records) = chunk {
                memory_bytes += records.len();
            }
        }
        bounds.hold(reader.fetcher(), memory_bytes, self.leases.clone())
    }

    /// Returns the next positions for whose records there is room, however many they are.
    pub(super) fn fitting(&self, targets: &[Target], share: usize, bytes_max: usize) -> Vec<usize> {
        let mut left = bytes_max.saturating_sub(self.bytes);
        let fits = |position: &usize| {
            let wanted = targets.get(*position).map(|target| target.requested.wanted_bytes().min(share));
            let rest = wanted.and_then(|wanted| left.checked_sub(wanted));
            left = rest.unwrap_or(0);
            rest.is_some()
        };
        self.pending.iter().copied().take_while(fits).collect()
    }

    /// Returns a function that loads the requested batches into the page cache; `None` if there is nothing to do. What
    /// this response has no room for, the next one needs, and it is often in between.
    pub(super) fn load(
        &self,
        logs: &LogManager,
        targets: &[Target],
        limits: &Limits,
    ) -> Option<impl FnOnce() + Send + use<>> {
        let mut left = limits.bytes_max.min(LOAD_BYTES_MAX);
        let wanted = self.pending.iter().filter_map(|position| {
            let target = targets.get(*position)?;
            let partition = target.partition.as_ref().ok()?;
            let wanted = target.requested.wanted_bytes().min(left);
            left -= wanted;
            Some((partition.id(), target.requested.fetch_offset, wanted))
        });
        logs.load(&wanted.collect::<Vec<_>>())
    }

    /// Sets the result of a target, for which `broker_left` was left of the broker's limit.
    pub(super) fn put(
        &mut self,
        position: usize,
        target: &Target,
        mut answer: PartitionAnswer,
        broker_left: usize,
    ) {
        let bytes = answer.records_bytes();
        let wanted = target.requested.wanted_bytes();
        answer.is_oversized = bytes > broker_left.min(wanted);
        self.is_full |= bytes > broker_left || answer.cut_at.is_some_and(|limit| limit < wanted);

        self.bytes += bytes;
        self.limited_bytes += answer.limited_bytes();
        self.available_bytes += answer.available_bytes();
        self.served += usize::from(bytes > 0);
        self.urgent += usize::from(answer.is_urgent());

        if self.answers.len() <= position {
            self.answers.resize_with(position + 1, PartitionAnswer::unread);
        }
        let before = std::mem::replace(&mut self.answers[position], answer);
        self.bytes -= before.records_bytes();
        self.limited_bytes -= before.limited_bytes();
        self.available_bytes -= before.available_bytes();
        self.served -= usize::from(before.records_bytes() > 0);
        self.urgent -= usize::from(before.is_urgent());
    }
}
