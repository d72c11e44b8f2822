//! Complete history of a quorum, and the invariants that hold in it: those of the TLA+ specifications of KRaft
//! (KIP-853 and KIP-996).

use std::collections::{BTreeMap, HashMap};
use std::hash::{Hash as _, Hasher};

use super::storage::{DiskState, Place};
use crate::log::Log;
use crate::runner::Violation;
use klamm_base::types::{LeaderEpoch, Offset};
use klamm_quorum::{ReplicaKey, Voters};

/// Everything that nodes have confirmed.
#[derive(Clone, Debug, Default)]
pub(crate) struct History {
    leaders: BTreeMap<LeaderEpoch, ReplicaKey>,
    votes: BTreeMap<LeaderEpoch, BTreeMap<ReplicaKey, ReplicaKey>>,
    /// Digest of the log up to each committed offset.
    committed: Vec<u64>,
    /// High watermark at the last commit of each epoch.
    ends: BTreeMap<LeaderEpoch, Offset>,
    /// Digest of the log up to an offset whose record has this epoch.
    chains: HashMap<(Offset, LeaderEpoch), u64>,
    pub(crate) voter_changes: u64,
}

impl History {
    /// Highest committed offset of any node.
    pub(crate) fn committed(&self) -> Offset {
        Offset::try_from(self.committed.len()).unwrap_or(Offset::MAX)
    }

    /// Number of epochs with a leader.
    pub(crate) fn epochs(&self) -> u64 {
        self.leaders.len() as u64
    }

    /// Hashes the part of the history that matters for the future, if no voter can go back before `since`.
    pub(crate) fn fingerprint(&self, since: LeaderEpoch, hasher: &mut impl Hasher) {
        for (epoch, leader) in self.leaders.range(since..) {
            (epoch, leader).hash(hasher);
        }
        for (epoch, votes) in self.votes.range(since..) {
            (epoch, votes).hash(hasher);
        }
        (self.committed.len(), self.committed.last(), &self.ends).hash(hasher);
    }

    /// Checks that a voter votes at most once in an epoch (`ValidVotesRecv`).
    pub(super) fn voted(
        &mut self,
        voter: ReplicaKey,
        epoch: LeaderEpoch,
        candidate: ReplicaKey,
    ) -> Result<(), Violation> {
        let first = *self.votes.entry(epoch).or_default().entry(voter).or_insert(candidate);
        if first == candidate {
            return Ok(());
        }
        Err(format!("DoubleVote: {voter:?} votes for {candidate:?} in epoch {epoch}, after {first:?}"))
    }

    /// Drops the votes that a node which loses fsynced writes has cast for itself without winning. No other node has counted
    /// them, and the candidacy is lost with them, so nobody can tell it of those epochs.
    pub(super) fn forget_candidacies(&mut self, voter: ReplicaKey) {
        for (epoch, votes) in &mut self.votes {
            if votes.get(&voter) == Some(&voter) && self.leaders.get(epoch) != Some(&voter) {
                votes.remove(&voter);
            }
        }
    }

    /// Checks that an epoch has one leader (`NeverTwoLeadersInSameEpoch`) elected by a majority (`ValidVotesRecv`),
    /// with everything that older epochs have committed (`LeaderCompleteness`). It may lack records of newer epochs,
    /// if it learns late that it was elected.
    pub(super) fn leads(
        &mut self,
        leader: ReplicaKey,
        epoch: LeaderEpoch,
        elected_by: &Voters,
        log: &Log<Place>,
    ) -> Result<(), Violation> {
        let first = *self.leaders.entry(epoch).or_insert(leader);
        if first != leader {
            return Err(format!("NeverTwoLeadersInSameEpoch: {first:?} and {leader:?} lead epoch {epoch}"));
        }
        let votes = self.votes.get(&epoch);
        let voted = |voter: &ReplicaKey| {
            votes.is_some_and(|votes| {
                votes.iter().any(|(key, for_whom)| voter.accepts(*key) && *for_whom == leader)
            })
        };
        let granted = elected_by.keys().filter(voted).count();
        // The only voter elects itself without a request.
        if granted * 2 <= elected_by.0.len() && !elected_by.is_only(leader) {
            let voters = elected_by.0.len();
            return Err(format!(
                "ValidVotesRecv: {leader:?} leads epoch {epoch} by {granted} of {voters} votes"
            ));
        }
        let committed = self.ends.range(..epoch).map(|(_, end)| *end).max().unwrap_or(0);
        if committed > log.start() && log.chain(committed) != self.chain(committed) {
            let end = log.end();
            return Err(format!(
                "LeaderCompleteness: {leader:?} leads epoch {epoch} with a log that ends at {end} and lacks what is committed before {committed}"
            ));
        }
        Ok(())
    }

    /// Checks `LogMatching`: logs with a record of the same epoch at the same offset are equal up to it.
    pub(super) fn appended(&mut self, log: &Log<Place>, from: Offset) -> Result<(), Violation> {
        for (offset, entry) in log.range(from, log.end()) {
            let chain = log.chain(offset + 1).unwrap_or(0);
            if *self.chains.entry((offset, entry.epoch)).or_insert(chain) != chain {
                let epoch = entry.epoch;
                return Err(format!("LogMatching: two logs differ before offset {offset} of epoch {epoch}"));
            }
        }
        Ok(())
    }

    /// Checks that committed records are the same on all nodes, for ever (`NoLogDivergence`, `AckedValueNotLost`).
    pub(super) fn committed_at(&mut self, kept: &DiskState, end: Offset) -> Result<(), Violation> {
        let log = &kept.log;
        if end > log.end() {
            return Err(format!("NoIllegalState: {end} is committed in a log that ends at {}", log.end()));
        }
        let known = self.committed();
        if end <= known {
            if end >= log.start() && log.chain(end) != self.chain(end) {
                return Err(format!(
                    "NoLogDivergence: a log has other records than were committed before {end}"
                ));
            }
            return Ok(());
        }
        if known >= log.start() && log.chain(known) != self.chain(known) {
            return Err(format!("AckedValueNotLost: what was committed before {known} is replaced"));
        }
        // The first node that reports a commit has it from its own epoch.
        self.ends.insert(kept.election.epoch, end);
        for offset in known..end {
            self.committed.push(log.chain(offset + 1).unwrap_or(0));
        }
        let newly = |(offset, _): &&(Offset, Voters)| (known..end).contains(offset);
        self.voter_changes += kept.voters_logged().iter().filter(newly).count() as u64;
        Ok(())
    }

    /// Checks that a leader commits what a majority has on disk, including a record of its own epoch.
    pub(super) fn may_commit<'a>(
        kept: &DiskState,
        voters: &Voters,
        epoch: LeaderEpoch,
        end: Offset,
        synced: impl Fn(ReplicaKey) -> Vec<&'a DiskState>,
    ) -> Result<(), Violation> {
        let chain = kept.log.chain(end);
        let has = |voter: &ReplicaKey| {
            synced(*voter)
                .iter()
                .any(|other| other.log.start() >= end || (chain.is_some() && other.log.chain(end) == chain))
        };
        let (count, of) = (voters.keys().filter(has).count(), voters.0.len());
        if count * 2 <= of {
            return Err(format!("Durability: {end} is committed and on the disks of {count} of {of} voters"));
        }
        if kept.log.epoch_before(end) != Some(epoch) {
            return Err(format!(
                "LeaderCompleteness: {end} is committed by counting replicas of an older epoch than {epoch}"
            ));
        }
        Ok(())
    }

    /// Checks that no committed record is truncated.
    pub(super) fn truncated(&self, log: &Log<Place>, end: Offset) -> Result<(), Violation> {
        if end < self.committed() && end < log.end() && log.chain(end + 1) == self.chain(end + 1) {
            return Err(format!("AckedValueNotLost: the committed record at {end} is truncated"));
        }
        Ok(())
    }

    /// Digest of the committed records before an offset.
    pub(crate) fn chain(&self, end: Offset) -> Option<u64> {
        let Some(last) = usize::try_from(end).ok()?.checked_sub(1) else { return Some(0) };
        self.committed.get(last).copied()
    }
}
