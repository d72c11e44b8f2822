//! The lab with real clients: `integration/lab` has the tests, which are written as users of the Python package write theirs.

use std::path::Path;
use std::process::Command;

use integration::{binary, report};

fn run(program: &str, arguments: &[&str]) -> String {
    let program = Path::new(env!("CARGO_MANIFEST_DIR")).join("lab").join(program);
    let output = Command::new(&program).args(arguments).env("KLAMM_BIN", binary()).output();
    let output = output.unwrap_or_else(|error| panic!("{}: {error}", program.display()));
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success(), "{}:\n{text}", program.display());
    text
}

#[test]
fn tests_break_their_own_clusters() {
    run("setup", &[]);
    // Two workers share one process.
    let text = run("run", &["-n", "2"]);
    report(&format!("lab: {}", text.lines().last().unwrap_or_default()));
}

#[test]
fn the_go_module_does_the_same() {
    run("setup", &[]);
    run("go", &[]);
}
