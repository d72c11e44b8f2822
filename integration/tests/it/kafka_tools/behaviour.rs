//! Failover, exit paths and options of the built-in tools.

use std::fs::{self, File};
use std::io::Write as _;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use integration::cluster::{Cluster, Kind, Layout, Voters};
use integration::{Klamm, binary, until};

use super::{printed, run};

const PATIENCE: Duration = Duration::from_secs(90);

fn spawn(bootstrap: &str, line: &str, stdout: impl Into<Stdio>) -> Child {
    let mut command = Command::new(binary());
    command.args(line.split_whitespace()).args(["--bootstrap-server", bootstrap]);
    command.stdin(Stdio::piped()).stdout(stdout).spawn().expect("klamm can be started")
}

fn feed(child: &mut Child, text: &str) {
    child.stdin.as_mut().expect("a pipe").write_all(text.as_bytes()).expect("the tool reads");
}

fn signal(child: &Child, name: &str) {
    assert!(integration::signal(name, child.id()));
}

/// The end offsets of the partitions of a topic.
fn ends(bootstrap: &str, topic: &str) -> Vec<u32> {
    let output = run(bootstrap, &format!("get-offsets --topic {topic}"), "");
    String::from_utf8_lossy(&output.stdout)
        .lines()
        .filter_map(|line| line.rsplit(':').next()?.parse().ok())
        .collect()
}

/// The standard error of a command that has to fail.
fn error(bootstrap: &str, line: &str, input: &str) -> String {
    let output = run(bootstrap, line, input);
    assert_eq!(output.status.code(), Some(1), "{line}: {output:?}");
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

#[test]
fn console_tools_outlive_their_bootstrap_server() {
    let mut cluster = Cluster::start(Layout::three(Kind::under_test(), Voters::Initial).quick());
    cluster.routes().create_topic("t", 3, 3, &[]);
    cluster.await_in_sync("t");
    // The node that fails is also the coordinator, whose failover must not reset the consumer's positions.
    let first = cluster.until("a coordinator", |cluster| cluster.routes().coordinator_address("g", 0).ok());
    let failing = (1..=3).find(|id| cluster.node(*id).address() == first).expect("a node of the cluster");
    cluster.await_in_sync("__consumer_offsets");
    let read = cluster.scratch().join("read");
    let output = File::create(&read).expect("a file can be created");
    let properties =
        "--command-property enable.auto.commit=false --command-property heartbeat.interval.ms=100";
    let line = format!("console-consumer --topic t --from-beginning --group g {properties}");
    let mut consumer = spawn(&first, &line, output);
    let mut producer = spawn(
        &first,
        "console-producer --topic t --timeout 0 --reader-property parse.key=true",
        Stdio::null(),
    );
    for round in ["before", "after"] {
        let lines: Vec<_> = (0..30).map(|key| format!("{key}\t{round}-{key}\n")).collect();
        feed(&mut producer, &lines.concat());
        until(&format!("the records {round} the failure"), PATIENCE, || {
            let text = fs::read_to_string(&read).ok()?;
            (0..30).all(|key| text.contains(&format!("{round}-{key}\n"))).then_some(())
        });
        if round == "before" {
            cluster.kill9(failing);
        }
    }
    signal(&consumer, "TERM");
    assert!(producer.wait().expect("the producer ends").success());
    assert!(consumer.wait().expect("the consumer ends").success());
    assert_eq!(ends(&cluster.bootstrap(), "t").iter().sum::<u32>(), 60);
    assert_eq!(fs::read_to_string(&read).expect("the output can be read").lines().count(), 60);
}

#[test]
fn the_producer_writes_what_it_has_read_on_every_exit() {
    let klamm = Klamm::spawn(&["--topic", "bad:1", "--topic", "large:1"]);
    let bootstrap = klamm.bootstrap();
    let line = "console-producer --topic bad --timeout 600000 --reader-property parse.key=true";
    assert!(error(bootstrap, line, "a\t1\nb\t2\n\nc\t3\n").contains("line number 3"));
    assert_eq!(ends(bootstrap, "bad"), [2]);

    let line = "console-producer --topic large --command-property max.request.size=200";
    let output = run(bootstrap, line, &format!("a\n{}\nb", "x".repeat(300)));
    assert!(String::from_utf8_lossy(&output.stderr).contains("value: 300 bytes"), "{output:?}");
    assert_eq!(ends(bootstrap, "large"), [2]);

    for (name, code) in [("INT", 130), ("TERM", 143)] {
        let mut producer =
            spawn(bootstrap, &format!("console-producer --topic {name} --timeout 600000"), Stdio::null());
        feed(&mut producer, "a\nb\n");
        // The first record creates the topic, and then lingers.
        until("the lines to be read", PATIENCE, || (ends(bootstrap, name) == [0]).then_some(()));
        let _open = producer.stdin.take();
        signal(&producer, name);
        assert_eq!(producer.wait().expect("the producer ends").code(), Some(code));
        assert_eq!(ends(bootstrap, name), [2]);
    }
}

/// The records of a topic with one partition, as the console consumer prints them with these options.
fn stored(bootstrap: &str, topic: &str, options: &str) -> String {
    let count = ends(bootstrap, topic)[0];
    let line = format!("console-consumer --topic {topic} --partition 0 --offset 0 --max-messages {count}");
    printed(bootstrap, &format!("{line} {options}"), "")
}

fn fault(klamm: &Klamm, rule: &str) {
    let output = Command::new(binary())
        .args(["lab", "fault", "main", rule])
        .env("KLAMM_LAB", klamm.admin_url())
        .output();
    let output = output.expect("klamm can be started");
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn a_retry_neither_loses_nor_repeats_records() {
    let klamm = Klamm::spawn(&["--lab"]);
    let input: String = (0..20).map(|number| format!("{number}\n")).collect();
    for (topic, rule) in [
        ("stored", "skip=1 after error=REQUEST_TIMED_OUT"),
        ("first", "error=NOT_ENOUGH_REPLICAS"),
        ("forgotten", "skip=19 error=OUT_OF_ORDER_SEQUENCE_NUMBER"),
    ] {
        printed(klamm.bootstrap(), &format!("topics --create --topic {topic} --partitions 1"), "");
        fault(&klamm, &format!("Produce topic={topic} {rule}"));
        let line = format!("console-producer --topic {topic} --batch-size 0 --request-timeout-ms 60000");
        printed(klamm.bootstrap(), &line, &input);
        assert_eq!(stored(klamm.bootstrap(), topic, ""), input, "{rule}");
    }
}

#[test]
fn a_rejected_batch_does_not_duplicate_the_retry_before_it() {
    let klamm = Klamm::spawn(&["--lab", "--topic", "t:1:max.message.bytes=200"]);
    fault(&klamm, "Produce skip=1 after error=REQUEST_TIMED_OUT");
    let input = format!("a\nb\n{}\nc\nd\n", "x".repeat(300));
    let line =
        "console-producer --topic t --batch-size 0 --request-timeout-ms 60000 --message-send-max-retries 1";
    printed(klamm.bootstrap(), line, &input);
    assert_eq!(stored(klamm.bootstrap(), "t", ""), "a\nb\nc\nd\n");
}

#[test]
fn a_rejected_retry_does_not_duplicate_the_batches_behind_it() {
    let rejections: [&[&str]; 2] = [
        &["Metadata topic=t skip=2 error=TOPIC_AUTHORIZATION_FAILED"],
        &["Produce skip=1 error=TOPIC_AUTHORIZATION_FAILED", "Produce skip=1 error=NOT_LEADER_OR_FOLLOWER"],
    ];
    for rules in rejections {
        let klamm = Klamm::spawn(&["--lab", "--topic", "t:1"]);
        fault(&klamm, "Produce skip=1 times=2 after error=REQUEST_TIMED_OUT");
        for rule in rules {
            fault(&klamm, rule);
        }
        // All three lines are queued before the first response.
        let line = "console-producer --topic t --batch-size 0 --request-timeout-ms 60000";
        printed(klamm.bootstrap(), line, "a\nb\nc\n");
        assert_eq!(stored(klamm.bootstrap(), "t", ""), "a\nb\nc\n", "{rules:?}");
    }
}

#[test]
fn the_producer_continues_after_batches_that_it_gave_up() {
    let klamm = Klamm::spawn(&["--lab", "--topic", "t:1"]);
    fault(&klamm, "Produce skip=1 error=NOT_ENOUGH_REPLICAS");
    fault(&klamm, "Produce skip=1 error=TOPIC_AUTHORIZATION_FAILED");
    fault(&klamm, "Produce skip=2 error=TOPIC_AUTHORIZATION_FAILED");
    let line = "console-producer --topic t --batch-size 0 --request-timeout-ms 60000 \
                --command-property max.in.flight.requests.per.connection=1";
    printed(klamm.bootstrap(), line, "a\nlost\nb\nlost\nc\nd\n");
    assert_eq!(stored(klamm.bootstrap(), "t", ""), "a\nb\nc\nd\n");
}

#[test]
fn batches_in_flight_are_stored_after_two_that_were_given_up() {
    let klamm = Klamm::spawn(&["--lab", "--topic", "t:1"]);
    fault(&klamm, "Produce skip=1 error=NOT_ENOUGH_REPLICAS");
    fault(&klamm, "Produce skip=5 error=TOPIC_AUTHORIZATION_FAILED");
    fault(&klamm, "Produce skip=5 error=TOPIC_AUTHORIZATION_FAILED");
    let line = "console-producer --topic t --batch-size 0 --request-timeout-ms 60000";
    printed(klamm.bootstrap(), line, "a\nb\nc\nd\ne\nf\ng\nh\ni\nj\n");
    // Which two are refused depends on how many requests were in flight.
    let records = stored(klamm.bootstrap(), "t", "");
    assert_eq!(records.lines().count(), 8, "{records}");
    assert!(records.lines().is_sorted_by(|first, second| first < second), "{records}");
}

/// For a batch before the last five, klamm returns the offset -1, and Kafka an error that leads to a duplicate.
#[test]
fn a_retry_stays_among_the_batches_that_the_broker_remembers() {
    let klamm = Klamm::spawn(&["--lab", "--topic", "t:1"]);
    fault(&klamm, "Produce skip=1 after error=REQUEST_TIMED_OUT");
    fault(&klamm, "Produce skip=5 after error=REQUEST_TIMED_OUT");
    let config = tempfile::NamedTempFile::new().expect("a temporary file");
    fs::write(&config, "batch.size=0\nretries=9\n").expect("the file can be written");
    let path = config.path().display();
    let line = format!("verifiable-producer --topic t --max-messages 12 --command-config {path}");
    let events = printed(klamm.bootstrap(), &line, "");
    for offset in 0..12 {
        let event = format!(r#""value":"{offset}","topic":"t","partition":0,"offset":{offset}}}"#);
        assert!(events.contains(&event), "{event}: {events}");
    }
}

#[test]
fn a_producer_without_retries_looks_for_the_leader_after_a_failure() {
    let klamm = Klamm::spawn(&["--topic", "t:1"]);
    let bootstrap = klamm.bootstrap();
    let line = "console-producer --topic t --batch-size 0 --request-timeout-ms 60000 --message-send-max-retries 0 \
                --command-property max.in.flight.requests.per.connection=1";
    let mut producer = spawn(bootstrap, line, Stdio::null());
    feed(&mut producer, "a\n");
    until("the first record", PATIENCE, || (ends(bootstrap, "t") == [1]).then_some(()));
    printed(bootstrap, "topics --delete --topic t", "");
    printed(bootstrap, "topics --create --topic t --partitions 1", "");
    feed(&mut producer, "lost\nb\n");
    assert!(producer.wait().expect("the producer ends").success());
    assert_eq!(stored(bootstrap, "t", ""), "b\n");
}

#[test]
fn the_producer_ends_when_the_cluster_is_gone() {
    let klamm = Klamm::spawn(&["--topic", "t:1"]);
    let line = "console-producer --topic t --batch-size 0 --request-required-acks 1 --request-timeout-ms 60000 \
                --command-property delivery.timeout.ms=200";
    let mut producer = spawn(klamm.bootstrap(), line, Stdio::null());
    feed(&mut producer, "a\n");
    until("the first record", PATIENCE, || (ends(klamm.bootstrap(), "t") == [1]).then_some(()));
    drop(klamm);
    feed(&mut producer, &"lost\n".repeat(10));
    drop(producer.stdin.take());
    until("the producer to give up", PATIENCE, || producer.try_wait().expect("a child"));
}

#[test]
fn the_delivery_timeout_limits_the_wait_for_a_new_producer_id() {
    let klamm = Klamm::spawn(&["--lab", "--topic", "t:1"]);
    // The rejected batch leaves a gap in the sequence numbers, so the next one needs a new id.
    fault(&klamm, "Produce skip=1 error=TOPIC_AUTHORIZATION_FAILED");
    fault(&klamm, "InitProducerId skip=1 times=1000000 error=COORDINATOR_NOT_AVAILABLE");
    let line = "console-producer --topic t --batch-size 0 --request-timeout-ms 60000 \
                --command-property max.in.flight.requests.per.connection=1 \
                --command-property delivery.timeout.ms=200 --command-property default.api.timeout.ms=600000";

    let mut producer = spawn(klamm.bootstrap(), line, Stdio::null());
    feed(&mut producer, "a\nrejected\nlost\n");
    drop(producer.stdin.take());

    until("the producer to give up", PATIENCE, || producer.try_wait().expect("a child"));
    assert_eq!(stored(klamm.bootstrap(), "t", ""), "a\n");
}

#[test]
fn batches_are_split_to_the_limit_of_the_topic() {
    let klamm = Klamm::spawn(&[]);
    let bootstrap = klamm.bootstrap();
    printed(bootstrap, "topics --create --topic t --partitions 1 --config max.message.bytes=500", "");
    let mut lines: Vec<_> = (0..600).map(|number| format!("h:{number}\tk{number}\tv{number}\n")).collect();
    let expected = lines.concat();
    lines.insert(300, format!("h:large\tk\t{}\n", "x".repeat(600)));
    let line = "console-producer --topic t --batch-size 2000 --request-timeout-ms 60000 \
                --reader-property parse.key=true --reader-property parse.headers=true";
    let output = run(bootstrap, line, &lines.concat());
    assert_eq!(String::from_utf8_lossy(&output.stderr).lines().count(), 1, "{output:?}");
    let options = "--formatter-property print.key=true --formatter-property print.headers=true";
    assert_eq!(stored(bootstrap, "t", options), expected);
}

#[test]
fn the_producer_follows_a_topic_that_is_created_again() {
    let klamm = Klamm::spawn(&["--topic", "t:1"]);
    let bootstrap = klamm.bootstrap();
    let line =
        "console-producer --topic t --timeout 0 --request-timeout-ms 60000 --message-send-max-retries 1";
    let mut producer = spawn(bootstrap, line, Stdio::null());
    feed(&mut producer, "a\n");
    until("the first record", PATIENCE, || (ends(bootstrap, "t") == [1]).then_some(()));
    printed(bootstrap, "topics --delete --topic t", "");
    printed(bootstrap, "topics --create --topic t --partitions 1", "");
    feed(&mut producer, "b\nc\n");
    assert!(producer.wait().expect("the producer ends").success());
    assert_eq!(stored(bootstrap, "t", ""), "b\nc\n");
    // A sequence number that is used twice could make the broker drop a record as a duplicate.
    let producers = printed(bootstrap, "transactions describe-producers --topic t --partition 0", "");
    let last_sequence = producers.lines().nth(1).and_then(|row| row.split_whitespace().nth(3));
    assert_eq!(last_sequence, Some("2"), "{producers}");
}

#[test]
fn the_producer_has_a_deleted_topic_created_and_uses_its_partitions() {
    for (before, after) in [(3, 1), (1, 3)] {
        let (topic, default) = (format!("t:{before}"), format!("num.partitions={after}"));
        let klamm = Klamm::spawn(&["--topic", &topic, "--override", &default]);
        let bootstrap = klamm.bootstrap();
        let line = "console-producer --topic t --sync --request-timeout-ms 60000 \
                    --command-property partitioner.class=RoundRobinPartitioner";
        let mut producer = spawn(bootstrap, line, Stdio::null());
        feed(&mut producer, "a\nb\nc\n");
        until("the first records", PATIENCE, || {
            (ends(bootstrap, "t").iter().sum::<u32>() == 3).then_some(())
        });
        printed(bootstrap, "topics --delete --topic t", "");
        feed(&mut producer, "d\ne\nf\n");
        assert!(producer.wait().expect("the producer ends").success());
        assert_eq!(ends(bootstrap, "t"), vec![before; after]);
    }
}

#[test]
fn the_producer_outlasts_a_leader_that_hangs() {
    // The failover takes longer than all retries would.
    let layout = Layout::three(Kind::under_test(), Voters::Initial).quick();
    let mut cluster = Cluster::start(layout.with("broker.session.timeout.ms", "9000"));
    let controller = cluster.controller();
    let others: Vec<_> = (1..=3).filter(|id| *id != controller).collect();
    let bootstrap = cluster.node(controller).address();
    let replicas = format!("{}:{}:{controller}", others[0], others[1]);
    printed(&bootstrap, &format!("topics --create --topic t --replica-assignment {replicas}"), "");
    cluster.await_in_sync("t");
    let line = "console-producer --topic t --timeout 0 --request-timeout-ms 1000";
    let mut producer = spawn(&bootstrap, line, Stdio::null());
    feed(&mut producer, "a\n");
    until("the first record", PATIENCE, || (ends(&bootstrap, "t") == [1]).then_some(()));
    cluster.freeze(others[0]);
    feed(&mut producer, "b\n");
    assert!(producer.wait().expect("the producer ends").success());
    // If it woke up, it could still store the request that timed out.
    cluster.kill9(others[0]);
    until("the second record", PATIENCE, || (ends(&bootstrap, "t") == [2]).then_some(()));
}

#[test]
fn the_performance_test_reads_options_after_its_properties() {
    let klamm = Klamm::spawn(&["--topic", "t:1"]);
    let line = "producer-perf-test --producer-props acks=1 linger.ms=600000 max.request.size=81 \
                --topic t --num-records 11 --payload-monotonic --throughput -1";
    // The first number with two digits is too large; those before it are flushed.
    assert!(error(klamm.bootstrap(), line, "").contains("10 records sent"));
    assert_eq!(ends(klamm.bootstrap(), "t"), [10]);
}

#[test]
fn the_steady_state_excludes_the_warm_up_records_in_flight() {
    let klamm = Klamm::spawn(&["--topic", "t:1"]);
    let line = "producer-perf-test --topic t --num-records 3000 --warmup-records 1000 --record-size 10 --throughput -1";
    let summary = printed(klamm.bootstrap(), line, "");
    assert!(summary.contains("\n2000 steady state records sent"), "{summary}");
}

#[test]
fn consumers_acknowledge_only_what_reached_their_output() {
    let klamm = Klamm::spawn(&["--topic", "t:1"]);
    let bootstrap = klamm.bootstrap();
    printed(bootstrap, "console-producer --topic t", "a\nb\nc\n");
    printed(bootstrap, "configs --alter --group shared --add-config share.auto.offset.reset=earliest", "");
    for consume in [
        "console-consumer --topic t --group g --from-beginning",
        "console-share-consumer --topic t --group shared",
    ] {
        let (reader, closed) = std::io::pipe().expect("a pipe");
        drop(reader);
        spawn(bootstrap, consume, closed).wait().expect("the consumer ends");
        assert_eq!(
            printed(bootstrap, &format!("{consume} --max-messages 2 --timeout-ms 60000"), ""),
            "a\nb\n"
        );
        assert_eq!(printed(bootstrap, &format!("{consume} --max-messages 1 --timeout-ms 60000"), ""), "c\n");
    }
}

#[test]
fn properties_take_effect() {
    let klamm = Klamm::spawn(&["--topic", "t:3"]);
    let bootstrap = &format!("PLAINTEXT://{}", klamm.bootstrap());
    let partitioner = "partitioner.class=org.apache.kafka.clients.producer.RoundRobinPartitioner";
    let line = format!(
        "console-producer --topic t --command-property {partitioner} --command-property send.buffer.bytes=1"
    );
    let output = run(bootstrap, &line, "1\n2\n3\n4\n5\n6\n");
    assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
    assert_eq!(ends(bootstrap, "t"), [2, 2, 2]);

    let assignor = "partition.assignment.strategy=org.apache.kafka.clients.consumer.RoundRobinAssignor";
    let line = format!("console-consumer --topic t --group g --from-beginning --command-property {assignor}");
    let mut consumer = spawn(bootstrap, &line, Stdio::null());
    until("the assignor to be chosen", PATIENCE, || {
        printed(bootstrap, "consumer-groups --describe --group g --state", "")
            .contains("roundrobin")
            .then_some(())
    });
    signal(&consumer, "TERM");
    assert!(consumer.wait().expect("the consumer ends").success());

    // The group's records are in an internal topic, which patterns leave out.
    let read = printed(bootstrap, "console-consumer --whitelist .* --from-beginning --max-messages 6", "");
    let mut lines: Vec<_> = read.lines().collect();
    lines.sort_unstable();
    assert_eq!(lines, ["1", "2", "3", "4", "5", "6"]);

    let line =
        "console-consumer --topic absent --timeout-ms 500 --command-property allow.auto.create.topics=false";
    let output = run(bootstrap, &format!("{line} --formatter-property print.keys=true"), "");
    assert!(String::from_utf8_lossy(&output.stderr).contains("have no effect: print.keys"), "{output:?}");
    assert!(!printed(bootstrap, "topics --list", "").contains("absent"));
    assert!(error(bootstrap, "console-consumer --topic not/valid", "").contains("topic not/valid"));
}

#[test]
fn options_that_would_be_ignored_are_rejected() {
    let klamm = Klamm::spawn(&["--topic", "t:1"]);
    for (line, expected) in [
        ("consumer-groups --delete --group g --dry-run", "cannot be used with"),
        ("consumer-groups --describe --group g --to-earliest", "--reset-offsets"),
        ("consumer-groups --list --describe --all-groups", "choose one"),
        ("topics --list --under-replicated-partitions", "--describe"),
        ("topics --delete --topic t --topic-id AAAAAAAAAAAAAAAAAAAAAQ", "--describe"),
        ("topics --create --topic u --partitions 2 --replica-assignment 1", "remove --partitions"),
        ("topics --list --zookeeper localhost:2181", "klamm has no ZooKeeper"),
        ("acls --remove --topic t --operation Read --force", "needs --allow-principal"),
        ("acls --add --topic t --deny-principal User:a --allow-host 10.0.0.1", "--allow-principal"),
        (
            "console-share-consumer --topic t --command-property auto.offset.reset=earliest",
            "share.auto.offset.reset",
        ),
        ("features --upgrade-all", "use upgrade --release-version"),
    ] {
        let error = error(klamm.bootstrap(), line, "");
        assert!(error.contains(expected), "{line}: {error}");
    }
}

#[test]
fn harmless_options_get_a_warning() {
    let klamm = Klamm::spawn(&["--topic", "t:1"]);
    let consume = "console-consumer --topic t --partition 0 --max-messages 0";
    for (line, expected) in [
        ("consumer-groups --list --verbose", "--verbose has no effect without --describe"),
        ("share-groups --list --offsets", "--offsets has no effect without --describe"),
        ("reassign-partitions --list --throttle 1", "--throttle has no effect without --execute"),
        ("topics --list --if-not-exists", "--if-not-exists has no effect without --create"),
        ("configs --alter --topic t --add-config retention.ms=-1 --all --force", "--force has no effect"),
        ("get-offsets --topic t --offsets 1", "--offsets has no effect"),
        (format!("{consume} --formatter-property print.key=yes").as_str(), "treating it as false"),
        (format!("{consume} --command-property group.id=g").as_str(), "without a group"),
        (
            format!(
                "{consume} --command-property client.dns.lookup=resolve_canonical_bootstrap_servers_only"
            )
            .as_str(),
            "canonical",
        ),
    ] {
        let output = run(klamm.bootstrap(), line, "");
        assert!(
            output.status.success() && String::from_utf8_lossy(&output.stderr).contains(expected),
            "{line}: {output:?}"
        );
    }
}

#[test]
fn performance_tests_write_keys_and_print_metrics() {
    let klamm = Klamm::spawn(&["--topic", "t:1"]);
    let bootstrap = klamm.bootstrap();
    for (line, metric) in [
        (
            "producer-perf-test --payload-monotonic --throughput -1 --key-distribution range --record-key-range 2",
            "producer-metrics:record-send-total:{client-id=perf-producer-client}",
        ),
        (
            "consumer-perf-test --threads 2 --timeout 60000",
            "consumer-fetch-manager-metrics:records-consumed-total:{client-id=perf-consumer-client}",
        ),
    ] {
        let text = printed(bootstrap, &format!("{line} --topic t --num-records 3 --print-metrics"), "");
        assert!(text.lines().any(|line| line.starts_with(metric) && line.ends_with(" : 3.000")), "{text}");
    }
    assert_eq!(stored(bootstrap, "t", "--formatter-property print.key=true"), "0\t0\n1\t1\n0\t2\n");
}

#[test]
fn cooperative_members_keep_their_positions_in_a_rebalance() {
    let klamm = Klamm::spawn(&["--topic", "t:2"]);
    let bootstrap = klamm.bootstrap();
    let produce = "console-producer --topic t --command-property partitioner.class=RoundRobinPartitioner";
    let line = "console-consumer --topic t --group g --from-beginning --command-property enable.auto.commit=false \
                --command-property heartbeat.interval.ms=100 --command-property \
                partition.assignment.strategy=org.apache.kafka.clients.consumer.CooperativeStickyAssignor";
    let files = [(); 2].map(|()| tempfile::NamedTempFile::new().expect("a file"));
    let lines = |member: usize| fs::read_to_string(files[member].path()).expect("the output").lines().count();
    printed(bootstrap, produce, "old\nold\n");
    let mut members = Vec::new();
    for (member, expected) in [2, 1].into_iter().enumerate() {
        members.push(spawn(bootstrap, line, files[member].reopen().expect("the file")));
        until("a member to get its partitions", PATIENCE, || (lines(member) == expected).then_some(()));
    }
    printed(bootstrap, produce, "new\nnew\n");
    for (file, expected) in files.iter().zip(["old\nold\nnew\n", "old\nnew\n"]) {
        let read = until("a new record", PATIENCE, || {
            fs::read_to_string(file.path()).ok().filter(|text| text.ends_with("new\n"))
        });
        assert_eq!(read, expected);
    }
    for mut member in members {
        signal(&member, "TERM");
        assert!(member.wait().expect("the consumer ends").success());
    }
}

#[test]
fn old_command_lines_work() {
    let klamm = Klamm::spawn(&["--topic", "t:1"]);
    let bootstrap = klamm.bootstrap();
    printed("", &format!("console-producer --broker-list {bootstrap} --topic t"), "a\n");
    let line = format!(
        "kafka-run-class.sh kafka.tools.GetOffsetShell --broker-list {bootstrap} --topic t --time -1"
    );
    assert_eq!(printed("", &line, ""), "t:0:1\n");
    let line = "console-consumer --topic t --partition 0 --offset 0 --max-messages 1";
    assert_eq!(
        printed(bootstrap, &format!("{line} --formatter kafka.tools.DefaultMessageFormatter"), ""),
        "a\n"
    );
    let measured = printed("", &format!("e2e-latency {bootstrap} new 20 all 10"), "");
    assert!(
        measured.contains("\nAvg latency: ") && measured.contains("\nPercentiles: 50th = "),
        "{measured}"
    );
    assert_eq!(ends(bootstrap, "new"), [20]);
    assert!(printed("", "help doctor", "").contains("--command-config"));
}

#[test]
fn a_streams_application_is_reset() {
    let topics = ["in:1", "app-store-changelog:1", "app-output:1"].map(|topic| ["--topic", topic]);
    let klamm = Klamm::spawn(&topics.concat());
    let bootstrap = klamm.bootstrap();
    printed(bootstrap, "console-producer --topic in", "a\nb\nc\n");
    let mut member = spawn(bootstrap, "console-consumer --topic in --group app", Stdio::null());
    until("a member", PATIENCE, || {
        printed(bootstrap, "consumer-groups --describe --group app --state", "")
            .contains("Stable")
            .then_some(())
    });
    member.kill().and_then(|()| member.wait()).expect("the member ends");
    let reset = "streams-application-reset --application-id app --input-topics in --to-offset 1";
    assert!(error(bootstrap, reset, "").contains("is still active"));
    printed(bootstrap, &format!("{reset} --force --dry-run"), "");
    assert!(printed(bootstrap, "topics --list", "").contains("app-store-changelog"));
    assert_eq!(
        printed(bootstrap, &format!("{reset} --force"), ""),
        "Force deleting all active members in the group: app\nReset-offsets for input topics [in]\n\
         Following input topics offsets will be reset to (for consumer group app)\nTopic: in Partition: 0 Offset: 1\nDone.\n\
         Deleting inferred internal topics [app-store-changelog]\nDone.\n"
    );
    assert_eq!(printed(bootstrap, "topics --list --exclude-internal", ""), "app-output\nin\n");
    let current = "consumer-groups --reset-offsets --group app --all-topics --to-current --export --dry-run";
    assert_eq!(printed(bootstrap, current, "").trim(), "in,0,1");
}
