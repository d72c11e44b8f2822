//! Sticky assignor (`StickyTaskAssignor`): balances the number of tasks. A task goes to its previous owner, else to a
//! member with a copy of its state, else to the least loaded process. Standby tasks are assigned likewise, but never to
//! a process that already has the task.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tracing::warn;

use super::java::{BUCKETS, PriorityQueue, computed_order, hash, java_hash_map_order};
use super::tasks::{ChangelogOffsets, TaskIds, TasksByRole, each_task};

/// Subtopology id and task number.
type TaskId = (Arc<str>, i32);

/// Member as input of the assignor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamsMemberSpec {
    pub process_id: Arc<str>,
    /// Tasks that the member has now.
    pub current: TasksByRole,
    /// Restored offsets of the state that the member has, if it has reported them.
    pub offsets: Option<ChangelogOffsets>,
}

/// Subtopology as input of the assignor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SubtopologySpec {
    pub id: Arc<str>,
    pub tasks: i32,
    /// True if its tasks have state that can be replicated.
    pub is_stateful: bool,
}

/// Computes the assignment of all members. `standby_replicas` is the number of standby tasks per stateful task.
pub fn assign(
    members: &BTreeMap<Arc<str>, StreamsMemberSpec>,
    subtopologies: &[SubtopologySpec],
    standby_replicas: usize,
) -> BTreeMap<Arc<str>, TasksByRole> {
    if members.is_empty() {
        return BTreeMap::new();
    }

    let mut assignment = StickyTaskAssignment::new(members, subtopologies, standby_replicas);
    assignment.assign_active(tasks_of(subtopologies.iter()));
    if standby_replicas > 0 {
        let stateful = subtopologies.iter().filter(|subtopology| subtopology.is_stateful);
        assignment.assign_standby(tasks_of(stateful), standby_replicas);
    }
    assignment.members.into_iter().map(|member| (member.id, member.tasks)).collect()
}

fn tasks_of<'a>(subtopologies: impl Iterator<Item = &'a SubtopologySpec>) -> Vec<TaskId> {
    subtopologies
        .flat_map(|subtopology| (0..subtopology.tasks).map(|task| (subtopology.id.clone(), task)))
        .collect()
}

/// Member with its new tasks.
struct StickyMember {
    id: Arc<str>,
    process: usize,
    tasks: TasksByRole,
    count: usize,
}

#[derive(Clone, Copy)]
struct MemberLoad {
    member: usize,
    task_count: usize,
}

/// Members of a process (`ProcessState`).
struct StickyProcess {
    id: Arc<str>,
    members: Vec<usize>,
    tasks: BTreeSet<TaskId>,
    count: usize,
    /// Members by load; reset when a member is chosen in another way.
    by_load: Option<PriorityQueue<MemberLoad>>,
}

impl StickyProcess {
    /// Returns the number of tasks per member.
    #[expect(clippy::cast_precision_loss, reason = "few tasks")]
    fn load(&self) -> f64 {
        self.count as f64 / self.members.len() as f64
    }
}

/// Member with state of a task.
struct TaskStateCopy {
    member: usize,
    /// True if it has the task as a standby.
    is_standby: bool,
    offset: i64,
}

/// Orders the members with state of a task: standbys first, and the most complete one of each kind.
fn ranked(mut copies: Vec<TaskStateCopy>) -> Vec<usize> {
    copies.sort_by_key(|copy| (!copy.is_standby, std::cmp::Reverse(copy.offset)));
    copies.into_iter().map(|copy| copy.member).collect()
}

/// Number of remaining tasks, and of members that can take more.
struct TaskQuota {
    tasks: usize,
    members: usize,
    per_member: usize,
}

impl TaskQuota {
    fn new(tasks: usize, members: usize) -> Self {
        Self { tasks, members, per_member: if members == 0 { 0 } else { tasks.div_ceil(members) } }
    }

    /// Counts a member that has `count` tasks now. If that is its full quota, the other members share the rest.
    fn reached(&mut self, count: usize) {
        if count == self.per_member {
            *self = Self::new(self.tasks.saturating_sub(count), self.members.saturating_sub(1));
        }
    }
}

/// State of the assignment. Members and processes are identified by their list index.
struct StickyTaskAssignment {
    members: Vec<StickyMember>,
    processes: Vec<StickyProcess>,
    previous_active: BTreeMap<TaskId, usize>,
    /// Members with state of a task, the best one first.
    previous_standby: BTreeMap<TaskId, Vec<usize>>,
    active: TaskQuota,
    total: TaskQuota,
}

impl StickyTaskAssignment {
    fn new(
        specs: &BTreeMap<Arc<str>, StreamsMemberSpec>,
        subtopologies: &[SubtopologySpec],
        standby_replicas: usize,
    ) -> Self {
        let count = |subtopology: &SubtopologySpec| usize::try_from(subtopology.tasks).unwrap_or(0);
        let active: usize = subtopologies.iter().map(count).sum();
        let stateful = subtopologies.iter().filter(|subtopology| subtopology.is_stateful);
        let standbys = stateful.map(count).sum::<usize>() * standby_replicas;
        let ordered = java_hash_map_order(specs.iter().collect(), BUCKETS, |(id, _)| hash(id));

        let mut assignment = Self {
            members: Vec::new(),
            processes: Vec::new(),
            previous_active: BTreeMap::new(),
            previous_standby: BTreeMap::new(),
            active: TaskQuota::new(active, specs.len()),
            total: TaskQuota::new(active + standbys, specs.len()),
        };

        for process_id in process_ids(&ordered, specs.len()) {
            assignment.processes.push(StickyProcess {
                id: process_id,
                members: Vec::new(),
                tasks: BTreeSet::new(),
                count: 0,
                by_load: None,
            });
        }

        let mut copies = BTreeMap::new();
        for (id, spec) in ordered {
            assignment.add_member(id, spec, &mut copies);
        }
        assignment.previous_standby =
            copies.into_iter().map(|(task, copies)| (task, ranked(copies))).collect();

        for process in &mut assignment.processes {
            let members = std::mem::take(&mut process.members);
            process.members =
                java_hash_map_order(members, BUCKETS, |member| hash(&assignment.members[*member].id));
        }
        assignment
    }

    /// Adds a member to its process, and records the tasks that it runs or has state of.
    fn add_member(
        &mut self,
        id: &Arc<str>,
        spec: &StreamsMemberSpec,
        copies: &mut BTreeMap<TaskId, Vec<TaskStateCopy>>,
    ) {
        let index = self.members.len();
        let process =
            self.processes.iter().position(|process| process.id == spec.process_id).unwrap_or_default();
        self.processes[process].members.push(index);
        self.members.push(StickyMember { id: id.clone(), process, tasks: TasksByRole::default(), count: 0 });

        self.previous_active.extend(each_task(&spec.current.active).map(|task| (task, index)));
        let standby: BTreeSet<TaskId> = each_task(&spec.current.standby).collect();
        for (task, offset) in spec.offsets.iter().flatten().filter(|(task, _)| !standby.contains(task)) {
            copies.entry(task.clone()).or_default().push(TaskStateCopy {
                member: index,
                is_standby: false,
                offset: *offset,
            });
        }

        for task in standby {
            let offset = spec.offsets.as_ref().and_then(|offsets| offsets.get(&task)).copied().unwrap_or(0);
            copies.entry(task).or_default().push(TaskStateCopy { member: index, is_standby: true, offset });
        }
    }

    /// Assigns a task to a member. Returns the member's number of tasks.
    fn add_task(&mut self, member: usize, task: &TaskId, is_active: bool) -> usize {
        let member = &mut self.members[member];
        let tasks: &mut TaskIds =
            if is_active { &mut member.tasks.active } else { &mut member.tasks.standby };
        tasks.entry(task.0.clone()).or_default().insert(task.1);
        member.count += 1;

        let process = &mut self.processes[member.process];
        process.tasks.insert(task.clone());
        process.count += 1;
        if is_active {
            self.active.reached(member.count);
        }
        self.total.reached(member.count);
        member.count
    }

    /// Assigns a task to a member that was chosen directly.
    fn assign_to(&mut self, member: usize, task: &TaskId, is_active: bool) {
        self.add_task(member, task, is_active);
        self.processes[self.members[member].process].by_load = None;
    }

    /// Assigns a task to the least loaded member of a process.
    fn assign_to_least_loaded(&mut self, process: usize, task: &TaskId, is_active: bool) {
        if let [member] = self.processes[process].members[..] {
            self.add_task(member, task, is_active);
            return;
        }

        let has_fewer_tasks = |left: MemberLoad, right: MemberLoad| left.task_count < right.task_count;
        let mut by_load = self.processes[process].by_load.take().unwrap_or_else(|| {
            let members = self.processes[process].members.iter();
            let loads = members.map(|&member| MemberLoad { member, task_count: self.members[member].count });
            PriorityQueue::of(loads, has_fewer_tasks)
        });

        if let Some(MemberLoad { member, .. }) = by_load.poll(has_fewer_tasks) {
            let task_count = self.add_task(member, task, is_active);
            by_load.add(MemberLoad { member, task_count }, has_fewer_tasks);
        }
        self.processes[process].by_load = Some(by_load);
    }

    fn is_less_loaded(&self, left: usize, right: usize) -> bool {
        self.processes[left].load() < self.processes[right].load()
    }

    fn processes_by_load(&self) -> PriorityQueue<usize> {
        PriorityQueue::of(0..self.processes.len(), |left, right| self.is_less_loaded(left, right))
    }

    /// Assigns each active task to its previous owner, else to a member with its state, else to the least loaded process.
    fn assign_active(&mut self, mut tasks: Vec<TaskId>) {
        // By task number, then by subtopology.
        tasks.sort_by(|(id, task), (other_id, other_task)| (task, id).cmp(&(other_task, other_id)));
        let mut not_kept = Vec::new();
        for task in tasks {
            let previous_owner = self.previous_active.get(&task).copied();
            if !self.try_assign_active(previous_owner, &task) {
                not_kept.push(task);
            }
        }

        let mut unassigned = Vec::new();
        for task in not_kept {
            let copy_owner = self.least_loaded_copy(&task, false);
            if !self.try_assign_active(copy_owner, &task) {
                unassigned.push(task);
            }
        }

        unassigned.sort();
        let mut by_load = self.processes_by_load();
        for task in unassigned {
            let Some(process) = by_load.poll(|left, right| self.is_less_loaded(left, right)) else { return };
            self.assign_to_least_loaded(process, &task, true);
            by_load.add(process, |left, right| self.is_less_loaded(left, right));
        }
    }

    /// Assigns an active task to this member if there is one and it is below its quota. Returns true if it did.
    fn try_assign_active(&mut self, member: Option<usize>, task: &TaskId) -> bool {
        let Some(member) = member else { return false };
        if self.members[member].count >= self.active.per_member {
            return false;
        }
        self.assign_to(member, task, true);
        true
    }

    fn process_of(&self, member: usize) -> &StickyProcess {
        &self.processes[self.members[member].process]
    }

    /// Returns the least loaded member that had a copy of the task's state. With `needs_new_process`, its process must
    /// not have the task yet.
    fn least_loaded_copy(&self, task: &TaskId, needs_new_process: bool) -> Option<usize> {
        let mut best: Option<usize> = None;
        for &member in self.previous_standby.get(task)? {
            if needs_new_process && self.process_of(member).tasks.contains(task) {
                continue;
            }

            let is_better = best.is_none_or(|best| {
                self.process_of(member).load() < self.process_of(best).load()
                    && self.members[member].count < self.members[best].count
            });
            if is_better {
                best = Some(member);
            }
        }
        best
    }

    /// Assigns the standby replicas of each task to members with its state, and the rest to the least loaded processes.
    fn assign_standby(&mut self, mut tasks: Vec<TaskId>, replicas: usize) {
        // By task number, then by subtopology, both descending.
        tasks.sort_by(|(id, task), (other_id, other_task)| (other_task, other_id).cmp(&(task, id)));
        let mut incomplete: Vec<(TaskId, usize)> = Vec::new();
        for task in tasks {
            let mut missing = replicas;
            while missing > 0 && self.keep_standby(&task) {
                missing -= 1;
            }
            if missing > 0 {
                incomplete.push((task, missing));
            }
        }

        incomplete.sort_by(|(left, _), (right, _)| right.cmp(left));
        let mut by_load = self.processes_by_load();
        for (task, mut missing) in incomplete {
            while missing > 0 && self.add_standby(&mut by_load, &task) {
                missing -= 1;
            }
            if missing > 0 {
                let (subtopology, task) = task;
                warn!(%subtopology, task, missing, "too few processes for standby replicas");
            }
        }
    }

    fn is_below_total_quota(&self, member: usize) -> bool {
        self.members[member].count < self.total.per_member
    }

    /// Assigns a standby task to a previous owner of the task or its state. Returns false if none can take it.
    fn keep_standby(&mut self, task: &TaskId) -> bool {
        if let Some(&member) = self.previous_active.get(task)
            && !self.process_of(member).tasks.contains(task)
            && self.is_below_total_quota(member)
        {
            self.assign_to(member, task, false);
            return true;
        }
        if let Some(member) = self.least_loaded_copy(task, true)
            && self.is_below_total_quota(member)
        {
            self.assign_to(member, task, false);
            return true;
        }
        false
    }

    /// Assigns a standby task to the least loaded process without the task. Returns false if there is none.
    fn add_standby(&mut self, by_load: &mut PriorityQueue<usize>, task: &TaskId) -> bool {
        let mut polled = Vec::new();
        let mut is_assigned = false;
        while let Some(process) = by_load.poll(|left, right| self.is_less_loaded(left, right)) {
            polled.push(process);
            if !self.processes[process].tasks.contains(task) {
                self.assign_to_least_loaded(process, task, false);
                is_assigned = true;
                break;
            }
        }

        for process in polled.into_iter().rev() {
            by_load.add(process, |left, right| self.is_less_loaded(left, right));
        }
        is_assigned
    }
}

/// Returns the ids of the members' processes, in the order in which Kafka's map of them iterates.
fn process_ids(members: &[(&Arc<str>, &StreamsMemberSpec)], count: usize) -> Vec<Arc<str>> {
    let mut seen = BTreeSet::new();
    let mut ids = Vec::new();
    for (_, spec) in members {
        if seen.insert(&spec.process_id) {
            ids.push(spec.process_id.clone());
        }
    }
    computed_order(ids, count, |id| hash(id))
}
