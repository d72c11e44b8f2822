//! Logins by SASL, and connections with the wrong protocol, as in Apache Kafka 4.3.

use std::num::NonZeroU32;
use std::time::{Duration, Instant};

use kafka_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use klamm_base::clock::Clock;
use klamm_protocol::messages::*;
use klamm_security::sasl::scram::{self, Hash};
use klamm_security::tls::DevelopmentCertificates;
use protocol_tests::groups::text;
use protocol_tests::server::{Client, PATIENCE, SecuredServer, Server, versions_request};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

const UNSUPPORTED_SASL_MECHANISM: i16 = 33;
const ILLEGAL_SASL_STATE: i16 = 34;
const SASL_AUTHENTICATION_FAILED: i16 = 58;

/// Code and message of a response.
fn said(answer: &SaslAuthenticateResponse) -> (i16, &str) {
    (answer.error_code, answer.error_message.as_deref().unwrap_or_default())
}

/// True if a request of another API gets a response.
async fn is_served(client: &mut Client) -> bool {
    client.send(12, 7, &MetadataRequest::default()).await;
    !client.is_closed().await
}

#[tokio::test]
async fn plain_logins_need_a_known_user_and_its_password() {
    let server = SecuredServer::start(&["alice"], &[], Clock::system()).await;
    let mut client = server.connect_as("alice").await;
    assert!(is_served(&mut client).await);
    assert_eq!(client.choose_mechanism("PLAIN").await, ILLEGAL_SASL_STATE);
    assert_eq!(client.authenticate(b"").await.error_code, ILLEGAL_SASL_STATE);
    assert!(is_served(&mut client).await, "a login after the login changes nothing");

    let wrong = "Authentication failed: Invalid username or password";
    let cases: &[(&[u8], &str)] = &[
        (b"\0alice\0bob-secret", wrong),
        (b"\0nobody\0alice-secret", wrong),
        (b"\0\0alice-secret", "Authentication failed: username not specified"),
        (b"\0alice\0", "Authentication failed: password not specified"),
        (
            b"bob\0alice\0alice-secret",
            "Authentication failed: Client requested an authorization id that is different from username",
        ),
        (b"alice", "Invalid SASL/PLAIN response: expected 3 tokens, got 1"),
    ];
    for (token, message) in cases {
        let mut client = Client::connect(&server.sasl).await;
        assert_eq!(client.choose_mechanism("PLAIN").await, 0);
        assert_eq!(said(&client.authenticate(token).await), (SASL_AUTHENTICATION_FAILED, *message));
    }
    server.server.stop().await;
}

/// Logs in with SCRAM.
async fn scram(client: &mut Client, hash: Hash, user: &str, password: &str) -> SaslAuthenticateResponse {
    let mechanism = if hash == Hash::Sha256 { "SCRAM-SHA-256" } else { "SCRAM-SHA-512" };
    assert_eq!(client.choose_mechanism(mechanism).await, 0);
    let (mut scram, first) = scram::Client::begin(hash, user, password, "nonce");
    let challenge = client.authenticate(&first).await;
    assert_eq!(challenge.error_code, 0, "an unknown user is refused as late as a wrong password");
    let proof = scram.answer(&challenge.auth_bytes).unwrap().unwrap();
    let answer = client.authenticate(&proof).await;
    if answer.error_code == 0 {
        assert_eq!(scram.answer(&answer.auth_bytes), Ok(None), "the broker knows the credential");
    }
    answer
}

#[tokio::test]
async fn scram_logins_need_the_password_of_the_credential() {
    let server = SecuredServer::start(&[], &[], Clock::system()).await;
    let mut admin = server.connect_as_admin().await;
    for (hash, mechanism) in [(Hash::Sha256, "SCRAM-SHA-256"), (Hash::Sha512, "SCRAM-SHA-512")] {
        let salted = hash.salt("right", b"salt", NonZeroU32::new(4_096).unwrap());
        let credential = ScramCredentialUpsertion::default()
            .with_name(text("carol"))
            .with_mechanism(hash.code())
            .with_iterations(4_096)
            .with_salt(b"salt".as_slice().into())
            .with_salted_password(salted.into());
        let request = AlterUserScramCredentialsRequest::default().with_upsertions(vec![credential]);
        assert_eq!(admin.call(0, &request).await.results[0].error_code, 0);

        let mut client = Client::connect(&server.sasl).await;
        assert_eq!(said(&scram(&mut client, hash, "carol", "right").await), (0, ""));
        assert!(is_served(&mut client).await);
        let refusal = format!(
            "Authentication failed during authentication due to invalid credentials with SASL mechanism {mechanism}"
        );
        for (user, password) in [("carol", "wrong"), ("nobody", "right")] {
            let mut client = Client::connect(&server.sasl).await;
            let answer = scram(&mut client, hash, user, password).await;
            assert_eq!(said(&answer), (SASL_AUTHENTICATION_FAILED, &*refusal));
        }
    }
    server.server.stop().await;
}

#[tokio::test]
async fn a_login_begins_with_a_known_mechanism() {
    let server = SecuredServer::start(&["alice"], &[], Clock::system()).await;
    for name in ["GSSAPI", "plain", ""] {
        let mut client = Client::connect(&server.sasl).await;
        let answer = client.call(1, &SaslHandshakeRequest::default().with_mechanism(text(name))).await;
        let mut known: Vec<_> = answer.mechanisms.iter().map(|name| name.as_str()).collect();
        known.sort_unstable();
        assert_eq!(answer.error_code, UNSUPPORTED_SASL_MECHANISM, "{name}");
        assert_eq!(known, ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"]);
    }
    server.server.stop().await;
}

#[tokio::test]
async fn only_a_login_is_served_before_it_is_complete() {
    let server = SecuredServer::start(&["alice"], &[], Clock::system()).await;
    let connect = || Client::connect(&server.sasl);
    let mut client = connect().await;
    assert!(!is_served(&mut client).await, "Metadata as first request");
    let mut client = connect().await;
    client.send(2, 7, &SaslAuthenticateRequest::default()).await;
    assert!(client.is_closed().await, "a token without a mechanism");

    let versions = versions_request("test");
    let mut client = connect().await;
    assert_eq!(client.call(4, &versions).await.error_code, 0);
    client.log_in("alice").await;
    assert_eq!(client.call(4, &versions).await.error_code, 0);
    assert!(is_served(&mut client).await);
    let mut client = connect().await;
    client.call(4, &versions).await;
    client.send(4, 7, &versions).await;
    assert!(client.is_closed().await, "ApiVersions twice");

    // `sasl.server.max.receive.size` is 524288.
    let client_hello = b"\x16\x03\x01\x02\0\x01\0\x01\xfc\x03\x03";
    for bytes in [b"\0\x08\0\x01", b"\0\0\0\0", b"GET / HTTP/1.1\r\n\r\n".as_slice(), client_hello] {
        let mut client = connect().await;
        client.send_raw(bytes).await;
        assert!(client.is_closed().await, "{bytes:?}");
    }
    server.server.stop().await;
}

#[tokio::test]
async fn a_session_ends_unless_the_client_logs_in_again() {
    const LIFETIME_MS: i64 = 20_000;
    let clock = Clock::virtual_at(Clock::system().now_ms());
    let config = [("connections.max.reauth.ms", "20000")];
    let server = SecuredServer::start(&["alice", "bob"], &config, clock.clone()).await;
    let mut client = Client::connect(&server.sasl).await;
    for _ in 0..3 {
        assert_eq!(client.log_in("alice").await, LIFETIME_MS);
        clock.advance(LIFETIME_MS - 1);
        assert!(is_served(&mut client).await);
    }
    clock.advance(1);
    assert_eq!(client.log_in("alice").await, LIFETIME_MS, "a login works after the end of the session");
    clock.advance(LIFETIME_MS);
    assert!(!is_served(&mut client).await);

    let changed = "Cannot change principals during re-authentication";
    let wrong = "Authentication failed: Invalid username or password";
    for (user, password, message) in [("bob", "bob-secret", changed), ("alice", "wrong", wrong)] {
        let mut client = server.connect_as("alice").await;
        let answer = client.log_in_with(user, password).await;
        assert_eq!(said(&answer), (SASL_AUTHENTICATION_FAILED, message));
        assert!(!is_served(&mut client).await);
    }
    server.server.stop().await;
}

#[tokio::test]
async fn tls_and_plaintext_do_not_mix() {
    let directory = tempfile::tempdir().unwrap();
    let files = DevelopmentCertificates::make(directory.path(), &["localhost".to_owned()], 2026).unwrap();
    let config =
        [("listeners", "SSL://127.0.0.1:0"), ("ssl.keystore.location", files.server.to_str().unwrap())];
    let server = Server::with(&config).await;
    let mut stream = TcpStream::connect(server.address()).await.unwrap();
    stream.write_all(b"\0\0\0\x0b\0\x12\0\0\0\0\0\x07\0\x01x").await.unwrap();
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).await.unwrap();
    assert_eq!(answer.first(), Some(&21), "a TLS alert, which clients can explain");
    server.stop().await;

    let server = Server::with(&[]).await;
    let mut client = server.connect().await;
    client.send_raw(b"\x16\x03\x01\x02\0\x01\0\x01\xfc\x03\x03").await;
    assert!(client.is_closed().await);
    server.stop().await;
}

/// Logs in with a delegation token: its id is the user, and its secret in base64 the password.
async fn log_in_by_token(client: &mut Client, id: &str, secret: &[u8]) -> SaslAuthenticateResponse {
    assert_eq!(client.choose_mechanism("SCRAM-SHA-256").await, 0);
    let first = format!("n={id},r=nonce,tokenauth=true");
    let answer = client.authenticate(format!("n,,{first}").as_bytes()).await;
    if answer.error_code != 0 {
        return answer;
    }
    let challenge = std::str::from_utf8(&answer.auth_bytes).unwrap();
    let parts: Vec<_> = challenge.split(',').map(|part| &part[2..]).collect();
    let salted = Hash::Sha256.salt(&to_base64(secret), &from_base64(parts[1]), parts[2].parse().unwrap());
    let client_key = hmac(&salted, b"Client Key");
    let last = format!("c=biws,r={}", parts[0]);
    let signature = hmac(&sha256(&client_key), format!("{first},{challenge},{last}").as_bytes());
    let proof: Vec<_> = client_key.iter().zip(signature).map(|(key, signature)| key ^ signature).collect();
    client.authenticate(format!("{last},p={}", to_base64(&proof)).as_bytes()).await
}

#[tokio::test]
async fn a_delegation_token_logs_its_owner_in() {
    const TOKENS_NOT_ALLOWED: i16 = 64;
    let clock = Clock::virtual_at(Clock::system().now_ms());
    let server = SecuredServer::start(&["alice"], &[], clock.clone()).await;
    let mut owner = server.connect_as("alice").await;
    let request = CreateDelegationTokenRequest::default().with_max_lifetime_ms(60_000);
    let token = owner.call(3, &request).await;
    assert_eq!((token.error_code, token.principal_name.as_str()), (0, "alice"));

    let mut client = Client::connect(&server.sasl).await;
    let answer = log_in_by_token(&mut client, &token.token_id, &token.hmac).await;
    assert_eq!((said(&answer), answer.session_lifetime_ms), ((0, ""), 60_000));
    let refused = client.call(3, &request).await;
    assert_eq!((refused.error_code, refused.principal_name.as_str()), (TOKENS_NOT_ALLOWED, "alice"));

    let mut other = Client::connect(&server.sasl).await;
    let answer = log_in_by_token(&mut other, &token.token_id, b"wrong").await;
    assert_eq!(answer.error_code, SASL_AUTHENTICATION_FAILED);
    clock.advance(60_000);
    assert!(!is_served(&mut client).await, "the session ends with the token");
    server.server.stop().await;
}

/// Creates a delegation token of alice, and waits until the broker knows it.
async fn create_token(server: &SecuredServer, lifetime_ms: i64) -> CreateDelegationTokenResponse {
    let mut owner = server.connect_as("alice").await;
    let token =
        owner.call(3, &CreateDelegationTokenRequest::default().with_max_lifetime_ms(lifetime_ms)).await;
    assert_eq!(token.error_code, 0);
    let (all, start) = (DescribeDelegationTokenRequest::default().with_owners(None), Instant::now());
    while !owner.call(3, &all).await.tokens.iter().any(|known| known.token_id == token.token_id) {
        assert!(start.elapsed() < PATIENCE, "the broker does not learn of the token");
    }
    token
}

#[tokio::test]
async fn an_expired_delegation_token_is_not_served_before_it_is_removed() {
    let server = SecuredServer::start(&["alice"], &[], Clock::system()).await;
    let token = create_token(&server, 1).await;
    while Clock::system().now_ms() <= token.expiry_timestamp_ms {
        tokio::task::yield_now().await;
    }
    let mut client = Client::connect(&server.sasl).await;
    let answer = log_in_by_token(&mut client, &token.token_id, &token.hmac).await;
    // Apache Kafka accepts the login until it has removed the token, but the session is over at once.
    let expected =
        if std::env::var_os("KLAMM_TEST_SECURED").is_some() { 0 } else { SASL_AUTHENTICATION_FAILED };
    assert_eq!(answer.error_code, expected);
    assert!(!is_served(&mut client).await);
    server.server.stop().await;
}

#[tokio::test]
async fn a_failed_reauthentication_closes_the_connection() {
    let server = SecuredServer::start(&["alice"], &[], Clock::system()).await;
    // The session of a token has a lifetime, so it can be renewed.
    let token = create_token(&server, 3_600_000).await;
    let connect = async || {
        let mut client = Client::connect(&server.sasl).await;
        assert_eq!(log_in_by_token(&mut client, &token.token_id, &token.hmac).await.error_code, 0);
        client
    };
    let mut client = connect().await;
    assert_eq!(log_in_by_token(&mut client, &token.token_id, &token.hmac).await.error_code, 0);
    assert!(is_served(&mut client).await);

    let mut client = connect().await;
    let refusal = "Authentication failed during re-authentication due to invalid credentials with SASL mechanism SCRAM-SHA-256";
    let answer = log_in_by_token(&mut client, &token.token_id, b"wrong").await;
    assert_eq!(said(&answer), (SASL_AUTHENTICATION_FAILED, refusal));
    assert!(client.is_closed().await, "wrong secret");

    let mut client = connect().await;
    client.send(1, 7, &SaslHandshakeRequest::default().with_mechanism(text("GSSAPI"))).await;
    assert!(client.is_closed().await, "mechanism that is not enabled");

    let mut client = connect().await;
    assert_eq!(client.choose_mechanism("PLAIN").await, 0);
    let password =
        SaslAuthenticateRequest::default().with_auth_bytes(b"\0alice\0alice-secret".as_slice().into());
    client.send(2, 7, &password).await;
    assert!(client.is_closed().await, "another mechanism");
    server.server.stop().await;
}

#[tokio::test]
async fn another_request_after_the_handshake_is_an_illegal_state() {
    let server = SecuredServer::start(&["alice"], &[], Clock::system()).await;
    let connect = async || {
        let mut client = Client::connect(&server.sasl).await;
        assert_eq!(client.choose_mechanism("PLAIN").await, 0);
        client
    };
    let mut client = connect().await;
    assert_eq!(client.call(4, &versions_request("test")).await.error_code, ILLEGAL_SASL_STATE);
    assert!(client.is_closed().await);
    let mut client = connect().await;
    assert_eq!(client.choose_mechanism("PLAIN").await, ILLEGAL_SASL_STATE);
    assert!(client.is_closed().await);
    server.server.stop().await;
}

#[tokio::test]
async fn requests_around_a_reauthentication_keep_their_order() {
    let server =
        SecuredServer::start(&["alice"], &[("connections.max.reauth.ms", "3600000")], Clock::system()).await;
    let mut client = server.connect_as("alice").await;
    let password =
        SaslAuthenticateRequest::default().with_auth_bytes(b"\0alice\0alice-secret".as_slice().into());
    client.send(12, 1, &MetadataRequest::default()).await;
    client.send(1, 2, &SaslHandshakeRequest::default().with_mechanism(text("PLAIN"))).await;
    client.send(2, 3, &password).await;
    client.send(12, 4, &MetadataRequest::default()).await;
    for id in 1..=4_i32 {
        assert_eq!(client.receive_frame().await.expect("a response")[..4], id.to_be_bytes());
    }
    server.server.stop().await;
}

#[tokio::test]
async fn failed_logins_and_reauthentications_are_delayed() {
    let clock = Clock::virtual_at(Clock::system().now_ms());
    let config =
        [("connections.max.reauth.ms", "3600000"), ("connection.failed.authentication.delay.ms", "2000")];
    let server = SecuredServer::start(&["alice"], &config, clock.clone()).await;
    for mut client in [Client::connect(&server.sasl).await, server.connect_as("alice").await] {
        let began_ms = clock.monotonic_ms();
        let mut login = std::pin::pin!(client.log_in_with("alice", "wrong"));
        while tokio::time::timeout(Duration::from_millis(1), &mut login).await.is_err() {
            clock.advance(10);
        }
        assert!(clock.monotonic_ms() - began_ms >= 2_000);
    }
    server.server.stop().await;
}

// The client of SCRAM in klamm cannot ask for a token, and the tests have no crate for these functions.

fn hmac(key: &[u8], message: &[u8]) -> Vec<u8> {
    let padded = |mask: u8| (0..64).map(|index| key.get(index).unwrap_or(&0) ^ mask).collect::<Vec<_>>();
    sha256(&[padded(0x5c), sha256(&[&padded(0x36), message].concat())].concat())
}

/// Digits of base64.
const DIGITS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

fn to_base64(bytes: &[u8]) -> String {
    let group = |bytes: &[u8]| {
        let bits = (0..3).fold(0, |bits, index| bits << 8 | usize::from(*bytes.get(index).unwrap_or(&0)));
        let digit = |index| if index <= bytes.len() { DIGITS[bits >> (18 - 6 * index) & 63] } else { b'=' };
        [0, 1, 2, 3].map(|index| char::from(digit(index)))
    };
    bytes.chunks(3).flat_map(group).collect()
}

fn from_base64(text: &str) -> Vec<u8> {
    let group = |digits: &[u8]| {
        let value = |digit: &u8| DIGITS.iter().position(|known| known == digit).unwrap();
        let bits = (0..4).fold(0, |bits, index| bits << 6 | digits.get(index).map_or(0, value));
        bits.to_be_bytes()[5..4 + digits.len()].to_vec()
    };
    text.trim_end_matches('=').as_bytes().chunks(4).flat_map(group).collect()
}

/// Constants of SHA-256.
const ROUNDS: [u32; 64] = [
    0x428a_2f98,
    0x7137_4491,
    0xb5c0_fbcf,
    0xe9b5_dba5,
    0x3956_c25b,
    0x59f1_11f1,
    0x923f_82a4,
    0xab1c_5ed5,
    0xd807_aa98,
    0x1283_5b01,
    0x2431_85be,
    0x550c_7dc3,
    0x72be_5d74,
    0x80de_b1fe,
    0x9bdc_06a7,
    0xc19b_f174,
    0xe49b_69c1,
    0xefbe_4786,
    0x0fc1_9dc6,
    0x240c_a1cc,
    0x2de9_2c6f,
    0x4a74_84aa,
    0x5cb0_a9dc,
    0x76f9_88da,
    0x983e_5152,
    0xa831_c66d,
    0xb003_27c8,
    0xbf59_7fc7,
    0xc6e0_0bf3,
    0xd5a7_9147,
    0x06ca_6351,
    0x1429_2967,
    0x27b7_0a85,
    0x2e1b_2138,
    0x4d2c_6dfc,
    0x5338_0d13,
    0x650a_7354,
    0x766a_0abb,
    0x81c2_c92e,
    0x9272_2c85,
    0xa2bf_e8a1,
    0xa81a_664b,
    0xc24b_8b70,
    0xc76c_51a3,
    0xd192_e819,
    0xd699_0624,
    0xf40e_3585,
    0x106a_a070,
    0x19a4_c116,
    0x1e37_6c08,
    0x2748_774c,
    0x34b0_bcb5,
    0x391c_0cb3,
    0x4ed8_aa4a,
    0x5b9c_ca4f,
    0x682e_6ff3,
    0x748f_82ee,
    0x78a5_636f,
    0x84c8_7814,
    0x8cc7_0208,
    0x90be_fffa,
    0xa450_6ceb,
    0xbef9_a3f7,
    0xc671_78f2,
];

fn sha256(message: &[u8]) -> Vec<u8> {
    let mut state = [
        0x6a09_e667,
        0xbb67_ae85,
        0x3c6e_f372,
        0xa54f_f53a,
        0x510e_527f,
        0x9b05_688c,
        0x1f83_d9ab,
        0x5be0_cd19_u32,
    ];
    let mut padded = [message, &[0x80]].concat();
    padded.resize((padded.len() + 8).next_multiple_of(64) - 8, 0);
    padded.extend((message.len() * 8).to_be_bytes());
    for block in padded.chunks(64) {
        let mut words: Vec<_> =
            block.chunks(4).map(|word| u32::from_be_bytes(word.try_into().unwrap())).collect();
        for index in 16..64 {
            let (old, new) = (words[index - 15], words[index - 2]);
            let old = old.rotate_right(7) ^ old.rotate_right(18) ^ old >> 3;
            let new = new.rotate_right(17) ^ new.rotate_right(19) ^ new >> 10;
            words
                .push([words[index - 16], old, words[index - 7], new].into_iter().fold(0, u32::wrapping_add));
        }
        let mut next = state;
        for (word, round) in words.iter().zip(ROUNDS) {
            let [a, b, c, d, e, f, g, h] = next;
            let mixed = e.rotate_right(6) ^ e.rotate_right(11) ^ e.rotate_right(25);
            let first = [h, mixed, e & f ^ !e & g, round, *word].into_iter().fold(0, u32::wrapping_add);
            let mixed = a.rotate_right(2) ^ a.rotate_right(13) ^ a.rotate_right(22);
            let second = mixed.wrapping_add(a & b ^ a & c ^ b & c);
            next = [first.wrapping_add(second), a, b, c, d.wrapping_add(first), e, f, g];
        }
        state = std::array::from_fn(|index| state[index].wrapping_add(next[index]));
    }
    state.iter().flat_map(|word| word.to_be_bytes()).collect()
}
