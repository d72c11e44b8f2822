//! Environment variables as lines of text.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::path::Path;

use super::{read, regex, sources};
use crate::cli::{Environment, Options};
use klamm_config::java_options::JavaOptions;
use klamm_http_client::Proxies;

/// Environment variables, each with a value that changes the settings.
const VARIABLES: &[(&str, &str)] = &[
    ("CLUSTER_ID", "AAAAAAAAAAAAAAAAAAAAAQ"),
    ("HOME", "/somewhere"),
    ("KAFKA_CFG_NUM_PARTITIONS", "7"),
    ("KAFKA_CLUSTER_ID", "AAAAAAAAAAAAAAAAAAAAAQ"),
    ("KAFKA_CREATE_TOPICS", "a:3:1"),
    ("KAFKA_KRAFT_CLUSTER_ID", "AAAAAAAAAAAAAAAAAAAAAQ"),
    ("KAFKA_NUM_PARTITIONS", "7"),
    ("KLAMM_ADMIN_LISTEN", "127.0.0.1:7"),
    ("KLAMM_ADVERTISE", "somewhere:7"),
    ("KLAMM_ALLOW", "alice: all"),
    ("KLAMM_CONFIG", "/somewhere"),
    ("KLAMM_DATA_DIR", "/somewhere"),
    ("KLAMM_EPHEMERAL", "true"),
    ("KLAMM_JOIN", "127.0.0.1:7"),
    ("KLAMM_LISTEN", "127.0.0.1:7"),
    ("KLAMM_LOG_FORMAT", "json"),
    ("KLAMM_OVERRIDE", "num.partitions=7"),
    ("KLAMM_SEED_FILE", "/somewhere"),
    ("KLAMM_TLS", "true"),
    ("KLAMM_TOPICS", "a:3"),
    ("KLAMM_USERS", "alice:secret"),
    ("TOPICS", "a:3"),
    ("XDG_DATA_HOME", "/somewhere"),
];

/// Patterns of the names of variables. A name that ends with `_` is the prefix of a family.
const NAMES: [&str; 4] = [
    "(?:KLAMM|KAFKA|BITNAMI|REDPANDA|RP|AWS|AZURE|GOOGLE|SSL_CERT)_[A-Z0-9_]*",
    "[A-Z_]+_(?:COMMAND|OPTS|OPTIONS)",
    "ALLOW_PLAINTEXT_LISTENER|CUSTOM_INIT_SCRIPT|EXTRA_ARGS|JMX_PORT",
    "KRB5_CONFIG|KUBERNETES_SERVICE_HOST|NOTIFY_SOCKET|RUST_LOG|SYSTEMD_EXEC_PID",
];
/// Matches of [`NAMES`] that no user sets.
const INTERNAL: [&str; 2] = ["KAFKA_STORAGE_ERROR", "KLAMM_CONTAINER_HANDOVER"];

/// Directories of each program; the first one names it.
const PROGRAMS: [&[&str]; 5] = [
    &["src", "crates"],
    &["packages/go"],
    &["packages/java/src"],
    &["packages/node/src"],
    &["packages/python/src"],
];

pub(super) fn add_variables(lines: &mut BTreeSet<String>) {
    add_settings(lines);
    add_named(lines);
    add_proxies(lines);
}

/// Adds those of [`VARIABLES`] that have an effect.
fn add_settings(lines: &mut BTreeSet<String>) {
    let settings = |extra: Option<(&str, &str)>| {
        let environment: Environment = [("HOME", "/home/of/a/user")].into_iter().chain(extra).collect();
        match Options::default().with_environment(&environment) {
            // The settings for TLS would write certificates.
            Ok(options) if options.tls => "TLS".to_owned(),
            // A variable whose value is rejected was read.
            options => format!("{:?}", options.and_then(|options| options.settings(&environment))),
        }
    };
    let without = settings(None);
    for (name, value) in VARIABLES {
        if settings(Some((name, value))) != without {
            lines.insert(format!("variable {name}"));
        }
    }
}

/// Adds the variables that the code names as a string or as a member of Node's `env`.
fn add_named(lines: &mut BTreeSet<String>) {
    let names = NAMES.join("|");
    let variable = regex(&format!(r#"["']({names})["']|env\.({names})"#));
    for directories in PROGRAMS {
        for file in directories.iter().flat_map(|directory| sources(Path::new(directory))) {
            let text = read(file);
            let code = text.split("\nmod tests {").next().unwrap_or_default();
            for (_, [name]) in variable.captures_iter(code).map(|found| found.extract::<1>()) {
                if !INTERNAL.contains(&name) {
                    lines.insert(format!("variable {name} in {}", directories[0]));
                }
            }
        }
    }
}

/// Adds the variables that the HTTP client looks up, whose names it composes.
fn add_proxies(lines: &mut BTreeSet<String>) {
    let asked = RefCell::new(Vec::new());
    let _ = Proxies::new(&JavaOptions::default(), |name| {
        asked.borrow_mut().push(format!("variable {name}"));
        // The last resort, after which it reads the exceptions.
        (name == "all_proxy").then(|| "proxy.test".to_owned())
    });
    lines.extend(asked.into_inner());
}
