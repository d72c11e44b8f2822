//! The reference of commands and variables, from the command tree.

use std::collections::BTreeMap;

use clap::{Arg, Command};
use regex::Regex;

use crate::cli::commands::{GROUPS, tree};

fn cell(text: &str) -> String {
    text.replace('|', "\\|").replace('\n', " ").replace('<', "&lt;").replace('*', "\\*")
}

fn row(option: &Arg) -> String {
    let short = option.get_short().map(|short| format!("-{short}, ")).unwrap_or_default();
    let mut help = option.get_help().map(ToString::to_string).unwrap_or_default();
    if option.get_action().takes_values() {
        let values: Vec<_> =
            option.get_possible_values().iter().map(|value| value.get_name().to_owned()).collect();
        help.extend((!values.is_empty()).then(|| format!(" ({})", values.join(", "))));
        help.extend(
            option
                .get_default_values()
                .iter()
                .filter(|_| !option.is_hide_default_value_set())
                .map(|value| format!(" [default: {}]", value.display())),
        );
    }
    format!("| `{short}{}` | {} |\n", option.to_string().replace('|', "\\|"), cell(&help))
}

/// Leaves out the options that the parent has too.
fn section(name: &str, command: &Command, parent: Option<&Command>) -> String {
    let inherited: Vec<_> = parent.into_iter().flat_map(Command::get_arguments).map(row).collect();
    let shown = command
        .get_arguments()
        .filter(|one| !one.is_hide_set() && !["help", "version"].contains(&one.get_id().as_str()));
    let rows: String = shown.map(row).filter(|row| !inherited.contains(row)).collect();
    let table = if rows.is_empty() { rows } else { format!("| option | meaning |\n|---|---|\n{rows}\n") };
    let about = command.get_about().map(ToString::to_string).unwrap_or_default();
    let inner = command.get_subcommands().filter(|inner| parent.is_some() && inner.get_name() != "help");
    let inner: String =
        inner.map(|inner| section(&format!("{name} {}", inner.get_name()), inner, Some(command))).collect();
    format!("### {name}\n\n{}.\n\n{table}{inner}", cell(&about))
}

pub(super) fn commands() -> String {
    let mut tree = tree();
    tree.build();
    let mut text = format!("## The broker\n\n{}", section("klamm", &tree, None));
    for (heading, commands) in GROUPS {
        text += &format!("## {heading}\n\n");
        text.extend(commands.iter().map(|(name, _)| {
            section(&format!("klamm {name}"), tree.find_subcommand(name).expect("a command"), Some(&tree))
        }));
    }
    text
}

pub(super) fn variables() -> String {
    let (tree, name, mut rows) = (tree(), Regex::new(r"KLAMM_[A-Z_]+").expect("a pattern"), BTreeMap::new());
    for option in [&tree].into_iter().chain(tree.get_subcommands()).flat_map(Command::get_arguments) {
        let help = option.get_help().map(ToString::to_string).unwrap_or_default();
        if let Some((variable, long)) = name.find(&help).zip(option.get_long()) {
            rows.entry(variable.as_str().to_owned()).or_insert(long);
        }
    }
    let rows: String =
        rows.iter().map(|(variable, long)| format!("| `{variable}` | `--{long}` |\n")).collect();
    format!("| variable | option |\n|---|---|\n{rows}")
}
