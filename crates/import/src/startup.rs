//! Checks of the data directory before a broker opens it, and the import that `KLAMM_IMPORT` requests.

use std::path::{Path, PathBuf};

use tracing::{info, warn};

use crate::error::{ImportError, refused};
use crate::log_files::LogFiles;
use crate::source::{METADATA_LOG, metadata_end, read_owner, zookeeper_mode};
use crate::target::{BESIDE_KAFKA, COPIED, ImportOrigin, StaticQuorum, UNFINISHED, exists, ran_again};
use crate::text::DirectoryOwner;
use crate::{Interrupt, import};
use klamm_config::meta_properties::{self, FILE};
use klamm_quorum::offline::OfflineLog;

/// Variable that requests an import.
pub const VARIABLE: &str = "KLAMM_IMPORT";
/// Key whose value `false` says that an empty data directory is a missing volume.
pub const AUTO_CREATE: &str = "klamm.cluster.auto.create";

/// Value of [`VARIABLE`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ImportRequest {
    Nothing,
    /// The configured directories, if they hold Kafka's data.
    Configured,
    From(Vec<PathBuf>),
}

/// Returns those of the data directory and the configured ones that hold a `meta.properties` of Kafka.
///
/// # Errors
/// When such a file cannot be read.
pub fn kafka_directories(data: &Path, configured: &[PathBuf]) -> Result<Vec<PathBuf>, ImportError> {
    let mut found = Vec::new();
    for directory in configured.iter().map(PathBuf::as_path).chain([data]) {
        if holds_kafka(directory)? {
            found.push(directory.to_owned());
        }
    }
    Ok(found)
}

fn holds_kafka(directory: &Path) -> Result<bool, ImportError> {
    let text = meta_properties::read_properties(directory)?;
    let has_store = exists(&meta_properties::store_path(directory))?;
    // A file with syntax that only Java's parser knows is Kafka's too.
    let is_kafkas = text.is_some_and(|text| meta_properties::value(&text, "klamm.format").is_none())
        || matches!(
            read_owner(directory),
            Ok(Some(DirectoryOwner::KRaft { .. } | DirectoryOwner::ZooKeeperMode))
        );
    Ok(is_kafkas && !has_store)
}

/// Imports if that is requested and not done, and returns the directory with klamm's files: `data` or a subdirectory.
/// `configured` are the directories that Kafka would use with the same configuration. `may_create` is [`AUTO_CREATE`].
///
/// # Errors
/// Those of [`import`]; also when `data` holds Kafka's data or an unfinished import, and no import is requested.
pub fn prepare(
    data: &Path,
    configured: &[PathBuf],
    request: &ImportRequest,
    may_create: bool,
    interrupt: Interrupt<'_>,
) -> Result<PathBuf, ImportError> {
    if data.ends_with(UNFINISHED) || data.ends_with(COPIED) {
        return Err(unfinished(data.parent().unwrap_or(data)));
    }

    // Errors about an unusable directory name it, and not one of the paths below.
    let text = meta_properties::read_properties(data)?.unwrap_or_default();
    if let Some(real) = meta_properties::value(&text, meta_properties::DATA_DIR) {
        return Err(refused(format!(
            "{} holds only the ids of a node, and its data is in {real}: set log.dirs to that",
            data.display()
        )));
    }

    let beside = data.join(BESIDE_KAFKA);
    let directory = if exists(&beside.join(FILE))? { beside } else { data.to_owned() };
    if exists(&directory.join(FILE))?
        && let Some(origin) = ImportOrigin::read(&directory)?
    {
        let mut candidates = [&[data.to_owned()], configured].concat();
        if let ImportRequest::From(directories) = request {
            candidates.extend_from_slice(directories);
        }
        check_kafka_unchanged(&origin, &directory, &candidates)?;
        if let Some(warning) = leftover(data, configured, request) {
            warn!("{warning}");
        }
        return Ok(directory);
    }

    let sources = match request {
        ImportRequest::From(directories) => directories.clone(),
        ImportRequest::Configured if directory == data => kafka_directories(data, configured)?,
        ImportRequest::Configured | ImportRequest::Nothing => Vec::new(),
    };
    if !sources.is_empty() {
        if !may_create && !exists(&meta_properties::store_path(&directory))? {
            return Err(refused(format!(
                "{} holds no data of klamm, and {AUTO_CREATE} is false: mount this node's volume and remove {VARIABLE}, \
                 as Kafka's files may be outdated. For the first import, run klamm import, or start once with \
                 {AUTO_CREATE}=true",
                data.display()
            )));
        }
        let imported = import(&sources, data, interrupt)?;
        info!("{imported}");
        return Ok(imported.directory);
    }

    check_usable(&directory)?;
    if !exists(&directory.join(FILE))?
        && let Some(warning) = empty_start(configured, request)
    {
        warn!(data = %data.display(), "{warning}");
    }
    Ok(directory)
}

/// Returns a warning if the loss of an imported data directory would repeat the import. It is no error, as tests import
/// the same files for every run.
pub(crate) fn leftover(data: &Path, configured: &[PathBuf], request: &ImportRequest) -> Option<String> {
    let sources = match request {
        ImportRequest::Nothing => return None,
        ImportRequest::Configured => configured,
        ImportRequest::From(directories) => directories,
    };
    let outlasts = |kafka: &PathBuf| !kafka.starts_with(data) && holds_kafka(kafka).unwrap_or(false);
    (!sources.is_empty() && sources.iter().all(outlasts)).then(|| {
        format!(
            "the import is complete, so remove {VARIABLE}: a start without the volume of {} would try to import Kafka's \
             outdated files again",
            data.display()
        )
    })
}

/// Returns a warning if a start on a new data directory was probably meant to have Kafka's data.
pub(crate) fn empty_start(configured: &[PathBuf], request: &ImportRequest) -> Option<String> {
    // A configured directory that cannot be read does not matter to a start that does not use it.
    if let Some(kafka) = configured.iter().find(|directory| holds_kafka(directory).unwrap_or(false)) {
        return Some(format!(
            "starting empty, although {} holds data of Apache Kafka: to import it, start klamm on a new data \
             directory with {VARIABLE}=true",
            kafka.display()
        ));
    }
    (*request == ImportRequest::Configured)
        .then(|| format!("{VARIABLE} is set, but there is no data of Apache Kafka: starting empty"))
}

fn unfinished(data: &Path) -> ImportError {
    refused(format!(
        "the data directory {} holds an unfinished import: run klamm import again or set {VARIABLE} to continue it, \
         or choose another directory",
        data.display()
    ))
}

fn check_usable(data: &Path) -> Result<(), ImportError> {
    for directory in [data.to_owned(), data.join(BESIDE_KAFKA)] {
        if exists(&directory.join(UNFINISHED))?
            || exists(&directory.join(COPIED))? && !exists(&directory.join(FILE))?
        {
            return Err(unfinished(data));
        }
    }
    if !holds_kafka(data)? {
        return Ok(());
    }
    if matches!(read_owner(data), Ok(Some(DirectoryOwner::ZooKeeperMode))) {
        return Err(zookeeper_mode(data));
    }
    Err(refused(format!(
        "the data directory {} holds {FILE} of Apache Kafka or another broker: set {VARIABLE}=true to import Kafka's \
         data, which leaves its files unchanged, or choose an empty or missing directory",
        data.display()
    )))
}

/// Detects that Kafka ran after the import. Where both use one directory, its clients took it for the same broker, and
/// would silently lose records. Elsewhere the old node may run for good reasons.
fn check_kafka_unchanged(
    origin: &ImportOrigin,
    directory: &Path,
    candidates: &[PathBuf],
) -> Result<(), ImportError> {
    let has_changed = |kafka: &&PathBuf| {
        let end = LogFiles::list(&kafka.join(METADATA_LOG)).ok().as_ref().and_then(metadata_end);
        end.is_some() && end != origin.metadata_end
    };
    let Some(kafka) = candidates.iter().find(has_changed) else { return Ok(()) };
    let problem = ran_again(kafka, directory);
    if directory.ends_with(BESIDE_KAFKA) {
        return Err(refused(format!(
            "{problem}: delete the latter to import again and lose what klamm has stored, or delete Kafka's files to \
             keep klamm's data"
        )));
    }
    warn!("{problem}");
    Ok(())
}

/// Checks an imported directory for a start whose configuration names no controllers, with which a node takes itself
/// for the only one. Returns true if it is the only voter of a static quorum.
///
/// # Errors
/// When the cluster has a static quorum with other nodes.
pub fn is_only_static_voter(directory: &Path) -> Result<bool, ImportError> {
    match ImportOrigin::read(directory)?.and_then(|origin| origin.static_quorum) {
        None => Ok(false),
        Some(StaticQuorum::ThisNode) => Ok(true),
        // The log names the voters after `klamm recover`, or an upgrade of `kraft.version`.
        Some(StaticQuorum::WithOtherNodes) if OfflineLog::open(directory)?.begin()?.1.voters().is_some() => {
            Ok(false)
        }
        Some(StaticQuorum::WithOtherNodes) => Err(refused(format!(
            "the data directory {} was imported from a cluster with other controllers: set controller.quorum.voters \
             as it was for Apache Kafka",
            directory.display()
        ))),
    }
}
