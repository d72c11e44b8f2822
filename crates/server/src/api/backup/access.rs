//! Who may make a backup of a node that has no authorizer.

use std::net::IpAddr;

use klamm_config::BrokerConfig;

/// Returns the fix if `user` at `host` is refused. `None` is the anonymous user, also as the user of the nodes.
///
/// The cluster's current contents do not matter: a backup also has deleted records and passwords.
pub(super) fn refusal_without_authorizer(
    user: Option<&str>,
    host: IpAddr,
    user_of_nodes: Option<&str>,
    config: &BrokerConfig,
) -> Option<&'static str> {
    if user.is_some() {
        return (user != user_of_nodes).then_some(
            "a cluster with users needs an authorizer for it; start the nodes with --allow 'USER: all'",
        );
    }

    let is_trusted = user_of_nodes.is_none() && host.to_canonical().is_loopback();
    (!is_trusted && !config.klamm_backup_allow_anonymous).then_some(
        "it has deleted records and passwords too. Log in as a user with --allow 'USER: all', or start the nodes with \
         --override klamm.backup.allow.anonymous=true to let every client make one",
    )
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;

    const ALLOW_ANONYMOUS: &str = "klamm.backup.allow.anonymous";

    #[test]
    fn anonymous_clients_need_loopback_or_the_key() {
        let refusal = |user, host: &str, of_nodes, key: bool| {
            let config = BrokerConfig::from_static([(ALLOW_ANONYMOUS.to_owned(), key.to_string())].into());
            refusal_without_authorizer(user, host.parse().unwrap(), of_nodes, &config.unwrap())
        };
        for host in ["127.0.0.1", "::1", "::ffff:127.0.0.1"] {
            assert_eq!(refusal(None, host, None, false), None);
        }
        let (node, remote) = (Some("User:node"), "192.0.2.1");
        for (host, of_nodes) in [(remote, None), ("127.0.0.1", node)] {
            assert!(refusal(None, host, of_nodes, false).unwrap().contains(ALLOW_ANONYMOUS));
            assert_eq!(refusal(None, host, of_nodes, true), None);
        }
        assert_eq!(refusal(node, remote, node, false), None);
        assert!(refusal(Some("User:bob"), "127.0.0.1", node, true).unwrap().contains("needs an authorizer"));
    }
}
