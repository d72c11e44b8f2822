//! Variables and files that the scripts of Kafka's images interpret, with one table for each image.
//!
//! The security variables are in `klamm_config::images`, as they also work outside of the image.

use super::listeners::{ADVERTISED, BOOTSTRAP, LISTENERS, MAP, VOTERS};
use super::setup::{Setup, is_true, items};
use super::{Host, Values};
use klamm_config::ConfigError;
use klamm_config::security::AUTHORIZER;

/// Effect of a variable.
#[derive(Clone, Copy)]
enum Meaning {
    /// Former name of the variable of this key. Only in files with one of [`Dialect::marks`].
    Alias(&'static str),
    /// Former name of this variable.
    Renamed(&'static str),
    /// Command line whose output is the value of this key.
    Command(&'static str),
    /// Command line whose output replaces `_{NAME}` in other variables.
    Placeholder,
    /// Asks for what klamm does anyway.
    Implied,
    /// Has no effect, for this reason.
    Idle(&'static str),
}

use Meaning::{Alias, Command, Idle, Implied, Placeholder, Renamed};

struct Dialect {
    /// Variables that only files for this image have. Here and below, `*` ends a prefix.
    marks: &'static [&'static str],
    variables: &'static [(&'static str, Meaning)],
    /// Directories in which a `server.properties` may be mounted.
    config_directories: &'static [&'static str],
}

const NO_JMX: &str = "klamm has no JMX; Prometheus metrics are at port 9404";
const NO_LOG4J: &str = "RUST_LOG sets klamm's log levels";

/// `apache/kafka` and `apache/kafka-native`.
const APACHE: Dialect = Dialect {
    marks: &[],
    variables: &[("KAFKA_JMX_PORT", Idle(NO_JMX)), ("JMX_PORT", Idle(NO_JMX))],
    config_directories: &["/mnt/shared/config"],
};

/// `confluentinc/cp-kafka` and `confluentinc/confluent-local`.
const CONFLUENT: Dialect = Dialect {
    marks: &[],
    variables: &[
        ("KAFKA_DATA_DIRS", Implied),
        ("KAFKA_CUB_*", Implied),
        ("KAFKA_REST_*", Idle("klamm has no REST proxy; run confluentinc/cp-kafka-rest next to it")),
        ("KAFKA_CONFLUENT_*", Idle("klamm has the features of Apache Kafka, not those of Confluent Server")),
    ],
    config_directories: &[],
};

const BITNAMI_MOUNTED: &str = "/bitnami/kafka/config";
/// Former place of [`BITNAMI_MOUNTED`].
const BITNAMI_FORMER: &str = "/opt/bitnami/kafka/conf";
/// Variable that moves [`BITNAMI_MOUNTED`].
const MOUNTED_CONF_DIR: &str = "KAFKA_MOUNTED_CONF_DIR";

/// File that cp-kafka writes and starts with. Scripts append keys to it.
const CONFLUENT_FILE: &str = "/etc/kafka/kafka.properties";
/// File that apache/kafka starts with if it gets no configuration.
const APACHE_DEFAULT_FILE: &str = "/etc/kafka/docker/server.properties";
/// Keys that grant access without an ACL.
const GRANTS: [&str; 2] = ["allow.everyone.if.no.acl.found", "super.users"];

/// `bitnami/kafka` and `bitnamilegacy/kafka`.
const BITNAMI: Dialect = Dialect {
    marks: &["KAFKA_CFG_*", ALLOW_PLAINTEXT, "KAFKA_ENABLE_KRAFT"],
    variables: &[
        ("KAFKA_LOGS_DIRS", Alias("log.dirs")),
        ("KAFKA_SEGMENT_BYTES", Alias("log.segment.bytes")),
        ("KAFKA_MAX_MESSAGE_BYTES", Alias("message.max.bytes")),
        ("KAFKA_CFG_TLS_TYPE", Renamed("KAFKA_TLS_TYPE")),
        ("KAFKA_CFG_TLS_CLIENT_AUTH", Renamed("KAFKA_TLS_CLIENT_AUTH")),
        ("KAFKA_NODE_ID_COMMAND", Command("node.id")),
        ("KAFKA_BROKER_ID_COMMAND", Command("broker.id")),
        ("KAFKA_CONTROLLER_QUORUM_VOTERS_COMMAND", Command(VOTERS)),
        ("KAFKA_ENABLE_KRAFT", Implied),
        ("KAFKA_SKIP_KRAFT_STORAGE_INIT", Implied),
        ("BITNAMI_DEBUG", Idle(NO_LOG4J)),
    ],
    config_directories: &[BITNAMI_MOUNTED, "/opt/bitnami/kafka/config"],
};

/// `wurstmeister/kafka`.
const WURSTMEISTER: Dialect = Dialect {
    marks: &[],
    variables: &[
        ("BROKER_ID_COMMAND", Command("broker.id")),
        ("RACK_COMMAND", Command("broker.rack")),
        (HOSTNAME_COMMAND, Placeholder),
        ("PORT_COMMAND", Placeholder),
        ("LOG4J_*", Idle(NO_LOG4J)),
    ],
    config_directories: &[],
};

const DIALECTS: [Dialect; 4] = [APACHE, CONFLUENT, BITNAMI, WURSTMEISTER];

pub(super) const ALLOW_PLAINTEXT: &str = "ALLOW_PLAINTEXT_LISTENER";
const HOSTNAME_COMMAND: &str = "HOSTNAME_COMMAND";
/// Bitnami runs these scripts before the first start, and then leaves the mark.
const INIT_SCRIPTS: &str = "/docker-entrypoint-initdb.d";
const INIT_MARK: &str = "/bitnami/kafka/.user_scripts_initialized";
/// Authorizers of clusters with ZooKeeper. They enforce the same ACLs as that of KRaft.
const FORMER_AUTHORIZERS: [&str; 2] =
    ["kafka.security.authorizer.AclAuthorizer", "kafka.security.auth.SimpleAclAuthorizer"];

/// Names of the variables that match a pattern.
fn matching(variables: &Values, pattern: &str) -> Vec<String> {
    let matches =
        |name: &&String| pattern.strip_suffix('*').map_or(*name == pattern, |start| name.starts_with(start));
    variables.keys().filter(matches).cloned().collect()
}

pub(super) fn run_init_scripts(variables: &Values, host: &dyn Host) -> Result<(), ConfigError> {
    let failed = |name: &str, status: String| ConfigError(format!("{name} failed: {status}"));
    let mut scripts = host.entries(INIT_SCRIPTS);
    scripts.retain(|name| name.rsplit_once('.').is_some_and(|(_, extension)| extension == "sh"));
    if !scripts.is_empty() && !host.exists(INIT_MARK) {
        for path in scripts.iter().map(|name| format!("{INIT_SCRIPTS}/{name}")) {
            host.run(&[&path], variables).map_err(|status| failed(&path, status))?;
        }
        host.mark(INIT_MARK);
    }
    let name = "CUSTOM_INIT_SCRIPT";
    let run = |line: &String| host.run(&["-c", line], variables).map_err(|status| failed(name, status));
    variables.get(name).map_or(Ok(()), run)
}

pub(super) fn apply(setup: &mut Setup<'_>) -> Result<(), ConfigError> {
    use_former_directory(setup)?;
    read_mounted_file(setup)?;
    for dialect in DIALECTS {
        let is_marked = dialect.marks.iter().any(|mark| !matching(&setup.variables, mark).is_empty());
        for (pattern, meaning) in dialect.variables {
            if is_marked || !matches!(meaning, Alias(_)) {
                interpret(setup, pattern, *meaning)?;
            }
        }
    }
    // With ZooKeeper this asks for a generated id.
    if setup.key("broker.id").as_deref() == Some("-1") {
        setup.remove_variables("broker.id");
    }
    let authorizer = "authorizer.class.name";
    if setup.key(authorizer).is_some_and(|class| FORMER_AUTHORIZERS.contains(&class.as_str())) {
        setup.set(authorizer, AUTHORIZER);
    }
    create_topics(setup);
    Ok(())
}

fn interpret(setup: &mut Setup<'_>, pattern: &str, meaning: Meaning) -> Result<(), ConfigError> {
    let mut idle = Vec::new();
    for name in matching(&setup.variables, pattern) {
        let Some(value) = setup.take_variable(&name) else { continue };
        let output = |setup: &Setup<'_>| {
            let problem =
                |what: &str| ConfigError(format!("{name} {what}: correct it, or write its result instead"));
            let text = setup.host.output(&value, &setup.variables);
            let text = text.map_err(|status| problem(&format!("failed ({status})")))?;
            if text.is_empty() { Err(problem("printed nothing")) } else { Ok(text) }
        };
        match meaning {
            Alias(key) => setup.fill(key, &value, &name),
            Renamed(new) if setup.variable(new).is_some_and(|other| other != value) => {
                return Err(ConfigError(format!("{name} and {new} differ: remove {name}, the former name")));
            }
            Renamed(new) => setup.set_variable(new, value),
            Command(key) if setup.key(key).is_some() => setup.warn_unused(&[name], &format!("{key} is set")),
            Command(key) => {
                let text = output(setup)?;
                setup.set(key, &text);
            }
            Placeholder => {
                let text = output(setup)?;
                for (_, value) in setup.variables.iter_mut().filter(|(name, _)| name.starts_with("KAFKA_")) {
                    *value = value.replace(&format!("_{{{name}}}"), &text);
                }
                let addresses = ["listeners", "advertised.listeners", "advertised.host.name"];
                if name == HOSTNAME_COMMAND && addresses.iter().all(|key| setup.key(key).is_none()) {
                    setup.set("advertised.host.name", &text);
                }
            }
            Implied => {}
            Idle(_) => idle.push(name),
        }
    }
    if let Idle(reason) = meaning {
        setup.warn_unused(&idle, reason);
    }
    Ok(())
}

/// Reads the configuration, certificates and JAAS file of Bitnami's older images from their place.
fn use_former_directory(setup: &mut Setup<'_>) -> Result<(), ConfigError> {
    let mounted = setup.variable(MOUNTED_CONF_DIR).unwrap_or(BITNAMI_MOUNTED);
    if mounted == BITNAMI_FORMER || setup.host.entries(BITNAMI_FORMER).is_empty() {
        return Ok(());
    }
    if !setup.host.entries(mounted).is_empty() {
        return Err(ConfigError(format!(
            "{BITNAMI_FORMER} and {mounted} both have files: mount all in {mounted}"
        )));
    }
    setup.set_variable(MOUNTED_CONF_DIR, BITNAMI_FORMER);
    Ok(())
}

/// Makes a mounted `server.properties` klamm's configuration file.
fn read_mounted_file(setup: &mut Setup<'_>) -> Result<(), ConfigError> {
    if setup.config_file().is_some() {
        return Ok(());
    }
    let moved = setup.variable(MOUNTED_CONF_DIR).unwrap_or(BITNAMI_MOUNTED).to_owned();
    let directories = DIALECTS.iter().flat_map(|dialect| dialect.config_directories);
    let mut found = directories
        .map(|directory| {
            (*directory, if *directory == BITNAMI_MOUNTED { moved.as_str() } else { *directory })
        })
        .map(|(directory, actual)| (directory, format!("{actual}/server.properties")))
        .filter(|(_, path)| setup.host.exists(path));
    let Some((directory, path)) = found.next() else {
        read_internal_file(setup)?;
        return check_sample_file(setup);
    };
    let others: Vec<String> = found.map(|(_, path)| path).collect();
    setup.warn_unused(&others, &format!("{path} is read instead"));
    setup.file = setup.host.properties(&path)?;
    setup.set_variable("KLAMM_CONFIG", &path);
    if directory == BITNAMI_MOUNTED {
        // The image reads no variables then, so they must not weaken the file.
        for (key, value) in setup.file.clone() {
            let removed =
                setup.remove_variables(&key).into_iter().filter(|(_, other)| other.trim() != value.trim());
            let names: Vec<String> = removed.map(|(name, _)| name).collect();
            setup.warn_unused(&names, &format!("{path} sets {key}"));
        }
        let granting = GRANTS.iter().flat_map(|key| setup.remove_variables(key));
        let names: Vec<String> = granting.map(|(name, _)| name).collect();
        setup.warn_unused(&names, &format!("only {path} may grant access"));
    }
    if BITNAMI.config_directories.contains(&directory) {
        setup.preferred_directory = setup.file.remove("log.dirs");
    }
    Ok(())
}

/// Reads a file that belongs to the scripts of an image, if the user has put keys there.
fn read_internal_file(setup: &mut Setup<'_>) -> Result<(), ConfigError> {
    let is_configured = [LISTENERS, ADVERTISED, "process.roles"].iter().any(|key| setup.key(key).is_some());
    for path in [CONFLUENT_FILE, APACHE_DEFAULT_FILE] {
        let keys = if setup.host.exists(path) { setup.host.properties(path)? } else { Values::new() };
        if keys.is_empty() {
            continue;
        }
        if path == APACHE_DEFAULT_FILE && (is_configured || !setup.file.is_empty()) {
            setup.warn_unused(&[path], "there is another configuration");
            continue;
        }
        // In cp-kafka the order of the steps decides whether the file or a variable wins.
        for entry @ (key, value) in &keys {
            if setup.key(key).is_none_or(|set| set == value.trim()) {
                continue;
            }
            if is_for_security(entry) {
                return Err(ConfigError(format!(
                    "{path} and a variable or option set {key} to different values: remove one of them"
                )));
            }
            setup.warn_unused(&[format!("{key} in {path}")], "a variable or option sets it");
        }
        setup.file = keys;
        setup.set_variable("KLAMM_CONFIG", path);
    }
    Ok(())
}

fn is_for_security((key, value): (&String, &String)) -> bool {
    ["ssl.", "sasl.", "authorizer."].iter().chain(&GRANTS).any(|part| key.contains(part))
        || key.contains("listener") && ["SSL:/", "SASL_PLAINTEXT:/"].iter().any(|part| value.contains(part))
        || key == MAP
            && items(value).any(|item| {
                item.split_once(':')
                    .is_some_and(|(name, protocol)| name != protocol && protocol != "PLAINTEXT")
            })
}

/// Reports a changed sample file. Only wurstmeister's image reads it unasked, and that one needs ZooKeeper.
fn check_sample_file(setup: &mut Setup<'_>) -> Result<(), ConfigError> {
    let (path, original) = ("/opt/kafka/config/server.properties", "/etc/kafka/kraft/server.properties");
    let Ok(keys) = setup.host.properties(path) else { return Ok(()) };
    if !setup.host.properties(original).is_ok_and(|original| original != keys) {
        return Ok(());
    }
    let text = format!("{path} is not read: set KLAMM_CONFIG to it, or remove it");
    if setup.key("zookeeper.connect").is_some() && keys.iter().any(is_for_security) {
        return Err(ConfigError(text));
    }
    setup.warnings.push(text);
    Ok(())
}

/// Translates the forms of wurstmeister's `KAFKA_CREATE_TOPICS` that klamm does not read itself.
fn create_topics(setup: &mut Setup<'_>) {
    let separator = setup.variables.remove("KAFKA_CREATE_TOPICS_SEPARATOR");
    let Some(list) = setup.take_variable("KAFKA_CREATE_TOPICS") else { return };
    // The image passes the list through `eval`, which removes the quotes of `- NAME="…"`.
    let list = list.replace(['"', '\''], "");
    match separator.filter(|separator| !separator.contains(',')) {
        None => setup.set_variable("KAFKA_CREATE_TOPICS", list),
        Some(separator) => {
            // `$'\n'` is how the image's manual writes a line break.
            let separator = if separator.starts_with("$'") { "\n" } else { separator.as_str() };
            let topics = list.split(|letter: char| letter.is_whitespace() || separator.contains(letter));
            setup
                .arguments
                .extend(topics.filter(|topic| !topic.is_empty()).map(|topic| format!("--topic={topic}")));
        }
    }
}

/// Completes the arguments of `kafka-storage format`.
pub(super) fn complete_format(setup: &mut Setup<'_>) {
    // The broker logs the others.
    setup.warnings.clear();
    let given =
        |setup: &Setup<'_>, options: &[&str]| options.iter().find_map(|option| setup.option(option, ""));
    // Scripts for cp-kafka format with a new random id at each start.
    let is_repeated = setup.config_file().as_deref() == Some(CONFLUENT_FILE)
        && given(setup, &["-g", "--ignore-formatted"]).is_some();
    let of_variable = setup.variable("CLUSTER_ID").map(|id| (id.to_owned(), "CLUSTER_ID is set"));
    let stored =
        setup.stored("cluster.id").filter(|_| is_repeated).map(|id| (id, "the data directory has an id"));
    if let (Some(named), Some((id, reason))) = (given(setup, &["-t", "--cluster-id"]), of_variable.or(stored))
        && named != id
        && !named.is_empty()
    {
        for word in &mut setup.arguments {
            if let Some(option @ ("" | "-t" | "--cluster-id=")) = word.strip_suffix(named.as_str()) {
                *word = format!("{option}{id}");
            }
        }
        setup.warn_unused(&[format!("--cluster-id {named}")], reason);
    }
    // The sample files of Kafka 3 name the node itself as the only voter.
    let modes = ["-s", "--standalone", "-I", "--initial-controllers", "-N", "--no-initial-controllers"];
    if given(setup, &modes).or(setup.key(VOTERS)).or(setup.key(BOOTSTRAP)).is_none() {
        setup.arguments.push("--standalone".to_owned());
    }
}

pub(super) fn cluster_id<'a>(setup: &'a Setup<'_>) -> Option<&'a str> {
    ["CLUSTER_ID", "KAFKA_CLUSTER_ID", "KAFKA_KRAFT_CLUSTER_ID"].iter().find_map(|name| setup.variable(name))
}

/// Arguments that format a controller for Bitnami's `KAFKA_INITIAL_CONTROLLERS`.
pub(super) fn format_arguments(setup: &mut Setup<'_>) -> Result<Option<Vec<String>>, ConfigError> {
    let name = "KAFKA_INITIAL_CONTROLLERS";
    let Some(controllers) = setup.take_variable(name) else { return Ok(None) };
    if setup.key(VOTERS).is_some() {
        setup.warn_unused(&[name], "controller.quorum.voters is set");
        return Ok(None);
    }
    // An imported directory keeps the identity that Kafka gave it.
    let is_imported =
        setup.variable("KLAMM_IMPORT").is_some_and(is_true) && setup.stored("cluster.id").is_some();
    if !setup.has_role("controller") || is_imported {
        return Ok(None);
    }
    let id = cluster_id(setup)
        .ok_or_else(|| ConfigError(format!("{name} needs KAFKA_CLUSTER_ID, the same on all nodes")))?;
    let arguments =
        ["format", "--ignore-formatted", "--cluster-id", id, "--initial-controllers", controllers.as_str()];
    Ok(Some(arguments.map(str::to_owned).to_vec()))
}
