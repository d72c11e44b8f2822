//! HTTP clients of the utilities.

use std::error::Error;
use std::time::Duration;

use reqwest::{Client, ClientBuilder};

use klamm_client::failure::Failure;
use klamm_security::tls::TlsSettings;

/// Client that trusts the system's CAs, or those of a file.
pub(crate) fn builder(authorities: Option<&str>) -> Result<ClientBuilder, Failure> {
    let key = |name: &str| authorities.filter(|_| name == "ssl.truststore.location").map(str::to_owned);
    let tls = TlsSettings::new(key).and_then(|settings| settings.client());
    Ok(Client::builder().tls_backend_preconfigured(tls.map_err(|error| Failure::Failed(error.to_string()))?))
}

/// Client for the nodes of a cluster, which no proxy reaches.
pub(crate) fn direct(timeout: Duration) -> Result<Client, Failure> {
    builder(None)?.no_proxy().timeout(timeout).build().map_err(|error| Failure::Failed(cause(&error)))
}

/// Innermost reason of an error. Unlike reqwest's own message it has no URL, which may contain a password.
pub(crate) fn cause(mut error: &dyn Error) -> String {
    while let Some(source) = error.source() {
        error = source;
    }
    error.to_string()
}
