//! Schema validation of a topic's records, from the keys of Confluent Server, Redpanda and klamm.

use std::collections::BTreeMap;

use super::key::{ConfigError, ParsedConfigValue, find};
use super::topic::{TOPIC_KEYS, TopicConfig};

const DEFAULT_STRATEGY: &str = "TopicNameStrategy";
const STRATEGY_PACKAGE: &str = "io.confluent.kafka.serializers.subject.";
pub(crate) const STRATEGIES: &str = "TopicNameStrategy, RecordNameStrategy or TopicRecordNameStrategy";

/// The broker's checks on the keys and values that are produced to a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SchemaValidation {
    /// Context of the topic's subjects: `.` for the default one, else `.name`.
    pub context: String,
    pub key: Option<PartValidation>,
    pub value: Option<PartValidation>,
}

/// The broker's checks on a key or a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartValidation {
    /// Class name of the subject name strategy, without Confluent's package.
    pub strategy: String,
    /// Whether the payload is decoded, in addition to the check of its schema id.
    pub payload: bool,
}

impl SchemaValidation {
    /// Returns `None` if the topic has no validation.
    pub fn of(config: &TopicConfig) -> Option<Self> {
        let key = PartValidation::new(
            config.confluent_key_schema_validation || config.redpanda_key_schema_id_validation,
            config.klamm_key_schema_payload_validation,
            [&config.confluent_key_subject_name_strategy, &config.redpanda_key_subject_name_strategy],
        );
        let value = PartValidation::new(
            config.confluent_value_schema_validation || config.redpanda_value_schema_id_validation,
            config.klamm_value_schema_payload_validation,
            [&config.confluent_value_subject_name_strategy, &config.redpanda_value_subject_name_strategy],
        );
        if key.is_none() && value.is_none() {
            return None;
        }

        let context = match config.confluent_schema_validation_context_name.as_str() {
            "default" => ".".to_owned(),
            name => format!(".{}", name.strip_prefix('.').unwrap_or(name)),
        };
        Some(Self { context, key, value })
    }
}

impl PartValidation {
    /// `strategies` are synonyms: if they differ, one is not set.
    fn new(checks_id: bool, payload: bool, strategies: [&str; 2]) -> Option<Self> {
        let strategy = strategies.into_iter().map(short).find(|strategy| *strategy != DEFAULT_STRATEGY);
        (checks_id || payload)
            .then(|| Self { strategy: strategy.unwrap_or(DEFAULT_STRATEGY).to_owned(), payload })
    }
}

fn id_keys(part: &str) -> [String; 2] {
    [format!("confluent.{part}.schema.validation"), format!("redpanda.{part}.schema.id.validation")]
}

fn strategy_keys(part: &str) -> [String; 2] {
    ["confluent", "redpanda"].map(|vendor| format!("{vendor}.{part}.subject.name.strategy"))
}

fn short(strategy: &str) -> &str {
    strategy.trim().strip_prefix(STRATEGY_PACKAGE).unwrap_or(strategy.trim())
}

/// True for the topic keys that Apache Kafka does not have, such as those of schema validation.
pub fn is_key(name: &str) -> bool {
    ["confluent.", "redpanda.", "klamm."].iter().any(|vendor| name.starts_with(vendor))
        && find(TOPIC_KEYS, name).is_some()
}

pub(crate) fn check_strategy(value: &ParsedConfigValue) -> Result<(), String> {
    match short(&value.to_string()) {
        "TopicNameStrategy" | "RecordNameStrategy" | "TopicRecordNameStrategy" => Ok(()),
        _ => Err(format!("expected {STRATEGIES}")),
    }
}

pub(crate) fn check_context(value: &ParsedConfigValue) -> Result<(), String> {
    if value.to_string().contains(|character: char| character == ':' || character.is_control()) {
        return Err("expected the name of a context without colons, such as .staging".to_owned());
    }
    Ok(())
}

/// Checks the values of these keys in the overrides of a topic, and that synonyms agree.
pub(crate) fn check(overrides: &BTreeMap<String, String>) -> Result<(), ConfigError> {
    for (name, text) in overrides.iter().filter(|(name, _)| is_key(name)) {
        find(TOPIC_KEYS, name).map(|key| key.parse(text)).transpose()?;
    }
    for [first_key, second_key] in
        ["key", "value"].into_iter().flat_map(|part| [id_keys(part), strategy_keys(part)])
    {
        if let (Some(first), Some(second)) = (overrides.get(&first_key), overrides.get(&second_key))
            && !short(first).eq_ignore_ascii_case(short(second))
        {
            return Err(ConfigError(format!(
                "{first_key} and {second_key} are synonyms, but differ: set only one."
            )));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{BrokerConfig, describe};

    fn overrides(text: &str) -> BTreeMap<String, String> {
        let pairs = text.split_whitespace().map(|pair| pair.split_once('=').expect("a key and a value"));
        pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    fn validation(text: &str) -> Option<SchemaValidation> {
        SchemaValidation::of(&TopicConfig::resolve(&overrides(text), &BrokerConfig::default()))
    }

    fn part(strategy: &str, payload: bool) -> Option<PartValidation> {
        Some(PartValidation { strategy: strategy.to_owned(), payload })
    }

    #[test]
    fn every_vendors_key_turns_validation_on() {
        let by_topic = |payload| part("TopicNameStrategy", payload);
        for (text, context, key, value) in [
            ("confluent.value.schema.validation=TRUE", ".", None, by_topic(false)),
            ("redpanda.key.schema.id.validation=true", ".", by_topic(false), None),
            ("klamm.value.schema.payload.validation=true", ".", None, by_topic(true)),
            (
                "confluent.key.schema.validation=true confluent.schema.validation.context.name=staging \
                 redpanda.key.subject.name.strategy=io.confluent.kafka.serializers.subject.RecordNameStrategy",
                ".staging",
                part("RecordNameStrategy", false),
                None,
            ),
        ] {
            assert_eq!(check(&overrides(text)), Ok(()), "{text}");
            let expected = SchemaValidation { context: context.to_owned(), key, value };
            assert_eq!(validation(text), Some(expected), "{text}");
        }
        for text in ["", "retention.ms=5", "confluent.value.schema.validation=false"] {
            assert_eq!(validation(text), None, "{text}");
        }
    }

    #[test]
    fn invalid_and_contradicting_values_are_refused() {
        for text in [
            "confluent.value.schema.validation=yes",
            "confluent.key.subject.name.strategy=com.example.Strategy",
            "confluent.schema.validation.context.name=:.staging:",
            "confluent.value.schema.validation=true redpanda.value.schema.id.validation=false",
            "confluent.key.subject.name.strategy=RecordNameStrategy \
             redpanda.key.subject.name.strategy=TopicNameStrategy",
        ] {
            assert!(check(&overrides(text)).is_err(), "{text}");
        }
    }

    /// A tool that copies all described keys to Apache Kafka must not meet one that Kafka rejects.
    #[test]
    fn the_keys_are_described_only_when_set() {
        let described =
            describe::topic(&overrides("confluent.key.schema.validation=true"), &BrokerConfig::default());
        let own: Vec<_> = described.iter().map(|key| key.name.as_str()).filter(|name| is_key(name)).collect();
        assert_eq!(own, ["confluent.key.schema.validation"]);
    }
}
