//! Tells [`Addresses`](klamm_activity::addresses::Addresses) who was sent to this broker's advertised address, and who
//! arrived.

use std::sync::atomic::Ordering;

use kafka_protocol::messages::metadata_response::MetadataResponseTopic;

use crate::api::api_entry::ApiEntry;
use crate::api::connection::Connection;
use crate::api::context::Context;
use crate::node::BrokerHandles;
use klamm_activity::addresses::{Need, Told, Visitor, is_same};
use klamm_activity::text;

/// APIs for partition leaders and coordinators. Clients send them to advertised addresses, not to a bootstrap server.
const ARRIVALS: [i16; 20] = [0, 1, 2, 8, 9, 11, 12, 14, 15, 21, 24, 42, 61, 68, 69, 76, 77, 78, 88, 89];

impl Connection {
    fn visitor(&self, client_id: &str) -> Visitor {
        Visitor::new(&self.listener.name, self.peer.ip(), client_id, self.principal().as_str())
    }

    pub(super) fn note_arrival(&self, broker: &BrokerHandles, api: &ApiEntry, client_id: &str) {
        if !ARRIVALS.contains(&api.key) {
            return;
        }
        self.observed.has_arrived.store(true, Ordering::Relaxed);
        if !self.is_of_cluster(broker, client_id) && !is_same(&self.advertised(), self.local) {
            broker.activity.addresses.lock().arrived(&self.visitor(client_id));
        }
    }

    pub(crate) fn note_end(&self, broker: &BrokerHandles) {
        if let Some(visitor) = self.observed.expected.get() {
            broker.activity.addresses.lock().closed(visitor, broker.clock.now_ms());
        }
    }
}

/// Notes a Metadata response. `named` has the topics in it that the client asked for.
pub(in crate::api) fn told_leaders(context: &Context, named: &[MetadataResponseTopic]) {
    told(context, |told| {
        let own = |leader: i32| leader == context.broker.node_id;
        let leads = |topic: &&MetadataResponseTopic| topic.partitions.iter().any(|one| own(one.leader_id.0));
        let Some(topic) = named.iter().find(leads) else { return };
        let leads_all = named.iter().flat_map(|topic| &topic.partitions).all(|one| own(one.leader_id.0));
        told.need = if leads_all { Need::Certain } else { Need::Possible };
        told.topic = topic.name.as_ref().map(|name| name.to_string());
    });
}

/// Notes a response that names this broker as the coordinator of a group.
pub(in crate::api) fn told_coordinator(context: &Context, group: &str) {
    told(context, |told| (told.need, told.group) = (Need::Certain, Some(text::name(group))));
}

fn told(context: &Context, add_need: impl FnOnce(&mut Told)) {
    let Context { broker, connection, api, .. } = context;
    if connection.observed.has_arrived.load(Ordering::Relaxed) {
        return;
    }
    let (address, reached) = (connection.advertised(), connection.local);
    if is_same(&address, reached) || context.is_of_cluster() {
        return;
    }
    let is_remote = connection.listener.container_network.is_remote(reached, connection.peer);
    let mut told = Told { api, address, reached, is_remote, need: Need::Unknown, topic: None, group: None };
    add_need(&mut told);
    let expected = connection.observed.expected.get();
    let visitor = expected.cloned().unwrap_or_else(|| Box::new(connection.visitor(context.client_id())));
    if broker.activity.addresses.lock().told(&visitor, told, expected.is_some(), broker.clock.now_ms()) {
        let _ = connection.observed.expected.set(visitor);
    }
}
