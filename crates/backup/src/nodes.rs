//! Finds the brokers of a backup, and sends requests to them.

use std::time::{Duration, Instant};

use bytes::Bytes;

use crate::capture::BackupScope;
use crate::wire::{BackupRequest, TAG};
use klamm_base::error::ErrorCode;
use klamm_base::types::{NodeId, Offset};
use klamm_client::admin::nodes::quorum;
use klamm_client::cluster::Cluster;
use klamm_client::failure::{Failure, check};
use klamm_protocol::messages::DescribeClusterRequest;

/// Time in which a copied node has to reach the quorum's high watermark.
const CURRENT_TIMEOUT: Duration = Duration::from_secs(15);
/// A controller failover and the default `broker.session.timeout.ms`, with a margin.
const FENCING_TIMEOUT: Duration = Duration::from_secs(25);
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
const RETRY_BACKOFF: Duration = Duration::from_millis(200);

/// Tells the cluster that a run begins, for the alert on runs that never succeed. Without a quorum, the run
/// continues without that.
pub(crate) async fn report_attempt(cluster: &Cluster) {
    let cluster = cluster.with_own_connections();
    let reporting = async {
        for broker in cluster.describe(false).await.ok()?.brokers {
            if ask(&cluster, broker.broker_id.0, BackupRequest::Attempt).await.is_ok() {
                break;
            }
        }
        Some(())
    };
    tokio::time::timeout(PROBE_TIMEOUT, reporting).await.ok();
}

/// Finds the live brokers, among which the `named` ones must be.
pub(crate) async fn scope(
    cluster: &Cluster,
    mut named: Vec<NodeId>,
    allows_incomplete: bool,
) -> Result<BackupScope, Failure> {
    let mut live = live_brokers(cluster).await?;
    live.sort_unstable();
    named.sort_unstable();
    named.dedup();
    if let Some(id) = named.iter().find(|id| !live.contains(id)) {
        return Err(Failure::Failed(format!(
            "broker {id} is not running. Start it, or copy the live brokers with --node {}. If they lack a partition, that \
             needs --allow-incomplete",
            klamm_command::join(&live, ",")
        )));
    }
    // A request that it abandons would delay the later ones on the same connection.
    let committed =
        match check_current(&cluster.with_own_connections(), if named.is_empty() { &live } else { &named })
            .await
        {
            Ok(offset) => Some(offset),
            Err(_) if allows_incomplete => None,
            Err(failure) => return Err(failure),
        };
    Ok(BackupScope { live, named, committed })
}

/// Returns the unfenced brokers. One that does not respond first gets time to be fenced, as no backup is consistent
/// while it could still acknowledge writes.
async fn live_brokers(cluster: &Cluster) -> Result<Vec<NodeId>, Failure> {
    let deadline = Instant::now() + FENCING_TIMEOUT;
    loop {
        let live: Vec<_> =
            cluster.describe(false).await?.brokers.iter().map(|broker| broker.broker_id.0).collect();
        let probing = async {
            for node in &live {
                let response = cluster.ask_node(*node, DescribeClusterRequest::default()).await;
                if response.is_err_and(|failure| failure.is_temporary()) {
                    return false;
                }
            }
            true
        };
        if tokio::time::timeout(PROBE_TIMEOUT, probing).await == Ok(true) || Instant::now() >= deadline {
            return Ok(live);
        }
        tokio::time::sleep(RETRY_BACKOFF).await;
    }
}

/// Waits until one of the nodes has all metadata that is committed now. One that is cut off believes that it is in sync.
/// Returns the offset of the last record.
async fn check_current(cluster: &Cluster, nodes: &[NodeId]) -> Result<Offset, Failure> {
    let waiting = async {
        let mut committed = None;
        loop {
            let (state, _) = quorum(cluster).await?;
            if committed.is_none() && state.high_watermark >= 0 {
                committed = Some(state.high_watermark);
            }

            let replicas = state.current_voters.iter().chain(&state.observers);
            let ends = replicas
                .filter(|replica| nodes.contains(&replica.replica_id.0))
                .map(|replica| replica.log_end_offset);
            let end = ends.max();
            if let Some(committed) = committed
                && end >= Some(committed)
            {
                return Ok::<_, Failure>(committed - 1);
            }
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
    };

    let cause = match tokio::time::timeout(CURRENT_TIMEOUT, waiting).await {
        Ok(Ok(offset)) => return Ok(offset),
        Ok(Err(failure)) => {
            let is_denied = failure.code() == Some(ErrorCode::ClusterAuthorizationFailed);
            if is_denied && let Some(node) = nodes.first() {
                // The broker refuses this too, unless its ACLs are outdated, and names the missing permission.
                cluster.describe(false).await?;
                ask(cluster, *node, BackupRequest::Begin).await?;
            }
            failure.to_string().trim_end_matches('.').to_owned()
        }
        Err(_) => "they are cut off from it, or it has no leader".to_owned(),
    };
    Err(Failure::Failed(format!(
        "the metadata quorum does not confirm that the brokers are up to date: {cause}.\nCheck klamm metadata-quorum \
         describe --replication, or accept that records and topics may be missing with --allow-incomplete."
    )))
}

/// Sends a request to a broker. A read is repeated while the connection fails, within the API timeout.
pub(crate) async fn ask(cluster: &Cluster, node: NodeId, request: BackupRequest) -> Result<Bytes, Failure> {
    let field = serde_json::to_vec(&request).map_err(|error| Failure::Failed(error.to_string()))?;
    let describe = DescribeClusterRequest::default().with_unknown_tagged_field(TAG.into(), field.into());
    let deadline = Instant::now() + cluster.config().api_timeout;
    let may_repeat = || matches!(request, BackupRequest::Read { .. }) && Instant::now() < deadline;
    let of_node = |failure: Failure| Failure::Failed(format!("node {node}: {failure}"));
    let mut response = loop {
        match cluster.ask_node(node, describe.clone()).await {
            Err(failure) if failure.is_temporary() && may_repeat() => tokio::time::sleep(RETRY_BACKOFF).await,
            response => break response.map_err(of_node)?,
        }
    };
    check(response.error_code, response.error_message.as_deref()).map_err(of_node)?;
    response.unknown_tagged_fields.remove(&TAG.into()).ok_or_else(|| {
        Failure::Failed(format!(
            "node {node} cannot make a backup: it is Apache Kafka or an older klamm. Upgrade it, or copy its topics with \
             klamm dump"
        ))
    })
}
