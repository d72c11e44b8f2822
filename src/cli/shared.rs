//! An environment that the broker shares with the application under test, whose Kafka clients have `KAFKA_*`
//! variables too. The test helpers of all languages ask for this, and none of them has a rule of its own.

use std::collections::BTreeMap;

use super::{Arguments, Environment};
use klamm_config::key::ConfigError;
use klamm_config::seed_topic;
use klamm_config::{broker, file, providers, unused};

pub(super) const VARIABLE: &str = "KLAMM_SHARED_ENVIRONMENT";
const PROTOCOL_MAP: &str = "listener.security.protocol.map";

/// Beginnings of the keys that both brokers and Kafka's clients have, besides those of TLS and SASL.
const KEYS_OF_BOTH: [&str; 8] = [
    "compression.",
    "connections.max.idle.ms",
    "fetch.max.bytes",
    "metric.reporters",
    "metrics.",
    "request.timeout.ms",
    "security.providers",
    "socket.connection.setup.",
];
/// Keys of TLS and SASL with which only a broker asks for protection.
const PROTECTING_KEYS: [&str; 2] = ["ssl.client.auth", "sasl.enabled.mechanisms"];

/// Whom a variable may configure.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Owner {
    Broker,
    /// Either, and a broker accepts the value.
    Either,
    /// Either, but only a broker with TLS or SASL can use it.
    Security,
    Application,
}

/// Returns `None` for a variable that names no key.
fn owner(name: &str, value: &str) -> Option<Owner> {
    if name == "TOPICS" {
        let is_valid =
            seed_topic::split_list(value).into_iter().all(|topic| seed_topic::parse(topic).is_ok());
        return (!is_valid).then_some(Owner::Application);
    }
    let rest = name.strip_prefix("KAFKA_").filter(|_| !file::is_not_for_broker(name))?;
    let key = file::key_of(rest);
    let starts = |beginnings: &[&str]| beginnings.iter().any(|beginning| key.starts_with(beginning));
    let known = broker::known(&key);
    Some(
        if starts(&["cfg.", "listener.name."]) || starts(&PROTECTING_KEYS) || providers::is_provider_key(&key)
        {
            Owner::Broker
        } else if starts(&["ssl.", "sasl."]) && key != "sasl.mechanism" {
            Owner::Security
        } else if starts(&KEYS_OF_BOTH) {
            if known.is_some_and(|known| known.parse(value).is_ok()) {
                Owner::Either
            } else {
                Owner::Application
            }
        } else if known.is_some() {
            Owner::Broker
        } else {
            Owner::Application
        },
    )
}

impl Arguments {
    /// Returns the environment without the application's variables, if it is shared. `file` has the keys of `--config`.
    pub(super) fn own_environment(
        &self,
        environment: &Environment,
        file: &BTreeMap<String, String>,
        warnings: &mut Vec<String>,
    ) -> Result<Environment, ConfigError> {
        if !environment.flag(VARIABLE)? {
            return Ok(environment.clone());
        }
        let variables = environment.lossy_texts();
        let owners: Vec<(&str, Owner)> =
            variables.iter().filter_map(|(name, value)| Some((name.as_str(), owner(name, value)?))).collect();
        let without = |is_dropped: &dyn Fn(&str, Owner) -> bool| -> Vec<&str> {
            owners.iter().filter(|(name, owner)| is_dropped(name, *owner)).map(|(name, _)| *name).collect()
        };
        let mut certain = file.clone();
        certain.extend(environment.without(&without(&|_, owner| owner != Owner::Broker)).keys()?);
        certain.extend(self.overrides(environment)?);
        let secures = |map: &String| ["SSL", "SASL"].iter().any(|word| map.to_uppercase().contains(word));
        let is_secured =
            self.tls || self.has_users(environment) || certain.get(PROTOCOL_MAP).is_some_and(secures);
        let configures_broker = owners.iter().any(|(_, owner)| *owner == Owner::Broker);
        let ignored = without(&|name, owner| {
            let applies = match owner {
                Owner::Broker => true,
                Owner::Either => configures_broker,
                Owner::Security => is_secured,
                Owner::Application => false,
            };
            let placeholder = format!(":{name}}}");
            !applies && !certain.values().any(|value| value.contains(&placeholder))
        });
        if !ignored.is_empty() {
            let reason =
                format!("taken for the application's; the prefix KAFKA_CFG_ or {VARIABLE}=0 changes that");
            warnings.push(unused::no_effect(&ignored, &reason));
        }
        Ok(environment.without(&ignored))
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use clap::Parser as _;

    use super::super::Settings;
    use super::*;

    const APPLICATION: [(&str, &str); 11] = [
        ("KAFKA_BOOTSTRAP_SERVERS", "kafka:9093"),
        ("KAFKA_COMPRESSION_TYPE", "none"),
        ("KAFKA_PASSWORD", "back\\us"),
        ("KAFKA_REQUEST_TIMEOUT_MS", "5s"),
        ("KAFKA_SASL_JAAS_CONFIG", "client"),
        ("KAFKA_SASL_MECHANISM", "PLAIN"),
        ("KAFKA_SECURITY_PROTOCOL", "SASL_SSL"),
        ("KAFKA_SSL_KEYSTORE_FILENAME", "client.p12"),
        ("KAFKA_SSL_KEYSTORE_LOCATION", "/missing"),
        ("KAFKA_SSL_TRUSTSTORE_LOCATION", "/missing"),
        ("TOPICS", "[\"orders\"]"),
    ];

    fn options(arguments: &[&str]) -> Arguments {
        Arguments::try_parse_from(["klamm", "--ephemeral"].iter().chain(arguments)).unwrap()
    }

    fn shared(variables: &[(&str, &str)]) -> Environment {
        [(VARIABLE, "1")].iter().chain(variables).copied().collect()
    }

    fn settings(variables: &[(&str, &str)]) -> Result<Settings, ConfigError> {
        options(&[]).settings(&shared(variables))
    }

    #[test]
    fn client_settings_are_ignored_and_named() {
        let warnings = settings(&APPLICATION).unwrap().warnings;
        let names = APPLICATION.map(|(name, _)| name).join(", ");
        assert!(warnings.len() == 1 && warnings[0].starts_with(&names), "{warnings:?}");
        assert_eq!(
            settings(&[("KAFKA_COMPRESSION_TYPE", "gzip")]).unwrap().broker.compression_type,
            "producer"
        );
        assert!(settings(&[("KAFKA_COMPRESSION_TYPE", "none"), (VARIABLE, "0")]).is_err());
    }

    #[test]
    fn broker_settings_apply_beside_them() {
        let own =
            [("KAFKA_NUM_PARTITIONS", "7"), ("KAFKA_FETCH_MAX_BYTES", "5000"), ("KAFKA_CREATE_TOPICS", "a")];
        let Settings { broker, topics, .. } = settings(&[&APPLICATION[..], &own].concat()).unwrap();
        assert_eq!((broker.num_partitions, broker.fetch_max_bytes, topics.len()), (7, 5000, 1));
        assert_eq!(
            settings(&[("KAFKA_CFG_COMPRESSION_TYPE", "zstd")]).unwrap().broker.compression_type,
            "zstd"
        );
        assert!(settings(&[("KAFKA_NUM_PARTITIONS", "many")]).is_err());
    }

    #[test]
    fn security_settings_apply_to_a_secured_broker() {
        let keystore = ("KAFKA_SSL_KEYSTORE_LOCATION", "/broker.p12");
        let applies = |arguments: &[&str], other: (&str, &str)| {
            let own = options(arguments).own_environment(
                &shared(&[keystore, other]),
                &BTreeMap::new(),
                &mut Vec::new(),
            );
            own.unwrap().path(keystore.0).is_some()
        };
        let unrelated = ("KAFKA_NUM_PARTITIONS", "7");
        assert!(!applies(&[], unrelated));
        assert!(applies(&["--tls"], unrelated));
        assert!(applies(&["--override", "listener.security.protocol.map=PLAINTEXT:SSL"], unrelated));
        assert!(applies(&[], ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "PLAINTEXT:SSL")));
    }

    #[test]
    fn a_placeholder_can_name_a_variable_of_the_application() {
        let settings = settings(&[
            ("KAFKA_CONFIG_PROVIDERS", "env"),
            (
                "KAFKA_CONFIG_PROVIDERS_ENV_CLASS",
                "org.apache.kafka.common.config.provider.EnvVarConfigProvider",
            ),
            ("KAFKA_NUM_PARTITIONS", "${env:KAFKA_SHARDS}"),
            ("KAFKA_SHARDS", "5"),
        ]);
        assert_eq!(settings.unwrap().broker.num_partitions, 5);
    }
}
