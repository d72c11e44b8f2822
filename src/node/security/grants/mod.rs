//! Stores the users of `--user` and the ACLs of `--allow`, and removes those that are no longer given.
//!
//! A node removes only what the [`Claims`] attribute to options. Other users and ACLs may come from `kafka-configs` and
//! `kafka-acls`, so they stay, and the start names them.

mod claims;
mod ledger;
pub(crate) mod requests;

use std::collections::BTreeSet;
use std::num::NonZeroU32;

use crate::node::BrokerHandles;
use claims::{Claims, Item};
use klamm_base::clock::Clock;
use klamm_base::error::{ApiError, ErrorCode};
use klamm_config::ConfigError;
use klamm_metadata::Image;
use klamm_metadata::command::{CredentialChange, NewCredential};
use klamm_security::acl::{Acl, AclParts};
use klamm_security::sasl::scram::{Hash, ITERATIONS_MIN};
use ledger::Ledger;

/// Number of iterations of credentials that klamm makes.
pub(crate) const ITERATIONS: NonZeroU32 = NonZeroU32::new(ITERATIONS_MIN).unwrap();
const HASHES: [Hash; 2] = [Hash::Sha256, Hash::Sha512];
/// Time between attempts while the active controller changes.
const RETRY_MS: i64 = 100;
/// Number of users and of ACLs that a log line names.
const NAMED_MAX: usize = 20;

/// Users with their passwords, and ACLs.
#[derive(Clone, Default)]
pub(crate) struct Grants {
    pub(crate) users: Vec<(String, String)>,
    pub(crate) acls: Vec<AclParts>,
}

/// Changes that bring the metadata in line with the options.
#[derive(Default)]
struct Changes {
    credentials: Vec<CredentialChange>,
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

    /// Compares the metadata with the options. Hashes every password.
    fn changes(&self, image: &Image, claims: &Claims, removes_acls: bool) -> Changes {
        let (stored, given) = (&image.security, self.acl_list());
        let mut changes = Changes::default();
        for (user, password) in &self.users {
            for hash in HASHES {
                let known = stored.credential(hash.code(), user).and_then(|known| known.to_scram());
                if known.is_some_and(|known| known.is_of(hash, password)) {
                    continue;
                }
                let salt: [u8; 16] = rand::random();
                let new = NewCredential {
                    iterations: ITERATIONS.get().try_into().unwrap_or(i32::MAX),
                    salt: salt.to_vec().into(),
                    salted_password: hash.salt(password, &salt, ITERATIONS).into(),
                };
                changes.credentials.push(CredentialChange {
                    user: user.clone(),
                    mechanism: hash.code(),
                    new: Some(new),
                });
            }
        }
        // Without --user or --allow, a node has no say in what former members granted.
        let is_member = |id| image.brokers.contains_key(&id) || image.controllers.contains_key(&id);
        for (mechanism, user, _) in stored.credentials().filter(|(_, user, _)| !self.has_user(user)) {
            let Some(known) = stored.credential(mechanism, user) else { continue };
            if claims.is_revocable(&Item::credential(user, mechanism), &known.salt, |id| {
                self.users.is_empty() || is_member(id)
            }) {
                changes.credentials.push(CredentialChange { user: user.to_owned(), mechanism, new: None });
            }
        }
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
        for (user, _) in &self.users {
            for mechanism in HASHES.map(Hash::code) {
                let item = Item::credential(user, mechanism);
                obsolete.remove(&item);
                if let Some(known) = stored
                    .credential(mechanism, user)
                    .filter(|known| claims.has_claimed(&item) || claims.is_granted(&item, &known.salt))
                {
                    claims.claim(item, Some(&known.salt));
                } else {
                    claims.name(item);
                }
            }
        }
        // Nodes that start together each write their own salt. The last one stays, and only its writer knows it.
        for CredentialChange { user, mechanism, new } in &changes.credentials {
            let item = Item::credential(user, *mechanism);
            match new {
                Some(new) => claims.claim(item, Some(&new.salt)),
                None => claims.release(&item),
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
        let users = self
            .credentials
            .iter()
            .filter(|change| change.new.is_some())
            .map(|change| Item::credential(&change.user, change.mechanism));
        let acls = self.new_acls.iter().map(|parts| Item::acl(&parts.clone().into()));
        users.chain(acls).for_each(|item| claims.claim(item, None));
    }

    /// True once the image shows them.
    fn are_in(&self, before: &Image, image: &Image) -> bool {
        let has_changed = |change: &CredentialChange| {
            let salt = |image: &Image| {
                image.security.credential(change.mechanism, &change.user).map(|known| known.salt.clone())
            };
            salt(before) != salt(image)
        };
        let acls = image.security.acls();
        self.credentials.iter().all(has_changed)
            && self.new_acls.iter().all(|parts| acls.contains(&parts.clone().into()))
            && !self.stale_acls.iter().any(|acl| acls.contains(acl))
    }

    async fn send(&self, handles: &BrokerHandles, timeout_ms: i64) -> Result<(), ApiError> {
        // Permissions are removed first and added last, so that no state in between allows more than the old or the new one.
        requests::delete_acls(handles, &self.stale_acls, timeout_ms).await?;
        // A request may change a user once.
        for mechanism in HASHES.map(Hash::code) {
            let changes = self.credentials.iter().filter(|change| change.mechanism == mechanism);
            requests::alter_credentials(handles, changes.cloned().collect(), timeout_ms).await?;
        }
        requests::create_acls(handles, &self.new_acls, timeout_ms).await
    }

    fn log_removals(&self) {
        let removed = self.credentials.iter().filter(|change| change.new.is_none());
        for user in removed.map(|change| &change.user).collect::<BTreeSet<_>>() {
            klamm_base::info!(?user, "removed user that --user no longer names");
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
    let deadline_ms = clock.steady_ms() + timeout_ms;
    while let Err(error) = send().await {
        if error.code == ErrorCode::SecurityDisabled {
            return Err(failed(&"the active controller enforces no ACLs: start every node with --allow"));
        }
        if error.code != ErrorCode::NotController || clock.steady_ms() >= deadline_ms {
            return Err(failed(&error));
        }
        clock.sleep_until(clock.steady_ms() + RETRY_MS).await;
    }
    Ok(())
}

/// Stores the grants through the active controller, and waits until this node's metadata has them.
pub(crate) async fn store(handles: &BrokerHandles, grants: Grants) -> Result<(), ConfigError> {
    let (config, before, clock) =
        (handles.metadata.broker_config(), handles.metadata.image(), &handles.clock);
    let mut claims = Claims::of(&before, handles.node_id);
    Ledger::read(&handles.data_dir)?.add_to(&mut claims, &before);
    if grants.users.is_empty() && grants.acls.is_empty() && claims.own().is_empty() {
        return Ok(());
    }
    // With this key, removing the last ACL of a resource would open it to everybody. Without an authorizer, ACLs have
    // no effect, and controllers refuse to change them.
    let removes_acls = handles.access.is_some() && !config.allows_everyone();
    let had_acls =
        before.security.acls_with_ids().any(|(id, acl)| claims.is_granted(&Item::acl(acl), id.as_bytes()));
    let inputs = (grants.clone(), before.clone(), claims.clone());
    let changes = tokio::task::spawn_blocking(move || inputs.0.changes(&inputs.1, &inputs.2, removes_acls));
    let changes = changes.await.map_err(|error| failed(&error))?;
    let timeout_ms = i64::from(config.initial_broker_registration_timeout_ms);
    // Otherwise a failed start would leave users that no ACL restricts.
    if !changes.new_acls.is_empty() {
        retry(clock, timeout_ms, || requests::check_authorizer(handles, timeout_ms)).await?;
    }
    changes.announce(&mut claims);
    let announced = claims.take_changes();
    retry(clock, timeout_ms, || requests::alter_state(handles, &announced, timeout_ms)).await?;
    Ledger::remove(&handles.data_dir);
    retry(clock, timeout_ms, || changes.send(handles, timeout_ms)).await?;
    if !handles.metadata.wait_until(clock, timeout_ms, |image| changes.are_in(&before, image)).await {
        return Err(failed(&"they did not appear in the metadata: give all nodes the same options"));
    }
    changes.log_removals();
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
