//! `klamm cluster`: several nodes on this machine, each in a process of its own, for development.
//!
//! The nodes exit together with this process, however it ends: each reads from a pipe that this process holds open.
//! A node that exits is not restarted, so that a user can try out a failure. The log shows the command that starts
//! it again.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::net::{TcpListener, UdpSocket};
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::io::{AsyncBufReadExt as _, AsyncRead, BufReader};
use tokio::process::Child;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::{
    Arguments, ClusterOptions, CommandLine, Environment, LogFormat, NodeOptions, Settings, secrets, users,
};
use klamm_base::clock::Clock;
use klamm_base::error::ErrorCode;
use klamm_base::platform;
use klamm_base::process::shell::ShellCommand;
use klamm_base::process::temporary::Temporary;
use klamm_base::process::{output, private};
use klamm_base::types::{kafka_id, random_kafka_id};
use klamm_client::admin::topics::{NewTopic, create_request, created};
use klamm_client::failure::unless;
use klamm_client::security::PeerSecurity;
use klamm_client::{Address, Peer, PeerOptions};
use klamm_config::key::ConfigError;
use klamm_config::listener::{SecurityProtocol, host_port, parse_host_port};
use klamm_config::meta_properties;
use klamm_config::seed_topic::{self, SeedTopic};

/// Time that a node gets to stop before it is killed: longer than the drain of its requests.
const STOP_TIMEOUT: Duration = Duration::from_secs(15);
/// Address of the nodes, and the host name on which they listen: every loopback address.
const HOST: &str = "127.0.0.1";
const HOST_NAME: &str = "localhost";
/// HTTP port that a node takes by default.
const ADMIN_PORT: u16 = 9404;
/// Timeout for creating topics, in milliseconds.
const CREATE_TOPICS_TIMEOUT_MS: i32 = 30_000;

/// Variable that the nodes must not inherit: they get all users in a file.
const USERS_VARIABLE: &str = "KLAMM_USERS";
/// Beginning of the line with which a node reports that it serves.
const READY: &str = "klamm ready";
/// Field of that line with the URL of the schema registry.
const REGISTRY_FIELD: &str = " schema-registry=";

/// Reason why a cluster on this machine ended.
#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    /// Error of the operating system.
    #[error("{0}")]
    System(#[from] io::Error),
    /// No directory for the data.
    #[error("no directory for the data of {nodes} nodes: set --data-dir or --ephemeral")]
    NoDirectory { nodes: u16 },
    /// Nodes with a permanent directory find each other by their ports after a restart.
    #[error("--port 0 needs --ephemeral: restarted nodes find each other by their ports")]
    NoPort,
    /// Invalid configuration.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// A topic cannot be created.
    #[error("cannot create topic {name}: {problem}")]
    Topic { name: String, problem: String },
    /// A node exited during its start.
    #[error("node {id} exited while starting: {status}")]
    NotServing { id: u16, status: ExitStatus },
    /// All nodes have exited.
    #[error("all nodes have exited")]
    AllExited,
}

/// Command line of one node.
#[derive(Clone, Debug, PartialEq, Eq)]
struct NodeCommand {
    id: u16,
    address: String,
    arguments: Vec<String>,
}

impl NodeCommand {
    /// Returns the command for a shell.
    fn line(&self) -> String {
        ShellCommand::new("klamm").arguments(&self.arguments).to_string()
    }

    /// Returns the settings that the node will have.
    fn settings(&self, inherited: &NodeOptions, environment: &Environment) -> Result<Settings, ConfigError> {
        let arguments = ["klamm"].into_iter().chain(self.arguments.iter().map(String::as_str));
        let arguments: Vec<OsString> = arguments.map(OsString::from).collect();
        let variables = environment.texts().into_iter().filter(|(name, _)| name != USERS_VARIABLE);
        let CommandLine { mut options, environment, .. } =
            CommandLine::parse(&arguments, variables.map(|(name, value)| (name.into(), value.into())))
                .map_err(|error| ConfigError(error.to_string()))?;
        options.node = options.node.or(inherited.clone());
        options.with_environment(&environment)?.settings(&environment)
    }
}

/// Creates the command lines of the nodes. With three or more nodes, all topics have three replicas, and a write
/// waits for two.
fn node_commands(
    options: &Arguments,
    cluster: &ClusterOptions,
    directory: &Path,
    ports: &[u16],
    security: &[String],
) -> Vec<NodeCommand> {
    let replicas = cluster.nodes.min(3);
    let in_sync = if replicas < 3 { 1 } else { 2 };
    let keys = [
        ("default.replication.factor", replicas),
        ("offsets.topic.replication.factor", replicas),
        ("transaction.state.log.replication.factor", replicas),
        ("share.coordinator.state.topic.replication.factor", replicas),
        ("min.insync.replicas", in_sync),
        ("transaction.state.log.min.isr", in_sync),
        ("share.coordinator.state.topic.min.isr", in_sync),
    ];
    let first_port = ports.first().copied().unwrap_or_default();

    let mut commands = Vec::new();
    for (id, port) in (1u16..).zip(ports) {
        let address = host_port(HOST, *port);
        let mut arguments: Vec<String> = Vec::new();
        let mut add = |name: &str, value: String| arguments.extend([name.to_owned(), value]);
        add("--data-dir", node_directory(directory, id).display().to_string());
        add("--listen", host_port(HOST_NAME, *port));

        for (key, value) in keys {
            add("--override", format!("{key}={value}"));
        }
        for setting in &options.overrides {
            add("--override", setting.clone());
        }
        add("--override", format!("node.id={id}"));

        if let Some(config) = &options.config {
            add("--config", config.display().to_string());
        }
        if options.log_format == Some(LogFormat::Json) {
            add("--log-format", "json".to_owned());
        }
        if id > 1 {
            add("--join", host_port(HOST, first_port));
        }
        if options.log_requests {
            arguments.push("--log-requests".to_owned());
        }
        arguments.extend_from_slice(security);

        commands.push(NodeCommand { id, address, arguments });
    }
    commands
}

/// Ports of the nodes; for port 0, ports that are free now.
fn ports(cluster: &ClusterOptions) -> io::Result<Vec<u16>> {
    if cluster.port > 0 {
        return Ok((0..cluster.nodes).map(|index| cluster.port.saturating_add(index)).collect());
    }
    // All sockets stay open until the end, so that the ports differ.
    let held = (0..cluster.nodes).map(|_| TcpListener::bind((HOST, 0)));
    let held = held.collect::<io::Result<Vec<_>>>()?;
    held.iter().map(|socket| Ok(socket.local_addr()?.port())).collect()
}

/// Fails if a port is taken. Otherwise some nodes would create directories, and join whatever listens there.
fn check_ports(ports: &[u16]) -> Result<(), ConfigError> {
    ports.iter().try_for_each(|port| {
        TcpListener::bind((HOST, *port)).map(drop).map_err(|error| {
            ConfigError(format!("cannot listen on {HOST}:{port}: {error}. Stop what uses it, or set --port"))
        })
    })
}

/// Returns the cluster id of the nodes' directories; `None` if all are new. A new first node joins the others.
fn resume(node_commands: &mut [NodeCommand], directory: &Path) -> Result<Option<String>, ConfigError> {
    let mut first: Option<(String, &NodeCommand)> = None;
    for plan in &*node_commands {
        let path = node_directory(directory, plan.id);
        // A node reports an unusable directory itself.
        let Ok(Some(owner)) = meta_properties::owner(&path) else { continue };
        let (id, earlier) = first.get_or_insert((owner.cluster_id.clone(), plan));
        if *id != owner.cluster_id {
            return Err(ConfigError(format!(
                "{} belongs to cluster {id}, but {} to cluster {}. Move the directories of the unwanted cluster away",
                node_directory(directory, earlier.id).display(),
                path.display(),
                owner.cluster_id
            )));
        }
    }
    let Some((id, plan)) = first else { return Ok(None) };
    let join = (plan.id > 1).then(|| ["--join".to_owned(), plan.address.clone()]);
    node_commands[0].arguments.extend(join.into_iter().flatten());
    Ok(Some(id))
}

fn node_directory(directory: &Path, id: u16) -> PathBuf {
    directory.join(format!("node-{id}"))
}

/// Gives each node the next port for its schema registry, or any free one.
fn add_registries(
    node_commands: &mut [NodeCommand],
    options: &NodeOptions,
    environment: &Environment,
) -> Result<(), ConfigError> {
    let Some((host, first)) = options.schema_registry(environment)? else { return Ok(()) };
    add_ports(node_commands, "--schema-registry", &host, first);
    Ok(())
}

/// Gives each node the next HTTP port from `--admin-listen` on, or any free one.
fn add_admin_ports(node_commands: &mut [NodeCommand], address: &str) -> Result<(), ConfigError> {
    let (host, first) =
        parse_host_port(address).map_err(|error| ConfigError(format!("--admin-listen: {error}")))?;
    add_ports(node_commands, "--admin-listen", &host, first);
    Ok(())
}

/// Gives the nodes after the first one the HTTP ports that follow its default. A taken port must not stop a cluster that
/// has not asked for it. Returns UDP sockets with the same numbers, which keep a cluster that starts at the same moment from
/// choosing the ports before the nodes have bound them.
fn add_default_admin_ports(
    node_commands: &mut [NodeCommand],
    first: u16,
    kafka_ports: &[u16],
    first_registry: Option<u16>,
) -> Vec<UdpSocket> {
    let registries = first_registry.into_iter().flat_map(|port| (port..=u16::MAX).take(node_commands.len()));
    let reserved: Vec<_> = kafka_ports.iter().copied().chain(registries).collect();
    let is_taken = |host, port| {
        TcpListener::bind((host, port)).is_err_and(|error| error.kind() == io::ErrorKind::AddrInUse)
    };

    let mut claims = Vec::new();
    for command in node_commands.iter_mut().skip(1) {
        let id = command.id;
        let port = first + (id - 1);
        let admin_port = match UdpSocket::bind((HOST, port)) {
            Ok(claim) if !reserved.contains(&port) && !is_taken(HOST, port) && !is_taken("::1", port) => {
                claims.push(claim);
                port
            }
            _ => {
                tracing::warn!(
                    "port {port} is in use, so node {id} serves HTTP on a free port: set --admin-listen for stable ones"
                );
                0
            }
        };
        command.arguments.push(format!("--admin-listen={}", host_port(HOST_NAME, admin_port)));
    }
    claims
}

fn add_ports(node_commands: &mut [NodeCommand], option: &str, host: &str, first: u16) {
    for plan in node_commands {
        let port = if first == 0 { 0 } else { first.saturating_add(plan.id - 1) };
        plan.arguments.push(format!("{option}={}", host_port(host, port)));
    }
}

/// Event of a node's process.
enum NodeProcessEvent {
    /// With the URL of the node's schema registry.
    Ready(u16, Option<String>),
    Exited(u16, io::Result<ExitStatus>),
}

impl Arguments {
    /// Runs the cluster until it is stopped or no node is left.
    ///
    /// # Errors
    /// See [`ClusterError`]. No node is left running.
    pub async fn run_cluster(
        &self,
        environment: &Environment,
        cluster: &ClusterOptions,
        stopping: &CancellationToken,
    ) -> Result<(), ClusterError> {
        let began = Instant::now();
        if cluster.port == 0 && !self.ephemeral {
            return Err(ClusterError::NoPort);
        }

        let temporary = if self.ephemeral { Some(Temporary::create(&std::env::temp_dir())?) } else { None };
        let directory = match &temporary {
            Some(temporary) => temporary.path().to_owned(),
            None => self.cluster_directory(environment, cluster)?,
        };
        if directory.join(klamm_config::meta_properties::FILE).exists()
            && !node_directory(&directory, 1).exists()
        {
            let advice =
                "start it with klamm --data-dir and let other nodes --join it, or choose another directory";
            return Err(ConfigError(format!(
                "{} has the data of a single node: {advice}",
                directory.display()
            ))
            .into());
        }

        let topics: Vec<SeedTopic> = self
            .topics
            .iter()
            .flat_map(|list| seed_topic::split_option(list))
            .map(seed_topic::parse)
            .collect::<Result<_, _>>()?;
        let (security, _users_file) = self.security_arguments(environment)?;

        let ports = ports(cluster)?;
        let mut node_commands = node_commands(self, cluster, &directory, &ports, &security);
        let stored_id = resume(&mut node_commands, &directory)?;
        add_registries(&mut node_commands, &self.node, environment)?;

        let admin = self.admin_listen.as_deref().or(environment.text("KLAMM_ADMIN_LISTEN")?);
        let _claims = match admin.filter(|address| !address.is_empty()) {
            Some(address) => add_admin_ports(&mut node_commands, address).map(|()| Vec::new())?,
            None if cluster.port == 0 => Vec::new(),
            None => {
                let registry = self.node.schema_registry(environment)?.map(|(_, first)| first);
                add_default_admin_ports(&mut node_commands, ADMIN_PORT, &ports, registry)
            }
        };
        self.node.console(environment)?;

        // Invalid settings are reported once, before any node runs.
        let settings = node_commands.iter().map(|command| command.settings(&self.node, environment));
        let settings: Vec<Settings> = settings.collect::<Result<_, _>>()?;
        let Some((first_command, first_settings)) = node_commands.first().zip(settings.first()) else {
            return Err(ClusterError::AllExited);
        };
        check_ports(&ports)?;

        // With the id, a node refuses to join any other cluster that takes the port meanwhile.
        let cluster_id = first_settings
            .cluster_id
            .clone()
            .or(stored_id)
            .unwrap_or_else(|| kafka_id(random_kafka_id(&mut rand::rng())));

        private::create_directory(&directory)?;
        // This command finds the nodes' cluster itself, and removing their directories must give a new one.
        let mut variables = self.node.child_variables(environment);
        variables.push((super::environment::STATE_HOME, "/dev/null".to_owned()));
        let mut nodes = Nodes::start(&node_commands, &cluster_id, &variables)?;
        let serving = async {
            let urls = nodes.serve(&node_commands).await?;
            let registry =
                if urls.is_empty() { String::new() } else { format!("{REGISTRY_FIELD}{}", urls.join(",")) };

            create_topics(first_command, first_settings, &topics).await?;

            let addresses: Vec<&str> = node_commands.iter().map(|command| command.address.as_str()).collect();
            let bootstrap = addresses.join(",");
            let data = directory.display();
            let milliseconds = began.elapsed().as_millis();
            output::stdout().say(&format!(
                "klamm cluster ready: kafka={bootstrap}{registry} data={data} in {milliseconds} ms"
            ));
            if let Some(clients) = &first_settings.clients {
                output::stdout().say(&clients.text(&first_command.address));
            }

            nodes.watch(&node_commands).await
        };

        let outcome = stopping.run_until_cancelled(serving).await;
        nodes.stop().await;
        outcome.unwrap_or(Ok(()))
    }

    fn cluster_directory(
        &self,
        environment: &Environment,
        cluster: &ClusterOptions,
    ) -> Result<PathBuf, ClusterError> {
        let default = || environment.data_home().map(|share| share.join("klamm-cluster"));
        self.data_dir.clone().or_else(default).ok_or(ClusterError::NoDirectory { nodes: cluster.nodes })
    }

    /// Arguments that pass `--tls`, the users and `--allow` on to a node. Passwords must not appear in a command line,
    /// so they are in a file of the returned directory.
    fn security_arguments(
        &self,
        environment: &Environment,
    ) -> Result<(Vec<String>, Option<Temporary>), ClusterError> {
        let mut arguments: Vec<String> = self.allow.iter().map(|rule| format!("--allow={rule}")).collect();
        let users = self.users(environment)?;
        if self.tls {
            arguments.push("--tls".to_owned());
        }
        if self.tls || !users.is_empty() {
            arguments.extend([
                "--secrets-dir".to_owned(),
                secrets::directory(&self.node, environment)?.display().to_string(),
            ]);
        }
        if users.is_empty() {
            return Ok((arguments, None));
        }
        let temporary = Temporary::create(&std::env::temp_dir())?;
        let file = temporary.path().join("users");
        private::replace_file(&file, users::render(&users).as_bytes())?;
        arguments.extend(["--users-file".to_owned(), file.display().to_string()]);
        Ok((arguments, Some(temporary)))
    }
}

/// Security with which other nodes connect to a node, which has one listener.
fn peer_security(settings: &Settings) -> Result<PeerSecurity, ConfigError> {
    match settings.listeners.first().filter(|listener| listener.protocol != SecurityProtocol::Plaintext) {
        None => Ok(PeerSecurity::default()),
        Some(listener) => {
            let mechanism = settings.broker.security_of(&listener.name)?.sasl_mechanism_inter_broker_protocol;
            PeerSecurity::new(&settings.broker, &listener.name, listener.protocol, &mechanism)
        }
    }
}

/// Creates the missing topics once all nodes run, so that the replicas can be spread over them.
async fn create_topics(
    plan: &NodeCommand,
    settings: &Settings,
    topics: &[SeedTopic],
) -> Result<(), ClusterError> {
    let (host, port) = parse_host_port(&plan.address)?;
    let options =
        PeerOptions::new("cluster", Clock::system()).with_security(&Arc::new(peer_security(settings)?));
    let node = Peer::new(Address { host: host.into(), port }, options);
    for SeedTopic { name, partitions, configs } in topics {
        let refused = |problem: String| ClusterError::Topic { name: name.clone(), problem };
        let request = create_request(
            [NewTopic::new(name, *partitions, -1).with_configs(configs)],
            CREATE_TOPICS_TIMEOUT_MS,
        );
        let reply = node
            .call(request, 5..=7, CREATE_TOPICS_TIMEOUT_MS.into())
            .await
            .map_err(|error| refused(error.to_string()))?;
        unless(ErrorCode::TopicAlreadyExists, created(&reply.response, name))
            .map_err(|failure| refused(failure.to_string()))?;
    }
    Ok(())
}

/// Processes of the nodes. Each has a task that waits for its exit.
struct Nodes {
    events: mpsc::Receiver<NodeProcessEvent>,
    stopping: CancellationToken,
    tasks: JoinSet<()>,
}

impl Nodes {
    fn start(
        node_commands: &[NodeCommand],
        cluster_id: &str,
        variables: &[(&str, String)],
    ) -> Result<Self, ClusterError> {
        let program = std::env::current_exe()?;
        let (sender, events) = mpsc::channel(node_commands.len() * 2);
        let mut nodes = Self { events, stopping: CancellationToken::new(), tasks: JoinSet::new() };

        for command in node_commands {
            // Ctrl-C is for this process, which then stops the nodes.
            let mut child = platform::command_in_own_group(&program)
                .args(&command.arguments)
                .arg("--end-with-stdin")
                .env_remove(USERS_VARIABLE)
                .env("CLUSTER_ID", cluster_id)
                .envs(variables.iter().cloned())
                // Never written to. Stays open as long as this process lives.
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .stderr(Stdio::piped())
                .kill_on_drop(true)
                .spawn()?;

            let id = command.id;
            if let Some(stdout) = child.stdout.take() {
                nodes.tasks.spawn(forward_lines(id, stdout, output::stdout(), Some(sender.clone())));
            }
            if let Some(stderr) = child.stderr.take() {
                nodes.tasks.spawn(forward_lines(id, stderr, output::stderr(), None));
            }

            let stdin = child.stdin.take();
            let stopping = nodes.stopping.clone();
            let sender = sender.clone();
            nodes.tasks.spawn(async move {
                let status = supervise(&mut child, &stopping).await;
                drop(stdin);
                // Nobody receives events during a stop.
                let _ = sender.send(NodeProcessEvent::Exited(id, status)).await;
            });
        }
        Ok(nodes)
    }

    /// Waits until all nodes are ready. Returns the URLs of their schema registries.
    async fn serve(&mut self, node_commands: &[NodeCommand]) -> Result<Vec<String>, ClusterError> {
        let mut ready = BTreeMap::new();
        while ready.len() < node_commands.len() {
            match self.events.recv().await {
                Some(NodeProcessEvent::Ready(id, url)) => drop(ready.insert(id, url)),
                Some(NodeProcessEvent::Exited(id, status)) => {
                    return Err(ClusterError::NotServing { id, status: status? });
                }
                None => return Err(ClusterError::AllExited),
            }
        }
        Ok(ready.into_values().flatten().collect())
    }

    /// Logs the nodes that exit, until none is left.
    async fn watch(&mut self, node_commands: &[NodeCommand]) -> Result<(), ClusterError> {
        let mut running = node_commands.len();
        while running > 0 {
            let Some(event) = self.events.recv().await else { break };
            let NodeProcessEvent::Exited(id, status) = event else { continue };
            running -= 1;
            let again =
                node_commands.iter().find(|plan| plan.id == id).map(NodeCommand::line).unwrap_or_default();
            let status = status?;
            tracing::error!(start_again = %again, "node {id} exited: {status}");
        }
        Err(ClusterError::AllExited)
    }

    /// Stops all nodes, and waits until they have exited.
    async fn stop(mut self) {
        self.stopping.cancel();
        // Further events must not block the nodes while they stop.
        self.events.close();
        while self.tasks.join_next().await.is_some() {}
    }
}

/// Waits until a node exits, or stops it.
async fn supervise(child: &mut Child, stopping: &CancellationToken) -> io::Result<ExitStatus> {
    if let Some(status) = stopping.run_until_cancelled(child.wait()).await {
        return status;
    }
    if let Some(pid) = child.id() {
        platform::terminate(pid);
    }
    match tokio::time::timeout(STOP_TIMEOUT, child.wait()).await {
        Ok(status) => status,
        Err(_) => {
            child.start_kill()?;
            child.wait().await
        }
    }
}

/// Forwards the lines of a node with its name in front, and reports the line that says that the node is ready.
async fn forward_lines(
    id: u16,
    from: impl AsyncRead + Unpin,
    to: &'static output::Lines,
    ready: Option<mpsc::Sender<NodeProcessEvent>>,
) {
    let mut lines = BufReader::new(from).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        // The rest of standard output is the settings for clients, which the cluster prints once.
        if ready.is_some() && !line.starts_with(READY) {
            continue;
        }
        to.say(&format!("node {id} | {line}"));
        if let Some(ready) = &ready {
            let url = line.split_once(REGISTRY_FIELD).and_then(|(_, rest)| rest.split(' ').next());
            // Nobody receives events during a stop.
            let _ = ready.send(NodeProcessEvent::Ready(id, url.map(str::to_owned))).await;
        }
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use clap::Parser as _;

    use super::*;

    fn command_lines(arguments: &[&str]) -> Vec<String> {
        let options = Arguments::try_parse_from(["klamm"].iter().chain(arguments)).unwrap();
        let Some(crate::cli::CliCommand::Cluster(cluster)) = &options.command else {
            panic!("not a cluster")
        };
        let ports = ports(cluster).unwrap();
        let lines = node_commands(&options, cluster, Path::new("/d"), &ports, &[]);
        lines.iter().map(|plan| plan.arguments.join(" ")).collect()
    }

    #[test]
    fn the_other_nodes_join_the_first_one() {
        let lines = command_lines(&["cluster", "--port", "5000", "--override", "a=b"]);
        assert_eq!(lines.len(), 3);
        assert!(lines[0].starts_with("--data-dir /d/node-1 --listen localhost:5000 "), "{}", lines[0]);
        assert!(lines[0].ends_with("--override a=b --override node.id=1"), "{}", lines[0]);
        assert!(
            lines[2].ends_with("--override a=b --override node.id=3 --join 127.0.0.1:5000"),
            "{}",
            lines[2]
        );
        assert!(lines[1].contains("--override offsets.topic.replication.factor=3"), "{}", lines[1]);
        assert!(lines[1].contains("--override min.insync.replicas=2"), "{}", lines[1]);
        let two = command_lines(&["cluster", "--nodes", "2"]);
        assert!(
            two[0].contains("replication.factor=2") && two[0].contains("min.insync.replicas=1"),
            "{}",
            two[0]
        );
        let free = command_lines(&["cluster", "--nodes", "1", "--port", "0"]);
        assert!(!free[0].contains("--listen localhost:0"), "{}", free[0]);
    }

    #[test]
    fn each_node_has_its_own_registry_port() {
        for (value, expected) in
            [("true", ["localhost:8081", "localhost:8082"]), ("[::1]:0", ["[::1]:0", "[::1]:0"])]
        {
            let mut nodes =
                [1, 2].map(|id| NodeCommand { id, address: String::new(), arguments: Vec::new() });
            add_registries(
                &mut nodes,
                &NodeOptions::default(),
                &[("KLAMM_SCHEMA_REGISTRY", value)].into_iter().collect(),
            )
            .unwrap();
            assert_eq!(
                nodes.map(|node| node.arguments),
                expected.map(|address| [format!("--schema-registry={address}")])
            );
        }
    }

    #[test]
    fn each_node_has_its_own_http_port() {
        let two = || [1, 2].map(|id| NodeCommand { id, address: String::new(), arguments: Vec::new() });
        let mut nodes = two();
        add_admin_ports(&mut nodes, "[::1]:7000").unwrap();
        assert_eq!(
            nodes.map(|node| node.arguments),
            [["--admin-listen=[::1]:7000"], ["--admin-listen=[::1]:7001"]]
        );

        let (server, other_cluster) =
            (TcpListener::bind((HOST, 0)).unwrap(), UdpSocket::bind((HOST, 0)).unwrap());
        let unbound = TcpListener::bind((HOST, 0)).unwrap().local_addr();
        for (taken, is_of_registry) in
            [(server.local_addr(), false), (other_cluster.local_addr(), false), (unbound, true)]
        {
            let (mut nodes, first) = (two(), taken.unwrap().port() - 1);
            add_default_admin_ports(&mut nodes, first, &[], is_of_registry.then_some(first));
            assert_eq!(nodes.map(|node| node.arguments.concat()), ["", "--admin-listen=localhost:0"]);
        }
    }

    #[test]
    fn quotes_the_command_of_a_node_for_a_shell() {
        let arguments = ["--data-dir", "/d/it's mine", "--override", "a=b;c"].map(str::to_owned).to_vec();
        let plan = NodeCommand { id: 1, address: String::new(), arguments };
        assert_eq!(plan.line(), r"klamm --data-dir '/d/it'\''s mine' --override 'a=b;c'");
    }
}
