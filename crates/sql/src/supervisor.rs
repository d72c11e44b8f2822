//! Runs a query on its own thread, and stops it at its limits or when nobody waits for it.

use std::thread;
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::{Semaphore, oneshot, watch};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::error::Error;
use klamm_base::platform::open_file_bytes;
use klamm_base::process::end::contain;

/// Limits of all queries of a server together.
pub(crate) const SHARED: Limits = Limits { memory: 256 << 20, space: 2 << 30 };
/// Queries of a server that run at a time.
const CONCURRENT: u32 = 4;
static SLOTS: Semaphore = Semaphore::const_new(CONCURRENT as usize);

/// SQLite compiles statements recursively. Only the pages that it touches take memory.
const STACK_BYTES: usize = 64 << 20;
/// How Linux names files that were opened with `O_TMPFILE`, and SQLite's prefix where a file system lacks that.
const TEMPORARY_PREFIXES: [&str; 2] = ["#", "etilqs_"];
const SPACE_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Limits in bytes. SQLite can only limit the memory of a whole process, so both hold for all its queries together.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    pub memory: u64,
    /// Size of the temporary files.
    pub space: u64,
}

/// What the thread of a query gets.
pub(crate) struct Context {
    pub limits: Limits,
    /// Cancelled when the result is no longer wanted.
    pub stop: CancellationToken,
    runtime: Handle,
    activity: watch::Sender<String>,
}

impl Context {
    /// Sets what a timeout's message says that the query was doing.
    pub fn report(&self, activity: String) {
        self.activity.send_replace(activity);
    }

    pub fn check_stop(&self) -> Result<(), Error> {
        if self.stop.is_cancelled() { Err(stopped()) } else { Ok(()) }
    }

    /// Runs asynchronous work on this thread.
    pub fn block_on<T>(&self, work: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
        self.runtime.block_on(self.stop.run_until_cancelled(work)).ok_or_else(stopped)?
    }
}

fn stopped() -> Error {
    Error::Failed("the query was stopped".to_owned())
}

/// Runs the only query of a process.
pub(crate) async fn alone<T: Send + 'static>(
    limits: Limits,
    time: Duration,
    work: impl FnOnce(&Context) -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    let activity = watch::Sender::new("starting".to_owned());
    within(time, &activity, attempt(limits, &activity, work)).await
}

/// Runs one of a server's queries. If it runs out of what they share, it is repeated while no other one runs.
pub(crate) async fn shared<T: Send + 'static>(
    time: Duration,
    work: impl FnOnce(&Context) -> Result<T, Error> + Clone + Send + 'static,
) -> Result<T, Error> {
    let activity = watch::Sender::new(String::new());
    let attempts = async {
        match in_slots(1, &activity, work.clone()).await {
            Err(Error::Memory | Error::Space) => in_slots(CONCURRENT, &activity, work).await,
            result => result,
        }
    };
    within(time, &activity, attempts).await
}

async fn in_slots<T: Send + 'static>(
    count: u32,
    activity: &watch::Sender<String>,
    work: impl FnOnce(&Context) -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    activity.send_replace("waiting for other queries".to_owned());
    let slots = SLOTS.acquire_many(count).await.map_err(|_| stopped())?;
    // The thread holds the slots, as it may outlive this future.
    let holding = move |context: &Context| {
        let _slots = slots;
        work(context)
    };
    attempt(SHARED, activity, holding).await
}

async fn within<T>(
    time: Duration,
    activity: &watch::Sender<String>,
    work: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    timeout(time, work).await.unwrap_or_else(|_| Err(Error::Time(activity.borrow().clone())))
}

async fn attempt<T: Send + 'static>(
    limits: Limits,
    activity: &watch::Sender<String>,
    work: impl FnOnce(&Context) -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    let stop = CancellationToken::new();
    let _stops_on_drop = stop.clone().drop_guard();
    let context = Context { limits, stop, runtime: Handle::current(), activity: activity.clone() };
    let (sender, receiver) = oneshot::channel();
    thread::Builder::new().name("sql".to_owned()).stack_size(STACK_BYTES).spawn(move || {
        // rusqlite panics if SQLite has no memory left to return a value.
        if let Some(result) = contain(|| work(&context)) {
            // The query may have been dropped.
            let _ = sender.send(result);
        }
    })?;
    tokio::select! {
        result = receiver => result.map_err(|_| Error::Failed("the query ended unexpectedly".to_owned()))?,
        () = space_exceeded(limits.space) => Err(Error::Space),
    }
}

async fn space_exceeded(limit: u64) {
    let mut pause = SPACE_CHECK_INTERVAL;
    loop {
        sleep(pause).await;
        let start = Instant::now();
        if tokio::task::spawn_blocking(temporary_bytes).await.is_ok_and(|bytes| bytes > Some(limit)) {
            return;
        }
        // A broker can have very many open files.
        pause = SPACE_CHECK_INTERVAL.max(start.elapsed() * 5);
    }
}

/// Size of SQLite's temporary files in this process, if the system tells it.
pub(crate) fn temporary_bytes() -> Option<u64> {
    TEMPORARY_PREFIXES.into_iter().map(open_file_bytes).sum()
}
