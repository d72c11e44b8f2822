//! Single values, between their text in a record and their form in SQLite.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bigdecimal::{BigDecimal, ToPrimitive as _, Zero as _};
use klamm_base::text::clipped;
use klamm_schema::json::java_double;
use klamm_schema::value::decimal;
use klamm_schema::value::time::Temporal;
use rusqlite::types::Value;

use crate::continuous::types::SqlType;
use crate::functions::exact::{pack_decimal, unpack_decimal};
use crate::functions::time;

/// Characters of a value that an error repeats.
const EXCERPT_CHARS: usize = 60;

pub fn mismatch(found: &str, sql_type: &SqlType) -> String {
    format!("expected {sql_type}, but found {}", clipped(found, EXCERPT_CHARS))
}

pub fn value_mismatch(value: &Value, sql_type: &SqlType) -> String {
    mismatch(&format!("{value:?}"), sql_type)
}

/// Reads a field of delimited text, or a JSON string. Times are ticks as in ksqlDB, or else ISO 8601.
pub fn parse_text(text: &str, sql_type: &SqlType) -> Option<Value> {
    match sql_type {
        SqlType::Boolean if text.eq_ignore_ascii_case("true") => Some(Value::Integer(1)),
        SqlType::Boolean => text.eq_ignore_ascii_case("false").then_some(Value::Integer(0)),
        SqlType::Int | SqlType::BigInt => from_integer(text.parse().ok()?, sql_type),
        SqlType::Double => parse_double(text.trim()),
        SqlType::Decimal { precision, scale } => {
            let fitted = fit_decimal(&decimal::parse(text)?, *precision, *scale)?;
            Some(Value::Blob(pack_decimal(&fitted)))
        }
        SqlType::String => Some(Value::Text(text.to_owned())),
        SqlType::Bytes => BASE64_STANDARD.decode(text).ok().map(Value::Blob),
        SqlType::Date | SqlType::Time | SqlType::Timestamp => {
            let temporal = sql_type.temporal()?;
            let ticks = text.parse().ok().or_else(|| ticks_of(text, temporal))?;
            from_integer(ticks, sql_type)
        }
        SqlType::Array(_) | SqlType::Map { .. } | SqlType::Struct(_) => None,
    }
}

/// Reads a JSON number. An integer type drops the fraction as in ksqlDB, but does not wrap around.
pub fn parse_number(literal: &str, sql_type: &SqlType) -> Option<Value> {
    match sql_type {
        SqlType::Int | SqlType::BigInt | SqlType::Date | SqlType::Time | SqlType::Timestamp => {
            let integer = literal.parse().ok().or_else(|| decimal::parse(literal)?.to_i64())?;
            from_integer(integer, sql_type)
        }
        SqlType::Double | SqlType::Decimal { .. } | SqlType::String => parse_text(literal, sql_type),
        SqlType::Boolean | SqlType::Bytes | SqlType::Array(_) | SqlType::Map { .. } | SqlType::Struct(_) => {
            None
        }
    }
}

/// The inverse of [`parse_text`], as Java prints each type.
pub fn to_text(value: &Value, sql_type: &SqlType) -> Option<String> {
    match (sql_type, value) {
        (SqlType::Boolean, Value::Integer(flag)) => Some((*flag != 0).to_string()),
        (SqlType::Int, Value::Integer(number)) => Some(i32::try_from(*number).ok()?.to_string()),
        (SqlType::BigInt, Value::Integer(number)) => Some(number.to_string()),
        (SqlType::Double, _) => Some(java_double(to_double(value)?).trim_matches('"').to_owned()),
        (SqlType::Decimal { precision, scale }, Value::Blob(packed)) => {
            Some(decimal::format(&fit_decimal(&unpack_decimal(packed)?, *precision, *scale)?))
        }
        (SqlType::String, Value::Text(text)) => Some(text.clone()),
        (SqlType::Bytes, Value::Blob(bytes)) => Some(BASE64_STANDARD.encode(bytes)),
        (_, Value::Text(text)) => Some(ticks_of(text, sql_type.temporal()?)?.to_string()),
        _ => None,
    }
}

pub fn to_double(value: &Value) -> Option<f64> {
    match value {
        Value::Real(number) => Some(*number),
        Value::Integer(number) => Some(*number as f64),
        Value::Null | Value::Text(_) | Value::Blob(_) => None,
    }
}

/// SQLite has no NaN, and reads it as NULL.
pub fn from_double(number: f64) -> Value {
    if number.is_nan() { Value::Null } else { Value::Real(number) }
}

/// Drops the digits that are finer than a tick.
pub fn ticks_of(text: &str, temporal: Temporal) -> Option<i64> {
    i64::try_from(time::parse(text, temporal.kind)?.div_euclid(temporal.tick())).ok()
}

fn from_integer(integer: i64, sql_type: &SqlType) -> Option<Value> {
    let is_wide = matches!(sql_type, SqlType::BigInt | SqlType::Timestamp);
    if !is_wide && i32::try_from(integer).is_err() {
        return None;
    }

    match sql_type.temporal() {
        None => Some(Value::Integer(integer)),
        Some(temporal) if *sql_type == SqlType::Time => temporal.format(integer).map(Value::Text),
        // Some databases write the highest and lowest numbers for infinity.
        Some(temporal) => Some(Value::Text(time::text_of(i128::from(integer) * temporal.tick(), temporal))),
    }
}

fn parse_double(text: &str) -> Option<Value> {
    // Rust also reads `inf` and `nan`, which Java refuses.
    let is_number = text.bytes().any(|byte| byte.is_ascii_digit());
    let is_java_word = matches!(text.trim_start_matches(['+', '-']), "NaN" | "Infinity");
    text.parse().ok().filter(|_| is_number || is_java_word).map(from_double)
}

/// `None` if the number would have to be rounded, or has too many digits before the point.
fn fit_decimal(number: &BigDecimal, precision: u8, scale: u8) -> Option<BigDecimal> {
    let scaled = number.with_scale(scale.into());
    let fits = scaled == *number && (scaled.is_zero() || scaled.digits() <= precision.into());
    fits.then_some(scaled)
}
