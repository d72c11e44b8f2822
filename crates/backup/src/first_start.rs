//! Repeats the steps of a restore that depend on the time and the configuration. The first start may be days later.

use std::path::Path;

use crate::error::{BackupError, Result, at};
use crate::layout::{self, AGES};
use crate::repair::{Repairs, Reset, commit_all, logs_of};
use crate::retention::{FirstSegments, hold_expired};
use klamm_base::process::private;
use klamm_base::types::TimestampMs;
use klamm_config::BrokerConfig;
use klamm_config::cluster::Controllers;
use klamm_config::dynamic::RELEASE_RETENTION;
use klamm_metadata::recover::{Recovery, ShortList};
use klamm_metadata::snapshot;
use klamm_quorum::offline::OfflineLog;

pub(crate) fn prepare(data: &Path, ages: &FirstSegments) -> Result<()> {
    private::replace_file(&data.join(AGES), serde_json::json!(ages).to_string().as_bytes()).map_err(at(data))
}

/// Holds expired records and renews committed offsets, at every attempt to start a restored node until its quorum has run.
///
/// # Errors
/// If the directory cannot be read or written.
pub fn hold_at_first_start(data: &Path, config: &BrokerConfig, now_ms: TimestampMs) -> Result<()> {
    let file = data.join(AGES);
    if !file.exists() {
        return Ok(());
    }
    // Records of an unknown age count as expired.
    let ages = serde_json::from_slice(&std::fs::read(&file).map_err(at(&file))?).unwrap_or_default();
    let opened = Recovery::examine(data, &Controllers::ThisNode)?;
    let (mut image, store) = (opened.original_image().clone(), opened.logs().store().clone());
    let logs = logs_of(&image, opened.logs());
    let renewal = Repairs::plan_with(&image, &logs, Reset::Contradicted, &[], Some(now_ms))?;
    let expired =
        hold_expired(&mut image, (store.properties().node_id, config), (&logs, &renewal), &ages, now_ms)?;
    drop((logs, opened));
    store.close()?;
    drop(store);
    let values = snapshot::values(&image).map_err(|problem| BackupError::Failed(problem.to_string()))?;
    let log = OfflineLog::open(data)?;
    if log.amend_start(values.into_iter())? {
        renewal.apply(&image, log.logs())?;
        commit_all(&image, log.logs())?;
        if !expired.is_empty() {
            let (partitions, release) = (ShortList(&expired).to_string(), RELEASE_RETENTION);
            klamm_base::warn!(
                partitions,
                release,
                "retention is on hold, as it would delete restored records"
            );
        }
    }
    Ok(log.logs().store().close()?)
}

/// Spares later starts the work of [`hold_at_first_start`], which has no effect any more.
pub fn finish_first_start(data: &Path) {
    // After a failure, the next start tries again.
    let _ = layout::remove(&data.join(AGES));
}
