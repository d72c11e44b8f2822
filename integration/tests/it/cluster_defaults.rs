//! The defaults of a cluster that is started as the manual prints it, and the safeguards of the production checklist.

use std::fs;
use std::time::Duration;

use integration::cluster::client::Routes;
use integration::cluster::work::{Load, under_load};
use integration::cluster::{Cluster, Kind, Layout, Voters};
use integration::load::Shape;
use integration::{Klamm, http};

const NO_FOUNDING: &str = "--override=klamm.cluster.auto.create=false";

#[test]
fn a_topic_has_three_replicas_after_two_joins_even_if_a_node_is_down() {
    let first = Klamm::spawn(&["--override=offsets.topic.num.partitions=1"]);
    let [_second, mut third] =
        [2, 3].map(|id| Klamm::spawn(&["--join", first.bootstrap(), &format!("--override=node.id={id}")]));
    third.terminate();
    let routes = Routes::new(vec![first.bootstrap().to_owned()]);
    for topic in ["orders", "__consumer_offsets"] {
        let partitions =
            integration::until(topic, integration::cluster::PATIENCE, || routes.partitions(topic));
        assert_eq!(partitions[0].replicas.len(), 3, "{topic}");
    }
}

#[test]
fn a_first_node_founds_a_cluster_only_on_request() {
    let data = tempfile::tempdir().expect("a directory");
    let refused = Klamm::spawn_in(data.path(), &[NO_FOUNDING]).expect_err("the directory is empty");
    assert!(refused.code == Some(1) && refused.stderr.contains("mount this node's volume"), "{refused:?}");
    assert_eq!(fs::read_dir(data.path()).expect("the directory").count(), 0);
    drop(Klamm::spawn_in(data.path(), &[]).expect("a new cluster"));
    let first = Klamm::spawn_in(data.path(), &[NO_FOUNDING]).expect("the directory has data");
    drop(Klamm::spawn(&[NO_FOUNDING, "--join", first.bootstrap()]));
}

#[test]
fn empty_static_voters_join_only_a_running_quorum_and_report_when_they_are_in_sync() {
    let cluster = &mut Cluster::start(Layout::three(Kind::Klamm, Voters::Fixed).quick());
    cluster.reconfigure(&[1, 2, 3], |layout| layout.with("klamm.cluster.auto.create", "false"));
    cluster.routes().create_topic("orders", 1, 3, &[]);
    let shape = Shape { topic: "orders".into(), partitions: 1, batch_records: 5, value_bytes: 100 };
    let load = Load { shape, writers: 1, pace: Duration::from_millis(20) };
    under_load(cluster, &load, |cluster, progress| {
        progress.await_batches(cluster, 3);
    });
    let start_empty = |cluster: &mut Cluster, id| {
        fs::remove_dir_all(cluster.node(id).data()).expect("the data directory");
        cluster.launch(id);
    };
    let admin = cluster.node(3).admin_url();
    let status = |query: &str| Some(http::call("GET", &format!("{admin}/readyz{query}"), None).ok()?.status);

    // Its first fetch outlasts the test, as if it had much to copy.
    let slow = ["fetch.min.bytes", "fetch.wait.max.ms", "lag.time.max.ms", "socket.timeout.ms"];
    cluster.terminate(3);
    cluster.node_mut(3).options = slow.map(|key| format!("--override=replica.{key}=900000")).into();
    start_empty(cluster, 3);
    cluster.until("the empty node to be ready", |_| (status("")? == 200).then_some(()));
    assert_eq!([status("?include=in-sync"), status("?include=insync")], [Some(503), Some(400)]);
    assert_eq!(["?in-sync", "?includes=in-sync", "?verbose"].map(status), [400, 400, 200].map(Some));
    cluster.terminate(3);
    cluster.node_mut(3).options.clear();
    cluster.launch(3);
    cluster.until("it to be in sync", |_| (status("?include=in-sync")? == 200).then_some(()));

    cluster.terminate_all();
    for id in [1, 2] {
        start_empty(cluster, id);
        cluster
            .until("it to wait", |cluster| cluster.node(id).log_text().find("the data directory is empty"));
        assert!(!cluster.node(id).data().join("meta.properties").exists());
    }
}

#[test]
fn a_first_node_without_its_volume_founds_no_second_cluster() {
    let [data, state] = [(); 2].map(|()| tempfile::tempdir().expect("a directory"));
    let start = |arguments: &[&str]| {
        let variables = vec![("XDG_STATE_HOME".to_owned(), state.path().display().to_string())];
        Klamm::spawn_with(data.path(), arguments, variables)
    };
    let lose_volume = || fs::remove_dir_all(data.path()).expect("the data directory");

    let first = start(&[]).expect("a first start needs no option");
    let second = Klamm::spawn(&["--join", first.bootstrap()]);
    let members = state.path().join("klamm/members");
    let file = members.join(data.path().strip_prefix("/").expect("an absolute path")).join("cluster-id");
    integration::until("the membership", integration::cluster::PATIENCE, || file.exists().then_some(()));
    drop((first, second));
    lose_volume();

    let refused = start(&[]).expect_err("the node was in a cluster of two");
    assert!(refused.stderr.contains("--override klamm.cluster.auto.create=true"), "{refused:?}");
    let alone = start(&["--override=klamm.cluster.auto.create=true"]).expect("a new cluster");
    integration::until("its end", integration::cluster::PATIENCE, || (!file.exists()).then_some(()));
    drop(alone);
    lose_volume();
    drop(start(&[]).expect("a single node starts empty at any time"));
}

#[test]
fn internal_topics_grow_to_three_replicas_unless_their_factor_is_set() {
    let first = Klamm::spawn(&[
        "--override=offsets.topic.num.partitions=2",
        "--override=transaction.state.log.num.partitions=1",
        "--override=transaction.state.log.replication.factor=1",
    ]);
    let routes = Routes::new(vec![first.bootstrap().to_owned()]);
    let in_sync =
        |topic| Some(routes.partitions(topic)?.iter().map(|one| one.in_sync.len()).collect::<Vec<_>>());
    let await_in_sync = |topic, expected: &[usize]| {
        integration::until(topic, integration::cluster::PATIENCE, || {
            (in_sync(topic)? == expected).then_some(())
        });
    };
    await_in_sync("__consumer_offsets", &[1, 1]);
    await_in_sync("__transaction_state", &[1]);

    let _others = [2, 3, 4].map(|_| Klamm::spawn(&["--join", first.bootstrap()]));
    await_in_sync("__consumer_offsets", &[3, 3]);
    assert_eq!(in_sync("__transaction_state"), Some(vec![1]));
}

#[test]
fn replicas_that_an_operator_removes_from_an_internal_topic_stay_removed() {
    let data = tempfile::tempdir().expect("a directory");
    let log = vec![("RUST_LOG".to_owned(), "klamm_server::node::cluster::growth=debug".to_owned())];
    let first =
        Klamm::spawn_with(data.path(), &["--override=offsets.topic.num.partitions=1"], log).expect("a node");
    let routes = Routes::new(vec![first.bootstrap().to_owned()]);
    integration::until("the topic", integration::cluster::PATIENCE, || {
        routes.partitions("__consumer_offsets")
    });
    let second = Klamm::spawn(&["--join", first.bootstrap(), "--override=node.id=2"]);
    integration::until("two replicas", integration::cluster::PATIENCE, || {
        first.stderr().contains("fit the size of the cluster").then_some(())
    });

    let succeeds = |line: &str| {
        let mut command = std::process::Command::new(integration::binary());
        command
            .args(line.split(' '))
            .args(["-b", second.bootstrap()])
            .output()
            .expect("klamm runs")
            .status
            .success()
    };
    assert!(!succeeds("decommission 1 --dry-run"));
    assert!(succeeds("rebalance --replication-factor 1 --reduce-replicas"));
    assert!(succeeds("decommission 1 --dry-run"));
}
