//! Records of the coordinators' topics as JSON.

use std::ops::RangeInclusive;

use bytes::{Buf as _, Bytes};

use klamm_protocol::batch::RecordView;
use klamm_protocol::json::Decoder;
use klamm_records::{group, share_state, transaction};

/// An internal topic, or some of its record types.
#[derive(Clone, Debug)]
pub(crate) struct InternalRecords {
    decoders: fn(i16) -> Option<(Decoder, Decoder)>,
    kinds: RangeInclusive<i16>,
}

/// A decoded record. Key and value are JSON.
pub(crate) enum Decoded {
    Known {
        kind: i16,
        key: String,
        /// The version and the value; `None` for a tombstone.
        value: Option<(i16, String)>,
    },
    Unknown(i16),
}

impl InternalRecords {
    pub(crate) const OFFSETS: Self = Self { decoders: group::json_decoders, kinds: 0..=1 };
    pub(crate) const CLASSIC_GROUPS: Self = Self { decoders: group::json_decoders, kinds: 2..=2 };
    pub const GROUPS: Self = Self { decoders: group::deep_json_decoders, kinds: 0..=i16::MAX };
    pub(crate) const TRANSACTIONS: Self = Self { decoders: transaction::json_decoders, kinds: 0..=i16::MAX };
    pub(crate) const SHARE_STATE: Self = Self { decoders: share_state::json_decoders, kinds: 0..=i16::MAX };

    /// Returns `None` for a record without a key, and the reason if it is invalid.
    pub fn decode(&self, record: &RecordView) -> Result<Option<Decoded>, String> {
        let split = |mut bytes: Bytes| {
            let prefix = bytes.try_get_i16().map_err(|_| "it has no type or version".to_owned())?;
            Ok::<_, String>((prefix, bytes))
        };
        let Some((kind, key)) = record.key.clone().map(split).transpose()? else { return Ok(None) };
        let Some((of_key, of_value)) = (self.decoders)(kind).filter(|_| self.kinds.contains(&kind)) else {
            return Ok(Some(Decoded::Unknown(kind)));
        };
        let key = of_key(key, kind).map_err(|error| error.to_string())?;
        let value = match record.value.clone().map(split).transpose()? {
            Some((version, value)) => {
                Some((version, of_value(value, version).map_err(|error| error.to_string())?))
            }
            None => None,
        };
        Ok(Some(Decoded::Known { kind, key, value }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value_json(kind: i16, version: i16, body: &[u8]) -> String {
        let (_, decode) = (InternalRecords::GROUPS.decoders)(kind).expect("a known type");
        decode(Bytes::copy_from_slice(body), version).expect("a valid value")
    }

    /// Apache Kafka ends the record of each member of the consumer protocol with this tagged field.
    #[test]
    fn a_tagged_struct_that_is_null_is_read() {
        let json = value_json(5, 0, b"\0\0\x02c\x02h\x02\x02t\x01\0\0\0\x07\0\x01\0\x01\0");
        let end = r#""rebalanceTimeoutMs":7,"serverAssignor":null,"classicMemberMetadata":null}"#;
        assert!(json.ends_with(end), "{json}");
    }

    #[test]
    fn subscriptions_of_classic_consumers_are_decoded() {
        let group = b"\0\x08consumer\0\0\0\x01\xff\xff\xff\xff\0\0\0\x01";
        let member =
            b"\0\x01m\0\x01c\0\x01h\0\0\0\x07\0\0\0\x0d\0\0\0\0\0\x01\0\x01t\xff\xff\xff\xff\0\0\0\0";
        let json = value_json(2, 0, &[group.as_slice(), member].concat());
        assert!(
            json.contains(r#""subscription":{"topics":["t"],"userData":null},"assignment":"""#),
            "{json}"
        );
    }
}
