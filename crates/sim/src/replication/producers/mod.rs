//! Idempotent producers like the usual client libraries: batches in flight, retries, and the errors after which they
//! bump their epoch. Each record is a batch, and carries a number that counts up in its partition.

mod java;
mod librdkafka;

use crate::log::Content;
use crate::random::mix;
use crate::runner::Violation;
use klamm_base::error::ErrorCode;
use klamm_base::types::{NodeId, ProducerId};
use klamm_log::SequencedRecord;

pub(super) use java::Java;
pub(super) use librdkafka::Librdkafka;

/// Limit of batches in flight.
const IN_FLIGHT: usize = 5;

/// Record of a producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Record {
    pub(super) sent: SequencedRecord,
    /// Number of the record among those of its producer in the partition, independent of its sequence number.
    pub(super) count: u64,
}

impl Record {
    /// Key under which the application expects the record exactly once.
    pub(super) fn identity(self) -> (ProducerId, u64) {
        (self.sent.producer_id, self.count)
    }
}

impl Content for Record {
    fn digest(&self) -> u64 {
        let SequencedRecord { producer_id, epoch, sequence } = self.sent;
        let sent = (u64::from(epoch.unsigned_abs()) << 32) + u64::from(sequence.unsigned_abs());
        mix(mix(producer_id.unsigned_abs() ^ (self.count << 8)) ^ sent)
    }
}

/// Client library. The simulation transmits its records and the responses.
pub(super) trait Client {
    /// Returns the next record for the leader of a partition. `on_connection` is the number of requests in flight on
    /// the connection.
    fn next(&mut self, partition: usize, leader: NodeId, on_connection: usize) -> Option<Record>;

    /// Processes a response, or `NETWORK_EXCEPTION` if the connection failed. Returns the numbers of the records
    /// that are reported to the application as stored.
    fn answered(
        &mut self,
        partition: usize,
        record: Record,
        answer: Result<(), ErrorCode>,
    ) -> Result<Vec<u64>, Violation>;

    /// Drops a record that was never sent, and bumps the epoch because of that. Does nothing while responses are
    /// pending.
    fn drop_record(&mut self);
}

fn unexpected(record: Record, code: ErrorCode) -> Violation {
    format!("NoFatalError: a producer fails, as {record:?} got {code:?}")
}
