//! The running cluster: its topics and their settings. The calls block.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::runtime::Handle;
use uuid::Uuid;

use super::choice::{ClusterFacts, TopicIds};
use super::cluster_log::ClusterLog;
use crate::error::{BackupError, Result, failed};
use crate::pace::Pace;
use crate::parallel;
use klamm_base::error::ErrorCode;
use klamm_base::types::{TopicPartition, kafka_id};
use klamm_client::admin::configs::{self, ConfigResourceKind};
use klamm_client::admin::permissions::{self, Operation};
use klamm_client::admin::topics::{self, NewTopic};
use klamm_client::cluster::Cluster;
use klamm_client::failure::{Failure, check, only, refuse, unless};
use klamm_config::dynamic::RETENTION_HOLD;
use klamm_config::topic::RESTORE_SOURCE;

const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// `ConfigSource.DYNAMIC_TOPIC_CONFIG`.
const TOPIC_SOURCE: i8 = 1;

pub(super) type Settings = BTreeMap<String, String>;

pub(super) struct LiveTopic {
    pub id: Uuid,
    pub partition_count: i32,
    pub replication_factor: usize,
    pub own_settings: Settings,
    /// With the cluster's defaults.
    pub effective_settings: Settings,
}

impl LiveTopic {
    /// Returns the source of the topic's unfinished restore.
    pub fn restore_source(&self) -> Option<&str> {
        self.own_settings.get(RESTORE_SOURCE).map(String::as_str).filter(|source| !source.is_empty())
    }
}

/// A topic as the cluster has created it, or would.
pub(super) struct Created {
    pub id: Uuid,
    pub effective_settings: Settings,
}

pub(super) struct LiveCluster<'a> {
    pub cluster: &'a Arc<Cluster>,
    pub runtime: &'a Handle,
    pub pace: Pace<'a>,
    /// Idle connections for the partitions that are copied at the same time.
    connections: Mutex<Vec<Arc<Cluster>>>,
}

impl<'a> LiveCluster<'a> {
    pub fn new(cluster: &'a Arc<Cluster>, runtime: &'a Handle, pace: Pace<'a>) -> Self {
        Self { cluster, runtime, pace, connections: Mutex::default() }
    }

    /// Repeats a request while it fails with a retriable error, such as a topic that a broker does not know yet.
    pub fn retry<T>(
        &self,
        request: impl AsyncFn() -> std::result::Result<T, Failure>,
    ) -> std::result::Result<T, Failure> {
        let deadline = Instant::now() + self.cluster.config().api_timeout;
        loop {
            match self.runtime.block_on(request()) {
                Err(failure) if failure.is_retriable() && Instant::now() < deadline => {
                    thread::sleep(RETRY_BACKOFF);
                }
                result => return result,
            }
        }
    }

    /// Works on several partitions of a topic at a time. Each item comes with the number of its partition.
    pub fn map_partitions<I: Send, T: Send>(
        &self,
        topic: &str,
        topic_id: Uuid,
        items: Vec<(i32, I)>,
        work: impl Fn(I, &mut ClusterLog<'_>) -> Result<T> + Sync,
    ) -> Result<Vec<T>> {
        parallel::map(items, parallel::TRANSFERS, |(partition, item)| {
            let idle = self.connections.lock().pop();
            let cluster = idle.unwrap_or_else(|| {
                let _runtime = self.runtime.enter();
                self.cluster.with_own_connections()
            });

            let partition = TopicPartition { topic: topic.into(), partition };
            let mut log = ClusterLog::new(Arc::clone(&cluster), self.runtime, self.pace, partition, topic_id);
            let result = work(item, &mut log);
            self.connections.lock().push(cluster);
            result
        })
    }

    pub fn facts(&self) -> Result<ClusterFacts> {
        let metadata = self.retry(async || self.cluster.metadata(None, false).await)?;
        let mut topics = TopicIds::new();
        for topic in metadata.topics {
            if let Some(name) = topic.name {
                topics.insert(name.as_str().to_owned(), kafka_id(topic.topic_id));
            }
        }
        Ok(ClusterFacts { id: metadata.cluster_id.unwrap_or_default().to_string(), topics })
    }

    /// Returns the time for which deleted segments are kept, if the user may read it.
    pub fn preserve_ms(&self) -> Option<i64> {
        self.runtime.block_on(async {
            if !self.cluster.allows(Operation::DescribeConfigs).await {
                return None;
            }
            let broker = self.cluster.node_ids().first()?.to_string();
            let values = configs::values(self.cluster, ConfigResourceKind::Broker, &broker).await.ok()?;
            values.get("klamm.log.preserve.ms")?.parse().ok()
        })
    }

    pub fn describe(&self, name: &str) -> Result<Option<LiveTopic>> {
        self.retry(async || unless(ErrorCode::UnknownTopicOrPartition, describe(self.cluster, name).await))
            .map_err(about(name))
    }

    pub fn create(&self, topic: NewTopic, validate_only: bool) -> std::result::Result<Created, Failure> {
        let results = self.runtime.block_on(topics::create(self.cluster, vec![topic], validate_only))?;
        let created = only(results, "the topic")??;
        // The user may create the topic, but not read its settings.
        check(created.topic_config_error_code, None)?;

        let mut effective_settings = Settings::new();
        for config in created.configs.into_iter().flatten() {
            if let Some(value) = config.value {
                effective_settings.insert(config.name.to_string(), value.to_string());
            }
        }
        Ok(Created { id: created.topic_id, effective_settings })
    }

    pub fn add_settings(&self, name: &str, settings: &Settings) -> Result<()> {
        let changes: Vec<_> =
            settings.iter().map(|(key, value)| (key.clone(), Some(value.clone()))).collect();
        self.retry(async || configs::alter(self.cluster, ConfigResourceKind::Topic, name, &changes).await)
            .map_err(about(name))
    }

    pub fn add_partitions(&self, name: &str, count: i32) -> Result<()> {
        self.runtime
            .block_on(topics::add_partitions(self.cluster, count, [(name, None)]))
            .map_err(about(name))
    }

    pub fn check_may_hold(&self, name: &str) -> Result<()> {
        if self.retry(async || permissions::may_configure_cluster(self.cluster).await)? {
            return Ok(());
        }
        failed(format!(
            "topic {name} needs the retention hold, but the user lacks AlterConfigs on the cluster. Nothing was changed"
        ))
    }

    /// Adds a topic to the retention hold.
    pub fn hold(&self, name: &str) -> Result<()> {
        let holding = self.retry(async || {
            // The cluster-wide list overrides those in the brokers' files, so it has to include them.
            let mut names = vec![name.to_owned()];
            self.cluster.metadata(Some(Vec::new()), false).await?;
            for broker in self.cluster.node_ids() {
                let values =
                    configs::values(self.cluster, ConfigResourceKind::Broker, &broker.to_string()).await?;
                let held = values.get(RETENTION_HOLD).into_iter().flat_map(|list| list.split(','));
                names.extend(held.map(str::trim).filter(|name| !name.is_empty()).map(str::to_owned));
            }
            configs::append(self.cluster, ConfigResourceKind::Broker, "", RETENTION_HOLD, &names.join(","))
                .await
        });
        holding.map_err(|failure| {
            BackupError::Failed(format!(
                "topic {name} needs the retention hold, a setting of the cluster: {failure}"
            ))
        })
    }

    /// Opens a restored topic to its producers.
    pub fn end_restore(&self, name: &str, id: Uuid) -> Result<()> {
        if self.retry(async || describe(self.cluster, name).await).map_err(about(name))?.id != id {
            return Err(BackupError::Failed(format!("topic {name} was deleted during its restore")));
        }

        let change = [(RESTORE_SOURCE.to_owned(), None)];
        self.retry(async || configs::alter(self.cluster, ConfigResourceKind::Topic, name, &change).await)
            .map_err(about(name))?;

        // The next command of the user must see the change.
        let applied = self.retry(async || match describe(self.cluster, name).await?.restore_source() {
            Some(_) => refuse(ErrorCode::RequestTimedOut),
            None => Ok(()),
        });
        applied.map_err(about(name))
    }
}

async fn describe(cluster: &Cluster, name: &str) -> std::result::Result<LiveTopic, Failure> {
    let topic = only(cluster.topics(Some(vec![name.to_owned()])).await?, "the topic")?;
    check(topic.error_code, None)?;

    let mut own_settings = Settings::new();
    let mut effective_settings = Settings::new();
    for config in configs::describe(cluster, ConfigResourceKind::Topic, name).await? {
        let Some(value) = config.value else { continue };
        if config.config_source == TOPIC_SOURCE {
            own_settings.insert(config.name.to_string(), value.to_string());
        }
        effective_settings.insert(config.name.to_string(), value.to_string());
    }

    Ok(LiveTopic {
        id: topic.topic_id,
        partition_count: i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX),
        replication_factor: topic
            .partitions
            .iter()
            .map(|partition| partition.replica_nodes.len())
            .min()
            .unwrap_or(0),
        own_settings,
        effective_settings,
    })
}

/// Names the topic in a failure.
pub(super) fn about(topic: &str) -> impl Fn(Failure) -> BackupError {
    move |failure| {
        let message = failure.to_string();
        let is_unknown = message.contains("Unknown topic config name") && message.contains(RESTORE_SOURCE);
        let hint = if is_unknown {
            ". Topics are restored only into klamm, with this release on all nodes"
        } else {
            ""
        };
        BackupError::Failed(format!("topic {topic}: {message}{hint}"))
    }
}
