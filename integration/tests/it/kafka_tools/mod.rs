//! klamm's versions of Kafka's command-line tools: they print what those of Apache Kafka print.
//!
//! `data/kafka_tools.txt` has commands with the output of Apache Kafka 4.4.0. It is written anew from the commands in it by
//! `KLAMM_TEST_BOOTSTRAP=HOST:PORT KLAMM_RECORD=1 make test-only TESTS="it::kafka_tools::tools_print*"`, with an empty Apache Kafka at that address.

mod behaviour;
mod decoders;
mod mistakes;
mod schemas;

use std::fmt::Write as _;
use std::fs;
use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use integration::{Klamm, Target, Tools, binary};

const TRANSCRIPT: &str = "data/kafka_tools.txt";

/// A command with its input and what it prints.
struct Step {
    command: String,
    input: String,
    output: String,
}

/// Reads `$ command`, after `< input` where it has one, and the output up to an empty line before the next command.
fn parse(transcript: &str) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    let mut input = String::new();
    for line in transcript.lines() {
        if let Some(text) = line.strip_prefix("< ") {
            input = text.replace("\\n", "\n").replace("\\t", "\t");
        } else if let Some(command) = line.strip_prefix("$ ") {
            steps.push(Step {
                command: command.to_owned(),
                input: std::mem::take(&mut input),
                output: String::new(),
            });
        } else if let Some(step) = steps.last_mut() {
            step.output += line;
            step.output.push('\n');
        }
    }
    for step in &mut steps {
        step.output.truncate(step.output.trim_end().len());
    }
    steps
}

/// Runs a tool of klamm, with `--bootstrap-server` where it belongs.
fn run(bootstrap: &str, line: &str, input: &str) -> Output {
    let mut words: Vec<&str> = line.split_whitespace().collect();
    let at = if words[0] == "kafka-cluster" { 2 } else { 1 };
    if !bootstrap.is_empty() {
        words.splice(at..at, ["--bootstrap-server", bootstrap]);
    }
    let mut child = Command::new(binary())
        .args(words)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("klamm can be started");
    let mut stdin = child.stdin.take().expect("standard input is a pipe");
    // A tool that ends at once does not read it.
    let _ = stdin.write_all(input.as_bytes());
    drop(stdin);
    child.wait_with_output().expect("the tool ends")
}

/// The standard output of a command that has to succeed.
pub(super) fn printed(bootstrap: &str, line: &str, input: &str) -> String {
    let output = run(bootstrap, line, input);
    assert!(output.status.success(), "{line}: {output:?}");
    String::from_utf8(output.stdout).expect("the tools print text")
}

/// Output without what differs from run to run, without spaces at the ends of lines, and with the exit code.
fn normalised(stdout: &str, code: i32, bootstrap: &str) -> String {
    let mut text = String::new();
    for line in stdout.replace(bootstrap, "BROKER").lines() {
        // Java prints where an error came from.
        if line.starts_with("\tat ")
            || line.starts_with("Caused by: ")
            || line.contains("ExecutionException: ")
        {
            continue;
        }
        let line = masked(line, "TopicId: ", "\t");
        let line = masked(&line, "\"log_dirs\":[", "]");
        // Java prints the class of an error too.
        let line = match line.split_once("org.apache.kafka.common.errors.") {
            Some((start, rest)) => format!("{start}{}", rest.split_once(": ").map_or("", |(_, rest)| rest)),
            None => line,
        };
        // The width of a column depends on the port.
        let words: Vec<_> = line.split_whitespace().collect();
        let line = if line.contains("BROKER") { words.join(" ") } else { line };
        // New clusters of Apache Kafka have it as a default of all brokers.
        let line = line.replace("min.insync.replicas=1,", "");
        text += line.trim_end();
        text.push('\n');
    }
    text.truncate(text.trim_end().len());
    if code != 0 {
        write!(text, "\n[exit code {code}]").expect("a string takes all");
    }
    text.trim().to_owned()
}

/// A line with an ellipsis between two texts.
fn masked(line: &str, start: &str, end: &str) -> String {
    let Some((before, rest)) = line.split_once(start) else { return line.to_owned() };
    let behind = rest.find(end).map_or("", |at| &rest[at..]);
    format!("{before}{start}…{behind}")
}

/// Files that commands name as `$DIR/…`.
fn write_files(directory: &Path) {
    for (name, text) in [
        ("offsets.json", r#"{"partitions":[{"topic":"many","partition":0,"offset":1}],"version":1}"#),
        ("elections.json", r#"{"partitions":[{"topic":"orders","partition":0}]}"#),
        ("topics.json", r#"{"version":1,"topics":[{"topic":"orders"}]}"#),
        ("replicas.json", r#"{"version":1,"partitions":[{"topic":"orders","partition":0,"replicas":[1]}]}"#),
        ("offsets.csv", "orders,0,1\norders,1,0\n"),
    ] {
        fs::write(directory.join(name), text).expect("a file can be written");
    }
}

#[test]
fn tools_print_what_those_of_apache_kafka_print() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(TRANSCRIPT);
    let steps = parse(&fs::read_to_string(&path).expect("the transcript can be read"));
    let target = Target::start();
    let directory = tempfile::tempdir().expect("a temporary directory");
    write_files(directory.path());
    let shown = directory.path().to_str().expect("a path of text");
    let mut apache = std::env::var_os("KLAMM_RECORD").map(|_| Tools::start(&target.bootstrap));
    let mut record = String::new();
    let mut differences = String::new();
    for Step { command, input, output: expected } in &steps {
        let line = command.replace("$DIR", shown);
        let (stdout, stderr, code) = match &mut apache {
            Some(tools) => {
                let output = tools.run_with_input(&line, input);
                (output.stdout, output.stderr, output.code)
            }
            None => {
                let output = run(&target.bootstrap, &line, input);
                let text = |bytes: Vec<u8>| String::from_utf8(bytes).expect("the tools print text");
                (text(output.stdout), text(output.stderr), output.status.code().unwrap_or(-1))
            }
        };
        let found = normalised(&stdout, code, &target.bootstrap);
        if !input.is_empty() {
            let input = input.replace('\n', "\\n").replace('\t', "\\t");
            writeln!(record, "< {input}").expect("a string takes all");
        }
        writeln!(record, "$ {command}\n{found}\n").expect("a string takes all");
        if found != *expected {
            write!(differences, "$ {command}\n--- expected\n{expected}\n--- found\n{found}\n{stderr}\n\n")
                .expect("a string takes all");
        }
    }
    if apache.is_some() {
        fs::write(&path, record).expect("the transcript can be written");
    } else {
        assert!(differences.is_empty(), "{differences}");
    }
}

#[test]
fn a_member_shares_its_group_and_leaves_it() {
    let klamm = Klamm::spawn(&["--topic", "t:4"]);
    let bootstrap = klamm.bootstrap();
    let consumer = |_| {
        Command::new(binary())
            .args(["console-consumer", "--bootstrap-server", bootstrap, "--topic", "t", "--group", "g"])
            .args(["--from-beginning", "--timeout-ms", "60000"])
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .expect("klamm can be started")
    };
    let consumers: Vec<_> = (0..2).map(consumer).collect();
    let members = || {
        let described = run(bootstrap, "kafka-consumer-groups --describe --group g --members --verbose", "");
        String::from_utf8(described.stdout).expect("the tools print text")
    };
    integration::until("two members with two partitions each", Duration::from_secs(60), || {
        let members = members();
        (members.contains("t:0,1") && members.contains("t:2,3")).then_some(())
    });
    let lines: String = (0..1000).map(|number| format!("{number}:{number}\n")).collect();
    let line =
        "kafka-console-producer --topic t --reader-property parse.key=true --reader-property key.separator=:";
    assert!(run(bootstrap, line, &lines).status.success());
    let lag = || {
        let described = run(bootstrap, "kafka-consumer-groups --describe --group g", "");
        let text = String::from_utf8(described.stdout).expect("the tools print text");
        let rows = text.lines().filter(|line| line.starts_with("g "));
        rows.map(|row| row.split_whitespace().nth(5).unwrap_or("-").parse::<u32>().ok()).sum::<Option<u32>>()
    };
    integration::until("all records to be committed", Duration::from_secs(60), || {
        (lag()? == 0).then_some(())
    });
    let mut read = Vec::new();
    for consumer in consumers {
        assert!(integration::signal("TERM", consumer.id()));
        let output = consumer.wait_with_output().expect("the consumer ends");
        assert!(output.status.success());
        let text = String::from_utf8(output.stdout).expect("the tools print text");
        read.extend(text.lines().map(|line| line.parse::<u32>().expect("a number")));
    }
    read.sort_unstable();
    assert_eq!(read, (0..1000).collect::<Vec<_>>());
    // Both have left the group; the session timeout would be 45 seconds.
    let since = Instant::now();
    integration::until("an empty group", Duration::from_secs(20), || {
        let state = run(bootstrap, "kafka-consumer-groups --describe --group g --state", "");
        String::from_utf8_lossy(&state.stdout).contains("Empty").then_some(())
    });
    assert!(since.elapsed() < Duration::from_secs(20));
}

#[test]
fn tools_have_several_names_and_name_what_is_missing() {
    let run = |program: &Path, arguments: &[&str]| {
        let output = Command::new(program).args(arguments).output().expect("klamm can be started");
        let text = |bytes: Vec<u8>| String::from_utf8(bytes).expect("the tools print text");
        (output.status.code(), text(output.stdout), text(output.stderr))
    };
    let directory = tempfile::tempdir().expect("a temporary directory");
    let link = directory.path().join("kafka-topics.sh");
    std::os::unix::fs::symlink(binary(), &link).expect("a link can be made");
    let version = (Some(0), "4.4.0\n".to_owned(), String::new());
    assert_eq!(run(&link, &["--version"]), version);
    assert_eq!(run(&binary(), &["topics", "--version"]), version);
    assert_eq!(run(&binary(), &["kafka-topics", "--version"]), version);
    let (code, listed, _) = run(&binary(), &["tools"]);
    assert!(code == Some(0) && listed.contains("console-consumer"), "{listed}");
    let (code, _, error) = run(&binary(), &["kafka-jmx.sh"]);
    assert!(code == Some(1) && error.contains("metrics"), "{error}");
    // Kafka's scripts print their help to standard error.
    let (code, output, help) = run(&link, &["--help"]);
    assert!(code == Some(1) && output.is_empty() && help.contains("--bootstrap-server"), "{help}");
}
