//! Signals that stop a process.
//!
//! `nohup` makes a process ignore SIGHUP. A handler would undo that, so SIGHUP is then left alone, as in the JVM.

use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Command, Stdio};
use std::sync::LazyLock;
use std::task::Poll;

use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT, SIGTERM};
use tokio::signal::unix::{Signal, SignalKind, signal};

/// A signal that was received.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Received(i32);

impl Received {
    pub fn number(self) -> i32 {
        self.0
    }

    pub fn name(self) -> &'static str {
        signal_hook::low_level::signal_name(self.0).unwrap_or("a signal")
    }

    pub fn is_hangup(self) -> bool {
        self.0 == SIGHUP
    }
}

/// Handles SIGTERM, SIGINT, SIGQUIT and SIGHUP from now on. The iterator blocks until the next one.
pub(crate) fn stop_signals() -> io::Result<impl Iterator<Item = Received> + Send> {
    let mut signals = signal_hook::iterator::Signals::new(with_hangup(&[SIGTERM, SIGINT, SIGQUIT]))?;
    Ok(std::iter::from_fn(move || signals.forever().next().map(Received)))
}

/// Listens for SIGINT, SIGTERM and SIGHUP on a runtime.
#[derive(Debug)]
pub struct Interrupts(Vec<(i32, Signal)>);

impl Interrupts {
    pub fn new() -> io::Result<Self> {
        let listen = |number| Ok((number, signal(SignalKind::from_raw(number))?));
        with_hangup(&[SIGINT, SIGTERM]).map(listen).collect::<io::Result<_>>().map(Self)
    }

    /// Returns the number of the next signal.
    pub async fn receive(&mut self) -> i32 {
        std::future::poll_fn(|task| {
            let mut signals = self.0.iter_mut();
            let received =
                signals.find_map(|(number, signal)| signal.poll_recv(task).is_ready().then_some(*number));
            received.map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }
}

/// Asks a process for a graceful shutdown. It may have exited already.
pub fn terminate(pid: u32) {
    if let Some(pid) = i32::try_from(pid).ok().and_then(rustix::process::Pid::from_raw) {
        let _ = rustix::process::kill_process(pid, rustix::process::Signal::TERM);
    }
}

/// These signals, and SIGHUP if it would end this process.
fn with_hangup(signals: &[i32]) -> impl Iterator<Item = i32> {
    static IS_FATAL: LazyLock<bool> = LazyLock::new(|| {
        let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
        is_hangup_fatal_by_status(&status).unwrap_or_else(is_hangup_fatal_to_child)
    });
    signals.iter().copied().chain(IS_FATAL.then_some(SIGHUP))
}

fn is_hangup_fatal_by_status(status: &str) -> Option<bool> {
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:"))?;
    Some(u64::from_str_radix(ignored.trim(), 16).ok()? >> (SIGHUP - 1) & 1 == 0)
}

/// Asking `sigaction` needs unsafe code. But a child inherits ignored signals, and can send itself one.
fn is_hangup_fatal_to_child() -> bool {
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", "kill -HUP $$"]).env_clear().stdin(Stdio::null());
    shell.output().is_ok_and(|output| output.status.signal() == Some(SIGHUP))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;

    /// Set in a child process of the test: whether SIGHUP is expected to be fatal.
    const EXPECTED: &str = "KLAMM_TEST_HANGUP";

    #[test]
    fn reads_ignored_signals_from_the_mask() {
        let with = |mask| is_hangup_fatal_by_status(&format!("SigBlk:\t01\nSigIgn:\t{mask}\nSigCgt:\t01\n"));
        assert_eq!(["0000000000001001", "0000000000001000", "x"].map(with), [Some(false), Some(true), None]);
        assert_eq!(is_hangup_fatal_by_status(""), None);
    }

    /// Runs itself again under `nohup`, and with a handler, which a child does not inherit.
    #[test]
    fn a_child_tells_whether_hangups_are_ignored() {
        if let Ok(expected) = std::env::var(EXPECTED) {
            let _handler =
                (expected == "true").then(|| signal_hook::iterator::Signals::new([SIGHUP]).unwrap());
            assert_eq!(is_hangup_fatal_to_child().to_string(), expected);
        } else {
            for (launcher, is_fatal) in [("nohup", "false"), ("env", "true")] {
                let name = "platform::signals::tests::a_child_tells_whether_hangups_are_ignored";
                let mut command = Command::new(launcher);
                command.arg(std::env::current_exe().unwrap()).args([name, "--exact"]).env(EXPECTED, is_fatal);
                let child = command.output().unwrap();
                assert!(String::from_utf8_lossy(&child.stdout).contains("1 passed"), "{child:?}");
            }
        }
    }
}
