//! Runs both brokers under the same loads in turn, and writes a report.

mod cluster;
mod disturbance;
pub mod figure;
pub mod floor;
mod growth;
pub mod journal;
mod life;
mod logins;
mod overview;
pub mod replicated;
pub mod report;
pub mod run;
mod slow_disk;
pub mod sustained;
mod warm;
pub mod workloads;

use std::fs;
use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use clap::Args;

use crate::server::{Registry, Setup};
use floor::Floors;
use journal::Journal;
use report::{Circumstances, Report};
use run::{DISK_SPEED, DROPPED_BY, Runner, Scale, check_open_files};
use workloads::{Run, WORKLOADS, Work, Workload};

/// Environment variable with the path of klamm's binary. [`integration`] starts the nodes of clusters from there.
const BINARY: &str = "KLAMM_BIN";
/// Environment variable with the directory in which it puts their data.
const TEMPORARY: &str = "TMPDIR";

/// Options of the comparison.
#[derive(Debug, Args)]
pub struct Options {
    /// klamm's release binary
    #[arg(long, env = BINARY, value_name = "FILE")]
    klamm: PathBuf,
    /// Dynamically linked binary of klamm for slow-disk, whose limit is injected with `LD_PRELOAD` [default: --klamm]
    #[arg(long, value_name = "FILE")]
    dynamic: Option<PathBuf>,
    /// Compare with this other binary of klamm, instead of Apache Kafka
    #[arg(long, conflicts_with_all = ["klamm_only", "resume"], value_name = "FILE")]
    baseline: Option<PathBuf>,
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
    /// Fewer workloads, bytes and rounds, so that each load takes seconds
    #[arg(long)]
    quick: bool,
    /// Include more rates and sizes, and workloads that take Apache Kafka minutes
    #[arg(long, conflicts_with = "quick")]
    full: bool,
    /// Number of rounds
    #[arg(long, value_name = "COUNT")]
    rounds: Option<usize>,
    /// Maximum number of repeats of a broker's turn that other load has disturbed [default: 4; 0 with --quick]
    #[arg(long, value_name = "COUNT")]
    repeats: Option<u32>,
    /// Keep the rounds in rounds.tsv of --scratch, and run the missing ones. Binary and sizes must be the same
    #[arg(long)]
    resume: bool,
    /// Measure only klamm, without warm-up cycles and baseline
    #[arg(long)]
    klamm_only: bool,
    /// Shell command that profiles each load on a running klamm, such as "perf record -g -o perf.data -p". It gets the
    /// process ids of the nodes, separated by commas, as its last argument, and SIGINT after the load
    #[arg(long, requires = "klamm_only", value_name = "COMMAND")]
    profiler: Option<String>,
}

fn binary(path: &Path) -> io::Result<PathBuf> {
    path.canonicalize()
        .map_err(|error| io::Error::new(error.kind(), format!("no binary {}: {error}", path.display())))
}

fn fingerprint(binary: &Path) -> io::Result<String> {
    let bytes = fs::read(binary)?;
    Ok(format!("{} bytes with CRC32C {:08x}", bytes.len(), crc32c::crc32c(&bytes)))
}

fn injects_faults(workload: &Workload) -> bool {
    matches!(workload.work, Work::SlowDisk { .. })
}

impl Options {
    /// Starts this program anew if the environment names another binary or disk than the options, so that all parts
    /// measure the same.
    ///
    /// # Errors
    /// If there is no such binary.
    pub fn share_environment(&self) -> io::Result<()> {
        let binary = binary(&self.klamm)?;
        fs::create_dir_all(&self.scratch)?;
        let wanted = [(BINARY, binary), (TEMPORARY, self.scratch.canonicalize()?)];
        if wanted.iter().all(|(name, path)| std::env::var_os(name).is_some_and(|shared| shared == *path)) {
            return Ok(());
        }
        let arguments = std::env::args_os().skip(1);
        Err(Command::new(std::env::current_exe()?).args(arguments).envs(wanted).exec())
    }

    fn scale(&self) -> Scale {
        let (rounds, size, long, warm_up_cycles, repeats) =
            if self.quick { (2, 0.4, 0.02, 2, 0) } else { (3, 1.0, 1.0, 8, 4) };
        Scale {
            rounds: self.rounds.unwrap_or(rounds).max(1),
            size,
            long,
            warm_up_cycles,
            repeats: self.repeats.unwrap_or(repeats),
            klamm_only: self.klamm_only,
            full: self.full,
        }
    }

    fn journal(&self) -> io::Result<Journal> {
        let flags = [
            (self.quick, " --quick"),
            (self.full, " --full"),
            (self.klamm_only, " --klamm-only"),
            (self.baseline.is_some(), " --baseline"),
        ];
        let flags: String = flags.iter().filter(|(is_set, _)| *is_set).map(|(_, flag)| *flag).collect();
        let identity = format!("klamm of {}{flags}", fingerprint(&self.klamm)?);
        let path = self.scratch.join("rounds.tsv");
        let mut journal =
            if self.resume { Journal::resume(&path, &identity) } else { Journal::create(&path, &identity) }?;
        journal.has_baseline = self.baseline.is_some();
        // Not part of the identity: every commit changes the binary of `make build`, and only one workload runs it.
        let dynamic = self.dynamic.as_deref().map(fingerprint).transpose()?;
        for workload in WORKLOADS.iter().filter(|workload| injects_faults(workload)) {
            journal.tie(workload.name, dynamic.as_deref().unwrap_or("that of the run"))?;
        }
        Ok(journal)
    }

    /// Checks `--dynamic` up front, as its workload may start hours into the run.
    fn dynamic(&self, selected: &[&Workload]) -> io::Result<Option<PathBuf>> {
        let Some(dynamic) = self.dynamic.as_deref().map(binary).transpose()? else { return Ok(None) };
        if !selected.iter().any(|workload| injects_faults(workload)) {
            return Err(io::Error::other(
                "only slow-disk runs the binary of DYNAMIC_BIN or --dynamic: select that workload, or omit the option",
            ));
        }
        slow_disk::check_binary(&dynamic).map(|()| Some(dynamic))
    }

    fn run(&self) -> Run {
        match (self.quick, self.full) {
            (true, _) => Run::Quick,
            (false, false) => Run::Usual,
            (false, true) => Run::Full,
        }
    }

    fn selected(&self) -> io::Result<Vec<&'static Workload>> {
        let is_whole_name = |name: &String| WORKLOADS.iter().any(|workload| workload.name == name.as_str());
        let selects = |name: &String, workload: &Workload| {
            workload.name == name.as_str()
                || !name.is_empty() && !is_whole_name(name) && workload.name.starts_with(name.as_str())
        };
        if let Some(name) =
            self.only.iter().find(|name| !WORKLOADS.iter().any(|workload| selects(name, workload)))
        {
            let names: Vec<_> = WORKLOADS.iter().map(|workload| workload.name).collect();
            return Err(io::Error::other(format!("no workload {name:?}; there are: {}", names.join(" "))));
        }
        let wanted = |workload: &&Workload| match &self.only[..] {
            [] => workload.run <= self.run(),
            only => only.iter().any(|name| selects(name, workload)),
        };
        Ok(WORKLOADS.iter().filter(wanted).collect())
    }
}

/// Runs the comparison and writes the report. Returns the text to print.
///
/// # Errors
/// If no broker can be started, or the report cannot be written. Failed workloads are listed in the report.
pub fn compare(options: &Options, registry: &Registry) -> io::Result<String> {
    let selected = options.selected()?;
    fs::create_dir_all(&options.scratch)?;
    let baseline = options.baseline.as_deref().map(binary).transpose()?;
    let dynamic = options.dynamic(&selected)?;
    let mut journal = options.journal()?;
    let setup = Setup {
        dynamic,
        baseline,
        klamm: options.klamm.canonicalize()?,
        peer: options.root.join("integration/peer").canonicalize()?,
        scratch: options.scratch.canonicalize()?,
        registry: registry.clone(),
    };
    let mut circumstances = Circumstances::at_start(&setup, &options.root);
    let has_peers = !options.klamm_only && options.baseline.is_none();
    if !has_peers {
        circumstances = circumstances.without_kafka();
    }
    let allowed = selected.iter().filter(|workload| has_peers && check_open_files(workload).is_ok());
    let floors =
        Floors::of_run(allowed.filter_map(|workload| workload.floor()), &setup.scratch, &mut journal)?;
    eprint!("{floors}");
    let mut runner = Runner::new(setup, options.scale(), journal, options.profiler.clone());
    let mut outcomes = Vec::new();
    for (at, workload) in selected.iter().enumerate() {
        eprintln!("[{}/{}] {}: {}", at + 1, selected.len(), workload.name, workload.what);
        let outcome = runner.run(workload);
        eprint!("{}", report::progress(&outcome));
        outcomes.push(outcome);
    }
    let mut notes = std::mem::take(&mut runner.notes);
    for name in [DROPPED_BY, DISK_SPEED] {
        notes.extend(runner.journal.fact(name).map(|value| (name, value.to_owned())));
    }
    notes.extend(options.resume.then(|| ("resumed", "yes, with the same binary".to_owned())));
    circumstances.at_end(runner.took(), notes);
    let report = Report { outcomes: &outcomes, circumstances: &circumstances, floors: &floors };
    if let Some(baseline) = &options.baseline {
        let text = report.against(baseline);
        return fs::write(&options.report, &text).map(|()| text);
    }
    report.write(&options.report, &options.scratch)?;
    Ok(report.text() + &report.figures())
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Arguments {
        #[command(flatten)]
        options: Options,
    }

    fn options(words: &[&str]) -> Options {
        Arguments::parse_from(["bench", "--report", "-"].iter().chain(words)).options
    }

    #[test]
    fn every_name_must_select_a_workload() {
        let count =
            |only| options(&["--klamm", "-", "--only", only]).selected().map(|selected| selected.len());
        assert_eq!(count("start,slow").expect("a name and a prefix"), 2);
        for (only, unknown) in [("start,typo", "\"typo\""), ("start,", "\"\"")] {
            let error = count(only).expect_err(only).to_string();
            assert!(error.starts_with(&format!("no workload {unknown}")), "{error}");
        }
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_dynamic_binary_must_be_one_and_be_used() {
        let checked = |dynamic, only| {
            let options = options(&["--klamm", "-", "--dynamic", dynamic, "--only", only]);
            options.dynamic(&options.selected().expect("workloads")).map_err(|error| error.to_string())
        };
        let manifest = concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml");
        assert!(checked("/bin/sh", "start,slow").is_ok_and(|binary| binary.is_some()));
        assert!(checked("/bin/sh", "start").is_err_and(|error| error.starts_with("only slow-disk")));
        assert!(checked(manifest, "slow").is_err_and(|error| error.contains("not a dynamically linked")));
    }

    #[test]
    fn another_dynamic_binary_repeats_only_its_workload() {
        let directory = std::env::temp_dir().join(format!("resume-{}", uuid::Uuid::new_v4().simple()));
        fs::create_dir(&directory).expect("a directory");
        let path = |name: &str| directory.join(name).display().to_string();
        let (klamm, dynamic, scratch) = (path("klamm"), path("dynamic"), path(""));
        let words = ["--klamm", &klamm, "--dynamic", &dynamic, "--scratch", &scratch];
        for binary in [&klamm, &dynamic] {
            fs::write(binary, "old").expect("a file");
        }
        let mut journal = options(&words).journal().expect("a new run");
        let workloads = ["start", "slow-disk"];
        let round = [Some([(figure::Figure::MbPerS, 1.0)].into()), None, None];
        for workload in workloads {
            journal.add(workload, 0, &round).expect("a round");
        }
        let resumed = Options { resume: true, ..options(&words) };
        let kept =
            || resumed.journal().map(|journal| workloads.map(|name| journal.round(name, 0).is_some())).ok();
        assert_eq!(kept(), Some([true, true]));
        fs::write(&dynamic, "new").expect("a file");
        assert_eq!(kept(), Some([true, false]));
        resumed.journal().expect("the run").add("slow-disk", 0, &round).expect("a round");
        let without = Options { dynamic: None, resume: true, ..options(&words) }.journal().expect("the run");
        assert_eq!(workloads.map(|name| without.round(name, 0).is_some()), [true, false]);
        fs::write(&klamm, "new").expect("a file");
        assert_eq!(kept(), None);
        fs::remove_dir_all(directory).expect("its removal");
    }
}
