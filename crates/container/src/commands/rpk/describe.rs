//! `rpk topic describe`.

use std::io::{self, Write as _};

use kafka_protocol::messages::BrokerId;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;

use super::connection::RpkConnection;
use super::print_table;
use super::topic::name_of;
use klamm_base::process::streams;
use klamm_base::types::TopicPartition;
use klamm_client::admin::configs::{self, ConfigResourceKind};
use klamm_client::cluster::Cluster;
use klamm_client::failure::{Failure, check};
use klamm_client::offsets::{EARLIEST, LATEST, Offsets, list_offsets};

#[derive(Debug, clap::Args)]
pub(super) struct Describe {
    #[arg(required = true)]
    topics: Vec<String>,
    #[arg(short = 's', long)]
    print_summary: bool,
    #[arg(short = 'c', long)]
    print_configs: bool,
    #[arg(short = 'p', long)]
    print_partitions: bool,
    #[arg(short = 'a', long)]
    print_all: bool,
}

impl Describe {
    pub async fn run(self, connection: &RpkConnection) -> Result<(), Failure> {
        let chosen = match [self.print_summary, self.print_configs, self.print_partitions] {
            _ if self.print_all || self.topics.len() > 1 => [true; 3],
            [false, false, false] => [true, true, false],
            chosen => chosen,
        };
        let has_titles = chosen.iter().filter(|is_chosen| **is_chosen).count() > 1;

        let cluster = connection.open().await?;
        for topic in cluster.topics(Some(self.topics)).await? {
            check(topic.error_code, None).map_err(|failure| failure.about(&name_of(&topic)))?;

            let titles = ["SUMMARY", "CONFIGS", "PARTITIONS"].into_iter().zip(chosen);
            for (title, _) in titles.filter(|(_, is_chosen)| *is_chosen) {
                if has_titles {
                    writeln!(streams::stdout(), "{title}\n{}", "=".repeat(title.len()))?;
                }
                match title {
                    "SUMMARY" => print_summary(&topic)?,
                    "CONFIGS" => print_configs(&cluster, &name_of(&topic)).await?,
                    _ => print_partitions(&cluster, &topic).await?,
                }
                if has_titles {
                    writeln!(streams::stdout())?;
                }
            }
        }
        Ok(())
    }
}

fn print_summary(topic: &MetadataResponseTopic) -> io::Result<()> {
    let replicas = topic.partitions.first().map_or(0, |first| first.replica_nodes.len());
    let internal = topic.is_internal.then(|| ("INTERNAL", "true".to_owned()));
    let counts = [("PARTITIONS", topic.partitions.len().to_string()), ("REPLICAS", replicas.to_string())];
    let rows: Vec<_> =
        internal.into_iter().chain(counts).map(|(name, value)| vec![name.to_owned(), value]).collect();
    print_table(&["NAME", &name_of(topic)], &rows)
}

async fn print_configs(cluster: &Cluster, topic: &str) -> Result<(), Failure> {
    let mut rows = Vec::new();
    for config in configs::describe(cluster, ConfigResourceKind::Topic, topic).await? {
        let value =
            if config.is_sensitive { "(sensitive)" } else { config.value.as_deref().unwrap_or_default() };
        rows.push(
            [&*config.name, value, configs::source_name(config.config_source)].map(str::to_owned).to_vec(),
        );
    }
    rows.sort();
    Ok(print_table(&["KEY", "VALUE", "SOURCE"], &rows)?)
}

async fn print_partitions(cluster: &Cluster, topic: &MetadataResponseTopic) -> Result<(), Failure> {
    let mut partitions: Vec<_> = topic.partitions.iter().collect();
    partitions.sort_by_key(|partition| partition.partition_index);
    let key = |partition: i32| TopicPartition { topic: name_of(topic).into(), partition };
    let at = |time: i64| {
        partitions.iter().map(|partition| (key(partition.partition_index), time)).collect::<Vec<_>>()
    };
    let starts = list_offsets(cluster, at(EARLIEST)).await?;
    let ends = list_offsets(cluster, at(LATEST)).await?;

    let ids = |nodes: &[BrokerId]| {
        let mut ids: Vec<i32> = nodes.iter().map(|node| node.0).collect();
        ids.sort_unstable();
        format!("{ids:?}").replace(',', "")
    };
    let mut rows = Vec::new();
    for partition in &partitions {
        let offset = |offsets: &Offsets| match offsets.get(&key(partition.partition_index)) {
            Some(Ok(found)) => found.offset.to_string(),
            _ => "-".to_owned(),
        };
        let numbers = [partition.partition_index, partition.leader_id.0, partition.leader_epoch];
        let rest = [ids(&partition.replica_nodes), offset(&starts), offset(&ends)];
        rows.push(numbers.iter().map(i32::to_string).chain(rest).collect::<Vec<_>>());
    }

    Ok(print_table(
        &["PARTITION", "LEADER", "EPOCH", "REPLICAS", "LOG-START-OFFSET", "HIGH-WATERMARK"],
        &rows,
    )?)
}
