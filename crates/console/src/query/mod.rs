//! Questions to the cluster. Where a node does not respond, they return the rest and leave a warning.

pub(crate) mod groups;
pub(crate) mod nodes;
pub(crate) mod topics;
pub(crate) mod transactions;

/// Names longer than this get no suggestion, as the comparison is quadratic.
const NAME_BYTES_MAX: usize = 249;

/// The name that is most likely meant by a misspelled one. Names that differ only in digits are a series, not a typo.
pub(crate) fn similar<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let (wanted, edits_max) = (name.to_lowercase(), if name.len() < 6 { 1 } else { 2 });
    let is_series = |other: &str| {
        let is_kept = |character: &char| !character.is_ascii_digit();
        name.chars().filter(is_kept).eq(other.chars().filter(is_kept))
    };
    let candidates = known.into_iter().filter(|other| {
        name.len() <= NAME_BYTES_MAX && other.len().abs_diff(name.len()) <= edits_max && !is_series(other)
    });
    let distances = candidates.map(|other| (strsim::osa_distance(&wanted, &other.to_lowercase()), other));
    distances.filter(|(edits, _)| *edits <= edits_max).min().map(|(_, other)| other)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typos_get_a_suggestion_and_other_names_none() {
        let known = ["orders", "payments", "events-1"];
        let meant =
            ["order", "odrers", "Orders", "orders", "events-2", "users"].map(|name| similar(name, known));
        assert_eq!(meant, [Some("orders"), Some("orders"), Some("orders"), None, None, None]);
    }
}
