//! `/topics`: the list of topics, and the creation of one.

use axum::http::StatusCode;
use axum::response::Response;
use maud::{Html, html};
use serde::Serialize;
use serde_json::json;

use super::topic::settle;
use crate::error::{Error, Result};
use crate::form::{pairs, topic_path};
use crate::query::settings::cleanup_policies;
use crate::query::topics::{self, TopicOverview};
use crate::session::TopicListDetail;
use crate::ui::format::{UNKNOWN, bytes, number, optional};
use crate::ui::layout::{DoneNotice, NavSection};
use crate::ui::sort::Sort;
use crate::ui::{self, Paging, Tone};
use crate::visit::Visit;
use klamm_client::admin::topics::NewTopic;
use klamm_security::acl::Operation;

/// Topics in one request for their offsets.
const BATCH_TOPICS: usize = 2_000;

#[derive(Serialize)]
struct TopicRow {
    #[serde(flatten)]
    topic: TopicOverview,
    /// `None` without the permission.
    cleanup_policy: Option<String>,
}

#[derive(Serialize)]
struct TopicListPage {
    topics: Vec<TopicRow>,
    #[serde(flatten)]
    paging: Paging,
}

/// Asks the cluster for the summaries, with these of their records and sizes.
async fn measure(
    visit: &Visit,
    mut summaries: Vec<&mut TopicOverview>,
    details: &[TopicListDetail],
) -> Result<()> {
    for batch in summaries.chunks_mut(BATCH_TOPICS) {
        let names: Vec<&str> = batch.iter().map(|topic| &*topic.name).collect();
        let mut found = topics::named(visit, names.into_iter()).await?;
        if details.contains(&TopicListDetail::Records) {
            topics::add_offsets(visit, &mut found).await;
        }
        if details.contains(&TopicListDetail::Bytes) {
            topics::add_sizes(visit, &mut found).await;
        }
        for summary in batch {
            if let Ok(index) = found.binary_search_by(|topic| topic.name.cmp(&summary.name)) {
                **summary = found[index].summary();
            }
        }
    }
    Ok(())
}

/// A topic's place in an ascending order. An unknown amount comes first.
type Rank = fn(&TopicOverview) -> i64;

fn signed(count: usize) -> i64 {
    i32::try_from(count).unwrap_or(i32::MAX).into()
}

/// What an order needs of each topic. That by name has no rank.
fn order(visit: &Visit, key: &str) -> (TopicListDetail, Option<Rank>) {
    let (detail, rank): (TopicListDetail, Rank) = match key {
        "status" => (TopicListDetail::Partitions, |topic| {
            -((signed(topic.offline_partitions) << 32) + signed(topic.under_replicated_partitions))
        }),
        "partitions" => (TopicListDetail::Partitions, |topic| signed(topic.partitions)),
        "replicas" => (TopicListDetail::Partitions, |topic| signed(topic.replication_factor)),
        "records" => (TopicListDetail::Records, |topic| topic.records.unwrap_or(-1)),
        "size" if visit.may_on_cluster(Operation::Describe) => {
            (TopicListDetail::Bytes, |topic| topic.bytes.unwrap_or(-1))
        }
        "size" => (TopicListDetail::Nothing, |_| -1),
        _ => return (TopicListDetail::Nothing, None),
    };
    (detail, Some(rank))
}

pub(crate) async fn list(visit: &Visit) -> Result<Response> {
    visit.form.only(&["q", "internal", "page", "sort"])?;
    let has_internal = visit.form.choice("internal", &["false", "true"])? == "true";
    let sort = Sort::parse(visit, &["name", "status", "partitions", "replicas", "records", "size"])?;
    let (detail, rank) = order(visit, sort.key);
    let mut all = visit.session.topics_with(detail);
    all.retain(|topic| (has_internal || !topic.is_internal) && ui::passes_filter(visit, &[&topic.name]));
    let mut elsewhere = Vec::new();
    if matches!(detail, TopicListDetail::Records | TopicListDetail::Bytes) {
        elsewhere.extend(all.iter_mut().filter(|topic| topic.records.or(topic.bytes).is_none()));
    }
    let measured_rows = elsewhere.len();
    measure(visit, elsewhere, &[detail]).await?;
    let end = Paging::end(visit)?;
    let ranks = all.iter().zip(0..).map(|(topic, position)| rank.map_or(position, |rank| rank(topic)));
    let mut positions = sort.positions(ranks, end);
    let paging = Paging::cut(visit, &mut positions)?;
    let mut topics: Vec<_> = positions.into_iter().map(|position| all[position].clone()).collect();
    drop(all);
    let rows = topics.iter_mut().collect();
    measure(visit, rows, &[TopicListDetail::Records, TopicListDetail::Bytes]).await?;
    // Topics may have been deleted meanwhile, and the leaders' amounts may differ from this node's.
    topics.retain(|topic| topic.partitions > 0);
    if let Some(rank) = rank {
        sort.apply(&mut topics, |left, right| rank(left).cmp(&rank(right)));
    }

    let mut policies =
        cleanup_policies(visit, topics.iter().map(|topic| topic.name.as_str()).collect()).await;
    let topics = topics
        .into_iter()
        .map(|topic| TopicRow { cleanup_policy: policies.remove(&topic.name), topic })
        .collect();
    let list = TopicListPage { topics, paging };
    Ok(visit.page(NavSection::Topics, "Topics", &list, || {
        let create = html! { @if !visit.console.is_read_only { a.button.primary href="/new-topic" { "Create topic" } } };
        html! {
            (ui::heading(&[], "Topics", &create))
            (ui::filter(visit, "Filter by name", &html! {
                label.check { input type="checkbox" name="internal" value="true" checked[has_internal]; "Internal topics" }
            }))
            (ui::live_list(visit, measured_rows, &render(visit, &list, sort)))
        }
    }))
}

pub(super) fn status(topic: &TopicOverview) -> Html {
    match (topic.offline_partitions, topic.under_replicated_partitions) {
        (0, 0) => ui::badge(Tone::Good, "Online"),
        (0, behind) => ui::badge(Tone::Warning, &format!("{} under-replicated", number(behind))),
        (offline, _) => ui::badge(Tone::Bad, &format!("{} offline", number(offline))),
    }
}

fn render(visit: &Visit, list: &TopicListPage, sort: Sort<'_>) -> Html {
    html! {
        div.card {
            @if list.paging.total > 0 {
                (ui::sorted_table("Topics", &["Name", "Status", "#Partitions", "#Replicas", "#Records (at most)", "#Size", "Cleanup policy"], Some(sort), &html! {
                    @for TopicRow { topic, cleanup_policy } in &list.topics {
                        tr {
                            td.name { (ui::topic_link(&topic.name)) @if topic.is_internal { " " span.badge { "internal" } } }
                            td { (status(topic)) }
                            td.number { (number(topic.partitions)) }
                            td.number { (topic.replication_factor) }
                            td.number { (optional(topic.records, number)) }
                            td.number { (optional(topic.bytes, bytes)) }
                            td { (cleanup_policy.as_deref().unwrap_or(UNKNOWN)) }
                        }
                    }
                }))
                (list.paging.links(visit))
            } @else if visit.form.get("q").is_some() {
                (ui::empty("No topic matches", "Change the filter, or include the internal topics."))
            } @else {
                (ui::empty("No topics yet", "Create one, or produce a record as the overview shows."))
            }
        }
    }
}

fn render_form(visit: &Visit, status: StatusCode, failure: Option<&str>) -> Response {
    let content = html! {
        (ui::heading(&[("/topics", "Topics")], "Create a topic", &html! {}))
        form.card.narrow method="post" action="/topics" {
            div.body {
                (ui::failure(failure))
                label { "Name" input name="name" value=(visit.form.text("name")) required maxlength="249" autocomplete="off"; }
                div.toolbar {
                    (ui::field(&visit.form, "partitions", "Partitions", "Broker's default"))
                    (ui::field(&visit.form, "replication_factor", "Replication factor", "Broker's default"))
                }
                label {
                    "Settings, one NAME=VALUE per line"
                    textarea name="settings" rows="4" placeholder="cleanup.policy=compact\nretention.ms=86400000" { (visit.form.text("settings")) }
                }
                div.actions { button.primary { "Create topic" } a.button href="/topics" { "Cancel" } }
            }
        }
    };
    visit.html(status, NavSection::Topics, "Create a topic", &content)
}

pub(crate) async fn form(visit: &Visit) -> Result<Response> {
    visit.form.only(&["name"])?;
    visit.require_form()?;
    Ok(render_form(visit, StatusCode::OK, None))
}

async fn request_creation(visit: &Visit) -> Result<Response> {
    let form = &visit.form;
    form.only(&["name", "partitions", "replication_factor", "settings"])?;
    form.require_short()?;
    let name = form.text("name").trim();
    let configs = pairs(form.text("settings")).map(|(name, value)| {
        let value =
            value.ok_or_else(|| Error::invalid(format!("settings: expected NAME=VALUE, not {name:?}.")))?;
        Ok((name.trim(), value.trim()))
    });
    let topic = NewTopic::new(
        name,
        form.number("partitions")?.unwrap_or(-1),
        form.number("replication_factor")?.unwrap_or(-1),
    )
    .with_configs(configs.collect::<Result<Vec<_>>>()?);
    topic.create(&visit.cluster).await?;
    settle(visit, name, |topic| topic.is_some()).await;
    Ok(visit.finish(DoneNotice::TOPIC_CREATED, &topic_path(name), json!({"name": name})))
}

pub(crate) async fn create(visit: &Visit) -> Result<Response> {
    match request_creation(visit).await {
        Err(error) if !visit.wants_json => Ok(render_form(visit, error.status, Some(&error.message))),
        result => result,
    }
}
