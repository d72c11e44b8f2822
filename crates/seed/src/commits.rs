//! Checks the offsets of a seed's groups against the topics, and computes those to commit.

use std::collections::{BTreeMap, BTreeSet};

use super::document::{OffsetSeed, SeedContents, SeedPosition};
use super::plan::TopicPlan;
use klamm_base::error::ErrorCode;
use klamm_base::process::shell::ShellCommand;
use klamm_base::text::printable;
use klamm_base::types::{Offset, TopicPartition};
use klamm_client::cluster::Cluster;
use klamm_client::failure::Failure;
use klamm_client::groups::{self, CommittedPosition};
use klamm_client::reader::extents;

/// Offsets with their metadata.
type Offsets = BTreeMap<TopicPartition, (CommittedPosition, String)>;

/// Returns the offsets that each group has not committed yet, and notes the groups with `skipped` ones. Writes nothing.
pub(super) async fn plan<'a>(
    cluster: &Cluster,
    contents: &SeedContents<'a>,
    topics: &[TopicPlan<'_>],
    is_strict: bool,
    skipped: &mut BTreeSet<&'a str>,
    warnings: &mut Vec<String>,
) -> Result<Vec<(&'a str, Offsets)>, Failure> {
    let topics: BTreeMap<_, _> = topics.iter().map(|topic| (topic.seed.name, topic)).collect();
    let mut bounds = BTreeMap::new();
    let mut commits = Vec::new();

    for (group, seeds) in &contents.groups {
        let in_group = |failure: Failure| Failure::Failed(format!("group {group}: {failure}"));
        let committed = groups::committed(cluster, group).await.map_err(in_group)?;
        let mut offsets = Offsets::new();

        for seed in seeds {
            let at = |problem: &str| seed.node.at(format!("group {group}: topic {}{problem}", seed.topic));
            if topics.get(seed.topic).is_some_and(|topic| topic.has_other_records)
                && !matches!(seed.position, SeedPosition::Start)
            {
                let is_meant = |key: &TopicPartition| {
                    *key.topic == *seed.topic
                        && seed.partition.is_none_or(|partition| partition == key.partition)
                };
                if !committed.keys().any(is_meant) {
                    skipped.insert(*group);
                    warn_of_skipped(seed.topic, warnings);
                }
                continue;
            }

            if !bounds.contains_key(seed.topic) {
                let topic = topics.get(seed.topic).copied();
                let topic_bounds =
                    final_bounds(cluster, seed, topic).await.map_err(|failure| match failure.code() {
                        Some(ErrorCode::UnknownTopicOrPartition) => {
                            Failure::Failed(at(" does not exist: add it to topics"))
                        }
                        _ => Failure::Failed(at(&format!(": {failure}"))),
                    })?;
                bounds.insert(seed.topic, topic_bounds);
            }
            let bounds: &Vec<_> = &bounds[seed.topic];
            let last = i32::try_from(bounds.len()).unwrap_or(i32::MAX) - 1;

            for partition in seed.partition.map_or(0..=last, |partition| partition..=partition) {
                let (start, end) = *bounds.get(partition.unsigned_abs() as usize).ok_or_else(|| {
                    Failure::Failed(at(&format!(" has no partition {partition}: expected 0 to {last}")))
                })?;
                let offset = match seed.position {
                    SeedPosition::Start => start,
                    SeedPosition::End => end,
                    SeedPosition::Offset(offset) => offset,
                };

                let key = TopicPartition { topic: seed.topic.into(), partition };
                if let Some(committed_offset) = committed.get(&key).map(|commit| commit.offset) {
                    // A commit that is older than the records cannot be progress in them.
                    if committed_offset != offset
                        && topics.get(seed.topic).is_some_and(|topic| topic.fills_empty_topic())
                    {
                        // Once the records are loaded, another run would take the commit for progress.
                        if is_strict {
                            return Err(stale_refusal(group, &key, committed_offset));
                        }
                        skipped.insert(*group);
                        warnings.push(stale_commit(group, &key, committed_offset, offset));
                    }
                    continue;
                }

                if offset > end {
                    warnings.push(at(&format!(
                        ", partition {partition} ends at {end}, so consumers will reset offset {offset}"
                    )));
                }
                offsets.insert(
                    key,
                    (CommittedPosition { offset, leader_epoch: None }, seed.metadata.to_owned()),
                );
            }
        }

        if !offsets.is_empty() {
            check_no_members(cluster, group).await.map_err(in_group)?;
            commits.push((*group, offsets));
        }
    }
    Ok(commits)
}

/// Removes the offsets that would skip records of a topic.
pub(super) fn withdraw<'a>(
    commits: &mut [(&'a str, Offsets)],
    topic: &str,
    skipped: &mut BTreeSet<&'a str>,
    warnings: &mut Vec<String>,
) {
    for (group, offsets) in commits {
        if offsets.extract_if(.., |key, (at, _)| *key.topic == *topic && at.offset > 0).count() > 0 {
            skipped.insert(*group);
            warn_of_skipped(topic, warnings);
        }
    }
}

fn stale_commit(group: &str, key: &TopicPartition, found: Offset, seed_offset: Offset) -> String {
    let TopicPartition { topic, partition } = key;
    let reset = ShellCommand::new("klamm consumer-groups --reset-offsets")
        .option("--group", group)
        .option("--topic", format!("{topic}:{partition}"))
        .option("--to-offset", seed_offset)
        .literal("--execute");
    let group = printable(group);
    format!(
        "group {group} keeps offset {found} of {topic}-{partition}, which it committed before these records were loaded. To use \
         the file's offset, stop its consumers and run {reset}"
    )
}

fn stale_refusal(
    group: &str,
    TopicPartition { topic, partition }: &TopicPartition,
    found: Offset,
) -> Failure {
    let delete = ShellCommand::new("klamm consumer-groups --delete-offsets")
        .option("--group", group)
        .option("--topic", topic);
    let group = printable(group);
    Failure::Failed(format!(
        "group {group} has committed offset {found} of {topic}-{partition} before its records are loaded, so nothing was written. \
         Before you seed again, stop its consumers and run {delete}"
    ))
}

fn warn_of_skipped(topic: &str, warnings: &mut Vec<String>) {
    let warning = format!(
        "the file's offsets for topic {topic} were not committed, as groups would skip records that are not from the file: \
         load its records, or set the offsets with klamm consumer-groups --reset-offsets"
    );
    if !warnings.contains(&warning) {
        warnings.push(warning);
    }
}

/// Start and end offset of each partition of a topic after the seed.
async fn final_bounds(
    cluster: &Cluster,
    seed: &OffsetSeed<'_>,
    plan: Option<&TopicPlan<'_>>,
) -> Result<Vec<(Offset, Offset)>, Failure> {
    let counts = plan.and_then(TopicPlan::counts).unwrap_or_default();
    if plan.is_some_and(|plan| plan.is_new) {
        return Ok(counts.iter().map(|count| (0, *count)).collect());
    }
    let extents = extents(cluster, seed.topic).await?;
    let counts = counts.iter().copied().chain(std::iter::repeat(0));
    Ok(extents.iter().zip(counts).map(|(extent, count)| (extent.start, extent.end.max(count))).collect())
}

/// The coordinator accepts offsets from other clients only while a group is empty.
async fn check_no_members(cluster: &Cluster, group: &str) -> Result<(), Failure> {
    match groups::describe(cluster, group).await {
        Ok(group) if !group.members.is_empty() => Err(Failure::Failed(
            "offsets cannot be committed while it has members: stop its consumers".to_owned(),
        )),
        Err(failure) if failure.code() != Some(ErrorCode::GroupIdNotFound) => Err(failure),
        _ => Ok(()),
    }
}
