//! ApiVersions (18): lists the supported APIs with their versions, and the features of the cluster (KIP-35,
//! KIP-511, KIP-584).
//!
//! - A request in an unknown version gets a response in version 0 with UNSUPPORTED_VERSION and the versions of this
//!   API, so that the client can retry.
//! - Since version 5 a client says which node it means, and gets REBOOTSTRAP_REQUIRED from another one (KIP-1242).
//! - A tagged field of klamm's own requests an [`impersonation`], and another one the time of this node's [clock](clocks).
//! - With `--kafka-version`, clients see only what that [release](crate::api::release) has.
//! - The response header has version 0 in all versions.
//! - Version 3 omits supported features with a minimum level of 0, which its clients would reject (KAFKA-17011).

use kafka_protocol::messages::api_versions_response::{ApiVersion, FinalizedFeatureKey, SupportedFeatureKey};
use kafka_protocol::protocol::StrBytes;

use crate::api::api_entry::ApiEntry;
use crate::api::context::{Disconnect, RequestContext};
use crate::api::release::offered;
use crate::api::response::{EncodedResponse, ResponseFuture};
use crate::api::{advertised, impersonation};
use crate::node::cluster::clocks;
use klamm_base::error::ErrorCode;
use klamm_client::impersonation::TAG;
use klamm_config::kafka_version::Release;
use klamm_config::listener::ListenerKind;
use klamm_protocol::header::RequestHeader;
use klamm_protocol::messages::{ApiVersionsRequest, ApiVersionsResponse};
use klamm_protocol::tags::CLOCK;
use klamm_records::features::KRAFT_VERSION;

pub(in crate::api) const KEY: i16 = 18;

/// First version with features.
const FEATURES_FROM: i16 = 3;
/// First version in which the client names the node that it means.
const NODE_FROM: i16 = 5;
/// First version with supported features whose minimum level is 0.
const FEATURES_FROM_ZERO_FROM: i16 = 4;

/// Returns the supported APIs, and stores the client's software name and version.
pub(in crate::api) async fn handle(
    context: &RequestContext,
    request: ApiVersionsRequest,
    version: i16,
) -> Result<ApiVersionsResponse, Disconnect> {
    if version >= 3 {
        let name = &request.client_software_name;
        let software_version = &request.client_software_version;
        if !is_software_name(name) || !is_software_name(software_version) {
            return Ok(ApiVersionsResponse::default().with_error_code(ErrorCode::InvalidRequest.code()));
        }
        // Only the first request counts: a client sends its software at the start of a connection.
        let software = (name.to_string(), software_version.to_string());
        if context.connection.software.set(software.clone()).is_ok() {
            context.broker.metrics.count_software(&software, 1);
        }
    }

    if version >= NODE_FROM && is_misrouted(context, &request) {
        return Ok(ApiVersionsResponse::default().with_error_code(ErrorCode::RebootstrapRequired.code()));
    }

    let listener = context.connection.listener.kind;
    let served = advertised().iter().filter(|api| listener.serves(api.listeners));
    let release = context.release_for(&request.client_software_name);
    let apis = served.filter_map(|api| api_version(api, release));
    let mut response = ApiVersionsResponse::default().with_api_keys(apis.collect());

    if request.unknown_tagged_fields.contains_key(&CLOCK.into()) {
        response.unknown_tagged_fields.insert(CLOCK.into(), clocks::answer(&context.broker));
    }
    match impersonation::begin(context, &request) {
        Ok(echo) => response.unknown_tagged_fields.extend(echo.map(|field| (TAG.into(), field))),
        Err(code) => return Ok(ApiVersionsResponse::default().with_error_code(code.code())),
    }
    Ok(if version >= FEATURES_FROM { with_features(context, release, response, version) } else { response })
}

/// True if the client means another broker. A controller does not check it.
fn is_misrouted(context: &RequestContext, request: &ApiVersionsRequest) -> bool {
    let Some(cluster_id) = &request.cluster_id else { return false };
    let broker = &context.broker;
    context.connection.listener.kind != ListenerKind::Controller
        && (**cluster_id != *broker.cluster_id || request.node_id != broker.node_id)
}

/// Adds the supported features of this broker and the finalized ones of the cluster.
fn with_features(
    context: &RequestContext,
    release: Option<&Release>,
    response: ApiVersionsResponse,
    version: i16,
) -> ApiVersionsResponse {
    let image = context.broker.metadata.image();
    let supported = context.broker.metadata.supported_features().iter().filter_map(|feature| {
        let (min, max) = match release {
            Some(release) => release.features.get(&*feature.name)?.clone().into_inner(),
            None => (feature.min, feature.max),
        };
        if min <= 0 && version < FEATURES_FROM_ZERO_FROM {
            return None;
        }
        let name = StrBytes::from_string(feature.name.to_string());
        Some(SupportedFeatureKey::default().with_name(name).with_min_version(min).with_max_version(max))
    });

    // The quorum has the level of kraft.version, not the feature records.
    let kraft_version = context.broker.metadata.quorum().kraft_version();
    let levels = image
        .features()
        .chain([(KRAFT_VERSION, kraft_version)])
        .map(|(name, level)| (name, release.map_or(level, |release| release.limit(name, level))));
    let finalized = levels.filter(|(_, level)| *level > 0).map(|(name, level)| {
        FinalizedFeatureKey::default()
            .with_name(StrBytes::from_string(name.to_string()))
            .with_min_version_level(level)
            .with_max_version_level(level)
    });

    response
        .with_supported_features(supported.collect())
        .with_finalized_features(finalized.collect())
        .with_finalized_features_epoch(image.offset)
}

/// Responds to a request in an unknown version.
pub(in crate::api) fn refuse(
    header: &RequestHeader,
    release: Option<&Release>,
) -> Result<ResponseFuture, Disconnect> {
    let this_api = advertised().iter().filter(|api| api.key == KEY);
    let response = ApiVersionsResponse::default()
        .with_error_code(ErrorCode::UnsupportedVersion.code())
        .with_api_keys(this_api.filter_map(|api| api_version(api, release)).collect());
    let header = RequestHeader { api_version: 0, ..header.clone() };
    let encoded = EncodedResponse::response(&header, &response)?;
    Ok(Box::pin(std::future::ready(Ok(Some(encoded)))))
}

fn api_version(api: &ApiEntry, release: Option<&Release>) -> Option<ApiVersion> {
    let (min, max) = offered(api, release)?.into_inner();
    Some(ApiVersion::default().with_api_key(api.key).with_min_version(min).with_max_version(max))
}

/// Checks a software name: letters, digits, dots and dashes, with a letter or digit at both ends (KIP-511).
fn is_software_name(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text.ends_with(|c: char| c.is_ascii_alphanumeric())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '-' || c == '.')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checks_software_names_as_in_kip_511() {
        for name in ["apache-kafka-java", "a", "4.3.1", "librdkafka"] {
            assert!(is_software_name(name), "{name}");
        }
        for name in ["", "-a", "a-", "a b", ".a", "ä", "a_b"] {
            assert!(!is_software_name(name), "{name}");
        }
    }
}
