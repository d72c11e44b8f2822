//! Requests of brokers to the controller.

use super::{CONTROLLER, Planned, Requester, Run, TIMEOUT_MS, TimedOut, terms};
use crate::replication::broker::Role;
use crate::replication::controller::{BrokerRequest, ControllerResponse};
use crate::replication::mutants::Mutant;
use crate::runner::Violation;
use klamm_base::error::ErrorCode;
use klamm_base::types::NodeId;
use klamm_log::{IsrAccepted, IsrProposal};
use klamm_metadata::command::IsrChange;
use klamm_replication::lifecycle::RequestFailure;

impl Run {
    pub(super) fn controller_request(&mut self, requester: Requester, ask: BrokerRequest) {
        let now_ms = self.timeline.now_ms();
        if now_ms < self.controller_down_until_ms || !self.network.reaches(requester.id, CONTROLLER) {
            return;
        }
        self.controller.request(now_ms, requester.id, ask, requester);
        self.plan_commit();
    }

    pub(super) fn plan_commit(&mut self) {
        if !self.commit_planned {
            self.commit_planned = true;
            let delay_ms = self.random.between(0, self.plan.commit_ms);
            self.timeline.after(delay_ms, Planned::Commit);
        }
    }

    pub(super) fn commit(&mut self) {
        self.commit_planned = false;
        if self.timeline.now_ms() < self.controller_down_until_ms {
            return;
        }
        let before = self.controller.committed().offset;
        for (requester, told) in self.controller.commit() {
            self.send(CONTROLLER, requester.id, Planned::FromController(requester, told));
        }
        let up_to = self.controller.committed().offset;
        if up_to > before {
            let targets: Vec<_> = self
                .brokers
                .values()
                .filter(|broker| broker.up)
                .map(|broker| (broker.id, broker.life))
                .collect();
            for (id, life) in targets {
                self.send(CONTROLLER, id, Planned::Metadata { id, life, up_to });
            }
        }
    }

    pub(super) fn fail_over(&mut self) {
        let now_ms = self.timeline.now_ms();
        self.controller.fail_over(now_ms);
        self.controller_down_until_ms = now_ms + self.random.between(0, 3_000);
    }

    pub(super) fn controller_response(
        &mut self,
        requester: &Requester,
        told: ControllerResponse,
    ) -> Result<(), Violation> {
        let now_ms = self.timeline.now_ms();
        if !self.is_running(requester.id, requester.life) || !self.network.reaches(CONTROLLER, requester.id) {
            return Ok(());
        }
        let Some(broker) = self.brokers.get_mut(&requester.id) else { return Ok(()) };
        let answered = |result: Result<_, ErrorCode>| result.map_err(RequestFailure::Error);
        match told {
            ControllerResponse::Registered(answer) => {
                // Now the controller knows that the disk may have lost records.
                broker.lost &= answer.is_err();
                broker.lifecycle.registered(now_ms, answer.map_err(RequestFailure::Error));
            }
            ControllerResponse::DirectoriesReported => {}
            ControllerResponse::Heartbeat(answer) => {
                broker.lifecycle.heartbeat_answered(now_ms, answered(answer))
            }
            ControllerResponse::Altered(answer) => {
                let Some((partition, proposal)) = &requester.altered else { return Ok(()) };
                // After an error of the whole request, it is repeated.
                if let Ok(answer) = answer {
                    let terms = terms(now_ms, self.rules, &broker.brokers);
                    let replica = &mut broker.replicas[*partition];
                    replica.on_isr_response(proposal, answer);
                    replica.advance(&terms, self.rules.mutant, &mut self.histories[*partition])?;
                    self.counts.isr_changes += 1;
                }
                return self.replica_changed(requester.id, *partition);
            }
        }
        self.plan_broker_tick(requester.id);
        Ok(())
    }

    pub(super) fn time_out(&mut self, id: NodeId, life: u32, what: TimedOut) {
        if !self.is_running(id, life) {
            return;
        }
        let now_ms = self.timeline.now_ms();
        let Some(broker) =
            self.brokers.get_mut(&id).filter(|broker| broker.lifecycle.deadline_ms().is_none())
        else {
            return;
        };
        match what {
            TimedOut::Registration => broker.lifecycle.registered(now_ms, Err(RequestFailure::NoResponse)),
            TimedOut::Heartbeat => {
                broker.lifecycle.heartbeat_answered(now_ms, Err(RequestFailure::NoResponse))
            }
        }
        self.plan_broker_tick(id);
    }

    pub(super) fn propose_isr_change(&mut self, id: NodeId, partition: usize) {
        let now_ms = self.timeline.now_ms();
        let rules = self.rules;
        let Some(broker) = self.brokers.get_mut(&id) else { return };
        let (life, broker_epoch) = (broker.life, broker.epoch());
        let Some(topic) = broker.image.topics.get("t") else { return };
        let topic_id = topic.id;
        let terms = terms(now_ms, rules, &broker.brokers);
        let replica = &mut broker.replicas[partition];
        let end = replica.disk.live().log.end();
        let Role::Leader(leadership) = &mut replica.role else { return };
        let proposal = match &replica.proposal {
            Some((_, until_ms)) if *until_ms > now_ms => return,
            // The request timed out and is repeated.
            Some((proposal, _)) => proposal.clone(),
            None => match leadership.proposal(replica.high_watermark, end, &terms) {
                Some(proposal) => proposal,
                None => return,
            },
        };
        match rules.mutant {
            Some(Mutant::ShrinksBeforeAnswer) if !proposal.is_expansion => {
                let isr = proposal.isr.iter().map(|member| member.id).collect();
                let IsrProposal { leader_epoch, partition_epoch, .. } = proposal;
                leadership.on_isr_response(&proposal, Ok(IsrAccepted { leader_epoch, partition_epoch, isr }));
            }
            Some(Mutant::ForgetsJoining) if proposal.is_expansion => {
                leadership.on_isr_response(&proposal, Err(ErrorCode::OperationNotAttempted));
            }
            Some(_) | None => {}
        }
        replica.proposal = Some((proposal.clone(), now_ms + TIMEOUT_MS));
        let member = |member: &klamm_log::IsrMember| {
            (member.id, if member.id == id { broker_epoch } else { member.broker_epoch })
        };
        let change = IsrChange {
            topic_id,
            partition: i32::try_from(partition).unwrap_or(0),
            leader_epoch: proposal.leader_epoch,
            partition_epoch: proposal.partition_epoch,
            isr: proposal.isr.iter().map(member).collect(),
            recovering: false,
        };
        let requester = Requester { id, life, altered: Some((partition, proposal)) };
        self.send(
            id,
            CONTROLLER,
            Planned::ToController(requester, BrokerRequest::AlterPartition { broker_epoch, change }),
        );
    }
}
