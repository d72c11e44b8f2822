//! Decides which partitions a backup has completely.
//!
//! Nodes make their checkpoints at different moments. A replica that is in sync in the newest metadata may have been
//! catching up in its own checkpoint, and a node may not know yet that it has left the ISR. So both must agree.

use std::sync::Arc;

use crate::repair::Logs;
use crate::report::Restored;
use klamm_base::types::{NodeId, TopicPartition};
use klamm_log::LogManager;
use klamm_metadata::recover::{Recovery, ShortList};
use klamm_metadata::{Image, PartitionImage, TopicImage};

/// Checkpoint of a node.
pub(crate) struct View<'a> {
    pub image: &'a Image,
    pub logs: &'a LogManager,
}

impl<'a> View<'a> {
    pub fn of(opened: &'a Recovery) -> Self {
        Self { image: opened.original_image(), logs: opened.logs() }
    }

    fn node(&self) -> NodeId {
        self.logs.store().properties().node_id
    }

    fn partition(&self, topic: &TopicImage, number: i32) -> Option<&PartitionImage> {
        let own = self.image.topics.get(&topic.name).filter(|own| own.id == topic.id)?;
        own.partition(number)
    }
}

/// Describes each partition of `newest`, the metadata that is restored.
pub(crate) fn describe(newest: &Image, chosen: &Logs, views: &[View<'_>]) -> Vec<Restored> {
    let mut restored = Vec::new();
    for topic in newest.topics.iter() {
        for (number, partition) in topic.partitions() {
            let is_in_sync = |view: &View<'_>| {
                let lists =
                    |one: &PartitionImage| one.isr.contains(&view.node()) || one.elr.contains(&view.node());
                lists(partition)
                    && view.partition(topic, number).is_some_and(lists)
                    && view.logs.get(topic.id, number).is_some()
            };
            // The only leader that it ever had did not know it yet, so it had no records.
            let is_new = partition.partition_epoch == 0
                && views
                    .iter()
                    .any(|view| view.node() == partition.leader && view.partition(topic, number).is_none());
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
