//! Configuration: all keys with Kafka's names, types, ranges and error messages.
//!
//! - [`key`]: declaration, parsing and checks of keys, with the `config_keys!` macro;
//! - [`broker`], [`topic`], [`group`]: declared keys and their typed structs;
//! - `checks`: checks of values that depend on each other;
//! - [`unsupported`]: Kafka's keys without effect in klamm, with the reasons;
//! - [`cluster`]: roles, voters and controllers;
//! - [`describe`]: output of DescribeConfigs; [`dynamic`]: changes by AlterConfigs;
//! - [`listener`]: listeners and advertised addresses;
//! - [`mod@file`]: `server.properties` and `KAFKA_*` environment variables; [`properties`]: the syntax of both;
//! - [`remote`]: tiered storage;
//! - [`security`]: TLS, SASL and access control;
//! - [`draft`]: keys from other sources: variables of `images`, and system properties ([`java_options`]) about
//!   security ([`java_security`]); [`unused`]: security keys without effect; [`spelling`]: misspelt keys;
//! - [`kafka3`]: translation of Kafka 3's settings; [`kafka_version`]: the releases of `--kafka-version`;
//! - [`overrides`]: syntax of `KLAMM_OVERRIDE`;
//! - [`providers`]: values that are read from other sources;
//! - `reference`: tables of the manual.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub mod broker;
mod checks;
pub mod cluster;
pub mod describe;
pub mod draft;
pub mod dynamic;
pub mod file;
pub mod group;
mod images;
pub mod java_options;
pub mod java_security;
pub mod kafka3;
pub mod kafka_version;
pub mod key;
pub mod key_warnings;
pub mod listener;
pub mod oauth;
pub mod overrides;
pub mod properties;
pub mod providers;
#[cfg(any(test, feature = "test-util"))]
pub mod reference;
pub mod remote;
pub mod schemas;
pub mod security;
pub mod seed_topic;
pub mod spelling;
pub mod topic;
pub mod unsupported;
pub mod unused;

pub use broker::BrokerConfig;
pub use group::{ClientMetricsConfig, GroupConfig};
pub use key::ConfigError;
pub use klamm_base::meta_properties;
pub use topic::TopicConfig;

/// Values that are set, by source. If a key has several, the later field takes precedence.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Layers {
    /// Set by the file, the environment or the command line.
    pub statics: Arc<BTreeMap<String, String>>,
    /// Set at run time for all brokers.
    pub cluster: Arc<BTreeMap<String, String>>,
    /// Set at run time for this broker.
    pub broker: Arc<BTreeMap<String, String>>,
    /// Set for one topic, group or metrics subscription.
    pub resource: BTreeMap<String, String>,
    /// Keys whose static value takes precedence over stored ones.
    pub pinned: Arc<BTreeSet<String>>,
}

impl Layers {
    /// Returns the current value of a broker key, if it is set.
    pub fn get(&self, name: &str) -> Option<&str> {
        let stored = || self.broker.get(name).or_else(|| self.cluster.get(name));
        let found = if self.pinned.contains(name) { None } else { stored() };
        found.or_else(|| self.statics.get(name)).map(String::as_str)
    }

    /// All broker keys that are set, with their current values.
    pub fn effective(&self) -> BTreeMap<String, String> {
        let stored = self.cluster.iter().chain(self.broker.iter());
        let stored = stored.filter(|(name, _)| !self.pinned.contains(*name));
        self.statics.iter().chain(stored).map(|(k, v)| (k.clone(), v.clone())).collect()
    }

    /// Pinned keys that are stored with a different value, each with its current and its stored value.
    pub fn contested(&self) -> BTreeMap<&str, [&str; 2]> {
        let mut found: BTreeMap<&str, [&str; 2]> = BTreeMap::new();
        for (name, stored) in self.cluster.iter().chain(self.broker.iter()) {
            if let Some(own) = self.statics.get(name).filter(|own| own.trim() != stored.trim()) {
                let is_pinned = self.pinned.contains(name);
                found.insert(name.as_str(), if is_pinned { [own, stored] } else { [stored, own] });
            }
        }
        found
    }

    /// Adds the values of a resource to these layers.
    pub fn for_resource(&self, overrides: &BTreeMap<String, String>) -> Self {
        Self { resource: overrides.clone(), ..self.clone() }
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests;
