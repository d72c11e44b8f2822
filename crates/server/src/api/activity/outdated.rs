//! Reports the clients that send request versions which Kafka 4 removed.

use std::sync::atomic::Ordering;

use crate::api::context::Context;
use crate::api::request::Request;
use crate::node::failure_log::FailureKind;
use klamm_activity::explain::connection::outdated;
use klamm_activity::text;
use klamm_base::clock::MonotonicClock as _;

/// Number of clients that are remembered as logged. For further ones, the rate of lines is limited instead.
const CLIENTS_MAX: usize = 1_000;

/// Notes a translated request. A client gets one log line, and one entry in the console that counts its connections.
#[cold]
pub(in crate::api) fn note(context: &Context, request: &Request) {
    let (broker, connection) = (&context.broker, &context.connection);
    if context.forwarded || connection.observed.is_outdated.swap(true, Ordering::Relaxed) {
        return;
    }
    let (api, version) = (request.api.name, request.sent_version);
    connection.note_explained(broker, &outdated(api, version));
    let (host, client_id) = (connection.host(), text::name(context.client_id()));
    let is_logged = {
        let (mut clients, client) = (broker.activity.outdated.lock(), (host, client_id.clone()));
        if clients.len() < CLIENTS_MAX {
            clients.insert(client)
        } else {
            !clients.contains(&client)
                && broker
                    .logins
                    .failures
                    .count(FailureKind::Outdated, host, broker.clock.monotonic_ms())
                    .is_some()
        }
    };
    if is_logged {
        klamm_base::warn!(
            %host, client_id, api, version,
            "Kafka 4 would refuse this client, which sends a removed request version (KIP-896): upgrade its library"
        );
    }
}
