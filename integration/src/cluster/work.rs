//! Load on a cluster during faults: producers, consumers, offset commits, and a check of the leaders.

use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use super::client::{Reader, Routes, Writer, commit, committed};
use super::ledger::Ledger;
use super::{Cluster, Kind};
use crate::load::Shape;

const GROUP: &str = "workers";
/// Shortest interval of offset commits, fetches and metadata requests.
const TICK: Duration = Duration::from_millis(40);

/// Configuration of the load.
#[derive(Clone, Debug)]
pub struct Load {
    /// The topic, which must exist.
    pub shape: Shape,
    /// Producers per partition.
    pub writers: u16,
    /// Pause of each producer between two batches.
    pub pace: Duration,
}

/// Totals of a run.
#[derive(Clone, Copy, Debug, Default)]
pub struct Summary {
    /// Acknowledged records, all of which were found.
    pub records: u64,
    /// Fetched records that were compared, over all replicas.
    pub compared: u64,
    /// Acknowledged offset commits.
    pub commits: u64,
    /// Leader epochs seen, of partitions and of the metadata quorum.
    pub epochs: usize,
}

/// Progress of the running load.
pub struct Progress<'a> {
    ledger: &'a Ledger,
    partitions: i32,
    counts: &'a [AtomicU64],
    finished: &'a AtomicBool,
}

impl Progress<'_> {
    /// Waits until this many more batches are acknowledged in every partition. Returns how long that took.
    ///
    /// # Panics
    /// If that takes longer than [`super::PATIENCE`], or a part of the load has failed.
    pub fn await_batches(&self, cluster: &mut Cluster, batches: u64) -> Duration {
        let began = Instant::now();
        let goals: Vec<u64> =
            self.counts.iter().map(|count| count.load(Ordering::SeqCst) + batches).collect();
        cluster.until("acknowledgements in every partition", |_| {
            assert!(!self.finished.load(Ordering::SeqCst), "a part of the load failed; see above");
            let reached = |(count, goal): (&AtomicU64, &u64)| count.load(Ordering::SeqCst) >= *goal;
            self.counts.iter().zip(&goals).all(reached).then_some(())
        });
        began.elapsed()
    }

    /// Adds the records of an external producer to the final check: this many must be stored, exactly once and in order.
    pub fn expect_records(&self, partition: i32, producer: u16, records: i32) {
        self.ledger.expect(partition, producer, records);
    }

    /// Number of partitions.
    #[must_use]
    pub fn partitions(&self) -> i32 {
        self.partitions
    }

    /// Number of records acknowledged so far.
    #[must_use]
    pub fn records(&self) -> u64 {
        self.ledger.acknowledged()
    }
}

/// Ends the threads, also when the test or one of them fails.
#[derive(Debug)]
pub struct Finish<'a>(pub &'a AtomicBool);

impl Drop for Finish<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::SeqCst);
    }
}

/// Ends the threads when the one that holds it fails.
struct Alarm<'a>(&'a AtomicBool);

impl Drop for Alarm<'_> {
    fn drop(&mut self) {
        if thread::panicking() {
            self.0.store(true, Ordering::SeqCst);
        }
    }
}

/// Runs `harm` under load. It must leave a healthy cluster: every acknowledged record is then looked up on every
/// replica.
///
/// # Panics
/// If a check of [`super::ledger`] fails.
pub fn under_load(
    cluster: &mut Cluster,
    load: &Load,
    harm: impl FnOnce(&mut Cluster, &Progress<'_>),
) -> Summary {
    let partitions = load.shape.partitions;
    let has_kafka = cluster.layout.kinds.contains(&Kind::Kafka);
    let ledger = Ledger::new(partitions, !has_kafka);
    let counts: Vec<AtomicU64> = (0..partitions).map(|_| AtomicU64::new(0)).collect();
    let (finished, drained) = (AtomicBool::new(false), AtomicBool::new(false));
    let (attempted, acknowledged, commits) = (AtomicI64::new(0), AtomicI64::new(0), AtomicU64::new(0));
    let routes = cluster.routes();
    let (shape, compared) = (&load.shape, AtomicU64::new(0));
    thread::scope(|scope| {
        let finish = Finish(&finished);
        let _undrained = Alarm(&drained);
        let stop = || finished.load(Ordering::SeqCst);
        let mut writers = Vec::new();
        for number in 0..load.writers {
            for partition in 0..partitions {
                let number =
                    number * u16::try_from(partitions).unwrap_or(1) + u16::try_from(partition).unwrap_or(0);
                let mut writer = Writer::new(number, partition, shape.clone());
                if has_kafka {
                    writer = writer.with_kafka_leaders();
                }
                let (mut routes, ledger, finished) = (routes.clone(), &ledger, &finished);
                let count = &counts[usize::try_from(partition).unwrap_or(0)];
                writers.push(scope.spawn(move || {
                    let _alarm = Alarm(finished);
                    let note = |acknowledged| {
                        ledger.acknowledge(acknowledged);
                        count.fetch_add(1, Ordering::SeqCst);
                    };
                    writer.run(&mut routes, note, || finished.load(Ordering::SeqCst), load.pace);
                }));
            }
        }
        for partition in 0..partitions {
            let (mut routes, ledger, compared, drained, finished) =
                (routes.clone(), &ledger, &compared, &drained, &finished);
            scope.spawn(move || {
                let _alarm = Alarm(finished);
                let mut reader = Reader::of_leader(&shape.topic, partition);
                while !drained.load(Ordering::SeqCst) {
                    let found = reader.read(&mut routes, ledger.end(partition));
                    let records = found.map_or(0, |found| ledger.read(partition, "its leader", &found));
                    compared.fetch_add(records as u64, Ordering::Relaxed);
                    thread::sleep(TICK.max(load.pace));
                }
            });
        }
        let (ledger, finished, attempted, acknowledged, commits) =
            (&ledger, &finished, &attempted, &acknowledged, &commits);
        let watching = routes.clone();
        scope.spawn(move || {
            let _alarm = Alarm(finished);
            watch(&watching, ledger, &shape.topic, TICK.max(load.pace * 4), stop);
        });
        let committing = routes.clone();
        scope.spawn(move || {
            let _alarm = Alarm(finished);
            while !stop() {
                // An error means that the coordinator has moved.
                let _ = commit_on(
                    &committing,
                    &shape.topic,
                    attempted,
                    acknowledged,
                    commits,
                    TICK.max(load.pace),
                    &stop,
                );
                thread::sleep(TICK);
            }
        });
        let progress = Progress { ledger, partitions, counts: &counts, finished };
        harm(cluster, &progress);
        assert!(!stop(), "a part of the load failed; see above");
        drop(finish);
        for writer in writers {
            assert!(writer.join().is_ok(), "a writer failed; see above");
        }
        drained.store(true, Ordering::SeqCst);
    });
    let compared = compared.into_inner() + compare_replicas(cluster, &ledger, shape);
    ledger.check();
    let (found, _) = cluster.until("the committed offset", |cluster| {
        let mut coordinator = cluster.routes().coordinator(GROUP).ok()?;
        committed(&mut coordinator, GROUP, &shape.topic).ok()?
    });
    check_committed(found, acknowledged.into_inner(), attempted.into_inner());
    Summary {
        records: ledger.acknowledged(),
        compared,
        commits: commits.into_inner(),
        epochs: ledger.epochs(),
    }
}

fn check_committed(found: i64, acknowledged: i64, attempted: i64) {
    assert!(
        (acknowledged..=attempted).contains(&found) || (acknowledged == 0 && found == -1),
        "offset {found} is committed: {acknowledged} was acknowledged, {attempted} was tried"
    );
}

/// Records the leader epochs that every node reports.
fn watch(routes: &Routes, ledger: &Ledger, topic: &str, pause: Duration, stop: impl Fn() -> bool) {
    let nodes: Vec<Routes> = routes.each_broker();
    while !stop() {
        for node in &nodes {
            if let Some(partitions) = node.partitions(topic) {
                ledger.record_leaders(&partitions);
            }
            if let Some((epoch, leader)) = node.quorum_epoch() {
                ledger.record_leader(-1, epoch, leader);
            }
        }
        thread::sleep(pause);
    }
}

/// Commits increasing offsets at one coordinator, and reads back every eighth.
fn commit_on(
    routes: &Routes,
    topic: &str,
    attempted: &AtomicI64,
    acknowledged: &AtomicI64,
    commits: &AtomicU64,
    pause: Duration,
    stop: &impl Fn() -> bool,
) -> std::io::Result<()> {
    let mut coordinator = routes.coordinator(GROUP)?;
    while !stop() {
        let offset = attempted.fetch_add(1, Ordering::SeqCst) + 1;
        if !commit(&mut coordinator, GROUP, topic, offset)? {
            return Ok(());
        }
        acknowledged.store(offset, Ordering::SeqCst);
        commits.fetch_add(1, Ordering::Relaxed);
        if offset % 8 == 0 {
            let Some((found, metadata)) = committed(&mut coordinator, GROUP, topic)? else { return Ok(()) };
            check_committed(found, offset, offset);
            assert_eq!(metadata, found.to_string(), "metadata beside the committed offset");
        }
        thread::sleep(pause);
    }
    Ok(())
}

/// Reads every replica from start to end. Returns the number of records compared.
fn compare_replicas(cluster: &mut Cluster, ledger: &Ledger, shape: &Shape) -> u64 {
    let mut compared = 0;
    let mut routes = cluster.routes();
    for partition in 0..shape.partitions {
        // The leader's log is read first, as the followers are compared with it.
        let mut reader = Reader::of_leader(&shape.topic, partition);
        cluster.until("the end of the leader's log", |_| {
            let found = reader.read(&mut routes, ledger.end(partition))?;
            compared += ledger.read(partition, "its leader", &found) as u64;
            (found.high_watermark == ledger.end(partition)).then_some(())
        });
        let described = cluster.until("the replicas", |_| routes.partitions(&shape.topic));
        let replicas = described.into_iter().find(|one| one.index == partition).map(|one| one.replicas);
        for replica in replicas.unwrap_or_default() {
            let mut reader = Reader::of_replica(&shape.topic, partition, cluster.node(replica).address());
            let (mut at, end, from) = (0, ledger.end(partition), format!("node {replica}"));
            cluster.until(
                &format!("all of partition {partition} at {from}, which has {end} records"),
                |_| {
                    while at < end {
                        let found = reader.read(&mut routes, at).filter(|found| !found.records.is_empty())?;
                        at = found.records.last().map_or(at, |(offset, _)| offset + 1);
                        compared += ledger.read(partition, &from, &found) as u64;
                    }
                    Some(())
                },
            );
        }
    }
    compared
}
