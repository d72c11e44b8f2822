//! EndTxn.

use std::sync::Arc;

use super::core::{Producer, ProducerError, TransactionCore, end};
use super::state::{EPOCH_BUMP_FROM, NO_EPOCH, NO_PRODUCER_ID, Transaction};
use crate::Decision;
use klamm_base::error::ErrorCode;
use klamm_base::types::{ProducerEpoch, ProducerId, TimestampMs};
use klamm_records::transaction::TransactionState;

/// EndTxn request.
#[derive(Clone, Debug)]
pub struct EndTransaction {
    pub transactional_id: Arc<str>,
    pub producer: Producer,
    pub is_commit: bool,
    /// Transaction version of the producer: 0 or 2.
    pub client_version: i16,
}

/// Answer to a producer that keeps its epoch.
const NO_PRODUCER: Producer = Producer { id: NO_PRODUCER_ID, epoch: NO_EPOCH };

/// Effect of EndTxn.
enum EndAction {
    /// The request was a repetition.
    AlreadyDone,
    End,
}

impl TransactionCore {
    /// EndTxn. Answered when the end is decided; the markers follow. `new_id` is an unused producer id, if the previous
    /// attempt asked for one.
    pub fn end(
        &self,
        now_ms: TimestampMs,
        request: &EndTransaction,
        new_id: Option<ProducerId>,
    ) -> Decision<Self, Result<Producer, ProducerError>> {
        let Some(transaction) = self.transactions.get(&request.transactional_id) else {
            return Decision::answer(Err(ErrorCode::InvalidProducerIdMapping.into()));
        };
        let bumps = request.client_version >= EPOCH_BUMP_FROM;
        let ended =
            if bumps { check_end(transaction, request) } else { check_plain_end(transaction, request) };
        let ended = ended.and_then(|what| match what {
            EndAction::AlreadyDone => Ok(None),
            EndAction::End if bumps && transaction.is_exhausted() => {
                new_id.map(Some).ok_or(ProducerError::NeedsProducerId)
            }
            EndAction::End => Ok(Some(NO_PRODUCER_ID)),
        });
        let answer = |(id, epoch)| Ok(if bumps { Producer { id, epoch } } else { NO_PRODUCER });
        match ended {
            Ok(None) => Decision::answer(answer((transaction.producer_id, transaction.producer_epoch))),
            Ok(Some(next)) => {
                let ending = transaction.ending(request.is_commit, request.client_version, next, now_ms);
                let answer = answer(ending.next_producer());
                end(&request.transactional_id, ending).with_answer(answer)
            }
            Err(refused) => Decision::answer(Err(refused)),
        }
    }
}

/// Checks EndTxn before KIP-890. The epoch stays the same, so only the state shows a repeated request.
fn check_plain_end(transaction: &Transaction, request: &EndTransaction) -> Result<EndAction, ProducerError> {
    if transaction.producer_id != request.producer.id {
        return Err(ErrorCode::InvalidProducerIdMapping.into());
    }
    if transaction.producer_epoch != request.producer.epoch {
        return Err(ErrorCode::ProducerFenced.into());
    }
    match (transaction.state, request.is_commit) {
        (TransactionState::Ongoing, _) => Ok(EndAction::End),
        (TransactionState::CompleteCommit, true) | (TransactionState::CompleteAbort, false) => {
            Ok(EndAction::AlreadyDone)
        }
        (TransactionState::PrepareCommit, true) | (TransactionState::PrepareAbort, false) => {
            Err(ErrorCode::ConcurrentTransactions.into())
        }
        (
            TransactionState::Empty
            | TransactionState::PrepareCommit
            | TransactionState::PrepareAbort
            | TransactionState::CompleteCommit
            | TransactionState::CompleteAbort,
            _,
        ) => Err(ErrorCode::InvalidTxnState.into()),
    }
}

/// Checks EndTxn since KIP-890. The epoch distinguishes a repeated request from a new one, and a producer that does not
/// know if it has written anything may abort a transaction that was not started.
fn check_end(transaction: &Transaction, request: &EndTransaction) -> Result<EndAction, ProducerError> {
    const LAST_EPOCH: ProducerEpoch = ProducerEpoch::MAX - 1;
    let (state, epoch) = (transaction.state, transaction.producer_epoch);
    let is_previous_id = transaction.previous_producer_id == request.producer.id
        && request.producer.epoch == LAST_EPOCH
        && epoch == 0;
    let is_previous_epoch = request.producer.epoch.checked_add(1) == Some(epoch);
    let is_repeated = is_previous_id || is_previous_epoch;
    if transaction.producer_id != request.producer.id && !is_previous_id {
        return Err(ErrorCode::InvalidProducerIdMapping.into());
    }
    let is_current = request.producer.epoch == epoch;
    let is_valid = match state {
        TransactionState::Ongoing | TransactionState::Empty => is_current,
        TransactionState::PrepareCommit | TransactionState::PrepareAbort => is_previous_epoch,
        TransactionState::CompleteCommit | TransactionState::CompleteAbort => is_repeated || is_current,
    };
    if !is_valid {
        return Err(ErrorCode::ProducerFenced.into());
    }
    match (state, request.is_commit) {
        (TransactionState::Ongoing, _) | (TransactionState::Empty, false) => Ok(EndAction::End),
        (TransactionState::CompleteCommit, true) | (TransactionState::CompleteAbort, false)
            if is_repeated =>
        {
            Ok(EndAction::AlreadyDone)
        }
        (TransactionState::CompleteCommit | TransactionState::CompleteAbort, false) if !is_repeated => {
            Ok(EndAction::End)
        }
        (TransactionState::PrepareCommit, true) | (TransactionState::PrepareAbort, false) => {
            Err(ErrorCode::ConcurrentTransactions.into())
        }
        (
            TransactionState::Empty
            | TransactionState::PrepareCommit
            | TransactionState::PrepareAbort
            | TransactionState::CompleteCommit
            | TransactionState::CompleteAbort,
            _,
        ) => Err(ErrorCode::InvalidTxnState.into()),
    }
}
