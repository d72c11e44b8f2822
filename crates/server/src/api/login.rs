//! Requests by which a client authenticates (Kafka's `SaslServerAuthenticator`).
//!
//! 1. The client may ask for ApiVersions.
//! 2. SaslHandshake chooses a mechanism.
//! 3. SaslAuthenticate carries its tokens. After SaslHandshake version 0, they come without a header.
//!
//! Where a session has a lifetime, steps 2 and 3 can come again at any time (KIP-368).

use std::sync::Arc;

use bytes::{BufMut as _, Bytes, BytesMut};

use super::activity::trace::RequestTrace;
use super::connection::ClientConnection;
use super::context::Disconnect;
use super::dispatch;
use super::handlers::api_versions;
use super::outcome::text;
use super::request::{AUTHENTICATE, EncodedRequest, HANDSHAKE, decode};
use super::response::EncodedResponse;
use crate::node::BrokerHandles;
use crate::node::security::authenticator::{LoginAttempt, LoginFailure, LoginProgress};
use klamm_activity::explain::connection::ConnectionStage;
use klamm_base::error::ErrorCode;
use klamm_protocol::header::RequestHeader;
use klamm_protocol::messages::{
    ApiVersionsResponse, Response, SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest,
    SaslHandshakeResponse,
};
use klamm_security::sasl::{LoginRefusal, Mechanism};

/// First version of SaslHandshake after which tokens come with SaslAuthenticate.
const WITH_HEADERS_FROM: i16 = 1;
/// First version of SaslAuthenticate that tells the lifetime of the session.
const LIFETIME_FROM: i16 = 1;

/// Progress of a first login, or of a re-authentication.
#[derive(Default)]
pub(crate) enum LoginState {
    #[default]
    Begun,
    /// The client has got a response to ApiVersions.
    VersionsKnown,
    /// The handshake is done, and the client sends the tokens of its mechanism.
    Tokens(Box<LoginAttempt>, TokenForm),
    /// Re-authentication with another mechanism. Kafka accepts the handshake, and closes the connection afterwards.
    OtherMechanism(Mechanism),
}

/// Form in which a client sends its tokens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TokenForm {
    Requests,
    Raw,
}

/// Response to a frame of a login, and the end of the login if it has come.
pub(crate) struct LoginReply {
    pub(crate) response: Option<EncodedResponse>,
    pub(crate) end: Option<Result<(), LoginFailure>>,
}

impl From<Disconnect> for LoginFailure {
    fn from(reason: Disconnect) -> Self {
        Self::Protocol(reason.to_string())
    }
}

impl From<Disconnect> for LoginReply {
    fn from(reason: Disconnect) -> Self {
        Self::closing(reason.into())
    }
}

impl LoginReply {
    /// Failure without a response.
    pub(crate) fn closing(failure: LoginFailure) -> Self {
        Self { response: None, end: Some(Err(failure)) }
    }

    fn with(header: &RequestHeader, response: &impl Response, end: Option<Result<(), LoginFailure>>) -> Self {
        match EncodedResponse::response(header, response) {
            Ok(response) => Self { response: Some(response), end },
            Err(reason) => reason.into(),
        }
    }
}

impl ClientConnection {
    /// True if the request begins a re-authentication (KIP-368).
    pub(crate) fn is_reauthentication(&self, request: &EncodedRequest) -> bool {
        request.header.api_key == HANDSHAKE && self.session_ends_ms().is_some()
    }
}

impl LoginState {
    /// Takes a frame of the client.
    pub(crate) async fn receive(
        &mut self,
        broker: &Arc<BrokerHandles>,
        connection: &Arc<ClientConnection>,
        frame: Bytes,
    ) -> LoginReply {
        match self {
            Self::Tokens(attempt, TokenForm::Raw) => {
                match process_token(broker, connection, attempt, frame).await {
                    Ok(step) => {
                        LoginReply { response: Some(raw_token_frame(&step.server_token)), end: step.end() }
                    }
                    Err(failure) => LoginReply::closing(failure),
                }
            }
            Self::OtherMechanism(mechanism) => {
                let reason = "re-authentication with another mechanism".into();
                LoginReply::closing(LoginFailure::Refused(
                    *mechanism,
                    LoginRefusal { user: None, message: None, reason },
                ))
            }
            Self::Begun | Self::VersionsKnown | Self::Tokens(_, TokenForm::Requests) => {
                match dispatch::parse(frame, connection.listener.kind) {
                    Ok(request) => self.request(broker, connection, request).await,
                    Err(reason) => reason.into(),
                }
            }
        }
    }

    /// Takes a request of the client.
    pub(crate) async fn request(
        &mut self,
        broker: &Arc<BrokerHandles>,
        connection: &Arc<ClientConnection>,
        request: EncodedRequest,
    ) -> LoginReply {
        // The first ApiVersions goes through `dispatch`, which logs it.
        let is_dispatched = request.header.api_key == api_versions::KEY && matches!(self, Self::Begun);
        let trace = if is_dispatched {
            None
        } else {
            RequestTrace::begin(&request.context(broker, connection), &request)
        };
        let reply = self.reply(broker, connection, request).await;

        if let Some(trace) = trace {
            let mut closing = None;
            if let Some(Err(failure)) = &reply.end
                && let Some(stage) = failure.stage(ConnectionStage::Frame)
            {
                closing = Some(connection.explain_failure(stage, &failure.reason()));
            }
            trace.finish(reply.response.as_ref(), closing.as_ref());
        }
        reply
    }

    /// Serves the request if the login allows it at this point, and otherwise ends the login.
    async fn reply(
        &mut self,
        broker: &Arc<BrokerHandles>,
        connection: &Arc<ClientConnection>,
        request: EncodedRequest,
    ) -> LoginReply {
        let name = request.api.name;
        connection.note_client_id(broker, &request);

        let unexpected_request = || {
            LoginFailure::Protocol(format!(
                "{name} before authentication is complete: the client may not be configured for SASL"
            ))
        };
        let illegal_state = ErrorCode::IllegalSaslState.code();

        match (request.header.api_key, &mut *self) {
            (api_versions::KEY, Self::Begun) => {
                let context = request.context(broker, connection);
                if request.api.serves(request.header.api_version)
                    && context.release_without(&request).is_none()
                {
                    *self = Self::VersionsKnown;
                }

                let response = async { dispatch::start(request, context)?.await };
                match response.await {
                    Ok(response) => LoginReply { response, end: None },
                    Err(reason) => reason.into(),
                }
            }
            (HANDSHAKE, Self::Begun | Self::VersionsKnown) => self.handshake(connection, request),
            (AUTHENTICATE, Self::Tokens(attempt, _)) => {
                authenticate(broker, connection, attempt, request).await
            }
            (api_versions::KEY, Self::Tokens(..)) if request.api.serves(request.header.api_version) => {
                let response = ApiVersionsResponse::default().with_error_code(illegal_state);
                LoginReply::with(&request.header, &response, Some(Err(unexpected_request())))
            }
            (HANDSHAKE, Self::Tokens(..)) => {
                let response = SaslHandshakeResponse::default().with_error_code(illegal_state);
                LoginReply::with(&request.header, &response, Some(Err(unexpected_request())))
            }
            _ => LoginReply::closing(unexpected_request()),
        }
    }

    fn handshake(&mut self, connection: &ClientConnection, request: EncodedRequest) -> LoginReply {
        let (header, body) = request.into_parts();
        let handshake: SaslHandshakeRequest = match decode(&header, body) {
            Ok(handshake) => handshake,
            Err(reason) => return reason.into(),
        };

        let listener = &connection.listener.security;
        let names = listener.mechanisms.iter().map(|mechanism| text(mechanism.name()));
        let response = SaslHandshakeResponse::default().with_mechanisms(names.collect());
        let enabled = Mechanism::from_name(&handshake.mechanism)
            .filter(|mechanism| listener.mechanisms.contains(mechanism));
        let Some(mechanism) = enabled else {
            let failure =
                LoginFailure::Protocol(format!("mechanism {} is not enabled", &*handshake.mechanism));
            // Kafka responds only in the first login.
            if connection.mechanism().is_some() {
                return LoginReply::closing(failure);
            }
            let response = response.with_error_code(ErrorCode::UnsupportedSaslMechanism.code());
            return LoginReply::with(&header, &response, Some(Err(failure)));
        };

        *self = if connection.mechanism().is_some_and(|previous| previous != mechanism) {
            Self::OtherMechanism(mechanism)
        } else {
            let form =
                if header.api_version < WITH_HEADERS_FROM { TokenForm::Raw } else { TokenForm::Requests };
            Self::Tokens(Box::new(LoginAttempt::new(listener, mechanism, connection.peer.ip())), form)
        };
        LoginReply::with(&header, &response, None)
    }

    /// Failure of a client that leaves now.
    pub(crate) fn abandoned(&self, reason: String) -> LoginFailure {
        let refusal = if let Self::Tokens(attempt, _) = self { attempt.pending_refusal() } else { None };
        refusal.unwrap_or(LoginFailure::Abandoned(reason))
    }
}

/// Result of a valid token.
struct SaslStep {
    server_token: Vec<u8>,
    /// Set once the login is complete. As in the protocol, 0 is a session without an end.
    session_lifetime_ms: Option<i64>,
}

impl SaslStep {
    /// The value for [`LoginReply::end`].
    fn end(&self) -> Option<Result<(), LoginFailure>> {
        self.session_lifetime_ms.is_some().then_some(Ok(()))
    }
}

/// Takes a token of the client, and sets the user of the connection if that completes the login.
async fn process_token(
    broker: &BrokerHandles,
    connection: &ClientConnection,
    attempt: &mut LoginAttempt,
    token: Bytes,
) -> Result<SaslStep, LoginFailure> {
    match attempt.step(broker, token).await? {
        LoginProgress::Challenge(server_token) => Ok(SaslStep { server_token, session_lifetime_ms: None }),
        LoginProgress::Complete(server_token, login, lifetime_ms) => {
            let ends_ms = lifetime_ms.map(|lifetime_ms| broker.clock.monotonic_ms() + lifetime_ms);
            let mechanism = attempt.mechanism();
            connection
                .logged_in(login, mechanism, ends_ms)
                .map_err(|refusal| LoginFailure::Refused(mechanism, refusal))?;
            Ok(SaslStep { server_token, session_lifetime_ms: Some(lifetime_ms.unwrap_or(0)) })
        }
    }
}

/// Encodes a token with its length, but without a response header.
fn raw_token_frame(token: &[u8]) -> EncodedResponse {
    let mut frame = BytesMut::with_capacity(4 + token.len());
    frame.put_u32(u32::try_from(token.len()).unwrap_or(0));
    frame.put_slice(token);
    EncodedResponse::from_pieces(vec![frame.freeze()])
}

/// Takes a token that came with SaslAuthenticate.
async fn authenticate(
    broker: &BrokerHandles,
    connection: &ClientConnection,
    attempt: &mut LoginAttempt,
    request: EncodedRequest,
) -> LoginReply {
    let (header, body) = request.into_parts();
    let request: SaslAuthenticateRequest = match decode(&header, body) {
        Ok(request) => request,
        Err(reason) => return reason.into(),
    };

    let is_reauthentication = connection.mechanism().is_some();
    let response = SaslAuthenticateResponse::default();
    match process_token(broker, connection, attempt, request.auth_bytes).await {
        Ok(step) => {
            let end = step.end();
            let lifetime_ms =
                if header.api_version >= LIFETIME_FROM { step.session_lifetime_ms.unwrap_or(0) } else { 0 };
            let response =
                response.with_auth_bytes(step.server_token.into()).with_session_lifetime_ms(lifetime_ms);
            LoginReply::with(&header, &response, end)
        }
        Err(LoginFailure::Refused(mechanism, refusal)) => {
            let response = response
                .with_error_code(ErrorCode::SaslAuthenticationFailed.code())
                .with_error_message(Some(text(refusal.message(mechanism, is_reauthentication))));
            LoginReply::with(&header, &response, Some(Err(LoginFailure::Refused(mechanism, refusal))))
        }
        Err(failure) => LoginReply::closing(failure),
    }
}
