//! Commands that succeed, as they do with Apache Kafka, but warn of a likely mistake.

use integration::Klamm;

use super::{printed, run};

/// Checks that each command succeeds, with this text on standard error or with none.
fn check(klamm: &Klamm, cases: &[(&str, Option<&str>)]) {
    for (line, expected) in cases {
        let output = run(klamm.bootstrap(), line, "");
        let stderr = String::from_utf8_lossy(&output.stderr);
        let is_expected = expected.map_or(stderr.is_empty(), |text| stderr.contains(text));
        assert!(output.status.success() && is_expected, "{line}: {output:?}");
    }
}

#[test]
fn a_mistyped_user_gets_a_warning() {
    let klamm = Klamm::spawn(&[
        "--override",
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "--override",
        "super.users=User:ANONYMOUS",
    ]);
    let meant = Some("Did you mean \"alice\"?");
    check(
        &klamm,
        &[
            ("configs --alter --user alice --add-config SCRAM-SHA-256=[password=a]", None),
            ("configs --alter --user alice --add-config SCRAM-SHA-256=[password=b]", None),
            ("configs --alter --user alice --add-config producer_byte_rate=9000", None),
            ("configs --alter --user CN=billing --add-config producer_byte_rate=9000", None),
            ("configs --alter --user alcie --add-config producer_byte_rate=9000", meant),
            ("configs --alter --user User:alice --client c --add-config producer_byte_rate=9000", meant),
            ("configs --describe --entity-type users --entity-name Alice", meant),
            ("acls --add --topic t --allow-principal User:alice --allow-principal User:*", None),
            ("acls --add --topic t --deny-principal User:alcie", meant),
            ("acls --add --topic t --deny-principal user:alice", Some("matches no client")),
            ("acls --add --topic t --deny-principal User:bob;User:alice", Some("not a list")),
            ("acls --add --topic t --deny-principal User:bob,alice", Some("not a list")),
            ("acls --add --topic t --deny-principal User:app-*", Some("not a pattern")),
            ("acls --add --topic t --deny-principal User:CN=billing,O=shop", None),
            (
                "configs --alter --user alice --add-config SCRAM-SHA-512=[password=c]",
                Some("password for SCRAM-SHA-256 is unchanged"),
            ),
            ("configs --alter --user alcie --delete-config producer_byte_rate", None),
            (
                "configs --alter --user alcie --add-config SCRAM-SHA-256=[password=c]",
                Some("the password of \"alice\" is unchanged"),
            ),
        ],
    );
}

#[test]
fn looking_for_a_mistyped_user_causes_no_denial() {
    let klamm = Klamm::spawn(&[
        "--override",
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "--override",
        "allow.everyone.if.no.acl.found=true",
    ]);
    // The first ACL of the cluster leaves the user only this permission on it.
    printed(
        klamm.bootstrap(),
        "acls --add --cluster --operation AlterConfigs --allow-principal User:ANONYMOUS",
        "",
    );
    check(&klamm, &[("configs --alter --user alice --add-config producer_byte_rate=9000", None)]);
    let metrics =
        integration::http::get(&format!("{}/metrics", klamm.admin_url())).expect("the metrics").body;
    let mut denials =
        metrics.lines().filter(|line| line.starts_with("kafka_server_authorizer_authorization_denied_total"));
    assert_eq!(denials.next().and_then(|line| line.rsplit(' ').next()), Some("0"));
}

#[test]
fn a_reset_warns_of_a_missing_group_and_of_skipped_records() {
    let klamm = Klamm::spawn(&["--topic", "orders:1", "--topic", "empty:1"]);
    printed(klamm.bootstrap(), "console-producer --topic orders", "a\n");
    let (missing, skips) = (Some("there is no consumer group \"g\""), Some("orders-0 has records"));
    check(
        &klamm,
        &[
            ("consumer-groups --reset-offsets --group g --all-topics --to-earliest --dry-run", missing),
            (
                "streams-application-reset --application-id g --input-topics orders --dry-run",
                Some("there is no consumer or streams group"),
            ),
            ("consumer-groups --reset-offsets --group g --topic orders --to-earliest --execute", missing),
            ("consumer-groups --reset-offsets --group g --topic orders --to-earliest --execute", None),
            (
                "consumer-groups --reset-offsets --group g --topic empty --to-datetime 2999-01-01T00:00:00.000 --dry-run",
                None,
            ),
            (
                "consumer-groups --reset-offsets --group g --topic orders --to-datetime 2999-01-01T00:00:00.000 --dry-run",
                skips,
            ),
            (
                "streams-application-reset --application-id g --input-topics orders --to-datetime 2999-01-01T00:00:00.000",
                skips,
            ),
            (
                "share-groups --reset-offsets --group s --topic orders --to-earliest --execute",
                Some("there is no share group"),
            ),
            ("share-groups --reset-offsets --group s --topic orders --to-earliest --execute", None),
        ],
    );
}

#[test]
fn an_export_has_only_csv() {
    let klamm = Klamm::spawn(&["--topic", "orders:1"]);
    let line = "consumer-groups --reset-offsets --group g --topic orders --to-datetime 2999-01-01T00:00:00.000 --export";
    assert_eq!(printed(klamm.bootstrap(), line, ""), "orders,0,0\n\n");
}

#[test]
fn a_throttle_without_its_unit_gets_a_warning() {
    let (klamm, scratch) =
        (Klamm::spawn(&["--topic", "orders:1"]), tempfile::tempdir().expect("a directory"));
    super::write_files(scratch.path());
    let (here, meant) = (scratch.path().display(), Some("use --throttle 50M"));
    check(
        &klamm,
        &[
            ("rebalance --dry-run --throttle 50M", None),
            ("rebalance --dry-run --throttle 50", meant),
            (&format!("backup {here}/backups --dry-run --throttle 50"), meant),
            (
                &format!(
                    "reassign-partitions --execute --reassignment-json-file {here}/replicas.json --throttle 50"
                ),
                Some("use --throttle 52428800"),
            ),
        ],
    );
}

#[test]
fn a_name_that_also_matches_other_topics_gets_a_warning() {
    let scratch = tempfile::tempdir().expect("a directory");
    let klamm = Klamm::spawn(&["--topic=shop.orders:1", "--topic=shop-orders:1", "--topic=shop.items:1"]);
    let others = Some("also matches shop-orders. To match only a dot, write 'shop\\.orders'");
    check(
        &klamm,
        &[
            (&format!("dump {} --topic shop.orders", scratch.path().display()), others),
            (
                "topics --alter --partitions 2 --topic shop.items,shop.orders",
                Some("also matches shop-orders."),
            ),
            ("topics --alter --partitions 3 --topic shop.orders,shop-orders", None),
            ("topics --alter --partitions 4 --topic shop.orders,shop-.*", None),
            ("topics --delete --topic shop.items", None),
            ("topics --delete --topic shop.orders", others),
        ],
    );
}

#[test]
fn a_copy_that_outgrows_its_size_limit_gets_warnings() {
    let scratch = tempfile::tempdir().expect("a directory");
    let saved = scratch.path().display();
    let klamm = Klamm::spawn(&[]);
    printed(klamm.bootstrap(), "topics --create --topic orders --config retention.bytes=500000", "");
    let lines = format!("{}\n", "x".repeat(900_000)).repeat(10);
    printed(klamm.bootstrap(), "console-producer --topic orders --compression-codec zstd", &lines);

    let excess = Some("take 9000070 bytes, more than its retention.bytes of 500000");
    check(
        &klamm,
        &[
            (&format!("dump {saved}/first"), excess),
            (&format!("dump {saved}/second"), Some("add compression.type in seed.yaml: orders")),
            ("topics --delete --topic orders", None),
            (&format!("seed {saved}/first/seed.yaml"), excess),
            ("configs --alter --topic orders --add-config retention.bytes=10000000", None),
            (&format!("dump {saved}/third"), None),
        ],
    );
}
