//! What a start logs about users and ACLs.

use std::collections::BTreeSet;

use super::DeclaredGrants;
use klamm_metadata::MetadataImage;
use klamm_metadata::granted::seed::SeedPlan;
use klamm_metadata::granted::{AclOutcome, GrantNotice, UserOutcome, describe};
use klamm_security::acl::Acl;

/// Number of users and of ACLs that a log line names.
const NAMED_MAX: usize = 20;

pub(super) fn log(notice: &GrantNotice) {
    match notice {
        GrantNotice::User(user, outcome) => log_user(user, *outcome),
        GrantNotice::Acl(acl, outcome) => log_acl(acl, *outcome),
    }
}

fn log_user(user: &str, outcome: UserOutcome) {
    match outcome {
        UserOutcome::Unchanged => {}
        UserOutcome::Added => tracing::info!(?user, "added user of --user or --users-file"),
        UserOutcome::Replaced => {
            tracing::warn!(?user, "replaced the password with that of --user or --users-file")
        }
        UserOutcome::Removed => tracing::warn!(
            ?user,
            "removed user that --user no longer names, on all nodes: if that is a mistake, correct --user or --users-file and \
             restart this node"
        ),
        UserOutcome::Kept => tracing::warn!(
            ?user,
            "kept a user that --user does not name, as this node has a new disk and other nodes name the user: add it here, or \
             drop it on the other nodes"
        ),
        UserOutcome::Recreated => tracing::warn!(
            ?user,
            "kept a user that --user no longer names, as kafka-configs has created it after another node removed it: \
             kafka-configs removes it"
        ),
        UserOutcome::Mixed => tracing::warn!(
            ?user,
            "the two SCRAM mechanisms have different passwords, and that of --user or --users-file is one of them: set the \
             intended password with kafka-configs, which ends the other"
        ),
        UserOutcome::Outdated => tracing::warn!(
            ?user,
            "the password of --user or --users-file is outdated, as kafka-configs or another node has since changed \
             it or removed the user: give this node the current password or a new one, or drop the user. To return to this \
             one, set it with kafka-configs"
        ),
    }
}

fn log_acl(acl: &str, outcome: AclOutcome) {
    match outcome {
        AclOutcome::Removed => tracing::info!(?acl, "removed ACL that --allow no longer names"),
        AclOutcome::Restored => tracing::info!(?acl, "restored ACL that --allow names again"),
        AclOutcome::Kept => tracing::warn!(
            ?acl,
            "kept an ACL that --allow does not name, as this node has a new disk and other nodes name the ACL: add it here, or \
             drop it on the other nodes"
        ),
        AclOutcome::Outdated => tracing::warn!(
            ?acl,
            "an ACL of --allow is outdated and does not apply, as a node has dropped it: drop it here too. To get it back, \
             add it with kafka-acls"
        ),
        AclOutcome::Revoked => tracing::warn!(
            ?acl,
            "an ACL of --allow is outdated and does not apply, as kafka-acls has removed it: drop it from --allow. To get it \
             back, add it with kafka-acls"
        ),
    }
}

/// Names the users and ACLs that a seed has left out.
pub(super) fn warn_of_revoked(plan: &SeedPlan) {
    if !plan.revoked_users.is_empty() {
        tracing::warn!(
            count = plan.revoked_users.len(),
            users = ?plan.revoked_users.iter().take(NAMED_MAX).collect::<Vec<_>>(),
            "skipped users of --seed that kafka-configs has removed: drop them from the file, or add them with klamm seed"
        );
    }
    if !plan.revoked_acls.is_empty() {
        tracing::warn!(
            count = plan.revoked_acls.len(),
            acls = ?plan.revoked_acls.iter().take(NAMED_MAX).collect::<Vec<_>>(),
            "skipped ACLs of --seed that kafka-acls has removed: drop them from the file, or add them with klamm seed"
        );
    }
}

/// Names the users who can log in without being in the options.
pub(super) fn warn_of_other_users(grants: &DeclaredGrants, image: &MetadataImage) {
    let mut users: BTreeSet<&str> = image.security.credentials().map(|(_, user, _)| user).collect();
    for (user, _) in &grants.users {
        users.remove(user.as_str());
    }
    if !users.is_empty() {
        tracing::warn!(
            count = users.len(),
            users = ?users.iter().take(NAMED_MAX).collect::<Vec<_>>(),
            "stored users that --user does not name can authenticate; kafka-configs removes them"
        );
    }
}

/// Names the ACLs that apply without being in the options.
pub(super) fn warn_of_other_acls(grants: &DeclaredGrants, image: &MetadataImage) {
    let given: Vec<Acl> = grants.acls.iter().cloned().map(Acl::from).collect();
    let others = image.security.acls().iter().filter(|acl| !given.contains(acl));
    let acls: Vec<String> = others.map(|acl| describe(acl)).collect();
    if !acls.is_empty() {
        tracing::warn!(
            count = acls.len(),
            acls = ?acls.iter().take(NAMED_MAX).collect::<Vec<_>>(),
            "stored ACLs that --allow does not name apply too; kafka-acls removes them"
        );
    }
}
