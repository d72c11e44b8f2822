//! Tiered storage with real processes: object stores, replicas, a restore after the loss of all disks, and Apache Kafka.

mod clusters;
mod guards;
mod servers;

use std::io::Write as _;
use std::process::{Command, Stdio};

use integration::{Output, binary};

/// Makes a broker copy and delete within a second.
const INTERVAL: (&str, &str) = ("remote.log.manager.task.interval.ms", "200");
const METADATA_PARTITIONS: (&str, &str) = ("rlmm.config.remote.log.metadata.topic.num.partitions", "2");

/// Runs klamm with the arguments in `line`.
fn klamm(line: &str, input: &str, variables: &[(String, String)]) -> Output {
    let mut command = Command::new(binary());
    command.args(line.split(' ')).envs(variables.iter().cloned());
    let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
    let mut child = child.expect("klamm can be started");
    child.stdin.take().expect("a pipe").write_all(input.as_bytes()).expect("klamm reads its input");
    let done = child.wait_with_output().expect("klamm runs");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let code = done.status.code().expect("an exit code");
    Output { command: line.to_owned(), code, stdout: text(&done.stdout), stderr: text(&done.stderr) }
}

fn tool(bootstrap: &str, line: &str, input: &str) -> Output {
    klamm(&format!("{line} --bootstrap-server {bootstrap}"), input, &[])
}

/// Returns an offset of each partition. `time` is that of `klamm get-offsets`.
fn offsets(bootstrap: &str, topic: &str, time: &str) -> Vec<i64> {
    let found = tool(bootstrap, &format!("get-offsets --topic {topic} --time {time}"), "").stdout;
    found.lines().filter_map(|line| line.rsplit(':').next()?.parse().ok()).collect()
}

/// True if the leaders have deleted all local records, of which there were some.
fn is_all_remote(bootstrap: &str, topic: &str) -> bool {
    let ends = offsets(bootstrap, topic, "latest");
    ends.iter().any(|end| *end > 0) && offsets(bootstrap, topic, "earliest-local") == ends
}
