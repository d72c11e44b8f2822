//! Recorded facts about one user. The keys begin with `klamm.granted.user.<name in base64>.`:
//!
//! | rest of the key | value |
//! |---|---|
//! | `edit.<number>.<node>` | an [`Edit`] that this node was the first to start with |
//! | `node.<node>` | `<number>.<node>` of another node's edit, which this node's options have reached |
//!
//! Nodes that start together thus never overwrite each other's edits.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;

use super::HASHES;
use super::claims::{Claims, Item, PENDING, fingerprint};
use crate::image::{ConfigResource, Credential, Image};
use klamm_base::types::NodeId;
use klamm_config::dynamic::GRANTED;
use klamm_security::sasl::scram::Hash;

/// Number and author of an edit. The highest one is the latest.
pub(super) type Revision = (u64, NodeId);

/// Number of an edit that was overridden before the history began.
pub(super) const OVERRIDDEN: u64 = 0;
/// Revision of the password that an earlier release stored.
pub(super) const IMPORTED: Revision = (1, -1);

/// Recognizes a password. It is the digest of a SCRAM credential's stored key, so a guess costs as much as for that.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Verifier {
    pub hash: Hash,
    pub salt: Vec<u8>,
    pub digest: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Owner {
    /// Options created the user or replaced the password, and remove all credentials.
    Options,
    /// Options name a user who has credentials of another origin, and remove only their own.
    Shared,
    /// The API created the user, and treats the mechanisms separately.
    Api,
}

impl Owner {
    fn name(self) -> &'static str {
        match self {
            Self::Options => "options",
            Self::Shared => "shared",
            Self::Api => "api",
        }
    }
}

/// Change of a user in the options.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Edit {
    /// `None` for a removal.
    pub password: Option<Verifier>,
    /// Salt of the credentials that are written for it, by which the controller tells them from an administrator's.
    pub salt: Vec<u8>,
    pub owner: Owner,
    /// True until the credentials agree with it, or the API overrides it.
    pub is_pending: bool,
}

impl Edit {
    fn encode(&self) -> String {
        let password = self.password.as_ref().map(|Verifier { hash, salt, digest }| {
            format!(",{},{},{digest}", hash.code(), BASE64.encode(salt))
        });
        let state = if self.is_pending { PENDING } else { "done" };
        format!("{state},{},{}{}", self.owner.name(), BASE64.encode(&self.salt), password.unwrap_or_default())
    }

    fn decode(text: &str) -> Option<Self> {
        let mut fields = text.split(',');
        let (state, owner, salt) = (fields.next()?, fields.next()?, BASE64.decode(fields.next()?).ok()?);
        let owner =
            [Owner::Options, Owner::Shared, Owner::Api].into_iter().find(|one| one.name() == owner)?;
        let password = match fields.next() {
            None => None,
            Some(code) => Some(Verifier {
                hash: Hash::from_code(code.parse().ok()?)?,
                salt: BASE64.decode(fields.next()?).ok()?,
                digest: fields.next()?.to_owned(),
            }),
        };
        Some(Self { password, salt, owner, is_pending: state == PENDING })
    }
}

/// All that the metadata says about one user.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    pub(super) user: String,
    pub(super) credentials: BTreeMap<Hash, Arc<Credential>>,
    pub(super) edits: BTreeMap<Revision, Edit>,
    /// The edit that each node's options had at its last start.
    pub(super) positions: BTreeMap<NodeId, Revision>,
    /// Values of the [`Claims`] with which earlier releases marked the credentials.
    pub(super) claims: Vec<(NodeId, String)>,
}

fn prefix(user: &str) -> String {
    format!("{GRANTED}user.{}.", BASE64.encode(user))
}

/// Values of the keys with a prefix, by the rest of the key.
fn values_under(image: &Image, prefix: String) -> impl Iterator<Item = (&str, &str)> {
    let values = image.config(&ConfigResource::cluster()).map(|values| values.range(prefix.clone()..));
    let values = values.into_iter().flatten();
    values.map_while(move |(key, value)| Some((key.strip_prefix(&prefix)?, value.as_str())))
}

fn revision(text: &str) -> Option<Revision> {
    let (number, node) = text.split_once('.')?;
    number.parse().ok().zip(node.parse().ok())
}

/// Users who have credentials or a history.
pub fn users(image: &Image) -> BTreeSet<String> {
    let recorded = values_under(image, format!("{GRANTED}user."))
        .filter_map(|(key, _)| String::from_utf8(BASE64.decode(key.split_once('.')?.0).ok()?).ok());
    recorded.chain(image.security.credentials().map(|(_, user, _)| user.to_owned())).collect()
}

impl History {
    pub fn of(image: &Image, claims: &Claims, user: &str) -> Self {
        let mut history = Self { user: user.to_owned(), ..Self::default() };
        for hash in HASHES {
            let credential = image.security.credential(hash.code(), user);
            history.credentials.extend(credential.map(|credential| (hash, Arc::clone(credential))));
            history.claims.extend(claims.values_of(&Item::credential(user, hash.code())));
        }
        for (key, value) in values_under(image, prefix(user)) {
            if let Some(edit) = key.strip_prefix("edit.") {
                history.edits.extend(revision(edit).zip(Edit::decode(value)));
            } else if let Some(node) = key.strip_prefix("node.") {
                history.positions.extend(node.parse::<NodeId>().ok().zip(revision(value)));
            }
        }
        for &revision in history.edits.keys() {
            let position = history.positions.entry(revision.1).or_insert(revision);
            *position = revision.max(*position);
        }
        history
    }

    /// Key and value that record an edit.
    pub(super) fn edit_entry(&self, (number, author): Revision, edit: &Edit) -> (String, String) {
        (format!("{}edit.{number}.{author}", prefix(&self.user)), edit.encode())
    }

    /// Key and value that record a node's position.
    pub(super) fn position_entry(&self, node: NodeId, (number, author): Revision) -> (String, String) {
        (format!("{}node.{node}", prefix(&self.user)), format!("{number}.{author}"))
    }

    pub(super) fn latest(&self) -> Option<(Revision, &Edit)> {
        self.edits.last_key_value().map(|(revision, edit)| (*revision, edit))
    }

    /// True if there is a credential for the mechanism, and options wrote it.
    pub(super) fn is_granted(&self, hash: Hash) -> bool {
        self.credentials.get(&hash).is_some_and(|credential| {
            self.edits.values().any(|edit| credential.salt == edit.salt)
                || self.claims.iter().any(|(_, value)| *value == fingerprint(&credential.salt))
        })
    }

    pub(super) fn owner(&self) -> Owner {
        let granted = HASHES.into_iter().filter(|hash| self.is_granted(*hash)).count();
        match self.latest() {
            _ if granted > 0 && granted == self.credentials.len() => Owner::Options,
            Some((_, edit)) => edit.owner,
            None if granted > 0 => Owner::Shared,
            None => Owner::Api,
        }
    }

    /// Claims of the nodes whose last start was one of an earlier release.
    pub(super) fn open_claims(&self) -> impl Iterator<Item = (NodeId, &str)> {
        let open = self.claims.iter().filter(|(node, _)| !self.positions.contains_key(node));
        open.map(|(node, value)| (*node, value.as_str()))
    }

    /// Nodes whose options named the user at their last start.
    pub(super) fn named_by(&self) -> impl Iterator<Item = NodeId> {
        let naming = self
            .positions
            .iter()
            .filter(|(_, position)| self.edits.get(position).is_some_and(|edit| edit.password.is_some()));
        naming.map(|(node, _)| *node).chain(self.open_claims().map(|(node, _)| node))
    }
}
