//! The definition behind an id: a schema's text, references, metadata and rules.

use md5::{Digest, Md5};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::contract::{Metadata, RuleSet};
use crate::json::scalar;

pub const AVRO: &str = "AVRO";
pub const JSON: &str = "JSON";
pub const PROTOBUF: &str = "PROTOBUF";

/// The version number that stands for a subject's latest version.
pub const LATEST: i32 = -1;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct Reference {
    #[serde(deserialize_with = "scalar")]
    pub name: String,
    /// Without a context, it is in that of the referring subject.
    #[serde(deserialize_with = "scalar")]
    pub subject: String,
    #[serde(deserialize_with = "scalar")]
    pub version: i32,
}

/// The fields are in the order that records and responses have them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Definition {
    /// A string, because a registry with plug-ins may have stored other types.
    pub schema_type: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub references: Vec<Reference>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Metadata>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rule_set: Option<RuleSet>,
    #[serde(rename = "schema")]
    pub text: String,
}

impl Definition {
    /// Confluent's GUID: an MD5 digest without separators, and without the type.
    pub fn guid(&self) -> Uuid {
        let mut md5 = Md5::new_with_prefix(&self.text);
        for reference in &self.references {
            md5.update(&reference.name);
            md5.update(&reference.subject);
            md5.update(reference.version.to_be_bytes());
        }
        if let Some(metadata) = &self.metadata {
            md5.update([1]);
            metadata.hash_into(&mut md5);
        }
        if let Some(rule_set) = &self.rule_set {
            md5.update([1]);
            rule_set.hash_into(&mut md5);
        }
        Uuid::from_bytes(md5.finalize().into())
    }

    /// The GUID that klamm 0.1.0 showed for an imported schema with `enableAt`, if it is one. Records may carry it.
    pub fn former_guid(&self) -> Option<Uuid> {
        let rule_set = Some(self.rule_set.as_ref()?.without_enable_at()?);
        Some(Self { rule_set, ..self.clone() }.guid())
    }

    /// Whether the text may have Confluent's tags.
    pub fn has_inline_tags(&self) -> bool {
        let has = |word| self.text.contains(word);
        has("\"confluent:tags\"") || (has("_meta)") && (has(" tags: ") || has(").tags ")))
    }

    pub fn property(&self, name: &str) -> Option<&str> {
        self.metadata.as_ref()?.property(name)
    }
}
