//! Stores the users of `--user` and the ACLs of `--allow`, and removes those that are no longer given.
//!
//! A node removes only what [`granted`] attributes to options. Other users and ACLs may come from `kafka-configs` and
//! `kafka-acls`, so they stay, and the start names them.

mod ledger;
pub mod requests;
mod users;

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::node::BrokerHandles;
use klamm_base::clock::{Clock, MonotonicClock as _};
use klamm_base::error::{ApiError, ErrorCode};
use klamm_config::ConfigError;
use klamm_metadata::granted::claims::{Claims, Item};
use klamm_metadata::granted::{self, HASHES};
use klamm_metadata::{ConfigResource, Image};
use klamm_security::acl::{Acl, AclParts};
use ledger::Ledger;

/// Time between attempts while the active controller changes.
const RETRY_MS: i64 = 100;
/// Number of users and of ACLs that a log line names.
const NAMED_MAX: usize = 20;

/// Users with their passwords, and ACLs.
#[derive(Clone, Default)]
pub struct Grants {
    pub users: Vec<(String, String)>,
    pub acls: Vec<AclParts>,
}

/// Changes that bring the ACLs in line with the options.
#[derive(Default)]
struct Changes {
    new_acls: Vec<AclParts>,
    stale_acls: Vec<Acl>,
}

impl Grants {
    fn has_user(&self, name: &str) -> bool {
        self.users.iter().any(|(user, _)| user == name)
    }

    fn acl_list(&self) -> Vec<Acl> {
        self.acls.iter().cloned().map(Acl::from).collect()
    }

    /// Compares the stored ACLs with the options.
    fn changes(&self, image: &Image, claims: &Claims, removes_acls: bool) -> Changes {
        let (stored, given) = (&image.security, self.acl_list());
        let mut changes = Changes::default();
        // Without --allow, a node has no say in what former members granted.
        let is_member = |id| granted::is_member(image, id);
        let missing = self.acls.iter().zip(&given).filter(|(_, acl)| !stored.acls().contains(acl));
        changes.new_acls = missing.map(|(parts, _)| parts.clone()).collect();
        let own = stored.acls_with_ids().filter(|(id, acl)| {
            removes_acls
                && claims.is_revocable(&Item::acl(acl), id.as_bytes(), |id| given.is_empty() || is_member(id))
        });
        changes.stale_acls = own.map(|(_, acl)| Acl::clone(acl)).filter(|acl| !given.contains(acl)).collect();
        changes
    }

    /// Updates the claims after the changes: this node claims what it names and any node has granted.
    fn settle(&self, claims: &mut Claims, changes: &Changes, after: &Image) {
        let (stored, given) = (&after.security, self.acl_list());
        changes.stale_acls.iter().for_each(|acl| claims.release(&Item::acl(acl)));
        let mut obsolete: BTreeSet<Item> = claims.own().into_iter().collect();
        // Claims of an earlier release remain the proof that options wrote its credentials.
        for (user, _) in &self.users {
            for hash in HASHES {
                obsolete.remove(&Item::credential(user, hash.code()));
            }
        }
        for (id, acl) in stored.acls_with_ids() {
            let item = Item::acl(acl);
            if claims.is_granted(&item, id.as_bytes()) {
                obsolete.remove(&item);
                if given.contains(acl) {
                    claims.claim(item, Some(id.as_bytes()));
                }
            } else if given.contains(acl) {
                obsolete.remove(&item);
                claims.name(item);
            }
        }
        obsolete.iter().for_each(|item| claims.withdraw(item));
    }

    /// Names the users and ACLs that are in force without being given.
    fn warn_of_others(&self, image: &Image, has_users: bool, has_acls: bool) {
        let users = image.security.credentials().map(|(_, user, _)| user);
        let users: BTreeSet<&str> = users.filter(|user| has_users && !self.has_user(user)).collect();
        if !users.is_empty() {
            klamm_base::warn!(
                count = users.len(),
                users = ?users.iter().take(NAMED_MAX).collect::<Vec<_>>(),
                "stored users that --user does not name can authenticate; kafka-configs removes them"
            );
        }
        let given = self.acl_list();
        let acls = image.security.acls().iter().filter(|acl| has_acls && !given.contains(acl));
        let acls: Vec<String> = acls.map(|acl| describe(acl)).collect();
        if !acls.is_empty() {
            klamm_base::warn!(
                count = acls.len(),
                acls = ?acls.iter().take(NAMED_MAX).collect::<Vec<_>>(),
                "stored ACLs that --allow does not name apply too; kafka-acls removes them"
            );
        }
    }
}

fn describe(acl: &Acl) -> String {
    let Acl { permission, principal, operation, resource_type, pattern_type, resource, .. } = acl;
    format!("{permission} {principal} {operation} {resource_type}:{pattern_type}:{resource}")
}

impl Changes {
    fn announce(&self, claims: &mut Claims) {
        self.new_acls.iter().for_each(|parts| claims.claim(Item::acl(&parts.clone().into()), None));
    }

    /// True once the image shows them.
    fn are_in(&self, image: &Image) -> bool {
        let acls = image.security.acls();
        self.new_acls.iter().all(|parts| acls.contains(&parts.clone().into()))
            && !self.stale_acls.iter().any(|acl| acls.contains(acl))
    }

    /// `named` are the sorted items of this node's options at its last start.
    fn log(&self, named: &[Item]) {
        for acl in self
            .new_acls
            .iter()
            .cloned()
            .map(Acl::from)
            .filter(|acl| named.binary_search(&Item::acl(acl)).is_ok())
        {
            klamm_base::warn!(acl = ?describe(&acl), "restored a deleted ACL that --allow names: drop it there to revoke it");
        }
        for acl in &self.stale_acls {
            klamm_base::info!(acl = ?describe(acl), "removed ACL that --allow no longer names");
        }
    }
}

fn failed(problem: &dyn std::fmt::Display) -> ConfigError {
    ConfigError(format!("cannot store the users and ACLs of --user and --allow: {problem}"))
}

/// Repeats requests while the active controller changes.
async fn retry<F: Future<Output = Result<(), ApiError>>>(
    clock: &Clock,
    timeout_ms: i64,
    send: impl Fn() -> F,
) -> Result<(), ConfigError> {
    let deadline_ms = clock.monotonic_ms() + timeout_ms;
    while let Err(error) = send().await {
        if error.code == ErrorCode::SecurityDisabled {
            return Err(failed(&"the active controller enforces no ACLs: start every node with --allow"));
        }
        if error.code != ErrorCode::NotController || clock.monotonic_ms() >= deadline_ms {
            return Err(failed(&error));
        }
        clock.sleep_for(RETRY_MS).await;
    }
    Ok(())
}

async fn wait_until(
    handles: &BrokerHandles,
    timeout_ms: i64,
    wanted: impl Fn(&Image) -> bool,
) -> Result<(), ConfigError> {
    let has_appeared = handles.metadata.wait_until(&handles.clock, timeout_ms, wanted).await;
    has_appeared
        .then_some(())
        .ok_or_else(|| failed(&"they did not appear in the metadata: give all nodes the same options"))
}

/// Stores the grants through the active controller, and waits until this node's metadata has them. Only then can stored
/// users log in.
pub async fn store(handles: &BrokerHandles, grants: Grants) -> Result<(), ConfigError> {
    apply(handles, &grants).await?;
    handles.logins.granted.get_or_init(|| Arc::new(grants.users.into_iter().collect()));
    Ok(())
}

async fn apply(handles: &BrokerHandles, grants: &Grants) -> Result<(), ConfigError> {
    let (config, before, clock) =
        (handles.metadata.broker_config(), handles.metadata.image(), &handles.clock);
    let mut claims = Claims::of(&before, handles.node_id);
    Ledger::read(&handles.data_dir)?.add_to(&mut claims, &before);
    let timeout_ms = i64::from(config.initial_broker_registration_timeout_ms);
    if grants.users.is_empty() && grants.acls.is_empty() && claims.own().is_empty() {
        return users::store(handles, &[], timeout_ms).await;
    }
    // With this key, removing the last ACL of a resource would open it to everybody. Without an authorizer, ACLs have
    // no effect, and controllers refuse to change them.
    let removes_acls = handles.access.is_some() && !config.allows_everyone();
    let had_acls =
        before.security.acls_with_ids().any(|(id, acl)| claims.is_granted(&Item::acl(acl), id.as_bytes()));
    let changes = grants.changes(&before, &claims, removes_acls);
    // Otherwise a failed start would leave users that no ACL restricts.
    if !changes.new_acls.is_empty() {
        retry(clock, timeout_ms, || requests::check_authorizer(handles, timeout_ms)).await?;
    }
    let named = claims.own();
    changes.announce(&mut claims);
    let announced = claims.take_changes();
    retry(clock, timeout_ms, || requests::alter_state(handles, &announced, timeout_ms)).await?;
    // The users' histories begin with the claims of the ledger.
    let has_claims = |image: &Image| {
        let values = image.config(&ConfigResource::cluster());
        announced.iter().all(|(key, _)| values.is_some_and(|values| values.contains_key(key)))
    };
    wait_until(handles, timeout_ms, has_claims).await?;
    Ledger::remove(&handles.data_dir);
    // Permissions are removed first and added last, so that no state in between allows more than the old or the new one.
    retry(clock, timeout_ms, || requests::delete_acls(handles, &changes.stale_acls, timeout_ms)).await?;
    users::store(handles, &grants.users, timeout_ms).await?;
    retry(clock, timeout_ms, || requests::create_acls(handles, &changes.new_acls, timeout_ms)).await?;
    wait_until(handles, timeout_ms, |image| changes.are_in(image)).await?;
    changes.log(&named);
    let after = handles.metadata.image();
    grants.settle(&mut claims, &changes, &after);
    let settled = claims.take_changes();
    retry(clock, timeout_ms, || requests::alter_state(handles, &settled, timeout_ms)).await?;
    if handles.access.is_none() && after.security.acls().iter().next().is_some() {
        klamm_base::warn!("this node does not enforce the stored ACLs: start it with --allow");
    }
    let has_acls = handles.access.is_some() && (!grants.acls.is_empty() || had_acls);
    grants.warn_of_others(&after, !grants.users.is_empty(), has_acls);
    Ok(())
}
