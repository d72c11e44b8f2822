//! Network namespaces for nodes, joined by a bridge in the namespace of the test. The test's clients always reach every
//! node, also while nodes cannot reach each other.
//!
//! One direction between two nodes is cut by a neighbour entry with an unused link address: packets are dropped silently,
//! on existing connections too. This needs `ip`, `unshare` and `nsenter`, and no more rights than a user namespace gives.

use std::path::Path;
use std::process::{Child, Command, Stdio};

/// Link address that no interface has.
const NOWHERE: &str = "02:00:00:00:00:01";
const BRIDGE: &str = "klamm0";
/// Environment variable of the process started by [`run_isolated`]: a file that it creates when the test begins.
const INSIDE: &str = "KLAMM_TEST_ISOLATED";

/// Runs this test again in its own network and mount namespaces. Returns `true` in that second run, in which the test's
/// body is to be executed. Interfaces and mounts vanish with the namespaces.
///
/// # Panics
/// If the second run fails, or if this is not the thread of a test.
#[must_use]
pub fn run_isolated() -> bool {
    if let Some(marker) = std::env::var_os(INSIDE) {
        std::fs::write(marker, "").expect("the marker can be written");
        return true;
    }
    let directory = tempfile::tempdir().expect("a temporary directory");
    let marker = directory.path().join("started");
    // Root needs no user namespace, and would lose rights in one.
    let user: &[&str] = if is_privileged() { &[] } else { &["--user", "--map-root-user"] };
    let test = current_test();
    let status = isolate(Command::new("unshare").args(user), &test, &marker).status();
    assert!(status.expect("unshare can be started").success(), "{test} failed in its network namespace");
    assert!(marker.exists(), "there is no test {test}");
    false
}

/// Name of the running test, after which the test harness names its thread.
///
/// # Panics
/// On another thread.
#[must_use]
pub fn current_test() -> String {
    std::thread::current().name().expect("the thread of a test").to_owned()
}

#[must_use]
pub fn is_privileged() -> bool {
    may("unshare", &["--net", "true"])
}

/// Completes an `unshare` command, so that it runs a test as [`run_isolated`] does.
///
/// # Panics
/// If the test executable is gone.
pub fn isolate<'a>(unshare: &'a mut Command, test: &str, marker: &Path) -> &'a mut Command {
    unshare
        .args(["--net", "--mount", "--"])
        .arg(std::env::current_exe().expect("the test executable"))
        .args([test, "--exact", "--nocapture", "--test-threads=1"])
        .env(INSIDE, marker)
}

fn may(program: &str, arguments: &[&str]) -> bool {
    let mut command = Command::new(program);
    command.args(arguments).stdout(Stdio::null()).stderr(Stdio::null());
    command.status().is_ok_and(|status| status.success())
}

fn ip(arguments: &str) {
    run(Command::new("ip").args(arguments.split(' ')), arguments);
}

fn run(command: &mut Command, arguments: &str) {
    let output = command.output().expect("ip can be started");
    assert!(output.status.success(), "ip {arguments}: {}", String::from_utf8_lossy(&output.stderr));
}

/// Bridge that joins the namespaces of the nodes.
#[derive(Debug)]
pub struct Network(());

impl Network {
    /// Creates the bridge in the namespace of this process.
    ///
    /// # Panics
    /// If that is not permitted, or the process was not started by [`run_isolated`].
    #[must_use]
    pub fn create() -> Self {
        assert!(std::env::var_os(INSIDE).is_some(), "a test of isolated nodes begins with run_isolated");
        ip("link set lo up");
        ip(&format!("link add {BRIDGE} type bridge"));
        ip(&format!("addr add 10.77.0.254/24 dev {BRIDGE}"));
        ip(&format!("link set {BRIDGE} up"));
        Self(())
    }

    /// Creates a namespace for the node with this id and connects it to the bridge.
    ///
    /// # Panics
    /// If it cannot be created.
    #[must_use]
    pub fn join(&self, id: i32) -> Namespace {
        let holder = Command::new("unshare")
            .args(["--net", "sleep", "infinity"])
            .stdin(Stdio::null())
            .spawn()
            .expect("unshare can be started");
        let namespace = Namespace { address: format!("10.77.0.{id}"), holder };
        namespace.await_own();
        let pid = namespace.holder.id();
        ip(&format!("link add node{id} type veth peer name eth0 netns {pid}"));
        ip(&format!("link set node{id} master {BRIDGE} up"));
        namespace.ip("link set lo up");
        namespace.ip(&format!("addr add {}/24 dev eth0", namespace.address));
        namespace.ip("link set eth0 up");
        namespace.ip("route add default via 10.77.0.254");
        namespace
    }
}

/// Network namespace of one node.
#[derive(Debug)]
pub struct Namespace {
    /// IP address of the node.
    pub address: String,
    /// Process that keeps the namespace alive while the node is down.
    holder: Child,
}

impl Namespace {
    /// Command that runs a program in this namespace.
    #[must_use]
    pub fn command(&self, program: &Path) -> Command {
        let mut command = Command::new("nsenter");
        command.arg(format!("--net=/proc/{}/ns/net", self.holder.id())).arg("--").arg(program);
        command
    }

    fn ip(&self, arguments: &str) {
        run(self.command(Path::new("ip")).args(arguments.split(' ')), arguments);
    }

    /// Waits until `unshare` has moved the holder out of the test's namespace.
    fn await_own(&self) {
        let of = |process: &str| std::fs::read_link(format!("/proc/{process}/ns/net")).ok();
        let (own, holder) = (of("self"), self.holder.id().to_string());
        crate::process::until("a network namespace", std::time::Duration::from_secs(60), || {
            of(&holder).filter(|found| Some(found) != own.as_ref())
        });
    }

    /// Drops every packet from this node to the other. The opposite direction still works.
    pub fn cut(&self, other: &Self) {
        self.ip(&format!("neigh replace {} lladdr {NOWHERE} dev eth0 nud permanent", other.address));
    }

    /// Undoes [`Self::cut`].
    pub fn heal(&self, other: &Self) {
        // Fails if nothing was cut, as there is no entry then.
        let arguments = format!("neigh del {} dev eth0", other.address);
        let mut command = self.command(Path::new("ip"));
        command.args(arguments.split(' ')).stderr(Stdio::null());
        let _ = command.status();
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        let _ = self.holder.kill();
        let _ = self.holder.wait();
    }
}
