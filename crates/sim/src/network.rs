//! Network between the nodes.

use std::collections::BTreeSet;

use super::random::Random;
use klamm_base::types::NodeId;

/// Quality of the network.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LinkQuality {
    /// Lost messages per million.
    pub(crate) drop: u32,
    /// Duplicated messages per million.
    pub(crate) duplicate: u32,
    /// Messages per million with up to ten times the normal delay.
    pub(crate) straggle: u32,
    /// Highest normal delay. Messages overtake one another if it is more than 1.
    pub(crate) delay_ms: i64,
}

impl LinkQuality {
    /// Network without faults.
    pub(crate) const PERFECT: Self = Self { drop: 0, duplicate: 0, straggle: 0, delay_ms: 3 };
}

/// Network with its partitions.
#[derive(Clone, Debug, Default)]
pub(crate) struct Network {
    pub(crate) quality: LinkQuality,
    /// Pairs of sender and receiver without a connection.
    blocked: BTreeSet<(NodeId, NodeId)>,
}

impl Network {
    /// Delays of a message: none if it is lost, two if it is duplicated.
    pub(crate) fn send(&self, random: &mut Random, from: NodeId, to: NodeId) -> [Option<i64>; 2] {
        let LinkQuality { drop, duplicate, straggle, delay_ms } = self.quality;
        if !self.reaches(from, to) || random.chance(drop) {
            return [None, None];
        }
        let mut delay = || {
            let longest = if random.chance(straggle) { delay_ms * 10 } else { delay_ms };
            random.between(0, longest)
        };
        let first = delay();
        let second = delay();
        [Some(first), random.chance(duplicate).then_some(second)]
    }

    /// True if messages from one node reach the other.
    pub(crate) fn reaches(&self, from: NodeId, to: NodeId) -> bool {
        self.blocked.is_empty() || !self.blocked.contains(&(from, to))
    }

    /// Ends all network partitions.
    pub(crate) fn heal(&mut self) {
        self.blocked.clear();
    }

    /// Creates a network partition: one isolated node, two halves, one link in one or both directions, or a node
    /// that can only send or only receive.
    pub(crate) fn cut(&mut self, random: &mut Random, nodes: &[NodeId]) {
        let Some(victim) = random.pick(nodes).copied() else { return };
        let kind = random.below(6);
        let mut side = BTreeSet::from([victim]);
        if kind >= 4 {
            side.extend(nodes.iter().copied().filter(|_| random.chance(500_000)));
        }
        let (mut out, mut back) = (kind != 1, kind != 2);
        if kind == 3 {
            // One link in one direction, or in both.
            let Some(other) = random.pick(nodes).copied() else { return };
            out = true;
            back = random.chance(500_000);
            self.block(victim, other, out, back);
            return;
        }
        if !out && !back {
            (out, back) = (true, true);
        }
        for one in &side {
            for other in nodes.iter().filter(|other| !side.contains(other)) {
                self.block(*one, *other, out, back);
            }
        }
    }

    fn block(&mut self, one: NodeId, other: NodeId, out: bool, back: bool) {
        if out {
            self.blocked.insert((one, other));
        }
        if back {
            self.blocked.insert((other, one));
        }
    }
}
