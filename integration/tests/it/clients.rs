//! Real client libraries against klamm. Each combination of client and scenario is a test with its own broker.
//!
//! `KLAMM_TEST_BOOTSTRAP=HOST:PORT` runs the tests against a running broker, such as an Apache Kafka for comparison.
//! `KLAMM_RESTART_CMD` is the command that restarts it. Without one, leave out those tests with `--skip broker_`.
//! `cluster_reset` always uses klamm, as it needs the lab.

use std::io::Write as _;
use std::net::TcpListener;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::thread;

use integration::{Client, Klamm, SCENARIOS, binary};
use tempfile::TempDir;

/// Way in which the broker is stopped.
#[derive(Clone, Copy)]
enum Stop {
    Terminate,
    Kill,
}

/// Returns a shell command that restarts the broker. It connects to a local port, and ends once the broker serves again.
fn restart_command(broker: Weak<Mutex<Klamm>>, stop: Stop) -> std::io::Result<String> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let port = listener.local_addr()?.port();
    thread::spawn(move || {
        for connection in listener.incoming() {
            let (Ok(mut connection), Some(broker)) = (connection, broker.upgrade()) else { return };
            let mut broker = broker.lock().unwrap_or_else(PoisonError::into_inner);
            match stop {
                Stop::Terminate => {
                    assert!(broker.terminate().success(), "klamm did not end cleanly after SIGTERM")
                }
                Stop::Kill => broker.kill9(),
            }
            broker.restart();
            // Fails if the client has exited, which its test reports.
            let _ = connection.write_all(b"up\n");
        }
    });
    Ok(format!("exec 3<>/dev/tcp/127.0.0.1/{port} && read -r answer <&3 && [ \"$answer\" = up ]"))
}

fn play(folder: &str, scenario: &str, stop: Stop) {
    let client = Client::new(folder);
    client.set_up().unwrap_or_else(|e| panic!("{e}"));
    let outcome = if let Ok(bootstrap) = std::env::var("KLAMM_TEST_BOOTSTRAP") {
        let restart = std::env::var("KLAMM_RESTART_CMD").ok();
        assert!(scenario != "broker-restart" || restart.is_some(), "KLAMM_RESTART_CMD is not set");
        client.run(scenario, &bootstrap, restart.as_deref())
    } else {
        // Members learn of a new assignment by heartbeat. Short intervals keep the tests short.
        let broker = Klamm::spawn(&[
            "--override=group.consumer.min.heartbeat.interval.ms=100",
            "--override=group.consumer.heartbeat.interval.ms=200",
        ]);
        let bootstrap = broker.bootstrap().to_owned();
        let broker = Arc::new(Mutex::new(broker));
        let restart =
            restart_command(Arc::downgrade(&broker), stop).expect("a port on the loopback interface");
        client.run(scenario, &bootstrap, Some(&restart))
    };
    outcome.unwrap_or_else(|problem| panic!("{problem}"));
}

/// The client stays connected while the lab resets its cluster to a snapshot.
fn play_reset(name: &str) {
    let client = Client::new(name);
    client.set_up().unwrap_or_else(|problem| panic!("{problem}"));
    let klamm = Klamm::spawn(&["--lab"]);
    let scratch = TempDir::new().expect("a temporary directory");
    let bootstrap = super::lab_reset::create_cluster(&klamm, name);
    // The directory exists from the second time on.
    let command = format!(
        "mkdir '{}' && event=snapshot || event=reset; exec '{}' lab $event {name} --at {}",
        scratch.path().join(name).display(),
        binary().display(),
        klamm.admin_url().trim_start_matches("http://"),
    );
    client.run("cluster-reset", &bootstrap, Some(&command)).unwrap_or_else(|problem| panic!("{problem}"));
}

/// Declares a test, which is ignored if the first argument is `false`.
macro_rules! test_if {
    (true, $test:item) => {
        #[test]
        $test
    };
    (false, $test:item) => {
        #[test]
        #[ignore = "not implemented for this client"]
        $test
    };
}

/// Scenarios that only some clients have, in the order of the columns of `clients!`.
const OPTIONAL: [&str; 5] = ["idempotent", "consumer-protocol", "share-groups", "transactions", "admin"];

macro_rules! clients {
    ($($module:ident: $folder:literal [$idempotent:tt, $consumer:tt, $share:tt, $transactions:tt, $admin:tt],)*) => {
        const CLIENTS: &[(&str, [bool; 5])] = &[$(($folder, [$idempotent, $consumer, $share, $transactions, $admin])),*];
        $(mod $module {
            use super::{Stop, play, play_reset};

            #[test]
            fn produce_consume() { play($folder, "produce-consume", Stop::Terminate); }
            test_if!($idempotent, fn idempotent() { play($folder, "idempotent", Stop::Terminate); });
            #[test]
            fn group_rebalance() { play($folder, "group-rebalance", Stop::Terminate); }
            test_if!($consumer, fn consumer_protocol() { play($folder, "consumer-protocol", Stop::Terminate); });
            test_if!($share, fn share_groups() { play($folder, "share-groups", Stop::Terminate); });
            test_if!($transactions, fn transactions() { play($folder, "transactions", Stop::Terminate); });
            #[test]
            fn commit_resume() { play($folder, "commit-resume", Stop::Terminate); }
            #[test]
            fn offsets_by_time() { play($folder, "offsets-by-time", Stop::Terminate); }
            test_if!($admin, fn admin() { play($folder, "admin", Stop::Terminate); });
            #[test]
            fn large_message() { play($folder, "large-message", Stop::Terminate); }
            #[test]
            fn unknown_topic() { play($folder, "unknown-topic", Stop::Terminate); }
            #[test]
            fn broker_restart() { play($folder, "broker-restart", Stop::Terminate); }
            #[test]
            fn broker_kill() { play($folder, "broker-restart", Stop::Kill); }
            #[test]
            fn cluster_reset() { play_reset($folder); }
        })*
    };
}

clients! {
    kcat: "kcat" [true, false, false, false, false],
    java: "java" [true, true, true, true, true],
    confluent_kafka_python: "confluent-kafka-python" [true, true, false, true, true],
    kafka_python: "kafka-python" [true, false, false, false, true],
    aiokafka: "aiokafka" [true, false, false, false, true],
    franz_go: "franz-go" [true, true, false, true, true],
    sarama: "sarama" [true, false, false, false, true],
    kafka_go: "kafka-go" [false, false, false, false, true],
    kafkajs: "kafkajs" [true, false, false, false, true],
    platformatic_kafka: "platformatic-kafka" [true, false, false, false, true],
    confluent_kafka_javascript: "confluent-kafka-javascript" [true, false, false, false, true],
    rdkafka_rust: "rdkafka-rust" [true, false, false, false, true],
}

/// A scenario that a client has must not be ignored, or lack a test.
#[test]
fn every_listed_scenario_is_tested() {
    for (name, has) in CLIENTS {
        let mut listed = Client::new(name).scenarios().unwrap_or_else(|e| panic!("{e}"));
        let mut tested = SCENARIOS.to_vec();
        tested
            .retain(|scenario| OPTIONAL.iter().zip(has).all(|(optional, has)| optional != scenario || *has));
        listed.sort_unstable();
        tested.sort_unstable();
        assert_eq!(listed, tested, "{name}");
    }
}

/// Every client folder must have tests, and every tested client a folder.
#[test]
fn every_client_folder_is_tested() {
    let mut known: Vec<_> = CLIENTS.iter().map(|(name, _)| *name).collect();
    known.sort_unstable();
    assert_eq!(Client::names(), known);
}
