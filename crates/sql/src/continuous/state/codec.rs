//! The bytes of numbers, texts and values in the stored state. Changing them needs a new [version](super::keys).

use bigdecimal::BigDecimal;
use bigdecimal::num_bigint::BigInt;
use rusqlite::types::Value;

use crate::continuous::types::Row;
use klamm_base::varint;

const NULL: u8 = 0;
const INTEGER: u8 = 1;
const REAL: u8 = 2;
const TEXT: u8 = 3;
const BLOB: u8 = 4;

/// Above that of any sum of doubles or decimals. Computing with a larger one could take very long.
const DECIMAL_SCALE_MAX: u64 = 1_000;

/// No item is a prefix of another one of its kind, so a key can be found by its first items.
#[derive(Clone, Debug, Default)]
pub struct StateWriter {
    bytes: Vec<u8>,
}

impl StateWriter {
    pub fn with_capacity(bytes: usize) -> Self {
        Self { bytes: Vec::with_capacity(bytes) }
    }

    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }

    /// Without a length.
    pub fn raw(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    pub fn flag(&mut self, flag: bool) {
        self.bytes.push(flag.into());
    }

    fn varint(&mut self, number: u128) {
        varint::encode(number, |byte| self.bytes.push(byte));
    }

    pub fn count(&mut self, count: usize) {
        self.varint(count as u128);
    }

    /// A zigzag varint.
    pub fn wide_integer(&mut self, number: i128) {
        self.varint(((number << 1) ^ (number >> 127)).cast_unsigned());
    }

    pub fn integer(&mut self, number: i64) {
        self.wide_integer(number.into());
    }

    /// Eight bytes that sort as the numbers do.
    pub fn sortable(&mut self, number: i64) {
        self.raw(&(number ^ i64::MIN).to_be_bytes());
    }

    pub fn blob(&mut self, bytes: &[u8]) {
        self.count(bytes.len());
        self.raw(bytes);
    }

    pub fn text(&mut self, text: &str) {
        self.blob(text.as_bytes());
    }

    pub fn decimal(&mut self, decimal: &BigDecimal) {
        let (unscaled, scale) = decimal.as_bigint_and_scale();
        self.blob(&unscaled.to_signed_bytes_be());
        self.integer(scale);
    }

    pub fn value(&mut self, value: &Value) {
        match value {
            Value::Null => self.bytes.push(NULL),
            Value::Integer(number) => {
                self.bytes.push(INTEGER);
                self.integer(*number);
            }
            Value::Real(number) => {
                self.bytes.push(REAL);
                self.raw(&number.to_be_bytes());
            }
            Value::Text(text) => {
                self.bytes.push(TEXT);
                self.text(text);
            }
            Value::Blob(bytes) => {
                self.bytes.push(BLOB);
                self.blob(bytes);
            }
        }
    }

    /// Like [`Self::value`] for each, but equal values have equal bytes.
    pub fn key_values(&mut self, values: &[Value]) {
        for value in values {
            if *value == Value::Real(0.0) {
                // The negative zero is equal to it.
                self.value(&Value::Real(0.0));
            } else {
                self.value(value);
            }
        }
    }
}

/// Its methods give `None` if the bytes are not what [`StateWriter`]'s method of the same name writes.
pub struct StateReader<'a> {
    rest: &'a [u8],
}

impl<'a> StateReader<'a> {
    pub fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes }
    }

    pub fn rest(&self) -> &'a [u8] {
        self.rest
    }

    pub fn byte(&mut self) -> Option<u8> {
        self.rest.split_off_first().copied()
    }

    fn eight_bytes(&mut self) -> Option<[u8; 8]> {
        self.rest.split_off(..8)?.try_into().ok()
    }

    pub fn flag(&mut self) -> Option<bool> {
        match self.byte()? {
            0 => Some(false),
            1 => Some(true),
            _ => None,
        }
    }

    fn varint(&mut self) -> Option<u128> {
        varint::decode(|| self.byte()).ok()
    }

    pub fn count(&mut self) -> Option<usize> {
        self.varint()?.try_into().ok()
    }

    pub fn wide_integer(&mut self) -> Option<i128> {
        let zigzag = self.varint()?;
        Some((zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed())
    }

    pub fn integer(&mut self) -> Option<i64> {
        self.wide_integer()?.try_into().ok()
    }

    pub fn sortable(&mut self) -> Option<i64> {
        Some(i64::from_be_bytes(self.eight_bytes()?) ^ i64::MIN)
    }

    pub fn blob(&mut self) -> Option<&'a [u8]> {
        let length = self.count()?;
        self.rest.split_off(..length)
    }

    pub fn text(&mut self) -> Option<&'a str> {
        str::from_utf8(self.blob()?).ok()
    }

    pub fn decimal(&mut self) -> Option<BigDecimal> {
        let unscaled = BigInt::from_signed_bytes_be(self.blob()?);
        let scale = self.integer()?;
        (scale.unsigned_abs() <= DECIMAL_SCALE_MAX).then(|| BigDecimal::new(unscaled, scale))
    }

    pub fn value(&mut self) -> Option<Value> {
        Some(match self.byte()? {
            NULL => Value::Null,
            INTEGER => Value::Integer(self.integer()?),
            REAL => Value::Real(f64::from_be_bytes(self.eight_bytes()?)),
            TEXT => Value::Text(self.text()?.to_owned()),
            BLOB => Value::Blob(self.blob()?.to_vec()),
            _ => return None,
        })
    }

    /// Appends all remaining values.
    pub fn values_into(mut self, row: &mut Row) -> Option<()> {
        while !self.rest.is_empty() {
            row.push(self.value()?);
        }
        Some(())
    }
}
