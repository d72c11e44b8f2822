//! `kafka-console-share-consumer.sh`: prints the records that a share group delivers.

use std::io::{self, Write as _};
use std::path::PathBuf;

use tokio::time::timeout_at;
use tokio_util::sync::CancellationToken;

use super::console_consumer::format::{DEFAULT_FORMATTER, Formatter, FormatterOptions};
use super::console_consumer::{ConsumeLimits, named_group, warn_of_deprecated};
use super::{Output, Tool};
use klamm_base::process::streams;
use klamm_client::client_config::{ClientConfig, merged};
use klamm_client::cluster::{Bootstrap, Cluster};
use klamm_client::consumer::ConsumedRecord;
use klamm_client::consumer::share::{Acknowledge, ShareConfig, ShareConsumer};
use klamm_client::failure::Failure;
use klamm_command::OnClosedOutput;
use klamm_command::signals::supervise;

/// Default of the group and of the client id.
const NAME: &str = "console-share-consumer";

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Bootstrap brokers, comma-separated
    #[arg(long, value_name = "HOST:PORT,…")]
    bootstrap_server: String,
    /// The topic to read
    #[arg(long)]
    topic: String,
    /// The share group to join [default: console-share-consumer]
    #[arg(long)]
    group: Option<String>,
    #[command(flatten)]
    limits: ConsumeLimits,
    /// Reject the records instead of accepting them
    #[arg(long, conflicts_with = "release")]
    reject: bool,
    /// Release the records, so that they are delivered again
    #[arg(long)]
    release: bool,
    /// Reject a record that cannot be printed, and continue
    #[arg(long)]
    reject_message_on_error: bool,
    #[command(flatten)]
    format: FormatterOptions,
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
    #[arg(long, value_name = "FILE", hide = true)]
    consumer_config: Option<PathBuf>,
}

impl Tool for Options {
    fn on_closed_output(&self) -> OnClosedOutput {
        OnClosedOutput::Stop
    }

    async fn run(self, output: Output<'_>) -> Result<(), Failure> {
        let deprecated = [
            (!self.consumer_property.is_empty(), "--consumer-property", "--command-property"),
            (self.consumer_config.is_some(), "--consumer-config", "--command-config"),
            self.format.deprecated(),
        ];
        warn_of_deprecated(&deprecated, output)?;

        let file = self.command_config.as_ref().or(self.consumer_config.as_ref());
        let properties = merged(file, &[&self.command_property, &self.consumer_property])?;
        let group = named_group(self.group.as_ref(), &properties)?.unwrap_or_else(|| NAME.to_owned());
        let mut formatter = self.format.formatter(DEFAULT_FORMATTER).await?;
        let config = ShareConfig::new(&properties)?;
        let client = ClientConfig::new(&properties, NAME)?;
        let cluster = Cluster::connect(&Bootstrap::Brokers(self.bootstrap_server.clone()), client).await?;

        let stopping = CancellationToken::new();
        let consume = async {
            let mut consumer = ShareConsumer::subscribe(cluster, config, group, self.topic.clone());
            let mut count = 0;
            let ended = self.consume(&mut consumer, &mut formatter, &stopping, &mut count, output).await;
            consumer.close().await;
            // A closed standard error must not hide the outcome.
            let _ = writeln!(io::stderr(), "Processed a total of {count} messages");
            ended?;
            if self.enable_systest_events {
                writeln!(output, "shutdown_complete")?;
            }
            Ok(())
        };
        // A signal is the regular end of a consumer.
        supervise(&stopping, consume).await.map(|_| ())
    }
}

impl Options {
    async fn consume(
        &self,
        consumer: &mut ShareConsumer,
        formatter: &mut Formatter,
        stopping: &CancellationToken,
        count: &mut u64,
        output: Output<'_>,
    ) -> Result<(), Failure> {
        while self.limits.remaining(*count) > 0 {
            let poll = async {
                match self.limits.deadline() {
                    Some(deadline) => timeout_at(deadline, consumer.poll()).await.ok(),
                    None => Some(consumer.poll().await),
                }
            };
            let Some(acquired) = stopping.run_until_cancelled(poll).await.flatten().transpose()? else {
                break;
            };

            let mut outcomes = Vec::new();
            let remaining = usize::try_from(self.limits.remaining(*count)).unwrap_or(usize::MAX);
            let print = async {
                for consumed in acquired.records.iter().take(remaining) {
                    *count += 1;
                    outcomes.push(self.print(consumed, formatter, output).await?);
                }
                Ok(())
            };
            let printed = print.await;

            // Only records that have left the buffer are acknowledged.
            let flushed = output.flush();
            if flushed.is_err() || matches!(printed, Err(Failure::Io { .. })) {
                outcomes.clear();
            }
            consumer.acknowledge(acquired, &outcomes).await;
            printed?;
            flushed?;
        }
        Ok(())
    }

    async fn print(
        &self,
        consumed: &ConsumedRecord,
        formatter: &mut Formatter,
        output: Output<'_>,
    ) -> Result<Acknowledge, Failure> {
        match formatter.write(consumed, output).await {
            Err(Failure::Failed(text)) if self.reject_message_on_error || formatter.skips_errors() => {
                let line = format!("Error processing message, rejecting this message: {text}");
                streams::print_instead_of_output(&line)?;
                Ok(Acknowledge::Reject)
            }
            Err(failure) => Err(failure),
            Ok(()) if self.reject => Ok(Acknowledge::Reject),
            Ok(()) if self.release => Ok(Acknowledge::Release),
            Ok(()) => Ok(Acknowledge::Accept),
        }
    }
}
