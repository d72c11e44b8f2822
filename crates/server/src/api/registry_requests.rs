//! Recognizes the requests of a node's schema registry, which client quotas must not delay.

use kafka_protocol::messages::{
    DescribeConfigsRequest, FetchRequest, ListOffsetsRequest, MetadataRequest, ProduceRequest, TopicName,
};
use uuid::Uuid;

use super::connection::Connection;
use super::request::{Request, decode};
use crate::node::BrokerHandles;
use klamm_protocol::guard;
use klamm_protocol::messages::Request as _;
use klamm_registry::TOPIC;
use klamm_registry_server::CLIENT_ID;
use klamm_security::acl::{CLUSTER, Operation, ResourceType};
use klamm_security::authorizer::Requester;

/// Anybody can send the client id. So the sender also needs the permission of a replica, and since everybody has that
/// on a cluster without ACLs, the request must be about nothing but `_schemas`.
pub(super) fn is_of_registry(broker: &BrokerHandles, connection: &Connection, request: &Request) -> bool {
    let is_node = || {
        let requester = Requester { principal: connection.principal(), host: connection.host() };
        broker.access.as_ref().is_none_or(|access| {
            access
                .decide(broker, requester, Operation::ClusterAction, (ResourceType::Cluster, CLUSTER))
                .allows()
        })
    };
    request.header.client_id.as_deref() == Some(CLIENT_ID)
        && is_node()
        && is_about_schemas(broker, request) == Some(true)
}

fn body<R: klamm_protocol::messages::Request>(request: &Request) -> Option<R> {
    guard::check(R::KEY, request.header.api_version, &request.body).ok()?;
    decode(&request.header, request.body()).ok()
}

fn is_about_schemas(broker: &BrokerHandles, request: &Request) -> Option<bool> {
    let own_id = broker.metadata.image().topics.get(TOPIC).map(|topic| topic.id);
    let is_own =
        |name: &TopicName, id: Uuid| if id.is_nil() { name.as_str() == TOPIC } else { Some(id) == own_id };
    let is = |key| request.header.api_key == key;
    Some(if is(ProduceRequest::KEY) {
        body::<ProduceRequest>(request)?.topic_data.iter().all(|topic| is_own(&topic.name, topic.topic_id))
    } else if is(FetchRequest::KEY) {
        let fetch = body::<FetchRequest>(request)?;
        // A session has topics that the request does not name.
        fetch.session_epoch == -1 && fetch.topics.iter().all(|topic| is_own(&topic.topic, topic.topic_id))
    } else if is(ListOffsetsRequest::KEY) {
        body::<ListOffsetsRequest>(request)?.topics.iter().all(|topic| topic.name.as_str() == TOPIC)
    } else if is(MetadataRequest::KEY) {
        let topics = body::<MetadataRequest>(request)?.topics?;
        topics.iter().all(|topic| topic.name.as_ref().is_some_and(|name| is_own(name, topic.topic_id)))
    } else if is(DescribeConfigsRequest::KEY) {
        let resources = body::<DescribeConfigsRequest>(request)?.resources;
        resources.iter().all(|resource| resource.resource_name.as_str() == TOPIC)
    } else {
        false
    })
}
