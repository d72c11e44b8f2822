//! Keeps a node with an empty data directory from founding a cluster by accident.

use super::membership::MembershipFiles;
use super::settings::Settings;
use klamm_base::clock::Clock;
use klamm_config::cluster::Controllers;
use klamm_config::key::ConfigError;
use klamm_server::node::StartError;
use klamm_server::node::cluster::discovery::cluster_id;

const KEY: &str = "klamm.cluster.auto.create";
/// Time between two rounds of requests to the other voters.
const ROUND_MS: i64 = 250;

/// Returns once a node without data is certain to join a cluster, or may found one. The directory stays empty until then, so
/// a restart changes nothing.
pub(super) async fn guard(
    settings: Settings,
    membership: Option<&MembershipFiles>,
    clock: &Clock,
) -> Result<Settings, StartError> {
    let config = &settings.config;
    if !config.roles().controller {
        return Ok(settings);
    }
    let reason = match (config.may_found_cluster(), membership.and_then(MembershipFiles::cluster_id)) {
        (Some(true), _) => return Ok(settings),
        (Some(false), _) => format!("{KEY} is false"),
        (None, Some(id)) => format!("this node was in cluster {id}, which has other nodes"),
        (None, None) => {
            if matches!(&settings.controllers, Controllers::Fixed(voters) if voters.len() > 1) {
                tracing::info!(
                    "the data directory is empty: if the cluster is new, it forms once all voters run, or a majority with {KEY}=true"
                );
            }
            return Ok(settings);
        }
    };

    let (other_voters, join_advice): (Vec<_>, _) = match &settings.controllers {
        Controllers::Bootstrap(_) | Controllers::Formatted(_) => return Ok(settings),
        Controllers::ThisNode => {
            (Vec::new(), "add --join and its node.id to replace a node of a running cluster")
        }
        Controllers::Fixed(voters) => {
            let voters = voters.iter().filter(|voter| voter.id != config.node_id);
            let addresses = voters.map(|voter| (voter.host.clone(), voter.port)).collect();
            (addresses, "start a majority of the voters with their data")
        }
    };
    let problem = format!(
        "the data directory is empty, and {reason}: mount this node's volume, or {join_advice}. For a new or restored \
         cluster, start once with --override {KEY}=true"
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
