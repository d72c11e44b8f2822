//! Gives groups their positions in a restored topic.

use std::collections::{BTreeMap, BTreeSet};

use super::Report;
use super::copy::ReadBack;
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
struct Translated {
    partition: TopicPartition,
    offset: Offset,
    metadata: String,
    /// Offset after the partition's newer records, which come before the restored ones.
    newer_end: Offset,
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
            });
        }
    }

    pub fn commit(self, live: &LiveCluster<'_>, topic: &str, report: &mut Report) -> Result<()> {
        let mut resumed = Vec::new();
        for (group, mut positions) in self.0 {
            let name = &group.name;
            let about = |failure| BackupError::Failed(format!("group {name}: {failure}"));

            let mut current = BTreeMap::new();
            if positions.iter().any(|position| position.newer_end > 0) {
                current = live.retry(async || current_offsets(live, &group).await).map_err(about)?;
            }
            let is_behind = |position: &mut Translated| {
                current.get(&position.partition).map_or(0, |offset| 0.max(*offset)) < position.newer_end
            };
            let behind: Vec<_> = positions.extract_if(.., is_behind).collect();
            if !behind.is_empty() {
                report.warnings.push(format!(
                    "group {name} has not read all newer records of {topic}, so it was not moved there, and will read the \
                     restored records from their start. It had reached {}.",
                    show(&behind)
                ));
            }
            if positions.is_empty() {
                continue;
            }

            match live.retry(async || commit(live, &group, &positions).await) {
                Ok(()) => resumed.push(name.to_string()),
                Err(failure) if failure.code().is_some_and(|code| IN_USE.contains(&code)) => {
                    report.warnings.push(format!(
                        "group {name} is in use, so its position was not restored. It had reached {}.",
                        show(&positions)
                    ));
                }
                Err(failure) => return Err(about(failure)),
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
