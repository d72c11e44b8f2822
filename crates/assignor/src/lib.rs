//! Assignors for groups whose assignments are computed by the broker (KIP-848).
//!
//! - [`range`]: a contiguous range of each topic, with co-partitioning of topics with equal partition counts;
//! - [`uniform`]: balanced partition counts with as few moves as possible;
//! - [`simple`]: for share groups (KIP-932), where members may share partitions.
//!
//! Assignors are pure functions of a [`GroupSpec`]. Results equal those of Kafka unless these depend on the order of
//! Java's hash tables; here members and topics are ordered by id.

pub mod range;
pub mod simple;
#[cfg(test)]
mod tests;
pub mod uniform;
mod uniform_mixed;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use uuid::Uuid;

/// Partitions by topic id. Contains no empty sets.
pub type Partitions = BTreeMap<Uuid, BTreeSet<i32>>;

/// Assignor by its name in requests and in `group.consumer.assignors`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Assignor {
    Uniform,
    Range,
}

impl Assignor {
    /// Returns the name that clients use.
    pub fn name(self) -> &'static str {
        match self {
            Self::Uniform => "uniform",
            Self::Range => "range",
        }
    }

    /// Returns the assignor with this name.
    pub fn by_name(name: &str) -> Option<Self> {
        [Self::Uniform, Self::Range].into_iter().find(|assignor| assignor.name() == name)
    }

    /// Computes the assignment of all members.
    pub fn assign(self, spec: &GroupSpec) -> BTreeMap<Arc<str>, Partitions> {
        match self {
            Self::Uniform => uniform::assign(spec),
            Self::Range => range::assign(spec),
        }
    }
}

/// Subscription and assignment of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberSpec {
    pub instance_id: Option<Arc<str>>,
    /// Subscribed topics that exist.
    pub topics: Arc<BTreeSet<Uuid>>,
    /// Current target assignment.
    pub assignment: Arc<Partitions>,
}

/// Input of an assignor (`GroupSpec`, `SubscribedTopicDescriber`).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupSpec {
    pub members: BTreeMap<Arc<str>, MemberSpec>,
    /// True if all members subscribe to the same topics.
    pub homogeneous: bool,
    /// Partition count of each topic.
    pub partitions: BTreeMap<Uuid, i32>,
}

impl GroupSpec {
    fn partitions_of(&self, topic: &Uuid) -> i32 {
        self.partitions.get(topic).copied().unwrap_or(0)
    }
}
