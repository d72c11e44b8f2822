//! `--join`.

use std::collections::BTreeMap;

use super::Arguments;
use klamm_base::text::RedactedUrl;
use klamm_config::cluster::{AUTO_REPLICATION, DEFAULT_REPLICATION, is_localhost};
use klamm_config::listener::{self, Listener};
use klamm_config::{BrokerConfig, ConfigError};

impl Arguments {
    /// Applies `--join`: sets the bootstrap servers, replicates new topics, and makes this node a voter if it is a controller.
    pub(super) fn join(&self, values: &mut BTreeMap<String, String>) -> Result<(), ConfigError> {
        let servers: Vec<&str> =
            self.join.iter().map(|server| server.trim()).filter(|server| !server.is_empty()).collect();
        if servers.is_empty() {
            return Ok(());
        }

        for server in &servers {
            let (host, _) = listener::parse_host_port(server)
                .ok()
                .filter(|(host, port)| !host.is_empty() && *port > 0)
                .ok_or_else(|| {
                    ConfigError(format!(
                        "--join: invalid address \"{}\": expected HOST:PORT",
                        RedactedUrl(server)
                    ))
                })?;
            if !is_localhost(&host) && !values.contains_key("listeners") {
                return Err(ConfigError(format!(
                    "--join {server}: other machines cannot reach this node: add --listen 0.0.0.0:9092"
                )));
            }
        }
        if values.contains_key("controller.quorum.voters") {
            return Err(ConfigError("--join and controller.quorum.voters are mutually exclusive: remove --join for a static voter, or the key after klamm recover or klamm restore".to_owned()));
        }

        values.insert("controller.quorum.bootstrap.servers".to_owned(), servers.join(","));
        if !values.contains_key(DEFAULT_REPLICATION) {
            values.entry(AUTO_REPLICATION.to_owned()).or_insert_with(|| "true".to_owned());
        }

        let is_controller = values.get("process.roles").is_none_or(|roles| roles.contains("controller"));
        if is_controller {
            values
                .entry("controller.quorum.auto.join.enable".to_owned())
                .or_insert_with(|| "true".to_owned());
        }
        Ok(())
    }
}

/// The warning for a node that founds a cluster despite `--join`. Unlike in a file, localhost may be another node there.
pub(super) fn check_founding(config: &BrokerConfig, listeners: &[Listener]) -> Result<String, ConfigError> {
    for (host, port) in config.quorum_bootstrap_servers() {
        if !listeners.iter().any(|own| own.has_address(&host, port)) {
            return Err(ConfigError(format!(
                "--join {host}:{port} has this node's own port: listen on another one, or remove --join to found a cluster"
            )));
        }
    }
    Ok("--join names this node itself, so it founds a new cluster. To join an existing one, name another node, with an empty data directory".to_owned())
}
