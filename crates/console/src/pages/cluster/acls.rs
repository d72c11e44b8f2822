//! `/cluster/acls`: the list of ACLs, their creation and their deletion.

use std::net::IpAddr;

use axum::http::StatusCode;
use axum::response::Response;
use maud::{Html, html};
use serde::Serialize;
use serde_json::json;

use super::{THE_CLUSTER, list};
use crate::confirmation::{self, ChangeTarget, PreviewedChange, preview_field};
use crate::error::{Error, Result};
use crate::form::{FormData, url};
use crate::query::wait_until;
use crate::ui::format::clipped;
use crate::ui::layout::{DoneNotice, NavSection};
use crate::ui::{self, Tone};
use crate::visit::Visit;
use klamm_base::types::invalid_topic_name;
use klamm_client::admin::access::{self, AclPreset};
use klamm_client::admin::users::Users;
use klamm_security::acl::{
    AclParts, CLUSTER, Operation, PatternType, Permission, ResourceType, WILDCARD, is_network,
};
use klamm_security::principal::Principal;

const PATH: &str = "/cluster/acls";
const FORM_PATH: &str = "/cluster/acls/new";
const PRESETS: [(&str, &str); 3] =
    [("producer", "Producer"), ("consumer", "Consumer"), ("custom", "Single ACL")];
/// The parameters that name one ACL.
const FIELDS: [&str; 7] =
    ["principal", "resource_type", "resource_name", "pattern_type", "operation", "permission", "host"];

#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize)]
struct AclRow {
    principal: String,
    resource_type: &'static str,
    resource_name: String,
    pattern_type: &'static str,
    operation: &'static str,
    permission: &'static str,
    host: String,
}

impl AclRow {
    fn of(parts: &AclParts) -> Self {
        Self {
            principal: parts.principal.clone(),
            resource_type: parts.resource_type.name(),
            resource_name: parts.resource.clone(),
            pattern_type: parts.pattern_type.name(),
            operation: parts.operation.name(),
            permission: parts.permission.name(),
            host: parts.host.clone(),
        }
    }

    /// The values of [`FIELDS`].
    fn values(&self) -> [&str; 7] {
        [
            &self.principal,
            self.resource_type,
            &self.resource_name,
            self.pattern_type,
            self.operation,
            self.permission,
            &self.host,
        ]
    }

    fn is_prefixed(&self) -> bool {
        self.pattern_type == PatternType::Prefixed.name()
    }

    fn text(&self) -> String {
        let Self { principal, resource_type, resource_name, operation, permission, host, .. } = self;
        let prefix = if self.is_prefixed() { "prefix " } else { "" };
        let from = if host == WILDCARD { String::new() } else { format!(" from {host}") };
        format!("{permission} {principal} {operation} on {resource_type} {prefix}{resource_name}{from}")
    }
}

/// All ACLs, sorted; `None` without an authorizer.
async fn load(visit: &Visit) -> Result<Option<Vec<AclRow>>> {
    let Some(resources) = access::all_acls(&visit.cluster).await? else { return Ok(None) };

    let mut acls = Vec::new();
    for resource in &resources {
        for acl in &resource.acls {
            acls.push(AclRow {
                principal: acl.principal.to_string(),
                resource_type: ResourceType::from_code(resource.resource_type)
                    .map_or("UNKNOWN", ResourceType::name),
                resource_name: resource.resource_name.to_string(),
                pattern_type: PatternType::from_code(resource.pattern_type)
                    .map_or("UNKNOWN", PatternType::name),
                operation: Operation::from_code(acl.operation).map_or("UNKNOWN", Operation::name),
                permission: Permission::from_code(acl.permission_type).map_or("UNKNOWN", Permission::name),
                host: acl.host.to_string(),
            });
        }
    }
    acls.sort_unstable();
    Ok(Some(acls))
}

async fn load_enforced(visit: &Visit) -> Result<Vec<AclRow>> {
    let acls = load(visit).await?;
    acls.ok_or_else(|| {
        Error::invalid("The cluster has no authorizer. Start klamm with --allow to enforce ACLs.")
    })
}

fn table(acls: &[AclRow], is_writable: bool) -> Html {
    let rows = html! {
        @for acl in acls {
            tr {
                td.name { (clipped(&acl.principal, 150)) }
                td { (ui::badge(if acl.permission == "ALLOW" { Tone::Good } else { Tone::Bad }, acl.permission)) }
                td { (acl.operation) }
                td { (acl.resource_type) }
                td.name { code { (clipped(&acl.resource_name, 250)) } @if acl.is_prefixed() { " " span.badge { "prefix" } } }
                td {
                    div.actions.source {
                        span { (clipped(&acl.host, 60)) }
                        @if is_writable {
                            form method="post" action={ (PATH) "/delete" } {
                                (preview_field())
                                @for (name, value) in FIELDS.into_iter().zip(acl.values()) { (ui::hidden(name, value)) }
                                button.small aria-label={ "Delete " (clipped(&acl.text(), 500)) } { "Delete" }
                            }
                        }
                    }
                }
            }
        }
    };
    ui::table("ACLs", &["Principal", "Permission", "Operation", "Resource type", "Resource", "Host"], &rows)
}

pub(crate) async fn page(visit: &Visit) -> Result<Response> {
    visit.form.only(&["q", "page"])?;
    visit.require(Operation::Describe, THE_CLUSTER)?;

    let acls = load(visit).await?;
    let has_authorizer = acls.is_some();
    let mut acls = acls.unwrap_or_default();
    acls.retain(|acl| ui::passes_filter(visit, &[&acl.principal, &acl.resource_name]));

    let is_writable = has_authorizer && visit.offers(Operation::Alter, THE_CLUSTER);
    list(visit, "ACLs", acls, |acls, paging| {
        html! {
            @if has_authorizer {
                div.heading {
                    (ui::filter(visit, "Filter by principal or resource", &html! {}))
                    @if is_writable { a.button.primary href=(FORM_PATH) { "Create ACLs" } }
                }
            }
            div.card {
                @if !has_authorizer {
                    (ui::empty("No authorizer", "Every client may do everything. Start klamm with `--allow` to enforce ACLs."))
                } @else if paging.total == 0 {
                    (ui::empty("No ACLs", "Super users need none."))
                } @else {
                    (table(acls, is_writable)) (paging.links(visit))
                }
            }
        }
    })
}

fn preset(form: &FormData) -> Result<&'static str> {
    form.choice("preset", &PRESETS.map(|(name, _)| name))
}

fn options<T: Copy>(all: &[T], name: fn(T) -> &'static str) -> Vec<(&'static str, &'static str)> {
    all.iter().map(|item| (name(*item), name(*item))).collect()
}

fn render_form(visit: &Visit, preset: &str, status: StatusCode, failure: Option<&str>) -> Response {
    let form = &visit.form;
    let tabs = PRESETS.map(|(name, label)| (url(FORM_PATH, &[("preset", name)]), label));
    let current = PRESETS.iter().find(|(name, _)| *name == preset).map_or("", |(_, label)| label);

    let content = html! {
        (ui::heading(&[("/cluster", "Cluster"), (PATH, "ACLs")], "Create ACLs", &html! {}))
        (ui::tabs(current, &tabs))
        form.card.narrow method="post" action=(PATH) {
            div.body {
                (ui::failure(failure))
                (preview_field())
                (ui::hidden("preset", preset))
                div.toolbar {
                    (ui::field(form, "principal", "Principal", "User:alice"))
                    (ui::field(form, "host", "IP address or network", "Any"))
                }
                @if preset == "custom" {
                    div.toolbar {
                        (ui::select(form, "permission", "Permission", &options(&[Permission::Allow, Permission::Deny], Permission::name)))
                        (ui::select(form, "operation", "Operation", &options(Operation::ALL, Operation::name)))
                        (ui::select(form, "resource_type", "Resource type", &options(ResourceType::ALL, ResourceType::name)))
                    }
                }
                div.toolbar {
                    @if preset == "custom" {
                        (ui::field(form, "resource_name", "Resource", "None for the cluster"))
                    } @else {
                        (ui::field(form, "topic", "Topic", ""))
                    }
                    @if preset == "producer" { (ui::field(form, "transactional_id", "Transactional id", "None")) }
                    @if preset == "consumer" { (ui::field(form, "group", "Group", "")) }
                    (ui::select(form, "pattern_type", "Match", &[("LITERAL", "The whole name"), ("PREFIXED", "A prefix")]))
                }
                small { "The whole name * stands for all resources, and User:* for all users." }
                div.actions { button.primary { "Preview" } a.button href=(PATH) { "Cancel" } }
            }
        }
    };
    visit.html(status, NavSection::Cluster, "Create ACLs", &content)
}

pub(crate) async fn form(visit: &Visit) -> Result<Response> {
    visit.form.only(&["preset"])?;
    visit.require_form()?;
    visit.require(Operation::Alter, THE_CLUSTER)?;
    Ok(render_form(visit, preset(&visit.form)?, StatusCode::OK, None))
}

/// The item whose name a parameter has.
fn named<T: Copy>(form: &FormData, parameter: &str, all: &[T], name: fn(T) -> &'static str) -> Result<T> {
    all.iter().copied().find(|item| name(*item) == form.text(parameter)).ok_or_else(|| {
        let names: Vec<&str> = all.iter().copied().map(name).collect();
        Error::invalid(format!("{parameter}: expected one of {}.", names.join(", ")))
    })
}

/// An ACL that allows an operation to the form's principal. Refuses those that a broker stores, but never applies.
fn allowing(form: &FormData, kind: ResourceType, parameter: &str, operation: Operation) -> Result<AclParts> {
    let principal = form.text("principal").trim();
    if Principal::parse(principal).is_none_or(|parsed| parsed.name().is_empty()) {
        return Err(Error::invalid("principal: give a type and a name, such as User:alice."));
    }

    let host = form.get("host").map_or(WILDCARD, str::trim);
    if host != WILDCARD && host.parse::<IpAddr>().is_err() && !is_network(host) {
        return Err(Error::invalid("host: give an IP address, a network such as 10.0.0.0/8, or nothing."));
    }

    let pattern_type = match form.get("pattern_type") {
        Some(_) => named(form, "pattern_type", PatternType::ALL, PatternType::name)?,
        None => PatternType::Literal,
    };
    let resource = match (kind, form.text(parameter).trim()) {
        (ResourceType::Cluster, "" | CLUSTER) => CLUSTER,
        (ResourceType::Cluster, _) => {
            return Err(Error::invalid(format!("{parameter}: leave it empty for the cluster.")));
        }
        (_, "") => return Err(Error::invalid(format!("{parameter}: give a name, or * for all."))),
        (_, name) => name,
    };
    let is_wildcard = resource == WILDCARD && pattern_type == PatternType::Literal;
    if !is_wildcard && (resource == WILDCARD || (kind == ResourceType::Topic && resource.contains(WILDCARD)))
    {
        return Err(Error::invalid(format!(
            "{parameter}: * works only as the whole name. Write a prefix without it."
        )));
    }

    // Topics can start with `.` or `..`, although they cannot have those names.
    let is_dotted_prefix = pattern_type == PatternType::Prefixed && matches!(resource, "." | "..");
    if kind == ResourceType::Topic
        && !is_wildcard
        && !is_dotted_prefix
        && invalid_topic_name(resource).is_some()
    {
        return Err(Error::invalid(format!(
            "{parameter}: no topic can match {resource:?}. Give one name, of ASCII letters, digits, '.', '_' and '-'."
        )));
    }

    if operation != Operation::All && !kind.operations().contains(&operation) {
        return Err(Error::invalid(format!("operation: {operation} is not an operation on {kind}.")));
    }

    Ok(AclParts {
        resource_type: kind,
        pattern_type,
        resource: resource.to_owned(),
        principal: principal.to_owned(),
        host: host.to_owned(),
        operation,
        permission: Permission::Allow,
    })
}

/// The ACLs that a request asks for.
fn requested(form: &FormData) -> Result<Vec<AclParts>> {
    const SHARED: [&str; 5] = ["preset", "principal", "host", "pattern_type", "topic"];
    form.require_short()?;

    let (role, kind, parameter) = match preset(form)? {
        "producer" => (AclPreset::Producer, ResourceType::TransactionalId, "transactional_id"),
        "consumer" => (AclPreset::Consumer, ResourceType::Group, "group"),
        _ => {
            confirmation::only(form, &[&FIELDS[..], &["preset"]].concat())?;
            let kind = named(form, "resource_type", ResourceType::ALL, ResourceType::name)?;
            let operation = named(form, "operation", Operation::ALL, Operation::name)?;
            let permission = named(form, "permission", Permission::ALL, Permission::name)?;
            return Ok(vec![AclParts { permission, ..allowing(form, kind, "resource_name", operation)? }]);
        }
    };
    confirmation::only(form, &[&SHARED[..], &[parameter]].concat())?;

    let mut resources = vec![(ResourceType::Topic, "topic")];
    if role == AclPreset::Consumer || form.get(parameter).is_some() {
        resources.push((kind, parameter));
    }

    let mut acls = Vec::new();
    for (kind, parameter) in resources {
        for operation in role.operations(kind) {
            acls.push(allowing(form, kind, parameter, *operation)?);
        }
    }
    Ok(acls)
}

/// Shows the effect of adding and removing ACLs, and makes the change once it is confirmed.
async fn change_acls(visit: &Visit, added: &[AclParts], removed: &[AclParts]) -> Result<Response> {
    let existing = load_enforced(visit).await?;

    let title = if removed.is_empty() { "Create ACLs" } else { "Delete ACL" };
    let principal = visit.form.text("principal").trim();
    let mut change = PreviewedChange::new(
        title,
        ChangeTarget { kind: "principal", name: principal.to_owned(), path: PATH.to_owned() },
    );
    change.needs(visit, Operation::Alter, THE_CLUSTER);

    for acl in added.iter().map(AclRow::of) {
        change.add(&acl.text(), if existing.contains(&acl) { "exists" } else { "none" }, "exists");
    }
    for acl in removed.iter().map(AclRow::of) {
        if !existing.contains(&acl) {
            return Err(Error::not_found(format!("There is no ACL {}.", acl.text())));
        }
        change.add(&acl.text(), "exists", "deleted");
    }

    if let Some(authorization) = visit.session.authorization() {
        for loss in authorization.losses(added, removed) {
            change.add_loss(loss);
        }
    }
    if !added.is_empty() {
        let users = Users::of(&visit.cluster).await;
        if let Some(warning) = users.principal_warning(principal) {
            change.add_warning(format!("The ACL may have no effect: {warning}"));
        }
    }
    if let Some(response) = change.review(visit)? {
        return Ok(response);
    }

    if removed.is_empty() {
        access::create_acls(&visit.cluster, added).await?;
    } else {
        access::delete_acls(&visit.cluster, removed.iter().map(access::filter_of).collect()).await?;
    }

    wait_until(|| async {
        if !visit.may_on_cluster(Operation::Describe) {
            return true;
        }
        let Ok(acls) = load_enforced(visit).await else { return true };
        added.iter().all(|acl| acls.contains(&AclRow::of(acl)))
            && !removed.iter().any(|acl| acls.contains(&AclRow::of(acl)))
    })
    .await;

    let done = if removed.is_empty() { DoneNotice::ACLS_CREATED } else { DoneNotice::ACL_DELETED };
    let next = if visit.may_on_cluster(Operation::Describe) { PATH } else { "/cluster" };
    let changed: Vec<AclRow> = added.iter().chain(removed).map(AclRow::of).collect();
    Ok(visit.finish(done, next, json!({"acls": changed})))
}

pub(crate) async fn create(visit: &Visit) -> Result<Response> {
    let result = match requested(&visit.form) {
        Ok(acls) => change_acls(visit, &acls, &[]).await,
        Err(error) => Err(error),
    };
    match result {
        Err(error) if !visit.wants_json => {
            Ok(render_form(visit, preset(&visit.form)?, error.status, Some(&error.message)))
        }
        result => result,
    }
}

pub(crate) async fn delete(visit: &Visit) -> Result<Response> {
    let form = &visit.form;
    confirmation::only(form, &FIELDS)?;

    let acl = AclParts {
        resource_type: named(form, "resource_type", ResourceType::ALL, ResourceType::name)?,
        pattern_type: named(form, "pattern_type", PatternType::ALL, PatternType::name)?,
        resource: form.text("resource_name").to_owned(),
        principal: form.text("principal").to_owned(),
        host: form.text("host").to_owned(),
        operation: named(form, "operation", Operation::ALL, Operation::name)?,
        permission: named(form, "permission", Permission::ALL, Permission::name)?,
    };
    change_acls(visit, &[], &[acl]).await
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;

    fn outcome(query: &str) -> String {
        match requested(&FormData::parse(query.as_bytes()).unwrap()) {
            Ok(acls) => acls.iter().map(|acl| AclRow::of(acl).text()).collect::<Vec<_>>().join("; "),
            Err(error) => error.message,
        }
    }

    #[test]
    fn a_preset_has_the_acls_of_kafkas_tool() {
        assert_eq!(
            outcome("preset=consumer&principal=User:a&topic=t&group=g&pattern_type=PREFIXED"),
            "ALLOW User:a READ on TOPIC prefix t; ALLOW User:a DESCRIBE on TOPIC prefix t; ALLOW User:a READ on GROUP prefix g"
        );
        assert_eq!(outcome("preset=producer&principal=User:a&topic=*").matches("TOPIC *").count(), 3);
        assert!(
            outcome("preset=producer&principal=User:a&topic=t&transactional_id=x")
                .contains("WRITE on TRANSACTIONAL_ID x")
        );
    }

    #[test]
    fn an_acl_that_would_never_apply_is_refused() {
        let custom = "preset=custom&principal=User:a&permission=DENY";
        for (query, parameter) in [
            ("principal=alice&topic=t", "principal:"),
            ("principal=User:a&topic=t&host=example.test", "host:"),
            ("principal=User:a&topic=orders,+pay", "topic:"),
            ("principal=User:a&topic=a/&pattern_type=PREFIXED", "topic:"),
            ("principal=User:a&topic=orders-*", "topic:"),
            ("principal=User:a&topic=*&pattern_type=PREFIXED", "topic:"),
            ("preset=consumer&principal=User:a&topic=t", "group:"),
            ("principal=User:a&topic=t&group=g", "Unknown parameter"),
            (format!("{custom}&resource_type=GROUP&resource_name=g&operation=WRITE").as_str(), "operation:"),
            (
                format!("{custom}&resource_type=CLUSTER&resource_name=c&operation=ALL").as_str(),
                "resource_name:",
            ),
        ] {
            assert!(outcome(query).starts_with(parameter), "{query}: {}", outcome(query));
        }
    }
}
