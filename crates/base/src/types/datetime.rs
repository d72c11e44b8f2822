//! Parsers of dates and durations for the whole program. The resolution is one millisecond.

use std::sync::LazyLock;

use jiff::civil::DateTime;
use jiff::fmt::strtime::BrokenDownTime;
use jiff::tz::Offset;
use jiff::{SignedDuration, Span, SpanRelativeTo, Timestamp};
use regex::Regex;

use super::TimestampMs;

/// Formats of a date and time, the longest first.
const DATE_TIMES: [&str; 4] =
    ["%Y-%m-%dT%H:%M:%S%.f", "%Y-%m-%d %H:%M:%S%.f", "%Y-%m-%dT%H:%M", "%Y-%m-%d %H:%M"];
const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);
/// Formats of an offset from UTC: `+02:00`, `+0200` and `+02`.
const OFFSETS: [&str; 3] = ["%:z", "%z", "%:::z"];

/// Grammar of Java's `Duration.parse`, which Kafka uses. Unlike ISO 8601 it has a sign for each part, no weeks, and fractions
/// only of seconds.
static JAVA_DURATION: LazyLock<Option<Regex>> = LazyLock::new(|| {
    let number = "[-+]?[0-9]+";
    let seconds = format!("{number}(?:[.,][0-9]{{1,9}})?");
    Regex::new(&format!("^[-+]?P({number}D)?(?:T({number}H)?({number}M)?({seconds}S)?)?$")).ok()
});

/// Parses `2026-01-31`, or `2026-01-31T23:59:59.999` with optional seconds, fraction and offset (`Z`, `+02:00`). The default
/// is UTC.
pub fn parse_date_time(text: &str) -> Option<TimestampMs> {
    let text = text.trim();
    // jiff would read `01-02-03` as a date in the year 1, and second 60 as 59.
    if text.find('-') != Some(4) || text.contains(":60") {
        return None;
    }
    let with_time = DATE_TIMES.iter().find_map(|format| BrokenDownTime::parse_prefix(format, text).ok());
    let (time, offset) = match with_time {
        Some((time, length)) => (time, utc_offset(text.get(length..)?.trim_start())?),
        None => (BrokenDownTime::parse("%Y-%m-%d", text).ok()?, Offset::UTC),
    };
    // jiff's `Timestamp` ends before 9999-12-31, which is a common way to write "never".
    let local_ms = i64::try_from(time.to_datetime().ok()?.duration_since(EPOCH).as_millis()).ok()?;
    Some(local_ms - i64::from(offset.seconds()) * 1_000)
}

fn utc_offset(text: &str) -> Option<Offset> {
    // Java prints the zone after the offset, as in `+01:00[Europe/Paris]`. The offset decides.
    let with_zone = text.strip_suffix(']').and_then(|text| text.split_once('['));
    let text = with_zone.map(|(offset, _)| offset).filter(|offset| !offset.is_empty()).unwrap_or(text);
    if matches!(text, "" | "Z") {
        return Some(Offset::UTC);
    }
    OFFSETS.iter().find_map(|format| BrokenDownTime::parse(format, text).ok()?.offset())
}

/// Formats a time in UTC with a `strftime` pattern. One beyond the year 9999 is written in milliseconds.
pub fn format(at_ms: TimestampMs, pattern: &str) -> String {
    Timestamp::from_millisecond(at_ms)
        .map_or_else(|_| at_ms.to_string(), |at| at.strftime(pattern).to_string())
}

/// Formats a time as `2026-01-31T23:59:59.999Z`.
pub fn format_iso(at_ms: TimestampMs) -> String {
    format(at_ms, "%Y-%m-%dT%H:%M:%S%.3fZ")
}

/// Parses `250ms`, `1.5s`, `1h30m` or `7d` as milliseconds.
///
/// # Errors
/// The text is no duration, or is negative, too long or not a whole number of milliseconds.
pub fn parse_duration_ms(text: &str) -> Result<i64, String> {
    let invalid =
        || format!("invalid duration {text}: expected a value such as 250ms, 1.5s, 5m, 1h30m or 7d");
    // jiff would read the clock time 01:30:00 as a duration, and 1,000s as one second.
    let is_plain = text.ends_with(|last: char| last.is_ascii_alphabetic()) && !text.contains(',');
    let duration =
        any_duration(text).filter(|duration| is_plain && !duration.is_negative()).ok_or_else(invalid)?;
    if duration.subsec_nanos() % 1_000_000 != 0 {
        return Err(format!("{text} is not a whole number of milliseconds"));
    }
    i64::try_from(duration.as_millis()).map_err(|_| format!("{text} is too long"))
}

/// Parses a duration of Kafka's options and keys, such as `P1DT2H30M`, as milliseconds. It may be negative.
pub fn parse_java_duration_ms(text: &str) -> Option<i64> {
    let text = text.to_ascii_uppercase();
    let parts = JAVA_DURATION.as_ref()?.captures(&text).filter(|_| !text.ends_with(['P', 'T']))?;
    let mut total = SignedDuration::ZERO;
    for part in parts.iter().skip(1).flatten().map(|part| part.as_str()) {
        total = total.checked_add(any_duration(&part.to_ascii_lowercase())?)?;
    }
    let total = if text.starts_with('-') { total.checked_neg()? } else { total };
    i64::try_from(total.as_millis()).ok()
}

/// `SignedDuration` has the larger range, and only `Span` has days and weeks. Months and years have no fixed length.
fn any_duration(text: &str) -> Option<SignedDuration> {
    let span = || text.parse::<Span>().ok()?.to_duration(SpanRelativeTo::days_are_24_hours()).ok();
    text.parse().ok().or_else(span)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_have_an_optional_time_and_offset() {
        for (text, ms) in [
            ("1970-01-01T00:00:00.000", 0),
            ("2026-12-23T12:34:56.789", 1_798_029_296_789),
            ("2026-12-23T12:34:56", 1_798_029_296_000),
            ("2026-12-23 12:34:56", 1_798_029_296_000),
            ("2026-12-23T12:34Z", 1_798_029_240_000),
            ("2026-12-23T12:34:56.7891234", 1_798_029_296_789),
            ("2026-12-23T12:34:56.5Z", 1_798_029_296_500),
            ("2026-12-23T14:34:56.000+02:00", 1_798_029_296_000),
            ("2026-12-23T14:34:56+02", 1_798_029_296_000),
            ("2026-12-23T10:04:56.000-0230", 1_798_029_296_000),
            ("2024-2-29T0:0:0", 1_709_164_800_000),
            ("2024-02-29", 1_709_164_800_000),
            ("2026-12-23T12:34:56Z[UTC]", 1_798_029_296_000),
            ("2026-12-23T13:34:56+01:00[Europe/Paris]", 1_798_029_296_000),
            ("9999-12-31T23:59:59.999Z", 253_402_300_799_999),
        ] {
            assert_eq!(parse_date_time(text), Some(ms), "{text}");
        }
    }

    #[test]
    fn malformed_dates_and_offsets_are_rejected() {
        for offset in
            ["+2", "+2:00", "+02:0", "+020", "+", "Zulu", "Z+02", "+02:00x", "+99:00", " CET", ".+5"]
        {
            assert_eq!(parse_date_time(&format!("2026-12-23T12:34:56{offset}")), None, "{offset}");
        }
        for text in [
            "2026-02-29T00:00:00",
            "2026-12-23T24:00:00",
            "2026-12-23T12:34:60",
            "2026-12-23T12:34:99",
            "2026-12-23T12",
            "2026-12-23T12:34:56[Europe/Paris]",
            "2026-12-23+02",
            "01-02-03",
            "yesterday",
            "",
        ] {
            assert_eq!(parse_date_time(text), None, "{text}");
        }
    }

    #[test]
    fn durations_have_units() {
        for (text, ms) in [
            ("0s", 0),
            ("250ms", 250),
            ("1.5s", 1_500),
            ("90m", 5_400_000),
            ("1h30m", 5_400_000),
            ("7d", 604_800_000),
            ("1d12h", 129_600_000),
            ("9223372036854775807ms", i64::MAX),
        ] {
            assert_eq!(parse_duration_ms(text), Ok(ms), "{text}");
        }
        for text in
            ["", "2", "7x", "-1s", "1h ago", "1mo", "1y", "1M", "01:30:00", "0.5ms", "9223372036854775807s"]
        {
            assert!(parse_duration_ms(text).is_err(), "{text}");
        }
        assert!(parse_duration_ms("1,000s").is_err());
    }

    #[test]
    fn kafkas_durations_are_those_of_java() {
        for (text, ms) in [
            ("PT0S", Some(0)),
            ("P1D", Some(86_400_000)),
            ("p1dt2h30m", Some(95_400_000)),
            ("PT1.5S", Some(1_500)),
            ("PT1,5S", Some(1_500)),
            ("PT-1.5S", Some(-1_500)),
            ("-PT1M", Some(-60_000)),
            ("PT1H-30M", Some(1_800_000)),
            ("P", None),
            ("PT", None),
            ("P1DT", None),
            ("P1W", None),
            ("P1M", None),
            ("PT1.5H", None),
            ("PT1M2H", None),
            ("1d", None),
        ] {
            assert_eq!(parse_java_duration_ms(text), ms, "{text}");
        }
    }

    #[test]
    fn times_are_formatted_in_utc() {
        assert_eq!(format_iso(0), "1970-01-01T00:00:00.000Z");
        assert_eq!(format_iso(1_798_029_296_789), "2026-12-23T12:34:56.789Z");
        assert_eq!(format_iso(i64::MAX), "9223372036854775807");
    }
}
