//! librdkafka (`rd_kafka_toppar_producer_serve`, `rd_kafka_handle_Produce_error`).
//!
//! After an error, it waits for all responses of the partition, and then retries from the first failed batch on. A
//! batch that is out of order after a failure bumps the epoch once no request is in flight in any partition; the
//! unacknowledged batches then get new sequence numbers. An acknowledgement covers all earlier batches.

use std::collections::BTreeSet;

use super::{Client, IN_FLIGHT, Record, unexpected};
use crate::runner::Violation;
use klamm_base::error::ErrorCode;
use klamm_base::types::{NodeId, ProducerEpoch, ProducerId};
use klamm_log::SequencedRecord;

pub(in crate::replication) struct Librdkafka {
    id: ProducerId,
    epoch: ProducerEpoch,
    /// True if the epoch is bumped once no request is in flight.
    bumps_epoch: bool,
    partitions: Vec<PartitionState>,
}

/// Batches of one partition.
#[derive(Clone, Debug, Default)]
struct PartitionState {
    /// Records to retry.
    retries: BTreeSet<u64>,
    /// Number of the next new record.
    next: u64,
    in_flight: usize,
    leader: NodeId,
    /// True if all responses have to arrive before the next request.
    is_draining: bool,
    epoch: ProducerEpoch,
    /// Record with sequence number 0 in this epoch.
    base: u64,
    next_acknowledged: i32,
}

impl Librdkafka {
    pub(in crate::replication) fn new(id: ProducerId, partitions: usize) -> Self {
        let state = PartitionState { epoch: -1, ..PartitionState::default() };
        Self { id, epoch: 0, bumps_epoch: false, partitions: vec![state; partitions] }
    }
}

impl Client for Librdkafka {
    fn next(&mut self, partition: usize, leader: NodeId, _: usize) -> Option<Record> {
        let state = &mut self.partitions[partition];
        if state.leader != leader {
            (state.leader, state.is_draining) = (leader, true);
        }
        let is_drained = state.in_flight == 0;
        state.is_draining &= !is_drained;
        if self.bumps_epoch || state.is_draining || state.in_flight >= IN_FLIGHT {
            return None;
        }
        let count = state.retries.first().copied().unwrap_or(state.next);
        if state.epoch != self.epoch {
            if !is_drained {
                return None;
            }
            (state.epoch, state.base, state.next_acknowledged) = (self.epoch, count, 0);
        }
        if !state.retries.remove(&count) {
            state.next += 1;
        }
        state.in_flight += 1;
        let sequence = i32::try_from(count - state.base).unwrap_or(i32::MAX);
        Some(Record { sent: SequencedRecord { producer_id: self.id, epoch: state.epoch, sequence }, count })
    }

    fn answered(
        &mut self,
        partition: usize,
        record: Record,
        answer: Result<(), ErrorCode>,
    ) -> Result<Vec<u64>, Violation> {
        let Record { sent: SequencedRecord { sequence, .. }, count } = record;
        let state = &mut self.partitions[partition];
        state.in_flight -= 1;
        let mut stored = Vec::new();
        match answer {
            Ok(()) => {
                let later = state.retries.split_off(&count);
                stored.extend(std::mem::replace(&mut state.retries, later));
                stored.push(count);
                state.next_acknowledged = sequence + 1;
            }
            Err(ErrorCode::DuplicateSequenceNumber) => {
                stored.push(count);
                state.next_acknowledged = sequence + 1;
            }
            Err(ErrorCode::OutOfOrderSequenceNumber) if sequence > state.next_acknowledged => {
                state.retries.insert(count);
                self.bumps_epoch = true;
            }
            Err(code) if code.is_retriable() => {
                state.retries.insert(count);
                state.is_draining = true;
            }
            Err(code) => return Err(unexpected(record, code)),
        }
        if self.bumps_epoch && self.partitions.iter().all(|state| state.in_flight == 0) {
            (self.bumps_epoch, self.epoch) = (false, self.epoch + 1);
        }
        Ok(stored)
    }

    fn drop_record(&mut self) {
        if self.partitions.iter().all(|state| state.in_flight == 0 && state.retries.is_empty()) {
            self.epoch += 1;
        }
    }
}
