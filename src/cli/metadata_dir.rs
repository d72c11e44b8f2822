//! `metadata.log.dir`. klamm has one directory, so the key names it only if nothing else does.

use std::path::Path;
use std::{fs, io};

use klamm_config::meta_properties::{DATA_DIR, FILE, MetaProperties, owner, read_properties, value};

pub(super) const KEY: &str = "metadata.log.dir";

/// True if the data belongs in `directory`. Earlier releases ignored the key, so data in `default` stays in use.
pub(super) fn replaces(directory: &Path, default: Option<&Path>) -> bool {
    owner(directory)
        .is_ok_and(|found| found.is_some() || default.is_none_or(|default| !default.join(FILE).exists()))
}

impl super::Settings {
    /// Copies the node's ids to `metadata.log.dir`, where Kafka's `add-controller` reads them. A data directory stays as it is.
    #[doc(hidden)]
    pub fn publish_identity(&self, properties: &MetaProperties) -> io::Result<()> {
        let Some(directory) = self.broker.layers.get(KEY).map(Path::new) else { return Ok(()) };
        let text = read_properties(directory).map_err(io::Error::other)?;
        if text.is_some_and(|text| value(&text, DATA_DIR).is_none()) {
            return Ok(());
        }
        let ids = MetaProperties {
            initial_controllers: None,
            features: None,
            users: Vec::new(),
            ..properties.clone()
        };
        fs::create_dir_all(directory)?;
        fs::write(directory.join(FILE), format!("{DATA_DIR}={}\n{}", self.data_dir.display(), ids.render()))
    }
}
