//! Kafka's command-line tools: the options, output and exit codes of the scripts in Kafka's `bin`, without a JVM.
//!
//! A tool is called by the name of its script (`kafka-topics.sh --list …`, by a link to klamm) or as `klamm topics
//! --list …`. Each has a file with its options and a function that writes to the [`Output`] it is given. Under the script's name it behaves as Kafka's;
//! as a command of klamm it also has a default cluster. [`OWN`] has the commands that Kafka lacks.

mod acls;
mod broker_api_versions;
mod client_metrics;
mod cluster_command;
mod configs;
mod console_consumer;
mod console_producer;
mod console_share_consumer;
mod consumer_groups;
mod consumer_perf;
mod delete_records;
mod doctor;
mod dump;
mod dump_log;
mod e2e_latency;
mod features;
mod get_offsets;
mod internal_records;
mod leader_election;
mod legacy;
mod list_groups;
mod log_dirs;
mod metadata_quorum;
mod options;
mod partition_list;
mod producer_perf;

mod reassign_partitions;

mod reset_offsets;

mod schema_tools;
mod seed;
mod serde_properties;
mod share_groups;
mod short_forms;
mod storage;
mod streams_reset;

pub(crate) mod time;
mod topics;
mod transactions;
mod verifiable_producer;

use std::ffi::{OsStr, OsString};
use std::io::{self, Write};
use std::path::Path;

use clap::Command;

use doctor::Doctor;
use dump::Dump;
use klamm_client::failure::Failure;
use klamm_command::{
    FAILED, OnClosedOutput, Output, Subcommand, execute_with, parse_with_default_cluster, report,
    with_default_cluster,
};

use schema_tools::{AVRO, JSON, PROTOBUF, SchemaConsumer, SchemaProducer};
use seed::Seed;

/// Release of Apache Kafka whose tools these are, which `--version` prints as its scripts do.
const KAFKA_VERSION: &str = "4.4.0";

/// One of Kafka's tools. The type has its options.
trait Tool: clap::Args {
    /// Arguments that stand for others.
    const SYNONYMS: &'static [(&'static str, &'static str)] = &[];
    /// Options whose values the deprecated form of the command line gives in this order, without their names.
    const POSITIONAL: &'static [&'static str] = &[];
    /// Actions with their options that do no harm beside another action, and get a warning there.
    const MODIFIERS: &'static [(&'static str, &'static [&'static str])] = &[];

    fn on_closed_output(&self) -> OnClosedOutput {
        OnClosedOutput::Continue
    }

    async fn run(self, output: Output<'_>) -> Result<(), Failure>;
}

/// A tool in the list of all.
struct ToolEntry {
    /// Name of Kafka's script, without `kafka-` and `.sh`.
    name: &'static str,
    about: &'static str,
    command: fn(&Self) -> Command,
    synonyms: &'static [(&'static str, &'static str)],
    run: fn(&Self, Called, &[OsString]) -> i32,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Called {
    AsScript,
    AsCommand,
}

impl Called {
    fn program(self, tool: &str) -> String {
        if self == Self::AsScript { format!("kafka-{tool}.sh") } else { format!("klamm {tool}") }
    }
}

pub static OWN: [Subcommand; 5] = [
    Subcommand::of::<Doctor>("doctor"),
    Subcommand::of::<Dump>("dump"),
    Subcommand::of::<Seed>("seed"),
    Subcommand::of::<short_forms::Produce>("produce"),
    Subcommand::of::<short_forms::Consume>("consume"),
];

const fn tool<T: Tool>(name: &'static str, about: &'static str) -> ToolEntry {
    ToolEntry { name, about, command: command::<T>, synonyms: T::SYNONYMS, run: parse_and_run::<T> }
}

const TOOLS: &[ToolEntry] = &[
    tool::<acls::Options>("acls", "List, add and remove access control entries"),
    tool::<SchemaConsumer<AVRO>>("avro-console-consumer", "Consume Avro records and print them as JSON"),
    tool::<SchemaProducer<AVRO>>("avro-console-producer", "Produce Avro records from lines of JSON"),
    tool::<broker_api_versions::Options>("broker-api-versions", "Print the APIs that each broker serves"),
    tool::<client_metrics::Options>("client-metrics", "Manage client metrics subscriptions"),
    tool::<cluster_command::Options>(
        "cluster",
        "Print the id and the endpoints of a cluster, or unregister a node",
    ),
    tool::<configs::Options>("configs", "Show and change configurations, quotas and SCRAM credentials"),
    tool::<console_consumer::Options>("console-consumer", "Consume records and print them"),
    tool::<console_producer::Options>("console-producer", "Produce records from standard input"),
    tool::<console_share_consumer::Options>(
        "console-share-consumer",
        "Consume records as a member of a share group",
    ),
    tool::<consumer_groups::Options>(
        "consumer-groups",
        "List, describe and delete consumer groups, or reset their offsets",
    ),
    tool::<consumer_perf::Options>("consumer-perf-test", "Measure consumer throughput"),
    tool::<delete_records::Options>("delete-records", "Delete the records of partitions up to an offset"),
    tool::<dump_log::Options>("dump-log", "Print Apache Kafka's segment and index files"),
    tool::<e2e_latency::Options>("e2e-latency", "Measure end-to-end latency"),
    tool::<features::Options>("features", "Show and change the feature levels of a cluster"),
    tool::<get_offsets::Options>("get-offsets", "Print partition offsets"),
    tool::<list_groups::Options>("groups", "List groups of all types"),
    tool::<SchemaConsumer<JSON>>(
        "json-schema-console-consumer",
        "Consume records with a JSON Schema and print them",
    ),
    tool::<SchemaProducer<JSON>>(
        "json-schema-console-producer",
        "Produce records with a JSON Schema from lines of JSON",
    ),
    tool::<leader_election::Options>("leader-election", "Trigger partition leader elections"),
    tool::<log_dirs::Options>("log-dirs", "Print the log directories of brokers"),
    tool::<metadata_quorum::Options>(
        "metadata-quorum",
        "Describe the metadata quorum, and add or remove controllers",
    ),
    tool::<producer_perf::Options>("producer-perf-test", "Measure producer throughput and latency"),
    tool::<SchemaConsumer<PROTOBUF>>(
        "protobuf-console-consumer",
        "Consume Protobuf records and print them as JSON",
    ),
    tool::<SchemaProducer<PROTOBUF>>(
        "protobuf-console-producer",
        "Produce Protobuf records from lines of JSON",
    ),
    tool::<reassign_partitions::Options>(
        "reassign-partitions",
        "Reassign partitions between brokers and log directories",
    ),
    tool::<share_groups::Options>(
        "share-groups",
        "List, describe and delete share groups, or reset their offsets",
    ),
    tool::<storage::Options>("storage", "Print ids, log directories and the features of releases"),
    tool::<streams_reset::Options>("streams-application-reset", "Reset a Kafka Streams application"),
    tool::<topics::Options>("topics", "Create, delete, describe, or change a topic"),
    tool::<transactions::Options>("transactions", "List transactions, and find and abort hanging ones"),
    tool::<verifiable_producer::Options>(
        "verifiable-producer",
        "Produce increasing integers and print each result as JSON",
    ),
];

/// Scripts of Kafka that klamm does not replace, with what to use instead.
const MISSING: &[(&str, &str)] = &[
    ("delegation-tokens", "use Apache Kafka's tool, which works with klamm"),
    ("jmx", "read the metrics of klamm at http://localhost:9404/metrics"),
    ("metadata-shell", "klamm export-metadata writes the metadata log for Apache Kafka's shell"),
    (
        "replica-verification",
        "find lagging replicas with klamm topics --describe --under-replicated-partitions",
    ),
    ("server-start", "start a broker with klamm --config FILE"),
    ("server-stop", "stop a broker with kill: SIGTERM shuts it down gracefully"),
    ("share-consumer-perf-test", "use Apache Kafka's tool, which works with klamm"),
    ("streams-groups", "use Apache Kafka's tool, which works with klamm"),
    ("verifiable-consumer", "use Apache Kafka's tool, which works with klamm"),
    ("verifiable-share-consumer", "use Apache Kafka's tool, which works with klamm"),
];

/// Commands of klamm itself, whose names come first: `klamm cluster` runs a cluster, `kafka-cluster.sh` is the tool.
const COMMANDS_OF_KLAMM: &[&str] = &["cluster"];

/// Runs the tool that the command line calls and returns its exit code, or `None` where it calls none.
pub fn run(arguments: &[OsString]) -> Option<i32> {
    let program = Path::new(arguments.first()?).file_name()?;
    if let Some(name) = script(program) {
        // `kafka-storage.sh format` is `klamm format`.
        if name == "storage" && arguments.get(1).is_some_and(|command| command == "format") {
            return None;
        }
        return run_named(name, Called::AsScript, &arguments[1..]);
    }
    let command = arguments.get(1)?;
    if command == "tools" {
        list();
        return Some(0);
    }
    if let Some(name) = script(command) {
        return run_named(name, Called::AsScript, &arguments[2..]);
    }
    let help = ["--help".into()];
    let (name, rest) =
        if command == "help" { (arguments.get(2)?, &help[..]) } else { (command, &arguments[2..]) };
    let name = name.to_str().filter(|name| !COMMANDS_OF_KLAMM.contains(name))?;
    OWN.iter()
        .find_map(|own| own.try_run(&arguments[1..]))
        .or_else(|| run_named(name, Called::AsCommand, rest))
}

/// The tool in `kafka-topics.sh` or `kafka-topics`.
fn script(name: &OsStr) -> Option<&str> {
    let name = name.to_str()?.strip_prefix("kafka-")?;
    Some(name.strip_suffix(".sh").unwrap_or(name))
}

fn run_named(name: &str, called: Called, arguments: &[OsString]) -> Option<i32> {
    if name == "run-class" {
        return match legacy::tool_of_class(arguments) {
            Ok((tool, arguments)) => run_named(tool, Called::AsScript, arguments),
            Err(failure) => Some(report(&called.program(name), &failure)),
        };
    }
    if let Some((_, instead)) = MISSING.iter().find(|(missing, _)| *missing == name) {
        return Some(report(
            &called.program(name),
            &Failure::Failed(format!("kafka-{name} is not part of klamm; {instead}")),
        ));
    }
    let entry = TOOLS.iter().find(|entry| entry.name == name)?;
    let current =
        legacy::reject_zookeeper(name, arguments).and_then(|()| legacy::without_retired(name, arguments));
    Some(match current {
        Ok(arguments) => (entry.run)(entry, called, &arguments),
        Err(failure) => report(&called.program(name), &failure),
    })
}

fn list() {
    let line = |(name, about): (&str, &str)| format!("  {name:<28} {about}");
    let tools = TOOLS.iter().map(|entry| (entry.name, entry.about));
    let tools = tools.chain([("run-class", "Run one of these tools by the name of its Java class")]);
    let tools = tools.map(line).collect::<Vec<_>>().join("\n");
    let missing = MISSING.iter().copied().map(line).collect::<Vec<_>>().join("\n");
    let text = format!(
        "Kafka's command-line tools, with the options and output of Apache Kafka {KAFKA_VERSION}.\n\
         Call them as klamm topics --list, or link klamm to kafka-topics.sh.\n\n{tools}\n\n\
         Not part of klamm:\n{missing}"
    );
    // A closed standard output has no reader.
    let _ = writeln!(io::stdout(), "{text}");
}

/// The command line of a tool.
fn command<T: Tool>(entry: &ToolEntry) -> Command {
    let version = clap::Arg::new("version")
        .long("version")
        .action(clap::ArgAction::SetTrue)
        .help("Print the Apache Kafka version that this tool matches");
    T::augment_args(Command::new(entry.name))
        .about(entry.about)
        .arg(version)
        .disable_help_subcommand(true)
        .mut_args(accept_hyphens)
        .mut_subcommands(|command| command.mut_args(accept_hyphens))
}

/// Lets an option take the next argument whatever it looks like, such as `--time -1`. A list of values ends at
/// the next option.
fn accept_hyphens(argument: clap::Arg) -> clap::Arg {
    let needs_value = argument.get_num_args().is_none_or(|range| range == clap::builder::ValueRange::SINGLE);
    let takes_value = argument.get_action().takes_values() && needs_value;
    if takes_value { argument.allow_hyphen_values(true) } else { argument }
}

/// Writes `-topic` as `--topic`: Kafka's parser takes both.
fn with_two_hyphens(command: &Command, argument: &OsString) -> OsString {
    let long = argument.to_str().and_then(|text| text.strip_prefix('-'));
    let is_long = long.is_some_and(|text| {
        let name = text.split('=').next().unwrap_or(text);
        name.len() > 1 && command.get_arguments().any(|argument| argument.get_long() == Some(name))
    });
    if is_long { OsString::from(format!("-{}", argument.display())) } else { argument.clone() }
}

/// Kafka's scripts want the connection's options before a subcommand, but klamm's commands take them anywhere.
fn move_connection_first(arguments: &mut [OsString]) {
    for name in ["-b", "--bootstrap-server", "--bootstrap-controller", "--command-config"] {
        let is_option = |argument: &OsString| argument.to_string_lossy().split('=').next() == Some(name);
        let Some(at) = arguments.iter().position(is_option) else { continue };
        let length = if arguments[at] == name { 2 } else { 1 };
        if let Some(start) = arguments.get_mut(..at + length) {
            start.rotate_right(length);
        }
    }
}

fn parse_and_run<T: Tool>(entry: &ToolEntry, called: Called, arguments: &[OsString]) -> i32 {
    if arguments.iter().any(|argument| argument == "--version") {
        // A closed standard output has no reader.
        let _ = writeln!(io::stdout(), "{KAFKA_VERSION}");
        return 0;
    }

    let named = legacy::name_positional(T::POSITIONAL, arguments);
    if named.is_some() {
        let _ = writeln!(
            io::stdout(),
            "WARNING: Positional argument usage is deprecated and will be removed in Apache Kafka 5.0. Please use named \
             arguments instead: {}",
            T::POSITIONAL.join(", ")
        );
    }
    let arguments = named.as_deref().unwrap_or(arguments);

    let program = called.program(entry.name);
    let is_script = called == Called::AsScript;
    // These two need no argument if the cluster is implied.
    let needs_arguments = is_script || !["broker-api-versions", "get-offsets"].contains(&entry.name);
    let command = (entry.command)(entry).bin_name(&program).arg_required_else_help(needs_arguments);
    let has_subcommands = command.has_subcommands();

    let mut line = vec![OsString::from(command.get_name())];
    for argument in arguments {
        let argument = with_two_hyphens(&command, argument);
        match entry.synonyms.iter().find(|(name, _)| argument == *name) {
            Some((_, synonym)) => line.push(OsString::from(synonym)),
            None => line.push(argument),
        }
    }
    if has_subcommands && !is_script {
        move_connection_first(&mut line[1..]);
    }

    let parse = |command| options::parse(command, line.clone());
    let matches = if is_script { parse(command) } else { parse_with_default_cluster(command, parse) };
    let parsed = matches.and_then(|matches| {
        options::warn_of_idle(T::MODIFIERS, &matches);
        T::from_arg_matches(&matches)
    });

    match parsed {
        Ok(tool) => execute_with(&program, tool.on_closed_output(), async |output| tool.run(output).await),
        // Kafka's tools with subcommands print their help to standard output; for the others it is an error.
        Err(error) if (has_subcommands || !is_script) && !error.use_stderr() => {
            let _ = error.print();
            0
        }
        Err(error) => {
            let _ = write!(io::stderr(), "{}", error.render());
            FAILED
        }
    }
}

/// Command lines of Kafka's tools, each with the arguments that stand for others.
pub fn commands() -> Vec<(Command, Vec<&'static str>)> {
    let synonyms = |entry: &ToolEntry| entry.synonyms.iter().map(|(name, _)| *name).collect();
    TOOLS.iter().map(|entry| (with_default_cluster((entry.command)(entry)), synonyms(entry))).collect()
}
