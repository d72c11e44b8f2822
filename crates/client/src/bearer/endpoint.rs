//! Tokens of a token endpoint. All connections share one, and a task replaces it before it expires, so that a slow or
//! unreachable identity provider delays no connection while the token is valid.

use std::io;
use std::sync::{Arc, OnceLock};

use serde_json::Value;
use tokio::sync::{Notify, watch};
use tokio_util::task::AbortOnDropHandle;

use super::grant::Grant;
use crate::identity_provider::ProviderEndpoint;
use crate::security::failed;
use klamm_base::clock::Clock;
use klamm_config::oauth::{OAuthConfig, OAuthSettings};
use klamm_http_client::{HttpFailure, RetryBackoff};
use klamm_security::jwt::Jwt;

/// Minimum pause between two refreshes, and the pause after transient failures have used up their retries.
const PAUSE_MS: i64 = 1_000;
/// Pause after a permanent failure, such as a wrong secret.
const REFUSED_PAUSE_MS: i64 = 10_000;

/// Token endpoint with its current token.
pub struct TokenEndpoint {
    refresher: Arc<Refresher>,
    /// Started by the first request for a token.
    task: OnceLock<AbortOnDropHandle<()>>,
}

impl PartialEq for TokenEndpoint {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.refresher, &other.refresher)
    }
}

impl Eq for TokenEndpoint {}

struct Refresher {
    endpoint: ProviderEndpoint,
    grant: Arc<Grant>,
    backoff: RetryBackoff,
    schedule: Schedule,
    state: watch::Sender<TokenState>,
    /// Notified when the token has expired before its refresh, as after a jump of the wall clock.
    expired: Notify,
}

#[derive(Default)]
struct TokenState {
    token: Option<AccessToken>,
    /// Reason why the last refresh failed.
    failure: Option<String>,
}

struct AccessToken {
    text: String,
    issued_ms: Option<i64>,
    expires_ms: i64,
}

impl TokenEndpoint {
    pub(super) fn new(endpoint: ProviderEndpoint, settings: &OAuthSettings) -> Result<Self, String> {
        let login = &settings.login;
        let refresher = Refresher {
            endpoint,
            grant: Arc::new(Grant::new(settings)?),
            backoff: RetryBackoff::new(
                "sasl.login.retry",
                login.retry_backoff_ms,
                login.retry_backoff_max_ms,
            )?,
            schedule: Schedule::new(login)?,
            state: watch::Sender::default(),
            expired: Notify::new(),
        };
        Ok(Self { refresher: Arc::new(refresher), task: OnceLock::new() })
    }

    /// Returns a token that has not expired.
    pub(super) async fn token(&self, clock: &Clock) -> io::Result<String> {
        let mut state = self.refresher.state.subscribe();
        self.task.get_or_init(|| {
            AbortOnDropHandle::new(tokio::spawn(Arc::clone(&self.refresher).run(clock.clone())))
        });
        loop {
            let outcome = state.borrow_and_update().outcome(clock.now_ms());
            if let Some(outcome) = outcome {
                return outcome;
            }
            self.refresher.expired.notify_waiters();
            state.changed().await.map_err(io::Error::other)?;
        }
    }
}

impl TokenState {
    /// The token, or the reason why there is none; `None` if a refresh has to be awaited.
    fn outcome(&self, now_ms: i64) -> Option<io::Result<String>> {
        match (&self.token, &self.failure) {
            (Some(token), _) if token.expires_ms > now_ms => Some(Ok(token.text.clone())),
            // A client that never had a token gives up, as in Kafka. Others outlast an outage of the provider.
            (None, Some(reason)) => Some(Err(failed(reason.clone()))),
            (Some(_), Some(reason)) => Some(Err(io::Error::other(reason.clone()))),
            (_, None) => None,
        }
    }
}

impl Refresher {
    async fn run(self: Arc<Self>, clock: Clock) {
        loop {
            let outcome = self.backoff.retry(|| self.request(&clock)).await;
            // Created before the outcome is published, so that no notification is missed.
            let expired = self.expired.notified();
            let monotonic_ms = clock.monotonic_ms();
            let now_ms = clock.now_ms();

            let pause_ms = match outcome {
                Ok(token) => {
                    let refresh_ms =
                        self.schedule.refresh_ms(token.issued_ms, token.expires_ms, now_ms, rand::random());
                    self.state.send_replace(TokenState { token: Some(token), failure: None });
                    (refresh_ms - now_ms).max(PAUSE_MS)
                }
                Err(failure) => {
                    let reason = format!("cannot get a token from {}: {failure}", self.endpoint);
                    // The first failure is reported by the caller.
                    if self.state.borrow().token.is_some() {
                        tracing::warn!(%reason, "cannot refresh OAUTHBEARER token");
                    }
                    self.state.send_modify(|state| state.failure = Some(reason));
                    if failure.is_permanent { REFUSED_PAUSE_MS } else { PAUSE_MS }
                }
            };

            tokio::select! {
                () = clock.sleep_until(monotonic_ms + pause_ms) => {}
                () = expired => {}
            }
        }
    }

    async fn request(&self, clock: &Clock) -> Result<AccessToken, HttpFailure> {
        let grant = Arc::clone(&self.grant);
        let now_ms = clock.now_ms();
        let form = tokio::task::spawn_blocking(move || grant.form(now_ms)).await;
        let form = form.unwrap_or_else(|error| Err(error.to_string())).map_err(HttpFailure::permanent)?;

        let response = self.endpoint.post(form, self.grant.credentials.as_ref()).await?;
        AccessToken::read(&response, clock.now_ms()).map_err(HttpFailure::permanent)
    }
}

impl AccessToken {
    fn read(response: &str, now_ms: i64) -> Result<Self, &'static str> {
        let response: Value = serde_json::from_str(response).unwrap_or_default();
        let field = |name: &str| response[name].as_str().map(str::trim).filter(|text| !text.is_empty());
        let text =
            field("access_token").or_else(|| field("id_token")).ok_or("response has no access_token")?;
        let token = Jwt::parse(text)?;
        let expires_ms = token.time_ms("exp")?.ok_or("token has no exp claim")?;
        if expires_ms <= now_ms {
            return Err("token has already expired: compare the clocks of this machine and the provider");
        }
        Ok(Self { text: text.to_owned(), issued_ms: token.time_ms("iat")?, expires_ms })
    }
}

/// Values of `sasl.login.refresh.*`.
pub(super) struct Schedule {
    factor: f64,
    jitter: f64,
    min_period_ms: i64,
    buffer_ms: i64,
}

impl Schedule {
    pub(super) fn new(config: &OAuthConfig) -> Result<Self, String> {
        let min_period = config.refresh_min_period_seconds;
        let buffer = config.refresh_buffer_seconds;

        // The ranges of Kafka's clients.
        for (name, value, range) in [
            ("window.factor", config.refresh_factor, 0.5..=1.0),
            ("window.jitter", config.refresh_jitter, 0.0..=0.25),
            ("min.period.seconds", min_period.into(), 0.0..=900.0),
            ("buffer.seconds", buffer.into(), 0.0..=3600.0),
        ] {
            if !range.contains(&value) {
                return Err(format!(
                    "sasl.login.refresh.{name} must be between {} and {}",
                    range.start(),
                    range.end()
                ));
            }
        }

        Ok(Self {
            factor: config.refresh_factor,
            jitter: config.refresh_jitter,
            min_period_ms: i64::from(min_period) * 1_000,
            buffer_ms: i64::from(buffer) * 1_000,
        })
    }

    /// Time of the next refresh, as in Kafka's `ExpiringCredentialRefreshingLogin`. `chance` is between 0 and 1.
    #[expect(clippy::cast_possible_truncation, reason = "times of tokens are at most 10^15")]
    pub(super) fn refresh_ms(
        &self,
        issued_ms: Option<i64>,
        expires_ms: i64,
        now_ms: i64,
        chance: f64,
    ) -> i64 {
        let fraction = (self.factor + self.jitter * chance).min(1.0);
        let from = |start_ms: i64| start_ms + ((expires_ms - start_ms) as f64 * fraction).round() as i64;

        let earliest_ms = now_ms + self.min_period_ms;
        let latest_ms = expires_ms - self.buffer_ms;
        if earliest_ms > latest_ms {
            from(now_ms)
        } else {
            from(issued_ms.unwrap_or(now_ms)).clamp(earliest_ms, latest_ms)
        }
    }
}
