//! Connects the checkpoints of `klamm backup`, and the retention hold of `klamm restore`, to a node.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;

use klamm_backup::{Checkpoints, Hold, wire};
use klamm_base::clock::Clock;
use klamm_base::error::ApiError;
use klamm_config::dynamic::RELEASE_RETENTION;
use klamm_log::LogManager;
use klamm_metadata::{MetadataHandle, MetadataImage};
use klamm_server::node::BrokerHandles;
use klamm_server::node::backup::BackupService;

/// Releases the restored topics that need no hold, and warns if any remain.
pub(super) async fn review_hold(handles: &BrokerHandles, data: &Path) {
    let image = handles.metadata.image();
    let config = handles.metadata.broker_config();
    if let Some(hold) = Hold::pending(data, &image) {
        let needed = hold.needed(&image, &handles.logs, &config, handles.clock.now_ms());
        if let Err(error) = hold.replace(&handles.metadata, needed).await {
            tracing::warn!(%error, release = RELEASE_RETENTION, "retention stays on hold for all restored topics");
            return;
        }
    }

    Hold::finish(data);
    if handles.metadata.broker_config().held_topics().next().is_some() {
        tracing::warn!(release = RELEASE_RETENTION, "retention is on hold, so restored topics grow");
    }
}

struct Backups(Arc<Checkpoints>);

/// Starts the service, which deletes the checkpoints of an earlier process.
pub(super) fn start(logs: Arc<LogManager>, clock: Clock) -> Box<dyn BackupService> {
    Box::new(Backups(Checkpoints::new(logs, clock)))
}

impl BackupService for Backups {
    fn reported_event(&self, request: &[u8], image: &MetadataImage) -> Option<(&'static str, i64)> {
        wire::reported_event(request, image)
    }

    fn serve<'a>(
        &'a self,
        request: &'a [u8],
        metadata: Arc<MetadataHandle>,
        has_registry: bool,
    ) -> BoxFuture<'a, Result<Bytes, ApiError>> {
        let config = metadata.broker_config();
        Box::pin(self.0.serve(request, move || metadata.image(), config, has_registry))
    }
}
