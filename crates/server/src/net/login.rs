//! Authentication of a connection: the TLS handshake, and the frames of a SASL login or re-authentication.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout, timeout_at};

use super::codec::other_protocol_hint;
use super::tls::{ClientStream, ListenerTls};
use crate::api::{ClientConnection, EncodedRequest, EncodedResponse, LoginReply, LoginState};
use crate::node::BrokerHandles;
use crate::node::security::authenticator::{AuthenticationContext, LoginFailure, catch_future_panic};
use crate::node::security::listener::ListenerSecurity;
use klamm_activity::explain::connection::ConnectionStage;
use klamm_security::principal::NODE_USER;
use klamm_security::principal_mapping::PrincipalMapping;
use klamm_security::sasl::Login;

/// Time for the first byte of a TLS handshake.
const FIRST_BYTE_TIMEOUT: Duration = Duration::from_secs(30);
/// Time for the whole login. Kafka has none, so that a silent client keeps its connection until it is idle for too long.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(60);
/// Time for which the connection of a refused client stays open. Some clients lose the reason if it is closed at once.
const LINGER: Duration = Duration::from_secs(1);

fn authentication_context<'a>(
    connection: &'a ClientConnection,
    broker: &'a BrokerHandles,
    is_reauthentication: bool,
) -> AuthenticationContext<'a> {
    AuthenticationContext {
        broker,
        listener: &connection.listener.name,
        peer: connection.peer,
        is_reauthentication,
    }
}

/// Establishes who the client is: by its certificate, by SASL, or not at all. `None` if the connection is to be closed.
pub(super) async fn identify(
    stream: TcpStream,
    connection: &Arc<ClientConnection>,
    broker: &Arc<BrokerHandles>,
    tls: Option<&ListenerTls>,
) -> Option<ClientStream> {
    let security = &connection.listener.security;
    let context = authentication_context(connection, broker, false);

    let (mut stream, certificate) = match tls {
        None => (ClientStream::Plain(stream), None),
        Some(tls) => match try_handshake(stream, tls).await {
            Ok(accepted) => accepted,
            Err(failure) => return refuse_tls(connection, context, &failure).await,
        },
    };

    if !security.mechanisms.is_empty() {
        return log_in(&mut stream, connection, broker, None).await.then_some(stream);
    }

    if let Some(name) = certificate {
        match mapped_user(&security.principals, &name) {
            Ok(user) => connection.identify(Login::of(&user)),
            Err(reason) => return refuse_tls(connection, context, &LoginFailure::Protocol(reason)).await,
        }
    }
    if tls.is_some() {
        context.succeeded();
    }
    Some(stream)
}

/// Reports a failed TLS authentication. Always returns `None`, as [`identify`] does then.
async fn refuse_tls(
    connection: &ClientConnection,
    context: AuthenticationContext<'_>,
    failure: &LoginFailure,
) -> Option<ClientStream> {
    note_failure(connection, context.broker, failure, ConnectionStage::TlsHandshake);
    context.failed(failure, 0).await;
    None
}

/// Keeps a failure for the console. `stage` is the one that is reported for a violation of the protocol.
fn note_failure(
    connection: &ClientConnection,
    broker: &BrokerHandles,
    failure: &LoginFailure,
    stage: ConnectionStage,
) {
    if let Some(stage) = failure.stage(stage) {
        connection.note_failure(broker, stage, &failure.reason());
    }
}

/// Performs a TLS handshake. Returns the stream and the name in the client's certificate; `None` after a failure.
pub async fn handshake(
    stream: TcpStream,
    tls: &ListenerTls,
    context: AuthenticationContext<'_>,
) -> Option<(ClientStream, Option<String>)> {
    match try_handshake(stream, tls).await {
        Ok(accepted) => Some(accepted),
        Err(failure) => {
            context.failed(&failure, 0).await;
            None
        }
    }
}

async fn try_handshake(
    stream: TcpStream,
    tls: &ListenerTls,
) -> Result<(ClientStream, Option<String>), LoginFailure> {
    if !matches!(timeout(FIRST_BYTE_TIMEOUT, stream.peek(&mut [0])).await, Ok(Ok(1..))) {
        return Err(LoginFailure::Abandoned("the client sent nothing".to_owned()));
    }
    match catch_future_panic(Box::pin(tls.accept(stream))).await {
        Some(Ok((stream, certificate))) => Ok((ClientStream::Tls(stream), certificate)),
        Some(Err(reason)) => Err(LoginFailure::Protocol(reason)),
        None => Err(LoginFailure::Protocol("unreadable TLS handshake".to_owned())),
    }
}

/// User of a client certificate with this name; `None` after a failure.
pub async fn certificate_user(
    security: &ListenerSecurity,
    name: &str,
    context: AuthenticationContext<'_>,
) -> Option<Login> {
    match mapped_user(&security.principals, name) {
        Ok(user) => Some(Login::of(&user)),
        Err(reason) => {
            context.failed(&LoginFailure::Protocol(reason), 0).await;
            None
        }
    }
}

/// Applies `ssl.principal.mapping.rules` to the name in a certificate. The error is the reason for the log.
fn mapped_user(rules: &PrincipalMapping, name: &str) -> Result<String, String> {
    match rules.name(name) {
        Some(user) if user == NODE_USER => {
            Err(format!("{name} is mapped to {user}, which is reserved for the nodes"))
        }
        Some(user) => Ok(user),
        None => Err(format!("no rule of ssl.principal.mapping.rules matches {name}")),
    }
}

/// Performs a SASL login. A re-authentication begins with its `handshake`. Returns false if the connection is to be
/// closed.
pub(super) async fn log_in(
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    connection: &Arc<ClientConnection>,
    broker: &Arc<BrokerHandles>,
    handshake: Option<EncodedRequest>,
) -> bool {
    let context = authentication_context(connection, broker, handshake.is_some());
    let mut state = LoginState::default();

    let exchange = exchange_frames(stream, connection, broker, &mut state, handshake);
    let (failure, response) = match timeout(LOGIN_TIMEOUT, exchange).await {
        Ok(Ok(LoginOutcome::Succeeded)) => {
            context.succeeded();
            return true;
        }
        Ok(Ok(LoginOutcome::Failed { failure, response })) => (failure, response),
        Ok(Err(error)) => (state.abandoned(error.to_string()), None),
        Err(_) => (state.abandoned("login timed out".to_owned()), None),
    };

    note_failure(connection, broker, &failure, ConnectionStage::Frame);
    if connection.claims_quorum()
        && matches!(&failure, LoginFailure::Refused(_, refusal) if refusal.user.as_deref() == Some(NODE_USER))
    {
        broker.note_foreign_login(connection.peer.ip());
    }

    // As in Kafka, a frame that gets no response ends the connection at once.
    let is_dropped = matches!(failure, LoginFailure::Protocol(_)) && response.is_none();
    let delay_ms = if is_dropped { 0 } else { connection.listener.security.failure_delay_ms };
    context.failed(&failure, delay_ms).await;

    if response.is_some() {
        let deadline = Instant::now() + LINGER;
        if let Ok(Ok(())) = timeout_at(deadline, write(stream, response)).await {
            let _ = timeout_at(deadline, wait_until_closed(stream)).await;
        }
    }
    false
}

/// End of the frames of a SASL login.
enum LoginOutcome {
    Succeeded,
    /// The response is not written yet, as it has to be delayed.
    Failed {
        failure: LoginFailure,
        response: Option<EncodedResponse>,
    },
}

/// Reads the frames of a login and responds to them, until it succeeds or fails.
async fn exchange_frames(
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    connection: &Arc<ClientConnection>,
    broker: &Arc<BrokerHandles>,
    state: &mut LoginState,
    mut handshake: Option<EncodedRequest>,
) -> io::Result<LoginOutcome> {
    loop {
        let reply = match handshake.take() {
            Some(request) => state.request(broker, connection, request).await,
            None => match read_frame(stream, connection.listener.security.frame_bytes_max).await? {
                Ok(frame) => state.receive(broker, connection, frame).await,
                Err(failure) => LoginReply::closing(failure),
            },
        };
        connection.touch(broker.clock.monotonic_ms());

        if let Some(Err(failure)) = reply.end {
            return Ok(LoginOutcome::Failed { failure, response: reply.response });
        }
        write(stream, reply.response).await?;
        if reply.end.is_some() {
            return Ok(LoginOutcome::Succeeded);
        }
    }
}

/// Reads one frame of a login. The inner error is that of an invalid size.
async fn read_frame(
    stream: &mut (impl AsyncRead + Unpin),
    bytes_max: usize,
) -> io::Result<Result<Bytes, LoginFailure>> {
    let length = stream.read_i32().await?;
    let Some(size) = usize::try_from(length).ok().filter(|size| *size <= bytes_max) else {
        return Ok(Err(LoginFailure::Protocol(format!(
            "invalid frame size {length}, expected 0 to {bytes_max} before the login is complete{}",
            other_protocol_hint(length)
        ))));
    };

    let mut frame = vec![0; size];
    stream.read_exact(&mut frame).await?;
    Ok(Ok(frame.into()))
}

async fn write(stream: &mut (impl AsyncWrite + Unpin), response: Option<EncodedResponse>) -> io::Result<()> {
    for chunk in response.into_iter().flat_map(EncodedResponse::into_chunks) {
        stream.write_all(&chunk.load()?).await?;
    }
    stream.flush().await
}

/// Waits until the client closes the connection, and ignores what it sends.
async fn wait_until_closed(stream: &mut (impl AsyncRead + Unpin)) {
    let mut ignored = [0; 1024];
    while stream.read(&mut ignored).await.is_ok_and(|bytes| bytes > 0) {}
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_certificate_names_the_user_of_the_nodes() {
        let rules = PrincipalMapping::parse("RULE:^CN=(.*)$/$1/L").expect("a valid rule");
        assert_eq!(mapped_user(&rules, "CN=Alice").as_deref(), Ok("alice"));
        assert!(mapped_user(&rules, "CN=__KLAMM_NODE").is_err_and(|reason| reason.contains("reserved")));
        assert!(mapped_user(&rules, "O=Example").is_err_and(|reason| reason.contains("no rule")));
    }
}
