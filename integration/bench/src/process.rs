//! CPU time, memory and written bytes of a process and of the machine, read from `/proc`. Linux only.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::time::Instant;

/// Clock ticks per second in `/proc`: 100 on every architecture that klamm supports.
const TICKS_PER_SECOND: f64 = 100.0;
/// Places of user times in `/proc/PID/stat`, counted from the end of the name. System time follows each.
const OWN_TIME: usize = 11;
const WAITED_FOR_TIME: usize = 13;
/// Places of the parent's id and of the flags.
const PARENT: usize = 1;
const FLAGS: usize = 6;
/// `PF_KTHREAD`, the flag of a kernel thread.
const KERNEL_THREAD: u32 = 0x0020_0000;

/// Resources that a process has used since its start.
#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    /// CPU time of all its threads, user and system, in seconds.
    pub cpu_s: f64,
    /// Bytes written to disk: dirtied pages and direct writes. 0 if the kernel does not report it.
    pub write_bytes: u64,
}

/// Reads the resources used by a process, which may be a zombie.
///
/// # Errors
/// If there is no such process.
pub fn usage(pid: u32) -> io::Result<Usage> {
    let cpu_s = cpu_s(pid, OWN_TIME)?;
    let io = fs::read_to_string(format!("/proc/{pid}/io")).unwrap_or_default();
    Ok(Usage { cpu_s, write_bytes: field(&io, "write_bytes:").unwrap_or(0) })
}

/// Sums the resources used by several processes.
///
/// # Errors
/// If one of them does not exist.
pub fn usage_of_all(pids: &[u32]) -> io::Result<Usage> {
    pids.iter().try_fold(Usage::default(), |sum, pid| {
        let one = usage(*pid)?;
        Ok(Usage { cpu_s: sum.cpu_s + one.cpu_s, write_bytes: sum.write_bytes + one.write_bytes })
    })
}

/// Write counters of `/proc/PID/io`.
#[derive(Clone, Copy, Debug, Default)]
pub struct Written {
    /// Bytes of dirtied pages and of direct writes.
    pub write_bytes: u64,
    /// Bytes of dirty pages that were deleted before writeback.
    pub cancelled_write_bytes: u64,
    /// Bytes passed to write calls, for files and sockets.
    pub wchar: u64,
}

impl Written {
    /// Increase of the counters since an earlier reading.
    #[must_use]
    pub fn since(self, earlier: Self) -> Self {
        Self {
            write_bytes: self.write_bytes.saturating_sub(earlier.write_bytes),
            cancelled_write_bytes: self.cancelled_write_bytes.saturating_sub(earlier.cancelled_write_bytes),
            wchar: self.wchar.saturating_sub(earlier.wchar),
        }
    }

    /// Bytes that reach the disk.
    #[must_use]
    pub fn to_disk(self) -> u64 {
        self.write_bytes.saturating_sub(self.cancelled_write_bytes)
    }

    /// The larger of [`Self::to_disk`] and `wchar`.
    #[must_use]
    pub fn larger(self) -> u64 {
        self.to_disk().max(self.wchar)
    }
}

/// Reads the write counters of a process.
///
/// # Errors
/// If there is no such process, or the kernel does not count.
pub fn written(pid: u32) -> io::Result<Written> {
    let io = fs::read_to_string(format!("/proc/{pid}/io"))?;
    let counter = |name| field(&io, name).ok_or_else(|| io::Error::other("cannot parse /proc/PID/io"));
    Ok(Written {
        write_bytes: counter("write_bytes:")?,
        cancelled_write_bytes: counter("cancelled_write_bytes:")?,
        wchar: counter("wchar:")?,
    })
}

/// True if the process is running. False for a zombie.
#[must_use]
pub fn runs(pid: u32) -> bool {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    let state = stat.rsplit_once(") ").and_then(|(_, rest)| rest.chars().next());
    state.is_some_and(|state| state != 'Z' && state != 'X')
}

fn cpu_s(pid: u32, place: usize) -> io::Result<f64> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat"))?;
    cpu_of_stat(&stat, place).ok_or_else(|| io::Error::other("cannot parse /proc/PID/stat"))
}

/// The name in parentheses may contain any character, so fields are counted from its end.
fn cpu_of_stat(stat: &str, place: usize) -> Option<f64> {
    let mut fields = stat.rsplit_once(") ")?.1.split(' ');
    let user: f64 = fields.nth(place)?.parse().ok()?;
    let system: f64 = fields.next()?.parse().ok()?;
    Some((user + system) / TICKS_PER_SECOND)
}

fn number_of_stat(stat: &str, place: usize) -> Option<u32> {
    stat.rsplit_once(") ")?.1.split(' ').nth(place)?.parse().ok()
}

/// `/proc/PID/stat` of all processes, by id.
fn stats() -> BTreeMap<u32, String> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    pids.filter_map(|pid: u32| Some((pid, fs::read_to_string(format!("/proc/{pid}/stat")).ok()?))).collect()
}

/// Ids of the child processes of this one.
#[must_use]
pub fn children() -> Vec<u32> {
    let own = Some(std::process::id());
    stats().into_iter().filter(|(_, stat)| number_of_stat(stat, PARENT) == own).map(|(pid, _)| pid).collect()
}

/// Counter of the CPU time of other programs, in seconds. Kernel threads do not count, as they write back the brokers' data.
#[must_use]
pub fn foreign_cpu_s() -> f64 {
    foreign_of_stats(&stats(), std::process::id())
}

/// Counter of the machine's steal time, in seconds.
#[must_use]
pub fn steal_s() -> f64 {
    steal_of_stat(&fs::read_to_string("/proc/stat").unwrap_or_default()).unwrap_or(0.0)
}

/// CPU time of the running JIT compiler threads of these JVMs, in seconds; 0 for other programs.
#[must_use]
pub fn jit_cpu_s(pids: &[u32]) -> f64 {
    let threads = pids.iter().flat_map(|pid| fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten());
    let stats = threads.filter_map(|thread| fs::read_to_string(thread.ok()?.path().join("stat")).ok());
    stats.filter_map(|stat| jit_of_stat(&stat)).sum()
}

/// The kernel truncates thread names to 15 bytes.
fn jit_of_stat(stat: &str) -> Option<f64> {
    stat.contains(" CompilerThre) ").then(|| cpu_of_stat(stat, OWN_TIME))?
}

/// The time of a process that ends moves to its parent, so the sum includes processes that start and end between readings.
fn foreign_of_stats(stats: &BTreeMap<u32, String>, own: u32) -> f64 {
    let parent = |pid: &u32| number_of_stat(stats.get(pid)?, PARENT);
    let is_own = |pid: u32| std::iter::successors(Some(pid), parent).take(stats.len()).any(|pid| pid == own);
    let is_kernel = |stat: &str| number_of_stat(stat, FLAGS).is_some_and(|flags| flags & KERNEL_THREAD != 0);
    let foreign = stats.iter().filter(|(pid, stat)| !is_own(**pid) && !is_kernel(stat));
    foreign.flat_map(|(_, stat)| [OWN_TIME, WAITED_FOR_TIME].map(|at| cpu_of_stat(stat, at))).flatten().sum()
}

fn steal_of_stat(stat: &str) -> Option<f64> {
    let line = stat.lines().find_map(|line| line.strip_prefix("cpu "))?;
    Some(line.split_whitespace().nth(7)?.parse::<f64>().ok()? / TICKS_PER_SECOND)
}

/// CPU time of all child processes of this one, running or waited for, in seconds.
///
/// # Errors
/// If `/proc` cannot be read.
pub fn cpu_s_of_children() -> io::Result<f64> {
    let running = children().into_iter().filter_map(|pid| cpu_s(pid, OWN_TIME).ok());
    Ok(cpu_s(std::process::id(), WAITED_FOR_TIME)? + running.sum::<f64>())
}

/// Number of files and connections that this process may have open, as may those that it starts.
#[must_use]
pub fn open_files_max() -> usize {
    let limits = fs::read_to_string("/proc/self/limits").unwrap_or_default();
    field(&limits, "Max open files").and_then(|most| most.try_into().ok()).unwrap_or(usize::MAX)
}

fn field(text: &str, name: &str) -> Option<u64> {
    text.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()?.parse().ok()
}

/// Resident memory of a process, in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub struct Memory {
    /// Current size.
    pub resident: u64,
    /// Peak since the start of the process, or since [`reset_peak`].
    pub peak: u64,
}

/// Reads the memory of a process; 0 if it has exited.
#[must_use]
pub fn memory(pid: u32) -> Memory {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    let bytes = |name| field(&status, name).unwrap_or(0) * 1_024;
    Memory { resident: bytes("VmRSS:"), peak: bytes("VmHWM:") }
}

/// Resets the peak. Returns false if that is not permitted.
pub fn reset_peak(pid: u32) -> bool {
    fs::write(format!("/proc/{pid}/clear_refs"), "5").is_ok()
}

/// Busy CPU time of the whole machine, in seconds.
fn machine_busy_s() -> f64 {
    busy_of_stat(&fs::read_to_string("/proc/stat").unwrap_or_default()).unwrap_or(0.0)
}

/// Sum of user, nice, system, interrupt and stolen time. Excludes idle and I/O wait. User time includes guests.
fn busy_of_stat(stat: &str) -> Option<f64> {
    let line = stat.lines().find_map(|line| line.strip_prefix("cpu "))?;
    let ticks: Vec<f64> = line.split_whitespace().take(8).filter_map(|word| word.parse().ok()).collect();
    let idle = ticks.get(3)? + ticks.get(4)?;
    Some((ticks.iter().sum::<f64>() - idle) / TICKS_PER_SECOND)
}

/// Measures the resources used by the nodes of a broker, by this process and by the machine over a period.
#[derive(Debug)]
pub struct Meter {
    pids: Vec<u32>,
    start: Instant,
    broker: Usage,
    client: Usage,
    machine_s: f64,
    peak_is_of_run: bool,
}

/// Resources used during a period.
#[derive(Clone, Copy, Debug, Default)]
pub struct Used {
    /// Wall time.
    pub seconds: f64,
    /// CPU time of all nodes of the broker, in seconds.
    pub broker_cpu_s: f64,
    /// This process's CPU time, in seconds.
    pub client_cpu_s: f64,
    /// CPU cores used by all other processes.
    pub other_cores: f64,
    /// Bytes that the broker has written to disk.
    pub write_bytes: u64,
    /// Peak resident memory of the largest node, in bytes.
    pub peak: u64,
    /// True if `peak` is that of this period, false if it is that since the start of the process.
    pub peak_is_of_run: bool,
}

impl Meter {
    /// Starts a measurement.
    ///
    /// # Errors
    /// If there is no such process.
    pub fn start(pids: &[u32]) -> io::Result<Self> {
        let peak_is_of_run = pids.iter().all(|pid| reset_peak(*pid));
        Ok(Self {
            pids: pids.to_vec(),
            start: Instant::now(),
            broker: usage_of_all(pids)?,
            client: usage(std::process::id())?,
            machine_s: machine_busy_s(),
            peak_is_of_run,
        })
    }

    /// Resources used since the start. Can be called repeatedly.
    ///
    /// # Errors
    /// If the process has exited.
    pub fn read(&self) -> io::Result<Used> {
        let seconds = self.start.elapsed().as_secs_f64();
        let broker = usage_of_all(&self.pids)?;
        let client = usage(std::process::id())?;
        let (broker_cpu_s, client_cpu_s) =
            (broker.cpu_s - self.broker.cpu_s, client.cpu_s - self.client.cpu_s);
        let others_s = machine_busy_s() - self.machine_s - broker_cpu_s - client_cpu_s;
        Ok(Used {
            seconds,
            broker_cpu_s,
            client_cpu_s,
            other_cores: (others_s / seconds.max(0.001)).max(0.0),
            write_bytes: broker.write_bytes.saturating_sub(self.broker.write_bytes),
            peak: self.pids.iter().map(|pid| memory(*pid).peak).max().unwrap_or(0),
            peak_is_of_run: self.peak_is_of_run,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn cpu_time_is_read_after_a_name_with_spaces() {
        let stat = "42 (a (odd) name) S 1 42 42 0 -1 4194560 100 0 0 0 150 50 7 7 20 0 9 0 100 1 1";
        assert_eq!(cpu_of_stat(stat, OWN_TIME), Some(2.0));
        assert_eq!(cpu_of_stat(stat, WAITED_FOR_TIME), Some(0.14));
        assert_eq!(cpu_of_stat("42 (short) S 1", OWN_TIME), None);
    }

    #[test]
    fn only_compiler_threads_count_as_jit() {
        let stat = |name| format!("42 ({name}) S 1 42 42 0 -1 4194560 100 0 0 0 150 50 7 7 20 0");
        let times =
            ["C1 CompilerThre", "C2 CompilerThre", "GC Thread#0"].map(|name| jit_of_stat(&stat(name)));
        assert_eq!(times, [Some(2.0), Some(2.0), None]);
    }

    #[test]
    fn children_are_found_while_they_run() {
        let mut child = Command::new("cat").stdin(Stdio::piped()).spawn().expect("a process");
        assert!(children().contains(&child.id()));
        drop(child.stdin.take());
        child.wait().expect("its end");
        assert!(!children().contains(&child.id()));
        assert!(cpu_s_of_children().is_ok());
    }

    #[test]
    fn idle_and_guest_time_are_excluded() {
        let stat = "cpu  100 10 50 9000 800 5 15 20 70 0\ncpu0 1 1 1 1 1 1 1 1 1 1\n";
        assert_eq!(busy_of_stat(stat), Some(2.0));
        assert_eq!(steal_of_stat(stat), Some(0.2));
    }

    #[test]
    fn foreign_time_is_neither_that_of_descendants_nor_of_kernel_threads() {
        let stat = |pid: u32, parent: u32, flags: u32| {
            (pid, format!("{pid} (name) S {parent} 1 1 0 -1 {flags} 0 0 0 0 100 50 30 20 20 0"))
        };
        let others = [stat(1, 0, 0), stat(20, 1, 0), stat(2, 0, KERNEL_THREAD)];
        let own = [stat(10, 1, 0), stat(11, 10, 0), stat(12, 11, 0)];
        let foreign = foreign_of_stats(&others.into_iter().chain(own).collect(), 10);
        assert!((foreign - 4.0).abs() < 1e-9, "{foreign}");
    }

    #[test]
    fn memory_of_this_process_is_read() {
        let pid = std::process::id();
        let memory = memory(pid);
        assert!(memory.resident > 0 && memory.peak >= memory.resident, "{memory:?}");
        assert!(runs(pid));
        assert!(usage(pid).is_ok());
    }
}
