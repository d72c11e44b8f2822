//! Clusters of real processes, of klamm or of Apache Kafka, described by the same `server.properties` for both.
//!
//! - [`Layout`] describes the nodes, [`Cluster`] runs them and injects faults;
//! - [`node`]: a node's files and process; [`resources`]: its disk and its file descriptors;
//! - [`fault`]: what can go wrong with a node; [`excuses`]: when that justifies a fatal error;
//! - [`network`]: network namespaces of the nodes, and cuts between them;
//! - [`client`]: clients that follow leaders and coordinators;
//! - [`ledger`]: every acknowledged and fetched record, and the checks on them;
//! - [`work`]: load during faults.

pub mod client;
pub mod excuses;
pub mod fault;
pub mod ledger;
pub mod network;
pub mod node;
mod resources;
pub mod work;

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use tempfile::TempDir;

use crate::faults::Faults;
use crate::process::{binary, until};
use crate::tools::Tools;
use crate::wire::{Handshake, PLAINTEXT};
use client::Routes;
use excuses::{Excuse, Excuses};
use network::{Namespace, Network};
pub use node::Node;
use node::Output;
pub use resources::Disks;

/// Time limit for a cluster to start or to recover. Generous, as other tests run at the same time.
pub const PATIENCE: Duration = Duration::from_secs(90);

/// Cluster id of formatted directories.
const CLUSTER_ID: &str = "Bx3FQKTfS7Gv1fCdsqJ6Hg";

/// Broker implementation that a node runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Klamm,
    Kafka,
}

impl Kind {
    /// Implementation under test: klamm, or Apache Kafka if `KLAMM_TEST_CLUSTER=kafka` is set. The latter checks the
    /// tests themselves.
    #[must_use]
    pub fn under_test() -> Self {
        match std::env::var("KLAMM_TEST_CLUSTER").as_deref() {
            Ok("kafka") => Self::Kafka,
            _ => Self::Klamm,
        }
    }
}

/// Way in which the metadata quorum is formed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Voters {
    /// `controller.quorum.voters`.
    Fixed,
    /// Directories are formatted with all controllers as initial voters (KIP-853).
    Initial,
    /// The first controller is formatted as the only voter, and the others join automatically (KIP-1186).
    Joining,
    /// No quorum is configured: the first node founds the cluster, and the others get klamm's `--join`.
    Founded,
}

/// Description of a cluster.
#[derive(Clone, Debug)]
pub struct Layout {
    /// Implementation of each node. Node ids start at 1.
    pub kinds: Vec<Kind>,
    /// `process.roles` of each node.
    pub roles: Vec<&'static str>,
    /// Number of controllers, from the first on, that are initial voters.
    pub voters_at_first: usize,
    pub voters: Voters,
    /// Release whose features the cluster gets when it is formatted; `None` for the newest.
    pub release: Option<&'static str>,
    /// Name of the listener for clients.
    pub listener: &'static str,
    /// More configuration for every node.
    pub config: Vec<(String, String)>,
    /// More configuration lines for single nodes, by node id.
    pub node_config: Vec<(i32, String)>,
    /// Host name of all nodes that have no network namespace.
    pub host: &'static str,
    /// Environment variables of all nodes.
    pub environment: Vec<(&'static str, String)>,
    /// Gives each node its own network namespace.
    pub isolated: bool,
    /// Starts klamm as the manual prints it: with `--listen :PORT`, and without roles, an id or an address. Needs
    /// isolated nodes and [`Voters::Founded`].
    pub as_printed: bool,
    pub disks: Disks,
    pub handshake: Handshake,
}

impl Layout {
    /// One node.
    #[must_use]
    pub fn one(kind: Kind) -> Self {
        let config = [
            ("offsets.topic.replication.factor", "1"),
            ("transaction.state.log.replication.factor", "1"),
            ("transaction.state.log.min.isr", "1"),
            ("share.coordinator.state.topic.replication.factor", "1"),
            ("share.coordinator.state.topic.min.isr", "1"),
            ("group.initial.rebalance.delay.ms", "0"),
        ];
        let config = config.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        Self {
            kinds: vec![kind],
            roles: vec!["broker,controller"],
            voters_at_first: 1,
            voters: Voters::Fixed,
            release: None,
            listener: "PLAINTEXT",
            config,
            node_config: Vec::new(),
            host: "127.0.0.1",
            environment: Vec::new(),
            isolated: false,
            as_printed: false,
            disks: Disks::Shared,
            handshake: PLAINTEXT,
        }
    }

    /// Three nodes that are brokers and controllers, with the replication that survives the loss of one.
    #[must_use]
    pub fn three(kind: Kind, voters: Voters) -> Self {
        let config = [
            ("default.replication.factor", "3"),
            ("min.insync.replicas", "2"),
            ("offsets.topic.replication.factor", "3"),
            ("offsets.topic.num.partitions", "3"),
            ("transaction.state.log.replication.factor", "3"),
            ("transaction.state.log.num.partitions", "3"),
            ("transaction.state.log.min.isr", "2"),
            ("share.coordinator.state.topic.replication.factor", "3"),
            ("auto.create.topics.enable", "false"),
            ("group.initial.rebalance.delay.ms", "0"),
        ];
        let config = config.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        Self {
            kinds: vec![kind; 3],
            roles: vec!["broker,controller"; 3],
            voters_at_first: 3,
            voters,
            release: None,
            listener: "PLAINTEXT",
            config,
            node_config: Vec::new(),
            host: "127.0.0.1",
            environment: Vec::new(),
            isolated: false,
            as_printed: false,
            disks: Disks::Shared,
            handshake: PLAINTEXT,
        }
    }

    /// Shortens all timeouts so that a failure is detected within about two seconds.
    #[must_use]
    pub fn quick(self) -> Self {
        self.with("broker.session.timeout.ms", "2000")
            .with("broker.heartbeat.interval.ms", "400")
            .with("controller.quorum.fetch.timeout.ms", "1000")
            .with("controller.quorum.election.timeout.ms", "500")
            .with("controller.quorum.election.backoff.max.ms", "200")
            .with("replica.lag.time.max.ms", "4000")
    }

    /// Sets the implementation of one node, by its index.
    #[must_use]
    pub fn with_kind(mut self, place: usize, kind: Kind) -> Self {
        self.kinds[place] = kind;
        self
    }

    /// Appends nodes that are not initial voters.
    #[must_use]
    pub fn with_extra_nodes(mut self, count: usize, kind: Kind, roles: &'static str) -> Self {
        self.kinds.extend(vec![kind; count]);
        self.roles.extend(vec![roles; count]);
        self
    }

    /// Sets a configuration key of every node.
    #[must_use]
    pub fn with(mut self, key: &str, value: &str) -> Self {
        self.config.retain(|(other, _)| other != key);
        self.config.push((key.to_owned(), value.to_owned()));
        self
    }

    /// Sets a configuration key of one node.
    #[must_use]
    pub fn with_node_config(mut self, id: i32, key: &str, value: &str) -> Self {
        self.node_config.push((id, format!("{key}={value}")));
        self
    }
}

/// A running cluster. Dropping it kills its processes.
#[derive(Debug)]
pub struct Cluster {
    pub nodes: Vec<Node>,
    /// Records each freeze, until [`Self::await_brokers`] has seen the node back in the cluster.
    pub excuses: Excuses,
    layout: Layout,
    network: Option<Network>,
    tools: Option<Tools>,
    /// Nodes that may exit with an error and are then restarted, as a supervisor does, with their number of exits.
    supervised: BTreeMap<i32, u32>,
    scratch: TempDir,
}

impl Cluster {
    /// Starts a cluster and waits until all brokers serve.
    ///
    /// # Panics
    /// If a broker does not come up.
    #[must_use]
    pub fn start(layout: Layout) -> Self {
        let mut cluster = Self::prepare(layout);
        cluster.launch_all(cluster.nodes.len());
        cluster
    }

    /// Starts the first `count` nodes and waits until the brokers among them serve.
    ///
    /// # Panics
    /// If a broker does not come up.
    pub fn launch_all(&mut self, count: usize) {
        self.nodes[..count].iter_mut().for_each(|node| node.launch(Output::File));
        self.await_brokers();
    }

    /// Writes the configurations and formats the directories, without starting a node.
    ///
    /// # Panics
    /// If a directory cannot be created or formatted.
    #[must_use]
    pub fn prepare(layout: Layout) -> Self {
        let scratch = TempDir::new().expect("a temporary directory");
        let network = layout.isolated.then(Network::create);
        let nodes: Vec<Node> = (1..)
            .zip(layout.roles.iter().zip(&layout.kinds))
            .map(|(id, (roles, kind))| {
                let namespace = network.as_ref().map(|network| network.join(id));
                Node::new(id, *kind, roles, scratch.path(), namespace, &layout)
            })
            .collect();
        let supervised = BTreeMap::new();
        let excuses = Excuses::default();
        let mut cluster = Self { nodes, excuses, layout, network, tools: None, supervised, scratch };
        let controllers = cluster.controllers();
        for node in &mut cluster.nodes {
            node.configure(&cluster.layout, &controllers);
            if cluster.layout.disks != Disks::Shared {
                node.mount();
                node.faults = (node.kind == Kind::Klamm).then(Faults::new);
            }
        }
        for index in 0..cluster.nodes.len() {
            cluster.format(index);
        }
        cluster
    }

    fn controllers(&self) -> Vec<(i32, String)> {
        let controllers = self.nodes.iter().filter(|node| node.is_controller());
        controllers.map(|node| (node.id, node.controller_address())).collect()
    }

    /// Formats a node's directory unless all nodes are klamm with fixed voters: these agree on a cluster id themselves.
    fn format(&mut self, index: usize) {
        let node = &self.nodes[index];
        let votes = node.is_controller() && index < self.layout.voters_at_first;
        let all_klamm = self.layout.kinds.iter().all(|kind| *kind == Kind::Klamm);
        let how = match (self.layout.voters, votes) {
            (Voters::Fixed, _) if all_klamm => return,
            (Voters::Founded, _) => return,
            (Voters::Fixed, _) => String::new(),
            (Voters::Initial, true) => {
                let entry = |node: &Node| {
                    format!("{}@{}:{}", node.id, node.controller_address(), node.directory_id())
                };
                let first = &self.nodes[..self.layout.voters_at_first];
                let controllers = first.iter().filter(|node| node.is_controller());
                format!(" --initial-controllers {}", controllers.map(entry).collect::<Vec<_>>().join(","))
            }
            (Voters::Joining, true) if index == 0 => " --standalone".to_owned(),
            (Voters::Initial | Voters::Joining, _) => " --no-initial-controllers".to_owned(),
        };
        let release = self.layout.release.map(|release| format!(" --release-version {release}"));
        let (release, file) = (release.unwrap_or_default(), node.properties().display().to_string());
        let options = format!("format --cluster-id {CLUSTER_ID} --config {file}{how}{release}");
        match node.kind {
            Kind::Klamm => {
                let formatted = Command::new(binary()).args(options.split(' ')).output();
                let formatted = formatted.expect("klamm can be started");
                assert!(formatted.status.success(), "klamm {options}: {formatted:?}");
            }
            Kind::Kafka => {
                drop(self.tools().run(&format!("kafka-storage {options}")).success());
            }
        }
    }

    /// Directory of all files of this cluster, removed with it.
    #[must_use]
    pub fn scratch(&self) -> &Path {
        self.scratch.path()
    }

    /// Addresses of all brokers, separated by commas.
    #[must_use]
    pub fn bootstrap(&self) -> String {
        let brokers = self.nodes.iter().filter(|node| node.is_broker());
        brokers.map(Node::address).collect::<Vec<_>>().join(",")
    }

    /// Client that knows the addresses of all brokers.
    #[must_use]
    pub fn routes(&self) -> Routes {
        self.routes_to(self.nodes.iter().map(|node| node.id))
    }

    /// Client that starts with the brokers among these nodes.
    pub fn routes_to(&self, ids: impl IntoIterator<Item = i32>) -> Routes {
        let brokers = ids.into_iter().map(|id| self.node(id)).filter(|node| node.is_broker());
        Routes::new(brokers.map(Node::address).collect()).with_handshake(self.layout.handshake)
    }

    /// Changes the layout, and rewrites the files of these nodes.
    pub fn reconfigure(&mut self, ids: &[i32], change: impl FnOnce(Layout) -> Layout) {
        self.layout = change(self.layout.clone());
        for (node, roles) in self.nodes.iter_mut().zip(&self.layout.roles) {
            node.roles = roles;
        }
        ids.iter().for_each(|id| self.node(*id).configure(&self.layout, &self.controllers()));
    }

    /// Apache Kafka's command-line tools, connected to this cluster.
    pub fn tools(&mut self) -> &mut Tools {
        let bootstrap = self.bootstrap();
        self.tools.get_or_insert_with(|| Tools::start(&bootstrap))
    }

    /// The node with this id.
    ///
    /// # Panics
    /// If there is no such node.
    #[must_use]
    pub fn node(&self, id: i32) -> &Node {
        self.nodes.iter().find(|node| node.id == id).unwrap_or_else(|| panic!("there is no node {id}"))
    }

    /// # Panics
    /// If there is no such node.
    pub fn node_mut(&mut self, id: i32) -> &mut Node {
        self.nodes.iter_mut().find(|node| node.id == id).unwrap_or_else(|| panic!("there is no node {id}"))
    }

    fn namespace(&self, id: i32) -> &Namespace {
        self.node(id).namespace.as_ref().expect("the layout asks for isolated nodes")
    }

    /// Drops every packet from one isolated node to another. The opposite direction still works.
    pub fn cut(&self, from: i32, to: i32) {
        self.namespace(from).cut(self.namespace(to));
    }

    /// Undoes [`Self::cut`].
    pub fn heal(&self, from: i32, to: i32) {
        self.namespace(from).heal(self.namespace(to));
    }

    /// Waits until every running broker lists all running brokers in its metadata.
    ///
    /// # Panics
    /// If that takes longer than [`PATIENCE`].
    pub fn await_brokers(&mut self) {
        let brokers: Vec<i32> =
            self.nodes.iter().filter(|node| node.is_broker() && node.is_up()).map(|node| node.id).collect();
        for id in brokers.clone() {
            self.until(&format!("node {id} to see all brokers"), |cluster| {
                let mut seen = cluster.routes_to([id]).brokers()?;
                seen.sort_unstable();
                (seen == brokers).then_some(())
            });
        }
        self.excuses.end_freezes();
    }

    /// Calls `ask` until it returns a value. Restarts supervised nodes meanwhile.
    ///
    /// # Panics
    /// If that takes longer than [`PATIENCE`], or a node that is not supervised has exited.
    pub fn until<T>(&mut self, what: &str, mut ask: impl FnMut(&mut Self) -> Option<T>) -> T {
        self.until_ok(what, PATIENCE, |cluster| ask(cluster).ok_or_else(String::new))
    }

    /// Like [`Self::until`], with another time limit.
    ///
    /// # Panics
    /// With the last error.
    pub fn until_ok<T>(
        &mut self,
        what: &str,
        limit: Duration,
        mut ask: impl FnMut(&mut Self) -> Result<T, String>,
    ) -> T {
        let began = Instant::now();
        loop {
            let error = match ask(self) {
                Ok(answer) => return answer,
                Err(error) => error,
            };
            self.supervise(what);
            assert!(began.elapsed() < limit, "waited {limit:?} for {what}. {error}");
            thread::sleep(Duration::from_millis(20));
        }
    }

    /// Restarts supervised nodes that have exited with an error.
    fn supervise(&mut self, doing: &str) {
        for node in &mut self.nodes {
            let Some(status) = node.ended() else { continue };
            let Some(ends) = self.supervised.get_mut(&node.id).filter(|_| !status.success()) else {
                panic!("node {} ended with {status:?} while waiting for {doing}", node.id);
            };
            *ends += 1;
            node.child = None;
            node.launch(Output::File);
        }
    }

    /// Allows a node to exit with an error from now on, and restarts it then.
    pub fn allow_exit(&mut self, id: i32) {
        self.supervised.insert(id, 0);
    }

    /// Undoes [`Self::allow_exit`]. Returns how often the node has exited.
    ///
    /// # Panics
    /// If another node has exited.
    pub fn forbid_exit(&mut self, id: i32) -> u32 {
        self.supervise("the end of a fault");
        self.supervised.remove(&id).unwrap_or(0)
    }

    /// Kills a node with SIGKILL.
    pub fn kill9(&mut self, id: i32) {
        if let Some(mut child) = self.node_mut(id).child.take() {
            // Both fail only if the process has already exited.
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    /// Pauses a node with SIGSTOP. Its connections stay open.
    pub fn freeze(&self, id: i32) {
        self.excuses.begin(Excuse::Frozen(self.node(id).address()));
        self.node(id).signal("STOP");
    }

    /// Resumes a paused node with SIGCONT.
    pub fn thaw(&self, id: i32) {
        self.node(id).signal("CONT");
    }

    /// Stops a node with SIGTERM and waits for its exit. Returns how long that took.
    ///
    /// # Panics
    /// If it does not exit in time.
    pub fn terminate(&mut self, id: i32) -> Duration {
        let began = Instant::now();
        self.node(id).signal("TERM");
        self.await_exit(id);
        began.elapsed()
    }

    /// Stops all running nodes at once with SIGTERM and waits for their exits.
    ///
    /// # Panics
    /// If one does not exit in time.
    pub fn terminate_all(&mut self) {
        let running: Vec<i32> = self.nodes.iter().filter(|node| node.is_up()).map(|node| node.id).collect();
        self.terminate_together(&running);
    }

    fn terminate_together(&mut self, ids: &[i32]) {
        ids.iter().for_each(|id| self.node(*id).signal("TERM"));
        ids.iter().for_each(|id| self.await_exit(*id));
    }

    fn await_exit(&mut self, id: i32) {
        let node = self.node_mut(id);
        let words = node.log();
        let child = node.child.as_mut().expect("the node runs");
        until(&format!("node {id} to stop (see {})", words.display()), PATIENCE, || {
            child.try_wait().ok().flatten()
        });
        node.child = None;
    }

    /// Starts a stopped node.
    pub fn launch(&mut self, id: i32) {
        self.launch_to(id, Output::File);
    }

    /// Starts a node for the first time. klamm gets an unformatted directory, and `--join` with the other node's address.
    ///
    /// # Panics
    /// If the directory cannot be removed.
    pub fn join(&mut self, id: i32, through: i32) {
        let address = self.node(through).address();
        let node = self.node_mut(id);
        if node.kind == Kind::Klamm {
            fs::remove_dir_all(node.data()).expect("the data directory can be removed");
            node.join = Some(address);
        }
        node.launch(Output::File);
    }

    /// Starts klamm in place of a stopped node of Apache Kafka, with the same configuration and `KLAMM_IMPORT=true`.
    pub fn launch_imported(&mut self, id: i32) {
        let node = self.node_mut(id);
        node.kind = Kind::Klamm;
        node.environment.push(("KLAMM_IMPORT", "true".to_owned()));
        node.launch(Output::File);
    }

    /// Starts a stopped node with another target for its log output.
    pub fn launch_to(&mut self, id: i32, output: Output) {
        self.node_mut(id).launch(output);
    }

    /// Deletes the data of a stopped node and formats its directory anew where needed.
    ///
    /// # Panics
    /// If the directory cannot be removed.
    pub fn wipe(&mut self, id: i32) {
        let index = self.nodes.iter().position(|node| node.id == id).expect("a node of this cluster");
        assert!(self.nodes[index].child.is_none(), "node {id} runs");
        // As on a new machine, or in a new container. A single node has no such directory.
        let _ = fs::remove_dir_all(self.nodes[index].state());
        if self.layout.disks != Disks::Shared {
            self.nodes[index].unmount();
            self.nodes[index].mount();
        } else {
            fs::remove_dir_all(self.nodes[index].data()).expect("the data directory can be removed");
        }
        self.format(index);
    }

    /// Like [`Self::wipe`], but an initial voter gets a new directory id, and so starts as an observer.
    pub fn replace_disk(&mut self, id: i32) {
        let voters = std::mem::take(&mut self.layout.voters_at_first);
        self.wipe(id);
        self.layout.voters_at_first = voters;
    }

    /// Prepares a replacement with the same id, other ports and an empty disk, and returns the old node, whose process
    /// lives on. Needs klamm with its own [`Disks`].
    pub fn supersede(&mut self, id: i32) -> Node {
        let scratch = TempDir::new_in(self.scratch()).expect("a temporary directory").keep();
        let (layout, old) = (self.layout.clone(), self.node_mut(id));
        let mut new = Node::new(id, old.kind, old.roles, &scratch, old.namespace.take(), &layout);
        new.change_ports();
        new.mount();
        (new.faults, new.options) = (Some(Faults::new()), old.options.clone());
        let old = std::mem::replace(old, new);
        self.reconfigure(&[id], |layout| layout);
        old
    }

    /// Adds and starts a broker-only node with the next node id.
    pub fn add_broker(&mut self) -> i32 {
        let id = self.nodes.iter().map(|node| node.id).max().unwrap_or(0) + 1;
        let namespace = self.network.as_ref().map(|network| network.join(id));
        let node =
            Node::new(id, self.layout.kinds[0], "broker", self.scratch.path(), namespace, &self.layout);
        node.configure(&self.layout, &self.controllers());
        self.nodes.push(node);
        let index = self.nodes.len() - 1;
        self.format(index);
        self.nodes[index].launch(Output::File);
        id
    }

    /// Node id of the active controller, as reported by a running broker.
    ///
    /// # Panics
    /// If no broker knows one.
    pub fn controller(&mut self) -> i32 {
        self.until("an active controller", |cluster| {
            let up = cluster.nodes.iter().filter(|node| node.is_up() && node.is_broker());
            cluster.routes_to(up.map(|node| node.id)).quorum_leader()
        })
    }

    /// Waits until every replica of the topic is in the ISR.
    ///
    /// # Panics
    /// If that takes longer than [`PATIENCE`].
    pub fn await_in_sync(&mut self, topic: &str) {
        self.until(&format!("all replicas of {topic} in sync"), |cluster| {
            let partitions = cluster.routes().partitions(topic)?;
            let whole = !partitions.is_empty()
                && partitions.iter().all(|one| one.leader >= 0 && one.in_sync.len() == one.replicas.len());
            whole.then_some(())
        });
    }
    /// Like [`Self::await_in_sync`] for every topic, including the internal ones.
    pub fn await_all_in_sync(&mut self) {
        let all = kafka_protocol::messages::MetadataRequest::default().with_topics(None);
        let topics =
            self.until("metadata", |cluster| cluster.routes().ask(|broker| broker.call(12, &all))).topics;
        topics.into_iter().filter_map(|topic| topic.name).for_each(|name| self.await_in_sync(&name));
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for node in &mut self.nodes {
            if let Some(mut child) = node.child.take() {
                let _ = child.kill();
                let _ = child.wait();
            }
            if thread::panicking() {
                eprintln!("--- the last words of node {} ---\n{}", node.id, node.log_tail());
            }
            if self.layout.disks != Disks::Shared {
                node.unmount();
            }
        }
    }
}
