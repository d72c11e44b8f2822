//! The machine's floor: CPU of the bare work of a broker, to judge how much of klamm's own can still be saved.
//!
//! Another process of this program does the work, and its CPU is read like that of a broker. This process is its client.

mod server;
mod traffic;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io::{self, BufRead as _, BufReader};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use clap::Subcommand;

use super::figure::Figure;
use super::journal::Journal;
use super::report::{number, range};
use crate::load::{Limit, approximate};
use crate::process::usage;
use crate::server::SETTLED_BYTES;
use crate::stats::Spread;
pub use server::serve;
use traffic::{Crowd, request_all};

/// Number of measurements, of which the median counts.
const ROUNDS: usize = 3;
/// Duration of a measurement.
const SECONDS: f64 = 1.0;

/// Bare work of a kind of load.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Subcommand)]
pub enum Floor {
    /// Receive large requests, compute their CRC32C and write them to a new file
    Produce,
    /// Copy a file from the page cache to a connection
    Consume,
    /// Answer small requests
    Requests {
        /// Connections, each with one request in flight
        connections: usize,
    },
}

impl Floor {
    /// Figure of a broker that is compared with this floor.
    #[must_use]
    pub fn figure(self) -> Figure {
        match self {
            Self::Produce | Self::Consume => Figure::CpuPerGb,
            Self::Requests { .. } => Figure::CpuPerRequest,
        }
    }

    /// Sizes of a request and of its answer.
    fn sizes(self) -> (usize, usize) {
        match self {
            Self::Produce => (600_000, 50),
            Self::Consume => (200, 1 << 20),
            Self::Requests { .. } => (200, 50),
        }
    }

    /// Measures the floor once, in the unit of its figure.
    fn measure(self, directory: &Path) -> io::Result<f64> {
        let mut server = Command::new(std::env::current_exe()?)
            .args(["floor-server", "--directory"])
            .arg(directory)
            .args(self.to_string().split(' '))
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .spawn()?;
        let measured = self.measure_server(&mut server);
        server.kill()?;
        server.wait()?;
        measured.map_err(|error| io::Error::new(error.kind(), format!("no baseline for {self}: {error}")))
    }

    fn measure_server(self, server: &mut Child) -> io::Result<f64> {
        let mut address = String::new();
        if let Some(output) = server.stdout.take() {
            BufReader::new(output).read_line(&mut address)?;
        }
        let address = address.trim_end();
        if address.is_empty() {
            return Err(io::Error::other("its process has failed"));
        }
        let sizes = self.sizes();
        match self {
            Self::Produce | Self::Consume => {
                let mut stream = TcpStream::connect(address)?;
                stream.set_nodelay(true)?;
                self.cost(server.id(), |limit| request_all(&mut stream, sizes, limit))
            }
            Self::Requests { connections } => {
                let mut crowd = Crowd::new((0..connections).map(|_| TcpStream::connect(address)))?;
                self.cost(server.id(), |limit| crowd.request_all(sizes, limit))
            }
        }
    }

    /// CPU of a process for the requests that a load makes until its limit.
    fn cost(self, pid: u32, mut load: impl FnMut(&Limit) -> io::Result<u64>) -> io::Result<f64> {
        // The first answers come when all connections are accepted, which is not counted.
        load(&Limit::new(0.0, 0))?;
        let (request_bytes, answer_bytes) = self.sizes();
        let requests_max =
            if self == Self::Produce { SETTLED_BYTES / request_bytes as u64 } else { u64::MAX };
        let before = usage(pid)?.cpu_s;
        let requests = load(&Limit::new(SECONDS, requests_max))?;
        let cpu_s = usage(pid)?.cpu_s - before;
        Ok(match self {
            Self::Produce => cpu_s * 1e9 / approximate(requests * request_bytes as u64),
            Self::Consume => cpu_s * 1e9 / approximate(requests * answer_bytes as u64),
            Self::Requests { .. } => cpu_s * 1e6 / approximate(requests),
        })
    }
}

/// The words that select it on the command line.
impl fmt::Display for Floor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Produce => write!(f, "produce"),
            Self::Consume => write!(f, "consume"),
            Self::Requests { connections } => write!(f, "requests {connections}"),
        }
    }
}

/// Measured floors.
#[derive(Debug, Default)]
pub struct Floors(pub(super) BTreeMap<Floor, Spread>);

impl Floors {
    /// Explanation for the report.
    pub(super) const METHOD: &str = "\
        The baseline is the CPU time of a process that does only the minimum work of a broker: it receives requests of 600 KB,\n\
        computes their CRC32C and writes them to a file; copies a file from the page cache to a connection; or answers requests\n\
        of 200 bytes. klamm's CPU is given as a multiple of it, in the rows whose work is the same.\n";

    /// Measures each floor once, however often it is named, with files in `directory`.
    ///
    /// # Errors
    /// If a process for the work cannot be started, or fails.
    pub fn measure(floors: impl Iterator<Item = Floor>, directory: &Path) -> io::Result<Self> {
        let mut measured = BTreeMap::new();
        for floor in floors.collect::<BTreeSet<_>>() {
            let rounds: Vec<_> = (0..ROUNDS).map(|_| floor.measure(directory)).collect::<io::Result<_>>()?;
            measured.extend(Spread::of(&rounds).map(|spread| (floor, spread)));
        }
        Ok(Self(measured))
    }

    /// Like [`Self::measure`], but a resumed run keeps the floors that were measured with its first rounds.
    pub(super) fn of_run(
        floors: impl Iterator<Item = Floor>,
        directory: &Path,
        journal: &mut Journal,
    ) -> io::Result<Self> {
        let fact = |floor: Floor| format!("baseline for {floor}");
        let (mut known, mut missing) = (BTreeMap::new(), Vec::new());
        for floor in floors {
            let values: Option<Vec<f64>> = journal
                .fact(&fact(floor))
                .and_then(|text| text.split(' ').map(|word| word.parse().ok()).collect());
            match values.as_deref().and_then(Spread::of) {
                Some(spread) => known.extend([(floor, spread)]),
                None => missing.push(floor),
            }
        }
        for (floor, spread) in Self::measure(missing.into_iter(), directory)?.0 {
            journal.set(&fact(floor), &format!("{} {} {}", spread.min, spread.median, spread.max))?;
            known.insert(floor, spread);
        }
        Ok(Self(known))
    }

    /// True if nothing was measured.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Cell of the report: the floor, and klamm's figure as a multiple of it. `None` if there is nothing to compare.
    pub(super) fn cell(&self, floor: Floor, klamm: Option<Spread>) -> Option<String> {
        let (floor, klamm) = (self.0.get(&floor)?.median, klamm?.median);
        (floor > 0.0).then(|| format!("baseline {}, klamm {:.1} ×", number(floor), klamm / floor))
    }
}

impl fmt::Display for Floors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (floor, spread) in &self.0 {
            writeln!(f, "baseline for {floor}: {} {}", range(Some(*spread)), floor.figure().unit())?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_resumed_run_keeps_its_floors() {
        let path = std::env::temp_dir().join(format!("floors-{}.tsv", uuid::Uuid::new_v4().simple()));
        let saved =
            Journal::create(&path, "a").and_then(|mut run| run.set("baseline for requests 8", "1 1.5 4"));
        let mut journal = saved.and_then(|()| Journal::resume(&path, "a")).expect("a journal");
        let floor = Floor::Requests { connections: 8 };
        let floors = Floors::of_run([floor, floor].into_iter(), Path::new("unused"), &mut journal);
        assert_eq!(
            floors.expect("no measurement").0,
            [(floor, Spread { min: 1.0, median: 1.5, max: 4.0 })].into()
        );
        std::fs::remove_file(path).expect("its removal");
    }
}
