//! Rules for the source code that the compiler does not check.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// Maximum number of lines of a source file.
const FILE_LINES_MAX: usize = 900;

/// Modules of `src` that each module may use. A new dependency needs a reason in the commit that adds it.
const DEPENDENCIES: &[(&str, &[&str])] = &[
    ("process", &[]),
    ("types", &[]),
    ("error", &[]),
    // An event runs as the user who requested it.
    ("faults", &["error", "security", "types"]),
    ("clock", &["types"]),
    ("protocol", &["error", "types"]),
    ("metrics", &["error", "types"]),
    // Commands in messages are quoted.
    ("security", &["process"]),
    ("config", &["error", "security", "types"]),
    // Changes of log levels are parsed like those of other configurations.
    ("logging", &["config", "error"]),
    // Client metrics are compressed like records.
    ("telemetry", &["config", "error", "log", "metrics", "types"]),
    // Proxies are named by Java's system properties.
    ("http_client", &["config", "security"]),
    ("client", &["clock", "config", "error", "http_client", "metrics", "protocol", "security", "types"]),
    ("quota", &["clock", "config", "error", "metrics", "types"]),
    // Limit of open files.
    ("storage", &["clock", "config", "error", "metrics", "process", "types"]),
    ("log", &["clock", "config", "error", "metrics", "process", "protocol", "storage", "types"]),
    ("coordinator", &["clock", "config", "error", "log", "metrics", "protocol", "storage", "types"]),
    // Snapshots and exports hold credentials, so their files are private.
    (
        "quorum",
        &["client", "clock", "config", "error", "log", "metrics", "process", "protocol", "storage", "types"],
    ),
    // The controller appends through the quorum. The boot id tells whether writes may be lost.
    (
        "metadata",
        &[
            "client", "clock", "config", "error", "log", "metrics", "process", "protocol", "quorum",
            "security", "storage", "types",
        ],
    ),
    (
        "replication",
        &[
            "client", "clock", "config", "error", "log", "metadata", "metrics", "protocol", "quorum",
            "storage", "types",
        ],
    ),
    (
        "share_partition",
        &[
            "client",
            "clock",
            "config",
            "coordinator",
            "error",
            "log",
            "metrics",
            "protocol",
            "storage",
            "types",
        ],
    ),
    (
        "api",
        &[
            "client",
            "clock",
            "config",
            "coordinator",
            "error",
            // Rules of tests are put into effect here.
            "faults",
            // Keys of identity providers.
            "http_client",
            "logging",
            "log",
            "metadata",
            "metrics",
            // A panic while reading a request closes its connection, and does not end the process.
            "process",
            "protocol",
            "quorum",
            "quota",
            "replication",
            "security",
            "share_partition",
            "telemetry",
            "types",
        ],
    ),
    (
        "net",
        &[
            "api",
            "clock",
            "config",
            "error",
            "http_client",
            "metrics",
            "protocol",
            "quota",
            "security",
            "types",
        ],
    ),
    // The HTTP server reads the state of all parts, and sends requests to other brokers.
    (
        "admin",
        &[
            "api",
            "clock",
            "config",
            "coordinator",
            "error",
            "log",
            "metadata",
            "metrics",
            // HTTP uses the same sockets as Kafka's protocol, and has its share of the descriptors.
            "net",
            "process",
            "quorum",
            "quota",
            "replication",
            "security",
            "share_partition",
            // Sizes of the store are metrics.
            "storage",
            "telemetry",
            "types",
        ],
    ),
    (
        "broker",
        &[
            "admin",
            "api",
            "client",
            "clock",
            "config",
            "coordinator",
            "error",
            "faults",
            "logging",
            "log",
            "metadata",
            "metrics",
            "net",
            "process",
            "protocol",
            "quorum",
            "quota",
            "replication",
            "security",
            "share_partition",
            "storage",
            "telemetry",
            // In-process clients, and the seed.
            "tools",
            "types",
        ],
    ),
    // Its keys are checked as on the command line, and its tests are clients.
    ("embedded", &["broker", "cli", "clock", "logging", "metadata", "protocol", "tools"]),
    // The simulation runs the real cores.
    ("sim", &["config", "error", "log", "metadata", "quorum", "replication", "types"]),
    (
        "tools",
        &[
            "client",
            "clock",
            "config",
            "error",
            "log",
            "metadata",
            "protocol",
            "security",
            "storage",
            "types",
            // Internal records are decoded for dumps, and commands in messages are quoted.
            "coordinator",
            "process",
            "quorum",
        ],
    ),
    // `klamm cluster` creates topics, and `klamm format` validates features.
    (
        "cli",
        &[
            "client", "clock", "config", "error", // Durations are written as in rules.
            "faults", "metadata", "net", "process", "security", "types",
        ],
    ),
    (
        "lab",
        &[
            "admin",
            "api",
            "broker", // Topics are written as on the command line.
            "cli",
            "clock",
            "config",
            "coordinator",
            "error",
            "faults",
            // A reset positions consumers at the ends of the logs.
            "log",
            "logging",
            "metadata",
            "process",
            "protocol",
            "quorum",
            "security",
            "storage",
            // The lab is a client of its clusters.
            "tools",
            "types",
        ],
    ),
];

fn root() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
}

/// All Rust sources below `directory`, except build output and dependencies.
fn sources(directory: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).expect("the sources can be read").flatten() {
        let path = entry.path();
        let name = entry.file_name();
        if path.is_dir() {
            if !["target", "node_modules", ".git"].iter().any(|skipped| name == *skipped) {
                found.extend(sources(&path));
            }
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            found.push(path);
        }
    }
    found.sort();
    found
}

/// Top-level module that a file of `src` belongs to.
fn module_of(path: &Path) -> String {
    let inside = path.strip_prefix(root().join("src")).expect("a file of src");
    let first = inside.components().next().expect("a name").as_os_str().to_string_lossy().into_owned();
    first.trim_end_matches(".rs").to_owned()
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
    let modules: BTreeSet<&str> = DEPENDENCIES.iter().map(|(module, _)| *module).collect();
    let mut broken = Vec::new();
    for path in sources(&root().join("src")) {
        let module = module_of(&path);
        let source = fs::read_to_string(&path).expect("a source can be read");
        let Some((_, allowed)) = DEPENDENCIES.iter().find(|(name, _)| *name == module) else { continue };
        for used in used_modules(&source) {
            if modules.contains(used.as_str()) && used != module && !allowed.contains(&used.as_str()) {
                broken.push(format!("{}: {module} → {used}", path.display()));
            }
        }
    }
    assert!(broken.is_empty(), "dependencies that are not listed in src/tidy.rs:\n{}", broken.join("\n"));
}

#[test]
fn all_modules_have_listed_dependencies() {
    let listed: BTreeSet<String> = DEPENDENCIES.iter().map(|(module, _)| (*module).to_owned()).collect();
    let present: BTreeSet<String> = sources(&root().join("src")).iter().map(|path| module_of(path)).collect();
    let unlisted: Vec<_> = present
        .difference(&listed)
        .filter(|name| !["docs", "lib", "main", "testing", "tidy"].contains(&name.as_str()))
        .collect();
    assert!(unlisted.is_empty(), "modules that are not listed in src/tidy.rs: {unlisted:?}");
}

#[test]
fn files_are_not_too_long() {
    let mut long = Vec::new();
    for path in sources(&root()) {
        let lines = fs::read_to_string(&path).expect("a source can be read").lines().count();
        if lines > FILE_LINES_MAX {
            long.push(format!("{}: {lines} lines", path.display()));
        }
    }
    assert!(long.is_empty(), "files over {FILE_LINES_MAX} lines:\n{}", long.join("\n"));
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
        "src/coordinator/group/assignor",
        "src/coordinator/group/classic",
        "src/coordinator/group/consumer",
        "src/coordinator/group/core.rs",
        "src/coordinator/group/epoch_group",
        "src/coordinator/group/any_group.rs",
        "src/coordinator/group/offsets.rs",
        "src/coordinator/group/share",
        "src/coordinator/group/streams",
        "src/coordinator/group/transactions.rs",
        "src/coordinator/share_state/combine.rs",
        "src/coordinator/share_state/core.rs",
        "src/coordinator/transaction/core.rs",
        "src/coordinator/transaction/end.rs",
        "src/coordinator/transaction/state.rs",
        "src/metadata/controller",
        "src/metadata/image.rs",
        "src/quorum/core",
        "src/quota",
        "src/replication/follower.rs",
        "src/replication/lifecycle.rs",
        "src/share_partition/in_flight",
    ];
    let forbidden =
        ["tokio::", "async ", "Clock", "SystemTime", "Instant::now", "rand::rng()", "crate::storage"];
    let missing: Vec<_> = cores.iter().filter(|core| !root().join(core).exists()).collect();
    assert!(missing.is_empty(), "cores that were moved or removed: {missing:?}");
    let mut broken = Vec::new();
    for path in sources(&root().join("src")) {
        let inside = path.strip_prefix(root()).expect("a file of this package");
        if !cores.iter().any(|core| inside.starts_with(core)) {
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
    for path in sources(&root().join("src")) {
        if ["testing", "tidy"].contains(&module_of(&path).as_str()) {
            continue;
        }
        let source = fs::read_to_string(&path).expect("a source can be read");
        let count = |word: &str| source.matches(word).count();
        let own = count("ProptestConfig") + count("TestRunner::default") + count("with_cases(");
        let shared = count("proptest_config(properties(")
            + count("proptest_config(crate::testing::properties(")
            + count("TestRunner::new(properties(");
        if own > 0 || shared != count("proptest! {") + count("TestRunner::new(") {
            broken.push(path.display().to_string());
        }
    }
    assert!(broken.is_empty(), "property tests without crate::testing::properties:\n{}", broken.join("\n"));
}

#[test]
fn rocksdb_and_sockets_are_used_only_by_their_modules() {
    let owners = [
        ("rocksdb::", &["storage"][..]),
        ("TcpStream", &["net", "admin", "client"]),
        ("TcpListener", &["net", "admin", "broker", "cli", "client"]),
    ];
    let mut broken = Vec::new();
    for path in sources(&root().join("src")) {
        let module = module_of(&path);
        let is_test = path.file_stem().is_some_and(|name| name.to_string_lossy().ends_with("tests"));
        if is_test || ["docs", "tidy", "main"].contains(&module.as_str()) {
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
