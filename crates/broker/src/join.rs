//! Completes the settings of a node that restarts or joins a cluster: its id, the cluster id, and the controllers.

use std::fs;
use std::net::UdpSocket;
use std::path::Path;
use std::sync::Arc;

use super::settings::{DataDirectory, Settings};
use klamm_base::clock::Clock;
use klamm_base::process::private;
use klamm_base::types::NodeId;
use klamm_config::BrokerConfig;
use klamm_config::cluster::Controllers;
use klamm_config::key::ConfigError;
use klamm_config::listener::{self, Listener};
use klamm_config::meta_properties::MetaProperties;
use klamm_quorum::other_voters::{self, OtherVoter};
use klamm_server::node::cluster::discovery::{
    DiscoveryQuestions, ask_once, check_node_secret, find, has_node_secret, warn_if_unreachable,
};
use klamm_server::node::cluster::own_address::{OtherControllers, is_loopback, lacks_host};
use klamm_server::node::cluster::vote;
use klamm_server::node::{BrokerHandles, StartError};

/// File with a `HOST:PORT` line for each controller that the node found when it joined.
const FOUND_CONTROLLERS: &str = "bootstrap-controllers";
/// Time that a restart waits for the controllers' addresses. The others may need this node's vote to respond.
const ASK_TIMEOUT_MS: i64 = 2_000;

/// Completes the settings from the data directory or, if that is empty, from the cluster.
pub(super) async fn resolve(
    settings: Settings,
    owner: Option<&MetaProperties>,
    stored: &[OtherVoter],
    clock: &Clock,
) -> Result<Settings, StartError> {
    let is_id_automatic = settings.config.layers.get("node.id").is_none();
    let settings = match owner {
        // Without a configured id, the node keeps that of its directory.
        Some(owner) if is_id_automatic && owner.node_id != settings.config.node_id => {
            let config = with_node_id(&settings.config, owner.node_id)?;
            Settings { config: Arc::unwrap_or_clone(config), ..settings }
        }
        _ => settings,
    };

    if owner.is_some() || matches!(settings.controllers, Controllers::Fixed(_)) {
        Box::pin(check_node_secret(&settings.config, &settings.controllers, stored, clock)).await?;
    }
    check_stored_voters(&settings, stored).await?;

    let formatted = owner.and_then(|owner| owner.initial_controllers.clone());
    if let Some(controllers) = formatted.filter(|controllers| !controllers.is_empty()) {
        return Ok(Settings { controllers: Controllers::Formatted(controllers), ..settings });
    }

    let Controllers::Bootstrap(servers) = &settings.controllers else { return Ok(settings) };
    if let Some(owner) = owner {
        if !stored.is_empty() {
            return Ok(settings);
        }
        let mut found = Box::pin(found_controllers(&settings, owner, clock)).await;
        found.retain(|controller| !servers.contains(controller));
        let controllers = Controllers::Bootstrap([&servers[..], &found].concat());
        return Ok(Settings { controllers, ..settings });
    }

    let config = &settings.config;
    let has_options = !settings.acls.is_empty() || has_node_secret(config);
    let enforces_acls = has_options.then_some(config.security()?.has_authorizer());
    let found =
        find(servers, DiscoveryQuestions { ticket: is_id_automatic, enforces_acls }, config, clock).await?;
    if let Some(expected) = settings.cluster_id.as_ref().filter(|expected| **expected != found.id) {
        return Err(StartError::Join(format!(
            "its id is {}, not {expected}: correct the address or CLUSTER_ID",
            found.id
        )));
    }
    if !is_id_automatic && found.is_static_voter(config.node_id) {
        return Err(vote::static_id_refusal(config.node_id));
    }

    let controllers: Vec<_> = found.controllers.iter().map(|(_, address)| address.clone()).collect();
    if config.controller_quorum_auto_join_enable {
        check_addresses(config, &settings.listeners, &controllers).await.map_err(StartError::Join)?;
        check_not_at_voter(&settings, &found.controllers, is_id_automatic).await?;
    }
    Box::pin(warn_if_unreachable(&controllers, servers, config, clock)).await;

    let config = if is_id_automatic {
        let free = found.free_id().unwrap_or(settings.config.node_id);
        Arc::unwrap_or_clone(with_node_id(&settings.config, free)?)
    } else {
        settings.config
    };
    tracing::info!(cluster = found.id, node = config.node_id, "joining cluster");
    Ok(Settings {
        config,
        cluster_id: settings.cluster_id.or(Some(found.id)),
        controllers: Controllers::Bootstrap(controllers),
        ..settings
    })
}

/// The log of a static quorum does not name its voters, and `--join` may name a broker listener, which does not serve
/// that log. Earlier releases did not record the controllers, so their directories have to ask again.
async fn found_controllers(settings: &Settings, owner: &MetaProperties, clock: &Clock) -> Vec<(String, u16)> {
    if let DataDirectory::Kept(directory) = &settings.data
        && let Ok(text) = fs::read_to_string(directory.join(FOUND_CONTROLLERS))
    {
        return text.lines().filter_map(|line| listener::parse_host_port(line).ok()).collect();
    }
    let servers = settings.config.quorum_bootstrap_servers();
    let response = tokio::select! {
        response = ask_once(&servers, &settings.config, clock) => response,
        () = clock.sleep_for(ASK_TIMEOUT_MS) => None,
    };
    let own = response.map(|(_, found)| found).filter(|found| found.id == owner.cluster_id);
    own.into_iter().flat_map(|found| found.controllers).map(|(_, address)| address).collect()
}

/// Records the controllers that [`resolve`] has found, so that a restart needs no other node to be up first.
pub(super) fn record_controllers(directory: &Path, controllers: &Controllers) {
    let Controllers::Bootstrap(servers) = controllers else { return };
    let path = directory.join(FOUND_CONTROLLERS);
    if path.exists() {
        return;
    }
    let text: String = servers.iter().map(|(host, port)| listener::host_port(host, *port) + "\n").collect();
    if let Err(error) = private::replace_file(&path, text.as_bytes()) {
        tracing::warn!(%error, "cannot record the addresses of the controllers");
    }
}

/// Keeps the file of the other voters up to date until the node stops.
pub(super) async fn record_voters(
    handles: Arc<BrokerHandles>,
    own_host: Arc<str>,
    mut recorded: Vec<OtherVoter>,
) {
    let metadata = &handles.metadata;
    let mut next_offset = 0;
    loop {
        let changed = metadata.wait_until(&handles.clock, i64::MAX, |image| image.offset >= next_offset);
        if handles.stopping.run_until_cancelled(changed).await.is_none() {
            return;
        }
        next_offset = metadata.image().offset + 1;

        let voters =
            metadata.quorum().stored_voters().map(|all| other_voters::of(&all, handles.node_id, &own_host));
        let Some(voters) = voters.filter(|voters| *voters != recorded) else { continue };

        let directory = handles.logs.store().directory().to_owned();
        match tokio::task::spawn_blocking(move || other_voters::write(&directory, &voters).map(|()| voters))
            .await
        {
            Ok(Ok(written)) => recorded = written,
            Ok(Err(error)) => tracing::warn!(%error, "cannot record the addresses of the voters"),
            Err(_) => return,
        }
    }
}

/// A second voter at one address raises the majority, although only one of the two can run. An explicit id is taken for
/// a replacement whose predecessor is decommissioned later.
async fn check_not_at_voter(
    settings: &Settings,
    voters: &[(NodeId, (String, u16))],
    is_id_automatic: bool,
) -> Result<(), StartError> {
    let node_id = settings.config.node_id;
    let Some(listener) = settings.listeners.iter().find(|listener| listener.kind.serves_controller()) else {
        return Ok(());
    };
    let (mut host, port) =
        listener.advertised.clone().unwrap_or_else(|| (listener.host.clone(), listener.port));
    if lacks_host(listener) {
        let cluster = Controllers::Bootstrap(voters.iter().map(|(_, address)| address.clone()).collect());
        host = OtherControllers::new(&cluster, &[], node_id).own_host().unwrap_or_default();
    }

    let resolved: Vec<_> =
        tokio::net::lookup_host((host.as_str(), port)).await.into_iter().flatten().collect();
    let taken = voters.iter().find(|(id, (other, other_port))| {
        let is_same_host = *other == host || resolved.iter().any(|address| other.parse() == Ok(address.ip()));
        is_same_host && *other_port == port && (is_id_automatic || *id != node_id)
    });
    let Some((id, _)) = taken else { return Ok(()) };

    let problem = format!(
        "the data directory is empty, but {} is the address of node {id}",
        listener::host_port(&host, port)
    );
    if is_id_automatic {
        return Err(StartError::Join(format!(
            "{problem}. Mount that node's volume, or choose another address. If its data is lost, replace it with --override node.id={id}"
        )));
    }
    tracing::warn!("{problem}, which counts toward the majority until you run: klamm decommission {id}");
    Ok(())
}

/// Applies [`check_addresses`] to a voter that restarts, as it would store its new address.
async fn check_stored_voters(settings: &Settings, stored: &[OtherVoter]) -> Result<(), StartError> {
    let of_quorum = settings.listeners.iter().find(|own| own.kind.serves_controller());
    let Some(own) = of_quorum else { return Ok(()) };
    let remote: Vec<_> =
        stored.iter().filter(|voter| !voter.is_local).map(|voter| voter.address.clone()).collect();
    check_addresses(&settings.config, std::slice::from_ref(own), &remote).await.map_err(|problem| {
        StartError::Join(format!(
            "{problem}. If all nodes have moved here, delete {} in the data directory",
            other_voters::FILE
        ))
    })
}

/// Warns a controller that finds voters neither in its log nor in its configuration. The quorum may lack a leader for
/// that very reason, so this must not wait for metadata.
pub(super) fn warn_without_voters(handles: &BrokerHandles) {
    let config = handles.metadata.broker_config();
    let status = handles.metadata.quorum().status();
    if config.roles().controller && status.is_some_and(|status| status.voters == 0 && status.log_end > 0) {
        tracing::warn!(
            "this controller cannot vote: its metadata log has a static quorum (kraft.version 0), and \
             controller.quorum.voters is not set. If it is one of the voters, set that key again, and keep it until \
             klamm features upgrade --feature kraft.version=1 has succeeded"
        );
    }
}

/// Warns if the metadata log has other voters than the configuration. As in Kafka, the log wins.
pub(super) fn warn_of_other_voters(handles: &BrokerHandles) {
    let config = handles.metadata.broker_config();
    if let Some(status) = handles.metadata.quorum().status()
        && let Some(warning) = other_voters(&config, status.voters)
    {
        tracing::warn!("{warning}");
    }
}

fn other_voters(config: &BrokerConfig, stored: usize) -> Option<String> {
    let configured = config.quorum_voters().len();
    (configured > 0 && configured != stored).then(|| {
        format!(
            "controller.quorum.voters has no effect: it names {configured} voter(s), but the data directory belongs to \
             a cluster with {stored}. To stay in that cluster, remove the key, and let new nodes --join it. To be part \
             of the configured cluster, start with another, empty data directory, and keep this one"
        )
    })
}

fn with_node_id(config: &BrokerConfig, id: i32) -> Result<Arc<BrokerConfig>, StartError> {
    config.with_node_id(id).map(Arc::new).map_err(|error: ConfigError| StartError::Join(error.0))
}

/// A voter that the others cannot reach would cost the cluster its quorum at the next election.
async fn check_addresses(
    config: &BrokerConfig,
    listeners: &[Listener],
    controllers: &[(String, u16)],
) -> Result<(), String> {
    let has_loopback = |own: &&Listener| {
        let host = own.advertised.as_ref().map_or(&own.host, |(host, _)| host);
        is_loopback(host)
    };
    let of_quorum = listeners.iter().find(|own| own.kind.serves_controller());
    let Some(own) = of_quorum.into_iter().chain(listener::inter_broker(config, listeners)).find(has_loopback)
    else {
        return Ok(());
    };

    for (host, port) in controllers {
        let addresses = tokio::net::lookup_host((host.as_str(), *port)).await.into_iter().flatten();
        let are_local =
            addresses.map(|address| address.ip().is_loopback() || UdpSocket::bind((address.ip(), 0)).is_ok());
        if are_local.max() == Some(false) {
            return Err(format!(
                "{host} is another machine, and cannot reach the loopback address of listener {}: \
                 correct --listen and --advertise, or listeners and advertised.listeners",
                own.name
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn voters_that_the_metadata_log_overrides_are_reported() {
        let voters = [("controller.quorum.voters".to_owned(), "1@a:1,2@b:1,3@c:1".to_owned())];
        let config = BrokerConfig::from_static(voters.into()).expect("a valid configuration");
        assert!(other_voters(&config, 1).expect("a warning").contains("names 3 voter(s)"));
        assert_eq!([other_voters(&config, 3), other_voters(&BrokerConfig::default(), 1)], [None, None]);
    }

    #[tokio::test]
    async fn a_node_without_a_configured_id_keeps_that_of_its_directory() {
        let owner = MetaProperties {
            cluster_id: "c".to_owned(),
            node_id: 3,
            directory_id: uuid::Uuid::from_u128(1),
            initial_controllers: None,
            features: None,
            users: Vec::new(),
        };
        let configured = crate::tests::cluster::settings(1, 0, "/d".into(), &[], &[]);
        let clock = Clock::virtual_at(0);
        let free = Settings { config: BrokerConfig::default(), ..configured.clone() };
        let ids = [configured, free].map(|settings| resolve(settings, Some(&owner), &[], &clock));
        let [configured, free] = ids;
        assert_eq!(configured.await.expect("it resolves").config.node_id, 1);
        assert_eq!(free.await.expect("it resolves").config.node_id, 3);
    }

    #[tokio::test]
    async fn no_id_is_chosen_at_the_address_of_a_voter() {
        let voters = [(3, ("127.0.0.1".to_owned(), 3))];
        for (port, is_chosen, is_refused) in [(3, true, true), (4, true, false), (3, false, false)] {
            let settings = crate::tests::cluster::settings(1, port, "/d".into(), &[], &[]);
            let refusal = check_not_at_voter(&settings, &voters, is_chosen).await.err();
            assert_eq!(
                refusal.map(|error| error.to_string().ends_with("node.id=3")),
                is_refused.then_some(true)
            );
        }
    }

    /// Nothing is sent to the address.
    #[tokio::test]
    async fn a_voter_does_not_restart_on_loopback_beside_other_machines() {
        let settings = crate::tests::cluster::settings(1, 0, "/d".into(), &[], &[]);
        for is_local in [false, true] {
            let stored = [OtherVoter { address: ("192.0.2.1".to_owned(), 1), is_local }];
            assert_eq!(check_stored_voters(&settings, &stored).await.is_ok(), is_local);
        }
    }

    /// Nothing is sent to the addresses.
    #[tokio::test]
    async fn a_node_on_loopback_joins_only_its_own_machine() {
        for (own, controller, may_join) in
            [("localhost", "127.0.0.2", true), ("localhost", "192.0.2.1", false), ("", "192.0.2.1", true)]
        {
            let config =
                BrokerConfig::from_static([("listeners".to_owned(), format!("PLAINTEXT://{own}:1"))].into())
                    .expect("valid keys");
            let checked = check_addresses(
                &config,
                &listener::listeners(&config).expect("listeners"),
                &[(controller.to_owned(), 1)],
            )
            .await;
            assert_eq!(checked.is_ok(), may_join, "{own} and {controller}");
        }
    }
}
