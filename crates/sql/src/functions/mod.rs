//! The functions that SQLite lacks, and those that a [rewritten](crate::rewrite) statement calls, named `klamm_…`.

mod aggregates;
pub mod exact;

use std::sync::OnceLock;

use bigdecimal::{BigDecimal, RoundingMode, ToPrimitive as _, Zero as _};
use rusqlite::functions::{Context, FunctionFlags};
use rusqlite::types::{Value, ValueRef};
use rusqlite::{Connection, Result};

use crate::supervisor::Limits;
use exact::{
    nearest, pack_decimal, pack_placeholder, pack_time, show_decimal, unpack_decimal, unpack_placeholder,
    unpack_time,
};
use klamm_schema::value::connect::Envelope;
use klamm_schema::value::decimal;
use klamm_schema::value::time::{Kind, Temporal};

const PURE: FunctionFlags = FunctionFlags::SQLITE_UTF8
    .union(FunctionFlags::SQLITE_DETERMINISTIC)
    .union(FunctionFlags::SQLITE_INNOCUOUS);
/// Doubles hold all integers up to this magnitude.
const EXACT_INTEGERS: u64 = 1 << 53;

/// The end of the year 9999. For a larger number, SQLite's date functions give NULL.
const LAST_JULIAN_DAY: f64 = 5_373_484.5;

/// How Debezium writes the ends of time with a zone.
const INFINITIES: [(&str, i128); 2] = [("-infinity", i128::MIN), ("infinity", i128::MAX)];

/// The warning for the first word that the query of this process has skipped, with the index of its topic.
pub static SKIPPED: OnceLock<(usize, String)> = OnceLock::new();

type Scalar = fn(&Context<'_>) -> Result<Value>;

/// Each is NULL if an argument is.
const SCALARS: [(&str, i32, Scalar); 24] = [
    ("regexp", 2, |call| {
        let pattern = call.get_or_create_aux(0, |pattern| regex::Regex::new(&text(pattern)))?;
        Ok(pattern.is_match(&text(call.get_raw(1))).into())
    }),
    ("floor", 1, |call| whole(call.get_raw(0), RoundingMode::Floor, f64::floor)),
    ("ceil", 1, |call| whole(call.get_raw(0), RoundingMode::Ceiling, f64::ceil)),
    ("klamm_number", 1, |call| number(call.get_raw(0))),
    ("klamm_try_number", 1, |call| number(call.get_raw(0)).or_else(|_| call.get(0))),
    ("klamm_float", 1, |call| match number(call.get_raw(0)) {
        Ok(Value::Integer(whole)) if whole.unsigned_abs() <= EXACT_INTEGERS => Ok(Value::Real(whole as f64)),
        other => other.or_else(|_| call.get(0)),
    }),
    ("klamm_decimal", 1, |call| match call.get_raw(0) {
        ValueRef::Text(b"null") => Ok(Value::Null),
        value @ (ValueRef::Null
        | ValueRef::Integer(_)
        | ValueRef::Real(_)
        | ValueRef::Text(_)
        | ValueRef::Blob(_)) => packed(&to_decimal(value)?),
    }),
    ("klamm_real", 1, |call| {
        let value = to_decimal(call.get_raw(0))?;
        let large =
            value.to_i64().filter(|whole| whole.unsigned_abs() > EXACT_INTEGERS && value.is_integer());
        Ok(large.map_or_else(|| nearest(&value).into(), Value::Integer))
    }),
    ("klamm_digits", 2, |call| Ok(show_decimal(&to_decimal(call.get_raw(0))?, call.get(1)?).into())),
    ("klamm_add", 2, |call| compute(call, |one, other| Some(one + other))),
    ("klamm_subtract", 2, |call| compute(call, |one, other| Some(one - other))),
    ("klamm_multiply", 2, |call| compute(call, |one, other| Some(one * other))),
    ("klamm_remainder", 2, |call| compute(call, |one, other| (!other.is_zero()).then(|| one % other))),
    ("klamm_round", 2, |call| {
        compute(call, |value, places| {
            Some(value.with_scale_round(places.to_i16()?.into(), RoundingMode::HalfUp))
        })
    }),
    ("klamm_divide", 2, |call| {
        let (dividend, divisor) = (to_decimal(call.get_raw(0))?, to_decimal(call.get_raw(1))?);
        Ok((!divisor.is_zero()).then(|| exact::quotient(dividend, divisor)).into())
    }),
    ("klamm_abs", 1, |call| packed(&to_decimal(call.get_raw(0))?.abs())),
    ("klamm_julian", 1, |call| match call.get::<f64>(0) {
        Ok(number) if number > LAST_JULIAN_DAY => Err(failed(format!(
            "the time {number} needs a unit, as in datetime(milliseconds / 1000, 'unixepoch')"
        ))),
        _ => call.get(0),
    }),
    ("klamm_path", 2, |call| payload_path(call).map_or_else(|| call.get(1), |path| Ok(path.into()))),
    ("klamm_sortable", 1, |call| {
        call.get_raw(0).as_str().map_or_else(|_| call.get(0), |text| Ok(sortable(text).into()))
    }),
    ("klamm_midnight", 1, |call| {
        let time = call.get_raw(0).as_str().map(sortable).unwrap_or_default();
        time.strip_suffix(" 00:00:00").map_or_else(|| call.get(0), |date| Ok(date.to_owned().into()))
    }),
    ("klamm_time", 3, time),
    ("klamm_try_time", 3, |call| time(call).or_else(|_| call.get(0))),
    ("klamm_iso", 3, |call| {
        let time = kind(call)?.with_digits(call.get::<u8>(2)?.min(9));
        call.get_raw(0)
            .as_blob()
            .ok()
            .and_then(|bytes| show_time(bytes, time))
            .map_or_else(|| call.get(0), Ok)
    }),
    ("klamm_ticks", 2, |call| {
        let (value, tick) = (call.get_raw(0), call.get::<i64>(1)?);
        let ticks = value
            .as_blob()
            .ok()
            .and_then(|bytes| i64::try_from(unpack_time(bytes)?.checked_div_euclid(tick.into())?).ok());
        ticks.map(Value::Integer).ok_or_else(|| not_a(value, "a time"))
    }),
];

pub fn register(database: &Connection, limits: Limits) -> Result<()> {
    for (name, arguments, function) in SCALARS {
        database.create_scalar_function(name, arguments, PURE, move |call| {
            if (0..call.len()).any(|index| call.get_raw(index) == ValueRef::Null) {
                Ok(Value::Null)
            } else {
                function(call)
            }
        })?;
    }
    database.create_scalar_function("klamm_number", 3, PURE, |call| number_unless_word(call))?;
    aggregates::register(database, limits)
}

/// Takes a value, the result for a text without digits, and the index of the value's topic.
fn number_unless_word(call: &Context<'_>) -> Result<Value> {
    let value = call.get_raw(0);
    number(value).or_else(|error| {
        let word = value.as_str().ok().filter(|text| exact::is_placeholder(text)).ok_or(error)?;
        let topic = call.get::<u32>(2)? as usize;
        SKIPPED.get_or_init(|| {
            let rule = "aggregates skip such values, and they are neither less nor greater than a number";
            (topic, format!("'{word:.80}' is not a number: {rule}"))
        });
        call.get(1)
    })
}

/// The path within the payload, if the JSON is a Connect envelope and the path starts with a field.
fn payload_path(call: &Context<'_>) -> Option<String> {
    let path = call.get_raw(1).as_str().ok().filter(|path| !path.starts_with('['))?;
    let steps =
        path.strip_prefix('$').map_or_else(|| format!(".{}", serde_json::Value::from(path)), str::to_owned);
    let first = steps.strip_prefix('.')?.split(['.', '[']).next()?.trim_matches('"');
    Envelope::of(call.get_raw(0).as_bytes().ok()?)?;
    (!Envelope::MEMBERS.contains(&first)).then(|| format!("$.payload{steps}"))
}

/// Spells a time as `2026-01-31 12:00:00.5` in UTC. Any other text loses only the `T` after a date.
fn sortable(text: &str) -> String {
    let exact = Kind::Utc.parse(text).and_then(|(nanos, _)| Kind::Utc.with_digits(9).format_nanos(nanos));
    let text = exact
        .as_deref()
        .map_or(text, |exact| exact.trim_end_matches('Z').trim_end_matches('0').trim_end_matches('.'));
    match text.split_once('T') {
        Some((date, time)) if Kind::Date.parse(date).is_some() => format!("{date} {time}"),
        _ => text.to_owned(),
    }
}

fn failed(text: String) -> rusqlite::Error {
    rusqlite::Error::UserFunctionError(text.into())
}

fn not_a(value: ValueRef<'_>, expected: &str) -> rusqlite::Error {
    let placeholder = value.as_blob().ok().and_then(unpack_placeholder);
    let shown: String = text(placeholder.map_or(value, ValueRef::from)).chars().take(80).collect();
    failed(format!(
        "'{shown}' is not {expected}: exclude such values in WHERE, or convert them with CAST or CASE"
    ))
}

fn text(value: ValueRef<'_>) -> std::borrow::Cow<'_, str> {
    match value {
        ValueRef::Null => "".into(),
        ValueRef::Integer(number) => number.to_string().into(),
        ValueRef::Real(number) => format!("{number:?}").into(),
        ValueRef::Text(bytes) | ValueRef::Blob(bytes) => String::from_utf8_lossy(bytes),
    }
}

/// Reads a text that is a number or a boolean as a whole.
pub fn parse_number(text: &str) -> Option<Value> {
    let text = text.trim();
    let real = || text.parse().ok().filter(|real: &f64| !real.is_nan()).map(Value::Real);
    text.parse().ok().or_else(|| text.parse::<bool>().ok().map(i64::from)).map(Value::Integer).or_else(real)
}

fn number(value: ValueRef<'_>) -> Result<Value> {
    match value {
        // `->` gives JSON's null as text.
        ValueRef::Null | ValueRef::Text(b"null") => Ok(Value::Null),
        ValueRef::Integer(number) => Ok(number.into()),
        ValueRef::Real(number) => Ok(number.into()),
        ValueRef::Text(_) | ValueRef::Blob(_) => {
            parse_number(&text(value)).ok_or_else(|| not_a(value, "a number"))
        }
    }
}

/// A double counts as its shortest decimal form, which is what JSON had unless that was longer than 15 digits.
fn to_decimal(value: ValueRef<'_>) -> Result<BigDecimal> {
    let parsed = match value {
        ValueRef::Integer(number) => Some(number.into()),
        ValueRef::Blob(bytes) => unpack_decimal(bytes),
        ValueRef::Null | ValueRef::Real(_) | ValueRef::Text(_) => {
            decimal::parse(text(value).trim().trim_matches('"'))
        }
    };
    parsed.ok_or_else(|| not_a(value, "a decimal number"))
}

fn packed(value: &BigDecimal) -> Result<Value> {
    let bytes = decimal::is_within_limits(value).then(|| pack_decimal(value).into());
    bytes.ok_or_else(|| failed(format!("a decimal has more than {} digits: round it", decimal::DIGITS_MAX)))
}

/// Rounds to a whole number of the same type.
fn whole(value: ValueRef<'_>, mode: RoundingMode, round: fn(f64) -> f64) -> Result<Value> {
    if let ValueRef::Blob(_) = value {
        return packed(&to_decimal(value)?.with_scale_round(0, mode));
    }
    let number = number(value)?;
    Ok(if let Value::Real(real) = number { round(real).into() } else { number })
}

fn compute(call: &Context<'_>, operation: fn(BigDecimal, BigDecimal) -> Option<BigDecimal>) -> Result<Value> {
    operation(to_decimal(call.get_raw(0))?, to_decimal(call.get_raw(1))?)
        .map_or(Ok(Value::Null), |value| packed(&value))
}

fn kind(call: &Context<'_>) -> Result<Kind> {
    let code: u8 = call.get(1)?;
    Ok([Kind::Date, Kind::TimeOfDay, Kind::Local]
        .into_iter()
        .find(|kind| *kind as u8 == code)
        .unwrap_or(Kind::Utc))
}

/// Takes a text, a number or a packed time, the kind, and the nanoseconds of a tick; 0 if numbers have no known unit.
fn time(call: &Context<'_>) -> Result<Value> {
    let (value, kind, tick) = (call.get_raw(0), kind(call)?, call.get::<i64>(2)?);
    let word =
        value.as_str().ok().filter(|text| exact::is_placeholder(text) && parse_time(text, kind).is_none());
    if let Some(placeholder) = word.or_else(|| unpack_placeholder(value.as_blob().ok()?)) {
        return Ok(pack_placeholder(placeholder).into());
    }
    let counted = || match value.as_i64() {
        _ if tick == 0 => None,
        Ok(ticks) => Some(i128::from(ticks) * i128::from(tick)),
        Err(_) => (to_decimal(value).ok()? * tick).to_i128(),
    };
    let nanos = value.as_str().ok().and_then(|text| parse_time(text, kind));
    let nanos = nanos.or_else(|| unpack_time(value.as_blob().ok()?)).or_else(counted);
    nanos
        .map(|nanos| pack_time(nanos).into())
        .ok_or_else(|| not_a(value, &format!("a time such as '{}'", kind.example())))
}

pub fn parse_time(text: &str, kind: Kind) -> Option<i128> {
    kind.parse(text)
        .map(|(nanos, _)| nanos)
        .or_else(|| Some(INFINITIES.iter().find(|(name, _)| *name == text)?.1))
}

/// The text of a time, or else its ticks.
pub fn show_time(bytes: &[u8], time: Temporal) -> Option<Value> {
    let Some(nanos) = unpack_time(bytes) else {
        return unpack_placeholder(bytes).map(|text| text.to_owned().into());
    };
    time.format_nanos(nanos)
        .or_else(|| Some(INFINITIES.iter().find(|(_, end)| *end == nanos)?.0.to_owned()))
        .map(Value::Text)
        .or_else(|| i64::try_from(nanos / time.tick()).ok().map(Value::Integer))
}
