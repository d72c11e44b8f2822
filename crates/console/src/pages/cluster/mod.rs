//! `/cluster`: the frame of its pages, transactions and quotas.

pub(crate) mod acls;
pub(crate) mod nodes;
pub(crate) mod settings;

use std::collections::BTreeMap;

use axum::response::Response;
use maud::{Html, html};
use serde::Serialize;

use crate::error::Result;
use crate::query::transactions as query;
use crate::ui::format::{ago, byte_rate, clipped, duration, some};
use crate::ui::layout::NavSection;
use crate::ui::{self, Paging, Tone};
use crate::visit::{Visit, to_json};
use klamm_client::admin::access;
use klamm_security::acl::{CLUSTER, Operation, ResourceType};

const THE_CLUSTER: (ResourceType, &str) = (ResourceType::Cluster, CLUSTER);

fn frame(tab: &str) -> Html {
    let tabs = [("", "Nodes"), ("/transactions", "Transactions"), ("/acls", "ACLs"), ("/quotas", "Quotas")];
    html! { (ui::heading(&[], "Cluster", &html! {})) (ui::tabs(tab, &tabs.map(|(path, label)| (format!("/cluster{path}"), label)))) }
}

/// Responds with one page of a list, which `render` shows in a card.
fn list<T: Serialize>(
    visit: &Visit,
    tab: &str,
    mut items: Vec<T>,
    render: impl FnOnce(&[T], Paging) -> Html,
) -> Result<Response> {
    let paging = Paging::cut(visit, &mut items)?;
    let mut data = to_json(&paging);
    data[tab.to_lowercase()] = to_json(&items);
    Ok(visit.page(NavSection::Cluster, tab, &data, || html! { (frame(tab)) (render(&items, paging)) }))
}

pub(crate) async fn transactions(visit: &Visit) -> Result<Response> {
    visit.form.only(&["page"])?;
    list(visit, "Transactions", query::open(visit).await, |transactions, paging| {
        let rows = html! {
            @for transaction in transactions {
                tr {
                    td.name { (clipped(&transaction.transactional_id, 150)) small { "Producer id " (transaction.producer_id) } }
                    td { (ui::badge(Tone::Info, &transaction.state)) }
                    td { (ago(transaction.started_ms, visit.now_ms())) }
                    td.number { (duration(transaction.timeout_ms.into())) }
                    td.name { (some(transaction.partitions.iter().map(|(topic, partition)| format!("{topic}-{partition}")), 3)) }
                    td.number { (transaction.coordinator) }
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

#[derive(Serialize)]
struct Quota {
    /// Names by entity type; `None` for the default.
    entity: BTreeMap<String, Option<String>>,
    limits: BTreeMap<String, f64>,
}

pub(crate) async fn quotas(visit: &Visit) -> Result<Response> {
    visit.form.only(&["page"])?;
    visit.require(Operation::DescribeConfigs, THE_CLUSTER)?;

    let mut quotas = Vec::new();
    for entry in access::quotas(&visit.cluster, Vec::new()).await? {
        let entity = entry
            .entity
            .iter()
            .map(|part| (part.entity_type.to_string(), part.entity_name.as_ref().map(ToString::to_string)))
            .collect();
        let limits = entry.values.iter().map(|value| (value.key.to_string(), value.value)).collect();
        quotas.push(Quota { entity, limits });
    }
    quotas.sort_by(|left: &Quota, right| left.entity.cmp(&right.entity));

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
