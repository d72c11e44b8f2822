//! Next assignment of a member on the way to its target (`CurrentAssignmentBuilder`).

use std::collections::BTreeMap;
use std::sync::Arc;

use uuid::Uuid;

use super::consumer_record::CurrentAssignment;
use super::member::{ConsumerMember, Epochs, MemberState};
use klamm_assignor::Partitions;

/// Input for the next assignment.
pub(super) struct Reconciliation<'a> {
    pub member: &'a ConsumerMember,
    pub target_epoch: i32,
    pub target: &'a Partitions,
    pub subscription_changed: bool,
    /// Partitions that the member reports as owned; `None` if it reports none.
    pub owned: Option<&'a Partitions>,
    /// Returns true if the member subscribes to the topic and the topic exists.
    pub is_subscribed: &'a dyn Fn(&Uuid) -> bool,
    /// Returns true if any member owns the partition.
    pub is_taken: &'a dyn Fn(Uuid, i32) -> bool,
}

/// The member's state is unknown to this broker. The member must give up its partitions and rejoin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Fenced;

impl Reconciliation<'_> {
    /// Returns the member's next assignment, which may be the current one.
    pub(super) fn next(&self) -> Result<CurrentAssignment, Fenced> {
        let current = &self.member.current;
        match current.state {
            MemberState::Stable if current.epoch != self.target_epoch => Ok(self.advance(current.epoch)),
            MemberState::Stable if self.subscription_changed => Ok(self.revoke_unsubscribed()),
            MemberState::Stable => Ok(current.clone()),
            MemberState::UnrevokedPartitions if self.still_owns(&current.revoking) => {
                // The member may have to revoke more partitions than before.
                Ok(if self.subscription_changed { self.revoke_unsubscribed() } else { current.clone() })
            }
            MemberState::UnrevokedPartitions | MemberState::UnreleasedPartitions => {
                Ok(self.advance(current.epoch))
            }
            MemberState::Unknown if self.owned.is_some_and(Partitions::is_empty) => {
                Ok(self.advance(self.target_epoch))
            }
            MemberState::Unknown => Err(Fenced),
        }
    }

    /// Returns true if the member reports one of these partitions as owned, or reports nothing.
    fn still_owns(&self, epochs: &Epochs) -> bool {
        let Some(owned) = self.owned else { return true };
        owned.iter().any(|(topic, partitions)| {
            let revoked = epochs.get(topic);
            revoked.is_some_and(|revoked| partitions.iter().any(|p| revoked.contains_key(p)))
        })
    }

    fn at(&self, epoch: i32, state: MemberState, assigned: Epochs, revoking: Epochs) -> CurrentAssignment {
        CurrentAssignment {
            epoch,
            previous_epoch: self.member.current.epoch,
            state,
            assigned: Arc::new(assigned),
            revoking: Arc::new(revoking),
        }
    }

    /// Revokes the topics to which the member no longer subscribes, within the current epoch.
    fn revoke_unsubscribed(&self) -> CurrentAssignment {
        let current = &self.member.current;
        let (kept, revoked): (Epochs, Epochs) = current
            .assigned
            .iter()
            .map(|(t, p)| (*t, p.clone()))
            .partition(|(topic, _)| (self.is_subscribed)(topic));
        if revoked.is_empty() {
            return current.clone();
        }
        let mut revoking = (*current.revoking).clone();
        for (topic, partitions) in revoked {
            revoking.entry(topic).or_default().extend(partitions);
        }
        if self.still_owns(&revoking) {
            self.at(current.epoch, MemberState::UnrevokedPartitions, kept, revoking)
        } else {
            self.at(current.epoch, current.state, kept, (*current.revoking).clone())
        }
    }

    /// Moves to the epoch of the target assignment, unless partitions have to be revoked first.
    fn advance(&self, epoch: i32) -> CurrentAssignment {
        let current = &self.member.current;
        let (mut kept, mut revoking) = (Epochs::new(), Epochs::new());
        for (topic, partitions) in current.assigned.iter() {
            let target = self.target.get(topic).filter(|_| (self.is_subscribed)(topic));
            let stays = |partition: &i32| target.is_some_and(|target| target.contains(partition));
            let (stay, go): (BTreeMap<i32, i32>, BTreeMap<i32, i32>) =
                partitions.iter().map(|(p, e)| (*p, *e)).partition(|(partition, _)| stays(partition));
            if !stay.is_empty() {
                kept.insert(*topic, stay);
            }
            if !go.is_empty() {
                revoking.insert(*topic, go);
            }
        }
        if !revoking.is_empty() && self.still_owns(&revoking) {
            return self.at(epoch, MemberState::UnrevokedPartitions, kept, revoking);
        }
        let mut waits = false;
        for (topic, partitions) in self.target.iter().filter(|(topic, _)| (self.is_subscribed)(topic)) {
            for partition in partitions {
                if kept.get(topic).is_some_and(|kept| kept.contains_key(partition)) {
                    continue;
                }
                // Partitions that the member itself has not revoked yet are available to it.
                let own = current.revoking.get(topic).is_some_and(|own| own.contains_key(partition));
                if (self.is_taken)(*topic, *partition) && !own {
                    waits = true;
                } else {
                    kept.entry(*topic).or_default().insert(*partition, self.target_epoch);
                }
            }
        }
        let state = if waits { MemberState::UnreleasedPartitions } else { MemberState::Stable };
        self.at(self.target_epoch, state, kept, Epochs::new())
    }
}
