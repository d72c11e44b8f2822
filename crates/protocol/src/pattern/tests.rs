//! Patterns with the answers of RE2/J 1.8, and limits.

use super::*;

/// One pattern a line: the pattern, a tab, and `error: ` with the reason or the matching texts. The first line lists
/// the texts.
const ANSWERS: &str = include_str!("answers.tsv");

fn answer(pattern: &str, alphabet: Alphabet, texts: &[&str]) -> String {
    match Pattern::new(pattern, alphabet) {
        Ok(pattern) => {
            let matching = texts.iter().copied().filter(|text| pattern.matches(&text.replace(r"\n", "\n")));
            format!("[{}]", matching.collect::<Vec<_>>().join(" "))
        }
        Err(reason) => format!("error: {reason}"),
    }
}

#[test]
fn patterns_are_accepted_and_match_as_in_re2j() {
    let mut lines = ANSWERS.lines();
    let texts: Vec<&str> = lines.next().expect("the texts").split(' ').collect();
    let ascii: Vec<&str> = texts.iter().copied().filter(|text| text.is_ascii()).collect();
    let mut wrong = Vec::new();
    for line in lines {
        let (pattern, expected) = line.split_once('\t').expect("two columns");
        let found = answer(pattern, Alphabet::Unicode, &texts);
        let is_same_in_ascii =
            answer(pattern, Alphabet::Ascii, &ascii) == answer(pattern, Alphabet::Unicode, &ascii);
        if found != expected || !is_same_in_ascii {
            wrong.push(format!(
                "{pattern}: {found}, expected {expected}; the same in ASCII: {is_same_in_ascii}"
            ));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn large_repetitions_and_long_lists_match_topics() {
    let name = "a".repeat(249);
    let list = (0..2_700).map(|number| format!("topic-{number:05}|")).collect::<String>() + &name;
    for pattern in [r"[\w.-]{1,249}", r"\pL{1,1000}", r"(\w{1,249}\.?){1,20}", r"(?i)[^\W]{249}", &list] {
        let compiled = Pattern::new(pattern, Alphabet::Ascii).expect(pattern);
        assert!(compiled.matches(&name) && !compiled.matches("a b"), "{pattern}");
    }
}

#[test]
fn size_and_depth_are_limited() {
    let refusal = |pattern: &str, alphabet| Pattern::new(pattern, alphabet).err();
    for alphabet in [Alphabet::Ascii, Alphabet::Unicode] {
        for large in
            ["((a{1000}){1000}){1000}".to_owned(), "a".repeat(PATTERN_BYTES_MAX + 1), r"\pL".repeat(10_000)]
        {
            assert_eq!(refusal(&large, alphabet), Some(TOO_LARGE));
        }
        for deep in ["(".repeat(10_000), format!("a{}", "*(?i)".repeat(5_000))] {
            assert_eq!(refusal(&deep, alphabet), Some("expression nests too deeply"));
        }
        assert_eq!(refusal(&format!("{}a{}", "(b|c".repeat(49), ")*".repeat(49)), alphabet), None);
        assert_eq!(refusal(&format!("{}a{}", "(b|c".repeat(100), ")".repeat(100)), alphabet), None);
        assert_eq!(refusal("((((){1000}){1000}){1000}){1000}", alphabet), None);
    }
    assert_eq!(refusal(&r"(?i)\p{Any}".repeat(1_000), Alphabet::Unicode), Some(TOO_LARGE));
}
