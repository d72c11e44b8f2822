//! The configuration of the first start, and a variable that is left over.

use std::path::Path;

use super::kafka::{Kafka, plain, topic_config};
use crate::first_start::{check, finish};
use crate::startup::{ImportRequest, leftover, prepare};
use klamm_config::BrokerConfig;
use klamm_records::metadata_record::ConfigRecord;

const DAY_MS: i64 = 86_400_000;
const KAFKAS: (&str, &str) = ("process.roles", "broker,controller");

fn config(pairs: &[(&str, &str)]) -> BrokerConfig {
    BrokerConfig::from_static(pairs.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect())
        .unwrap()
}

fn start(data: &Path, pairs: &[(&str, &str)]) -> Result<String, String> {
    check(data, &config(pairs), 0).map(|warnings| warnings.concat()).map_err(|error| error.to_string())
}

fn first_start(kafka: &Kafka, pairs: &[(&str, &str)]) -> Result<String, String> {
    start(&kafka.import().unwrap().directory, pairs)
}

fn with_records_of_age(days: i64) -> Kafka {
    let mut kafka = Kafka::new();
    kafka.stopped_ms = days * DAY_MS;
    kafka.write_metadata();
    kafka.segment(0, &[plain(0)]);
    kafka
}

#[test]
fn deleting_what_kafka_kept_needs_a_setting_once() {
    let kafka = with_records_of_age(30);
    let data = &kafka.import().unwrap().directory;
    for _ in 0..2 {
        assert!(start(data, &[]).unwrap_err().contains("1 topic(s) such as t:"));
    }
    assert_eq!(start(data, &[("log.retention.hours", "168")]).unwrap(), "");
    assert!(start(data, &[]).is_err(), "that start may have failed");
    finish(data);
    assert_eq!(start(data, &[]).unwrap(), "");
}

#[test]
fn a_configuration_that_may_be_kafkas_is_refused_too() {
    let kafka = with_records_of_age(30);
    assert!(first_start(&kafka, &[KAFKAS]).unwrap_err().contains("that Apache Kafka kept"));
    assert_eq!(first_start(&kafka, &[KAFKAS, ("log.cleanup.policy", "compact")]).unwrap(), "");
}

#[test]
fn records_that_the_default_or_the_metadata_explains_need_no_setting() {
    let kafka = with_records_of_age(8);
    assert_eq!(first_start(&kafka, &[KAFKAS]).unwrap(), "");
    assert!(first_start(&kafka, &[]).unwrap_err().contains("would keep records for 7 days"));
    let (name, value) = ("log.retention.ms".to_owned(), Some("-1".to_owned()));
    let default = ConfigRecord { resource_type: 4, name, value, ..Default::default() };
    for record in
        [topic_config("retention.ms", "-1"), topic_config("cleanup.policy", "compact"), default.into()]
    {
        let mut kafka = with_records_of_age(30);
        kafka.append_metadata(record);
        assert_eq!(first_start(&kafka, &[KAFKAS]).unwrap(), "");
    }
}

#[test]
fn an_old_copy_is_reported_with_its_date() {
    let kafka = with_records_of_age(1);
    let on = |day| check(&kafka.import().unwrap().directory, &config(&[KAFKAS]), day * DAY_MS).unwrap();
    assert!(on(2).is_empty());
    assert!(on(3).concat().contains("stopped at 1970-01-02"));
}

#[test]
fn a_node_that_may_not_found_a_cluster_does_not_import_at_startup() {
    let kafka = Kafka::new();
    let data = kafka.scratch("new");
    let start = |may_create| {
        prepare(&data, &kafka.directories, &ImportRequest::Configured, may_create, &mut || false)
    };
    assert!(start(false).unwrap_err().to_string().contains("remove KLAMM_IMPORT") && !data.exists());
    assert_eq!(start(true).unwrap(), start(false).unwrap());
}

#[test]
fn a_leftover_variable_is_reported_while_kafkas_files_could_outlast_klamms() {
    let kafka = Kafka::new();
    let (data, all) = (kafka.scratch("new"), &kafka.directories);
    assert!(leftover(&data, all, &ImportRequest::Configured).unwrap().contains("remove KLAMM_IMPORT"));
    assert!(leftover(&data, &[], &ImportRequest::From(all.clone())).is_some());
    assert_eq!(leftover(&data, all, &ImportRequest::Nothing), None);
    assert_eq!(leftover(&all[0], all, &ImportRequest::Configured), None, "both are on one volume");
    kafka.remove("meta.properties");
    assert_eq!(leftover(&data, all, &ImportRequest::Configured), None);
}
