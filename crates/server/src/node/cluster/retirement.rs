//! Retires a data directory whose node id belongs to another one. It keeps its data, and starts no node any more.
//!
//! That takes the proof that both directories are in use at the same time. A registration of another directory alone is
//! none: the node may have started once without its volume, which then has to take the id back.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;

use uuid::Uuid;

use crate::node::BrokerHandles;
use klamm_base::error::StorageError;
use klamm_base::error::explain::unusable;
use klamm_base::process::private;
use klamm_base::types::{CLUSTER_METADATA_TOPIC_ID, kafka_id};
use klamm_config::listener::host_port;
use klamm_metadata::image::BrokerImage;
use klamm_metadata::{MetadataHandle, MetadataImage};
use klamm_replication::registration::BrokerLifecycle;

/// Contains the cause of the retirement.
const FILE: &str = "retired";

/// Checks that a node may start on this directory.
///
/// # Errors
/// The directory has retired.
pub fn check(directory: &Path) -> Result<(), StorageError> {
    let path = directory.join(FILE);
    match fs::read_to_string(&path) {
        Ok(cause) => Err(refusal(directory, cause.trim())),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) => Err(unusable(&path, &error)),
    }
}

fn refusal(directory: &Path, cause: &str) -> StorageError {
    let problem = format!(
        "has retired, and keeps its data: {cause}. Disable this node. To use this directory instead, stop the other \
         node, delete {}, and start with --join unless the quorum is static",
        directory.join(FILE).display()
    );
    StorageError::Mismatch { directory: directory.to_owned(), problem }
}

/// Waits until the directory has retired. The future does not keep the broker alive.
pub fn retired(handles: &BrokerHandles) -> impl Future<Output = StorageError> + Send + use<> {
    let retired = Arc::clone(&handles.identity.retired);
    async move { retired.wait().await.clone() }
}

/// Registration of this node's id with another directory.
pub(super) fn other_owner(metadata: &MetadataHandle, image: &MetadataImage) -> Option<Arc<BrokerImage>> {
    image
        .brokers
        .get(&metadata.node_id())
        .filter(|registered| registered.has_other_disk(&[metadata.directory_id()]))
        .cloned()
}

/// Retires the directory if another one registers after this process.
pub(super) async fn retire_when_replaced(handles: Arc<BrokerHandles>, lifecycle: Arc<BrokerLifecycle>) {
    let metadata = &handles.metadata;
    let successor = |image: &MetadataImage| {
        other_owner(metadata, image).filter(|other| (0..other.epoch).contains(&lifecycle.broker_epoch()))
    };
    metadata.wait_until(&handles.clock, i64::MAX, |image| successor(image).is_some()).await;
    if let Some(successor) = successor(&metadata.image()) {
        retire(&handles, &successor).await;
    }
}

/// After the timeout of the registration, retires the directory if another one has kept the id for longer than a stopped
/// broker can. A directory without records is a replacement that came too early.
pub(super) async fn retire_if_refused(
    handles: &BrokerHandles,
    lifecycle: &BrokerLifecycle,
) -> Option<StorageError> {
    let metadata = &handles.metadata;
    let config = metadata.broker_config();
    let is_alive = lifecycle.is_duplicate()
        && config.initial_broker_registration_timeout_ms / 2 >= config.broker_session_timeout_ms;

    let successor = other_owner(metadata, &metadata.image())?;
    if !is_alive || !has_records(handles) {
        return None;
    }
    Some(retire(handles, &successor).await)
}

pub(super) fn has_records(handles: &BrokerHandles) -> bool {
    handles
        .logs
        .all()
        .iter()
        .any(|log| log.topic_id() != CLUSTER_METADATA_TOPIC_ID && log.offsets().log_end > 0)
}

async fn retire(handles: &BrokerHandles, successor: &BrokerImage) -> StorageError {
    let address = successor.endpoints.first().map(|endpoint| host_port(&endpoint.host, endpoint.port));
    retire_for(handles, &successor.log_dirs, address).await
}

/// Retires the directory in favor of these, which are in use at the address. The list is empty if they are unknown.
pub(super) async fn retire_for(
    handles: &BrokerHandles,
    directories: &[Uuid],
    address: Option<String>,
) -> StorageError {
    let ids: Vec<_> = directories.iter().copied().map(kafka_id).collect();
    let successor =
        if ids.is_empty() { "the node".to_owned() } else { format!("the directory {}", ids.join(", ")) };
    let cause = format!(
        "node {} was replaced by {successor} at {}",
        handles.node_id,
        address.unwrap_or_default().escape_debug()
    );

    let directory = handles.logs.store().directory();
    let path = directory.join(FILE);
    let reason = refusal(directory, &cause);
    let write = move || private::replace_file(&path, format!("{cause}\n").as_bytes());
    if let Ok(Err(error)) = tokio::task::spawn_blocking(write).await {
        tracing::error!(%error, "cannot mark the data directory as retired");
    }

    // Only the first reason counts.
    let _ = handles.identity.retired.set(reason.clone());
    reason
}
