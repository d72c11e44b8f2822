//! Rolling upgrades from the previous main to the binary under test.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use integration::cluster::work::{Load, under_load};
use integration::cluster::{Cluster, Kind, Layout, PATIENCE, Voters};
use integration::load::Shape;
use integration::wire::{Connection, Handshake};
use integration::{report, until};

use crate::secured::logins::log_in;
use crate::secured::tool;

const TOPIC: &str = "orders";

/// Builds the previous main unless it is in the cache.
pub(crate) fn previous_main_binary() -> PathBuf {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scripts/released-binary.sh");
    let output = Command::new(script).stderr(Stdio::inherit()).output().expect("the script can be started");
    assert!(output.status.success(), "scripts/released-binary.sh failed; see above");
    String::from_utf8(output.stdout).expect("a path in UTF-8").trim_end().into()
}

fn upgrade(cluster: &mut Cluster, id: i32) {
    cluster.terminate(id);
    cluster.nodes.iter_mut().filter(|node| node.id == id).for_each(|node| node.binary = None);
    cluster.launch(id);
}

/// Pauses a node until it leads neither the quorum nor a partition of the topic.
fn demote(cluster: &mut Cluster, id: i32) {
    let others = cluster.nodes.iter().filter(|node| node.id != id);
    let routes = cluster.routes_to(others.map(|node| node.id));
    let is_other = |leader: i32| leader >= 0 && leader != id;
    cluster.freeze(id);
    cluster.until("other leaders", |_| {
        let moved = routes.partitions(TOPIC)?.iter().all(|partition| is_other(partition.leader));
        (moved && is_other(routes.quorum_leader()?)).then_some(())
    });
    cluster.thaw(id);
}

#[test]
fn a_cluster_of_the_previous_main_is_upgraded_node_by_node() {
    upgrade_under_load(Layout::three(Kind::Klamm, Voters::Fixed), &[]);
}

#[test]
fn a_secured_cluster_of_the_previous_main_is_upgraded_node_by_node() {
    let secrets = tempfile::tempdir().expect("a directory");
    let secrets = format!("--secrets-dir={}", secrets.path().display());
    let layout = Layout { handshake: AS_ADMIN, ..Layout::three(Kind::Klamm, Voters::Fixed) };
    upgrade_under_load(layout, &["--user=admin:secret", "--allow=admin: all", &secrets]);
}

fn upgrade_under_load(layout: Layout, options: &[&str]) {
    let previous_main = previous_main_binary();
    let mut cluster =
        Cluster::prepare(layout.quick().with("metadata.log.max.record.bytes.between.snapshots", "2048"));
    for node in &mut cluster.nodes {
        node.binary = Some(previous_main.clone());
        node.options = options.iter().map(|option| (*option).to_owned()).collect();
    }
    cluster.launch_all(3);
    cluster.until("a metadata snapshot on every node", |cluster| {
        cluster.nodes.iter().all(|node| node.log_text().contains("metadata snapshot written")).then_some(())
    });
    cluster.routes().create_topic(TOPIC, 3, 3, &[]);
    let shape = Shape { topic: TOPIC.into(), partitions: 3, batch_records: 5, value_bytes: 100 };
    let load = Load { shape, writers: 1, pace: Duration::from_millis(10) };
    let summary = under_load(&mut cluster, &load, |cluster, progress| {
        let settle = |cluster: &mut Cluster| {
            cluster.await_brokers();
            cluster.await_in_sync(TOPIC);
            progress.await_batches(cluster, 20);
        };
        settle(cluster);
        for id in [1, 2] {
            upgrade(cluster, id);
            settle(cluster);
        }
        // Node 1 has followed leaders of the previous main. Now that has to follow upgraded ones.
        demote(cluster, 3);
        settle(cluster);
        upgrade(cluster, 3);
        settle(cluster);
    });
    report(&format!("three nodes of the previous main upgraded: {summary:?}"));
}

const AS_ADMIN: Handshake = |socket| {
    let mut connection = Connection::over(socket);
    assert_eq!(log_in(&mut connection, "admin", "secret")?, 0, "a valid password was refused");
    Ok(connection)
};

/// Three nodes with users and rules. The topics are named after what happens to bob's permission.
struct SecuredCluster(Cluster);

impl SecuredCluster {
    fn start(options: &[&str]) -> Self {
        let layout = Layout { handshake: AS_ADMIN, ..Layout::three(Kind::Klamm, Voters::Fixed).quick() };
        let mut secured = Self(Cluster::prepare(layout));
        for id in 1..=3 {
            secured.0.node_mut(id).binary = Some(previous_main_binary());
            secured.set_options(id, options);
        }
        secured.0.launch_all(3);
        for topic in [TOPIC, "added", "dropped", "kept", "revoked", "revoked-later"] {
            secured.0.routes().create_topic(topic, 1, 3, &[]);
        }
        secured
    }

    fn set_options(&mut self, id: i32, options: &[&str]) {
        let secrets = format!("--secrets-dir={}", self.0.scratch().join("secrets").display());
        let common = ["--user=admin:secret", "--allow=admin: all", &secrets];
        self.0.node_mut(id).options =
            common.iter().chain(options).map(|option| (*option).to_owned()).collect();
    }

    /// Restarts a node with the binary that it has.
    fn restart(&mut self, id: i32, options: &[&str]) {
        self.set_options(id, options);
        self.0.terminate(id);
        self.0.launch(id);
        self.0.await_brokers();
        self.0.await_in_sync(TOPIC);
    }

    fn upgrade(&mut self, id: i32, options: &[&str]) {
        self.0.node_mut(id).binary = None;
        self.restart(id, options);
    }

    /// Returns the output if the tool succeeds.
    fn run(&self, id: i32, user: &str, password: &str, line: &str) -> Option<String> {
        let properties = format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config=\
             org.apache.kafka.common.security.scram.ScramLoginModule required username={user} password={password};"
        );
        let (code, text) = tool(line, &self.0.node(id).address(), &properties, "");
        (code == Some(0)).then(|| text.split_whitespace().collect::<Vec<_>>().join(" "))
    }

    fn revoke(&self, topic: &str) {
        let line =
            format!("acls --remove --force --allow-principal User:bob --operation Read --topic {topic}");
        self.run(1, "admin", "secret", &line).expect("a revocation");
    }

    /// Waits until a user sees these topics on every node, or with `None` until no node accepts the password.
    fn expect(&self, user: &str, password: &str, topics: Option<&str>) {
        for id in 1..=3 {
            until(&format!("{user} to see {topics:?} on node {id}"), PATIENCE, || {
                (self.run(id, user, password, "topics --list").as_deref() == topics).then_some(())
            });
        }
    }
}

#[test]
fn a_secured_upgrade_keeps_revocations_and_applies_edits_under_either_controller() {
    const FIRST: &[&str] = &[
        "--user=bob:first",
        "--user=eve:secret",
        "--allow=bob: read kept, read dropped, read revoked, read revoked-later",
    ];
    const EDITED: &[&str] =
        &["--user=bob:second", "--allow=bob: read kept, read added, read revoked, read revoked-later"];
    let mut secured = SecuredCluster::start(FIRST);
    secured.expect("eve", "secret", Some(""));
    secured.revoke("revoked");

    // The node that is upgraded first starts under a controller of the previous main.
    let controller = secured.0.controller();
    let first = controller % 3 + 1;
    let second = first % 3 + 1;
    secured.upgrade(first, FIRST);
    secured.expect("bob", "first", Some("dropped kept revoked-later"));
    assert!(secured.0.node(first).log_text().contains("kafka-acls has removed it"));
    secured.restart(first, EDITED);
    secured.expect("bob", "second", Some("added kept revoked-later"));
    secured.expect("eve", "secret", None);

    // Outdated options undo none of that.
    secured.upgrade(second, FIRST);
    secured.expect("bob", "second", Some("added kept revoked-later"));
    secured.expect("eve", "secret", None);

    // The previous main replays what an upgraded controller writes, and starts under it.
    demote(&mut secured.0, controller);
    secured.0.await_brokers();
    secured.revoke("revoked-later");
    secured.restart(second, &[EDITED, &["--user=carol:secret", "--allow=carol: read added"]].concat());
    secured.expect("carol", "secret", Some("added"));
    secured.expect("bob", "second", Some("added kept"));
    secured.restart(controller, &["--user=bob:third", "--allow=bob: read kept, read added, read orders"]);
    secured.expect("bob", "third", Some("added kept orders"));

    secured.upgrade(controller, &["--user=bob:third", "--allow=bob: read kept, read added"]);
    secured.restart(first, EDITED);
    secured.expect("bob", "third", Some("added kept"));
    secured.expect("bob", "second", None);
}
