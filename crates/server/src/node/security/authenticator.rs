//! Authentication of a client, the same for its first login, for re-authentication, and on the HTTP port.
//!
//! A [`LoginAttempt`] verifies credentials and checks their expiry. [`AuthenticationContext`] counts, logs and delays
//! the result.

use std::future::poll_fn;
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;

use bytes::Bytes;

use super::listener::ListenerSecurity;
use super::login_pool::{ClaimedIdentity, QUEUED_MAX};
use super::users::{ListenerCredentials, LoginThread};
use crate::node::BrokerHandles;
use crate::node::failure_log::ClientFailureKind;
use klamm_activity::explain::connection::ConnectionStage;
use klamm_base::metrics::LoginEvent;
use klamm_base::process::end::catch_panic;
use klamm_base::text::clipped;
use klamm_metadata::MetadataImage;
use klamm_security::principal::NODE_USER;
use klamm_security::sasl::server::Authentication;
use klamm_security::sasl::{Login, LoginRefusal, Mechanism, SaslStep};

/// Maximum number of characters of a user name in the log.
const USER_CHARS_MAX: usize = 128;
/// Maximum number of characters of a reason in the log.
const REASON_CHARS_MAX: usize = 512;

/// End of a login that did not succeed.
#[derive(Debug, PartialEq, Eq)]
pub enum LoginFailure {
    /// Invalid credentials.
    Refused(Mechanism, LoginRefusal),
    /// Failed TLS handshake, or a request that has no place in a login.
    Protocol(String),
    /// The broker cannot decide now. It closes the connection, so that the client retries: after
    /// SASL_AUTHENTICATION_FAILED, Java clients give up.
    Unavailable(String),
    /// The client left or fell silent, as port probes do. That is not counted.
    Abandoned(String),
}

impl LoginFailure {
    /// Stage at which the login failed, given that of a violation of the protocol; `None` if the client has only left.
    pub(crate) fn stage(&self, protocol_stage: ConnectionStage) -> Option<ConnectionStage> {
        match self {
            Self::Refused(..) => Some(ConnectionStage::Credentials),
            Self::Protocol(_) => Some(protocol_stage),
            Self::Unavailable(_) => Some(ConnectionStage::Unavailable),
            Self::Abandoned(_) => None,
        }
    }

    /// Reason for operators. It has no secret.
    pub(crate) fn reason(&self) -> String {
        match self {
            Self::Refused(mechanism, refusal) => describe(*mechanism, refusal),
            Self::Protocol(reason) | Self::Unavailable(reason) | Self::Abandoned(reason) => reason.clone(),
        }
    }
}

/// Result of a step that did not fail.
pub enum LoginProgress {
    Challenge(Vec<u8>),
    /// Last message, user, and lifetime of the session in milliseconds if it has one. A lifetime of 0 permits no request.
    Complete(Vec<u8>, Login, Option<i64>),
}

/// Login with one mechanism that is under way.
pub struct LoginAttempt {
    listener: Arc<ListenerSecurity>,
    peer: IpAddr,
    authentication: Authentication,
    has_begun: bool,
    /// True if credentials were looked up that the broker may not have loaded or updated yet.
    is_premature: bool,
}

/// Arguments of one step, which can move to the pool.
struct LoginStepInput {
    listener: Arc<ListenerSecurity>,
    image: Arc<MetadataImage>,
    cluster_id: Arc<str>,
    token: Bytes,
    now_ms: i64,
}

/// Result of one step.
struct LoginStepOutput {
    result: Result<SaslStep, LoginRefusal>,
    needs_pool: Option<ClaimedIdentity>,
    used_metadata: bool,
}

impl LoginStepInput {
    fn run(&self, authentication: &mut Authentication, thread: LoginThread) -> LoginStepOutput {
        let users = ListenerCredentials::new(&self.listener, &self.image.security, &self.cluster_id, thread);
        let mechanism = authentication.mechanism();
        let nonce = uuid::Uuid::new_v4().simple().to_string();
        let result = catch_panic(|| authentication.step(&self.token, &nonce, self.now_ms, &users))
            .unwrap_or_else(|| Err(unreadable()));

        LoginStepOutput {
            result: result.map_err(|refusal| users.without_unknown_name(mechanism, refusal)),
            needs_pool: users.needs_pool.get(),
            used_metadata: users.used_metadata.get(),
        }
    }

    /// Repeats a step in the pool. Only the first step of a mechanism looks at credentials, so a new exchange can do that.
    /// Also returns whether the client has proven its identity.
    fn run_in_pool(&self, mechanism: Mechanism) -> ((Authentication, LoginStepOutput), bool) {
        let mut authentication = Authentication::new(mechanism);
        let output = self.run(&mut authentication, LoginThread::Pool);
        let is_proven = match output.result {
            Ok(SaslStep::Complete(..)) => true,
            Ok(SaslStep::Continue(_)) => mechanism == Mechanism::Gssapi,
            Err(_) => false,
        };
        ((authentication, output), is_proven)
    }
}

fn unreadable() -> LoginRefusal {
    LoginRefusal { user: None, message: None, reason: "unreadable message".into() }
}

/// Awaits a future that parses the input of an unauthenticated client. `None` if it panicked.
pub(crate) async fn catch_future_panic<T>(reading: impl Future<Output = T>) -> Option<T> {
    let mut reading = pin!(reading);
    poll_fn(|task| match catch_panic(|| reading.as_mut().poll(task)) {
        Some(poll) => poll.map(Some),
        None => Poll::Ready(None),
    })
    .await
}

impl LoginAttempt {
    pub fn new(listener: &Arc<ListenerSecurity>, mechanism: Mechanism, peer: IpAddr) -> Self {
        let authentication = Authentication::new(mechanism);
        Self { listener: Arc::clone(listener), peer, authentication, has_begun: false, is_premature: false }
    }

    pub(crate) fn mechanism(&self) -> Mechanism {
        self.authentication.mechanism()
    }

    /// Refusal that is already decided, and only waits for the client's acknowledgement.
    pub fn pending_refusal(&self) -> Option<LoginFailure> {
        let refusal = self.authentication.pending_refusal()?;
        Some(LoginFailure::Refused(self.mechanism(), refusal.clone()))
    }

    /// Takes the client's next token.
    ///
    /// # Errors
    /// The failure with which the login ends.
    pub async fn step(
        &mut self,
        broker: &BrokerHandles,
        token: Bytes,
    ) -> Result<LoginProgress, LoginFailure> {
        let mechanism = self.mechanism();
        let refused = |refusal| LoginFailure::Refused(mechanism, refusal);

        let is_first_step = !self.has_begun;
        self.has_begun = true;
        if is_first_step && mechanism == Mechanism::OAuthBearer {
            catch_future_panic(self.listener.bearer.prepare(&token))
                .await
                .ok_or_else(|| refused(unreadable()))?;
        }

        match self.verify(broker, token).await? {
            Ok(SaslStep::Continue(challenge)) => Ok(LoginProgress::Challenge(challenge)),
            Ok(SaslStep::Complete(..)) if self.is_premature => Err(LoginFailure::Unavailable(
                "the users of this node's options are not stored yet".to_owned(),
            )),
            // Nodes use PLAIN. An identity provider or a KDC may let anybody choose their name.
            Ok(SaslStep::Complete(_, login))
                if mechanism != Mechanism::Plain && login.principal.name() == NODE_USER =>
            {
                let reason = "the name is reserved for the nodes".into();
                Err(refused(LoginRefusal { user: Some(NODE_USER.to_owned()), message: None, reason }))
            }
            Ok(SaslStep::Complete(last_message, login)) => {
                let limit_ms = self.listener.session_ms.get(&mechanism).copied().filter(|limit| *limit > 0);
                let lifetime_ms =
                    lifetime_ms(mechanism, &login, limit_ms, broker.clock.now_ms()).map_err(refused)?;
                Ok(LoginProgress::Complete(last_message, login, lifetime_ms))
            }
            Err(refusal) if self.is_premature => Err(LoginFailure::Unavailable(format!(
                "credentials are not loaded from the metadata yet ({})",
                describe(mechanism, &refusal)
            ))),
            Err(refusal) => Err(refused(refusal)),
        }
    }

    /// Runs a step on this thread, or in the pool if it turns out to be expensive. The outer error is an overloaded pool.
    async fn verify(
        &mut self,
        broker: &BrokerHandles,
        token: Bytes,
    ) -> Result<Result<SaslStep, LoginRefusal>, LoginFailure> {
        let is_loaded = broker.metadata.has_caught_up() && broker.logins.granted.get().is_some();
        let input = LoginStepInput {
            listener: Arc::clone(&self.listener),
            image: broker.metadata.image(),
            cluster_id: Arc::clone(&broker.cluster_id),
            token,
            now_ms: broker.clock.now_ms(),
        };

        let mut output = input.run(&mut self.authentication, LoginThread::Request);
        if let Some(claim) = output.needs_pool {
            let mechanism = self.mechanism();
            let message = input.token.clone();
            let work = move || input.run_in_pool(mechanism);
            let Some((authentication, pool_output)) =
                broker.logins.pool.run(self.peer, (claim, &message), work).await
            else {
                return Err(LoginFailure::Unavailable(format!(
                    "more than {QUEUED_MAX} authentication attempts are queued"
                )));
            };
            self.authentication = authentication;
            output = pool_output;
        }

        self.is_premature |= output.used_metadata && !is_loaded;
        Ok(output.result)
    }
}

/// Lifetime of a new session in milliseconds; `None` for no end.
fn lifetime_ms(
    mechanism: Mechanism,
    login: &Login,
    limit_ms: Option<i64>,
    now_ms: i64,
) -> Result<Option<i64>, LoginRefusal> {
    let remaining_ms = login.expires_ms.map(|expires_ms| expires_ms.saturating_sub(now_ms).max(0));
    // As in Kafka, a bearer token within the allowed clock skew logs in, to a session that is already over.
    if remaining_ms == Some(0) && mechanism != Mechanism::OAuthBearer {
        return Err(LoginRefusal::expired(login));
    }
    Ok(limit_ms.into_iter().chain(remaining_ms).min())
}

fn describe(mechanism: Mechanism, refusal: &LoginRefusal) -> String {
    let user = refusal.user.as_deref().map(|user| format!(" as {}", clipped(user, USER_CHARS_MAX)));
    format!("{mechanism}{}: {}", user.unwrap_or_default(), refusal.reason)
}

/// Where and how a client authenticates, for reporting the result.
#[derive(Clone, Copy)]
pub struct AuthenticationContext<'a> {
    pub broker: &'a BrokerHandles,
    /// Name of the listener in metrics and in the log.
    pub listener: &'a str,
    pub peer: SocketAddr,
    pub is_reauthentication: bool,
}

impl AuthenticationContext<'_> {
    /// Counts a successful login.
    pub fn succeeded(self) {
        let event =
            if self.is_reauthentication { LoginEvent::Reauthenticated } else { LoginEvent::Authenticated };
        self.broker.metrics.listener(self.listener).count(event);
    }

    /// Counts and logs a failure. Unless the client is gone, it then waits for `delay_ms`
    /// (`connection.failed.authentication.delay.ms`), before which the client must get no response.
    pub async fn failed(self, failure: &LoginFailure, delay_ms: i64) {
        let Self { broker, listener, peer, is_reauthentication } = self;
        let (failed_event, failed_message) = if is_reauthentication {
            (LoginEvent::ReauthenticationFailed, "re-authentication failed")
        } else {
            (LoginEvent::AuthenticationFailed, "authentication failed")
        };
        let (kind, event, message) = match failure {
            LoginFailure::Refused(..) => (ClientFailureKind::Credentials, failed_event, failed_message),
            LoginFailure::Protocol(_) => (ClientFailureKind::Handshake, failed_event, failed_message),
            LoginFailure::Unavailable(_) => {
                (ClientFailureKind::Unavailable, LoginEvent::Unavailable, "cannot authenticate now")
            }
            LoginFailure::Abandoned(reason) => {
                tracing::debug!(%peer, %listener, %reason, "disconnected during authentication");
                return;
            }
        };

        broker.metrics.listener(listener).count(event);
        let now_ms = broker.clock.monotonic_ms();
        if let Some(more) = broker.logins.failures.count(kind, peer.ip(), now_ms) {
            let reason = failure.reason();
            let reason = clipped(&reason, REASON_CHARS_MAX);
            tracing::info!(%peer, %listener, %reason, more, "{message}");
        }

        broker.clock.sleep_until(now_ms + delay_ms).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use klamm_security::sasl::scram::Hash;

    #[test]
    fn an_expired_credential_gets_no_session() {
        let lifetime = |mechanism, expires_ms, limit_ms| {
            lifetime_ms(mechanism, &Login { expires_ms, ..Login::of("alice") }, limit_ms, 1_000).ok()
        };
        let scram = Mechanism::Scram(Hash::Sha256);
        assert_eq!(lifetime(scram, None, None), Some(None));
        assert_eq!(lifetime(scram, Some(1_001), Some(50)), Some(Some(1)));
        assert_eq!(lifetime(scram, Some(9_000), Some(50)), Some(Some(50)));
        assert_eq!(lifetime(scram, Some(1_000), Some(50)), None);
        assert_eq!(lifetime(scram, Some(i64::MIN), None), None);
        assert_eq!(lifetime(Mechanism::OAuthBearer, Some(999), None), Some(Some(0)));
    }

    #[test]
    fn a_long_user_name_leaves_room_for_the_reason() {
        let line = describe(Mechanism::Plain, &LoginRefusal::expired(&Login::of(&"ü".repeat(100_000))));
        assert!(
            line.chars().count() < REASON_CHARS_MAX && line.ends_with("…: credential has expired"),
            "{line}"
        );
    }

    #[tokio::test]
    async fn a_panic_of_a_parser_is_contained() {
        assert_eq!(catch_future_panic(async { 1 }).await, Some(1));
        assert_eq!(catch_future_panic(async { "x".parse::<i32>().expect("a number") }).await, None);
    }
}
