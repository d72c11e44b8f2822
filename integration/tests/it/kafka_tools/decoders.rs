//! Formatters and dumps of internal records, compared with those of Apache Kafka's tools on the same data.

use std::process::Command;

use integration::{Klamm, Tools, binary};

use super::printed;

/// The offset after the last record, and the partition, of an internal topic that has records in one partition.
fn filled(bootstrap: &str, topic: &str) -> (String, String) {
    let ends = printed(bootstrap, &format!("get-offsets --topic {topic}"), "");
    let line = ends.lines().find(|line| !line.ends_with(":0")).expect("a partition with records");
    let mut fields = line.rsplit(':').map(str::to_owned);
    fields.next().zip(fields.next()).expect("topic, partition and offset")
}

/// The events of a verifiable producer, without times and with their members sorted.
fn events(output: &str) -> Vec<serde_json::Value> {
    let event = |line| {
        let mut event: serde_json::Map<_, _> = serde_json::from_str(line).expect("a line of JSON");
        assert!(event.remove("timestamp").is_some());
        event.remove("avg_throughput");
        event.into()
    };
    output.lines().map(event).collect()
}

#[test]
fn internal_records_are_printed_as_by_apache_kafka() {
    let mut klamm = Klamm::spawn(&["--topic", "t:1:retention.ms=100000000"]);
    let bootstrap = &klamm.bootstrap().to_owned();
    let mut apache = Tools::start(bootstrap);
    let produced = printed(
        bootstrap,
        "verifiable-producer --topic t --max-messages 2 --repeating-keys 1 --value-prefix 7",
        "",
    );
    let success = |number| {
        let value = format!("7.{number}");
        serde_json::json!({"name": "producer_send_success", "key": "0", "value": value, "topic": "t", "partition": 0, "offset": number})
    };
    let expected = [
        serde_json::json!({"name": "startup_complete"}),
        success(0),
        success(1),
        serde_json::json!({"name": "shutdown_complete"}),
        serde_json::json!({"name": "tool_data", "sent": 2, "acked": 2, "target_throughput": -1}),
    ];
    assert_eq!(events(&produced), expected);
    printed(bootstrap, "console-consumer --topic t --group g --from-beginning --max-messages 2", "");
    let offsets = filled(bootstrap, "__consumer_offsets");
    printed(bootstrap, "share-groups --reset-offsets --group s --topic t --to-earliest --execute", "");
    let transaction = "--topic t --num-records 1 --record-size 1 --throughput -1 --transactional-id x";
    let _ = apache.run(&format!("kafka-producer-perf-test {transaction}")).success();

    for (topic, (end, partition), formatter, word) in [
        ("__consumer_offsets", offsets.clone(), "OffsetsMessageFormatter", r#""offset":2"#),
        ("__consumer_offsets", offsets, "GroupMetadataMessageFormatter", r#""protocol":"range""#),
        (
            "__transaction_state",
            filled(bootstrap, "__transaction_state"),
            "TransactionLogMessageFormatter",
            r#""topic":"t""#,
        ),
        (
            "__share_group_state",
            filled(bootstrap, "__share_group_state"),
            "group.share.ShareGroupStateMessageFormatter",
            r#""groupId":"s""#,
        ),
    ] {
        let line = format!(
            "kafka-console-consumer --topic {topic} --partition {partition} --offset 0 --max-messages {end} \
             --formatter org.apache.kafka.tools.consumer.{formatter}"
        );
        let own = printed(bootstrap, &line, "");
        assert!(own.contains(word), "{own}");
        assert_eq!(own, apache.run(&line).success().stdout);
    }

    assert!(klamm.terminate().success());
    let directory = tempfile::tempdir().expect("a temporary directory");
    let mut export = Command::new(binary());
    export.arg("--data-dir").arg(klamm.data_dir()).args(["export-metadata", "--to"]).arg(directory.path());
    assert!(export.output().expect("klamm can be started").status.success());
    let file = directory.path().join("00000000000000000000.log");
    for options in [
        "",
        "--deep-iteration",
        "--cluster-metadata-decoder",
        "--cluster-metadata-decoder --skip-record-metadata",
    ] {
        let line = format!("kafka-dump-log --files {} {options}", file.display());
        assert_eq!(printed("", &line, ""), apache.run(&line).success().stdout);
    }
    let refused = super::run("", &format!("dump-log --files {}", klamm.data_dir().display()), "");
    assert!(
        !refused.status.success() && String::from_utf8_lossy(&refused.stderr).contains("export-metadata")
    );
}
