//! JSON Schemas: canonical text, compatibility, and records.
//!
//! [`model`] reads a schema of any draft, with its dependencies, into one graph. [`compatibility`] compares two
//! graphs, and [`record`] applies one to records. No `$ref` is ever fetched.

mod compatibility;
mod decimal;
mod model;
mod pattern;
mod record;
#[cfg(test)]
mod tests;

use std::sync::{Arc, OnceLock};

use klamm_base::text::clipped;
use klamm_schema::json::{Dialect, Json};
use klamm_schema::limits::{DEPENDENCIES, SCHEMA_BYTES, TOTAL_BYTES};
use klamm_schema::{
    CompatibilityPolicy, Dependency, Incompatibility, RecordError, Schema, SchemaError, SchemaOrigin,
};

use crate::model::Model;
use crate::record::Validator;

/// A JSON Schema of draft 4, 6, 7 (the default), 2019-09 or 2020-12.
pub struct JsonSchema {
    canonical: String,
    /// Names and texts, for a model that is built on first use.
    dependencies: Arc<[(String, String)]>,
    /// Bytes of the texts that are not shared.
    text_bytes: usize,
    model: OnceLock<Result<Model, SchemaError>>,
    validator: OnceLock<Validator>,
}

impl JsonSchema {
    /// Fails if some records cannot be validated, because a part of the schema cannot be evaluated.
    pub fn check_enforceable(&self) -> Result<(), SchemaError> {
        Validator::new(self.model()?)
            .obstacle()
            .map_or(Ok(()), |cause| Err(SchemaError::Invalid(cause.clone())))
    }

    fn tree(&self) -> Result<Json, SchemaError> {
        Ok(Json::parse(&self.canonical, Dialect::JsonSchema)?)
    }

    fn model(&self) -> Result<&Model, SchemaError> {
        let load = || {
            let dependencies = self.dependencies.iter().map(|(name, text)| Dependency { name, text });
            Model::new(&self.tree()?, &dependencies.collect::<Vec<_>>(), SchemaOrigin::Stored)
        };
        self.model.get_or_init(load).as_ref().map_err(Clone::clone)
    }

    /// Parses and validates a record.
    fn check(&self, text: &str) -> Result<Json, RecordError> {
        let model =
            self.model().map_err(|error| record::error(format!("the schema cannot be used: {error}")))?;
        let validator = self.validator.get_or_init(|| Validator::new(model));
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
    fn parse(text: &str, dependencies: &[Dependency<'_>], origin: SchemaOrigin) -> Result<Self, SchemaError> {
        check_size(text, dependencies)?;
        let tree = Json::parse(text, Dialect::JsonSchema)?;
        let model = match origin {
            SchemaOrigin::New => OnceLock::from(Ok(Model::new(&tree, dependencies, origin)?)),
            // Confluent imports any JSON, so a stored schema has to be served even if it cannot be used.
            SchemaOrigin::Stored => OnceLock::new(),
        };
        let canonical = tree.to_text(Dialect::JsonSchema);
        Ok(Self {
            text_bytes: canonical.capacity() + dependencies.iter().map(|each| each.text.len()).sum::<usize>(),
            canonical,
            dependencies: dependencies
                .iter()
                .map(|each| (each.name.to_owned(), each.text.to_owned()))
                .collect(),
            model,
            validator: OnceLock::new(),
        })
    }

    /// Shares the texts. A model has only the subschemas that it uses.
    fn parse_sharing(text: &str, others: &[&Self]) -> Result<Self, SchemaError> {
        let dependencies = others.first().map(|other| Arc::clone(&other.dependencies)).unwrap_or_default();
        Ok(Self { dependencies, ..Self::parse(text, &[], SchemaOrigin::Stored)? })
    }

    fn memory(&self) -> usize {
        let model = self.model.get().and_then(|model| model.as_ref().ok());
        self.text_bytes
            + model.map_or(0, |model| model.memory)
            + self.validator.get().map_or(0, Validator::memory)
    }

    fn canonical(&self) -> &str {
        &self.canonical
    }

    fn normalized(&self) -> Result<String, SchemaError> {
        Ok(self.tree()?.to_sorted_text(Dialect::JsonSchema))
    }

    fn can_read(
        &self,
        writer: &Self,
        policy: CompatibilityPolicy,
    ) -> Result<Vec<Incompatibility>, SchemaError> {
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
    for character in clipped(text, CHARACTERS).chars() {
        if character.is_control() { out.extend(character.escape_default()) } else { out.push(character) }
    }
    out
}
