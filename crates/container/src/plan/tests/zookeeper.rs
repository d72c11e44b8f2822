//! Brokers that only ZooKeeper joins.

use super::*;

const BOOTSTRAP: &str = "controller.quorum.bootstrap.servers";
const THREE: &str = "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=3";

/// Variables of the broker `kafkaID`, which has a port of its own.
fn broker(id: u8, more: &str) -> String {
    format!(
        "KAFKA_ZOOKEEPER_CONNECT=zk:2181\nKAFKA_BROKER_ID={id}\nKAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka{id}:700{id}\n{more}"
    )
}

fn card(id: u8, connect: &str, cluster: Option<&str>) -> Option<Card> {
    Some(Card {
        zookeeper: ZooKeeper::parse(connect),
        id: id.to_string(),
        address: Some(format!("kafka{id}:700{id}")),
        cluster: cluster.map(str::to_owned),
    })
}

fn among(others: Vec<(&'static str, u64, Option<Card>)>) -> Container {
    Container { others, ..Container::default() }
}

/// The container after the broker has been ready in cluster `c`.
fn restarted(container: Container, started: &Started) -> Container {
    let (path, content) = started.plan.handover.mark.clone().expect("a mark");
    let properties = format!("{OF_KLAMM}\ncluster.id=c");
    container.file(&path, &content).file("/var/lib/kafka/data/meta.properties", &properties)
}

#[test]
fn a_single_broker_starts_at_once() {
    let container = Container::default();
    let started = container.start(&broker(1, ""));
    assert_eq!((started.key(BOOTSTRAP), container.seconds.get()), ("", 0));
    assert!(started.warnings().ends_with("The entry of this one is 1@kafka1:7001"));
}

#[test]
fn a_later_broker_waits_for_the_first_and_joins_its_cluster() {
    let container = among(vec![("kafka1", 2, None), ("kafka1", 20, card(1, "zk", Some("c")))]);
    let started = container.start(&broker(2, ""));
    assert_eq!((started.key(BOOTSTRAP), started.variable("CLUSTER_ID")), ("kafka1:7001", "c"));
    assert_eq!(
        (started.key("controller.quorum.auto.join.enable"), started.warnings().as_str()),
        ("true", "")
    );
    assert_eq!(container.shown.borrow().last(), Some(&true));

    // It restarts without the others.
    assert_eq!(
        restarted(Container::default(), &started).start(&broker(2, THREE)).key(BOOTSTRAP),
        "kafka1:7001"
    );
}

#[test]
fn a_broker_founds_only_when_its_neighbours_wait_and_it_shows_no_card() {
    let first = among(vec![("kafka2", 1, None), ("kafka2", 4, card(2, "zk", None))]);
    let started = first.start(&broker(1, THREE));
    assert_eq!(started.key(BOOTSTRAP), "kafka2:7002");
    assert_eq!(started.plan.format.expect("a format step"), ["format", "--standalone"]);
    assert_eq!(*first.shown.borrow(), [false; 5]);

    // Another broker may have seen the card, and founded. So this one looks again after it has withdrawn it.
    let second = among(vec![
        ("kafka1", 0, None),
        ("kafka1", 5, card(1, "other", Some("x"))),
        ("kafka3", 6, card(3, "zk", Some("c"))),
    ]);
    assert_eq!(second.start(&broker(2, "")).key(BOOTSTRAP), "kafka3:7003");
}

#[test]
fn the_founder_adds_the_initial_users() {
    let with =
        |name, card| among(vec![(name, 0, card)]).file(scram::FILE, "SCRAM-SHA-256=[name=a,password=b]");
    let founder = with("kafka2", card(2, "zk", None)).start(&broker(1, ""));
    assert_eq!(founder.plan.format.expect("a format step")[1], "--standalone");
    let other = with("kafka1", card(1, "zk", Some("c"))).start(&broker(2, ""));
    assert!(other.plan.format.is_none() && other.warnings().contains("founder"));
}

#[test]
fn a_first_broker_without_its_volume_joins_the_others() {
    let container = among(vec![("kafka3", 0, None), ("kafka3", 9, card(3, "zk:2181/", Some("c")))]);
    assert_eq!(container.start(&broker(1, "")).key(BOOTSTRAP), "kafka3:7003");
}

#[test]
fn a_broker_with_another_zookeeper_is_not_joined() {
    let at = |address: &str| {
        let mut card = card(1, "zk", Some("c"))?;
        card.zookeeper.addresses.push(address.to_owned());
        Some(card)
    };
    for (zookeeper, card, expected) in [
        (None, card(1, "other", Some("c")), ""),
        (None, card(1, "zk:2182", Some("c")), ""),
        (None, card(1, "zk/second", Some("c")), ""),
        (Some("10.1.0.2:2181"), at("10.2.0.2:2181"), ""),
        (Some("10.1.0.2:2181"), at("10.1.0.2:2181"), "kafka1:7001"),
        (None, card(1, "other,zk", Some("c")), "kafka1:7001"),
    ] {
        let container = Container { zookeeper, ..among(vec![("kafka1", 0, card.clone())]) };
        assert_eq!(container.start(&broker(2, "")).key(BOOTSTRAP), expected, "{card:?}");
    }
    assert!(among(vec![("kafka1", 0, at("10.1.0.2:2181"))]).error(&broker(2, "")).contains("also kafka1"));
    let embedded = among(vec![("kafka1", 0, card(1, "localhost", Some("c")))]);
    assert_eq!(embedded.start(&broker(2, "KAFKA_ZOOKEEPER_CONNECT=localhost")).key(BOOTSTRAP), "");
}

#[test]
fn brokers_with_the_same_id_or_with_different_clusters_exit() {
    assert!(among(vec![("kafka1", 0, card(2, "zk", Some("c")))]).error(&broker(2, "")).contains("same id 2"));
    let new = || among(vec![("kafka2", 0, None), ("kafka2", 2, card(2, "zk", Some("new")))]);
    assert!(restarted(new(), &start(&broker(1, ""))).error(&broker(1, "")).contains("different clusters"));
    let two = among(vec![("kafka1", 0, card(1, "zk", Some("a"))), ("kafka2", 0, card(2, "zk", Some("b")))]);
    assert!(two.error(&broker(3, "")).contains("kafka1 and kafka2"));
}

#[test]
fn brokers_that_cannot_join_print_only_their_own_entry() {
    for (container, more, evidence) in [
        (among(vec![("kafka1", 0, None)]), "", "there is also kafka1"),
        (Container::default(), THREE, "offsets.topic.replication.factor is 3"),
        (Container { taken_port: 9404, ..Container::default() }, "", "another one has port 9404"),
    ] {
        let error = container.error(&broker(2, more));
        assert!(error.contains(evidence) && error.contains("is 2@kafka2:7002.\n"), "{error}");
        assert_eq!(error.matches('@').count(), 1);
    }
    let local = Container {
        network_name: "shop-kafka-2",
        ..among(vec![("shop-kafka-1", 0, card(1, "zk", Some("c")))])
    };
    let error = local.error("KAFKA_ZOOKEEPER_CONNECT=zk\nKAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9");
    assert!(error.contains("no lasting address") && error.contains("ID@HOST:9"), "{error}");

    let joined = start(&broker(2, "KAFKA_CONTROLLER_QUORUM_VOTERS=1@kafka1:7001,2@kafka2:7002"));
    assert_eq!(
        (joined.listeners().as_str(), joined.warnings().as_str()),
        ("PLAINTEXT://:7002 as kafka2:7002", "")
    );
}

#[test]
fn a_silent_neighbour_stops_no_broker_that_may_be_single() {
    for (id, neighbour, more) in [
        (1, "kafka2", ""),
        (2, "kafka", ""),
        (2, "kafka1", "KAFKA_ZOOKEEPER_CONNECT=zk2"),
        (1, "kafka0", "KAFKA_ZOOKEEPER_CONNECT=zk/c1"),
    ] {
        assert_eq!(
            among(vec![(neighbour, 0, None)]).start(&broker(id, more)).key(BOOTSTRAP),
            "",
            "{id} {neighbour}"
        );
    }
    let shared = Container { taken_port: 9404, ..Container::default() };
    assert_eq!(shared.start(&broker(1, "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1")).key(BOOTSTRAP), "");
}

#[test]
fn names_that_differ_in_a_number_are_asked() {
    for (network_name, host, id, neighbour, node) in [
        ("", "k2.net", "2", "k1.net", ""),
        ("", "broker02", "102", "broker01", ""),
        ("", "kafka-2", "-1", "kafka", "2"),
        ("", "kafka", "1", "kafka-3", ""),
        ("", "kafka0", "-1", "kafka9", "0"),
        ("shop-kafka3-1", "10.0.0.1", "-1", "shop-kafka1-1", "3"),
    ] {
        let container = Container { network_name, ..among(vec![(neighbour, 0, card(7, "zk", Some("c")))]) };
        let more = format!("KAFKA_BROKER_ID={id}\nKAFKA_ADVERTISED_LISTENERS=PLAINTEXT://{host}:9");
        let started = container.start(&broker(0, &more));
        assert_eq!((started.key(BOOTSTRAP), started.key("node.id")), ("kafka7:7007", node), "{host}");
    }
}
