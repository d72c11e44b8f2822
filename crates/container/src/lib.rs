//! The container image: it starts with the commands, variables and volumes of other Kafka images, and has the utilities
//! that their health checks and init containers call.
//!
//! Every such path in the image is a one-line script that runs `klamm container COMMAND`; `packages/image/commands` lists
//! them. Without that prefix klamm knows nothing of the image.
//!
//! - `plan`: deterministic core that translates the configuration of any image to klamm's;
//! - `system`: the container as the core sees it; `launch`: executes a plan;
//! - `handover`: work that is left for the broker's process; `status`: Redpanda's health endpoints;
//! - `cards`: how brokers with the same ZooKeeper recognize each other;
//! - `commands`: `rpk`, `cub`, `nc`, `curl` and the like.

mod cards;
mod commands;
mod handover;
mod launch;
mod plan;
mod status;
mod system;

use std::ffi::OsString;
use std::io::{self, Write as _};

pub use handover::Handover;
use klamm_base::process::end::FAILED;
use klamm_client::failure::Failure;
use plan::StartCommand;
pub use plan::is_image;
use system::System;

/// Runs `klamm container …` and returns its exit code, or `None` for any other command line.
pub fn run(arguments: &[OsString]) -> Option<i32> {
    let [_, container, name, arguments @ ..] = arguments else { return None };
    if container != "container" {
        return None;
    }
    let name = name.to_string_lossy();
    let ended = if name == "entrypoint" { entrypoint(arguments) } else { dispatch(&name, arguments) };
    Some(match ended {
        Ok(()) => 0,
        Err(Failure::Reported(code)) => code,
        Err(failure) => {
            // A closed standard error has no reader.
            let _ = writeln!(io::stderr(), "klamm: {failure}");
            FAILED
        }
    })
}

fn dispatch(name: &str, arguments: &[OsString]) -> Result<(), Failure> {
    let text = |argument: &OsString| {
        let problem = || Failure::Failed(format!("{name}: an argument is not UTF-8"));
        argument.to_str().map(str::to_owned).ok_or_else(problem)
    };
    let words = arguments.iter().map(text).collect::<Result<Vec<_>, _>>()?;
    match name {
        "start" => launch::start(StartCommand::Variables, words),
        "server-start" => launch::start(StartCommand::File, words),
        "storage" => commands::kafka::storage(words),
        "topics" | "configs" => commands::kafka::tool(name, &words),
        "rpk" => commands::rpk::run(words),
        "ub" => commands::ub::run(&words),
        "wait-for-port" => commands::ub::wait_for_port(&words),
        "nc" => commands::nc::run(&words),
        "curl" => commands::curl::run(&words),
        "timeout" => commands::timeout::run(&words),
        _ => Err(Failure::Failed(format!("the image has no command {name}"))),
    }
}

/// Meaning of the command of a container.
#[derive(Debug, PartialEq, Eq)]
enum Entrypoint {
    /// Options (`--topic orders`) and variables (`KAFKA_NODE_ID=2`) for the broker.
    Start,
    /// Arguments of `rpk`, which is the entry point of Redpanda's image.
    Rpk,
    Program,
}

impl Entrypoint {
    fn of(first: &str) -> Self {
        match first.split_whitespace().next().unwrap_or("-") {
            word if commands::rpk::FIRST_WORDS.contains(&word) => Self::Rpk,
            word if word.starts_with('-') || word.contains('=') => Self::Start,
            _ => Self::Program,
        }
    }
}

fn entrypoint(arguments: &[OsString]) -> Result<(), Failure> {
    let Some((first, rest)) = arguments.split_first() else { return dispatch("start", arguments) };
    match Entrypoint::of(&first.to_string_lossy()) {
        Entrypoint::Start => match plan::script_for_options(&System)? {
            Some(script) => {
                let variables = arguments.iter().map_while(|word| plan::assignment(word.to_str()?));
                Err(commands::replace_with(
                    std::process::Command::new(script).args(arguments).envs(variables),
                ))
            }
            None => dispatch("start", arguments),
        },
        Entrypoint::Rpk => {
            // Redpanda's script splits its arguments again, so Compose files have items such as `--smp 1`.
            let line = arguments.join(" ".as_ref());
            commands::rpk::run(line.to_string_lossy().split_whitespace().map(str::to_owned).collect())
        }
        Entrypoint::Program => {
            let variables = plan::script_variables(&first.to_string_lossy(), system::variables());
            let program =
                first.to_str().map_or(first.as_os_str(), |name| plan::program(name, &System).as_ref());
            Err(commands::replace_with(std::process::Command::new(program).args(rest).envs(variables)))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_word_decides_what_the_entry_point_runs() {
        for (first, expected) in [
            ("--topic", Entrypoint::Start),
            ("KAFKA_NODE_ID=2", Entrypoint::Start),
            ("", Entrypoint::Start),
            ("redpanda", Entrypoint::Rpk),
            ("redpanda start --check=false", Entrypoint::Rpk),
            ("start", Entrypoint::Rpk),
            ("topic", Entrypoint::Rpk),
            ("/run.sh", Entrypoint::Program),
            ("bash", Entrypoint::Program),
        ] {
            assert_eq!(Entrypoint::of(first), expected, "{first}");
        }
    }

    #[test]
    fn every_command_of_the_image_exists() {
        let table = include_str!("../../../packages/image/commands");
        let source = include_str!("lib.rs");
        for line in table.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            let name = line.split_whitespace().nth(1).expect("a path and a command");
            assert!(name == "-" || source.contains(&format!("\"{name}\"")), "{line}");
        }
    }
}
