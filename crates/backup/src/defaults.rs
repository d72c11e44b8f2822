//! Defaults for topics that the lost cluster had in its configuration files.
//!
//! Without them, the restored cluster could delete records by another retention. So it stores them, each with a mark that
//! lets a node's own file take precedence.

use std::collections::BTreeMap;

use crate::error::Result;
use crate::founding::set_for_cluster;
use klamm_config::BrokerConfig;
use klamm_config::dynamic::{MIN_ISR_OF_FILES, RESTORED, is_restored};
use klamm_metadata::{ConfigResource, MetadataImage};

const MIN_ISR: &str = "min.insync.replicas";

/// Stores those that neither an administrator nor the new node's configuration has set, and returns them.
pub(crate) fn restore(
    image: &mut MetadataImage,
    defaults: &BTreeMap<String, String>,
    config: &BrokerConfig,
) -> Result<BTreeMap<String, String>> {
    let before = image.config(&ConfigResource::cluster()).cloned().unwrap_or_default();
    let mut stored = BTreeMap::new();
    for (name, value) in
        defaults.iter().filter(|(name, _)| !before.contains_key(*name) || is_restored(&before, name))
    {
        let value = (!config.has_static_default(name)).then_some(value.as_str());
        // All brokers need the same minimum, so the controller applies that of a file.
        let mark = if name == MIN_ISR { MIN_ISR_OF_FILES.to_owned() } else { format!("{RESTORED}{name}") };
        set_for_cluster(image, name, value)?;
        set_for_cluster(image, &mark, value)?;
        stored.extend(value.map(|value| (name.clone(), value.to_owned())));
    }
    Ok(stored)
}
