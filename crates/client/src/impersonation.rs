//! Impersonation: a node asks another one to authorize the rest of a connection as one of its users.
//!
//! The request is a tagged field of ApiVersions, and the response echoes the field if it was granted. Apache Kafka and
//! older builds ignore the field, and would continue with the node's own permissions. So without the echo, nothing more is
//! sent.

use std::io;
use std::net::IpAddr;

use bytes::Bytes;

use super::security::failed;
use super::transport::Duplex;
use super::{PeerOptions, login, versions_request};
use klamm_base::error::ErrorCode;
use klamm_security::principal::Principal;

/// Tag of the field, far from those that Apache Kafka assigns.
pub const TAG: u16 = klamm_protocol::tags::IMPERSONATION;
/// First version of ApiVersions with tagged fields.
const VERSION: i16 = 3;
/// Maximum size of the field, as for a string of the protocol.
const BYTES_MAX: usize = 32_767;

/// Value of the field: `HOST PRINCIPAL` in UTF-8.
fn encode(principal: &Principal, host: IpAddr) -> Bytes {
    format!("{host} {principal}").into()
}

/// Reads the field; `None` if it is invalid.
pub fn decode(field: &[u8]) -> Option<(Principal, IpAddr)> {
    let text = std::str::from_utf8(field).ok().filter(|text| text.len() <= BYTES_MAX)?;
    let (host, principal) = text.split_once(' ')?;
    Some((Principal::parse(principal)?, host.parse().ok()?))
}

/// Makes the other node authorize all further requests of the connection as this user.
///
/// # Errors
/// The node did not confirm it. The connection must not be used then.
pub async fn impersonate(
    stream: &mut Box<dyn Duplex>,
    principal: &Principal,
    host: IpAddr,
    options: &PeerOptions,
) -> io::Result<()> {
    let field = encode(principal, host);
    let request = versions_request().with_unknown_tagged_field(TAG.into(), field.clone());
    let deadline_ms = options.clock.monotonic_ms() + options.connect_timeout_ms;
    let response = tokio::select! {
        response = login::call(stream, &request, VERSION, &options.client_id) => response?,
        () = options.clock.sleep_until(deadline_ms) => {
            return Err(io::Error::new(io::ErrorKind::TimedOut, "impersonation timed out"));
        }
    };
    let reason = match ErrorCode::try_from_code(response.error_code) {
        None if response.unknown_tagged_fields.get(&i32::from(TAG)) == Some(&field) => return Ok(()),
        None => "it runs Apache Kafka or an older klamm: upgrade it, or use a Kafka client",
        Some(ErrorCode::ClusterAuthorizationFailed) => {
            "add this node's principal to its super.users; without an authorizer, both nodes need the same principal"
        }
        Some(code) => klamm_base::error::name(code),
    };
    Err(failed(format!("that broker does not let this node act as {principal}: {reason}")))
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use bytes::BytesMut;
    use tokio::io::AsyncWriteExt as _;

    use super::*;
    use klamm_base::clock::Clock;
    use klamm_protocol::header::{API_VERSIONS, encode_response_header};
    use klamm_protocol::messages::{ApiVersionsResponse, Body as _};

    const HOST: IpAddr = IpAddr::V6(std::net::Ipv6Addr::LOCALHOST);

    #[test]
    fn the_field_carries_any_user_name() {
        let principal = Principal::user("CN=a b:c, O=\u{e4}\n");
        assert_eq!(decode(&encode(&principal, HOST)), Some((principal, HOST)));
        let long = format!("::1 User:{}", "a".repeat(BYTES_MAX));
        for invalid in
            [&b""[..], b"::1", b"::1 bob", b"::1 User:", b"host User:bob", b"::1 User:\xff", long.as_bytes()]
        {
            assert_eq!(decode(invalid), None);
        }
    }

    /// Impersonates bob at a node that gives this response.
    async fn outcome(response: ApiVersionsResponse) -> io::Result<()> {
        let (ours, mut theirs) = tokio::io::duplex(1024);
        let mut frame = BytesMut::new();
        encode_response_header(&mut frame, API_VERSIONS, VERSION, 0);
        response.encode(&mut frame, VERSION).unwrap();
        theirs.write_u32(frame.len().try_into().unwrap()).await.unwrap();
        theirs.write_all(&frame).await.unwrap();
        let mut ours: Box<dyn Duplex> = Box::new(ours);
        impersonate(&mut ours, &Principal::user("bob"), HOST, &PeerOptions::new("test", Clock::system()))
            .await
    }

    #[tokio::test]
    async fn only_the_echo_of_the_user_confirms_an_impersonation() {
        let plain = ApiVersionsResponse::default;
        let echo = |user| plain().with_unknown_tagged_field(TAG.into(), encode(&Principal::user(user), HOST));
        outcome(echo("bob")).await.unwrap();
        for (response, reason) in [
            (plain(), "Apache Kafka or an older klamm"),
            (echo("alice"), "does not let this node act as User:bob"),
            (echo("bob").with_error_code(ErrorCode::ClusterAuthorizationFailed.code()), "super.users"),
        ] {
            let error = outcome(response).await.unwrap_err();
            assert!(crate::is_denial(&error) && error.to_string().contains(reason), "{error}");
        }
    }
}
