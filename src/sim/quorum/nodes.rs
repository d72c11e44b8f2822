//! Quorum nodes: their cores are the real ones, everything else is simulated.

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::rc::Rc;

use bytes::Bytes;
use uuid::Uuid;

use super::history::History;
use super::mutants::Mutant;
use super::storage::{DiskState, Snapshot, Write, Written};
use crate::quorum::core::message::{
    Correlation, Event, Leadership, Request, Response, RoleName, SnapshotId, Token,
};
use crate::quorum::core::{QuorumCore, Timing};
use crate::quorum::{ReplicaKey, Voter, VoterEndpoint, Voters};
use crate::sim::disk::Disk;
use crate::sim::network::Network;
use crate::sim::random::Random;
use crate::sim::runner::Violation;
use crate::sim::timeline::Timeline;
use crate::sim::trace::Trace;
use crate::types::{LeaderEpoch, NodeId, Offset};

/// Listener of all nodes.
pub(in crate::sim) const LISTENER: &str = "CONTROLLER";
/// Longest timeout of a request.
pub(super) const REQUEST_TIMEOUT_MS: i64 = 2_000;

/// Settings of a simulation.
#[derive(Clone, Debug)]
pub(in crate::sim) struct Settings {
    /// Probability, per million, that a node crashes within a step.
    pub(in crate::sim) crash_in_step: u32,
    /// Longest time that an append of a leader takes.
    pub(in crate::sim) flush_ms_max: i64,
    /// Shortest timeout of a request.
    pub(in crate::sim) timeout_ms_min: i64,
    /// True for `controller.quorum.voters`, which cannot change.
    pub(in crate::sim) fixed: bool,
    /// True if nodes have bootstrap servers.
    pub(in crate::sim) has_bootstrap: bool,
    /// Timeouts of the cores.
    pub(in crate::sim) timing: Timing,
    /// Injected bug.
    pub(in crate::sim) mutant: Option<Mutant>,
}

/// Quorum node.
#[derive(Clone)]
pub(in crate::sim) struct Node {
    pub(in crate::sim) id: NodeId,
    pub(in crate::sim) directory_id: Uuid,
    pub(in crate::sim) port: u16,
    pub(in crate::sim) disk: Disk<DiskState>,
    /// True after the loss of fsynced writes, until the node has caught up.
    pub(super) lost_writes: bool,
    /// `None` while the node is down.
    pub(in crate::sim) core: Option<QuorumCore>,
    /// Number of the process; messages for a former one are dropped.
    pub(in crate::sim) life: u32,
    /// Leadership that the core reported last.
    pub(in crate::sim) leadership: Leadership,
    /// High watermark in this process.
    pub(in crate::sim) committed: Offset,
    /// True if the node is shutting down.
    pub(in crate::sim) stops: bool,
    /// End of a pause in which the node does nothing.
    pub(in crate::sim) frozen_until_ms: i64,
    /// Difference of its clock to the simulated time.
    pub(in crate::sim) skew_ms: i64,
    pub(super) planned_tick_ms: i64,
    pub(in crate::sim) flush_planned: bool,
    /// Requests without a response, with their receivers.
    pub(in crate::sim) outstanding: BTreeMap<Correlation, NodeId>,
    /// Snapshot that is being fetched.
    pub(in crate::sim) download: Option<(SnapshotId, Vec<u8>)>,
}

impl Node {
    pub(in crate::sim) fn key(&self) -> ReplicaKey {
        ReplicaKey { id: self.id, directory_id: self.directory_id }
    }

    pub(in crate::sim) fn voter(&self) -> Voter {
        Voter {
            key: self.key(),
            endpoints: vec![endpoint(self.id, self.port)],
            kraft_versions: crate::quorum::voters::VersionRange::SUPPORTED,
        }
    }

    /// Removes the scheduled ticks.
    pub(in crate::sim) fn forget_ticks(&mut self) {
        self.planned_tick_ms = i64::MAX;
    }

    pub(in crate::sim) fn is_leader(&self) -> bool {
        self.core.is_some() && self.leadership.role == RoleName::Leader
    }
}

/// Endpoint of a node.
pub(in crate::sim) fn endpoint(id: NodeId, port: u16) -> VoterEndpoint {
    VoterEndpoint { listener: LISTENER.to_owned(), host: format!("n{id}"), port }
}

/// All nodes. Copies share them until one is changed.
#[derive(Clone)]
pub(in crate::sim) struct Nodes(BTreeMap<NodeId, Rc<Node>>);

impl Nodes {
    pub(in crate::sim) fn get(&self, id: &NodeId) -> Option<&Node> {
        self.0.get(id).map(Rc::as_ref)
    }

    pub(in crate::sim) fn get_mut(&mut self, id: &NodeId) -> Option<&mut Node> {
        self.0.get_mut(id).map(Rc::make_mut)
    }

    pub(in crate::sim) fn keys(&self) -> impl Iterator<Item = &NodeId> {
        self.0.keys()
    }

    pub(in crate::sim) fn values(&self) -> impl Iterator<Item = &Node> {
        self.0.values().map(Rc::as_ref)
    }

    pub(in crate::sim) fn values_mut(&mut self) -> impl Iterator<Item = &mut Node> {
        self.0.values_mut().map(Rc::make_mut)
    }
}

/// Scheduled event.
#[derive(Clone, Debug)]
pub(in crate::sim) enum Planned {
    Arrives { to: NodeId, port: u16, from: NodeId, life: u32, correlation: Correlation, request: Request },
    Returns { to: NodeId, from: NodeId, life: u32, correlation: Correlation, response: Response },
    TimesOut { node: NodeId, life: u32, correlation: Correlation },
    Tick { node: NodeId, life: u32 },
    Flush { node: NodeId, life: u32 },
}

/// Sender of a request.
#[derive(Clone, Debug)]
pub(in crate::sim) enum Requester {
    /// Node with its process and request.
    Node { id: NodeId, life: u32, correlation: Correlation, request: Request },
    /// User of the simulation.
    User,
}

/// Response to a request of the user.
#[derive(Clone, Debug)]
pub(in crate::sim) struct Answered {
    pub(in crate::sim) token: Token,
    pub(in crate::sim) response: Response,
}

/// All nodes, and the network between them.
#[derive(Clone)]
pub(in crate::sim) struct Quorum {
    pub(in crate::sim) settings: Settings,
    pub(in crate::sim) nodes: Nodes,
    pub(in crate::sim) network: Network,
    pub(in crate::sim) history: Rc<History>,
    pub(in crate::sim) random: Random,
    pub(in crate::sim) crashes: u64,
    pub(in crate::sim) installed: u64,
    pub(in crate::sim) truncated: u64,
    /// Disks that were lost. They count for commits.
    pub(in crate::sim) lost: Vec<(ReplicaKey, DiskState)>,
    /// Number of actions after which the next acting node crashes.
    pub(in crate::sim) crash_at: Option<usize>,
    /// Number of unsynced writes that survive the next crash; random if `None`.
    pub(in crate::sim) survives: Option<usize>,
    /// Number of actions of the last step.
    pub(in crate::sim) done: usize,
    /// Initial voters.
    pub(super) bootstrap: Voters,
    pub(in crate::sim) timeline: Timeline<Planned>,
    pub(in crate::sim) requesters: BTreeMap<Token, Requester>,
    pub(in crate::sim) tokens: Token,
    pub(super) batches: HashMap<u64, Rc<Written>>,
    pub(super) snapshots: HashMap<u64, Rc<Snapshot>>,
    pub(super) answers: Vec<Answered>,
}

impl Quorum {
    /// Creates nodes that are down; the first `voters` of them are voters.
    pub(in crate::sim) fn new(settings: Settings, nodes: NodeId, voters: NodeId, mut random: Random) -> Self {
        let node = |id: NodeId| Node {
            id,
            directory_id: directory(id, 0),
            port: 1,
            disk: Disk::new(DiskState::default()),
            lost_writes: false,
            core: None,
            life: 0,
            leadership: no_leadership(),
            committed: 0,
            stops: false,
            frozen_until_ms: 0,
            skew_ms: 0,
            planned_tick_ms: i64::MAX,
            flush_planned: false,
            outstanding: BTreeMap::new(),
            download: None,
        };
        let mut nodes = Nodes((1..=nodes).map(|id| (id, Rc::new(node(id)))).collect());
        let bootstrap = Voters(
            nodes.values().filter(|node| node.id <= voters).map(|node| (node.id, node.voter())).collect(),
        );
        for node in nodes.values_mut() {
            node.skew_ms = random.between(0, 100_000);
        }
        Self {
            settings,
            nodes,
            network: Network::default(),
            history: Rc::default(),
            random,
            crashes: 0,
            installed: 0,
            truncated: 0,
            lost: Vec::new(),
            crash_at: None,
            survives: None,
            done: 0,
            bootstrap,
            timeline: Timeline::new(),
            requesters: BTreeMap::new(),
            tokens: 0,
            batches: HashMap::new(),
            snapshots: HashMap::new(),
            answers: Vec::new(),
        }
    }

    pub(in crate::sim) fn now_ms(&self) -> i64 {
        self.timeline.now_ms()
    }

    /// Time of the next event.
    pub(in crate::sim) fn next_ms(&self) -> Option<i64> {
        self.timeline.next_ms()
    }

    /// Advances the time without an event.
    pub(in crate::sim) fn advance_to(&mut self, now_ms: i64) {
        self.timeline.advance_to(now_ms);
    }

    pub(in crate::sim) fn take_answers(&mut self) -> Vec<Answered> {
        std::mem::take(&mut self.answers)
    }

    /// Node that leads, of several the one with the newest epoch.
    pub(in crate::sim) fn leader(&self) -> Option<&Node> {
        self.nodes.values().filter(|node| node.is_leader()).max_by_key(|node| node.leadership.epoch)
    }

    pub(super) fn is_running(&self, id: NodeId, life: u32) -> bool {
        self.nodes.get(&id).is_some_and(|node| node.life == life && node.core.is_some())
    }

    /// Starts a node that is down.
    pub(in crate::sim) fn start(&mut self, id: NodeId, trace: &mut Trace) -> Result<(), Violation> {
        let seed = self.random.next_u64();
        let now_ms = self.now_ms();
        let bootstrap = self.bootstrap.clone();
        let mut others: Vec<(String, u16)> =
            self.nodes.values().map(|node| (format!("n{}", node.id), node.port)).collect();
        let Some(node) = self.nodes.get_mut(&id).filter(|node| node.core.is_none()) else { return Ok(()) };
        if !self.settings.has_bootstrap && bootstrap.contains(node.key()) {
            others.clear();
        }
        node.life += 1;
        node.committed = node.disk.live().log.start();
        node.leadership = no_leadership();
        node.outstanding.clear();
        node.download = None;
        node.flush_planned = false;
        node.planned_tick_ms = i64::MAX;
        node.frozen_until_ms = 0;
        node.stops = false;
        let (core, actions) =
            super::start::core(node, &bootstrap, &self.settings, others, now_ms + node.skew_ms, seed);
        node.core = Some(core);
        trace.note(now_ms, format_args!("n{id} starts process {} with {:?}", node.life, Outline(node)));
        self.execute(id, actions, trace)
    }

    /// Crashes a node, which may lose unsynced writes.
    pub(in crate::sim) fn crash(&mut self, id: NodeId, trace: &mut Trace) {
        let now_ms = self.now_ms();
        let Some(node) = self.nodes.get_mut(&id).filter(|node| node.core.is_some()) else { return };
        node.core = None;
        node.life += 1;
        node.leadership = no_leadership();
        match self.survives.take() {
            Some(kept) => node.disk.lose(kept),
            None => node.disk.crash(&mut self.random),
        }
        trace.note(now_ms, format_args!("n{id} crashes and keeps {:?}", Outline(node)));
        self.crashes += 1;
    }

    /// Replaces the disk of a node that is down. With another directory id it is another replica.
    pub(in crate::sim) fn wipe(&mut self, id: NodeId, trace: &mut Trace) {
        let now_ms = self.now_ms();
        let Some(node) = self.nodes.get_mut(&id).filter(|node| node.core.is_none()) else { return };
        let lost = std::mem::replace(&mut node.disk, Disk::new(DiskState::default()));
        self.lost.push((node.key(), lost.synced().clone()));
        if self.settings.mutant != Some(Mutant::WipedVoterVotes) {
            node.directory_id = directory(id, node.life);
        }
        trace.note(now_ms, format_args!("n{id} is wiped"));
    }

    /// Sets the disk of a node that is down back to an earlier state, like a flipped bit in the WAL.
    pub(super) fn damage(&mut self, id: NodeId, earlier: DiskState, trace: &mut Trace) {
        let now_ms = self.now_ms();
        let Some(node) = self.nodes.get_mut(&id).filter(|node| node.core.is_none()) else { return };
        let lost = std::mem::replace(&mut node.disk, Disk::new(earlier));
        self.lost.push((node.key(), lost.synced().clone()));
        node.lost_writes = true;
        trace.note(now_ms, format_args!("n{id} goes back to {:?}", Outline(node)));
    }

    /// Sends a request of an administrator or the controller. The response is an [`Answered`] with this token.
    pub(in crate::sim) fn ask(
        &mut self,
        id: NodeId,
        request: Request,
        trace: &mut Trace,
    ) -> Result<Token, Violation> {
        self.tokens += 1;
        let token = self.tokens;
        self.requesters.insert(token, Requester::User);
        self.event(id, Event::Request(token, request), trace)?;
        Ok(token)
    }

    /// Appends records as the controller of an epoch.
    pub(in crate::sim) fn append(
        &mut self,
        id: NodeId,
        epoch: LeaderEpoch,
        values: Vec<Bytes>,
        trace: &mut Trace,
    ) -> Result<Token, Violation> {
        self.tokens += 1;
        let token = self.tokens;
        self.requesters.insert(token, Requester::User);
        self.event(id, Event::Append(token, epoch, values), trace)?;
        Ok(token)
    }

    /// Writes a snapshot of committed records, up to the high watermark of the node or less.
    pub(in crate::sim) fn save_snapshot(
        &mut self,
        id: NodeId,
        trace: &mut Trace,
    ) -> Result<Option<SnapshotId>, Violation> {
        let Some(node) = self.nodes.get_mut(&id).filter(|node| node.core.is_some()) else { return Ok(None) };
        let kept = node.disk.live();
        let wanted = self.random.between(kept.log.start(), node.committed.max(kept.log.start()));
        let end_offset = match self.settings.mutant {
            Some(Mutant::SnapshotOfUncommitted) => kept.log.end(),
            Some(_) | None => kept.boundary_at_most(wanted),
        };
        let (Some(epoch), Some(chain)) = (kept.log.epoch_before(end_offset), kept.log.chain(end_offset))
        else {
            return Ok(None);
        };
        let newest = kept.snapshots.last().map_or(0, |snapshot| snapshot.id.end_offset);
        if end_offset <= kept.log.start().max(newest) {
            return Ok(None);
        }
        let snapshot = Rc::new(Snapshot {
            id: SnapshotId { epoch, end_offset },
            chain,
            contents: kept.contents_before(end_offset),
        });
        self.snapshots.insert(chain, Rc::clone(&snapshot));
        if self.history.chain(end_offset) != Some(chain) {
            return Err(format!(
                "NoIllegalState: n{id} makes a snapshot before {end_offset} of what is not committed"
            ));
        }
        node.disk.write(Write::Save(snapshot));
        node.disk.sync();
        let saved = SnapshotId { epoch, end_offset };
        self.event(id, Event::SnapshotSaved(saved), trace)?;
        Ok(Some(saved))
    }
}

pub(super) fn no_leadership() -> Leadership {
    Leadership { epoch: 0, leader: None, endpoints: Vec::new(), role: RoleName::Unattached, epoch_start: 0 }
}

/// Directory id of a node after `life` replacements.
pub(super) fn directory(id: NodeId, life: u32) -> Uuid {
    Uuid::from_u128((u128::from(id.unsigned_abs()) << 64) | u128::from(life) | (1 << 120))
}

/// Short description of a node.
struct Outline<'a>(&'a Node);

impl fmt::Debug for Outline<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kept = self.0.disk.live();
        write!(
            f,
            "{:?}, a log from {} to {} of {:?}",
            kept.election,
            kept.log.start(),
            kept.log.end(),
            kept.log.epochs()
        )
    }
}
