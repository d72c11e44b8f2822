//! Requests of Produce and TxnOffsetCommit to the transaction coordinator before the first write to a partition
//! (KIP-890, `AddPartitionsToTxnManager`).

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;

use crate::node::BrokerHandles;
use klamm_base::error::{ErrorCode, name};
use klamm_base::types::TopicPartition;
use klamm_coordinator::transaction::core::{Producer, TransactionPartitions};
use klamm_coordinator::transaction::state::EPOCH_BUMP_FROM;
use klamm_log::{Acks, AppendError, Ops, Origin, Partition, PendingAppend, TransactionalBatch, Verification};

/// Transaction features that a client supports, by the version of its request (`TransactionSupportedOperation`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Supports {
    /// The client has to add partitions explicitly.
    Nothing,
    /// Same as `Nothing`, but the client knows TRANSACTION_ABORTABLE.
    Abortable,
    /// The first write adds a partition, and every transaction ends with a new epoch.
    EpochBump,
}

impl Supports {
    /// Returns the features of a request version. The other arguments are the first versions that have them.
    pub(super) fn of(version: i16, abortable_from: i16, epoch_bump_from: i16) -> Self {
        if version >= epoch_bump_from {
            Self::EpochBump
        } else if version >= abortable_from {
            Self::Abortable
        } else {
            Self::Nothing
        }
    }

    /// True if every transaction ends with a new epoch.
    pub(super) fn epoch_bump(self) -> bool {
        self == Self::EpochBump
    }
}

/// Adds partitions to a transaction, or verifies that they are part of it. Returns those that must not be written
/// to.
pub(super) async fn verify(
    broker: &BrokerHandles,
    transactional_id: Arc<str>,
    producer: Producer,
    partitions: Vec<TopicPartition>,
    supports: Supports,
) -> Vec<(TopicPartition, ErrorCode)> {
    let client_version = if supports.epoch_bump() { EPOCH_BUMP_FROM } else { 0 };
    let request =
        TransactionPartitions { transactional_id, producer, partitions: partitions.clone(), client_version };
    let verified = broker.verifier.verify(request, !supports.epoch_bump()).await;
    let client_error = |code| client_error(code, supports);
    match verified {
        Ok(verified) => {
            let refused =
                |(partition, error): (_, Option<_>)| error.map(|code| (partition, client_error(code)));
            verified.into_iter().filter_map(refused).collect()
        }
        Err(code) => partitions.into_iter().map(|partition| (partition, client_error(code))).collect(),
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "all other codes are unchanged")]
fn client_error(code: ErrorCode, supports: Supports) -> ErrorCode {
    match code {
        ErrorCode::ProducerFenced => ErrorCode::InvalidProducerEpoch,
        ErrorCode::TransactionAbortable if supports == Supports::Nothing => ErrorCode::InvalidTxnState,
        other => other,
    }
}

const ATTRIBUTES_AT: usize = 21;
const MAGIC_AT: usize = 16;
const PRODUCER_ID_AT: usize = 43;
const HEADER_BYTES: usize = 61;
const TRANSACTIONAL: u8 = 0x10;

/// Returns the producer of a transactional batch and its first sequence number; `None` for any other batch.
pub(super) fn producer_of(records: &[u8]) -> Option<(Producer, i32)> {
    if records.len() < HEADER_BYTES
        || records[MAGIC_AT] != 2
        || records[ATTRIBUTES_AT + 1] & TRANSACTIONAL == 0
    {
        return None;
    }
    let (id, rest) = records[PRODUCER_ID_AT..].split_first_chunk()?;
    let (epoch, rest) = rest.split_first_chunk()?;
    let sequence = rest.first_chunk()?;
    let producer = Producer { id: i64::from_be_bytes(*id), epoch: i16::from_be_bytes(*epoch) };
    Some((producer, i32::from_be_bytes(*sequence)))
}

/// Batch that waits for the transaction coordinator.
pub(super) struct Deferred {
    partition: Arc<Partition>,
    records: Bytes,
    producer: Producer,
    acks: Acks,
    verification: Verification,
}

impl Deferred {
    /// Appends a transactional batch, or defers it.
    ///
    /// # Errors
    /// Errors of the partition.
    pub(super) fn begin(
        partition: &Arc<Partition>,
        records: Bytes,
        (producer, base_sequence): (Producer, i32),
        acks: Acks,
        supports: Supports,
    ) -> Result<FirstTry, AppendError> {
        let batch = TransactionalBatch {
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            base_sequence,
            supports_epoch_bump: supports.epoch_bump(),
        };
        Ok(match partition.start_verification(batch)? {
            Some(verification) => {
                let partition = Arc::clone(partition);
                FirstTry::Waits(Self { partition, records, producer, acks, verification })
            }
            None => {
                let terms = (Origin::Client, acks);
                FirstTry::Appended(partition.append_with(records, terms, Ops::new(), None)?)
            }
        })
    }

    /// Partition of the batch.
    pub(super) fn partition(&self) -> TopicPartition {
        TopicPartition { topic: Arc::clone(self.partition.topic()), partition: self.partition.index() }
    }

    pub(super) fn records(&self) -> &Bytes {
        &self.records
    }

    /// Appends the batch.
    ///
    /// # Errors
    /// Errors of the partition.
    pub(super) fn append(self) -> Result<PendingAppend, AppendError> {
        let Self { partition, records, acks, verification, .. } = self;
        partition.append_with(records, (Origin::Client, acks), Ops::new(), Some(&verification))
    }
}

/// Result of the first attempt to append a transactional batch.
pub(super) enum FirstTry {
    Appended(PendingAppend),
    Waits(Deferred),
}

/// Sends the deferred batches of a request to the coordinator. Returns those that must not be appended.
pub(super) async fn verify_deferred(
    broker: &BrokerHandles,
    transactional_id: Arc<str>,
    deferred: &[&Deferred],
    supports: Supports,
) -> HashMap<TopicPartition, AppendError> {
    let unverified = deferred.iter().filter(|deferred| deferred.verification.asks_coordinator());
    let partitions: Vec<_> = unverified.map(|deferred| deferred.partition()).collect();
    let Some(first) = deferred.first().filter(|_| !partitions.is_empty()) else { return HashMap::new() };
    if !supports.epoch_bump() && !broker.verifies_transactions() {
        return HashMap::new();
    }
    let refused = verify(broker, transactional_id, first.producer, partitions, supports).await;
    refused.into_iter().map(|(partition, code)| (partition, refusal(code, supports))).collect()
}

/// Replaces coordinator codes that producers do not expect by one that makes them retry (`handleProduceAppend`).
fn refusal(code: ErrorCode, supports: Supports) -> AppendError {
    let again = matches!(
        code,
        ErrorCode::NetworkException
            | ErrorCode::CoordinatorLoadInProgress
            | ErrorCode::CoordinatorNotAvailable
            | ErrorCode::NotCoordinator
    ) || (code == ErrorCode::ConcurrentTransactions && !supports.epoch_bump());
    if again {
        let message = format!(
            "Unable to verify the partition has been added to the transaction. Underlying error: {}",
            name(code)
        );
        AppendError::with(ErrorCode::NotEnoughReplicas, message)
    } else if code == ErrorCode::InvalidTxnState {
        AppendError::with(code, "Partition was not added to the transaction")
    } else {
        AppendError { code, message: None, record_errors: Vec::new(), log_start_offset: -1 }
    }
}
