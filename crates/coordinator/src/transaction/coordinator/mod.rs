//! Transaction coordinator (`TransactionCoordinator`): requests that take more than one decision, and writing of
//! transaction markers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI16, Ordering};

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::core::{
    EndedTransaction, InitProducerId, ListedTransaction, ProducerIdAndEpoch, TransactionCore,
    TransactionFilter, TransactionPartitions, TransactionRequestError,
};
use super::end::EndTransaction;
use super::markers::{self, MarkerSink};
use super::settings::TransactionSettings;
use crate::{CommittedAppend, Coordinator, Decision};
use klamm_base::clock::{Clock, MonotonicMs};
use klamm_base::error::ErrorCode;
use klamm_base::types::{ProducerId, TimestampMs, TopicPartition};

/// Delay before the completion of a transaction is written again after an error.
const COMPLETE_RETRY_MS: i64 = 100;

/// Transaction coordinator with one core for each partition of `__transaction_state` that this broker leads.
pub type TransactionCoordinator = Coordinator<TransactionCore>;

/// Source of unused producer ids.
pub trait ProducerIdSource: Send + Sync + 'static {
    /// Returns the next producer id.
    ///
    /// # Errors
    /// If the controller assigns none.
    fn next(&self) -> BoxFuture<'static, Result<ProducerId, ErrorCode>>;
}

/// Settings of the transaction coordinator, and its interfaces to the cluster.
pub struct TransactionContext {
    pub(super) settings: Arc<TransactionSettings>,
    /// Finalized level of `transaction.version`.
    pub(super) version: AtomicI16,
    markers: Arc<dyn MarkerSink>,
    producer_ids: Arc<dyn ProducerIdSource>,
    /// Number of completed transactions per partition. A change wakes requests that wait for a completion.
    completed: Mutex<BTreeMap<i32, watch::Sender<u64>>>,
}

impl TransactionContext {
    /// Creates a context that writes markers to `markers` and takes new producer ids from `producer_ids`.
    pub fn new(
        settings: TransactionSettings,
        markers: Arc<dyn MarkerSink>,
        producer_ids: Arc<dyn ProducerIdSource>,
    ) -> Self {
        Self {
            settings: Arc::new(settings),
            version: AtomicI16::new(0),
            markers,
            producer_ids,
            completed: Mutex::default(),
        }
    }
}

/// Retries a request while the previous transaction is being completed. That takes only a moment; a client would wait
/// longer before its retry.
struct RetryWait {
    completed: watch::Receiver<u64>,
    until_ms: MonotonicMs,
    retry_ms: i64,
    clock: Clock,
}

impl RetryWait {
    /// Returns true if the request should be retried after this error. Waits until a transaction is completed or the
    /// retry interval is over.
    async fn should_retry(&mut self, error: Option<&ErrorCode>) -> bool {
        let now_ms = self.clock.monotonic_ms();
        if error != Some(&ErrorCode::ConcurrentTransactions) || now_ms >= self.until_ms {
            return false;
        }

        let retry_at_ms = (now_ms + self.retry_ms).min(self.until_ms);
        tokio::select! {
            _ = self.completed.changed() => {}
            () = self.clock.sleep_until(retry_at_ms) => {}
        }
        true
    }
}

/// True if the error ends a producer or its transaction, and a newer state might not return it.
fn is_final(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::ProducerFenced
            | ErrorCode::InvalidProducerIdMapping
            | ErrorCode::InvalidTxnState
            | ErrorCode::TransactionAbortable
    )
}

impl Coordinator<TransactionCore> {
    /// Sets the finalized level of `transaction.version`.
    pub fn set_version(&self, version: i16) {
        if self.context.version.swap(version, Ordering::Relaxed) == version {
            return;
        }

        for runtime in self.runtimes() {
            let decide = move |_: &TransactionCore, _, _| {
                TransactionCore::version_changed(version).with_answer(Some(Ok::<_, ErrorCode>(())))
            };
            // A core that is still loading reads the level from the context.
            tokio::spawn(async move { runtime.ask(decide).await });
        }
    }

    fn retry_wait(&self, transactional_id: &str) -> RetryWait {
        let partition = self.partition_for(transactional_id);
        let completed = self.context.completed.lock().entry(partition).or_default().subscribe();
        let settings = &self.context.settings;
        let until_ms = self.clock.monotonic_ms() + settings.retry_max_ms;
        RetryWait { completed, until_ms, retry_ms: settings.retry_ms, clock: self.clock.clone() }
    }

    /// Like [`Self::ask`], but a final refusal waits until a record is committed. A broker that has lost the partition
    /// without knowing it yet cannot commit, so it refuses nobody on the grounds of its outdated state.
    async fn ask_confirmed<T, E>(
        &self,
        transactional_id: &str,
        decide: impl FnOnce(&TransactionCore, TimestampMs) -> Decision<TransactionCore, Result<T, E>>
        + Send
        + 'static,
        is_refusal: fn(&Result<T, E>) -> bool,
    ) -> Result<T, E>
    where
        T: Send + 'static,
        E: From<ErrorCode> + Send + 'static,
    {
        if !self.has_followers(transactional_id) {
            return self.ask(transactional_id, decide).await;
        }

        let id: Arc<str> = transactional_id.into();
        self.ask(transactional_id, move |core, now_ms| {
            let mut decision = decide(core, now_ms);
            if is_refusal(&decision.answer) {
                debug_assert!(decision.events.is_empty(), "a refusal changes nothing");
                decision.events.push(core.repeat_record(id));
            }
            decision
        })
        .await
    }

    /// Runs a request that returns a producer, again with a new producer id if it needs one.
    async fn ask_for_producer(
        &self,
        transactional_id: &str,
        decide: impl Fn(
            &TransactionCore,
            TimestampMs,
            Option<ProducerId>,
        ) -> Decision<TransactionCore, Result<ProducerIdAndEpoch, TransactionRequestError>>
        + Clone
        + Send
        + 'static,
    ) -> Result<ProducerIdAndEpoch, ErrorCode> {
        let mut new_id = None;
        loop {
            let decide = decide.clone();
            let response = self.ask_confirmed(
                transactional_id,
                move |core, now_ms| decide(core, now_ms, new_id),
                |response| matches!(response, Err(TransactionRequestError::Code(code)) if is_final(*code)),
            );
            match response.await {
                Ok(producer) => return Ok(producer),
                Err(TransactionRequestError::Code(code)) => return Err(code),
                Err(TransactionRequestError::NeedsProducerId) if new_id.is_some() => {
                    return Err(ErrorCode::UnknownServerError);
                }
                Err(TransactionRequestError::NeedsProducerId) => {
                    new_id = Some(self.context.producer_ids.next().await?)
                }
            }
        }
    }

    /// InitProducerId with a transactional id.
    ///
    /// # Errors
    /// Kafka's codes.
    pub async fn init(&self, request: InitProducerId) -> Result<ProducerIdAndEpoch, ErrorCode> {
        let request = Arc::new(request);
        let mut retry_wait = self.retry_wait(&request.transactional_id);
        loop {
            let init = Arc::clone(&request);
            let decide = move |core: &TransactionCore, now_ms, new_id| core.init(now_ms, &init, new_id);
            let producer = self.ask_for_producer(&request.transactional_id, decide).await;
            if !retry_wait.should_retry(producer.as_ref().err()).await {
                return producer;
            }
        }
    }

    /// Adds partitions to a transaction.
    ///
    /// # Errors
    /// Kafka's codes; `PRODUCER_FENCED` for an older epoch.
    pub async fn add_partitions(&self, request: TransactionPartitions) -> Result<(), ErrorCode> {
        let request = Arc::new(request);
        let mut retry_wait = self.retry_wait(&request.transactional_id);
        loop {
            let add = Arc::clone(&request);
            let decide = move |core: &TransactionCore, now_ms| core.add_partitions(now_ms, &add);
            let added = self
                .ask_confirmed(&request.transactional_id, decide, |added| added.is_err_and(is_final))
                .await;
            if !retry_wait.should_retry(added.as_ref().err()).await {
                return added;
            }
        }
    }

    /// Checks for each partition if it belongs to the transaction.
    ///
    /// # Errors
    /// Kafka's codes, if they concern all partitions.
    pub async fn verify_partitions(
        &self,
        request: TransactionPartitions,
    ) -> Result<Vec<(TopicPartition, Option<ErrorCode>)>, ErrorCode> {
        let transactional_id = Arc::clone(&request.transactional_id);
        let decide = |core: &TransactionCore, _| Decision::answer(core.verify_partitions(request));
        self.ask_confirmed(&transactional_id, decide, |verified| match verified {
            Ok(partitions) => partitions.iter().any(|(_, error)| error.is_some_and(is_final)),
            Err(code) => is_final(*code),
        })
        .await
    }

    /// EndTxn. Returns when the end is decided; the markers are written afterwards.
    ///
    /// # Errors
    /// Kafka's codes.
    pub async fn end(&self, request: EndTransaction) -> Result<ProducerIdAndEpoch, ErrorCode> {
        let request = Arc::new(request);
        let end = Arc::clone(&request);
        let decide = move |core: &TransactionCore, now_ms, new_id| core.end(now_ms, &end, new_id);
        self.ask_for_producer(&request.transactional_id, decide).await
    }

    /// ListTransactions over all partitions.
    ///
    /// # Errors
    /// `COORDINATOR_LOAD_IN_PROGRESS` if a partition is still loading.
    pub async fn list(&self, filter: TransactionFilter) -> Result<Vec<ListedTransaction>, ErrorCode> {
        let lists = self.ask_all(move |core, now_ms| Decision::answer(core.list(now_ms, &filter))).await;
        Ok(lists.into_iter().collect::<Result<Vec<_>, _>>()?.concat())
    }

    /// All transactional ids with their producers.
    pub async fn known(&self) -> Vec<(Arc<str>, super::state::TransactionMetadata)> {
        let per_partition = self.ask_all(|core, _| Decision::answer(core.known())).await;
        per_partition.into_iter().filter_map(Result::ok).flatten().collect()
    }

    /// Aborts a timed-out transaction that needs a new producer id. If there is none, the next check tries again.
    pub(super) fn abort_with_next_id(
        self: Arc<Self>,
        partition: i32,
        id: Arc<str>,
        producer: ProducerIdAndEpoch,
    ) {
        let stopped = self.stopped.clone();
        let abort = async move {
            let Ok(new_id) = self.context.producer_ids.next().await else { return };
            let decide = move |core: &TransactionCore, now_ms| {
                core.abort_timed_out(now_ms, &id, producer, Some(new_id)).with_answer(Ok::<_, ErrorCode>(()))
            };
            let _ = self.ask_partition(partition, decide).await;
        };
        tokio::spawn(async move { stopped.run_until_cancelled(abort).await });
    }

    /// Writes the markers of a transaction whose end is committed, and completes the transaction.
    pub(super) fn write_markers(self: Arc<Self>, committed: CommittedAppend, ended: EndedTransaction) {
        let stopped = self.stopped.clone();
        tokio::spawn(async move {
            stopped.run_until_cancelled(self.write_markers_and_complete(&committed, &ended)).await
        });
    }

    async fn write_markers_and_complete(&self, committed: &CommittedAppend, ended: &EndedTransaction) {
        let CommittedAppend { partition, leader_epoch, generation } = committed;
        let begin = |partition: &TopicPartition, marker: &_| {
            // A marker that an outdated state writes could end the producer's next transaction.
            generation.run_if_current(|| self.context.markers.begin(partition, marker))
        };
        if markers::write(ended, *leader_epoch, &self.clock, begin).await.is_err() {
            return;
        }

        while self.complete(committed, ended).await.is_err() {
            // A reloaded state writes the markers itself, and a broker that no longer leads the partition must not.
            if !generation.is_current() {
                return;
            }
            self.clock.sleep_for(COMPLETE_RETRY_MS).await;
        }

        if let Some(completed) = self.context.completed.lock().get(&partition.index()) {
            completed.send_modify(|completed| *completed += 1);
        }
    }

    /// Writes the record that completes a transaction, but only in the state that has written its markers. A newer state
    /// writes markers of its own, and those must not arrive during the producer's next transaction.
    async fn complete(&self, committed: &CommittedAppend, ended: &EndedTransaction) -> Result<(), ErrorCode> {
        let runtime = self.runtime_in_epoch(committed.partition.index(), committed.leader_epoch)?;
        let generation = committed.generation.clone();
        let transactional_id = Arc::clone(&ended.transactional_id);
        let producer = ended.producer;

        let decide = move |core: &TransactionCore, now_ms, _| {
            if !generation.is_current() {
                return Decision::answer(Some(Err(ErrorCode::NotCoordinator)));
            }
            core.complete(now_ms, &transactional_id, producer).with_answer(Some(Ok(())))
        };
        runtime.ask(decide).await
    }
}

#[cfg(test)]
mod tests;
