//! Selection of the API versions for requests to another node.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use bytes::Bytes;

use klamm_base::error::ErrorCode;
use klamm_protocol::header::API_VERSIONS;
use klamm_protocol::messages::{ApiVersionsRequest, ApiVersionsResponse, Body};

/// Version ranges of another node by API key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Versions(BTreeMap<i16, (i16, i16)>);

impl Versions {
    /// Returns the highest version of an API that both nodes support.
    pub(crate) fn highest(&self, api_key: i16, ours: &RangeInclusive<i16>) -> Option<i16> {
        let (min, max) = self.0.get(&api_key)?;
        let highest = (*max).min(*ours.end());
        (highest >= (*min).max(*ours.start())).then_some(highest)
    }
}

/// Request for the API versions, the first one on a connection.
pub fn versions_request() -> ApiVersionsRequest {
    ApiVersionsRequest::default()
        .with_client_software_name("klamm".into())
        .with_client_software_version(env!("CARGO_PKG_VERSION").to_owned().into())
}

/// Response to [`versions_request`].
pub(crate) enum Reply {
    Versions(Versions),
    /// The node supports only older versions of the request, up to this one (KIP-511).
    Older(i16),
}

/// Reads the response to [`versions_request`] of this version.
pub fn read(mut body: Bytes, version: i16) -> Result<Reply, String> {
    let unsupported = ErrorCode::UnsupportedVersion.code();
    let refused = body.first_chunk().is_some_and(|code| i16::from_be_bytes(*code) == unsupported);
    // Errors are encoded in version 0, which every client can read.
    let form = if refused { 0 } else { version };
    let response = ApiVersionsResponse::decode(&mut body, form).map_err(|error| error.to_string())?;
    let served = response.api_keys.iter().map(|api| (api.api_key, (api.min_version, api.max_version)));
    let served = Versions(served.collect());
    if refused {
        let ours = *ApiVersionsRequest::VERSIONS.start()..=version - 1;
        let older = served.highest(API_VERSIONS, &ours).unwrap_or(0);
        return if version > 0 {
            Ok(Reply::Older(older))
        } else {
            Err("no common version of ApiVersions".to_owned())
        };
    }
    match response.error_code {
        0 => Ok(Reply::Versions(served)),
        code => Err(format!("ApiVersions failed with error {code}")),
    }
}
