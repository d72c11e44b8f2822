//! Kafka's tools, where the image adds to them.

use std::ffi::OsString;
use std::io::{self, Write as _};

use super::exit_code;
use crate::launch;
use crate::plan::{self, Start};
use crate::system::{self, System};
use klamm_client::failure::Failure;

/// Runs a built-in tool in this process.
pub(super) fn builtin(name: &str, words: &[String]) -> Result<(), Failure> {
    let line: Vec<OsString> = [format!("kafka-{name}")].iter().chain(words).map(OsString::from).collect();
    exit_code(klamm_tools::run(&line))
}

/// Runs a tool that old health checks call with `--zookeeper`. Next to the broker, that means its cluster.
pub(crate) fn tool(name: &str, words: &[String]) -> Result<(), Failure> {
    let broker = |zookeeper: &str| plan::broker_behind(zookeeper, system::variables(), &System);
    builtin(name, &without_zookeeper(words, broker).unwrap_or_else(|| words.to_vec()))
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
        (Some("format"), _) => launch::start(Start::Format, words),
        // Testcontainers for Go formats with a new id, and starts with this one.
        (Some("random-uuid"), Some(id)) => Ok(writeln!(io::stdout(), "{id}")?),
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
