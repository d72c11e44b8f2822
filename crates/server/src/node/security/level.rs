//! The protection that a node has had, and whether new settings would lower it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::node::cluster::own_address::is_loopback;
use klamm_config::listener::Listener;
use klamm_config::{BrokerConfig, ConfigError};
use klamm_security::sasl::Mechanism;
use klamm_security::tls::ClientAuth;

/// Kind of protection, as `klamm.security.lower` names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Safeguard {
    Tls,
    Logins,
    Acls,
}

impl Safeguard {
    fn name(self) -> &'static str {
        match self {
            Self::Tls => "tls",
            Self::Logins => "logins",
            Self::Acls => "acls",
        }
    }

    fn description(self) -> &'static str {
        match self {
            Self::Tls => "TLS (--tls, or SSL listeners)",
            Self::Logins => "logins (--user, SASL listeners or ssl.client.auth)",
            Self::Acls => "ACLs (--allow, or authorizer.class.name)",
        }
    }

    /// True if the operator lets this start lower the safeguard.
    pub(crate) fn may_lower(self, config: &BrokerConfig) -> bool {
        config.klamm_security_lower.iter().any(|name| name == self.name())
    }
}

/// Refuses a start that would lower one of these safeguards unasked.
pub(crate) fn refuse_lowering(
    lowered: &BTreeSet<Safeguard>,
    config: &BrokerConfig,
) -> Result<(), ConfigError> {
    if lowered.iter().all(|safeguard| safeguard.may_lower(config)) {
        return Ok(());
    }
    let descriptions: Vec<_> = lowered.iter().map(|safeguard| safeguard.description()).collect();
    let names: Vec<_> = lowered.iter().map(|safeguard| safeguard.name()).collect();
    Err(ConfigError(format!(
        "these settings would weaken the cluster's {}. Restore the missing options, variables or files. To lower the \
         protection on purpose, start once with --override klamm.security.lower={}",
        descriptions.join(" and "),
        names.join(",")
    )))
}

/// Names of the listeners with and without TLS, or logins.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Coverage {
    protected: BTreeSet<String>,
    open: BTreeSet<String>,
    /// The open ones that other machines can reach.
    exposed: BTreeSet<String>,
}

impl Coverage {
    fn add(&mut self, listener: &Listener, is_protected: bool) {
        if is_protected {
            self.protected.insert(listener.name.clone());
            return;
        }
        self.open.insert(listener.name.clone());
        if !is_loopback(&listener.host) {
            self.exposed.insert(listener.name.clone());
        }
    }

    /// True if this opens what the other protects, or more towards the network.
    fn opens(&self, other: &Self) -> bool {
        !other.protected.is_empty()
            && (self.protected.is_empty()
                || !self.open.is_disjoint(&other.protected)
                || self.exposed.len() > other.exposed.len())
    }

    /// On one node, another open listener on loopback counts too.
    fn is_below(&self, earlier: &Self) -> bool {
        self.opens(earlier) || (!earlier.protected.is_empty() && self.open.len() > earlier.open.len())
    }
}

/// Effect of ACLs, from the weakest to the strongest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum AclLevel {
    #[default]
    Off,
    DryRun,
    AllowEveryone,
    Enforced,
}

/// Protection of one node. Its JSON form is stored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProtectionLevel {
    is_broker: bool,
    tls: Coverage,
    logins: Coverage,
    acls: AclLevel,
    /// True if the operator has accepted that the node does not enforce the cluster's ACLs.
    ignores_acls: bool,
}

impl ProtectionLevel {
    /// The level that these settings give.
    ///
    /// # Errors
    /// An invalid security setting.
    pub fn of(config: &BrokerConfig, listeners: &[Listener]) -> Result<Self, ConfigError> {
        let acls = if !config.security()?.has_authorizer() {
            AclLevel::Off
        } else if config.is_acl_dry_run() {
            AclLevel::DryRun
        } else if config.allows_everyone() {
            AclLevel::AllowEveryone
        } else {
            AclLevel::Enforced
        };
        let ignores_acls = acls == AclLevel::Off && Safeguard::Acls.may_lower(config);

        let mut level = Self { is_broker: config.roles().broker, acls, ignores_acls, ..Self::default() };
        for listener in listeners {
            level.tls.add(listener, listener.protocol.has_tls());
            level.logins.add(listener, needs_login(config, listener)?);
        }
        Ok(level)
    }

    /// True if there is nothing to lose, and nothing to remember.
    pub(super) fn is_open(&self) -> bool {
        self.tls.protected.is_empty()
            && self.logins.protected.is_empty()
            && self.acls == AclLevel::Off
            && !self.ignores_acls
    }

    /// Keeps the operator's earlier decision to ignore ACLs.
    pub(super) fn inherit(&mut self, earlier: &Self) {
        self.ignores_acls |= earlier.ignores_acls && self.acls == AclLevel::Off;
    }

    /// Adds the client certificates that the node's dynamic configuration requires.
    pub(super) fn with_dynamic(mut self, keys: &BTreeMap<String, String>) -> Self {
        let is_required = |name: &String| {
            keys.get(&format!("listener.name.{}.ssl.client.auth", name.to_lowercase()))
                .is_some_and(|value| value == "required")
        };
        for name in self.tls.protected.iter().filter(|name| is_required(name)) {
            self.logins.open.remove(name);
            self.logins.exposed.remove(name);
            self.logins.protected.insert(name.clone());
        }
        self
    }

    /// True if stored ACLs would have no effect, and nobody has accepted that.
    pub(super) fn overlooks_acls(&self) -> bool {
        self.acls == AclLevel::Off && !self.ignores_acls
    }

    /// Safeguards that are weaker than in an earlier level of the same node.
    pub(super) fn lowered_from(&self, earlier: &Self) -> BTreeSet<Safeguard> {
        select([
            self.tls.is_below(&earlier.tls),
            self.logins.is_below(&earlier.logins),
            self.acls < earlier.acls,
        ])
    }

    /// Safeguards in which this node is weaker than all other nodes of its role.
    pub(super) fn lacks_beside(&self, others: &[Self]) -> BTreeSet<Safeguard> {
        let peers: Vec<_> = others.iter().filter(|other| other.is_broker == self.is_broker).collect();
        let is_below_all =
            |is_below: &dyn Fn(&Self) -> bool| !peers.is_empty() && peers.iter().copied().all(is_below);
        select([
            is_below_all(&|peer| self.tls.opens(&peer.tls)),
            is_below_all(&|peer| self.logins.opens(&peer.logins)),
            is_below_all(&|peer| self.acls < peer.acls && peer.acls > AclLevel::DryRun),
        ])
    }
}

fn select([tls, logins, acls]: [bool; 3]) -> BTreeSet<Safeguard> {
    let all = [(tls, Safeguard::Tls), (logins, Safeguard::Logins), (acls, Safeguard::Acls)];
    all.into_iter().filter_map(|(is_selected, safeguard)| is_selected.then_some(safeguard)).collect()
}

/// Anybody can make an unsigned token, so that is no login.
fn needs_login(config: &BrokerConfig, listener: &Listener) -> Result<bool, ConfigError> {
    let Listener { name, protocol, .. } = listener;
    let settings = config.security_of(name)?;
    if protocol.has_tls() && settings.tls(name, protocol.has_sasl())?.client_auth == ClientAuth::Required {
        return Ok(true);
    }
    if !protocol.has_sasl() {
        return Ok(false);
    }
    let mut mechanisms = settings.sasl_enabled_mechanisms.iter().map(|name| Mechanism::from_name(name));
    let has_tokens = mechanisms.any(|mechanism| mechanism == Some(Mechanism::OAuthBearer));
    Ok(!(has_tokens && config.security_for(name, Mechanism::OAuthBearer)?.token_rules()?.is_unsecured))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::Safeguard::{Acls, Logins, Tls};
    use super::*;
    use klamm_config::listener::listeners;
    use klamm_config::security::AUTHORIZER;

    /// `keys` are separated by spaces.
    fn config(keys: &str) -> BrokerConfig {
        let keys = keys.replace("ACLS", &format!("authorizer.class.name={AUTHORIZER}"));
        let pairs = keys.split(' ').filter_map(|pair| pair.split_once('='));
        BrokerConfig::from_static(pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect())
            .unwrap()
    }

    fn level(keys: &str) -> ProtectionLevel {
        let config = config(keys);
        ProtectionLevel::of(&config, &listeners(&config).unwrap()).unwrap()
    }

    #[test]
    fn each_way_to_weaken_a_node_is_noticed() {
        let local = "listeners=SASL_SSL://:1,PLAINTEXT://localhost:2";
        let cases: &[(&str, &str, &[Safeguard])] = &[
            ("listeners=SASL_SSL://:1 ACLS", "", &[Tls, Logins, Acls]),
            ("listeners=SASL_SSL://:1", "listeners=SASL_PLAINTEXT://:1", &[Tls]),
            (
                "listeners=SSL://:1 ssl.client.auth=required",
                "listeners=SSL://:1 ssl.client.auth=requested",
                &[Logins],
            ),
            (
                "listeners=SASL_SSL://:1",
                "listeners=SASL_SSL://:1 sasl.enabled.mechanisms=OAUTHBEARER",
                &[Logins],
            ),
            ("listeners=SASL_SSL://:1", local, &[Tls, Logins]),
            (local, "listeners=SASL_SSL://:1,PLAINTEXT://:2", &[Tls, Logins]),
            ("ACLS", "ACLS klamm.acl.dry.run=true", &[Acls]),
            ("ACLS", "ACLS allow.everyone.if.no.acl.found=true", &[Acls]),
        ];
        for (strong, weak, expected) in cases {
            assert_eq!(
                Vec::from_iter(level(weak).lowered_from(&level(strong))),
                *expected,
                "{strong} to {weak}"
            );
            assert!(level(strong).lowered_from(&level(weak)).is_empty(), "{weak} to {strong}");
        }
    }

    #[test]
    fn listeners_change_freely_while_they_stay_as_protected() {
        for pair in [["", "listeners=A://:1,B://:2"], ["listeners=SASL_SSL://:1", "listeners=SASL_SSL://h:2"]]
        {
            let [one, other] = pair.map(level);
            assert!(one.lowered_from(&other).is_empty() && other.lowered_from(&one).is_empty(), "{pair:?}");
        }
    }

    #[test]
    fn a_new_node_needs_what_all_nodes_of_its_role_have() {
        let others = [level("listeners=SASL_SSL://:1 ACLS"), level("listeners=SASL_PLAINTEXT://:1 ACLS")];
        assert_eq!(level("").lacks_beside(&others), [Logins, Acls].into());
        assert!(level("process.roles=controller listeners=CONTROLLER://:1").lacks_beside(&others).is_empty());
        assert!(level("").lacks_beside(&[]).is_empty());
        let half_open = "listeners=SASL_SSL://:1,PLAINTEXT://:2 ACLS allow.everyone.if.no.acl.found=true";
        assert_eq!(level(half_open).lacks_beside(&others), [Logins, Acls].into());
        assert!(level(half_open).lacks_beside(&[level(half_open)]).is_empty());
    }

    #[test]
    fn the_option_lowers_only_what_it_names() {
        let lowered = [Tls, Acls].into();
        let error = refuse_lowering(&lowered, &config("klamm.security.lower=tls")).unwrap_err().0;
        assert!(error.ends_with("--override klamm.security.lower=tls,acls"), "{error}");
        assert!(refuse_lowering(&lowered, &config("klamm.security.lower=acls,tls")).is_ok());
    }

    #[test]
    fn ignoring_acls_is_remembered_until_an_authorizer_is_back() {
        let after = |keys: &str, earlier: &ProtectionLevel| {
            let mut level = level(keys);
            level.inherit(earlier);
            level
        };
        let accepted = after("", &level("klamm.security.lower=acls"));
        assert!(level("").overlooks_acls() && !accepted.overlooks_acls());
        assert!(after("", &after("ACLS", &accepted)).overlooks_acls());
    }

    #[test]
    fn a_listener_stays_protected_beside_an_open_one() {
        let with = |map: &str| {
            level(&format!("listeners=A://:1,B://:2,C://:3 listener.security.protocol.map={map}"))
        };
        let usual = with("A:PLAINTEXT,B:SASL_PLAINTEXT,C:SASL_PLAINTEXT");
        let swapped = with("A:SASL_PLAINTEXT,B:PLAINTEXT,C:SASL_PLAINTEXT");
        assert_eq!(swapped.lowered_from(&usual), [Logins].into());
        assert_eq!(swapped.lacks_beside(&[usual]), [Logins].into());
    }

    #[test]
    fn a_new_node_needs_the_certificates_that_its_peers_require_dynamically() {
        let keys = [("listener.name.ssl.ssl.client.auth".to_owned(), "required".to_owned())].into();
        let peers = [level("listeners=SSL://:1").with_dynamic(&keys)];
        assert_eq!(level("listeners=SSL://:1").lacks_beside(&peers), [Logins].into());
        assert!(level("listeners=SSL://:1 ssl.client.auth=required").lacks_beside(&peers).is_empty());
    }
}
