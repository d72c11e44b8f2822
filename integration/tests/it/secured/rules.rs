//! The rules of `--allow` in a cluster: revoking them, introducing them, and the way back from a lockout.

use std::time::Duration;

use bytes::Bytes;
use integration::cluster::{Cluster, Kind, Layout};
use integration::wire::Connection;
use integration::{Klamm, until};
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::incremental_alter_configs_request::AlterConfigsResource;
use kafka_protocol::messages::{
    CreateDelegationTokenRequest, CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest,
    DescribeAclsRequest, IncrementalAlterConfigsRequest, MetadataRequest, TopicName,
};
use tempfile::TempDir;

use super::logins::log_in;
use super::tool;

const PATIENCE: Duration = Duration::from_secs(60);
const CLUSTER_AUTHORIZATION_FAILED: i16 = 31;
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
fn a_broker_applies_its_acls_to_what_it_forwards_to_a_controller_that_enforces_none() {
    const TOKENS: &str = "--override=delegation.token.secret.key=key";
    let rules = [ADMIN, TOKENS, "--allow=bob: create own-*, alter own-*, delete own-*, read payroll"];
    for controller in [&[TOKENS][..], &[TOKENS, ADMIN, DRY_RUN]] {
        let site = Site::new();
        let first = site.start("1", controller);
        site.join("2", &first, controller).terminate();
        let second = site.join("2", &first, &rules);

        for line in [
            "topics --create --topic other",
            "topics --alter --topic payroll --partitions 2",
            "topics --delete --topic payroll",
            "configs --alter --user admin --add-config SCRAM-SHA-512=[password=changed]",
            "configs --alter --user admin --add-config producer_byte_rate=1",
            "acls --add --allow-principal User:bob --operation All --cluster",
            "metadata-quorum describe --status",
        ] {
            let denial = run(&second, "bob", line).expect_err(line);
            assert!(denial.to_lowercase().contains("authoriz"), "{line}: {denial}");
        }

        let mut bob = Connection::open(second.bootstrap()).expect("a connection");
        assert_eq!(log_in(&mut bob, "bob", "secret").expect("a login"), 0);
        expect_partial_results(&mut bob);
        assert_eq!(topics(&first, "admin"), "news payroll");
        run(&second, "admin", "topics --delete --topic news").expect("a deletion");
    }
}

#[test]
fn a_broker_forwards_the_requests_of_a_super_user_of_the_controller() {
    const EVE: &str = "--user=eve:secret";
    const AUTHORIZER_TAG: i32 = 27_514;
    let site = Site::new();
    let rules = [ADMIN, EVE, "--allow=eve: describe cluster"];
    let first = site.start("1", &[&rules[..], &["--override=super.users=User:bob"]].concat());
    let second = site.join("2", &first, &rules);

    let grant = "acls --add --allow-principal User:carol --operation Read --topic news";
    until("bob's first request", PATIENCE, || run(&second, "bob", "metadata-quorum describe --status").ok());
    run(&second, "bob", "topics --create --topic other").expect("a creation");
    run(&second, "eve", "topics --create --topic third").expect_err("a denial");
    run(&second, "eve", grant).expect_err("a denial");

    for (user, is_told) in [("admin", true), ("eve", false)] {
        let mut connection = Connection::open(first.bootstrap()).expect("a connection");
        assert_eq!(log_in(&mut connection, user, "secret").expect("a login"), 0);
        let request = DescribeAclsRequest::default().with_unknown_tagged_field(AUTHORIZER_TAG, Bytes::new());
        let response = connection.call(3, &request).expect("a response");
        assert_eq!(
            (response.error_code, response.unknown_tagged_fields.contains_key(&AUTHORIZER_TAG)),
            (0, is_told)
        );
    }
}

/// Sends requests of which bob's rules allow a part.
fn expect_partial_results(bob: &mut Connection) {
    const DENIED: i16 = 29;
    const INVALID_REQUEST: i16 = 42;
    const TOKEN_DENIED: i16 = 65;
    const TOPIC: i8 = 2;
    let names = ["own-1", "payroll"].map(|name| TopicName(name.into()));

    let new = CreatableTopic::default().with_num_partitions(1).with_replication_factor(1);
    let topics = names.clone().map(|name| new.clone().with_name(name));
    let created =
        bob.call(7, &CreateTopicsRequest::default().with_topics(topics.into())).expect("a response");
    assert_eq!(created.topics.iter().map(|topic| topic.error_code).collect::<Vec<_>>(), [0, DENIED]);
    assert_eq!(created.topics[0].topic_config_error_code, DENIED);

    let grown = CreatePartitionsTopic::default().with_count(2).with_assignments(None);
    let topics = names.clone().map(|name| grown.clone().with_name(name));
    let grown =
        bob.call(3, &CreatePartitionsRequest::default().with_topics(topics.into())).expect("a response");
    assert_eq!(grown.results.iter().map(|topic| topic.error_code).collect::<Vec<_>>(), [0, DENIED]);

    let resource =
        AlterConfigsResource::default().with_resource_type(TOPIC).with_resource_name("payroll".into());
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    assert_eq!(bob.call(1, &request).expect("a response").responses[0].error_code, DENIED);

    let listed = bob.call(12, &MetadataRequest::default().with_topics(None)).expect("a response");
    let payroll = listed.topics.iter().find(|topic| topic.name.as_ref() == Some(&names[1])).expect("a topic");
    let by_id = DeleteTopicState::default().with_name(None).with_topic_id(payroll.topic_id);
    let deleted = bob.call(6, &DeleteTopicsRequest::default().with_topics(vec![by_id])).expect("a response");
    assert_eq!((deleted.responses[0].error_code, &deleted.responses[0].name), (DENIED, &payroll.name));

    let deleted =
        bob.call(5, &DeleteTopicsRequest::default().with_topic_names(names.into())).expect("a response");
    assert_eq!(deleted.responses.iter().map(|topic| topic.error_code).collect::<Vec<_>>(), [0, DENIED]);

    let twice = DeleteTopicsRequest::default().with_topic_names(vec![TopicName("payroll".into()); 2]);
    let deleted = bob.call(5, &twice).expect("a response");
    assert_eq!(deleted.responses.iter().map(|topic| topic.error_code).collect::<Vec<_>>(), [INVALID_REQUEST]);

    // The controller answers before this broker knows the id.
    for number in 0..20 {
        let topic = new.clone().with_name(TopicName(format!("own-new-{number}").into()));
        let created =
            bob.call(7, &CreateTopicsRequest::default().with_topics(vec![topic])).expect("a response");
        let by_id = DeleteTopicState::default().with_name(None).with_topic_id(created.topics[0].topic_id);
        let deleted =
            bob.call(6, &DeleteTopicsRequest::default().with_topics(vec![by_id])).expect("a response");
        assert_eq!(deleted.responses[0].error_code, 0);
    }

    for (owner, code) in [("bob", 0), ("admin", TOKEN_DENIED)] {
        let request = CreateDelegationTokenRequest::default()
            .with_owner_principal_type(Some("User".into()))
            .with_owner_principal_name(Some(owner.into()));
        assert_eq!(bob.call(3, &request).expect("a response").error_code, code, "{owner}");
    }
}

#[test]
fn the_seed_of_a_start_undoes_no_revocation() {
    let site = Site::new();
    let file = site.0.path().join("seed.yaml");
    let contents = "users: { carol: secret }\nacls: ['bob: read payroll, read news']\n";
    std::fs::write(&file, contents).expect("a seed file");
    let seed = format!("--seed={}", file.display());
    let mut first = site.start("1", &[ADMIN, &seed]);
    assert_eq!(topics(&first, "bob"), "news payroll");
    assert_eq!(topics(&first, "carol"), "");

    let revoke = "acls --remove --force --allow-principal User:bob --topic payroll --operation Read";
    run(&first, "admin", revoke).expect("a revocation");
    run(&first, "admin", "configs --alter --user carol --delete-config SCRAM-SHA-512").expect("a removal");
    first.terminate();
    first.restart();
    let second = site.join("2", &first, &[ADMIN, &seed]);

    for node in [&first, &second] {
        assert_eq!(topics(node, "bob"), "news");
        run(node, "carol", "topics --list").expect_err("a failed login");
        expect_warning(node, &["skipped ACLs of --seed", "payroll"]);
        expect_warning(node, &["skipped users of --seed", "carol"]);
    }

    run(&first, "admin", &format!("seed {}", file.display())).expect("a seed");
    assert_eq!(topics(&first, "bob"), "news payroll");
    assert_eq!(topics(&first, "carol"), "");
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

fn malformed_declaration() -> IncrementalAlterConfigsRequest {
    const TAG: i32 = 0x6b64;
    const BROKER: i8 = 4;
    IncrementalAlterConfigsRequest::default()
        .with_resources(vec![AlterConfigsResource::default().with_resource_type(BROKER)])
        .with_unknown_tagged_field(TAG, "{}".into())
}

#[test]
fn an_anonymous_client_declares_nothing_on_a_listener_for_clients() {
    let cluster = Cluster::start(Layout::one(Kind::Klamm));
    let mut client = Connection::open(&cluster.node(1).address()).expect("a connection");
    let response = client.call(1, &malformed_declaration()).expect("a response");
    assert_eq!(response.responses[0].error_code, CLUSTER_AUTHORIZATION_FAILED);
}

#[test]
fn a_client_declares_nothing_without_the_permissions_of_a_node() {
    const INVALID_REQUEST: i16 = 42;
    let request = malformed_declaration();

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
