//! Runs workloads on both brokers in turn.

use std::io;
use std::time::{Duration, Instant};

use super::figure::{Sample, sample};
use super::workloads::{Life, Load, Work, Workload};
use super::{cluster, life, warm};
use crate::load::consume::drain;
use crate::load::produce::Produce;
use crate::load::{Limit, approximate};
use crate::process::open_files_max;
use crate::server::{Kind, Server, Setup, drop_page_cache, settle};

/// Time limit for a load, after which it fails.
pub(super) const LOAD_SECONDS: f64 = 60.0;

/// Size of a run.
#[derive(Clone, Copy, Debug)]
pub struct Scale {
    /// Number of rounds.
    pub rounds: usize,
    /// Factor for the sizes and times in the table of workloads.
    pub size: f64,
    /// Includes workloads that take Apache Kafka minutes.
    pub full: bool,
}

impl Scale {
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a share of a number of the table"
    )]
    pub(super) fn of(self, amount: u64) -> u64 {
        ((approximate(amount) * self.size) as u64).max(1)
    }

    pub(super) fn bytes(self, megabytes: u64) -> u64 {
        self.of(megabytes * 1_000_000)
    }

    /// Smaller size for the warm-up.
    fn warm_up(self) -> Self {
        Self { size: self.size * 0.25, ..self }
    }
}

/// Outcome of a workload.
#[derive(Debug)]
pub struct Outcome {
    /// Workload.
    pub workload: &'static Workload,
    /// Figures of klamm and of Apache Kafka by round; `None` after a failure.
    pub rounds: Vec<[Option<Sample>; 2]>,
    /// Errors.
    pub errors: Vec<String>,
    /// Duration.
    pub took: Duration,
}

/// Runs workloads, and keeps both warmed-up brokers running between them.
#[derive(Debug)]
pub struct Runner {
    setup: Setup,
    scale: Scale,
    pair: [Option<Server>; 2],
    /// Notes for the report.
    pub notes: Vec<(&'static str, String)>,
    topics: u32,
}

impl Runner {
    /// Creates a runner without starting a broker.
    #[must_use]
    pub fn new(setup: Setup, scale: Scale) -> Self {
        Self { setup, scale, pair: [None, None], notes: Vec::new(), topics: 0 }
    }

    /// Runs a workload on both brokers in turn. The outcome includes failures.
    pub fn run(&mut self, workload: &'static Workload) -> Outcome {
        let start = Instant::now();
        let mut outcome = Outcome { workload, rounds: Vec::new(), errors: Vec::new(), took: Duration::ZERO };
        if let Err(error) = check_open_files(workload) {
            outcome.errors.push(error.to_string());
            return outcome;
        }
        match workload.work {
            Work::Load(load) => self.on_warm_brokers(load, &mut outcome),
            Work::Life(life) => {
                self.pair = [None, None];
                if let Life::Cold { megabytes } = life {
                    self.cold(megabytes, &mut outcome);
                } else {
                    self.on_own_brokers(life, &mut outcome);
                }
            }
            Work::Cluster { nodes } => {
                self.pair = [None, None];
                let settled = settle(&self.setup.scratch);
                match settled.and_then(|()| cluster::measure(nodes, &self.setup.registry)) {
                    Ok(sample) => outcome.rounds.push([Some(sample), None]),
                    Err(error) => outcome.errors.push(failed(Kind::Klamm, &error)),
                }
            }
        }
        outcome.took = start.elapsed();
        outcome
    }

    /// Returns a new number for a topic's name.
    fn number(&mut self) -> u32 {
        self.topics += 1;
        self.topics
    }

    /// Runs one round as a warm-up, then the measured ones. The brokers take turns in going first.
    fn on_warm_brokers(&mut self, load: Load, outcome: &mut Outcome) {
        for round in 0..=self.scale.rounds {
            let mut samples = [None, None];
            let scale = if round == 0 { self.scale.warm_up() } else { self.scale };
            for at in if round % 2 == 1 { [0, 1] } else { [1, 0] } {
                let number = self.number();
                let scratch = self.setup.scratch.clone();
                let measured = self.warm(at).and_then(|server| {
                    settle(&scratch)?;
                    warm::on_broker(server, load, scale, number)
                });
                match measured {
                    Ok(sample) => samples[at] = Some(sample),
                    Err(error) => outcome.errors.push(failed(Kind::BOTH[at], &error)),
                }
            }
            if round > 0 {
                outcome.rounds.push(samples);
            }
        }
    }

    /// Returns a warmed-up broker, which is started if necessary.
    fn warm(&mut self, at: usize) -> io::Result<&Server> {
        let running = self.pair[at].take().filter(|server| server.broker().is_ok());
        if let Some(server) = running {
            return Ok(self.pair[at].insert(server));
        }
        let mut server = Server::new(Kind::BOTH[at], &self.setup)?.with_secured_listener()?;
        server.start()?;
        let broker = server.broker()?;
        let cycles = warm::warm_up(&broker, self.scale)?;
        let cycles: Vec<_> = cycles.iter().map(|cpu_s| format!("{cpu_s:.1}")).collect();
        self.notes.push((
            "warm-up, CPU-s of each cycle",
            format!("{}: {}", Kind::BOTH[at].name(), cycles.join(", ")),
        ));
        Ok(self.pair[at].insert(server))
    }

    fn on_own_brokers(&mut self, life: Life, outcome: &mut Outcome) {
        for round in 0..self.rounds_of(life) {
            let mut samples = [None, None];
            for at in if round % 2 == 0 { [0, 1] } else { [1, 0] } {
                let kind = Kind::BOTH[at];
                if kind == Kind::Kafka && life.is_long_for_kafka() && !self.scale.full {
                    continue;
                }
                let settled = settle(&self.setup.scratch);
                match settled.and_then(|()| life::on_new_broker(&self.setup, life, self.scale, kind)) {
                    Ok(sample) => samples[at] = Some(sample),
                    Err(error) => outcome.errors.push(failed(kind, &error)),
                }
            }
            outcome.rounds.push(samples);
        }
    }

    fn rounds_of(&self, life: Life) -> usize {
        match life {
            Life::Partitions { .. } | Life::Kill { .. } => 1,
            Life::ProduceAndStop { .. } | Life::Idle { .. } | Life::Start { megabytes: Some(_) } => {
                self.scale.rounds.min(2)
            }
            Life::Start { megabytes: None } | Life::Cold { .. } | Life::LoginFlood { .. } => {
                self.scale.rounds
            }
        }
    }

    /// Each broker writes a topic per round, is restarted, and is warmed up with another topic. Each round then reads a topic
    /// for the first time.
    fn cold(&mut self, megabytes: u64, outcome: &mut Outcome) {
        let rounds = self.scale.rounds;
        let mut servers = [None, None];
        for at in [0, 1] {
            match life::cold_server(&self.setup, Kind::BOTH[at], self.scale, megabytes, rounds) {
                Ok(server) => servers[at] = Some(server),
                Err(error) => outcome.errors.push(failed(Kind::BOTH[at], &error)),
            }
        }
        let mut dropped = "";
        for round in 0..rounds {
            let mut samples = [None, None];
            for at in if round % 2 == 0 { [0, 1] } else { [1, 0] } {
                let Some((server, topics)) = &servers[at] else { continue };
                dropped = drop_page_cache(server.directory());
                let settled = settle(&self.setup.scratch);
                let read = settled.and_then(|()| server.broker()).and_then(|broker| {
                    drain(&broker, &topics[round], Produce::USUAL.value_bytes, 1, || {
                        Limit::new(LOAD_SECONDS, u64::MAX)
                    })
                });
                match read {
                    Ok(shown) => samples[at] = Some(sample(&shown)),
                    Err(error) => outcome.errors.push(failed(Kind::BOTH[at], &error)),
                }
            }
            outcome.rounds.push(samples);
        }
        self.notes.push(("page cache dropped by", dropped.to_owned()));
    }
}

/// Checks that the connections of a workload take at most half of the open files that a process may have.
///
/// # Errors
/// If the limit is too low for them.
pub(super) fn check_open_files(workload: &Workload) -> io::Result<()> {
    let (needed, most) = (2 * workload.connections(), open_files_max());
    if needed <= most {
        return Ok(());
    }
    Err(io::Error::other(format!("needs {needed} open files, and the limit is {most} (`ulimit -n`)")))
}

fn failed(kind: Kind, error: &io::Error) -> String {
    format!("{}: {error}", kind.name())
}

/// Limit of a load: this many bytes of values. It fails after [`LOAD_SECONDS`].
pub(super) fn limit(bytes: u64) -> Limit {
    Limit::new(LOAD_SECONDS, bytes)
}
