//! Dates and durations in the formats of Kafka's tools.

use klamm_base::types::{TimestampMs, datetime};

/// Parses the value of `--to-datetime`. As in Kafka, a date needs a time.
pub(crate) fn parse_date_time(text: &str) -> Option<TimestampMs> {
    datetime::parse_date_time(text).filter(|_| text.contains('T'))
}

/// Parses the value of `--by-duration`, such as `P1DT2H30M`, as milliseconds.
pub(crate) fn parse_duration(text: &str) -> Option<i64> {
    datetime::parse_java_duration_ms(text.trim())
}

/// Formats a time as `2026-01-31 23:59:59:999`, in UTC.
pub(crate) fn format_date_time(at_ms: TimestampMs) -> String {
    datetime::format(at_ms, "%Y-%m-%d %H:%M:%S:%3f")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_date_needs_a_time_and_a_valid_offset() {
        assert_eq!(parse_date_time("2024-01-01T12:00:00.000+02:00"), Some(1_704_103_200_000));
        for text in ["2024-01-01", "2024-01-01T12:00:00.000+2", "2024-01-01T12:00:00.000+2:00"] {
            assert_eq!(parse_date_time(text), None, "{text}");
        }
    }

    #[test]
    fn dates_are_formatted_as_by_kafkas_tools() {
        assert_eq!(format_date_time(0), "1970-01-01 00:00:00:000");
        assert_eq!(format_date_time(1_798_029_296_789), "2026-12-23 12:34:56:789");
    }
}
