//! Prometheus exporter: collects the state of a node as metrics. `admin` serves them over HTTP.

mod coordinators;
mod elections;
mod groups;
mod process;
pub mod sampler;
pub mod scrape;
mod topics;

use std::sync::Arc;

use crate::node::BrokerHandles;
use crate::node::readiness::Progress;
use elections::Elections;
use process::Idleness;

/// Sources of the metrics, and what one scrape keeps for the next.
pub struct Exporter {
    broker: Arc<BrokerHandles>,
    progress: Arc<Progress>,
    elections: Arc<Elections>,
    idleness: Idleness,
}

impl Exporter {
    /// Starts counting elections and idle time. Must be called on the broker's runtime.
    pub fn new(broker: &Arc<BrokerHandles>, progress: &Arc<Progress>) -> Arc<Self> {
        Arc::new(Self {
            broker: Arc::clone(broker),
            progress: Arc::clone(progress),
            elections: Elections::watch(&broker.metadata),
            idleness: Idleness::now(),
        })
    }
}

fn count(number: usize) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}
