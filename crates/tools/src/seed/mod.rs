//! `klamm seed`: fills a cluster with the topics, schemas, records, offsets, users and ACLs of a file. It works with any Kafka.
//!
//! A seed first checks the whole file against the cluster, and then writes. It adds only what is missing, so the same file can be
//! applied at each start, and a second run completes one that was interrupted.

pub(crate) mod access;
mod commits;
mod document;

mod inline;
pub(crate) mod limits;
mod plan;
mod progress;

pub mod record;
pub(crate) mod schemas;
pub(crate) mod source;
#[cfg(test)]
mod tests;
mod topics;
pub mod write;
mod yaml;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::options::Connect;
use super::{Output, Tool};
use document::Contents;
use klamm_base::clock::{Clock, DATED_CLIENT_ID};
use klamm_base::types::TimestampMs;
use klamm_base::types::datetime::parse_date_time;
use klamm_client::client_config::ClientConfig;
use klamm_client::cluster::{Bootstrap, Cluster};
use klamm_client::failure::Failure;
use klamm_client::groups::{self, Committer};
use klamm_registry::TOPIC as SCHEMAS_TOPIC;
use plan::TopicPlan;
use schemas::SchemaPlan;
use yaml::Tree;

/// Client id of a seed that is applied by a program or at startup.
pub const CLIENT_ID: &str = "klamm-seed";

/// Fill a cluster with the topics, schemas, records, offsets, users and ACLs of a YAML file
///
/// The whole file is checked first. Only what is missing is added, so a second run completes an interrupted one. Works with Apache
/// Kafka too.
#[derive(Debug, clap::Parser)]
#[command(name = "seed", bin_name = "klamm seed")]
pub(crate) struct Seed {
    #[command(flatten)]
    connect: Connect,
    /// Reference time for relative times such as -2h [default: this machine's clock]
    #[arg(long, value_name = "TIME", value_parser = time)]
    now: Option<TimestampMs>,
    /// YAML file with topics, schemas, groups, users and acls
    file: PathBuf,
}

fn time(text: &str) -> Result<TimestampMs, &'static str> {
    parse_date_time(text).ok_or("expected a time such as 2026-01-31T12:00:00Z")
}

impl Tool for Seed {
    async fn run(self, output: Output<'_>) -> Result<(), Failure> {
        let tree = document::read(&self.file)?;
        let contents = contents(&tree, &self.file)?;
        let cluster = match self.now {
            Some(_) => self.connect.open_as(DATED_CLIENT_ID).await?,
            None => self.connect.open().await?,
        };
        let mut warnings = Vec::new();
        let now_ms = self.now.unwrap_or_else(|| Clock::system().now_ms());
        let summary = apply(&cluster, &contents, now_ms, &mut warnings).await;
        warnings.iter().for_each(|warning| warn(warning));
        writeln!(output, "{}", summary?)?;
        Ok(())
    }
}

/// Prints a warning of `seed` or `dump`.
pub fn warn(text: &str) {
    // A closed standard error has no reader.
    let _ = writeln!(io::stderr(), "warning: {text}");
}

/// Fills the cluster of this broker, and returns a summary. Warnings are logged.
///
/// # Errors
/// A message with the line of the file, or the error of the broker.
pub async fn fill_from(file: &Path, broker: &str) -> Result<String, Box<dyn std::error::Error>> {
    let config = ClientConfig::new(&BTreeMap::new(), CLIENT_ID)?;
    Ok(fill(file, Cluster::connect(&Bootstrap::Brokers(broker.to_owned()), config)).await?)
}

/// Like [`fill_from`], with a client that connects once the file is read.
pub async fn fill(
    file: &Path,
    client: impl Future<Output = Result<Arc<Cluster>, Failure>>,
) -> Result<String, Failure> {
    let tree = document::read(file)?;
    let contents = contents(&tree, file)?;
    let cluster = client.await?;
    let mut warnings = Vec::new();
    let summary = apply(&cluster, &contents, Clock::system().now_ms(), &mut warnings).await;
    for warning in warnings {
        klamm_base::warn!(%warning, "seed not applied as written");
    }
    summary
}

fn contents<'a>(tree: &'a Tree, file: &Path) -> Result<Contents<'a>, Failure> {
    document::contents(tree, file.parent().unwrap_or_else(|| Path::new("."))).map_err(Failure::Failed)
}

/// Checks and writes the contents of a file. Returns a summary.
async fn apply<'a>(
    cluster: &Arc<Cluster>,
    contents: &'a Contents<'a>,
    now_ms: TimestampMs,
    warnings: &mut Vec<String>,
) -> Result<String, Failure> {
    let users = access::plan(cluster, contents).await?;
    let mut plans = Vec::new();
    for (seed, found) in contents.topics.iter().zip(topics::describe_all(cluster, &contents.topics).await?) {
        plans.push(TopicPlan::new(cluster, seed, found, now_ms, warnings).await?);
    }
    let schemas = SchemaPlan::new(cluster, contents, &plans, now_ms, warnings).await?;
    let commits = commits::plan(cluster, contents, &plans, warnings).await?;

    let new: Vec<_> = plans.iter().filter(|plan| plan.is_new).map(|plan| plan.seed).collect();
    let mut created = topics::create(cluster, &new).await.map_err(|failure| incomplete("", &failure))?;
    let mut written = 0;
    // No record is written before its schema, which a topic may also validate.
    let (first, rest): (Vec<_>, Vec<_>) = plans.into_iter().partition(|plan| plan.seed.name == SCHEMAS_TOPIC);
    for plan in first {
        written += write_topic(cluster, plan, &created, now_ms, warnings).await?;
    }
    schemas.write(cluster).await.map_err(|failure| incomplete("schemas: ", &failure))?;
    for plan in rest {
        written += write_topic(cluster, plan, &created, now_ms, warnings).await?;
    }
    for (group, offsets) in &commits {
        let result =
            groups::commit_with_metadata(cluster, group, &Committer::without_member(), offsets).await;
        result.map_err(|failure| incomplete(&format!("group {group}: "), &failure))?;
    }
    created.extend(schemas.has_writes.then(|| SCHEMAS_TOPIC.to_owned()));
    topics::wait_for_all_brokers(cluster, &created, warnings).await;
    // ACLs are last, because the first ACL of a resource can lock this client out of it.
    access::write(cluster, &users, &contents.acls)
        .await
        .map_err(|failure| incomplete("users and acls: ", &failure))?;
    let subjects = match contents.subjects.len() {
        0 => String::new(),
        count => format!(", subjects: {count}"),
    };
    Ok(format!(
        "topics: {}, new records: {written}, groups: {}{subjects}",
        contents.topics.len(),
        contents.groups.len()
    ))
}

fn incomplete(part: &str, failure: &Failure) -> Failure {
    Failure::Failed(format!("{part}{failure}\nThe seed is incomplete: run it again to write the rest."))
}

/// Writes the missing records of a topic, and returns their number. `created` has the topics that this seed has created.
async fn write_topic(
    cluster: &Arc<Cluster>,
    mut plan: TopicPlan<'_>,
    created: &BTreeSet<String>,
    now_ms: TimestampMs,
    warnings: &mut Vec<String>,
) -> Result<usize, Failure> {
    let name = plan.seed.name;
    let of_topic = |failure| incomplete(&format!("topic {name}: "), &failure);
    if plan.is_new {
        let found = topics::wait_for(cluster, name).await.map_err(of_topic)?;
        // Another client has created it meanwhile.
        if !created.contains(name) {
            plan = TopicPlan::new(cluster, plan.seed, found, now_ms, warnings).await.map_err(of_topic)?;
        }
    }
    plan.write(cluster, warnings).await.map_err(of_topic)
}
