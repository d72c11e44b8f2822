//! `multipleOf` in decimal arithmetic: in binary, 19.99 is not a multiple of 0.01.

use klamm_schema::json::Number;

/// The magnitude `digits` × 10^`exponent`. `digits` has no trailing zeros.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Decimal {
    pub digits: u64,
    pub exponent: i32,
}

impl Decimal {
    /// The shortest decimal that identifies `value`, if that is finite.
    pub fn new(value: f64) -> Option<Self> {
        let text = format!("{:e}", value.abs());
        let (mantissa, exponent) = text.split_once('e')?;
        let digits = mantissa.replace('.', "");
        let exponent = exponent.parse::<i32>().ok()? + 1 - i32::try_from(digits.len()).ok()?;
        Some(Self { digits: digits.parse().ok()?, exponent })
    }

    /// Exact for an integer of up to 64 bits.
    pub fn of(number: &Number) -> Option<Self> {
        let Ok(digits) = number.literal().trim_start_matches('-').parse() else {
            return Self::new(number.as_f64());
        };
        let mut exact = Self { digits, exponent: 0 };
        while exact.digits != 0 && exact.digits.is_multiple_of(10) {
            exact = Self { digits: exact.digits / 10, exponent: exact.exponent + 1 };
        }
        Some(exact)
    }

    pub fn is_multiple_of(self, divisor: Self) -> bool {
        if self.digits == 0 || divisor.digits == 0 || self.exponent < divisor.exponent {
            return self.digits == 0;
        }
        let modulus = u128::from(divisor.digits);
        let shifts = divisor.exponent..self.exponent;
        shifts.fold(u128::from(self.digits) % modulus, |rest, _| rest * 10 % modulus) == 0
    }
}
