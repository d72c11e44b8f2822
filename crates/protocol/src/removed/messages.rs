//! Messages as in Kafka 3.9, from version 0 to the oldest one that Kafka 4 has. A translation decodes one version and
//! encodes another, so a missing field gets its default, and an ignorable one is dropped.
//!
//! The default pattern type of ACLs, 3, is LITERAL. Version 0 knows no other.

use crate::schema::schema;

schema! {
    pub struct ListOffsetsRequest, versions 0..=1 {
        replica_id: i32,
        topics: Vec<ListOffsetsTopic>,
    }

    pub struct ListOffsetsTopic {
        name: String,
        partitions: Vec<ListOffsetsPartition>,
    }

    pub struct ListOffsetsPartition {
        partition_index: i32,
        timestamp: i64,
        max_num_offsets: i32 [0..=0, ignorable] = 1,
    }

    pub struct ListOffsetsResponse, versions 0..=1 {
        topics: Vec<ListOffsetsTopicResponse>,
    }

    pub struct ListOffsetsTopicResponse {
        name: String,
        partitions: Vec<ListOffsetsPartitionResponse>,
    }

    pub struct ListOffsetsPartitionResponse {
        partition_index: i32,
        error_code: i16,
        old_style_offsets: Vec<i64> [0..=0],
        timestamp: i64 [1.., ignorable] = -1,
        offset: i64 [1.., ignorable] = -1,
    }

    pub struct OffsetCommitRequest, versions 0..=2 {
        group_id: String,
        generation_id_or_member_epoch: i32 [1.., ignorable] = -1,
        member_id: String [1.., ignorable],
        retention_time_ms: i64 [2.., ignorable] = -1,
        topics: Vec<OffsetCommitRequestTopic>,
    }

    pub struct OffsetCommitRequestTopic {
        name: String,
        partitions: Vec<OffsetCommitRequestPartition>,
    }

    pub struct OffsetCommitRequestPartition {
        partition_index: i32,
        committed_offset: i64,
        commit_timestamp: i64 [1..=1, ignorable] = -1,
        committed_metadata: Option<String>,
    }

    pub struct CreateTopicsRequest, versions 0..=2 {
        topics: Vec<CreatableTopic>,
        timeout_ms: i32 = 60_000,
        validate_only: bool [1..],
    }

    pub struct CreatableTopic {
        name: String,
        num_partitions: i32,
        replication_factor: i16,
        assignments: Vec<CreatableReplicaAssignment>,
        configs: Vec<CreatableTopicConfig>,
    }

    pub struct CreatableReplicaAssignment {
        partition_index: i32,
        broker_ids: Vec<i32>,
    }

    pub struct CreatableTopicConfig {
        name: String,
        value: Option<String>,
    }

    pub struct CreateTopicsResponse, versions 0..=2 {
        throttle_time_ms: i32 [2.., ignorable],
        topics: Vec<CreatableTopicResult>,
    }

    pub struct CreatableTopicResult {
        name: String,
        error_code: i16,
        error_message: Option<String> [1.., ignorable],
    }

    pub struct DeleteTopicsResponse, versions 0..=1 {
        throttle_time_ms: i32 [1.., ignorable],
        responses: Vec<DeletableTopicResult>,
    }

    pub struct DeletableTopicResult {
        name: String,
        error_code: i16,
    }

    pub struct OffsetForLeaderEpochRequest, versions 0..=2 {
        topics: Vec<OffsetForLeaderTopic>,
    }

    pub struct OffsetForLeaderTopic {
        topic: String,
        partitions: Vec<OffsetForLeaderPartition>,
    }

    pub struct OffsetForLeaderPartition {
        partition: i32,
        current_leader_epoch: i32 [2.., ignorable] = -1,
        leader_epoch: i32,
    }

    pub struct OffsetForLeaderEpochResponse, versions 0..=2 {
        throttle_time_ms: i32 [2.., ignorable],
        topics: Vec<OffsetForLeaderTopicResult>,
    }

    pub struct OffsetForLeaderTopicResult {
        topic: String,
        partitions: Vec<EpochEndOffset>,
    }

    pub struct EpochEndOffset {
        error_code: i16,
        partition: i32,
        leader_epoch: i32 [1.., ignorable] = -1,
        end_offset: i64 = -1,
    }

    pub struct DescribeAclsRequest, versions 0..=1 {
        resource_type_filter: i8,
        resource_name_filter: Option<String>,
        pattern_type_filter: i8 [1..] = 3,
        principal_filter: Option<String>,
        host_filter: Option<String>,
        operation: i8,
        permission_type: i8,
    }

    pub struct DescribeAclsResponse, versions 0..=1 {
        throttle_time_ms: i32,
        error_code: i16,
        error_message: Option<String>,
        resources: Vec<DescribeAclsResource>,
    }

    pub struct DescribeAclsResource {
        resource_type: i8,
        resource_name: String,
        pattern_type: i8 [1..] = 3,
        acls: Vec<AclDescription>,
    }

    pub struct AclDescription {
        principal: String,
        host: String,
        operation: i8,
        permission_type: i8,
    }

    pub struct CreateAclsRequest, versions 0..=1 {
        creations: Vec<AclCreation>,
    }

    pub struct AclCreation {
        resource_type: i8,
        resource_name: String,
        resource_pattern_type: i8 [1..] = 3,
        principal: String,
        host: String,
        operation: i8,
        permission_type: i8,
    }

    pub struct DeleteAclsRequest, versions 0..=1 {
        filters: Vec<DeleteAclsFilter>,
    }

    pub struct DeleteAclsFilter {
        resource_type_filter: i8,
        resource_name_filter: Option<String>,
        pattern_type_filter: i8 [1..] = 3,
        principal_filter: Option<String>,
        host_filter: Option<String>,
        operation: i8,
        permission_type: i8,
    }

    pub struct DeleteAclsResponse, versions 0..=1 {
        throttle_time_ms: i32,
        filter_results: Vec<DeleteAclsFilterResult>,
    }

    pub struct DeleteAclsFilterResult {
        error_code: i16,
        error_message: Option<String>,
        matching_acls: Vec<DeleteAclsMatchingAcl>,
    }

    pub struct DeleteAclsMatchingAcl {
        error_code: i16,
        error_message: Option<String>,
        resource_type: i8,
        resource_name: String,
        pattern_type: i8 [1..] = 3,
        principal: String,
        host: String,
        operation: i8,
        permission_type: i8,
    }

    pub struct DescribeConfigsRequest, versions 0..=1 {
        resources: Vec<DescribeConfigsResource>,
        include_synonyms: bool [1..],
    }

    pub struct DescribeConfigsResource {
        resource_type: i8,
        resource_name: String,
        configuration_keys: Option<Vec<String>>,
    }

    pub struct DescribeConfigsResponse, versions 0..=1 {
        throttle_time_ms: i32,
        results: Vec<DescribeConfigsResult>,
    }

    pub struct DescribeConfigsResult {
        error_code: i16,
        error_message: Option<String>,
        resource_type: i8,
        resource_name: String,
        configs: Vec<DescribeConfigsResourceResult>,
    }

    pub struct DescribeConfigsResourceResult {
        name: String,
        value: Option<String>,
        read_only: bool,
        /// Kafka 3 never sets it.
        is_default: bool [0..=0],
        config_source: i8 [1.., ignorable] = -1,
        is_sensitive: bool,
        synonyms: Vec<DescribeConfigsSynonym> [1.., ignorable],
    }

    pub struct DescribeConfigsSynonym {
        name: String,
        value: Option<String>,
        source: i8,
    }
}
