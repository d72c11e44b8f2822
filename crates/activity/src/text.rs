//! Limits of the texts that clients choose.

use klamm_base::text::clipped_to_bytes;

/// Length after which a client id, user, topic or group is truncated. No topic name is longer.
pub const NAME_BYTES_MAX: usize = 255;
/// Length after which a cause or a fix is truncated.
pub(crate) const SENTENCES_BYTES_MAX: usize = 640;

/// Cuts a name to [`NAME_BYTES_MAX`], and replaces its control characters, and backticks, which delimit code in causes and
/// fixes.
pub fn name(text: &str) -> String {
    truncated(text, NAME_BYTES_MAX).replace('`', "?")
}

/// The result is at most three bytes longer than the limit.
pub(crate) fn truncated(text: &str, bytes_max: usize) -> String {
    let mut printable = clipped_to_bytes(text, bytes_max).replace(char::is_control, "?");
    printable.shrink_to_fit();
    printable
}

/// Makes a sentence of a message or a clause.
pub fn sentence(text: &str) -> String {
    let mut characters = text.trim().chars();
    let first = characters.next().map(|first| first.to_ascii_uppercase());
    let mut sentence: String = first.into_iter().chain(characters).collect();
    if !sentence.ends_with('.') {
        sentence.push('.');
    }
    sentence
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_short_and_have_one_line() {
        assert_eq!(name("a\nb\u{1b}`"), "a?b??");
        assert_eq!(name(&"é".repeat(200)), format!("{}…", "é".repeat(127)));
    }
}
