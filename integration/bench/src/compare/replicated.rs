//! Workloads on a warmed-up cluster of three nodes, with three replicas and `min.insync.replicas=2`.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::thread;
use std::time::{Duration, Instant};

use integration::cluster::{self, Cluster, Layout, Voters};
use kafka_protocol::messages::BrokerId;

use super::figure::{Figure, Sample, sample};
use super::run::{LOAD_SECONDS, Scale, limit};
use crate::load::latency::Latency;
use crate::load::produce::{self, Produce};
use crate::load::{Broker, Limit, Shown, approximate, ended, measure, share, transactions};
use crate::process::{children, runs};
use crate::server::{KAFKA_JVM, Kind, Setup, sync};
use crate::topic::Topic;

const NODES: usize = 3;
const PARTITIONS: i32 = 12;
/// Duration of the loads that end after a time.
const SECONDS: f64 = 10.0;
/// Time limit for writing gigabytes, and for copying them.
const COPY_SECONDS: f64 = 600.0;
/// Pause between two looks at the ISR.
const POLL: Duration = Duration::from_millis(20);

/// Load on a cluster.
#[derive(Clone, Copy, Debug)]
pub enum Replicated {
    /// One producer writes to a new topic at full speed.
    Produce {
        /// Partitions of the topic.
        partitions: i32,
        /// Size of a batch.
        batch_bytes: usize,
        /// Megabytes of values.
        megabytes: u64,
    },
    /// Single records at a fixed rate, to measure latency.
    Latency {
        /// Records per second.
        rate: u32,
    },
    /// Small transactions at full speed.
    Transactions {
        /// Number of producers.
        producers: usize,
    },
    /// A share group accepts all records of a topic.
    Share {
        /// Megabytes of values, of 100 bytes each.
        megabytes: u64,
    },
    /// The third node gets a replica of each partition of a topic that is on the other two.
    CatchUp {
        /// Megabytes of values.
        megabytes: u64,
    },
}

/// A running cluster. Dropping it kills the nodes and removes their data.
#[derive(Debug)]
pub(super) struct Nodes {
    pub(super) cluster: Cluster,
    pids: Vec<u32>,
}

impl Nodes {
    pub(super) fn start(kind: Kind, setup: &Setup) -> io::Result<Self> {
        let (kind, Setup { klamm, registry, .. }) = setup.resolve(kind);
        let mut layout = match kind {
            Kind::Klamm => Layout::three(cluster::Kind::Klamm, Voters::Fixed),
            Kind::Kafka => Layout::three(cluster::Kind::Kafka, Voters::Fixed),
            Kind::Kfake => return Err(io::Error::other("kfake does not replicate")),
        };
        layout.environment =
            vec![("KAFKA_HEAP_OPTS", KAFKA_JVM.to_owned()), ("PEER_JVM", "-server".to_owned())];
        let layout = layout
            .with("share.coordinator.state.topic.num.partitions", "3")
            .with("log.segment.delete.delay.ms", "1000");
        // `Cluster` panics if a node fails.
        ended(catch_unwind(AssertUnwindSafe(|| {
            let mut cluster = Cluster::prepare(layout);
            registry.directory(cluster.scratch());
            for id in (1..).take(NODES).filter(|_| kind == Kind::Klamm) {
                cluster.node_mut(id).binary = Some(klamm.clone());
            }
            let before = children();
            cluster.launch_all(NODES);
            let pids: Vec<_> = children().into_iter().filter(|pid| !before.contains(pid)).collect();
            if pids.len() != NODES {
                return Err(io::Error::other(format!("{NODES} nodes run as the processes {pids:?}")));
            }
            Ok(Self { cluster, pids })
        })))
    }

    pub(super) fn broker(&self) -> io::Result<Broker> {
        if !self.pids.iter().all(|pid| runs(*pid)) {
            return Err(io::Error::other("a node exited unexpectedly"));
        }
        Ok(Broker::new(self.cluster.node(1).address(), self.pids.clone()))
    }
}

/// Every kind of request that the workloads send.
pub(super) fn warm_up_cycle(broker: &Broker, scale: Scale, number: usize) -> io::Result<()> {
    let produce = |batch_bytes| Replicated::Produce { partitions: PARTITIONS, batch_bytes, megabytes: 600 };
    let loads = [
        produce(16_384),
        produce(1_000_000),
        Replicated::Latency { rate: 5_000 },
        Replicated::Transactions { producers: 16 },
        Replicated::Share { megabytes: 100 },
    ];
    for (at, load) in loads.into_iter().enumerate() {
        on_cluster(broker, load, scale.warm_up(), &format!("warm-up-{number}-{at}"))?;
    }
    Ok(())
}

/// Runs a workload once, on a new topic with this name.
pub(super) fn on_cluster(broker: &Broker, load: Replicated, scale: Scale, name: &str) -> io::Result<Sample> {
    let bootstrap = &broker.bootstrap;
    let topic = match load {
        Replicated::Produce { partitions, .. } => Topic::create(bootstrap, name, partitions, &[]),
        Replicated::CatchUp { .. } => Topic::create_on(bootstrap, name, &replicas(2)),
        Replicated::Latency { .. } | Replicated::Transactions { .. } | Replicated::Share { .. } => {
            Topic::create(bootstrap, name, PARTITIONS, &[])
        }
    }?;
    let sample = on_topic(broker, &topic, load, scale);
    // A broker that drops a follower has less to do.
    let in_sync = topic.fewest_in_sync(bootstrap);
    let deleted = topic.delete(bootstrap);
    let sample = sample?;
    if in_sync? != NODES {
        return Err(io::Error::other("a replica has left the ISR"));
    }
    deleted.map(|()| sample)
}

fn on_topic(broker: &Broker, topic: &Topic, load: Replicated, scale: Scale) -> io::Result<Sample> {
    let one = Produce { connections: 1, ..Produce::USUAL };
    let seconds = SECONDS * scale.size;
    match load {
        Replicated::Produce { batch_bytes, megabytes, .. } => {
            Ok(sample(&Produce { batch_bytes, ..one }.run(broker, topic, || limit(scale.bytes(megabytes)))?))
        }
        Replicated::Latency { rate } => {
            let latency = Latency { rate, value_bytes: 100, seconds, background_mb_s: None };
            Ok(sample(&latency.run(broker, topic, None)?))
        }
        Replicated::Transactions { producers } => {
            let shown = transactions::commit(broker, topic, producers, || Limit::new(seconds, u64::MAX))?;
            let mut sample = Sample::from([
                (Figure::TransactionsPerS, shown.requests_per_s()),
                (Figure::CpuPerTransaction, shown.cpu_us_per_request()),
                (Figure::Peak, shown.peak_mb()),
                (Figure::ClientCores, shown.client_cores()),
            ]);
            sample.extend(shown.ack.map(|took| (Figure::TransactionP99, took.p99)));
            Ok(sample)
        }
        Replicated::Share { megabytes } => {
            let produce = Produce { value_bytes: 100, batch_bytes: 16_384, ..one };
            fill(broker, topic, produce, scale.bytes(megabytes))?;
            let limit = || Limit::new(LOAD_SECONDS, u64::MAX);
            Ok(sample(&share::accept_all(broker, topic, produce.value_bytes, limit)?))
        }
        Replicated::CatchUp { megabytes } => {
            catch_up(broker, topic, fill(broker, topic, one, scale.long_bytes(megabytes))?)
        }
    }
}

/// Writes this many bytes of values to a new topic, and to the disk.
pub(super) fn fill(broker: &Broker, topic: &Topic, produce: Produce, bytes: u64) -> io::Result<Shown> {
    let (producers, start) = (produce.prepare(&broker.bootstrap, topic)?, Instant::now());
    let written = produce::run(producers, &Limit::new(COPY_SECONDS, bytes))?.shown(start.elapsed());
    complete(&written, bytes)?;
    topic.verify(&broker.bootstrap, written.records)?;
    sync();
    Ok(written)
}

/// Checks that a load has ended by its size, not by its time limit.
pub(super) fn complete(shown: &Shown, bytes: u64) -> io::Result<()> {
    if shown.value_bytes >= bytes {
        return Ok(());
    }
    Err(io::Error::other(format!("only {} of {bytes} bytes were written in time", shown.value_bytes)))
}

/// The first `count` nodes for each partition. Nodes 1 and 2 lead in turn.
fn replicas(count: usize) -> Vec<Vec<BrokerId>> {
    let of = |partition: i32| [1 + partition % 2, 2 - partition % 2, 3].map(BrokerId)[..count].to_vec();
    (0..PARTITIONS).map(of).collect()
}

fn catch_up(broker: &Broker, topic: &Topic, written: Shown) -> io::Result<Sample> {
    let shown = measure(broker, || {
        let start = Instant::now();
        topic.reassign(&broker.bootstrap, &replicas(NODES))?;
        while topic.fewest_in_sync(&broker.bootstrap)? < NODES {
            if start.elapsed().as_secs_f64() > COPY_SECONDS {
                return Err(io::Error::other("the replica has not caught up in time"));
            }
            thread::sleep(POLL);
        }
        Ok(Shown { seconds: start.elapsed().as_secs_f64(), ..written })
    })?;
    topic.verify_replica(&broker.bootstrap, BrokerId(3), written.records)?;
    Ok(Sample::from([
        (Figure::CatchUp, shown.seconds),
        (Figure::CpuPerGb, shown.cpu_per_gb()),
        (Figure::Peak, approximate(shown.used.peak) / 1e6),
    ]))
}
