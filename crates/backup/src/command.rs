//! The command lines.

use std::io::{self, Write as _};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use clap::value_parser;
use tokio::runtime::Handle;

use crate::backup::{self, BackupOptions};
use crate::error::{BackupError, Result};
use crate::founding::RestoredNodeConfig;
use crate::offloaded::TierAccess;
use crate::outcome::StartOptions;
use crate::pace::Pace;
use crate::repository::{Repository, open_bucket};
use crate::restore::{self, RestoreOrder};
use crate::topics::{self, TopicOptions};
use crate::{inspect, nodes, overlap};
use klamm_base::platform::Interrupts;
use klamm_base::process::streams;
use klamm_base::process::{descriptors, local_path};
use klamm_base::types::NodeId;
use klamm_client::failure::Failure;
use klamm_command::{Connect, Output, RunCommand, Subcommand, exit_by, print_aligned, size};
use klamm_remote::bucket::BucketLocation;

const BACKUP: &str = "backup";
/// Time that an interrupted command gets to release its checkpoints and to save its progress.
const STOP_TIMEOUT: Duration = Duration::from_secs(3);
/// Time in which a run with an invalid location tries to reach the cluster, to report its attempt.
const REPORT_TIMEOUT: Duration = Duration::from_secs(2);

/// Options of both commands.
#[derive(Debug, clap::Args)]
struct TransferOptions {
    /// Check everything and print the result, but write nothing
    #[arg(long)]
    dry_run: bool,
    /// Bytes per second to copy or verify, such as 50M [default: no limit]
    #[arg(long, value_name = "RATE", value_parser = size)]
    throttle: Option<u64>,
    /// Allow credentials for an object store from the cloud's instance metadata service
    #[arg(long)]
    instance_credentials: bool,
}

/// Copy a running cluster to a directory or an object store
///
/// Adds a consistent backup to those in the location, and uploads only the files that they lack. It has all records and
/// credentials, so the user must be a super user or have ALL on the cluster. After an interruption, the next run resumes.
#[derive(Debug, clap::Parser)]
#[command(name = BACKUP, bin_name = "klamm backup", group = clap::ArgGroup::new("reading").args(["list", "verify"]))]
struct Backup {
    /// Directory, s3://BUCKET/PREFIX, az://CONTAINER/PREFIX or gs://BUCKET/PREFIX, for the backups of one cluster
    #[arg(value_name = "LOCATION")]
    location: PathBuf,
    #[command(flatten)]
    connect: Connect,
    /// Afterwards delete all but this many backups, and never the newest complete one [default: keep all]
    #[arg(long, value_name = "COUNT", value_parser = value_parser!(u32).range(1..))]
    keep: Option<u32>,
    /// Copy only these brokers; repeatable [default: as many as have every partition]
    #[arg(long, value_name = "ID", value_delimiter = ',', value_parser = value_parser!(NodeId).range(0..))]
    node: Vec<NodeId>,
    /// Keep a backup that lacks partitions, or records of partitions that were not in sync on the copied brokers
    #[arg(long)]
    allow_incomplete: bool,
    /// Succeed the copy of this cluster that made this backup: its runs fail from now on, and --keep prunes its backups
    #[arg(long, value_name = "ID", conflicts_with = "reading")]
    take_over: Option<String>,
    /// Only list the backups in the location
    #[arg(long, conflicts_with_all = ["keep", "node", "allow_incomplete", "dry_run", "throttle", "verify"])]
    list: bool,
    /// Only read a backup back, and check every file and record. From an object store, that needs room in TMPDIR
    #[arg(long, conflicts_with_all = ["keep", "node", "allow_incomplete", "dry_run"])]
    verify: bool,
    /// The backup to verify [default: the newest complete one]
    #[arg(long, value_name = "ID", requires = "verify", conflicts_with_all = ["list", "keep", "node", "allow_incomplete", "dry_run"])]
    id: Option<String>,
    /// Tiered storage that --list or --verify checks [default: the one that the backup records]
    #[arg(long, value_name = "URL", requires = "reading")]
    remote: Option<String>,
    #[command(flatten)]
    copying: TransferOptions,
}

/// The sources of `klamm restore`.
#[derive(Debug, clap::Args)]
pub struct RestoreSources {
    /// Location that klamm backup wrote
    #[arg(value_name = "BACKUP", required_unless_present = "remote")]
    backup: Option<PathBuf>,
    /// The backup to restore, as klamm backup --list prints it [default: the newest complete one; with --topic, the last
    /// one before the topic's deletion]
    #[arg(long, value_name = "ID", requires = "backup")]
    id: Option<String>,
    /// Tiered storage of the lost cluster, alone or for the records after the backup. They stay there, and the new cluster
    /// takes it over. With --topic, it only replaces the location that the backup records
    #[arg(long, value_name = "URL")]
    remote: Option<String>,
    /// Add no newer records of --remote to these topics, such as the output of a job that will write them again; repeatable
    #[arg(long, value_name = "TOPIC", value_delimiter = ',', requires_all = ["backup", "remote"])]
    #[arg(conflicts_with_all = TopicOptions::IDS)]
    keep_topic: Vec<String>,
    #[command(flatten)]
    copying: TransferOptions,
}

pub static COMMANDS: [Subcommand; 1] = [Subcommand::of::<Backup>(BACKUP)];

impl TransferOptions {
    /// Does blocking work until it ends or a signal arrives.
    async fn supervise<T: Send + 'static>(
        &self,
        work: impl FnOnce(Pace<'_>) -> Result<T> + Send + 'static,
    ) -> std::result::Result<T, Failure> {
        klamm_command::warn_of_low_throttle(self.throttle, |rate| format!("{rate}M"));
        descriptors::raise_limit();

        let mut signals = Interrupts::new()?;
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = Arc::clone(&stop);
        let throttle = self.throttle;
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

        let result = ended.map_err(|error| Failure::Failed(error.to_string()))?;
        result.map_err(|error| Failure::Failed(error.to_string()))
    }
}

impl RestoreSources {
    /// Restores into a data directory, for a node with this configuration if it is known.
    ///
    /// # Errors
    /// With the cause and the fix.
    pub async fn restore(
        self,
        data: PathBuf,
        member: Option<RestoredNodeConfig>,
        output: Output<'_>,
    ) -> std::result::Result<(), Failure> {
        let Self { backup, id, remote, keep_topic, copying } = self;
        local_path::check("--data-dir", &data).map_err(Failure::Failed)?;
        if backup.is_none() && copying.throttle.is_some() {
            return Err(Failure::Usage(
                "--throttle needs a backup: records of --remote stay where they are".to_owned(),
            ));
        }

        let TransferOptions { dry_run: is_dry_run, instance_credentials, .. } = copying;
        let location = remote.as_deref().map(BucketLocation::parse).transpose()?;
        let runtime = Handle::current();
        let directory = data.clone();
        let work = move |pace: Pace<'_>| {
            let bucket = location
                .map(|location| open_bucket(&location.with_instance_credentials(instance_credentials)))
                .transpose()?;
            let repository = backup
                .map(|path| Repository::for_reading(&path, instance_credentials, runtime.clone()))
                .transpose()?;
            let order = RestoreOrder {
                backup: repository.as_ref().map(|repository| (repository, id.as_deref())),
                bucket: bucket.as_ref(),
                kept_topics: &keep_topic,
                data: &directory,
                member: member.as_ref(),
                is_dry_run,
                instance_credentials,
            };
            restore::run(&order, &runtime, pace)
        };

        let start = StartOptions { data: &data, remote: remote.as_deref(), instance_credentials };
        let outcome = copying.supervise(work).await?;
        outcome.print(output, start)?;
        output.flush()?;

        if let Some(advice) = outcome.takeover_advice() {
            // Scripts compare the report, and take the start command from its last line. A closed standard error has no reader.
            let _ = writeln!(io::stderr(), "{advice}");
        }
        Ok(())
    }

    /// Restores topics into a running cluster.
    ///
    /// # Errors
    /// With the cause and the fix.
    pub async fn restore_topics(
        self,
        options: TopicOptions,
        output: Output<'_>,
    ) -> std::result::Result<(), Failure> {
        let Self { backup, id, remote, copying, .. } = self;
        let TransferOptions { dry_run: is_dry_run, instance_credentials, .. } = copying;
        let backup = backup.ok_or_else(|| Failure::Usage("--topic needs a backup".to_owned()))?;
        let names = options.names()?;
        let location = remote.as_deref().map(BucketLocation::parse).transpose()?;

        let cluster = options.connect.open().await?;
        let runtime = Handle::current();
        let work = move |pace: Pace<'_>| {
            let bucket = location
                .map(|location| open_bucket(&location.with_instance_credentials(instance_credentials)))
                .transpose()?
                .map(Arc::new);
            let order = topics::TopicRestoreOrder {
                repository: &Repository::for_reading(&backup, instance_credentials, runtime)?,
                id: id.as_deref(),
                bucket: bucket.as_ref(),
                instance_credentials,
                is_dry_run,
                names: &names,
                options: &options,
            };
            topics::run(&order, &cluster, pace)
        };
        Ok(write!(output, "{}", copying.supervise(work).await?)?)
    }
}

impl RunCommand for Backup {
    async fn run(self, output: Output<'_>) -> std::result::Result<(), Failure> {
        let Self {
            location,
            connect,
            keep,
            node,
            allow_incomplete,
            take_over,
            list,
            verify,
            id,
            remote,
            copying,
        } = self;
        let runtime = Handle::current();
        let instance_credentials = copying.instance_credentials;

        if list || verify {
            let open = move || Repository::for_reading(&location, instance_credentials, runtime);
            if list {
                let work = move |_: Pace<'_>| {
                    inspect::list(&open()?, TierAccess { url: remote.as_deref(), instance_credentials })
                };
                let table = copying.supervise(work).await?;
                print_aligned(output, &table.columns, &table.rows)?;
                output.flush()?;
                return Ok(write!(streams::stderr(), "{}", table.notes)?);
            }

            let work = move |pace: Pace<'_>| {
                inspect::verify(
                    &open()?,
                    id.as_deref(),
                    TierAccess { url: remote.as_deref(), instance_credentials },
                    pace,
                )
            };
            return Ok(writeln!(output, "{}", copying.supervise(work).await?)?);
        }

        let is_dry_run = copying.dry_run;
        let connecting = async {
            let cluster = connect.open().await?;
            if !is_dry_run {
                nodes::report_attempt(&cluster).await;
            }
            Ok::<_, Failure>(cluster)
        };
        let (repository, cluster) = match Repository::at(&location, instance_credentials, runtime.clone()) {
            Ok(repository) => (repository, connecting.await?),
            Err(error) => {
                drop(tokio::time::timeout(REPORT_TIMEOUT, connecting).await);
                return Err(Failure::Failed(error.to_string()));
            }
        };

        let work = move |pace: Pace<'_>| {
            if !is_dry_run {
                overlap::await_earlier_run(&repository, pace)?;
            }
            let scope = runtime.block_on(nodes::scope(&cluster, node, allow_incomplete))?;

            let keep = keep.map(|count| count as usize);
            let takeover = take_over.as_deref();
            let terms = BackupOptions {
                is_dry_run,
                allows_incomplete: allow_incomplete,
                keep,
                takeover,
                instance_credentials,
            };
            let ask = |node, request| Ok(runtime.block_on(nodes::ask(&cluster, node, request))?);
            backup::run(&repository, &scope, terms, &ask, pace)
        };
        Ok(writeln!(output, "{}", copying.supervise(work).await?)?)
    }
}
