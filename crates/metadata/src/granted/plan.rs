//! The changes that follow from a declaration and the history.

use std::collections::BTreeMap;

use rand::Rng;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::acl::{self, AclOutcome};
use super::claims::{self, ClaimedItem, GrantClaims, PENDING, fingerprint};
use super::declaration::GrantDeclaration;
use super::history::HistoryEntry;
use super::stored_value;
use super::user::{self, UserOutcome};
use crate::controller::topics::config_record;
use crate::controller::{acls, credentials};
use crate::{ConfigResource, MetadataImage};
use klamm_base::error::ApiError;
use klamm_base::types::{NodeId, random_kafka_id};
use klamm_records::metadata_record::Record;
use klamm_security::acl::Acl;
use klamm_security::sasl::initial::InitialCredential;
use klamm_security::sasl::scram::{Credential, Hash};

/// New values of internal keys. `None` deletes a key.
pub type GrantKeyChanges = BTreeMap<String, Option<String>>;

/// What the starting node has to log about a user or an ACL.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(expecting = "enum Notice")]
pub enum GrantNotice {
    User(String, UserOutcome),
    Acl(String, AclOutcome),
}

pub struct CredentialUpdate {
    pub user: String,
    pub hash: Hash,
    /// `None` removes the credential.
    pub new: Option<Credential>,
}

/// The controller writes a plan in one batch. If it does not know declarations, the node sends the parts in the order of
/// these fields. Permissions are removed first and added last, so that no state in between allows more than the old or
/// the new one, and the next start completes what a crash has interrupted.
#[derive(Default)]
pub struct GrantPlan {
    node: NodeId,
    /// History that marks the changes as those of options.
    pub keys_before: GrantKeyChanges,
    pub removed_acls: BTreeMap<Uuid, Acl>,
    pub credentials: Vec<CredentialUpdate>,
    pub new_acls: Vec<Acl>,
    /// History that says that the options have been applied.
    pub keys_after: GrantKeyChanges,
    pub notices: Vec<GrantNotice>,
}

impl GrantPlan {
    /// Compares a declaration with the image. Its passwords need the hashes for that image.
    ///
    /// # Errors
    /// A user or an ACL cannot be stored.
    pub fn new(
        image: &MetadataImage,
        declaration: &GrantDeclaration,
        random: &mut dyn Rng,
    ) -> Result<Self, ApiError> {
        let mut plan = Self { node: declaration.node, ..Self::default() };
        let mut claims = GrantClaims::of(image);
        plan.import_ledger(image, declaration, &mut claims);

        let credential_items = user::plan(image, &claims, declaration, random, &mut plan)?;
        claims.forget(&credential_items);
        acl::plan(image, &claims, declaration, &mut plan)?;

        plan.keys_before.retain(|key, value| stored_value(image, key) != value.as_deref());
        plan.keys_after.retain(|key, value| {
            plan.keys_before.contains_key(key) || stored_value(image, key) != value.as_deref()
        });
        Ok(plan)
    }

    /// Turns what the node's ledger lists into claims.
    fn import_ledger(
        &mut self,
        image: &MetadataImage,
        declaration: &GrantDeclaration,
        claims: &mut GrantClaims,
    ) {
        let ledger = &declaration.ledger;
        let mut created = Vec::new();
        for credential in &ledger.credentials {
            let item = ClaimedItem::credential(&credential.user, credential.mechanism);
            created.push((item, fingerprint(&credential.salt)));
        }
        for (id, acl) in image.security.acls_with_ids() {
            if ledger.acl_ids.contains(&id.as_u128()) {
                created.push((ClaimedItem::acl(acl), fingerprint(id.as_bytes())));
            }
        }

        for (item, value) in created {
            self.keys_before.insert(claims::key(self.node, &item), Some(value.clone()));
            claims.insert(item, self.node, value);
        }
    }

    pub(super) fn set_before(&mut self, entries: impl IntoIterator<Item = HistoryEntry>) {
        self.keys_before.extend(entries.into_iter().map(|(key, value)| (key, Some(value))));
    }

    pub(super) fn set_after(&mut self, entries: impl IntoIterator<Item = HistoryEntry>) {
        self.keys_after.extend(entries.into_iter().map(|(key, value)| (key, Some(value))));
    }

    /// True if there is nothing to write.
    pub fn is_empty(&self) -> bool {
        self.keys_before.is_empty()
            && self.removed_acls.is_empty()
            && self.credentials.is_empty()
            && self.new_acls.is_empty()
            && self.keys_after.is_empty()
    }

    /// Claims to the new ACLs, with their ids if the image has them. Only separate requests need these.
    pub fn new_claims(&self, image: &MetadataImage) -> GrantKeyChanges {
        let stored = acl::stored_by_item(image);
        let mut keys = GrantKeyChanges::new();
        for acl in &self.new_acls {
            let item = ClaimedItem::acl(acl);
            let value = match stored.get(&item) {
                Some(stored) => stored.version(),
                None => PENDING.to_owned(),
            };
            keys.insert(claims::key(self.node, &item), Some(value));
        }
        keys
    }

    /// Returns all changes as the records of one batch.
    pub(super) fn records(&self, mut random: &mut dyn Rng) -> Vec<Record> {
        let mut keys = self.keys_before.clone();
        keys.extend(self.keys_after.clone());

        let mut records: Vec<Record> = self.removed_acls.keys().map(|id| acls::removal(*id)).collect();
        for CredentialUpdate { user, hash, new } in &self.credentials {
            records.push(match new.clone() {
                Some(credential) => {
                    credentials::record(InitialCredential { user: user.clone(), hash: *hash, credential })
                }
                None => credentials::removal(user.clone(), *hash),
            });
        }
        for acl in &self.new_acls {
            let id = random_kafka_id(&mut random);
            keys.insert(claims::key(self.node, &ClaimedItem::acl(acl)), Some(fingerprint(id.as_bytes())));
            records.push(acls::record(id, acl.clone()));
        }

        for (key, value) in keys {
            records.push(config_record(&ConfigResource::cluster(), key, value).into());
        }
        records
    }
}
