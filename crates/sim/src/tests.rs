use super::quorum::mutants::Mutant;
use super::quorum::run::QuorumRun;
use super::replication::mutants;
use super::replication::run::ReplicationRun;
use super::runner::{World as _, caught, check, setting};
use super::tiered::{self, TieredRun};
use super::trace::Trace;

/// Length of the quorum runs.
const QUORUM_STEPS: u64 = 4_000;
/// Length of the replication runs.
const REPLICATION_STEPS: u64 = 6_000;

#[test]
fn quorum_survives_random_faults() {
    check(&QuorumRun { steps: QUORUM_STEPS, mutant: None }, 60);
}

#[test]
fn a_leader_adds_a_voter_after_a_snapshot_has_replaced_all_committed_records() {
    let outcome = QuorumRun { steps: QUORUM_STEPS, mutant: None }.run(774, &mut Trace::on(0));
    assert_eq!(outcome.err(), None);
}

#[test]
fn a_candidate_that_has_lost_its_own_vote_may_vote_for_another() {
    let outcome = QuorumRun { steps: QUORUM_STEPS, mutant: None }.run(1_513, &mut Trace::on(0));
    assert_eq!(outcome.err(), None);
}

#[test]
fn a_seed_is_deterministic() {
    let hash = |seed| {
        let mut trace = Trace::on(0);
        let outcome = QuorumRun { steps: QUORUM_STEPS / 4, mutant: None }.run(seed, &mut trace);
        (trace.hash(), outcome)
    };
    for seed in 0..4 {
        assert_eq!(hash(seed), hash(seed), "seed {seed}");
    }
    assert_ne!(hash(0).0, hash(1).0);
}

#[test]
fn bugs_in_the_quorum_are_detected() {
    let seeds = setting("KLAMM_SIM_SEEDS").unwrap_or(0).max(4_000);
    let mut survivors = Vec::new();
    for mutant in Mutant::ALL {
        match caught(&QuorumRun { steps: QUORUM_STEPS, mutant: Some(mutant) }, seeds) {
            Some((seeds, violation)) => {
                let what = violation.split(": ").next().unwrap_or_default();
                eprintln!("mutant {mutant:?} of the quorum detected after {seeds} seeds: {what}");
            }
            None => survivors.push(mutant),
        }
    }
    assert!(survivors.is_empty(), "not detected in {seeds} seeds: {survivors:?}");
}

#[test]
fn replication_survives_random_faults() {
    check(&ReplicationRun { steps: REPLICATION_STEPS, mutant: None }, 40);
}

#[test]
fn bugs_in_replication_are_detected() {
    let mut survivors = Vec::new();
    for mutant in mutants::Mutant::ALL {
        match caught(&ReplicationRun { steps: REPLICATION_STEPS, mutant: Some(mutant) }, 1_000) {
            Some((seeds, violation)) => {
                let what = violation.split(": ").next().unwrap_or_default();
                eprintln!("mutant {mutant:?} of replication detected after {seeds} seeds: {what}");
            }
            None => survivors.push(mutant),
        }
    }
    assert!(survivors.is_empty(), "not detected: {survivors:?}");
}

#[test]
fn tiered_survives_random_faults() {
    check(&TieredRun { mutant: None }, 15);
}

#[test]
fn bugs_in_tiered_storage_are_detected() {
    let survives = |mutant: &tiered::Mutant| caught(&TieredRun { mutant: Some(*mutant) }, 1_000).is_none();
    assert_eq!(tiered::Mutant::ALL.into_iter().filter(survives).collect::<Vec<_>>(), []);
}
