//! The cluster that a tool talks to: its nodes, and requests to the right one of them.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use kafka_protocol::messages::describe_cluster_response::DescribeClusterBroker;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::{
    DescribeClusterRequest, DescribeClusterResponse, FindCoordinatorRequest, MetadataRequest,
    MetadataResponse, TopicName,
};
use kafka_protocol::protocol::StrBytes;
use parking_lot::Mutex;
use tokio::time::sleep;

use super::client_config::ClientConfig;
use super::failure::{Failure, check, refuse};
use crate::security::PeerSecurity;
use crate::transport::{Tcp, Transport};
use crate::{Address, ClientError, Peer, PeerOptions, versions_request};
use klamm_base::clock::{Backoff, Clock};
use klamm_base::error::ErrorCode;
use klamm_base::process::streams;
use klamm_base::types::{NodeId, TopicPartition};
use klamm_config::listener::{SecurityProtocol, parse_host_port};
use klamm_protocol::messages::Request;
use klamm_security::acl::Operation;

/// Pause before a request is repeated, as in Kafka's clients (`retry.backoff.ms`).
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// Longest pause between attempts to connect.
const CONNECT_BACKOFF_MAX: Duration = Duration::from_secs(1);
/// Timeout of requests that only look for a wrong `security.protocol`.
const PROBE_TIMEOUT_MS: i64 = 5_000;
/// `endpoint_type` of DescribeCluster.
const CONTROLLERS: i8 = 2;

/// The nodes that a tool connects to first.
#[derive(Clone, Debug)]
pub enum Bootstrap {
    Brokers(String),
    Controllers(String),
}

/// The coordinators that FindCoordinator finds, with its key types.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Coordinator {
    Group = 0,
    Transaction = 1,
}

/// Connections to the nodes of a cluster, opened as they are needed.
#[derive(Debug)]
pub struct Cluster {
    transport: Arc<dyn Transport>,
    options: PeerOptions,
    config: ClientConfig,
    /// The bootstrap servers.
    seeds: Vec<Address>,
    /// The node for requests that any node serves. It has its own connection, on which no fetch waits.
    contact: Mutex<Arc<Peer>>,
    /// True where the requests go to controllers.
    is_of_controllers: bool,
    /// True if the contact is the own node, which forwards to the controller.
    is_local: bool,
    nodes: Mutex<Nodes>,
}

#[derive(Debug, Default)]
struct Nodes {
    peers: BTreeMap<NodeId, Arc<Peer>>,
    controller: Option<NodeId>,
}

impl Cluster {
    /// Connects to the first of the servers (`HOST:PORT`, separated by commas) that responds. Like Kafka's clients it
    /// waits for them until `default.api.timeout.ms` is over.
    pub async fn connect(bootstrap: &Bootstrap, config: ClientConfig) -> Result<Arc<Self>, Failure> {
        Self::connect_boxed(bootstrap, config).await
    }

    fn connect_boxed(
        bootstrap: &Bootstrap,
        config: ClientConfig,
    ) -> BoxFuture<'_, Result<Arc<Self>, Failure>> {
        Box::pin(async move {
            let (Bootstrap::Brokers(servers) | Bootstrap::Controllers(servers)) = bootstrap;
            let mut options =
                PeerOptions::new(&config.client_id, Clock::system()).with_security(&config.security);
            options.connect_timeout_ms = config.request_timeout_ms;
            let seeds = addresses(servers).await?;
            let peers: Vec<_> =
                seeds.iter().map(|address| Peer::new(address.clone(), options.clone())).collect();

            let deadline = Instant::now() + config.api_timeout;
            let mut backoff = Backoff::new(RETRY_BACKOFF, CONNECT_BACKOFF_MAX);
            let mut is_reported = false;
            loop {
                let mut failure = None;
                for peer in &peers {
                    let mut cluster = Self {
                        transport: Arc::new(Tcp),
                        options: options.clone(),
                        config: config.clone(),
                        // No failover yet: a failure is diagnosed for the server that caused it.
                        seeds: Vec::new(),
                        contact: Mutex::new(Arc::clone(peer)),
                        is_of_controllers: matches!(bootstrap, Bootstrap::Controllers(_)),
                        is_local: false,
                        nodes: Mutex::default(),
                    };

                    match cluster.learn_nodes().await {
                        Ok(()) => {
                            cluster.seeds = seeds;
                            return Ok(Arc::new(cluster));
                        }
                        Err(error) => {
                            let error = cluster.wrong_protocol(&error).await.unwrap_or(error);
                            // The other servers would refuse the client too.
                            if matches!(error, Failure::Failed(_)) {
                                return Err(error);
                            }
                            failure = Some(error);
                        }
                    }
                }

                let Some(failure) = failure else {
                    return Err(Failure::Usage(format!("\"{servers}\" names no server: expected HOST:PORT")));
                };
                let pause = backoff.next_pause();
                if !failure.is_temporary() || Instant::now() + pause > deadline {
                    return Err(failure);
                }
                if !is_reported {
                    writeln!(
                        streams::stderr(),
                        "{failure}; retrying for {} s",
                        config.api_timeout.as_secs()
                    )?;
                    is_reported = true;
                }
                sleep(pause).await;
            }
        })
    }

    /// Connects to the broker at this address through a transport, which does all authentication.
    pub async fn over(
        transport: Arc<dyn Transport>,
        address: Address,
        config: ClientConfig,
    ) -> Result<Arc<Self>, Failure> {
        let options = PeerOptions::new(&config.client_id, Clock::system());
        let cluster = Self {
            contact: Mutex::new(Peer::over(Arc::clone(&transport), address.clone(), options.clone())),
            transport,
            options,
            config,
            seeds: vec![address],
            is_of_controllers: false,
            is_local: true,
            nodes: Mutex::default(),
        };
        cluster.learn_nodes().await?;
        Ok(Arc::new(cluster))
    }

    fn new_peer(&self, address: Address) -> Arc<Peer> {
        Peer::over(Arc::clone(&self.transport), address, self.options.clone())
    }

    /// The mistake in `security.protocol` behind a failure, if there is one: brokers close such connections without a word.
    async fn wrong_protocol(&self, failure: &Failure) -> Option<Failure> {
        let security = &self.config.security;
        let has_tls = security.tls.is_some();
        let has_login = security.login.is_some();
        let is_closed =
            |failure: &Failure| matches!(failure, Failure::Client(ClientError::Disconnected { .. }));

        let fix = if is_closed(failure) && !has_login {
            if !self.responds_to_api_versions(security).await {
                return None;
            }
            // A broker that has just started would respond now.
            if !self.learn_nodes().await.is_err_and(|failure| is_closed(&failure)) {
                return None;
            }
            let protocol = SecurityProtocol::of(has_tls, true).name();
            format!(
                "requires authentication: set security.protocol={protocol}, sasl.mechanism and sasl.jaas.config in the file of --command-config"
            )
        } else if matches!(failure, Failure::Client(ClientError::Unreachable { .. })) && has_tls {
            if !self.responds_to_api_versions(&Arc::default()).await {
                return None;
            }
            "does not speak TLS: set security.protocol to PLAINTEXT or SASL_PLAINTEXT".to_owned()
        } else {
            return None;
        };
        Some(Failure::Failed(format!("{} {fix}", self.contact().address())))
    }

    /// True if the server responds to ApiVersions, the one request that needs no login, and only as the first one.
    async fn responds_to_api_versions(&self, security: &Arc<PeerSecurity>) -> bool {
        let options = self.options.clone().with_security(security).fixed_versions();
        let peer = Peer::new(self.contact().address().clone(), options);
        peer.call(versions_request(), 0..=0, PROBE_TIMEOUT_MS).await.is_ok()
    }

    /// The same cluster over connections of its own: a broker handles the requests of a connection one after the other,
    /// and some wait for long.
    pub fn with_own_connections(&self) -> Arc<Self> {
        Arc::new(Self {
            transport: Arc::clone(&self.transport),
            options: self.options.clone(),
            config: self.config.clone(),
            seeds: self.known_addresses(),
            contact: Mutex::new(self.new_peer(self.contact().address().clone())),
            is_of_controllers: self.is_of_controllers,
            is_local: self.is_local,
            nodes: Mutex::default(),
        })
    }

    async fn learn_nodes(&self) -> Result<(), Failure> {
        if self.is_of_controllers {
            self.describe(false).await?;
        } else {
            self.metadata(Some(Vec::new()), false).await?;
        }
        Ok(())
    }

    pub fn config(&self) -> &ClientConfig {
        &self.config
    }

    /// Time that a broker may take for a request. It ends before the client's, so that the broker's error arrives.
    pub fn broker_timeout_ms(&self) -> i32 {
        i32::try_from(self.config.request_timeout_ms / 4 * 3).unwrap_or(i32::MAX)
    }

    /// Keeps the address of a node.
    fn learn(&self, id: NodeId, host: &str, port: i32) {
        let Ok(port) = u16::try_from(port) else { return };
        let address = Address { host: host.into(), port };
        let mut nodes = self.nodes.lock();
        if nodes.peers.get(&id).is_none_or(|peer| *peer.address() != address) {
            nodes.peers.insert(id, self.new_peer(address));
        }
    }

    /// The ids of the live brokers, or of the controllers.
    pub fn node_ids(&self) -> Vec<NodeId> {
        self.nodes.lock().peers.keys().copied().collect()
    }

    /// The address of a node, where it is known.
    pub fn address(&self, id: NodeId) -> Option<Address> {
        self.nodes.lock().peers.get(&id).map(|peer| peer.address().clone())
    }

    /// The connection to a node.
    pub fn peer(&self, id: NodeId) -> Result<Arc<Peer>, Failure> {
        let peer = self.nodes.lock().peers.get(&id).cloned();
        peer.ok_or_else(|| Failure::Failed(format!("there is no live broker {id}")))
    }

    /// The connection to a leader or coordinator. One that has just left the cluster is a transient error.
    pub(crate) fn elected_peer(&self, id: NodeId) -> Result<Arc<Peer>, Failure> {
        self.peer(id).or_else(|_| refuse(ErrorCode::LeaderNotAvailable))
    }

    fn contact(&self) -> Arc<Peer> {
        Arc::clone(&self.contact.lock())
    }

    /// The addresses of the live nodes, then those of the other bootstrap servers.
    fn known_addresses(&self) -> Vec<Address> {
        let mut addresses: Vec<_> =
            self.nodes.lock().peers.values().map(|peer| peer.address().clone()).collect();
        for seed in &self.seeds {
            if !addresses.contains(seed) {
                addresses.push(seed.clone());
            }
        }
        addresses
    }

    /// Sends a request that any node serves, and fails over to each known node in turn.
    pub async fn ask<R: Request + Clone + Send + 'static>(&self, request: R) -> Result<R::Response, Failure> {
        self.ask_in(request, R::VERSIONS).await
    }

    pub(crate) async fn ask_in<R: Request + Clone + Send + 'static>(
        &self,
        request: R,
        versions: RangeInclusive<i16>,
    ) -> Result<R::Response, Failure> {
        let contact = self.contact();
        let failure = match self.call_in(&contact, request.clone(), versions.clone()).await {
            Err(failure) if failure.is_temporary() => failure,
            result => return result,
        };
        for address in self.known_addresses().into_iter().filter(|address| address != contact.address()) {
            let peer = self.new_peer(address);
            match self.call_in(&peer, request.clone(), versions.clone()).await {
                Err(failure) if failure.is_temporary() => {}
                result => {
                    *self.contact.lock() = peer;
                    return result;
                }
            }
        }
        Err(failure)
    }

    /// Sends a request to the controller, or to a broker that forwards it. While that node cannot be reached, the
    /// controller is looked up again. A request that may have been carried out is not repeated.
    pub async fn ask_controller<R: Request + Clone + Send + 'static>(
        &self,
        request: R,
    ) -> Result<R::Response, Failure> {
        let deadline = Instant::now() + self.config.api_timeout;
        loop {
            let controller = {
                let nodes = self.nodes.lock();
                nodes.controller.filter(|_| !self.is_local).and_then(|id| nodes.peers.get(&id)).cloned()
            };
            match self.call(&controller.unwrap_or_else(|| self.contact()), request.clone()).await {
                Err(Failure::Client(ClientError::Unreachable { .. })) if Instant::now() < deadline => {
                    sleep(RETRY_BACKOFF).await;
                    self.learn_nodes().await?;
                }
                result => return result,
            }
        }
    }

    /// Sends a request to one node.
    pub async fn ask_node<R: Request + Send + 'static>(
        &self,
        id: NodeId,
        request: R,
    ) -> Result<R::Response, Failure> {
        let peer = self.peer(id)?;
        self.call(&peer, request).await
    }

    pub async fn call<R: Request + Send + 'static>(
        &self,
        peer: &Peer,
        request: R,
    ) -> Result<R::Response, Failure> {
        self.call_in(peer, request, R::VERSIONS).await
    }

    /// Sends a request in one of these versions.
    pub async fn call_in<R: Request + Send + 'static>(
        &self,
        peer: &Peer,
        request: R,
        versions: RangeInclusive<i16>,
    ) -> Result<R::Response, Failure> {
        Ok(peer.call(request, versions, self.config.request_timeout_ms).await?.response)
    }

    /// Repeats an attempt until it succeeds, fails permanently, or `default.api.timeout.ms` is over.
    pub async fn retry<T, F>(&self, attempt: impl FnMut() -> F) -> Result<T, Failure>
    where
        F: Future<Output = Result<T, Failure>>,
    {
        self.retry_within(self.config.api_timeout, attempt).await
    }

    /// Like [`Self::retry`], but also ends when `timeout` is over.
    pub(crate) async fn retry_within<T, F>(
        &self,
        timeout: Duration,
        mut attempt: impl FnMut() -> F,
    ) -> Result<T, Failure>
    where
        F: Future<Output = Result<T, Failure>>,
    {
        let deadline = Instant::now() + timeout.min(self.config.api_timeout);
        loop {
            match attempt().await {
                Err(failure) if failure.is_temporary() && Instant::now() + RETRY_BACKOFF < deadline => {
                    sleep(RETRY_BACKOFF).await;
                    if failure.code() == Some(ErrorCode::NotController) {
                        // If this fails, so does the next attempt, which reports it.
                        let _ = self.learn_nodes().await;
                    }
                }
                result => return result,
            }
        }
    }

    /// Finds the coordinator of a group or a transactional id.
    pub async fn find_coordinator(&self, kind: Coordinator, key: &str) -> Result<NodeId, Failure> {
        self.find_coordinator_boxed(kind, key).await
    }

    fn find_coordinator_boxed<'a>(
        &'a self,
        kind: Coordinator,
        key: &'a str,
    ) -> BoxFuture<'a, Result<NodeId, Failure>> {
        Box::pin(async move {
            let key = StrBytes::from_string(key.to_owned());
            // Version 4 and later take several keys, older ones take one.
            let batched = FindCoordinatorRequest::default()
                .with_key_type(kind as i8)
                .with_coordinator_keys(vec![key.clone()]);
            let (id, host, port) = match self.ask_in(batched, 4..=6).await {
                Ok(response) => {
                    let found = response.coordinators.into_iter().next();
                    let found =
                        found.ok_or_else(|| Failure::Failed("no coordinator in the response".to_owned()))?;
                    check(found.error_code, found.error_message.as_deref())?;
                    (found.node_id.0, found.host, found.port)
                }
                Err(Failure::Client(ClientError::Unsupported { .. })) => {
                    let single = FindCoordinatorRequest::default().with_key_type(kind as i8).with_key(key);
                    let found = self.ask_in(single, 1..=3).await?;
                    check(found.error_code, found.error_message.as_deref())?;
                    (found.node_id.0, found.host, found.port)
                }
                Err(failure) => return Err(failure),
            };
            self.learn(id, &host, port);
            Ok(id)
        })
    }

    /// Sends a request to the coordinator of a group or a transactional id, and again while there is none. `check` turns
    /// an error code of the response into a failure.
    pub async fn ask_coordinator<R: Request + Clone + Send + 'static, T>(
        &self,
        kind: Coordinator,
        key: &str,
        request: R,
        check: impl Fn(R::Response) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        self.retry(|| async {
            let id = self.find_coordinator(kind, key).await?;
            check(self.call(&*self.elected_peer(id)?, request.clone()).await?)
        })
        .await
    }

    /// The metadata of these topics, or of all.
    pub async fn metadata(
        &self,
        topics: Option<Vec<String>>,
        creates_topics: bool,
    ) -> Result<MetadataResponse, Failure> {
        self.metadata_boxed(topics, creates_topics).await
    }

    fn metadata_boxed(
        &self,
        topics: Option<Vec<String>>,
        creates_topics: bool,
    ) -> BoxFuture<'_, Result<MetadataResponse, Failure>> {
        Box::pin(async move {
            let topic = |name: String| {
                MetadataRequestTopic::default().with_name(Some(TopicName(StrBytes::from_string(name))))
            };
            let topics = topics.map(|names| names.into_iter().map(topic).collect());
            let request =
                MetadataRequest::default().with_topics(topics).with_allow_auto_topic_creation(creates_topics);
            let metadata = self.ask(request).await?;
            check(metadata.error_code, None)?;
            for broker in &metadata.brokers {
                self.learn(broker.node_id.0, &broker.host, broker.port);
            }
            let mut nodes = self.nodes.lock();
            nodes.peers.retain(|id, _| metadata.brokers.iter().any(|broker| broker.node_id.0 == *id));
            nodes.controller = Some(metadata.controller_id.0).filter(|id| *id >= 0);
            drop(nodes);
            Ok(metadata)
        })
    }

    /// The topics of the cluster with these names, or all, sorted by name. Topics that do not exist are among them, with
    /// their error.
    pub async fn topics(&self, names: Option<Vec<String>>) -> Result<Vec<MetadataResponseTopic>, Failure> {
        let mut topics = self.metadata(names, false).await?.topics;
        topics.sort_by(|left, right| left.name.cmp(&right.name));
        Ok(topics)
    }

    /// The leader of a partition.
    pub async fn leader(&self, partition: &TopicPartition) -> Result<NodeId, Failure> {
        let topics = self.topics(Some(vec![partition.topic.to_string()])).await?;
        leader_of(&topics.into_iter().next().unwrap_or_default(), partition.partition)
    }

    /// The description of the cluster, with its brokers or, where the tool is connected to controllers, those.
    pub async fn describe(&self, includes_fenced: bool) -> Result<DescribeClusterResponse, Failure> {
        self.describe_boxed(includes_fenced).await
    }

    /// True if the user is known to have a permission on the cluster. Unlike an attempt, this causes no denial, which
    /// could raise an alert.
    pub async fn allows(&self, operation: Operation) -> bool {
        let request = self.describe_request().with_include_cluster_authorized_operations(true);
        self.ask(request)
            .await
            .is_ok_and(|cluster| cluster.cluster_authorized_operations & (1 << operation.code()) != 0)
    }

    fn describe_request(&self) -> DescribeClusterRequest {
        DescribeClusterRequest::default().with_endpoint_type(if self.is_of_controllers {
            CONTROLLERS
        } else {
            1
        })
    }

    fn describe_boxed(
        &self,
        includes_fenced: bool,
    ) -> BoxFuture<'_, Result<DescribeClusterResponse, Failure>> {
        Box::pin(async move {
            let request = self.describe_request().with_include_fenced_brokers(includes_fenced);
            let cluster = self.ask(request).await?;
            check(cluster.error_code, cluster.error_message.as_deref())?;
            for DescribeClusterBroker { broker_id, host, port, is_fenced, .. } in &cluster.brokers {
                if !is_fenced {
                    self.learn(broker_id.0, host, *port);
                }
            }
            self.nodes.lock().controller = Some(cluster.controller_id.0).filter(|id| *id >= 0);
            Ok(cluster)
        })
    }
}

/// The leader of a partition in the metadata of its topic.
pub(crate) fn leader_of(topic: &MetadataResponseTopic, partition: i32) -> Result<NodeId, Failure> {
    check(topic.error_code, None)?;
    match topic.partitions.iter().find(|found| found.partition_index == partition) {
        Some(found) if found.leader_id.0 >= 0 => Ok(found.leader_id.0),
        Some(_) => refuse(ErrorCode::LeaderNotAvailable),
        None => refuse(ErrorCode::UnknownTopicOrPartition),
    }
}

/// `HOST:PORT` of `PLAINTEXT://HOST:PORT`. Kafka's clients ignore the prefix: `security.protocol` decides.
pub fn without_protocol(server: &str) -> &str {
    server.split_once("://").map_or(server, |(_, address)| address)
}

/// The addresses of `HOST:PORT,HOST:PORT`. Names that do not resolve are an error only where none does, as in Kafka.
async fn addresses(servers: &str) -> Result<Vec<Address>, Failure> {
    let mut resolved = Vec::new();
    let mut unresolved = Vec::new();
    for server in servers.split(',').map(str::trim).filter(|server| !server.is_empty()) {
        let (host, port) = parse_host_port(without_protocol(server))?;
        let is_known = tokio::net::lookup_host((host.as_str(), port)).await.is_ok();
        if is_known {
            resolved.push(Address { host: host.into(), port });
        } else {
            unresolved.push(host);
        }
    }
    if resolved.is_empty() && !unresolved.is_empty() {
        let text = format!("{} cannot be resolved: check the host name", unresolved.join(", "));
        return Err(Failure::Failed(text));
    }
    Ok(resolved)
}
