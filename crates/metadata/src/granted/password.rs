//! The hashes that stand for a password in a declaration. The starting node computes them, so the controller never sees
//! the password, and spends no time on hashing it.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use rand::{Rng, RngExt as _};
use serde::{Deserialize, Serialize};

use super::claims::GrantClaims;
use super::history::{PasswordVerifier, UserHistory};
use super::{HASHES, ITERATIONS};
use crate::MetadataImage;
use klamm_base::types::NodeId;
use klamm_security::sasl::scram::{Credential, Hash};

/// Password of the options.
pub trait OptionsPassword {
    /// `SaltedPassword` of RFC 5802.
    fn salted(&self, hash: Hash, salt: &[u8], iterations: NonZeroU32) -> Vec<u8>;
}

impl OptionsPassword for String {
    fn salted(&self, hash: Hash, salt: &[u8], iterations: NonZeroU32) -> Vec<u8> {
        hash.salt(self, salt, iterations)
    }
}

#[derive(Clone, Serialize, Deserialize)]
struct ScramKeys {
    stored_key: Vec<u8>,
    server_key: Vec<u8>,
}

impl ScramKeys {
    fn new(password: &impl OptionsPassword, hash: Hash, salt: &[u8]) -> Self {
        let salted = password.salted(hash, salt, ITERATIONS);
        let credential = Credential::from_salted(hash, &salted, Vec::new(), ITERATIONS);
        Self { stored_key: credential.stored_key, server_key: credential.server_key }
    }
}

/// A password's credentials, and its hashes for comparing it with the user's history.
#[derive(Clone, Serialize, Deserialize)]
pub struct HashedPassword {
    salt: Vec<u8>,
    sha256: ScramKeys,
    sha512: ScramKeys,
    /// One for each combination of mechanism, salt and iterations in the history.
    verifiers: Vec<PasswordVerifier>,
}

impl HashedPassword {
    fn new(password: &impl OptionsPassword, salt: Vec<u8>, history: &UserHistory) -> Self {
        let sha256 = ScramKeys::new(password, Hash::Sha256, &salt);
        let sha512 = ScramKeys::new(password, Hash::Sha512, &salt);
        let mut hashed = Self { salt, sha256, sha512, verifiers: Vec::new() };
        hashed.verifiers = HASHES.map(|hash| PasswordVerifier::of(hash, hashed.credential(hash))).into();

        for verifier in history.verifiers() {
            if !hashed.can_compare(verifier) {
                hashed.verifiers.push(PasswordVerifier {
                    digest: Some(verifier.digest_of(password)),
                    ..verifier.clone()
                });
            }
        }
        hashed
    }

    pub(super) fn credential(&self, hash: Hash) -> Credential {
        let keys = match hash {
            Hash::Sha256 => &self.sha256,
            Hash::Sha512 => &self.sha512,
        };
        Credential {
            salt: self.salt.clone(),
            stored_key: keys.stored_key.clone(),
            server_key: keys.server_key.clone(),
            iterations: ITERATIONS,
        }
    }

    /// True if the password was hashed with the parameters of this verifier.
    pub(super) fn can_compare(&self, verifier: &PasswordVerifier) -> bool {
        self.verifiers.iter().any(|own| {
            own.hash == verifier.hash && own.salt == verifier.salt && own.iterations == verifier.iterations
        })
    }

    pub(super) fn matches(&self, verifier: &PasswordVerifier) -> bool {
        debug_assert!(
            verifier.digest.is_none() || self.can_compare(verifier),
            "a hash of the password is missing"
        );
        self.verifiers.contains(verifier)
    }
}

/// Hashes the passwords of a node's options, by user. Each costs some milliseconds.
pub fn hash_passwords(
    image: &MetadataImage,
    node: NodeId,
    users: &[(String, impl OptionsPassword)],
    random: &mut dyn Rng,
) -> BTreeMap<String, HashedPassword> {
    let claims = GrantClaims::of(image);
    let mut hashed = BTreeMap::new();
    for (user, password) in users {
        let history = UserHistory::of(image, &claims, user);
        let salt = salt_for(&history, node, random);
        hashed.insert(user.clone(), HashedPassword::new(password, salt, &history));
    }
    hashed
}

/// Nodes share a salt where they can, so that a start hashes a password only once for each mechanism.
pub(super) fn salt_for(history: &UserHistory, node: NodeId, random: &mut dyn Rng) -> Vec<u8> {
    match history.given.get(&node).or_else(|| history.given.values().next()) {
        Some(verifier) => verifier.salt.clone(),
        None => random.random::<[u8; 16]>().to_vec(),
    }
}
