//! The rules of `--allow` in a cluster: revoking them, introducing them, and the way back from a lockout.

use std::time::Duration;

use integration::wire::Connection;
use integration::{Klamm, until};
use kafka_protocol::messages::IncrementalAlterConfigsRequest;
use kafka_protocol::messages::incremental_alter_configs_request::AlterConfigsResource;
use tempfile::TempDir;

use super::logins::log_in;
use super::tool;

const PATIENCE: Duration = Duration::from_secs(60);
const ADMIN: &str = "--allow=admin: all";
const BOB: &str = "--allow=bob: read payroll, read news";
const DRY_RUN: &str = "--override=klamm.acl.dry.run=true";

/// Directory with the nodes' secrets and data. Every user has the password `secret`.
struct Site(TempDir);

impl Site {
    fn new() -> Self {
        Self(TempDir::new().expect("a temporary directory"))
    }

    fn start(&self, node: &str, more: &[&str]) -> Klamm {
        let home = self.0.path();
        let secrets = format!("--secrets-dir={}", home.join("secrets").display());
        let common =
            ["--user=admin:secret", "--user=bob:secret", "--topic=news", "--topic=payroll", &secrets];
        let arguments = [&common[..], more].concat();
        Klamm::spawn_in(&home.join(node), &arguments).unwrap_or_else(|exit| panic!("{}", exit.stderr))
    }

    fn join(&self, node: &str, first: &Klamm, more: &[&str]) -> Klamm {
        self.start(node, &[&["--join", first.bootstrap(), "--override=process.roles=broker"], more].concat())
    }
}

fn run(broker: &Klamm, user: &str, line: &str) -> Result<String, String> {
    let properties = format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config=\
         org.apache.kafka.common.security.plain.PlainLoginModule required username=\"{user}\" password=\"secret\";"
    );
    let (code, text) = tool(line, broker.bootstrap(), &properties, "");
    if code == Some(0) { Ok(text) } else { Err(text) }
}

fn topics(broker: &Klamm, user: &str) -> String {
    let list = run(broker, user, "topics --list").expect("the topics");
    list.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn expect_warning(broker: &Klamm, parts: &[&str]) {
    let is_it = |line: &str| line.contains("WARN") && parts.iter().all(|part| line.contains(part));
    until(&format!("a warning with {parts:?}"), PATIENCE, || {
        broker.stderr().lines().any(is_it).then_some(())
    });
}

#[test]
fn a_revoked_acl_stays_revoked_after_a_restart_a_join_and_a_restore() {
    let site = Site::new();
    let mut first = site.start("1", &[ADMIN, BOB]);
    let revoke = "acls --remove --force --allow-principal User:bob --topic payroll --operation Read";
    run(&first, "admin", revoke).expect("a revocation");
    let backup = site.0.path().join("backup");
    run(&first, "admin", &format!("backup {}", backup.display())).expect("a backup");

    first.terminate();
    first.restart();
    let second = site.join("2", &first, &[ADMIN, BOB]);

    let mut restore = std::process::Command::new(integration::binary());
    restore.arg("restore").arg(&backup).arg("--data-dir").arg(site.0.path().join("restored"));
    let output = restore.output().expect("klamm can be started");
    assert!(output.status.success(), "{output:?}");
    let restored = site.start("restored", &[ADMIN, BOB]);

    for node in [&first, &second, &restored] {
        assert_eq!(topics(node, "bob"), "news");
        expect_warning(node, &["kafka-acls has removed it", "payroll"]);
    }
}

#[test]
fn a_controller_without_an_authorizer_stores_the_rules_of_the_first_restarted_node() {
    let site = Site::new();
    let first = site.start("1", &[]);
    site.join("2", &first, &[]).terminate();

    let rules = [ADMIN, "--user=eve:secret", "--allow=eve: read news"];
    let mut second = site.join("2", &first, &[&rules[..], &[DRY_RUN]].concat());
    assert_eq!(topics(&second, "eve"), "news payroll");
    second.terminate();

    let second = site.join("2", &first, &rules);
    assert_eq!(topics(&second, "eve"), "news");
}

#[test]
fn a_locked_out_administrator_gets_back_in_through_a_new_rule_on_any_node() {
    let site = Site::new();
    let first = site.start("1", &[ADMIN]);
    site.join("2", &first, &[ADMIN]).terminate();
    let rule = "--allow-principal User:admin --operation All --cluster";
    run(&first, "admin", &format!("acls --remove --force {rule}")).expect("a lockout");
    run(&first, "admin", "acls --list").expect_err("a denial");

    let mut second = site.join("2", &first, &[ADMIN, "--user=rescue:secret", "--allow=rescue: all"]);
    run(&second, "rescue", &format!("acls --add {rule}")).expect("a repair");
    second.terminate();

    let second = site.join("2", &first, &[ADMIN]);
    let acls = run(&second, "admin", "acls --list").expect("the ACLs");
    assert!(!acls.contains("rescue"), "{acls}");
    run(&second, "rescue", "topics --list").expect_err("a failed login");
}

#[test]
fn a_super_user_removes_an_acl_that_denies_everybody() {
    let site = Site::new();
    let mut broker = site.start("1", &[ADMIN]);
    let rule = "--deny-principal User:* --operation All --cluster";
    run(&broker, "admin", &format!("acls --add {rule}")).expect("a lockout");
    run(&broker, "admin", "acls --list").expect_err("a denial");
    broker.terminate();

    let mut broker = site.start("1", &[ADMIN, "--override=super.users=User:admin"]);
    run(&broker, "admin", &format!("acls --remove --force {rule}")).expect("a repair");
    broker.terminate();
    run(&site.start("1", &[ADMIN]), "admin", "acls --list").expect("the ACLs");
}

#[test]
fn a_client_declares_nothing_without_the_permissions_of_a_node() {
    const TAG: i32 = 0x6b64;
    const BROKER: i8 = 4;
    const INVALID_REQUEST: i16 = 42;
    const CLUSTER_AUTHORIZATION_FAILED: i16 = 31;
    let request = IncrementalAlterConfigsRequest::default()
        .with_resources(vec![AlterConfigsResource::default().with_resource_type(BROKER)])
        .with_unknown_tagged_field(TAG, "{}".into());

    for (options, code) in [
        (&[][..], CLUSTER_AUTHORIZATION_FAILED),
        (&[ADMIN, DRY_RUN], CLUSTER_AUTHORIZATION_FAILED),
        (&["--allow=bob: alter cluster, alter-configs cluster"], CLUSTER_AUTHORIZATION_FAILED),
        (&["--allow=bob: cluster-action cluster, alter-configs cluster"], CLUSTER_AUTHORIZATION_FAILED),
        // The declaration is read only after the checks.
        (&["--allow=bob: all"], INVALID_REQUEST),
        (&["--override=super.users=User:bob"], INVALID_REQUEST),
    ] {
        let site = Site::new();
        let broker = site.start("1", options);
        let mut bob = Connection::open(broker.bootstrap()).expect("a connection");
        assert_eq!(log_in(&mut bob, "bob", "secret").expect("a login"), 0);
        assert_eq!(bob.call(1, &request).expect("a response").responses[0].error_code, code, "{options:?}");
    }
}
