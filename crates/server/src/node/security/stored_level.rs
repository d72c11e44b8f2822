//! Stores a node's [`ProtectionLevel`], and refuses a start that would lower it.
//!
//! The data directory has a copy, which is checked before any port is open. The metadata has one for each node, which outlasts the
//! directory, and is checked before the node changes a user or serves a client.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::level::{ProtectionLevel, Safeguard, refuse_lowering};
use crate::node::BrokerHandles;
use crate::node::cluster::own_requests;
use klamm_base::process::private;
use klamm_base::types::NodeId;
use klamm_config::dynamic::{ConfigOp, PROTECTION};
use klamm_config::listener::Listener;
use klamm_config::{BrokerConfig, ConfigError};
use klamm_metadata::{ConfigResource, MetadataImage};

const FILE: &str = "protection.json";
/// Time for the controller to store the level. The next start tries again.
const TIMEOUT_MS: i64 = 10_000;

/// Level of a starting node that has passed the check of its data directory.
pub struct LevelCheck {
    level: ProtectionLevel,
    /// `None` if the directory is temporary.
    file: Option<PathBuf>,
    in_file: Option<ProtectionLevel>,
}

impl LevelCheck {
    /// Compares the settings with the level in the data directory.
    ///
    /// # Errors
    /// They would lower it, or it cannot be read.
    pub fn new(
        config: &BrokerConfig,
        listeners: &[Listener],
        directory: Option<&Path>,
    ) -> Result<Self, ConfigError> {
        let mut level = ProtectionLevel::of(config, listeners)?;
        let file = directory.map(|directory| directory.join(FILE));
        let in_file = file.as_deref().map(read).transpose()?.flatten();
        if let Some(earlier) = &in_file {
            refuse_lowering(&level.lowered_from(earlier), config)?;
            level.inherit(earlier);
        }
        Ok(Self { level, file, in_file })
    }

    /// Compares the settings with the loaded metadata.
    ///
    /// # Errors
    /// They would lower the protection of the cluster.
    pub fn compare(&mut self, handles: &BrokerHandles) -> Result<(), ConfigError> {
        let image = handles.metadata.image();
        let levels = levels(&image);
        // The file is the newer copy if the controller did not store the last change.
        let mut lowered = match (&self.in_file, levels.get(&handles.node_id)) {
            (Some(_), _) => BTreeSet::new(),
            (None, Some(earlier)) => {
                self.level.inherit(earlier);
                self.level.lowered_from(earlier)
            }
            (None, None) => {
                let is_member =
                    |id: &NodeId| image.brokers.contains_key(id) || image.controllers.contains_key(id);
                let others: Vec<_> = levels
                    .iter()
                    .filter(|(id, _)| is_member(id))
                    .map(|(id, level)| match image.config(&ConfigResource::broker(*id)) {
                        Some(keys) => level.clone().with_dynamic(keys),
                        None => level.clone(),
                    })
                    .collect();
                self.level.lacks_beside(&others)
            }
        };
        if self.level.overlooks_acls() && image.security.acls().iter().next().is_some() {
            lowered.insert(Safeguard::Acls);
        }
        refuse_lowering(&lowered, &handles.metadata.broker_config())
    }

    /// Stores the level. A full disk or a missing permission does not end the start.
    pub async fn store(self, handles: &BrokerHandles) {
        if !handles.metadata.broker_config().klamm_security_lower.is_empty() {
            tracing::info!(
                "the protection level is stored: remove klamm.security.lower before the next start"
            );
        }
        let Ok(json) = serde_json::to_string(&self.level) else { return };

        if let Some(file) = self.file.filter(|_| self.in_file.as_ref() != Some(&self.level)) {
            let contents = json.clone();
            let written =
                tokio::task::spawn_blocking(move || private::replace_file(&file, contents.as_bytes())).await;
            if let Err(error) = written.map_err(io::Error::other).flatten() {
                tracing::warn!(%error, "cannot store the protection level in the data directory");
            }
        }

        let stored = levels(&handles.metadata.image()).remove(&handles.node_id);
        if stored.map_or(self.level.is_open(), |stored| stored == self.level) {
            return;
        }
        // A new cluster has a leader before it has a metadata.version.
        handles
            .metadata
            .wait_until(&handles.clock, TIMEOUT_MS, |image| image.metadata_version().is_some())
            .await;
        let change = [(format!("{PROTECTION}{}", handles.node_id), ConfigOp::Set(json))];
        if let Err(error) =
            own_requests::alter_configs(handles, ConfigResource::cluster(), &change, TIMEOUT_MS).await
        {
            tracing::info!(
                %error,
                "the protection level is only in the data directory: to store it in the cluster, this node needs ALTER and \
                 ALTER_CONFIGS on it"
            );
        }
    }
}

fn read(path: &Path) -> Result<Option<ProtectionLevel>, ConfigError> {
    let level = match fs::read(path) {
        Ok(bytes) => serde_json::from_slice(&bytes).map_err(io::Error::other),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => Err(error),
    };
    level.map(Some).map_err(|error| {
        ConfigError(format!(
            "cannot read {}: {error}. Remove it: the cluster's metadata has the node's protection level too",
            path.display()
        ))
    })
}

fn levels(image: &MetadataImage) -> BTreeMap<NodeId, ProtectionLevel> {
    let Some(keys) = image.config(&ConfigResource::cluster()) else { return BTreeMap::new() };
    let parse = |(key, value): (&String, &String)| {
        Some((key.strip_prefix(PROTECTION)?.parse().ok()?, serde_json::from_str(value).ok()?))
    };
    keys.iter().filter_map(parse).collect()
}
