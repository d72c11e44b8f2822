//! Warnings of an import. They are also kept in a file, as a run that continues another does not read its logs again.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use tracing::warn;

use crate::error::{At as _, ImportError};

/// File in the data directory, with a warning on each line.
pub(crate) const FILE: &str = "import-warnings.txt";

pub(crate) struct Warnings {
    path: PathBuf,
    ordered: Vec<String>,
    seen: BTreeSet<String>,
}

impl Warnings {
    /// Loads the warnings of earlier runs, and logs them again.
    pub fn open(directory: &Path) -> Result<Self, ImportError> {
        let path = directory.join(FILE);
        let ordered: Vec<String> = match fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            read => String::from_utf8_lossy(&read.at(&path)?).lines().map(str::to_owned).collect(),
        };
        for warning in &ordered {
            warn!("{warning}");
        }
        Ok(Self { path, seen: ordered.iter().cloned().collect(), ordered })
    }

    /// Logs and stores a warning, unless it is known. Has to precede the write that passes its cause.
    pub fn add(&mut self, warning: &str) -> Result<(), ImportError> {
        let warning = warning.replace(char::is_control, " ");
        if !self.seen.insert(warning.clone()) {
            return Ok(());
        }
        warn!("{warning}");
        let file = File::options().append(true).create(true).open(&self.path);
        file.and_then(|mut file| file.write_all(format!("{warning}\n").as_bytes())).at(&self.path)?;
        self.ordered.push(warning);
        Ok(())
    }

    /// Fsyncs the file, and returns all warnings.
    pub fn finish(self) -> Result<Vec<String>, ImportError> {
        if !self.ordered.is_empty() {
            File::open(&self.path).and_then(|file| file.sync_all()).at(&self.path)?;
        }
        Ok(self.ordered)
    }
}
