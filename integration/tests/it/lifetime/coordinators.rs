//! Reassignments of the coordinators' topics, while many transactions are in flight.

use std::time::{Duration, Instant};

use integration::cluster::Cluster;
use integration::cluster::client::name;
use integration::transactions::Progress;
use kafka_protocol::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use kafka_protocol::messages::{AlterPartitionReassignmentsRequest, BrokerId};

use super::life::{Life, note, within};
use super::model::{Checked, ensure};

const TOPICS: [&str; 2] = ["__consumer_offsets", "__transaction_state"];
/// A request has to be in flight at the moment of a move, which the usual load is too slow for.
const PRODUCERS: u16 = 16;
/// The replicas move away and back this often, unless that takes longer than [`DURATION`].
const ROUND_TRIPS: usize = 15;
const DURATION: Duration = Duration::from_secs(15);

#[derive(Clone)]
struct Assignment {
    topic: &'static str,
    index: i32,
    replicas: Vec<i32>,
}

fn assignments(cluster: &Cluster) -> Checked<Vec<Assignment>> {
    let mut all = Vec::new();
    for topic in TOPICS {
        for partition in cluster.routes().partitions(topic).ok_or("no metadata")? {
            all.push(Assignment { topic, index: partition.index, replicas: partition.replicas });
        }
    }
    Ok(all)
}

/// Moves the replicas, and waits until that is complete.
fn reassign(cluster: &mut Cluster, targets: &[Assignment]) {
    let mut request = AlterPartitionReassignmentsRequest::default().with_timeout_ms(4_000);
    for topic in TOPICS {
        let partitions = targets.iter().filter(|target| target.topic == topic).map(|target| {
            ReassignablePartition::default()
                .with_partition_index(target.index)
                .with_replicas(Some(target.replicas.iter().copied().map(BrokerId).collect()))
        });
        let topic = ReassignableTopic::default().with_name(name(topic)).with_partitions(partitions.collect());
        request.topics.push(topic);
    }

    within(cluster, "the start of a reassignment", |cluster| {
        let response = cluster.routes().ask(|broker| broker.call(0, &request)).ok_or("no response")?;
        let mut partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
        let is_accepted = response.error_code == 0 && partitions.all(|partition| partition.error_code == 0);
        ensure(is_accepted, || format!("{response:?}"))
    });

    for Assignment { topic, index, replicas } in targets {
        within(cluster, "the end of a reassignment", |cluster| {
            let partitions = cluster.routes().partitions(topic).ok_or("no metadata")?;
            let found = partitions.iter().find(|one| one.index == *index).ok_or("no partition")?;
            let is_complete = found.replicas == *replicas && found.in_sync.len() == replicas.len();
            ensure(is_complete, || format!("{topic} has {found:?}, not the replicas {replicas:?}"))
        });
    }
}

impl Life {
    /// No node fails, so no producer may get a fatal error.
    pub fn move_coordinators(&mut self, cluster: &mut Cluster, transactions: &Progress<'_>) {
        let brokers = self.brokers(cluster);
        let home = within(cluster, "the coordinators' topics", |cluster| assignments(cluster));
        let trips = Vec::from_iter((0..ROUND_TRIPS).map(|_| self.move_one_replica_each(&home, &brokers)));

        transactions.with_more_producers(PRODUCERS, || {
            let began = Instant::now();
            for away in trips.iter().take_while(|_| began.elapsed() < DURATION) {
                note("Reassign", format!("a replica of each partition of {TOPICS:?}, away and back"));
                reassign(cluster, away);
                reassign(cluster, &home);
            }
        });
    }

    /// Moves a leader or a follower of each partition to a spare broker, or removes it if there is none.
    fn move_one_replica_each(&mut self, home: &[Assignment], brokers: &[i32]) -> Vec<Assignment> {
        let mut away = home.to_vec();
        for Assignment { replicas, .. } in &mut away {
            let spare = self.random.choose(brokers.iter().copied().filter(|id| !replicas.contains(id)));
            replicas.remove(self.random.pick(0..replicas.len()));
            replicas.extend(spare);
        }
        away
    }
}
