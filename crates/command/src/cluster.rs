//! The cluster that a command uses.

use std::io::{self, Write as _};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::builder::Resettable;
use clap::parser::ValueSource;
use clap::{ArgMatches, Command};

use klamm_client::client_config::{ClientConfig, merged};
use klamm_client::cluster::{Bootstrap, Cluster};
use klamm_client::failure::Failure;

const SERVER: &str = "bootstrap_server";
const VARIABLE: &str = "KLAMM_BOOTSTRAP_SERVER";
const DEFAULT: &str = "localhost:9092";
const HELP: &str = "Bootstrap brokers, comma-separated [default: bootstrap.servers of --command-config, $KLAMM_BOOTSTRAP_SERVER, or localhost:9092]";
/// Commands, subcommands and options that change nothing.
const READING: &str = "backup broker-api-versions describe describe-producers doctor dry_run dump find-hanging generate get-offsets list sql validate_regex";
/// Client id of the tools that read no records.
const CLIENT_ID: &str = "klamm-tools";

/// The cluster to connect to.
#[derive(Clone, Debug, clap::Args)]
pub struct Connect {
    /// Bootstrap brokers, comma-separated
    #[arg(long, value_name = "HOST:PORT,…")]
    bootstrap_server: String,
    /// Client properties file
    #[arg(long, value_name = "FILE")]
    command_config: Option<PathBuf>,
}

impl Connect {
    pub async fn open(&self) -> Result<Arc<Cluster>, Failure> {
        self.open_within(None).await
    }

    /// Connects with another default for `client.id`.
    pub async fn open_as(&self, client_id: &str) -> Result<Arc<Cluster>, Failure> {
        let config = read_config(self.command_config.as_ref(), client_id)?;
        Cluster::connect(&Bootstrap::Brokers(self.bootstrap_server.clone()), config).await
    }

    /// Connects with a timeout that overrides `default.api.timeout.ms`.
    pub async fn open_within(&self, timeout_ms: Option<u32>) -> Result<Arc<Cluster>, Failure> {
        connect(&Bootstrap::Brokers(self.bootstrap_server.clone()), self.command_config.as_ref(), timeout_ms)
            .await
    }
}

fn read_config(file: Option<&PathBuf>, client_id: &str) -> Result<ClientConfig, Failure> {
    let properties = merged(file, &[])?;
    ClientConfig::new(&properties, client_id)
}

pub async fn connect(
    bootstrap: &Bootstrap,
    config: Option<&PathBuf>,
    timeout_ms: Option<u32>,
) -> Result<Arc<Cluster>, Failure> {
    let mut config = read_config(config, CLIENT_ID)?;
    if let Some(timeout_ms) = timeout_ms {
        config.api_timeout = Duration::from_millis(timeout_ms.into());
    }
    Cluster::connect(bootstrap, config).await
}

/// Adds `-b`, and makes `--bootstrap-server` optional, which Kafka's scripts require.
pub fn with_default_cluster(command: Command) -> Command {
    with_default(command, Some(DEFAULT))
}

fn with_default(command: Command, default: Option<&'static str>) -> Command {
    command.mut_args(|option| match default {
        _ if option.get_id() != SERVER => option,
        Some(default) => option
            .short('b')
            .help(HELP)
            .required(false)
            .required_unless_present(Resettable::Reset)
            .default_value(default)
            .hide_default_value(true),
        None => option.short('b'),
    })
}

/// Parses a command line whose cluster may be implied. A command that changes data then names it on standard error.
pub fn parse_with_default_cluster(
    command: Command,
    parse: impl Fn(Command) -> Result<ArgMatches, clap::Error>,
) -> Result<ArgMatches, clap::Error> {
    let matches = parse(with_default_cluster(command.clone()))?;
    let source = |id: &str| matches.try_get_raw(id).ok().flatten().and_then(|_| matches.value_source(id));
    let is_given = |id: &str| source(id) == Some(ValueSource::CommandLine);
    if source(SERVER) != Some(ValueSource::DefaultValue) || is_given("bootstrap_controller") {
        return Ok(matches);
    }
    let (server, name) = (implied(&matches), command.get_name());
    let only_reads = READING
        .split(' ')
        .any(|word| name == word || matches.subcommand_name() == Some(word) || is_given(word))
        || (name.ends_with("consume") || name.ends_with("console-consumer")) && !is_given("group");
    if let Some(server) = server.as_ref().filter(|_| !only_reads) {
        // A closed standard error has no reader.
        let _ = writeln!(io::stderr(), "Using the cluster at {server}.");
    }
    parse(with_default(command, server.map(|server| &*server.leak())))
}

/// `None` if the properties are in a pipe, which can be read only once.
fn implied(matches: &ArgMatches) -> Option<String> {
    let values =
        |ids: &'static str| ids.split(' ').filter_map(|id| matches.try_get_raw(id).ok().flatten()).flatten();
    let pairs = values("command_property consumer_property producer_property producer_props");
    let mut named = pairs
        .filter_map(|pair| Some(pair.to_str()?.strip_prefix("bootstrap.servers=")?.to_owned()))
        .next_back();
    for file in values("command_config consumer_config producer_config config_file").map(PathBuf::from) {
        if file.exists() && !file.is_file() {
            return named;
        }
        // The command itself reports an unreadable file.
        named = named.or_else(|| merged(Some(&file), &[]).ok()?.remove("bootstrap.servers"));
    }
    let variable = || std::env::var(VARIABLE).ok().filter(|servers| !servers.is_empty());
    Some(named.or_else(variable).unwrap_or_else(|| DEFAULT.to_owned()))
}
