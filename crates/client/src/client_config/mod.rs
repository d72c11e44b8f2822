//! Settings of the client: the properties of `--command-config` and `--command-property`.

mod keys;

use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use super::failure::Failure;
use crate::security::PeerSecurity;
use klamm_base::process::streams;
use klamm_config::java_options::JavaOptions;
use klamm_config::key::ConfigError;
use klamm_config::{file, java_security, providers};

/// Properties by name.
pub type Properties = BTreeMap<String, String>;

/// Settings of connections, taken from the properties of a client.
#[derive(Clone, Debug)]
pub struct ClientConfig {
    pub client_id: String,
    /// Timeout of a request (`request.timeout.ms`).
    pub request_timeout_ms: i64,
    /// Timeout of an operation with all its requests (`default.api.timeout.ms`).
    pub api_timeout: Duration,
    pub security: Arc<PeerSecurity>,
}

impl ClientConfig {
    /// Takes the settings out of the properties of a client.
    ///
    /// # Errors
    /// A value is invalid or not supported.
    pub fn new(properties: &Properties, client_id: &str) -> Result<Self, Failure> {
        let completed = java_security::complete_client(properties, JavaOptions::of_process())?;
        let (security, warnings) = PeerSecurity::of_client(&completed)?;
        for warning in warnings {
            writeln!(streams::stderr(), "{warning}")?;
        }

        if value(properties, keys::DNS_LOOKUP).is_some_and(|lookup| lookup != "use_all_dns_ips") {
            writeln!(
                streams::stderr(),
                "Warning: {} has no effect: klamm does not canonicalize host names, so use the canonical ones",
                keys::DNS_LOOKUP
            )?;
        }

        let unknown: Vec<_> =
            properties.keys().map(String::as_str).filter(|name| !keys::is_known(name)).collect();
        // The file of a node serves its tools too.
        if !["process.roles", "listeners"].iter().any(|key| properties.contains_key(*key)) {
            warn_of_unknown("client", &unknown)?;
        }

        let client_id = properties.get("client.id").map_or(client_id, String::as_str).to_owned();
        let api_timeout_ms = number(properties, "default.api.timeout.ms")?.unwrap_or(60_000);
        Ok(Self {
            client_id,
            request_timeout_ms: number(properties, "request.timeout.ms")?.unwrap_or(30_000),
            api_timeout: Duration::from_millis(api_timeout_ms),
            security: Arc::new(security),
        })
    }
}

/// Reads a file of properties.
pub fn read(path: &Path) -> Result<Properties, Failure> {
    Ok(file::read_properties(path)?.0)
}

/// Adds properties in the form `KEY=VALUE`; without a value the property is empty.
pub fn extend(properties: &mut Properties, pairs: &[String]) {
    for pair in pairs {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        properties.insert(name.to_owned(), value.to_owned());
    }
}

/// The number that a property has.
pub(crate) fn number<T: FromStr>(properties: &Properties, name: &str) -> Result<Option<T>, Failure> {
    let Some(value) = properties.get(name) else { return Ok(None) };
    let number = value.trim().parse();
    number.map(Some).map_err(|_| ConfigError(format!("{name}={value} is not a valid number")).into())
}

/// The value of a boolean property, in any case.
pub(crate) fn flag(properties: &Properties, name: &str, default: bool) -> Result<bool, Failure> {
    let Some(value) = properties.get(name) else { return Ok(default) };
    let flag = value.trim().to_ascii_lowercase().parse();
    flag.map_err(|_| ConfigError(format!("{name}={value}: expected true or false")).into())
}

/// A boolean property of a reader or formatter. As in Kafka, any value but `true` is false.
pub fn lenient_flag(properties: &Properties, name: &str, default: bool) -> io::Result<bool> {
    flag(properties, name, default).or_else(|failure| {
        writeln!(streams::stderr(), "Warning: {failure}; treating it as false").map(|()| false)
    })
}

/// The value of a property in milliseconds.
pub fn duration(properties: &Properties, name: &str, default_ms: u64) -> Result<Duration, Failure> {
    Ok(Duration::from_millis(number(properties, name)?.unwrap_or(default_ms)))
}

/// The trimmed value of a property, unless it is empty.
pub fn value<'a>(properties: &'a Properties, name: &str) -> Option<&'a str> {
    properties.get(name).map(|value| value.trim()).filter(|value| !value.is_empty())
}

/// The properties of a file, overridden by those of the command line.
pub fn merged(file: Option<&PathBuf>, pairs: &[&[String]]) -> Result<Properties, Failure> {
    let mut properties = file.map(|file| read(file)).transpose()?.unwrap_or_default();
    extend(&mut properties, &pairs.concat());
    let environment = std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
    for warning in resolve(&mut properties, &environment.collect())? {
        writeln!(streams::stderr(), "Warning: {warning}")?;
    }
    Ok(properties)
}

/// Applies `config.providers`, and returns warnings. Keys that no client has are left alone: the file may be that of a
/// broker, whose secrets a tool cannot read.
fn resolve(properties: &mut Properties, environment: &Properties) -> Result<Vec<String>, ConfigError> {
    let mut variables = properties.clone();
    variables.retain(|name, value| {
        providers::is_provider_key(name) || keys::is_known(name) && value.contains("${")
    });
    if variables.keys().all(|name| providers::is_provider_key(name)) {
        return Ok(Vec::new());
    }
    let warnings = providers::resolve(&mut variables, environment)?;
    properties.extend(variables);
    Ok(warnings)
}

/// Rejects interceptors, which could change any record.
pub(crate) fn reject_interceptors(properties: &Properties) -> Result<(), Failure> {
    let Some(classes) = value(properties, keys::INTERCEPTORS) else { return Ok(()) };
    let fix = "klamm cannot load Java classes: remove it, or use Apache Kafka's tool";
    Err(ConfigError(format!("{}={classes} is not supported: {fix}", keys::INTERCEPTORS)).into())
}

/// Names the properties that have no effect because a client, reader or formatter does not know them.
pub fn warn_of_unknown(owner: &str, names: &[&str]) -> io::Result<()> {
    if names.is_empty() {
        return Ok(());
    }
    writeln!(streams::stderr(), "Warning: unknown {owner} properties have no effect: {}", names.join(", "))
}

#[cfg(any(test, feature = "test-util"))]
pub fn from_pairs(pairs: &[(&str, &str)]) -> Properties {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn providers_replace_variables_in_the_keys_of_clients() {
        let environment = from_pairs(&[("GROUP", "g")]);
        let mut properties = from_pairs(&[
            ("config.providers", "env"),
            ("config.providers.env.class", "org.apache.kafka.common.config.provider.EnvVarConfigProvider"),
            ("group.id", "${env:GROUP}-1"),
            ("log.dirs", "${env:ABSENT}"),
        ]);
        assert!(resolve(&mut properties.clone(), &Properties::new()).is_err());
        assert_eq!(resolve(&mut properties, &environment).expect("valid providers"), [""; 0]);
        assert_eq!(properties["group.id"], "g-1");
        let mut unused = from_pairs(&[("config.providers", "vault"), ("acks", "1")]);
        assert!(resolve(&mut unused, &environment).is_ok());
    }
}
