//! `rpk topic`.

use std::io::{self, BufRead as _, Write as _};

use kafka_protocol::messages::metadata_response::MetadataResponseTopic;

use super::connection::Connection;
use super::{block_on, pair, print_table};
use klamm_base::error::ErrorCode;
use klamm_client::admin::topics::{self, NewTopic};
use klamm_client::client_config::Properties;
use klamm_client::failure::Failure;
use klamm_client::producer::{Producer, ProducerConfig, Record};

#[derive(Debug, clap::Subcommand)]
pub(super) enum Action {
    Create(Create),
    #[command(alias = "ls")]
    List {
        /// Include internal topics
        #[arg(short, long)]
        internal: bool,
    },
    #[command(alias = "info")]
    Describe {
        topic: String,
    },
    Delete {
        #[arg(required = true)]
        topics: Vec<String>,
    },
    AlterConfig {
        #[arg(required = true)]
        topics: Vec<String>,
        #[arg(short, long, value_name = "KEY=VALUE", value_parser = pair)]
        set: Vec<(String, String)>,
        #[arg(short, long, value_name = "KEY")]
        delete: Vec<String>,
        /// klamm never asks
        #[arg(long = "no-confirm")]
        _no_confirm: bool,
    },
    AddPartitions {
        topic: String,
        #[arg(short, long)]
        num: usize,
    },
    /// Write the lines of standard input as records. kafka-console-consumer reads them
    Produce(Produce),
}

#[derive(Debug, clap::Args)]
pub(super) struct Create {
    #[arg(required = true)]
    topics: Vec<String>,
    #[arg(short, long, default_value_t = -1, allow_negative_numbers = true)]
    partitions: i32,
    #[arg(short, long, default_value_t = -1, allow_negative_numbers = true)]
    replicas: i16,
    #[arg(short = 'c', long, alias = "config", value_name = "KEY=VALUE", value_parser = pair)]
    topic_config: Vec<(String, String)>,
    #[arg(long)]
    if_not_exists: bool,
    /// Only validate
    #[arg(short, long)]
    dry: bool,
}

#[derive(Debug, clap::Args)]
pub(super) struct Produce {
    topic: String,
    #[arg(short, long)]
    key: Option<String>,
    #[arg(short = 'H', long, value_name = "KEY:VALUE", value_parser = pair)]
    header: Vec<(String, String)>,
    #[arg(short, long)]
    partition: Option<i32>,
}

impl Action {
    pub fn run(self, connection: &Connection) -> Result<(), Failure> {
        // kafka-topics takes a regular expression.
        let exact = |topic: &str| topic.replace('.', "\\.");
        match self {
            Self::Create(options) => block_on(options.run(connection)),
            Self::Produce(options) => block_on(options.run(connection)),
            Self::List { internal } => {
                block_on(async { Ok(print_list(connection.open().await?.topics(None).await?, internal)?) })
            }
            Self::Describe { topic } => {
                connection.tool("topics", &["--describe", "--topic", &exact(name(&topic)?)])
            }
            Self::Delete { topics } => topics.iter().try_for_each(|topic| {
                connection.tool("topics", &["--delete", "--topic", &exact(name(topic)?)])
            }),
            Self::AlterConfig { topics, set, delete, .. } => topics.iter().try_for_each(|topic| {
                let mut arguments = vec!["--alter".to_owned(), format!("--topic={topic}")];
                let added: Vec<String> = set.iter().map(|(key, value)| format!("{key}=[{value}]")).collect();
                for (option, list) in [("--add-config", &added), ("--delete-config", &delete)] {
                    arguments.extend((!list.is_empty()).then(|| format!("{option}={}", list.join(","))));
                }
                connection.tool("configs", &arguments)
            }),
            Self::AddPartitions { topic, num } => {
                let found =
                    block_on(async { connection.open().await?.topics(Some(vec![topic.clone()])).await })?;
                let total =
                    found.first().map_or(0, |found| found.partitions.len()).saturating_add(num).to_string();
                connection
                    .tool("topics", &["--alter", "--topic", &exact(name(&topic)?), "--partitions", &total])
            }
        }
    }
}

/// Refuses text that a tool would take for a pattern of several topics.
fn name(topic: &str) -> Result<&str, Failure> {
    let is_name =
        !topic.is_empty() && topic.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    if is_name { Ok(topic) } else { Err(Failure::Failed(format!("{topic:?} is not the name of a topic"))) }
}

pub(super) fn print_list(mut topics: Vec<MetadataResponseTopic>, has_internal: bool) -> io::Result<()> {
    topics.retain(|topic| has_internal || !topic.is_internal);
    topics.sort_by(|one, other| one.name.cmp(&other.name));
    let row = |topic: &MetadataResponseTopic| {
        let name = topic.name.as_ref().map(|name| name.to_string()).unwrap_or_default();
        let replicas = topic.partitions.first().map_or(0, |first| first.replica_nodes.len());
        vec![name, topic.partitions.len().to_string(), replicas.to_string()]
    };
    print_table(&["NAME", "PARTITIONS", "REPLICAS"], &topics.iter().map(row).collect::<Vec<_>>())
}

/// True for Redpanda's own topic keys, except those of schema validation.
fn is_idle(key: &str) -> bool {
    key.starts_with("redpanda.") && !klamm_config::schemas::is_key(key) || key == "write.caching"
}

impl Create {
    async fn run(mut self, connection: &Connection) -> Result<(), Failure> {
        for (key, _) in self.topic_config.extract_if(.., |(key, _)| is_idle(key)) {
            writeln!(io::stderr(), "Warning: {key} has no effect: klamm has no such setting")?;
        }
        let new = |name: &String| {
            NewTopic::new(name, self.partitions, self.replicas).with_configs(self.topic_config.clone())
        };
        let results =
            topics::create(&*connection.open().await?, self.topics.iter().map(new).collect(), self.dry)
                .await?;
        let (mut rows, mut has_failed) = (Vec::new(), false);
        for (name, result) in self.topics.iter().zip(results) {
            let exists =
                result.as_ref().is_err_and(|failure| failure.code() == Some(ErrorCode::TopicAlreadyExists));
            let status = match &result {
                Ok(_) => "OK".to_owned(),
                Err(_) if exists && self.if_not_exists => "OK (topic already exists)".to_owned(),
                // Scripts look for this code.
                Err(_) if exists => "TOPIC_ALREADY_EXISTS: Topic with this name already exists.".to_owned(),
                Err(failure) => failure.to_string(),
            };
            has_failed |= result.is_err() && !(exists && self.if_not_exists);
            rows.push(vec![name.clone(), status]);
        }
        print_table(&["TOPIC", "STATUS"], &rows)?;
        if has_failed { Err(Failure::Reported(1)) } else { Ok(()) }
    }
}

impl Produce {
    async fn run(self, connection: &Connection) -> Result<(), Failure> {
        let config = ProducerConfig::new(&Properties::new())?;
        let (mut producer, mut deliveries) =
            Producer::open(&connection.open().await?, &self.topic, config).await?;
        let template = Record {
            key: self.key.map(Into::into),
            headers: self.header.into_iter().map(|(name, value)| (name, Some(value.into()))).collect(),
            partition: self.partition,
            ..Record::default()
        };
        // Like rpk, it reports each record before it reads the next one.
        for line in io::stdin().lock().split(b'\n') {
            producer.send(Record { value: Some(line?.into()), ..template.clone() }).await?;
            producer.flush().await;
            while let Ok(delivery) = deliveries.try_recv() {
                writeln!(
                    io::stdout(),
                    "Produced to partition {} at offset {}.",
                    delivery.partition,
                    delivery.result?
                )?;
            }
        }
        Ok(())
    }
}
