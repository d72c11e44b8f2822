//! HTTP server for Prometheus metrics and health checks.

mod access;
mod coordinators;
mod denied;
mod elections;
mod groups;
mod history;
pub mod lease;
pub(crate) mod origin;
mod process;
mod readiness;
mod scrape;
mod server;
mod topics;

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::middleware::from_fn_with_state;
use axum::response::{Html, IntoResponse, Response};
use axum::routing::{MethodRouter, get};
use tokio_util::sync::CancellationToken;

use crate::api::BrokerHandles;
use crate::net::sockets::Sockets;
use crate::net::tls::ListenerTls;
use crate::quota::Quotas;
use crate::telemetry::Telemetry;
use klamm_base::clock::Clock;
use klamm_base::metrics::{HTTP_LISTENER, Metrics};
use klamm_coordinator::group::coordinator::GroupCoordinator;
use klamm_coordinator::share_state::coordinator::ShareCoordinator;
use klamm_coordinator::transaction::coordinator::TransactionCoordinator;
use klamm_log::LogManager;
use klamm_metadata::Metadata;
use klamm_replication::manager::ReplicaManager;
use klamm_security::acl::Operation;
use klamm_share_partition::manager::SharePartitionManager;

pub(crate) use access::HttpUsers;
use access::{Guard, Permission};
pub use elections::Elections;
use groups::EndOffsets;
use process::Idleness;
pub use readiness::Progress;

/// Content type of Prometheus' text format.
const METRICS_CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Parts of the broker whose state is reported.
pub struct Admin {
    /// Connections to other brokers.
    pub(crate) broker: Arc<BrokerHandles>,
    /// Listeners whose users may connect from other machines.
    pub(crate) users: HttpUsers,
    /// Routes of the lab, with their own state.
    pub routes: Option<Router>,
    /// Certificates for HTTPS.
    pub(crate) tls: Option<Arc<ListenerTls>>,
    pub metrics: Arc<Metrics>,
    pub metadata: Arc<Metadata>,
    pub logs: Arc<LogManager>,
    pub replicas: Arc<ReplicaManager>,
    pub elections: Arc<Elections>,
    pub groups: Arc<GroupCoordinator>,
    pub transactions: Arc<TransactionCoordinator>,
    pub telemetry: Arc<Telemetry>,
    pub quotas: Arc<Quotas>,
    pub clock: Clock,
    pub shares: Arc<SharePartitionManager>,
    pub share_state: Arc<ShareCoordinator>,
    /// Progress of the start.
    pub progress: Arc<Progress>,
    /// Cancelled when the broker stops: it is not ready from then on.
    pub stopping: CancellationToken,
}

struct Shared {
    admin: Admin,
    idleness: Idleness,
    ends: EndOffsets,
}

/// Serves until the broker stops. Starts before the broker is ready.
pub(crate) async fn run(sockets: Sockets, admin: Admin) {
    let (stopping, tls) = (admin.stopping.clone(), admin.tls.clone());
    let (broker, lab) = (Arc::clone(&admin.broker), admin.routes.clone().filter(Router::has_routes));
    let mut permissions: Vec<_> = routes().iter().map(|(path, permission, _)| (*path, *permission)).collect();
    permissions.extend(lab.is_some().then_some(LAB));
    admin.users.announce(sockets.local(), broker.access.is_some(), &permissions);
    if admin.users.is_secured {
        // Alerts on an increase need the counters before the first failure.
        broker.metrics.listener(HTTP_LISTENER);
    }
    let shared = Arc::new(Shared { admin, idleness: Idleness::now(), ends: EndOffsets::default() });
    let guard = |(path, permission)| {
        from_fn_with_state(Guard { shared: Arc::clone(&shared), path, permission }, access::guard)
    };
    let mut router = lab.map(|lab| lab.route_layer(guard(LAB))).unwrap_or_default();
    for (path, permission, route) in routes() {
        router = router.route(path, route.with_state(Arc::clone(&shared)).layer(guard((path, permission))));
    }
    server::serve(sockets, router, broker, tls, &stopping).await;
}

/// All routes but the lab's, each with the permission that it requires.
fn routes() -> [(&'static str, Permission, MethodRouter<Arc<Shared>>); 5] {
    [
        ("/healthz", Permission::Open, get(health)),
        ("/readyz", Permission::Open, get(ready)),
        ("/", Permission::Monitor, get(index)),
        ("/metrics", Permission::Monitor, get(metrics)),
        // It names users, hosts and topics regardless of their ACLs. With ALTER, a user can create any ACL anyway.
        ("/denied", Permission::Cluster(Operation::Alter), get(denied::denied)),
    ]
}

/// Permission of all routes of the lab, which reads every record and breaks requests.
const LAB: (&str, Permission) = ("/lab", Permission::Cluster(Operation::All));

/// All paths.
#[cfg(test)]
pub(crate) fn paths() -> Vec<&'static str> {
    routes().into_iter().map(|(path, ..)| path).collect()
}

async fn index() -> Html<&'static str> {
    Html(concat!(
        "<!doctype html><title>klamm</title><h1>klamm ",
        env!("CARGO_PKG_VERSION"),
        "</h1><p><a href=\"/metrics\">/metrics</a> for Prometheus, ",
        "<a href=\"/healthz\">/healthz</a>, <a href=\"/readyz\">/readyz</a>, <a href=\"/denied\">/denied</a> for refused requests.\n"
    ))
}

/// Fails only when a restart is the remedy. Temporary problems are reported in the body.
async fn health(State(shared): State<Arc<Shared>>) -> Response {
    let health = shared.admin.logs.store().health().borrow().clone();
    match (health.is_sound(), health.is_broken()) {
        (true, _) => "ok\n".into_response(),
        (false, false) => format!("alive, but {health}\n").into_response(),
        (false, true) => (StatusCode::SERVICE_UNAVAILABLE, format!("{health}\n")).into_response(),
    }
}

async fn ready(State(shared): State<Arc<Shared>>) -> Response {
    match shared.admin.why_not_ready() {
        None => "ready\n".into_response(),
        Some(why) => (StatusCode::SERVICE_UNAVAILABLE, format!("not ready: {why}\n")).into_response(),
    }
}

async fn metrics(State(shared): State<Arc<Shared>>) -> Response {
    match scrape::scrape(shared).await {
        Ok(text) => ([(header::CONTENT_TYPE, METRICS_CONTENT_TYPE)], text).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n")).into_response(),
    }
}

fn count(number: usize) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}
