//! The lab's interface: JSON over HTTP below `/lab`, described by `/lab/openapi.json`.
//!
//! The HTTP server asks for the permission. Besides, pages of other sites are refused, also on other machines.

mod snapshots;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::{Path, Query, Request, State};
use axum::http::{StatusCode, header};
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse, Response};
use axum::routing::{delete, get, post};
use axum::{Extension, Router};
use serde_json::{Value, json};

use super::clock::ClockChange;
use super::cluster::{Plan, VirtualCluster};
use super::condition::Condition;
use super::{Lab, LabError};
use crate::admin::lease::Lease;
use crate::admin::origin::Sender;
use crate::cli::topic;
use crate::faults::rule::{Event, Rule, duration};
use crate::metadata::command::NewTopic;

/// Description of all routes.
const OPENAPI: &str = include_str!("openapi.json");
/// Longest time that a request waits.
const WAIT_MAX: Duration = Duration::from_secs(600);
const WAIT_DEFAULT: Duration = Duration::from_secs(30);
/// Requests in an answer, unless it is asked for more.
const REQUESTS_SHOWN: usize = 50;

/// Error with its sentence.
struct Refusal(StatusCode, String);

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        answer(self.0, &json!({"error": self.1}))
    }
}

type Answer = Result<Response, Refusal>;

fn answer(status: StatusCode, value: &Value) -> Response {
    (status, [(header::CONTENT_TYPE, "application/json")], format!("{value}\n")).into_response()
}

fn ok(value: &Value) -> Response {
    answer(StatusCode::OK, value)
}

fn invalid(reason: impl Into<String>) -> Refusal {
    Refusal(StatusCode::BAD_REQUEST, reason.into())
}

impl From<LabError> for Refusal {
    fn from(error: LabError) -> Self {
        match error {
            LabError::Invalid(reason) => invalid(reason),
            LabError::Missing(reason) => Self(StatusCode::NOT_FOUND, reason),
            LabError::Exists(reason) => Self(StatusCode::CONFLICT, reason),
            LabError::Failed(reason) => Self(StatusCode::SERVICE_UNAVAILABLE, reason),
        }
    }
}

pub(super) fn routes(lab: Arc<Lab>) -> Router {
    let changes = Router::new()
        .route("/lab/clusters", get(list).post(create))
        .route("/lab/clusters/{name}", get(show).delete(remove))
        .route("/lab/clusters/{name}/events", post(event))
        .route("/lab/clusters/{name}/reset", post(snapshots::reset))
        .route("/lab/clusters/{name}/snapshots", post(snapshots::take))
        .layer(from_fn(to_the_end));
    Router::new()
        .route("/lab/openapi.json", get(|| async { ([(header::CONTENT_TYPE, "application/json")], OPENAPI) }))
        .route("/lab/clusters/{name}/clock", get(clock).post(change_clock))
        .route("/lab/clusters/{name}/faults", get(faults).post(add_fault).delete(remove_faults))
        .route("/lab/clusters/{name}/faults/{id}", delete(remove_fault))
        .route("/lab/clusters/{name}/faults/{id}/hits", get(hits))
        .route("/lab/clusters/{name}/release", post(release))
        .route("/lab/clusters/{name}/wait", post(wait))
        .route("/lab/clusters/{name}/requests", get(requests))
        .route("/lab/snapshots", get(snapshots::list))
        .route("/lab/snapshots/{name}", delete(snapshots::remove))
        .route("/lab/snapshots/{name}/file", get(snapshots::save).put(snapshots::load))
        .merge(changes)
        .layer(from_fn(only_own_pages))
        .with_state(lab)
}

/// Lets a change end that has begun, also when nobody waits for it any more: a cluster would be left without some of its nodes.
async fn to_the_end(request: Request, next: Next) -> Response {
    let answered = tokio::spawn(next.run(request)).await;
    answered
        .unwrap_or_else(|error| Refusal(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response())
}

async fn only_own_pages(request: Request, next: Next) -> Response {
    if !Sender::of(request.headers()).may_be_foreign_page() {
        return next.run(request).await;
    }
    Refusal(StatusCode::FORBIDDEN, "pages of other sites cannot use the lab".to_owned()).into_response()
}

fn find(lab: &Lab, name: &str) -> Result<Arc<VirtualCluster>, Refusal> {
    lab.get(name).ok_or_else(|| {
        let known: Vec<_> = lab.list().iter().map(|cluster| cluster.name.clone()).collect();
        Refusal(StatusCode::NOT_FOUND, format!("there is no cluster {name}, but {}", known.join(", ")))
    })
}

fn described(cluster: &VirtualCluster) -> Value {
    json!({"name": cluster.name, "bootstrap_servers": cluster.bootstrap})
}

/// Reads a body: JSON, or the bare text of a rule, an event or a condition.
fn body(bytes: &Bytes) -> Result<Value, Refusal> {
    let text = std::str::from_utf8(bytes).map_err(|_| invalid("the body is not UTF-8"))?.trim();
    if text.starts_with(['{', '"']) {
        serde_json::from_str(text).map_err(|error| invalid(format!("the body is no JSON: {error}")))
    } else {
        Ok(Value::String(text.to_owned()))
    }
}

/// The text in a body, by itself or under this name.
fn text_of<'a>(value: &'a Value, name: &str) -> Result<&'a str, Refusal> {
    let text =
        value.as_str().or_else(|| value.get(name).and_then(Value::as_str)).filter(|text| !text.is_empty());
    text.ok_or_else(|| {
        invalid(format!("the body lacks {name}: write it as text, or as {{\"{name}\": \"…\"}}"))
    })
}

async fn list(State(lab): State<Arc<Lab>>) -> Response {
    ok(&lab.list().iter().map(|cluster| described(cluster)).collect())
}

/// Keys of a new cluster.
const KEYS: [&str; 7] = ["name", "nodes", "topics", "config", "keep", "seed", "from"];

fn plan(lab: &Lab, wishes: &Value) -> Result<Plan, Refusal> {
    let object = wishes.as_object().cloned().unwrap_or_default();
    if let Some(unknown) = object.keys().find(|key| !KEYS.contains(&key.as_str())) {
        return Err(invalid(format!("a cluster has no {unknown}: write {}", KEYS.join(", "))));
    }
    let from = match object.get("from") {
        None => None,
        Some(name) => Some(lab.find_snapshot(name.as_str().ok_or_else(|| invalid("from is a text"))?)?),
    };
    let nodes = match object.get("nodes") {
        Some(_) if from.is_some() => return Err(invalid("a snapshot has its own nodes: leave nodes out")),
        None => from.as_ref().map_or(1, |snapshot| i32::try_from(snapshot.nodes.len()).unwrap_or(i32::MAX)),
        Some(nodes) => nodes
            .as_i64()
            .and_then(|nodes| i32::try_from(nodes).ok())
            .ok_or_else(|| invalid("nodes is a number"))?,
    };
    let mut topics = Vec::new();
    for wish in object.get("topics").and_then(Value::as_array).into_iter().flatten() {
        let wish = wish.as_str().ok_or_else(|| invalid("topics are texts such as \"orders:3\""))?;
        let seed = topic(wish).map_err(|error| invalid(error.to_string().replace("--topic ", "topic ")))?;
        topics.push(NewTopic {
            partitions: seed.partitions,
            configs: seed.configs.into_iter().map(|(key, value)| (key, Some(value))).collect(),
            ..NewTopic::with_defaults(seed.name)
        });
    }
    let mut config = from.as_ref().map(|snapshot| snapshot.config.clone()).unwrap_or_default();
    for (key, value) in object.get("config").and_then(Value::as_object).into_iter().flatten() {
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        config.insert(key.clone(), text);
    }
    let seed = object.get("seed").and_then(Value::as_u64).unwrap_or_default();
    Ok(Plan { nodes, config, topics, seed, from })
}

async fn create(State(lab): State<Arc<Lab>>, Extension(lease): Extension<Lease>, bytes: Bytes) -> Answer {
    let wishes = if bytes.is_empty() { json!({}) } else { body(&bytes)? };
    let name = match wishes.get("name") {
        None => None,
        Some(name) => Some(name.as_str().ok_or_else(|| invalid("name is a text"))?.to_owned()),
    };
    let cluster = lab.create(name, plan(&lab, &wishes)?).await?;
    if wishes.get("keep") != Some(&Value::Bool(true)) {
        lab.delete_with(&lease, &cluster.name);
    }
    Ok(answer(StatusCode::CREATED, &described(&cluster)))
}

async fn show(State(lab): State<Arc<Lab>>, Path(name): Path<String>) -> Answer {
    Ok(ok(&described(&*find(&lab, &name)?)))
}

async fn remove(State(lab): State<Arc<Lab>>, Path(name): Path<String>) -> Answer {
    let cluster = find(&lab, &name)?;
    if !lab.delete(&cluster.name).await {
        return Err(Refusal(
            StatusCode::CONFLICT,
            format!("{name} is the broker of this process: stop klamm"),
        ));
    }
    Ok(StatusCode::NO_CONTENT.into_response())
}

fn listed(cluster: &VirtualCluster) -> Value {
    let rule = |hits: crate::faults::rules::Hits| json!({"id": hits.id, "rule": hits.text, "hits": hits.hits, "over": hits.is_over, "failure": hits.failure});
    cluster.faults.list().into_iter().map(rule).collect()
}

async fn faults(State(lab): State<Arc<Lab>>, Path(name): Path<String>) -> Answer {
    Ok(ok(&listed(&*find(&lab, &name)?)))
}

async fn add_fault(State(lab): State<Arc<Lab>>, Path(name): Path<String>, bytes: Bytes) -> Answer {
    let cluster = find(&lab, &name)?;
    let rule = Rule::from_json(&body(&bytes)?).map_err(invalid)?;
    Ok(answer(StatusCode::CREATED, &json!({"id": cluster.faults.add(rule)})))
}

async fn remove_faults(State(lab): State<Arc<Lab>>, Path(name): Path<String>) -> Answer {
    find(&lab, &name)?.faults.remove(None);
    Ok(StatusCode::NO_CONTENT.into_response())
}

fn no_rule(id: u64) -> Refusal {
    Refusal(StatusCode::NOT_FOUND, format!("there is no rule {id}"))
}

async fn remove_fault(State(lab): State<Arc<Lab>>, Path((name, id)): Path<(String, u64)>) -> Answer {
    let is_removed = find(&lab, &name)?.faults.remove(Some(id));
    if is_removed { Ok(StatusCode::NO_CONTENT.into_response()) } else { Err(no_rule(id)) }
}

fn timeout(query: &BTreeMap<String, String>) -> Result<Duration, Refusal> {
    match query.get("timeout") {
        None => Ok(WAIT_DEFAULT),
        Some(text) => Ok(duration(text).map_err(invalid)?.min(WAIT_MAX)),
    }
}

/// Waits until a rule has changed so many requests.
async fn hits(
    State(lab): State<Arc<Lab>>,
    Path((name, id)): Path<(String, u64)>,
    Query(query): Query<BTreeMap<String, String>>,
) -> Answer {
    let cluster = find(&lab, &name)?;
    let wanted = match query.get("atleast") {
        None => 0,
        Some(text) => text.parse().map_err(|_| invalid(format!("atleast={text} is no number")))?,
    };
    match tokio::time::timeout(timeout(&query)?, cluster.faults.hits(id, wanted)).await {
        Ok(Some(hits)) => Ok(ok(&json!({"hits": hits}))),
        Ok(None) => Err(no_rule(id)),
        Err(_) => {
            let hits =
                cluster.faults.list().into_iter().find(|rule| rule.id == id).map_or(0, |rule| rule.hits);
            Err(Refusal(StatusCode::REQUEST_TIMEOUT, format!("rule {id} has {hits} hits and not {wanted}")))
        }
    }
}

async fn release(State(lab): State<Arc<Lab>>, Path(name): Path<String>, bytes: Bytes) -> Answer {
    let (cluster, held) = (find(&lab, &name)?, body(&bytes)?);
    let held = text_of(&held, "hold")?;
    if cluster.faults.release(held) {
        return Ok(StatusCode::NO_CONTENT.into_response());
    }
    Err(Refusal(StatusCode::NOT_FOUND, format!("no rule has hold={held}")))
}

async fn event(State(lab): State<Arc<Lab>>, Path(name): Path<String>, bytes: Bytes) -> Answer {
    let (cluster, event) = (find(&lab, &name)?, body(&bytes)?);
    let event = Event::parse(text_of(&event, "event")?).map_err(invalid)?;
    cluster.run_event(&event).await.map_err(|reason| Refusal(StatusCode::CONFLICT, reason))?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

fn shown_time(cluster: &VirtualCluster) -> Value {
    let (now, now_ms) = cluster.now();
    json!({"now": now, "now_ms": now_ms, "runs": cluster.clock.runs()})
}

async fn clock(State(lab): State<Arc<Lab>>, Path(name): Path<String>) -> Answer {
    Ok(ok(&shown_time(&*find(&lab, &name)?)))
}

async fn change_clock(State(lab): State<Arc<Lab>>, Path(name): Path<String>, bytes: Bytes) -> Answer {
    let (cluster, change) = (find(&lab, &name)?, body(&bytes)?);
    let change = ClockChange::parse(text_of(&change, "clock")?).map_err(invalid)?;
    let happened = cluster.change_clock(change).await.map_err(invalid)?;
    let mut answer = shown_time(&cluster);
    answer["happened"] = json!(happened);
    Ok(ok(&answer))
}

async fn wait(
    State(lab): State<Arc<Lab>>,
    Path(name): Path<String>,
    Query(query): Query<BTreeMap<String, String>>,
    bytes: Bytes,
) -> Answer {
    let (cluster, condition) = (find(&lab, &name)?, body(&bytes)?);
    let condition = Condition::parse(text_of(&condition, "for")?).map_err(invalid)?;
    let client = cluster.client().await.map_err(|reason| {
        let limit = "wait connects without TLS and without a login, so it does not work with --user or --tls";
        Refusal(
            StatusCode::SERVICE_UNAVAILABLE,
            format!("cannot connect to cluster {name} ({limit}): {reason}"),
        )
    })?;
    condition
        .wait(client, timeout(&query)?)
        .await
        .map_err(|missing| Refusal(StatusCode::REQUEST_TIMEOUT, missing))?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// The last requests of clients, the oldest first.
async fn requests(
    State(lab): State<Arc<Lab>>,
    Path(name): Path<String>,
    Query(query): Query<BTreeMap<String, String>>,
) -> Answer {
    let cluster = find(&lab, &name)?;
    let limit = match query.get("last") {
        None => REQUESTS_SHOWN,
        Some(text) => text.parse().map_err(|_| invalid(format!("last={text} is no number")))?,
    };
    let client = query.get("client").map(String::as_str);
    let entries = cluster.faults.journal(|journal| journal.last(client, limit));
    let entry = |entry: crate::faults::journal::Entry| {
        json!({
            "at_ms": entry.at_ms, "took_us": entry.took_us, "client": entry.client, "api": entry.api,
            "version": entry.version, "about": entry.about, "errors": entry.errors,
        })
    };
    Ok(ok(&entries.into_iter().map(entry).collect()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_route_is_described() {
        let description: Value = serde_json::from_str(OPENAPI).expect("JSON");
        let described: Vec<_> = description["paths"].as_object().expect("paths").keys().cloned().collect();
        let source = include_str!("http.rs");
        let routes =
            source.lines().filter_map(|line| line.trim().strip_prefix(".route(\"")?.split('"').next());
        let mut routes: Vec<_> =
            routes.filter(|route| !route.ends_with("openapi.json")).map(str::to_owned).collect();
        routes.sort();
        assert_eq!(described, routes);
    }

    #[test]
    fn wrong_wishes_are_explained() {
        let lab = Lab::new(crate::logging::LogLevels::default()).expect("a lab");
        for (wishes, expected) in [
            (json!({"node": 3}), "a cluster has no node: write name, nodes"),
            (json!({"nodes": "three"}), "nodes is a number"),
            (json!({"topics": ["a b"]}), "a topic name consists of letters"),
            (json!({"from": "base"}), "there is no snapshot base: make one first"),
        ] {
            let Err(Refusal(status, reason)) = plan(&lab, &wishes) else { panic!("{wishes} is wrong") };
            assert!(status.is_client_error() && reason.contains(expected), "{reason}");
        }
    }
}
