//! Apache Kafka's Java client (`Sender`, `TransactionManager`, `RecordAccumulator`).
//!
//! A batch keeps its sequence number in retries, and after a failure one batch is sent at a time. New batches go to
//! a new leader while older ones are still in flight to the former one. The epoch is bumped when the batch after the
//! last acknowledged one is out of order; all batches of the partition then get new sequence numbers.

use super::{Client, IN_FLIGHT, Record, unexpected};
use crate::runner::Violation;
use klamm_base::error::ErrorCode;
use klamm_base::types::{NodeId, ProducerEpoch, ProducerId};
use klamm_log::SequencedRecord;

pub(in crate::replication) struct Java {
    id: ProducerId,
    epoch: ProducerEpoch,
    partitions: Vec<PartitionState>,
}

/// Batches of one partition.
#[derive(Clone, Debug)]
struct PartitionState {
    /// Batches without an acknowledgement, in order.
    batches: Vec<Batch>,
    next: u64,
    epoch: ProducerEpoch,
    next_sequence: i32,
    last_acknowledged: i32,
}

#[derive(Clone, Copy, Debug)]
struct Batch {
    record: Record,
    is_in_flight: bool,
    /// True if the batch got a new sequence number.
    was_reset: bool,
}

impl Java {
    pub(in crate::replication) fn new(id: ProducerId, partitions: usize) -> Self {
        let state = PartitionState {
            batches: Vec::new(),
            next: 0,
            epoch: 0,
            next_sequence: 0,
            last_acknowledged: -1,
        };
        Self { id, epoch: 0, partitions: vec![state; partitions] }
    }
}

impl PartitionState {
    /// Restarts the sequence numbers of the unacknowledged batches at 0.
    fn begin(&mut self, epoch: ProducerEpoch) {
        for (sequence, batch) in (0..).zip(&mut self.batches) {
            batch.record.sent = SequencedRecord { epoch, sequence, ..batch.record.sent };
            batch.was_reset = true;
        }
        self.next_sequence = i32::try_from(self.batches.len()).unwrap_or(i32::MAX);
        (self.epoch, self.last_acknowledged) = (epoch, -1);
    }
}

impl Client for Java {
    fn next(&mut self, partition: usize, _: NodeId, on_connection: usize) -> Option<Record> {
        let state = &mut self.partitions[partition];
        if on_connection >= IN_FLIGHT {
            return None;
        }
        if let Some(waiting) = state.batches.iter().position(|batch| !batch.is_in_flight) {
            let first = state.batches.first_mut().filter(|_| waiting == 0)?;
            first.is_in_flight = true;
            return Some(first.record);
        }
        if state.epoch != self.epoch {
            if !state.batches.is_empty() {
                return None;
            }
            state.begin(self.epoch);
        }
        let sent =
            SequencedRecord { producer_id: self.id, epoch: state.epoch, sequence: state.next_sequence };
        let record = Record { sent, count: state.next };
        state.batches.push(Batch { record, is_in_flight: true, was_reset: false });
        (state.next, state.next_sequence) = (state.next + 1, state.next_sequence + 1);
        Some(record)
    }

    fn answered(
        &mut self,
        partition: usize,
        record: Record,
        answer: Result<(), ErrorCode>,
    ) -> Result<Vec<u64>, Violation> {
        let state = &mut self.partitions[partition];
        let place = state.batches.iter().position(|batch| batch.record.count == record.count);
        let Some(place) = place else { return Ok(Vec::new()) };
        let Batch { record: current, was_reset, .. } = state.batches[place];
        match answer {
            Ok(()) | Err(ErrorCode::DuplicateSequenceNumber) => {
                state.batches.remove(place);
                state.last_acknowledged = state.last_acknowledged.max(current.sent.sequence);
                return Ok(vec![record.count]);
            }
            Err(ErrorCode::OutOfOrderSequenceNumber) => {
                if !was_reset && current.sent.sequence == state.last_acknowledged + 1 {
                    self.epoch += 1;
                    state.begin(self.epoch);
                }
            }
            Err(code) if code.is_retriable() => {}
            Err(code) => return Err(unexpected(record, code)),
        }
        state.batches[place].is_in_flight = false;
        Ok(Vec::new())
    }

    fn drop_record(&mut self) {
        if self.partitions.iter().all(|state| state.batches.is_empty()) {
            self.epoch += 1;
        }
    }
}
