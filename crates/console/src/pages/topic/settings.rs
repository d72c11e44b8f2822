//! A topic's settings, and the actions that change or delete it.

use axum::http::StatusCode;
use axum::response::Response;
use maud::{Markup, html};
use serde::Serialize;
use serde_json::json;

use super::{SETTLE_ATTEMPTS, SETTLE_PAUSE, frame, load, settle};
use crate::error::{Error, Result};
use crate::form::topic_path;
use crate::query::topics::{self, Setting, Topic};
use crate::ui::format::{clipped, count, duration};
use crate::ui::layout::{Done, Section};
use crate::ui::{self, Tone};
use crate::visit::Visit;
use klamm_base::error::ErrorCode;
use klamm_base::types::TopicPartition;
use klamm_client::admin;
use klamm_client::admin::configs::{self, Kind};
use klamm_client::failure::unless;
use klamm_security::acl::{Operation, ResourceType};

/// Offset of DeleteRecords for the high watermark.
const HIGH_WATERMARK: i64 = -1;

#[derive(Serialize)]
struct Settings {
    /// `None` without the permission.
    settings: Option<Vec<Setting>>,
}

async fn describe(visit: &Visit, name: &str) -> Result<Vec<Setting>> {
    Ok(topics::settings(visit, Kind::Topic, name).await?)
}

async fn show(visit: &Visit, name: &str, failure: Option<Error>) -> Result<Response> {
    let topic = load(visit, name).await?;
    let may_describe = visit.session.may(Operation::DescribeConfigs, topic.resource());
    let data = Settings { settings: if may_describe { Some(describe(visit, name).await?) } else { None } };
    let content =
        || render(visit, &topic, data.settings.as_deref(), failure.as_ref().map(|error| &*error.message));
    Ok(match failure.as_ref().map_or(StatusCode::OK, |error| error.status) {
        StatusCode::OK => visit.page(Section::Topics, name, &data, content),
        status => visit.html(status, Section::Topics, name, &content()),
    })
}

pub(crate) async fn page(visit: &Visit, name: &str) -> Result<Response> {
    visit.form.only(&[])?;
    show(visit, name, None).await
}

/// Goes to the next page, or shows the error above the forms.
async fn conclude(
    visit: &Visit,
    name: &str,
    (done, next): (Done, &str),
    result: Result<()>,
) -> Result<Response> {
    match result {
        Ok(()) => Ok(visit.finish(done, next, json!({"name": name}))),
        Err(error) if visit.wants_json => Err(error),
        Err(error) => show(visit, name, Some(error)).await,
    }
}

pub(crate) async fn alter(visit: &Visit, topic: &str) -> Result<Response> {
    let altered = async {
        visit.form.only(&["name", "value", "reset"])?;
        let (name, value) = match (visit.form.get("name"), visit.form.get("reset"), visit.form.text("value"))
        {
            (Some(name), None, value) => (name.trim(), Some(value.trim())),
            (None, Some(name), "") => (name, None),
            _ => {
                return Err(Error::invalid(
                    "Give either name and value, or reset with the name of a setting.",
                ));
            }
        };
        visit.form.require_short()?;
        if value == Some("") {
            return Err(Error::invalid("value: it is empty. To restore the default, reset the setting."));
        }
        // A broker accepts the reset of any name.
        if value.is_none()
            && visit.session.may(Operation::DescribeConfigs, (ResourceType::Topic, topic))
            && describe(visit, topic).await?.iter().all(|setting| setting.name != name)
        {
            return Err(Error::invalid(format!("reset: a topic has no setting {name:?}.")));
        }
        configs::alter(&visit.cluster, Kind::Topic, topic, &[(name.to_owned(), value.map(str::to_owned))])
            .await?;
        // As for other changes, the next page should show this one.
        for _ in 0..SETTLE_ATTEMPTS {
            let Ok(settings) = describe(visit, topic).await else { break };
            let own = settings.iter().find(|setting| setting.name == name && setting.source == "topic");
            if own.and_then(|setting| setting.value.as_deref()) == value {
                break;
            }
            tokio::time::sleep(SETTLE_PAUSE).await;
        }
        Ok(())
    };
    conclude(
        visit,
        topic,
        (Done::TOPIC_CONFIGURED, &format!("{}/settings", topic_path(topic))),
        altered.await,
    )
    .await
}

/// The topic, unless it is one whose loss or repartitioning would damage the cluster.
async fn changeable(visit: &Visit, name: &str) -> Result<Topic> {
    let topic = topics::one(visit, name).await?;
    if topic.is_internal {
        return Err(Error::invalid(format!(
            "{name} is an internal topic. The console only changes its settings."
        )));
    }
    Ok(topic)
}

pub(crate) async fn add_partitions(visit: &Visit, name: &str) -> Result<Response> {
    let added = async {
        visit.form.only(&["count"])?;
        changeable(visit, name).await?;
        let count: i32 = visit
            .form
            .number("count")?
            .ok_or_else(|| Error::invalid("count: give the new number of partitions."))?;
        admin::topics::add_partitions(&visit.cluster, count, [(name, None)]).await?;
        settle(visit, name, |topic| {
            topic.is_none_or(|topic| i32::try_from(topic.partitions.len()).is_ok_and(|has| has >= count))
        })
        .await;
        Ok(())
    };
    conclude(visit, name, (Done::PARTITIONS_ADDED, &format!("{}/partitions", topic_path(name))), added.await)
        .await
}

async fn confirmed(visit: &Visit, name: &str) -> Result<Topic> {
    visit.form.only(&["confirm"])?;
    if visit.form.text("confirm") != name {
        return Err(Error::invalid(format!(
            "confirm: type the name of the topic, {name}. Nothing was deleted."
        )));
    }
    changeable(visit, name).await
}

async fn delete_records(visit: &Visit, topic: &Topic) -> Result<()> {
    if let Some(offline) = topic.partitions.iter().find(|partition| partition.leader.is_none()) {
        return Err(Error::unavailable(format!(
            "Partition {} has no leader. Nothing was deleted.",
            offline.partition
        )));
    }
    let partitions = topic.partitions.iter().map(|one| {
        (TopicPartition { topic: topic.name.as_str().into(), partition: one.partition }, HIGH_WATERMARK)
    });
    let results = admin::topics::delete_records(&visit.cluster, partitions.collect()).await;
    let failed = |error: Error| Error {
        message: format!("{} Some partitions may still have their records.", error.message),
        ..error
    };
    for result in results.into_values() {
        if unless(ErrorCode::PolicyViolation, result).map_err(|failure| failed(failure.into()))?.is_none() {
            return Err(Error::invalid(
                "A compacted topic cannot be emptied. Set cleanup.policy to compact,delete first, and back to compact afterwards: otherwise retention also deletes the keys that are written later.",
            ));
        }
    }
    Ok(())
}

pub(crate) async fn empty(visit: &Visit, name: &str) -> Result<Response> {
    let emptied = async { delete_records(visit, &confirmed(visit, name).await?).await };
    conclude(visit, name, (Done::TOPIC_EMPTIED, &topic_path(name)), emptied.await).await
}

pub(crate) async fn delete(visit: &Visit, name: &str) -> Result<Response> {
    let deleted = async {
        let id = confirmed(visit, name).await?.id;
        admin::topics::delete_by_id(&visit.cluster, id).await?;
        settle(visit, name, |topic| topic.is_none_or(|topic| topic.id != id)).await;
        Ok(())
    };
    conclude(visit, name, (Done::TOPIC_DELETED, "/topics"), deleted.await).await
}

/// Table of settings. With an address to post to, the topic's own have a button that resets them.
pub(crate) fn table(settings: &[Setting], reset: Option<&str>) -> Markup {
    let rows = html! {
        @for Setting { name, value, is_sensitive, source } in settings {
            tr {
                td.name.long { code { (name) } }
                td.name {
                    @match value {
                        Some(value) => {
                            code { (clipped(value, 500)) }
                            @if let (true, Ok(ms @ 60_000..1_000_000_000_000)) = (name.ends_with(".ms"), value.parse()) { " " span.muted { "(" (duration(ms)) ")" } }
                        }
                        None => span.muted { @if *is_sensitive { "hidden" } @else { "not set" } },
                    }
                }
                td {
                    div.actions {
                        @if *source == "default" { span.muted { (source) } } @else { (ui::badge(Tone::Info, source)) }
                        @if let (Some(action), "topic") = (reset, *source) {
                            form method="post" action=(action) { button.small name="reset" value=(name) aria-label={ "Reset " (name) } { "Reset" } }
                        }
                    }
                }
            }
        }
    };
    ui::table("Settings", &["Name", "Value", "Source"], &rows)
}

fn render(visit: &Visit, topic: &Topic, settings: Option<&[Setting]>, failure: Option<&str>) -> Markup {
    let path = topic_path(&topic.name);
    let offers = |operation| visit.offers(operation, topic.resource());
    let alter = offers(Operation::AlterConfigs).then(|| format!("{path}/settings"));
    let destructive = |action: &str, title: &str, text: &str| {
        ui::card(
            title,
            &html! {
                form.body method="post" action={ (path) "/" (action) } {
                    p.muted { (text) }
                    div.toolbar {
                        label { "Type the topic's name to " (action) " it" input name="confirm" required autocomplete="off"; }
                        button.danger { (title) }
                    }
                }
            },
        )
    };
    html! {
        (frame(visit, topic, "Settings"))
        (ui::failure(failure))
        section.card {
            h2 { "Settings" }
            @if let Some(action) = &alter {
                form.body method="post" action=(action) {
                    div.toolbar {
                        label { "Setting" input name="name" value=(visit.form.text("name")) list="names" required autocomplete="off" placeholder="retention.ms"; }
                        (ui::field(&visit.form, "value", "New value", ""))
                        button.primary { "Set" }
                    }
                    datalist #names { @for setting in settings.unwrap_or_default() { option value=(setting.name) {} } }
                }
            }
            @match settings {
                Some(settings) => (table(settings, alter.as_deref())),
                None => (ui::empty("No permission", "You need DESCRIBE_CONFIGS on this topic to see its settings.")),
            }
        }
        @if !topic.is_internal {
            div.columns {
                @if offers(Operation::Alter) {
                    (ui::card("Add partitions", &html! {
                        form.body method="post" action={ (path) "/partitions" } {
                            p.muted { "The topic has " (count(topic.partitions.len(), "partition")) ". With more, new records of a key may go to another one. Partitions cannot be removed." }
                            div.toolbar {
                                label { "New number of partitions" input type="number" name="count" min=(topic.partitions.len() + 1) required; }
                                button { "Add partitions" }
                            }
                        }
                    }))
                }
                @if offers(Operation::Delete) {
                    (destructive("empty", "Empty topic", "Deletes all records permanently. Settings and committed offsets stay."))
                    (destructive("delete", "Delete topic", "Deletes the topic permanently, with its records and committed offsets."))
                }
            }
        }
    }
}
