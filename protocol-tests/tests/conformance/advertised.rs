//! Compares the advertised API versions with those of Apache Kafka 4.4.0.
//!
//! If `KLAMM_TEST_BOOTSTRAP` is the address of an Apache Kafka (and `KLAMM_TEST_CONTROLLER` that of its controller), the
//! recorded table is compared with it.

use std::collections::BTreeMap;

use klamm_protocol::removed::Translation;
use klamm_server::api::advertised;
use protocol_tests::server::{Client, Server, versions_request};

type Ranges = BTreeMap<i16, (i16, i16)>;

/// Version ranges recorded from Apache Kafka, of brokers and of controllers.
fn recorded() -> (Ranges, Ranges) {
    let (mut broker, mut controller) = (Ranges::new(), Ranges::new());
    let text = include_str!("../../golden/advertised.txt");
    for line in text.lines().filter(|line| !line.starts_with('#')) {
        let words: Vec<&str> = line.split_whitespace().collect();
        for (ranges, word) in [(&mut broker, words[2]), (&mut controller, words[3])] {
            if let Some((min, max)) = word.split_once('-').filter(|(min, _)| !min.is_empty()) {
                ranges.insert(words[0].parse().unwrap(), (min.parse().unwrap(), max.parse().unwrap()));
            }
        }
    }
    (broker, controller)
}

async fn told(client: &mut Client) -> Ranges {
    let answer = client.call(4, &versions_request("protocol-tests")).await;
    assert_eq!(answer.error_code, 0);
    answer.api_keys.iter().map(|api| (api.api_key, (api.min_version, api.max_version))).collect()
}

#[tokio::test]
async fn api_versions_equal_those_of_apache_kafka() {
    let (broker, controller) = recorded();
    let server = Server::start().await;
    let ranges = told(&mut server.connect().await).await;
    if server.is_klamm() {
        // klamm serves both roles on one listener, so the ranges of both are joined.
        let ours: Ranges = advertised().iter().map(|api| (api.key, (api.min, api.max))).collect();
        assert_eq!(ranges, ours);
        let kafka: Ranges = controller.into_iter().chain(broker).collect();
        for api in advertised().iter().filter(|api| kafka.contains_key(&api.key)) {
            let min = Translation::of(api.key, api.min).map_or(api.min, |translation| translation.current);
            assert_eq!((min, api.max), kafka[&api.key], "versions of {}", api.name);
        }
    } else {
        assert_eq!(ranges, broker, "a broker of Apache Kafka");
        if let Ok(address) = std::env::var("KLAMM_TEST_CONTROLLER") {
            assert_eq!(told(&mut Client::connect(&address).await).await, controller, "a controller of it");
        }
    }
    server.stop().await;
}
