//! Options and commands that read the broker's configuration.

use std::path::PathBuf;

use clap::{Parser, Subcommand, ValueEnum};

use super::{LabOptions, NodeOptions};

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
pub(crate) struct Arguments {
    /// Without one, klamm serves
    #[command(subcommand)]
    pub command: Option<CliCommand>,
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
    /// HTTP address of the console, /metrics, /healthz and /readyz (variable: KLAMM_ADMIN_LISTEN). The other nodes of
    /// klamm cluster use the next ports [default: localhost:9404, or a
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
    /// Log a line for each request of a client (variable: KLAMM_LOG_REQUESTS)
    #[arg(long)]
    pub log_requests: bool,
    /// Parsed separately, as these may also follow `cluster`.
    #[arg(skip)]
    pub node: NodeOptions,
}

impl Arguments {
    /// True if the configuration is read and checked as for the start of a broker.
    pub(super) fn is_for_broker(&self) -> bool {
        matches!(self.command, None | Some(CliCommand::Import { .. }))
    }

    /// True if the options about listeners, users and ACLs apply.
    pub(super) fn is_for_broker_or_cluster(&self) -> bool {
        self.is_for_broker() || matches!(self.command, Some(CliCommand::Cluster(_)))
    }
}

/// Commands other than running a broker.
#[derive(Clone, Debug, PartialEq, Eq, Subcommand)]
pub(crate) enum CliCommand {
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
    /// Copy a stopped Apache Kafka node into the data directory
    ///
    /// Imports records, committed offsets, transactions, configurations, ACLs and users from the directories of a
    /// KRaft node, which keeps its cluster id and node id. Kafka's files are not changed: if they are in the data
    /// directory, klamm's go into a subdirectory. Run an interrupted import again to continue it. With
    /// KLAMM_IMPORT=true or KLAMM_IMPORT=DIR,DIR the broker imports before its first start.
    Import {
        /// All of the node's log.dirs, and its metadata.log.dir [default: those of the configuration]
        #[arg(value_name = "DIR", value_delimiter = ',')]
        directories: Vec<PathBuf>,
    },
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
