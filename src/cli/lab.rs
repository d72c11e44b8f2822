//! `klamm lab`: the lab of a running broker from a shell. The HTTP interface has the same words.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Subcommand;
use futures_util::TryStreamExt as _;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::{Body, Response, StatusCode};
use serde_json::value::RawValue;
use serde_json::{Map, Value, json};
use tempfile::NamedTempFile;
use tokio_util::io::{ReaderStream, StreamReader};

use crate::cli::http::{self, AdminRequest, request};
use klamm_base::process::output;
use klamm_base::text::{RedactedUrl, printable};
use klamm_config::key::ConfigError;

/// Time beyond that for which the broker waits.
const GRACE: Duration = Duration::from_secs(10);

/// Options of `klamm lab`.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub struct LabOptions {
    /// HTTP address of the broker (variable: KLAMM_LAB)
    #[arg(long, value_name = "HOST:PORT", global = true)]
    pub at: Option<String>,
    #[command(subcommand)]
    action: LabCommand,
}

#[derive(Clone, Debug, PartialEq, Eq, Subcommand)]
enum LabCommand {
    /// Create a cluster and print its address. It runs until it is deleted
    Create {
        /// Name of the cluster [default: generated]
        name: Option<String>,
        /// Number of brokers [default: 1]
        #[arg(long)]
        nodes: Option<u8>,
        /// Set a configuration key; repeatable
        #[arg(long, value_name = "KEY=VALUE")]
        set: Vec<String>,
        /// Snapshot to start from
        #[arg(long, value_name = "SNAPSHOT", conflicts_with = "nodes")]
        from: Option<String>,
    },
    /// List all clusters
    List,
    /// Print the URL of a cluster's schema registry, which starts when its first client connects
    SchemaRegistry { cluster: String },
    /// Delete a cluster with its data
    Delete { name: String },
    /// Add a fault injection rule: lab fault main 'Produce topic=orders after cut'
    Fault { cluster: String, rule: String },
    /// List the rules with their hit counts
    Faults { cluster: String },
    /// Remove one rule, or all rules
    Clear { cluster: String, rule: Option<u64> },
    /// Release the requests held by a rule with hold=NAME
    Release { cluster: String, name: String },
    /// Trigger an event in a cluster: lab do main 'delete-records topic=orders before=100'
    Do { cluster: String, event: String },
    /// Wait for a condition: lab wait main 'group billing has no lag'
    Wait {
        cluster: String,
        condition: String,
        /// Timeout
        #[arg(long, default_value = "30s")]
        timeout: String,
    },
    /// Print the committed records of a topic, one JSON object per line
    Records {
        cluster: String,
        #[arg(value_name = "TOPIC")]
        name: String,
    },
    /// Produce records: lab produce main orders '{"key": "o-1", "value": {"total": 9.50}}'
    Produce {
        cluster: String,
        #[arg(value_name = "TOPIC")]
        name: String,
        /// JSON objects with key, value, headers, time and partition, as in a seed file
        #[arg(required = true)]
        records: Vec<String>,
    },
    /// Take a named snapshot of a cluster [default: the cluster's name]
    Snapshot { cluster: String, name: Option<String> },
    /// Restore a cluster from a snapshot. Its clients keep running
    Reset {
        cluster: String,
        /// Name of the snapshot [default: the cluster's name]
        snapshot: Option<String>,
        /// Also roll back ids and epochs, as if a backup had been restored
        #[arg(long)]
        like_a_restore: bool,
    },
    /// Show the clock of a cluster, or change it: lab clock main forward 7d
    Clock {
        cluster: String,
        /// stop, go, 'forward 7d' or 'to 2027-01-31T12:00:00Z', the last two also with sessions=expire
        change: Vec<String>,
    },
    /// List all snapshots
    Snapshots,
    /// Delete a snapshot
    Forget { snapshot: String },
    /// Write a snapshot to a file
    Save { snapshot: String, file: PathBuf },
    /// Read a snapshot from a file
    Load { snapshot: String, file: PathBuf },
    /// List recent client requests
    Requests {
        cluster: String,
        /// Only requests with this client.id
        #[arg(long)]
        client: Option<String>,
        /// Number of requests
        #[arg(long, default_value_t = 50)]
        last: usize,
    },
}

/// Part of a path or query, in which other characters than letters and digits are escaped.
fn escaped(text: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');
    utf8_percent_encode(text, ESCAPED).to_string()
}

impl LabOptions {
    /// Sends the request and returns the text for standard output.
    ///
    /// # Errors
    /// The sentence of the broker, or why it cannot be asked.
    pub async fn run(&self, variable: Option<&str>, topics: &[String]) -> Result<String, ConfigError> {
        let at = self.at.as_deref().or(variable).unwrap_or("localhost:9404");
        let scheme = if at.contains("://") { "" } else { "http://" };
        let base = format!("{scheme}{}/lab", at.trim_end_matches('/'));

        let cluster_path = |cluster: &str, rest: &str| format!("/clusters/{}{rest}", escaped(cluster));
        let snapshot_path = |name: &str, rest: &str| format!("/snapshots/{}{rest}", escaped(name));
        let records_path = |topic: &str| format!("/topics/{}/records", escaped(topic));

        let (method, path, body) = match &self.action {
            LabCommand::Create { name, nodes, set, from } => {
                let body = json!({
                    "keep": true, "name": name, "nodes": nodes, "from": from, "topics": topics, "config": config(set)?,
                });
                ("POST", "/clusters".to_owned(), Some(body.to_string()))
            }
            LabCommand::List => ("GET", "/clusters".to_owned(), None),
            LabCommand::SchemaRegistry { cluster } => ("GET", cluster_path(cluster, ""), None),
            LabCommand::Delete { name } => ("DELETE", cluster_path(name, ""), None),
            LabCommand::Fault { cluster, rule } => {
                ("POST", cluster_path(cluster, "/faults"), Some(json!(rule).to_string()))
            }
            LabCommand::Faults { cluster } => ("GET", cluster_path(cluster, "/faults"), None),
            LabCommand::Clear { cluster, rule: None } => ("DELETE", cluster_path(cluster, "/faults"), None),
            LabCommand::Clear { cluster, rule: Some(rule) } => {
                ("DELETE", cluster_path(cluster, &format!("/faults/{rule}")), None)
            }
            LabCommand::Release { cluster, name } => {
                ("POST", cluster_path(cluster, "/release"), Some(json!(name).to_string()))
            }
            LabCommand::Do { cluster, event } => {
                ("POST", cluster_path(cluster, "/events"), Some(json!(event).to_string()))
            }
            LabCommand::Wait { cluster, condition, timeout } => (
                "POST",
                cluster_path(cluster, &format!("/wait?timeout={}", escaped(timeout))),
                Some(json!(condition).to_string()),
            ),
            LabCommand::Records { cluster, name } => {
                ("GET", cluster_path(cluster, &records_path(name)), None)
            }
            LabCommand::Produce { cluster, name, records } => {
                ("POST", cluster_path(cluster, &records_path(name)), Some(new_records(records)?))
            }
            LabCommand::Snapshot { cluster, name } => {
                ("POST", cluster_path(cluster, "/snapshots"), Some(json!({"name": name}).to_string()))
            }
            LabCommand::Reset { cluster, snapshot, like_a_restore } => {
                let body = json!({"snapshot": snapshot, "like_a_restore": like_a_restore});
                ("POST", cluster_path(cluster, "/reset"), Some(body.to_string()))
            }
            LabCommand::Clock { cluster, change } if change.is_empty() => {
                ("GET", cluster_path(cluster, "/clock"), None)
            }
            LabCommand::Clock { cluster, change } => {
                ("POST", cluster_path(cluster, "/clock"), Some(json!(change.join(" ")).to_string()))
            }
            LabCommand::Snapshots => ("GET", "/snapshots".to_owned(), None),
            LabCommand::Forget { snapshot } => ("DELETE", snapshot_path(snapshot, ""), None),
            LabCommand::Save { snapshot, file } => {
                return save(&format!("{base}{}", snapshot_path(snapshot, "/file")), file)
                    .await
                    .map_err(ConfigError);
            }
            LabCommand::Load { snapshot, file } => {
                return load(&format!("{base}{}", snapshot_path(snapshot, "/file")), file)
                    .await
                    .map_err(ConfigError);
            }
            LabCommand::Requests { cluster, client, last } => {
                let client =
                    client.as_ref().map(|client| format!("&client={}", escaped(client))).unwrap_or_default();
                ("GET", cluster_path(cluster, &format!("/requests?last={last}{client}")), None)
            }
        };

        self.call(at, method, &format!("{base}{path}"), body).await
    }

    async fn call(
        &self,
        at: &str,
        method: &str,
        url: &str,
        body: Option<String>,
    ) -> Result<String, ConfigError> {
        let timeout = if let LabCommand::Wait { timeout, .. } = &self.action {
            klamm_server::faults::rule::duration(timeout).map_err(ConfigError)? + GRACE
        } else {
            GRACE + GRACE
        };

        let body = body.map(Body::from);
        let call = AdminRequest { method, url, body, authority: None, timeout: Some(timeout) };
        let failed = |error| {
            ConfigError(format!("cannot use the lab at {}: {error}. Start klamm with --lab", RedactedUrl(at)))
        };
        let response = request(call).await.map_err(failed)?;
        let status = response.status();
        let warning_header = response.headers().get(klamm_lab::WARNING_HEADER).cloned();
        let text = http::text(response).await.map_err(failed)?;

        if status.is_success() && matches!(self.action, LabCommand::Records { .. }) {
            let records: Vec<&RawValue> = serde_json::from_str(&text)
                .map_err(|error| ConfigError(format!("invalid response: {error}")))?;
            return Ok(records.iter().map(|record| record.get()).collect::<Vec<_>>().join("\n"));
        }

        let json: Value = serde_json::from_str(&text).unwrap_or_default();
        let warnings = json["warnings"].as_array().into_iter().flatten().filter_map(Value::as_str);
        for warning in warnings.chain(warning_header.iter().filter_map(|value| value.to_str().ok())) {
            output::stderr().say(&format!("klamm warning: {warning}"));
        }

        if status.is_success()
            && let LabCommand::SchemaRegistry { cluster } = &self.action
        {
            return json["schema_registry_url"].as_str().map(str::to_owned).ok_or_else(|| {
                ConfigError(format!(
                    "cluster {cluster} serves no schema registry: start a broker with --schema-registry"
                ))
            });
        }
        if status.is_success() {
            Ok(format_response(&json))
        } else {
            Err(ConfigError(refusal(status, &json)))
        }
    }
}

/// Values of `--set` by key.
fn config(pairs: &[String]) -> Result<Map<String, Value>, ConfigError> {
    let pairs =
        pairs.iter().map(|pair| pair.split_once('=').map(|(key, value)| (key.to_owned(), json!(value))));
    pairs.collect::<Option<_>>().ok_or_else(|| ConfigError("--set needs KEY=VALUE".to_owned()))
}

/// Body with the records as they were typed.
fn new_records(records: &[String]) -> Result<String, ConfigError> {
    for (number, record) in (1..).zip(records) {
        serde_json::from_str::<&RawValue>(record).map_err(|error| {
            ConfigError(format!("record {number} is not valid JSON ({error}): expected an object such as '{{\"value\": \"text\"}}'"))
        })?;
    }
    Ok(format!("{{\"records\":[{}]}}", records.join(",")))
}

/// Sentence of the broker.
fn refusal(status: StatusCode, body: &Value) -> String {
    let reason = body["error"].as_str().map(printable);
    reason.unwrap_or_else(|| format!("status {status}: was klamm started with --lab?"))
}

/// Sends a request whose body or response is a file, which may take long.
async fn exchange(method: &str, url: &str, body: Option<Body>) -> Result<Response, String> {
    let response = request(AdminRequest { method, url, body, authority: None, timeout: None }).await?;
    let status = response.status();
    if status.is_success() {
        return Ok(response);
    }
    let text = http::text(response).await?;
    Err(refusal(status, &serde_json::from_str(&text).unwrap_or_default()))
}

/// Writes the file of a snapshot, or none.
async fn save(url: &str, file: &Path) -> Result<String, String> {
    let failed = |error: io::Error| format!("cannot write {}: {error}", file.display());
    let response = exchange("GET", url, None).await?;
    let directory = file.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let (part, kept) = NamedTempFile::new_in(directory).map_err(failed)?.into_parts();
    let mut part = tokio::fs::File::from_std(part);
    let mut reader = StreamReader::new(response.bytes_stream().map_err(io::Error::other));
    tokio::io::copy(&mut reader, &mut part).await.map_err(failed)?;
    part.sync_all().await.map_err(failed)?;
    kept.persist(file).map_err(|error| failed(error.error))?;
    Ok(String::new())
}

/// Makes a snapshot from its file.
async fn load(url: &str, file: &Path) -> Result<String, String> {
    let opened = tokio::fs::File::open(file).await;
    let opened = opened.map_err(|error| format!("cannot read {}: {error}", file.display()))?;
    exchange("PUT", url, Some(Body::wrap_stream(ReaderStream::new(opened)))).await.map(|_| String::new())
}

/// Formats a response as lines for people and for shells.
fn format_response(response: &Value) -> String {
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), printable);
    match response {
        Value::Array(items) => items.iter().map(format_response).collect::<Vec<_>>().join("\n"),
        Value::Object(item) if item.contains_key("bootstrap_servers") => {
            format!("{}\t{}", text(&item["name"]), text(&item["bootstrap_servers"]))
        }
        Value::Object(item) if item.contains_key("nodes") => {
            format!("{}\t{} nodes", text(&item["name"]), item["nodes"])
        }
        Value::Object(item) if item.contains_key("now") => {
            let happened = item.get("happened").and_then(Value::as_array).into_iter().flatten().map(text);
            std::iter::once(text(&item["now"])).chain(happened).collect::<Vec<_>>().join("\n")
        }
        Value::Object(item) if item.contains_key("rule") => {
            let failure = item["failure"].as_str().map(|failure| format!(" ({failure})")).unwrap_or_default();
            format!("{}\t{} hits\t{}{failure}", item["id"], item["hits"], text(&item["rule"]))
        }
        Value::Object(item) if item.contains_key("api") => {
            let errors =
                item["errors"].as_array().into_iter().flatten().map(text).collect::<Vec<_>>().join(", ");
            // Names of clients and topics cannot control the terminal.
            let line =
                format!("{} {} {} {errors}", text(&item["client"]), text(&item["api"]), text(&item["about"]));
            format!("{}\t{} µs\t{}", item["at_ms"], item["took_us"], line.trim_end().escape_debug())
        }
        Value::Object(item) => item.values().next().map(text).unwrap_or_default(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => String::new(),
    }
}
