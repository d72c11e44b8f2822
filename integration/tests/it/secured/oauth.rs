//! OAUTHBEARER with a mock identity provider: at the start of a broker, in the built-in tools and between nodes.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::thread;
use std::time::{SystemTime, UNIX_EPOCH};

use base64::Engine as _;
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD};
use integration::cluster::{Cluster, Kind, Layout, Voters};
use integration::{Exit, Klamm};
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use serde_json::json;
use tempfile::TempDir;

use super::tool;

const PACKAGE: &str = "org.apache.kafka.common.security.oauthbearer";

/// Identity provider. The secret of each client is `secret`.
struct Provider {
    url: String,
    state: Arc<State>,
}

#[derive(Default)]
struct State {
    /// Id of the signing key. Earlier keys stay published.
    key: AtomicU8,
    /// Lifetime of the tokens of the client `node`, in seconds.
    node_lifetime: u64,
    /// Time at which the last token of `node` was issued, in seconds since 1970.
    node_issued: AtomicU64,
}

fn encode(bytes: impl AsRef<[u8]>) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(bytes)
}

fn pair(id: u8) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[id; 32]).expect("a key")
}

impl State {
    fn serve(&self, stream: TcpStream) -> io::Result<()> {
        let mut reader = BufReader::new(stream);
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") && reader.read_line(&mut head)? > 0 {}
        let header = |name: &str| head.lines().find_map(|line| line.strip_prefix(name));
        let length = header("content-length: ").and_then(|length| length.parse().ok());
        reader.read_exact(&mut vec![0; length.unwrap_or(0)])?;
        let credentials = header("authorization: Basic ").and_then(|text| BASE64_STANDARD.decode(text).ok());
        let credentials = String::from_utf8(credentials.unwrap_or_default()).unwrap_or_default();
        let (status, body) = match (head.split(' ').nth(1), credentials.strip_suffix(":secret")) {
            (Some("/keys"), _) => (200, self.keys()),
            (Some("/token"), Some(client)) => (200, json!({"access_token": self.token(client)})),
            (Some("/token"), None) => (401, json!({"error": "invalid_client"})),
            _ => (404, json!({})),
        };
        let body = body.to_string();
        let response = format!(
            "HTTP/1.1 {status} X\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        );
        reader.get_mut().write_all(response.as_bytes())
    }

    fn keys(&self) -> serde_json::Value {
        let key = |id: u8| json!({"kty": "OKP", "crv": "Ed25519", "kid": id.to_string(), "x": encode(pair(id).public_key())});
        json!({"keys": (0..=self.key.load(Ordering::SeqCst)).map(key).collect::<Vec<_>>()})
    }

    fn token(&self, client: &str) -> String {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("a clock after 1970").as_secs();
        let lifetime = if client == "node" {
            self.node_issued.store(now, Ordering::SeqCst);
            self.node_lifetime
        } else {
            3_600
        };
        let id = self.key.load(Ordering::SeqCst);
        let claims = json!({"sub": client, "iss": "idp", "aud": "kafka", "iat": now, "exp": now + lifetime});
        let header = json!({"alg": "EdDSA", "kid": id.to_string()});
        let message = format!("{}.{}", encode(header.to_string()), encode(claims.to_string()));
        format!("{message}.{}", encode(pair(id).sign(message.as_bytes())))
    }
}

impl Provider {
    fn start(node_lifetime: u64) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let url = format!("http://{}", listener.local_addr().expect("an address"));
        let state = Arc::new(State { node_lifetime, ..State::default() });
        let serving = Arc::clone(&state);
        // A node that is killed may leave its request incomplete.
        thread::spawn(move || listener.incoming().flatten().for_each(|stream| drop(serving.serve(stream))));
        Self { url, state }
    }

    /// Configuration of a node that validates the provider's tokens on these listeners, and authenticates with them.
    fn node_config(&self, listeners: &[&str]) -> Vec<(String, String)> {
        let mut config: Vec<_> = [
            ("sasl.enabled.mechanisms", "OAUTHBEARER"),
            ("sasl.mechanism.inter.broker.protocol", "OAUTHBEARER"),
            ("sasl.oauthbearer.jwks.endpoint.url", &format!("{}/keys", self.url)),
            ("sasl.oauthbearer.token.endpoint.url", &format!("{}/token", self.url)),
            ("sasl.oauthbearer.expected.audience", "kafka"),
            ("sasl.oauthbearer.expected.issuer", "idp"),
        ]
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .into();
        for listener in listeners {
            let own = [
                ("sasl.server.callback.handler.class", "OAuthBearerValidatorCallbackHandler"),
                ("sasl.login.callback.handler.class", "OAuthBearerLoginCallbackHandler"),
                (
                    "sasl.jaas.config",
                    "OAuthBearerLoginModule required clientId=\"node\" clientSecret=\"secret\";",
                ),
            ];
            config.extend(own.map(|(key, value)| {
                (format!("listener.name.{listener}.oauthbearer.{key}"), format!("{PACKAGE}.{value}"))
            }));
        }
        config
    }

    /// Properties of a tool.
    fn client(&self, secret: &str) -> String {
        client("")
            + &format!(
                "sasl.login.callback.handler.class={PACKAGE}.OAuthBearerLoginCallbackHandler\n\
                 sasl.oauthbearer.token.endpoint.url={}/token\nsasl.oauthbearer.client.credentials.client.id=alice\n\
                 sasl.oauthbearer.client.credentials.client.secret={secret}\n",
                self.url
            )
    }
}

/// Properties of a tool with these options of the login module.
fn client(options: &str) -> String {
    format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\n\
         sasl.jaas.config={PACKAGE}.OAuthBearerLoginModule required {options};\n"
    )
}

/// Starts a broker whose only listener, PLAINTEXT by name, has SASL.
fn broker(scratch: &TempDir, properties: &str) -> Result<Klamm, Exit> {
    let file = scratch.path().join("server.properties");
    let text = format!("listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT\n{properties}");
    std::fs::write(&file, text).expect("a configuration file");
    Klamm::spawn_in(&scratch.path().join("data"), &["--config", &file.display().to_string()])
}

fn properties(provider: &Provider) -> String {
    provider.node_config(&["plaintext"]).iter().map(|(key, value)| format!("{key}={value}\n")).collect()
}

#[test]
fn tools_authenticate_with_the_tokens_of_a_provider() {
    let (scratch, provider) = (TempDir::new().expect("a directory"), Provider::start(3_600));
    let broker = broker(&scratch, &properties(&provider)).unwrap_or_else(|exit| panic!("{}", exit.stderr));
    assert!(!broker.stderr().contains("no effect"), "{}", broker.stderr());
    let list = |properties: &str| tool("topics --list", broker.bootstrap(), properties, "");
    let succeeds = |properties: &str| {
        let (code, text) = list(properties);
        assert_eq!(code, Some(0), "{text}");
    };
    succeeds(&provider.client("secret"));
    // Tools do not repeat a refused login, so the first token of a new key has to be accepted.
    provider.state.key.store(1, Ordering::SeqCst);
    succeeds(&provider.client("secret"));
    let file = scratch.path().join("token");
    std::fs::write(&file, provider.state.token("alice")).expect("a token file");
    succeeds(
        &provider.client("").replace(&format!("{}/token", provider.url), &format!("file:{}", file.display())),
    );
    for (properties, reason) in [
        (provider.client("secret").replace("id=alice", "id=__klamm_node"), "invalid credentials"),
        (provider.client("wrong"), "status 401 Unauthorized: invalid_client"),
        (client("unsecuredLoginStringClaim_sub=\"alice\""), "invalid_token"),
    ] {
        let (code, text) = list(&properties);
        assert!(code == Some(1) && text.contains(reason) && text.lines().count() == 1, "{text}");
    }
}

#[test]
fn a_broker_does_not_start_without_keys_or_its_own_token() {
    let (scratch, provider) = (TempDir::new().expect("a directory"), Provider::start(3_600));
    let keys = format!("{}/keys", provider.url);
    let missing = format!("file:{}/missing", scratch.path().display());
    for (old, new, reason) in [
        (keys.as_str(), "", "sasl.oauthbearer.jwks.endpoint.url is missing"),
        (&keys, &missing, "/missing: No such file"),
        ("/keys", "/other", "status 404"),
        ("\"secret\"", "\"wrong\"", "invalid_client"),
        ("OAuthBearerLoginCallbackHandler", "Custom", "klamm cannot run Java classes"),
        ("listener.name.plaintext.oauthbearer.sasl.server", "#", "unsigned tokens would be accepted"),
    ] {
        let exit = broker(&scratch, &properties(&provider).replace(old, new)).expect_err(reason);
        assert!(exit.stderr.contains(reason), "{}", exit.stderr);
    }
}

#[test]
fn users_are_not_combined_with_unsigned_tokens_by_omission() {
    let mechanisms = "sasl.enabled.mechanisms=PLAIN,OAUTHBEARER";
    let scratch = TempDir::new().expect("a directory");
    let secrets = scratch.path().join("secrets").display().to_string();
    let options = ["--user", "alice:secret", "--secrets-dir", &secrets, "--override", mechanisms];
    let exit = Klamm::spawn_in(&scratch.path().join("data"), &options).expect_err("a refusal");
    assert!(exit.stderr.contains("unsigned tokens would be accepted"), "{}", exit.stderr);
}

#[test]
fn unsecured_tokens_need_the_required_scope() {
    let scratch = TempDir::new().expect("a directory");
    let properties = format!(
        "sasl.enabled.mechanisms=OAUTHBEARER\nsasl.mechanism.inter.broker.protocol=OAUTHBEARER\n\
         listener.name.plaintext.oauthbearer.sasl.jaas.config={PACKAGE}.OAuthBearerLoginModule required \
         unsecuredLoginStringClaim_sub=\"node\" unsecuredValidatorRequiredScope=\"kafka\";"
    );
    let broker = broker(&scratch, &properties).unwrap_or_else(|exit| panic!("{}", exit.stderr));
    let list = |scopes: &str| {
        let options =
            format!("unsecuredLoginStringClaim_sub=\"alice\" unsecuredLoginListClaim_scope=\"{scopes}\"");
        tool("topics --list", broker.bootstrap(), &client(&options), "")
    };
    assert_eq!(list(",other,kafka").0, Some(0));
    let (code, text) = list(",other");
    assert!(code == Some(1) && text.contains("insufficient_scope"), "{text}");
}

#[test]
fn a_cluster_outlives_its_tokens_and_the_signing_key() {
    const LIFETIME: u64 = 5;
    let provider = Provider::start(LIFETIME);
    // The nodes are no super users: they elect a leader only if each knows the principal of its token.
    let mut layout = Layout::three(Kind::Klamm, Voters::Fixed)
        .quick()
        .with("listener.security.protocol.map", "SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT")
        .with("inter.broker.listener.name", "SASL_PLAINTEXT")
        .with("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .with("sasl.mechanism.controller.protocol", "OAUTHBEARER")
        .with("allow.everyone.if.no.acl.found", "true")
        .with("sasl.oauthbearer.clock.skew.seconds", "0");
    for (key, value) in provider.node_config(&["sasl_plaintext", "controller"]) {
        layout = layout.with(&key, &value);
    }
    let mut cluster = Cluster::prepare(Layout { listener: "SASL_PLAINTEXT", ..layout });
    (1..=3).for_each(|id| cluster.launch(id));
    let (bootstrap, client) = (cluster.bootstrap(), provider.client("secret"));
    let run = |line: &str, input: &str| {
        let (code, text) = tool(line, &bootstrap, &client, input);
        assert_eq!(code, Some(0), "{line}: {text}");
        text
    };
    cluster.until("three brokers", |_| {
        tool("log-dirs --describe", &bootstrap, &client, "").1.contains("from brokers 1,2,3").then_some(())
    });
    run("topics --create --topic orders --replication-factor 3 --config min.insync.replicas=3", "");
    run("console-producer --topic orders", "apples\n");

    provider.state.key.store(1, Ordering::SeqCst);
    let issued = || provider.state.node_issued.load(Ordering::SeqCst);
    let expired = issued() + 2 * LIFETIME;
    cluster.until("two generations of tokens to expire", |_| (issued() > expired).then_some(()));
    // This needs every follower, and a forwarded request at least once.
    run("console-producer --topic orders", "pears\n");
    for id in 1..=3 {
        let (code, text) =
            tool(&format!("topics --create --topic t{id}"), &cluster.node(id).address(), &client, "");
        assert_eq!(code, Some(0), "{text}");
    }
    let consumed = run("console-consumer --topic orders --from-beginning --max-messages 2", "");
    assert!(consumed.starts_with("apples\npears\n"), "{consumed}");
}
