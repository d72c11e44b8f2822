//! Import of a node of Apache Kafka: copies its KRaft directories into a data directory of klamm.
//!
//! The node keeps its identity, so it can return to a cluster whose other nodes are Kafka or imported too. Topics,
//! configurations, ACLs and users are records of the metadata log, and committed offsets and transactions are records
//! of internal topics. So the import copies logs, and the broker replays them at its first start.
//!
//! - `source`: Kafka's directories, which are only read; `text`: their text files; `log_files`: the files of one log;
//! - `segment`: batches of a segment file; `scan`: batches of a log, with the rules of Kafka's recovery;
//! - `metadata`: the metadata log; `plan`: the logs to copy, and the replicas that are missing;
//! - `target`: the data directory, which appears when it is complete; `copy`: writes the logs; `warnings`: what was amiss;
//! - [`startup`]: checks and the import before a broker starts; [`first_start`]: checks of its configuration.
//!
//! After a crash of Kafka, the import leaves the logs as Kafka's next start would. It skips indexes, `.deleted` and
//! `.cleaned` files, invalid producer snapshots, and `-delete` and `-stray` directories. It skips a `-future` directory
//! too, unless that is the only copy and the metadata names its disk. It warns of records that may be missing, and
//! refuses damage that a crash cannot explain.

mod copy;
mod error;
pub mod first_start;
mod log_files;
mod metadata;
mod plan;
mod scan;
mod segment;
mod source;
pub mod startup;
mod target;
#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests;
mod text;
mod warnings;

use std::fmt;
use std::path::{Path, PathBuf};

pub use error::ImportError;
use error::refused;
use indicatif::HumanBytes;
use klamm_base::types::NodeId;
use plan::ImportPlan;
use source::KafkaNode;
use target::ImportTarget;

/// Returns true if the import has to stop. It is called between any two writes.
pub type Interrupt<'a> = &'a mut dyn FnMut() -> bool;

/// Result of an import.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Imported {
    /// Directory with klamm's files.
    pub directory: PathBuf,
    node_id: NodeId,
    cluster_id: String,
    /// Number of partitions and size of all logs; `None` if an earlier run has imported them.
    copied: Option<(usize, u64)>,
    /// Warnings that were logged, also by interrupted runs.
    warnings: Vec<String>,
}

impl fmt::Display for Imported {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { directory, node_id, cluster_id, copied, warnings } = self;
        let node = format!("node {node_id} of cluster {cluster_id}");
        let directory = directory.display();

        let Some((partitions, bytes)) = copied else {
            return write!(f, "{node} is already imported into {directory}");
        };
        write!(f, "imported {node} into {directory}: {partitions} partition(s), {}", HumanBytes(*bytes))?;
        if warnings.is_empty() {
            return Ok(());
        }
        write!(f, ", {} warning(s) in its file {}", warnings.len(), warnings::FILE)
    }
}

/// Imports the node with these directories. If one of them is `data` or lies in it, klamm's files go into a
/// subdirectory. Continues an import that was interrupted, and changes nothing after a complete one. Blocks.
///
/// # Errors
/// A message with the cause and the fix. No broker starts on what was written until then.
pub fn import(
    directories: &[PathBuf],
    data: &Path,
    interrupt: Interrupt<'_>,
) -> Result<Imported, ImportError> {
    let source = KafkaNode::open(directories)?;
    let target = ImportTarget::choose(data, &source)?;
    let mut imported = Imported {
        directory: target.path().to_owned(),
        node_id: source.node_id,
        cluster_id: source.cluster_id.clone(),
        copied: None,
        warnings: Vec::new(),
    };

    if !target.is_copied(&source)? {
        let plan = ImportPlan::new(&source)?;
        let _lock = target.lock()?;
        // Another import may have ended before the lock was taken.
        if !target.is_copied(&source)? {
            let (bytes, warnings) = copy_unchanged(&source, &plan, &target, interrupt)?;
            imported.copied = Some((plan.partitions.len(), bytes));
            imported.warnings = warnings;
        }
    }

    target.check_origin(&source)?;
    target.publish(interrupt)?;
    // The owner of an earlier run's copy is checked once its `meta.properties` is in place.
    target.is_copied(&source)?;
    Ok(imported)
}

/// Copies the logs, and checks that Kafka's files were the same all the time.
fn copy_unchanged(
    source: &KafkaNode,
    plan: &ImportPlan,
    target: &ImportTarget,
    interrupt: Interrupt<'_>,
) -> Result<(u64, Vec<String>), ImportError> {
    let copied = copy::run(source, plan, target, interrupt);
    if matches!(copied, Err(ImportError::Stopped)) {
        return copied;
    }
    if source.has_changed()? {
        target.discard()?;
        return Err(refused("Kafka's files changed during the import: stop Apache Kafka, and import again"));
    }
    match copied {
        Ok(_) => target.seal()?,
        // Kafka's files have to change before another attempt, which then starts over.
        Err(ImportError::Refused(_)) => target.discard()?,
        Err(ImportError::Stopped | ImportError::NoSpace { .. } | ImportError::Storage(_)) => {}
    }
    copied
}
