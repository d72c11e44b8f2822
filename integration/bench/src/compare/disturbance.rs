//! Detects turns that other load on the machine has disturbed, and repeats them.

use std::io;
use std::time::Instant;

use super::figure::{Figure, Sample};
use super::report::number;
use super::run::Outcome;
use crate::process::{foreign_cpu_s, steal_s};

/// CPU cores that other programs may take during a broker's turn.
const PROGRAMS_MAX: f64 = 0.1;
/// Limit for steal time. It is higher, as file writes alone cause up to 0.15 cores on some virtual machines.
const STEAL_MAX: f64 = 0.2;

/// Runs a broker's turn, and adds the other load during it to its figures.
pub(super) fn watched(turn: impl FnOnce() -> io::Result<Sample>) -> io::Result<Sample> {
    let (programs, steal, start) = (foreign_cpu_s(), steal_s(), Instant::now());
    let mut sample = turn()?;
    // At least a second, as CPU time is counted in ticks.
    let seconds = start.elapsed().as_secs_f64().max(1.0);
    sample.insert(Figure::ForeignCores, (foreign_cpu_s() - programs).max(0.0) / seconds);
    sample.insert(Figure::StealCores, (steal_s() - steal).max(0.0) / seconds);
    Ok(sample)
}

fn value(sample: &Sample, figure: Figure) -> f64 {
    sample.get(&figure).copied().unwrap_or(0.0)
}

/// Other load during a turn, as a multiple of its limit.
fn load(sample: &Sample) -> f64 {
    (value(sample, Figure::ForeignCores) / PROGRAMS_MAX).max(value(sample, Figure::StealCores) / STEAL_MAX)
}

/// Repeats a broker's turn while it is disturbed, at most `repeats_max` times, and returns the calmest attempt. An error
/// is final, so that a repeat never hides one.
pub(super) fn calmest(
    repeats_max: u32,
    mut attempt: impl FnMut() -> io::Result<Sample>,
) -> io::Result<Sample> {
    let mut best = attempt()?;
    let mut repeats = 0;
    while load(&best) > 1.0 && repeats < repeats_max {
        eprintln!("    other load was {} × its limit: repeating the turn", number(load(&best)));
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
    let count = |outcome: &Outcome, test: fn(&Sample) -> bool| {
        outcome.rounds.iter().filter(|round| round.iter().flatten().any(test)).count()
    };
    let rounds: usize = outcomes.iter().map(|outcome| outcome.rounds.len()).sum();
    let repeated: usize =
        outcomes.iter().map(|outcome| count(outcome, |turn| value(turn, Figure::Repeats) > 0.0)).sum();
    let disturbed = outcomes.iter().filter_map(|outcome| {
        let count = count(outcome, |turn| load(turn) > 1.0);
        (count > 0).then(|| format!("{count} of `{}`", outcome.workload.name))
    });
    let left = match disturbed.collect::<Vec<_>>().join(", ") {
        list if list.is_empty() => "no disturbed round is in the figures".to_owned(),
        list => format!("**disturbed rounds in the figures**: {list}"),
    };
    format!(
        "- rounds with a turn repeated because other programs took more than {PROGRAMS_MAX} cores, or steal time more than {STEAL_MAX}: {repeated} of {rounds}; {left}\n"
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
    fn steal_time_has_a_limit_of_its_own() {
        let is_disturbed = |programs, steal| {
            load(&[(Figure::ForeignCores, programs), (Figure::StealCores, steal)].into()) > 1.0
        };
        assert!(!is_disturbed(0.09, 0.19));
        assert!(is_disturbed(0.11, 0.0));
        assert!(is_disturbed(0.0, 0.21));
    }

    #[test]
    fn disturbed_turns_are_repeated_a_bounded_number_of_times() {
        assert_eq!(kept(&[0.05]), Some((0.05, 0.0)));
        assert_eq!(kept(&[0.5, 0.02]), Some((0.02, 1.0)));
        assert_eq!(kept(&[0.5, 0.3, 0.9]), Some((0.3, 2.0)));
        assert_eq!(kept(&[0.5, -1.0]), None);
    }
}
