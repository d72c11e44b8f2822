//! Which node's options name a credential or an ACL. Metadata records do not say who wrote them, so each node stores a
//! claim as an internal key of the cluster's configuration: `klamm.granted.<node>.<item>`. Backups and snapshots keep it
//! like any other key.
//!
//! Its value identifies a credential's salt or an ACL's id, so that one which an administrator has replaced is not
//! mistaken for it.
//!
//! Claims to credentials stem from earlier releases. A user's [`History`](super::History) reads them.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use ring::digest::{SHA256, digest};

use crate::{ConfigResource, Image};
use klamm_base::types::NodeId;
use klamm_config::dynamic::{ConfigOp, GRANTED};
use klamm_security::acl::Acl;

/// Value of a claim while its item is being written, so that a crash leaves nothing unclaimed.
pub(super) const PENDING: &str = "pending";
/// Value for an item that a node's options name, but that none is known to have written. It lets the node revoke the item
/// once another one proves that, as from the `granted.json` of a node that is upgraded later.
const NAMED: &str = "named";

/// Digest of a user and mechanism, or of an ACL.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Item(String);

impl Item {
    pub fn credential(user: &str, mechanism: i8) -> Self {
        Self(fingerprint(format!("user {mechanism} {user}").as_bytes()))
    }

    pub fn acl(acl: &Acl) -> Self {
        let Acl { permission, principal, host, operation, resource_type, pattern_type, resource, .. } = acl;
        let codes = [permission.code(), operation.code(), resource_type.code(), pattern_type.code()];
        Self(fingerprint(serde_json::json!([codes, principal, host, resource]).to_string().as_bytes()))
    }
}

pub(super) fn fingerprint(bytes: &[u8]) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(&digest(&SHA256, bytes).as_ref()[..16])
}

/// Claims of all nodes, as one of them sees them.
#[derive(Clone, Debug)]
pub struct Claims {
    node_id: NodeId,
    values: BTreeMap<Item, BTreeMap<NodeId, String>>,
    /// Keys that have changed since [`Self::take_changes`].
    changes: BTreeMap<String, ConfigOp>,
}

impl Claims {
    pub fn of(image: &Image, node_id: NodeId) -> Self {
        let mut values = BTreeMap::<Item, BTreeMap<NodeId, String>>::new();
        for (key, value) in
            image.config(&ConfigResource::cluster()).into_iter().flat_map(|values| values.iter())
        {
            if let Some((node, item)) = key.strip_prefix(GRANTED).and_then(|rest| rest.split_once('.'))
                && let Ok(node) = node.parse()
            {
                values.entry(Item(item.to_owned())).or_default().insert(node, value.clone());
            }
        }
        Self { node_id, values, changes: BTreeMap::new() }
    }

    /// Items that this node's options named at its last start.
    pub fn own(&self) -> Vec<Item> {
        self.values
            .iter()
            .filter(|(_, nodes)| nodes.contains_key(&self.node_id))
            .map(|(item, _)| item.clone())
            .collect()
    }

    /// Each node's claim to an item.
    pub(super) fn values_of(&self, item: &Item) -> BTreeMap<NodeId, String> {
        self.values.get(item).cloned().unwrap_or_default()
    }

    /// True if the item with this salt or id stems from the options of any node.
    pub fn is_granted(&self, item: &Item, version: &[u8]) -> bool {
        let version = fingerprint(version);
        self.values
            .get(item)
            .is_some_and(|nodes| nodes.values().any(|value| value == PENDING || *value == version))
    }

    /// True if this node removes the item unless its options name it: they did before, or only those of nodes that
    /// have left the cluster.
    pub fn is_revocable(&self, item: &Item, version: &[u8], is_member: impl Fn(NodeId) -> bool) -> bool {
        let decides = |nodes: &BTreeMap<NodeId, String>| {
            nodes.contains_key(&self.node_id) || !nodes.keys().copied().any(is_member)
        };
        self.is_granted(item, version) && self.values.get(item).is_some_and(decides)
    }

    /// Claims the item with this salt or id, or one that is about to be written.
    pub fn claim(&mut self, item: Item, version: Option<&[u8]>) {
        self.set(item, version.map_or_else(|| PENDING.to_owned(), fingerprint));
    }

    /// Notes that this node's options name an item of unknown origin.
    pub fn name(&mut self, item: Item) {
        self.set(item, NAMED.to_owned());
    }

    fn set(&mut self, item: Item, value: String) {
        let key = key(self.node_id, &item);
        if self.values.entry(item).or_default().insert(self.node_id, value.clone()).as_ref() != Some(&value) {
            self.changes.insert(key, ConfigOp::Set(value));
        }
    }

    /// Removes this node's claim to an item.
    pub fn withdraw(&mut self, item: &Item) {
        if self.values.get_mut(item).and_then(|nodes| nodes.remove(&self.node_id)).is_some() {
            self.changes.insert(key(self.node_id, item), ConfigOp::Delete);
        }
    }

    /// Removes the claims of all nodes to an item.
    pub fn release(&mut self, item: &Item) {
        let nodes = self.values.remove(item).unwrap_or_default().into_keys();
        self.changes.extend(nodes.map(|node| (key(node, item), ConfigOp::Delete)));
    }

    pub fn take_changes(&mut self) -> Vec<(String, ConfigOp)> {
        std::mem::take(&mut self.changes).into_iter().collect()
    }
}

fn key(node: NodeId, item: &Item) -> String {
    format!("{GRANTED}{node}.{}", item.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_revokes_what_it_or_a_former_member_granted_unless_it_was_replaced() {
        let (mut claims, bob) = (Claims::of(&Image::empty(), 1), Item::credential("bob", 1));
        assert!(!claims.is_revocable(&bob, b"salt", |_| false), "an administrator's user");
        claims.claim(bob.clone(), None);
        assert!(claims.is_revocable(&bob, b"salt", |_| true), "a crash before the second write");
        claims.claim(bob.clone(), Some(b"salt"));
        assert!(
            claims.is_revocable(&bob, b"salt", |_| true) && !claims.is_revocable(&bob, b"other", |_| true)
        );
        claims.node_id = 2;
        assert!(
            !claims.is_revocable(&bob, b"salt", |_| true)
                && claims.is_revocable(&bob, b"salt", |node| node == 2)
        );
    }

    #[test]
    fn a_node_that_was_upgraded_before_the_granting_one_revokes_too() {
        let (mut claims, bob) = (Claims::of(&Image::empty(), 2), Item::credential("bob", 1));
        claims.name(bob.clone());
        assert!(!claims.is_revocable(&bob, b"salt", |_| true), "it may be an administrator's");
        claims.node_id = 1;
        claims.claim(bob.clone(), Some(b"salt"));
        claims.node_id = 2;
        assert!(claims.is_revocable(&bob, b"salt", |_| true));
    }

    #[test]
    fn the_stored_key_never_changes() {
        // The first half of the SHA-256 digest of "user 1 bob", from Python's hashlib.
        assert_eq!(key(3, &Item::credential("bob", 1)), "klamm.granted.3.yOr94kzUumNrVfbmqZMtnw");
    }
}
