//! Decides which partitions a backup has completely.
//!
//! Nodes make their checkpoints at different moments. A replica that is in sync in the newest metadata may have been
//! catching up in its own checkpoint, and a node may not know yet that it has left the ISR. So both must agree.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::manifest::Node;
use crate::repair::{Logs, PartitionKey, damaged, for_each_batch};
use crate::report::Restored;
use klamm_base::error::StorageError;
use klamm_base::types::{CLUSTER_METADATA_TOPIC_ID, NodeId, Offset, TopicPartition};
use klamm_log::LogManager;
use klamm_metadata::recover::{Recovery, ShortList};
use klamm_metadata::{Image, PartitionImage, TopicImage};
use klamm_records::metadata_record::Record;

/// Checkpoint of a node.
pub(crate) struct View<'a> {
    pub image: &'a Image,
    pub logs: &'a LogManager,
    /// Partitions that its metadata log has, but whose logs the node may not have created yet.
    pub unapplied: BTreeSet<PartitionKey>,
    /// See [`Node::is_outdated`].
    pub is_outdated: bool,
}

impl<'a> View<'a> {
    /// Views of these nodes, whose checkpoints are in the same order.
    pub fn all(nodes: &[&Node], opened: &'a [Recovery]) -> Result<Vec<Self>, StorageError> {
        let view = |(node, opened): (&&Node, &'a Recovery)| {
            let (image, logs) = (opened.original_image(), opened.logs());
            Ok(Self {
                image,
                logs,
                unapplied: created_after(logs, node.metadata_offset)?,
                is_outdated: node.is_outdated,
            })
        };
        nodes.iter().zip(opened).map(view).collect()
    }

    fn node(&self) -> NodeId {
        self.logs.store().properties().node_id
    }

    fn partition(&self, topic: &TopicImage, number: i32) -> Option<&PartitionImage> {
        let own = self.image.topics.get(&topic.name).filter(|own| own.id == topic.id)?;
        own.partition(number)
    }

    /// True if the node has created its log of the partition, or must have.
    fn has_begun(&self, topic: &TopicImage, number: i32) -> bool {
        self.partition(topic, number).is_some()
            && (!self.unapplied.contains(&(topic.id, number)) || self.logs.get(topic.id, number).is_some())
    }
}

/// The partitions that the metadata log creates after this offset.
fn created_after(logs: &LogManager, offset: Offset) -> Result<BTreeSet<PartitionKey>, StorageError> {
    let mut created = BTreeSet::new();
    let Some(log) = logs.get(CLUSTER_METADATA_TOPIC_ID, 0) else { return Ok(created) };
    for_each_batch(&log, offset.saturating_add(1), |batch| {
        if batch.is_control() {
            return Ok(());
        }
        for record in batch.records().map_err(|error| damaged(&log, &error))? {
            let record = record.map_err(|error| damaged(&log, &error))?;
            let Some(value) = record.value.filter(|_| record.offset > offset) else { continue };
            let (decoded, _) = Record::decode(value).map_err(|error| damaged(&log, &error))?;
            if let Record::Partition(partition) = decoded {
                created.insert((partition.topic_id, partition.partition_id));
            }
        }
        Ok(())
    })?;
    Ok(created)
}

/// Describes each partition of `newest`, the metadata that is restored.
pub(crate) fn describe(newest: &Image, chosen: &Logs, views: &[View<'_>]) -> Vec<Restored> {
    let mut restored = Vec::new();
    for topic in newest.topics.iter() {
        for (number, partition) in topic.partitions() {
            let is_in_sync = |view: &View<'_>| {
                let lists =
                    |one: &PartitionImage| one.isr.contains(&view.node()) || one.elr.contains(&view.node());
                !view.is_outdated
                    && lists(partition)
                    && view.partition(topic, number).is_some_and(lists)
                    && view.logs.get(topic.id, number).is_some()
            };
            // The only leader that it ever had had not begun its log, so it had no records.
            let is_new = partition.partition_epoch == 0
                && views.iter().any(|view| view.node() == partition.leader && !view.has_begun(topic, number));
            let log = chosen.get(&(topic.id, number));
            let offsets = log.map(|log| log.offsets()).map(|offsets| offsets.log_start..offsets.log_end);
            let source = log.map_or(partition.leader, |log| log.shared.store.properties().node_id);
            restored.push(Restored {
                partition: TopicPartition { topic: Arc::clone(&topic.name), partition: number },
                offsets: offsets.or(is_new.then_some(0..0)),
                source: format!("node {source}"),
                is_behind: !is_new && !views.iter().any(is_in_sync),
            });
        }
    }
    restored
}

/// Names the partitions that are not complete, in a line for each cause. Empty if all are.
pub(crate) fn gaps(partitions: &[Restored]) -> String {
    let line = |has_copy: bool, problem: &str| {
        let found = partitions.iter().filter(|one| one.is_behind && one.offsets.is_some() == has_copy);
        let names: Vec<_> = found.map(|one| one.partition.to_string()).collect();
        (!names.is_empty())
            .then(|| format!("{} partition(s) {problem}: {}.\n", names.len(), ShortList(&names)))
    };
    let lines =
        [line(false, "are missing"), line(true, "were not in sync on the copied nodes, and lack records")];
    lines.into_iter().flatten().collect()
}
