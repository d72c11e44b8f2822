//! Workloads on running, warmed-up brokers.

use std::io;

use super::figure::{Figure, Sample, sample};
use super::run::{LOAD_SECONDS, Outcome, Scale, limit};
use super::workloads::Load;
use crate::batch::Compression;
use crate::load::consume::{drain, tail};
use crate::load::groups::{GroupRequest, Groups};
use crate::load::java::Tools;
use crate::load::latency::Latency;
use crate::load::produce::{self, Produce};
use crate::load::requests::Requests;
use crate::load::{Broker, Limit, approximate, group};
use crate::process::{self, Meter};
use crate::server::{Kind, Server, sync};
use crate::topic::Topic;

/// Heartbeats of groups, and commits after them.
const GROUP_REQUESTS: u64 = 20_000;

/// Highest percentage of its CPU time that a warmed-up JVM spends in the JIT compiler.
pub(super) const JIT_SHARE_MAX: f64 = 10.0;

/// Loads of a warm-up, which get the number of their cycle.
pub(super) type Cycle = fn(&Broker, Scale, usize) -> io::Result<()>;

/// Warms up a broker, mainly for the JIT compiler of the JVM. Repeats a cycle of loads until its CPU time no longer
/// falls. Returns the CPU-seconds of each cycle.
pub(super) fn warm_up(broker: &Broker, scale: Scale, cycle: Cycle) -> io::Result<Vec<f64>> {
    let mut cycles: Vec<f64> = Vec::new();
    while cycles.len() < scale.warm_up_cycles {
        let before = process::usage_of_all(&broker.pids)?.cpu_s;
        cycle(broker, scale, cycles.len())?;
        cycles.push(process::usage_of_all(&broker.pids)?.cpu_s - before);
        if let [.., earlier, last, this] = cycles[..]
            && this > 0.9 * earlier.min(last)
        {
            break;
        }
    }
    Ok(cycles)
}

/// Runs a broker's turn, and adds the share of the JIT compiler to its figures.
pub(super) fn with_jit_share(pids: &[u32], turn: impl FnOnce() -> io::Result<Sample>) -> io::Result<Sample> {
    let (all, jit) = (process::usage_of_all(pids)?.cpu_s, process::jit_cpu_s(pids));
    let mut sample = turn()?;
    let (all, jit) = (process::usage_of_all(pids)?.cpu_s - all, process::jit_cpu_s(pids) - jit);
    sample.insert(Figure::JitShare, 100.0 * jit.max(0.0) / all.max(0.01));
    Ok(sample)
}

/// Item for the report's list of circumstances, with the workloads whose JVM was not warmed up in the median round.
pub(super) fn summary(outcomes: &[Outcome]) -> String {
    let cold = outcomes.iter().filter_map(|outcome| {
        let samples = outcome.rounds.iter().filter_map(|round| round[Kind::Kafka as usize].as_ref());
        let mut shares: Vec<_> = samples.filter_map(|one| one.get(&Figure::JitShare).copied()).collect();
        shares.sort_by(f64::total_cmp);
        let share = shares.get(shares.len() / 2).filter(|share| **share > JIT_SHARE_MAX)?;
        Some(format!("`{}` {share:.0} %", outcome.workload.name))
    });
    match cold.collect::<Vec<_>>().join(", ") {
        list if list.is_empty() => list,
        list => format!(
            "- after the warm-up, the JIT compiler still took more than {JIT_SHARE_MAX} % of Apache Kafka's CPU time, which favours klamm, in: {list}\n"
        ),
    }
}

/// Batches, small requests and reads on one node.
pub(super) fn warm_up_cycle(broker: &Broker, scale: Scale, number: usize) -> io::Result<()> {
    let topic = Topic::create(&broker.bootstrap, &format!("warm-up-{number}"), 12, &[])?;
    let small = Produce { batch_bytes: 16_384, ..Produce::USUAL };
    let lz4 = Produce { compression: Compression::Lz4, ..Produce::USUAL };
    for produce in [small, lz4, Produce::USUAL] {
        produce::run(produce.prepare(&broker.bootstrap, &topic)?, &limit(scale.bytes(300)))?;
    }
    let requests = Requests { connections: 100, value_bytes: 100, acks: -1 };
    requests.run(broker, &topic, || Limit::new(LOAD_SECONDS, scale.of(40_000)))?;
    drain(broker, &topic, Produce::USUAL.value_bytes, 1, || limit(u64::MAX))?;
    topic.delete(&broker.bootstrap)
}

/// Runs a workload once on a running broker.
pub(super) fn on_broker(
    server: &Server,
    broker: &Broker,
    load: Load,
    scale: Scale,
    name: &str,
) -> io::Result<Sample> {
    let setup = server.setup();
    let with_topic =
        |partitions, config: Option<(&str, &str)>, one: &dyn Fn(&Topic) -> io::Result<Sample>| {
            let configs: Vec<_> = config.into_iter().collect();
            let topic = Topic::create(&broker.bootstrap, name, partitions, &configs)?;
            let sample = one(&topic);
            topic.delete(&broker.bootstrap)?;
            sample
        };
    let tool = setup.peer.join("tool");
    let java = Tools { tool: &tool, command_config: None };
    // Kafka's clients, and the address that they use.
    let client = |is_secured| match server.secured().filter(|_| is_secured) {
        Some(secured) => (
            Tools { command_config: Some(&secured.command_config), ..java },
            Broker { bootstrap: secured.bootstrap(), ..broker.clone() },
        ),
        None => (java, broker.clone()),
    };
    match load {
        Load::Produce { partitions, produce, megabytes } => with_topic(partitions, None, &|topic| {
            let meter = Meter::start(&broker.pids)?;
            let shown = produce.run(broker, topic, || limit(scale.bytes(megabytes)))?;
            sync();
            let used = meter.read()?;
            let mut sample = sample(&shown);
            let gigabytes = approximate(shown.value_bytes.max(1)) / 1e9;
            sample.insert(Figure::OtherCpuPerGb, used.other_cores * used.seconds / gigabytes);
            Ok(sample)
        }),
        Load::Requests { connections, partitions, value_bytes, config } => {
            with_topic(partitions, config, &|topic| {
                let requests = Requests { connections, value_bytes, acks: -1 };
                let shown = requests.run(broker, topic, || Limit::new(3.0 * scale.size, u64::MAX))?;
                topic.verify(&broker.bootstrap, shown.records)?;
                Ok(sample(&shown))
            })
        }
        Load::CatchUp { partitions, megabytes } => with_topic(partitions, None, &|topic| {
            let produce = Produce::USUAL;
            produce::run(produce.prepare(&broker.bootstrap, topic)?, &limit(scale.bytes(megabytes)))?;
            sync();
            Ok(sample(&drain(broker, topic, produce.value_bytes, 1, || limit(u64::MAX))?))
        }),
        Load::Tail { consumers, rate_mb_s } => {
            with_topic(12, None, &|topic| at_the_tail(broker, topic, scale, consumers, rate_mb_s))
        }
        Load::Latency { partitions, rate, background_mb_s } => with_topic(partitions, None, &|topic| {
            let latency =
                Latency { rate, value_bytes: 100, seconds: 3.0 * scale.size.max(0.5), background_mb_s };
            let others = match background_mb_s {
                Some(_) => Some(Topic::create(&broker.bootstrap, &format!("{name}-others"), 12, &[])?),
                None => None,
            };
            let shown = latency.run(broker, topic, others.as_ref());
            let shown = shown?;
            if let Some(others) = others {
                others.delete(&broker.bootstrap)?;
            }
            Ok(sample(&shown))
        }),
        Load::JavaProducer { records, is_secured } => with_topic(12, None, &|topic| {
            let (java, listener) = client(is_secured);
            let shown = java.produce(&listener, topic, scale.of(records))?;
            topic.verify(&broker.bootstrap, shown.records)?;
            Ok(sample(&shown))
        }),
        Load::JavaConsumer { records, is_secured } => with_topic(12, None, &|topic| {
            let enough = scale.of(records) * Produce::USUAL.value_bytes as u64 * 2;
            produce::run(Produce::USUAL.prepare(&broker.bootstrap, topic)?, &limit(enough))?;
            let (java, broker) = client(is_secured);
            Ok(sample(&java.consume(&broker, topic, scale.of(records))?))
        }),
        Load::Group { members } => {
            let meter = Meter::start(&broker.pids)?;
            let time = group::join_all(&broker.bootstrap, name, members, &limit(u64::MAX))?;
            let used = meter.read()?;
            Ok(Sample::from([
                (Figure::Join, time.as_secs_f64()),
                (Figure::StartCpu, used.broker_cpu_s),
                (Figure::OtherCores, used.other_cores),
            ]))
        }
        Load::Groups { count } => with_topic(1, None, &|topic| {
            let mut groups = Groups::join(&broker.bootstrap, name, count, &limit(u64::MAX))?;
            let mut run =
                |request| groups.run(broker, request, || Limit::new(LOAD_SECONDS, scale.of(GROUP_REQUESTS)));
            let heartbeats = run(GroupRequest::Heartbeat)?;
            let commits = run(GroupRequest::Commit(topic))?;
            groups.leave()?;
            Ok(Sample::from([
                (Figure::CpuPerHeartbeat, heartbeats.cpu_us_per_request()),
                (Figure::CpuPerCommit, commits.cpu_us_per_request()),
                (Figure::Peak, heartbeats.peak_mb().max(commits.peak_mb())),
                (Figure::ClientCores, commits.client_cores()),
                (Figure::OtherCores, commits.used.other_cores),
            ]))
        }),
    }
}

/// Also runs the same producers without consumers, before and after. The difference is the cost of the consumers. Other load
/// on the machine can make it negative.
fn at_the_tail(
    broker: &Broker,
    topic: &Topic,
    scale: Scale,
    consumers: usize,
    rate_mb_s: f64,
) -> io::Result<Sample> {
    let produce = Produce { rate_mb_s: Some(rate_mb_s), ..Produce::USUAL };
    let limit = |seconds: f64| Limit::new(seconds * scale.size.max(0.5), u64::MAX);
    let alone = || Ok::<_, io::Error>(produce.run(broker, topic, || limit(3.0))?.cpu_per_gb());
    let before = alone()?;
    let both = tail(broker, topic, &produce, consumers, || limit(4.0))?;
    let writing = f64::midpoint(before, alone()?) / approximate(consumers as u64);
    let mut sample = sample(&both);
    // The rate is fixed, and the duration may include the consumer's last, empty fetch.
    for rate in [Figure::MbPerS, Figure::RecordsPerS, Figure::RequestsPerS] {
        sample.remove(&rate);
    }
    sample.insert(Figure::ReadCpuPerGb, both.cpu_per_gb() - writing);
    Ok(sample)
}
