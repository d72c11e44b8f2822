//! Numbers, sizes and times as text.

use std::fmt::Display;

use indicatif::HumanBytes;
use maud::{Html, html};

pub(crate) use klamm_base::text::clipped;
use klamm_base::types::TimestampMs;
use klamm_base::types::datetime::{format, format_iso};

/// In place of a value that is not known.
pub(crate) const UNKNOWN: &str = "–";

/// An integer with thousands separators.
pub(crate) fn number(value: impl Display) -> String {
    let text = value.to_string();
    let digits = text.trim_start_matches('-');
    let mut grouped = text[..text.len() - digits.len()].to_owned();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            grouped.push(',');
        }
        grouped.push(digit);
    }
    grouped
}

pub(crate) fn optional<T>(value: Option<T>, show: impl FnOnce(T) -> String) -> String {
    value.map_or_else(|| UNKNOWN.to_owned(), show)
}

/// A number with its noun, in the plural unless it is 1.
pub(crate) fn count(value: impl Display, noun: &str) -> String {
    let value = number(value);
    format!("{value} {noun}{}", if value == "1" { "" } else { "s" })
}

/// A number with at most three significant digits and an SI prefix, such as `1.2k`.
pub(crate) fn compact(mut value: f64) -> String {
    let mut prefix = "";
    for next in ["k", "M", "G", "T", "P"] {
        if value < 999.5 {
            break;
        }
        value /= 1_000.0;
        prefix = next;
    }
    let digits = if value < 99.95 { format!("{value:.1}") } else { format!("{value:.0}") };
    format!("{}{prefix}", digits.strip_suffix(".0").unwrap_or(&digits))
}

/// Kafka's responses have a negative size where it is not known.
pub(crate) fn bytes(value: i64) -> String {
    optional(u64::try_from(value).ok(), |value| HumanBytes(value).to_string())
}

pub(crate) fn size(value: usize) -> String {
    HumanBytes(value as u64).to_string()
}

#[expect(clippy::cast_possible_truncation, reason = "the cast saturates")]
pub(crate) fn byte_rate(value: f64) -> String {
    format!("{}/s", HumanBytes(value.round() as u64))
}

/// A duration in its largest unit that leaves at least 2.
pub(crate) fn duration(ms: i64) -> String {
    let units = [(86_400_000, "days"), (3_600_000, "h"), (60_000, "min"), (1_000, "s")];
    let (unit_ms, unit) = units.into_iter().find(|(unit_ms, _)| ms >= 2 * unit_ms).unwrap_or((1, "ms"));
    format!("{} {unit}", number(ms.max(0) / unit_ms))
}

/// A time in UTC. The script changes it to the browser's time zone.
pub(crate) fn time(at_ms: TimestampMs) -> Html {
    let iso = format_iso(at_ms);
    html! { time datetime=(iso) title=(iso) data-local { (format(at_ms, "%Y-%m-%d %H:%M:%S%.3f UTC")) } }
}

pub(crate) fn ago(at_ms: TimestampMs, now_ms: TimestampMs) -> Html {
    let iso = format_iso(at_ms);
    let age_ms = now_ms.saturating_sub(at_ms);
    html! { time datetime=(iso) title=(iso) { @if age_ms < 2_000 { "just now" } @else { (duration(age_ms)) " ago" } } }
}

/// The first few items, and how many more there are.
pub(crate) fn some(items: impl IntoIterator<Item = impl Display>, limit: usize) -> String {
    let mut items = items.into_iter();
    let first: Vec<String> = items.by_ref().take(limit).map(|item| item.to_string()).collect();
    match items.count() {
        0 => first.join(", "),
        more => format!("{} and {} more", first.join(", "), number(more)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_short_and_exact_where_they_fit() {
        assert_eq!([0, 999, 1_000, -1_234_567].map(number), ["0", "999", "1,000", "-1,234,567"]);
        assert_eq!([999.0, 1_000.0, 1_250_000.0, 999_600.0].map(compact), ["999", "1k", "1.2M", "1M"]);
        assert_eq!([-1, 0, 1_536].map(bytes), [UNKNOWN, "0 B", "1.50 KiB"]);
        assert_eq!([-5, 1_999, 2_000, 604_800_000].map(duration), ["0 ms", "1,999 ms", "2 s", "7 days"]);
        assert_eq!([count(1, "record"), count(2_000, "record")], ["1 record", "2,000 records"]);
        assert_eq!([some(1..3, 2), some(1..6, 2)], ["1, 2", "1, 2 and 3 more"]);
    }
}
