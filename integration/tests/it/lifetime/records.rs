//! What one partition must, may and must not contain. No IO.

use std::collections::{BTreeMap, BTreeSet};

use integration::chance::Random;

/// Key and value; `None` is a tombstone.
pub type Entry = (u64, Option<u64>);

/// Values that are a multiple of this are padded, so that the store keeps them in blob files.
pub const LARGE: u64 = 16;

#[derive(Debug, Default)]
pub struct Records {
    /// Batch that is sent until it is acknowledged.
    pub pending: Vec<Entry>,
    /// Offset below which records may be deleted.
    pub kept_from: i64,
    /// Offset below which they must be.
    pub deleted_to: i64,
    stored: BTreeMap<i64, Entry>,
    /// Records of failed requests, which may be stored more than once.
    doubtful: BTreeSet<Entry>,
    /// Keys with a value. None is used again after its tombstone, so a late copy of that changes nothing.
    keys: Vec<u64>,
}

impl Records {
    /// Prepares the next batch: two new keys, an update, and tombstones for the oldest keys.
    pub fn prepare(&mut self, random: &mut Random) {
        if self.pending.is_empty() {
            self.pending.extend(self.keys.drain(..self.keys.len().saturating_sub(4)).map(|key| (key, None)));
            let updated = self.keys.last().copied();
            let new = [random.below(u64::MAX), random.below(u64::MAX)];
            self.keys.extend(new);
            self.pending
                .extend(new.into_iter().chain(updated).map(|key| (key, Some(random.below(u64::MAX)))));
        }
    }

    pub fn failed(&mut self) {
        self.doubtful.extend(&self.pending);
    }

    /// `expires`: retention may delete the batch at once.
    pub fn acknowledged(&mut self, offset: i64, expires: bool) {
        assert!(offset >= self.end(), "offset {offset} is acknowledged after {}", self.end() - 1);
        self.kept_from = if expires { i64::MAX } else { self.kept_from.min(offset) };
        self.stored.extend((offset..).zip(self.pending.drain(..)));
    }

    /// Offset and value of the newest large record that neither retention nor a command may have deleted.
    pub fn last_large(&self) -> Option<(i64, u64)> {
        let mut values =
            self.stored.range(self.kept_from..).filter_map(|(offset, (_, value))| Some((*offset, (*value)?)));
        values.rfind(|(_, value)| value.is_multiple_of(LARGE))
    }

    pub fn end(&self) -> i64 {
        self.stored.last_key_value().map_or(0, |(offset, _)| offset + 1)
    }

    /// Checks the committed records of a replica, from the log start on.
    pub fn check(
        &mut self,
        start: i64,
        found: &BTreeMap<i64, Entry>,
        is_compacted: bool,
    ) -> Result<(), String> {
        if start < self.deleted_to {
            return Err(format!("the log starts at {start}, but was deleted up to {}", self.deleted_to));
        }
        for (offset, entry) in found {
            if self.doubtful.contains(entry) {
                self.stored.entry(*offset).or_insert(*entry);
            }
            if self.stored.get(offset) != Some(entry) {
                return Err(format!(
                    "offset {offset} has {entry:?} in place of {:?}",
                    self.stored.get(offset)
                ));
            }
        }
        let last_offsets = |records: &BTreeMap<i64, Entry>| -> BTreeMap<u64, i64> {
            records.iter().map(|(offset, (key, _))| (*key, *offset)).collect()
        };
        let (last, last_found) = (last_offsets(&self.stored), last_offsets(found));
        for (offset, (key, value)) in
            self.stored.range(start.min(self.kept_from)..).filter(|(offset, _)| !found.contains_key(offset))
        {
            if !is_compacted || (last[key] == *offset && value.is_some()) {
                return Err(format!(
                    "the acknowledged offset {offset} is lost; {} records remain from {start} on",
                    found.len()
                ));
            }
            if last[key] == *offset && last_found.get(key).is_some_and(|at| found[at].1.is_some()) {
                return Err(format!("the key that offset {offset} deleted is back at {}", last_found[key]));
            }
        }
        Ok(())
    }
}

#[test]
fn every_subset_of_a_log_is_judged_by_its_cleanup_policy() {
    let log = [(1, Some(10)), (2, Some(20)), (1, None), (2, Some(21))];
    let mut records = Records { pending: log.to_vec(), ..Records::default() };
    records.acknowledged(0, false);
    let mut accepted = |is_compacted| -> Vec<u8> {
        let subset = |bits: u8| (0..).zip(log).filter(|(offset, _)| bits >> offset & 1 == 1).collect();
        (0..16).filter(|bits| records.check(0, &subset(*bits), is_compacted).is_ok()).collect()
    };
    assert_eq!(accepted(false), [0b1111]);
    assert_eq!(accepted(true), [0b1000, 0b1010, 0b1100, 0b1101, 0b1110, 0b1111]);
    assert!(records.check(0, &(0..).zip(log).chain([(4, log[3])]).collect(), true).is_err());
}
