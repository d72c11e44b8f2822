//! Asks the nodes of a cluster for what a node needs to join it: the cluster id, the controllers, and a free node id.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use kafka_protocol::messages::{
    DescribeAclsRequest, DescribeClusterRequest, DescribeClusterResponse, InitProducerIdRequest,
};
use kafka_protocol::protocol::StrBytes;

use super::listener_names::ListenerNames;
use super::vote;
use crate::node::StartError;
use crate::node::security::outbound;
use klamm_base::clock::Clock;
use klamm_base::error::ErrorCode;
use klamm_base::types::{LeaderEpoch, NodeId};
use klamm_client::admin::members::{FETCHES_WITHIN_MS, QuorumMembers};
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
pub struct DiscoveredCluster {
    pub id: String,
    pub controllers: Vec<(NodeId, (String, u16))>,
    node_ids: BTreeSet<i32>,
    leader: NodeId,
    /// `None` from a standby controller, as are the members.
    epoch: Option<LeaderEpoch>,
    members: Option<QuorumMembers>,
    /// `None` if this node has an id.
    ticket: Option<NodeIdTicket>,
}

/// Selects among the free ids, so that nodes that join at the same moment choose different ones: neither is registered
/// when the other one asks.
#[derive(Clone, Copy)]
enum NodeIdTicket {
    /// Number that a broker gives to no other node.
    Allocated(i64),
    /// One of [`RANDOM_IDS`]. A controller listener allocates nothing, and does not list the brokers that are down.
    Drawn(i32),
}

/// Reason why a server did not describe its cluster.
struct DiscoveryFailure {
    text: String,
    /// True if the security settings of the two nodes do not match, so that waiting does not help.
    is_refusal: bool,
}

impl From<String> for DiscoveryFailure {
    fn from(text: String) -> Self {
        Self { text, is_refusal: false }
    }
}

impl From<ClientError> for DiscoveryFailure {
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
pub struct DiscoveryQuestions {
    /// True if this node needs a [`NodeIdTicket`] to choose an id.
    pub ticket: bool,
    /// True if this node enforces ACLs; `None` if the cluster may differ in that.
    pub enforces_acls: Option<bool>,
}

impl DiscoveredCluster {
    pub fn is_static_voter(&self, id: NodeId) -> bool {
        self.members.as_ref().is_some_and(|members| members.is_static_voter(id))
    }

    /// Returns the epoch if that node has itself described the quorum as its leader.
    pub(super) fn epoch_led_by(&self, id: NodeId) -> Option<LeaderEpoch> {
        if self.leader == id { self.epoch } else { None }
    }

    /// Returns a free node id, if a ticket was asked for.
    pub fn free_id(&self) -> Option<i32> {
        let remainder = |number: i64| number.rem_euclid(CONCURRENT_JOINS);
        let is_free = |id: &i32| !self.node_ids.contains(id);
        match self.ticket? {
            NodeIdTicket::Allocated(number) => {
                (1..i32::MAX).filter(is_free).find(|id| remainder(i64::from(*id) - 2) == remainder(number))
            }
            NodeIdTicket::Drawn(first) => (first..i32::MAX).find(is_free),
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
    let peers = outbound::OutboundSecurity::new(config)?;
    let mut securities = vec![peers.controllers, peers.brokers];
    securities.dedup_by(|next, previous| Arc::ptr_eq(next, previous));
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
    if !has_node_secret(config) {
        return Ok(());
    }

    let servers = match controllers {
        Controllers::Bootstrap(servers) if stored.is_empty() => servers.clone(),
        Controllers::Bootstrap(_) => stored.iter().map(|voter| voter.address.clone()).collect(),
        Controllers::Fixed(voters) => {
            let others = voters.iter().filter(|voter| voter.id != config.node_id);
            others.map(|voter| (voter.host.clone(), voter.port)).collect()
        }
        Controllers::ThisNode | Controllers::Formatted(_) => return Ok(()),
    };
    let Some(security) = controller_security(config) else { return Ok(()) };

    let mut refusal = None;
    for (host, port) in servers {
        let result = probe(Address { host: host.into(), port }, &security, clock).await;
        let Err(error @ ClientError::Unreachable { is_denied: true, .. }) = result else { return Ok(()) };

        // Stored configuration, which is not loaded yet, may replace the keystore and truststore. So only a failed login
        // is final.
        let text = format!("{error}. {SAME_SECURITY}");
        if !text.contains("Authentication failed") {
            tracing::warn!("{text}");
            return Ok(());
        }
        refusal = Some(text);
    }

    match refusal {
        Some(text) => Err(StartError::Join(text)),
        None => Ok(()),
    }
}

/// Security of connections to controllers; `None` if the configuration is invalid.
fn controller_security(config: &BrokerConfig) -> Option<Arc<PeerSecurity>> {
    securities(config).ok()?.into_iter().next()
}

/// Succeeds if a node at this address accepts the connection and responds to ApiVersions.
async fn probe(address: Address, security: &Arc<PeerSecurity>, clock: &Clock) -> Result<(), ClientError> {
    let options =
        PeerOptions { connect_timeout_ms: CHECK_TIMEOUT_MS, ..PeerOptions::new("join", clock.clone()) };
    let peer = Peer::new(address, options.with_security(security));
    peer.call(ApiVersionsRequest::default(), 0..=0, CHECK_TIMEOUT_MS).await.map(drop)
}

/// Probes the address that `controller.quorum.voters` has for one of several voters.
pub(super) async fn probe_static_voter(
    id: NodeId,
    config: &BrokerConfig,
    clock: &Clock,
) -> Option<(Address, Result<(), ClientError>)> {
    let voters = config.quorum_voters();
    if voters.len() <= 1 {
        return None;
    }
    let voter = voters.iter().find(|voter| voter.id == id)?;
    let security = controller_security(config)?;

    let address = Address { host: voter.host.as_str().into(), port: voter.port };
    let result = probe(address.clone(), &security, clock).await;
    Some((address, result))
}

/// Fails if a node responds at the address of this static voter, which must not listen yet. Such a voter has no other
/// identity, and two with one id could commit different logs.
pub async fn check_voter_address(config: &BrokerConfig, clock: &Clock) -> Result<(), StartError> {
    let id = config.node_id;
    let Some((address, Ok(()))) = probe_static_voter(id, config, clock).await else { return Ok(()) };
    Err(StartError::Join(format!(
        "controller.quorum.voters has node.id {id} at {address}, where another node is running: choose another id, or stop that node"
    )))
}

/// Asks each server once. Returns the first that responds, with its cluster id.
pub async fn cluster_id(
    servers: &[(String, u16)],
    config: &BrokerConfig,
    clock: &Clock,
) -> Option<(Address, String)> {
    ask_once(servers, config, clock).await.map(|(address, cluster)| (address, cluster.id))
}

/// Asks each server once. Returns the first that responds, with its cluster.
pub async fn ask_once(
    servers: &[(String, u16)],
    config: &BrokerConfig,
    clock: &Clock,
) -> Option<(Address, DiscoveredCluster)> {
    for security in securities(config).ok()? {
        for (host, port) in servers {
            let address = Address { host: host.as_str().into(), port: *port };
            let peer = Peer::new(address.clone(), peer_options(clock).with_security(&security));
            if let Ok(cluster) = describe_cluster(&peer).await {
                return Some((address, cluster));
            }
        }
    }
    None
}

/// Warns if none of the reported controllers responds. A server with several networks may report them on another one.
pub async fn warn_if_unreachable(
    controllers: &[(String, u16)],
    servers: &[(String, u16)],
    config: &BrokerConfig,
    clock: &Clock,
) {
    if controllers.iter().all(|controller| servers.contains(controller)) {
        return;
    }

    let probes = controllers.iter().map(|controller| {
        Box::pin(async move { cluster_id(std::slice::from_ref(controller), config, clock).await.ok_or(()) })
    });
    if futures_util::future::select_ok(probes).await.is_err() {
        tracing::warn!(
            ?controllers,
            "no controller answers at the address that the cluster reports: check their --advertise"
        );
    }
}

fn peer_options(clock: &Clock) -> PeerOptions {
    PeerOptions { connect_timeout_ms: RESPONSE_TIMEOUT_MS, ..PeerOptions::new("join", clock.clone()) }
}

/// Asks the servers in turn until one describes its cluster.
pub async fn find(
    servers: &[(String, u16)],
    questions: DiscoveryQuestions,
    config: &BrokerConfig,
    clock: &Clock,
) -> Result<DiscoveredCluster, StartError> {
    let deadline_ms = clock.monotonic_ms() + i64::from(config.initial_broker_registration_timeout_ms);
    let securities = securities(config)?;
    // A SCRAM user may be created while this node waits.
    let may_give_up = !config.security()?.sasl_mechanism_inter_broker_protocol.starts_with("SCRAM");

    let mut has_warned = false;
    // Last time at which any server did not refuse this node.
    let mut accepted_ms = clock.monotonic_ms();
    loop {
        let mut problems: Vec<DiscoveryFailure> = Vec::new();
        for (host, port) in servers {
            let address = Address { host: host.as_str().into(), port: *port };
            for security in &securities {
                match Box::pin(ask_server(&address, security, questions, config.node_id, clock)).await {
                    Ok((cluster, listeners)) => {
                        if let Some(own_listeners) = ListenerNames::of(config)
                            && let Some(listeners) = listeners
                        {
                            own_listeners.check(&listeners).map_err(StartError::Join)?;
                        }
                        return Ok(cluster);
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

        if !has_warned {
            let advice =
                if problems.iter().any(|problem| problem.is_refusal) { SAME_SECURITY } else { FIRST_NODE };
            tracing::warn!("waiting for the cluster: {problem}. {advice}");
            has_warned = true;
        }
        clock.sleep_for(ROUND_MS).await;
    }
}

/// Asks one server for its cluster and the names of its listeners, and checks that this node can join.
async fn ask_server(
    address: &Address,
    security: &Arc<PeerSecurity>,
    questions: DiscoveryQuestions,
    node_id: i32,
    clock: &Clock,
) -> Result<(DiscoveredCluster, Option<ListenerNames>), DiscoveryFailure> {
    let peer = Peer::new(address.clone(), peer_options(clock).with_security(security));
    let mut cluster = match describe_cluster(&peer).await {
        Ok(cluster) => cluster,
        Err(problem) => {
            // A plaintext listener silently closes a TLS connection, as a server does that is not up yet.
            if !problem.is_refusal && security.tls.is_some() && accepts_plaintext(address, clock).await {
                return Err(DiscoveryFailure {
                    text: format!("{address} does not use TLS"),
                    is_refusal: true,
                });
            }
            return Err(problem);
        }
    };

    if let Some(would_enforce) = questions.enforces_acls
        && would_enforce != enforces_acls(&peer).await?
    {
        let difference = if would_enforce {
            "enforces no ACLs, but this node would"
        } else {
            "enforces ACLs, but this node would not"
        };
        return Err(DiscoveryFailure { text: format!("{address} {difference}"), is_refusal: true });
    }

    if questions.ticket {
        cluster.ticket = Some(request_ticket(&peer).await?);
        cluster.node_ids.extend(broker_ids(&peer, true).await?);
    } else {
        if cluster.members.is_none() {
            // Without a response, `vote::claim` still checks the id.
            cluster.members = members_from_leader(&cluster, security, clock).await;
        }
        // Waiting does not free the id of a static voter, which the caller refuses.
        if !cluster.is_static_voter(node_id) {
            check_stopped(&peer, &cluster, node_id).await?;
        }
    }

    let listeners = ListenerNames::ask(&peer, cluster.node_ids.iter(), RESPONSE_TIMEOUT_MS).await?;
    Ok((cluster, listeners))
}

async fn accepts_plaintext(address: &Address, clock: &Clock) -> bool {
    let peer = Peer::new(address.clone(), peer_options(clock));
    peer.call(ApiVersionsRequest::default(), 0..=0, RESPONSE_TIMEOUT_MS).await.is_ok()
}

/// Asks the active controller for the members of the quorum, which a standby controller does not report.
async fn members_from_leader(
    cluster: &DiscoveredCluster,
    security: &Arc<PeerSecurity>,
    clock: &Clock,
) -> Option<QuorumMembers> {
    let (_, (host, port)) = cluster.controllers.iter().find(|(id, _)| *id == cluster.leader)?;
    let address = Address { host: host.as_str().into(), port: *port };
    let leader = Peer::new(address, peer_options(clock).with_security(security));
    describe_cluster(&leader).await.ok()?.members
}

/// Fails while a node with this id runs. That is no refusal, as the node that this one replaces may just have died.
async fn check_stopped(
    peer: &Peer,
    cluster: &DiscoveredCluster,
    node_id: NodeId,
) -> Result<(), DiscoveryFailure> {
    if broker_ids(peer, false).await?.contains(&node_id) {
        return Err(vote::id_in_use(node_id, "broker").into());
    }
    if cluster.members.as_ref().is_some_and(|members| members.running.contains(&node_id)) {
        return Err(vote::id_in_use(node_id, "controller").into());
    }
    Ok(())
}

/// Ids of the brokers. A new node with the id of a fenced one would take over its partitions. A
/// controller listener, and Kafka before 4.0, report none.
async fn broker_ids(peer: &Peer, with_fenced: bool) -> Result<Vec<i32>, ClientError> {
    let request = DescribeClusterRequest::default().with_include_fenced_brokers(with_fenced);
    match peer.call(request, 2..=2, RESPONSE_TIMEOUT_MS).await {
        Ok(reply) => Ok(reply.response.brokers.iter().map(|broker| broker.broker_id.0).collect()),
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
    let reply = peer.call(authorizer_probe(), 1..=3, RESPONSE_TIMEOUT_MS).await?;
    Ok(reply.response.error_code != ErrorCode::SecurityDisabled.code())
}

/// Sends DescribeCluster with each endpoint type, until the node accepts one.
async fn describe_endpoints(peer: &Peer) -> Result<DescribeClusterResponse, DiscoveryFailure> {
    for endpoint_type in ENDPOINT_TYPES {
        let request = DescribeClusterRequest::default().with_endpoint_type(endpoint_type);
        let response = peer.call(request, 1..=2, RESPONSE_TIMEOUT_MS).await?.response;
        if response.error_code == 0 {
            return Ok(response);
        }
    }
    Err(format!("{} did not describe its cluster", peer.address()).into())
}

/// Combines a node's responses to DescribeCluster and DescribeQuorum.
async fn describe_cluster(peer: &Peer) -> Result<DiscoveredCluster, DiscoveryFailure> {
    let endpoints = describe_endpoints(peer).await?;
    let id = endpoints.cluster_id.to_string();
    let mut node_ids: BTreeSet<_> = endpoints.brokers.iter().map(|node| node.broker_id.0).collect();

    let response = peer.call(quorum_request(), 2..=2, RESPONSE_TIMEOUT_MS).await?.response;
    if response.error_code == ErrorCode::ClusterAuthorizationFailed.code() {
        let text = format!(
            "{} does not authorize this node: its principal has to be in super.users",
            peer.address()
        );
        return Err(DiscoveryFailure { text, is_refusal: true });
    }
    let quorum = response
        .topics
        .first()
        .and_then(|topic| topic.partitions.first())
        .filter(|quorum| quorum.error_code == 0 && response.error_code == 0 && quorum.leader_id.0 >= 0);

    let Some(quorum) = quorum else {
        let leader = endpoints.controller_id.0;
        if endpoints.endpoint_type != CONTROLLERS || leader < 0 {
            return Err(format!("{} knows no active controller", peer.address()).into());
        }

        // Unlike a broker, a standby controller forwards nothing, but it has listed the other controllers.
        let mut controllers = Vec::new();
        for node in &endpoints.brokers {
            if let Ok(port) = u16::try_from(node.port) {
                controllers.push((node.broker_id.0, (node.host.to_string(), port)));
            }
        }
        return Ok(DiscoveredCluster {
            id,
            controllers,
            node_ids,
            leader,
            epoch: None,
            members: None,
            ticket: None,
        });
    };

    let replicas = quorum.current_voters.iter().chain(&quorum.observers);
    node_ids.extend(replicas.map(|replica| replica.replica_id.0));

    let mut controllers = Vec::new();
    for node in &response.nodes {
        if let Some(listener) = node.listeners.first() {
            controllers.push((node.node_id.0, (listener.host.to_string(), listener.port)));
        }
    }
    if controllers.is_empty() {
        return Err(format!("{} reported no controllers", peer.address()).into());
    }

    Ok(DiscoveredCluster {
        id,
        controllers,
        node_ids,
        leader: quorum.leader_id.0,
        epoch: Some(quorum.leader_epoch),
        members: Some(QuorumMembers::of(quorum, FETCHES_WITHIN_MS.into())),
        ticket: None,
    })
}

/// Allocates a producer id as the ticket: no two nodes get the same one.
async fn request_ticket(peer: &Peer) -> Result<NodeIdTicket, String> {
    let request = InitProducerIdRequest::default()
        .with_transaction_timeout_ms(i32::MAX)
        .with_transactional_id(None)
        .with_producer_id((-1).into())
        .with_producer_epoch(-1);

    match peer.call(request, 2..=4, RESPONSE_TIMEOUT_MS).await {
        Ok(reply) => match ErrorCode::try_from_code(reply.response.error_code) {
            None => Ok(NodeIdTicket::Allocated(reply.response.producer_id.0)),
            Some(code) => Err(format!("{} did not allocate a producer id: {code}", peer.address())),
        },
        Err(ClientError::Unsupported { .. }) => Ok(NodeIdTicket::Drawn(rand::random_range(RANDOM_IDS))),
        Err(error) => Err(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_that_join_at_the_same_moment_choose_different_ids() {
        let cluster = |ticket, node_ids: &[i32]| DiscoveredCluster {
            id: String::new(),
            controllers: Vec::new(),
            node_ids: node_ids.iter().copied().collect(),
            leader: 1,
            epoch: None,
            members: None,
            ticket: Some(ticket),
        };
        let chosen: BTreeSet<i32> = (0..8)
            .filter_map(|ticket| cluster(NodeIdTicket::Allocated(1_000 + ticket), &[1]).free_id())
            .collect();
        assert_eq!(chosen, (2..10).collect());
        assert_eq!(cluster(NodeIdTicket::Drawn(4), &[1, 2, 4]).free_id(), Some(5));
        assert_eq!(cluster(NodeIdTicket::Allocated(0), &[1, 2]).free_id(), Some(10));
        assert_eq!(cluster(NodeIdTicket::Allocated(7), &[]).free_id(), Some(1));
    }
}
