//! Directories and files that only their owner can read: data holds records, credentials and dynamic passwords.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::Path;

use crate::platform;

pub(crate) const DIRECTORY_MODE: u32 = 0o700;
const FILE_MODE: u32 = 0o600;

/// Creates a private directory. One that exists, such as a mounted volume, keeps its mode, and missing parents get
/// the usual one.
pub fn create_directory(path: &Path) -> io::Result<()> {
    if let Some(parent) = path.parent() {
        fs::create_dir_all(parent)?;
    }
    platform::directory_builder(DIRECTORY_MODE).recursive(true).create(path)
}

/// Creates a private file, or truncates one that exists.
pub fn create_file(path: &Path) -> io::Result<File> {
    platform::file_options(FILE_MODE).write(true).create(true).truncate(true).open(path)
}

/// Creates a private file that must not exist.
pub fn create_new_file(path: &Path) -> io::Result<File> {
    platform::file_options(FILE_MODE).write(true).create_new(true).open(path)
}

/// Replaces a file by a private one, atomically and durably. Callers must not write one path concurrently.
pub fn replace_file(path: &Path, contents: &[u8]) -> io::Result<()> {
    replace_file_with_mode(path, contents, FILE_MODE)
}

/// Like [`replace_file`], for a file that others may need to read, such as a certificate.
pub fn replace_file_with_mode(path: &Path, contents: &[u8], mode: u32) -> io::Result<()> {
    let beside = path.with_extension("new");
    match fs::remove_file(&beside) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let mut file = platform::file_options(mode).write(true).create_new(true).open(&beside)?;
    file.write_all(contents)?;
    file.sync_all()?;
    fs::rename(beside, path)?;
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    File::open(parent.unwrap_or(Path::new(".")))?.sync_all()
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    fn mode(path: &Path) -> u32 {
        fs::metadata(path).unwrap().permissions().mode() & 0o777
    }

    #[test]
    fn new_entries_are_private_and_existing_directories_keep_their_mode() {
        let volume = tempfile::tempdir().unwrap();
        fs::set_permissions(volume.path(), fs::Permissions::from_mode(0o775)).unwrap();
        create_directory(volume.path()).unwrap();
        let data = volume.path().join("a/data");
        create_directory(&data).unwrap();
        let file = data.join("file");
        fs::write(&file, "old").unwrap();
        fs::write(data.join("file.new"), "left by a crash").unwrap();
        replace_file(&file, b"new").unwrap();
        assert_eq!([mode(volume.path()), mode(&data), mode(&file)], [0o775, 0o700, 0o600]);
        assert_eq!(fs::read(&file).unwrap(), b"new");
    }
}
