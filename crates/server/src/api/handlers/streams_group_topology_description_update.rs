//! StreamsGroupTopologyDescriptionUpdate (93): a member describes the topology of its streams group (KIP-1331).
//!
//! Members are asked for it only if `group.streams.topology.description.plugin.class` names a store.

use bytes::BytesMut;
use kafka_protocol::messages::streams_group_topology_description_update_request::TopologyDescription;
use kafka_protocol::protocol::Encodable as _;

use super::streams_group_heartbeat::check_enabled;
use crate::api::context::{Disconnect, RequestContext};
use klamm_base::error::{ApiError, ErrorCode, wire_code};
use klamm_coordinator::group::streams::topology_description::DescribeTopology;
use klamm_protocol::messages::{
    StreamsGroupTopologyDescriptionUpdateRequest, StreamsGroupTopologyDescriptionUpdateResponse,
};
use klamm_security::acl::Operation;

/// Maximum size of an encoded description. It is kept in memory; that of a large application has some 100 KB.
const DESCRIPTION_BYTES_MAX: usize = 4 << 20;
/// Encoding in which descriptions are kept.
const STORED_VERSION: i16 = 0;

const SOURCE: i8 = 1;
const PROCESSOR: i8 = 2;
const SINK: i8 = 3;

pub(in crate::api) async fn handle(
    context: &RequestContext,
    request: StreamsGroupTopologyDescriptionUpdateRequest,
    _version: i16,
) -> Result<StreamsGroupTopologyDescriptionUpdateResponse, Disconnect> {
    let updated = update(context, request).await;
    Ok(StreamsGroupTopologyDescriptionUpdateResponse::default()
        .with_error_code(wire_code(&updated))
        .with_error_message(updated.err().and_then(|error| error.message).map(Into::into)))
}

async fn update(
    context: &RequestContext,
    request: StreamsGroupTopologyDescriptionUpdateRequest,
) -> Result<(), ApiError> {
    check_enabled(context)?;
    context.check_group(Operation::Read, &request.group_id)?;

    let refuse = |code, text: &str| Err(ApiError::with(code, text));
    if !context.broker.metadata.broker_config().keeps_topologies() {
        let text = "The broker has no streams group topology description plugin configured.";
        return refuse(ErrorCode::UnsupportedVersion, text);
    }
    for (value, name) in [(&request.member_id, "MemberId"), (&request.group_id.0, "GroupId")] {
        if value.trim().is_empty() {
            return refuse(ErrorCode::InvalidRequest, &format!("{name} can't be empty."));
        }
    }
    check(&request.topology_description)?;

    let mut description = BytesMut::new();
    let encoded = request.topology_description.encode(&mut description, STORED_VERSION);
    if encoded.is_err() || description.len() > DESCRIPTION_BYTES_MAX {
        let text = format!("The description of the topology is larger than {DESCRIPTION_BYTES_MAX} bytes.");
        return refuse(ErrorCode::StreamsTopologyDescriptionUpdateFailed, &text);
    }

    let groups = &context.broker.groups;
    let group_id = request.group_id.clone();
    let described = DescribeTopology {
        group_id: request.group_id.to_string(),
        member_id: request.member_id.to_string(),
        topology_epoch: request.topology_epoch,
        description: description.freeze(),
    };
    groups.ask(&group_id, move |core, now_ms| core.describe_topology(now_ms, described)).await
}

/// Checks the types of all nodes.
fn check(description: &TopologyDescription) -> Result<(), ApiError> {
    let refuse = |text: String| Err(ApiError::with(ErrorCode::InvalidRequest, text));
    let stores = description.global_stores.iter().flat_map(|store| [&store.source, &store.processor]);
    let mut nodes = description.subtopologies.iter().flat_map(|subtopology| &subtopology.nodes).chain(stores);
    if let Some(node) = nodes.find(|node| !(SOURCE..=SINK).contains(&node.node_type)) {
        return refuse(format!("Unknown topology node type: {}", node.node_type));
    }

    for store in &description.global_stores {
        if store.source.node_type != SOURCE || store.processor.node_type != PROCESSOR {
            return refuse("Global store must be composed of a source and a processor node.".to_owned());
        }
    }
    Ok(())
}
