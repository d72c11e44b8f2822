//! Saves `_schemas` to the bucket: with each snapshot, and before a segment that may use a newer schema.

use bytes::Bytes;
use tokio::sync::Mutex;
use uuid::Uuid;

use super::SCHEMAS;
use crate::RemoteError;
use crate::bucket::Bucket;
use klamm_base::clock::{Clock, MonotonicMs};
use klamm_base::types::Offset;
use klamm_client::cluster::Cluster;
use klamm_client::failure::{Failure, only};
use klamm_client::reader::{Extent, Scan, extents};
use klamm_metadata::MetadataImage;
use klamm_protocol::batch::BatchBuilder;
use klamm_registry::TOPIC as SCHEMAS_TOPIC;

/// Time after which unchanged schemas are written again, as a slow broker may have replaced them by older ones.
const REWRITE_MS: i64 = 600_000;
/// Writes in a row while schemas are being registered.
const WRITES_MAX: usize = 2;

/// The topic's id and end offset that this broker wrote last, and the time.
#[derive(Default)]
pub(crate) struct SavedSchemas(Mutex<Option<((Uuid, Offset), MonotonicMs)>>);

impl SavedSchemas {
    /// Returns false if the cluster has no schemas. The caller has claimed the bucket.
    pub async fn save(
        &self,
        client: &Cluster,
        image: &MetadataImage,
        bucket: &Bucket,
        clock: &Clock,
    ) -> Result<bool, RemoteError> {
        // The registry does not use a topic with more partitions.
        let Some(topic) = image.topics.get(SCHEMAS_TOPIC).filter(|topic| topic.partition_count() == 1) else {
            return Ok(false);
        };

        // Checks again after a write, which may have replaced another broker's newer one.
        for _ in 0..WRITES_MAX {
            let extent = only(extents(client, SCHEMAS_TOPIC).await?, SCHEMAS_TOPIC)?;
            let mut written = self.0.lock().await;
            let now_ms = clock.monotonic_ms();
            if written.is_some_and(|((id, end), at_ms)| {
                id == topic.id && end >= extent.end && now_ms - at_ms < REWRITE_MS
            }) {
                break;
            }

            bucket.put_whole(SCHEMAS, records_until(client, &extent).await?).await?;
            *written = Some(((topic.id, extent.end), now_ms));
        }
        Ok(true)
    }
}

/// Returns the records of a partition as one batch, or nothing if it has none.
async fn records_until(client: &Cluster, extent: &Extent) -> Result<Bytes, Failure> {
    let mut scan = Scan::new(&client.with_own_connections(), extent);
    let mut batch = BatchBuilder::new();
    while let Some(record) = scan.next().await? {
        batch = batch.record(record.timestamp, record.key.as_deref(), record.value.as_deref());
    }

    if scan.may_lack_keys {
        return Err(Failure::Failed(format!("{SCHEMAS_TOPIC} was compacted while it was read")));
    }
    Ok(if batch.record_count() == 0 { Bytes::new() } else { batch.build() })
}
