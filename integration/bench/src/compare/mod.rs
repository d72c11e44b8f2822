//! Runs both brokers under the same loads in turn, and writes a report.

mod cluster;
pub mod figure;
pub mod floor;
mod growth;
mod life;
mod logins;
pub mod report;
pub mod run;
mod warm;
pub mod workloads;

use std::fs;
use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::Command;
use std::time::Instant;

use clap::Args;

use crate::server::{Registry, Setup};
use floor::Floors;
use report::{Circumstances, Report};
use run::{Runner, Scale, check_open_files};
use workloads::{WORKLOADS, Workload};

/// Environment variable with the path of klamm's binary. [`integration`] starts the nodes of clusters from there.
const BINARY: &str = "KLAMM_BIN";

/// Options of the comparison.
#[derive(Debug, Args)]
pub struct Options {
    /// klamm's release binary
    #[arg(long, env = BINARY, value_name = "FILE")]
    klamm: PathBuf,
    /// Root directory of the clone
    #[arg(long, default_value = ".", value_name = "DIR")]
    root: PathBuf,
    /// Parent of the data directories, on the disk to be measured
    #[arg(long, default_value = "target/bench", value_name = "DIR")]
    scratch: PathBuf,
    /// Path of the report. Text between its marks, which is written by hand, is kept
    #[arg(long, value_name = "FILE")]
    report: PathBuf,
    /// Only these workloads. A prefix selects all names that start with it
    #[arg(long, value_delimiter = ',', value_name = "NAME")]
    only: Vec<String>,
    /// Fewer workloads, bytes and rounds, which takes about five minutes
    #[arg(long)]
    quick: bool,
    /// Include workloads that take Apache Kafka minutes
    #[arg(long, conflicts_with = "quick")]
    full: bool,
    /// Number of rounds
    #[arg(long, value_name = "COUNT")]
    rounds: Option<usize>,
}

impl Options {
    /// Starts this program anew if the environment names another binary than the options, so that all parts measure the same.
    ///
    /// # Errors
    /// If there is no such binary.
    pub fn share_binary(&self) -> io::Result<()> {
        let binary = self.klamm.canonicalize().map_err(|error| {
            io::Error::new(error.kind(), format!("no binary {}: {error}", self.klamm.display()))
        })?;
        if std::env::var_os(BINARY).is_some_and(|shared| shared == binary) {
            return Ok(());
        }
        let arguments = std::env::args_os().skip(1);
        Err(Command::new(std::env::current_exe()?).args(arguments).env(BINARY, binary).exec())
    }

    fn scale(&self) -> Scale {
        let (rounds, size) = if self.quick { (2, 0.4) } else { (3, 1.0) };
        Scale { rounds: self.rounds.unwrap_or(rounds).max(1), size, full: self.full }
    }

    fn selected(&self) -> io::Result<Vec<&'static Workload>> {
        let is_whole_name = |name: &String| WORKLOADS.iter().any(|workload| workload.name == name.as_str());
        let wanted = |workload: &&Workload| match &self.only[..] {
            [] => workload.quick || !self.quick,
            only => only.iter().any(|name| {
                workload.name == name.as_str()
                    || !is_whole_name(name) && workload.name.starts_with(name.as_str())
            }),
        };
        let selected: Vec<_> = WORKLOADS.iter().filter(wanted).collect();
        if selected.is_empty() {
            let names: Vec<_> = WORKLOADS.iter().map(|workload| workload.name).collect();
            return Err(io::Error::other(format!("no such workload; there are: {}", names.join(" "))));
        }
        Ok(selected)
    }
}

/// Runs the comparison and writes the report. Returns the text to print.
///
/// # Errors
/// If no broker can be started, or the report cannot be written. Failed workloads are listed in the report.
pub fn compare(options: &Options, registry: &Registry) -> io::Result<String> {
    let selected = options.selected()?;
    fs::create_dir_all(&options.scratch)?;
    let setup = Setup {
        klamm: options.klamm.canonicalize()?,
        peer: options.root.join("integration/peer").canonicalize()?,
        scratch: options.scratch.canonicalize()?,
        registry: registry.clone(),
    };
    let mut circumstances = Circumstances::at_start(&setup, &options.root);
    eprintln!("baseline");
    let allowed = selected.iter().filter(|workload| check_open_files(workload).is_ok());
    let floors = Floors::measure(allowed.filter_map(|workload| workload.floor()), &setup.scratch)?;
    eprint!("{floors}");
    let mut runner = Runner::new(setup, options.scale());
    let start = Instant::now();
    let mut outcomes = Vec::new();
    for (at, workload) in selected.iter().enumerate() {
        eprintln!("[{}/{}] {}: {}", at + 1, selected.len(), workload.name, workload.what);
        let outcome = runner.run(workload);
        eprint!("{}", report::progress(&outcome));
        outcomes.push(outcome);
    }
    circumstances.at_end(start.elapsed(), runner.notes);
    let report = Report { outcomes: &outcomes, circumstances: &circumstances, floors: &floors };
    report.write(&options.report, &options.scratch)?;
    Ok(report.text() + &report.figures())
}
