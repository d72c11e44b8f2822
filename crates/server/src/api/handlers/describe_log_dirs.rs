//! DescribeLogDirs (35): reports the size of each partition and of the data directory.
//!
//! klamm has only one directory, so no replica is being moved from another one. Version 4 has the size and the
//! free space of its volume, version 5 whether it is cordoned (KIP-1066).

use std::collections::{BTreeMap, HashSet};
use std::path::Path;
use std::sync::Arc;

use kafka_protocol::messages::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};

use crate::api::context::{Disconnect, RequestContext};
use crate::api::text;
use klamm_base::types::CLUSTER_METADATA_TOPIC_ID;
use klamm_log::Partition;
use klamm_protocol::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse};
use klamm_security::acl::Operation;

pub(in crate::api) async fn handle(
    context: &RequestContext,
    request: DescribeLogDirsRequest,
    _version: i16,
) -> Result<DescribeLogDirsResponse, Disconnect> {
    if let Err(code) = context.check_cluster(Operation::Describe) {
        return Ok(DescribeLogDirsResponse::default().with_error_code(code.code()));
    }

    let image = context.broker.metadata.image();
    let logs = &context.broker.logs;
    let requested_logs = match request.topics {
        None => logs.all(),
        Some(topics) => {
            let mut keys = HashSet::new();
            for requested in &topics {
                let Some(topic) = image.topics.get(&requested.topic) else { continue };
                keys.extend(requested.partitions.iter().map(|index| (topic.id, *index)));
            }
            keys.into_iter().filter_map(|(id, index)| logs.get(id, index)).collect()
        }
    };

    let mut topics = BTreeMap::<Arc<str>, Vec<DescribeLogDirsPartition>>::new();
    // The metadata log belongs to the quorum and is omitted, as in Kafka.
    for partition in
        requested_logs.iter().filter(|partition| partition.topic_id() != CLUSTER_METADATA_TOPIC_ID)
    {
        topics.entry(Arc::clone(partition.topic())).or_default().push(describe_partition(partition));
    }
    let topics = topics.into_iter().map(|(name, mut partitions)| {
        partitions.sort_by_key(|partition| partition.partition_index);
        DescribeLogDirsTopic::default().with_name(text::wire_topic(&name)).with_partitions(partitions)
    });

    let (total_bytes, usable_bytes) = total_and_free_bytes(&context.broker.data_dir);
    let this_broker = image.brokers.get(&context.broker.node_id);
    let result = DescribeLogDirsResult::default()
        .with_log_dir(context.broker.data_dir.display().to_string().into())
        .with_topics(topics.collect())
        .with_total_bytes(total_bytes)
        .with_usable_bytes(usable_bytes)
        .with_is_cordoned(this_broker.is_some_and(|broker| broker.is_cordoned()));
    Ok(DescribeLogDirsResponse::default().with_results(vec![result]))
}

fn describe_partition(partition: &Partition) -> DescribeLogDirsPartition {
    let offsets = partition.offsets();
    DescribeLogDirsPartition::default()
        .with_partition_index(partition.index())
        .with_partition_size(i64::try_from(partition.size_bytes()).unwrap_or(i64::MAX))
        // The known high watermark of a follower may be behind its log end offset.
        .with_offset_lag((offsets.high_watermark - offsets.log_end).max(0))
        // There is no other directory from which a replica could be moved.
        .with_is_future_key(false)
}

/// Returns the total and the free space of the volume in bytes; -1 if the operating system does not report it.
fn total_and_free_bytes(directory: &Path) -> (i64, i64) {
    let Ok(volume) = klamm_base::platform::volume(directory) else { return (-1, -1) };
    let signed = |bytes: u64| i64::try_from(bytes).unwrap_or(i64::MAX);
    (signed(volume.total_bytes), signed(volume.free_bytes))
}
