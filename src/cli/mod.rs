//! Command line and the rest of the configuration: arguments, environment variables, and a file.
//!
//! If a key is set in several places, the first of these takes precedence: an option of the command line (or its
//! `KLAMM_*` variable), `--override`, a `KAFKA_*` variable, the file of `--config`, the default.

use std::collections::BTreeMap;
use std::path::PathBuf;

use klamm_config::meta_properties::{self, FILE};

use klamm_base::process::local_path;
use klamm_config::cluster::Controllers;
use klamm_config::draft::ConfigDraft;
use klamm_config::dynamic::{self, ConfigResource};
use klamm_config::key::ConfigError;
use klamm_config::listener::{self, Listener, SecurityProtocol};
use klamm_config::{BrokerConfig, file, kafka3, key_warnings, overrides, providers, seed_topic};
use klamm_security::acl::AclParts;

mod arguments;
mod clients;
mod cluster;
pub(crate) mod commands;
mod console;
mod cordon;
mod environment;
mod format;
mod helper;
pub(crate) mod http;
mod import;
mod invocation;
mod join;
mod lab;
mod logins;
mod metadata_dir;
mod misspelt;
mod node_options;
mod protocols;
mod registry;
mod restore;
mod run;
mod secrets;
mod security;
mod serve;
mod service;
mod shared;
mod sources;
mod users;

pub(crate) use arguments::{Arguments, CliCommand};
use arguments::{ClusterOptions, FormatOptions, LogFormat};
use clients::ClientSettings;
pub(crate) use environment::Environment;
use format::Formatting;
use import::KafkaDirectories;
pub(crate) use invocation::CommandLine;
use klamm_config::seed_topic::{ReplicationFactors, SeedTopic};
use lab::LabOptions;
use metadata_dir::publish_identity;
use node_options::NodeOptions;
pub use run::main;
use security::denied;
use sources::Sources;
use users::User;

/// Variables of which the first one that is set applies.
const TOPICS_VARIABLES: [&str; 3] = ["KLAMM_TOPICS", "TOPICS", "KAFKA_CREATE_TOPICS"];
const CLUSTER_ID_VARIABLES: [&str; 3] = ["CLUSTER_ID", "KAFKA_CLUSTER_ID", "KAFKA_KRAFT_CLUSTER_ID"];

/// Settings of a broker, from all sources.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub broker: BrokerConfig,
    /// Data directory or, with `ephemeral`, the parent of a temporary one.
    pub data_dir: PathBuf,
    pub ephemeral: bool,
    /// At least one.
    pub listeners: Vec<Listener>,
    /// Controllers to use if the data directory does not name them.
    pub controllers: Controllers,
    /// Host and port of the HTTP server, if set.
    pub admin_listen: Option<(String, u16)>,
    /// Topics to create if they are missing.
    pub topics: Vec<SeedTopic>,
    /// Users and ACLs to create if they are missing.
    pub users: Vec<User>,
    pub acls: Vec<AclParts>,
    /// File that fills the broker.
    pub seed: Option<PathBuf>,
    /// True for a broker with the lab.
    pub lab: bool,
    /// Settings to show to the user of `--tls` and `--user`.
    pub clients: Option<ClientSettings>,
    pub log_format: LogFormat,
    /// Cluster id for a new data directory (`CLUSTER_ID` of Kafka's images); `None` for a random one.
    pub cluster_id: Option<String>,
    /// Warnings to log at startup: keys without effect, and unknown keys.
    pub warnings: Vec<String>,
}

/// [`Settings`], and what else the configuration decides.
pub(crate) struct ResolvedSettings {
    pub settings: Settings,
    /// Directories in which an import looks for Kafka's data.
    pub directories: KafkaDirectories,
    pub factors: ReplicationFactors,
    /// Variables that configure the broker, although they may be meant for another program.
    pub applied_variables: Vec<String>,
    sources: Sources,
}

impl Arguments {
    /// Combines the arguments, the environment and the file.
    ///
    /// # Errors
    /// A sentence that says what to change.
    pub fn settings(&self, environment: &Environment) -> Result<Settings, ConfigError> {
        Ok(self.resolve(environment)?.settings)
    }

    /// Like [`Self::settings`], with the other results.
    pub(crate) fn resolve(&self, environment: &Environment) -> Result<ResolvedSettings, ConfigError> {
        let (values, mut warnings) = match &self.config {
            Some(path) if environment.path("KLAMM_CONFIG").as_ref() == Some(path) => {
                file::read_properties(path).map_err(|error| ConfigError(format!("KLAMM_CONFIG: {error}")))?
            }
            Some(path) => file::read_properties(path)?,
            None => Default::default(),
        };
        let environment = &self.own_environment(environment, &values, &mut warnings)?;
        let sources = Sources::new(self, environment)?;

        let combined = self.combine(environment, values, warnings);
        let (mut settings, directories, factors) = combined.map_err(|error| sources.name_in_error(error))?;

        let applied_variables = sources.applied(environment, &settings);
        for warning in &mut settings.warnings {
            *warning = sources.name_in_warning(warning);
        }
        Ok(ResolvedSettings { settings, directories, factors, applied_variables, sources })
    }

    /// Adds the broker's variables and the options to the keys and warnings of the file.
    fn combine(
        &self,
        environment: &Environment,
        mut values: BTreeMap<String, String>,
        mut warnings: Vec<String>,
    ) -> Result<(Settings, KafkaDirectories, ReplicationFactors), ConfigError> {
        values.extend(listener::with_derived(environment.keys()?, &values));
        let overrides = self.overrides(environment)?;
        values.extend(overrides.clone());
        values.extend(self.node.keys(environment)?);
        warnings.extend(providers::resolve(&mut values, &environment.texts())?);
        if environment.is_of_test_helper()? {
            warnings.extend(kafka3::translate(&mut values));
        }

        let is_given = |items: &[String]| items.iter().any(|item| !item.trim().is_empty());
        if self.has_listeners_of_test(environment)? {
            self.prefer_port(&mut values)?;
        } else if is_given(&self.listen) {
            let listeners = listener::listen_value(&self.listen)?;
            if self.is_for_broker() {
                let added = SecurityProtocol::of(self.tls, self.has_users(environment));
                protocols::check_replacement(&values, &self.listen, added)?;
            }
            values.insert("listeners".to_owned(), listeners);
        }
        self.join(&mut values)?;
        if is_given(&self.advertise) {
            let listeners = BrokerConfig::from_static(values.clone())?.listeners;
            let advertised = listener::advertise_value(&self.advertise, &listeners)?;
            values.insert("advertised.listeners".to_owned(), advertised);
        }

        let raised = self.protect_listeners(&mut values, environment)?;
        key_warnings::refuse(&values)?;

        let directories = KafkaDirectories::of(&values);
        let mut directory_warnings = Vec::new();
        let data_dir = self.data_dir(&values, environment, &mut directory_warnings)?;
        if environment.is_of_test_helper()? {
            directory_warnings.extend(helper::replaced_directories(&overrides, &data_dir));
        }
        if !self.ephemeral {
            metadata_dir::check_abandoned(&values, &data_dir)?;
        }
        values.retain(|key, value| key != metadata_dir::KEY || data_dir != std::path::Path::new(value));
        warnings.extend(key_warnings::collect(&values).into_iter().chain(directory_warnings));

        warnings.extend(cordon::remove_partial(&mut values, &data_dir, self.data_dir.is_some()));
        if !self.ephemeral {
            service::check_data_dir(&data_dir, environment)?;
            values.insert("log.dirs".to_owned(), data_dir.display().to_string());
        }

        let mut draft = ConfigDraft::new(values, &environment.texts(), self.has_users(environment))?;
        let mut secured = self.secure(&mut draft.values, &raised, environment, &data_dir)?;
        let ConfigDraft { values, warnings: unused, users, is_alone, .. } = draft.finish()?;
        warnings.extend(secured.warnings.into_iter().chain(unused));
        for (name, password) in users {
            if secured.users.iter().all(|user| user.name != name) {
                secured.users.push(User { name, password });
            }
        }

        let broker = BrokerConfig::from_static(values)?.pinned(overrides.keys());
        warnings.extend(broker.cluster_warnings());

        let admin_listen = self.admin_listen.as_deref().filter(|address| !address.is_empty());
        let admin_listen = admin_listen.map(listener::parse_host_port).transpose();
        let admin_listen = admin_listen.map_err(|error| ConfigError(format!("--admin-listen: {error}")))?;
        let listeners = listener::listeners(&broker)?;
        security::check_inter_broker(&broker, &listeners)?;

        let (topics, factors) = self.seed_topics(environment, &broker, is_alone, &mut warnings)?;
        let controllers = broker.controllers(&listeners);
        let is_founding = controllers == Controllers::ThisNode && !data_dir.join(FILE).exists();
        if is_founding && is_given(&self.join) {
            warnings.push(join::check_founding(&broker, &listeners)?);
        } else if is_founding
            && (!self.join.is_empty() || environment.is_defined("KLAMM_JOIN"))
            && broker.may_found_cluster().is_none()
        {
            return Err(ConfigError(
                "--join or KLAMM_JOIN is empty, so this node would found a new cluster: set it to a node of the cluster. On \
                 the first node, remove it, or start once with --override klamm.cluster.auto.create=true"
                    .to_owned(),
            ));
        }

        let settings = Settings {
            controllers,
            seed: self.seed.clone().or(environment.text("KLAMM_SEED_FILE")?.map(PathBuf::from)),
            listeners,
            topics,
            users: secured.users,
            acls: secured.acls,
            lab: self.lab,
            clients: secured.clients,
            broker,
            data_dir,
            ephemeral: self.ephemeral,
            admin_listen,
            log_format: self.log_format.unwrap_or_default(),
            cluster_id: environment.first(&CLUSTER_ID_VARIABLES)?,
            warnings,
        };
        Ok((settings, directories, factors))
    }

    /// Pairs of `KLAMM_OVERRIDE`, then those of `--override`.
    fn overrides(&self, environment: &Environment) -> Result<BTreeMap<String, String>, ConfigError> {
        let variable = environment.text("KLAMM_OVERRIDE")?.unwrap_or_default();
        let options = self.overrides.iter().map(|pair| match pair.split_once('=') {
            Some((name, value)) if !name.trim().is_empty() => Ok((name.trim().to_owned(), value.to_owned())),
            _ => Err(ConfigError(format!("--override {}: expected KEY=VALUE", key_of_pair(pair)))),
        });
        overrides::parse(variable)?.into_iter().map(Ok).chain(options).collect()
    }

    fn data_dir(
        &self,
        values: &BTreeMap<String, String>,
        environment: &Environment,
        warnings: &mut Vec<String>,
    ) -> Result<PathBuf, ConfigError> {
        if self.ephemeral {
            return Ok(std::env::temp_dir());
        }

        let local = |name: &str, directory: PathBuf| {
            local_path::check_unless_present(name, &directory).map_err(|problem| {
                ConfigError(format!("{problem}; for tiered storage in a bucket, add --remote"))
            })?;
            Ok::<_, ConfigError>(directory)
        };
        if let Some(directory) = &self.data_dir {
            return local("--data-dir", directory.clone());
        }

        for key in ["log.dirs", "log.dir"] {
            let Some(list) = values.get(key) else { continue };
            let mut directories = list.split(',').map(str::trim).filter(|item| !item.is_empty());
            let Some(first) = directories.next() else { continue };
            let others: Vec<_> = directories.collect();
            let has_data =
                |directory: &str| matches!(meta_properties::owner(directory.as_ref()), Ok(Some(_)));
            if let Some(other) = others.iter().find(|other| has_data(other)).filter(|_| !has_data(first)) {
                return Err(ConfigError(format!(
                    "{key}: klamm uses only the first directory, but its data is in {other}: put that one first"
                )));
            }
            if !others.is_empty() {
                warnings.push(format!("{key} names several directories; klamm uses only the first, {first}"));
            }
            return local(key, PathBuf::from(first));
        }

        let default = environment.data_home().map(|share| share.join("klamm"));
        if let Some(directory) =
            values.get(metadata_dir::KEY).filter(|path| !path.is_empty()).map(PathBuf::from)
            && metadata_dir::replaces(&directory, default.as_deref())
        {
            return local(metadata_dir::KEY, directory);
        }
        default.ok_or_else(|| {
            ConfigError("no home directory for the data: set --data-dir or --ephemeral".to_owned())
        })
    }

    /// Topics of the command line, and those of the environment that it does not name.
    fn seed_topics(
        &self,
        environment: &Environment,
        broker: &BrokerConfig,
        is_alone: bool,
        warnings: &mut Vec<String>,
    ) -> Result<(Vec<SeedTopic>, ReplicationFactors), ConfigError> {
        let list = environment.first(&TOPICS_VARIABLES)?;
        let from_variable = list.as_deref().map(seed_topic::split_list).unwrap_or_default();
        let from_options = self.topics.iter().flat_map(|text| seed_topic::split_option(text)).collect();
        let variable = environment.first_set(&TOPICS_VARIABLES).map(|name| format!("{name}: topic"));

        let mut topics: Vec<SeedTopic> = Vec::new();
        let mut factors = ReplicationFactors::new();
        let default_factor = broker.default_replication_factor;

        for (source, texts) in
            [(seed_topic::OPTION.to_owned(), from_options), (variable.unwrap_or_default(), from_variable)]
        {
            // An option wins over the variable, but neither may contradict itself.
            let earlier_count = topics.len();
            for text in texts {
                let topic = seed_topic::parse_from(&source, text)?;
                let resource = ConfigResource::Topic(topic.name.clone());
                dynamic::validate(&resource, &topic.configs, broker)
                    .map_err(|error| ConfigError(format!("{source} {text}: {error}")))?;

                match topics.iter().position(|other| other.name == topic.name) {
                    None => {
                        match seed_topic::raised_replication(text, default_factor) {
                            Some(_) if is_alone => {
                                warnings.push(seed_topic::replication_warning(text, default_factor))
                            }
                            Some(factor) => {
                                factors.insert(topic.name.clone(), factor);
                            }
                            None => {}
                        }
                        topics.push(topic);
                    }
                    Some(index) if index < earlier_count || topics[index] == topic => {}
                    Some(_) => {
                        return Err(ConfigError(format!(
                            "{source} {text}: topic {} is named twice, with different settings: remove one",
                            topic.name
                        )));
                    }
                }
            }
        }
        Ok((topics, factors))
    }
}

/// The start of a malformed pair, without its value, which may be a password.
fn key_of_pair(pair: &str) -> &str {
    pair.split(|letter: char| !letter.is_ascii_alphanumeric() && !"._-".contains(letter))
        .next()
        .unwrap_or_default()
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests;
