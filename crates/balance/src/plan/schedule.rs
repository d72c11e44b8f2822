//! Limits the moves that run at the same time.

use std::collections::BTreeMap;

use super::Move;
use klamm_base::types::NodeId;

/// Partitions below this size copy so fast that a move's fixed cost dominates.
const SMALL_BYTES: u64 = 1 << 20;
/// Number of small partitions that count as one move.
const SMALL_PER_MOVE: usize = 20;
/// Limit of all running moves, which keeps requests and a topic's list of throttled replicas (32 KB at most) small.
const RUNNING_MAX: usize = 400;

/// The brokers that copy: the preferred leader, which usually sends, and those that receive.
fn ends(step: &Move) -> Vec<NodeId> {
    let mut ends: Vec<_> = step.added().collect();
    if !ends.is_empty() {
        ends.extend(step.from.first());
    }
    ends
}

fn weight(step: &Move) -> usize {
    if step.bytes < SMALL_BYTES { 1 } else { SMALL_PER_MOVE }
}

/// Takes the moves that can start beside the running ones, so that no broker is part of more than `limit`.
pub fn take_next(pending: &mut Vec<Move>, running: &[Move], limit: usize) -> Vec<Move> {
    let capacity = limit.saturating_mul(SMALL_PER_MOVE);
    let mut used: BTreeMap<NodeId, usize> = BTreeMap::new();
    for step in running {
        ends(step).into_iter().for_each(|id| *used.entry(id).or_default() += weight(step));
    }
    let mut count = running.len();
    let starts = |step: &mut Move| {
        if count >= RUNNING_MAX {
            return false;
        }
        let ends = ends(step);
        if ends.iter().any(|id| used.get(id).unwrap_or(&0) + weight(step) > capacity) {
            return false;
        }
        ends.into_iter().for_each(|id| *used.entry(id).or_default() += weight(step));
        count += 1;
        true
    };
    pending.extract_if(.., starts).collect()
}

#[cfg(test)]
mod tests {
    use klamm_base::types::TopicPartition;

    use super::*;

    fn moves(count: i32, from: &[NodeId], to: &[NodeId], bytes: u64) -> Vec<Move> {
        let id = |partition| TopicPartition { topic: "orders".into(), partition };
        (0..count)
            .map(|number| Move { id: id(number), from: from.to_vec(), to: to.to_vec(), bytes })
            .collect()
    }

    #[test]
    fn senders_and_receivers_are_limited() {
        let large = |from, to| moves(5, &[from], &[to], SMALL_BYTES);
        let mut pending = [large(1, 2), large(1, 3), large(4, 2), large(5, 6)].concat();
        let running = take_next(&mut pending, &[], 2);
        let targets: Vec<_> = running.iter().map(|step| step.to[0]).collect();
        assert_eq!((targets, pending.len()), (vec![2, 2, 6, 6], 16));
        assert_eq!(take_next(&mut pending, &running, 2), []);
        assert_eq!(take_next(&mut pending, &running[1..], 2).len(), 1);
    }

    #[test]
    fn small_partitions_and_leader_changes_move_in_larger_batches() {
        assert_eq!(take_next(&mut moves(1_000, &[1], &[2], 0), &[], 2).len(), 2 * SMALL_PER_MOVE);
        assert_eq!(take_next(&mut moves(1_000, &[1, 2], &[2, 1], SMALL_BYTES), &[], 1).len(), RUNNING_MAX);
    }
}
