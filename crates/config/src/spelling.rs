//! Suggestions for misspelt keys.

/// Returns the letters and digits of a name in lower case.
pub(crate) fn letters(name: &str) -> String {
    name.chars().filter(char::is_ascii_alphanumeric).map(|letter| letter.to_ascii_lowercase()).collect()
}

/// Returns the known key that differs least from `name`: in case, separators and one letter, or two in a long name.
pub fn nearest<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let name = letters(name);
    let edits_max = if name.len() < 12 { 1 } else { 2 };
    let candidates = known.into_iter().filter_map(|key| {
        let other = letters(key);
        (other.len().abs_diff(name.len()) <= edits_max).then(|| (strsim::levenshtein(&name, &other), key))
    });
    candidates.filter(|(edits, _)| *edits <= edits_max).min_by_key(|(edits, _)| *edits).map(|(_, key)| key)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_key_with_the_fewest_edits() {
        let known = ["ssl.keystore.location", "ssl.truststore.location", "node.id"];
        for (name, expected) in [
            ("SSL_KeyStore-Location", Some("ssl.keystore.location")),
            ("ssl.trustore.location", Some("ssl.truststore.location")),
            ("ssl.keystore.locaiton", Some("ssl.keystore.location")),
            ("node.ids", Some("node.id")),
            ("mode.is", None),
            ("", None),
        ] {
            assert_eq!(nearest(name, known), expected, "{name}");
        }
    }
}
