use std::time::Instant;

use super::explore::{Order, explore};
use super::scopes::{LARGE, SMALL, of};
use super::state::Scope;
use crate::quorum::mutants::Mutant;
use crate::runner::setting;

/// Limit of states for the searches of `make test`.
const STATES_MAX: usize = 30_000;
/// Limit of states for the searches of `make sim`; a search that reaches it is reported as incomplete.
const LARGE_STATES_MAX: usize = 1_000_000;

/// Searches all schedules; returns whether the search was complete.
fn search(scope: &Scope, states_max: usize) -> bool {
    let started = Instant::now();
    let seen = explore(scope, Order::Deep, states_max);
    eprintln!("{}, {:?}: {seen} in {} ms", scope.name, scope.budget, started.elapsed().as_millis());
    assert_eq!(seen.violation, None, "{}, {:?}", scope.name, scope.budget);
    seen.is_complete
}

#[test]
fn no_schedule_of_a_small_quorum_violates_an_invariant() {
    for scope in SMALL {
        assert!(search(scope, STATES_MAX), "{} has more states than it should", scope.name);
    }
    if setting("KLAMM_SIM_SEEDS").is_some() {
        for scope in LARGE {
            search(scope, LARGE_STATES_MAX);
        }
    }
}

#[test]
fn the_search_detects_every_injected_bug() {
    let mut survivors = Vec::new();
    for mutant in Mutant::ALL {
        let Some(scope) = of(mutant) else { continue };
        let seen = explore(&scope, Order::Short, STATES_MAX);
        let what = seen.violation.as_deref().and_then(|violation| violation.split(": ").next());
        eprintln!("mutant {mutant:?} of the quorum: {} after {seen}", what.unwrap_or("not detected"));
        if what.is_none() {
            survivors.push(mutant);
        }
    }
    assert!(survivors.is_empty(), "not detected: {survivors:?}");
}
