//! `kafka-console-producer.sh`: writes the lines of standard input as records.

mod input;
mod outcomes;
mod schemas;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::convert::Infallible;
use std::future::pending;
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use klamm_registry_client::{RegistryClient, Scalar};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::serde_properties::format_of;
use super::{Output, Tool};
use input::read_chunks;
use klamm_base::error::ErrorCode;
use klamm_client::client_config::{ClientConfig, Properties, merged};
use klamm_client::cluster::{Bootstrap, Cluster};
use klamm_client::failure::Failure;
use klamm_client::producer::{Delivery, Producer, ProducerConfig, ProducerRecord};
use klamm_command::signals::{exit_by, supervise};
use klamm_command::warn;
use klamm_record_io::line_reader::LineReader;
use klamm_record_io::line_splitter::LineSplitter;
use outcomes::{LineOutcomes, LossCause};
use schemas::{ProducerSchemas, take_requested_schemas, warn_of_unused_schemas};

/// The reader of Kafka's tool.
const READER: &str = "org.apache.kafka.tools.LineMessageReader";
/// Ctrl-C ends the writer of a pipe too, possibly within a line. The signal may be handled this long after that end.
const SIGNAL_DELAY_MAX: Duration = Duration::from_millis(50);
/// Time after a signal from which the tool would seem to hang.
const SLOW_STOP: Duration = Duration::from_secs(2);

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Bootstrap brokers, comma-separated
    #[arg(long, alias = "broker-list", value_name = "HOST:PORT,…")]
    bootstrap_server: String,
    /// The topic to write to
    #[arg(long)]
    pub topic: String,
    /// Send synchronously: wait for each response before sending the next record
    #[arg(long)]
    sync: bool,
    /// Compression codec: none, gzip, snappy, lz4 or zstd; gzip if given without a value
    #[arg(long, value_name = "CODEC", num_args = 0..=1, default_missing_value = "gzip")]
    compression_codec: Option<String>,
    /// Batch size in bytes
    #[arg(long, value_name = "BYTES")]
    batch_size: Option<u32>,
    /// Batch size in bytes; use --batch-size
    #[arg(long, value_name = "BYTES", hide = true)]
    max_partition_memory_bytes: Option<u32>,
    /// Number of retries [default: 3]
    #[arg(long, value_name = "N")]
    message_send_max_retries: Option<u32>,
    /// Backoff before a retry [default: 100]
    #[arg(long, value_name = "MS")]
    retry_backoff_ms: Option<u32>,
    /// Linger time: how long a batch waits for more records [default: 1000]
    #[arg(long, value_name = "MS")]
    timeout: Option<u32>,
    /// Required acknowledgements: all, 1 or 0 [default: all]
    #[arg(long, value_name = "ACKS")]
    request_required_acks: Option<String>,
    /// Request timeout [default: 1500]
    #[arg(long, value_name = "MS")]
    request_timeout_ms: Option<u32>,
    /// Maximum time to wait for a missing topic [default: 60000]
    #[arg(long, value_name = "MS")]
    max_block_ms: Option<u32>,
    /// Buffer memory in bytes for unsent records [default: 33554432]
    #[arg(long, value_name = "BYTES")]
    max_memory_bytes: Option<u64>,
    /// Metadata refresh interval [default: 300000]
    #[arg(long, value_name = "MS")]
    metadata_expiry_ms: Option<u64>,
    /// No effect: the operating system sizes the buffer
    #[arg(long, value_name = "BYTES", hide = true)]
    socket_buffer_size: Option<u32>,
    /// Reader of the lines: LineMessageReader, or with a schema AvroMessageReader, ProtobufMessageReader or
    /// JsonSchemaMessageReader
    #[arg(long, value_name = "CLASS")]
    line_reader: Option<String>,
    /// True if a lost record or an unused schema is an error.
    #[arg(skip)]
    pub is_strict: bool,
    /// Encodes the plain notation with the topic's schemas.
    #[arg(skip)]
    pub registry: Option<Arc<RegistryClient>>,
    /// The chosen types of keys and of values.
    #[arg(skip)]
    pub scalars: [Option<Scalar>; 2],
    /// Format of the lines: parse.key=true, key.separator=\t, parse.headers=true, headers.delimiter=\t,
    /// headers.separator=, headers.key.separator=:, null.marker=NULL, ignore.error=true; with a schema
    /// also schema.registry.url=, value.schema=, value.schema.file=, value.schema.id=, value.refs=, key.schema=,
    /// key.serializer=, auto.register=false, use.latest.version=true; repeatable
    #[arg(long, value_name = "KEY=VALUE", conflicts_with = "property")]
    reader_property: Vec<String>,
    /// Deprecated alias of --reader-property
    #[arg(long, value_name = "KEY=VALUE", hide = true)]
    property: Vec<String>,
    /// Properties file with the settings of --reader-property
    #[arg(long, value_name = "FILE")]
    reader_config: Option<PathBuf>,
    /// Producer property; repeatable
    #[arg(long, value_name = "KEY=VALUE", conflicts_with = "producer_property")]
    command_property: Vec<String>,
    /// Deprecated alias of --command-property
    #[arg(long, value_name = "KEY=VALUE", hide = true)]
    producer_property: Vec<String>,
    /// Producer properties file
    #[arg(long, value_name = "FILE", conflicts_with = "producer_config")]
    command_config: Option<PathBuf>,
    /// Deprecated alias of --command-config
    #[arg(long = "producer.config", value_name = "FILE", hide = true)]
    producer_config: Option<PathBuf>,
}

impl Options {
    /// Warns of options that Kafka will remove, on standard output as Kafka does.
    fn warn(&self, output: Output<'_>) -> Result<(), Failure> {
        let old = [
            (!self.producer_property.is_empty(), "--producer-property", "--command-property"),
            (self.producer_config.is_some(), "--producer.config", "--command-config"),
            (!self.property.is_empty(), "--property", "--reader-property"),
        ];
        for (_, old, new) in old.iter().filter(|(is_used, ..)| *is_used) {
            writeln!(
                output,
                "Warning: {old} is deprecated and will be removed in a future version. Use {new} instead."
            )?;
        }
        if self.max_partition_memory_bytes.is_some() {
            writeln!(
                output,
                "Warning: --max-partition-memory-bytes is deprecated and will be removed in Apache Kafka 5.0. Use --batch-size instead."
            )?;
        }
        Ok(())
    }

    /// The settings of the producer. An option wins over a property, and that over the default of the option.
    fn properties(&self) -> Result<Properties, Failure> {
        let file = self.command_config.as_ref().or(self.producer_config.as_ref());
        let mut properties = merged(file, &[&self.command_property, &self.producer_property])?;
        let text = |value: Option<u32>| value.map(|value| value.to_string());
        for (name, option, default) in [
            ("compression.type", self.compression_codec.clone(), "none"),
            ("metadata.max.age.ms", self.metadata_expiry_ms.map(|ms| ms.to_string()), "300000"),
            ("linger.ms", text(self.timeout), "1000"),
            ("acks", self.request_required_acks.clone(), "-1"),
            ("request.timeout.ms", text(self.request_timeout_ms), "1500"),
            ("retries", text(self.message_send_max_retries), "3"),
            ("retry.backoff.ms", text(self.retry_backoff_ms), "100"),
            ("buffer.memory", self.max_memory_bytes.map(|bytes| bytes.to_string()), "33554432"),
            ("batch.size", text(self.max_partition_memory_bytes.or(self.batch_size)), "16384"),
            ("max.block.ms", text(self.max_block_ms), "60000"),
        ] {
            if let Some(value) = option {
                properties.insert(name.to_owned(), value);
            } else {
                properties.entry(name.to_owned()).or_insert_with(|| default.to_owned());
            }
        }
        Ok(properties)
    }

    /// Runs the tool, with this reader unless `--line-reader` names another.
    pub(crate) async fn produce(self, reader: &str) -> Result<(), Failure> {
        let mut reader_properties =
            merged(self.reader_config.as_ref(), &[&self.reader_property, &self.property])?;
        let requested_schemas = if self.registry.is_some() {
            take_requested_schemas(&mut reader_properties)?
        } else {
            Default::default()
        };
        let is_schema = |key: &String| key.starts_with("value.schema") || key.starts_with("key.schema");
        if self.is_strict && self.line_reader.is_none() && reader_properties.keys().any(is_schema) {
            return Err(Failure::Usage(
                "a schema needs --line-reader, such as AvroMessageReader. To name a registered type, use \
                 --schema-registry URL with value.schema.full.name or key.schema.full.name"
                    .to_owned(),
            ));
        }

        let mut reader = LineRecordReader::new(
            self.line_reader.as_deref().unwrap_or(reader),
            reader_properties,
            &self.topic,
        )
        .await?;
        let properties = self.properties()?;
        let client = ClientConfig::new(&properties, "console-producer")?;
        let config = ProducerConfig::new(&properties)?;
        let cluster = Cluster::connect(&Bootstrap::Brokers(self.bootstrap_server.clone()), client).await?;

        if self.registry.is_some() || self.scalars != [None; 2] {
            reader.schemas = Some(
                Box::pin(ProducerSchemas::of_topic(
                    &self,
                    &cluster,
                    &requested_schemas,
                    reader.lines.parses_key,
                ))
                .await?,
            );
        }
        if self.is_strict && self.registry.is_none() && self.line_reader.is_none() {
            Box::pin(warn_of_unused_schemas(&self, &cluster, reader.lines.parses_key)).await?;
        }

        let writer = LineProducer {
            options: &self,
            cluster,
            config,
            reader,
            lines: LineSplitter::default(),
            open: None,
            outcomes: LineOutcomes::default(),
            has_warned_of_encoding: false,
            has_warned_of_return: false,
        };
        writer.run().await
    }
}

/// Makes a record of each line.
struct LineRecordReader {
    lines: LineReader,
    schemas: Option<ProducerSchemas>,
}

impl LineRecordReader {
    async fn new(class: &str, mut properties: Properties, topic: &str) -> Result<Self, Failure> {
        let schemas = match format_of(class, "MessageReader") {
            Some(format) => Some(ProducerSchemas::take(&mut properties, format, topic).await?),
            None if class.ends_with("LineMessageReader") => None,
            None => {
                return Err(Failure::Usage(format!(
                    "--line-reader {class}: klamm cannot load Java classes; --help lists the readers that it has"
                )));
            }
        };
        Ok(Self { lines: LineReader::new(&properties)?, schemas })
    }

    /// A blank line is no JSON, so no record is lost.
    fn skips(&mut self, line: &[u8]) -> bool {
        let is_blank = self.schemas.as_ref().is_some_and(ProducerSchemas::takes_json)
            && line.iter().all(|byte| *byte == b' ');
        is_blank && self.lines.skip(line)
    }

    async fn read(&mut self, line: &[u8]) -> Result<ProducerRecord, Failure> {
        let mut record = self.lines.parse(line)?;
        if let Some(schemas) = &mut self.schemas {
            let encoded = match str::from_utf8(line) {
                Ok(_) => schemas.encode(&mut record).await.map_err(|error| error.to_string()),
                Err(error) => Err(format!("{error}. Convert the input to UTF-8")),
            };
            encoded.map_err(|error| refused_line(self.lines.line_number(), &error))?;
        }
        Ok(record)
    }
}

/// The error of a line at which the tool ends.
fn refused_line(number: u64, cause: &str) -> Failure {
    Failure::Failed(format!("Could not write line {number}: {cause}\nNeither it nor a later line was sent."))
}

impl Tool for Options {
    /// Like Kafka's script it reports records that are lost, and ends with exit code 0 all the same; with `--sync` it ends
    /// at the first one.
    async fn run(self, output: Output<'_>) -> Result<(), Failure> {
        self.warn(output)?;
        output.flush()?;
        self.produce(READER).await
    }
}

/// Turns lines into records.
struct LineProducer<'a> {
    options: &'a Options,
    cluster: Arc<Cluster>,
    config: ProducerConfig,
    reader: LineRecordReader,
    lines: LineSplitter,
    /// Opened by the first record, so that an empty input creates no topic.
    open: Option<(Producer, mpsc::UnboundedReceiver<Delivery>)>,
    /// Has the lines only if a loss ends the tool.
    outcomes: LineOutcomes,
    has_warned_of_encoding: bool,
    has_warned_of_return: bool,
}

impl LineProducer<'_> {
    /// Writes standard input. If that ends early, tells the user where to resume.
    async fn run(mut self) -> Result<(), Failure> {
        let stopping = CancellationToken::new();
        let options = self.options;
        let mut is_flushed = false;
        let write = async {
            let copied = self.copy(&stopping).await;
            // Lines that were read before an error are written too.
            self.flush().await;
            is_flushed = true;
            copied
        };
        let write = async {
            tokio::select! {
                written = write => written,
                never = announce_slow_stop(&stopping), if options.is_strict => match never {},
            }
        };
        let ended = supervise(&stopping, write).await;

        // A loss takes precedence, or the user would resume at the line of a later error.
        if is_flushed && let Some(summary) = self.outcomes.loss_summary() {
            return Err(Failure::Failed(summary));
        }

        match (ended, self.outcomes.progress().filter(|_| options.is_strict)) {
            (Ok(Some(signal)), Some(progress)) => {
                notify(&progress);
                exit_by(Some(signal))
            }
            (Err(Failure::Failed(error)), Some(progress)) => {
                let later = if is_flushed { "" } else { " Later ones may have been written too." };
                Err(Failure::Failed(format!("{error}\n{progress}{later}")))
            }
            (ended, _) => {
                exit_by(ended?)?;
                self.outcomes.unreported_loss.map_or(Ok(()), Err)
            }
        }
    }

    /// Sends the lines of standard input until it ends, a line is lost, or the tool is stopped.
    async fn copy(&mut self, stopping: &CancellationToken) -> Result<(), Failure> {
        let mut chunks = read_chunks();
        loop {
            let delivered = async { self.open.as_mut()?.1.recv().await };
            tokio::select! {
                biased;
                () = stopping.cancelled() => break,
                Some(delivery) = delivered => self.options.settle(delivery, &mut self.outcomes),
                chunk = chunks.recv() => {
                    let Some(chunk) = chunk else {
                        let is_cut_off = self.lines.partial_bytes() > 0
                            && timeout(SIGNAL_DELAY_MAX, stopping.cancelled()).await.is_ok();
                        if is_cut_off {
                            break;
                        }

                        self.lines.end();
                        return self.send_lines().await;
                    };
                    self.lines.push(&chunk?);
                    self.send_lines().await?;
                }
            }

            if self.outcomes.has_loss() {
                return Ok(());
            }
        }

        chunks.close();
        // A read that is under way may still return during the flush.
        self.flush().await;
        if let Ok(chunk) = chunks.try_recv() {
            self.lines.push(&chunk?);
            self.send_lines().await?;
        }

        let bytes = self.lines.partial_bytes();
        if bytes > 0 && !self.outcomes.has_loss() {
            notify(&format!("The last line was incomplete and was not sent ({bytes} bytes)"));
        }
        Ok(())
    }

    /// Sends the complete lines, and warns of input that was not taken as a user would expect.
    async fn send_lines(&mut self) -> Result<(), Failure> {
        let sent = self.parse_and_send().await;

        // Kafka's tool replaces the bytes silently, and a schema refuses them.
        let warns_of_encoding =
            self.options.is_strict && self.reader.schemas.is_none() && !self.has_warned_of_encoding;
        if warns_of_encoding && let Some(number) = self.reader.lines.first_non_utf8_line() {
            self.has_warned_of_encoding = true;
            warn(&format!(
                "line {number} is not UTF-8. Invalid bytes in it and in later lines are replaced with U+FFFD. To keep \
                 the text, convert the input to UTF-8."
            ));
        }

        let warns_of_return = (self.options.is_strict || sent.is_err()) && !self.has_warned_of_return;
        if warns_of_return && let Some(number) = self.lines.first_lone_return() {
            self.has_warned_of_return = true;
            warn(&format!(
                "line {number} ends with a carriage return without a line feed. Unlike sed and tail, this tool counts \
                 each of those as a line break."
            ));
        }
        sent
    }

    async fn parse_and_send(&mut self) -> Result<(), Failure> {
        let mut records = VecDeque::new();
        if self.reader.schemas.is_none() && !self.options.sync {
            let parsed = self.reader.lines.parse_all(&mut self.lines, &mut records);
            self.send(&mut records).await?;
            return parsed;
        }

        while !self.outcomes.has_loss()
            && let Some(line) = self.lines.pop()
        {
            if self.reader.skips(line) {
                if self.options.ends_at_loss() {
                    self.outcomes.mark_done(self.reader.lines.line_number());
                }
                continue;
            }
            records.push_back(self.reader.read(line).await?);
            self.send(&mut records).await?;
            if self.options.sync {
                self.flush().await;
            }
        }
        Ok(())
    }

    /// Queues records until a line is lost. Further ones would wait for delivery timeouts of their own.
    async fn send(&mut self, records: &mut VecDeque<ProducerRecord>) -> Result<(), Failure> {
        while !records.is_empty() && !self.outcomes.has_loss() {
            let (producer, deliveries) = match &mut self.open {
                Some(open) => open,
                none => none.insert(
                    Producer::open(&self.cluster, &self.options.topic, self.config.clone())
                        .await
                        .map_err(|failure| self.options.explain(failure))?,
                ),
            };

            let mut sending = producer.send_all(records);
            let sent = loop {
                tokio::select! {
                    biased;
                    Some(delivery) = deliveries.recv() => self.options.settle(delivery, &mut self.outcomes),
                    sent = &mut sending => break sent,
                }
                if self.outcomes.has_loss() {
                    return Ok(());
                }
            };
            drop(sending);

            match sent {
                Err(failure) if failure.code() == Some(ErrorCode::MessageTooLarge) => {
                    let ProducerRecord { key, value, tag, .. } = records.pop_front().unwrap_or_default();
                    if self.options.ends_at_loss() {
                        return Err(refused_line(tag, &failure.to_string()));
                    }
                    self.options.print_loss(key.as_ref(), value.as_ref(), &failure, &mut self.outcomes);
                }
                sent => sent?,
            }
        }
        Ok(())
    }

    /// Waits for the outcome of all records that were sent.
    async fn flush(&mut self) {
        let Some((producer, deliveries)) = &mut self.open else { return };

        let mut flushing = pin!(producer.flush());
        loop {
            tokio::select! {
                Some(delivery) = deliveries.recv() => self.options.settle(delivery, &mut self.outcomes),
                () = &mut flushing => break,
            }
        }

        while let Ok(delivery) = deliveries.try_recv() {
            self.options.settle(delivery, &mut self.outcomes);
        }
    }
}

/// Prints a line about a run whose exit code is not 0. Ctrl-C may have ended the reader of standard error too.
fn notify(text: &str) {
    let _ = writeln!(io::stderr(), "{text}");
}

/// Tells the user why the tool is still running after a signal. Never returns.
async fn announce_slow_stop(stopping: &CancellationToken) -> Infallible {
    stopping.cancelled().await;
    sleep(SLOW_STOP).await;

    notify("Writing the lines that were already read. Interrupt again to stop at once.");
    pending().await
}

impl Options {
    /// Records the outcome if a loss ends the tool, and otherwise prints the lost records.
    fn settle(&self, delivery: Delivery, outcomes: &mut LineOutcomes) {
        if self.ends_at_loss() {
            // At once, as the outcome of the other lines may take a delivery timeout.
            if let Some(LossCause { place, failure }) = outcomes.record(delivery) {
                notify(&format!("{place}: {}", self.explain(failure)));
            }
        } else if let Err(failure) = delivery.result {
            for sent in &delivery.records {
                self.print_loss(sent.key.as_ref(), sent.value.as_ref(), &failure, outcomes);
            }
        }
    }

    /// A user who may write to no topic is refused a producer id, with an error that names the cluster.
    fn explain(&self, failure: Failure) -> Failure {
        let is_denied = failure.code() == Some(ErrorCode::ClusterAuthorizationFailed);
        failure.about(&format!(
            "topic {}{}",
            self.topic,
            if is_denied { " needs the Write permission" } else { "" }
        ))
    }

    /// True if the first record that is not written ends the tool.
    fn ends_at_loss(&self) -> bool {
        self.sync || self.is_strict
    }

    /// Reports a record that was not written, as Kafka's tool does.
    fn print_loss(
        &self,
        key: Option<&Bytes>,
        value: Option<&Bytes>,
        failure: &Failure,
        outcomes: &mut LineOutcomes,
    ) {
        let size = |bytes: Option<&Bytes>| match bytes {
            Some(bytes) => format!("{} bytes", bytes.len()),
            None => "null".to_owned(),
        };
        let topic = &self.topic;
        let key = size(key);
        let value = size(value);
        let written = writeln!(
            io::stderr(),
            "Error when sending message to topic {topic} with key: {key}, value: {value} with error: {failure}"
        );
        if written.is_err() {
            outcomes.unreported_loss = Some(failure.clone());
        }
    }
}
