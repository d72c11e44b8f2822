//! Runs a command line: configuration, logging, commands, and exit codes.

use std::error::Error;
use std::path::Path;

use tokio_util::sync::CancellationToken;

use super::serve::serve;
use super::{CliCommand, CommandLine, FormatOptions, Formatting, LogFormat, ResolvedSettings, Settings};
use klamm_backup::repair::Repairs;
use klamm_base::process::end::{FAILED, end, exit_on_panic};
use klamm_base::process::{descriptors, local_path, output, signals};
use klamm_config::meta_properties::{MetaProperties, StoreOptions};
use klamm_container::Handover;
use klamm_metadata::recover::SingleNodeRecovery;
use klamm_quorum::export::export_directory;
use klamm_server::logging;
use klamm_server::node::cluster::own_address::MissingRoute;
use klamm_storage::Store;

/// Logger of the messages about the process as a whole.
pub(super) const LOG_TARGET: &str = "klamm";

/// Number of tasks that a busy worker runs between polls for I/O events. One `epoll_wait` call returns up to 1,024
/// events, so with tokio's default of 61 the run queue would grow: of a thousand busy connections, some would wait much
/// longer than others.
const TASKS_PER_POLL: u32 = 1024;

const AFTER_IMPORT: &str = "Start klamm with Kafka's server.properties: its settings, such as retention and the \
                            authorizer, are not in the directories.";

/// Runs the process's command line, and exits. It is public only for `main.rs`.
pub fn main(commit: Option<&str>) -> ! {
    let mut arguments: Vec<_> = std::env::args_os().collect();
    // `klamm storage format` is `klamm format`.
    if arguments.get(1..3).is_some_and(|words| words == ["storage", "format"]) {
        arguments.remove(1);
    }
    if let Some(code) = super::commands::run(&arguments, commit) {
        end(code);
    }
    let line = CommandLine::parse(&arguments, std::env::vars_os()).unwrap_or_else(|error| error.exit());
    let code = match run_command(line) {
        Ok(()) => 0,
        Err(error) => {
            output::stderr().say(&format!("klamm: {error}"));
            FAILED
        }
    };
    end(code)
}

fn run_command(line: CommandLine) -> Result<(), Box<dyn Error>> {
    let CommandLine { options, environment, warnings } = line;
    let options = options.with_environment(&environment)?;
    let ResolvedSettings { mut settings, directories, factors, applied_variables, sources } =
        options.resolve(&environment)?;

    let levels = logging::install_subscriber(
        settings.log_format == LogFormat::Json,
        environment.text("RUST_LOG")?,
        options.log_requests,
    );
    exit_on_panic();
    let container = Handover::read();
    for warning in container.warnings.iter().chain(&warnings) {
        tracing::warn!(target: LOG_TARGET, "{warning}");
    }

    if matches!(
        options.command,
        Some(CliCommand::ExportMetadata { .. } | CliCommand::Format(_) | CliCommand::Recover { .. })
    ) {
        directories.prepare(&mut settings, &environment, &CancellationToken::new())?;
    }

    let outcome = match &options.command {
        Some(CliCommand::ExportMetadata { to }) => export_metadata(&settings, to),
        Some(CliCommand::Format(format_options)) => format(&settings, format_options),
        Some(CliCommand::Recover { accept_data_loss }) => recover(&settings, *accept_data_loss),
        Some(CliCommand::Import { directories: paths }) => {
            descriptors::raise_limit();
            let imported = directories.import(paths, &settings, &signals::stop_requests()?)?;
            output::stdout().say(&format!("{imported}\n{AFTER_IMPORT}"));
            Ok(())
        }
        Some(CliCommand::Denied { address, ca }) => block_on(denied(address, ca.as_deref())),
        Some(CliCommand::Lab(lab)) => {
            let text = block_on(lab.run(environment.text("KLAMM_LAB")?, &options.topics))?;
            if !text.is_empty() {
                output::stdout().say(&text);
            }
            Ok(())
        }
        Some(CliCommand::Cluster(cluster)) => {
            let stopping = signals::stop_requests()?;
            block_on(options.run_cluster(&environment, cluster, &stopping))
        }
        None => {
            if !applied_variables.is_empty() {
                let names = applied_variables.join(", ");
                tracing::info!(target: LOG_TARGET, "these variables configure the broker: {names}");
            }

            let data = (!settings.ephemeral).then_some(settings.data_dir.as_path());
            let missing =
                MissingRoute::find(&settings.broker, &settings.listeners, &settings.controllers, data);
            if let Some(route) = missing {
                let stopping = signals::stop_requests()?;
                route.wait(&stopping)?;
                if options.tls {
                    // The certificate has to name the addresses that the machine has now.
                    settings = options.settings(&environment)?;
                }
                if stopping.is_cancelled() {
                    return Ok(());
                }
            }
            serve(&options, &environment, settings, &directories, &factors, levels, container)
        }
    };
    outcome.map_err(|error| sources.name_in_failure(&error.to_string(), &environment).into())
}

pub(super) fn block_on<T, E: Into<Box<dyn Error>>>(
    work: impl Future<Output = Result<T, E>>,
) -> Result<T, Box<dyn Error>> {
    let runtime =
        tokio::runtime::Builder::new_multi_thread().enable_all().event_interval(TASKS_PER_POLL).build()?;
    let ended = runtime.block_on(work);
    // Remaining tasks are dropped when the process exits.
    runtime.shutdown_background();
    ended.map_err(Into::into)
}

fn export_metadata(settings: &Settings, to: &Path) -> Result<(), Box<dyn Error>> {
    local_path::check("--to", to)?;
    let path = export_directory(&settings.data_dir, to)?;
    output::stdout().say(&path.display().to_string());
    Ok(())
}

async fn denied(address: &str, ca: Option<&Path>) -> Result<(), Box<dyn Error>> {
    output::stdout().say(super::denied(address, ca).await?.trim_end());
    Ok(())
}

fn recover(settings: &Settings, accept_data_loss: bool) -> Result<(), Box<dyn Error>> {
    let recovery = SingleNodeRecovery::examine(&settings.data_dir, &settings.controllers)?;
    let repairs = Repairs::of_recovery(&recovery)?;
    output::stdout().say(&format!("{}{repairs}", recovery.report()));
    if accept_data_loss {
        // First, so that no node starts without them.
        repairs.apply(recovery.image(), recovery.logs())?;
        recovery.apply()?;
        let directory = settings.data_dir.display();
        output::stdout().say(&format!("{directory} is now a single-node cluster: start klamm on it"));
    } else {
        output::stdout().say("Nothing was changed. To recover the node, add --accept-data-loss");
    }
    Ok(())
}

fn format(settings: &Settings, options: &FormatOptions) -> Result<(), Box<dyn Error>> {
    let directory = &settings.data_dir;
    let Formatting { cluster_id, node_id, directory_id, initial_controllers, features, users } =
        settings.formatting(options)?;
    let path = directory.display();

    if let Some(owner) = Store::owner(directory)? {
        owner.check(directory, &StoreOptions { node_id, cluster_id: options.cluster_id.clone() })?;
        if !options.ignore_formatted {
            return Err(format!(
                "{path} is already formatted: use another directory, or --ignore-formatted to keep it"
            )
            .into());
        }
        output::stdout().say(&format!("{path} is already formatted, nothing was changed"));
        return Ok(());
    }

    let levels: Vec<String> = features.iter().map(|(name, level)| format!("{name}={level}")).collect();
    let properties = MetaProperties {
        cluster_id,
        node_id,
        directory_id,
        initial_controllers: Some(initial_controllers),
        features: Some(features),
        users: users.iter().map(ToString::to_string).collect(),
    };
    Store::format(directory, &properties)?;

    super::publish_identity(&settings.broker, directory, true);
    let cluster_id = properties.cluster_id;
    let levels = levels.join(", ");
    output::stdout()
        .say(&format!("formatted {path} for node {node_id} of cluster {cluster_id}, with {levels}"));
    Ok(())
}
