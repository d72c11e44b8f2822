//! `kafka-console-consumer.sh`: prints the records of topics.

pub(crate) mod format;
mod schemas;

use std::io::{self, Write as _};
use std::path::PathBuf;
use std::time::Duration;

use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::{Output, Tool};
use format::{DEFAULT_FORMATTER, Formatter, FormatterOptions};
use klamm_base::error::ErrorCode;
use klamm_base::process::streams;
use klamm_base::types::TopicPartition;
use klamm_client::client_config::{ClientConfig, Properties, merged};
use klamm_client::cluster::{Bootstrap, Cluster};
use klamm_client::consumer::{Consumer, ConsumerConfig, StartAt, Subscription};
use klamm_client::failure::Failure;
use klamm_client::offsets::{EARLIEST, LATEST};
use klamm_command::OnClosedOutput;
use klamm_command::signals::supervise;

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Bootstrap brokers, comma-separated
    #[arg(long, value_name = "HOST:PORT,…")]
    bootstrap_server: String,
    /// The topic to read
    #[arg(long, required_unless_present = "include", conflicts_with = "include")]
    pub topic: Option<String>,
    /// Regular expression for the topics to read
    #[arg(long, alias = "whitelist", value_name = "REGEX")]
    include: Option<String>,
    /// Read one partition, from its end unless --offset is given
    #[arg(long, value_name = "ID", requires = "topic")]
    partition: Option<i32>,
    /// Start offset: a number, earliest or latest
    #[arg(long, requires = "partition", conflicts_with = "from_beginning")]
    offset: Option<String>,
    /// Start at the earliest offset if the group has no committed offset
    #[arg(long)]
    from_beginning: bool,
    #[arg(skip)]
    pub defaults_to_earliest: bool,
    /// A mistyped topic is then reported instead of created.
    #[arg(skip)]
    pub is_short_form: bool,
    #[command(flatten)]
    limits: ConsumeLimits,
    /// The group to join [default: a generated group id]
    #[arg(long, conflicts_with = "partition")]
    group: Option<String>,
    /// read_committed skips records of transactions that are open or aborted
    #[arg(long, value_name = "LEVEL")]
    isolation_level: Option<String>,
    #[command(flatten)]
    pub format: FormatterOptions,
    /// Skip records that cannot be printed
    #[arg(long)]
    skip_message_on_error: bool,
    /// Print a line at the end, for Kafka's system tests
    #[arg(long, hide = true)]
    enable_systest_events: bool,
    /// Consumer property; repeatable
    #[arg(long, value_name = "KEY=VALUE", conflicts_with = "consumer_property")]
    command_property: Vec<String>,
    /// Deprecated alias of --command-property
    #[arg(long, value_name = "KEY=VALUE", hide = true)]
    consumer_property: Vec<String>,
    /// Consumer properties file
    #[arg(long, value_name = "FILE", conflicts_with = "consumer_config")]
    command_config: Option<PathBuf>,
    /// Deprecated alias of --command-config
    #[arg(long = "consumer.config", value_name = "FILE", hide = true)]
    consumer_config: Option<PathBuf>,
}

/// The end of a console consumer.
#[derive(Debug, clap::Args)]
pub(crate) struct ConsumeLimits {
    /// Exit after this many records; -1 for no limit
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i64).range(-1..))]
    max_messages: Option<i64>,
    /// Exit if no record arrives for this long
    #[arg(long, value_name = "MS")]
    timeout_ms: Option<i64>,
}

impl ConsumeLimits {
    /// The number of records that may follow so many.
    pub(crate) fn remaining(&self, count: u64) -> u64 {
        self.max_messages.and_then(|max| u64::try_from(max).ok()).unwrap_or(u64::MAX).saturating_sub(count)
    }

    /// The end of a wait for records that begins now.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        Instant::now().checked_add(Duration::from_millis(u64::try_from(self.timeout_ms?).ok()?))
    }
}

/// Warns of options that Kafka will remove, on standard output as Kafka does. Each comes with its successor.
pub(crate) fn warn_of_deprecated(options: &[(bool, &str, &str)], output: Output<'_>) -> io::Result<()> {
    for (_, old, new) in options.iter().filter(|(is_used, ..)| *is_used) {
        writeln!(
            output,
            "Option {old} is deprecated and will be removed in a future version. Use {new} instead."
        )?;
    }
    output.flush()
}

/// The group of `--group` or `group.id`, which have to agree.
pub(crate) fn named_group(
    option: Option<&String>,
    properties: &Properties,
) -> Result<Option<String>, Failure> {
    match (option, properties.get("group.id")) {
        (Some(group), Some(named)) if group != named => {
            Err(Failure::Usage(format!("--group {group} and group.id={named} do not match: remove one")))
        }
        (group, named) => Ok(group.or(named).cloned()),
    }
}

impl Options {
    /// The settings of the consumer, with the id of its group.
    fn properties(&self) -> Result<(Properties, String), Failure> {
        let file = self.command_config.as_ref().or(self.consumer_config.as_ref());
        let mut properties = merged(file, &[&self.command_property, &self.consumer_property])?;
        if let Some(level) = &self.isolation_level {
            properties.insert("isolation.level".to_owned(), level.clone());
        }
        if self.is_short_form {
            properties.entry("allow.auto.create.topics".to_owned()).or_insert_with(|| "false".to_owned());
        }

        let reset = properties.get("auto.offset.reset").cloned();
        match reset.as_deref() {
            Some(reset) if self.from_beginning && reset != "earliest" => {
                return Err(Failure::Usage(format!(
                    "Can't simultaneously specify --from-beginning and 'auto.offset.reset={reset}', please remove one option"
                )));
            }
            Some(_) => {}
            None => {
                let reset =
                    if self.from_beginning || self.defaults_to_earliest { "earliest" } else { "latest" };
                properties.insert("auto.offset.reset".to_owned(), reset.to_owned());
            }
        }

        let group = match named_group(self.group.as_ref(), &properties)? {
            Some(group) if self.partition.is_some() => {
                writeln!(
                    streams::stderr(),
                    "Warning: group.id={group} has no effect: --partition reads without a group"
                )?;
                group
            }
            Some(group) => group,
            None => {
                // A group of its own is never continued.
                properties.entry("enable.auto.commit".to_owned()).or_insert_with(|| "false".to_owned());
                format!("console-consumer-{}", rand::random_range(0..100_000))
            }
        };
        Ok((properties, group))
    }

    fn start(&self) -> Result<StartAt, Failure> {
        let default = if self.from_beginning || self.defaults_to_earliest { "earliest" } else { "latest" };
        let offset = self.offset.as_deref().unwrap_or(default);
        match offset.to_ascii_lowercase().as_str() {
            "earliest" => Ok(StartAt::Time(EARLIEST)),
            "latest" => Ok(StartAt::Time(LATEST)),
            number => {
                number.parse().ok().filter(|offset| *offset >= 0).map(StartAt::Offset).ok_or_else(|| {
                    Failure::Usage(format!(
                        "--offset {offset}: expected earliest, latest or a non-negative integer"
                    ))
                })
            }
        }
    }

    async fn open(&self, properties: &Properties, group: &str) -> Result<Consumer, Failure> {
        let mut config = ConsumerConfig::new(properties)?;
        let client = ClientConfig::new(properties, "console-consumer")?;
        let start = self.start()?;
        let subscription = Subscription::new(self.topic.as_deref(), self.include.as_deref())?;
        let cluster = Cluster::connect(&Bootstrap::Brokers(self.bootstrap_server.clone()), client).await?;

        if self.is_short_form
            && self.partition.is_none()
            && let Some(topic) = &self.topic
        {
            let metadata = cluster.topics(Some(vec![topic.clone()])).await?;
            if metadata.iter().any(|topic| topic.error_code == ErrorCode::UnknownTopicOrPartition.code()) {
                writeln!(
                    streams::stderr(),
                    "Topic {topic} does not exist yet. klamm topics --list shows those that do."
                )?;
                // All of its records are new.
                let mut properties = properties.clone();
                properties.insert("auto.offset.reset".to_owned(), "earliest".to_owned());
                config = ConsumerConfig::new(&properties)?;
            }
        }

        match (&self.topic, self.partition) {
            (Some(topic), Some(partition)) => {
                let partition = TopicPartition { topic: topic.as_str().into(), partition };
                // With an offset, the consumer would wait for a mistyped partition.
                if self.is_short_form {
                    cluster
                        .retry(|| cluster.leader(&partition))
                        .await
                        .map_err(|failure| failure.about(&partition.to_string()))?;
                }
                Consumer::assign(&cluster, config, vec![(partition, start)]).await
            }
            _ => Ok(Consumer::subscribe(&cluster, config, group, subscription)),
        }
    }
}

impl Tool for Options {
    fn on_closed_output(&self) -> OnClosedOutput {
        OnClosedOutput::Stop
    }

    async fn run(self, output: Output<'_>) -> Result<(), Failure> {
        let deprecated = [
            (!self.consumer_property.is_empty(), "--consumer-property", "--command-property"),
            (self.consumer_config.is_some(), "--consumer.config", "--command-config"),
            self.format.deprecated(),
        ];
        warn_of_deprecated(&deprecated, output)?;
        self.consume(DEFAULT_FORMATTER, output).await
    }
}

/// How far a consumer has come.
#[derive(Default)]
struct ConsumeProgress {
    count: u64,
    /// True if the last record has a schema and is neither printed nor skipped. The registry may be the wrong one, so the
    /// group must get the record again.
    is_pending: bool,
}

impl Options {
    /// Runs the tool, with this formatter unless `--formatter` names another.
    pub(crate) async fn consume(self, formatter: &str, output: Output<'_>) -> Result<(), Failure> {
        let (properties, group) = self.properties()?;
        let mut formatter = self.format.formatter(formatter).await?;
        let stopping = CancellationToken::new();
        let consume = async {
            let opened = stopping.run_until_cancelled(self.open(&properties, &group)).await;
            let Some(mut consumer) = opened.transpose()? else { return Ok(()) };

            let mut progress = ConsumeProgress::default();
            let printed = stopping
                .run_until_cancelled(self.print(&mut consumer, &mut formatter, &mut progress, output))
                .await;
            let printed = printed.unwrap_or(Ok(()));
            let flushed = output.flush();
            if progress.is_pending || flushed.is_err() || matches!(printed, Err(Failure::Io { .. })) {
                consumer.discard_unprocessed();
            }
            consumer.close().await;

            // A closed standard error must not hide the outcome.
            let _ = writeln!(io::stderr(), "Processed a total of {} messages", progress.count);
            printed?;
            flushed?;
            if self.enable_systest_events {
                writeln!(output, "shutdown_complete")?;
            }
            Ok(())
        };
        // A signal is the regular end of a consumer.
        supervise(&stopping, consume).await.map(|_| ())
    }

    async fn print(
        &self,
        consumer: &mut Consumer,
        formatter: &mut Formatter,
        progress: &mut ConsumeProgress,
        output: Output<'_>,
    ) -> Result<(), Failure> {
        while self.limits.remaining(progress.count) > 0 {
            // The last record is left to the code below, so that the loop can end after it.
            let limit = self.limits.remaining(progress.count) - 1;
            let mut consumed = formatter.write_buffered(consumer, limit, &mut progress.count, output)?;
            if consumed.is_none() {
                // Only offsets of records that have left the buffer are committed.
                output.flush()?;
                consumed = consumer.next(self.limits.deadline()).await?;
            }
            let Some(consumed) = consumed else { return Ok(()) };
            *progress = ConsumeProgress { count: progress.count + 1, is_pending: formatter.has_schemas() };
            match formatter.write(&consumed, output).await {
                Err(Failure::Failed(text)) if self.skip_message_on_error || formatter.skips_errors() => {
                    let line = format!("Error processing message, skipping this message: {text}");
                    streams::print_instead_of_output(&line)?;
                }
                Err(Failure::Failed(text)) if progress.is_pending => {
                    return Err(Failure::Failed(format!(
                        "{text}\nTo skip such records, add --skip-message-on-error."
                    )));
                }
                written => written?,
            }
            progress.is_pending = false;
        }
        Ok(())
    }
}
