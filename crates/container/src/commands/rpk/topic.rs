//! `rpk topic`.

use std::io::{self, Write as _};

use kafka_protocol::messages::metadata_response::MetadataResponseTopic;

use super::connection::RpkConnection;
use super::consume::Consume;
use super::describe::Describe;
use super::produce::Produce;
use super::{block_on, pair, print_table};
use crate::commands::until_output_closes;
use klamm_base::error::ErrorCode;
use klamm_base::process::streams;
use klamm_client::admin::topics::{self, NewTopic};
use klamm_client::consumer::Subscription;
use klamm_client::failure::Failure;

#[derive(Debug, clap::Subcommand)]
pub(super) enum RpkTopicCommand {
    Create(Create),
    #[command(alias = "ls")]
    List {
        /// Include internal topics
        #[arg(short, long)]
        internal: bool,
        #[command(flatten)]
        selection: TopicSelection,
    },
    #[command(alias = "info")]
    Describe(Describe),
    #[command(mut_arg("topics", |topics| topics.required(true)))]
    Delete(TopicSelection),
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
    /// Write records from standard input
    Produce(Produce),
    /// Print records
    Consume(Consume),
}

#[derive(Debug, clap::Args)]
pub(super) struct TopicSelection {
    topics: Vec<String>,
    /// The topics are regular expressions, which must match whole names
    #[arg(short, long, requires = "topics")]
    regex: bool,
}

impl TopicSelection {
    /// Returns the topics that exist and match; all if none is named.
    async fn find(&self, connection: &RpkConnection) -> Result<Vec<MetadataResponseTopic>, Failure> {
        let pattern = |text: &String| {
            let invalid = |_| Failure::Failed(format!("{text} is not a valid regular expression"));
            let text = Some(text.as_str());
            Subscription::new(text.filter(|_| !self.regex), text).map_err(invalid)
        };
        let patterns = self.topics.iter().map(pattern).collect::<Result<Vec<_>, _>>()?;
        let mut all = connection.open().await?.topics(None).await?;
        all.retain(|topic| {
            let name = name_of(topic);
            let matches = |pattern: &Subscription| match pattern {
                Subscription::Topics(names) => names.contains(&name),
                Subscription::Pattern(pattern) => pattern.is_match(&name),
            };
            patterns.is_empty() || patterns.iter().any(matches)
        });
        Ok(all)
    }
}

pub(super) fn name_of(topic: &MetadataResponseTopic) -> String {
    topic.name.as_ref().map(|name| name.to_string()).unwrap_or_default()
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

impl RpkTopicCommand {
    pub fn run(self, connection: &RpkConnection) -> Result<(), Failure> {
        match self {
            Self::Create(options) => block_on(options.run(connection)),
            Self::Produce(options) => block_on(options.run(connection)),
            Self::Consume(options) => until_output_closes(block_on(options.run(connection))),
            Self::Describe(options) => block_on(options.run(connection)),
            Self::List { internal, selection } => {
                Ok(print_list(block_on(selection.find(connection))?, internal)?)
            }
            Self::Delete(selection) => block_on(delete(selection, connection)),
            Self::AlterConfig { topics, set, delete, .. } => {
                let added: Vec<String> = set.iter().map(|(key, value)| format!("{key}=[{value}]")).collect();
                for topic in &topics {
                    let mut arguments = vec!["--alter".to_owned(), format!("--topic={topic}")];
                    for (option, list) in [("--add-config", &added), ("--delete-config", &delete)] {
                        if !list.is_empty() {
                            arguments.push(format!("{option}={}", list.join(",")));
                        }
                    }
                    connection.tool("configs", &arguments)?;
                }
                Ok(())
            }
            Self::AddPartitions { topic, num } => {
                let metadata =
                    block_on(async { connection.open().await?.topics(Some(vec![topic.clone()])).await })?;
                let total = metadata
                    .first()
                    .map_or(0, |metadata| metadata.partitions.len())
                    .saturating_add(num)
                    .to_string();

                // kafka-topics takes a regular expression.
                let pattern = name(&topic)?.replace('.', "\\.");
                connection.tool("topics", &["--alter", "--topic", &pattern, "--partitions", &total])
            }
        }
    }
}

async fn delete(selection: TopicSelection, connection: &RpkConnection) -> Result<(), Failure> {
    let names: Vec<String> = if selection.regex {
        // The schema registry's topic is deleted only by its name.
        let is_meant = |topic: &&MetadataResponseTopic| !topic.is_internal && name_of(topic) != "_schemas";
        selection.find(connection).await?.iter().filter(is_meant).map(name_of).collect()
    } else {
        selection.topics
    };
    let cluster = connection.open().await?;
    let mut rows = Vec::new();
    for name in names {
        let status = match topics::delete(&cluster, std::slice::from_ref(&name)).await {
            Ok(()) => "OK".to_owned(),
            // Scripts look for this code.
            Err(failure) if failure.code() == Some(ErrorCode::UnknownTopicOrPartition) => {
                format!("UNKNOWN_TOPIC_OR_PARTITION: {failure}")
            }
            Err(failure) => failure.to_string(),
        };
        rows.push(vec![name, status]);
    }
    print_table(&["TOPIC", "STATUS"], &rows)?;
    if rows.iter().all(|row| row[1] == "OK") { Ok(()) } else { Err(Failure::Reported(1)) }
}

/// Refuses text that a tool would take for a pattern of several topics.
fn name(topic: &str) -> Result<&str, Failure> {
    let is_name =
        !topic.is_empty() && topic.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    if is_name { Ok(topic) } else { Err(Failure::Failed(format!("{topic:?} is not the name of a topic"))) }
}

pub(super) fn print_list(mut topics: Vec<MetadataResponseTopic>, has_internal: bool) -> io::Result<()> {
    topics.retain(|topic| has_internal || !topic.is_internal);
    topics.sort_by(|left, right| left.name.cmp(&right.name));
    let row = |topic: &MetadataResponseTopic| {
        let replicas = topic.partitions.first().map_or(0, |first| first.replica_nodes.len());
        vec![name_of(topic), topic.partitions.len().to_string(), replicas.to_string()]
    };
    print_table(&["NAME", "PARTITIONS", "REPLICAS"], &topics.iter().map(row).collect::<Vec<_>>())
}

/// True for Redpanda's own topic keys, except those of schema validation.
fn is_idle(key: &str) -> bool {
    key.starts_with("redpanda.") && !klamm_config::schemas::is_key(key) || key == "write.caching"
}

impl Create {
    async fn run(mut self, connection: &RpkConnection) -> Result<(), Failure> {
        for (key, _) in self.topic_config.extract_if(.., |(key, _)| is_idle(key)) {
            writeln!(streams::stderr(), "Warning: {key} has no effect: klamm has no such setting")?;
        }

        let new_topic = |name: &String| {
            NewTopic::new(name, self.partitions, self.replicas).with_configs(self.topic_config.clone())
        };
        let results =
            topics::create(&*connection.open().await?, self.topics.iter().map(new_topic).collect(), self.dry)
                .await?;

        let mut rows = Vec::new();
        let mut has_failed = false;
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
