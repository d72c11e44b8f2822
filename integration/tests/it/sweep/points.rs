//! Selects points of a sweep, runs them in parallel, and reports all that fail.

use std::collections::BTreeMap;
use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use integration::report;
use tempfile::TempDir;

/// Time limit for anything that klamm has to do. Generous, as many brokers run at the same time.
pub const PATIENCE: Duration = Duration::from_secs(120);
/// Longer than that of [`integration::until`], as dozens of threads poll.
const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// Calls `ask` until it succeeds. Panics with its last error after [`PATIENCE`].
pub fn poll<T>(mut ask: impl FnMut() -> Result<T, String>) -> T {
    let end = Instant::now() + PATIENCE;
    loop {
        match ask() {
            Ok(answer) => return answer,
            Err(problem) => assert!(Instant::now() < end, "after {PATIENCE:?}: {problem}"),
        }
        thread::sleep(POLL_INTERVAL);
    }
}

/// Waits until `is_reached` returns true.
pub fn wait_for(what: &str, mut is_reached: impl FnMut() -> bool) {
    poll(|| if is_reached() { Ok(()) } else { Err(format!("still waiting for {what}")) });
}

/// One fault of a sweep.
pub struct Point<F> {
    pub name: String,
    pub fault: F,
    /// True if every sample has it, because it once lost data.
    pub is_regression: bool,
}

/// Enumerated faults.
pub struct Sweep<F> {
    pub name: String,
    pub points: Vec<Point<F>>,
    /// Number of points in `make test`, beside the regressions.
    pub sample: usize,
    /// Points that run at the same time, per core. More than one where they wait for timers.
    pub per_core: usize,
}

/// FNV-1a. The sample depends on names only, so it stays when other points come and go.
fn rank(name: &str) -> u64 {
    let hash = name.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    });
    hash.wrapping_mul(0x9E37_79B9_7F4A_7C15)
}

impl<F: Sync> Sweep<F> {
    fn selected(&self) -> Vec<&Point<F>> {
        let mut points: Vec<_> = self.points.iter().collect();
        points.sort_by_key(|point| (!point.is_regression, rank(&point.name)));
        match std::env::var("KLAMM_SWEEP").as_deref() {
            Ok("all") => {}
            Ok("") | Err(_) => {
                points.truncate(self.sample + points.iter().filter(|point| point.is_regression).count());
            }
            Ok(part) => points.retain(|point| point.name.contains(part)),
        }
        points
    }

    /// Runs the selected points, each in an empty directory. `run` panics or returns a name for the outcome. Returns how
    /// often each outcome occurred.
    pub fn run(&self, run: impl Fn(&F, &Path) -> &'static str + Sync) -> BTreeMap<&'static str, usize> {
        let (points, next, began) = (self.selected(), AtomicUsize::new(0), Instant::now());
        let outcomes = Mutex::new(BTreeMap::new());
        let work = || {
            while let Some(point) = points.get(next.fetch_add(1, Ordering::Relaxed)) {
                let scratch = TempDir::with_prefix("sweep-").expect("a temporary directory");
                let outcome = catch_unwind(AssertUnwindSafe(|| run(&point.fault, scratch.path())));
                let outcome = outcome.unwrap_or_else(|panic| {
                    let text = panic.downcast_ref::<String>().map(String::as_str);
                    let text = text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or_default();
                    let line = format!("{}: {}: {text}", self.name, point.name);
                    let kept = scratch.keep();
                    fs::write(kept.join("failure"), &line).expect("a file");
                    report(&format!("FAILED {line} (see {})", kept.display()));
                    FAILED
                });
                *outcomes.lock().expect("no panic with the lock").entry(outcome).or_insert(0) += 1;
            }
        };
        let cores = thread::available_parallelism().map_or(1, usize::from);
        thread::scope(|scope| (0..cores * self.per_core).for_each(|_| drop(scope.spawn(work))));
        let outcomes = outcomes.into_inner().expect("no panic with the lock");
        let counts: Vec<_> = outcomes.iter().map(|(outcome, count)| format!("{count} {outcome}")).collect();
        let (name, all, seconds) = (&self.name, self.points.len(), began.elapsed().as_secs());
        report(&format!(
            "sweep: {name}: {} of {all} points in {seconds} s: {}",
            points.len(),
            counts.join(", ")
        ));
        assert!(!outcomes.contains_key(FAILED), "{name}: repeat a failed point with KLAMM_SWEEP='its name'");
        outcomes
    }
}

const FAILED: &str = "failed";
