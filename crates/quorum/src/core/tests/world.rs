//! Nodes on virtual time with disks and a network in memory, for tests.

use std::collections::BTreeMap;

use bytes::Bytes;
use uuid::Uuid;

use crate::control::ControlRecord;
use crate::core::disk_faults::DiskReport;
use crate::core::history::RaftLogView;
use crate::core::message::{
    NewRaftRecords, RaftAction, RaftBatch, RaftDestination, RaftEvent, RaftFetchProgress, RaftRequest,
    RaftRequestError, RaftRequestToken, RaftResponse, RaftResponseHeader, RoleName, SnapshotContents,
    SnapshotId,
};
use crate::core::{DurableState, InitialVoters, QuorumCore, RaftConfig, RaftTiming};
use crate::election::{ElectionState, ReplicaKey};
use crate::voters::{VersionRange, Voter, VoterEndpoint, Voters};
use klamm_base::error::ErrorCode;
use klamm_base::types::{LeaderEpoch, NodeId, Offset};

/// Latency of a message.
const DELAY_MS: i64 = 1;

pub(in crate::core) fn voter(id: NodeId) -> Voter {
    let key = ReplicaKey { id, directory_id: Uuid::from_u128(1_000 + u128::from(id.unsigned_abs())) };
    let port = u16::try_from(id).expect("a small id");
    let endpoint = VoterEndpoint { listener: "C".to_owned(), host: "h".to_owned(), port };
    Voter { key, endpoints: vec![endpoint], kraft_versions: VersionRange::SUPPORTED }
}

pub(in crate::core) fn voters(ids: &[NodeId]) -> Voters {
    Voters(ids.iter().map(|id| (*id, voter(*id))).collect())
}

/// State on the disk of a node.
#[derive(Clone, Debug, Default)]
pub(in crate::core) struct Disk {
    pub(in crate::core) election: ElectionState,
    pub(in crate::core) start: Offset,
    pub(in crate::core) batches: Vec<RaftBatch>,
    pub(in crate::core) snapshots: BTreeMap<SnapshotId, (SnapshotContents, Vec<String>)>,
    /// True after the loss of fsynced writes, until the node has caught up.
    pub(in crate::core) lost_writes: bool,
    download: Vec<u8>,
}

impl Disk {
    fn end(&self) -> Offset {
        self.batches.last().map_or(self.start, |batch| batch.last_offset + 1)
    }

    fn durable_state(&self) -> DurableState {
        let mut epochs: Vec<(LeaderEpoch, Offset)> = Vec::new();
        for batch in &self.batches {
            if epochs.last().is_none_or(|(epoch, _)| *epoch < batch.epoch) {
                epochs.push((batch.epoch, batch.base_offset));
            }
        }
        let snapshots: Vec<SnapshotId> = self.snapshots.keys().copied().collect();
        let log = RaftLogView { start: self.start, end: self.end(), epochs, snapshots };
        let snapshot = self.snapshots.last_key_value().map(|(id, (contents, _))| (*id, contents.clone()));
        let behind = snapshot.as_ref().map_or(0, |(id, _)| id.end_offset);
        let control = self.batches.iter().flat_map(|batch| batch.control.clone());
        let control = control.filter(|(offset, _)| *offset >= behind).collect();
        DurableState {
            election: self.election.clone(),
            log,
            snapshot,
            control,
            lost_writes: self.lost_writes,
        }
    }

    /// Values of all records before an offset.
    pub(in crate::core) fn values(&self, end: Offset) -> Vec<String> {
        let snapshot = self.snapshots.iter().rev().find(|(id, _)| id.end_offset <= end);
        let (behind, mut values) =
            snapshot.map_or((0, Vec::new()), |(id, (_, values))| (id.end_offset, values.clone()));
        for batch in &self.batches {
            if batch.base_offset >= behind && batch.last_offset < end && batch.control.is_empty() {
                values.push(String::from_utf8_lossy(&batch.bytes).into_owned());
            }
        }
        values
    }
}

/// Node; it has no core while it is down.
#[derive(Clone, Debug)]
pub(in crate::core) struct Node {
    pub(in crate::core) config: RaftConfig,
    pub(in crate::core) core: Option<QuorumCore>,
    pub(in crate::core) disk: Disk,
    pub(in crate::core) committed: Offset,
}

#[derive(Clone, Debug)]
enum Message {
    Request { from: NodeId, correlation: u64, request: RaftRequest },
    Response { correlation: u64, response: Result<RaftResponse, RaftRequestError> },
}

/// Nodes and the network between them.
#[derive(Clone, Debug, Default)]
pub(in crate::core) struct World {
    pub(in crate::core) now_ms: i64,
    pub(in crate::core) nodes: BTreeMap<NodeId, Node>,
    /// Arrival time, sequence number, receiver and content of the messages on the network.
    flying: Vec<(i64, u64, NodeId, Message)>,
    sent: u64,
    tokens: BTreeMap<RaftRequestToken, (NodeId, u64)>,
    next_token: RaftRequestToken,
    pub(in crate::core) cut: Vec<(NodeId, NodeId)>,
    /// Responses to requests of the test.
    pub(in crate::core) answers: Vec<(RaftRequestToken, RaftResponse)>,
    /// Actions that were executed, as the scripts show them.
    pub(in crate::core) trace: Vec<String>,
    /// Nodes that do not support pre-votes.
    pub(in crate::core) no_pre_vote: Vec<NodeId>,
    /// True if every fetch of a snapshot fails with an unspecific error.
    pub(in crate::core) snapshots_fail: bool,
}

impl World {
    pub(in crate::core) fn with(nodes: &[(NodeId, InitialVoters)]) -> Self {
        let mut world = Self { next_token: 1, now_ms: 1_000, ..Self::default() };
        for (id, initial_voters) in nodes {
            world.add(*id, initial_voters.clone());
        }
        world
    }

    /// Creates a cluster with `count` voters.
    pub(in crate::core) fn of(count: NodeId) -> Self {
        let ids: Vec<NodeId> = (1..=count).collect();
        let nodes: Vec<_> = ids.iter().map(|id| (*id, InitialVoters::Formatted(voters(&ids)))).collect();
        Self::with(&nodes)
    }

    pub(in crate::core) fn add(&mut self, id: NodeId, initial_voters: InitialVoters) {
        let config = RaftConfig {
            local: voter(id),
            can_vote: true,
            auto_join: false,
            listener: "C".to_owned(),
            bootstrap: Vec::new(),
            initial_voters,
            founds_by_majority: false,
            timing: RaftTiming::default(),
            seed: u64::from(id.unsigned_abs()),
        };
        self.nodes.insert(id, Node { config, core: None, disk: Disk::default(), committed: 0 });
        self.start(id);
    }

    pub(in crate::core) fn start(&mut self, id: NodeId) {
        let now_ms = self.now_ms;
        let Some(node) = self.nodes.get_mut(&id) else { return };
        node.config.seed += 100;
        let (core, actions) = QuorumCore::start(node.config.clone(), node.disk.durable_state(), now_ms);
        node.core = Some(core);
        self.execute(id, actions);
    }

    pub(in crate::core) fn kill(&mut self, id: NodeId) {
        if let Some(node) = self.nodes.get_mut(&id) {
            node.core = None;
        }
    }

    /// Kills a node, and sets its disk back to an earlier state.
    pub(in crate::core) fn damage(&mut self, id: NodeId, earlier: Disk) {
        let node = self.nodes.get_mut(&id).expect("it is there");
        (node.core, node.disk, node.committed) = (None, Disk { lost_writes: true, ..earlier }, 0);
    }

    pub(in crate::core) fn core(&self, id: NodeId) -> &QuorumCore {
        self.nodes[&id].core.as_ref().expect("the node runs")
    }

    pub(in crate::core) fn step(&mut self, id: NodeId, event: RaftEvent) {
        let now_ms = self.now_ms;
        let Some(core) = self.nodes.get_mut(&id).and_then(|node| node.core.as_mut()) else { return };
        let actions = core.step(now_ms, event);
        self.execute(id, actions);
    }

    pub(in crate::core) fn report_disk(&mut self, id: NodeId, report: DiskReport) {
        let core = self.nodes.get_mut(&id).and_then(|node| node.core.as_mut()).expect("the node runs");
        let actions = core.report_disk(self.now_ms, report);
        self.execute(id, actions);
    }

    /// Sends a request to a node; the response is added to [`World::answers`].
    pub(in crate::core) fn ask(&mut self, id: NodeId, request: RaftRequest) -> RaftRequestToken {
        let token = self.token();
        self.step(id, RaftEvent::Request(token, request));
        token
    }

    pub(in crate::core) fn append(&mut self, id: NodeId, value: &str) -> RaftRequestToken {
        let token = self.token();
        let epoch = self.core(id).epoch();
        self.step(id, RaftEvent::Append(token, epoch, vec![Bytes::copy_from_slice(value.as_bytes())]));
        token
    }

    pub(in crate::core) fn answer(&self, token: RaftRequestToken) -> Option<&RaftResponse> {
        self.answers.iter().find(|(own, _)| *own == token).map(|(_, response)| response)
    }

    fn token(&mut self) -> RaftRequestToken {
        self.next_token += 1;
        self.next_token
    }

    /// Advances the time until a condition holds, by `at_most_ms` at most.
    pub(in crate::core) fn run_until(
        &mut self,
        at_most_ms: i64,
        mut done: impl FnMut(&Self) -> bool,
    ) -> bool {
        let end_ms = self.now_ms + at_most_ms;
        while !done(self) {
            if !self.advance(end_ms) {
                return done(self);
            }
        }
        true
    }

    pub(in crate::core) fn run(&mut self, for_ms: i64) {
        self.run_until(for_ms, |_| false);
    }

    /// Advances to the next event; returns false if there is none before `end_ms`.
    fn advance(&mut self, end_ms: i64) -> bool {
        let arrival = self.flying.iter().map(|(at_ms, order, ..)| (*at_ms, *order)).min();
        let deadlines = self.nodes.iter().filter_map(|(id, node)| {
            node.core.as_ref().and_then(QuorumCore::deadline).map(|at_ms| (at_ms, *id))
        });
        let deadline = deadlines.min();
        let next_ms = [arrival.map(|(at_ms, _)| at_ms), deadline.map(|(at_ms, _)| at_ms)];
        let Some(next_ms) = next_ms.into_iter().flatten().min().filter(|at_ms| *at_ms <= end_ms) else {
            self.now_ms = end_ms;
            return false;
        };
        self.now_ms = self.now_ms.max(next_ms);
        match arrival {
            Some((at_ms, order)) if at_ms == next_ms => {
                let index = self.flying.iter().position(|(_, own, ..)| *own == order).expect("it flies");
                let (_, _, to, message) = self.flying.remove(index);
                self.deliver(to, message);
            }
            _ => {
                if let Some((_, id)) = deadline {
                    self.step(id, RaftEvent::Tick);
                }
            }
        }
        true
    }

    fn deliver(&mut self, to: NodeId, message: Message) {
        match message {
            Message::Request { from, correlation, request } => {
                let is_known = !matches!(&request, RaftRequest::Vote(vote) if vote.pre_vote && self.no_pre_vote.contains(&to));
                if self.nodes.get(&to).is_none_or(|node| node.core.is_none()) || !is_known {
                    let failure = if is_known {
                        RaftRequestError::Disconnected
                    } else {
                        RaftRequestError::UnsupportedVersion
                    };
                    return self.fly(to, from, Message::Response { correlation, response: Err(failure) });
                }
                let token = self.token();
                self.tokens.insert(token, (from, correlation));
                self.step(to, RaftEvent::Request(token, request));
            }
            Message::Response { correlation, response } => {
                self.step(to, RaftEvent::Response(correlation, response));
            }
        }
    }

    fn fly(&mut self, from: NodeId, to: NodeId, message: Message) {
        if self.cut.contains(&(from, to)) {
            return;
        }
        self.sent += 1;
        self.flying.push((self.now_ms + DELAY_MS, self.sent, to, message));
    }

    fn execute(&mut self, id: NodeId, actions: Vec<RaftAction>) {
        for action in actions {
            self.trace.push(format!("{id}: {}", super::script::show_action(&action)));
            self.do_one(id, action);
        }
        if let Some(Node { core: Some(core), disk, .. }) = self.nodes.get_mut(&id) {
            disk.lost_writes &= core.is_catching_up();
        }
    }

    fn do_one(&mut self, id: NodeId, action: RaftAction) {
        let Some(node) = self.nodes.get_mut(&id) else { return };
        match action {
            RaftAction::Persist(state) => node.disk.election = state,
            RaftAction::Append { epoch, base_offset, records } => {
                assert_eq!(base_offset, node.disk.end(), "appends are at the end");
                node.disk.batches.push(as_batch(epoch, base_offset, records));
                let end = node.disk.end();
                self.step(id, RaftEvent::Flushed(epoch, end));
            }
            RaftAction::Replicate(batches) => {
                assert_eq!(batches[0].base_offset, node.disk.end(), "batches follow one another");
                node.disk.batches.extend(batches);
            }
            RaftAction::Truncate(end) => {
                assert!(end >= node.committed, "what is committed stays");
                node.disk.batches.retain(|batch| batch.last_offset < end);
                assert_eq!(node.disk.end(), end, "a log is cut between batches");
            }
            RaftAction::DeleteBefore(start) => {
                node.disk.batches.retain(|batch| batch.base_offset >= start);
                node.disk.snapshots.retain(|snapshot, _| snapshot.end_offset >= start);
                node.disk.start = start;
            }
            RaftAction::Send { correlation, to, request } => {
                // The port equals the node id, also where the core uses a bootstrap id.
                let RaftDestination { port, .. } = to;
                self.fly(id, NodeId::from(port), Message::Request { from: id, correlation, request });
            }
            RaftAction::Reply(token, response) => self.answered(id, token, response),
            RaftAction::Committed(offset) => {
                assert!(offset >= node.committed && offset <= node.disk.end(), "commits go forward");
                node.committed = offset;
            }
            RaftAction::Role(_) => {}
            RaftAction::WriteSnapshot { position, bytes, .. } => {
                node.disk.download.truncate(usize::try_from(position).expect("small"));
                node.disk.download.extend_from_slice(&bytes);
            }
            RaftAction::InstallSnapshot(snapshot) => self.install(id, snapshot),
        }
    }

    fn answered(&mut self, id: NodeId, token: RaftRequestToken, response: RaftResponse) {
        let Some((to, correlation)) = self.tokens.remove(&token) else {
            return self.answers.push((token, response));
        };
        let disk = &self.nodes[&id].disk;
        let response = match response {
            RaftResponse::Fetch(header, mut fetched) => {
                if let RaftFetchProgress::Read { from, to, bytes_max } = fetched.progress {
                    let wanted = disk
                        .batches
                        .iter()
                        .filter(|batch| batch.base_offset >= from && batch.last_offset < to);
                    // A batch counts as one byte.
                    fetched.progress =
                        RaftFetchProgress::Records(wanted.take(bytes_max.max(1)).cloned().collect());
                }
                RaftResponse::Fetch(header, fetched)
            }
            RaftResponse::FetchSnapshot(_, chunk) if self.snapshots_fail => {
                let error = Some(ErrorCode::UnknownServerError);
                RaftResponse::FetchSnapshot(
                    RaftResponseHeader { error, epoch: -1, leader: None, endpoints: Vec::new() },
                    chunk,
                )
            }
            RaftResponse::FetchSnapshot(header, mut chunk) => {
                if let Some((_, values)) = disk.snapshots.get(&chunk.id) {
                    let whole = values.join(",").into_bytes();
                    let from = usize::try_from(chunk.position).expect("small");
                    chunk.size = whole.len() as u64;
                    chunk.bytes = Bytes::copy_from_slice(&whole[from..whole.len().min(from + 4)]);
                }
                RaftResponse::FetchSnapshot(header, chunk)
            }
            other @ (RaftResponse::Vote(..)
            | RaftResponse::Begin(_)
            | RaftResponse::End(_)
            | RaftResponse::AddVoter(_)
            | RaftResponse::RemoveVoter(_)
            | RaftResponse::UpdateVoter(_)
            | RaftResponse::KraftVersions(_)
            | RaftResponse::UpgradeKraftVersion(_)
            | RaftResponse::Appended(_)
            | RaftResponse::Described(_)) => other,
        };
        self.fly(id, to, Message::Response { correlation, response: Ok(response) });
    }

    fn install(&mut self, id: NodeId, snapshot: SnapshotId) {
        // This world does not encode snapshots, so the content comes from the node that wrote it.
        let contents = self.nodes.values().find_map(|node| node.disk.snapshots.get(&snapshot)).cloned();
        let (contents, values) = contents.expect("a node wrote it");
        let node = self.nodes.get_mut(&id).expect("it is there");
        assert_eq!(String::from_utf8_lossy(&node.disk.download), values.join(","));
        node.disk.download.clear();
        node.disk.batches.clear();
        node.disk.start = snapshot.end_offset;
        node.disk.snapshots = BTreeMap::from([(snapshot, (contents.clone(), values))]);
        self.step(id, RaftEvent::SnapshotInstalled(snapshot, Some(contents)));
    }

    /// Writes a snapshot of the committed records of a node.
    pub(in crate::core) fn snapshot(&mut self, id: NodeId) -> SnapshotId {
        let node = self.nodes.get_mut(&id).expect("it is there");
        let core = node.core.as_ref().expect("it runs");
        let end_offset = core.high_watermark().expect("something is committed");
        let last = node.disk.batches.iter().rfind(|batch| batch.last_offset < end_offset);
        let epoch = last.map_or(0, |batch| batch.epoch);
        let snapshot = SnapshotId { epoch, end_offset };
        let contents = core.membership().contents_before(end_offset);
        let values = node.disk.values(end_offset);
        node.disk.snapshots.insert(snapshot, (contents, values));
        self.step(id, RaftEvent::SnapshotSaved(snapshot));
        snapshot
    }

    pub(in crate::core) fn leader(&self) -> Option<NodeId> {
        let leads = |node: &Node| node.core.as_ref().is_some_and(|core| core.role_name() == RoleName::Leader);
        let leaders = self.nodes.iter().filter(|(_, node)| leads(node));
        let newest = leaders.max_by_key(|(_, node)| node.core.as_ref().map(QuorumCore::epoch));
        newest.map(|(id, _)| *id)
    }

    /// True if all running nodes have committed everything up to the leader's log end offset.
    pub(in crate::core) fn agrees(&self) -> bool {
        let Some(leader) = self.leader() else { return false };
        let end = self.core(leader).log().end;
        let mut running = self.nodes.values().filter(|node| node.core.is_some());
        running.all(|node| node.committed == end)
    }
}

fn as_batch(epoch: LeaderEpoch, base_offset: Offset, records: NewRaftRecords) -> RaftBatch {
    let last_offset = base_offset + records.count() - 1;
    match records {
        NewRaftRecords::Control(control) => {
            let control: Vec<(Offset, ControlRecord)> = (base_offset..).zip(control).collect();
            RaftBatch { base_offset, last_offset, epoch, control, bytes: Bytes::new() }
        }
        NewRaftRecords::Values(values) => {
            let bytes = values.concat().into();
            RaftBatch { base_offset, last_offset, epoch, control: Vec::new(), bytes }
        }
    }
}
