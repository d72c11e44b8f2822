//! Syntax of `KLAMM_OVERRIDE`: `KEY=VALUE` pairs, separated by semicolons or line breaks. The two kinds of values
//! that contain semicolons themselves need no escapes.

use super::key::ConfigError;
use klamm_security::jaas::LoginModule;

/// Splits the variable into keys and values.
///
/// # Errors
/// An entry is no pair. The message does not quote it, as it may be the end of a password.
pub fn parse(text: &str) -> Result<Vec<(String, String)>, ConfigError> {
    let mut pairs: Vec<(String, String)> = Vec::new();
    for mut rest in text.split('\n') {
        loop {
            rest = rest.trim_start_matches(|character: char| character == ';' || character.is_whitespace());
            if rest.is_empty() {
                break;
            }
            let pair = rest.split_once('=').filter(|(name, _)| !name.is_empty() && !name.contains(';'));
            let Some((name, after)) = pair else {
                let place = pairs
                    .last()
                    .map_or("the first entry".to_owned(), |(name, _)| format!("the entry after {name}"));
                return Err(ConfigError(format!("KLAMM_OVERRIDE: {place} is invalid: expected KEY=VALUE")));
            };
            let (value, after) = after.split_at(value_length(name.trim(), after));
            pairs.push((name.trim().to_owned(), value.trim_end().to_owned()));
            rest = after;
        }
    }
    Ok(pairs)
}

/// Length of the value of the key `name` at the start of `text`.
fn value_length(name: &str, text: &str) -> usize {
    let semicolons = || text.match_indices(';').map(|(index, _)| index);
    if name.ends_with("sasl.jaas.config")
        && let Some(end) = semicolons().find(|end| LoginModule::parse(&text[..=*end]).is_ok())
    {
        return end + 1;
    }
    let continues = |end: &usize| name == "super.users" && starts_with_principal(&text[end + 1..]);
    semicolons().find(|end| !continues(end)).unwrap_or(text.len())
}

/// True for `User:alice` and `User:CN=alice`: no key has a colon.
fn starts_with_principal(text: &str) -> bool {
    text.split([';', '=']).next().is_some_and(|start| start.contains(':'))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs(text: &str) -> Vec<String> {
        parse(text).expect(text).into_iter().map(|(name, value)| format!("{name}={value}")).collect()
    }

    #[test]
    fn semicolons_and_line_breaks_separate_pairs() {
        assert_eq!(pairs(" a = 1 ;;b=x=y\r\nc=;\n"), ["a= 1", "b=x=y", "c="]);
        assert_eq!(pairs("x.sasl.jaas.config=${env:J};b=M:1;"), ["x.sasl.jaas.config=${env:J}", "b=M:1"]);
        assert_eq!(pairs("super.users=User:a;listeners=A://:1"), ["super.users=User:a", "listeners=A://:1"]);
    }

    #[test]
    fn login_modules_and_super_users_keep_their_semicolons() {
        let (module, users) =
            ("x.sasl.jaas.config=M required a=\"b;c=d\";", "super.users=User:a; User:CN=b,O=c");
        assert_eq!(pairs(&format!("{module}{users};n=1")), [module, users, "n=1"]);
        assert_eq!(pairs(&format!("{users};{module};n=1")), [users, module, "n=1"]);
    }

    #[test]
    fn errors_do_not_quote_the_rest_of_a_password() {
        let error = parse("ssl.key.password=a;secret;n=1").expect_err("no pair").0;
        assert_eq!(error, "KLAMM_OVERRIDE: the entry after ssl.key.password is invalid: expected KEY=VALUE");
        assert!(parse(" =1").expect_err("no key").0.contains("the first entry"));
    }
}
