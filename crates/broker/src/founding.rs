//! Keeps a node with an empty data directory from founding a cluster, under `klamm.cluster.auto.create=false`.

use super::settings::{DataDirectory, Settings};
use klamm_base::clock::Clock;
use klamm_config::cluster::Controllers;
use klamm_config::key::ConfigError;
use klamm_server::node::StartError;
use klamm_server::node::cluster::discovery::cluster_id;
use klamm_server::node::cluster::own_address::is_loopback;

const KEY: &str = "klamm.cluster.auto.create";
/// Time between two rounds of requests to the other voters.
const ROUND_MS: i64 = 250;

/// Returns once a node without data is certain to join a cluster, or may found one. The directory stays empty until then, so
/// a restart changes nothing.
pub(super) async fn guard(settings: Settings, clock: &Clock) -> Result<Settings, StartError> {
    let config = &settings.config;
    if founds_by_default(&settings) {
        let fix = format!(
            "in production, set {KEY}=false, so that a missing volume does not become an empty cluster"
        );
        tracing::warn!(fix, "the data directory is empty, so this node may found a new cluster");
    }
    if config.klamm_cluster_auto_create || !config.roles().controller {
        return Ok(settings);
    }

    let (other_voters, join_advice): (Vec<_>, _) = match &settings.controllers {
        Controllers::Bootstrap(_) | Controllers::Formatted(_) => return Ok(settings),
        Controllers::ThisNode => (Vec::new(), "add --join to replace a node of a running cluster"),
        Controllers::Fixed(voters) => {
            let voters = voters.iter().filter(|voter| voter.id != config.node_id);
            let addresses = voters.map(|voter| (voter.host.clone(), voter.port)).collect();
            (addresses, "start a majority of the voters with their data")
        }
    };
    let problem = format!(
        "the data directory is empty, and {KEY} is false: mount this node's volume, or {join_advice}. For a new or restored \
         cluster, start once with {KEY}=true"
    );

    let deadline_ms = clock.monotonic_ms() + i64::from(config.initial_broker_registration_timeout_ms);
    let mut has_warned = false;
    while !other_voters.is_empty() && clock.monotonic_ms() < deadline_ms {
        // Only a voter that knows an active controller responds.
        if let Some((_, id)) = cluster_id(&other_voters, config, clock).await {
            return Ok(Settings { cluster_id: settings.cluster_id.or(Some(id)), ..settings });
        }
        if !has_warned {
            has_warned = true;
            tracing::warn!("waiting for an active controller, as {problem}");
        }
        clock.sleep_for(ROUND_MS).await;
    }
    Err(ConfigError(problem).into())
}

/// True for a node that serves other machines and keeps its data, if nobody has decided whether it may found a cluster.
fn founds_by_default(Settings { config, controllers, data, listeners, .. }: &Settings) -> bool {
    matches!((controllers, data), (Controllers::ThisNode | Controllers::Fixed(_), DataDirectory::Kept(_)))
        && config.roles().controller
        && config.layers.get(KEY).is_none()
        && listeners.iter().any(|listener| !is_loopback(&listener.host))
}
