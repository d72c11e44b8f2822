//! A real Prometheus scrapes a broker under load. Every expression of the dashboards must return data, and each alert must
//! fire when it should.

mod panels;
mod workload;

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use integration::{Klamm, until};
use serde_json::{Value, json};

const PATIENCE: Duration = Duration::from_secs(120);
/// Shorter than in `grafana/prometheus.yml`, so that rates can be computed soon. Prometheus also limits a scrape to it.
const SCRAPE_INTERVAL: &str = "2s";
const RATE_INTERVAL: &str = "20s";

/// Background process, killed when dropped.
struct Background(Child);

impl Drop for Background {
    fn drop(&mut self) {
        // Fails if the process has already exited.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn grafana() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../grafana")
}

/// Produces to a topic and consumes it in a group until dropped.
struct Load {
    stop: Arc<AtomicBool>,
    _consumer: Background,
    producer: Option<std::thread::JoinHandle<()>>,
}

impl Load {
    fn start(bootstrap: &str, topic: &str) -> Self {
        let kcat = |arguments: &[&str], stdin: Stdio| {
            let mut command = Command::new("kcat");
            command.args(["-b", bootstrap]).args(arguments).stdin(stdin).stdout(Stdio::null());
            Background(command.stderr(Stdio::null()).spawn().expect("kcat starts"))
        };
        let consumer = kcat(&["-G", "readers", "-X", "auto.commit.interval.ms=200", topic], Stdio::null());
        let mut producer = kcat(&["-P", "-t", topic, "-X", "linger.ms=5"], Stdio::piped());
        let mut input = producer.0.stdin.take().expect("its input is a pipe");
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = Arc::clone(&stop);
        let producer = std::thread::spawn(move || {
            let _producer = producer;
            let line = format!("{}\n", "x".repeat(100));
            // The pipe and the producer's queue limit the rate.
            while !stopped.load(Ordering::Relaxed) {
                if input.write_all(line.as_bytes()).is_err() {
                    return;
                }
                std::thread::park_timeout(Duration::from_millis(2));
            }
        });
        Self { stop, _consumer: consumer, producer: Some(producer) }
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        if let Some(producer) = self.producer.take() {
            let _ = producer.join();
        }
    }
}

/// Writes `grafana/prometheus.yml` with these admin URLs as its targets, and with another job name.
fn write_configuration(directory: &Path, urls: &[String], interval: &str) {
    let ours = fs::read_to_string(grafana().join("prometheus.yml")).expect("prometheus.yml");
    let mut text = ours
        .replace("job_name: klamm", "job_name: kafka")
        .replace("interval: 5s", &format!("interval: {interval}"));
    for index in 0..3 {
        let target = urls.get(index).map(|url| format!("{:?}", url.trim_start_matches("http://")));
        text = text.replace(&format!("\"127.0.0.1:{}\"", 9404 + index), &target.unwrap_or_default());
    }
    fs::write(directory.join("prometheus.yml"), text).expect("the directory is ours");
    fs::copy(grafana().join("alerts.yml"), directory.join("alerts.yml")).expect("the directory is ours");
    for arguments in [["check", "config", "prometheus.yml"], ["check", "rules", "alerts.yml"]] {
        let check =
            Command::new("promtool").args(arguments).current_dir(directory).output().expect("promtool runs");
        assert!(check.status.success(), "promtool {arguments:?}: {}", String::from_utf8_lossy(&check.stderr));
    }
}

/// Starts Prometheus on a free port, which is read from its log.
fn start_prometheus(directory: &Path) -> (Background, String) {
    let mut child = Command::new("prometheus")
        .args([
            "--config.file=prometheus.yml",
            "--storage.tsdb.path=data",
            "--web.listen-address=127.0.0.1:0",
        ])
        .current_dir(directory)
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .expect("prometheus starts");
    let log = BufReader::new(child.stderr.take().expect("its log is a pipe"));
    let mut lines = log.lines();
    let address = lines
        .by_ref()
        .map_while(Result::ok)
        .find_map(|line| port_in(&line))
        .expect("prometheus tells its address");
    // The log is read to the end, as a full pipe would block Prometheus.
    std::thread::spawn(move || lines.for_each(drop));
    (Background(child), format!("http://127.0.0.1:{address}"))
}

/// Port in a line of the log. The first such line has the configured port, which is 0.
fn port_in(line: &str) -> Option<u16> {
    let port = line.split("address=127.0.0.1:").nth(1)?.split_whitespace().next()?;
    port.parse().ok().filter(|port| *port != 0)
}

fn get(url: &str) -> Option<Value> {
    let text = ureq::get(url).call().ok()?.body_mut().read_to_string().ok()?;
    serde_json::from_str(&text).ok()
}

fn query(prometheus: &str, expression: &str) -> Option<Value> {
    let url = format!("{prometheus}/api/v1/query");
    let text = ureq::get(url).query("query", expression).call().ok()?.body_mut().read_to_string().ok()?;
    serde_json::from_str(&text).ok()
}

/// All expressions of a dashboard with its variables replaced, each after the title of its panel.
fn expressions(dashboard: &Path) -> Vec<(String, String)> {
    let text = fs::read_to_string(dashboard).expect("a dashboard");
    let dashboard: Value = serde_json::from_str(&text).expect("a dashboard is JSON");
    let mut found = Vec::new();
    for panel in dashboard["panels"].as_array().expect("a dashboard has panels") {
        for target in panel["targets"].as_array().into_iter().flatten() {
            let expression = target["expr"].as_str().expect("a target has an expression");
            let filled = ["$job", "$instance", "$topic"]
                .iter()
                .fold(expression.replace("$__rate_interval", RATE_INTERVAL), |text, name| {
                    text.replace(name, ".*")
                });
            found.push((panel["title"].as_str().expect("a panel has a title").to_owned(), filled));
        }
    }
    found
}

#[test]
#[expect(clippy::print_stdout, reason = "a test tells its counts")]
fn every_expression_of_the_dashboards_returns_data() {
    let klamm = Klamm::spawn(&["--topic", "loaded:3"]);
    let directory = tempfile::tempdir().expect("a temporary directory");
    write_configuration(directory.path(), &[klamm.admin_url().to_owned()], SCRAPE_INTERVAL);
    let (_running, prometheus) = start_prometheus(directory.path());
    let _load = Load::start(klamm.bootstrap(), "loaded");

    let dashboards = fs::read_dir(grafana().join("dashboards")).expect("dashboards");
    let expressions: Vec<_> =
        dashboards.flat_map(|file| expressions(&file.expect("a file").path())).collect();
    assert!(!expressions.is_empty());
    for (_, expression) in &expressions {
        until(&format!("data for {expression}"), PATIENCE, || {
            let answer = query(&prometheus, expression)?;
            (!answer["data"]["result"].as_array()?.is_empty()).then_some(())
        });
    }
    println!("{} expressions return data", expressions.len());

    let rules = until("rules that were evaluated", PATIENCE, || {
        let rules = get(&format!("{prometheus}/api/v1/rules"))?;
        let rules = rules["data"]["groups"][0]["rules"].as_array()?.clone();
        rules.iter().all(|rule| rule["health"] == "ok").then_some(rules)
    });
    for rule in &rules {
        assert_ne!(rule["state"], "firing", "{} fires at a broker that is well", rule["name"]);
    }
    println!("{} rules are loaded, none fires", rules.len());
}

/// For each alert the series that make it fire exactly once, with one value per minute. Some cases add series that must
/// not make it fire.
const FIRES: &[(&str, &[(&str, &str)])] = &[
    ("KlammDown", &[("up{job=\"klamm\",instance=\"a\"}", "0x30")]),
    (
        "KlammDown",
        &[
            ("up{job=\"kafka\",instance=\"a\"}", "1 0x30"),
            ("kafka_log_store_live_bytes{job=\"kafka\",instance=\"a\"}", "1"),
            ("up{job=\"kafka\",instance=\"other\"}", "0x30"),
            ("up{job=\"klamm\",instance=\"b\",optional=\"true\"}", "0x30"),
        ],
    ),
    (
        "KlammDown",
        &[
            ("up{job=\"kafka\",instance=\"new\",pod=\"p\"}", "0x30"),
            ("kafka_log_store_live_bytes{job=\"kafka\",instance=\"old\",pod=\"p\"}", "1"),
        ],
    ),
    (
        "KlammTargetsGone",
        &[
            ("kafka_log_store_live_bytes{job=\"a\"}", "1"),
            ("kafka_log_store_live_bytes{job=\"b\"}", "1x30"),
            ("up{job=\"b\"}", "1x30"),
        ],
    ),
    (
        "KlammNodeProblem",
        &[
            ("klamm_problems{kind=\"stuck_group\"}", "1x30"),
            ("klamm_problems{kind=\"stray_logs\"}", "1x30"),
            ("klamm_problems{kind=\"unclean_election\"}", "1x30"),
        ],
    ),
    (
        "KafkaActiveController",
        &[
            ("kafka_controller_kafkacontroller_activecontrollercount{job=\"c\",namespace=\"a\"}", "0x30"),
            ("kafka_controller_kafkacontroller_activecontrollercount{job=\"c\",namespace=\"b\"}", "1x30"),
            ("kafka_controller_kafkacontroller_activecontrollercount{job=\"b\"}", "0x30"),
            ("kafka_server_raftmetrics_current_state{job=\"b\",current_state=\"observer\"}", "1x30"),
        ],
    ),
    (
        "KafkaActiveController",
        &[
            ("kafka_controller_kafkacontroller_activecontrollercount{job=\"b\"}", "0x30"),
            ("kafka_server_raftmetrics_current_state{job=\"b\",current_state=\"observer\"}", "1x30"),
            ("kafka_server_raftmetrics_current_leader{job=\"b\"}", "-1x30"),
        ],
    ),
    ("KlammSinglePointOfFailure", &[("klamm_problems{kind=\"single_point_of_failure\"}", "1x30")]),
    ("KlammDiskFillsUp", &[("klamm_disk_free_bytes", "100-1x30"), ("klamm_disk_size_bytes", "1000x30")]),
    (
        "KlammNoBackup",
        &[
            ("process_start_time_seconds", "-100000x30"),
            ("kafka_log_store_live_bytes", "1x30"),
            ("kafka_brokers", "3x30"),
        ],
    ),
    (
        "KafkaActiveController",
        &[("kafka_controller_kafkacontroller_activecontrollercount{job=\"klamm\",instance=\"a\"}", "0x30")],
    ),
    (
        "KafkaOfflinePartitions",
        &[("kafka_controller_kafkacontroller_offlinepartitionscount{job=\"klamm\"}", "1x30")],
    ),
    (
        "KafkaUnderReplicatedPartitions",
        &[("kafka_server_replicamanager_underreplicatedpartitions{instance=\"a\"}", "1x30")],
    ),
    (
        "KafkaUnderMinIsrPartitions",
        &[("kafka_server_replicamanager_underminisrpartitioncount{instance=\"a\"}", "1x30")],
    ),
    ("KafkaFencedBroker", &[("kafka_controller_kafkacontroller_fencedbrokercount{job=\"klamm\"}", "1x30")]),
    (
        "KafkaUncleanElection",
        &[("kafka_controller_controllerstats_uncleanleaderelections_total{instance=\"a\"}", "0x25 1x5")],
    ),
    // The election came before the first scrape, and every node reports it.
    (
        "KafkaUncleanElection",
        &[
            ("kafka_controller_controllerstats_uncleanleaderelections_total{instance=\"a\"}", "1x30"),
            ("klamm_problems{instance=\"a\",kind=\"unclean_election\"}", "1x30"),
            ("klamm_problems{instance=\"b\",kind=\"unclean_election\"}", "1x30"),
        ],
    ),
    ("KafkaNoQuorum", &[("kafka_server_raftmetrics_current_leader{instance=\"a\"}", "-1x30")]),
    ("KafkaQuorumUnstable", &[("kafka_server_raftmetrics_current_epoch{instance=\"a\"}", "1+1x30")]),
    ("KafkaFollowerLag", &[("kafka_server_replicafetchermanager_maxlag{instance=\"a\"}", "10001x30")]),
    (
        "KafkaFailedFollowers",
        &[("kafka_server_replicafetchermanager_failedpartitionscount{instance=\"a\"}", "1x30")],
    ),
    (
        "KafkaOfflineLogDirectory",
        &[("kafka_log_logmanager_offlinelogdirectorycount{instance=\"a\"}", "1x30")],
    ),
    (
        "KlammPartitionWithoutLeader",
        &[("kafka_topic_partition_leader{job=\"klamm\",topic=\"t\",partition=\"0\"}", "-1x30")],
    ),
    ("KlammCommittedRecordsTruncated", &[("kafka_log_committed_truncations{instance=\"a\"}", "1x30")]),
    ("KlammStrayLogs", &[("kafka_log_stray_partitions{instance=\"a\"}", "1x30")]),
    ("KlammLostSyncedWrites", &[("kafka_log_store_lost_synced_writes{instance=\"a\"}", "1x30")]),
    ("KlammWriteStalls", &[("kafka_log_store_write_stall_seconds_total{instance=\"a\"}", "0+30x30")]),
    ("KlammWriteStalls", &[("kafka_log_store_write_stalled{instance=\"a\"}", "1x30")]),
    (
        "KlammGarbageNotReclaimed",
        &[
            ("kafka_log_store_garbage_bytes{instance=\"a\"}", "500000000x30"),
            ("kafka_log_store_live_bytes{instance=\"a\"}", "1000000000x30"),
        ],
    ),
    (
        "KafkaConsumerGroupLag",
        &[
            ("kafka_consumergroup_lag{consumergroup=\"g\",topic=\"t\",partition=\"0\"}", "6000x30"),
            ("kafka_consumergroup_lag{consumergroup=\"g\",topic=\"t\",partition=\"1\"}", "6000x30"),
        ],
    ),
    (
        "KlammBusy",
        &[("kafka_network_socketserver_networkprocessoravgidle_percent{instance=\"a\"}", "0.05x30")],
    ),
    (
        "KlammManyFiles",
        &[("process_open_fds{instance=\"a\"}", "90x30"), ("process_max_fds{instance=\"a\"}", "100x30")],
    ),
    (
        "KlammCertificateExpiresSoon",
        &[
            ("klamm_tls_certificate_expiry_timestamp_seconds{instance=\"a\",usage=\"server\"}", "86400x30"),
            (
                "klamm_tls_certificate_not_before_timestamp_seconds{instance=\"a\",usage=\"server\"}",
                "-8000000x30",
            ),
        ],
    ),
    (
        "KlammCertificateExpired",
        &[("klamm_tls_certificate_expiry_timestamp_seconds{instance=\"a\",usage=\"server\"}", "600x30")],
    ),
    ("KlammCertificateReloadFails", &[("klamm_tls_reload_failures_total{instance=\"a\"}", "0+12x30")]),
    (
        "KafkaFailedAuthentications",
        &[
            ("kafka_server_socket_server_metrics_failed_authentication_total{instance=\"a\"}", "0+10x30"),
            ("kafka_server_socket_server_metrics_failed_reauthentication_total{instance=\"a\"}", "0x30"),
        ],
    ),
    (
        "KlammAuthenticationUnavailable",
        &[("klamm_authentication_unavailable_total{instance=\"a\"}", "0+1x30")],
    ),
    (
        "KafkaAuthorizationDenials",
        &[("kafka_server_authorizer_authorization_denied_total{instance=\"a\"}", "0+10x30")],
    ),
    ("KlammTieredStorageFails", &[("klamm_remote_failing_partitions{instance=\"a\"}", "1x30")]),
    ("KlammTieredStorageCheckFails", &[("klamm_remote_probe_failed{instance=\"a\"}", "1x30")]),
    (
        "KlammTieredCopyIsBehind",
        &[("klamm_remote_uncopied_age_seconds{instance=\"a\",topic=\"t\"}", "3000+60x30")],
    ),
    ("KlammBackupIsOld", &[("klamm_backup_first_attempt_timestamp_seconds{instance=\"a\"}", "-100000x30")]),
    ("KlammBackupIsOld", &[("klamm_backup_timestamp_seconds{instance=\"a\"}", "-100000x30")]),
    ("KlammTieredStorageStalls", &[("klamm_remote_stalled_seconds{instance=\"a\"}", "90x30")]),
    (
        "KlammTieredReadsFail",
        &[("kafka_server_brokertopicmetrics_remotefetcherrors_total{instance=\"a\",topic=\"t\"}", "0+9x30")],
    ),
    ("KlammTieredSnapshotIsOld", &[("klamm_remote_snapshot_timestamp_seconds{instance=\"a\"}", "0x30")]),
    ("KlammAclsNotEnforced", &[("kafka_server_authorizer_dry_run{instance=\"a\"}", "1x30")]),
];

/// The shipped alert rules.
pub(crate) fn rules() -> String {
    fs::read_to_string(grafana().join("alerts.yml")).expect("alerts.yml")
}

/// Runs these test groups of `promtool test rules`, which evaluates the rules once per simulated minute.
pub(crate) fn test_rules(groups: &[Value]) -> Result<(), String> {
    let file = tempfile::NamedTempFile::new().expect("a temporary file");
    let test =
        json!({"rule_files": [grafana().join("alerts.yml")], "evaluation_interval": "1m", "tests": groups});
    fs::write(&file, test.to_string()).expect("the file is ours");
    let test =
        Command::new("promtool").args(["test", "rules"]).arg(file.path()).output().expect("promtool runs");
    if test.status.success() {
        Ok(())
    } else {
        Err(String::from_utf8_lossy(&[test.stdout, test.stderr].concat()).into_owned())
    }
}

#[test]
fn every_alert_fires_when_it_should() {
    let rules = rules();
    let alerts: BTreeSet<&str> =
        rules.lines().filter_map(|line| line.trim().strip_prefix("- alert: ")).collect();
    assert_eq!(alerts, FIRES.iter().map(|(alert, _)| *alert).collect(), "each alert has its case");
    let groups = FIRES.iter().map(|(alert, fired)| {
        let series =
            Vec::from_iter(fired.iter().map(|(series, values)| json!({"series": series, "values": values})));
        let count = format!(r#"count(ALERTS{{alertname="{alert}",alertstate="firing"}})"#);
        let test = json!({"expr": count, "eval_time": "28m", "exp_samples": [{"labels": "{}", "value": 1}]});
        json!({"interval": "1m", "input_series": series, "promql_expr_test": [test]})
    });
    test_rules(&Vec::from_iter(groups)).unwrap_or_else(|output| panic!("{output}"));
}
