//! Strings of Kafka's messages.

use kafka_protocol::protocol::StrBytes;

/// Converts a text to the codec's type.
pub(crate) fn text(text: impl Into<String>) -> StrBytes {
    StrBytes::from_string(text.into())
}
