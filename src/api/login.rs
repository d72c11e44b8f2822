//! Logins: which mechanisms a listener has, who its users are, and the requests by which a client logs in
//! (Kafka's `SaslServerAuthenticator`).
//!
//! 1. The client may ask for ApiVersions.
//! 2. SaslHandshake chooses a mechanism.
//! 3. SaslAuthenticate carries its tokens. After SaslHandshake version 0, they come without a header.
//!
//! Where a session has a lifetime, steps 2 and 3 can come again at any time (KIP-368).

use std::collections::BTreeMap;
use std::fmt;
use std::num::NonZeroU32;
use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::{BufMut as _, Bytes, BytesMut};
use ring::hmac;

use super::bearer::BearerTokens;
use super::context::{BrokerHandles, Connection, Context, Disconnect};
use super::outcome::text;
use super::request::{Encoded, Request};
use super::{api_versions, decode};
use crate::config::listener::SecurityProtocol;
use crate::error::ErrorCode;
use crate::metadata::image::SecurityImage;
use crate::protocol::messages::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};
use crate::security::are_equal;
use crate::security::kerberos::acceptor::Service;
use crate::security::principal::Principal;
use crate::security::principal_mapping::PrincipalMapping;
use crate::security::sasl::scram::{Credential, Hash, ITERATIONS_MIN};
use crate::security::sasl::server::Authentication;
use crate::security::sasl::{Credentials, Login, Mechanism, Refusal, Step};

/// Keys of the two APIs.
pub(super) const HANDSHAKE: i16 = 17;
pub(super) const AUTHENTICATE: i16 = 36;
/// First version of SaslHandshake after which tokens come with SaslAuthenticate.
const WITH_HEADERS_FROM: i16 = 1;
/// First version of SaslAuthenticate that tells the lifetime of the session.
const LIFETIME_FROM: i16 = 1;

/// Security of a listener.
pub(crate) struct ListenerSecurity {
    pub(crate) protocol: SecurityProtocol,
    pub(crate) mechanisms: Vec<Mechanism>,
    /// Users of PLAIN with their passwords.
    pub(crate) passwords: BTreeMap<String, String>,
    pub(crate) bearer: BearerTokens,
    /// Principal of the broker for GSSAPI; `None` without it.
    pub(crate) kerberos: Option<Service>,
    /// Users by the names of client certificates.
    pub(crate) principals: PrincipalMapping,
    /// Maximum lifetime of a session in milliseconds, for each mechanism; 0 for no limit.
    pub(crate) session_ms: BTreeMap<Mechanism, i64>,
    /// Secret of delegation tokens; `None` if there are none.
    pub(crate) token_secret: Option<hmac::Key>,
    pub(crate) failure_delay_ms: i64,
    pub(crate) frame_bytes_max: usize,
}

impl fmt::Debug for ListenerSecurity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} {:?}", self.protocol, self.mechanisms)
    }
}

impl ListenerSecurity {
    /// Listener that anybody may use.
    pub(crate) fn open() -> Self {
        Self {
            protocol: SecurityProtocol::Plaintext,
            mechanisms: Vec::new(),
            passwords: BTreeMap::new(),
            bearer: BearerTokens::default(),
            kerberos: None,
            principals: PrincipalMapping::default(),
            session_ms: BTreeMap::new(),
            token_secret: None,
            failure_delay_ms: 0,
            frame_bytes_max: 0,
        }
    }

    pub(super) fn choose(&self, name: &str) -> Option<Mechanism> {
        Mechanism::from_name(name).filter(|mechanism| self.mechanisms.contains(mechanism))
    }
}

/// Secret of a delegation token: the wire carries it as bytes, SCRAM takes its base64 text as password.
pub(super) fn token_secret(key: &hmac::Key, id: &str) -> Vec<u8> {
    hmac::sign(key, id.as_bytes()).as_ref().to_vec()
}

/// Users that a listener knows.
struct Users<'a> {
    listener: &'a ListenerSecurity,
    stored: &'a SecurityImage,
}

impl Credentials for Users<'_> {
    fn has_password(&self, user: &str, password: &str) -> bool {
        if let Some(known) = self.listener.passwords.get(user) {
            return are_equal(password.as_bytes(), known.as_bytes());
        }
        let known = self.scram(user, Hash::Sha256).map(|credential| (credential, Hash::Sha256));
        let known =
            known.or_else(|| self.scram(user, Hash::Sha512).map(|credential| (credential, Hash::Sha512)));
        known.is_some_and(|(credential, hash)| credential.is_of(hash, password))
    }

    fn scram(&self, user: &str, hash: Hash) -> Option<Credential> {
        self.stored.credential(hash.code(), user)?.to_scram()
    }

    fn token(&self, id: &str, hash: Hash) -> Option<(Credential, Login)> {
        let key = self.listener.token_secret.as_ref()?;
        let token = self.stored.token(id)?;
        let password = BASE64_STANDARD.encode(token_secret(key, id));
        let salt = hmac::sign(key, format!("salt of {id}").as_bytes()).as_ref()[..16].to_vec();
        let credential = Credential::new(hash, &password, salt, NonZeroU32::new(ITERATIONS_MIN)?);
        let principal = Principal::parse(&token.owner)?;
        Some((credential, Login { principal, by_token: true, expires_ms: Some(token.expires_ms) }))
    }

    fn bearer(&self, token: &str, now_ms: i64) -> Result<Login, &'static str> {
        self.listener.bearer.check(token, now_ms)
    }

    fn kerberos(&self) -> Option<&Service> {
        self.listener.kerberos.as_ref()
    }
}

impl BrokerHandles {
    /// User with this password, as one of the listener. Costs some milliseconds of CPU time.
    pub(crate) fn log_in(
        &self,
        listener: &ListenerSecurity,
        user: &str,
        password: &str,
    ) -> Option<Principal> {
        let image = self.metadata.image();
        let users = Users { listener, stored: &image.security };
        users.has_password(user, password).then(|| Principal::user(user))
    }
}

/// Lifetime of a new session in milliseconds; 0 for no end.
fn lifetime_ms(listener: &ListenerSecurity, mechanism: Mechanism, login: &Login, now_ms: i64) -> i64 {
    let limit = listener.session_ms.get(&mechanism).copied().filter(|limit| *limit > 0);
    let left = login.expires_ms.map(|expires_ms| (expires_ms - now_ms).max(1));
    limit.into_iter().chain(left).min().unwrap_or(0)
}

/// Takes a token of the client. Returns the answer, and the lifetime of the session once the login is complete.
fn step(
    broker: &BrokerHandles,
    connection: &Connection,
    authentication: &mut Authentication,
    token: &[u8],
) -> Result<(Vec<u8>, Option<i64>), Refusal> {
    let image = broker.metadata.image();
    let listener = &connection.listener.security;
    let users = Users { listener, stored: &image.security };
    let nonce = uuid::Uuid::new_v4().simple().to_string();
    let now_ms = broker.clock.now_ms();
    match authentication.step(token, &nonce, now_ms, &users)? {
        Step::Continue(answer) => Ok((answer, None)),
        Step::Complete(answer, login) => {
            let mechanism = authentication.mechanism();
            let lifetime_ms = lifetime_ms(listener, mechanism, &login, now_ms);
            connection.logged_in(
                login,
                mechanism,
                (lifetime_ms > 0).then(|| broker.clock.steady_ms() + lifetime_ms),
            )?;
            Ok((answer, Some(lifetime_ms)))
        }
    }
}

pub(super) fn handshake_response(
    listener: &ListenerSecurity,
    code: Option<ErrorCode>,
) -> SaslHandshakeResponse {
    let names = listener.mechanisms.iter().map(|mechanism| text(mechanism.name()));
    SaslHandshakeResponse::default()
        .with_error_code(code.map_or(0, |code| code.code()))
        .with_mechanisms(names.collect())
}

/// Progress of a login.
#[derive(Default)]
pub(crate) enum LoginState {
    #[default]
    Begun,
    /// ApiVersions was answered.
    VersionsKnown,
    Tokens(Authentication, TokenForm),
    Complete,
    /// Refused, with the reason for the log.
    Failed(String),
}

/// Form in which a client sends its tokens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TokenForm {
    Requests,
    Raw,
}

impl LoginState {
    /// Takes a frame of the client. Returns the response, if there is one.
    ///
    /// # Errors
    /// A frame that has no place in a login. The connection is closed without a response.
    pub(crate) async fn receive(
        &mut self,
        broker: &Arc<BrokerHandles>,
        connection: &Arc<Connection>,
        frame: Bytes,
    ) -> Result<Option<Encoded>, Disconnect> {
        if let Self::Tokens(authentication, TokenForm::Raw) = self {
            return Ok(match step(broker, connection, authentication, &frame) {
                Ok((answer, lifetime)) => {
                    if lifetime.is_some() {
                        *self = Self::Complete;
                    }
                    Some(raw(&answer))
                }
                Err(refusal) => {
                    *self = Self::failed(authentication.mechanism(), &refusal);
                    None
                }
            });
        }
        let request = Request::parse(frame, connection.listener.kind)?;
        let out_of_place = |name: &str| {
            Disconnect::Malformed(format!(
                "{name} before the login is complete: the client may not be set up for SASL"
            ))
        };
        match (request.header.api_key, &mut *self) {
            (api_versions::KEY, Self::Begun) => {
                if request.api.serves(request.header.api_version) {
                    *self = Self::VersionsKnown;
                }
                let context = Context::new(broker, connection, &request);
                request.start(context)?.await
            }
            (HANDSHAKE, Self::Begun | Self::VersionsKnown) => {
                let (header, body) = request.into_parts();
                let chosen: SaslHandshakeRequest = decode(&header, body)?;
                let listener = &connection.listener.security;
                let code = match listener.choose(&chosen.mechanism) {
                    Some(mechanism) => {
                        let is_raw = header.api_version < WITH_HEADERS_FROM;
                        let form = if is_raw { TokenForm::Raw } else { TokenForm::Requests };
                        *self = Self::Tokens(Authentication::new(mechanism), form);
                        None
                    }
                    None => {
                        *self = Self::Failed(format!(
                            "mechanism {} is not enabled",
                            chosen.mechanism.escape_debug()
                        ));
                        Some(ErrorCode::UnsupportedSaslMechanism)
                    }
                };
                Encoded::response(&header, &handshake_response(listener, code)).map(Some)
            }
            (AUTHENTICATE, Self::Tokens(authentication, _)) => {
                let (header, body) = request.into_parts();
                let (body, version): (SaslAuthenticateRequest, _) =
                    (decode(&header, body)?, header.api_version);
                connection.listener.security.bearer.prepare(&body.auth_bytes).await;
                let (response, ended) =
                    authenticate(broker, connection, authentication, &body, version, false);
                match ended {
                    Ended::No => {}
                    Ended::LoggedIn => *self = Self::Complete,
                    Ended::Refused(reason) => *self = Self::Failed(reason),
                }
                Encoded::response(&header, &response).map(Some)
            }
            _ => Err(out_of_place(request.api.name)),
        }
    }

    fn failed(mechanism: Mechanism, refusal: &Refusal) -> Self {
        Self::Failed(reason(mechanism, refusal))
    }
}

fn reason(mechanism: Mechanism, refusal: &Refusal) -> String {
    let user = refusal.user.as_ref().map_or_else(String::new, |user| format!(" as {}", user.escape_debug()));
    format!("{mechanism}{user}: {}", refusal.reason)
}

fn raw(token: &[u8]) -> Encoded {
    let mut frame = BytesMut::with_capacity(4 + token.len());
    frame.put_u32(u32::try_from(token.len()).unwrap_or(0));
    frame.put_slice(token);
    Encoded::from_pieces(vec![frame.freeze()])
}

/// State of a login after a token.
pub(super) enum Ended {
    No,
    LoggedIn,
    /// Refused, with the reason for the log.
    Refused(String),
}

/// Takes a token that came with SaslAuthenticate. `again` is true for a login that renews a session.
pub(super) fn authenticate(
    broker: &BrokerHandles,
    connection: &Connection,
    authentication: &mut Authentication,
    request: &SaslAuthenticateRequest,
    version: i16,
    again: bool,
) -> (SaslAuthenticateResponse, Ended) {
    let response = SaslAuthenticateResponse::default();
    match step(broker, connection, authentication, &request.auth_bytes) {
        Ok((answer, lifetime_ms)) => {
            let response = response.with_auth_bytes(answer.into());
            let told = lifetime_ms.filter(|_| version >= LIFETIME_FROM).unwrap_or(0);
            let ended = if lifetime_ms.is_some() { Ended::LoggedIn } else { Ended::No };
            (response.with_session_lifetime_ms(told), ended)
        }
        Err(refusal) => {
            let mechanism = authentication.mechanism();
            let response = response
                .with_error_code(ErrorCode::SaslAuthenticationFailed.code())
                .with_error_message(Some(text(refusal.message(mechanism, again))));
            (response, Ended::Refused(reason(mechanism, &refusal)))
        }
    }
}
