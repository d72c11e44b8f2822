//! `meta.properties`: the identity and the storage format of a data directory.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use uuid::Uuid;

use crate::error::StorageError;
use crate::error::explain::{explained, unusable};
use crate::types::address::{InitialController, initial_controllers};
use crate::types::{NodeId, kafka_id, parse_kafka_id};

/// Version of the store's layout. An older klamm cannot read a newer one. Version 2 wrote to blob files directly,
/// bypassing the WAL. Version 3 has internal keys, which every writer has to maintain.
pub const FORMAT: u32 = 3;
/// The version of `meta.properties` that Kafka writes since KRaft.
const VERSION: &str = "1";
pub const FILE: &str = "meta.properties";
/// Property of a copy in `metadata.log.dir`: the directory with the data.
pub const DATA_DIR: &str = "klamm.data.dir";

/// Properties that only a formatted directory has.
const CONTROLLERS: &str = "klamm.initial.controllers";
const FEATURES: &str = "klamm.bootstrap.features";
const USERS: &str = "klamm.bootstrap.users";
const STORE: &str = "store";
/// Remedy for a corrupt directory.
pub const RESTORE: &str =
    "nothing was changed: restore the data directory from a backup, or choose another one";

/// Size limit of `meta.properties`.
const FILE_BYTES: u64 = 64 << 10;

/// Identity of a data directory, as in `meta.properties`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MetaProperties {
    pub cluster_id: String,
    pub node_id: NodeId,
    pub directory_id: Uuid,
    /// Controllers that the directory was formatted with. Empty when the node joins an existing cluster,
    /// `None` when the directory was not formatted.
    pub initial_controllers: Option<Vec<InitialController>>,
    /// Feature levels of the new cluster, by name; `None` when the directory was not formatted.
    pub features: Option<BTreeMap<String, i16>>,
    /// SCRAM credentials of the new cluster, in the text form of `InitialCredential`.
    pub users: Vec<String>,
}

impl MetaProperties {
    /// Renders the contents of the file.
    pub fn render(&self) -> String {
        let Self { cluster_id, node_id, directory_id, initial_controllers, features, users } = self;
        let directory_id = kafka_id(*directory_id);
        let controllers = initial_controllers.as_ref().map_or_else(String::new, |controllers| {
            let controllers: Vec<String> = controllers.iter().map(ToString::to_string).collect();
            format!("{CONTROLLERS}={}\n", controllers.join(","))
        });
        let features = features.as_ref().map_or_else(String::new, |features| {
            let features: Vec<String> =
                features.iter().map(|(name, level)| format!("{name}:{level}")).collect();
            format!("{FEATURES}={}\n", features.join(","))
        });
        let users = if users.is_empty() { String::new() } else { format!("{USERS}={}\n", users.join(",")) };
        format!(
            "cluster.id={cluster_id}\ndirectory.id={directory_id}\n{features}klamm.format={FORMAT}\n{controllers}\
             {users}node.id={node_id}\nversion={VERSION}\n"
        )
    }

    /// True if `text` encodes these properties, in any supported format.
    pub fn is_text(&self, text: &[u8]) -> bool {
        std::str::from_utf8(text)
            .is_ok_and(|text| parse(Path::new(FILE), text).is_ok_and(|found| found == *self))
    }

    /// Checks that the directory belongs to the expected cluster and node.
    ///
    /// # Errors
    /// When it does not, with the owner in the message.
    pub fn check(&self, directory: &Path, options: &StoreOptions) -> Result<(), StorageError> {
        let mismatch = |problem| Err(StorageError::Mismatch { directory: directory.to_owned(), problem });
        if let Some(expected) = &options.cluster_id
            && *expected != self.cluster_id
        {
            return mismatch(format!(
                "belongs to cluster {}, not to {expected}: set CLUSTER_ID to the former, or choose another directory",
                self.cluster_id
            ));
        }
        if self.node_id != options.node_id {
            return mismatch(format!(
                "belongs to node {0}, not to {1}: set node.id={0}, or choose another directory",
                self.node_id, options.node_id
            ));
        }
        Ok(())
    }
}

/// Directory of the RocksDB files.
pub fn store_path(directory: &Path) -> PathBuf {
    directory.join(STORE)
}

/// Reads `meta.properties`; `None` for a new directory. A file that was not written completely counts as
/// missing if there is no store yet.
pub fn read_properties(directory: &Path) -> Result<Option<String>, StorageError> {
    let path = directory.join(FILE);
    let text = read_file(&path).map_err(|error| explained(&path, Some(directory), &error))?;
    match text {
        Some(text) if value(&text, "version").is_none() => {
            let has_store =
                store_path(directory).try_exists().map_err(|error| unusable(directory, &error))?;
            Ok(has_store.then_some(text))
        }
        text => Ok(text),
    }
}

/// Reads the identity of a directory; `None` for a new one.
pub fn owner(directory: &Path) -> Result<Option<MetaProperties>, StorageError> {
    read_properties(directory)?.map(|text| parse(directory, &text)).transpose()
}

pub fn read_file(path: &Path) -> io::Result<Option<String>> {
    match fs::metadata(path) {
        Ok(metadata) if metadata.len() > FILE_BYTES => Err(io::Error::other("meta.properties is too large")),
        Ok(_) => fs::read(path).map(|bytes| Some(String::from_utf8_lossy(&bytes).into_owned())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Returns the value of a property.
pub fn value(text: &str, name: &str) -> Option<String> {
    let lines = text.lines().map(str::trim).filter(|line| !line.starts_with(['#', '!']));
    let mut pairs = lines.filter_map(|line| line.split_once('='));
    pairs.find_map(|(key, value)| (key.trim() == name).then(|| value.trim().to_owned()))
}

pub fn parse(directory: &Path, text: &str) -> Result<MetaProperties, StorageError> {
    let value = |name: &str| value(text, name);
    let damaged = |name: &str| {
        let file = directory.join(FILE);
        StorageError::Damaged(format!("{} has no valid {name}; {RESTORE}", file.display()))
    };

    if value("version").is_none() {
        return Err(damaged("version"));
    }
    let Some(format) = value("klamm.format") else {
        let found = format!("{FILE} of Apache Kafka or another broker");
        return Err(StorageError::Foreign { directory: directory.to_owned(), found });
    };
    let format: u32 = format.parse().map_err(|_| damaged("klamm.format"))?;
    if format > FORMAT || value("version").is_some_and(|version| version != VERSION) {
        let problem = format!(
            "was written by a newer klamm, with format {format}, and this one reads format {FORMAT}: upgrade klamm"
        );
        return Err(StorageError::Mismatch { directory: directory.to_owned(), problem });
    }

    let directory_id = value("directory.id").as_deref().and_then(parse_kafka_id);
    let node_id = value("node.id").and_then(|id| id.parse().ok());
    let initial_controllers = value(CONTROLLERS).map(|text| initial_controllers(&text)).transpose();
    let features =
        value(FEATURES).map(|text| features(&text).ok_or_else(|| damaged(FEATURES))).transpose()?;
    let users = value(USERS).map(|text| text.split(',').map(str::to_owned).collect()).unwrap_or_default();
    Ok(MetaProperties {
        features,
        users,
        initial_controllers: initial_controllers.map_err(|_| damaged(CONTROLLERS))?,
        cluster_id: value("cluster.id").filter(|id| !id.is_empty()).ok_or_else(|| damaged("cluster.id"))?,
        node_id: node_id.ok_or_else(|| damaged("node.id"))?,
        directory_id: directory_id.ok_or_else(|| damaged("directory.id"))?,
    })
}

/// Parses `name:level,…`.
pub fn features(text: &str) -> Option<BTreeMap<String, i16>> {
    let pairs = text.split(',').filter(|pair| !pair.is_empty());
    pairs
        .map(|pair| {
            pair.split_once(':').and_then(|(name, level)| Some((name.to_owned(), level.parse().ok()?)))
        })
        .collect()
}

/// Identity that a data directory must have.
#[derive(Clone, Debug, Default)]
pub struct StoreOptions {
    /// Id of the broker that the directory belongs to.
    pub node_id: NodeId,
    /// Id of the cluster that the directory belongs to. `None` accepts any, and gives a new directory a
    /// random one.
    pub cluster_id: Option<String>,
}
