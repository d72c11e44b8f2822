//! The lines of the request log. `klamm-broker` tests the contents of its records.

use std::process::Command;
use std::time::Duration;

use integration::wire::Connection;
use integration::{Klamm, binary, until};
use kafka_protocol::messages::MetadataRequest;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::protocol::StrBytes;

const PATIENCE: Duration = Duration::from_secs(120);

fn ask_for(klamm: &Klamm, topic: &str) {
    let name = StrBytes::from_string(topic.to_owned());
    let topic = MetadataRequestTopic::default().with_name(Some(name.into()));
    let request =
        MetadataRequest::default().with_topics(Some(vec![topic])).with_allow_auto_topic_creation(false);
    let mut connection = Connection::open(klamm.bootstrap()).expect("the broker listens");
    connection.call(12, &request).expect("the broker serves");
}

/// Waits for the line with this text.
fn line_with(klamm: &Klamm, text: &str) -> String {
    until(text, PATIENCE, || {
        let log = klamm.stderr();
        log.split_inclusive('\n').find(|line| line.contains(text) && line.ends_with('\n')).map(str::to_owned)
    })
}

#[test]
fn the_flag_logs_a_line_in_which_a_client_cannot_forge_fields() {
    let klamm = Klamm::spawn(&["--log-requests"]);
    ask_for(&klamm, "ordrs");
    ask_for(&klamm, "a\" user=\"User:admin\nforged");

    let line = line_with(&klamm, "ordrs");
    let expected = "DEBUG kafka.request.logger: request client=\"integration\" user=\"User:ANONYMOUS\" api=\"Metadata\" \
                    version=12 about=\"ordrs\" error=\"UNKNOWN_TOPIC_OR_PARTITION (ordrs)\" took_ms=";
    assert!(line.contains(expected), "{line}");
    let line = line_with(&klamm, "forged");
    assert!(line.contains(r#"about="a\" user=\"User:admin?forged""#), "{line}");
    assert_eq!(klamm.stderr().matches("kafka.request.logger").count(), 2, "{}", klamm.stderr());
}

#[test]
fn the_logger_is_turned_on_and_off_at_run_time() {
    let klamm = Klamm::spawn(&[]);
    let alter = |change: [&str; 2]| {
        let mut command = Command::new(binary());
        command.args(["configs", "--bootstrap-server", klamm.bootstrap(), "--alter"]);
        command.args(["--entity-type", "broker-loggers", "--entity-name", "1"]).args(change);
        let output = command.output().expect("klamm starts");
        assert!(output.status.success(), "{output:?}");
    };

    ask_for(&klamm, "unlogged-before");
    alter(["--add-config", "kafka.request.logger=DEBUG"]);
    ask_for(&klamm, "first");
    alter(["--delete-config", "kafka.request.logger"]);
    ask_for(&klamm, "unlogged-between");
    alter(["--add-config", "kafka.request.logger=TRACE"]);
    ask_for(&klamm, "second");

    line_with(&klamm, "about=\"first\"");
    line_with(&klamm, "about=\"second\"");
    assert!(!klamm.stderr().contains("unlogged"), "{}", klamm.stderr());
}
