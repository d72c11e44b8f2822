//! Real serializers against the built-in schema registry, with a test and a broker for each format. Every client writes two
//! versions of a schema to a topic that validates payloads, is refused a third, and reads the records of all clients.
//!
//! `clients/registry/setup` describes the interface of the programs.

use std::fs::{self, File};
use std::io::{Seek as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::Duration;

use integration::{Client, Klamm, binary, http};
use serde_json::{Value, json};
use tempfile::TempDir;

/// Time limit for a program. Most take a second or two, but other tests run at the same time.
const PATIENCE: Duration = Duration::from_secs(120);
/// Topic of klamm's console producer. Each client has one with its name.
const CONSOLE: &str = "console";
/// Clients that support all formats.
const CLIENTS: [&str; 3] = ["confluent-kafka-python", "confluent-kafka-javascript", "franz-go"];

struct Format {
    /// Extension of the schema files.
    extension: &'static str,
    /// `schemaType` in the registry's API.
    schema_type: &'static str,
    /// Prefix of klamm's console tools.
    tools: &'static str,
    /// Name under which an order refers to the customer's schema.
    reference: &'static str,
    /// The note that a reader with version 2 sees in a record of version 1.
    default_note: Option<&'static str>,
}

/// Record of a writer. Version 2 adds a field, and version 3 changes the type of one.
fn order(writer: &str, version: u8) -> Value {
    let mut order = json!({
        "id": version,
        "customer": {"name": writer},
        "prices": [9.5, -0.25],
        "placed": "2026-01-02T03:04:05Z",
    });
    if version >= 2 {
        order["note"] = json!("a \"gift\"");
    }
    if version == 3 {
        order["id"] = json!("three");
    }
    order
}

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("clients/registry")
}

/// Returns the standard output of a program that has succeeded.
fn success(what: &str, output: &Output) -> String {
    let (stdout, stderr) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "{what} ended with {}:\n{stdout}{stderr}", output.status);
    stdout.into_owned()
}

/// Asserts that the lines are these records, in any order.
fn assert_records(reader: &str, lines: &str, mut expected: Vec<Value>) {
    let parse = |line| serde_json::from_str(line).unwrap_or_else(|e| panic!("{reader} printed {line}: {e}"));
    let mut records: Vec<Value> = lines.lines().map(parse).collect();
    records.sort_by_key(Value::to_string);
    expected.sort_by_key(Value::to_string);
    assert_eq!(records, expected, "records read by {reader}");
}

/// Broker with its registry, and a working directory with the schemas.
struct Fixture {
    format: Format,
    broker: Klamm,
    url: String,
    directory: TempDir,
}

impl Fixture {
    fn start(format: Format) -> Self {
        let broker = Klamm::spawn(&["--schema-registry=127.0.0.1:0"]);
        let url = broker.registry_url().to_owned();
        let directory = TempDir::new().expect("a temporary directory");
        for file in folder().join("schemas").read_dir().expect("the folder of the schemas").flatten() {
            fs::copy(file.path(), directory.path().join(file.file_name())).expect("a copy of a schema");
        }
        Self { format, broker, url, directory }
    }

    fn run(&self, program: &Path, arguments: &[&str], input: &str) -> Output {
        let mut stdin: File = tempfile::tempfile().expect("a temporary file");
        stdin.write_all(input.as_bytes()).and_then(|()| stdin.rewind()).expect("the input in a file");
        let mut command = Command::new("timeout");
        command.arg(PATIENCE.as_secs().to_string()).arg(program).args(arguments);
        command.current_dir(&self.directory).stdin(stdin).output().expect("timeout can be started")
    }

    /// Runs one of klamm's tools, with the arguments in `line`, separated by spaces.
    fn tool(&self, line: &str, input: &str) -> Output {
        let mut arguments: Vec<&str> = line.split_whitespace().collect();
        arguments.extend(["--bootstrap-server", self.broker.bootstrap()]);
        self.run(&fs::canonicalize(binary()).expect("the klamm binary"), &arguments, input)
    }

    /// Runs the console producer or consumer of the format.
    fn console(&self, role: &str, line: &str, input: &str) -> String {
        let line = format!(
            "{}-console-{role} --property schema.registry.url={} {line}",
            self.format.tools, self.url
        );
        success(&line, &self.tool(&line, input))
    }

    fn client(&self, name: &str, action: &str, arguments: &[&str]) -> String {
        let common = [action, self.format.extension, self.broker.bootstrap(), &self.url];
        let output = self.run(&folder().join(name).join("run"), &[&common, arguments].concat(), "");
        success(&format!("{name} {action}"), &output)
    }

    fn compile_protos(&self) {
        for version in 1..=3 {
            let (source, target) = (format!("order-{version}.proto"), format!("-oorder-{version}.pb"));
            success("protoc", &self.run(Path::new("protoc"), &["--include_imports", &target, &source], ""));
        }
    }

    /// Creates a topic, and checks that it validates.
    fn create(&self, topic: &str) {
        let line =
            format!("topics --create --topic {topic} --config klamm.value.schema.payload.validation=true");
        success(&line, &self.tool(&line, ""));
        let plain = self.tool(&format!("console-producer --sync --topic {topic}"), "no schema\n");
        assert_eq!(plain.status.code(), Some(1), "{plain:?}");
    }

    fn write_with_console(&self) {
        let Format { extension, schema_type, reference, .. } = self.format;
        let path = self.directory.path().join(format!("customer.{extension}"));
        let body = json!({"schemaType": schema_type, "schema": fs::read_to_string(path).expect("a schema")});
        let url = format!("{}/subjects/customer/versions", self.url);
        let _ = http::call("POST", &url, Some(&body)).expect("a response").success();
        let references = json!([{"name": reference, "subject": "customer", "version": 1}]);
        let message = if extension == "proto" { "--property value.schema.full.name=shop.Order" } else { "" };
        for version in 1..=2 {
            let line = format!(
                "--topic {CONSOLE} --property value.schema.file=order-{version}.{extension} \
                 --property value.refs={references} {message}"
            );
            self.console("producer", &line, &format!("{}\n", order(CONSOLE, version)));
        }
    }

    fn write(&self, client: &str) {
        let [first, second, third] = [1, 2, 3].map(|version| order(client, version).to_string());
        let outcomes = self.client(client, "write", &[client, "1", &first, "2", &second, "3", &third]);
        assert_eq!(outcomes, "written\nwritten\nrefused 409\n", "{client}");
        let versions = http::get(&format!("{}/subjects/{client}-value/versions", self.url));
        assert_eq!(versions.expect("the subject").json(), json!([1, 2]), "{client}");
    }
}

fn exchange_records(format: Format, clients: &[&str]) {
    Client::new("registry").set_up().unwrap_or_else(|e| panic!("{e}"));
    let fixture = Fixture::start(format);
    if fixture.format.extension == "proto" {
        fixture.compile_protos();
    }
    let topics = [clients, &[CONSOLE]].concat();
    for topic in &topics {
        fixture.create(topic);
    }
    for client in clients {
        fixture.write(client);
    }
    fixture.write_with_console();

    let mut records: Vec<Value> =
        topics.iter().flat_map(|topic| [order(topic, 1), order(topic, 2)]).collect();
    let count = records.len().to_string();
    // The console consumer decodes with the writer's schema, and so adds no default.
    let line = format!("--include {} --from-beginning --max-messages {count}", topics.join("|"));
    assert_records(CONSOLE, &fixture.console("consumer", &line, ""), records.clone());
    if let Some(note) = fixture.format.default_note {
        for record in records.iter_mut().filter(|record| record.get("note").is_none()) {
            record["note"] = json!(note);
        }
    }
    // New processes, which have to fetch every schema from the registry.
    for client in clients {
        let lines = fixture.client(client, "read", &[&[count.as_str()], topics.as_slice()].concat());
        assert_records(client, &lines, records.clone());
    }
}

#[test]
fn avro() {
    let format = Format {
        extension: "avsc",
        schema_type: "AVRO",
        tools: "avro",
        reference: "shop.Customer",
        default_note: Some("none"),
    };
    exchange_records(format, &[CLIENTS.as_slice(), &["flink"]].concat());
}

#[test]
fn protobuf() {
    let format = Format {
        extension: "proto",
        schema_type: "PROTOBUF",
        tools: "protobuf",
        reference: "customer.proto",
        default_note: None,
    };
    exchange_records(format, &CLIENTS);
}

#[test]
fn json_schema() {
    let format = Format {
        extension: "json",
        schema_type: "JSON",
        tools: "json-schema",
        reference: "customer.json",
        default_note: None,
    };
    exchange_records(format, &CLIENTS);
}
