//! Task of the active controller.
//!
//! ```text
//! mailbox → decide(&appended_image) → append → apply to it → … → committed → response
//! ```
//! Requests are processed one after the other on the appended image, which includes uncommitted records. A response is
//! sent once all records that it depends on are committed. When another node becomes the leader, that image is dropped
//! and waiting requests fail, although the new leader may still commit their records.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use rand::rngs::StdRng;
use tokio::sync::{mpsc, oneshot, watch};
use tracing::{debug, error};

use super::command::BrokerRegistrationCommand;
use super::controller::{
    ControllerDecision, ControllerSettings, ControllerSoftState, DecisionContext, RECORDS_PER_REQUEST_MAX,
    next_deadline_ms, tick,
};
use super::follow::{LeadershipStart, MetadataLogProgress};
use super::handle::MetadataContext;
use super::image::MetadataImage;
use super::start::{self, NodeRegistration};
use super::unclean_elections;
use klamm_base::clock::{Clock, MonotonicMs};
use klamm_base::error::{ApiError, ErrorCode, StorageError};
use klamm_base::types::Offset;
use klamm_quorum::QuorumHandle;
use klamm_records::features::METADATA_VERSION_LATEST;
use klamm_records::metadata_record::{
    AbortTransactionRecord, BeginTransactionRecord, EndTransactionRecord, Record,
};
use klamm_storage::Store;

/// Limit of requests that wait for their records to be committed.
const WAITING_MAX: usize = 4_096;
/// Limit of records in one batch. The records of a client's request always fit; those for the partitions of a broker
/// that fails or returns may not.
const BATCH_RECORDS_MAX: usize = RECORDS_PER_REQUEST_MAX;
/// First `metadata.version` with transactions: 3.6-IV1.
const TRANSACTIONS_SINCE: i16 = 13;

/// Message to the controller task.
pub(crate) enum ControllerJob {
    /// Request, with its time on the monotonic clock.
    Decide(Box<dyn ControllerCommand>, MonotonicMs),
    /// Complete earlier requests, then stop.
    Stop(oneshot::Sender<()>),
}

/// Request with the way to return its result.
pub trait ControllerCommand: Send {
    /// Computes the records and the response.
    fn decide(self: Box<Self>, context: &mut DecisionContext<'_>) -> ControllerDecision<ControllerResponder>;
    /// Fails the request.
    fn refuse(self: Box<Self>, error: ApiError);
}

/// Sends the response once all records up to this offset are committed.
pub(crate) type ControllerResponder = Box<dyn FnOnce(Result<Offset, ApiError>) + Send>;

/// State of the task.
pub(crate) struct ControllerTask {
    pub quorum: Arc<QuorumHandle>,
    pub store: Store,
    pub shared: Arc<MetadataContext>,
    pub progress: watch::Receiver<MetadataLogProgress>,
    pub random: StdRng,
    pub settings: ControllerSettings,
    pub node: NodeRegistration,
    /// Registration of this node's broker in the first records; only set if the node is the only voter.
    pub registration: Option<BrokerRegistrationCommand>,
    pub clock: Clock,
    pub leading: Option<ActiveControllerState>,
}

/// State of the controller while it is active.
pub(crate) struct ActiveControllerState {
    lead: Arc<LeadershipStart>,
    /// Image with all appended records, committed or not.
    appended_image: MetadataImage,
    /// Offset of the next record.
    next_offset: Offset,
    /// State that is not in the log, such as the brokers' sessions and the times of elections. Each new controller
    /// starts with a new one.
    soft: ControllerSoftState,
    /// Responses that wait for a commit, in the order of their offsets.
    waiting: VecDeque<WaitingResponse>,
}

struct WaitingResponse {
    /// Offset that has to be committed.
    offset: Offset,
    respond: ControllerResponder,
}

impl ActiveControllerState {
    fn new(lead: Arc<LeadershipStart>, soft: ControllerSoftState) -> Self {
        let appended_image = lead.image.clone();
        let next_offset = lead.next_offset;
        Self { lead, appended_image, next_offset, soft, waiting: VecDeque::new() }
    }

    /// Appends records in one batch and applies them to the appended image.
    fn append(&mut self, quorum: &QuorumHandle, records: &[Record]) -> Result<(), ApiError> {
        if records.is_empty() {
            return Ok(());
        }

        let metadata_version = self.appended_image.metadata_version().unwrap_or(METADATA_VERSION_LATEST);
        let mut values = Vec::with_capacity(records.len());
        for record in records {
            let value = record.encode(record.version_at(metadata_version));
            values
                .push(value.map_err(|error| unexpected(&format!("cannot encode metadata record: {error}")))?);
        }

        // The records are tried on a copy, so that the log gets none that the other nodes could not apply.
        let mut appended_image = self.appended_image.clone();
        for record in records {
            appended_image.apply(record).map_err(|error| {
                unexpected(&format!("the controller's records contradict the metadata: {error}"))
            })?;
        }

        let appended = quorum.append(self.lead.epoch, values)?;
        debug_assert!(
            appended.start > self.appended_image.offset,
            "the controller's records do not follow its image"
        );
        appended_image.offset = appended.end - 1;
        appended_image.epoch = self.lead.epoch;
        self.appended_image = appended_image;
        self.next_offset = appended.end;
        Ok(())
    }

    fn append_in_batches(&mut self, quorum: &QuorumHandle, records: &[Record]) -> Result<(), ApiError> {
        for batch in records.chunks(BATCH_RECORDS_MAX) {
            self.append(quorum, batch)?;
        }
        Ok(())
    }

    /// Appends records as a transaction, which is aborted if any batch fails.
    fn append_as_transaction(&mut self, quorum: &QuorumHandle, records: &[Record]) -> Result<(), ApiError> {
        let image_before = self.appended_image.clone();
        let begin = BeginTransactionRecord { name: Some("Large decision".to_owned()), ..Default::default() };
        self.append(quorum, &[begin.into()])?;

        if let Err(error) = self.append_in_batches(quorum, records) {
            self.appended_image = image_before;
            let abort = AbortTransactionRecord { reason: Some(error.to_string()), ..Default::default() };
            self.append(quorum, &[abort.into()])?;
            return Err(error);
        }
        self.append(quorum, &[EndTransactionRecord::default().into()])
    }

    /// Offset of the last appended record.
    fn last_offset(&self) -> Offset {
        self.appended_image.offset
    }
}

impl ControllerTask {
    /// Runs until the mailbox is closed or a stop is requested.
    pub async fn run(mut self, mut mailbox: mpsc::Receiver<ControllerJob>) {
        let mut stop_reply = None;
        loop {
            let waiting = self.leading.as_ref().map_or(0, |leading| leading.waiting.len());
            if stop_reply.is_some() && waiting == 0 {
                break;
            }

            let deadline_ms = self
                .leading
                .as_ref()
                .and_then(|leading| next_deadline_ms(&leading.appended_image, &leading.soft));
            let due = self.clock.sleep_until(deadline_ms.map_or(MonotonicMs::MAX, MonotonicMs::new));
            tokio::select! {
                biased;
                changed = self.progress.changed() => match changed {
                    Ok(()) => self.handle_progress(),
                    Err(_) => break,
                },
                job = mailbox.recv(), if stop_reply.is_none() && waiting < WAITING_MAX => match job {
                    Some(ControllerJob::Decide(command, requested_ms)) => {
                        let waited_ms = self.clock.monotonic_ms() - requested_ms;
                        self.shared.counters.queue_ms.store(waited_ms, Relaxed);
                        self.process(command);
                    },
                    Some(ControllerJob::Stop(reply)) => stop_reply = Some(reply),
                    None => break,
                },
                () = due, if deadline_ms.is_some() => self.tick(),
            }
        }

        self.resign();
        drop(self);
        if let Some(stop_reply) = stop_reply {
            // The receiver may be gone.
            let _ = stop_reply.send(());
        }
    }

    /// Runs the periodic tasks that are due.
    fn tick(&mut self) {
        let Some(mut context) = self.context() else { return };
        let ControllerDecision { records, reply: () } = tick(&mut context);
        if let Err(error) = self.append(records) {
            error!(%error, "cannot write records of periodic task");
        }
    }

    /// Handles new commits and changes of the leader.
    fn handle_progress(&mut self) {
        let MetadataLogProgress { committed, lead } = self.progress.borrow_and_update().clone();
        let is_same_leadership =
            self.leading.as_ref().map(|leading| Arc::as_ptr(&leading.lead)) == lead.as_ref().map(Arc::as_ptr);
        if !is_same_leadership {
            self.resign();
            if let Some(lead) = lead {
                self.activate(lead);
            }
        }

        let Some(leading) = &mut self.leading else { return };
        while leading.waiting.front().is_some_and(|response| response.offset <= committed) {
            if let Some(WaitingResponse { offset, respond }) = leading.waiting.pop_front() {
                respond(Ok(offset));
            }
        }
    }

    /// Becomes the active controller, and appends its first records.
    fn activate(&mut self, lead: Arc<LeadershipStart>) {
        debug!(epoch = lead.epoch, next_offset = lead.next_offset, "controller became active");
        let registration = self.registration.take();
        let is_startup = registration.is_some();
        let mut soft =
            ControllerSoftState::activate(&lead.image, &self.settings, self.clock.monotonic_ms().get());
        let activated = start::activate(self, &lead, &mut soft, registration.as_ref());
        self.leading = Some(ActiveControllerState::new(lead, soft));

        if let Err(error) = activated.and_then(|records| self.append(records)) {
            error!(%error, "cannot activate controller");
            if is_startup {
                // The start of this node waits for these records.
                self.shared.set_started(Err(StorageError::Write(error.to_string())));
            }
        }
    }

    /// Stops being the active controller. Uncommitted records may be lost.
    fn resign(&mut self) {
        let Some(leading) = self.leading.take() else { return };
        debug!(epoch = leading.lead.epoch, waiting = leading.waiting.len(), "controller is no longer active");
        let error = self.inactive_error();
        for WaitingResponse { respond, .. } in leading.waiting {
            respond(Err(error.clone()));
        }
    }

    /// Error for requests while the controller is inactive.
    fn inactive_error(&self) -> ApiError {
        match self.store.failure() {
            Some(failure) => failure.into(),
            None => ApiError::with(ErrorCode::NotController, "this node is not the active controller"),
        }
    }

    /// Decides on a request, and appends its records.
    fn process(&mut self, command: Box<dyn ControllerCommand>) {
        let Some(mut context) = self.context() else { return command.refuse(self.inactive_error()) };
        let ControllerDecision { records, reply } = command.decide(&mut context);

        match self.append(records) {
            Ok(()) => self.respond_when_committed(reply),
            Err(error) => reply(Err(error)),
        }
    }

    /// Responds once all records so far are committed. Even a decision without records may depend on them.
    fn respond_when_committed(&mut self, respond: ControllerResponder) {
        let committed = self.progress.borrow().committed;
        match &mut self.leading {
            Some(leading) if leading.last_offset() > committed => {
                leading.waiting.push_back(WaitingResponse { offset: leading.last_offset(), respond });
            }
            Some(leading) => respond(Ok(leading.last_offset())),
            None => respond(Err(self.inactive_error())),
        }
    }

    /// Context of a decision; `None` if the controller is inactive.
    fn context(&mut self) -> Option<DecisionContext<'_>> {
        let Self { leading, settings, random, clock, .. } = self;
        let ActiveControllerState { appended_image, next_offset, soft, .. } = leading.as_mut()?;
        let now_ms = clock.monotonic_ms().get();
        Some(DecisionContext {
            image: appended_image,
            next_offset: *next_offset,
            settings,
            random,
            now_ms,
            soft,
        })
    }

    /// Appends the records of one decision and applies them to the appended image. If they exceed one batch, they form a
    /// transaction, so that they take effect together (KIP-868).
    fn append(&mut self, mut records: Vec<Record>) -> Result<(), ApiError> {
        let Some(leading) = &mut self.leading else { return Err(self.inactive_error()) };
        let elections = unclean_elections::record(&leading.appended_image, &records, self.clock.now_ms());
        records.extend(elections);

        let level = leading.appended_image.metadata_version().unwrap_or(METADATA_VERSION_LATEST);
        if records.len() <= BATCH_RECORDS_MAX || level < TRANSACTIONS_SINCE {
            leading.append_in_batches(&self.quorum, &records)
        } else {
            leading.append_as_transaction(&self.quorum, &records)
        }
    }
}

fn unexpected(problem: &str) -> ApiError {
    ApiError::with(ErrorCode::UnknownServerError, problem)
}
