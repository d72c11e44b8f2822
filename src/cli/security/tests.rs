use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use tempfile::TempDir;

use super::*;
use crate::cli::node_options::USERS_FILE;
use crate::cli::{CommandLine, Settings};
use klamm_config::describe;
use klamm_security::principal::NODE_USER;
use klamm_security::sasl::Mechanism;

const BOTH: &str = "--tls --user alice:secret";

/// Home directory of a machine.
struct Home(TempDir);

/// Parses a command line in which `_` after `--allow` stands for a space.
fn invocation(line: &str, variables: &[(&str, &str)]) -> Result<CommandLine, String> {
    let word =
        |word: &str| if word.starts_with("--allow=") { word.replace('_', " ") } else { word.to_owned() };
    let arguments: Vec<OsString> =
        ["klamm"].into_iter().chain(line.split_whitespace()).map(|one| word(one).into()).collect();
    let variables = variables.iter().map(|(name, value)| (name.into(), value.into()));
    CommandLine::parse(&arguments, variables).map_err(|error| error.to_string())
}

impl Home {
    fn new() -> Self {
        Self(TempDir::new().unwrap())
    }

    fn secrets(&self) -> PathBuf {
        self.0.path().join("klamm-tls")
    }

    fn settings(&self, line: &str, keys: &[&str]) -> Result<Settings, String> {
        self.settings_with(line, keys, &[])
    }

    fn settings_with(
        &self,
        line: &str,
        keys: &[&str],
        variables: &[(&str, &str)],
    ) -> Result<Settings, String> {
        let home = [("XDG_DATA_HOME", self.0.path().to_str().unwrap())];
        let CommandLine { mut options, environment, .. } = invocation(line, &[&home, variables].concat())?;
        options.overrides.extend(keys.iter().map(|key| (*key).to_owned()));
        options.settings(&environment).map_err(|error| error.0)
    }
}

fn protocols(settings: &Settings) -> String {
    let shown = settings.listeners.iter().map(|one| format!("{}:{}", one.name, one.protocol.name()));
    shown.collect::<Vec<_>>().join(",")
}

fn plain_options(settings: &Settings, listener: &str) -> Values {
    settings.broker.login_module(listener, Mechanism::Plain).unwrap().unwrap().options
}

#[test]
fn every_listener_gets_the_protection_and_none_loses_any() {
    let map = |pairs: &str| format!("listener.security.protocol.map={pairs}");
    let cases: &[(&str, &[&str], &str)] = &[
        (BOTH, &[], "SASL_SSL:SASL_SSL"),
        (
            BOTH,
            &[
                "listeners=IN://:1,OUT://:2,CONTROLLER://:3",
                &map("IN:PLAINTEXT,OUT:PLAINTEXT,CONTROLLER:PLAINTEXT"),
            ],
            "IN:SASL_SSL,OUT:SASL_SSL,CONTROLLER:SASL_SSL",
        ),
        (BOTH, &["listeners=plaintext://:1,CONTROLLER://:2"], "SASL_SSL:SASL_SSL,CONTROLLER:SASL_SSL"),
        (BOTH, &[&map("SASL_SSL:SASL_SSL")], "SASL_SSL:SASL_SSL"),
        ("--tls", &["listeners=PLAINTEXT://:1,SSL://:2"], "PLAINTEXT:SSL,SSL:SSL"),
        ("--tls", &["listeners=A://:1,B://:2", &map("A:PLAINTEXT,B:SASL_PLAINTEXT")], "A:SSL,B:SASL_SSL"),
        (
            "--user a:b",
            &["listeners=SSL://:1,PLAINTEXT_HOST://:2"],
            "SSL:SASL_SSL,SASL_PLAINTEXT_HOST:SASL_PLAINTEXT",
        ),
    ];
    for (line, keys, expected) in cases {
        assert_eq!(protocols(&Home::new().settings(line, keys).unwrap()), *expected, "{line} {keys:?}");
    }
    let error = Home::new().settings("--tls", &["listeners=A://:1", &map("B:SASL_SSL")]).unwrap_err();
    assert!(error.contains("No security protocol defined for listener A"), "{error}");
}

#[test]
fn an_address_without_a_protocol_does_not_replace_a_secured_listener() {
    let secured = "listeners=SASL_SSL://:1";
    for line in ["--listen :2", "--listen HOST://:2", "--listen :2 --tls", "--listen :2 --user a:b"] {
        let error = Home::new().settings(line, &[secured]).unwrap_err();
        assert!(error.contains("less protection: use --listen SASL_SSL://:2"), "{line}: {error}");
    }
    let mapped = [
        "listeners=IN://:1,OUT://:3",
        "listener.security.protocol.map=IN:PLAINTEXT,OUT:SSL,PLAINTEXT:PLAINTEXT",
    ];
    assert!(Home::new().settings("--listen :2", &mapped).unwrap_err().contains("listener OUT"));
    for (line, expected) in [
        ("--listen SASL_SSL://:2", "SASL_SSL:SASL_SSL"),
        ("--listen PLAINTEXT://:2", "PLAINTEXT:PLAINTEXT"),
        ("--listen :2 --tls --user a:b", "SASL_SSL:SASL_SSL"),
    ] {
        assert_eq!(protocols(&Home::new().settings(line, &[secured]).unwrap()), expected, "{line}");
    }
}

#[test]
fn keys_follow_a_renamed_listener() {
    for between in ["inter.broker.listener.name=PLAINTEXT", "security.inter.broker.protocol=PLAINTEXT"] {
        let keys = [
            "listeners=OUT://:1,PLAINTEXT://:2",
            "advertised.listeners=PLAINTEXT://kafka:2",
            "listener.name.plaintext.max.connections=7",
            between,
        ];
        let settings = Home::new().settings(BOTH, &keys).unwrap();
        let listener = listener::inter_broker(&settings.broker, &settings.listeners).unwrap();
        assert_eq!(
            (listener.name.as_str(), &listener.advertised),
            ("SASL_SSL", &Some(("kafka".to_owned(), 2)))
        );
        assert_eq!(settings.broker.listener_limits("SASL_SSL").connections_max, 7);
    }
    let error = Home::new().settings("--tls", &["security.inter.broker.protocol=SASL_SSL"]).unwrap_err();
    assert!(error.contains("brokers would use listener SSL with SSL"), "{error}");
}

#[test]
fn connections_to_controllers_are_protected_on_every_kind_of_node() {
    let cases: [&[&str]; 3] = [
        &["listeners=A://:1,CONTROLLER://:2"],
        &["process.roles=controller"],
        &["process.roles=broker", "controller.listener.names=CONTROLLER"],
    ];
    for keys in cases {
        let settings = Home::new().settings(&format!("{BOTH} --join localhost:9"), keys).unwrap();
        let (name, protocol) = listener::controller_listener(&settings.broker).unwrap().unwrap();
        assert_eq!(protocol, SecurityProtocol::SaslSsl, "{keys:?}");
        assert_eq!(plain_options(&settings, &name)["username"], NODE_USER);
        assert_eq!(settings.broker.security().unwrap().sasl_mechanism_controller_protocol, "PLAIN");
    }
}

#[test]
fn the_security_of_the_configuration_stays() {
    let module = Mechanism::Plain.login_class();
    let jaas =
        format!("listener.name.sasl_ssl.plain.sasl.jaas.config={module} required user_carol=\"a\\\"b\";");
    let keys = ["ssl.client.auth=required", "super.users=User:root", "ssl.keystore.location=/own.p12", &jaas];
    let settings = Home::new().settings(BOTH, &keys).unwrap();
    let tls = settings.broker.security_of("SASL_SSL").unwrap().tls("SASL_SSL", true).unwrap();
    assert_eq!(
        (tls.client_auth, tls.keystore.location()),
        (ClientAuth::Required, Some(Path::new("/own.p12")))
    );
    assert_eq!(tls.truststore.location(), None, "the development CA is not trusted");
    assert_eq!(settings.broker.layers.get("super.users"), Some("User:root;User:__klamm_node"));
    assert_eq!(plain_options(&settings, "SASL_SSL")["user_carol"], "a\"b");
    assert_eq!(settings.clients, None);
    let shadowed = Home::new().settings("--tls --user carol:other", &[&jaas]).unwrap().warnings.join("\n");
    assert!(shadowed.contains("another password for \"carol\""), "{shadowed}");

    let scram = ["sasl.enabled.mechanisms=SCRAM-SHA-512"];
    let alone = Home::new().settings(BOTH, &scram).unwrap();
    assert_eq!(alone.broker.security_of("SASL_SSL").unwrap().sasl_enabled_mechanisms, ["SCRAM-SHA-512"]);
    let error = Home::new().settings(&format!("{BOTH} --join localhost:9"), &scram).unwrap_err();
    assert!(error.contains("nodes authenticate with PLAIN"), "{error}");
    let error = Home::new().settings(BOTH, &["sasl.enabled.mechanisms=OAUTHBEARER"]).unwrap_err();
    assert!(error.contains("no listener accepts passwords"), "{error}");
}

#[test]
fn misspelt_variables_are_named() {
    let warnings = |name| invocation("", &[(name, "hunter2")]).unwrap().warnings.concat();
    for (name, meant) in [
        ("KLAMM_USER_FILE", "KLAMM_USERS_FILE"),
        ("KLAMM_SSL", "KLAMM_TLS"),
        ("KLAMM_TLS_ENABLED", "KLAMM_TLS"),
        ("KLAMM_ALLOWS", "KLAMM_ALLOW"),
        ("KLAMM_SSL_CLIENT_AUTH", "KAFKA_SSL_CLIENT_AUTH"),
        ("KLAMM_LISTENERS", "KAFKA_LISTENERS"),
    ] {
        assert_eq!(warnings(name), format!("{name} has no effect: use {meant}"));
    }
    for name in ["KLAMM_BIN", "KLAMM_ALLOW", "KLAMM_SECRETS_DIR", "KLAMM_SERVICE_HOST", "KLAMM_PORT"] {
        assert_eq!(warnings(name), "", "{name}");
    }
}

#[test]
fn client_certificates_that_a_variable_requires_stay_required() {
    let keys = ["listeners=SSL://:1", "ssl.keystore.location=/own.p12"];
    let variables = [("KAFKA_TLS_CLIENT_AUTH", "required")];
    let settings = Home::new().settings_with("--user a:b", &keys, &variables).unwrap();
    let tls = settings.broker.security_of("SSL").unwrap().tls("SSL", true).unwrap();
    assert_eq!((tls.client_auth, settings.warnings), (ClientAuth::Required, Vec::new()));
}

#[test]
fn a_jaas_file_applies_to_the_mechanisms_that_the_options_enable() {
    let home = Home::new();
    let (file, class) = (home.0.path().join("jaas"), Mechanism::Plain.login_class());
    fs::write(&file, format!("KafkaServer {{ {class} required username=n password=p user_n=p; }};")).unwrap();
    let option = format!("-Djava.security.auth.login.config={}", file.display());
    let keys = ["process.roles=broker", "controller.listener.names=CONTROLLER"];
    let settings =
        home.settings_with("--user a:b --join localhost:9", &keys, &[("KAFKA_OPTS", &option)]).unwrap();
    assert_eq!(plain_options(&settings, "SASL_PLAINTEXT")["user_n"], "p");
    assert_eq!(plain_options(&settings, "CONTROLLER")["username"], "n");
    assert!(!settings.warnings.concat().contains("JAAS"), "{:?}", settings.warnings);
}

#[test]
fn settings_that_the_options_do_not_apply_are_named() {
    let home = Home::new();
    let option = format!("-Djavax.net.ssl.trustStore={}", home.0.path().display());
    let warnings = home.settings_with("--tls", &[], &[("KAFKA_OPTS", &option)]).unwrap().warnings.concat();
    assert!(warnings.contains("trustStore has no effect on listeners"), "{warnings}");
    let CommandLine { options, environment, .. } = invocation("", &[("KLAMM_USER", "a:b")]).unwrap();
    assert!(options.with_environment(&environment).unwrap_err().0.ends_with("use KLAMM_USERS"));
    let CommandLine { options, environment, .. } =
        invocation("", &[("KLAMM_HTTP_TRUST_LOOPBACK", "false")]).unwrap();
    assert!(options.with_environment(&environment).unwrap_err().0.contains("klamm.http.trust.loopback"));
}

#[test]
fn secrets_leave_a_new_data_directory_usable() {
    let home = Home::new();
    let path = home.0.path().to_str().unwrap();
    let settings = |line: &str| {
        let CommandLine { options, environment, .. } =
            invocation(&format!("{BOTH} --data-dir {path} {line}"), &[("HOME", path)]).unwrap();
        options.settings(&environment)
    };
    let error = settings(&format!("--secrets-dir {path}/other")).unwrap_err().0;
    assert!(error.contains("must be klamm-tls"), "{error}");
    settings("").unwrap();
    let entries: Vec<_> = fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()).collect();
    assert_eq!(entries, [home.secrets()]);
}

#[test]
fn a_stored_keystore_replaces_the_development_certificate() {
    let config = Home::new().settings("--tls", &[]).unwrap().broker;
    let stored = [("listener.name.ssl.ssl.keystore.location".to_owned(), "/own.p12".to_owned())].into();
    let config = config.with_dynamic(&Values::new(), &stored).unwrap();
    let tls = config.security_of("SSL").unwrap().tls("SSL", false).unwrap();
    assert_eq!(tls.keystore.location(), Some(Path::new("/own.p12")));
}

#[test]
fn rules_are_enforced_or_refused() {
    let home = Home::new();
    let open = ["authorizer.class.name=", "allow.everyone.if.no.acl.found=true"];
    let settings = home.settings("--user a:b --allow=a:_all", &open).unwrap();
    assert!(settings.broker.security().unwrap().has_authorizer());
    assert_eq!(settings.broker.layers.get(ALLOW_EVERYONE), Some("false"));
    assert!(settings.warnings.concat().contains("is false because of --allow"));
    let anonymous = home.settings("--allow=*:_read_orders", &[]).unwrap().warnings.concat();
    assert!(anonymous.contains("every client of listener PLAINTEXT is User:ANONYMOUS"), "{anonymous}");
    assert!(home.settings("--tls --allow=CN=a:_all", &["ssl.client.auth=required"]).is_ok());
    for (line, expected) in [
        ("--allow=a:_all", "no listener authenticates anybody"),
        ("--tls --allow=a:_all", "no listener authenticates anybody"),
        ("--allow=*:_read_orders --join localhost:9", "nodes do not authenticate"),
    ] {
        let error = home.settings(line, &[]).unwrap_err();
        assert!(error.contains(expected), "{line}: {error}");
    }
}

#[test]
fn nodes_share_a_private_random_secret() {
    let (home, other) = (Home::new(), Home::new());
    let secret = |settings: &Settings| plain_options(settings, "SASL_SSL")["password"].clone();
    let settings = home.settings(BOTH, &[]).unwrap();
    assert!(settings.warnings.is_empty(), "{:?}", settings.warnings);
    let file = home.secrets().join("node-secret");
    assert_eq!(fs::read_to_string(&file).unwrap().trim(), secret(&settings));
    assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
    assert_ne!(secret(&other.settings(BOTH, &[]).unwrap()), secret(&settings));
    let shown = format!("{:?}", describe::broker(&settings.broker));
    assert!(!shown.contains(&secret(&settings)) && !shown.contains("PRIVATE KEY"));

    let joining = format!("{BOTH} --listen :1 --join first.invalid:9");
    let error = Home::new().settings(&joining, &[]).unwrap_err();
    assert!(error.contains("node-secret is missing") && error.contains("--secrets-dir"), "{error}");
    let shared = Home::new().settings(&format!("{joining} --secrets-dir {}", home.secrets().display()), &[]);
    assert_eq!(secret(&shared.unwrap()), secret(&settings));
    fs::write(file, "short\n").unwrap();
    let error = home.settings(&joining, &[]).unwrap_err();
    assert!(error.contains("16 to 1024 characters") && !error.contains("short"), "{error}");
}

#[test]
fn a_single_node_needs_no_home_directory() {
    let CommandLine { options, environment, .. } = invocation("--data-dir /d --user a:b", &[]).unwrap();
    let warnings = options.settings(&environment).unwrap().warnings.concat();
    assert!(warnings.contains("other nodes cannot connect to this one"), "{warnings}");
}

#[test]
fn only_the_ca_is_written_and_only_by_a_broker() {
    let home = Home::new();
    for command in ["denied", "format", "recover"] {
        home.settings(&format!("{BOTH} {command}"), &[]).unwrap();
    }
    assert!(!home.secrets().exists());
    home.settings("--tls", &[]).unwrap();
    let mut files: Vec<_> =
        fs::read_dir(home.secrets()).unwrap().map(|file| file.unwrap().file_name()).collect();
    files.sort();
    assert_eq!(files, ["ca-key.pem", "ca.pem"]);
}

#[test]
fn clients_get_an_address_of_the_certificate() {
    let local = "[::]:5".parse().unwrap();
    for (line, expected) in [
        ("--listen :5", "localhost:5"),
        ("--listen :0 --advertise kafka:0", "kafka:5"),
        ("--listen :5 --advertise kafka:7", "kafka:7"),
    ] {
        let settings = Home::new().settings(&format!("--tls {line}"), &[]).unwrap();
        assert_eq!(ClientSettings::address(&settings.listeners, local), expected);
    }
}

#[test]
fn options_before_and_after_cluster_add_up() {
    let line = "--user a:b --allow=a:_all cluster --tls --user c:d --allow=c:_all --users-file /u";
    let CommandLine { options, environment, .. } = invocation(line, &[(USERS_FILE, "/other")]).unwrap();
    assert!(options.tls && options.users == ["a:b", "c:d"] && options.allow == ["a: all", "c: all"]);
    assert_eq!(options.node.users_file(&environment), Some("/u".into()));
    let options = invocation("--override a=1 --topic t cluster --override b=2", &[]).unwrap().options;
    assert!(options.overrides == ["a=1", "b=2"] && options.topics == ["t"], "{options:?}");
    assert!(invocation("--users-file /a cluster --users-file /b", &[]).is_err());
    assert_eq!(invocation("--tls denied", &[]).unwrap().warnings, ["--tls has no effect on klamm denied"]);
    assert!(invocation("--user a:b", &[]).unwrap().warnings.concat().contains("process list"));
}

#[test]
fn errors_of_the_command_line_quote_no_password() {
    for line in ["--user alice hunter2", "--user=alice:my hunter2", "cluster --user alice:my hunter2"] {
        let error = invocation(line, &[]).unwrap_err();
        assert!(error.contains("NAME:PASSWORD") && !error.contains("hunter2"), "{error}");
    }
    assert!(invocation("--user a:b --tsl", &[]).unwrap_err().contains("--tsl"));
}
