//! Command line and the rest of the configuration: arguments, environment variables, and a file.
//!
//! If a key is set in several places, the first of these takes precedence: an option of the command line (or its
//! `KLAMM_*` variable), `--override`, a `KAFKA_*` variable, the file of `--config`, the default.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::{Parser, Subcommand, ValueEnum};
use klamm_config::meta_properties::FILE;

use klamm_base::process::local_path;
use klamm_config::cluster::Controllers;
use klamm_config::draft::Draft;
use klamm_config::dynamic::{self, ConfigResource};
use klamm_config::key::ConfigError;
use klamm_config::listener::{self, Listener, SecurityProtocol};
use klamm_config::{BrokerConfig, file, overrides, providers, remote};
use klamm_security::acl::AclParts;

mod clients;
mod cluster;
pub mod commands;
mod console;
mod cordon;
mod environment;
mod format;
mod helper;
mod import;
mod join;
mod metadata_dir;

mod invocation;
mod lab;
mod logins;
mod protocols;
mod registry;
mod restore;
mod secrets;
mod security;
mod service;
mod shared;
mod topics;
mod users;
mod warnings;

pub use clients::ClientSettings;
pub use cluster::ClusterError;
pub use environment::Environment;
pub use format::Formatting;
pub use helper::bootstrap_address;
pub use import::KafkaDirectories;
pub use invocation::Invocation;
#[cfg(test)]
pub(crate) use invocation::command;
pub use lab::LabOptions;
#[doc(hidden)]
pub use metadata_dir::publish_identity;
pub use security::denied;
pub use topics::{ReplicationFactors, SeedTopic};
pub(crate) use topics::{parse as topic, raised_replication, split_option as split_topics};
pub use users::User;
pub(crate) use warnings::of_keys as key_warnings;

const LONG_ABOUT: &str = "\
A Kafka-compatible broker in one binary.

Without arguments klamm listens on localhost:9092, keeps its data in
~/.local/share/klamm, serves a console and metrics on http://localhost:9404, and
needs no configuration, no format step and no other process.";

const EXAMPLES: &str = "\
Examples:
  klamm                                      serve on localhost:9092
  klamm --ephemeral --topic orders:3         a broker for tests, with temporary data
  klamm --listen 0.0.0.0:9092                reachable from other machines; clients get
                                             the address that they used
  klamm --listen IN://0.0.0.0:19092 --listen OUT://0.0.0.0:9092 \\
        --advertise IN://kafka:19092 --advertise OUT://localhost:9092
  klamm --config server.properties --override log.retention.hours=1
  klamm --tls --user alice:secret            only alice can connect, over TLS
  klamm --schema-registry                    with a schema registry on localhost:8081
  klamm --join kafka1:9092 --listen 0.0.0.0:9092
                                             another node for the cluster of kafka1
  klamm cluster --nodes 3                    a cluster on this machine, for development
  klamm cluster --tls --users-file users --allow 'admin: all'
                                             the same with TLS, users and ACLs
  echo hello | klamm produce greetings
  klamm consume greetings -b kafka1:9092
  klamm sql 'select count(*) from greetings'
  source <(klamm completions bash)

Data:
  In --data-dir, or else log.dirs or log.dir of the configuration, or else
  $XDG_DATA_HOME/klamm (by default ~/.local/share/klamm).
  Only one klamm can use a directory. Acknowledged records survive kill -9.

Configuration:
  Keys have Kafka's names. An option overrides --override, which overrides the
  environment, which overrides --config. KAFKA_LOG_RETENTION_MS is
  log.retention.ms, as in the apache/kafka image (KAFKA_CFG_… as in bitnami's).
  Most options have an environment variable, shown above: KLAMM_DATA_DIR,
  KLAMM_LISTEN, KLAMM_TOPICS (or TOPICS=a:3,b:1:compact).
  Keys without effect are logged at startup, with the reason.
  RUST_LOG sets the log levels, for example RUST_LOG=klamm=debug.";

/// Arguments of the command line.
#[derive(Clone, Debug, Default, Parser)]
#[command(
    name = "klamm",
    version,
    about = "A Kafka-compatible broker in one binary",
    long_about = LONG_ABOUT,
    after_long_help = EXAMPLES
)]
pub struct Options {
    /// Without one, klamm serves
    #[command(subcommand)]
    pub command: Option<Command>,
    /// Data directory (variable: KLAMM_DATA_DIR) [default: ~/.local/share/klamm]
    #[arg(long, value_name = "DIR", global = true)]
    pub data_dir: Option<PathBuf>,
    /// Keep the data in a temporary directory that is removed at exit (variable: KLAMM_EPHEMERAL)
    #[arg(long, conflicts_with = "data_dir", global = true)]
    pub ephemeral: bool,
    /// Address to listen on; repeatable (variable: KLAMM_LISTEN, separated by commas) [default: localhost:9092]
    #[arg(long, value_name = "[NAME://]HOST:PORT", value_delimiter = ',')]
    pub listen: Vec<String>,
    /// Address that clients connect to; repeatable (variable: KLAMM_ADVERTISE) [default: the address that they
    /// used]
    #[arg(long, value_name = "[NAME://]HOST:PORT", value_delimiter = ',')]
    pub advertise: Vec<String>,
    /// Node of a cluster to join as broker and controller; repeatable (variable: KLAMM_JOIN). Without node.id a
    /// free id is chosen
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    pub join: Vec<String>,
    /// HTTP address of the console, /metrics, /healthz and /readyz (variable: KLAMM_ADMIN_LISTEN) [default: localhost:9404, or a
    /// free port if that is in use]
    #[arg(long, value_name = "HOST:PORT")]
    pub admin_listen: Option<String>,
    /// Topic to create at startup if it does not exist: orders, orders:3, orders:3:compact,
    /// orders:3:retention.ms=60000, or a,b; repeatable (variable: KLAMM_TOPICS, separated by commas)
    #[arg(long = "topic", value_name = "NAME[:PARTITIONS[:KEY=VALUE…]]", global = true)]
    pub topics: Vec<String>,
    /// Encrypt all listeners with TLS (variable: KLAMM_TLS). Those without a keystore get a development certificate,
    /// whose CA is ca.pem in --secrets-dir
    #[arg(long)]
    pub tls: bool,
    /// User who can authenticate with PLAIN or SCRAM, which all listeners then require; repeatable (variable:
    /// KLAMM_USERS, separated by commas). The process list shows the password: prefer --users-file
    #[arg(long = "user", value_name = "NAME:PASSWORD")]
    pub users: Vec<String>,
    /// Permissions of a user; repeatable (variable: KLAMM_ALLOW, separated by semicolons). Once set, everything else is
    /// denied: 'alice: read orders-*, write payments, group app', 'admin: all'
    #[arg(long, value_name = "USER: PERMISSIONS")]
    pub allow: Vec<String>,
    /// Kafka server.properties file (variable: KLAMM_CONFIG)
    #[arg(short, long, value_name = "FILE", global = true)]
    pub config: Option<PathBuf>,
    /// Set a configuration key; repeatable (variable: KLAMM_OVERRIDE, separated by semicolons)
    #[arg(long = "override", value_name = "KEY=VALUE", global = true)]
    pub overrides: Vec<String>,
    /// Seed the broker with the topics, records, offsets, users and ACLs of a YAML file (variable: KLAMM_SEED_FILE).
    /// Existing ones are left unchanged
    #[arg(long, value_name = "FILE")]
    pub seed: Option<PathBuf>,
    /// Serve the test API at /lab on the HTTP port: create clusters, inject faults and inspect state
    #[arg(long)]
    pub lab: bool,
    /// Exit when standard input is closed: for programs that start klamm and may be killed
    #[arg(long)]
    pub end_with_stdin: bool,
    /// Format of log lines (variable: KLAMM_LOG_FORMAT) [default: text]
    #[arg(long, value_name = "FORMAT", value_enum, global = true)]
    pub log_format: Option<LogFormat>,
}

/// Commands other than running a broker.
#[derive(Clone, Debug, PartialEq, Eq, Subcommand)]
pub enum Command {
    /// Export the metadata log of a data directory for Kafka's tools
    ///
    /// No broker may be using the directory. `kafka-dump-log.sh --cluster-metadata-decoder --files FILE` and
    /// `kafka-metadata-shell.sh --snapshot FILE` read the exported file.
    ExportMetadata {
        /// Directory for the exported file 00000000000000000000.log
        #[arg(long, value_name = "DIR")]
        to: PathBuf,
    },
    /// Format an empty data directory for a cluster that starts with several controllers
    ///
    /// A single node, fixed voters (controller.quorum.voters) and nodes that join need no format step. A new
    /// cluster with dynamic voters starts with the controllers that its directories were formatted with.
    Format(FormatOptions),
    /// Turn a node into a single-node cluster after the majority of the controllers is permanently lost
    ///
    /// No broker may be using the directory. Reports which data is kept and lost, and changes nothing without
    /// --accept-data-loss. Afterwards the node starts alone, and new nodes can join it.
    Recover {
        /// Accept that the other nodes never return with their data, and that data only they had is lost
        #[arg(long)]
        accept_data_loss: bool,
    },
    /// List denied requests, each with the ACL that would allow it
    Denied {
        /// HTTP address of a broker; [https://]NAME:PASSWORD@HOST:PORT where it has users
        #[arg(value_name = "HOST:PORT", default_value = "localhost:9404")]
        address: String,
        /// CA certificate for https, if the broker's certificate is not signed by a public CA
        #[arg(long, value_name = "FILE")]
        ca: Option<PathBuf>,
    },
    /// Run a cluster on this machine, for development, by default in ~/.local/share/klamm-cluster
    ///
    /// Each node is a process with its own directory. The first node creates the cluster, and the others join it.
    /// Running the same command again continues with the data in the directories.
    Cluster(ClusterOptions),
    /// Create test clusters, inject faults and inspect state on a broker started with --lab
    Lab(LabOptions),
}

/// Options for formatting a directory (`kafka-storage.sh format`).
#[derive(Clone, Debug, Default, PartialEq, Eq, clap::Args)]
pub struct FormatOptions {
    /// Cluster id, the same for all nodes [default with --standalone: a random one]
    #[arg(short = 't', long, value_name = "ID")]
    pub cluster_id: Option<String>,
    /// Start with this node as the only controller
    #[arg(short, long, conflicts_with_all = ["initial_controllers", "no_initial_controllers"])]
    pub standalone: bool,
    /// Controllers to start with, including this one, separated by commas
    #[arg(
        short = 'I',
        long,
        value_name = "ID@HOST:PORT:DIRECTORY_ID",
        conflicts_with = "no_initial_controllers"
    )]
    pub initial_controllers: Option<String>,
    /// Format without controllers: the cluster exists, or other nodes create it
    #[arg(short = 'N', long)]
    pub no_initial_controllers: bool,
    /// Release whose features the cluster starts with, for example 4.0 or 4.0-IV3 [default: the latest]
    #[arg(short, long, value_name = "VERSION")]
    pub release_version: Option<String>,
    /// Feature level that the cluster starts with, for example group.version=0; repeatable
    #[arg(short, long = "feature", value_name = "NAME=LEVEL")]
    pub features: Vec<String>,
    /// Succeed without a change if the directory is already formatted
    #[arg(short = 'g', long)]
    pub ignore_formatted: bool,
    /// Initial SCRAM user, as SCRAM-SHA-256=[name=alice,password=secret]; repeatable
    #[arg(short = 'S', long, value_name = "CREDENTIAL")]
    pub add_scram: Vec<String>,
}

/// Options of `klamm cluster`.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub struct ClusterOptions {
    /// Number of nodes, each a broker and controller
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=9))]
    pub nodes: u16,
    /// Port of the first node; the others use the next ones. 0 means any free ports (with --ephemeral)
    #[arg(long, value_name = "PORT", default_value_t = 9092)]
    pub port: u16,
}

/// Format of log lines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum LogFormat {
    /// Readable text.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
}

/// Settings of a broker, from all sources.
#[derive(Clone, Debug)]
pub struct Settings {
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

impl Options {
    /// Combines the arguments, the environment and the file.
    ///
    /// # Errors
    /// A sentence that says what to change.
    pub fn settings(&self, environment: &Environment) -> Result<Settings, ConfigError> {
        Ok(self.settings_and_directories(environment)?.0)
    }

    /// Returns the settings, the directories in which an import looks for Kafka's data, and the replication factors of
    /// the topics.
    ///
    /// # Errors
    /// As [`Self::settings`].
    pub fn settings_and_directories(
        &self,
        environment: &Environment,
    ) -> Result<(Settings, KafkaDirectories, ReplicationFactors), ConfigError> {
        let (mut values, mut warnings) = match &self.config {
            Some(path) => file::read_properties(path)?,
            None => Default::default(),
        };
        let environment = &self.own_environment(environment, &values, &mut warnings)?;
        values.extend(listener::with_derived(environment.keys()?, &values));
        let overrides = self.overrides(environment)?;
        values.extend(overrides.clone());
        values.extend(environment.first(&[invocation::REMOTE])?.map(|url| (remote::URL.to_owned(), url)));
        warnings.extend(providers::resolve(&mut values, &environment.texts())?);
        let given = |items: &[String]| items.iter().any(|item| !item.trim().is_empty());
        if self.has_listeners_of_test(environment)? {
            self.prefer_port(&mut values)?;
        } else if given(&self.listen) {
            let listeners = listener::listen_value(&self.listen)?;
            if self.command.is_none() {
                let added = SecurityProtocol::of(self.tls, self.has_users(environment));
                protocols::check_replacement(&values, &self.listen, added)?;
            }
            values.insert("listeners".to_owned(), listeners);
        }
        self.join(&mut values)?;
        if given(&self.advertise) {
            let open = BrokerConfig::from_static(values.clone())?.listeners;
            let advertised = listener::advertise_value(&self.advertise, &open)?;
            values.insert("advertised.listeners".to_owned(), advertised);
        }
        let raised = self.protect_listeners(&mut values, environment)?;
        warnings::refuse(&values)?;
        let directories = KafkaDirectories::of(&values);
        let mut of_directory = Vec::new();
        let data_dir = self.data_dir(&values, environment, &mut of_directory)?;
        if environment.is_of_test_helper()? {
            of_directory.extend(helper::replaced_directories(&overrides, &data_dir));
        }
        if !self.ephemeral {
            metadata_dir::check_abandoned(&values, &data_dir)?;
        }
        values.retain(|key, value| key != metadata_dir::KEY || data_dir != std::path::Path::new(value));
        warnings.extend(warnings::collect(&values).into_iter().chain(of_directory));

        warnings.extend(cordon::remove_partial(&mut values, &data_dir, self.data_dir.is_some()));
        if !self.ephemeral {
            warnings.extend(service::check_data_dir(&data_dir, environment)?);
            values.insert("log.dirs".to_owned(), data_dir.display().to_string());
        }
        let mut draft = Draft::new(values, &environment.texts(), self.has_users(environment))?;
        let mut secured = self.secure(&mut draft.values, &raised, environment, &data_dir)?;
        let Draft { values, warnings: unused, users, is_alone, .. } = draft.finish()?;
        warnings.extend(secured.warnings.into_iter().chain(unused));
        for (name, password) in users {
            if secured.users.iter().all(|user| user.name != name) {
                secured.users.push(User { name, password });
            }
        }
        let broker = BrokerConfig::from_static(values)?.pinned(overrides.keys());
        warnings.extend(broker.cluster_warnings());
        warnings.extend(warnings::of_import(&broker, environment));
        let admin_listen = self.admin_listen.as_deref().filter(|address| !address.is_empty());
        let admin_listen = admin_listen.map(listener::parse_host_port).transpose();
        let admin_listen = admin_listen.map_err(|error| ConfigError(format!("--admin-listen: {error}")))?;
        let listeners = listener::listeners(&broker)?;
        security::check_inter_broker(&broker, &listeners)?;
        let (topics, factors) = self.seed_topics(environment, &broker, is_alone, &mut warnings)?;
        let controllers = broker.controllers(&listeners);
        let is_founding = controllers == Controllers::ThisNode && !data_dir.join(FILE).exists();
        if is_founding && given(&self.join) {
            warnings.push(join::check_founding(&broker, &listeners)?);
        } else if is_founding && (!self.join.is_empty() || environment.is_defined("KLAMM_JOIN")) {
            warnings.push("--join or KLAMM_JOIN is empty, so this node founds a new cluster".to_owned());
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
            cluster_id: environment.first(&["CLUSTER_ID", "KAFKA_CLUSTER_ID", "KAFKA_KRAFT_CLUSTER_ID"])?,
            warnings,
        };
        Ok((settings, directories, factors))
    }

    /// Pairs of `KLAMM_OVERRIDE`, then those of `--override`.
    fn overrides(&self, environment: &Environment) -> Result<BTreeMap<String, String>, ConfigError> {
        let variable = environment.text("KLAMM_OVERRIDE")?.unwrap_or_default();
        let options = self.overrides.iter().map(|pair| match pair.split_once('=') {
            Some((name, value)) if !name.trim().is_empty() => Ok((name.trim().to_owned(), value.to_owned())),
            _ => Err(ConfigError(format!("--override {pair}: expected KEY=VALUE"))),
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
        let local = |name: &str, directory: PathBuf| match local_path::check_unless_present(name, &directory)
        {
            Ok(()) => Ok(directory),
            Err(problem) => {
                Err(ConfigError(format!("{problem}; for tiered storage in a bucket, add --remote")))
            }
        };
        if let Some(directory) = &self.data_dir {
            return local("--data-dir", directory.clone());
        }
        for key in ["log.dirs", "log.dir"] {
            let Some(list) = values.get(key) else { continue };
            let mut directories = list.split(',').map(str::trim).filter(|item| !item.is_empty());
            let Some(first) = directories.next() else { continue };
            if directories.next().is_some() {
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
        let variable = environment.first(&["KLAMM_TOPICS", "TOPICS", "KAFKA_CREATE_TOPICS"])?;
        let listed = variable.as_deref().map(topics::split_list).unwrap_or_default();
        let mut found: Vec<SeedTopic> = Vec::new();
        let (mut factors, default) = (ReplicationFactors::new(), broker.default_replication_factor);
        for texts in [self.topics.iter().flat_map(|text| topics::split_option(text)).collect(), listed] {
            // An option wins over the variable, but neither may contradict itself.
            let overriding = found.len();
            for text in texts {
                let topic = topics::parse(text)?;
                let resource = ConfigResource::Topic(topic.name.clone());
                dynamic::validate(&resource, &topic.configs, broker)
                    .map_err(|error| ConfigError(format!("--topic {text}: {error}")))?;
                match found.iter().position(|other| other.name == topic.name) {
                    None => {
                        match topics::raised_replication(text, default) {
                            Some(_) if is_alone => warnings.push(topics::replication_warning(text, default)),
                            factor => factors.extend(factor.map(|factor| (topic.name.clone(), factor))),
                        }
                        found.push(topic);
                    }
                    Some(index) if index < overriding || found[index] == topic => {}
                    Some(_) => {
                        return Err(ConfigError(format!(
                            "--topic {text}: topic {} is named twice, with different settings: remove one",
                            topic.name
                        )));
                    }
                }
            }
        }
        Ok((found, factors))
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests;
