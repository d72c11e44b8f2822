//! Virtual clock for record timestamps, retention, and group, transaction and lock timeouts. Tests can pause it and
//! advance it.
//!
//! Networking runs on a real-time [`Clock`] instead: long polls, throttling, idle connections, replication and the
//! quorum. With one clock for both, a jump of a week would close all connections and fence all brokers. Separate types
//! keep the two apart.
//!
//! A jump steps through the pending deadlines in order: it sets the clock to the next one, wakes its task, and waits
//! until that task sleeps again. A week thus passes in milliseconds, deterministically.
//!
//! Each task that sleeps owns a clone of the clock. The task counts as busy from the end of one sleep, completed or
//! cancelled, until the next one begins or the clone is dropped. A jump only proceeds while all tasks are idle, so that
//! it knows every deadline.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::agreement::ClockAgreement;
use super::{Clock, ClockComparison, ClockStanding, MonotonicMs};
use crate::types::TimestampMs;

/// Maximum number of runs of a periodic task during a jump. Each run catches up on the ones that were skipped.
const ROUNDS: i64 = 100;
/// How long a jump waits for the work at one deadline before it continues without it.
const WORK_MAX: Duration = Duration::from_secs(30);

/// Virtual clock with wall and monotonic readings and timers, like [`Clock`]. Clones show the same time.
#[derive(Debug)]
pub struct VirtualClock {
    real_clock: Clock,
    /// `None` if the clock cannot be paused or advanced.
    adjustable: Option<Arc<AdjustableTime>>,
    /// Unused by an adjustable clock, which all nodes of its cluster share.
    agreement: Arc<ClockAgreement>,
    /// Identifies this clone.
    id: u64,
}

impl Clone for VirtualClock {
    fn clone(&self) -> Self {
        let id = self.adjustable.as_ref().map_or(0, |moved| moved.clones.fetch_add(1, Ordering::Relaxed) + 1);
        let agreement = Arc::clone(&self.agreement);
        Self { real_clock: self.real_clock.clone(), adjustable: self.adjustable.clone(), agreement, id }
    }
}

impl Drop for VirtualClock {
    fn drop(&mut self) {
        self.rest();
    }
}

impl From<Clock> for VirtualClock {
    /// Creates a clock that follows `real_clock` and cannot be paused or advanced.
    fn from(real_clock: Clock) -> Self {
        let agreement = Arc::new(ClockAgreement::new(&real_clock));
        Self { real_clock, adjustable: None, agreement, id: 0 }
    }
}

#[derive(Debug)]
struct AdjustableTime {
    state: Mutex<VirtualClockState>,
    clones: AtomicU64,
    /// Notified when a task becomes idle.
    task_idle: Notify,
    /// Held during a jump.
    jumping: tokio::sync::Mutex<()>,
}

#[derive(Debug)]
struct VirtualClockState {
    /// Wall-clock time at monotonic time 0.
    epoch_ms: TimestampMs,
    /// Offset from the real-time clock.
    ahead_ms: i64,
    /// Current time while the clock is paused.
    paused_at: Option<i64>,
    jump: Option<Jump>,
    /// See [`VirtualClockReading::skipped_ms`].
    skipped_ms: i64,
    /// See [`VirtualClock::keep_timestamps_until`].
    kept_until_ms: TimestampMs,
    /// Waiting tasks by number.
    sleepers: BTreeMap<u64, Sleeper>,
    last_number: u64,
    /// Clones that tasks sleep on: true while the task is busy.
    workers: BTreeMap<u64, bool>,
}

/// Consistent reading of the wall clock and the monotonic clock.
#[derive(Clone, Copy, Debug)]
pub struct VirtualClockReading {
    pub wall_ms: TimestampMs,
    pub monotonic_ms: MonotonicMs,
    /// Total length of the jumps that do not count toward session timeouts, including the whole of one in progress.
    pub skipped_ms: i64,
    /// Monotonic time at which such a jump ends, while it is in progress.
    pub skips_until_ms: Option<MonotonicMs>,
}

#[derive(Clone, Copy, Debug)]
struct Jump {
    from_ms: i64,
    to_ms: i64,
    keeps_sessions: bool,
}

#[derive(Debug)]
struct Sleeper {
    worker: u64,
    deadline_ms: i64,
    /// Next run of periodic work, which a jump may postpone.
    round_ms: i64,
    is_due: bool,
    woken: Arc<Notify>,
}

impl Jump {
    /// Time at which a sleeper is woken in a jump.
    fn due_ms(&self, sleeper: &Sleeper) -> i64 {
        let step_ms = ((self.to_ms - self.from_ms) / ROUNDS).max(1);
        let passed_ms = sleeper.round_ms.clamp(self.from_ms, self.to_ms.saturating_add(1)) - self.from_ms;
        let steps = (passed_ms + step_ms - 1) / step_ms;
        let round_ms = self.from_ms.saturating_add(steps.saturating_mul(step_ms));
        sleeper.deadline_ms.min(if sleeper.round_ms <= self.to_ms {
            round_ms.min(self.to_ms)
        } else {
            i64::MAX
        })
    }
}

impl VirtualClockState {
    fn elapsed_ms(&self, real_clock: &Clock) -> i64 {
        self.paused_at.unwrap_or_else(|| real_clock.monotonic_ms().get() + self.ahead_ms)
    }

    fn wake_all(&self) {
        self.sleepers.values().for_each(|sleeper| sleeper.woken.notify_one());
    }

    /// Advances to the next sleeper's deadline and wakes it. Returns false if the jump has no more sleepers.
    fn wake_next(&mut self, jump: Jump) -> bool {
        let due = self.sleepers.iter().filter(|(_, sleeper)| !sleeper.is_due);
        let next = due.map(|(number, sleeper)| (jump.due_ms(sleeper), *number)).min();
        let Some((due_ms, number)) = next.filter(|(due_ms, _)| *due_ms <= jump.to_ms) else { return false };
        self.paused_at = self.paused_at.max(Some(due_ms));
        if let Some(sleeper) = self.sleepers.get_mut(&number) {
            sleeper.is_due = true;
            self.workers.entry(sleeper.worker).and_modify(|is_busy| *is_busy = true);
            sleeper.woken.notify_one();
        }
        true
    }
}

impl VirtualClock {
    /// Returns a clock that can be paused and advanced.
    pub fn movable(real_clock: Clock) -> Self {
        let state = VirtualClockState {
            epoch_ms: real_clock.epoch_ms(),
            ahead_ms: 0,
            paused_at: None,
            jump: None,
            skipped_ms: 0,
            kept_until_ms: -1,
            sleepers: BTreeMap::new(),
            last_number: 0,
            workers: BTreeMap::new(),
        };
        let moved = AdjustableTime {
            state: Mutex::new(state),
            clones: AtomicU64::new(0),
            task_idle: Notify::new(),
            jumping: tokio::sync::Mutex::default(),
        };
        let agreement = Arc::new(ClockAgreement::new(&real_clock));
        Self { real_clock, adjustable: Some(Arc::new(moved)), agreement, id: 0 }
    }

    /// Returns a clone that is already marked busy, so that a jump cannot skip a task that has yet to start.
    pub fn worker(&self) -> Self {
        let worker = self.clone();
        if let Some(moved) = &self.adjustable {
            moved.state.lock().workers.insert(worker.id, true);
        }
        worker
    }

    /// The underlying real-time clock.
    pub fn real_clock(&self) -> &Clock {
        &self.real_clock
    }

    /// Wall clock: milliseconds since the Unix epoch. If the machine's clock is wrong, it is the time of most other nodes.
    /// Whatever destroys data uses [`Self::expiry_ms`] instead.
    pub fn now_ms(&self) -> TimestampMs {
        match &self.adjustable {
            None => self.agreement.now_ms(&self.real_clock),
            Some(moved) => {
                let state = moved.state.lock();
                state.elapsed_ms(&self.real_clock) + state.epoch_ms
            }
        }
    }

    /// Time up to which data may expire; `None` unless most nodes have confirmed the machine's clock.
    pub fn expiry_ms(&self) -> Option<TimestampMs> {
        if self.is_adjustable() { Some(self.now_ms()) } else { self.agreement.expiry_ms(&self.real_clock) }
    }

    /// Time for an expiry that cannot wait until this node's clock is agreed.
    pub fn urgent_expiry_ms(&self) -> TimestampMs {
        self.agreement.urgent_expiry_ms(&self.real_clock)
    }

    /// Takes the latest epoch among the other nodes' answers.
    pub fn set_latest_epoch(&self, epoch_ms: i64) {
        self.agreement.set_latest_epoch(epoch_ms);
    }

    pub fn standing(&self) -> ClockStanding {
        self.agreement.standing(&self.real_clock)
    }

    /// Takes the result of a comparison with the other nodes. Until the first call, the node counts as alone.
    pub fn set_comparison(&self, comparison: ClockComparison) {
        self.agreement.set_comparison(&self.real_clock, comparison);
    }

    /// Sets the time for which expiry ignores a jump forward.
    pub fn set_jump_delay(&self, delay_ms: i64) {
        self.agreement.set_jump_delay(delay_ms);
    }

    /// True if a test controls this clock.
    pub fn is_adjustable(&self) -> bool {
        self.adjustable.is_some()
    }

    /// Monotonic clock: milliseconds since an arbitrary origin. It jumps only when a test advances it.
    pub fn monotonic_ms(&self) -> MonotonicMs {
        match &self.adjustable {
            None => self.real_clock.monotonic_ms(),
            Some(moved) => MonotonicMs::new(moved.state.lock().elapsed_ms(&self.real_clock)),
        }
    }

    /// Milliseconds by which this clock is ahead of real time, which clients use.
    pub fn ahead_ms(&self) -> i64 {
        self.adjustable.as_ref().map_or(0, |moved| {
            let state = moved.state.lock();
            state.paused_at.map_or(state.ahead_ms, |at_ms| at_ms - self.real_clock.monotonic_ms().get())
        })
    }

    /// Reads both clocks atomically with respect to jumps.
    pub fn read(&self) -> VirtualClockReading {
        let Some(moved) = &self.adjustable else {
            return VirtualClockReading {
                wall_ms: self.now_ms(),
                monotonic_ms: self.real_clock.monotonic_ms(),
                skipped_ms: 0,
                skips_until_ms: None,
            };
        };

        let state = moved.state.lock();
        let elapsed_ms = state.elapsed_ms(&self.real_clock);
        VirtualClockReading {
            wall_ms: elapsed_ms + state.epoch_ms,
            monotonic_ms: MonotonicMs::new(elapsed_ms),
            skipped_ms: state.skipped_ms,
            skips_until_ms: state
                .jump
                .filter(|jump| jump.keeps_sessions)
                .map(|jump| MonotonicMs::new(jump.to_ms)),
        }
    }

    /// Marks timestamps up to this one as predating a jump, so that they are not shifted even if they are close to real
    /// time.
    pub fn keep_timestamps_until(&self, timestamp: TimestampMs) {
        if let Some(moved) = &self.adjustable {
            let mut state = moved.state.lock();
            state.kept_until_ms = state.kept_until_ms.max(timestamp);
        }
    }

    /// Largest value of [`Self::keep_timestamps_until`], or -1.
    pub fn kept_until_ms(&self) -> TimestampMs {
        self.adjustable.as_ref().map_or(-1, |moved| moved.state.lock().kept_until_ms)
    }

    /// Waits until the monotonic clock reaches `deadline_ms`. Cancel safe.
    pub fn sleep_until(&self, deadline_ms: MonotonicMs) -> impl Future<Output = ()> + Send + use<> {
        self.sleep_until_next(deadline_ms, MonotonicMs::MAX)
    }

    /// Waits for a duration that begins with the call, not with the first poll. Cancel safe.
    pub fn sleep_for(&self, duration_ms: i64) -> impl Future<Output = ()> + Send + use<> {
        self.sleep_until(self.monotonic_ms() + duration_ms)
    }

    /// Waits for the next run of periodic work that can catch up later, so that a jump may skip runs. Cancel safe.
    pub fn sleep_until_round(&self, deadline_ms: MonotonicMs) -> impl Future<Output = ()> + Send + use<> {
        self.sleep_until_next(MonotonicMs::MAX, deadline_ms)
    }

    /// Waits for a deadline like [`Self::sleep_until`] or a periodic run like [`Self::sleep_until_round`], whichever is
    /// first.
    pub fn sleep_until_next(
        &self,
        deadline_ms: MonotonicMs,
        round_ms: MonotonicMs,
    ) -> impl Future<Output = ()> + Send + use<> {
        // Register eagerly: `select!` never polls the future of a disabled branch.
        let sleeping = self
            .adjustable
            .as_ref()
            .map(|moved| SleepRegistration::begin(moved, self.id, deadline_ms.get(), round_ms.get()));
        let real_clock = self.real_clock.clone();
        async move {
            let Some(sleeping) = sleeping else {
                return real_clock.sleep_until(deadline_ms.min(round_ms)).await;
            };
            while let Some(until_ms) = sleeping.wakes_at(&real_clock) {
                tokio::select! {
                    () = real_clock.sleep_until(until_ms) => {}
                    () = sleeping.woken.notified() => {}
                }
            }
        }
    }

    /// Marks this clone's task as idle with no deadline, as dropping the clone does.
    pub fn rest(&self) {
        if let Some(moved) = &self.adjustable
            && moved.state.lock().workers.remove(&self.id) == Some(true)
        {
            moved.task_idle.notify_one();
        }
    }

    /// Pauses the clock, or resumes it from the paused time.
    pub fn set_running(&self, is_running: bool) {
        let Some(moved) = &self.adjustable else { return };
        let mut state = moved.state.lock();
        let now_ms = state.elapsed_ms(&self.real_clock);
        state.paused_at = (!is_running).then_some(now_ms);
        state.ahead_ms = now_ms - self.real_clock.monotonic_ms().get();
        state.wake_all();
    }

    /// Pauses the clock at a wall-clock time, which may be in the past. Nothing may be using the clock.
    pub fn stop_at(&self, at_ms: TimestampMs) {
        if let Some(moved) = &self.adjustable {
            let mut state = moved.state.lock();
            state.paused_at = Some(at_ms.saturating_sub(state.epoch_ms));
        }
    }

    /// Sets the offset from real time, which may move the clock back, and resumes it. Nothing may be using the clock.
    pub fn set_ahead(&self, ahead_ms: i64) {
        if let Some(moved) = &self.adjustable {
            let mut state = moved.state.lock();
            state.paused_at = None;
            state.ahead_ms = ahead_ms;
        }
    }

    /// True unless the clock is paused.
    pub fn runs(&self) -> bool {
        self.adjustable.as_ref().is_none_or(|moved| moved.state.lock().paused_at.is_none())
    }

    /// Advances the clock. Returns once all work that became due has finished.
    pub async fn forward(&self, by_ms: i64, keeps_sessions: bool) {
        if let Err(reason) = self.jump(by_ms, keeps_sessions, || async { Ok(()) }).await {
            tracing::warn!(reason, "clock advance is incomplete");
        }
    }

    /// Like [`Self::forward`], but awaits `settle` after each deadline, for work in tasks that never sleep on this
    /// clock.
    ///
    /// # Errors
    /// If some work did not finish. The clock still advances to the new time.
    pub async fn jump<F: Future<Output = Result<(), String>>>(
        &self,
        by_ms: i64,
        keeps_sessions: bool,
        settle: impl Fn() -> F,
    ) -> Result<(), String> {
        let Some(moved) = &self.adjustable else { return Ok(()) };
        let _jumping = moved.jumping.lock().await;
        self.rest();

        let (runs, jump) = {
            let mut state = moved.state.lock();
            let from_ms = state.elapsed_ms(&self.real_clock);
            let jump = Jump { from_ms, to_ms: from_ms.saturating_add(by_ms.max(0)), keeps_sessions };
            let runs = state.paused_at.replace(from_ms).is_none();
            state.jump = Some(jump);
            if keeps_sessions {
                state.skipped_ms = state.skipped_ms.saturating_add(jump.to_ms - from_ms);
            }
            (runs, jump)
        };

        // Ends the jump even if this future is dropped.
        let _end = EndOfJump { clock: self, jump, was_running: runs };

        loop {
            moved.when_idle(|_| ()).await?;
            settle().await?;
            if !moved.when_idle(|state| state.wake_next(jump)).await? {
                return Ok(());
            }
        }
    }
}

impl AdjustableTime {
    /// Runs `step` once all tasks are idle.
    async fn when_idle<T>(&self, step: impl FnOnce(&mut VirtualClockState) -> T) -> Result<T, String> {
        let idle = async {
            loop {
                {
                    let mut state = self.state.lock();
                    if !state.workers.values().any(|is_busy| *is_busy) {
                        return step(&mut state);
                    }
                }
                self.task_idle.notified().await;
            }
        };
        tokio::time::timeout(WORK_MAX, idle).await.map_err(|_| {
            self.state.lock().workers.retain(|_, is_busy| !*is_busy);
            format!("due tasks did not finish within {} s", WORK_MAX.as_secs())
        })
    }
}

struct EndOfJump<'a> {
    clock: &'a VirtualClock,
    jump: Jump,
    was_running: bool,
}

impl Drop for EndOfJump<'_> {
    fn drop(&mut self) {
        if let Some(moved) = &self.clock.adjustable {
            let mut state = moved.state.lock();
            state.paused_at = Some(self.jump.to_ms);
            state.jump = None;
        }
        self.clock.set_running(self.was_running);
    }
}

/// Registration of a sleeping task, removed on drop.
struct SleepRegistration {
    moved: Arc<AdjustableTime>,
    number: u64,
    woken: Arc<Notify>,
}

impl SleepRegistration {
    fn begin(moved: &Arc<AdjustableTime>, worker: u64, deadline_ms: i64, round_ms: i64) -> Self {
        let woken = Arc::new(Notify::new());
        let mut state = moved.state.lock();
        state.last_number += 1;
        let number = state.last_number;
        let sleeper = Sleeper { worker, deadline_ms, round_ms, is_due: false, woken: Arc::clone(&woken) };
        state.sleepers.insert(number, sleeper);
        state.workers.insert(worker, false);
        moved.task_idle.notify_one();
        Self { moved: Arc::clone(moved), number, woken }
    }

    /// Time on the real-time clock at which this clock may reach the deadline; `None` if the task is due.
    fn wakes_at(&self, real_clock: &Clock) -> Option<MonotonicMs> {
        let state = self.moved.state.lock();
        let sleeper = state.sleepers.get(&self.number)?;
        let left_ms = sleeper.deadline_ms.min(sleeper.round_ms).saturating_sub(state.elapsed_ms(real_clock));
        if sleeper.is_due || (state.jump.is_none() && left_ms <= 0) {
            return None;
        }
        // A paused or jumping clock wakes the task explicitly.
        Some(if state.paused_at.is_some() { MonotonicMs::MAX } else { real_clock.monotonic_ms() + left_ms })
    }
}

impl Drop for SleepRegistration {
    fn drop(&mut self) {
        let mut state = self.moved.state.lock();
        if let Some(sleeper) = state.sleepers.remove(&self.number) {
            state.workers.entry(sleeper.worker).and_modify(|is_busy| *is_busy = true);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_MS: i64 = 3_600_000;

    /// Spawns a task that records the time every `every_ms`.
    fn noting(
        clock: &VirtualClock,
        name: &'static str,
        every_ms: i64,
        notes: &Arc<Mutex<Vec<(&'static str, i64)>>>,
    ) {
        let (clock, notes) = (clock.clone(), Arc::clone(notes));
        tokio::spawn(async move {
            loop {
                clock.sleep_for(every_ms).await;
                // The jump must wait for work that yields.
                tokio::task::yield_now().await;
                notes.lock().push((name, clock.monotonic_ms().get() / HOUR_MS));
            }
        });
    }

    #[tokio::test]
    async fn a_jump_goes_from_deadline_to_deadline() {
        let clock = VirtualClock::movable(Clock::virtual_at(0));
        let notes = Arc::default();
        noting(&clock, "a", 2 * HOUR_MS, &notes);
        noting(&clock, "b", 3 * HOUR_MS, &notes);
        tokio::task::yield_now().await;
        clock.forward(6 * HOUR_MS, false).await;
        assert_eq!(*notes.lock(), [("a", 2), ("b", 3), ("a", 4), ("b", 6), ("a", 6)]);
        assert_eq!(
            (clock.now_ms(), clock.ahead_ms(), clock.real_clock().now_ms()),
            (6 * HOUR_MS, 6 * HOUR_MS, 0)
        );
    }

    #[tokio::test]
    async fn a_jump_waits_for_a_task_between_two_sleeps() {
        let clock = VirtualClock::movable(Clock::virtual_at(0));
        let (own, woken_at) = (clock.worker(), Arc::new(Mutex::new(Vec::new())));
        let noted = Arc::clone(&woken_at);
        tokio::spawn(async move {
            // Cancel the first sleep, as an incoming request would.
            drop(own.sleep_until(MonotonicMs::new(HOUR_MS)));
            tokio::task::yield_now().await;
            for hours in 1..=2 {
                let sleep = own.sleep_until(MonotonicMs::new(hours * HOUR_MS));
                tokio::task::yield_now().await;
                sleep.await;
                noted.lock().push(own.monotonic_ms().get() / HOUR_MS);
            }
        });
        clock.forward(3 * HOUR_MS, false).await;
        assert_eq!(*woken_at.lock(), [1, 2]);
    }

    #[test]
    fn a_round_just_before_the_end_is_part_of_the_jump() {
        let jump = Jump { from_ms: 0, to_ms: 1_005, keeps_sessions: false };
        let due_ms = |round_ms| {
            jump.due_ms(&Sleeper {
                worker: 0,
                deadline_ms: i64::MAX,
                round_ms,
                is_due: false,
                woken: Arc::default(),
            })
        };
        assert_eq!([991, 1_003, 1_006].map(due_ms), [1_000, 1_005, i64::MAX]);
    }

    #[tokio::test]
    async fn a_clock_stands_still_and_goes_on() {
        let pace = Clock::virtual_at(1_000);
        let clock = VirtualClock::movable(pace.clone());
        clock.set_running(false);
        pace.advance(500);
        assert_eq!((clock.now_ms(), clock.runs()), (1_000, false));
        let sleeper = tokio::spawn(clock.sleep_until(MonotonicMs::new(1_100)));
        tokio::task::yield_now().await;
        clock.set_running(true);
        pace.advance(99);
        tokio::task::yield_now().await;
        assert!(!sleeper.is_finished());
        pace.advance(1);
        sleeper.await.expect("the sleeper ends");
        assert_eq!((clock.now_ms(), clock.ahead_ms()), (1_100, -500));
    }

    #[tokio::test]
    async fn periodic_work_is_done_a_hundred_times_in_a_jump() {
        let clock = VirtualClock::movable(Clock::virtual_at(0));
        let count = Arc::new(Mutex::new(0));
        let (own, counted) = (clock.clone(), Arc::clone(&count));
        tokio::spawn(async move {
            loop {
                own.sleep_until_round(own.monotonic_ms() + 1).await;
                *counted.lock() += 1;
            }
        });
        tokio::task::yield_now().await;
        clock.forward(1_000 * HOUR_MS, false).await;
        assert_eq!(*count.lock(), 100);
    }
}
