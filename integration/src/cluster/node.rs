//! Files and process of one node of a cluster.

use std::fmt::Write as _;
use std::fs::{self, File};
use std::io::{PipeReader, Write as _, pipe};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};

use super::network::Namespace;
use super::{Disks, Kind, Layout, Voters};
use crate::faults::{Faults, assert_injectable};
use crate::ports::free_port;
use crate::process::binary;

/// Bytes written to a pipe in advance, so that only a few more lines fit.
const PIPE_BYTES: usize = 60_000;

/// Target of a process's standard output and standard error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Output {
    /// A file.
    File,
    /// A full file system.
    Full,
    /// An almost full pipe that nobody reads.
    Unread,
    /// A pipe whose reader has closed it.
    Closed,
}

/// Node of a cluster.
#[derive(Debug)]
pub struct Node {
    pub id: i32,
    pub(super) kind: Kind,
    pub(super) roles: &'static str,
    /// Release of Apache Kafka that the node runs; `None` for the one that tests compare with.
    pub release: Option<&'static str>,
    /// klamm binary that the node runs; `None` for the one under test.
    pub binary: Option<PathBuf>,
    host: String,
    port: u16,
    controller_port: u16,
    admin_port: u16,
    directory: PathBuf,
    directory_id: String,
    pub(super) namespace: Option<Namespace>,
    pub(super) child: Option<Child>,
    /// Read end of its output pipe, for [`Output::Unread`].
    reader: Option<PipeReader>,
    /// Injected disk errors, for klamm on a file system of its own.
    pub faults: Option<Faults>,
    pub(super) environment: Vec<(&'static str, String)>,
    /// Address for klamm's `--join`.
    pub join: Option<String>,
    as_printed: bool,
    /// With [`Layout::as_printed`], adds `--override node.id`.
    pub states_id: bool,
    /// More arguments of klamm.
    pub options: Vec<String>,
    pub(super) disks: Disks,
}

impl Node {
    /// Creates a node whose files are in a subdirectory of `scratch`.
    pub(super) fn new(
        id: i32,
        kind: Kind,
        roles: &'static str,
        scratch: &Path,
        namespace: Option<Namespace>,
        layout: &Layout,
    ) -> Self {
        Self {
            id,
            kind,
            roles,
            release: None,
            binary: None,
            host: namespace.as_ref().map_or(layout.host, |inside| &inside.address).to_owned(),
            port: if layout.as_printed { 9092 } else { free_port() },
            controller_port: free_port(),
            admin_port: free_port(),
            directory: scratch.join(format!("node{id}")),
            directory_id: format!("Dx3FQKTfS7Gv1fCdsq{:02}Jw", id + 10),
            namespace,
            child: None,
            reader: None,
            faults: None,
            environment: layout.environment.clone(),
            join: None,
            as_printed: layout.as_printed,
            states_id: false,
            options: Vec::new(),
            disks: layout.disks,
        }
    }

    /// Directory for what klamm keeps on the machine, apart from its data.
    pub(super) fn state(&self) -> PathBuf {
        self.directory.join("state")
    }

    #[must_use]
    pub fn host(&self) -> &str {
        &self.host
    }

    /// Gives it other addresses, from the next time that its file is written.
    pub fn change_ports(&mut self) {
        (self.port, self.controller_port) = (free_port(), free_port());
    }

    /// Takes the ports of a node that has exited, from the next time that its file is written, and frees that node's disk.
    pub fn inherit(&mut self, old: &Self) {
        (self.port, self.controller_port) = (old.port, old.controller_port);
        old.unmount();
    }

    /// Address for clients.
    #[must_use]
    pub fn address(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }

    /// Address for other controllers.
    #[must_use]
    pub fn controller_address(&self) -> String {
        format!("{}:{}", self.host, if self.as_printed { self.port } else { self.controller_port })
    }

    /// URL of klamm's admin server.
    #[must_use]
    pub fn admin_url(&self) -> String {
        format!("http://{}:{}", self.host, self.admin_port)
    }

    #[must_use]
    pub fn is_broker(&self) -> bool {
        self.roles.contains("broker")
    }

    #[must_use]
    pub fn is_controller(&self) -> bool {
        self.roles.contains("controller")
    }

    /// True if the cluster has started the process and not stopped it since. A process that has exited by itself counts.
    #[must_use]
    pub fn is_up(&self) -> bool {
        self.child.is_some()
    }

    /// Directory id passed to `format` for initial voters.
    #[must_use]
    pub fn directory_id(&self) -> &str {
        &self.directory_id
    }

    /// Path of `server.properties`.
    #[must_use]
    pub fn properties(&self) -> PathBuf {
        self.directory.join("server.properties")
    }

    /// Its data directory.
    #[must_use]
    pub fn data(&self) -> PathBuf {
        self.directory.join("data")
    }

    /// Directory id in `meta.properties`. Initial voters are given theirs, other nodes generate one.
    ///
    /// # Panics
    /// If the directory is not formatted.
    #[must_use]
    pub fn chosen_directory_id(&self) -> String {
        let text = fs::read_to_string(self.data().join("meta.properties")).expect("a formatted directory");
        let id = text.lines().find_map(|line| line.strip_prefix("directory.id="));
        id.expect("a directory id").to_owned()
    }

    pub(super) fn log(&self) -> PathBuf {
        self.directory.join("log")
    }

    /// Its log output.
    #[must_use]
    pub fn log_text(&self) -> String {
        fs::read_to_string(self.log()).unwrap_or_default()
    }

    /// The last lines of its log output.
    #[must_use]
    pub fn log_tail(&self) -> String {
        let text = self.log_text();
        let lines: Vec<&str> = text.lines().collect();
        lines[lines.len().saturating_sub(40)..].join("\n")
    }

    pub(super) fn configure(&self, layout: &Layout, controllers: &[(i32, String)]) {
        let Self { host, port, controller_port, .. } = self;
        let broker = format!("{}://{host}:{port}", layout.listener);
        let controller = format!("CONTROLLER://{host}:{controller_port}");
        let listeners = match (self.is_broker(), self.is_controller()) {
            (true, true) => format!("{broker},{controller}"),
            (true, false) => broker,
            (false, _) => controller,
        };
        let mut text = format!(
            "process.roles={}\nnode.id={}\nlisteners={listeners}\ncontroller.listener.names=CONTROLLER\nlog.dirs={}\n",
            self.roles,
            self.id,
            self.data().display()
        );
        if self.as_printed {
            text.clear();
        }
        let list: Vec<String> = match layout.voters {
            Voters::Fixed => controllers.iter().map(|(id, address)| format!("{id}@{address}")).collect(),
            Voters::Initial | Voters::Joining | Voters::Founded => {
                controllers.iter().map(|(_, address)| address.clone()).collect()
            }
        };
        let key = if layout.voters == Voters::Fixed { "voters" } else { "bootstrap.servers" };
        if layout.voters != Voters::Founded {
            let _ = writeln!(text, "controller.quorum.{key}={}", list.join(","));
        }
        if layout.voters == Voters::Joining && self.is_controller() {
            text.push_str("controller.quorum.auto.join.enable=true\n");
        }
        for (name, value) in &layout.config {
            let _ = writeln!(text, "{name}={value}");
        }
        for (_, line) in layout.node_config.iter().filter(|(id, _)| *id == self.id) {
            let _ = writeln!(text, "{line}");
        }
        fs::create_dir_all(&self.directory).expect("a directory for the node");
        fs::write(self.properties(), text).expect("a file for its configuration");
    }

    /// Exit status of the process, if it has exited by itself.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.child.as_mut().and_then(|child| child.try_wait().ok().flatten())
    }

    /// Opens the target of standard output and standard error.
    fn output(&mut self, output: Output) -> (Stdio, Stdio) {
        let file = match output {
            Output::File => File::options().create(true).append(true).open(self.log()),
            Output::Full => File::options().write(true).open("/dev/full"),
            Output::Unread | Output::Closed => {
                let (reader, mut writer) = pipe().expect("a pipe");
                if output == Output::Unread {
                    writer.write_all(&[b'.'; PIPE_BYTES]).expect("the pipe has room");
                    self.reader = Some(reader);
                }
                return (writer.try_clone().expect("a second handle").into(), writer.into());
            }
        };
        let file = file.expect("a file for its log");
        (file.try_clone().expect("a second handle").into(), file.into())
    }

    pub(super) fn launch(&mut self, output: Output) {
        assert!(self.child.is_none(), "node {} is already running", self.id);
        self.reader = None;
        let faults = self.faults.iter().flat_map(Faults::environment);
        let environment =
            faults.chain(self.environment.iter().map(|(name, value)| ((*name).to_owned(), value.clone())));
        let mut command = match self.kind {
            Kind::Klamm => {
                let program = self.binary.clone().unwrap_or_else(binary);
                let mut command = command_in(self.namespace.as_ref(), &program);
                command.env("XDG_STATE_HOME", self.state());
                command.arg("--config").arg(self.properties());
                if self.as_printed {
                    command.args(["--listen", &format!(":{}", self.port), "--data-dir"]).arg(self.data());
                    command.args(self.states_id.then(|| format!("--override=node.id={}", self.id)));
                }
                command.args(["--admin-listen", &format!("{}:{}", self.host, self.admin_port)]);
                command.args(self.join.iter().flat_map(|address| ["--join", address])).args(&self.options);
                assert_injectable(command.envs(environment), &program);
                command
            }
            Kind::Kafka => {
                let mut command = command_in(self.namespace.as_ref(), &peer().join("node"));
                command.arg(self.properties()).env("KAFKA_HEAP_OPTS", "-Xmx400M -Xms200M");
                command.envs(self.release.map(|release| ("KAFKA_VERSION", release))).envs(environment);
                command
            }
        };
        let (words, errors) = self.output(output);
        command.stdin(Stdio::null()).stdout(words).stderr(errors);
        self.child = Some(command.spawn().expect("cannot start the node"));
    }

    /// # Panics
    /// If it is not running.
    pub fn signal(&self, name: &str) {
        let Some(child) = &self.child else { panic!("node {} is not running", self.id) };
        assert!(crate::signal(name, child.id()), "cannot send SIG{name} to node {}", self.id);
    }
}

fn peer() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("peer")
}

fn command_in(namespace: Option<&Namespace>, program: &Path) -> Command {
    namespace.map_or_else(|| Command::new(program), |namespace| namespace.command(program))
}
