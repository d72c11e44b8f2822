//! Time until a cluster of three nodes accepts produce requests again after a failure, for klamm and Apache Kafka.

use std::fmt::Write as _;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use clap::Args;
use integration::binary;
use integration::cluster::client::Routes;
use integration::cluster::work::Finish;
use integration::cluster::{Cluster, Kind, Layout, Voters};
use integration::load::{Identity, Shape, produce};

use crate::compare::report::Circumstances;

/// Response timeout of the measured client, after which it looks up the leader again.
const ANSWER: Duration = Duration::from_millis(200);
/// Pause between two requests.
const PACE: Duration = Duration::from_millis(2);
/// Pause between two faults.
const REST: Duration = Duration::from_secs(2);

/// Options of `bench recovery`.
#[derive(Clone, Debug, Args)]
pub struct RecoveryOptions {
    /// Path of the report; standard output by default
    #[arg(long, value_name = "FILE")]
    pub report: Option<PathBuf>,
    /// Number of rounds per fault
    #[arg(long, default_value_t = 3)]
    pub rounds: usize,
    /// Measure only klamm
    #[arg(long)]
    pub klamm_only: bool,
}

/// Fault to recover from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    LeaderKilled,
    LeaderFrozen,
    BothKilled,
    ControllerKilled,
    RollingRestart,
}

const FAULTS: [Fault; 5] = [
    Fault::LeaderKilled,
    Fault::LeaderFrozen,
    Fault::BothKilled,
    Fault::ControllerKilled,
    Fault::RollingRestart,
];

impl Fault {
    fn name(self) -> &'static str {
        match self {
            Self::LeaderKilled => "leader killed (`kill -9`), to the next acknowledgement",
            Self::LeaderFrozen => "leader paused (SIGSTOP), to the next acknowledgement",
            Self::BothKilled => {
                "leader killed that is also the active controller, to the next acknowledgement"
            }
            Self::ControllerKilled => "active controller killed, to the next topic created",
            Self::RollingRestart => "rolling restart, longest write unavailability",
        }
    }
}

/// Client that produces one record after the other, and records when each was sent and acknowledged.
struct Probe<'a> {
    routes: Routes,
    topic: &'a str,
    partition: i32,
    /// Node with the fault, which is not asked for metadata; 0 for none.
    harmed: &'a AtomicI32,
    stop: &'a AtomicBool,
    acknowledged: &'a Mutex<Vec<(Instant, Instant)>>,
}

impl Probe<'_> {
    fn run(&self) {
        let shape = Shape { topic: self.topic.into(), partitions: 3, batch_records: 1, value_bytes: 100 };
        let all = self.routes.each_broker();
        let mut connection = None;
        while !self.stop.load(Ordering::SeqCst) {
            let harmed = usize::try_from(self.harmed.load(Ordering::SeqCst)).unwrap_or(0);
            let mut others = all.iter().enumerate().filter(|(index, _)| index + 1 != harmed);
            let sent = Instant::now();
            let mut open = connection.take().or_else(|| {
                others.find_map(|(_, node)| {
                    node.clone().with_answer_timeout(ANSWER).leader(self.topic, self.partition).ok()
                })
            });
            let answer = open
                .as_mut()
                .map(|open| produce(open, &shape, self.partition, Identity { producer: 0, count: 0 }));
            if let Some(Ok((0, _))) = answer {
                let mut list = self.acknowledged.lock().unwrap_or_else(PoisonError::into_inner);
                list.push((sent, Instant::now()));
                connection = open;
            }
            thread::sleep(PACE);
        }
    }
}

/// Recovery time of each round.
type Times = Vec<Duration>;

/// Creates a topic with a leader on each node. Returns the partition to write to, and its leader.
fn prepare(cluster: &mut Cluster, topic: &str, fault: Fault) -> (i32, i32) {
    cluster.routes().create_topic(topic, 3, 3, &[]);
    cluster.await_in_sync(topic);
    cluster.until("a leader that suits the fault", |cluster| {
        let (controller, partitions) = (cluster.controller(), cluster.routes().partitions(topic)?);
        let found =
            partitions.iter().find(|one| (one.leader == controller) == (fault == Fault::BothKilled))?;
        Some((found.index, found.leader))
    })
}

fn measure(cluster: &mut Cluster, topic: &str, fault: Fault) -> Duration {
    let (partition, id) = prepare(cluster, topic, fault);
    let (harmed, stop, acknowledged) = (AtomicI32::new(0), AtomicBool::new(false), Mutex::default());
    thread::scope(|scope| {
        let probe = Probe {
            routes: cluster.routes(),
            topic,
            partition,
            harmed: &harmed,
            stop: &stop,
            acknowledged: &acknowledged,
        };
        let probing = Finish(&stop);
        scope.spawn(move || probe.run());
        thread::sleep(REST);
        let recovered = |cluster: &mut Cluster| {
            // Only records sent after the fault count.
            let began = Instant::now();
            cluster.until("an acknowledgement", |_| {
                let list = acknowledged.lock().unwrap_or_else(PoisonError::into_inner);
                list.iter().find(|(sent, _)| *sent > began).map(|(_, answered)| *answered - began)
            })
        };
        let took = match fault {
            Fault::LeaderKilled | Fault::LeaderFrozen | Fault::BothKilled => {
                assert_eq!(
                    cluster.controller() == id,
                    fault == Fault::BothKilled,
                    "an election without a fault"
                );
                harmed.store(id, Ordering::SeqCst);
                let kill = fault != Fault::LeaderFrozen;
                if kill {
                    cluster.kill9(id)
                } else {
                    cluster.freeze(id)
                }
                let took = recovered(cluster);
                if kill {
                    cluster.launch(id)
                } else {
                    cluster.thaw(id)
                }
                took
            }
            Fault::ControllerKilled => {
                let id = cluster.controller();
                let others = cluster.nodes.iter().filter(|node| node.id != id).map(|node| node.address());
                let routes = Routes::new(others.collect()).with_answer_timeout(ANSWER);
                let began = Instant::now();
                cluster.kill9(id);
                routes.create_topic(&format!("after-{topic}"), 1, 2, &[]);
                let took = began.elapsed();
                cluster.launch(id);
                took
            }
            Fault::RollingRestart => {
                for id in 1..=3 {
                    harmed.store(id, Ordering::SeqCst);
                    cluster.terminate(id);
                    cluster.launch(id);
                    cluster.await_brokers();
                    cluster.await_in_sync(topic);
                }
                thread::sleep(REST / 2);
                let list = acknowledged.lock().unwrap_or_else(PoisonError::into_inner);
                list.windows(2).map(|pair| pair[1].1 - pair[0].1).max().unwrap_or_default()
            }
        };
        drop(probing);
        cluster.await_brokers();
        cluster.await_in_sync(topic);
        took
    })
}

fn rounds(kind: Kind, quick: bool, count: usize) -> Vec<Times> {
    let layout = Layout::three(kind, Voters::Fixed);
    let mut cluster = Cluster::start(if quick { layout.quick() } else { layout });
    cluster.await_brokers();
    let mut times: Vec<Times> = FAULTS.iter().map(|_| Vec::new()).collect();
    for round in 0..count {
        for (fault, times) in FAULTS.iter().zip(&mut times) {
            times.push(measure(&mut cluster, &format!("{fault:?}-{round}"), *fault));
        }
    }
    times
}

fn shown(times: &Times) -> String {
    let mut sorted = times.clone();
    sorted.sort_unstable();
    let seconds = |at: usize| sorted.get(at).map_or(0.0, Duration::as_secs_f64);
    if sorted.len() == 1 {
        return format!("{:.2} s", seconds(0));
    }
    format!(
        "{:.2} s ({:.2}–{:.2})",
        seconds(sorted.len() / 2),
        seconds(0),
        seconds(sorted.len().saturating_sub(1))
    )
}

fn table(text: &mut String, options: &RecoveryOptions, quick: bool) {
    text.push_str("\n| failure | klamm | Apache Kafka |\n|---|---|---|\n");
    let klamm = rounds(Kind::Klamm, quick, options.rounds);
    let kafka = (!options.klamm_only).then(|| rounds(Kind::Kafka, quick, options.rounds));
    for (index, fault) in FAULTS.iter().enumerate() {
        let kafka = kafka.as_ref().map_or_else(|| "not measured".to_owned(), |times| shown(&times[index]));
        let _ = writeln!(text, "| {} | {} | {kafka} |", fault.name(), shown(&klamm[index]));
    }
}

/// Measures both implementations and writes the report.
///
/// # Errors
/// If the report cannot be written.
pub fn recovery(options: &RecoveryOptions) -> io::Result<String> {
    let rounds = match options.rounds {
        1 => "One round".to_owned(),
        count => format!("Median of {count} rounds (minimum–maximum)"),
    };
    let machine =
        Circumstances::of(&binary(), None, &std::env::temp_dir(), Path::new(".")).without_kafka().list();
    let mut text = format!(
        "# Failover time\n\n\
         Written by `make bench-recovery`: three nodes on one machine, each broker and controller, a topic with three replicas and\n\
         `min.insync.replicas=2`, and a client that produces one record at a time with `acks=all`. After an error or a {} ms timeout, it\n\
         refreshes its metadata from a node that has not failed. The topic of the fourth row has two replicas, and its creation a 15 s timeout.\n\
         {rounds}.\n\n\
         The brokers run one after the other, without a check for other load. Apache Kafka 4.4.0 has a 400 MB heap, the serial garbage collector and no\n\
         warm-up. In the first two rows, the leader is not the active controller. klamm detects a killed process early only while its host is up and\n\
         refuses connections; the loss of a machine is like the SIGSTOP row.\n\n\
         {machine}\n\
         With the default timeouts, {}:\n",
        ANSWER.as_millis(),
        "`broker.session.timeout.ms=9000` and `controller.quorum.fetch.timeout.ms=2000`"
    );
    table(&mut text, options, false);
    text.push_str(
        "\nWith both tuned for faster failure detection: `broker.session.timeout.ms=2000`, `broker.heartbeat.interval.ms=400`,\n\
         `controller.quorum.fetch.timeout.ms=1000`, `controller.quorum.election.timeout.ms=500`,\n\
         `controller.quorum.election.backoff.max.ms=200`, `replica.lag.time.max.ms=4000`:\n",
    );
    table(&mut text, options, true);
    if let Some(path) = &options.report {
        std::fs::write(path, &text)?;
    }
    Ok(text)
}
