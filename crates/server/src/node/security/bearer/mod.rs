//! Validation of a listener's bearer tokens, for OAUTHBEARER and the HTTP port, with the identity provider's current keys.

#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use klamm_client::identity_provider::ProviderLocation;
use klamm_config::oauth::{OAuthSettings, simple_name};
use klamm_http_client::{HttpFailure, RetryBackoff};
use klamm_security::jwt::{INSUFFICIENT_SCOPE, Jwt, KeySet, TokenRules, key_id};
use klamm_security::sasl::{Login, bearer_token};

/// Minimum pause before a refresh for an unknown key, so that clients cannot flood the provider. Files are read at this
/// interval, as Kafka notices their changes at once.
const PAUSE: Duration = Duration::from_secs(1);
/// Pause after a refresh has used up its retries.
const FAILURE_PAUSE: Duration = Duration::from_secs(10);
/// Maximum time for which a token with an unknown key waits for a refresh.
const WAIT_MAX: Duration = Duration::from_secs(5);
const UNSECURED: &str = "unsecuredValidator";

/// Rules and keys with which a listener validates bearer tokens. The default accepts none.
#[derive(Default)]
pub struct BearerTokens {
    rules: TokenRules,
    required_scopes: Vec<String>,
    /// `None` for unsecured tokens.
    source: Option<ProviderKeySource>,
    keys: watch::Sender<ProviderKeys>,
    /// Number of tokens with an unknown key so far.
    misses: watch::Sender<u64>,
}

/// The identity provider's keys as of the last refresh.
#[derive(Default)]
struct ProviderKeys {
    set: Arc<KeySet>,
    /// Number of misses before the last completed refresh began.
    misses: u64,
    /// True if the last set that was read has no usable key.
    is_unusable: bool,
}

impl ProviderKeys {
    /// Takes a new set. Returns true if it is the first in a row without a usable key, as files are read every second.
    fn replace(&mut self, set: KeySet) -> bool {
        let was_unusable = std::mem::replace(&mut self.is_unusable, !set.is_usable());
        self.set = Arc::new(set);
        self.is_unusable && !was_unusable
    }
}

/// Where the keys are read, and how often.
struct ProviderKeySource {
    location: ProviderLocation,
    backoff: RetryBackoff,
    interval: Duration,
}

impl ProviderKeySource {
    fn new(settings: &OAuthSettings) -> Result<Self, String> {
        let config = &settings.security;
        let url = config.sasl_oauthbearer_jwks_endpoint_url.as_deref();
        let location = ProviderLocation::new("sasl.oauthbearer.jwks.endpoint.url", url, settings)?;

        let backoff = RetryBackoff::new(
            "sasl.oauthbearer.jwks.endpoint.retry",
            config.sasl_oauthbearer_jwks_endpoint_retry_backoff_ms,
            config.sasl_oauthbearer_jwks_endpoint_retry_backoff_max_ms,
        )?;

        let interval = Duration::from_millis(config.sasl_oauthbearer_jwks_endpoint_refresh_ms.unsigned_abs());
        let interval =
            if matches!(location, ProviderLocation::File(_)) { interval.min(PAUSE) } else { interval };
        Ok(Self { location, backoff, interval })
    }

    async fn read(&self) -> Result<KeySet, String> {
        let attempt = || async {
            let text = self.location.read().await?;
            KeySet::parse(&text)
                .map_err(|error| HttpFailure::permanent(format!("not a JSON Web Key Set: {error}")))
        };
        self.backoff.retry(attempt).await.map_err(|failure| {
            format!("cannot read the identity provider's keys from {}: {failure}", self.location)
        })
    }
}

impl BearerTokens {
    /// Reads the settings. There are no keys until [`Self::load`].
    ///
    /// # Errors
    /// A sentence about settings that are missing or invalid, or ask for a check that would not be made.
    pub(crate) fn new(settings: &OAuthSettings) -> Result<Self, String> {
        let rules = settings.security.token_rules().map_err(|error| error.0)?;
        if rules.is_unsecured {
            return Self::unsecured(rules, settings);
        }

        if let Some(option) = settings.options.keys().find(|option| option.starts_with(UNSECURED)) {
            return Err(format!(
                "option {option} does not apply to signed tokens: remove it from sasl.jaas.config"
            ));
        }
        if simple_name(&settings.login.validator) == "ClientJwtValidator" {
            return Err(
                "ClientJwtValidator verifies no signatures: remove sasl.oauthbearer.jwt.validator.class"
                    .to_owned(),
            );
        }

        Ok(Self { rules, source: Some(ProviderKeySource::new(settings)?), ..Self::default() })
    }

    /// Applies the options of Kafka's `OAuthBearerUnsecuredValidatorCallbackHandler`.
    fn unsecured(rules: TokenRules, settings: &OAuthSettings) -> Result<Self, String> {
        let mut tokens = Self { rules: TokenRules { clock_skew_ms: 0, ..rules }, ..Self::default() };
        for option in settings.options.keys() {
            let Some(name) = option.strip_prefix(UNSECURED) else { continue };
            let Some(value) = settings.option(option) else { continue };

            match name {
                "PrincipalClaimName" => value.clone_into(&mut tokens.rules.subject_claim),
                "ScopeClaimName" => value.clone_into(&mut tokens.rules.scope_claim),
                "RequiredScope" => {
                    tokens.required_scopes = value.split_whitespace().map(str::to_owned).collect()
                }
                "AllowableClockSkewMs" => {
                    let invalid = |_| format!("option {option} must be a number of milliseconds");
                    tokens.rules.clock_skew_ms = value.parse::<u32>().map_err(invalid)?.into();
                }
                _ => return Err(format!("option {option} is unknown: correct it in sasl.jaas.config")),
            }
        }
        Ok(tokens)
    }

    /// True if unsigned tokens are accepted.
    pub fn is_unsecured(&self) -> bool {
        self.rules.is_unsecured
    }

    /// User that a token stands for under these settings, without validating it. Unlike [`Self::new`], this needs no
    /// keys, which a node has only for its own listeners.
    pub(crate) fn subject(settings: &OAuthSettings, token: &str) -> Option<String> {
        let claim = settings.option("unsecuredValidatorPrincipalClaimName");
        let subject_claim = claim.unwrap_or(&settings.security.sasl_oauthbearer_sub_claim_name).to_owned();
        TokenRules { subject_claim, ..TokenRules::default() }
            .subject(&Jwt::parse(token).ok()?)
            .map(str::to_owned)
    }

    /// Reads the identity provider's keys, with retries. After a failure the previous keys stay in use.
    ///
    /// # Errors
    /// A sentence with the location and the reason.
    pub async fn load(&self) -> Result<(), String> {
        let Some(source) = &self.source else { return Ok(()) };
        let misses = *self.misses.borrow();
        let outcome = source.read().await;

        // Wakes the logins that wait in `prepare`, even after a failure.
        self.keys.send_modify(|keys| {
            keys.misses = misses;
            let Ok(set) = &outcome else { return };
            let has_become_unusable = keys.replace(set.clone());
            if has_become_unusable {
                tracing::warn!(
                    location = %source.location,
                    "the key set has no usable key, so all tokens are refused: it needs a signing key of the \
                     type RSA (2048 to 8192 bits), P-256, P-384, P-521 or Ed25519"
                );
            }
        });
        outcome.map(drop)
    }

    /// Reads the keys again at their interval, and when a token names an unknown key. Never returns if there are keys.
    pub(crate) async fn keep_current(&self) {
        let Some(source) = &self.source else { return };
        let mut misses = self.misses.subscribe();
        let mut pause = source.interval;

        loop {
            let handled_misses = self.keys.borrow().misses;
            let missed = async {
                sleep(PAUSE).await;
                // The sender lives in `self`.
                let _ = misses.wait_for(|misses| *misses > handled_misses).await;
            };
            let _ = timeout(pause, missed).await;

            pause = match self.load().await {
                Ok(()) => source.interval,
                Err(reason) => {
                    tracing::warn!(%reason, "keeping the previous OAUTHBEARER keys");
                    FAILURE_PAUSE
                }
            };
        }
    }

    /// Awaited before [`Self::check`], with the client's first OAUTHBEARER message. Waits for a refresh of the keys if
    /// the token names an unknown one, as the provider may have rotated them.
    pub(crate) async fn prepare(&self, message: &[u8]) {
        if self.source.is_none() {
            return;
        }
        let Some(id) = bearer_token(message).and_then(key_id) else { return };
        if self.keys.borrow().set.has(&id) {
            return;
        }

        let mut miss_number = 0;
        // Wakes `keep_current`, which reads the keys again.
        self.misses.send_modify(|misses| {
            *misses += 1;
            miss_number = *misses;
        });

        let mut keys = self.keys.subscribe();
        // Without the key, `check` refuses the token.
        let _ =
            timeout(WAIT_MAX, keys.wait_for(|keys| keys.misses >= miss_number || keys.set.has(&id))).await;
    }

    /// Validates a token.
    ///
    /// # Errors
    /// The reason for the log.
    pub fn check(&self, token: &str, now_ms: i64) -> Result<Login, &'static str> {
        let keys = Arc::clone(&self.keys.borrow().set);
        let login = self.rules.check(&keys, token, now_ms)?;
        let has_scopes = self.required_scopes.is_empty()
            || self.rules.has_scopes(&Jwt::parse(token)?, &self.required_scopes);
        if has_scopes { Ok(login) } else { Err(INSUFFICIENT_SCOPE) }
    }
}
