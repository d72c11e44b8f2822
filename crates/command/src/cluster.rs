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
/// For a command that has always had a default, whatever its properties say.
const HELP_WITHOUT_PROPERTIES: &str =
    "Bootstrap brokers, comma-separated [default: $KLAMM_BOOTSTRAP_SERVER, or localhost:9092]";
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

fn has_own_default(command: &Command) -> bool {
    command.get_arguments().any(|option| option.get_id() == SERVER && !option.get_default_values().is_empty())
}

fn with_default(command: Command, default: Option<&'static str>) -> Command {
    let help = if has_own_default(&command) { HELP_WITHOUT_PROPERTIES } else { HELP };
    command.mut_args(|option| match default {
        _ if option.get_id() != SERVER => option,
        Some(default) => option
            .short('b')
            .help(help)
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
    let matches =
        parse(with_default_cluster(command.clone())).map_err(|error| crate::tips::add(error, &command))?;
    let source = |id: &str| matches.try_get_raw(id).ok().flatten().and_then(|_| matches.value_source(id));
    let is_given = |id: &str| source(id) == Some(ValueSource::CommandLine);
    if source(SERVER) != Some(ValueSource::DefaultValue) || is_given("bootstrap_controller") {
        return Ok(matches);
    }
    let fallback = std::env::var(VARIABLE)
        .ok()
        .filter(|servers| !servers.is_empty())
        .unwrap_or_else(|| DEFAULT.to_owned());
    let server = if has_own_default(&command) { Some(fallback) } else { implied(&matches, fallback) };
    let name = command.get_name();
    let only_reads = READING
        .split(' ')
        .any(|word| name == word || matches.subcommand_name() == Some(word) || is_given(word))
        || (name.ends_with("consume") || name.ends_with("console-consumer")) && !is_given("group")
        // It connects to no cluster.
        || name == "restore" && !is_given("topic");
    if let Some(server) = server.as_ref().filter(|_| !only_reads) {
        // A closed standard error has no reader.
        let _ = writeln!(io::stderr(), "Using the cluster at {server}.");
    }
    parse(with_default(command, server.map(|server| &*server.leak())))
}

/// `None` if the properties are in a pipe, which can be read only once.
fn implied(matches: &ArgMatches, fallback: String) -> Option<String> {
    let values =
        |ids: &'static str| ids.split(' ').filter_map(|id| matches.try_get_raw(id).ok().flatten()).flatten();
    let pairs = values("command_property consumer_property producer_property producer_props");
    let pairs: Vec<String> = pairs.map(|pair| pair.display().to_string()).collect();
    let file = values("command_config consumer_config producer_config").next().map(PathBuf::from);
    if file.as_ref().is_some_and(|file| file.exists() && !file.is_file()) {
        return merged(None, &[&pairs]).ok()?.remove("bootstrap.servers");
    }
    // The command itself reports unreadable properties.
    Some(
        merged(file.as_ref(), &[&pairs])
            .ok()
            .and_then(|mut all| all.remove("bootstrap.servers"))
            .unwrap_or(fallback),
    )
}
