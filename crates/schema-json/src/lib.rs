//! JSON Schemas: canonical text, compatibility, and records.
//!
//! [`model`] reads a schema of any draft, with its dependencies, into one graph. [`compatibility`] compares two
//! graphs, and [`record`] compiles one for `boon`. No `$ref` is ever fetched.

mod compatibility;
mod decimal;
mod model;
mod pattern;
mod record;
#[cfg(test)]
mod tests;

use std::sync::OnceLock;

use klamm_schema::json::{Dialect, Json};
use klamm_schema::limits::{DEPENDENCIES, SCHEMA_BYTES, TOTAL_BYTES};
use klamm_schema::{Dependency, Incompatibility, Origin, Policy, RecordError, Schema, SchemaError};

use crate::model::Model;
use crate::record::Validator;

/// A JSON Schema of draft 4, 6, 7 (the default), 2019-09 or 2020-12.
pub struct JsonSchema {
    canonical: String,
    /// Names and texts, for a model that is built on first use.
    dependencies: Vec<(String, String)>,
    model: OnceLock<Result<Model, SchemaError>>,
    validator: OnceLock<Result<Validator, SchemaError>>,
}

impl JsonSchema {
    /// Memory of the compiled patterns, which can be thousands of times that of the text. `None` until the first record
    /// is checked.
    pub fn pattern_bytes(&self) -> Option<usize> {
        self.validator.get().map(|validator| validator.as_ref().map_or(0, Validator::pattern_bytes))
    }

    fn tree(&self) -> Result<Json, SchemaError> {
        Ok(Json::parse(&self.canonical, Dialect::JsonSchema)?)
    }

    fn model(&self) -> Result<&Model, SchemaError> {
        let load = || {
            let dependencies = self.dependencies.iter().map(|(name, text)| Dependency { name, text });
            Model::new(&self.tree()?, &dependencies.collect::<Vec<_>>(), Origin::Stored)
        };
        self.model.get_or_init(load).as_ref().map_err(Clone::clone)
    }

    /// Parses and validates a record.
    fn check(&self, text: &str) -> Result<Json, RecordError> {
        let unusable = |error: &SchemaError| record::error(format!("the schema cannot be used: {error}"));
        let model = self.model().map_err(|error| unusable(&error))?;
        let validator = self.validator.get_or_init(|| Validator::new(model)).as_ref().map_err(unusable)?;
        let record = Json::parse(text, Dialect::Standard);
        let record = record.map_err(|error| record::error(format!("the record is {error}")))?;
        validator.check(model, &record, text.len())?;
        Ok(record)
    }

    fn check_payload(&self, payload: &[u8]) -> Result<Json, RecordError> {
        let text = str::from_utf8(payload);
        let text = text.map_err(|error| record::error(format!("the record is not UTF-8 text: {error}")))?;
        // Jackson skips a byte order mark in bytes, though not in a string.
        self.check(text.strip_prefix('\u{feff}').unwrap_or(text))
    }
}

impl Schema for JsonSchema {
    fn parse(text: &str, dependencies: &[Dependency<'_>], origin: Origin) -> Result<Self, SchemaError> {
        check_size(text, dependencies)?;
        let tree = Json::parse(text, Dialect::JsonSchema)?;
        let (model, dependencies) = match origin {
            Origin::New => (OnceLock::from(Ok(Model::new(&tree, dependencies, origin)?)), Vec::new()),
            // Confluent imports any JSON, so a stored schema has to be served even if it cannot be used.
            Origin::Stored => {
                let owned = dependencies.iter().map(|each| (each.name.to_owned(), each.text.to_owned()));
                (OnceLock::new(), owned.collect())
            }
        };
        Ok(Self {
            canonical: tree.to_text(Dialect::JsonSchema),
            dependencies,
            model,
            validator: OnceLock::new(),
        })
    }

    fn canonical(&self) -> &str {
        &self.canonical
    }

    fn normalized(&self) -> Result<String, SchemaError> {
        Ok(self.tree()?.to_sorted_text(Dialect::JsonSchema))
    }

    fn can_read(&self, writer: &Self, policy: Policy) -> Result<Vec<Incompatibility>, SchemaError> {
        compatibility::check(writer.model()?, self.model()?, policy)
    }

    fn validate(&self, payload: &[u8]) -> Result<(), RecordError> {
        self.check_payload(payload).map(drop)
    }

    fn decode(&self, payload: &[u8]) -> Result<String, RecordError> {
        Ok(self.check_payload(payload)?.to_text(Dialect::JsonSchema))
    }

    fn encode(&self, json: &str) -> Result<Vec<u8>, RecordError> {
        Ok(self.check(json)?.to_text(Dialect::JsonSchema).into_bytes())
    }
}

fn check_size(text: &str, dependencies: &[Dependency<'_>]) -> Result<(), SchemaError> {
    let total = text.len() + dependencies.iter().map(|dependency| dependency.text.len()).sum::<usize>();
    let excess = if text.len() > SCHEMA_BYTES {
        format!("more than {SCHEMA_BYTES} bytes; split it with references")
    } else if dependencies.len() > DEPENDENCIES {
        format!("more than {DEPENDENCIES} direct and indirect references; merge some")
    } else if total > TOTAL_BYTES {
        format!("more than {TOTAL_BYTES} bytes with its references; remove some")
    } else {
        return Ok(());
    };
    Err(SchemaError::TooLarge(format!("the schema has {excess}")))
}

/// User text for a message: of bounded length, and on one line.
fn excerpt(text: &str) -> String {
    const CHARACTERS: usize = 200;
    let mut out = String::new();
    let mut characters = text.chars();
    for character in characters.by_ref().take(CHARACTERS) {
        if character.is_control() { out.extend(character.escape_default()) } else { out.push(character) }
    }
    if characters.next().is_some() {
        out.push('…');
    }
    out
}
