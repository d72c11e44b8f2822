//! Fetches of followers.

use super::disks::DiskSpace;
use super::{OffsetsRequest, Planned, Run, TIMEOUT_MS, terms};
use crate::replication::broker::{FetchAnswer, Role};
use crate::runner::Violation;
use klamm_base::error::ErrorCode;
use klamm_base::types::{NodeId, Offset};
use klamm_log::ReplicaFetch;
use klamm_replication::follower::{FetchFrom, LeaderRequest, ineligible_epoch};

impl Run {
    /// Follows up any change of a replica: sends responses and ISR changes, and checks the invariants.
    pub(super) fn replica_changed(&mut self, id: NodeId, partition: usize) -> Result<(), Violation> {
        let rules = self.rules;
        let Some(broker) = self.brokers.get_mut(&id) else { return Ok(()) };
        let done = broker.replicas[partition].answered(rules);
        for (ticket, answer) in done {
            self.answer(ticket, answer);
        }
        self.propose_isr_change(id, partition);
        self.check(partition)
    }

    pub(super) fn follower_tick(&mut self, id: NodeId, life: u32) -> Result<(), Violation> {
        if !self.is_running(id, life) {
            return Ok(());
        }
        let now_ms = self.timeline.now_ms();
        let Some(broker) = self.brokers.get_mut(&id) else { return Ok(()) };
        let is_full = broker.disk_space != DiskSpace::Plenty;
        let broker_epoch = if is_full { ineligible_epoch(broker.epoch()) } else { broker.epoch() };
        // A fenced broker would ask as a consumer, which is not simulated.
        let is_paused = broker.disk_space == DiskSpace::None || (is_full && !broker.brokers.is_alive(id));
        let (mut fetches, mut requests) = (Vec::new(), Vec::new());
        for replica in &mut broker.replicas {
            let log_start = replica.disk.live().log.start();
            let Role::Follower(following) = &mut replica.role else { continue };
            if following.asked_until_ms > now_ms || is_paused {
                continue;
            }
            if let Some(LeaderRequest::Fetch(FetchFrom {
                offset,
                last_fetched_epoch,
                current_leader_epoch,
            })) = following.core.next_request(now_ms)
            {
                following.asked_until_ms = now_ms + TIMEOUT_MS;
                let fetch = ReplicaFetch {
                    replica: id,
                    broker_epoch,
                    offset,
                    log_start,
                    current_leader_epoch,
                    last_fetched_epoch,
                };
                fetches.push((replica.number, following.leader, fetch));
            } else if let Some(LeaderRequest::LeaderOffsets(leader_epoch)) =
                following.core.next_request(now_ms)
            {
                following.asked_until_ms = now_ms + TIMEOUT_MS;
                requests.push((
                    following.leader,
                    OffsetsRequest { id, life, partition: replica.number, leader_epoch },
                ));
            }
        }
        for (partition, leader, fetch) in fetches {
            self.send(id, leader, Planned::Fetch { leader, partition, life, fetch });
        }
        for (leader, request) in requests {
            self.send(id, leader, Planned::ListOffsets { leader, request });
        }
        self.end_recoveries(id);
        let delay_ms = self.random.between(1, self.plan.follower_ms);
        self.timeline.after(delay_ms, Planned::FollowerTick { id, life });
        // Leaders check regularly for followers that have fallen behind.
        for partition in 0..self.histories.len() {
            self.sweep(id, partition)?;
        }
        Ok(())
    }

    pub(super) fn sweep(&mut self, id: NodeId, partition: usize) -> Result<(), Violation> {
        let now_ms = self.timeline.now_ms();
        let rules = self.rules;
        let Some(broker) = self.brokers.get_mut(&id) else { return Ok(()) };
        if !matches!(broker.replicas[partition].role, Role::Leader(_)) {
            return Ok(());
        }
        let terms = terms(now_ms, rules, &broker.brokers);
        broker.replicas[partition].advance(&terms, rules.mutant, &mut self.histories[partition])?;
        self.replica_changed(id, partition)
    }

    pub(super) fn serve(
        &mut self,
        leader: NodeId,
        partition: usize,
        life: u32,
        fetch: ReplicaFetch,
    ) -> Result<(), Violation> {
        let now_ms = self.timeline.now_ms();
        let (rules, id) = (self.rules, fetch.replica);
        if !self.network.reaches(id, leader) {
            return Ok(());
        }
        let Some(broker) = self.brokers.get_mut(&leader).filter(|broker| broker.up) else { return Ok(()) };
        let terms = terms(now_ms, rules, &broker.brokers);
        let (answer, _) =
            broker.replicas[partition].serve(&fetch, &terms, rules.mutant, &mut self.histories[partition])?;
        self.send(leader, id, Planned::Fetched { id, life, leader, partition, fetch, answer });
        self.replica_changed(leader, partition)
    }

    pub(super) fn list_offsets(&mut self, leader: NodeId, request: OffsetsRequest) {
        if !self.network.reaches(request.id, leader) {
            return;
        }
        let Some(broker) = self.brokers.get(&leader).filter(|broker| broker.up) else { return };
        let offsets = broker.replicas[request.partition].offsets(request.leader_epoch);
        self.send(leader, request.id, Planned::ListedOffsets { leader, request, offsets });
    }

    pub(super) fn listed_offsets(
        &mut self,
        request: OffsetsRequest,
        offsets: Result<(Offset, Offset), ErrorCode>,
    ) -> Result<(), Violation> {
        let OffsetsRequest { id, life, partition, leader_epoch } = request;
        if !self.is_running(id, life) {
            return Ok(());
        }
        let now_ms = self.timeline.now_ms();
        let Some(broker) = self.brokers.get_mut(&id) else { return Ok(()) };
        let history = &self.histories[partition];
        self.counts.resets +=
            broker.replicas[partition].leader_offsets(leader_epoch, offsets, now_ms, history)?;
        self.check(partition)
    }

    pub(super) fn fetched(
        &mut self,
        id: NodeId,
        life: u32,
        partition: usize,
        fetch: ReplicaFetch,
        mut answer: FetchAnswer,
    ) -> Result<(), Violation> {
        let now_ms = self.timeline.now_ms();
        let rules = self.rules;
        if !self.is_running(id, life) {
            return Ok(());
        }
        let Some(broker) = self.brokers.get_mut(&id) else { return Ok(()) };
        if fetch.broker_epoch != broker.epoch() {
            answer.records.clear();
        }

        let terms = terms(now_ms, rules, &broker.brokers);
        let ReplicaFetch { offset, last_fetched_epoch, current_leader_epoch, .. } = fetch;
        let asked = FetchFrom { offset, last_fetched_epoch, current_leader_epoch };
        let history = &mut self.histories[partition];
        let replica = &mut broker.replicas[partition];
        self.counts.truncated +=
            replica.fetched(current_leader_epoch, asked, answer, &terms, rules.mutant, history)?;
        self.check(partition)
    }
}
