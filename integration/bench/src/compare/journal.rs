//! `rounds.tsv`: the figures of all finished rounds, for other programs and to resume an interrupted run.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use super::figure::Figure;
use super::run::Round;
use crate::server::Kind;

const HEAD: &str = "workload\tround\tbroker\tfigure\tunit\tvalue";
/// Name of the fact that tells runs apart.
const IDENTITY: &str = "run";

/// Finished rounds of a run. Every change is saved at once.
#[derive(Debug, Default, PartialEq)]
pub struct Journal {
    path: PathBuf,
    /// True if another binary of klamm takes the place of Apache Kafka. Such a run is never resumed.
    pub(super) has_baseline: bool,
    /// Properties of the whole run, in lines that start with `#`.
    facts: BTreeMap<String, String>,
    rounds: BTreeMap<(String, usize), Round>,
}

impl Journal {
    /// Starts a run. The file of the previous one is kept as `rounds.previous.tsv`.
    pub(super) fn create(path: &Path, identity: &str) -> io::Result<Self> {
        if path.exists() {
            fs::rename(path, path.with_extension("previous.tsv"))?;
        }
        let mut journal = Self { path: path.to_owned(), ..Self::default() };
        journal.set(IDENTITY, identity)?;
        Ok(journal)
    }

    /// Continues a run, which must have the same identity.
    pub(super) fn resume(path: &Path, identity: &str) -> io::Result<Self> {
        let refused = |why| {
            io::Error::other(format!("cannot resume from {}: {why}. Start without --resume", path.display()))
        };
        let text = fs::read_to_string(path).map_err(|error| refused(error.to_string()))?;
        let mut journal = Self { path: path.to_owned(), ..Self::default() };
        for line in text.lines().skip(1) {
            journal.parse(line).ok_or_else(|| refused(format!("invalid line {line:?}")))?;
        }
        match journal.fact(IDENTITY).unwrap_or("unknown") {
            found if found == identity => Ok(journal),
            found => Err(refused(format!("its run is {found:?}, and this one is {identity:?}"))),
        }
    }

    fn parse(&mut self, line: &str) -> Option<()> {
        if let Some(fact) = line.strip_prefix("# ") {
            let (name, value) = fact.split_once(": ")?;
            self.facts.insert(name.to_owned(), value.to_owned());
            return Some(());
        }
        let [workload, round, broker, figure, unit, value] = line.split('\t').collect::<Vec<_>>()[..] else {
            return None;
        };
        let at = Kind::ALL.iter().position(|kind| kind.name() == broker)?;
        let round = self.rounds.entry((workload.to_owned(), round.parse().ok()?)).or_default();
        round[at].get_or_insert_default().insert(Figure::named(figure, unit)?, value.parse().ok()?);
        Some(())
    }

    pub(super) fn fact(&self, name: &str) -> Option<&str> {
        self.facts.get(name).map(String::as_str)
    }

    pub(super) fn set(&mut self, name: &str, value: &str) -> io::Result<()> {
        self.facts.insert(name.to_owned(), value.to_owned());
        self.save()
    }

    /// Records the binary of a workload that has its own, and drops its rounds that ran another binary.
    pub(super) fn tie(&mut self, workload: &str, binary: &str) -> io::Result<()> {
        let fact = format!("binary of {workload}");
        if self.fact(&fact) != Some(binary) {
            self.rounds.retain(|(name, _), _| name != workload);
        }
        self.set(&fact, binary)
    }

    pub(super) fn round(&self, workload: &str, number: usize) -> Option<&Round> {
        self.rounds.get(&(workload.to_owned(), number))
    }

    pub(super) fn add(&mut self, workload: &str, number: usize, round: &Round) -> io::Result<()> {
        self.rounds.insert((workload.to_owned(), number), round.clone());
        self.save()
    }

    /// Replaces the file in one step, so that an interruption leaves no part of a round.
    fn save(&self) -> io::Result<()> {
        let mut text = format!("{HEAD}\n");
        for (name, value) in &self.facts {
            let _ = writeln!(text, "# {name}: {value}");
        }
        for ((workload, number), round) in &self.rounds {
            for (kind, sample) in Kind::ALL.iter().zip(round) {
                for (figure, value) in sample.iter().flatten() {
                    let (broker, name, unit) =
                        (kind.name_in_run(self.has_baseline), figure.name(), figure.unit());
                    let _ = writeln!(text, "{workload}\t{number}\t{broker}\t{name}\t{unit}\t{value}");
                }
            }
        }
        let new = self.path.with_extension("new");
        fs::write(&new, text)?;
        fs::rename(new, &self.path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_baseline_is_not_called_apache_kafka() {
        let path = std::env::temp_dir().join(format!("baseline-{}.tsv", uuid::Uuid::new_v4().simple()));
        let mut journal = Journal { has_baseline: true, ..Journal::create(&path, "a").expect("a journal") };
        journal.add("start", 0, &[None, Some([(Figure::MbPerS, 2.0)].into()), None]).expect("a round");
        let text = fs::read_to_string(&path).expect("its file");
        assert_eq!(text.lines().last(), Some("start\t0\tbaseline\tthroughput\tMB/s\t2"));
        fs::remove_file(path).expect("its removal");
    }

    #[test]
    fn only_the_same_run_is_resumed() {
        let directory = std::env::temp_dir().join(format!("journal-{}", uuid::Uuid::new_v4().simple()));
        fs::create_dir(&directory).expect("a directory");
        let path = directory.join("rounds.tsv");
        assert!(Journal::resume(&path, "a").is_err());
        let mut journal = Journal::create(&path, "a").expect("a journal");
        let sample = |value| Some([(Figure::CpuPerGb, value), (Figure::CpuPerRecord, 0.1 + 0.2)].into());
        journal.add("produce-12", 1, &[sample(1.0), None, sample(3.0)]).expect("a round");
        assert_eq!(Journal::resume(&path, "a").expect("the same run"), journal);
        let error = Journal::resume(&path, "b").expect_err("another run").to_string();
        assert!(error.contains("its run is \"a\""), "{error}");
        assert!(Journal::create(&path, "b").expect("a new journal").round("produce-12", 1).is_none());
        assert!(Journal::resume(&directory.join("rounds.previous.tsv"), "a").is_ok());
        fs::remove_dir_all(directory).expect("its removal");
    }
}
