//! Redpanda's `rpk`: the start command, and the commands that health checks and init containers call.
//!
//! Commands whose output scripts read print it as rpk does. The others run one of Kafka's tools.

mod cluster;
mod connection;
mod consume;
mod describe;
mod format;
mod produce;
mod security;
mod topic;

use std::fs;
use std::io::{self, Write as _};

use super::{USAGE, block_on, fail, parse};
use crate::launch;
use crate::plan::{SETTINGS_FILE, StartCommand};
use connection::RpkConnection;
use klamm_base::process::streams;
use klamm_client::failure::Failure;

/// Words with which the command of a Redpanda container begins.
pub(crate) const FIRST_WORDS: [&str; 8] =
    ["redpanda", "start", "cluster", "topic", "group", "acl", "security", "version"];

/// Words of a command line, with what klamm has for the task. The first match counts.
const ALTERNATIVES: [(&[&str], &str); 16] = [
    (&["consume", "--use-schema-registry"], "klamm consume TOPIC --schema-registry URL"),
    (&["consume"], "klamm consume, or klamm console-consumer --include REGEX"),
    (
        &["produce", "--schema-id"],
        "klamm avro-console-producer, or its counterpart for protobuf or json-schema",
    ),
    (&["produce"], "klamm produce"),
    (&["trim-prefix"], "klamm delete-records"),
    (&["trim"], "klamm delete-records"),
    (&["describe-storage"], "klamm log-dirs"),
    (&["analyze"], "klamm sql"),
    (&["alter-config"], "klamm configs"),
    (&["topic"], "klamm topics"),
    (&["group"], "klamm consumer-groups"),
    (&["registry"], "the schema registry's HTTP API, such as curl localhost:8081/subjects"),
    (&["user"], "klamm configs"),
    (&["acl"], "klamm acls"),
    (&["config"], "klamm configs"),
    (&[], "one of Kafka's tools, which klamm tools lists"),
];

fn alternative(words: &[String]) -> String {
    let has = |option: &&str| words.iter().any(|word| word.split('=').next() == Some(*option));
    let found = ALTERNATIVES.iter().find(|(options, _)| options.iter().all(has));
    format!(
        "klamm has only a part of rpk. For what it lacks, use {}",
        found.map_or("", |(_, command)| *command)
    )
}

/// Part of Redpanda's rpk. For other tasks, use Kafka's tools: klamm tools lists them
#[derive(Debug, clap::Parser)]
#[command(name = "rpk", version)]
struct Options {
    #[command(flatten)]
    connection: RpkConnection,
    #[command(subcommand)]
    action: RpkCommand,
}

#[derive(Debug, clap::Subcommand)]
enum RpkCommand {
    /// Health, brokers and properties
    #[command(subcommand)]
    Cluster(cluster::RpkClusterCommand),
    /// Manage topics, and write and read records
    #[command(subcommand)]
    Topic(topic::RpkTopicCommand),
    /// List, describe and delete consumer groups
    #[command(subcommand, alias = "g")]
    Group(RpkGroupCommand),
    /// Users and ACLs
    #[command(subcommand, alias = "acl")]
    Security(security::RpkSecurityCommand),
    /// Start the broker, or set its properties
    #[command(subcommand)]
    Redpanda(RpkNodeCommand),
    /// Print klamm's version
    Version,
}

#[derive(Debug, clap::Subcommand)]
enum RpkGroupCommand {
    #[command(alias = "ls")]
    List,
    Describe {
        group: String,
    },
    Delete {
        group: String,
    },
}

#[derive(Debug, clap::Subcommand)]
enum RpkNodeCommand {
    #[command(subcommand)]
    Config(NodeConfig),
}

#[derive(Debug, clap::Subcommand)]
enum NodeConfig {
    /// Set a property for the next start
    Set { path: String, value: Option<String> },
}

pub(crate) fn run(words: Vec<String>) -> Result<(), Failure> {
    let skipped = usize::from(words.first().is_some_and(|first| first == "redpanda"));
    if words.get(skipped).is_some_and(|word| word == "start") {
        return launch::start(StartCommand::Redpanda, words.into_iter().skip(skipped + 1).collect());
    }

    let Options { connection, action } = match parse(&words) {
        Err(Failure::Reported(USAGE)) => return Err(fail(USAGE, &alternative(&words))),
        parsed => parsed?,
    };
    match action {
        RpkCommand::Cluster(action) => action.run(connection),
        RpkCommand::Topic(action) => action.run(&connection),
        RpkCommand::Security(action) => action.run(connection),
        RpkCommand::Group(action) => {
            let arguments = match &action {
                RpkGroupCommand::List => vec!["--list"],
                RpkGroupCommand::Describe { group } => vec!["--describe", "--group", group],
                RpkGroupCommand::Delete { group } => vec!["--delete", "--group", group],
            };
            connection.tool("consumer-groups", &arguments)
        }
        RpkCommand::Redpanda(RpkNodeCommand::Config(NodeConfig::Set { path, value })) => {
            let line = value.map_or(path.clone(), |value| format!("{path}={value}")).replace('\n', " ");
            let file = fs::File::options().create(true).append(true).open(SETTINGS_FILE);
            let written = file.and_then(|mut file| writeln!(file, "{line}"));
            written.map_err(|error| Failure::Failed(format!("cannot write {SETTINGS_FILE}: {error}")))
        }
        RpkCommand::Version => Ok(writeln!(streams::stdout(), "rpk of klamm {}", env!("CARGO_PKG_VERSION"))?),
    }
}

/// Prints rows in columns that two spaces separate.
fn print_table(headers: &[&str], rows: &[Vec<String>]) -> io::Result<()> {
    let headers: Vec<String> = headers.iter().map(|header| (*header).to_owned()).collect();
    let all = || [&headers].into_iter().chain(rows);
    let width = |column: usize| all().map(|row| row[column].chars().count()).max().unwrap_or(0).max(4);
    let widths: Vec<usize> = (0..headers.len()).map(width).collect();
    for row in all() {
        let cells: Vec<String> =
            row.iter().zip(&widths).map(|(cell, width)| format!("{cell:<width$}")).collect();
        writeln!(streams::stdout(), "{}", cells.join("  ").trim_end())?;
    }
    Ok(())
}

/// Splits `KEY=VALUE`, or `KEY:VALUE` of older versions.
fn pair(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once(['=', ':']).ok_or("expected KEY=VALUE")?;
    Ok((key.trim().to_owned(), value.trim().to_owned()))
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    #[test]
    fn parses_the_lines_of_health_checks_and_init_containers() {
        for line in [
            "cluster health --exit-when-healthy -w -X admin.hosts=node:9644",
            "cluster health --api-urls node:9644",
            "cluster info --brokers=node:9092",
            "-X brokers=node -X user=a -X pass=b cluster status",
            "cluster config set auto_create_topics_enabled false",
            "topic create a b -p 3 -r 1 -c cleanup.policy=compact --topic-config retention.ms:1 --if-not-exists",
            "topic create a --partitions -1 --replicas -1",
            "topic alter-config a --set retention.ms=-1",
            "topic produce a -k key -H trace:1",
            "topic produce -f %t:%k:%v\\n -z zstd --acks -1 -p -1 -Z",
            "topic consume a b -n 1 -o -3 -p 0,1 --pretty-print=false --meta-only",
            "topic consume a --offset @-1h:end -f %v --read-committed",
            "topic describe a -p",
            "topic delete -r ^a.*",
            "acl user create bob -p secret --mechanism scram-sha-512",
            "security user create bob --password secret",
            "acl create --allow-principal bob --operation read,describe --topic a",
            "security acl create --allow-principal User:bob --operation all --cluster",
            "redpanda config set redpanda.node_id 2",
        ] {
            let parsed = Options::try_parse_from(["rpk"].into_iter().chain(line.split(' ')));
            assert!(parsed.is_ok(), "{line}: {parsed:?}");
        }
        assert!(Options::try_parse_from(["rpk", "topic", "create", "a", "--compact"]).is_err());
    }

    #[test]
    fn a_refusal_names_the_command_to_use() {
        for (line, command) in [
            ("topic trim-prefix a -o 1", "klamm delete-records"),
            ("-X brokers=a topic consume a --use-schema-registry=value", "--schema-registry"),
            ("registry subject list", "8081/subjects"),
            ("transform list", "klamm tools"),
        ] {
            let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
            assert!(alternative(&words).contains(command), "{line}");
        }
    }
}
