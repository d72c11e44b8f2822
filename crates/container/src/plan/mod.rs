//! Translates the configuration of any of the images to klamm's arguments and variables.
//!
//! The core is deterministic: it learns about the container only from a [`ContainerHost`]. It does not ask which image
//! a file was written for, as files mix their variables. What is valid for klamm itself is passed on unchanged, and
//! checked there.

mod dialects;
mod files;
mod listeners;
mod neighbours;
mod redpanda;
mod registry;
pub(crate) mod scram;
mod setup;
mod templates;
#[cfg(test)]
mod tests;
mod topics;
mod volumes;
mod zookeeper;

use std::collections::BTreeMap;
use std::time::Duration;

use crate::Handover;
pub(crate) use dialects::{CUSTOM_SCRIPT, custom_script_line, program, script_for_options, script_variables};
use klamm_config::ConfigError;
pub(crate) use neighbours::{Card, ZooKeeper};
pub(crate) use redpanda::{
    PropertyTranslation, SETTINGS_FILE, kafka_value, redpanda_value, translate_property,
};
use setup::Setup;
pub(crate) use templates::{bound_listeners, render};
pub use volumes::is_image;
pub(crate) use zookeeper::broker_behind;

/// Variables or keys with their values.
pub(crate) type Values = BTreeMap<String, String>;

/// Command that starts klamm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StartCommand {
    /// Script of an image: `[NAME=VALUE]… [klamm's options]`.
    Variables,
    /// `kafka-server-start FILE [klamm's options]`.
    File,
    /// `kafka-storage format …`, which has to use the broker's directory and ids.
    Format,
    /// `rpk redpanda start …`.
    Redpanda,
}

/// Mounted file or directory.
#[derive(Clone, Debug, Default)]
pub(crate) struct Mount {
    pub point: String,
    /// True for the volume that the engine creates for the image's `VOLUME`, and that a new container does not get.
    pub is_anonymous: bool,
    pub is_read_only: bool,
    pub is_file: bool,
    /// True for a `tmpfs`.
    pub is_in_memory: bool,
}

/// Directory that this user may not write to.
#[derive(Debug)]
pub(crate) struct Denial {
    pub path: String,
    pub owner: u32,
    pub user: u32,
}

/// The container.
pub(crate) trait ContainerHost {
    fn name(&self) -> String;
    /// True if a name resolves to an address of this container.
    fn is_own(&self, host: &str) -> bool;
    /// Returns those of the names that resolve to other containers, each with the card that it shows.
    fn ask_neighbours(&self, hosts: &[String]) -> Vec<(String, Option<Card>)>;
    /// Shows the neighbours this card from now on, or none.
    fn show(&self, card: Option<&Card>);
    /// Adds the current addresses of the servers.
    fn locate(&self, zookeeper: &ZooKeeper) -> ZooKeeper;
    /// Waits briefly for the neighbours. Returns the time since the first pause began.
    fn pause(&self) -> Duration;
    /// True if another container accepts a connection at once.
    fn is_listening(&self, host: &str, port: u16) -> bool;
    /// Names that the engine's DNS server has for this container, such as `shop-kafka-2`.
    fn network_names(&self) -> Vec<String>;
    fn is_port_taken(&self, port: u16) -> bool;
    fn exists(&self, path: &str) -> bool;
    /// Sorted names in a directory.
    fn entries(&self, directory: &str) -> Vec<String>;
    /// The entries without which the directory is empty.
    fn content(&self, directory: &str) -> Vec<String> {
        let mut names = self.entries(directory);
        names.retain(|name| klamm_base::directory::is_content(name));
        names
    }
    fn read(&self, path: &str) -> Result<String, ConfigError>;
    fn properties(&self, path: &str) -> Result<Values, ConfigError>;
    fn mounts(&self) -> Vec<Mount>;
    /// Returns what keeps this user from creating files in a directory, which need not exist.
    fn denial(&self, directory: &str) -> Option<Denial>;
    /// Runs a command line of the user, and returns its trimmed output.
    fn output(&self, command: &str, variables: &Values) -> Result<String, String>;
    /// Runs bash with these arguments.
    fn run(&self, arguments: &[&str], variables: &Values) -> Result<(), String>;
    /// Creates an empty file, if possible.
    fn mark(&self, path: &str);
}

/// How to run klamm.
#[derive(Debug)]
pub(crate) struct LaunchPlan {
    pub arguments: Vec<String>,
    /// The whole environment.
    pub variables: Values,
    /// Arguments of a `klamm format` to run first.
    pub format: Option<Vec<String>>,
    pub handover: Handover,
}

/// # Errors
/// The configuration cannot work. The message says what to write instead.
pub(crate) fn make(
    start: StartCommand,
    mut arguments: Vec<String>,
    mut variables: Values,
    host: &dyn ContainerHost,
) -> Result<LaunchPlan, ConfigError> {
    let mut flags = Vec::new();
    match start {
        StartCommand::Variables => {
            while let Some((name, value)) = arguments.first().and_then(|first| assignment(first)) {
                variables.insert(name, value);
                arguments.remove(0);
            }
        }
        StartCommand::File if arguments.first().is_none_or(|first| first.starts_with('-')) => {
            return Err(ConfigError(
                "usage: kafka-server-start [-daemon] FILE [--override KEY=VALUE]…".to_owned(),
            ));
        }
        // A copy of cp-kafka's `launch` names this file, and must not hide the user's own.
        StartCommand::File
            if arguments[0] == files::CONFLUENT_FILE && files::is_generated(host, &arguments[0]) =>
        {
            arguments.remove(0);
        }
        StartCommand::File => drop(variables.insert("KLAMM_CONFIG".to_owned(), arguments.remove(0))),
        StartCommand::Format => {}
        StartCommand::Redpanda => flags = std::mem::take(&mut arguments),
    }

    if start == StartCommand::Variables {
        dialects::run_init_scripts(&variables, host)?;
    }
    files::forget_generated_file(&mut arguments, &mut variables, host);

    let mut setup = Setup::new(arguments, variables, host)?;
    files::apply(&mut setup)?;
    dialects::apply(&mut setup)?;
    topics::apply(&mut setup);
    let is_redpanda = start == StartCommand::Redpanda || redpanda::has_variables(&setup);
    let redpanda = if is_redpanda { Some(redpanda::apply(&mut setup, &flags)?) } else { None };
    registry::apply(&mut setup);
    listeners::apply(&mut setup)?;
    volumes::apply(&mut setup)?;
    dialects::keep_cluster_id(&mut setup);
    let zookeeper::ZooKeeperMembership { format, mark, card } = zookeeper::apply(&mut setup)?;

    setup.complete_node_id();
    setup.warn_of_hidden_variables();
    let format = dialects::format_arguments(&mut setup)?.or(format);
    let format = scram::add_to_format(&mut setup, format)?.filter(|_| start != StartCommand::Format);
    if start == StartCommand::Format {
        dialects::complete_format(&mut setup);
    }

    let node_id = Some(setup.node_id());
    let Setup { arguments, variables, warnings, registry_addresses, .. } = setup;
    Ok(LaunchPlan {
        arguments,
        variables,
        format,
        handover: Handover { warnings, registry_addresses, node_id, redpanda, mark, card },
    })
}

/// Parses `NAME=VALUE`.
pub(crate) fn assignment(argument: &str) -> Option<(String, String)> {
    let (name, value) = argument.split_once('=')?;
    let is_name = !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    is_name.then(|| (name.to_owned(), value.to_owned()))
}
