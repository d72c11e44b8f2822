//! Security keys that have no effect: a wrong prefix, a wrong spelling, or nothing that they apply to.
//!
//! Kafka ignores most of them silently. klamm warns with the fix, and does not start if clients would get in whom the
//! key was meant to keep out.

use std::borrow::Borrow;
use std::collections::BTreeMap;

use super::draft::{CLIENT_AUTH, Channel, ConfigDraft, MECHANISMS, PeerKind, TRUSTSTORE};
use super::key::{self, ConfigError, ConfigKey};
use super::listener::SecurityProtocol;
use super::security::{AUTHORIZER_KEYS, SECURITY_KEYS};
use super::spelling::{letters, nearest};
use super::{broker, unsupported};
use klamm_security::sasl::Mechanism;

pub(crate) const NO_TLS: &str = "no listener uses SSL or SASL_SSL; see listener.security.protocol.map";
pub(crate) const NO_SASL: &str =
    "no listener uses SASL_PLAINTEXT or SASL_SSL; see listener.security.protocol.map";

const AUTHORIZER: &str = "authorizer.class.name";
const LISTENER_LIMITS: [&str; 2] = ["max.connections", "max.connection.creation.rate"];
const PROTOCOL_MAP: &str = "listener.security.protocol.map";
const INTER_BROKER_PROTOCOL: &str = "security.inter.broker.protocol";
const JAAS: &str = "sasl.jaas.config";
const HANDLER: &str = "sasl.server.callback.handler.class";
const REAUTH: &str = "connections.max.reauth.ms";

/// Formats the warning for keys or variables without effect.
pub fn no_effect(names: &[impl Borrow<str>], reason: &str) -> String {
    let verb = if names.len() == 1 { "has" } else { "have" };
    format!("{} {verb} no effect: {reason}", names.join(", "))
}

/// True for the keys that [`check`] reports.
pub fn covers(name: &str) -> bool {
    Parts::of(name).is_some()
}

/// True for a setting of TLS, logins or ACLs.
pub fn is_for_security(key: &str, value: &str) -> bool {
    let parts = ["ssl.", "sasl.", "authorizer.", "super.users", crate::security::ALLOW_EVERYONE];
    let is_secured = |item: &str| {
        item.trim()
            .split_once(':')
            .is_some_and(|(name, protocol)| name != protocol && protocol != "PLAINTEXT")
    };
    parts.iter().any(|part| key.contains(part))
        || key.contains("listener") && ["SSL:/", "SASL_PLAINTEXT:/"].iter().any(|part| value.contains(part))
        || key == "listener.security.protocol.map" && value.split(',').any(is_secured)
}

/// Returns the warnings for the keys that the user wrote.
///
/// # Errors
/// A key without effect asks for protection.
pub fn check(draft: &ConfigDraft) -> Result<Vec<String>, ConfigError> {
    let mut by_reason: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for (name, value) in draft.values.iter().filter(|(name, _)| draft.written.contains(*name)) {
        let Some(parts) = Parts::of(name) else { continue };
        let target = KeyTarget::of(draft, name, &parts);
        let Some(reason) = reason(draft, name, value.trim(), &target) else { continue };
        if let Some(danger) = danger(draft, value.trim(), &parts, &target) {
            return Err(ConfigError(format!(
                "{name} would have no effect, and {danger}: {reason}. Correct or remove the key"
            )));
        }
        by_reason.entry(reason).or_default().push(name);
    }
    let warnings = by_reason.iter().map(|(reason, names)| no_effect(names, reason));
    Ok(warnings.chain(skipped_client_auth(draft)).chain(unaccepted_mechanisms(draft)).collect())
}

/// Kafka refuses this for the listener between brokers. A single klamm does not connect to itself, so it only warns.
fn unaccepted_mechanisms(draft: &ConfigDraft) -> Vec<String> {
    let mut warnings = Vec::new();
    for channel in draft.channels.iter().filter(|channel| channel.is_open) {
        let Some(key) = channel.peers.mechanism_key().filter(|key| draft.written.contains(*key)) else {
            continue;
        };
        let Some(mechanism) = draft.outgoing(channel) else { continue };

        let enabled = draft.get_for(channel, MECHANISMS).unwrap_or("GSSAPI");
        if enabled.split(',').all(|name| name.trim() != mechanism.name()) {
            warnings.push(format!(
                "listener {} does not accept {mechanism} of {key}, so nodes cannot authenticate on it: add it to {}",
                channel.name,
                channel.key(MECHANISMS)
            ));
        }
    }
    warnings
}

/// Only a warning, as in Kafka: these clients do authenticate, and many deployments have the key without knowing.
fn skipped_client_auth(draft: &ConfigDraft) -> Vec<String> {
    let Some(value) = draft.get(CLIENT_AUTH) else { return Vec::new() };
    if value == "none" || !draft.written.contains(CLIENT_AUTH) {
        return Vec::new();
    }

    let mut warnings = Vec::new();
    for channel in &draft.channels {
        let name = &channel.name;
        let key = channel.key(CLIENT_AUTH);
        if channel.is_open && channel.protocol == SecurityProtocol::SaslSsl && draft.get(&key).is_none() {
            warnings.push(format!(
                "{CLIENT_AUTH} does not apply to the SASL_SSL listener {name}, as in Kafka: for client certificates \
                 there, set {key}={value}"
            ));
        }
    }
    warnings
}

fn declared(name: &str) -> Option<&'static ConfigKey> {
    key::find(SECURITY_KEYS, name).or_else(|| unsupported::find(name))
}

fn security_keys() -> impl Iterator<Item = &'static str> {
    let idle = unsupported::without_effect().iter().chain(unsupported::refused()).map(|key| key.name);
    let idle =
        idle.filter(|name| ["ssl.", "sasl.", "principal."].iter().any(|start| name.starts_with(start)));
    SECURITY_KEYS.iter().map(|key| key.name).chain(idle).chain(AUTHORIZER_KEYS)
}

/// Name of a key as it was written, split before the security key that it ends with or resembles.
struct Parts<'a> {
    /// Empty, or with a dot at its end.
    prefix: &'a str,
    key: &'static str,
}

impl<'a> Parts<'a> {
    fn of(name: &'a str) -> Option<Self> {
        if broker::declared_key(name).is_some_and(|key| key.name == name)
            && security_keys().all(|key| key != name)
        {
            return None;
        }
        let is_of_listener = name.to_ascii_lowercase().starts_with("listener");
        let is_prefix = |prefix: &str| {
            is_of_listener
                || Mechanism::ALL.iter().any(|mechanism| letters(mechanism.name()) == letters(prefix))
        };
        let prefixed = name.match_indices('.').map(|(dot, _)| name.split_at(dot + 1));
        let splits: Vec<_> =
            [("", name)].into_iter().chain(prefixed.filter(|split| is_prefix(split.0))).collect();
        let keys = || security_keys().chain(LISTENER_LIMITS.into_iter().filter(|_| is_of_listener));
        let find = |key_of: &dyn Fn(&str) -> Option<&'static str>| {
            splits.iter().find_map(|&(prefix, rest)| Some(Self { prefix, key: key_of(rest)? }))
        };
        // Names of other products, and shortened ones.
        let resembled = |rest: &str| match letters(rest).as_str() {
            "sslclientauthentication" | "sslclientauthrequired" | "sslneedclientauth" => Some(CLIENT_AUTH),
            "authorizer" | "authorizerclass" | "authorizername" => Some(AUTHORIZER),
            "securityprotocolmap" | "listenerprotocolmap" => Some(PROTOCOL_MAP),
            _ => nearest(rest, keys().chain([PROTOCOL_MAP, INTER_BROKER_PROTOCOL])),
        };
        find(&|rest| keys().find(|key| *key == rest)).or_else(|| find(&resembled))
    }
}

/// Listener and mechanism that a key is meant for.
struct KeyTarget<'a> {
    key: &'static str,
    /// True if the prefix stands for a listener that this node does not have.
    is_lost: bool,
    channel: Option<&'a Channel>,
    mechanism: Option<Mechanism>,
}

/// Returns the part of a prefix with listener and mechanism, without separators.
fn listener_letters(prefix: &str) -> Option<String> {
    let all = letters(prefix);
    let starts = ["listenername", "listenersname", "listeners", "listener"];
    starts.iter().find_map(|start| all.strip_prefix(start)).map(str::to_owned)
}

impl<'a> KeyTarget<'a> {
    fn of(draft: &'a ConfigDraft, name: &str, parts: &Parts<'_>) -> Self {
        let key = parts.key;
        let listener = listener_letters(parts.prefix);

        let mut candidates = Vec::new();
        for channel in &draft.channels {
            for mechanism in [None].into_iter().chain(Mechanism::ALL.map(Some)) {
                let spelt = letters(&channel.name) + &letters(mechanism.map_or("", Mechanism::name));
                if listener.as_ref() == Some(&spelt) {
                    candidates.push(Self { key, is_lost: false, channel: Some(channel), mechanism });
                }
            }
        }

        let best = candidates.into_iter().min_by_key(|candidate| candidate.name() != name);
        best.unwrap_or(Self { key, is_lost: listener.is_some(), channel: None, mechanism: None })
    }

    /// Name under which the key is read.
    fn name(&self) -> String {
        let key = self.key;
        let is_shared = [AUTHORIZER, PROTOCOL_MAP, INTER_BROKER_PROTOCOL].contains(&key)
            || AUTHORIZER_KEYS.contains(&key);
        let is_of_listener =
            key == MECHANISMS || key.starts_with("sasl.mechanism.") || key.ends_with(".receive.size");
        let is_of_mechanism = key == REAUTH || key.starts_with("sasl.") && !is_of_listener;
        match (self.channel.filter(|_| !is_shared), self.mechanism.filter(|_| is_of_mechanism)) {
            (None, _) => key.to_owned(),
            (Some(channel), None) => channel.key(key),
            (Some(channel), Some(mechanism)) => {
                channel.key(&format!("{}.{key}", mechanism.name().to_lowercase()))
            }
        }
    }

    /// Listeners that the key would apply to.
    fn scope(&self, draft: &'a ConfigDraft) -> Vec<&'a Channel> {
        self.channel.map_or_else(|| draft.channels.iter().collect(), |channel| vec![channel])
    }
}

/// Suggests a key, with its variable where that is hard to guess.
fn suggest(name: &str) -> String {
    if !name.contains(['_', '-']) {
        return format!("use {name}");
    }
    let variable = name.replace('_', "__").replace('-', "___").replace('.', "_").to_uppercase();
    format!("use {name} (as a variable: KAFKA_{variable})")
}

/// Returns the reason why a key has no effect.
fn reason(draft: &ConfigDraft, name: &str, value: &str, target: &KeyTarget<'_>) -> Option<String> {
    let key = target.key;
    if target.is_lost {
        let names: Vec<String> = draft.channels.iter().map(|channel| channel.name.to_lowercase()).collect();
        let names = names.join(", ");
        return Some(format!(
            "the prefix must be listener.name.<name>., and the names on this node are {names}"
        ));
    }

    if key == JAAS && target.mechanism.is_none() {
        let example_key = |channel: &&Channel| {
            Some(channel.key(&format!("{}.{JAAS}", draft.mechanisms(channel).first()?.name().to_lowercase())))
        };
        if let Some(example) = target.scope(draft).iter().find_map(example_key) {
            return Some(format!(
                "a broker needs listener and mechanism in the key: for example, {}",
                suggest(&example)
            ));
        }
    }
    if target.name() != name {
        return Some(suggest(&target.name()));
    }

    let declared = declared(key);
    if declared.is_some_and(|declared| declared.default == Some(value)) && target.channel.is_none()
        || value.is_empty()
    {
        return None;
    }
    // Without a prefix, unsupported keys are reported together with those about other subjects.
    if let Some(idle) = declared.and_then(|declared| declared.idle) {
        return target.channel.map(|_| idle.to_owned());
    }

    if AUTHORIZER_KEYS.contains(&key) && draft.get(AUTHORIZER).is_none() {
        return Some(format!(
            "every client may do everything without {AUTHORIZER}=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
        ));
    }
    if key.starts_with("delegation.token.") && draft.get("delegation.token.secret.key").is_none() {
        return (!key.ends_with(".key"))
            .then(|| "there are no tokens without delegation.token.secret.key".to_owned());
    }

    if key.starts_with("ssl.") {
        return tls_reason(draft, target);
    }
    if key.starts_with("sasl.") || key == REAUTH {
        return sasl_reason(draft, target);
    }
    None
}

fn lacks(target: &KeyTarget<'_>, otherwise: &str) -> String {
    target.channel.map_or_else(
        || otherwise.to_owned(),
        |channel| format!("listener {} is {}; see {PROTOCOL_MAP}", channel.name, channel.protocol.name()),
    )
}

fn tls_reason(draft: &ConfigDraft, target: &KeyTarget<'_>) -> Option<String> {
    let scope = target.scope(draft);
    if !scope.iter().any(|channel| channel.protocol.has_tls()) {
        return Some(lacks(target, NO_TLS));
    }
    let names_users = |channel: &&Channel| {
        channel.protocol == SecurityProtocol::Ssl && draft.client_auth(channel) != "none"
    };
    (target.key == "ssl.principal.mapping.rules" && !scope.iter().any(names_users))
        .then(|| format!("certificates name users only on SSL listeners with {CLIENT_AUTH}"))
}

fn sasl_reason(draft: &ConfigDraft, target: &KeyTarget<'_>) -> Option<String> {
    let mut scope = target.scope(draft);
    scope.retain(|channel| channel.protocol.has_sasl());
    if scope.is_empty() {
        return Some(lacks(target, NO_SASL));
    }
    if target.key.starts_with("sasl.mechanism.") {
        let is_read = scope.iter().any(|channel| channel.peers.mechanism_key() == Some(target.key));
        return (!is_read).then(|| "this node makes no such connections to a SASL listener".to_owned());
    }
    let implied = [("sasl.kerberos.", Mechanism::Gssapi), ("sasl.oauthbearer.", Mechanism::OAuthBearer)];
    let implied = implied.into_iter().find(|(start, _)| target.key.starts_with(start));
    let mechanism = target.mechanism.or(implied.map(|(_, mechanism)| mechanism))?;
    let is_used = scope.iter().any(|channel| draft.mechanisms(channel).contains(&mechanism));
    (!is_used).then(|| format!("{mechanism} is not in {MECHANISMS}"))
}

/// Describes the protection that is lost if a key has no effect.
fn danger(
    draft: &ConfigDraft,
    value: &str,
    parts: &Parts<'_>,
    target: &KeyTarget<'_>,
) -> Option<&'static str> {
    let mut open = target.scope(draft);
    open.retain(|channel| channel.is_open);
    let is_broker = draft.channels.iter().any(|channel| !channel.is_controller);

    let (danger, is_lost) = match target.key {
        AUTHORIZER => {
            ("every client could do everything", !value.is_empty() && draft.get(AUTHORIZER).is_none())
        }
        PROTOCOL_MAP => {
            let is_secured = value.contains(":SSL") || value.contains(":SASL_");
            let is_open = open.iter().any(|channel| channel.protocol == SecurityProtocol::Plaintext);
            ("listeners would be PLAINTEXT", is_secured && is_open && draft.get(PROTOCOL_MAP).is_none())
        }
        INTER_BROKER_PROTOCOL => {
            let required =
                SecurityProtocol::named(value).filter(|required| *required != SecurityProtocol::Plaintext);
            let differs =
                |channel: &&Channel| channel.peers == PeerKind::Brokers && Some(channel.protocol) != required;
            ("brokers could connect without it", required.is_some() && open.iter().any(differs))
        }
        _ if target.is_lost && is_elsewhere(draft, parts.prefix, is_broker) => return None,
        CLIENT_AUTH if ["required", "true"].iter().any(|word| value.eq_ignore_ascii_case(word)) => {
            let is_meant = |channel: &&&Channel| match channel.protocol {
                SecurityProtocol::Ssl => true,
                SecurityProtocol::SaslSsl => !parts.prefix.is_empty(),
                SecurityProtocol::Plaintext | SecurityProtocol::SaslPlaintext => target.channel.is_some(),
            };
            // Controllers often share the brokers' file, and have no TLS.
            let has_no_tls = is_broker && draft.with_tls().is_empty();
            let is_skipped = |channel: &&Channel| draft.client_auth(channel) != "required";
            ("clients would need no certificate", has_no_tls || open.iter().filter(is_meant).any(is_skipped))
        }
        key if TRUSTSTORE.contains(&key) && target.channel.is_some() => {
            let trusts_others = |channel: &&Channel| {
                draft.client_auth(channel) != "none" && draft.get_for(channel, key) != Some(value)
            };
            (
                "client certificates would be checked against another truststore",
                open.iter().any(trusts_others),
            )
        }
        HANDLER if value.to_ascii_lowercase().contains("oauth") => {
            let accepts_unsigned = |channel: &&Channel| {
                draft.mechanisms(channel).contains(&Mechanism::OAuthBearer)
                    && draft
                        .get(&channel.key(&format!("oauthbearer.{HANDLER}")))
                        .or(draft.get_for(channel, HANDLER))
                        .is_none()
            };
            ("unsigned tokens would be accepted", open.iter().any(accepts_unsigned))
        }
        _ => return None,
    };
    is_lost.then_some(danger)
}

/// True if a prefix names a listener of other nodes that share this file: one that the protocol map defines. On a
/// broker, the name of a protocol is more likely a mistake for the name of a listener.
fn is_elsewhere(draft: &ConfigDraft, prefix: &str, is_broker: bool) -> bool {
    let map = draft.get(PROTOCOL_MAP).unwrap_or("SSL:SSL,SASL_SSL:SASL_SSL,SASL_PLAINTEXT:SASL_PLAINTEXT");
    let mut names = map.split(',').filter_map(|entry| Some(entry.split_once(':')?.0.trim()));
    names.any(|name| {
        prefix.starts_with(&format!("listener.name.{}.", name.to_lowercase()))
            && !(is_broker && SecurityProtocol::named(name).is_some())
    })
}

#[cfg(test)]
mod tests;
