//! Older ways to call the tools: by their Java class, with ZooKeeper, with retired options, and with positional arguments.

use std::ffi::OsString;
use std::io::Write as _;

use klamm_base::process::shell::ShellCommand;
use klamm_base::process::streams;
use klamm_client::failure::Failure;

/// The tool of each main class, without its package, which differs between Kafka's releases.
const CLASSES: &[(&str, &str)] = &[
    ("AclCommand", "acls"),
    ("BrokerApiVersionsCommand", "broker-api-versions"),
    ("ClientMetricsCommand", "client-metrics"),
    ("ClusterTool", "cluster"),
    ("ConfigCommand", "configs"),
    ("ConsoleConsumer", "console-consumer"),
    ("ConsoleProducer", "console-producer"),
    ("ConsoleShareConsumer", "console-share-consumer"),
    ("ConsumerGroupCommand", "consumer-groups"),
    ("ConsumerPerformance", "consumer-perf-test"),
    ("DelegationTokenCommand", "delegation-tokens"),
    ("DeleteRecordsCommand", "delete-records"),
    ("DumpLogSegments", "dump-log"),
    ("EndToEndLatency", "e2e-latency"),
    ("FeatureCommand", "features"),
    ("GetOffsetShell", "get-offsets"),
    ("GroupsCommand", "groups"),
    ("JmxTool", "jmx"),
    ("Kafka", "server-start"),
    ("LeaderElectionCommand", "leader-election"),
    ("LogDirsCommand", "log-dirs"),
    ("MetadataQuorumCommand", "metadata-quorum"),
    ("MetadataShell", "metadata-shell"),
    ("ProducerPerformance", "producer-perf-test"),
    ("ReassignPartitionsCommand", "reassign-partitions"),
    ("ReplicaVerificationTool", "replica-verification"),
    ("ShareConsumerPerformance", "share-consumer-perf-test"),
    ("ShareGroupCommand", "share-groups"),
    ("StorageTool", "storage"),
    ("StreamsGroupCommand", "streams-groups"),
    ("StreamsResetter", "streams-application-reset"),
    ("TopicCommand", "topics"),
    ("TransactionsCommand", "transactions"),
    ("VerifiableConsumer", "verifiable-consumer"),
    ("VerifiableProducer", "verifiable-producer"),
    ("VerifiableShareConsumer", "verifiable-share-consumer"),
];

/// The tool that `kafka-run-class.sh` is asked to run, with its arguments.
pub(crate) fn tool_of_class(arguments: &[OsString]) -> Result<(&'static str, &[OsString]), Failure> {
    match arguments {
        // These only name and fill the log files of the JVM.
        [option, _, rest @ ..] if option == "-name" => tool_of_class(rest),
        [option, rest @ ..] if option == "-loggc" => tool_of_class(rest),
        [option, ..] if option == "-daemon" => Err(Failure::Failed(
            "-daemon is not supported: start the tool in the background with &".to_owned(),
        )),
        [class, rest @ ..] if !class.as_encoded_bytes().starts_with(b"-") => {
            let class = class.to_string_lossy();
            let is_of_kafka = class.starts_with("kafka.") || class.starts_with("org.apache.kafka.");
            let found =
                CLASSES.iter().find(|(name, _)| is_of_kafka && class.rsplit('.').next() == Some(*name));
            let unknown = || {
                format!(
                    "klamm cannot load Java classes, and {class} is not one of Kafka's tools: run it with java"
                )
            };
            Ok((found.ok_or_else(|| Failure::Failed(unknown()))?.1, rest))
        }
        _ => Err(Failure::Failed(
            "Usage: kafka-run-class.sh CLASS [OPTIONS], such as kafka.tools.GetOffsetShell".to_owned(),
        )),
    }
}

/// Rejects a command line that names ZooKeeper, with the one to write instead.
pub(crate) fn reject_zookeeper(tool: &str, arguments: &[OsString]) -> Result<(), Failure> {
    let mut words = arguments.iter().map(|argument| argument.to_string_lossy().into_owned());
    let mut kept = Vec::new();
    let mut address = None;
    while let Some(word) = words.next() {
        let (name, value) = match word.split_once('=') {
            Some((name, value)) => (name, Some(value)),
            None => (word.as_str(), None),
        };
        if matches!(name, "--zookeeper" | "-zookeeper" | "--authorizer-properties") {
            address = Some(value.map(str::to_owned).or_else(|| words.next()).unwrap_or_default());
        } else if ["password=", "jaas.config="].iter().any(|secret| word.contains(secret)) {
            kept.push("...".to_owned());
        } else {
            kept.push(word);
        }
    }

    let Some(address) = address else { return Ok(()) };
    if !kept.iter().any(|word| word.starts_with("--bootstrap-server")) {
        let host = if address.contains("localhost") || address.contains("127.0.0.1") {
            "localhost"
        } else {
            "BROKER"
        };
        kept.splice(..0, ["--bootstrap-server".to_owned(), format!("{host}:9092")]);
    }
    Err(Failure::Failed(format!(
        "klamm has no ZooKeeper, like Apache Kafka 4. Name a broker instead:\n {}",
        ShellCommand::new("").argument(format!("kafka-{tool}.sh")).arguments(kept)
    )))
}

/// Treatment of an option that Kafka has removed.
#[derive(Clone, Copy)]
enum Retired {
    /// Kafka's tool ignored it too.
    Flag,
    /// The same, with a value.
    Valued,
    Rejected,
}

const ONE_THREAD: &str = "the test reads with one consumer, as Kafka's does";
const ONE_OFFSET: &str = "one offset is printed for each partition, without waiting";
const NO_PROMPT: &str = "the tool does not prompt";
const NO_OLD_CONSUMER: &str = "there is no other consumer";
const NO_ZOOKEEPER: &str = "klamm has no ZooKeeper; put the TLS settings for brokers into --command-config";

/// Tool, option, treatment and reason.
const RETIRED: &[(&str, &str, Retired, &str)] = &[
    ("acls", "authorizer", Retired::Rejected, "brokers keep the ACLs; name one with --bootstrap-server"),
    ("acls", "zk-tls-config-file", Retired::Rejected, NO_ZOOKEEPER),
    ("configs", "force", Retired::Flag, NO_PROMPT),
    ("configs", "zk-tls-config-file", Retired::Rejected, NO_ZOOKEEPER),
    ("console-consumer", "new-consumer", Retired::Flag, NO_OLD_CONSUMER),
    ("consumer-groups", "new-consumer", Retired::Flag, NO_OLD_CONSUMER),
    ("consumer-perf-test", "num-fetch-threads", Retired::Valued, ONE_THREAD),
    ("consumer-perf-test", "threads", Retired::Valued, ONE_THREAD),
    ("features", "describe", Retired::Rejected, "use describe, after the other options"),
    ("features", "downgrade-all", Retired::Rejected, "use downgrade --release-version RELEASE"),
    ("features", "upgrade-all", Retired::Rejected, "use upgrade --release-version RELEASE"),
    ("get-offsets", "max-wait-ms", Retired::Valued, ONE_OFFSET),
    ("get-offsets", "offsets", Retired::Valued, ONE_OFFSET),
    (
        "topics",
        "disable-rack-aware",
        Retired::Flag,
        "the controller places replicas; see --replica-assignment",
    ),
    ("topics", "force", Retired::Flag, NO_PROMPT),
];

/// Removes retired options with a warning, or rejects them.
pub(crate) fn without_retired(tool: &str, arguments: &[OsString]) -> Result<Vec<OsString>, Failure> {
    let tool = tool.find("console-").map_or(tool, |start| &tool[start..]);
    let mut arguments = arguments.iter();
    let mut kept = Vec::new();
    while let Some(argument) = arguments.next() {
        let option = argument.to_str().and_then(|text| text.strip_prefix("--")).unwrap_or_default();
        let name = option.split('=').next().unwrap_or(option);
        let Some((.., treatment, reason)) = RETIRED.iter().find(|row| (row.0, row.1) == (tool, name)) else {
            kept.push(argument.clone());
            continue;
        };

        match treatment {
            Retired::Rejected => return Err(Failure::Usage(format!("--{name} is not supported: {reason}"))),
            Retired::Valued if name == option && arguments.next().is_none() => {
                return Err(Failure::Usage(format!("--{name} needs a value")));
            }
            Retired::Flag | Retired::Valued => {
                writeln!(streams::stderr(), "Warning: --{name} has no effect: {reason}")?
            }
        }
    }
    Ok(kept)
}

/// Puts the names of the options before arguments that have none; `None` if the arguments are of another form.
pub(crate) fn name_positional(names: &[&str], arguments: &[OsString]) -> Option<Vec<OsString>> {
    let is_positional = arguments.iter().all(|argument| !argument.as_encoded_bytes().starts_with(b"-"));
    let pairs = names.iter().zip(arguments).flat_map(|(name, value)| [OsString::from(name), value.clone()]);
    (is_positional && (1..=names.len()).contains(&arguments.len())).then(|| pairs.collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{MISSING, TOOLS};

    fn words(line: &str) -> Vec<OsString> {
        line.split(' ').map(OsString::from).collect()
    }

    #[test]
    fn every_tool_has_a_class() {
        let mut tools: Vec<_> =
            TOOLS.iter().map(|entry| entry.name).chain(MISSING.iter().map(|(name, _)| *name)).collect();
        // Confluent's scripts run the classes of Kafka's console tools.
        tools.retain(|tool| *tool != "server-stop" && !tool.contains("-console-"));
        let mut of_classes: Vec<_> = CLASSES.iter().map(|(_, tool)| *tool).collect();
        tools.sort_unstable();
        of_classes.sort_unstable();
        assert_eq!(tools, of_classes);
        assert!(tool_of_class(&words("com.example.TopicCommand")).is_err());
    }

    #[test]
    fn retired_options_are_removed_or_rejected() {
        let kept =
            without_retired("consumer-perf-test", &words("--threads 4 --topic t --num-fetch-threads=2"));
        assert_eq!(kept.expect("ignored options"), words("--topic t"));
        assert_eq!(without_retired("acls", &words("--force")).expect("an option of today"), words("--force"));
        let error = without_retired("features", &words("--upgrade-all")).expect_err("no equivalent");
        assert!(error.to_string().contains("use upgrade --release-version"), "{error}");
    }

    #[test]
    fn zookeeper_is_rejected_with_the_line_to_write() {
        let error = |line| reject_zookeeper("topics", &words(line)).expect_err(line).to_string();
        let list = error("--list --zookeeper localhost:2181 --topic a*");
        assert!(
            list.ends_with("kafka-topics.sh --bootstrap-server localhost:9092 --list --topic 'a*'"),
            "{list}"
        );
        let secret = error("--zookeeper=zk:2181 --add-config SCRAM-SHA-256=[password=s]");
        assert!(secret.ends_with("--bootstrap-server BROKER:9092 --add-config ..."), "{secret}");
    }
}
