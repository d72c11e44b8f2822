//! Rules for the source code that the compiler does not check.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use crate::{read, root};

/// Maximum number of lines of code in a source file. Blank lines and comments do not count.
const FILE_LINES_MAX: usize = 900;

/// Top-level modules of a package, each with those that it may use.
type Layers = &'static [(&'static str, &'static [&'static str])];

/// Layers by source directory; Cargo checks the crates. A new dependency needs a reason in its commit.
const DEPENDENCIES: [(&str, Layers); 2] = [
    (
        "crates/server/src",
        &[
            ("faults", &[]),
            ("logging", &[]),
            ("telemetry", &[]),
            ("quota", &[]),
            ("node", &["faults", "logging", "quota", "telemetry"]),
            ("exporter", &["node", "quota"]),
            ("api", &["faults", "logging", "node", "quota", "telemetry"]),
            ("net", &["api", "node", "quota"]),
            ("components", &["api", "faults", "logging", "node", "telemetry"]),
        ],
    ),
    ("src", &[("cli", &[]), ("docs", &["cli"]), ("embedded", &["cli"])]),
];

/// Crates of commands and other code outside the request path. They may be compiled without optimization, and a crate
/// reuses the generic instantiations of its dependencies.
const COMMAND_CRATES: [&str; 10] =
    ["backup", "balance", "command", "console", "container", "import", "lab", "seed", "sql", "tools"];

/// Crates that build and run their tests without RocksDB.
const WITHOUT_ROCKSDB: [&str; 24] = [
    "activity",
    "assignor",
    "balance",
    "base",
    "client",
    "command",
    "config",
    "console",
    "container",
    "http-client",
    "protocol",
    "record-io",
    "records",
    "registry",
    "registry-client",
    "registry-server",
    "schema",
    "schema-avro",
    "schema-json",
    "schema-protobuf",
    "security",
    "seed",
    "sql",
    "tools",
];

/// All Rust sources below `directory`, except build output, generated code and dependencies.
fn sources(directory: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).expect("the sources can be read").flatten() {
        let path = entry.path();
        let name = entry.file_name();
        if path.is_dir() {
            if !["target", "node_modules", ".git", ".cargo"].iter().any(|skipped| name == *skipped) {
                found.extend(sources(&path));
            }
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            found.push(path);
        }
    }
    found.sort();
    found
}

/// Sources of the root package and of the crates.
fn product_sources() -> Vec<PathBuf> {
    [sources(&root().join("src")), sources(&root().join("crates"))].concat()
}

/// True for a file that only tests compile.
fn is_test(path: &Path) -> bool {
    let inside = path.strip_prefix(root()).expect("a file of this workspace");
    inside.iter().any(|part| ["tests", "tests.rs", "testing.rs"].iter().any(|name| part == *name))
}

/// First component of a file's path below `directory`, without `.rs`.
fn module_in(directory: &str, path: &Path) -> Option<String> {
    let name = path.strip_prefix(root().join(directory)).ok()?.iter().next()?;
    Some(name.to_string_lossy().trim_end_matches(".rs").to_owned())
}

/// Top-level module of the server or of the root package that a file belongs to, or else its crate.
fn module_of(path: &Path) -> String {
    let directories = ["crates/server/src", "crates", "src"];
    directories.iter().find_map(|directory| module_in(directory, path)).expect("a product source")
}

/// Modules that a source refers to as `crate::module`.
fn used_modules(source: &str) -> BTreeSet<String> {
    let code = source.lines().filter(|line| !line.trim_start().starts_with("//"));
    let mut used = BTreeSet::new();
    for line in code {
        for after in line.split("crate::").skip(1) {
            let group = after.strip_prefix('{').and_then(|rest| rest.split('}').next());
            for path in group.unwrap_or(after).split(',') {
                let name: String =
                    path.trim().chars().take_while(|c| c.is_ascii_lowercase() || *c == '_').collect();
                used.insert(name);
            }
        }
    }
    used
}

#[test]
fn modules_use_only_their_dependencies() {
    let mut broken = Vec::new();
    for (directory, layers) in DEPENDENCIES {
        for path in sources(&root().join(directory)) {
            let module = module_of(&path);
            let Some((_, allowed)) = layers.iter().find(|(name, _)| *name == module) else { continue };
            for used in used_modules(&read(&path)) {
                let is_layer = layers.iter().any(|(name, _)| *name == used);
                if is_layer && used != module && !allowed.contains(&used.as_str()) {
                    broken.push(format!("{}: {module} → {used}", path.display()));
                }
            }
        }
    }
    assert!(broken.is_empty(), "dependencies that are not listed in {}:\n{}", file!(), broken.join("\n"));
}

#[test]
fn all_modules_have_listed_dependencies() {
    for (directory, layers) in DEPENDENCIES {
        let listed: BTreeSet<String> = layers.iter().map(|(module, _)| (*module).to_owned()).collect();
        let mut present: BTreeSet<String> =
            sources(&root().join(directory)).iter().map(|path| module_of(path)).collect();
        present.retain(|name| !["lib", "main"].contains(&name.as_str()));
        assert_eq!(present, listed, "list the modules of {directory} in {}", file!());
    }
}

#[test]
fn the_http_servers_do_not_use_the_rest_of_the_broker_crate() {
    for path in sources(&root().join("crates/broker/src/admin")) {
        assert!(!read(&path).replace("crate::admin", "").contains("crate::"), "{}", path.display());
    }
}

/// Crates that a package or its tests depend on, also transitively, without the prefix `klamm-`.
fn dependencies(directory: &str) -> BTreeSet<String> {
    let (mut found, mut manifests) = (BTreeSet::new(), vec![read(format!("{directory}/Cargo.toml"))]);
    while let Some(manifest) = manifests.pop() {
        for name in manifest.lines().filter_map(|line| line.strip_prefix("klamm-")?.split([' ', '.']).next())
        {
            if found.insert(name.to_owned()) {
                let manifest = read(format!("crates/{name}/Cargo.toml"));
                let sections =
                    manifest.split("\n[").filter(|section| !section.starts_with("dev-dependencies"));
                manifests.extend(sections.map(str::to_owned));
            }
        }
    }
    found
}

#[test]
fn the_request_path_depends_on_no_command_crate() {
    let used = dependencies("crates/server");
    assert!(used.contains("schema-avro"), "indirect dependencies are missing from {used:?}");
    let commands: Vec<_> = COMMAND_CRATES.iter().filter(|name| used.contains(**name)).collect();
    assert!(commands.is_empty(), "klamm-server depends on {commands:?}: connect them in klamm-broker");
}

#[test]
fn clients_and_tools_do_not_depend_on_rocksdb() {
    assert!(!dependencies("checks").contains("storage"), "the source checks need RocksDB");
    for name in WITHOUT_ROCKSDB {
        let manifest =
            fs::read_to_string(root().join("crates").join(name).join("Cargo.toml")).expect("a manifest");
        let used = manifest.lines().filter_map(|line| line.strip_prefix("klamm-")?.split([' ', '.']).next());
        let others: Vec<_> = used.filter(|used| !WITHOUT_ROCKSDB.contains(used)).collect();
        assert!(others.is_empty() && !manifest.contains("rocksdb"), "klamm-{name} needs RocksDB: {others:?}");
    }
}

#[test]
fn only_command_lines_use_the_tools() {
    for path in product_sources()
        .into_iter()
        .filter(|path| !["cli", "container", "docs"].contains(&module_of(path).as_str()))
    {
        assert!(!fs::read_to_string(&path).expect("a source").contains("klamm_tools"), "{}", path.display());
    }
}

/// Only `[dev-dependencies]` may turn on `test-util`, as cargo leaves those out of a release build.
#[test]
fn release_builds_have_no_test_helpers() {
    let crates = fs::read_dir(root().join("crates")).expect("the crates").flatten().map(|entry| entry.path());
    let mut broken = Vec::new();
    for path in crates.chain([root()]).map(|directory| directory.join("Cargo.toml")) {
        let manifest = fs::read_to_string(&path).expect("a manifest");
        let mut section = "";
        for line in manifest.lines().filter(|line| !line.starts_with('#')) {
            if line.starts_with('[') {
                section = line;
            }
            let is_allowed = section.contains("dev-dependencies") || line.starts_with("test-util = ");
            if line.contains("test-util") && !is_allowed {
                broken.push(format!("{}: {line}", path.display()));
            }
        }
    }
    assert!(broken.is_empty(), "test-util outside of [dev-dependencies]:\n{}", broken.join("\n"));
}

#[test]
fn a_module_with_a_directory_has_a_mod_rs() {
    let beside: Vec<_> =
        product_sources().into_iter().filter(|path| path.with_extension("").is_dir()).collect();
    assert!(beside.is_empty(), "move these into their directories, as mod.rs: {beside:?}");
}

#[test]
fn every_departure_from_kafka_names_a_test() {
    let (page, code) = (
        read(root().join("docs/internals/departures.md")),
        sources(&root()).into_iter().map(read).collect::<String>(),
    );
    let rows = page.lines().filter(|line| line.starts_with("| ") && !line.ends_with("| test |"));
    let tests: Vec<&str> =
        rows.map(|row| row.trim_end_matches("` |").rsplit('`').next().unwrap_or(row)).collect();
    let missing: Vec<_> = tests.iter().filter(|test| !code.contains(&format!("fn {test}("))).collect();
    assert!(!tests.is_empty() && missing.is_empty(), "no such tests: {missing:?}");
}

fn lines_of_code(source: &str) -> usize {
    source.lines().map(str::trim_start).filter(|line| !line.is_empty() && !line.starts_with("//")).count()
}

#[test]
fn blank_lines_and_comments_are_not_code() {
    assert_eq!(lines_of_code("//! A module.\n\nfn f() {\n    // Why.\n    g(); // How.\n}\n"), 3);
}

#[test]
fn files_are_not_too_long() {
    let mut long = Vec::new();
    for path in sources(&root()) {
        let source = read(&path);
        let lines = lines_of_code(&source);
        if lines > FILE_LINES_MAX && !source.starts_with("// @generated") {
            long.push(format!("{}: {lines} lines", path.display()));
        }
    }
    assert!(long.is_empty(), "files over {FILE_LINES_MAX} lines of code:\n{}", long.join("\n"));
}

/// Numbered lines of a formatted source, without comments and without the items under `#[cfg(test)]`.
fn product_lines(source: &str) -> Vec<(usize, &str)> {
    let mut lines = Vec::new();
    // Indentation of the test item that is being skipped, and whether its first line was seen.
    let mut skipping: Option<(usize, bool)> = None;
    for (number, line) in (1..).zip(source.lines()) {
        let text = line.trim_start();
        let indent = line.len() - text.len();
        if text.is_empty() || text.starts_with("//") {
            continue;
        }
        if let Some((level, has_begun)) = &mut skipping {
            let continues = text.starts_with(['}', ')', ']', '{']) || text == "where";
            if indent > *level || (indent == *level && continues) {
                continue;
            }
            if indent == *level && !*has_begun {
                *has_begun = !text.starts_with('#');
                continue;
            }
        }
        skipping = (text == "#[cfg(test)]").then_some((indent, false));
        if skipping.is_none() {
            lines.push((number, line));
        }
    }
    lines
}

#[test]
fn code_after_a_test_item_is_checked() {
    let source = [
        "#[cfg(test)]",
        "mod tests;",
        "struct Kept {",
        "    #[cfg(test)]",
        "    skipped: u8,",
        "    kept: u8,",
        "}",
        "#[cfg(test)]",
        "#[must_use]",
        "fn skipped(",
        "    argument: u8,",
        ") {",
        "}",
        "// A comment.",
        "fn kept() {}",
    ];
    let numbers: Vec<_> = product_lines(&source.join("\n")).iter().map(|(number, _)| *number).collect();
    assert_eq!(numbers, [3, 6, 7, 15]);
}

/// A test that returns early counts as passed. One that cannot run has to fail, or to be ignored.
#[test]
fn tests_do_not_return_early() {
    let mut broken = Vec::new();
    for path in sources(&root()) {
        let source = fs::read_to_string(&path).expect("a source can be read");
        // Last line of the test function that is being read.
        let mut end: Option<String> = None;
        let mut previous = "";
        for (number, line) in (1..).zip(source.lines()) {
            let text = line.trim_start();
            let returns = ["return;", "return report("].iter().any(|form| text.starts_with(form))
                || text.ends_with("else { return };");
            if text == "#[test]" || text.starts_with("#[tokio::test") {
                end = Some(format!("{}}}", &line[..line.len() - text.len()]));
            } else if end.as_deref() == Some(line) || (text.starts_with("fn ") && text.ends_with('}')) {
                end = None;
            } else if end.is_some() && returns && !previous.contains("run_isolated(") {
                broken.push(format!("{}:{number}", path.display()));
            }
            previous = line;
        }
    }
    assert!(broken.is_empty(), "tests that return early, instead of failing:\n{}", broken.join("\n"));
}

/// Cores are deterministic: they get the time and their dependencies as arguments.
#[test]
fn cores_are_deterministic() {
    let cores = [
        "crates/assignor/src",
        "crates/balance/src/plan",
        "crates/container/src/plan",
        "crates/coordinator/src/group/classic",
        "crates/coordinator/src/group/consumer",
        "crates/coordinator/src/group/core.rs",
        "crates/coordinator/src/group/epoch_group",
        "crates/coordinator/src/group/any_group.rs",
        "crates/coordinator/src/group/offsets.rs",
        "crates/coordinator/src/group/share",
        "crates/coordinator/src/group/streams",
        "crates/coordinator/src/group/transactions.rs",
        "crates/coordinator/src/share_state/combine.rs",
        "crates/coordinator/src/share_state/core.rs",
        "crates/coordinator/src/transaction/core.rs",
        "crates/coordinator/src/transaction/end.rs",
        "crates/coordinator/src/transaction/state.rs",
        "crates/metadata/src/controller",
        "crates/metadata/src/image",
        "crates/quorum/src/core",
        "crates/registry/src",
        "crates/remote/src/lineage.rs",
        "crates/remote/src/plan.rs",
        "crates/remote/src/read/windows.rs",
        "crates/remote/src/segment.rs",
        "crates/remote/src/view.rs",
        "crates/server/src/quota",
        "crates/replication/src/follower.rs",
        "crates/replication/src/lifecycle.rs",
        "crates/share-partition/src/in_flight",
        "crates/sql/src/continuous/planner",
        "crates/sql/src/continuous/script",
    ];
    let forbidden =
        ["tokio::", "async ", "Clock", "SystemTime", "Instant::now", "rand::rng()", "klamm_storage"];
    let missing: Vec<_> = cores.iter().filter(|core| !root().join(core).exists()).collect();
    assert!(missing.is_empty(), "cores that were moved or removed: {missing:?}");
    let mut broken = Vec::new();
    for path in product_sources() {
        let inside = path.strip_prefix(root()).expect("a file of this package");
        if is_test(&path) || !cores.iter().any(|core| inside.starts_with(core)) {
            continue;
        }
        let source = fs::read_to_string(&path).expect("a source can be read");
        for (number, line) in product_lines(&source) {
            for word in forbidden.iter().filter(|word| line.contains(**word)) {
                broken.push(format!("{}:{number}: {word}", inside.display()));
            }
        }
    }
    assert!(broken.is_empty(), "cores that depend on the runtime, time or chance:\n{}", broken.join("\n"));
}

/// A property test with its own configuration would use other cases in each run, and fail at random.
#[test]
fn property_tests_use_the_shared_configuration() {
    let mut broken = Vec::new();
    for path in product_sources() {
        if path.ends_with("base/src/testing.rs") {
            continue;
        }
        let source = fs::read_to_string(&path).expect("a source can be read");
        let count = |word: &str| source.matches(word).count();
        let own = count("ProptestConfig") + count("TestRunner::default") + count("with_cases(");
        let shared = count("proptest_config(properties(")
            + count("proptest_config(klamm_base::testing::properties(")
            + count("TestRunner::new(properties(");
        if own > 0 || shared != count("proptest! {") + count("TestRunner::new(") {
            broken.push(path.display().to_string());
        }
    }
    assert!(
        broken.is_empty(),
        "property tests without klamm_base::testing::properties:\n{}",
        broken.join("\n")
    );
}

#[test]
fn rocksdb_and_sockets_are_used_only_by_their_modules() {
    let owners = [
        ("rocksdb::", &["storage"][..]),
        ("TcpStream", &["net", "admin", "client", "container"]),
        ("TcpListener", &["net", "admin", "broker", "cli", "client", "container"]),
    ];
    let mut broken = Vec::new();
    for path in product_sources() {
        let module = module_in("crates/broker/src", &path)
            .filter(|module| module == "admin")
            .unwrap_or_else(|| module_of(&path));
        if is_test(&path) || module == "docs" {
            continue;
        }
        let source = fs::read_to_string(&path).expect("a source can be read");
        let lines = product_lines(&source);
        for (word, modules) in owners {
            if lines.iter().any(|(_, line)| line.contains(word)) && !modules.contains(&module.as_str()) {
                broken.push(format!("{}: {word}", path.display()));
            }
        }
    }
    assert!(broken.is_empty(), "RocksDB or sockets in the wrong module:\n{}", broken.join("\n"));
}

/// There, each use has a fallback for other systems, which is tested on Linux too.
#[test]
fn only_the_platform_module_depends_on_the_operating_system() {
    let forbidden = [
        "std::os",
        "os::unix",
        "signal::unix",
        "libc::",
        "rustix",
        "signal_hook",
        "target_os",
        "target_family",
        "target_vendor",
        "cfg(unix",
        "cfg!(unix",
        "cfg(not(unix",
        "cfg(windows",
        "cfg!(windows",
        "/proc/",
        "/proc\"",
        "/sys/",
        "/dev/shm",
    ];
    let mut broken = Vec::new();
    for path in product_sources() {
        let inside = path.strip_prefix(root()).expect("a file of this workspace");
        let exempt = ["crates/base/src/platform", "src/docs"];
        if is_test(&path) || exempt.iter().any(|exempt| inside.starts_with(exempt)) {
            continue;
        }
        let source = fs::read_to_string(&path).expect("a source can be read");
        for (number, line) in product_lines(&source) {
            for word in forbidden.iter().filter(|word| line.contains(**word)) {
                broken.push(format!("{}:{number}: {word}", inside.display()));
            }
        }
    }
    assert!(broken.is_empty(), "move this to klamm_base::platform:\n{}", broken.join("\n"));
}
