//! Encodes a record that is given as JSON.
//!
//! Avro Java drops some unknown fields, and replaces characters that are no bytes. Here both are errors.

use std::collections::BTreeSet;

use klamm_schema::json::{Json, Number, Object};
use klamm_schema::limits::COMPARISON_STEPS;

use crate::fault::{Fault, Result, listed, quoted};
use crate::model::{Body, Id, Kind, Primitive, Record, Types};

/// Doubles hold all integers below this magnitude.
const EXACT_INTEGERS: f64 = (1_u64 << 53) as f64;
/// The cost in steps of trying a branch of a top-level union.
const STEPS_PER_ATTEMPT: usize = 16;

/// Encodes `value`, whose text had `text_bytes`.
pub fn write(types: &Types, root: Id, value: &Json, text_bytes: usize) -> Result<Vec<u8>> {
    let steps = text_bytes.saturating_mul(64).saturating_add(COMPARISON_STEPS);
    let mut writer = Writer { types, out: Vec::new(), steps };
    match (types.kind(root), value) {
        (Kind::Primitive(Primitive::Bytes), Json::String(text)) => return latin1(text),
        (Kind::Union(branches), _) if writer.branch(branches, value)?.is_none() => {
            writer.bare(branches, value)?
        }
        _ => writer.value(root, value)?,
    }
    Ok(writer.out)
}

struct Writer<'a> {
    types: &'a Types,
    out: Vec<u8>,
    /// The remaining step budget for values, and for searches among branches and aliases.
    steps: usize,
}

impl Writer<'_> {
    fn spend(&mut self, steps: usize) -> Result<()> {
        let exhausted =
            || Fault::limit("too many branches and aliases to search; use smaller unions".to_owned());
        self.steps = self.steps.checked_sub(steps).ok_or_else(exhausted)?;
        Ok(())
    }

    fn long(&mut self, value: i64) {
        let mut zigzag = ((value << 1) ^ (value >> 63)).cast_unsigned();
        while zigzag >= 0x80 {
            self.out.push(zigzag.to_le_bytes()[0] | 0x80);
            zigzag >>= 7;
        }
        self.out.push(zigzag.to_le_bytes()[0]);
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
        match (self.types.kind(id), value) {
            (Kind::Primitive(primitive), _) => self.primitive(*primitive, id, value)?,
            (Kind::Array(item), Json::Array(items)) => {
                self.count(items.len());
                for (index, value) in items.iter().enumerate() {
                    self.value(*item, value).map_err(|fault| fault.in_item(index))?;
                }
                self.out.extend((!items.is_empty()).then_some(0));
            }
            (Kind::Map(item), Json::Object(entries)) => {
                self.count(entries.len());
                for (key, value) in entries.iter() {
                    self.spend(key.len())?;
                    self.sized(key.as_bytes());
                    self.value(*item, value).map_err(|fault| fault.in_entry(key))?;
                }
                self.out.extend((!entries.is_empty()).then_some(0));
            }
            (Kind::Union(branches), _) => {
                let (index, value) = self.branch(branches, value)?.ok_or_else(|| self.no_branch(branches))?;
                self.count(index);
                self.value(branches[index], value)?;
            }
            (Kind::Named(named), _) => self.named(&named.body, id, value)?,
            _ => return Err(self.mismatch(id, value)),
        }
        Ok(())
    }

    fn named(&mut self, body: &Body, id: Id, value: &Json) -> Result<()> {
        match (body, value) {
            (Body::Record(record), Json::Object(object)) => self.record(record, object)?,
            (Body::Enum { symbols, .. }, Json::String(symbol)) => {
                let unknown =
                    || format!("{} is no symbol; use one of {}", quoted(symbol), listed(symbols.iter()));
                self.count(symbols.position(symbol).ok_or_else(|| Fault::new(unknown()))?);
            }
            (Body::Fixed(size), Json::String(text)) => {
                let bytes = latin1(text)?;
                if bytes.len() != *size {
                    return Err(Fault::new(format!("expected {size} bytes, but found {}", bytes.len())));
                }
                self.out.extend(bytes);
            }
            _ => return Err(self.mismatch(id, value)),
        }
        Ok(())
    }

    fn record(&mut self, record: &Record, object: &Object) -> Result<()> {
        let mut used = BTreeSet::new();
        for field in &record.fields {
            let mut found = None;
            for name in std::iter::once(field.name.as_str()).chain(field.aliases.iter()) {
                self.spend(1)?;
                found = object.get(name);
                if found.is_some() {
                    used.insert(name);
                    break;
                }
            }
            let missing = || Fault::new("the field is missing; give all fields, also those with a default");
            let written = found.ok_or_else(missing).and_then(|value| self.value(field.type_id, value));
            written.map_err(|fault| fault.in_field(&field.name))?;
        }
        match object.iter().find(|(key, _)| !used.contains(key)) {
            Some((key, _)) => Err(Fault::new("the schema has no such field; remove it").in_field(key)),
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
        let beyond = |literal| Fault::new(format!("{} does not fit `{}`", quoted(literal), primitive.name()));
        match (primitive, value) {
            (Primitive::Null, Json::Null) => {}
            (Primitive::Boolean, Json::Bool(value)) => self.out.push((*value).into()),
            (Primitive::Int | Primitive::Long, Json::Number(number)) => {
                let fits = |value: &i64| primitive == Primitive::Long || i32::try_from(*value).is_ok();
                let value = integer(number).filter(fits).ok_or_else(|| beyond(number.literal()))?;
                self.long(value);
            }
            (Primitive::Float | Primitive::Double, _) => {
                let is_word = |text: &&str| ["NaN", "Infinity", "-Infinity"].contains(text);
                let literal = value.as_number().map(Number::literal).or(value.as_str().filter(is_word));
                let literal = literal.ok_or_else(|| self.mismatch(id, value))?;
                if primitive == Primitive::Float {
                    let parsed =
                        literal.parse::<f32>().ok().filter(|value| value.is_finite() || is_word(&literal));
                    self.out.extend(parsed.ok_or_else(|| beyond(literal))?.to_le_bytes());
                } else {
                    let parsed =
                        literal.parse::<f64>().ok().filter(|value| value.is_finite() || is_word(&literal));
                    self.out.extend(parsed.ok_or_else(|| beyond(literal))?.to_le_bytes());
                }
            }
            (Primitive::Bytes, Json::String(text)) => self.sized(&latin1(text)?),
            (Primitive::String, Json::String(text)) => self.sized(text.as_bytes()),
            _ => return Err(self.mismatch(id, value)),
        }
        Ok(())
    }

    fn mismatch(&self, id: Id, value: &Json) -> Box<Fault> {
        Fault::new(format!("expected {}, but found {}", self.types.describe(id), value.describe()))
    }

    fn no_branch(&self, branches: &[Id]) -> Box<Fault> {
        let labels = listed(branches.iter().map(|branch| self.types.label(*branch)));
        Fault::new(format!("write a union's value as {{\"BRANCH\": value}}, where BRANCH is one of {labels}"))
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

fn latin1(text: &str) -> Result<Vec<u8>> {
    let bytes = text.chars().map(u8::try_from).collect::<std::result::Result<_, _>>();
    bytes.map_err(|_| Fault::new("each character stands for one byte; use only \\u0000 to \\u00FF"))
}
