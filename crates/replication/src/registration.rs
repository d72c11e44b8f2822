//! Task that registers this broker and sends its heartbeats, as [`LifecycleCore`] requests.

use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};

use kafka_protocol::messages::broker_registration_request::{Feature, Listener};
use kafka_protocol::protocol::StrBytes;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use uuid::Uuid;

use super::lifecycle::{
    BrokerState, LifecycleCore, LifecycleHeartbeat, LifecycleHeartbeatReply, LifecycleRequest,
    LifecycleSettings, RequestFailure,
};
use klamm_base::clock::{Clock, MonotonicMs};
use klamm_base::error::{ErrorCode, name};
use klamm_base::types::{NodeId, Offset};
use klamm_client::{ClientError, ControllerChannel, versions_request};
use klamm_metadata::OwnEpoch;
use klamm_metadata::image::AdvertisedEndpoint;
use klamm_protocol::messages::*;
use klamm_records::features::FeatureRange;

/// Content of a broker's registration.
#[derive(Clone, Debug)]
pub struct BrokerRegistration {
    /// `node.id`.
    pub broker_id: NodeId,
    /// Cluster id.
    pub cluster_id: Arc<str>,
    /// Random id of this process.
    pub incarnation_id: Uuid,
    /// Advertised listeners.
    pub endpoints: Vec<AdvertisedEndpoint>,
    /// Supported feature levels.
    pub features: Vec<FeatureRange>,
    /// `broker.rack`.
    pub rack: Option<Arc<str>>,
    /// Ids of the data directories.
    pub log_dirs: Vec<Uuid>,
    /// Broker epoch of the last registration, if no record was lost since then; -1 otherwise.
    pub previous_broker_epoch: i64,
}

/// Parameters of [`BrokerLifecycle`].
pub struct LifecycleOptions {
    /// Channel to the controller that no other request shares, so that none delays a heartbeat.
    pub channel: Arc<ControllerChannel>,
    /// Source of time.
    pub clock: Clock,
    /// Intervals and timeouts.
    pub settings: LifecycleSettings,
    /// Timeout of a request: `broker.session.timeout.ms`.
    pub request_timeout_ms: i64,
    /// Content of the registration.
    pub registration: BrokerRegistration,
    /// Broker epoch, if this node's own controller has registered and unfenced the broker already.
    pub joined: Option<OwnEpoch>,
    /// Returns the offset of the last metadata record that was applied and published.
    pub metadata_offset: Box<dyn Fn() -> Offset + Send + Sync>,
}

/// Lifecycle of this broker.
pub struct BrokerLifecycle {
    core: Mutex<LifecycleCore>,
    clock: Clock,
    broker_epoch: AtomicI64,
    /// Time of the controller's last response, on the monotonic clock.
    answered_ms: AtomicI64,
    state: watch::Sender<BrokerState>,
    changed: Notify,
    /// Feature levels of the cluster that this broker does not support, as text.
    unsupported: OnceLock<String>,
    /// Cordoned directories for the next heartbeat; `None` leaves those that the controller knows.
    cordoned: Mutex<Option<Vec<Uuid>>>,
}

impl BrokerLifecycle {
    /// Creates the lifecycle, and the future that sends its requests. The future ends when the broker can stop.
    pub fn new(options: LifecycleOptions) -> (Arc<Self>, impl Future<Output = ()> + Send + use<>) {
        let now_ms = options.clock.monotonic_ms().get();
        let core = match options.joined {
            Some(broker_epoch) => LifecycleCore::running(options.settings, broker_epoch, now_ms),
            None => LifecycleCore::new(options.settings, now_ms),
        };

        let lifecycle = Arc::new(Self {
            broker_epoch: AtomicI64::new(core.broker_epoch()),
            answered_ms: AtomicI64::new(now_ms),
            state: watch::Sender::new(core.state()),
            core: Mutex::new(core),
            clock: options.clock.clone(),
            changed: Notify::new(),
            unsupported: OnceLock::new(),
            cordoned: Mutex::default(),
        });

        let handle = Arc::clone(&lifecycle);
        let task = async move {
            while let Some(request) = lifecycle.next_request(&options).await {
                lifecycle.send(&options, request).await;
            }
        };
        (handle, task)
    }

    /// Epoch of the last registration; -1 before the first one.
    pub fn broker_epoch(&self) -> i64 {
        self.broker_epoch.load(Ordering::Relaxed)
    }

    /// Time of the controller's last response, on the monotonic clock.
    pub fn answered_ms(&self) -> i64 {
        self.answered_ms.load(Ordering::Relaxed)
    }

    /// Feature levels for which the controller refuses this broker permanently, if there are any.
    pub fn unsupported(&self) -> Option<&str> {
        self.unsupported.get().map(String::as_str)
    }

    /// Subscribes to the state of the broker.
    pub fn state(&self) -> watch::Receiver<BrokerState> {
        self.state.subscribe()
    }

    /// Waits until the broker is in this state or a later one.
    pub async fn wait_for_state(&self, state: BrokerState) -> BrokerState {
        let mut states = self.state.subscribe();
        // The sender lives in `self`.
        states
            .wait_for(|current| *current >= state)
            .await
            .map_or(BrokerState::ShuttingDown, |current| *current)
    }

    /// Allows the controller to unfence the broker.
    pub fn set_ready_to_unfence(&self) {
        self.change(LifecycleCore::set_ready_to_unfence);
    }

    /// Reports whether the broker can write.
    pub fn set_can_write(&self, can_write: bool) {
        self.change(|core, now_ms| core.set_can_write(now_ms, can_write));
    }

    /// See [`LifecycleCore::set_id_free`].
    pub fn set_id_free(&self, is_free: bool) {
        self.core.lock().set_id_free(is_free);
    }

    /// True if the last registration was refused because another process has the id.
    pub fn is_duplicate(&self) -> bool {
        self.core.lock().is_duplicate()
    }

    /// Sets the cordoned directories that heartbeats report (KIP-1066), and sends one immediately if they are new.
    pub fn report_cordoned(&self, directories: Option<Vec<Uuid>>) {
        let before = std::mem::replace(&mut *self.cordoned.lock(), directories.clone());
        if directories.is_some() && directories != before {
            self.change(LifecycleCore::send_immediately);
        }
    }

    /// Registers again after a change of the registration's content.
    pub fn register_again(&self) {
        self.change(LifecycleCore::register_again);
    }

    /// Asks the controller to move the leaderships of this broker, and waits until that is done.
    pub async fn controlled_shutdown(&self) {
        self.change(LifecycleCore::begin_controlled_shutdown);
        self.wait_for_state(BrokerState::ShuttingDown).await;
    }

    /// Applies a change to the state machine, and wakes the task.
    fn change(&self, change: impl FnOnce(&mut LifecycleCore, i64)) {
        let mut core = self.core.lock();
        change(&mut core, self.clock.monotonic_ms().get());
        self.publish(&core);
        drop(core);
        self.changed.notify_one();
    }

    fn publish(&self, core: &LifecycleCore) {
        self.broker_epoch.store(core.broker_epoch(), Ordering::Relaxed);
        self.state.send_if_modified(|published| {
            if *published == core.state() {
                return false;
            }
            tracing::info!(from = ?published, to = ?core.state(), "broker state changed");
            *published = core.state();
            true
        });
    }

    /// Waits until a request is due; `None` when the broker can stop.
    async fn next_request(&self, options: &LifecycleOptions) -> Option<LifecycleRequest> {
        loop {
            let deadline_ms = {
                let mut core = self.core.lock();
                let request = core.next(self.clock.monotonic_ms().get(), (options.metadata_offset)());
                self.publish(&core);
                if request.is_some() {
                    return request;
                }
                MonotonicMs::new(core.deadline_ms()?)
            };
            tokio::select! {
                () = self.clock.sleep_until(deadline_ms) => {}
                () = self.changed.notified() => {}
            }
        }
    }

    fn record_response(&self, failure: Option<RequestFailure>) {
        if failure != Some(RequestFailure::NoResponse) {
            self.answered_ms.store(self.clock.monotonic_ms().get(), Ordering::Relaxed);
        }
    }

    /// Sends a request, and passes its response to the state machine.
    async fn send(&self, options: &LifecycleOptions, request: LifecycleRequest) {
        match request {
            LifecycleRequest::Register => {
                let response = register(options).await;
                self.record_response(response.err());
                if response == Err(RequestFailure::Error(ErrorCode::UnsupportedVersion)) {
                    let _ = self.unsupported.set(unsupported_features(options).await);
                }

                let mut core = self.core.lock();
                core.registered(self.clock.monotonic_ms().get(), response);
                self.publish(&core);
            }
            LifecycleRequest::Heartbeat(heartbeat) => {
                let cordoned = self.cordoned.lock().clone();
                let response = send_heartbeat(options, heartbeat, cordoned).await;
                self.record_response(response.err());

                let mut core = self.core.lock();
                core.heartbeat_answered(self.clock.monotonic_ms().get(), response);
                self.publish(&core);
            }
        }
    }
}

async fn register(options: &LifecycleOptions) -> Result<i64, RequestFailure> {
    let broker = &options.registration;
    let request = BrokerRegistrationRequest::default()
        .with_broker_id(broker.broker_id.into())
        .with_cluster_id(StrBytes::from_string(broker.cluster_id.to_string()))
        .with_incarnation_id(broker.incarnation_id)
        .with_listeners(broker.endpoints.iter().map(listener).collect())
        .with_features(broker.features.iter().map(feature).collect())
        .with_rack(broker.rack.as_deref().map(|rack| StrBytes::from_string(rack.to_owned())))
        .with_log_dirs(broker.log_dirs.clone())
        .with_previous_broker_epoch(broker.previous_broker_epoch);

    let response = options.channel.call(request, 4..=4, options.request_timeout_ms).await;
    let response = response.map_err(|error| no_response(options, "register", &error))?;
    match ErrorCode::try_from_code(response.error_code) {
        None => {
            tracing::info!(epoch = response.broker_epoch, "registered broker");
            Ok(response.broker_epoch)
        }
        Some(code) => {
            tracing::warn!(code = name(code), "broker registration refused");
            Err(RequestFailure::Error(code))
        }
    }
}

/// Describes the feature levels of the cluster that this broker does not support, beside the ones that it does.
async fn unsupported_features(options: &LifecycleOptions) -> String {
    let response = options.channel.call(versions_request(), 3..=4, options.request_timeout_ms).await;
    let finalized = response.map(|response| response.finalized_features).unwrap_or_default();
    let finalized = finalized.iter().map(|feature| (feature.name.as_str(), feature.max_version_level));
    compare_features(finalized, &options.registration.features)
}

fn compare_features<'a>(
    finalized: impl Iterator<Item = (&'a str, i16)>,
    supported: &[FeatureRange],
) -> String {
    let mut unsupported = Vec::new();
    for (name, level) in finalized {
        match supported.iter().find(|range| *range.name == *name) {
            Some(range) if (range.min..=range.max).contains(&level) => {}
            Some(range) => unsupported
                .push(format!("{name} {level} (this broker supports {} to {})", range.min, range.max)),
            None => unsupported.push(format!("{name} {level} (unknown to this broker)")),
        }
    }
    unsupported.join("; ")
}

async fn send_heartbeat(
    options: &LifecycleOptions,
    heartbeat: LifecycleHeartbeat,
    cordoned_log_dirs: Option<Vec<Uuid>>,
) -> Result<LifecycleHeartbeatReply, RequestFailure> {
    let request = BrokerHeartbeatRequest::default()
        .with_broker_id(options.registration.broker_id.into())
        .with_broker_epoch(heartbeat.broker_epoch.get())
        .with_current_metadata_offset(heartbeat.current_metadata_offset)
        .with_want_fence(heartbeat.want_fence)
        .with_want_shut_down(heartbeat.want_shut_down)
        .with_cordoned_log_dirs(cordoned_log_dirs);

    let response = options.channel.call(request, 0..=2, options.request_timeout_ms).await;
    let response = response.map_err(|error| no_response(options, "send a heartbeat", &error))?;
    match ErrorCode::try_from_code(response.error_code) {
        None => Ok(LifecycleHeartbeatReply {
            is_caught_up: response.is_caught_up,
            is_fenced: response.is_fenced,
            should_shut_down: response.should_shut_down,
        }),
        Some(code) => {
            tracing::warn!(code = name(code), "heartbeat refused");
            Err(RequestFailure::Error(code))
        }
    }
}

/// Logs that the controller has not responded.
fn no_response(options: &LifecycleOptions, what: &str, error: &ClientError) -> RequestFailure {
    tracing::warn!(controller = options.channel.destination(), %error, "cannot {what}");
    RequestFailure::NoResponse
}

fn listener(endpoint: &AdvertisedEndpoint) -> Listener {
    Listener::default()
        .with_name(StrBytes::from_string(endpoint.listener.to_string()))
        .with_host(StrBytes::from_string(endpoint.host.to_string()))
        .with_port(endpoint.port)
        .with_security_protocol(endpoint.security_protocol)
}

fn feature(range: &FeatureRange) -> Feature {
    Feature::default()
        .with_name(StrBytes::from_string(range.name.to_string()))
        .with_min_supported_version(range.min)
        .with_max_supported_version(range.max)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unsupported_features_are_described_with_both_levels() {
        let range = |name: &str, min, max| FeatureRange { name: name.into(), min, max };
        let supported = [range("metadata.version", 7, 30), range("group.version", 0, 1)];
        let finalized = [("metadata.version", 33), ("group.version", 1), ("later.version", 2)];
        assert_eq!(
            compare_features(finalized.into_iter(), &supported),
            "metadata.version 33 (this broker supports 7 to 30); later.version 2 (unknown to this broker)"
        );
    }
}
