//! `/requests`: what clients are doing, live. A visit makes the brokers record requests for a while.

use std::cmp::Reverse;

use axum::response::Response;
use maud::{Html, html};
use serde::Serialize;

use super::clients::{identity, look_up_topics, refusal_table, scope};
use crate::error::Result;
use crate::form::url;
use crate::query::nodes::{self, Refused};
use crate::ui::format::{count, duration, number, size, time};
use crate::ui::layout::NavSection;
use crate::ui::{self, Paging, Tone};
use crate::visit::Visit;
use klamm_activity::requests::{FOLLOW_MS, LoggedRequest, RequestFilter, RequestKinds, SHOWN_MAX};
use klamm_activity::{Query, Report};
use klamm_base::types::{NodeId, TimestampMs};
use klamm_security::acl::{CLUSTER, Operation, ResourceType};

/// Age up to which a refusal is shown above the requests.
const REFUSAL_AGE_MAX_MS: i64 = 15 * 60_000;

/// A request with the node that received it.
#[derive(Serialize)]
struct Received {
    node: NodeId,
    #[serde(flatten)]
    request: LoggedRequest,
}

#[derive(Serialize)]
struct Requests {
    /// The latest first.
    requests: Vec<Received>,
    /// Time since which all nodes have recorded; `None` if none has responded.
    since_ms: Option<TimestampMs>,
    /// Number of heartbeats and empty fetches that are left out.
    idle: usize,
    /// The latest one. Nodes keep refusals at all times, so it may be older than the recording.
    refusal: Option<Refused>,
    /// Number of different recent refusals.
    refusals: usize,
    #[serde(flatten)]
    paging: Paging,
    sees_all_users: bool,
}

pub(crate) async fn page(visit: &Visit) -> Result<Response> {
    visit.form.only(&["client", "q", "show", "page"])?;
    visit.require(Operation::Describe, (ResourceType::Cluster, CLUSTER))?;
    let kinds = match visit.form.choice("show", &["", "errors", "all"])? {
        "errors" => RequestKinds::Failed,
        "all" => RequestKinds::All,
        _ => RequestKinds::WithoutIdle,
    };
    let client_id = visit.form.get("client");
    let filter = RequestFilter {
        client_id: client_id.map(str::to_owned),
        text: visit.form.text("q").trim().to_owned(),
        kinds,
    };

    let query = Query { requests: Some(filter), refusals: true, ..Query::default() };
    let data = collect(visit, nodes::reports(visit, &query).await)?;

    let heading = match client_id {
        Some(client_id) => ui::heading(&[("/requests", "Requests")], client_id, &scope(data.sees_all_users)),
        None => ui::heading(&[], "Requests", &scope(data.sees_all_users)),
    };
    let choices = [("", "No heartbeats or empty fetches"), ("errors", "Only errors"), ("all", "Everything")];
    let controls = html! {
        @if let Some(client_id) = client_id { input type="hidden" name="client" value=(client_id); }
        select.choice name="show" aria-label="Kinds of requests" {
            @for (value, text) in choices { option value=(value) selected[value == visit.form.text("show")] { (text) } }
        }
    };
    Ok(visit.page(NavSection::Requests, "Requests", &data, || {
        html! {
            (heading)
            (ui::filter(visit, "Filter by client, API, topic, group or error", &controls))
            (ui::live(visit, &html! { (refusal_card(visit, &data)) (request_card(visit, &data)) }))
        }
    }))
}

fn collect(visit: &Visit, reports: Vec<Report>) -> Result<Requests> {
    let mut recent = recent_refusals(visit, &reports);
    let refusals = recent.len();
    recent.truncate(1);
    look_up_topics(visit, &mut recent);
    let sees_all_users = reports.iter().all(|report| report.sees_all_users);

    let mut requests = Vec::new();
    let mut since_ms = None;
    let mut idle = 0;
    for Report { node, requests: recorded, sees_cluster, .. } in reports {
        let Some(recorded) = recorded else {
            let reason = match sees_cluster {
                Some(false) => "this needs DESCRIBE on the cluster",
                Some(true) | None => "it runs an older klamm",
            };
            visit.warn(format!("Cannot get the requests of node {node}: {reason}."));
            continue;
        };
        since_ms = since_ms.max(Some(recorded.since_ms));
        idle += recorded.idle;
        requests.extend(recorded.requests.into_iter().map(|request| Received { node, request }));
    }

    // A stable sort keeps each node's order within a millisecond.
    requests.sort_by_key(|received| Reverse(received.request.at_ms));
    let paging = Paging::cut(visit, &mut requests)?;
    Ok(Requests { requests, since_ms, idle, refusal: recent.pop(), refusals, paging, sees_all_users })
}

/// The recent refusals that pass the page's filters, the latest first.
fn recent_refusals(visit: &Visit, reports: &[Report]) -> Vec<Refused> {
    let oldest_ms = visit.now_ms() - REFUSAL_AGE_MAX_MS;
    let mut refusals = nodes::refusals(reports);
    refusals.retain(|refused| {
        let is_of_client = visit.form.get("client").is_none_or(|id| id == refused.refusal.client_id);
        is_of_client && refused.refusal.last_ms >= oldest_ms && refused.passes_filter(visit)
    });
    refusals
}

fn refusal_card(visit: &Visit, data: &Requests) -> Html {
    let client_filter = visit.form.get("client").unwrap_or(visit.form.text("q"));
    html! {
        @if data.refusal.is_some() {
            section.card {
                div.card-head {
                    h2 { "Latest refusal" }
                    div.actions { a href=(url("/refused", &[("q", client_filter)])) { "All refusals" @if data.refusals > 1 { " (" (number(data.refusals)) " recent)" } } }
                }
                (refusal_table(data.refusal.as_slice(), visit.now_ms()))
            }
        }
    }
}

fn request_card(visit: &Visit, data: &Requests) -> Html {
    html! {
        section.card {
            div.pager {
                span {
                    @if let Some(since_ms) = data.since_ms {
                        "Recording since " (time(since_ms)) ", until " (duration(FOLLOW_MS)) " after you leave."
                    }
                    @if data.paging.total >= SHOWN_MAX { " Only the latest requests are kept." }
                }
                @if data.idle > 0 {
                    a href=(visit.url(&[("show", "all"), ("page", "")])) { "Show " (count(data.idle, "idle request")) }
                }
            }
            @if data.paging.total > 0 {
                (request_table(&data.requests)) (data.paging.links(visit))
            } @else if visit.form.get("client").is_some() {
                (ui::empty("No requests of this client yet", "A connection that fails before its first request has no client id. Look for it among the requests of all clients."))
            } @else {
                (ui::empty("No requests yet", "Start or use your application. Its requests appear here."))
            }
        }
    }
}

fn request_table(requests: &[Received]) -> Html {
    let rows = html! {
        @for Received { node, request } in requests {
            tr {
                td.nowrap {
                    @if request.api.is_empty() { b { "Connection" } } @else { b { (request.api) } " " span.muted { "v" (request.version) } }
                    small { (time(request.at_ms)) }
                }
                td.name { (request.about) @if !request.detail.is_empty() { small { (request.detail) } } }
                td.name { (result(request)) }
                td.name { (identity(&request.client_id, &request.host, &request.principal)) small { "to node " (node) } }
                td.number {
                    @if !request.api.is_empty() {
                        (took(request.took_us))
                        small { (size(request.request_bytes)) " in, " (size(request.response_bytes)) " out" }
                    }
                }
            }
        }
    };
    ui::table("Requests", &["Request", "About", "Result", "Client", "#Duration"], &rows)
}

fn result(request: &LoggedRequest) -> Html {
    html! {
        @if request.errors.is_empty() {
            @if request.is_idle { span.badge { "Idle" } } @else { (ui::badge(Tone::Good, "OK")) }
        }
        @for error in &request.errors {
            div {
                (ui::badge(if error.is_routine { Tone::Info } else { Tone::Bad }, &error.name))
                @if error.about != request.about { " " (error.about) }
            }
        }
        @if !request.cause.is_empty() {
            small { (ui::prose(&request.cause)) }
        } @else if !request.errors.is_empty() && request.errors.iter().all(|error| error.is_routine) {
            small { "Clients handle this by themselves." }
        }
    }
}

fn took(took_us: u64) -> String {
    if took_us < 10_000 {
        format!("{}.{:02} ms", took_us / 1_000, took_us % 1_000 / 10)
    } else {
        format!("{} ms", number(took_us / 1_000))
    }
}
