//! Background threads of a store.

use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use std::sync::Arc;

use parking_lot::Mutex;

use super::status::StoreStatus;
use klamm_base::error::StorageError;

/// How long closing a store waits for its threads. One may be blocked on the disk inside RocksDB.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Threads that run until the store closes. Dropping this stops them.
pub(crate) struct BackgroundThreads {
    status: Arc<StoreStatus>,
    threads: Mutex<Vec<JoinHandle<()>>>,
}

impl BackgroundThreads {
    pub fn new(status: Arc<StoreStatus>) -> Self {
        Self { status, threads: Mutex::default() }
    }

    /// Starts a thread. It must end when [`StoreStatus::sleep`] returns false.
    pub fn start(&self, name: &str, run: impl FnOnce() + Send + 'static) -> Result<(), StorageError> {
        let thread = std::thread::Builder::new().name(name.to_owned()).spawn(run);
        let thread = thread
            .map_err(|error| StorageError::Write(format!("cannot start the thread {name}: {error}")))?;
        self.threads.lock().push(thread);
        Ok(())
    }

    /// Stops the threads and waits for them.
    pub fn stop(&self) {
        self.status.stop();
        self.join(|_| true);
    }

    /// Waits for the threads with these names, after [`StoreStatus::stop`].
    pub fn join(&self, is_named: impl Fn(&str) -> bool) {
        let began = Instant::now();
        let is_chosen = |thread: &mut JoinHandle<()>| is_named(thread.thread().name().unwrap_or_default());
        let chosen: Vec<_> = self.threads.lock().extract_if(.., is_chosen).collect();

        for thread in chosen {
            // A recovery may drop the last handle of the store, and the thread cannot join itself.
            if thread.thread().id() == std::thread::current().id() {
                continue;
            }

            let name = thread.thread().name().unwrap_or_default().to_owned();
            while !thread.is_finished() && began.elapsed() < STOP_TIMEOUT {
                std::thread::sleep(POLL_INTERVAL);
            }
            if !thread.is_finished() {
                tracing::error!(thread = name, "store thread did not exit");
            } else if thread.join().is_err() {
                tracing::error!(thread = name, "store thread panicked");
            }
        }
    }
}

impl Drop for BackgroundThreads {
    fn drop(&mut self) {
        self.stop();
    }
}
