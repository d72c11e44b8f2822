//! Encodes a record that is given as JSON.
//!
//! Avro Java drops some unknown fields, and replaces characters that are no bytes. Here both are errors.

use std::collections::BTreeSet;

use klamm_base::varint;
use klamm_schema::json::{Json, Number, Object};
use klamm_schema::limits::COMPARISON_STEPS;
use klamm_schema::value::{Notation, decimal};
use uuid::Uuid;

use super::logical::Logical;
use crate::fault::{AvroFault, Result, listed, quoted};
use crate::model::{AvroRecord, Id, NamedBody, Primitive, TypeKind, Types};

/// Doubles hold all integers below this magnitude.
const EXACT_INTEGERS: f64 = (1_u64 << 53) as f64;
/// The cost in steps of trying a branch of a top-level union.
const STEPS_PER_ATTEMPT: usize = 16;
/// Defaults that leave out fields with defaults. A record can be its own default.
const NESTED_DEFAULTS_MAX: usize = 4;

/// Encodes the default of a field.
pub fn default(types: &Types, id: Id, value: &Json) -> Result<Vec<u8>> {
    const STEPS: usize = 10_000;
    let mut writer = AvroWriter::new(types, Notation::Plain, STEPS);
    writer.default(id, value).map(|()| writer.out)
}

/// Encodes `value`, whose text had `text_bytes`.
pub fn write(
    types: &Types,
    root: Id,
    value: &Json,
    text_bytes: usize,
    notation: Notation,
) -> Result<Vec<u8>> {
    let steps = text_bytes.saturating_mul(64).saturating_add(COMPARISON_STEPS);
    let mut writer = AvroWriter::new(types, notation, steps);
    match (types.kind(root), value) {
        (TypeKind::Primitive(Primitive::Bytes), _)
            if writer.is_plain
                && let Some(Logical::Decimal { scale, precision, .. }) = types.logical(root) =>
        {
            return unscaled(value, scale, precision);
        }
        (TypeKind::Primitive(Primitive::Bytes), Json::String(text)) => return latin1(text),
        (TypeKind::Union(branches), _) if writer.branch(branches, value)?.is_none() => {
            // A record that has all fields of one branch is of that branch.
            writer.fills = false;
            if writer.bare(branches, value).is_err() {
                writer.fills = writer.is_plain;
                writer.bare(branches, value)?;
            }
        }
        _ => writer.value(root, value)?,
    }
    Ok(writer.out)
}

struct AvroWriter<'a> {
    types: &'a Types,
    out: Vec<u8>,
    /// The remaining step budget for values, and for searches among branches and aliases.
    steps: usize,
    is_plain: bool,
    /// True if a missing field gets its default, or null.
    fills: bool,
    /// Defaults around the current value. They have underlying types, and unions without labels.
    defaults: usize,
}

impl<'a> AvroWriter<'a> {
    fn new(types: &'a Types, notation: Notation, steps: usize) -> Self {
        let is_plain = notation == Notation::Plain;
        Self { types, out: Vec::new(), steps, is_plain, fills: is_plain, defaults: 0 }
    }

    fn default(&mut self, id: Id, value: &Json) -> Result<()> {
        if self.defaults == NESTED_DEFAULTS_MAX {
            return Err(AvroFault::limit("the default contains itself; give the field".to_owned()));
        }
        self.defaults += 1;
        let written = self.value(id, value);
        self.defaults -= 1;
        written
    }

    /// Returns false for a value of the underlying type, which is accepted where it cannot be mistaken.
    fn logical(&mut self, logical: Logical, value: &Json) -> Result<bool> {
        let with_scale = || decimal::store(value, None).map_err(AvroFault::new);
        match (logical, value) {
            (Logical::Ticks(time), Json::String(text)) => {
                self.long(time.parse(text).map_err(AvroFault::new)?)
            }
            (Logical::Uuid, Json::String(text)) if text.chars().count() != 16 => {
                self.out
                    .extend(Uuid::try_parse(text).map_err(|_| AvroFault::new("expected a UUID"))?.as_bytes());
            }
            (Logical::Ticks(_) | Logical::Uuid, _) | (Logical::VariableDecimal, Json::Object(_)) => {
                return Ok(false);
            }
            (Logical::Decimal { scale, precision, size: None }, _) => {
                self.sized(&unscaled(value, scale, precision)?)
            }
            (Logical::Decimal { scale, precision, size: Some(size) }, _) => {
                let bytes = unscaled(value, scale, precision)?;
                let padding = size
                    .checked_sub(bytes.len())
                    .ok_or_else(|| AvroFault::new(format!("the number does not fit {size} bytes")))?;
                self.spend(padding)?;
                let sign_byte = if bytes[0] < 0x80 { 0 } else { 0xff };
                self.out.extend(std::iter::repeat_n(sign_byte, padding).chain(bytes));
            }
            (Logical::BigDecimal, _) => {
                let stored = with_scale()?;
                let mut inner = Self::new(self.types, Notation::Plain, 0);
                inner.sized(&stored.bytes);
                inner.long(stored.scale);
                self.sized(&inner.out);
            }
            (Logical::VariableDecimal, _) => {
                let stored = with_scale()?;
                self.long(stored.scale);
                self.sized(&stored.bytes);
            }
        }
        Ok(true)
    }

    /// Writes the first reading of the value that fits.
    fn union(&mut self, branches: &[Id], value: &Json) -> Result<()> {
        let readings: Vec<_> = if self.defaults > 0 {
            (0..branches.len()).map(|index| (index, value)).collect()
        } else {
            let bare = self.types.nullable(branches).filter(|_| self.is_plain && *value != Json::Null);
            bare.map(|index| (index, value)).into_iter().chain(self.branch(branches, value)?).collect()
        };

        let start = self.out.len();
        let mut last_fault = None;
        for (index, value) in readings {
            self.out.truncate(start);
            self.count(index);
            match self.value(branches[index], value) {
                Err(fault) if !fault.exceeds_limit() => last_fault = Some(fault),
                written => return written,
            }
        }
        Err(last_fault.unwrap_or_else(|| self.no_branch(branches)))
    }

    fn spend(&mut self, steps: usize) -> Result<()> {
        let exhausted =
            || AvroFault::limit("too many branches and aliases to search; use smaller unions".to_owned());
        self.steps = self.steps.checked_sub(steps).ok_or_else(exhausted)?;
        Ok(())
    }

    fn long(&mut self, value: i64) {
        varint::encode_i64(value, |byte| self.out.push(byte));
    }

    fn count(&mut self, count: usize) {
        self.long(count as i64);
    }

    fn sized(&mut self, bytes: &[u8]) {
        self.count(bytes.len());
        self.out.extend_from_slice(bytes);
    }

    fn value(&mut self, id: Id, value: &Json) -> Result<()> {
        self.spend(1 + value.as_str().map_or(0, str::len))?;

        let is_typed = self.is_plain && self.defaults == 0;
        if is_typed
            && self.types.is_uuid_string(id)
            && value.as_str().is_some_and(|text| text.parse::<uuid::fmt::Hyphenated>().is_err())
        {
            return Err(AvroFault::new("expected a UUID with hyphens"));
        }
        if is_typed
            && let Some(logical) = self.types.logical(id)
            && self.logical(logical, value)?
        {
            return Ok(());
        }

        match (self.types.kind(id), value) {
            (TypeKind::Primitive(primitive), _) => self.primitive(*primitive, id, value)?,
            (TypeKind::Array(item), Json::Array(items)) => {
                self.count(items.len());
                for (index, value) in items.iter().enumerate() {
                    self.value(*item, value).map_err(|fault| fault.in_item(index))?;
                }
                if !items.is_empty() {
                    self.out.push(0);
                }
            }
            (TypeKind::Map(item), Json::Object(entries)) => {
                self.count(entries.len());
                for (key, value) in entries.iter() {
                    self.spend(key.len())?;
                    self.sized(key.as_bytes());
                    self.value(*item, value).map_err(|fault| fault.in_entry(key))?;
                }
                if !entries.is_empty() {
                    self.out.push(0);
                }
            }
            (TypeKind::Union(branches), _) => self.union(branches, value)?,
            (TypeKind::Named(named), _) => self.named(&named.body, id, value)?,
            _ => return Err(self.mismatch(id, value)),
        }
        Ok(())
    }

    fn named(&mut self, body: &NamedBody, id: Id, value: &Json) -> Result<()> {
        match (body, value) {
            (NamedBody::Record(record), Json::Object(object)) => self.record(record, object)?,
            (NamedBody::Enum { symbols, .. }, Json::String(symbol)) => {
                let unknown =
                    || format!("{} is no symbol; use one of {}", quoted(symbol), listed(symbols.iter()));
                self.count(symbols.position(symbol).ok_or_else(|| AvroFault::new(unknown()))?);
            }
            (NamedBody::Fixed(size), Json::String(text)) => {
                let bytes = latin1(text)?;
                if bytes.len() != *size {
                    return Err(AvroFault::new(format!("expected {size} bytes, but found {}", bytes.len())));
                }
                self.out.extend(bytes);
            }
            _ => return Err(self.mismatch(id, value)),
        }
        Ok(())
    }

    fn record(&mut self, record: &AvroRecord, object: &Object) -> Result<()> {
        let mut used = BTreeSet::new();
        for field in &record.fields {
            let mut given = None;
            for name in std::iter::once(field.name.as_str()).chain(field.aliases.iter()) {
                self.spend(1)?;
                given = object.get(name);
                if given.is_some() {
                    used.insert(name);
                    break;
                }
            }

            let written = match given {
                Some(value) => self.value(field.type_id, value),
                None if self.fills => {
                    match self.default(field.type_id, field.default.as_ref().unwrap_or(&Json::Null)) {
                        Err(fault) if !fault.exceeds_limit() => {
                            Err(AvroFault::new("the field is missing, and has no default"))
                        }
                        written => written,
                    }
                }
                None => {
                    Err(AvroFault::new("the field is missing; give all fields, also those with a default"))
                }
            };
            written.map_err(|fault| fault.in_field(&field.name))?;
        }

        match object.iter().find(|(key, _)| !used.contains(key)) {
            Some((key, _)) => Err(AvroFault::new("the schema has no such field; remove it").in_field(key)),
            None => Ok(()),
        }
    }

    /// The index of the branch that `value` names, and the value within.
    fn branch<'v>(&mut self, branches: &[Id], value: &'v Json) -> Result<Option<(usize, &'v Json)>> {
        let named = match value {
            Json::Null => Some(("null", value)),
            Json::Object(object) if object.len() == 1 => object.iter().next(),
            Json::Object(_) | Json::Bool(_) | Json::Number(_) | Json::String(_) | Json::Array(_) => None,
        };
        let Some((label, value)) = named else { return Ok(None) };
        let index = branches.iter().position(|branch| self.types.label(*branch) == label);
        self.spend(index.unwrap_or(branches.len()))?;
        Ok(index.map(|index| (index, value)))
    }

    /// Encodes the value of a top-level union as it is printed, if only one branch fits.
    fn bare(&mut self, branches: &[Id], value: &Json) -> Result<()> {
        let mut fitting = Vec::new();
        for (index, branch) in branches.iter().enumerate() {
            self.spend(STEPS_PER_ATTEMPT)?;
            self.count(index);
            let written = self.value(*branch, value);
            let bytes = std::mem::take(&mut self.out);
            match written {
                Ok(()) => fitting.push(bytes),
                Err(fault) if fault.exceeds_limit() => return Err(fault),
                Err(_) => {}
            }
            if fitting.len() > 1 {
                return Err(self.no_branch(branches));
            }
        }
        self.out = fitting.pop().ok_or_else(|| self.no_branch(branches))?;
        Ok(())
    }

    fn primitive(&mut self, primitive: Primitive, id: Id, value: &Json) -> Result<()> {
        let out_of_range =
            |literal| AvroFault::new(format!("{} does not fit `{}`", quoted(literal), primitive.name()));

        match (primitive, value) {
            (Primitive::Null, Json::Null) => {}
            (Primitive::Boolean, Json::Bool(value)) => self.out.push((*value).into()),
            (Primitive::Int | Primitive::Long, Json::Number(number)) => {
                let fits = |value: &i64| primitive == Primitive::Long || i32::try_from(*value).is_ok();
                let value = integer(number).filter(fits).ok_or_else(|| out_of_range(number.literal()))?;
                self.long(value);
            }
            (Primitive::Float | Primitive::Double, _) => {
                let is_word = |text: &&str| ["NaN", "Infinity", "-Infinity"].contains(text);
                let literal = value.as_number().map(Number::literal).or(value.as_str().filter(is_word));
                let literal = literal.ok_or_else(|| self.mismatch(id, value))?;

                if primitive == Primitive::Float {
                    let parsed =
                        literal.parse::<f32>().ok().filter(|value| value.is_finite() || is_word(&literal));
                    self.out.extend(parsed.ok_or_else(|| out_of_range(literal))?.to_le_bytes());
                } else {
                    let parsed =
                        literal.parse::<f64>().ok().filter(|value| value.is_finite() || is_word(&literal));
                    self.out.extend(parsed.ok_or_else(|| out_of_range(literal))?.to_le_bytes());
                }
            }
            (Primitive::Bytes, Json::String(text)) => self.sized(&latin1(text)?),
            (Primitive::String, Json::String(text)) => self.sized(text.as_bytes()),
            _ => return Err(self.mismatch(id, value)),
        }
        Ok(())
    }

    fn mismatch(&self, id: Id, value: &Json) -> Box<AvroFault> {
        AvroFault::new(format!("expected {}, but found {}", self.types.describe(id), value.describe()))
    }

    fn no_branch(&self, branches: &[Id]) -> Box<AvroFault> {
        let labels = listed(branches.iter().map(|branch| self.types.label(*branch)));
        AvroFault::new(format!(
            "write a union's value as {{\"BRANCH\": value}}, where BRANCH is one of {labels}"
        ))
    }
}

/// `1.0` and `1e3` count, as they do in Avro Java.
#[expect(clippy::cast_possible_truncation, reason = "the value is an integer within range")]
fn integer(number: &Number) -> Option<i64> {
    number.as_i64().or_else(|| {
        let value = number.as_f64();
        (value.fract() == 0.0 && value.abs() < EXACT_INTEGERS).then_some(value as i64)
    })
}

fn unscaled(value: &Json, scale: i64, precision: Option<i64>) -> Result<Vec<u8>> {
    let stored = decimal::store(value, Some(scale)).map_err(AvroFault::new)?;
    match precision.filter(|precision| stored.digits > precision.unsigned_abs()) {
        Some(precision) => Err(AvroFault::new(format!(
            "the field has at most {precision} digits, {scale} of them after the point"
        ))),
        None => Ok(stored.bytes),
    }
}

fn latin1(text: &str) -> Result<Vec<u8>> {
    let bytes = text.chars().map(u8::try_from).collect::<std::result::Result<_, _>>();
    bytes.map_err(|_| AvroFault::new("each character stands for one byte; use only \\u0000 to \\u00FF"))
}
