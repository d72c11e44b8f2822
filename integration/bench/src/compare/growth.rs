//! Growth of the cost per GB or request with the number of partitions, connections and groups.

use std::fmt::Write as _;

use super::figure::Figure;
use super::report::{Compared, number};
use super::run::Outcome;

/// Highest cost that is accepted, as a multiple of that of the smallest size.
const MULTIPLE_MAX: f64 = 1.2;

/// Workloads that differ in one number, which is ten times as high in each as in the one before.
struct Family {
    what: &'static str,
    figure: Figure,
    workloads: [&'static str; 3],
}

const fn family(what: &'static str, figure: Figure, workloads: [&'static str; 3]) -> Family {
    Family { what, figure, workloads }
}

const FAMILIES: [Family; 5] = [
    family("partitions written to, from 12", Figure::CpuPerGb, ["produce-12", "produce-120", "produce-1200"]),
    family(
        "partitions read from, from 12",
        Figure::CpuPerGb,
        ["consume-catchup", "consume-catchup-120", "consume-catchup-1200"],
    ),
    family(
        "connections, from 100",
        Figure::CpuPerRequest,
        ["requests-100", "requests-1000", "requests-10000"],
    ),
    family("groups, from 10", Figure::CpuPerHeartbeat, ["groups-10", "groups-100", "groups-1000"]),
    family("groups, from 10", Figure::CpuPerCommit, ["groups-10", "groups-100", "groups-1000"]),
];

/// Section of the report. Empty if no family was measured.
pub(super) fn section(outcomes: &[Outcome]) -> String {
    let rows: String = FAMILIES.iter().filter_map(|family| row(family, outcomes)).collect();
    if rows.is_empty() {
        return rows;
    }
    format!(
        "## Scaling\n\n\
        Cost of the same work with 10 and 100 times the partitions, connections or groups: klamm's CPU from the tables below, then\n\
        `klamm / Apache Kafka`, each as a multiple of its own CPU at 1 ×. klamm's are bold above {MULTIPLE_MAX} ×.\n\n\
        | dimension | broker CPU | 1 × | 10 × | 100 × |\n|---|---|---:|---:|---:|\n{rows}\n"
    )
}

/// Row of a family; `None` if klamm was not measured with the smallest size and another one.
fn row(family: &Family, outcomes: &[Outcome]) -> Option<String> {
    let medians = family.workloads.map(|name| {
        let outcome = outcomes.iter().find(|outcome| outcome.workload.name == name);
        let compared = outcome.map(|outcome| Compared::of(outcome, family.figure));
        compared.map_or([None, None], |compared| {
            [compared.ours, compared.theirs].map(|spread| spread.map(|spread| spread.median))
        })
    });
    let [first, others @ ..] = medians;
    let ours = first[0].filter(|_| others.iter().any(|other| other[0].is_some()))?;
    let mut row = format!("| {} | {} | {} |", family.what, family.figure.unit(), number(ours));
    for other in others {
        let multiples = [0, 1].map(|at| Some(other[at]? / first[at]?));
        let _ = match other[0] {
            Some(cost) => {
                write!(row, " {}: {} / {} |", number(cost), judged(multiples[0]), shown(multiples[1]))
            }
            None => write!(row, " – |"),
        };
    }
    Some(row + "\n")
}

fn shown(multiple: Option<f64>) -> String {
    multiple.map_or_else(|| "–".to_owned(), |multiple| format!("{} ×", number(multiple)))
}

fn judged(multiple: Option<f64>) -> String {
    let text = shown(multiple);
    if multiple.is_some_and(|multiple| multiple > MULTIPLE_MAX) { format!("**{text}**") } else { text }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::workloads::WORKLOADS;
    use super::*;

    fn outcome(name: &str, figure: Figure, ours: f64, theirs: Option<f64>) -> Outcome {
        let sample = |value| [(figure, value)].into();
        Outcome {
            workload: WORKLOADS.iter().find(|workload| workload.name == name).expect("it is there"),
            rounds: vec![[Some(sample(ours)), theirs.map(sample), None]],
            errors: Vec::new(),
            took: Duration::ZERO,
        }
    }

    #[test]
    fn every_family_has_its_figure_in_the_tables() {
        for family in &FAMILIES {
            for name in family.workloads {
                let workload = WORKLOADS.iter().find(|workload| workload.name == name).expect(name);
                assert!(workload.section.figures().contains(&family.figure), "{name}");
            }
        }
    }

    #[test]
    fn costs_are_multiples_of_the_first_and_bold_when_they_rise_too_much() {
        let cpu = Figure::CpuPerRequest;
        let first = || outcome("requests-100", cpu, 20.0, Some(30.0));
        let outcomes = [
            first(),
            outcome("requests-1000", cpu, 22.0, Some(60.0)),
            outcome("requests-10000", cpu, 26.0, None),
        ];
        let text = section(&outcomes);
        assert!(
            text.contains(
                "| connections, from 100 | µs/request | 20.0 | 22.0: 1.10 × / 2.00 × | 26.0: **1.30 ×** / – |\n"
            ),
            "{text}"
        );
        assert!(section(&outcomes[..2]).contains("| 22.0: 1.10 × / 2.00 × | – |\n"));
        assert_eq!(section(&[first()]), "");
    }
}
