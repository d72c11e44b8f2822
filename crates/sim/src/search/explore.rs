//! Search algorithm.

use std::collections::{HashSet, VecDeque};
use std::fmt;

use super::state::{Choice, Scope, State};
use crate::runner::Violation;
use crate::trace::Trace;
use klamm_base::types::Offset;

/// Result of a search.
#[derive(Clone, Debug, Default)]
pub(super) struct Seen {
    pub(super) states: usize,
    pub(super) steps: u64,
    /// Length of the longest path.
    depth: usize,
    /// Steps that were not followed, as they exceed the scope.
    beyond: u64,
    /// Highest committed offset, and highest number of epochs with a leader.
    committed: Offset,
    epochs: u64,
    /// Violated invariant, with the path to it.
    pub(super) violation: Option<Violation>,
    /// True if there are no more states.
    pub(super) is_complete: bool,
}

impl fmt::Display for Seen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { states, steps, depth, beyond, committed, epochs, is_complete, .. } = self;
        let all = if *is_complete { "all" } else { "the first" };
        write!(f, "{all} {states} states, {steps} steps, depth {depth}, {beyond} beyond the scope")?;
        write!(f, ", {committed} committed, {epochs} epochs")
    }
}

/// Order in which states are expanded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Order {
    /// Fewest steps first, which finds the shortest failure.
    Short,
    /// Newest state first, which needs the least memory.
    Deep,
}

/// Expands states until there are no new ones, or `states_max` were seen.
pub(super) fn explore(scope: &Scope, order: Order, states_max: usize) -> Seen {
    let first = match State::first(scope, &mut Trace::off()) {
        Ok(first) => first,
        Err(violation) => return Seen { violation: Some(violation), ..Seen::default() },
    };
    let known = HashSet::from([first.digest()]);
    let mut search =
        Search { scope, known, path_steps: Vec::new(), queue: VecDeque::new(), seen: Seen::default() };
    search.path_steps.push(PathStep { from: 0, taken: None });
    search.queue.push_back(Open { state: first, way: 0, depth: 0 });
    let ended = loop {
        let next = match order {
            Order::Short => search.queue.pop_front(),
            Order::Deep => search.queue.pop_back(),
        };
        let Some(open) = next else { break Ok(true) };
        if let Err(violation) = search.expand(&open) {
            break Err(format!("{violation}\n{}", describe_path(scope, &search.path_steps)));
        }
        if search.known.len() >= states_max {
            break Ok(false);
        }
    };
    let states = search.known.len();
    match ended {
        Ok(is_complete) => Seen { states, is_complete, ..search.seen },
        Err(violation) => Seen { states, violation: Some(violation), ..search.seen },
    }
}

/// State that was not expanded yet.
struct Open {
    state: State,
    way: usize,
    depth: usize,
}

struct Search<'a> {
    scope: &'a Scope,
    known: HashSet<u64>,
    path_steps: Vec<PathStep>,
    queue: VecDeque<Open>,
    seen: Seen,
}

impl Search<'_> {
    /// Tries all possible events, and a crash after each action.
    fn expand(&mut self, open: &Open) -> Result<(), Violation> {
        for choice in open.state.choices(self.scope) {
            let done = self.try_one(open, choice, None)?;
            let crashes = if open.state.left.crashes > 0 { done } else { 0 };
            for crash_at in 1..crashes {
                self.try_one(open, choice, Some(crash_at))?;
            }
        }
        Ok(())
    }

    /// Tries one event; returns the number of actions of the node.
    fn try_one(&mut self, open: &Open, choice: Choice, crash_at: Option<usize>) -> Result<usize, Violation> {
        let seen = &mut self.seen;
        seen.steps += 1;
        let way = PathStep { from: open.way, taken: Some((choice, crash_at)) };
        let step = match open.state.after(self.scope, choice, crash_at, &mut Trace::off()) {
            Ok(step) => step,
            Err(violation) => {
                self.path_steps.push(way);
                return Err(violation);
            }
        };
        if step.state.epoch() > self.scope.epochs {
            seen.beyond += 1;
        } else if self.known.insert(step.state.digest()) {
            let depth = open.depth + 1;
            seen.depth = seen.depth.max(depth);
            seen.committed = seen.committed.max(step.state.world.history.committed());
            seen.epochs = seen.epochs.max(step.state.world.history.epochs());
            self.path_steps.push(way);
            self.queue.push_back(Open { state: step.state, way: self.path_steps.len() - 1, depth });
        }
        Ok(step.done)
    }
}

/// First path to a state.
struct PathStep {
    from: usize,
    taken: Option<(Choice, Option<usize>)>,
}

/// Describes the path to the last state.
fn describe_path(scope: &Scope, path_steps: &[PathStep]) -> String {
    let mut path = Vec::new();
    let mut way = path_steps.last();
    while let Some(PathStep { from, taken: Some(taken) }) = way {
        path.push(*taken);
        way = path_steps.get(*from);
    }
    let mut trace = Trace::on(usize::MAX);
    let Ok(mut state) = State::first(scope, &mut trace) else { return trace.lines() };
    for (choice, crash_at) in path.into_iter().rev() {
        match state.after(scope, choice, crash_at, &mut trace) {
            Ok(step) => state = step.state,
            Err(_) => break,
        }
    }
    trace.lines()
}
