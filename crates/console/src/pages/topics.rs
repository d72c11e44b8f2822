//! `/topics`: the list of topics, and the creation of one.

use axum::http::StatusCode;
use axum::response::Response;
use maud::{Markup, html};
use serde::Serialize;
use serde_json::json;

use super::topic::settle;
use crate::error::{Error, Result};
use crate::form::topic_path;
use crate::query::topics::{self, Summary, Topic};
use crate::ui::format::{bytes, number, optional};
use crate::ui::layout::{Done, Section};
use crate::ui::{self, Paging, Tone};
use crate::visit::Visit;
use klamm_client::admin::topics::NewTopic;

#[derive(Serialize)]
struct List {
    topics: Vec<Summary>,
    #[serde(flatten)]
    paging: Paging,
}

pub(crate) async fn list(visit: &Visit) -> Result<Response> {
    visit.form.only(&["q", "internal", "page"])?;
    let has_internal = visit.form.choice("internal", &["false", "true"])? == "true";
    let mut topics = topics::all(visit).await?;
    topics.retain(|topic| (has_internal || !topic.is_internal) && ui::passes_filter(visit, &[&topic.name]));
    let paging = Paging::cut(visit, &mut topics)?;
    topics::add_offsets(visit, &mut topics).await;
    topics::add_sizes(visit, &mut topics).await;
    let list = List { topics: topics.iter().map(Topic::summary).collect(), paging };
    Ok(visit.page(Section::Topics, "Topics", &list, || {
        let create = html! { @if !visit.console.is_read_only { a.button.primary href="/new-topic" { "Create topic" } } };
        html! {
            (ui::heading(&[], "Topics", &create))
            (ui::filter(visit, "Filter by name", &html! {
                label.check { input type="checkbox" name="internal" value="true" checked[has_internal]; "Internal topics" }
            }))
            (ui::live(visit, &render(visit, &list)))
        }
    }))
}

pub(super) fn status(topic: &Summary) -> Markup {
    match (topic.offline_partitions, topic.under_replicated_partitions) {
        (0, 0) => ui::badge(Tone::Good, "Online"),
        (0, behind) => ui::badge(Tone::Warning, &format!("{} under-replicated", number(behind))),
        (offline, _) => ui::badge(Tone::Bad, &format!("{} offline", number(offline))),
    }
}

fn render(visit: &Visit, list: &List) -> Markup {
    html! {
        div.card {
            @if list.paging.total > 0 {
                (ui::table("Topics", &["Name", "Status", "#Partitions", "#Replicas", "#Records", "#Size"], &html! {
                    @for topic in &list.topics {
                        tr {
                            td.name { (ui::topic_link(&topic.name)) @if topic.is_internal { " " span.badge { "internal" } } }
                            td { (status(topic)) }
                            td.number { (number(topic.partitions)) }
                            td.number { (topic.replication_factor) }
                            td.number { (optional(topic.records, number)) }
                            td.number { (optional(topic.bytes, bytes)) }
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
                    (ui::field(visit, "partitions", "Partitions", "Broker's default"))
                    (ui::field(visit, "replication_factor", "Replication factor", "Broker's default"))
                }
                label {
                    "Settings, one NAME=VALUE per line"
                    textarea name="settings" rows="4" placeholder="cleanup.policy=compact\nretention.ms=86400000" { (visit.form.text("settings")) }
                }
                div.actions { button.primary { "Create topic" } a.button href="/topics" { "Cancel" } }
            }
        }
    };
    visit.html(status, Section::Topics, "Create a topic", &content)
}

pub(crate) async fn form(visit: &Visit) -> Result<Response> {
    visit.form.only(&["name"])?;
    visit.require_form()?;
    Ok(render_form(visit, StatusCode::OK, None))
}

/// Lines of the form `NAME=VALUE`. A line without `=` has no value.
pub(super) fn pairs(text: &str) -> impl Iterator<Item = (&str, Option<&str>)> {
    let lines = text.lines().filter(|line| !line.trim().is_empty());
    lines.map(|line| line.split_once('=').map_or((line, None), |(name, value)| (name, Some(value))))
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
    Ok(visit.finish(Done::TOPIC_CREATED, &topic_path(name), json!({"name": name})))
}

pub(crate) async fn create(visit: &Visit) -> Result<Response> {
    match request_creation(visit).await {
        Err(error) if !visit.wants_json => Ok(render_form(visit, error.status, Some(&error.message))),
        result => result,
    }
}
