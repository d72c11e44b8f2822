//! Automatic creation of topics on first use.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use super::forwarding::{self, ForwardedClient};
use crate::node::BrokerHandles;
use crate::node::failure_log::ClientFailureKind;
use klamm_base::error::{ApiError, ErrorCode};
use klamm_base::types::{CONSUMER_OFFSETS_TOPIC, SHARE_GROUP_STATE_TOPIC, TRANSACTION_STATE_TOPIC};
use klamm_client::admin::topics;
use klamm_config::BrokerConfig;
use klamm_coordinator::group::streams::configured::InternalTopic;
use klamm_metadata::MetadataImage;
use klamm_metadata::command::{NewTopic, PartitionQuota};

/// Version of the CreateTopics requests to the controller.
const VERSION: i16 = 7;
/// Default number of replicas and min.insync.replicas of coordinator topics, limited by the number of brokers.
/// Kafka has the same defaults, but does not lower them.
pub(super) const DEFAULT_REPLICAS: usize = 3;
const DEFAULT_MIN_ISR: i32 = 2;
/// Time that this broker waits for the metadata of a topic that another node created.
const METADATA_TIMEOUT_MS: i64 = 5_000;

/// Client or broker for which topics are created.
pub(crate) struct TopicCreator {
    /// `None` for this broker, which the controller authorizes by the principal of its connection.
    client: Option<ForwardedClient>,
    /// Quota for the new partitions, if this node creates them.
    quota: PartitionQuota,
}

impl TopicCreator {
    const BROKER: Self = Self { client: None, quota: PartitionQuota::NONE };

    /// Client that the caller has authorized.
    pub(crate) fn client(sender: ForwardedClient, quota: PartitionQuota) -> Self {
        Self { client: Some(sender), quota }
    }
}

/// Creates the missing ones of these topics on behalf of this broker.
///
/// # Errors
/// The reason for each topic that could not be created.
pub async fn create(broker: &BrokerHandles, names: Vec<&str>) -> BTreeMap<String, ApiError> {
    create_named(broker, names, TopicCreator::BROKER).await
}

/// Same as [`create`] on behalf of a client or this broker.
pub(crate) async fn create_named(
    broker: &BrokerHandles,
    names: Vec<&str>,
    creator: TopicCreator,
) -> BTreeMap<String, ApiError> {
    let config = broker.metadata.broker_config();
    let brokers = broker.metadata.expected_brokers();
    let topics: Vec<NewTopic> = names.iter().map(|name| topic(&config, brokers, name)).collect();

    let address = creator.client.as_ref().map_or(Ipv4Addr::UNSPECIFIED.into(), |client| client.address);
    let results = create_by(broker, topics, creator).await;

    let mut failed = BTreeMap::new();
    for (name, result) in names.iter().zip(results) {
        match result {
            Ok(()) => {}
            // Another client created it at the same time.
            Err(error) if error.code == ErrorCode::TopicAlreadyExists => {}
            Err(error) => {
                let now_ms = broker.clock.monotonic_ms();
                if let Some(more) =
                    broker.logins.failures.count(ClientFailureKind::TopicCreation, address, now_ms)
                {
                    tracing::warn!(topic = %name, %error, more, "cannot create topic on first use");
                }
                failed.insert((*name).to_owned(), error);
            }
        }
    }
    failed
}

/// Creates topics on the active controller, wherever it is.
pub async fn create_topics(broker: &BrokerHandles, topics: Vec<NewTopic>) -> Vec<Result<(), ApiError>> {
    create_by(broker, topics, TopicCreator::BROKER).await
}

/// Same as [`create_topics`] on behalf of a client or this broker.
async fn create_by(
    broker: &BrokerHandles,
    topics: Vec<NewTopic>,
    creator: TopicCreator,
) -> Vec<Result<(), ApiError>> {
    if broker.metadata.is_active() {
        let results = broker.metadata.create_topics(topics, false, creator.quota).await;
        results.into_iter().map(|result| result.map(|_| ())).collect()
    } else {
        create_remotely(broker, &topics, creator.client.as_ref()).await
    }
}

/// Creates internal topics of a streams group, and remembers failures for `lifetime_ms`.
pub(crate) async fn create_internal(
    broker: &BrokerHandles,
    creator: TopicCreator,
    topics: Vec<InternalTopic>,
    lifetime_ms: i64,
) {
    let results = create_by(broker, topics.iter().map(new_topic).collect(), creator).await;
    broker.streams_topics.finish(topics, results, broker.clock.now_ms(), lifetime_ms);
}

fn new_topic(topic: &InternalTopic) -> NewTopic {
    let configs = topic.configs.iter().map(|(key, value)| (key.to_string(), Some(value.to_string())));
    NewTopic {
        partitions: topic.partitions,
        replication_factor: if topic.replication_factor == 0 { -1 } else { topic.replication_factor },
        configs: configs.collect(),
        ..NewTopic::with_defaults(&*topic.name)
    }
}

/// Sends the topics to the active controller, and waits until they are in this broker's metadata.
async fn create_remotely(
    broker: &BrokerHandles,
    topics: &[NewTopic],
    client: Option<&ForwardedClient>,
) -> Vec<Result<(), ApiError>> {
    let request = topics::create_request(
        topics.iter().map(creatable),
        METADATA_TIMEOUT_MS.try_into().unwrap_or(i32::MAX),
    );
    let response = match client {
        Some(client) => forwarding::call(broker, client, &request, VERSION).await,
        None => forwarding::call_as_broker(broker, request, VERSION).await,
    };
    let response = match response {
        Ok(response) => response,
        Err(error) => return vec![Err(error); topics.len()],
    };

    let mut results = Vec::new();
    for topic in topics {
        results.push(topics::created(&response, &topic.name).map(drop).map_err(ApiError::from));
    }

    for (topic, result) in topics.iter().zip(&mut results) {
        let exists = match result {
            Ok(()) => true,
            Err(error) => error.code == ErrorCode::TopicAlreadyExists,
        };
        let has_topic = |image: &MetadataImage| image.topics.get(&topic.name).is_some();
        if exists && !broker.metadata.wait_until(&broker.clock, METADATA_TIMEOUT_MS, has_topic).await {
            let text = format!("topic {} was created, but is not in this broker's metadata yet", topic.name);
            *result = Err(ApiError::with(ErrorCode::LeaderNotAvailable, text));
        }
    }
    results
}

fn creatable(topic: &NewTopic) -> topics::NewTopic {
    let configs = topic.configs.iter().filter_map(|(name, value)| Some((name, value.as_ref()?)));
    topics::NewTopic::new(&topic.name, topic.partitions, topic.replication_factor).with_configs(configs)
}

/// Settings for a topic that is created on first use: the broker's defaults or, for a coordinator topic, the
/// settings that the coordinator needs (`AutoTopicCreationManager`).
pub fn topic(config: &BrokerConfig, brokers: usize, name: &str) -> NewTopic {
    let defaults = TopicDefaults { config, replicas: brokers.clamp(1, DEFAULT_REPLICAS) };
    match name {
        CONSUMER_OFFSETS_TOPIC => defaults.consumer_offsets_topic(),
        TRANSACTION_STATE_TOPIC => defaults.transaction_state_topic(),
        SHARE_GROUP_STATE_TOPIC => defaults.share_state_topic(),
        _ => defaults.user_topic(name),
    }
}

/// Chooses between the broker's configuration and defaults that fit the size of the cluster.
struct TopicDefaults<'a> {
    config: &'a BrokerConfig,
    /// [`DEFAULT_REPLICAS`], or the number of brokers if that is lower.
    replicas: usize,
}

impl TopicDefaults<'_> {
    fn consumer_offsets_topic(&self) -> NewTopic {
        let config = self.config;
        NewTopic {
            partitions: config.offsets_topic_num_partitions,
            replication_factor: self.replication_factor(
                "offsets.topic.replication.factor",
                config.offsets_topic_replication_factor,
            ),
            configs: topic_configs([
                ("cleanup.policy", "compact"),
                ("compression.type", "producer"),
                ("segment.bytes", &config.offsets_topic_segment_bytes.to_string()),
            ]),
            ..NewTopic::with_defaults(CONSUMER_OFFSETS_TOPIC)
        }
    }

    fn transaction_state_topic(&self) -> NewTopic {
        let config = self.config;
        let min_isr = self.min_isr("transaction.state.log.min.isr", config.transaction_state_log_min_isr);
        NewTopic {
            partitions: config.transaction_state_log_num_partitions,
            replication_factor: self.replication_factor(
                "transaction.state.log.replication.factor",
                config.transaction_state_log_replication_factor,
            ),
            configs: topic_configs([
                ("cleanup.policy", "compact"),
                ("compression.type", "uncompressed"),
                ("min.insync.replicas", &min_isr.to_string()),
                ("segment.bytes", &config.transaction_state_log_segment_bytes.to_string()),
                ("unclean.leader.election.enable", "false"),
            ]),
            ..NewTopic::with_defaults(TRANSACTION_STATE_TOPIC)
        }
    }

    fn share_state_topic(&self) -> NewTopic {
        let config = self.config;
        let min_isr = self.min_isr(
            "share.coordinator.state.topic.min.isr",
            config.share_coordinator_state_topic_min_isr.into(),
        );
        NewTopic {
            partitions: config.share_coordinator_state_topic_num_partitions,
            replication_factor: self.replication_factor(
                "share.coordinator.state.topic.replication.factor",
                config.share_coordinator_state_topic_replication_factor,
            ),
            configs: topic_configs([
                ("cleanup.policy", "delete"),
                ("compression.type", "producer"),
                ("min.insync.replicas", &min_isr.to_string()),
                ("retention.ms", "-1"),
                ("segment.bytes", &config.share_coordinator_state_topic_segment_bytes.to_string()),
            ]),
            ..NewTopic::with_defaults(SHARE_GROUP_STATE_TOPIC)
        }
    }

    /// Values that are not set on this broker are -1, which leaves them to the controller's defaults.
    fn user_topic(&self, name: &str) -> NewTopic {
        let config = self.config;
        let partitions = if self.is_set("num.partitions") { config.num_partitions } else { -1 };
        let replicas =
            if self.is_set("default.replication.factor") { config.default_replication_factor } else { -1 };
        NewTopic {
            partitions,
            replication_factor: i16::try_from(replicas).unwrap_or(i16::MAX),
            ..NewTopic::with_defaults(name)
        }
    }

    /// True if the operator has set the key, so that its value is not just the default.
    fn is_set(&self, key: &str) -> bool {
        self.config.layers.get(key).is_some()
    }

    fn replication_factor(&self, key: &str, configured: i16) -> i16 {
        if self.is_set(key) { configured } else { i16::try_from(self.replicas).unwrap_or(configured) }
    }

    fn min_isr(&self, key: &str, configured: i32) -> i32 {
        let is_redundant =
            self.replicas == DEFAULT_REPLICAS || (self.replicas > 1 && self.config.min_insync_replicas > 1);
        if self.is_set(key) || !is_redundant { configured } else { DEFAULT_MIN_ISR }
    }
}

fn topic_configs<const N: usize>(configs: [(&str, &str); N]) -> Vec<(String, Option<String>)> {
    configs.into_iter().map(|(key, value)| (key.to_owned(), Some(value.to_owned()))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn coordinator_topics_have_the_required_configuration() {
        let config = BrokerConfig::default();
        let offsets = topic(&config, 1, CONSUMER_OFFSETS_TOPIC);
        assert_eq!((offsets.partitions, offsets.replication_factor), (50, 1));
        assert!(offsets.configs.contains(&("cleanup.policy".to_owned(), Some("compact".to_owned()))));
        let mine = topic(&config, 1, "mine");
        assert_eq!((mine.partitions, mine.configs.len()), (-1, 0));
    }

    #[test]
    fn other_topics_have_the_defaults_of_the_creating_broker() {
        let made = |pairs: &[(&str, &str)]| {
            let values = pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
            let config = BrokerConfig::from_static(values.collect()).expect("invalid configuration");
            let topic = topic(&config, 3, "mine");
            (topic.partitions, topic.replication_factor)
        };
        assert_eq!(made(&[]), (-1, -1), "left to the controller");
        assert_eq!(made(&[("num.partitions", "6")]), (6, -1));
        assert_eq!(made(&[("num.partitions", "1"), ("default.replication.factor", "2")]), (1, 2));
    }

    #[test]
    fn coordinator_topics_have_at_most_one_replica_per_broker() {
        let config = BrokerConfig::default();
        let state = |config: &BrokerConfig, usable| {
            let topic = topic(config, usable, TRANSACTION_STATE_TOPIC);
            let min_isr = topic.configs.iter().find(|(key, _)| key == "min.insync.replicas");
            (topic.replication_factor, min_isr.and_then(|(_, value)| value.clone()).unwrap_or_default())
        };
        for (usable, want) in [(0, (1, "1")), (1, (1, "1")), (2, (2, "1")), (3, (3, "2")), (9, (3, "2"))] {
            assert_eq!(state(&config, usable), (want.0, want.1.to_owned()), "{usable} brokers");
        }
        let set = |key: &str, value: &str| BTreeMap::from([(key.to_owned(), value.to_owned())]);
        let two = BrokerConfig::from_static(set("transaction.state.log.replication.factor", "2"))
            .expect("invalid configuration");
        assert_eq!(state(&two, 9).0, 2);
        let durable =
            BrokerConfig::from_static(set("min.insync.replicas", "2")).expect("invalid configuration");
        assert_eq!([1, 2].map(|brokers| state(&durable, brokers).1), ["1", "2"]);

        let strict = BrokerConfig::from_static(set("transaction.state.log.min.isr", "3"))
            .expect("invalid configuration");
        assert_eq!(state(&strict, 3), (3, "3".to_owned()));
    }
}
