use std::collections::BTreeMap;

use super::broker::BROKER_KEYS;
use super::group::{CLIENT_METRICS_KEYS, GROUP_KEYS};
use super::key::{ConfigType, parse_type};
use super::security::SECURITY_KEYS;
use super::topic::TOPIC_KEYS;
use super::*;

fn map(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

fn broker(pairs: &[(&str, &str)]) -> BrokerConfig {
    BrokerConfig::from_static(map(pairs)).unwrap()
}

#[test]
fn all_defaults_are_valid() {
    for table in [BROKER_KEYS, SECURITY_KEYS, TOPIC_KEYS, GROUP_KEYS, CLIENT_METRICS_KEYS] {
        for key in table {
            if let Some(default) = key.default {
                assert!(key.parse(default).is_ok(), "{}: {:?}", key.name, key.parse(default));
            }
            assert!(key.documentation.ends_with('.'), "{} needs a sentence", key.name);
        }
    }
    let _ = (BrokerConfig::default(), TopicConfig::default());
    assert!(GroupConfig::resolve(&BTreeMap::new(), &BrokerConfig::default()).is_ok());
    assert!(ClientMetricsConfig::resolve(&BTreeMap::new()).is_ok());
}

/// Keys of Apache Kafka 4.4.0, one per line: resource, name, type, default, valid values, update mode, and whether
/// it is internal. Written by `protocol-tests/golden/config/Definitions.java`.
const DEFINITIONS: &str = include_str!("golden/definitions.tsv");

/// Keys whose valid values or update mode differ from Kafka's, with the reasons.
const OTHERWISE: &[(&str, &str)] = &[
    ("listeners", "read when the broker starts"),
    ("listener.security.protocol.map", "read when the broker starts"),
    ("config.providers", "read when the broker starts"),
    ("ssl.endpoint.identification.algorithm", "Kafka accepts any text"),
    ("controller.quorum.voters", "checked for their form"),
    ("controller.quorum.bootstrap.servers", "checked for their form"),
    ("internal.segment.bytes", "a segment holds something"),
    ("interval.ms", "Kafka checks it where it is set"),
];

#[test]
fn declares_all_keys_like_kafka() {
    let unsupported = || unsupported::without_effect().iter().chain(unsupported::refused());
    let broker = || BROKER_KEYS.iter().chain(SECURITY_KEYS).chain(unsupported());
    let mut names: Vec<&str> = broker().map(|key| key.name).collect();
    names.sort_unstable();
    let all = names.len();
    names.dedup();
    assert_eq!((names.len(), all), (393, 393), "each in one table");
    for line in DEFINITIONS.lines() {
        let [of, name, kind, default, valid, update, internal] = line.split('\t').collect::<Vec<_>>()[..]
        else {
            panic!("{line}")
        };
        let found = match of {
            "broker" => broker().find(|key| key.name == name),
            "topic" => TOPIC_KEYS.iter().find(|key| key.name == name),
            "group" => GROUP_KEYS.iter().find(|key| key.name == name),
            _ => CLIENT_METRICS_KEYS.iter().find(|key| key.name == name),
        };
        let key = found.unwrap_or_else(|| panic!("{name} is missing"));
        assert_eq!(key.kind.name(), kind, "{name}");
        let kafkas = key.differs.map_or(key.default.unwrap_or("null"), |(kafkas, _)| kafkas);
        assert!(kafkas == default || key.default.is_none() && default == "none", "{name}: {kafkas}");
        assert_eq!(describe::is_internal(name), internal == "internal", "{name}");
        if OTHERWISE.iter().any(|(other, _)| *other == name) {
            continue;
        }
        assert_eq!(key.scope.name(), update, "{name}");
        let is_range = valid.starts_with('[') && valid.contains("...");
        if is_range {
            assert_eq!(key.valid_values(), valid, "{name}");
        }
    }
}

#[test]
fn parses_values_like_kafka() {
    let cases: &[(ConfigType, &str, Result<&str, &str>)] = &[
        (ConfigType::Boolean, " TRUE ", Ok("true")),
        (
            ConfigType::Boolean,
            "yes",
            Err("Invalid value yes for configuration x: Expected value to be either true or false"),
        ),
        (ConfigType::Int, " 12 ", Ok("12")),
        (ConfigType::Int, "+12", Ok("12")),
        (
            ConfigType::Int,
            "2147483648",
            Err("Invalid value 2147483648 for configuration x: Not a number of type INT"),
        ),
        (
            ConfigType::Short,
            "32768",
            Err("Invalid value 32768 for configuration x: Not a number of type SHORT"),
        ),
        (ConfigType::Long, "9223372036854775807", Ok("9223372036854775807")),
        (ConfigType::Long, "", Err("Invalid value  for configuration x: Not a number of type LONG")),
        (ConfigType::Double, "1", Ok("1.0")),
        (ConfigType::Double, "0.5", Ok("0.5")),
        (ConfigType::Double, "1.7976931348623157E308", Ok("1.7976931348623157E308")),
        (ConfigType::Double, "10000000", Ok("1.0E7")),
        (ConfigType::Double, "-Infinity", Ok("-Infinity")),
        (ConfigType::List, "", Ok("")),
        (ConfigType::List, " a , b,c ", Ok("a,b,c")),
        (ConfigType::Password, " p ", Ok("p")),
    ];
    for (kind, text, expected) in cases {
        let read = parse_type("x", *kind, text).map(|value| value.to_string()).map_err(|error| error.0);
        assert_eq!(read, expected.map(str::to_owned).map_err(str::to_owned), "{kind:?} {text:?}");
    }
}

#[test]
fn rejects_values_out_of_range_with_kafkas_messages() {
    let cases = [
        ("num.partitions", "0", "Invalid value 0 for configuration num.partitions: Value must be at least 1"),
        (
            "compression.type",
            "brotli",
            "Invalid value brotli for configuration compression.type: String must be one of: uncompressed, zstd, lz4, snappy, gzip, producer",
        ),
        (
            "compression.gzip.level",
            "0",
            "Invalid value 0 for configuration compression.gzip.level: Value must be between 1 and 9 or equal to -1",
        ),
        (
            "compression.lz4.level",
            "18",
            "Invalid value 18 for configuration compression.lz4.level: Value must be no more than 17",
        ),
        (
            "log.cleanup.policy",
            "delete,,compact",
            "Configuration 'log.cleanup.policy' values must not be empty.",
        ),
        (
            "log.cleanup.policy",
            "remove",
            "Invalid value remove for configuration log.cleanup.policy: String must be one of: compact, delete",
        ),
        (
            "log.cleaner.min.cleanable.ratio",
            "1.5",
            "Invalid value 1.5 for configuration log.cleaner.min.cleanable.ratio: Value must be no more than 1",
        ),
        (
            "listeners",
            "",
            "Configuration 'listeners' must not be empty. Valid values include: any non-empty value",
        ),
        ("log.retention.ms", "0", "log.retention.ms must be unlimited (-1) or, greater than or equal to 1"),
        (
            "max.connections.per.ip",
            "0",
            "max.connections.per.ip can be set to zero only if max.connections.per.ip.overrides property is set.",
        ),
        (
            "queued.max.request.bytes",
            "5",
            "queued.max.request.bytes must be larger or equal to socket.request.max.bytes",
        ),
    ];
    for (name, value, expected) in cases {
        let error = BrokerConfig::from_static(map(&[(name, value)])).unwrap_err();
        assert_eq!(error.0, expected);
    }
    let doubles = broker(&[("log.cleanup.policy", "delete, delete")]);
    assert_eq!(doubles.log_cleanup_policy, ["delete"]);
    let ids = BrokerConfig::from_static(map(&[("node.id", "1"), ("broker.id", "2")])).unwrap_err();
    assert!(ids.0.contains("the same value"), "{ids}");
}

#[test]
fn topic_defaults_come_from_broker_keys_in_order() {
    let cases: &[(&[(&str, &str)], i64)] = &[
        (&[], 604_800_000),
        (&[("log.retention.hours", "1")], 3_600_000),
        (&[("log.retention.hours", "1"), ("log.retention.minutes", "2")], 120_000),
        (&[("log.retention.hours", "1"), ("log.retention.minutes", "2"), ("log.retention.ms", "3")], 3),
        (&[("log.retention.minutes", "-1")], -1),
    ];
    for (values, expected) in cases {
        let config = TopicConfig::resolve(&BTreeMap::new(), &broker(values));
        assert_eq!(config.retention_ms, *expected, "{values:?}");
    }
    let values =
        [("message.max.bytes", "77"), ("log.roll.hours", "2"), ("log.flush.scheduler.interval.ms", "9")];
    let config = TopicConfig::resolve(&map(&[("retention.bytes", "5")]), &broker(&values));
    assert_eq!((config.max_message_bytes, config.segment_ms, config.flush_ms), (77, 7_200_000, 9));
    assert_eq!(config.retention_bytes, 5);
    assert!(config.deletes() && !config.compacts() && !config.uses_log_append_time());
}

#[test]
fn internal_segment_bytes_may_be_smaller_than_segment_bytes() {
    let small = [("internal.segment.bytes", "100"), ("segment.bytes", "2000000")];
    let config = TopicConfig::resolve(&map(&small), &BrokerConfig::default());
    assert_eq!(config.segment_bytes, 100);
}

#[test]
fn accepts_built_in_classes_by_class_name() {
    let classes = "org.apache.kafka.coordinator.group.assignor.";
    let config = broker(&[
        ("group.consumer.assignors", &format!("{classes}RangeAssignor, uniform")),
        ("group.share.assignors", &format!("{classes}SimpleAssignor")),
    ]);
    assert_eq!(config.consumer_assignors().collect::<Vec<_>>(), ["range", "uniform"]);
    for (name, value, why) in [
        ("group.consumer.assignors", "a.B", "klamm cannot run the Java class a.B: use one of range, uniform"),
        ("group.consumer.assignors", "", "at least one assignor is required"),
        ("group.share.assignors", "range", "cannot run the Java class range: use one of simple"),
        (
            "group.share.assignors",
            &format!("simple,{classes}SimpleAssignor"),
            "exactly one assignor, but found 2",
        ),
    ] {
        let error = BrokerConfig::from_static(map(&[(name, value)])).unwrap_err();
        assert!(error.0.contains(why), "{error}");
    }
}

#[test]
fn ignores_invalid_overrides_of_a_topic() {
    let overrides = map(&[("retention.ms", "soon"), ("max.message.bytes", "5"), ("no.such.key", "1")]);
    let config = TopicConfig::resolve(&overrides, &BrokerConfig::default());
    assert_eq!((config.retention_ms, config.max_message_bytes), (604_800_000, 5));
}

#[test]
fn dynamic_values_override_static_ones() {
    let config = broker(&[("message.max.bytes", "1"), ("log.retention.hours", "1")]);
    let cluster = map(&[("message.max.bytes", "2"), ("log.retention.ms", "20")]);
    let effective = config.with_dynamic(&cluster, &map(&[("message.max.bytes", "3")])).unwrap();
    assert_eq!(effective.message_max_bytes, 3);
    let topic = TopicConfig::resolve(&BTreeMap::new(), &effective);
    assert_eq!((topic.max_message_bytes, topic.retention_ms), (3, 20));
    assert_eq!(config.with_dynamic(&cluster, &BTreeMap::new()).unwrap().message_max_bytes, 2);
}

#[test]
fn parses_connection_limits_of_addresses() {
    let config = broker(&[("max.connections.per.ip.overrides", "10.0.0.1:5, [::1]:7,host:0")]);
    let expected = [("10.0.0.1".to_owned(), 5), ("::1".to_owned(), 7), ("host".to_owned(), 0)];
    assert_eq!(config.connection_limits_by_address(), expected);
    assert!(BrokerConfig::from_static(map(&[("max.connections.per.ip.overrides", "10.0.0.1")])).is_err());
}

#[test]
fn rejects_group_values_outside_the_brokers_limits() {
    let cases = [
        (
            "consumer.session.timeout.ms",
            "1000",
            "consumer.session.timeout.ms must be in the range 45000 to 60000 inclusive.",
        ),
        (
            "consumer.heartbeat.interval.ms",
            "20000",
            "consumer.heartbeat.interval.ms must be in the range 5000 to 15000 inclusive.",
        ),
        (
            "share.isolation.level",
            "none",
            "Invalid value none for configuration share.isolation.level: String must be one of: read_committed, read_uncommitted",
        ),
    ];
    for (name, value, expected) in cases {
        let error = GroupConfig::resolve(&map(&[(name, value)]), &BrokerConfig::default()).unwrap_err();
        assert_eq!(error.0, expected);
    }
    for (value, valid) in [
        ("earliest", true),
        ("by_duration:PT1H", true),
        ("by_duration:P1DT2.5S", true),
        ("by_duration:P", false),
        ("by_duration:-PT1H", false),
        ("never", false),
    ] {
        let config =
            GroupConfig::resolve(&map(&[("share.auto.offset.reset", value)]), &BrokerConfig::default());
        assert_eq!(config.is_ok(), valid, "{value}");
    }
}

#[test]
fn a_stored_group_value_that_became_invalid_does_not_affect_the_others() {
    let config = broker(&[("group.share.max.record.lock.duration.ms", "45000")]);
    let adapted = |stored: &[(&str, &str)]| {
        let (values, problems) = GroupConfig::adapt(&map(stored), &config);
        assert!(GroupConfig::resolve(&values, &config).is_ok());
        (values, problems.len())
    };
    let committed = ("share.isolation.level", "read_committed");
    assert_eq!(adapted(&[committed]), (map(&[committed]), 0));
    for (name, stored, used) in [
        ("share.record.lock.duration.ms", "60000", "45000"),
        ("share.session.timeout.ms", "6000", "45000"),
        ("streams.num.standby.replicas", "9", "2"),
    ] {
        assert_eq!(adapted(&[committed, (name, stored)]), (map(&[committed, (name, used)]), 1));
    }
    assert_eq!(adapted(&[committed, ("share.auto.offset.reset", "never")]), (map(&[committed]), 1));
}

#[test]
fn rejects_unsupported_protection_unless_it_has_its_default() {
    let builder = "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder";
    let cases = [
        ("ssl.keystore.location", "/k.jks", false),
        ("ssl.engine.factory.class", "a.B", true),
        ("principal.builder.class", builder, false),
        ("principal.builder.class", "a.B", true),
        ("listener.name.internal.ssl.keystore.location", "/k.jks", false),
        ("listener.name.internal.ssl.engine.factory.class", "a.B", true),
        ("num.io.threads", "9", false),
        ("create.topic.policy.class.name", "a.B", true),
    ];
    for (name, value, refused) in cases {
        assert_eq!(unsupported::is_refused(name, value), refused, "{name}={value}");
    }
}

#[test]
fn describes_topic_keys_with_synonyms() {
    use super::describe::ConfigSource::{Default as Unset, DynamicDefaultBroker, StaticBroker, Topic};
    let config = broker(&[("message.max.bytes", "7"), ("log.retention.hours", "1")])
        .with_dynamic(&map(&[("message.max.bytes", "8")]), &BTreeMap::new())
        .unwrap();
    let described = describe::topic(&map(&[("max.message.bytes", " 9 ")]), &config);
    let kafkas = TOPIC_KEYS.iter().filter(|key| !schemas::is_key(key.name)).count();
    assert_eq!(described.len(), kafkas - 1, "Kafka keeps one to itself");
    let find = |name: &str| described.iter().find(|key| key.name == name).unwrap();
    let key = find("max.message.bytes");
    assert_eq!((key.value.as_deref(), key.source, key.type_id, key.read_only), (Some("9"), Topic, 3, false));
    let behind: Vec<_> =
        key.synonyms.iter().map(|s| (s.name.as_str(), s.value.as_deref(), s.source)).collect();
    assert_eq!(
        behind,
        [
            ("max.message.bytes", Some("9"), Topic),
            ("message.max.bytes", Some("8"), DynamicDefaultBroker),
            ("message.max.bytes", Some("7"), StaticBroker),
            ("message.max.bytes", Some("1048588"), Unset),
        ]
    );
    // If only log.retention.hours is set, Kafka reports its value without synonyms.
    let key = find("retention.ms");
    assert_eq!((key.value.as_deref(), key.source, key.synonyms.len()), (Some("3600000"), Unset, 0));
    assert_eq!(find("min.cleanable.dirty.ratio").value.as_deref(), Some("0.5"));
    assert!(find("index.interval.bytes").documentation.contains("No effect"));
}

#[test]
fn describes_broker_keys_with_sources() {
    use super::describe::ConfigSource::{
        Default as Unset, DynamicBroker, DynamicDefaultBroker, StaticBroker,
    };
    let config = broker(&[
        ("node.id", "4"),
        ("num.io.threads", "9"),
        ("my.plugin.secret", "x"),
        ("log.retention.hours", "2"),
        ("listener.name.plaintext.max.connections", "7"),
    ])
    .with_dynamic(&map(&[("compression.type", "zstd")]), &map(&[("compression.type", "lz4")]))
    .unwrap();
    let described = describe::broker(&config);
    let find = |name: &str| described.iter().find(|key| key.name == name).unwrap();
    let cases = [
        ("node.id", Some("4"), StaticBroker, true, false, 2),
        ("broker.id", Some("4"), StaticBroker, true, false, 2),
        ("listener.name.plaintext.max.connections", Some("7"), StaticBroker, true, false, 2),
        ("background.threads", Some("10"), Unset, false, false, 1),
        ("ssl.key.password", None, Unset, false, true, 0),
        ("compression.type", Some("lz4"), DynamicBroker, false, false, 3),
        ("num.io.threads", Some("9"), StaticBroker, false, false, 2),
        ("my.plugin.secret", None, StaticBroker, true, true, 1),
        ("log.retention.ms", None, Unset, false, false, 0),
        ("log.retention.hours", Some("2"), StaticBroker, true, false, 2),
        ("group.initial.rebalance.delay.ms", Some("0"), Unset, true, false, 1),
    ];
    for (name, value, source, read_only, sensitive, synonyms) in cases {
        let key = find(name);
        let seen = (key.value.as_deref(), key.source, key.read_only, key.sensitive, key.synonyms.len());
        assert_eq!(seen, (value, source, read_only, sensitive, synonyms), "{name}");
    }
    assert!(described.iter().all(|key| key.name != "unclean.leader.election.interval.ms"), "Kafka's own");
    let chosen = describe::broker(&broker(&[]).with_node_id(9).unwrap());
    assert_eq!(chosen.iter().find(|key| key.name == "broker.id").unwrap().value.as_deref(), Some("9"));
    let cluster = describe::cluster(&config);
    assert_eq!(cluster.len(), 1);
    assert_eq!((cluster[0].value.as_deref(), cluster[0].source), (Some("zstd"), DynamicDefaultBroker));
}

#[test]
fn group_defaults_come_from_broker_keys() {
    use super::describe::ConfigSource::{Default as Unset, Group, StaticBroker};
    let config = broker(&[("group.consumer.session.timeout.ms", "50000")]);
    let described = describe::group(&map(&[("share.isolation.level", "read_committed")]), &config);
    let find = |name: &str| described.iter().find(|key| key.name == name).unwrap();
    assert_eq!(
        (find("consumer.session.timeout.ms").value.as_deref(), find("consumer.session.timeout.ms").source),
        (Some("50000"), StaticBroker)
    );
    assert_eq!(find("share.isolation.level").source, Group);
    assert_eq!(find("share.isolation.level").synonyms.len(), 2);
    assert_eq!(find("share.auto.offset.reset").source, Unset);
    assert_eq!(find("streams.assignor.name").value.as_deref(), Some("sticky"));
    let metrics = describe::client_metrics(&map(&[("interval.ms", "1000")]));
    assert_eq!(
        metrics.iter().filter(|key| key.source == super::describe::ConfigSource::ClientMetrics).count(),
        1
    );
}
