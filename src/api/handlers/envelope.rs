//! Envelope (58): carries a client's request from a broker to the active controller, with the client's principal
//! and address (KIP-590).
//!
//! - Only APIs that brokers forward are allowed.
//! - NOT_CONTROLLER is an error of the envelope, so that the broker looks for the active controller. Other errors
//!   are in the response that the envelope contains.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::task::{self, Poll};
use std::time::Instant;

use bytes::{BufMut as _, Bytes, BytesMut};
use kafka_protocol::messages::EnvelopeResponse;

use crate::api::context::{Connection, Context, Disconnect};
use crate::api::request::{Encoded, Request, Running};
use crate::api::throttle::{Metered, throttle};
use klamm_base::error::{ApiError, ErrorCode};
use klamm_config::listener::ListenerKind;
use klamm_protocol::header::RequestHeader;
use klamm_protocol::messages::EnvelopeRequest;
use klamm_protocol::schema::{Schema, schema};
use klamm_security as security;
use klamm_security::acl::Operation;
use klamm_security::sasl::Login;

pub(in crate::api) const KEY: i16 = 58;

/// Version of a serialized principal.
const PRINCIPAL_VERSION: i16 = 0;

schema! {
    /// Principal of a client in Kafka's format (`DefaultPrincipalData`).
    pub(in crate::api) struct Principal, versions 0..=0, flexible 0.. {
        kind: String,
        name: String,
        token_authenticated: bool,
    }
}

impl Principal {
    /// Creates the form of a principal for other brokers.
    pub(in crate::api) fn of(principal: &security::principal::Principal, by_token: bool) -> Self {
        Self {
            kind: principal.kind().to_owned(),
            name: principal.name().to_owned(),
            token_authenticated: by_token,
            ..Self::default()
        }
    }

    /// Encodes the version and the principal (`DefaultKafkaPrincipalBuilder.serialize`).
    pub(in crate::api) fn encode(&self) -> Result<Bytes, ApiError> {
        let mut encoded = BytesMut::new();
        encoded.put_i16(PRINCIPAL_VERSION);
        let written = Schema::encode(self, &mut encoded, PRINCIPAL_VERSION);
        written.map_err(|error| ApiError::with(ErrorCode::UnknownServerError, error.to_string()))?;
        Ok(encoded.freeze())
    }

    /// Decodes a principal; `None` if it is invalid.
    fn read(mut encoded: Bytes) -> Option<Self> {
        let version = i16::from_be_bytes(*encoded.first_chunk()?);
        let mut rest = encoded.split_off(2);
        if version != PRINCIPAL_VERSION {
            return None;
        }
        <Self as Schema>::decode(&mut rest, version).ok()
    }
}

pub(in crate::api) fn begin(
    context: Context,
    request: EnvelopeRequest,
    header: RequestHeader,
) -> Result<Running, Disconnect> {
    Ok(Box::pin(async move {
        let response = match answer(context, request).await {
            Ok(response) => EnvelopeResponse::default().with_response_data(Some(response)),
            Err(code) => EnvelopeResponse::default().with_error_code(code.code()),
        };
        Encoded::response(&header, &response).map(Some)
    }))
}

async fn answer(context: Context, envelope: EnvelopeRequest) -> Result<Bytes, ErrorCode> {
    context.check_cluster(Operation::ClusterAction)?;
    let principal = envelope.request_principal.and_then(Principal::read);
    let principal = principal.ok_or(ErrorCode::PrincipalDeserializationFailure)?;
    let address = address(&envelope.client_host_address).ok_or(ErrorCode::InvalidRequest)?;
    let request = Request::parse(envelope.request_data, ListenerKind::Both)
        .map_err(|_| ErrorCode::UnsupportedVersion)?;
    if !request.api.forwarded {
        return Err(ErrorCode::InvalidRequest);
    }
    let metadata = Arc::clone(&context.broker.metadata);
    let epoch = metadata.active_epoch().ok_or(ErrorCode::NotController)?;
    klamm_base::debug!(api = request.api.name, %address, user = principal.name, "forwarded by a broker");
    let local = context.connection.local;
    let listener = Arc::clone(&context.connection.listener);
    let login = Login {
        principal: security::principal::Principal::new(&principal.kind, &principal.name),
        by_token: principal.token_authenticated,
        expires_ms: None,
    };
    let connection = Connection::new(listener, local, SocketAddr::new(address, 0));
    connection.identify(login);
    let (broker, connection) = (context.broker, Arc::new(connection));
    let (api, version) = (request.api, request.header.api_version);
    let metered = Metered::start(&broker, &connection, &request);
    let inner =
        Context { metered: metered.clone(), forwarded: true, ..Context::new(&broker, &connection, &request) };
    if !inner.can_be_authorized() {
        return Err(ErrorCode::NotController);
    }
    let mut running = request.start(inner).map_err(|_| ErrorCode::UnsupportedVersion)?;
    let mut answered =
        std::future::poll_fn(|task| poll_metered(&mut running, metered.as_deref(), task)).await;
    if let (Some(metered), Ok(Some(response))) = (&metered, &mut answered) {
        // The broker that the client is connected to throttles it.
        throttle(&broker, &connection, metered, (api, version), Some(response));
    }
    // A controller that lost its leadership responds with NOT_CONTROLLER, which is for the broker and not for the
    // client.
    if metadata.active_epoch() != Some(epoch) {
        return Err(ErrorCode::NotController);
    }
    match answered {
        Ok(Some(response)) => response.into_frame().map_err(|_| ErrorCode::UnknownServerError),
        Ok(None) | Err(_) => Err(ErrorCode::UnknownServerError),
    }
}

/// Polls a request and measures the processing time.
fn poll_metered(
    running: &mut Running,
    metered: Option<&Metered>,
    task: &mut task::Context<'_>,
) -> Poll<Result<Option<Encoded>, Disconnect>> {
    let Some(metered) = metered else { return running.as_mut().poll(task) };
    metered.resume(Instant::now());
    let polled = running.as_mut().poll(task);
    metered.pause(Instant::now());
    polled
}

fn address(bytes: &[u8]) -> Option<IpAddr> {
    let four: Option<[u8; 4]> = bytes.try_into().ok();
    let sixteen: Option<[u8; 16]> = bytes.try_into().ok();
    four.map(IpAddr::from).or_else(|| sixteen.map(IpAddr::from))
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "a test")]

    use super::*;

    /// `User:ANONYMOUS` as encoded by `DefaultKafkaPrincipalBuilder` of Apache Kafka 4.3.1.
    const ANONYMOUS: &[u8] = b"\0\0\x05User\x0aANONYMOUS\0\0";

    fn of_anonymous() -> Principal {
        Principal::of(&security::principal::Principal::anonymous(), false)
    }

    #[test]
    fn encodes_principals_like_kafka() {
        assert_eq!(of_anonymous().encode().unwrap(), ANONYMOUS);
        assert_eq!(Principal::read(Bytes::from_static(ANONYMOUS)), Some(of_anonymous()));
        for broken in [&b""[..], b"\0", b"\0\x01\x05User", b"\0\0\x05Us"] {
            assert_eq!(Principal::read(Bytes::from_static(broken)), None);
        }
    }

    #[test]
    fn addresses_have_four_or_sixteen_bytes() {
        assert_eq!(address(&[127, 0, 0, 1]), Some("127.0.0.1".parse().unwrap()));
        assert_eq!(address(&[0; 16]), Some("::".parse().unwrap()));
        assert_eq!(address(&[1, 2, 3]), None);
    }
}
