//! Identity and rates of a connection, and its failures without a response.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;

use crate::api::connection::ClientConnection;
use crate::api::request::EncodedRequest;
use crate::faults::{OWN_CLIENT_ID, is_of_node};
use crate::node::BrokerHandles;
use crate::node::activity::{GroupMembership, OpenClient};
use klamm_activity::addresses::Visitor;
use klamm_activity::explain::Explanation;
use klamm_activity::explain::connection::{self, ConnectionStage};
use klamm_activity::first_fetches::ConnectionFetches;
use klamm_activity::refusals::RefusalSubject;
use klamm_activity::requests::LoggedRequest;
use klamm_activity::traffic::Traffic;
use klamm_activity::{CONSOLE_CLIENT_ID, Client, Throttle, text};
use klamm_base::clock::MonotonicMs;
use klamm_security::acl::{CLUSTER, Operation, ResourceType};
use klamm_security::authorizer::Requester;

/// Client ids of the parts of a node that are Kafka clients.
const OWN_IDS: [&str; 4] = [CONSOLE_CLIENT_ID, OWN_CLIENT_ID, klamm_registry_server::CLIENT_ID, "join"];

/// True for the client ids of a node and of its parts.
fn is_own_id(client_id: &str) -> bool {
    is_of_node(client_id) || OWN_IDS.contains(&client_id) || client_id.parse::<i32>().is_ok()
}

/// What a connection keeps of its first request.
#[derive(Debug)]
struct FirstRequest {
    /// Truncated client id.
    client_id: String,
    received_ms: MonotonicMs,
}

/// The details of a connection that the console shows.
#[derive(Debug, Default)]
pub(in crate::api) struct ConnectionActivity {
    first_request: OnceLock<FirstRequest>,
    traffic: Traffic,
    first_fetches: Mutex<Option<ConnectionFetches>>,
    membership: Mutex<Option<GroupMembership>>,
    pub(in crate::api) throttle: Mutex<Option<Throttle>>,
    /// Set once the client is expected at the advertised address.
    pub(super) expected: OnceLock<Box<Visitor>>,
    pub(super) has_arrived: AtomicBool,
    /// Set by the first request in a version that Kafka 4 removed.
    pub(super) is_outdated: AtomicBool,
    /// Set once the request log has the reason for closing the connection.
    is_failure_logged: AtomicBool,
}

impl ClientConnection {
    /// Keeps the client id of the first request, and returns it.
    pub(crate) fn note_client_id(&self, broker: &BrokerHandles, request: &EncodedRequest) -> &str {
        let client_id = request.header.client_id.as_deref().unwrap_or_default();
        let first = self.observed.first_request.get_or_init(|| FirstRequest {
            client_id: text::name(client_id),
            received_ms: broker.clock.monotonic_ms(),
        });
        &first.client_id
    }

    /// True if the client id is that of a node of a quorum.
    pub(crate) fn claims_quorum(&self) -> bool {
        self.observed.first_request.get().is_some_and(|first| first.client_id.starts_with("raft-client"))
    }

    /// Notes a request after the login, before it is started.
    pub(crate) fn note_request(&self, broker: &BrokerHandles, request: &EncodedRequest) {
        let client_id = self.note_client_id(broker, request);
        if !self.observed.has_arrived.load(Ordering::Relaxed) {
            self.note_arrival(broker, request.api, client_id);
        }
    }

    /// Notes an authorized request that only a member of this group sends.
    pub(in crate::api) fn note_membership(&self, group_id: &Arc<str>, member_id: &Arc<str>) {
        let membership = GroupMembership {
            group_id: Arc::clone(group_id),
            member_id: Arc::clone(member_id),
            has_left: false,
        };
        *self.observed.membership.lock() = Some(membership);
    }

    /// Notes an authorized request to leave this group.
    pub(in crate::api) fn note_leave(&self, group_id: &str) {
        if let Some(membership) = &mut *self.observed.membership.lock()
            && *membership.group_id == *group_id
        {
            membership.has_left = true;
        }
    }

    /// Counts a request whose response was sent at the time of the last activity.
    pub(crate) fn count_request(&self, bytes_in: usize, bytes_out: usize) {
        self.observed.traffic.add(self.active_ms().get(), bytes_in, bytes_out);
    }

    /// True for requests of nodes, and of their console, registry and lab. Anybody can send such a client id, so it counts
    /// only from klamm's own client with the permission of a node.
    pub(crate) fn is_of_cluster(&self, broker: &BrokerHandles, client_id: &str) -> bool {
        if self.is_internal() || self.is_in_process() {
            return true;
        }
        // Only a node or a super user can impersonate.
        if self.is_impersonating() && OWN_IDS.contains(&client_id) {
            return true;
        }

        let has_own_id = match self.software.get() {
            Some((name, _)) => name == "klamm" && is_own_id(client_id),
            // Replica fetchers send no software name.
            None => is_of_node(client_id),
        };
        has_own_id && self.has_node_permission(broker)
    }

    /// Like [`Self::is_of_cluster`] for a successful step of a login. At that point, a node has no permissions yet, and
    /// may not have named its software.
    pub(super) fn is_login_of_cluster(&self, broker: &BrokerHandles, client_id: &str) -> bool {
        self.software.get().is_none_or(|(name, _)| name == "klamm")
            && is_own_id(client_id)
            && (self.awaits_login() || self.has_node_permission(broker))
    }

    fn has_node_permission(&self, broker: &BrokerHandles) -> bool {
        let Some(access) = &broker.access else { return true };
        let requester = Requester { principal: self.principal(), host: self.host() };
        let rule =
            access.decide(broker, requester, Operation::ClusterAction, (ResourceType::Cluster, CLUSTER));
        access.is_dry_run() || rule.allows()
    }

    /// True if the listener requires a SASL login, and that is not complete.
    fn awaits_login(&self) -> bool {
        !self.is_authenticated() && !self.listener.security.mechanisms.is_empty()
    }

    /// A record of the request log with the time, and with what the connection knows of its client.
    pub(super) fn logged_request(&self, broker: &BrokerHandles) -> LoggedRequest {
        LoggedRequest {
            at_ms: broker.clock.now_ms(),
            principal: if self.awaits_login() {
                String::new()
            } else {
                text::name(self.principal().as_str())
            },
            host: self.host().to_string(),
            port: self.peer.port(),
            ..LoggedRequest::default()
        }
    }

    pub(super) fn set_failure_logged(&self) {
        self.observed.is_failure_logged.store(true, Ordering::Relaxed);
    }

    /// Notes that the connection is closed for this reason.
    pub(crate) fn note_failure(&self, broker: &BrokerHandles, stage: ConnectionStage, reason: &str) {
        self.note_closed(broker, &self.explain_failure(stage, reason));
    }

    pub(in crate::api) fn explain_failure(&self, stage: ConnectionStage, reason: &str) -> Explanation {
        let security = &self.listener.security;
        let mechanisms: Vec<_> = security.mechanisms.iter().map(|mechanism| mechanism.name()).collect();
        let listener = connection::ConnectionListener {
            name: &self.listener.name,
            protocol: security.protocol.name(),
            mechanisms: &mechanisms.join(", "),
        };
        connection::closed(listener, stage, reason)
    }

    /// Notes why the connection is closed, for the console and the request log.
    pub(crate) fn note_closed(&self, broker: &BrokerHandles, explanation: &Explanation) {
        if !self.is_in_process() && !self.observed.is_failure_logged.load(Ordering::Relaxed) {
            self.log_failure(broker, explanation);
        }
        self.note_explained(broker, explanation);
    }

    fn log_failure(&self, broker: &BrokerHandles, explanation: &Explanation) {
        let mut request = self.logged_request(broker);
        if let Some(first) = self.observed.first_request.get() {
            request.client_id.clone_from(&first.client_id);
        }
        if !self.is_authenticated() {
            request.principal.clear();
        }
        broker.log_failed_connection(request, explanation);
    }

    /// Keeps an explanation about the whole connection for the console.
    pub(super) fn note_explained(&self, broker: &BrokerHandles, explanation: &Explanation) {
        if self.is_in_process() {
            return;
        }
        let refused = RefusalSubject {
            client_id: self.observed.first_request.get().map_or("", |first| &first.client_id),
            host: &self.host().to_string(),
            principal: if self.is_authenticated() { self.principal().as_str() } else { "" },
            ..RefusalSubject::default()
        };
        broker.note_refusal(&refused, explanation);
    }
}

impl OpenClient for ClientConnection {
    fn first_fetches(&self) -> &Mutex<Option<ConnectionFetches>> {
        &self.observed.first_fetches
    }

    fn membership(&self) -> Option<GroupMembership> {
        self.observed.membership.lock().clone()
    }

    fn describe(&self, broker: &BrokerHandles) -> Option<Client> {
        let first = self.observed.first_request.get()?;
        if self.is_of_cluster(broker, &first.client_id) {
            return None;
        }

        let now_ms = broker.clock.now_ms();
        let monotonic_ms = broker.clock.monotonic_ms();
        let (software, software_version) = self
            .software
            .get()
            .map(|(name, version)| (text::name(name), text::name(version)))
            .unwrap_or_default();
        let [requests_per_second, bytes_in_per_second, bytes_out_per_second] =
            self.observed.traffic.rates(first.received_ms.get(), monotonic_ms.get());

        Some(Client {
            client_id: first.client_id.clone(),
            host: self.host().to_string(),
            principal: text::name(self.principal().as_str()),
            listener: self.listener.name.clone(),
            software,
            software_version,
            connections: 1,
            connected_ms: now_ms - (monotonic_ms - first.received_ms),
            last_request_ms: now_ms - (monotonic_ms - self.active_ms()),
            requests_per_second,
            bytes_in_per_second,
            bytes_out_per_second,
            throttle: self.observed.throttle.lock().clone(),
        })
    }
}
