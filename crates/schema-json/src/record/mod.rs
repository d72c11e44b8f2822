//! Validation of records, by `boon`.
//!
//! `boon` recurses and backtracks without a limit, and reads files for a `$ref`. So it never sees the user's text, but a
//! flat equivalent from [`document`], and only records that [`guard`] has found to be affordable.
//!
//! Bounds are compared as doubles. So is a `multipleOf`, unless it is 1, 2 or 5 in one of twelve decimal places.

mod document;
mod guard;
mod report;

use std::{panic, thread};

use boon::{Compiler, Draft, SchemaIndex, Schemas, SchemeUrlLoader};
use klamm_schema::json::Json;
use klamm_schema::limits::DEPTH;
use klamm_schema::{RecordError, SchemaError};
use serde_json::{Number, Value};

use self::document::{Document, Patterns};
use self::guard::Refusal;
use crate::excerpt;
use crate::model::Model;

/// Never fetched. `boon` trusts documents of this host, and so does not compile five metaschemas to check this one.
const LOCATION: &str = "https://json-schema.org/klamm";

/// Subschemas that are applied within each other: eight for each level of the deepest record.
pub const NESTING: usize = 8 * DEPTH;
/// As many of those as the caller's stack has room for.
const SHALLOW_NESTING: usize = 64;
/// Bytes of stack for each. `boon` needs 11 KiB in a debug build.
const FRAME_BYTES: usize = 24 << 10;

pub struct Validator {
    schemas: Schemas,
    root: SchemaIndex,
    patterns: Patterns,
}

impl Validator {
    pub fn new(model: &Model) -> Result<Self, SchemaError> {
        let Document { value, order, root, patterns } = Document::new(model)?;
        let failed = |error: boon::CompileError| SchemaError::Invalid(excerpt(&format!("{error:#}")));
        let mut compiler = Compiler::new();
        compiler.use_loader(Box::new(SchemeUrlLoader::new()));
        compiler.set_default_draft(Draft::V2020_12);
        compiler.enable_format_assertions();
        document::formats().for_each(|format| compiler.register_format(format));
        compiler.add_resource(LOCATION, value).map_err(failed)?;
        let mut schemas = Schemas::new();
        let mut compile =
            |pointer: &str| compiler.compile(&format!("{LOCATION}#{pointer}"), &mut schemas).map_err(failed);
        for pointer in order {
            compile(&pointer)?;
        }
        let root = compile(&root)?;
        Ok(Self { schemas, root, patterns })
    }

    /// Memory of the compiled patterns. `boon` has a copy of each.
    pub fn pattern_bytes(&self) -> usize {
        self.patterns.values().flatten().map(|pattern| 2 * pattern.regex.memory_usage()).sum()
    }

    /// `bytes` is the length of the record's text.
    pub fn check(&self, model: &Model, record: &Json, bytes: usize) -> Result<(), RecordError> {
        let value = to_value(record);
        let within = |nesting| {
            guard::check(model, &self.patterns, &value, bytes, nesting)?;
            let result = self.schemas.validate(&value, self.root);
            result.map_err(|error| Refusal {
                error: report::describe(&error, &self.patterns),
                is_too_deep: false,
            })
        };
        let result = match within(SHALLOW_NESTING) {
            // A rare case, which can afford a stack of its own.
            Err(Refusal { is_too_deep: true, .. }) => thread::scope(|scope| {
                let builder =
                    thread::Builder::new().name("json-schema".to_owned()).stack_size(NESTING * FRAME_BYTES);
                let thread = builder.spawn_scoped(scope, || within(NESTING));
                let thread = thread
                    .map_err(|cause| error(format!("cannot be validated without a thread: {cause}")))?;
                Ok(thread.join().unwrap_or_else(|cause| panic::resume_unwind(cause)))
            })?,
            result => result,
        };
        result.map_err(|refusal| refusal.error)
    }
}

/// An error about the whole record.
pub fn error(description: String) -> RecordError {
    RecordError { path: "$".to_owned(), description }
}

fn to_value(json: &Json) -> Value {
    match json {
        Json::Null => Value::Null,
        Json::Bool(value) => Value::Bool(*value),
        Json::Number(number) => {
            let exact = number
                .as_i64()
                .map(Value::from)
                .or_else(|| number.literal().parse::<u64>().ok().map(Value::from));
            exact.unwrap_or_else(|| float(number.as_f64()))
        }
        Json::String(text) => Value::String(text.clone()),
        Json::Array(items) => items.iter().map(to_value).collect(),
        Json::Object(object) => object.iter().map(|(key, member)| (key, to_value(member))).collect(),
    }
}

/// The nearest finite number, without a fraction if it has none, so that equal numbers are equal values.
fn float(number: f64) -> Value {
    let integer =
        (number.fract() == 0.0).then(|| Number::from_i128(number.to_string().parse().ok()?)).flatten();
    integer.or_else(|| Number::from_f64(number.clamp(f64::MIN, f64::MAX))).map_or(Value::Null, Value::Number)
}
