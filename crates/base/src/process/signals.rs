//! Requests to stop the process: signals, and the end of standard input.
//!
//! A separate thread handles them, so that the process can be stopped while every other thread is stuck.

use std::io;
use std::thread;
use std::time::{Duration, Instant};

use tokio_util::sync::CancellationToken;

use super::end::end;
use crate::platform::stop_signals;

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
    let signals = stop_signals()?;
    let stopping = CancellationToken::new();

    let token = stopping.clone();
    let listen = move || {
        let mut first_signal_at = None;
        for signal in signals {
            let name = signal.name();
            let code = ENDED_BY_SIGNAL + signal.number();
            match first_signal_at {
                None => {
                    tracing::info!("{name} received, stopping");
                    first_signal_at = Some(Instant::now());
                    token.cancel();
                    end_after(STOP_MAX, code);
                }
                // A closing terminal sends SIGHUP several times.
                Some(received_at) if !signal.is_hangup() && received_at.elapsed() > ONE_REQUEST => {
                    tracing::warn!("{name} received again, exiting");
                    end(code);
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
        tracing::error!(seconds = time.as_secs(), "shutdown timed out, exiting");
        end(code);
    };
    // Without this thread a second signal still ends a process that hangs.
    let _ = thread::Builder::new().name("klamm-stop".to_owned()).spawn(wait);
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
        tracing::warn!(error = ended.err().map(tracing::field::display), "standard input closed, exiting");
        end(super::end::STDIN_CLOSED);
    };
    thread::Builder::new().name("klamm-input".to_owned()).spawn(wait).map(drop)
}
