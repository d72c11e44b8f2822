//! The order of numbers and their strings in one field.
//!
//! `ORDER BY` converts the strings. `min` and `max` must return `"02134"` as it is, so they turn the numbers into marked
//! strings instead, and use a collation.

use std::cmp::Ordering;

use rusqlite::Result;
use rusqlite::functions::Context;
use rusqlite::types::{FromSql as _, Value, ValueRef};

use super::mixed::skip;
use super::number::{parse_number, plain, unrounded};
use super::{Scalar, text, time};
use klamm_schema::value::decimal;

/// Begins the string of a number. It is white space, which [`parse_number`] ignores.
const MARK: &str = "\u{b}\u{c}";

pub const SCALARS: &[(&str, i32, Scalar)] = &[
    ("klamm_ranked", 1, |call| unrounded(call.get_raw(0)).map_or_else(|| call.get(0), Ok)),
    ("klamm_only_number", 1, |call| match call.get_raw(0) {
        ValueRef::Integer(_) | ValueRef::Real(_) => call.get(0),
        value if parse_number(&text(value)).is_some() => call.get(0),
        value => Ok(skip(&text(value), "a number")),
    }),
    ("klamm_marked", 1, |call| match call.get_raw(0) {
        ValueRef::Integer(number) => Ok(format!("{MARK}{number}").into()),
        ValueRef::Real(number) => Ok(format!("{MARK}{number:?}").into()),
        ValueRef::Null | ValueRef::Text(_) | ValueRef::Blob(_) => call.get(0),
    }),
    ("klamm_unmarked", 1, unmarked),
];

fn unmarked(call: &Context<'_>) -> Result<Value> {
    let value = call.get_raw(0);
    let marked = value.as_str().ok().and_then(|text| text.strip_prefix(MARK));
    marked.map_or_else(|| plain(value), parse_number).map_or_else(|| call.get(0), Ok)
}

/// Orders strings of numbers by their values, before other strings.
pub fn collate(one: &str, other: &str) -> Ordering {
    let real = |text| f64::column_result((&parse_number(text)?).into()).ok();
    match (real(one), real(other)) {
        _ if one == other => Ordering::Equal,
        (Some(first), Some(second)) => first
            .total_cmp(&second)
            .then_with(|| decimal::parse(one.trim()).cmp(&decimal::parse(other.trim())))
            .then(one.cmp(other)),
        (None, None) => time::collate(one, other),
        (first, second) => first.is_none().cmp(&second.is_none()),
    }
}
