//! Placement of replicas.
//!
//! Kafka's striping (`StripedReplicaPlacer`): goes round the racks, and round the brokers of each rack. Leaders and
//! replicas are distributed evenly, and the replicas of a partition are on different racks if there are enough. The
//! first replica, which becomes the leader, is on an unfenced broker.

use std::collections::BTreeMap;
use std::sync::Arc;

use rand::{Rng, RngExt as _, seq::SliceRandom as _};

use crate::image::MetadataImage;
use klamm_base::types::NodeId;

/// Chooses the brokers of `partitions` partitions with `replicas` replicas each.
///
/// # Errors
/// Sentence with the reason why the cluster cannot host the partitions.
pub fn place(
    image: &MetadataImage,
    partitions: usize,
    replicas: usize,
    random: &mut dyn Rng,
) -> Result<Vec<Vec<NodeId>>, String> {
    let mut racks = StripedPlacer::new(image, random);
    if replicas == 0 {
        return Err("the replication factor must be positive.".to_owned());
    }
    if racks.unfenced == 0 {
        return Err("all brokers are fenced, or all of their directories are cordoned.".to_owned());
    }
    if replicas > racks.total {
        return Err(format!(
            "the replication factor {replicas} cannot be reached with {} usable broker(s): add brokers, or uncordon their directories.",
            racks.total
        ));
    }
    Ok((0..partitions).map(|_| racks.place(replicas, random)).collect())
}

/// As [`place`], but brokers that are shutting down make up for missing ones, so that a rolling restart neither fails
/// the creation of a topic nor costs it a replica.
pub(super) fn place_on_stopping_too(
    image: &MetadataImage,
    partitions: usize,
    replicas: usize,
    random: &mut dyn Rng,
) -> Result<Vec<Vec<NodeId>>, String> {
    let (usable, stopping): (Vec<_>, Vec<_>) = image
        .brokers
        .values()
        .filter(|broker| !broker.is_cordoned())
        .partition(|broker| broker.takes_replicas());

    let mut placed = place(image, partitions, replicas.min(usable.len().max(1)), random)?;
    for chosen in &mut placed {
        chosen.extend(stopping.iter().map(|broker| broker.id).take(replicas - chosen.len()));
    }
    Ok(placed)
}

/// Round-robin list of brokers. Each round starts at the next broker.
#[derive(Default)]
struct BrokerRoundRobin {
    brokers: Vec<NodeId>,
    index: usize,
    offset: usize,
    round: usize,
}

impl BrokerRoundRobin {
    fn start(&mut self, random: &mut dyn Rng) {
        if !self.brokers.is_empty() {
            self.offset = random.random_range(0..self.brokers.len());
        }
    }

    /// Returns the next broker of this round; `None` once the round has had all.
    fn next(&mut self, round: usize) -> Option<NodeId> {
        let count = self.brokers.len();
        if count == 0 {
            return None;
        }

        if self.round != round {
            self.round = round;
            self.index = 0;
            self.offset = (self.offset + 1) % count;
        }
        if self.index >= count {
            return None;
        }
        let broker = self.brokers[(self.index + self.offset) % count];
        self.index += 1;
        Some(broker)
    }
}

#[derive(Default)]
struct RackBrokers {
    unfenced: BrokerRoundRobin,
    fenced: BrokerRoundRobin,
}

/// Placement of the partitions of one request.
struct StripedPlacer {
    racks: Vec<RackBrokers>,
    /// Number of usable brokers, and of the unfenced ones among them.
    total: usize,
    unfenced: usize,
    /// Number of partitions since the last shuffle.
    round: usize,
    /// Rack at which the next partition starts.
    offset: usize,
}

impl StripedPlacer {
    fn new(image: &MetadataImage, random: &mut dyn Rng) -> Self {
        let mut racks: BTreeMap<Option<Arc<str>>, RackBrokers> = BTreeMap::new();
        let mut total = 0;
        let mut unfenced = 0;
        for broker in image.brokers.values() {
            if !broker.takes_replicas() {
                continue;
            }
            let rack = racks.entry(broker.rack.clone()).or_default();
            total += 1;
            if broker.fenced {
                rack.fenced.brokers.push(broker.id);
            } else {
                unfenced += 1;
                rack.unfenced.brokers.push(broker.id);
            }
        }

        let mut racks: Vec<RackBrokers> = racks.into_values().collect();
        for rack in &mut racks {
            rack.unfenced.start(random);
            rack.fenced.start(random);
        }
        let offset = if racks.is_empty() { 0 } else { random.random_range(0..racks.len()) };
        Self { racks, total, unfenced, round: 0, offset }
    }

    /// Chooses the replicas of the next partition. There are enough brokers, and at least one is unfenced.
    fn place(&mut self, replicas: usize, random: &mut dyn Rng) -> Vec<NodeId> {
        // All brokers were leaders by now. Shuffles them, so that the same sets of replicas are not repeated.
        if self.round == self.unfenced && self.unfenced > 1 {
            self.shuffle(random);
            self.round = 0;
        }

        let count = self.racks.len();
        let mut chosen = Vec::with_capacity(replicas);

        // The leader comes from the first rack that has an unfenced broker.
        let mut leader_rack = None;
        for step in 0..count {
            let index = (self.offset + step) % count;
            if let Some(leader) = self.racks[index].unfenced.next(self.round) {
                chosen.push(leader);
                leader_rack = Some(index);
                break;
            }
        }

        let mut index = self.offset;
        while chosen.len() < replicas {
            if leader_rack == Some(index) {
                // Skips the rack of the leader once.
                leader_rack = None;
            } else {
                let rack = &mut self.racks[index];
                chosen.extend(rack.unfenced.next(self.round).or_else(|| rack.fenced.next(self.round)));
            }
            index = (index + 1) % count;
        }

        self.round += 1;
        self.offset = (self.offset + 1) % count;
        chosen
    }

    fn shuffle(&mut self, random: &mut dyn Rng) {
        self.racks.shuffle(random);
        for rack in &mut self.racks {
            rack.unfenced.brokers.shuffle(random);
            rack.fenced.brokers.shuffle(random);
        }
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "a test")]

    use std::collections::{BTreeMap, BTreeSet};

    use rand::SeedableRng as _;
    use rand::rngs::StdRng;

    use super::*;
    use klamm_records::metadata_record::{Record, RegisterBrokerRecord};

    fn cluster(brokers: &[(NodeId, Option<&str>, bool)]) -> MetadataImage {
        let mut image = MetadataImage::empty();
        for &(broker_id, rack, fenced) in brokers {
            let rack = rack.map(str::to_owned);
            let record = RegisterBrokerRecord { broker_id, rack, fenced, ..RegisterBrokerRecord::default() };
            image.apply(&Record::from(record)).unwrap();
        }
        image
    }

    #[test]
    fn a_single_broker_gets_all_replicas() {
        let image = cluster(&[(1, None, false)]);
        let placed = place(&image, 3, 1, &mut StdRng::seed_from_u64(1)).unwrap();
        assert_eq!(placed, vec![vec![1]; 3]);
    }

    #[test]
    fn replicas_and_leaders_are_distributed_over_racks() {
        let racks = [(1, "a"), (2, "a"), (3, "b"), (4, "b"), (5, "c"), (6, "c")];
        let rack_of: BTreeMap<NodeId, &str> = racks.into_iter().collect();
        let image = cluster(&racks.map(|(id, rack)| (id, Some(rack), false)));
        for seed in 0..20 {
            let placed = place(&image, 60, 3, &mut StdRng::seed_from_u64(seed)).unwrap();
            let mut leads: BTreeMap<NodeId, usize> = BTreeMap::new();
            for replicas in &placed {
                let racks: BTreeSet<_> = replicas.iter().map(|id| rack_of[id]).collect();
                assert_eq!(racks.len(), 3, "{replicas:?}");
                *leads.entry(replicas[0]).or_default() += 1;
            }
            assert!(leads.values().all(|count| (5..=15).contains(count)), "{leads:?}");
        }
    }

    #[test]
    fn a_fenced_broker_gets_followers_only() {
        let image = cluster(&[(1, None, false), (2, None, true), (3, None, false)]);
        for replicas in place(&image, 20, 3, &mut StdRng::seed_from_u64(7)).unwrap() {
            assert_ne!(replicas[0], 2);
            assert_eq!(replicas.iter().collect::<BTreeSet<_>>().len(), 3);
        }
    }

    #[test]
    fn impossible_placements_are_refused() {
        let mut random = StdRng::seed_from_u64(1);
        assert!(place(&cluster(&[(1, None, false)]), 1, 2, &mut random).unwrap_err().contains("1 usable"));
        assert!(place(&cluster(&[(1, None, true)]), 1, 1, &mut random).unwrap_err().contains("fenced"));
        assert!(place(&cluster(&[(1, None, false)]), 1, 0, &mut random).unwrap_err().contains("positive"));
    }
}
