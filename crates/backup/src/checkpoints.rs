//! The checkpoints that a node holds for running backups.
//!
//! A checkpoint has hard links to the store's files, so it keeps the space of deleted records in use. It ends when its
//! client says so or falls silent, when a full disk needs its space, and with the node. It outlasts a connection, which
//! a client replaces when its SASL session expires.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::UNIX_EPOCH;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::task::spawn_blocking;

use crate::coverage::Census;
use crate::layout::{self, OPTIONAL, SNAPSHOTS};
use crate::lineage::Lineage;
use crate::pauses::Pauses;
use crate::wire::{BackupRequest, CHUNK_BYTES, Listing};
use klamm_base::clock::{Clock, MonotonicMs};
use klamm_base::error::explain::unusable;
use klamm_base::error::{ApiError, ErrorCode};
use klamm_base::platform::FileExt as _;
use klamm_config::BrokerConfig;
use klamm_log::LogManager;
use klamm_metadata::MetadataImage;
use klamm_metadata::snapshot::static_topic_defaults;
use klamm_remote::bucket::BucketLocation;
use klamm_storage::{CHECKPOINTS_DIRECTORY, Store, WritePurpose};

pub(crate) const CHECKPOINTS_MAX: usize = 4;
/// Time without a request after which a checkpoint is removed.
pub(crate) const IDLE_MS: i64 = 60_000;
/// Size of deleted files from which a checkpoint gives way on a full disk. Routine compactions replace smaller ones.
pub(crate) const PINNED_BYTES_MAX: u64 = 4 << 20;
const CHECK_INTERVAL_MS: i64 = 1_000;
/// Size of the values that one request verifies.
const VERIFIED_BYTES_MAX: u64 = 64 << 20;
/// Attempts to copy the metadata snapshots while newer ones replace them.
const SNAPSHOT_ATTEMPTS: usize = 5;

/// Checkpoints of a node.
pub struct Checkpoints {
    store: Store,
    logs: Arc<LogManager>,
    clock: Clock,
    pauses: Pauses,
    held: Mutex<HashMap<u64, Arc<Checkpoint>>>,
    /// Locked while a checkpoint is made.
    making: Mutex<()>,
}

struct Checkpoint {
    directory: PathBuf,
    files: Vec<(String, u64)>,
    used_ms: AtomicI64,
    /// Key at which the verification continues; `None` after the last.
    unverified: Mutex<Option<Vec<u8>>>,
    /// True if the store accepted records at the start. A node whose disk is full already can still be backed up,
    /// until the checkpoint keeps deleted files.
    had_space: bool,
}

impl Checkpoint {
    /// See [`Listing::origins`]. Takes the times in `directory`, or the checkpoint's for a file that is gone there.
    fn origins(&self, directory: &Path, directory_id: &str) -> BTreeMap<String, String> {
        let origin = |(path, _): &(String, u64)| {
            let file =
                fs::metadata(directory.join(path)).or_else(|_| fs::metadata(self.directory.join(path)));
            let modified = file.and_then(|file| file.modified()).ok()?;
            Some((
                path.clone(),
                format!("{directory_id} {}", modified.duration_since(UNIX_EPOCH).ok()?.as_nanos()),
            ))
        };
        self.files.iter().filter(|(path, _)| layout::is_immutable(path)).filter_map(origin).collect()
    }

    /// Size of the linked files that the store in `data` has deleted.
    fn pinned_bytes(&self, data: &Path) -> u64 {
        let deleted =
            self.files.iter().filter(|(path, _)| layout::is_immutable(path) && !data.join(path).exists());
        deleted.map(|(_, bytes)| bytes).sum()
    }
}

impl Drop for Checkpoint {
    fn drop(&mut self) {
        remove(&self.directory);
    }
}

fn remove(directory: &Path) {
    if let Err(error) = layout::remove(directory) {
        tracing::warn!(directory = %directory.display(), %error, "cannot remove the checkpoint of a backup");
    }
}

fn remote_url(config: &BrokerConfig) -> Option<String> {
    let url = config.remote_url()?;
    match BucketLocation::parse(url).ok()?.directory() {
        Some(path) => Some(std::path::absolute(path).ok()?.to_str()?.to_owned()),
        None => Some(url.to_owned()),
    }
}

fn invalid(message: impl Into<String>) -> ApiError {
    ApiError::with(ErrorCode::InvalidRequest, message)
}

fn json(value: &impl serde::Serialize) -> Result<Bytes, ApiError> {
    let text = serde_json::to_vec(value);
    text.map(Bytes::from).map_err(|error| ApiError::with(ErrorCode::UnknownServerError, error.to_string()))
}

impl Checkpoints {
    /// Removes the checkpoints of an earlier process.
    pub fn new(logs: Arc<LogManager>, clock: Clock) -> Arc<Self> {
        let store = logs.store().clone();
        remove(&store.directory().join(CHECKPOINTS_DIRECTORY));
        Arc::new(Self {
            store,
            logs,
            clock,
            pauses: Pauses::default(),
            held: Mutex::default(),
            making: Mutex::default(),
        })
    }

    /// Serves the field of a request that the caller has authorized. `image` returns the node's metadata.
    ///
    /// # Errors
    /// `INVALID_REQUEST`, also for a checkpoint that has ended; `KAFKA_STORAGE_ERROR`.
    pub async fn serve(
        self: &Arc<Self>,
        field: &[u8],
        image: impl Fn() -> Arc<MetadataImage> + Send + 'static,
        config: Arc<BrokerConfig>,
        has_registry: bool,
    ) -> Result<Bytes, ApiError> {
        let request = BackupRequest::parse(field)
            .ok_or_else(|| invalid("invalid backup request: use the node's version of klamm"))?;
        let this = Arc::clone(self);
        let served = match request {
            BackupRequest::Pause { pause } => {
                return json(&self.pauses.begin(pause, &self.logs, &self.clock).await);
            }
            BackupRequest::Resume { pause } => return json(&self.pauses.end(pause)),
            // The caller records it.
            BackupRequest::Attempt | BackupRequest::Complete { .. } | BackupRequest::Damage => {
                return Ok(Bytes::new());
            }
            BackupRequest::Flush => spawn_blocking(move || {
                this.store.prepare_checkpoint()?;
                json(&true)
            }),
            BackupRequest::Begin => spawn_blocking(move || this.begin(&image, &config, has_registry)),
            BackupRequest::Read { checkpoint, file, position, bytes } => {
                spawn_blocking(move || this.read(checkpoint, file, position, bytes))
            }
            BackupRequest::Verify { checkpoint, bytes } => {
                spawn_blocking(move || this.verify(checkpoint, bytes))
            }
            BackupRequest::End { checkpoint } => spawn_blocking(move || {
                this.end(checkpoint, "the client is done");
                Ok(Bytes::new())
            }),
        };
        served.await.map_err(|error| ApiError::with(ErrorCode::UnknownServerError, error.to_string()))?
    }

    fn begin(
        self: &Arc<Self>,
        image: &dyn Fn() -> Arc<MetadataImage>,
        config: &BrokerConfig,
        has_registry: bool,
    ) -> Result<Bytes, ApiError> {
        let _making = self.making.lock();
        if self.held.lock().len() >= CHECKPOINTS_MAX {
            let seconds = IDLE_MS / 1_000;
            return Err(invalid(format!(
                "{CHECKPOINTS_MAX} backups are running, or were killed in the last {seconds} s: try again later"
            )));
        }

        let id: u64 = rand::random();
        let data = self.store.directory();
        let mut checkpoint = Checkpoint {
            directory: data.join(CHECKPOINTS_DIRECTORY).join(format!("{id:016x}")),
            files: Vec::new(),
            used_ms: AtomicI64::default(),
            unverified: Mutex::new(Some(Vec::new())),
            had_space: self.store.refusal(WritePurpose::Records).is_none(),
        };

        let before = Census::of(&image(), &self.logs, &BTreeSet::new());
        self.store.checkpoint(&checkpoint.directory)?;
        let census = Census::of(&image(), &self.logs, &BTreeSet::new()).since(&before);
        checkpoint.files = complete(data, &checkpoint.directory).map_err(|error| unusable(data, &error))?;
        checkpoint.used_ms = self.clock.monotonic_ms().get().into();

        let cluster_id = self.store.properties().cluster_id.clone();
        let origins = checkpoint.origins(data, &census.directory_id);
        let listing = Listing {
            checkpoint: id,
            cluster_id,
            metadata_offset: before.position.1,
            has_registry,
            topic_defaults: static_topic_defaults(config),
            files: checkpoint.files.clone(),
            // A hard link has the modification time of its file.
            is_copied: origins != checkpoint.origins(&checkpoint.directory, &census.directory_id),
            origins,
            lineage: Lineage::of(&image()),
            remote: remote_url(config),
            census,
        };

        self.held.lock().insert(id, Arc::new(checkpoint));
        self.watch(id);
        tracing::info!(checkpoint = id, bytes = listing.bytes(), "checkpoint for a backup created");
        json(&listing)
    }

    /// Returns a checkpoint, which is then not idle.
    fn touch(&self, id: u64) -> Result<Arc<Checkpoint>, ApiError> {
        let checkpoint = self.held.lock().get(&id).cloned().ok_or_else(|| {
            invalid(format!(
                "the checkpoint is gone, because the node restarted, ran low on disk space or got no request for {} s: \
                 run the backup again",
                IDLE_MS / 1_000
            ))
        })?;
        checkpoint.used_ms.store(self.clock.monotonic_ms().get(), Ordering::Relaxed);
        Ok(checkpoint)
    }

    /// Reads the store, with which the checkpoint shares its files.
    fn verify(&self, id: u64, bytes: u64) -> Result<Bytes, ApiError> {
        let checkpoint = self.touch(id)?;
        let mut unverified = checkpoint.unverified.lock();
        let Some(from) = unverified.clone() else { return json(&0) };
        let (bytes, next) = self.store.verify_from(&from, bytes.clamp(1, VERIFIED_BYTES_MAX))?;
        *unverified = next;
        json(&bytes)
    }

    fn read(&self, id: u64, file: usize, position: u64, bytes: u64) -> Result<Bytes, ApiError> {
        let checkpoint = self.touch(id)?;
        let is_inside = |size: u64| bytes <= CHUNK_BYTES && position <= size && bytes <= size - position;
        let found = checkpoint.files.get(file).filter(|(_, size)| is_inside(*size));
        let (name, _) = found.ok_or_else(|| invalid("the checkpoint has no such part of a file"))?;
        let path = checkpoint.directory.join(name);
        let mut chunk = vec![0; usize::try_from(bytes).unwrap_or_default()];
        let read = File::open(&path).and_then(|file| file.read_exact_at(&mut chunk, position));
        read.map_err(|error| unusable(&path, &error))?;
        Ok(chunk.into())
    }

    fn end(&self, id: u64, reason: &str) {
        // The files are deleted outside the lock.
        let removed = self.held.lock().remove(&id);
        if removed.is_some() {
            tracing::info!(checkpoint = id, reason, "checkpoint for a backup removed");
        }
    }

    /// Ends a checkpoint that must not stay. Returns true if it stays.
    pub(crate) fn review(&self, id: u64, now_ms: MonotonicMs) -> bool {
        let Some(checkpoint) = self.held.lock().get(&id).cloned() else { return false };
        let reason = if now_ms - MonotonicMs::new(checkpoint.used_ms.load(Ordering::Relaxed)) >= IDLE_MS {
            "the client sends no requests"
        } else if self.store.refusal(WritePurpose::Records).is_some()
            && (checkpoint.had_space || checkpoint.pinned_bytes(self.store.directory()) >= PINNED_BYTES_MAX)
        {
            "the store refuses records"
        } else {
            return true;
        };
        self.end(id, reason);
        false
    }

    fn watch(self: &Arc<Self>, id: u64) {
        let weak = Arc::downgrade(self);
        let clock = self.clock.clone();
        tokio::spawn(async move {
            loop {
                clock.sleep_for(CHECK_INTERVAL_MS).await;

                let weak = weak.clone();
                let now_ms = clock.monotonic_ms();
                let review =
                    spawn_blocking(move || weak.upgrade().is_some_and(|this| this.review(id, now_ms)));
                let is_still_held = review.await.unwrap_or(false);
                if !is_still_held {
                    break;
                }
            }
        });
    }
}

/// Adds the files beside the store to a checkpoint, and lists all files. It follows the store's checkpoint, because
/// metadata records are deleted once a snapshot has them.
fn complete(data: &Path, checkpoint: &Path) -> io::Result<Vec<(String, u64)>> {
    layout::create(checkpoint)?;
    let copy = |path: &str| fs::copy(data.join(path), checkpoint.join(path)).map(drop);
    let is_missing =
        |result: &io::Result<()>| matches!(result, Err(error) if error.kind() == io::ErrorKind::NotFound);
    let copy_snapshots = || {
        let mut names = klamm_base::directory::content(&data.join(SNAPSHOTS))?;
        names.retain(|name| name.ends_with(".checkpoint"));
        names.iter().try_for_each(|name| copy(&format!("{SNAPSHOTS}/{name}")))
    };
    let mut attempts = std::iter::repeat_with(copy_snapshots).take(SNAPSHOT_ATTEMPTS);
    attempts.find(|result| !is_missing(result)).unwrap_or_else(|| Err(io::ErrorKind::NotFound.into()))?;
    OPTIONAL.into_iter().map(copy).filter(|result| !is_missing(result)).collect::<io::Result<()>>()?;
    let with_size =
        |path: String| fs::metadata(checkpoint.join(&path)).map(|metadata| (path, metadata.len()));
    layout::paths(checkpoint)?.into_iter().map(with_size).collect()
}
