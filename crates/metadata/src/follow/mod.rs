//! Task of every node that applies the committed metadata log.
//!
//! ```text
//! quorum → committed records → loader → image and delta → logs → publication → listeners
//! ```
//! Records that arrive during a publication are loaded at the same time, and published together afterwards. The
//! controller learns of new commits immediately.
//!
//! **Invariant: no image is published before the node has caught up.** The first one contains every record below
//! [`QuorumHandle::startup_offset`], so it is at least as new as any that an earlier process applied to these logs. An
//! older one would lack topics, replicas, configurations and ACLs, and records would be deleted on its word. Kafka's
//! counterpart is `MetadataLoader.stillNeedToCatchUp`. Until then the published image is empty, and work that no image
//! triggers has to wait for [`MetadataHandle::caught_up`](crate::MetadataHandle::caught_up). Like Raft, this assumes
//! that a majority of the voters has kept its log.

mod changes;
mod snapshots;

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tracing::{error, info};

use super::controller::ControllerSettings;
use super::handle::MetadataContext;
use super::image::{MetadataDelta, MetadataImage};
use super::loader::MetadataLoader;
use super::publisher::{LogPublisher, broker_config};
use super::status::count;
use super::unclean_elections;
use klamm_base::clock::{Clock, MonotonicMs};
use klamm_base::error::StorageError;
use klamm_base::types::{LeaderEpoch, NodeId, Offset, TimestampMs};
use klamm_client::{ActiveController, Address};
use klamm_config::BrokerConfig;
use klamm_config::broker::declared_key;
use klamm_config::key::ConfigKey;
use klamm_quorum::{CommittedRecords, QuorumEvent, QuorumHandle, QuorumLeadership, SnapshotReader};
pub(crate) use snapshots::MetadataSnapshotWriter;
use snapshots::SnapshotBoundary;

/// Pause after an image could not be applied to the logs, or a snapshot has not replaced the damage.
const RETRY_MS: i64 = 1_000;
/// Attempts to read a snapshot, and the pause between them.
const READS_MAX: u32 = 50;
const READ_BACKOFF: Duration = Duration::from_millis(100);

/// State of the log for the controller. Only the newest one matters.
#[derive(Clone, Default)]
pub struct MetadataLogProgress {
    /// Offset of the last committed record.
    pub committed: Offset,
    /// Set while this node leads, with a new value for each election.
    pub lead: Option<Arc<LeadershipStart>>,
}

/// Start of this node's leadership.
pub(crate) struct LeadershipStart {
    /// Leader epoch of this node.
    pub epoch: LeaderEpoch,
    /// Offset of its first append.
    pub next_offset: Offset,
    /// Image with all records of earlier epochs.
    pub image: MetadataImage,
    /// True if the log ends in an open transaction, which has to be aborted.
    pub(crate) in_transaction: bool,
}

/// Progress towards the first published image.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum FirstImage {
    /// The image is published.
    Published,
    /// The image is published as soon as it is loaded up to the startup offset.
    WhenLoaded,
    /// The image is published once this node, the only voter, leads and has appended its registration.
    WhenActive,
    /// This node leads; its registration is not committed yet.
    WhenRegistered,
    /// The image lacks records that could not be loaded, and the start has failed.
    Never,
}

/// State of the task.
pub(crate) struct MetadataFollowerTask {
    pub events: mpsc::Receiver<QuorumEvent>,
    pub leadership: watch::Receiver<QuorumLeadership>,
    pub(crate) startup_offset: watch::Receiver<Option<Offset>>,
    pub(crate) loader: MetadataLoader,
    pub progress: watch::Sender<MetadataLogProgress>,
    pub(crate) publisher: LogPublisher,
    pub settings: ControllerSettings,
    pub shared: Arc<MetadataContext>,
    pub clock: Clock,
    pub quorum: Arc<QuorumHandle>,
    pub snapshots: MetadataSnapshotWriter,
    pub first_image: FirstImage,
    /// Time of the next attempt, if an image could not be applied to the logs. Later images apply only their own changes.
    pub(crate) reconcile_at_ms: Option<MonotonicMs>,
    /// True if the published image contains the registration of this process.
    pub registered: bool,
}

impl MetadataFollowerTask {
    /// Runs until the quorum is closed.
    pub async fn run(mut self) {
        let mut publishing = None;
        loop {
            if publishing.is_none() {
                if self.first_image == FirstImage::Published {
                    self.snapshots.write_if_needed(self.loader.offset());
                }
                publishing = self.publish_next();
            }

            let retry_ms = self.reconcile_at_ms.filter(|_| publishing.is_none());
            tokio::select! {
                biased;
                published = finished(&mut publishing) => {
                    publishing = None;
                    self.handle_publication_result(published);
                }
                event = self.events.recv() => {
                    let Some(event) = event else { break };
                    self.handle_event(event).await;
                    while let Ok(event) = self.events.try_recv() {
                        self.handle_event(event).await;
                    }
                }
                Ok(()) = self.leadership.changed() => self.publish_controller(),
                Ok(()) = self.startup_offset.changed() => {}
                () = self.snapshots.changed() => {}
                () = self.clock.sleep_until(retry_ms.unwrap_or(MonotonicMs::MAX)), if retry_ms.is_some() => {
                    publishing = self.reconcile();
                }
            }
        }

        if let Some(publishing) = publishing {
            // A publication that panicked has been logged.
            let _ = publishing.await;
        }
        self.shared.close();
    }

    async fn handle_event(&mut self, event: QuorumEvent) {
        match event {
            QuorumEvent::Committed(committed) => self.load_committed(committed),
            QuorumEvent::Snapshot(snapshot) => self.load_snapshot(snapshot).await,
            // A controller would write decisions that are based on the incomplete image.
            QuorumEvent::Leading { .. } if self.first_image == FirstImage::Never => {}
            QuorumEvent::Leading { epoch, next_offset } => self.start_leading(epoch, next_offset),
            QuorumEvent::Resigned { .. } => {
                self.progress.send_modify(|progress| progress.lead = None);
                self.publish_controller();
            }
        }
    }

    /// Applies committed records to the loader's image, and tells the controller of the commit.
    fn load_committed(&mut self, committed: CommittedRecords) {
        let has_records = !committed.records.is_empty();
        let last_offset = committed.end_offset - 1;
        for record in committed.records {
            if let Err(error) = self.loader.replay(record.offset, record.epoch, record.value) {
                self.record_failed(&error);
            }
        }
        self.loader.skip_to(last_offset, committed.epoch);

        self.update_load_counters(committed.timestamp_ms);
        self.snapshots.schedule.loaded(committed.bytes);
        self.progress.send_modify(|progress| progress.committed = last_offset);
        if self.first_image == FirstImage::WhenRegistered && has_records {
            self.first_image = FirstImage::WhenLoaded;
        }
    }

    /// Passes the image with all earlier records to the controller task, which then becomes active.
    fn start_leading(&mut self, epoch: LeaderEpoch, next_offset: Offset) {
        if self.first_image == FirstImage::WhenActive {
            // Without a broker, there may be nothing to append.
            let is_broker = self.settings.config.roles().broker;
            self.first_image = if is_broker { FirstImage::WhenRegistered } else { FirstImage::WhenLoaded };
        }

        let lead = Arc::new(LeadershipStart {
            epoch,
            next_offset,
            image: self.loader.image().clone(),
            in_transaction: self.loader.in_transaction(),
        });
        count(&self.shared.counters.activations);
        self.progress.send_modify(|progress| progress.lead = Some(lead));
        self.shared.set_controller(ActiveController::Local);
    }

    fn update_load_counters(&self, timestamp_ms: TimestampMs) {
        let counters = &self.shared.counters;
        counters.loaded.store(self.loader.offset(), Relaxed);
        counters.last_timestamp_ms.store(timestamp_ms, Relaxed);
    }

    /// Replaces the image by that of a snapshot.
    async fn load_snapshot(&mut self, snapshot: SnapshotReader) {
        let id = snapshot.id();
        match blocking(move || load_with_retries(&snapshot)).await {
            Ok(image) => {
                info!(end_offset = id.end_offset, epoch = id.epoch, "metadata snapshot loaded");
                self.loader.reset(image);
                self.snapshots.schedule.taken(self.clock.monotonic_ms());
                self.shared.counters.loaded.store(self.loader.offset(), Relaxed);
            }
            Err(error) => self.record_failed(&error),
        }
        self.progress.send_modify(|progress| progress.committed = id.end_offset - 1);
    }

    /// Publishes the address of the active controller. This node is active only once it has loaded all earlier
    /// records.
    fn publish_controller(&mut self) {
        let leads = self.progress.borrow().lead.is_some();
        let QuorumLeadership { leader, endpoints, .. } = self.leadership.borrow_and_update().clone();
        let named = endpoints.iter().find(|endpoint| endpoint.listener == self.quorum.listener());

        let controller = if leader == Some(self.node_id()) {
            if leads { ActiveController::Local } else { ActiveController::Unknown }
        } else if leader.is_some()
            && let Some(endpoint) = named.or(endpoints.first())
        {
            ActiveController::Remote(Address { host: endpoint.host.as_str().into(), port: endpoint.port })
        } else {
            ActiveController::Unknown
        };
        self.shared.set_controller(controller);
    }

    fn node_id(&self) -> NodeId {
        self.settings.node_id
    }

    /// Skips a record that cannot be applied, as a running node is more useful than a stopped one. A node that is
    /// starting does not start.
    fn record_failed(&mut self, error: &dyn std::fmt::Display) {
        error!(%error, "cannot apply committed metadata record");
        count(&self.shared.counters.load_errors);
        if self.first_image != FirstImage::Published {
            self.first_image = FirstImage::Never;
            self.shared.set_started(Err(StorageError::Damaged(error.to_string())));
        }
    }

    /// Starts the publication of the loaded image if it is newer than the published one.
    fn publish_next(&mut self) -> Option<JoinHandle<Result<(), StorageError>>> {
        if !self.has_caught_up() || self.loader.image().offset == self.shared.image().offset {
            return None;
        }

        let old = self.shared.image();
        let new = Arc::new(self.loader.image().clone());
        if !self.loader.in_transaction() {
            let timestamp_ms = self.shared.counters.last_timestamp_ms.load(Relaxed);
            self.snapshots.boundary = Some(SnapshotBoundary { image: Arc::clone(&new), timestamp_ms });
        }

        // The roles of all replicas depend on the registration.
        let mut delta = self.loader.take_delta();
        let is_registered = self.publisher.is_registered(&new);
        if self.registered != is_registered {
            self.registered = is_registered;
            delta = delta.with_all_topics(&new);
        }
        if delta.broker_config() {
            unclean_elections::log_new(&old, &new, self.clock.now_ms());
        }

        let is_first = self.first_image == FirstImage::WhenLoaded;
        let config = if delta.broker_config() || is_first {
            let config = broker_config(&new, &self.settings.config, self.settings.node_id);
            log_overridden_config(&config, &self.shared.broker_config());
            Arc::new(config)
        } else {
            self.shared.broker_config()
        };

        let publication = ImagePublication {
            publisher: self.publisher.clone(),
            shared: Arc::clone(&self.shared),
            old,
            new,
            delta,
            config,
        };
        Some(if is_first {
            tokio::spawn(Arc::new(publication).publish_first())
        } else {
            tokio::spawn(Arc::new(publication).publish_changes())
        })
    }

    /// True if the loaded image may be published.
    fn has_caught_up(&self) -> bool {
        match self.first_image {
            FirstImage::WhenActive | FirstImage::WhenRegistered | FirstImage::Never => false,
            FirstImage::WhenLoaded => {
                let next_offset = self.loader.offset() + 1;
                self.startup_offset.borrow().is_some_and(|offset| next_offset >= offset)
            }
            FirstImage::Published => true,
        }
    }

    /// Schedules a retry after a failed publication, and ends the start after the first one.
    fn handle_publication_result(&mut self, result: Result<(), StorageError>) {
        if result.is_err() {
            self.reconcile_at_ms.get_or_insert(self.clock.monotonic_ms() + RETRY_MS);
            count(&self.shared.counters.apply_errors);
        }
        if self.first_image == FirstImage::WhenLoaded {
            self.first_image = FirstImage::Published;
            self.shared.set_started(result);
        } else if let Err(error) = result {
            error!(%error, "cannot apply metadata to logs");
        }
    }

    /// Starts to apply the whole published image to the logs again, or postpones that while the store cannot write.
    fn reconcile(&mut self) -> Option<JoinHandle<Result<(), StorageError>>> {
        if self.publisher.logs.store().failure().is_some() {
            self.reconcile_at_ms = Some(self.clock.monotonic_ms() + RETRY_MS);
            return None;
        }
        self.reconcile_at_ms = None;

        let publisher = self.publisher.clone();
        let shared = Arc::clone(&self.shared);
        Some(tokio::spawn(blocking(move || {
            let image = shared.image();
            publisher.reconcile(&image, &shared.broker_config())?;
            // Coordinators have skipped the partitions whose logs were missing.
            shared.notify_listeners(&image, &image, &MetadataDelta::default().with_all_topics(&image));

            // The image no longer has the topics whose deletion has failed.
            publisher.logs.retry_deletions()?;

            // No publication runs meanwhile, so the image covers all that have failed.
            let counters = &shared.counters;
            counters.repaired_apply_errors.store(counters.apply_errors.load(Relaxed), Relaxed);
            Ok(())
        })))
    }
}

/// Logs which value applies if the file or command line contradicts the one that the cluster has stored.
fn log_overridden_config(new: &BrokerConfig, old: &BrokerConfig) {
    let logged = old.layers.contested();
    for (key, [value, other]) in new.layers.contested() {
        if logged.get(key) == Some(&[value, other]) || declared_key(key).is_none_or(ConfigKey::is_sensitive) {
            continue;
        }
        if new.layers.pinned.contains(key) {
            info!(key, value, stored = other, "command line overrides stored configuration");
        } else {
            info!(key, value, file = other, "stored configuration overrides file");
        }
    }
}

/// Waits for the publication in progress; never returns if there is none.
async fn finished(publishing: &mut Option<JoinHandle<Result<(), StorageError>>>) -> Result<(), StorageError> {
    match publishing {
        Some(publishing) => {
            publishing.await.unwrap_or_else(|error| Err(StorageError::Write(error.to_string())))
        }
        None => std::future::pending().await,
    }
}

/// Publication of an image.
struct ImagePublication {
    publisher: LogPublisher,
    shared: Arc<MetadataContext>,
    old: Arc<MetadataImage>,
    new: Arc<MetadataImage>,
    delta: MetadataDelta,
    config: Arc<BrokerConfig>,
}

impl ImagePublication {
    /// Publishes the first image of this process, for which the logs can be in any state.
    async fn publish_first(self: Arc<Self>) -> Result<(), StorageError> {
        let result = self
            .on_logs(|Self { publisher, new, delta, config, .. }| {
                publisher.delete_removed(delta)?;
                publisher.reconcile(new, config)
            })
            .await;

        self.shared.publish(Arc::clone(&self.new), Arc::clone(&self.config));
        self.shared.notify_listeners(&self.old, &self.new, &self.delta);
        self.shared.set_applied(self.new.offset, &result);
        result
    }

    /// Publishes a later image. Logs get their roles before clients see it, and are deleted only afterwards.
    async fn publish_changes(self: Arc<Self>) -> Result<(), StorageError> {
        changes::log(&self.old, &self.new, &self.delta);

        let prepared = self
            .on_logs(|Self { publisher, new, delta, config, .. }| publisher.prepare(new, delta, config))
            .await;
        self.shared.publish(Arc::clone(&self.new), Arc::clone(&self.config));
        let finished = self
            .on_logs(|Self { publisher, new, delta, config, .. }| publisher.finish(new, delta, config))
            .await;

        self.shared.notify_listeners(&self.old, &self.new, &self.delta);
        let result = prepared.and(finished);
        self.shared.set_applied(self.new.offset, &result);
        result
    }

    /// Runs a step that changes the logs. It blocks on the store, so it must not run on the runtime's threads.
    async fn on_logs(
        self: &Arc<Self>,
        step: fn(&Self) -> Result<(), StorageError>,
    ) -> Result<(), StorageError> {
        let publication = Arc::clone(self);
        blocking(move || step(&publication)).await
    }
}

/// Runs blocking disk work on the thread pool for it.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, StorageError> + Send + 'static,
) -> Result<T, StorageError> {
    let result = tokio::task::spawn_blocking(work).await;
    result.unwrap_or_else(|error| Err(StorageError::Write(format!("the task failed: {error}"))))
}

/// Loads the image of a snapshot. Repeats failed reads for a while, as without the image the node would have no
/// metadata.
fn load_with_retries(snapshot: &SnapshotReader) -> Result<MetadataImage, StorageError> {
    let mut tries = 1;
    loop {
        match snapshot.reopen().and_then(load) {
            Err(StorageError::Read(_)) if tries < READS_MAX => {
                tries += 1;
                std::thread::sleep(READ_BACKOFF);
            }
            loaded => return loaded,
        }
    }
}

/// Loads the image of a snapshot.
pub fn load(mut snapshot: SnapshotReader) -> Result<MetadataImage, StorageError> {
    let id = snapshot.id();
    let mut loader = MetadataLoader::new();
    while let Some(values) = snapshot.next_values()? {
        for value in values {
            let replayed = loader.replay(id.end_offset - 1, id.epoch, value);
            replayed.map_err(|error| StorageError::Damaged(error.to_string()))?;
        }
    }

    let mut image = loader.image().clone();
    image.offset = id.end_offset - 1;
    image.epoch = id.epoch;
    Ok(image)
}

#[cfg(test)]
mod damage_tests;
#[cfg(test)]
mod tests;
