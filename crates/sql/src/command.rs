//! The command `klamm sql`.

use std::ffi::OsString;
use std::fs;
use std::io::{self, BufWriter, Read as _, Stdout, Write as _};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio_util::sync::CancellationToken;

use crate::contents::Deserializers;
use crate::continuous::runtime::{self, LiveJob, LiveQuery, ResetMode, ScriptJob, ScriptName};
use crate::continuous::script::{Script, is_continuous};
use crate::engine::{QueryJob, Sink};
use crate::error::Error;
use crate::output::{ResultFormat, ResultWriter};
use crate::range::Range;
use crate::supervisor::{self, WorkerLimits};
use crate::table::{Cell, InputSummary};
use crate::worker;
use klamm_base::clock::Clock;
use klamm_base::text::printable;
use klamm_base::types::{TimestampMs, datetime};
use klamm_client::failure::Failure;
use klamm_command::{Connect, Output, RunCommand, Subcommand, exit_by, signals, size};
use klamm_registry_client::{RegistryOptions, Scalar};

const NAME: &str = "sql";
/// Exit code after a result for which some keys or values could not be decoded.
const UNDECODED: i32 = 3;
const MEMORY_MIN: u64 = 32 << 20;
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(600);
const DEFAULT_TEMP_BYTES: u64 = 8 << 30;
/// Far above the limits of statements and scripts, whose messages are better.
const FILE_BYTES_MAX: u64 = 16 << 20;

const EXAMPLES: &str = "\
Columns:
  the fields of the value        by their names; \"describe TOPIC\" lists their types
  partition, offset, timestamp   integers; the timestamp is in milliseconds
  key                            text
  value, headers                 JSON
  value_text                     the value as plain text
  raw_key, raw_value             the bytes
  latest.TOPIC has the newest record of each key, without tombstones.

Examples:
  klamm sql --schema-registry localhost:8081 \\
        \"select country, sum(amount) from payments group by 1\"
  klamm sql -b kafka1:9092 --since 1h --format jsonl \\
        'select o.key, c.tier from orders o
         join latest.\"shop.customers\" c on c.key = o.customer'
  klamm sql \"select * from orders where total > 100 emit changes\"
  klamm sql --file shop.sql --name shop

Exit codes:
  0 success, 1 failure, 2 invalid options, 3 some keys or values were not decoded";

/// Query topics with SQL
///
/// Runs one SELECT statement in SQLite's dialect, in which each topic is a table. It reads the committed records up to the end
/// offsets at its start, and reports on standard error what it has read. With EMIT CHANGES it keeps printing new rows. A
/// script of ksqlDB's statements runs continuously, and writes its results to topics exactly once. Works with Apache Kafka too.
#[derive(Debug, clap::Parser)]
#[command(name = NAME, bin_name = "klamm sql", after_help = EXAMPLES)]
struct Options {
    /// A SELECT statement, or a script. Topic names with dots or hyphens need double quotes
    #[arg(value_name = "QUERY", required_unless_present = "file", conflicts_with = "file")]
    query: Option<String>,
    /// Read the statement or the script from a file; - is standard input
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// Name under which a script stores its state [default: the file's name without its extension]
    #[arg(long, value_name = "NAME", value_parser = ScriptName::parse)]
    name: Option<ScriptName>,
    /// Stop a script or EMIT CHANGES when it has processed the records that existed at its start
    #[arg(long)]
    until_end: bool,
    /// Drop a script's state and start over; the value says what happens to its earlier output
    #[arg(long, value_name = "OUTPUT", num_args = 0..=1, require_equals = true, default_missing_value = "check")]
    reset: Option<ResetMode>,
    /// Let a script continue although records that it needs were deleted, and list the gaps as skipped
    #[arg(long, conflicts_with = "reset")]
    accept_lost_input: bool,
    /// After this time without records, a script's windows close by the clock
    #[arg(long, value_name = "DURATION", value_parser = duration, conflicts_with = "until_end")]
    close_idle: Option<Duration>,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    registry: RegistryOptions,
    /// Type of the keys of one topic or of all: text, hex, int16, int32, int64, float, double or uuid; repeatable
    #[arg(long, value_name = "[TOPIC=]TYPE", value_parser = deserializer)]
    key_deserializer: Vec<(Option<String>, Scalar)>,
    /// Type of the values, likewise
    #[arg(long, value_name = "[TOPIC=]TYPE", value_parser = deserializer)]
    value_deserializer: Vec<(Option<String>, Scalar)>,
    /// Output format [default: table]
    #[arg(long, value_enum)]
    format: Option<ResultFormat>,
    /// Read only records since a time (2026-01-31T12:00, in UTC by default), or of the last 15m, 2h, 7d. A joined latest.TOPIC is read whole
    #[arg(long, value_name = "TIME", value_parser = since)]
    since: Option<TimestampMs>,
    /// Read only these partitions of each topic, likewise
    #[arg(long, value_name = "N,…", value_delimiter = ',')]
    partition: Vec<i32>,
    /// Read at most this much of each topic, such as 500K, 100M or 2G
    #[arg(long, value_name = "SIZE", value_parser = size)]
    max_bytes: Option<u64>,
    /// Exit with 0 even if some keys or values cannot be decoded
    #[arg(long)]
    allow_undecoded: bool,
    /// Fail if the query takes longer [default: 10m]
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    timeout: Option<Duration>,
    /// Fail if SQLite needs more memory. A script moves the state beyond it to $TMPDIR
    #[arg(long, value_name = "SIZE", default_value = "1G", value_parser = memory)]
    max_memory: u64,
    /// Fail if the temporary files in $TMPDIR grow larger [default: 8G]
    #[arg(long, value_name = "SIZE", value_parser = size)]
    max_temp_bytes: Option<u64>,
}

/// The kinds of work, which take different options.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RunMode {
    OneOff,
    Live,
    PrintingScript,
    WritingScript,
}

impl RunMode {
    fn description(self) -> &'static str {
        match self {
            Self::OneOff => "a query without EMIT CHANGES",
            Self::Live => "a single query with EMIT CHANGES",
            Self::PrintingScript => "a script that writes no records",
            Self::WritingScript => "a script",
        }
    }
}

fn deserializer(text: &str) -> Result<(Option<String>, Scalar), String> {
    let (topic, name) = text.split_once('=').map_or((None, text), |(topic, name)| (Some(topic), name));
    Ok((topic.map(str::to_owned), name.parse()?))
}

fn since(text: &str) -> Result<TimestampMs, String> {
    let ago = || datetime::parse_duration_ms(text).ok().map(|ms| (Clock::system().now_ms() - ms).max(0));
    let expected = "expected a time such as 2026-01-31T12:00, or a duration such as 15m";
    datetime::parse_date_time(text).or_else(ago).ok_or_else(|| expected.to_owned())
}

fn duration(text: &str) -> Result<Duration, String> {
    datetime::parse_duration_ms(text).map(|ms| Duration::from_millis(ms.unsigned_abs()))
}

fn memory(text: &str) -> Result<u64, String> {
    Some(size(text)?)
        .filter(|bytes| *bytes >= MEMORY_MIN)
        .ok_or_else(|| format!("expected at least {}M", MEMORY_MIN >> 20))
}

pub static COMMANDS: [Subcommand; 1] = [Subcommand::of::<Options>(NAME)];

/// Runs the worker process of a query and returns its exit code; `None` for any other command line.
pub fn run_worker(arguments: &[OsString]) -> Option<i32> {
    (arguments.get(1..)? == [worker::COMMAND]).then(worker::run)?
}

impl RunCommand for Options {
    async fn run(self, _: Output<'_>) -> Result<(), Failure> {
        let text = match &self.file {
            Some(path) => read_file(path)?,
            None => self.query.clone().unwrap_or_default(),
        };

        if !is_continuous(&text) {
            return Box::pin(self.run_once(text)).await;
        }
        match LiveQuery::parse(&text) {
            Some(query) => Box::pin(self.run_live(query)).await,
            None => Box::pin(self.run_script(&text)).await,
        }
    }
}

fn read_file(path: &Path) -> Result<String, Failure> {
    let mut text = String::new();
    let read = if path == Path::new("-") {
        io::stdin().take(FILE_BYTES_MAX + 1).read_to_string(&mut text)
    } else {
        fs::File::open(path).and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_string(&mut text))
    };

    match read {
        Ok(bytes) if bytes as u64 > FILE_BYTES_MAX => {
            Err(Failure::Failed(format!("{} is too large for a script: check --file", path.display())))
        }
        // Editors on Windows start a file with a byte order mark.
        Ok(_) => Ok(text.trim_start_matches('\u{feff}').to_owned()),
        Err(error) if error.kind() == io::ErrorKind::InvalidData => {
            Err(Failure::Failed(format!("{} is not UTF-8: save it in that encoding", path.display())))
        }
        Err(error) => Err(Failure::Failed(format!("cannot read {}: {error}", path.display()))),
    }
}

impl Options {
    /// Refuses the options that would have no effect.
    fn check_mode(&self, mode: RunMode) -> Result<(), Failure> {
        const QUERIES: &[RunMode] = &[RunMode::OneOff, RunMode::Live];
        let options: [(&str, bool, &[RunMode]); 13] = [
            ("--name", self.name.is_some(), &[RunMode::WritingScript]),
            ("--reset", self.reset.is_some(), &[RunMode::WritingScript]),
            ("--accept-lost-input", self.accept_lost_input, &[RunMode::WritingScript]),
            ("--close-idle", self.close_idle.is_some(), &[RunMode::PrintingScript, RunMode::WritingScript]),
            (
                "--until-end",
                self.until_end,
                &[RunMode::Live, RunMode::PrintingScript, RunMode::WritingScript],
            ),
            ("--key-deserializer", !self.key_deserializer.is_empty(), QUERIES),
            ("--value-deserializer", !self.value_deserializer.is_empty(), QUERIES),
            ("--since", self.since.is_some(), QUERIES),
            ("--partition", !self.partition.is_empty(), QUERIES),
            ("--allow-undecoded", self.allow_undecoded, QUERIES),
            ("--max-temp-bytes", self.max_temp_bytes.is_some(), QUERIES),
            ("--max-bytes", self.max_bytes.is_some(), &[RunMode::OneOff]),
            ("--timeout", self.timeout.is_some(), &[RunMode::OneOff]),
        ];

        match options.iter().find(|(_, is_given, modes)| *is_given && !modes.contains(&mode)) {
            Some((option, ..)) => {
                Err(Failure::Usage(format!("{option} does not apply to {}: remove it", mode.description())))
            }
            None => Ok(()),
        }
    }

    fn limits(&self) -> WorkerLimits {
        WorkerLimits { memory: self.max_memory, space: self.max_temp_bytes.unwrap_or(DEFAULT_TEMP_BYTES) }
    }

    fn format(&self) -> ResultFormat {
        self.format.unwrap_or(ResultFormat::Table)
    }

    async fn job(&self, sql: String) -> Result<QueryJob, Failure> {
        let registry = self.registry.open().await?;
        let range = Range {
            since_ms: self.since,
            partitions: self.partition.clone(),
            bytes: self.max_bytes.unwrap_or(u64::MAX),
        };
        let deserializers = Deserializers([self.key_deserializer.clone(), self.value_deserializer.clone()]);
        Ok(QueryJob { cluster: self.connect.open().await?, registry, deserializers, sql, range })
    }

    async fn run_once(self, sql: String) -> Result<(), Failure> {
        self.check_mode(RunMode::OneOff)?;
        let job = self.job(sql).await?;
        let has_registry = job.registry.is_some();
        let format = self.format();

        let timeout = self.timeout.unwrap_or(DEFAULT_TIMEOUT);
        let inputs = supervisor::alone(self.limits(), timeout, async move |context| {
            let mut printer = ResultPrinter(ResultWriter::new(format, BufWriter::new(io::stdout())));
            let inputs = job.run(context, &mut printer).await?;
            until_closed(printer.0.finish()).map(drop)?;
            Ok(inputs)
        });
        let inputs = inputs.await.map_err(|error| failure(&error, has_registry))?;

        let warnings = inputs.iter().flat_map(InputSummary::warnings).collect();
        self.report(&inputs, warnings, has_registry)
    }

    async fn run_live(self, query: LiveQuery) -> Result<(), Failure> {
        self.check_mode(RunMode::Live)?;
        let job = LiveJob {
            job: self.job(query.select).await?,
            limit: query.limit,
            limits: self.limits(),
            until_end: self.until_end,
            format: self.format(),
        };
        let has_registry = job.job.registry.is_some();

        let stopping = CancellationToken::new();
        let stop_request = stopping.clone();
        let work = async {
            let input =
                supervisor::alone(self.limits(), Duration::MAX, async move |_| job.run(&stop_request).await);
            let input = input.await.map_err(|error| failure(&error, has_registry))?;
            // It was stopped before it had found its topic.
            if input.topic.is_empty() {
                return Ok(());
            }
            self.report(&[input], Vec::new(), has_registry)
        };
        self.exit_after(signals::supervise(&stopping, work).await?)
    }

    async fn run_script(self, text: &str) -> Result<(), Failure> {
        let script = Script::parse(text).map_err(|error| Failure::Failed(printable(&error.to_string())))?;
        let writes = runtime::writes_records(&script);
        self.check_mode(if writes { RunMode::WritingScript } else { RunMode::PrintingScript })?;
        if self.format.is_some() && !runtime::prints_rows(&script) {
            return Err(Failure::Usage(
                "--format does not apply to a script that prints no rows: remove it".to_owned(),
            ));
        }

        let job = ScriptJob {
            name: writes.then(|| self.script_name()).transpose()?,
            registry: self.registry.open().await?,
            cluster: self.connect.open().await?,
            script,
            until_end: self.until_end,
            reset: self.reset,
            accepts_lost_input: self.accept_lost_input,
            close_idle: self.close_idle,
            memory_bytes: self.max_memory,
            format: self.format(),
        };

        let stopping = CancellationToken::new();
        let stop_request = stopping.clone();
        let work =
            supervisor::alone(self.limits(), Duration::MAX, async move |_| job.run(&stop_request).await);
        let work = async { work.await.map_err(|error| Failure::Failed(printable(&error.to_string()))) };
        self.exit_after(signals::supervise(&stopping, work).await?)
    }

    fn script_name(&self) -> Result<ScriptName, Failure> {
        // The name of a pipe, such as /dev/fd/63, says nothing about the script.
        let stem = self
            .file
            .as_ref()
            .filter(|path| path.is_file() && !path.starts_with("/dev"))
            .and_then(|path| path.file_stem()?.to_str());
        let name = self.name.clone().or_else(|| ScriptName::parse(stem?).ok());
        name.ok_or_else(|| {
            Failure::Usage(
                "a script that writes records stores its state under a name: add --name NAME".to_owned(),
            )
        })
    }

    /// A signal is the normal end of a continuous query, unless that was to run to the end of its input.
    fn exit_after(&self, signal: Option<i32>) -> Result<(), Failure> {
        exit_by(signal.filter(|_| self.until_end))
    }

    /// Says what was read, and chooses the exit code.
    fn report(
        &self,
        inputs: &[InputSummary],
        warnings: Vec<String>,
        has_registry: bool,
    ) -> Result<(), Failure> {
        let mut lines: Vec<_> = inputs.iter().map(InputSummary::summary).collect();
        lines.extend(warnings.into_iter().map(|warning| format!("Warning: {}", with_options(&warning))));

        let is_refused = !self.allow_undecoded && inputs.iter().any(|input| input.undecoded > 0);
        if is_refused {
            let registry = if has_registry { "" } else { "add --schema-registry URL, " };
            lines.push(format!(
                "The result may be wrong: {registry}choose a --key-deserializer or --value-deserializer, \
                 use raw_key and raw_value, or accept it with --allow-undecoded"
            ));
        }
        for line in lines {
            // A closed standard error must not change the exit code.
            let _ = writeln!(io::stderr(), "{}", printable(&line));
        }
        if is_refused { Err(Failure::Reported(UNDECODED)) } else { Ok(()) }
    }
}

/// The console shows the same warnings beside its own controls.
pub(crate) fn with_options(warning: &str) -> String {
    warning
        .replace("the key deserializer", "--key-deserializer")
        .replace("the value deserializer", "--value-deserializer")
}

fn failure(error: &Error, has_registry: bool) -> Failure {
    let text = explain(error);
    Failure::Failed(if has_registry {
        text
    } else {
        text.replace("needs a schema registry", "needs --schema-registry URL")
    })
}

/// The message of an error, which may quote a record, with the option that raises its limit.
fn explain(error: &Error) -> String {
    let text = printable(&error.to_string());
    let option = match error {
        Error::Time(_) => "--timeout",
        Error::Memory | Error::Size => "--max-memory",
        Error::Space => "--max-temp-bytes",
        Error::Ended(_) | Error::Denied(_) | Error::Unavailable(_) | Error::Failed(_) => return text,
    };
    format!("{text}. {option} raises the limit")
}

struct ResultPrinter(ResultWriter<BufWriter<Stdout>>);

/// A reader that has seen enough ends the rows, but not the account of what was read.
fn until_closed(written: io::Result<()>) -> io::Result<ControlFlow<()>> {
    match written {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(ControlFlow::Break(())),
        written => written.map(ControlFlow::Continue),
    }
}

impl Sink for ResultPrinter {
    fn begin(&mut self, columns: Vec<String>) -> io::Result<()> {
        until_closed(self.0.begin(&columns)).map(drop)
    }

    fn row(&mut self, row: Vec<Cell>) -> io::Result<ControlFlow<()>> {
        until_closed(self.0.row(&row))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_have_binary_units() {
        assert_eq!(["4096", "500k", "2G"].map(size), [Ok(4096), Ok(512_000), Ok(2 << 30)]);
        for text in ["", "0", "-1", "1.5G", "G", "1GB", "9999999999T"] {
            assert!(size(text).is_err(), "{text}");
        }
        assert_eq!(memory("1M"), Err("expected at least 32M".to_owned()));
    }

    #[test]
    fn options_of_another_mode_are_refused() {
        let check = |option: &str, mode| {
            let line =
                ["sql", "--bootstrap-server", "kafka:9092", "select 1"].into_iter().chain(option.split(' '));
            let options = <Options as clap::Parser>::try_parse_from(line).expect("valid options");
            options.check_mode(mode).map_err(|failure| failure.to_string())
        };

        assert_eq!(check("--since 1h --until-end", RunMode::Live), Ok(()));
        assert_eq!(check("--name shop --reset --close-idle 1m", RunMode::WritingScript), Ok(()));
        for (option, mode) in [
            ("--until-end", RunMode::OneOff),
            ("--name shop", RunMode::Live),
            ("--timeout 10m", RunMode::Live),
            ("--reset", RunMode::PrintingScript),
            ("--since 1h", RunMode::WritingScript),
        ] {
            let name = option.split(' ').next().unwrap_or_default();
            assert!(check(option, mode).is_err_and(|refusal| refusal.starts_with(name)), "{option}");
        }
    }

    #[test]
    fn since_takes_a_time_or_a_duration() {
        assert_eq!(since("1970-01-02"), Ok(86_400_000));
        assert_eq!(since("50000d"), Ok(0));
        assert!(since("yesterday").is_err());
    }
}
