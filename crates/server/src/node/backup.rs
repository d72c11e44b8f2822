//! The interface to a node's side of `klamm backup`, whose crate the request path must not depend on.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;

use klamm_base::error::ApiError;
use klamm_metadata::Metadata;

/// Serves the backup requests that a handler has authorized.
pub trait BackupService: Send + Sync {
    /// Returns the age of a backup in milliseconds, if the request reports that it is complete.
    fn completed_age_ms(&self, request: &[u8]) -> Option<i64>;

    /// Carries out a request, which may create or delete a checkpoint, and returns the response.
    fn serve<'a>(
        &'a self,
        request: &'a [u8],
        metadata: Arc<Metadata>,
        has_registry: bool,
    ) -> BoxFuture<'a, Result<Bytes, ApiError>>;
}
