//! Loads under which a broker is measured.

pub mod consume;
pub mod group;
pub mod groups;
pub mod java;
pub mod latency;
pub mod produce;
pub mod requests;
pub mod share;
pub mod transactions;

use std::fmt;
use std::io;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use crate::process::{Meter, Used};
use crate::server::finished;
use crate::stats::Percentiles;

/// Time that is measured after a load, to include deferred work of the broker.
const SETTLE: Duration = Duration::from_secs(1);
/// Time for a profiler to attach, and time limit for it to write its file.
const PROFILER_START: Duration = Duration::from_secs(1);
const PROFILER_PATIENCE: Duration = Duration::from_secs(120);

/// Broker under load: one node or a cluster.
#[derive(Clone, Debug)]
pub struct Broker {
    /// Address of a node.
    pub bootstrap: String,
    /// Process ids of all nodes.
    pub pids: Vec<u32>,
    /// Shell command that runs during a measurement, until SIGINT. The process ids are its last argument.
    pub profiler: Option<String>,
}

impl Broker {
    /// A broker that is not profiled.
    #[must_use]
    pub fn new(bootstrap: String, pids: Vec<u32>) -> Self {
        Self { bootstrap, pids, profiler: None }
    }

    /// Process id of the first node.
    #[must_use]
    pub fn pid(&self) -> u32 {
        self.pids[0]
    }

    fn start_profiler(&self) -> io::Result<Option<Child>> {
        let Some(command) = &self.profiler else { return Ok(None) };
        let pids: Vec<_> = self.pids.iter().map(u32::to_string).collect();
        let command = format!("exec {command} {}", pids.join(","));
        let mut profiler = Command::new("sh").args(["-c", &command]).stdin(Stdio::null()).spawn()?;
        thread::sleep(PROFILER_START);
        match profiler.try_wait()? {
            Some(status) => Err(io::Error::other(format!("the profiler ended before the load: {status}"))),
            None => Ok(Some(profiler)),
        }
    }
}

/// Time and size limit of a load. The first one reached ends it.
#[derive(Debug)]
pub struct Limit {
    end: Instant,
    bytes_left: AtomicU64,
    stopped: AtomicBool,
}

impl Limit {
    /// Ends after this time or this many bytes of values.
    #[must_use]
    pub fn new(seconds: f64, bytes: u64) -> Self {
        Self {
            end: Instant::now() + Duration::from_secs_f64(seconds),
            bytes_left: AtomicU64::new(bytes),
            stopped: AtomicBool::new(false),
        }
    }

    /// Ends the load immediately.
    pub fn stop(&self) {
        self.stopped.store(true, Ordering::Relaxed);
    }

    /// Reserves bytes of the size limit. Returns false if the load is to end.
    pub fn take(&self, bytes: u64) -> bool {
        let left = |left: u64| (left > 0).then(|| left.saturating_sub(bytes));
        !self.is_over() && self.bytes_left.try_update(Ordering::Relaxed, Ordering::Relaxed, left).is_ok()
    }

    /// True if the load is to end.
    #[must_use]
    pub fn is_over(&self) -> bool {
        self.stopped.load(Ordering::Relaxed) || Instant::now() >= self.end
    }
}

/// Result of a load.
#[derive(Clone, Copy, Debug, Default)]
pub struct Shown {
    /// Duration of the load.
    pub seconds: f64,
    /// Used resources, including [`SETTLE`] after the load.
    pub used: Used,
    /// Bytes of record values.
    pub value_bytes: u64,
    /// Bytes of record batches. Smaller than the values if they are compressed.
    pub batch_bytes: u64,
    /// Records.
    pub records: u64,
    /// Requests.
    pub requests: u64,
    /// Time from request to response.
    pub ack: Option<Percentiles>,
    /// Time from when a record was due until a consumer has it.
    pub end_to_end: Option<Percentiles>,
    /// Delay of the load generator's own wake-ups.
    pub lag: Option<Percentiles>,
}

/// Runs a load and measures the broker.
///
/// # Errors
/// If the load fails, or the broker exits.
pub fn measure(broker: &Broker, load: impl FnOnce() -> io::Result<Shown>) -> io::Result<Shown> {
    let profiler = broker.start_profiler()?;
    let shown = metered(broker, load);
    if let Some(mut profiler) = profiler {
        integration::signal("INT", profiler.id());
        finished(&mut profiler, PROFILER_PATIENCE)?;
    }
    shown
}

fn metered(broker: &Broker, load: impl FnOnce() -> io::Result<Shown>) -> io::Result<Shown> {
    let meter = Meter::start(&broker.pids)?;
    let mut shown = load()?;
    let at_end = meter.read()?;
    thread::sleep(SETTLE);
    let settled = meter.read()?;
    if shown.seconds == 0.0 {
        shown.seconds = at_end.seconds;
    }
    // CPU of the client and of other processes is that of the load only, as the client is idle afterwards.
    shown.used = Used {
        client_cpu_s: at_end.client_cpu_s,
        other_cores: at_end.other_cores,
        seconds: at_end.seconds,
        ..settled
    };
    Ok(shown)
}

impl Shown {
    /// Broker CPU-seconds per 10⁹ bytes of values.
    #[must_use]
    pub fn cpu_per_gb(&self) -> f64 {
        self.used.broker_cpu_s / (per(self.value_bytes) / 1e9)
    }

    /// Broker CPU-microseconds per request.
    #[must_use]
    pub fn cpu_us_per_request(&self) -> f64 {
        self.used.broker_cpu_s * 1e6 / per(self.requests)
    }

    /// Broker CPU-microseconds per record.
    #[must_use]
    pub fn cpu_us_per_record(&self) -> f64 {
        self.used.broker_cpu_s * 1e6 / per(self.records)
    }

    /// Megabytes (10⁶) of values per second.
    #[must_use]
    pub fn mb_per_s(&self) -> f64 {
        approximate(self.value_bytes) / 1e6 / self.seconds
    }

    /// Records per second.
    #[must_use]
    pub fn records_per_s(&self) -> f64 {
        approximate(self.records) / self.seconds
    }

    /// Requests per second.
    #[must_use]
    pub fn requests_per_s(&self) -> f64 {
        approximate(self.requests) / self.seconds
    }

    /// Bytes written to disk per byte of batches.
    #[must_use]
    pub fn written_per_byte(&self) -> f64 {
        approximate(self.used.write_bytes) / per(self.batch_bytes)
    }

    /// Peak resident memory in megabytes (10⁶).
    #[must_use]
    pub fn peak_mb(&self) -> f64 {
        approximate(self.used.peak) / 1e6
    }

    /// CPU cores used by the client.
    #[must_use]
    pub fn client_cores(&self) -> f64 {
        self.used.client_cpu_s / self.seconds
    }
}

/// Converts to a floating-point number, rounded above 2⁵³.
#[must_use]
#[expect(clippy::cast_precision_loss, reason = "figures are printed with three digits")]
pub fn approximate(value: u64) -> f64 {
    value as f64
}

/// Converts to a divisor, at least 1.
fn per(value: u64) -> f64 {
    approximate(value.max(1))
}

impl fmt::Display for Shown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{:.2} s: {:.1} MB/s of values, {:.0} records/s, {:.0} requests/s ({} MB in batches of {} MB)",
            self.seconds,
            self.mb_per_s(),
            self.records_per_s(),
            self.requests_per_s(),
            self.value_bytes / 1_000_000,
            self.batch_bytes / 1_000_000,
        )?;
        writeln!(
            f,
            "broker: {:.2} CPU-s = {:.3} CPU-s/GB, {:.1} µs/request, {:.2} µs/record; peak {:.1} MB{}; {:.3} written/byte",
            self.used.broker_cpu_s,
            self.cpu_per_gb(),
            self.cpu_us_per_request(),
            self.cpu_us_per_record(),
            self.peak_mb(),
            if self.used.peak_is_of_run { "" } else { " (since its start)" },
            self.written_per_byte(),
        )?;
        writeln!(
            f,
            "client: {:.2} cores; everything else on the machine: {:.2} cores",
            self.client_cores(),
            self.used.other_cores
        )?;
        for (name, percentiles) in
            [("ack", self.ack), ("end to end", self.end_to_end), ("generator lag", self.lag)]
        {
            if let Some(p) = percentiles {
                writeln!(
                    f,
                    "{name}: p50 {:.3} ms, p99 {:.3} ms, p99.9 {:.3} ms, max {:.3} ms",
                    p.p50, p.p99, p.p999, p.max
                )?;
            }
        }
        Ok(())
    }
}

/// Joins threads and returns their results, or the first error.
pub(crate) fn join<T>(threads: Vec<thread::ScopedJoinHandle<'_, io::Result<T>>>) -> io::Result<Vec<T>> {
    threads.into_iter().map(|thread| ended(thread.join())).collect()
}

/// Result of a thread, with a panic as an error.
pub(crate) fn ended<T>(outcome: thread::Result<io::Result<T>>) -> io::Result<T> {
    outcome.unwrap_or_else(|_| Err(io::Error::other("a thread of the load panicked")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_ends_after_its_bytes_or_when_stopped() {
        let limit = Limit::new(3_600.0, 100);
        assert!(limit.take(60) && limit.take(60));
        assert!(!limit.take(1));
        let limit = Limit::new(3_600.0, 100);
        limit.stop();
        assert!(!limit.take(1));
        assert!(!Limit::new(0.0, 100).take(1));
    }

    #[test]
    fn figures_are_per_gigabyte_and_per_second() {
        let used = Used { broker_cpu_s: 3.0, client_cpu_s: 1.0, write_bytes: 500_000_000, ..Used::default() };
        let shown = Shown {
            seconds: 4.0,
            used,
            value_bytes: 2_000_000_000,
            batch_bytes: 1_000_000_000,
            records: 1_000_000,
            requests: 1_000,
            ..Shown::default()
        };
        let close = |a: f64, b: f64| assert!((a - b).abs() < 1e-9, "{a} {b}");
        close(shown.cpu_per_gb(), 1.5);
        close(shown.mb_per_s(), 500.0);
        close(shown.records_per_s(), 250_000.0);
        close(shown.cpu_us_per_request(), 3_000.0);
        close(shown.cpu_us_per_record(), 3.0);
        close(shown.written_per_byte(), 0.5);
        close(shown.client_cores(), 0.25);
    }
}
