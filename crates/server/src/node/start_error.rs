//! Failures of the startup of a node.

use klamm_base::error::{ApiError, StorageError};
use klamm_config::ConfigError;

/// Reason why a broker did not start, worded for the user who started it.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// Shutdown was requested during startup.
    #[error("stopped while starting")]
    Stopped,
    /// The store in the data directory cannot be used.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The configuration of a listener or of the authorizer cannot be used.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// A listener cannot be bound.
    #[error("cannot listen on {address}: {error}")]
    Bind { address: String, error: std::io::Error },
    /// The cluster to join was not found, or did not respond.
    #[error("cannot join the cluster: {0}")]
    Join(String),
    /// No controller accepted the registration in time.
    #[error("no controller registered this broker within initial.broker.registration.timeout.ms")]
    Registration,
    /// The cluster has finalized a feature level that this broker does not support.
    #[error("the cluster has {0}: use a newer klamm, or a cluster that was formatted for an older release")]
    Unsupported(String),
    /// No temporary directory can be created.
    #[error("cannot create a temporary directory: {0}")]
    Temporary(std::io::Error),
    /// A topic in the broker's settings cannot be created.
    #[error("cannot create topic {name}: {error}")]
    Topic { name: String, error: ApiError },
}
