//! What a consumer with the newest schema finds in an older record: renamed fields, and the defaults of added ones.

use std::collections::HashMap;

use super::Shape;
use crate::json::{Dialect, Json};

/// The additions to the records of one schema. Nothing is removed, so the names that were written keep working.
#[derive(Clone, Debug)]
pub struct Evolution(Change);

#[derive(Clone, Debug)]
enum Change {
    /// Of each value of an array or a map.
    Items(Box<Self>),
    Fields(Vec<(String, Source)>),
}

#[derive(Clone, Debug)]
enum Source {
    Default(Json),
    Written { name: String, change: Option<Change> },
}

impl Evolution {
    /// `None` if the writer's records lack nothing.
    pub fn between(writer: &Shape, newest: &Shape) -> Option<Self> {
        Change::between(writer, &writer.clone().merge(newest.clone())).map(Self)
    }

    /// Completes a record in the plain notation. `None` if that is no JSON.
    pub fn apply(&self, json: &str) -> Option<String> {
        Some(self.0.apply(&Json::parse(json, Dialect::Standard).ok()?).to_text(Dialect::Standard))
    }
}

impl Change {
    fn between(writer: &Shape, reader: &Shape) -> Option<Self> {
        match (writer.non_null(), reader.non_null()) {
            (Shape::Array(old), Shape::Array(new)) | (Shape::Map(old), Shape::Map(new)) => {
                Some(Self::Items(Self::between(old, new)?.into()))
            }
            (Shape::Record(old), Shape::Record(new)) => {
                let written: HashMap<_, _> = old.fields.iter().map(|field| (&field.name, field)).collect();
                let fields = new.fields.iter().filter_map(|field| {
                    let Some(old) =
                        [&field.name].into_iter().chain(&field.aliases).find_map(|name| written.get(name))
                    else {
                        let default = Json::parse(field.default.as_ref()?, Dialect::Standard).ok()?;
                        // A missing field already reads as null.
                        return (default != Json::Null)
                            .then(|| (field.name.clone(), Source::Default(default)));
                    };
                    let change = Self::between(&old.shape, &field.shape);
                    (old.name != field.name || change.is_some())
                        .then(|| (field.name.clone(), Source::Written { name: old.name.clone(), change }))
                });
                Some(fields.collect::<Vec<_>>()).filter(|fields| !fields.is_empty()).map(Self::Fields)
            }
            _ => None,
        }
    }

    fn apply(&self, value: &Json) -> Json {
        match (self, value) {
            (Self::Items(change), Json::Array(items)) => {
                Json::Array(items.iter().map(|item| change.apply(item)).collect())
            }
            (Self::Items(change), Json::Object(map)) => {
                Json::Object(map.iter().map(|(key, item)| (key.to_owned(), change.apply(item))).collect())
            }
            (Self::Fields(fields), Json::Object(record)) => {
                let changed = fields.iter().filter_map(|(field, source)| {
                    let value = match source {
                        Source::Default(value) => value.clone(),
                        Source::Written { name, change: None } => record.get(name)?.clone(),
                        Source::Written { name, change: Some(change) } => change.apply(record.get(name)?),
                    };
                    Some((field.clone(), value))
                });
                // Of two members with one name, the later one counts.
                Json::Object(
                    record
                        .iter()
                        .map(|(name, value)| (name.to_owned(), value.clone()))
                        .chain(changed)
                        .collect(),
                )
            }
            _ => value.clone(),
        }
    }
}
