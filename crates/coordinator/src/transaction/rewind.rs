//! Transactional ids of a cluster that was put back to an earlier state, and whose producers live on.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::core::{TransactionCore, write};
use super::state::Transaction;
use crate::Decision;
use klamm_base::error::ErrorCode;
use klamm_base::types::TimestampMs;
use klamm_records::transaction::TransactionState;

impl TransactionCore {
    /// Transactional ids with the producers that have them now.
    pub fn known(&self) -> Vec<(Arc<str>, Transaction)> {
        self.transactions.iter().map(|(id, transaction)| (Arc::clone(id), transaction.clone())).collect()
    }

    /// Gives a transactional id back to the producer that had it before the cluster was put back. The producer is fenced if it had a
    /// transaction open, of which the cluster knows nothing any more.
    pub fn give_back(
        &self,
        now_ms: TimestampMs,
        id: &Arc<str>,
        known: Transaction,
    ) -> Decision<Self, Result<(), ErrorCode>> {
        let is_open = !matches!(
            known.state,
            TransactionState::Empty | TransactionState::CompleteCommit | TransactionState::CompleteAbort
        );
        let producer_epoch = known.producer_epoch.saturating_add(i16::from(is_open));
        let (state, partitions) = (TransactionState::Empty, BTreeSet::new());
        let given =
            Transaction { state, partitions, producer_epoch, started_ms: -1, updated_ms: now_ms, ..known };
        write(id, given).with_answer(Ok(()))
    }
}
