//! Defines when a directory is empty, for all code that fills one or looks for data in one.

use std::fs;
use std::io;
use std::path::Path;

use crate::types::SECRETS_DIRECTORY;

/// False for an entry that an empty directory may have: a hidden file such as `.gitkeep`, the file system's
/// `lost+found`, and the secrets, which are created before the data. So a file that marks data must not be hidden.
pub fn is_content(name: &str) -> bool {
    !name.starts_with('.') && name != "lost+found" && name != SECRETS_DIRECTORY
}

/// Returns the sorted names of the entries that are [content](is_content); none if the directory is missing.
pub fn content(directory: &Path) -> io::Result<Vec<String>> {
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };

    let mut names = Vec::new();
    for entry in entries {
        let name = entry?.file_name().to_string_lossy().into_owned();
        if is_content(&name) {
            names.push(name);
        }
    }
    names.sort_unstable();
    Ok(names)
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;

    #[test]
    fn only_visible_entries_are_content() {
        let directory = tempfile::tempdir().unwrap();
        assert!(content(&directory.path().join("missing")).unwrap().is_empty());

        for name in [".gitkeep", ".DS_Store", "lost+found", SECRETS_DIRECTORY, "b.txt", "a"] {
            fs::write(directory.path().join(name), "").unwrap();
        }
        assert_eq!(content(directory.path()).unwrap(), ["a", "b.txt"]);
    }
}
