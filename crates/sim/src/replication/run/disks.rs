//! Full disks: their brokers give up replicas that others can lead, and take them back when there is space.

use super::super::controller::{BrokerRequest, directory};
use super::{CONTROLLER, Planned, Requester, Run};
use crate::trace::Trace;
use klamm_base::types::NodeId;
use klamm_metadata::command::ReplicaDirectory;
use klamm_replication::directories::{DirectoryCheck, LocalDisk};

/// Free space on a broker's disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::replication) enum DiskSpace {
    Plenty,
    /// Enough for metadata, but not for records.
    MetadataOnly,
    /// No space at all.
    None,
}

impl Run {
    pub(super) fn set_disk_space(&mut self, id: NodeId, disk_space: DiskSpace, trace: &mut Trace) {
        let now_ms = self.timeline.now_ms();
        let Some(broker) = self.brokers.get_mut(&id).filter(|broker| broker.disk_space != disk_space) else {
            return;
        };
        trace.note(now_ms, format_args!("b{id} disk space: {disk_space:?}"));
        broker.disk_space = disk_space;
        broker.lifecycle.set_can_write(now_ms, disk_space != DiskSpace::None);
        self.plan_broker_tick(id);
        self.report_directories(id);
    }

    /// Reports the directories of a broker's replicas to the controller, where its metadata differ.
    pub(super) fn report_directories(&mut self, id: NodeId) {
        let Some(broker) = self.brokers.get(&id).filter(|broker| broker.up && broker.is_registered()) else {
            return;
        };
        let accepts_records = broker.disk_space == DiskSpace::Plenty;
        let home = LocalDisk { node_id: id, directory: directory(id, broker.disk), accepts_records };
        let Some(topic) = broker.image.topics.get("t") else { return };
        let told = topic.partitions().filter_map(|(partition, registered)| {
            match home.check(&broker.image, registered) {
                DirectoryCheck::Report(directory) => {
                    Some(ReplicaDirectory { directory, topic_id: topic.id, partition })
                }
                DirectoryCheck::Correct | DirectoryCheck::Defer => None,
            }
        });
        let placed: Vec<ReplicaDirectory> = told.collect();
        if !placed.is_empty() {
            let requester = Requester { id, life: broker.life, altered: None };
            let ask = BrokerRequest::ReportDirectories { broker_epoch: broker.epoch(), placed };
            self.send(id, CONTROLLER, Planned::ToController(requester, ask));
        }
    }
}
