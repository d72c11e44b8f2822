//! The recorded periods in which a broker may give a correct client a fatal error.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

/// Reason for which a broker may refuse a valid transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Excuse {
    /// The broker at this address was paused. Once resumed, it acts as coordinator and leader until it learns of its
    /// successors. Like Apache Kafka, it refuses newer producer epochs and transactions, which it does not know.
    Frozen(String),
}

#[derive(Debug)]
struct Period {
    excuse: Excuse,
    ended_at: Option<Instant>,
}

/// Periods with an [`Excuse`]. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Excuses(Arc<Mutex<Vec<Period>>>);

impl Excuses {
    fn periods(&self) -> MutexGuard<'_, Vec<Period>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn begin(&self, excuse: Excuse) {
        self.periods().push(Period { excuse, ended_at: None });
    }

    /// To be called when every running node is seen to be back in the cluster.
    pub fn end_freezes(&self) {
        for period in self.periods().iter_mut() {
            period.ended_at.get_or_insert_with(Instant::now);
        }
    }

    /// An excuse that the broker at this address has had at some time since then.
    #[must_use]
    pub fn find(&self, broker: &str, since: Instant) -> Option<Excuse> {
        for period in self.periods().iter() {
            let Excuse::Frozen(address) = &period.excuse;
            if address == broker && period.ended_at.is_none_or(|ended_at| ended_at >= since) {
                return Some(period.excuse.clone());
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_freeze_excuses_only_that_broker_and_only_transactions_that_began_before_its_end() {
        let excuses = Excuses::default();
        let before = Instant::now();
        let after = before + Duration::from_secs(3600);
        let frozen = Excuse::Frozen("one:9092".to_owned());
        assert_eq!(excuses.find("one:9092", before), None);

        excuses.begin(frozen.clone());
        assert_eq!(excuses.find("one:9092", after), Some(frozen.clone()));
        assert_eq!(excuses.find("two:9092", before), None);

        excuses.end_freezes();
        assert_eq!(excuses.find("one:9092", before), Some(frozen));
        assert_eq!(excuses.find("one:9092", after), None);
    }
}
