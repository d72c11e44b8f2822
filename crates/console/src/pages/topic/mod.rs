//! `/topics/NAME`: the frame of a topic's pages, its partitions and its groups.

pub(crate) mod delete;
pub(crate) mod download;
mod parts;
pub(crate) mod produce;
pub(crate) mod record;
pub(crate) mod records;
pub(crate) mod settings;

use axum::response::Response;
use maud::{Html, html};
use serde::Serialize;

use super::groups::{self as group_list, GroupRow};
use crate::error::{Error, Result};
use crate::form::{topic_path, url};
use crate::query::groups::{self as group_query, Logs};
use crate::query::positions::Positions;
use crate::query::topics::{self, PartitionDetails, TopicDetails, TopicOverview};
use crate::query::wait_until;
use crate::records::encoding::{EncodingChoice, PARAMETERS};
use crate::ui::format::{bytes, number, optional, some};
use crate::ui::layout::NavSection;
use crate::ui::{self, Paging, Tone};
use crate::visit::Visit;
use klamm_security::acl::Operation;

/// Waits briefly until this node's metadata has a change of the topic.
pub(super) async fn settle(visit: &Visit, name: &str, is_changed: impl Fn(Option<&TopicDetails>) -> bool) {
    wait_until(|| async {
        topics::named(visit, [name].into_iter()).await.is_ok_and(|found| is_changed(found.first()))
    })
    .await;
}

/// The topic, unless it is one whose loss or repartitioning would damage the cluster.
async fn changeable(visit: &Visit, name: &str) -> Result<TopicDetails> {
    let topic = topics::by_name(visit, name).await?;
    if topic.is_internal {
        return Err(Error::invalid(format!(
            "{name} is an internal topic. The console only changes its settings."
        )));
    }
    Ok(topic)
}

/// A topic with its offsets and sizes.
async fn load(visit: &Visit, name: &str) -> Result<TopicDetails> {
    let mut topic = topics::by_name(visit, name).await?;
    topics::add_offsets(visit, std::slice::from_mut(&mut topic)).await;
    topics::add_sizes(visit, std::slice::from_mut(&mut topic)).await;
    Ok(topic)
}

/// A query that reads only the start of the topic, or of the part that the page shows.
fn query(visit: &Visit, topic: &TopicDetails) -> String {
    let from = if visit.form.text("order") == "oldest" { ">=" } else { "<=" };
    let conditions = [("partition", "="), ("offset", from)].into_iter().filter_map(|(column, operator)| {
        Some(format!("{column} {operator} {}", visit.form.number::<i64>(column).ok()??))
    });
    let clauses: Vec<_> = ["where", "and"]
        .into_iter()
        .zip(conditions)
        .map(|(word, condition)| format!(" {word} {condition}"))
        .collect();
    format!("select * from \"{}\"{} limit 100", topic.name, clauses.concat())
}

fn frame(visit: &Visit, topic: &TopicDetails, tab: &str) -> Html {
    let path = topic_path(&topic.name);
    let summary = topic.summary();
    let may_read = visit.session.may(Operation::Read, topic.resource());

    let [keys, values] = PARAMETERS
        .map(|name| (name, EncodingChoice::SQL.parse(&visit.form, name).unwrap_or_default().name()));
    let actions = html! {
        @if may_read {
            a.button href=(url("/sql", &[("q", &query(visit, topic)), keys, values])) { "Query with SQL" }
        }
        @if !topic.is_internal && visit.offers(Operation::Write, topic.resource()) {
            a.button.primary href={ (path) "/produce" } { "Produce a record" }
        }
    };

    let mut tabs = Vec::new();
    if may_read {
        tabs.push((path.clone(), "Records"));
    }
    tabs.push((format!("{path}/partitions"), "Partitions"));
    tabs.push((format!("{path}/groups"), "Groups"));
    tabs.push((format!("{path}/settings"), "Settings"));

    html! {
        (ui::heading(&[("/topics", "Topics")], &topic.name, &actions))
        div.tabbar { (ui::tabs(tab, &tabs)) div #summary { (stats(&summary)) } }
    }
}

fn stats(summary: &TopicOverview) -> Html {
    ui::stats(&[
        ("Status", super::topics::status(summary)),
        ("Partitions", html! { (number(summary.partitions)) }),
        ("Replicas", html! { (summary.replication_factor) }),
        ("Records (at most)", html! { (optional(summary.records, number)) }),
        ("Size", html! { (optional(summary.bytes, bytes)) }),
    ])
}

pub(super) fn replication_status(partition: &PartitionDetails) -> Html {
    let behind = partition.replicas.iter().filter(|id| !partition.isr.contains(id));
    match partition.leader {
        None => ui::badge(Tone::Bad, "No leader"),
        Some(_) if partition.is_under_replicated() => {
            ui::badge(Tone::Warning, &format!("Node {} out of sync", some(behind, 5)))
        }
        Some(_) => ui::badge(Tone::Good, "In sync"),
    }
}

#[derive(Serialize)]
struct PartitionsPage {
    topic: TopicOverview,
    partitions: Vec<PartitionDetails>,
    #[serde(flatten)]
    paging: Paging,
}

pub(crate) async fn partitions(visit: &Visit, name: &str) -> Result<Response> {
    visit.form.only(&["page"])?;
    show_partitions(visit, name, None).await
}

async fn show_partitions(visit: &Visit, name: &str, failure: Option<Error>) -> Result<Response> {
    let topic = load(visit, name).await?;
    let mut partitions = topic.partitions.clone();
    let data =
        PartitionsPage { topic: topic.summary(), paging: Paging::cut(visit, &mut partitions)?, partitions };

    let columns = [
        "Partition",
        "Status",
        "Leader",
        "Replicas",
        "#Start offset",
        "#End offset",
        "#Records (at most)",
        "#Size",
    ];
    let content = || {
        let rows = html! {
            @for partition in &data.partitions {
                tr {
                    td { a href=(url(&topic_path(name), &[("partition", &partition.partition.to_string())])) { (partition.partition) } }
                    td { (replication_status(partition)) }
                    td { (optional(partition.leader, |id| id.to_string())) }
                    td.nowrap { (some(&partition.replicas, 10)) }
                    td.number { (optional(partition.start_offset, |offset| offset.to_string())) }
                    td.number { (optional(partition.end_offset, |offset| offset.to_string())) }
                    td.number { (optional(partition.records(), number)) }
                    td.number { (optional(partition.bytes, bytes)) }
                }
            }
        };
        let table = ui::table("Partitions", &columns, &rows);

        html! {
            (frame(visit, &topic, "Partitions"))
            // The address of a failed action is not that of a page.
            @if let Some(error) = &failure {
                (ui::failure(Some(&error.message)))
                div.card { (table) }
            } @else {
                (ui::live(visit, &html! { div.card { (table) (data.paging.links(visit)) } }))
            }
            (delete::partition_card(visit, &topic))
        }
    };

    Ok(match &failure {
        None => visit.page(NavSection::Topics, name, &data, content),
        Some(error) => visit.html(error.status, NavSection::Topics, name, &content()),
    })
}

#[derive(Serialize)]
struct TopicGroupsPage {
    /// Each with its lag in this topic.
    groups: Vec<GroupRow>,
    #[serde(flatten)]
    paging: Paging,
}

pub(crate) async fn groups(visit: &Visit, name: &str) -> Result<Response> {
    visit.form.only(&["page"])?;
    let topic = load(visit, name).await?;

    let mut groups = group_query::list(visit).await;
    let mut positions = Positions::of(visit, &groups).await;
    positions.retain_topic(name);
    groups.retain(|group| positions.has_any(&group.id));
    let paging = Paging::cut(visit, &mut groups)?;

    let logs = Logs(vec![topic.clone()]);
    let data = TopicGroupsPage {
        groups: groups.into_iter().map(|group| GroupRow::new(group, &positions, &logs)).collect(),
        paging,
    };
    Ok(visit.page(NavSection::Topics, name, &data, || {
        html! {
            (frame(visit, &topic, "Groups"))
            (ui::live(visit, &html! {
                div.card {
                    @if paging.total == 0 {
                        (ui::empty("No group reads this topic", "A group appears here when it is assigned a partition or commits an offset."))
                    } @else {
                        (group_list::table(&data.groups, None)) (paging.links(visit))
                    }
                }
            }))
        }
    }))
}
