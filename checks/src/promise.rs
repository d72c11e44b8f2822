//! The lists of released interfaces in `checks/docs`.
//!
//! `promise.txt` and `promise-rust.txt` have one interface per line, so every commit that is released guards its own.
//! A test fails if one is removed, changed or not listed. `make docs` adds lines, and never removes one.

use std::collections::BTreeSet;
use std::fs;

use crate::{UPDATE, read, root};

/// Kinds of lines that are written by hand. `integration/lab/test_promise.py` checks them by running klamm.
const CHECKED_BY_RUNNING: [&str; 2] = ["ready ", "runs "];

/// Describes the listed lines that are neither in `now` nor in `optional`, and the lines of `now` that are not listed.
fn differences(listed: &BTreeSet<String>, now: &BTreeSet<String>, optional: &BTreeSet<String>) -> String {
    let gone = listed.difference(now).filter(|line| !optional.contains(*line));
    let gone = gone.filter(|line| !CHECKED_BY_RUNNING.iter().any(|kind| line.starts_with(kind)));
    let sections: [(&str, Vec<_>); 2] = [
        (
            "Removed or changed. Restore these; delete a line only if no release has it:",
            gone.cloned().collect(),
        ),
        (
            "Not listed. Run `make docs` to list these, or make them private:",
            now.difference(listed).cloned().collect(),
        ),
    ];
    let found = sections.iter().filter(|(_, lines)| !lines.is_empty());
    found.map(|(title, lines)| format!("\n{title}\n{}", lines.join("\n"))).collect()
}

/// Compares a file in `checks/docs` with the current interfaces, after adding them to it for `make docs`.
/// The `optional` lines exist too, but need not be listed.
pub fn check(file: &str, now: &BTreeSet<String>, optional: &BTreeSet<String>) {
    let file = format!("checks/docs/{file}");
    let mut listed: BTreeSet<String> = read(&file).lines().map(str::to_owned).collect();
    if std::env::var_os(UPDATE).is_some() && !listed.is_superset(now) {
        listed.extend(now.iter().cloned());
        let all: Vec<&str> = listed.iter().map(String::as_str).collect();
        fs::write(root().join(&file), all.join("\n") + "\n").expect("the promise can be written");
    }
    let differences = differences(&listed, now, optional);
    assert!(differences.is_empty(), "{file} does not match the interfaces.{differences}");
}

#[test]
fn removed_and_unlisted_interfaces_are_reported() {
    let lines = |text: &str| text.split(',').map(str::to_owned).collect::<BTreeSet<_>>();
    let report = |now| differences(&lines("a,b,alias,runs c"), &lines(now), &lines("alias,other"));
    assert_eq!(report("a,b"), "");
    for (now, title, line) in
        [("a", "\nRemoved", ":\nb"), ("a,b,new", "\nNot listed. Run `make docs`", ":\nnew")]
    {
        let text = report(now);
        assert!(text.starts_with(title) && text.ends_with(line) && text.lines().count() == 3, "{text}");
    }
}
