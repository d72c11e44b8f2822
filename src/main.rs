//! Entry point of `klamm`: configuration, logging, commands, and exit codes.

use std::error::Error;
use std::io::{self, IsTerminal as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use klamm::broker::{
    Additions, AdminListen, Broker, DataDirectory, Extension, RegistryListener, Service, Settings, StartError,
};
use klamm::cli::{self, Action, ClientSettings, CommandLine, FormatOptions, Formatting, LogFormat};
use klamm::faults::Faults;
use klamm::lab::Lab;
use klamm::logging::LogLevels;
use klamm_backup::repair::Repairs;
use klamm_base::clock::{Clock, StoryClock};
use klamm_base::metrics::Metrics;
use klamm_base::process::end::{FAILED, STORE_BROKEN, end, exit_on_panic};
use klamm_base::process::{descriptors, local_path, output, signals};
use klamm_config::meta_properties::{MetaProperties, StoreOptions};
use klamm_container::Handover;
use klamm_metadata::command::NewTopic;
use klamm_metadata::recover::Recovery;
use klamm_quorum::export::export_directory;
use klamm_storage::Store;
use tokio_util::sync::CancellationToken;

// Also used by RocksDB. A small request costs a fifth less CPU than with the C library's allocator.
klamm_base::linux_allocator!(mimalloc::MiMalloc);

/// Number of tasks that a busy worker runs between polls for I/O events. One `epoll_wait` call returns up to 1,024
/// events, so with tokio's default of 61 the run queue would grow: of a thousand busy connections, some would wait much
/// longer than others.
const TASKS_PER_POLL: u32 = 1024;

const PURGE_INTERVAL: Duration = Duration::from_secs(5);

const AFTER_IMPORT: &str = "Start klamm with Kafka's server.properties: its settings, such as retention and the \
                            authorizer, are not in the directories.";

fn main() {
    let mut arguments: Vec<_> = std::env::args_os().collect();
    // `klamm storage format` is `klamm format`.
    if arguments.get(1..3).is_some_and(|words| words == ["storage", "format"]) {
        arguments.remove(1);
    }
    // Read here, so that a new commit does not recompile the library.
    let commit = option_env!("KLAMM_COMMIT").filter(|commit| !commit.is_empty());
    if let Some(code) = cli::commands::run(&arguments, commit) {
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
    let (mut settings, directories, factors) = options.settings_and_directories(&environment)?;
    let levels = start_logging(settings.log_format, environment.text("RUST_LOG")?);
    exit_on_panic();
    let container = Handover::read();
    for warning in container.warnings.iter().chain(&warnings) {
        tracing::warn!("{warning}");
    }
    if matches!(
        options.command,
        Some(Action::ExportMetadata { .. } | Action::Format(_) | Action::Recover { .. })
    ) {
        directories.prepare(&mut settings, &environment, &CancellationToken::new())?;
    }
    match &options.command {
        Some(Action::ExportMetadata { to }) => export_metadata(&settings, to),
        Some(Action::Format(how)) => format(&settings, how),
        Some(Action::Recover { accept_data_loss }) => recover(&settings, *accept_data_loss),
        Some(Action::Import(given)) => {
            descriptors::raise_limit();
            let imported = directories.import(given, &settings, &signals::stop_requests()?)?;
            output::stdout().say(&format!("{imported}\n{AFTER_IMPORT}"));
            Ok(())
        }
        Some(Action::Denied { address, ca }) => block_on(denied(address, ca.as_deref())),
        Some(Action::Lab(lab)) => {
            let text = block_on(lab.run(environment.text("KLAMM_LAB")?, &options.topics))?;
            if !text.is_empty() {
                output::stdout().say(&text);
            }
            Ok(())
        }
        Some(Action::Cluster(cluster)) => {
            let stopping = signals::stop_requests()?;
            block_on(options.run_cluster(&environment, cluster, &stopping))
        }
        None => {
            calibrate_metrics_clock();
            for warning in &settings.warnings {
                tracing::warn!("{warning}");
            }
            let is_of_helper = environment.is_of_test_helper()?;
            if is_of_helper {
                // A test may handle Ctrl-C and continue, and not every language can start a process in another group.
                klamm_base::platform::leave_process_group();
                for warning in settings.warnings_for_test() {
                    output::stdout().say(&format!("klamm warning: {warning}"));
                }
            }
            let offers_registry = options.node.has_schema_registry_on_demand(&environment, settings.lab);
            let registry = if offers_registry { None } else { options.node.schema_registry(&environment)? };
            if options.end_with_stdin {
                signals::exit_on_stdin_eof()?;
            }
            let stopping = signals::stop_requests()?;
            descriptors::raise_limit();
            if !directories.prepare(&mut settings, &environment, &stopping)? {
                tracing::info!("stopped");
                return Ok(());
            }
            settings.adopt_imported_quorum()?;
            let extras = Extras {
                clients: settings.clients.clone(),
                seed: settings.seed.clone(),
                has_lab: settings.lab,
                console: options.node.console(&environment)?,
                registry,
                offers_registry,
                is_registry_implied: offers_registry
                    && !options.node.has_schema_registry_on_demand(&environment, false),
                is_of_helper,
                container,
            };
            block_on(run(broker_settings(settings, &factors, levels), extras, stopping))
        }
    }
}

/// The first recorder of a process calibrates a clock in a busy loop of 1 to 200 ms. Here that overlaps with the fsyncs
/// of opening the store.
fn calibrate_metrics_clock() {
    // Without the thread, the broker's own recorder does it.
    let _ = std::thread::Builder::new().name("klamm-calibrate".to_owned()).spawn(|| drop(Metrics::new()));
}

/// mimalloc has no background thread: it returns free memory to the system only after many allocations, or when a thread
/// exits. An idle broker has neither.
async fn purge_free_memory() {
    loop {
        tokio::time::sleep(PURGE_INTERVAL).await;
        let _ = std::thread::Builder::new()
            .name("klamm-purge".to_owned())
            .spawn(|| drop(std::hint::black_box(Box::new(0_u8))));
    }
}

fn block_on<T, E: Into<Box<dyn Error>>>(
    work: impl Future<Output = Result<T, E>>,
) -> Result<T, Box<dyn Error>> {
    let runtime =
        tokio::runtime::Builder::new_multi_thread().enable_all().event_interval(TASKS_PER_POLL).build()?;
    let ended = runtime.block_on(work);
    // Remaining tasks are dropped when the process exits.
    runtime.shutdown_background();
    ended.map_err(Into::into)
}

fn export_metadata(settings: &cli::Settings, to: &Path) -> Result<(), Box<dyn Error>> {
    local_path::check("--to", to)?;
    let path = export_directory(&settings.data_dir, to)?;
    output::stdout().say(&path.display().to_string());
    Ok(())
}

async fn denied(address: &str, ca: Option<&Path>) -> Result<(), Box<dyn Error>> {
    output::stdout().say(cli::denied(address, ca).await?.trim_end());
    Ok(())
}

fn recover(settings: &cli::Settings, accept_data_loss: bool) -> Result<(), Box<dyn Error>> {
    let recovery = Recovery::examine(&settings.data_dir, &settings.controllers)?;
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

fn format(settings: &cli::Settings, how: &FormatOptions) -> Result<(), Box<dyn Error>> {
    let directory = &settings.data_dir;
    let Formatting { cluster_id, node_id, directory_id, initial_controllers, features, users } =
        settings.formatting(how)?;
    let shown = directory.display();
    if let Some(owner) = Store::owner(directory)? {
        owner.check(directory, &StoreOptions { node_id, cluster_id: how.cluster_id.clone() })?;
        if !how.ignore_formatted {
            return Err(format!(
                "{shown} is already formatted: use another directory, or --ignore-formatted to keep it"
            )
            .into());
        }
        output::stdout().say(&format!("{shown} is already formatted, nothing was changed"));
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
    cli::publish_identity(&settings.broker, directory, true);
    let (cluster_id, levels) = (properties.cluster_id, levels.join(", "));
    output::stdout()
        .say(&format!("formatted {shown} for node {node_id} of cluster {cluster_id}, with {levels}"));
    Ok(())
}

/// Starts logging to standard error. The returned levels can be changed later.
fn start_logging(format: LogFormat, rust_log: Option<&str>) -> LogLevels {
    let levels = LogLevels::from_environment(rust_log);
    // Otherwise the subscriber would panic when a line cannot be written.
    let lines = tracing_subscriber::fmt()
        .with_ansi(io::stderr().is_terminal())
        .with_writer(output::stderr)
        .log_internal_errors(false);
    // `reload` fails only after the subscriber is dropped, when nothing is logged any more.
    match format {
        LogFormat::Text => {
            let lines = lines
                .fmt_fields(klamm::logging::EscapedFields)
                .with_env_filter(levels.filter())
                .with_filter_reloading();
            let handle = lines.reload_handle();
            lines.init();
            levels.with_subscriber(move |filter| drop(handle.reload(filter)))
        }
        LogFormat::Json => {
            let lines = lines.json().with_env_filter(levels.filter()).with_filter_reloading();
            let handle = lines.reload_handle();
            lines.init();
            levels.with_subscriber(move |filter| drop(handle.reload(filter)))
        }
    }
}

fn broker_settings(
    settings: cli::Settings,
    factors: &cli::ReplicationFactors,
    levels: LogLevels,
) -> Settings {
    let topic = |topic: cli::SeedTopic| NewTopic {
        partitions: topic.partitions,
        replication_factor: factors.get(&topic.name).copied().unwrap_or(-1),
        configs: topic.configs.into_iter().map(|(key, value)| (key, Some(value))).collect(),
        ..NewTopic::with_defaults(topic.name)
    };
    Settings {
        config: settings.broker,
        listeners: settings.listeners,
        controllers: settings.controllers,
        data: if settings.ephemeral {
            DataDirectory::Temporary(settings.data_dir)
        } else {
            DataDirectory::Kept(settings.data_dir)
        },
        cluster_id: settings.cluster_id,
        topics: settings.topics.into_iter().map(topic).collect(),
        users: settings.users.into_iter().map(|user| (user.name, user.password)).collect(),
        acls: settings.acls,
        admin: match settings.admin_listen {
            Some((host, port)) => AdminListen::At(host, port),
            None => AdminListen::Default,
        },
        levels,
    }
}

/// Options that are not part of the broker's settings.
struct Extras {
    /// Client settings to print.
    clients: Option<ClientSettings>,
    /// Seed file to load into the broker.
    seed: Option<PathBuf>,
    has_lab: bool,
    console: Option<klamm_console::Settings>,
    /// Host and port of the schema registry.
    registry: Option<(String, u16)>,
    /// True if the schema registry starts on demand instead.
    offers_registry: bool,
    /// True if only `--lab` asks for it.
    is_registry_implied: bool,
    /// True if a test helper reads the ready line.
    is_of_helper: bool,
    container: Handover,
}

/// Serves until shutdown is requested.
async fn run(settings: Settings, extras: Extras, stopping: CancellationToken) -> Result<(), Box<dyn Error>> {
    let Extras {
        clients,
        seed,
        has_lab,
        console,
        registry,
        offers_registry,
        is_registry_implied,
        is_of_helper,
        container,
    } = extras;
    let registry = match registry {
        Some((host, port)) => {
            let bound =
                async { RegistryListener::bind(&host, port).await?.and(&container.registry_addresses).await };
            Some(bound.await.map_err(|error| format!("--schema-registry: {error}"))?)
        }
        None => None,
    };
    tokio::spawn(purge_free_memory());
    let listeners = settings.listeners.clone();
    let lasting_config = matches!(settings.data, DataDirectory::Kept(_)).then(|| settings.config.clone());
    let (mut extension, clock) = (Extension::default(), Clock::system());
    let lab = if has_lab {
        let (lab, faults) = (Lab::new(settings.levels.clone())?, Arc::new(Faults::new(0)));
        extension = Extension {
            faults: Some(Arc::clone(&faults)),
            routes: Some(lab.routes()),
            story: Some(StoryClock::movable(clock.clone())),
            ..Extension::default()
        };
        Some((lab, faults))
    } else {
        None
    };
    let (service, additions) = (Service::start(), Additions { seed, registry, console });
    match Broker::start_as(&service, stopping.cancelled(), settings, extension, additions, clock).await {
        Err(StartError::Stopped) => {}
        Err(StartError::Bind { address, error }) if error.kind() == io::ErrorKind::AddrInUse => {
            return Err(format!("cannot listen on {address}: {error}. Stop the other program, or choose another port with --listen HOST:PORT \
                 (--admin-listen for the HTTP port)").into());
        }
        started => {
            let broker = started?;
            if let Some(config) = lasting_config {
                cli::publish_identity(&config, broker.data_dir(), false);
            }
            if offers_registry && let Err(error) = broker.offer_schema_registry() {
                broker.shutdown().await;
                return Err(format!("--schema-registry: {error}").into());
            }
            if let Some((lab, faults)) = lab {
                lab.adopt(&broker, faults);
            }
            // Whoever waits for the ready line then finds the startup's log complete.
            output::flush();
            let mut ready_line = if is_registry_implied {
                broker.ready_line_with_implied_registry()
            } else {
                broker.ready_line()
            };
            if is_of_helper {
                let local = broker.kafka_addr();
                ready_line =
                    ready_line.replacen(&local.to_string(), &cli::bootstrap_address(&listeners, local), 1);
            }
            output::stdout().say(&ready_line);
            if let Some(clients) = clients {
                output::stdout()
                    .say(&clients.text(&ClientSettings::address(&listeners, broker.kafka_addr())));
            }
            if let Err(warning) = container.announce(&ready_line).await {
                tracing::warn!("{warning}");
            }
            service.serves(format!(
                "serving on {}, data in {}",
                broker.kafka_addr(),
                broker.data_dir().display()
            ));
            tokio::select! {
                () = stopping.cancelled() => {
                    service.stops();
                    broker.shutdown().await;
                }
                error = broker.broken() => {
                    tracing::error!(%error, "store failed, exiting");
                    end(STORE_BROKEN);
                }
            }
        }
    }
    tracing::info!("stopped");
    Ok(())
}
