//! A topic's settings, and the actions that change them or add partitions.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::response::Response;
use maud::{Html, html};
use serde::Serialize;
use serde_json::json;

use super::{changeable, delete, frame, load, settle};
use crate::confirmation::{self, ChangeTarget, PreviewedChange, preview_field};
use crate::deletion;
use crate::error::{Error, Result};
use crate::form::topic_path;
use crate::pages::settings::{Edit, Editor, Transition, add_transitions, add_unknown_default, value_text};
use crate::query::settings::{self, SettingRow, SettingSource};
use crate::query::topics::TopicDetails;
use crate::query::wait_until;
use crate::ui;
use crate::ui::format::{count, number};
use crate::ui::layout::{DoneNotice, NavSection};
use crate::visit::Visit;
use klamm_base::types::NodeId;
use klamm_client::admin;
use klamm_client::admin::configs::{self, ConfigResourceKind};
use klamm_config::key::find;
use klamm_config::topic::{TOPIC_KEYS, broker_synonyms};
use klamm_config::{BrokerConfig, TopicConfig};
use klamm_security::acl::{Operation, ResourceType};

#[derive(Serialize)]
struct TopicSettingsPage {
    /// `None` without the permission.
    settings: Option<Vec<SettingRow>>,
}

fn path_of(topic: &str) -> String {
    format!("{}/settings", topic_path(topic))
}

pub(super) fn target(topic: &str) -> ChangeTarget {
    ChangeTarget { kind: "topic", name: topic.to_owned(), path: path_of(topic) }
}

/// `None` without the permission.
async fn describe(visit: &Visit, topic: &str) -> Result<Option<Vec<SettingRow>>> {
    if !visit.session.may(Operation::DescribeConfigs, (ResourceType::Topic, topic)) {
        return Ok(None);
    }
    settings::of_topic(visit, topic).await.map(Some)
}

fn own_values(settings: &[SettingRow]) -> BTreeMap<String, String> {
    let own = settings.iter().filter(|setting| setting.source == SettingSource::Topic);
    own.filter_map(|setting| Some((setting.name.clone(), setting.value.clone()?))).collect()
}

async fn show(visit: &Visit, name: &str, failure: Option<Error>) -> Result<Response> {
    let topic = load(visit, name).await?;
    let data = TopicSettingsPage { settings: describe(visit, name).await? };
    let settings = data.settings.as_deref();

    Ok(match failure {
        None => visit.page(NavSection::Topics, name, &data, || render(visit, &topic, settings, None)),
        Some(error) => visit.html(
            error.status,
            NavSection::Topics,
            name,
            &render(visit, &topic, settings, Some(&error.message)),
        ),
    })
}

pub(crate) async fn page(visit: &Visit, name: &str) -> Result<Response> {
    visit.form.only(&["name"])?;
    show(visit, name, None).await
}

/// Shows the error of an action above the forms.
pub(super) async fn conclude(visit: &Visit, name: &str, result: Result<Response>) -> Result<Response> {
    match result {
        Err(error) if !visit.wants_json => show(visit, name, Some(error)).await,
        result => result,
    }
}

/// The configurations from which topics inherit. Each node applies its own.
struct Defaults {
    by_node: BTreeMap<NodeId, Arc<BrokerConfig>>,
    unknown_nodes: Vec<NodeId>,
}

async fn defaults(visit: &Visit, key: &str) -> Result<Defaults> {
    let mut by_node = BTreeMap::from([(visit.console.node.id, visit.session.node_config())]);
    let mut unknown_nodes = Vec::new();
    if !deletion::is_affected_by(key) {
        return Ok(Defaults { by_node, unknown_nodes });
    }

    for (node, layers) in settings::layers_of_all(visit).await? {
        if node == visit.console.node.id {
            continue;
        }
        match layers {
            Some(layers) => _ = by_node.insert(node, Arc::new(settings::config_of(&layers)?)),
            None => unknown_nodes.push(node),
        }
    }
    Ok(Defaults { by_node, unknown_nodes })
}

async fn effect_of(visit: &Visit, topic: &str, edit: &Edit<'_>) -> Result<PreviewedChange> {
    let name = edit.name;
    let mut change = PreviewedChange::new(edit.title(), target(topic));
    change.exempt_scripts();

    let Some(described) = describe(visit, topic).await? else {
        change.add(name, "unknown", &value_text(name, edit.value));
        if deletion::is_affected_by(name) {
            change.add_loss(
                "This setting can delete records, and you may not see its present value.".to_owned(),
            );
        }
        return Ok(change);
    };
    // A broker accepts the reset of any name.
    if edit.value.is_none() && described.iter().all(|setting| setting.name != name) {
        return Err(Error::invalid(format!("reset: a topic has no setting {name:?}.")));
    }

    let old = own_values(&described);
    let mut new = old.clone();
    edit.apply_to(&mut new);

    let defaults = defaults(visit, name).await?;
    let mut transitions = Vec::new();
    for (node, broker) in &defaults.by_node {
        let default = settings::topic_default(broker, name);
        let transition = Transition {
            old: old.get(name).or(default.as_ref()).cloned(),
            new: new.get(name).or(default.as_ref()).cloned(),
        };
        transitions.push((*node, transition));

        for loss in
            deletion::of_topic(&TopicConfig::resolve(&old, broker), &TopicConfig::resolve(&new, broker))
        {
            change.add_loss(loss);
        }
    }
    add_transitions(&mut change, name, transitions);

    if edit.value.is_none() && old.contains_key(name) && !broker_synonyms(name).is_empty() {
        change.add_note("The topic will follow the brokers' default, also when that changes.".to_owned());
        add_unknown_default(&mut change, &defaults.unknown_nodes);
    }
    Ok(change)
}

async fn request_edit(visit: &Visit, topic: &str) -> Result<Response> {
    confirmation::only(&visit.form, &["name", "value", "reset"])?;
    let edit = Edit::parse(&visit.form)?;
    let changes = edit.changes();

    configs::validate(&visit.cluster, ConfigResourceKind::Topic, topic, &changes).await?;
    if let Some(response) = effect_of(visit, topic, &edit).await?.review(visit)? {
        return Ok(response);
    }
    configs::alter(&visit.cluster, ConfigResourceKind::Topic, topic, &changes).await?;

    wait_until(|| async {
        let Ok(Some(settings)) = describe(visit, topic).await else { return true };
        own_values(&settings).get(edit.name).map(String::as_str) == edit.value
    })
    .await;
    Ok(visit.finish(DoneNotice::SETTING_CHANGED, &path_of(topic), json!({"name": topic})))
}

pub(crate) async fn alter(visit: &Visit, topic: &str) -> Result<Response> {
    conclude(visit, topic, request_edit(visit, topic).await).await
}

async fn request_partitions(visit: &Visit, name: &str) -> Result<Response> {
    confirmation::only(&visit.form, &["count"])?;
    let topic = changeable(visit, name).await?;
    let count: i32 = visit
        .form
        .number("count")?
        .ok_or_else(|| Error::invalid("count: give the new number of partitions."))?;

    let mut change = PreviewedChange::new("Add partitions", target(name));
    change.needs(visit, Operation::Alter, topic.resource());
    change.add("Partitions", &number(topic.partitions.len()), &number(count));
    change.add_note(
        "New records of a key may go to another partition. Partitions cannot be removed.".to_owned(),
    );
    if let Some(response) = change.review(visit)? {
        return Ok(response);
    }

    admin::topics::add_partitions(&visit.cluster, count, [(name, None)]).await?;
    settle(visit, name, |topic| {
        topic.is_none_or(|topic| i32::try_from(topic.partitions.len()).is_ok_and(|has| has >= count))
    })
    .await;
    Ok(visit.finish(
        DoneNotice::PARTITIONS_ADDED,
        &format!("{}/partitions", topic_path(name)),
        json!({"name": name}),
    ))
}

pub(crate) async fn add_partitions(visit: &Visit, name: &str) -> Result<Response> {
    conclude(visit, name, request_partitions(visit, name).await).await
}

fn partitions_card(topic: &TopicDetails) -> Html {
    let form = html! {
        form.body method="post" action={ (topic_path(&topic.name)) "/partitions" } {
            p.muted { "The topic has " (count(topic.partitions.len(), "partition")) "." }
            (preview_field())
            div.toolbar {
                label { "New number of partitions" input type="number" name="count" min=(topic.partitions.len() + 1) required; }
                button { "Add partitions…" }
            }
        }
    };
    ui::card("Add partitions", &form)
}

fn render(
    visit: &Visit,
    topic: &TopicDetails,
    settings: Option<&[SettingRow]>,
    failure: Option<&str>,
) -> Html {
    let path = path_of(&topic.name);
    let editor = Editor {
        visit,
        path: &path,
        is_writable: visit.offers(Operation::AlterConfigs, topic.resource()),
        key_of: |name| find(TOPIC_KEYS, name),
    };
    let names: Vec<&str> = TOPIC_KEYS.iter().map(|key| key.name).collect();

    html! {
        (frame(visit, topic, "Settings"))
        (ui::failure(failure))
        (editor.form(settings.unwrap_or_default()))
        section.card {
            h2 { "Settings" }
            (editor.chooser(&names))
            @match settings {
                Some(settings) => (editor.table(settings)),
                None => (ui::empty("No permission", "You need DESCRIBE_CONFIGS on this topic to see its settings.")),
            }
        }
        @if !topic.is_internal {
            div.columns {
                @if visit.offers(Operation::Alter, topic.resource()) { (partitions_card(topic)) }
                @if visit.offers(Operation::Delete, topic.resource()) { (delete::topic_cards(topic)) }
            }
        }
    }
}
