//! Subscriptions and assignments that consumers embed in the messages of classic groups.

use bytes::{Buf as _, Bytes};

use klamm_protocol::json;
use klamm_protocol::schema::schema;
use klamm_protocol::wire::DecodeError;

/// Highest version. Later versions start with the same fields.
pub const VERSION_MAX: i16 = 3;

schema! {
    pub struct ConsumerProtocolSubscription, versions 0..=3, flexible 9.. {
        topics: Vec<String>,
        user_data: Option<Bytes> = None,
        owned_partitions: Vec<TopicPartitions> [1.., ignorable],
        generation_id: i32 [2.., ignorable] = -1,
        rack_id: Option<String> [3.., ignorable] = None,
    }
    pub struct ConsumerProtocolAssignment, versions 0..=3, flexible 9.. {
        assigned_partitions: Vec<TopicPartitions>,
        user_data: Option<Bytes> = None,
    }
    pub struct TopicPartitions {
        topic: String,
        partitions: Vec<i32>,
    }
}

/// Error while decoding a subscription or assignment.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConsumerProtocolError {
    #[error(transparent)]
    Decode(#[from] DecodeError),
    #[error("version is missing")]
    NoVersion,
    #[error("version is negative")]
    NegativeVersion,
    /// The custom assignor's data would be lost in a conversion.
    #[error("assignment contains user data of a custom assignor")]
    UserData,
}

/// The JSON of a subscription and of an assignment, each if it is valid.
pub(crate) fn as_json(subscription: Bytes, assignment: Bytes) -> [Option<String>; 2] {
    let decode = |decoder: json::Decoder, mut bytes| {
        let version = version(&mut bytes).ok()?;
        decoder(bytes, version).ok()
    };
    [
        decode(json::value::<ConsumerProtocolSubscription>, subscription),
        decode(json::value::<ConsumerProtocolAssignment>, assignment),
    ]
}

/// Reads the version prefix.
///
/// # Errors
/// If it is missing or negative.
pub fn version(bytes: &mut Bytes) -> Result<i16, ConsumerProtocolError> {
    let version = bytes.try_get_i16().map_err(|_| ConsumerProtocolError::NoVersion)?;
    if version < 0 { Err(ConsumerProtocolError::NegativeVersion) } else { Ok(version.min(VERSION_MAX)) }
}
