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
use crate::security::sasl::Mechanism;

const JWKS_URL: &str = "sasl.oauthbearer.jwks.endpoint.url";

/// Reads how a listener with OAUTHBEARER validates tokens.
pub(super) fn bearer_tokens(config: &BrokerConfig, listener: &Listener) -> Result<BearerTokens, ConfigError> {
    let settings = config.oauth_of(&listener.name)?;
    let tokens = BearerTokens::new(&settings).map_err(|problem| invalid(listener, problem))?;
    for option in settings.unknown_options() {
        tracing::warn!(listener = %listener.name, "OAUTHBEARER login module: {option} has no effect");
    }
    if !tokens.is_unsecured() {
        return Ok(tokens);
    }
    let url = settings.security.sasl_oauthbearer_jwks_endpoint_url.filter(|url| !url.is_empty());
    if let Some(url) = url
        && !is_for_another(config, listener, &url)?
    {
        let key = format!(
            "listener.name.{}.oauthbearer.sasl.server.callback.handler.class",
            listener.name.to_lowercase()
        );
        let problem = format!(
            "unsigned tokens would be accepted despite {JWKS_URL}: set {key}={}, or remove the URL",
            TOKEN_VALIDATORS[0]
        );
        return Err(invalid(listener, problem));
    }
    tracing::warn!(listener = %listener.name, "unsigned OAUTHBEARER tokens are accepted, for development only");
    Ok(tokens)
}

/// True if a listener only inherits the URL of the keys, and another listener of this node validates tokens with it.
fn is_for_another(config: &BrokerConfig, listener: &Listener, url: &str) -> Result<bool, ConfigError> {
    let prefix = format!("listener.name.{}.", listener.name.to_lowercase());
    let is_set = |mechanism: &&str| config.layers.get(&format!("{prefix}{mechanism}{JWKS_URL}")).is_some();
    if ["", "oauthbearer."].iter().any(is_set) {
        return Ok(false);
    }
    for other in listeners(config)?.iter().filter(|other| other.protocol.has_sasl()) {
        let mechanisms = config.security_of(&other.name)?.sasl_enabled_mechanisms;
        let own = config.security_for(&other.name, Mechanism::OAuthBearer)?;
        if mechanisms.iter().any(|name| name == Mechanism::OAuthBearer.name())
            && own.callback_class().is_some_and(|class| TOKEN_VALIDATORS.contains(&class))
            && own.sasl_oauthbearer_jwks_endpoint_url.as_deref() == Some(url)
        {
            return Ok(true);
        }
    }
    Ok(false)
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

#[cfg(test)]
mod tests {
    use super::*;

    /// True if listener A, which has no validator, may start with these further keys.
    fn starts(more: &str) -> bool {
        let text = format!(
            "listeners=A://localhost:1,B://localhost:2,C://localhost:3 inter.broker.listener.name=C \
             listener.security.protocol.map=A:SASL_PLAINTEXT,B:SASL_PLAINTEXT,C:PLAINTEXT \
             sasl.enabled.mechanisms=OAUTHBEARER {JWKS_URL}=file:/keys {more}"
        );
        let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
        let values = pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        let config = BrokerConfig::from_static(values).expect("a configuration");
        let outcome = bearer_tokens(&config, &listeners(&config).expect("listeners")[0]);
        outcome.map_err(|error| assert!(error.0.contains("unsigned tokens would be"), "{error}")).is_ok()
    }

    #[test]
    fn a_url_of_keys_beside_unsigned_tokens_has_to_be_for_another_listener() {
        let class = |name: &str| {
            format!(
                "listener.name.{name}.oauthbearer.sasl.server.callback.handler.class={}",
                TOKEN_VALIDATORS[0]
            )
        };
        let signed = class("b");
        assert!(starts(&signed));
        for more in [
            class("c"),
            signed.replace(".class=", "="),
            format!("{signed} listener.name.b.sasl.enabled.mechanisms=PLAIN"),
            format!("{signed} listener.name.b.{JWKS_URL}=file:/other"),
            format!("{signed} listener.name.a.{JWKS_URL}=file:/keys"),
            format!("{signed} listener.name.a.oauthbearer.{JWKS_URL}=file:/keys"),
        ] {
            assert!(!starts(&more), "{more}");
        }
    }
}
