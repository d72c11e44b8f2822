//! Protection against a wall clock that is wrong: time expires data only as far as most nodes have seen it pass.
//!
//! Clocks are compared by their *epochs*: the wall-clock time at zero of this node's monotonic clock. An epoch stays valid
//! while the wall clock is set, so a jump of this node's clock shows at once, and not only at the next comparison.

use std::sync::atomic::{AtomicBool, AtomicI64, Ordering::Relaxed};

use parking_lot::Mutex;

use super::{Clock, MonotonicMs};
use crate::types::TimestampMs;

/// Largest difference between clocks that agree.
const TOLERANCE_MS: u64 = 300_000;
/// Smallest forward jump of the clock that expiry ignores at first.
const JUMP_MS: i64 = 60_000;
/// Default time for which it does: that of `log.retention.check.interval.ms`.
const JUMP_DELAY_MS: i64 = 300_000;
const NO_EPOCH: i64 = i64::MIN;

/// Result of a comparison of the nodes' clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClockComparison {
    /// No other node tells its time.
    Alone,
    /// Too few nodes have answered.
    Unknown,
    Majority {
        /// The latest epoch that more than half of the clocks have reached.
        epoch_ms: i64,
        /// True if more than half of them are also close to it.
        is_shared: bool,
    },
}

impl ClockComparison {
    /// Compares the epochs of the nodes that have answered, with this one's, in a cluster of `nodes`.
    pub fn of(epochs: &[i64], nodes: usize) -> Self {
        if nodes <= 1 {
            return Self::Alone;
        }

        let mut latest_first = epochs.to_vec();
        latest_first.sort_unstable_by(|a, b| b.cmp(a));
        let Some(&epoch_ms) = latest_first.get(nodes / 2) else { return Self::Unknown };
        let close = epochs.iter().filter(|other| agree(**other, epoch_ms)).count();
        Self::Majority { epoch_ms, is_shared: close > nodes / 2 }
    }

    /// True if further answers would not change the verdict on any clock.
    pub fn is_conclusive(self) -> bool {
        matches!(self, Self::Alone | Self::Majority { is_shared: true, .. })
    }
}

/// Verdict on this node's wall clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClockStanding {
    /// It is close to the majority's time, or there is no other node.
    Agreed { ahead_ms: i64 },
    /// It is far from the majority's time.
    Apart { ahead_ms: i64 },
    /// It has not been compared with a majority since the start.
    Unconfirmed,
}

/// What a node knows about its wall clock.
#[derive(Debug)]
pub(super) struct ClockAgreement {
    /// Last epoch that a majority has shared, or [`NO_EPOCH`].
    shared_epoch_ms: AtomicI64,
    /// True if this node's clock was far from it at that comparison.
    is_overruled: AtomicBool,
    /// Latest epoch that another node has told, or [`NO_EPOCH`].
    latest_epoch_ms: AtomicI64,
    state: Mutex<AgreementState>,
}

#[derive(Debug)]
struct AgreementState {
    comparison: ClockComparison,
    /// This node's epoch without the jump that is pending.
    settled_epoch_ms: i64,
    /// When the pending jump was noticed, and its epoch.
    jump: Option<(MonotonicMs, i64)>,
    jump_delay_ms: i64,
}

impl ClockAgreement {
    pub fn new(clock: &Clock) -> Self {
        let state = AgreementState {
            comparison: ClockComparison::Alone,
            settled_epoch_ms: clock.epoch_ms(),
            jump: None,
            jump_delay_ms: JUMP_DELAY_MS,
        };
        Self {
            shared_epoch_ms: NO_EPOCH.into(),
            is_overruled: false.into(),
            latest_epoch_ms: NO_EPOCH.into(),
            state: Mutex::new(state),
        }
    }

    pub fn set_comparison(&self, clock: &Clock, comparison: ClockComparison) {
        self.state.lock().comparison = comparison;
        match comparison {
            ClockComparison::Alone => {
                self.shared_epoch_ms.store(NO_EPOCH, Relaxed);
                self.latest_epoch_ms.store(NO_EPOCH, Relaxed);
            }
            ClockComparison::Majority { epoch_ms, is_shared: true } => {
                self.is_overruled.store(!agree(clock.epoch_ms(), epoch_ms), Relaxed);
                self.shared_epoch_ms.store(epoch_ms, Relaxed);
            }
            ClockComparison::Majority { is_shared: false, .. } | ClockComparison::Unknown => {}
        }
    }

    pub fn set_latest_epoch(&self, epoch_ms: i64) {
        self.latest_epoch_ms.store(epoch_ms, Relaxed);
    }

    pub fn set_jump_delay(&self, delay_ms: i64) {
        self.state.lock().jump_delay_ms = delay_ms;
    }

    /// Time for timestamps: the majority's if this node's clock is wrong. Otherwise what a clock that is behind has dated
    /// would expire at once on the other nodes. Until a majority has agreed, the latest clock counts, as a late date loses nothing.
    ///
    /// A jump forward counts until the next comparison, as all nodes make one when their machine resumes from sleep.
    pub fn now_ms(&self, clock: &Clock) -> TimestampMs {
        let own_ms = clock.now_ms();
        let (epoch_ms, is_overruled) = match self.shared_epoch_ms.load(Relaxed) {
            NO_EPOCH => (self.latest_epoch_ms.load(Relaxed), false),
            shared_epoch_ms => (shared_epoch_ms, self.is_overruled.load(Relaxed)),
        };
        if epoch_ms == NO_EPOCH {
            return own_ms;
        }

        let shared_ms = epoch_ms + clock.monotonic_ms().get();
        let is_wrong = !agree(own_ms, shared_ms) && (own_ms < shared_ms || is_overruled);
        if is_wrong { shared_ms } else { own_ms }
    }

    pub fn standing(&self, clock: &Clock) -> ClockStanding {
        match self.state.lock().comparison {
            ClockComparison::Alone => ClockStanding::Agreed { ahead_ms: 0 },
            ClockComparison::Unknown => ClockStanding::Unconfirmed,
            ClockComparison::Majority { epoch_ms, .. } => {
                let ahead_ms = clock.epoch_ms() - epoch_ms;
                if agree(ahead_ms, 0) {
                    ClockStanding::Agreed { ahead_ms }
                } else {
                    ClockStanding::Apart { ahead_ms }
                }
            }
        }
    }

    /// Time up to which data may expire; `None` unless this node's clock is agreed.
    pub fn expiry_ms(&self, clock: &Clock) -> Option<TimestampMs> {
        let now_ms = clock.monotonic_ms();
        let own_epoch_ms = clock.now_ms() - now_ms.get();
        let mut state = self.state.lock();
        let settled_epoch_ms = state.settle(own_epoch_ms, now_ms);

        let epoch_ms = match state.comparison {
            ClockComparison::Alone => settled_epoch_ms,
            ClockComparison::Majority { epoch_ms, .. } if agree(own_epoch_ms, epoch_ms) => {
                settled_epoch_ms.min(epoch_ms)
            }
            ClockComparison::Majority { .. } | ClockComparison::Unknown => return None,
        };
        Some(epoch_ms + now_ms.get())
    }

    /// Time for an expiry that cannot wait: that which most clocks have reached, or this node's if none was compared.
    pub fn urgent_expiry_ms(&self, clock: &Clock) -> TimestampMs {
        let now_ms = clock.monotonic_ms();
        let mut state = self.state.lock();
        let epoch_ms = match state.comparison {
            ClockComparison::Majority { epoch_ms, .. } => epoch_ms,
            ClockComparison::Alone | ClockComparison::Unknown => {
                state.settle(clock.now_ms() - now_ms.get(), now_ms)
            }
        };
        epoch_ms + now_ms.get()
    }
}

impl AgreementState {
    /// Returns the epoch without a recent jump forward, which leaves time to correct a clock that was set by mistake.
    fn settle(&mut self, epoch_ms: i64, now_ms: MonotonicMs) -> i64 {
        let jump_ms = epoch_ms - self.settled_epoch_ms;
        if jump_ms >= JUMP_MS {
            let pending = self.jump.filter(|(_, jumped_epoch_ms)| epoch_ms - jumped_epoch_ms < JUMP_MS);
            let Some((noticed_ms, _)) = pending else {
                self.jump = Some((now_ms, epoch_ms));
                let delay_ms = self.jump_delay_ms;
                tracing::warn!(jump_ms, delay_ms, "clock jumped forward, expiry follows after a delay");
                return self.settled_epoch_ms;
            };
            if now_ms - noticed_ms < self.jump_delay_ms {
                return self.settled_epoch_ms;
            }
        }

        self.jump = None;
        self.settled_epoch_ms = epoch_ms;
        epoch_ms
    }
}

fn agree(one_ms: i64, other_ms: i64) -> bool {
    one_ms.abs_diff(other_ms) <= TOLERANCE_MS
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_MS: i64 = 1_800_000_000_000;
    const MONTH_MS: i64 = 30 * 86_400_000;

    /// A node whose clock is off by this much, after a comparison with others that are off by theirs.
    fn compared(own_ms: i64, others_ms: &[i64], nodes: usize) -> (Clock, ClockAgreement) {
        let clock = Clock::virtual_at(NOW_MS);
        clock.set_wall(own_ms);
        let agreement = ClockAgreement::new(&clock);
        agreement.set_comparison(&clock, ClockComparison::of(&[others_ms, &[own_ms]].concat(), nodes));
        (clock, agreement)
    }

    #[test]
    fn a_wrong_clock_expires_nothing_and_dates_by_the_majority() {
        for ahead_ms in [MONTH_MS, -MONTH_MS] {
            let (clock, wrong) = compared(ahead_ms, &[0, 0], 3);
            assert_eq!(wrong.standing(&clock), ClockStanding::Apart { ahead_ms });
            assert_eq!((wrong.expiry_ms(&clock), wrong.now_ms(&clock)), (None, NOW_MS));
            assert_eq!(wrong.urgent_expiry_ms(&clock), NOW_MS);

            let (clock, right) = compared(0, &[ahead_ms, 0], 3);
            assert_eq!((right.expiry_ms(&clock), right.now_ms(&clock)), (Some(NOW_MS), NOW_MS));
        }
    }

    #[test]
    fn a_clock_that_is_slightly_ahead_expires_by_the_majority() {
        let (clock, agreement) = compared(200_000, &[0, 0], 3);
        assert_eq!(agreement.standing(&clock), ClockStanding::Agreed { ahead_ms: 200_000 });
        assert_eq!((agreement.expiry_ms(&clock), agreement.now_ms(&clock)), (Some(NOW_MS), NOW_MS + 200_000));
    }

    #[test]
    fn of_two_clocks_that_differ_only_the_earlier_one_expires_and_neither_is_corrected() {
        let (clock, later) = compared(0, &[-MONTH_MS], 2);
        assert_eq!((later.expiry_ms(&clock), later.now_ms(&clock)), (None, NOW_MS));
        let (clock, earlier) = compared(0, &[MONTH_MS], 2);
        assert_eq!((earlier.expiry_ms(&clock), earlier.now_ms(&clock)), (Some(NOW_MS), NOW_MS));
    }

    #[test]
    fn nodes_that_do_not_answer_confirm_nothing() {
        let (clock, agreement) = compared(0, &[0], 4);
        assert_eq!(agreement.standing(&clock), ClockStanding::Unconfirmed);
        assert_eq!((agreement.expiry_ms(&clock), agreement.urgent_expiry_ms(&clock)), (None, NOW_MS));
    }

    #[test]
    fn the_latest_clock_dates_data_until_a_majority_has_agreed() {
        for (others_ms, nodes, dated_ms) in [
            (&[MONTH_MS][..], 2, MONTH_MS),
            (&[-MONTH_MS], 2, 0),
            (&[MONTH_MS], 4, MONTH_MS),
            (&[0, MONTH_MS], 3, 0),
        ] {
            let (clock, agreement) = compared(0, others_ms, nodes);
            agreement.set_latest_epoch(clock.epoch_ms() + others_ms[others_ms.len() - 1]);
            assert_eq!(agreement.now_ms(&clock), NOW_MS + dated_ms, "{others_ms:?} of {nodes}");
        }
    }

    #[test]
    fn a_jump_between_two_comparisons_stops_expiry_at_once() {
        for (jump_ms, dated_ms) in [(MONTH_MS, NOW_MS + MONTH_MS), (-MONTH_MS, NOW_MS)] {
            let (clock, agreement) = compared(0, &[0, 0], 3);
            clock.set_wall(jump_ms);
            assert_eq!((agreement.expiry_ms(&clock), agreement.now_ms(&clock)), (None, dated_ms));
        }
    }

    #[test]
    fn each_jump_of_a_single_node_is_delayed() {
        let (clock, agreement) = compared(0, &[], 1);
        for elapsed_ms in [0, JUMP_DELAY_MS] {
            clock.set_wall(MONTH_MS);
            assert_eq!(agreement.expiry_ms(&clock), Some(NOW_MS + elapsed_ms));
            clock.advance(JUMP_DELAY_MS);
        }
        assert_eq!(agreement.expiry_ms(&clock), Some(clock.now_ms()));
    }
}
