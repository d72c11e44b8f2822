//! Public names of the Go, Java, Node.js and Python packages, found by patterns and indentation in their formatted sources.

use std::collections::BTreeSet;
use std::path::Path;

use regex::Regex;

use super::{read, regex, sources};

/// Patterns of declarations. The groups are `type` for a name with members, `name` for one or more without,
/// `receiver` for the type of a Go method, and `attribute` for a member that a Python method assigns.
const GO: &[&str] = &[
    r"^type (?<type>[A-Z]\w*)",
    r"^(?:func|const|var) (?:\(\w+ \*?(?<receiver>[A-Z]\w*)\) )?(?<name>[A-Z]\w*)",
    r"^\t(?<name>[A-Z]\w*(?:, \w+)*) ",
];
const JAVA: &[&str] = &[
    r"^ *public [a-z @]*(?:class|interface|enum|record) (?<type>\w+)",
    r"^ +public [^(=]*?(?<name>\w+)(?:\(| =|;)",
    r"^ +\S+ (?<name>\w+)\(\) default ",
];
const NODE: &[&str] = &[
    r"^export (?:interface|class) (?<type>\w+)",
    r"^export (?:async function|function|const|type) (?<name>\w+)",
    r"^export (?:type )?\{ (?<name>[^}]+) \}",
    r"^ +(?:readonly )?(?<name>\w+)\??[:(]",
];
const PYTHON: &[&str] = &[
    r"^class (?<type>[A-Z]\w*)",
    r"^ *def (?<name>(?:__)?[a-z]\w*)",
    r"^ +(?<name>[a-z]\w*): ",
    r"^ +self\.(?<attribute>[a-z]\w*)(?::| =) ",
    r"^__all__ = \[(?<name>.+)\]",
];

/// Beginnings of the lines of items that only the package itself or pytest uses.
const INTERNAL: [&str; 9] = [
    "node binary ",
    "node records Line",
    "node records fromLine",
    "node records toLine",
    "node settings ",
    "python klamm/broker topic_list",
    "python klamm/pytest_plugin pytest_",
    "python klamm/records encode",
    "python klamm/records parse",
];

/// Names that are declared at the top level or directly in a public type, as `Type.member`.
fn names(source: &str, patterns: &[Regex]) -> Vec<String> {
    let mut names = Vec::new();
    // Indentation of each enclosing line, with the prefix of its members if it declares a public type.
    let mut enclosing: Vec<(usize, Option<String>)> = Vec::new();
    for line in source.lines().filter(|line| !line.trim().is_empty()) {
        let indentation = line.len() - line.trim_start().len();
        enclosing.retain(|(outer, _)| *outer < indentation);
        let found = patterns.iter().find_map(|pattern| pattern.captures(line));
        let group = |name: &str| found.as_ref().and_then(|found| found.name(name)).map(|text| text.as_str());
        let parent = if group("attribute").is_some() { enclosing.first() } else { enclosing.last() };
        let prefix = match parent {
            Some((_, prefix)) => prefix.clone(),
            None => Some(group("receiver").map(|receiver| format!("{receiver}.")).unwrap_or_default()),
        };
        if let (Some(prefix), Some(list)) = (&prefix, group("type").or(group("name")).or(group("attribute")))
        {
            names.extend(list.split(", ").map(|name| format!("{prefix}{}", name.trim_matches('"'))));
        }
        enclosing
            .push((indentation, prefix.zip(group("type")).map(|(prefix, name)| format!("{prefix}{name}."))));
    }
    names
}

fn compile(patterns: &[&str]) -> Vec<Regex> {
    patterns.iter().copied().map(regex).collect()
}

pub(super) fn add_packages(lines: &mut BTreeSet<String>) {
    for (language, directory, patterns) in [
        ("go", "packages/go", GO),
        ("java", "packages/java/src/main/java", JAVA),
        ("node", "packages/node/src", NODE),
        ("python", "packages/python/src", PYTHON),
    ] {
        let patterns = compile(patterns);
        for file in sources(Path::new(directory)) {
            let path = file.strip_prefix(directory).expect("a file of the package").with_extension("");
            let module = match language {
                "go" => Path::new("klamm"),
                "java" => path.parent().expect("a Java package"),
                _ => path.as_path(),
            };
            for name in names(&read(&file), &patterns) {
                let line = format!("{language} {} {name}", module.display());
                if !INTERNAL.iter().any(|start| line.starts_with(start)) {
                    lines.insert(line);
                }
            }
        }
    }
}

#[test]
fn only_public_names_are_listed() {
    let cases = [
        (
            GO,
            "type A struct {\n\tB, C int\n\td int\n}\nfunc (a *A) E() {}\nfunc (f f) G() {}",
            "A A.B A.C A.E",
        ),
        (JAVA, "public class A {\n  public int b() {}\n  class C {\n    public int d() {}\n  }\n}", "A A.b"),
        (NODE, "export interface A {\n  b?: string\n}\nexport function c() {\n  d()\n}", "A A.b c"),
        (PYTHON, "class A:\n  def _b(self):\n    self.c = 1\n    d: int = 1\nclass _E:\n  f: int", "A A.c"),
    ];
    for (patterns, source, expected) in cases {
        assert_eq!(names(source, &compile(patterns)).join(" "), expected);
    }
}
