//! The kinds of problems that `klamm doctor`, the console and the metrics report, and the rules for those of partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::Problem;
use klamm_base::error::explain::unclean_election;
use klamm_base::types::NodeId;

/// Number of names that a problem lists.
const NAMES_MAX: usize = 5;
const CRITICAL: &str = "critical";
const WARNING: &str = "warning";
/// Identifies [`ProblemKind::OfflinePartitions`] in a report, which has no kinds, so it must not change.
const NO_LEADER: &str = "Partitions have no leader: ";
const CATCH_UP: &str = "Bring back the replicas that are out of sync.";
const AWAIT_LEADER: &str = "Their brokers are running. Wait until those are ready. If that does not help, check that they \
                            have the listener that clients use, and read their logs and that of the active controller.";
const ADD_REPLICAS: &str = "A topic needs more replicas than its `min.insync.replicas`: with three brokers, run \
                            `klamm rebalance --replication-factor 3`. That needs disk space, so check with `--dry-run` first.";
const LOWER_MIN_ISR: &str = "Set `min.insync.replicas` below the number of the topic's replicas.";

macro_rules! kinds {
    ($($kind:ident = $name:literal, $severity:ident;)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum ProblemKind { $($kind),* }

        impl ProblemKind {
            pub const ALL: &[Self] = &[$(Self::$kind),*];

            /// Name and severity. Alert rules select by them, so they must not change.
            pub fn labels(self) -> [&'static str; 2] {
                match self { $(Self::$kind => [$name, $severity]),* }
            }
        }
    };
}

kinds! {
    OfflinePartitions = "offline_partitions", CRITICAL;
    NodeDown = "node_down", WARNING;
    VoterDown = "voter_down", WARNING;
    MissingListener = "missing_listener", WARNING;
    UnderReplicated = "under_replicated", WARNING;
    UnderMinIsr = "under_min_isr", CRITICAL;
    UncleanElection = "unclean_election", WARNING;
    SinglePointOfFailure = "single_point_of_failure", WARNING;
    FewVoters = "few_voters", WARNING;
    FewInternalReplicas = "few_internal_replicas", WARNING;
    StuckGroup = "stuck_group", WARNING;
    HangingTransaction = "hanging_transaction", WARNING;
    NotReady = "not_ready", CRITICAL;
    NotVoter = "not_voter", WARNING;
    UnreachableBroker = "unreachable_broker", WARNING;
    ClockSkew = "clock_skew", WARNING;
    FailedFollowers = "failed_followers", WARNING;
    MetadataErrors = "metadata_errors", WARNING;
    StoreFailure = "store_failure", CRITICAL;
    LowDiskSpace = "low_disk_space", WARNING;
    LostSyncedWrites = "lost_synced_writes", WARNING;
    WriteStall = "write_stall", WARNING;
    TruncatedRecords = "truncated_records", CRITICAL;
    UnfinishedRestore = "unfinished_restore", WARNING;
    StrayLogs = "stray_logs", WARNING;
    RetentionHeld = "retention_held", WARNING;
    DamagedRecords = "damaged_records", CRITICAL;
    DamagedBackup = "damaged_backup", WARNING;
    StaleReplicas = "stale_replicas", WARNING;
    CertificateExpiring = "certificate_expiring", WARNING;
    CertificateExpired = "certificate_expired", CRITICAL;
    AclsUnenforced = "acls_unenforced", WARNING;
    AclDryRun = "acl_dry_run", WARNING;
    TieredStorageFailure = "tiered_storage_failure", WARNING;
    TieredStorageUnset = "tiered_storage_unset", WARNING;
    TieredPartitionsUnserved = "tiered_partitions_unserved", CRITICAL;
}

impl ProblemKind {
    /// True if a Metadata response, also of Apache Kafka, tells all about it. It does not tell why a leader is missing.
    pub fn is_in_metadata(self) -> bool {
        self == Self::UnderReplicated
    }

    /// True if it is about a failure that has not happened.
    pub fn is_risk(self) -> bool {
        matches!(self, Self::SinglePointOfFailure | Self::FewVoters)
    }

    pub fn found(self, cause: String, fix: &str) -> ClassifiedProblem {
        let problem = Problem { is_critical: self.labels()[1] == CRITICAL, cause, fix: fix.to_owned() };
        ClassifiedProblem { kind: self, title: String::new(), problem }
    }
}

impl Problem {
    pub fn is_about_offline_partitions(&self) -> bool {
        self.cause.starts_with(NO_LEADER)
    }

    /// Points the advised command at `address`. A node names its inter-broker listener, which a client may not reach.
    #[must_use]
    pub fn through(&self, address: &str) -> Self {
        const OPTION: &str = "--bootstrap-server ";
        let fix = self.fix.split_once(OPTION).and_then(|(before, rest)| {
            Some(format!("{before}{OPTION}{address} {}", rest.split_once(' ')?.1))
        });
        Self { fix: fix.unwrap_or_else(|| self.fix.clone()), ..self.clone() }
    }
}

/// A problem with its kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClassifiedProblem {
    pub kind: ProblemKind,
    /// Heading of a problem of the cluster. Those of a node have none.
    pub title: String,
    pub problem: Problem,
}

impl ClassifiedProblem {
    #[must_use]
    pub fn titled(self, title: String) -> Self {
        Self { title, ..self }
    }
}

/// The first few of many names, and their number.
#[derive(Debug, Default)]
pub struct Names {
    first: Vec<String>,
    count: usize,
}

impl Names {
    pub fn add(&mut self, name: impl fmt::Display) {
        self.count += 1;
        if self.count <= NAMES_MAX {
            self.first.push(name.to_string());
        }
    }

    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    fn counted(&self, noun: &str) -> String {
        format!("{} {noun}{}", self.count, if self.count == 1 { "" } else { "s" })
    }
}

impl fmt::Display for Names {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.first.join(", "))?;
        match self.count - self.first.len() {
            0 => Ok(()),
            more => write!(f, " and {more} more"),
        }
    }
}

/// Replication state of a partition.
#[derive(Clone, Copy, Debug)]
pub struct Replication<'a> {
    pub has_leader: bool,
    pub replicas: &'a [NodeId],
    pub isr: &'a [NodeId],
    /// Replicas whose brokers are down, or have lost their logs.
    pub offline: &'a [NodeId],
    /// `min.insync.replicas` of its topic.
    pub min_isr: usize,
}

/// Topics that depend on one node.
#[derive(Debug, Default)]
struct Dependents<'a> {
    lost: BTreeSet<&'a str>,
    stopped: BTreeSet<&'a str>,
    fixes: BTreeSet<&'static str>,
}

/// Collects the problems of partitions.
#[derive(Debug, Default)]
pub struct PartitionProblems<'a> {
    leaderless: Names,
    owners: BTreeSet<NodeId>,
    lagging: Names,
    late: BTreeSet<NodeId>,
    /// Those of them whose replicas are offline.
    offline: BTreeSet<NodeId>,
    refusing: Names,
    dependents: BTreeMap<NodeId, Dependents<'a>>,
}

impl<'a> PartitionProblems<'a> {
    pub fn add(&mut self, topic: &'a str, index: i32, state: Replication<'_>) {
        let Replication { has_leader, replicas, isr, offline, min_isr } = state;
        if !has_leader {
            self.leaderless.add(format_args!("{topic}-{index}"));
            self.owners.extend(offline);
            return;
        }

        if isr.len() < replicas.len() {
            self.lagging.add(format_args!("{topic}-{index}"));
            self.late.extend(replicas.iter().filter(|id| !isr.contains(id)));
            self.offline.extend(offline.iter().filter(|id| !isr.contains(id)));
        }

        // As in Kafka, a partition never needs more in-sync replicas than it has replicas.
        let needed = min_isr.min(replicas.len());
        if isr.len() < needed {
            self.refusing.add(format_args!("{topic}-{index}"));
        }

        if isr.len() != 1 && isr.len() != needed {
            return;
        }
        for id in isr {
            let Dependents { lost, stopped, fixes } = self.dependents.entry(*id).or_default();
            let topics = if isr.len() == 1 { lost } else { stopped };
            topics.insert(topic);
            if isr.len() < replicas.len() {
                fixes.insert(CATCH_UP);
            }
            if replicas.len() <= min_isr.max(1) {
                fixes.insert(if replicas.len() < 3 { ADD_REPLICAS } else { LOWER_MIN_ISR });
            }
        }
    }

    /// What fails now. The advised commands connect to `address`.
    pub fn failures(&self, address: &str) -> Vec<ClassifiedProblem> {
        let Self { leaderless, lagging, refusing, .. } = self;
        let ids = |ids: &BTreeSet<NodeId>| ids.iter().map(NodeId::to_string).collect::<Vec<_>>().join(", ");
        let running = &self.late - &self.offline;
        let start = format!(
            "These brokers are down, or their disks are full or have failed. Repair or start them: {}.",
            ids(&self.offline)
        );
        let wait = format!(
            "Wait until these brokers have caught up, or solve the problems that they report: {}.",
            ids(&running)
        );
        let advice = [(!self.offline.is_empty()).then_some(start), (!running.is_empty()).then_some(wait)];
        let catch_up = advice.into_iter().flatten().collect::<Vec<_>>().join(" ");

        let mut findings = Vec::new();
        if !leaderless.is_empty() {
            let owners = ids(&self.owners);
            let election = unclean_election(address);
            let cause = format!("{NO_LEADER}{leaderless}.");
            let fix = if owners.is_empty() {
                AWAIT_LEADER.to_owned()
            } else {
                format!("Start these brokers with their original data: {owners}. {election}.")
            };
            let title = format!("{} without a leader", leaderless.counted("partition"));
            findings.push(ProblemKind::OfflinePartitions.found(cause, &fix).titled(title));
        }

        if !refusing.is_empty() {
            let cause = format!(
                "Partitions refuse writes with acks=all, as too few replicas are in sync: {refusing}."
            );
            let title = format!("{} below min.insync.replicas", refusing.counted("partition"));
            findings.push(ProblemKind::UnderMinIsr.found(cause, &catch_up).titled(title));
        }

        if !lagging.is_empty() {
            let cause = format!("Partitions are under-replicated: {lagging}.");
            let title = lagging.counted("under-replicated partition");
            findings.push(ProblemKind::UnderReplicated.found(cause, &catch_up).titled(title));
        }
        findings
    }

    /// What the loss of each node would do.
    pub fn risks(&self) -> Vec<ClassifiedProblem> {
        let effect = |verb: &str, topics: &BTreeSet<&str>| {
            // Internal topics come last, so that they do not displace the user's own.
            let (internal, own): (Vec<&str>, Vec<&str>) =
                topics.iter().partition(|name| name.starts_with('_'));
            let mut names = Names::default();
            own.iter().chain(&internal).for_each(|name| names.add(name));
            (!names.is_empty()).then(|| format!("{verb} {names}"))
        };
        let risks = self.dependents.iter().map(|(id, Dependents { lost, stopped, fixes })| {
            let fix = fixes.iter().copied().collect::<Vec<_>>().join(" ");
            let effects = [effect("lose records of", lost), effect("stop writes with acks=all to", stopped)];
            let effects = effects.into_iter().flatten().collect::<Vec<_>>().join(", and would ");
            ProblemKind::SinglePointOfFailure
                .found(format!("Losing node {id} would {effects}."), &fix)
                .titled(format!("Node {id} is a single point of failure"))
        });
        risks.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn causes(replicas: &[NodeId], isr: &[NodeId], min_isr: usize) -> Vec<String> {
        let mut partitions = PartitionProblems::default();
        partitions.add(
            "t",
            0,
            Replication { has_leader: !isr.is_empty(), replicas, isr, offline: &[], min_isr },
        );
        partitions
            .failures("b:1")
            .into_iter()
            .chain(partitions.risks())
            .map(|one| one.problem.cause)
            .collect()
    }

    #[test]
    fn a_reported_lack_of_leaders_is_recognized_and_gets_the_address_of_the_client() {
        for offline in [&[][..], &[1]] {
            let mut partitions = PartitionProblems::default();
            partitions.add(
                "t",
                0,
                Replication { has_leader: false, replicas: &[1], isr: &[], offline, min_isr: 1 },
            );
            let [inner, outer] = ["inner:1", "outer:2"].map(|at| partitions.failures(at).remove(0).problem);
            assert!(inner.is_about_offline_partitions());
            assert_eq!(inner.through("outer:2"), outer);
        }
    }

    #[test]
    fn only_a_topic_with_too_few_replicas_is_advised_to_get_more() {
        let fix = |replicas: &[NodeId], isr: &[NodeId], min_isr| {
            let mut partitions = PartitionProblems::default();
            partitions.add("t", 0, Replication { has_leader: true, replicas, isr, offline: &[], min_isr });
            partitions.risks().remove(0).problem.fix
        };
        assert_eq!(fix(&[1, 2, 3], &[1, 2], 2), CATCH_UP);
        assert_eq!(fix(&[1, 2, 3], &[1, 2, 3], 3), LOWER_MIN_ISR);
        assert_eq!(fix(&[1], &[1], 1), ADD_REPLICAS);
        assert_eq!(fix(&[1, 2], &[1], 2), format!("{ADD_REPLICAS} {CATCH_UP}"));
    }

    #[test]
    fn problems_follow_from_the_in_sync_replicas() {
        let (lagging, lost) =
            ("Partitions are under-replicated: t-0.", "Losing node 1 would lose records of t.");
        let refusing = "Partitions refuse writes with acks=all, as too few replicas are in sync: t-0.";
        let stopped = [1, 2].map(|id| format!("Losing node {id} would stop writes with acks=all to t."));
        assert!(causes(&[1, 2, 3], &[3, 1, 2], 2).is_empty());
        assert!(causes(&[1, 2], &[1, 2], 1).is_empty());
        assert_eq!(causes(&[1], &[1], 2), [lost]);
        assert_eq!(causes(&[1, 2], &[1, 2], 3), stopped);
        assert_eq!(causes(&[1, 2, 3], &[1, 2], 2), [lagging, &stopped[0], &stopped[1]]);
        assert_eq!(causes(&[1, 2, 3], &[1], 2), [refusing, lagging, lost]);
        assert_eq!(causes(&[1, 2, 3], &[], 2), ["Partitions have no leader: t-0."]);
    }
}
