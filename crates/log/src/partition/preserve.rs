//! Copies of truncated records, so that a leader which has lost records does not destroy them on every replica.
//!
//! A copy is a segment file of Apache Kafka: `truncated/<time>-<id>[-committed]/<partition>/<offset>.log`. Records below
//! the high watermark are not truncated until their copy is durable. The others are copied without an fsync, and only
//! if possible: they are usually unacknowledged, but a follower's high watermark lags.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;

use bytes::Bytes;

use super::Partition;
use super::inner::PreservedRange;
use klamm_base::error::StorageError;
use klamm_base::platform;
use klamm_base::process::private;
use klamm_base::process::shell::ShellCommand;
use klamm_base::types::Offset;
use klamm_protocol::batch::BatchView;
use klamm_storage::TRUNCATED_DIRECTORY;

/// Suffix of the folder of a copy with committed records.
pub(crate) const COMMITTED_SUFFIX: &str = "-committed";
/// Free space that a copy leaves to the store, at most.
const SPARE_BYTES: u64 = 256 << 20;

impl Partition {
    /// Copies the records from an offset on, unless that is done. Every truncation does so itself; a caller that
    /// truncates under a lock calls this first. Blocks.
    ///
    /// # Errors
    /// If committed records cannot be copied.
    pub fn preserve_from(&self, from: Offset) -> Result<(), StorageError> {
        let inner = self.inner.lock();
        let range = PreservedRange {
            start: from.max(inner.local_start),
            end: inner.log_end,
            truncations: inner.truncations,
        };
        if range.start >= range.end || inner.is_deleted || inner.preserved == Some(range) {
            return Ok(());
        }
        let high_watermark = inner.high_watermark;
        let whole_segments = inner.segments().filter(|(segment, _)| segment.base_offset >= range.start);
        let min_bytes = whole_segments.map(|(segment, _)| segment.size_bytes).sum();
        drop(inner);

        let partition = self.name();
        let to = range.start;
        let is_committed = to < high_watermark;
        let is_enabled = self.shared.preservation.keep_ms.load(Ordering::Relaxed) > 0;

        self.flush()?;
        let copied = if is_enabled { self.copy_out(to, min_bytes, is_committed).map(Some) } else { Ok(None) };
        match copied {
            Ok(file) => self.log_truncation(to, high_watermark, file.as_deref()),
            Err(error) if is_committed => {
                return Err(StorageError::Write(format!(
                    "the leader of {partition} lacks the committed records from offset {to}, and they cannot be preserved: \
                     {error}. Free disk space, or give them up with klamm.log.preserve.ms=0"
                )));
            }
            Err(error) => tracing::warn!(partition, %error, "cannot preserve uncommitted records"),
        }

        self.inner.lock().preserved = Some(range);
        Ok(())
    }

    /// Logs a truncation, with the command that reads the copy if there is one.
    fn log_truncation(&self, to: Offset, high_watermark: Offset, copy: Option<&Path>) {
        let partition = self.name();
        let read_with = copy.map(|file| {
            ShellCommand::new("klamm dump-log --print-data-log").option("--files", file.display()).to_string()
        });

        if to < high_watermark {
            tracing::error!(partition, to, high_watermark, read_with, "truncating committed records");
        } else {
            tracing::warn!(partition, to, read_with, "truncating records above the high watermark");
        }
    }

    /// Copies the records from an offset on into a new folder, and returns their file. They have at least `min_bytes`.
    fn copy_out(&self, from: Offset, min_bytes: u64, is_committed: bool) -> io::Result<PathBuf> {
        check_space(self.shared.store.directory(), min_bytes)?;
        let folder = self.create_copy_folder(is_committed)?;

        let mut written = self.write_segment(&folder.join(self.name()), from);
        if is_committed {
            written = written.and_then(sync_copy);
        }

        if written.is_err() {
            let mut committed = self.shared.preservation.committed.lock();
            *committed = committed.saturating_sub(is_committed.into());
            // What is left expires.
            let _ = fs::remove_dir_all(&folder);
        }
        written
    }

    /// Creates and counts the folder of a copy. Its name has the first time from now on that is not taken.
    fn create_copy_folder(&self, is_committed: bool) -> io::Result<PathBuf> {
        let parent = self.shared.store.directory().join(TRUNCATED_DIRECTORY);
        let suffix = if is_committed { COMMITTED_SUFFIX } else { "" };
        let mut time_ms = self.shared.clock.now_ms();

        let mut committed = self.shared.preservation.committed.lock();
        loop {
            let folder = parent.join(format!("{time_ms}-{}{suffix}", self.id().0));
            if !folder.try_exists()? {
                private::create_directory(&folder)?;
                *committed += usize::from(is_committed);
                return Ok(folder);
            }
            time_ms += 1;
        }
    }

    /// Writes the stored batches from an offset on as one of Kafka's segment files, and returns its path.
    fn write_segment(&self, folder: &Path, from: Offset) -> io::Result<PathBuf> {
        fs::create_dir(folder)?;
        let incomplete = folder.join("incomplete");
        let mut file = private::create_file(&incomplete)?;

        let reader = self.shared.store.reader().map_err(io::Error::other)?;
        let mut extents = reader.extents(self.id(), from);
        let damage = self.damage();
        let end = self.stored_end();

        let mut first_offset = None;
        let mut next_offset = from;
        while next_offset < end {
            let extent = match extents.next_extent() {
                Ok(Some((_, extent))) => extent,
                Ok(None) => break,
                // What is known to be unreadable must not prevent the copy of the rest.
                Err(_) if damage.corrupt_range_at(next_offset).is_some() => {
                    next_offset += 1;
                    extents = reader.extents(self.id(), next_offset).unreported();
                    continue;
                }
                Err(error) => return Err(io::Error::other(error)),
            };

            let mut skipped_bytes = 0;
            for batch in BatchView::all(&Bytes::copy_from_slice(extent)) {
                let batch = batch.map_err(io::Error::other)?;
                if batch.last_offset() < next_offset {
                    skipped_bytes += batch.len();
                } else {
                    first_offset.get_or_insert(batch.base_offset());
                    next_offset = batch.last_offset() + 1;
                }
            }

            check_space(folder, extent.len() as u64)?;
            file.write_all(&extent[skipped_bytes..])?;
        }

        let path = folder.join(format!("{:020}.log", first_offset.unwrap_or(from)));
        fs::rename(incomplete, &path)?;
        Ok(path)
    }
}

/// Makes a copy durable: the file, and each directory up to the data directory. Returns the file.
fn sync_copy(file: PathBuf) -> io::Result<PathBuf> {
    for path in file.ancestors().take(5) {
        File::open(path)?.sync_all()?;
    }
    Ok(file)
}

/// Checks that the volume has this much free space, beside a reserve for the store.
pub(crate) fn check_space(directory: &Path, bytes: u64) -> io::Result<()> {
    let volume = platform::volume(directory)?;
    let fits = volume.free_bytes >= bytes + SPARE_BYTES.min(volume.total_bytes / 4);
    if fits { Ok(()) } else { Err(io::ErrorKind::StorageFull.into()) }
}
