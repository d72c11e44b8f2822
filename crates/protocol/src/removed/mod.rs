//! Request versions that Kafka 4.0 removed (KIP-896).
//!
//! Such a request is translated to the oldest current version of its API, and the response is translated back. All of
//! these versions have the classic encoding, and the same headers.
//!
//! Not translated are Produce before version 3 and Fetch before 4, which carry message formats 0 and 1, and the APIs that
//! only nodes send.

use bytes::{Bytes, BytesMut};

use crate::guard;
use crate::schema::Schema;
use crate::shape::RequestShape;
use messages::*;

mod messages;

const PRODUCE: i16 = 0;
const FETCH: i16 = 1;

/// Translation between a removed version and the oldest current one.
#[derive(Clone, Copy, Debug)]
pub struct Translation {
    api_key: i16,
    removed: i16,
    /// Oldest version that Kafka 4 has.
    pub current: i16,
    request: Convert,
    response: Convert,
}

type Convert = fn(&Translation, Bytes) -> Result<Bytes, String>;

impl Translation {
    /// Returns `None` unless the version is a removed one that can be translated.
    pub fn of(api_key: i16, version: i16) -> Option<Self> {
        let (request, response): (Convert, Convert) = match api_key {
            2 => (upgrade::<ListOffsetsRequest>, downgrade_offsets),
            8 => (upgrade::<OffsetCommitRequest>, keep),
            19 => (upgrade::<CreateTopicsRequest>, downgrade::<CreateTopicsResponse>),
            20 => (keep, downgrade::<DeleteTopicsResponse>),
            23 => (upgrade::<OffsetForLeaderEpochRequest>, downgrade::<OffsetForLeaderEpochResponse>),
            29 => (upgrade::<DescribeAclsRequest>, downgrade::<DescribeAclsResponse>),
            30 => (upgrade::<CreateAclsRequest>, keep),
            31 => (upgrade::<DeleteAclsRequest>, downgrade::<DeleteAclsResponse>),
            32 => (upgrade::<DescribeConfigsRequest>, downgrade::<DescribeConfigsResponse>),
            // OffsetFetch, and the APIs of log directories and delegation tokens, differ only in the version number.
            9 | 34 | 35 | 38..=41 => (keep, keep),
            _ => return None,
        };
        let current = successor(api_key, version)?;
        Some(Self { api_key, removed: version, current, request, response })
    }

    /// Converts the body of a request to the current version. The result still needs the [guard].
    ///
    /// # Errors
    /// The body is invalid.
    pub fn request(&self, body: Bytes) -> Result<Bytes, String> {
        (self.request)(self, body)
    }

    /// Converts the body of a response to the removed version.
    ///
    /// # Errors
    /// The body is invalid, or that version cannot represent it.
    pub fn response(&self, body: Bytes) -> Result<Bytes, String> {
        (self.response)(self, body)
    }
}

/// Returns the oldest current version of an API, if this version precedes it.
fn successor(api_key: i16, version: i16) -> Option<i16> {
    guard::versions(api_key).map(|(first, _)| first).filter(|first| (0..*first).contains(&version))
}

/// True for the versions that carry message formats 0 and 1.
pub fn has_old_messages(api_key: i16, version: i16) -> bool {
    [PRODUCE, FETCH].contains(&api_key) && successor(api_key, version).is_some()
}

/// True for a removed version that a client may send.
pub(crate) fn is_of_client(api_key: i16, version: i16) -> bool {
    has_old_messages(api_key, version) || Translation::of(api_key, version).is_some()
}

fn keep(_: &Translation, body: Bytes) -> Result<Bytes, String> {
    Ok(body)
}

fn upgrade<T: Schema>(translation: &Translation, body: Bytes) -> Result<Bytes, String> {
    let Translation { api_key, removed, current, .. } = *translation;
    guard::walk(&shape_of::<T>(), api_key, removed, &body).map_err(|error| error.to_string())?;
    encode(&decode::<T>(body, removed)?, current)
}

/// Returns the shape of a request by its schema.
const fn shape_of<T: Schema>() -> RequestShape {
    let (name, _) = T::NAME.split_at(T::NAME.len() - "Request".len());
    RequestShape {
        name,
        versions: (*T::VERSIONS.start(), *T::VERSIONS.end()),
        flexible_since: T::FLEXIBLE_SINCE,
        fields: T::KIND.fields(),
    }
}

fn downgrade<T: Schema>(translation: &Translation, body: Bytes) -> Result<Bytes, String> {
    encode(&decode::<T>(body, translation.current)?, translation.removed)
}

/// Version 0 has a list of offsets, which is empty if none was found.
fn downgrade_offsets(translation: &Translation, body: Bytes) -> Result<Bytes, String> {
    let mut response: ListOffsetsResponse = decode(body, translation.current)?;
    for partition in response.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
        if partition.error_code == 0 && partition.offset >= 0 {
            partition.old_style_offsets.push(partition.offset);
        }
    }
    encode(&response, translation.removed)
}

fn decode<T: Schema>(mut body: Bytes, version: i16) -> Result<T, String> {
    T::decode(&mut body, version).map_err(|error| error.to_string())
}

fn encode(message: &impl Schema, version: i16) -> Result<Bytes, String> {
    let mut body = BytesMut::new();
    message.encode(&mut body, version).map_err(|error| error.to_string())?;
    Ok(body.freeze())
}
