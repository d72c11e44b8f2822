//! Health of the store, for readiness and metrics, and for exiting when the store cannot recover.

use std::fmt;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use tokio::sync::{Notify, watch};

use super::disk_space::WritePurpose;
use klamm_base::error::StorageError;

/// Health of the store.
#[derive(Clone, Debug, Default)]
pub struct StoreHealth {
    /// Reason for refusing records when the disk is nearly full.
    full: Option<String>,
    /// True when coordinators have used up their share of the reserve too.
    refuses_state: bool,
    /// Reason for refusing records when the disk does not respond.
    stalled: Option<String>,
    /// Corruption that no repair of a log removes. The store still works, except for the corrupt part.
    damage: Option<String>,
    /// True if a read of the state of logs or coordinators has met it.
    has_damaged_state: bool,
    /// Error of a failed write. All writes are refused until the store has recovered.
    failure: Option<StorageError>,
    /// True when the store cannot recover in this process.
    is_broken: bool,
}

impl StoreHealth {
    /// True when the store accepts produced records.
    pub fn accepts_records(&self) -> bool {
        self.full.is_none() && self.accepts_metadata()
    }

    /// Health as the topics of coordinators see it, which may use half of the disk's reserve.
    #[must_use]
    pub fn for_state(&self) -> Self {
        Self { full: self.full.clone().filter(|_| self.refuses_state), ..self.clone() }
    }

    /// Health as writes for this purpose see it.
    #[must_use]
    pub fn for_purpose(&self, purpose: WritePurpose) -> Self {
        match purpose {
            WritePurpose::Records => self.clone(),
            WritePurpose::State => self.for_state(),
            WritePurpose::Metadata => Self { full: None, ..self.clone() },
        }
    }

    /// True when the store accepts metadata changes and deletions, which may use the disk's reserve.
    pub fn accepts_metadata(&self) -> bool {
        self.stalled.is_none() && self.failure.is_none()
    }

    /// True when the store accepts records and can read its state. Otherwise other replicas should lead.
    pub fn can_lead(&self) -> bool {
        self.accepts_records() && !self.has_damaged_state
    }

    /// True when the store accepts records and has no corruption, apart from records that their logs report.
    pub fn is_sound(&self) -> bool {
        self.accepts_records() && self.damage.is_none()
    }

    /// True after a failed write, until the store has recovered.
    pub fn has_failed(&self) -> bool {
        self.failure.is_some()
    }

    /// True when only a restart of the process helps.
    pub fn is_broken(&self) -> bool {
        self.is_broken
    }
}

/// One clause without a full stop.
impl fmt::Display for StoreHealth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(failure) = &self.failure {
            return if self.is_broken {
                write!(f, "{failure}; the process must restart")
            } else {
                write!(f, "{failure}; retrying until it succeeds")
            };
        }
        if let Some(reason) = self.full.as_ref().or(self.stalled.as_ref()) {
            return write!(f, "writes are rejected: {reason}");
        }
        if let Some(damage) = &self.damage {
            return write!(f, "stored data is damaged, replace the disk or restore a backup: {damage}");
        }
        f.write_str("the store is healthy")
    }
}

/// Shared health of the store, and interruptible sleeps for its threads.
#[derive(Debug, Default)]
pub struct StoreStatus {
    health: watch::Sender<StoreHealth>,
    is_closing: Mutex<bool>,
    wake: Condvar,
    /// Notified while failed reads of extents wait to be examined.
    pub(crate) suspected: Notify,
}

impl StoreStatus {
    pub fn health(&self) -> watch::Receiver<StoreHealth> {
        self.health.subscribe()
    }

    /// Sleeps for `time`, or until [`Self::wake`]; returns false when the store closes.
    pub fn sleep(&self, time: Duration) -> bool {
        let mut is_closing = self.is_closing.lock();
        if !*is_closing {
            self.wake.wait_for(&mut is_closing, time);
        }
        !*is_closing
    }

    /// Wakes all sleeping threads.
    pub fn wake(&self) {
        self.wake.notify_all();
    }

    /// Wakes all threads and prevents further sleeps, because the store is closing.
    pub fn stop(&self) {
        *self.is_closing.lock() = true;
        self.wake();
    }

    pub(crate) fn is_closing(&self) -> bool {
        *self.is_closing.lock()
    }

    /// True after a failed write, until the store has recovered.
    pub fn has_failed(&self) -> bool {
        self.health.borrow().failure.is_some()
    }

    pub fn is_broken(&self) -> bool {
        self.health.borrow().is_broken
    }

    /// Sets or clears the reason for refusing records when the disk is nearly full.
    pub fn set_full(&self, full: Option<String>, refuses_state: bool) {
        self.health.send_if_modified(|health| {
            let is_changed = health.full.is_some() != full.is_some() || health.refuses_state != refuses_state;
            health.refuses_state = refuses_state;
            health.full = full;
            is_changed
        });
    }

    /// Sets or clears the reason for refusing records when the disk does not respond. Returns true if that
    /// changed.
    pub(crate) fn set_stalled(&self, stalled: Option<String>) -> bool {
        self.health.send_if_modified(|health| {
            let is_changed = health.stalled.is_some() != stalled.is_some();
            health.stalled = stalled;
            is_changed
        })
    }

    /// Returns the reason for refusing records when the disk does not respond.
    pub(crate) fn stalled(&self) -> Option<String> {
        self.health.borrow().stalled.clone()
    }

    /// Records corruption in stored data. The first one is kept until the next startup.
    pub(crate) fn set_damage(&self, damage: &str) {
        let is_new = self.health.send_if_modified(|health| {
            let is_new = health.damage.is_none();
            health.damage.get_or_insert_with(|| damage.to_owned());
            is_new
        });
        if is_new {
            tracing::error!(damage, "stored data damaged, replace the disk or restore a backup");
        }
    }

    pub(crate) fn set_damaged_state(&self) {
        self.health.send_if_modified(|health| !std::mem::replace(&mut health.has_damaged_state, true));
    }

    /// Records the error that stopped all writes.
    pub fn failed(&self, failure: StorageError) {
        self.health.send_modify(|health| {
            if !health.is_broken {
                health.failure = Some(failure);
            }
        });
        self.wake();
    }

    pub(crate) fn set_recovered(&self) {
        self.health.send_modify(|health| {
            if !health.is_broken {
                health.failure = None;
            }
        });
    }

    /// Records that the store cannot recover in this process.
    pub(crate) fn set_broken(&self, failure: StorageError) {
        self.health.send_modify(|health| {
            if !health.is_broken {
                health.failure = Some(failure);
                health.is_broken = true;
            }
        });
    }

    /// Resolves when the store is broken, and never if it is closed first. Does not keep the store open.
    pub fn broken(&self) -> impl Future<Output = StorageError> + Send + use<> {
        let mut health = self.health();
        async move {
            let failure = match health.wait_for(StoreHealth::is_broken).await {
                Ok(health) => health.failure.clone(),
                Err(_) => None,
            };
            match failure {
                Some(failure) => failure,
                None => std::future::pending().await,
            }
        }
    }
}
