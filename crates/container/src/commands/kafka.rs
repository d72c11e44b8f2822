//! Kafka's tools, where the image adds to them.

use std::ffi::OsString;
use std::io::{self, Write as _};

use super::exit_code;
use crate::launch;
use crate::plan::{self, ContainerHost as _, StartCommand, scram};
use crate::system::{self, System};
use klamm_base::platform;
use klamm_base::process::streams;
use klamm_client::failure::Failure;

/// Runs a built-in tool in this process.
pub(super) fn builtin(name: &str, words: &[String]) -> Result<(), Failure> {
    let line: Vec<OsString> = [format!("kafka-{name}")].iter().chain(words).map(OsString::from).collect();
    exit_code(klamm_tools::run(&line))
}

/// Runs a tool that old health checks call with `--zookeeper`. Next to the broker, that means its cluster.
pub(crate) fn tool(name: &str, words: &[String]) -> Result<(), Failure> {
    let broker = |zookeeper: &str| plan::broker_behind(zookeeper, system::variables(), &System);
    let Some(replaced) = without_zookeeper(words, broker) else { return builtin(name, words) };
    if name == "configs" && defer_users(words)? {
        return Ok(writeln!(
            streams::stdout(),
            "The user is added when the broker starts for the first time."
        )?);
    }
    builtin(name, &replaced)
}

/// Leaves SCRAM credentials for a broker that has not started yet. Returns false if there is none to take them.
fn defer_users(words: &[String]) -> io::Result<bool> {
    let is_before_start =
        || System.output("ps -o args", &plan::Values::new()).is_ok_and(|all| scram::is_before_start(&all));
    let Some(lines) = scram::lines_of(words).filter(|_| is_before_start()) else { return Ok(false) };
    platform::file_options(0o600).create(true).append(true).open(scram::FILE)?.write_all(lines.as_bytes())?;
    // A broker that started meanwhile may have missed the file.
    Ok(is_before_start())
}

fn without_zookeeper(words: &[String], broker: impl Fn(&str) -> Option<String>) -> Option<Vec<String>> {
    let at = words.iter().position(|word| word.split('=').next() == Some("--zookeeper"))?;
    let (zookeeper, end) = match words[at].split_once('=') {
        Some((_, value)) => (value, at + 1),
        None => (words.get(at + 1)?.as_str(), at + 2),
    };
    Some([&words[..at], &["--bootstrap-server".to_owned(), broker(zookeeper)?], &words[end..]].concat())
}

pub(crate) fn storage(words: Vec<String>) -> Result<(), Failure> {
    let id = std::env::var("CLUSTER_ID").ok().filter(|id| !id.is_empty());
    match (words.first().map(String::as_str), id) {
        (Some("format"), _) => launch::start(StartCommand::Format, words),
        // Testcontainers for Go formats with a new id, and starts with this one.
        (Some("random-uuid"), Some(id)) => Ok(writeln!(streams::stdout(), "{id}")?),
        _ => builtin("storage", &words),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_zookeeper_of_this_container_is_replaced() {
        let replaced = |line: &str| {
            let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
            without_zookeeper(&words, |name| (name == "zk:2181").then(|| "k:1".to_owned()))
                .map(|words| words.join(" "))
        };
        assert_eq!(
            replaced("--list --zookeeper zk:2181 -x").as_deref(),
            Some("--list --bootstrap-server k:1 -x")
        );
        assert_eq!(replaced("--zookeeper=zk:2181 --list").as_deref(), Some("--bootstrap-server k:1 --list"));
        assert_eq!(["--zookeeper other:2181", "--zookeeper", "--list"].map(replaced), [None, None, None]);
    }
}
