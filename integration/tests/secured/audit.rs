//! Denials in the log, in `/denied` and in the metrics.

use std::time::Duration;

use integration::wire::Connection;
use integration::{Klamm, http, until};
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{
    CreateTopicsRequest, DeleteTopicsRequest, InitProducerIdRequest, MetadataRequest, TopicName,
};
use kafka_protocol::protocol::StrBytes;

/// Starts a broker with an authorizer and without ACLs.
fn start(settings: &[&str]) -> (Klamm, Connection) {
    let authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let settings = [authorizer].into_iter().chain(settings.iter().copied());
    let broker = Klamm::spawn(&settings.flat_map(|setting| ["--override", setting]).collect::<Vec<_>>());
    let client = Connection::open(broker.bootstrap()).expect("a connection");
    (broker, client)
}

fn name(text: &str) -> TopicName {
    StrBytes::from_string(text.to_owned()).into()
}

fn metadata(names: impl IntoIterator<Item = String>) -> MetadataRequest {
    let topics = names.into_iter().map(|topic| MetadataRequestTopic::default().with_name(Some(name(&topic))));
    MetadataRequest::default().with_topics(Some(topics.collect()))
}

fn page(broker: &Klamm, path: &str) -> String {
    http::get(&format!("{}{path}", broker.admin_url())).expect("a page").body
}

fn log_with(broker: &Klamm, text: &str) -> String {
    until(text, Duration::from_secs(60), || Some(broker.stderr()).filter(|log| log.contains(text)))
}

#[test]
fn a_dry_run_serves_and_lists_what_it_would_deny() {
    let (broker, mut client) = start(&["klamm.acl.dry.run=true"]);
    let topic =
        CreatableTopic::default().with_name(name("made")).with_num_partitions(1).with_replication_factor(1);
    let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(60_000);
    assert_eq!(client.call(7, &request).expect("a response").topics[0].error_code, 0);
    let request = DeleteTopicsRequest::default().with_topic_names(vec![name("made")]).with_timeout_ms(60_000);
    assert_eq!(client.call(5, &request).expect("a response").responses[0].error_code, 0);
    assert_eq!(client.call(12, &metadata(["auto".to_owned()])).expect("a response").topics[0].error_code, 0);
    let request = InitProducerIdRequest::default().with_transactional_id(None);
    assert_eq!(client.call(4, &request).expect("a response").error_code, 0);

    let denied = page(&broker, "/denied");
    for action in
        ["CREATE --topic made", "DELETE --topic made", "CREATE --topic auto", "IDEMPOTENT_WRITE --cluster"]
    {
        assert!(denied.contains(action), "{action}: {denied}");
    }
    assert!(page(&broker, "/metrics").contains("\nkafka_server_authorizer_dry_run 1\n"));
    let log = log_with(&broker, "dry_run=true");
    assert!(log.contains("ACLs are not enforced") && !log.contains("unknown key"), "{log}");
}

#[test]
fn denials_cannot_forge_or_flood_the_log() {
    let (mut broker, mut client) = start(&[]);
    client.call(12, &metadata(["a\nFORGED\x1b[0m".to_owned()])).expect("a response");
    assert!(!page(&broker, "/denied").contains(['\x1b']));
    client.call(12, &metadata((1..2_000).map(|number| format!("topic-{number}")))).expect("a response");
    assert!(
        page(&broker, "/metrics").contains("\nkafka_server_authorizer_authorization_denied_total 2000\n")
    );
    assert!(broker.terminate().success());
    let log = broker.stderr();
    assert!(log.contains(r"Topic:LITERAL:a\nFORGED") && !log.contains('\x1b'), "{log}");
    assert_eq!(log.matches(" is Denied ").count(), 100);
}
