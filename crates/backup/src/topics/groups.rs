//! Gives groups their positions in a restored topic.
//!
//! An offset in a recreated topic may stem from the deleted one, so it proves nothing about what a group has read. A group
//! is therefore moved only if it has read nothing, and no other records come before the restored ones.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use super::TopicRestoreReport;
use super::copy::{ReadBack, SavedPartitionSummary, TargetLog as _};
use super::live::LiveCluster;
use super::saved::{GroupId, SavedPartition, SavedTopic};
use crate::error::{BackupError, Result};
use klamm_base::error::ErrorCode;
use klamm_base::process::shell::ShellCommand;
use klamm_base::text::printable;
use klamm_base::types::{Offset, TopicPartition};
use klamm_client::failure::{Failure, unless};
use klamm_client::groups::{self, CommittedPosition, Committer, share};
use klamm_command::join;
use klamm_metadata::recover::ShortList;
use klamm_protocol::pattern::{Alphabet, Pattern};
use klamm_protocol::schema::Schema as _;
use klamm_records::consumer_protocol::{self, ConsumerProtocolSubscription};

/// Errors for a group that has members.
const IN_USE: [ErrorCode; 4] = [
    ErrorCode::UnknownMemberId,
    ErrorCode::NonEmptyGroup,
    ErrorCode::RebalanceInProgress,
    ErrorCode::IllegalGeneration,
];

/// Errors for a group that the user may not use, or that reads a topic which the user may not describe.
const DENIED: [ErrorCode; 2] = [ErrorCode::GroupAuthorizationFailed, ErrorCode::TopicAuthorizationFailed];

#[derive(Clone)]
struct OffsetCommit {
    partition: TopicPartition,
    offset: Offset,
    metadata: String,
}

/// A saved position, with its offset in the restored topic.
struct TranslatedPosition {
    commit: OffsetCommit,
    has_newer_first: bool,
    log_start: Offset,
}

impl TranslatedPosition {
    /// Returns the offset at which a group with the `current` one resumes. Without a valid offset, it might begin at the end.
    fn resume_at(&self, current: Option<Offset>) -> Offset {
        let reached = current.unwrap_or(self.log_start).max(self.log_start);
        if reached == self.log_start && !self.has_newer_first { self.commit.offset } else { reached }
    }
}

/// The positions of all groups in one restored topic.
#[derive(Default)]
pub(super) struct Positions(BTreeMap<GroupId, Vec<TranslatedPosition>>);

impl Positions {
    /// `surveys` and `contents` have an item for each saved partition.
    pub fn translate(
        saved: &SavedTopic,
        topic: &str,
        surveys: &[SavedPartitionSummary],
        contents: &[ReadBack],
    ) -> Self {
        let mut positions = Self::default();
        for ((partition, survey), found) in saved.partitions.iter().zip(surveys).zip(contents) {
            positions.add_partition(partition, topic, &survey.records_before, found);
        }
        positions
    }

    fn add_partition(
        &mut self,
        partition: &SavedPartition,
        topic: &str,
        records_before: &BTreeMap<Offset, i64>,
        found: &ReadBack,
    ) {
        for position in &partition.positions {
            let commit = OffsetCommit {
                partition: TopicPartition { topic: topic.into(), partition: partition.number },
                offset: found.offsets[&records_before[&position.offset]],
                metadata: position.metadata.clone(),
            };
            self.0.entry(position.group.clone()).or_default().push(TranslatedPosition {
                commit,
                has_newer_first: found.has_newer_first,
                log_start: found.start,
            });
        }
    }

    pub fn commit(
        self,
        live: &LiveCluster<'_>,
        topic: &str,
        is_new_topic: bool,
        report: &mut TopicRestoreReport,
    ) -> Result<()> {
        let mut resumed = Vec::new();
        for (group, positions) in self.0 {
            let name = printable(&group.name);
            let current = if is_new_topic { BTreeMap::new() } else { fetch_offsets(live, &group)? };

            let mut commits = Vec::new();
            let mut elsewhere = Vec::new();
            for position in &positions {
                let committed = current.get(&position.commit.partition).copied();
                let offset = position.resume_at(committed);
                if offset == position.commit.offset {
                    commits.push(position.commit.clone());
                    continue;
                }

                let partition = position.commit.partition.clone();
                let resumption = OffsetCommit { partition, offset, metadata: String::new() };
                if committed != Some(offset) {
                    commits.push(resumption.clone());
                }
                elsewhere.push(resumption);
            }

            if !commits.is_empty()
                && let Err(failure) = live.retry(async || commit(live, &group, &commits).await)
            {
                report.warnings.push(warn_of_refusal(&group, &failure, &positions)?);
                continue;
            }

            if elsewhere.is_empty() {
                resumed.push(name);
            } else {
                report.warnings.push(format!(
                    "group {name} was not moved past other records of {topic}, and resumes at {}. In the restored \
                     records, it had reached {}.",
                    show(&elsewhere),
                    show(positions.iter().map(|position| &position.commit))
                ));
            }
        }

        if !resumed.is_empty() {
            report
                .lines
                .push(format!("Groups with a restored position in {topic}: {}.", ShortList(&resumed)));
        }
        Ok(())
    }

    /// Warns of the positions that are `missing`. It commits none, as an operator may have deleted them on purpose.
    pub fn warn_of_missing(self, missing: &MissingPositions, topic: &str, report: &mut TopicRestoreReport) {
        for (group, mut positions) in self.0 {
            let Some(partitions) = missing.get(&group) else { continue };

            positions.retain(|position| partitions.contains(&position.commit.partition.partition));
            report.warnings.push(format!(
                "group {} lacks its saved position in {} partition(s) of {topic}. {}",
                printable(&group.name),
                positions.len(),
                advise_reset(&group, &positions)
            ));
        }
    }
}

/// The partitions in which each group has a saved position, but no offset now.
pub(super) type MissingPositions = BTreeMap<GroupId, BTreeSet<i32>>;

pub(super) fn missing_positions(
    live: &LiveCluster<'_>,
    topic: &str,
    saved: &SavedTopic,
) -> Result<MissingPositions> {
    let mut missing = MissingPositions::new();
    for partition in &saved.partitions {
        for position in &partition.positions {
            missing.entry(position.group.clone()).or_default().insert(partition.number);
        }
    }

    for (group, partitions) in &mut missing {
        for (partition, offset) in fetch_offsets(live, group)? {
            if *partition.topic == *topic && offset >= 0 {
                partitions.remove(&partition.partition);
            }
        }
    }
    missing.retain(|_, partitions| !partitions.is_empty());
    Ok(missing)
}

/// Returns the warning for a group whose position cannot be committed now, or the error for any other failure.
fn warn_of_refusal(group: &GroupId, failure: &Failure, positions: &[TranslatedPosition]) -> Result<String> {
    let name = printable(&group.name);
    if is_in_use(failure) {
        let advice = advise_reset(group, positions);
        return Ok(format!("group {name} is in use, so its position was not restored. {advice}"));
    }
    if !has_other_type(failure) {
        return Err(group_failed(group, failure));
    }

    let present_group = GroupId { is_share_group: !group.is_share_group, ..group.clone() };
    let advice = advise_reset(&present_group, positions);
    Ok(format!(
        "group {name} is of another type than in the backup, so its position was not restored. {advice}"
    ))
}

/// Says how to give a group its positions by hand. It skips no record that the group may not have read.
fn advise_reset(group: &GroupId, positions: &[TranslatedPosition]) -> String {
    let reached = show(positions.iter().map(|position| &position.commit));
    if positions.iter().any(|position| position.has_newer_first) {
        return format!(
            "In the restored records, it had reached {reached}, but other records come before them."
        );
    }

    let mut lines = Vec::new();
    for TranslatedPosition { commit, .. } in positions {
        lines.push(format!("{},{},{}", commit.partition.topic, commit.partition.partition, commit.offset));
    }
    let command = ShellCommand::new(r"printf '%s\n'")
        .arguments(&lines)
        .literal(if group.is_share_group { "| klamm share-groups" } else { "| klamm consumer-groups" })
        .literal("--reset-offsets")
        .option("--group", &group.name)
        .literal("--from-file /dev/stdin --execute");
    format!(
        "To resume where it was at the backup, stop its consumers, and run this with the options that connect to your \
         cluster:\n  {command}"
    )
}

/// Moves the offsets that lie beyond the end of an existing topic to its start. A consumer of the deleted topic commits
/// such an offset when it closes. Once the log has grown, it would point past unread records.
pub(super) fn reset_stale_offsets(
    live: &LiveCluster<'_>,
    topic: &str,
    topic_id: Uuid,
    partition_count: i32,
    report: &mut TopicRestoreReport,
) -> Result<()> {
    let numbers = (0..partition_count).map(|number| (number, ())).collect();
    let logs = live.map_partitions(topic, topic_id, numbers, |(), log| log.offsets())?;

    for listed in live.retry(async || groups::list(live.cluster, &[], &[]).await)? {
        // Only the broker sets the offsets of a share group.
        if listed.group_type.eq_ignore_ascii_case("share") {
            continue;
        }

        let group = &GroupId { name: listed.group_id.as_str().into(), is_share_group: false };
        let current = match live.retry(async || current_offsets(live, group).await) {
            Ok(current) => current,
            Err(failure) if is_denied(&failure) => continue,
            Err(failure) => return Err(group_failed(group, &failure)),
        };

        let mut resets = Vec::new();
        for (number, log) in (0..).zip(&logs) {
            let partition = TopicPartition { topic: topic.into(), partition: number };
            if current.get(&partition).is_some_and(|offset| *offset > log.end) {
                resets.push(OffsetCommit { partition, offset: log.start, metadata: String::new() });
            }
        }

        if resets.is_empty() {
            continue;
        }

        match live.retry(async || commit(live, group, &resets).await) {
            Err(failure) if is_denied(&failure) => report.warnings.push(format!(
                "group {} has an offset of the deleted topic, and would skip records of {topic}. You may not change \
                 it, so have its owner reset it to {}.",
                printable(&group.name),
                show(&resets)
            )),
            Err(failure) if !is_in_use(&failure) && !has_other_type(&failure) => return Err(group_failed(group, &failure)),
            // The members of a group that is in use reset such an offset themselves.
            Ok(()) | Err(_) => {}
        }
    }
    Ok(())
}

fn is_denied(failure: &Failure) -> bool {
    failure.code().is_some_and(|code| DENIED.contains(&code))
}

fn group_failed(group: &GroupId, failure: &Failure) -> BackupError {
    BackupError::Failed(format!("group {}: {failure}", printable(&group.name)))
}

/// A commit creates a missing group, so this error means that the id is that of a share group, or the reverse.
fn has_other_type(failure: &Failure) -> bool {
    failure.code() == Some(ErrorCode::GroupIdNotFound)
}

fn is_in_use(failure: &Failure) -> bool {
    failure.code().is_some_and(|code| IN_USE.contains(&code))
}

/// Returns the groups with members that have a saved position or subscribe to the topic.
pub(super) fn active(live: &LiveCluster<'_>, topic: &str, saved: &SavedTopic) -> Result<Vec<String>> {
    let saved_names: BTreeSet<&str> = saved.groups().into_iter().map(|group| &*group.name).collect();

    let mut active = Vec::new();
    for group in live.retry(async || groups::list(live.cluster, &[], &[]).await)? {
        let name = group.group_id.as_str();
        if ["Empty", "Dead"].contains(&group.group_state.as_str()) {
            continue;
        }

        let protocol_type = group.protocol_type.as_str();
        if saved_names.contains(name)
            || live.retry(async || subscribes(live, name, protocol_type, topic).await)?
        {
            active.push(printable(name));
        }
    }
    Ok(active)
}

/// False also for a group that the user may not describe.
async fn subscribes(
    live: &LiveCluster<'_>,
    group: &str,
    protocol_type: &str,
    topic: &str,
) -> std::result::Result<bool, Failure> {
    let is_subscribed = match protocol_type {
        "consumer" => consumers_subscribe(live, group, topic).await,
        "share" => share_consumers_subscribe(live, group, topic).await,
        "streams" => topology_reads(live, group, topic).await,
        _ => Ok(false),
    };

    match is_subscribed {
        Err(failure) if is_denied(&failure) => Ok(false),
        is_subscribed => is_subscribed,
    }
}

async fn share_consumers_subscribe(
    live: &LiveCluster<'_>,
    group: &str,
    topic: &str,
) -> std::result::Result<bool, Failure> {
    let Some(described) = groups::of_type(share::describe(live.cluster, group).await)? else {
        return Ok(false);
    };

    let mut topics = described.members.iter().flat_map(|member| &member.subscribed_topic_names);
    Ok(topics.any(|name| name.as_str() == topic))
}

async fn topology_reads(
    live: &LiveCluster<'_>,
    group: &str,
    topic: &str,
) -> std::result::Result<bool, Failure> {
    let described = groups::of_type(groups::describe_streams(live.cluster, group).await)?;
    let Some(topology) = described.and_then(|described| described.topology) else { return Ok(false) };

    Ok(topology.subtopologies.iter().flatten().any(|subtopology| {
        subtopology.source_topics.iter().any(|name| name.as_str() == topic)
            || subtopology.repartition_source_topics.iter().any(|source| source.name.as_str() == topic)
    }))
}

async fn consumers_subscribe(
    live: &LiveCluster<'_>,
    group: &str,
    topic: &str,
) -> std::result::Result<bool, Failure> {
    let described = groups::of_type(groups::describe_consumer(live.cluster, group).await)?;
    if let Some(described) = described {
        return Ok(described.members.iter().any(|member| {
            let pattern =
                member.subscribed_topic_regex.as_deref().map(|regex| Pattern::new(regex, Alphabet::Ascii));
            member.subscribed_topic_names.iter().any(|name| name.as_str() == topic)
                || pattern.is_some_and(|pattern| pattern.is_ok_and(|pattern| pattern.matches(topic)))
        }));
    }

    let described = groups::of_type(groups::describe_any_classic(live.cluster, group).await)?;
    for member in described.into_iter().flat_map(|described| described.members) {
        let mut bytes = member.member_metadata;
        let Ok(version) = consumer_protocol::version(&mut bytes) else { continue };
        let subscription = ConsumerProtocolSubscription::decode(&mut bytes, version);
        if subscription
            .is_ok_and(|subscription| subscription.topics.iter().any(|name| name.as_str() == topic))
        {
            return Ok(true);
        }
    }
    Ok(false)
}

fn show<'a>(commits: impl IntoIterator<Item = &'a OffsetCommit>) -> String {
    join(commits.into_iter().map(|commit| format!("offset {} of {}", commit.offset, commit.partition)), ", ")
}

fn fetch_offsets(live: &LiveCluster<'_>, group: &GroupId) -> Result<BTreeMap<TopicPartition, Offset>> {
    live.retry(async || current_offsets(live, group).await).map_err(|failure| group_failed(group, &failure))
}

async fn current_offsets(
    live: &LiveCluster<'_>,
    group: &GroupId,
) -> std::result::Result<BTreeMap<TopicPartition, Offset>, Failure> {
    if group.is_share_group {
        let offsets = unless(ErrorCode::GroupIdNotFound, share::offsets(live.cluster, &group.name).await)?;
        return Ok(offsets
            .into_iter()
            .flatten()
            .map(|(partition, found)| (partition, found.start))
            .collect());
    }
    let offsets = unless(ErrorCode::GroupIdNotFound, groups::committed(live.cluster, &group.name).await)?;
    Ok(offsets.into_iter().flatten().map(|(partition, found)| (partition, found.offset)).collect())
}

async fn commit(
    live: &LiveCluster<'_>,
    group: &GroupId,
    commits: &[OffsetCommit],
) -> std::result::Result<(), Failure> {
    let mut offsets = BTreeMap::new();
    for OffsetCommit { partition, offset, metadata } in commits {
        let committed = CommittedPosition { offset: *offset, leader_epoch: None };
        offsets.insert(partition.clone(), (committed, metadata.clone()));
    }

    if group.is_share_group {
        let starts = offsets.into_iter().map(|(partition, (committed, _))| (partition, committed)).collect();
        return share::alter_offsets(live.cluster, &group.name, &starts).await;
    }
    groups::commit_with_metadata(live.cluster, &group.name, &Committer::without_member(), &offsets).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_group_that_can_miss_nothing_is_moved() {
        let position = |has_newer_first| TranslatedPosition {
            commit: OffsetCommit {
                partition: TopicPartition { topic: "orders".into(), partition: 0 },
                offset: 40,
                metadata: String::new(),
            },
            has_newer_first,
            log_start: 2,
        };

        for current in [None, Some(-1), Some(1), Some(2)] {
            assert_eq!(position(false).resume_at(current), 40);
            assert_eq!(position(true).resume_at(current), 2);
        }
        for current in [3, 40, 50] {
            assert_eq!(position(false).resume_at(Some(current)), current);
            assert_eq!(position(true).resume_at(Some(current)), current);
        }
    }
}
