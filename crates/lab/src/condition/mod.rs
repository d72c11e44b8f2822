//! Conditions that a test can wait for, written as sentences.
//!
//! ```text
//! topic orders has exactly 10 records
//! topic orders has at least 10 records
//! group billing has no lag
//! group billing has 2 members
//! group billing is stable
//! transaction payments-1 is over
//! ```

pub(super) mod groups;
pub(super) mod lag;

use std::sync::Arc;
use std::time::{Duration, Instant};

use groups::LabGroup;
use klamm_base::error::ErrorCode;
use klamm_client::admin::transactions;
use klamm_client::cluster::Cluster;
use klamm_client::failure::{Failure, unless};
use klamm_client::reader::{Extent, PartitionReader, extents};

/// Polling interval.
const INTERVAL: Duration = Duration::from_millis(10);
/// Minimum timeout for the first check.
const FIRST_RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Condition that a test can wait for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WaitCondition {
    /// At least `count` offsets, including those of transaction markers and of aborted or compacted records.
    Records {
        topic: String,
        count: i64,
    },
    /// Exactly `count` committed records, and no open transaction.
    ExactRecords {
        topic: String,
        count: usize,
    },
    NoLag {
        group: String,
    },
    Members {
        group: String,
        count: usize,
    },
    State {
        group: String,
        state: String,
    },
    TransactionOver {
        id: String,
    },
}

/// States of groups.
const STATES: [&str; 8] = [
    "stable",
    "empty",
    "dead",
    "assigning",
    "reconciling",
    "preparingrebalance",
    "completingrebalance",
    "notready",
];

impl WaitCondition {
    /// Parses a condition.
    ///
    /// # Errors
    /// A message that lists the valid conditions.
    pub fn parse(text: &str) -> Result<Self, String> {
        let words: Vec<&str> = text.split_whitespace().collect();
        let number = |text: &str| text.parse::<usize>().map_err(|_| format!("{text} is not a number"));

        Ok(match words.as_slice() {
            ["topic", topic, "has", "exactly", count, "record" | "records"] => {
                Self::ExactRecords { topic: (*topic).to_owned(), count: number(count)? }
            }
            ["topic", topic, "has", "at", "least", count, "record" | "records"] => Self::Records {
                topic: (*topic).to_owned(),
                count: i64::try_from(number(count)?).map_err(|error| error.to_string())?,
            },
            ["group", group, "has", "no", "lag"] => Self::NoLag { group: (*group).to_owned() },
            ["group", group, "has", count, "member" | "members"]
            | ["group", group, "has", "exactly", count, "member" | "members"] => {
                Self::Members { group: (*group).to_owned(), count: number(count)? }
            }
            ["group", group, "is", state] if STATES.contains(&&*state.to_lowercase()) => {
                Self::State { group: (*group).to_owned(), state: state.to_lowercase() }
            }
            ["transaction", id, "is", "over"] => Self::TransactionOver { id: (*id).to_owned() },
            _ => {
                return Err(format!(
                    "invalid condition {text:?}: expected 'topic NAME has exactly N records', 'topic NAME has at \
                     least N records', 'group NAME has no lag', 'group NAME has N members', 'group NAME is stable' \
                     or 'transaction ID is over'"
                ));
            }
        })
    }

    /// Waits until the condition holds.
    ///
    /// # Errors
    /// On timeout, a message that describes what is still unmet.
    pub async fn wait(&self, cluster: &Arc<Cluster>, timeout: Duration) -> Result<(), String> {
        let end = Instant::now() + timeout;
        // Check at least once, even with a short timeout, so that the error describes the condition.
        let mut left = timeout.max(FIRST_RESPONSE_TIMEOUT);
        let mut missing = "the cluster does not respond".to_owned();
        loop {
            match tokio::time::timeout(left, self.missing(cluster)).await {
                Ok(Ok(None)) => return Ok(()),
                Ok(Ok(Some(found))) => missing = found,
                Ok(Err(failure)) => missing = failure.to_string(),
                Err(_) => {}
            }
            left = end.saturating_duration_since(Instant::now());
            if left <= INTERVAL {
                return Err(missing);
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }

    /// Describes what is still unmet; `None` if the condition holds.
    async fn missing(&self, cluster: &Arc<Cluster>) -> Result<Option<String>, Failure> {
        match self {
            Self::Records { topic, count } => {
                let found: i64 =
                    existing(cluster, topic).await?.iter().map(|extent| extent.end - extent.start).sum();
                Ok((found < *count).then(|| format!("topic {topic} has {found} records")))
            }
            Self::ExactRecords { topic, count } => exact_records(cluster, topic, *count).await,
            Self::NoLag { group } => lag::describe(cluster, group).await,
            Self::Members { group, count } => {
                let found = LabGroup::find(cluster, group).await?.members.len();
                Ok((found != *count).then(|| format!("group {group} has {found} members")))
            }
            Self::State { group, state } => {
                let listed = klamm_client::groups::list(cluster, &[], &[]).await?;
                let found = listed.iter().find(|listed| listed.group_id.as_str() == group);
                let found = found.map_or_else(|| "dead".to_owned(), |found| found.group_state.to_lowercase());
                Ok((found != *state).then(|| format!("group {group} is {found}")))
            }
            Self::TransactionOver { id } => {
                let state = transaction_state(cluster, id).await?;
                let is_over = ["Empty", "CompleteCommit", "CompleteAbort", "Dead"].contains(&&*state);
                Ok((!is_over).then(|| format!("transaction {id} is {state}")))
            }
        }
    }
}

/// State of a transactional id, such as `Ongoing`.
pub(super) async fn transaction_state(cluster: &Cluster, id: &str) -> Result<String, Failure> {
    let found = unless(ErrorCode::TransactionalIdNotFound, transactions::describe(cluster, id).await)?;
    let (_, state) = found.ok_or_else(|| Failure::Failed(format!("unknown transactional id {id}")))?;
    Ok(state.transaction_state.to_string())
}

/// Offsets of a topic's partitions; `None` if there is no such topic.
pub(super) async fn partitions(cluster: &Cluster, topic: &str) -> Result<Option<Vec<Extent>>, Failure> {
    // `extents` alone would retry until the topic exists.
    let found = cluster.topics(Some(vec![topic.to_owned()])).await?;
    if found.iter().any(|topic| topic.error_code == ErrorCode::UnknownTopicOrPartition.code()) {
        return Ok(None);
    }
    extents(cluster, topic).await.map(Some)
}

/// Like [`partitions`], for a topic that has to exist.
pub(super) async fn existing(cluster: &Cluster, topic: &str) -> Result<Vec<Extent>, Failure> {
    partitions(cluster, topic).await?.ok_or_else(|| Failure::Failed(format!("unknown topic {topic}")))
}

async fn exact_records(cluster: &Arc<Cluster>, topic: &str, count: usize) -> Result<Option<String>, Failure> {
    let mut found = 0;
    for extent in existing(cluster, topic).await? {
        if extent.stable < extent.end {
            return Ok(Some(format!("topic {topic} has an open transaction")));
        }
        let mut reader = PartitionReader::new(cluster, &extent);
        while reader.next().await?.is_some() {
            found += 1;
        }
    }
    Ok((found != count).then(|| format!("topic {topic} has {found} records")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sentences_are_read_or_explained() {
        let records = WaitCondition::Records { topic: "orders".to_owned(), count: 10 };
        assert_eq!(WaitCondition::parse("topic orders has at least 10 records"), Ok(records));
        let exact = WaitCondition::ExactRecords { topic: "orders".to_owned(), count: 1 };
        assert_eq!(WaitCondition::parse("topic orders has exactly 1 record"), Ok(exact));
        let stable = WaitCondition::State { group: "g".to_owned(), state: "stable".to_owned() };
        assert_eq!(WaitCondition::parse(" group g is Stable"), Ok(stable));
        for text in [
            "",
            "topic orders",
            "group g is happy",
            "topic o has exactly many records",
            "topic o has 10 records",
        ] {
            assert!(WaitCondition::parse(text).is_err(), "{text}");
        }
    }
}
