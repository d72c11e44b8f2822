//! `--join` to a cluster that is defined in configuration files.

use std::fs;
use std::process::Command;

use integration::cluster::{Cluster, Kind, Layout, Voters};
use integration::{Klamm, binary};

const NAMES: &str = "CLIENTS:PLAINTEXT,CONTROLLER:PLAINTEXT";

fn with_named_listener(kind: Kind) -> Layout {
    Layout { listener: "CLIENTS", ..Layout::one(kind) }
        .with("listener.security.protocol.map", NAMES)
        .with("inter.broker.listener.name", "CLIENTS")
}

#[test]
fn a_node_without_the_inter_broker_listener_is_refused() {
    let cluster = Cluster::start(with_named_listener(Kind::under_test()));
    let data = tempfile::tempdir().expect("a directory");
    for address in [cluster.node(1).address(), cluster.node(1).controller_address()] {
        let refused = Klamm::spawn_in(data.path(), &["--join", &address]).expect_err("it cannot replicate");
        assert!(refused.stderr.contains("--listen CLIENTS://HOST:PORT"), "{refused:?}");
        assert_eq!(fs::read_dir(data.path()).expect("the directory").count(), 0);
    }
}

#[test]
fn a_registered_broker_without_that_listener_is_reported_and_can_be_decommissioned() {
    let layout = Layout { roles: vec!["controller"], ..with_named_listener(Kind::Klamm) };
    let mut cluster = Cluster::start(layout.with_extra_nodes(1, Kind::Klamm, "broker"));
    let bootstrap = cluster.node(2).address();
    let run = |line: &str| {
        let done = Command::new(binary()).args(line.split(' ')).args(["-b", &bootstrap]).output();
        String::from_utf8(done.expect("klamm can be started").stdout).expect("text")
    };
    // A dedicated controller does not know how the brokers replicate.
    let mut odd = Klamm::spawn(&["--join", &cluster.node(1).controller_address(), "--override=node.id=4"]);
    let problem = "4 (it needs a listener named CLIENTS";
    cluster.until("the warning", |cluster| cluster.node(2).log_text().find(problem));
    assert!(run("doctor").contains(problem));
    odd.terminate();
    cluster.until("the quorum to miss it", |_| run("decommission 4 --dry-run").find("unregister node 4 if"));
    assert_eq!(run("decommission 4"), "Node 4 is unregistered. It had no replicas.\n");
    assert!(run("decommission 4").contains("not in the cluster"));
}

#[test]
fn a_node_that_joined_a_static_quorum_restarts() {
    let layout = Layout::one(Kind::under_test()).with_extra_nodes(1, Kind::Klamm, "broker");
    let mut cluster = Cluster::start(layout);
    let mut node = Klamm::spawn(&["--join", &cluster.node(2).address(), "--override=node.id=3"]);
    let file = node.data_dir().join("bootstrap-controllers");
    node.terminate();
    node.restart();
    assert!(node.stderr().contains("this controller cannot vote"), "{}", node.stderr());

    // Earlier releases wrote no such file.
    node.terminate();
    fs::remove_file(file).expect("the file exists");
    node.restart();

    node.terminate();
    cluster.terminate(2);
    node.restart();
}

#[test]
fn a_new_node_does_not_get_the_id_of_a_running_or_static_voter() {
    for (voters, why) in
        [(Voters::Initial, "a running controller"), (Voters::Fixed, "a voter of a static quorum")]
    {
        let mut cluster =
            Cluster::start(
                Layout { roles: vec!["controller"; 3], ..Layout::three(Kind::Klamm, voters) }
                    .with_extra_nodes(1, Kind::Klamm, "broker"),
            );
        let standby = cluster.controller() % 3 + 1;
        let (id, data) = (format!("--override=node.id={standby}"), tempfile::tempdir().expect("a directory"));
        let is_refused = |address: &str, roles: &str| {
            let roles = format!("--override=process.roles={roles}");
            let options =
                ["--join", address, &id, &roles, "--override=initial.broker.registration.timeout.ms=1000"];
            let refused = Klamm::spawn_in(data.path(), &options).expect_err("the id is taken");
            assert!(refused.stderr.contains(&format!("node.id {standby} belongs to {why}")), "{refused:?}");
        };
        let controller = cluster.node(standby).controller_address();
        is_refused(&cluster.node(4).address(), "broker,controller");
        is_refused(&controller, "broker");
        assert_eq!(fs::read_dir(data.path()).expect("the directory").count(), 0);

        let (file, cluster_id) =
            (cluster.scratch().join("new.properties"), cluster.routes().cluster_id().expect("an id"));
        let keys = format!(
            "process.roles=broker\nnode.id={standby}\ncontroller.quorum.bootstrap.servers={controller}\nlog.dirs={}\n",
            data.path().display()
        );
        fs::write(&file, keys).expect("the directory is ours");
        let formatted = Command::new(binary())
            .args(["format", "--cluster-id", &cluster_id, "--config"])
            .arg(file)
            .output();
        assert!(formatted.as_ref().is_ok_and(|done| done.status.success()), "{formatted:?}");
        is_refused(&controller, "broker,controller");
    }
}

#[test]
fn a_registered_broker_with_the_id_of_a_static_voter_starts_and_reports_that_it_cannot_vote() {
    let mut cluster = Cluster::start(Layout::three(Kind::Klamm, Voters::Fixed));
    cluster.terminate(3);
    let node =
        Klamm::spawn_in(&cluster.node(3).data(), &["--join", &cluster.node(1).address()]).expect("it starts");
    cluster.until("the problem", |_| {
        let done = Command::new(binary()).args(["doctor", node.bootstrap()]).output().ok()?;
        String::from_utf8_lossy(&done.stdout).find("on node 3: The node has the id of a static voter")
    });
}

#[test]
fn a_new_broker_does_not_get_the_id_of_a_stopped_controller() {
    for (voters, why) in
        [(Voters::Initial, "a controller, which"), (Voters::Fixed, "a voter of a static quorum")]
    {
        let is_static = matches!(voters, Voters::Fixed);
        let layout = Layout { roles: vec!["controller"; 3], ..Layout::three(Kind::Klamm, voters) };
        let mut cluster = Cluster::start(layout.with_extra_nodes(1, Kind::Klamm, "broker"));
        let cluster_id = cluster.routes().cluster_id().expect("an id");
        cluster.terminate(3);
        let [one, two] = [1, 2].map(|id| cluster.node(id).controller_address());
        let quorum = if is_static {
            format!("voters=1@{one},2@{two}")
        } else {
            format!("bootstrap.servers={one},{two}")
        };
        let (file, data) = (cluster.scratch().join("new.properties"), cluster.scratch().join("new"));
        let keys = format!(
            "process.roles=broker\nnode.id=3\ncontroller.listener.names=CONTROLLER\ncontroller.quorum.{quorum}\nlog.dirs={}\n",
            data.display()
        );
        fs::write(&file, keys).expect("the directory is ours");
        let config = format!("--config={}", file.display());
        let formatted =
            Command::new(binary()).args(["format", "--cluster-id", &cluster_id, &config]).output();
        assert!(formatted.as_ref().is_ok_and(|done| done.status.success()), "{formatted:?}");
        let refused = Klamm::spawn_in(&data, &[&config]).expect_err("the id is taken");
        assert!(refused.stderr.contains(&format!("node.id 3 belongs to {why}")), "{refused:?}");
    }
}
