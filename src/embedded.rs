//! A broker inside a Rust test.
//!
//! ```
//! use klamm::embedded::EmbeddedBroker;
//!
//! # fn main() -> Result<(), klamm::embedded::Error> {
//! let broker = EmbeddedBroker::builder()
//!     .topic("orders", 3)
//!     .config("auto.create.topics.enable", "false")
//!     .start()?;
//!
//! // Any Kafka client takes this as `bootstrap.servers`.
//! std::net::TcpStream::connect(broker.bootstrap_servers())?;
//!
//! // Dropping the broker does the same.
//! broker.shutdown();
//! # Ok(())
//! # }
//! ```

use std::collections::BTreeMap;
use std::sync::{OnceLock, mpsc};
use std::thread::{self, JoinHandle};

use clap::Parser as _;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio_util::sync::CancellationToken;

use crate::cli::{Arguments, Environment};
use klamm_broker::{AdminListen, RegistryListener, Settings, Startup, bootstrap_address};
use klamm_config::kafka3;
use klamm_metadata::command::NewTopic;
use klamm_server::logging::LogLevels;

/// Threads of a broker's runtime. Tests run many brokers at once.
const WORKER_THREADS: usize = 2;

/// Reason why a broker did not start.
pub type Error = Box<dyn std::error::Error + Send + Sync>;

/// Receives an address from the broker's thread.
type Report = mpsc::Sender<Result<String, Error>>;

/// Single-node cluster on a free port of 127.0.0.1, with its data in a temporary directory.
///
/// It runs on its own threads, so it works in synchronous tests and under any async runtime. Dropping it shuts it down
/// gracefully and removes its data.
#[derive(Debug)]
#[must_use = "the broker stops when it is dropped"]
pub struct EmbeddedBroker {
    bootstrap_servers: String,
    schema_registry_url: OnceLock<String>,
    /// Requests to serve the schema registry.
    registry: UnboundedSender<Report>,
    stopping: CancellationToken,
    thread: Option<JoinHandle<()>>,
}

/// Topics and configuration of an [`EmbeddedBroker`].
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct Builder {
    config: BTreeMap<String, String>,
    topics: Vec<NewTopic>,
}

impl Builder {
    /// Adds a topic, which exists when [`Self::start`] returns.
    pub fn topic(mut self, name: impl Into<String>, partitions: i32) -> Self {
        self.topics.push(NewTopic { partitions, ..NewTopic::with_defaults(name) });
        self
    }

    /// Sets a key of `server.properties`.
    pub fn config(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.config.insert(key.into(), value.into());
        self
    }

    /// Starts the broker, and blocks until it serves clients.
    ///
    /// # Errors
    /// An invalid topic or value, an unknown key, or a security key that would have no effect.
    pub fn start(self) -> Result<EmbeddedBroker, Error> {
        let settings = self.settings()?;
        let stopping = CancellationToken::new();
        let (report, started) = mpsc::channel();
        let stopped = stopping.clone().cancelled_owned();
        let (registry, requests) = unbounded_channel();
        let thread = thread::Builder::new().name("klamm".to_owned()).spawn(move || {
            if let Err(error) = run(settings, stopped, &report, requests) {
                // The receiver waits for the first message.
                let _ = report.send(Err(error));
            }
        })?;
        let mut broker = EmbeddedBroker {
            bootstrap_servers: String::new(),
            schema_registry_url: OnceLock::new(),
            registry,
            stopping,
            thread: Some(thread),
        };
        broker.bootstrap_servers = started.recv().map_err(|_| "the broker panicked while starting")??;
        Ok(broker)
    }

    /// Checks the keys as the command line does. Its warnings of mistakes are errors here, because tests rarely show the log.
    fn settings(self) -> Result<Settings, Error> {
        let Self { mut config, topics } = self;
        if let Some(key) = ["log.dir", "log.dirs"].into_iter().find(|key| config.contains_key(*key)) {
            return Err(
                format!("{key}: an embedded broker uses a temporary directory: remove the key").into()
            );
        }

        config.entry("listeners".to_owned()).or_insert_with(|| "PLAINTEXT://127.0.0.1:0".to_owned());
        let mut warnings = kafka3::translate(&mut config);
        let overrides = config.iter().map(|(key, value)| format!("--override={key}={value}"));
        let arguments = ["klamm", "--ephemeral"].map(str::to_owned).into_iter().chain(overrides);
        let settings = Arguments::try_parse_from(arguments)?.settings(&Environment::default())?;

        warnings.extend(settings.warnings_for_test().into_iter().map(str::to_owned));
        if !warnings.is_empty() {
            return Err(warnings.join("; ").into());
        }
        for warning in &settings.warnings {
            tracing::warn!("{warning}");
        }

        let settings = settings.for_broker(&BTreeMap::new(), LogLevels::default());
        Ok(Settings {
            cluster_id: None,
            topics,
            users: Vec::new(),
            acls: Vec::new(),
            admin: AdminListen::Off,
            ..settings
        })
    }
}

/// Runs a broker until `stopped` completes, and reports its address once it serves.
fn run(
    settings: Settings,
    stopped: impl Future<Output = ()>,
    report: &Report,
    mut registry: UnboundedReceiver<Report>,
) -> Result<(), Error> {
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(WORKER_THREADS).enable_all().build()?;
    runtime.block_on(async {
        let listeners = settings.listeners.clone();
        let broker = Startup::new(settings).start().await?;
        if report.send(Ok(bootstrap_address(&listeners, broker.kafka_addr()))).is_ok() {
            let serving = async {
                while let Some(report) = registry.recv().await {
                    let url = async {
                        let listener = RegistryListener::bind("127.0.0.1", 0).await?;
                        Ok(broker.node().serve_schema_registry(listener).await?)
                    };
                    // The receiver waits for this message.
                    let _ = report.send(url.await);
                }
            };
            tokio::select! {
                () = stopped => {}
                () = serving => {}
            }
        }
        broker.shutdown().await;
        Ok(())
    })
}

impl EmbeddedBroker {
    /// Begins with klamm's default configuration and no topics.
    pub fn builder() -> Builder {
        Builder::default()
    }

    /// `HOST:PORT` for the `bootstrap.servers` of clients.
    #[must_use]
    pub fn bootstrap_servers(&self) -> &str {
        &self.bootstrap_servers
    }

    /// URL for the `schema.registry.url` of clients. The first call starts the registry on a free port.
    ///
    /// # Errors
    /// No port can be bound, or the broker's thread has panicked.
    pub fn schema_registry_url(&self) -> Result<&str, Error> {
        if let Some(url) = self.schema_registry_url.get() {
            return Ok(url);
        }
        let (report, started) = mpsc::channel();
        // A failure drops the report, which ends the wait.
        drop(self.registry.send(report));
        let url = started.recv().map_err(|_| "the broker has stopped")??;
        Ok(self.schema_registry_url.get_or_init(|| url))
    }

    /// Finishes the requests in flight, stops the broker and removes its data. Blocks until that is done.
    pub fn shutdown(self) {
        drop(self);
    }
}

impl Drop for EmbeddedBroker {
    fn drop(&mut self) {
        self.stopping.cancel();
        if let Some(thread) = self.thread.take() {
            // The panic hook has printed a panic of the thread, and a second one during unwinding would abort the tests.
            let _ = thread.join();
        }
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use std::path::Path;

    use super::*;
    use crate::cli::http::{AdminRequest, send};
    use klamm_client::client_config::ClientConfig;
    use klamm_client::cluster::{Bootstrap, Cluster};
    use klamm_protocol::messages::DescribeLogDirsRequest;

    #[tokio::test]
    async fn serves_its_topics_and_configuration_and_removes_its_data_on_drop() {
        let broker = EmbeddedBroker::builder().topic("orders", 3).config("node.id", "7").start().unwrap();
        let other = EmbeddedBroker::builder().start().unwrap();
        assert_ne!(broker.bootstrap_servers(), other.bootstrap_servers());
        other.shutdown();

        let bootstrap = Bootstrap::Brokers(broker.bootstrap_servers().to_owned());
        let client =
            Cluster::connect(&bootstrap, ClientConfig::new(&BTreeMap::new(), "test").unwrap()).await.unwrap();
        assert_eq!(client.topics(Some(vec!["orders".to_owned()])).await.unwrap()[0].partitions.len(), 3);
        let described = client.ask_node(7, DescribeLogDirsRequest::default()).await.unwrap();
        let directory = Path::new(described.results[0].log_dir.as_str());
        assert!(directory.is_dir());
        drop(broker);
        assert!(!directory.exists());
    }

    #[tokio::test]
    async fn serves_a_schema_registry_from_its_first_use() {
        let broker = EmbeddedBroker::builder().start().unwrap();
        let url = broker.schema_registry_url().unwrap();
        assert_eq!(broker.schema_registry_url().unwrap(), url);
        let (url, body) = (format!("{url}/subjects/s/versions"), Some(r#"{"schema": "\"int\""}"#.into()));
        let call = AdminRequest { method: "POST", url: &url, body, authority: None, timeout: None };
        let (_, response) = send(call).await.unwrap();
        assert_eq!(serde_json::from_str::<serde_json::Value>(&response).unwrap()["id"], 1, "{response}");
    }

    #[test]
    fn invalid_settings_are_errors() {
        let builder = EmbeddedBroker::builder;
        for (builder, expected) in [
            (builder().config("num.partitons", "3"), "num.partitons is an unknown key"),
            (builder().config("num.partitions", "many"), "num.partitions"),
            (builder().config("log.dirs", "data"), "log.dirs"),
            (builder().config("ssl.client.auth", "required"), "ssl.client.auth"),
            (builder().topic("orders", 0), "cannot create topic orders"),
            (builder().topic("a b", 1), "cannot create topic a b"),
        ] {
            let error = builder.start().unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
