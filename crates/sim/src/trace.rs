//! Trace of a run, for the search of a failure's cause and for the test that seeds are deterministic.

use std::collections::VecDeque;
use std::fmt::{self, Write as _};

/// Number of lines that a failure shows.
pub(crate) const LINES_SHOWN: usize = 60;

/// Trace of a run.
#[derive(Debug, Default)]
pub(crate) struct Trace {
    kept: Option<VecDeque<String>>,
    lines_max: usize,
    hash: u64,
}

impl Trace {
    /// Disabled trace: formatting would take longer than the simulation.
    pub(crate) fn off() -> Self {
        Self::default()
    }

    /// Keeps the last lines, and a hash of all.
    pub(crate) fn on(lines_max: usize) -> Self {
        Self { kept: Some(VecDeque::new()), lines_max, hash: 0xcbf2_9ce4_8422_2325 }
    }

    /// Adds a line.
    pub(crate) fn note(&mut self, now_ms: i64, what: fmt::Arguments<'_>) {
        let Some(kept) = &mut self.kept else { return };
        let mut line = String::new();
        // Writing to a string never fails.
        let _ = write!(line, "{now_ms} {what}");
        for byte in line.bytes() {
            self.hash = (self.hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        }
        if kept.len() >= self.lines_max {
            kept.pop_front();
        }
        kept.push_back(line);
    }

    /// Hash of all lines.
    pub(crate) fn hash(&self) -> u64 {
        self.hash
    }

    /// Last lines.
    pub(crate) fn lines(&self) -> String {
        self.kept.iter().flatten().fold(String::new(), |mut all, line| {
            let _ = writeln!(all, "{line}");
            all
        })
    }
}
