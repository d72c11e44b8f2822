//! The smoke tests that Apache Kafka publishes with Kafka Streams, with their applications, input and verification.
//!
//! `make frameworks` runs them with the input of Kafka's system tests. `KLAMM_TEST_CLUSTER=kafka` runs them against Apache
//! Kafka.

use std::time::{Duration, Instant};

use integration::cluster::Cluster;
use integration::frameworks::{Framework, Program, node, setting};
use integration::report;
use integration::until;

/// Generous, as Kafka's verification waits 5 s for further records, and other tests run at the same time.
const PATIENCE: Duration = Duration::from_secs(900);
const PACKAGE: &str = "org.apache.kafka.streams.tests";
const TOPICS: [&str; 14] = [
    "data",
    "echo",
    "max",
    "min",
    "min-suppressed",
    "min-raw",
    "dif",
    "sum",
    "sws-raw",
    "sws-suppressed",
    "cnt",
    "avg",
    "tagg",
    "fk",
];

fn properties(framework: &Framework, cluster: &Cluster, name: &str, guarantee: &str) -> String {
    let content = format!(
        "bootstrap.servers={}\nprocessing.guarantee={guarantee}\nconsumer.session.timeout.ms=3000\n\
         consumer.heartbeat.interval.ms=500\ncommit.interval.ms=500\nstate.dir={}/{name}\n",
        cluster.bootstrap(),
        framework.scratch().display()
    );
    framework.file(&format!("{name}.properties"), &content)
}

/// Runs two instances of the application, one of which is killed and replaced while the driver produces.
fn smoke(guarantee: &str) {
    let began = Instant::now();
    let framework = Framework::new("smoke");
    let mut cluster = node(&[("group.min.session.timeout.ms", "1000")]);
    for topic in TOPICS {
        cluster.routes().create_topic(topic, setting(2, 5), 1, &[]);
    }
    let mut instances: Vec<Program> = ["first", "second"]
        .iter()
        .map(|name| {
            let properties = properties(&framework, &cluster, name, guarantee);
            framework.start(name, &format!("{PACKAGE}.StreamsSmokeTest {properties} process"))
        })
        .collect();
    for instance in &mut instances {
        instance.await_lines("SMOKE-TEST-CLIENT-STARTED", 1, PATIENCE);
    }
    let (keys, records, seconds) = setting((10, 200, 5), (20, 1000, 90));
    let (kills, broker_kills) = setting((1, 0), (6, 2));
    let driver = format!("Smoke smoke {} {keys} {records} {seconds} {guarantee}", cluster.bootstrap());
    let mut driver = framework.start("driver", &driver);
    for kill in 0..kills {
        let hundreds = (kill + 1) * keys * records / (kills + 1) / 100;
        driver.await_lines("records produced", hundreds, PATIENCE);
        let instance = &mut instances[kill % 2];
        instance.kill9();
        instance.launch();
        if kill % 3 < broker_kills {
            cluster.kill9(1);
            cluster.launch(1);
        }
    }
    let status = driver.wait(PATIENCE);
    let output = driver.output();
    let repeated = output.contains("PROCESSED-MORE-THAN-GENERATED");
    assert!(output.contains("ALL-RECORDS-DELIVERED"), "not all records were delivered");
    // As in Kafka's system tests: records that are processed again after a kill may close a window twice.
    let may_repeat = guarantee == "at_least_once" && repeated;
    assert!(status.success() || may_repeat, "the smoke test ends with {status}");
    for topic in ["min", "max", "dif", "sum", "cnt"] {
        assert!(!output.lines().any(|line| line.starts_with(&format!("{topic} fail: "))), "{topic} is wrong");
    }
    assert!(guarantee == "at_least_once" || !repeated, "records were processed twice");
    for instance in &mut instances {
        instance.terminate();
        assert_eq!(instance.count("SMOKE-TEST-CLIENT-EXCEPTION"), 0, "an instance failed");
    }
    report(&format!(
        "smoke test of Kafka Streams, {guarantee}: {} records, {kills} kills of an instance: ALL-RECORDS-DELIVERED, \
         {}, in {:?}",
        keys * records,
        if status.success() { "SUCCESS" } else { "with repetitions" },
        began.elapsed()
    ));
}

#[test]
fn smoke_test_at_least_once() {
    smoke("at_least_once");
}

#[test]
fn smoke_test_exactly_once() {
    smoke("exactly_once_v2");
}

/// Foreign-key joins of articles and comments.
#[test]
fn relational_smoke_test() {
    let began = Instant::now();
    let framework = Framework::new("smoke");
    let cluster = node(&[]);
    let names = ["in-article", "in-comment", "out-augmented-article", "out-augmented-comment"];
    for topic in names {
        cluster.routes().create_topic(topic, setting(2, 5), 1, &[]);
    }
    let bootstrap = cluster.bootstrap();
    let state = framework.scratch().join("state");
    let line = format!(
        "{PACKAGE}.RelationalSmokeTest application {bootstrap} one exactly_once_v2 classic {}",
        state.display()
    );
    let mut application = framework.start_with("application", &line, &[("LOG_LEVEL", "info")]);
    application.await_lines("Streams has started.", 1, PATIENCE);
    let (articles, comments, seconds) = setting((50, 500, 2), (1000, 10_000, 60));
    let driver = format!("Smoke relational {bootstrap} {articles} {comments} {seconds}");
    let _ = framework.complete("driver", &driver, PATIENCE);
    report(&format!(
        "relational smoke test of Kafka Streams: {articles} articles, {comments} comments: passed, in {:?}",
        began.elapsed()
    ));
}

/// An application that fails at its first record must exit.
#[test]
fn shutdown_after_a_failure() {
    let framework = Framework::new("smoke");
    let cluster = node(&[]);
    cluster.routes().create_topic("source", 1, 1, &[]);
    let properties = properties(&framework, &cluster, "deadlock", "at_least_once");
    let line = format!("{PACKAGE}.StreamsSmokeTest {properties} close-deadlock-test");
    let mut program = framework.start("deadlock", &line);
    let status = program.wait(PATIENCE);
    assert_eq!(status.code(), Some(1), "it ends by its own handler");
}

/// Counts the words of one record, with both processing guarantees.
#[test]
fn broker_compatibility_test() {
    let framework = Framework::new("smoke");
    for guarantee in setting(&["exactly_once_v2"] as &[_], &["at_least_once", "exactly_once_v2"]) {
        // The program exits after the first count.
        let cluster = node(&[]);
        for topic in ["brokerCompatibilitySourceTopic", "brokerCompatibilitySinkTopic"] {
            cluster.routes().create_topic(topic, 1, 1, &[]);
        }
        let properties = properties(&framework, &cluster, guarantee, guarantee);
        let line = format!("{PACKAGE}.BrokerCompatibilityTest {properties} {guarantee}");
        let output = framework.complete(guarantee, &line, PATIENCE);
        assert!(output.contains("close Kafka Streams") && !output.contains("xception"), "{output}");
    }
}

const JOINED: &str = "Successfully joined group with generation";

/// The last generation that a client has joined, according to its log.
fn generation(instance: &mut Program, joins: usize) -> String {
    let line = instance.await_lines(JOINED, joins, PATIENCE);
    let of = line.split("generationId=").nth(1).and_then(|rest| rest.split(',').next());
    of.unwrap_or_default().to_owned()
}

/// Static members are restarted in turn. The group must keep its generation.
#[test]
#[ignore = "runs in `make frameworks`"]
fn static_members() {
    let framework = Framework::new("smoke");
    let cluster = node(&[]);
    cluster.routes().create_topic("source", 2, 1, &[]);
    let mut instances: Vec<Program> = ["first", "second"]
        .iter()
        .map(|name| {
            let content = format!(
                "bootstrap.servers={}\ngroup.instance.id={name}\ninput.topic=source\nsession.timeout.ms=60000\n\
                 acceptable.recovery.lag=9223372036854775807\nstate.dir={}/{name}\n",
                cluster.bootstrap(),
                framework.scratch().display()
            );
            let properties = framework.file(&format!("{name}.properties"), &content);
            let line = format!("{PACKAGE}.StaticMemberTestClient {properties}");
            let mut instance = framework.start_with(name, &line, &[("LOG_LEVEL", "info")]);
            instance.await_lines("REBALANCING -> RUNNING", 1, PATIENCE);
            instance
        })
        .collect();
    // The second instance gets a partition of the first one in another generation.
    instances[1].await_lines("Adding newly assigned partitions: [source", 1, PATIENCE);
    let joins = instances[1].count(JOINED);
    let stable = generation(&mut instances[1], joins);
    let joins_of_first = until("the first to join the same generation", PATIENCE, || {
        let joins = instances[0].count(JOINED);
        (generation(&mut instances[0], joins) == stable).then_some(joins)
    });
    for (instance, joins) in instances.iter_mut().zip([joins_of_first, joins]) {
        instance.terminate();
        instance.launch();
        assert_eq!(generation(instance, joins + 1), stable, "the generation after a restart");
    }
    let line = format!(
        "org.apache.kafka.tools.VerifiableProducer --bootstrap-server {} --topic source --max-messages 100",
        cluster.bootstrap()
    );
    let _ = framework.complete("producer", &line, PATIENCE);
    until("all records to be processed", PATIENCE, || {
        let processed: usize = instances.iter().map(|instance| instance.count("PROCESSED key=")).sum();
        (processed == 100).then_some(())
    });
    report(&format!("static members of Kafka Streams: stopped and started in generation {stable}"));
}
