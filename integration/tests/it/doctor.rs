//! `klamm doctor`: whether clients reach a cluster, and what to change if not.

use std::fs;
use std::net::TcpListener;
use std::process::Command;
use std::thread;

use integration::cluster::{Cluster, Kind, Layout, Voters};
use integration::{Klamm, binary};
use tempfile::TempDir;

/// Runs `klamm doctor`, which has to exit with this code, and returns its output.
fn doctor(arguments: &[&str], code: i32) -> String {
    // Settings of a broker, and thus the environment, are not needed.
    let mut command = Command::new(binary());
    let output = command.env_clear().arg("doctor").args(arguments).output().expect("klamm can be started");
    let shown = String::from_utf8_lossy(&output.stdout).into_owned();
    assert_eq!(output.status.code(), Some(code), "{shown}{}", String::from_utf8_lossy(&output.stderr));
    shown
}

fn has(shown: &str, texts: &[&str]) {
    for text in texts {
        assert!(shown.contains(text), "no «{text}» in:\n{shown}");
    }
}

#[test]
fn advertised_addresses_are_followed() {
    let good = Klamm::spawn(&[]);
    has(&doctor(&[good.bootstrap()], 0), &["All is well"]);
    for (advertised, fault) in [
        (good.bootstrap(), "another cluster answers there"),
        // No name, so that no server is asked for it.
        ("no..such:9092", "the host name is unknown here"),
    ] {
        let lost = Klamm::spawn(&["--advertise", advertised]);
        let own = lost.bootstrap();
        let shown = doctor(&[own], 1);
        has(&shown, &[&format!("Broker 1 sends clients to {advertised}, but {fault}.")]);
        has(&shown, &[&format!("--advertise {own}"), &format!("advertised.listeners=PLAINTEXT://{own} ")]);
    }
}

#[test]
fn a_single_point_of_failure_is_a_warning_only_in_a_cluster() {
    let single = Klamm::spawn(&["--topic", "orders"]);
    has(&doctor(&[single.bootstrap(), "--strict"], 0), &["All is well"]);

    let mut cluster = Cluster::start(Layout::three(Kind::Klamm, Voters::Fixed));
    cluster.routes().create_topic("safe", 1, 3, &[]);
    cluster.routes().create_topic("orders", 1, 1, &[]);
    let owner = cluster.until("the topic on every node", |cluster| {
        let leaders = cluster
            .routes()
            .each_broker()
            .into_iter()
            .map(|one| Some(one.partitions("orders")?.first()?.leader));
        leaders.collect::<Option<Vec<_>>>()?.pop()
    });
    let shown = doctor(&[&cluster.bootstrap()], 0);
    has(&shown, &[&format!("Warning: Losing node {owner} would lose records of orders.")]);
    assert!(shown.matches("Losing").count() == 1 && !shown.contains("All is well"), "{shown}");
    doctor(&[&cluster.bootstrap(), "--strict"], 1);
}

#[test]
fn a_port_without_a_broker_is_named() {
    let closing = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = closing.local_addr().expect("a bound socket").to_string();
    thread::spawn(move || closing.incoming().for_each(drop));
    has(&doctor(&[&address], 1), &[&address, "it closes connections without a response"]);
}

#[test]
fn clients_are_told_how_to_log_in() {
    let broker = Klamm::spawn(&["--user", "alice:secret"]);
    let shown = doctor(&[broker.bootstrap()], 1);
    has(
        &shown,
        &[
            "it requires authentication",
            "security.protocol=SASL_PLAINTEXT",
            "SCRAM-SHA-256",
            "--command-config",
        ],
    );
    let scratch = TempDir::new().expect("a temporary directory");
    let file = scratch.path().join("client.properties");
    let module = "org.apache.kafka.common.security.plain.PlainLoginModule";
    let login = format!("{module} required username=\"alice\" password=\"secret\";");
    let text = format!("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={login}\n");
    fs::write(&file, text).expect("the directory is ours");
    let file = file.display().to_string();
    has(&doctor(&[broker.bootstrap(), "--command-config", &file], 0), &["All is well"]);
}
