//! Checkpoints for backups: data directories that share the store's immutable files.

use std::path::Path;

use super::Store;
use super::commits::{Acknowledged, CommitFile};
use klamm_base::error::StorageError;
use klamm_base::error::explain::unusable;
use klamm_base::process::private;
use klamm_config::meta_properties::{FILE, store_path};

/// Directory for checkpoints in a data directory. Hard links need the same file system.
pub const CHECKPOINTS_DIRECTORY: &str = "checkpoints";

impl Store {
    /// Makes an unused path a data directory with every commit that has completed. Writes continue meanwhile. Blocks.
    ///
    /// # Errors
    /// When the store is in memory, lacks writes, or cannot be read or written.
    pub fn checkpoint(&self, directory: &Path) -> Result<(), StorageError> {
        let refuse = |problem: &str| Err(StorageError::Read(problem.to_owned()));
        if self.shared.database.memory().is_some() {
            return refuse("it is in memory, so it has no files to back up");
        }
        if self.has_lost_synced_writes() {
            return refuse("it has lost writes: wait until the node has caught up");
        }
        let (rocks, failed) = (self.shared.database.rocks()?, |error| unusable(directory, &error));
        private::create_directory(directory).map_err(failed)?;
        let written = rocks.written();
        rocks.checkpoint(&store_path(directory))?;
        // Whoever opens the checkpoint then notices if one of these commits is missing.
        let recorded =
            CommitFile::open(directory).and_then(|file| file.write(Acknowledged::recovered(written)));
        recorded.map_err(failed)?;
        private::replace_file(&directory.join(FILE), self.properties().render().as_bytes()).map_err(failed)
    }

    /// Reads every value, which verifies its checksum. Calls `progress` with about each megabyte. Blocks.
    ///
    /// # Errors
    /// When a value is corrupt or unreadable, and the first error of `progress`.
    pub fn verify<E: From<StorageError>>(
        &self,
        mut progress: impl FnMut(usize) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut bytes = 0;
        self.shared.database.rocks()?.each(|key, value| {
            bytes += key.len() + value.len();
            if bytes < 1 << 20 { Ok(()) } else { progress(std::mem::take(&mut bytes)) }
        })
    }
}
