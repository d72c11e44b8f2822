//! Ownership of a voter's id. Every node passes [`claim`] before it registers or takes a vote.

use std::sync::Arc;

use tokio_util::task::TaskTracker;

use super::standing::{self, StartDecision, VoteMismatch, VoterIdHolder};
use super::voter_watch::{self, MembersUnknown};
use super::{other_leader, retirement};
use crate::node::security::controller_access;
use crate::node::{BrokerHandles, StartError};
use klamm_activity::problems::{ClassifiedProblem, ProblemKind};
use klamm_base::error::StorageError;
use klamm_base::types::NodeId;
use klamm_client::admin::members::QuorumMembers;
use klamm_config::listener::host_port;
use klamm_metadata::{MetadataHandle, MetadataImage};
use klamm_quorum::Voter;

const POLL_MS: i64 = 250;

/// Proof that [`claim`] has checked this node's id.
#[must_use]
pub struct NodeIdClaim(());

impl NodeIdClaim {
    /// Joins the voters if that is enabled. A broker has to be registered first.
    pub fn take_vote(self, metadata: &MetadataHandle) {
        let Self(()) = self;
        if metadata.broker_config().controller_quorum_auto_join_enable {
            metadata.quorum().join();
        }
    }
}

/// Waits until no running voter has this node's id, and starts to watch the voters.
///
/// # Errors
/// The id belongs to a voter that keeps running, or to one that this new broker cannot replace.
pub async fn claim(handles: &Arc<BrokerHandles>, tasks: &TaskTracker) -> Result<NodeIdClaim, StartError> {
    let metadata = &handles.metadata;
    let config = metadata.broker_config();
    let id = handles.node_id;
    let is_broker = config.roles().broker;

    let is_new = is_broker && !is_registered(metadata, metadata.directory_id());
    let members = if is_new && is_unlisted(metadata) {
        await_members(handles).await?
    } else {
        QuorumMembers::default()
    };

    let (decision, mismatch) = compare(metadata, &members, is_new);
    match decision {
        StartDecision::Refuse if mismatch == Some(VoteMismatch::StaticId) => {
            return Err(static_id_refusal(id));
        }
        StartDecision::Refuse => {
            return Err(StartError::Join(format!(
                "node.id {id} belongs to a controller, which a node with process.roles=broker cannot replace. Choose another \
                 id and an empty data directory. If that controller is gone for good, you can instead remove it first with \
                 `klamm metadata-quorum remove-controller`"
            )));
        }
        StartDecision::AwaitIfJoining if !config.controller_quorum_auto_join_enable => {}
        StartDecision::Await | StartDecision::AwaitIfJoining => await_stop_of_other(handles).await?,
        StartDecision::Proceed => {}
    }

    let stopping = &handles.stopping;
    if !is_broker {
        tasks.spawn(stopping.clone().run_until_cancelled_owned(retire_when_replaced(Arc::clone(handles))));
    }
    tasks.spawn(stopping.clone().run_until_cancelled_owned(voter_watch::run(Arc::clone(handles))));
    tasks.spawn(stopping.clone().run_until_cancelled_owned(controller_access::run(Arc::clone(handles))));
    tasks.spawn(
        stopping.clone().run_until_cancelled_owned(other_leader::retire_when_replaced(Arc::clone(handles))),
    );
    Ok(NodeIdClaim(()))
}

pub(super) fn id_in_use(id: NodeId, role: &str) -> String {
    format!(
        "node.id {id} belongs to a running {role}: choose another, or stop that one. If it has stopped, the quorum needs a majority to notice"
    )
}

pub fn static_id_refusal(id: NodeId) -> StartError {
    StartError::Join(format!(
        "node.id {id} belongs to a voter of a static quorum. To replace that node, start with its server.properties, which \
         has controller.quorum.voters, and without --join. To add a broker, choose another id"
    ))
}

/// Says why this node lacks the vote that it has asked for, or that belongs to its id.
pub(crate) fn missing(handles: &BrokerHandles) -> Option<ClassifiedProblem> {
    let quorum = handles.metadata.quorum();
    let (cause, fix) = if quorum.is_joining() {
        (
            "The node is not a voter yet, so the quorum survives fewer failures.",
            "If that lasts, check that the other nodes reach its advertised address.",
        )
    } else if let Some(mismatch) = mismatch(handles) {
        mismatch.cause_and_fix()
    } else if quorum.is_catching_up() {
        (
            "The node does not vote until it has caught up, as its disk is new or has lost writes.",
            "If that lasts, start the other voters.",
        )
    } else {
        return None;
    };
    Some(ProblemKind::NotVoter.found(cause.to_owned(), fix))
}

/// As [`missing`], except for a broker that only shares a voter's id: waiting for it would not help the quorum.
pub(crate) fn awaited(handles: &BrokerHandles) -> Option<ClassifiedProblem> {
    let finding = missing(handles)?;
    if mismatch(handles) == Some(VoteMismatch::SharedId) {
        return None;
    }
    Some(finding)
}

fn mismatch(handles: &BrokerHandles) -> Option<VoteMismatch> {
    let members = handles.activity.voters.lock().members.clone();
    let (_, mismatch) = compare(&handles.metadata, &members, false);
    mismatch
}

/// Compares this node with the voter that has its id, as described in [`standing::compare`].
fn compare(
    metadata: &MetadataHandle,
    members: &QuorumMembers,
    is_new: bool,
) -> (StartDecision, Option<VoteMismatch>) {
    let holder = id_holder(metadata, members);
    let can_vote = metadata.broker_config().roles().controller && !is_unlisted(metadata);
    standing::compare(holder, can_vote, is_new)
}

/// The log names the voters of a dynamic quorum, and the leader's `members` those of a static one.
fn id_holder(metadata: &MetadataHandle, members: &QuorumMembers) -> VoterIdHolder {
    if let Some(other) = other_voter(metadata) {
        let is_predecessor =
            metadata.broker_config().roles().broker && is_registered(metadata, other.key.directory_id);
        return if is_predecessor { VoterIdHolder::Predecessor } else { VoterIdHolder::OtherDirectory };
    }

    let id = metadata.node_id();
    match metadata.quorum().stored_voters() {
        Some(voters) if voters.0.contains_key(&id) => VoterIdHolder::ThisDirectory,
        None if members.is_static_voter(id) => VoterIdHolder::Static,
        _ => VoterIdHolder::Nobody,
    }
}

/// True if a broker has registered under this node's id from `directory`.
fn is_registered(metadata: &MetadataHandle, directory: uuid::Uuid) -> bool {
    metadata
        .image()
        .brokers
        .get(&metadata.node_id())
        .is_some_and(|broker| !broker.has_other_disk(&[directory]))
}

/// True in a static quorum if this node's `controller.quorum.voters` lacks its id. The leader's list may still have it.
pub(super) fn is_unlisted(metadata: &MetadataHandle) -> bool {
    let quorum = metadata.quorum();
    quorum.status().is_some()
        && quorum.stored_voters().is_none()
        && !quorum.is_only_voter()
        && metadata.broker_config().quorum_voters().iter().all(|voter| voter.id != metadata.node_id())
}

/// Asks the leader for the members of the quorum until it responds. They are empty if this node may not ask.
async fn await_members(handles: &BrokerHandles) -> Result<QuorumMembers, StartError> {
    let config = handles.metadata.broker_config();
    let clock = &handles.clock;
    let deadline_ms = clock.monotonic_ms() + i64::from(config.initial_broker_registration_timeout_ms);

    loop {
        match voter_watch::ask_members(handles, config.controller_quorum_fetch_timeout_ms.into()).await {
            Ok(members) => return Ok(members),
            Err(MembersUnknown::Denied) => return Ok(QuorumMembers::default()),
            Err(MembersUnknown::NoResponse) if clock.monotonic_ms() >= deadline_ms => {
                return Err(StartError::Registration);
            }
            Err(MembersUnknown::NoResponse) => clock.sleep_for(POLL_MS).await,
        }
    }
}

/// Voter with this node's id and another directory.
fn other_voter(metadata: &MetadataHandle) -> Option<Voter> {
    let voter = metadata.quorum().stored_voters()?.0.remove(&metadata.node_id())?;
    let is_other_directory =
        !voter.key.directory_id.is_nil() && voter.key.directory_id != metadata.directory_id();
    is_other_directory.then_some(voter)
}

/// Waits until the voter with this node's id and another directory has stopped. Without this wait, a replaced node that
/// starts again would evict its successor.
async fn await_stop_of_other(handles: &BrokerHandles) -> Result<(), StartError> {
    let config = handles.metadata.broker_config();
    let clock = &handles.clock;
    let timeout_ms = i64::from(config.controller_quorum_fetch_timeout_ms);

    let mut has_warned = false;
    // Last time at which the other voter may have been running.
    let mut seen_ms = clock.monotonic_ms();
    let deadline_ms = seen_ms + i64::from(config.initial_broker_registration_timeout_ms).max(2 * timeout_ms);

    while let Some(other) = other_voter(&handles.metadata) {
        let is_running = match voter_watch::ask_members(handles, timeout_ms).await {
            Ok(members) => Some(members.running.contains(&handles.node_id)),
            // A node that may not ask joins as in Kafka.
            Err(MembersUnknown::Denied) => Some(false),
            Err(MembersUnknown::NoResponse) => None,
        };

        let now_ms = clock.monotonic_ms();
        match is_running {
            // A controller does not replace a broker's records, so that directory stays usable.
            Some(true) if now_ms >= deadline_ms && config.roles().broker => {
                return Err(StartError::Join(id_in_use(handles.node_id, "controller")));
            }
            Some(true) if now_ms >= deadline_ms => return Err(retire(handles, other).await.into()),
            Some(true) | None => seen_ms = now_ms,
            // One response is not enough, as a new leader has not heard from every voter yet.
            Some(false) if now_ms >= seen_ms + timeout_ms => break,
            Some(false) => {}
        }

        if is_running == Some(true) && !has_warned {
            has_warned = true;
            tracing::warn!("another controller votes under this node.id: waiting for it to stop");
        }
        clock.sleep_for(POLL_MS).await;
    }
    Ok(())
}

/// Retires the directory of a dedicated controller once the quorum has committed its replacement.
async fn retire_when_replaced(handles: Arc<BrokerHandles>) {
    let metadata = &handles.metadata;
    let quorum = metadata.quorum();
    let is_replaced = |_: &MetadataImage| {
        quorum.is_replaced() && quorum.status().is_some_and(|status| !status.is_voter_change_uncommitted)
    };
    metadata.wait_until(&handles.clock, i64::MAX, is_replaced).await;

    if let Some(successor) = other_voter(metadata) {
        retire(&handles, successor).await;
    }
}

async fn retire(handles: &BrokerHandles, successor: Voter) -> StorageError {
    let address = successor.endpoints.first().map(|endpoint| host_port(&endpoint.host, endpoint.port));
    retirement::retire_for(handles, &[successor.key.directory_id], address).await
}
