//! Graceful shutdown of the tools that run until they are stopped.

use std::pin::pin;
use std::time::Duration;

use tokio_util::sync::CancellationToken;

use klamm_base::platform::Interrupts;
use klamm_client::failure::Failure;

/// Signals within this time count as one: `timeout` signals both the process and its group.
const SAME_REQUEST: Duration = Duration::from_secs(1);
/// Shells add the number of a signal to this for the exit code of a process that it ended.
const SIGNALLED: i32 = 128;

/// Runs a tool to its end. The first signal cancels `stopping`, so that the tool flushes, commits and leaves its
/// group. A second one abandons that. Returns the number of the signal, if there was one.
pub async fn supervise(
    stopping: &CancellationToken,
    tool: impl Future<Output = Result<(), Failure>>,
) -> Result<Option<i32>, Failure> {
    let mut signals = Interrupts::new()?;
    let mut tool = pin!(tool);
    let number = tokio::select! {
        // A pending signal must cancel `stopping` before the tool is polled again.
        biased;
        number = signals.receive() => number,
        ended = &mut tool => return ended.map(|()| None),
    };
    stopping.cancel();
    let again = async {
        tokio::time::sleep(SAME_REQUEST).await;
        Ok::<_, Failure>(Interrupts::new()?.receive().await)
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
pub fn exit_by(signal: Option<i32>) -> Result<(), Failure> {
    signal.map_or(Ok(()), |number| Err(Failure::Reported(SIGNALLED + number)))
}
