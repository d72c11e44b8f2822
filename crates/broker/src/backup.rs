//! Connects the checkpoints of `klamm backup` to a node.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;

use klamm_backup::{Checkpoints, wire};
use klamm_base::clock::Clock;
use klamm_base::error::ApiError;
use klamm_log::LogManager;
use klamm_metadata::{Image, Metadata};
use klamm_server::node::backup::BackupService;

struct Backups(Arc<Checkpoints>);

/// Starts the service, which deletes the checkpoints of an earlier process.
pub(super) fn start(logs: Arc<LogManager>, clock: Clock) -> Box<dyn BackupService> {
    Box::new(Backups(Checkpoints::new(logs, clock)))
}

impl BackupService for Backups {
    fn reported_event(&self, request: &[u8], image: &Image) -> Option<(&'static str, i64)> {
        wire::reported_event(request, image)
    }

    fn serve<'a>(
        &'a self,
        request: &'a [u8],
        metadata: Arc<Metadata>,
        has_registry: bool,
    ) -> BoxFuture<'a, Result<Bytes, ApiError>> {
        let config = metadata.broker_config();
        Box::pin(self.0.answer(request, move || metadata.image(), config, has_registry))
    }
}
