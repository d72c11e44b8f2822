//! Numbers as written, and as Java prints them.

use std::fmt::LowerExp;

use super::Dialect;

/// Characters of one number, as in Jackson.
pub(super) const NUMBER_LENGTH: usize = 1_000;

/// A number in the form of its source, of any size and precision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Number(pub(super) Box<str>);

impl Number {
    /// A JSON number, or from a double or [`Dialect::JsonSchema`] also `NaN`, `Infinity` or `-Infinity`.
    pub fn literal(&self) -> &str {
        &self.0
    }

    /// Whether it has neither a fraction nor an exponent: `1.0` is not an integer.
    pub fn is_integer(&self) -> bool {
        self.0.bytes().all(|byte| byte.is_ascii_digit() || byte == b'-')
    }

    /// `None` unless it [is an integer](Self::is_integer) within range.
    pub fn as_i64(&self) -> Option<i64> {
        self.0.parse().ok()
    }

    /// The nearest double, which may be infinite.
    pub fn as_f64(&self) -> f64 {
        self.0.parse().unwrap_or(f64::NAN)
    }

    pub(super) fn write(&self, dialect: Dialect, out: &mut String) {
        let text = match dialect {
            Dialect::Standard => self.0.to_string(),
            Dialect::Avro | Dialect::JsonSchema if &*self.0 == "-0" => "0".to_owned(),
            Dialect::Avro | Dialect::JsonSchema if self.is_integer() => self.0.to_string(),
            Dialect::Avro => java_double(self.as_f64()),
            Dialect::JsonSchema if self.0.ends_with(char::is_alphabetic) => java_double(self.as_f64()),
            // Only a record can have a number without such a form.
            Dialect::JsonSchema => readable_decimal(&self.0).unwrap_or_else(|| self.0.to_string()),
        };
        out.push_str(&text);
    }
}

impl From<i64> for Number {
    fn from(value: i64) -> Self {
        Self(value.to_string().into())
    }
}

impl From<&bigdecimal::BigDecimal> for Number {
    fn from(value: &bigdecimal::BigDecimal) -> Self {
        Self(crate::value::decimal::format(value).into())
    }
}

impl From<f64> for Number {
    fn from(value: f64) -> Self {
        Self(java_double(value).trim_matches('"').into())
    }
}

/// A double as Jackson writes it on Java 19 or later: `1.0`, `1.0E7`, and with quotes `"NaN"` and `"Infinity"`.
pub fn java_double(value: f64) -> String {
    java_binary(value)
}

/// Like [`java_double`], with the digits that identify a float.
pub fn java_float(value: f32) -> String {
    java_binary(value)
}

fn java_binary(value: impl LowerExp) -> String {
    let mut text = format!("{value:e}");
    if !text.contains('.') {
        // Java prints at least two digits, and the nearest ones: `4.9E-324`, not `5.0E-324`.
        text = format!("{value:.1e}");
    }
    let Some((mantissa, exponent)) = text.split_once('e') else {
        return format!("\"{}\"", text.replace("inf", "Infinity"));
    };
    let (sign, mantissa) = mantissa.split_at(usize::from(mantissa.starts_with('-')));
    let digits = mantissa.replace('.', "");
    let digits = digits.trim_end_matches('0');
    match exponent.parse::<isize>() {
        Ok(exponent @ 0..7) => {
            let whole = exponent.unsigned_abs() + 1;
            let padded = format!("{digits:0<width$}", width = whole + 1);
            format!("{sign}{}.{}", &padded[..whole], &padded[whole..])
        }
        Ok(exponent @ -3..0) => format!("{sign}0.{}{digits}", "0".repeat(exponent.unsigned_abs() - 1)),
        _ => format!("{sign}{mantissa}E{exponent}"),
    }
}

/// [`java_decimal`], unless the result is too long, or has too large an exponent, to be read again.
pub(super) fn readable_decimal(literal: &str) -> Option<String> {
    java_decimal(literal).filter(|text| text.len() <= NUMBER_LENGTH && java_decimal(text).is_some())
}

/// `BigDecimal.toString` of a JSON number. `None` if it is not finite, or its scale exceeds 32 bits.
fn java_decimal(literal: &str) -> Option<String> {
    let (sign, magnitude) = literal.split_at(usize::from(literal.starts_with('-')));
    if !magnitude.starts_with(|first: char| first.is_ascii_digit()) {
        return None;
    }
    let (mantissa, exponent) = magnitude.split_once(['e', 'E']).unwrap_or((magnitude, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let scale = i32::try_from(fraction.len()).ok()?.checked_sub(exponent.parse().ok()?)?;
    let digits = format!("{whole}{fraction}");
    let (sign, digits) = match digits.trim_start_matches('0') {
        "" => ("", "0"),
        digits => (sign, digits),
    };
    let adjusted = i64::try_from(digits.len()).ok()? - 1 - i64::from(scale);
    Some(match usize::try_from(scale) {
        Ok(0) => format!("{sign}{digits}"),
        Ok(scale) if adjusted >= -6 => {
            let padded = format!("{digits:0>width$}", width = scale + 1);
            let (whole, fraction) = padded.split_at(padded.len() - scale);
            format!("{sign}{whole}.{fraction}")
        }
        _ => {
            let (first, rest) = digits.split_at(1);
            format!("{sign}{first}{}{rest}E{adjusted:+}", if rest.is_empty() { "" } else { "." })
        }
    })
}
