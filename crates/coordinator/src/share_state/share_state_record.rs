//! Records of `__share_group_state` in Kafka's format (`ShareCoordinatorRecordHelpers`).
//!
//! Keys and values start with an i16: the record type in a key, the version in a value. A snapshot without value is a
//! tombstone.

use bytes::{Buf, Bytes};

use crate::CoordinatorRecordError;
use crate::share_state::types::{SharePartition, StateBatch};
use klamm_base::types::{LeaderEpoch, Offset, TimestampMs};
use klamm_protocol::schema::{Schema as _, prefixed, versioned};
use klamm_protocol::wire::EncodeError;
use klamm_records::share_state::{
    BatchSchema, SNAPSHOT, ShareSnapshotValue, ShareStateKey, ShareUpdateValue, UPDATE,
};

/// Only version of the values.
const VERSION: i16 = 0;

/// Change of a share partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareStateRecord {
    pub key: SharePartition,
    pub value: ShareStateValue,
}

/// Value of a record about a share partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShareStateValue {
    Snapshot(ShareStateSnapshot),
    Update(ShareStateDelta),
    /// Tombstone.
    Deleted,
}

/// Complete state of a share partition (`ShareGroupOffset`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareStateSnapshot {
    /// Number of the snapshot.
    pub snapshot_epoch: i32,
    /// Epoch of the state; grows when the state is initialized again.
    pub state_epoch: i32,
    /// Epoch of the leader that read the state last.
    pub leader_epoch: LeaderEpoch,
    /// Share partition start offset (SPSO).
    pub start_offset: Offset,
    /// Number of records from the start offset on that are acknowledged or archived.
    pub delivery_complete_count: i32,
    /// Time of the last snapshot that updates caused.
    pub created_ms: TimestampMs,
    /// Time at which the snapshot was written.
    pub written_ms: TimestampMs,
    /// Delivery states from the start offset on, in order and without overlaps.
    pub batches: Vec<StateBatch>,
}

/// Changes since a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareStateDelta {
    /// Number of that snapshot.
    pub snapshot_epoch: i32,
    /// Epoch of the leader that read the state last; -1 if unchanged.
    pub leader_epoch: LeaderEpoch,
    /// Share partition start offset (SPSO); -1 if unchanged.
    pub start_offset: Offset,
    /// Number of records from the start offset on that are acknowledged or archived.
    pub delivery_complete_count: i32,
    /// Changed delivery states.
    pub batches: Vec<StateBatch>,
}

impl ShareStateRecord {
    /// Encodes the key.
    pub fn key(&self) -> Result<Bytes, EncodeError> {
        let key = ShareStateKey {
            group_id: self.key.group_id.to_string(),
            topic_id: self.key.topic_id,
            partition: self.key.partition,
            ..Default::default()
        };
        let kind = match self.value {
            ShareStateValue::Snapshot(_) | ShareStateValue::Deleted => SNAPSHOT,
            ShareStateValue::Update(_) => UPDATE,
        };
        prefixed(kind, &key, VERSION)
    }

    /// Encodes the value; `None` for a tombstone.
    pub fn value(&self) -> Result<Option<Bytes>, EncodeError> {
        let bytes = match &self.value {
            ShareStateValue::Snapshot(snapshot) => encode_snapshot(snapshot)?,
            ShareStateValue::Update(update) => encode_update(update)?,
            ShareStateValue::Deleted => return Ok(None),
        };
        Ok(Some(bytes))
    }

    /// Decodes a record; `None` for an unknown record type.
    pub fn decode(mut key: Bytes, value: Option<Bytes>) -> Result<Option<Self>, CoordinatorRecordError> {
        let kind = key.try_get_i16().map_err(|_| CoordinatorRecordError::NoType)?;
        if !matches!(kind, SNAPSHOT | UPDATE) {
            return Ok(None);
        }

        let ShareStateKey { group_id, topic_id, partition, .. } = ShareStateKey::decode(&mut key, 0)?;
        let key = SharePartition { group_id: group_id.into(), topic_id, partition };
        let value = match value {
            Some(value) if kind == SNAPSHOT => ShareStateValue::Snapshot(decode_snapshot(value)?),
            Some(value) => ShareStateValue::Update(decode_update(value)?),
            None if kind == SNAPSHOT => ShareStateValue::Deleted,
            None => return Err(CoordinatorRecordError::NoValue),
        };
        Ok(Some(Self { key, value }))
    }
}

fn encode_snapshot(snapshot: &ShareStateSnapshot) -> Result<Bytes, EncodeError> {
    let value = ShareSnapshotValue {
        snapshot_epoch: snapshot.snapshot_epoch,
        state_epoch: snapshot.state_epoch,
        leader_epoch: snapshot.leader_epoch,
        start_offset: snapshot.start_offset,
        delivery_complete_count: snapshot.delivery_complete_count,
        create_timestamp: snapshot.created_ms,
        write_timestamp: snapshot.written_ms,
        state_batches: encode_batches(&snapshot.batches),
        ..Default::default()
    };
    prefixed(VERSION, &value, VERSION)
}

fn encode_update(update: &ShareStateDelta) -> Result<Bytes, EncodeError> {
    let value = ShareUpdateValue {
        snapshot_epoch: update.snapshot_epoch,
        leader_epoch: update.leader_epoch,
        start_offset: update.start_offset,
        delivery_complete_count: update.delivery_complete_count,
        state_batches: encode_batches(&update.batches),
        ..Default::default()
    };
    prefixed(VERSION, &value, VERSION)
}

fn decode_snapshot(bytes: Bytes) -> Result<ShareStateSnapshot, CoordinatorRecordError> {
    let value: ShareSnapshotValue = versioned(bytes)?;
    Ok(ShareStateSnapshot {
        snapshot_epoch: value.snapshot_epoch,
        state_epoch: value.state_epoch,
        leader_epoch: value.leader_epoch,
        start_offset: value.start_offset,
        delivery_complete_count: value.delivery_complete_count,
        created_ms: value.create_timestamp,
        written_ms: value.write_timestamp,
        batches: decode_batches(value.state_batches),
    })
}

fn decode_update(bytes: Bytes) -> Result<ShareStateDelta, CoordinatorRecordError> {
    let value: ShareUpdateValue = versioned(bytes)?;
    Ok(ShareStateDelta {
        snapshot_epoch: value.snapshot_epoch,
        leader_epoch: value.leader_epoch,
        start_offset: value.start_offset,
        delivery_complete_count: value.delivery_complete_count,
        batches: decode_batches(value.state_batches),
    })
}

fn encode_batches(batches: &[StateBatch]) -> Vec<BatchSchema> {
    let encoded = batches.iter().map(|batch| BatchSchema {
        first_offset: batch.first_offset,
        last_offset: batch.last_offset,
        delivery_state: batch.delivery_state,
        delivery_count: batch.delivery_count,
        ..Default::default()
    });
    encoded.collect()
}

fn decode_batches(batches: Vec<BatchSchema>) -> Vec<StateBatch> {
    let decoded = batches.into_iter().map(|batch| StateBatch {
        first_offset: batch.first_offset,
        last_offset: batch.last_offset,
        delivery_state: batch.delivery_state,
        delivery_count: batch.delivery_count,
    });
    decoded.collect()
}
