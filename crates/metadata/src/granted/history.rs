//! Recorded facts about one user. The keys begin with `klamm.granted.user.<name in base64>.`:
//!
//! | rest of the key | value |
//! |---|---|
//! | `edit.<number>.<node>` | an [`Edit`] that this node was the first to start with |
//! | `node.<node>` | `<number>.<node>` of the edit that this node's options equal, and the highest number at that time |
//! | `ended` | the latest credentials that the API has written or ended, each with who replaced or deleted it |
//!
//! Nodes that start together thus never overwrite each other's edits.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;
use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;

use super::HASHES;
use super::claims::{Claims, Item, NAMED, PENDING, fingerprint};
use crate::image::{ConfigResource, Credential, Image};
use klamm_base::types::NodeId;
use klamm_config::dynamic::GRANTED;
use klamm_security::sasl::scram::Hash;

/// Number and author of an edit. The highest one is the latest.
pub(super) type Revision = (u64, NodeId);

/// Number of an edit that was overridden before it was recorded. Its author is negative if that was the API.
pub(super) const OVERRIDDEN: u64 = 0;
/// Revision of the password that an earlier release stored.
pub(super) const IMPORTED: Revision = (1, -1);
/// Limits of the ended credentials that are remembered. Clients use salts of at most 64 bytes.
const ENDED_MAX: usize = 32;
const SALT_BYTES_MAX: usize = 256;

/// Recognizes a password. It is the digest of a SCRAM credential's stored key, so a guess costs as much as for that.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Verifier {
    pub hash: Hash,
    pub salt: Vec<u8>,
    pub iterations: NonZeroU32,
    pub digest: String,
}

impl Verifier {
    pub fn of(hash: Hash, credential: &Credential) -> Option<Self> {
        let credential = credential.to_scram()?;
        let digest = fingerprint(&credential.stored_key);
        Some(Self { hash, salt: credential.salt, iterations: credential.iterations, digest })
    }

    fn encode(&self) -> String {
        format!("{},{},{},{}", self.hash.code(), BASE64.encode(&self.salt), self.iterations, self.digest)
    }

    fn decode(text: &str) -> Option<Self> {
        let mut fields = text.split(',');
        Some(Self {
            hash: Hash::from_code(fields.next()?.parse().ok()?)?,
            salt: BASE64.decode(fields.next()?).ok()?,
            iterations: fields.next()?.parse().ok()?,
            digest: fields.next()?.to_owned(),
        })
    }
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
    fn parse(name: &str) -> Option<Self> {
        [Self::Options, Self::Shared, Self::Api].into_iter().find(|one| one.name() == name)
    }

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
        let password = self.password.as_ref().map(|verifier| format!(",{}", verifier.encode()));
        let state = if self.is_pending { PENDING } else { "done" };
        format!("{state},{},{}{}", self.owner.name(), BASE64.encode(&self.salt), password.unwrap_or_default())
    }

    fn decode(text: &str) -> Option<Self> {
        let mut fields = text.splitn(4, ',');
        let (state, owner, salt) = (fields.next()?, fields.next()?, BASE64.decode(fields.next()?).ok()?);
        let owner = Owner::parse(owner)?;
        let password = match fields.next() {
            None => None,
            Some(verifier) => Some(Verifier::decode(verifier)?),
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
    /// Former passwords with who ended them, latest first.
    pub(super) ended: Vec<(Owner, Verifier)>,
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

fn position(text: &str) -> Option<(Revision, u64)> {
    let (edit, highest) = text.split_once(',')?;
    revision(edit).zip(highest.parse().ok())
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
        let mut positions = BTreeMap::new();
        for (key, value) in values_under(image, prefix(user)) {
            if let Some(edit) = key.strip_prefix("edit.") {
                history.edits.extend(revision(edit).zip(Edit::decode(value)));
            } else if let Some(node) = key.strip_prefix("node.") {
                positions.extend(node.parse::<NodeId>().ok().zip(position(value)));
            } else if key == "ended" {
                let entries = value.split(';').filter_map(|entry| entry.split_once(','));
                history.ended.extend(
                    entries.filter_map(|(by, verifier)| Owner::parse(by).zip(Verifier::decode(verifier))),
                );
            }
        }
        // A later edit of the node's own replaces its recorded position.
        for &(number, author) in history.edits.keys() {
            if positions.get(&author).is_none_or(|(_, highest)| number > *highest) {
                positions.insert(author, ((number, author), number));
            }
        }
        history.positions = positions.into_iter().map(|(node, (revision, _))| (node, revision)).collect();
        history
    }

    /// Key and value that record an edit.
    pub(super) fn edit_entry(&self, (number, author): Revision, edit: &Edit) -> (String, String) {
        (format!("{}edit.{number}.{author}", prefix(&self.user)), edit.encode())
    }

    /// Key and value that record a node's position.
    pub(super) fn position_entry(&self, node: NodeId, (number, author): Revision) -> (String, String) {
        let highest = self.latest().map_or(number, |((highest, _), _)| highest);
        (format!("{}node.{node}", prefix(&self.user)), format!("{number}.{author},{highest}"))
    }

    /// Keys and values that record the end of these credentials. A password of the API that options end becomes an
    /// overridden edit, as it may have been copied into other options.
    pub(super) fn end_entries(&self, hashes: [Option<Hash>; 2], by: Owner) -> Vec<(String, String)> {
        let hashes = hashes.into_iter().flatten().filter(|hash| by == Owner::Api || !self.is_granted(*hash));
        let ended = hashes.filter_map(|hash| Some((by, Verifier::of(hash, self.credentials.get(&hash)?)?)));
        let ended: Vec<_> = ended.filter(|(_, verifier)| verifier.salt.len() <= SALT_BYTES_MAX).collect();
        let Some(&(_, first_author)) = self.edits.keys().next().filter(|_| !ended.is_empty()) else {
            return Vec::new();
        };
        let all = ended.iter().chain(&self.ended).take(ENDED_MAX);
        let all: Vec<_> = all.map(|(by, verifier)| format!("{},{}", by.name(), verifier.encode())).collect();
        let mut entries = vec![(format!("{}ended", prefix(&self.user)), all.join(";"))];
        for (count, (_, verifier)) in (1..).zip(ended).filter(|_| by != Owner::Api) {
            // No credential is written for it, so it has a salt that none has.
            let salt = verifier.digest.clone().into_bytes();
            let edit = Edit { password: Some(verifier), salt, owner: Owner::Api, is_pending: false };
            entries.push(self.edit_entry((OVERRIDDEN, first_author.min(0) - count), &edit));
        }
        entries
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
            None if !self.claims.is_empty() && self.claims.iter().all(|(_, value)| value != NAMED) => {
                Owner::Options
            }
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
