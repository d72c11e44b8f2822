//! Asks the nodes of a cluster for what a node needs to join it: the cluster id, the controllers, and a free node id.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use kafka_protocol::messages::describe_quorum_response::Node;
use kafka_protocol::messages::{DescribeAclsRequest, DescribeClusterRequest, InitProducerIdRequest};
use kafka_protocol::protocol::StrBytes;

use super::listener_names::ListenerNames;
use super::vote;
use crate::node::StartError;
use crate::node::security::outbound;
use klamm_base::clock::{Clock, MonotonicClock as _};
use klamm_base::error::ErrorCode;
use klamm_base::types::{LeaderEpoch, NodeId};
use klamm_client::admin::members::{FETCHES_WITHIN_MS, Members};
use klamm_client::admin::nodes::quorum_request;
use klamm_client::security::PeerSecurity;
use klamm_client::{Address, ClientError, Peer, PeerOptions};
use klamm_config::BrokerConfig;
use klamm_config::cluster::Controllers;
use klamm_config::key::ConfigError;
use klamm_protocol::messages::ApiVersionsRequest;
use klamm_quorum::other_voters::OtherVoter;
use klamm_security::acl::{CLUSTER, PatternType, ResourceType};
use klamm_security::principal::NODE_USER;

/// Timeout of one response.
const RESPONSE_TIMEOUT_MS: i64 = 3_000;
/// Number of nodes that can choose an id at the same moment without choosing the same one.
const CONCURRENT_JOINS: i64 = 8;
/// Ids of nodes that get no ticket. There are so many that two nodes do not draw the same one.
const RANDOM_IDS: Range<i32> = 1_000_000..1_000_000_000;
/// Time between two rounds of requests to all servers.
const ROUND_MS: i64 = 250;
/// Time after which a node gives up if every server refuses it. A starting server may refuse for a moment.
const REFUSED_MS: i64 = 2_000;
/// Time that a restarting node waits for another one to check its secret.
const CHECK_TIMEOUT_MS: i64 = 500;
const FIRST_NODE: &str =
    "If no cluster exists yet, start one node without --join, or format it with --standalone";
const SAME_SECURITY: &str = "All nodes need the same security settings. With --tls, --user or --allow, give a new or \
                             reinstalled node the options of a node that has the data, and a copy of its secrets directory (--secrets-dir)";
/// `DescribeClusterRequest.EndpointType`: the request may go to a broker or to a controller, and each accepts only
/// its own type.
const ENDPOINT_TYPES: [i8; 2] = [1, CONTROLLERS];
const CONTROLLERS: i8 = 2;

/// Description of a cluster by one of its nodes.
pub struct Cluster {
    pub id: String,
    pub controllers: Vec<(NodeId, (String, u16))>,
    node_ids: BTreeSet<i32>,
    leader: NodeId,
    /// `None` from a standby controller, as are the members.
    epoch: Option<LeaderEpoch>,
    members: Option<Members>,
    /// `None` if this node has an id.
    ticket: Option<Ticket>,
}

/// Selects among the free ids, so that nodes that join at the same moment choose different ones: neither is registered
/// when the other one asks.
#[derive(Clone, Copy)]
enum Ticket {
    /// Number that a broker gives to no other node.
    Allocated(i64),
    /// One of [`RANDOM_IDS`]. A controller listener allocates nothing, and does not list the brokers that are down.
    Drawn(i32),
}

/// Reason why a server did not describe its cluster.
struct Problem {
    text: String,
    /// True if the security settings of the two nodes do not match, so that waiting does not help.
    is_refusal: bool,
}

impl From<String> for Problem {
    fn from(text: String) -> Self {
        Self { text, is_refusal: false }
    }
}

impl From<ClientError> for Problem {
    /// A listener with SASL closes the connection of a client that skips the login.
    fn from(error: ClientError) -> Self {
        let is_refusal = matches!(
            error,
            ClientError::Unreachable { is_denied: true, .. } | ClientError::Disconnected { .. }
        );
        Self { text: error.to_string(), is_refusal }
    }
}

/// Questions to a server besides the description of its cluster.
#[derive(Clone, Copy)]
pub struct Questions {
    pub ticket: bool,
    /// True if this node enforces ACLs; `None` if the cluster may differ in that.
    pub enforces_acls: Option<bool>,
}

impl Cluster {
    pub fn is_static_voter(&self, id: NodeId) -> bool {
        self.members.as_ref().is_some_and(|members| members.is_static_voter(id))
    }

    /// Returns the epoch if that node has itself described the quorum as its leader.
    pub(super) fn epoch_led_by(&self, id: NodeId) -> Option<LeaderEpoch> {
        self.epoch.filter(|_| self.leader == id)
    }

    /// Returns a free node id, if a ticket was asked for.
    pub fn free_id(&self) -> Option<i32> {
        let remainder = |number: i64| number.rem_euclid(CONCURRENT_JOINS);
        let is_free = |id: &i32| !self.node_ids.contains(id);
        match self.ticket? {
            Ticket::Allocated(number) => {
                (1..i32::MAX).filter(is_free).find(|id| remainder(i64::from(*id) - 2) == remainder(number))
            }
            Ticket::Drawn(first) => (first..i32::MAX).find(is_free),
        }
    }
}

/// True if this node authenticates with the secret of `--user`.
pub fn has_node_secret(config: &BrokerConfig) -> bool {
    config.layers.get("super.users").is_some_and(|users| users.contains(NODE_USER))
}

/// Security of connections to bootstrap servers, in the order in which to try it:
/// `controller.quorum.bootstrap.servers` names controller listeners, and `--join` may name a broker listener.
fn securities(config: &BrokerConfig) -> Result<Vec<Arc<PeerSecurity>>, ConfigError> {
    let peers = outbound::Peers::new(config)?;
    let mut securities = vec![peers.controllers, peers.brokers];
    securities.dedup_by(|one, other| Arc::ptr_eq(one, other));
    Ok(securities)
}

/// Fails if all other known controllers run and refuse this node's secret. It would wait for a quorum forever.
/// The stored voters outrank the bootstrap servers, where another cluster may run by now.
pub async fn check_node_secret(
    config: &BrokerConfig,
    controllers: &Controllers,
    stored: &[OtherVoter],
    clock: &Clock,
) -> Result<(), StartError> {
    let servers = match controllers {
        Controllers::Bootstrap(_) if has_node_secret(config) && !stored.is_empty() => {
            stored.iter().map(|voter| voter.address.clone()).collect()
        }
        Controllers::Bootstrap(servers) if has_node_secret(config) => servers.clone(),
        Controllers::Fixed(voters) if has_node_secret(config) => {
            let others = voters.iter().filter(|voter| voter.id != config.node_id);
            others.map(|voter| (voter.host.clone(), voter.port)).collect()
        }
        Controllers::ThisNode
        | Controllers::Formatted(_)
        | Controllers::Bootstrap(_)
        | Controllers::Fixed(_) => {
            return Ok(());
        }
    };
    // Stored configuration, which is not loaded yet, may replace the keystore and truststore. So only a failed login
    // is final.
    let Some(security) = securities(config).ok().and_then(|all| all.into_iter().next()) else {
        return Ok(());
    };
    let mut refusal = None;
    for (host, port) in servers {
        let answer = probe(Address { host: host.into(), port }, &security, clock).await;
        let Err(error @ ClientError::Unreachable { is_denied: true, .. }) = answer else { return Ok(()) };
        let text = format!("{error}. {SAME_SECURITY}");
        if !text.contains("Authentication failed") {
            klamm_base::warn!("{text}");
            return Ok(());
        }
        refusal = Some(text);
    }
    refusal.map_or(Ok(()), |text| Err(StartError::Join(text)))
}

async fn probe(address: Address, security: &Arc<PeerSecurity>, clock: &Clock) -> Result<(), ClientError> {
    let options =
        PeerOptions { connect_timeout_ms: CHECK_TIMEOUT_MS, ..PeerOptions::new("join", clock.clone()) };
    let peer = Peer::new(address, options.with_security(security));
    peer.call(ApiVersionsRequest::default(), 0..=0, CHECK_TIMEOUT_MS).await.map(drop)
}

/// Asks the address that `controller.quorum.voters` has for one of several voters.
pub(super) async fn probe_static_voter(
    id: NodeId,
    config: &BrokerConfig,
    clock: &Clock,
) -> Option<(Address, Result<(), ClientError>)> {
    let voters = config.quorum_voters();
    let voter = voters.iter().find(|voter| voter.id == id && voters.len() > 1)?;
    let security = securities(config).ok()?.into_iter().next()?;
    let address = Address { host: voter.host.as_str().into(), port: voter.port };
    Some((address.clone(), probe(address, &security, clock).await))
}

/// Fails if a node answers at the address of this static voter, which must not listen yet. Such a voter has no other
/// identity, and two with one id could commit different logs.
pub async fn check_voter_address(config: &BrokerConfig, clock: &Clock) -> Result<(), StartError> {
    let id = config.node_id;
    let Some((address, Ok(()))) = probe_static_voter(id, config, clock).await else { return Ok(()) };
    Err(StartError::Join(format!(
        "controller.quorum.voters has node.id {id} at {address}, where another node is running: choose another id, or stop that node"
    )))
}

/// Asks each server once. Returns the first that answers, with its cluster id.
pub async fn cluster_id(
    servers: &[(String, u16)],
    config: &BrokerConfig,
    clock: &Clock,
) -> Option<(Address, String)> {
    ask_once(servers, config, clock).await.map(|(address, found)| (address, found.id))
}

/// Asks each server once. Returns the first that answers, with its cluster.
pub async fn ask_once(
    servers: &[(String, u16)],
    config: &BrokerConfig,
    clock: &Clock,
) -> Option<(Address, Cluster)> {
    for security in securities(config).ok()? {
        for (host, port) in servers {
            let address = Address { host: host.as_str().into(), port: *port };
            let peer = Peer::new(address.clone(), peer_options(clock).with_security(&security));
            if let Ok(found) = ask(&peer).await {
                return Some((address, found));
            }
        }
    }
    None
}

/// A server with several networks may report its controllers on another one.
pub async fn warn_if_unreachable(
    controllers: &[(String, u16)],
    asked: &[(String, u16)],
    config: &BrokerConfig,
    clock: &Clock,
) {
    let probes = controllers
        .chunks(1)
        .map(|one| Box::pin(async move { cluster_id(one, config, clock).await.ok_or(()) }));
    if !controllers.iter().all(|one| asked.contains(one))
        && futures_util::future::select_ok(probes).await.is_err()
    {
        klamm_base::warn!(
            ?controllers,
            "no controller answers at the address that the cluster reports: check their --advertise"
        );
    }
}

fn peer_options(clock: &Clock) -> PeerOptions {
    PeerOptions { connect_timeout_ms: RESPONSE_TIMEOUT_MS, ..PeerOptions::new("join", clock.clone()) }
}

/// Asks the servers in turn until one answers.
pub async fn find(
    servers: &[(String, u16)],
    questions: Questions,
    config: &BrokerConfig,
    clock: &Clock,
) -> Result<Cluster, StartError> {
    let deadline_ms = clock.monotonic_ms() + i64::from(config.initial_broker_registration_timeout_ms);
    let securities = securities(config)?;
    // A SCRAM user may be created while this node waits.
    let may_give_up = !config.security()?.sasl_mechanism_inter_broker_protocol.starts_with("SCRAM");
    let (mut said, mut accepted_ms) = (false, clock.monotonic_ms());
    loop {
        let mut problems: Vec<Problem> = Vec::new();
        for (host, port) in servers {
            let address = Address { host: host.as_str().into(), port: *port };
            for security in &securities {
                match Box::pin(ask_server(&address, security, questions, config.node_id, clock)).await {
                    Ok((found, listeners)) => {
                        if let Some((own, cluster)) = ListenerNames::of(config).zip(listeners) {
                            own.check(&cluster).map_err(StartError::Join)?;
                        }
                        return Ok(found);
                    }
                    Err(problem) => problems.push(problem),
                }
            }
        }
        let mut texts: Vec<&str> = problems.iter().map(|problem| problem.text.as_str()).collect();
        texts.dedup();
        let problem = if texts.is_empty() { "no server configured".to_owned() } else { texts.join("; ") };
        if !may_give_up || !problems.iter().all(|problem| problem.is_refusal) {
            accepted_ms = clock.monotonic_ms();
        } else if clock.monotonic_ms() >= accepted_ms + REFUSED_MS {
            return Err(StartError::Join(format!("{problem}. {SAME_SECURITY}")));
        }
        if clock.monotonic_ms() >= deadline_ms {
            return Err(StartError::Join(problem));
        }
        if !said {
            let advice =
                if problems.iter().any(|problem| problem.is_refusal) { SAME_SECURITY } else { FIRST_NODE };
            klamm_base::warn!("waiting for the cluster: {problem}. {advice}");
            said = true;
        }
        clock.sleep_for(ROUND_MS).await;
    }
}

async fn ask_server(
    address: &Address,
    security: &Arc<PeerSecurity>,
    questions: Questions,
    node_id: i32,
    clock: &Clock,
) -> Result<(Cluster, Option<ListenerNames>), Problem> {
    let peer = Peer::new(address.clone(), peer_options(clock).with_security(security));
    let mut found = match ask(&peer).await {
        // A plaintext listener closes a TLS connection without a word, as a server does that is not up yet.
        Err(problem) if !problem.is_refusal && security.tls.is_some() => {
            let plaintext = Peer::new(address.clone(), peer_options(clock));
            let answer = plaintext.call(ApiVersionsRequest::default(), 0..=0, RESPONSE_TIMEOUT_MS).await;
            let refusal = |_| Problem { text: format!("{address} does not use TLS"), is_refusal: true };
            return Err(answer.map_or(problem, refusal));
        }
        found => found?,
    };
    if let Some(own) = questions.enforces_acls
        && own != enforces_acls(&peer).await?
    {
        let difference = if own {
            "enforces no ACLs, but this node would"
        } else {
            "enforces ACLs, but this node would not"
        };
        return Err(Problem { text: format!("{address} {difference}"), is_refusal: true });
    }
    if questions.ticket {
        found.ticket = Some(ticket(&peer).await?);
        found.node_ids.extend(brokers(&peer, true).await?);
    } else {
        if found.members.is_none()
            && let Some((_, (host, port))) = found.controllers.iter().find(|(id, _)| *id == found.leader)
        {
            let address = Address { host: host.as_str().into(), port: *port };
            let leader = Peer::new(address, peer_options(clock).with_security(security));
            // Without an answer, `vote::claim` still checks the id.
            found.members = ask(&leader).await.ok().and_then(|found| found.members);
        }
        // Waiting does not free the id of a static voter, which the caller refuses.
        if !found.is_static_voter(node_id) {
            check_stopped(&peer, &found, node_id).await?;
        }
    }
    let listeners = ListenerNames::ask(&peer, found.node_ids.iter(), RESPONSE_TIMEOUT_MS).await?;
    Ok((found, listeners))
}

/// Fails while a node with this id runs. That is no refusal, as the node that this one replaces may just have died.
async fn check_stopped(peer: &Peer, found: &Cluster, node_id: NodeId) -> Result<(), Problem> {
    if brokers(peer, false).await?.contains(&node_id) {
        return Err(vote::id_in_use(node_id, "broker").into());
    }
    if found.members.as_ref().is_some_and(|members| members.running.contains(&node_id)) {
        return Err(vote::id_in_use(node_id, "controller").into());
    }
    Ok(())
}

/// Ids of the brokers. A new node with the id of a fenced one would take over its partitions. A
/// controller listener, and Kafka before 4.0, report none.
async fn brokers(peer: &Peer, with_fenced: bool) -> Result<Vec<i32>, ClientError> {
    let request = DescribeClusterRequest::default().with_include_fenced_brokers(with_fenced);
    match peer.call(request, 2..=2, RESPONSE_TIMEOUT_MS).await {
        Ok(answer) => Ok(answer.response.brokers.iter().map(|broker| broker.broker_id.0).collect()),
        Err(ClientError::Unsupported { .. }) => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}

/// Request that a node without an authorizer refuses with `SECURITY_DISABLED`.
pub(crate) fn authorizer_probe() -> DescribeAclsRequest {
    const ANY: i8 = 1;
    DescribeAclsRequest::default()
        .with_resource_type_filter(ResourceType::Cluster.code())
        .with_resource_name_filter(Some(StrBytes::from_static_str(CLUSTER)))
        .with_pattern_type_filter(PatternType::Literal.code())
        .with_operation(ANY)
        .with_permission_type(ANY)
}

async fn enforces_acls(peer: &Peer) -> Result<bool, ClientError> {
    let answer = peer.call(authorizer_probe(), 1..=3, RESPONSE_TIMEOUT_MS).await?;
    Ok(answer.response.error_code != ErrorCode::SecurityDisabled.code())
}

async fn ask(peer: &Peer) -> Result<Cluster, Problem> {
    let mut cluster = Err(format!("{} did not describe its cluster", peer.address()));
    for endpoint_type in ENDPOINT_TYPES {
        let request = DescribeClusterRequest::default().with_endpoint_type(endpoint_type);
        let answer = peer.call(request, 1..=2, RESPONSE_TIMEOUT_MS).await?.response;
        if answer.error_code == 0 {
            cluster = Ok(answer);
            break;
        }
    }
    let cluster = cluster?;
    let id = cluster.cluster_id.to_string();
    let mut node_ids: BTreeSet<_> = cluster.brokers.iter().map(|node| node.broker_id.0).collect();
    let answer = peer.call(quorum_request(), 2..=2, RESPONSE_TIMEOUT_MS).await?.response;
    if answer.error_code == ErrorCode::ClusterAuthorizationFailed.code() {
        let text = format!(
            "{} does not authorize this node: its principal has to be in super.users",
            peer.address()
        );
        return Err(Problem { text, is_refusal: true });
    }
    let described = answer.topics.first().and_then(|topic| topic.partitions.first());
    let described =
        described.filter(|one| one.error_code == 0 && answer.error_code == 0 && one.leader_id.0 >= 0);
    // Unlike a broker, a standby controller forwards nothing, but it has listed the other controllers.
    if described.is_none() && cluster.endpoint_type == CONTROLLERS && cluster.controller_id.0 >= 0 {
        let controllers = cluster
            .brokers
            .iter()
            .filter_map(|node| Some((node.broker_id.0, (node.host.to_string(), node.port.try_into().ok()?))));
        let (controllers, leader) = (controllers.collect(), cluster.controller_id.0);
        return Ok(Cluster { id, controllers, node_ids, leader, epoch: None, members: None, ticket: None });
    }
    let described = described.ok_or_else(|| format!("{} knows no active controller", peer.address()))?;
    let replicas = described.current_voters.iter().chain(&described.observers);
    node_ids.extend(replicas.map(|replica| replica.replica_id.0));
    let endpoint =
        |node: &Node| node.listeners.first().map(|one| (node.node_id.0, (one.host.to_string(), one.port)));
    let controllers: Vec<_> = answer.nodes.iter().filter_map(endpoint).collect();
    if controllers.is_empty() {
        return Err(format!("{} reported no controllers", peer.address()).into());
    }
    let members = Some(Members::of(described, FETCHES_WITHIN_MS.into()));
    Ok(Cluster {
        id,
        controllers,
        node_ids,
        leader: described.leader_id.0,
        epoch: Some(described.leader_epoch),
        members,
        ticket: None,
    })
}

/// Allocates a producer id as the ticket: no two nodes get the same one.
async fn ticket(peer: &Peer) -> Result<Ticket, String> {
    let request = InitProducerIdRequest::default().with_transaction_timeout_ms(i32::MAX);
    let request = request.with_transactional_id(None).with_producer_id((-1).into()).with_producer_epoch(-1);
    match peer.call(request, 2..=4, RESPONSE_TIMEOUT_MS).await {
        Ok(answer) => match ErrorCode::try_from_code(answer.response.error_code) {
            None => Ok(Ticket::Allocated(answer.response.producer_id.0)),
            Some(code) => Err(format!("{} did not allocate a producer id: {code}", peer.address())),
        },
        Err(ClientError::Unsupported { .. }) => Ok(Ticket::Drawn(rand::random_range(RANDOM_IDS))),
        Err(error) => Err(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_that_join_at_the_same_moment_choose_different_ids() {
        let cluster = |ticket, node_ids: &[i32]| Cluster {
            id: String::new(),
            controllers: Vec::new(),
            node_ids: node_ids.iter().copied().collect(),
            leader: 1,
            epoch: None,
            members: None,
            ticket: Some(ticket),
        };
        let chosen: BTreeSet<i32> =
            (0..8).filter_map(|ticket| cluster(Ticket::Allocated(1_000 + ticket), &[1]).free_id()).collect();
        assert_eq!(chosen, (2..10).collect());
        assert_eq!(cluster(Ticket::Drawn(4), &[1, 2, 4]).free_id(), Some(5));
        assert_eq!(cluster(Ticket::Allocated(0), &[1, 2]).free_id(), Some(10));
        assert_eq!(cluster(Ticket::Allocated(7), &[]).free_id(), Some(1));
    }
}
