//! Writes the events of a core to its partition. The same atomic write updates the view: the last value of every key,
//! stored beside the log.

use std::sync::{Arc, Weak};

use bytes::Bytes;
use futures_util::future::try_join_all;
use parking_lot::{Mutex, MutexGuard};
use tracing::error;

use super::group::timeline::TimelineStep;
use super::{Coordinator, CoordinatorCore, CoordinatorJournal, LoadedCore, PendingCommit, load};
use klamm_base::error::{ApiError, ErrorCode, StorageError};
use klamm_base::types::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, TimestampMs};
use klamm_log::{AppendError, AppendOrigin, Partition, PendingAppend as LogAppend, TransactionMarker};
use klamm_protocol::batch::{BatchBuilder, TRANSACTIONAL};
use klamm_protocol::compression::Compression;
use klamm_protocol::wire::{DecodeError, EncodeError};
use klamm_storage::{Durability, KeyPrefix, Store, StoreKey, WriteBatch, WritePurpose};

/// Approximate batch size, so that consumers of the topic need no large buffers.
const BATCH_BYTES: usize = 256 * 1024;
/// Number of log bytes read at a time (the default of `offsets.load.buffer.size`).
const READ_BYTES: usize = 5 << 20;
/// Maximum length of an id. Kafka's strings end at 32767 bytes, and a member id is a client id followed by a UUID.
pub(crate) const ID_BYTES_MAX: usize = 32_000;

/// Core whose events are records of a partition.
pub trait PersistentCore: CoordinatorCore {
    /// Settings of the coordinator, and the cluster state that its cores need.
    type Context: Send + Sync + 'static;
    /// State about the log of one partition that is not part of the core.
    type LogTracker: Default + Send + 'static;

    /// Checks an id before its partition is looked up.
    ///
    /// # Errors
    /// If the id does not fit into a record.
    fn check_id(id: &str) -> Result<(), ErrorCode> {
        if id.len() > ID_BYTES_MAX { Err(ErrorCode::InvalidGroupId) } else { Ok(()) }
    }

    /// Returns the state of an empty log.
    fn empty(context: &Self::Context) -> Self;

    /// Adds a step of an applied decision to a timeline. Only groups have timelines.
    fn note(_context: &Self::Context, _now_ms: TimestampMs, _note: TimelineStep) {}

    /// Returns true if the event is written to the log or the view.
    fn is_written(event: &Self::Event) -> bool;

    /// Writes an event, or registers an effect that runs once it is committed.
    ///
    /// # Errors
    /// If the event cannot be written.
    fn write(event: &Self::Event, writer: &mut JournalWriter<'_, Self>) -> Result<(), JournalWriteError>;

    /// Returns the key prefix of a partition's view, or `None` for a topic whose log stays short and is loaded without
    /// a view.
    fn view(partition: i32) -> Option<KeyPrefix>;

    /// Applies an entry of the view to the state.
    ///
    /// # Errors
    /// If the entry cannot be read.
    fn load_entry(&mut self, key: &StoreKey, value: Bytes) -> Result<(), StorageError>;

    /// Applies a record of the log to the state and the view. Returns false if the record type is unknown.
    ///
    /// # Errors
    /// If the record cannot be read.
    fn load_record(
        &mut self,
        record: CoordinatorLogRecord,
        log_tracker: &mut Self::LogTracker,
        view: &mut WriteBatch,
    ) -> Result<bool, CoordinatorRecordError>;

    /// Applies a transaction marker to the state and the view.
    ///
    /// # Errors
    /// If the view cannot be written.
    fn load_marker(
        &mut self,
        _marker: TransactionMarker,
        _partition: i32,
        _view: &mut WriteBatch,
    ) -> Result<(), CoordinatorRecordError> {
        Ok(())
    }

    /// Applies the partition's own producer state after all records are loaded.
    fn loaded(&mut self, _partition: &Partition) {}

    /// Number of log bytes read at a time.
    fn read_bytes(_context: &Self::Context) -> usize {
        READ_BYTES
    }

    /// Compression of the records.
    fn compression(_context: &Self::Context) -> Compression {
        Compression::None
    }
}

/// Record of a coordinator topic.
pub struct CoordinatorLogRecord {
    pub key: Bytes,
    pub value: Option<Bytes>,
    pub partition: i32,
    pub offset: Offset,
    /// Producer, if the record is part of a transaction.
    pub producer: Option<(ProducerId, ProducerEpoch)>,
}

/// Error while reading a record.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CoordinatorRecordError {
    #[error(transparent)]
    Decode(#[from] DecodeError),
    #[error(transparent)]
    Encode(#[from] EncodeError),
    #[error("the key has no record type")]
    NoType,
    #[error("the update has no value")]
    NoValue,
    #[error("unknown transaction state {0}")]
    TransactionState(i8),
}

/// Error while writing an event.
#[derive(Debug)]
pub enum JournalWriteError {
    Encode(EncodeError),
    Refused(AppendError),
}

impl From<EncodeError> for JournalWriteError {
    fn from(error: EncodeError) -> Self {
        Self::Encode(error)
    }
}

impl From<AppendError> for JournalWriteError {
    fn from(error: AppendError) -> Self {
        Self::Refused(error)
    }
}

/// Tells if the state that made a decision is still the current one. Effects of an older state are dropped; the newer
/// state triggers them again.
#[derive(Clone, Debug)]
pub struct LoadGeneration {
    current: Arc<Mutex<u64>>,
    number: u64,
}

impl LoadGeneration {
    /// Returns true if the state is current.
    pub fn is_current(&self) -> bool {
        *self.current.lock() == self.number
    }

    /// Runs `action` if the state is current, and keeps it current meanwhile.
    pub fn run_if_current<T>(&self, action: impl FnOnce() -> T) -> Option<T> {
        let current = self.current.lock();
        if *current == self.number { Some(action()) } else { None }
    }
}

/// Journal of one partition.
pub(crate) struct PartitionJournal<C: PersistentCore> {
    pub partition: Arc<Partition>,
    pub leader_epoch: LeaderEpoch,
    pub store: Store,
    pub context: Arc<C::Context>,
    pub(crate) log_tracker: Mutex<C::LogTracker>,
    coordinator: Weak<Coordinator<C>>,
    /// Incremented when the state is loaded and when the runtime ends.
    generation: Arc<Mutex<u64>>,
}

impl<C: PersistentCore> PartitionJournal<C> {
    pub fn new(
        partition: Arc<Partition>,
        leader_epoch: LeaderEpoch,
        store: Store,
        context: Arc<C::Context>,
        coordinator: Weak<Coordinator<C>>,
    ) -> Self {
        Self {
            partition,
            leader_epoch,
            store,
            context,
            log_tracker: Mutex::default(),
            coordinator,
            generation: Arc::default(),
        }
    }

    /// Logs a failed write, and returns the error code for clients.
    fn report_write_error(&self, error: JournalWriteError) -> ErrorCode {
        let partition = self.partition.name();
        match error {
            JournalWriteError::Encode(error) => {
                error!(partition, %error, "cannot encode coordinator record");
                ErrorCode::UnknownServerError
            }
            JournalWriteError::Refused(refused) => {
                let reason = refused.message.unwrap_or_default();
                error!(partition, reason, "coordinator append refused");
                client_error(refused.code)
            }
        }
    }
}

impl<C: PersistentCore> CoordinatorJournal<C> for PartitionJournal<C> {
    fn load(&self) -> Result<LoadedCore<C>, StorageError> {
        *self.generation.lock() += 1;
        load::load(self)
    }

    fn append(&self, now_ms: TimestampMs, events: &[C::Event]) -> Result<Option<PendingCommit>, ErrorCode> {
        let mut writer = JournalWriter::new(self, now_ms);
        for event in events {
            C::write(event, &mut writer).map_err(|error| self.report_write_error(error))?;
        }
        writer.finish().map_err(|error| self.report_write_error(error))
    }

    fn check(&self, events: &[C::Event]) -> Result<(), ErrorCode> {
        if !events.iter().any(C::is_written) {
            return Ok(());
        }
        if self.store.refusal(WritePurpose::State).is_some() {
            return Err(client_error(ErrorCode::KafkaStorageError));
        }
        self.partition.may_append_in_sync().map_err(|refused| client_error(refused.code))
    }

    fn note(&self, now_ms: TimestampMs, note: TimelineStep) {
        C::note(&self.context, now_ms, note);
    }

    fn close(&self) {
        *self.generation.lock() += 1;
    }
}

/// Collects the records and view changes of one append.
pub struct JournalWriter<'a, C: PersistentCore> {
    journal: &'a PartitionJournal<C>,
    now_ms: TimestampMs,
    /// Producer of the current batch. Transactional records are in batches of their producer.
    producer: Option<(ProducerId, ProducerEpoch)>,
    batch: BatchBuilder,
    /// View changes of the records in `batch`.
    view: WriteBatch,
    /// View changes to write together with the next record or marker.
    next_view: WriteBatch,
    /// Appends to the log that may not be committed yet.
    pending: Vec<LogAppend>,
    /// Callbacks to run when all of them are committed.
    effects: Vec<Box<dyn FnOnce() + Send>>,
}

impl<'a, C: PersistentCore> JournalWriter<'a, C> {
    fn new(journal: &'a PartitionJournal<C>, now_ms: TimestampMs) -> Self {
        Self {
            journal,
            now_ms,
            producer: None,
            batch: BatchBuilder::new(),
            view: WriteBatch::new(),
            next_view: WriteBatch::new(),
            pending: Vec::new(),
            effects: Vec::new(),
        }
    }

    /// Returns the index of the partition.
    pub fn partition(&self) -> i32 {
        self.journal.partition.index()
    }

    pub fn context(&self) -> &'a C::Context {
        &self.journal.context
    }

    pub fn log_tracker(&self) -> MutexGuard<'a, C::LogTracker> {
        self.journal.log_tracker.lock()
    }

    /// Returns the offset of the next record. Nothing else writes to the partition.
    pub fn next_offset(&self) -> Offset {
        let queued = Offset::from(self.batch.record_count());
        self.journal.partition.offsets().log_end + queued
    }

    /// Adds a record. `view` adds its changes to the view (the last value of every key, stored beside the log), which
    /// are written atomically with it. `producer` is set for a transactional record.
    ///
    /// # Errors
    /// If `view` cannot encode its changes, or if the partition refuses a batch. A batch is appended here when it is
    /// full or the producer changes.
    pub fn record(
        &mut self,
        producer: Option<(ProducerId, ProducerEpoch)>,
        (key, value): (Bytes, Option<Bytes>),
        view: impl FnOnce(&mut WriteBatch) -> Result<(), EncodeError>,
    ) -> Result<(), JournalWriteError> {
        if self.producer != producer {
            self.flush()?;
            self.producer = producer;
        }
        if self.batch.record_count() == 0 {
            let batch = BatchBuilder::new().compression(C::compression(&self.journal.context));
            self.batch = match producer {
                Some((id, epoch)) => batch.attributes(TRANSACTIONAL).producer(id, epoch, -1),
                None => batch,
            };
        }

        view(&mut self.view)?;
        self.view.extend(std::mem::take(&mut self.next_view));
        let batch = std::mem::take(&mut self.batch);
        self.batch = batch.record(self.now_ms, Some(&key), value.as_deref());

        if self.batch.size_bytes() >= BATCH_BYTES {
            self.flush()?;
        }
        Ok(())
    }

    /// View changes that are written together with the next record or marker.
    pub fn next_view(&mut self) -> &mut WriteBatch {
        &mut self.next_view
    }

    /// Adds a transaction marker; `view` adds its view changes.
    ///
    /// # Errors
    /// If the marker is refused.
    pub fn marker(
        &mut self,
        marker: &TransactionMarker,
        view: impl FnOnce(&mut WriteBatch) -> Result<(), EncodeError>,
    ) -> Result<(), JournalWriteError> {
        self.flush()?;

        let mut ops = std::mem::take(&mut self.next_view);
        view(&mut ops)?;
        let origin = AppendOrigin::Coordinator { leader_epoch: self.journal.leader_epoch };
        self.pending.push(self.journal.partition.append_marker(marker, origin, ops)?);
        Ok(())
    }

    /// Calls the coordinator after all records so far are committed. If the state is reloaded meanwhile, it makes the
    /// decision again: see [`LoadGeneration`].
    pub fn after_commit(
        &mut self,
        action: impl FnOnce(Arc<Coordinator<C>>, CommittedAppend) + Send + 'static,
    ) {
        let coordinator = self.journal.coordinator.clone();
        let current = Arc::clone(&self.journal.generation);
        let number = *current.lock();
        let committed = CommittedAppend {
            partition: Arc::clone(&self.journal.partition),
            leader_epoch: self.journal.leader_epoch,
            generation: LoadGeneration { current, number },
        };

        self.effects.push(Box::new(move || {
            if let Some(coordinator) = coordinator.upgrade() {
                action(coordinator, committed);
            }
        }));
    }

    /// Appends the current batch together with its view changes.
    fn flush(&mut self) -> Result<(), JournalWriteError> {
        if self.batch.record_count() == 0 {
            debug_assert!(self.view.is_empty(), "the view would change without the record that causes it");
            return Ok(());
        }

        let batch = std::mem::take(&mut self.batch).build();
        let view = std::mem::take(&mut self.view);
        let origin = AppendOrigin::Coordinator { leader_epoch: self.journal.leader_epoch };
        self.pending.push(self.journal.partition.append(batch, origin, view)?);
        Ok(())
    }

    /// Writes what is left. Returns a future that waits for the commit and then runs the effects; `None` if there is
    /// nothing to wait for.
    fn finish(mut self) -> Result<Option<PendingCommit>, JournalWriteError> {
        self.flush()?;
        if !self.next_view.is_empty() {
            drop(self.journal.store.commit(self.next_view, Durability::Process));
        }

        let partition = Arc::clone(&self.journal.partition);
        let leader_epoch = self.journal.leader_epoch;
        let pending = self.pending;
        let effects = self.effects;
        if !pending.is_empty() {
            return Ok(Some(Box::pin(async move {
                let committed = try_join_all(pending.into_iter().map(LogAppend::committed)).await;
                committed.map_err(|error| report_append_error(&partition, &error))?;
                run_effects(effects);
                Ok(())
            })));
        }

        let offsets = partition.offsets();
        if effects.is_empty() || offsets.high_watermark >= offsets.log_end {
            run_effects(effects);
            return Ok(None);
        }

        // A state that was just loaded repeats the effects of records from before the load.
        Ok(Some(Box::pin(async move {
            load::wait_until_committed(&partition, leader_epoch, offsets.log_end).await?;
            run_effects(effects);
            Ok(())
        })))
    }
}

fn run_effects(effects: Vec<Box<dyn FnOnce() + Send>>) {
    for effect in effects {
        effect();
    }
}

/// Logs an append that was not committed, and returns the error code for clients.
fn report_append_error(partition: &Partition, error: &ApiError) -> ErrorCode {
    // A leader change or a shutdown is not a failure: clients retry at the next coordinator.
    if is_resignation(error.code) {
        tracing::debug!(partition = partition.name(), %error, "coordinator append abandoned");
    } else {
        error!(partition = partition.name(), %error, "coordinator append failed");
    }
    client_error(error.code)
}

/// Context of a call after a commit.
pub struct CommittedAppend {
    pub partition: Arc<Partition>,
    pub leader_epoch: LeaderEpoch,
    /// Generation of the state that wrote the records.
    pub generation: LoadGeneration,
}

/// True if an append failed because this broker no longer leads the partition.
fn is_resignation(code: ErrorCode) -> bool {
    matches!(code, ErrorCode::NotLeaderOrFollower | ErrorCode::FencedLeaderEpoch)
}

/// Maps the error of a failed append to the one that clients get (`CoordinatorOperationExceptionHelper`): codes that
/// make them look up the coordinator again, not those meant for producers.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other codes are passed on")]
fn client_error(code: ErrorCode) -> ErrorCode {
    match code {
        ErrorCode::UnknownTopicOrPartition
        | ErrorCode::NotEnoughReplicas
        | ErrorCode::NotEnoughReplicasAfterAppend
        | ErrorCode::RequestTimedOut => ErrorCode::CoordinatorNotAvailable,
        ErrorCode::NotLeaderOrFollower | ErrorCode::KafkaStorageError => ErrorCode::NotCoordinator,
        // The log has refused a marker. These codes would be fatal for the other requests of the append, and the
        // reloaded state refuses the marker itself.
        ErrorCode::InvalidProducerEpoch | ErrorCode::TransactionCoordinatorFenced => {
            ErrorCode::NotCoordinator
        }
        ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge | ErrorCode::InvalidFetchSize => {
            ErrorCode::UnknownServerError
        }
        other => other,
    }
}
