//! AddRaftVoter (80). The crate lacks version 1, which can return before the change is committed (KIP-1186).

use uuid::Uuid;

use crate::schema::schema;

schema! {
    /// Promotes an observer of the metadata log to a voter.
    pub struct AddRaftVoterRequest, versions 0..=1, flexible 0.. {
        /// Set if the caller knows the cluster.
        cluster_id: Option<String>,
        timeout_ms: i32,
        /// Id of the new voter.
        voter_id: i32,
        voter_directory_id: Uuid,
        /// Endpoints of the new voter.
        listeners: Vec<AddRaftVoterListener>,
        /// True if the response waits until the change is committed.
        ack_when_committed: bool [1.., ignorable] = true,
    }

    pub struct AddRaftVoterListener {
        name: String,
        host: String,
        port: u16,
    }

    pub struct AddRaftVoterResponse, versions 0..=1, flexible 0.. {
        throttle_time_ms: i32,
        error_code: i16,
        error_message: Option<String> = None,
    }
}
