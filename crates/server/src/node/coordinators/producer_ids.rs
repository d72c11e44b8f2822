//! Producer ids of this broker, which it gets in blocks from the controller.

use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;

use klamm_base::error::{ApiError, ErrorCode};
use klamm_base::types::ProducerId;
use klamm_client::ControllerChannel;
use klamm_metadata::MetadataHandle;
use klamm_protocol::messages::AllocateProducerIdsRequest;

/// Maximum time that a producer waits for a block of ids; afterwards it retries.
const BLOCK_WAIT_MS: i64 = 2_000;
/// The next block is requested when this many ids are left: a tenth of a block.
const PREFETCH_IDS: i64 = 100;

/// Producer ids that were allocated to this broker (`RPCProducerIdManager`).
pub(crate) struct ProducerIdManager {
    metadata: Arc<MetadataHandle>,
    controller: Arc<ControllerChannel>,
    blocks: Mutex<ProducerIdBlocks>,
    /// Held by the task that requests a block.
    fetching: tokio::sync::Mutex<()>,
}

/// Unused ids of the current block, and the prefetched block.
#[derive(Debug, Default)]
struct ProducerIdBlocks {
    current: Range<ProducerId>,
    next: Range<ProducerId>,
}

impl ProducerIdBlocks {
    fn is_empty(&self) -> bool {
        self.current.is_empty() && self.next.is_empty()
    }

    /// True if there is no block after the current one.
    fn is_low(&self) -> bool {
        self.next.is_empty()
    }

    /// Takes an id; `None` if both blocks are used up.
    fn take(&mut self) -> Option<TakenProducerId> {
        if self.current.is_empty() {
            self.current = std::mem::take(&mut self.next);
        }

        let id = self.current.next()?;
        let remaining = self.current.end - id;
        Some(TakenProducerId { id, should_prefetch: remaining == PREFETCH_IDS && self.next.is_empty() })
    }
}

struct TakenProducerId {
    id: ProducerId,
    /// True for the one caller that has to request the next block.
    should_prefetch: bool,
}

impl ProducerIdManager {
    pub(crate) fn new(metadata: &Arc<MetadataHandle>, controller: &Arc<ControllerChannel>) -> Arc<Self> {
        Arc::new(Self {
            metadata: Arc::clone(metadata),
            controller: Arc::clone(controller),
            blocks: Mutex::default(),
            fetching: tokio::sync::Mutex::default(),
        })
    }

    /// Returns a new producer id.
    ///
    /// # Errors
    /// `COORDINATOR_LOAD_IN_PROGRESS` if the controller allocates no block: older clients do not retry after other
    /// codes.
    pub(crate) async fn next(self: &Arc<Self>) -> Result<ProducerId, ErrorCode> {
        loop {
            let taken = self.blocks.lock().take();
            let Some(taken) = taken else {
                self.fetch(ProducerIdBlocks::is_empty).await?;
                continue;
            };

            if taken.should_prefetch {
                let this = Arc::clone(self);
                tokio::spawn(async move { this.fetch(ProducerIdBlocks::is_low).await });
            }
            return Ok(taken.id);
        }
    }

    /// Requests a block, unless another task has done so in the meantime.
    async fn fetch(&self, is_needed: fn(&ProducerIdBlocks) -> bool) -> Result<(), ErrorCode> {
        let _fetching = self.fetching.lock().await;
        if !is_needed(&self.blocks.lock()) {
            return Ok(());
        }

        let block = match self.allocate().await {
            Ok(block) => block,
            Err(error) => {
                tracing::warn!(%error, "cannot allocate producer ids");
                return Err(ErrorCode::CoordinatorLoadInProgress);
            }
        };

        let mut blocks = self.blocks.lock();
        debug_assert!(blocks.next.is_empty(), "a new block of producer ids replaces an unused one");
        blocks.next = block;
        Ok(())
    }

    /// Gets a block from the active controller, which may be this node.
    async fn allocate(&self) -> Result<Range<ProducerId>, ApiError> {
        match self.metadata.allocate_producer_ids().await {
            Err(error) if error.code == ErrorCode::NotController => {}
            result => return result,
        }

        let broker_id = self.metadata.node_id();
        let epoch = self.metadata.own_epoch().ok_or(ErrorCode::StaleBrokerEpoch)?.get();
        let request =
            AllocateProducerIdsRequest::default().with_broker_id(broker_id.into()).with_broker_epoch(epoch);
        let response = self
            .controller
            .call(request, 0..=0, BLOCK_WAIT_MS)
            .await
            .map_err(|error| ApiError::with(ErrorCode::RequestTimedOut, error.to_string()))?;
        if let Some(code) = ErrorCode::try_from_code(response.error_code) {
            return Err(code.into());
        }

        let first = response.producer_id_start.0;
        match first.checked_add(response.producer_id_len.into()) {
            Some(end) if first >= 0 && end > first => Ok(first..end),
            _ => Err(ErrorCode::UnknownServerError.into()),
        }
    }
}
