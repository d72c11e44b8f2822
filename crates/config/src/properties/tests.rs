use proptest::prelude::*;

use super::*;
use klamm_base::testing::properties;

/// Texts with their results from `Properties.load` of OpenJDK 17: a blank before each key and each value, or `!`
/// for an error. Invisible characters are written as `%hh` or `%uhhhh`.
const RECORDED: &str = include_str!("../golden/properties.tsv");

fn written_out(text: &str) -> String {
    let letters: Vec<char> = text.chars().collect();
    let mut units = Vec::new();
    let mut at = 0;
    while at < letters.len() {
        let (from, digits) = match (letters[at], letters.get(at + 1)) {
            ('%', Some('u')) => (at + 2, 4),
            ('%', _) => (at + 1, 2),
            (letter, _) => {
                units.extend_from_slice(letter.encode_utf16(&mut [0; 2]));
                at += 1;
                continue;
            }
        };
        let number: String = letters[from..from + digits].iter().collect();
        units.push(u16::from_str_radix(&number, 16).unwrap());
        at = from + digits;
    }
    String::from_utf16_lossy(&units)
}

#[test]
fn parses_texts_like_the_jdk() {
    assert!(RECORDED.lines().count() > 600);
    for line in RECORDED.lines() {
        let (text, expected) = line.split_once('\t').unwrap();
        let found = parse(&written_out(text));
        if expected == "!" {
            assert!(found.is_err(), "{text}: {found:?}");
            continue;
        }
        let words: Vec<String> = expected.split(' ').skip(1).map(written_out).collect();
        let pairs = words.chunks(2).map(|pair| (pair[0].clone(), pair[1].clone()));
        assert_eq!(found, Ok(pairs.collect()), "{text}");
    }
}

#[test]
fn rejects_invalid_escapes() {
    let error = parse("log.dirs=C:\\users\\me").unwrap_err();
    assert_eq!(error, "invalid escape \"\\users\": expected \\u and four digits, or \\\\ for a backslash");
}

#[test]
fn a_byte_order_mark_selects_the_encoding() {
    let text = "a=K\u{f6}ln";
    let wide = |mark: &[u8], unit: fn(u16) -> [u8; 2]| {
        mark.iter().copied().chain(text.encode_utf16().flat_map(unit)).collect::<Vec<u8>>()
    };
    for bytes in [
        b"a=K\xf6ln".to_vec(),
        [b"\xef\xbb\xbf", text.as_bytes()].concat(),
        wide(b"\xff\xfe", u16::to_le_bytes),
        wide(b"\xfe\xff", u16::to_be_bytes),
    ] {
        assert_eq!(decode(&bytes), text, "{bytes:?}");
    }
    // Without a byte-order mark, Java reads a file as ISO-8859-1 in any case.
    assert_eq!(decode(text.as_bytes()), "a=K\u{c3}\u{b6}ln");
}

#[test]
fn parses_a_value_without_its_key() {
    for (text, expected) in [
        ("  a b ", "a b "),
        (
            "login required \\\n    user=\"a\" \\\r\n\tpassword=\"b\";\n",
            "login required user=\"a\" password=\"b\";\n",
        ),
        ("A://h:1,\n  B://h:2", "A://h:1,\n  B://h:2"),
        ("CN=(.*)\\\\.de\\", "CN=(.*)\\.de"),
        ("\\u0041#=:", "A#=:"),
        ("", ""),
    ] {
        assert_eq!(parse_value(text), Ok(expected.to_owned()), "{text:?}");
    }
    assert!(parse_value("\\users").is_err());
}

/// Formats the text as `Properties.store` does.
fn stored(text: &str) -> String {
    let escape = |letter: char| match letter {
        '\t' => "\\t".to_owned(),
        '\n' => "\\n".to_owned(),
        '\r' => "\\r".to_owned(),
        '\u{c}' => "\\f".to_owned(),
        ' ' | '=' | ':' | '#' | '!' | '\\' => format!("\\{letter}"),
        ' '..='~' => letter.to_string(),
        _ => letter.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04X}")).collect(),
    };
    text.chars().map(escape).collect()
}

proptest! {
    #![proptest_config(properties(256))]

    #[test]
    fn parses_everything_that_the_jdk_writes(pairs in prop::collection::btree_map(any::<String>(), any::<String>(), 0..5)) {
        let lines = pairs.iter().map(|(key, value)| format!("{}={}\n", stored(key), stored(value)));
        prop_assert_eq!(parse(&lines.collect::<String>()), Ok(pairs));
    }

    #[test]
    fn parses_arbitrary_bytes_without_panics(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        let text = decode(&bytes);
        let _ = (parse(&text), parse_value(&text));
    }
}
