//! `klamm restore`: turns a backup into the data directory of a new single-node cluster.
//!
//! The node with the newest metadata is the base. It gets the better replicas of the other nodes, and is then recovered as
//! after the loss of its quorum. A new cluster id keeps it apart from any node of the original cluster.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::Path;

use crate::coverage::{self, View};
use crate::error::{Result, at, damaged};
use crate::manifest::{self, Manifest};
use crate::pace::Pace;
use crate::repair::{Repairs, Reset};
use crate::report::{self, Restored};
use crate::source::{self, Placement};
use crate::target::{NewDataDirectory, STAGING};
use crate::{merge, retention, room};
use klamm_base::clock::Clock;
use klamm_base::process::{private, shell};
use klamm_base::types::{NodeId, kafka_id, random_kafka_id};
use klamm_client::failure::Failure;
use klamm_config::cluster::Controllers;
use klamm_config::meta_properties::{self, MetaProperties};
use klamm_metadata::Image;
use klamm_metadata::recover::Recovery;
use klamm_remote::TOPIC as REMOTE_TOPIC;
use klamm_storage::{Durability, Key, Ops};

const SKEW: &str = "Warning: the original cluster had several nodes, whose replicas advance independently. A transaction \
                    that ended while the backup began may be incomplete.";
const UNEQUAL: &str = "Warning: the original nodes had different defaults for topics, which manifest.json lists. Those of \
                       the restored node apply.";
const TIERED: &str = "Warning: the cluster uses tiered storage, which the backup does not contain. Add its --remote below: \
                      the node reads there, but copies and deletes nothing until you delete the object klamm/owner. Do \
                      that only if the original cluster is gone.";

/// Result of a restore, or of its dry run.
#[derive(Debug)]
pub(crate) struct Outcome {
    manifest: Manifest,
    node: NodeId,
    pub partitions: Vec<Restored>,
    repairs: Repairs,
    /// Defaults for topics that the new cluster stores, because the original had them in its configuration.
    defaults: BTreeMap<String, String>,
    /// Partitions with records beyond their retention.
    expired: Vec<String>,
    warnings: Vec<&'static str>,
    /// Id of the new cluster; `None` after a dry run.
    pub cluster_id: Option<String>,
}

pub(crate) fn run(backup: &Path, data: &Path, is_dry_run: bool, pace: Pace<'_>) -> Result<Outcome> {
    let manifest = Manifest::read(backup)?;
    let nodes = manifest.newest_first();
    let base = *nodes.first().ok_or_else(|| damaged(&backup.join(manifest::FILE), "lists no node"))?;
    let leftovers = [NewDataDirectory::check(data)?, vec![data.join(STAGING)]].concat();
    room::check(data, &leftovers, base.bytes())?;
    let linked = nodes.iter().skip(usize::from(!is_dry_run)).flat_map(|node| &node.files);
    let scratch = room::scratch(&std::env::temp_dir(), linked.map(|file| (file.path.as_str(), file.bytes)))?;
    let target = if is_dry_run { None } else { Some(NewDataDirectory::begin(data)?) };
    let stage = pace.stage("verified", nodes.iter().map(|node| node.bytes()).sum());
    let mut opened = Vec::new();
    for node in &nodes {
        let linked = manifest::node_directory(scratch.path(), node.id);
        let (placed, placement) = match target.as_ref().filter(|_| opened.is_empty()) {
            Some(target) => (target.staging(), Placement::Copy),
            None => (linked.as_path(), Placement::Link),
        };
        source::place(backup, node, placed, placement, &stage)?;
        opened.push(source::open(placed, backup, &manifest.cluster_id, node)?);
    }
    drop(stage);
    let defaults = opened[0].add_defaults(&base.topic_defaults)?;
    let views = View::all(&nodes, &opened)?;
    let View { image, logs, .. } = views[0];
    let chosen = merge::choose(image, views.iter().map(|view| view.logs));
    let merged: u64 = merge::foreign(&chosen, logs).iter().map(|log| log.size_bytes()).sum();
    room::check(data, &leftovers, base.bytes().saturating_add(merged))?;
    let partitions = coverage::describe(image, &chosen, &views);
    let expired = retention::expired(opened[0].image(), base.id, &chosen, Clock::system().now_ms());
    let repairs = Repairs::plan(image, &chosen, Reset::All)?;
    let warnings = [
        (image.brokers.len() > 1, SKEW),
        (nodes.iter().any(|node| node.topic_defaults != base.topic_defaults), UNEQUAL),
        (image.topics.get(REMOTE_TOPIC).is_some(), TIERED),
    ];
    let warnings = warnings
        .into_iter()
        .filter_map(|(applies, text)| applies.then_some(text))
        .chain(security_warning(image))
        .collect();
    let mut cluster_id = None;
    if let Some(target) = target {
        merge::gather(&chosen, logs, pace)?;
        drop((chosen, opened));
        pace.check()?;
        cluster_id = Some(restart_with(target.staging(), &repairs, &defaults)?);
        target.finish(pace)?;
    }
    let node = base.id;
    Ok(Outcome { manifest, node, partitions, repairs, defaults, expired, warnings, cluster_id })
}

pub(crate) fn security_warning(image: &Image) -> Option<&'static str> {
    let is_secured =
        image.security.credentials().next().is_some() || image.security.acls_with_ids().next().is_some();
    is_secured.then_some(
        "Warning: the cluster has users or ACLs. Add its security options to the command below, or anybody can connect, \
         and the users of --user are removed.",
    )
}

/// Repairs a node, and makes it the only one of a cluster with a new id, which is returned.
pub(crate) fn become_new_cluster(directory: &Path, repairs: &Repairs) -> Result<String> {
    restart_with(directory, repairs, &BTreeMap::new())
}

/// As [`become_new_cluster`], with defaults for all its brokers.
fn restart_with(directory: &Path, repairs: &Repairs, defaults: &BTreeMap<String, String>) -> Result<String> {
    let mut recovery = Recovery::examine(directory, &Controllers::ThisNode)?;
    recovery.add_defaults(defaults)?;
    let store = recovery.logs().store().clone();
    repairs.apply(recovery.image(), recovery.logs())?;
    recovery.apply()?;
    let cluster_id = kafka_id(random_kafka_id(&mut rand::rng()));
    let properties = MetaProperties { cluster_id: cluster_id.clone(), ..store.properties().clone() }.render();
    let mut ops = Ops::new();
    ops.put(&Key::MetaProperties, properties.clone());
    // The node has lost records, even if the operating system has kept running.
    ops.delete(&Key::BootId);
    store.commit_blocking(ops, Durability::Disk)?;
    store.close()?;
    let file = directory.join(meta_properties::FILE);
    private::replace_file(&file, properties.as_bytes()).map_err(at(&file))?;
    Ok(cluster_id)
}

impl Outcome {
    pub fn print(&self, output: &mut (dyn Write + Send), data: &Path) -> std::result::Result<(), Failure> {
        let Manifest { cluster_id, created, nodes, .. } = &self.manifest;
        let nodes = klamm_command::join(nodes.iter().map(|node| node.id), ", ");
        writeln!(
            output,
            "Backup of cluster {cluster_id} at {created}, with node(s) {nodes}. All checksums match."
        )?;
        report::print(output, &self.partitions)?;
        write!(output, "{}", self.repairs)?;
        if !self.defaults.is_empty() {
            let pairs = self.defaults.iter().map(|(name, value)| format!("{name}={value}"));
            let pairs = klamm_command::join(pairs, ", ");
            writeln!(
                output,
                "The node's defaults for topics become dynamic defaults of the cluster: {pairs}."
            )?;
        }
        let options = retention::warn(output, &self.expired)?;
        self.warnings.iter().try_for_each(|warning| writeln!(output, "{warning}"))?;
        let (node, data) = (self.node, shell::word(&data.display().to_string()));
        match &self.cluster_id {
            None => writeln!(output, "Dry run: nothing was changed.")?,
            Some(id) => writeln!(
                output,
                "Restored as node {node} of the new single-node cluster {id}. Restart all clients after you start it:\n  \
                 klamm --data-dir {data}{options} --override node.id={node}"
            )?,
        }
        Ok(())
    }
}
