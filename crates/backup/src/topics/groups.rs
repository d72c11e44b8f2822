//! Gives groups their positions in a restored topic.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use super::Report;
use super::copy::{ReadBack, TargetLog as _};
use super::live::LiveCluster;
use super::saved::{GroupId, SavedPartition, SavedTopic};
use crate::error::{BackupError, Result};
use klamm_base::error::ErrorCode;
use klamm_base::types::{Offset, TopicPartition};
use klamm_client::failure::{Failure, unless};
use klamm_client::groups::{self, Committed, Committer, share};
use klamm_command::join;
use klamm_metadata::recover::ShortList;

/// Errors for a group that has members, or that is of another type now.
const IN_USE: [ErrorCode; 5] = [
    ErrorCode::UnknownMemberId,
    ErrorCode::NonEmptyGroup,
    ErrorCode::RebalanceInProgress,
    ErrorCode::IllegalGeneration,
    ErrorCode::GroupIdNotFound,
];

/// A position in the restored topic.
#[derive(Clone)]
struct Translated {
    partition: TopicPartition,
    offset: Offset,
    metadata: String,
    /// Offset after the partition's newer records, which come before the restored ones.
    newer_end: Offset,
    log_start: Offset,
}

impl Translated {
    /// True if a group at this offset, or without one, has yet to read newer records.
    fn is_behind(&self, current: Option<Offset>) -> bool {
        current.unwrap_or(0).max(0) < self.newer_end
    }

    /// True if newer records follow this position, as they do after the restore of an older backup.
    fn precedes_newer_records(&self) -> bool {
        self.offset < self.newer_end
    }

    /// Returns the position for a group that is behind. Without a valid offset, it might begin at the end of the log.
    fn at_start(&self, current: Option<Offset>) -> Option<Self> {
        let is_valid = current.is_some_and(|offset| offset >= self.log_start);
        (!is_valid).then(|| Self { offset: self.log_start, metadata: String::new(), ..self.clone() })
    }
}

/// The positions of all groups in one restored topic.
#[derive(Default)]
pub(super) struct Positions(BTreeMap<GroupId, Vec<Translated>>);

impl Positions {
    pub fn translate(
        &mut self,
        partition: &SavedPartition,
        topic: &str,
        records_before: &BTreeMap<Offset, i64>,
        found: &ReadBack,
    ) {
        for position in &partition.positions {
            self.0.entry(position.group.clone()).or_default().push(Translated {
                partition: TopicPartition { topic: topic.into(), partition: partition.number },
                offset: found.offsets[&records_before[&position.offset]],
                metadata: position.metadata.clone(),
                newer_end: found.newer_end,
                log_start: found.start,
            });
        }
    }

    pub fn commit(self, live: &LiveCluster<'_>, topic: &str, report: &mut Report) -> Result<()> {
        let mut resumed = Vec::new();
        for (group, positions) in self.0 {
            let name = &group.name;
            let about = |failure| BackupError::Failed(format!("group {name}: {failure}"));

            let mut current = BTreeMap::new();
            if positions.iter().any(|position| position.newer_end > 0) {
                current = live.retry(async || current_offsets(live, &group).await).map_err(about)?;
            }

            let mut behind = Vec::new();
            let mut commits = Vec::new();
            for position in &positions {
                let offset = current.get(&position.partition).copied();
                if position.is_behind(offset) {
                    commits.extend(position.at_start(offset));
                    behind.push(position.clone());
                } else if !position.precedes_newer_records() {
                    commits.push(position.clone());
                }
            }

            if !commits.is_empty()
                && let Err(failure) = live.retry(async || commit(live, &group, &commits).await)
            {
                if !is_in_use(&failure) {
                    return Err(about(failure));
                }
                report.warnings.push(format!(
                    "group {name} is in use, so its position was not restored. It had reached {}.",
                    show(&positions)
                ));
                continue;
            }

            if behind.len() < positions.len() {
                resumed.push(name.to_string());
            }
            if !behind.is_empty() {
                report.warnings.push(format!(
                    "group {name} has not read all newer records of {topic}, so it will read those, and the restored \
                     records from their start. It had reached {}.",
                    show(&behind)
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
}

/// Moves the offsets that lie beyond the end of an existing topic to its start. A consumer of the deleted topic commits
/// such an offset when it closes. Once the log has grown, it would pass for progress in the newer records.
pub(super) fn reset_stale_offsets(
    live: &LiveCluster<'_>,
    topic: &str,
    topic_id: Uuid,
    saved: &SavedTopic,
) -> Result<()> {
    let numbers: Vec<_> = saved.partitions.iter().map(|partition| (partition.number, ())).collect();
    let logs = live.map_partitions(topic, topic_id, numbers, |(), log| log.offsets())?;

    for group in saved.groups() {
        let about = |failure| BackupError::Failed(format!("group {}: {failure}", group.name));
        let current = live.retry(async || current_offsets(live, group).await).map_err(about)?;

        let mut resets = Vec::new();
        for (partition, log) in saved.partitions.iter().zip(&logs) {
            let partition = TopicPartition { topic: topic.into(), partition: partition.number };
            if current.get(&partition).is_some_and(|offset| *offset > log.end) {
                resets.push(Translated {
                    partition,
                    offset: log.start,
                    metadata: String::new(),
                    newer_end: log.end,
                    log_start: log.start,
                });
            }
        }

        // A group that is in use is reported when its positions are restored.
        if !resets.is_empty()
            && let Err(failure) = live.retry(async || commit(live, group, &resets).await)
            && !is_in_use(&failure)
        {
            return Err(about(failure));
        }
    }
    Ok(())
}

fn is_in_use(failure: &Failure) -> bool {
    failure.code().is_some_and(|code| IN_USE.contains(&code))
}

/// Returns the saved topic's groups that have members now.
pub(super) fn active(live: &LiveCluster<'_>, saved: &SavedTopic) -> Result<Vec<String>> {
    let names: BTreeSet<&str> = saved.groups().into_iter().map(|group| &*group.name).collect();
    if names.is_empty() {
        return Ok(Vec::new());
    }

    let mut active = Vec::new();
    for group in live.retry(async || groups::list(live.cluster, &[], &[]).await)? {
        if names.contains(group.group_id.as_str()) && !["Empty", "Dead"].contains(&group.group_state.as_str())
        {
            active.push(group.group_id.to_string());
        }
    }
    Ok(active)
}

fn show(positions: &[Translated]) -> String {
    join(
        positions.iter().map(|position| format!("offset {} of {}", position.offset, position.partition)),
        ", ",
    )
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
    positions: &[Translated],
) -> std::result::Result<(), Failure> {
    let mut offsets = BTreeMap::new();
    for Translated { partition, offset, metadata, .. } in positions {
        let committed = Committed { offset: *offset, leader_epoch: None };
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
    fn a_group_without_a_valid_offset_begins_at_the_log_start() {
        let position = Translated {
            partition: TopicPartition { topic: "orders".into(), partition: 0 },
            offset: 40,
            metadata: String::new(),
            newer_end: 5,
            log_start: 2,
        };
        for (current, expected) in [(None, Some(2)), (Some(-1), Some(2)), (Some(1), Some(2)), (Some(4), None)]
        {
            assert!(position.is_behind(current));
            assert_eq!(position.at_start(current).map(|start| start.offset), expected);
        }
        assert!(!position.is_behind(Some(5)));

        assert!(!position.precedes_newer_records());
        assert!(Translated { offset: 4, ..position }.precedes_newer_records());
    }
}
