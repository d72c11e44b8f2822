//! Transactional ids of one partition of `__transaction_state`: decisions of requests, and replay of events.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use super::settings::TransactionSettings;
use super::state::{EPOCH_BUMP_FROM, NO_EPOCH, NO_PRODUCER_ID, TransactionMetadata, is_exhausted};
use super::transaction_record::TransactionStateRecord;
use crate::{CoordinatorCore, Decision, TimerChange, TimerKind};
use klamm_base::error::ErrorCode;
use klamm_base::types::{ProducerEpoch, ProducerId, TimestampMs, TopicPartition};
use klamm_records::transaction::TransactionState;

/// Producer id and epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerIdAndEpoch {
    pub id: ProducerId,
    pub epoch: ProducerEpoch,
}

impl ProducerIdAndEpoch {
    /// Returns the producer that has a transactional id now.
    pub(super) fn of(transaction: &TransactionMetadata) -> Self {
        Self { id: transaction.producer_id, epoch: transaction.producer_epoch }
    }
}

/// InitProducerId request with a transactional id.
#[derive(Clone, Debug)]
pub struct InitProducerId {
    pub transactional_id: Arc<str>,
    pub timeout_ms: i32,
    /// Producer id and epoch that the producer already has, if it continues after an error (KIP-360).
    pub expected: Option<ProducerIdAndEpoch>,
}

/// Request to add or verify partitions: AddPartitionsToTxn, AddOffsetsToTxn, and the checks of Produce and
/// TxnOffsetCommit.
#[derive(Clone, Debug)]
pub struct TransactionPartitions {
    pub transactional_id: Arc<str>,
    pub producer: ProducerIdAndEpoch,
    pub partitions: Vec<TopicPartition>,
    /// Transaction version of the producer: 0 or 2.
    pub client_version: i16,
}

/// Filter of ListTransactions.
#[derive(Clone, Debug, Default)]
pub struct TransactionFilter {
    /// State names; empty for all.
    pub states: Vec<String>,
    /// Producer ids; empty for all.
    pub producer_ids: Vec<ProducerId>,
    /// Minimum duration; negative for all.
    pub duration_ms: i64,
}

/// Transaction as listed by ListTransactions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedTransaction {
    pub transactional_id: Arc<str>,
    pub producer_id: ProducerId,
    pub state: &'static str,
}

/// Error of InitProducerId and EndTxn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionRequestError {
    /// The request must be repeated with an unused producer id.
    NeedsProducerId,
    /// Error code for the client.
    Code(ErrorCode),
}

impl From<ErrorCode> for TransactionRequestError {
    fn from(code: ErrorCode) -> Self {
        Self::Code(code)
    }
}

/// Transaction whose markers have to be written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndedTransaction {
    pub transactional_id: Arc<str>,
    pub producer: ProducerIdAndEpoch,
    pub is_commit: bool,
    pub partitions: Vec<TopicPartition>,
    /// Transaction version with which it was ended.
    pub transaction_version: i16,
    /// Time of the decision.
    pub since_ms: TimestampMs,
}

/// State change or side effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TransactionCoreEvent {
    /// Record that is written to the log.
    Record(TransactionStateRecord),
    /// Writes markers, once all earlier records are committed.
    WriteMarkers(EndedTransaction),
    /// Requests an unused producer id for the abort of a transaction: see [`TransactionCore::abort_timed_out`].
    NeedsProducerId { transactional_id: Arc<str>, producer: ProducerIdAndEpoch },
    /// Sets the finalized level of `transaction.version`.
    Version(i16),
}

/// Timers of a core.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TransactionTimer {
    /// Aborts timed-out transactions.
    TimedOut,
    /// Deletes expired transactional ids.
    Expired,
}

/// Transactional ids of one partition of `__transaction_state` (`TransactionStateManager`).
#[derive(Clone, Debug)]
pub struct TransactionCore {
    settings: Arc<TransactionSettings>,
    /// Finalized level of `transaction.version`.
    version: i16,
    pub(super) transactions: BTreeMap<Arc<str>, TransactionMetadata>,
}

impl TransactionCore {
    pub fn new(settings: Arc<TransactionSettings>, version: i16) -> Self {
        Self { settings, version, transactions: BTreeMap::new() }
    }

    /// InitProducerId with a transactional id. `new_id` is an unused producer id, if the previous attempt asked for
    /// one.
    pub fn init(
        &self,
        now_ms: TimestampMs,
        request: &InitProducerId,
        new_id: Option<ProducerId>,
    ) -> Decision<Self, Result<ProducerIdAndEpoch, TransactionRequestError>> {
        let refuse = |error: TransactionRequestError| Decision::answer(Err(error));
        if !(1..=self.settings.max_timeout_ms).contains(&request.timeout_ms) {
            return refuse(ErrorCode::InvalidTransactionTimeout.into());
        }

        let transaction = match self.transactions.get(&request.transactional_id) {
            Some(transaction) => transaction.clone(),
            None => {
                let Some(producer_id) = new_id else {
                    return refuse(TransactionRequestError::NeedsProducerId);
                };
                TransactionMetadata::new(producer_id, request.timeout_ms, now_ms)
            }
        };
        if request.expected.is_some_and(|expected| !is_expected_producer(&transaction, expected)) {
            return refuse(ErrorCode::ProducerFenced.into());
        }

        match transaction.state {
            TransactionState::PrepareCommit | TransactionState::PrepareAbort => {
                refuse(ErrorCode::ConcurrentTransactions.into())
            }
            TransactionState::Ongoing => {
                // The producer is gone or gets fenced now. No producer gets the epoch that the abort uses.
                let Some(aborted) = self.fence(&transaction, new_id, now_ms) else {
                    return refuse(TransactionRequestError::NeedsProducerId);
                };
                end(&request.transactional_id, aborted)
                    .with_answer(Err(ErrorCode::ConcurrentTransactions.into()))
            }
            TransactionState::Empty | TransactionState::CompleteCommit | TransactionState::CompleteAbort => {
                match start_producer(&transaction, request, new_id, now_ms) {
                    Ok(started) => {
                        let producer = ProducerIdAndEpoch::of(&started);
                        write(&request.transactional_id, started).with_answer(Ok(producer))
                    }
                    Err(error) => refuse(error),
                }
            }
        }
    }

    /// Returns the aborted transaction, or `None` if that needs a new producer id.
    fn fence(
        &self,
        transaction: &TransactionMetadata,
        new_id: Option<ProducerId>,
        now_ms: TimestampMs,
    ) -> Option<TransactionMetadata> {
        let needs_id = self.version >= EPOCH_BUMP_FROM && transaction.is_exhausted();
        let next_producer_id = if needs_id { new_id? } else { NO_PRODUCER_ID };
        Some(transaction.fenced(self.version, next_producer_id, now_ms))
    }

    /// Adds partitions to a transaction.
    pub fn add_partitions(
        &self,
        now_ms: TimestampMs,
        request: &TransactionPartitions,
    ) -> Decision<Self, Result<(), ErrorCode>> {
        let transaction = match self.writable_transaction(request) {
            Ok(transaction) => transaction,
            Err(code) => return Decision::answer(Err(code)),
        };

        let has_all_partitions =
            request.partitions.iter().all(|partition| transaction.partitions.contains(partition));
        if transaction.state == TransactionState::Ongoing && has_all_partitions {
            return Decision::answer(Ok(()));
        }

        let ongoing = transaction.with_partitions(&request.partitions, request.client_version, now_ms);
        write(&request.transactional_id, ongoing).with_answer(Ok(()))
    }

    /// Checks for each partition if it belongs to the transaction.
    ///
    /// # Errors
    /// Kafka's codes, if they concern all partitions.
    pub fn verify_partitions(
        &self,
        request: TransactionPartitions,
    ) -> Result<Vec<(TopicPartition, Option<ErrorCode>)>, ErrorCode> {
        let transaction = self.writable_transaction(&request)?;
        let results = request.partitions.into_iter().map(|partition| {
            let is_added = transaction.partitions.contains(&partition);
            (partition, if is_added { None } else { Some(ErrorCode::TransactionAbortable) })
        });
        Ok(results.collect())
    }

    /// DescribeTransactions for one transactional id; `None` if it is unknown.
    pub fn describe(&self, transactional_id: &str) -> Option<TransactionMetadata> {
        self.transactions.get(transactional_id).cloned()
    }

    /// Returns a record that repeats the state of a transactional id.
    pub(super) fn repeat_record(&self, transactional_id: Arc<str>) -> TransactionCoreEvent {
        let value = self.describe(&transactional_id);
        TransactionCoreEvent::Record(TransactionStateRecord { transactional_id, value })
    }

    /// Returns the transaction in which the producer may write.
    fn writable_transaction(
        &self,
        request: &TransactionPartitions,
    ) -> Result<&TransactionMetadata, ErrorCode> {
        let transaction =
            self.transactions.get(&request.transactional_id).ok_or(ErrorCode::InvalidProducerIdMapping)?;
        if transaction.producer_id != request.producer.id {
            return Err(ErrorCode::InvalidProducerIdMapping);
        }
        if transaction.producer_epoch != request.producer.epoch {
            return Err(ErrorCode::ProducerFenced);
        }
        if transaction.state.is_ending() {
            return Err(ErrorCode::ConcurrentTransactions);
        }
        Ok(transaction)
    }

    /// Aborts a transaction that timed out. `new_id` is an unused producer id, if the previous attempt asked for one.
    pub(super) fn abort_timed_out(
        &self,
        now_ms: TimestampMs,
        transactional_id: &Arc<str>,
        producer: ProducerIdAndEpoch,
        new_id: Option<ProducerId>,
    ) -> Decision<Self> {
        let Some(transaction) = self.transactions.get(transactional_id) else { return Decision::default() };
        if ProducerIdAndEpoch::of(transaction) != producer || !transaction.is_timed_out(now_ms) {
            return Decision::default();
        }

        if let Some(aborted) = self.fence(transaction, new_id, now_ms) {
            return end(transactional_id, aborted);
        }

        let transactional_id = Arc::clone(transactional_id);
        let events = vec![TransactionCoreEvent::NeedsProducerId { transactional_id, producer }];
        Decision { events, ..Decision::default() }
    }

    /// Completes a transaction whose markers are written.
    pub(super) fn complete(
        &self,
        now_ms: TimestampMs,
        transactional_id: &Arc<str>,
        producer: ProducerIdAndEpoch,
    ) -> Decision<Self> {
        match self.transactions.get(transactional_id) {
            Some(ending) if ending.state.is_ending() && ProducerIdAndEpoch::of(ending) == producer => {
                write(transactional_id, ending.completed(now_ms))
            }
            Some(_) | None => Decision::default(),
        }
    }

    /// Sets the finalized level of `transaction.version`.
    pub(super) fn version_changed(version: i16) -> Decision<Self> {
        Decision { events: vec![TransactionCoreEvent::Version(version)], ..Decision::default() }
    }

    /// ListTransactions.
    pub fn list(&self, now_ms: TimestampMs, filter: &TransactionFilter) -> Vec<ListedTransaction> {
        let producer_ids: HashSet<_> = filter.producer_ids.iter().collect();
        let mut listed = Vec::new();
        for (transactional_id, transaction) in &self.transactions {
            let state = transaction.state.name();
            let matches_producer = producer_ids.is_empty() || producer_ids.contains(&transaction.producer_id);
            let matches_state = filter.states.is_empty() || filter.states.iter().any(|name| name == state);
            let matches_duration =
                filter.duration_ms < 0 || now_ms.saturating_sub(transaction.started_ms) > filter.duration_ms;

            if matches_producer && matches_state && matches_duration {
                listed.push(ListedTransaction {
                    transactional_id: Arc::clone(transactional_id),
                    producer_id: transaction.producer_id,
                    state,
                });
            }
        }
        listed
    }

    /// Aborts all transactions that timed out, and arms the next check.
    fn expire_timed_out(&self, now_ms: TimestampMs) -> Decision<Self> {
        let mut decision = Decision::default();
        for (transactional_id, transaction) in &self.transactions {
            if transaction.is_timed_out(now_ms) {
                decision.extend(self.abort_timed_out(
                    now_ms,
                    transactional_id,
                    ProducerIdAndEpoch::of(transaction),
                    None,
                ));
            } else if transaction.state == TransactionState::Ongoing && transaction.started_ms > now_ms {
                // The clock was set back. The timeout starts again instead of waiting for the clock.
                let restarted = TransactionMetadata { started_ms: now_ms, ..transaction.clone() };
                decision.extend(write(transactional_id, restarted));
            }
        }

        decision.timers.push(arm(TransactionTimer::TimedOut, now_ms, self.settings.timed_out_interval_ms));
        decision
    }

    /// Deletes the transactional ids that have not been used for too long, and arms the next check.
    fn expire_unused(&self, now_ms: TimestampMs) -> Decision<Self> {
        let unused_since_ms = now_ms.saturating_sub(self.settings.expiration_ms);
        let mut decision = Decision::default();
        for (transactional_id, transaction) in &self.transactions {
            if transaction.state.can_expire() && transaction.updated_ms <= unused_since_ms {
                let tombstone =
                    TransactionStateRecord { transactional_id: Arc::clone(transactional_id), value: None };
                decision.events.push(TransactionCoreEvent::Record(tombstone));
            }
        }

        decision.timers.push(arm(TransactionTimer::Expired, now_ms, self.settings.expired_interval_ms));
        decision
    }
}

/// Returns the state after InitProducerId: the next epoch, or `new_id` if the epochs are exhausted.
fn start_producer(
    transaction: &TransactionMetadata,
    request: &InitProducerId,
    new_id: Option<ProducerId>,
    now_ms: TimestampMs,
) -> Result<TransactionMetadata, TransactionRequestError> {
    let expected_epoch = request.expected.map(|producer| producer.epoch);
    let is_current = expected_epoch.is_none_or(|epoch| epoch == transaction.producer_epoch);
    if transaction.is_exhausted() && is_current {
        let id = new_id.ok_or(TransactionRequestError::NeedsProducerId)?;
        return Ok(transaction.with_next_id(id, request.timeout_ms, expected_epoch.is_some(), now_ms));
    }
    Ok(transaction.with_next_epoch(request.timeout_ms, expected_epoch, now_ms)?)
}

/// Returns true if a producer that continues after an error may have this id and epoch (KIP-360).
fn is_expected_producer(transaction: &TransactionMetadata, expected: ProducerIdAndEpoch) -> bool {
    transaction.producer_epoch == NO_EPOCH
        || expected.id == transaction.producer_id
        || (expected.id == transaction.previous_producer_id && is_exhausted(expected.epoch))
}

fn record_event(transactional_id: &Arc<str>, value: TransactionMetadata) -> TransactionCoreEvent {
    TransactionCoreEvent::Record(TransactionStateRecord {
        transactional_id: Arc::clone(transactional_id),
        value: Some(value),
    })
}

/// Returns a decision that writes the new state of a transactional id.
pub(super) fn write(transactional_id: &Arc<str>, value: TransactionMetadata) -> Decision<TransactionCore> {
    Decision { events: vec![record_event(transactional_id, value)], ..Decision::default() }
}

/// Writes the end of a transaction, and its markers afterwards.
pub(super) fn end(transactional_id: &Arc<str>, ending: TransactionMetadata) -> Decision<TransactionCore> {
    let ended = ended_transaction(transactional_id, &ending);
    let events = vec![record_event(transactional_id, ending), TransactionCoreEvent::WriteMarkers(ended)];
    Decision { events, ..Decision::default() }
}

fn ended_transaction(transactional_id: &Arc<str>, ending: &TransactionMetadata) -> EndedTransaction {
    debug_assert!(ending.state.is_ending(), "markers are written before the commit or abort is decided");
    EndedTransaction {
        transactional_id: Arc::clone(transactional_id),
        producer: ProducerIdAndEpoch::of(ending),
        is_commit: ending.state == TransactionState::PrepareCommit,
        partitions: ending.partitions.iter().cloned().collect(),
        transaction_version: ending.client_version,
        since_ms: ending.updated_ms,
    }
}

fn arm(timer: TransactionTimer, now_ms: TimestampMs, interval_ms: i64) -> TimerChange<TransactionTimer> {
    TimerChange::Arm { timer, deadline_ms: now_ms.saturating_add(interval_ms) }
}

impl CoordinatorCore for TransactionCore {
    type Event = TransactionCoreEvent;
    type Timer = TransactionTimer;

    /// Writes the markers of transactions that were not completed, after it has committed their state in its own epoch.
    ///
    /// Until then, a follower may still have the former leader's record that completed the transaction. If it became the
    /// leader, it would let the producer continue without writing a marker that fences those of this coordinator.
    fn start(&self, now_ms: TimestampMs) -> Decision<Self> {
        let mut decision = Decision::default();
        for (transactional_id, transaction) in &self.transactions {
            if transaction.state.is_ending() {
                decision.events.push(self.repeat_record(Arc::clone(transactional_id)));
                decision.events.push(TransactionCoreEvent::WriteMarkers(ended_transaction(
                    transactional_id,
                    transaction,
                )));
            }
        }

        decision.timers.push(arm(TransactionTimer::TimedOut, now_ms, self.settings.timed_out_interval_ms));
        decision.timers.push(arm(TransactionTimer::Expired, now_ms, self.settings.expired_interval_ms));
        decision
    }

    fn kind(timer: &TransactionTimer) -> TimerKind {
        match timer {
            TransactionTimer::TimedOut => TimerKind::Round,
            TransactionTimer::Expired => TimerKind::Expiry,
        }
    }

    fn expire(&self, now_ms: TimestampMs, timer: &TransactionTimer) -> Decision<Self> {
        match timer {
            TransactionTimer::TimedOut => self.expire_timed_out(now_ms),
            TransactionTimer::Expired => self.expire_unused(now_ms),
        }
    }

    fn replay(&mut self, event: &TransactionCoreEvent) {
        match event {
            TransactionCoreEvent::Record(TransactionStateRecord {
                transactional_id,
                value: Some(transaction),
            }) => {
                self.transactions.insert(Arc::clone(transactional_id), transaction.clone());
            }
            TransactionCoreEvent::Record(TransactionStateRecord { transactional_id, value: None }) => {
                self.transactions.remove(transactional_id);
            }
            TransactionCoreEvent::Version(version) => self.version = *version,
            TransactionCoreEvent::WriteMarkers(_) | TransactionCoreEvent::NeedsProducerId { .. } => {}
        }
    }
}
