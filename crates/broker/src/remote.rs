//! Connects tiered storage to a broker.

use std::sync::Arc;

use tokio_util::task::TaskTracker;

use super::LocalNode;
use klamm_base::clock::Clock;
use klamm_config::{BrokerConfig, ConfigError, unused};
use klamm_remote::bucket::{Bucket, BucketLocation, process_variables};
use klamm_remote::{RemoteStorage, TierHost, TopicSettings};
use klamm_security::caller::Caller;
use klamm_server::node::{BrokerHandles, problems};

/// Tiered storage whose settings are valid. Nothing has been requested or created yet.
pub(super) struct PreparedRemoteStorage {
    location: BucketLocation,
    topic: TopicSettings,
}

/// Opened bucket that waits for its broker.
pub(super) struct OpenedBucket(Bucket, TopicSettings);

impl PreparedRemoteStorage {
    /// Returns `None` for a node without tiered storage.
    ///
    /// # Errors
    /// `--remote` cannot be used. The keys of Kafka's plugins only cause a warning, so that its configuration starts.
    /// Tiered topics then keep their records on the local disk, and the node reports that as a problem.
    pub(super) fn new(config: &BrokerConfig, is_in_lab: bool) -> Result<Option<Self>, ConfigError> {
        match Self::checked(config, is_in_lab) {
            Err(error) if config.remote_url().is_some() => Err(ConfigError(format!("--remote: {error}"))),
            Err(error) => {
                tracing::warn!("tiered storage is disabled: {error}");
                Ok(None)
            }
            prepared => prepared,
        }
    }

    fn checked(config: &BrokerConfig, is_in_lab: bool) -> Result<Option<Self>, ConfigError> {
        let Some(location) = BucketLocation::of(config)? else { return Ok(None) };
        if is_in_lab {
            let text = "the lab cannot reset a bucket. Start a broker without --lab for tiered topics.";
            return Err(ConfigError(text.to_owned()));
        }
        location.check(&process_variables())?;
        let topic = TopicSettings::of(config)?;
        for (prefix, keys) in [
            (&config.remote_log_storage_manager_impl_prefix, &location.unused),
            (&config.remote_log_metadata_manager_impl_prefix, &topic.unused),
        ] {
            let prefix = prefix.as_deref().unwrap_or_default();
            let names: Vec<String> = keys.iter().map(|key| format!("{prefix}{key}")).collect();
            if !names.is_empty() {
                let names: Vec<&str> = names.iter().map(String::as_str).collect();
                tracing::warn!("{}", unused::no_effect(&names, "klamm's tiered storage is built in"));
            }
        }
        Ok(Some(Self { location, topic }))
    }

    /// Must follow the opening of the store, which refuses a new data directory that has another directory in it.
    pub(super) fn open(self, clock: &Clock) -> Result<OpenedBucket, ConfigError> {
        let bucket = Bucket::open(&self.location, &process_variables(), clock.clone());
        Ok(OpenedBucket(bucket.map_err(|error| ConfigError(format!("tiered storage: {error}")))?, self.topic))
    }
}

impl OpenedBucket {
    /// Must precede the first round of retention.
    pub(super) fn run(self, handles: &Arc<BrokerHandles>, node: &LocalNode, tasks: &TaskTracker) {
        let Self(bucket, topic) = self;
        tracing::info!(url = bucket.url(), "tiered storage");
        let host = TierHost {
            metadata: Arc::clone(&handles.metadata),
            logs: Arc::clone(&handles.logs),
            clock: handles.clock.clone(),
            transport: node.transport(Caller::Node),
            address: node.address.clone(),
            tasks: tasks.clone(),
            stopping: handles.stopping.clone(),
        };
        let storage = Arc::clone(handles.remote.get_or_init(|| RemoteStorage::new(host, bucket, topic)));
        let handles = Arc::clone(handles);
        tasks.spawn(async move {
            if handles.stopping.run_until_cancelled(handles.caught_up.wait()).await.is_some() {
                storage.run().await;
            }
        });
    }
}

/// The broker starts anyway: it can serve the other topics, and its vote may be needed.
pub(super) fn warn_if_missing(handles: &BrokerHandles) {
    if problems::lacks_tiered_storage(handles) {
        tracing::warn!(
            "the cluster has tiered topics, whose replicas this broker cannot take: restart it with the --remote of the other nodes"
        );
    }
}
