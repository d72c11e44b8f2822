//! Detects turns that other load on the machine has disturbed, and repeats them.

use std::io;
use std::time::Instant;

use super::figure::{Figure, Sample};
use super::report::number;
use super::run::{Outcome, Round};
use crate::process::foreign_cpu_s;
use crate::server::Kind;

/// CPU cores that other programs and the hypervisor may take during a broker's turn.
const CORES_MAX: f64 = 0.1;
/// Rounds that are needed to tell a workload's own steal time from other load.
const ROUNDS_MIN: usize = 3;

/// Runs a broker's turn, and adds the other load during it to its figures.
pub(super) fn watched(turn: impl FnOnce() -> io::Result<Sample>) -> io::Result<Sample> {
    let (before, start) = (foreign_cpu_s(), Instant::now());
    let mut sample = turn()?;
    // At least a second, as CPU time is counted in ticks.
    let cores = (foreign_cpu_s() - before).max(0.0) / start.elapsed().as_secs_f64().max(1.0);
    sample.insert(Figure::ForeignCores, cores);
    Ok(sample)
}

fn highest(round: &Round, figure: Figure) -> f64 {
    round.iter().flatten().filter_map(|sample| sample.get(&figure).copied()).fold(0.0, f64::max)
}

/// Repeats a broker's turn while it is disturbed, at most `repeats_max` times, and returns the calmest attempt. An error
/// is final, so that a repeat never hides one.
pub(super) fn calmest(
    repeats_max: u32,
    mut attempt: impl FnMut() -> io::Result<Sample>,
) -> io::Result<Sample> {
    let load = |sample: &Sample| sample.get(&Figure::ForeignCores).copied().unwrap_or(0.0);
    let mut best = attempt()?;
    let mut repeats = 0;
    while load(&best) > CORES_MAX && repeats < repeats_max {
        eprintln!("    other load took {} cores: repeating the turn", number(load(&best)));
        repeats += 1;
        let sample = attempt()?;
        if load(&sample) < load(&best) {
            best = sample;
        }
    }
    best.insert(Figure::Repeats, f64::from(repeats));
    Ok(best)
}

/// Returns the broker whose own load the hypervisor charges as steal time, with its highest figure. Other load would not
/// hit all of its attempts in three rounds, and spare the turns of the other broker between them.
fn self_induced(rounds: &[Round]) -> Option<(Kind, f64)> {
    let has = |round: &Round, at: usize, test: fn(f64, f64) -> bool| {
        let figure = |figure| round[at].as_ref()?.get(&figure).copied();
        figure(Figure::ForeignCores)
            .zip(figure(Figure::Repeats))
            .is_some_and(|(cores, repeats)| test(cores, repeats))
    };
    let always = |at, test| rounds.len() >= ROUNDS_MIN && rounds.iter().all(|round| has(round, at, test));
    let mut places = 0..Kind::ALL.len();
    let at = places.clone().find(|at| always(*at, |cores, repeats| cores > CORES_MAX && repeats > 0.0))?;
    let cores = rounds.iter().map(|round| highest(round, Figure::ForeignCores)).fold(0.0, f64::max);
    places
        .any(|other| always(other, |cores, repeats| cores <= CORES_MAX && repeats == 0.0))
        .then_some((Kind::ALL[at], cores))
}

/// Items for the report's list of circumstances.
pub(super) fn summary(outcomes: &[Outcome]) -> String {
    let rounds = outcomes.iter().flat_map(|outcome| &outcome.rounds);
    let repeated = rounds.clone().filter(|round| highest(round, Figure::Repeats) > 0.0).count();
    let induced = outcomes.iter().filter_map(|outcome| {
        let (kind, cores) = self_induced(&outcome.rounds)?;
        Some(format!(
            "- `{}` exceeds that in every attempt, but only on {}, so it counts as the workload's own steal time: up to {} cores in the kept attempts, which may worsen that broker's figures\n",
            outcome.workload.name,
            kind.name(),
            number(cores)
        ))
    });
    let disturbed = outcomes.iter().filter(|one| self_induced(&one.rounds).is_none()).filter_map(|outcome| {
        let count =
            outcome.rounds.iter().filter(|round| highest(round, Figure::ForeignCores) > CORES_MAX).count();
        (count > 0).then(|| format!("{count} of `{}`", outcome.workload.name))
    });
    let left = match disturbed.collect::<Vec<_>>().join(", ") {
        list if list.is_empty() => "no disturbed round is in the figures".to_owned(),
        list => format!("**disturbed rounds in the figures**: {list}"),
    };
    format!(
        "- rounds with a turn repeated because other programs and steal time took more than {CORES_MAX} cores: {repeated} of {}; {left}\n{}",
        rounds.count(),
        induced.collect::<String>()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Load and repeats of the attempt that is kept; `None` after an error, for which a negative load stands.
    fn kept(loads: &[f64]) -> Option<(f64, f64)> {
        let mut loads = loads.iter();
        let sample = calmest(2, || match *loads.next().expect("no more attempts") {
            load if load < 0.0 => Err(io::Error::other("lost")),
            load => Ok([(Figure::ForeignCores, load)].into()),
        });
        sample.ok().map(|sample| (sample[&Figure::ForeignCores], sample[&Figure::Repeats]))
    }

    #[test]
    fn load_is_a_brokers_own_only_if_it_has_it_in_every_attempt_and_another_never() {
        let own = |turns: &[[(f64, f64); 2]]| {
            let round = |turns: &[(f64, f64); 2]| {
                let mut round = Round::default();
                for (place, (cores, repeats)) in round.iter_mut().zip(turns) {
                    *place = Some([(Figure::ForeignCores, *cores), (Figure::Repeats, *repeats)].into());
                }
                round
            };
            self_induced(&turns.iter().map(round).collect::<Vec<_>>())
        };
        let (calm, loaded) = ((0.01, 0.0), (0.12, 4.0));
        assert_eq!(own(&[[calm, loaded]; 3]), Some((Kind::ALL[1], 0.12)));
        assert_eq!(own(&[[calm, loaded]; 2]), None);
        for other in [[calm, calm], [loaded, loaded], [(0.01, 1.0), loaded], [calm, (0.12, 0.0)]] {
            assert_eq!(own(&[[calm, loaded], [calm, loaded], other]), None, "{other:?}");
        }
    }

    #[test]
    fn disturbed_turns_are_repeated_a_bounded_number_of_times() {
        assert_eq!(kept(&[0.05]), Some((0.05, 0.0)));
        assert_eq!(kept(&[0.5, 0.02]), Some((0.02, 1.0)));
        assert_eq!(kept(&[0.5, 0.3, 0.9]), Some((0.3, 2.0)));
        assert_eq!(kept(&[0.5, -1.0]), None);
    }
}
