//! Handle by which the rest of the broker uses the metadata.

use std::ops::Range;
use std::sync::Arc;

use tracing::debug;

use arc_swap::ArcSwap;
use klamm_records::features::{FeatureRange, KRAFT_VERSION, supported};
use parking_lot::Mutex;
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use tokio::sync::{SetOnce, mpsc, oneshot, watch};
use uuid::Uuid;

use super::active::{ControllerCommand, ControllerJob, ControllerResponder, ControllerTask};
use super::command::{
    BrokerRegistrationCommand, ConfigChange, ConfigReplacement, CreatedTopic, FeatureUpdate, NewPartitions,
    NewTopic, PartitionQuota,
};
use super::controller::rewind::ClientKnowledge;
use super::controller::{
    ControllerDecision, ControllerSettings, DecisionContext, ItemResults, RECORDS_PER_REQUEST_MAX, configs,
    features, producer_ids, rewind, topics,
};
use super::follow::{
    FirstImage, MetadataFollowerTask, MetadataLogProgress, MetadataSnapshotWriter, blocking,
};
use super::image::{AdvertisedEndpoint, MetadataDelta, MetadataImage};
use super::loader::MetadataLoader;
use super::own_epoch::OwnEpoch;
use super::publisher::{ImageListener, LogPublisher, ReplicaListener, TopicConfigResolver};
use super::rollback::RollbackCheck;
use super::snapshot::SnapshotSchedule;
use super::start::{BootState, NodeRegistration, log_config, quorum_config};
use super::status::{MetadataCounters, MetadataStatus};
use klamm_base::clock::{Clock, MonotonicMs};
use klamm_base::error::{ApiError, ErrorCode, StorageError};
use klamm_base::types::{
    CLUSTER_METADATA_TOPIC, CLUSTER_METADATA_TOPIC_ID, LeaderEpoch, NodeId, Offset, ProducerId,
    random_kafka_id,
};
use klamm_client::ActiveController;
use klamm_client::security::PeerSecurity;
use klamm_config::cluster::Controllers;
use klamm_config::{BrokerConfig, TopicConfig};
use klamm_log::LogManager;
use klamm_quorum::message::{self, KraftUpgradeRequest};
use klamm_quorum::{QuorumEvent, QuorumHandle, QuorumOptions, local_key};
use klamm_storage::Store;

/// Limit of requests that wait for the controller. It bounds the memory they use.
const MAILBOX_JOBS: usize = 1_024;

/// Parameters of [`MetadataHandle`].
pub struct MetadataOptions {
    /// Store with the metadata log.
    pub store: Store,
    /// Logs to which the metadata are applied.
    pub logs: Arc<LogManager>,
    /// Source of time.
    pub clock: Clock,
    /// Static configuration.
    pub config: Arc<BrokerConfig>,
    /// Advertised listeners of the broker.
    pub endpoints: Vec<AdvertisedEndpoint>,
    /// Advertised listeners of the controller, as in the voter set.
    pub controller_endpoints: Vec<AdvertisedEndpoint>,
    /// Controllers, if the log does not name them.
    pub controllers: Controllers,
    /// Fetchers of this broker's followers; `None` if the node is only a controller.
    pub replicas: Option<Arc<dyn ReplicaListener>>,
    /// Seed of the placement of replicas and of topic ids.
    pub seed: u64,
    /// Security of connections to controllers.
    pub security: Arc<PeerSecurity>,
}

/// Last image that was applied to logs and listeners.
#[derive(Clone)]
struct AppliedImage {
    offset: Offset,
    /// Error of the logs, if there was one.
    failure: Option<ApiError>,
}

/// State that the metadata tasks share with the handle.
pub struct MetadataContext {
    image: ArcSwap<MetadataImage>,
    broker_config: ArcSwap<BrokerConfig>,
    published: watch::Sender<Offset>,
    applied: watch::Sender<AppliedImage>,
    controller: watch::Sender<ActiveController>,
    pub(crate) listeners: Mutex<Vec<Arc<dyn ImageListener>>>,
    /// Receiver of the first image's result.
    started: Mutex<Option<oneshot::Sender<Result<(), StorageError>>>>,
    /// Set once the first image is applied and published.
    pub(crate) caught_up: SetOnce<()>,
    pub(crate) counters: MetadataCounters,
}

impl MetadataContext {
    /// Starts with an empty image.
    pub(crate) fn new(config: &Arc<BrokerConfig>) -> (Arc<Self>, FirstImageReceiver) {
        let (started, first_image) = oneshot::channel();
        let shared = Arc::new(Self {
            image: ArcSwap::from_pointee(MetadataImage::empty()),
            broker_config: ArcSwap::new(Arc::clone(config)),
            published: watch::Sender::new(-1),
            applied: watch::Sender::new(AppliedImage { offset: -1, failure: None }),
            controller: watch::Sender::new(ActiveController::Unknown),
            listeners: Mutex::new(Vec::new()),
            started: Mutex::new(Some(started)),
            caught_up: SetOnce::new(),
            counters: MetadataCounters::default(),
        });
        (shared, first_image)
    }

    pub fn image(&self) -> Arc<MetadataImage> {
        self.image.load_full()
    }

    pub fn broker_config(&self) -> Arc<BrokerConfig> {
        self.broker_config.load_full()
    }

    pub fn publish(&self, image: Arc<MetadataImage>, config: Arc<BrokerConfig>) {
        let offset = image.offset;
        self.broker_config.store(config);
        self.image.store(image);
        self.published.send_replace(offset);
    }

    pub(crate) fn notify_listeners(
        &self,
        old: &MetadataImage,
        new: &Arc<MetadataImage>,
        delta: &MetadataDelta,
    ) {
        let listeners = self.listeners.lock().clone();
        for listener in listeners {
            listener.on_image(old, new, delta);
        }
    }

    /// Publishes the address of the active controller.
    pub(crate) fn set_controller(&self, controller: ActiveController) {
        self.controller.send_if_modified(|published| {
            let has_moved = *published != controller;
            *published = controller;
            has_moved
        });
    }

    /// Reports that the image at this offset was applied, or why not.
    pub(crate) fn set_applied(&self, offset: Offset, outcome: &Result<(), StorageError>) {
        let failure = outcome.clone().err().map(ApiError::from);
        self.applied.send_replace(AppliedImage { offset, failure });
    }

    /// Reports the result of the start. Only the first one counts.
    pub(crate) fn set_started(&self, outcome: Result<(), StorageError>) {
        if let Some(started) = self.started.lock().take() {
            if outcome.is_ok() {
                // Cannot fail, as the sender is taken once.
                let _ = self.caught_up.set(());
            }
            // The receiver may be gone.
            let _ = started.send(outcome);
        }
    }

    /// Ends all waits, as nothing will be published any more.
    pub fn close(&self) {
        self.applied.send_modify(|applied| applied.offset = Offset::MAX);
        self.published.send_replace(Offset::MAX);
    }

    /// Waits until an image with this offset is applied.
    async fn wait_until_applied(&self, offset: Offset) -> Result<(), ApiError> {
        // The sender lives as long as `self`, so the wait ends by the offset.
        let mut changes = self.applied.subscribe();
        let Ok(applied) = changes.wait_for(|applied| applied.offset >= offset).await else { return Ok(()) };
        match &applied.failure {
            Some(failure) => Err(failure.clone()),
            None => Ok(()),
        }
    }
}

/// Metadata of the cluster: the current image, and the operations of the active controller if this node is it. An
/// operation returns once its records are committed, the new image is published, and the logs of new partitions
/// exist.
pub struct MetadataHandle {
    shared: Arc<MetadataContext>,
    quorum: Arc<QuorumHandle>,
    mailbox: mpsc::Sender<ControllerJob>,
    progress: watch::Receiver<MetadataLogProgress>,
    settings: ControllerSettings,
    registration: BrokerRegistrationCommand,
    controller_endpoints: Vec<AdvertisedEndpoint>,
    boot: BootState,
    store: Store,
    clock: Clock,
    directory_id: Uuid,
    /// Result of the first image, until it was awaited.
    loading: Mutex<Option<FirstImageReceiver>>,
    /// When the first image was there, on the monotonic clock.
    loaded_ms: std::sync::OnceLock<MonotonicMs>,
}

/// Receiver of the first image's result.
pub(crate) type FirstImageReceiver = oneshot::Receiver<Result<(), StorageError>>;

impl MetadataHandle {
    /// Reads the metadata log and starts its tasks. If this node is the only voter, it becomes the active controller
    /// immediately: at the return it has created the cluster, if there was none, and registered its broker. Has to be
    /// called on a tokio runtime.
    ///
    /// # Errors
    /// Returns an error if the store cannot be read or written, or the log is damaged.
    pub async fn open(options: MetadataOptions) -> Result<Arc<Self>, StorageError> {
        let key = local_key(&options.store);
        let settings = ControllerSettings {
            node_id: key.id,
            cluster_id: options.store.properties().cluster_id.as_str().into(),
            features: supported(),
            config: Arc::clone(&options.config),
        };
        let (shared, first_image) = MetadataContext::new(&options.config);

        let boot = BootState::open(&options.store).await?;
        log_kind_of_start(&boot, &options.logs);
        let rollback = rollback_check(&options, &boot);
        let (quorum, events) = open_quorum(&options).await?;
        let is_only_voter = quorum.is_only_voter();

        let mut random = StdRng::seed_from_u64(options.seed);
        let node = NodeRegistration {
            incarnation_id: random_kafka_id(&mut random),
            endpoints: options.endpoints.clone(),
            controller_endpoints: options.controller_endpoints.clone(),
        };
        let registration = registration(&options, &settings, &node, &boot);

        let progress = watch::Sender::new(MetadataLogProgress { committed: -1, lead: None });
        let progress_receiver = progress.subscribe();
        let (mailbox, jobs) = mpsc::channel(MAILBOX_JOBS);
        let active = ControllerTask {
            quorum: Arc::clone(&quorum),
            store: options.store.clone(),
            shared: Arc::clone(&shared),
            progress: progress.subscribe(),
            random,
            settings: settings.clone(),
            node: node.clone(),
            registration: (is_only_voter && options.config.roles().broker).then(|| registration.clone()),
            clock: options.clock.clone(),
            leading: None,
        };

        let follow = MetadataFollowerTask {
            events,
            leadership: quorum.leadership(),
            startup_offset: quorum.startup_offset(),
            loader: MetadataLoader::new(),
            progress,
            publisher: LogPublisher {
                node_id: settings.node_id,
                incarnation_id: registration.incarnation_id,
                logs: Arc::clone(&options.logs),
                replicas: options.replicas.clone(),
                rollback: Arc::new(Mutex::new(if is_only_voter { None } else { rollback })),
                has_registered: Arc::default(),
            },
            settings: settings.clone(),
            shared: Arc::clone(&shared),
            clock: options.clock.clone(),
            quorum: Arc::clone(&quorum),
            snapshots: snapshots(&options, &quorum, &shared),
            first_image: if is_only_voter { FirstImage::WhenActive } else { FirstImage::WhenLoaded },
            reconcile_at_ms: None,
            registered: false,
        };

        tokio::spawn(active.run(jobs));
        tokio::spawn(follow.run());

        let directory_id = key.directory_id;
        let metadata = Arc::new(Self {
            shared,
            quorum,
            mailbox,
            progress: progress_receiver,
            settings,
            registration,
            controller_endpoints: node.controller_endpoints,
            boot,
            store: options.store,
            clock: options.clock,
            directory_id,
            loading: Mutex::new(Some(first_image)),
            loaded_ms: std::sync::OnceLock::new(),
        });

        if is_only_voter {
            metadata.loaded().await?;
            if let Some(epoch) = metadata.own_epoch()
                && !metadata.boot.kept_everything()
            {
                metadata.remember_registration(epoch.get()).await?;
            }
        }
        Ok(metadata)
    }

    /// Waits for the first image. With other voters, it arrives once one of them leads, for which this node's
    /// listeners have to be open.
    ///
    /// # Errors
    /// Returns an error if the log is damaged, or the store cannot be read or written.
    pub async fn loaded(&self) -> Result<(), StorageError> {
        let Some(first_image) = self.loading.lock().take() else { return Ok(()) };
        first_image.await.map_err(|_| StorageError::Write("the metadata log was closed".to_owned()))??;
        self.loaded_ms.get_or_init(|| self.clock.monotonic_ms());

        let image = self.shared.image();
        debug!(
            epoch = image.epoch,
            offset = image.offset,
            topics = image.topics.len(),
            cluster = %self.settings.cluster_id,
            "metadata loaded"
        );
        Ok(())
    }

    /// Time since the first image; 0 before it.
    pub(crate) fn loaded_for_ms(&self) -> i64 {
        self.loaded_ms.get().map_or(0, |loaded_ms| self.clock.monotonic_ms() - *loaded_ms)
    }

    /// True once this node has applied the metadata log up to a high watermark of the quorum's leader. Before that,
    /// the image is empty, so a missing topic, credential or ACL proves nothing, and all logs have the default
    /// configuration. Has to be called before [`Self::image`] to hold for that image.
    pub fn has_caught_up(&self) -> bool {
        self.shared.caught_up.initialized()
    }

    /// Waits until [`Self::has_caught_up`]. Never returns if the start fails.
    pub async fn caught_up(&self) {
        self.shared.caught_up.wait().await;
    }

    /// Current image.
    pub fn image(&self) -> Arc<MetadataImage> {
        self.shared.image()
    }

    /// Returns the id of the cluster.
    pub fn cluster_id(&self) -> &Arc<str> {
        &self.settings.cluster_id
    }

    /// `node.id` of this node.
    pub fn node_id(&self) -> NodeId {
        self.settings.node_id
    }

    /// True if this node is the active controller.
    pub fn is_active(&self) -> bool {
        self.active_epoch().is_some()
    }

    /// Leader epoch in which this node is the active controller, if it is.
    pub fn active_epoch(&self) -> Option<LeaderEpoch> {
        self.progress.borrow().lead.as_ref().map(|lead| lead.epoch)
    }

    /// Subscribes to the address of the active controller.
    pub fn active_controller(&self) -> watch::Receiver<ActiveController> {
        self.shared.controller.subscribe()
    }

    /// Random id of this process, with which the node registers.
    pub fn incarnation_id(&self) -> Uuid {
        self.registration.incarnation_id
    }

    /// Broker epoch of this process; `None` while the image lacks its registration.
    pub fn own_epoch(&self) -> Option<OwnEpoch> {
        OwnEpoch::in_image(&self.image(), self.node_id(), self.incarnation_id())
    }

    /// Leader of the quorum, if known.
    pub fn leader(&self) -> Option<NodeId> {
        self.quorum.leadership().borrow().leader
    }

    /// Returns the state of this node's metadata, for metrics.
    pub fn status(&self) -> MetadataStatus {
        let applied = self.shared.image().offset;
        self.shared.counters.status(self.is_active(), applied, self.clock.now_ms())
    }

    /// Number of the errors in [`Self::status`] that no retry has repaired.
    pub fn unrepaired_errors(&self) -> i64 {
        self.shared.counters.unrepaired_errors()
    }

    /// Advertised listeners of this node's controller.
    pub fn controller_endpoints(&self) -> &[AdvertisedEndpoint] {
        &self.controller_endpoints
    }

    /// Stores the broker epoch of the registration. It proves to the next process that no record was lost, as long
    /// as the volume stays mounted.
    ///
    /// # Errors
    /// Returns an error if the store cannot be written.
    pub async fn remember_registration(&self, broker_epoch: i64) -> Result<(), StorageError> {
        self.boot.remember(&self.store, broker_epoch).await
    }

    /// Registration of this node's broker.
    pub fn registration(&self) -> &BrokerRegistrationCommand {
        &self.registration
    }

    /// Id of this node's data directory.
    pub fn directory_id(&self) -> Uuid {
        self.directory_id
    }

    /// Feature levels that this node supports.
    pub fn supported_features(&self) -> &[FeatureRange] {
        &self.settings.features
    }

    /// Computes the configuration of a topic, with the broker's defaults. For frequent use, `Partition::config` has
    /// it ready.
    pub fn topic_config(&self, topic: &str) -> Arc<TopicConfig> {
        TopicConfigResolver::new(&self.shared.image(), &self.shared.broker_config()).of(topic)
    }

    /// Current configuration of this broker, with its dynamic values.
    pub fn broker_config(&self) -> Arc<BrokerConfig> {
        self.shared.broker_config()
    }

    /// Waits until an image with this offset is published.
    pub async fn wait_for(&self, offset: Offset) {
        // The sender lives as long as `self`, so the wait ends by the offset.
        let _ = self.shared.published.subscribe().wait_for(|published| *published >= offset).await;
    }

    /// Waits until the listeners have handled the published image.
    pub async fn wait_for_listeners(&self) {
        // They also get an image that could not be applied to the logs.
        let _ = self.shared.wait_until_applied(self.image().offset).await;
    }

    /// Waits until the published image meets a condition.
    pub async fn wait_for_image(&self, condition: impl Fn(&MetadataImage) -> bool) {
        // The sender lives as long as `self`, so the wait ends by the condition.
        let _ = self.shared.published.subscribe().wait_for(|_| condition(&self.shared.image())).await;
    }

    /// Waits until the published image meets a condition; returns false after the timeout.
    pub async fn wait_until(
        &self,
        clock: &Clock,
        timeout_ms: i64,
        condition: impl Fn(&MetadataImage) -> bool,
    ) -> bool {
        let timeout = clock.sleep_for(timeout_ms);
        tokio::select! {
            biased;
            () = self.wait_for_image(condition) => true,
            () = timeout => false,
        }
    }

    /// Registers a listener for images that are published from now on.
    pub fn listen(&self, listener: Arc<dyn ImageListener>) {
        self.shared.listeners.lock().push(listener);
    }

    /// Creates topics; each one succeeds or fails alone. Names have to be unique.
    pub async fn create_topics(
        &self,
        topics: Vec<NewTopic>,
        validate_only: bool,
        quota: PartitionQuota,
    ) -> ItemResults<CreatedTopic> {
        let count = topics.len();
        self.request_each(count, move |context| topics::create(context, &topics, validate_only, &quota)).await
    }

    /// Deletes topics by id; each one succeeds or fails alone. Ids have to be unique.
    pub async fn delete_topics(&self, ids: Vec<Uuid>, quota: PartitionQuota) -> ItemResults<()> {
        let count = ids.len();
        self.request_each(count, move |context| topics::delete(context, &ids, &quota)).await
    }

    /// Adds partitions to topics; each topic succeeds or fails alone. Topics have to be unique.
    pub async fn create_partitions(
        &self,
        topics: Vec<NewPartitions>,
        validate_only: bool,
        quota: PartitionQuota,
    ) -> ItemResults<()> {
        let count = topics.len();
        self.request_each(count, move |context| {
            topics::create_partitions(context, &topics, validate_only, &quota)
        })
        .await
    }

    /// Changes single configuration keys; each resource succeeds or fails alone. Resources have to be unique.
    pub async fn incremental_alter_configs(
        &self,
        changes: Vec<ConfigChange>,
        validate_only: bool,
    ) -> ItemResults<()> {
        let count = changes.len();
        self.request_each(count, move |context| {
            configs::alter_incrementally(context, &changes, validate_only)
        })
        .await
    }

    /// Replaces configurations; each resource succeeds or fails alone. Resources have to be unique.
    pub async fn alter_configs(
        &self,
        replacements: Vec<ConfigReplacement>,
        validate_only: bool,
    ) -> ItemResults<()> {
        let count = replacements.len();
        self.request_each(count, move |context| configs::replace(context, &replacements, validate_only)).await
    }

    /// Changes the levels of features, either all or none.
    ///
    /// # Errors
    /// Returns an error if a change is refused.
    pub async fn update_features(
        &self,
        updates: Vec<FeatureUpdate>,
        validate_only: bool,
    ) -> Result<(), ApiError> {
        let kraft_version = self.quorum.kraft_version();
        if let Some(update) = updates.iter().find(|update| update.name == KRAFT_VERSION) {
            // The quorum may refuse, and then no other feature must have changed.
            self.update_feature_records(updates.clone(), kraft_version, true).await?;
            self.upgrade_kraft_version(update.level, validate_only).await?;
        }
        self.update_feature_records(updates, kraft_version, validate_only).await
    }

    /// Changes the features that the controller stores, which are all but `kraft.version`.
    async fn update_feature_records(
        &self,
        updates: Vec<FeatureUpdate>,
        kraft_version: i16,
        validate_only: bool,
    ) -> Result<(), ApiError> {
        self.ask(move |context| features::update(context, &updates, kraft_version, validate_only)).await?
    }

    /// Changes `kraft.version`, which the quorum stores in its control records.
    async fn upgrade_kraft_version(&self, level: i16, validate_only: bool) -> Result<(), ApiError> {
        let epoch = self.active_epoch().ok_or_else(stopped)?;
        let upgrade = KraftUpgradeRequest { epoch, level, validate_only };
        let reply = self.quorum.ask(message::RaftRequest::UpgradeKraftVersion(upgrade)).await?;
        if let message::RaftResponse::UpgradeKraftVersion(Err((code, message))) = reply.response {
            return Err(ApiError { code, message });
        }
        Ok(())
    }

    /// Allocates a block of producer ids for this broker. No id is ever allocated twice.
    ///
    /// # Errors
    /// Returns an error if the records cannot be committed.
    pub async fn allocate_producer_ids(&self) -> Result<Range<ProducerId>, ApiError> {
        let id = self.node_id();
        let now_ms = self.clock.now_ms();
        let epoch = self.own_epoch().ok_or(ErrorCode::StaleBrokerEpoch)?;
        self.decide(move |context| producer_ids::allocate(context, id, epoch.get(), now_ms)).await?
    }

    /// Resumes from an earlier state of the cluster, whose clients know later facts.
    ///
    /// # Errors
    /// Returns an error if this node is not the active controller, or the records cannot be committed.
    pub async fn rewind(&self, facts: ClientKnowledge) -> Result<(), ApiError> {
        let ((), offset) = self.decide_at(move |context| rewind::rewind(context, facts), usize::MAX).await?;
        self.shared.wait_until_applied(offset).await
    }

    /// Quorum that replicates the metadata log.
    pub fn quorum(&self) -> &Arc<QuorumHandle> {
        &self.quorum
    }

    /// Completes pending requests and stops, which releases the store. Later requests fail. All other users of the store
    /// have to be stopped before.
    pub async fn shutdown(&self) {
        let (reply, done) = oneshot::channel();
        if self.mailbox.send(ControllerJob::Stop(reply)).await.is_ok() {
            // The channel is also closed if the controller has failed.
            let _ = done.await;
        }
        self.quorum.shutdown().await;

        // Ends with the last publication.
        let _ = self.shared.wait_until_applied(Offset::MAX).await;
        if let Err(error) = self.boot.close(&self.store, self.own_epoch().map(OwnEpoch::get)).await {
            tracing::warn!(%error, "cannot mark the shutdown as clean");
        }

        // Some listeners refer to this value, which would keep the store and its directory open.
        let listeners = std::mem::take(&mut *self.shared.listeners.lock());
        drop(listeners);
    }

    /// Runs a request with a result for each of its `count` items. If it fails as a whole, each item gets that error.
    async fn request_each<T: Send + 'static>(
        &self,
        count: usize,
        decide: impl FnOnce(&mut DecisionContext<'_>) -> ControllerDecision<ItemResults<T>> + Send + 'static,
    ) -> ItemResults<T> {
        match self.ask(decide).await {
            Ok(results) => results,
            Err(error) => (0..count).map(|_| Err(error.clone())).collect(),
        }
    }

    /// Runs a request on the controller; returns once its records are committed, published and applied here.
    pub async fn ask<T: Send + 'static>(
        &self,
        decide: impl FnOnce(&mut DecisionContext<'_>) -> ControllerDecision<T> + Send + 'static,
    ) -> Result<T, ApiError> {
        let (reply, offset) = self.decide_at(decide, RECORDS_PER_REQUEST_MAX).await?;
        self.shared.wait_until_applied(offset).await?;
        Ok(reply)
    }

    /// Runs a request on the controller; returns once its records are committed, published here or not. A change of
    /// a broker affects all of its partitions, so the records may exceed one batch.
    ///
    /// # Errors
    /// Returns an error if this node is not the active controller, or loses that role before the commit.
    pub async fn decide<T: Send + 'static>(
        &self,
        decide: impl FnOnce(&mut DecisionContext<'_>) -> ControllerDecision<T> + Send + 'static,
    ) -> Result<T, ApiError> {
        self.decide_at(decide, usize::MAX).await.map(|(reply, _)| reply)
    }

    /// Runs a request that may produce this many records. Returns its reply with the committed offset that it depends on.
    async fn decide_at<T: Send + 'static>(
        &self,
        decide: impl FnOnce(&mut DecisionContext<'_>) -> ControllerDecision<T> + Send + 'static,
        records_max: usize,
    ) -> Result<(T, Offset), ApiError> {
        let (sender, replied) = oneshot::channel();
        let request = PendingControllerRequest { decide, sender, records_max };
        self.mailbox
            .send(ControllerJob::Decide(Box::new(request), self.clock.monotonic_ms()))
            .await
            .map_err(|_| stopped())?;
        replied.await.map_err(|_| stopped())?
    }
}

/// Request to the controller.
struct PendingControllerRequest<T, F> {
    decide: F,
    sender: oneshot::Sender<Result<(T, Offset), ApiError>>,
    /// Limit of records.
    records_max: usize,
}

impl<T, F> ControllerCommand for PendingControllerRequest<T, F>
where
    T: Send + 'static,
    F: FnOnce(&mut DecisionContext<'_>) -> ControllerDecision<T> + Send,
{
    fn decide(self: Box<Self>, context: &mut DecisionContext<'_>) -> ControllerDecision<ControllerResponder> {
        let Self { decide, sender, records_max } = *self;
        let ControllerDecision { records, reply } = decide(context);
        if records.len() > records_max {
            // A request of a client has to fit into one batch, so that it is written completely or not at all.
            let text = format!("the request would need more than {records_max} metadata records");
            let refuse: ControllerResponder = Box::new(move |_| {
                // The client may have disconnected.
                let _ = sender.send(Err(ApiError::with(ErrorCode::PolicyViolation, text)));
            });
            return ControllerDecision::reply(refuse);
        }

        let respond: ControllerResponder = Box::new(move |outcome| {
            // The client may have disconnected.
            let _ = sender.send(outcome.map(|offset| (reply, offset)));
        });
        ControllerDecision { records, reply: respond }
    }

    fn refuse(self: Box<Self>, error: ApiError) {
        // The client may have disconnected.
        let _ = self.sender.send(Err(error));
    }
}

/// Logs a start after a restore, or after a shutdown in which replicas may have lost records.
fn log_kind_of_start(boot: &BootState, logs: &LogManager) {
    if boot.is_restored {
        tracing::info!("first start after a restore");
    } else if !boot.kept_everything()
        && logs.all().iter().any(|log| log.topic_id() != CLUSTER_METADATA_TOPIC_ID)
    {
        let effect = "other replicas take over; records that no other replica has may be lost";
        tracing::warn!(effect, "unclean shutdown, the latest writes may be missing");
    }
}

/// Notes what the check for a rollback needs; `None` on a node without replicas. Has to precede [`open_quorum`], after
/// which the metadata log grows.
fn rollback_check(options: &MetadataOptions, boot: &BootState) -> Option<RollbackCheck> {
    options.replicas.as_ref()?;

    let log_end = options.logs.get(CLUSTER_METADATA_TOPIC_ID, 0).map_or(0, |log| log.offsets().log_end);
    Some(RollbackCheck {
        directory_id: options.store.properties().directory_id,
        // An empty log is that of a new or imported directory, and proves nothing.
        log_end: if log_end > 0 { log_end } else { Offset::MAX },
        previous_broker_epoch: boot.previous_broker_epoch(),
    })
}

async fn open_quorum(
    options: &MetadataOptions,
) -> Result<(Arc<QuorumHandle>, mpsc::Receiver<QuorumEvent>), StorageError> {
    let logs = Arc::clone(&options.logs);
    let log = blocking(move || {
        logs.create(CLUSTER_METADATA_TOPIC, CLUSTER_METADATA_TOPIC_ID, 0, Arc::new(log_config()?))
    });
    let options = QuorumOptions {
        store: options.store.clone(),
        log: log.await?,
        clock: options.clock.clone(),
        cluster_id: options.store.properties().cluster_id.as_str().into(),
        config: quorum_config(options),
        security: Arc::clone(&options.security),
    };
    QuorumHandle::open(options).await
}

fn snapshots(
    options: &MetadataOptions,
    quorum: &Arc<QuorumHandle>,
    shared: &Arc<MetadataContext>,
) -> MetadataSnapshotWriter {
    let schedule = SnapshotSchedule::new(
        options.config.metadata_log_max_record_bytes_between_snapshots,
        options.config.metadata_log_max_snapshot_interval_ms,
        options.clock.monotonic_ms(),
    );
    MetadataSnapshotWriter::new(schedule, Arc::clone(quorum), Arc::clone(shared), options.clock.clone())
}

/// Creates the registration of this node's broker.
fn registration(
    options: &MetadataOptions,
    settings: &ControllerSettings,
    node: &NodeRegistration,
    boot: &BootState,
) -> BrokerRegistrationCommand {
    BrokerRegistrationCommand {
        broker_id: settings.node_id,
        cluster_id: settings.cluster_id.to_string(),
        incarnation_id: node.incarnation_id,
        endpoints: node.endpoints.clone(),
        features: settings.features.clone(),
        rack: options.config.broker_rack.as_deref().map(Arc::from),
        log_dirs: vec![options.store.properties().directory_id],
        previous_broker_epoch: boot.previous_broker_epoch(),
        kept_everything: boot.kept_everything(),
    }
}

fn stopped() -> ApiError {
    ApiError::with(ErrorCode::NotController, "the controller has stopped")
}
