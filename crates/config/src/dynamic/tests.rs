use super::*;

fn map(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

fn set(value: &str) -> ConfigOp {
    ConfigOp::Set(value.to_owned())
}

type Case<'a> = (&'a [(&'a str, &'a str)], &'a str, ConfigOp, Result<&'a [(&'a str, &'a str)], &'a str>);

#[test]
fn changes_topic_values_like_kafka() {
    let append = |items: &str| ConfigOp::Append(items.to_owned());
    let subtract = |items: &str| ConfigOp::Subtract(items.to_owned());
    let cases: &[Case<'_>] = &[
        (&[], "retention.ms", set("5"), Ok(&[("retention.ms", "5")])),
        (&[("retention.ms", "5")], "retention.ms", ConfigOp::Delete, Ok(&[])),
        (&[], "retention.ms", ConfigOp::Delete, Ok(&[])),
        (&[], "cleanup.policy", append("compact"), Ok(&[("cleanup.policy", "delete,compact")])),
        (&[], "cleanup.policy", append("compact,"), Ok(&[("cleanup.policy", "delete,compact")])),
        (&[], "cleanup.policy", append("delete"), Ok(&[("cleanup.policy", "delete")])),
        (
            &[("cleanup.policy", "delete,compact")],
            "cleanup.policy",
            subtract("delete"),
            Ok(&[("cleanup.policy", "compact")]),
        ),
        (&[], "cleanup.policy", subtract("delete"), Ok(&[("cleanup.policy", "")])),
        (
            &[],
            "retention.ms",
            append("5"),
            Err("Can't APPEND to key retention.ms because its type is not LIST."),
        ),
        (&[], "no.such.key", set("5"), Err("Unknown topic config name: no.such.key")),
        (
            &[],
            "retention.ms",
            set("-2"),
            Err("Invalid value -2 for configuration retention.ms: Value must be at least -1"),
        ),
        (
            &[],
            "min.compaction.lag.ms",
            set("9223372036854775807"),
            Ok(&[("min.compaction.lag.ms", "9223372036854775807")]),
        ),
        (
            &[("min.compaction.lag.ms", "9")],
            "max.compaction.lag.ms",
            set("8"),
            Err("conflict topic config setting min.compaction.lag.ms (9) > max.compaction.lag.ms (8)"),
        ),
        (
            &[],
            "remote.storage.enable",
            set("true"),
            Err(
                "remote.storage.enable cannot be true: tiered storage is disabled in this broker. Start all nodes with --remote.",
            ),
        ),
        (
            &[],
            "leader.replication.throttled.replicas",
            set("0:1,1:2"),
            Ok(&[("leader.replication.throttled.replicas", "0:1,1:2")]),
        ),
        (
            &[],
            "leader.replication.throttled.replicas",
            set("all"),
            Err(
                "Invalid value [all] for configuration leader.replication.throttled.replicas: expected the literal '*' or a list of replicas in the format [partitionId]:[brokerId],[partitionId]:[brokerId],...",
            ),
        ),
    ];
    let resource = ConfigResource::Topic("t".to_owned());
    for (current, name, op, expected) in cases {
        let ops = [((*name).to_owned(), op.clone())];
        let result = incremental(&resource, &map(current), &ops, &BrokerConfig::default());
        match (&result, expected) {
            (Ok(values), Ok(expected)) => assert_eq!(*values, map(expected), "{name} {op:?}"),
            (Err(error), Err(expected)) => {
                assert_eq!((error.code, error.to_string().as_str()), (ErrorCode::InvalidConfig, *expected));
            }
            _ => panic!("{name} {op:?}: {result:?}"),
        }
    }
}

#[test]
fn rejects_invalid_list_operations_on_a_broker() {
    let resource = ConfigResource::Broker(Some(1));
    let cases = [
        ("log.cleanup.policy", Ok("delete,compact")),
        ("message.max.bytes", Err("Config value append is not allowed for config key: message.max.bytes")),
        ("no.such", Err("Unknown config name: no.such")),
    ];
    for (name, expected) in cases {
        let ops = [(name.to_owned(), ConfigOp::Append("compact".to_owned()))];
        let result = incremental(&resource, &map(&[]), &ops, &BrokerConfig::default());
        let result = result.map(|values| values[name].clone());
        let invalid = |text| ApiError::with(ErrorCode::InvalidConfig, text);
        assert_eq!(result, expected.map(str::to_owned).map_err(invalid), "{name}");
    }
}

#[test]
fn changes_broker_values_within_their_scope() {
    let one = ConfigResource::Broker(Some(1));
    let all = ConfigResource::Broker(None);
    let cases = [
        (&one, "message.max.bytes", "5", None),
        (&all, "message.max.bytes", "5", None),
        (&all, "leader.replication.throttled.rate", "5", None),
        (&all, "log.cleaner.threads", "2", None),
        (&all, "plugin.of.mine", "x", None),
        (&one, "num.partitions", "5", Some("Cannot update these configs dynamically: [num.partitions]")),
        (
            &one,
            "advertised.listeners",
            "PLAINTEXT://localhost:9092",
            Some("Cannot update these configs dynamically: [advertised.listeners]"),
        ),
        (
            &one,
            "message.max.bytes",
            "x",
            Some("Invalid value x for configuration message.max.bytes: Not a number of type INT"),
        ),
        (
            &one,
            "log.cleaner.threads",
            "x",
            Some("Invalid value x for configuration log.cleaner.threads: Not a number of type INT"),
        ),
        (
            &one,
            "log.retention.ms",
            "0",
            Some("log.retention.ms must be unlimited (-1) or, greater than or equal to 1"),
        ),
        (
            &one,
            "ssl.keystore.location",
            "/k",
            Some(
                "These security configs can be dynamically updated only per-listener using the listener prefix: [ssl.keystore.location]",
            ),
        ),
        (&one, "listener.name.a.ssl.keystore.location", "/k", None),
        (
            &all,
            "cordoned.log.dirs",
            "/k",
            Some(
                "Cannot update these configs at default cluster level, broker id must be specified: [cordoned.log.dirs]",
            ),
        ),
    ];
    for (resource, name, value, expected) in cases {
        let result = validate(resource, &map(&[(name, value)]), &BrokerConfig::default());
        let expected = expected.map(|text| ApiError::with(ErrorCode::InvalidRequest, text));
        assert_eq!(result.err(), expected, "{name}={value}");
    }
    let other = validate(&ConfigResource::Broker(Some(7)), &map(&[]), &BrokerConfig::default());
    assert_eq!(other.unwrap_err().to_string(), "Unexpected broker id, expected 1, but received 7");
}

#[test]
fn keys_of_the_authorizer_are_not_stored() {
    for resource in [ConfigResource::Broker(Some(1)), ConfigResource::Broker(None)] {
        for key in AUTHORIZER_KEYS {
            let error = validate(&resource, &map(&[(key, "false")]), &BrokerConfig::default()).unwrap_err();
            assert!(error.to_string().contains("set them in the broker's file"), "{key}: {error}");
        }
    }
}

#[test]
fn security_keys_are_applied_or_refused_unless_they_protect_nothing() {
    let prefixes = ["", "listener.name.a.", "listener.name.a.plain."];
    let (one, broker) = (ConfigResource::Broker(Some(1)), BrokerConfig::default());
    let tables = SECURITY_KEYS.iter().chain(unsupported::without_effect()).chain(unsupported::refused());
    let mut accepted = BTreeSet::new();
    for key in tables.filter(|key| is_security(key.name)) {
        for prefix in prefixes {
            let name = format!("{prefix}{}", key.name);
            if validate(&one, &map(&[(&name, key.default.unwrap_or("x"))]), &broker).is_ok() {
                accepted.insert(name);
            }
        }
    }
    let of_listener = STORE_KEYS.iter().chain(&TLS_POLICY_KEYS).map(|key| format!("listener.name.a.{key}"));
    let harmless = "sasl.kerberos.kinit.cmd sasl.kerberos.min.time.before.relogin sasl.kerberos.ticket.renew.jitter \
                    sasl.kerberos.ticket.renew.window.factor sasl.login.refresh.buffer.seconds \
                    sasl.login.refresh.min.period.seconds sasl.login.refresh.window.factor \
                    sasl.login.refresh.window.jitter ssl.keymanager.algorithm ssl.protocol ssl.provider \
                    ssl.secure.random.implementation ssl.trustmanager.algorithm";
    let harmless = harmless.split(' ').flat_map(|key| prefixes.map(|prefix| format!("{prefix}{key}")));
    assert_eq!(accepted, of_listener.chain(TLS_POLICY_KEYS.map(str::to_owned)).chain(harmless).collect());
}

#[test]
fn security_keys_that_an_earlier_version_stored_block_no_change() {
    let stored = map(&[("ssl.truststore.location", "/t"), ("listener.name.a.plain.sasl.jaas.config", "x")]);
    let broker = BrokerConfig::default().with_dynamic(&BTreeMap::new(), &stored).unwrap();
    let change = |name: &str, op| {
        incremental(&ConfigResource::Broker(Some(1)), &stored, &[(name.to_owned(), op)], &broker)
    };
    assert!(change("message.max.bytes", ConfigOp::Set("1000".to_owned())).is_ok());
    for name in stored.keys() {
        assert!(change(name, ConfigOp::Delete).is_ok());
        assert!(change(name, ConfigOp::Set("y".to_owned())).is_err());
    }
}

/// Changes that a running broker of Apache Kafka 4.3.1 with default values accepts and rejects: key, value, other
/// values.
const KAFKAS: &str = include_str!("../golden/dynamic.tsv");

#[test]
fn rejects_the_same_changes_as_kafka() {
    let broker = BrokerConfig::default();
    let refuses = |name: &str, value: &str| {
        validate(&ConfigResource::Broker(Some(1)), &map(&[(name, value)]), &broker).is_err()
    };
    let mut wrong = Vec::new();
    for line in KAFKAS.lines() {
        let [name, taken, refused] = line.split('\t').collect::<Vec<_>>()[..] else { panic!("{line}") };
        wrong.extend(
            taken.split_whitespace().filter(|value| refuses(name, value)).map(|value| (name, value, true)),
        );
        wrong.extend(
            refused
                .split_whitespace()
                .filter(|value| !refuses(name, value))
                .map(|value| (name, value, false)),
        );
    }
    // For an unknown listener, Kafka accepts a limit of 0 too.
    wrong.retain(|(name, value, _)| !(name.starts_with("listener.name.") && *value == "0"));
    assert_eq!(wrong, []);
}

#[test]
fn rejects_conflicting_values_with_kafkas_messages() {
    let threads = "Dynamic thread count update validation failed for";
    let cases: &[(&[(&str, &str)], &str)] = &[
        (&[("max.connections", "0")], "Invalid max.connections 0"),
        (&[("listener.name.plaintext.max.connections", "0")], "Invalid max.connections 0"),
        (&[("max.connection.creation.rate", "0")], "Invalid max.connection.creation.rate 0"),
        (
            &[("num.io.threads", "0")],
            "Invalid value 0 for configuration num.io.threads: Value must be at least 1",
        ),
        (
            &[("num.io.threads", "17")],
            &format!(
                "{threads} num.io.threads=17, value should not be greater than double the current value 8"
            ),
        ),
        (
            &[("background.threads", "4")],
            &format!("{threads} background.threads=4, value should be at least half the current value 10"),
        ),
        (
            &[("log.cleaner.threads", "3")],
            "Log cleaner threads cannot be increased to more than double the current value 1",
        ),
        (
            &[("log.cleaner.threads", "2"), ("log.cleaner.dedupe.buffer.size", "2097152")],
            "log.cleaner.dedupe.buffer.size must be at least 1MB per cleaner thread.",
        ),
        (
            &[("leader.replication.throttled.rate", "-1")],
            "Invalid value -1 for configuration leader.replication.throttled.rate: Value must be at least 0",
        ),
        (
            &[("log.retention.ms", "1000"), ("log.local.retention.ms", "2000")],
            "Invalid value 2000 for configuration log.local.retention.ms: Value must not be more than log.retention.ms property value: 1000",
        ),
        (
            &[("log.retention.bytes", "1000"), ("log.local.retention.bytes", "-1")],
            "Invalid value -1 for configuration log.local.retention.bytes: Value must not be -1 as log.retention.bytes value is set as 1000.",
        ),
        (
            &[("cordoned.log.dirs", "/x")],
            "All entries in cordoned.log.dirs must be present in log.dirs or log.dir. Missing entries : /x",
        ),
    ];
    let broker = BrokerConfig::from_static(map(&[("log.dirs", "/d")])).unwrap();
    for (values, expected) in cases {
        let error = validate(&ConfigResource::Broker(Some(1)), &map(values), &broker).unwrap_err();
        assert_eq!(error, ApiError::with(ErrorCode::InvalidRequest, *expected));
    }
    let valid = map(&[
        ("cordoned.log.dirs", "/d"),
        ("max.connections.per.ip", "0"),
        ("max.connections.per.ip.overrides", "10.0.0.1:5"),
    ]);
    assert_eq!(validate(&ConfigResource::Broker(Some(1)), &valid, &broker), Ok(()));
}

#[test]
fn an_invalid_stored_value_does_not_block_other_changes() {
    let stored = map(&[
        ("max.connections", "0"),
        ("message.max.bytes", "5"),
        ("max.connections.per.ip", "0"),
        ("max.connections.per.ip.overrides", "h:1"),
    ]);
    let (broker, errors) = BrokerConfig::default().with_stored(&stored, &map(&[]));
    assert_eq!(
        (broker.message_max_bytes, broker.max_connections, broker.max_connections_per_ip),
        (5, i32::MAX, 0)
    );
    assert_eq!(errors.iter().map(ToString::to_string).collect::<Vec<_>>(), ["Invalid max.connections 0"]);
    let cluster = ConfigResource::Broker(None);
    let change = |name: &str, op| incremental(&cluster, &stored, &[(name.to_owned(), op)], &broker);
    assert_eq!(change("message.max.bytes", set("6")).unwrap()["max.connections"], "0");
    assert!(!change("max.connections", ConfigOp::Delete).unwrap().contains_key("max.connections"));
    assert!(change("max.connections", set("0")).is_err());
}

#[test]
fn rejects_invalid_values_of_groups_and_subscriptions() {
    let group = ConfigResource::Group("g".to_owned());
    let metrics = ConfigResource::ClientMetrics("m".to_owned());
    let cases = [
        (&group, "x", "1", ErrorCode::InvalidConfig, "Unknown group config name: x"),
        (&metrics, "x", "1", ErrorCode::InvalidRequest, "Unknown client metrics configuration: x"),
        (
            &metrics,
            "interval.ms",
            "99",
            ErrorCode::InvalidRequest,
            "Invalid value 99 for interval.ms, interval must be between 100 and 3600000 (1 hour)",
        ),
        (&metrics, "match", "who=me", ErrorCode::InvalidConfig, "Illegal client matching pattern: who=me"),
    ];
    for (resource, name, value, code, text) in cases {
        let error = validate(resource, &map(&[(name, value)]), &BrokerConfig::default()).unwrap_err();
        assert_eq!(error, ApiError::with(code, text));
    }
    let valid = map(&[("match", "client_id=a.*"), ("interval.ms", "1000"), ("metrics", "*")]);
    assert_eq!(validate(&metrics, &valid, &BrokerConfig::default()), Ok(()));
    let empty = validate(&ConfigResource::Topic(String::new()), &map(&[]), &BrokerConfig::default());
    assert_eq!(empty.unwrap_err().code, ErrorCode::InvalidRequest);
}

#[test]
fn parses_operations_with_kafkas_checks() {
    let op = |name: &str, number, value: Option<&str>| (name.to_owned(), number, value.map(str::to_owned));
    let read = read_ops([op("a", 0, Some("1")), op("b", 1, None), op("c", 2, Some("x"))]).unwrap();
    assert_eq!(read.len(), 3);
    let cases = [
        (vec![op("a", 0, Some("1")), op("a", 1, None)], "Error due to duplicate config keys"),
        (vec![op("a", 0, None), op("b", 2, None)], "Null value not supported for : a, b"),
        (vec![op("a", 9, Some("1"))], "Unknown operations type 9"),
    ];
    for (ops, text) in cases {
        assert_eq!(read_ops(ops).unwrap_err(), ApiError::with(ErrorCode::InvalidRequest, text));
    }
}

#[test]
fn rejects_a_value_that_is_too_long_for_a_record() {
    let long = "1".repeat(VALUE_BYTES_MAX + 1);
    let ops = [("retention.ms".to_owned(), ConfigOp::Set(long))];
    let resource = ConfigResource::Topic("t".to_owned());
    let error = incremental(&resource, &BTreeMap::new(), &ops, &BrokerConfig::default()).unwrap_err();
    assert_eq!(error.code, ErrorCode::InvalidConfig);
}
