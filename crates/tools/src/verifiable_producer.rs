//! `kafka-verifiable-producer.sh`: writes increasing numbers and prints the outcome of each record as JSON.

use std::path::PathBuf;
use std::time::Instant;

use bytes::Bytes;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::options::json_string;
use super::{Output, Tool};
use klamm_base::clock::Clock;
use klamm_base::error::ErrorCode;
use klamm_client::client_config::{ClientConfig, Properties, merged};
use klamm_client::cluster::{Bootstrap, Cluster};
use klamm_client::failure::Failure;
use klamm_client::producer::{Delivery, Producer, ProducerConfig, ProducerRecord};
use klamm_command::OnClosedOutput;
use klamm_command::signals::{exit_by, supervise};
use klamm_record_io::java::double;
use klamm_record_io::load::throttle;

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Bootstrap brokers, comma-separated
    #[arg(long, alias = "broker-list", value_name = "HOST:PORT,…")]
    bootstrap_server: String,
    /// The topic to write to
    #[arg(long)]
    topic: String,
    /// The number of records; -1 for no limit
    #[arg(long, value_name = "N", default_value_t = -1)]
    max_messages: i64,
    /// Records per second; -1 for no limit
    #[arg(long, value_name = "N", default_value_t = -1)]
    throughput: i32,
    /// Required acknowledgements: -1 for all, 1 or 0
    #[arg(long, default_value = "-1", value_parser = ["-1", "0", "1"])]
    acks: String,
    /// Timestamp of the first record, as Unix time in milliseconds; -1 for now
    #[arg(long, value_name = "MS", default_value_t = -1, value_parser = clap::value_parser!(i64).range(-1..))]
    message_create_time: i64,
    /// Prefix each value with this number and a dot
    #[arg(long, value_name = "N")]
    value_prefix: Option<i32>,
    /// Cycle through the keys 0 to N-1
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    repeating_keys: Option<u64>,
    /// Producer properties file, which overrides the options
    #[arg(long, value_name = "FILE", conflicts_with = "producer_config")]
    command_config: Option<PathBuf>,
    /// Deprecated alias of --command-config
    #[arg(long = "producer.config", value_name = "FILE", hide = true)]
    producer_config: Option<PathBuf>,
}

impl Tool for Options {
    fn on_closed_output(&self) -> OnClosedOutput {
        // An endless run has no work to finish.
        if self.max_messages < 0 { OnClosedOutput::Stop } else { OnClosedOutput::Continue }
    }

    async fn run(self, output: Output<'_>) -> Result<(), Failure> {
        if self.throughput == 0 {
            return Err(Failure::Usage(
                "--throughput 0: expected a positive number, or -1 for no limit".to_owned(),
            ));
        }
        if self.producer_config.is_some() {
            writeln!(
                output,
                "Option --producer.config has been deprecated and will be removed in a future version. Use --command-config instead."
            )?;
        }
        let defaults =
            [("acks", self.acks.as_str()), ("retries", "0"), ("bootstrap.servers", &self.bootstrap_server)];
        let mut properties =
            Properties::from(defaults.map(|(name, value)| (name.to_owned(), value.to_owned())));
        properties.extend(merged(self.command_config.as_ref().or(self.producer_config.as_ref()), &[])?);
        let client = ClientConfig::new(&properties, "producer-1")?;
        let config = ProducerConfig::new(&properties)?;
        let servers = properties.remove("bootstrap.servers").unwrap_or_default();
        let cluster = Cluster::connect(&Bootstrap::Brokers(servers), client).await?;
        let (producer, deliveries) = Producer::open(&cluster, &self.topic, config).await?;
        let stopping = CancellationToken::new();
        exit_by(supervise(&stopping, self.produce(producer, deliveries, &stopping, output)).await?)
    }
}

impl Options {
    async fn produce(
        &self,
        mut producer: Producer,
        mut deliveries: mpsc::UnboundedReceiver<Delivery>,
        stopping: &CancellationToken,
        output: Output<'_>,
    ) -> Result<(), Failure> {
        event("startup_complete", "", output)?;
        let start = Instant::now();
        let start_ms = Clock::system().now_ms();
        let mut sent = 0;
        let mut acked = 0;

        let send = async {
            while sent < u64::try_from(self.max_messages).unwrap_or(u64::MAX) {
                tokio::select! {
                    biased;
                    () = stopping.cancelled() => break,
                    Some(delivery) = deliveries.recv() => acked += self.report(&delivery, output)?,
                    () = throttle(start, sent, self.throughput.into()) => {
                        producer.send(self.record(sent, Clock::system().now_ms() - start_ms)).await?;
                        sent += 1;
                    }
                }
            }
            Ok::<_, Failure>(())
        };
        let ended = send.await;

        producer.flush().await;
        while let Ok(delivery) = deliveries.try_recv() {
            acked += self.report(&delivery, output)?;
        }
        event("shutdown_complete", "", output)?;

        #[expect(clippy::cast_precision_loss, reason = "far from 2^52 records")]
        let average = double(acked as f64 / start.elapsed().as_secs_f64());
        let target = self.throughput;
        let totals = format!(
            r#","sent":{sent},"acked":{acked},"target_throughput":{target},"avg_throughput":{average}"#
        );
        event("tool_data", &totals, output)?;
        ended
    }

    fn record(&self, number: u64, elapsed_ms: i64) -> ProducerRecord {
        let prefix = self.value_prefix.map(|prefix| format!("{prefix}.")).unwrap_or_default();
        ProducerRecord {
            key: self.repeating_keys.map(|keys| (number % keys).to_string().into()),
            value: Some(format!("{prefix}{number}").into()),
            timestamp: (self.message_create_time >= 0)
                .then(|| self.message_create_time.saturating_add(elapsed_ms)),
            ..ProducerRecord::default()
        }
    }

    /// Prints the outcome of a batch and returns the number of acknowledged records.
    fn report(&self, delivery: &Delivery, output: Output<'_>) -> Result<usize, Failure> {
        let text = |bytes: &Option<Bytes>| match bytes {
            Some(bytes) => json_string(&String::from_utf8_lossy(bytes)),
            None => "null".to_owned(),
        };
        let topic = json_string(&self.topic);
        let partition = delivery.partition;

        for (index, sent) in (0..).zip(&delivery.records) {
            let record =
                format!(r#","key":{},"value":{},"topic":{topic}"#, text(&sent.key), text(&sent.value));
            match &delivery.result {
                Ok(base) => {
                    let offset = if *base < 0 { -1 } else { base + index };
                    event(
                        "producer_send_success",
                        &format!(r#"{record},"partition":{partition},"offset":{offset}"#),
                        output,
                    )?;
                }
                Err(failure) => {
                    let class = exception(failure);
                    let message = json_string(&failure.to_string());
                    let error = format!(
                        r#"{record},"exception":"class org.apache.kafka.common.errors.{class}Exception","message":{message}"#
                    );
                    event("producer_send_error", &error, output)?;
                }
            }
        }
        Ok(if delivery.result.is_ok() { delivery.records.len() } else { 0 })
    }
}

/// The name of Kafka's exception for a failure, without its suffix.
fn exception(failure: &Failure) -> String {
    match failure.code() {
        None | Some(ErrorCode::NetworkException) => "Network".to_owned(),
        Some(ErrorCode::RequestTimedOut) => "Timeout".to_owned(),
        Some(ErrorCode::MessageTooLarge) => "RecordTooLarge".to_owned(),
        Some(code) => {
            let name = format!("{code:?}");
            ["Error", "Failed", "Number"]
                .iter()
                .fold(name.as_str(), |name, suffix| name.trim_end_matches(suffix))
                .to_owned()
        }
    }
}

/// Prints an event. Each of its further members begins with a comma.
fn event(name: &str, members: &str, output: Output<'_>) -> Result<(), Failure> {
    writeln!(output, r#"{{"timestamp":{},"name":"{name}"{members}}}"#, Clock::system().now_ms())?;
    Ok(output.flush()?)
}
