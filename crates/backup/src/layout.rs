//! The files of a data directory that a backup has.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use klamm_base::directory::content;
use klamm_base::process::private;
use klamm_config::meta_properties;

pub(crate) const STORE: &str = "store";
pub(crate) const SNAPSHOTS: &str = "__cluster_metadata-0";
pub(crate) const LAST_COMMIT: &str = "last-commit";
pub(crate) const DYNAMIC_TLS: &str = "dynamic-tls.json";
/// Files that a node may have beside its store.
pub(crate) const OPTIONAL: [&str; 2] = [DYNAMIC_TLS, "imported-directories"];
/// Marks a directory that was restored as the only voter, until its first start.
pub(crate) const SINGLE_VOTER: &str = "restored-as-single-voter";
/// Ages of the restored records, until the first start.
pub(crate) const AGES: &str = "restored-ages.json";
/// All entries of a restored directory but `meta.properties`.
pub(crate) const ENTRIES: [&str; 7] =
    [STORE, SNAPSHOTS, LAST_COMMIT, OPTIONAL[0], OPTIONAL[1], SINGLE_VOTER, AGES];

/// True for a file name without special characters.
pub(crate) fn is_plain(name: &str) -> bool {
    name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-.".contains(&byte))
}

/// True for the path of such a file. It cannot lead out of its directory.
pub(crate) fn is_valid(path: &str) -> bool {
    match path.split_once('/') {
        Some((directory, name)) => [STORE, SNAPSHOTS].contains(&directory) && is_plain(name),
        None => [meta_properties::FILE, LAST_COMMIT].contains(&path) || OPTIONAL.contains(&path),
    }
}

/// True for a file that RocksDB never changes.
pub(crate) fn is_immutable(path: &str) -> bool {
    Path::new(path).extension().is_some_and(|extension| extension == "sst" || extension == "blob")
}

/// Creates a private directory for such files.
pub(crate) fn create(directory: &Path) -> io::Result<()> {
    private::create_directory(directory)?;
    [STORE, SNAPSHOTS].iter().try_for_each(|name| private::create_directory(&directory.join(name)))
}

/// Fsyncs the directories of [`create`].
pub(crate) fn sync(directory: &Path) -> io::Result<()> {
    [STORE, SNAPSHOTS, "."].iter().try_for_each(|name| File::open(directory.join(name))?.sync_all())
}

/// Paths of everything in a directory of [`create`].
pub(crate) fn paths(directory: &Path) -> io::Result<Vec<String>> {
    let mut paths = Vec::new();
    for name in content(directory)? {
        if [STORE, SNAPSHOTS].contains(&name.as_str()) {
            paths.extend(content(&directory.join(&name))?.iter().map(|file| format!("{name}/{file}")));
        } else {
            paths.push(name);
        }
    }
    Ok(paths)
}

/// Removes a file or a directory, if it exists.
pub(crate) fn remove(path: &Path) -> io::Result<()> {
    match fs::symlink_metadata(path) {
        Ok(metadata) if metadata.is_dir() => fs::remove_dir_all(path),
        Ok(_) => fs::remove_file(path),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
    }
}
