//! `klamm dump`: writes topics, records, schemas, offsets and ACLs of a cluster as files that `klamm seed` reads. It works with any Kafka.
//!
//! Offsets of groups are converted to numbers of records, because a new topic begins at 0 and has no transaction markers.
//! Partitions are read one after the other, so the same contents always give the same files.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use uuid::Uuid;

use super::Output;
use super::options::{Connect, TopicPattern, is_listed, join, json_string, unintended_matches};
use super::seed::warn;
use klamm_base::clock::Clock;
use klamm_base::process::local_path;
use klamm_base::process::private;
use klamm_base::types::{Offset, TopicPartition, invalid_topic_name};
use klamm_client::admin::access;
use klamm_client::admin::configs::{self, ConfigResourceKind};
use klamm_client::cluster::Cluster;
use klamm_client::failure::{Failure, check};
use klamm_client::groups;
use klamm_client::offsets::list_offsets;
use klamm_client::reader::{Extent, Scan, check_topic, extents};
use klamm_command::RunCommand;
use klamm_config::remote::{ENABLE, URL};
use klamm_registry::TOPIC as SCHEMAS_TOPIC;
use klamm_security::acl::{AclParts, Operation, PatternType, Permission, ResourceType};
use klamm_security::grants::{Grant, Right};
use klamm_seed::limits::{Config, TopicLimits, size_warning};
use klamm_seed::record_file::RecordFile;

/// Source of a value that was set for the topic (`ConfigSource.DYNAMIC_TOPIC_CONFIG`).
const TOPIC_SOURCE: i8 = 1;
/// Asks for the first offset on the leader's disk.
const EARLIEST_LOCAL: i64 = -4;
/// Size of a topic from which the loss of its compression is worth a warning.
const NOTABLE_BYTES: u64 = 8 << 20;
/// Length of a YAML key above which it needs the explicit form, with `?`. The limit is 1,024 characters.
const IMPLICIT_KEY_BYTES_MAX: usize = 1_000;

/// Write topics, records, schemas, offsets and ACLs of a cluster into files for klamm seed
///
/// Only committed records are written, up to the last stable offset of each partition. Passwords cannot be read from a cluster.
/// Works with Apache Kafka too.
#[derive(Debug, clap::Parser)]
#[command(name = "dump", bin_name = "klamm dump")]
pub(crate) struct Dump {
    #[command(flatten)]
    connect: Connect,
    /// Topics to write, a regular expression [default: all]
    #[arg(long, value_name = "REGEX")]
    topic: Option<String>,
    /// Fail instead of warning if no topic matches, or if records are left out, as behind an open transaction
    #[arg(long)]
    strict: bool,
    /// New directory for seed.yaml and a file with the records of each topic
    #[arg(value_name = "DIR")]
    directory: PathBuf,
}

/// A committed offset.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct DumpedCommit {
    offset: Offset,
    group: String,
    metadata: String,
}

/// State of a dump across its topics.
struct Dumper<'a> {
    cluster: &'a Arc<Cluster>,
    directory: &'a Path,
    /// Committed offsets of each partition that was not read yet, the lowest first.
    commits: BTreeMap<TopicPartition, Vec<DumpedCommit>>,
    /// YAML entries of the partitions, by group and topic.
    groups: BTreeMap<String, BTreeMap<String, Vec<String>>>,
    /// Names of files in lower case.
    files: BTreeSet<String>,
    records: u64,
    /// Topics whose compression a seed would not repeat.
    decompressed: Vec<String>,
    is_strict: bool,
}

impl RunCommand for Dump {
    async fn run(self, output: Output<'_>) -> Result<(), Failure> {
        local_path::check("the dump", &self.directory).map_err(Failure::Failed)?;
        let pattern = self.topic.as_deref().map(TopicPattern::new).transpose()?;
        let directory = self.directory.display();
        if klamm_base::directory::content(&self.directory).is_ok_and(|names| !names.is_empty()) {
            return Err(Failure::Failed(format!("{directory} is not empty: choose a new directory")));
        }
        let cluster = self.connect.open().await?;
        private::create_directory(&self.directory)
            .map_err(|error| Failure::Failed(format!("cannot create {directory}: {error}")))?;
        let file = self.directory.join("seed.yaml");
        let count = dump(&cluster, &self, pattern.as_ref(), &file).await.map_err(|failure| {
            Failure::Failed(format!(
                "{failure}\nThe dump is incomplete: remove its files from {directory} and run it again."
            ))
        })?;
        writeln!(output, "{}: {count} records", file.display())?;
        Ok(())
    }
}

/// Writes all files, and returns the number of records.
async fn dump(
    cluster: &Arc<Cluster>,
    options: &Dump,
    pattern: Option<&TopicPattern>,
    file: &Path,
) -> Result<u64, Failure> {
    let is_strict = options.strict;
    let acls = acls_text(cluster).await?;
    if pattern.is_some() && !acls.is_empty() {
        warn(
            "the dump has the ACLs of all topics, and a seed creates them: to leave them out, remove them from seed.yaml",
        );
    }

    // Before the commits, which must not be those of a topic's predecessor.
    let listed = cluster.topics(None).await?;
    let commits = commits(cluster).await?;
    let mut dumper = Dumper {
        cluster,
        directory: &options.directory,
        commits,
        groups: BTreeMap::new(),
        files: BTreeSet::new(),
        records: 0,
        decompressed: Vec::new(),
        is_strict,
    };

    let mut topics = String::new();
    let mut names = Vec::new();
    let mut replicated = Vec::new();
    for topic in listed {
        let name = topic.name.as_ref().map(|name| name.to_string()).unwrap_or_default();
        // Its records describe the segments of this cluster's topics.
        if is_listed(&name, pattern, true) && name != "__remote_log_metadata" {
            check(topic.error_code, None)?;
            if name != SCHEMAS_TOPIC {
                topics += &dumper.write_topic(&name, topic.topic_id, pattern.is_some()).await?;
                if topic.partitions.iter().any(|partition| partition.replica_nodes.len() > 1) {
                    replicated.push(name.clone());
                }
            }
            names.push(name);
        }
    }

    if let Some(warning) = options.topic.as_deref().and_then(|text| unintended_matches(text, &names)) {
        warn(&warning);
    }
    if !replicated.is_empty() {
        warn(&format!(
            "a seed gives these topics its cluster's default number of replicas, unless you add replication_factor in \
             seed.yaml: {}",
            join(&replicated, ", ")
        ));
    }
    if !dumper.decompressed.is_empty() {
        warn(&format!(
            "a seed writes the records of these topics without their compression, unless you add compression.type in \
             seed.yaml: {}",
            join(&dumper.decompressed, ", ")
        ));
    }

    // The schemas are read last, so that they include those of all records, even if the topic is new.
    let mut listed = cluster.topics(None).await?.into_iter();
    if let Some(topic) =
        listed.find(|topic| topic.name.as_ref().is_some_and(|name| name.as_str() == SCHEMAS_TOPIC))
    {
        if is_listed(SCHEMAS_TOPIC, pattern, true) {
            topics.insert_str(0, &dumper.write_topic(SCHEMAS_TOPIC, topic.topic_id, false).await?);
        } else {
            warn(&format!(
                "the schemas are not in the dump: if its records need them, add {SCHEMAS_TOPIC} to --topic"
            ));
        }
    }
    if topics.is_empty() && pattern.is_some() {
        report_omission("no topic matches --topic", is_strict)?;
    }

    // The rename leaves no seed.yaml behind a dump that was interrupted.
    let temporary = file.with_extension("tmp");
    let mut document = private::create_new_file(&temporary)?;
    document.write_all(format!("topics:\n{topics}{}{acls}", dumper.groups_text()).as_bytes())?;
    document.sync_all()?;
    fs::rename(temporary, file)?;
    Ok(dumper.records)
}

/// Committed offsets of all groups.
async fn commits(cluster: &Cluster) -> Result<BTreeMap<TopicPartition, Vec<DumpedCommit>>, Failure> {
    let mut commits: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for listed in groups::list(cluster, &[], &[]).await? {
        let group = listed.group_id.to_string();
        if listed.group_type.eq_ignore_ascii_case("share") {
            warn(&format!("the state of share group {group:?} is not in the dump"));
            continue;
        }
        for (partition, (committed, metadata)) in groups::committed_with_metadata(cluster, &group).await? {
            commits.entry(partition).or_default().push(DumpedCommit {
                offset: committed.offset,
                group: group.clone(),
                metadata,
            });
        }
    }
    commits.values_mut().for_each(|commits| commits.sort());
    Ok(commits)
}

fn is_true(value: &str) -> bool {
    value.trim().eq_ignore_ascii_case("true")
}

/// True if the leader has neither the first records nor tiered storage. A fetch would be retried until its timeout.
async fn needs_tiered_storage(cluster: &Cluster, extent: &Extent) -> Result<bool, Failure> {
    let leader = cluster.leader(&extent.partition).await?.to_string();
    let configs = configs::describe(cluster, ConfigResourceKind::Broker, &leader).await?;
    let value = |name: &str| configs.iter().find(|config| config.name.as_str() == name)?.value.as_deref();
    if value(ENABLE).is_none_or(is_true) || value(URL).is_some_and(|url| !url.is_empty()) {
        return Ok(false);
    }
    let local = list_offsets(cluster, [(extent.partition.clone(), EARLIEST_LOCAL)]).await?;
    Ok(local.into_values().flatten().any(|first| first.offset > extent.start))
}

/// Name for the records of a topic that is unique also on a file system that ignores case.
fn file_name(topic: &str, taken: &mut BTreeSet<String>) -> String {
    let mut name = format!("{topic}.jsonl");
    let mut number = 1;
    while !taken.insert(name.to_ascii_lowercase()) {
        number += 1;
        name = format!("{topic:.240}~{number}.jsonl");
    }
    name
}

impl Dumper<'_> {
    /// Writes the records of a topic, and returns its part of the YAML file. A selected topic gets its file even
    /// if it is empty, so that records which are appended to that are not ignored.
    async fn write_topic(&mut self, name: &str, id: Uuid, is_selected: bool) -> Result<String, Failure> {
        // The name becomes part of a path.
        if let Some(problem) = invalid_topic_name(name) {
            return Err(Failure::Failed(problem));
        }

        let configs = configs::describe(self.cluster, ConfigResourceKind::Topic, name).await?.into_iter();
        let configs = configs.filter(|config| config.config_source == TOPIC_SOURCE);
        let config: Config =
            configs.filter_map(|config| Some((config.name.to_string(), config.value?.to_string()))).collect();
        let limits = TopicLimits::new(&config);
        let file_name = file_name(name, &mut self.files);
        let mut file =
            RecordFile::new(self.directory.join(&file_name), limits.clone(), Clock::system().now_ms(), warn);

        let mut sizes = Vec::new();
        let mut has_compression = false;
        let extents = extents(self.cluster, name).await?;
        for extent in &extents {
            let partition = &extent.partition;
            if config.get("remote.storage.enable").is_some_and(|value| is_true(value))
                && Box::pin(needs_tiered_storage(self.cluster, extent)).await.unwrap_or(false)
            {
                return Err(Failure::Failed(format!(
                    "topic {name}, partition {}: its first records are in tiered storage, which its broker is not \
                     configured for. Start the broker with --remote",
                    partition.partition
                )));
            }

            let mut scan = Scan::new(self.cluster, extent);
            let commits = self.commits.remove(partition).unwrap_or_default();
            let offsets: Vec<_> = commits.iter().map(|commit| commit.offset).collect();
            let written = file.append(partition, &mut scan, &offsets).await?;

            for (commit, count) in commits.into_iter().zip(written.records_before) {
                self.add_commit(partition, commit, count);
            }
            self.records += written.records;
            sizes.push(written.stored_bytes);
            has_compression |= scan.has_compression;
            report_omissions(partition, &scan, self.is_strict)?;
        }

        check_topic(self.cluster, name, id).await?;
        if has_compression && !limits.is_compressed && sizes.iter().sum::<u64>() >= NOTABLE_BYTES {
            self.decompressed.push(name.to_owned());
        }
        if let Some(text) = size_warning(name, &config, sizes.into_iter().max().unwrap_or(0)) {
            warn(&format!("{text}. To keep them, raise it in seed.yaml"));
        }

        // Records may be older than the validation of schemas, or their schema may be deleted.
        let validations = config
            .iter()
            .filter(|(key, value)| file.exists() && klamm_config::schemas::is_key(key) && is_true(value));
        let mut load_config = file.load_config.clone();
        load_config.extend(validations.map(|(key, _)| (key.clone(), "false".to_owned())));

        let mut text = format!("  {}:\n    partitions: {}\n", json_string(name), extents.len());
        text += &config_text("config", &config);
        text += &config_text("load_config", &load_config);
        if file.exists() || is_selected {
            file.finish()?;
            text += &format!("    records: {}\n", json_string(&file_name));
        }
        Ok(text)
    }

    /// Adds a commit before which the partition has `count` records.
    fn add_commit(
        &mut self,
        partition: &TopicPartition,
        DumpedCommit { group, metadata, .. }: DumpedCommit,
        count: u64,
    ) {
        let index = partition.partition;
        let entry = if metadata.is_empty() {
            format!("{index}: {count}")
        } else {
            format!("{index}: {{ offset: {count}, metadata: {} }}", json_string(&metadata))
        };
        self.groups.entry(group).or_default().entry(partition.topic.to_string()).or_default().push(entry);
    }

    fn groups_text(&self) -> String {
        let mut text = String::new();
        for (group, topics) in &self.groups {
            let key = json_string(group);
            text += &if key.len() > IMPLICIT_KEY_BYTES_MAX {
                format!("  ? {key}\n  :\n")
            } else {
                format!("  {key}:\n")
            };
            for (topic, partitions) in topics {
                text += &format!("    {}: {{ {} }}\n", json_string(topic), partitions.join(", "));
            }
        }
        if text.is_empty() { text } else { format!("groups:\n{text}") }
    }
}

fn report_omission(text: &str, is_strict: bool) -> Result<(), Failure> {
    if is_strict {
        return Err(Failure::Failed(text.to_owned()));
    }
    warn(text);
    Ok(())
}

fn report_omissions(
    TopicPartition { topic, partition }: &TopicPartition,
    scan: &Scan,
    is_strict: bool,
) -> Result<(), Failure> {
    let report = |text: &str| report_omission(text, is_strict);
    let start = scan.expired.end;
    if &**topic == SCHEMAS_TOPIC && start > 0 {
        report(&format!(
            "topic {topic} has lost its records before offset {start}: a registry that is seeded with this dump can give their ids to other schemas"
        ))?;
    }

    for (offsets, reason) in [
        (scan.expired.clone(), "they were deleted before the partition was read"),
        (scan.pending(), "a transaction is open"),
    ] {
        if !offsets.is_empty() {
            let first = offsets.start;
            let last = offsets.end - 1;
            report(&format!(
                "topic {topic}, partition {partition}: offsets {first} to {last} are not in the dump, because {reason}"
            ))?;
        }
    }

    if scan.may_lack_keys {
        report(&format!(
            "topic {topic}, partition {partition} kept growing: keys that compaction replaced meanwhile are not in the dump. To be sure, pause its producers and run it again"
        ))?;
    }
    Ok(())
}

fn config_text(key: &str, config: &Config) -> String {
    let lines =
        config.iter().map(|(key, value)| format!("      {}: {}\n", json_string(key), json_string(value)));
    if config.is_empty() { String::new() } else { format!("    {key}:\n{}", lines.collect::<String>()) }
}

/// The ACLs that a seed can express. The others become comments.
async fn acls_text(cluster: &Cluster) -> Result<String, Failure> {
    let mut lines = Vec::new();
    for resource in access::all_acls(cluster).await?.unwrap_or_default() {
        for acl in &resource.acls {
            let parts = (|| {
                Some(AclParts {
                    resource_type: ResourceType::from_code(resource.resource_type)?,
                    pattern_type: PatternType::from_code(resource.pattern_type)?,
                    resource: resource.resource_name.to_string(),
                    principal: acl.principal.to_string(),
                    host: acl.host.to_string(),
                    operation: Operation::from_code(acl.operation)?,
                    permission: Permission::from_code(acl.permission_type)?,
                })
            })();
            lines.push(match parts {
                Some(parts) => acl_text(parts),
                None => "  # an ACL that this release does not know\n".to_owned(),
            });
        }
    }

    lines.sort();
    let comments = lines.iter().filter(|line| line.starts_with("  #")).count();
    if comments > 0 {
        warn(&format!(
            "{comments} ACLs, such as DENY rules, are only comments in seed.yaml: add them with kafka-acls.sh"
        ));
    }
    Ok(if lines.is_empty() { String::new() } else { format!("acls:\n{}", lines.concat()) })
}

fn acl_text(parts: AclParts) -> String {
    let right = Right {
        operation: parts.operation,
        resource_type: parts.resource_type,
        pattern_type: parts.pattern_type,
        resource: parts.resource.clone(),
    };
    let grant = Grant { principal: parts.principal.clone(), rights: vec![right] }.to_string();
    let is_same = Grant::parse(&grant).is_ok_and(|read| read.acls().collect::<Vec<_>>() == [parts.clone()]);
    if is_same {
        format!("  - {}\n", json_string(&grant))
    } else {
        // Line breaks in names would end the comment.
        format!("  # not for a seed, use kafka-acls: {}\n", json_string(&format!("{parts:?}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_names_differ_in_more_than_case() {
        let long = "x".repeat(249);
        let mut taken = BTreeSet::new();
        let names = ["Orders", "orders", "ORDERS", &long, &long.to_uppercase()]
            .map(|topic| file_name(topic, &mut taken));
        assert_eq!(names[..3], ["Orders.jsonl", "orders~2.jsonl", "ORDERS~3.jsonl"]);
        assert!(names.iter().all(|name| name.len() <= 255) && taken.len() == 5, "{names:?}");
    }

    #[test]
    fn acls_are_written_so_that_a_seed_reads_them() {
        let grant = Grant::parse("alice: read orders-*, write cluster, read group app").expect("a grant");
        let acls: Vec<_> = grant.acls().collect();
        let texts: Vec<_> = acls.iter().cloned().map(acl_text).collect();
        assert_eq!(texts[0], "  - \"alice: read orders-*\"\n");
        assert!(texts.iter().all(|text| text.starts_with("  - ")), "{texts:?}");
        let denied = AclParts { permission: Permission::Deny, ..acls[0].clone() };
        assert!(acl_text(denied).starts_with("  # not for a seed"));
    }
}
