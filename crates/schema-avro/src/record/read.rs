//! Checks a binary record in one pass, and prints it as JSON if asked to. A check allocates nothing.

use klamm_base::varint;
use klamm_schema::json::{java_double, java_float, write_string};
use klamm_schema::limits::{DEPTH, TOTAL_BYTES};
use klamm_schema::value::{Notation, decimal};
use uuid::Uuid;

use super::logical::Logical;
use crate::fault::{AvroFault, Result};
use crate::model::{AvroRecord, Id, NamedBody, Primitive, TypeKind, Types};

/// Values that take no bytes, such as `null`, in one record. Any number of them would fit into a few bytes.
const EMPTY_VALUES: usize = 10_000;
/// Further such values for each byte of the record.
const EMPTY_VALUES_PER_BYTE: usize = 8;
/// The JSON may have [`TOTAL_BYTES`], and so many more for each byte of the record.
const JSON_BYTES_PER_BYTE: usize = 64;

/// The plain notation of a field's bytes.
pub fn field(types: &Types, id: Id, bytes: &[u8]) -> Result<String> {
    let mut json = String::new();
    AvroReader::new(types, bytes, Some((&mut json, Notation::Plain))).value(id, 0)?;
    Ok(json)
}

pub fn read(types: &Types, root: Id, payload: &[u8], out: Option<(&mut String, Notation)>) -> Result<()> {
    let mut reader = AvroReader::new(types, payload, out);
    match types.kind(root) {
        TypeKind::Primitive(Primitive::Bytes) => match types.logical(root).filter(|_| reader.is_plain) {
            Some(Logical::Decimal { scale, precision, .. }) => {
                reader.logical(Logical::Decimal { scale, precision, size: Some(payload.len()) })?
            }
            _ => reader.bytes(payload.len())?,
        },
        TypeKind::Union(branches) => {
            let branch = reader.branch(branches)?;
            reader.value(branch, 0)?;
        }
        TypeKind::Primitive(_)
        | TypeKind::Array(_)
        | TypeKind::Map(_)
        | TypeKind::Named(_)
        | TypeKind::Forward(_) => {
            reader.value(root, 0)?;
        }
    }
    match reader.rest.len() {
        0 => Ok(()),
        rest => {
            Err(AvroFault::new(format!("{rest} bytes follow the value; was it written with another schema?")))
        }
    }
}

struct AvroReader<'a> {
    types: &'a Types,
    rest: &'a [u8],
    out: Option<&'a mut String>,
    is_plain: bool,
    /// How many more are allowed.
    empty_values: usize,
    json_bytes: usize,
}

impl<'a> AvroReader<'a> {
    fn new(types: &'a Types, payload: &'a [u8], out: Option<(&'a mut String, Notation)>) -> Self {
        let empty_values = payload.len().saturating_mul(EMPTY_VALUES_PER_BYTE).saturating_add(EMPTY_VALUES);
        let json_bytes = payload.len().saturating_mul(JSON_BYTES_PER_BYTE).saturating_add(TOTAL_BYTES);
        let (out, notation) = out.unzip();
        Self {
            types,
            rest: payload,
            out,
            is_plain: notation == Some(Notation::Plain),
            empty_values,
            json_bytes,
        }
    }

    fn print(&mut self, text: &str) {
        if let Some(out) = &mut self.out {
            out.push_str(text);
        }
    }

    fn print_string(&mut self, text: &str) {
        let Some(out) = &mut self.out else { return };
        let start = out.len();
        write_string(text, out);
        // On a byte stream, Jackson escapes the characters that need surrogates.
        if !self.is_plain && text.bytes().any(|byte| byte >= 0xF0) {
            for character in out.split_off(start).chars() {
                match character.encode_utf16(&mut [0; 2]) {
                    [high, low] => out.push_str(&format!("\\u{high:04X}\\u{low:04X}")),
                    _ => out.push(character),
                }
            }
        }
    }

    fn print_key(&mut self, key: &str) {
        self.print_string(key);
        self.print(":");
    }

    fn open(&mut self, bracket: &str, depth: usize) -> Result<()> {
        if depth + 1 >= DEPTH {
            return Err(AvroFault::limit(format!(
                "the record has {DEPTH} or more levels; nest fewer values"
            )));
        }
        self.print(bracket);
        Ok(())
    }

    /// `depth` counts the arrays and objects around the value's JSON.
    fn value(&mut self, id: Id, depth: usize) -> Result<()> {
        if self.out.as_ref().is_some_and(|out| out.len() > self.json_bytes) {
            return Err(AvroFault::limit(format!(
                "the record's JSON has more than {} bytes",
                self.json_bytes
            )));
        }

        let bytes_before = self.rest.len();
        match self.types.kind(id) {
            _ if self.is_plain
                && let Some(logical) = self.types.logical(id) =>
            {
                self.logical(logical)?
            }
            TypeKind::Primitive(primitive) => self.primitive(*primitive)?,
            TypeKind::Array(item) => self.blocks(*item, false, depth)?,
            TypeKind::Map(item) => self.blocks(*item, true, depth)?,
            TypeKind::Union(branches) => self.union(branches, depth)?,
            TypeKind::Named(named) => match &named.body {
                NamedBody::Record(record) => self.record(record, depth)?,
                NamedBody::Enum { symbols, .. } => {
                    let symbol = symbols.get(self.index("symbol", symbols.iter().len())?);
                    self.print_string(symbol.unwrap_or_default());
                }
                NamedBody::Fixed(size) => self.bytes(*size)?,
            },
            TypeKind::Forward(_) => unreachable!("the parser has linked all names"),
        }

        if self.rest.len() == bytes_before {
            self.empty_values = self.empty_values.checked_sub(1).ok_or_else(|| {
                let limit =
                    format!("{EMPTY_VALUES}, and {EMPTY_VALUES_PER_BYTE} for each byte of the record");
                AvroFault::limit(format!("too many values take no bytes; the limit is {limit}"))
            })?;
        }
        Ok(())
    }

    fn logical(&mut self, logical: Logical) -> Result<()> {
        let (bytes, scale) = match logical {
            Logical::Ticks(time) => {
                let ticks = self.long("a time")?;
                match time.format(ticks) {
                    Some(text) => self.print(&format!("\"{text}\"")),
                    None => self.print(&ticks.to_string()),
                }
                return Ok(());
            }
            Logical::Uuid => {
                let bytes = self.fixed().ok_or_else(|| unreadable("a UUID", self.rest))?;
                self.print_string(&Uuid::from_bytes(bytes).to_string());
                return Ok(());
            }
            Logical::Decimal { scale, size: Some(size), .. } => (self.take(size)?, scale),
            Logical::Decimal { scale, size: None, .. } => (self.sized()?, scale),
            Logical::BigDecimal => {
                let mut inner = AvroReader::new(self.types, self.sized()?, None);
                (inner.sized()?, inner.long("a scale")?)
            }
            Logical::VariableDecimal => {
                let scale = self.long("a scale")?;
                (self.sized()?, scale)
            }
        };

        self.print(&decimal::format(&decimal::from_bytes(bytes, scale).map_err(AvroFault::new)?));
        Ok(())
    }

    fn record(&mut self, record: &AvroRecord, depth: usize) -> Result<()> {
        self.open("{", depth)?;
        for (position, field) in record.fields.iter().enumerate() {
            self.print(if position > 0 { "," } else { "" });
            self.print_key(&field.name);
            self.value(field.type_id, depth + 1).map_err(|fault| fault.in_field(&field.name))?;
        }
        self.print("}");
        Ok(())
    }

    fn union(&mut self, branches: &[Id], depth: usize) -> Result<()> {
        let branch = self.branch(branches)?;
        if self.types.primitive(branch) == Some(Primitive::Null) {
            self.print("null");
            return Ok(());
        }
        if self.is_plain && self.types.nullable(branches).is_some() {
            return self.value(branch, depth + 1);
        }
        self.open("{", depth)?;
        self.print_key(self.types.label(branch));
        self.value(branch, depth + 1)?;
        self.print("}");
        Ok(())
    }

    fn blocks(&mut self, item: Id, is_map: bool, depth: usize) -> Result<()> {
        self.open(if is_map { "{" } else { "[" }, depth)?;

        let mut index = 0;
        loop {
            let count = self.long("the count of a block")?;
            if count == 0 {
                break;
            }

            let size = if count < 0 { Some(self.length()?) } else { None };
            let before = self.rest.len();
            for _ in 0..count.unsigned_abs() {
                self.print(if index > 0 { "," } else { "" });
                if is_map {
                    let key = self.string()?;
                    self.print_key(key);
                    self.value(item, depth + 1).map_err(|fault| fault.in_entry(key))?;
                } else {
                    self.value(item, depth + 1).map_err(|fault| fault.in_item(index))?;
                }
                index += 1;
            }

            // A reader that skips the field relies on the size.
            let actual = before - self.rest.len();
            if let Some(size) = size
                && size != actual
            {
                return Err(AvroFault::new(format!(
                    "a block claims {size} bytes, but its items take {actual}"
                )));
            }
        }

        self.print(if is_map { "}" } else { "]" });
        Ok(())
    }

    fn primitive(&mut self, primitive: Primitive) -> Result<()> {
        let before = self.rest;
        let invalid = || unreadable(&format!("`{}`", primitive.name()), before);

        match primitive {
            Primitive::Null => self.print("null"),
            Primitive::Bytes => {
                let length = self.length()?;
                self.bytes(length)?;
            }
            Primitive::String => {
                let text = self.string()?;
                self.print_string(text);
            }
            Primitive::Boolean => match self.fixed() {
                Some([0]) => self.print("false"),
                Some([1]) => self.print("true"),
                _ => return Err(invalid()),
            },
            Primitive::Int | Primitive::Long => {
                let value = self.varint().ok_or_else(invalid)?;
                if primitive == Primitive::Int && i32::try_from(value).is_err() {
                    return Err(invalid());
                }
                self.print_with(|| value.to_string());
            }
            Primitive::Float => {
                let value = f32::from_le_bytes(self.fixed().ok_or_else(invalid)?);
                if self.is_plain {
                    self.print(&java_float(value));
                } else {
                    self.print_with(|| java_double(value.into()));
                }
            }
            Primitive::Double => {
                let value = f64::from_le_bytes(self.fixed().ok_or_else(invalid)?);
                self.print_with(|| java_double(value));
            }
        }
        Ok(())
    }

    /// Validation formats nothing.
    fn print_with(&mut self, text: impl FnOnce() -> String) {
        if self.out.is_some() {
            self.print(&text());
        }
    }

    fn fixed<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.rest.split_off(..N)?.try_into().ok()
    }

    /// A zigzag integer of at most ten bytes.
    fn varint(&mut self) -> Option<i64> {
        varint::decode_i64(|| self.rest.split_off_first().copied()).ok()
    }

    fn long(&mut self, what: &str) -> Result<i64> {
        let before = self.rest;
        self.varint().ok_or_else(|| unreadable(what, before))
    }

    fn length(&mut self) -> Result<usize> {
        let length = self.long("a length")?;
        usize::try_from(length).map_err(|_| AvroFault::new(format!("{length} is not a valid length")))
    }

    fn index(&mut self, what: &str, count: usize) -> Result<usize> {
        let index = self.long("an index")?;
        let valid = usize::try_from(index).ok().filter(|index| *index < count);
        valid.ok_or_else(|| {
            AvroFault::new(format!("there is no {what} with index {index}; the type has {count}"))
        })
    }

    fn branch(&mut self, branches: &[Id]) -> Result<Id> {
        Ok(branches[self.index("branch", branches.len())?])
    }

    fn take(&mut self, length: usize) -> Result<&'a [u8]> {
        let left = self.rest.len();
        let taken = self.rest.split_off(..length);
        taken.ok_or_else(|| {
            AvroFault::new(format!("the value needs {length} bytes, but only {left} are left"))
        })
    }

    fn sized(&mut self) -> Result<&'a [u8]> {
        self.length().and_then(|length| self.take(length))
    }

    fn string(&mut self) -> Result<&'a str> {
        str::from_utf8(self.sized()?).map_err(|_| AvroFault::new("the string is not valid UTF-8"))
    }

    fn bytes(&mut self, length: usize) -> Result<()> {
        let bytes = self.take(length)?;
        if let Some(out) = &mut self.out {
            write_string(&bytes.iter().copied().map(char::from).collect::<String>(), out);
        }
        Ok(())
    }
}

fn unreadable(what: &str, rest: &[u8]) -> Box<AvroFault> {
    AvroFault::new(match rest {
        [] => format!("expected {what}, but the record ends here"),
        _ => format!("expected {what}, but found the bytes {:02x?}", &rest[..rest.len().min(10)]),
    })
}

/// The full name of a payload's record type, which may be a branch of a union.
pub fn record_name<'a>(types: &'a Types, root: Id, payload: &[u8]) -> Option<&'a str> {
    let id = if let TypeKind::Union(branches) = types.kind(root) {
        *branches.get(usize::try_from(AvroReader::new(types, payload, None).long("a branch").ok()?).ok()?)?
    } else {
        root
    };
    types.record(id).map(|_| types.label(id))
}
