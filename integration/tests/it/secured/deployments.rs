//! Security settings as deployments of Apache Kafka pass them: JAAS files, and the variables of container images.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use integration::{Klamm, binary};
use klamm_security::tls::DevelopmentCertificates;
use tempfile::TempDir;

use super::{login, tool, year};

const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";

/// Directory with certificates, in which a broker with one SASL_SSL listener runs.
struct Deployment {
    scratch: TempDir,
    certificates: DevelopmentCertificates,
}

impl Deployment {
    fn new() -> Self {
        let scratch = TempDir::new().expect("a temporary directory");
        let certificates =
            DevelopmentCertificates::make(&scratch.path().join("certs"), &["127.0.0.1".to_owned()], year());
        Self { scratch, certificates: certificates.expect("certificates") }
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) -> PathBuf {
        let path = self.scratch.path().join(name);
        fs::write(&path, content).expect("a writable file");
        path
    }

    fn start(&self, variables: &[(&str, &str)]) -> Result<Klamm, String> {
        let shared = [
            ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "PLAINTEXT:SASL_SSL"),
            ("KAFKA_SASL_MECHANISM_INTER_BROKER_PROTOCOL", "PLAIN"),
        ];
        let variables = shared.iter().chain(variables).map(|(name, value)| ((*name).into(), (*value).into()));
        Klamm::spawn_with(&self.scratch.path().join("data"), &[], variables.collect())
            .map_err(|exit| exit.stderr)
    }
}

#[test]
fn broker_and_tools_read_a_jaas_file_with_the_variables_of_apaches_image() {
    let deployment = Deployment::new();
    let DevelopmentCertificates { authority, server } = &deployment.certificates;
    let jaas = format!(
        "KafkaServer {{\n {PLAIN} username=node password=n user_node=n user_alice=\"${{word}}\";\n}};\n\
         KafkaClient {{ {PLAIN} username=alice password=\"alice-secret\"; }};\n"
    );
    let options = format!(
        "-Dword=alice-secret -Djava.security.auth.login.config={} -Djavax.net.ssl.trustStore={}",
        deployment.write("jaas.conf", jaas).display(),
        authority.display()
    );
    let keystore = server.display().to_string();
    let variables = [
        ("KAFKA_OPTS", &*options),
        ("KAFKA_SASL_ENABLED_MECHANISMS", "PLAIN"),
        ("KAFKA_SSL_KEYSTORE_FILENAME", &keystore),
    ];
    let broker = deployment.start(&variables).expect("a broker");
    let properties = deployment.write("client", "security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\n");
    let mut topics = Command::new(binary());
    topics.args(["topics", "--list", "--bootstrap-server", broker.bootstrap(), "--command-config"]);
    let output = topics.arg(properties).env("KAFKA_OPTS", &options).output().expect("klamm runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let wrong = login(authority, "PLAIN", "plain.PlainLoginModule").replace("alice-secret", "${word}");
    let (code, text) = tool("topics --list", broker.bootstrap(), &wrong, "");
    assert!(code != Some(0) && text.contains("Authentication failed"), "{text}");
    let log = broker.stderr();
    assert!(!["no effect", "unknown key", "alice-secret"].iter().any(|text| log.contains(text)), "{log}");
}

#[test]
fn users_of_bitnamis_variables_authenticate_with_plain_and_scram() {
    let deployment = Deployment::new();
    let DevelopmentCertificates { authority, server } = &deployment.certificates;
    // klamm recognizes a store by its content.
    deployment.write("certs/kafka.keystore.jks", fs::read(server).expect("a keystore"));
    deployment.write("certs/kafka.truststore.jks", fs::read(authority).expect("a CA"));
    let directory = deployment.scratch.path().display().to_string();
    let passwords = deployment.write("passwords", "b,alice-secret\n").display().to_string();
    let variables = [
        ("KAFKA_MOUNTED_CONF_DIR", &*directory),
        ("KAFKA_CLIENT_USERS", "bob,alice"),
        ("KAFKA_CLIENT_PASSWORDS_FILE", &passwords),
        ("KAFKA_INTER_BROKER_PASSWORD", "node-password"),
    ];
    let broker = deployment.start(&variables).expect("a broker");
    for (mechanism, class) in
        [("PLAIN", "plain.PlainLoginModule"), ("SCRAM-SHA-512", "scram.ScramLoginModule")]
    {
        let (code, text) = tool("topics --list", broker.bootstrap(), &login(authority, mechanism, class), "");
        assert_eq!(code, Some(0), "{mechanism}: {text}");
    }
    let default = login(authority, "PLAIN", "plain.PlainLoginModule").replace("alice-secret", "bitnami");
    let (code, text) = tool("topics --list", broker.bootstrap(), &default.replace("alice", "user"), "");
    assert!(code != Some(0) && text.contains("Authentication failed"), "{text}");
    let log = broker.stderr();
    assert!(
        !["no effect", "unknown key", "-secret", "-password"].iter().any(|text| log.contains(text)),
        "{log}"
    );
}

#[test]
fn client_certificates_under_a_wrong_prefix_stop_the_start() {
    let deployment = Deployment::new();
    let overrides = format!(
        "sasl.enabled.mechanisms=PLAIN;listener.name.plaintext.plain.sasl.jaas.config={PLAIN} username=a password=\"b;c\";\
         ssl.keystore.location={};listener.name.PLAINTEXT.ssl.client.auth=",
        deployment.certificates.server.display()
    );
    let error =
        deployment.start(&[("KLAMM_OVERRIDE", &format!("{overrides}required"))]).expect_err("no broker");
    assert!(error.contains("no certificate: use listener.name.plaintext.ssl.client.auth"), "{error}");
    let broker = deployment.start(&[("KLAMM_OVERRIDE", &format!("{overrides}none"))]).expect("a broker");
    assert!(broker.stderr().contains("listener.name.PLAINTEXT.ssl.client.auth has no effect"));
}
