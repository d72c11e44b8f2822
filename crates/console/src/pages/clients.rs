//! `/clients` and `/refused`: who is connected, and whose requests fail.

use std::collections::{BTreeMap, BTreeSet};

use axum::response::Response;
use maud::{Html, html};
use serde::Serialize;

use crate::error::Result;
use crate::form::url;
use crate::query::nodes::{self, Refused};
use crate::query::topics::TopicOverview;
use crate::ui::format::{UNKNOWN, ago, byte_rate, clipped, compact, duration, number, some};
use crate::ui::layout::NavSection;
use crate::ui::{self, Paging, Tone};
use crate::visit::Visit;
use klamm_activity::explain::connection::OUTDATED;
use klamm_activity::{Client, Query, Report};
use klamm_base::text::similar;
use klamm_base::types::{NodeId, TimestampMs};

/// Age up to which a throttle is shown.
const THROTTLE_SHOWN_MS: i64 = 60_000;
/// Unknown topics on a page that get a suggestion. Each is compared with all topics.
const SUGGESTIONS_MAX: usize = 10;

/// A client with the sums over its connections to all nodes.
#[derive(Serialize)]
struct Connected {
    nodes: BTreeSet<NodeId>,
    #[serde(flatten)]
    client: Client,
}

#[derive(Serialize)]
struct Clients {
    clients: Vec<Connected>,
    #[serde(flatten)]
    paging: Paging,
    sees_all_users: bool,
}

fn merge(reports: &[Report]) -> Vec<Connected> {
    let mut merged = BTreeMap::new();
    for (node, client) in
        reports.iter().flat_map(|report| report.clients.iter().map(|client| (report.node, client)))
    {
        let key = (
            &client.client_id,
            &client.host,
            &client.principal,
            &client.listener,
            &client.software,
            &client.software_version,
        );
        let Some(Connected { nodes, client: sum }) = merged.get_mut(&key) else {
            merged.insert(key, Connected { nodes: [node].into(), client: client.clone() });
            continue;
        };

        nodes.insert(node);
        sum.connections += client.connections;
        sum.connected_ms = sum.connected_ms.min(client.connected_ms);
        sum.last_request_ms = sum.last_request_ms.max(client.last_request_ms);
        sum.requests_per_second += client.requests_per_second;
        sum.bytes_in_per_second += client.bytes_in_per_second;
        sum.bytes_out_per_second += client.bytes_out_per_second;
        sum.throttle =
            sum.throttle.iter().chain(&client.throttle).max_by_key(|throttle| throttle.at_ms).cloned();
    }
    merged.into_values().collect()
}

pub(super) fn scope(sees_all_users: bool) -> Html {
    html! { @if !sees_all_users { p.muted { "Only your own user is shown. Seeing all users needs ALTER on the cluster." } } }
}

/// A client, with a link to its requests.
pub(super) fn identity(client_id: &str, host: &str, principal: &str) -> Html {
    html! {
        @if client_id.is_empty() { span.muted { "No client id" } } @else {
            a href=(url("/requests", &[("client", client_id)])) { (clipped(client_id, 80)) }
        }
        small { (host) @if !matches!(principal, "" | "User:ANONYMOUS") { " · " (clipped(principal, 80)) } }
    }
}

pub(crate) async fn connected(visit: &Visit) -> Result<Response> {
    visit.form.only(&["q", "page"])?;

    let reports = nodes::reports(visit, &Query { clients: true, ..Query::default() }).await;
    for report in reports.iter().filter(|report| report.clients_omitted > 0) {
        visit.warn(format!(
            "Node {} reports only its most active clients, and has {} more.",
            report.node,
            number(report.clients_omitted)
        ));
    }

    let mut clients = merge(&reports);
    clients.retain(|Connected { client, .. }| {
        ui::passes_filter(visit, &[&client.client_id, &client.host, &client.principal, &client.software])
    });
    let sees_all_users = reports.iter().all(|report| report.sees_all_users);
    let data = Clients { paging: Paging::cut(visit, &mut clients)?, clients, sees_all_users };

    Ok(visit.page(NavSection::Clients, "Clients", &data, || {
        html! {
            (ui::heading(&[], "Clients", &scope(sees_all_users)))
            (ui::filter(visit, "Filter by id, host, user or library", &html! {}))
            (ui::live(visit, &html! {
                div.card {
                    @if data.paging.total == 0 {
                        (ui::empty("No clients are connected", "If one should be, look for it among the refused requests."))
                    } @else {
                        (client_table(&data.clients, visit.now_ms())) (data.paging.links(visit))
                    }
                }
            }))
        }
    }))
}

fn client_table(clients: &[Connected], now_ms: TimestampMs) -> Html {
    let rows = html! {
        @for Connected { nodes, client } in clients {
            tr {
                td.name {
                    @if let Some(throttle) = client.throttle.as_ref().filter(|last| now_ms - last.at_ms < THROTTLE_SHOWN_MS) {
                        span title=(throttle.quota) { (ui::badge(Tone::Warning, &format!("Throttled {}", duration(throttle.time_ms.into())))) } " "
                    }
                    (identity(&client.client_id, &client.host, &client.principal))
                }
                td.name { @if client.software.is_empty() { (UNKNOWN) } @else { (clipped(&client.software, 60)) small { (clipped(&client.software_version, 60)) } } }
                td.number { (number(client.connections)) small { (client.listener) " on node " (some(nodes, 5)) } }
                td.number { (compact(client.requests_per_second)) }
                td.number { (byte_rate(client.bytes_in_per_second)) }
                td.number { (byte_rate(client.bytes_out_per_second)) }
                td { (ago(client.last_request_ms, now_ms)) }
            }
        }
    };
    ui::table(
        "Clients",
        &["Client", "Library", "#Connections", "#Requests/s", "#Sends", "#Receives", "Last request"],
        &rows,
    )
}

/// Marks the refusals of topics that exist by now, and adds the likely name to the fix of the others.
pub(super) fn check_topics(refusals: &mut [Refused], topics: &[TopicOverview]) {
    let mut suggestions = 0..SUGGESTIONS_MAX;
    for refused in refusals {
        let Some(name) = refused.unknown_topic() else { continue };
        if topics.binary_search_by(|topic| topic.name.as_str().cmp(name)).is_ok() {
            refused.is_resolved = true;
            refused.refusal.fix = String::new();
        } else if let Some(meant) =
            suggestions.next().and_then(|_| similar(name, topics.iter().map(|topic| &*topic.name)))
        {
            refused.refusal.fix = format!("Did you mean `{meant}`? {}", refused.refusal.fix);
        }
    }
}

/// Like [`check_topics`], and asks for the topics if they matter.
pub(super) fn look_up_topics(visit: &Visit, refusals: &mut [Refused]) {
    if refusals.iter().any(|refused| refused.unknown_topic().is_some()) {
        check_topics(refusals, &visit.session.topics());
    }
}

#[derive(Serialize)]
struct Refusals {
    refusals: Vec<Refused>,
    #[serde(flatten)]
    paging: Paging,
    sees_all_users: bool,
}

pub(crate) async fn refused(visit: &Visit) -> Result<Response> {
    visit.form.only(&["q", "page"])?;
    let reports = nodes::reports(visit, &Query { refusals: true, ..Query::default() }).await;
    let mut refusals = nodes::refusals(&reports);
    refusals.retain(|refused| refused.passes_filter(visit));
    let paging = Paging::cut(visit, &mut refusals)?;
    look_up_topics(visit, &mut refusals);
    let data =
        Refusals { refusals, paging, sees_all_users: reports.iter().all(|report| report.sees_all_users) };
    Ok(visit.page(NavSection::Refused, "Refused requests", &data, || {
        html! {
            (ui::heading(&[], "Refused requests", &scope(data.sees_all_users)))
            (ui::filter(visit, "Filter by client, error or topic", &html! {}))
            (ui::live(visit, &html! {
                div.card {
                    @if paging.total == 0 {
                        (ui::empty("Nothing was refused", "Failed requests and connections appear here with their cause and fix, until their node restarts."))
                    } @else {
                        (refusal_table(&data.refusals, visit.now_ms())) (paging.links(visit))
                    }
                }
            }))
        }
    }))
}

pub(super) fn refusal_table(refusals: &[Refused], now_ms: TimestampMs) -> Html {
    let rows = html! {
        @for Refused { node, refusal, is_resolved } in refusals {
            tr {
                td.wide {
                    @let tone = if refusal.error == OUTDATED { Tone::Warning } else { Tone::Bad };
                    (ui::badge(tone, &refusal.error)) " " span.muted { (refusal.api) }
                    @if *is_resolved { " " (ui::badge(Tone::Good, "The topic exists now")) }
                    (ui::explanation(&refusal.cause, &refusal.fix))
                }
                td.name { (identity(&refusal.client_id, &refusal.host, &refusal.principal)) }
                td.number { (number(refusal.count)) }
                td.nowrap { (ago(refusal.last_ms, now_ms)) small { "on node " (node) } }
            }
        }
    };
    ui::table("Refused requests", &["Error, cause and fix", "Client", "#Count", "Last time"], &rows)
}
