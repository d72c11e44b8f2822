//! Fills a cluster with the topics, schemas, records, offsets, users and ACLs of a file. It works with any Kafka.
//!
//! A seed first checks the whole file against the cluster, and then writes. It adds only what is missing, so the same file can be
//! applied at each start, and a second run completes one that was interrupted.

pub(crate) mod access;
mod commits;
mod document;
mod encoding;
mod inline;
pub mod limits;
mod plan;
mod progress;

pub mod record;
pub mod record_file;
pub mod schemas;
pub mod source;
#[cfg(test)]
mod tests;
mod topics;
pub mod write;
mod yaml;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use futures_util::future::BoxFuture;

pub use access::AccessFilter;
use document::SeedContents;
pub use encoding::subject_of;
use encoding::{AS_TYPED, Serializers};
use klamm_base::clock::Clock;
use klamm_base::types::TimestampMs;
use klamm_client::cluster::Cluster;
use klamm_client::failure::Failure;
use klamm_client::groups::{self, Committer};
use klamm_client::reader::extents;
use klamm_registry::TOPIC as SCHEMAS_TOPIC;
use plan::TopicPlan;
use schemas::SchemaPlan;

/// Client id of a seed that is applied by a program or at startup.
pub const CLIENT_ID: &str = "klamm-seed";

/// Result of a seed.
#[derive(Debug)]
pub struct SeedSummary {
    pub text: String,
    /// True if records or offsets were left out, as a topic has other records.
    pub has_skipped: bool,
}

/// Fills a cluster, and returns a summary. The client connects once the file is read. Warnings are logged.
///
/// # Errors
/// A message with the line of the file, or the error of the broker.
pub async fn fill(
    file: &Path,
    client: impl Future<Output = Result<Arc<Cluster>, Failure>>,
    filter: AccessFilter<'_>,
) -> Result<String, Failure> {
    let mut warnings = Vec::new();
    let summary = read_and_apply(file, client, None, false, filter, &mut warnings).await;
    for warning in warnings {
        tracing::warn!(%warning, "seed not applied as written");
    }
    Ok(summary?.text)
}

/// Like [`fill`], with the time that relative times refer to, and the warnings. A strict seed writes nothing while a group
/// has a commit that is older than the records.
pub async fn fill_with(
    file: &Path,
    client: impl Future<Output = Result<Arc<Cluster>, Failure>>,
    now_ms: Option<TimestampMs>,
    is_strict: bool,
    warnings: &mut Vec<String>,
) -> Result<SeedSummary, Failure> {
    read_and_apply(file, client, now_ms, is_strict, &mut |_, _| {}, warnings).await
}

async fn read_and_apply(
    file: &Path,
    client: impl Future<Output = Result<Arc<Cluster>, Failure>>,
    now_ms: Option<TimestampMs>,
    is_strict: bool,
    filter: AccessFilter<'_>,
    warnings: &mut Vec<String>,
) -> Result<SeedSummary, Failure> {
    let tree = document::read(file)?;
    let contents = document::contents(&tree, file.parent().unwrap_or_else(|| Path::new(".")))
        .map_err(Failure::Failed)?;
    let cluster = client.await?;
    let now_ms = now_ms.unwrap_or_else(|| Clock::system().now_ms());
    apply_boxed(&cluster, &contents, now_ms, is_strict, filter, warnings).await
}

/// Compiles the future here. Otherwise each caller would, and `make run` does not optimize those.
fn apply_boxed<'a, 'b: 'a>(
    cluster: &'a Arc<Cluster>,
    contents: &'b SeedContents<'b>,
    now_ms: TimestampMs,
    is_strict: bool,
    filter: AccessFilter<'a>,
    warnings: &'a mut Vec<String>,
) -> BoxFuture<'a, Result<SeedSummary, Failure>> {
    Box::pin(apply(cluster, contents, now_ms, is_strict, filter, warnings))
}

/// Checks and writes the contents of a file. Returns a summary.
async fn apply<'a>(
    cluster: &Arc<Cluster>,
    contents: &'a SeedContents<'a>,
    now_ms: TimestampMs,
    is_strict: bool,
    filter: AccessFilter<'_>,
    warnings: &mut Vec<String>,
) -> Result<SeedSummary, Failure> {
    let users = access::plan(cluster, contents).await?;
    let described = contents.topics.iter().zip(topics::describe_all(cluster, &contents.topics).await?);

    // The other topics are encoded with the schemas.
    let (schema_topics, other_topics): (Vec<_>, Vec<_>) =
        described.partition(|(seed, _)| seed.name == SCHEMAS_TOPIC);
    let mut plans = Vec::new();
    for (seed, description) in schema_topics {
        plans.push(TopicPlan::new(cluster, seed, &AS_TYPED, description, now_ms, warnings).await?);
    }

    let mut fills_as_typed = false;
    for (seed, description) in
        other_topics.iter().filter(|(seed, _)| seed.source.is_some() && seed.encodings.contains(&None))
    {
        fills_as_typed = fills_as_typed
            || description.is_new
            || extents(cluster, seed.name).await.is_ok_and(|all| all.iter().all(|extent| extent.end == 0));
    }
    let schemas = SchemaPlan::new(cluster, contents, &plans, fills_as_typed, now_ms, warnings).await?;

    let mut serializers = Vec::new();
    for (seed, description) in &other_topics {
        let subjects = &contents.subjects;
        let registry = &schemas.registry;
        if !description.is_new
            && let Some(earlier) =
                Box::pin(Serializers::of_earlier_run(cluster, seed, subjects, registry, now_ms)).await
        {
            serializers.push(earlier);
        } else {
            serializers.push(Box::pin(Serializers::new(seed, subjects, registry, [None; 2])).await?);
        }
    }
    for ((seed, description), serializers) in other_topics.into_iter().zip(&serializers) {
        plans.push(TopicPlan::new(cluster, seed, serializers, description, now_ms, warnings).await?);
    }

    let mut skipped = BTreeSet::new();
    let mut commits = commits::plan(cluster, contents, &plans, is_strict, &mut skipped, warnings).await?;

    let new: Vec<_> = plans.iter().filter(|plan| plan.is_new).map(|plan| plan.seed).collect();
    let mut created = topics::create(cluster, &new).await.map_err(|failure| incomplete("", &failure))?;
    let with_other_records: BTreeSet<_> =
        plans.iter().filter(|plan| plan.has_other_records).map(|plan| plan.seed.name).collect();

    let mut written = 0;
    // No record is written before its schema, which a topic may also validate.
    let (mut schema_plans, mut other_plans): (Vec<_>, Vec<_>) =
        plans.into_iter().partition(|plan| plan.seed.name == SCHEMAS_TOPIC);
    for plan in &mut schema_plans {
        written += write_topic(cluster, plan, &created, now_ms, warnings).await?;
    }
    schemas.write(cluster).await.map_err(|failure| incomplete("schemas: ", &failure))?;
    schemas
        .check_encoded(cluster, &other_plans)
        .await
        .map_err(|failure| incomplete("schemas: ", &failure))?;
    for plan in &mut other_plans {
        written += write_topic(cluster, plan, &created, now_ms, warnings).await?;
    }

    // A producer may have reached a topic during the seed.
    for plan in schema_plans
        .iter()
        .chain(&other_plans)
        .filter(|plan| plan.has_other_records && !with_other_records.contains(plan.seed.name))
    {
        commits::withdraw(&mut commits, plan.seed.name, &mut skipped, warnings);
    }

    for (group, offsets) in commits.iter().filter(|(_, offsets)| !offsets.is_empty()) {
        let result =
            groups::commit_with_metadata(cluster, group, &Committer::without_member(), offsets).await;
        result.map_err(|failure| incomplete(&format!("group {group}: "), &failure))?;
    }
    if schemas.has_writes {
        created.extend([SCHEMAS_TOPIC.to_owned()]);
    }
    topics::wait_for_all_brokers(cluster, &created, warnings).await;

    // ACLs are last, because the first ACL of a resource can lock this client out of it.
    access::write(cluster, contents, users, filter)
        .await
        .map_err(|failure| incomplete("users and acls: ", &failure))?;

    let topics =
        schema_plans.iter().chain(&other_plans).filter(|plan| plan.has_other_records && !plan.has_writes());
    Ok(summarize(contents, written, topics.count(), skipped.len()))
}

fn summarize(
    contents: &SeedContents<'_>,
    written: usize,
    skipped_topics: usize,
    skipped_groups: usize,
) -> SeedSummary {
    let topics = contents.topics.len() - skipped_topics;
    let groups = contents.groups.len() - skipped_groups;
    let mut text = format!("topics: {topics}, new records: {written}, groups: {groups}");

    let others = [
        ("subjects", contents.subjects.len()),
        ("skipped topics", skipped_topics),
        ("skipped groups", skipped_groups),
    ];
    for (name, count) in others {
        if count > 0 {
            text.push_str(&format!(", {name}: {count}"));
        }
    }
    SeedSummary { text, has_skipped: skipped_topics + skipped_groups > 0 }
}

fn incomplete(part: &str, failure: &Failure) -> Failure {
    Failure::Failed(format!("{part}{failure}\nThe seed is incomplete: run it again to write the rest."))
}

/// Writes the missing records of a topic, and returns their number. `created` has the topics that this seed has created.
async fn write_topic(
    cluster: &Arc<Cluster>,
    plan: &mut TopicPlan<'_>,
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
            *plan = TopicPlan::new(cluster, plan.seed, plan.serializers, found, now_ms, warnings)
                .await
                .map_err(of_topic)?;
        }
    }
    plan.write(cluster, warnings).await.map_err(of_topic)
}
