//! Conversions between strings of the codec and of the coordinators.

use std::sync::Arc;

use kafka_protocol::messages::TopicName;
use kafka_protocol::protocol::StrBytes;

use klamm_base::error::ErrorCode;

/// Copies text into the string type that responses use on the wire.
pub(super) fn wire(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

/// Name of a topic for a response.
pub(super) fn wire_topic(name: &str) -> TopicName {
    TopicName(wire(name))
}

/// Optional text for a response.
pub(super) fn wire_optional(text: Option<&Arc<str>>) -> Option<StrBytes> {
    text.map(|text| wire(text))
}

/// Text of a request.
pub(super) fn shared(text: &str) -> Arc<str> {
    text.into()
}

/// Optional text of a request.
pub(super) fn shared_optional(text: Option<&StrBytes>) -> Option<Arc<str>> {
    text.map(|text| shared(text))
}

/// Error code for a response: 0 for none.
pub(super) fn wire_error(error: Option<ErrorCode>) -> i16 {
    error.map_or(0, |code| code.code())
}
