//! The command lines.

use std::io::{self, Write as _};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use clap::value_parser;
use tokio::runtime::Handle;

use crate::backup::Terms;
use crate::error::{BackupError, Result};
use crate::pace::Pace;
use crate::wire::{Request, TAG};
use crate::{backup, bucket, restore};
use klamm_base::clock::Clock;
use klamm_base::error::ErrorCode;
use klamm_base::platform::Interrupts;
use klamm_base::process::{descriptors, local_path};
use klamm_base::types::NodeId;
use klamm_client::admin::nodes::quorum;
use klamm_client::cluster::Cluster;
use klamm_client::failure::{Failure, check};
use klamm_command::{Connect, Output, Run, Subcommand, exit_by, size};
use klamm_metadata::recover::ShortList;
use klamm_protocol::messages::DescribeClusterRequest;
use klamm_remote::bucket::{Bucket, Location, process_variables};

const BACKUP: &str = "backup";
const RESTORE: &str = "restore";
/// Time that an interrupted command gets to release its checkpoints.
const STOP_TIMEOUT: Duration = Duration::from_secs(3);
/// Time in which a copied node has to reach the quorum's high watermark.
const CURRENT_TIMEOUT: Duration = Duration::from_secs(15);
const RETRY_BACKOFF: Duration = Duration::from_millis(200);

/// Options of both commands.
#[derive(Debug, clap::Args)]
struct Copying {
    /// Check everything and print the result, but write nothing
    #[arg(long)]
    dry_run: bool,
    /// Bytes per second to copy or verify, such as 50M [default: no limit]
    #[arg(long, value_name = "RATE", value_parser = size)]
    throttle: Option<u64>,
}

/// Copy a running cluster into a directory
///
/// Downloads a consistent checkpoint of each broker, and verifies it. The backup has all records and credentials, so the
/// user must be a super user or have ALL on the cluster. It is safe to interrupt and to run again.
#[derive(Debug, clap::Parser)]
#[command(name = BACKUP, bin_name = "klamm backup")]
struct Backup {
    /// Empty or missing directory for the backup
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    #[command(flatten)]
    connect: Connect,
    /// Copy only these brokers; repeatable [default: all]
    #[arg(long, value_name = "ID", value_delimiter = ',', value_parser = value_parser!(NodeId).range(0..))]
    node: Vec<NodeId>,
    /// Keep a backup that lacks partitions, or records of partitions that were not in sync on the copied brokers
    #[arg(long)]
    allow_incomplete: bool,
    #[command(flatten)]
    copying: Copying,
}

/// Create a data directory from a backup or from tiered storage
///
/// Verifies the backup, and restores it as a new single-node cluster with the most advanced replica of each partition.
/// It never overwrites data, and is safe to interrupt and to run again.
#[derive(Debug, clap::Parser)]
#[command(name = RESTORE, bin_name = "klamm restore")]
struct Restore {
    /// Directory that klamm backup wrote
    #[arg(value_name = "BACKUP", required_unless_present = "remote")]
    backup: Option<PathBuf>,
    /// Rebuild a lost cluster from its tiered storage instead. Records stay there, and the new cluster takes it over
    #[arg(long, value_name = "URL", conflicts_with_all = ["backup", "throttle"])]
    remote: Option<String>,
    /// Allow credentials for --remote from the cloud's instance metadata service
    #[arg(long, requires = "remote", conflicts_with = "backup")]
    instance_credentials: bool,
    /// Empty or missing directory for the node's data
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    #[command(flatten)]
    copying: Copying,
}

pub const COMMANDS: [Subcommand; 2] = [Subcommand::of::<Backup>(BACKUP), Subcommand::of::<Restore>(RESTORE)];

impl Copying {
    /// Does blocking work until it ends or a signal arrives.
    async fn supervise<T: Send + 'static>(
        &self,
        work: impl FnOnce(Pace<'_>) -> Result<T> + Send + 'static,
    ) -> std::result::Result<T, Failure> {
        descriptors::raise_limit();
        let (mut signals, stop) = (Interrupts::new()?, Arc::new(AtomicBool::new(false)));
        let (stopped, throttle) = (Arc::clone(&stop), self.throttle);
        let mut task = tokio::task::spawn_blocking(move || {
            work(Pace { throttle, is_interrupted: &|| stopped.load(Ordering::Relaxed) })
        });
        let ended = tokio::select! {
            ended = &mut task => ended,
            signal = signals.receive() => {
                stop.store(true, Ordering::Relaxed);
                match tokio::time::timeout(STOP_TIMEOUT, task).await {
                    Ok(Ok(Ok(done))) => return Ok(done),
                    Ok(_) | Err(_) => {
                        // A closed standard error has no reader.
                        let _ = writeln!(io::stderr(), "{}", BackupError::Interrupted);
                        exit_by(Some(signal))?;
                        Ok(Err(BackupError::Interrupted))
                    }
                }
            }
        };
        let failure = |error: &dyn std::error::Error| Failure::Failed(error.to_string());
        ended.map_err(|error| failure(&error))?.map_err(|error| failure(&error))
    }
}

impl Run for Restore {
    async fn run(self, output: &mut (dyn io::Write + Send)) -> std::result::Result<(), Failure> {
        let Self { backup, remote, instance_credentials, data_dir, copying } = self;
        local_path::check("--data-dir", &data_dir).map_err(Failure::Failed)?;
        if let Some(backup) = &backup {
            local_path::check_unless_present("the backup", backup).map_err(|problem| {
                Failure::Failed(format!("{problem}. Download it first, or use --remote for tiered storage."))
            })?;
        }
        let (data, is_dry_run) = (data_dir.clone(), copying.dry_run);
        let Some(url) = remote else {
            let work =
                move |pace: Pace<'_>| restore::run(&backup.unwrap_or_default(), &data, is_dry_run, pace);
            return copying.supervise(work).await?.print(output, &data_dir);
        };
        let location = Location::parse(&url)?.with_instance_credentials(instance_credentials);
        let opened = Bucket::open_existing(&location, &process_variables(), Clock::system());
        let opened = opened.map_err(|error| {
            error.0.replace("klamm.remote.instance.credentials=true", "--instance-credentials")
        });
        let (opened, runtime) = (opened.map_err(Failure::Failed)?, Handle::current());
        let work = move |pace: Pace<'_>| bucket::run(&opened, &data, is_dry_run, &runtime, pace);
        copying.supervise(work).await?.print(output, &url, &data_dir)
    }
}

impl Run for Backup {
    async fn run(self, output: Output<'_>) -> std::result::Result<(), Failure> {
        let Self { directory, connect, node, allow_incomplete, copying } = self;
        local_path::check("the backup", &directory).map_err(|problem| {
            Failure::Failed(format!(
                "{problem}. klamm does not upload backups: write it to a directory, then copy that."
            ))
        })?;
        let cluster = connect.open().await?;
        let is_partial = !node.is_empty();
        let (nodes, runtime, is_dry_run) =
            (brokers(&cluster, node).await?, Handle::current(), copying.dry_run);
        if is_partial && !allow_incomplete {
            check_replicas(&cluster, &nodes).await?;
        }
        // A request that it abandons would delay the later ones on the same connection.
        let terms = match check_current(&cluster.with_own_connections(), &nodes).await {
            Ok(()) if allow_incomplete => Terms::Incomplete,
            Ok(()) => Terms::Complete,
            Err(_) if allow_incomplete => Terms::Outdated,
            Err(failure) => return Err(failure),
        };
        let work = move |pace: Pace<'_>| {
            let ask = |node, request| Ok(runtime.block_on(ask(&cluster, node, request))?);
            if is_dry_run {
                return Ok(backup::dry_run(&directory, &nodes, &ask)? + "Dry run: nothing was changed.");
            }
            backup::run(&directory, &nodes, terms, &ask, pace)
        };
        Ok(writeln!(output, "{}", copying.supervise(work).await?)?)
    }
}

/// Returns the brokers to copy. All of them must be live: a backup must not lack partitions unnoticed.
async fn brokers(cluster: &Cluster, mut wanted: Vec<NodeId>) -> std::result::Result<Vec<NodeId>, Failure> {
    let described = match cluster.describe(true).await {
        // Older brokers cannot list the fenced ones, and fail at the next request.
        Err(Failure::Client(_)) => cluster.describe(false).await?,
        described => described?,
    };
    let ids = |is_fenced| {
        described.brokers.iter().filter(move |one| one.is_fenced == is_fenced).map(|one| one.broker_id.0)
    };
    let live: Vec<_> = ids(false).collect();
    if wanted.is_empty() {
        wanted.extend(ids(false).chain(ids(true)));
    }
    wanted.sort_unstable();
    wanted.dedup();
    match wanted.iter().find(|id| !live.contains(id)) {
        None => Ok(wanted),
        Some(id) => Err(Failure::Failed(format!(
            "broker {id} is not running. Start it, or copy the live brokers with --node {}. If they lack a \
             partition, that needs --allow-incomplete",
            klamm_command::join(&live, ",")
        ))),
    }
}

/// Waits until one of the nodes has all metadata that is committed now. One that is cut off believes that it is in sync.
async fn check_current(cluster: &Cluster, nodes: &[NodeId]) -> std::result::Result<(), Failure> {
    let waiting = async {
        let mut committed = None;
        loop {
            let (state, _) = quorum(cluster).await?;
            committed = committed.or((state.high_watermark >= 0).then_some(state.high_watermark));
            let replicas = state.current_voters.iter().chain(&state.observers);
            let ends = replicas.filter(|one| nodes.contains(&one.replica_id.0)).map(|one| one.log_end_offset);
            if committed.is_some() && ends.max() >= committed {
                return Ok::<_, Failure>(());
            }
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
    };
    let cause = match tokio::time::timeout(CURRENT_TIMEOUT, waiting).await {
        Ok(Ok(())) => return Ok(()),
        Ok(Err(failure)) => {
            let is_denied = failure.code() == Some(ErrorCode::ClusterAuthorizationFailed);
            if let Some(node) = nodes.first().filter(|_| is_denied) {
                // The broker refuses this too, unless its ACLs are outdated, and names the missing permission.
                cluster.describe(false).await?;
                ask(cluster, *node, Request::Begin).await?;
            }
            failure.to_string().trim_end_matches('.').to_owned()
        }
        Err(_) => "they are cut off from it, or it has no leader".to_owned(),
    };
    Err(Failure::Failed(format!(
        "the metadata quorum does not confirm that the brokers are up to date: {cause}.\nCheck klamm metadata-quorum \
         describe --replication, or accept that records and topics may be missing with --allow-incomplete."
    )))
}

/// Refuses before the download if a partition that the user can see has no replica on these nodes.
async fn check_replicas(cluster: &Cluster, nodes: &[NodeId]) -> std::result::Result<(), Failure> {
    let mut missing = Vec::new();
    for topic in cluster.topics(None).await? {
        let name = topic.name.as_ref().map_or("", |name| name.as_str());
        let elsewhere =
            topic.partitions.iter().filter(|one| !one.replica_nodes.iter().any(|id| nodes.contains(&id.0)));
        missing.extend(elsewhere.map(|one| format!("{name}-{}", one.partition_index)));
    }
    if missing.is_empty() {
        return Ok(());
    }
    missing.sort_unstable();
    Err(Failure::Failed(format!(
        "{} partition(s) would be missing: {}.\nCopy their brokers too, or accept the loss with --allow-incomplete.",
        missing.len(),
        ShortList(&missing)
    )))
}

/// Sends a request to a broker. A read is repeated while the connection fails, within the API timeout.
async fn ask(cluster: &Cluster, node: NodeId, request: Request) -> std::result::Result<Bytes, Failure> {
    let field = serde_json::to_vec(&request).map_err(|error| Failure::Failed(error.to_string()))?;
    let asked = DescribeClusterRequest::default().with_unknown_tagged_field(TAG.into(), field.into());
    let deadline = Instant::now() + cluster.config().api_timeout;
    let may_repeat = || matches!(request, Request::Read { .. }) && Instant::now() < deadline;
    let of_node = |failure: Failure| Failure::Failed(format!("node {node}: {failure}"));
    let mut response = loop {
        match cluster.ask_node(node, asked.clone()).await {
            Err(failure) if failure.is_temporary() && may_repeat() => tokio::time::sleep(RETRY_BACKOFF).await,
            response => break response.map_err(of_node)?,
        }
    };
    check(response.error_code, response.error_message.as_deref()).map_err(of_node)?;
    response.unknown_tagged_fields.remove(&TAG.into()).ok_or_else(|| {
        Failure::Failed(format!(
            "node {node} cannot make a backup: it is Apache Kafka or an older klamm. Upgrade it, or copy its topics with \
             klamm dump"
        ))
    })
}
