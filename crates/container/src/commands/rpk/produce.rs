//! `rpk topic produce`.

use std::collections::BTreeMap;
use std::io::{self, Write as _};

use super::connection::RpkConnection;
use super::format::{Grammar, OutputLayout, PrintedFields};
use super::pair;
use klamm_base::clock::Clock;
use klamm_base::process::streams;
use klamm_base::types::datetime::parse_duration_ms;
use klamm_client::client_config::Properties;
use klamm_client::failure::Failure;
use klamm_client::producer::{Producer, ProducerConfig, ProducerRecord};

const REPORT: &str = r"Produced to partition %p at offset %o with timestamp %d.\n";

#[derive(Debug, clap::Args)]
pub(super) struct Produce {
    /// Topic of the records without %t
    topic: Option<String>,
    /// Text with %t, %k, %v and %p; %k{json} and %v{json} read one JSON value
    #[arg(short, long, default_value = r"%v\n", value_parser = Grammar::parse)]
    format: Grammar,
    /// What to print for each record, as for consume
    #[arg(short, long, default_value = REPORT, value_parser = OutputLayout::parse)]
    output_format: OutputLayout,
    #[arg(short, long)]
    key: Option<String>,
    #[arg(short = 'H', long, value_name = "KEY:VALUE", value_parser = pair)]
    header: Vec<(String, String)>,
    #[arg(short, long, default_value_t = -1, allow_negative_numbers = true)]
    partition: i32,
    /// Write empty values as tombstones
    #[arg(short = 'Z', long)]
    tombstone: bool,
    #[arg(short = 'z', long, default_value = "none")]
    compression: String,
    #[arg(long, default_value = "-1", allow_negative_numbers = true)]
    acks: String,
    #[arg(long, value_parser = parse_duration_ms)]
    delivery_timeout: Option<i64>,
    #[arg(long)]
    max_message_bytes: Option<u32>,
    /// Always applies
    #[arg(long = "allow-auto-topic-creation")]
    _creates_topics: bool,
}

impl Produce {
    fn config(&self) -> Result<ProducerConfig, Failure> {
        let keys = [
            ("compression.type", Some(self.compression.clone())),
            ("acks", Some(self.acks.clone())),
            ("delivery.timeout.ms", self.delivery_timeout.filter(|ms| *ms > 0).map(|ms| ms.to_string())),
            ("max.request.size", self.max_message_bytes.map(|bytes| bytes.to_string())),
        ];
        let set: Properties =
            keys.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect();
        ProducerConfig::new(&set)
    }

    pub async fn run(self, connection: &RpkConnection) -> Result<(), Failure> {
        let config = self.config()?;
        let cluster = connection.open().await?;
        let mut producers = BTreeMap::new();
        let mut count = 0;

        // Like rpk, it reports each record before it reads the next one.
        let mut input = io::BufReader::new(io::stdin());
        while let Some(mut parts) = self.format.read(&mut input)? {
            let mut text =
                |letter: char| parts.remove(&letter).map(|part| String::from_utf8_lossy(&part).into_owned());
            let topic = text('t').or_else(|| self.topic.clone());
            let topic =
                topic.ok_or_else(|| Failure::Failed("name a topic, or read it with %t".to_owned()))?;
            let partition = match text('p') {
                Some(text) => {
                    text.parse::<i32>().map_err(|_| Failure::Failed(format!("{text:?} is no partition")))?
                }
                None => self.partition,
            };
            let key = parts
                .remove(&'k')
                .or_else(|| self.key.clone().map(String::into_bytes))
                .filter(|key| !key.is_empty());
            let value = Some(parts.remove(&'v').unwrap_or_default())
                .filter(|value| !self.tombstone || !value.is_empty());

            let timestamp = Clock::system().now_ms();
            let record = ProducerRecord {
                key: key.clone().map(Into::into),
                value: value.clone().map(Into::into),
                headers: self
                    .header
                    .iter()
                    .map(|(name, value)| (name.clone(), Some(value.clone().into())))
                    .collect(),
                partition: Some(partition).filter(|partition| *partition >= 0),
                timestamp: Some(timestamp),
                tag: 0,
            };

            let (mut producer, mut deliveries) = match producers.remove(&topic) {
                Some(open) => open,
                None => Producer::open(&cluster, &topic, config.clone()).await?,
            };
            producer.send(record).await?;
            producer.flush().await;

            while let Ok(delivery) = deliveries.try_recv() {
                let fields = PrintedFields {
                    topic: &topic,
                    partition: delivery.partition,
                    offset: delivery.result?,
                    timestamp,
                    key: key.as_deref(),
                    value: value.as_deref(),
                    headers: self
                        .header
                        .iter()
                        .map(|(name, value)| (name.clone().into(), value.clone().into()))
                        .collect(),
                };
                count += 1;
                self.output_format.write(&fields, count, &mut streams::stdout())?;
                streams::stdout().flush()?;
            }
            producers.insert(topic, (producer, deliveries));
        }
        Ok(())
    }
}
