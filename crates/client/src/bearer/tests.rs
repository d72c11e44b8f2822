use std::sync::atomic::{AtomicU16, Ordering};
use std::time::{Duration, Instant};

use base64::prelude::BASE64_STANDARD;

use super::endpoint::Schedule;
use super::*;
use klamm_base::testing::PATIENCE;
use klamm_http_client::testing::{Identity, Server, redirect, response};
use klamm_security::jwt::{KeySet, TokenRules};

const NOW_MS: i64 = 1_800_000_000_000;
const SECRET: &str = "jaas.clientId=node\njaas.clientSecret=s 1/";

fn source(lines: &str) -> Result<TokenSource, String> {
    TokenSource::new(&OAuthSettings::parse(lines))
}

fn provider_settings(url: &str, lines: &str) -> String {
    format!(
        "sasl.login.callback.handler.class=PACKAGE.OAuthBearerLoginCallbackHandler\n{TOKEN_URL}={url}\n{lines}"
    )
}

fn of_provider(url: &str, lines: &str) -> TokenSource {
    source(&provider_settings(url, lines)).expect("valid settings")
}

/// Response with a token that is valid for 100 seconds.
fn issue(clock: &Clock) -> String {
    let now = clock.now_ms() / 1_000;
    let token =
        signing_input(&json!({"alg": "none"}), &json!({"sub": "node", "iat": now, "exp": now + 100})) + ".";
    response(200, &json!({"access_token": token}).to_string())
}

fn part(token: &str, index: usize) -> Value {
    let bytes = BASE64_URL_SAFE_NO_PAD.decode(token.split('.').nth(index).expect("a part")).expect("base64");
    serde_json::from_slice(&bytes).expect("JSON")
}

/// Request with which a token is obtained under these settings.
async fn request(lines: &str) -> String {
    let server = Server::start(None, |_| issue(&Clock::virtual_at(NOW_MS))).await;
    of_provider(&server.url, lines).token(&Clock::virtual_at(NOW_MS)).await.expect("a token");
    server.requests().remove(0)
}

async fn until(mut condition: impl AsyncFnMut() -> bool) {
    let end = Instant::now() + PATIENCE;
    while !condition().await {
        assert!(Instant::now() < end, "the condition did not become true");
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

#[tokio::test]
async fn unsecured_tokens_have_the_claims_and_extensions_of_the_options() {
    let source = source(
        "jaas.unsecuredLoginStringClaim_sub=alice\njaas.unsecuredLoginListClaim_scope=|a|b\n\
         jaas.unsecuredLoginNumberClaim_n=1.5\njaas.unsecuredLoginLifetimeSeconds=60\njaas.unsecuredLoginExtension_trace=7",
    );
    let message = source.expect("valid options").message(&Clock::virtual_at(7_000)).await.expect("a message");
    let message = String::from_utf8(message).expect("text");
    let token =
        message.strip_prefix("n,,\x01auth=Bearer ").and_then(|rest| rest.strip_suffix("\x01trace=7\x01\x01"));
    let token = token.expect("a token");
    assert_eq!(part(token, 1), json!({"sub": "alice", "scope": ["a", "b"], "n": 1.5, "iat": 7, "exp": 67}));
    let rules = TokenRules { is_unsecured: true, ..TokenRules::default() };
    assert!(rules.check(&KeySet::default(), token, 8_000).is_ok());
}

#[test]
fn unusable_settings_are_refused_with_the_fix() {
    let with = |lines: &str| provider_settings("http://127.0.0.1/token", &format!("{SECRET}\n{lines}"));
    let retriever = "sasl.oauthbearer.jwt.retriever.class=PACKAGE";
    let allowed = "-Dorg.apache.kafka.sasl.oauthbearer.allowed";
    for (lines, expected) in [
        (String::new(), "add unsecuredLoginStringClaim_sub="),
        (
            SECRET.to_owned(),
            "option clientId is for an identity provider: set sasl.login.callback.handler.class=",
        ),
        (format!("{TOKEN_URL}=file:/token"), "is not used: set sasl.login.callback.handler.class="),
        (
            "jaas.unsecuredLoginStringClaim_exp=1".to_owned(),
            "option unsecuredLoginStringClaim_exp is invalid",
        ),
        (provider_settings("", SECRET), "token.endpoint.url is missing"),
        (provider_settings("ftp://127.0.0.1", SECRET), "token.endpoint.url is invalid"),
        (provider_settings("http://127.0.0.1", "jaas.clientId=a"), "the client secret is missing"),
        (with("jaas.extension_auth=a"), "option extension_auth is invalid"),
        (with("sasl.login.refresh.window.factor=2"), "window.factor must be between 0.5 and 1"),
        (with(&format!("{retriever}.FileJwtRetriever")), "FileJwtRetriever needs a file URL"),
        (with(&format!("{retriever}.JwtBearerJwtRetriever")), "an assertion needs"),
        (with(&format!("{allowed}.urls=http://127.0.0.1/other")), "token.endpoint.url is not allowed"),
        (
            with(&format!("sasl.oauthbearer.assertion.file=/a\n{allowed}.files=/b")),
            "assertion.file is not allowed",
        ),
    ] {
        let error = source(&lines).err().expect(expected);
        assert!(error.contains(expected), "{error}");
    }
    assert!(source(&with(&format!("{allowed}.urls=file:/a,http://127.0.0.1/token"))).is_ok());
}

#[tokio::test]
async fn client_secrets_are_sent_like_kafka() {
    let keys = "sasl.oauthbearer.client.credentials.client.id=a\nsasl.oauthbearer.client.credentials.client.secret=b\n\
                sasl.oauthbearer.scope=c";
    for (lines, credentials, scope) in [
        ("", "node:s 1/", "a b"),
        ("sasl.oauthbearer.header.urlencode=true", "node:s+1%2F", "a+b"),
        (keys, "a:b", "c"),
    ] {
        let request = request(&format!("{SECRET}\njaas.scope=a b\n{lines}")).await;
        assert!(
            request.contains(&format!("authorization: Basic {}\r\n", BASE64_STANDARD.encode(credentials))),
            "{request}"
        );
        assert!(
            request.ends_with(&format!("\r\n\r\ngrant_type=client_credentials&scope={scope}")),
            "{request}"
        );
    }
}

#[tokio::test]
async fn assertions_come_from_a_file_or_are_signed() {
    let directory = tempfile::tempdir().expect("a directory");
    let file = |name: &str, text: &str| {
        std::fs::write(directory.path().join(name), text).expect("a file");
        format!("sasl.oauthbearer.assertion.{name}={}\n", directory.path().join(name).display())
    };
    let sent = request(&(file("file", "a.b.c\n") + "jaas.clientId=node")).await;
    let form = "grant_type=client_credentials&client_assertion_type=urn%3Aietf%3Aparams%3Aoauth%3Aclient-assertion-type%3A\
                jwt-bearer&client_id=node&client_assertion=a.b.c";
    assert!(sent.ends_with(form) && !sent.contains("authorization"), "{sent}");

    let pair = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a P-256 key");
    let lines = file("private.key.file", &pair.serialize_pem())
        + &file("template.file", r#"{"header": {"kid": "k"}, "payload": {"aud": "idp", "exp": 1}}"#)
        + "sasl.oauthbearer.assertion.algorithm=es256\nsasl.oauthbearer.assertion.claim.sub=node\n\
           sasl.oauthbearer.assertion.claim.aud=other\nsasl.oauthbearer.jwt.retriever.class=PACKAGE.JwtBearerJwtRetriever";
    let sent = request(&lines).await;
    let grant = "grant_type=urn%3Aietf%3Aparams%3Aoauth%3Agrant-type%3Ajwt-bearer&assertion=";
    let (_, assertion) = sent.split_once(grant).expect("an assertion");
    let now = NOW_MS / 1_000;
    assert_eq!(
        part(assertion, 1),
        json!({"sub": "node", "aud": "idp", "iat": now, "nbf": now - 60, "exp": now + 300})
    );
    assert_eq!(part(assertion, 0), json!({"alg": "ES256", "typ": "JWT", "kid": "k"}));
    let [x, y] = [1..33, 33..65].map(|range| BASE64_URL_SAFE_NO_PAD.encode(&pair.public_key_raw()[range]));
    let keys = json!({"keys": [{"kty": "EC", "crv": "P-256", "kid": "k", "x": x, "y": y}]});
    let keys = KeySet::parse(&keys.to_string()).expect("a key set");
    assert!(TokenRules::default().check(&keys, assertion, NOW_MS).is_ok());
}

#[tokio::test]
async fn tokens_are_shared_refreshed_and_kept_during_an_outage() {
    let clock = Clock::virtual_at(NOW_MS);
    let status = Arc::new(AtomicU16::new(200));
    let (time, answer) = (clock.clone(), Arc::clone(&status));
    let server = Server::start(None, move |_| match answer.load(Ordering::SeqCst) {
        200 => issue(&time),
        other => response(other, ""),
    })
    .await;
    let source = of_provider(
        &server.url,
        &format!("{SECRET}\nsasl.login.retry.backoff.ms=0\nsasl.login.retry.backoff.max.ms=0"),
    );
    let (first, same) = tokio::join!(source.token(&clock), source.token(&clock));
    let first = first.expect("a token");
    assert_eq!((same.ok().as_ref(), server.requests().len()), (Some(&first), 1));

    // The refresh does not wait for a connection.
    clock.advance(86_000);
    until(async || server.requests().len() == 2).await;
    until(async || source.token(&clock).await.expect("a token") != first).await;

    status.store(503, Ordering::SeqCst);
    clock.advance(86_000);
    until(async || server.requests().len() == 3).await;
    assert!(source.token(&clock).await.is_ok());
    clock.advance(14_000);
    let error = source.token(&clock).await.expect_err("an expired token");
    assert!(error.to_string().contains("status 503") && !crate::is_denial(&error), "{error}");

    status.store(200, Ordering::SeqCst);
    until(async || {
        clock.advance(1_000);
        source.token(&clock).await.is_ok()
    })
    .await;
    // The monotonic clock does not advance while a machine is suspended.
    clock.set_wall(500_000);
    let token = source.token(&clock).await.expect("a token");
    assert_eq!(part(&token, 1)["iat"], clock.now_ms() / 1_000);
}

#[tokio::test]
async fn only_transient_failures_are_retried() {
    let clock = Clock::virtual_at(NOW_MS);
    let mut answers = vec![issue(&clock), response(503, ""), response(429, "")];
    let flaky = Server::start(None, move |_| answers.pop().unwrap_or_default()).await;
    let lines = format!("{SECRET}\nsasl.login.retry.backoff.ms=1\nsasl.login.retry.backoff.max.ms=120000");
    assert!(of_provider(&flaky.url, &lines).token(&clock).await.is_ok());

    let other = Server::start(None, |_| response(200, "")).await;
    for (answer, expected) in [
        (
            response(401, r#"{"error":"invalid_client","error_description":"a\nb"}"#),
            r"status 401 Unauthorized: invalid_client: a\nb",
        ),
        (response(200, "{}"), "response has no access_token"),
        (response(200, r#"{"access_token":"opaque"}"#), "token is not a JWT"),
        (issue(&Clock::virtual_at(0)), "token has already expired"),
        (redirect(&other.url), "credentials are not sent"),
    ] {
        let server = Server::start(None, move |_| answer.clone()).await;
        let error = of_provider(&server.url, &lines).token(&clock).await.expect_err(expected);
        assert!(error.to_string().contains(expected) && crate::is_denial(&error), "{error}");
        assert_eq!(server.requests().len(), 1);
    }
    assert_eq!(other.requests(), [""; 0]);
}

#[tokio::test]
async fn a_silent_provider_times_out() {
    let server = Server::start(None, |_| String::new()).await;
    let lines = "sasl.login.connect.timeout.ms=20\nsasl.login.read.timeout.ms=20\nsasl.login.retry.backoff.ms=0\n\
                 sasl.login.retry.backoff.max.ms=0";
    let error =
        of_provider(&server.url, &format!("{SECRET}\n{lines}")).token(&Clock::virtual_at(NOW_MS)).await;
    assert!(error.is_err_and(|error| error.to_string().ends_with("no response in time")));
}

#[tokio::test]
async fn a_private_ca_comes_from_the_login_module_or_the_system_property() {
    let (identity, clock) = (Identity::generate(), Clock::virtual_at(NOW_MS));
    let server = Server::start(Some(&identity), |_| issue(&Clock::virtual_at(NOW_MS))).await;
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&file, &identity.certificate).expect("written");
    for key in ["jaas.ssl.truststore.location", "-Djavax.net.ssl.trustStore"] {
        let source = of_provider(&server.url, &format!("{SECRET}\n{key}={}", file.path().display()));
        source.token(&clock).await.expect(key);
    }
    let error = of_provider(&server.url, SECRET).token(&clock).await.expect_err("an unknown CA");
    assert!(error.to_string().ends_with("ssl.truststore.location in sasl.jaas.config"), "{error}");
}

#[test]
fn refreshes_are_scheduled_like_kafka() {
    let schedule = Schedule::new(&OAuthSettings::parse("").login).expect("the defaults");
    // Issue, expiry and refresh in seconds from now.
    for (issued, expires, chance, expected) in [
        (0, 3600, 0.0, 2880),
        (0, 3600, 1.0, 3060),
        (0, 1000, 0.0, 700),
        (-9000, 1000, 0.0, 60),
        (-50, 300, 0.0, 240),
    ] {
        assert_eq!(schedule.refresh_ms(Some(issued * 1_000), expires * 1_000, 0, chance), expected * 1_000);
    }
}
