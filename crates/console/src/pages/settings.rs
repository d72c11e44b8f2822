//! What the settings of topics and brokers share: their table, the form for one of them, and its request.

use std::collections::BTreeMap;

use maud::{Html, html};

use crate::confirmation::{PreviewedChange, preview_field};
use crate::error::{Error, Result};
use crate::form::{FormData, url};
use crate::query::settings::{HIDDEN, SettingRow, SettingSource};
use crate::ui::format::{bytes, clipped, duration, some};
use crate::ui::{self, Tone};
use crate::visit::Visit;
use klamm_base::types::NodeId;
use klamm_config::key::{ConfigKey, ConfigType, UpdateMode, Valid};

const VALUE_CHARACTERS_MAX: usize = 500;
const RETENTION_TIMES: [&str; 5] = ["-1", "3600000", "86400000", "604800000", "2592000000"];

/// A request to set or reset one setting.
pub(crate) struct Edit<'a> {
    pub(crate) name: &'a str,
    /// `None` restores the default.
    pub(crate) value: Option<&'a str>,
}

impl<'a> Edit<'a> {
    pub(crate) fn parse(form: &'a FormData) -> Result<Self> {
        form.require_short()?;
        match (form.get("name"), form.get("reset"), form.text("value").trim()) {
            (Some(_), None, "") => {
                Err(Error::invalid("value: it is empty. To restore the default, reset the setting."))
            }
            (Some(name), None, value) => Ok(Self { name: name.trim(), value: Some(value) }),
            (None, Some(name), "") => Ok(Self { name, value: None }),
            _ => Err(Error::invalid("Give either name and value, or reset with the name of a setting.")),
        }
    }

    pub(crate) fn title(&self) -> &'static str {
        if self.value.is_some() { "Change setting" } else { "Reset setting" }
    }

    /// The edit as the admin client takes it.
    pub(crate) fn changes(&self) -> Vec<(String, Option<String>)> {
        vec![(self.name.to_owned(), self.value.map(str::to_owned))]
    }

    pub(crate) fn apply_to(&self, values: &mut BTreeMap<String, String>) {
        match self.value {
            Some(value) => values.insert(self.name.to_owned(), value.to_owned()),
            None => values.remove(self.name),
        };
    }
}

/// What a number stands for, if that is hard to read.
fn meaning(name: &str, value: &str) -> Option<String> {
    let number: i64 = value.parse().ok()?;
    if number == i64::MAX || (number == -1 && name.contains("retention.")) {
        return Some("no limit".to_owned());
    }

    match name.rsplit('.').next()? {
        "ms" if (60_000..1_000_000_000_000).contains(&number) => Some(duration(number)),
        "bytes" if number >= 100_000 => Some(bytes(number)),
        _ => None,
    }
}

pub(crate) fn value_text(name: &str, value: Option<&str>) -> String {
    match value {
        None => "not set".to_owned(),
        Some("") => "empty".to_owned(),
        Some(value) => match meaning(name, value) {
            Some(meaning) => format!("{value} ({meaning})"),
            None => value.to_owned(),
        },
    }
}

fn value_markup(name: &str, value: Option<&str>) -> Html {
    let Some(value) = value.filter(|value| !value.is_empty()) else {
        return html! { span.muted { (value_text(name, value)) } };
    };
    html! {
        code { (clipped(value, VALUE_CHARACTERS_MAX)) }
        @if let Some(meaning) = meaning(name, value) { " " span.muted.nowrap { "(" (meaning) ")" } }
    }
}

fn effective_markup(setting: &SettingRow) -> Html {
    if setting.is_sensitive {
        return html! { span.muted { (HIDDEN) } };
    }
    value_markup(&setting.name, setting.value.as_deref().or(setting.default.as_deref()))
}

/// The old and the new value of a setting on one node.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Transition {
    pub(crate) old: Option<String>,
    pub(crate) new: Option<String>,
}

/// Adds one row, or one for each group of nodes if their files differ.
pub(crate) fn add_transitions(change: &mut PreviewedChange, name: &str, by_node: Vec<(NodeId, Transition)>) {
    let mut grouped: BTreeMap<Transition, Vec<NodeId>> = BTreeMap::new();
    for (node, transition) in by_node {
        grouped.entry(transition).or_default().push(node);
    }

    for (Transition { old, new }, nodes) in &grouped {
        let what =
            if grouped.len() == 1 { name.to_owned() } else { format!("{name} on node {}", some(nodes, 10)) };
        change.add(&what, &value_text(name, old.as_deref()), &value_text(name, new.as_deref()));
    }
}

pub(crate) fn add_unknown_default(change: &mut PreviewedChange, nodes: &[NodeId]) {
    if !nodes.is_empty() {
        change.add_possible_loss(format!(
            "The default of node {} cannot be read, as the node is down or you lack DESCRIBE_CONFIGS on the cluster. \
             If its file has another default, this change may delete records.",
            some(nodes, 10)
        ));
    }
}

/// The settings of one topic or broker on their page.
pub(crate) struct Editor<'a> {
    pub(crate) visit: &'a Visit,
    /// Address of the page and of its action.
    pub(crate) path: &'a str,
    pub(crate) is_writable: bool,
    /// Finds the declaration of a key that can be changed at run time.
    pub(crate) key_of: fn(&str) -> Option<&'static ConfigKey>,
}

impl Editor<'_> {
    /// The button that removes a value, if it is stored for what the page shows.
    fn reset_form(&self, setting: &SettingRow, key: &ConfigKey) -> Html {
        let scope = match (setting.source, key.scope == UpdateMode::Resource) {
            (SettingSource::Topic, true) => None,
            (SettingSource::Broker, false) => Some("node"),
            (SettingSource::Cluster, false) => Some("cluster"),
            _ => return html! {},
        };
        html! {
            form method="post" action=(self.path) {
                (preview_field())
                @if let Some(scope) = scope { (ui::hidden("scope", scope)) }
                button.small name="reset" value=(setting.name) aria-label={ "Reset " (setting.name) } { "Reset" }
            }
        }
    }

    pub(crate) fn table(&self, settings: &[SettingRow]) -> Html {
        let rows = html! {
            @for setting @ SettingRow { name, default, source, .. } in settings {
                tr {
                    td.name.long { code { (name) } }
                    td.name { (effective_markup(setting)) }
                    td.name { (value_markup(name, default.as_deref())) }
                    td {
                        div.actions.source {
                            @if *source == SettingSource::Default { span.muted { (source.name()) } } @else { (ui::badge(Tone::Info, source.name())) }
                            @if let Some(key) = (self.key_of)(name).filter(|_| self.is_writable) {
                                (self.reset_form(setting, key))
                                a.button.small href=(url(self.path, &[("name", name)])) aria-label={ "Edit " (name) } { "Edit" }
                            }
                        }
                    }
                }
            }
        };
        ui::table("Settings", &["Name", "Effective value", "Default", "Source"], &rows)
    }

    /// Opens the form for any setting, also one that the table hides until it is set.
    pub(crate) fn chooser(&self, names: &[&str]) -> Html {
        html! {
            @if self.is_writable {
                form.body action=(self.path) {
                    div.toolbar {
                        input name="name" list="names" required autocomplete="off" aria-label="Name of a setting" placeholder="Name of a setting";
                        button { "Edit" }
                    }
                    datalist #names { @for name in names { option value=(name) {} } }
                }
            }
        }
    }

    /// The form for the setting that the parameter `name` selects.
    pub(crate) fn form(&self, settings: &[SettingRow]) -> Html {
        let form = &self.visit.form;
        let Some(name) = form.get("name").map(str::trim).filter(|_| self.is_writable) else {
            return html! {};
        };
        let Some(key) = (self.key_of)(name) else {
            let text = html! { code { (clipped(name, 100)) } " is unknown, or can only be set at startup." };
            return ui::callout(Tone::Warning, "This setting cannot be changed here", &text);
        };

        let setting = settings.iter().find(|setting| setting.name == name);
        let present = setting.and_then(|setting| setting.value.as_deref().or(setting.default.as_deref()));
        let value = form.get("value").or(present).or(key.default).filter(|_| !key.is_sensitive());

        html! {
            form.card.narrow method="post" action=(self.path) {
                h2.name { "Edit " (clipped(name, 200)) }
                div.body {
                    p.muted { (ui::prose(key.documentation)) }
                    @if let Some(reason) = key.idle { (ui::callout(Tone::Warning, "No effect in klamm", &ui::prose(reason))) }
                    @if let Some(setting) = setting {
                        dl.facts {
                            div { dt { "Effective value" } dd { (effective_markup(setting)) } }
                            div { dt { "Default" } dd { (value_markup(name, setting.default.as_deref())) } }
                            div { dt { "Source" } dd { (setting.source.name()) } }
                        }
                    }
                    (preview_field())
                    (ui::hidden("name", name))
                    div.toolbar {
                        (value_field(key, value.unwrap_or_default()))
                        (scope_field(form, key, setting))
                    }
                    div.actions { button.primary { "Preview" } a.button href=(self.path) { "Cancel" } }
                }
            }
        }
    }
}

fn choices(key: &ConfigKey) -> Vec<String> {
    if key.kind == ConfigType::Boolean {
        return vec!["true".to_owned(), "false".to_owned()];
    }
    let (Valid::OneOf(words) | Valid::ListOf(words)) = key.valid else { return Vec::new() };

    let mut choices: Vec<String> = words.iter().map(|word| (*word).to_owned()).collect();
    if key.kind == ConfigType::List {
        choices.push(words.join(","));
    }
    choices
}

fn value_field(key: &ConfigKey, value: &str) -> Html {
    let choices = choices(key);
    let suggestions: &[&str] =
        if matches!(key.name, "retention.ms" | "log.retention.ms") { &RETENTION_TIMES } else { &[] };

    html! {
        label.grow {
            "New value"
            @if choices.is_empty() {
                input type=(if key.is_sensitive() { "password" } else { "text" }) name="value" value=(value) list="values" required autocomplete="off";
            } @else {
                select name="value" {
                    @if !choices.iter().any(|choice| choice == value) { option selected { (value) } }
                    @for choice in &choices { option selected[choice == value] { (choice) } }
                }
            }
        }
        datalist #values { @for value in suggestions { option value=(value) label=[meaning(key.name, value)] {} } }
    }
}

fn scope_field(form: &FormData, key: &ConfigKey, setting: Option<&SettingRow>) -> Html {
    const ALL_NODES: (&str, &str) = ("cluster", "All nodes");
    const THIS_NODE: (&str, &str) = ("node", "This node");

    // A value for all nodes would not override the node's own.
    let has_own = setting.is_some_and(|setting| setting.source == SettingSource::Broker);
    match key.scope {
        UpdateMode::ClusterWide if has_own => ui::select(form, "scope", "Apply to", &[THIS_NODE, ALL_NODES]),
        UpdateMode::ClusterWide => ui::select(form, "scope", "Apply to", &[ALL_NODES, THIS_NODE]),
        UpdateMode::PerBroker => ui::select(form, "scope", "Apply to", &[THIS_NODE]),
        UpdateMode::ReadOnly | UpdateMode::Resource => html! {},
    }
}
