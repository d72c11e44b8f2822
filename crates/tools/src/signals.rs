//! Graceful shutdown of the tools that run until they are stopped.

use std::fs;
use std::io;
use std::pin::pin;
use std::time::Duration;

use futures_util::future::select_all;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio_util::sync::CancellationToken;

use klamm_client::failure::Failure;

/// Signals within this time count as one: `timeout` signals both the process and its group.
const SAME_REQUEST: Duration = Duration::from_secs(1);
/// Shells add the number of a signal to this for the exit code of a process that it ended.
const SIGNALLED: i32 = 128;

/// Listens for SIGINT, SIGTERM and SIGHUP.
struct Signals(Vec<(SignalKind, Signal)>);

impl Signals {
    fn new() -> io::Result<Self> {
        let hangup = is_hangup_fatal().then(SignalKind::hangup);
        let kinds = [SignalKind::interrupt(), SignalKind::terminate()].into_iter().chain(hangup);
        Ok(Self(kinds.map(|kind| Ok((kind, signal(kind)?))).collect::<io::Result<_>>()?))
    }

    /// Returns the number of the next signal.
    async fn next(&mut self) -> i32 {
        let received = self.0.iter_mut().map(|(kind, signal)| {
            Box::pin(async move {
                signal.recv().await;
                kind.as_raw_value()
            })
        });
        select_all(received).await.0
    }
}

/// False under `nohup`, which a handler would undo, and where the kernel does not report it.
fn is_hangup_fatal() -> bool {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    ignored.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).is_some_and(|mask| mask & 1 == 0)
}

/// Runs a tool to its end. The first signal cancels `stopping`, so that the tool flushes, commits and leaves its
/// group. A second one abandons that. Returns the number of the signal, if there was one.
pub(crate) async fn supervise(
    stopping: &CancellationToken,
    tool: impl Future<Output = Result<(), Failure>>,
) -> Result<Option<i32>, Failure> {
    let mut signals = Signals::new()?;
    let mut tool = pin!(tool);
    let number = tokio::select! {
        ended = &mut tool => return ended.map(|()| None),
        number = signals.next() => number,
    };
    stopping.cancel();
    let again = async {
        tokio::time::sleep(SAME_REQUEST).await;
        Ok::<_, Failure>(Signals::new()?.next().await)
    };
    tokio::select! {
        ended = tool => ended.map(|()| Some(number)),
        again = again => {
            again?;
            let text = "Interrupted again: pending records and offsets may not have been written";
            Err(Failure::Failed(text.to_owned()))
        }
    }
}

/// The outcome of a tool whose work a signal cuts short: the exit code of Kafka's JVM.
pub(crate) fn exit_by(signal: Option<i32>) -> Result<(), Failure> {
    signal.map_or(Ok(()), |number| Err(Failure::Reported(SIGNALLED + number)))
}
