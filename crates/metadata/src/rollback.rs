//! Detects a data directory that was set back to an earlier copy, and has its compacted replicas copied again.
//!
//! A broker stores its incarnation id before it registers, and has the earlier registrations in its metadata log by
//! then. So a registration of this directory that is in neither place was made from a later state of the disk.
//!
//! The controller takes such a start for an unclean one, so each replica has to catch up. That is not enough for a
//! compacted one: it was in sync when the others removed tombstones and transaction markers, and now lacks them.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use uuid::Uuid;

use super::image::{BrokerImage, Image};
use super::publisher::{Publisher, TopicConfigs};
use klamm_base::error::StorageError;
use klamm_base::process::private;
use klamm_base::types::{Offset, kafka_id};
use klamm_log::Reason;
use klamm_storage::{Durability, Ops};

/// Contains the incarnation id of the last process that may have registered, or [`ROLLED_BACK`].
const FILE: &str = "last-start";
/// Stays in the file until every compacted replica is dealt with.
const ROLLED_BACK: &str = "rolled back";

/// What a directory knew when this process opened it.
#[derive(Clone, Copy)]
pub(crate) struct Opened {
    pub directory_id: Uuid,
    /// End of its metadata log.
    pub log_end: Offset,
    pub previous_broker_epoch: i64,
}

impl Opened {
    /// A broker epoch is an offset of the metadata log, at or just before the registration.
    fn lacks(self, registered: &BrokerImage, image_offset: Offset, last_start: &str) -> bool {
        registered.log_dirs == [self.directory_id]
            && (self.log_end..=image_offset).contains(&registered.epoch)
            && registered.epoch != self.previous_broker_epoch
            && kafka_id(registered.incarnation_id) != last_start
    }
}

#[derive(Default)]
pub(crate) enum Rollback {
    Unchecked(Opened),
    /// Compacted partitions that have had no leader yet, by topic id and number.
    Repairing(Vec<(Uuid, i32)>),
    /// Also the state of the only voter, whose metadata is as old as its replicas.
    #[default]
    Done,
}

impl Rollback {
    /// Takes each image before the replicas get their roles. The first one precedes the registration. Blocks.
    pub fn advance(
        &mut self,
        publisher: &Publisher,
        image: &Image,
        configs: &TopicConfigs<'_>,
    ) -> Result<(), StorageError> {
        let path = || publisher.logs.store().directory().join(FILE);
        match self {
            Self::Done => return Ok(()),
            Self::Unchecked(opened) => {
                let last_start = match fs::read(path()) {
                    Err(error) if error.kind() != ErrorKind::NotFound => {
                        return Err(StorageError::Read(format!("{}: {error}", path().display())));
                    }
                    read => String::from_utf8(read.unwrap_or_default()).unwrap_or_default(),
                };
                let registered = image.brokers.get(&publisher.node_id);
                if last_start == ROLLED_BACK
                    || registered.is_some_and(|one| opened.lacks(one, image.offset, &last_start))
                {
                    let effect = "its replicas catch up, and compacted ones are copied again; later records that no other replica has are missing";
                    klamm_base::error!(effect, "the data directory was rolled back to an earlier copy");
                    store(&path(), ROLLED_BACK);
                    *self = Self::Repairing(compacted(publisher, image, configs));
                    return Ok(());
                }
            }
            Self::Repairing(waiting) => {
                if publisher.is_registered(image) {
                    *waiting = delete_led_by_others(publisher, image, waiting)?;
                }
                if !waiting.is_empty() {
                    return Ok(());
                }
                // The deletions have to outlast the marker.
                publisher.logs.store().commit_blocking(Ops::new(), Durability::Disk)?;
            }
        }
        store(&path(), &kafka_id(publisher.incarnation_id));
        *self = Self::Done;
        Ok(())
    }
}

/// A failure is only logged, as a node has to start on a full disk.
fn store(path: &Path, text: &str) {
    if let Err(error) = private::replace_file(path, text.as_bytes()) {
        klamm_base::warn!(file = %path.display(), %error, "cannot record this start");
    }
}

fn compacted(publisher: &Publisher, image: &Image, configs: &TopicConfigs<'_>) -> Vec<(Uuid, i32)> {
    let topics = image.topics.iter().filter(|topic| configs.of(&topic.name).compacts());
    let logs = topics.flat_map(|topic| publisher.logs.stored_logs(topic.id));
    logs.filter(|log| log.offsets().log_end > 0).map(|log| (log.topic_id(), log.index())).collect()
}

/// Returns the partitions without a leader, of which this node may have the best copy.
fn delete_led_by_others(
    publisher: &Publisher,
    image: &Image,
    partitions: &[(Uuid, i32)],
) -> Result<Vec<(Uuid, i32)>, StorageError> {
    let (node_id, mut waiting) = (publisher.node_id, Vec::new());
    for &(topic_id, number) in partitions {
        let partition = image.topics.by_id(topic_id).and_then(|topic| topic.partition(number));
        let Some(partition) = partition.filter(|one| one.replicas.contains(&node_id)) else { continue };
        if partition.serving_leader() < 0 {
            waiting.push((topic_id, number));
        } else if !partition.isr.contains(&node_id) && !partition.elr.contains(&node_id) {
            publisher.logs.delete(topic_id, &[number], Reason::RolledBack)?;
        }
    }
    Ok(waiting)
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::testing::Node;
    use klamm_records::metadata_record::{PartitionRecord, RegisterBrokerRecord, TopicRecord};

    #[test]
    fn only_a_registration_that_the_directory_has_no_trace_of_proves_a_rollback() {
        let [directory_id, incarnation_id, other] = [701, 702, 703].map(Uuid::from_u128);
        let record = RegisterBrokerRecord {
            broker_id: 1,
            broker_epoch: 50,
            incarnation_id,
            log_dirs: vec![directory_id],
            ..Default::default()
        };
        let mut image = Image::empty();
        image.apply(&record.into()).unwrap();
        let lacks = |opened: Opened, last| opened.lacks(&image.brokers[&1], 60, &kafka_id(last));
        let opened = Opened { directory_id, log_end: 50, previous_broker_epoch: 7 };
        assert!(lacks(opened, other));
        assert!(!lacks(opened, incarnation_id), "it was killed before it fetched its registration");
        assert!(!lacks(Opened { log_end: 51, ..opened }, other), "its log has the registration");
        assert!(!lacks(Opened { previous_broker_epoch: 50, ..opened }, other), "it was imported");
        assert!(!lacks(Opened { directory_id: other, ..opened }, other), "it is a new disk");
    }

    #[tokio::test]
    async fn a_rolled_back_replica_stays_unless_another_one_leads() {
        let directory = tempfile::tempdir().unwrap();
        let Node { metadata, logs } = Node::start(directory.path()).await;
        metadata.shutdown().await;
        let (topic_id, mut image) = (Uuid::from_u128(700), Image::empty());
        image.apply(&TopicRecord { name: "t".to_owned(), topic_id, ..Default::default() }.into()).unwrap();
        let held = [(0, 2, 2), (1, -1, 2), (2, 1, 1)].map(|(partition_id, leader, in_sync)| {
            let (replicas, isr) = (vec![1, 2], vec![in_sync]);
            let record =
                PartitionRecord { partition_id, topic_id, replicas, isr, leader, ..Default::default() };
            image.apply(&record.into()).unwrap();
            logs.create("t", topic_id, partition_id, Arc::default()).unwrap()
        });
        let publisher = Publisher {
            node_id: 1,
            incarnation_id: Uuid::nil(),
            logs,
            replicas: None,
            rollback: Arc::default(),
            has_registered: Arc::default(),
        };
        let waiting = delete_led_by_others(&publisher, &image, &[0, 1, 2].map(|number| (topic_id, number)));
        assert_eq!(waiting.unwrap(), [(topic_id, 1)]);
        assert_eq!(held.map(|log| log.is_deleted()), [true, false, false]);
    }
}
