//! Variables that the scripts of Kafka's images interpret, with one table for each image.
//!
//! The security variables are in `klamm_config::images`, as they also work outside of the image.

use super::files::{BITNAMI_DIRECTORY, BITNAMI_FILE, CONFLUENT_FILE};
use super::listeners::{BOOTSTRAP, VOTERS};
use super::setup::{Setup, is_true};
use super::{ContainerHost, Values};
use klamm_base::text::matches_wildcard;
use klamm_config::ConfigError;
use klamm_config::kafka3::Kafka3Translation;

/// Effect of a variable.
#[derive(Clone, Copy)]
enum Meaning {
    /// Former name of the variable of this key. Only in files with one of [`ImageDialect::marks`].
    Alias(&'static str),
    /// Former name of this variable.
    Renamed(&'static str),
    /// Names a file with the value of the variable without `_FILE`.
    File,
    /// Command line whose output is the value of this key.
    Command(&'static str),
    /// Command line whose output replaces `_{NAME}` in other variables.
    Placeholder,
    /// Asks for what klamm does anyway.
    Implied,
    /// Has no effect, for this reason.
    Idle(&'static str),
}

use Meaning::{Alias, Command, File, Idle, Implied, Placeholder, Renamed};

struct ImageDialect {
    /// Variables that only files for this image have. Here and below, `*` ends a prefix.
    marks: &'static [&'static str],
    variables: &'static [(&'static str, Meaning)],
}

const NO_JMX: &str = "klamm has no JMX; Prometheus metrics are at port 9404";
const NO_LOG4J: &str = "RUST_LOG sets klamm's log levels";

/// `apache/kafka` and `apache/kafka-native`.
const APACHE: ImageDialect =
    ImageDialect { marks: &[], variables: &[("KAFKA_JMX_PORT", Idle(NO_JMX)), ("JMX_PORT", Idle(NO_JMX))] };

/// `confluentinc/cp-kafka` and `confluentinc/confluent-local`.
const CONFLUENT: ImageDialect = ImageDialect {
    marks: &[],
    variables: &[
        ("KAFKA_DATA_DIRS", Implied),
        ("KAFKA_CUB_*", Implied),
        ("KAFKA_REST_*", Idle("klamm has no REST proxy; run confluentinc/cp-kafka-rest next to it")),
        ("KAFKA_CONFLUENT_*", Idle("klamm has the features of Apache Kafka, not those of Confluent Server")),
    ],
};

/// `bitnami/kafka` and `bitnamilegacy/kafka`.
const BITNAMI: ImageDialect = ImageDialect {
    marks: &["KAFKA_CFG_*", ALLOW_PLAINTEXT, "KAFKA_ENABLE_KRAFT"],
    variables: &[
        ("KAFKA_LOGS_DIRS", Alias("log.dirs")),
        ("KAFKA_SEGMENT_BYTES", Alias("log.segment.bytes")),
        ("KAFKA_MAX_MESSAGE_BYTES", Alias("message.max.bytes")),
        ("KAFKA_CFG_LISTENERS_FILE", File),
        ("KAFKA_CFG_ADVERTISED_LISTENERS_FILE", File),
        ("KAFKA_CFG_ZOOKEEPER_CONNECT_FILE", File),
        ("KAFKA_CFG_AUTO_CREATE_TOPICS_ENABLE_FILE", File),
        ("KAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL_FILE", File),
        ("KAFKA_CFG_TLS_TYPE_FILE", File),
        ("KAFKA_CFG_TLS_CLIENT_AUTH_FILE", File),
        ("ALLOW_PLAINTEXT_LISTENER_FILE", File),
        ("KAFKA_CFG_TLS_TYPE", Renamed("KAFKA_TLS_TYPE")),
        ("KAFKA_CFG_TLS_CLIENT_AUTH", Renamed("KAFKA_TLS_CLIENT_AUTH")),
        ("KAFKA_CLUSTER_ID_FILE", File),
        ("KAFKA_KRAFT_CLUSTER_ID_FILE", File),
        ("KAFKA_INITIAL_CONTROLLERS_FILE", File),
        ("KAFKA_CFG_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS_FILE", File),
        ("KAFKA_NODE_ID_COMMAND", Command("node.id")),
        ("KAFKA_BROKER_ID_COMMAND", Command("broker.id")),
        ("KAFKA_CONTROLLER_QUORUM_VOTERS_COMMAND", Command(VOTERS)),
        ("KAFKA_ENABLE_KRAFT", Implied),
        ("KAFKA_SKIP_KRAFT_STORAGE_INIT", Implied),
        ("BITNAMI_DEBUG", Idle(NO_LOG4J)),
    ],
};

/// Paths that Bitnami's entry point exports to start commands and init scripts.
const BITNAMI_PATHS: [(&str, &str); 5] = [
    ("KAFKA_BASE_DIR", "/opt/bitnami/kafka"),
    ("KAFKA_CONF_DIR", BITNAMI_DIRECTORY),
    ("KAFKA_CONF_FILE", BITNAMI_FILE),
    ("KAFKA_VOLUME_DIR", "/bitnami/kafka"),
    ("KAFKA_DATA_DIR", "/bitnami/kafka/data"),
];

/// `wurstmeister/kafka`.
const WURSTMEISTER: ImageDialect = ImageDialect {
    marks: &[],
    variables: &[
        ("BROKER_ID_COMMAND", Command("broker.id")),
        ("RACK_COMMAND", Command("broker.rack")),
        (HOSTNAME_COMMAND, Placeholder),
        ("PORT_COMMAND", Placeholder),
        ("LOG4J_*", Idle(NO_LOG4J)),
    ],
};

const DIALECTS: [ImageDialect; 4] = [APACHE, CONFLUENT, BITNAMI, WURSTMEISTER];

pub(super) const ALLOW_PLAINTEXT: &str = "ALLOW_PLAINTEXT_LISTENER";
const HOSTNAME_COMMAND: &str = "HOSTNAME_COMMAND";
/// Bitnami runs these scripts before the first start, and then leaves the mark.
const INIT_SCRIPTS: &str = "/docker-entrypoint-initdb.d";
const INIT_MARK: &str = "/bitnami/kafka/.user_scripts_initialized";
/// Variable with wurstmeister's commands before the start.
pub(crate) const CUSTOM_SCRIPT: &str = "CUSTOM_INIT_SCRIPT";
/// The image's default command.
const APACHE_RUN: &str = "/etc/kafka/docker/run";
const CONFLUENT_RUN: &str = "/etc/confluent/docker/run";
const CONFLUENT_LAUNCH: &str = "/etc/confluent/docker/launch";
/// Sourced by cp-kafka's scripts.
const CONFLUENT_VARIABLES: &str = "/etc/confluent/docker/bash-config";

/// Names of the variables that match a pattern.
fn matching(variables: &Values, pattern: &str) -> Vec<String> {
    variables.keys().filter(|name| matches_wildcard(pattern, name)).cloned().collect()
}

/// True for a variable of cp-kafka that is not a key of klamm.
pub(super) fn is_for_confluents_scripts(name: &str) -> bool {
    APACHE.variables.iter().chain(CONFLUENT.variables).any(|(pattern, _)| matches_wildcard(pattern, name))
}

impl ImageDialect {
    fn is_marked(&self, variables: &Values) -> bool {
        self.marks.iter().any(|mark| !matching(variables, mark).is_empty())
    }
}

/// True if there are variables that only Bitnami's image reads. Files for other images often have some, too.
pub(super) fn has_bitnami_variables(variables: &Values) -> bool {
    BITNAMI.is_marked(variables)
}

fn with_paths(mut variables: Values) -> Values {
    for (name, path) in BITNAMI_PATHS {
        variables.entry(name.to_owned()).or_insert_with(|| path.to_owned());
    }
    variables
}

/// Returns the environment for a program that is the container's command.
pub(crate) fn script_variables(program: &str, variables: Values) -> Values {
    // klamm itself would take the paths for keys.
    let is_klamm = program.rsplit('/').next() == Some("klamm");
    if has_bitnami_variables(&variables) && !is_klamm { with_paths(variables) } else { variables }
}

/// Returns the program to run for the container's command. The default one also stands for that of cp-kafka, whose steps
/// users replace, and a directory that is mounted at `/etc/kafka` hides it.
pub(crate) fn program<'a>(command: &'a str, host: &dyn ContainerHost) -> &'a str {
    let is_changed = |text: String| text.lines().count() != 2 || !text.contains("klamm container start");
    let is_default = command == APACHE_RUN && !host.read(APACHE_RUN).is_ok_and(is_changed);
    if is_default && host.exists(CONFLUENT_RUN) { CONFLUENT_RUN } else { command }
}

/// Returns the script that passes the container's arguments to the broker, after the steps of the default command. `None`
/// if a mount hides it.
///
/// # Errors
/// A replaced script would drop the arguments.
pub(crate) fn script_for_options(host: &dyn ContainerHost) -> Result<Option<&'static str>, ConfigError> {
    let steps: &[(&str, &str)] = match program(APACHE_RUN, host) {
        CONFLUENT_RUN => &[(CONFLUENT_RUN, r#"launch "$@""#), (CONFLUENT_LAUNCH, r#""$@""#)],
        _ => &[(APACHE_RUN, r#""$@""#)],
    };
    match steps.iter().find(|(path, call)| !host.read(path).is_ok_and(|text| text.contains(call))) {
        None => Ok(Some(steps[0].0)),
        Some((path, _)) if host.exists(path) => Err(ConfigError(format!(
            "{path} is replaced, and would not pass the command's arguments to klamm: set them as variables"
        ))),
        Some(_) => Ok(None),
    }
}

/// Keeps the id of the data directory if a script exports one, which is usually a new random id at each start.
pub(super) fn keep_cluster_id(setup: &mut Setup<'_>) {
    let name = "CLUSTER_ID";
    if setup.host.read(CONFLUENT_VARIABLES).is_ok_and(|text| text.contains(name))
        && let Some(stored) = setup.stored("cluster.id")
        && setup.variable(name).is_some_and(|id| id != stored)
    {
        setup.set_variable(name, stored);
        setup.warn_unused(&[format!("{name} in {CONFLUENT_VARIABLES}")], "the data directory has an id");
    }
}

/// Returns a line for `bash -c` that evaluates [`CUSTOM_SCRIPT`], and then runs its arguments with what the script exports.
pub(crate) fn custom_script_line() -> String {
    format!(
        r#"klamm_script=${CUSTOM_SCRIPT} klamm_next=("$@"); unset {CUSTOM_SCRIPT}; eval "$klamm_script" || {{ echo "klamm: {CUSTOM_SCRIPT} failed: exit status: $?" >&2; exit 1; }}; exec "${{klamm_next[@]}}""#
    )
}

pub(super) fn run_init_scripts(variables: &Values, host: &dyn ContainerHost) -> Result<(), ConfigError> {
    let failed = |name: &str, status: String| ConfigError(format!("{name} failed: {status}"));
    let mut scripts = host.entries(INIT_SCRIPTS);
    scripts.retain(|name| name.rsplit_once('.').is_some_and(|(_, extension)| extension == "sh"));
    if !scripts.is_empty() && !host.exists(INIT_MARK) {
        let variables = with_paths(variables.clone());
        for path in scripts.iter().map(|name| format!("{INIT_SCRIPTS}/{name}")) {
            host.run(&[&path], &variables).map_err(|status| failed(&path, status))?;
        }
        host.mark(INIT_MARK);
    }
    Ok(())
}

pub(super) fn apply(setup: &mut Setup<'_>) -> Result<(), ConfigError> {
    setup.variables.retain(|name, value| !BITNAMI_PATHS.contains(&(name.as_str(), value.as_str())));
    for dialect in DIALECTS {
        let is_marked = dialect.is_marked(&setup.variables);
        for (pattern, meaning) in dialect.variables {
            if is_marked || !matches!(meaning, Alias(_)) {
                interpret(setup, pattern, *meaning)?;
            }
        }
    }
    let Kafka3Translation { removed, set, warnings } = Kafka3Translation::of(&|key| setup.key(key));
    for key in removed {
        setup.remove_variables(key);
    }
    for (key, value) in set {
        setup.set(key, &value);
    }
    setup.warnings.extend(warnings);
    Ok(())
}

fn interpret(setup: &mut Setup<'_>, pattern: &str, meaning: Meaning) -> Result<(), ConfigError> {
    let mut idle = Vec::new();
    for name in matching(&setup.variables, pattern) {
        let Some(value) = setup.take_variable(&name) else { continue };
        match meaning {
            Alias(key) => setup.fill(key, &value, &name),
            Renamed(new) if setup.variable(new).is_some_and(|other| other != value) => {
                return Err(ConfigError(format!("{name} and {new} differ: remove {name}, the former name")));
            }
            Renamed(new) => setup.set_variable(new, value),
            File => {
                let text =
                    setup.host.read(&value).map_err(|error| ConfigError(format!("{name}: {error}")))?;
                setup.set_variable(name.trim_end_matches("_FILE"), text.trim());
            }
            Command(key) if setup.key(key).is_some() => setup.warn_unused(&[name], &format!("{key} is set")),
            Command(key) => {
                let text = command_output(setup, &name, &value)?;
                setup.set(key, &text);
            }
            Placeholder => {
                let placeholder = format!("_{{{name}}}");
                let has_placeholder = |(name, value): (&String, &String)| {
                    name.starts_with("KAFKA_") && value.contains(&placeholder)
                };
                let addresses = ["listeners", "advertised.listeners", "advertised.host.name"];
                let is_host =
                    name == HOSTNAME_COMMAND && addresses.iter().all(|key| setup.key(key).is_none());

                // Such commands often need `docker`, so they run only if their output is used.
                if !is_host && !setup.variables.iter().any(has_placeholder) {
                    setup.warn_unused(&[name], &format!("no variable contains {placeholder}"));
                    continue;
                }

                let text = command_output(setup, &name, &value)?;
                for (_, value) in setup.variables.iter_mut().filter(|(name, _)| name.starts_with("KAFKA_")) {
                    *value = value.replace(&placeholder, &text);
                }
                if is_host {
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

/// Runs the command in the variable `name`, and returns what it prints.
fn command_output(setup: &Setup<'_>, name: &str, command: &str) -> Result<String, ConfigError> {
    let problem = |what: &str| ConfigError(format!("{name} {what}: correct it, or write its result instead"));
    let text = setup
        .host
        .output(command, &setup.variables)
        .map_err(|status| problem(&format!("failed ({status})")))?;
    if text.is_empty() { Err(problem("printed nothing")) } else { Ok(text) }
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
    let of_variable = cluster_id(setup).map(|id| (id.to_owned(), "a variable sets the cluster id"));
    let stored =
        setup.stored("cluster.id").filter(|_| is_repeated).map(|id| (id, "the data directory has an id"));
    if let Some(named) = given(setup, &["-t", "--cluster-id"])
        && let Some((id, reason)) = of_variable.or(stored)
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
