//! Detects turns that other load on the machine has disturbed, and repeats them.

use std::io;
use std::time::Instant;

use super::figure::{Figure, Sample};
use super::report::number;
use super::run::{Outcome, Round};
use crate::process::foreign_cpu_s;

/// CPU cores that other programs and the hypervisor may take during a broker's turn.
const CORES_MAX: f64 = 0.1;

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

/// Item for the report's list of circumstances.
pub(super) fn summary(outcomes: &[Outcome]) -> String {
    let rounds = outcomes.iter().flat_map(|outcome| &outcome.rounds);
    let repeated = rounds.clone().filter(|round| highest(round, Figure::Repeats) > 0.0).count();
    let disturbed = outcomes.iter().filter_map(|outcome| {
        let count =
            outcome.rounds.iter().filter(|round| highest(round, Figure::ForeignCores) > CORES_MAX).count();
        (count > 0).then(|| format!("{count} of `{}`", outcome.workload.name))
    });
    let left = match disturbed.collect::<Vec<_>>().join(", ") {
        list if list.is_empty() => "no disturbed round is in the figures".to_owned(),
        list => format!("**disturbed rounds in the figures**: {list}"),
    };
    format!(
        "- rounds with a turn repeated because other programs and steal time took more than {CORES_MAX} cores: {repeated} of {}; {left}\n",
        rounds.count()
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
    fn disturbed_turns_are_repeated_a_bounded_number_of_times() {
        assert_eq!(kept(&[0.05]), Some((0.05, 0.0)));
        assert_eq!(kept(&[0.5, 0.02]), Some((0.02, 1.0)));
        assert_eq!(kept(&[0.5, 0.3, 0.9]), Some((0.3, 2.0)));
        assert_eq!(kept(&[0.5, -1.0]), None);
    }
}
