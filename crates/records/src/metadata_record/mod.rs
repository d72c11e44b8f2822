//! Records of the metadata log, in Kafka's format.
//!
//! The value of a record consists of the frame version (an unsigned varint, 1), the type and version of the record
//! (two more), and the body. Kafka's class for it is `MetadataRecordSerde`.

mod schema;

use bytes::{Bytes, BytesMut};

use klamm_protocol::schema::Schema as _;
use klamm_protocol::wire::{DecodeError, EncodeError, read_uvarint, write_uvarint};

pub use schema::*;

/// Only existing frame version.
const FRAME_VERSION: u32 = 1;

/// Error of an invalid record value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// The frame version is unknown.
    #[error("frame version {0} instead of 1")]
    Frame(u32),
    /// The record type is unknown.
    #[error("record type {0} is unknown")]
    Type(u32),
    /// The record version is out of range.
    #[error("record version {0} is out of range")]
    Version(u32),
    /// The body is invalid.
    #[error("invalid body of a record of type {kind}: {source}")]
    Body {
        /// Type of the record.
        kind: u32,
        /// Cause.
        source: DecodeError,
    },
    /// There are bytes after the body.
    #[error("{0} bytes after the body")]
    Trailing(usize),
}

macro_rules! records {
    ($($kind:literal $name:ident($body:ident)),* $(,)?) => {
        /// Record of the metadata log.
        #[derive(Clone, Debug, PartialEq)]
        #[expect(missing_docs, reason = "the bodies have their documentation")]
        pub enum Record {
            $($name($body),)*
        }

        impl Record {
            /// Number of the record type (`MetadataRecordType`).
            pub fn kind(&self) -> u32 {
                match self {
                    $(Self::$name(_) => $kind,)*
                }
            }

            /// Decodes the value of a record; returns it with its version.
            pub fn decode(mut value: Bytes) -> Result<(Self, i16), RecordError> {
                let (kind, version) = read_frame(&mut value)?;
                let record = match kind {
                    $($kind => Self::$name(
                        $body::decode(&mut value, version).map_err(|source| RecordError::Body { kind, source })?,
                    ),)*
                    unknown => return Err(RecordError::Type(unknown)),
                };
                if value.is_empty() { Ok((record, version)) } else { Err(RecordError::Trailing(value.len())) }
            }

            /// Encodes the value in a version of its body.
            pub fn encode(&self, version: i16) -> Result<Bytes, EncodeError> {
                let mut value = BytesMut::with_capacity(64);
                write_uvarint(FRAME_VERSION, &mut value);
                write_uvarint(self.kind(), &mut value);
                write_uvarint(u32::from(version.unsigned_abs()), &mut value);
                match self {
                    $(Self::$name(body) => body.encode(&mut value, version)?,)*
                }
                Ok(value.freeze())
            }

            /// The name of the body's type, and the body as JSON.
            pub fn json(&self, version: i16) -> (&'static str, String) {
                match self {
                    $(Self::$name(body) => ($body::NAME, klamm_protocol::json::of(body, version)),)*
                }
            }

            /// Supported versions of this record type.
            pub fn versions(&self) -> std::ops::RangeInclusive<i16> {
                match self {
                    $(Self::$name(_) => $body::VERSIONS,)*
                }
            }
        }

        $(impl From<$body> for Record {
            fn from(body: $body) -> Self {
                Self::$name(body)
            }
        })*
    };
}

records! {
    0 RegisterBroker(RegisterBrokerRecord),
    1 UnregisterBroker(UnregisterBrokerRecord),
    2 Topic(TopicRecord),
    3 Partition(PartitionRecord),
    4 Config(ConfigRecord),
    5 PartitionChange(PartitionChangeRecord),
    7 FenceBroker(FenceBrokerRecord),
    8 UnfenceBroker(UnfenceBrokerRecord),
    9 RemoveTopic(RemoveTopicRecord),
    10 DelegationToken(DelegationTokenRecord),
    11 UserScramCredential(UserScramCredentialRecord),
    12 FeatureLevel(FeatureLevelRecord),
    14 ClientQuota(ClientQuotaRecord),
    15 ProducerIds(ProducerIdsRecord),
    17 BrokerRegistrationChange(BrokerRegistrationChangeRecord),
    18 AccessControlEntry(AccessControlEntryRecord),
    19 RemoveAccessControlEntry(RemoveAccessControlEntryRecord),
    20 NoOp(NoOpRecord),
    21 ZkMigrationState(ZkMigrationStateRecord),
    22 RemoveUserScramCredential(RemoveUserScramCredentialRecord),
    23 BeginTransaction(BeginTransactionRecord),
    24 EndTransaction(EndTransactionRecord),
    25 AbortTransaction(AbortTransactionRecord),
    26 RemoveDelegationToken(RemoveDelegationTokenRecord),
    27 RegisterController(RegisterControllerRecord),
    28 ClearElr(ClearElrRecord),
    29 UnregisterController(UnregisterControllerRecord),
}

fn read_frame(value: &mut Bytes) -> Result<(u32, i16), RecordError> {
    let outside = |source| RecordError::Body { kind: u32::MAX, source };
    let frame = read_uvarint(value).map_err(outside)?;
    if frame != FRAME_VERSION {
        return Err(RecordError::Frame(frame));
    }
    let kind = read_uvarint(value).map_err(outside)?;
    let version = read_uvarint(value).map_err(outside)?;
    Ok((kind, i16::try_from(version).map_err(|_| RecordError::Version(version))?))
}

impl Record {
    /// Version in which Kafka's controller writes the record at a `metadata.version`
    /// (`MetadataVersion.registerBrokerRecordVersion` and others).
    pub fn version_at(&self, metadata_version: i16) -> i16 {
        match self {
            Self::RegisterBroker(_) => match metadata_version {
                30.. => 4,
                17..=29 => 3,
                8..=16 => 2,
                _ => 1,
            },
            Self::Partition(_) | Self::PartitionChange(_) => match metadata_version {
                23.. => 2,
                17..=22 => 1,
                _ => 0,
            },
            // Oldest version with all fields that are set.
            Self::BrokerRegistrationChange(change) => {
                if change.cordoned_log_dirs.is_some() {
                    3
                } else if !change.log_dirs.is_empty() {
                    2
                } else {
                    i16::from(change.in_controlled_shutdown != 0)
                }
            }
            Self::UnregisterBroker(_)
            | Self::Topic(_)
            | Self::Config(_)
            | Self::FenceBroker(_)
            | Self::UnfenceBroker(_)
            | Self::RemoveTopic(_)
            | Self::DelegationToken(_)
            | Self::UserScramCredential(_)
            | Self::FeatureLevel(_)
            | Self::ClientQuota(_)
            | Self::ProducerIds(_)
            | Self::AccessControlEntry(_)
            | Self::RemoveAccessControlEntry(_)
            | Self::NoOp(_)
            | Self::ZkMigrationState(_)
            | Self::RemoveUserScramCredential(_)
            | Self::BeginTransaction(_)
            | Self::EndTransaction(_)
            | Self::AbortTransaction(_)
            | Self::RemoveDelegationToken(_)
            | Self::RegisterController(_)
            | Self::ClearElr(_)
            | Self::UnregisterController(_) => 0,
        }
    }
}

#[cfg(test)]
mod tests;
