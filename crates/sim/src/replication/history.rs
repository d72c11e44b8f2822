//! Records of a partition that were ever committed, acknowledged or read, and the invariants that follow: those of
//! the TLA+ specifications of Kafka's replication (v3.5 and KIP-966).

use std::collections::{BTreeSet, HashMap};

use super::producers::Record;
use super::store::{LogStart, Store};
use crate::runner::Violation;
use klamm_base::types::{LeaderEpoch, Offset, ProducerId};

/// History of one partition.
#[derive(Clone, Debug, Default)]
pub(super) struct History {
    /// Digest of the log up to each committed offset.
    committed: Vec<u64>,
    records: Vec<Record>,
    /// Offset of each record.
    places: HashMap<(ProducerId, u64), Offset>,
    /// Number of the next record of each producer.
    next: HashMap<ProducerId, u64>,
    chains: HashMap<(Offset, LeaderEpoch), u64>,
    /// Committed records whose producers got no acknowledgement yet.
    unacknowledged: BTreeSet<Offset>,
}

impl History {
    pub(super) fn committed(&self) -> Offset {
        Offset::try_from(self.committed.len()).unwrap_or(Offset::MAX)
    }

    /// True if a log contains all committed records.
    pub(super) fn is_complete(&self, store: &Store) -> bool {
        let committed = self.committed();
        store.log.chain(committed) == self.chain(committed)
    }

    /// Offset before which all records are acknowledged. Producers may still repeat the later ones, so their records
    /// are not old enough for a retention policy.
    pub(super) fn acknowledged(&self) -> Offset {
        self.unacknowledged.first().copied().unwrap_or_else(|| self.committed())
    }

    /// Start of a log at a committed offset.
    pub(super) fn log_start(&self, offset: Offset) -> Option<LogStart> {
        self.chain(offset).map(|chain| LogStart { offset, chain })
    }

    fn chain(&self, end: Offset) -> Option<u64> {
        let Some(last) = usize::try_from(end).ok()?.checked_sub(1) else { return Some(0) };
        self.committed.get(last).copied()
    }

    /// Checks `LogMatching`: replicas with a record of the same epoch at the same offset are equal up to it.
    pub(super) fn appended(&mut self, store: &Store, from: Offset) -> Result<(), Violation> {
        let log = &store.log;
        for (offset, entry) in log.range(from, log.end()) {
            let chain = log.chain(offset + 1).unwrap_or(0);
            if *self.chains.entry((offset, entry.epoch)).or_insert(chain) != chain {
                let epoch = entry.epoch;
                return Err(format!(
                    "LogMatching: two replicas differ before offset {offset} of epoch {epoch}"
                ));
            }
        }
        Ok(())
    }

    /// Checks the records that a leader commits, up to an offset.
    pub(super) fn commit(&mut self, store: &Store, end: Offset) -> Result<(), Violation> {
        let known = self.committed();
        if end > store.log.end() {
            return Err(format!(
                "NoIllegalState: {end} is committed in a log that ends at {}",
                store.log.end()
            ));
        }
        if store.log.chain(end.min(known)) != self.chain(end.min(known)) {
            return Err(format!(
                "NoCommittedRecordLostGlobally: the leader's records differ from the committed ones before {}",
                end.min(known)
            ));
        }
        for (offset, entry) in store.log.range(known, end) {
            self.committed.push(store.log.chain(offset + 1).unwrap_or(0));
            self.records.push(entry.content);
            let (producer, count) = entry.content.identity();
            let next = self.next.entry(producer).or_default();
            if *next != count {
                return Err(format!(
                    "ExactlyOnce: record {count} of producer {producer} is committed at {offset}, where {next} comes next"
                ));
            }
            *next += 1;
            self.places.insert((producer, count), offset);
            self.unacknowledged.insert(offset);
        }
        Ok(())
    }

    /// Checks an acknowledgement, and its offset if the leader knows it.
    pub(super) fn acknowledge(
        &mut self,
        identity: (ProducerId, u64),
        offset: Option<Offset>,
    ) -> Result<(), Violation> {
        let place = self.places.get(&identity).copied();
        self.unacknowledged.retain(|offset| Some(*offset) != place);
        if place.is_none() || offset.is_some_and(|offset| Some(offset) != place) {
            return Err(format!(
                "Durability: {identity:?} is acknowledged at {offset:?} and is at {place:?}"
            ));
        }
        Ok(())
    }

    /// Checks `ConsistentRead`: every consumer reads the same record at an offset, for ever.
    pub(super) fn read(&self, offset: Offset, record: Record) -> Result<(), Violation> {
        let known = usize::try_from(offset).ok().and_then(|offset| self.records.get(offset));
        if known == Some(&record) {
            return Ok(());
        }
        Err(format!("ConsistentRead: {record:?} is read at {offset}, where {known:?} is committed"))
    }
}
