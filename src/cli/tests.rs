use std::io::Write as _;
use std::path::Path;

use clap::{CommandFactory as _, Parser as _};

use super::*;

type Pairs<'a> = &'a [(&'a str, &'a str)];

fn settings_with(arguments: &[&str], environment: &[(&str, &str)]) -> Result<Settings, String> {
    let options =
        Arguments::try_parse_from(["klamm"].iter().chain(arguments)).map_err(|error| error.to_string())?;
    let environment = [("HOME", "/home/me")].iter().chain(environment).copied().collect();
    let options = options.with_environment(&environment).map_err(|error| error.0)?;
    options.settings(&environment).map_err(|error| error.0)
}

fn settings(arguments: &[&str]) -> Settings {
    settings_with(arguments, &[]).unwrap()
}

fn properties(text: &str) -> tempfile::NamedTempFile {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(text.as_bytes()).unwrap();
    file
}

fn with_file(text: &str) -> Result<Settings, String> {
    let file = properties(text);
    settings_with(&["--config", file.path().to_str().unwrap()], &[])
}

#[test]
fn the_command_line_definition_is_valid() {
    Arguments::command().debug_assert();
    let help = Arguments::command().render_long_help().to_string();
    for word in ["--data-dir", "--ephemeral", "server.properties", "~/.local/share/klamm", "Examples:"] {
        assert!(help.contains(word), "{word}");
    }
}

#[test]
fn all_options_have_defaults() {
    let settings = settings(&[]);
    assert_eq!(settings.data_dir, Path::new("/home/me/.local/share/klamm"));
    assert_eq!(settings.listeners.len(), 1);
    assert_eq!(settings.listeners[0].to_string(), "PLAINTEXT://localhost:9092");
    assert_eq!(settings.listeners[0].advertised, None);
    assert_eq!(settings.admin_listen, None);
    assert_eq!((settings.ephemeral, settings.log_format), (false, LogFormat::Text));
    assert_eq!((settings.topics.len(), settings.warnings.len()), (0, 0));
    assert_eq!(
        settings.broker.log_dirs.as_deref(),
        Some(["/home/me/.local/share/klamm".to_owned()].as_slice())
    );
}

#[test]
fn options_set_directory_and_listeners() {
    let settings = settings(&[
        "--data-dir",
        "/d",
        "--listen",
        "0.0.0.0:1",
        "--listen",
        "OUT://[::]:2",
        "--advertise",
        "OUT://kafka.local:3",
        "--admin-listen",
        "0.0.0.0:0",
        "--log-format",
        "json",
        "--topic",
        "a:3",
        "--topic",
        "b:1:compact",
    ]);
    assert_eq!(settings.data_dir, Path::new("/d"));
    let shown: Vec<_> = settings.listeners.iter().map(ToString::to_string).collect();
    assert_eq!(shown, ["PLAINTEXT://0.0.0.0:1", "OUT://[::]:2"]);
    assert_eq!(settings.listeners[0].advertised, None);
    assert_eq!(settings.listeners[1].advertised, Some(("kafka.local".to_owned(), 3)));
    let admin_listen = settings.admin_listen.map(|(_, port)| port);
    assert_eq!((admin_listen, settings.log_format), (Some(0), LogFormat::Json));
    let topics: Vec<_> =
        settings.topics.iter().map(|topic| (topic.name.as_str(), topic.partitions)).collect();
    assert_eq!(topics, [("a", 3), ("b", 1)]);
    assert_eq!(settings_with(&["--listen", ""], &[]).unwrap().listeners[0].port, 9092);
    assert!(settings_with(&["--ephemeral", "--data-dir", "/d"], &[]).is_err());
    let ephemeral = settings_with(&["--ephemeral"], &[]).unwrap();
    assert!(ephemeral.ephemeral && ephemeral.broker.log_dirs.is_none());
}

#[test]
fn the_data_directory_comes_from_the_first_source_that_sets_it() {
    let cases: &[(&str, Pairs<'_>, &str)] = &[
        ("", &[], "/home/me/.local/share/klamm"),
        ("", &[("XDG_DATA_HOME", "/x")], "/x/klamm"),
        ("", &[("XDG_DATA_HOME", "relative")], "/home/me/.local/share/klamm"),
        ("log.dir=/one", &[], "/one"),
        ("log.dir=/one\nlog.dirs=/two", &[], "/two"),
        ("log.dirs=/two", &[("KAFKA_LOG_DIRS", "/three")], "/three"),
    ];
    for (text, environment, expected) in cases {
        let file = properties(text);
        let settings = settings_with(&["--config", file.path().to_str().unwrap()], environment).unwrap();
        assert_eq!(settings.data_dir, Path::new(expected), "{text} {environment:?}");
    }
    let several = with_file("log.dirs=/a,/b").unwrap();
    assert_eq!(several.warnings, ["log.dirs names several directories; klamm uses only the first, /a"]);
    let homeless =
        Arguments::try_parse_from(["klamm"]).unwrap().settings(&Environment::default()).unwrap_err();
    assert!(homeless.0.contains("--data-dir"), "{homeless}");
}

#[test]
fn options_override_pairs_environment_and_file() {
    let file = properties("num.partitions=2\nlisteners=A://h:1\n");
    let path = file.path().to_str().unwrap();
    let partitions = |arguments: &[&str], environment: &[(&str, &str)]| {
        let all: Vec<&str> = ["--config", path].iter().chain(arguments).copied().collect();
        settings_with(&all, environment).unwrap().broker.num_partitions
    };
    assert_eq!(partitions(&[], &[]), 2);
    assert_eq!(partitions(&[], &[("KAFKA_NUM_PARTITIONS", "3")]), 3);
    let both = [("KAFKA_NUM_PARTITIONS", "3"), ("KLAMM_OVERRIDE", "num.partitions=4;num.io.threads=1")];
    assert_eq!(partitions(&[], &both), 4);
    assert_eq!(partitions(&["--override", "num.partitions=5"], &both), 5);
    let open = settings(&["--config", path, "--override", "listeners=B://h:2", "--listen", "h:3"]);
    assert_eq!(open.listeners[0].to_string(), "PLAINTEXT://h:3");
}

#[test]
fn apache_kafkas_own_server_properties_starts_klamm() {
    let settings = with_file(
        "process.roles=broker,controller\nnode.id=1\ncontroller.quorum.bootstrap.servers=localhost:9093\n\
         listeners=PLAINTEXT://:9092,CONTROLLER://:9093\ninter.broker.listener.name=PLAINTEXT\n\
         advertised.listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093\n\
         controller.listener.names=CONTROLLER\n\
         listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL\n\
         num.network.threads=3\nnum.io.threads=8\nsocket.send.buffer.bytes=102400\nsocket.receive.buffer.bytes=102400\n\
         socket.request.max.bytes=104857600\nlog.dirs=/tmp/kraft-combined-logs\nnum.partitions=1\n\
         num.recovery.threads.per.data.dir=2\noffsets.topic.replication.factor=1\n\
         share.coordinator.state.topic.replication.factor=1\nshare.coordinator.state.topic.min.isr=1\n\
         transaction.state.log.replication.factor=1\ntransaction.state.log.min.isr=1\n\
         log.retention.hours=168\nlog.segment.bytes=1073741824\nlog.retention.check.interval.ms=300000\n",
    )
    .unwrap();
    assert_eq!(settings.listeners.len(), 2);
    assert_eq!(settings.controllers, Controllers::ThisNode);
    assert_eq!(settings.listeners[0].advertised, Some(("localhost".to_owned(), 9092)));
    assert_eq!(
        settings.warnings,
        [
            "num.io.threads, num.network.threads, num.recovery.threads.per.data.dir have no effect: klamm has one thread pool with a thread for each processor",
        ]
    );
}

#[test]
fn warns_about_keys_without_effect_and_unknown_keys() {
    let cases = [
        (
            "zookeeper.connect=localhost",
            "zookeeper.connect has no effect: klamm stores its own metadata, as Kafka does since 4.0",
        ),
        (
            "log.index.interval.bytes=5",
            "log.index.interval.bytes has no effect: klamm stores batches in RocksDB and has no segment or index files",
        ),
        ("log.retention.hour=1", "log.retention.hour is an unknown key: did you mean log.retention.hours?"),
        ("Num.Partitions=1", "Num.Partitions is an unknown key: did you mean num.partitions?"),
        ("retention.ms=1", "retention.ms is an unknown key of a broker: set it on a topic"),
        ("no.such.thing=1", "no.such.thing is an unknown key"),
    ];
    for (text, expected) in cases {
        assert_eq!(with_file(text).unwrap().warnings, [expected]);
    }
    assert!(with_file("log.index.interval.bytes=4096\nssl.protocol=TLSv1.3").unwrap().warnings.is_empty());
}

#[test]
fn dangerous_and_invalid_settings_are_errors() {
    let cases = [
        ("create.topic.policy.class.name=a.B", "create.topic.policy.class.name: klamm cannot run policies"),
        ("process.roles=broker", "controller.quorum.bootstrap.servers must name controllers"),
        ("controller.quorum.voters=2@a:1,3@b:1", "node.id 1 must be one of controller.quorum.voters"),
        (
            "num.partitions=none",
            "Invalid value none for configuration num.partitions: Not a number of type INT",
        ),
        ("node.id=1\nbroker.id=2", "the same value"),
    ];
    for (text, expected) in cases {
        let error = with_file(text).unwrap_err();
        assert!(error.contains(expected), "{text}: {error}");
        assert!(!error.contains('\n'), "{error}");
    }
    let arguments: &[(&[&str], &str)] = &[
        (&["--config", "/no/such"], "cannot read configuration file /no/such"),
        (&["--override", "x"], "--override x: expected KEY=VALUE"),
        (&["--listen", "9092"], "--listen: invalid address \"9092\": expected HOST:PORT"),
        (&["--admin-listen", "here"], "--admin-listen: invalid address \"here\""),
        (&["--topic", "a:x"], "--topic a:x: \"x\" is not a number of partitions"),
        (&["--topic", "a:1:no.such=1"], "--topic a:1:no.such=1: Unknown topic config name: no.such"),
        (&["--topic", "a:1:retention.ms=x"], "Not a number of type LONG"),
    ];
    for (arguments, expected) in arguments {
        let error = settings_with(arguments, &[]).unwrap_err();
        assert!(error.contains(expected), "{arguments:?}: {error}");
    }
}

#[test]
fn reads_topics_and_cluster_id_from_the_environment() {
    let environment = [("TOPICS", "a:3,b:1:compact"), ("CLUSTER_ID", "4L6g3nShT-eMCtK--X86sw")];
    let settings = settings_with(&["--topic", "a:5"], &environment).unwrap();
    let topics: Vec<_> =
        settings.topics.iter().map(|topic| (topic.name.as_str(), topic.partitions)).collect();
    assert_eq!(topics, [("a", 5), ("b", 1)]);
    assert_eq!(settings.cluster_id.as_deref(), Some("4L6g3nShT-eMCtK--X86sw"));
    let image = settings_with(&[], &[("KAFKA_CREATE_TOPICS", "x:2:1,y:1:1:compact")]).unwrap();
    assert_eq!(image.topics.len(), 2);
    assert!(image.warnings.is_empty());
}

#[test]
fn a_topic_cannot_be_named_twice_with_different_settings() {
    assert_eq!(settings(&["--topic", "a:3", "--topic", "a:3"]).topics.len(), 1);
    assert!(settings_with(&["--topic", "a:1", "--topic", "a:3"], &[]).is_err());
    assert!(settings_with(&[], &[("KLAMM_TOPICS", "a:1,a:1:compact")]).is_err());
}

#[test]
fn only_join_without_a_replication_factor_asks_for_automatic_replication() {
    for (arguments, expected) in [
        (&["--join", "localhost:1"][..], true),
        (&["--join", "localhost:1", "--override", "default.replication.factor=1"], false),
        (&["--join", "localhost:1", "--override", "klamm.replication.auto=false"], false),
        (&["--override", "controller.quorum.bootstrap.servers=localhost:1"], false),
    ] {
        assert_eq!(settings(arguments).broker.klamm_replication_auto, expected, "{arguments:?}");
    }
}

#[test]
fn join_sets_the_bootstrap_servers() {
    assert!(settings(&["--join", "localhost:9092"]).warnings[0].contains("founds a new cluster"));
    for empty in [settings_with(&["--join", ""], &[]), settings_with(&[], &[("KLAMM_JOIN", "")])] {
        assert!(empty.unwrap_err().contains("would found a new cluster"));
    }
    settings(&["--join", "", "--override", "klamm.cluster.auto.create=true"]);
    let beside = settings(&["--join", "127.0.0.1:9092", "--listen", "127.0.0.2:9092"]);
    assert_eq!(beside.controllers, Controllers::Bootstrap(vec![("127.0.0.1".to_owned(), 9092)]));
    let settings = settings(&["--join", "localhost:9092", "--listen", "localhost:0"]);
    assert_eq!(settings.controllers, Controllers::Bootstrap(vec![("localhost".to_owned(), 9092)]));
    assert!(settings.broker.controller_quorum_auto_join_enable);
    let broker = ["--join", "h:1,i:2", "--listen", "0.0.0.0:1", "--override", "process.roles=broker"];
    let broker = settings_with(&broker, &[]).unwrap();
    assert!(!broker.broker.controller_quorum_auto_join_enable);
    assert_eq!(broker.broker.quorum_bootstrap_servers().len(), 2);
    let refused: &[(&[&str], &str)] = &[
        (&["--join", "h"], "--join: invalid address \"h\": expected HOST:PORT"),
        (&["--join", "localhost:1", "--listen", "h:1"], "has this node's own port"),
        (&["--join", "h:1"], "add --listen 0.0.0.0:9092"),
        (&["--join", "localhost:1", "--override", "controller.quorum.voters=1@h:1"], "mutually exclusive"),
    ];
    for (arguments, expected) in refused {
        let error = settings_with(arguments, &[]).unwrap_err();
        assert!(error.contains(expected), "{arguments:?}: {error}");
    }
}

fn formatting(arguments: &[&str]) -> Result<Formatting, String> {
    let options = Arguments::try_parse_from(["klamm"].iter().chain(arguments)).unwrap();
    let Some(CliCommand::Format(how)) = &options.command else { panic!("not a format") };
    let environment = Environment::from_iter([("HOME", "/home/me")]);
    options.settings(&environment).unwrap().formatting(how).map_err(|error| error.0)
}

#[test]
fn format_follows_the_rules_of_kafkas_tool() {
    let alone = formatting(&["format", "--standalone"]).unwrap();
    assert_eq!(alone.initial_controllers.len(), 1);
    assert_eq!(alone.initial_controllers[0].directory_id, alone.directory_id);
    assert_eq!(alone.initial_controllers[0].address.port, 9092);
    let list = "1@h:1:AAAAAAAAAAAAAAAAAAAAAQ,2@i:2:AAAAAAAAAAAAAAAAAAAAAg";
    let several = ["format", "--cluster-id", "x", "--initial-controllers", list, "--override", "node.id=2"];
    let several = formatting(&several).unwrap();
    assert_eq!((several.node_id, several.directory_id.as_u128()), (2, 2));
    assert_eq!(several.initial_controllers.len(), 2);
    let joining = formatting(&["format", "--cluster-id", "x", "--no-initial-controllers"]).unwrap();
    assert!(joining.initial_controllers.is_empty());
    let older = ["format", "-s", "-r", "3.9", "-f", "group.version=0"];
    assert_eq!(formatting(&older).unwrap().features["metadata.version"], 21);
    let fixed = ["--override", "controller.quorum.voters=1@h:1"];
    assert!(formatting(&[&["format", "--cluster-id", "x"], &fixed[..]].concat()).is_ok());
    let refused: &[(&[&str], &str)] = &[
        (
            &["format", "--cluster-id", "x"],
            "add --standalone, --initial-controllers or --no-initial-controllers",
        ),
        (&["format", "--no-initial-controllers"], "--cluster-id is required"),
        (&["format", "--standalone", "--cluster-id", ""], "--cluster-id is empty"),
        (
            &["format", "--standalone", "-S", "PLAIN=[name=a,password=b]"],
            "--add-scram: unknown mechanism PLAIN",
        ),
        (&["format", "--standalone", "--feature", "kraft.version=0"], "needs controller.quorum.voters"),
        (
            &["format", "-t", "x", "-f", "kraft.version=1", fixed[0], fixed[1]],
            "remove controller.quorum.voters",
        ),
        (
            &["format", "--cluster-id", "x", "--initial-controllers", "2@h:1:AAAAAAAAAAAAAAAAAAAAAQ"],
            "does not name this node, 1",
        ),
        (&["format", "--standalone", fixed[0], fixed[1]], "controller.quorum.voters fixes the voters"),
    ];
    for (arguments, expected) in refused {
        let error = formatting(arguments).unwrap_err();
        assert!(error.contains(expected), "{arguments:?}: {error}");
    }
}

#[test]
fn resolves_config_providers_first() {
    let class = "org.apache.kafka.common.config.provider.EnvVarConfigProvider";
    let file = properties(&format!(
        "config.providers=env\nconfig.providers.env.class={class}\nlog.dirs=${{env:KDATA}}\nbroker.rack=${{env:RACK}}\n"
    ));
    let arguments = ["--config", file.path().to_str().unwrap()];
    let settings = settings_with(&arguments, &[("KDATA", "/k"), ("RACK", "r1")]).unwrap();
    assert_eq!((settings.data_dir.as_path(), settings.warnings.len()), (Path::new("/k"), 0));
    assert_eq!(settings.broker.broker_rack.as_deref(), Some("r1"));
    let error = settings_with(&arguments, &[("RACK", "r1")]).unwrap_err();
    assert_eq!(error, "log.dirs: cannot resolve ${env:KDATA}: the environment variable KDATA is not set");
    let settings = settings_with(&["--override", "log.dirs=/a/${env:X}"], &[("X", "1")]).unwrap();
    assert_eq!(settings.warnings.len(), 1, "Kafka does not resolve it either");
}

#[test]
fn compose_files_of_confluents_image_start_klamm() {
    let variables = [
        ("KAFKA_BROKER_ID", "1"),
        ("KAFKA_ZOOKEEPER_CONNECT", "zookeeper:2181"),
        ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT"),
        ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://broker:29092,PLAINTEXT_HOST://localhost:9092"),
        ("KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR", "1"),
        ("KAFKA_LISTENERS", ""),
        ("KLAMM_DATA_DIR", ""),
    ];
    let settings = settings_with(&[], &variables).unwrap();
    let shown: Vec<_> = settings.listeners.iter().map(ToString::to_string).collect();
    assert_eq!(shown, ["PLAINTEXT://0.0.0.0:29092", "PLAINTEXT_HOST://0.0.0.0:9092"]);
    assert_eq!(settings.listeners[1].advertised, Some(("localhost".to_owned(), 9092)));
    assert_eq!(settings.data_dir, Path::new("/home/me/.local/share/klamm"));
}

#[test]
fn connection_limits_of_the_command_line_override_dynamic_ones() {
    let stored = |pairs: &[(&str, &str)]| -> BTreeMap<String, String> {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    };
    let own = "listener.name.plaintext.max.connections=7";
    let settings = settings(&[
        "--override",
        "max.connections=100",
        "--override",
        own,
        "--override",
        "message.max.bytes=9",
    ]);
    let cluster = stored(&[("max.connections", "1"), ("message.max.bytes", "5")]);
    let broker = stored(&[("listener.name.plaintext.max.connections", "1")]);
    let config = settings.broker.with_dynamic(&cluster, &broker).unwrap();
    assert_eq!((config.max_connections, config.message_max_bytes), (100, 5));
    assert_eq!(config.listener_limits("PLAINTEXT").connections_max, 7);
    let contested = config.layers.contested();
    assert_eq!((contested["max.connections"], contested["message.max.bytes"]), (["100", "1"], ["5", "9"]));
    let file = with_file("max.connections=100").unwrap().broker;
    assert_eq!(
        file.with_dynamic(&cluster, &broker).unwrap().max_connections,
        1,
        "a file does not override them"
    );
}

#[test]
fn a_topic_with_fewer_replicas_than_it_asks_for_is_reported() {
    let warnings = |default| {
        let variables =
            [("KAFKA_CREATE_TOPICS", "a:5:3:compact,b:5:1"), ("KAFKA_DEFAULT_REPLICATION_FACTOR", default)];
        settings_with(&[], &variables).unwrap().warnings.concat()
    };
    assert!(warnings("1").contains("a:5:3:compact has no effect") && !warnings("1").contains("b:5:1"));
    assert!(!warnings("3").contains("has no effect"));
}

#[test]
fn in_a_cluster_a_topic_gets_the_replicas_that_it_asks_for() {
    let factors = |voters| {
        let variables = [
            ("KAFKA_CREATE_TOPICS", "a:5:3:compact,b:5:1,c:1:3"),
            ("KAFKA_CONTROLLER_QUORUM_VOTERS", voters),
        ];
        let options = Arguments::try_parse_from(["klamm", "--ephemeral", "--topic", "c"]).unwrap();
        let ResolvedSettings { settings, factors, .. } =
            options.resolve(&variables.into_iter().collect()).unwrap();
        (factors, settings.warnings.concat())
    };
    assert_eq!(factors("1@a:9092,2@b:9092"), ([("a".to_owned(), 3)].into(), String::new()));
    assert!(factors("1@a:9092").0.is_empty());
}
