//! Transactions and the producers of partitions.

use kafka_protocol::messages::describe_producers_request::TopicRequest;
use kafka_protocol::messages::describe_producers_response::ProducerState;
use kafka_protocol::messages::describe_transactions_response::TransactionState;
use kafka_protocol::messages::{
    DescribeProducersRequest, DescribeTransactionsRequest, TopicName, TransactionalId,
};

use crate::cluster::{Cluster, Coordinator};
use crate::failure::{Failure, check, only};
use crate::text;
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
