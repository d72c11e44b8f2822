//! `/cluster`: transactions, ACLs, quotas, and the settings of a node.

pub(crate) mod nodes;

use std::collections::BTreeMap;

use axum::response::Response;
use maud::{Markup, html};
use serde::Serialize;
use serde_json::json;

use super::topic::settings;
use crate::error::{Error, Result};
use crate::query::topics::{self};
use crate::query::transactions as query;
use crate::ui::format::{ago, byte_rate, clipped, duration, some};
use crate::ui::layout::Section;
use crate::ui::{self, Paging, Tone};
use crate::visit::{Visit, to_json};
use klamm_client::admin::access;
use klamm_client::admin::configs::Kind;
use klamm_security::acl::{CLUSTER, Operation, PatternType, Permission, ResourceType};

const THE_CLUSTER: (ResourceType, &str) = (ResourceType::Cluster, CLUSTER);

fn frame(tab: &str) -> Markup {
    let tabs = [("", "Nodes"), ("/transactions", "Transactions"), ("/acls", "ACLs"), ("/quotas", "Quotas")];
    html! { (ui::heading(&[], "Cluster", &html! {})) (ui::tabs(tab, &tabs.map(|(path, label)| (format!("/cluster{path}"), label)))) }
}

/// Responds with one page of a list, which `render` shows in a card.
fn list<T: Serialize>(
    visit: &Visit,
    tab: &str,
    mut items: Vec<T>,
    render: impl FnOnce(&[T], Paging) -> Markup,
) -> Result<Response> {
    let paging = Paging::cut(visit, &mut items)?;
    let mut data = to_json(&paging);
    data[tab.to_lowercase()] = to_json(&items);
    Ok(visit.page(Section::Cluster, tab, &data, || html! { (frame(tab)) (render(&items, paging)) }))
}

pub(crate) async fn transactions(visit: &Visit) -> Result<Response> {
    visit.form.only(&["page"])?;
    list(visit, "Transactions", query::open(visit).await, |transactions, paging| {
        let rows = html! {
            @for open in transactions {
                tr {
                    td.name { (clipped(&open.transactional_id, 150)) small { "Producer id " (open.producer_id) } }
                    td { (ui::badge(Tone::Info, &open.state)) }
                    td { (ago(open.started_ms, visit.now_ms())) }
                    td.number { (duration(open.timeout_ms.into())) }
                    td.name { (some(open.partitions.iter().map(|(topic, partition)| format!("{topic}-{partition}")), 3)) }
                    td.number { (open.coordinator) }
                }
            }
        };
        let columns = ["Transactional id", "State", "Started", "#Timeout", "Partitions", "#Coordinator"];
        ui::live(
            visit,
            &html! {
                div.card {
                    @if paging.total == 0 {
                        (ui::empty("No open transactions", "A transaction is listed from its first write until it has ended."))
                    } @else { (ui::table("Open transactions", &columns, &rows)) (paging.links(visit)) }
                }
            },
        )
    })
}

#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize)]
struct Acl {
    principal: String,
    resource_type: &'static str,
    resource_name: String,
    pattern_type: &'static str,
    operation: &'static str,
    permission: &'static str,
    host: String,
}

pub(crate) async fn acls(visit: &Visit) -> Result<Response> {
    visit.form.only(&["q", "page"])?;
    visit.require(Operation::Describe, THE_CLUSTER)?;
    let resources = access::all_acls(&visit.cluster).await?;
    let has_authorizer = resources.is_some();
    let resources = resources.unwrap_or_default();
    let acls = resources.iter().flat_map(|resource| {
        resource.acls.iter().map(|acl| Acl {
            principal: acl.principal.to_string(),
            resource_type: ResourceType::from_code(resource.resource_type)
                .map_or("UNKNOWN", ResourceType::name),
            resource_name: resource.resource_name.to_string(),
            pattern_type: PatternType::from_code(resource.pattern_type).map_or("UNKNOWN", PatternType::name),
            operation: Operation::from_code(acl.operation).map_or("UNKNOWN", Operation::name),
            permission: Permission::from_code(acl.permission_type).map_or("UNKNOWN", Permission::name),
            host: acl.host.to_string(),
        })
    });
    let mut acls: Vec<_> =
        acls.filter(|acl| ui::passes_filter(visit, &[&acl.principal, &acl.resource_name])).collect();
    acls.sort_unstable();
    list(visit, "ACLs", acls, |acls, paging| {
        let rows = html! {
            @for acl in acls {
                tr {
                    td.name { (clipped(&acl.principal, 150)) }
                    td { (ui::badge(if acl.permission == "ALLOW" { Tone::Good } else { Tone::Bad }, acl.permission)) }
                    td { (acl.operation) }
                    td { (acl.resource_type) }
                    td.name { code { (clipped(&acl.resource_name, 250)) } @if acl.pattern_type == "PREFIXED" { " " span.badge { "prefix" } } }
                    td { (clipped(&acl.host, 60)) }
                }
            }
        };
        html! {
            @if has_authorizer { (ui::filter(visit, "Filter by principal or resource", &html! {})) }
            div.card {
                @if !has_authorizer {
                    (ui::empty("No authorizer", "Every client may do everything. Start klamm with `--allow` to enforce ACLs."))
                } @else if paging.total == 0 {
                    (ui::empty("No ACLs", "Add some with `klamm acls --add`. Super users need none."))
                } @else {
                    (ui::table("ACLs", &["Principal", "Permission", "Operation", "Resource type", "Resource", "Host"], &rows)) (paging.links(visit))
                }
            }
        }
    })
}

#[derive(Serialize)]
struct Quota {
    /// Names by entity type; `None` for the default.
    entity: BTreeMap<String, Option<String>>,
    limits: BTreeMap<String, f64>,
}

pub(crate) async fn quotas(visit: &Visit) -> Result<Response> {
    visit.form.only(&["page"])?;
    visit.require(Operation::DescribeConfigs, THE_CLUSTER)?;
    let quotas = access::quotas(&visit.cluster, Vec::new()).await?.into_iter().map(|entry| Quota {
        entity: entry
            .entity
            .iter()
            .map(|part| (part.entity_type.to_string(), part.entity_name.as_ref().map(ToString::to_string)))
            .collect(),
        limits: entry.values.iter().map(|value| (value.key.to_string(), value.value)).collect(),
    });
    let mut quotas: Vec<_> = quotas.collect();
    quotas.sort_by(|one, other| one.entity.cmp(&other.entity));
    list(visit, "Quotas", quotas, |quotas, paging| {
        let rows = html! {
            @for Quota { entity, limits } in quotas {
                tr {
                    td.name {
                        @for (kind, name) in entity { div { span.muted { (kind) } " " @match name { Some(name) => b { (clipped(name, 150)) }, None => span.badge { "default" } } } }
                    }
                    td {
                        @for (key, limit) in limits { div { code { (key) } " " @if key.ends_with("byte_rate") { (byte_rate(*limit)) } @else { (limit) } } }
                    }
                }
            }
        };
        html! {
            div.card {
                @if paging.total == 0 {
                    (ui::empty("No quotas", "No client is throttled. Set quotas with `klamm configs --alter`."))
                } @else { (ui::table("Quotas", &["Applies to", "Limits on each broker"], &rows)) (paging.links(visit)) }
            }
        }
    })
}

pub(crate) async fn configuration(visit: &Visit, id: &str) -> Result<Response> {
    visit.form.only(&["q"])?;
    visit.require(Operation::DescribeConfigs, THE_CLUSTER)?;
    let node = id.parse().ok().filter(|node| visit.cluster.node_ids().contains(node));
    let node = node.ok_or_else(|| Error::not_found(format!("There is no live broker {id:?}.")))?;
    let mut found = topics::settings(visit, Kind::Broker, &node.to_string()).await?;
    found.retain(|setting| ui::passes_filter(visit, &[&setting.name]));
    let title = format!("Settings of node {node}");
    Ok(visit.page(Section::Cluster, &title, &json!({"node": node, "settings": found}), || {
        html! {
            (ui::heading(&[("/cluster", "Cluster")], &title, &html! {}))
            (ui::filter(visit, "Filter by name", &html! {}))
            div.card { (settings::table(&found, None)) }
        }
    }))
}
