//! Transactions and the producers of partitions.

use kafka_protocol::messages::describe_producers_request::TopicRequest;
use kafka_protocol::messages::describe_producers_response::ProducerState;
use kafka_protocol::messages::describe_transactions_response::TransactionState;
use kafka_protocol::messages::list_transactions_response::TransactionState as Listed;
use kafka_protocol::messages::{
    DescribeProducersRequest, DescribeTransactionsRequest, TopicName, TransactionalId,
    {InitProducerIdRequest, ListTransactionsRequest},
};
use tokio::time::{Duration, Instant, sleep};

use crate::cluster::{Cluster, Coordinator};
use crate::failure::{Failure, check, only};
use crate::text;
use klamm_base::error::ErrorCode;
use klamm_base::types::{NodeId, TopicPartition};

pub async fn describe(cluster: &Cluster, id: &str) -> Result<(NodeId, TransactionState), Failure> {
    let request =
        DescribeTransactionsRequest::default().with_transactional_ids(vec![TransactionalId(text(id))]);
    let state = cluster.ask_coordinator(Coordinator::Transaction, id, request, |response| {
        let state = only(response.transaction_states, id)?;
        check(state.error_code, None)?;
        Ok(state)
    });
    let state = state.await?;
    Ok((cluster.find_coordinator(Coordinator::Transaction, id).await?, state))
}

/// The producers of a partition, as the leader or another replica knows them.
pub async fn producers(
    cluster: &Cluster,
    partition: &TopicPartition,
    broker: Option<NodeId>,
) -> Result<Vec<ProducerState>, Failure> {
    let topic = TopicRequest::default()
        .with_name(TopicName(text(&partition.topic)))
        .with_partition_indexes(vec![partition.partition]);
    let request = DescribeProducersRequest::default().with_topics(vec![topic]);
    cluster
        .retry(|| async {
            let broker = match broker {
                Some(broker) => broker,
                None => cluster.leader(partition).await?,
            };
            let response = cluster.ask_node(broker, request.clone()).await?;
            let found = only(response.topics.into_iter().flat_map(|topic| topic.partitions), partition)?;
            check(found.error_code, found.error_message.as_deref())?;
            Ok(found.active_producers)
        })
        .await
}

/// The transactions of one coordinator that pass the request's filters.
pub async fn list(
    cluster: &Cluster,
    node: NodeId,
    filters: ListTransactionsRequest,
) -> Result<Vec<Listed>, Failure> {
    let response = cluster.ask_node(node, filters).await?;
    check(response.error_code, None).map(|()| response.transaction_states)
}

/// The open transactions of one coordinator.
pub async fn open(cluster: &Cluster, node: NodeId) -> Result<Vec<TransactionState>, Failure> {
    let states = ["Ongoing", "PrepareCommit", "PrepareAbort"].map(text).to_vec();
    let listed = list(cluster, node, ListTransactionsRequest::default().with_state_filters(states)).await?;
    let ids = listed.into_iter().map(|state| state.transactional_id).collect();
    let request = DescribeTransactionsRequest::default().with_transactional_ids(ids);
    let mut states = cluster.ask_node(node, request).await?.transaction_states;
    // The others have ended or moved since they were listed.
    states.retain(|state| state.error_code == 0 && !state.transaction_state.starts_with("Complete"));
    Ok(states)
}

/// Gives a transactional id a new epoch, which aborts its open transaction.
pub async fn fence(cluster: &Cluster, id: &str, transaction_timeout_ms: i32) -> Result<(), Failure> {
    let request = InitProducerIdRequest::default()
        .with_transactional_id(Some(TransactionalId(text(id))))
        .with_transaction_timeout_ms(transaction_timeout_ms)
        .with_producer_id((-1).into())
        .with_producer_epoch(-1);
    let deadline = Instant::now() + cluster.config().api_timeout;
    loop {
        let fenced = cluster
            .ask_coordinator(Coordinator::Transaction, id, request.clone(), |response| {
                check(response.error_code, None)
            })
            .await;
        let is_aborting =
            fenced.as_ref().err().and_then(Failure::code) == Some(ErrorCode::ConcurrentTransactions);
        if !is_aborting || Instant::now() >= deadline {
            return fenced;
        }
        sleep(Duration::from_millis(10)).await;
    }
}
