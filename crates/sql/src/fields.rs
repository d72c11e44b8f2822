//! The fields of a topic's values as columns, which SQLite computes from `value` when it needs them.

use std::collections::BTreeSet;

use rusqlite::Connection;
use serde::{Deserialize, Serialize};

use crate::columns::{Column, JSON_TYPE};
use crate::database::{LATEST, MAIN, quoted, string};
use crate::describe::Described;
use crate::error::Error;
use crate::plan::Source;
use crate::rewrite::{Origin, Term, Type};
use klamm_schema::value::connect::Envelope;
use klamm_schema::value::{Field, Shape};

/// Names that SQLite knows in every table, and that a field could have too.
const ROW_IDS: [&str; 2] = ["rowid", "oid"];
/// Fields that a message lists.
const LISTED_MAX: usize = 30;

/// The types of a topic's records, over all their schemas.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub(crate) struct Shapes {
    pub key: Shape,
    pub value: Shape,
    /// The names in one value, which may have no schema.
    pub members: Vec<String>,
    /// Fields and enum constants whose meaning depends on the schema version.
    pub differing: BTreeSet<String>,
    /// For keys and for values, true if some are Connect envelopes and others are objects without one.
    pub is_partly_enveloped: [bool; 2],
}

/// A topic's table.
#[derive(Default)]
pub(crate) struct Topic {
    pub source: Source,
    pub declared: Vec<Column>,
    pub shapes: Shapes,
    /// The fields that are columns; `None` if the statement has needed none.
    pub named: Option<Vec<String>>,
    /// Why no fields were found.
    pub problem: Option<String>,
    /// Owns the types of values that may come from several topics.
    pub merged_shapes: typed_arena::Arena<Shape>,
}

/// True if the lowercase statement has the name, other than within a word or as a string.
pub(crate) fn mentions(sql: &str, name: &str) -> bool {
    let is_of_word = |character: char| character.is_alphanumeric() || matches!(character, '_' | '\'');
    let mut places = sql.match_indices(name).filter(|_| !name.is_empty());
    places.any(|(at, _)| !sql[..at].ends_with(is_of_word) && !sql[at + name.len()..].starts_with(is_of_word))
}

/// Columns ignore case, and a path may have `orderId` for `order_id`.
fn comparable(name: &str) -> String {
    name.to_lowercase().replace('_', "")
}

/// Goes by the statement's words, as a name can reach a value through any function or subquery.
pub(crate) fn named_in<'n>(
    sql: &str,
    names: &'n BTreeSet<String>,
) -> impl Iterator<Item = &'n String> + use<'n> {
    let words: BTreeSet<_> =
        sql.split(|one: char| !one.is_alphanumeric() && one != '_').map(comparable).collect();
    names.iter().filter(move |name| words.contains(&comparable(name)))
}

fn is_reserved(name: &str) -> bool {
    name == ROW_IDS[0] || Column::ALL.iter().any(|column| column.name() == name)
}

impl Topic {
    /// The path of the record that has the fields, and those.
    fn fields(&self) -> (&'static str, &[Field]) {
        let value = &self.shapes.value;
        Envelope::payload_in(value).map_or(("$", value.fields()), |payload| ("$.payload", payload.fields()))
    }

    /// Chooses the fields that the lowercase statement may mean. SQLite could not tell two apart by their case.
    pub fn name_fields(&mut self, sql: &str, described: Described) {
        (self.shapes.value, self.problem) = (described.fields, described.problem);
        // USING also takes a name in single quotes.
        let lists = sql
            .split("using")
            .skip(1)
            .filter_map(|rest| rest.trim_start().strip_prefix('(')?.split(')').next());
        let sql = format!("{sql} {}", Vec::from_iter(lists).join(" ").replace('\'', " "));
        let all = self.fields().1.iter().map(|field| &field.name);
        let used: Vec<_> = all
            .filter(|name| {
                Some(name.to_ascii_lowercase())
                    .is_some_and(|name| !is_reserved(&name) && mentions(&sql, &name))
            })
            .collect();
        let is_unique =
            |name: &&String| used.iter().filter(|other| other.eq_ignore_ascii_case(name)).count() == 1;
        self.named = Some(used.iter().copied().filter(is_unique).cloned().collect());
    }

    /// True if the value has a field of this name, but the name means something else.
    pub fn hides(&self, name: &str) -> bool {
        let is_taken = is_reserved(name) || ROW_IDS.contains(&name) && self.named.is_none();
        let mut names = self.fields().1.iter().map(|field| &field.name).chain(&self.shapes.members);
        is_taken && names.any(|field| field.eq_ignore_ascii_case(name))
    }

    pub fn version_warnings(&self, sql: &str) -> Vec<String> {
        let advice = if self.named.is_some() {
            "check older records, which value_text has as they were written"
        } else {
            "value has each record as it was written. Fields as columns follow the newest schema"
        };
        let named =
            named_in(sql, &self.shapes.differing).filter(|_| self.source.columns.contains(&Column::Value));
        let has_columns = self.named.as_ref().is_some_and(|named| !named.is_empty());
        let bare = (has_columns && self.shapes.is_partly_enveloped[1]).then(|| {
            "fields as columns are NULL in the values that are no Connect envelopes: value->>'NAME' reads all".to_owned()
        });
        named.map(|name| format!("'{name}' differs between schema versions: {advice}")).chain(bare).collect()
    }

    /// A sentence for a user who has named an unknown column.
    pub fn advice(&self) -> String {
        let (topic, fields) = (&self.source.topic, self.fields().1);
        let mut names: Vec<_> = fields.iter().take(LISTED_MAX).map(|field| field.name.as_str()).collect();
        names.extend((fields.len() > LISTED_MAX).then_some("…"));
        if let Some(problem) = &self.problem {
            format!("A value of {topic} was not decoded, as {problem}")
        } else if names.is_empty() {
            format!("No fields were found in {topic}")
        } else {
            format!("The fields of {topic} are {}", names.join(", "))
        }
    }

    fn field(&self, name: &str) -> Term<'_> {
        let (root, fields) = self.fields();
        let path = string(&format!("{root}.{}", serde_json::Value::from(name)));
        let shape = fields.iter().find(|field| field.name == name).map_or(&Shape::Any, |field| &field.shape);
        let term = Term::new("value".to_owned(), Type::Unknown).extract(&path, shape, false);
        // JSON has 5 for 5.0, which would divide as an integer.
        if *shape.non_null() == Shape::Float { term.wrap("klamm_float(", ")", Type::Number) } else { term }
    }

    /// The lowercase names and the types of all columns, in their order.
    pub fn columns<'a>(&'a self, topic: usize, schema: &'static str) -> Vec<(String, Term<'a>)> {
        let declared = self.declared.iter().map(|column| {
            (
                column.name(),
                match column {
                    Column::Partition | Column::Offset => Type::Number,
                    Column::Timestamp => Type::MILLISECONDS,
                    Column::Key => Type::Key(&self.shapes.key),
                    Column::Value => Type::Json(&self.shapes.value),
                    Column::Headers => Type::Json(&Shape::Any),
                    Column::ValueText => Type::Key(&self.shapes.value),
                    Column::RawKey | Column::RawValue => Type::Blob,
                },
            )
        });
        let fields = self.named.iter().flatten().map(|name| (name.as_str(), self.field(name)));
        let column = |(name, Term { kind, constants, .. }): (&str, Term<'a>)| {
            let origin = Some(Origin { topic, schema, sql: quoted(name) });
            (name.to_ascii_lowercase(), Term { origin, constants, ..Term::new(quoted(name), kind) })
        };
        declared
            .map(|(name, kind)| (name, Term::new(String::new(), kind)))
            .chain(fields)
            .map(column)
            .collect()
    }

    fn alter(&self, database: &Connection, change: impl Fn(&str) -> String) -> Result<(), Error> {
        for schema in [MAIN].into_iter().chain(self.source.has_latest.then_some(LATEST)) {
            for name in self.named.iter().flatten() {
                database.execute_batch(&format!(
                    "ALTER TABLE {schema}.{} {}",
                    quoted(&self.source.topic),
                    change(name)
                ))?;
            }
        }
        Ok(())
    }

    pub fn add_fields(&self, database: &Connection) -> Result<(), Error> {
        self.alter(database, |name| {
            let Term { sql, kind, .. } = self.field(name);
            format!(
                "ADD COLUMN {} {} AS ({sql})",
                quoted(name),
                if kind.is_structure() { JSON_TYPE } else { "" }
            )
        })
    }

    /// Their types are final only after all records have been read.
    pub fn drop_fields(&self, database: &Connection) -> Result<(), Error> {
        self.alter(database, |name| format!("DROP COLUMN {}", quoted(name)))
    }
}
