//! Outages and mistakes of operators after which a cluster must neither destroy nor strand its records.

use std::fs;
use std::process::Command;
use std::thread;

use crate::cluster_restarts::{configure, fill, layout, verify};
use integration::cluster::client::{Routes, commit, name};
use integration::cluster::{Cluster, Kind, Layout, Node, Voters};
use integration::disk::{Disk, NO_MOUNT};
use integration::faults::Faults;
use integration::load::{Identity, Shape, produce};
use integration::{Klamm, binary, http};
use kafka_protocol::messages::AlterPartitionReassignmentsRequest;
use kafka_protocol::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};

/// Runs a shell command in which `klamm` is the binary under test. Returns its output.
fn shell(line: &str) -> String {
    let script = format!("klamm() {{ \"$0\" \"$@\"; }}; {line} 2>&1");
    let output = Command::new("sh").args(["-c", &script]).arg(binary()).output().expect("a shell");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

fn page(node: &Node, path: &str) -> String {
    http::call("GET", &format!("{}{path}", node.admin_url()), None)
        .map(|answer| answer.body)
        .unwrap_or_default()
}

/// Waits for a line of a node's log.
fn logged(cluster: &mut Cluster, id: i32, text: &str) -> String {
    cluster.until(text, |cluster| {
        cluster.node(id).log_text().lines().find(|line| line.contains(text)).map(str::to_owned)
    })
}

/// Waits until a node has become ready `count` times. Its log keeps the lines of earlier starts.
fn await_start(cluster: &mut Cluster, id: i32, count: usize) {
    cluster.until("a start", |cluster| {
        (cluster.node(id).log_text().matches("klamm ready").count() == count).then_some(())
    });
}

fn await_leader(cluster: &mut Cluster, leader: i32) {
    cluster
        .until("the leader", |cluster| (cluster.routes().partitions("t")?[0].leader == leader).then_some(()));
}

fn unmount(cluster: &Cluster, id: i32) {
    let data = cluster.node(id).data();
    fs::rename(&data, data.with_extension("unmounted")).expect("a directory");
}

/// Copies the directory of a stopped node for [`remount`].
fn snapshot(cluster: &Cluster, id: i32) {
    let data = cluster.node(id).data();
    assert_eq!(
        shell(&format!("cp -r {} {}", data.display(), data.with_extension("unmounted").display())),
        ""
    );
}

/// Stops a node, and gives it the directory that [`unmount`] took.
fn remount(cluster: &mut Cluster, id: i32) {
    cluster.terminate(id);
    let data = cluster.node(id).data();
    fs::remove_dir_all(&data)
        .and_then(|()| fs::rename(data.with_extension("unmounted"), &data))
        .expect("a directory");
}

/// Starts a cluster with the records of [`fill`] in a topic `t` on three replicas.
fn filled(layout: Layout) -> Cluster {
    let mut cluster = Cluster::start(layout);
    cluster.routes().create_topic("t", 1, 3, &[]);
    fill(&mut cluster, "t", 0, 0);
    cluster
}

/// Starts a controller, and the brokers 2 and 3 with the replicas of an empty topic `t`.
fn two_replicas(options: &str) -> Cluster {
    let layout = Layout::one(Kind::Klamm).with_extra_nodes(2, Kind::Klamm, "broker");
    let layout = layout.quick().with("replica.fetch.backoff.ms", "20").with("log.cleaner.backoff.ms", "20");
    let mut cluster = Cluster::start(layout.with("auto.create.topics.enable", "false"));
    let at = cluster.node(1).address();
    shell(&format!(
        "klamm topics --bootstrap-server {at} --create --topic t --replica-assignment 2:3 {options}"
    ));
    cluster.await_in_sync("t");
    cluster
}

#[test]
fn every_partition_has_a_leader_after_a_restart_with_another_minimum() {
    let cluster = &mut filled(layout().with("min.insync.replicas", "1"));
    cluster.routes().create_topic("single", 3, 1, &[]);
    (1..=3).for_each(|id| _ = cluster.terminate(id));
    for node in &cluster.nodes {
        let text = fs::read_to_string(node.properties()).expect("a configuration");
        fs::write(node.properties(), text.replace("min.insync.replicas=1", "min.insync.replicas=2"))
            .expect("a file");
    }
    cluster.launch_all(3);
    cluster.await_in_sync("single");
    verify(cluster, "t");
}

#[test]
fn the_isr_grows_again_after_the_minimum_was_lowered() {
    let cluster = &mut two_replicas("--config min.insync.replicas=2");
    cluster.terminate(3);
    configure(cluster, "t", &["min.insync.replicas"], "1");
    fill(cluster, "t", 0, 0);
    cluster.launch(3);
    verify(cluster, "t");
}

#[test]
fn replacing_the_node_that_a_power_loss_destroyed_brings_the_leaders_back() {
    let cluster = &mut filled(layout());
    (1..=3).for_each(|id| cluster.freeze(id));
    (1..=3).for_each(|id| cluster.kill9(id));
    for id in 1..=2 {
        fs::remove_file(cluster.node(id).data().join("last-commit")).expect("the proof of a clean state");
    }
    cluster.launch_all(2);
    cluster.wipe(3);
    cluster.launch(3);
    cluster.await_brokers();
    verify(cluster, "t");
}

#[test]
fn the_advised_election_ends_the_wait_and_the_lost_records_are_preserved() {
    let cluster = &mut two_replicas("");
    cluster.terminate(3);
    fill(cluster, "t", 0, 0);
    cluster.terminate(2);
    cluster.launch(3);
    cluster.await_brokers();
    let line = logged(cluster, 1, "partitions have no leader");
    let command = line.split('`').nth(1).expect("a command");
    let doctor = shell(&format!("klamm doctor {}", cluster.node(1).address()));
    for text in [&line, &doctor] {
        assert!(text.contains("t-0") && text.contains(command), "{text}");
    }
    assert!(
        page(cluster.node(1), "/metrics")
            .contains(r#"kafka_topic_partition_leader{topic="t",partition="0"} -1"#)
    );
    shell(command);
    await_leader(cluster, 3);
    logged(cluster, 3, "recovered without replicas");
    cluster.launch(2);
    cluster.await_in_sync("t");
    let line = logged(cluster, 2, "truncating committed records");
    let command = line.split('"').find(|part| part.starts_with("klamm dump-log")).expect("a command");
    let dump = shell(command);
    assert_eq!(dump.matches("producer=0 count=").count(), 20, "{dump}");
    assert!(page(cluster.node(2), "/metrics").contains("kafka_log_committed_truncations 1"));
}

#[test]
fn a_killed_node_is_unclean_on_another_mount() {
    let mut first = Klamm::spawn(&["--topic", "t"]);
    first.kill9();
    let disk = Disk::mount(512 << 20).expect(NO_MOUNT);
    let data = disk.path().join("data");
    assert_eq!(shell(&format!("cp -r {} {}", first.data_dir().display(), data.display())), "");
    let mut second = Klamm::spawn_in(&data, &[]).expect("a start");
    second.terminate();
    assert!(second.stderr().contains("unclean shutdown"), "{}", second.stderr());
}

#[test]
fn a_replica_that_was_away_for_longer_than_tombstones_last_does_not_revive_a_key() {
    revives_no_key(|_, _| {});
}

#[test]
fn a_replica_that_was_reassigned_away_and_back_in_its_absence_does_not_revive_a_key() {
    revives_no_key(|cluster, replicas| {
        let partition = ReassignablePartition::default()
            .with_replicas(Some(replicas.iter().map(|id| (*id).into()).collect()));
        let topic = ReassignableTopic::default().with_name(name("t")).with_partitions(vec![partition]);
        let response = cluster.routes().ask(|broker| {
            broker.call(0, &AlterPartitionReassignmentsRequest::default().with_topics(vec![topic.clone()]))
        });
        assert_eq!(response.expect("a response").responses[0].partitions[0].error_code, 0);
    });
}

#[test]
fn a_volume_that_is_mounted_again_does_not_revive_a_key() {
    revives_no_key(|cluster, replicas| {
        if replicas.contains(&3) {
            remount(cluster, 3);
        } else {
            unmount(cluster, 3);
            cluster.launch(3);
            cluster.await_in_sync("t");
        }
    });
}

#[test]
fn a_rolled_back_disk_does_not_revive_a_key() {
    revives_no_key(|cluster, replicas| {
        if replicas.contains(&3) {
            remount(cluster, 3);
        } else {
            snapshot(cluster, 3);
            cluster.launch(3);
            cluster.await_in_sync("t");
        }
    });
}

#[test]
fn a_rolled_back_disk_keeps_its_records_until_a_leader_has_served_them() {
    let cluster = &mut two_replicas("--config cleanup.policy=compact");
    fill(cluster, "t", 0, 0);
    cluster.terminate(3);
    snapshot(cluster, 3);
    cluster.launch(3);
    cluster.await_in_sync("t");
    remount(cluster, 3);
    cluster.freeze(2);
    cluster.launch(3);
    logged(cluster, 3, "rolled back to an earlier copy");
    await_start(cluster, 3, 3);
    cluster.kill9(2);
    cluster.await_brokers();
    await_leader(cluster, -1);
    let at = cluster.node(1).address();
    shell(&format!(
        "klamm leader-election --bootstrap-server {at} --election-type unclean --all-topic-partitions"
    ));
    await_leader(cluster, 3);
    cluster.wipe(2);
    cluster.launch(2);
    verify(cluster, "t");
}

#[test]
fn a_compacted_replica_only_catches_up_after_an_unclean_shutdown() {
    let cluster = &mut two_replicas("--config cleanup.policy=compact --config delete.retention.ms=0");
    fill(cluster, "t", 0, 0);
    cluster.terminate(3);
    fill(cluster, "t", 0, 0);
    fs::remove_file(cluster.node(3).data().join("last-commit")).expect("the proof of a clean state");
    cluster.launch(3);
    cluster.await_in_sync("t");
    assert!(!cluster.node(3).log_text().contains("may have missed tombstones"));
}

/// Flips a bit in the stored value that repeats this letter.
fn flip(node: &Node, letter: u8) {
    for entry in fs::read_dir(node.data().join("store")).expect("a store") {
        let path = entry.expect("a file").path();
        let mut bytes = fs::read(&path).expect("a file");
        if let Some(at) = bytes.windows(100).position(|window| window == [letter; 100]) {
            bytes[at + 50] ^= 1;
            fs::write(path, bytes).expect("a file");
        }
    }
}

#[test]
fn replicas_repair_each_other_and_report_the_records_that_none_has() {
    let cluster = &mut two_replicas("--config min.insync.replicas=2");
    let kcat = format!("kcat -b {} -t t", cluster.node(1).address());
    let values = ["A", "B", "C", "D", "E"].map(|letter| letter.repeat(2_000));
    values.iter().for_each(|value| assert_eq!(shell(&format!("echo {value} | {kcat} -P")), ""));
    for (id, own) in [(2, b'C'), (3, b'D')] {
        cluster.terminate(id);
        [b'A', own].into_iter().for_each(|letter| flip(cluster.node(id), letter));
    }
    cluster.reconfigure(&[2, 3], |layout| layout.with("klamm.log.scrub.interval.ms", "1"));
    (2..=3).for_each(|id| cluster.launch(id));
    (2..=3).for_each(|id| _ = logged(cluster, id, "reason=\"repaired\""));
    cluster.until("a report of only the first record", |cluster| {
        shell(&format!("klamm doctor {}", cluster.node(1).address()))
            .contains("t-0 at the offsets 0 to 0.")
            .then_some(())
    });
    cluster.await_in_sync("t");
    assert_eq!(shell(&format!("echo new | {kcat} -P")), "");
    assert_eq!(shell(&format!("{kcat} -C -o 1 -c 5 -q")), values[1..].join("\n") + "\nnew\n");
    let (at, to) = (cluster.node(1).address(), cluster.scratch().join("backup"));
    let refusal = shell(&format!("klamm backup {} --bootstrap-server {at}", to.display()));
    assert!(refusal.contains("No backup was made") && refusal.contains("t-0"), "{refusal}");
}

#[test]
fn replicas_that_all_start_without_their_volumes_keep_their_records() {
    let cluster = &mut two_replicas("");
    fill(cluster, "t", 0, 0);
    for id in [2, 3] {
        cluster.terminate(id);
        unmount(cluster, id);
    }
    (2..=3).for_each(|id| cluster.launch(id));
    cluster.await_brokers();
    logged(cluster, 1, "partitions have no leader");
    for id in [2, 3] {
        remount(cluster, id);
        cluster.launch(id);
        cluster.await_brokers();
    }
    verify(cluster, "t");
}

#[test]
fn a_recovered_node_and_the_running_majority_do_not_mix() {
    let cluster = &mut filled(layout());
    cluster.terminate(3);
    shell(&format!("klamm recover --accept-data-loss --config {}", cluster.node(3).properties().display()));
    cluster.launch(3);
    assert!(logged(cluster, 3, "refusing clients").contains("klamm recover"));
    cluster.terminate(3);
    cluster.wipe(3);
    cluster.launch(3);
    cluster.await_brokers();
    verify(cluster, "t");
}

#[test]
fn a_first_node_that_has_lost_its_secrets_too_refuses_clients() {
    let scratch = tempfile::tempdir().expect("a directory");
    let secrets = ["old", "new"].map(|name| format!("--secrets-dir={}", scratch.path().join(name).display()));
    let cluster = &mut Cluster::prepare(Layout { voters: Voters::Founded, ..layout() });
    cluster
        .nodes
        .iter_mut()
        .for_each(|node| node.options = vec!["--user=a:b".to_owned(), secrets[0].clone()]);
    cluster.launch(1);
    logged(cluster, 1, "klamm ready");
    cluster.node_mut(2).join = Some(cluster.node(1).address());
    cluster.launch(2);
    logged(cluster, 2, "klamm ready");
    cluster.kill9(1);
    cluster.wipe(1);
    cluster.node_mut(1).options[1].clone_from(&secrets[1]);
    cluster.launch(1);
    assert!(logged(cluster, 1, "refusing clients").contains("secrets directory"));
    logged(cluster, 2, "cannot authenticate with controller"); // The claim is not authenticated, so it never stops a node that started with data.
    cluster.kill9(1);
    let before = cluster.node(1).log_text().len();
    cluster.launch(1);
    cluster.until("another failed login", |cluster| {
        cluster.node(1).log_text()[before..].contains("__klamm_node").then_some(())
    });
    assert!(!cluster.node(1).log_text()[before..].contains("refusing clients"));
}

#[test]
fn a_majority_starts_beside_a_first_node_with_other_secrets() {
    let scratch = tempfile::tempdir().expect("a directory");
    let secrets = ["old", "new"].map(|name| format!("--secrets-dir={}", scratch.path().join(name).display()));
    let cluster = &mut Cluster::prepare(Layout { voters: Voters::Founded, ..layout() });
    for id in 1..=3 {
        cluster.node_mut(id).options = vec!["--user=a:b".to_owned(), secrets[0].clone()];
        cluster.node_mut(id).join = (id > 1).then(|| cluster.node(1).address());
        cluster.launch(id);
        await_start(cluster, id, 1);
    }
    cluster.until("node 2 to know both other voters", |cluster| {
        (fs::read_to_string(cluster.node(2).data().join("other-voters")).ok()?.lines().count() == 2)
            .then_some(())
    });
    cluster.terminate_all();
    cluster.wipe(1);
    cluster.node_mut(1).options[1].clone_from(&secrets[1]);
    cluster.launch(1);
    await_start(cluster, 1, 2);
    (2..=3).for_each(|id| cluster.launch(id));
    (2..=3).for_each(|id| await_start(cluster, id, 2));
}

#[test]
fn a_node_without_a_network_waits_and_names_the_missing_route() {
    if integration::cluster::network::run_isolated() {
        let timeout = "initial.broker.registration.timeout.ms=1";
        let log = shell(&format!("klamm --ephemeral --listen :0 --join 10.77.0.1:9092 --override {timeout}"));
        assert!(log.contains("waiting for a route") && log.contains("no route to 10.77.0.1"), "{log}");
    }
}

#[test]
fn a_new_disk_names_the_partitions_that_restart_empty() {
    let cluster = &mut two_replicas("");
    cluster.routes().create_topic("single", 3, 1, &[]);
    cluster.terminate(3);
    cluster.wipe(3);
    cluster.launch(3);
    let line = logged(cluster, 3, "restart empty");
    assert!(line.contains("single-") && !line.contains("t-0"), "{line}");
}

/// Deletes a key while node 3 is down, between two calls of `reassign`.
fn revives_no_key(reassign: fn(&mut Cluster, &[i32])) {
    let cluster = &mut compacted_with_old_value();
    cluster.terminate(3);
    put(cluster, "key:");
    reassign(cluster, &[2]);
    await_cleanings(cluster);
    reassign(cluster, &[2, 3]);
    assert!(!serves_old_value(cluster, 3, 2));
}

fn compacted_with_old_value() -> Cluster {
    let configs =
        ["cleanup.policy=compact", "delete.retention.ms=0", "segment.ms=1", "min.cleanable.dirty.ratio=0"];
    let cluster = two_replicas(&format!("--config {}", configs.join(" --config ")));
    put(&cluster, "key:old");
    cluster
}

fn put(cluster: &Cluster, record: &str) {
    shell(&format!("echo {record} | kcat -b {} -t t -K: -Z -P", cluster.node(1).address()));
}

fn await_cleanings(cluster: &mut Cluster) {
    cluster.until("several cleanings", |cluster| {
        put(cluster, "other:new");
        (cluster.node(2).log_text().matches("log cleaned").count() >= 4).then_some(())
    });
}

/// Starts a replica, and reads from it once it has taken over from the leader.
fn serves_old_value(cluster: &mut Cluster, replica: i32, leader: i32) -> bool {
    cluster.launch(replica);
    cluster.await_in_sync("t");
    cluster.terminate(leader);
    await_leader(cluster, replica);
    let records = shell(&format!("kcat -b {} -t t -K: -Z -C -e -q", cluster.node(1).address()));
    assert!(records.contains("other:new"), "{records}");
    records.lines().rfind(|line| line.starts_with("key")) == Some("key:old")
}

#[test]
fn a_snapshot_from_the_last_run_does_not_revive_a_key() {
    let cluster = &mut compacted_with_old_value();
    cluster.freeze(3);
    snapshot(cluster, 3);
    cluster.thaw(3);
    cluster.await_in_sync("t");
    put(cluster, "key:");
    await_cleanings(cluster);
    remount(cluster, 3);
    assert!(!serves_old_value(cluster, 3, 2));
}

#[test]
fn a_replica_that_diverges_in_its_compacted_part_gets_the_older_values_back() {
    let cluster = &mut compacted_with_old_value();
    put(cluster, "kept:old");
    cluster.terminate(3);
    put(cluster, "key:lost");
    await_cleanings(cluster);
    cluster.terminate(2);
    cluster.launch(3);
    cluster.await_brokers();
    let at = cluster.node(1).address();
    shell(&format!(
        "klamm leader-election --bootstrap-server {at} --election-type unclean --all-topic-partitions"
    ));
    await_leader(cluster, 3);
    put(cluster, "other:new");
    assert!(serves_old_value(cluster, 2, 3));
}

#[test]
fn a_broker_refuses_a_controller_with_the_same_cluster_id_on_an_empty_disk() {
    let cluster = &mut two_replicas("");
    fill(cluster, "t", 0, 0);
    [3, 2, 1].into_iter().for_each(|id| _ = cluster.terminate(id));
    unmount(cluster, 1);
    cluster.node_mut(1).options.push("--override=klamm.cluster.auto.create=true".to_owned());
    cluster.launch_all(1);
    // The new metadata log has the same epoch. It is shorter than that of broker 2, and longer than that of broker 3.
    for id in [2, 3] {
        cluster.launch(id);
        logged(cluster, id, "refusing to follow the quorum's leader");
        assert!(page(cluster.node(id), "/readyz").contains("lacks this node's committed metadata"));
        cluster.routes().create_topic(&format!("other-{id}"), 100, 1, &[]);
    }
    remount(cluster, 1);
    cluster.launch(1);
    cluster.await_brokers();
    verify(cluster, "t");
}

#[test]
fn a_killed_broker_still_refuses_a_controller_that_lacks_only_the_last_batch() {
    let layout = Layout { roles: vec!["controller"], ..Layout::one(Kind::Klamm) };
    let cluster = &mut Cluster::start(layout.with_extra_nodes(1, Kind::Klamm, "broker"));
    cluster.freeze(1);
    snapshot(cluster, 1);
    cluster.thaw(1);
    cluster.routes().create_topic("last", 1, 1, &[]);
    remount(cluster, 1);
    cluster.launch(1);
    let url = format!("{}/readyz", cluster.node(2).admin_url());
    let refusal = |_: &mut Cluster| {
        integration::http::call("GET", &url, None).ok()?.body.find("lacks this node's committed metadata")
    };
    cluster.until("the refusal", refusal);
    cluster.kill9(2);
    cluster.launch(2);
    cluster.until("the refusal after the restart", refusal);
}

#[test]
fn a_voter_that_founds_a_second_cluster_refuses_clients_until_it_rejoins() {
    let cluster = &mut filled(
        Layout { voters: Voters::Initial, ..layout() }.with("controller.quorum.auto.join.enable", "true"),
    );
    cluster.terminate(1);
    let node = cluster.node(1);
    shell(&format!(
        "rm -r {} && klamm format --standalone --config {}",
        node.data().display(),
        node.properties().display()
    ));
    cluster.launch(1);
    logged(cluster, 1, "refusing clients");
    assert!(page(cluster.node(1), "/readyz").contains("--join"));
    assert_eq!(Routes::new(vec![cluster.node(1).address()]).brokers(), None);
    cluster.terminate(1);
    cluster.join(1, 2);
    cluster.await_brokers();
    verify(cluster, "t");
}

#[test]
fn a_node_joins_through_a_standby_controller() {
    let cluster = &mut Cluster::start(Layout { voters: Voters::Initial, ..layout() });
    let standby = cluster.controller() % 3 + 1;
    let address = cluster.node(standby).controller_address();
    let keys = [
        "--override=process.roles=broker",
        "--override=controller.listener.names=CONTROLLER",
        "--override=node.id=4",
    ];
    let _joined = Klamm::spawn(&[&keys[..], &["--join", &address]].concat());
    cluster.until("four brokers", |cluster| cluster.routes().brokers().filter(|brokers| brokers.len() == 4));
}

#[test]
fn a_single_node_cluster_refuses_clients_if_it_is_told_to_join_another() {
    let (first, cluster) = (
        Klamm::spawn(&[]),
        &mut Cluster::start(Layout { voters: Voters::Founded, ..Layout::one(Kind::Klamm) }),
    );
    cluster.terminate(1);
    cluster.node_mut(1).join = Some(first.bootstrap().to_owned());
    cluster.launch(1);
    assert!(logged(cluster, 1, "refusing clients").contains(first.bootstrap()));
}

#[test]
fn a_second_cluster_is_noticed_although_the_first_has_no_leader() {
    let cluster = &mut filled(Layout { voters: Voters::Initial, ..layout() });
    cluster.terminate_all();
    cluster.reconfigure(&[1], |layout| Layout { voters: Voters::Founded, ..layout }.with("node.id", "7"));
    cluster.wipe(1);
    (1..=2).for_each(|id| cluster.launch(id));
    assert!(logged(cluster, 1, "refusing clients").contains("node.id=ID"));
}

#[test]
fn a_join_with_the_id_of_a_running_broker_leaves_no_directory() {
    let (first, scratch) = (Klamm::spawn(&[]), tempfile::tempdir().expect("a directory"));
    let (at, data) = (first.bootstrap(), scratch.path().join("data"));
    let options =
        "--listen 127.0.0.1:0 --override node.id=1 --override initial.broker.registration.timeout.ms=1";
    let output = shell(&format!("klamm --join {at} --data-dir {} {options}", data.display()));
    assert!(
        output.contains("node.id 1 belongs to a running broker") && !data.join("meta.properties").exists(),
        "{output}"
    );
}

#[test]
fn topics_and_offsets_are_written_while_records_wait_for_a_flush() {
    let faults = Faults::new();
    let environment = faults.with_flush_rate(10_000);
    let cluster = &mut filled(Layout { environment, ..Layout::three(Kind::Klamm, Voters::Fixed) });
    let routes = cluster.routes();
    let commits =
        |_: &mut Cluster| commit(&mut routes.coordinator("g").ok()?, "g", "t", 1).ok()?.then_some(());
    cluster.until("the first commit", commits);
    for (topic, replicas) in [("single", 1), ("replicated", 3)] {
        routes.create_topic(topic, 3, replicas, &[]);
    }
    thread::scope(|scope| {
        for (topic, partition) in
            ["single", "replicated"].into_iter().flat_map(|topic| (0..3).map(move |index| (topic, index)))
        {
            let mut leader =
                cluster.until("a leader", |cluster| cluster.routes().leader(topic, partition).ok());
            let shape =
                Shape { topic: topic.to_owned(), partitions: 3, batch_records: 1, value_bytes: 900_000 };
            // Until a request times out, or more than all memtables hold is sent.
            scope.spawn(move || {
                (0..100).all(|count| {
                    produce(&mut leader, &shape, partition, Identity { producer: 0, count }).is_ok()
                })
            });
        }
    });
    cluster.until("a commit", commits);
    (0..)
        .zip(routes.each_broker())
        .for_each(|(index, node)| node.create_topic(&format!("later-{index}"), 1, 3, &[]));
    (1..=3).for_each(|id| _ = logged(cluster, id, "the disk does not keep up"));
}

#[test]
fn a_controller_with_a_metadata_log_dir_is_formatted_and_found() {
    let scratch = tempfile::tempdir().expect("a directory");
    let root = scratch.path().display();
    let properties = format!(
        "node.id=4\nprocess.roles=controller\nlisteners=C://localhost:9093\ncontroller.listener.names=C\n\
         controller.quorum.bootstrap.servers=localhost:9093\nlog.dirs={root}/data\nmetadata.log.dir={root}/metadata"
    );
    fs::write(scratch.path().join("file"), properties).expect("a file");
    shell(&format!("klamm storage format --ignore-formatted --standalone --config {root}/file"));
    let add = format!(
        "klamm metadata-quorum --bootstrap-controller localhost:0 --command-config {root}/file add-controller --dry-run"
    );
    assert!(shell(&add).contains("controller 4")); // Kafka's own tool reads the directory id there.
    let id = |directory| shell(&format!("grep ^directory.id= {root}/{directory}/meta.properties"));
    assert_eq!(id("metadata"), id("data"));
    let refusal = shell(&format!("klamm recover --data-dir {root}/metadata"));
    assert!(refusal.contains(&format!("its data is in {root}/data")), "{refusal}");
    let key = format!("metadata.log.dir={root}/metadata");
    let _replaced = Klamm::spawn_in(&scratch.path().join("new"), &["--override", &key]).expect("a start");
    assert_eq!(id("metadata"), id("new"));
    let moved =
        shell(&format!("klamm recover --data-dir {root}/other --override metadata.log.dir={root}/new"));
    assert!(moved.contains("the data is in metadata.log.dir"), "{moved}");
}

#[test]
fn a_metadata_log_dir_alone_is_the_data_directory_unless_the_default_one_has_the_data() {
    let scratch = tempfile::tempdir().expect("a directory");
    let root = scratch.path().display();
    let format = |options: &str| {
        shell(&format!("export XDG_DATA_HOME={root}; klamm format --ignore-formatted --standalone {options}"))
    };
    let in_own = format!("--override metadata.log.dir={root}/own");
    assert!(format(&in_own).contains(&format!("formatted {root}/own ")));
    let (file, saved) = (scratch.path().join("own/meta.properties"), scratch.path().join("saved"));
    fs::rename(&file, &saved).and_then(|()| fs::write(&file, "klamm.format=99\nversion=1")).expect("a file");
    assert!(
        !format(&in_own).contains("formatted"),
        "an unreadable directory is not replaced by an empty one"
    );
    fs::rename(saved, file).expect("a file");
    assert!(
        format(&format!("{in_own}2 --data-dir {root}/klamm")).contains(&format!("formatted {root}/klamm "))
    );
    assert!(format(&in_own).contains(&format!("{root}/own is already")));
    assert!(format(&format!("{in_own}2")).contains(&format!("{root}/klamm is already")));
}

#[test]
fn internal_topics_wait_for_a_late_voter() {
    internal_topics_wait(Layout { voters: Voters::Fixed, ..layout() });
}

#[test]
fn internal_topics_wait_for_a_late_broker() {
    let roles = vec!["broker", "broker", "broker", "controller"];
    internal_topics_wait(Layout {
        voters: Voters::Fixed,
        kinds: vec![Kind::Klamm; 4],
        roles,
        voters_at_first: 4,
        ..layout()
    });
}

#[test]
fn the_console_reports_internal_topics_with_too_few_replicas() {
    let mut layout = layout().with("default.replication.factor", "3");
    layout.config.retain(|(key, _)| key != "offsets.topic.replication.factor");
    let cluster = &mut Cluster::start(layout.with("offsets.topic.replication.factor", "1"));
    cluster.until("a coordinator", |cluster| cluster.routes_to([1]).coordinator("g").ok());
    cluster.until("the advice", |cluster| {
        page(cluster.node(1), "/").contains("klamm rebalance --replication-factor 3").then_some(())
    });
}

#[test]
fn a_node_that_joins_is_ready_only_as_a_voter() {
    let first = Klamm::spawn(&[]);
    let _others = [2, 3].map(|_| Klamm::spawn(&["--join", first.bootstrap()]));
    let quorum = shell(&format!("klamm metadata-quorum -b {} describe --replication", first.bootstrap()));
    assert!(quorum.contains("Leader") && !quorum.contains("Observer"), "{quorum}");
}

/// Starts node 3 after the first use of a group.
fn internal_topics_wait(layout: Layout) {
    let early = (1..).take(layout.roles.len()).filter(|id| *id != 3);
    let mut layout = layout.with("klamm.cluster.auto.create", "true").with("default.replication.factor", "3");
    layout.config.retain(|(key, _)| key != "offsets.topic.replication.factor");
    let cluster = &mut Cluster::prepare(layout);
    let find = |cluster: &Cluster| {
        let request = kafka_protocol::messages::FindCoordinatorRequest::default().with_key("g".into());
        cluster.routes_to([1]).ask(|broker| Ok(broker.call(3, &request)?.error_code))
    };
    early.for_each(|id| cluster.launch(id));
    (1..=2).for_each(|id| _ = logged(cluster, id, "klamm ready"));
    assert_eq!(find(cluster), Some(15), "COORDINATOR_NOT_AVAILABLE");
    cluster.launch(3);
    cluster.until("a coordinator", |cluster| find(cluster).filter(|code| *code == 0));
    assert_eq!(
        cluster.routes_to([1]).partitions("__consumer_offsets").expect("metadata")[0].replicas.len(),
        3
    );
}
