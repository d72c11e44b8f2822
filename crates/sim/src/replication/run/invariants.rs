//! Invariants that hold at any time.

use super::{Run, partition_of};
use crate::runner::Violation;
use klamm_metadata::image::PartitionImage;

impl Run {
    pub(super) fn check(&mut self, partition: usize) -> Result<(), Violation> {
        let image = self.controller.committed();
        let Some(registered) = partition_of(image, partition) else { return Ok(()) };
        let PartitionImage { leader, leader_epoch, isr, elr, replicas, .. } = registered;
        let strange = isr.iter().any(|id| elr.contains(id))
            || isr.iter().chain(elr).any(|id| !replicas.contains(id))
            || (*leader >= 0 && !isr.contains(leader));
        if strange {
            return Err(format!("ValidControllerIsrAndElr: {registered:?}"));
        }
        // After several power losses or new disks, no replica may have all committed records.
        let has_no_candidate = isr.is_empty() && elr.is_empty();
        if (registered.recovering || has_no_candidate) && self.plan.power_losses > 0 {
            self.unclean = true;
            return Ok(());
        }
        let history = &self.histories[partition];
        // A recovering leader serves nobody.
        for id in isr.iter().chain(elr).filter(|_| !registered.recovering) {
            let Some(broker) = self.brokers.get(id) else { continue };
            let store = broker.replicas[partition].disk.live();
            if !broker.lost && !history.is_complete(store) {
                let (end, committed) = (store.log.end(), history.committed());
                return Err(format!(
                    "LeaderCandidateCompleteness: b{id} is in {isr:?} or {elr:?}, its log ends at {end}, and {committed} are committed"
                ));
            }
        }
        if let Some(broker) = self.brokers.get(leader)
            && let Some((epoch, maximal)) = broker.replicas[partition].maximal_isr()
        {
            self.led[partition] = self.led[partition].max(epoch);
            if broker.up && epoch == *leader_epoch && isr.iter().any(|id| !maximal.contains(id)) {
                return Err(format!(
                    "ReplicationQuorumSuperset: b{leader} waits for {maximal:?}, and the ISR is {isr:?}"
                ));
            }
        }
        for broker in self.brokers.values().filter(|broker| broker.up) {
            let replica = &broker.replicas[partition];
            if replica.high_watermark > history.committed()
                || replica.high_watermark > replica.disk.live().log.end()
            {
                return Err(format!(
                    "ValidFetcherState: the high watermark of b{} is {}",
                    broker.id, replica.high_watermark
                ));
            }
        }
        Ok(())
    }
}
