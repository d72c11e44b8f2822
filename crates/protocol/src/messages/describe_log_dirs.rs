//! DescribeLogDirs (35). The crate lacks version 5, which has cordoned directories (KIP-1066).

use crate::schema::schema;

schema! {
    /// Requests the partitions and sizes of log directories.
    pub struct DescribeLogDirsRequest, versions 1..=5, flexible 2.. {
        /// Null for all topics.
        topics: Option<Vec<DescribableLogDirTopic>>,
    }

    pub struct DescribableLogDirTopic {
        topic: String,
        partitions: Vec<i32>,
    }

    pub struct DescribeLogDirsResponse, versions 1..=5, flexible 2.. {
        throttle_time_ms: i32,
        /// Error of the whole request. Earlier versions have no results instead.
        error_code: i16 [3.., ignorable],
        results: Vec<DescribeLogDirsResult>,
    }

    /// Log directory.
    pub struct DescribeLogDirsResult {
        error_code: i16,
        /// Absolute path.
        log_dir: String,
        topics: Vec<DescribeLogDirsTopic>,
        /// Size of the volume, or -1.
        total_bytes: i64 [4.., ignorable] = -1,
        /// Free space of the volume, or -1.
        usable_bytes: i64 [4.., ignorable] = -1,
        /// True if the directory gets no new replicas.
        is_cordoned: bool [5.., ignorable],
    }

    pub struct DescribeLogDirsTopic {
        name: String,
        partitions: Vec<DescribeLogDirsPartition>,
    }

    pub struct DescribeLogDirsPartition {
        partition_index: i32,
        /// Size of the log in bytes.
        partition_size: i64,
        /// Number of records by which the log lags behind the high watermark or the current replica.
        offset_lag: i64,
        /// True for a log that will replace the replica's current one.
        is_future_key: bool,
    }
}
