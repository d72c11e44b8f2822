//! Access to the HTTP server. [Local](Trust::Local) clients need no login. Others authenticate as users of the broker,
//! by password, bearer token or client certificate, and need the permission of the route.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use parking_lot::Mutex;

use super::Admin;
use super::origin::{Refused, Route, Trust};
use klamm_base::clock::MonotonicMs;
use klamm_base::metrics::HTTP_LISTENER;
use klamm_metadata::granted::HASHES;
use klamm_metadata::image::{ScramCredentialImage, SecurityImage};
use klamm_security::acl::Operation;
use klamm_security::are_equal;
use klamm_security::caller::Caller;
use klamm_security::principal::Principal;
use klamm_security::sasl::{LoginRefusal, Mechanism};
use klamm_security::tls::ClientAuth;
use klamm_server::net::login::certificate_user;
use klamm_server::net::tls::ListenerTls;
use klamm_server::node::BrokerHandles;
use klamm_server::node::security::authenticator::{
    AuthenticationContext, LoginAttempt, LoginFailure, LoginProgress,
};
use klamm_server::node::security::listener::ListenerSecurity;

/// Permission that a route requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Permission {
    /// None: the probes of a supervisor have no user.
    Open,
    /// DESCRIBE on the cluster, if a listener has a login.
    Monitor,
    /// An operation on the cluster.
    Cluster(Operation),
}

/// Listeners whose credentials the HTTP port accepts.
#[derive(Debug, Default)]
pub(crate) struct HttpUsers {
    /// Listener with PLAIN or SCRAM.
    pub(crate) passwords: Option<Arc<ListenerSecurity>>,
    /// Listener with signed OAUTHBEARER tokens.
    pub(crate) tokens: Option<Arc<ListenerSecurity>>,
    /// Listener whose TLS settings the port uses, if they ask for client certificates.
    pub(crate) certificates: Option<Arc<ListenerSecurity>>,
    /// True if a password counts only along with a client certificate.
    pub(crate) passwords_need_certificate: bool,
    /// Likewise for a token.
    pub(crate) tokens_need_certificate: bool,
    /// True if some listener authenticated its clients at startup, by whatever means.
    pub(crate) is_secured: bool,
    pub(crate) tls: TlsListeners,
    /// True if the operator has waived the login of [`Permission::Monitor`].
    pub(crate) has_open_metrics: bool,
}

/// Listeners that a dynamic `ssl.client.auth` can make ask for certificates.
#[derive(Default)]
pub(crate) struct TlsListeners(pub(crate) Vec<Arc<ListenerTls>>);

impl std::fmt::Debug for TlsListeners {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} with TLS", self.0.len())
    }
}

/// Client of a connection.
#[derive(Clone)]
pub(super) struct HttpPeer {
    pub(super) address: SocketAddr,
    /// True if both ends of the connection have loopback addresses.
    pub(super) is_local: bool,
    /// True for HTTPS.
    pub(super) is_encrypted: bool,
    /// Name in its certificate.
    pub(super) certificate: Option<String>,
    pub(super) session: Arc<PasswordSession>,
}

/// User who has logged in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Authenticated {
    pub(super) principal: Principal,
    /// Time after which a Kafka client would have to log in again.
    pub(super) lifetime: Option<Duration>,
}

/// The last password that a connection has proven. Clients send it with each request, and checking it costs a slow hash.
#[derive(Default)]
pub(super) struct PasswordSession(Mutex<Option<Proof>>);

#[derive(Clone)]
struct Proof {
    header: HeaderValue,
    user: Authenticated,
    credentials: [Option<Arc<ScramCredentialImage>>; 2],
    until_ms: MonotonicMs,
}

fn credentials_of(user: &Authenticated, stored: &SecurityImage) -> [Option<Arc<ScramCredentialImage>>; 2] {
    HASHES.map(|hash| stored.credential(hash.code(), user.principal.name()).cloned())
}

impl PasswordSession {
    /// Time after which the password is checked again.
    const LIFETIME_MS: i64 = 5_000;

    /// The user, if the `Authorization` header and the user's stored credentials are those of the login.
    fn user(
        &self,
        headers: &HeaderMap,
        stored: &SecurityImage,
        now_ms: MonotonicMs,
    ) -> Option<Authenticated> {
        let Proof { header, user, credentials, .. } =
            self.0.lock().clone().filter(|proof| now_ms < proof.until_ms)?;
        let given = headers.get(header::AUTHORIZATION)?;
        (are_equal(given.as_bytes(), header.as_bytes()) && credentials == credentials_of(&user, stored))
            .then_some(user)
    }

    /// Remembers a login by password. A token can expire, so it is checked each time.
    fn begin(&self, headers: &HeaderMap, user: &Authenticated, stored: &SecurityImage, now_ms: MonotonicMs) {
        let is_basic = |value: &&HeaderValue| {
            value.as_bytes().get(..6).is_some_and(|scheme| scheme.eq_ignore_ascii_case(b"basic "))
        };
        let header = headers.get(header::AUTHORIZATION).filter(is_basic).cloned();
        *self.0.lock() = header.map(|header| Proof {
            header,
            user: user.clone(),
            credentials: credentials_of(user, stored),
            until_ms: now_ms + Self::LIFETIME_MS,
        });
    }
}

/// Check that a request has to pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Check {
    None,
    /// ACLs of `User:ANONYMOUS`, as on a broker where nobody logs in.
    Anonymous(Operation),
    Login(Operation),
}

impl HttpUsers {
    /// True if a listener authenticates its clients now. The port closes at once, although it takes certificates only after a restart.
    pub(crate) fn needs_login(&self) -> bool {
        self.is_secured || self.tls.0.iter().any(|tls| tls.0.settings().client_auth != ClientAuth::None)
    }

    /// The check of a remote client.
    fn check(&self, permission: Permission) -> Check {
        match permission {
            Permission::Monitor if self.needs_login() && !self.has_open_metrics => {
                Check::Login(Operation::Describe)
            }
            Permission::Open | Permission::Monitor => Check::None,
            Permission::Cluster(operation) if self.needs_login() => Check::Login(operation),
            Permission::Cluster(operation) => Check::Anonymous(operation),
        }
    }

    /// True if a listener has a login, and none has credentials that HTTP can carry.
    pub(crate) fn admits_nobody(&self) -> bool {
        self.needs_login() && self.passwords.is_none() && self.tokens.is_none() && self.certificates.is_none()
    }

    /// Accepted credentials, in words.
    pub(super) fn means(&self) -> String {
        let means = [
            (&self.passwords, "a user's password (basic authentication)"),
            (&self.tokens, "a bearer token"),
            (&self.certificates, "a client certificate over HTTPS"),
        ];
        let means: Vec<_> =
            means.iter().filter(|(listener, _)| listener.is_some()).map(|(_, name)| *name).collect();
        if means.is_empty() {
            return "nothing, as no listener has credentials that HTTP can carry: set klamm.http.trust.loopback=true and use \
                    localhost, or klamm.http.metrics.allow.anonymous=true for /metrics"
                .to_owned();
        }
        means.join(" or ")
    }

    /// Logs which routes other machines can use without a login.
    pub(super) fn announce(&self, address: SocketAddr, has_authorizer: bool, routes: &[(&str, Permission)]) {
        let is_open = |permission| match self.check(permission) {
            Check::None => true,
            Check::Anonymous(_) => !has_authorizer,
            Check::Login(_) => false,
        };
        let paths = |open: bool| {
            let paths = routes.iter().filter(|(_, permission)| is_open(*permission) == open);
            paths.map(|(path, _)| *path).collect::<Vec<_>>().join(" ")
        };
        let login = self.needs_login().then(|| self.means());
        tracing::info!(%address, open = paths(true), restricted = paths(false), login, "HTTP access from other machines");
    }

    /// Listener, mechanism and SASL message that stand for an `Authorization` header.
    fn credentials(&self, headers: &HeaderMap) -> Option<(&Arc<ListenerSecurity>, Mechanism, Vec<u8>)> {
        let (scheme, value) = headers.get(header::AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
        if scheme.eq_ignore_ascii_case("bearer") {
            let message = format!("n,,\x01auth=Bearer {}\x01\x01", value.trim());
            return Some((self.tokens.as_ref()?, Mechanism::OAuthBearer, message.into_bytes()));
        }
        let decoded =
            scheme.eq_ignore_ascii_case("basic").then(|| BASE64_STANDARD.decode(value.trim()).ok())??;
        let (user, password) = std::str::from_utf8(&decoded).ok()?.split_once(':')?;
        Some((self.passwords.as_ref()?, Mechanism::Plain, format!("\0{user}\0{password}").into_bytes()))
    }

    fn needs_certificate(&self, mechanism: Mechanism) -> bool {
        if mechanism == Mechanism::Plain {
            self.passwords_need_certificate
        } else {
            self.tokens_need_certificate
        }
    }

    /// Authenticates, unless the connection's [`PasswordSession`] has the proof.
    pub(super) async fn resume(
        self: &Arc<Self>,
        broker: &Arc<BrokerHandles>,
        client: &HttpPeer,
        headers: &HeaderMap,
    ) -> Result<Authenticated, Refused> {
        // The image precedes the login, so that a change during the login ends the session too.
        let image = broker.metadata.image();
        let now_ms = broker.clock.monotonic_ms();
        if let Some(user) = client.session.user(headers, &image.security, now_ms) {
            return Ok(user);
        }

        let user = self.authenticate(broker, client, headers).await?;
        client.session.begin(headers, &user, &image.security, now_ms);
        Ok(user)
    }

    /// Authenticates in a task of its own. A request is dropped when its client disconnects, and a wrong password has to
    /// be counted and logged all the same.
    async fn authenticate(
        self: &Arc<Self>,
        broker: &Arc<BrokerHandles>,
        client: &HttpPeer,
        headers: &HeaderMap,
    ) -> Result<Authenticated, (StatusCode, String)> {
        let users = Arc::clone(self);
        let broker = Arc::clone(broker);
        let client = client.clone();
        let headers = headers.clone();
        let login = async move { users.verify(&broker, &client, &headers).await };
        tokio::spawn(login).await.map_err(|error| (StatusCode::SERVICE_UNAVAILABLE, error.to_string()))?
    }

    /// Adds the accepted schemes to a response with status 401.
    pub(super) fn challenge(&self, response: &mut Response) {
        let challenges = [
            (&self.passwords, "Basic realm=\"klamm\", charset=\"UTF-8\""),
            (&self.tokens, "Bearer realm=\"klamm\""),
        ];
        for (listener, challenge) in challenges {
            if listener.is_some() && response.status() == StatusCode::UNAUTHORIZED {
                response.headers_mut().append(header::WWW_AUTHENTICATE, HeaderValue::from_static(challenge));
            }
        }
    }

    async fn verify(
        &self,
        broker: &BrokerHandles,
        client: &HttpPeer,
        headers: &HeaderMap,
    ) -> Result<Authenticated, (StatusCode, String)> {
        let entrance = entrance(broker, client.address);
        let login = if let Some((listener, mechanism, message)) = self.credentials(headers) {
            if self.needs_certificate(mechanism) && client.certificate.is_none() {
                let reason =
                    "the listener of this user also requires a client certificate: send one over HTTPS";
                entrance.failed(&LoginFailure::Protocol(reason.to_owned()), 0).await;
                return Err((StatusCode::UNAUTHORIZED, reason.to_owned()));
            }

            let attempt = LoginAttempt::new(listener, mechanism, client.address.ip());
            match log_in(broker, attempt, mechanism, message).await {
                Ok(login) => Some(login),
                Err(failure) => {
                    entrance.failed(&failure, listener.failure_delay_ms).await;
                    let (status, reason) = if let LoginFailure::Unavailable(_) = failure {
                        (StatusCode::SERVICE_UNAVAILABLE, "cannot verify credentials now: try again")
                    } else if mechanism == Mechanism::Plain {
                        (StatusCode::UNAUTHORIZED, "unknown user or wrong password")
                    } else {
                        (StatusCode::UNAUTHORIZED, "invalid or expired token")
                    };
                    return Err((status, reason.to_owned()));
                }
            }
        } else if let Some(listener) = &self.certificates
            && let Some(name) = &client.certificate
        {
            let login = certificate_user(listener, name, entrance).await;
            login.map(|login| Authenticated { principal: login.principal, lifetime: None })
        } else {
            if headers.contains_key(header::AUTHORIZATION) {
                let reason = "malformed Authorization header, or a scheme that no listener has".to_owned();
                entrance.failed(&LoginFailure::Protocol(reason), 0).await;
            }
            None
        };

        let Some(login) = login else {
            let hint = format!("authenticate as a user of the broker; this port accepts {}", self.means());
            return Err((StatusCode::UNAUTHORIZED, hint));
        };
        entrance.succeeded();
        Ok(login)
    }
}

/// The HTTP port as a place of authentication.
pub(super) fn entrance(broker: &BrokerHandles, peer: SocketAddr) -> AuthenticationContext<'_> {
    AuthenticationContext { broker, listener: HTTP_LISTENER, peer, is_reauthentication: false }
}

/// Performs a login of one message, whose session lasts for one request.
async fn log_in(
    broker: &BrokerHandles,
    mut attempt: LoginAttempt,
    mechanism: Mechanism,
    message: Vec<u8>,
) -> Result<Authenticated, LoginFailure> {
    match attempt.step(broker, message.into()).await? {
        LoginProgress::Complete(_, login, Some(0)) => {
            Err(LoginFailure::Refused(mechanism, LoginRefusal::expired(&login)))
        }
        LoginProgress::Complete(_, login, lifetime_ms) => Ok(Authenticated {
            principal: login.principal,
            lifetime: lifetime_ms.map(|ms| Duration::from_millis(ms.unsigned_abs())),
        }),
        LoginProgress::Challenge(_) => Err(attempt
            .pending_refusal()
            .unwrap_or_else(|| LoginFailure::Protocol("incomplete login".to_owned()))),
    }
}

/// State of the guard of one route.
#[derive(Clone)]
pub(super) struct RouteGuard {
    pub(super) admin: Arc<Admin>,
    pub(super) path: &'static str,
    pub(super) permission: Permission,
}

impl RouteGuard {
    /// Returns the identity with which the route may send requests to the cluster.
    pub(super) async fn admit(&self, parts: &Parts) -> Result<Caller, Refused> {
        let Admin { broker, users, hosts, .. } = &*self.admin;
        let client = parts.extensions.get::<HttpPeer>();
        let client = client.ok_or_else(|| (StatusCode::FORBIDDEN, "unknown client".to_owned()))?;
        let check = users.check(self.permission);
        let host = client.address.ip();
        let anonymous = || Ok(Caller::User { principal: Principal::anonymous(), host });

        let route = match self.permission {
            Permission::Open => return anonymous(),
            Permission::Monitor => Route::Metrics,
            Permission::Cluster(_) if self.path == super::LAB.0 => Route::Lab,
            Permission::Cluster(_) => Route::Denied,
        };

        let has_login = matches!(check, Check::Login(_));
        if hosts.admit(route, has_login, client, parts)? == Trust::Local {
            return if route == Route::Metrics { anonymous() } else { Ok(Caller::Node) };
        }

        let (principal, operation) = match check {
            Check::None => return anonymous(),
            Check::Anonymous(operation) => (Principal::anonymous(), operation),
            Check::Login(operation) => {
                (users.authenticate(broker, client, &parts.headers).await?.principal, operation)
            }
        };

        if !broker.can_authorize(&principal) {
            return Err((
                StatusCode::SERVICE_UNAVAILABLE,
                "the ACLs are not loaded yet: try again".to_owned(),
            ));
        }
        if broker.may_on_cluster(&principal, host, operation, self.path) {
            return Ok(Caller::User { principal, host });
        }
        Err((StatusCode::FORBIDDEN, format!("{} needs the permission {operation} on the cluster", self.path)))
    }

    pub(super) fn refusal(&self, status: StatusCode, message: &str) -> Response {
        let mut response = if self.path == super::LAB.0 {
            let body = serde_json::json!({"error": message});
            (status, [(header::CONTENT_TYPE, "application/json")], format!("{body}\n")).into_response()
        } else {
            (status, format!("{message}\n")).into_response()
        };
        self.admin.users.challenge(&mut response);
        response
    }
}

/// Lets a request through if its client has the permission of the route, and attaches its [`Caller`].
pub(super) async fn guard(State(guard): State<RouteGuard>, request: Request, next: Next) -> Response {
    let (mut parts, body) = request.into_parts();
    match guard.admit(&parts).await {
        Ok(caller) => {
            parts.extensions.insert(caller);
            next.run(Request::from_parts(parts, body)).await
        }
        Err((status, message)) => guard.refusal(status, &message),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_holds_for_the_same_password_and_a_short_time() {
        let headers =
            |value| HeaderMap::from_iter([(header::AUTHORIZATION, HeaderValue::from_static(value))]);
        let session = PasswordSession::default();
        let stored = SecurityImage::default();
        let bob = Authenticated { principal: Principal::user("bob"), lifetime: None };
        session.begin(&headers("Basic one"), &bob, &stored, MonotonicMs::new(0));
        assert_eq!(
            session.user(&headers("Basic one"), &stored, MonotonicMs::new(PasswordSession::LIFETIME_MS - 1)),
            Some(bob.clone())
        );
        assert_eq!(
            session.user(&headers("Basic one"), &stored, MonotonicMs::new(PasswordSession::LIFETIME_MS)),
            None
        );
        assert_eq!(session.user(&headers("Basic two"), &stored, MonotonicMs::new(0)), None);
        assert_eq!(session.user(&HeaderMap::new(), &stored, MonotonicMs::new(0)), None);
        session.begin(&headers("Bearer one"), &bob, &stored, MonotonicMs::new(0));
        assert_eq!(session.user(&headers("Bearer one"), &stored, MonotonicMs::new(0)), None);
    }

    fn listener() -> Option<Arc<ListenerSecurity>> {
        Some(Arc::new(ListenerSecurity::open()))
    }

    #[test]
    fn checks_depend_on_the_route_and_the_broker() {
        let open = HttpUsers::default();
        let passwords = HttpUsers { passwords: listener(), is_secured: true, ..HttpUsers::default() };
        let kerberos = HttpUsers { is_secured: true, ..HttpUsers::default() };
        let scraped = HttpUsers { is_secured: true, has_open_metrics: true, ..HttpUsers::default() };
        let none = Check::None;
        let (describe, all) = (Check::Login(Operation::Describe), Check::Login(Operation::All));
        let anonymous = Check::Anonymous(Operation::All);
        for (users, expected) in [
            (&open, [none, anonymous]),
            (&passwords, [describe, all]),
            (&kerberos, [describe, all]),
            (&scraped, [none, all]),
        ] {
            let check = |permission| users.check(permission);
            assert_eq!(check(Permission::Open), none);
            let checks = [Permission::Monitor, Permission::Cluster(Operation::All)].map(check);
            assert_eq!(checks, expected, "{users:?}");
        }
    }

    #[test]
    fn authorization_headers_become_sasl_messages() {
        let read = |users: &HttpUsers, value: &str| {
            let mut headers = HeaderMap::new();
            headers.insert(header::AUTHORIZATION, value.parse().expect("a header"));
            users.credentials(&headers).map(|(_, mechanism, message)| (mechanism, message))
        };
        let users = HttpUsers { passwords: listener(), tokens: listener(), ..HttpUsers::default() };
        let basic = format!("basic {}", BASE64_STANDARD.encode("alice:se:cret"));
        assert_eq!(read(&users, &basic), Some((Mechanism::Plain, b"\0alice\0se:cret".to_vec())));
        let bearer = (Mechanism::OAuthBearer, b"n,,\x01auth=Bearer a.b.c\x01\x01".to_vec());
        assert_eq!(read(&users, "Bearer a.b.c"), Some(bearer));
        for wrong in ["Basic", "Basic *", "Basic YQ==", "Negotiate YQ=="] {
            assert_eq!(read(&users, wrong), None, "{wrong}");
        }
        for unavailable in [&basic, "Bearer a.b.c"] {
            assert_eq!(read(&HttpUsers::default(), unavailable), None, "{unavailable}");
        }
    }
}
