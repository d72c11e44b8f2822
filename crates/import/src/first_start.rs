//! Compares the configuration of the first start with what the imported data shows of Kafka's, which is not in its
//! directories.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use serde::{Deserialize, Serialize};

use crate::error::{At as _, ImportError, refused};
use crate::plan::{ImportPlan, LogPlan};
use crate::text;
use klamm_base::process::private;
use klamm_base::types::{TimestampMs, datetime};
use klamm_config::topic::broker_synonyms;
use klamm_config::{BrokerConfig, TopicConfig};
use klamm_log::LogManager;
use klamm_metadata::{ConfigResource, MetadataImage};

/// Exists from the import until a start has succeeded.
const FILE: &str = "imported-unchecked.json";
/// Far longer than Kafka takes to delete an expired segment, and than the downtime of a migration.
const MARGIN_MS: i64 = 86_400_000;
const RETENTION: &str = "retention.ms";

#[derive(Serialize, Deserialize)]
struct Evidence {
    /// Time of Kafka's last metadata record. A running controller writes two per second.
    stopped_ms: TimestampMs,
    /// Topics without a retention of their own, of which Kafka kept records beyond the default.
    kept: Vec<String>,
}

fn sets_retention(has: impl Fn(&str) -> bool) -> bool {
    broker_synonyms(RETENTION).iter().any(|(key, _)| has(key))
}

/// True if the metadata leaves the retention of a topic to the configuration file.
fn inherits_retention(image: &MetadataImage, broker: &ConfigResource, topic: &str) -> bool {
    let value = |resource: &ConfigResource, key: &str| image.config(resource)?.get(key);
    let default = |key: &str| value(broker, key).or_else(|| value(&ConfigResource::cluster(), key));
    let topic = ConfigResource::topic(topic);
    let policy = value(&topic, "cleanup.policy").or_else(|| default("log.cleanup.policy"));
    policy.is_none_or(|policy| policy.contains("delete"))
        && value(&topic, RETENTION).is_none()
        && !sets_retention(|key| default(key).is_some())
}

/// Records the evidence of the copied logs.
pub(crate) fn record(plan: &ImportPlan, logs: &LogManager) -> Result<(), ImportError> {
    let segments = |plan: &LogPlan| {
        let log = logs.get(plan.topic_id, plan.name.1);
        log.into_iter().flat_map(|log| log.tier_state().segments).filter(|segment| segment.bytes > 0)
    };
    let image = &plan.metadata.image;
    let metadata = &plan.metadata.log;

    let last = segments(metadata).map(|segment| segment.largest_timestamp).max();
    // The log may end with its snapshot.
    let stopped_ms = last.or(metadata.files.segments.last().map(|file| file.modified_ms)).unwrap_or(0);
    let limit_ms = stopped_ms - TopicConfig::default().retention_ms - MARGIN_MS;

    let mut evidence = Evidence { stopped_ms, kept: Vec::new() };
    let broker = ConfigResource::broker(logs.store().properties().node_id);
    for log in &plan.partitions {
        if image.topics.by_id(log.topic_id).is_some()
            && inherits_retention(image, &broker, &log.name.0)
            && segments(log).next().is_some_and(|first| first.largest_timestamp < limit_ms)
        {
            evidence.kept.push(log.name.0.clone());
        }
    }
    evidence.kept.dedup();

    let path = logs.store().directory().join(FILE);
    let json = serde_json::to_vec(&evidence).map_err(io::Error::other).at(&path)?;
    private::replace_file(&path, &json).at(&path)
}

/// Checks the first start after an import, and returns warnings.
///
/// # Errors
/// The configuration would delete records that Kafka kept.
pub fn check(
    directory: &Path,
    config: &BrokerConfig,
    now_ms: TimestampMs,
) -> Result<Vec<String>, ImportError> {
    let path = directory.join(FILE);
    let parse = |text: &str| serde_json::from_str(text).map_err(|error| error.to_string());
    let Some(Evidence { stopped_ms, kept }) = text::read(&path, parse, "delete it")? else {
        return Ok(Vec::new());
    };

    let is_set = |key: &str| config.layers.statics.contains_key(key);
    // Kafka does not start without this key.
    let may_be_kafkas = is_set("process.roles");
    let mut warnings = Vec::new();

    if !sets_retention(is_set) && TopicConfig::resolve(&BTreeMap::new(), config).deletes() {
        let fix = "start klamm with Kafka's server.properties, or set log.retention.hours (-1 keeps all records, and 168 \
                   is the default)";
        if let Some(topic) = kept.first() {
            return Err(refused(format!(
                "the default retention of 7 days deletes records that Apache Kafka kept, in {} topic(s) such as {topic}: {fix}",
                kept.len()
            )));
        }
        if !may_be_kafkas {
            return Err(refused(format!(
                "imported topics without retention.ms would keep records for 7 days: {fix}"
            )));
        }
    }

    if (1..now_ms - MARGIN_MS).contains(&stopped_ms) {
        let problem = format!(
            "this is the first start on a copy of a Kafka node that stopped at {}. If klamm has run in its place since, \
             the copy is outdated: stop klamm, and mount its volume or replace the node",
            datetime::format_iso(stopped_ms)
        );
        warnings.push(problem);
    }

    Ok(warnings)
}

/// Ends the checks, once a node has started.
pub fn finish(directory: &Path) {
    // Most directories have no such file. After another failure, the next start is checked too.
    let _ = fs::remove_file(directory.join(FILE));
}
