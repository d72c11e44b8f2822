//! Tests of the log as a whole.
#![expect(clippy::unwrap_used, reason = "tests")]

mod append;
mod checkpoint;
mod damage;
mod flips;
pub(crate) mod full;
mod large_batches;
mod model;
mod producers;
mod read;
mod removal;
mod repair;
mod replica;
mod retention;
mod time;
mod transactions;
mod validate;

use std::sync::Arc;

use bytes::Bytes;
use uuid::Uuid;

use super::{
    AppendError, AppendOrigin, AppendedBatch, LogManager, LogSettings, Partition, ReadUpTo, WriteBatch,
};
use klamm_base::clock::Clock;
use klamm_config::TopicConfig;
use klamm_config::meta_properties::StoreOptions;
use klamm_protocol::batch::{BatchBuilder, BatchView};
use klamm_storage::Store;

/// Time at which the tests start.
pub(crate) const NOW_MS: i64 = 1_700_000_000_000;
pub(crate) const TOPIC_ID: Uuid = Uuid::from_u128(77);

/// Store in a temporary directory, with its logs. It can be closed and opened again.
pub(crate) struct World {
    directory: tempfile::TempDir,
    pub(crate) clock: Clock,
    settings: LogSettings,
    logs: Option<Arc<LogManager>>,
}

impl World {
    pub(crate) fn new() -> Self {
        Self::with_settings(LogSettings::default())
    }

    fn with_settings(settings: LogSettings) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let mut world = Self { directory, clock: Clock::virtual_at(NOW_MS), settings, logs: None };
        world.open();
        world
    }

    pub(crate) fn open(&mut self) {
        let options = StoreOptions { node_id: 1, cluster_id: None };
        let store = Store::open(self.directory.path(), &options).unwrap();
        self.logs = Some(LogManager::open(store, self.clock.clone(), self.settings.clone()).unwrap());
    }

    /// Drops everything without a flush, like a killed process, and opens it again.
    pub(crate) fn reopen(&mut self) {
        self.logs = None;
        self.open();
    }

    pub(crate) fn logs(&self) -> &Arc<LogManager> {
        self.logs.as_ref().unwrap()
    }

    pub(crate) fn partition(&self) -> Arc<Partition> {
        self.partition_with(|_| {})
    }

    pub(crate) fn partition_with(&self, change: impl FnOnce(&mut TopicConfig)) -> Arc<Partition> {
        let mut config = TopicConfig::default();
        change(&mut config);
        self.logs().create("t", TOPIC_ID, 0, Arc::new(config)).unwrap()
    }
}

/// Returns a batch of `count` records with this timestamp, each with a key and a value.
fn batch_at(timestamp: i64, count: usize) -> Bytes {
    let records = (0..count).fold(BatchBuilder::new(), |builder, index| {
        builder.record(timestamp, Some(format!("k{index}").as_bytes()), Some(b"value"))
    });
    records.build()
}

fn batch(count: usize) -> Bytes {
    batch_at(NOW_MS, count)
}

pub(crate) async fn append(partition: &Arc<Partition>, batch: Bytes) -> AppendedBatch {
    partition.append(batch, AppendOrigin::Client, WriteBatch::new()).unwrap().await.unwrap()
}

/// Appends a client's batch, and returns the response without waiting for the store.
fn offer(partition: &Arc<Partition>, batch: impl Into<Bytes>) -> Result<AppendedBatch, AppendError> {
    partition.append(batch.into(), AppendOrigin::Client, WriteBatch::new()).map(|pending| pending.expected())
}

/// Returns the batches that a consumer reads from an offset on.
pub(crate) fn read_all(partition: &Partition, offset: i64) -> Vec<BatchView> {
    let read = partition.read(offset, usize::MAX, true, ReadUpTo::HighWatermark).unwrap();
    read.batches.iter().flat_map(BatchView::all).map(Result::unwrap).collect()
}
