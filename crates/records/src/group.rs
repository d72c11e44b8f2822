//! Records of `__consumer_offsets`: committed offsets and classic groups.

use bytes::Bytes;
use uuid::Uuid;

use klamm_protocol::json::{self, Decoder};
use klamm_protocol::schema::{Schema as _, schema};

pub const LEGACY_OFFSET_COMMIT: i16 = 0;
pub const OFFSET_COMMIT: i16 = 1;
pub const GROUP_METADATA: i16 = 2;

schema! {
    pub struct OffsetCommitKey, versions 0..=1, flexible 9.. {
        group: String,
        topic: String,
        partition: i32,
    }
    pub struct OffsetCommitValue, versions 0..=4, flexible 4.. {
        offset: i64,
        leader_epoch: i32 [3.., ignorable] = -1,
        metadata: String,
        commit_timestamp: i64,
        expire_timestamp: i64 [1..=1, ignorable] = -1,
        topic_id: Uuid [4.., tag 0, ignorable],
    }
    pub struct GroupMetadataKey, versions 2..=2, flexible 9.. {
        group: String,
    }
    /// Classic group in one generation.
    pub struct GroupMetadataValue, versions 0..=4, flexible 4.. {
        protocol_type: String,
        generation: i32,
        protocol: Option<String>,
        leader: Option<String>,
        current_state_timestamp: i64 [2.., ignorable] = -1,
        members: Vec<MemberMetadataValue>,
    }
    pub struct MemberMetadataValue {
        member_id: String,
        group_instance_id: Option<String> [3.., ignorable] = None,
        client_id: String,
        client_host: String,
        rebalance_timeout: i32 [1.., ignorable] = -1,
        session_timeout: i32,
        subscription: Bytes,
        assignment: Bytes,
    }
}

/// Like [`json_decoders`], with the subscriptions and assignments of classic consumers decoded too.
pub fn deep_json_decoders(kind: i16) -> Option<(Decoder, Decoder)> {
    let of_group: Decoder = |mut bytes, version| {
        let group = GroupMetadataValue::decode(&mut bytes, version)?;
        let mut text = json::of(&group, version);
        for member in group.members.iter().filter(|_| group.protocol_type == "consumer") {
            let decoded =
                super::consumer_protocol::as_json(member.subscription.clone(), member.assignment.clone());
            let fields = [("subscription", &member.subscription), ("assignment", &member.assignment)];
            for ((name, bytes), decoded) in fields.into_iter().zip(decoded) {
                if let Some(decoded) = decoded {
                    text = text.replacen(
                        &format!("\"{name}\":{}", json::base64(bytes)),
                        &format!("\"{name}\":{decoded}"),
                        1,
                    );
                }
            }
        }
        Ok(text)
    };
    json_decoders(kind).map(|(key, value)| (key, if kind == GROUP_METADATA { of_group } else { value }))
}

/// The JSON decoders of the key and the value of a record type.
pub fn json_decoders(kind: i16) -> Option<(Decoder, Decoder)> {
    Some(match kind {
        LEGACY_OFFSET_COMMIT | OFFSET_COMMIT => {
            (json::key::<OffsetCommitKey>, json::value::<OffsetCommitValue>)
        }
        GROUP_METADATA => (json::key::<GroupMetadataKey>, json::value::<GroupMetadataValue>),
        _ => {
            return super::consumer_group::json_decoders(kind)
                .or_else(|| super::share_group::json_decoders(kind))
                .or_else(|| super::streams_group::json_decoders(kind));
        }
    })
}
