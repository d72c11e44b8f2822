//! What the test helpers of all languages need from their broker, so that none of them has rules of its own.
//!
//! They ask for it with a variable.

use std::collections::BTreeMap;
use std::path::Path;

use super::{Arguments, Environment, Settings, shared};
use klamm_config::key::ConfigError;
use klamm_config::listener;
use klamm_config::{BrokerConfig, key_warnings, unused};

const VARIABLE: &str = "KLAMM_TEST_HELPER";
const LISTENERS: &str = "listeners";

impl Environment {
    /// True if a test helper has started this process.
    ///
    /// # Errors
    /// The variable is not a boolean.
    pub fn is_of_test_helper(&self) -> Result<bool, ConfigError> {
        self.flag(VARIABLE)
    }
}

impl Arguments {
    /// True if `listeners` is in a helper's configuration, and so replaces the helper's `--listen`. The variables that
    /// the broker inherits from the application do not count.
    pub(super) fn has_listeners_of_test(&self, environment: &Environment) -> Result<bool, ConfigError> {
        let mut keys = self.overrides.iter().filter_map(|pair| pair.split_once('='));
        Ok(environment.is_of_test_helper()? && keys.any(|(key, _)| key.trim() == LISTENERS))
    }

    /// Moves the listener with the port of a helper's `--listen` to the front, as the first one is reported.
    pub(super) fn prefer_port(&self, values: &mut BTreeMap<String, String>) -> Result<(), ConfigError> {
        let address = self.listen.first().map(|address| listener::parse_host_port(address));
        let Some((_, port @ 1..)) = address.transpose()? else { return Ok(()) };

        let config = BrokerConfig::from_static(values.clone())?;
        let is_for_clients = |item: &str| {
            let name = item.split(':').next().unwrap_or_default().trim();
            !config.controller_listener_names.iter().any(|other| other.eq_ignore_ascii_case(name))
        };
        let mut items = config.listeners.clone();
        let port_suffix = format!(":{port}");
        let Some(index) =
            items.iter().position(|item| item.trim().ends_with(&port_suffix) && is_for_clients(item))
        else {
            return Err(ConfigError(format!(
                "port {port} contradicts listeners={}: remove the port, or give it to a listener for clients",
                items.join(",")
            )));
        };

        items[..=index].rotate_right(1);
        values.insert(LISTENERS.to_owned(), items.join(","));
        Ok(())
    }
}

/// Returns a warning for each key that names another directory than the one that a helper has chosen.
pub(super) fn replaced_directories(overrides: &BTreeMap<String, String>, data_dir: &Path) -> Vec<String> {
    let is_replaced = |key: &&str| overrides.get(*key).is_some_and(|value| Path::new(value) != data_dir);
    let reason = "the data is temporary, unless the helper's own option names a data directory";
    ["log.dirs", "log.dir"]
        .into_iter()
        .filter(is_replaced)
        .map(|key| unused::no_effect(&[key], reason))
        .collect()
}

impl Settings {
    /// Returns the warnings that a test has to show. Those about Kafka's keys that klamm does not need, and about the
    /// application's variables, are only for the log.
    #[must_use]
    pub fn warnings_for_test(&self) -> Vec<&str> {
        let harmless = key_warnings::without_effect(&self.broker.layers.statics);
        let is_shown = |warning: &&String| {
            !harmless.iter().any(|text| warning.starts_with(text)) && !warning.contains(shared::VARIABLE)
        };
        self.warnings.iter().filter(is_shown).map(String::as_str).collect()
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    fn settings(port: u16, keys: &[&str], variables: &[(&str, &str)]) -> Result<Settings, ConfigError> {
        let own = ["klamm".to_owned(), "--ephemeral".to_owned(), format!("--listen=127.0.0.1:{port}")];
        let arguments = own.into_iter().chain(keys.iter().map(|pair| format!("--override={pair}")));
        let environment: Environment = [(VARIABLE, "1")].iter().chain(variables).copied().collect();
        Arguments::try_parse_from(arguments).expect("valid options").settings(&environment)
    }

    #[test]
    fn only_the_listeners_of_the_test_replace_that_of_the_helper() {
        let first = |port, keys: &[&str], variables: &[(&str, &str)]| {
            settings(port, keys, variables)
                .map(|settings| settings.listeners[0].to_string())
                .map_err(|error| error.0)
        };
        let keys = ["listeners=A://:1,B://:2,CONTROLLER://:3"];
        assert_eq!(first(0, &keys, &[]).as_deref(), Ok("A://:1"));
        assert_eq!(first(2, &keys, &[]).as_deref(), Ok("B://:2"));
        for port in [3, 4] {
            assert!(first(port, &keys, &[]).is_err_and(|error| error.contains("contradicts listeners")));
        }
        let own = Ok("PLAINTEXT://127.0.0.1:0");
        assert_eq!(first(0, &keys, &[(VARIABLE, "0")]).as_deref(), own);
        assert_eq!(first(0, &[], &[("KAFKA_LISTENERS", "A://:1")]).as_deref(), own);
    }

    #[test]
    fn a_test_is_warned_of_its_mistakes_only() {
        let keys = ["log.dir=data", "num.io.threads=3", "num.partitons=3"];
        let variables = [(shared::VARIABLE, "1"), ("KAFKA_BOOTSTRAP_SERVERS", "kafka:9092")];
        let settings = settings(0, &keys, &variables).expect("valid settings");
        let mut named: Vec<_> =
            settings.warnings_for_test().iter().filter_map(|text| text.split(' ').next()).collect();
        named.sort_unstable();
        assert_eq!((named, settings.warnings.len()), (vec!["log.dir", "num.partitons"], 4));
    }
}
