//! Rules for features and profiles. Breaking one makes builds or the binary slow, which no other test shows.

use std::collections::BTreeSet;
use std::process::Command;

use crate::{read, root};

/// Distinct lines of `cargo tree`: the name, version and features of a package, and its path if it is in the workspace.
fn tree(arguments: &[&str]) -> BTreeSet<String> {
    let output = Command::new(env!("CARGO"))
        .args(["tree", "--locked", "--prefix=none", "--format={p} {f}"])
        .args(arguments)
        .current_dir(root())
        .output()
        .expect("cargo runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let text = String::from_utf8_lossy(&output.stdout);
    text.lines().filter(|line| !line.is_empty()).map(|line| line.replace(" (*)", "")).collect()
}

fn names(lines: &BTreeSet<String>) -> BTreeSet<&str> {
    lines.iter().filter_map(|line| line.split(' ').next()).collect()
}

/// Packages with their `opt-level` in the overrides of a profile.
fn levels<'a>(manifest: &'a str, profile: &str) -> impl Iterator<Item = (&'a str, &'a str)> + use<'a> {
    let (_, rest) = manifest.split_once(&format!("[profile.{profile}.package]\n")).expect("the overrides");
    rest.lines().take_while(|line| !line.starts_with('[')).filter_map(|line| line.split_once(".opt-level = "))
}

#[test]
fn the_tests_of_every_package_use_the_same_third_party_features() {
    let (all, unified) = (tree(&["--workspace"]), tree(&["--package=workspace-hack"]));
    let lacking: Vec<_> = unified.difference(&all).collect();
    assert!(
        lacking.is_empty(),
        "add the workspace's features of these to checks/workspace-hack: {lacking:#?}"
    );
    let members = tree(&["--workspace", "--depth=0"]);
    let users = tree(&["--workspace", "--invert=workspace-hack", "--depth=1"]);
    assert_eq!(names(&users), names(&members), "every package needs workspace-hack as a dev-dependency");
}

#[test]
fn no_optimized_crate_depends_on_an_unoptimized_one() {
    let manifest = read("Cargo.toml");
    let unoptimized = levels(&manifest, "release").filter(|(_, level)| *level == "0");
    let unoptimized: BTreeSet<_> = unoptimized.map(|(name, _)| name).collect();
    let mut arguments = vec!["--package=klamm", "--edges=normal"];
    arguments.extend(unoptimized.iter().flat_map(|name| ["--invert", name]));
    assert_eq!(names(&tree(&arguments)), unoptimized, "see [profile.release.package]");
    let reset: BTreeSet<_> = levels(&manifest, "dist").map(|(name, _)| name).collect();
    let inherited: Vec<_> = unoptimized.difference(&reset).collect();
    assert!(inherited.is_empty(), "[profile.dist.package] leaves these unoptimized: {inherited:?}");
}
