//! Releases of Apache Kafka that `--kafka-version` can name, with the API versions and feature levels recorded from them.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::LazyLock;

use crate::BrokerConfig;
use crate::key::ParsedConfigValue;

pub const KEY: &str = "klamm.kafka.version";

static RELEASES: LazyLock<Vec<Release>> = LazyLock::new(|| {
    parse(include_str!("releases.txt")).expect("the table is a constant, covered by a test")
});

/// The response of a new cluster's broker to ApiVersions.
#[derive(Debug, Default)]
pub struct Release {
    /// Major and minor version, such as `3.9`.
    pub name: &'static str,
    /// Versions by API key.
    pub apis: BTreeMap<i16, RangeInclusive<i16>>,
    /// Supported levels by feature.
    pub features: BTreeMap<&'static str, RangeInclusive<i16>>,
    finalized: BTreeMap<&'static str, i16>,
}

impl Release {
    fn named(name: &str) -> Option<&'static Self> {
        RELEASES.iter().find(|release| release.name == name.trim())
    }

    /// Returns the release that a configuration names.
    pub fn of(config: &BrokerConfig) -> Option<&'static Self> {
        Self::named(config.klamm_kafka_version.as_deref()?)
    }

    /// Limits the level of a feature to that of a new cluster of this release.
    pub fn limit(&self, feature: &str, level: i16) -> i16 {
        level.min(self.finalized.get(feature).copied().unwrap_or(0))
    }
}

fn parse(table: &'static str) -> Option<Vec<Release>> {
    let mut rows = table.lines().filter(|line| !line.starts_with('#')).map(str::split_whitespace);
    let mut releases: Vec<_> =
        rows.next()?.skip(2).map(|name| Release { name, ..Release::default() }).collect();

    for mut row in rows {
        let kind = row.next()?;
        let name = row.next()?;
        for (release, cell) in releases.iter_mut().zip(row).filter(|(_, cell)| *cell != "none") {
            let (min, max) = cell.split_once('-')?;
            let range = min.parse().ok()?..=max.parse().ok()?;
            match kind {
                "api" => drop(release.apis.insert(name.parse().ok()?, range)),
                "supported" => drop(release.features.insert(name, range)),
                "finalized" => drop(release.finalized.insert(name, *range.end())),
                _ => return None,
            }
        }
    }
    Some(releases)
}

/// Checks a value of [`KEY`]. An empty one names no release.
pub(crate) fn check(value: &ParsedConfigValue) -> Result<(), String> {
    let ParsedConfigValue::Text(name) = value else { return Ok(()) };
    if name.is_empty() || Release::named(name).is_some() {
        return Ok(());
    }
    let names: Vec<_> = RELEASES.iter().map(|release| release.name).collect();
    Err(format!("unknown Kafka version: use one of {}", names.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_version_is_refused_with_the_list() {
        let named = |name: &str| {
            let config = BrokerConfig::from_static([(KEY.to_owned(), name.to_owned())].into());
            config.map(|config| Release::of(&config).map(|release| release.name))
        };
        assert_eq!([named(" 4.0"), named("")], [Ok(Some("4.0")), Ok(None)]);
        for name in ["3.8", "4", "3.9.1", "latest"] {
            assert!(
                named(name).is_err_and(|error| error.0.ends_with("3.9, 4.0, 4.1, 4.2, 4.3, 4.4")),
                "{name}"
            );
        }
    }
}
