//! Path of a request: catch up with the log, decide, and commit the records.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::{Mutex, Semaphore};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use uuid::Uuid;

use crate::access::Permissions;
use crate::job::{HttpCall, RegistryJob, offload};
use crate::kafka::{KafkaLog, Link};
use crate::loader::{LoadedState, LoaderHandle, RegistryLoader};
use crate::log::{Log, RegistryBackoff, Unavailable};
use crate::writer::{RegistryWrite, RegistryWriter, record_bytes};
use klamm_base::clock::VirtualClock;
use klamm_base::metrics::{MetricsSnapshot, table};
use klamm_base::types::Offset;
use klamm_registry::{Code, Level, Registry, RegistryDecision, RegistryResponse, RegistrySettings, TOPIC};

/// Requests that parse or list schemas at the same time, besides the one write.
const DECIDERS: usize = 4;
/// Size of a body from which the topic's limit is looked up before the schema is parsed.
const LARGE_BODY_BYTES: usize = 1 << 20;
/// Longest pause between attempts to catch up.
const RETRY: Duration = Duration::from_millis(200);
/// Time for the loader to reach an end, after which that end is requested again.
const REACH: Duration = Duration::from_millis(500);
/// Pause between checks for repairs.
const REPAIR_INTERVAL: Duration = Duration::from_secs(5);

/// The services that a node provides to its registry.
#[derive(Clone)]
pub struct RegistryHost {
    pub cluster_id: String,
    /// Dates the records.
    pub clock: VirtualClock,
    pub tasks: TaskTracker,
    /// Ends all tasks and requests.
    pub stopping: CancellationToken,
}

#[derive(Clone, Copy)]
pub struct Timeouts {
    /// Time to catch up, after which a read that succeeds on the present state is served from it.
    pub stale: Duration,
    /// Time for a request. It covers the election of a new leader.
    pub request: Duration,
}

impl Timeouts {
    const DEFAULT: Self = Self { stale: Duration::from_secs(2), request: Duration::from_secs(30) };
}

/// The id of the topic, nil if there is none, and the end of its committed records.
type End = (Uuid, Offset);

/// The schema registry of one node.
pub struct Server {
    host: RegistryHost,
    timeouts: Timeouts,
    /// The state before the first record.
    empty: Registry,
    loaded: Arc<LoaderHandle>,
    /// For requests of the end.
    log: Box<dyn Log>,
    /// Number of callers that have asked for the end.
    request_count: AtomicU64,
    /// The last response, with the number of callers that had arrived before its request was sent.
    last_response: Mutex<Option<(u64, Result<End, Unavailable>)>>,
    writer: Arc<Mutex<RegistryWriter>>,
    deciders: Arc<Semaphore>,
    conflicts: Arc<AtomicI64>,
    responses: parking_lot::Mutex<BTreeMap<u16, i64>>,
}

fn stopping() -> RegistryResponse {
    RegistryResponse::error(
        Code::Unavailable,
        "This node is stopping, and a change may be stored. Try another node.",
    )
}

fn busy() -> RegistryResponse {
    RegistryResponse::error(
        Code::TimedOut,
        "The request timed out behind others. Nothing was changed. Try again.",
    )
}

fn unavailable(failure: &Unavailable) -> RegistryResponse {
    RegistryResponse::error(
        if failure.is_temporary { Code::TimedOut } else { Code::StoreFailed },
        &failure.to_string(),
    )
}

impl Server {
    /// Starts to follow `_schemas`. Only [`Self::respond`] and [`Self::keep_repaired`] create it or write to it.
    pub fn start(host: RegistryHost, link: &Link) -> Arc<Self> {
        Self::over(host, Timeouts::DEFAULT, || Box::new(KafkaLog::new(link.clone())))
    }

    pub(crate) fn over(host: RegistryHost, timeouts: Timeouts, log: impl Fn() -> Box<dyn Log>) -> Arc<Self> {
        let empty = Registry::new(RegistrySettings {
            cluster_id: host.cluster_id.clone(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            commit_id: "unknown".to_owned(),
            // Not configurable, so that all nodes agree. `PUT /config` stores another in the log.
            level: Level::Backward,
            // The writer applies the topic's present limit.
            record_bytes: usize::MAX,
        });

        let loaded = Arc::<LoaderHandle>::default();
        let loader = RegistryLoader::new(log(), Arc::clone(&loaded), empty.clone());
        host.tasks.spawn(host.stopping.clone().run_until_cancelled_owned(Box::pin(loader.run())));

        let conflicts = Arc::default();
        let writer =
            RegistryWriter::new(log(), Arc::clone(&loaded), host.clock.clone(), Arc::clone(&conflicts));

        Arc::new(Self {
            host,
            timeouts,
            empty,
            loaded,
            log: log(),
            request_count: AtomicU64::new(0),
            last_response: Mutex::default(),
            writer: Arc::new(Mutex::new(writer)),
            deciders: Arc::new(Semaphore::new(DECIDERS)),
            conflicts,
            responses: parking_lot::Mutex::default(),
        })
    }

    /// Waits until the first load is complete or has failed, or the node stops.
    pub async fn settled(&self) {
        let mut status = self.loaded.status.subscribe();
        let tried = status.wait_for(|status| status.state.is_some() || status.failure.is_some());
        self.host.stopping.run_until_cancelled(tried).await;
    }

    /// The present state, which may lag behind the log. `None` until it is loaded.
    pub fn snapshot(&self) -> Option<Arc<Registry>> {
        self.loaded.status.borrow().state.as_ref().map(|state| Arc::clone(&state.registry))
    }

    /// A state with all records that were committed before this call.
    ///
    /// # Errors
    /// The topic cannot be used, or cannot be read within `max_wait`.
    pub async fn caught_up(&self, max_wait: Duration) -> Result<Arc<Registry>, Unavailable> {
        let state = self.host.stopping.run_until_cancelled(self.current(max_wait)).await;
        let state = state.ok_or_else(|| Unavailable::temporary("This node is stopping."))??;
        Ok(Arc::clone(&state.registry))
    }

    async fn current(&self, max_wait: Duration) -> Result<Arc<LoadedState>, Unavailable> {
        let mut last: Option<Unavailable> = None;
        let attempts = async {
            let mut backoff = RegistryBackoff::up_to(RETRY);
            loop {
                let reached = match self.end().await {
                    Ok((topic, offset)) => self.loaded.reach(topic, offset, REACH).await,
                    Err(failure) => Err(failure),
                };
                match reached {
                    Err(mut failure) if failure.is_temporary => {
                        failure.is_behind |= last.as_ref().is_some_and(|last| last.is_behind);
                        last = Some(failure);
                    }
                    reached => return reached,
                }
                backoff.pause().await;
            }
        };
        timeout(max_wait, attempts).await.unwrap_or_else(|_| {
            Err(last.unwrap_or_else(|| {
                Unavailable::temporary(format!("Cannot read topic {TOPIC}: no response."))
            }))
        })
    }

    /// Callers share a request that was sent after all of them had asked.
    async fn end(&self) -> Result<End, Unavailable> {
        let ticket = self.request_count.fetch_add(1, Ordering::SeqCst) + 1;
        let mut last_response = self.last_response.lock().await;
        if let Some((_, end)) = last_response.as_ref().filter(|(covered, _)| *covered >= ticket) {
            return end.clone();
        }
        let covered = self.request_count.load(Ordering::SeqCst);
        let end = self.request_end().await;
        *last_response = Some((covered, end.clone()));
        end
    }

    async fn request_end(&self) -> Result<End, Unavailable> {
        match self.log.locate().await? {
            Some(topic) => {
                let end = self.log.committed_end(topic).await?;
                self.log.confirm_leader(topic).await.map(|()| (topic.id, end))
            }
            None if self.log.exists().await? => {
                Err(Unavailable::behind(format!("This node does not know topic {TOPIC} yet.")))
            }
            None => Ok((Uuid::nil(), 0)),
        }
    }

    /// Serves a request. The response to a write follows the commit of its records. Dropping the future does not stop a
    /// write that has begun.
    pub async fn respond(&self, call: HttpCall, permissions: Arc<dyn Permissions>) -> RegistryResponse {
        let job = RegistryJob { call, permissions };
        if let Some(response) = self.without_catching_up(&job) {
            return response;
        }
        let served = self.host.stopping.run_until_cancelled(Box::pin(self.serve(Arc::new(job)))).await;
        served.map_or_else(stopping, |served| served.unwrap_or_else(|failed| failed))
    }

    /// Answers invalid requests, and the lookups of deserializers that find their schema.
    fn without_catching_up(&self, job: &RegistryJob) -> Option<RegistryResponse> {
        let snapshot = self.snapshot();
        let registry = snapshot.as_deref().unwrap_or(&self.empty);
        match job.bodiless(registry)? {
            Err(response) => Some(response),
            Ok(operation) if operation.is_quick() && registry.is_immutable(&operation) => {
                Some(job.decide_operation(registry, &operation).response).filter(|found| found.status == 200)
            }
            Ok(_) => None,
        }
    }

    async fn serve(&self, job: Arc<RegistryJob>) -> Result<RegistryResponse, RegistryResponse> {
        let deadline = Instant::now() + self.timeouts.request;
        let state = match self.current(self.timeouts.stale).await {
            Err(failure) if failure.is_temporary => {
                if !failure.is_behind
                    && let Some(response) = self.stale(&job, deadline).await
                {
                    return Ok(response);
                }
                self.current(deadline.saturating_duration_since(Instant::now())).await
            }
            current => current,
        };
        let state = state.map_err(|failure| unavailable(&failure))?;

        let decision = self.decide(&state, &job, deadline).await?;
        if decision.records.is_empty() {
            return Ok(decision.response);
        }

        let mut writer =
            timeout_at(deadline, Arc::clone(&self.writer).lock_owned()).await.map_err(|_| busy())?;
        let write = RegistryWrite { job: Arc::clone(&job), decided: Some((state.position, decision)) };
        // A task of its own completes the write even if the client disconnects.
        let writing = Box::pin(async move {
            let outcome = writer.run(Some(write), deadline).await;
            Self::log_write(&job, &outcome);
            outcome
        });
        let task = self.host.tasks.spawn(self.host.stopping.clone().run_until_cancelled_owned(writing));
        let Ok(Some(outcome)) = task.await else { return Err(stopping()) };
        outcome?.ok_or_else(stopping)
    }

    fn log_write(job: &RegistryJob, outcome: &Result<Option<RegistryResponse>, RegistryResponse>) {
        let principal = job.permissions.principal();
        let HttpCall { method, path, .. } = &job.call;

        match outcome {
            Ok(response) => {
                let status = response.as_ref().map(|response| response.status);
                tracing::info!(principal, method, path, status, "schema registry write");
                for warning in response.iter().flat_map(|response| &response.warnings) {
                    tracing::warn!(principal, path, warning, "a registered schema may not work as intended");
                }
            }
            Err(error) => {
                tracing::warn!(principal, method, path, error = %error.body, "schema registry write failed")
            }
        }
    }

    /// Keeps clients working while the log has no leader, as long as they need only schemas that this node has.
    async fn stale(&self, job: &Arc<RegistryJob>, deadline: Instant) -> Option<RegistryResponse> {
        let state = self.loaded.state().filter(|_| !matches!(job.call.method.as_str(), "PUT" | "DELETE"))?;
        let RegistryDecision { response, records } = self.decide(&state, job, deadline).await.ok()?;
        (records.is_empty() && response.status == 200).then_some(response)
    }

    async fn decide(
        &self,
        state: &LoadedState,
        job: &Arc<RegistryJob>,
        deadline: Instant,
    ) -> Result<RegistryDecision, RegistryResponse> {
        if let Some(Ok(operation)) = job.bodiless(&state.registry)
            && operation.is_quick()
        {
            return Ok(job.decide_operation(&state.registry, &operation));
        }
        let mut registry = Arc::clone(&state.registry);
        if job.call.body.len() > LARGE_BODY_BYTES {
            let limit = timeout_at(deadline, self.batch_bytes()).await.map_err(|_| busy())?;
            registry = Arc::new(
                registry.with_record_bytes(record_bytes(limit.map_err(|failure| unavailable(&failure))?)),
            );
        }
        let permit =
            timeout_at(deadline, Arc::clone(&self.deciders).acquire_owned()).await.map_err(|_| busy())?;
        let job = Arc::clone(job);
        offload(move || {
            let _permit = permit;
            job.decide(&registry)
        })
        .await
    }

    async fn batch_bytes(&self) -> Result<usize, Unavailable> {
        match self.log.locate().await? {
            Some(_) => self.log.batch_bytes().await,
            None => self.log.default_batch_bytes().await,
        }
    }

    /// Appends the registry's [repairs](Registry::repairs) without waiting for a write, before compaction erases what
    /// they protect.
    pub fn keep_repaired(self: &Arc<Self>) {
        let server = Arc::clone(self);
        let repairing = async move {
            let mut status = server.loaded.status.subscribe();
            loop {
                status.mark_unchanged();
                let registry = server.snapshot().filter(|registry| registry.next_offset() > 0);
                let is_empty = registry.is_none();
                let repaired = server.repair(registry).await;
                if !is_empty {
                    sleep(REPAIR_INTERVAL).await;
                }

                match repaired {
                    Ok(()) => drop(status.changed().await),
                    Err(error) => tracing::debug!(error = %error.body, "cannot repair {TOPIC} now"),
                }
            }
        };
        self.host.tasks.spawn(self.host.stopping.clone().run_until_cancelled_owned(Box::pin(repairing)));
    }

    async fn repair(&self, registry: Option<Arc<Registry>>) -> Result<(), RegistryResponse> {
        let Some(registry) = registry else { return Ok(()) };
        let records = spawn_blocking(move || registry.repairs().len()).await.map_err(|_| stopping())?;
        if records > 0 {
            let mut writer = self.writer.lock().await;
            writer.run(None, Instant::now() + self.timeouts.request).await?;
            tracing::info!(records, "protected the ids and deletions of another registry from compaction");
        }
        Ok(())
    }

    /// Appends the records that [keep the ids](Registry::kept_ids) of a state whose log was replaced by an earlier one.
    ///
    /// # Errors
    /// The response that a write would get.
    pub async fn keep_ids(&self, discarded: Arc<Registry>) -> Result<(), RegistryResponse> {
        let mut writer = self.writer.lock().await;
        writer.discarded = Some(discarded);
        let written = writer.run(None, Instant::now() + self.timeouts.request).await;
        writer.discarded = None;
        written.map(drop)
    }

    /// Counts a response of the HTTP server.
    pub fn count(&self, status: u16) {
        *self.responses.lock().entry(status).or_default() += 1;
    }

    pub fn put_metrics(&self, samples: &MetricsSnapshot) {
        for (status, count) in &*self.responses.lock() {
            samples.put(&table::REGISTRY_REQUESTS_TOTAL, &[&status.to_string()], *count);
        }
        samples.put(&table::REGISTRY_CONFLICTS_TOTAL, &[], self.conflicts.load(Ordering::Relaxed));
        let status = self.loaded.status.borrow();
        samples.put(
            &table::REGISTRY_FOLLOWING,
            &[],
            (status.state.is_some() && status.failure.is_none()).into(),
        );
        let Some(state) = &status.state else { return };
        let (subjects, schemas) = state.registry.counts();
        samples.put(&table::REGISTRY_OFFSET, &[], state.position.offset);
        samples.put(&table::REGISTRY_SUBJECTS, &[], i64::try_from(subjects).unwrap_or(i64::MAX));
        samples.put(&table::REGISTRY_SCHEMAS, &[], i64::try_from(schemas).unwrap_or(i64::MAX));
        samples.put(&table::REGISTRY_UNREADABLE_RECORDS, &[], state.unreadable);
    }
}
