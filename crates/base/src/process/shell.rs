//! Shell commands that are shown to users.

use std::fmt::{self, Display};

/// A command to paste into a shell. Only text of the source code stays unquoted, so a name is always one word.
#[derive(Clone, Debug)]
#[must_use]
pub struct ShellCommand(String);

impl ShellCommand {
    pub fn new(start: &'static str) -> Self {
        Self(start.to_owned())
    }

    /// Adds fixed words.
    pub fn literal(self, words: &'static str) -> Self {
        self.push(words)
    }

    pub fn argument(self, value: impl Display) -> Self {
        self.push(&word(&value.to_string()))
    }

    pub fn arguments(self, values: impl IntoIterator<Item: Display>) -> Self {
        values.into_iter().fold(self, Self::argument)
    }

    /// Adds an option with its value. A value that looks like an option is attached to a long name.
    pub fn option(self, name: &'static str, value: impl Display) -> Self {
        let value = value.to_string();
        let separator = if value.starts_with('-') && name.starts_with("--") { '=' } else { ' ' };
        self.push(&format!("{name}{separator}{}", word(&value)))
    }

    fn push(mut self, text: &str) -> Self {
        self.0.push(' ');
        self.0.push_str(text);
        self
    }
}

impl Display for ShellCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Text as one word of a shell, quoted where needed. Control characters are escaped.
fn word(text: &str) -> String {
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
        let command = ShellCommand::new("echo").arguments(["a-b=1,2", "", "a b", "it's", "$HOME", "a\n"]);
        assert_eq!(command.to_string(), r"echo a-b=1,2 '' 'a b' 'it'\''s' '$HOME' $'a\x0a'");
    }

    #[test]
    fn a_value_does_not_become_an_option() {
        let command = ShellCommand::new("klamm").option("--group", "--all-groups").option("--topic", "t");
        assert_eq!(command.to_string(), "klamm --group=--all-groups --topic t");
    }
}
