//! Named snapshots of clusters. A cluster can be created from a snapshot or reset to one.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Read, Write};
use std::path::Path;
use std::sync::Arc;

use futures_util::future::join_all;
use serde_json::json;
use tokio_util::sync::CancellationToken;

use super::cluster::{DATA_BYTES_MAX, LabNode, NODES_MAX, VirtualCluster, stop_and_delete};
use super::settle::STEP_TIMEOUT;
use super::{poll, voters};
use klamm_base::clock::VirtualClock;
use klamm_base::error::{ErrorCode, StorageError};
use klamm_base::types::NodeId;
use klamm_client::admin::transactions;
use klamm_client::failure::unless;
use klamm_coordinator::transaction::state::TransactionMetadata;
use klamm_metadata::controller::rewind::ClientKnowledge;
use klamm_server::faults::{FaultInjector, RequestGate};
use klamm_storage::StoreSnapshot;

/// First line of a snapshot file.
const MAGIC: &str = "klamm snapshot 1";
/// Maximum length of the header line that precedes the nodes' data.
const HEADER_BYTES_MAX: u64 = 1 << 20;
/// Configuration key under which a snapshot stores the time of a paused clock. It is never passed to a broker.
pub(super) const STOPPED_AT: &str = "lab.clock.stopped.at.ms";
/// Favors speed over size.
const COMPRESSION_LEVEL: i32 = 1;

impl VirtualCluster {
    /// Takes a snapshot. `directory` is an unused path for its data.
    pub(super) async fn snapshot(&self, directory: &Path) -> Result<ClusterSnapshot, String> {
        let _one_at_a_time = self.seen_metadata.lock().await;
        self.settle().await;
        self.note_readers(&mut *self.readers.lock().await).await;

        let nodes = self.nodes.lock().await;
        let mut stores = Vec::new();
        for (id, node) in nodes.iter() {
            let handles =
                node.handles.upgrade().ok_or_else(|| format!("node {id} is not running: start it first"))?;
            stores.push((*id, handles.logs.store().clone()));
        }

        let mut config = self.config.clone();
        let ahead_ms = self.clock.ahead_ms();
        if !self.clock.runs() {
            config.insert(STOPPED_AT.to_owned(), self.clock.now_ms().to_string());
        }

        let directory = directory.to_owned();
        let take = blocking(move || {
            // Pause writes on all nodes, so that the snapshot is a consistent cut across them.
            let paused: Vec<_> =
                stores.iter().filter(|_| stores.len() > 1).map(|(_, store)| store.pause_writes()).collect();
            let taken = stores.iter().map(|(id, store)| {
                Ok((*id, store.snapshot(&directory.join(id.to_string()), DATA_BYTES_MAX)?))
            });
            let nodes = taken.collect::<Result<_, StorageError>>().map_err(|error| error.to_string())?;
            drop(paused);
            Ok(ClusterSnapshot { config, ahead_ms, nodes })
        });

        let taken = match voters::shrink(&nodes).await {
            Ok(()) => take.await,
            Err(error) => Err(error),
        };
        voters::expand(&nodes).await?;
        taken
    }

    /// Resets the cluster to a snapshot, at the same addresses. Clients keep working unless `like_a_restore` is set,
    /// which also rolls back ids and epochs, as restoring a backup would.
    pub(super) async fn reset(
        self: &Arc<Self>,
        snapshot: Arc<ClusterSnapshot>,
        directory: &Path,
        like_a_restore: bool,
    ) -> Result<(), String> {
        // Held until the end, to serialize resets.
        let mut known = self.seen_metadata.lock().await;
        let mut readers = self.readers.lock().await;
        self.settle().await;
        self.note_readers(&mut readers).await;

        let mut nodes = self.nodes.lock().await;
        if !nodes.keys().eq(snapshot.nodes.keys()) {
            return Err(format!(
                "the cluster has {} nodes, and the snapshot {}: create a cluster from it",
                nodes.len(),
                snapshot.nodes.len()
            ));
        }

        let mut homes = BTreeMap::new();
        let mut cluster_id = None;
        for (id, node) in nodes.iter() {
            let home =
                node.home.clone().ok_or("this is the main broker: create a cluster from the snapshot")?;
            cluster_id.clone_from(&home.settings.cluster_id);
            if let Some(handles) = node.handles.upgrade() {
                known.add(&handles.metadata.image());
            }
            homes.insert(*id, home);
        }

        // Do everything that can fail before discarding the current state.
        let directory = directory.to_owned();
        let source = Arc::clone(&snapshot);
        let homes = blocking(move || {
            for (id, node) in &source.nodes {
                let Some(home) = homes.get_mut(id) else { continue };
                home.directory = directory.join(id.to_string());
                let restored = node.restore(&home.directory, cluster_id.clone(), DATA_BYTES_MAX);
                home.memory = restored.map_err(|error| error.to_string())?;
            }
            Ok(homes)
        })
        .await?;

        let mut producers = std::mem::take(&mut *self.producers_before_stop.lock().await);
        if nodes.values().any(|node| node.handles.upgrade().is_some()) {
            producers.clear();
        }
        if !like_a_restore {
            for broker in nodes.values().filter_map(|node| node.handles.upgrade()) {
                producers.extend(broker.transactions.known().await);
            }
        }

        // Keep clients away from nodes that are stopping or not yet ready: some treat their errors as fatal.
        self.faults.set_gate(RequestGate::Cut);
        let opening = GateGuard(&self.faults);
        stop_and_delete(std::mem::take(&mut *nodes)).await;
        self.faults.set_gate(RequestGate::Closed);
        self.discard_registry(like_a_restore).await;
        snapshot.set_clock(&self.clock);

        let started = homes.into_iter().map(async |(id, mut home)| {
            let broker =
                home.start(&self.faults, &self.clock, !like_a_restore, CancellationToken::new()).await;
            (id, home, broker)
        });
        let mut failure = None;
        for (id, home, result) in join_all(started).await {
            let broker = match result {
                Ok(broker) => Some(broker),
                Err(error) => {
                    failure = Some(error);
                    None
                }
            };
            nodes.insert(id, LabNode::new(home, broker));
        }
        if let Some(error) = failure {
            return Err(error);
        }
        voters::expand(&nodes).await?;
        drop(nodes);

        if like_a_restore {
            *known = ClientKnowledge::default();
            return self.serve_registry(&*self.nodes.lock().await).await;
        }

        for broker in self.running().await.iter().filter(|broker| broker.metadata.is_active()) {
            broker.metadata.rewind(known.clone()).await.map_err(|error| error.to_string())?;
        }
        self.end_transactions().await?;
        for (id, producer) in producers {
            self.give_back(&id, producer).await?;
        }
        self.metadata_applied().await;
        self.position_readers(&readers).await?;

        // Rewind again: the transactions that just ended have retained their producers' sequence numbers.
        for broker in self.running().await {
            broker.logs.rewind();
        }
        let served = self.serve_registry(&*self.nodes.lock().await).await;
        drop(opening);
        served
    }

    /// Notes the clients, and the topic ids and leader epochs that they know, as no node may be running at the next
    /// reset.
    pub(super) async fn note_clients(&self) {
        let mut known = self.seen_metadata.lock().await;
        let running = self.running().await;
        running.iter().for_each(|broker| known.add(&broker.metadata.image()));
        // With a node down, the coordinators may not respond.
        if running.len() < self.nodes.lock().await.len() {
            return;
        }
        // A transaction whose markers are still being written would count as open, and its producer be fenced.
        self.settle().await;
        self.note_readers(&mut *self.readers.lock().await).await;
        let producers = join_all(running.iter().map(|broker| broker.transactions.known()));
        match tokio::time::timeout(STEP_TIMEOUT, producers).await {
            Ok(producers) => *self.producers_before_stop.lock().await = producers.concat(),
            Err(_) => tracing::warn!(
                "cannot list transactional ids, a reset while no node runs may fence their producers"
            ),
        }
    }

    /// Restores a transactional id for a producer that outlived the reset.
    async fn give_back(&self, id: &Arc<str>, producer: TransactionMetadata) -> Result<(), String> {
        // This also creates the coordinator's topic if the snapshot predates it.
        let found = transactions::describe(&*self.client().await?, id).await;
        unless(ErrorCode::TransactionalIdNotFound, found).map_err(|failure| failure.to_string())?;

        for broker in self.running().await {
            let transactional_id = Arc::clone(id);
            let producer = producer.clone();
            let restored = broker
                .transactions
                .ask(id, move |core, now_ms| core.give_back(now_ms, &transactional_id, producer));
            match restored.await {
                Err(ErrorCode::NotCoordinator) => {}
                result => return result.map_err(|code| klamm_base::error::name(code).to_owned()),
            }
        }
        Err(format!("transactional id {id} has no coordinator"))
    }

    /// Ends the transactions that were open or completing in a snapshot, because their producers are not connected
    /// here.
    pub(super) async fn end_transactions(&self) -> Result<(), String> {
        for id in poll(|| self.transactions_in(&["Ongoing", "PrepareCommit", "PrepareAbort"])).await? {
            self.fence(&*self.client().await?, &id).await?;
        }
        Ok(())
    }
}

/// Guard that reopens the gate when a reset or a jump ends, successfully or not.
pub(super) struct GateGuard<'a>(pub(super) &'a FaultInjector);

impl Drop for GateGuard<'_> {
    fn drop(&mut self) {
        self.0.set_gate(RequestGate::Open);
    }
}

/// Runs `work` on a blocking thread.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, String> + Send + 'static,
) -> Result<T, String> {
    tokio::task::spawn_blocking(work).await.map_err(|error| error.to_string())?
}

/// Point-in-time state of a cluster.
pub struct ClusterSnapshot {
    /// Configuration that the cluster was created with.
    pub config: BTreeMap<String, String>,
    /// Offset of the virtual clock from real time.
    pub ahead_ms: i64,
    pub nodes: BTreeMap<NodeId, StoreSnapshot>,
}

impl ClusterSnapshot {
    /// Restores a clock to its state in the snapshot.
    pub(super) fn set_clock(&self, clock: &VirtualClock) {
        clock.set_ahead(self.ahead_ms);
        if let Some(at_ms) = self.config.get(STOPPED_AT).and_then(|text| text.parse().ok()) {
            clock.stop_at(at_ms);
        }
    }

    /// Writes the snapshot to a file. Blocks.
    ///
    /// # Errors
    /// If the store cannot be read or the file cannot be written.
    pub fn write_to(&self, writer: impl Write) -> Result<(), String> {
        let mut encoder = zstd::Encoder::new(writer, COMPRESSION_LEVEL).map_err(|error| error.to_string())?;
        let ids: Vec<_> = self.nodes.keys().collect();
        let header = json!({"config": self.config, "ahead_ms": self.ahead_ms, "nodes": ids});
        encoder.include_checksum(true).map_err(|error| error.to_string())?;
        writeln!(encoder, "{MAGIC}\n{header}").map_err(|error| error.to_string())?;
        for node in self.nodes.values() {
            node.write_to(&mut encoder).map_err(|error| error.to_string())?;
        }
        encoder.finish().and_then(|mut writer| writer.flush()).map_err(|error| error.to_string())
    }

    /// Reads a snapshot file. `directory` is an unused path for its data. Blocks.
    ///
    /// # Errors
    /// If the file is truncated or invalid.
    pub fn read_from(reader: impl Read, directory: &Path) -> Result<Self, String> {
        let foreign = |reason: &str| format!("not a snapshot file from 'klamm lab save': {reason}");
        let decoder = zstd::Decoder::new(reader).map_err(|error| foreign(&error.to_string()))?;
        let mut reader = BufReader::new(decoder);

        let mut read_line = || {
            let mut line = String::new();
            let read = reader.by_ref().take(HEADER_BYTES_MAX).read_line(&mut line);
            read.map_err(|error| foreign(&error.to_string())).map(|_| line.trim_end().to_owned())
        };
        let magic = read_line()?;
        let header = read_line()?;
        if magic != MAGIC {
            return Err(foreign("invalid header"));
        }

        let header: serde_json::Value =
            serde_json::from_str(&header).map_err(|error| foreign(&error.to_string()))?;
        let config = header["config"].as_object().into_iter().flatten();
        let config =
            config.filter_map(|(key, value)| Some((key.clone(), value.as_str()?.to_owned()))).collect();
        let ahead_ms = header["ahead_ms"].as_i64().unwrap_or_default();

        let ids = header["nodes"].as_array().map_or(&[][..], Vec::as_slice);
        if i32::try_from(ids.len()).map_or(true, |count| count > NODES_MAX) {
            return Err(foreign(&format!("it has more than {NODES_MAX} nodes")));
        }

        let mut nodes = BTreeMap::new();
        for id in ids.iter().filter_map(|id| id.as_i64().and_then(|id| NodeId::try_from(id).ok())) {
            let node = StoreSnapshot::read_from(&mut reader, &directory.join(id.to_string()), DATA_BYTES_MAX);
            nodes.insert(id, node.map_err(|error| error.to_string())?);
        }

        // Reading to the end also verifies the checksum.
        match reader.read(&mut [0]) {
            Ok(0) if !nodes.is_empty() => Ok(Self { config, ahead_ms, nodes }),
            Ok(_) => Err(foreign("it is truncated")),
            Err(error) => Err(foreign(&error.to_string())),
        }
    }
}
