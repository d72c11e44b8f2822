//! The query and the report. Nodes of different versions exchange them, so fields may be added but not changed.

use serde::{Deserialize, Serialize};

use crate::positions::{FailedConsumer, FirstFetch, GroupLag, ReaderId, ShareLeaderReport};
use crate::requests::{RequestFilter, RequestReport};
use klamm_base::types::{NodeId, Offset, TimestampMs};

/// Tag of the field in DescribeCluster.
pub const TAG: u16 = klamm_protocol::tags::ACTIVITY;
/// `client.id` of the console's own requests, which are not reported.
pub const CONSOLE_CLIENT_ID: &str = "klamm-console";
/// Maximum size of a query in JSON.
pub const QUERY_BYTES_MAX: usize = 64 << 10;
/// Maximum number of groups in a query.
pub const QUERY_GROUPS_MAX: usize = 200;
/// Number of places, or of partitions, that fit into a query.
pub const QUERY_PLACES_MAX: usize = 750;
/// Number of readers that fit into a query.
pub const QUERY_READERS_MAX: usize = 3_000;
/// Number of first fetches after which a report takes those of no further connection.
pub const FIRST_FETCHES_MAX: usize = 50_000;
/// Maximum size of a report in JSON, without its positions and what it tells as a leader, of which a part would be wrong.
pub const REPORT_BYTES_MAX: usize = 1_000_000;
/// Maximum number of clients in a report.
pub const CLIENTS_MAX: usize = 1_000;

/// Parts of the report to fill.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Query {
    pub clients: bool,
    pub refusals: bool,
    pub history: bool,
    /// Asks for recent requests, and makes the node record further ones. Needs DESCRIBE on the cluster.
    pub requests: Option<RequestFilter>,
    /// Tries the node's tiered storage. Needs ALTER on the cluster.
    pub probe: bool,
    /// Groups whose events and lag history are wanted.
    pub groups: Vec<String>,
    /// Looks for stuck groups now, and for the problems of the whole cluster.
    pub diagnosis: bool,
    /// Places whose next records are wanted. Needs CLUSTER_ACTION.
    pub places: Vec<Place>,
    /// Readers whose first fetches are wanted. Needs CLUSTER_ACTION.
    pub readers: Vec<ReaderId>,
    /// Groups whose positions are to be updated and reported.
    pub positions: Vec<String>,
    /// Asks for [`Report::expired_groups`].
    pub expired_groups: bool,
    /// Failed consumers that the node has to know if it becomes their coordinator. Needs CLUSTER_ACTION.
    pub failed_consumers: Vec<FailedConsumer>,
    /// Share groups of which the node is to tell what it knows as a leader. Needs CLUSTER_ACTION.
    pub share_groups: Vec<String>,
    /// Partitions whose [`Report::committed_ends`] are wanted. Needs CLUSTER_ACTION.
    pub partitions: Vec<QueriedPartition>,
}

impl Query {
    /// True if it asks for what the node knows as a leader: committed ends, first fetches or acknowledgements.
    pub fn is_for_leader(&self) -> bool {
        !self.partitions.is_empty() || !self.readers.is_empty() || !self.share_groups.is_empty()
    }
}

/// The two halves of a topic id, and a partition.
pub type QueriedPartition = ((u64, u64), i32);

/// The two halves of a topic id, a partition, and an offset.
pub type Place = ((u64, u64), i32, Offset);

/// Result of the search for the first record from a [`Place`] on, without markers and aborted records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NextRecord {
    Dated(TimestampMs),
    /// There is none before this offset, where the search has ended.
    NoneBefore(Offset),
    /// It has no timestamp, or cannot be read.
    Unknown,
    /// It is being downloaded from tiered storage.
    Downloading,
    /// The node cannot search there now.
    Deferred,
}

/// Where a search has found a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordPlace {
    pub offset: Offset,
    /// True if it is not below the last stable offset.
    pub is_unstable: bool,
}

/// State and recent history of one node, as far as the user may see it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    pub node: NodeId,
    pub version: String,
    pub started_ms: TimestampMs,
    /// Needs DESCRIBE on the cluster.
    pub problems: Vec<Problem>,
    /// Problems of the whole cluster, other than those that Metadata shows. Needs DESCRIBE on the cluster.
    pub cluster_problems: Vec<Problem>,
    /// For the first of the wanted places, as many as the node had time for.
    pub next_records: Vec<NextRecord>,
    /// One for each of `next_records`, from which they are separate as older nodes must be able to parse those.
    pub record_places: Vec<Option<RecordPlace>>,
    /// For each wanted partition, the offset after the last record that the node knows to be committed, even if it was
    /// deleted. Empty from an older node.
    pub committed_ends: Vec<Option<Offset>>,
    /// Those of the wanted readers.
    pub first_fetches: Vec<FirstFetch>,
    /// One list for each of the wanted share groups; no list from an older node.
    pub acknowledgements: Vec<Vec<ShareLeaderReport>>,
    /// The wanted groups that this node coordinates and could read. Needs DESCRIBE on each, and on each of their topics.
    pub positions: Vec<GroupLag>,
    /// Groups that no longer exist, although their consumers have failed; at most [`QUERY_GROUPS_MAX`]. Needs DESCRIBE on each.
    pub expired_groups: Vec<String>,
    /// What the probe of tiered storage has found. It is critical if the node must not get tiered replicas.
    pub probe: Option<Problem>,
    /// Age of the oldest record that is not in tiered storage, or 0; `None` if the node leads no partition that is copied there.
    /// Needs DESCRIBE on the cluster.
    pub uncopied_ms: Option<i64>,
    /// Time of the cluster's newest complete backup. Needs DESCRIBE on the cluster.
    pub backup_ms: Option<TimestampMs>,
    /// Whether the user has DESCRIBE on the cluster; `None` from an older node.
    pub sees_cluster: Option<bool>,
    /// True if the user has ALTER on the cluster. Other users get only their own clients, requests and refusals.
    pub sees_all_users: bool,
    pub clients: Vec<Client>,
    /// Clients that did not fit into the report: the least active ones.
    pub clients_omitted: usize,
    /// The latest first.
    pub refusals: Vec<Refusal>,
    /// `None` without DESCRIBE on the cluster, and from an older node.
    pub requests: Option<RequestReport>,
    /// The oldest first. Needs DESCRIBE on the cluster.
    pub history: Vec<Sample>,
    /// The wanted groups that this node has a history of. Needs DESCRIBE on each.
    pub groups: Vec<GroupHistory>,
}

impl Report {
    /// Drops the older or less active half of each list that can grow. Returns false if nothing was left to drop.
    pub fn halve(&mut self) -> bool {
        let mut has_lists = !self.clients.is_empty() || !self.refusals.is_empty() || !self.groups.is_empty();
        if let Some(RequestReport { requests, .. }) = &mut self.requests {
            has_lists |= !requests.is_empty();
            requests.truncate(requests.len() / 2);
        }
        self.clients_omitted += self.clients.len().div_ceil(2);
        self.clients.truncate(self.clients.len() / 2);
        self.refusals.truncate(self.refusals.len() / 2);
        if self.groups.iter().all(|group| group.events.is_empty() && group.subscriptions.is_empty()) {
            self.groups.truncate(self.groups.len() / 2);
        }
        for group in &mut self.groups {
            group.events.drain(..group.events.len().div_ceil(2));
            group.subscriptions.truncate(group.subscriptions.len() / 2);
        }
        has_lists
    }
}

/// Condition that an operator should act on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Problem {
    /// True if clients fail now.
    pub is_critical: bool,
    pub cause: String,
    pub fix: String,
}

/// Open connections with the same client id, host, user, listener and software.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Client {
    pub client_id: String,
    /// IP address.
    pub host: String,
    pub principal: String,
    pub listener: String,
    /// Name and version of the library (KIP-511); empty if it has not sent them.
    pub software: String,
    pub software_version: String,
    pub connections: usize,
    pub connected_ms: TimestampMs,
    pub last_request_ms: TimestampMs,
    pub requests_per_second: f64,
    pub bytes_in_per_second: f64,
    pub bytes_out_per_second: f64,
    /// The last time that a quota throttled it.
    pub throttle: Option<Throttle>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Throttle {
    pub at_ms: TimestampMs,
    pub time_ms: i32,
    /// Key of the quota, such as `consumer_byte_rate`.
    pub quota: String,
}

/// Refused requests or connections of one client with the same error and resource.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Refusal {
    pub first_ms: TimestampMs,
    pub last_ms: TimestampMs,
    pub count: u64,
    pub client_id: String,
    /// IP address.
    pub host: String,
    /// Empty before a login.
    pub principal: String,
    /// Name of the API; empty if there was no valid request.
    pub api: String,
    /// Kafka's name of the error code, or a name in the same style where the client gets no code.
    pub error: String,
    pub topic: Option<String>,
    pub group: Option<String>,
    pub cause: String,
    pub fix: String,
}

/// Rates of a node in the interval that ends at `at_ms`. All nodes sample at multiples of [`SAMPLE_INTERVAL_MS`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Sample {
    pub at_ms: TimestampMs,
    pub records_in_per_second: f64,
    /// From producers, without replication.
    pub bytes_in_per_second: f64,
    /// To consumers, without replication.
    pub bytes_out_per_second: f64,
    /// Sum over the groups that the node coordinates; `None` if it is not known.
    pub lag: Option<i64>,
    /// Number of unfenced brokers at that time, which is how many samples a complete sum has; 0 from an older node.
    pub brokers: usize,
}

pub const SAMPLE_INTERVAL_MS: i64 = 5_000;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct GroupHistory {
    pub group: String,
    /// The oldest first.
    pub events: Vec<GroupEvent>,
    /// Time and lag, summed over the topics that the user may describe; the oldest first.
    pub lag: Vec<(TimestampMs, i64)>,
    /// Times at which the lag was not known. They are separate from `lag`, which older nodes must be able to parse.
    pub lag_gaps: Vec<TimestampMs>,
    /// Topics that the members subscribe to by name, whether or not they exist, if the user may describe them.
    pub subscriptions: Vec<String>,
}

/// Step of a rebalance, such as a member that joins or leaves, or a new generation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct GroupEvent {
    pub at_ms: TimestampMs,
    /// Member id, if the event is about one member.
    pub member: Option<String>,
    /// For example `Member left`.
    pub event: String,
    /// For example `no heartbeat within the session timeout of 45 s`; may be empty.
    pub cause: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn halving_keeps_the_latest_and_ends() {
        let event = |at_ms| GroupEvent { at_ms, ..GroupEvent::default() };
        let group = GroupHistory { events: (0..4).map(event).collect(), ..GroupHistory::default() };
        let mut report =
            Report { clients: vec![Client::default(); 5], groups: vec![group], ..Report::default() };
        assert!(report.halve());
        assert_eq!((report.clients.len(), report.clients_omitted), (2, 3));
        assert_eq!(report.groups[0].events, [event(2), event(3)]);
        assert!((0..10).any(|_| !report.halve()));
        assert_eq!(report, Report { clients_omitted: 5, ..Report::default() });
    }

    #[test]
    fn the_longest_places_fit_into_a_query() {
        let places = vec![((u64::MAX, u64::MAX), i32::MAX, i64::MAX); QUERY_PLACES_MAX];
        let json = serde_json::to_vec(&Query { places, ..Query::default() });
        assert!(json.is_ok_and(|json| json.len() <= QUERY_BYTES_MAX));
    }

    #[test]
    fn the_longest_readers_fit_into_a_query() {
        let readers = vec![ReaderId(u64::MAX); QUERY_READERS_MAX];
        let json = serde_json::to_vec(&Query { readers, ..Query::default() });
        assert!(json.is_ok_and(|json| json.len() <= QUERY_BYTES_MAX));
    }

    #[test]
    fn unknown_and_missing_fields_are_accepted() {
        let query = serde_json::from_str::<Query>(r#"{"clients":true,"later":1}"#).ok();
        assert_eq!(query, Some(Query { clients: true, ..Query::default() }));
    }
}
