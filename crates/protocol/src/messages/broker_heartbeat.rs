//! BrokerHeartbeat (63). The crate lacks version 2, which has cordoned directories (KIP-1066).

use uuid::Uuid;

use crate::schema::schema;

schema! {
    /// Heartbeat of a broker, with the state that it wants to enter.
    pub struct BrokerHeartbeatRequest, versions 0..=2, flexible 0.. {
        broker_id: i32,
        /// Epoch of the broker's registration.
        broker_epoch: i64 = -1,
        /// Offset up to which the broker has applied the metadata log.
        current_metadata_offset: i64,
        /// True if the broker wants to be fenced.
        want_fence: bool,
        /// True if the broker wants a controlled shutdown.
        want_shut_down: bool,
        /// Failed log directories.
        offline_log_dirs: Vec<Uuid> [1.., tag 0],
        /// Log directories that get no new replicas; null during startup.
        cordoned_log_dirs: Option<Vec<Uuid>> [2.., tag 1] = None,
    }

    pub struct BrokerHeartbeatResponse, versions 0..=2, flexible 0.. {
        throttle_time_ms: i32,
        error_code: i16,
        /// True if the broker has applied nearly all of the metadata log.
        is_caught_up: bool,
        is_fenced: bool = true,
        /// True if the controlled shutdown is complete.
        should_shut_down: bool,
    }
}
