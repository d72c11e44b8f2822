//! Phases of random faults, and phases without faults in which the cluster has to recover.

use super::super::broker::{Broker, Role};
use super::super::history::History;
use super::disks::DiskSpace;
use super::processes::Stop;
use super::{CLIENTS, CONTROLLER, Client, Plan, RECOVERY_MS_MAX, Run};
use crate::network::LinkQuality;
use crate::runner::Violation;
use crate::trace::Trace;
use klamm_base::types::{NodeId, Offset};
use klamm_metadata::image::PartitionImage;
use klamm_replication::lifecycle::BrokerState;

impl Run {
    pub(super) fn inject_faults(&mut self, trace: &mut Trace) -> Result<(), Violation> {
        (self.has_faults, self.has_damage) = (true, false);
        self.network.quality = self.plan.quality;
        let steps = self.counts.steps + 300 + self.random.below(2_000);
        trace.note(self.timeline.now_ms(), format_args!("faults start"));
        let mut next_ms = self.timeline.now_ms();
        while self.counts.steps < steps && !self.unclean {
            if self.timeline.next_ms().is_some_and(|at_ms| at_ms <= next_ms) {
                self.step(trace)?;
            } else {
                self.timeline.advance_to(next_ms);
                next_ms += self.random.between(1, self.plan.pause_ms);
                self.inject_fault(trace);
            }
        }
        self.has_faults = false;
        Ok(())
    }

    fn inject_fault(&mut self, trace: &mut Trace) {
        let plan = self.plan;
        let Plan { kills, power_losses, shutdowns, absences, blackouts, full_disks, .. } = plan;
        let Plan { cuts, freezes, failovers, retentions, damages, .. } = plan;
        let now_ms = self.timeline.now_ms();
        let mut ids: Vec<NodeId> = self.brokers.keys().copied().collect();
        let Some(id) = self.random.pick(&ids).copied() else { return };
        let ends = kills + power_losses + shutdowns + absences + blackouts + damages;
        let mut choice = self.random.below(14 + ends + full_disks + cuts + freezes + failovers + retentions);
        let mut is = |share: u64| {
            let chosen = choice < share;
            choice = choice.wrapping_sub(share);
            chosen
        };
        if is(5) {
            self.start(id);
        } else if is(2) {
            self.network.heal();
        } else if is(7) {
        } else if is(kills) {
            self.stop(id, Stop::Killed, trace);
        } else if is(power_losses) {
            // No more disks than the topic's replication can lose.
            if self.may_lose(id) {
                let end = if self.random.chance(250_000) { Stop::DiskReplaced } else { Stop::PowerLost };
                self.stop(id, end, trace);
            }
        } else if is(shutdowns) {
            self.shut_down(id, trace);
        } else if is(absences) {
            self.stop(id, Stop::Killed, trace);
            let until_ms = now_ms + self.random.between(5_000, 60_000);
            self.brokers.entry(id).and_modify(|broker| broker.away_until_ms = until_ms);
        } else if is(blackouts) {
            ids.into_iter().for_each(|id| self.stop(id, Stop::Killed, trace));
        } else if is(damages) {
            self.damage(id, trace);
        } else if is(full_disks) {
            let disk_space =
                self.random.pick(&[DiskSpace::Plenty, DiskSpace::MetadataOnly, DiskSpace::None]).copied();
            self.set_disk_space(id, disk_space.unwrap_or(DiskSpace::Plenty), trace);
        } else if is(cuts) {
            ids.extend([CONTROLLER, CLIENTS]);
            self.network.cut(&mut self.random, &ids);
            trace.note(now_ms, format_args!("{:?}", self.network));
        } else if is(freezes) {
            let frozen_ms = self.random.between(10, 6_000);
            self.brokers.entry(id).and_modify(|broker| broker.frozen_until_ms = now_ms + frozen_ms);
            trace.note(now_ms, format_args!("b{id} freezes for {frozen_ms} ms"));
        } else if is(retentions) {
            self.delete_old_records();
        } else {
            trace.note(now_ms, format_args!("the controller fails"));
            self.fail_over();
        }
    }

    /// Applies a retention policy to the leaders. Brokers that were away, or have a new disk, then find
    /// logs that start later.
    fn delete_old_records(&mut self) {
        for broker in self.brokers.values_mut().filter(|broker| broker.up) {
            for (replica, history) in broker.replicas.iter_mut().zip(&self.histories) {
                let start = replica.disk.live().log.start();
                let end = history.acknowledged().min(replica.high_watermark);
                if matches!(replica.role, Role::Leader(_)) && start < end {
                    replica.delete_before(self.random.between(start + 1, end), history);
                }
            }
        }
    }

    /// Starts a controlled shutdown, or ends the process if the controller has completed it.
    fn shut_down(&mut self, id: NodeId, trace: &mut Trace) {
        let now_ms = self.timeline.now_ms();
        let Some(broker) = self.brokers.get_mut(&id).filter(|broker| broker.up) else { return };
        if broker.lifecycle.state() == BrokerState::ShuttingDown {
            self.stop(id, Stop::Clean, trace);
        } else {
            broker.lifecycle.begin_controlled_shutdown(now_ms);
            self.plan_broker_tick(id);
        }
    }

    /// True if the disk can lose records without data loss: all other replicas are complete.
    fn may_lose(&self, id: NodeId) -> bool {
        let image = self.controller.head();
        let whole = |partition: &PartitionImage| partition.isr.len() + partition.elr.len() >= 2;
        let all_whole = image
            .topics
            .get("t")
            .is_some_and(|topic| topic.partitions().all(|(_, partition)| whole(partition)));
        // Until a broker has registered after a power loss, the controller counts on records that it may lack.
        let is_known = |broker: &Broker| broker.previous_epoch >= 0 || (broker.up && broker.is_registered());
        let is_safe = |broker: &Broker| broker.id == id || (!broker.lost && is_known(broker));
        all_whole && self.brokers.values().all(is_safe)
    }

    /// Ends all faults, and waits until the brokers are unfenced, the ISRs are complete and producers get responses.
    pub(super) fn recover(&mut self, trace: &mut Trace) -> Result<(), Violation> {
        let now_ms = self.timeline.now_ms();
        trace.note(now_ms, format_args!("faults end"));
        self.network.heal();
        self.network.quality = LinkQuality::PERFECT;
        self.controller_down_until_ms = self.controller_down_until_ms.min(now_ms);
        self.plan_commit();
        let ids: Vec<NodeId> = self.brokers.keys().copied().collect();
        for id in ids {
            if let Some(broker) = self.brokers.get_mut(&id) {
                (broker.frozen_until_ms, broker.away_until_ms) = (now_ms, now_ms);
            }
            self.set_disk_space(id, DiskSpace::Plenty, trace);
            self.start(id);
        }
        let before: Vec<Offset> = self.histories.iter().map(History::committed).collect();
        let stored: Vec<Vec<u64>> = self.clients.iter().map(|client| client.stored.clone()).collect();
        while !(self.recovered(&before) && self.producers_progress(&stored)) {
            if self.timeline.now_ms() > now_ms + RECOVERY_MS_MAX {
                return Err(self.stuck(&before));
            }
            self.step(trace)?;
            if self.unclean {
                return Ok(());
            }
            let stopped = self
                .brokers
                .values()
                .find(|broker| broker.up && broker.lifecycle.state() == BrokerState::ShuttingDown);
            if let Some(id) = stopped.map(|broker| broker.id) {
                self.stop(id, Stop::Clean, trace);
                self.start(id);
            }
        }
        Ok(())
    }

    /// True if every producer got new acknowledgements for every partition.
    fn producers_progress(&self, before: &[Vec<u64>]) -> bool {
        let more = |(client, before): (&Client, &Vec<u64>)| {
            client.stored.iter().zip(before).all(|(stored, before)| stored > before)
        };
        self.clients.iter().zip(before).all(more)
    }

    fn recovered(&self, before: &[Offset]) -> bool {
        let image = self.controller.committed();
        let whole = |partition: &PartitionImage| {
            partition.leader >= 0 && partition.isr.len() == partition.replicas.len()
        };
        let in_sync = image
            .topics
            .get("t")
            .is_some_and(|topic| topic.partitions().all(|(_, partition)| whole(partition)));
        let running = self
            .brokers
            .values()
            .all(|broker| broker.lifecycle.state() == BrokerState::Running && !broker.lost);
        let moved = self.histories.iter().zip(before).all(|(history, before)| history.committed() > *before);
        in_sync && running && moved
    }

    fn stuck(&self, before: &[Offset]) -> Violation {
        let states: Vec<_> =
            self.brokers.values().map(|broker| (broker.id, broker.lifecycle.state(), broker.lost)).collect();
        let image = self.controller.committed();
        let partitions: Vec<_> = image
            .topics
            .get("t")
            .into_iter()
            .flat_map(|topic| topic.partitions().map(|(_, partition)| partition.clone()).collect::<Vec<_>>())
            .collect();
        let what = if states.iter().any(|(_, state, _)| *state != BrokerState::Running) {
            "EventuallyRuns"
        } else {
            "EventuallyMetadataConverges"
        };
        let committed: Vec<Offset> = self.histories.iter().map(History::committed).collect();
        format!(
            "{what}: after {RECOVERY_MS_MAX} ms without faults {before:?} to {committed:?}, {states:?}, {partitions:?}"
        )
    }
}
