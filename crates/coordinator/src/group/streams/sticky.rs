//! Sticky assignor (`StickyTaskAssignor`): balances the number of tasks. A task goes to its previous owner, else to a
//! member with a copy of its state, else to the least loaded process. Standby tasks are assigned likewise, but never to
//! a process that already has the task.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use klamm_base::warn;

use super::java::{BUCKETS, PriorityQueue, computed_order, hash, hash_order};
use super::tasks::{Offsets, TaskIds, Tasks, each};

/// Subtopology id and task number.
type TaskId = (Arc<str>, i32);

/// Member as input of the assignor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberSpec {
    pub process_id: Arc<str>,
    /// Tasks that the member has now.
    pub current: Tasks,
    /// Restored offsets of the state that the member has, if it has reported them.
    pub offsets: Option<Offsets>,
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
    members: &BTreeMap<Arc<str>, MemberSpec>,
    subtopologies: &[SubtopologySpec],
    standby_replicas: usize,
) -> BTreeMap<Arc<str>, Tasks> {
    if members.is_empty() {
        return BTreeMap::new();
    }
    let mut assignment = Assignment::new(members, subtopologies, standby_replicas);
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
struct Member {
    id: Arc<str>,
    process: usize,
    tasks: Tasks,
    count: usize,
}

/// Members of a process (`ProcessState`).
struct Process {
    id: Arc<str>,
    members: Vec<usize>,
    tasks: BTreeSet<TaskId>,
    count: usize,
    /// Members by load; reset when a member is chosen in another way.
    by_load: Option<PriorityQueue<(usize, usize)>>,
}

impl Process {
    /// Returns the number of tasks per member.
    #[expect(clippy::cast_precision_loss, reason = "few tasks")]
    fn load(&self) -> f64 {
        self.count as f64 / self.members.len() as f64
    }
}

/// Member with state of a task.
struct Copy {
    member: usize,
    /// True if it has the task as a standby.
    is_standby: bool,
    offset: i64,
}

/// Orders the members with state of a task: standbys first, and the most complete one of each kind.
fn ranked(mut copies: Vec<Copy>) -> Vec<usize> {
    copies.sort_by_key(|copy| (!copy.is_standby, std::cmp::Reverse(copy.offset)));
    copies.into_iter().map(|copy| copy.member).collect()
}

/// Number of remaining tasks, and of members that can take more.
struct Quota {
    tasks: usize,
    members: usize,
    per_member: usize,
}

impl Quota {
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
struct Assignment {
    members: Vec<Member>,
    processes: Vec<Process>,
    previous_active: BTreeMap<TaskId, usize>,
    /// Members with state of a task, the best one first.
    previous_standby: BTreeMap<TaskId, Vec<usize>>,
    active: Quota,
    total: Quota,
}

impl Assignment {
    fn new(
        specs: &BTreeMap<Arc<str>, MemberSpec>,
        subtopologies: &[SubtopologySpec],
        standby_replicas: usize,
    ) -> Self {
        let count = |subtopology: &SubtopologySpec| usize::try_from(subtopology.tasks).unwrap_or(0);
        let active: usize = subtopologies.iter().map(count).sum();
        let stateful = subtopologies.iter().filter(|subtopology| subtopology.is_stateful);
        let copies = stateful.map(count).sum::<usize>() * standby_replicas;
        let ordered = hash_order(specs.iter().collect(), BUCKETS, |(id, _)| hash(id));
        let mut assignment = Self {
            members: Vec::new(),
            processes: Vec::new(),
            previous_active: BTreeMap::new(),
            previous_standby: BTreeMap::new(),
            active: Quota::new(active, specs.len()),
            total: Quota::new(active + copies, specs.len()),
        };
        for process_id in process_ids(&ordered, specs.len()) {
            let (members, tasks) = (Vec::new(), BTreeSet::new());
            assignment.processes.push(Process { id: process_id, members, tasks, count: 0, by_load: None });
        }
        let mut copies = BTreeMap::new();
        for (id, spec) in ordered {
            assignment.add_member(id, spec, &mut copies);
        }
        assignment.previous_standby =
            copies.into_iter().map(|(task, copies)| (task, ranked(copies))).collect();
        for process in &mut assignment.processes {
            let members = std::mem::take(&mut process.members);
            process.members = hash_order(members, BUCKETS, |member| hash(&assignment.members[*member].id));
        }
        assignment
    }

    fn add_member(&mut self, id: &Arc<str>, spec: &MemberSpec, copies: &mut BTreeMap<TaskId, Vec<Copy>>) {
        let place = self.members.len();
        let process = self.processes.iter().position(|process| process.id == spec.process_id);
        let process = process.unwrap_or_default();
        self.processes[process].members.push(place);
        self.members.push(Member { id: id.clone(), process, tasks: Tasks::default(), count: 0 });
        self.previous_active.extend(each(&spec.current.active).map(|task| (task, place)));
        let standby: BTreeSet<TaskId> = each(&spec.current.standby).collect();
        let offsets = spec.offsets.iter().flatten();
        let others = offsets.clone().filter(|(task, _)| !standby.contains(task));
        for (task, offset) in others {
            copies.entry(task.clone()).or_default().push(Copy {
                member: place,
                is_standby: false,
                offset: *offset,
            });
        }
        for task in standby {
            let offset = spec.offsets.as_ref().and_then(|offsets| offsets.get(&task)).copied().unwrap_or(0);
            copies.entry(task).or_default().push(Copy { member: place, is_standby: true, offset });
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
        let least = |a: (usize, usize), b: (usize, usize)| a.1 < b.1;
        if let [member] = self.processes[process].members[..] {
            self.add_task(member, task, is_active);
            return;
        }
        let mut by_load = self.processes[process].by_load.take().unwrap_or_else(|| {
            let members = self.processes[process].members.iter();
            PriorityQueue::of(members.map(|member| (*member, self.members[*member].count)), least)
        });
        if let Some((member, _)) = by_load.poll(least) {
            let count = self.add_task(member, task, is_active);
            by_load.add((member, count), least);
        }
        self.processes[process].by_load = Some(by_load);
    }

    fn is_less_loaded(&self, one: usize, other: usize) -> bool {
        self.processes[one].load() < self.processes[other].load()
    }

    fn processes_by_load(&self) -> PriorityQueue<usize> {
        PriorityQueue::of(0..self.processes.len(), |one, other| self.is_less_loaded(one, other))
    }

    fn assign_active(&mut self, mut tasks: Vec<TaskId>) {
        tasks.sort_by(|(id, task), (other_id, other)| (task, id).cmp(&(other, other_id)));
        tasks.retain(|task| {
            let previous = self.previous_active.get(task).copied();
            self.keep_active(previous, task)
        });
        tasks.retain(|task| {
            let previous = self.least_loaded_copy(task, false);
            self.keep_active(previous, task)
        });
        tasks.sort();
        let mut by_load = self.processes_by_load();
        for task in tasks {
            let Some(process) = by_load.poll(|one, other| self.is_less_loaded(one, other)) else { return };
            self.assign_to_least_loaded(process, &task, true);
            by_load.add(process, |one, other| self.is_less_loaded(one, other));
        }
    }

    /// Assigns an active task to a previous owner of the task or its state, if it has room. Returns true if the task is
    /// still unassigned.
    fn keep_active(&mut self, member: Option<usize>, task: &TaskId) -> bool {
        let Some(member) = member.filter(|member| self.members[*member].count < self.active.per_member)
        else {
            return true;
        };
        self.assign_to(member, task, true);
        false
    }

    /// Returns the least loaded member that had a copy of the task's state. With `is_new`, its process must not have the
    /// task yet.
    fn least_loaded_copy(&self, task: &TaskId, is_new: bool) -> Option<usize> {
        let process = |member: usize| &self.processes[self.members[member].process];
        let previous = self.previous_standby.get(task)?.iter().copied();
        let mut found: Option<(usize, f64, usize)> = None;
        for member in previous.filter(|member| !is_new || !process(*member).tasks.contains(task)) {
            let (load, count) = (process(member).load(), self.members[member].count);
            if found.is_none_or(|(_, least, fewest)| load < least && count < fewest) {
                found = Some((member, load, count));
            }
        }
        found.map(|(member, ..)| member)
    }

    fn assign_standby(&mut self, mut tasks: Vec<TaskId>, replicas: usize) {
        tasks.sort_by(|(id, task), (other_id, other)| (other, other_id).cmp(&(task, id)));
        let mut left: Vec<(TaskId, usize)> = Vec::new();
        for task in tasks {
            let kept = (0..replicas).take_while(|_| self.keep_standby(&task)).count();
            if kept < replicas {
                left.push((task, replicas - kept));
            }
        }
        left.sort_by(|(one, _), (other, _)| other.cmp(one));
        let mut by_load = self.processes_by_load();
        for (task, replicas) in left {
            let given = (0..replicas).take_while(|_| self.add_standby(&mut by_load, &task)).count();
            if given < replicas {
                let missing = replicas - given;
                let (subtopology, task) = task;
                warn!(%subtopology, task, missing, "too few processes for standby replicas");
            }
        }
    }

    /// Assigns a standby task to a previous owner of the task or its state. Returns false if none can take it.
    fn keep_standby(&mut self, task: &TaskId) -> bool {
        let has_room = |this: &Self, member: usize| this.members[member].count < this.total.per_member;
        let has_task =
            |this: &Self, member: usize| this.processes[this.members[member].process].tasks.contains(task);
        let active = self.previous_active.get(task).copied();
        let active = active.filter(|member| !has_task(self, *member) && has_room(self, *member));
        let standby = || self.least_loaded_copy(task, true).filter(|member| has_room(self, *member));
        let Some(member) = active.or_else(standby) else { return false };
        self.assign_to(member, task, false);
        true
    }

    /// Assigns a standby task to the least loaded process without the task. Returns false if there is none.
    fn add_standby(&mut self, by_load: &mut PriorityQueue<usize>, task: &TaskId) -> bool {
        let mut polled = Vec::new();
        let mut given = false;
        while !given && let Some(process) = by_load.poll(|one, other| self.is_less_loaded(one, other)) {
            polled.push(process);
            if !self.processes[process].tasks.contains(task) {
                self.assign_to_least_loaded(process, task, false);
                given = true;
            }
        }
        for process in polled.into_iter().rev() {
            by_load.add(process, |one, other| self.is_less_loaded(one, other));
        }
        given
    }
}

/// Returns the processes in the order of the members.
fn process_ids(members: &[(&Arc<str>, &MemberSpec)], count: usize) -> Vec<Arc<str>> {
    let mut seen = BTreeSet::new();
    let ids = members.iter().map(|(_, spec)| &spec.process_id).filter(|id| seen.insert((*id).clone()));
    computed_order(ids.cloned().collect(), count, |id| hash(id))
}
