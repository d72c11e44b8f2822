//! TLS material of this node, by listener name: follows files and dynamic configuration, and checks changes before they
//! are stored.

mod renamed;
mod stored;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use parking_lot::Mutex;

use klamm_base::metrics::{MetricsSnapshot, table};
use klamm_config::dynamic::{is_dynamic_tls, is_read_at_startup, why_ignored};
use klamm_config::listener::SecurityProtocol;
use klamm_config::{BrokerConfig, ConfigError};
use klamm_metadata::image::ConfigValues;
use klamm_metadata::{ConfigResource, MetadataImage};
use klamm_security::tls::{CertificateUsage, CertificateValidity, Directions, TlsSettings, TlsSource};
use stored::StoredTls;

const DAY_SECONDS: i64 = 86_400;
/// Longest time before the end of a certificate at which it is reported.
const WARNING_SECONDS: i64 = 30 * DAY_SECONDS;

/// A listener name with TLS, and how this node uses it.
pub(crate) type TlsUse<'a> = (&'a str, SecurityProtocol, Directions);

/// TLS material of all listeners of a node, and of its connections to other nodes.
pub struct NodeCertificates {
    /// Configuration without dynamic values.
    fixed: BrokerConfig,
    /// Data directory, if it outlives the process.
    directory: Option<PathBuf>,
    listeners: Vec<ListenerCertificates>,
    /// Held during a reload.
    state: Mutex<TlsReloadState>,
}

/// TLS material of one listener name.
struct ListenerCertificates {
    name: String,
    has_sasl: bool,
    source: Arc<TlsSource>,
    /// Number of reloads that failed.
    failures: AtomicI64,
}

/// Dynamic TLS configuration in effect, and the problems that were logged about it.
struct TlsReloadState {
    stored: StoredTls,
    /// False while the data directory has older values.
    is_saved: bool,
    /// Configuration with the stored values.
    config: BrokerConfig,
    /// Problems that are in the log, with the time in seconds. They are repeated daily.
    reported: BTreeMap<String, i64>,
}

impl TlsReloadState {
    /// Remembers a problem, and returns true if it is due for the log.
    fn note_problem(&mut self, problem: String, now_seconds: i64) -> bool {
        if self.reported.contains_key(&problem) {
            return false;
        }
        self.reported.insert(problem, now_seconds);
        true
    }
}

impl ListenerCertificates {
    /// Logs the certificates that have expired or will soon, once a day.
    fn warn_of_expiry(&self, state: &mut TlsReloadState, now_seconds: i64) {
        let name = &self.name;
        for CertificateValidity { subject, end, .. } in expiring(self.source.validities(), now_seconds) {
            let has_ended = end < now_seconds;
            if !state.note_problem(format!("end {name} {subject} {end} {has_ended}"), now_seconds) {
                continue;
            }

            if has_ended {
                tracing::error!(listener = %name, ?subject, "certificate has expired: renew it");
            } else {
                let hours_left = (end - now_seconds) / 3_600;
                tracing::warn!(listener = %name, ?subject, hours_left, "certificate expires soon: renew it");
            }
        }
    }
}

fn settings(config: &BrokerConfig, listener: &str, has_sasl: bool) -> Result<TlsSettings, ConfigError> {
    config.security_of(listener)?.tls(listener, has_sasl)
}

fn with_stored(fixed: &BrokerConfig, values: &ConfigValues) -> BrokerConfig {
    let (config, _) = fixed.with_stored(&BTreeMap::new(), values);
    config
}

/// Settings for stored values that conflict with the file. The stored decision on whom to trust still holds: the file's
/// could admit clients without a certificate, or a withdrawn CA.
fn trust_settings(
    fixed: &BrokerConfig,
    values: &ConfigValues,
    listener: &str,
    has_sasl: bool,
) -> Result<TlsSettings, ConfigError> {
    let with_only = |parts: &[&str]| {
        let mut values = values.clone();
        values.retain(|name, _| parts.iter().any(|part| name.contains(part)));
        settings(&with_stored(fixed, &values), listener, has_sasl)
    };
    with_only(&["ssl.client.auth", "ssl.truststore."])
        .or_else(|_| with_only(&["ssl.client.auth"]).map(TlsSettings::trusting_nobody))
}

fn prefix(listener: &str) -> String {
    format!("listener.name.{}.", listener.to_lowercase())
}

/// Reason why a dynamic TLS key reaches none of the TLS listeners, which are names with whether they have SASL.
fn why_ineffective(key: &str, listeners: &[(&str, bool)], config: &BrokerConfig) -> Option<String> {
    let prefixes: Vec<String> = listeners.iter().map(|(name, _)| prefix(name)).collect();
    let prefix_list = prefixes.join(", ");
    let has_listener = prefixes.iter().any(|prefix| key.starts_with(prefix));
    if listeners.is_empty() || (key.starts_with("listener.name.") && !has_listener) {
        return Some(format!("{key} matches no TLS listener of this node, which has [{prefix_list}]"));
    }

    let asks_for_certificates =
        key == "ssl.client.auth" && config.layers.get(key).is_some_and(|value| value.trim() != "none");
    if !asks_for_certificates {
        return None;
    }

    let is_inherited = listeners
        .iter()
        .any(|(name, has_sasl)| !has_sasl && config.layers.get(&format!("{}{key}", prefix(name))).is_none());
    if is_inherited {
        return None;
    }
    Some(format!(
        "{key} applies to no listener, as each has SASL or its own key: add a prefix of [{prefix_list}]"
    ))
}

impl NodeCertificates {
    /// Reads the stores, with the dynamic values that this node had when it stopped. Uses without TLS are skipped.
    ///
    /// # Errors
    /// Settings or stores that cannot be used; a listener that would lose stored protection.
    pub fn open(
        fixed: &BrokerConfig,
        uses: &[TlsUse<'_>],
        directory: Option<&Path>,
        now_seconds: i64,
    ) -> Result<Self, ConfigError> {
        let mut by_name: BTreeMap<&str, (bool, Directions)> = BTreeMap::new();
        for (name, protocol, used) in uses.iter().filter(|(_, protocol, _)| protocol.has_tls()) {
            let (_, directions) = by_name.entry(name).or_insert((protocol.has_sasl(), *used));
            directions.incoming |= used.incoming;
            directions.outgoing |= used.outgoing;
        }
        let names: Vec<_> = by_name.iter().map(|(name, (has_sasl, _))| (*name, *has_sasl)).collect();

        let mut stored = match directory {
            Some(directory) if !by_name.is_empty() => StoredTls::read(directory)?,
            _ => StoredTls::default(),
        };
        let config = with_stored(fixed, &stored.values);

        let mut listeners = Vec::new();
        for (name, (has_sasl, directions)) in by_name {
            let open = |config| {
                TlsSource::open(settings(config, name, has_sasl)?, directions)
                    .map_err(|error| ConfigError(format!("listener {name}: {error}")))
            };
            // A node that does not start cannot be corrected. The reload before the listeners open reports the error.
            let source = open(&config).or_else(|error| open(fixed).map_err(|_| error))?;

            let settings = settings(&config, name, has_sasl)
                .or_else(|_| trust_settings(fixed, &stored.values, name, has_sasl))?;
            if directions.incoming {
                renamed::check(&config, &stored, &names, (name, has_sasl), settings.client_auth)?;
            }
            if settings != source.settings() {
                source.reload(settings, now_seconds);
            }
            listeners.push(ListenerCertificates {
                name: name.to_owned(),
                has_sasl,
                source,
                failures: AtomicI64::new(0),
            });
        }

        let present: BTreeMap<_, _> =
            names.iter().map(|(name, has_sasl)| ((*name).to_owned(), *has_sasl)).collect();
        let is_saved = stored.values.is_empty() || stored.listeners == present;
        stored.listeners = present;

        let state = Mutex::new(TlsReloadState { stored, is_saved, config, reported: BTreeMap::new() });
        Ok(Self { fixed: fixed.clone(), directory: directory.map(Path::to_owned), listeners, state })
    }

    pub fn is_empty(&self) -> bool {
        self.listeners.is_empty()
    }

    fn names(&self) -> Vec<(&str, bool)> {
        self.listeners.iter().map(|entry| (entry.name.as_str(), entry.has_sasl)).collect()
    }

    /// Material of a listener name; `None` if it has no TLS.
    pub fn source(&self, listener: &str) -> Option<Arc<TlsSource>> {
        self.listeners.iter().find(|entry| entry.name == listener).map(|entry| Arc::clone(&entry.source))
    }

    /// Applies the dynamic values of an image and the present content of all files. Blocks on the disk.
    pub(in crate::node) fn reload(&self, image: &MetadataImage, now_seconds: i64) {
        let mut state = self.state.lock();
        state.reported.retain(|_, since| (now_seconds - *since).abs() < DAY_SECONDS);

        self.follow(&mut state, image, now_seconds);
        for entry in &self.listeners {
            self.reload_listener(&mut state, entry, now_seconds);
            entry.warn_of_expiry(&mut state, now_seconds);
        }
    }

    /// Reloads the stores of one listener, and logs the errors that are new.
    fn reload_listener(&self, state: &mut TlsReloadState, entry: &ListenerCertificates, now_seconds: i64) {
        let ListenerCertificates { name, has_sasl, source, failures } = entry;
        let mut errors = Vec::new();
        let settings = match settings(&state.config, name, *has_sasl) {
            Ok(settings) => settings,
            Err(error) => {
                errors.push(format!(
                    "{error}; of the stored TLS keys only ssl.client.auth and ssl.truststore.* apply"
                ));
                trust_settings(&self.fixed, &state.stored.values, name, *has_sasl)
                    .unwrap_or_else(|_| source.settings().trusting_nobody())
            }
        };

        let reload = source.reload(settings, now_seconds);
        errors.extend(reload.errors);
        if reload.is_changed {
            let client_certificates = source.settings().client_auth.name();
            tracing::info!(listener = %name, %client_certificates, "certificates reloaded");
        }

        let prefix = format!("reload {name}: ");
        if errors.is_empty() {
            state.reported.retain(|problem, _| !problem.starts_with(&prefix));
            return;
        }

        failures.fetch_add(1, Ordering::Relaxed);
        for error in errors {
            if state.note_problem(format!("{prefix}{error}"), now_seconds) {
                tracing::error!(listener = %name, %error, "cannot reload certificates");
            }
        }
    }

    /// Takes the dynamic values of an image, unless it is older than those that this node already had.
    fn follow(&self, state: &mut TlsReloadState, image: &MetadataImage, now_seconds: i64) {
        let stored = image.config(&ConfigResource::broker(self.fixed.node_id));
        let mut values = stored.map(|values| ConfigValues::clone(values)).unwrap_or_default();
        for key in values.keys().filter(|name| is_read_at_startup(name)) {
            if state.note_problem(format!("key {key}"), now_seconds) {
                if let Some(reason) = why_ignored(key) {
                    tracing::warn!(?key, ?reason, "stored key has no effect");
                } else {
                    tracing::warn!(
                        ?key,
                        "stored security key has no effect: set it in the file, and delete the stored one"
                    );
                }
            }
        }

        values.retain(|name, _| is_dynamic_tls(name));
        if image.offset >= state.stored.offset && values != state.stored.values {
            state.config = with_stored(&self.fixed, &values);
            state.stored.offset = image.offset;
            state.stored.values = values;
            state.is_saved = false;
        }

        // A listener may have got another name or protocol since, also from `--user`.
        let names = self.names();
        let idle: Vec<_> = state
            .stored
            .values
            .keys()
            .filter_map(|key| why_ineffective(key, &names, &state.config))
            .collect();
        for reason in idle {
            if state.note_problem(format!("idle {reason}"), now_seconds) {
                tracing::warn!(?reason, "stored TLS key has no effect");
            }
        }

        if !state.is_saved
            && let Some(directory) = &self.directory
        {
            match state.stored.write(directory) {
                Ok(()) => state.is_saved = true,
                Err(error) => {
                    if state.note_problem(format!("save {error}"), now_seconds) {
                        tracing::error!(%error, "cannot save the dynamic TLS configuration for the next startup");
                    }
                }
            }
        }
    }

    /// Tries the stores that these dynamic values name. `named` are the keys of the request. Blocks on the disk.
    pub fn check(
        &self,
        values: &ConfigValues,
        named: &BTreeSet<String>,
        now_seconds: i64,
    ) -> Result<(), String> {
        let config = with_stored(&self.fixed, values);
        let names = self.names();
        for key in named.iter().filter(|key| values.contains_key(*key)) {
            if let Some(reason) = why_ineffective(key, &names, &config) {
                return Err(reason);
            }
        }

        for entry in &self.listeners {
            let security = config.security_of(&entry.name).map_err(|error| error.0)?;
            let settings = security.tls(&entry.name, entry.has_sasl).map_err(|error| error.0)?;
            // Setting a key to its present value asks for a reload.
            if settings != entry.source.settings()
                || named.iter().any(|name| name.starts_with(&prefix(&entry.name)))
            {
                entry
                    .source
                    .check_change(settings, security.allowed_changes(), now_seconds)
                    .map_err(|reason| format!("listener {}: {reason}", entry.name))?;
            }
        }
        Ok(())
    }

    pub(crate) fn put_metrics(&self, samples: &MetricsSnapshot) {
        for entry in &self.listeners {
            samples.put(
                &table::TLS_RELOAD_FAILURES_TOTAL,
                &[&entry.name],
                entry.failures.load(Ordering::Relaxed),
            );
            for CertificateValidity { usage, subject, start, end } in entry.source.validities() {
                let labels = [&entry.name, usage.name(), &subject];
                samples.put(&table::TLS_CERTIFICATE_NOT_BEFORE, &labels, start);
                samples.put(&table::TLS_CERTIFICATE_EXPIRY, &labels, end);
            }
        }
    }

    /// Own certificates that have expired or will soon, each with the name of its listener.
    pub(crate) fn expiring(&self, now_seconds: i64) -> impl Iterator<Item = (&str, CertificateValidity)> {
        self.listeners.iter().flat_map(move |entry| {
            expiring(entry.source.validities(), now_seconds).map(|validity| (entry.name.as_str(), validity))
        })
    }
}

/// Own certificates in the last quarter of their life, and in its last 30 days. Automatic renewals come earlier.
/// Truststores often keep old CAs, so those are left to the metrics.
fn expiring(
    validities: Vec<CertificateValidity>,
    now_seconds: i64,
) -> impl Iterator<Item = CertificateValidity> {
    validities.into_iter().filter(move |CertificateValidity { usage, start, end, .. }| {
        *usage != CertificateUsage::Trusted && end - now_seconds < WARNING_SECONDS.min((end - start) / 4)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use klamm_security::tls::ClientAuth;

    #[test]
    fn stored_trust_outlasts_a_conflict_with_the_file() {
        let values = |lines: &str| -> ConfigValues {
            let pairs = lines.split(' ').filter_map(|line| line.split_once('='));
            pairs.map(|(key, value)| (format!("listener.name.mtls.ssl.{key}"), value.to_owned())).collect()
        };
        let in_force = |file: &str, stored: &str| {
            let (fixed, stored) = (BrokerConfig::from_static(values(file)).expect("a file"), values(stored));
            assert!(settings(&with_stored(&fixed, &stored), "MTLS", false).is_err());
            trust_settings(&fixed, &stored, "MTLS", false).expect("settings")
        };
        let stored = "client.auth=required truststore.location=new";
        let suites = format!("{stored} cipher.suites=TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384");
        let kept = in_force("truststore.location=old enabled.protocols=TLSv1.3", &suites);
        assert_eq!(kept.client_auth, ClientAuth::Required);
        assert_eq!(kept.truststore.location(), Some(Path::new("new")));
        let closed = in_force("truststore.certificates=old", stored);
        assert_eq!(closed.client_auth, ClientAuth::Required);
        assert_eq!(closed, closed.clone().trusting_nobody());
    }

    #[test]
    fn keys_that_reach_no_listener_are_found() {
        let general = "ssl.client.auth";
        let values = [(general, "required"), ("listener.name.own.ssl.client.auth", "none")];
        let values = values.map(|(key, value)| (key.to_owned(), value.to_owned()));
        let config = BrokerConfig::from_static(values.into()).expect("a configuration");
        let is_idle =
            |key: &str, listeners: &[(&str, bool)]| why_ineffective(key, listeners, &config).is_some();
        assert!(is_idle(general, &[]) && is_idle(general, &[("A", true), ("OWN", false)]));
        assert!(!is_idle(general, &[("A", true), ("B", false)]));
        assert!(!is_idle("ssl.cipher.suites", &[("A", true)]));
        let key = "listener.name.ssl.ssl.client.auth";
        assert!(is_idle(key, &[("SASL_SSL", true)]) && !is_idle(key, &[("SSL", true)]));
    }

    #[test]
    fn certificates_are_reported_late_in_their_life() {
        let is_reported = |usage, lifetime_days: i64, hours_left: i64| {
            let end = lifetime_days * DAY_SECONDS;
            let validity = CertificateValidity { usage, subject: String::new(), start: 0, end };
            expiring(vec![validity], end - hours_left * 3_600).count() == 1
        };
        assert!(
            is_reported(CertificateUsage::Server, 365, 29 * 24)
                && !is_reported(CertificateUsage::Server, 365, 31 * 24)
        );
        assert!(is_reported(CertificateUsage::Client, 1, 5) && !is_reported(CertificateUsage::Client, 1, 7));
        assert!(
            is_reported(CertificateUsage::Server, 1, -1) && !is_reported(CertificateUsage::Trusted, 1, -1)
        );
    }
}
