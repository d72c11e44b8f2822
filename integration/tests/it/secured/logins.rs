//! Logins on the HTTP port, and what failed logins leave in the log and the metrics.
//!
//! Requests with a foreign `Host` header are not trusted as local, so they show what clients on other machines get.

use std::fs;
use std::io::{ErrorKind, Write as _};
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::time::Duration;

use integration::wire::Connection;
use integration::{Klamm, binary, until};
use kafka_protocol::messages::create_delegation_token_request::CreatableRenewers;
use kafka_protocol::messages::describe_delegation_token_request::DescribeDelegationTokenOwner;
use kafka_protocol::messages::{
    ApiVersionsRequest, CreateDelegationTokenRequest, DescribeDelegationTokenRequest,
    SaslAuthenticateRequest, SaslHandshakeRequest,
};
use kafka_protocol::protocol::StrBytes;
use klamm_security::tls::DevelopmentCertificates;
use tempfile::TempDir;

const PATIENCE: Duration = Duration::from_secs(60);
const FOREIGN_HOST: [&str; 2] = ["-H", "Host: broker.example"];
const BROWSER: [&str; 2] = ["-A", "Mozilla/5.0"];
const VIA: [&str; 2] = ["-H", "Via: 1.1 proxy"];
const SAME_ORIGIN: [&str; 2] = ["-H", "Sec-Fetch-Site: same-origin"];
const LAB: &str = "/lab/clusters";
const PATHS: [&str; 4] = ["/healthz", "/metrics", "/denied", LAB];

/// Modulus of an RSA key, and two tokens of `admin` that it verifies: one expires in the year 3000, the other did in 2023.
const MODULUS: &str = "zVYueITPvxwAzh8h9FcxiarteROqbHsmkzKbtQAqVToqpFwX7UVcS66ZE9xt2g2Bow8vFDmG7OcnD-dCRS2DjmV_T4Xo_o5OlAqOY-F9wJpao8DYIvAcrljULSuYoJl0f8ORcb_0ekZD1T13l2Cgb3ckw7_w_8w4mzs1zduRJt_91ZG4uGf3EUtG6o2qUC3BOKAEYaYBgWeajYfCeRk6Dfoh-TnujKiwS064QBUK6E46-lwK3dTZqCYsU_5ZHntVezwr0ole75lCvOh4njL-9LuF_lA0Ya_qpN4v3WFJ0uBIMd0XXpmaYpqLLXGpiLSXgm9l79t5H9ZztsIAsVZIAQ";
const VALID_TOKEN: &str = "eyJhbGciOiJSUzI1NiIsImtpZCI6ImsifQ.eyJzdWIiOiJhZG1pbiIsImF1ZCI6ImthZmthIiwiaXNzIjoiaXNzdWVyIiwiaWF0IjoxNjAwMDAwMDAwLCJleHAiOjMyNTAzNjgwMDAwfQ.fcoYNwuJGSvH4mM7ETDUE_NQ2YX4CEOPFccNtTdGB8wxllrT1vYw5FZ01SJF_TDXn8knf6gBbLOv6D7r6UDta82S5AaKif6lWnocDRO8E6D3SD3Mm8YAwgmqUq7CnSZmGQcRy_oNa5u6lQ_PFlk6YAt4vkDg8SYV76pAGcoZKQw6md8MKI0ygG6_K9ll0p1SzaHcwbXE11FL6zvLQAZeP2nihRLStiwr1phVsTOAcXOFQP69v816TYHWSa9y5JZr-yZKxEOmLhP8NdqtJ5XneAIoSdIYJroEd_L0QkxGw339A_BJy52xFqQ640kD4IUb7kv4TkTjM_XPsaxnnPtJkQ";
const EXPIRED_TOKEN: &str = "eyJhbGciOiJSUzI1NiIsImtpZCI6ImsifQ.eyJzdWIiOiJhZG1pbiIsImF1ZCI6ImthZmthIiwiaXNzIjoiaXNzdWVyIiwiaWF0IjoxNjAwMDAwMDAwLCJleHAiOjE3MDAwMDAwMDB9.M-Q-EL6HupL73rYvWpnjY7U3RE4Kv2devTtwRiBYyd1DStJvFY4r6TX7x4JszM1hoVJ0VZo_qS33SjBQMLLOve1x7xlvdj5US9F8iSlzu_e0_ZhT0p9xonlrbHTtzfRYrtpd2Y0hSQ7RvNYmoVOzPeJOlp_2d8Su1xgjVcpu9x_LuB04psIOLAq5R06wSjW0IEwJjeZhyOSlPdQB1wvYTLoUVCno78l6PT4smNIKgN1dF1vNNZtAn50m5jUsAEUDqMLwjogXcNnuE7udxIvS4QTkl0bphZm_qovJlsQPtVoEBcSuQJ99o_CJ03FXbk3g9Fgxtt0Sv_UKVAfX6aWgSw";

/// Status and body of a request by curl with these options.
pub(super) fn curl(url: &str, options: &[&[&str]]) -> (u16, String) {
    let mut curl = Command::new("curl");
    let output =
        curl.args(["-sS", "--noproxy", "*", "-w", "%{http_code}", url]).args(options.concat()).output();
    let output = output.expect("curl is installed");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let text = String::from_utf8(output.stdout).expect("UTF-8");
    let (body, status) = text.split_at(text.len() - 3);
    (status.parse().expect("a status"), body.to_owned())
}

/// Statuses of all [`PATHS`].
fn statuses(server: &str, options: &[&[&str]]) -> [u16; 4] {
    PATHS.map(|path| curl(&format!("{server}{path}"), options).0)
}

/// Statuses of a page of the console and of a list of the schema registry.
fn console_and_registry(broker: &Klamm, options: &[&[&str]]) -> [u16; 2] {
    [format!("{}/topics", broker.admin_url()), format!("{}/subjects", broker.registry_url())]
        .map(|url| curl(&url, options).0)
}

/// Value of one of Kafka's counters for a listener.
fn counter(broker: &Klamm, name: &str, listener: &str) -> u64 {
    let (_, metrics) = curl(&format!("{}/metrics", broker.admin_url()), &[]);
    let series = format!("kafka_server_socket_server_metrics_{name}{{listener=\"{listener}\"}} ");
    let value = metrics.lines().find_map(|line| line.strip_prefix(&series));
    value.unwrap_or_else(|| panic!("no {series}")).parse().expect("a number")
}

/// Error code of a login by PLAIN.
pub(crate) fn log_in(connection: &mut Connection, user: &str, password: &str) -> std::io::Result<i16> {
    connection
        .call(1, &SaslHandshakeRequest::default().with_mechanism(StrBytes::from_static_str("PLAIN")))?;
    let token = format!("\0{user}\0{password}").into_bytes();
    Ok(connection.call(1, &SaslAuthenticateRequest::default().with_auth_bytes(token.into()))?.error_code)
}

/// Tests read the counters of logins without adding to them.
const TRUSTED: &str = "--override=klamm.http.trust.loopback=true";

fn with_users(more: &[&str]) -> Klamm {
    with_default_trust(&[&[TRUSTED], more].concat())
}

fn with_default_trust(more: &[&str]) -> Klamm {
    let users = ["--user", "admin:secret", "--user", "monitor:secret", "--user", "bob:secret"];
    let rights = ["--allow", "admin: all", "--allow", "monitor: describe cluster"];
    Klamm::spawn(&[&["--lab"][..], &users, &rights, more].concat())
}

/// Same as [`statuses`] for a user that has to log in. On localhost, only a browser has to for `/metrics`.
fn statuses_of(broker: &Klamm, user: &str) -> [u16; 4] {
    PATHS.map(|path| {
        let agent: &[&str] = if path == "/metrics" { &BROWSER } else { &[] };
        curl(&format!("{}{path}", broker.admin_url()), &[&FOREIGN_HOST, agent, &["-u", user]]).0
    })
}

#[test]
fn each_route_needs_its_permission() {
    let broker = with_users(&[]);
    let of = |user| statuses_of(&broker, user);
    assert_eq!(of("admin:secret"), [200, 200, 200, 200]);
    assert_eq!(of("monitor:secret"), [200, 200, 403, 403]);
    assert_eq!(of("bob:secret"), [200, 403, 403, 403]);
    assert_eq!(counter(&broker, "failed_authentication_total", "http"), 0);
    assert_eq!(of("admin:wrong"), [200, 401, 401, 401]);
    assert_eq!(statuses(broker.admin_url(), &[&FOREIGN_HOST, &BROWSER]), [200, 401, 401, 401]);
    assert_eq!(counter(&broker, "failed_authentication_total", "http"), 3);
    until("the log line", PATIENCE, || broker.stderr().contains("PLAIN as admin").then_some(()));
}

#[test]
fn local_clients_log_in_by_default() {
    let broker = with_default_trust(&[]);
    let with = |options: &[&str]| statuses(broker.admin_url(), &[options]);
    assert_eq!(with(&[]), [200, 401, 401, 401]);
    assert_eq!(curl(broker.admin_url(), &[]).0, 401);
    assert_eq!(with(&["-u", "monitor:secret"]), [200, 200, 403, 403]);
    assert_eq!(with(&["-u", "admin:secret"]), [200; 4]);
}

#[test]
fn a_dry_run_does_not_open_the_lab() {
    let broker = with_users(&["--override", "klamm.acl.dry.run=true"]);
    let of = |user| statuses_of(&broker, user);
    assert_eq!(of("bob:secret"), [200, 200, 200, 403]);
    assert_eq!(of("admin:secret"), [200, 200, 200, 200]);
}

#[test]
fn pages_of_other_sites_cannot_read_localhost() {
    let broker = Klamm::spawn(&["--lab"]);
    let with = |options: &[&[&str]]| statuses(broker.admin_url(), options);
    assert_eq!(with(&[&FOREIGN_HOST, &BROWSER]), [200, 403, 403, 403], "DNS rebinding");
    assert_eq!(with(&[&["-H", "Origin: http://other.example"]]), [200, 403, 403, 403]);
    assert_eq!(with(&[&BROWSER]), [200; 4]);
    assert_eq!(with(&[&FOREIGN_HOST, &["-A", "Prometheus/3.0"]]), [200; 4]);
    assert_eq!(with(&[&FOREIGN_HOST, &BROWSER, &VIA]), [200, 403, 403, 403]);
    assert_eq!(with(&[&BROWSER, &VIA]), [200; 4]);
}

#[test]
fn a_page_on_another_port_is_refused_on_every_route() {
    let broker = with_users(&["--schema-registry=127.0.0.1:0"]);
    let page = ["-H", "Origin: http://127.0.0.1:1", "-u", "admin:secret"];
    for claim in [&[][..], &VIA, &SAME_ORIGIN] {
        assert_eq!(statuses(broker.admin_url(), &[&page, claim]), [200, 403, 403, 403], "{claim:?}");
        assert_eq!(console_and_registry(&broker, &[&page, claim]), [403; 2], "{claim:?}");
    }
}

#[test]
fn clients_of_a_local_proxy_log_in_whatever_they_send() {
    let broker = with_users(&[]);
    let with = |options: &[&[&str]]| statuses(broker.admin_url(), options);
    assert_eq!(with(&[]), [200; 4]);
    for proxy in [&["--http1.0"][..], &VIA, &["-H", "X-Forwarded-For: 127.0.0.1"]] {
        for claim in [&[][..], &FOREIGN_HOST, &SAME_ORIGIN] {
            assert_eq!(with(&[proxy, claim]), [200, 401, 401, 401], "{proxy:?} {claim:?}");
        }
        assert_eq!(with(&[proxy, &FOREIGN_HOST, &BROWSER, &["-u", "admin:secret"]]), [200; 4], "{proxy:?}");
    }
    assert_eq!(with(&[&FOREIGN_HOST, &SAME_ORIGIN]), [200, 200, 401, 401]);
}

#[test]
fn a_declared_host_name_admits_browsers_on_every_route() {
    let broker = Klamm::spawn(&[
        "--lab",
        "--schema-registry=127.0.0.1:0",
        "--console=on",
        "--console-host=broker.example",
    ]);
    assert_eq!(statuses(broker.admin_url(), &[&FOREIGN_HOST, &BROWSER]), [200; 4]);
    assert_eq!(console_and_registry(&broker, &[&FOREIGN_HOST, &BROWSER, &VIA]), [200; 2]);
    assert_eq!(console_and_registry(&broker, &[&["-H", "Host: other.example"], &BROWSER, &VIA]), [421, 403]);
}

/// Starts a broker with the lab and these properties.
fn with_properties(properties: &[&str]) -> Klamm {
    let overrides = properties.iter().flat_map(|property| ["--override", property]);
    Klamm::spawn(&overrides.chain(["--lab", TRUSTED]).collect::<Vec<_>>())
}

#[test]
fn without_passwords_only_signed_tokens_log_in() {
    let scratch = TempDir::new().expect("a temporary directory");
    let keys = scratch.path().join("keys.json");
    let key = format!(r#"{{"keys":[{{"kty":"RSA","kid":"k","e":"AQAB","n":"{MODULUS}"}}]}}"#);
    fs::write(&keys, key).expect("a file for the keys");
    let oauth = [
        "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT",
        "sasl.enabled.mechanisms=OAUTHBEARER",
        "sasl.mechanism.inter.broker.protocol=OAUTHBEARER",
        "listener.name.plaintext.oauthbearer.sasl.jaas.config=\
         org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub=\"node\";",
    ];
    let signed = [
        "listener.name.plaintext.oauthbearer.sasl.server.callback.handler.class=\
         org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler",
        &format!("sasl.oauthbearer.jwks.endpoint.url=file:{}", keys.display()),
        "sasl.oauthbearer.expected.audience=kafka",
        "sasl.oauthbearer.expected.issuer=issuer",
    ];
    let with = |broker: &Klamm, token| statuses(broker.admin_url(), &[&VIA, &["--oauth2-bearer", token]]);
    let broker = with_properties(&[&oauth[..], &signed].concat());
    assert_eq!(statuses(broker.admin_url(), &[&VIA]), [200, 401, 401, 401]);
    until("the keys", PATIENCE, || (with(&broker, VALID_TOKEN) == [200; 4]).then_some(()));
    assert_eq!(with(&broker, EXPIRED_TOKEN), [200, 401, 401, 401]);

    let claims = VALID_TOKEN.split('.').nth(1).expect("claims");
    let unsigned = format!("eyJhbGciOiJub25lIn0.{claims}.");
    assert_eq!(
        with(&with_properties(&oauth), &unsigned),
        [200, 401, 401, 401],
        "anybody can write such a token"
    );
}

#[test]
fn a_client_certificate_logs_in_and_a_probe_is_no_failed_handshake() {
    let scratch = TempDir::new().expect("a temporary directory");
    let files = DevelopmentCertificates::make(scratch.path(), &["127.0.0.1".to_owned()], super::year());
    let files = files.expect("certificates");
    let [own, authority] = [&files.server, &files.authority].map(|file| file.to_str().expect("UTF-8"));
    let broker = with_properties(&[
        "listener.security.protocol.map=PLAINTEXT:SSL",
        "ssl.client.auth=requested",
        &format!("ssl.keystore.location={own}"),
        &format!("ssl.truststore.location={authority}"),
    ]);
    let (server, trust) = (broker.admin_url().replace("http:", "https:"), ["--cacert", authority]);
    assert_eq!(statuses(&server, &[&VIA, &trust]), [200, 401, 401, 401]);
    assert_eq!(statuses(&server, &[&VIA, &trust, &["--cert", own]]), [200; 4]);

    drop(TcpStream::connect(broker.bootstrap()).expect("a connection"));
    let plaintext =
        Connection::open(broker.bootstrap()).expect("a connection").call(0, &ApiVersionsRequest::default());
    assert!(plaintext.is_err());
    assert_eq!(failures_of_closed_connections(&broker, "PLAINTEXT", 2), 1);
}

/// Waits until a listener has accepted and closed this many connections, and returns its failed logins.
fn failures_of_closed_connections(broker: &Klamm, listener: &str, connections: u64) -> u64 {
    until("the end of all connections", PATIENCE, || {
        let are_accepted = counter(broker, "connection_creation_total", listener) >= connections;
        (are_accepted && counter(broker, "connection_count", listener) == 0).then_some(())
    });
    counter(broker, "failed_authentication_total", listener)
}

#[test]
fn probes_and_garbage_do_not_hide_a_wrong_password() {
    let broker = Klamm::spawn(&[TRUSTED, "--user", "bob:secret"]);
    let connect = || TcpStream::connect(broker.bootstrap()).expect("a connection");
    drop(connect());
    assert_eq!(failures_of_closed_connections(&broker, "SASL_PLAINTEXT", 1), 0);
    connect().write_all(b"GET / HTTP/1.1\r\n\r\n").expect("a request");
    assert_eq!(failures_of_closed_connections(&broker, "SASL_PLAINTEXT", 2), 1);
    let user = format!("bob\nFORGED \u{1b}[0m{}", "x".repeat(100_000));
    let mut connection = Connection::open(broker.bootstrap()).expect("a connection");
    assert_eq!(log_in(&mut connection, &user, "wrong").expect("a response"), 58);
    let log = until("the log line", PATIENCE, || {
        Some(broker.stderr()).filter(|log| log.contains("PLAIN: unknown user"))
    });
    assert!(!log.contains("FORGED") && !log.contains('\u{1b}') && log.len() < 20_000, "{log}");
}

#[test]
fn a_wrong_password_counts_if_its_http_client_does_not_wait() {
    const GUESSES: u64 = 32;
    let broker = Klamm::spawn(&[TRUSTED, "--user", "bob:secret"]);
    let guess = |_| {
        let mut stream =
            TcpStream::connect(broker.admin_url().trim_start_matches("http://")).expect("a connection");
        // The credentials are bob:wrong.
        let request =
            b"GET /denied HTTP/1.1\r\nHost: broker.example\r\nAuthorization: Basic Ym9iOndyb25n\r\n\r\n";
        stream.write_all(request).expect("a request");
        stream
    };
    let counted = |at_least: u64| {
        let failures = || counter(&broker, "failed_authentication_total", "http");
        until("the failed logins", PATIENCE, || (failures() >= at_least).then_some(()));
    };
    let waiting: Vec<_> = (0..GUESSES).map(guess).collect();
    counted(1);
    drop(waiting);
    // A request that the server had not read yet is never checked.
    counted(GUESSES / 2);
}

#[test]
fn reauthentications_and_expired_sessions_are_counted() {
    let broker =
        Klamm::spawn(&[TRUSTED, "--user", "bob:secret", "--override", "connections.max.reauth.ms=1"]);
    let connect = || {
        let mut connection = Connection::open(broker.bootstrap()).expect("a connection");
        assert_eq!(log_in(&mut connection, "bob", "secret").expect("a response"), 0);
        connection
    };
    let mut connection = connect();
    let codes = ["secret", "secret", "wrong"].map(|password| log_in(&mut connection, "bob", password).ok());
    assert_eq!(codes, [Some(0), Some(0), Some(58)]);
    drop(connection);
    let mut connection = connect();
    until("the end of the session", PATIENCE, || connection.call(0, &ApiVersionsRequest::default()).err());
    let names = [
        "successful_authentication_total",
        "failed_authentication_total",
        "successful_reauthentication_total",
        "failed_reauthentication_total",
        "expired_connections_killed_count",
    ];
    assert_eq!(names.map(|name| counter(&broker, name, "SASL_PLAINTEXT")), [2, 0, 2, 1, 1]);
}

#[test]
fn a_controller_without_metadata_closes_instead_of_refusing_stored_users() {
    let scratch = TempDir::new().expect("a temporary directory");
    // The other voter never answers, so no leader is elected.
    let [own, other, http] = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0").expect("a port"));
    let [address, silent, admin] =
        [&own, &other, &http].map(|socket| socket.local_addr().expect("an address").to_string());
    let properties = format!(
        "process.roles=controller\nnode.id=1\nlisteners=CONTROLLER://{address}\ncontroller.listener.names=CONTROLLER\n\
         listener.security.protocol.map=CONTROLLER:SASL_PLAINTEXT\ncontroller.quorum.voters=1@{address},2@{silent}\n\
         sasl.enabled.mechanisms=PLAIN\nsasl.mechanism.controller.protocol=PLAIN\nlog.dirs={}\n\
         listener.name.controller.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
         username=\"node\" password=\"secret\" user_node=\"secret\" user_guest=\"secret\";\n\
         authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n",
        scratch.path().join("data").display()
    );
    let file = scratch.path().join("server.properties");
    fs::write(&file, properties).expect("a file for the properties");
    let format = ["format", "--cluster-id", "LWSKXqe3TU6WcJKB_8YRug", "--config"];
    let formatted = Command::new(binary()).args(format).arg(&file).output().expect("klamm starts");
    assert!(formatted.status.success(), "{formatted:?}");
    drop((own, http));
    let mut node = Command::new(binary());
    node.args([TRUSTED, "--admin-listen", admin.as_str(), "--end-with-stdin", "--config"]).arg(&file);
    let mut node =
        node.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("klamm starts");
    let result = |user, password| {
        let mut connection = until("the listener", PATIENCE, || Connection::open(&address).ok());
        log_in(&mut connection, user, password).map_err(|error| error.kind())
    };
    assert_eq!(result("node", "secret"), Ok(0));
    assert_eq!(result("node", "wrong"), Ok(58));
    assert_eq!(result("stored", "secret"), Err(ErrorKind::UnexpectedEof));
    until("the HTTP port", PATIENCE, || TcpStream::connect(&admin).ok());
    let denied = format!("http://{admin}/denied");
    assert_eq!(curl(&denied, &[&FOREIGN_HOST, &["-u", "guest:secret"]]).0, 503);
    assert_eq!(curl(&denied, &[]).1, "No request was refused since the start.\n");
    drop(node.stdin.take());
    node.wait().expect("klamm ends");
}

#[test]
fn a_token_is_found_by_its_owner_requester_and_renewer() {
    let broker =
        Klamm::spawn(&["--user", "admin:secret", "--override", "delegation.token.secret.key=secret"]);
    let mut connection = Connection::open(broker.bootstrap()).expect("a connection");
    assert_eq!(log_in(&mut connection, "admin", "secret").expect("a response"), 0);
    let text = StrBytes::from_static_str;
    let renewer =
        CreatableRenewers::default().with_principal_type(text("User")).with_principal_name(text("bob"));
    let create = CreateDelegationTokenRequest::default()
        .with_owner_principal_type(Some(text("User")))
        .with_owner_principal_name(Some(text("alice")))
        .with_renewers(vec![renewer])
        .with_max_lifetime_ms(-1);
    assert_eq!(connection.call(3, &create).expect("a response").error_code, 0);
    let mut found = |name| {
        let owner = DescribeDelegationTokenOwner::default()
            .with_principal_type(text("User"))
            .with_principal_name(text(name));
        let request = DescribeDelegationTokenRequest::default().with_owners(Some(vec![owner]));
        connection.call(3, &request).expect("a response").tokens.len()
    };
    until("the token", PATIENCE, || (found("alice") == 1).then_some(()));
    assert_eq!(["admin", "bob", "carol"].map(found), [1, 1, 0]);
}
