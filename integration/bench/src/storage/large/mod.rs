//! Costs of one node as its store grows to a terabyte, on a machine that has no such disk.
//!
//! The store is on a tmpfs, and the values of its blob files are discarded. So its files, keys and metadata are those of
//! a large store, but old records cannot be read.

mod blob_files;
mod report;

use std::fs;
use std::io;
use std::path::PathBuf;
use std::thread;
use std::time::{Duration, Instant};

use clap::Args;
use integration::disk::{Disk, NO_MOUNT};

use super::watch::Watch;
use super::{MB, PROPERTIES};
use crate::compare::report::Circumstances;
use crate::load::produce::Produce;
use crate::load::{Limit, Shown, approximate, ended};
use crate::process::{self, Memory};
use crate::server::{Kind, Registry, Server, Setup};
use crate::topic::Topic;
use blob_files::BlobFiles;

const GB: u64 = 1_000 * MB;
/// Nominal size of the tmpfs.
const DISK_BYTES: u64 = 4_000 * GB;
const PARTITIONS: i32 = 12;
/// The scrub would find the discarded values.
const NO_SCRUB: &str = "klamm.log.scrub.interval.ms=0";
/// Sizes at which the store is measured, in percent of its final size. Each adds a minute of waiting for a quiet store.
const STEP_PERCENTS: [u64; 6] = [5, 20, 40, 60, 80, 100];
/// Bytes that each step writes to the topic with retention, unless the first step is smaller.
const EXPIRING_BYTES_MAX: u64 = 3 * GB;
/// Retention keeps this fraction of them: 1/5.
const RETAINED_PART: u64 = 5;
/// Time for which the idle broker is measured.
const IDLE: Duration = Duration::from_secs(10);
/// Pause between two passes over the blob files.
const PUNCH_INTERVAL: Duration = Duration::from_secs(1);
/// Time limit of a load.
const LOAD_SECONDS: f64 = 86_400.0;
/// Time limit for deleting all files.
const DELETION_PATIENCE: Duration = Duration::from_secs(600);
/// Size of the blob files below which the deletion is complete.
const EMPTY_BYTES: u64 = 64 * MB;

/// Options of `bench large-store`.
#[derive(Debug, Args)]
pub struct LargeStoreOptions {
    /// klamm's release binary
    #[arg(long, env = "KLAMM_BIN", value_name = "FILE")]
    klamm: PathBuf,
    /// Root directory of the clone
    #[arg(long, default_value = ".", value_name = "DIR")]
    root: PathBuf,
    /// Directory for the broker's log
    #[arg(long, default_value = "target/bench", value_name = "DIR")]
    scratch: PathBuf,
    /// Path of the report, which is also printed
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
    /// Final size of the store, in gigabytes
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(1..=1_000))]
    gb: u64,
    /// Sizes of a batch, in kilobytes. Each gets its own store
    #[arg(long, value_delimiter = ',', default_value = "1000,16", value_name = "KB")]
    #[arg(value_parser = clap::value_parser!(u16).range(2..=1_000))]
    batches: Vec<u16>,
    /// Gigabytes of memory that the tmpfs may take before the run fails
    #[arg(long, default_value_t = 12, value_name = "GB", value_parser = clap::value_parser!(u64).range(1..=4_000))]
    memory_gb: u64,
}

impl LargeStoreOptions {
    /// Size of the store after each step.
    fn step_sizes(&self) -> [u64; STEP_PERCENTS.len()] {
        STEP_PERCENTS.map(|percent| self.gb * GB * percent / 100)
    }
}

/// Cost of a load, with the flushes, compactions and deletions after it.
#[derive(Clone, Copy, Debug)]
struct WriteCost {
    cpu_s_per_gb: f64,
    mb_per_s: f64,
}

/// Figures of one size of the store.
#[derive(Clone, Copy, Debug)]
struct Step {
    stored_bytes: u64,
    blob_files: usize,
    filling: WriteCost,
    with_retention: WriteCost,
    idle_cores: f64,
    memory: Memory,
    stop: Duration,
    start: Duration,
    start_after_kill: Duration,
}

/// Cost of deleting all topics, until their files are gone.
#[derive(Clone, Copy, Debug)]
struct Deletion {
    duration: Duration,
    cpu_s: f64,
}

/// All figures of one size of batches.
#[derive(Debug)]
struct Series {
    batch_kb: u16,
    steps: Vec<Step>,
    /// Or the error that has ended the series.
    deletion: io::Result<Deletion>,
}

/// A broker whose store grows in steps.
struct GrowingStore {
    server: Server,
    disk: Disk,
    blob_files: BlobFiles,
    produce: Produce,
    /// Keeps all records, whose values are discarded.
    kept: Topic,
    /// Has retention. Its files stay intact, as the store rewrites some of them.
    expiring: Topic,
    /// Bytes that each step writes to `expiring`.
    expiring_bytes: u64,
    memory_bytes_max: u64,
    stored_bytes: u64,
}

impl GrowingStore {
    fn start(setup: &Setup, options: &LargeStoreOptions, batch_kb: u16) -> io::Result<Self> {
        let disk = Disk::mount(DISK_BYTES).ok_or_else(|| io::Error::other(NO_MOUNT))?;
        let mut server = Server::new(Kind::Klamm, setup)?
            .with_data(disk.path().join("data"))
            .with_properties(&PROPERTIES)
            .with_properties(&[NO_SCRUB]);
        server.start()?;

        let expiring_bytes = options.step_sizes()[0].min(EXPIRING_BYTES_MAX);
        let retained = expiring_bytes / RETAINED_PART / u64::from(PARTITIONS.unsigned_abs());
        let retention = retained.to_string();
        let segment = (retained / 2).max(1 << 20).to_string();
        let configs = [("retention.bytes", retention.as_str()), ("segment.bytes", segment.as_str())];
        let kept = Topic::create(&server.bootstrap(), "kept", PARTITIONS, &[])?;
        let expiring = Topic::create(&server.bootstrap(), "expiring", PARTITIONS, &configs)?;

        Ok(Self {
            blob_files: BlobFiles::new(server.data().join("store")),
            server,
            disk,
            produce: Produce { batch_bytes: usize::from(batch_kb) * 1_000, ..Produce::USUAL },
            kept,
            expiring,
            expiring_bytes,
            memory_bytes_max: options.memory_gb * GB,
            stored_bytes: 0,
        })
    }

    fn step(&mut self, size: u64) -> io::Result<Step> {
        // Flushes the metadata log, so that it shares no file with values that are discarded.
        Watch::new(&self.server)?.until_quiet()?;
        let filling = self.fill_to(size)?;
        let with_retention = self.write_with_retention()?;

        let cpu_before = self.cpu_s()?;
        thread::sleep(IDLE);
        let idle_cores = (self.cpu_s()? - cpu_before) / IDLE.as_secs_f64();
        let memory = process::memory(self.server.broker()?.pid());

        let stopping = Instant::now();
        self.server.stop()?;
        let stop = stopping.elapsed();
        let start = self.server.start()?;
        self.server.kill();
        let start_after_kill = self.server.start()?;

        self.check_log()?;
        Ok(Step {
            stored_bytes: self.stored_bytes,
            blob_files: self.blob_files.list()?.len(),
            filling,
            with_retention,
            idle_cores,
            memory,
            stop,
            start,
            start_after_kill,
        })
    }

    /// Fills the store up to this size, and discards the new values meanwhile.
    fn fill_to(&mut self, size: u64) -> io::Result<WriteCost> {
        let cpu_before = self.cpu_s()?;
        let broker = self.server.broker()?;
        let limit = Limit::new(LOAD_SECONDS, size.saturating_sub(self.stored_bytes));
        self.blob_files.spare_existing()?;

        let produce = self.produce;
        let kept = self.kept.clone();
        let shown = thread::scope(|scope| {
            let load = scope.spawn(|| produce.run(&broker, &kept, || &limit));
            let mut discarded = Ok(());
            while discarded.is_ok() && !load.is_finished() {
                thread::sleep(PUNCH_INTERVAL);
                discarded = self.discard_values();
            }
            limit.stop();
            let shown = ended(load.join());
            discarded.and(shown)
        })?;

        let cost = self.cost_since(cpu_before, &shown)?;
        self.discard_values()?;
        self.stored_bytes += shown.value_bytes;
        Ok(cost)
    }

    fn discard_values(&mut self) -> io::Result<()> {
        self.blob_files.punch_new()?;
        let used_bytes = DISK_BYTES.saturating_sub(self.disk.free_bytes());
        if used_bytes > self.memory_bytes_max {
            let text =
                format!("the tmpfs takes {} MB of memory: raise --memory-gb, or lower --gb", used_bytes / MB);
            return Err(io::Error::other(text));
        }
        Ok(())
    }

    fn write_with_retention(&self) -> io::Result<WriteCost> {
        let cpu_before = self.cpu_s()?;
        let limit = Limit::new(LOAD_SECONDS, self.expiring_bytes);
        let shown = self.produce.run(&self.server.broker()?, &self.expiring, || limit)?;
        self.expiring.verify_retention(&self.server.bootstrap())?;
        self.cost_since(cpu_before, &shown)
    }

    /// Waits for the work that a load has left.
    fn cost_since(&self, cpu_before: f64, shown: &Shown) -> io::Result<WriteCost> {
        Watch::new(&self.server)?.until_quiet()?;
        let cpu_s = self.cpu_s()? - cpu_before;
        Ok(WriteCost {
            cpu_s_per_gb: cpu_s / approximate(shown.value_bytes) * 1e9,
            mb_per_s: shown.mb_per_s(),
        })
    }

    fn cpu_s(&self) -> io::Result<f64> {
        Ok(process::usage(self.server.broker()?.pid())?.cpu_s)
    }

    /// A broker that has read a discarded value stops some of its work, which would flatter the figures.
    fn check_log(&self) -> io::Result<()> {
        let log = fs::read_to_string(self.server.directory().join("log"))?;
        match log.lines().find(|line| line.contains(" ERROR ") || line.contains("corrupt")) {
            Some(line) => Err(io::Error::other(format!("the broker has logged: {line}"))),
            None => Ok(()),
        }
    }

    fn delete_all(&self) -> io::Result<Deletion> {
        let cpu_before = self.cpu_s()?;
        let start = Instant::now();
        self.kept.delete(&self.server.bootstrap())?;
        self.expiring.delete(&self.server.bootstrap())?;

        loop {
            let files = self.blob_files.list()?.into_values();
            let bytes: u64 = files.filter_map(|path| path.metadata().ok()).map(|file| file.len()).sum();
            if bytes <= EMPTY_BYTES {
                return Ok(Deletion { duration: start.elapsed(), cpu_s: self.cpu_s()? - cpu_before });
            }
            if start.elapsed() > DELETION_PATIENCE {
                let text = format!("{} MB of deleted records remain after {DELETION_PATIENCE:?}", bytes / MB);
                return Err(io::Error::other(text));
            }
            thread::sleep(PUNCH_INTERVAL);
        }
    }
}

fn measure(
    setup: &Setup,
    options: &LargeStoreOptions,
    batch_kb: u16,
    steps: &mut Vec<Step>,
) -> io::Result<Deletion> {
    let mut store = GrowingStore::start(setup, options, batch_kb)?;
    for size in options.step_sizes() {
        let step = store.step(size)?;
        eprintln!("batches of {batch_kb} KB: {}", report::row(&step, steps.first().unwrap_or(&step)));
        steps.push(step);
    }
    store.delete_all()
}

/// Measures a store for each size of batches, and writes the report. Returns its text.
///
/// # Errors
/// If there is no binary, or the report cannot be written. Failed measurements are listed in the report.
pub fn large_store(options: &LargeStoreOptions, registry: &Registry) -> io::Result<String> {
    let setup = Setup::of_klamm(&options.klamm, &options.root, &options.scratch, registry)?;
    let mut circumstances = Circumstances::at_start(&setup, &options.root).without_kafka().without_disk();
    let start = Instant::now();

    let mut all = Vec::new();
    for &batch_kb in &options.batches {
        let mut steps = Vec::new();
        let deletion = measure(&setup, options, batch_kb, &mut steps);
        all.push(Series { batch_kb, steps, deletion });
    }

    circumstances.at_end(start.elapsed(), Vec::new());
    let text = report::document(&circumstances.list(), &all);
    if let Some(path) = &options.report {
        fs::write(path, &text)?;
    }
    Ok(text)
}
