//! HTTP servers: one for the console, Prometheus metrics and health checks, and one for the schema registry.

mod access;
pub(crate) mod console;
mod denied;
mod index;
pub mod lease;
mod origin;
pub(crate) mod registry;
mod server;

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{RawQuery, State};
use axum::http::{StatusCode, header};
use axum::middleware::from_fn_with_state;
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, any, get};

use access::{Permission, RouteGuard};
use klamm_base::metrics::HTTP_LISTENER;
use klamm_base::process::descriptors::Descriptors;
use klamm_security::acl::Operation;
use klamm_server::exporter::MetricsExporter;
use klamm_server::exporter::scrape::scrape;
use klamm_server::net::sockets::ListenerSockets;
use klamm_server::net::tls::ListenerTls;
use klamm_server::node::BrokerHandles;
use klamm_server::node::readiness::{StartupProgress, why_not_in_sync, why_not_voting};
use klamm_storage::StoreHealth;
use server::PortLimits;

pub(crate) use access::{HttpUsers, TlsListeners};
pub(crate) use origin::Hosts;

/// Content type of Prometheus' text format.
const METRICS_CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// State of the HTTP server.
pub(crate) struct Admin {
    pub(crate) broker: Arc<BrokerHandles>,
    /// Listeners whose users may connect from other machines.
    pub(crate) users: Arc<HttpUsers>,
    pub(crate) hosts: Arc<Hosts>,
    /// Routes of the lab, with their own state.
    pub(crate) routes: Option<Router>,
    /// Certificates for HTTPS.
    pub(crate) tls: Option<Arc<ListenerTls>>,
    /// Progress of the startup.
    pub(crate) progress: Arc<StartupProgress>,
    pub(crate) exporter: Arc<MetricsExporter>,
    pub(crate) console: Option<Arc<console::ServedConsole>>,
}

/// Serves until the broker stops. Starts before the broker is ready.
pub(crate) async fn run(sockets: ListenerSockets, admin: Admin) {
    let tls = admin.tls.clone();
    let broker = Arc::clone(&admin.broker);
    let lab = admin.routes.clone().filter(Router::has_routes);

    let mut permissions: Vec<_> = routes().iter().map(|(path, permission, _)| (*path, *permission)).collect();
    if lab.is_some() {
        permissions.push(LAB);
    }
    if !(admin.hosts.trusts_loopback && sockets.local().ip().to_canonical().is_loopback()) {
        admin.users.announce(sockets.local(), broker.access.is_some(), &permissions);
    }
    if admin.users.is_secured {
        // Alerts on an increase need the counters before the first failure.
        broker.metrics.listener(HTTP_LISTENER);
    }

    let admin = Arc::new(admin);
    let guard = |(path, permission)| {
        from_fn_with_state(RouteGuard { admin: Arc::clone(&admin), path, permission }, access::guard)
    };
    let mut router = lab.map(|lab| lab.route_layer(guard(LAB))).unwrap_or_default();
    for (path, permission, route) in routes() {
        let route = route.with_state(Arc::clone(&admin));
        // The console has rules of its own, so `index` applies the guard itself.
        router = router.route(path, if path == "/" { route } else { route.layer(guard((path, permission))) });
    }
    let router = router.fallback_service(any(console::fallback).with_state(Arc::clone(&admin)));

    let connections_max = usize::try_from(Descriptors::now().admin).unwrap_or(usize::MAX);
    let limits = PortLimits {
        connections_max,
        head_bytes_max: 16 << 10,
        request: Duration::from_secs(1),
        quota: None,
    };
    server::serve(sockets, router, broker, tls, limits).await;
}

/// All routes but the lab's, each with the permission that it requires.
fn routes() -> [(&'static str, Permission, MethodRouter<Arc<Admin>>); 5] {
    [
        ("/healthz", Permission::Open, get(health)),
        ("/readyz", Permission::Open, get(ready)),
        ("/", Permission::Monitor, get(index::index)),
        ("/metrics", Permission::Monitor, get(metrics)),
        // It names users, hosts and topics regardless of their ACLs. With ALTER, a user can create any ACL anyway.
        ("/denied", Permission::Cluster(Operation::Alter), get(denied::denied)),
    ]
}

/// Permission of all routes of the lab, which reads every record and breaks requests.
const LAB: (&str, Permission) = ("/lab", Permission::Cluster(Operation::All));

/// All paths.
#[cfg(feature = "test-util")]
pub fn paths() -> Vec<&'static str> {
    routes().into_iter().map(|(path, ..)| path).collect()
}

/// Fails only when a restart is the remedy. Temporary problems are reported in the body.
async fn health(State(admin): State<Arc<Admin>>) -> Response {
    let health = admin.broker.logs.store().health().borrow().clone();
    match (health.is_sound(), health.is_broken()) {
        (true, _) => "ok\n".into_response(),
        (false, false) => format!("alive, but {health}\n").into_response(),
        (false, true) => (StatusCode::SERVICE_UNAVAILABLE, format!("{health}\n")).into_response(),
    }
}

/// `?exclude=disk-space` is for routing: a node with a full disk still serves reads, and the deletions that free it.
/// `?include=in-sync` is for rolling restarts. With both, a full disk excuses the replicas, which cannot catch up.
async fn ready(State(admin): State<Arc<Admin>>, RawQuery(query): RawQuery) -> Response {
    const IN_SYNC: &str = "include=in-sync";

    let pairs: Vec<_> = query.iter().flat_map(|query| query.split('&')).collect();
    let is_misspelt = |pair: &&str| {
        (pair.starts_with("include") || pair.to_lowercase().contains("sync")) && *pair != IN_SYNC
    };
    if pairs.iter().any(is_misspelt) {
        return (StatusCode::BAD_REQUEST, format!("unknown check: expected {IN_SYNC}\n")).into_response();
    }

    let broker = &admin.broker;
    let may_be_full = pairs.contains(&"exclude=disk-space");
    let is_healthy = if may_be_full { StoreHealth::accepts_metadata } else { StoreHealth::accepts_records };
    let mut problem = admin.progress.why_not_ready_for(broker, is_healthy);

    if problem.is_none() && pairs.contains(&IN_SYNC) {
        let is_excused = may_be_full && !broker.logs.store().health().borrow().accepts_records();
        if !is_excused {
            let min_isr = broker.metadata.broker_config().min_insync_replicas;
            problem = why_not_in_sync(&broker.metadata.image(), broker.node_id, min_isr)
                .or_else(|| why_not_voting(broker));
        }
    }

    match problem {
        None => "ready\n".into_response(),
        Some(problem) => (StatusCode::SERVICE_UNAVAILABLE, format!("not ready: {problem}\n")).into_response(),
    }
}

async fn metrics(State(admin): State<Arc<Admin>>) -> Response {
    match scrape(Arc::clone(&admin.exporter)).await {
        Ok(text) => ([(header::CONTENT_TYPE, METRICS_CONTENT_TYPE)], text).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n")).into_response(),
    }
}
