//! `klamm cluster` and `klamm --join`: clusters without configuration.

use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::thread;
use std::time::{Duration, Instant};

use integration::cluster::client::Routes;
use integration::ports::free_ports;
use integration::{Klamm, binary, signal, until};
use tempfile::TempDir;

const PATIENCE: Duration = Duration::from_secs(90);

/// Running `klamm cluster`. Dropping it stops it, and with it its nodes.
struct LocalCluster {
    child: Child,
    lines: Receiver<String>,
    bootstrap: Vec<String>,
}

impl LocalCluster {
    fn start(directory: &Path, arguments: &[&str]) -> Self {
        let mut child = Command::new(binary())
            .args(["cluster", "--data-dir"])
            .arg(directory)
            .args(arguments)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("the klamm binary can be started");
        let (send, lines) = mpsc::channel();
        let stderr = BufReader::new(child.stderr.take().expect("standard error is a pipe")).lines();
        let stdout = BufReader::new(child.stdout.take().expect("standard output is a pipe")).lines();
        let second = send.clone();
        thread::spawn(move || stderr.map_while(Result::ok).for_each(|line| drop(second.send(line))));
        thread::spawn(move || stdout.map_while(Result::ok).for_each(|line| drop(send.send(line))));
        let mut cluster = Self { child, lines, bootstrap: Vec::new() };
        let ready = cluster.line("klamm cluster ready: kafka=");
        let addresses =
            ready.split("kafka=").nth(1).and_then(|rest| rest.split(' ').next()).unwrap_or_default();
        cluster.bootstrap = addresses.split(',').map(str::to_owned).collect();
        cluster
    }

    /// Waits for an output line that contains this text.
    fn line(&mut self, text: &str) -> String {
        let (end, mut before) = (Instant::now() + PATIENCE, Vec::new());
        loop {
            let patience = end.saturating_duration_since(Instant::now());
            match self.lines.recv_timeout(patience) {
                Ok(line) if line.contains(text) => return line,
                Ok(line) => before.push(line),
                Err(error) => panic!("no line with «{text}» ({error}):\n{}", before.join("\n")),
            }
        }
    }

    fn routes(&self) -> Routes {
        Routes::new(self.bootstrap.clone())
    }

    fn await_brokers(&self, count: usize) {
        for node in self.routes().each_broker() {
            until(&format!("{count} brokers at each node"), PATIENCE, || {
                node.brokers().filter(|brokers| brokers.len() == count).map(drop)
            });
        }
    }

    /// Process ids of the nodes.
    fn nodes(&self) -> Vec<u32> {
        let own = self.child.id().to_string();
        let processes = std::fs::read_dir("/proc").expect("processes").flatten();
        let ids = processes.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
        let parent = |id: u32| {
            let stat = std::fs::read_to_string(format!("/proc/{id}/stat")).ok()?;
            stat.rsplit(')').next()?.split_whitespace().nth(1).map(str::to_owned)
        };
        ids.filter(|id| parent(*id).as_deref() == Some(own.as_str())).collect()
    }

    /// Sends SIGINT, as Ctrl-C does, and waits for the exit.
    fn interrupt(mut self) -> ExitStatus {
        signal("INT", self.child.id());
        until("klamm cluster to stop", PATIENCE, || self.child.try_wait().ok().flatten())
    }
}

impl Drop for LocalCluster {
    fn drop(&mut self) {
        if self.child.try_wait().is_ok_and(|ended| ended.is_none()) {
            for pid in self.nodes() {
                signal("KILL", pid);
            }
        }
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[test]
fn a_local_cluster_starts_stops_and_restarts() {
    let directory = TempDir::new().expect("a temporary directory");
    let port = free_ports(3).to_string();
    let cluster = LocalCluster::start(directory.path(), &["--port", &port, "--topic", "orders:3"]);
    cluster.await_brokers(3);
    let partitions = until("the topic", PATIENCE, || cluster.routes().partitions("orders"));
    assert_eq!(partitions.len(), 3);
    until("three voters", PATIENCE, || cluster.routes().voters().filter(|voters| voters.len() == 3));
    cluster.routes().create_topic("replicated", 1, 3, &[]);
    let id = cluster.routes().cluster_id();
    let nodes = cluster.nodes();
    assert_eq!(nodes.len(), 3);
    assert!(cluster.interrupt().success());
    for node in nodes {
        assert!(!Path::new(&format!("/proc/{node}")).exists(), "node {node} goes on");
    }
    // The same directories give the same cluster.
    let mut cluster = LocalCluster::start(directory.path(), &["--port", &port]);
    cluster.await_brokers(3);
    assert_eq!(cluster.routes().cluster_id(), id);
    let replicated = until("the topic again", PATIENCE, || cluster.routes().partitions("replicated"));
    assert_eq!(replicated[0].replicas.len(), 3);
    // The exit of a node is reported, and the others continue.
    signal("KILL", cluster.nodes()[2]);
    cluster.line("exited: signal: 9");
    cluster.routes().create_topic("without-one", 1, 2, &[]);
    assert!(cluster.interrupt().success());
}

#[test]
fn a_secured_cluster_is_one_command_and_survives_a_restart() {
    let scratch = TempDir::new().expect("a temporary directory");
    let (data, secrets) = (scratch.path().join("data"), scratch.path().join("secrets").display().to_string());
    let port = free_ports(3).to_string();
    let options = [
        "--port",
        &port,
        "--secrets-dir",
        &secrets,
        "--tls",
        "--user",
        "admin:hunter2",
        "--allow",
        "admin: all",
    ];
    let topics = |address: &str, user: &str, line: &str| {
        let file = scratch.path().join("client.properties");
        let properties = format!(
            "security.protocol=SASL_SSL\nssl.truststore.location={secrets}/ca.pem\nsasl.mechanism=PLAIN\nsasl.jaas.config=\
             org.apache.kafka.common.security.plain.PlainLoginModule required username=\"{user}\" password=\"hunter2\";"
        );
        std::fs::write(&file, properties).expect("a file for the tool");
        let mut command = Command::new(binary());
        command
            .args(["topics", "--bootstrap-server", address, "--command-config"])
            .arg(file)
            .args(line.split(' '));
        let output = command.output().expect("klamm can be started");
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
    };
    let cluster =
        LocalCluster::start(&data, &[&options[..], &["--user", "bob:hunter2", "--topic", "orders"]].concat());
    for address in &cluster.bootstrap {
        let answer = topics(address, "bob", "--create --topic own");
        assert!(answer.contains("Authorization failed"), "{answer}");
    }
    let secret = std::fs::read_to_string(format!("{secrets}/node-secret")).expect("the node secret");
    for node in cluster.nodes() {
        let line = std::fs::read_to_string(format!("/proc/{node}/cmdline")).expect("a command line");
        assert!(!line.contains("hunter2") && !line.contains(secret.trim()), "{line}");
    }
    assert!(cluster.interrupt().success());
    let cluster = LocalCluster::start(&data, &options);
    for address in &cluster.bootstrap {
        until("three replicas in sync", PATIENCE, || {
            let described = topics(address, "admin", "--describe --topic orders");
            let in_sync = described.split("Isr: ").nth(1)?.split_whitespace().next()?;
            (in_sync.split(',').count() == 3).then_some(())
        });
        until("the removal of a user", PATIENCE, || {
            topics(address, "bob", "--list").contains("Authentication failed").then_some(())
        });
    }
    assert!(cluster.interrupt().success());
}

#[test]
fn nodes_exit_when_their_cluster_process_is_killed() {
    let directory = TempDir::new().expect("a temporary directory");
    let port = free_ports(3).to_string();
    for _ in 0..2 {
        // The same command works a second time.
        let mut cluster = LocalCluster::start(directory.path(), &["--port", &port]);
        let nodes = cluster.nodes();
        assert_eq!(nodes.len(), 3);
        cluster.child.kill().expect("it runs");
        cluster.child.wait().expect("it has ended");
        until("the nodes to end", PATIENCE, || {
            // A zombie counts as exited, as its new parent may never collect its exit code.
            let state = |node: &u32| std::fs::read_to_string(format!("/proc/{node}/stat")).ok();
            let runs = |node: &u32| state(node).is_some_and(|state| !state.contains(") Z "));
            (!nodes.iter().any(runs)).then_some(())
        });
    }
}

#[test]
fn a_second_signal_kills_nodes_that_do_not_stop() {
    let directory = TempDir::new().expect("a temporary directory");
    let port = free_ports(1).to_string();
    let mut cluster = LocalCluster::start(directory.path(), &["--nodes", "1", "--port", &port]);
    let node = cluster.nodes()[0];
    signal("STOP", node);
    let ended = until("the cluster to end", PATIENCE, || {
        signal("TERM", cluster.child.id());
        cluster.child.try_wait().ok().flatten()
    });
    signal("KILL", node);
    assert_eq!(ended.code(), Some(128 + 15));
}

#[test]
fn a_node_joins_with_an_address_only() {
    let mut first = Klamm::spawn(&[]);
    let join = ["--join", first.bootstrap()];
    // Both join at the same time and must get different ids.
    let (second, third) = thread::scope(|scope| {
        let [second, third] = [scope.spawn(|| Klamm::spawn(&join)), scope.spawn(|| Klamm::spawn(&join))];
        (second.join().expect("the second node runs"), third.join().expect("the third node runs"))
    });
    let routes = Routes::new([&first, &second, &third].map(|node| node.bootstrap().to_owned()).into());
    for node in routes.each_broker() {
        until("three brokers at each node", PATIENCE, || {
            let mut brokers = node.brokers()?;
            brokers.sort_unstable();
            (brokers == [1, 2, 3]).then_some(())
        });
    }
    let cluster_ids: Vec<_> = routes.each_broker().iter().map(Routes::cluster_id).collect();
    assert!(cluster_ids.iter().all(|id| id.is_some() && *id == cluster_ids[0]), "{cluster_ids:?}");
    until("three voters", PATIENCE, || routes.voters().filter(|voters| voters.len() == 3));
    routes.create_topic("shared", 3, 3, &[]);
    first.kill9();
    routes.create_topic("later", 1, 2, &[]);
    first.restart();
    until("the first one is back", PATIENCE, || {
        let partitions = routes.partitions("shared")?;
        partitions.iter().all(|one| one.in_sync.len() == 3).then_some(())
    });
}

#[test]
fn a_taken_port_and_mixed_directories_are_refused_before_any_node_starts() {
    let directory = TempDir::new().expect("a temporary directory");
    let (data, port) = (directory.path().join("cluster"), free_ports(3));
    let refusal = || {
        let mut command = Command::new(binary());
        command.args(["cluster", "--port", &port.to_string(), "--data-dir"]).arg(&data);
        String::from_utf8(command.output().expect("klamm can be started").stderr).expect("text")
    };
    for taken in port..port + 3 {
        let _listener = std::net::TcpListener::bind(("127.0.0.1", taken)).expect("a free port");
        assert!(refusal().contains(&format!("cannot listen on 127.0.0.1:{taken}")));
        assert!(!data.exists());
    }
    for node in ["node-1", "node-2"] {
        Klamm::spawn_in(&data.join(node), &[]).expect("a start").terminate();
    }
    assert!(refusal().contains("node-2 to cluster"));
}
