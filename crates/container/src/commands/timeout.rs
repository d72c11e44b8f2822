//! `timeout`. That of busybox would run busybox's own `sh` and `nc`, and leave a zombie behind for each health check.

use std::process::Command;
use std::time::Duration;

use super::{block_on, exit_code, not_started, parse, seconds};
use klamm_client::failure::Failure;

const TIMED_OUT: i32 = 124;

#[derive(Debug, clap::Parser)]
#[command(name = "timeout")]
struct Options {
    #[arg(short, long, default_value = "TERM")]
    signal: String,
    /// Send KILL if the command still runs this long after the signal
    #[arg(short, long, value_parser = seconds)]
    kill_after: Option<Duration>,
    /// Seconds; 0 for no limit
    #[arg(value_parser = seconds)]
    duration: Duration,
    #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true)]
    command: Vec<String>,
}

pub(crate) fn run(words: &[String]) -> Result<(), Failure> {
    let Options { signal, kill_after, duration, command: line } = parse(words)?;
    let mut command = tokio::process::Command::new(&line[0]);
    command.args(&line[1..]);
    block_on(async {
        let mut child = command.spawn().map_err(|error| not_started(command.as_std(), &error))?;
        if duration.is_zero() {
            return exit_code(child.wait().await?.code());
        }
        if let Ok(status) = tokio::time::timeout(duration, child.wait()).await {
            return exit_code(status?.code());
        }
        let id = child.id().map(|id| id.to_string());
        Command::new("bash").args(["-c", "kill -s \"$0\" \"$1\"", &signal]).args(id).status()?;
        if let Some(grace) = kill_after
            && tokio::time::timeout(grace, child.wait()).await.is_err()
        {
            child.kill().await?;
        }
        child.wait().await?;
        Err(Failure::Reported(TIMED_OUT))
    })
}
