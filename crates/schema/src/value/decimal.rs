//! Exact decimals, stored as a big-endian two's complement integer and a scale.

use bigdecimal::num_bigint::BigInt;
use bigdecimal::{BigDecimal, Zero as _};

use crate::json::Json;

/// Limit for the digits and for the scale. Converting a number takes quadratic time, and `1e999999999` is short.
pub const DIGITS_MAX: u64 = 450;

pub fn is_within_limits(value: &BigDecimal) -> bool {
    value.fractional_digit_count().unsigned_abs() <= DIGITS_MAX && value.digits() <= DIGITS_MAX
}

/// Reads `12.50` or `1.25e1`.
pub fn parse(text: &str) -> Option<BigDecimal> {
    // The library also accepts `1_000`.
    let is_number = text.len() as u64 <= 2 * DIGITS_MAX + 2 && text.parse::<f64>().is_ok();
    is_number.then(|| text.parse().ok()).flatten().filter(is_within_limits)
}

/// A JSON number without an exponent, with all digits of the scale.
pub fn format(value: &BigDecimal) -> String {
    if value.is_zero() && value.fractional_digit_count() < 0 {
        "0".to_owned()
    } else {
        value.to_plain_string()
    }
}

pub fn from_bytes(bytes: &[u8], scale: i64) -> Result<BigDecimal, String> {
    let value = (bytes.len() as u64 <= DIGITS_MAX)
        .then(|| BigDecimal::new(BigInt::from_signed_bytes_be(bytes), scale));
    value.filter(is_within_limits).ok_or_else(|| format!("the decimal has more than {DIGITS_MAX} digits"))
}

/// A decimal as it is stored.
pub struct Stored {
    pub bytes: Vec<u8>,
    pub scale: i64,
    pub digits: u64,
}

/// Converts a user's number without rounding. It keeps its own scale unless the schema has one.
pub fn store(value: &Json, scale: Option<i64>) -> Result<Stored, String> {
    // `"12"` may be two bytes in Confluent's notation.
    let text =
        value.as_number().map(|number| number.literal()).or(value.as_str().filter(|text| text.contains('.')));
    let given = text.and_then(parse).ok_or("expected a decimal number without quotes, such as 12.50")?;
    let scale = scale.unwrap_or(given.fractional_digit_count());
    let scaled = (scale.unsigned_abs() <= DIGITS_MAX)
        .then(|| given.with_scale(scale))
        .filter(|scaled| *scaled == given);
    let scaled = scaled.ok_or_else(|| format!("the field has {scale} decimal places; round the number"))?;
    Ok(Stored {
        digits: scaled.digits(),
        bytes: scaled.into_bigint_and_exponent().0.to_signed_bytes_be(),
        scale,
    })
}
