//! Registers and deletes schemas, and sets compatibility levels. The registry checks the user's permissions.

use axum::http::StatusCode;
use axum::response::Response;
use maud::{Html, html};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Map, Value, json};

use super::{
    Version, built_in, compatibility, diff, diff_markup, permission_target, served, subjects_of, versions,
};
use crate::confirmation::{self, ChangeTarget, PreviewedChange, preview_field};
use crate::error::{Error, Result};
use crate::form::{FormData, pairs, subject_path, url};
use crate::ui;
use crate::ui::format::{clipped, some};
use crate::ui::layout::{DoneNotice, NavSection};
use crate::visit::Visit;
use klamm_registry::Level;
use klamm_registry_client::{Definition, Reference, RegistryClient, SchemaFormat};
use klamm_security::acl::Operation;

const REASONS_SHOWN: usize = 10;
const DELETED_SHOWN: usize = 20;
/// Value of `level` that makes a subject follow the registry's default.
const INHERITED: &str = "default";

fn registry(visit: &Visit) -> Result<RegistryClient> {
    served(visit).ok_or_else(|| {
        Error::not_found(
            "This node does not serve the built-in schema registry. Start klamm with --schema-registry.",
        )
    })
}

/// Refuses names that vanish from a URL's path, so that the request would be about something else.
fn check_subject(subject: &str) -> Result<()> {
    if matches!(subject, "" | "." | "..") {
        return Err(Error::invalid("subject: give a name, such as orders-value."));
    }
    Ok(())
}

/// `None` if the subject does not exist.
async fn latest_version(registry: &RegistryClient, subject: &str) -> Result<Option<Version>> {
    match Version::get(registry, subject, "latest").await {
        Err(error) if error.status == StatusCode::NOT_FOUND => Ok(None),
        result => result.map(Some),
    }
}

fn render_form(visit: &Visit, form: &FormData, status: StatusCode, failure: Option<&str>) -> Response {
    let types = SchemaFormat::ALL.map(|format| (format.name(), format.name()));
    let content = html! {
        (ui::heading(&[("/schemas", "Schemas")], "Register a schema", &html! {}))
        form.card.narrow method="post" action="/schemas" {
            div.body {
                (ui::failure(failure))
                (preview_field())
                div.toolbar {
                    label.grow { "Subject" input name="subject" value=(form.text("subject")) placeholder="orders-value" required autocomplete="off"; }
                    (ui::select(form, "schema_type", "Type", &types))
                }
                // A browser drops the first line break.
                label { "Schema" textarea name="schema" rows="16" required spellcheck="false" { "\n" (form.text("schema")) } }
                label {
                    "References, one NAME=SUBJECT:VERSION per line"
                    textarea name="references" rows="2" spellcheck="false" { (form.text("references")) }
                }
                div.actions { button.primary { "Check and preview" } a.button href="/schemas" { "Cancel" } }
            }
        }
    };
    visit.html(status, NavSection::Schemas, "Register a schema", &content)
}

/// The form, which starts with the subject's latest version.
pub(crate) async fn form(visit: &Visit) -> Result<Response> {
    visit.form.only(&["subject"])?;
    visit.require_form()?;
    let registry = registry(visit)?;

    let mut form = visit.form.clone();
    if let Some(subject) = visit.form.get("subject") {
        check_subject(subject)?;
        if let Some(latest) = latest_version(&registry, subject).await? {
            let references = latest
                .references
                .iter()
                .map(|reference| format!("{}={}:{}\n", reference.name, reference.subject, reference.version));
            form.set_default("references", references.collect());
            form.set_default("schema", latest.text());
            form.set_default("schema_type", latest.schema_type);
        }
    }
    Ok(render_form(visit, &form, StatusCode::OK, None))
}

fn parse_references(text: &str) -> Result<Vec<Reference>> {
    let mut references = Vec::new();
    for (name, target) in pairs(text) {
        // A subject with a context has colons too.
        let split = target.and_then(|target| target.trim().rsplit_once(':'));
        let Some((subject, Ok(version))) = split.map(|(subject, version)| (subject, version.parse())) else {
            return Err(Error::invalid(format!("references: expected NAME=SUBJECT:VERSION for {name:?}.")));
        };
        references.push(Reference { name: name.trim().to_owned(), subject: subject.to_owned(), version });
    }
    Ok(references)
}

#[derive(Deserialize)]
struct Verdict {
    is_compatible: bool,
    #[serde(default)]
    messages: Vec<String>,
}

/// The description in a message of the form `{errorType:'…', description:'…', additionalInfo:'…'}`. Other messages in
/// braces repeat the old schema and the settings.
fn reason(message: &str) -> Option<&str> {
    if !message.starts_with('{') {
        return Some(message);
    }
    let (_, rest) = message.split_once(", description:'")?;
    Some(rest.rsplit_once("', additionalInfo:")?.0)
}

async fn check_compatibility(
    registry: &RegistryClient,
    subject: &str,
    definition: &Definition,
) -> Result<()> {
    let path = ["compatibility", "subjects", subject, "versions"];
    let verdict: Verdict = registry.post(&path, &[("verbose", "true")], definition).await?;
    if verdict.is_compatible {
        return Ok(());
    }

    let mut message = "The schema is invalid or not compatible, and was not registered.".to_owned();
    for reason in verdict.messages.iter().filter_map(|message| reason(message)).take(REASONS_SHOWN) {
        message += &format!(" {}.", clipped(reason, 1_000).trim_end_matches('.'));
    }
    Err(Error::new(StatusCode::CONFLICT, message))
}

async fn request_registration(visit: &Visit) -> Result<Response> {
    let form = &visit.form;
    confirmation::only(form, &["subject", "schema_type", "schema", "references"])?;
    let registry = registry(visit)?;
    let subject = form.text("subject").trim();
    check_subject(subject)?;

    let schema_type = form.choice("schema_type", &SchemaFormat::ALL.map(SchemaFormat::name))?;
    let references = parse_references(form.text("references"))?;
    let definition = Definition {
        schema_type: Some(schema_type.to_owned()),
        references: Some(references.clone()),
        text: form.text("schema").to_owned(),
        ..Definition::default()
    };

    let latest = latest_version(&registry, subject).await?;
    let path = if latest.is_some() { subject_path(subject) } else { "/schemas".to_owned() };
    let mut change = PreviewedChange::new(
        "Register schema",
        ChangeTarget { kind: "subject", name: subject.to_owned(), path },
    );
    change.needs(visit, Operation::Write, permission_target(subject));

    let old = latest.as_ref().map_or("none".to_owned(), |latest| latest.version.to_string());
    let same: Option<Version> = registry.post(&["subjects", subject], &[], &definition).await.ok();
    if let Some(same) = same {
        change.add("Latest version", &old, &old);
        change.add_note(format!("The subject has this schema already, as version {}.", same.version));
    } else {
        check_compatibility(&registry, subject, &definition).await?;
        change.add("Latest version", &old, "this schema");
        change.add_note("The schema is valid, and passes the subject's compatibility check.".to_owned());

        let proposed = Version {
            schema_type: schema_type.to_owned(),
            references,
            schema: definition.text.clone(),
            ..Version::default()
        };
        let lines = visit.scan(async move {
            Ok(diff(&latest.map(|latest| latest.lines()).unwrap_or_default(), &proposed.lines()))
        });
        change.set_details(diff_markup(&lines.await?));
    }
    if let Some(response) = change.review(visit)? {
        return Ok(response);
    }

    let registered: Value = registry.post(&["subjects", subject, "versions"], &[], &definition).await?;
    let result = json!({"subject": subject, "id": registered["id"]});
    Ok(visit.finish(DoneNotice::SCHEMA_REGISTERED, &subject_path(subject), result))
}

pub(crate) async fn register(visit: &Visit) -> Result<Response> {
    match request_registration(visit).await {
        Err(error) if !visit.wants_json => {
            Ok(render_form(visit, &visit.form, error.status, Some(&error.message)))
        }
        result => result,
    }
}

fn version_list(versions: &[i32]) -> String {
    if versions.is_empty() { "none".to_owned() } else { some(versions.iter().rev(), 20) }
}

/// The given version or the latest one. Only a permanent deletion finds a soft-deleted one.
async fn find_deletable(
    registry: &RegistryClient,
    name: &str,
    version: Option<i32>,
    is_permanent: bool,
) -> Result<Version> {
    let requested_version = version.map_or("latest".to_owned(), |version| version.to_string());
    let absent = match Version::get(registry, name, &requested_version).await {
        Err(error) if is_permanent && error.status == StatusCode::NOT_FOUND => error,
        result => return result,
    };

    let all = versions(registry, name, true).await?;
    let number = version.or(all.last().copied()).ok_or(absent)?.to_string();
    Ok(registry.get(&["subjects", name, "versions", &number], &[("deleted", "true")]).await?)
}

async fn live_versions(registry: &RegistryClient, subject: &str) -> Result<Vec<i32>> {
    match versions(registry, subject, false).await {
        Err(error) if error.status == StatusCode::NOT_FOUND => Ok(Vec::new()),
        result => result,
    }
}

async fn soft_deleted_versions(registry: &RegistryClient, subject: &str, live: &[i32]) -> Result<Vec<i32>> {
    let mut deleted = versions(registry, subject, true).await?;
    deleted.retain(|number| live.binary_search(number).is_err());
    Ok(deleted)
}

pub(crate) async fn delete(visit: &Visit, name: &str) -> Result<Response> {
    let form = &visit.form;
    confirmation::only(form, &["version", "permanent"])?;
    let registry = registry(visit)?;
    check_subject(name)?;
    let is_permanent = form.choice("permanent", &["false", "true"])? == "true";
    let version: Option<i32> = form.number("version")?;

    // The name may be an alias of the subject that loses its schemas.
    let found = find_deletable(&registry, name, version, is_permanent).await?;
    let subject = found.subject.as_str();
    let version = version.map(|_| found.version);

    let old = live_versions(&registry, subject).await?;
    let mut new = old.clone();
    new.retain(|number| version.is_some_and(|deleted| deleted != *number));

    let has_live = new != old;

    let back = if old.is_empty() { "/schemas".to_owned() } else { subject_path(subject) };
    let title = if version.is_some() { "Delete version" } else { "Delete subject" };
    let mut change =
        PreviewedChange::new(title, ChangeTarget { kind: "subject", name: subject.to_owned(), path: back });
    change.needs(visit, Operation::Delete, permission_target(subject));
    change.depends_on(&found.id.to_string());
    change.add("Versions", &version_list(&old), &version_list(&new));
    if has_live {
        change.add_loss("Producers can no longer look up the deleted schemas in this subject.".to_owned());
    }
    if !is_permanent {
        change.add_note("This is a soft deletion: existing records can still be decoded.".to_owned());
    } else {
        change.add_loss("Records that were written with the deleted schemas can no longer be decoded, unless another subject has the same schema.".to_owned());
        let hidden = soft_deleted_versions(&registry, subject, &old).await?;
        let mut kept = hidden.clone();
        kept.retain(|number| version.is_some_and(|deleted| deleted != *number));
        if kept != hidden {
            change.add("Soft-deleted versions", &version_list(&hidden), &version_list(&kept));
        }
    }
    if let Some(response) = change.review(visit)? {
        return Ok(response);
    }

    let number = version.map(|version| version.to_string());
    let mut path = vec!["subjects", subject];
    if let Some(number) = &number {
        path.extend(["versions", number]);
    }
    if has_live {
        registry.delete::<IgnoredAny>(&path, &[]).await?;
    }
    if is_permanent {
        let purged = registry.delete::<IgnoredAny>(&path, &[("permanent", "true")]).await;
        let progress = if has_live { "Only the soft deletion has succeeded: " } else { "" };
        purged.map_err(|error| error.map(|text| format!("{progress}{text}")))?;
    }

    let next = if new.is_empty() { "/schemas".to_owned() } else { subject_path(subject) };
    Ok(visit.finish(DoneNotice::SCHEMA_DELETED, &next, json!({"subject": subject, "versions": new})))
}

/// The level of a subject that has none of its own.
async fn inherited_level(visit: &Visit, registry: &RegistryClient, subject: &str) -> String {
    let context = subject.strip_prefix(":.").and_then(|rest| rest.split_once(':'));
    let scope = context.map(|(context, _)| format!(":.{context}:")).unwrap_or_default();

    let mut level = None;
    if visit.may_on_cluster(Operation::DescribeConfigs) {
        level = compatibility(registry, &scope).await.ok();
    }
    level.unwrap_or_else(|| "the registry's default".to_owned())
}

/// Adds the effect of deleting a subject's configuration. Only a subject without any inherits its level.
async fn add_own_settings(
    change: &mut PreviewedChange,
    registry: &RegistryClient,
    subject: &str,
) -> Result<()> {
    let mut own: Map<String, Value> = match registry.get(&["config", subject], &[]).await {
        Err(klamm_registry_client::Error::NotFound(_)) => {
            return Err(Error::invalid("level: the subject follows the registry's default already."));
        }
        result => result?,
    };

    own.remove("compatibilityLevel");
    for (name, value) in &own {
        change.add(name, &value.to_string(), "not set");
        change.add_loss("The subject's other settings will be deleted too.".to_owned());
    }
    Ok(())
}

/// Sets the level of a subject, or with an empty name the registry's default.
pub(crate) async fn set_compatibility(visit: &Visit, name: &str) -> Result<Response> {
    confirmation::only(&visit.form, &["level"])?;
    let registry = registry(visit)?;
    let is_default = name.is_empty();
    let level = match visit.form.text("level") {
        INHERITED if !is_default => None,
        text => Some(text.parse::<Level>().map_err(|cause| Error::invalid(format!("level: {cause}")))?),
    };

    let mut subject = String::new();
    let mut page = "/schemas".to_owned();
    if !is_default {
        check_subject(name)?;
        // The registry would store a level for any name, also for an alias, where it has no effect.
        subject = Version::get(&registry, name, "latest").await?.subject;
        page = subject_path(&subject);
    }

    let old = compatibility(&registry, &subject).await?;
    let new = match level {
        Some(level) => level.name().to_owned(),
        None => inherited_level(visit, &registry, &subject).await,
    };
    let mut change = PreviewedChange::new(
        "Set compatibility",
        ChangeTarget { kind: "subject", name: subject.clone(), path: page.clone() },
    );
    change.needs(visit, Operation::AlterConfigs, permission_target(&subject));
    change.add(if is_default { "Default compatibility" } else { "Compatibility" }, &old, &new);
    change.add_note("The level applies to new versions. Existing ones are not checked again.".to_owned());
    if level.is_none() {
        add_own_settings(&mut change, &registry, &subject).await?;
    }
    if let Some(response) = change.review(visit)? {
        return Ok(response);
    }

    let path = ["config", subject.as_str()];
    match level {
        Some(level) => registry.put::<IgnoredAny>(&path, &json!({"compatibility": level.name()})).await?,
        None => registry.delete::<IgnoredAny>(&path, &[]).await?,
    };
    Ok(visit.finish(DoneNotice::COMPATIBILITY_SET, &page, json!({"subject": subject, "compatibility": new})))
}

/// True if the page offers an action on this subject, or with an empty name on the registry.
fn offers(visit: &Visit, operation: Operation, subject: &str) -> bool {
    served(visit).is_some() && visit.offers(operation, permission_target(subject))
}

pub(super) fn new_version_link(visit: &Visit, subject: &str) -> Html {
    html! {
        @if offers(visit, Operation::Write, subject) {
            a.button.primary href=(url("/new-schema", &[("subject", subject)])) { "New version" }
        }
    }
}

pub(super) fn compatibility_card(visit: &Visit, subject: &str, present: Option<&str>) -> Html {
    if !offers(visit, Operation::AlterConfigs, subject) {
        return html! {};
    }

    let form = html! {
        form.body.narrow method="post" action={ (subject_path(subject)) "/compatibility" } {
            (preview_field())
            div.toolbar {
                label {
                    "Level"
                    select name="level" {
                        @for level in Level::ALL.map(Level::name) { option selected[present == Some(level)] { (level) } }
                        @if !subject.is_empty() { option value=(INHERITED) { "The registry's default" } }
                    }
                }
                button { "Set compatibility…" }
            }
        }
    };
    ui::card(if subject.is_empty() { "Default compatibility" } else { "Compatibility" }, &form)
}

pub(super) fn deletion_card(visit: &Visit, subject: &str, version: i32) -> Html {
    if !offers(visit, Operation::Delete, subject) {
        return html! {};
    }

    let form = html! {
        form.body method="post" action={ (subject_path(subject)) "/delete" } {
            (preview_field())
            label.check { input type="checkbox" name="permanent" value="true"; "Permanently" }
            div.actions {
                button.danger name="version" value=(version) { "Delete version " (version) "…" }
                button.danger { "Delete subject…" }
            }
        }
    };
    ui::card("Delete", &form)
}

/// The form that leads to the permanent deletion of a soft-deleted subject or version.
fn purge_form(subject: &str, version: Option<i32>) -> Html {
    let what = version.map_or_else(|| clipped(subject, 300), |number| format!("version {number}"));
    html! {
        form method="post" action={ (subject_path(subject)) "/delete" } {
            (preview_field())
            (ui::hidden("permanent", "true"))
            @if let Some(number) = version { (ui::hidden("version", &number.to_string())) }
            button.small { "Delete " (what) " permanently…" }
        }
    }
}

fn purge_card(title: &str, forms: &[Html]) -> Html {
    if forms.is_empty() {
        return html! {};
    }

    let body = html! {
        div.body {
            @for form in forms.iter().take(DELETED_SHOWN) { (form) }
            @if forms.len() > DELETED_SHOWN { p.muted { "And " (forms.len() - DELETED_SHOWN) " more." } }
        }
    };
    ui::card(title, &body)
}

pub(super) async fn deleted_subjects_card(visit: &Visit) -> Html {
    let Some(registry) = built_in(visit).filter(|_| !visit.wants_json) else { return html! {} };
    let deleted = visit.or_warn("the soft-deleted subjects", subjects_of(&registry, true).await);

    let mut forms = Vec::new();
    for subject in deleted.unwrap_or_default() {
        if ui::passes_filter(visit, &[&subject]) && offers(visit, Operation::Delete, &subject) {
            forms.push(purge_form(&subject, None));
        }
    }
    purge_card("Soft-deleted subjects", &forms)
}

pub(super) async fn deleted_versions_card(visit: &Visit, subject: &str, live: &[i32]) -> Html {
    let is_offered = !visit.wants_json && offers(visit, Operation::Delete, subject);
    let Some(registry) = built_in(visit).filter(|_| is_offered) else { return html! {} };
    let deleted =
        visit.or_warn("the soft-deleted versions", soft_deleted_versions(&registry, subject, live).await);

    let mut forms = Vec::new();
    for version in deleted.unwrap_or_default() {
        forms.push(purge_form(subject, Some(version)));
    }
    purge_card("Soft-deleted versions", &forms)
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;

    #[test]
    fn a_reference_may_have_a_context() {
        let expected = Reference { name: "a.proto".to_owned(), subject: ":.shop:a".to_owned(), version: 2 };
        assert_eq!(parse_references("\na.proto = :.shop:a:2\n").unwrap(), [expected]);
        for wrong in ["a", "a=b", "a=b:c"] {
            assert!(parse_references(wrong).is_err(), "{wrong}");
        }
    }
}
