//! Configurations to set and to remove.

use std::collections::BTreeMap;
use std::path::Path;

use klamm_client::client_config;
use klamm_client::failure::Failure;

/// Changes of `--alter`.
#[derive(Clone, Debug, Default)]
pub(super) struct Changes {
    pub(super) set: BTreeMap<String, String>,
    pub(super) removed: Vec<String>,
}

impl Changes {
    pub(super) fn new(added: Option<&str>, file: Option<&Path>, removed: &[String]) -> Result<Self, Failure> {
        let mut set = file.map(client_config::read).transpose()?.unwrap_or_default();
        if let Some(added) = added {
            set.extend(parse(added)?);
        }
        let is_valid = |c: char| c.is_ascii_alphanumeric() || matches!(c, '$' | '.' | '_' | '-');
        if let Some(key) = set.keys().find(|key| !key.chars().all(is_valid)) {
            return Err(Failure::Usage(format!("Invalid character found for config key: {key}")));
        }
        Ok(Self { set, removed: removed.iter().map(|key| key.trim().to_owned()).collect() })
    }

    /// The changes as pairs; a configuration without a value is removed.
    pub(super) fn pairs(&self) -> Vec<(String, Option<String>)> {
        let removed = self.removed.iter().map(|key| (key.clone(), None));
        removed.chain(self.set.iter().map(|(key, value)| (key.clone(), Some(value.clone())))).collect()
    }

    /// True where SCRAM credentials are changed.
    ///
    /// # Errors
    /// Quotas are changed too.
    pub(super) fn has_scram(&self) -> Result<bool, Failure> {
        let keys = self.set.keys().chain(&self.removed);
        let (scram, other): (Vec<_>, Vec<_>) =
            keys.partition(|key| key.to_ascii_uppercase().starts_with("SCRAM-"));
        if !scram.is_empty() && !other.is_empty() {
            let text = "Cannot alter both quota and SCRAM credential configs simultaneously for 'users'";
            return Err(Failure::Usage(text.to_owned()));
        }
        Ok(!scram.is_empty())
    }
}

/// Reads `k1=v1,k2=[v2,v3]`. Separators within brackets belong to the value.
fn parse(text: &str) -> Result<Vec<(String, String)>, Failure> {
    let mut pairs = Vec::new();
    let mut rest = text;
    while !rest.is_empty() {
        let end = outside_brackets(rest, ',').unwrap_or(rest.len());
        let (pair, behind) = rest.split_at(end);
        rest = behind.strip_prefix(',').unwrap_or(behind);
        let parts = outside_brackets(pair, '=').map(|at| (&pair[..at], &pair[at + 1..]));
        let (key, value) =
            parts.filter(|(_, value)| outside_brackets(value, '=').is_none()).ok_or_else(|| {
                // The value can be a password.
                let pair =
                    pair.split_once('=').map_or_else(|| pair.to_owned(), |(key, _)| format!("{key}=…"));
                Failure::Usage(format!(
                    "--add-config {pair}: expected KEY=VALUE, or KEY=[VALUE,VALUE] for a value with commas"
                ))
            })?;
        pairs.push((key.trim().to_owned(), value.replace(['[', ']'], "").trim().to_owned()));
    }
    Ok(pairs)
}

fn outside_brackets(text: &str, separator: char) -> Option<usize> {
    let mut is_inside = false;
    text.char_indices().find_map(|(at, c)| {
        match c {
            '[' => is_inside = true,
            ']' => is_inside = false,
            _ => {}
        }
        (c == separator && !is_inside).then_some(at)
    })
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "a test")]

    use super::*;

    #[test]
    fn brackets_keep_a_value_together() {
        let pairs = |text| {
            parse(text).unwrap().into_iter().map(|(key, value)| format!("{key}:{value}")).collect::<Vec<_>>()
        };
        assert_eq!(pairs("a=1"), ["a:1"]);
        assert_eq!(pairs("a = 1 , b=[compact,delete],c="), ["a:1", "b:compact,delete", "c:"]);
        assert_eq!(
            pairs("SCRAM-SHA-256=[iterations=8192,password=pw]"),
            ["SCRAM-SHA-256:iterations=8192,password=pw"]
        );
        assert!(parse("a").is_err());
        assert!(!parse("a=password=s3cret").unwrap_err().to_string().contains("s3cret"));
    }

    #[test]
    fn credentials_and_quotas_are_changed_apart() {
        let changes = |added| Changes::new(Some(added), None, &[]).unwrap().has_scram();
        assert!(!changes("producer_byte_rate=1").unwrap());
        assert!(changes("SCRAM-SHA-256=[password=pw]").unwrap());
        assert!(changes("SCRAM-SHA-256=[password=pw],producer_byte_rate=1").is_err());
        assert!(Changes::new(Some("a b=1"), None, &[]).is_err());
    }
}
