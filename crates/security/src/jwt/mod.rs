//! Tokens for OAUTHBEARER: signed JSON Web Tokens as Kafka's `BrokerJwtValidator` validates them, and unsecured ones for
//! development (`OAuthBearerUnsecuredValidatorCallbackHandler`).

mod keys;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use serde_json::Value;

use super::sasl::Login;
pub use keys::KeySet;

/// Maximum length of a token.
const TOKEN_BYTES_MAX: usize = 64 * 1024;
/// Later times are reduced to this one, in seconds since 1970, so that sums of milliseconds cannot overflow.
const SECONDS_MAX: f64 = 1e12;
const MALFORMED: &str = "token is not a JWT";
/// Reason for which a valid token without a required scope is refused. Clients get a status of its own for it.
pub const INSUFFICIENT_SCOPE: &str = "token lacks a required scope";

/// Rules for tokens (`sasl.oauthbearer.*`).
#[derive(Clone, Debug)]
pub struct TokenRules {
    /// True for tokens without a signature: everybody is who they say.
    pub is_unsecured: bool,
    /// A token has to be meant for one of these; any, if there are none.
    pub audiences: Vec<String>,
    pub issuer: Option<String>,
    pub subject_claim: String,
    pub scope_claim: String,
    pub clock_skew_ms: i64,
}

impl Default for TokenRules {
    fn default() -> Self {
        Self {
            is_unsecured: false,
            audiences: Vec::new(),
            issuer: None,
            subject_claim: "sub".to_owned(),
            scope_claim: "scope".to_owned(),
            clock_skew_ms: 30_000,
        }
    }
}

/// Id of the key that signed a token, so that a new key can be fetched before the token is checked.
#[must_use]
pub fn key_id(token: &str) -> Option<String> {
    Jwt::parse(token).ok()?.header["kid"].as_str().map(str::to_owned)
}

fn decode(text: &str) -> Option<Vec<u8>> {
    BASE64_URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok()
}

/// Trims like Java. Unicode white space stays, as trimming it would give two subjects the same principal.
fn trim(text: &str) -> &str {
    text.trim_matches(|character| character <= ' ')
}

/// Decoded token. Nothing in it is verified.
pub struct Jwt<'a> {
    header: Value,
    claims: Value,
    /// Encoded header and claims, which the signature covers.
    message: &'a str,
    signature: &'a str,
}

impl<'a> Jwt<'a> {
    /// Decodes the compact serialization.
    pub fn parse(token: &'a str) -> Result<Self, &'static str> {
        if token.len() > TOKEN_BYTES_MAX {
            return Err("token is too long");
        }
        let object = |part: &str| {
            serde_json::from_slice(&decode(part)?).ok().filter(|value: &Value| value.is_object())
        };
        let (message, signature) = token.rsplit_once('.').ok_or(MALFORMED)?;
        let (header, claims) = message.split_once('.').ok_or(MALFORMED)?;
        let (header, claims) = object(header).zip(object(claims)).ok_or(MALFORMED)?;
        Ok(Self { header, claims, message, signature })
    }

    /// Time in a claim, in milliseconds since 1970.
    #[expect(clippy::cast_possible_truncation, reason = "at most 10^15")]
    pub fn time_ms(&self, claim: &str) -> Result<Option<i64>, &'static str> {
        let value = &self.claims[claim];
        if value.is_null() {
            return Ok(None);
        }
        let seconds = value.as_f64().filter(|seconds| *seconds >= 0.0).ok_or("token has an invalid time")?;
        Ok(Some((seconds.min(SECONDS_MAX) * 1000.0).round() as i64))
    }

    /// Values of a claim that is a string or an array of strings; `None` for an array with other items.
    fn strings(&self, claim: &str) -> Option<Vec<&str>> {
        let value = &self.claims[claim];
        value.as_array().map_or_else(
            || Some(value.as_str().into_iter().collect()),
            |items| items.iter().map(Value::as_str).collect(),
        )
    }

    /// Refuses headers that change the meaning of the token in a way that klamm does not implement (RFC 7515, 4.1.11).
    fn check_header(&self) -> Result<(), &'static str> {
        let [critical, encoded, content] = ["crit", "b64", "cty"].map(|name| &self.header[name]);
        let are_known = |names: &Vec<Value>| names.iter().all(|name| name == "b64");
        if !critical.is_null() && !critical.as_array().is_some_and(are_known) {
            return Err("token has an unknown critical header");
        }
        let is_nested = |kind: &str| ["jwt", "application/jwt"].contains(&&*kind.to_ascii_lowercase());
        if encoded == false || content.as_str().is_some_and(is_nested) {
            return Err("token has an unsupported payload");
        }
        Ok(())
    }
}

impl TokenRules {
    /// Checks a token at this time since 1970.
    ///
    /// # Errors
    /// The reason for the log.
    pub fn check(&self, keys: &KeySet, token: &str, now_ms: i64) -> Result<Login, &'static str> {
        let token = Jwt::parse(token)?;
        let algorithm = token.header["alg"].as_str().ok_or("token has no algorithm")?;
        if !self.is_unsecured {
            let signature = decode(token.signature).ok_or(MALFORMED)?;
            let id = &token.header["kid"];
            if !id.is_null() && !id.is_string() {
                return Err(MALFORMED);
            }
            token.check_header()?;
            keys.verify(id.as_str(), algorithm, token.message.as_bytes(), &signature)?;
            self.check_claims(&token)?;
        } else if algorithm != "none" || !token.signature.is_empty() {
            return Err("token is signed, and only unsecured ones are accepted");
        }
        let expires_ms = self.check_times(&token, now_ms)?;
        let subject = self.subject(&token).ok_or("token has no subject")?;
        Ok(Login { expires_ms: Some(expires_ms), ..Login::of(subject) })
    }

    /// Name of the user that a token stands for.
    pub fn subject<'a>(&self, token: &'a Jwt<'_>) -> Option<&'a str> {
        let subject =
            token.claims[&self.subject_claim].as_str().filter(|subject| !trim(subject).is_empty())?;
        Some(if self.is_unsecured { subject } else { trim(subject) })
    }

    /// True if the token has all these scopes. As in Kafka, a string is one scope, even with spaces in it.
    pub fn has_scopes(&self, token: &Jwt<'_>, required: &[String]) -> bool {
        let scopes = token.strings(&self.scope_claim).unwrap_or_default();
        required.iter().all(|required| scopes.iter().any(|scope| trim(scope) == required))
    }

    /// Returns the expiry time.
    fn check_times(&self, token: &Jwt<'_>, now_ms: i64) -> Result<i64, &'static str> {
        let expires_ms = token.time_ms("exp")?.ok_or("token has no expiration time")?;
        if expires_ms.saturating_add(self.clock_skew_ms) <= now_ms {
            return Err("token has expired");
        }
        let issued_ms = token.time_ms("iat")?;
        // Kafka's validator of unsecured tokens has no `nbf`; that of signed ones accepts an `iat` in the future.
        let starts_ms = if self.is_unsecured {
            issued_ms
        } else {
            issued_ms.ok_or("token has no issued-at time")?;
            token.time_ms("nbf")?
        };
        if starts_ms.is_some_and(|starts_ms| starts_ms > now_ms.saturating_add(self.clock_skew_ms)) {
            return Err("token is not valid yet");
        }
        if issued_ms.max(starts_ms) > Some(expires_ms) {
            return Err("token expires before it starts");
        }
        Ok(expires_ms)
    }

    fn check_claims(&self, token: &Jwt<'_>) -> Result<(), &'static str> {
        let is_string = |claim: &&str| token.claims[*claim].is_null() || token.claims[*claim].is_string();
        if !["iss", "sub", "jti"].iter().all(is_string) {
            return Err("token has a claim of the wrong type");
        }
        let audiences = token.strings("aud").unwrap_or_default();
        let is_named = |expected: &String| audiences.contains(&expected.as_str());
        if !self.audiences.is_empty() && !self.audiences.iter().any(is_named) {
            return Err("token is for another audience");
        }
        if self.issuer.as_deref().is_some_and(|issuer| token.claims["iss"] != issuer) {
            return Err("token is from another issuer");
        }
        let mut seen = BTreeSet::new();
        let are_valid = token.strings(&self.scope_claim).is_some_and(|scopes| {
            scopes.into_iter().map(trim).all(|scope| !scope.is_empty() && seen.insert(scope))
        });
        are_valid.then_some(()).ok_or("token has invalid scopes")
    }
}
