//! Requests to stop the process: signals, and the end of standard input.
//!
//! A separate thread handles them, so that the process can be stopped while every other thread is stuck.

use std::io;
use std::thread;
use std::time::{Duration, Instant};

use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT, SIGTERM};
use signal_hook::iterator::Signals;
use signal_hook::low_level::signal_name;
use tokio_util::sync::CancellationToken;

use super::end::end;

/// Signals within this time are one request to stop: `timeout` sends its signal to the process and to its group,
/// and Ctrl-C reaches a process directly and through its parent.
const ONE_REQUEST: Duration = Duration::from_millis(500);
/// Timeout of a controlled shutdown: longer than other brokers need to take over, and then the requests in flight.
const STOP_MAX: Duration = Duration::from_secs(60);
/// Shells report a process that a signal ended with this plus the number of the signal.
const ENDED_BY_SIGNAL: i32 = 128;

/// Handles signals from now on. The first one cancels the returned token; a second one exits at once, and so does a
/// shutdown that takes longer than [`STOP_MAX`].
///
/// # Errors
/// Errors of the operating system.
pub fn stop_requests() -> io::Result<CancellationToken> {
    let mut signals = Signals::new(stop_signals())?;
    let stopping = CancellationToken::new();
    let asked = stopping.clone();
    let listen = move || {
        let mut first = None;
        for signal in signals.forever() {
            let name = signal_name(signal).unwrap_or("a signal");
            match first {
                None => {
                    crate::info!("{name} received, stopping");
                    first = Some(Instant::now());
                    asked.cancel();
                    end_after(STOP_MAX, ENDED_BY_SIGNAL + signal);
                }
                // A closing terminal sends SIGHUP several times.
                Some(first) if signal != SIGHUP && first.elapsed() > ONE_REQUEST => {
                    crate::warn!("{name} received again, exiting");
                    end(ENDED_BY_SIGNAL + signal);
                }
                Some(_) => {}
            }
        }
    };
    thread::Builder::new().name("klamm-signals".to_owned()).spawn(listen)?;
    Ok(stopping)
}

fn end_after(time: Duration, code: i32) {
    let wait = move || {
        thread::sleep(time);
        crate::error!(seconds = time.as_secs(), "shutdown timed out, exiting");
        end(code);
    };
    // Without this thread a second signal still ends a process that hangs.
    let _ = thread::Builder::new().name("klamm-stop".to_owned()).spawn(wait);
}

/// Signals that stop the process. `nohup` makes a process ignore SIGHUP; that is kept, as the JVM keeps it.
fn stop_signals() -> Vec<i32> {
    let mut stop_signals = vec![SIGTERM, SIGINT, SIGQUIT];
    if ignored().is_some_and(|mask| !contains(mask, SIGHUP)) {
        stop_signals.push(SIGHUP);
    }
    stop_signals
}

fn contains(mask: u64, signal: i32) -> bool {
    mask >> (signal - 1) & 1 == 1
}

/// Mask of the signals that this process was started to ignore. `None` where the kernel does not report it: then the
/// handling of such signals is left alone.
fn ignored() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    ignored_in(&status)
}

fn ignored_in(status: &str) -> Option<u64> {
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"))?;
    u64::from_str_radix(mask.trim(), 16).ok()
}

/// Exits when standard input ends, that is, together with the program that holds the other side, however that
/// program ends.
///
/// # Errors
/// An error of the operating system when it cannot start a thread.
pub fn exit_on_stdin_eof() -> io::Result<()> {
    let wait = || {
        // Input is discarded.
        let ended = io::copy(&mut io::stdin(), &mut io::sink());
        crate::warn!(error = ended.err().map(tracing::field::display), "standard input closed, exiting");
        end(super::end::STDIN_CLOSED);
    };
    thread::Builder::new().name("klamm-input".to_owned()).spawn(wait).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_ignored_signals_from_the_mask() {
        let status =
            "Name:\tklamm\nSigBlk:\t0000000000000000\nSigIgn:\t0000000000001001\nSigCgt:\t0000000000000000\n";
        let mask = ignored_in(status);
        assert_eq!(mask, Some(0x1001));
        assert!(mask.is_some_and(|mask| contains(mask, SIGHUP)
            && !contains(mask, SIGQUIT)
            && !contains(mask, SIGTERM)));
        assert_eq!(ignored_in("Name:\tklamm\n"), None);
    }
}
