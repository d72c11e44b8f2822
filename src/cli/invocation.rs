//! Complete command line: [`Arguments`], with the options that may follow `cluster`.

use std::ffi::OsString;

use clap::error::{ContextKind, ErrorKind};
use clap::{Arg, ArgMatches, CommandFactory as _, FromArgMatches as _};

use super::{Arguments, Environment, NodeOptions, commands};

/// Options that may also follow `cluster`. They are not global: clap would drop the values before a subcommand if
/// there are some after it.
const OF_NODES: [&str; 13] = [
    "admin_listen",
    "tls",
    "users",
    "allow",
    "log_requests",
    "users-file",
    "secrets-dir",
    "schema-registry",
    "remote",
    "kafka-version",
    "console",
    "console-host",
    "console-schema-registry",
];

/// Arguments and variables of a process.
#[derive(Debug)]
pub(crate) struct CommandLine {
    pub options: Arguments,
    pub environment: Environment,
    /// Warnings about the arguments and variables.
    pub warnings: Vec<String>,
}

/// Definition of the command line.
pub(crate) fn command() -> clap::Command {
    let command = Arguments::command()
        .help_template(format!("{{about}}\n\n{}\nOptions:\n{{options}}{{after-help}}", commands::overview()))
        .args(NodeOptions::definitions());
    let of_nodes = command.get_arguments().filter(|argument| OF_NODES.contains(&argument.get_id().as_str()));
    let of_nodes: Vec<Arg> = of_nodes.cloned().collect();
    command.mut_subcommand("cluster", |cluster| cluster.args(of_nodes))
}

impl CommandLine {
    /// Parses the arguments, of which the first is the name of the program.
    ///
    /// # Errors
    /// Invalid arguments, and requests for help or the version.
    pub fn parse(
        arguments: &[OsString],
        variables: impl IntoIterator<Item = (OsString, OsString)>,
    ) -> Result<Self, clap::Error> {
        let arguments = &with_registry_address(arguments);
        let matches = command()
            .try_get_matches_from(arguments)
            .map_err(|error| commands::with_hint(without_password(error, arguments), arguments))?;

        let mut options = Arguments::from_arg_matches(&matches)?;
        options.node = NodeOptions::from_matches(&matches);

        if let Some(cluster_matches) = matches.subcommand_matches("cluster") {
            for option in NodeOptions::definitions() {
                let name = option.get_id().as_str();
                if matches.contains_id(name) && cluster_matches.contains_id(name) {
                    let text = format!("the argument '--{name}' cannot be used multiple times");
                    return Err(command().error(ErrorKind::ArgumentConflict, text));
                }
            }

            options.node = options.node.or(NodeOptions::from_matches(cluster_matches));
            let list = |id: &str| cluster_matches.get_many::<String>(id).into_iter().flatten().cloned();
            options.admin_listen =
                cluster_matches.get_one::<String>("admin_listen").cloned().or(options.admin_listen);
            options.tls |= cluster_matches.get_flag("tls");
            options.log_requests |= cluster_matches.get_flag("log_requests");
            options.users.extend(list("users"));
            options.allow.extend(list("allow"));
        }
        if matches.subcommand().is_some() {
            keep_values_before_subcommand(&mut options, arguments);
        }

        let environment: Environment = variables.into_iter().collect();
        let mut warnings = warnings(&options, &matches);
        if options.is_for_broker() {
            warnings.extend(super::misspelt::warnings(&environment.texts()));
        }
        Ok(Self { options, environment, warnings })
    }
}

/// Joins `--schema-registry` and an address after it. The option needs `=`, as a command may follow it too.
fn with_registry_address(arguments: &[OsString]) -> Vec<OsString> {
    let mut joined: Vec<OsString> = Vec::new();
    for word in arguments {
        let text = word.to_str().filter(|text| !text.starts_with('-')).unwrap_or_default();
        match joined.last_mut().filter(|last| *last == "--schema-registry") {
            Some(option) if text.parse::<u16>().is_ok() => option.push(format!("=localhost:{text}")),
            Some(option) if text.contains(':') || text == "on-demand" => option.push(format!("={text}")),
            _ => joined.push(word.clone()),
        }
    }
    joined
}

/// Restores the values of repeatable global options that clap drops if the option also follows the subcommand.
fn keep_values_before_subcommand(options: &mut Arguments, arguments: &[OsString]) {
    let local = |argument: Arg| argument.global(false);
    let command = command().mut_arg("overrides", local).mut_arg("topics", local).ignore_errors(true);
    let Ok(matches) = command.try_get_matches_from(arguments) else { return };
    for (id, values) in [("overrides", &mut options.overrides), ("topics", &mut options.topics)] {
        let before: Vec<String> = matches.get_many::<String>(id).into_iter().flatten().cloned().collect();
        if !values.starts_with(&before) {
            *values = [before, std::mem::take(values)].concat();
        }
    }
}

fn warnings(options: &Arguments, matches: &ArgMatches) -> Vec<String> {
    let mut warnings = Vec::new();
    let unused: &[&str] = if options.is_for_broker_or_cluster() {
        &["listen", "advertise", "join", "seed", "lab"]
    } else {
        &OF_NODES
    };
    if let Some(subcommand) = matches.subcommand_name() {
        let is_given = |id: &str| matches.value_source(id) == Some(clap::parser::ValueSource::CommandLine);
        let command = command();
        let given = command.get_arguments().filter(|argument| {
            let id = argument.get_id().as_str();
            unused.contains(&id) && is_given(id)
        });
        let names = given.filter_map(Arg::get_long);
        warnings.extend(names.map(|name| format!("--{name} has no effect on klamm {subcommand}")));
    }
    if !options.users.is_empty() {
        warnings.push("the passwords of --user are visible in the process list: use --users-file".to_owned());
    }
    warnings
}

/// Replaces an error that would quote the word after a `--user`, which is a password or the rest of one.
fn without_password(error: clap::Error, arguments: &[OsString]) -> clap::Error {
    let kinds = [ContextKind::InvalidArg, ContextKind::InvalidSubcommand];
    let Some(quoted) = kinds.into_iter().find_map(|kind| error.get(kind)).map(ToString::to_string) else {
        return error;
    };
    let words: Vec<_> = arguments.iter().map(|word| word.to_string_lossy()).collect();
    let follows_user = |at: usize| {
        let before = |distance: usize| at.checked_sub(distance).map(|at| &*words[at]);
        before(2) == Some("--user") || before(1).is_some_and(|word| word.starts_with("--user="))
    };
    let is_password =
        |at: usize| words[at].starts_with(&quoted) && !quoted.starts_with("--") && follows_user(at);
    if !(0..words.len()).any(is_password) {
        return error;
    }
    let text = "unexpected word after --user: pass NAME:PASSWORD as one argument, in quotes if it has spaces";
    command().error(ErrorKind::UnknownArgument, text)
}
