//! `--tls`, `--user` and `--allow`: they set the keys that a configuration file would contain. They apply to every
//! listener, and only add to what the configuration asks for.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use super::clients::ClientSettings;
use super::protocols::{self, Protocols, SecuredListeners, listener_key};
use super::secrets::Secrets;
use super::users::{self, User};
use super::{Arguments, Environment, NodeOptions, logins};
use crate::cli::http;
use klamm_base::text::RedactedUrl;
use klamm_config::BrokerConfig;
use klamm_config::cluster::Controllers;
use klamm_config::key::ConfigError;
use klamm_config::listener::{self, Listener, SecurityProtocol};
use klamm_config::security::{ALLOW_EVERYONE, AUTHORIZER};
use klamm_security::acl::{AclParts, EVERYBODY};
use klamm_security::grants::Grant;
use klamm_security::principal::Principal;
use klamm_security::tls::ClientAuth;

type Values = BTreeMap<String, String>;

/// Results of the options, besides the keys that they set.
#[derive(Default)]
pub(super) struct SecuritySetup {
    pub(super) users: Vec<User>,
    pub(super) acls: Vec<AclParts>,
    pub(super) clients: Option<ClientSettings>,
    pub(super) warnings: Vec<String>,
}

/// Node that is being secured, after its listeners got their protocols.
struct NodeToSecure<'a> {
    config: BrokerConfig,
    listeners: Vec<Listener>,
    controllers: Controllers,
    options: &'a NodeOptions,
    environment: &'a Environment,
    /// `None` for a temporary one.
    data_dir: Option<&'a Path>,
}

impl Arguments {
    /// Reads `--user` and `--users-file`. Of several entries with one name, the last counts, and `--user` comes last.
    pub(super) fn users(&self, environment: &Environment) -> Result<Vec<User>, ConfigError> {
        let file = self.node.users_file(environment).map(|path| users::from_file(&path)).transpose()?;
        let mut all = file.unwrap_or_default();
        for user in users::from_option(&self.users)? {
            match all.iter_mut().find(|other| other.name == user.name) {
                Some(other) => *other = user,
                None => all.push(user),
            }
        }
        Ok(all)
    }

    /// True with `--user` or `--users-file`.
    pub(super) fn has_users(&self, environment: &Environment) -> bool {
        !self.users.is_empty() || self.node.users_file(environment).is_some()
    }

    /// Reads `--allow`.
    fn grants(&self) -> Result<Vec<AclParts>, ConfigError> {
        let mut acls = Vec::new();
        for text in &self.allow {
            let grant =
                Grant::parse(text).map_err(|error| ConfigError(format!("--allow '{text}': {error}")))?;
            acls.extend(grant.acls());
        }
        Ok(acls)
    }

    /// Gives every listener the protocol that the options ask for. Returns none if they ask for nothing.
    pub(super) fn protect_listeners(
        &self,
        values: &mut Values,
        environment: &Environment,
    ) -> Result<SecuredListeners, ConfigError> {
        match SecurityProtocol::of(self.tls, self.has_users(environment)) {
            SecurityProtocol::Plaintext => Ok(SecuredListeners::default()),
            required @ (SecurityProtocol::Ssl
            | SecurityProtocol::SaslPlaintext
            | SecurityProtocol::SaslSsl) => protocols::raise(values, required),
        }
    }

    /// Sets the keys of certificates, logins and the authorizer. Only a broker reads and creates secrets: subcommands
    /// get the same variables in a container, and must leave the files alone.
    pub(super) fn secure(
        &self,
        values: &mut Values,
        raised: &SecuredListeners,
        environment: &Environment,
        data_dir: &Path,
    ) -> Result<SecuritySetup, ConfigError> {
        raised.keep_client_auth(values);
        let protocols = &raised.protocols;
        if !self.is_for_broker() || protocols.is_empty() && self.allow.is_empty() {
            return Ok(SecuritySetup::default());
        }

        let mut secured = SecuritySetup {
            users: self.users(environment)?,
            acls: self.grants()?,
            ..SecuritySetup::default()
        };
        let config = BrokerConfig::from_static(values.clone())?;
        let listeners = listener::listeners(&config)?;
        let node = NodeToSecure {
            controllers: config.controllers(&listeners),
            config,
            listeners,
            options: &self.node,
            environment,
            data_dir: (!self.ephemeral).then_some(data_dir),
        };

        if !secured.acls.is_empty() {
            secured.warnings.extend(node.enforce_acls(values, &secured.acls)?);
        }
        if !secured.users.is_empty() {
            secured.warnings.extend(node.add_logins(values, protocols)?);
            secured.warnings.extend(logins::shadowed(values, protocols, &secured.users)?);
        }
        let authority = if self.tls { node.add_certificate(values, protocols)? } else { None };
        secured.clients = node.client_settings(values, authority, secured.users.first());
        Ok(secured)
    }
}

impl NodeToSecure<'_> {
    /// Hosts of the other controllers, as far as the configuration has them.
    fn other_hosts(&self) -> Vec<&str> {
        match &self.controllers {
            Controllers::ThisNode | Controllers::Formatted(_) => Vec::new(),
            Controllers::Bootstrap(servers) => servers.iter().map(|(host, _)| host.as_str()).collect(),
            Controllers::Fixed(voters) => {
                let others = voters.iter().filter(|voter| voter.id != self.config.node_id);
                others.map(|voter| voter.host.as_str()).collect()
            }
        }
    }

    fn is_alone(&self) -> bool {
        self.other_hosts().is_empty()
    }

    /// Secrets are created by the first node, or by any if all run on this machine and so share the directory.
    fn secrets(&self) -> Result<Secrets, ConfigError> {
        let is_local =
            |host: &&str| *host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
        let is_first =
            self.config.quorum_voters().iter().map(|voter| voter.id).min() == Some(self.config.node_id);
        Secrets::new(
            self.options,
            self.environment,
            self.data_dir,
            is_first || self.other_hosts().iter().all(is_local),
        )
    }

    fn authenticates(&self, name: &str, protocol: SecurityProtocol) -> Result<bool, ConfigError> {
        Ok(protocol.has_sasl()
            || protocol.has_tls()
                && self.config.security_of(name)?.tls(name, false)?.client_auth != ClientAuth::None)
    }

    /// Enables the authorizer. Returns warnings.
    fn enforce_acls(&self, values: &mut Values, acls: &[AclParts]) -> Result<Vec<String>, ConfigError> {
        let mut warnings = Vec::new();
        values.insert("authorizer.class.name".to_owned(), AUTHORIZER.to_owned());
        if let Some(value) =
            values.get_mut(ALLOW_EVERYONE).filter(|value| value.trim().eq_ignore_ascii_case("true"))
        {
            *value = "false".to_owned();
            warnings
                .push(format!("{ALLOW_EVERYONE} is false because of --allow: what no rule allows is denied"));
        }

        let mut open_listeners = Vec::new();
        for listener in &self.listeners {
            if !self.authenticates(&listener.name, listener.protocol)? {
                open_listeners.push(listener);
            }
        }
        let anonymous_user = Principal::anonymous();
        let is_super_user = self
            .config
            .layers
            .get("super.users")
            .unwrap_or_default()
            .split(';')
            .any(|user| user.trim() == anonymous_user.as_str());

        let inter_broker = listener::inter_broker(&self.config, &self.listeners);
        let for_nodes = open_listeners
            .iter()
            .find(|listener| listener.kind.serves_controller() || inter_broker == Some(**listener));
        if let Some(listener) = for_nodes.filter(|_| !self.is_alone() && !is_super_user) {
            return Err(ConfigError(format!(
                "--allow: nodes do not authenticate on listener {}, so they would deny each other: add --user",
                listener.name
            )));
        }

        let applies_to_anonymous =
            |acl: &AclParts| acl.principal == EVERYBODY || acl.principal == anonymous_user.as_str();
        if open_listeners.len() == self.listeners.len() && !acls.iter().any(applies_to_anonymous) {
            return Err(ConfigError(
                "--allow names users, but no listener authenticates anybody: add --user or --users-file"
                    .to_owned(),
            ));
        }

        let rights =
            if is_super_user { "a super user" } else { "subject to the rules for ANONYMOUS and * only" };
        warnings.extend(open_listeners.iter().map(|listener| {
            format!(
                "--allow: every client of listener {} is {anonymous_user}, {rights}: add --user",
                listener.name
            )
        }));
        Ok(warnings)
    }

    /// Enables SASL for users and nodes. Returns a warning if a single node could not be joined.
    fn add_logins(&self, values: &mut Values, protocols: &Protocols) -> Result<Option<String>, ConfigError> {
        logins::enable_mechanisms(values, protocols)?;
        let outgoing = logins::choose_node_mechanisms(values, &self.config, &self.listeners)?;
        if outgoing.is_empty() {
            return Ok(None);
        }
        let secret = match outgoing.iter().find(|name| !logins::has_plain(values, name)) {
            Some(name) => Err(ConfigError(format!(
                "nodes authenticate with PLAIN, which listener {name} does not accept: add it to {}",
                listener_key(name, "sasl.enabled.mechanisms")
            ))),
            None => self.secrets().and_then(|secrets| secrets.node_secret()),
        };
        let (secret, warning) = match secret {
            Ok(secret) => (secret, None),
            // A single node must also run without a writable home directory.
            Err(error) if self.is_alone() => {
                let secret = format!("{:032x}", rand::random::<u128>());
                (secret, Some(format!("other nodes cannot connect to this one: {error}")))
            }
            Err(error) => return Err(error),
        };
        logins::add_node_login(values, protocols, &outgoing, &secret)?;
        Ok(warning)
    }

    /// Gives listeners without a keystore a certificate of the development CA, and returns the path of that CA. The
    /// key stays in memory: brokers that share the CA have different names.
    fn add_certificate(
        &self,
        values: &mut Values,
        protocols: &Protocols,
    ) -> Result<Option<PathBuf>, ConfigError> {
        if protocols.keys().all(|name| self.has_keystore(name)) {
            return Ok(None);
        }
        let advertised =
            self.listeners.iter().filter_map(|listener| listener.advertised.clone()).map(|(host, _)| host);
        let voter = self.config.quorum_voters().into_iter().filter(|voter| voter.id == self.config.node_id);
        let hosts = self.listeners.iter().map(|listener| listener.host.clone());
        let hosts: Vec<String> = hosts.chain(advertised).chain(voter.map(|voter| voter.host)).collect();
        let (authority, key, chain) = self.secrets()?.certificate(&hosts)?;
        values.insert("ssl.keystore.key".to_owned(), key);
        values.insert("ssl.keystore.certificate.chain".to_owned(), chain);
        if !self.is_set("ssl.truststore.location") && !self.is_set("ssl.truststore.certificates") {
            values.insert("ssl.truststore.location".to_owned(), authority.display().to_string());
        }
        Ok(Some(authority))
    }

    fn is_set(&self, key: &str) -> bool {
        self.config.layers.get(key).is_some_and(|value| !value.trim().is_empty())
    }

    /// True if the configuration has a keystore for this listener.
    fn has_keystore(&self, listener: &str) -> bool {
        let keys = ["ssl.keystore.location", "ssl.keystore.key"];
        keys.iter().any(|key| self.is_set(key) || self.is_set(&listener_key(listener, key)))
    }

    /// Settings for clients of the first listener; `None` if they need more than the options provide.
    fn client_settings(
        &self,
        values: &Values,
        authority: Option<PathBuf>,
        user: Option<&User>,
    ) -> Option<ClientSettings> {
        let Listener { name, protocol, .. } =
            self.listeners.iter().find(|listener| listener.kind.serves_broker())?;
        let authority = authority.filter(|_| !self.has_keystore(name));
        let user = user.filter(|_| logins::has_plain(values, name)).map(|user| user.name.clone());
        let is_complete = *protocol == SecurityProtocol::of(authority.is_some(), user.is_some());
        (is_complete && *protocol != SecurityProtocol::Plaintext)
            .then_some(ClientSettings { authority, user })
    }
}

/// Refuses a `security.inter.broker.protocol` that is stronger than that of the listener between brokers.
pub(super) fn check_inter_broker(config: &BrokerConfig, listeners: &[Listener]) -> Result<(), ConfigError> {
    let Some(required) = SecurityProtocol::named(&config.security_inter_broker_protocol) else {
        return Ok(());
    };
    let Some(listener) = listener::inter_broker(config, listeners) else { return Ok(()) };

    let protocol = listener.protocol;
    if required.has_tls() && !protocol.has_tls() || required.has_sasl() && !protocol.has_sasl() {
        let required = required.name();
        let name = &listener.name;
        return Err(ConfigError(format!(
            "security.inter.broker.protocol is {required}, but brokers would use listener {name} with {}: add a \
             listener named {required}, or set inter.broker.listener.name instead",
            protocol.name()
        )));
    }
    Ok(())
}

/// Refused requests of a broker, for `klamm denied`.
///
/// # Errors
/// The broker cannot be asked.
pub async fn denied(address: &str, authority: Option<&Path>) -> Result<String, ConfigError> {
    let scheme = if address.contains("://") { "" } else { "http://" };
    let text = http::get(&format!("{scheme}{}/denied", address.trim_end_matches('/')), authority).await;
    let host = RedactedUrl(address);
    text.map_err(|error| {
        let is_unknown = authority.is_none() && error.to_string().contains("UnknownIssuer");
        let fix = if is_unknown {
            ": pass the CA that signed it with --ca FILE"
        } else if error.contains("401") {
            ": log in with klamm denied USER:PASSWORD@HOST:PORT"
        } else {
            ""
        };
        ConfigError(format!("cannot query {host}: {error}{fix}"))
    })
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests;
