//! `/lab`: the lab's clusters with their fault rules.

use axum::http::StatusCode;
use axum::response::Response;
use maud::{Html, html};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::confirmation::{self, ChangeTarget, PreviewedChange, preview_field, preview_of_loss_field};
use crate::error::{Error, Result};
use crate::form::segment;
use crate::ui::format::{clipped, number};
use crate::ui::layout::{DoneNotice, NavSection};
use crate::ui::{self, Paging, Tone};
use crate::visit::Visit;

const RULES_SHOWN: usize = 50;

#[derive(Deserialize, Serialize)]
struct Rule {
    id: u64,
    rule: String,
    hits: u64,
    over: bool,
    failure: Option<String>,
    warning: Option<String>,
}

#[derive(Deserialize, Serialize)]
struct Cluster {
    name: String,
    bootstrap_servers: String,
    schema_registry_url: Option<String>,
    #[serde(default)]
    faults: Vec<Rule>,
}

#[derive(Serialize)]
struct LabPage {
    clusters: Vec<Cluster>,
    #[serde(flatten)]
    paging: Paging,
}

fn no_lab() -> Error {
    Error::not_found("The lab needs the option --lab, and all permissions on the cluster.")
}

async fn call<T: DeserializeOwned>(
    visit: &Visit,
    method: &'static str,
    path: &str,
    body: Value,
) -> Result<T> {
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let (status, body) =
        visit.session.lab().ok_or_else(no_lab)?.call(method, format!("/lab/clusters{path}"), body).await;
    let status = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let value: Value = serde_json::from_slice(&body).unwrap_or_default();
    if !status.is_success() {
        return Err(Error::new(status, value["error"].as_str().unwrap_or("The lab refused the request.")));
    }
    serde_json::from_value(value)
        .map_err(|error| Error::new(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()))
}

async fn load(visit: &Visit) -> Result<LabPage> {
    let mut clusters: Vec<Cluster> = call(visit, "GET", "", Value::Null).await?;
    let paging = Paging::cut(visit, &mut clusters)?;
    let mut listed = Vec::new();
    for cluster in clusters {
        match call(visit, "GET", &format!("/{}/faults", segment(&cluster.name)), Value::Null).await {
            Ok(faults) => listed.push(Cluster { faults, ..cluster }),
            // Its test has just ended.
            Err(error) if error.status == StatusCode::NOT_FOUND => {}
            Err(error) => return Err(error),
        }
    }
    Ok(LabPage { clusters: listed, paging })
}

pub(crate) async fn page(visit: &Visit) -> Result<Response> {
    visit.form.only(&["page"])?;
    let page = load(visit).await?;
    Ok(visit.page(NavSection::Lab, "Lab", &page, || render(visit, &page, None)))
}

/// A request to the lab, with its effect.
struct LabAction {
    method: &'static str,
    path: String,
    body: Value,
    change: PreviewedChange,
}

fn change_of(title: &'static str, cluster: &str) -> PreviewedChange {
    PreviewedChange::new(
        title,
        ChangeTarget { kind: "cluster", name: cluster.to_owned(), path: "/lab".to_owned() },
    )
}

fn plan_fault(visit: &Visit, is_rule: bool) -> Result<LabAction> {
    confirmation::only(&visit.form, &["action", "cluster", "text"])?;
    let cluster = visit.form.text("cluster");
    let text = visit.form.text("text");
    let lab = visit.session.lab().ok_or_else(no_lab)?;

    let mut change = change_of(if is_rule { "Add rule" } else { "Run event" }, cluster);
    change.add(if is_rule { "Rule" } else { "Event" }, "none", text);
    let deletes = if is_rule { lab.rule_deletes(text) } else { lab.event_deletes(text) };
    if deletes {
        change.add_loss("The event deletes records or committed offsets.".to_owned());
    }

    let path = format!("/{}/{}", segment(cluster), if is_rule { "faults" } else { "events" });
    Ok(LabAction { method: "POST", path, body: json!(text), change })
}

async fn plan(visit: &Visit) -> Result<LabAction> {
    let form = &visit.form;
    let name = form.text("cluster");
    let actions = ["add-fault", "run-event", "remove-fault", "create-cluster", "delete-cluster"];

    match form.choice("action", &actions)? {
        "add-fault" => plan_fault(visit, true),
        "run-event" => plan_fault(visit, false),
        "remove-fault" => {
            confirmation::only(form, &["action", "cluster", "id"])?;
            let id: u64 = form.number("id")?.ok_or_else(|| Error::invalid("id: give the id of a rule."))?;

            let mut change = change_of("Remove rule", name);
            change.add(&format!("Rule {id}"), "exists", "removed");
            Ok(LabAction {
                method: "DELETE",
                path: format!("/{}/faults/{id}", segment(name)),
                body: Value::Null,
                change,
            })
        }
        "create-cluster" => {
            confirmation::only(form, &["action", "cluster", "nodes"])?;
            let body =
                json!({"name": form.get("cluster"), "nodes": form.number::<i32>("nodes")?, "keep": true});

            let mut change = change_of("Create cluster", name);
            change.add("Cluster", "none", "running");
            Ok(LabAction { method: "POST", path: String::new(), body, change })
        }
        _ => {
            confirmation::only(form, &["action", "cluster"])?;
            let clusters: Vec<Cluster> = call(visit, "GET", "", Value::Null).await?;
            let cluster = clusters.iter().find(|cluster| cluster.name == name);
            let cluster =
                cluster.ok_or_else(|| Error::not_found(format!("There is no cluster {name:?}.")))?;

            let mut change = change_of("Delete cluster", name);
            change.add("Cluster", &format!("running at {}", cluster.bootstrap_servers), "deleted");
            change.add_loss("The cluster will be deleted, with all of its topics and records.".to_owned());
            Ok(LabAction { method: "DELETE", path: format!("/{}", segment(name)), body: Value::Null, change })
        }
    }
}

async fn apply(visit: &Visit) -> Result<Response> {
    visit.session.lab().ok_or_else(no_lab)?;
    let LabAction { method, path, body, change } = plan(visit).await?;
    if let Some(response) = change.review(visit)? {
        return Ok(response);
    }

    let result: Value = call(visit, method, &path, body).await?;
    Ok(visit.finish(DoneNotice::LAB_CHANGED, "/lab", json!({"result": result})))
}

pub(crate) async fn change(visit: &Visit) -> Result<Response> {
    match apply(visit).await {
        Ok(response) => Ok(response),
        Err(error) if visit.wants_json => Err(error),
        Err(error) => Ok(visit.html(
            error.status,
            NavSection::Lab,
            "Lab",
            &render(visit, &load(visit).await?, Some(&error.message)),
        )),
    }
}

fn cluster_card(cluster: &Cluster, is_writable: bool) -> Html {
    let button = |action: &str, id: Option<u64>, text: &str, label: &str| {
        html! {
            form method="post" action="/lab" {
                input type="hidden" name="cluster" value=(cluster.name);
                @if let Some(id) = id { input type="hidden" name="id" value=(id); } @else { (preview_field()) }
                button.small.danger[id.is_none()] name="action" value=(action) aria-label=(label) { (text) }
            }
        }
    };

    let rows = html! {
        @for rule in cluster.faults.iter().take(RULES_SHOWN) {
            tr {
                td.wide { code { (clipped(&rule.rule, 300)) } @for note in rule.failure.iter().chain(&rule.warning) { small { (note) } } }
                td.number { (number(rule.hits)) }
                td { div.actions {
                    @if rule.over { span.badge { "Over" } } @else { (ui::badge(Tone::Warning, "Active")) }
                    @if is_writable { (button("remove-fault", Some(rule.id), "Remove", &format!("Remove rule {} of {}", rule.id, cluster.name))) }
                } }
            }
        }
    };

    html! {
        section.card {
            div.card-head {
                h2 { (cluster.name) }
                code.name { (cluster.bootstrap_servers) }
                @if let Some(url) = &cluster.schema_registry_url { span.muted { "registry " code { (url) } } }
                @if is_writable && cluster.name != "main" {
                    div.actions { (button("delete-cluster", None, "Delete cluster…", &format!("Delete cluster {}", cluster.name))) }
                }
            }
            @if cluster.faults.is_empty() { p.body.muted { "No fault rules" } } @else {
                (ui::table(&format!("Fault rules of {}", cluster.name), &["Rule", "#Hits", "Status"], &rows))
            }
            @if cluster.faults.len() > RULES_SHOWN { div.pager { span { "The JSON of this page has all rules." } } }
        }
    }
}

fn render(visit: &Visit, page: &LabPage, failure: Option<&str>) -> Html {
    let is_writable = !visit.console.is_read_only;
    let mut names: Vec<_> = page.clusters.iter().map(|cluster| (&*cluster.name, &*cluster.name)).collect();
    names.sort_by_key(|(name, _)| *name != "main");
    let clusters = html! {
        @for cluster in &page.clusters { (cluster_card(cluster, is_writable)) }
        (page.paging.links(visit))
    };

    html! {
        (ui::heading(&[], "Lab", &html! {}))
        (ui::failure(failure))
        @if is_writable {
            div.columns {
                (ui::card("Inject a fault", &html! {
                    form.body method="post" action="/lab" {
                        (preview_of_loss_field())
                        (ui::field(&visit.form, "text", "Rule or event", "Produce topic=orders error=NOT_ENOUGH_REPLICAS"))
                        div.toolbar {
                            (ui::select(&visit.form, "cluster", "Cluster", &names))
                            button.primary name="action" value="add-fault" { "Add rule" }
                            button name="action" value="run-event" { "Run event" }
                        }
                    }
                }))
                (ui::card("Create a cluster", &html! {
                    form.body method="post" action="/lab" {
                        label { "Name" input name="cluster" required autocomplete="off"; }
                        div.toolbar {
                            label { "Nodes" input type="number" name="nodes" value="1" min="1" max="5"; }
                            button name="action" value="create-cluster" { "Create cluster" }
                        }
                    }
                }))
            }
        }
        // The address of a failed action is not that of a page.
        @if failure.is_some() { (clusters) } @else { (ui::live(visit, &clusters)) }
    }
}
