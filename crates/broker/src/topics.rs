//! Creates the topics of [`Settings::topics`](super::Settings::topics) at startup.

use klamm_base::error::ErrorCode;
use klamm_base::types::CONSUMER_OFFSETS_TOPIC;
use klamm_config::BrokerConfig;
use klamm_metadata::command::NewTopic;
use klamm_metadata::{BROKERS_TIMEOUT_MS, MetadataImage};
use klamm_server::node::cluster::auto_create;
use klamm_server::node::{BrokerHandles, StartError, replication_default};

/// Creates the missing topics.
pub(super) async fn create(handles: &BrokerHandles, mut topics: Vec<NewTopic>) -> Result<(), StartError> {
    let image = handles.metadata.image();
    topics.retain(|topic| image.topics.get(&topic.name).is_none());
    if topics.is_empty() {
        return Ok(());
    }
    let names: Vec<_> = topics.iter().map(|topic| topic.name.clone()).collect();
    for (name, created) in names.into_iter().zip(auto_create::create_topics(handles, topics).await) {
        // The nodes of a cluster often have the same list.
        if let Some(error) = created.err().filter(|error| error.code != ErrorCode::TopicAlreadyExists) {
            return Err(StartError::Topic { name, error });
        }
    }
    Ok(())
}

/// True if the first node of a cluster has to wait for others before it can create these topics.
pub(super) fn need_other_brokers(config: &BrokerConfig, topics: &[NewTopic]) -> bool {
    let is_replicated = |topic| replicas(topic, config.default_replication_factor) > 1;
    !config.roles().broker
        || !config.controller_quorum_bootstrap_servers.is_empty() && topics.iter().any(is_replicated)
}

/// Creates the missing topics once there are enough brokers for their replicas, or the time is up.
pub(super) async fn create_in_cluster(
    handles: &BrokerHandles,
    mut topics: Vec<NewTopic>,
) -> Result<(), StartError> {
    Box::pin(replication_default::record(handles)).await;

    let default = handles.metadata.broker_config().default_replication_factor;
    let is_missing = |image: &MetadataImage, topic: &NewTopic| image.topics.get(&topic.name).is_none();
    let has_enough = |image: &MetadataImage| {
        let brokers = image.brokers.values().filter(|broker| !broker.fenced).count();
        topics.iter().all(|topic| !is_missing(image, topic) || replicas(topic, default) <= brokers)
    };
    if !has_enough(&handles.metadata.image()) {
        tracing::info!("waiting for more brokers to create the initial topics");
        handles.metadata.wait_until(&handles.clock, BROKERS_TIMEOUT_MS, has_enough).await;
    }

    let image = handles.metadata.image();
    for topic in topics.iter_mut().filter(|topic| is_missing(&image, topic)) {
        if let Some(asked) = limit_replicas(topic, default, image.brokers.len()) {
            let replicas = topic.replication_factor;
            let topic = &topic.name;
            tracing::warn!(%topic, asked, replicas, "too few brokers for the replication factor of a topic");
        }
    }
    create(handles, topics).await
}

/// Waits until the brokers of a new cluster are registered, or the time is up. Topics that a seed creates would otherwise
/// keep too few replicas.
pub(super) async fn wait_for_brokers(handles: &BrokerHandles) {
    let voters = handles.metadata.quorum().status().map_or(0, |status| status.voters);
    let expected = expected_brokers(&handles.metadata.broker_config(), voters);
    // Fenced brokers get replicas too, so a restart does not wait for those that are down.
    let has_enough = |image: &MetadataImage| image.brokers.len() >= expected;
    if has_enough(&handles.metadata.image()) {
        return;
    }
    tracing::info!(expected, "waiting for more brokers to apply the seed");
    if !handles.metadata.wait_until(&handles.clock, BROKERS_TIMEOUT_MS, has_enough).await {
        tracing::warn!(expected, "seeding with too few brokers: new topics may get fewer replicas");
    }
}

/// Least number of brokers that the configuration implies. The voters are brokers if this broker is a voter.
fn expected_brokers(config: &BrokerConfig, voters: usize) -> usize {
    let of_offsets = auto_create::topic(config, 1, CONSUMER_OFFSETS_TOPIC).replication_factor;
    let of_keys = usize::try_from(config.default_replication_factor.max(of_offsets.into())).unwrap_or(1);
    of_keys.max(if config.roles().controller { voters.min(3) } else { 1 })
}

fn replicas(topic: &NewTopic, default: i32) -> usize {
    usize::try_from(topic.replication_factor).or_else(|_| usize::try_from(default)).unwrap_or(1)
}

/// Lowers a replication factor to the number of brokers, and returns the former one. Below the default the topic is
/// refused instead, as it would be without a factor of its own.
fn limit_replicas(topic: &mut NewTopic, default: i32, brokers: usize) -> Option<i16> {
    let brokers = i16::try_from(brokers).ok().filter(|brokers| i32::from(*brokers) >= default)?;
    (topic.replication_factor > brokers).then(|| std::mem::replace(&mut topic.replication_factor, brokers))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Startup;
    use crate::tests::cluster::{eventually, settings};

    fn topic(replication_factor: i16) -> NewTopic {
        NewTopic { replication_factor, ..NewTopic::with_defaults("t") }
    }

    #[test]
    fn a_replication_factor_is_lowered_to_the_brokers_but_not_below_the_default() {
        for (asked, default, brokers, expected) in [(3, 1, 2, 2), (3, 1, 4, 3), (5, 3, 2, 5), (-1, 3, 2, -1)]
        {
            let mut topic = topic(asked);
            assert_eq!(limit_replicas(&mut topic, default, brokers), (asked != expected).then_some(asked));
            assert_eq!(topic.replication_factor, expected);
        }
    }

    #[test]
    fn the_first_node_of_a_dynamic_quorum_waits_with_replicated_topics() {
        let servers = [("controller.quorum.bootstrap.servers".to_owned(), "a:9093,b:9093".to_owned())];
        let dynamic = BrokerConfig::from_static(servers.into()).expect("a valid configuration");
        assert!(need_other_brokers(&dynamic, &[topic(1), topic(3)]));
        assert!(!need_other_brokers(&dynamic, &[topic(1), topic(-1)]));
        assert!(!need_other_brokers(&BrokerConfig::default(), &[topic(3)]));
    }

    #[test]
    fn a_seed_expects_the_brokers_that_the_voters_or_the_replication_factors_imply() {
        let expected = |keys: &[(&str, &str)], voters| {
            let keys = keys.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
            expected_brokers(
                &BrokerConfig::from_static(keys.collect()).expect("a valid configuration"),
                voters,
            )
        };
        let broker = [("process.roles", "broker"), ("controller.quorum.voters", "7@a:1")];
        assert_eq!([1, 2, 5].map(|voters| expected(&[], voters)), [1, 2, 3]);
        assert_eq!(expected(&broker, 3), 1);
        for key in ["offsets.topic.replication.factor", "default.replication.factor"] {
            assert_eq!(expected(&[broker[0], broker[1], (key, "3")], 1), 3);
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn nodes_with_the_same_topic_wait_for_enough_brokers_and_all_start() {
        let directory = tempfile::tempdir().expect("a directory");
        let start = async |id: i32, known: &[u16], topics: Vec<NewTopic>| {
            let mut settings = settings(id, 0, directory.path().join(id.to_string()), known, &[]);
            settings.topics = topics;
            Startup::new(settings).start().await.expect("the broker starts")
        };
        let first = start(1, &[], Vec::new()).await;
        let (known, metadata) = ([first.kafka_addr().port()], &first.handles.metadata);
        let late = async {
            let is_serving = || metadata.image().brokers.get(&2).is_some_and(|broker| !broker.fenced);
            eventually("the second broker serves", is_serving).await;
            start(3, &known, vec![topic(3)]).await
        };
        let (second, third) = tokio::join!(start(2, &known, vec![topic(3)]), late);
        let image = metadata.image();
        let partition = image.topics.get("t").and_then(|topic| topic.partition(0));
        assert_eq!(partition.expect("the partition").replicas.len(), 3);

        let other = || create(&first.handles, vec![NewTopic::with_defaults("u")]);
        let (one, another) = tokio::join!(other(), other());
        assert!(one.is_ok() && another.is_ok(), "{one:?} {another:?}");
        tokio::join!(first.shutdown(), second.shutdown(), third.shutdown());
    }
}
