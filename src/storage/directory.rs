//! Ownership and format of a data directory.
//!
//! A data directory holds `meta.properties`, as Kafka's does, which names its cluster and broker, and
//! `store/` with the files of RocksDB. The file is written before the store is created. So a non-empty
//! directory without it belongs to somebody else and is left alone.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;
use uuid::Uuid;

use super::explain::unusable;
use super::{StoreOptions, legacy};
use crate::config::cluster::{InitialController, initial_controllers};
use crate::error::StorageError;
use crate::process::private;
use crate::types::{NodeId, SECRETS_DIRECTORY, kafka_id, parse_kafka_id, random_kafka_id};

/// Version of the store's layout. An older klamm cannot read a newer one. Version 2 wrote to blob files directly,
/// bypassing the WAL; see [`legacy`]. Version 3 has internal keys, which every writer has to maintain.
const FORMAT: u32 = 3;
/// The version of `meta.properties` that Kafka writes since KRaft.
const VERSION: &str = "1";
const FILE: &str = "meta.properties";
/// Properties that only a formatted directory has.
const CONTROLLERS: &str = "klamm.initial.controllers";
const FEATURES: &str = "klamm.bootstrap.features";
const USERS: &str = "klamm.bootstrap.users";
/// Length of the random suffix that the file has while it is being written.
const LEFTOVER_LETTERS: usize = 6;
const STORE: &str = "store";
/// Remedy for a corrupt directory.
pub(super) const RESTORE: &str =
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
    pub(super) fn render(&self) -> String {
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
    pub(super) fn is_text(&self, text: &[u8]) -> bool {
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
pub(super) fn store_path(directory: &Path) -> PathBuf {
    directory.join(STORE)
}

/// Reads the identity of a directory. Creates one for an empty or missing directory.
pub(super) fn claim(directory: &Path, options: &StoreOptions) -> Result<MetaProperties, StorageError> {
    let text = match read_properties(directory)? {
        Some(text) => text,
        None => {
            check_empty(directory)?;
            create(directory, options)?
        }
    };
    let properties = parse(directory, &text)?;
    properties.check(directory, options)?;
    if !legacy::is_pending(directory).map_err(|error| unusable(directory, &error))? {
        check_store(directory).map_err(|error| unusable(&store_path(directory), &error))??;
    }
    Ok(properties)
}

pub(super) fn has_current_format(directory: &Path) -> io::Result<bool> {
    let text = read_file(&directory.join(FILE))?;
    Ok(text
        .is_some_and(|text| value(&text, "klamm.format").is_some_and(|format| format.parse() == Ok(FORMAT))))
}

/// Marks a directory of an older format as current, before writing anything that an older klamm cannot read.
pub(super) fn upgrade(directory: &Path, properties: &MetaProperties) -> io::Result<()> {
    if has_current_format(directory)? {
        return Ok(());
    }
    unnamed(directory, &properties.render())?.persist(directory.join(FILE))?;
    fs::File::open(directory)?.sync_all()
}

/// Locks the files of a store. The lock is released when the returned file is closed. RocksDB has a lock of its own,
/// but the files are inspected before that is taken.
pub(super) fn lock(directory: &Path) -> Result<fs::File, StorageError> {
    let store = store_path(directory);
    let opened = private::create_directory(&store).and_then(|()| fs::File::open(&store));
    let file = opened.map_err(|error| unusable(&store, &error))?;
    match file.try_lock() {
        Err(fs::TryLockError::WouldBlock) => Err(StorageError::Locked { directory: directory.to_owned() }),
        // RocksDB refuses a file system without locks.
        Ok(()) | Err(fs::TryLockError::Error(_)) => Ok(file),
    }
}

/// Fsyncs a new directory, and removes temporary files that a killed process left.
pub(super) fn sync_new_directory(directory: &Path) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if is_leftover(&entry.file_name().to_string_lossy()) {
            fs::remove_file(entry.path())?;
        }
    }
    fs::File::open(directory)?.sync_all()?;
    // The parent may have a new entry to fsync, but may not be readable by this user.
    if let Ok(parent) = fs::File::open(directory.join("..")) {
        parent.sync_all()?;
    }
    Ok(())
}

/// Reads `meta.properties`; `None` for a new directory. A file that was not written completely counts as
/// missing if there is no store yet.
fn read_properties(directory: &Path) -> Result<Option<String>, StorageError> {
    let path = directory.join(FILE);
    let text = read_file(&path).map_err(|error| unusable(&path, &error))?;
    match text {
        Some(text) if value(&text, "version").is_none() => {
            let has_store =
                store_path(directory).try_exists().map_err(|error| unusable(directory, &error))?;
            Ok(has_store.then_some(text))
        }
        text => Ok(text),
    }
}

/// Refuses a directory with other files.
fn check_empty(directory: &Path) -> Result<(), StorageError> {
    match first_entry(directory).map_err(|error| unusable(directory, &error))? {
        Some(found) => Err(StorageError::Foreign { directory: directory.to_owned(), found }),
        None => Ok(()),
    }
}

/// Reads the identity of a directory; `None` for a new one.
pub(super) fn owner(directory: &Path) -> Result<Option<MetaProperties>, StorageError> {
    read_properties(directory)?.map(|text| parse(directory, &text)).transpose()
}

fn read_file(path: &Path) -> io::Result<Option<String>> {
    match fs::metadata(path) {
        Ok(metadata) if metadata.len() > FILE_BYTES => Err(io::Error::other("meta.properties is too large")),
        Ok(_) => fs::read(path).map(|bytes| Some(String::from_utf8_lossy(&bytes).into_owned())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// True for a temporary `meta.properties` that a killed process left.
fn is_leftover(name: &str) -> bool {
    name.strip_prefix(FILE).is_some_and(|rest| {
        rest.len() == LEFTOVER_LETTERS && rest.bytes().all(|letter| letter.is_ascii_alphanumeric())
    })
}

/// Returns the first entry, ignoring file system entries, the secrets and a partially written `meta.properties`.
fn first_entry(directory: &Path) -> io::Result<Option<String>> {
    let entries = match fs::read_dir(directory) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    for entry in entries {
        let name = entry?.file_name().to_string_lossy().into_owned();
        if !["lost+found", SECRETS_DIRECTORY, FILE].contains(&name.as_str()) && !is_leftover(&name) {
            return Ok(Some(name));
        }
    }
    Ok(None)
}

/// Writes `meta.properties` for a new directory. If another process wins the race, uses its file.
fn create(directory: &Path, options: &StoreOptions) -> Result<String, StorageError> {
    let random = &mut rand::rng();
    let cluster_id = options.cluster_id.clone().unwrap_or_else(|| kafka_id(random_kafka_id(random)));
    let directory_id = random_kafka_id(random);
    let node_id = options.node_id;
    let properties = MetaProperties {
        cluster_id,
        node_id,
        directory_id,
        initial_controllers: None,
        features: None,
        users: Vec::new(),
    };
    write_new(directory, &properties)
}

/// Formats an empty or missing directory with these properties.
pub(super) fn format(directory: &Path, properties: &MetaProperties) -> Result<(), StorageError> {
    if let Some(text) = read_properties(directory)? {
        let owner = parse(directory, &text)?;
        let problem =
            format!("is already formatted, for node {} of cluster {}", owner.node_id, owner.cluster_id);
        return Err(StorageError::Mismatch { directory: directory.to_owned(), problem });
    }
    check_empty(directory)?;
    write_new(directory, properties)?;
    sync_new_directory(directory).map_err(|error| unusable(directory, &error))
}

/// Writes and fsyncs a `meta.properties` under a temporary name.
fn unnamed(directory: &Path, text: &str) -> io::Result<NamedTempFile> {
    let mut file =
        tempfile::Builder::new().prefix(FILE).rand_bytes(LEFTOVER_LETTERS).tempfile_in(directory)?;
    file.write_all(text.as_bytes())?;
    file.as_file().sync_all()?;
    Ok(file)
}

fn write_new(directory: &Path, properties: &MetaProperties) -> Result<String, StorageError> {
    let text = properties.render();
    let written = || -> io::Result<()> {
        private::create_directory(directory)?;
        let path = directory.join(FILE);
        if read_properties(directory).is_ok_and(|read_properties| read_properties.is_none())
            && path.try_exists()?
        {
            fs::remove_file(&path)?;
        }
        match unnamed(directory, &text)?.persist_noclobber(path) {
            Err(error) if error.error.kind() != io::ErrorKind::AlreadyExists => Err(error.error),
            _ => Ok(()),
        }
    };
    let failed = |error| unusable(directory, &error);
    written().map_err(failed)?;
    let text = read_file(&directory.join(FILE)).map_err(failed)?;
    text.ok_or_else(|| StorageError::Write(format!("{} vanished", directory.join(FILE).display())))
}

/// Returns the value of a property.
fn value(text: &str, name: &str) -> Option<String> {
    let lines = text.lines().map(str::trim).filter(|line| !line.starts_with(['#', '!']));
    let mut pairs = lines.filter_map(|line| line.split_once('='));
    pairs.find_map(|(key, value)| (key.trim() == name).then(|| value.trim().to_owned()))
}

pub(super) fn parse(directory: &Path, text: &str) -> Result<MetaProperties, StorageError> {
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
fn features(text: &str) -> Option<BTreeMap<String, i16>> {
    let pairs = text.split(',').filter(|pair| !pair.is_empty());
    pairs
        .map(|pair| {
            pair.split_once(':').and_then(|(name, level)| Some((name.to_owned(), level.parse().ok()?)))
        })
        .collect()
}

/// Checks that a store that has files also has `CURRENT`. Without it RocksDB would create a new database and
/// delete unknown files.
fn check_store(directory: &Path) -> io::Result<Result<(), StorageError>> {
    let store = store_path(directory);
    let is_new = first_entry(&store)?.is_none_or(|_| only_probes(&store).unwrap_or(false));
    if is_new || store.join("CURRENT").try_exists()? {
        return Ok(Ok(()));
    }
    let current = store.join("CURRENT");
    Ok(Err(StorageError::Damaged(format!("{} is missing; {RESTORE}", current.display()))))
}

/// True if a process exited while creating the store, before any data was written.
fn only_probes(store: &Path) -> io::Result<bool> {
    for entry in fs::read_dir(store)? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        let early = ["LOCK", "LOG", "IDENTITY", "MANIFEST", "direct-io-probe"];
        if !early.iter().any(|prefix| name.starts_with(prefix)) && !name.ends_with(".dbtmp") {
            return Ok(false);
        }
    }
    Ok(true)
}

/// True if a process exited while RocksDB was creating the database, before the first WAL file. RocksDB writes a
/// MANIFEST, then the first WAL file, then another MANIFEST, and a new one on every later open.
pub(super) fn was_never_opened(store: &Path) -> io::Result<bool> {
    let current = match fs::read(store.join("CURRENT")) {
        Ok(current) => current,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        Err(error) => return Err(error),
    };
    if current.trim_ascii() != b"MANIFEST-000001" {
        return Ok(false);
    }
    for entry in fs::read_dir(store)? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        if [".log", ".sst", ".blob"].iter().any(|data| name.ends_with(data)) {
            return Ok(false);
        }
    }
    Ok(true)
}
