//! The functions that expressions on [declared types](crate::rewrite::declared) call. They get types as text.

use std::cell::RefCell;
use std::collections::HashMap;
use std::sync::Arc;

use bigdecimal::{RoundingMode, Zero as _};
use rusqlite::functions::Context;
use rusqlite::types::{Value, ValueRef};
use rusqlite::{Connection, Result};

use super::conversion::{ExcessDigits, convert};
use super::nested::{self, MapEntry};
use super::number::{packed, to_decimal};
use super::{PURE, Scalar, failed, text};
use crate::continuous::types::SqlType;
use crate::syntax::parse_type;
use klamm_schema::value::time::{Temporal, TemporalKind};

impl SqlType {
    /// The type of time whose text SQLite holds.
    pub fn temporal(&self) -> Option<Temporal> {
        if *self == Self::Date {
            Some(Temporal::DATE)
        } else if *self == Self::Time {
            Some(TemporalKind::TimeOfDay.with_digits(3))
        } else {
            (*self == Self::Timestamp).then_some(TemporalKind::Utc.with_digits(3))
        }
    }

    pub fn is_number(&self) -> bool {
        matches!(self, Self::Int | Self::BigInt | Self::Double | Self::Decimal { .. })
    }

    pub fn is_nested(&self) -> bool {
        matches!(self, Self::Array(_) | Self::Map { .. } | Self::Struct(_))
    }

    /// The type of a struct's member.
    pub fn member(&self, name: &str) -> Option<&Self> {
        let Self::Struct(members) = self else { return None };
        members.iter().find(|member| member.name == name).map(|member| &member.sql_type)
    }
}

pub const SCALARS: &[(&str, i32, Scalar)] = &[
    ("klamm_int", 1, |call| match call.get::<i32>(0) {
        Ok(number) => Ok(number.into()),
        Err(_) => {
            Err(failed(format!("{} does not fit INT: cast an operand to BIGINT", text(call.get_raw(0)))))
        }
    }),
    // SQLite continues with a double after an overflow.
    ("klamm_bigint", 1, |call| match call.get_raw(0).as_i64() {
        Ok(number) => Ok(number.into()),
        Err(_) => {
            Err(failed("a result does not fit BIGINT: cast an operand to DECIMAL or DOUBLE".to_owned()))
        }
    }),
    ("klamm_divisor", 1, |call| {
        let is_zero = match call.get_raw(0) {
            ValueRef::Integer(number) => number == 0,
            ValueRef::Real(number) => number == 0.0,
            value @ (ValueRef::Null | ValueRef::Text(_) | ValueRef::Blob(_)) => to_decimal(value)?.is_zero(),
        };
        if is_zero { Err(division_by_zero()) } else { call.get(0) }
    }),
    ("klamm_divide_to_scale", 3, divide_to_scale),
    // Indexes count from 1, and negative ones from the end.
    ("klamm_element_path", 1, |call| {
        Ok(match call.get::<i64>(0)? {
            index @ 1..=ELEMENTS_MAX => format!("$[{}]", index - 1).into(),
            index if (-ELEMENTS_MAX..0).contains(&index) => format!("$[#{index}]").into(),
            _ => Value::Null,
        })
    }),
];

/// SQLite reads the index in a path as 32 bits.
const ELEMENTS_MAX: i64 = i32::MAX as i64;

/// Unlike a [`Scalar`], it is also called with NULL.
type TypedFunction = fn(&Context<'_>, &TypeCache) -> Result<Value>;

const TYPED_FUNCTIONS: &[(&str, i32, TypedFunction)] = &[
    ("klamm_cast", 3, |call, types| convert_argument(call, types, ExcessDigits::Drop)),
    ("klamm_coerce", 3, |call, types| convert_argument(call, types, ExcessDigits::Refuse)),
    ("klamm_from_json", 2, |call, types| {
        if call.get_raw(0) == ValueRef::Null {
            return Ok(Value::Null);
        }
        nested::read_json(&text(call.get_raw(0)), &*types.get(call, 1)?).map_err(failed)
    }),
    ("klamm_key_path", 2, |call, types| {
        if call.get_raw(0) == ValueRef::Null {
            return Ok(Value::Null);
        }
        let name = nested::key_text(call.get_raw(0), &*types.get(call, 1)?).map_err(failed)?;
        Ok(member_path(&name).into())
    }),
    ("klamm_construct", -1, construct),
    ("klamm_has_element", 3, has_element),
];

pub fn register(database: &Connection) -> Result<()> {
    for &(name, arguments, function) in TYPED_FUNCTIONS {
        let types = TypeCache::default();
        database.create_scalar_function(name, arguments, PURE, move |call| function(call, &types))?;
    }
    Ok(())
}

/// The JSON path of an object's member.
pub fn member_path(name: &str) -> String {
    format!("$.{}", serde_json::Value::from(name))
}

/// The types that a connection's statements name. SQLite would drop its own cache of arguments after each record.
#[derive(Default)]
struct TypeCache(RefCell<HashMap<String, Arc<SqlType>>>);

impl TypeCache {
    fn get(&self, call: &Context<'_>, argument: usize) -> Result<Arc<SqlType>> {
        let name = text(call.get_raw(argument));
        if let Some(sql_type) = self.0.borrow().get(&*name) {
            return Ok(sql_type.clone());
        }

        let sql_type = Arc::new(parse_type(&name).map_err(|error| failed(error.to_string()))?);
        self.0.borrow_mut().insert(name.into_owned(), sql_type.clone());
        Ok(sql_type)
    }
}

fn division_by_zero() -> rusqlite::Error {
    failed("division by zero: divide by nullif(…, 0) if that is expected".to_owned())
}

/// Divides decimals, and rounds to so many places.
fn divide_to_scale(call: &Context<'_>) -> Result<Value> {
    let dividend = to_decimal(call.get_raw(0))?;
    let (divisor, divisor_scale) = to_decimal(call.get_raw(1))?.into_bigint_and_exponent();
    let scale = i64::from(call.get::<u8>(2)?);
    if divisor.is_zero() {
        return Err(division_by_zero());
    }

    // One more digit decides the rounding, and those after it cannot change that.
    let (dividend, _) = dividend.with_scale(scale + 1 + divisor_scale).into_bigint_and_exponent();
    let quotient = bigdecimal::BigDecimal::new(dividend / divisor, scale + 1);
    packed(&quotient.with_scale_round(scale, RoundingMode::HalfUp))
}

/// Takes a value, its type, and the new type.
fn convert_argument(call: &Context<'_>, types: &TypeCache, excess: ExcessDigits) -> Result<Value> {
    convert(call.get_raw(0), &*types.get(call, 1)?, &*types.get(call, 2)?, excess).map_err(failed)
}

/// Takes the type of an array, a map or a struct, and then its elements, its keys and values, or its values.
fn construct(call: &Context<'_>, types: &TypeCache) -> Result<Value> {
    let sql_type = types.get(call, 0)?;
    let values = (1..call.len()).map(|index| call.get(index)).collect::<Result<Vec<Value>>>()?;

    let json = if let SqlType::Array(element_type) = &*sql_type {
        nested::array_json(&values, element_type)
    } else if let SqlType::Map { key, value } = &*sql_type {
        let pairs = values.as_chunks().0.iter();
        let entries: Vec<_> =
            pairs.map(|[key, value]| MapEntry { key: key.clone(), value: value.clone() }).collect();
        nested::map_json(&entries, key, value)
    } else if let SqlType::Struct(members) = &*sql_type {
        nested::struct_json(&values, members)
    } else {
        Err(format!("{sql_type} has no constructor"))
    };
    json.map(Value::Text).map_err(failed)
}

/// Takes an array, a value, and the type of that and of the elements. As in ksqlDB, the result is never NULL.
fn has_element(call: &Context<'_>, types: &TypeCache) -> Result<Value> {
    if call.get_raw(0) == ValueRef::Null {
        return Ok(false.into());
    }

    let elements = nested::elements(&text(call.get_raw(0)), &*types.get(call, 2)?).map_err(failed)?;
    Ok(elements.iter().any(|element| ValueRef::from(element) == call.get_raw(1)).into())
}
