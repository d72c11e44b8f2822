//! The object store: objects by name.
//!
//! - `location`, `cloud`, `s3`, `profile`, `syntax`, `http`: where it is, and the client for it;
//! - `segments`, `manifest`: the objects of a segment.

mod cloud;
mod http;
mod location;
mod manifest;
mod profile;
mod s3;
mod segments;
mod syntax;

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use bytes::Bytes;
use futures_util::TryStreamExt as _;
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStore, ObjectStoreExt as _, PutMode, PutPayload, UpdateVersion};
use parking_lot::Mutex;
use uuid::Uuid;

use super::{RemoteError, snapshot};
use cloud::Clients;
use klamm_base::clock::{Clock, MonotonicMs};
use klamm_base::process::private;
use klamm_base::types::{TimestampMs, kafka_id};
use klamm_config::ConfigError;
use location::{ObjectLayout, StoragePlace};

pub use cloud::{Variables, process_variables};
pub use location::BucketLocation;
#[cfg(test)]
pub(crate) use manifest::SegmentManifest;
pub use segments::{FoundSegment, Upload};
pub(crate) use segments::{ListedSegment, PART_BYTES};

/// Object that names the cluster to which the others belong.
pub(crate) const OWNER: &str = "klamm/owner";
/// Limit of an object that is read as a whole.
const OBJECT_BYTES_MAX: u64 = 256 << 20;

/// Identity of a cluster. A restored backup has another cluster id, and one that restarts with empty disks and a
/// configured id has another `__remote_log_metadata`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BucketOwner {
    pub cluster_id: String,
    pub topic_id: Uuid,
}

impl std::fmt::Display for BucketOwner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {}", self.cluster_id, kafka_id(self.topic_id))
    }
}

/// Object store with a prefix. Names are relative to that, unless they start with `/`.
pub struct Bucket {
    store: Arc<dyn ObjectStore>,
    /// The same store, for writes of whole objects.
    writer: Arc<dyn ObjectStore>,
    /// Location, for messages.
    url: String,
    prefix: String,
    layout: ObjectLayout,
    /// Root of a store that is a directory.
    directory: Option<PathBuf>,
    clock: Clock,
    /// Number of pending requests, by their start time.
    requests: Mutex<BTreeMap<MonotonicMs, usize>>,
}

/// Counts a request as pending until it is dropped.
struct PendingRequestGuard<'a>(&'a Bucket, MonotonicMs);

impl Drop for PendingRequestGuard<'_> {
    fn drop(&mut self) {
        let mut requests = self.0.requests.lock();
        match requests.get_mut(&self.1) {
            Some(count @ 2..) => *count -= 1,
            Some(_) | None => drop(requests.remove(&self.1)),
        }
    }
}

impl BucketLocation {
    /// Checks the settings and that there are credentials, without a request or a change of the disk.
    ///
    /// # Errors
    /// Those of [`Bucket::open`].
    pub fn check(&self, variables: &Variables) -> Result<(), ConfigError> {
        match &self.place {
            StoragePlace::Bucket(cloud, name) => {
                cloud::connect(*cloud, name, self, variables).map(drop).map_err(ConfigError)
            }
            StoragePlace::Directory(_) => Ok(()),
        }
    }
}

fn unusable(path: &std::path::Path, error: &dyn std::error::Error) -> ConfigError {
    ConfigError(format!("cannot use the directory {}: {error}", path.display()))
}

impl Bucket {
    /// Like [`Self::open_existing`], but creates a directory that is missing.
    ///
    /// # Errors
    /// Also if that fails.
    pub fn open(location: &BucketLocation, variables: &Variables, clock: Clock) -> Result<Self, ConfigError> {
        if let StoragePlace::Directory(path) = &location.place {
            private::create_directory(path).map_err(|error| unusable(path, &error))?;
        }
        Self::open_existing(location, variables, clock)
    }

    /// Opens a location without a request.
    ///
    /// # Errors
    /// Invalid settings, no credentials, or a missing directory.
    pub fn open_existing(
        location: &BucketLocation,
        variables: &Variables,
        clock: Clock,
    ) -> Result<Self, ConfigError> {
        let (Clients { store, writer }, directory) = match &location.place {
            StoragePlace::Bucket(cloud, name) => {
                (cloud::connect(*cloud, name, location, variables).map_err(ConfigError)?, None)
            }
            StoragePlace::Directory(path) => {
                let store = LocalFileSystem::new_with_prefix(path).map_err(|error| unusable(path, &error))?;
                (Clients::of(store.with_fsync(true).with_automatic_cleanup(true)), Some(path.clone()))
            }
        };

        Ok(Self {
            store,
            writer,
            url: location.to_string(),
            prefix: location.prefix.clone(),
            layout: location.layout,
            directory,
            clock,
            requests: Mutex::default(),
        })
    }

    #[cfg(test)]
    pub(crate) fn with_store(self, store: Arc<dyn ObjectStore>) -> Self {
        Self { writer: Arc::clone(&store), store, directory: None, ..self }
    }

    /// Returns the location, which ends with the prefix.
    pub fn url(&self) -> &str {
        &self.url
    }

    pub(crate) fn is_directory(&self) -> bool {
        self.directory.is_some()
    }

    /// Returns the time for which the oldest request has been pending.
    pub fn stalled_ms(&self) -> i64 {
        self.requests
            .lock()
            .first_key_value()
            .map_or(0, |(began_ms, _)| self.clock.monotonic_ms() - *began_ms)
    }

    async fn timed<T>(
        &self,
        request: impl Future<Output = object_store::Result<T>>,
    ) -> Result<T, RemoteError> {
        let pending = PendingRequestGuard(self, self.clock.monotonic_ms());
        *self.requests.lock().entry(pending.1).or_default() += 1;
        Ok(request.await?)
    }

    fn path(&self, name: &str) -> Result<Path, RemoteError> {
        Path::parse(self.key(name)).map_err(|error| RemoteError::new(error.to_string()))
    }

    fn key(&self, name: &str) -> String {
        name.strip_prefix('/').map_or_else(|| format!("{}{name}", self.prefix), str::to_owned)
    }

    pub(crate) fn damaged(&self, name: &str, problem: impl std::fmt::Display) -> RemoteError {
        let root = self.url.strip_suffix(&self.prefix).unwrap_or(&self.url);
        RemoteError::new(format!("cannot read {root}{}: {problem}", self.key(name))).into_damage()
    }

    /// Reads a whole object.
    ///
    /// # Errors
    /// The request fails, or the object is too large.
    pub async fn get(&self, name: &str) -> Result<Bytes, RemoteError> {
        let object = self.timed(self.store.get(&self.path(name)?)).await?;
        if object.meta.size > OBJECT_BYTES_MAX {
            return Err(self.damaged(name, format_args!("it has more than {OBJECT_BYTES_MAX} bytes")));
        }
        self.timed(object.bytes()).await
    }

    /// Returns the metadata of an object; `None` if it does not exist.
    pub(crate) async fn head(&self, name: &str) -> Result<Option<ObjectMeta>, RemoteError> {
        RemoteError::optional(self.timed(self.store.head(&self.path(name)?)).await)
    }

    /// Reads a part of an object.
    ///
    /// # Errors
    /// The request fails, or the object is too short.
    pub async fn get_range(&self, name: &str, range: Range<u64>) -> Result<Bytes, RemoteError> {
        match self.timed(self.store.get_range(&self.path(name)?, range.clone())).await {
            Ok(bytes) if bytes.len() as u64 == range.end - range.start => return Ok(bytes),
            Ok(_) => {}
            Err(error) if error.is_not_found => return Err(error),
            // A range beyond the end fails like a refused or throttled request. Only the size tells them apart.
            Err(error) => match self.head(name).await {
                Ok(Some(object)) if object.size < range.end => {}
                Ok(_) | Err(_) => return Err(error),
            },
        }
        Err(self.damaged(name, "it is truncated"))
    }

    /// Writes an object atomically.
    ///
    /// # Errors
    /// The request fails.
    pub async fn put(&self, name: &str, content: impl Into<PutPayload>) -> Result<(), RemoteError> {
        self.timed(self.writer.put(&self.path(name)?, content.into())).await.map(drop)
    }

    /// Writes an object, and fails if it exists.
    pub(crate) async fn put_new(&self, name: &str, text: String) -> Result<(), RemoteError> {
        self.timed(self.writer.put_opts(&self.path(name)?, text.into(), PutMode::Create.into()))
            .await
            .map(drop)
    }

    /// Writes a small object again, which resets its age. Fails if somebody else changes it meanwhile.
    pub(crate) async fn rewrite(&self, name: &str) -> Result<(), RemoteError> {
        let path = self.path(name)?;
        let object = self.timed(self.store.get(&path)).await?;
        let ObjectMeta { e_tag, version, .. } = object.meta.clone();
        let content = self.timed(object.bytes()).await?;

        let mode = PutMode::Update(UpdateVersion { e_tag, version });
        self.timed(self.writer.put_opts(&path, content.into(), mode.into())).await.map(drop)
    }

    /// Writes an object that [`Self::get`] has to be able to read.
    ///
    /// # Errors
    /// It is too large, or the request fails.
    pub async fn put_whole(&self, name: &str, content: Bytes) -> Result<(), RemoteError> {
        if content.len() as u64 > OBJECT_BYTES_MAX {
            return Err(RemoteError::new(format!(
                "{}{name} would have more than {OBJECT_BYTES_MAX} bytes",
                self.url
            )));
        }
        self.put(name, content).await
    }

    /// Deletes an object if it exists.
    ///
    /// # Errors
    /// The request fails.
    pub async fn delete(&self, name: &str) -> Result<(), RemoteError> {
        let path = self.path(name)?;
        if let Some(directory) = &self.directory {
            // A write that was killed leaves a file `NAME#NUMBER`, which the store neither lists nor deletes.
            let staged = |number: u32| directory.join(format!("{path}#{number}"));
            let mut number = 1;
            while tokio::fs::remove_file(staged(number)).await.is_ok() {
                number += 1;
            }
        }
        RemoteError::optional(self.timed(self.store.delete(&path)).await).map(drop)
    }

    /// Returns the names and sizes of the objects in a directory and below it.
    ///
    /// # Errors
    /// A request fails.
    pub async fn list(&self, directory: &str) -> Result<BTreeMap<String, u64>, RemoteError> {
        self.list_with(directory, |object| object.size).await
    }

    async fn list_with<T>(
        &self,
        directory: &str,
        describe: fn(&ObjectMeta) -> T,
    ) -> Result<BTreeMap<String, T>, RemoteError> {
        let mut objects = self.store.list(Some(&self.path(directory)?));
        let mut found = BTreeMap::new();
        while let Some(object) = self.timed(objects.try_next()).await? {
            let name = object.location.as_ref().strip_prefix(&self.prefix);
            found.extend(name.map(|name| (name.to_owned(), describe(&object))));
        }
        Ok(found)
    }

    /// Returns the names of the objects in a directory, and when they were written. Includes those whose write was killed,
    /// of which only a file system keeps parts.
    ///
    /// # Errors
    /// A request fails.
    pub async fn list_written(&self, directory: &str) -> Result<BTreeMap<String, TimestampMs>, RemoteError> {
        let mut objects = self.list_with(directory, |object| object.last_modified.timestamp_millis()).await?;
        let Some(root) = &self.directory else { return Ok(objects) };
        let path = root.join(self.key(directory));
        let failed = |error| RemoteError::new(format!("cannot list {}: {error}", path.display()));
        let mut entries = match tokio::fs::read_dir(&path).await {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(objects),
            entries => entries.map_err(failed)?,
        };
        while let Some(entry) = entries.next_entry().await.map_err(failed)? {
            if let Some((name, _)) = entry.file_name().to_string_lossy().rsplit_once('#')
                // A write that is in progress may have renamed the file.
                && let Ok(written) = entry.metadata().await.and_then(|file| file.modified())
            {
                let written_ms = written.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
                objects.insert(format!("{directory}/{name}"), written_ms.try_into().unwrap_or(0));
            }
        }
        Ok(objects)
    }

    /// Makes a cluster the owner. The previous one stops copying and deleting within seconds.
    ///
    /// # Errors
    /// The request fails.
    pub async fn take_over(&self, owner: &BucketOwner) -> Result<(), RemoteError> {
        snapshot::keep_previous(self, self.clock.now_ms()).await?;
        self.put(OWNER, owner.to_string()).await
    }
}
