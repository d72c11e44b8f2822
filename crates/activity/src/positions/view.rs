//! What the table shows of a group. It is part of a node's report, so fields may be added but not changed.

use serde::{Deserialize, Serialize};

use klamm_base::types::Offset;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct GroupLag {
    pub group: String,
    /// Number of members.
    pub members: usize,
    /// Ordered by name.
    pub topics: Vec<TopicLag>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TopicLag {
    pub topic: String,
    /// Those that are assigned or have a commit, in order.
    pub partitions: Vec<PartitionLag>,
}

impl TopicLag {
    /// `None` if the lag of a partition is not known.
    pub fn lag(&self) -> Option<i64> {
        self.partitions.iter().try_fold(0_i64, |sum, one| Some(sum.saturating_add(one.lag?)))
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PartitionLag {
    pub partition: i32,
    /// For a share group, its start offset.
    pub committed: Option<Offset>,
    /// The group has nothing to read before this offset.
    pub next: Offset,
    /// High watermark; `None` if the leader did not respond in the last update.
    pub end: Option<Offset>,
    /// Number of offsets from the next record to the end; `None` if the end or the group's position is not known.
    pub lag: Option<i64>,
    /// Age of the next record by its timestamp; 0 if there is none.
    pub age_ms: Option<i64>,
    /// Time for which a member could have read the next record, and made no progress; `None` if none can read one now.
    /// For a group that keeps losing records, at least the time for which it has done so.
    pub waited_ms: Option<i64>,
    /// True if an open transaction hides the next record from `read_committed` consumers.
    pub is_blocked: bool,
}

impl PartitionLag {
    pub fn is_stuck(&self, threshold_ms: i64) -> bool {
        self.waited_ms >= Some(threshold_ms)
    }
}
