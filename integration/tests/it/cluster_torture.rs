//! Injects faults into a cluster of three nodes under load. Nodes are killed, paused, cut off, restarted in turn and down
//! for a while. Their disks fail, are full or are replaced, they run out of file descriptors, and their log output cannot
//! be written. No acknowledged record may be lost, duplicated, moved or changed: see [`integration::cluster::ledger`].
//! Meanwhile transactions write to a tiered topic, and each must be visible completely or not at all.
//!
//! `KLAMM_TORTURE_MINUTES=N` sets the duration. `KLAMM_SEED=N` repeats the faults of a run, though not their exact timing.
//! `KLAMM_TEST_CLUSTER=kafka` tests Apache Kafka.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use integration::chance::{self, Random};
use integration::cluster::fault::Fault;
use integration::cluster::work::{Load, Progress, under_load};
use integration::cluster::{Cluster, Disks, Kind, Layout, Voters, network};

use integration::load::Shape;
use integration::report;
use integration::transactions::{self, Work, under_transactions};
use integration::{Client, RunningProducer};

const TOPIC: &str = "tortured";
const PARTITIONS: i32 = 3;
/// Longest duration of a fault. Exceeds the broker session timeout and the quorum's election timeout.
const FAULT_MS_MAX: u64 = 3_500;
/// Downtime of [`Step::Away`]. Exceeds `replica.lag.time.max.ms`.
const AWAY_MS: u64 = 9_000;
/// Producers of real client libraries, and the number that their records carry.
const CLIENTS: [(&str, u16); 2] = [("confluent-kafka-python", 1_000), ("java", 2_000)];

#[derive(Clone, Copy, Debug)]
enum Step {
    Fault(Fault),
    /// Killed, and down until the others have removed it from the ISR.
    Away,
    /// Killed, and restarted with an empty disk.
    Replaced,
    /// All nodes are restarted in turn, starting with this one.
    Rolling,
}

impl Step {
    /// One of each kind for this node.
    fn all(id: i32, random: &mut Random) -> Vec<Self> {
        let other = random.pick((1..=3).filter(|other| *other != id));
        Fault::basic(other, random)
            .into_iter()
            .map(Self::Fault)
            .chain([Self::Away, Self::Replaced, Self::Rolling])
            .collect()
    }

    /// The fault, unless the other nodes must be healthy: the node hands over its partitions, or loses its data.
    fn combinable(self) -> Option<Fault> {
        let Self::Fault(fault) = self else { return None };
        (!matches!(fault, Fault::Stopped | Fault::Unread(_))).then_some(fault)
    }

    /// Only one of two faults may cut the network, as the end of one cut could undo the other.
    fn goes_with(self, other: Self) -> bool {
        self.combinable()
            .zip(other.combinable())
            .is_some_and(|(one, two)| !(one.cuts_network() && two.cuts_network()))
    }

    fn begin(self, cluster: &mut Cluster, id: i32) {
        match self {
            Self::Fault(fault) => {
                fault.begin(cluster, &[id]);
                if matches!(fault, Fault::Unread(_)) {
                    cluster.await_in_sync(TOPIC);
                }
            }
            Self::Away => cluster.kill9(id),
            Self::Replaced => {
                cluster.kill9(id);
                cluster.wipe(id);
            }
            Self::Rolling => {
                for id in (id..id + 3).map(|id| (id - 1) % 3 + 1) {
                    cluster.terminate(id);
                    cluster.launch(id);
                    cluster.await_in_sync(TOPIC);
                }
            }
        }
    }
}

/// Faults that were injected, and their effects.
#[derive(Default)]
struct Injected {
    /// Number of faults by name.
    faults: BTreeMap<String, u32>,
    /// System calls that failed.
    failed_calls: usize,
    /// Nodes that exited by themselves and were restarted.
    exits: u32,
}

/// Ends faults. Waits until all replicas are in sync if a node may have exited by itself or has lost its data.
fn end(steps: &[(Step, i32)], cluster: &mut Cluster, injected: &mut Injected) {
    for &(step, id) in steps.iter().rev() {
        injected.failed_calls += cluster.failed_calls(id);
        match step {
            Step::Fault(fault) => fault.end(cluster, id),
            Step::Away | Step::Replaced => cluster.launch(id),
            Step::Rolling => {}
        }
    }
    for &(step, id) in steps {
        if matches!(step, Step::Replaced) || step.combinable().is_some_and(Fault::may_exit) {
            cluster.await_in_sync(TOPIC);
            injected.exits += cluster.forbid_exit(id);
        }
    }
}

/// Injects faults until the deadline, and at least one of each kind. One or two are active at a time. After each, producers
/// must make progress.
fn torture(
    cluster: &mut Cluster,
    progress: &Progress<'_>,
    producers: &mut [RunningProducer],
    random: &mut Random,
    until: Instant,
) -> Injected {
    let (mut injected, mut deck, kinds) = (Injected::default(), Vec::new(), Step::all(1, random).len());
    progress.await_batches(cluster, 5);
    for count in (0..).take_while(|count| Instant::now() < until || *count < kinds) {
        if count % kinds == 0 {
            deck = random.shuffled(0..kinds);
        }
        let ids = random.shuffled(1..=3);
        let first = Step::all(ids[0], random)[deck[count % kinds]];
        let second = Step::all(ids[1], random)[random.pick(0..kinds)];
        let mut steps = vec![(first, ids[0])];
        steps.extend((random.one_in(3) && first.goes_with(second)).then_some((second, ids[1])));
        if first.combinable().is_none() {
            cluster.await_in_sync(TOPIC);
        }
        for &(step, id) in &steps {
            let name = if let Step::Fault(fault) = step { fault.name() } else { format!("{step:?}") };
            *injected.faults.entry(name).or_insert(0) += 1;
            step.begin(cluster, id);
        }
        let lasts_ms = if matches!(first, Step::Away) { AWAY_MS } else { 100 + random.below(FAULT_MS_MAX) };
        thread::sleep(Duration::from_millis(lasts_ms));
        end(&steps, cluster, &mut injected);
        progress.await_batches(cluster, 5);
        producers.iter_mut().for_each(RunningProducer::assert_running);
        // The next fault starts after all replicas have caught up, or while they still do.
        if random.below(2) == 0 {
            cluster.await_in_sync(TOPIC);
        }
    }
    cluster.await_brokers();
    cluster.await_in_sync(TOPIC);
    progress.await_batches(cluster, 5);
    injected
}

/// Installs the client libraries.
fn clients() -> Vec<(Client, u16)> {
    let set_up = |(name, number): (&str, u16)| {
        let client = Client::new(name);
        client.set_up().unwrap_or_else(|problem| panic!("{problem}"));
        (client, number)
    };
    CLIENTS.into_iter().map(set_up).collect()
}

/// Starts the cluster, and creates the topics. Apache Kafka has no tiered storage here.
fn start(bucket: &Path) -> Cluster {
    let kind = Kind::under_test();
    let layout = Layout::three(kind, Voters::Fixed)
        .quick()
        .with("klamm.remote.url", &bucket.display().to_string())
        .with("klamm.remote.snapshot.interval.ms", "5000")
        .with("remote.log.manager.task.interval.ms", "500")
        .with("rlmm.config.remote.log.metadata.topic.num.partitions", "2");
    let cluster = Cluster::start(Layout { isolated: true, disks: Disks::Memory, ..layout });
    cluster.routes().create_topic(TOPIC, PARTITIONS, 3, &[]);
    let tiered = [("remote.storage.enable", "true"), ("segment.ms", "2000"), ("local.retention.ms", "2000")];
    let config: &[_] = if kind == Kind::Klamm { &tiered } else { &[] };
    cluster.routes().create_topic(transactions::TOPIC, transactions::PARTITIONS, 3, config);
    cluster
}

#[test]
fn acknowledged_records_survive_all_faults() {
    // Clients are downloaded before the test enters a namespace without network.
    let clients = clients();
    if !network::run_isolated() {
        return;
    }
    let seed = chance::seed("KLAMM_TORTURE_MINUTES");
    let mut random = Random::new(seed);
    let seconds = chance::variable("KLAMM_TORTURE_MINUTES").map_or(0, |minutes| minutes * 60);
    report(&format!("torture for {seconds} s at least"));
    let bucket = tempfile::tempdir().expect("a temporary directory");
    let mut cluster = start(bucket.path());
    let shape = Shape { topic: TOPIC.into(), partitions: PARTITIONS, batch_records: 4, value_bytes: 120 };
    // All records are read again from every replica at the end. Long runs therefore write fewer per minute.
    let pace = Duration::from_millis(if seconds > 600 { 20 } else { 8 });
    let load = Load { shape, writers: 2, pace };
    let mut injected = Injected::default();
    let began = Instant::now();
    let bootstrap = cluster.bootstrap();
    let (routes, has_kafka) = (cluster.routes(), Kind::under_test() == Kind::Kafka);
    let work = Work {
        routes,
        resends: true,
        excuses: cluster.excuses.clone(),
        timeout: transactions::TIMEOUT,
        has_kafka,
        pace: 10 * pace,
        seed,
    };
    let harm = |cluster: &mut Cluster, progress: &Progress<'_>| {
        let start = |(client, number): &(Client, u16)| client.load(&bootstrap, TOPIC, PARTITIONS, *number);
        let mut producing: Vec<RunningProducer> = clients.iter().map(start).collect();
        let until = began + Duration::from_secs(seconds);
        injected = torture(cluster, progress, &mut producing, &mut random, until);
        for producer in producing {
            let number = producer.number;
            for (partition, records) in (0..).zip(producer.finish()) {
                progress.expect_records(partition, number, records);
            }
        }
    };
    let mut summary = None;
    let counts = under_transactions(work, |_, _| summary = Some(under_load(&mut cluster, &load, harm)));
    let has_objects = fs::read_dir(bucket.path()).is_ok_and(|entries| entries.count() > 1);
    assert!(counts.committed > 0 && counts.aborted > 0 && (has_objects || has_kafka), "{counts:?}");
    let minutes = began.elapsed().as_secs_f64() / 60.0;
    let faults: Vec<String> = injected.faults.iter().map(|(name, count)| format!("{count} {name}")).collect();
    report(&format!(
        "{minutes:.1} minutes (seed {seed}), nodes {}: {} disk calls failed, {} nodes exited by themselves",
        faults.join(", "),
        injected.failed_calls,
        injected.exits,
    ));
    report(&format!("{:?}, {counts:?}: no record lost, duplicated or changed", summary.unwrap_or_default()));
}
