//! `klamm doctor`: whether clients reach a cluster, and what to change if not.

use std::fs;
use std::net::TcpListener;
use std::process::Command;
use std::thread;
use std::time::Duration;

use integration::cluster::{Cluster, Kind, Layout, Voters};
use integration::ports::free_port;
use integration::{Klamm, binary, http};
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
fn a_dedicated_controller_that_enforces_no_acls_is_named() {
    let enforcing = ["--allow=*: all", "--override=super.users=User:ANONYMOUS"];
    let dry_run = [&enforcing[..], &["--override=klamm.acl.dry.run=true"]].concat();

    for (options, warning) in
        [(Vec::new(), "Controller 1 has no authorizer"), (dry_run, "Controller 1 is in a dry run")]
    {
        let layout = Layout { roles: vec!["controller"], ..Layout::one(Kind::Klamm) };
        let mut cluster = Cluster::prepare(layout.with_extra_nodes(1, Kind::Klamm, "broker"));
        cluster.node_mut(1).options = options.into_iter().map(str::to_owned).collect();
        cluster.node_mut(2).options = enforcing.map(str::to_owned).into();
        cluster.launch_all(2);

        cluster.until(warning, |cluster| {
            let output = Command::new(binary()).args(["doctor", &cluster.node(2).address()]).output().ok()?;
            String::from_utf8_lossy(&output.stdout).contains(warning).then_some(())
        });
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
    assert_eq!(shown.matches("reach every broker").count(), 1, "{shown}");

    let all = cluster.bootstrap();
    cluster.terminate(owner);
    let shown =
        cluster.until("the outage", |_| Some(doctor(&[&all], 1)).filter(|shown| shown.contains("no leader")));
    assert_eq!(shown.matches("no leader").count(), 1, "{shown}");
}

fn await_problem(cluster: &mut Cluster, id: i32, kind: &str, count: u32) {
    let line = format!(r#"klamm_problems{{kind="{kind}",severity="warning"}} {count}"#);
    let url = format!("{}/metrics", cluster.node(id).admin_url());
    cluster.until(&line, |_| {
        // A scrape is too costly for the usual rate of attempts.
        thread::park_timeout(Duration::from_millis(200));
        http::get(&url)?.body.contains(&line).then_some(())
    });
}

#[test]
fn problems_of_hidden_topics_are_reported_without_their_names() {
    const HIDDEN: &str = "Topics or groups that this user may not describe have problems.";
    let layout = Layout::one(Kind::Klamm)
        .with_extra_nodes(1, Kind::Klamm, "broker")
        .with("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .with("allow.everyone.if.no.acl.found", "true");
    let mut cluster = Cluster::start(layout);
    let address = cluster.node(1).address();
    cluster.routes().create_topic("payroll", 1, 1, &[]);
    assert!(!doctor(&[&address], 0).contains(HIDDEN));
    let reserve =
        format!("acls --bootstrap-server {address} --add --allow-principal User:clerk --topic payroll");
    assert!(Command::new(binary()).args(reserve.split(' ')).output().expect("klamm runs").status.success());
    cluster.until(HIDDEN, |_| {
        let shown = doctor(&[&address], 0);
        (shown.contains(HIDDEN) && !shown.contains("payroll")).then_some(())
    });
}

#[test]
fn a_node_whose_former_disk_has_its_vote_reports_that() {
    let mut cluster = Cluster::start(Layout::three(Kind::Klamm, Voters::Initial));
    await_problem(&mut cluster, 3, "not_voter", 0);
    cluster.terminate(3);
    cluster.replace_disk(3);
    cluster.launch(3);
    await_problem(&mut cluster, 3, "not_voter", 1);
    let url = format!("{}/readyz", cluster.node(3).admin_url());
    let ready = |query: &str| http::call("GET", &format!("{url}{query}"), None).expect("a response");
    cluster.until("it to be ready", |_| (ready("").status == 200).then_some(()));
    has(&ready("?include=in-sync").body, &["not ready: this controller does not vote"]);
}

#[test]
fn a_dead_dedicated_controller_is_reported_until_it_returns() {
    let layout = Layout { roles: vec!["controller"; 3], ..Layout::three(Kind::Klamm, Voters::Fixed).quick() };
    let mut cluster = Cluster::start(layout.with_extra_nodes(1, Kind::Klamm, "broker"));
    let standby = cluster.controller() % 3 + 1;
    cluster.kill9(standby);
    await_problem(&mut cluster, 4, "voter_down", 1);
    has(
        &doctor(&[&cluster.node(4).address(), "--strict"], 1),
        &[&format!("Controller {standby} has stopped")],
    );
    cluster.launch(standby);
    await_problem(&mut cluster, 4, "voter_down", 0);
}

#[test]
fn stored_acls_without_an_authorizer_are_reported() {
    let data = TempDir::new().expect("a temporary directory");
    let mut secured = Klamm::spawn_in(data.path(), &["--user", "alice:secret", "--allow", "alice: all"])
        .expect("it starts");
    secured.terminate();
    let open =
        Klamm::spawn_in(data.path(), &["--override=klamm.security.lower=logins,acls"]).expect("it starts");
    has(&doctor(&[open.bootstrap(), "--strict"], 1), &["on node 1: The node has no authorizer"]);
}

#[test]
fn addresses_of_two_clusters_are_a_problem() {
    let (one, other) = (Klamm::spawn(&[]), Klamm::spawn(&[]));
    let shown = doctor(&[&format!("{},{}", one.bootstrap(), other.bootstrap())], 1);
    has(&shown, &["different clusters", one.bootstrap(), other.bootstrap()]);
    assert!(!shown.contains("All is well"), "{shown}");
}

#[test]
fn brokers_register_wrong_addresses_as_in_kafka_and_the_others_report_them() {
    let mut cluster = Cluster::prepare(Layout::one(Kind::Klamm).with_extra_nodes(2, Kind::Klamm, "broker"));
    let (first, closed) = (cluster.node(1).address(), format!("127.0.0.1:{}", free_port()));
    cluster.launch_all(1);
    for (id, address, why) in [(2, &first, "node 1 answers there"), (3, &closed, "")] {
        let advertised = format!("PLAINTEXT://{address}");
        cluster.reconfigure(&[id], |layout| layout.with_node_config(id, "advertised.listeners", &advertised));
        cluster.launch(id);
        await_problem(&mut cluster, 1, "unreachable_broker", 1);
        cluster.terminate(id);
        await_problem(&mut cluster, 1, "unreachable_broker", 0);
        has(&cluster.node(1).log_text(), &[&format!("advertise: {id} at {address} ({why}")]);
    }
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

#[test]
fn a_voter_without_the_controller_role_starts_and_is_not_in_sync() {
    let mut cluster = Cluster::start(Layout::three(Kind::Klamm, Voters::Initial));
    cluster.terminate(3);
    let listeners = format!("listeners=PLAINTEXT://{}", cluster.node(3).address());
    cluster.node_mut(3).options = ["process.roles=broker", &listeners, &format!("advertised.{listeners}")]
        .map(|setting| format!("--override={setting}"))
        .into();
    cluster.launch(3);
    let url = format!("{}/readyz?include=in-sync", cluster.node(3).admin_url());
    cluster.until("the reason", |_| {
        http::call("GET", &url, None).ok()?.body.find("without the controller role")
    });
    await_problem(&mut cluster, 3, "not_voter", 1);
}

#[test]
fn an_unclean_election_is_advised_if_the_last_in_sync_replica_has_lost_its_disk() {
    let layout = Layout { roles: vec!["controller"], ..Layout::one(Kind::Klamm).quick() };
    let mut cluster = Cluster::start(layout.with_extra_nodes(2, Kind::Klamm, "broker"));
    cluster.routes().create_topic("t", 1, 2, &[("min.insync.replicas", "1")]);
    cluster.terminate(2);
    cluster.kill9(3);
    cluster.replace_disk(3);
    cluster.launch(2);
    cluster.launch(3);
    cluster.await_brokers();
    cluster.until("the outage", |cluster| {
        (cluster.routes_to([3]).partitions("t")?.first()?.leader < 0).then_some(())
    });
    await_problem(&mut cluster, 3, "node_down", 0);
    let shown = doctor(&[&cluster.node(3).address()], 1);
    has(&shown, &["original data: 3.", &format!("{} --election-type unclean", cluster.node(3).address())]);
    assert_eq!(shown.matches("no leader").count(), 1, "{shown}");
}

#[test]
fn an_unclean_election_is_reported_after_a_restart_until_it_is_dismissed() {
    let layout = Layout { roles: vec!["controller"], ..Layout::one(Kind::Klamm).quick() };
    let mut cluster = Cluster::start(layout.with_extra_nodes(2, Kind::Klamm, "broker"));
    let config = [("min.insync.replicas", "1"), ("unclean.leader.election.enable", "true")];
    cluster.routes().create_topic("t", 1, 2, &config);
    cluster.terminate(2);
    cluster.terminate(3);
    cluster.launch(2);
    await_problem(&mut cluster, 2, "unclean_election", 1);
    for id in [1, 2] {
        cluster.until("the warning in the log", |cluster| {
            cluster.node(id).log_text().contains("unclean leader election").then_some(())
        });
    }

    cluster.terminate(2);
    cluster.terminate(1);
    cluster.launch_all(3);
    cluster.await_brokers();
    cluster.await_in_sync("t");
    await_problem(&mut cluster, 1, "unclean_election", 1);
    await_problem(&mut cluster, 3, "under_replicated", 0);
    let address = cluster.node(3).address();
    let shown = doctor(&[&address], 0);
    has(&shown, &["Warning: Partitions had an unclean leader election", "acknowledged records: t-0."]);

    let advised = shown.split('`').find_map(|part| part.strip_prefix("klamm configs")).expect("a command");
    let mut dismiss = Command::new(binary());
    dismiss.args(["configs", "--bootstrap-server", &address]).args(advised.split_whitespace());
    let output = dismiss.output().expect("klamm can be started");
    assert!(output.status.success(), "{output:?}");
    await_problem(&mut cluster, 3, "unclean_election", 0);
}
