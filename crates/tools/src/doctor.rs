//! `klamm doctor`: connects as a client does, follows the address of each broker, and says what to change.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use futures_util::future::join_all;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::{MetadataResponseBroker, MetadataResponseTopic};
use kafka_protocol::messages::{BrokerId, MetadataRequest, MetadataResponse, SaslHandshakeRequest};
use tokio::net::lookup_host;

use super::options::join;
use super::{FAILED, Output};
use klamm_activity::problems::{self, ClassifiedProblem, PartitionProblems, Replication};
use klamm_activity::{Query, Report};
use klamm_base::clock::Clock;
use klamm_base::error::ErrorCode;
use klamm_base::types::NodeId;
use klamm_client::admin::configs::{ConfigResourceKind, describe_request};
use klamm_client::admin::members::{FETCHES_WITHIN_MS, QuorumMembers};
use klamm_client::admin::nodes::{activity_request, described_quorum, quorum_request, reported};
use klamm_client::client_config::{ClientConfig, merged};
use klamm_client::failure::Failure;
use klamm_client::security::PeerSecurity;
use klamm_client::{Address, ClientError, Peer, PeerOptions, is_refused};
use klamm_command::RunCommand;
use klamm_config::key::ConfigError;
use klamm_config::listener::{SecurityProtocol, parse_host_port};
use klamm_protocol::messages::Request;

const CLIENT_ID: &str = "klamm-doctor";
/// Timeout of a connection, and of a response.
const TIMEOUT_MS: i64 = 5_000;

/// Check that clients reach every broker, and say what to change if not
///
/// Connects as a client does, follows the address that each broker advertises, and looks for partitions without a leader
/// or with missing replicas. Works with Apache Kafka too. The exit code is 1 if one of these checks fails.
///
/// Also prints the problems that klamm's nodes report, such as a full disk, a stuck group or a single point of failure.
#[derive(Debug, clap::Parser)]
#[command(name = "doctor", bin_name = "klamm doctor")]
pub(crate) struct Doctor {
    /// Bootstrap address that clients use; the same as --bootstrap-server
    #[arg(value_name = "HOST:PORT", conflicts_with = "bootstrap_server")]
    address: Option<String>,
    #[arg(long, value_name = "HOST:PORT,…", default_value = "localhost:9092")]
    bootstrap_server: String,
    /// Client properties file, for TLS and SASL
    #[arg(long, value_name = "FILE")]
    command_config: Option<PathBuf>,
    /// Also exit with 1 if a node reports a problem, or its report is unavailable
    #[arg(long)]
    strict: bool,
}

impl RunCommand for Doctor {
    async fn run(self, output: Output<'_>) -> Result<(), Failure> {
        let config = ClientConfig::new(&merged(self.command_config.as_ref(), &[])?, CLIENT_ID)?;
        let mut options =
            PeerOptions::new(&config.client_id, Clock::system()).with_security(&config.security);
        options.connect_timeout_ms = TIMEOUT_MS;

        let mut problems = Vec::new();
        let mut reports = Reports { is_strict: self.strict, ..Reports::default() };
        for address in self.address.unwrap_or(self.bootstrap_server).split(',') {
            let (host, port) = parse_host_port(klamm_client::cluster::without_protocol(address.trim()))?;
            if host.is_empty() || port == 0 {
                return Err(ConfigError(
                    format!("\"{address}\" is not a valid address: expected HOST:PORT",),
                )
                .into());
            }
            for problem in examine(&Address { host: host.into(), port }, &options, &mut reports).await {
                if !problems.contains(&problem) {
                    problems.push(problem);
                }
            }
        }

        for summary in reports.summaries() {
            writeln!(output, "{summary}")?;
        }
        problems.extend(reports.several_clusters());
        for problem in problems.iter().chain(&reports.problems) {
            writeln!(output, "{problem}")?;
        }
        if reports.are_denied {
            writeln!(
                output,
                "The nodes' own problems were not checked: that needs DESCRIBE on the cluster."
            )?;
        }
        if self.strict && reports.are_missing {
            writeln!(
                output,
                "The nodes' own problems were not checked: Apache Kafka and older versions do not report them."
            )?;
        }

        // Scripts wait for the exit code 0, which a lasting warning must not withhold.
        if !problems.is_empty() || (self.strict && reports.have_problems()) {
            Err(Failure::Reported(FAILED))
        } else {
            Ok(())
        }
    }
}

/// What the nodes report, without repetitions.
#[derive(Default)]
struct Reports {
    problems: Vec<DiagnosedProblem>,
    /// Nodes that were asked, and kinds of partition problems that were found, by cluster id. Their details change from
    /// one bootstrap address to the next.
    nodes: BTreeSet<(String, NodeId)>,
    kinds: Vec<(String, problems::ProblemKind)>,
    /// The first bootstrap address of each cluster id.
    clusters: BTreeMap<String, String>,
    /// Clusters in which clients notice no problem, each with its brokers.
    reached: BTreeSet<String>,
    are_denied: bool,
    are_missing: bool,
    is_strict: bool,
}

impl Reports {
    fn have_problems(&self) -> bool {
        !self.problems.is_empty() || self.is_strict && (self.are_denied || self.are_missing)
    }

    fn summaries(&self) -> Vec<String> {
        let start =
            if self.have_problems() || self.clusters.len() > 1 { "Clients" } else { "All is well: clients" };
        self.reached
            .iter()
            .map(|cluster| format!("{start} reach every broker of cluster {cluster}."))
            .collect()
    }

    fn several_clusters(&self) -> Option<DiagnosedProblem> {
        let clusters = self.clusters.iter().map(|(id, address)| format!("{id} at {address}"));
        (self.clusters.len() > 1).then(|| DiagnosedProblem {
            fault: format!("The addresses belong to different clusters, and a client may use any of them: {}", join(clusters, ", ")),
            fix: "Correct the addresses. If a node has founded a cluster by accident, copy the records that it has accepted, \
                  then restart it on its original volume, or with --join and an empty data directory".to_owned(),
        })
    }

    fn add(&mut self, node: NodeId, report: Result<Option<Report>, String>) {
        let report = report.map(Option::unwrap_or_default);
        self.are_missing |= report.as_ref().is_ok_and(|report| report.sees_cluster.is_none());
        let report = report.unwrap_or_else(|error| {
            let cause = format!("It sends no report: {error}.");
            let fix = "Look at its log.".to_owned();
            Report {
                problems: vec![klamm_activity::Problem { is_critical: false, cause, fix }],
                ..Report::default()
            }
        });
        self.are_denied |= report.sees_cluster == Some(false);

        let place = format!(" on node {node}");
        for (place, problems) in [("", report.cluster_problems), (&place, report.problems)] {
            for reported in problems {
                let severity = if reported.is_critical { "Critical" } else { "Warning" };
                let problem = DiagnosedProblem::with_prefix(&format!("{severity}{place}: "), &reported);
                if !self.problems.contains(&problem) {
                    self.problems.push(problem);
                }
            }
        }
    }
}

/// Sentence about a problem, and one that says what to change.
#[derive(Debug, PartialEq, Eq)]
struct DiagnosedProblem {
    fault: String,
    fix: String,
}

impl DiagnosedProblem {
    fn with_prefix(prefix: &str, problem: &klamm_activity::Problem) -> Self {
        // The text may come from a server, and goes to a terminal.
        let clause = |text: &str| text.strip_suffix('.').unwrap_or(text).replace(char::is_control, "?");
        Self { fault: format!("{prefix}{}", clause(&problem.cause)), fix: clause(&problem.fix) }
    }
}

impl fmt::Display for DiagnosedProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.\n  {}.", self.fault, self.fix)
    }
}

/// Looks for the problems that a client notices, and collects the brokers' reports.
async fn examine(address: &Address, options: &PeerOptions, reports: &mut Reports) -> Vec<DiagnosedProblem> {
    let first = match Visit::to(address, options, None).await {
        Ok(first) => first,
        Err(obstacle) => {
            let fault = format!("Clients cannot use {address}: {obstacle}");
            return vec![DiagnosedProblem { fault, fix: obstacle.fix(&options.security) }];
        }
    };
    let brokers = &first.metadata.brokers;
    let cluster = first.metadata.cluster_id.as_deref().unwrap_or_default();
    reports.clusters.entry(cluster.to_owned()).or_insert_with(|| address.to_string());

    let follow = brokers.iter().map(|broker| first.follow(broker, address, options));
    let mut problems = Vec::new();
    let mut report_requests = Vec::new();
    for (broker, visit) in brokers.iter().zip(join_all(follow).await) {
        match visit {
            Ok(_) if !reports.nodes.insert((cluster.to_owned(), broker.node_id.0)) => {}
            Ok(visit) => report_requests.push(async move { (broker.node_id.0, visit.report().await) }),
            Err(problem) => problems.push(problem),
        }
    }

    let mut offline = Vec::new();
    for (node, mut report) in join_all(report_requests).await {
        if let Ok(Some(report)) = &mut report {
            offline.extend(
                report.cluster_problems.extract_if(.., |problem| problem.is_about_offline_partitions()),
            );
        }
        reports.add(node, report);
    }

    let members = first.members().await;
    if members.is_none() {
        problems.insert(
            0,
            DiagnosedProblem {
                fault: "The cluster has no active controller".to_owned(),
                fix: "Start the controllers that are down: more than half of them have to run".to_owned(),
            },
        );
    } else if brokers.is_empty() {
        problems.push(DiagnosedProblem {
            fault: "No broker serves clients yet".to_owned(),
            fix: "Wait until one has started, or look at its log".to_owned(),
        });
    }

    let topics = &first.metadata.topics;
    let mut members = members.unwrap_or_default();
    if offline.is_empty() && has_running_offline_replica(topics, &members) {
        // A broker that has just stopped still counts as running.
        options.clock.sleep_for(FETCHES_WITHIN_MS.into()).await;
        members = first.members().await.unwrap_or_default();
    }

    let of_partitions = partition_problems(&address.to_string(), topics, &members);
    for found in &of_partitions {
        let kind = (cluster.to_owned(), found.kind);
        if !reports.kinds.contains(&kind) {
            reports.kinds.push(kind);
            // Only a node knows whether a running broker has lost its log.
            let reported = offline.first().filter(|_| found.kind == problems::ProblemKind::OfflinePartitions);
            let reported = reported.map(|problem| problem.through(&address.to_string()));
            problems.push(DiagnosedProblem::with_prefix("", reported.as_ref().unwrap_or(&found.problem)));
        }
    }

    if problems.is_empty() && of_partitions.is_empty() {
        let ids = join(brokers.iter().map(|broker| broker.node_id.0).collect::<BTreeSet<_>>(), ", ");
        reports.reached.insert(format!("{cluster} ({ids})"));
    }
    problems
}

/// Broker that responds at an address, and what it tells clients.
struct Visit {
    peer: Arc<Peer>,
    metadata: MetadataResponse,
}

impl Visit {
    /// Asks for the metadata of no topics, or of all if `topics` is `None`.
    async fn to(
        address: &Address,
        options: &PeerOptions,
        topics: Option<Vec<MetadataRequestTopic>>,
    ) -> Result<Self, Obstacle> {
        if lookup_host((&*address.host, address.port)).await.is_err() {
            return Err(Obstacle::UnknownHost);
        }
        let peer = Peer::new(address.clone(), options.clone());
        let request = MetadataRequest::default().with_topics(topics).with_allow_auto_topic_creation(false);
        match ask(&peer, request).await {
            Ok(metadata) => Ok(Self { peer, metadata }),
            Err(error) => Err(Obstacle::of(error, address, options).await),
        }
    }

    /// Connects to the address of a broker, like a client that has bootstrapped from `bootstrap`.
    async fn follow(
        &self,
        broker: &MetadataResponseBroker,
        bootstrap: &Address,
        options: &PeerOptions,
    ) -> Result<Self, DiagnosedProblem> {
        let id = broker.node_id.0;
        let port = u16::try_from(broker.port).unwrap_or(0);
        let address = Address { host: broker.host.as_str().into(), port };
        let obstacle = match Self::to(&address, options, Some(Vec::new())).await {
            Err(obstacle) => obstacle,
            Ok(visit) if visit.metadata.cluster_id != self.metadata.cluster_id => Obstacle::OtherCluster,
            Ok(visit) if visit.has_id(id).await == Some(false) => Obstacle::OtherBroker,
            Ok(visit) => return Ok(visit),
        };

        let is_here = self.has_id(id).await == Some(true);
        let correct_address = if is_here { bootstrap.to_string() } else { "HOST:PORT".to_owned() };
        let start = if !is_here && obstacle.is_silence() {
            "If it is down, start it; if not, start"
        } else {
            "Start"
        };
        let security = &options.security;
        let protocol = SecurityProtocol::of(security.tls.is_some(), security.login.is_some()).name();
        Err(DiagnosedProblem {
            fault: format!("Broker {id} sends clients to {address}, but {obstacle}"),
            fix: format!(
                "{start} klamm with --advertise {correct_address}, or Apache Kafka with advertised.listeners={protocol}://{correct_address} \
                 (KAFKA_ADVERTISED_LISTENERS in its image)"
            ),
        })
    }

    /// `None` if the broker is not klamm.
    async fn report(&self) -> Result<Option<Report>, String> {
        match ask(&self.peer, activity_request(&Query { diagnosis: true, ..Query::default() })).await {
            Ok(response) => reported(&response).map_err(|failure| failure.to_string()),
            Err(ClientError::Unsupported { .. }) => Ok(None),
            Err(error) => Err(error.to_string()),
        }
    }

    /// True if this is the broker with the id; `None` if the user may not know. Only the broker itself describes its
    /// configuration.
    async fn has_id(&self, id: NodeId) -> Option<bool> {
        let request = describe_request(ConfigResourceKind::Broker, &[&id.to_string()], Some(&["node.id"]));
        let code = ask(&self.peer, request).await.ok()?.results.first()?.error_code;
        match ErrorCode::try_from_code(code) {
            None => Some(true),
            Some(ErrorCode::InvalidRequest) => Some(false),
            Some(_) => None,
        }
    }

    /// `None` without an active controller, which Metadata does not show. Empty if the broker does not tell.
    async fn members(&self) -> Option<QuorumMembers> {
        match ask(&self.peer, quorum_request()).await {
            Ok(response) if response.error_code != ErrorCode::ClusterAuthorizationFailed.code() => {
                let (quorum, _) = described_quorum(response).ok()?;
                (quorum.leader_id.0 >= 0).then(|| QuorumMembers::of(&quorum, FETCHES_WITHIN_MS.into()))
            }
            Err(ClientError::TimedOut(_) | ClientError::Disconnected { .. }) => None,
            Ok(_) | Err(_) => Some(QuorumMembers::default()),
        }
    }
}

async fn ask<R: Request + Send + 'static>(peer: &Peer, request: R) -> Result<R::Response, ClientError> {
    Ok(peer.call(request, R::VERSIONS, TIMEOUT_MS).await?.response)
}

/// Reason why a client cannot use an address.
#[derive(Debug, thiserror::Error)]
enum Obstacle {
    #[error("the host name is unknown here")]
    UnknownHost,
    #[error("nothing listens there")]
    Refused,
    #[error("the connection fails ({0})")]
    Unreachable(String),
    #[error("there is no response within {} s", TIMEOUT_MS / 1_000)]
    Silent,
    #[error("it closes connections without a response")]
    Closed,
    /// Login with one of these mechanisms.
    #[error("it requires authentication")]
    Login(String),
    #[error("{0}")]
    Denied(String),
    #[error("it is the port of a controller")]
    Controller,
    #[error("another cluster answers there")]
    OtherCluster,
    #[error("another broker answers there")]
    OtherBroker,
}

impl Obstacle {
    async fn of(error: ClientError, address: &Address, options: &PeerOptions) -> Self {
        match error {
            ClientError::Unreachable { reason, is_denied: true, .. }
            | ClientError::Malformed(reason)
            | ClientError::Unencodable(reason) => Self::Denied(reason),
            ClientError::Unreachable { .. } if is_refused(address, options).await => Self::Refused,
            ClientError::Unreachable { reason, .. } => Self::Unreachable(reason),
            ClientError::TimedOut(_) => Self::Silent,
            ClientError::Unsupported { .. } => Self::Controller,
            ClientError::Disconnected { .. } => {
                mechanisms(address, options).await.map_or(Self::Closed, Self::Login)
            }
        }
    }

    /// True if the broker may simply be down.
    fn is_silence(&self) -> bool {
        matches!(self, Self::Refused | Self::Unreachable(_) | Self::Silent)
    }

    /// Change that lets clients use the first address.
    fn fix(&self, security: &PeerSecurity) -> String {
        match self {
            Self::UnknownHost => {
                "Use another name or the IP address: only containers know the names of containers".to_owned()
            }
            Self::Refused => {
                "Start the broker, or use its port: a container has to publish it (docker run -p 9092:9092)"
                    .to_owned()
            }
            Self::Unreachable(_) => "Check the address, and that no firewall blocks the port".to_owned(),
            Self::Silent => {
                "If a node runs there, read its log: it does not respond until it has joined its cluster. Otherwise check the \
                 address, and that no firewall blocks the port"
                    .to_owned()
            }
            Self::Closed => {
                "Use the port of a broker; in a container it has to listen on all addresses: start klamm with --listen \
                 :9092, or Apache Kafka with listeners=PLAINTEXT://:9092"
                    .to_owned()
            }
            Self::Login(mechanisms) => format!(
                "Write security.protocol={}, sasl.jaas.config and sasl.mechanism (one of {mechanisms}) to a file, and \
                 add --command-config FILE",
                SecurityProtocol::of(security.tls.is_some(), true).name()
            ),
            Self::Denied(_) => {
                "Correct the settings of the client (--command-config FILE), or use the port of a broker"
                    .to_owned()
            }
            Self::Controller | Self::OtherCluster | Self::OtherBroker => {
                "Use the port of a broker".to_owned()
            }
        }
    }
}

/// Mechanisms for logins at an address; `None` if it wants no login.
async fn mechanisms(address: &Address, options: &PeerOptions) -> Option<String> {
    let security = PeerSecurity { tls: options.security.tls.clone(), ..PeerSecurity::default() };
    let peer = Peer::new(address.clone(), options.clone().with_security(&Arc::new(security)));
    // The response to an unknown mechanism lists the enabled ones.
    let names = ask(&peer, SaslHandshakeRequest::default()).await.ok()?.mechanisms;
    Some(join(names, ", ")).filter(|names| !names.is_empty())
}

/// Metadata also lists a replica as offline if its broker is starting, or lacks the client's listener.
fn has_running_offline_replica(topics: &[MetadataResponseTopic], members: &QuorumMembers) -> bool {
    let mut leaderless =
        topics.iter().flat_map(|topic| &topic.partitions).filter(|partition| partition.leader_id.0 < 0);
    leaderless.any(|partition| partition.offline_replicas.iter().any(|id| members.hears_from(id.0)))
}

fn partition_problems(
    address: &str,
    topics: &[MetadataResponseTopic],
    members: &QuorumMembers,
) -> Vec<ClassifiedProblem> {
    let ids = |ids: &Vec<BrokerId>| ids.iter().map(|id| id.0).collect::<Vec<_>>();
    let mut partitions = PartitionProblems::default();
    for topic in topics {
        let name = topic.name.as_ref().map_or("", |name| name.as_str());
        for partition in &topic.partitions {
            let [replicas, isr, offline] =
                &mut [&partition.replica_nodes, &partition.isr_nodes, &partition.offline_replicas].map(ids);
            let has_hidden_leader = partition.error_code == ErrorCode::ListenerNotFound.code();
            offline.retain(|id| !has_hidden_leader && !members.hears_from(*id));
            // Metadata lacks the minimum, so the nodes report what depends on it.
            let state =
                Replication { has_leader: partition.leader_id.0 >= 0, replicas, isr, offline, min_isr: 0 };
            partitions.add(name, partition.partition_index, state);
        }
    }
    partitions.failures(address)
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::TopicName;
    use kafka_protocol::messages::metadata_response::MetadataResponsePartition;

    use super::*;

    #[test]
    fn a_strict_check_fails_unless_every_node_has_reported() {
        for (sees_cluster, is_strict, is_flawed) in
            [(None, true, true), (Some(false), true, true), (Some(true), true, false), (None, false, false)]
        {
            let mut reports = Reports { is_strict, ..Reports::default() };
            reports.add(1, Ok(Some(Report { sees_cluster, ..Report::default() })));
            assert_eq!(reports.have_problems(), is_flawed, "{sees_cluster:?}");
        }
    }

    #[test]
    fn partitions_without_a_leader_or_with_missing_replicas_are_problems() {
        let partition = |index, leader, isr: &[i32]| {
            MetadataResponsePartition::default()
                .with_partition_index(index)
                .with_leader_id(BrokerId(leader))
                .with_replica_nodes([1, 2, 3].map(BrokerId).into())
                .with_offline_replicas(vec![BrokerId(2)])
                .with_isr_nodes(isr.iter().copied().map(BrokerId).collect())
        };
        let topic = |partitions| {
            MetadataResponseTopic::default()
                .with_name(Some(TopicName("t".into())))
                .with_partitions(partitions)
        };
        assert_eq!(
            partition_problems(
                "b:9092",
                &[topic(vec![partition(0, 1, &[2, 1, 3])])],
                &QuorumMembers::default()
            ),
            []
        );
        let running = QuorumMembers { observers: [2].into(), ..QuorumMembers::default() };
        for (leaderless, members) in [
            (partition(0, -1, &[2]), running),
            (partition(0, -1, &[2]).with_offline_replicas(Vec::new()), QuorumMembers::default()),
            (
                partition(0, -1, &[2]).with_error_code(ErrorCode::ListenerNotFound.code()),
                QuorumMembers::default(),
            ),
        ] {
            let fix =
                partition_problems("b:9092", &[topic(vec![leaderless])], &members).remove(0).problem.fix;
            assert!(!fix.contains("unclean") && !fix.contains("Start"), "{fix}");
        }
        let lagging = (1..=7).map(|index| partition(index, 1, &[1, 3]));
        let problems = partition_problems(
            "b:9092",
            &[topic([partition(0, -1, &[2])].into_iter().chain(lagging).collect())],
            &QuorumMembers::default(),
        );
        let shown: Vec<_> = problems
            .iter()
            .map(|found| DiagnosedProblem::with_prefix("", &found.problem).to_string())
            .collect();
        assert_eq!(
            shown,
            [
                "Partitions have no leader: t-0.\n  Start these brokers with their original data: 2. If those are gone for \
                 good, elect the longest remaining logs, which may lose acknowledged records: `klamm leader-election \
                 --bootstrap-server b:9092 --election-type unclean --all-topic-partitions`. A partition without another replica \
                 restarts empty once a new node has the id of its broker.",
                "Partitions are under-replicated: t-1, t-2, t-3, t-4, t-5 and 2 more.\n  \
                 These brokers are down, or their disks are full or have failed. Repair or start them: 2.",
            ]
        );
    }
}
