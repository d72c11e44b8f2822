//! The lab's HTTP API: JSON under `/lab`, described by `/lab/openapi.json`.
//!
//! The HTTP server handles authorization, and rejects cross-origin requests.

mod body;
mod records;
mod snapshots;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, Path, Request, State};
use axum::http::{StatusCode, header};
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse, Response};
use axum::routing::{delete, get, post};
use axum::{Extension, Router};
use serde::Deserialize;
use serde_json::{Value, json};

use super::clock::ClockChange;
use super::cluster::{ClusterSpec, VirtualCluster};
use super::condition::WaitCondition;
use super::{Lab, LabError, config};
use body::{JsonOrLine, Parameters};
use klamm_broker::Lease;
use klamm_client::cluster::Cluster;
use klamm_config::kafka3;
use klamm_config::seed_topic::{self, raised_replication};
use klamm_metadata::command::NewTopic;
use klamm_security::caller::Caller;
use klamm_server::faults::rule::{ClusterEvent, FaultAction, FaultRule, duration};

/// Description of all routes.
const OPENAPI: &str = include_str!("../openapi.json");
/// Header of a successful response to a request that may not do what its author expects. Status 204 allows no body.
pub const WARNING_HEADER: &str = "klamm-warning";
/// Maximum timeout of a request that waits.
const WAIT_MAX: Duration = Duration::from_secs(600);
const WAIT_DEFAULT: Duration = Duration::from_secs(30);
/// Default number of journal entries in a response.
const REQUESTS_SHOWN: usize = 50;

/// Error response: status and message.
struct LabErrorResponse(StatusCode, String);

impl IntoResponse for LabErrorResponse {
    fn into_response(self) -> Response {
        json_response(self.0, &json!({"error": self.1}))
    }
}

type HandlerResult = Result<Response, LabErrorResponse>;

fn json_response(status: StatusCode, value: &Value) -> Response {
    (status, [(header::CONTENT_TYPE, "application/json")], format!("{value}\n")).into_response()
}

fn ok(value: &Value) -> Response {
    json_response(StatusCode::OK, value)
}

fn warned(response: impl IntoResponse, warning: Option<String>) -> Response {
    (warning.map(|warning| [(WARNING_HEADER, warning)]), response).into_response()
}

fn invalid(reason: impl Into<String>) -> LabErrorResponse {
    LabErrorResponse(StatusCode::BAD_REQUEST, reason.into())
}

impl From<LabError> for LabErrorResponse {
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
        .route("/lab/clusters/{name}/topics/{topic}/records", get(records::read).post(records::produce))
        .route("/lab/snapshots", get(snapshots::list))
        .route("/lab/snapshots/{name}", delete(snapshots::remove))
        .route("/lab/snapshots/{name}/file", get(snapshots::save).put(snapshots::load))
        .merge(changes)
        .layer(DefaultBodyLimit::max(records::BYTES_MAX))
        .with_state(lab)
}

/// Runs a request to completion even if the client disconnects. Cancelling it could leave a cluster without some of its
/// nodes.
async fn to_the_end(request: Request, next: Next) -> Response {
    let result = tokio::spawn(next.run(request)).await;
    result.unwrap_or_else(|error| {
        LabErrorResponse(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response()
    })
}

fn find(lab: &Lab, name: &str) -> Result<Arc<VirtualCluster>, LabErrorResponse> {
    lab.get(name).ok_or_else(|| {
        let available: Vec<_> = lab.list().iter().map(|cluster| cluster.name.clone()).collect();
        LabErrorResponse(
            StatusCode::NOT_FOUND,
            format!("unknown cluster {name} (available: {})", available.join(", ")),
        )
    })
}

fn described(cluster: &VirtualCluster) -> Value {
    json!({"name": cluster.name, "bootstrap_servers": cluster.bootstrap, "schema_registry_url": cluster.schema_registry_url})
}

/// Client of a cluster with the permissions of the HTTP client.
async fn client(cluster: &VirtualCluster, caller: &Caller) -> Result<Arc<Cluster>, LabErrorResponse> {
    cluster.client_of(caller).await.map_err(|reason| {
        LabErrorResponse(
            StatusCode::SERVICE_UNAVAILABLE,
            format!("cannot connect to cluster {}: {reason}", cluster.name),
        )
    })
}

async fn list(State(lab): State<Arc<Lab>>) -> Response {
    ok(&lab.list().iter().map(|cluster| described(cluster)).collect())
}

/// Body of a request to create a cluster.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewCluster {
    name: Option<String>,
    nodes: Option<i32>,
    topics: Option<Vec<String>>,
    config: Option<BTreeMap<String, Setting>>,
    keep: Option<bool>,
    seed: Option<u64>,
    from: Option<String>,
}

/// Value of a configuration key.
#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a string, a number or a boolean")]
enum Setting {
    Text(String),
    Number(serde_json::Number),
    Flag(bool),
}

/// Returns the plan of a cluster, and warnings about the parts of the request that have no effect.
fn plan(lab: &Lab, request: &NewCluster) -> Result<(ClusterSpec, Vec<String>), LabErrorResponse> {
    let from = request.from.as_ref().map(|name| lab.find_snapshot(name)).transpose()?;
    let nodes = match request.nodes {
        Some(_) if from.is_some() => {
            return Err(invalid("the snapshot determines the number of nodes: omit nodes"));
        }
        None => from.as_ref().map_or(1, |snapshot| i32::try_from(snapshot.nodes.len()).unwrap_or(i32::MAX)),
        Some(nodes) => nodes,
    };

    let mut topics = Vec::new();
    let mut warnings = Vec::new();
    for spec in request.topics.iter().flatten().flat_map(|list| seed_topic::split_option(list)) {
        let seed = seed_topic::parse(spec)
            .map_err(|error| invalid(error.to_string().replace("--topic ", "topic ")))?;
        let mut factor = raised_replication(spec, 0);
        if factor.is_some_and(|factor| i32::from(factor) > nodes) {
            factor = None;
            warnings.push(format!(
                "the replication factor in topic {spec} has no effect: the cluster has fewer nodes"
            ));
        }
        topics.push(NewTopic {
            partitions: seed.partitions,
            replication_factor: factor.unwrap_or(-1),
            configs: seed.configs.into_iter().map(|(key, value)| (key, Some(value))).collect(),
            ..NewTopic::with_defaults(seed.name)
        });
    }

    let mut overrides = BTreeMap::new();
    for (key, value) in request.config.iter().flatten() {
        let text = match value {
            Setting::Text(text) => text.clone(),
            Setting::Number(number) => number.to_string(),
            Setting::Flag(flag) => flag.to_string(),
        };
        overrides.insert(key.clone(), text);
    }
    warnings.extend(kafka3::translate(&mut overrides));
    warnings.extend(config::warnings(&overrides));

    let mut config = from.as_ref().map(|snapshot| snapshot.config.clone()).unwrap_or_default();
    config.retain(|key, _| !config::ADDRESS_KEYS.contains(&key.as_str()));
    config.extend(overrides);
    let seed = request.seed.unwrap_or_default();
    Ok((ClusterSpec { nodes, config, topics, seed, from }, warnings))
}

async fn create(
    State(lab): State<Arc<Lab>>,
    Extension(lease): Extension<Lease>,
    bytes: Bytes,
) -> HandlerResult {
    let request: NewCluster = body::object(&bytes)?;
    let (plan, warnings) = plan(&lab, &request)?;
    let cluster = lab.create(request.name, plan).await?;
    cluster.metadata_applied().await;
    if request.keep != Some(true) {
        lab.delete_with(&lease, &cluster.name);
    }
    let mut created = described(&cluster);
    created["warnings"] = json!(warnings);
    Ok(json_response(StatusCode::CREATED, &created))
}

async fn show(State(lab): State<Arc<Lab>>, Path(name): Path<String>) -> HandlerResult {
    Ok(ok(&described(&*find(&lab, &name)?)))
}

async fn remove(State(lab): State<Arc<Lab>>, Path(name): Path<String>) -> HandlerResult {
    let cluster = find(&lab, &name)?;
    if !lab.delete(&cluster.name).await {
        return Err(LabErrorResponse(
            StatusCode::CONFLICT,
            format!("{name} is the main broker and cannot be deleted: stop klamm instead"),
        ));
    }
    Ok(StatusCode::NO_CONTENT.into_response())
}

fn listed(cluster: &VirtualCluster) -> Value {
    let rule = |hits: klamm_server::faults::rules::RuleHits| {
        json!({
            "id": hits.id, "rule": hits.text, "hits": hits.hits, "over": hits.is_over, "failure": hits.failure,
            "warning": cluster.faults.warning(hits.id),
        })
    };
    cluster.faults.list().into_iter().map(rule).collect()
}

async fn faults(State(lab): State<Arc<Lab>>, Path(name): Path<String>) -> HandlerResult {
    Ok(ok(&listed(&*find(&lab, &name)?)))
}

async fn add_fault(
    State(lab): State<Arc<Lab>>,
    Extension(caller): Extension<Caller>,
    Path(name): Path<String>,
    bytes: Bytes,
) -> HandlerResult {
    let cluster = find(&lab, &name)?;
    let rule = match JsonOrLine::parse(&bytes)? {
        JsonOrLine::Text(text) => FaultRule::parse(&text),
        JsonOrLine::Object(object) => FaultRule::from_json(&object),
    };
    let mut rule = rule.map_err(invalid)?;
    if let FaultAction::Event(event) = &mut rule.action {
        event.caller = caller;
    }
    cluster.check_rule(&rule).await.map_err(invalid)?;
    let id = cluster.faults.add_and_interrupt(rule).await;
    Ok(warned(json_response(StatusCode::CREATED, &json!({"id": id})), cluster.faults.warning(id)))
}

async fn remove_faults(State(lab): State<Arc<Lab>>, Path(name): Path<String>) -> HandlerResult {
    find(&lab, &name)?.faults.remove(None);
    Ok(StatusCode::NO_CONTENT.into_response())
}

fn no_rule(id: u64) -> LabErrorResponse {
    LabErrorResponse(StatusCode::NOT_FOUND, format!("unknown rule {id}"))
}

async fn remove_fault(State(lab): State<Arc<Lab>>, Path((name, id)): Path<(String, u64)>) -> HandlerResult {
    let is_removed = find(&lab, &name)?.faults.remove(Some(id));
    if is_removed { Ok(StatusCode::NO_CONTENT.into_response()) } else { Err(no_rule(id)) }
}

fn timeout(text: Option<&str>) -> Result<Duration, LabErrorResponse> {
    match text {
        None => Ok(WAIT_DEFAULT),
        Some(text) => Ok(duration(text).map_err(invalid)?.min(WAIT_MAX)),
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct HitsQuery {
    #[serde(default)]
    atleast: u64,
    timeout: Option<String>,
}

/// Waits until a rule has the requested number of hits and their events have finished.
async fn hits(
    State(lab): State<Arc<Lab>>,
    Path((name, id)): Path<(String, u64)>,
    parameters: Parameters<HitsQuery>,
) -> HandlerResult {
    let cluster = find(&lab, &name)?;
    let query = body::query(parameters)?;
    let expected = query.atleast;

    let hits =
        match tokio::time::timeout(timeout(query.timeout.as_deref())?, cluster.faults.hits(id, expected))
            .await
        {
            Ok(Some(hits)) => hits,
            Ok(None) => return Err(no_rule(id)),
            Err(_) => {
                let hits =
                    cluster.faults.list().into_iter().find(|rule| rule.id == id).map_or(0, |rule| rule.hits);
                let message = format!("rule {id} has {hits} hits, expected {expected}");
                return Err(LabErrorResponse(StatusCode::REQUEST_TIMEOUT, message));
            }
        };

    match tokio::time::timeout(WAIT_DEFAULT, cluster.faults.failure(id, hits)).await {
        Ok(None) => Ok(ok(&json!({"hits": hits}))),
        Ok(Some(reason)) => {
            Err(LabErrorResponse(StatusCode::CONFLICT, format!("the event of rule {id} failed: {reason}")))
        }
        Err(_) => Err(LabErrorResponse(
            StatusCode::REQUEST_TIMEOUT,
            format!("the event of rule {id} has not finished"),
        )),
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ReleaseBody {
    hold: String,
}

async fn release(State(lab): State<Arc<Lab>>, Path(name): Path<String>, bytes: Bytes) -> HandlerResult {
    let cluster = find(&lab, &name)?;
    let held = body::line(&bytes, |body: ReleaseBody| body.hold)?;
    if cluster.faults.release(&held) {
        return Ok(StatusCode::NO_CONTENT.into_response());
    }
    Err(LabErrorResponse(StatusCode::NOT_FOUND, format!("no rule has hold={held}")))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct EventBody {
    event: String,
}

async fn event(
    State(lab): State<Arc<Lab>>,
    Extension(caller): Extension<Caller>,
    Path(name): Path<String>,
    bytes: Bytes,
) -> HandlerResult {
    let cluster = find(&lab, &name)?;
    let line = body::line(&bytes, |body: EventBody| body.event)?;
    let mut event = ClusterEvent::parse(&line).map_err(invalid)?;
    event.caller = caller;

    cluster.run_event(&event).await.map_err(|reason| LabErrorResponse(StatusCode::CONFLICT, reason))?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

fn time_json(cluster: &VirtualCluster) -> Value {
    let (now, now_ms) = cluster.now();
    json!({"now": now, "now_ms": now_ms, "runs": cluster.clock.runs()})
}

async fn clock(State(lab): State<Arc<Lab>>, Path(name): Path<String>) -> HandlerResult {
    Ok(ok(&time_json(&*find(&lab, &name)?)))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ClockBody {
    clock: String,
}

async fn change_clock(State(lab): State<Arc<Lab>>, Path(name): Path<String>, bytes: Bytes) -> HandlerResult {
    let cluster = find(&lab, &name)?;
    let line = body::line(&bytes, |body: ClockBody| body.clock)?;
    let change = ClockChange::parse(&line).map_err(invalid)?;

    let happened = cluster.change_clock(change).await.map_err(invalid)?;
    let mut response = time_json(&cluster);
    response["happened"] = json!(happened);
    Ok(ok(&response))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct WaitBody {
    r#for: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct WaitQuery {
    timeout: Option<String>,
}

async fn wait(
    State(lab): State<Arc<Lab>>,
    Extension(caller): Extension<Caller>,
    Path(name): Path<String>,
    parameters: Parameters<WaitQuery>,
    bytes: Bytes,
) -> HandlerResult {
    let cluster = find(&lab, &name)?;
    let line = body::line(&bytes, |body: WaitBody| body.r#for)?;
    let condition = WaitCondition::parse(&line).map_err(invalid)?;
    let timeout = timeout(body::query(parameters)?.timeout.as_deref())?;

    // These could hold spuriously until the last acknowledged records become visible.
    if matches!(condition, WaitCondition::ExactRecords { .. } | WaitCondition::NoLag { .. }) {
        cluster.settle().await;
    }

    let client = client(&cluster, &caller).await?;
    condition
        .wait(&client, timeout)
        .await
        .map_err(|missing| LabErrorResponse(StatusCode::REQUEST_TIMEOUT, missing))?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RequestsQuery {
    client: Option<String>,
    last: Option<usize>,
}

/// Returns the most recent client requests, oldest first.
async fn requests(
    State(lab): State<Arc<Lab>>,
    Path(name): Path<String>,
    parameters: Parameters<RequestsQuery>,
) -> HandlerResult {
    let cluster = find(&lab, &name)?;
    let query = body::query(parameters)?;
    let limit = query.last.unwrap_or(REQUESTS_SHOWN);
    let entries = cluster.faults.journal(|journal| journal.last(query.client.as_deref(), limit));

    let to_json = |entry: klamm_server::faults::journal::RequestJournalEntry| {
        json!({
            "at_ms": entry.at_ms, "took_us": entry.took_us, "client": entry.client, "api": entry.api,
            "version": entry.version, "about": entry.about, "errors": entry.errors,
        })
    };
    Ok(ok(&entries.into_iter().map(to_json).collect()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_route_is_described() {
        let description: Value = serde_json::from_str(OPENAPI).expect("JSON");
        let described: Vec<_> = description["paths"].as_object().expect("paths").keys().cloned().collect();
        let source = include_str!("mod.rs");
        let routes =
            source.lines().filter_map(|line| line.trim().strip_prefix(".route(\"")?.split('"').next());
        let mut routes: Vec<_> =
            routes.filter(|route| !route.ends_with("openapi.json")).map(str::to_owned).collect();
        routes.sort();
        assert_eq!(described, routes);
    }

    #[test]
    fn wrong_wishes_are_explained() {
        let lab = Lab::new(klamm_server::logging::LogLevels::default()).expect("a lab");
        for (request, expected) in [
            (json!({"node": 3}), "unknown field `node`"),
            (json!({"nodes": "three"}), "nodes: invalid type"),
            (json!({"topics": "orders:3"}), "topics: invalid type"),
            (json!({"config": ["a=b"]}), "config: invalid type"),
            (json!({"config": {"a": null}}), "config.a: expected a string"),
            (json!({"keep": "true"}), "keep: invalid type"),
            (json!({"seed": "orders.yaml"}), "seed: invalid type"),
            (json!(["orders"]), "must be a JSON object"),
            (json!({"topics": ["a b"]}), "a topic name consists of letters"),
            (json!({"from": "base"}), "unknown snapshot base: create one first"),
        ] {
            let planned = body::object(&request.to_string().into()).and_then(|request| plan(&lab, &request));
            let Err(LabErrorResponse(status, reason)) = planned else { panic!("{request} is wrong") };
            assert!(status.is_client_error() && reason.contains(expected), "{reason}");
        }
    }
}
