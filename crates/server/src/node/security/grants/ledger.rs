//! File in which commit f31961a7 listed the credentials and ACLs that a node created for its options. A start turns it
//! into [`Claims`], and removes it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::{fs, io};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use serde_json::Value;
use uuid::Uuid;

use klamm_config::ConfigError;
use klamm_metadata::Image;
use klamm_metadata::granted::claims::{Claims, Item};

const FILE: &str = "granted.json";

#[derive(Default)]
pub(super) struct Ledger {
    /// Salts by user and mechanism.
    credentials: BTreeMap<(String, i8), Bytes>,
    acls: BTreeSet<Uuid>,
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

    pub(super) fn add_to(&self, claims: &mut Claims, image: &Image) {
        for ((user, mechanism), salt) in &self.credentials {
            claims.claim(Item::credential(user, *mechanism), Some(salt));
        }
        for (id, acl) in image.security.acls_with_ids().filter(|(id, _)| self.acls.contains(id)) {
            claims.claim(Item::acl(acl), Some(id.as_bytes()));
        }
    }

    pub(super) fn remove(directory: &Path) {
        // A file that stays is read again, which is harmless.
        let _ = fs::remove_file(directory.join(FILE));
    }
}
