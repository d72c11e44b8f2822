//! Validation of a listener's bearer tokens, for OAUTHBEARER and the HTTP port.

use std::sync::Arc;

use arc_swap::ArcSwap;
use tokio::sync::watch;

use crate::security::jwt::{KeySet, TokenRules, key_id};
use crate::security::sasl::Login;

/// Rules and keys with which a listener validates bearer tokens.
#[derive(Default)]
pub(crate) struct BearerTokens {
    rules: TokenRules,
    /// Keys of the identity provider, which change while the broker runs.
    pub(crate) keys: Arc<ArcSwap<KeySet>>,
    /// Notified when a token names an unknown key.
    pub(crate) unknown_key: watch::Sender<()>,
}

impl BearerTokens {
    pub(crate) fn new(rules: TokenRules) -> Self {
        Self { rules, ..Self::default() }
    }

    /// True if unsigned tokens are accepted.
    pub(crate) fn is_unsecured(&self) -> bool {
        self.rules.is_unsecured
    }

    /// Awaited before [`Self::check`], with the client's first OAUTHBEARER message.
    pub(crate) async fn prepare(&self, message: &[u8]) {
        let text = String::from_utf8_lossy(message);
        let token = text.split('\x01').find_map(|field| field.strip_prefix("auth=")?.split_once(' '));
        if token.and_then(|(_, token)| key_id(token.trim())).is_some_and(|id| !self.keys.load().has(&id)) {
            self.unknown_key.send_replace(());
            tokio::task::yield_now().await;
        }
    }

    /// Validates a token.
    ///
    /// # Errors
    /// The reason for the log.
    pub(crate) fn check(&self, token: &str, now_ms: i64) -> Result<Login, &'static str> {
        self.rules.check(&self.keys.load(), token, now_ms)
    }
}
