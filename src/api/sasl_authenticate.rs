//! SaslAuthenticate (36) outside of a login. Within one, [`super::login`] takes the request.

use super::context::{Context, Disconnect};
use super::outcome::text;
use crate::error::ErrorCode;
use crate::protocol::messages::{SaslAuthenticateRequest, SaslAuthenticateResponse};

pub(super) async fn handle(
    _context: &Context,
    _request: SaslAuthenticateRequest,
    _version: i16,
) -> Result<SaslAuthenticateResponse, Disconnect> {
    let message = "SaslAuthenticate request received after successful authentication";
    Ok(SaslAuthenticateResponse::default()
        .with_error_code(ErrorCode::IllegalSaslState.code())
        .with_error_message(Some(text(message))))
}
