//! What a restore has brought back, what it has not, and how to start the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::path::Path;

use crate::extend::TierExtension;
use crate::founding::RestoredIdentity;
use crate::manifest::BackupManifest;
use crate::repair::Repairs;
use crate::report::{self, RestoredPartition};
use crate::retention;
use crate::tiered::TieredLog;
use crate::verdict::{BackupAssessment, BackupState};
use klamm_base::process::shell::ShellCommand;
use klamm_command::{join, print_aligned};
use klamm_metadata::MetadataImage;
use klamm_metadata::recover::ShortList;
use klamm_remote::{DEFAULT_PARTITIONS, TOPIC as REMOTE_TOPIC};

type Output<'a> = &'a mut (dyn Write + Send);

const COLUMNS: [(&str, usize); 5] = [("TOPIC", 5), ("PARTITION", 9), ("START", 5), ("END", 3), ("LOST", 0)];
pub(crate) const SKEW: &str = "Warning: the checkpoints of the nodes are not one point in time. A transaction that ended \
                               while the backup began may be incomplete.";
const UNEQUAL: &str = "Warning: the original nodes had different defaults for topics, which the manifest lists. Those of \
                       the first one above apply.";
const TIERED: &str = "Warning: the cluster uses tiered storage, which the backup does not contain. If the original cluster \
                      is gone, restore with --remote too, which adds the newer records. Otherwise start the node with its \
                      --remote: it reads there, but copies and deletes nothing until you delete the object klamm/owner.";
const SECURED: &str = "Warning: the cluster has users or ACLs. Add its security options to the command below. To \
                       only export a topic, add the --override that a start without them prints.";

/// What a restore takes from a backup.
#[derive(Debug)]
pub(crate) struct RestoredBackup {
    pub manifest: BackupManifest,
    pub partitions: Vec<RestoredPartition>,
    pub verdict: BackupAssessment,
    /// Ids of the backups that the restore passes over.
    pub newer: Vec<String>,
}

/// Result of a restore, or of its dry run.
#[derive(Debug)]
pub(crate) struct RestoreOutcome {
    pub backed: Option<RestoredBackup>,
    extension: Option<TierExtension>,
    repairs: Repairs,
    /// Defaults for topics that the original had in its configuration.
    defaults: BTreeMap<String, String>,
    warnings: Vec<&'static str>,
    /// Number of partitions of the topic of tiered storage, unless it is the default.
    remote_partitions: Option<i32>,
    pub identity: RestoredIdentity,
    is_dry_run: bool,
}

/// Options of the restore that the start of the node repeats.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StartOptions<'a> {
    pub data: &'a Path,
    pub remote: Option<&'a str>,
    pub instance_credentials: bool,
}

impl RestoreOutcome {
    pub fn new(
        image: &MetadataImage,
        backed: Option<RestoredBackup>,
        extension: Option<TierExtension>,
        repairs: Repairs,
        defaults: BTreeMap<String, String>,
        identity: RestoredIdentity,
        is_dry_run: bool,
    ) -> Self {
        let manifest = backed.as_ref().map(|backed| &backed.manifest);
        let remote = image.topics.get(REMOTE_TOPIC);
        let has_unequal_defaults = manifest.is_some_and(|manifest| {
            manifest.nodes.iter().any(|node| node.topic_defaults != manifest.nodes[0].topic_defaults)
        });
        let is_secured =
            image.security.credentials().next().is_some() || image.security.acls_with_ids().next().is_some();

        let warnings = [
            (image.brokers.len() > 1 && manifest.is_some_and(|manifest| !manifest.is_consistent), SKEW),
            (has_unequal_defaults, UNEQUAL),
            (remote.is_some() && extension.is_none(), TIERED),
            (is_secured && !identity.is_configured, SECURED),
        ];

        Self {
            warnings: warnings.into_iter().filter_map(|(applies, text)| applies.then_some(text)).collect(),
            remote_partitions: remote
                .map(|topic| topic.partition_count())
                .filter(|count| *count != DEFAULT_PARTITIONS),
            backed,
            extension,
            repairs,
            defaults,
            identity,
            is_dry_run,
        }
    }

    /// Says how the new cluster secures the location of its backups. With newer backups, the report's warning does.
    pub fn takeover_advice(&self) -> Option<String> {
        let backed = self.backed.as_ref().filter(|backed| backed.newer.is_empty() && !self.is_dry_run)?;
        Some(format!(
            "If this cluster replaces the original, back it up with --take-over {}. Otherwise the original stops its \
             backups if it returns.",
            backed.manifest.id()?
        ))
    }

    pub fn print(&self, output: Output<'_>, start: StartOptions<'_>) -> io::Result<()> {
        if let Some(backed) = &self.backed {
            print_backup(output, backed)?;
        }
        if let Some(extension) = &self.extension {
            print_bucket(output, extension, self.backed.is_some())?;
        }
        write!(output, "{}", self.repairs)?;

        let pairs = join(self.defaults.iter().map(|(name, value)| format!("{name}={value}")), ", ");
        if !pairs.is_empty() {
            writeln!(
                output,
                "The original's defaults for topics apply until a node's configuration sets them: {pairs}."
            )?;
        }
        retention::report(output)?;
        for warning in &self.warnings {
            writeln!(output, "{warning}")?;
        }

        if self.is_dry_run {
            return writeln!(output, "Dry run: nothing was changed.");
        }

        let RestoredIdentity { node_id, cluster_id, voters, is_configured } = &self.identity;

        let data = start.data.display();
        if *is_configured {
            let others = join(voters.iter().filter(|id| *id != node_id), ", ");
            let then = if voters.is_empty() {
                " It has the only replicas: in a cluster, let empty nodes join it, and run klamm rebalance with \
                 --replication-factor."
                    .to_owned()
            } else if others.is_empty() {
                String::new()
            } else {
                format!(
                    " Only then start node(s) {others} with empty directories, this once with --override \
                     klamm.cluster.auto.create=true: they get their replicas from it."
                )
            };
            return writeln!(
                output,
                "Restored as node {node_id} of the new cluster {cluster_id}, in {data}.\nStart it as usual.{then} \
                 Restart all clients."
            );
        }

        let mut command = ShellCommand::new("klamm");
        if let Some(url) = start.remote.or_else(|| self.backed.as_ref()?.manifest.remote.as_deref()) {
            command = command.option("--remote", url);
            if start.instance_credentials {
                command = command.literal("--override klamm.remote.instance.credentials=true");
            }
            if let Some(count) = self.remote_partitions {
                command = command.option(
                    "--override",
                    format!("rlmm.config.remote.log.metadata.topic.num.partitions={count}"),
                );
            }
        }
        let command = command.option("--data-dir", data).option("--override", format!("node.id={node_id}"));
        writeln!(
            output,
            "Restored as node {node_id} of the new single-node cluster {cluster_id}. Restart all clients after you start it:\n  \
             {command}"
        )
    }
}

fn print_backup(
    output: Output<'_>,
    RestoredBackup { manifest, partitions, verdict, newer }: &RestoredBackup,
) -> io::Result<()> {
    let BackupManifest { cluster_id, created, nodes, .. } = manifest;
    let nodes = join(nodes.iter().map(|node| node.id), ", ");
    let checked = if verdict.state == BackupState::Damaged { "It is DAMAGED" } else { "All checksums match" };
    writeln!(output, "Backup of cluster {cluster_id} at {created}, with node(s) {nodes}. {checked}.")?;
    if !manifest.writer.spared().is_empty() {
        writeln!(
            output,
            "A restored cluster has made this backup ({}). If that was only a trial, find the original's last \
             backup with klamm backup --list, and restore it with --id.",
            manifest.writer.lineage
        )?;
    }
    report::print(output, partitions)?;
    write!(output, "{}", verdict.lacks)?;
    let Some(newest) = newer.last() else { return Ok(()) };
    writeln!(
        output,
        "Warning: this passes over {} newer backup(s): {}. klamm backup --list shows what they lack, and --id restores one. \
         The new cluster continues the backups in this location only after klamm backup --take-over {newest}.",
        newer.len(),
        ShortList(newer)
    )
}

fn print_bucket(output: Output<'_>, extension: &TierExtension, has_backup: bool) -> io::Result<()> {
    let TierExtension { taken_ms, tiered, notes, replaced, empty, unknown, groups, .. } = extension;
    let mut logs: Vec<_> = tiered.iter().collect();
    logs.sort_by_key(|((_, number), log)| (&log.topic, *number));

    if has_backup {
        let count = logs.len();
        writeln!(
            output,
            "Tiered storage has newer records of {count} more partition(s). Offsets, ACLs and users are the backup's."
        )?;
    } else {
        let taken = jiff::Timestamp::from_second(taken_ms / 1_000).unwrap_or_default();
        let count = groups.len();
        writeln!(
            output,
            "Configurations, ACLs, users, schemas and the offsets of {count} group(s) are as of {taken}."
        )?;
    }

    let mut rows = Vec::new();
    for ((_, number), TieredLog { topic, start, lost, .. }) in &logs {
        let lost = if lost.is_empty() { "none known".to_owned() } else { lost.join(", ") };
        rows.push(vec![
            topic.to_string(),
            number.to_string(),
            start.log_start.to_string(),
            start.log_end.to_string(),
            lost,
        ]);
    }
    if !rows.is_empty() {
        print_aligned(output, &COLUMNS, &rows)?;
    }
    for note in notes.values() {
        writeln!(output, "Warning: {note}.")?;
    }

    let unconfirmed = logs.iter().filter(|(_, log)| !log.is_confirmed);
    let has_transactions = |log: &&TieredLog| {
        log.start
            .producers
            .iter()
            .any(|producer| producer.coordinator_epoch >= 0 || producer.transaction_start.is_some())
    };
    let transactional = tiered.values().filter(|_| has_backup).filter(has_transactions).map(|log| &log.topic);
    let groups_text = if has_backup {
        "These groups resume at their offsets of the backup, and process the later records again"
    } else {
        "Warning: records after the last copied segments are lost, so these groups may resume after input whose output is \
         lost. To recompute it, rewind them with klamm consumer-groups --reset-offsets before they start"
    };

    let lists = [
        (
            "Warning: the snapshot does not confirm the last segment of these partitions: their leader was offline, its \
             clock was behind, or a node was started from an older copy of its directory. After the latter, an earlier \
             restore or an unclean election, check their last records",
            join(unconfirmed.map(|((_, number), log)| format!("{}-{number}", log.topic)), ", "),
        ),
        (
            "Warning: these topics were deleted and created again after the backup. They have only the newer records, and \
             their groups begin at the start; --keep-topic restores the backup's instead",
            join(replaced, ", "),
        ),
        ("These topics are not tiered, and restart empty", join(empty, ", ")),
        (
            "Warning: the bucket has segments of partitions that were deleted, or not yet tiered at the time of the \
             snapshot. They are neither restored nor deleted",
            join(unknown, ", "),
        ),
        (groups_text, join(groups.iter().map(|group| group.escape_debug()), ", ")),
        (
            "Warning: transactions after the backup may be partial, and an exactly-once job writes them again. To avoid \
             both, restore again with --keep-topic for its output among these topics",
            join(BTreeSet::from_iter(transactional), ","),
        ),
    ];
    for (text, names) in lists {
        if !names.is_empty() {
            writeln!(output, "{text}: {names}.")?;
        }
    }
    Ok(())
}
