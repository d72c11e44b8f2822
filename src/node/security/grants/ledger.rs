//! File in the data directory that lists the credentials and ACLs that this node created for its options.
//!
//! Metadata records do not say who wrote them. The file identifies a credential by its salt and an ACL by its id, so
//! that one which an administrator has replaced is not mistaken for it. Without the file nothing is removed.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::{fs, io};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use serde_json::{Value, json};
use uuid::Uuid;

use klamm_base::process::private;
use klamm_config::ConfigError;

pub(crate) const FILE: &str = "granted.json";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Ledger {
    /// Salts by user and mechanism.
    pub(super) credentials: BTreeMap<(String, i8), Bytes>,
    pub(super) acls: BTreeSet<Uuid>,
}

impl Ledger {
    pub(super) fn read(directory: &Path) -> Result<Self, ConfigError> {
        let path = directory.join(FILE);
        let ledger = match fs::read(&path) {
            Ok(bytes) => Self::parse(&bytes).ok_or_else(|| "the file is corrupt".to_owned()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Self::default()),
            Err(error) => Err(error.to_string()),
        };
        ledger.map_err(|problem| {
            ConfigError(format!(
                "cannot read {}: {problem}. Remove it to start; users and ACLs that were stored so far then stay \
                 until kafka-configs and kafka-acls remove them",
                path.display()
            ))
        })
    }

    fn parse(bytes: &[u8]) -> Option<Self> {
        let value: Value = serde_json::from_slice(bytes).ok()?;
        let credential = |entry: &Value| {
            let key = (entry["user"].as_str()?.to_owned(), i8::try_from(entry["mechanism"].as_i64()?).ok()?);
            Some((key, Bytes::from(BASE64_STANDARD.decode(entry["salt"].as_str()?).ok()?)))
        };
        let id = |id: &Value| Uuid::parse_str(id.as_str()?).ok();
        Some(Self {
            credentials: value["credentials"].as_array()?.iter().map(credential).collect::<Option<_>>()?,
            acls: value["acls"].as_array()?.iter().map(id).collect::<Option<_>>()?,
        })
    }

    pub(super) fn write(&self, directory: &Path) -> Result<(), ConfigError> {
        let credentials = self.credentials.iter().map(|((user, mechanism), salt)| {
            json!({ "user": user, "mechanism": mechanism, "salt": BASE64_STANDARD.encode(salt) })
        });
        let acls: Vec<String> = self.acls.iter().map(Uuid::to_string).collect();
        let value = json!({ "credentials": credentials.collect::<Vec<_>>(), "acls": acls });
        let path = directory.join(FILE);
        private::replace_file(&path, format!("{value:#}\n").as_bytes())
            .map_err(|error| ConfigError(format!("cannot write {}: {error}", path.display())))
    }
}
