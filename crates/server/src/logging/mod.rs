//! Log levels by logger, and their changes at run time (KIP-412, Kafka's `LoggingController`).
//!
//! A logger is a crate or module of klamm (`klamm.server.net` for the target `klamm_server::net`, as Kafka's tools accept no
//! colons), a target that `RUST_LOG` names, `kafka.request.logger`, or `root`, the parent of all others. A logger without a
//! level of its own inherits that of the longest target that its own begins with. Levels set at run time are lost when the
//! process ends.

mod fields;
mod subscriber;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::LevelFilter;

use klamm_base::error::{ApiError, ErrorCode};
use klamm_config::dynamic::ConfigOp;

pub use fields::EscapedFields;
pub use subscriber::install_subscriber;

/// Levels without `RUST_LOG`: klamm's notable events, and warnings of libraries.
const DEFAULT_FILTER: &str = "warn,klamm=info";

/// Parent of all other loggers.
const ROOT: &str = "root";

/// Logger of the request log, with Kafka's name. `DEBUG` logs the requests of clients, and `TRACE` also those of nodes.
pub(crate) const REQUEST_LOGGER: &str = "kafka.request.logger";

/// The crates that log, and the large modules of this one, without the prefix `klamm_`.
const LOGGERS: &[&str] = &[
    "backup",
    "base",
    "broker",
    "client",
    "console",
    "coordinator",
    "import",
    "lab",
    "log",
    "metadata",
    "quorum",
    "registry_server",
    "remote",
    "replication",
    "security",
    "seed",
    "server",
    "server::api",
    "server::net",
    "server::node",
    "share_partition",
    "storage",
];

/// Name of a target's logger.
fn logger_name(target: &str) -> String {
    let name = target.replace("::", ".");
    name.strip_prefix("klamm_").map(|inside| format!("klamm.{inside}")).unwrap_or(name)
}

/// Log level with Kafka's names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LoggerLevel {
    Off,
    /// Same as `Off`: klamm logs nothing at this level.
    Fatal,
    Error,
    Warn,
    Info,
    Debug,
    Trace,
}

impl LoggerLevel {
    /// Levels that can be set, in the order of Kafka's error message.
    const SETTABLE: [Self; 6] = [Self::Debug, Self::Error, Self::Fatal, Self::Info, Self::Trace, Self::Warn];

    fn name(self) -> &'static str {
        match self {
            Self::Off => "OFF",
            Self::Fatal => "FATAL",
            Self::Error => "ERROR",
            Self::Warn => "WARN",
            Self::Info => "INFO",
            Self::Debug => "DEBUG",
            Self::Trace => "TRACE",
        }
    }

    fn filter(self) -> LevelFilter {
        match self {
            Self::Off | Self::Fatal => LevelFilter::OFF,
            Self::Error => LevelFilter::ERROR,
            Self::Warn => LevelFilter::WARN,
            Self::Info => LevelFilter::INFO,
            Self::Debug => LevelFilter::DEBUG,
            Self::Trace => LevelFilter::TRACE,
        }
    }

    /// Parses a level as `RUST_LOG` spells it.
    fn parse(text: &str) -> Option<Self> {
        let filter: LevelFilter = text.parse().ok()?;
        let all = [Self::Off, Self::Error, Self::Warn, Self::Info, Self::Debug, Self::Trace];
        all.into_iter().find(|level| level.filter() == filter)
    }
}

/// Configured levels.
#[derive(Clone, Debug, Default)]
struct ConfiguredLevels {
    /// Levels of the loggers that do not inherit theirs.
    levels: BTreeMap<String, LoggerLevel>,
    /// Directives of `RUST_LOG` for spans and their fields.
    span_directives: Vec<String>,
}

impl ConfiguredLevels {
    /// Parses the syntax of `RUST_LOG`.
    fn parse(directives: &str) -> Self {
        let mut configured = Self::default();
        for directive in directives.split(',').map(str::trim).filter(|directive| !directive.is_empty()) {
            if let Some(level) = LoggerLevel::parse(directive) {
                configured.levels.insert(ROOT.to_owned(), level);
                continue;
            }

            let (target, level) = directive.rsplit_once('=').unwrap_or((directive, "trace"));
            if !directive.contains('[')
                && let Some(level) = LoggerLevel::parse(level)
            {
                configured.levels.insert(target.to_owned(), level);
            } else {
                configured.span_directives.push(directive.to_owned());
            }
        }
        configured
    }

    /// True if a directive sets the global level, or names klamm or a logger of Kafka.
    fn concerns_klamm(&self) -> bool {
        let mut names = self.levels.keys().chain(&self.span_directives);
        names.any(|name| {
            name == ROOT || name == "kafka" || name.starts_with("kafka.") || name.starts_with("klamm")
        })
    }

    /// Level of a logger: its own, or that of its closest parent.
    fn level(&self, logger: &str) -> LoggerLevel {
        // The logger's own name is the longest of its prefixes.
        let prefixes = self.levels.iter().filter(|(name, _)| logger.starts_with(name.as_str()));
        match prefixes.max_by_key(|(name, _)| name.len()) {
            Some((_, level)) => *level,
            None => self.levels.get(ROOT).copied().unwrap_or(LoggerLevel::Off),
        }
    }

    /// Targets of all loggers, by the names that users know.
    fn targets(&self) -> BTreeMap<String, String> {
        let own = LOGGERS.iter().map(|module| format!("klamm_{module}"));
        let special = [ROOT, "klamm", REQUEST_LOGGER].map(str::to_owned);
        let targets = self.levels.keys().cloned().chain(own).chain(special);
        targets.map(|target| (logger_name(&target), target)).collect()
    }

    /// Directives for the filter of the subscriber.
    fn directives(&self) -> String {
        let mut directives = vec![self.level(ROOT).filter().to_string()];
        directives.extend(self.span_directives.iter().cloned());
        let loggers = self.levels.iter().filter(|(name, _)| *name != ROOT);
        directives.extend(loggers.map(|(name, level)| format!("{name}={}", level.filter())));
        directives.join(",")
    }
}

/// Replaces the filter of the subscriber.
type ApplyFilter = Box<dyn Fn(EnvFilter) + Send + Sync>;

/// Log levels of this process. Clones share them.
#[derive(Clone, Default)]
pub struct LogLevels {
    configured: Arc<Mutex<ConfiguredLevels>>,
    /// `None` if klamm installed no subscriber: then changes are stored, but have no effect.
    apply: Option<Arc<ApplyFilter>>,
}

impl fmt::Debug for LogLevels {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LogLevels").field("configured", &*self.configured.lock()).finish_non_exhaustive()
    }
}

impl LogLevels {
    /// Creates the levels from `RUST_LOG`, or the default ones if it is missing or invalid. If it names only other
    /// programs' targets, it adds to the default ones.
    pub fn from_environment(rust_log: Option<&str>) -> Self {
        let directives = rust_log
            .filter(|text| !text.trim().is_empty() && EnvFilter::try_new(text).is_ok())
            .unwrap_or_default();
        let mut configured = ConfiguredLevels::parse(directives);
        if !configured.concerns_klamm() {
            configured = ConfiguredLevels::parse(&format!("{DEFAULT_FILTER},{directives}"));
        }
        Self { configured: Arc::new(Mutex::new(configured)), apply: None }
    }

    /// Turns the request log on, unless its level is even more detailed.
    fn log_requests(&self) {
        let mut configured = self.configured.lock();
        if configured.level(REQUEST_LOGGER) != LoggerLevel::Trace {
            configured.levels.insert(REQUEST_LOGGER.to_owned(), LoggerLevel::Debug);
        }
    }

    /// Filter with these levels.
    pub fn filter(&self) -> EnvFilter {
        EnvFilter::new(self.configured.lock().directives())
    }

    /// Sets the function that passes changes to the subscriber.
    #[must_use]
    pub fn with_subscriber(self, apply: impl Fn(EnvFilter) + Send + Sync + 'static) -> Self {
        Self { apply: Some(Arc::new(Box::new(apply))), ..self }
    }

    /// All loggers with the names of their levels.
    pub fn loggers(&self) -> BTreeMap<String, &'static str> {
        let configured = self.configured.lock();
        let targets = configured.targets().into_iter();
        targets.map(|(name, target)| (name, configured.level(&target).name())).collect()
    }

    /// Changes all the given levels or, on an error, none. With `validate_only` nothing changes in any case.
    ///
    /// # Errors
    /// INVALID_CONFIG for an unknown logger or level; INVALID_REQUEST for removing the level of `root`, and for
    /// operations on lists.
    pub fn alter(&self, changes: &[(String, ConfigOp)], validate_only: bool) -> Result<(), ApiError> {
        let mut configured = self.configured.lock();
        let targets = configured.targets();

        let mut new = configured.clone();
        for (logger, op) in changes {
            let target = targets.get(logger).ok_or_else(|| {
                ApiError::with(ErrorCode::InvalidConfig, format!("Logger {logger} does not exist!"))
            });
            match op {
                ConfigOp::Set(text) => {
                    new.levels.insert(target?.clone(), parse_settable_level(logger, text)?)
                }
                ConfigOp::Delete if logger == ROOT => {
                    let why = "Removing the log level of the root logger is not allowed";
                    return Err(ApiError::with(ErrorCode::InvalidRequest, why));
                }
                ConfigOp::Delete => new.levels.remove(target?),
                ConfigOp::Append(_) => return Err(list_operation_error("APPEND")),
                ConfigOp::Subtract(_) => return Err(list_operation_error("SUBTRACT")),
            };
        }
        if validate_only {
            return Ok(());
        }

        *configured = new;
        if let Some(apply) = &self.apply {
            apply(EnvFilter::new(configured.directives()));
        }
        tracing::warn!(?changes, "changed log levels");
        Ok(())
    }
}

fn parse_settable_level(logger: &str, text: &str) -> Result<LoggerLevel, ApiError> {
    LoggerLevel::SETTABLE.into_iter().find(|level| level.name() == text).ok_or_else(|| {
        let valid = LoggerLevel::SETTABLE.map(LoggerLevel::name).join(", ");
        let why = format!(
            "Cannot set the log level of {logger} to {text} as it is not a supported log level. \
             Valid log levels are {valid}"
        );
        ApiError::with(ErrorCode::InvalidConfig, why)
    })
}

fn list_operation_error(operation: &str) -> ApiError {
    let why = format!("{operation} operation is not allowed for the BROKER_LOGGER resource");
    ApiError::with(ErrorCode::InvalidRequest, why)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::fs;

    use super::*;

    fn set(logger: &str, level: &str) -> (String, ConfigOp) {
        (logger.to_owned(), ConfigOp::Set(level.to_owned()))
    }

    #[test]
    fn all_crates_that_log_are_loggers() {
        let mut crates = BTreeSet::new();
        for entry in fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/..")).expect("the crates").flatten() {
            let manifest = fs::read_to_string(entry.path().join("Cargo.toml")).expect("a manifest");
            if manifest.contains("\ntracing.workspace") {
                crates.insert(entry.file_name().to_string_lossy().replace('-', "_"));
            }
        }
        let listed = LOGGERS.iter().filter(|name| !name.contains("::")).map(ToString::to_string);
        assert_eq!(listed.collect::<BTreeSet<_>>(), crates);
    }

    #[test]
    fn the_levels_of_the_manual_select_the_events_of_crates() {
        let enabled = |levels: &LogLevels| {
            let subscriber = tracing_subscriber::fmt().with_env_filter(levels.filter()).finish();
            tracing::subscriber::with_default(subscriber, || {
                [
                    tracing::enabled!(target: "klamm_replication::fetcher", tracing::Level::DEBUG),
                    tracing::enabled!(target: "klamm_log::manager", tracing::Level::DEBUG),
                    tracing::enabled!(target: "klamm_log::manager", tracing::Level::INFO),
                    tracing::enabled!(target: "hyper", tracing::Level::INFO),
                ]
            })
        };
        assert_eq!(enabled(&LogLevels::from_environment(Some("klamm=debug"))), [true, true, true, false]);

        let levels = LogLevels::from_environment(None);
        assert_eq!(enabled(&levels), [false, false, true, false]);
        levels.alter(&[set("klamm.replication", "DEBUG")], false).expect("a logger");
        assert_eq!(enabled(&levels), [true, false, true, false]);
    }

    #[test]
    fn loggers_inherit_from_their_closest_parent() {
        let levels = LogLevels::from_environment(Some(
            "klamm_server::net=debug,warn,hyper,klamm[request{key=0}]=trace",
        ));
        let loggers = levels.loggers();
        let expected = [
            ("root", "WARN"),
            ("klamm", "WARN"),
            ("klamm.log", "WARN"),
            ("klamm.server.net", "DEBUG"),
            ("hyper", "TRACE"),
        ];
        for (logger, level) in expected {
            assert_eq!(loggers[logger], level, "{logger}");
        }
        assert_eq!(
            levels.configured.lock().directives(),
            "warn,klamm[request{key=0}]=trace,hyper=trace,klamm_server::net=debug"
        );
        for text in ["", "=,=", "klamm=loud"] {
            let default = LogLevels::from_environment(Some(text)).configured.lock().directives();
            assert_eq!(default, "warn,klamm=info", "{text}");
        }
        assert_eq!(LogLevels::from_environment(Some("klamm=info")).loggers()["root"], "OFF");
    }

    #[test]
    fn directives_for_another_program_keep_the_default_levels() {
        for (rust_log, expected) in [
            ("myapp=debug", "warn,klamm=info,myapp=debug"),
            ("kafka_app", "warn,kafka_app=trace,klamm=info"),
            ("myapp=debug,error", "error,myapp=debug"),
            ("myapp=debug,klamm_server::net=warn", "off,klamm_server::net=warn,myapp=debug"),
            ("kafka.request.logger=debug", "off,kafka.request.logger=debug"),
        ] {
            assert_eq!(LogLevels::from_environment(Some(rust_log)).configured.lock().directives(), expected);
        }
    }

    #[test]
    fn the_request_logger_is_off_until_it_is_asked_for() {
        for (rust_log, before, with_flag) in [
            ("", "WARN", "DEBUG"),
            ("info,klamm=trace", "INFO", "DEBUG"),
            ("kafka.request.logger=trace", "TRACE", "TRACE"),
        ] {
            let levels = LogLevels::from_environment(Some(rust_log));
            assert_eq!(levels.loggers()[REQUEST_LOGGER], before, "{rust_log}");
            levels.log_requests();
            assert_eq!(levels.loggers()[REQUEST_LOGGER], with_flag, "{rust_log}");
        }
    }

    #[test]
    fn the_subscriber_gets_all_changes_or_none() {
        let filters = Arc::new(Mutex::new(Vec::new()));
        let sender = Arc::clone(&filters);
        let levels = LogLevels::from_environment(None)
            .with_subscriber(move |filter| sender.lock().push(filter.to_string()));
        levels
            .alter(&[set("klamm.server.net", "TRACE"), set("root", "FATAL")], false)
            .unwrap_or_else(|e| panic!("{e}"));
        assert_eq!((levels.loggers()["klamm.server.net"], levels.loggers()["root"]), ("TRACE", "FATAL"));
        assert_eq!(filters.lock().len(), 1);
        assert!(filters.lock()[0].contains("klamm_server::net=trace"), "{filters:?}");

        let refused = [
            (vec![set("klamm.log", "DEBUG"), set("nobody", "DEBUG")], ErrorCode::InvalidConfig),
            (vec![set("klamm.log", "debug")], ErrorCode::InvalidConfig),
            (vec![(ROOT.to_owned(), ConfigOp::Delete)], ErrorCode::InvalidRequest),
            (vec![("klamm".to_owned(), ConfigOp::Append("INFO".to_owned()))], ErrorCode::InvalidRequest),
            (vec![("klamm".to_owned(), ConfigOp::Subtract("INFO".to_owned()))], ErrorCode::InvalidRequest),
        ];
        for (changes, code) in refused {
            assert_eq!(levels.alter(&changes, false).map_err(|error| error.code), Err(code));
        }
        assert_eq!(levels.loggers()["klamm.log"], "INFO");
        levels.alter(&[set("klamm", "DEBUG")], true).unwrap_or_else(|e| panic!("{e}"));
        assert_eq!((levels.loggers()["klamm"], filters.lock().len()), ("INFO", 1), "nothing was changed");

        let unset = ("klamm.server.net".to_owned(), ConfigOp::Delete);
        levels.alter(&[unset], false).unwrap_or_else(|e| panic!("{e}"));
        assert_eq!(levels.loggers()["klamm.server.net"], "INFO");
    }
}
