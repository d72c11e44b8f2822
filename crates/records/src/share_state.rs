//! Records of `__share_group_state`.

use uuid::Uuid;

use klamm_protocol::json::{self, Decoder};
use klamm_protocol::schema::schema;

/// Key types (`CoordinatorRecordType`).
pub const SNAPSHOT: i16 = 0;
pub const UPDATE: i16 = 1;

schema! {
    /// Key of both record types (ShareSnapshotKey, ShareUpdateKey).
    pub struct ShareStateKey, versions 0..=0, flexible 9.. {
        group_id: String,
        topic_id: Uuid,
        partition: i32,
    }
    /// Complete state.
    pub struct ShareSnapshotValue, versions 0..=0, flexible 0.. {
        snapshot_epoch: i32,
        state_epoch: i32,
        leader_epoch: i32,
        start_offset: i64,
        delivery_complete_count: i32 [tag 0] = -1,
        create_timestamp: i64,
        write_timestamp: i64,
        state_batches: Vec<BatchSchema>,
    }
    /// Changes since the snapshot.
    pub struct ShareUpdateValue, versions 0..=0, flexible 0.. {
        snapshot_epoch: i32,
        leader_epoch: i32,
        start_offset: i64,
        delivery_complete_count: i32 [tag 0] = -1,
        state_batches: Vec<BatchSchema>,
    }
    pub struct BatchSchema {
        first_offset: i64,
        last_offset: i64,
        delivery_state: i8,
        delivery_count: i16,
    }
}

/// The JSON decoders of the key and the value of a record type.
pub fn json_decoders(kind: i16) -> Option<(Decoder, Decoder)> {
    Some(match kind {
        SNAPSHOT => (json::key::<ShareStateKey>, json::value::<ShareSnapshotValue>),
        UPDATE => (json::key::<ShareStateKey>, json::value::<ShareUpdateValue>),
        _ => return None,
    })
}
