//! `klamm decommission`.
//!
//! A process that runs registers again, and with `controller.quorum.auto.join.enable` also becomes a voter again. No
//! admin API stops it, so the last steps wait until the operator has.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use tokio::time::sleep;

use crate::command::Decommission;
use crate::mover::{self, METADATA_DELAY, Mover};
use crate::plan::voters::{Departure, check_overlap, departure, rejoins};
use crate::plan::{BalanceGoal, BalancePlan, BalanceSnapshot, BrokerAvailability, Move, plan};
use crate::rebalance::elect_preferred;
use crate::report::{self, DRY_RUN, note, say};
use crate::survey::{self, DescribedCluster, about, describe_cluster, is_too_new};
use crate::throttle::Throttle;
use crate::tiered;
use klamm_base::error::ErrorCode;
use klamm_base::types::NodeId;
use klamm_client::admin::configs::{ConfigResourceKind, alter};
use klamm_client::admin::members::{FETCHES_WITHIN_MS, QuorumMembers};
use klamm_client::admin::nodes;
use klamm_client::admin::nodes::{AUTO_JOIN, remove_voter, retry_through_failover};
use klamm_client::admin::nodes::{unregister_broker, unregister_controller};
use klamm_client::cluster::Cluster;
use klamm_client::failure::Failure;
use klamm_command::join;

const CORDON: &str = "cordoned.log.dirs";
/// A name that only a permission for all topics covers. The topic is never created.
const ANY_TOPIC: &str = "-klamm-decommission-permission-check";
const POLL: Duration = Duration::from_millis(200);
/// Time after which a new leader of the quorum has heard from every running node.
const SETTLE: Duration = Duration::from_millis(FETCHES_WITHIN_MS as u64 / 2);
/// Time in which a removed controller would add itself again: several times `controller.quorum.fetch.timeout.ms`.
const REJOINS_WITHIN: Duration = Duration::from_secs(10);

struct DecommissionJob<'a> {
    cluster: &'a Cluster,
    node: NodeId,
    goal: BalanceGoal,
    /// Unknown for a node that is not a running broker.
    auto_joins: Option<bool>,
}

pub async fn run(options: &Decommission) -> Result<(), Failure> {
    let moving = &options.moving;
    let node = options.node;
    let cluster = &*moving.connect.open().await?;
    let found = describe_cluster(cluster).await?;

    let goal = BalanceGoal {
        leaving: Some(node),
        allows_write_pause: moving.allow_write_pause,
        allows_fewer_racks: moving.allow_fewer_racks,
        ..BalanceGoal::default()
    };
    let mut job = DecommissionJob { cluster, node, goal, auto_joins: None };
    if options.require_empty && job.has_replicas().await? {
        return Err(Failure::Failed(format!(
            "Node {node} still has replicas: run klamm decommission {node} --no-wait first."
        )));
    }

    let mut can_cordon = false;
    if is_up(&found.snapshot, node) {
        let config = survey::broker_config(cluster, node, &[AUTO_JOIN, CORDON]).await?;
        let value = config.get(AUTO_JOIN).and_then(|setting| setting.value.as_deref());
        job.auto_joins = Some(value.is_some_and(|value| value.eq_ignore_ascii_case("true")));
        can_cordon = config.contains_key(CORDON);
    }

    let (quorum, departure) = job.departure().await?;
    let is_broker = found.snapshot.brokers.contains_key(&node);
    if !is_broker && departure == Departure::NoVoter && !quorum.hears_from(node) {
        // An interrupted run may have left the registration of a dedicated controller.
        if !moving.dry_run {
            job.unregister_controller().await?;
            // A broker is listed only on the listeners that it has itself.
            if job.sees_all_topics().await? && job.unregister_broker().await? {
                say(&format!("Node {node} is unregistered. It had no replicas."));
                return Ok(());
            }
        }

        let members: BTreeSet<_> = found.snapshot.brokers.keys().chain(&quorum.voters).collect();
        let members = join(members, ", ");
        say(&if moving.dry_run {
            format!(
                "Node {node} is not among the nodes that this listener shows: {members}.\nPlan: unregister node {node} if it is \
                 a broker without this listener.\n{DRY_RUN}"
            )
        } else {
            format!("Node {node} is not in the cluster, whose nodes are {members}.")
        });
        return Ok(());
    }

    let (snapshot, plan) = job.check(&found).await?;
    let throttle = Throttle::find(cluster, &found, moving.throttle).await?;
    job.advise(&found, &quorum).await?;
    if moving.dry_run {
        report::print_plan(&snapshot, &plan, true)?;
        say(&format!("Plan: {}.\n{DRY_RUN}", steps(&snapshot, &quorum, departure, node).join(", ")));
        return Ok(());
    }

    if found.snapshot.is_open(node) {
        job.cordon(can_cordon).await?;
    }

    let mut mover = Mover::new(cluster, throttle, moving.concurrent_moves);
    // Until its cordon or its registration says otherwise, new topics can get replicas on the node.
    loop {
        job.drain(&mut mover).await?;
        if job.leave_quorum().await? == Departure::StopFirst {
            note(&format!("node {node} is still a voter. Stop no other voter until it is decommissioned."));
        }

        if job.is_running().await? {
            if options.no_wait {
                say(&format!(
                    "Node {node} has no replicas. Stop it, then run this command again at another node."
                ));
                return Ok(());
            }
            say(&format!("Node {node} has no replicas. Stop it now; waiting for that."));
        }

        job.await_stop().await?;
        if !job.has_replicas().await? && !job.is_running().await? {
            break;
        }
    }

    job.leave_quorum().await?;
    job.unregister(is_broker).await
}

fn is_up(snapshot: &BalanceSnapshot, node: NodeId) -> bool {
    snapshot
        .brokers
        .get(&node)
        .is_some_and(|broker| matches!(broker.state, BrokerAvailability::Open | BrokerAvailability::Cordoned))
}

/// The steps for a dry run.
fn steps(
    snapshot: &BalanceSnapshot,
    quorum: &QuorumMembers,
    departure: Departure,
    node: NodeId,
) -> Vec<String> {
    let has_replicas = snapshot.partitions.iter().any(|partition| partition.replicas.contains(&node));
    let steps = [
        (snapshot.is_open(node), format!("cordon node {node}")),
        (has_replicas, "move its replicas".to_owned()),
        (matches!(departure, Departure::Remove | Departure::RemoveAndWatch), "remove its voter".to_owned()),
        (is_up(snapshot, node) || quorum.hears_from(node), "wait until you stop it".to_owned()),
        (departure == Departure::StopFirst, "remove its voter".to_owned()),
        (true, format!("unregister node {node}")),
    ];
    steps.into_iter().filter_map(|(applies, step)| applies.then_some(step)).collect()
}

impl DecommissionJob<'_> {
    /// Refuses, before anything changes, a drain that could not finish. Returns its plan, and the cluster after the
    /// reassignments in progress.
    async fn check(&self, found: &DescribedCluster) -> Result<(BalanceSnapshot, BalancePlan), Failure> {
        let node = self.node;
        let snapshot = &found.snapshot;
        if !snapshot.brokers.keys().any(|id| *id != node && is_up(snapshot, *id)) {
            return Err(Failure::Failed(format!(
                "Node {node} is the only running broker. Add another one first."
            )));
        }
        // The survey finds hidden topics in the log directories, which a node that is down does not report.
        if snapshot.brokers.contains_key(&node) && !is_up(snapshot, node) && !self.sees_all_topics().await? {
            let message = format!("Node {node} is down, and may have topics that this user cannot describe.");
            return Err(Failure::Refused { code: ErrorCode::TopicAuthorizationFailed, message });
        }

        let mut outcomes = found.ongoing.clone();
        for step in outcomes.iter_mut().filter(|step| self.is_doomed(snapshot, step)) {
            step.to = step.from.clone();
        }
        let snapshot = snapshot.after(&outcomes);
        let plan = plan(&snapshot, &self.goal).map_err(Failure::Failed)?;
        tiered::check(self.cluster, found, &plan.moves).await?;
        Ok((snapshot, plan))
    }

    async fn sees_all_topics(&self) -> Result<bool, Failure> {
        let probe = || survey::hidden_topics(self.cluster, vec![ANY_TOPIC.to_owned()]);
        Ok(retry_through_failover(self.cluster, probe).await?.is_empty())
    }

    /// True for a reassignment that waits for the node, which is down.
    fn is_doomed(&self, snapshot: &BalanceSnapshot, step: &Move) -> bool {
        !is_up(snapshot, self.node) && step.added().any(|id| id == self.node)
    }

    async fn advise(&self, found: &DescribedCluster, quorum: &QuorumMembers) -> Result<(), Failure> {
        let brokers = found.snapshot.brokers.keys().filter(|id| **id != self.node).count();
        for (key, value) in report::future_factors(self.cluster, found).await? {
            if value > brokers {
                note(&format!(
                    "with {brokers} broker(s), topics cannot be created with {key}={value}. Lower it in each broker's \
                     configuration."
                ));
            }
        }
        if let left @ 1..=2 = quorum.voters.len().saturating_sub(1)
            && quorum.voters.contains(&self.node)
        {
            note(&format!("the metadata quorum will have {left} voter(s), and stops if one of them fails."));
        }
        Ok(())
    }

    async fn set_cordon(&self, value: Option<&str>) -> Result<(), Failure> {
        let name = self.node.to_string();
        let change = [(CORDON.to_owned(), value.map(str::to_owned))];
        retry_through_failover(self.cluster, || {
            alter(self.cluster, ConfigResourceKind::Broker, &name, &change)
        })
        .await
    }

    async fn cordon(&self, is_supported: bool) -> Result<(), Failure> {
        let node = self.node;
        let set = if is_supported { Some(self.set_cordon(Some("*")).await) } else { None };
        match set {
            Some(Ok(())) => {}
            Some(Err(failure)) if failure.code() != Some(ErrorCode::InvalidConfig) => {
                return Err(about(&format!("Cannot cordon node {node}"), failure));
            }
            Some(Err(_)) | None => {
                note(
                    "cordoning needs metadata.version 4.3. Create no topics until the node is unregistered.",
                );
                return Ok(());
            }
        }

        let began = Instant::now();
        let describe = || nodes::log_dirs(self.cluster, node, Some(Vec::new()));
        while !retry_through_failover(self.cluster, describe)
            .await?
            .iter()
            .all(|directory| directory.is_cordoned)
        {
            if began.elapsed() >= METADATA_DELAY {
                note(&format!(
                    "node {node} does not confirm its cordon. Create no topics until it is unregistered."
                ));
                return Ok(());
            }
            sleep(POLL).await;
        }
        say(&format!("Cordoned node {node}."));
        Ok(())
    }

    async fn drain(&self, mover: &mut Mover<'_>) -> Result<(), Failure> {
        let mut moved = BTreeSet::new();
        loop {
            let found = describe_cluster(self.cluster).await?;
            let (doomed, ongoing): (Vec<_>, Vec<_>) =
                found.ongoing.into_iter().partition(|step| self.is_doomed(&found.snapshot, step));

            if !doomed.is_empty() {
                mover::cancel(self.cluster, &doomed).await?;
                say(&format!(
                    "Cancelled {} reassignment(s) to node {}, which is down.",
                    doomed.len(),
                    self.node
                ));
            } else if !ongoing.is_empty() {
                moved.extend(ongoing.iter().map(|step| step.id.clone()));
                mover.await_ongoing(ongoing).await?;
            } else {
                mover.remove_throttle().await?;
                let plan = plan(&found.snapshot, &self.goal).map_err(Failure::Failed)?;
                if plan.moves.is_empty() {
                    return elect_preferred(self.cluster, &found.snapshot, |id| moved.contains(id)).await;
                }
                report::print_plan(&found.snapshot, &plan, false)?;
                moved.extend(plan.moves.iter().map(|step| step.id.clone()));
                mover.carry_out(plan.moves).await?;
            }
        }
    }

    async fn has_replicas(&self) -> Result<bool, Failure> {
        let partitions =
            retry_through_failover(self.cluster, || survey::partitions(self.cluster, None)).await?;
        Ok(partitions.iter().any(|partition| partition.replicas.contains(&self.node)))
    }

    async fn departure(&self) -> Result<(QuorumMembers, Departure), Failure> {
        let (mut quorum, _) = survey::quorum(self.cluster).await?;
        if quorum.voters.contains(&self.node) && !quorum.voters.is_subset(&quorum.running) {
            sleep(SETTLE).await;
            (quorum, _) = survey::quorum(self.cluster).await?;
        }
        let departure = departure(&quorum, self.node, self.auto_joins).map_err(Failure::Failed)?;
        if departure != Departure::NoVoter {
            let others = quorum.running.iter().copied().filter(|id| *id != self.node).collect();
            let leaving =
                retry_through_failover(self.cluster, || survey::drained(self.cluster, &others)).await?;
            check_overlap(&quorum, self.node, departure, &leaving).map_err(Failure::Failed)?;
        }
        Ok((quorum, departure))
    }

    /// Removes the voter, unless the node has to stop first.
    async fn leave_quorum(&self) -> Result<Departure, Failure> {
        let node = self.node;
        let (_, departure) = self.departure().await?;
        if matches!(departure, Departure::NoVoter | Departure::StopFirst) {
            return Ok(departure);
        }

        if let Some(directory) = survey::quorum(self.cluster).await?.1.remove(&node) {
            let removed = remove_voter(self.cluster, node, directory).await;
            removed.map_err(|failure| about(&format!("Cannot remove voter {node}"), failure))?;
        }

        let began = Instant::now();
        while departure == Departure::RemoveAndWatch && began.elapsed() < REJOINS_WITHIN {
            sleep(POLL).await;
            if survey::quorum(self.cluster).await?.0.voters.contains(&node) {
                return Err(Failure::Failed(rejoins(node)));
            }
        }

        say(&format!("Removed node {node} from the metadata quorum."));
        Ok(departure)
    }

    /// A fenced broker may still run, and then fetches the metadata log.
    async fn is_running(&self) -> Result<bool, Failure> {
        retry_through_failover(self.cluster, || self.cluster.metadata(Some(Vec::new()), false)).await?;
        Ok(self.cluster.node_ids().contains(&self.node)
            || survey::quorum(self.cluster).await?.0.hears_from(self.node))
    }

    /// Fails if the quorum comes to need the node, because another voter stops or is about to.
    async fn await_stop(&self) -> Result<(), Failure> {
        let mut seen = Instant::now();
        let mut checked = Instant::now();
        while seen.elapsed() < SETTLE {
            if self.is_running().await? {
                if checked.elapsed() >= SETTLE {
                    match self.leave_quorum().await {
                        Err(Failure::Failed(why)) => {
                            return Err(Failure::Failed(format!("Do not stop node {}. {why}", self.node)));
                        }
                        left => left?,
                    };
                    checked = Instant::now();
                }
                seen = Instant::now();
            }
            sleep(POLL).await;
        }
        Ok(())
    }

    async fn unregister_controller(&self) -> Result<(), Failure> {
        // Before metadata.version 4.4, the registration of a controller stays, and does no harm.
        let harmless = [ErrorCode::ControllerIdNotRegistered, ErrorCode::UnsupportedVersion].map(Some);
        match retry_through_failover(self.cluster, || unregister_controller(self.cluster, self.node)).await {
            Err(failure) if is_too_new(&failure) || harmless.contains(&failure.code()) => Ok(()),
            done => {
                done.map_err(|failure| about(&format!("Cannot unregister controller {}", self.node), failure))
            }
        }
    }

    /// Returns false if it was not registered.
    async fn unregister_broker(&self) -> Result<bool, Failure> {
        match retry_through_failover(self.cluster, || unregister_broker(self.cluster, self.node)).await {
            Ok(()) => Ok(true),
            Err(failure) if failure.code() == Some(ErrorCode::BrokerIdNotRegistered) => Ok(false),
            Err(failure) => Err(about(&format!("Cannot unregister broker {}", self.node), failure)),
        }
    }

    async fn unregister(&self, is_broker: bool) -> Result<(), Failure> {
        let node = self.node;
        // The setting outlasts the registration. Apache Kafka changes it only through the broker itself.
        if is_broker && self.set_cordon(None).await.is_err() {
            note(&format!(
                "a new broker with this id may start cordoned. Once it runs, uncordon it with klamm configs --alter \
                 --broker {node} --delete-config {CORDON}."
            ));
        }

        self.unregister_controller().await?;
        self.unregister_broker().await?;

        let began = Instant::now();
        loop {
            let is_listed = describe_cluster(self.cluster).await?.snapshot.brokers.contains_key(&node);
            if !is_listed && !survey::quorum(self.cluster).await?.0.voters.contains(&node) {
                break;
            }
            if began.elapsed() >= METADATA_DELAY {
                let text = format!(
                    "Node {node} is back in the cluster. Run the command again, and keep it stopped."
                );
                return Err(Failure::Failed(text));
            }
            sleep(POLL).await;
        }

        say(&format!(
            "Node {node} is decommissioned. It would rejoin if it were started: disable its service, delete its data \
             directory, and remove its address from the bootstrap servers of nodes and clients."
        ));
        Ok(())
    }
}
