//! Time zones by the names that Java's `ZoneId.of` takes.

use std::borrow::Cow;

use jiff::tz::{Offset, TimeZone, TimeZoneDatabase};

/// Names of UTC, which an offset may follow.
const UTC_NAMES: [&str; 3] = ["UTC", "GMT", "UT"];
const OFFSET_SECONDS_MAX: i32 = 18 * 3_600;

#[derive(Clone, Debug)]
pub struct Zone {
    /// As Java prints it.
    pub id: Cow<'static, str>,
    pub rules: TimeZone,
}

impl Zone {
    pub const UTC: Self = Self { id: Cow::Borrowed("UTC"), rules: TimeZone::UTC };

    /// Takes a region such as `Europe/Berlin`, an offset such as `+02:00` or `UTC+2`, or `Z`.
    pub fn named(name: &str) -> Result<Self, String> {
        if name == "Z" || UTC_NAMES.contains(&name) {
            return Ok(Self { id: name.to_owned().into(), rules: TimeZone::UTC });
        }

        let prefix = UTC_NAMES.into_iter().find(|prefix| name.starts_with(prefix)).unwrap_or_default();
        if let Some(offset) = parse_offset(&name[prefix.len()..]) {
            let id = match (offset.seconds(), prefix) {
                (0, "") => "Z".to_owned(),
                (0, _) => prefix.to_owned(),
                _ => format!("{prefix}{}", format_offset(offset, OffsetStyle::FULL)),
            };
            return Ok(Self { id: id.into(), rules: TimeZone::fixed(offset) });
        }

        let rules = region(name).ok_or_else(|| {
            format!(
                "'{name:.80}' is no known time zone: write one such as 'Europe/Berlin', 'UTC' or '+02:00'"
            )
        })?;
        Ok(Self { id: name.to_owned().into(), rules })
    }
}

/// Uses only the bundled rules, as Java does, so that a script has the same results on every machine.
fn region(name: &str) -> Option<TimeZone> {
    let rules = TimeZoneDatabase::bundled().get(name).ok()?;
    // Unlike Java, the lookup ignores case.
    (rules.iana_name() == Some(name)).then_some(rules)
}

/// Reads `+2`, `+02`, `+0200`, `+02:00`, and the last two with seconds.
pub fn parse_offset(text: &str) -> Option<Offset> {
    let digits = text.strip_prefix(['+', '-'])?;
    if !digits.bytes().all(|byte| byte.is_ascii_digit() || byte == b':') {
        return None;
    }

    let parts = match digits.as_bytes() {
        [_] | [_, _] => [digits, "0", "0"],
        [_, _, _, _] => [&digits[..2], &digits[2..], "0"],
        [_, _, b':', _, _] => [&digits[..2], &digits[3..], "0"],
        [_, _, _, _, _, _] => [&digits[..2], &digits[2..4], &digits[4..]],
        [_, _, b':', _, _, b':', _, _] => [&digits[..2], &digits[3..5], &digits[6..]],
        _ => return None,
    };
    let mut seconds = 0;
    for part in parts {
        seconds = 60 * seconds + part.parse::<i32>().ok().filter(|count| *count < 60)?;
    }
    if seconds > OFFSET_SECONDS_MAX {
        return None;
    }

    Offset::from_seconds(if text.starts_with('-') { -seconds } else { seconds }).ok()
}

/// Which parts of an offset are written. Those beyond `parts_min` are left out if they are zero.
#[derive(Clone, Copy, Debug)]
pub struct OffsetStyle {
    pub separator: &'static str,
    /// 1 for hours, 2 for minutes and 3 for seconds.
    pub parts_min: usize,
    pub parts_max: usize,
}

impl OffsetStyle {
    pub const FULL: Self = Self { separator: ":", parts_min: 2, parts_max: 3 };
}

pub fn format_offset(offset: Offset, style: OffsetStyle) -> String {
    let seconds = offset.seconds().unsigned_abs();
    let mut parts = vec![seconds / 3_600, seconds / 60 % 60, seconds % 60];
    parts.truncate(style.parts_max);
    while parts.len() > style.parts_min && parts.last() == Some(&0) {
        parts.pop();
    }

    let sign = if offset.is_negative() { '-' } else { '+' };
    let parts: Vec<_> = parts.iter().map(|part| format!("{part:02}")).collect();
    format!("{sign}{}", parts.join(style.separator))
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;

    #[test]
    fn a_region_has_its_offset() {
        let tokyo = region("Asia/Tokyo").expect("a bundled region");
        assert_eq!(tokyo.to_offset(Timestamp::UNIX_EPOCH), jiff::tz::offset(9));
    }

    #[test]
    fn only_the_exact_name_of_a_region_is_known() {
        for name in ["Europe/Berlin", "Etc/UTC", "Etc/GMT+1", "US/Pacific"] {
            assert!(region(name).is_some(), "{name}");
        }
        for name in ["europe/berlin", "Europe/BERLIN", "Etc/Unknown", "localtime", "right/UTC"] {
            assert!(region(name).is_none(), "{name}");
        }
    }
}
