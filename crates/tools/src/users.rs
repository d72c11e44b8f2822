//! Warnings about mistyped user names. Quotas, ACLs and credentials accept any name.

use std::collections::BTreeMap;

use klamm_base::text::similar;
use klamm_client::admin::access;
use klamm_client::cluster::Cluster;
use klamm_command::warn;
use klamm_security::acl::Operation;

/// The SCRAM users with the codes of their mechanisms; `None` if the caller may not list them. A cluster has no list of
/// its other users.
pub(crate) struct Users(Option<BTreeMap<String, Vec<i8>>>);

impl Users {
    pub(crate) async fn of(cluster: &Cluster) -> Self {
        if !cluster.allows(Operation::Describe).await {
            return Self(None);
        }
        Self(access::credentials(cluster, None).await.ok().map(|users| {
            let users = users.iter().map(|one| {
                (one.user.to_string(), one.credential_infos.iter().map(|info| info.mechanism).collect())
            });
            users.collect()
        }))
    }

    /// The mechanisms for which a user has credentials; `None` if they are not known.
    pub(crate) fn mechanisms(&self, name: &str) -> Option<&[i8]> {
        Some(self.0.as_ref()?.get(name).map_or(&[], Vec::as_slice))
    }

    /// The user that an unknown name resembles.
    pub(crate) fn meant_by(&self, name: &str) -> Option<&str> {
        let users = self.0.as_ref().filter(|users| !users.contains_key(name))?;
        let principal = name.strip_prefix("User:").and_then(|name| users.get_key_value(name));
        principal.map(|(name, _)| name.as_str()).or_else(|| similar(name, users.keys().map(String::as_str)))
    }

    pub(crate) fn warn_of_typo(&self, name: &str) {
        if let Some(meant) = self.meant_by(name) {
            warn(&format!("there is no SCRAM user {name:?}. Did you mean {meant:?}?"));
        }
    }

    /// Warns of a principal that no client is likely to have. An ACL that denies it protects nothing.
    pub(crate) fn warn_of_principal(&self, principal: &str) {
        let Some((kind, name)) = principal.split_once(':') else { return };
        // The name of a certificate has commas too.
        let is_list = name.contains("User:") || (name.contains(',') && !name.contains('='));
        let problem = if kind != "User" {
            "matches no client of klamm: their principals all start with exactly \"User:\""
        } else if name == "*" || self.mechanisms(name).is_some_and(|mechanisms| !mechanisms.is_empty()) {
            return;
        } else if is_list && self.meant_by(name).is_none() {
            "is one name, not a list. Repeat the option for each principal"
        } else if name.contains('*') {
            "is a literal name, not a pattern. The only wildcard is User:*"
        } else {
            return self.warn_of_typo(name);
        };
        warn(&format!("the principal {principal:?} {problem}."));
    }
}
