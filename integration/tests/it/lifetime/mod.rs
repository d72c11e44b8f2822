//! Whole lives of random clusters, seen only through public interfaces.
//!
//! A seed chooses a [`setup`] and a number of [`step`]s. In each, the [`operator`] works while faults are active, and then
//! the cluster must become [`health`]y and agree with the [`model`]. Some steps are a [`mishap`] instead. [`monitoring`]
//! must tell the truth throughout, and no fault may strand the [`residents`]. A life may end in a [`deletion`] and a
//! [`disaster`].
//!
//! Each life runs in a process of its own, in network, mount and PID namespaces. `README.md` has the variables.

mod client;
mod coordinators;
mod deletion;
mod disaster;
mod full_disks;
mod health;
mod life;
mod mishap;
mod model;
mod monitoring;
mod operator;
mod records;
mod residents;
mod setup;
mod step;
mod wrong_input;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use std::time::{Duration, Instant};
use std::{env, thread};

use integration::chance::{self, variable};
use integration::cluster::network;
use integration::report;
use setup::Setup;

const STEPS: u64 = 15;
/// The life that CI runs, in about three minutes.
const CI_SEED: u64 = 63_364;
const CI_STEPS: u64 = 6;
/// Total duration of lives from which everything has to occur.
const LONG: Duration = Duration::from_secs(3 * 3600);
/// Variables of a life's process.
const LIFE: &str = "KLAMM_LIFETIME_SEED";
const PREVIOUS_MAIN: &str = "KLAMM_LIFETIME_PREVIOUS_MAIN";
const SELECTED: &str = "KLAMM_LIFETIME_STEPS";

struct Outcome {
    is_ok: bool,
    schedule: String,
    directory: PathBuf,
    time: Duration,
}

fn selected_steps() -> Vec<u64> {
    let list = env::var(SELECTED).ok().filter(|list| !list.is_empty());
    let parse = |number: &str| number.parse().expect("STEPS is a list of numbers, such as 1,4,7");
    let is_ci = variable("KLAMM_LIFETIME_MINUTES").or(variable("KLAMM_SEED")).is_none();
    let last = if is_ci { CI_STEPS } else { STEPS };
    list.map_or_else(|| (1..=last).collect(), |list| list.split(',').map(parse).collect())
}

fn list(steps: &[u64]) -> String {
    steps.iter().map(u64::to_string).collect::<Vec<_>>().join(",")
}

/// Command that runs as root, which loop devices need.
fn privileged(program: &str) -> Command {
    if network::is_privileged() {
        return Command::new(program);
    }
    let mut sudo = Command::new("sudo");
    sudo.args(["--non-interactive", "--preserve-env", program]);
    sudo
}

/// Runs one life. Its files are kept if it fails.
fn run(test: &str, seed: u64, steps: &[u64]) -> Outcome {
    let root = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("test-logs").join("lifetime");
    fs::create_dir_all(&root).expect("a directory for the logs");
    let directory =
        tempfile::Builder::new().prefix(&format!("{seed}-")).tempdir_in(root).expect("a directory").keep();
    let output = File::create(directory.join("schedule")).expect("a file");
    let mut command = privileged("env");
    command.arg(format!("TMPDIR={}", directory.display())).args([
        "unshare",
        "--pid",
        "--kill-child",
        "--mount-proc",
    ]);
    network::isolate(&mut command, test, &directory.join("started"))
        .env(LIFE, seed.to_string())
        .env(SELECTED, list(steps));
    if Setup::of(seed).upgrades {
        command.env(PREVIOUS_MAIN, crate::release_upgrade::previous_main_binary());
    }
    let began = Instant::now();
    let status = command.stdout(output.try_clone().expect("a second handle")).stderr(output).status();
    let is_ok = status.expect("a life can be started").success() && directory.join("started").exists();
    let schedule = fs::read_to_string(directory.join("schedule")).expect("the schedule");
    if is_ok {
        privileged("rm").arg("-r").arg(&directory).status().expect("rm can be started");
    }
    Outcome { is_ok, schedule, directory, time: began.elapsed() }
}

/// Drops every step without which the life still fails.
fn shorten(test: &str, seed: u64, steps: &mut Vec<u64>, failed: &mut Outcome) {
    for step in steps.clone() {
        let fewer: Vec<u64> = steps.iter().copied().filter(|other| *other != step).collect();
        if let Some(outcome) =
            (!fewer.is_empty()).then(|| run(test, seed, &fewer)).filter(|outcome| !outcome.is_ok)
        {
            (*steps, *failed) = (fewer, outcome);
        }
    }
}

fn run_and_report(test: &str, seed: u64) -> Outcome {
    let mut steps = selected_steps();
    let mut outcome = run(test, seed, &steps);
    if outcome.is_ok {
        report(&format!("seed {seed} passed in {} s", outcome.time.as_secs()));
    } else {
        steps.truncate(life::events(&outcome.schedule).filter(|name| *name == "Step").count().max(1));
        if variable("KLAMM_LIFETIME_SHORTEN").is_some() {
            shorten(test, seed, &mut steps, &mut outcome);
        }
        let faults = setup::selected_faults().map(|list| format!(" FAULTS={list}")).unwrap_or_default();
        let (schedule, logs, steps) = (&outcome.schedule, outcome.directory.display(), list(&steps));
        report(&format!(
            "{schedule}seed {seed} FAILED. Logs: {logs}. Replay: make lifetime SEED={seed} STEPS={steps}{faults}"
        ));
    }
    outcome
}

fn seeds() -> Box<dyn Iterator<Item = u64> + Send> {
    const MINUTES: &str = "KLAMM_LIFETIME_MINUTES";
    let Some(minutes) = variable(MINUTES) else {
        return Box::new([variable("KLAMM_SEED").unwrap_or(CI_SEED)].into_iter());
    };
    let (first, began) = (chance::seed(MINUTES), Instant::now());
    Box::new((first..).take_while(move |seed| *seed == first || began.elapsed().as_secs() < minutes * 60))
}

fn search() {
    let (test, seeds) = (network::current_test(), Mutex::new(seeds()));
    let next = || seeds.lock().expect("the seeds").next();
    let outcomes: Vec<Outcome> = thread::scope(|scope| {
        let job = |_| {
            scope.spawn(|| {
                std::iter::from_fn(next).map(|seed| run_and_report(&test, seed)).collect::<Vec<_>>()
            })
        };
        let jobs: Vec<_> = (0..variable("KLAMM_LIFETIME_JOBS").unwrap_or(1).max(1)).map(job).collect();
        jobs.into_iter().flat_map(|job| job.join().expect("a job failed; see above")).collect()
    });
    let mut counts: BTreeMap<String, u32> = life::all_events().map(|name| (name, 0)).collect();
    for name in outcomes.iter().flat_map(|outcome| life::events(&outcome.schedule)) {
        *counts.entry(name.to_owned()).or_default() += 1;
    }
    let time: Duration = outcomes.iter().map(|outcome| outcome.time).sum();
    let failed = outcomes.iter().filter(|outcome| !outcome.is_ok).count();
    let summary: Vec<String> = counts.iter().map(|(name, count)| format!("{name} {count}")).collect();
    report(&format!(
        "{}\n{} lives of {} minutes in total, {failed} failed",
        summary.join(", "),
        outcomes.len(),
        time.as_secs() / 60
    ));
    assert_eq!(failed, 0, "failed lives");
    counts.retain(|_, count| *count == 0);
    assert!(
        time < LONG || setup::selected_faults().is_some() || counts.is_empty(),
        "never reached: {:?}",
        counts.keys()
    );
}

#[test]
fn random_clusters_stay_safe_and_live() {
    match variable(LIFE).filter(|_| network::run_isolated()) {
        Some(seed) => life::live(seed, &selected_steps(), env::var_os(PREVIOUS_MAIN).map(PathBuf::from)),
        None => search(),
    }
}

/// A new choice changes what a seed stands for. Building the previous main would take too long for every change.
#[test]
fn the_life_of_ci_is_monitored_and_needs_no_previous_main() {
    let setup = Setup::of(CI_SEED);
    assert!(
        matches!(setup, Setup { brokers: 3, as_printed: true, monitored: true, upgrades: false, .. }),
        "{setup:?}"
    );
}
