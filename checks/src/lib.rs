//! Checks that read the repository's sources, and so need no RocksDB: its structure and style.
//!
//! The checks that need the command line are in `src/docs` of the root package, and use the helpers here.

#[cfg(test)]
mod manifests;
#[cfg(test)]
mod style;
#[cfg(test)]
mod tidy;

use std::fs;
use std::path::{Path, PathBuf};

/// Variable that makes the tests write the generated tables instead of comparing them.
pub const UPDATE: &str = "KLAMM_UPDATE_DOCS";

/// Root directory of the repository.
pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("a package of the workspace").to_owned()
}

/// Reads a file of the repository.
pub fn read(path: impl AsRef<Path>) -> String {
    let path = root().join(path);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}
