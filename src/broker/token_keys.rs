//! OAUTHBEARER at the start of a node: the keys of its listeners, and its own first tokens.

use std::sync::Arc;

use tokio_util::task::TaskTracker;

use super::security::invalid;
use crate::api::{BearerTokens, BrokerHandles, ListenerSecurity};
use crate::client::security::PeerSecurity;
use crate::clock::Clock;
use crate::config::listener::{Listener, controller_listener, inter_broker, listeners};
use crate::config::security::TOKEN_VALIDATORS;
use crate::config::{BrokerConfig, ConfigError};
use crate::security::principal::Principal;

/// Reads how a listener with OAUTHBEARER validates tokens.
pub(super) fn bearer_tokens(config: &BrokerConfig, listener: &Listener) -> Result<BearerTokens, ConfigError> {
    let settings = config.oauth_of(&listener.name)?;
    let tokens = BearerTokens::new(&settings).map_err(|problem| invalid(listener, problem))?;
    for option in settings.unknown_options() {
        tracing::warn!(listener = %listener.name, option, "option of the OAUTHBEARER login module has no effect");
    }
    if !tokens.is_unsecured() {
        return Ok(tokens);
    }
    // The URL may be meant for another listener.
    let has_url = settings.security.sasl_oauthbearer_jwks_endpoint_url.is_some_and(|url| !url.is_empty());
    if has_url && !config.layers.effective().values().any(|value| TOKEN_VALIDATORS.contains(&value.trim())) {
        let key = format!(
            "listener.name.{}.oauthbearer.sasl.server.callback.handler.class",
            listener.name.to_lowercase()
        );
        let problem = format!(
            "unsigned tokens would be accepted despite sasl.oauthbearer.jwks.endpoint.url: set {key}={}, or remove the URL",
            TOKEN_VALIDATORS[0]
        );
        return Err(invalid(listener, problem));
    }
    tracing::warn!(listener = %listener.name, "unsigned OAUTHBEARER tokens are accepted, for development only");
    Ok(tokens)
}

/// Keeps the keys of a listener's identity provider up to date until the broker stops.
pub(super) fn run_keys(security: &Arc<ListenerSecurity>, handles: &BrokerHandles, tasks: &TaskTracker) {
    let (security, stopping) = (Arc::clone(security), handles.stopping.clone());
    tasks.spawn(async move { stopping.run_until_cancelled(security.bearer.keep_current()).await });
}

/// Obtains the first tokens for other brokers and for controllers: as in Kafka, a node without them does not start.
/// Returns the principal that this node has at controllers, if it authenticates there by OAUTHBEARER.
pub(super) async fn first_tokens(
    config: &BrokerConfig,
    brokers: &PeerSecurity,
    controllers: &PeerSecurity,
    clock: &Clock,
) -> Result<Option<Principal>, ConfigError> {
    let failed = |error: std::io::Error| ConfigError(format!("OAUTHBEARER login at other nodes: {error}"));
    brokers.token(clock).await.map_err(failed)?;
    let Some(token) = controllers.token(clock).await.map_err(failed)? else { return Ok(None) };
    let listeners = listeners(config)?;
    let name = controller_listener(config)?.map(|(name, _)| name);
    let Some(name) = name.or_else(|| Some(inter_broker(config, &listeners)?.name.clone())) else {
        return Ok(None);
    };
    let subject = BearerTokens::subject(&config.oauth_of(&name)?, &token).ok_or_else(|| {
        let fix = "check sasl.oauthbearer.sub.claim.name";
        ConfigError(format!(
            "listener {name}: this node's token is not a JWT with the claim that names the user: {fix}"
        ))
    })?;
    Ok(Some(Principal::user(&subject)))
}
