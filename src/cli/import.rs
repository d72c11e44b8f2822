//! `klamm import`, and `KLAMM_IMPORT` for the commands that open the data directory.

use std::collections::BTreeMap;
use std::error::Error;
use std::path::PathBuf;

use tokio_util::sync::CancellationToken;

use super::{Environment, Settings};
use klamm_base::clock::Clock;
use klamm_config::cluster::Controllers;
use klamm_import::startup::{self, ImportRequest, VARIABLE};
use klamm_import::{ImportError, Imported, first_start};

/// Directories that Apache Kafka would use with a configuration. [`Settings`] have only the first one.
#[derive(Clone, Debug)]
pub struct KafkaDirectories(Vec<PathBuf>);

fn paths(list: &str) -> impl Iterator<Item = PathBuf> {
    list.split(',').map(str::trim).filter(|item| !item.is_empty()).map(PathBuf::from)
}

impl KafkaDirectories {
    pub(super) fn of(values: &BTreeMap<String, String>) -> Self {
        let logs =
            ["log.dirs", "log.dir"].iter().filter_map(|key| values.get(*key)).find(|list| !list.is_empty());
        Self(logs.into_iter().chain(values.get("metadata.log.dir")).flat_map(|list| paths(list)).collect())
    }

    /// Runs `klamm import` with these arguments.
    ///
    /// # Errors
    /// A sentence with the cause and the fix.
    pub fn import(
        &self,
        given: &[PathBuf],
        settings: &Settings,
        stopping: &CancellationToken,
    ) -> Result<Imported, Box<dyn Error>> {
        if settings.ephemeral {
            return Err("klamm import needs a data directory: replace --ephemeral by --data-dir".into());
        }
        let directories = match given {
            [] => startup::kafka_directories(&settings.data_dir, &self.0)?,
            given => given.to_owned(),
        };
        if directories.is_empty() {
            return Err(
                "no configured directory holds data of Apache Kafka: name them, as in klamm import DIR"
                    .into(),
            );
        }
        Ok(klamm_import::import(&directories, &settings.data_dir, &mut || stopping.is_cancelled())?)
    }

    /// Imports if `KLAMM_IMPORT` requests it, and sets the data directory to the one with klamm's files. Returns false
    /// if a stop was requested meanwhile.
    ///
    /// # Errors
    /// The import failed, or the directory needs one.
    pub fn prepare(
        &self,
        settings: &mut Settings,
        environment: &Environment,
        stopping: &CancellationToken,
    ) -> Result<bool, Box<dyn Error>> {
        let request = match environment.flag(VARIABLE) {
            Ok(false) => ImportRequest::Nothing,
            Ok(true) => ImportRequest::Configured,
            Err(_) => ImportRequest::From(paths(environment.text(VARIABLE)?.unwrap_or_default()).collect()),
        };
        if request == ImportRequest::From(Vec::new()) {
            return Err(
                format!("{VARIABLE} names no directory: set it to true, or to Kafka's directories").into()
            );
        }
        if settings.ephemeral && request != ImportRequest::Nothing {
            return Err(format!("{VARIABLE} needs a data directory: remove it, or --ephemeral").into());
        }
        if !settings.ephemeral {
            let was_member = || {
                environment.state_directory().is_some_and(|state| {
                    klamm_broker::was_member(&state, &settings.data_dir, &settings.listeners)
                })
            };
            let may_create = settings.broker.may_found_cluster().unwrap_or_else(|| !was_member());
            match startup::prepare(&settings.data_dir, &self.0, &request, may_create, &mut || {
                stopping.is_cancelled()
            }) {
                Err(ImportError::Stopped) => return Ok(false),
                prepared => settings.data_dir = prepared?,
            }
        }
        Ok(true)
    }
}

impl Settings {
    /// Checks that the first start after an import has the settings that protected Kafka's data.
    pub(super) fn check_imported_settings(&self) -> Result<(), ImportError> {
        if self.ephemeral {
            return Ok(());
        }
        for warning in first_start::check(&self.data_dir, &self.broker, Clock::system().now_ms())? {
            tracing::warn!("{warning}");
        }
        Ok(())
    }

    /// Lets the only voter of an imported static quorum start without `controller.quorum.voters`.
    ///
    /// # Errors
    /// The key is missing, and the quorum has other voters.
    pub fn adopt_imported_quorum(&mut self) -> Result<(), ImportError> {
        let is_alone = self.controllers == Controllers::ThisNode && !self.ephemeral;
        if is_alone && startup::is_only_static_voter(&self.data_dir)? {
            self.controllers = Controllers::Fixed(vec![self.own_controller()]);
        }
        Ok(())
    }
}
