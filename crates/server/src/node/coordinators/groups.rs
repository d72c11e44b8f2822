//! The group coordinator's view of the node: its settings, its topic, and the topics and configurations of the cluster,
//! which it follows from image to image.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

use super::coordinator_topic;
use klamm_assignor::Assignor;
use klamm_base::types::CONSUMER_OFFSETS_TOPIC;
use klamm_config::{BrokerConfig, GroupConfig};
use klamm_coordinator::group::cluster::{ClusterView, ClusterViewTopic, GroupTimes, StreamsTimes};
use klamm_coordinator::group::coordinator::GroupCoordinator;
use klamm_coordinator::group::offsets::DeletedTopic;
use klamm_coordinator::group::settings::{GroupSettings, MigrationPolicy};
use klamm_metadata::image::{ConfigResource, MetadataDelta, ResourceType, TopicImage};
use klamm_metadata::{ImageListener, MetadataHandle, MetadataImage};

/// Keeps the coordinator up to date with the metadata.
pub(crate) fn follow(metadata: &MetadataHandle, groups: &Arc<GroupCoordinator>, config: &Arc<BrokerConfig>) {
    let listener = Arc::new(GroupMetadataListener {
        groups: Arc::clone(groups),
        config: Arc::clone(config),
        updating: Mutex::new(()),
    });

    let _updating = listener.updating.lock();
    // The listener is registered first, so that no change is missed.
    metadata.listen(Arc::clone(&listener) as Arc<dyn ImageListener>);
    let image = metadata.image();
    groups.set_cluster(Arc::new(listener.cluster_view(&image)));
    listener.update_leaders(&image);
}

/// Settings of the coordinator.
pub(crate) fn settings(config: &BrokerConfig) -> GroupSettings {
    let size = |limit: i32| usize::try_from(limit).unwrap_or(0);
    let defaults = GroupSettings::default();
    let assignors = config.consumer_assignors().filter_map(|name| Assignor::by_name(&name));
    GroupSettings {
        initial_rebalance_delay_ms: config.group_initial_rebalance_delay_ms,
        min_session_timeout_ms: config.group_min_session_timeout_ms,
        max_session_timeout_ms: config.group_max_session_timeout_ms,
        max_size: size(config.group_max_size),
        offset_metadata_max_bytes: size(config.offset_metadata_max_bytes),
        offsets_retention_ms: i64::from(config.offsets_retention_minutes) * 60_000,
        producer_id_expiration_ms: config.producer_id_expiration_ms.into(),
        offsets_retention_check_interval_ms: config.offsets_retention_check_interval_ms,
        consumer_max_size: size(config.group_consumer_max_size),
        streams_max_size: size(config.group_streams_max_size),
        keeps_topologies: config.keeps_topologies(),
        assignors: assignors.collect(),
        migration: MigrationPolicy::by_name(&config.group_consumer_migration_policy)
            .unwrap_or(defaults.migration),
        expression_refresh_interval_ms: config.group_consumer_regex_refresh_interval_ms.into(),
        share_max_size: size(config.group_share_max_size),
        share_initialize_retry_interval_ms: config.group_share_initialize_retry_interval_ms.into(),
    }
}

/// Passes on metadata changes to the group coordinator.
struct GroupMetadataListener {
    groups: Arc<GroupCoordinator>,
    config: Arc<BrokerConfig>,
    /// Keeps the initial view from replacing a newer one.
    updating: Mutex<()>,
}

impl GroupMetadataListener {
    fn update_leaders(&self, image: &MetadataImage) {
        if let Some(offsets) = coordinator_topic(image, CONSUMER_OFFSETS_TOPIC, self.config.node_id) {
            self.groups.lead(&offsets);
        }
    }

    /// Builds the coordinator's view from a whole image.
    fn cluster_view(&self, image: &MetadataImage) -> ClusterView {
        let mut view = ClusterView::empty();
        for topic in image.topics.iter() {
            view.put(topic_of(image, topic));
        }

        view.version = image.offset;
        view.topics_version = image.offset;
        view.new_topics_version = image.offset;
        self.set_timeouts(image, &mut view);
        view
    }

    /// Sets everything in the view that depends on the broker's configuration.
    fn set_timeouts(&self, image: &MetadataImage, view: &mut ClusterView) {
        let config = self.broker_config(image);
        view.held_topics = Arc::new(config.held_topics().map(str::to_owned).collect());

        view.times = GroupTimes {
            session_timeout_ms: config.group_consumer_session_timeout_ms,
            heartbeat_interval_ms: config.group_consumer_heartbeat_interval_ms,
            assignment_interval_ms: config.group_consumer_assignment_interval_ms,
        };
        view.share_times = GroupTimes {
            session_timeout_ms: config.group_share_session_timeout_ms,
            heartbeat_interval_ms: config.group_share_heartbeat_interval_ms,
            assignment_interval_ms: config.group_share_assignment_interval_ms,
        };
        view.streams_times = StreamsTimes {
            session_timeout_ms: config.group_streams_session_timeout_ms,
            heartbeat_interval_ms: config.group_streams_heartbeat_interval_ms,
            assignment_interval_ms: config.group_streams_assignment_interval_ms,
            initial_rebalance_delay_ms: config.group_streams_initial_rebalance_delay_ms,
            standby_replicas: config.group_streams_num_standby_replicas,
            task_offset_interval_ms: config.group_streams_task_offset_interval_ms,
            acceptable_recovery_lag: config.group_streams_acceptable_recovery_lag,
            rack_tags: config.group_streams_rack_aware_assignment_tags.join(",").into(),
        };

        for (resource, values) in image.configs().filter(|(resource, _)| resource.kind == ResourceType::Group)
        {
            set_group_timeouts(view, &resource.name, Some(values), &config);
        }
    }

    /// The broker's configuration with the dynamic values of this image.
    fn broker_config(&self, image: &MetadataImage) -> BrokerConfig {
        let stored = |resource| image.config(&resource).map(|values| (**values).clone()).unwrap_or_default();
        let cluster_values = stored(ConfigResource::cluster());
        let broker_values = stored(ConfigResource::broker(self.config.node_id));

        // Values that became invalid are logged when the broker applies them.
        let (config, _) = self.config.with_stored(&cluster_values, &broker_values);
        config
    }

    /// Applies the changes to the view. True if there were any.
    fn update_view(
        &self,
        view: &mut ClusterView,
        old: &MetadataImage,
        new: &MetadataImage,
        delta: &MetadataDelta,
    ) -> bool {
        let mut changed = false;
        for topic in delta.deleted(old, new) {
            view.remove(topic.id);
            changed = true;
        }
        for topic in delta.changed(new) {
            let topic = topic_of(new, topic);
            if view.topic(&topic.name).is_none_or(|current| **current != topic) {
                view.put(topic);
                changed = true;
            }
        }

        if changed {
            view.topics_version = new.offset;
        }
        if delta.created(old, new).next().is_some() {
            view.new_topics_version = new.offset;
        }

        for group in delta.configs().filter(|resource| resource.kind == ResourceType::Group) {
            let values = new.config(group).map(|set| &**set);
            set_group_timeouts(view, &group.name, values, &self.broker_config(new));
            changed = true;
        }
        if delta.broker_config() {
            self.set_timeouts(new, view);
            changed = true;
        }

        view.version = new.offset;
        changed
    }
}

/// Sets the timeouts of a group: its own, or the broker's where it has none or invalid ones.
fn set_group_timeouts(
    view: &mut ClusterView,
    group_id: &Arc<str>,
    values: Option<&BTreeMap<String, String>>,
    config: &BrokerConfig,
) {
    let mut resolved = None;
    if let Some(values) = values {
        let (values, problems) = GroupConfig::adapt(values, config);
        for error in problems {
            tracing::warn!(group = &**group_id, %error, "invalid group configuration");
        }
        resolved = GroupConfig::resolve(&values, config).ok();
    }

    let consumer = resolved.as_ref().map(|resolved| GroupTimes {
        session_timeout_ms: resolved.consumer_session_timeout_ms,
        heartbeat_interval_ms: resolved.consumer_heartbeat_interval_ms,
        assignment_interval_ms: resolved.consumer_assignment_interval_ms,
    });
    let share = resolved.as_ref().map(|resolved| GroupTimes {
        session_timeout_ms: resolved.share_session_timeout_ms,
        heartbeat_interval_ms: resolved.share_heartbeat_interval_ms,
        assignment_interval_ms: resolved.share_assignment_interval_ms,
    });
    let streams = resolved.as_ref().map(|resolved| StreamsTimes {
        session_timeout_ms: resolved.streams_session_timeout_ms,
        heartbeat_interval_ms: resolved.streams_heartbeat_interval_ms,
        assignment_interval_ms: resolved.streams_assignment_interval_ms,
        initial_rebalance_delay_ms: resolved.streams_initial_rebalance_delay_ms,
        standby_replicas: resolved.streams_num_standby_replicas,
        task_offset_interval_ms: resolved.streams_task_offset_interval_ms,
        acceptable_recovery_lag: resolved.streams_acceptable_recovery_lag,
        rack_tags: resolved.streams_rack_aware_assignment_tags.join(",").into(),
    });

    view.set_consumer_group_times(group_id, consumer);
    view.set_streams_group_times(group_id, streams);
    view.set_share_group_times(group_id, share);
}

/// The coordinator's view of a topic, with the racks of each partition's replicas if there are any.
fn topic_of(image: &MetadataImage, topic: &TopicImage) -> ClusterViewTopic {
    let racks: Vec<Vec<Arc<str>>> = topic
        .partitions()
        .map(|(_, partition)| {
            let brokers = partition.replicas.iter().filter_map(|id| image.brokers.get(id));
            brokers.filter_map(|broker| broker.rack.clone()).collect()
        })
        .collect();
    let view = ClusterViewTopic::new(Arc::clone(&topic.name), topic.id, topic.partition_count());
    if racks.iter().all(Vec::is_empty) { view } else { view.with_racks(racks) }
}

impl ImageListener for GroupMetadataListener {
    fn on_image(&self, old: &MetadataImage, new: &Arc<MetadataImage>, delta: &MetadataDelta) {
        let _updating = self.updating.lock();

        if delta.changed(new).any(|topic| &*topic.name == CONSUMER_OFFSETS_TOPIC) {
            self.update_leaders(new);
        }
        let deleted: Vec<_> = delta
            .deleted(old, new)
            .map(|topic| DeletedTopic { topic: Arc::clone(&topic.name), topic_id: topic.id })
            .collect();
        if deleted.iter().any(|deleted| &*deleted.topic == CONSUMER_OFFSETS_TOPIC) {
            self.groups.resign();
        }

        let mut view = (*self.groups.cluster()).clone();
        let changed = self.update_view(&mut view, old, new, delta);
        if changed {
            self.groups.set_cluster(Arc::new(view));
        }

        if changed || !deleted.is_empty() {
            let groups = Arc::clone(&self.groups);
            tokio::spawn(async move {
                // A partition that loads must not delay the deletion in the others.
                tokio::join!(groups.cluster_changed(), async {
                    if !deleted.is_empty() {
                        groups.topics_deleted(deleted).await;
                    }
                });
            });
        }
    }
}
