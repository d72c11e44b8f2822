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
use integration::cluster::node::Output;
use integration::cluster::work::{Load, Progress, under_load};
use integration::cluster::{Cluster, Kind, Layout, Voters, network};
use integration::faults::Errno;
use integration::load::Shape;
use integration::report;
use integration::transactions::{self, Work, under_transactions};
use integration::{Client, RunningProducer};

const TOPIC: &str = "tortured";
const PARTITIONS: i32 = 3;
/// Longest duration of a fault. Exceeds the broker session timeout and the quorum's election timeout.
const FAULT_MS_MAX: u64 = 3_500;
/// Downtime of [`Fault::Away`]. Exceeds `replica.lag.time.max.ms`.
const AWAY_MS: u64 = 9_000;
/// Producers of real client libraries, and the number that their records carry.
const CLIENTS: [(&str, u16); 2] = [("confluent-kafka-python", 1_000), ("java", 2_000)];

/// Fault that is injected into nodes and undone after a while. The first field is the node's id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    Killed(i32),
    /// Stopped with SIGTERM.
    Stopped(i32),
    Frozen(i32),
    /// Packets from the first node to the second are dropped.
    OneWay(i32, i32),
    /// The two nodes cannot reach each other. Both reach the third.
    TwoWay(i32, i32),
    /// Packets from the node to the others are dropped.
    Mute(i32),
    /// Packets from the others to the node are dropped.
    Deaf(i32),
    /// Cut off from both other nodes.
    Isolated(i32),
    /// The node has no free file descriptors.
    NoDescriptors(i32),
    /// The node's disk is full.
    Full(i32),
    /// System calls on the node's disk fail, according to this entry of [`DISK_ERRORS`].
    Failing(i32, usize),
    /// The node's log output cannot be written.
    Unread(i32, Output),
    /// Killed, and down until the others have removed it from the ISR.
    Away(i32),
    /// Killed, and restarted with an empty disk.
    Replaced(i32),
    /// All nodes are restarted in turn, starting with this one.
    Rolling(i32),
}

/// Number of kinds of faults.
const KINDS: usize = 17;

/// Disk errors: system calls, files, error, and number of failures (`None`: until the fault ends).
const DISK_ERRORS: [(&str, &str, Errno, Option<u32>); 8] = [
    ("write", "*.log", Errno::Io, Some(1)),
    ("sync", "*.log", Errno::Io, Some(1)),
    ("write", "*.sst", Errno::Io, Some(1)),
    ("sync", "*/MANIFEST-*", Errno::Io, Some(1)),
    ("create,open", "*/store/*", Errno::TooManyFiles, None),
    ("read,open", "*.sst", Errno::Io, None),
    ("write,sync", "*.log", Errno::NoSpace, None),
    ("create,write,sync,allocate,truncate,rename,unlink", "*/data/*", Errno::ReadOnly, None),
];

impl Fault {
    /// Fault of this kind in a random node.
    fn of(kind: usize, random: &mut Random) -> Self {
        let id = i32::try_from(random.below(3)).unwrap_or(0) + 1;
        let beside = (id + i32::try_from(random.below(2)).unwrap_or(0)) % 3 + 1;
        match kind {
            0 => Self::Killed(id),
            1 => Self::Stopped(id),
            2 => Self::Frozen(id),
            3 => Self::OneWay(id, beside),
            4 => Self::TwoWay(id, beside),
            5 => Self::Mute(id),
            6 => Self::Deaf(id),
            7 => Self::Isolated(id),
            8 => Self::NoDescriptors(id),
            9 => Self::Full(id),
            10 => Self::Unread(id, Output::Full),
            11 => Self::Unread(id, Output::Unread),
            12 => Self::Unread(id, Output::Closed),
            13 => Self::Away(id),
            14 => Self::Replaced(id),
            15 => Self::Failing(id, usize::try_from(random.below(DISK_ERRORS.len() as u64)).unwrap_or(0)),
            _ => Self::Rolling(id),
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::Killed(_) => "killed",
            Self::Stopped(_) => "stopped",
            Self::Frozen(_) => "frozen",
            Self::OneWay(..) => "cut off from one, one way",
            Self::TwoWay(..) => "cut off from one",
            Self::Mute(_) => "mute",
            Self::Deaf(_) => "deaf",
            Self::Isolated(_) => "isolated",
            Self::NoDescriptors(_) => "without file descriptors",
            Self::Full(_) => "on a full disk",
            Self::Failing(..) => "on a failing disk",
            Self::Unread(_, Output::Full) => "with a log on a full disk",
            Self::Unread(..) => "with a log that nobody reads",
            Self::Away(_) => "down for long",
            Self::Replaced(_) => "with a new disk",
            Self::Rolling(_) => "first of a rolling restart",
        }
    }

    fn victim(self) -> i32 {
        match self {
            Self::Killed(id)
            | Self::Stopped(id)
            | Self::Frozen(id)
            | Self::OneWay(id, _)
            | Self::TwoWay(id, _)
            | Self::Mute(id)
            | Self::Deaf(id)
            | Self::Isolated(id)
            | Self::NoDescriptors(id)
            | Self::Full(id)
            | Self::Failing(id, _)
            | Self::Unread(id, _)
            | Self::Away(id)
            | Self::Replaced(id)
            | Self::Rolling(id) => id,
        }
    }

    /// Directions that are cut, as pairs of sender and receiver.
    fn cuts(self) -> Vec<(i32, i32)> {
        let others = |id: i32| [id % 3 + 1, (id + 1) % 3 + 1];
        match self {
            Self::OneWay(from, to) => vec![(from, to)],
            Self::TwoWay(one, two) => vec![(one, two), (two, one)],
            Self::Mute(id) => others(id).map(|other| (id, other)).into(),
            Self::Deaf(id) => others(id).map(|other| (other, id)).into(),
            Self::Isolated(id) => {
                others(id).into_iter().flat_map(|other| [(id, other), (other, id)]).collect()
            }
            Self::Killed(_)
            | Self::Stopped(_)
            | Self::Frozen(_)
            | Self::NoDescriptors(_)
            | Self::Full(_)
            | Self::Failing(..)
            | Self::Unread(..)
            | Self::Away(_)
            | Self::Replaced(_)
            | Self::Rolling(_) => Vec::new(),
        }
    }

    /// True if the other nodes must be healthy: the node hands over its partitions before it stops, or loses its data.
    fn needs_healthy_peers(self) -> bool {
        matches!(
            self,
            Self::Stopped(_) | Self::Unread(..) | Self::Away(_) | Self::Replaced(_) | Self::Rolling(_)
        )
    }

    /// True if both faults may be active together. They must affect different nodes, and only one may cut the network, as
    /// the end of one cut could undo the other.
    fn goes_with(self, other: Self) -> bool {
        !self.needs_healthy_peers()
            && !other.needs_healthy_peers()
            && self.victim() != other.victim()
            && (self.cuts().is_empty() || other.cuts().is_empty())
    }

    fn begin(self, cluster: &mut Cluster) {
        match self {
            Self::Killed(id) | Self::Away(id) => cluster.kill9(id),
            Self::Stopped(id) => drop(cluster.terminate(id)),
            Self::Frozen(id) => cluster.freeze(id),
            Self::NoDescriptors(id) => {
                cluster.allow_exit(id);
                cluster.exhaust_descriptors(id);
            }
            Self::Full(id) => {
                cluster.allow_exit(id);
                cluster.fill_disk(id);
            }
            Self::Failing(id, error) => {
                let (calls, paths, error, times) = DISK_ERRORS[error];
                cluster.allow_exit(id);
                cluster.fail_disk(
                    id,
                    &integration::faults::Fault { calls, paths, error: Some(error), skip: 0, times },
                );
            }
            Self::Unread(id, output) => {
                cluster.terminate(id);
                cluster.launch_to(id, output);
                cluster.await_in_sync(TOPIC);
            }
            Self::Replaced(id) => {
                cluster.await_in_sync(TOPIC);
                cluster.kill9(id);
                cluster.wipe(id);
            }
            Self::Rolling(first) => {
                for id in (first..first + 3).map(|id| (id - 1) % 3 + 1) {
                    cluster.terminate(id);
                    cluster.launch(id);
                    cluster.await_in_sync(TOPIC);
                }
            }
            Self::OneWay(..) | Self::TwoWay(..) | Self::Mute(_) | Self::Deaf(_) | Self::Isolated(_) => {
                self.cuts().into_iter().for_each(|(from, to)| cluster.cut(from, to));
            }
        }
    }

    fn end(&self, cluster: &mut Cluster) {
        match *self {
            Self::Killed(id) | Self::Stopped(id) | Self::Away(id) | Self::Replaced(id) => cluster.launch(id),
            Self::Frozen(id) => cluster.thaw(id),
            Self::NoDescriptors(id) => cluster.restore_descriptors(id),
            Self::Full(id) => cluster.free_disk(id),
            Self::Failing(id, _) => cluster.repair_disk(id),
            Self::Unread(id, _) => {
                cluster.terminate(id);
                cluster.launch(id);
            }
            Self::Rolling(_) => {}
            Self::OneWay(..) | Self::TwoWay(..) | Self::Mute(_) | Self::Deaf(_) | Self::Isolated(_) => {
                self.cuts().into_iter().for_each(|(from, to)| cluster.heal(from, to));
            }
        }
    }
}

/// Faults that were injected, and their effects.
#[derive(Default)]
struct Injected {
    /// Number of faults by name.
    faults: BTreeMap<&'static str, u32>,
    /// System calls that failed.
    failed_calls: usize,
    /// Nodes that exited by themselves and were restarted.
    exits: u32,
}

/// Ends faults. Waits until all replicas are in sync if a node may have exited by itself or has lost its data.
fn end(faults: &[Fault], cluster: &mut Cluster, injected: &mut Injected) {
    for fault in faults {
        if let Fault::Failing(id, _) = fault {
            injected.failed_calls += cluster.failed_calls(*id);
        }
        fault.end(cluster);
    }
    for fault in faults {
        if let Fault::NoDescriptors(id) | Fault::Full(id) | Fault::Failing(id, _) | Fault::Replaced(id) =
            fault
        {
            cluster.await_in_sync(TOPIC);
            injected.exits += cluster.forbid_exit(*id);
        }
    }
}

/// Kinds of faults in random order, each equally often.
#[derive(Default)]
struct Deck(Vec<usize>);

impl Deck {
    fn draw(&mut self, random: &mut Random) -> Fault {
        if self.0.is_empty() {
            self.0 = (0..KINDS).collect();
        }
        let place = usize::try_from(random.below(self.0.len() as u64)).unwrap_or(0);
        Fault::of(self.0.swap_remove(place), random)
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
    let (mut injected, mut deck) = (Injected::default(), Deck::default());
    progress.await_batches(cluster, 5);
    let mut count = 0;
    while Instant::now() < until || count < KINDS {
        let first = deck.draw(random);
        let second = Some(Fault::of(usize::try_from(random.below(KINDS as u64)).unwrap_or(0), random));
        let second = second.filter(|second| random.below(3) == 0 && first.goes_with(*second));
        count += 1;
        if first.needs_healthy_peers() {
            cluster.await_in_sync(TOPIC);
        }
        for fault in [Some(first), second].into_iter().flatten() {
            *injected.faults.entry(fault.name()).or_insert(0) += 1;
            fault.begin(cluster);
        }
        let lasts_ms =
            if matches!(first, Fault::Away(_)) { AWAY_MS } else { 100 + random.below(FAULT_MS_MAX) };
        thread::sleep(Duration::from_millis(lasts_ms));
        let both: Vec<Fault> = second.into_iter().chain([first]).collect();
        end(&both, cluster, &mut injected);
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
    let cluster = Cluster::start(Layout { isolated: true, own_disks: true, ..layout });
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
    let work = Work { routes, resends: true, freezes: true, has_kafka, pace: 10 * pace, seed };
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
