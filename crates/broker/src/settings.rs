//! Settings with which a broker starts.

use std::path::{Path, PathBuf};

use klamm_config::BrokerConfig;
use klamm_config::cluster::Controllers;
use klamm_config::listener::Listener as ListenerConfig;
use klamm_metadata::command::NewTopic;
use klamm_security::acl::AclParts;
use klamm_server::logging::LogLevels;

/// Settings of a broker.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Static configuration.
    pub config: BrokerConfig,
    /// Listeners; at least one.
    pub listeners: Vec<ListenerConfig>,
    /// Controllers to use if the data directory does not name them.
    pub controllers: Controllers,
    /// Data directory.
    pub data: DataDirectory,
    /// Cluster id of a new data directory; `None` for a random one.
    pub cluster_id: Option<String>,
    /// Topics to create at startup if they do not exist. A node that is not the only voter waits up to 30 seconds for
    /// enough brokers, and then lowers a replication factor to their number, but not below the default.
    pub topics: Vec<NewTopic>,
    /// Users and passwords for which SCRAM credentials are created at startup. Credentials and ACLs that this node
    /// created on an earlier startup are removed if they are no longer listed.
    pub users: Vec<(String, String)>,
    /// ACLs to create at startup if they do not exist.
    pub acls: Vec<AclParts>,
    /// Address of the HTTP server for metrics and health.
    pub admin: AdminListen,
    /// Log levels of this process.
    pub levels: LogLevels,
}

/// Address of the HTTP server for metrics and health.
#[derive(Clone, Debug)]
pub enum AdminListen {
    /// No HTTP server.
    Off,
    /// localhost:9404, or a free port if that one is in use, so that a second broker starts.
    Default,
    /// This host and port.
    At(String, u16),
}

/// Data directory of a broker.
#[derive(Clone, Debug)]
pub enum DataDirectory {
    /// Directory that persists after shutdown.
    Kept(PathBuf),
    /// Parent of a temporary directory that is created for this broker and removed on shutdown.
    Temporary(PathBuf),
}

impl DataDirectory {
    /// Path of a directory that persists.
    pub(super) fn kept(&self) -> Option<&Path> {
        match self {
            Self::Kept(path) => Some(path),
            Self::Temporary(_) => None,
        }
    }
}
