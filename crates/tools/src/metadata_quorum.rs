//! `kafka-metadata-quorum.sh`: shows the quorum of controllers, and adds and removes controllers.

use std::path::Path;
use std::time::Duration;

use kafka_protocol::messages::add_raft_voter_request::{AddRaftVoterRequest, Listener};
use kafka_protocol::messages::describe_quorum_response::{Node, PartitionData as Quorum, ReplicaState};
use tokio::time::{Instant, sleep};

use super::options::{ConnectAny, join};
use super::{Output, Tool};
use klamm_base::clock::Clock;
use klamm_base::error::ErrorCode;
use klamm_base::types::{NodeId, kafka_id, parse_kafka_id};
use klamm_client::admin::configs::{self, ConfigResourceKind};
use klamm_client::admin::members::{FETCHES_WITHIN_MS, QuorumMembers};
use klamm_client::admin::nodes::{
    AUTO_JOIN, has_voter, quorum, remove_voter, retry_through_failover, unregister_controller,
};
use klamm_client::cluster::Cluster;
use klamm_client::failure::{Failure, check, unless};
use klamm_command::table::print_tabbed;
use klamm_command::warn;
use klamm_config::listener::parse_host_port;
use klamm_config::meta_properties;
use klamm_security::acl::Operation;

/// Time that a removal waits for the voters that it needs.
const VOTER_WAIT: Duration = Duration::from_secs(10);
const VOTER_POLL: Duration = Duration::from_millis(200);

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    #[command(flatten)]
    connect: ConnectAny,
    #[command(subcommand)]
    action: QuorumSubcommand,
}

#[derive(Debug, clap::Subcommand)]
enum QuorumSubcommand {
    /// Show the quorum
    Describe {
        /// Show leader, epoch, lag and members
        #[arg(long, conflicts_with = "replication", required_unless_present = "replication")]
        status: bool,
        /// Show how far each member has replicated the log
        #[arg(long)]
        replication: bool,
        /// Show times as "5 ms ago"
        #[arg(long, requires = "replication")]
        human_readable: bool,
    },
    /// Add a controller, described by its configuration file in --command-config
    AddController {
        /// Show what would be done without doing it
        #[arg(long)]
        dry_run: bool,
    },
    /// Remove a controller
    RemoveController {
        /// The id of the controller
        #[arg(short = 'i', long, value_name = "ID")]
        controller_id: NodeId,
        /// Its directory id
        #[arg(short = 'd', long, value_name = "ID")]
        controller_directory_id: String,
        /// Also unregister it
        #[arg(long)]
        unregister: bool,
        /// Show what would be done without doing it
        #[arg(long)]
        dry_run: bool,
    },
}

impl Tool for Options {
    async fn run(self, output: Output<'_>) -> Result<(), Failure> {
        match self.action {
            QuorumSubcommand::Describe { replication, human_readable, .. } => {
                let cluster = self.connect.open().await?;
                if replication {
                    print_replication(&quorum(&cluster).await?.0, human_readable, output)
                } else {
                    print_status(&cluster, output).await
                }
            }
            QuorumSubcommand::AddController { dry_run } => {
                let file = self.connect.command_config.as_deref().ok_or_else(|| {
                    Failure::Usage(
                        "add-controller needs the configuration of the controller in --command-config"
                            .to_owned(),
                    )
                })?;
                let controller = NewController::read(file)?;
                if !dry_run {
                    add(&self.connect, &controller).await?;
                }

                let verb = if dry_run { "DRY RUN of adding" } else { "Added" };
                let endpoints = controller
                    .listeners
                    .iter()
                    .map(|listener| endpoint(&listener.name, &listener.host, listener.port));
                let id = controller.id;
                writeln!(
                    output,
                    "{verb} controller {id} with directory id {} and endpoints: {}",
                    kafka_id(controller.directory_id),
                    join(endpoints, ", ")
                )?;
                Ok(())
            }
            QuorumSubcommand::RemoveController {
                controller_id,
                controller_directory_id,
                unregister,
                dry_run,
            } => {
                let directory = parse_kafka_id(&controller_directory_id).ok_or_else(|| {
                    Failure::Usage(format!(
                        "--controller-directory-id {controller_directory_id} is not an id"
                    ))
                })?;

                if dry_run {
                    warn(
                        "a dry run does not contact the cluster, so it does not check that the removal is possible.",
                    );
                } else {
                    remove(&*self.connect.open().await?, controller_id, directory).await?;
                }

                let verb = if dry_run { "DRY RUN of removing " } else { "Removed " };
                writeln!(
                    output,
                    "{verb} KRaft controller {controller_id} with directory id {}",
                    kafka_id(directory)
                )?;

                if unregister {
                    if !dry_run {
                        unregister_controller(&*self.connect.open().await?, controller_id).await.map_err(|failure| {
                            Failure::Failed(format!(
                                "Failed to unregister controller {controller_id}: {failure}\nTo try again, run \
                                 kafka-cluster.sh unregister-controller --id {controller_id}"
                            ))
                        })?;
                    }
                    let verb = if dry_run { "DRY RUN of unregistering" } else { "Unregistered" };
                    writeln!(output, "{verb} KRaft controller {controller_id}")?;
                }
                Ok(())
            }
        }
    }
}

/// Removes a voter, and warns if it may add itself again.
async fn remove(cluster: &Cluster, id: NodeId, directory: uuid::Uuid) -> Result<(), Failure> {
    let checked =
        unless(ErrorCode::ClusterAuthorizationFailed, check_majority(cluster, id, directory).await)?;
    let is_running = checked.unwrap_or_else(|| {
        warn("cannot check that the other voters are running, as that needs DESCRIBE on the cluster.");
        false
    });
    let rejoins = if is_running { auto_joins(cluster, id).await } else { Some(false) };
    remove_voter(cluster, id, directory).await?;
    let condition = match rejoins {
        Some(false) => return Ok(()),
        Some(true) => "because",
        None => "if",
    };
    warn(&format!(
        "controller {id} is running, and will add itself to the voters again {condition} it has {AUTO_JOIN}=true. To remove \
         it permanently, use klamm decommission {id}."
    ));
    Ok(())
}

/// Refuses a removal that the other voters cannot commit, as it would stop the quorum. Returns true if the voter runs.
async fn check_majority(cluster: &Cluster, id: NodeId, directory: uuid::Uuid) -> Result<bool, Failure> {
    let describe =
        || async { retry_through_failover(cluster, || quorum(cluster)).await.map(|(state, _)| state) };
    let first = describe().await?;
    let is_running = QuorumMembers::of(&first, FETCHES_WITHIN_MS.into()).running.contains(&id);
    // The controller refuses an unknown voter, and the only one.
    if !has_voter(&first, id, directory) || first.current_voters.len() == 1 {
        return Ok(false);
    }
    let deadline = Instant::now() + VOTER_WAIT;
    loop {
        let members = QuorumMembers::since(&first, &describe().await?);
        if members.has_majority_without(id) {
            return Ok(is_running);
        }
        if Instant::now() >= deadline {
            return Err(Failure::Failed(format!(
                "Controller {id} was not removed: the metadata quorum would lose its majority, as these voters are not running: \
                 {}. Start or remove them first.",
                join(members.voters.difference(&members.running).filter(|other| **other != id), ", ")
            )));
        }
        sleep(VOTER_POLL).await;
    }
}

/// Returns `None` if the node's configuration cannot be read, as is the case for a dedicated controller.
async fn auto_joins(cluster: &Cluster, id: NodeId) -> Option<bool> {
    cluster.allows(Operation::DescribeConfigs).await.then_some(())?;
    let configs = configs::describe(cluster, ConfigResourceKind::Broker, &id.to_string()).await.ok()?;
    let value =
        configs.iter().find(|config| &*config.name == AUTO_JOIN).and_then(|config| config.value.as_deref());
    Some(value.is_some_and(|value| value.eq_ignore_ascii_case("true")))
}

/// The voters, the leader first, and the observers, each with its role.
fn replicas(quorum: &Quorum) -> impl Iterator<Item = (&ReplicaState, &'static str)> {
    let is_leader = |replica: &&ReplicaState| replica.replica_id == quorum.leader_id;
    let leaders = quorum.current_voters.iter().filter(move |replica| is_leader(replica));
    let followers = quorum.current_voters.iter().filter(move |replica| !is_leader(replica));
    leaders
        .map(|replica| (replica, "Leader"))
        .chain(followers.map(|replica| (replica, "Follower")))
        .chain(quorum.observers.iter().map(|replica| (replica, "Observer")))
}

fn leader_of(quorum: &Quorum) -> Result<&ReplicaState, Failure> {
    let leader = replicas(quorum).next().filter(|(_, role)| *role == "Leader");
    leader.map(|(leader, _)| leader).ok_or_else(|| Failure::Failed("the quorum has no leader".to_owned()))
}

fn print_replication(quorum: &Quorum, is_for_people: bool, output: Output<'_>) -> Result<(), Failure> {
    let end = leader_of(quorum)?.log_end_offset;
    let now_ms = Clock::system().now_ms();
    let time = |at_ms: i64| match at_ms {
        at_ms if at_ms >= 0 && is_for_people => format!("{} ms ago", (now_ms - at_ms).max(0)),
        at_ms => at_ms.to_string(),
    };

    let rows = replicas(quorum).map(|(replica, role)| {
        vec![
            replica.replica_id.0.to_string(),
            kafka_id(replica.replica_directory_id),
            replica.log_end_offset.to_string(),
            (end - replica.log_end_offset).to_string(),
            time(replica.last_fetch_timestamp),
            time(replica.last_caught_up_timestamp),
            role.to_owned(),
        ]
    });

    let headers = [
        "NodeId",
        "DirectoryId",
        "LogEndOffset",
        "Lag",
        "LastFetchTimestamp",
        "LastCaughtUpTimestamp",
        "Status",
    ];
    print_tabbed(output, &headers, &rows.collect::<Vec<_>>())?;
    Ok(())
}

async fn print_status(cluster: &Cluster, output: Output<'_>) -> Result<(), Failure> {
    let cluster_id = cluster.describe(false).await?.cluster_id;
    let (quorum, nodes) = quorum(cluster).await?;
    let leader = leader_of(&quorum)?;
    let slowest = quorum.current_voters.iter().min_by_key(|replica| replica.log_end_offset).unwrap_or(leader);
    let lag_ms = if slowest.replica_id == leader.replica_id {
        0
    } else if leader.last_caught_up_timestamp >= 0 && slowest.last_caught_up_timestamp >= 0 {
        leader.last_caught_up_timestamp - slowest.last_caught_up_timestamp
    } else {
        -1
    };
    for (name, value) in [
        ("ClusterId", cluster_id.to_string()),
        ("LeaderId", quorum.leader_id.0.to_string()),
        ("LeaderEpoch", quorum.leader_epoch.to_string()),
        ("HighWatermark", quorum.high_watermark.to_string()),
        ("MaxFollowerLag", (leader.log_end_offset - slowest.log_end_offset).to_string()),
        ("MaxFollowerLagTimeMs", lag_ms.to_string()),
        ("CurrentVoters", members(&quorum.current_voters, &nodes)),
        ("CurrentObservers", members(&quorum.observers, &nodes)),
    ] {
        writeln!(output, "{:<24}{value}", format!("{name}:"))?;
    }
    Ok(())
}

fn endpoint(name: &str, host: &str, port: u16) -> String {
    let host = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
    format!("{name}://{host}:{port}")
}

/// Members as JSON, in Kafka's notation.
fn members(replicas: &[ReplicaState], nodes: &[Node]) -> String {
    let member = |replica: &ReplicaState| {
        let mut text = format!("{{\"id\": {}", replica.replica_id.0);
        if !replica.replica_directory_id.is_nil() {
            text += &format!(", \"directoryId\": \"{}\"", kafka_id(replica.replica_directory_id));
        }
        let node = nodes.iter().find(|node| node.node_id == replica.replica_id);
        let endpoints = node.into_iter().flat_map(|node| &node.listeners);
        let endpoints = join(
            endpoints
                .map(|listener| format!("\"{}\"", endpoint(&listener.name, &listener.host, listener.port))),
            ", ",
        );
        if !endpoints.is_empty() {
            text += &format!(", \"endpoints\": [{endpoints}]");
        }
        text + "}"
    };
    format!("[{}]", join(replicas.iter().map(member), ", "))
}

/// A controller to add, as its configuration describes it.
struct NewController {
    id: NodeId,
    directory_id: uuid::Uuid,
    listeners: Vec<Listener>,
}

impl NewController {
    fn read(file: &Path) -> Result<Self, Failure> {
        let properties = klamm_client::client_config::read(file)?;
        let missing = |key: &str| {
            let text =
                format!("{} lacks {key}: name the configuration file of the controller", file.display());
            Failure::Failed(text)
        };
        let get = |key: &str| properties.get(key).map(String::as_str).ok_or_else(|| missing(key));

        let id = get("node.id")?.trim().parse().map_err(|_| missing("node.id"))?;
        if !get("process.roles")?.contains("controller") {
            return Err(Failure::Failed(format!("process.roles in {} has no controller", file.display())));
        }

        // Apache Kafka formats all of these, klamm only its data directory.
        let lists = ["metadata.log.dir", "log.dirs", "log.dir"].iter().filter_map(|key| properties.get(*key));
        let directories: Vec<_> = lists.filter_map(|list| list.split(',').next()).map(str::trim).collect();
        let last = directories.last().ok_or_else(|| missing("log.dirs"))?;
        let owner =
            directories.iter().find_map(|directory| meta_properties::owner(Path::new(directory)).transpose());
        let owner = owner
            .ok_or_else(|| Failure::Failed(format!("{last} is not formatted")))?
            .map_err(|error| Failure::Failed(error.to_string()))?;

        let mut listeners = Vec::new();
        for name in get("controller.listener.names")?.split(',').map(str::trim) {
            let find = |key: &str| {
                let listeners = properties.get(key)?.split(',');
                let mut addresses = listeners.filter_map(|listener| listener.trim().split_once("://"));
                addresses
                    .find(|(listener_name, _)| listener_name.eq_ignore_ascii_case(name))
                    .map(|(_, address)| address)
            };
            let address = find("advertised.listeners").or_else(|| find("listeners"));
            let address = address.ok_or_else(|| missing(&format!("an address of the listener {name}")))?;
            let (host, port) = parse_host_port(address)?;
            let host = if host.is_empty() { "localhost".to_owned() } else { host };
            listeners.push(
                Listener::default()
                    .with_name(name.to_uppercase().into())
                    .with_host(host.into())
                    .with_port(port),
            );
        }
        Ok(Self { id, directory_id: owner.directory_id, listeners })
    }
}

async fn add(connect: &ConnectAny, controller: &NewController) -> Result<(), Failure> {
    let cluster = connect.open().await?;
    let request = AddRaftVoterRequest::default()
        // The cluster is that of the node that was asked.
        .with_cluster_id(None)
        .with_timeout_ms(i32::try_from(cluster.config().request_timeout_ms).unwrap_or(i32::MAX))
        .with_voter_id(controller.id)
        .with_voter_directory_id(controller.directory_id)
        .with_listeners(controller.listeners.clone());
    let response = cluster.ask_controller(request).await?;
    check(response.error_code, response.error_message.as_deref())
}
