//! Control records of the metadata log.

use uuid::Uuid;

use klamm_protocol::json::{self, Decoder};
use klamm_protocol::schema::schema;

pub const LEADER_CHANGE: i16 = 2;
pub const SNAPSHOT_HEADER: i16 = 3;
pub const SNAPSHOT_FOOTER: i16 = 4;
pub const KRAFT_VERSION_TYPE: i16 = 5;
pub const KRAFT_VOTERS: i16 = 6;

schema! {
    /// First record of a leader's epoch.
    pub struct LeaderChangeMessage, versions 0..=0, flexible 0.. {
        version: i16,
        leader_id: i32,
        voters: Vec<LeaderChangeVoter>,
        granting_voters: Vec<LeaderChangeVoter>,
    }
    pub struct LeaderChangeVoter { voter_id: i32 }

    /// First record of a snapshot.
    pub struct SnapshotHeaderRecord, versions 0..=0, flexible 0.. {
        version: i16,
        last_contained_log_timestamp: i64,
    }

    /// Last record of a snapshot.
    pub struct SnapshotFooterRecord, versions 0..=0, flexible 0.. {
        version: i16,
    }

    /// The level of `kraft.version`.
    pub struct KRaftVersionRecord, versions 0..=0, flexible 0.. {
        version: i16,
        kraft_version: i16,
    }

    /// Voter set.
    pub struct VotersRecord, versions 0..=0, flexible 0.. {
        version: i16,
        voters: Vec<RecordVoter>,
    }
    pub struct RecordVoter {
        voter_id: i32,
        voter_directory_id: Uuid,
        endpoints: Vec<RecordVoterEndpoint>,
        kraft_version_feature: KRaftVersionFeature,
    }
    pub struct RecordVoterEndpoint {
        name: String,
        host: String,
        port: u16,
    }
    pub struct KRaftVersionFeature {
        min_supported_version: i16,
        max_supported_version: i16,
    }
}

/// The label in Kafka's log dumps and the JSON decoder of a type of control records.
pub fn json_decoder(kind: i16) -> Option<(&'static str, Decoder)> {
    Some(match kind {
        LEADER_CHANGE => ("LeaderChange:", json::value::<LeaderChangeMessage>),
        SNAPSHOT_HEADER => ("SnapshotHeader", json::value::<SnapshotHeaderRecord>),
        SNAPSHOT_FOOTER => ("SnapshotFooter", json::value::<SnapshotFooterRecord>),
        KRAFT_VERSION_TYPE => ("KRaftVersion", json::value::<KRaftVersionRecord>),
        KRAFT_VOTERS => ("KRaftVoters", json::value::<VotersRecord>),
        _ => return None,
    })
}
