//! Control traffic of three nodes while producers outrun the disk. The limit applies to RocksDB's flushes, so Apache
//! Kafka is not measured.

use std::io;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use integration::cluster::client::{Routes, commit};
use integration::cluster::{Cluster, Kind, Layout, Voters};
use integration::faults::{Faults, is_injectable};

use super::figure::{Figure, Sample};
use crate::load::produce::{self, Produce};
use crate::load::{Limit, ended};
use crate::server::Setup;
use crate::stats::Latencies;
use crate::topic::Topic;

const TOPIC: &str = "bulk";
const GROUP: &str = "readers";
/// Pauses between offset commits, and between new topics.
const COMMIT_PAUSE: Duration = Duration::from_millis(100);
const CREATE_PAUSE: Duration = Duration::from_secs(1);

/// Checks that the limit can be injected into a binary.
pub(super) fn check_binary(binary: &Path) -> io::Result<()> {
    if is_injectable(binary) {
        return Ok(());
    }
    let binary = binary.display();
    Err(io::Error::other(format!(
        "{binary} is not a dynamically linked binary: name one with DYNAMIC_BIN or --dynamic"
    )))
}

pub(super) fn measure(flush_bytes_s: i64, seconds: f64, setup: &Setup) -> io::Result<Sample> {
    check_binary(setup.dynamic.as_ref().unwrap_or(&setup.klamm))?;
    // `Cluster` panics if a node fails.
    thread::scope(|scope| ended(scope.spawn(|| live(flush_bytes_s, seconds, setup)).join()))
}

fn live(flush_bytes_s: i64, seconds: f64, setup: &Setup) -> io::Result<Sample> {
    let faults = Faults::new();
    let environment = faults.with_flush_rate(flush_bytes_s);
    let mut cluster = Cluster::prepare(Layout { environment, ..Layout::three(Kind::Klamm, Voters::Fixed) });
    setup.registry.directory(cluster.scratch());
    cluster.nodes.iter_mut().for_each(|node| node.binary.clone_from(&setup.dynamic));
    cluster.launch_all(3);
    let (routes, bootstrap) = (cluster.routes(), cluster.node(1).address());
    let topic = Topic::create(&bootstrap, TOPIC, 6, &[])?;
    cluster.until("the coordinator", |_| commits(&routes).then_some(()));
    let mut epoch = || cluster.until("the quorum's leader", |_| routes.quorum_epoch()).0;
    let before = epoch();
    let load = Produce { connections: 4, batch_bytes: 500_000, acks: 1, idempotent: false, ..Produce::USUAL };
    let producers = load.prepare(&bootstrap, &topic)?;
    let (limit, start) = (Limit::new(seconds, u64::MAX), Instant::now());
    // Through each node in turn, as all but the controller forward the request.
    let nodes = routes.each_broker();
    let creates = |number: u32| {
        nodes[number as usize % nodes.len()].try_create_topic(&format!("topic-{number}")) == Some(0)
    };
    let (tally, commit_p99, create_p99) = thread::scope(|scope| {
        let committing = scope.spawn(|| p99("OffsetCommit", &limit, COMMIT_PAUSE, |_| commits(&routes)));
        let creating = scope.spawn(|| p99("CreateTopics", &limit, CREATE_PAUSE, creates));
        let tally = produce::run(producers, &limit);
        limit.stop();
        (tally, ended(committing.join()), ended(creating.join()))
    });
    Ok(Sample::from([
        (Figure::MbPerS, tally?.shown(start.elapsed()).mb_per_s()),
        (Figure::Elections, f64::from(epoch() - before)),
        (Figure::CommitP99, commit_p99?),
        (Figure::CreateP99, create_p99?),
    ]))
}

fn commits(routes: &Routes) -> bool {
    routes
        .coordinator(GROUP)
        .and_then(|mut coordinator| commit(&mut coordinator, GROUP, TOPIC, 1))
        .unwrap_or(false)
}

/// Repeats a request until the limit. One failure fails the workload.
fn p99(name: &str, limit: &Limit, pause: Duration, request: impl Fn(u32) -> bool) -> io::Result<f64> {
    let mut times = Latencies::default();
    for number in (0..).take_while(|_| !limit.is_over()) {
        let began = Instant::now();
        if !request(number) {
            return Err(io::Error::other(format!("{name} failed after {:?}", began.elapsed())));
        }
        times.push(began.elapsed());
        thread::sleep(pause);
    }
    times.percentiles().map(|found| found.p99).ok_or_else(|| io::Error::other(format!("no {name} was sent")))
}
