//! The expected verdicts on signed tokens are those of `BrokerJwtValidator` in Apache Kafka 4.4.0.

use ring::signature::{Ed25519KeyPair, KeyPair as _};
use serde_json::json;

use super::*;

const NOW: i64 = 1_800_000_000;
const NOW_MS: i64 = NOW * 1000;

/// Public keys, and tokens of alice that openssl signed with them.
const MODULUS: &str = "\
    lidLVgBnZPRfpx6QA046QpiKYhd7hsQ7oBCrPWWcSueYkAVfts_6odXkQ_KpSZZvbl3olj3Y1kKoi8eTk5Rrkv5sP64APBDgB4FH\
    V0307TjgqqObfM0ZCqNGiPaFstMxxJQ3ZvTiR172vI8fkuKt8QkQrrkag7YAECAmonDEs1ZdTbQffD_lfNmFpwrAFLtiqO6fqxmz\
    1I2VwsyxphxmBBDcAqGQEnTzAWAC6MSQrw-XO9KXoH3Z40btwUreD1QrF7R9FYg--DBPUqGJqMoWnJkIsRzDme96s0KXveh0ux_X\
    eV3VSD634QBqhUewa-4XUVGaEpCXcMlho03Z8ZpT1Q";
const RS256: &str = "\
    eyJhbGciOiJSUzI1NiJ9.eyJzdWIiOiJhbGljZSIsImlhdCI6MSwiZXhwIjoxODAwMDAwMTAwfQ.CUSH-kqxVA0ezl3tzjrB0soz\
    vjYruh4SBeiscRepLXnXpY4MnZvXj6IXm3mibuQc-UKTOhm5Xwa1-LGAHNt9Uj4CVwhgZ8M96x_3Mw4aQVJ71RwVXnlZn2GMJsJw\
    arL9hXrWgERIYSa_CmMUvneMQ-T16GNAJT4FyDOe4xgpFWSV7fz4wHcJ0RBjrXvCEbwefgDlsyvMWoRBcy4VsbaHvLCcZM90xu1X\
    ARBGWgaYVMRlkDBm-lvQ9hhB0JHqhOXuzZWpZpCE_Mbt816obfGDY0wa25XueShKVYKXUZ5y5lxaXuOOi2d182GqzEv379DW514q\
    8u32t9uoxfYXWv3-sg";
const P521_X: &str =
    "AJpeYtZPSMkXqsLAVjd6BHz31rPpDMbGrzDdlnaaxlKbhfJfy1RPSeuQ2JAmu1V-ZwDBtN8CzIVA8LXBDYBUNOrb";
const P521_Y: &str =
    "Ad77SqkarlloZQroIyE7APKOltRoIsAe8zgY7i3kR2u_tdjPq9gYaRNnYHxT7tk0gWyqB4qBqeGNzbi4-28MvcLI";
const ES512: &str = "\
    eyJhbGciOiJFUzUxMiJ9.eyJzdWIiOiJhbGljZSIsImlhdCI6MSwiZXhwIjoxODAwMDAwMTAwfQ.Ac2qvcDOs_apYJC9ZlNHPKPx\
    Uee6CF3KGWHWR4pu0Qgc98CwlXRzsvLQ5YKV1ptvlOx6deBumvAwEgenD0H-cPPoAQnXffCq8cmg0dGQsbG10-vnJMIQhxrzUmTo\
    7m6mwBmXNPkqdif89vwo2w0VWrg8IOHDWk1pMAE6e7_0n9KdJxsf";

fn encode(bytes: impl AsRef<[u8]>) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(bytes)
}

fn merged(mut base: Value, changes: &Value) -> Value {
    base.as_object_mut().expect("an object").extend(changes.as_object().expect("an object").clone());
    base
}

fn key_set(key: &Value) -> KeySet {
    KeySet::parse(&json!({"keys": [{"kty": "oct"}, key]}).to_string()).expect("a key set")
}

fn user(rules: &TokenRules, keys: &KeySet, token: &str) -> Result<String, &'static str> {
    rules.check(keys, token, NOW_MS).map(|login| login.principal.name().to_owned())
}

/// Validates a good EdDSA token with these changes to its key, header and claims.
fn signed(key: &Value, header: &Value, claims: &Value) -> Result<String, &'static str> {
    let pair = Ed25519KeyPair::from_seed_unchecked(&[7; 32]).expect("a key");
    let key =
        merged(json!({"kty": "OKP", "crv": "Ed25519", "kid": "k", "x": encode(pair.public_key())}), key);
    let header = merged(json!({"alg": "EdDSA", "kid": "k"}), header);
    let good = json!({"sub": "alice", "aud": ["a", "kafka"], "iss": "idp", "iat": NOW, "exp": NOW + 7200});
    let message = format!("{}.{}", encode(header.to_string()), encode(merged(good, claims).to_string()));
    let token = format!("{message}.{}", encode(pair.sign(message.as_bytes())));
    let rules = TokenRules {
        audiences: vec!["kafka".to_owned()],
        issuer: Some("idp".to_owned()),
        ..TokenRules::default()
    };
    user(&rules, &key_set(&key), &token)
}

fn unsecured(claims: &Value) -> String {
    let claims = merged(json!({"sub": "alice", "exp": NOW + 100}), claims);
    format!("{}.{}.", encode(r#"{"alg":"none"}"#), encode(claims.to_string()))
}

#[test]
fn claims_of_signed_tokens_are_validated_like_kafka() {
    let invalid_scopes = Err("token has invalid scopes");
    for (claims, expected) in [
        (json!({}), Ok("alice")),
        (json!({"nbf": NOW + 30}), Ok("alice")),
        (json!({"nbf": NOW + 31}), Err("token is not valid yet")),
        (json!({"nbf": "1"}), Err("token has an invalid time")),
        (json!({"iat": NOW + 3600}), Ok("alice")),
        (json!({"iat": NOW + 8000}), Err("token expires before it starts")),
        (json!({"iat": -5}), Err("token has an invalid time")),
        (json!({"iat": null}), Err("token has no issued-at time")),
        (json!({"iat": 1, "exp": NOW - 29}), Ok("alice")),
        (json!({"iat": 1, "exp": NOW - 30}), Err("token has expired")),
        (json!({"exp": 1e13}), Ok("alice")),
        (json!({"exp": null}), Err("token has no expiration time")),
        (json!({"iss": "other"}), Err("token is from another issuer")),
        (json!({"aud": "kafka"}), Ok("alice")),
        (json!({"aud": "other"}), Err("token is for another audience")),
        (json!({"aud": null}), Err("token is for another audience")),
        (json!({"aud": ["kafka", 5]}), Err("token is for another audience")),
        (json!({"jti": 5}), Err("token has a claim of the wrong type")),
        (json!({"sub": " "}), Err("token has no subject")),
        (json!({"sub": " alice "}), Ok("alice")),
        (json!({"sub": "\u{a0}alice"}), Ok("\u{a0}alice")),
        (json!({"scope": "a b a"}), Ok("alice")),
        (json!({"scope": "a "}), Ok("alice")),
        (json!({"scope": ["a b", "a"]}), Ok("alice")),
        (json!({"scope": 5}), Ok("alice")),
        (json!({"scope": ""}), invalid_scopes),
        (json!({"scope": ["a", "a "]}), invalid_scopes),
        (json!({"scope": [1]}), invalid_scopes),
    ] {
        assert_eq!(signed(&json!({}), &json!({}), &claims), expected.map(str::to_owned), "{claims}");
    }
}

#[test]
fn headers_are_validated_like_kafka() {
    for (header, expected) in [
        (json!({"kid": null, "typ": "at+jwt"}), Ok("alice")),
        (json!({"kid": "other"}), Err("no key has signed the token")),
        (json!({"kid": 5}), Err(MALFORMED)),
        (json!({"alg": "none"}), Err("wrong signature")),
        (json!({"alg": "HS256"}), Err("wrong signature")),
        (json!({"crit": []}), Ok("alice")),
        (json!({"crit": ["b64"], "b64": true}), Ok("alice")),
        (json!({"crit": ["x"], "x": 1}), Err("token has an unknown critical header")),
        (json!({"crit": "x"}), Err("token has an unknown critical header")),
        (json!({"b64": false}), Err("token has an unsupported payload")),
        (json!({"cty": "JWT"}), Err("token has an unsupported payload")),
    ] {
        assert_eq!(signed(&json!({}), &header, &json!({})), expected.map(str::to_owned), "{header}");
    }
}

#[test]
fn only_signature_keys_verify_tokens() {
    for (key, is_valid) in [
        (json!({"use": "sig", "key_ops": ["verify"]}), true),
        (json!({"use": "enc"}), false),
        (json!({"key_ops": ["encrypt"]}), false),
        (json!({"x": encode([9; 32])}), false),
    ] {
        assert_eq!(signed(&key, &json!({}), &json!({})).is_ok(), is_valid, "{key}");
    }
}

#[test]
fn numbers_of_keys_may_have_leading_zeros_and_padding() {
    let with_zero = |number: &str| encode([vec![0], decode(number).expect("base64")].concat());
    let standard = base64::prelude::BASE64_STANDARD.encode(decode(MODULUS).expect("base64"));
    let rsa = |modulus: &str| (json!({"kty": "RSA", "n": modulus, "e": "AQAB"}), RS256);
    let p521 = |x: &str| (json!({"kty": "EC", "crv": "P-521", "x": x, "y": P521_Y}), ES512);
    let rules = TokenRules::default();
    for (key, token) in
        [rsa(MODULUS), rsa(&with_zero(MODULUS)), rsa(&standard), p521(P521_X), p521(&with_zero(P521_X))]
    {
        let keys = key_set(&key);
        assert_eq!(user(&rules, &keys, token).as_deref(), Ok("alice"), "{key}");
        let mut parts: Vec<_> = token.split('.').map(str::to_owned).collect();
        parts[1] = encode(r#"{"sub":"admin","iat":1,"exp":1800000100}"#);
        assert_eq!(user(&rules, &keys, &parts.join(".")), Err("wrong signature"), "{key}");
    }
}

#[test]
fn ecdsa_tokens_need_the_algorithm_of_their_curve() {
    use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, ECDSA_P384_SHA384_FIXED_SIGNING, EcdsaKeyPair};
    let random = ring::rand::SystemRandom::new();
    for (parameters, curve, own) in [
        (&ECDSA_P256_SHA256_FIXED_SIGNING, "P-256", "ES256"),
        (&ECDSA_P384_SHA384_FIXED_SIGNING, "P-384", "ES384"),
    ] {
        let document = EcdsaKeyPair::generate_pkcs8(parameters, &random).expect("a key");
        let pair = EcdsaKeyPair::from_pkcs8(parameters, document.as_ref(), &random).expect("a key");
        let point = &pair.public_key().as_ref()[1..];
        let (x, y) = point.split_at(point.len() / 2);
        let keys = key_set(&json!({"kty": "EC", "crv": curve, "x": encode(x), "y": encode(y)}));
        for algorithm in ["ES256", "ES384", "ES512"] {
            let claims = json!({"sub": "alice", "iat": NOW, "exp": NOW + 1}).to_string();
            let message = format!("{}.{}", encode(json!({"alg": algorithm}).to_string()), encode(claims));
            let token =
                format!("{message}.{}", encode(pair.sign(&random, message.as_bytes()).expect("signed")));
            assert_eq!(
                user(&TokenRules::default(), &keys, &token).is_ok(),
                algorithm == own,
                "{curve} {algorithm}"
            );
        }
    }
}

#[test]
fn unsecured_tokens_are_accepted_only_by_rules_for_them() {
    let rules = TokenRules { is_unsecured: true, clock_skew_ms: 0, ..TokenRules::default() };
    let none = KeySet::default();
    let token = unsecured(&json!({"exp": 1_800_000_100.5}));
    let login = Login { expires_ms: Some(1_800_000_100_500), ..Login::of("alice") };
    assert_eq!(rules.check(&none, &token, NOW_MS), Ok(login));
    assert_eq!(user(&TokenRules::default(), &none, &token), Err("no key has signed the token"));
    assert_eq!(user(&rules, &none, RS256), Err("token is signed, and only unsecured ones are accepted"));
    assert_eq!(user(&rules, &none, &unsecured(&json!({"iat": NOW + 1}))), Err("token is not valid yet"));
    assert_eq!(user(&rules, &none, &unsecured(&json!({"exp": NOW}))), Err("token has expired"));
}

#[test]
fn malformed_and_long_tokens_are_refused() {
    let check = |token: &str| user(&TokenRules::default(), &KeySet::default(), token);
    assert_eq!(check("a.b"), Err(MALFORMED));
    assert_eq!(check(&"a".repeat(TOKEN_BYTES_MAX + 1)), Err("token is too long"));
    assert_eq!(key_id(&format!("{}.e30.", encode(r#"{"kid":"k"}"#))).as_deref(), Some("k"));
}
