//! Completes the settings of a node that restarts or joins a cluster: its id, the cluster id, and the controllers.

use std::sync::Arc;

use super::settings::Settings;
use crate::node::StartError;
use crate::node::cluster::discovery::{Questions, check_node_secret, find, has_node_secret};
use klamm_base::clock::Clock;
use klamm_config::BrokerConfig;
use klamm_config::cluster::Controllers;
use klamm_config::key::ConfigError;
use klamm_config::meta_properties::MetaProperties;

/// Completes the settings from the data directory or, if that is empty, from the cluster.
pub(super) async fn resolve(
    settings: Settings,
    owner: Option<&MetaProperties>,
    clock: &Clock,
) -> Result<Settings, StartError> {
    let is_chosen = settings.config.layers.get("node.id").is_none();
    let settings = match owner {
        // Without a configured id, the node keeps that of its directory.
        Some(owner) if is_chosen && owner.node_id != settings.config.node_id => {
            let config = with_node_id(&settings.config, owner.node_id)?;
            Settings { config: Arc::unwrap_or_clone(config), ..settings }
        }
        _ => settings,
    };
    if owner.is_some() || matches!(settings.controllers, Controllers::Fixed(_)) {
        Box::pin(check_node_secret(&settings.config, &settings.controllers, clock)).await?;
    }
    let formatted = owner.and_then(|owner| owner.initial_controllers.clone());
    if let Some(controllers) = formatted.filter(|controllers| !controllers.is_empty()) {
        return Ok(Settings { controllers: Controllers::Formatted(controllers), ..settings });
    }
    let Controllers::Bootstrap(servers) = &settings.controllers else { return Ok(settings) };
    if owner.is_some() {
        return Ok(settings);
    }
    let config = &settings.config;
    let has_options = !settings.acls.is_empty() || has_node_secret(config);
    let enforces_acls = has_options.then_some(config.security()?.has_authorizer());
    let found = find(servers, Questions { ticket: is_chosen, enforces_acls }, config, clock).await?;
    let config = if is_chosen {
        let free = found.free_id().unwrap_or(settings.config.node_id);
        Arc::unwrap_or_clone(with_node_id(&settings.config, free)?)
    } else {
        settings.config
    };
    klamm_base::info!(cluster = found.id, node = config.node_id, "joining cluster");
    Ok(Settings {
        config,
        cluster_id: settings.cluster_id.or(Some(found.id)),
        controllers: Controllers::Bootstrap(found.controllers),
        ..settings
    })
}

fn with_node_id(config: &BrokerConfig, id: i32) -> Result<Arc<BrokerConfig>, StartError> {
    config.with_node_id(id).map(Arc::new).map_err(|error: ConfigError| StartError::Join(error.0))
}

#[cfg(test)]
mod tests {
    use super::*;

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
        let configured = crate::broker::tests::cluster::settings(1, 0, "/d".into(), &[], &[]);
        let clock = Clock::virtual_at(0);
        let free = Settings { config: BrokerConfig::default(), ..configured.clone() };
        let ids = [configured, free].map(|settings| resolve(settings, Some(&owner), &clock));
        let [configured, free] = ids;
        assert_eq!(configured.await.expect("it resolves").config.node_id, 1);
        assert_eq!(free.await.expect("it resolves").config.node_id, 3);
    }
}
