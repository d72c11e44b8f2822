//! Decimals inside SQLite, which has none: blobs whose bytes sort as the values do.
//!
//! Equal values have equal bytes, so comparisons, sorts, groups, `DISTINCT` and indexes need no help.

use bigdecimal::BigDecimal;
use bigdecimal::num_bigint::{BigInt, Sign};

use klamm_schema::value::decimal;

const NEGATIVE: u8 = 0;
const ZERO: u8 = 1;
const POSITIVE: u8 = 2;

/// The sign, the position of the point, the digits without trailing zeros, and a terminator. All but the sign is inverted for
/// a negative number.
pub fn pack_decimal(value: &BigDecimal) -> Vec<u8> {
    let (unscaled, scale) = value.as_bigint_and_scale();
    let (sign, digits) = unscaled.to_radix_be(10);
    let Some(last) = digits.iter().rposition(|digit| *digit != 0) else { return vec![ZERO] };
    let point = (digits.len() as i64 - scale) ^ i64::MIN;
    let (sign, mask) = if sign == Sign::Minus { (NEGATIVE, 0xff) } else { (POSITIVE, 0) };
    let magnitude =
        point.to_be_bytes().into_iter().chain(digits[..=last].iter().map(|digit| digit + 1)).chain([0]);
    [sign].into_iter().chain(magnitude.map(|byte| byte ^ mask)).collect()
}

pub fn unpack_decimal(bytes: &[u8]) -> Option<BigDecimal> {
    let (sign, mask, rest) = match bytes {
        [ZERO] => return Some(BigDecimal::default()),
        [NEGATIVE, rest @ .., 0xff] => (Sign::Minus, 0xff, rest),
        [POSITIVE, rest @ .., 0] => (Sign::Plus, 0, rest),
        _ => return None,
    };
    let (point, digits) = rest.split_first_chunk()?;
    let point = i64::from_be_bytes(point.map(|byte| byte ^ mask)) ^ i64::MIN;
    let digits: Vec<u8> = digits.iter().map(|byte| (byte ^ mask).wrapping_sub(1)).collect();
    let value =
        BigDecimal::new(BigInt::from_radix_be(sign, &digits, 10)?, (digits.len() as i64).checked_sub(point)?);
    Some(value).filter(decimal::is_within_limits)
}

/// With at least so many decimal places.
pub fn show_decimal(value: &BigDecimal, scale: u8) -> String {
    decimal::format(&value.with_scale(value.fractional_digit_count().max(scale.into())))
}

/// The nearest double.
pub fn nearest(value: &BigDecimal) -> f64 {
    value.to_scientific_notation().parse().unwrap_or(f64::NAN)
}

/// The nearest double. The library's division computes 100 digits, one at a time.
pub fn quotient(dividend: BigDecimal, divisor: BigDecimal) -> f64 {
    const DIGITS: i64 = 30;
    let scale = dividend.fractional_digit_count() + divisor.digits().cast_signed() + DIGITS;
    let (divisor, own_scale) = divisor.into_bigint_and_exponent();
    nearest(&BigDecimal::new(
        dividend.with_scale(scale).into_bigint_and_exponent().0 / divisor,
        scale - own_scale,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_sort_as_the_numbers_do() {
        let sorted = "-1e40 -100 -12.51 -12.5 -12 -0.001 0.00 1e-30 0.1 0.101 1 9.99 10.0 10.000000000000000000001 1e40";
        let numbers: Vec<_> = sorted.split(' ').map(|text| decimal::parse(text).expect(text)).collect();
        let packed: Vec<_> = numbers.iter().map(pack_decimal).collect();
        assert!(packed.is_sorted_by(|one, next| one < next));
        for (number, bytes) in numbers.iter().zip(&packed) {
            assert_eq!(
                (unpack_decimal(bytes).as_ref(), &pack_decimal(&number.with_scale(50))),
                (Some(number), bytes)
            );
        }
    }
}
