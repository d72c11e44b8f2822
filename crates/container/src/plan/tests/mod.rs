//! Small configurations in the style of each image, against a container in memory.

mod mixed;
mod registry;
mod scripts;
mod zookeeper;

use std::collections::BTreeSet;

use super::*;
use klamm_config::{BrokerConfig, file, listener};

/// Container named `box`, whose network knows it as `kafka`.
#[derive(Default)]
struct Container {
    files: Values,
    mounts: Vec<Mount>,
    /// Directories of root.
    denied: Vec<&'static str>,
    taken_port: u16,
    neighbour: &'static str,
    network_name: &'static str,
    /// Other containers: name, the second from which this entry holds, and the card.
    others: Vec<(&'static str, u64, Option<Card>)>,
    /// Address of ZooKeeper, if it resolves.
    zookeeper: Option<&'static str>,
    seconds: std::cell::Cell<u64>,
    /// Whether a card was shown, at each question to the neighbours.
    shown: std::cell::RefCell<Vec<bool>>,
    is_showing: std::cell::Cell<bool>,
    ran: std::cell::RefCell<Vec<String>>,
    /// Variables of the last script.
    script_variables: std::cell::RefCell<Values>,
}

fn pairs(lines: &str) -> Values {
    let pairs = lines.lines().filter_map(|line| line.trim().split_once('='));
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

impl ContainerHost for Container {
    fn name(&self) -> String {
        "box".to_owned()
    }

    fn is_own(&self, host: &str) -> bool {
        ["box", "kafka"].contains(&host)
    }

    fn ask_neighbours(&self, hosts: &[String]) -> Vec<(String, Option<Card>)> {
        self.shown.borrow_mut().push(self.is_showing.get());
        let current = |host: &String| {
            let found =
                self.others.iter().rfind(|(name, from, _)| name == host && *from <= self.seconds.get());
            Some((host.clone(), found?.2.clone()))
        };
        hosts.iter().filter_map(current).collect()
    }

    fn show(&self, card: Option<&Card>) {
        self.is_showing.set(card.is_some());
    }

    fn locate(&self, zookeeper: &ZooKeeper) -> ZooKeeper {
        ZooKeeper { addresses: self.zookeeper.iter().map(ToString::to_string).collect(), ..zookeeper.clone() }
    }

    fn pause(&self) -> Duration {
        self.seconds.set(self.seconds.get() + 1);
        Duration::from_secs(self.seconds.get())
    }

    fn is_listening(&self, host: &str, _: u16) -> bool {
        host == self.neighbour
    }

    fn network_names(&self) -> Vec<String> {
        vec![self.network_name.to_owned()]
    }

    fn is_port_taken(&self, port: u16) -> bool {
        port == self.taken_port
    }

    fn exists(&self, path: &str) -> bool {
        self.files.contains_key(path) || !self.entries(path).is_empty()
    }

    fn entries(&self, directory: &str) -> Vec<String> {
        let inside = self
            .files
            .keys()
            .filter_map(|path| path.strip_prefix(directory)?.strip_prefix('/')?.split('/').next());
        inside.collect::<BTreeSet<_>>().into_iter().map(str::to_owned).collect()
    }

    fn read(&self, path: &str) -> Result<String, ConfigError> {
        self.files.get(path).cloned().ok_or_else(|| ConfigError(format!("cannot read {path}")))
    }

    fn properties(&self, path: &str) -> Result<Values, ConfigError> {
        Ok(pairs(&self.read(path)?))
    }

    fn mounts(&self) -> Vec<Mount> {
        let own = Mount { point: "/var/lib/kafka/data".to_owned(), is_anonymous: true, ..Mount::default() };
        [vec![own], self.mounts.clone()].concat()
    }

    fn denial(&self, directory: &str) -> Option<Denial> {
        let path = self.denied.iter().find(|path| directory.starts_with(**path))?;
        Some(Denial { path: (*path).to_owned(), owner: 0, user: 1000 })
    }

    fn output(&self, command: &str, _: &Values) -> Result<String, String> {
        command.strip_prefix("echo ").map(str::to_owned).ok_or_else(|| "exit status: 127".to_owned())
    }

    fn run(&self, arguments: &[&str], variables: &Values) -> Result<(), String> {
        self.script_variables.replace(variables.clone());
        self.ran.borrow_mut().push(arguments.join(" "));
        Ok(())
    }

    fn mark(&self, path: &str) {
        self.ran.borrow_mut().push(format!("mark {path}"));
    }
}

const OF_KLAMM: &str = "version=1\nklamm.format=3";
const OF_KAFKA: &str = "version=1";

impl Container {
    fn file(mut self, path: &str, content: &str) -> Self {
        self.files.insert(path.to_owned(), content.to_owned());
        self
    }

    fn volume(mut self, point: &str) -> Self {
        self.mounts.push(Mount { point: point.to_owned(), ..Mount::default() });
        self
    }

    fn plan(&self, start: StartCommand, arguments: &str, variables: &str) -> Result<Started, String> {
        let variables =
            pairs(&format!("XDG_DATA_HOME=/var/lib/kafka\nKLAMM_ADMIN_LISTEN=0.0.0.0:9404\n{variables}"));
        let plan = make(start, arguments.split_whitespace().map(str::to_owned).collect(), variables, self);
        let plan = plan.map_err(|error| error.0)?;
        let mut keys =
            plan.variables.get("KLAMM_CONFIG").map(|path| pairs(&self.files[path])).unwrap_or_default();
        let variables = plan.variables.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        keys.extend(file::from_environment(variables).expect("valid variables"));
        Ok(Started { keys, plan })
    }

    fn start(&self, variables: &str) -> Started {
        self.plan(StartCommand::Variables, "", variables).expect("a plan")
    }

    fn error(&self, variables: &str) -> String {
        self.plan(StartCommand::Variables, "", variables).expect_err("no plan")
    }
}

/// A plan with the keys that klamm reads from its file and variables.
#[derive(Debug)]
struct Started {
    plan: LaunchPlan,
    keys: Values,
}

impl Started {
    fn key(&self, key: &str) -> &str {
        self.keys.get(key).map_or("", String::as_str)
    }

    fn variable(&self, name: &str) -> &str {
        self.plan.variables.get(name).map_or("", String::as_str)
    }

    fn warnings(&self) -> String {
        self.plan.handover.warnings.join("\n")
    }

    /// The listeners that klamm opens, after its own checks.
    fn listeners(&self) -> String {
        let config = BrokerConfig::from_static(self.keys.clone()).expect("a valid configuration");
        let shown = listener::listeners(&config).expect("valid listeners").into_iter().map(|one| match &one
            .advertised
        {
            Some((host, port)) => format!("{one} as {host}:{port}"),
            None => one.to_string(),
        });
        shown.collect::<Vec<_>>().join(", ")
    }
}

fn start(variables: &str) -> Started {
    Container::default().start(variables)
}

fn redpanda(flags: &str, variables: &str) -> Result<Started, String> {
    Container::default().plan(StartCommand::Redpanda, flags, variables)
}

#[test]
fn without_listeners_the_host_and_other_containers_are_served() {
    let plain = start("KAFKA_LISTENERS=\nKAFKA_ADVERTISED_LISTENERS=");
    assert_eq!(plain.variable("KLAMM_LISTEN"), "HOST://:9092,CONTAINERS://:29092");
    assert_eq!(plain.variable("KLAMM_ADVERTISE"), "CONTAINERS://box:29092");
    assert_eq!((plain.variable("KLAMM_PUBLISHED_PORT"), plain.warnings().as_str()), ("9092", ""));
    assert_eq!(plain.keys, pairs("log.dirs=/var/lib/kafka/data"));
    for variables in ["KAFKA_ADVERTISED_HOST_NAME=kafka", "HOSTNAME_COMMAND=echo kafka"] {
        let named = start(variables);
        assert_eq!(named.variable("KLAMM_ADVERTISE"), "HOST://kafka:9092,CONTAINERS://box:29092");
        assert_eq!(named.keys, plain.keys);
    }
    assert_eq!(start("KLAMM_ADVERTISE=a:1").variable("KLAMM_ADVERTISE"), "a:1");
}

#[test]
fn missing_listeners_are_derived_as_each_image_does() {
    for (variables, expected) in [
        ("KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka:29092", "PLAINTEXT://:29092 as kafka:29092"),
        ("KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9092,", "PLAINTEXT://:9092 as localhost:9092"),
        (
            "KAFKA_CFG_ADVERTISED_LISTENERS=PLAINTEXT://localhost:19092",
            "PLAINTEXT://:9092 as localhost:19092",
        ),
        ("KAFKA_CFG_LISTENERS=A://:1\nKAFKA_CFG_ADVERTISED_LISTENERS=A://kafka:1", "A://:1 as kafka:1"),
        ("KAFKA_LISTENERS=A://:1\nKAFKA_ADVERTISED_LISTENERS=A://:2", "A://:1 as box:2"),
        ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT", "PLAINTEXT://:9092"),
        ("KAFKA_PORT=9094\nKAFKA_ADVERTISED_HOST_NAME=kafka", "PLAINTEXT://:9094 as kafka:9094"),
        ("KAFKA_LISTENERS=A://:1\nKAFKA_ADVERTISED_HOST_NAME=h\nKAFKA_ADVERTISED_PORT=2", "A://:1 as h:2"),
        (
            "KAFKA_CFG_ADVERTISED_LISTENERS=PLAINTEXT://h:7\nKAFKA_CONTROLLER_QUORUM_VOTERS=1@h:7",
            "PLAINTEXT://:9092 as h:7",
        ),
        ("KAFKA_LISTENERS=A://:1\nKAFKA_PORT=tcp://10.0.0.1:9092", "A://:1"),
        (
            "KAFKA_LISTENERS=A://:1\nKAFKA_ADVERTISED_LISTENERS=A://_{HOSTNAME_COMMAND}:_{PORT_COMMAND}
             HOSTNAME_COMMAND=echo h\nPORT_COMMAND=echo 7",
            "A://:1 as h:7",
        ),
        (
            "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka:29092,PLAINTEXT_HOST://localhost:7",
            "PLAINTEXT://:29092 as kafka:29092, PLAINTEXT_HOST://:7 as localhost:7, PLAINTEXT_HOST_9092://:9092 as localhost:7",
        ),
        (
            "KAFKA_ADVERTISED_LISTENERS=A://kafka:1\nKAFKA_CONTROLLER_QUORUM_VOTERS=1@kafka:2
             KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=A:PLAINTEXT\nKAFKA_CONTROLLER_LISTENER_NAMES=VOTE",
            "A://:1 as kafka:1, VOTE://:2",
        ),
        (
            "KAFKA_ADVERTISED_LISTENERS=A://kafka:1\nKAFKA_CONTROLLER_QUORUM_VOTERS=1@kafka:1",
            "A://:1 as kafka:1",
        ),
        ("KAFKA_PROCESS_ROLES=controller\nKAFKA_CONTROLLER_QUORUM_VOTERS=1@kafka:2", "CONTROLLER://:2"),
        (
            "KAFKA_CFG_LISTENERS=A://:1,CONTROLLER://:2\nKAFKA_CFG_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=kafka:2",
            "A://:1, CONTROLLER://:2 as kafka:2",
        ),
        (
            "KAFKA_CFG_LISTENERS=A://:1,CONTROLLER://:2\nKAFKA_CFG_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=other:2",
            "A://:1, CONTROLLER://:2",
        ),
    ] {
        let started = start(variables);
        assert_eq!(started.listeners(), expected, "{variables}");
        assert_eq!((started.variable("KLAMM_LISTEN"), started.warnings().as_str()), ("", ""), "{variables}");
    }
}

#[test]
fn no_plaintext_listener_is_opened_next_to_secured_ones() {
    let container = Container::default().file("/own", "listeners=SSL://:1");
    for arguments in [
        "--override listeners=SSL://:1",
        "--override=listeners=SSL://:1",
        "KLAMM_OVERRIDE=node.id=1;listeners=SSL://:1",
        "--listen SSL://:1",
        "-c /own",
        "--config=/own",
    ] {
        let started = container.plan(StartCommand::Variables, arguments, "").expect("a plan");
        assert_eq!((started.variable("KLAMM_LISTEN"), started.key("listeners")), ("", ""), "{arguments}");
    }
    let map = "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=A:SSL";
    let secured = start(&format!(
        "{map}\nKAFKA_ADVERTISED_LISTENERS=A://kafka:1\nKAFKA_CONTROLLER_QUORUM_VOTERS=1@kafka:2"
    ));
    assert_eq!(secured.key("listener.security.protocol.map"), "A:SSL");
    assert!(container.error("ALLOW_PLAINTEXT_LISTENER=no").contains("forbids plaintext"));
    assert_eq!(start("ALLOW_PLAINTEXT_LISTENER=no\nKAFKA_CFG_LISTENERS=SSL://:1").warnings(), "");
}

#[test]
fn unreachable_listeners_and_a_shared_http_port_are_reported() {
    assert!(start("KAFKA_LISTENERS=A://localhost:1,CONTROLLER://:2").warnings().ends_with("write A://:1"));
    let second = Container { taken_port: 9404, ..Container::default() };
    assert_eq!(second.start("").variable("KLAMM_ADMIN_LISTEN"), "0.0.0.0:0");
    assert_eq!(second.start("KLAMM_ADMIN_LISTEN=:9404").variable("KLAMM_ADMIN_LISTEN"), ":9404");
}

#[test]
fn variables_of_the_scripts_are_applied_or_reported() {
    let started = start(
        "KAFKA_ENABLE_KRAFT=yes\nKAFKA_MAX_MESSAGE_BYTES=5\nKAFKA_NODE_ID_COMMAND=echo 4\nRACK_COMMAND=echo r
         KAFKA_BROKER_ID=-1\nKAFKA_REST_HOST_NAME=x\nKAFKA_AUTHORIZER_CLASS_NAME=kafka.security.authorizer.AclAuthorizer",
    );
    let expected = "message.max.bytes=5\nnode.id=4\nbroker.rack=r\nlog.dirs=/var/lib/kafka/data
                    listener.security.protocol.map=HOST:PLAINTEXT,CONTAINERS:PLAINTEXT
                    authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    assert_eq!(started.keys, pairs(expected));
    assert!(started.warnings().starts_with("KAFKA_REST_HOST_NAME has no effect: klamm has no REST proxy"));
    assert_eq!(start("KAFKA_MAX_MESSAGE_BYTES=5").key("message.max.bytes"), "");
    assert_eq!(
        start("KAFKA_AUTHORIZER_CLASS_NAME=com.example.Own").key("authorizer.class.name"),
        "com.example.Own"
    );
    assert!(
        Container::default().error("HOSTNAME_COMMAND=docker info").starts_with("HOSTNAME_COMMAND failed")
    );

    assert_eq!(start("KAFKA_CREATE_TOPICS=\"a:1:1,b:2:1\"").variable("KAFKA_CREATE_TOPICS"), "a:1:1,b:2:1");
    let separated = start("KAFKA_CREATE_TOPICS=a:1:1:compact,delete;b:2:1\nKAFKA_CREATE_TOPICS_SEPARATOR=;");
    assert_eq!(separated.plan.arguments, ["--topic=a:1:1:compact,delete", "--topic=b:2:1"]);

    let formatted = start("KAFKA_INITIAL_CONTROLLERS=1@kafka:2:x\nKAFKA_CLUSTER_ID=c").plan.format;
    assert_eq!(
        formatted.expect("a format step").join(" "),
        "format --ignore-formatted --cluster-id c --initial-controllers 1@kafka:2:x"
    );
}

#[test]
fn format_agrees_with_the_broker_that_follows() {
    let format = |arguments, variables| {
        let started =
            Container::default().volume("/bitnami").plan(StartCommand::Format, arguments, variables);
        let started = started.expect("a plan");
        assert_eq!(started.key("log.dirs"), "/bitnami/kafka/data");
        started.plan.arguments.join(" ")
    };
    assert_eq!(format("format -t a", ""), "format -t a --standalone");
    assert_eq!(format("format -s --cluster-id=a", "CLUSTER_ID=b"), "format -s --cluster-id=b");
    assert_eq!(format("format -t t", "CLUSTER_ID=b\nKAFKA_CONTROLLER_QUORUM_VOTERS=1@h:1"), "format -t b");
}

#[test]
fn the_plain_variable_of_a_listener_key_wins_as_in_all_images() {
    let both = start("KAFKA_CFG_LISTENERS=A://:1\nKAFKA_LISTENERS=B://:2");
    assert_eq!(both.listeners(), "B://:2");
    assert_eq!(both.warnings(), "KAFKA_CFG_LISTENERS has no effect: KAFKA_LISTENERS is set");
}

#[test]
fn init_scripts_run_once() {
    let scripts = || {
        Container::default()
            .file("/docker-entrypoint-initdb.d/a.sh", "")
            .file("/docker-entrypoint-initdb.d/b.txt", "")
    };
    let first = scripts();
    first.start("");
    let mark = "/bitnami/kafka/.user_scripts_initialized";
    assert_eq!(first.ran.take(), ["/docker-entrypoint-initdb.d/a.sh", &format!("mark {mark}")]);
    let second = scripts().file(mark, "");
    second.start("");
    assert!(second.ran.take().is_empty());
}

#[test]
fn a_mounted_file_is_read_with_the_precedence_of_its_image() {
    let (file, variables) = ("listeners=SSL://:1\nlog.dirs=/bitnami/kafka/own", "KAFKA_CFG_LISTENERS=A://:2");
    let container = || Container::default().file("/bitnami/kafka/config/server.properties", file);
    let bitnami = container().volume("/bitnami").start(variables);
    assert_eq!((bitnami.key("listeners"), bitnami.key("log.dirs")), ("SSL://:1", "/bitnami/kafka/own"));
    assert!(bitnami.warnings().starts_with("KAFKA_CFG_LISTENERS has no effect"));
    let upgraded = container()
        .volume("/bitnami")
        .volume("/var/lib/kafka/data")
        .file("/var/lib/kafka/data/meta.properties", OF_KLAMM)
        .start("");
    assert_eq!(upgraded.key("log.dirs"), "/var/lib/kafka/data");
    assert!(upgraded.warnings().starts_with("log.dirs=/bitnami/kafka/own has no effect"));
    let apache = Container::default().file("/mnt/shared/config/server.properties", file).start(variables);
    assert_eq!((apache.key("listeners"), apache.key("log.dirs")), ("A://:2", "/bitnami/kafka/own"));
    let started = Container::default().file("/f", "advertised.listeners=PLAINTEXT://h:1").plan(
        StartCommand::File,
        "/f",
        "",
    );
    assert_eq!(started.expect("a plan").listeners(), "PLAINTEXT://:9092 as h:1");
}

#[test]
fn a_changed_sample_file_is_not_silently_ignored() {
    let with = |content| {
        let container = Container::default().file("/etc/kafka/kraft/server.properties", "a=1");
        container.file("/opt/kafka/config/server.properties", content)
    };
    assert_eq!(with("a=1").start("").warnings(), "");
    assert!(with("a=2").start("").warnings().contains("is not read"));
    assert!(
        with("ssl.client.auth=required").error("KAFKA_ZOOKEEPER_CONNECT=zk").contains("set KLAMM_CONFIG")
    );
}

#[test]
fn the_data_goes_to_the_volume_of_any_image() {
    for (volume, expected) in [
        ("/var/lib/kafka/data", "/var/lib/kafka/data"),
        ("/var/lib/kafka", "/var/lib/kafka/klamm-data"),
        ("/bitnami", "/bitnami/kafka/data"),
        ("/bitnami/kafka", "/bitnami/kafka/data"),
        ("/bitnami/kafka/data", "/bitnami/kafka/data"),
        ("/kafka", "/kafka/kafka-logs-1"),
        ("/var/lib/redpanda", "/var/lib/redpanda/data"),
        ("/tmp/kraft-combined-logs", "/tmp/kraft-combined-logs"),
        ("/etc/kafka/secrets", "/var/lib/kafka/data"),
    ] {
        let started = Container::default().volume(volume).start("");
        assert_eq!((started.key("log.dirs"), started.warnings().as_str()), (expected, ""), "{volume}");
        assert_eq!(started.variable("KLAMM_SECRETS_DIR"), format!("{expected}/klamm-tls"));
    }
    let scripts = Container::default().volume("/kafka").file("/kafka/init.sh", "").start("");
    assert_eq!((scripts.key("log.dirs"), scripts.warnings().as_str()), ("/var/lib/kafka/data", ""));
}

#[test]
fn existing_data_is_preferred_and_unused_volumes_are_refused() {
    let bitnami =
        || Container::default().volume("/bitnami").file("/bitnami/kafka/data/meta.properties", OF_KAFKA);
    let of_kafka = bitnami().volume("/var/lib/kafka/data").start("");
    assert_eq!(of_kafka.key("log.dirs"), "/bitnami/kafka/data");
    assert_eq!(of_kafka.variable("KLAMM_SECRETS_DIR"), "/var/lib/kafka/data/klamm-tls");
    let upgraded = bitnami().file("/var/lib/kafka/data/meta.properties", OF_KLAMM).error("");
    assert!(upgraded.contains("set KLAMM_DATA_DIR=/bitnami/kafka/data and KLAMM_IMPORT=true"), "{upgraded}");
    let imported = Container::default().volume("/bitnami").volume("/var/lib/kafka/data");
    let imported =
        imported.file("/bitnami/kafka/data/__cluster_metadata-0.klamm-future/meta.properties", OF_KLAMM);
    assert_eq!(imported.start("").key("log.dirs"), "/bitnami/kafka/data");
    let earlier =
        Container::default().volume("/var/lib/kafka").file("/var/lib/kafka/klamm/meta.properties", OF_KLAMM);
    assert_eq!(earlier.start("").key("log.dirs"), "/var/lib/kafka/klamm");

    let elsewhere = Container::default().volume("/var/lib/kafka/data").error("KAFKA_LOG_DIRS=/tmp/logs");
    assert!(elsewhere.starts_with("the volume at /var/lib/kafka/data would not be used"), "{elsewhere}");
    assert!(Container::default().volume("/srv/data").error("").contains("KLAMM_DATA_DIR=/srv/data"));
    Container::default().volume("/srv/data").start("KLAMM_EPHEMERAL=true");
    let of_root = Container { denied: vec!["/kafka"], ..Container::default() }.volume("/kafka");
    assert!(of_root.error("").contains("Add `user: \"0\"`"));
}

#[test]
fn a_second_volume_is_refused_only_if_it_has_data() {
    let two = || Container::default().volume("/var/lib/kafka/data").volume("/var/lib/kafka/log");
    assert_eq!(two().start("").warnings(), "");
    let used = two().file("/var/lib/kafka/log/meta.properties", OF_KLAMM);
    assert!(used.error("").contains("KLAMM_DATA_DIR=/var/lib/kafka/log"));
}

#[test]
fn an_authorizer_works_with_the_listeners_that_the_image_chooses() {
    let map = |more: &str| {
        let started =
            start(&format!("KAFKA_AUTHORIZER_CLASS_NAME={}\n{more}", klamm_config::security::AUTHORIZER));
        started.key("listener.security.protocol.map").to_owned()
    };
    assert_eq!(map(""), "HOST:PLAINTEXT,CONTAINERS:PLAINTEXT");
    assert_eq!(map("KAFKA_ADVERTISED_LISTENERS=PLAINTEXT_HOST://h:9092"), "PLAINTEXT_HOST:PLAINTEXT");
    assert_eq!(
        [map("KAFKA_SASL_ENABLED_MECHANISMS=PLAIN"), map("KAFKA_ADVERTISED_LISTENERS=OUT://h:1")],
        ["", ""]
    );
}

#[test]
fn the_security_settings_of_older_bitnami_images_are_applied() {
    let started = start("KAFKA_CFG_TLS_TYPE=PEM\nKAFKA_CFG_TLS_CLIENT_AUTH=required");
    assert_eq!(
        ["KAFKA_TLS_TYPE", "KAFKA_TLS_CLIENT_AUTH"].map(|name| started.variable(name)),
        ["PEM", "required"]
    );
    let both = "KAFKA_CFG_TLS_CLIENT_AUTH=required\nKAFKA_TLS_CLIENT_AUTH=none";
    assert!(Container::default().error(both).contains("differ"));
    let former =
        || Container::default().file("/opt/bitnami/kafka/conf/server.properties", "listeners=SSL://:1");
    let started = former().start("KAFKA_CFG_LISTENERS=A://:2");
    assert_eq!(started.key("listeners"), "SSL://:1");
    assert_eq!(started.variable("KAFKA_MOUNTED_CONF_DIR"), "/opt/bitnami/kafka/conf");
    assert!(former().file("/bitnami/kafka/config/kafka_jaas.conf", "").error("").contains("both have files"));
}

#[test]
fn initial_controllers_are_formatted_if_there_is_nothing_to_import() {
    let variables = "KAFKA_INITIAL_CONTROLLERS=1@kafka:2:x\nKAFKA_CLUSTER_ID=c\nKLAMM_IMPORT=true";
    assert!(start(variables).plan.format.is_some());
    let used = Container::default().file("/var/lib/kafka/data/meta.properties", "version=1\ncluster.id=c");
    assert!(used.start(variables).plan.format.is_none());
}

#[test]
fn a_broker_that_ran_alone_does_not_split_the_cluster_that_it_is_told_to_join() {
    let (mark, _) = start("KAFKA_ZOOKEEPER_CONNECT=zk").plan.handover.mark.expect("a mark");
    let used = Container::default().file(&mark, "");
    assert!(used.error("KAFKA_CONTROLLER_QUORUM_VOTERS=1@a:9092,2@b:9092").contains("formed alone"));
    assert_eq!(used.start("KAFKA_CONTROLLER_QUORUM_VOTERS=1@a:9092").plan.handover.mark, None);
}

#[test]
fn only_a_broker_stands_in_for_its_zookeeper() {
    let behind = |zookeeper, variables| broker_behind(zookeeper, pairs(variables), &Container::default());
    let broker = "KAFKA_ZOOKEEPER_CONNECT=zk:2181\nKAFKA_LISTENERS=SSL://:1,IN://0.0.0.0:2";
    assert_eq!(behind("zk", broker).as_deref(), Some("localhost:2"));
    assert_eq!(behind("other:2181", broker), None);
    assert_eq!(behind("zk:2181", "KAFKA_ZOOKEEPER_CONNECT=zk:2181"), None);
}

#[test]
fn redpandas_flags_become_listeners_and_keys() {
    let started = redpanda(
        "--kafka-addr out://0.0.0.0:1,in://0.0.0.0:2 --advertise-kafka-addr=out://localhost:1,in://kafka:2 --smp 1 \
         --check=false --node-id 0 --mode dev-container --set redpanda.auto_create_topics_enabled=false \
         --set=log_retention_ms=-1 --set redpanda.enable_sasl=false --pandaproxy-addr 0.0.0.0:8082",
        "",
    )
    .expect("a plan");
    assert_eq!(started.listeners(), "OUT://0.0.0.0:1 as localhost:1, IN://0.0.0.0:2 as kafka:2");
    let keys = ["node.id", "auto.create.topics.enable", "log.retention.ms", "inter.broker.listener.name"];
    assert_eq!(keys.map(|key| started.key(key)), ["0", "false", "-1", "IN"]);
    let warnings = started.warnings();
    assert!(warnings.starts_with("--smp has no effect") && warnings.contains("no HTTP proxy"), "{warnings}");
    let listeners = |flags, variables| redpanda(flags, variables).expect("a plan").listeners();
    assert_eq!(listeners("--advertise-kafka-addr A://kafka", ""), "PLAINTEXT://0.0.0.0:9092 as kafka:9092");
    assert_eq!(listeners("", "REDPANDA_KAFKA_ADDRESS=SSL://0.0.0.0:1"), "SSL://0.0.0.0:1");
    assert_eq!(
        redpanda("", "").expect("a plan").variable("KLAMM_LISTEN"),
        "HOST://:9092,CONTAINERS://:29092"
    );
}

#[test]
fn redpandas_seeds_form_one_cluster() {
    let node = |name: &str| {
        let flags = format!(
            "--advertise-rpc-addr {name}:33145 --seeds one:33145,two --advertise-kafka-addr {name}:9092"
        );
        redpanda(&flags, "").expect("a plan")
    };
    assert_eq!(
        node("one").listeners(),
        "PLAINTEXT://0.0.0.0:9092 as one:9092, CONTROLLER://:33145 as one:33145"
    );
    assert_eq!(node("one").key("controller.quorum.bootstrap.servers"), "");
    assert_eq!(node("two").key("controller.quorum.bootstrap.servers"), "one:33145");
}

#[test]
fn redpandas_files_are_read() {
    let yaml = "redpanda:\n  kafka_api:\n    - {name: a, address: 0.0.0.0, port: 1}\n  admin: {address: 0.0.0.0, port: 2}\n";
    let container = Container::default()
        .file("/etc/redpanda/redpanda.yaml", yaml)
        .file("/etc/redpanda/.bootstrap.yaml", "default_topic_partitions: 3")
        .file(SETTINGS_FILE, "redpanda.advertised_kafka_api={address: h, port: 5}\n");
    let started = container.start("");
    assert_eq!((started.listeners().as_str(), started.key("num.partitions")), ("A://0.0.0.0:1 as h:5", "3"));
    assert_eq!(started.plan.handover.redpanda.expect("the endpoints").address.1, 2);
}

#[test]
fn redpandas_security_is_applied_or_refused() {
    let user = "RP_BOOTSTRAP_USER=admin:secret:SCRAM-SHA-512";
    let secured = redpanda("--set redpanda.enable_sasl=true --set redpanda.superusers='[\"admin\"]'", user)
        .expect("a plan");
    assert_eq!(
        (secured.variable("KLAMM_USERS"), secured.variable("KLAMM_ALLOW")),
        ("admin:secret", "admin: all")
    );
    assert!(redpanda("", user).expect("a plan").warnings().starts_with("RP_BOOTSTRAP_USER has no effect"));
    for (flags, variables, expected) in [
        ("--set redpanda.enable_sasl=true", "", "needs a first user"),
        ("--set enable_sasl=true", user, "nobody could use"),
        ("--kafka-addr a://:1|sasl,b://:2", user, "only some listeners"),
        ("--set redpanda.kafka_enable_authorization=true", user, "only some listeners"),
        (
            "--set redpanda.kafka_api[0].authentication_method=sasl --kafka-addr a://:1",
            "",
            "needs a first user",
        ),
        ("--set redpanda.kafka_api_tls[0].enabled=true", "", "kafka_api_tls"),
        ("--set redpanda.kafka_noproduce_topics=[a]", "", "kafka_noproduce_topics"),
        ("--set redpanda.oidc_discovery_url=https://idp", "", "oidc_discovery_url"),
    ] {
        let error = redpanda(flags, variables).expect_err(flags);
        assert!(error.contains(expected), "{flags}: {error}");
    }
}

#[test]
fn keys_in_the_files_of_the_scripts_are_not_dropped() {
    let (confluent, apache) = ("/etc/kafka/kafka.properties", "/etc/kafka/docker/server.properties");
    let with = |path, content| Container::default().file(path, content);
    for path in [confluent, apache] {
        let started = with(path, "listeners=SSL://:1").start("");
        assert_eq!((started.key("listeners"), started.variable("KLAMM_LISTEN")), ("SSL://:1", ""), "{path}");
    }
    assert_eq!(with(confluent, "# empty").start("").variable("KLAMM_CONFIG"), "");
    let open =
        "KAFKA_LISTENERS=A://:1\nKAFKA_NUM_PARTITIONS=2\nKAFKA_LISTENER_SECURITY_PROTOCOL_MAP=A:PLAINTEXT";
    for secured in ["listeners=SSL://:1", "listener.security.protocol.map=A:SSL"] {
        assert!(with(confluent, secured).error(open).contains("different values"), "{secured}");
    }
    assert!(with(confluent, "num.partitions=3").start(open).warnings().starts_with("num.partitions in /etc"));
    assert!(with(apache, "listeners=SSL://:1").error(open).starts_with(apache));
    let replaced = with(apache, "num.partitions=3").start(open);
    assert!(replaced.warnings().starts_with(apache) && replaced.variable("KLAMM_CONFIG").is_empty());
}

#[test]
fn variables_grant_no_access_next_to_bitnamis_mounted_file() {
    let container = Container::default().file("/bitnami/kafka/config/server.properties", "num.partitions=2");
    let started = container.start("KAFKA_CFG_ALLOW_EVERYONE_IF_NO_ACL_FOUND=true");
    assert_eq!(started.key("allow.everyone.if.no.acl.found"), "");
    assert!(started.warnings().ends_with("may grant access"));
}

#[test]
fn a_lasting_volume_at_tmp_is_the_last_choice() {
    let with = |is_in_memory| Container {
        mounts: vec![Mount { point: "/tmp".to_owned(), is_in_memory, ..Mount::default() }],
        ..Container::default()
    };
    let started = with(false).start("");
    assert_eq!(started.key("log.dirs"), "/tmp/kafka-logs");
    assert_eq!(with(true).start("").key("log.dirs"), "/var/lib/kafka/data");
    assert_eq!(with(false).volume("/bitnami").start("").key("log.dirs"), "/bitnami/kafka/data");
    assert!(
        with(false).error("KAFKA_LOG_DIRS=/srv/kafka").starts_with("the volume at /tmp would not be used")
    );
    for started in [
        with(true).start(""),
        with(false).start("KAFKA_LOG_DIRS=/tmp/logs"),
        with(false).volume("/bitnami").start(""),
    ] {
        assert_eq!(started.warnings(), "");
    }
}

#[test]
fn log_dirs_may_name_a_volume_in_which_the_image_has_directories() {
    for (volume, expected) in [
        ("/var/lib/kafka", "/var/lib/kafka/klamm-data"),
        ("/bitnami/kafka", "/bitnami/kafka/data"),
        ("/var/lib/redpanda", "/var/lib/redpanda/data"),
    ] {
        let variables = format!("KAFKA_LOG_DIRS={volume}/");
        let started = Container::default().volume(volume).start(&variables);
        assert_eq!((started.key("log.dirs"), started.warnings().as_str()), (expected, ""));
        assert_eq!(started.variable("KLAMM_SECRETS_DIR"), format!("{expected}/klamm-tls"));
        for content in [OF_KLAMM, OF_KAFKA] {
            let used =
                Container::default().volume(volume).file(&format!("{volume}/meta.properties"), content);
            assert_eq!(used.start(&format!("KAFKA_LOG_DIRS={volume}")).key("log.dirs"), volume);
        }
    }
}

#[test]
fn a_replaced_first_seed_joins_the_running_cluster() {
    let flags = "--advertise-rpc-addr rp-0 --seeds rp-0,rp-1,rp-2";
    let started =
        Container { neighbour: "rp-2", ..Container::default() }.plan(StartCommand::Redpanda, flags, "");
    let started = started.expect("a plan");
    let keys = ["controller.quorum.bootstrap.servers", "node.id"];
    assert_eq!(keys.map(|key| started.key(key)), ["rp-1:33145,rp-2:33145", "1"]);
}

#[test]
fn a_volume_with_only_hidden_files_is_empty() {
    let with = |point| Container::default().volume(point).file(&format!("{point}/.gitkeep"), "");
    assert_eq!(with("/kafka").start("").key("log.dirs"), "/kafka/kafka-logs-1");
    assert!(with("/srv").error("").starts_with("the volume at /srv would not be used"));
}

#[test]
fn a_repeated_format_for_cp_kafka_keeps_the_cluster_id() {
    let container = Container::default()
        .file("/var/lib/kafka/data/meta.properties", &format!("{OF_KLAMM}\ncluster.id=old"))
        .file("/etc/kafka/kafka.properties", "");
    let id = |more: &str| {
        let started = container.plan(StartCommand::Format, &format!("format -t new {more}"), "");
        started.expect("a plan").plan.arguments.swap_remove(2)
    };
    assert_eq!(id("--ignore-formatted -c /etc/kafka/kafka.properties"), "old");
    assert_eq!([id("--ignore-formatted"), id("-c /etc/kafka/kafka.properties")], ["new", "new"]);
}

#[test]
fn redpandas_nodes_get_distinct_ids_without_asking() {
    let id = |container: Container, flags: &str| {
        let started =
            container.plan(StartCommand::Redpanda, &format!("--seeds rp-0 --advertise-rpc-addr {flags}"), "");
        started.expect("a plan").key("node.id").to_owned()
    };
    let fresh = |flags| id(Container::default(), flags);
    assert_eq!(["rp-0", "rp-1", "rp-2", "rp-2 --node-id 7"].map(fresh), ["", "2", "3", "7"]);
    let hashed = BTreeSet::from(["left", "right", "rp-0:1", "rp-0:2", "other-1"].map(fresh));
    assert!(hashed.len() == 5 && hashed.iter().all(|id| id.len() > 3), "{hashed:?}");
    let used =
        Container::default().file("/var/lib/kafka/data/meta.properties", &format!("{OF_KLAMM}\nnode.id=5"));
    assert_eq!(id(used, "rp-1"), "5");
}

#[test]
fn users_that_are_added_before_the_start_become_initial_users() {
    let lines = |line: &str| scram::lines_of(&line.split(' ').map(str::to_owned).collect::<Vec<_>>());
    let add = "--zookeeper zk --alter --add-config SCRAM-SHA-256=[password=a],SCRAM-SHA-512=[password=b]";
    let first = lines(&format!("{add} --entity-type users --entity-name u")).expect("credentials");
    let second = lines("--zookeeper=zk --alter --user u --add-config=SCRAM-SHA-512=[password=c]")
        .expect("credentials");
    for other in
        [",producer_byte_rate=1 --user u", " --user u --client c", " --entity-type topics --entity-name u"]
    {
        assert_eq!(lines(&format!("{add}{other}")), None, "{other}");
    }
    let container = || Container::default().file(scram::FILE, &format!("{first}{second}"));
    assert_eq!(
        container().start("").plan.format.expect("a format step").join(" "),
        "format --standalone --add-scram=SCRAM-SHA-256=[name=u,password=a] --add-scram=SCRAM-SHA-512=[name=u,password=c]"
    );
    let used = container()
        .file("/var/lib/kafka/data/meta.properties", &format!("{OF_KLAMM}\ncluster.id=c"))
        .start("");
    assert!(used.plan.format.is_none() && used.warnings().contains("only adds users to the founder"));

    let (script, tool) = ("bash -c kafka-configs; exec /run.sh", "/usr/bin/klamm container configs --alter");
    assert!(scram::is_before_start(&format!("{script}\n{tool}")));
    assert!(!scram::is_before_start(&format!("bash -c kafka-configs\n{tool}")));
    for broker in ["/usr/bin/klamm", "/usr/bin/klamm --tls", "/usr/bin/klamm container start"] {
        assert!(!scram::is_before_start(&format!("{script}\n{broker}\n{tool}")), "{broker}");
    }
}
