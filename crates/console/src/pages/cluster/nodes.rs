//! `/cluster`: brokers with their disks and replicas, the metadata quorum, and partitions that are not fully replicated.

use std::collections::BTreeMap;

use axum::response::Response;
use kafka_protocol::messages::describe_quorum_response::ReplicaState;
use maud::{Html, html};
use serde::Serialize;

use super::frame;
use crate::error::Result;
use crate::pages::topic::replication_status;
use crate::query::nodes::{self, BrokerRow, query_each_node};
use crate::query::topics::{self, PartitionDetails};
use crate::ui::format::{UNKNOWN, ago, bytes, duration, number, optional, some};
use crate::ui::layout::NavSection;
use crate::ui::{self, Paging, Tone};
use crate::visit::Visit;
use klamm_activity::Query;
use klamm_base::types::{NodeId, TimestampMs};
use klamm_client::admin::nodes::{described_quorum, log_dirs, quorum_request};
use klamm_client::failure::{Failure, check};
use klamm_security::acl::Operation;

/// Time without a fetch after which a member of the quorum is shown as behind.
const SILENCE_MS: i64 = 10_000;

#[derive(Serialize)]
struct Disk {
    directory: String,
    total_bytes: i64,
    usable_bytes: i64,
    is_cordoned: bool,
    error: Option<String>,
}

#[derive(Serialize)]
struct NodeRow {
    #[serde(flatten)]
    broker: BrokerRow,
    /// `None` if the node does not respond.
    version: Option<String>,
    started_ms: Option<TimestampMs>,
    leaders: usize,
    replicas: usize,
    disks: Vec<Disk>,
}

#[derive(Serialize)]
struct QuorumReplicaRow {
    id: NodeId,
    role: &'static str,
    /// Records behind the high watermark; `None` if the leader has not heard from it.
    lag: Option<i64>,
    last_fetch_ms: Option<TimestampMs>,
}

#[derive(Serialize)]
struct Quorum {
    leader: NodeId,
    epoch: i32,
    high_watermark: i64,
    members: Vec<QuorumReplicaRow>,
}

#[derive(Serialize)]
struct Degraded {
    topic: String,
    #[serde(flatten)]
    partition: PartitionDetails,
}

#[derive(Serialize)]
struct NodesPage {
    cluster_id: String,
    nodes: Vec<NodeRow>,
    quorum: Option<Quorum>,
    /// Partitions that are offline or under-replicated.
    degraded: Vec<Degraded>,
    #[serde(flatten)]
    paging: Paging,
}

async fn quorum(visit: &Visit) -> std::result::Result<Quorum, Failure> {
    // A broker waits for a controller, and would hold up the page's other requests meanwhile.
    let cluster = visit.cluster.with_own_connections();
    let (found, _) = described_quorum(cluster.ask(quorum_request()).await?)?;
    let member = |role: &'static str| {
        move |state: &ReplicaState| QuorumReplicaRow {
            id: state.replica_id.0,
            role: if state.replica_id == found.leader_id { "leader" } else { role },
            lag: (state.log_end_offset >= 0).then(|| (found.high_watermark - state.log_end_offset).max(0)),
            last_fetch_ms: Some(state.last_fetch_timestamp).filter(|at_ms| *at_ms >= 0),
        }
    };
    let members = found
        .current_voters
        .iter()
        .map(member("voter"))
        .chain(found.observers.iter().map(member("observer")));
    Ok(Quorum {
        leader: found.leader_id.0,
        epoch: found.leader_epoch,
        high_watermark: found.high_watermark,
        members: members.collect(),
    })
}

async fn disks(visit: &Visit) -> BTreeMap<NodeId, Vec<Disk>> {
    let disks = query_each_node(visit, visit.cluster.node_ids(), "the disks", |node| async move {
        let disks = log_dirs(&visit.cluster, node, Some(Vec::new())).await?.into_iter().map(|result| Disk {
            directory: result.log_dir.to_string(),
            total_bytes: result.total_bytes,
            usable_bytes: result.usable_bytes,
            is_cordoned: result.is_cordoned,
            error: check(result.error_code, None).err().map(|failure| failure.to_string()),
        });
        Ok(disks.collect())
    });
    disks.await.into_iter().collect()
}

pub(crate) async fn page(visit: &Visit) -> Result<Response> {
    visit.form.only(&["page"])?;

    let may_describe = visit.may_on_cluster(Operation::Describe);
    let query = Query::default();
    let restricted = async {
        if !may_describe {
            return (None, BTreeMap::new());
        }
        let (quorum, disks) = tokio::join!(quorum(visit), disks(visit));
        (visit.or_warn("the state of the metadata quorum", quorum), disks)
    };
    let (brokers, topics, reports, (quorum, mut disks)) =
        tokio::join!(nodes::brokers(visit), topics::all(visit), nodes::reports(visit, &query), restricted);
    let (cluster_id, brokers) = brokers?;
    let topics = topics?;

    let partitions =
        || topics.iter().flat_map(|topic| topic.partitions.iter().map(move |partition| (topic, partition)));
    let mut nodes = Vec::new();
    for broker in brokers {
        let report = reports.iter().find(|report| report.node == broker.id);
        nodes.push(NodeRow {
            version: report.map(|report| report.version.clone()),
            started_ms: report.map(|report| report.started_ms),
            leaders: partitions().filter(|(_, partition)| partition.leader == Some(broker.id)).count(),
            replicas: partitions().filter(|(_, partition)| partition.replicas.contains(&broker.id)).count(),
            disks: disks.remove(&broker.id).unwrap_or_default(),
            broker,
        });
    }

    let mut degraded: Vec<_> = partitions()
        .filter(|(_, partition)| partition.leader.is_none() || partition.is_under_replicated())
        .collect();
    degraded.sort_by_key(|(topic, partition)| (partition.leader.is_some(), topic.is_internal));
    let paging = Paging::cut(visit, &mut degraded)?;
    let degraded = degraded
        .into_iter()
        .map(|(topic, partition)| Degraded { topic: topic.name.clone(), partition: partition.clone() })
        .collect();

    let page = NodesPage { cluster_id, nodes, quorum, degraded, paging };
    Ok(visit.page(
        NavSection::Cluster,
        "Cluster",
        &page,
        || html! { (frame("Nodes")) (ui::live(visit, &render(visit, &page))) },
    ))
}

fn node_table(visit: &Visit, nodes: &[NodeRow]) -> Html {
    let rows = html! {
        @for node @ NodeRow { broker, .. } in nodes {
            tr {
                td.nowrap {
                    @if node.version.is_some() && visit.may_on_cluster(Operation::DescribeConfigs) {
                        a href={ "/cluster/nodes/" (broker.id) } { "Node " (broker.id) }
                    } @else { b { "Node " (broker.id) } }
                    small { (broker.address) @if let Some(rack) = &broker.rack { " · rack " (rack) } }
                }
                td {
                    @if broker.is_fenced { (ui::badge(Tone::Bad, "Down")) }
                    @else if node.version.is_none() { (ui::badge(Tone::Warning, "No report")) }
                    @else { (ui::badge(Tone::Good, "Online")) }
                }
                td { (optional(node.version.clone(), |version| version)) }
                td.number { (optional(node.started_ms, |at_ms| duration(visit.now_ms() - at_ms))) }
                td.number { (number(node.leaders)) }
                td.number { (number(node.replicas)) }
                td.name {
                    @for disk in &node.disks {
                        div {
                            @if let Some(error) = &disk.error { (ui::badge(Tone::Bad, "Failed")) " " (error) }
                            @else if disk.total_bytes > 0 {
                                meter value=(disk.total_bytes - disk.usable_bytes) max=(disk.total_bytes) aria-label="Disk space in use" {}
                                " " span.nowrap { (bytes(disk.usable_bytes)) " free of " (bytes(disk.total_bytes)) }
                            }
                            @if disk.is_cordoned { " " (ui::badge(Tone::Warning, "Cordoned")) }
                            small { (disk.directory) }
                        }
                    }
                    @if node.disks.is_empty() { (UNKNOWN) }
                }
            }
        }
    };
    ui::table("Brokers", &["Broker", "Status", "Version", "#Uptime", "#Leaders", "#Replicas", "Disk"], &rows)
}

fn quorum_table(quorum: &Quorum, now_ms: TimestampMs) -> Html {
    let rows = html! {
        @for member in &quorum.members {
            tr {
                td.nowrap { b { "Node " (member.id) } }
                td { (member.role) }
                td {
                    @if member.id == quorum.leader || member.last_fetch_ms.is_some_and(|at_ms| now_ms - at_ms < SILENCE_MS) {
                        (ui::badge(Tone::Good, "Active"))
                    } @else { (ui::badge(Tone::Bad, "Not fetching")) }
                }
                td.number { (optional(member.lag, number)) }
                td { @match member.last_fetch_ms { Some(at_ms) => (ago(at_ms, now_ms)), None => "Never" } }
            }
        }
    };
    html! {
        p.body.muted { "Epoch " (quorum.epoch) ", high watermark " (number(quorum.high_watermark)) }
        (ui::table("Metadata quorum", &["Member", "Role", "Status", "#Lag", "Last fetch"], &rows))
    }
}

fn render(visit: &Visit, page: &NodesPage) -> Html {
    let rows = html! {
        @for Degraded { topic, partition } in &page.degraded {
            tr {
                td.name { (ui::topic_link(topic)) }
                td.number { (partition.partition) }
                td { (replication_status(partition)) }
                td { (optional(partition.leader, |id| id.to_string())) }
                td.nowrap { (some(&partition.replicas, 10)) }
            }
        }
    };
    html! {
        (ui::card("Brokers", &node_table(visit, &page.nodes)))
        @if let Some(quorum) = &page.quorum { (ui::card("Metadata quorum", &quorum_table(quorum, visit.now_ms()))) }
        (ui::card("Replication", &html! {
            @if page.paging.total == 0 {
                (ui::empty("All replicas are in sync", "Partitions that are offline or under-replicated appear here."))
            } @else {
                (ui::table("Partitions that need attention", &["Topic", "#Partition", "Status", "Leader", "Replicas"], &rows)) (page.paging.links(visit))
            }
        }))
    }
}
