//! Numbers as Java prints them.

use std::fmt::{Debug, UpperExp};

/// Returns the text of `Double.toString`: 1024.0, 1.0E7.
pub(crate) fn double(value: f64) -> String {
    number(value)
}

/// Returns the text of `Float.toString`.
pub(crate) fn float(value: f32) -> String {
    number(value)
}

fn number(value: impl Copy + Debug + UpperExp + Into<f64>) -> String {
    let wide: f64 = value.into();
    if !wide.is_finite() {
        return format!("{wide}").replace("inf", "Infinity");
    }
    if wide == 0.0 || (1e-3..1e7).contains(&wide.abs()) {
        return format!("{value:?}");
    }
    let text = format!("{value:E}");
    match text.split_once('E') {
        Some((digits, exponent)) if !digits.contains('.') => format!("{digits}.0E{exponent}"),
        _ => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_written_as_by_java() {
        for (value, text) in [
            (0.0, "0.0"),
            (1024.0, "1024.0"),
            (12.5, "12.5"),
            (9_999_999.0, "9999999.0"),
            (10_000_000.0, "1.0E7"),
            (12_500_000.0, "1.25E7"),
            (0.0001, "1.0E-4"),
            (-0.0001, "-1.0E-4"),
            (f64::INFINITY, "Infinity"),
            (f64::NAN, "NaN"),
        ] {
            assert_eq!(double(value), text);
        }
        assert_eq!([float(0.1), float(1e10)], ["0.1", "1.0E10"]);
    }
}
