//! Reports the clients that send request versions which Kafka 4 removed.

use std::net::IpAddr;
use std::sync::atomic::Ordering;

use crate::api::context::RequestContext;
use crate::api::request::EncodedRequest;
use crate::node::BrokerHandles;
use crate::node::failure_log::ClientFailureKind;
use klamm_activity::explain::connection::outdated;
use klamm_activity::text;

/// Number of clients that are remembered as logged. For further ones, the rate of lines is limited instead.
const CLIENTS_MAX: usize = 1_000;

/// Notes a translated request. A client gets one log line, and one entry in the console that counts its connections.
#[cold]
pub(in crate::api) fn note(context: &RequestContext, request: &EncodedRequest) {
    let RequestContext { broker, connection, .. } = context;
    if context.forwarded || connection.observed.is_outdated.swap(true, Ordering::Relaxed) {
        return;
    }

    let api = request.api.name;
    let version = request.sent_version;
    connection.note_explained(broker, &outdated(api, version));

    let host = connection.host();
    let client_id = text::name(context.client_id());
    if claim_log_line(broker, host, &client_id) {
        tracing::warn!(
            %host, client_id, api, version,
            "Kafka 4 would refuse this client, which sends a removed request version (KIP-896): upgrade its library"
        );
    }
}

/// Remembers the client, and returns true if it is due a log line.
fn claim_log_line(broker: &BrokerHandles, host: IpAddr, client_id: &str) -> bool {
    let client = (host, client_id.to_owned());
    let mut clients = broker.activity.outdated.lock();
    if clients.len() < CLIENTS_MAX {
        return clients.insert(client);
    }
    if clients.contains(&client) {
        return false;
    }
    broker.logins.failures.count(ClientFailureKind::Outdated, host, broker.clock.monotonic_ms()).is_some()
}
