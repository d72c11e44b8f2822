//! SaslHandshake (17) on a connection that cannot log in: its listener has no SASL, or its session has no lifetime.
//! Otherwise [`super::login`] takes the request.

use super::context::{Context, Disconnect};
use crate::error::ErrorCode;
use crate::protocol::messages::{SaslHandshakeRequest, SaslHandshakeResponse};

pub(super) async fn handle(
    _context: &Context,
    _request: SaslHandshakeRequest,
    _version: i16,
) -> Result<SaslHandshakeResponse, Disconnect> {
    Ok(SaslHandshakeResponse::default().with_error_code(ErrorCode::IllegalSaslState.code()))
}
