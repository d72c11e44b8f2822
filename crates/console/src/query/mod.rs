//! Questions to the cluster. Where a node does not respond, they return the rest and leave a warning.

pub(crate) mod groups;
pub(crate) mod nodes;
pub(crate) mod topics;
pub(crate) mod transactions;

/// Names longer than this get no suggestion, as the comparison is quadratic.
const NAME_BYTES_MAX: usize = 249;

/// The name that is most likely meant by a misspelled one. Names that differ only in digits are a series, not a typo.
pub(crate) fn similar<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let edits_max = if name.len() < 6 { 1 } else { 2 };
    let is_series = |other: &str| {
        let is_kept = |character: &char| !character.is_ascii_digit();
        name.chars().filter(is_kept).eq(other.chars().filter(is_kept))
    };
    let mut candidates: Vec<_> =
        known.into_iter().filter(|other| name.len() <= NAME_BYTES_MAX && !is_series(other)).collect();
    // The suggestion must not depend on the order of a response.
    candidates.sort_unstable();
    klamm_base::text::closest(name, candidates, edits_max)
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
