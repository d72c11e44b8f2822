//! Conditions that an operator should act on: the one list behind `klamm doctor`, the console and the metric of problems.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Weak};

use indicatif::HumanBytes;

use super::cluster::{clocks, listener_names, vote};
use super::{BrokerHandles, lag};
use klamm_activity::Problem;
use klamm_activity::positions::{STUCK_PROBLEM_MS, TopicLag};
use klamm_activity::problems::{ClassifiedProblem, Names, PartitionProblems, ProblemKind, Replication};
use klamm_activity::text::{self, sentence};
use klamm_base::platform;
use klamm_base::types::datetime::format_iso;
use klamm_base::types::{CLUSTER_METADATA_TOPIC_ID, TimestampMs};
use klamm_config::dynamic::{BACKUP_DAMAGE, RELEASE_RETENTION, RETENTION_HOLD, UNCLEAN_ELECTIONS};
use klamm_config::listener::host_port;
use klamm_config::topic::is_restoring;
use klamm_log::Partition;
use klamm_metadata::controller::topics::spread_replicas;
use klamm_metadata::image::{BrokerImage, ConfigResource, MetadataImage, TopicImage};
use klamm_metadata::unclean_elections;
use klamm_security::acl::{CLUSTER, ResourceType};
use klamm_security::tls::CertificateValidity;
use klamm_storage::StoreHealth;

/// A disk is nearly full with less than a tenth of it free, and less than this.
const LOW_DISK_BYTES: u64 = 2 << 30;
/// Time beyond `transaction.max.timeout.ms` after which an open transaction hangs, as in Kafka's metric of late ones.
const LATE_TRANSACTION_MS: i64 = 300_000;
/// Time for which damage in the backup location is reported. A daily backup renews it while the damage lasts.
const BACKUP_DAMAGE_MS: u64 = 26 * 3_600_000;

/// Tells whether the user may describe a topic or a group. Problems leave out the others.
pub type VisibilityCheck<'a> = &'a dyn Fn(ResourceType, &str) -> bool;

/// Problems that follow from the metadata and the quorum, and are the same on every node.
pub fn of_cluster(broker: &BrokerHandles, sees: VisibilityCheck<'_>) -> Vec<ClassifiedProblem> {
    let config = broker.metadata.broker_config();
    let image = broker.metadata.image();
    let partitions = partition_health(&image, config.min_insync_replicas, sees);
    let listener = config.inter_broker_listener_name.as_deref().unwrap_or("PLAINTEXT");

    let mut problems = Vec::new();
    for fenced in image.brokers.values().filter(|node| node.fenced) {
        problems.push(node_down(fenced, listener));
    }

    if sees(ResourceType::Cluster, CLUSTER) {
        problems.extend(broker.activity.voters.lock().findings(|id| image.brokers.contains_key(&id)));
        problems.extend(unenforcing_controller(broker, &image));
        for running in image.brokers.values().filter(|node| !node.fenced) {
            problems.extend(listener_names::missing(&image, running.id, &running.endpoints));
        }
        problems.extend(damaged_backup(&image, broker.clock.now_ms()));
    }

    let first_running = image.brokers.values().find(|node| !node.fenced);
    problems.extend(partitions.failures(&broker_address(first_running, listener)));
    problems.extend(unclean_election(&image, broker.clock.now_ms(), sees));
    problems.extend(held_topics(broker, sees));
    problems.extend(unfinished_restores(&image, sees));

    // Nobody expects a single broker to survive its own loss.
    if image.brokers.len() > 1 {
        problems.extend(partitions.risks());
        if let Some(problem) = few_voters(broker)
            && sees(ResourceType::Cluster, CLUSTER)
        {
            problems.push(problem);
        }
    }
    problems
}

/// Classifies the partitions of all visible topics by their leaders and replicas.
fn partition_health<'a>(
    image: &'a MetadataImage,
    default_min_isr: i32,
    sees: VisibilityCheck<'_>,
) -> PartitionProblems<'a> {
    let is_up = |id| image.brokers.get(&id).is_some_and(|node| !node.fenced);

    let mut partitions = PartitionProblems::default();
    for topic in image.topics.iter().filter(|topic| sees(ResourceType::Topic, &topic.name)) {
        let min_isr = min_isr(image, topic, default_min_isr);
        for (index, partition) in topic.partitions() {
            let replicas = &partition.replicas;
            let offline: Vec<_> = replicas
                .iter()
                .copied()
                .filter(|id| !is_up(*id) || !image.may_have_log(partition, *id))
                .collect();
            let replication = Replication {
                has_leader: is_up(partition.serving_leader()),
                replicas,
                isr: &partition.isr,
                offline: &offline,
                min_isr,
            };
            partitions.add(&topic.name, index, replication);
        }
    }
    partitions
}

/// Address of a broker for a message: that of `listener`, else its first one, else a placeholder.
fn broker_address(node: Option<&Arc<BrokerImage>>, listener: &str) -> String {
    match node.and_then(|node| node.endpoint(listener).or(node.endpoints.first())) {
        Some(endpoint) => host_port(&endpoint.host, endpoint.port),
        None => "HOST:PORT".to_owned(),
    }
}

fn node_down(node: &Arc<BrokerImage>, listener: &str) -> ClassifiedProblem {
    let id = node.id;
    let address = broker_address(Some(node), listener);

    let cause = format!(
        "Broker {id} at {address} is fenced: it has stopped, is starting, or cannot reach the controller."
    );
    let fix = format!(
        "Start it, or read its log. If it is gone for good, start a replacement with node id {id}. To shrink the cluster \
         instead, run `klamm decommission {id}`."
    );
    ProblemKind::NodeDown.found(cause, &fix).titled(format!("Node {id} is down"))
}

/// `min.insync.replicas` of a topic. Resolving the whole configuration of every topic would cost many times as much.
pub(super) fn min_isr(image: &MetadataImage, topic: &TopicImage, default: i32) -> usize {
    let overrides = image.config(&ConfigResource::topic(Arc::clone(&topic.name)));
    let min_isr = overrides.and_then(|values| values.get("min.insync.replicas")?.trim().parse().ok());
    usize::try_from(min_isr.unwrap_or(default)).unwrap_or(1)
}

fn unclean_election(
    image: &MetadataImage,
    now_ms: TimestampMs,
    sees: VisibilityCheck<'_>,
) -> Option<ClassifiedProblem> {
    let mut elections = unclean_elections::recent(image, now_ms);
    elections.retain(|election| sees(ResourceType::Topic, &election.topic));
    let last_ms = elections.first()?.at_ms;

    // Internal topics come last, so that they do not displace the user's own.
    elections.sort_by_key(|election| election.topic.starts_with('_'));
    let mut names = Names::default();
    for election in &elections {
        names.add(election);
    }

    let cause = format!(
        "Partitions had an unclean leader election, the last one at {}, and may have lost acknowledged records: {names}.",
        format_iso(last_ms)
    );
    let fix = format!(
        "Start their former leaders with their data, which then set aside the records that only they have, and tell the \
         owners of the topics. This warning ends after a day, or with `klamm configs --alter --entity-type brokers \
         --entity-default --delete-config {UNCLEAN_ELECTIONS}`."
    );
    Some(ProblemKind::UncleanElection.found(cause, &fix).titled("Unclean leader election".to_owned()))
}

fn damaged_backup(image: &MetadataImage, now_ms: TimestampMs) -> Option<ClassifiedProblem> {
    let found_ms: TimestampMs = image.config(&ConfigResource::cluster())?.get(BACKUP_DAMAGE)?.parse().ok()?;
    if found_ms.abs_diff(now_ms) >= BACKUP_DAMAGE_MS {
        return None;
    }

    let cause = format!("`klamm backup` found damage in its location at {}.", format_iso(found_ms));
    let fix = format!(
        "Check the location's storage, and find the backups that could not be repaired with `klamm backup LOCATION --list`. \
         This warning ends 26 hours after the last run that finds damage, or with `klamm configs --alter --entity-type \
         brokers --entity-default --delete-config {BACKUP_DAMAGE}`."
    );
    Some(ProblemKind::DamagedBackup.found(cause, &fix).titled("The backup location has damage".to_owned()))
}

fn held_topics(broker: &BrokerHandles, sees: VisibilityCheck<'_>) -> Option<ClassifiedProblem> {
    let config = broker.metadata.broker_config();
    let mut names = Names::default();
    for name in config.held_topics() {
        if sees(ResourceType::Topic, name) {
            names.add(text::name(name));
        }
    }
    if names.is_empty() {
        return None;
    }

    // The hold may be set in the node's own configuration, in the cluster's metadata, or in both.
    let (static_config, _) = config.with_stored(&BTreeMap::new(), &BTreeMap::new());
    let is_static = static_config.held_topics().next().is_some();
    let is_stored = broker
        .metadata
        .image()
        .config(&ConfigResource::cluster())
        .is_some_and(|values| values.contains_key(RETENTION_HOLD));
    let edit = format!("remove {RETENTION_HOLD} from this node's configuration and restart it");
    let release = if !is_static {
        format!("run `{RELEASE_RETENTION}`")
    } else if is_stored {
        format!("run `{RELEASE_RETENTION}`, {edit}")
    } else {
        edit
    };

    let cause =
        format!("Retention deletes nothing from these topics, so that their restored records stay: {names}.");
    let fix = format!(
        "Raise the retention of the topics whose old records you need, and let the consumers catch up. Then {release}."
    );
    Some(ProblemKind::RetentionHeld.found(cause, &fix).titled("Retention is on hold".to_owned()))
}

fn unfinished_restores(image: &MetadataImage, sees: VisibilityCheck<'_>) -> Option<ClassifiedProblem> {
    let mut names = Names::default();
    for (resource, values) in image.configs() {
        if is_restoring(values) && sees(ResourceType::Topic, &resource.name) {
            names.add(text::name(&resource.name));
        }
    }
    if names.is_empty() {
        return None;
    }

    let cause = format!(
        "Producers cannot write to these topics until `klamm restore --topic` has finished: {names}."
    );
    let fix = "If that command no longer runs, run it again. It continues where it stopped.";
    Some(ProblemKind::UnfinishedRestore.found(cause, fix).titled("A restore is unfinished".to_owned()))
}

fn few_voters(broker: &BrokerHandles) -> Option<ClassifiedProblem> {
    let voters = broker.metadata.quorum().status()?.voters;
    if !(1..3).contains(&voters) {
        return None;
    }

    let cause = format!(
        "The quorum has {voters} voter(s). Losing one would stop leader elections and all changes to topics."
    );
    Some(
        ProblemKind::FewVoters
            .found(cause, "Run three controllers.")
            .titled("The quorum survives no failure".to_owned()),
    )
}

/// Problems of this node and of the groups that it coordinates, the critical ones first.
pub(crate) fn of_node(broker: &BrokerHandles, sees: VisibilityCheck<'_>) -> Vec<ClassifiedProblem> {
    let mut problems = Vec::new();
    add_store_problems(broker, &mut problems);
    add_log_problems(broker, &mut problems);
    add_damage_problems(broker, sees, &mut problems);
    add_membership_problems(broker, &mut problems);
    add_security_problems(broker, &mut problems);
    problems.extend(few_replicas(broker));
    problems.extend(tiered_storage_problem(broker));
    problems.extend(hanging_transactions(broker));
    problems.extend(stuck_groups(broker, sees));

    problems.sort_by_key(|found| !found.problem.is_critical);
    problems
}

/// Names one partition of each group.
fn stuck_groups(broker: &BrokerHandles, sees: VisibilityCheck<'_>) -> Option<ClassifiedProblem> {
    let mut names = Names::default();
    for group in lag::stuck_groups(broker) {
        if !sees(ResourceType::Group, &group.group) {
            continue;
        }
        for TopicLag { topic, partitions } in &group.topics {
            if let Some(stuck) = partitions.iter().find(|partition| partition.is_stuck(STUCK_PROBLEM_MS))
                && sees(ResourceType::Topic, topic)
            {
                let group_id = text::name(&group.group);
                names.add(format_args!("{group_id} at offset {} of {topic}-{}", stuck.next, stuck.partition));
                break;
            }
        }
    }
    if names.is_empty() {
        return None;
    }

    let minutes = STUCK_PROBLEM_MS / 60_000;
    let cause = format!(
        "Groups have not advanced for {minutes} minutes, though records wait or get skipped or deleted: {names}."
    );
    let fix = "Read the logs of their consumers, which may fail on that record or not commit. The group's page in the \
               console shows other causes.";
    Some(ProblemKind::StuckGroup.found(cause, fix))
}

const FULL_DISK_FIX: &str = "Enlarge the disk. Compacted topics are cleaned now, unless `min.compaction.lag.ms` prevents it. \
                             Deleting topics or lowering their `retention.ms` or `retention.bytes` also frees \
                             space, but removes records permanently, whether or not they were consumed.";

fn store_failure(health: &StoreHealth) -> ClassifiedProblem {
    let cause = sentence(&health.to_string());
    let fix = if health.is_broken() {
        "Copy the data directory if it is readable, repair the disk, and restart the node."
    } else if health.accepts_records() {
        "Copy the data directory, then replace the disk. The node gets its partitions back from the other brokers, \
         but those without another in-sync replica lose their records."
    } else if cause.contains("disk is full") {
        FULL_DISK_FIX
    } else {
        "Check the disk and its free space. The node resumes writes automatically."
    };
    ProblemKind::StoreFailure.found(cause, fix)
}

fn low_disk_space(directory: &Path) -> Option<ClassifiedProblem> {
    let volume = platform::volume(directory).ok()?;
    if volume.free_bytes >= LOW_DISK_BYTES.min(volume.total_bytes / 10) {
        return None;
    }

    let free = HumanBytes(volume.free_bytes);
    let total = HumanBytes(volume.total_bytes);
    let cause = format!("The disk is nearly full: {free} of {total} are free.");
    Some(ProblemKind::LowDiskSpace.found(cause, FULL_DISK_FIX))
}

fn add_store_problems(broker: &BrokerHandles, problems: &mut Vec<ClassifiedProblem>) {
    let store = broker.logs.store();
    let health = store.health().borrow().clone();
    if health.is_sound() {
        problems.extend(low_disk_space(store.directory()));
    } else {
        problems.push(store_failure(&health));
    }

    if store.has_lost_synced_writes() {
        let cause = "The disk lost writes that it had confirmed as synced.".to_owned();
        problems.push(
            ProblemKind::LostSyncedWrites
                .found(cause, "Check the disk and its write cache. The node's log has the details."),
        );
    }

    if store.usage().is_write_stalled {
        let cause = "Writes are slowed down, as the disk does not keep up.".to_owned();
        problems.push(
            ProblemKind::WriteStall
                .found(cause, "Use a faster disk, compress records in the producers, or add brokers."),
        );
    }
}

fn add_log_problems(broker: &BrokerHandles, problems: &mut Vec<ClassifiedProblem>) {
    if let count @ 1.. = broker.logs.committed_truncations() {
        problems.push(ProblemKind::TruncatedRecords.found(
            format!("The node has truncated committed records that a leader lacked, and keeps {count} file(s) with them."),
            "Read the files in the folder `truncated` of its data directory with `klamm dump-log`, then move their folders \
             away. They are deleted after `klamm.log.preserve.ms`.",
        ));
    }

    if let count @ 1.. = broker.logs.strays().len() {
        problems.push(ProblemKind::StrayLogs.found(
            format!("The node has set aside {count} log(s) that the metadata does not mention."),
            "That is expected if their topics were deleted while it was down. Otherwise stop it and copy its data \
             directory, as they are deleted after `klamm.log.preserve.ms`. Its log names them.",
        ));
    }
}

fn add_damage_problems(
    broker: &BrokerHandles,
    sees: VisibilityCheck<'_>,
    problems: &mut Vec<ClassifiedProblem>,
) {
    let mut damaged = Names::default();
    let mut stale = Names::default();
    for log in broker.logs.damaged_logs() {
        let flaws = log.damage();
        let is_visible = sees(ResourceType::Topic, log.topic());
        if flaws.is_stale && is_visible {
            stale.add(log.name());
        }

        if flaws.corrupt_ranges.is_empty() {
            continue;
        }
        if log.topic_id() == CLUSTER_METADATA_TOPIC_ID {
            problems.push(ProblemKind::DamagedRecords.found(
                format!("The node's metadata log is damaged at the offsets {}, and no snapshot has replaced them yet.", flaws.offsets()),
                "Keep the node running: it still votes, and its next start may fail. Check its disk and the free space. If it \
                 logs `cannot read metadata log`, replace it while a majority of the other voters runs.",
            ));
        } else if is_visible {
            damaged.add(format_args!("{} at the offsets {}", log.name(), flaws.offsets()));
        }
    }

    if !damaged.is_empty() {
        problems.push(ProblemKind::DamagedRecords.found(
            format!("Records on the node's disk are damaged: {damaged}."),
            "Check the disk, and start the other replicas: the node repairs its own from them, or logs why it cannot. \
             If tiered storage has the records, lower local.retention.ms. If no copy is left, restore a backup, or \
             move consumers past these offsets.",
        ));
    }
    if !stale.is_empty() {
        problems.push(ProblemKind::StaleReplicas.found(
            format!("Compacted replicas may lack tombstones or values, and stay out of sync until they are copied again: {stale}."),
            "That needs a running leader, and disk space for a second copy; without that, reassign the partition away from the node and back. The node logs why a copy fails.",
        ));
    }
}

fn add_membership_problems(broker: &BrokerHandles, problems: &mut Vec<ClassifiedProblem>) {
    let progress = broker.activity.progress.get().and_then(Weak::upgrade);
    // The store's own problem is listed already.
    let accepts_records = broker.logs.store().health().borrow().accepts_records();
    if accepts_records
        && let Some(progress) = progress
        && let Some(why) = progress.why_not_ready(broker)
    {
        problems.push(ProblemKind::NotReady.found(
            format!("The node is not ready: {why}."),
            "Unless it is starting or stopping, check that a majority of the controllers runs, and that it can reach them.",
        ));
    }

    problems.extend(vote::missing(broker));
    problems.extend(clocks::problem(broker));
    problems.extend(broker.activity.unreachable.lock().clone());

    let failed = broker.replicas.followers().failed;
    if failed > 0 {
        problems.push(ProblemKind::FailedFollowers.found(
            format!("Replication to this node fails for {failed} of its partitions."),
            if broker.logs.store().health().borrow().accepts_records() {
                "The node's log names the partitions and the errors. Check that it can reach their leaders."
            } else {
                "It resumes once the node's disk accepts records."
            },
        ));
    }

    let errors = broker.metadata.unrepaired_errors();
    if errors > 0 {
        problems.push(ProblemKind::MetadataErrors.found(
            format!("The node could not load or apply {errors} of the changes to the metadata."),
            "Its log has the errors. Remove their cause, and restart the node.",
        ));
    }
}

/// Internal topics whose replication factor is set too low, or that cannot grow.
fn few_replicas(broker: &BrokerHandles) -> Option<ClassifiedProblem> {
    let config = broker.metadata.broker_config();
    let image = broker.metadata.image();
    let default_replicas =
        spread_replicas(&image, &config).or(usize::try_from(config.default_replication_factor).ok())?;
    let replicas_min = default_replicas.min(3).min(image.brokers.len());

    let topics =
        super::cluster::growth::INTERNAL_TOPICS.into_iter().filter_map(|(name, _)| image.topics.get(name));
    let count = topics
        .filter(|topic| topic.partitions().any(|(_, partition)| partition.replicas.len() < replicas_min))
        .count();
    if count == 0 {
        return None;
    }

    let cause = format!(
        "{count} internal topic(s) have fewer than {replicas_min} replicas: offsets, transactions or schemas are less durable than records."
    );
    let fix = format!(
        "Run `klamm rebalance --replication-factor {replicas_min}`. It also copies other topics with fewer replicas, \
         which needs disk space: check with `--dry-run` first."
    );
    Some(ProblemKind::FewInternalReplicas.found(cause, &fix))
}

fn add_security_problems(broker: &BrokerHandles, problems: &mut Vec<ClassifiedProblem>) {
    let now_seconds = broker.clock.now_ms() / 1_000;
    for (listener, CertificateValidity { subject, end, .. }) in broker.certificates.expiring(now_seconds) {
        let certificate = format!("The certificate {} of the listener {listener}", text::name(&subject));
        let fix = "Renew it. The node reloads changed certificate files without a restart.";
        let hours = (end - now_seconds) / 3_600;
        let problem = if end < now_seconds {
            ProblemKind::CertificateExpired.found(format!("{certificate} has expired."), fix)
        } else if hours < 48 {
            ProblemKind::CertificateExpiring.found(format!("{certificate} expires in {hours} h."), fix)
        } else {
            ProblemKind::CertificateExpiring
                .found(format!("{certificate} expires in {} days.", hours / 24), fix)
        };
        problems.push(problem);
    }

    problems.extend(unenforced_acls(broker));
    if broker.access.as_ref().is_some_and(|access| access.is_dry_run()) {
        problems.push(ProblemKind::AclDryRun.found(
            "ACLs are not enforced: the authorizer is in a dry run.".to_owned(),
            "Add the ACLs that `/denied` lists, then restart the node without the dry run. Review them first: the list \
             includes unwanted clients, and lacks those that have been idle, which would be denied.",
        ));
    }
}

/// Reports an active controller that does not enforce ACLs. One that is also a broker reports that itself.
fn unenforcing_controller(broker: &BrokerHandles, image: &MetadataImage) -> Option<ClassifiedProblem> {
    let controller = broker.access.as_ref()?.controller.lock();
    let controller = controller.as_ref()?;
    if image.brokers.contains_key(&controller.id) {
        return None;
    }
    controller.finding()
}

fn unenforced_acls(broker: &BrokerHandles) -> Option<ClassifiedProblem> {
    if broker.access.is_some() || broker.metadata.image().security.acls_with_ids().next().is_none() {
        return None;
    }

    let cause = "The node has no authorizer, so the cluster's ACLs have no effect on its clients.";
    let fix = "Restart it with the cluster's `--allow` options, or its `authorizer.class.name`. If you no longer want the ACLs, \
               delete them before you remove the authorizer.";
    Some(ProblemKind::AclsUnenforced.found(cause.to_owned(), fix))
}

/// Counts the partitions that need tiered storage.
pub(crate) fn tiered_partitions(broker: &BrokerHandles) -> usize {
    broker.logs.all().iter().filter(|log| log.config().remote_storage_enable).count()
}

fn tiered_storage_problem(broker: &BrokerHandles) -> Option<ClassifiedProblem> {
    if let Some(remote) = broker.remote.get() {
        let fix = "Check the object store and its credentials. The node's log has the errors. Until then, records stay \
                   on the local disk, which may fill up.";
        return remote.problem().map(|cause| ProblemKind::TieredStorageFailure.found(cause, fix));
    }

    let fix = "Restart it with the `--remote` of the other nodes. Until then, it cannot serve or save anything in the bucket.";
    let count = tiered_partitions(broker);
    if count > 0 {
        let cause = format!("The node has no tiered storage, but {count} of its partitions need it.");
        return Some(ProblemKind::TieredPartitionsUnserved.found(cause, fix));
    }
    if lacks_tiered_storage(broker) {
        let cause = "The node has no tiered storage, but the cluster has tiered topics.".to_owned();
        return Some(ProblemKind::TieredStorageUnset.found(cause, fix));
    }
    None
}

/// True for a broker without tiered storage in a cluster with tiered topics.
pub fn lacks_tiered_storage(broker: &BrokerHandles) -> bool {
    let image = broker.metadata.image();
    broker.remote.get().is_none()
        && broker.metadata.broker_config().roles().broker
        && image.topics.iter().any(|topic| image.is_tiered(&topic.name))
}

/// Tries tiered storage now. Unlike the other problems, the result has the object store's error.
pub(crate) async fn probe_tiered_storage(broker: &BrokerHandles, is_allowed: bool) -> Option<Problem> {
    if !is_allowed {
        return Some(Problem {
            is_critical: false,
            cause: "Its tiered storage was not checked.".to_owned(),
            fix: "That needs ALTER on the cluster.".to_owned(),
        });
    }

    let Some(remote) = broker.remote.get() else {
        let fix = "Its log says why. Restart it with the --remote of the other nodes.";
        return Some(Problem {
            is_critical: true,
            cause: "It has no tiered storage.".to_owned(),
            fix: fix.to_owned(),
        });
    };

    let failure = remote.probe().await.err()?;
    Some(Problem {
        is_critical: failure.is_blocking,
        cause: format!(
            "Its check of tiered storage fails, as {}: {}.",
            failure.summary,
            failure.error.to_string().trim_end_matches('.')
        ),
        fix: "Check its --remote, the endpoint, and the credentials with their permissions.".to_owned(),
    })
}

fn hanging_transactions(broker: &BrokerHandles) -> Option<ClassifiedProblem> {
    let limit_ms =
        i64::from(broker.metadata.broker_config().transaction_max_timeout_ms) + LATE_TRANSACTION_MS;
    let late_ms = broker.logs.clock().read().wall_ms - limit_ms;
    let count = broker.logs.all().iter().filter(|log| has_late_transaction(log, late_ms)).count();
    if count == 0 {
        return None;
    }

    let cause = format!(
        "A transaction may hang in {count} of this node's partitions: it is open, and its last record is dated \
         more than {} minutes ago. Consumers with `read_committed` wait for it.",
        limit_ms / 60_000
    );
    let fix = format!(
        "Find it with `klamm transactions find-hanging --broker-id {}`. If that lists it, you can abort it, which \
         discards its records for those consumers.",
        broker.node_id
    );
    Some(ProblemKind::HangingTransaction.found(cause, &fix))
}

/// True if this node leads the partition, and it has an open transaction whose last record is older than `late_ms`.
fn has_late_transaction(log: &Partition, late_ms: TimestampMs) -> bool {
    let offsets = log.offsets();
    offsets.last_stable < offsets.high_watermark
        && log.is_leader()
        && log.producers().iter().any(|producer| {
            producer.current_transaction_start_offset >= 0 && (0..late_ms).contains(&producer.last_timestamp)
        })
}
