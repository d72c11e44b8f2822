//! Deletes a topic, all of its records, or those of one partition.

use axum::response::Response;
use maud::{Html, html};
use serde_json::json;

use super::settings::{conclude, target};
use super::{changeable, settle, show_partitions};
use crate::confirmation::{self, ChangeTarget, PreviewedChange, preview_field};
use crate::error::{Error, Result};
use crate::form::topic_path;
use crate::query::settings::cleanup_policies;
use crate::query::topics::{self, TopicDetails};
use crate::ui;
use crate::ui::format::{number, optional};
use crate::ui::layout::DoneNotice;
use crate::visit::Visit;
use klamm_base::error::ErrorCode;
use klamm_base::types::{Offset, TopicPartition};
use klamm_client::admin;
use klamm_security::acl::Operation;

/// Offset of DeleteRecords for the high watermark.
const HIGH_WATERMARK: Offset = -1;
const RECORDS: &str = "Records (at most)";
const IS_COMPACTED: &str = "A compacted topic cannot be emptied. Set cleanup.policy to compact,delete first, and back to \
                            compact afterwards: otherwise retention also deletes the keys that are written later.";

/// The topic with its offsets.
async fn load(visit: &Visit, name: &str) -> Result<TopicDetails> {
    let mut topic = changeable(visit, name).await?;
    topics::add_offsets(visit, std::slice::from_mut(&mut topic)).await;
    Ok(topic)
}

fn change_of(
    visit: &Visit,
    title: &'static str,
    topic: &TopicDetails,
    target: ChangeTarget,
) -> PreviewedChange {
    let mut change = PreviewedChange::new(title, target);
    change.needs(visit, Operation::Delete, topic.resource());
    // The topic may be deleted and created again after the preview.
    change.depends_on(&topic.id.to_string());
    change
}

/// Spares the user a confirmation that the broker would refuse.
async fn refuse_compacted(visit: &Visit, name: &str) -> Result<()> {
    let policies = cleanup_policies(visit, vec![name]).await;
    if policies.get(name).is_some_and(|policy| policy == "compact") {
        return Err(Error::invalid(IS_COMPACTED));
    }
    Ok(())
}

async fn delete_records(visit: &Visit, offsets: Vec<(TopicPartition, Offset)>) -> Result<()> {
    for result in admin::topics::delete_records(&visit.cluster, offsets).await.into_values() {
        let Err(failure) = result else { continue };
        if failure.code() == Some(ErrorCode::PolicyViolation) {
            return Err(Error::invalid(IS_COMPACTED));
        }

        let error = Error::from(failure);
        let message = format!("{} Some partitions may still have their records.", error.message);
        return Err(Error::new(error.status, message));
    }
    Ok(())
}

fn no_leader(partition: i32) -> Error {
    Error::unavailable(format!("Partition {partition} has no leader. Nothing was deleted."))
}

async fn request_emptying(visit: &Visit, name: &str) -> Result<Response> {
    confirmation::only(&visit.form, &[])?;
    let topic = load(visit, name).await?;
    refuse_compacted(visit, name).await?;

    let mut change = change_of(visit, "Empty topic", &topic, target(name));
    change.add_moving(RECORDS, &optional(topic.summary().records, number), "0");
    change.add_loss("All records will be deleted, also those that arrive until you confirm.".to_owned());
    change.add_note("Settings and committed offsets stay.".to_owned());
    if let Some(response) = change.review(visit)? {
        return Ok(response);
    }

    let mut offsets = Vec::new();
    for partition in &topic.partitions {
        if partition.leader.is_none() {
            return Err(no_leader(partition.partition));
        }
        offsets.push((topic.key(partition.partition), HIGH_WATERMARK));
    }
    delete_records(visit, offsets).await?;
    Ok(visit.finish(DoneNotice::RECORDS_DELETED, &topic_path(name), json!({"name": name})))
}

pub(crate) async fn all_records(visit: &Visit, name: &str) -> Result<Response> {
    conclude(visit, name, request_emptying(visit, name).await).await
}

async fn request_deletion(visit: &Visit, name: &str) -> Result<Response> {
    confirmation::only(&visit.form, &[])?;
    let topic = load(visit, name).await?;

    let mut change = change_of(visit, "Delete topic", &topic, target(name));
    change.add("Partitions", &number(topic.partitions.len()), "0");
    change.add_moving(RECORDS, &optional(topic.summary().records, number), "0");
    change.add_loss("The topic will be deleted, with its records and committed offsets.".to_owned());
    if let Some(response) = change.review(visit)? {
        return Ok(response);
    }

    let id = topic.id;
    admin::topics::delete_by_id(&visit.cluster, id).await?;
    settle(visit, name, |topic| topic.is_none_or(|topic| topic.id != id)).await;
    Ok(visit.finish(DoneNotice::TOPIC_DELETED, "/topics", json!({"name": name})))
}

pub(crate) async fn whole_topic(visit: &Visit, name: &str) -> Result<Response> {
    conclude(visit, name, request_deletion(visit, name).await).await
}

async fn request_trimming(visit: &Visit, name: &str) -> Result<Response> {
    let form = &visit.form;
    confirmation::only(form, &["partition", "offset"])?;
    let topic = load(visit, name).await?;
    refuse_compacted(visit, name).await?;

    let index: Option<i32> = form.number("partition")?;
    let Some(partition) = topic.partitions.iter().find(|partition| Some(partition.partition) == index) else {
        let last = topic.partitions.len().saturating_sub(1);
        return Err(Error::invalid(format!("partition: give a number from 0 to {last}.")));
    };
    let key = topic.key(partition.partition);
    let Some((start, end)) = partition.start_offset.zip(partition.end_offset) else {
        return Err(no_leader(key.partition));
    };

    let offset: Offset = form.number("offset")?.unwrap_or(end);
    if !(0..=end).contains(&offset) {
        return Err(Error::invalid(format!("offset: give a number from {start} to the end offset, {end}.")));
    }
    let new_start = offset.max(start);

    let path = format!("{}/partitions", topic_path(name));
    let mut change =
        change_of(visit, "Delete records", &topic, ChangeTarget { path: path.clone(), ..target(name) });
    change.pin("offset", offset.to_string());
    change.add_moving(&format!("Start offset of {key}"), &start.to_string(), &new_start.to_string());
    change.add_moving(RECORDS, &number((end - start).max(0)), &number((end - new_start).max(0)));
    change.add_loss(format!(
        "The records of partition {} before offset {offset} will be deleted.",
        key.partition
    ));
    if let Some(response) = change.review(visit)? {
        return Ok(response);
    }

    let result = json!({"name": name, "partition": key.partition, "start_offset": new_start});
    delete_records(visit, vec![(key, offset)]).await?;
    Ok(visit.finish(DoneNotice::RECORDS_DELETED, &path, result))
}

pub(crate) async fn records_of_partition(visit: &Visit, name: &str) -> Result<Response> {
    match request_trimming(visit, name).await {
        Err(error) if !visit.wants_json => show_partitions(visit, name, Some(error)).await,
        result => result,
    }
}

pub(super) fn topic_cards(topic: &TopicDetails) -> Html {
    let actions = [
        ("empty", "Empty topic", "Deletes all records. Settings and committed offsets stay."),
        ("delete", "Delete topic", "Deletes the topic, with its records and committed offsets."),
    ];
    html! {
        @for (action, title, text) in actions {
            (ui::card(title, &html! {
                form.body method="post" action={ (topic_path(&topic.name)) "/" (action) } {
                    p.muted { (text) }
                    (preview_field())
                    div.actions { button.danger { (title) "…" } }
                }
            }))
        }
    }
}

pub(super) fn partition_card(visit: &Visit, topic: &TopicDetails) -> Html {
    if topic.is_internal || !visit.offers(Operation::Delete, topic.resource()) {
        return html! {};
    }

    let form = html! {
        form.body.narrow method="post" action={ (topic_path(&topic.name)) "/delete-records" } {
            (preview_field())
            div.toolbar {
                label {
                    "Partition"
                    input type="number" name="partition" value=(visit.form.text("partition")) min="0" max=(topic.partitions.len().saturating_sub(1)) required;
                }
                (ui::field(&visit.form, "offset", "Before offset", "The end"))
                button.danger { "Delete records…" }
            }
        }
    };
    ui::card("Delete records of a partition", &form)
}
