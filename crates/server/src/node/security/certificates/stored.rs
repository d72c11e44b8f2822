//! Copy of a node's dynamic TLS keys in its data directory.
//!
//! A starting node has no committed metadata before it has reached a leader, and needs TLS to reach one. With the keys of
//! its file it would accept a withdrawn CA until then, or present a certificate that the others no longer accept.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use serde::{Deserialize, Serialize};

use klamm_base::process::private;
use klamm_base::types::Offset;
use klamm_config::ConfigError;

const FILE: &str = "dynamic-tls.json";

#[derive(Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StoredTls {
    /// Offset of the metadata from which the values come. Older metadata must not replace them.
    pub(super) offset: Offset,
    pub(super) values: BTreeMap<String, String>,
    /// TLS listeners of the last start, with whether they had SASL.
    #[serde(default)]
    pub(super) listeners: BTreeMap<String, bool>,
}

impl StoredTls {
    /// Reads the copy. A node whose keys were never changed has none.
    ///
    /// # Errors
    /// A file that cannot be read.
    pub(super) fn read(directory: &Path) -> Result<Self, ConfigError> {
        let path = directory.join(FILE);
        let read = match fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Self::default()),
            Err(error) => Err(error.to_string()),
            // The parser's message could quote a password.
            Ok(bytes) => serde_json::from_slice(&bytes).map_err(|_| "the file is corrupt".to_owned()),
        };
        read.map_err(|reason| {
            let fix = "delete it to use the TLS keys of the configuration file until the metadata is loaded";
            ConfigError(format!("cannot read {}: {reason}: {fix}", path.display()))
        })
    }

    /// Replaces the copy atomically. Only its owner can read it, as it may contain passwords and keys.
    ///
    /// # Errors
    /// A directory that cannot be written.
    pub(super) fn write(&self, directory: &Path) -> io::Result<()> {
        private::replace_file(&directory.join(FILE), &serde_json::to_vec(self)?)
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn the_copy_is_private_and_never_silently_lost() {
        let directory = tempfile::tempdir().expect("a directory");
        let (directory, path) = (directory.path(), directory.path().join(FILE));
        assert!(StoredTls::read(directory).is_ok_and(|read| read == StoredTls::default()));
        let values = [("a".to_owned(), "b\n\"c".to_owned())].into();
        let stored = StoredTls { offset: 7, values, listeners: [("A".to_owned(), true)].into() };
        stored.write(directory).expect("a written file");
        assert!(StoredTls::read(directory).is_ok_and(|read| read == stored));
        assert_eq!(fs::metadata(&path).expect("a file").permissions().mode() & 0o077, 0);
        fs::write(&path, r#"[7,{"a":"b"}]"#).expect("a copy without listeners");
        assert!(StoredTls::read(directory).is_ok_and(|read| read.offset == 7 && read.values["a"] == "b"));
        fs::write(&path, "[7,").expect("a written file");
        assert!(
            StoredTls::read(directory).is_err_and(|error| error.0.contains("the file is corrupt: delete it"))
        );
    }
}
