//! Directories that are removed with their process: by the process itself or, if it was killed, by the next one
//! that makes such a directory.
//!
//! The process holds a lock on the directory, which the operating system releases when the process ends in any way.
//! So whoever gets the lock knows that the directory is unused. Only names with this module's prefix are
//! considered: other programs take no lock, nor did klamm before it used this prefix.

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;

use crate::platform;

const PREFIX: &str = "klamm-ephemeral-";
/// Attempts to make a directory. Another process may remove it before its lock is held.
const ATTEMPTS: usize = 16;
/// Time that an exit waits for a thread that makes or removes a directory.
const LOCK_TIMEOUT: Duration = Duration::from_secs(1);

/// Directories of this process.
static DIRECTORIES: Mutex<Vec<PathBuf>> = Mutex::new(Vec::new());

/// Directory that is removed when this is dropped, and when the process exits.
#[derive(Debug)]
pub struct Temporary {
    path: PathBuf,
    /// Held as long as the directory is used.
    _lock: File,
}

impl Temporary {
    /// Makes a private directory in `parent`, and removes in the background those that ended processes left there.
    ///
    /// # Errors
    /// Errors of the file system.
    pub fn create(parent: &Path) -> io::Result<Self> {
        let abandoned = parent.to_owned();
        // They may be large, and nobody waits for them. If no thread can be started, the next start removes them.
        let _ =
            thread::Builder::new().name("klamm-sweep".to_owned()).spawn(move || remove_abandoned(&abandoned));
        Self::make(parent)
    }

    fn make(parent: &Path) -> io::Result<Self> {
        for _ in 0..ATTEMPTS {
            let private = platform::permissions(super::private::DIRECTORY_MODE);
            let path =
                tempfile::Builder::new().prefix(PREFIX).permissions(private).tempdir_in(parent)?.keep();
            if let Some(lock) = lock(&path, true) {
                DIRECTORIES.lock().push(path.clone());
                return Ok(Self { path, _lock: lock });
            }
        }
        Err(io::Error::other(format!("cannot lock a directory in {}", parent.display())))
    }

    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for Temporary {
    fn drop(&mut self) {
        remove(&self.path);
        DIRECTORIES.lock().retain(|path| *path != self.path);
    }
}

/// Removes the directories of this process, which is about to exit.
pub(super) fn remove_all() {
    if let Some(own) = DIRECTORIES.try_lock_for(LOCK_TIMEOUT) {
        own.iter().for_each(|path| remove(path));
    }
}

/// Removes a directory in which threads of a store may still be writing.
fn remove(path: &Path) {
    for attempt in 1..=ATTEMPTS {
        match fs::remove_dir_all(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return,
            Err(error) if attempt == ATTEMPTS => {
                tracing::warn!(directory = %path.display(), %error, "cannot remove temporary directory");
            }
            Err(_) => {}
            Ok(()) => return,
        }
    }
}

/// Locks a directory if it exists and nobody else holds its lock. Some file systems have no locks: there a
/// directory that `is_new` is used without one, and no other is ever taken.
fn lock(path: &Path, is_new: bool) -> Option<File> {
    let directory = File::open(path).ok()?;
    match directory.try_lock() {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => return None,
        Err(TryLockError::Error(_)) => return is_new.then_some(directory),
    }

    // Another process may have removed it before it was locked.
    let locked = directory.metadata().ok()?;
    let at_path = fs::symlink_metadata(path).ok()?;
    platform::is_same_file(&locked, &at_path).then_some(directory)
}

/// Removes the directories that ended processes of this user left in `parent`.
fn remove_abandoned(parent: &Path) {
    let user = platform::user_id();
    for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
        let is_ours = entry.file_name().to_str().is_some_and(|name| name.starts_with(PREFIX))
            && entry.metadata().is_ok_and(|found| found.is_dir() && platform::owner(&found) == user);
        if is_ours && let Some(_lock) = lock(&entry.path(), false) {
            tracing::info!(directory = %entry.path().display(), "removing temporary directory of an exited process");
            remove(&entry.path());
        }
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;

    #[test]
    fn removes_only_directories_of_ended_processes() {
        let parent = tempfile::tempdir().unwrap();
        let make = |name: &str| {
            let path = parent.path().join(name);
            fs::create_dir(&path).unwrap();
            fs::write(path.join("file"), "content").unwrap();
            path
        };
        // The thread of `create` would race with the call below for the lock of the abandoned directory.
        let used = Temporary::make(parent.path()).unwrap();
        let (abandoned, older, others) =
            (make("klamm-ephemeral-abandoned"), make("klamm-a1b2c3"), make("other"));
        let file = parent.path().join("klamm-ephemeral-file");
        fs::write(&file, "").unwrap();
        let link = parent.path().join("klamm-ephemeral-link");
        std::os::unix::fs::symlink(&others, &link).unwrap();
        remove_abandoned(parent.path());
        assert!(!abandoned.exists());
        for kept in [used.path(), &older, &others.join("file"), &file, &link] {
            assert!(kept.exists(), "{}", kept.display());
        }
        let path = used.path().to_owned();
        assert_eq!(platform::mode(&fs::metadata(&path).unwrap()) & 0o777, 0o700);
        drop(used);
        assert!(!path.exists());
    }
}
