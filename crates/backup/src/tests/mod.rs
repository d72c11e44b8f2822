//! Backup and restore of a node in this process.

mod checkpoints;
mod coverage;
mod files;
mod repair;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use tempfile::TempDir;
use tokio::runtime::Runtime;

use crate::error::{BackupError, Result};
use crate::pace::Pace;
use crate::restore::Outcome;
use crate::wire::Request;
use crate::{Checkpoints, backup, restore};
use klamm_base::clock::Clock;
use klamm_base::types::Offset;
use klamm_config::cluster::Controllers;
use klamm_log::{Origin, Partition, ReadUpTo};
use klamm_metadata::recover::Recovery;
use klamm_metadata::testing::Node;
use klamm_protocol::batch::{BatchBuilder, BatchView};
use klamm_storage::{CHECKPOINTS_DIRECTORY, Durability, Ops, Store};

const FREELY: Pace<'static> = Pace { throttle: None, is_interrupted: &|| false };
const TOPIC: &str = "orders";

/// Running node with a record in a blob file and one in the WAL.
struct Running {
    node: Node,
    log: Arc<Partition>,
    checkpoints: Arc<Checkpoints>,
    runtime: Runtime,
    scratch: TempDir,
}

impl Running {
    fn new() -> Self {
        Self::with(&[])
    }

    fn with(config: &[(&str, &str)]) -> Self {
        let (scratch, runtime) = (tempfile::tempdir().unwrap(), Runtime::new().unwrap());
        let node = runtime.block_on(Node::start_with(&scratch.path().join("data"), config));
        let log = node.logs.get(runtime.block_on(node.create(TOPIC, 1)), 0).unwrap();
        let checkpoints = Checkpoints::new(node.logs.store().clone(), Clock::virtual_at(0));
        let running = Self { node, log, checkpoints, runtime, scratch };
        running.append(&[1; 10_000]);
        running.store().flush_and_index();
        running.append(b"small");
        running
    }

    fn store(&self) -> &Store {
        self.node.logs.store()
    }

    fn path(&self, name: &str) -> PathBuf {
        self.scratch.path().join(name)
    }

    fn append(&self, value: &[u8]) {
        append(&self.log, BatchBuilder::new().record(1_000, None, Some(value)));
    }

    fn ask(&self, request: Request) -> Result<Bytes> {
        self.ask_at(self.node.metadata.image().offset, request)
    }

    /// Asks as if the node had applied its metadata log only up to this offset.
    fn ask_at(&self, applied: Offset, request: Request) -> Result<Bytes> {
        let (field, config) = (serde_json::to_vec(&request).unwrap(), self.node.metadata.broker_config());
        let answer = self.runtime.block_on(self.checkpoints.answer(&field, applied, config));
        answer.map_err(|error| BackupError::Failed(error.to_string()))
    }

    fn backup(&self, pace: Pace<'_>) -> Result<String> {
        backup::run(
            &self.path("backup"),
            &[1],
            backup::Terms::Complete,
            &|_, request| self.ask(request),
            pace,
        )
    }

    fn restore(&self, pace: Pace<'_>) -> Result<Outcome> {
        restore::run(&self.path("backup"), &self.path("restored"), false, pace)
    }

    fn checkpoint_count(&self) -> usize {
        fs::read_dir(self.path("data").join(CHECKPOINTS_DIRECTORY)).map_or(0, Iterator::count)
    }

    fn restored_values(&self) -> Vec<Bytes> {
        let restored = Recovery::examine(&self.path("restored"), &Controllers::ThisNode).unwrap();
        values(&restored.logs().get(self.log.topic_id(), 0).unwrap())
    }
}

fn append(log: &Arc<Partition>, batch: BatchBuilder) {
    drop(log.append(batch.build(), Origin::Internal, Ops::new()).unwrap());
    log.shared.store.commit_blocking(Ops::new(), Durability::Process).unwrap();
}

fn values(log: &Partition) -> Vec<Bytes> {
    let read = log.read(log.offsets().log_start, usize::MAX, true, ReadUpTo::LogEnd).unwrap();
    let batches = read.batches.iter().flat_map(BatchView::all).map(|batch| batch.unwrap());
    batches.flat_map(|batch| batch.records().unwrap()).filter_map(|record| record.unwrap().value).collect()
}

/// All files below a directory.
fn contents(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut files = BTreeMap::new();
    for path in fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            files.extend(contents(&path));
        } else {
            files.insert(path.clone(), fs::read(path).unwrap());
        }
    }
    files
}

#[track_caller]
fn assert_fails<T: std::fmt::Debug>(result: Result<T>, text: &str) {
    let error = result.unwrap_err().to_string();
    assert!(error.contains(text), "no «{text}» in «{error}»");
}
