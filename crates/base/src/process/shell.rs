//! Words of a shell command that is shown to users.

/// Text as one word of a shell, quoted where needed. Control characters are escaped.
#[must_use]
pub fn word(text: &str) -> String {
    let is_plain = |character: char| character.is_ascii_alphanumeric() || "-_./:=,@%+".contains(character);
    if !text.is_empty() && text.chars().all(is_plain) {
        return text.to_owned();
    }
    if text.chars().any(char::is_control) {
        let escape = |character: char| match character {
            '\\' | '\'' => format!("\\{character}"),
            _ if character.is_control() => {
                character.to_string().bytes().map(|byte| format!("\\x{byte:02x}")).collect()
            }
            _ => character.to_string(),
        };
        return format!("$'{}'", text.chars().map(escape).collect::<String>());
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_plain_words_stay_unquoted() {
        assert_eq!(
            ["a-b=1,2", "", "a b", "it's", "$HOME"].map(word),
            ["a-b=1,2", "''", "'a b'", r"'it'\''s'", "'$HOME'"]
        );
    }
}
