//! Follows the committed records of `_schemas`, and publishes the state after them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};
use uuid::Uuid;

use crate::log::{Log, RegistryBackoff, SchemaLogPosition, SchemasTopic, Unavailable, check_start};
use klamm_base::types::Offset;
use klamm_protocol::batch::{BatchView, RecordView};
use klamm_registry::{ApplyOutcome, Registry, TOPIC};

/// Longest pause after a failure.
const RETRY: Duration = Duration::from_secs(1);
/// Pause while there is no topic. A request that finds one ends it.
const NO_TOPIC: Duration = Duration::from_secs(10);
/// Time after which a temporary failure is logged. Elections take less.
const QUIET: Duration = Duration::from_secs(10);
/// Unreadable records that one load warns about.
const WARNINGS: i64 = 20;
/// Bytes of such a warning, which may quote the record.
const WARNING_BYTES: usize = 1 << 10;

/// The registry after a prefix of the log.
#[derive(Clone)]
pub struct LoadedState {
    pub registry: Arc<Registry>,
    pub position: SchemaLogPosition,
    /// Offset of the last marker of another registry.
    pub marker: Option<Offset>,
    /// When a marker was last seen that is newer than the load.
    pub marked_at: Option<Instant>,
    pub unreadable: i64,
    unsupported: BTreeSet<&'static str>,
    /// True once the state has reached the end that the log had when the load began.
    is_loaded: bool,
}

/// Why a state cannot be continued.
enum LoadFailure {
    /// The log no longer has the state as its prefix, or compaction has removed records that the state has not seen.
    Reload,
    Failed(Unavailable),
}

impl From<Unavailable> for LoadFailure {
    fn from(failure: Unavailable) -> Self {
        Self::Failed(failure)
    }
}

impl LoadedState {
    fn new(registry: &Registry, topic: Uuid) -> Self {
        Self {
            registry: Arc::new(registry.clone()),
            position: SchemaLogPosition { topic, offset: 0, epoch: None },
            marker: None,
            marked_at: None,
            unreadable: 0,
            unsupported: BTreeSet::new(),
            is_loaded: false,
        }
    }

    fn apply_batch(&mut self, batch: &BatchView) -> Result<(), LoadFailure> {
        let base = batch.base_offset();
        let is_whole = base == self.position.offset && batch.record_count() == batch.last_offset_delta() + 1;
        // A tombstone may be among the missing records.
        if self.is_loaded && !is_whole {
            return Err(LoadFailure::Reload);
        }

        let damaged = |cause: &dyn std::fmt::Display| {
            Unavailable::lasting(format!(
                "Cannot read topic {TOPIC}: the batch at offset {base} is corrupt ({cause}). Move the leadership to \
                 another replica, or restore the topic."
            ))
        };
        if !batch.crc_matches() {
            return Err(damaged(&"wrong checksum").into());
        }

        if !batch.is_control() {
            for record in batch.records().map_err(|error| damaged(&error))? {
                let record = record.map_err(|error| damaged(&error))?;
                if record.offset >= self.position.offset {
                    self.apply_record(&record);
                }
            }
        }

        self.position.offset = batch.last_offset() + 1;
        self.position.epoch = Some(batch.leader_epoch());
        Ok(())
    }

    fn apply_record(&mut self, RecordView { offset, timestamp, key, value, .. }: &RecordView) {
        match Arc::make_mut(&mut self.registry).apply(key.as_deref(), value.as_deref(), *offset, *timestamp) {
            Ok(ApplyOutcome::Change) => {}
            Ok(ApplyOutcome::Marker) => {
                self.marker = Some(*offset);
                self.marked_at = self.is_loaded.then(Instant::now);
            }
            Ok(ApplyOutcome::Unsupported(feature)) => {
                if self.unsupported.insert(feature) {
                    tracing::warn!(
                        offset,
                        feature,
                        "{TOPIC} uses a feature that klamm keeps, but does not serve"
                    );
                }
            }
            Err(error) => {
                self.unreadable += 1;
                let error = error.to_string();
                let error = &error[..error.floor_char_boundary(WARNING_BYTES)];
                if self.unreadable <= WARNINGS {
                    tracing::warn!(offset, error, "skipping an unreadable record of {TOPIC}");
                } else {
                    tracing::debug!(offset, error, "skipping an unreadable record of {TOPIC}");
                }
            }
        }
    }
}

/// The status that the loader has published.
#[derive(Default)]
pub struct LoaderStatus {
    /// `None` during a load, and after a failure that is not temporary.
    pub state: Option<Arc<LoadedState>>,
    /// Why the last attempt to read failed.
    pub failure: Option<Unavailable>,
}

/// The loader, as others see it.
#[derive(Default)]
pub struct LoaderHandle {
    pub status: watch::Sender<LoaderStatus>,
    /// Ends the loader's pause.
    wake: Notify,
}

impl LoaderHandle {
    pub fn state(&self) -> Option<Arc<LoadedState>> {
        self.status.borrow().state.clone()
    }

    /// Waits for a state of this topic that has the records before `offset`.
    pub async fn reach(
        &self,
        topic: Uuid,
        offset: Offset,
        max_wait: Duration,
    ) -> Result<Arc<LoadedState>, Unavailable> {
        let reached = |status: &LoaderStatus| {
            status
                .state
                .clone()
                .filter(|state| state.position.topic == topic && state.position.offset >= offset)
        };

        let mut status = self.status.subscribe();
        if let Some(state) = reached(&status.borrow_and_update()) {
            return Ok(state);
        }

        self.wake.notify_one();
        let mut failure = None;
        let waiting = async {
            while status.changed().await.is_ok() {
                let status = status.borrow_and_update();
                failure = status.failure.clone();
                let state = reached(&status);
                if state.is_some() || failure.as_ref().is_some_and(|failure| !failure.is_temporary) {
                    return state;
                }
            }
            None
        };
        if let Ok(Some(state)) = timeout(max_wait, waiting).await {
            return Ok(state);
        }

        let failure = failure.unwrap_or_else(|| {
            Unavailable::temporary(format!("This node has not read topic {TOPIC} up to offset {offset} yet."))
        });
        Err(if failure.is_temporary { Unavailable::behind(failure.to_string()) } else { failure })
    }
}

pub struct RegistryLoader {
    log: Box<dyn Log>,
    loaded: Arc<LoaderHandle>,
    /// The state before the first record.
    empty: Registry,
    state: Option<LoadedState>,
    backoff: RegistryBackoff,
    /// Start of the present failures, and the last of them that was logged.
    failing: Option<(Instant, Option<Unavailable>)>,
}

impl RegistryLoader {
    pub fn new(log: Box<dyn Log>, loaded: Arc<LoaderHandle>, empty: Registry) -> Self {
        Self { log, loaded, empty, state: None, backoff: RegistryBackoff::up_to(RETRY), failing: None }
    }

    pub async fn run(mut self) {
        loop {
            match self.follow().await {
                Ok(()) => tokio::select! {
                    () = sleep(NO_TOPIC) => continue,
                    () = self.loaded.wake.notified() => continue,
                },
                Err(LoadFailure::Reload) => {
                    tracing::info!(
                        "{TOPIC} was truncated or compacted past this node's position, loading it again"
                    );
                    self.discard();
                }
                Err(LoadFailure::Failed(failure)) => self.fail(failure),
            }
            tokio::select! {
                () = self.backoff.pause() => {}
                () = self.loaded.wake.notified() => {}
            }
        }
    }

    fn discard(&mut self) {
        self.state = None;
        self.loaded.status.send_modify(|status| status.state = None);
    }

    fn fail(&mut self, failure: Unavailable) {
        let (since, logged) = self.failing.get_or_insert_with(|| (Instant::now(), None));
        let is_due = if failure.is_temporary {
            logged.is_none() && since.elapsed() >= QUIET
        } else {
            logged.as_ref() != Some(&failure)
        };
        if is_due {
            tracing::warn!(error = %failure, "the schema registry cannot follow {TOPIC}");
            *logged = Some(failure.clone());
        }
        self.loaded.status.send_modify(|status| {
            if !failure.is_temporary {
                status.state = None;
            }
            status.failure = Some(failure);
        });
    }

    fn publish(&mut self, state: LoadedState) {
        if self.failing.take().is_some_and(|(_, logged)| logged.is_some()) {
            tracing::info!("the schema registry follows {TOPIC} again");
        }
        self.backoff = RegistryBackoff::up_to(RETRY);
        self.loaded.status.send_replace(LoaderStatus { state: Some(Arc::new(state)), failure: None });
    }

    /// Reads from one leader for as long as possible. Succeeds if there is no topic.
    async fn follow(&mut self) -> Result<(), LoadFailure> {
        let topic = self.log.locate().await?;
        if self.state.as_ref().is_some_and(|state| Some(state.position.topic) != topic.map(|topic| topic.id))
        {
            tracing::warn!("{TOPIC} was deleted: its schemas are gone, and their ids will be given again");
            self.discard();
        }
        let Some(topic) = topic else {
            self.publish(LoadedState::new(&self.empty, Uuid::nil()));
            return Ok(());
        };

        self.log.batch_bytes().await?;
        let end = self.log.committed_end(topic).await?;
        let mut state = match self.state.clone() {
            Some(state) => self.verified(state, topic, end).await?,
            None => {
                check_start(self.log.start(topic).await?)?;
                LoadedState::new(&self.empty, topic.id)
            }
        };

        loop {
            if !state.is_loaded && state.position.offset >= end {
                state.is_loaded = true;
                let (subjects, schemas) = state.registry.counts();
                tracing::info!(subjects, schemas, offset = state.position.offset, "loaded {TOPIC}");
            }
            if state.is_loaded {
                self.publish(state.clone());
            }
            self.state = Some(state.clone());

            let batches = self.next_batches(topic, state.position.offset).await?;
            let applying = spawn_blocking(move || {
                for batch in &batches {
                    state.apply_batch(batch)?;
                }
                Ok::<_, LoadFailure>(state)
            });
            state = applying.await.map_err(|error| Unavailable::temporary(error.to_string()))??;
        }
    }

    async fn next_batches(&self, topic: SchemasTopic, offset: Offset) -> Result<Vec<BatchView>, LoadFailure> {
        loop {
            let batches = self.log.read(topic, offset).await?.ok_or(LoadFailure::Reload)?;
            if !batches.is_empty() {
                return Ok(batches);
            }
        }
    }

    /// Checks that this leader has the state's last batch. After an unclean election it may have other records there.
    async fn verified(
        &self,
        state: LoadedState,
        topic: SchemasTopic,
        end: Offset,
    ) -> Result<LoadedState, LoadFailure> {
        let SchemaLogPosition { offset, epoch, .. } = state.position;
        if end < offset {
            return Err(LoadFailure::Reload);
        }
        if epoch.is_none() {
            return Ok(state);
        }
        let batches = self.next_batches(topic, offset - 1).await?;
        let is_last =
            |batch: &BatchView| batch.last_offset() + 1 == offset && Some(batch.leader_epoch()) == epoch;
        if batches.first().is_some_and(is_last) { Ok(state) } else { Err(LoadFailure::Reload) }
    }
}
