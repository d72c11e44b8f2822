//! For how long committed offsets have not moved. Kafka's APIs do not tell, so the console remembers what it has seen.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, PoisonError};

use crate::query::groups::Position;
use klamm_base::types::{Offset, TimestampMs, TopicPartition};

/// The groups that were viewed last are remembered, each with some of its partitions.
const GROUPS_MAX: usize = 50;
const PARTITIONS_MAX: usize = 1_000;

/// Committed offsets, each with the time since which records have been waiting there.
pub(super) type Waits = BTreeMap<TopicPartition, (Option<Offset>, TimestampMs)>;

#[derive(Default)]
pub(crate) struct Stalls(Mutex<VecDeque<(String, Waits)>>);

impl Stalls {
    pub(super) fn observe(&self, group: &str, positions: &[Position], now_ms: TimestampMs) -> Waits {
        let mut groups = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let index = groups.iter().position(|(id, _)| id == group);
        let (_, before) = index.and_then(|index| groups.remove(index)).unwrap_or_default();
        let waiting = positions.iter().filter(|position| position.waiting() > 0).take(PARTITIONS_MAX);
        let waits = waiting.map(|position| {
            let same = before.get(&position.key()).filter(|(offset, _)| *offset == position.committed_offset);
            (position.key(), same.copied().unwrap_or((position.committed_offset, now_ms)))
        });
        let waits: Waits = waits.collect();
        groups.push_front((group.to_owned(), waits.clone()));
        groups.truncate(GROUPS_MAX);
        waits
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_begins_with_the_first_record_and_ends_with_a_commit() {
        let stalls = Stalls::default();
        let since = [(5, 0, 1), (5, 1, 2), (5, 9, 3), (6, 9, 4)].map(|(offset, lag, now_ms)| {
            let position = Position { committed_offset: Some(offset), lag: Some(lag), ..Position::default() };
            stalls.observe("g", &[position], now_ms).into_values().next().map(|(_, since_ms)| since_ms)
        });
        assert_eq!(since, [None, Some(2), Some(2), Some(4)]);
    }
}
