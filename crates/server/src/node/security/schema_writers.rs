//! Warns of wildcard and prefix ACLs that also cover `_schemas`, whose writers bypass the permissions of subjects.
//!
//! Such ACLs keep Kafka's meaning, as another registry or `klamm seed` may depend on them.

use std::collections::BTreeSet;

use crate::node::BrokerHandles;
use klamm_base::process::shell::ShellCommand;
use klamm_registry::TOPIC;
use klamm_security::acl::{Acl, EVERYBODY, Operation, PatternType, Permission, ResourceType, WILDCARD};
use klamm_security::authorizer::Acls;
use klamm_security::principal::Principal;

/// Time after which the wait for other ACLs begins again.
const WAIT_MS: i64 = 365 * 86_400_000;

/// Logs each such user once, at the start or when the ACL appears. With an authorizer, it runs until it is dropped.
pub async fn watch(broker: &BrokerHandles) {
    let Some(access) = &broker.access else { return };
    broker.metadata.caught_up().await;
    let is_super = |name: &str| {
        Principal::parse(name).is_some_and(|principal| access.authorizer.is_super_user(&principal))
    };

    let mut reported = BTreeSet::new();
    loop {
        let acls = broker.metadata.image().security.acls().clone();
        let writers = accidental_writers(&acls);
        for principal in writers.difference(&reported).filter(|name| !is_super(name)) {
            let deny = ShellCommand::new("klamm acls --add")
                .option("--deny-principal", principal)
                .literal("--operation Write")
                .option("--topic", TOPIC);
            let fix = format!("name the user's topics instead, or run: {deny}");
            tracing::warn!(
                principal = principal.as_str(),
                fix,
                "a wildcard or prefix ACL lets this user write to _schemas, and so change any schema"
            );
        }

        reported = writers;
        broker.metadata.wait_until(&broker.clock, WAIT_MS, |image| *image.security.acls() != acls).await;
    }
}

fn covers_schemas(acl: &Acl) -> bool {
    let matches = match acl.pattern_type {
        PatternType::Literal => acl.resource == WILDCARD || acl.resource == TOPIC,
        PatternType::Prefixed => TOPIC.starts_with(&acl.resource),
    };
    matches && acl.resource_type == ResourceType::Topic && acl.covers(Operation::Write)
}

/// Principals that may write to the topic, unless an ACL names the topic for them, denies it from every host, or lets
/// them change ACLs. Those who may change ACLs gain nothing by writing to it.
fn accidental_writers(acls: &Acls) -> BTreeSet<String> {
    let mut writers = BTreeSet::new();
    let mut exempt = BTreeSet::new();
    for acl in acls.iter() {
        let allows = acl.permission == Permission::Allow;
        if allows && covers_schemas(acl) {
            writers.insert(acl.principal.clone());
        }
        if rules_out_accident(acl) {
            exempt.insert(acl.principal.as_str());
        }
    }

    writers.retain(|writer| !exempt.contains(writer.as_str()) && !exempt.contains(EVERYBODY));
    writers
}

/// True if the ACL names the topic on purpose, denies it from every host, or lets its principal change ACLs.
fn rules_out_accident(acl: &Acl) -> bool {
    let allows = acl.permission == Permission::Allow;
    if !covers_schemas(acl) {
        return allows && acl.resource_type == ResourceType::Cluster && acl.covers(Operation::Alter);
    }
    if allows { acl.resource == TOPIC } else { acl.host == WILDCARD }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use klamm_security::acl::AclParts;
    use klamm_security::grants::Grant;

    #[test]
    fn only_patterns_that_nobody_has_confirmed_or_denied_count() {
        let mut acls = Acls::default();
        let mut add = |text, permission, host: &str| {
            for parts in Grant::parse(text).expect("a valid rule").acls() {
                acls.add(Arc::new(AclParts { permission, host: host.to_owned(), ..parts }.into()));
            }
        };
        for grant in [
            "admin: all",
            "wildcard: write *",
            "prefix: all _*",
            "narrow: write orders-*, read *, write transaction *",
            "registry: write *, write _schemas",
            "denied: write *",
            "elsewhere: write *",
        ] {
            add(grant, Permission::Allow, "*");
        }
        add("denied: write _schemas", Permission::Deny, "*");
        add("elsewhere: write _schemas", Permission::Deny, "192.0.2.1");
        assert_eq!(
            Vec::from_iter(accidental_writers(&acls)),
            ["User:elsewhere", "User:prefix", "User:wildcard"]
        );
    }
}
