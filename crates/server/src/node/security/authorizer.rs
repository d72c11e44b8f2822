//! Creates the authorizer from the configuration.

use super::access::NodeAuthorizer;
use super::settings::own_principal;
use klamm_config::{BrokerConfig, ConfigError};
use klamm_security::authorizer::Authorizer;
use klamm_security::principal::Principal;

/// Principal of this node. `token_principal` is that of its OAUTHBEARER token, if it has one.
pub(crate) fn principal(
    config: &BrokerConfig,
    token_principal: Option<Principal>,
) -> Result<Principal, ConfigError> {
    if let Some(principal) = token_principal {
        return Ok(principal);
    }

    match own_principal(config) {
        // Without an authorizer it only selects quotas, which is no reason to fail the start.
        Err(_) if !config.security()?.has_authorizer() => Ok(Principal::anonymous()),
        result => result,
    }
}

/// Creates the authorizer; `None` if none is configured.
pub(crate) fn access(config: &BrokerConfig) -> Result<Option<NodeAuthorizer>, ConfigError> {
    let security = config.security()?;
    if !security.has_authorizer() {
        return Ok(None);
    }

    let super_users = config.layers.get("super.users").unwrap_or_default();
    let authorizer = Authorizer::new(super_users, config.allows_everyone()).map_err(ConfigError)?;
    let is_dry_run = config.is_acl_dry_run();
    if is_dry_run {
        tracing::warn!("klamm.acl.dry.run is set: ACLs are not enforced, denials are only logged");
    }
    Ok(Some(NodeAuthorizer::new(authorizer, is_dry_run)))
}
