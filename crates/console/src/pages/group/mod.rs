//! `/groups/ID`: members, lag, timeline, and why the consumers are idle.

pub(crate) mod delete;
mod diagnosis;
pub(crate) mod reset;

use std::collections::{BTreeMap, BTreeSet};

use axum::response::Response;
use maud::{Html, html};
use serde::Serialize;

use super::groups::{history, lag_points, lag_text, state_badge};
use crate::error::{Error, Result};
use crate::form::{group_path, topic_path, url};
use crate::query::groups::{self, Commits, GroupInfo, GroupPosition, Logs, MemberRow, total_lag};
use crate::query::positions::Positions;
use crate::query::{nodes, topics, transactions};
use crate::ui::chart::chart;
use crate::ui::format::{UNKNOWN, clipped, compact, number, optional, some, time};
use crate::ui::layout::NavSection;
use crate::ui::{self, Paging, Tone};
use crate::visit::Visit;
use diagnosis::{DiagnosisInputs, GroupFinding, SuspectTopic};
use klamm_activity::{GroupEvent, Query};
use klamm_base::text::similar;
use klamm_base::types::{Offset, TimestampMs, TopicPartition};
use klamm_client::offsets::LATEST;
use klamm_security::acl::{Operation, ResourceType};

const MEMBERS_SHOWN: usize = 100;
const EVENTS_SHOWN: usize = 30;
const ASSIGNEES_SHOWN: usize = 3;
const SUSPECT_TOPICS_MAX: usize = 10;
const EXPIRED_TEXT: &str = "It has no members and no offsets, because its consumer has failed before its first commit. If the \
                            consumer is retired, `klamm consumer-groups --delete` ends the warning, although it finds no group.";

#[derive(Serialize)]
struct GroupPage {
    /// `None` if the group does not exist, but requests for it were refused, or its consumer has failed.
    group: Option<GroupInfo>,
    assignor: String,
    diagnosis: Vec<GroupFinding>,
    lag: Option<i64>,
    /// True if partitions with records are left out, as they are neither assigned nor committed.
    is_lag_partial: bool,
    lag_history: Vec<(TimestampMs, i64)>,
    /// Times at which the lag was not known.
    lag_gaps: Vec<TimestampMs>,
    members: Vec<MemberRow>,
    partitions: Vec<OffsetRow>,
    #[serde(flatten)]
    paging: Paging,
    /// The oldest first.
    events: Vec<GroupEvent>,
}

#[derive(Serialize)]
struct OffsetRow {
    #[serde(flatten)]
    position: GroupPosition,
    /// A share group can assign a partition to several members.
    members: Vec<Assignee>,
}

#[derive(Serialize)]
struct Assignee {
    id: String,
    client_id: String,
    host: String,
}

impl OffsetRow {
    fn new(position: GroupPosition, members: &[MemberRow]) -> Self {
        let assigned = members.iter().filter(|member| member.is_assigned(&position));
        let assignees = assigned.map(|member| Assignee {
            id: member.id.clone(),
            client_id: member.client_id.clone(),
            host: member.host.clone(),
        });
        Self { members: assignees.collect(), position }
    }
}

async fn find(visit: &Visit, id: &str) -> Result<Option<GroupInfo>> {
    visit.require(Operation::Describe, (ResourceType::Group, id))?;
    groups::find(visit, id).await.map_err(|failure| {
        let Error { status, message } = failure.into();
        Error::new(status, format!("Cannot get group {id:?} from its coordinator: {message}"))
    })
}

fn absent(id: &str) -> Error {
    Error::not_found(format!("There is no group {id:?}."))
}

async fn commits_of(visit: &Visit, group: Option<&GroupInfo>) -> Option<Commits> {
    groups::commits(visit, std::slice::from_ref(group?)).await.into_values().next()
}

async fn positions_of(visit: &Visit, id: &str, group: Option<&GroupInfo>) -> Positions {
    match group {
        Some(group) => Positions::of(visit, std::slice::from_ref(group)).await,
        None => Positions::of_expired(visit, id).await,
    }
}

/// Last stable offsets below the high watermark.
async fn unstable(
    visit: &Visit,
    logs: &Logs,
    positions: &[GroupPosition],
) -> BTreeMap<TopicPartition, Offset> {
    let stable = topics::offsets_at(visit, &logs.0, LATEST, true).await;
    let below = positions.iter().filter_map(|position| {
        let (key, stable) = stable.get_key_value(&position.key())?;
        (*stable < position.end_offset?).then(|| (key.clone(), *stable))
    });
    below.collect()
}

/// The group's positions in the topics that exist, with the assigned partitions that its coordinator has not reported.
fn with_assigned(
    mut positions: Vec<GroupPosition>,
    assigned: &BTreeSet<TopicPartition>,
    logs: &Logs,
) -> Vec<GroupPosition> {
    let reported: BTreeSet<_> = positions.iter().map(GroupPosition::key).collect();
    positions.extend(assigned.difference(&reported).map(|key| GroupPosition::new(key, None, logs)));
    positions.retain(|position| logs.topic(&position.topic).is_some());
    positions.sort_by(|left, right| (&left.topic, left.partition).cmp(&(&right.topic, right.partition)));
    positions
}

fn suspect_topics(visit: &Visit, logs: &Logs, subscribed: &BTreeSet<&str>) -> Vec<SuspectTopic> {
    let unread = subscribed.iter().filter_map(|name| {
        let topic = logs.topic(name);
        let is_unused = topic
            .is_none_or(|topic| topic.partitions.iter().all(|partition| partition.end_offset == Some(0)));
        let is_visible = visit.session.may(Operation::Describe, (ResourceType::Topic, name));
        (is_unused && is_visible).then(|| SuspectTopic {
            topic: (*name).to_owned(),
            exists: topic.is_some(),
            meant: None,
        })
    });
    let mut suspects: Vec<_> = unread.take(SUSPECT_TOPICS_MAX).collect();
    if suspects.is_empty() {
        return suspects;
    }
    let existing = visit.session.topics();
    let others = || existing.iter().map(|topic| &*topic.name).filter(|name| !subscribed.contains(name));
    for suspect in &mut suspects {
        suspect.exists = existing.iter().any(|topic| topic.name == suspect.topic);
        suspect.meant = similar(&suspect.topic, others()).map(str::to_owned);
    }
    suspects
}

pub(crate) async fn page(visit: &Visit, id: &str) -> Result<Response> {
    visit.form.only(&["page"])?;

    let group = find(visit, id).await?;
    let query = Query { clients: true, refusals: true, groups: vec![id.to_owned()], ..Query::default() };
    let (reports, reported) =
        tokio::join!(nodes::reports(visit, &query), positions_of(visit, id, group.as_ref()));
    let (members, assignor) = match &group {
        Some(group) => groups::members(visit, group).await?,
        None => Default::default(),
    };

    let clients: BTreeSet<_> = members.iter().map(|member| (&member.client_id, &member.host)).collect();
    let mut refusals = nodes::refusals(&reports);
    refusals.retain(|refused| {
        let refusal = &refused.refusal;
        match &refusal.group {
            Some(group) => group == id,
            None => {
                ["Fetch", "Metadata", "ListOffsets"].contains(&&*refusal.api)
                    && clients.contains(&(&refusal.client_id, &refusal.host))
            }
        }
    });
    super::clients::look_up_topics(visit, &mut refusals);
    let refusals: Vec<_> =
        refusals.iter().filter(|refused| !refused.is_resolved).map(|refused| &refused.refusal).collect();
    if group.is_none() && refusals.is_empty() && !reported.has_any(id) {
        return Err(absent(id));
    }

    let history = history(&reports, id);
    let mut subscribed = BTreeSet::new();
    if !members.is_empty() {
        subscribed.extend(history.subscriptions.iter().map(String::as_str));
    }
    let assigned: BTreeSet<_> = members.iter().flat_map(MemberRow::partitions).collect();
    let mut names = reported.topics();
    names.extend(assigned.iter().map(|key| &*key.topic).chain(subscribed.iter().copied()));
    let logs = Logs::of(visit, names).await;
    let mut positions = with_assigned(reported.of_group(id, &logs), &assigned, &logs);

    let stable = unstable(visit, &logs, &positions).await;
    let facts = DiagnosisInputs {
        now_ms: visit.now_ms(),
        group: group.as_ref(),
        members: &members,
        positions: &positions,
        transactions: if stable.is_empty() { Vec::new() } else { transactions::open(visit).await },
        stable,
        suspect_topics: suspect_topics(visit, &logs, &subscribed),
        clients: reports.iter().flat_map(|report| &report.clients).collect(),
        refusals,
        events: &history.events,
    };
    let is_lag_partial = logs.is_lag_partial(&positions);
    let diagnosis = facts.findings();
    let lag = total_lag(&positions);

    let paging = Paging::cut(visit, &mut positions)?;
    let partitions = positions.into_iter().map(|position| OffsetRow::new(position, &members)).collect();
    let page = GroupPage {
        group,
        assignor,
        diagnosis,
        lag,
        is_lag_partial,
        lag_history: history.lag,
        lag_gaps: history.lag_gaps,
        members,
        partitions,
        paging,
        events: history.events,
    };
    Ok(visit.page(NavSection::Groups, id, &page, || render(visit, id, &page)))
}

fn members(page: &GroupPage) -> Html {
    let rows = html! {
        @for member in page.members.iter().take(MEMBERS_SHOWN) {
            tr {
                td.name { (clipped(&member.client_id, 100)) small.mono { (clipped(member.instance_id.as_ref().unwrap_or(&member.id), 100)) } }
                td { (member.host) }
                td.wide {
                    @for (topic, partitions) in member.assignment.iter().take(3) { div { (ui::topic_link(topic)) " " (some(partitions, 20)) } }
                    @if member.assignment.len() > 3 { small { "and " (member.assignment.len() - 3) " more topics" } }
                    @if member.assignment.is_empty() { span.badge { "No partitions" } }
                }
            }
        }
    };
    html! {
        (ui::table("Members", &["Client and member id", "Host", "Assignment"], &rows))
        @if page.members.len() > MEMBERS_SHOWN { div.pager { span { "The JSON of this page has all " (number(page.members.len())) " members." } } }
    }
}

/// The address of the records that the group has not committed.
fn records_from(position: &GroupPosition) -> String {
    let partition = position.partition.to_string();
    let waiting = position.row.filter(|row| row.lag > Some(0)).map(|row| row.next);
    let offset = position.committed_offset.or(waiting).unwrap_or(0).to_string();
    url(&topic_path(&position.topic), &[("partition", &partition), ("offset", &offset), ("order", "oldest")])
}

fn offsets(visit: &Visit, page: &GroupPage) -> Html {
    let rows = html! {
        @for OffsetRow { position, members } in &page.partitions {
            tr {
                td.name { (ui::topic_link(&position.topic)) }
                td.number { (position.partition) }
                td.number {
                    @match position.committed_offset {
                        None => a href=(records_from(position)) { "None yet" },
                        Some(offset) => {
                            @if position.start_offset > Some(offset) { (ui::badge(Tone::Warning, "Deleted")) " " }
                            @if position.end_offset.is_some_and(|end| end < offset) { (ui::badge(Tone::Warning, "Beyond the end")) " " }
                            a href=(records_from(position)) { (offset) }
                        }
                    }
                }
                td.number { (optional(position.end_offset, |offset| offset.to_string())) }
                td.number { (optional(position.lag, number)) }
                @if members.is_empty() {
                    td { (UNKNOWN) }
                    td { (UNKNOWN) }
                } @else {
                    td.name { (some(members.iter().map(|member| clipped(&member.client_id, 100)), ASSIGNEES_SHOWN)) }
                    td { (some(members.iter().map(|member| &member.host), ASSIGNEES_SHOWN)) }
                }
            }
        }
    };

    let is_share = page.group.as_ref().is_some_and(GroupInfo::is_share);
    let committed = if is_share { "#Start offset" } else { "#Committed offset" };
    html! { (ui::table("Offsets", &["Topic", "#Partition", committed, "#End offset", "#Lag", "Member", "Host"], &rows)) (page.paging.links(visit)) }
}

fn timeline(events: &[GroupEvent]) -> Html {
    html! {
        @if events.is_empty() {
            (ui::empty("No events", "The coordinator has seen no rebalance of this group since it started."))
        } @else {
            div.body { ol.timeline {
                @for event in events.iter().rev().take(EVENTS_SHOWN) {
                    li {
                        b { (event.event) }
                        @if !event.cause.is_empty() { ": " (event.cause) }
                        small { (time(event.at_ms)) @if let Some(member) = &event.member { " · " (member) } }
                    }
                }
            } }
        }
    }
}

fn render(visit: &Visit, id: &str, page: &GroupPage) -> Html {
    let path = group_path(id);
    let offers = |operation| page.group.is_some() && visit.offers(operation, (ResourceType::Group, id));
    let actions = html! {
        @if offers(Operation::Read) && page.group.as_ref().is_some_and(GroupInfo::consumes) { a.button href={ (path) "/reset" } { "Reset offsets" } }
    };
    let diagnosis = html! {
        div.body {
            @for finding in &page.diagnosis { (ui::callout(finding.severity, &finding.title, &ui::explanation(&finding.cause, &finding.fix))) }
        }
    };

    html! {
        (ui::heading(&[("/groups", "Groups")], &clipped(id, 300), &actions))
        (ui::live(visit, &html! {
            @if let Some(group) = &page.group {
                (ui::stats(&[
                    ("State", state_badge(&group.state)),
                    ("Type", html! { (group.kind) }),
                    ("Members", html! { (number(page.members.len())) }),
                    ("Lag", lag_text(page.lag, page.is_lag_partial)),
                    ("Assignor", html! { @if page.assignor.is_empty() { (UNKNOWN) } @else { (clipped(&page.assignor, 40)) } }),
                    ("Coordinator", html! { "Node " (group.coordinator) }),
                ]))
            } @else if page.paging.total > 0 {
                (ui::callout(Tone::Warning, "This group has expired", &ui::prose(EXPIRED_TEXT)))
            } @else {
                div.card { (ui::empty("This group does not exist", "A client has tried to use it, and was refused.")) }
            }
            @if !page.diagnosis.is_empty() { (ui::card("Why is a consumer idle?", &diagnosis)) }
            @if let Some(group) = &page.group {
                @if group.consumes() && (page.lag.is_some() || !page.lag_history.is_empty()) { (chart("Lag", &[("Records", &lag_points(&page.lag_history, &page.lag_gaps))], compact)) }
                @if !page.members.is_empty() { (ui::card("Members", &members(page))) }
                @if page.paging.total > 0 { (ui::card("Offsets", &offsets(visit, page))) }
                (ui::card("Rebalance timeline", &timeline(&page.events)))
            } @else if page.paging.total > 0 {
                (ui::card("Offsets", &offsets(visit, page)))
            }
        }))
        @if let Some(group) = &page.group {
            (delete::cards(visit, group, &page.partitions.iter().map(|row| &*row.position.topic).collect(), !page.members.is_empty()))
        }
    }
}
