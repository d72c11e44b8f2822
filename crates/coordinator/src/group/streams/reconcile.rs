//! Next assignment of a member on the way to its target (`CurrentAssignmentBuilder`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::group::{StreamsGroup, active_tasks};
use super::member::{MemberState, StreamsMember};
use super::streams_record::{Body, CurrentAssignment};
use super::tasks::{AssignedTasks, TaskIds, Tasks, each};
use super::update::StreamsUpdate;
use crate::group::epoch_group::update::refused;
use klamm_base::error::{ApiError, ErrorCode};

/// Input for the next assignment.
struct Reconciliation<'a> {
    /// Tells which processes have a task.
    group: &'a StreamsGroup,
    member: &'a StreamsMember,
    target: &'a Tasks,
    target_epoch: i32,
    /// Tasks that the member reports as owned; `None` if it reports none.
    owned: Option<&'a Tasks>,
}

/// The member's state is unknown to this broker. The member must give up its tasks and rejoin.
struct Fenced;

impl StreamsUpdate<'_> {
    /// Moves a member towards its target assignment. `before` is the group before a heartbeat that may have moved the
    /// member to another process: the tasks that it had still count for the old one.
    pub(super) fn reconcile(
        &mut self,
        member_id: &Arc<str>,
        owned: Option<&Tasks>,
        before: Option<&StreamsGroup>,
    ) -> Result<Arc<StreamsMember>, ApiError> {
        let unknown = || ApiError::new(ErrorCode::UnknownMemberId);
        let member = self.group.members.get(member_id).cloned().ok_or_else(unknown)?;
        if member.is_reconciled_to(self.group.target.epoch) {
            return Ok(member);
        }
        let target = self.group.target.of(member_id);
        let (group, target_epoch) = (before.unwrap_or(&self.group), self.group.target.epoch);
        let next = Reconciliation { group, member: &member, target: &target, target_epoch, owned }.next();
        let Ok(next) = next else {
            let text = "Unknown member state. The member must give up its tasks and rejoin.";
            return refused(ErrorCode::FencedMemberEpoch, text);
        };
        if next == member.current {
            return Ok(member);
        }
        let has_to_revoke = next.state == MemberState::UnrevokedTasks;
        self.record(Body::Current { member_id: member_id.clone(), value: Some(next) });
        let timer = self.revocation_timer(member_id);
        if has_to_revoke {
            self.arm(timer, member.metadata.rebalance_timeout_ms);
        } else {
            self.cancel(timer);
        }
        self.group.members.get(member_id).cloned().ok_or_else(unknown)
    }
}

impl Reconciliation<'_> {
    /// Returns the member's next assignment, which may be the current one.
    fn next(&self) -> Result<CurrentAssignment, Fenced> {
        let current = &self.member.current;
        match current.state {
            MemberState::Stable if current.epoch == self.target_epoch => Ok(current.clone()),
            MemberState::UnrevokedTasks if self.still_owns(&current.revoking) => Ok(current.clone()),
            MemberState::UnrevokedTasks => Ok(self.advance(current.epoch.saturating_add(1))),
            MemberState::Stable | MemberState::UnreleasedTasks => Ok(self.advance(current.epoch)),
            MemberState::Unknown if self.owned.is_some_and(Tasks::is_empty) => {
                Ok(self.advance(self.target_epoch))
            }
            MemberState::Unknown => Err(Fenced),
        }
    }

    /// Returns true if the member reports one of these tasks as owned, or reports nothing.
    fn still_owns(&self, tasks: &AssignedTasks) -> bool {
        self.owned.is_none_or(|owned| owned.contains_any(tasks))
    }

    fn at(
        &self,
        epoch: i32,
        state: MemberState,
        assigned: AssignedTasks,
        revoking: AssignedTasks,
    ) -> CurrentAssignment {
        CurrentAssignment {
            epoch,
            previous_epoch: self.member.current.epoch,
            state,
            assigned: Arc::new(assigned),
            revoking: Arc::new(revoking),
        }
    }

    /// Moves to the epoch of the target assignment, unless tasks have to be revoked first: then to `epoch`. A task whose
    /// role changes within the member stays where its state is.
    fn advance(&self, epoch: i32) -> CurrentAssignment {
        let (mine, target) = (&*self.member.current.assigned, self.target);
        let target_epoch = self.target_epoch;
        let (mut kept, mut revoking) = (AssignedTasks::default(), AssignedTasks::default());
        for (id, tasks) in &mine.active {
            let target = target.active.get(id);
            let stays = |task: &i32| target.is_some_and(|target| target.contains(task));
            let (stay, go): (BTreeMap<i32, i32>, BTreeMap<i32, i32>) =
                tasks.iter().map(|(task, epoch)| (*task, *epoch)).partition(|(task, _)| stays(task));
            insert_some(&mut kept.active, id, stay, BTreeMap::is_empty);
            insert_some(&mut revoking.active, id, go, BTreeMap::is_empty);
        }
        split(&mine.standby, &target.standby, &mut kept.standby, &mut revoking.standby);
        split(&mine.warmup, &target.warmup, &mut kept.warmup, &mut revoking.warmup);

        let mut gained = AssignedTasks::default();
        let mut waits = false;
        for task in each(&target.active).filter(|(id, task)| kept.assigned_in(id, *task).is_none()) {
            if self.is_active_taken(&task) {
                waits = true;
            } else {
                gained.active.entry(task.0).or_default().insert(task.1, target_epoch);
            }
        }
        for task in each(&target.standby).filter(|task| !has(&kept.standby, task)) {
            if self.is_standby_taken(&task) { waits = true } else { add(&mut gained.standby, task) }
        }
        for task in each(&target.warmup).filter(|task| !has(&kept.warmup, task)) {
            if self.is_warmup_taken(&task) { waits = true } else { add(&mut gained.warmup, task) }
        }

        for task in active_tasks(mine) {
            if remove(&mut gained.standby, &task) {
                add(&mut kept.standby, task);
            }
        }
        for task in each(&mine.standby).filter(|task| remove(&mut gained.warmup, task)) {
            remove(&mut revoking.standby, &task);
            add(&mut kept.warmup, task);
        }
        for task in each(&mine.warmup).filter(|task| remove(&mut gained.standby, task)) {
            remove(&mut revoking.warmup, &task);
            add(&mut kept.standby, task);
        }
        for task in each(&target.active) {
            remove(&mut revoking.standby, &task);
            remove(&mut revoking.warmup, &task);
        }
        let has_to_revoke = !revoking.is_empty() && self.still_owns(&revoking);
        // A copy that becomes the active task stays one until then.
        let is_promoted_now =
            |(id, task): &(Arc<str>, i32)| !has_to_revoke && gained.assigned_in(id, *task).is_some();
        for task in each(&target.active).filter(|task| !is_promoted_now(task)) {
            if has(&mine.standby, &task) {
                add(&mut kept.standby, task.clone());
            }
            if has(&mine.warmup, &task) {
                add(&mut kept.warmup, task);
            }
        }
        if has_to_revoke {
            return self.at(epoch, MemberState::UnrevokedTasks, kept, revoking);
        }
        let state = if waits { MemberState::UnreleasedTasks } else { MemberState::Stable };
        kept.merge(gained);
        self.at(target_epoch, state, kept, AssignedTasks::default())
    }

    /// True if the active task runs anywhere, or another member of the process has a copy of it.
    fn is_active_taken(&self, task: &(Arc<str>, i32)) -> bool {
        self.group.is_active_anywhere(task) || self.has_other_standby(task) || self.has_other_warmup(task)
    }

    /// True if a member of the process has the task as a standby, or another one has it in another role.
    fn is_standby_taken(&self, task: &(Arc<str>, i32)) -> bool {
        let is_mine = self.member.current.assigned.assigned_in(&task.0, task.1).is_some();
        (self.group.is_active_in(task, self.process_id()) && !is_mine)
            || self.group.is_standby_in(task, self.process_id())
            || self.has_other_warmup(task)
    }

    /// True if a member of the process has the task as a warmup or active one, or another one as a standby.
    fn is_warmup_taken(&self, task: &(Arc<str>, i32)) -> bool {
        self.group.is_active_in(task, self.process_id())
            || self.has_other_standby(task)
            || self.group.is_warmup_in(task, self.process_id())
    }

    fn has_other_standby(&self, task: &(Arc<str>, i32)) -> bool {
        self.group.is_standby_in(task, self.process_id()) && !has(&self.member.current.assigned.standby, task)
    }

    fn has_other_warmup(&self, task: &(Arc<str>, i32)) -> bool {
        self.group.is_warmup_in(task, self.process_id()) && !has(&self.member.current.assigned.warmup, task)
    }

    fn process_id(&self) -> &str {
        &self.member.metadata.process_id
    }
}

fn has(tasks: &TaskIds, (id, task): &(Arc<str>, i32)) -> bool {
    tasks.get(id).is_some_and(|tasks| tasks.contains(task))
}

fn add(tasks: &mut TaskIds, (id, task): (Arc<str>, i32)) {
    tasks.entry(id).or_default().insert(task);
}

/// Removes a task. Returns false if it is not there.
fn remove(tasks: &mut TaskIds, (id, task): &(Arc<str>, i32)) -> bool {
    let Some(of_subtopology) = tasks.get_mut(id) else { return false };
    let is_removed = of_subtopology.remove(task);
    if of_subtopology.is_empty() {
        tasks.remove(id);
    }
    is_removed
}

fn insert_some<T>(all: &mut BTreeMap<Arc<str>, T>, id: &Arc<str>, tasks: T, is_empty: impl Fn(&T) -> bool) {
    if !is_empty(&tasks) {
        all.insert(id.clone(), tasks);
    }
}

/// Splits the tasks into those that are in the target, too, and those to revoke.
fn split(current: &TaskIds, target: &TaskIds, kept: &mut TaskIds, revoking: &mut TaskIds) {
    for (id, tasks) in current {
        let wanted = target.get(id);
        let (stay, go): (BTreeSet<i32>, BTreeSet<i32>) =
            tasks.iter().partition(|task| wanted.is_some_and(|wanted| wanted.contains(task)));
        insert_some(kept, id, stay, BTreeSet::is_empty);
        insert_some(revoking, id, go, BTreeSet::is_empty);
    }
}
