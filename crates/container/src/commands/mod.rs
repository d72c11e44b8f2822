//! Utilities of the other images that health checks and init containers call. An option that one of them lacks is an
//! error.

pub(crate) mod curl;
pub(crate) mod http;
pub(crate) mod kafka;
pub(crate) mod nc;
pub(crate) mod rpk;
pub(crate) mod timeout;
pub(crate) mod ub;

use std::io::{self, ErrorKind, Write as _};
use std::process::Command;

use klamm_base::platform;
use klamm_client::failure::Failure;

/// Exit code of most programs for an invalid command line.
const USAGE: i32 = 2;

/// Parses the arguments that follow the name of a command.
fn parse<T: clap::Parser>(words: &[String]) -> Result<T, Failure> {
    let name = T::command().get_name().to_owned();
    T::try_parse_from([name].iter().chain(words)).map_err(|error| {
        // A closed output has no reader.
        let _ = error.print();
        Failure::Reported(if error.use_stderr() { USAGE } else { 0 })
    })
}

fn block_on<T>(work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let ended = runtime.block_on(Box::pin(work));
    // A name lookup that timed out still blocks its thread.
    runtime.shutdown_background();
    ended
}

/// Takes a closed pipe for the regular end of work that only prints.
fn until_output_closes(ended: Result<(), Failure>) -> Result<(), Failure> {
    match ended {
        Err(failure) if failure.is_broken_pipe() => Ok(()),
        ended => ended,
    }
}

/// Prints an error, and returns the failure that exits with a code.
fn fail(code: i32, text: &str) -> Failure {
    // A closed standard error has no reader.
    let _ = writeln!(io::stderr(), "{text}");
    Failure::Reported(code)
}

/// Reports a program that could not be started, with the exit codes of a shell.
fn not_started(command: &Command, error: &io::Error) -> Failure {
    let program = command.get_program().display();
    if error.kind() == ErrorKind::NotFound {
        return fail(127, &format!("klamm: the image has no {program}"));
    }
    fail(126, &format!("klamm: cannot run {program}: {error}"))
}

/// Replaces this process by a command, or returns the failure.
pub(crate) fn replace_with(command: &mut Command) -> Failure {
    let error = platform::replace_process(command);
    not_started(command, &error)
}

/// Passes on the exit code of a program. `None` stands for a signal.
pub(crate) fn exit_code(code: Option<i32>) -> Result<(), Failure> {
    match code {
        Some(0) => Ok(()),
        code => Err(Failure::Reported(code.unwrap_or(128))),
    }
}

/// Parses a time in seconds, which may end with `s`, `m`, `h` or `d`.
fn seconds(text: &str) -> Result<std::time::Duration, String> {
    let units = [('s', 1.0), ('m', 60.0), ('h', 3_600.0), ('d', 86_400.0)];
    let split = units.iter().find_map(|(unit, factor)| Some((text.strip_suffix(*unit)?, *factor)));
    let (number, factor) = split.unwrap_or((text, 1.0));
    let time = number.parse::<f64>().ok().map(|number| number * factor).filter(|time| *time <= 1e9);
    time.and_then(|time| std::time::Duration::try_from_secs_f64(time).ok())
        .ok_or_else(|| "expected seconds".to_owned())
}
