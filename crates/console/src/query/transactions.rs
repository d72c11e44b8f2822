//! Transactions that are open or completing.

use kafka_protocol::messages::{DescribeTransactionsRequest, ListTransactionsRequest};
use serde::Serialize;

use super::nodes::ask_each;
use crate::visit::Visit;
use klamm_base::types::{NodeId, TimestampMs};
use klamm_client::failure::check;
use klamm_client::text;

#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Transaction {
    pub(crate) transactional_id: String,
    pub(crate) state: String,
    pub(crate) coordinator: NodeId,
    pub(crate) producer_id: i64,
    pub(crate) started_ms: TimestampMs,
    pub(crate) timeout_ms: i32,
    /// Topic and partition.
    pub(crate) partitions: Vec<(String, i32)>,
}

/// The oldest first.
pub(crate) async fn open(visit: &Visit) -> Vec<Transaction> {
    let found = ask_each(visit, visit.cluster.node_ids(), "the transactions", |node| async move {
        let states = ["Ongoing", "PrepareCommit", "PrepareAbort"].map(text).to_vec();
        let listed = visit
            .cluster
            .ask_node(node, ListTransactionsRequest::default().with_state_filters(states))
            .await?;
        check(listed.error_code, None)?;
        let ids = listed.transaction_states.into_iter().map(|state| state.transactional_id).collect();
        visit.cluster.ask_node(node, DescribeTransactionsRequest::default().with_transactional_ids(ids)).await
    });
    let mut all = Vec::new();
    for (coordinator, response) in found.await {
        // The others have ended or moved since they were listed.
        let states = response
            .transaction_states
            .into_iter()
            .filter(|state| state.error_code == 0 && !state.transaction_state.starts_with("Complete"));
        all.extend(states.map(|state| {
            Transaction {
                transactional_id: state.transactional_id.to_string(),
                state: state.transaction_state.to_string(),
                coordinator,
                producer_id: state.producer_id.0,
                started_ms: state.transaction_start_time_ms,
                timeout_ms: state.transaction_timeout_ms,
                partitions: (state.topics.iter())
                    .flat_map(|topic| {
                        topic.partitions.iter().map(|partition| (topic.topic.to_string(), *partition))
                    })
                    .collect(),
            }
        }));
    }
    all.sort_by_key(|transaction| transaction.started_ms);
    all
}
