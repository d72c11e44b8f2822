//! Messages with a suggested fix, mostly for errors of the operating system.

use std::fs;
use std::io;
use std::path::Path;

use crate::error::{StorageError, permissions};
use crate::platform::Errno;

/// Separator before the path in the error text of a temporary file.
const AT_PATH: &str = " at path ";

/// Builds an error that names the path, the cause and the remedy.
pub fn unusable(path: &Path, error: &io::Error) -> StorageError {
    explained(path, None, error)
}

/// Like [`unusable`], for the data directory itself, which may be new.
pub fn unusable_data_dir(directory: &Path, error: &io::Error) -> StorageError {
    explained(directory, Some(directory), error)
}

pub(crate) fn explained(path: &Path, data_dir: Option<&Path>, error: &io::Error) -> StorageError {
    let fix = match errno(error) {
        Some(Errno::ACCESS | Errno::PERM) => permissions::advice(path, data_dir),
        Some(Errno::ROFS) => "mount the file system read-write, or choose another directory".to_owned(),
        Some(Errno::NOSPC | Errno::DQUOT) => "free space on the disk, or choose another directory".to_owned(),
        Some(Errno::MFILE) => {
            "raise the process's open file limit (ulimit -n, or LimitNOFILE in systemd)".to_owned()
        }
        Some(Errno::NFILE) => "raise the system-wide open file limit (sysctl fs.file-max)".to_owned(),
        Some(Errno::IO) => {
            "the disk is failing: check the kernel log, replace the disk, and restore a copy".to_owned()
        }
        Some(Errno::NOLCK) => {
            "the file system does not support locks: keep the data on a local disk".to_owned()
        }
        Some(Errno::NOTDIR) => "a path component is a file: choose a directory".to_owned(),
        _ => "repair it, or choose another directory".to_owned(),
    };
    let text = error.to_string();
    let text = text.split(AT_PATH).next().unwrap_or_default().to_owned();
    StorageError::Unusable { path: path.to_owned(), error: text, cure: fix }
}

/// Returns the error number. Errors of temporary files are wrapped and have it in their text only.
pub fn errno(error: &io::Error) -> Option<Errno> {
    Errno::from_io_error(error).or_else(|| {
        let text = error.to_string();
        let number = text.split("(os error ").nth(1)?.split(')').next()?;
        Some(Errno::from_raw_os_error(number.parse().ok()?))
    })
}

/// Converts a RocksDB error that the operating system caused. Its text ends with the path and the `strerror` message.
pub fn file_error(text: &str) -> Option<StorageError> {
    let error = errno_in(text)?;
    let path = Path::new(text.trim_end().rsplit(": ").nth(1)?);
    path.is_absolute().then(|| unusable(path, &error.into()))
}

/// Returns the error number for the `strerror` message at the end of a RocksDB error.
pub fn errno_in(text: &str) -> Option<Errno> {
    const ERRORS: [Errno; 10] = [
        Errno::ACCESS,
        Errno::PERM,
        Errno::ROFS,
        Errno::NOSPC,
        Errno::DQUOT,
        Errno::MFILE,
        Errno::NFILE,
        Errno::NOMEM,
        Errno::NOLCK,
        Errno::IO,
    ];
    let message = text.trim_end().rsplit(": ").next()?;
    let has_message =
        |error: &Errno| io::Error::from(*error).to_string().starts_with(&format!("{message} ("));
    ERRORS.into_iter().find(has_message)
}

/// True for a read error of the file itself, as opposed to a transient shortage of descriptors or memory.
pub fn is_unreadable(error: &StorageError) -> bool {
    let StorageError::Read(text) = error else { return false };
    let is_named = |shortage: Errno| {
        io::Error::from(shortage).to_string().split(" (").next().is_some_and(|message| text.contains(message))
    };
    ![Errno::MFILE, Errno::NFILE, Errno::NOMEM].into_iter().any(is_named)
}

/// Returns the last error of a flush or compaction in RocksDB's info log, which is the only place that has it.
pub fn background_error(log: &Path) -> Option<String> {
    let bytes = fs::read(log).ok()?;
    let text = String::from_utf8_lossy(&bytes);
    let (_, error) = text.rsplit_once("Background IO error ")?;
    let (error, _) = error.split_once(", reason ")?;
    Some(error.trim_end().to_owned())
}

/// Advice for partitions whose eligible replicas do not return, without a full stop. `broker` is an address.
pub fn unclean_election(broker: &str) -> String {
    let command = crate::process::shell::ShellCommand::new("klamm leader-election")
        .option("--bootstrap-server", broker)
        .literal("--election-type unclean --all-topic-partitions");
    format!(
        "If those are gone for good, elect the longest remaining logs, which may lose acknowledged records: `{command}`. A \
         partition without another replica restarts empty once a new node has the id of its broker"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_error_names_its_remedy() {
        for (words, fix) in [
            ("Permission denied", "user"),
            ("Read-only file system", "read-write"),
            ("No space left on device", "free space"),
            ("Disk quota exceeded", "free space"),
            ("Too many open files", "ulimit"),
            ("Too many open files in system", "fs.file-max"),
            ("No locks available", "local disk"),
            ("Input/output error", "kernel log"),
        ] {
            let text = format!("IO error: While open a file for lock: /no/such/LOCK: {words}");
            let told = file_error(&text).map(|error| error.to_string()).unwrap_or_default();
            assert!(told.starts_with(&format!("/no/such/LOCK cannot be used ({words}")), "{told}");
            assert!(told.contains(fix), "{told}");
        }
        assert!(file_error("Corruption: block checksum mismatch: stored = 1, computed = 2").is_none());
        assert!(file_error("").is_none());
    }

    #[test]
    fn a_shortage_does_not_make_a_file_unreadable() {
        let read = |error: Errno| is_unreadable(&StorageError::Read(io::Error::from(error).to_string()));
        assert!(read(Errno::IO) && !read(Errno::MFILE) && !read(Errno::NOMEM));
        assert!(!is_unreadable(&StorageError::Read("IO error: 1.blob: Too many open files".to_owned())));
    }

    #[test]
    fn errors_of_temporary_files_have_a_number() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let missing = directory.path().join("missing");
        let error = tempfile::Builder::new().tempfile_in(missing).expect_err("the directory is missing");
        assert_eq!(errno(&error), Some(Errno::NOENT), "{error}");
    }
}
