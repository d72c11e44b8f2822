//! `rpk cluster`.

use std::io::{self, Write};
use std::time::Duration;

use serde_json::Value;

use super::connection::{RpkConnection, TIMEOUT};
use super::{block_on, pair, print_table, topic};
use crate::commands::{http, until_output_closes};
use crate::plan::{PropertyTranslation, kafka_value, redpanda_value, translate_property};
use crate::status;
use klamm_base::process::shell::ShellCommand;
use klamm_base::process::streams;
use klamm_client::admin::configs::{self, ConfigResourceKind};
use klamm_client::failure::Failure;
use klamm_config::listener::host_port;

/// rpk's exit code for a cluster that is not healthy.
const UNHEALTHY: i32 = 10;
const WATCH_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, clap::Subcommand)]
pub(super) enum RpkClusterCommand {
    /// Report whether the node is ready
    Health {
        /// Print each change
        #[arg(short, long)]
        watch: bool,
        /// Wait until it is ready
        #[arg(short, long)]
        exit_when_healthy: bool,
    },
    /// Print brokers and topics
    #[command(aliases = ["metadata", "status"])]
    Info,
    /// Read and set the properties that have a Kafka key
    #[command(subcommand)]
    Config(RpkConfigCommand),
}

#[derive(Debug, clap::Subcommand)]
pub(super) enum RpkConfigCommand {
    Get {
        name: String,
    },
    Set {
        name: String,
        #[arg(allow_negative_numbers = true)]
        value: Option<String>,
        /// klamm never asks
        #[arg(long = "no-confirm")]
        _no_confirm: bool,
    },
}

impl RpkClusterCommand {
    pub fn run(self, connection: RpkConnection) -> Result<(), Failure> {
        match self {
            Self::Health { watch, exit_when_healthy } => {
                until_output_closes(block_on(health(&connection, watch, exit_when_healthy)))
            }
            Self::Info => block_on(info(&connection)),
            Self::Config(RpkConfigCommand::Get { name }) => {
                let PropertyTranslation::Key(key) = translate_property(&name, "") else {
                    return Err(Failure::Failed(format!("klamm has no property {name}")));
                };
                let (value, _) = block_on(current(&connection.or_bootstrap_user(), key))?;
                Ok(writeln!(streams::stdout(), "{}", redpanda_value(&name, value))?)
            }
            Self::Config(RpkConfigCommand::Set { name, value, .. }) => {
                let (name, value) = value
                    .map_or_else(|| pair(&name), |value| Ok((name.clone(), value)))
                    .map_err(Failure::Failed)?;
                set(&connection.or_bootstrap_user(), &name, &value)
            }
        }
    }
}

/// Returns the reasons why the node is not healthy.
async fn reasons(connection: &RpkConnection, client: &reqwest::Client) -> Result<Vec<String>, Failure> {
    let (host, port, is_named) = connection.admin();
    let address = host_port(&host, port);
    let failed = |error: &reqwest::Error| {
        Failure::Failed(format!("unable to request cluster health from {address}: {}", http::cause(error)))
    };
    match async { client.get(format!("http://{address}{}", status::HEALTH)).send().await?.text().await }.await
    {
        Ok(text) => {
            let overview: Value = serde_json::from_str(&text).unwrap_or_default();
            let listed =
                overview["unhealthy_reasons"].as_array().into_iter().flatten().filter_map(Value::as_str);
            let mut reasons: Vec<String> = listed.map(str::to_owned).collect();
            if overview["is_healthy"] != true && reasons.is_empty() {
                reasons.push("invalid response".to_owned());
            }
            Ok(reasons)
        }
        // A broker that was not started as Redpanda has only klamm's own HTTP port.
        Err(error) if !is_named => {
            let own = status::why_not_ready(client, &format!("http://{}", host_port(&host, 9404))).await;
            own.map(Vec::from_iter).map_err(|_| failed(&error))
        }
        Err(error) => Err(failed(&error)),
    }
}

async fn health(connection: &RpkConnection, watches: bool, exits_when_healthy: bool) -> Result<(), Failure> {
    let client = http::direct(TIMEOUT)?;
    let waits = watches || exits_when_healthy;
    // An endless watch has no result but its output.
    let is_endless = watches && !exits_when_healthy;
    let output: &mut dyn Write = if is_endless { &mut io::stdout() } else { &mut streams::stdout() };

    let mut last = None;
    loop {
        let reasons = match reasons(connection, &client).await {
            Err(failure) if waits => vec![failure.to_string()],
            reasons => reasons?,
        };

        let is_healthy = reasons.is_empty();
        if last.as_ref() != Some(&reasons) {
            writeln!(
                output,
                "CLUSTER HEALTH OVERVIEW\n=======================\nHealthy:                          {is_healthy}\n\
                 Unhealthy reasons:                [{}]",
                reasons.join(", ")
            )?;
        }

        if !waits || exits_when_healthy && is_healthy {
            return if is_healthy { Ok(()) } else { Err(Failure::Reported(UNHEALTHY)) };
        }
        last = Some(reasons);
        tokio::time::sleep(WATCH_INTERVAL).await;
    }
}

async fn info(connection: &RpkConnection) -> Result<(), Failure> {
    let mut metadata = connection.open().await?.metadata(None, false).await?;
    let id = metadata.cluster_id.as_deref().unwrap_or_default();
    writeln!(streams::stdout(), "CLUSTER\n=======\n{id}\n\nBROKERS\n=======")?;
    metadata.brokers.sort_by_key(|broker| broker.node_id.0);
    let rows = metadata.brokers.iter().map(|broker| {
        let mark = if broker.node_id == metadata.controller_id { "*" } else { "" };
        vec![format!("{}{mark}", broker.node_id.0), broker.host.to_string(), broker.port.to_string()]
    });
    print_table(&["ID", "HOST", "PORT"], &rows.collect::<Vec<_>>())?;
    if metadata.topics.iter().any(|topic| !topic.is_internal) {
        writeln!(streams::stdout(), "\nTOPICS\n======")?;
        topic::print_list(metadata.topics, false)?;
    }
    Ok(())
}

/// Returns the value of a broker key, and whether it is fixed at startup.
async fn current(connection: &RpkConnection, key: &str) -> Result<(String, bool), Failure> {
    let cluster = connection.open().await?;
    let node = cluster.node_ids().first().copied().unwrap_or_default();
    let configs = configs::describe(&cluster, ConfigResourceKind::Broker, &node.to_string()).await?;
    let config = configs.into_iter().find(|config| config.name.as_str() == key).unwrap_or_default();
    Ok((config.value.as_deref().unwrap_or("null").to_owned(), config.read_only))
}

fn set(connection: &RpkConnection, name: &str, value: &str) -> Result<(), Failure> {
    let at_startup = || {
        Failure::Failed(format!(
            "klamm reads {name} only at startup: use {}",
            ShellCommand::new("redpanda start").option("--set", format!("redpanda.{name}={value}"))
        ))
    };
    match translate_property(name, value) {
        PropertyTranslation::Idle => {
            Ok(writeln!(streams::stderr(), "Warning: {name} has no effect: klamm has no such setting")?)
        }
        PropertyTranslation::Security => Err(at_startup()),
        PropertyTranslation::Key(key) => match block_on(current(connection, key))? {
            (current, _) if current == kafka_value(name, value) => {
                Ok(writeln!(streams::stdout(), "{name} is already {value}")?)
            }
            (_, true) => Err(at_startup()),
            (_, false) => {
                let config = format!("{key}=[{}]", kafka_value(name, value));
                connection.tool("configs", &["--alter", "--broker-defaults", "--add-config", &config])
            }
        },
    }
}
