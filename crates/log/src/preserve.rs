//! Copies of truncated records, so that a leader which has lost records does not destroy them on every replica.
//!
//! A copy is a segment file of Apache Kafka: `truncated/<time>-<id>[-committed]/<partition>/<offset>.log`. Records below
//! the high watermark are not truncated until their copy is durable. The others are copied without an fsync, and only
//! if possible: they are usually unacknowledged, but a follower's high watermark lags.

use std::collections::HashSet;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicI64, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;

use super::manager::LogManager;
use super::partition::Partition;
use klamm_base::error::StorageError;
use klamm_base::platform;
use klamm_base::process::{private, shell};
use klamm_base::types::{Offset, TimestampMs};
use klamm_protocol::batch::BatchView;
use klamm_storage::TRUNCATED_DIRECTORY;

const COMMITTED: &str = "-committed";
/// Free space that a copy leaves to the store, at most.
const SPARE_BYTES: u64 = 256 << 20;

pub(crate) struct Preservation {
    /// `klamm.log.preserve.ms`; unlimited until the metadata is loaded.
    pub keep_ms: AtomicI64,
    /// `klamm.retention.hold.topics`.
    held_topics: Mutex<HashSet<String>>,
    /// Number of copies with committed records. Locked while folders are named, counted or removed.
    committed: Mutex<usize>,
}

impl Default for Preservation {
    fn default() -> Self {
        Self { keep_ms: AtomicI64::new(i64::MAX), held_topics: Mutex::default(), committed: Mutex::new(0) }
    }
}

impl Partition {
    /// True if retention must delete nothing.
    #[doc(hidden)]
    pub fn is_held(&self) -> bool {
        if self.log_config().is_restoring {
            return true;
        }
        let held = self.shared.preservation.held_topics.lock();
        held.contains(&**self.topic()) || held.contains("*")
    }

    /// Offset up to which the log has been compacted.
    #[doc(hidden)]
    pub fn cleaned_to(&self) -> Option<Offset> {
        self.inner.lock().cleaned_to
    }

    /// Copies the records from an offset on, unless that is done. Every truncation does so itself; a caller that
    /// truncates under a lock calls this before. Blocks.
    ///
    /// # Errors
    /// If committed records cannot be copied.
    pub fn preserve_from(&self, from: Offset) -> Result<(), StorageError> {
        let (copy, high_watermark, least_bytes) = {
            let inner = self.inner.lock();
            let copy = (from.max(inner.local_start), inner.log_end, inner.truncations);
            if copy.0 >= inner.log_end || inner.is_deleted || inner.preserved == Some(copy) {
                return Ok(());
            }
            let whole = inner.segments().filter(|(segment, _)| segment.base_offset >= copy.0);
            (copy, inner.high_watermark, whole.map(|(segment, _)| segment.size_bytes).sum())
        };
        let (partition, to, is_committed) = (self.name(), copy.0, copy.0 < high_watermark);
        let is_wanted = self.shared.preservation.keep_ms.load(Ordering::Relaxed) > 0;
        self.flush()?;
        match is_wanted.then(|| self.copy_out(to, least_bytes, is_committed)).transpose() {
            Ok(file) => {
                let read_with = file.map(|file| {
                    format!(
                        "klamm dump-log --print-data-log --files {}",
                        shell::word(&file.to_string_lossy())
                    )
                });
                if is_committed {
                    klamm_base::error!(
                        partition,
                        to,
                        high_watermark,
                        read_with,
                        "truncating committed records"
                    );
                } else {
                    klamm_base::warn!(
                        partition,
                        to,
                        read_with,
                        "truncating records above the high watermark"
                    );
                }
            }
            Err(error) if is_committed => {
                return Err(StorageError::Write(format!(
                    "the leader of {partition} lacks the committed records from offset {to}, and they cannot be preserved: \
                     {error}. Free disk space, or give them up with klamm.log.preserve.ms=0"
                )));
            }
            Err(error) => klamm_base::warn!(partition, %error, "cannot preserve uncommitted records"),
        }
        self.inner.lock().preserved = Some(copy);
        Ok(())
    }

    fn copy_out(&self, from: Offset, least_bytes: u64, is_committed: bool) -> io::Result<PathBuf> {
        let data = self.shared.store.directory();
        check_space(data, least_bytes)?;
        let suffix = if is_committed { COMMITTED } else { "" };
        let mut time_ms = self.shared.clock.now_ms();
        let folder = {
            let mut committed = self.shared.preservation.committed.lock();
            let name =
                |time_ms| data.join(TRUNCATED_DIRECTORY).join(format!("{time_ms}-{}{suffix}", self.id().0));
            while name(time_ms).try_exists()? {
                time_ms += 1;
            }
            private::create_directory(&name(time_ms))?;
            *committed += usize::from(is_committed);
            name(time_ms)
        };
        let written = self.write_segment(&folder.join(self.name()), from).and_then(|path| {
            // The file, and each directory up to the data directory.
            for entry in path.ancestors().take(5).filter(|_| is_committed) {
                File::open(entry)?.sync_all()?;
            }
            Ok(path)
        });
        if written.is_err() {
            let mut committed = self.shared.preservation.committed.lock();
            *committed = committed.saturating_sub(is_committed.into());
            // What is left expires.
            let _ = fs::remove_dir_all(&folder);
        }
        written
    }

    fn write_segment(&self, folder: &Path, from: Offset) -> io::Result<PathBuf> {
        fs::create_dir(folder)?;
        let incomplete = folder.join("incomplete");
        let (mut file, mut first) = (private::create_file(&incomplete)?, None);
        let reader = self.shared.store.reader().map_err(io::Error::other)?;
        let (mut extents, mut next, flaws) = (reader.extents(self.id(), from), from, self.flaws());
        let end = self.stored_end();
        while next < end {
            let extent = match extents.next_extent() {
                Ok(Some((_, extent))) => extent,
                Ok(None) => break,
                // What is known to be unreadable must not prevent the copy of the rest.
                Err(error) => {
                    flaws.hole_at(next).ok_or_else(|| io::Error::other(error))?;
                    next += 1;
                    extents = reader.extents(self.id(), next).unreported();
                    continue;
                }
            };
            let mut skipped = 0;
            for batch in BatchView::all(&Bytes::copy_from_slice(extent)) {
                let batch = batch.map_err(io::Error::other)?;
                if batch.last_offset() < next {
                    skipped += batch.len();
                } else {
                    first.get_or_insert(batch.base_offset());
                    next = batch.last_offset() + 1;
                }
            }
            check_space(folder, extent.len() as u64)?;
            file.write_all(&extent[skipped..])?;
        }
        let path = folder.join(format!("{:020}.log", first.unwrap_or(from)));
        fs::rename(incomplete, &path).map(|()| path)
    }
}

pub(crate) fn check_space(directory: &Path, bytes: u64) -> io::Result<()> {
    let volume = platform::volume(directory)?;
    let fits = volume.free_bytes >= bytes + SPARE_BYTES.min(volume.total_bytes / 4);
    if fits { Ok(()) } else { Err(io::ErrorKind::StorageFull.into()) }
}

impl LogManager {
    /// Sets `klamm.log.preserve.ms`.
    pub fn set_preserve_ms(&self, keep_ms: i64) {
        self.shared().preservation.keep_ms.store(keep_ms, Ordering::Relaxed);
    }

    /// Sets `klamm.retention.hold.topics`.
    #[doc(hidden)]
    pub fn set_held_topics(&self, topics: HashSet<String>) {
        *self.shared().preservation.held_topics.lock() = topics;
    }

    /// Number of copies with committed records. Those that an operator removes count until the next retention check.
    pub fn committed_truncations(&self) -> usize {
        *self.shared().preservation.committed.lock()
    }

    /// Removes the copies that were made up to this time, and counts the others.
    pub(crate) fn expire_copies(&self, until_ms: TimestampMs) {
        let mut committed = self.shared().preservation.committed.lock();
        *committed = 0;
        for entry in
            fs::read_dir(self.store().directory().join(TRUNCATED_DIRECTORY)).into_iter().flatten().flatten()
        {
            let name = entry.file_name().to_string_lossy().into_owned();
            let Some(Ok(made_ms)) = name.split_once('-').map(|(time, _)| time.parse::<TimestampMs>()) else {
                continue;
            };
            if made_ms > until_ms {
                *committed += usize::from(name.ends_with(COMMITTED));
            } else if let Err(error) = fs::remove_dir_all(entry.path()) {
                klamm_base::warn!(name, %error, "cannot remove expired copy of truncated records");
            } else {
                klamm_base::info!(name, "removed expired copy of truncated records");
            }
        }
    }
}
