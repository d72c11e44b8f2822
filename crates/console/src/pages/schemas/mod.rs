//! `/schemas`: the subjects of the built-in registry, their versions, and the differences between those.

pub(crate) mod change;

use std::sync::Arc;
use std::time::Duration;

use axum::response::Response;
use futures_util::future::join_all;
use maud::{Html, html};
use serde::{Deserialize, Serialize};
use similar::{ChangeTag, TextDiff};

use crate::error::{Error, Result};
use crate::form::{subject_path, url};
use crate::records::draft::number_of;
use crate::ui::format::{UNKNOWN, clipped, number, optional};
use crate::ui::layout::NavSection;
use crate::ui::{self, Paging, json};
use crate::visit::Visit;
use klamm_registry::{Level, SchemaId};
use klamm_registry_client::{Reference, RegistryClient};
use klamm_security::acl::{CLUSTER, Operation, ResourceType};

/// Characters of a schema on its page.
const SHOWN_MAX: usize = 20_000;
const DIFF_LINES_MAX: usize = 500;
/// After this time a diff is completed more coarsely.
const DIFF_TIME: Duration = Duration::from_millis(200);
/// Versions that the page offers.
const VERSIONS_SHOWN: usize = 500;

/// An external registry has users of its own, so its subjects are not shown to the broker's.
fn built_in(visit: &Visit) -> Option<Arc<RegistryClient>> {
    visit.registry().filter(|_| visit.console.external_registry.is_none())
}

/// The registry in which the console may change schemas.
fn served(visit: &Visit) -> Option<RegistryClient> {
    visit
        .session
        .served_registry()
        .filter(|_| visit.console.external_registry.is_none())
        .map(RegistryClient::in_process)
}

/// The resource whose ACLs apply to a subject, or with an empty name to the registry.
fn permission_target(subject: &str) -> (ResourceType, &str) {
    if subject.is_empty() {
        return (ResourceType::Cluster, CLUSTER);
    }
    (ResourceType::Topic, klamm_registry_server::topic_of(subject))
}

/// The subjects of all contexts that the user may see.
pub(super) async fn subjects(visit: &Visit) -> Result<Vec<String>> {
    let Some(registry) = built_in(visit) else { return Ok(Vec::new()) };
    subjects_of(&registry, false).await
}

/// The live subjects, or the soft-deleted ones.
async fn subjects_of(registry: &RegistryClient, are_deleted: bool) -> Result<Vec<String>> {
    let deleted_only = if are_deleted { "true" } else { "false" };
    let mut subjects: Vec<String> = Vec::new();
    // The registry limits the size of a response.
    loop {
        let offset = subjects.len().to_string();
        let query = [("subjectPrefix", ":*:"), ("deletedOnly", deleted_only), ("offset", offset.as_str())];
        let page: Vec<String> = registry.get(&["subjects"], &query).await?;
        if page.is_empty() {
            return Ok(subjects);
        }
        subjects.extend(page);
    }
}

#[derive(Debug, Default, Deserialize, Serialize)]
struct Version {
    #[serde(default, skip_serializing)]
    subject: String,
    version: i32,
    id: i32,
    #[serde(rename(deserialize = "schemaType"), default = "avro")]
    schema_type: String,
    #[serde(default)]
    references: Vec<Reference>,
    schema: String,
}

fn avro() -> String {
    "AVRO".to_owned()
}

impl Version {
    async fn get(registry: &RegistryClient, subject: &str, version: &str) -> Result<Self> {
        Ok(registry.get(&["subjects", subject, "versions", version], &[]).await?)
    }

    fn is_json(&self) -> bool {
        self.schema_type != "PROTOBUF"
    }

    fn text(&self) -> String {
        if self.is_json() { json::indented(&self.schema) } else { self.schema.clone() }
    }

    /// The references and the schema, line by line.
    fn lines(&self) -> String {
        let references = self.references.iter().map(|reference| {
            format!("reference {}: {}, version {}\n", reference.name, reference.subject, reference.version)
        });
        format!("{}{}\n", references.collect::<String>(), self.text().trim_end())
    }
}

/// A subject's version numbers, in ascending order.
async fn versions(registry: &RegistryClient, subject: &str, with_deleted: bool) -> Result<Vec<i32>> {
    let mut versions: Vec<i32> = Vec::new();
    loop {
        let offset = versions.len().to_string();
        let query = [("offset", offset.as_str()), ("deleted", if with_deleted { "true" } else { "false" })];
        let page: Vec<i32> = registry.get(&["subjects", subject, "versions"], &query).await?;
        if page.is_empty() {
            return Ok(versions);
        }
        versions.extend(page);
    }
}

/// The level that applies to a subject or a context. The empty name is the default context.
async fn compatibility(registry: &RegistryClient, scope: &str) -> Result<String> {
    let config: Config = registry.get(&["config", scope], &[("defaultToGlobal", "true")]).await?;
    Ok(config.level)
}

/// The same, if the user may see it.
async fn visible_compatibility(visit: &Visit, registry: &RegistryClient, subject: &str) -> Option<String> {
    if !visit.session.may(Operation::DescribeConfigs, permission_target(subject)) {
        return None;
    }
    visit.or_warn("the compatibility level", compatibility(registry, subject).await)
}

#[derive(Serialize)]
struct SubjectRow {
    subject: String,
    /// Of the latest version.
    schema_type: Option<String>,
    version: Option<i32>,
    id: Option<i32>,
    /// `None` without the permission.
    compatibility: Option<String>,
}

#[derive(Serialize)]
struct SubjectListPage {
    subjects: Vec<SubjectRow>,
    default_compatibility: Option<String>,
    #[serde(flatten)]
    paging: Paging,
}

#[derive(Deserialize)]
struct Use {
    subject: String,
    version: i32,
}

/// Goes to a version with this id or GUID, in the given subject if that has one.
async fn find(visit: &Visit, id: &str) -> Result<Response> {
    visit.form.only(&["id", "subject"])?;
    let absent = || Error::not_found(format!("No subject that you may see has the schema {id:?}."));
    let registry = built_in(visit).ok_or_else(absent)?;
    let subject = visit.form.text("subject");
    let parsed =
        id.parse().map(SchemaId::Id).or_else(|_| id.parse().map(SchemaId::Guid)).map_err(|_| absent())?;
    let number = number_of(&registry, parsed).await?.to_string();

    let mut uses: Vec<Use> =
        registry.get(&["schemas", "ids", &number, "versions"], &[("subject", subject)]).await?;
    uses.retain(|usage| {
        visit
            .session
            .may(Operation::Describe, (ResourceType::Topic, klamm_registry_server::topic_of(&usage.subject)))
    });
    let usage = uses.iter().find(|usage| usage.subject == subject).or(uses.first()).ok_or_else(absent)?;

    let format = if visit.wants_json { "json" } else { "" };
    Ok(visit.root.redirect(&url(
        &subject_path(&usage.subject),
        &[("version", &usage.version.to_string()), ("format", format)],
    )))
}

async fn summary(visit: &Visit, registry: &RegistryClient, subject: String) -> SubjectRow {
    let latest = visit.or_warn("some versions", Version::get(registry, &subject, "latest").await);
    SubjectRow {
        version: latest.as_ref().map(|latest| latest.version),
        id: latest.as_ref().map(|latest| latest.id),
        schema_type: latest.map(|latest| latest.schema_type),
        compatibility: visible_compatibility(visit, registry, &subject).await,
        subject,
    }
}

pub(crate) async fn list(visit: &Visit) -> Result<Response> {
    if let Some(id) = visit.form.get("id") {
        return find(visit, id).await;
    }
    visit.form.only(&["q", "page"])?;
    let registry = built_in(visit);
    let mut names = subjects(visit).await?;
    names.retain(|name| ui::passes_filter(visit, &[name]));
    let paging = Paging::cut(visit, &mut names)?;

    let mut subjects = Vec::new();
    let mut default_compatibility = served(visit).map(|_| Level::default().name().to_owned());
    if let Some(registry) = &registry {
        subjects = join_all(names.into_iter().map(|subject| summary(visit, registry, subject))).await;
        default_compatibility = visible_compatibility(visit, registry, "").await;
    }

    let list = SubjectListPage { subjects, default_compatibility, paging };
    let is_served = served(visit).is_some();
    let deleted = change::deleted_subjects_card(visit).await;
    Ok(visit.page(NavSection::Schemas, "Schemas", &list, || {
        let rows = html! {
            @for summary in &list.subjects {
                tr {
                    td.name { a href=(subject_path(&summary.subject)) { (clipped(&summary.subject, 300)) } }
                    td { @if let Some(name) = &summary.schema_type { span.badge { (name) } } }
                    td.number { (optional(summary.version, number)) }
                    td.number { (optional(summary.id, |id| id.to_string())) }
                    td { (summary.compatibility.as_deref().unwrap_or(UNKNOWN)) }
                }
            }
        };

        html! {
            (ui::heading(&[], "Schemas", &html! {
                @if is_served && !visit.console.is_read_only { a.button.primary href="/new-schema" { "Register schema" } }
            }))
            @if registry.is_some() { (ui::filter(visit, "Filter by subject", &html! {})) }
            div.card {
                @if visit.console.external_registry.is_some() {
                    (ui::empty("An external registry is in use", "It decodes and encodes records. Its subjects are not listed, as it has permissions of its own."))
                } @else if paging.total == 0 && is_served {
                    (ui::empty("No schemas", "Register one, or give the registry's address to a serializer as `schema.registry.url`."))
                } @else if paging.total == 0 {
                    (ui::empty("No schemas", "Start klamm with `--schema-registry`, and give its address to a serializer as `schema.registry.url`."))
                } @else {
                    (ui::table("Subjects", &["Subject", "Type", "#Latest version", "#Schema id", "Compatibility"], &rows)) (paging.links(visit))
                }
            }
            (change::compatibility_card(visit, "", list.default_compatibility.as_deref()))
            (deleted)
        }
    }))
}

#[derive(Deserialize)]
struct Config {
    #[serde(rename = "compatibilityLevel")]
    level: String,
}

#[derive(Serialize)]
struct SubjectPage {
    subject: String,
    versions: Vec<i32>,
    compatibility: Option<String>,
    #[serde(flatten)]
    shown: Version,
    /// The version that `diff` starts from.
    compared_with: Option<i32>,
    /// Changed lines with their context, each after `+`, `-` or a space. `@` separates the parts.
    diff: Vec<String>,
}

fn diff(old: &str, new: &str) -> Vec<String> {
    let diff = TextDiff::configure().timeout(DIFF_TIME).diff_lines(old, new);
    let mut lines = Vec::new();
    for group in diff.grouped_ops(3) {
        lines.extend((!lines.is_empty()).then(|| "@".to_owned()));
        lines.extend(group.iter().flat_map(|operation| diff.iter_changes(operation)).map(|change| {
            let sign = match change.tag() {
                ChangeTag::Delete => '-',
                ChangeTag::Insert => '+',
                ChangeTag::Equal => ' ',
            };
            format!("{sign}{}", change.value().trim_end_matches('\n'))
        }));
    }
    lines
}

fn diff_markup(diff: &[String]) -> Html {
    html! {
        pre.code.diff {
            @for line in diff.iter().take(DIFF_LINES_MAX).map(|line| clipped(line, 300)) {
                @if line.starts_with('+') { ins { (line) } } @else if line.starts_with('-') { del { (line) } }
                @else if line == "@" { span.muted { "…" } } @else { span { (line) } }
            }
            @if diff.len() > DIFF_LINES_MAX { span.muted { "…" } }
        }
    }
}

pub(crate) async fn subject(visit: &Visit, subject: &str) -> Result<Response> {
    visit.form.only(&["version", "compare"])?;
    let registry =
        built_in(visit).ok_or_else(|| Error::not_found("The built-in schema registry has no schemas."))?;
    visit.require(Operation::Describe, permission_target(subject))?;
    let versions = versions(&registry, subject, false).await?;

    let requested_version =
        visit.form.number::<i32>("version")?.map_or("latest".to_owned(), |version| version.to_string());
    let selected = Version::get(&registry, subject, &requested_version).await?;

    let previous = versions.iter().copied().filter(|version| *version < selected.version).max();
    let compared_with = visit.form.number("compare")?.or(previous);
    let mut changes = Vec::new();
    if let Some(version) = compared_with {
        let old = Version::get(&registry, subject, &version.to_string()).await?.lines();
        let new = selected.lines();
        changes = visit.scan(async move { Ok(diff(&old, &new)) }).await?;
    }

    let compatibility = visible_compatibility(visit, &registry, subject).await;
    let page = SubjectPage {
        subject: subject.to_owned(),
        versions,
        compatibility,
        shown: selected,
        compared_with,
        diff: changes,
    };
    let deleted = change::deleted_versions_card(visit, subject, &page.versions).await;
    Ok(visit.page(NavSection::Schemas, subject, &page, || html! { (render(visit, &page)) (deleted) }))
}

fn render(visit: &Visit, page: &SubjectPage) -> Html {
    let SubjectPage { subject, versions, shown, diff, .. } = page;
    let choice = |name: &str, label: &str, selected: Option<i32>| {
        html! {
            label {
                (label)
                select name=(name) {
                    @if name == "compare" { option value="" { "The version before" } }
                    @for version in versions.iter().rev().take(VERSIONS_SHOWN) { option selected[Some(*version) == selected] { (version) } }
                }
            }
        }
    };
    let text = clipped(&shown.schema, SHOWN_MAX);

    html! {
        (ui::heading(&[("/schemas", "Schemas")], &clipped(subject, 300), &change::new_version_link(visit, subject)))
        (ui::stats(&[
            ("Type", html! { (shown.schema_type) }),
            ("Version", html! { (shown.version) }),
            ("Schema id", html! { (shown.id) }),
            ("Versions", html! { (number(versions.len())) }),
            ("Compatibility", html! { (optional(page.compatibility.clone(), |level| level)) }),
        ]))
        @if versions.len() > 1 {
            form.toolbar.narrow action=(visit.path) {
                (choice("version", "Version", Some(shown.version)))
                (choice("compare", "Compare with", visit.form.get("compare").and(page.compared_with)))
                button { "Show" }
            }
        }
        @if let Some(version) = page.compared_with {
            (ui::card(&format!("Changes from version {version} to {}", shown.version), &html! {
                div.body {
                    @if diff.is_empty() { p.muted { "The text and the references are the same." } } @else {
                        (diff_markup(diff))
                        @if diff.len() > DIFF_LINES_MAX { p.muted { "The JSON of this page has all changes." } }
                    }
                }
            }))
        }
        (ui::card("Schema", &html! {
            div.body {
                @for reference in &shown.references {
                    p {
                        "Imports " code { (reference.name) } " from "
                        a href=(url(&subject_path(&reference.subject), &[("version", &reference.version.to_string())])) { (reference.subject) ", version " (reference.version) }
                    }
                }
                pre.code.json { @if shown.is_json() { (json::highlighted(&text)) } @else { (text) } }
                @if text != shown.schema { p.muted { "The JSON of this page has the whole schema." } }
            }
        }))
        div.columns {
            (change::compatibility_card(visit, subject, page.compatibility.as_deref()))
            (change::deletion_card(visit, subject, shown.version))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_diff_has_the_changes_with_their_context() {
        let old = "a\n1\n2\n3\n4\n5\n6\n7\nz\n";
        let expected = ["-a", "+b", " 1", " 2", " 3", "@", " 5", " 6", " 7", "-z"];
        assert_eq!(diff(old, "b\n1\n2\n3\n4\n5\n6\n7\n"), expected);
        assert!(diff(old, old).is_empty());
    }
}
