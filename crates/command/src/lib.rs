//! What klamm's commands share: their cluster, runtime, signals, tables and exit codes.

mod cluster;
pub mod progress;
pub mod signals;
pub mod table;
mod tips;

use std::ffi::OsString;
use std::io::{self, Write};

pub use cluster::{Connect, connect, parse_with_default_cluster, with_default_cluster};
use klamm_base::process::streams;
use klamm_client::failure::Failure;
pub use signals::exit_by;
pub use table::{print_aligned, print_padded};

/// A command of klamm. The type has its options.
pub trait RunCommand: clap::Parser {
    fn on_closed_output(&self) -> OnClosedOutput {
        OnClosedOutput::Continue
    }

    fn run(self, output: Output<'_>) -> impl Future<Output = Result<(), Failure>>;
}

/// What a command does if the reader of its standard output ends, as `head` does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnClosedOutput {
    /// It finishes its work, and its exit code tells the result.
    Continue,
    /// Its output is its only job, so it stops with exit code 0. A consumer needs this, or it would commit records that
    /// nobody has received.
    Stop,
}

/// A command in the list of all.
pub struct Subcommand {
    name: &'static str,
    command: fn() -> clap::Command,
    run: fn(&Self, &[OsString]) -> i32,
}

impl Subcommand {
    /// Keep the result in a `static`: a `const` compiles the command in every crate that names it.
    pub const fn of<T: RunCommand>(name: &'static str) -> Self {
        Self { name, command: T::command, run: Self::run::<T> }
    }

    pub fn command(&self) -> clap::Command {
        with_default_cluster((self.command)())
    }

    /// Runs `NAME …` or `help NAME`, and returns the exit code; `None` for the line of another command.
    pub fn try_run(&self, line: &[OsString]) -> Option<i32> {
        match line {
            [name, ..] if name == self.name => Some((self.run)(self, line)),
            [help, name, ..] if help == "help" && name == self.name => {
                Some((self.run)(self, &[name.clone(), "--help".into()]))
            }
            _ => None,
        }
    }

    fn run<T: RunCommand>(&self, line: &[OsString]) -> i32 {
        let matches = parse_with_default_cluster(T::command(), |command| command.try_get_matches_from(line));
        let options =
            matches.and_then(|matches| T::from_arg_matches(&matches)).unwrap_or_else(|error| error.exit());
        let name = format!("klamm {}", self.name);
        execute_with(&name, options.on_closed_output(), async |output| options.run(output).await)
    }
}

/// Exit code of a tool that fails, as of Kafka's scripts.
pub const FAILED: i32 = 1;

/// Standard output, or a buffer in tests.
pub type Output<'a> = &'a mut (dyn Write + Send);

/// Runs the command that is called as `name` in a runtime of its own, reports its failure, and returns its exit code.
pub fn execute_with(
    name: &str,
    on_closed_output: OnClosedOutput,
    command: impl AsyncFnOnce(Output<'_>) -> Result<(), Failure>,
) -> i32 {
    // One thread for connections and heartbeats, beside this one, which may wait for whoever reads the output.
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
    let runtime = match runtime {
        Ok(runtime) => runtime,
        Err(error) => return report(name, &error.into()),
    };

    let stdout: Box<dyn Write + Send> = match on_closed_output {
        OnClosedOutput::Continue => Box::new(streams::stdout()),
        OnClosedOutput::Stop => Box::new(io::stdout()),
    };
    let mut output = io::BufWriter::new(stdout);
    let ended = runtime.block_on(Box::pin(command(&mut output)));
    let flushed = output.flush().map_err(Failure::from);
    runtime.shutdown_background();

    match ended.and(flushed) {
        Ok(()) => 0,
        Err(failure) if failure.is_broken_pipe() && on_closed_output == OnClosedOutput::Stop => 0,
        Err(Failure::Reported(code)) => code,
        Err(failure) => report(name, &failure),
    }
}

pub fn report(name: &str, failure: &Failure) -> i32 {
    let is_usage = matches!(failure, Failure::Usage(_));
    let hint = if is_usage { format!("\nFor the options try {name} --help") } else { String::new() };
    // A closed standard error has no reader.
    let _ = writeln!(io::stderr(), "{failure}{hint}");
    FAILED
}

/// Parses a number of bytes with an optional binary unit.
pub fn size(text: &str) -> Result<u64, String> {
    let upper = text.to_ascii_uppercase();
    let mut units = ["K", "M", "G", "T"].into_iter().zip(1..);
    let scaled = units.find_map(|(unit, power)| Some((upper.strip_suffix(unit)?, 1024_i64.pow(power))));
    let (digits, factor) = scaled.unwrap_or((&upper, 1));
    let bytes =
        digits.parse::<i64>().ok().and_then(|number| number.checked_mul(factor)).filter(|bytes| *bytes > 0);
    bytes
        .map(i64::unsigned_abs)
        .ok_or_else(|| "expected a positive size such as 4096, 500K, 100M or 2G".to_owned())
}

/// Prints a warning. A standard error that cannot be written does not fail the command.
pub fn warn(text: &str) {
    let _ = writeln!(io::stderr(), "Warning: {text}");
}

/// Warns of a `--throttle` that is so low that it was probably meant in megabytes. `mebibytes` formats such a rate for
/// the option.
pub fn warn_of_low_throttle(bytes_per_second: Option<u64>, mebibytes: fn(u64) -> String) {
    const PLAUSIBLE_MIN: u64 = 1 << 10;
    if let Some(rate) = bytes_per_second.filter(|rate| (1..PLAUSIBLE_MIN).contains(rate)) {
        let meant = mebibytes(rate);
        warn(&format!("--throttle {rate} allows only {rate} B/s. For {rate} MiB/s, use --throttle {meant}."));
    }
}

/// Joins values with a separator.
pub fn join<T: ToString>(values: impl IntoIterator<Item = T>, separator: &str) -> String {
    values.into_iter().map(|value| value.to_string()).collect::<Vec<_>>().join(separator)
}
