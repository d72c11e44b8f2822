//! A pause of all commits, for a consistent cut across several stores.

use std::sync::Arc;

use super::Shared;

/// Keeps all commits in the queue while it exists. Unlike a [`GroupCommit`](super::GroupCommit), it also holds back
/// blocking commits, so its owner must not wait for a lock outside the store.
#[must_use = "the pause ends when this is dropped"]
pub struct WritePause(Arc<Shared>);

impl WritePause {
    pub(crate) fn begin(shared: &Arc<Shared>) -> Self {
        shared.writer.begin_pause();
        Self(Arc::clone(shared))
    }
}

impl Drop for WritePause {
    fn drop(&mut self) {
        self.0.writer.end_pause();
    }
}
