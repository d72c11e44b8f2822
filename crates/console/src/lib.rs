//! Web console: pages about a cluster, each also as JSON.
//!
//! The console is a Kafka client. A node authenticates the HTTP request and passes a [`Session`], whose client acts as that
//! user, so the brokers authorize everything that a page shows or does. `query` and `records` ask the cluster, `pages`
//! turn the results into HTML with the parts of `ui`, and `routes` maps requests to pages. Changes pass through
//! `confirmation`.

mod assets;
mod browser;
mod confirmation;
mod deletion;
mod error;
mod form;
mod lockout;
mod pages;
mod query;
mod records;
mod root;
mod routes;
mod session;
mod ui;
mod unsent;
mod visit;

use std::sync::Arc;

use tokio::sync::Semaphore;

use klamm_registry_client::Client;
use records::saved::SavedRanges;
use unsent::Unsent;

pub use browser::{has_json_body, protect};
pub use klamm_activity::problems::Finding;
pub use lockout::Authorization;
pub use query::topics::Summary;
pub use root::Root;
pub use routes::{asset, has_path, landing, refusal, wants_json};
pub use session::{Detail, LabApi, Listener, NodeInfo, OffsetsTopic, Session};

/// Searches, downloads and SQL queries that run at once. Each has a thread.
const SCANS_MAX: usize = 4;

/// Value of `--console`, other than `off`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    On,
    ReadOnly,
}

/// Settings of a console that is not off.
#[derive(Clone, Default)]
pub struct Settings {
    /// `None` if it was not chosen.
    pub mode: Option<Mode>,
    /// Further host names of the machine.
    pub hosts: Vec<String>,
    pub registry: Option<klamm_registry_client::Settings>,
}

impl std::fmt::Debug for Settings {
    /// Leaves out the registry, which may have credentials.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Settings")
            .field("mode", &self.mode)
            .field("hosts", &self.hosts)
            .finish_non_exhaustive()
    }
}

/// The console of one node.
pub struct Console {
    node: NodeInfo,
    is_read_only: bool,
    /// Registry that replaces the built-in one.
    external_registry: Option<Arc<Client>>,
    scans: Arc<Semaphore>,
    ranges: SavedRanges,
    unsent: Unsent,
}

impl Console {
    pub fn new(node: NodeInfo, is_read_only: bool, external_registry: Option<Arc<Client>>) -> Self {
        let scans = Arc::new(Semaphore::new(SCANS_MAX));
        let unsent = Unsent::new(unsent::BYTES_MAX);
        Self { node, is_read_only, external_registry, scans, ranges: SavedRanges::default(), unsent }
    }
}
