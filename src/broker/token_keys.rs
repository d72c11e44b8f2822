//! Keeps the JSON Web Key Set of an identity provider up to date.

use std::sync::Arc;
use std::time::Duration;

use tokio_util::task::TaskTracker;

use crate::api::{BrokerHandles, ListenerSecurity};
use crate::config::security::SecurityConfig;
use crate::security::jwt::KeySet;
use crate::security::sasl::Mechanism;

/// Reads the keys of an identity provider from its URL.
async fn fetch_keys(url: &str) -> Result<KeySet, String> {
    let text = match url.strip_prefix("file:") {
        Some(path) => {
            let path = path.strip_prefix("//").unwrap_or(path).to_owned();
            tokio::fs::read_to_string(path).await.map_err(|error| error.to_string())?
        }
        None => crate::net::http::get(url, None).await?,
    };
    KeySet::parse(&text)
}

/// Keeps the keys of the identity provider of a listener up to date.
pub(super) fn run_keys(
    config: &SecurityConfig,
    security: &ListenerSecurity,
    handles: &BrokerHandles,
    tasks: &TaskTracker,
) {
    let Some(url) = config.sasl_oauthbearer_jwks_endpoint_url.clone() else { return };
    if !security.mechanisms.contains(&Mechanism::OAuthBearer) {
        return;
    }
    let interval =
        Duration::from_millis(u64::try_from(config.sasl_oauthbearer_jwks_endpoint_refresh_ms).unwrap_or(1));
    let (keys, stopping) = (Arc::clone(&security.bearer.keys), handles.stopping.clone());
    let mut unknown = security.bearer.unknown_key.subscribe();
    tasks.spawn(async move {
        loop {
            let pause = match stopping.run_until_cancelled(fetch_keys(&url)).await {
                None => return,
                Some(Ok(fetched)) => {
                    keys.store(Arc::new(fetched));
                    interval
                }
                Some(Err(error)) => {
                    tracing::warn!(%url, %error, "cannot read keys of identity provider");
                    Duration::from_secs(10).min(interval)
                }
            };
            // A token with an unknown key may be signed with a new one. Two requests are at least a second apart.
            let wait = async {
                tokio::time::sleep(Duration::from_secs(1)).await;
                tokio::select! {
                    () = tokio::time::sleep(pause) => {}
                    _ = unknown.changed() => {}
                }
            };
            if stopping.run_until_cancelled(wait).await.is_none() {
                return;
            }
        }
    });
}
