//! Utilities of start scripts: Confluent's `ub`, with its predecessors `cub` and `dub`, and Bitnami's `wait-for-port`.

use std::io::Write as _;
use std::path::PathBuf;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout_at};

use super::{block_on, http, nc, parse, seconds};
use crate::plan;
use crate::system::{self, System};
use klamm_base::platform;
use klamm_base::process::streams;
use klamm_client::client_config::{ClientConfig, merged};
use klamm_client::cluster::{Bootstrap, Cluster};
use klamm_client::failure::Failure;
use klamm_config::listener::parse_host_port;

const PAUSE: Duration = Duration::from_millis(200);
const ATTEMPT: Duration = Duration::from_secs(5);

/// Confluent's ub, cub and dub
#[derive(Debug, clap::Parser)]
#[command(name = "ub")]
enum UbCommand {
    /// Wait for a number of brokers
    KafkaReady(KafkaReady),
    /// Wait until a server of ZooKeeper accepts connections
    ZkReady {
        servers: String,
        #[arg(value_parser = seconds)]
        timeout: Duration,
    },
    /// Wait for a schema registry
    SrReady(ServiceAddress),
    /// Wait for a REST proxy
    KrReady(ServiceAddress),
    /// Wait for Kafka Connect
    ConnectReady(ServiceAddress),
    /// Wait for ksqlDB
    KsqlServerReady(ServiceAddress),
    /// Wait for a port
    Wait(ServiceAddress),
    /// Wait for a URL
    HttpReady {
        url: String,
        #[arg(value_parser = seconds)]
        timeout: Duration,
    },
    /// Check that one of the variables is set
    #[command(alias = "ensure-atleast-one")]
    Ensure {
        #[arg(required = true)]
        variables: Vec<String>,
    },
    /// Print advertised listeners with all interfaces as their host
    Listeners { advertised: String },
    /// Render one of cp-kafka's own templates
    #[command(alias = "render-template")]
    Template { template: String, output: Option<PathBuf> },
    /// Check a file or directory
    Path {
        path: PathBuf,
        #[arg(value_parser = ["existence", "exists", "readable", "writable"])]
        check: String,
    },
}

#[derive(Debug, clap::Args)]
struct KafkaReady {
    brokers: usize,
    #[arg(value_parser = seconds)]
    timeout: Duration,
    #[arg(short, long, aliases = ["bootstrap_broker_list", "bootstrap-server"])]
    bootstrap_servers: Option<String>,
    /// Only next to the broker
    #[arg(short, long, alias = "zookeeper_connect")]
    zookeeper_connect: Option<String>,
    /// Client properties
    #[arg(short, long)]
    config: Option<PathBuf>,
    #[arg(short, long, alias = "security")]
    security_protocol: Option<String>,
}

#[derive(Debug, clap::Args)]
struct ServiceAddress {
    host: String,
    port: u16,
    #[arg(value_parser = seconds)]
    timeout: Duration,
}

pub(crate) fn run(words: &[String]) -> Result<(), Failure> {
    let require = |holds: bool, text: String| if holds { Ok(()) } else { Err(Failure::Failed(text)) };
    let await_service = |ServiceAddress { host, port, timeout }, path: &str| {
        block_on(http_ready(format!("http://{host}:{port}{path}"), timeout))
    };

    match parse(words)? {
        UbCommand::KafkaReady(options) => block_on(options.wait()),
        UbCommand::ZkReady { servers, timeout } => block_on(until(timeout, async || {
            let mut outcome = Ok(());
            for server in servers.split('/').next().unwrap_or_default().split(',') {
                let (host, port) = parse_host_port(server).unwrap_or_else(|_| (server.to_owned(), 2181));
                outcome = port_state(&host, port, true).await;
                if outcome.is_ok() {
                    break;
                }
            }
            outcome
        })),
        UbCommand::SrReady(service) => await_service(service, "/config"),
        UbCommand::KrReady(service) => await_service(service, "/topics"),
        UbCommand::ConnectReady(service) => await_service(service, "/"),
        UbCommand::KsqlServerReady(service) => await_service(service, "/info"),
        UbCommand::Wait(ServiceAddress { host, port, timeout }) => {
            block_on(until(timeout, async || port_state(&host, port, true).await))
        }
        UbCommand::HttpReady { url, timeout } => block_on(http_ready(url, timeout)),
        UbCommand::Ensure { variables } => {
            let is_set = variables.iter().any(|name| std::env::var_os(name).is_some());
            require(is_set, format!("{} is required", variables.join(" or ")))
        }
        UbCommand::Listeners { advertised } => {
            Ok(writeln!(streams::stdout(), "{}", plan::bound_listeners(&advertised)?)?)
        }
        UbCommand::Template { template, output } => {
            let text = plan::render(&template, &system::variables(), &System)?;
            let Some(path) = output else { return Ok(write!(streams::stdout(), "{text}")?) };
            std::fs::write(&path, text)
                .map_err(|error| Failure::Failed(format!("cannot write {}: {error}", path.display())))
        }
        UbCommand::Path { path, check } => {
            require(path.exists(), format!("{} does not exist", path.display()))?;
            let is_denied = check == "writable" && platform::is_write_denied(&path)
                || check == "readable" && std::fs::File::open(&path).is_err();
            require(!is_denied, format!("{} is not {check}", path.display()))
        }
    }
}

/// Repeats an attempt until it succeeds, or returns its last failure when the time is up.
async fn until(timeout: Duration, attempt: impl AsyncFn() -> Result<(), Failure>) -> Result<(), Failure> {
    let deadline = Instant::now() + timeout.max(PAUSE);
    let mut last = "no response".to_owned();
    loop {
        match timeout_at(deadline, attempt()).await {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(failure)) => last = failure.to_string(),
            Err(_) => {}
        }
        if Instant::now() + PAUSE > deadline {
            return Err(Failure::Failed(format!("not ready after {} s: {last}", timeout.as_secs())));
        }
        sleep(PAUSE).await;
    }
}

async fn port_state(host: &str, port: u16, is_open: bool) -> Result<(), Failure> {
    match nc::connect(host, port, ATTEMPT).await {
        Ok(()) if !is_open => Err(Failure::Failed(format!("{host}:{port} is in use"))),
        Err(error) if is_open => Err(Failure::Failed(format!("cannot connect to {host}:{port}: {error}"))),
        Ok(()) | Err(_) => Ok(()),
    }
}

async fn http_ready(url: String, timeout: Duration) -> Result<(), Failure> {
    let client = http::direct(ATTEMPT)?;
    until(timeout, async || match client.get(&url).send().await {
        Ok(response) if response.status().is_success() => Ok(()),
        Ok(response) => Err(Failure::Failed(format!("status {}", response.status()))),
        Err(error) => Err(Failure::Failed(http::cause(&error))),
    })
    .await
}

impl KafkaReady {
    async fn wait(self) -> Result<(), Failure> {
        let mut properties = merged(self.config.as_ref(), &[])?;
        properties.extend(self.security_protocol.map(|protocol| ("security.protocol".to_owned(), protocol)));
        let mut servers = self.bootstrap_servers.or_else(|| properties.get("bootstrap.servers").cloned());
        if servers.is_none()
            && let Some(zookeeper) = &self.zookeeper_connect
        {
            servers = plan::broker_behind(zookeeper, system::variables(), &System);
        }
        let servers = servers.ok_or_else(|| {
            Failure::Failed("klamm has no ZooKeeper: name a broker with -b HOST:PORT".to_owned())
        })?;

        let mut config = ClientConfig::new(&properties, "kafka-ready")?;
        // Each attempt resolves the names again: a broker's container may not exist yet.
        config.api_timeout = Duration::ZERO;
        let bootstrap = Bootstrap::Brokers(servers);
        let expected = self.brokers;

        until(self.timeout, async || {
            let cluster = Cluster::connect(&bootstrap, config.clone()).await?;
            match cluster.metadata(Some(Vec::new()), false).await?.brokers.len() {
                found if found < expected => {
                    Err(Failure::Failed(format!("expected {expected} brokers, found {found}")))
                }
                found => Ok(writeln!(streams::stderr(), "Kafka is ready; brokers: {found}")?),
            }
        })
        .await
    }
}

/// Wait for a port
#[derive(Debug, clap::Parser)]
#[command(name = "wait-for-port", disable_help_flag = true)]
struct WaitForPort {
    #[arg(short, long, default_value = "localhost")]
    host: String,
    #[arg(short, long, value_parser = ["inuse", "free"], default_value = "inuse")]
    state: String,
    #[arg(short, long, value_parser = seconds, default_value = "30")]
    timeout: Duration,
    port: u16,
}

pub(crate) fn wait_for_port(words: &[String]) -> Result<(), Failure> {
    let WaitForPort { host, state, timeout, port } = parse(words)?;
    block_on(until(timeout, async || port_state(&host, port, state == "inuse").await))
}
