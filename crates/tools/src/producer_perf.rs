//! `kafka-producer-perf-test.sh`: measures how fast records are written.

use std::io::Write as _;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use bytes::Bytes;
use regex::Regex;
use tokio_util::sync::CancellationToken;

use super::options::read_text;
use super::{Output, Tool};
use klamm_base::process::streams;
use klamm_client::client_config::{ClientConfig, Properties, merged, value};
use klamm_client::cluster::{Bootstrap, Cluster};
use klamm_client::failure::Failure;
use klamm_client::metrics::PRODUCER;
use klamm_client::producer::{Producer, ProducerConfig};
use klamm_command::signals::{exit_by, supervise};
use klamm_record_io::load::{KeyGenerator, Load, Payloads};

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Bootstrap brokers, comma-separated
    #[arg(long, value_name = "HOST:PORT,…")]
    bootstrap_server: Option<String>,
    /// The topic to write to
    #[arg(long)]
    topic: String,
    /// The number of records
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    num_records: u64,
    /// Record size in bytes
    #[arg(
        long,
        value_name = "BYTES",
        conflicts_with_all = ["payload_file", "payload_monotonic"],
        required_unless_present_any = ["payload_file", "payload_monotonic"]
    )]
    record_size: Option<u32>,
    /// Text file with records, one of which is chosen at random for each send
    #[arg(long, value_name = "FILE", conflicts_with = "payload_monotonic")]
    payload_file: Option<PathBuf>,
    /// Regular expression that separates the records in the file
    #[arg(long, value_name = "TEXT", default_value = "\\n")]
    payload_delimiter: String,
    /// Send increasing integers from 0 as payloads
    #[arg(long)]
    payload_monotonic: bool,
    /// Records per second, or -1 for as many as possible
    #[arg(long, value_name = "N", value_parser = parse_throughput)]
    throughput: f64,
    /// Producer properties
    #[arg(long, value_name = "KEY=VALUE", num_args = 1.., conflicts_with = "producer_props")]
    command_property: Vec<String>,
    /// Deprecated alias of --command-property
    #[arg(long, value_name = "KEY=VALUE", num_args = 1.., hide = true)]
    producer_props: Vec<String>,
    /// Producer properties file
    #[arg(long, value_name = "FILE", conflicts_with = "producer_config")]
    command_config: Option<PathBuf>,
    /// Deprecated alias of --command-config
    #[arg(long = "producer.config", value_name = "FILE", hide = true)]
    producer_config: Option<PathBuf>,
    /// Number of warm-up records, which the steady-state summary excludes
    #[arg(long, value_name = "N", default_value_t = 0)]
    warmup_records: u64,
    /// Reporting interval in milliseconds
    #[arg(long, value_name = "MS", default_value_t = 5_000, value_parser = clap::value_parser!(u64).range(1..))]
    reporting_interval: u64,
    /// Key distribution: none, or the numbers below --record-key-range in round-robin or random order
    #[arg(long, value_enum, default_value = "none")]
    key_distribution: KeyDistribution,
    /// The number of different keys
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    record_key_range: Option<u64>,
    /// Seed for random keys and payloads
    #[arg(long, value_name = "N", default_value_t = 0)]
    random_seed: i64,
    /// Print the metrics of the producer at the end
    #[arg(long)]
    print_metrics: bool,
    /// Not supported: klamm's producer has no transactions
    #[arg(long, value_name = "ID", hide = true)]
    transactional_id: Option<String>,
    /// Not supported: klamm's producer has no transactions
    #[arg(long, value_name = "MS", hide = true)]
    transaction_duration_ms: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum KeyDistribution {
    None,
    Range,
    Random,
}

impl Options {
    fn keys(&self) -> KeyGenerator {
        match self.record_key_range {
            Some(range) if self.key_distribution == KeyDistribution::Random => KeyGenerator::Random(range),
            Some(range) => KeyGenerator::RoundRobin(range),
            None => KeyGenerator::None,
        }
    }

    fn properties(&self, output: Output<'_>) -> Result<Properties, Failure> {
        for (is_used, old, new) in [
            (!self.producer_props.is_empty(), "--producer-props", "--command-property"),
            (self.producer_config.is_some(), "--producer.config", "--command-config"),
        ] {
            if is_used {
                writeln!(
                    output,
                    "Option {old} has been deprecated and will be removed in a future version. Use {new} instead."
                )?;
            }
        }

        let file = self.command_config.as_ref().or(self.producer_config.as_ref());
        let mut properties = merged(file, &[&self.command_property, &self.producer_props])?;
        if (self.key_distribution == KeyDistribution::None) == self.record_key_range.is_some() {
            let text = "--record-key-range and --key-distribution range or random must be used together";
            return Err(Failure::Usage(text.to_owned()));
        }
        if value(&properties, "acks") == Some("0") {
            writeln!(
                streams::stderr(),
                "Warning: acks=0 is measured as acks=1: klamm's producer waits for responses"
            )?;
        }
        if let Some(servers) = &self.bootstrap_server {
            properties.insert("bootstrap.servers".to_owned(), servers.clone());
        }

        let has_transactions = self.transactional_id.is_some()
            || self.transaction_duration_ms.is_some()
            || properties.contains_key("transactional.id");
        if has_transactions {
            let text = "klamm's producer has no transactions yet: measure them with Apache Kafka's tool";
            return Err(Failure::Usage(text.to_owned()));
        }
        if self.warmup_records >= self.num_records {
            return Err(Failure::Usage("--warmup-records must be less than --num-records".to_owned()));
        }
        Ok(properties)
    }

    fn payloads(&self, output: Output<'_>) -> Result<Payloads, Failure> {
        if let Some(file) = &self.payload_file {
            writeln!(output, "Reading payloads from: {}", file.display())?;
            // A delimiter such as | or * is no useful regular expression, and stands for itself.
            let typed = &self.payload_delimiter;
            let mut patterns = [Regex::new(typed), Regex::new(&regex::escape(typed))].into_iter().flatten();
            let delimiter = patterns.find(|regex| !regex.is_match(""));
            let delimiter =
                delimiter.ok_or_else(|| Failure::Usage("--payload-delimiter is empty".to_owned()))?;
            let text = read_text(file)?;
            let mut records: Vec<_> =
                delimiter.split(&text).map(|text| Bytes::copy_from_slice(text.as_bytes())).collect();
            records.pop_if(|last| last.is_empty());
            if text.is_empty() {
                return Err(Failure::Failed(format!("{} is empty", file.display())));
            }
            writeln!(output, "Number of records read: {}", records.len())?;
            return Ok(Payloads::Chosen(records));
        }
        Ok(self.record_size.map_or(Payloads::Numbers, Payloads::Random))
    }
}

impl Tool for Options {
    async fn run(self, output: Output<'_>) -> Result<(), Failure> {
        let properties = self.properties(output)?;
        let load = Load {
            records: self.num_records,
            warmup_records: self.warmup_records,
            throughput: self.throughput,
            keys: self.keys(),
            payloads: self.payloads(output)?,
            seed: self.random_seed.cast_unsigned(),
            reporting_interval: Duration::from_millis(self.reporting_interval),
        };

        if self.warmup_records > 0 {
            writeln!(
                output,
                "Warmup first {} records. Steady state results will print after the complete test summary.",
                self.warmup_records
            )?;
        }
        output.flush()?;

        let client = ClientConfig::new(&properties, "perf-producer-client")?;
        let config = ProducerConfig::new(&properties)?;
        let servers = properties.get("bootstrap.servers").cloned();
        let servers =
            servers.ok_or_else(|| Failure::Usage("--bootstrap-server names the brokers".to_owned()))?;
        let cluster = Cluster::connect(&Bootstrap::Brokers(servers), client).await?;

        let metrics = config.metrics.clone();
        let start = Instant::now();
        let (producer, deliveries) = Producer::open(&cluster, &self.topic, config).await?;
        let stopping = CancellationToken::new();
        let signal = supervise(&stopping, load.run(producer, deliveries, &stopping, output)).await?;

        if self.print_metrics {
            metrics.print(&PRODUCER, &cluster.config().client_id, start.elapsed(), output)?;
        }
        exit_by(signal)
    }
}

/// Parses `--throughput`. With 0 Kafka's tools would wait for ever.
pub(crate) fn parse_throughput(text: &str) -> Result<f64, &'static str> {
    let throughput = text.parse().ok().filter(|rate: &f64| rate.is_normal());
    throughput.ok_or("expected a positive number, or -1 for no limit")
}
