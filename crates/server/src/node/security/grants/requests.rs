//! Requests to the active controller, wherever it is. Each may be repeated.

use kafka_protocol::messages::IncrementalAlterConfigsRequest;
use kafka_protocol::messages::incremental_alter_configs_request::AlterConfigsResource;

use crate::node::BrokerHandles;
use crate::node::cluster::own_requests::no_response;
use klamm_base::error::{ApiError, ErrorCode};
use klamm_client::ControllerErrorCode;
use klamm_metadata::ConfigResource;
use klamm_metadata::granted::{self, DeclarationReceipt, GrantDeclaration};
use klamm_protocol::tags::DECLARATION;

/// Returns `None` if the controller does not know declarations, or does not take one from this node's principal.
pub(super) async fn declare(
    handles: &BrokerHandles,
    declaration: &GrantDeclaration,
    timeout_ms: i64,
) -> Result<Option<DeclarationReceipt>, ApiError> {
    if handles.metadata.is_active() {
        let declaration = declaration.clone();
        let decided = handles.metadata.decide(move |context| granted::declare(context, &declaration)).await;
        match decided {
            // The request below finds the next controller.
            Err(error) if error.code == ErrorCode::NotController => {}
            decided => return decided?.map(Some),
        }
    }

    // Other controllers ignore the field. For the resource without keys, they tell whether they are active.
    let field = serde_json::to_vec(declaration).map_err(malformed)?;
    let resource = AlterConfigsResource::default().with_resource_type(ConfigResource::cluster().kind.id());
    let request = IncrementalAlterConfigsRequest::default()
        .with_resources(vec![resource])
        .with_unknown_tagged_field(DECLARATION.into(), field.into());
    let response = handles.controller.call(request, 1..=1, timeout_ms).await.map_err(no_response)?;

    match ErrorCode::try_from_code(response.error_code()) {
        None => {
            let field = response.unknown_tagged_fields.get(&DECLARATION.into());
            field.map(|field| serde_json::from_slice(field).map_err(malformed)).transpose()
        }
        Some(ErrorCode::ClusterAuthorizationFailed) => Ok(None),
        Some(code) => {
            let message = response.responses.iter().find_map(|result| result.error_message.as_deref());
            Err(ApiError { code, message: message.map(str::to_owned) })
        }
    }
}

pub(crate) fn malformed(error: serde_json::Error) -> ApiError {
    ApiError::with(ErrorCode::InvalidRequest, format!("malformed declaration of users and ACLs: {error}"))
}
