//! What a running script says on standard error: events, waits, and on a terminal a line with its progress.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IsTerminal as _, Write as _};
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tokio::time::{sleep, timeout};

use klamm_base::text::counted;
use klamm_base::text::printable;

/// A shorter wait is not worth a line.
pub const REPORT_DELAY: Duration = Duration::from_secs(3);
pub const BROKER_SILENT: &str = "a broker does not answer";
/// Interval at which a wait is reported again.
const REMINDER: Duration = Duration::from_secs(30);
const RETRY_PAUSE: Duration = Duration::from_millis(500);
const PROGRESS_INTERVAL: Duration = Duration::from_millis(250);
/// Warnings may quote records, so there can be any number of different ones.
const WARNINGS_MAX: usize = 100;
const ERASE_LINE: &str = "\r\x1b[K";

#[derive(Debug, Default)]
pub struct RecordCounts {
    pub read: u64,
    pub written: u64,
    /// By reason.
    pub skipped: BTreeMap<&'static str, u64>,
}

impl RecordCounts {
    pub fn skipped_total(&self) -> u64 {
        self.skipped.values().sum()
    }
}

#[derive(Default)]
struct Console {
    is_terminal: bool,
    has_progress_line: bool,
    progress_at: Option<Instant>,
    waiting_at: Option<Instant>,
    warnings: BTreeSet<String>,
    counts: RecordCounts,
}

impl Console {
    fn erase_progress(&mut self) {
        if std::mem::take(&mut self.has_progress_line) {
            write_error(ERASE_LINE);
        }
    }

    fn say(&mut self, line: &str) {
        self.erase_progress();
        write_error(&format!("{}\n", printable(line)));
    }
}

/// The work continues if nobody reads standard error.
fn write_error(text: &str) {
    let _ = io::stderr().write_all(text.as_bytes());
}

#[derive(Clone)]
pub struct StatusReporter(Arc<Mutex<Console>>);

impl StatusReporter {
    pub fn new() -> Self {
        Self(Arc::new(Mutex::new(Console { is_terminal: io::stderr().is_terminal(), ..Console::default() })))
    }

    fn console(&self) -> MutexGuard<'_, Console> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn say(&self, line: &str) {
        self.console().say(line);
    }

    /// Prints only the first warning about a subject.
    pub fn warn_once(&self, subject: &str, text: impl FnOnce() -> String) {
        let mut console = self.console();
        if console.warnings.len() < WARNINGS_MAX && !console.warnings.contains(subject) {
            console.warnings.insert(subject.to_owned());
            console.say(&format!("Warning: {}", text()));
        }
    }

    pub fn report_wait(&self, reason: &str) {
        let mut console = self.console();
        if console.waiting_at.is_none_or(|at| at.elapsed() >= REMINDER) {
            console.waiting_at = Some(Instant::now());
            console.say(&format!("Waiting: {reason}"));
        }
    }

    pub fn end_wait(&self) {
        let mut console = self.console();
        if console.waiting_at.take().is_some() {
            console.say("Continuing.");
        }
    }

    /// Reports a failure, and pauses before the next attempt.
    pub async fn pause_for(&self, reason: &str) {
        self.report_wait(reason);
        sleep(RETRY_PAUSE).await;
    }

    /// Awaits some work, and reports a wait if it is slow.
    pub async fn watch<T>(&self, reason: &str, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        loop {
            match timeout(REPORT_DELAY, &mut work).await {
                Ok(result) => return result,
                Err(_) => self.report_wait(reason),
            }
        }
    }

    pub fn add(&self, counts: RecordCounts) {
        let total = &mut self.console().counts;
        total.read += counts.read;
        total.written += counts.written;
        for (reason, count) in counts.skipped {
            *total.skipped.entry(reason).or_default() += count;
        }
    }

    /// `lag` is the number of offsets that are still to be read.
    pub fn show_progress(&self, lag: impl FnOnce() -> u64) {
        let mut console = self.console();
        if !console.is_terminal || console.progress_at.is_some_and(|at| at.elapsed() < PROGRESS_INTERVAL) {
            return;
        }

        let RecordCounts { read, written, .. } = console.counts;
        let skipped = console.counts.skipped_total();
        write_error(&format!("{ERASE_LINE}read {read}, written {written}, skipped {skipped}, lag {}", lag()));
        console.has_progress_line = true;
        console.progress_at = Some(Instant::now());
    }

    /// Frees space for rows on the same terminal.
    pub fn erase_progress(&self) {
        self.console().erase_progress();
    }

    /// Prints the counts of this process.
    pub fn summarize(&self, writes: bool) {
        let mut console = self.console();
        let counts = &console.counts;

        let mut line = format!("Read {}", counted(counts.read, "record"));
        if writes {
            line += &format!(", wrote {}", counts.written);
        }
        line += &format!(", skipped {}", counts.skipped_total());
        if !counts.skipped.is_empty() {
            let reasons: Vec<_> =
                counts.skipped.iter().map(|(reason, count)| format!("{reason}: {count}")).collect();
            line += &format!(" ({})", reasons.join(", "));
        }
        console.say(&line);
    }
}
