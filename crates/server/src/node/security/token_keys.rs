//! OAUTHBEARER at the start of a node: the keys of its listeners, and its own first tokens.

use std::sync::Arc;

use tokio_util::task::TaskTracker;

use super::bearer::BearerTokens;
use super::listener::{ListenerSecurity, invalid};
use crate::node::BrokerHandles;
use klamm_base::clock::Clock;
use klamm_client::security::PeerSecurity;
use klamm_config::listener::{Listener, controller_listener, inter_broker, listeners};
use klamm_config::security::{TOKEN_VALIDATORS, UNSECURED_VALIDATOR};
use klamm_config::{BrokerConfig, ConfigError};
use klamm_security::principal::Principal;
use klamm_security::sasl::Mechanism;

const JWKS_URL: &str = "sasl.oauthbearer.jwks.endpoint.url";
const HANDLER: &str = "sasl.server.callback.handler.class";
const MECHANISMS: &str = "sasl.enabled.mechanisms";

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

    let prefix = format!("listener.name.{}.", listener.name.to_lowercase());
    let key = format!("{prefix}oauthbearer.{HANDLER}");
    let validator = TOKEN_VALIDATORS[0];

    let url = settings.security.sasl_oauthbearer_jwks_endpoint_url.as_deref().filter(|url| !url.is_empty());
    if let Some(url) = url
        && !is_for_another(config, listener, url)?
    {
        let problem = format!(
            "unsigned tokens would be accepted despite {JWKS_URL}: set {key}={validator}, or remove the URL"
        );
        return Err(invalid(listener, problem));
    }

    if settings.security.callback_class().is_none() && is_unintended(config, listener, &prefix)? {
        let problem = format!(
            "unsigned tokens would be accepted, so that anybody could claim the name of an authenticated user: set \
             {prefix}{MECHANISMS} without OAUTHBEARER, or {key}={validator}. For development, set that key to \
             {UNSECURED_VALIDATOR}"
        );
        return Err(invalid(listener, problem));
    }

    tracing::warn!(listener = %listener.name, "unsigned OAUTHBEARER tokens are accepted, for development only");
    Ok(tokens)
}

/// True if a listener without a handler class accepts unsigned tokens by omission, next to real authentication. This
/// looks at the final settings, so it does not matter which file, variable or option they come from.
fn is_unintended(config: &BrokerConfig, listener: &Listener, prefix: &str) -> Result<bool, ConfigError> {
    // The validator may be for a listener of other nodes that share this file.
    let has_validator = config
        .layers
        .effective()
        .iter()
        .any(|(key, value)| key.ends_with(HANDLER) && TOKEN_VALIDATORS.contains(&value.trim()));

    // As in Kafka, a login module asks for unsigned tokens, unless it may be meant for the validator.
    if config.login_module(&listener.name, Mechanism::OAuthBearer)?.is_some() {
        return Ok(has_validator && config.layers.get(&format!("{prefix}{MECHANISMS}")).is_none());
    }

    for Listener { name, protocol, .. } in listeners(config)? {
        let settings = config.security_of(&name)?;
        let verifies_logins = protocol.has_sasl()
            && settings
                .sasl_enabled_mechanisms
                .iter()
                .any(|mechanism| mechanism != Mechanism::OAuthBearer.name());
        let verifies_certificates = protocol.has_tls() && settings.ssl_client_auth != "none";
        if verifies_logins || verifies_certificates {
            return Ok(true);
        }
    }
    Ok(has_validator)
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
        let settings = config.security_for(&other.name, Mechanism::OAuthBearer)?;
        if mechanisms.iter().any(|name| name == Mechanism::OAuthBearer.name())
            && settings.callback_class().is_some_and(|class| TOKEN_VALIDATORS.contains(&class))
            && settings.sasl_oauthbearer_jwks_endpoint_url.as_deref() == Some(url)
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Keeps the keys of a listener's identity provider up to date until the broker stops.
pub fn run_keys(security: &Arc<ListenerSecurity>, handles: &BrokerHandles, tasks: &TaskTracker) {
    let security = Arc::clone(security);
    let stopping = handles.stopping.clone();
    tasks.spawn(async move { stopping.run_until_cancelled(security.bearer.keep_current()).await });
}

/// Obtains the first tokens for other brokers and for controllers: as in Kafka, a node without them does not start.
/// Returns the principal that this node has at controllers, if it authenticates there by OAUTHBEARER.
pub(crate) async fn first_tokens(
    config: &BrokerConfig,
    brokers: &PeerSecurity,
    controllers: &PeerSecurity,
    clock: &Clock,
) -> Result<Option<Principal>, ConfigError> {
    let failed =
        |error: std::io::Error| ConfigError(format!("OAUTHBEARER authentication to other nodes: {error}"));
    brokers.token(clock).await.map_err(failed)?;
    let Some(token) = controllers.token(clock).await.map_err(failed)? else { return Ok(None) };

    let listeners = listeners(config)?;
    let name = if let Some((name, _)) = controller_listener(config)? {
        name
    } else if let Some(listener) = inter_broker(config, &listeners) {
        listener.name.clone()
    } else {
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

    /// True if listener A, which has no validator, may start with these further keys. `+` stands for a space.
    fn starts(more: &str) -> bool {
        let text = format!(
            "listeners=A://localhost:1,B://localhost:2,C://localhost:3 inter.broker.listener.name=C \
             listener.security.protocol.map=A:SASL_PLAINTEXT,B:SASL_PLAINTEXT,C:PLAINTEXT \
             sasl.enabled.mechanisms=OAUTHBEARER {more}"
        );
        let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
        let values = pairs.map(|(key, value)| (key.to_owned(), value.replace('+', " "))).collect();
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
        let starts = |more: &str| {
            let unsigned = format!("listener.name.a.oauthbearer.{HANDLER}={UNSECURED_VALIDATOR}");
            starts(&format!("{JWKS_URL}=file:/keys {unsigned} {more}"))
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

    #[test]
    fn unsigned_tokens_beside_real_authentication_have_to_be_asked_for() {
        let validator = |name| format!("listener.name.{name}.oauthbearer.{HANDLER}={}", TOKEN_VALIDATORS[0]);
        let module = format!(
            "listener.name.a.oauthbearer.sasl.jaas.config={}+required;",
            Mechanism::OAuthBearer.login_class()
        );
        let own = format!("listener.name.a.{MECHANISMS}=OAUTHBEARER");
        let class = format!("listener.name.a.oauthbearer.{HANDLER}={UNSECURED_VALIDATOR}");
        let requests = [String::new(), own.clone(), module.clone(), format!("{module} {own}"), class];
        let (beside_tokens, beside_others) =
            ([false, false, false, true, true], [false, false, true, true, true]);
        let certificates =
            "listener.security.protocol.map=A:SASL_PLAINTEXT,B:SSL,C:PLAINTEXT ssl.client.auth=required";
        for (other, expected) in [
            (String::new(), [true; 5]),
            (validator("b"), beside_tokens),
            (validator("elsewhere"), beside_tokens),
            (format!("{MECHANISMS}=PLAIN,OAUTHBEARER"), beside_others),
            (format!("listener.name.b.{MECHANISMS}=SCRAM-SHA-512"), beside_others),
            (certificates.to_owned(), beside_others),
        ] {
            let started = requests.each_ref().map(|request| starts(&format!("{other} {request}")));
            assert_eq!(started, expected, "{other}");
        }
    }
}
