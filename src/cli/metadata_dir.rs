//! `metadata.log.dir`. klamm has one directory, so the key names it only if nothing else does.

use std::collections::BTreeMap;
use std::error::Error;
use std::fs;
use std::path::Path;

use klamm_config::meta_properties::{
    DATA_DIR, FILE, MetaProperties, owner, read_properties, store_path, value,
};
use klamm_config::{BrokerConfig, ConfigError};

pub(super) const KEY: &str = "metadata.log.dir";

/// True if the data belongs in `directory`. Earlier releases ignored the key, so data in `default` stays in use.
pub(super) fn replaces(directory: &Path, default: Option<&Path>) -> bool {
    match read_properties(directory) {
        _ if store_path(directory).exists() => true,
        // Kafka's directory is only a source for an import.
        Ok(Some(text)) if value(&text, DATA_DIR).is_none() => value(&text, "klamm.format").is_some(),
        Ok(_) | Err(_) => default.is_none_or(|default| !default.join(FILE).exists()),
    }
}

/// Refuses to start empty while the key still names the node's data.
pub(super) fn check_abandoned(values: &BTreeMap<String, String>, data: &Path) -> Result<(), ConfigError> {
    let has_store = |directory: &&String| !directory.is_empty() && store_path(Path::new(directory)).exists();
    values.get(KEY).filter(has_store).filter(|_| !store_path(data).exists()).map_or(Ok(()), |directory| {
        Err(ConfigError(format!(
            "the data is in {KEY}={directory}: move it to {}, or remove that key to start empty",
            data.display()
        )))
    })
}

/// Copies the node's ids to `metadata.log.dir`, where Kafka's `add-controller` reads them. Only formatting creates the copy, and
/// a start updates it, as the disk may be new.
pub fn publish_identity(config: &BrokerConfig, data: &Path, creates: bool) {
    let Some(directory) = config.layers.get(KEY).filter(|path| !path.is_empty()).map(Path::new) else {
        return;
    };
    let write = || -> Result<(), Box<dyn Error>> {
        let is_copy = read_properties(directory)?.map_or(creates, |text| value(&text, DATA_DIR).is_some());
        if let Some(properties) = owner(data)?.filter(|_| is_copy) {
            let ids =
                MetaProperties { initial_controllers: None, features: None, users: Vec::new(), ..properties };
            fs::create_dir_all(directory)?;
            fs::write(
                directory.join(FILE),
                format!("{DATA_DIR}={}\n{}", std::path::absolute(data)?.display(), ids.render()),
            )?;
        }
        Ok(())
    };
    if let Err(error) = write() {
        tracing::warn!(%error, "cannot write meta.properties to metadata.log.dir, which add-controller reads");
    }
}
