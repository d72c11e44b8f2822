//! Trust decisions, compared with those of Java's JSSE for each pair of truststore and certificate chain that
//! `peer/TrustMatrix.java` generates.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use klamm_security::tls::{TlsSettings, explain, subject};
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, ConnectionCommon, ServerConfig, ServerConnection};

const REFUSED: &str = "refused";

/// Chains that Java accepts and klamm refuses on purpose.
const STRICTER: &[(&str, &str)] = &[
    ("intermediate-and-version-1", "webpki validates no path to a version 1 certificate"),
    ("issuer-in-other-case", "webpki compares the names of issuers byte by byte"),
    ("critical-policy", "webpki does not evaluate certificate policies"),
    ("permitted-mail", "webpki has no name constraints on e-mail addresses"),
    ("permitted-subject", "webpki has no name constraints on subjects"),
    ("path-length-self-issued", "webpki counts self-issued CAs in a path length"),
    ("self-signed-expired", "a certificate that is trusted as itself expires too"),
    (
        "by-issued-version-1",
        "a version 1 certificate is a CA only if it is self-signed: a client's could issue any name",
    ),
    ("by-constrained-root", "the name constraints of a trusted CA apply too"),
    ("wildcard-over-excluded-host", "a wildcard must not cover an excluded name"),
    ("explicit-policy", "certificate policies are not evaluated, so a CA that requires them is not accepted"),
    ("sha1", "SHA-1 signatures can be forged"),
    ("RSA1024-SHA256withRSA", "RSA keys need 2048 bits"),
];
/// Chains that klamm accepts and Java refuses.
const LAXER: [(&str, &str); 2] = [
    ("other-key-identifier", "key identifiers are hints: the signature decides"),
    ("underscore", "names of containers may contain underscores"),
];

fn transfer<A, B>(from: &mut ConnectionCommon<A>, to: &mut ConnectionCommon<B>) -> Result<(), String> {
    let mut bytes = Vec::new();
    while from.wants_write() {
        from.write_tls(&mut bytes).expect("memory");
    }
    let mut read = &*bytes;
    while !read.is_empty() {
        to.read_tls(&mut read).expect("memory");
        to.process_new_packets().map_err(|error| explain(&error))?;
    }
    Ok(())
}

/// Both sides of a node.
struct Node {
    server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
}

/// Nodes by keystore, truststore and further settings. Reading PKCS12 is slow in a debug build.
struct Nodes<'a> {
    directory: &'a Path,
    known: BTreeMap<[String; 4], Arc<Node>>,
}

impl Nodes<'_> {
    fn get(&mut self, chain: &str, truststore: &str, version: &str, identification: &str) -> Arc<Node> {
        let path = |file: &str| self.directory.join(file).display().to_string();
        let value = |key: &str| match key {
            "ssl.keystore.location" => Some(path(&format!("{chain}.chain"))),
            "ssl.truststore.location" => Some(path(truststore)),
            "ssl.truststore.password" => Some("secret".to_owned()),
            "ssl.client.auth" => Some("required".to_owned()),
            "ssl.enabled.protocols" => Some(version.to_owned()),
            "ssl.endpoint.identification.algorithm" => Some(identification.to_owned()),
            _ => None,
        };
        let create = || {
            let settings = TlsSettings::new(value).expect("valid settings");
            let server = settings.server().unwrap_or_else(|error| panic!("{error}"));
            Arc::new(Node {
                server: Arc::new(server),
                client: Arc::new(settings.client().expect("valid stores")),
            })
        };
        Arc::clone(
            self.known
                .entry([chain, truststore, version, identification].map(str::to_owned))
                .or_insert_with(create),
        )
    }

    /// Performs a handshake, and returns the principal of the chain or the reason for its refusal.
    fn decide(
        &mut self,
        check: &str,
        truststore: &str,
        chain: &str,
        version: &str,
    ) -> Result<String, String> {
        let (host, identification) = match check {
            "client" | "server" => ("localhost", ""),
            host => (host, "https"),
        };
        let judge = self.get("plain", truststore, version, identification);
        let candidate = self.get(chain, "root.jks", version, "");
        let (server, client) = if check == "client" { (judge, candidate) } else { (candidate, judge) };
        let name = ServerName::try_from(host.to_owned()).expect("a host name");
        let mut server = ServerConnection::new(Arc::clone(&server.server)).expect("a server");
        let mut client = ClientConnection::new(Arc::clone(&client.client), name).expect("a client");
        while client.wants_write() || server.wants_write() {
            transfer(&mut client, &mut server)?;
            transfer(&mut server, &mut client)?;
        }
        assert!(!client.is_handshaking() && !server.is_handshaking());
        let presented =
            if check == "client" { server.peer_certificates() } else { client.peer_certificates() };
        Ok(presented.and_then(|chain| subject(chain.first()?)).expect("a certificate"))
    }
}

#[test]
fn trust_decisions_and_principals_equal_those_of_java() {
    let scratch = tempfile::tempdir().expect("a temporary directory");
    let java = Command::new("java")
        .args(["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"])
        .arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("peer/TrustMatrix.java"))
        .arg(scratch.path())
        .output()
        .expect("a JDK of version 25 or newer");
    assert!(java.status.success(), "{}", String::from_utf8_lossy(&java.stderr));
    let decisions = String::from_utf8(java.stdout).expect("output in UTF-8");
    let mut nodes = Nodes { directory: scratch.path(), known: BTreeMap::new() };
    let (mut wrong, mut differing, mut accepted) = (Vec::new(), BTreeSet::new(), 0);
    for line in decisions.lines() {
        let [check, truststore, chain, javas] = line.split('\t').collect::<Vec<_>>()[..] else {
            panic!("{line}")
        };
        // The versions differ in the signature of the handshake, which only an accepted chain reaches.
        let versions = if javas == REFUSED { &["TLSv1.3"][..] } else { &["TLSv1.3", "TLSv1.2"] };
        for version in versions {
            let decision = nodes.decide(check, truststore, chain, version);
            accepted += usize::from(decision.is_ok());
            let intended = match &decision {
                Ok(principal) if principal == javas => continue,
                Err(_) if javas == REFUSED => continue,
                Ok(_) if javas == REFUSED => &LAXER[..],
                Ok(_) => &[],
                Err(_) => STRICTER,
            };
            // A laxer rule must not hide that the wrong CA or host is accepted.
            let has_reason = |(name, _): &(&str, &str)| {
                *name == chain
                    && (decision.is_err()
                        || trusts_root(truststore) && ["client", "server", "kafka_1"].contains(&check))
            };
            if intended.iter().any(has_reason) {
                differing.insert(chain);
            } else {
                wrong.push(format!(
                    "{check}, {truststore}, {chain}, {version}: Java {javas:?}, klamm {decision:?}"
                ));
            }
        }
    }
    assert!(wrong.is_empty(), "{} differences:\n{}", wrong.len(), wrong.join("\n"));
    // Java's own rules change with its version: a newer one may refuse weak algorithms too.
    let weak = ["sha1", "RSA1024-SHA256withRSA"];
    for (chain, reason) in STRICTER.iter().chain(&LAXER).filter(|(chain, _)| !weak.contains(chain)) {
        assert!(differing.contains(chain), "{chain} is no difference any more: {reason}");
    }
    assert!(decisions.lines().count() > 2_000 && accepted > 600, "{accepted} accepted handshakes");
}

fn trusts_root(truststore: &str) -> bool {
    truststore.contains("root") || truststore == "keystore.pem"
}
