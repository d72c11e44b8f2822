//! Runs the broker of a command line until shutdown is requested.

use std::error::Error;
use std::io;
use std::sync::Arc;

use tokio_util::sync::CancellationToken;

use super::run::{LOG_TARGET, block_on};
use super::{
    Arguments, ClientSettings, Environment, KafkaDirectories, ReplicationFactors, SeedTopic, Settings,
    publish_identity,
};
use klamm_base::clock::VirtualClock;
use klamm_base::metrics::BrokerMetrics;
use klamm_base::process::end::{STORE_BROKEN, end};
use klamm_base::process::{descriptors, output, signals};
use klamm_broker::{
    AdminListen, Broker, DataDirectory, RegistryListener, ServiceNotifier, StartError, Startup,
    bootstrap_address,
};
use klamm_container::Handover;
use klamm_lab::Lab;
use klamm_metadata::command::NewTopic;
use klamm_server::faults::FaultInjector;
use klamm_server::logging::LogLevels;

pub(super) fn serve(
    options: &Arguments,
    environment: &Environment,
    mut settings: Settings,
    directories: &KafkaDirectories,
    factors: &ReplicationFactors,
    levels: LogLevels,
    container: Handover,
) -> Result<(), Box<dyn Error>> {
    calibrate_metrics_clock();
    for warning in &settings.warnings {
        tracing::warn!(target: LOG_TARGET, "{warning}");
    }

    let is_test_helper = environment.is_of_test_helper()?;
    if is_test_helper {
        // A test may handle Ctrl-C and continue, and not every language can start a process in another group.
        klamm_base::platform::leave_process_group();
        for warning in settings.warnings_for_test() {
            output::stdout().say(&format!("klamm warning: {warning}"));
        }
    }

    let offers_registry = options.node.has_schema_registry_on_demand(environment, settings.lab);
    let registry = if offers_registry { None } else { options.node.schema_registry(environment)? };

    if options.end_with_stdin {
        signals::exit_on_stdin_eof()?;
    }
    let stopping = signals::stop_requests()?;
    descriptors::raise_limit();

    if !directories.prepare(&mut settings, environment, &stopping)? {
        tracing::info!(target: LOG_TARGET, "stopped");
        return Ok(());
    }
    settings.adopt_imported_quorum()?;
    settings.check_imported_settings()?;

    let data_dir = (!settings.ephemeral).then(|| settings.data_dir.clone());
    let clients = settings.clients.take();
    let listeners = settings.listeners.clone();
    let has_lab = settings.lab;
    let mut startup = Startup {
        cancel: stopping.clone(),
        seed: settings.seed.take(),
        console: options.node.console(environment)?,
        state_directory: environment.state_directory(),
        ..Startup::new(settings.for_broker(factors, levels))
    };

    block_on(Box::pin(async {
        if let Some((host, port)) = registry {
            let bound =
                async { RegistryListener::bind(&host, port).await?.and(&container.registry_addresses).await };
            startup.registry = Some(bound.await.map_err(|error| format!("--schema-registry: {error}"))?);
        }

        let service = ServiceNotifier::start();
        startup.service = service.clone();
        if let Some(broker) = start(startup, has_lab, offers_registry).await? {
            if let Some(directory) = &data_dir {
                klamm_import::first_start::finish(directory);
            }

            // Whoever waits for the ready line then finds the startup's log complete.
            output::flush();
            let mut ready_line = broker.ready_line();
            if is_test_helper {
                let local = broker.kafka_addr();
                ready_line =
                    ready_line.replacen(&local.to_string(), &bootstrap_address(&listeners, local), 1);
            }
            output::stdout().say(&ready_line);
            if let Some(clients) = clients {
                output::stdout()
                    .say(&clients.text(&ClientSettings::address(&listeners, broker.kafka_addr())));
            }

            if let Err(warning) = container.announce(&ready_line).await {
                tracing::warn!(target: LOG_TARGET, "{warning}");
            }
            run_until_stopped(broker, &service, &stopping).await;
        }
        tracing::info!(target: LOG_TARGET, "stopped");
        Ok::<_, Box<dyn Error>>(())
    }))
}

/// Returns `None` if shutdown is requested during the startup.
async fn start(
    mut startup: Startup,
    has_lab: bool,
    offers_registry: bool,
) -> Result<Option<Broker>, Box<dyn Error>> {
    let settings = &startup.settings;
    let persistent_config = matches!(settings.data, DataDirectory::Kept(_)).then(|| settings.config.clone());
    let lab = if has_lab {
        let lab = Lab::new(settings.levels.clone())?;
        let faults = Arc::new(FaultInjector::new(0));
        startup.faults = Some(Arc::clone(&faults));
        startup.routes = Some(lab.routes());
        startup.virtual_clock = Some(VirtualClock::movable(startup.clock.clone()));
        Some((lab, faults))
    } else {
        None
    };

    let broker = match startup.start().await {
        Err(StartError::Stopped) => return Ok(None),
        Err(StartError::Bind { address, error }) if error.kind() == io::ErrorKind::AddrInUse => {
            return Err(format!("cannot listen on {address}: {error}. Stop the other program, or choose another port with --listen HOST:PORT \
                 (--admin-listen for the HTTP port)").into());
        }
        started => started?,
    };

    if let Some(config) = persistent_config {
        publish_identity(&config, broker.data_dir(), false);
    }
    if offers_registry && let Err(error) = broker.offer_schema_registry() {
        broker.shutdown().await;
        return Err(format!("--schema-registry: {error}").into());
    }
    if let Some((lab, faults)) = lab {
        lab.adopt(&broker, faults);
    }
    Ok(Some(broker))
}

async fn run_until_stopped(broker: Broker, service: &ServiceNotifier, stopping: &CancellationToken) {
    service.serves(format!("serving on {}, data in {}", broker.kafka_addr(), broker.data_dir().display()));
    tokio::select! {
        () = stopping.cancelled() => {
            service.stops();
            broker.shutdown().await;
        }
        error = broker.broken() => {
            tracing::error!(target: LOG_TARGET, %error, "the data directory is no longer usable, exiting");
            end(STORE_BROKEN);
        }
    }
}

/// The first recorder of a process calibrates a clock in a busy loop of 1 to 200 ms. Here that overlaps with the fsyncs
/// of opening the store.
fn calibrate_metrics_clock() {
    // Without the thread, the broker's own recorder does it.
    let _ =
        std::thread::Builder::new().name("klamm-calibrate".to_owned()).spawn(|| drop(BrokerMetrics::new()));
}

impl Settings {
    pub(crate) fn for_broker(
        self,
        factors: &ReplicationFactors,
        levels: LogLevels,
    ) -> klamm_broker::Settings {
        let new_topic = |topic: SeedTopic| NewTopic {
            partitions: topic.partitions,
            replication_factor: factors.get(&topic.name).copied().unwrap_or(-1),
            configs: topic.configs.into_iter().map(|(key, value)| (key, Some(value))).collect(),
            ..NewTopic::with_defaults(topic.name)
        };

        klamm_broker::Settings {
            config: self.broker,
            listeners: self.listeners,
            controllers: self.controllers,
            data: if self.ephemeral {
                DataDirectory::Temporary(self.data_dir)
            } else {
                DataDirectory::Kept(self.data_dir)
            },
            cluster_id: self.cluster_id,
            topics: self.topics.into_iter().map(new_topic).collect(),
            users: self.users.into_iter().map(|user| (user.name, user.password)).collect(),
            acls: self.acls,
            admin: match self.admin_listen {
                Some((host, port)) => AdminListen::At(host, port),
                None => AdminListen::Default,
            },
            levels,
        }
    }
}
