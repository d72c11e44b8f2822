//! Serves the web console on the HTTP port: admits a request, and lets the console act as its user.

mod entry;
mod user;

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::request::Parts;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use futures_util::future::BoxFuture;

use super::Admin;
use super::access::{Authenticated, HttpPeer, HttpUsers};
use super::lease::Lease;
use super::origin::{Refused, Route};
use klamm_client::client_config::ClientConfig;
use klamm_client::cluster::Cluster;
use klamm_client::failure::Failure;
use klamm_console::{Console, Root, refusal};
use klamm_security::caller::Caller;
use klamm_security::principal::Principal;
use klamm_server::node::schemas::RegistryUser;
use user::ConsoleUser;

pub(crate) use entry::ConsolePolicy;

/// Path that makes a browser ask for a password, which it then sends with all other requests.
pub(super) const LOGIN: &str = "/login";
/// Times for which a request keeps its connection beyond the lifetime. A live tail takes two minutes.
const REQUEST_TIME: Duration = Duration::from_secs(150);
const DOWNLOAD_TIME: Duration = Duration::from_secs(1_800);

/// Creates a client of the cluster that acts as the caller.
pub(crate) type Connect =
    Box<dyn Fn(Caller, ClientConfig) -> BoxFuture<'static, Result<Arc<Cluster>, Failure>> + Send + Sync>;

/// The console of a node, with what decides who may use it.
pub(crate) struct ServedConsole {
    pub(crate) console: Arc<Console>,
    pub(crate) policy: ConsolePolicy,
    /// Logins of the listener that applications use.
    pub(crate) users: Arc<HttpUsers>,
    /// False if the port checks client certificates against another listener's CAs than that one's.
    pub(crate) trusts_certificates: bool,
    pub(crate) connect: Connect,
}

impl ServedConsole {
    pub(super) async fn admit(
        self: &Arc<Self>,
        admin: &Arc<Admin>,
        parts: &Parts,
    ) -> Result<ConsoleUser, Refused> {
        let broker = &admin.broker;
        let client = parts.extensions.get::<HttpPeer>();
        let client = client.ok_or_else(|| (StatusCode::FORBIDDEN, "The client is unknown.".to_owned()))?;
        let needs_login = self.users.needs_login();
        let trust = admin.hosts.admit(Route::Console, needs_login, client, parts)?;
        self.policy.check(client, trust)?;
        if !broker.caught_up.initialized() {
            let reason = admin.progress.why_not_ready(broker).unwrap_or_default();
            return Err((StatusCode::SERVICE_UNAVAILABLE, format!("The node is not ready: {reason}")));
        }
        let Authenticated { principal, lifetime } = if needs_login {
            self.log_in(admin, client, parts).await?
        } else {
            Authenticated { principal: Principal::anonymous(), lifetime: None }
        };
        let rights =
            Arc::new(RegistryUser { broker: Arc::clone(broker), principal, host: client.address.ip() });
        Ok(ConsoleUser { served: Arc::clone(self), admin: Arc::clone(admin), rights, lifetime })
    }

    async fn log_in(
        &self,
        admin: &Admin,
        client: &HttpPeer,
        parts: &Parts,
    ) -> Result<Authenticated, Refused> {
        if self.users.admits_nobody() {
            let message = "The console needs a login, and no listener has credentials that HTTP can carry. Add PLAIN, \
                           SCRAM or signed OAUTHBEARER tokens to one.";
            return Err((StatusCode::FORBIDDEN, message.to_owned()));
        }
        let certificate = client.certificate.clone().filter(|_| self.trusts_certificates);
        let user = self
            .users
            .resume(&admin.broker, &HttpPeer { certificate, ..client.clone() }, &parts.headers)
            .await;
        user.map_err(|(status, cause)| (status, format!("The console needs a login: {cause}.")))
    }

    pub(super) async fn respond(&self, user: ConsoleUser, parts: &Parts, body: Body) -> Response {
        let lease = parts.extensions.get::<Lease>().cloned().unwrap_or_default();
        lease.extend(REQUEST_TIME);
        let response = Box::pin(self.console.respond(parts, body, Arc::new(user))).await;
        if response.headers().contains_key(header::CONTENT_DISPOSITION) {
            lease.extend(DOWNLOAD_TIME);
        }
        response
    }

    pub(super) fn refuse(&self, parts: &Parts, (status, message): &Refused) -> Response {
        let mut response = refusal(parts, *status, message);
        self.users.challenge(&mut response);
        response
    }
}

/// Serves the paths that no other route has.
pub(super) async fn fallback(State(admin): State<Arc<Admin>>, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    // Also without a console, as the list of routes uses the style sheet.
    if let Some(asset) = klamm_console::asset(&parts) {
        return asset;
    }
    let path = parts.uri.path();
    let Some(served) = admin.console.as_ref().filter(|_| path == LOGIN || klamm_console::has_path(path))
    else {
        return StatusCode::NOT_FOUND.into_response();
    };
    match served.admit(&admin, &parts).await {
        Ok(_) if path == LOGIN => klamm_console::protect(Root::of(&parts).redirect("/")),
        Ok(user) => served.respond(user, &parts, body).await,
        Err(refused) => served.refuse(&parts, &refused),
    }
}
