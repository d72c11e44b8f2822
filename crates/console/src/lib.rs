//! Web console: pages about a cluster, each also as JSON.
//!
//! The console is a Kafka client. A node authenticates the HTTP request and passes a [`ConsoleSession`], whose client
//! acts as that user, so the brokers authorize everything that a page shows or does. `query` and `records` ask the
//! cluster, `pages` turn the results into HTML with the parts of `ui`, and `router` maps requests to pages. Changes
//! pass through `confirmation`.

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
mod router;
mod routes;
mod session;
mod ui;
mod unsent;
mod visit;

use std::sync::Arc;

use tokio::sync::Semaphore;

use klamm_registry_client::RegistryClient;
use records::saved::SavedRanges;
use unsent::ResponseBudget;

pub use browser::{has_json_body, protect};
pub use klamm_activity::problems::ClassifiedProblem;
pub use lockout::Authorization;
pub use query::topics::TopicOverview;
pub use root::Root;
pub use router::has_path;
pub use routes::{asset, landing, refusal, wants_json};
pub use session::{ClientListenerInfo, ConsoleSession, LabApi, NodeInfo, OffsetsTopic, TopicListDetail};

/// Searches, downloads and SQL queries that run at once. Each has a thread.
const SCANS_MAX: usize = 4;

/// Value of `--console`, other than `off`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConsoleMode {
    On,
    ReadOnly,
}

/// Settings of a console that is not off.
#[derive(Clone, Default)]
pub struct ConsoleSettings {
    /// `None` if it was not chosen.
    pub mode: Option<ConsoleMode>,
    /// Further host names of the machine.
    pub hosts: Vec<String>,
    pub registry: Option<klamm_registry_client::RegistryClientSettings>,
}

impl std::fmt::Debug for ConsoleSettings {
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
    external_registry: Option<Arc<RegistryClient>>,
    scans: Arc<Semaphore>,
    ranges: SavedRanges,
    unsent: ResponseBudget,
}

impl Console {
    pub fn new(node: NodeInfo, is_read_only: bool, external_registry: Option<Arc<RegistryClient>>) -> Self {
        let scans = Arc::new(Semaphore::new(SCANS_MAX));
        let unsent = ResponseBudget::new(unsent::BYTES_MAX);
        Self { node, is_read_only, external_registry, scans, ranges: SavedRanges::default(), unsent }
    }
}
