//! Gives groups their positions in a restored topic.
//!
//! An offset in a recreated topic may stem from the deleted one, so it proves nothing about what a group has read. A group
//! is therefore moved only if it has read nothing, and the partition has only restored records.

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
    has_newer_records: bool,
    log_start: Offset,
}

impl Translated {
    /// Returns the offset at which a group with the `current` one resumes. Without a valid offset, it might begin at the end.
    fn resume_at(&self, current: Option<Offset>) -> Offset {
        let reached = current.unwrap_or(self.log_start).max(self.log_start);
        if reached == self.log_start && !self.has_newer_records { self.offset } else { reached }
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
                has_newer_records: found.newer.records > 0,
                log_start: found.start,
            });
        }
    }

    pub fn commit(
        self,
        live: &LiveCluster<'_>,
        topic: &str,
        is_new_topic: bool,
        report: &mut Report,
    ) -> Result<()> {
        let mut resumed = Vec::new();
        for (group, positions) in self.0 {
            let name = &group.name;
            let about = |failure| BackupError::Failed(format!("group {name}: {failure}"));

            let mut current = BTreeMap::new();
            if !is_new_topic {
                current = live.retry(async || current_offsets(live, &group).await).map_err(about)?;
            }

            let mut commits = Vec::new();
            let mut elsewhere = Vec::new();
            for position in &positions {
                let committed = current.get(&position.partition).copied();
                let offset = position.resume_at(committed);
                if offset == position.offset {
                    commits.push(position.clone());
                    continue;
                }

                let resumption = Translated { offset, metadata: String::new(), ..position.clone() };
                if committed != Some(offset) {
                    commits.push(resumption.clone());
                }
                elsewhere.push(resumption);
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

            if elsewhere.is_empty() {
                resumed.push(name.to_string());
            } else {
                report.warnings.push(format!(
                    "group {name} was not moved past other records of {topic}, and resumes at {}. In the restored \
                     records, it had reached {}.",
                    show(&elsewhere),
                    show(&positions)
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
/// such an offset when it closes. Once the log has grown, it would point past unread records.
pub(super) fn reset_stale_offsets(
    live: &LiveCluster<'_>,
    topic: &str,
    topic_id: Uuid,
    partition_count: i32,
) -> Result<()> {
    let numbers = (0..partition_count).map(|number| (number, ())).collect();
    let logs = live.map_partitions(topic, topic_id, numbers, |(), log| log.offsets())?;

    for listed in live.retry(async || groups::list(live.cluster, &[], &[]).await)? {
        // Only the broker sets the offsets of a share group.
        if listed.group_type.eq_ignore_ascii_case("share") {
            continue;
        }

        let group = &GroupId { name: listed.group_id.as_str().into(), is_share_group: false };
        let about = |failure| BackupError::Failed(format!("group {}: {failure}", group.name));
        let current = live.retry(async || current_offsets(live, group).await).map_err(about)?;

        let mut resets = Vec::new();
        for (number, log) in (0..).zip(&logs) {
            let partition = TopicPartition { topic: topic.into(), partition: number };
            if current.get(&partition).is_some_and(|offset| *offset > log.end) {
                resets.push(Translated {
                    partition,
                    offset: log.start,
                    metadata: String::new(),
                    has_newer_records: !log.is_empty(),
                    log_start: log.start,
                });
            }
        }

        // The members of a group that is in use reset such an offset themselves.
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
    fn only_a_group_that_can_miss_nothing_is_moved() {
        let position = |has_newer_records| Translated {
            partition: TopicPartition { topic: "orders".into(), partition: 0 },
            offset: 40,
            metadata: String::new(),
            has_newer_records,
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
