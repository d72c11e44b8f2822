//! Deletes a group, or its offsets in a topic or a partition.

use std::collections::{BTreeMap, BTreeSet};

use axum::http::StatusCode;
use axum::response::Response;
use maud::{Html, html};
use serde_json::json;

use super::{absent, find};
use crate::confirmation::{self, ChangeTarget, PreviewedChange, preview_field};
use crate::error::{Error, Result};
use crate::form::group_path;
use crate::query::groups::GroupInfo;
use crate::ui;
use crate::ui::layout::DoneNotice;
use crate::visit::Visit;
use klamm_base::error::ErrorCode;
use klamm_base::types::{Offset, TopicPartition};
use klamm_client::failure::{Failure, check};
use klamm_client::groups::{self, share};
use klamm_security::acl::{Operation, ResourceType};

pub(super) fn target(id: &str) -> ChangeTarget {
    ChangeTarget { kind: "group", name: id.to_owned(), path: group_path(id) }
}

/// The committed offsets, or the start offsets of a share group.
pub(super) async fn stored_offsets(
    visit: &Visit,
    group: &GroupInfo,
) -> Result<BTreeMap<TopicPartition, Offset>> {
    let mut offsets = BTreeMap::new();
    if group.is_share() {
        for (key, position) in share::offsets(&visit.cluster, &group.id).await? {
            offsets.insert(key, position.start);
        }
    } else if group.consumes() {
        for (key, committed) in groups::committed(&visit.cluster, &group.id).await? {
            offsets.insert(key, committed.offset);
        }
    }
    offsets.retain(|_, offset| *offset >= 0);
    Ok(offsets)
}

fn change_of(
    visit: &Visit,
    title: &'static str,
    group: &GroupInfo,
    offsets: &BTreeMap<TopicPartition, Offset>,
) -> PreviewedChange {
    let mut change = PreviewedChange::new(title, target(&group.id));
    change.needs(visit, Operation::Delete, group.resource());
    for (key, offset) in offsets {
        change.add(&format!("Offset in {key}"), &offset.to_string(), "none");
    }
    change
}

pub(crate) async fn whole_group(visit: &Visit, id: &str) -> Result<Response> {
    confirmation::only(&visit.form, &[])?;
    let group = find(visit, id).await?.ok_or_else(|| absent(id))?;

    let mut change = change_of(visit, "Delete group", &group, &stored_offsets(visit, &group).await?);
    change.add("Group", &group.state, "deleted");
    change.add_loss("The group will be deleted, with all of its committed offsets.".to_owned());
    if let Some(response) = change.review(visit)? {
        return Ok(response);
    }

    groups::delete(&visit.cluster, id).await?;
    Ok(visit.finish(DoneNotice::GROUP_DELETED, "/groups", json!({"id": id})))
}

async fn request_deletion(
    visit: &Visit,
    group: &GroupInfo,
    topic: &str,
    keys: &[TopicPartition],
) -> std::result::Result<(), Failure> {
    if !group.is_share() {
        return groups::delete_offsets(&visit.cluster, &group.id, keys).await?.into_values().collect();
    }

    for result in share::delete_offsets(&visit.cluster, &group.id, &[topic.to_owned()]).await? {
        check(result.error_code, result.error_message.as_deref())?;
    }
    Ok(())
}

pub(crate) async fn offsets(visit: &Visit, id: &str) -> Result<Response> {
    let form = &visit.form;
    confirmation::only(form, &["topic", "partition"])?;
    let topic = form.get("topic").ok_or_else(|| Error::invalid("topic: give the name of a topic."))?.trim();
    let partition: Option<i32> = form.number("partition")?;

    let group = find(visit, id).await?.ok_or_else(|| absent(id))?;
    visit.require(Operation::Describe, (ResourceType::Topic, topic))?;
    if group.is_share() && partition.is_some() {
        return Err(Error::invalid(
            "partition: the offsets of a share group can only be deleted for a whole topic.",
        ));
    }

    let mut offsets = stored_offsets(visit, &group).await?;
    offsets.retain(|key, _| {
        *key.topic == *topic && partition.is_none_or(|partition| partition == key.partition)
    });
    if offsets.is_empty() {
        return Err(Error::not_found("The group has no offset in this topic or partition."));
    }

    let mut change = change_of(visit, "Delete offsets", &group, &offsets);
    change.needs(visit, Operation::Read, (ResourceType::Topic, topic));
    change.add_loss(
        "These offsets will be deleted. Consumers then start where auto.offset.reset says, and may skip or repeat records."
            .to_owned(),
    );
    if let Some(response) = change.review(visit)? {
        return Ok(response);
    }

    let keys: Vec<TopicPartition> = offsets.into_keys().collect();
    if let Err(failure) = request_deletion(visit, &group, topic, &keys).await {
        if matches!(failure.code(), Some(ErrorCode::GroupSubscribedToTopic | ErrorCode::NonEmptyGroup)) {
            let message = format!("The group has members that may read {topic}. Stop its consumers first.");
            return Err(Error::new(StatusCode::CONFLICT, message));
        }
        return Err(failure.into());
    }
    Ok(visit.finish(
        DoneNotice::OFFSETS_DELETED,
        &group_path(id),
        json!({"id": id, "partitions": keys.len()}),
    ))
}

/// The forms below a group's page. `topics` are suggestions.
pub(super) fn cards(visit: &Visit, group: &GroupInfo, topics: &BTreeSet<&str>, has_members: bool) -> Html {
    if !visit.offers(Operation::Delete, group.resource()) {
        return html! {};
    }

    let path = group_path(&group.id);
    let offsets_form = html! {
        form.body.narrow method="post" action={ (path) "/delete-offsets" } {
            p.muted { "Deletes the offsets of a topic that the group no longer reads." }
            (preview_field())
            div.toolbar {
                label.grow { "Topic" input name="topic" list="topics" required autocomplete="off"; }
                @if !group.is_share() { label { "Partition" input type="number" name="partition" min="0" placeholder="All"; } }
                button.danger { "Delete offsets…" }
            }
            datalist #topics { @for topic in topics { option value=(topic) {} } }
        }
    };
    let group_form = html! {
        form.body method="post" action={ (path) "/delete" } {
            p.muted { "Deletes the group and its committed offsets." }
            (preview_field())
            div.actions { button.danger { "Delete group…" } }
        }
    };

    html! {
        div.columns {
            @if !topics.is_empty() { (ui::card("Delete offsets", &offsets_form)) }
            @if !has_members { (ui::card("Delete group", &group_form)) }
        }
    }
}
