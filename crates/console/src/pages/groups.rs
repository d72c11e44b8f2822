//! `/groups`: groups of all types, with their lag.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use axum::response::Response;
use maud::{Html, html};
use serde::Serialize;

use super::clients;
use super::overview::RECENT_MS;
use crate::error::Result;
use crate::form::group_path;
use crate::query::groups::{self, GroupInfo, Logs, total_lag};
use crate::query::nodes::{self, Refused};
use crate::query::positions::Positions;
use crate::ui::chart::sparkline;
use crate::ui::format::{clipped, number, optional, some};
use crate::ui::layout::NavSection;
use crate::ui::sort::Sort;
use crate::ui::{self, Paging, Tone};
use crate::visit::Visit;
use klamm_activity::{GroupHistory, QUERY_BYTES_MAX, Query, Report};
use klamm_base::types::TimestampMs;

/// Length up to which a group's id is sent in a query for many groups.
const ID_BYTES_MAX: usize = QUERY_BYTES_MAX / 250;
const REFUSALS_SHOWN: usize = 5;

#[derive(Serialize)]
pub(super) struct GroupRow {
    #[serde(flatten)]
    group: GroupInfo,
    /// `None` if the coordinator runs Apache Kafka or an older klamm.
    member_count: Option<usize>,
    topics: BTreeSet<String>,
    lag: Option<i64>,
    /// True if partitions with records are left out, as they are neither assigned nor committed.
    is_lag_partial: bool,
    /// Time and lag.
    lag_history: Vec<(TimestampMs, i64)>,
    /// Times at which the lag was not known.
    lag_gaps: Vec<TimestampMs>,
}

impl GroupRow {
    pub(super) fn new(group: GroupInfo, all: &Positions, logs: &Logs) -> Self {
        let positions = all.of_group(&group.id, logs);
        let lag = total_lag(&positions);
        Self {
            member_count: all.member_count(&group.id),
            group,
            is_lag_partial: logs.is_lag_partial(&positions),
            topics: positions.into_iter().map(|position| position.topic).collect(),
            lag,
            lag_history: Vec::new(),
            lag_gaps: Vec::new(),
        }
    }
}

/// A group's history, merged from its current and former coordinators.
pub(super) fn history(reports: &[Report], id: &str) -> GroupHistory {
    let mut merged = GroupHistory::default();
    for history in reports.iter().flat_map(|report| &report.groups).filter(|history| history.group == id) {
        merged.events.extend_from_slice(&history.events);
        merged.lag.extend_from_slice(&history.lag);
        merged.lag_gaps.extend_from_slice(&history.lag_gaps);
        merged.subscriptions.extend_from_slice(&history.subscriptions);
    }
    merged.events.sort_by_key(|event| event.at_ms);
    merged.lag.sort_unstable();
    merged.lag_gaps.sort_unstable();
    merged
}

pub(super) fn lag_points(
    history: &[(TimestampMs, i64)],
    gaps: &[TimestampMs],
) -> Vec<(TimestampMs, Option<f64>)> {
    let samples = history.iter().map(|(at_ms, lag)| (*at_ms, Some(*lag as f64)));
    // A former and a new coordinator can both have a point at one time. The known value replaces the gap.
    let points: BTreeMap<_, _> = gaps.iter().map(|at_ms| (*at_ms, None)).chain(samples).collect();
    points.into_iter().collect()
}

#[derive(Serialize)]
struct GroupListPage {
    groups: Vec<GroupRow>,
    #[serde(flatten)]
    paging: Paging,
    /// Recent refusals that keep a consumer from joining, so that its group may not be listed.
    refused: Vec<Refused>,
    /// Groups that no longer exist, although their consumers have failed.
    expired: BTreeSet<String>,
}

async fn measure(visit: &Visit, groups: &[GroupInfo]) -> Vec<GroupRow> {
    let positions = Positions::of(visit, groups).await;
    let logs = Logs::of(visit, positions.topics()).await;
    groups.iter().map(|group| GroupRow::new(group.clone(), &positions, &logs)).collect()
}

pub(crate) async fn list(visit: &Visit) -> Result<Response> {
    visit.form.only(&["q", "type", "page", "sort"])?;
    let kinds = [
        ("", "All types"),
        ("classic", "Classic"),
        ("consumer", "Consumer"),
        ("share", "Share"),
        ("streams", "Streams"),
    ];
    let kind = visit.form.choice("type", &kinds.map(|(kind, _)| kind))?;

    let mut groups = groups::list(visit).await;
    groups.retain(|group| (kind.is_empty() || group.kind == kind) && ui::passes_filter(visit, &[&group.id]));

    let sort = Sort::parse(visit, &["id", "type", "state", "members", "", "coordinator", "lag"])?;
    let measured_rows = if matches!(sort.key, "members" | "lag") { groups.len() } else { 0 };
    let measured = measure(visit, &groups[..measured_rows]).await;
    let measured: HashMap<&str, &GroupRow> =
        measured.iter().map(|row| (row.group.id.as_str(), row)).collect();
    let member_count = |group: &GroupInfo| measured.get(group.id.as_str()).and_then(|row| row.member_count);
    let lag = |group: &GroupInfo| measured.get(group.id.as_str()).and_then(|row| row.lag);
    sort.apply(&mut groups, |left, right| match sort.key {
        "type" => left.kind.cmp(&right.kind),
        "state" => left.state.cmp(&right.state),
        "coordinator" => left.coordinator.cmp(&right.coordinator),
        "members" => member_count(left).cmp(&member_count(right)),
        "lag" => lag(left).cmp(&lag(right)),
        _ => left.id.cmp(&right.id),
    });
    let paging = Paging::cut(visit, &mut groups)?;

    let ids = groups
        .iter()
        .map(|group| group.id.clone())
        .filter(|id| id.len() <= ID_BYTES_MAX && !id.contains(char::is_control));
    let query = Query { refusals: true, expired_groups: true, groups: ids.collect(), ..Query::default() };
    let (mut rows, reports) = tokio::join!(measure(visit, &groups), nodes::reports(visit, &query));
    for row in &mut rows {
        let history = history(&reports, &row.group.id);
        row.lag_history = history.lag;
        row.lag_gaps = history.lag_gaps;
    }

    let mut refused = nodes::refusals(&reports);
    refused.retain(|refused| {
        let refusal = &refused.refusal;
        let is_of_metadata = refusal.api == "Metadata" && refusal.topic.is_some();
        visit.now_ms() - refusal.last_ms < RECENT_MS && (refusal.group.is_some() || is_of_metadata)
    });
    clients::look_up_topics(visit, &mut refused);
    let refused = refused.into_iter().filter(|refused| !refused.is_resolved).take(REFUSALS_SHOWN).collect();

    let expired = reports.into_iter().flat_map(|report| report.expired_groups).collect();
    let list = GroupListPage { groups: rows, paging, refused, expired };
    Ok(visit.page(NavSection::Groups, "Groups", &list, || {
        html! {
            (ui::heading(&[], "Groups", &html! {}))
            (ui::filter(visit, "Filter by id", &html! {
                div { select name="type" aria-label="Type" { @for (value, label) in kinds { option value=(value) selected[value == kind] { (label) } } } }
            }))
            (ui::live_list(visit, measured_rows, &html! {
                div.card {
                    @if paging.total == 0 {
                        (ui::empty("No groups", "A group appears when a consumer joins it or commits an offset."))
                    } @else {
                        (table(&list.groups, Some(sort))) (paging.links(visit))
                    }
                }
                @if !list.expired.is_empty() {
                    (ui::card("These groups have expired while their consumers fail", &html! {
                        div.body { @for id in &list.expired { div { a href=(group_path(id)) { (clipped(id, 300)) } } } }
                    }))
                }
                @if !list.refused.is_empty() {
                    (ui::card("Missing a group? These requests were refused", &clients::refusal_table(&list.refused, visit.now_ms())))
                }
            }))
        }
    }))
}

pub(super) fn state_badge(state: &str) -> Html {
    match state {
        "Stable" => ui::badge(Tone::Good, state),
        "Empty" | "Dead" => html! { span.badge { (state) } },
        _ => ui::badge(Tone::Warning, state),
    }
}

pub(super) fn lag_text(lag: Option<i64>, is_partial: bool) -> Html {
    html! {
        (optional(lag, number))
        @if is_partial && lag.is_some() { " " span.badge.warning title="Partitions that are neither assigned nor committed are not counted" { "partial" } }
    }
}

pub(super) fn table(rows: &[GroupRow], sort: Option<Sort<'_>>) -> Html {
    let rows = html! {
        @for GroupRow { group, member_count, topics, lag, is_lag_partial, lag_history, lag_gaps } in rows {
            tr {
                td.name { (ui::group_link(&group.id)) }
                td { (group.kind) @if !group.consumes() { " (" (clipped(&group.protocol_type, 30)) ")" } }
                td { (state_badge(&group.state)) }
                td.number { (optional(*member_count, number)) }
                td.name { (some(topics, 2)) }
                td.number { (group.coordinator) }
                td.number { (sparkline(&lag_points(lag_history, lag_gaps))) (lag_text(*lag, *is_lag_partial)) }
            }
        }
    };
    ui::sorted_table(
        "Groups",
        &["Id", "Type", "State", "#Members", "Topics", "#Coordinator", "#Lag"],
        sort,
        &rows,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chart_has_a_gap_where_no_coordinator_knew_the_lag() {
        let report = |lag: &[_], gaps: &[_]| {
            let (group, lag, lag_gaps) = ("g".to_owned(), lag.to_vec(), gaps.to_vec());
            Report {
                groups: vec![GroupHistory { group, lag, lag_gaps, ..GroupHistory::default() }],
                ..Report::default()
            }
        };
        let merged = history(&[report(&[(2, 7)], &[3]), report(&[(0, 5)], &[1, 2])], "g");
        assert_eq!(
            lag_points(&merged.lag, &merged.lag_gaps),
            [(0, Some(5.0)), (1, None), (2, Some(7.0)), (3, None)]
        );
    }
}
