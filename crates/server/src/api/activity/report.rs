//! Responds to the query in a DescribeCluster request. Its checks are silent: what a user may not see is no denial.

use std::cell::Cell;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use tokio::time::timeout;

use crate::api::context::RequestContext;
use crate::node::{BrokerHandles, lag, problems};
use klamm_activity::positions::GroupLag;
use klamm_activity::refusals::{self, Viewer};
use klamm_activity::{
    CLIENTS_MAX, Client, GroupEvent, GroupHistory, QUERY_BYTES_MAX, QUERY_GROUPS_MAX, Query,
    REPORT_BYTES_MAX, Report, text,
};
use klamm_base::error::{ApiError, ErrorCode};
use klamm_coordinator::Decision;
use klamm_coordinator::group::core::GroupCore;
use klamm_security::acl::{CLUSTER, Operation, ResourceType};

/// Time that a coordinator gets to tell the subscriptions of a group.
const COORDINATOR_TIMEOUT: Duration = Duration::from_millis(500);
/// Shortest time between two searches for stuck groups that queries cause.
const DIAGNOSIS_INTERVAL_MS: i64 = 1_000;
/// Number of subscriptions that are reported of a group.
const SUBSCRIPTIONS_MAX: usize = 1_000;

/// Returns the report in JSON.
///
/// # Errors
/// `INVALID_REQUEST` for an invalid or oversized query.
pub(in crate::api) async fn respond(context: &RequestContext, field: &[u8]) -> Result<Bytes, ApiError> {
    let Some(mut query) = parse_query(field) else {
        let expected =
            format!("at most {QUERY_BYTES_MAX} bytes of JSON with at most {QUERY_GROUPS_MAX} groups");
        return Err(ApiError::with(
            ErrorCode::InvalidRequest,
            format!("invalid query for the node's activity: expected {expected}"),
        ));
    };

    if query.diagnosis && may_on_cluster(context, Operation::Describe) {
        lag::survey_if_due(&context.broker, DIAGNOSIS_INTERVAL_MS).await;
    }
    let mut report = node_report(context, &query);

    if !query.places.is_empty() && may_on_cluster(context, Operation::ClusterAction) {
        for result in lag::search_here(&context.broker, take(&mut query.places)).await {
            report.next_records.push(result.record);
            report.record_places.push(result.place);
        }
    }
    if !query.failed_consumers.is_empty() && may_on_cluster(context, Operation::ClusterAction) {
        lag::accept_handover(&context.broker, take(&mut query.failed_consumers));
    }
    if query.probe {
        report.probe =
            problems::probe_tiered_storage(&context.broker, may_on_cluster(context, Operation::Alter)).await;
    }

    let group_ids: BTreeSet<&str> = query.groups.iter().map(String::as_str).collect();
    let mut histories = Vec::new();
    for group_id in group_ids {
        if context.is_allowed_silently(Operation::Describe, ResourceType::Group, group_id) {
            histories.push(group_history(context, group_id));
        }
    }
    report.groups = join_all(histories).await.into_iter().flatten().collect();

    let mut json = to_json(&report)?;
    while json.len() > REPORT_BYTES_MAX && report.halve() {
        json = to_json(&report)?;
    }
    if query.positions.is_empty() && !query.is_for_leader() {
        return Ok(json);
    }

    report.positions = positions(context, &query.positions).await;
    if query.is_for_leader() && may_on_cluster(context, Operation::ClusterAction) {
        lag::report_as_leader(&context.broker, &query, &mut report);
    }
    to_json(&report)
}

/// `None` for an invalid or oversized query.
fn parse_query(field: &[u8]) -> Option<Query> {
    if field.len() > QUERY_BYTES_MAX {
        return None;
    }
    let query: Query = serde_json::from_slice(field).ok()?;
    let group_count = query.groups.len().max(query.positions.len()).max(query.share_groups.len());
    (group_count <= QUERY_GROUPS_MAX).then_some(query)
}

fn may_on_cluster(context: &RequestContext, operation: Operation) -> bool {
    context.is_allowed_silently(operation, ResourceType::Cluster, CLUSTER)
}

fn to_json(report: &Report) -> Result<Bytes, ApiError> {
    let json = serde_json::to_vec(report);
    json.map(Bytes::from).map_err(|error| ApiError::with(ErrorCode::UnknownServerError, error.to_string()))
}

/// The rows of these groups, as far as OffsetFetch would show them to the user.
async fn positions(context: &RequestContext, group_ids: &[String]) -> Vec<GroupLag> {
    let mut visible = Vec::<Arc<str>>::new();
    for group_id in BTreeSet::from_iter(group_ids) {
        if context.is_allowed_silently(Operation::Describe, ResourceType::Group, group_id) {
            visible.push(group_id.as_str().into());
        }
    }

    let mut groups = lag::of_groups(&context.broker, &visible).await;
    for group in &mut groups {
        group
            .topics
            .retain(|lag| context.is_allowed_silently(Operation::Describe, ResourceType::Topic, &lag.topic));
    }
    groups
}

/// The parts of the report that need no waiting.
fn node_report(context: &RequestContext, query: &Query) -> Report {
    let broker = &*context.broker;
    let activity = &broker.activity;
    let principal = context.connection.principal();
    let host = context.connection.host().to_string();
    let viewer = Viewer {
        principal: principal.as_str(),
        host: principal.is_anonymous().then_some(&host),
        sees_all_users: may_on_cluster(context, Operation::Alter),
        sees_topic: &|topic| context.is_allowed_silently(Operation::Describe, ResourceType::Topic, topic),
    };

    let sees_cluster = may_on_cluster(context, Operation::Describe);
    let mut report = Report {
        node: broker.node_id,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        started_ms: activity.started_ms,
        sees_all_users: viewer.sees_all_users,
        sees_cluster: Some(sees_cluster),
        ..Report::default()
    };

    if sees_cluster {
        add_problems(context, query, &mut report);
        report.backup_ms = broker.metadata.image().last_backup_ms();
        report.uncopied_ms = broker.remote.get().and_then(|remote| remote.uncopied_ms().into_values().max());
        if let Some(filter) = &query.requests {
            report.requests =
                Some(activity.requests.report_and_keep_recording(&broker.clock, filter, &viewer));
        }
        if query.history {
            report.history = activity.history.lock().samples();
        }
    }

    if query.expired_groups {
        let mut group_ids = lag::deleted_groups_with_failures(broker);
        group_ids.retain(|id| context.is_allowed_silently(Operation::Describe, ResourceType::Group, id));
        report.expired_groups = group_ids.iter().take(QUERY_GROUPS_MAX).map(ToString::to_string).collect();
    }
    if query.clients {
        report.clients = clients(broker, &viewer);
        report.clients_omitted = report.clients.len().saturating_sub(CLIENTS_MAX);
        report.clients.truncate(CLIENTS_MAX);
    }
    if query.refusals {
        let mut entries = activity.refusals.lock().entries();
        entries.extend(activity.addresses.lock().entries(broker.clock.now_ms()));
        report.refusals = refusals::visible_to(entries, &viewer);
    }
    report
}

/// Adds the problems that the user may see: those of the node, and for a diagnosis also those of the cluster.
fn add_problems(context: &RequestContext, query: &Query, report: &mut Report) {
    let broker = &*context.broker;
    let is_restricted = Cell::new(false);
    let sees = |kind, name: &str| {
        let is_allowed = context.is_allowed_silently(Operation::Describe, kind, name);
        if !is_allowed {
            is_restricted.set(true);
        }
        is_allowed
    };

    report.problems = problems::of_node(broker, &sees).into_iter().map(|found| found.problem).collect();
    if !query.diagnosis {
        return;
    }

    let cluster_problems = problems::of_cluster(broker, &sees);
    let visible_count = cluster_problems.len() + report.problems.len();
    let are_some_hidden = is_restricted.get() && visible_count < count_all_problems(broker);

    report.cluster_problems = cluster_problems
        .into_iter()
        .filter(|found| !found.kind.is_in_metadata())
        .map(|found| found.problem)
        .collect();
    if are_some_hidden {
        report.cluster_problems.push(klamm_activity::Problem {
            is_critical: false,
            cause: "Topics or groups that this user may not describe have problems.".to_owned(),
            fix: "Run this command as an administrator.".to_owned(),
        });
    }
}

/// Number of problems for a user who may see everything.
fn count_all_problems(broker: &BrokerHandles) -> usize {
    problems::of_cluster(broker, &|_, _| true).len() + problems::of_node(broker, &|_, _| true).len()
}

/// Clients with all their connections, the most active first.
fn clients(broker: &BrokerHandles, viewer: &Viewer<'_>) -> Vec<Client> {
    let mut clients = BTreeMap::new();
    for connection in broker.activity.connections() {
        let Some(client) = connection.describe(broker) else { continue };
        if !viewer.sees(&client.principal, &client.host) {
            continue;
        }
        let key = [
            &client.client_id,
            &client.host,
            &client.principal,
            &client.listener,
            &client.software,
            &client.software_version,
        ];
        match clients.entry(key.map(String::clone)) {
            Entry::Vacant(entry) => {
                entry.insert(client);
            }
            Entry::Occupied(mut entry) => merge_connection(entry.get_mut(), client),
        }
    }

    let mut clients: Vec<Client> = clients.into_values().collect();
    let rate = |client: &Client| client.bytes_in_per_second + client.bytes_out_per_second;
    clients.sort_by(|a, b| rate(b).total_cmp(&rate(a)).then(b.last_request_ms.cmp(&a.last_request_ms)));
    clients
}

/// Adds another connection of the same client.
fn merge_connection(client: &mut Client, other: Client) {
    client.connections += other.connections;
    client.connected_ms = client.connected_ms.min(other.connected_ms);
    client.last_request_ms = client.last_request_ms.max(other.last_request_ms);
    client.requests_per_second += other.requests_per_second;
    client.bytes_in_per_second += other.bytes_in_per_second;
    client.bytes_out_per_second += other.bytes_out_per_second;
    client.throttle =
        client.throttle.take().into_iter().chain(other.throttle).max_by_key(|throttle| throttle.at_ms);
}

/// `None` if this node knows nothing of the group.
async fn group_history(context: &RequestContext, group_id: &str) -> Option<GroupHistory> {
    let broker = &context.broker;
    let sees = |topic: &str| context.is_allowed_silently(Operation::Describe, ResourceType::Topic, topic);

    let id = Arc::<str>::from(group_id);
    let read = move |core: &GroupCore, _| Decision::answer(Ok::<_, ErrorCode>(core.subscriptions(&id)));
    let subscriptions = match timeout(COORDINATOR_TIMEOUT, broker.groups.ask(group_id, read)).await {
        Ok(result) => result.unwrap_or_default(),
        Err(_) => Default::default(),
    };
    let visible_subscriptions = subscriptions.iter().filter(|topic| sees(topic)).take(SUBSCRIPTIONS_MAX);

    let events = broker.groups.timeline(group_id).into_iter().map(|(at_ms, note)| GroupEvent {
        at_ms,
        member: note.member_id,
        event: note.event.to_owned(),
        cause: note.cause,
    });
    let lags = broker.activity.history.lock().lag(group_id, sees);
    let history = GroupHistory {
        group: group_id.to_owned(),
        events: events.collect(),
        lag: lags.iter().filter_map(|(at_ms, lag)| Some((*at_ms, (*lag)?))).collect(),
        lag_gaps: lags.iter().filter(|(_, lag)| lag.is_none()).map(|(at_ms, _)| *at_ms).collect(),
        subscriptions: visible_subscriptions.map(|topic| text::name(topic)).collect(),
    };

    let is_empty = history.events.is_empty() && lags.is_empty() && history.subscriptions.is_empty();
    if is_empty { None } else { Some(history) }
}
