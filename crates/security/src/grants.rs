//! ACLs in words: `alice: read orders-*, write payments, group app`.
//!
//! - Before the colon is the user. `*` means everybody.
//! - Each right is an operation and a resource: `read orders`, `create cluster`, `write transaction pay-1`. Without a type
//!   it is a topic; `group app` is short for `read group app`.
//! - A `*` at the end of a name means all names that begin so.
//! - `all` alone allows everything.

use std::fmt;

use super::acl::{AclParts, CLUSTER, EVERYBODY, Operation, PatternType, Permission, ResourceType, WILDCARD};
use super::principal::Principal;

/// Words for types of resources.
const TYPES: [(&str, ResourceType); 6] = [
    ("topic", ResourceType::Topic),
    ("group", ResourceType::Group),
    ("cluster", ResourceType::Cluster),
    ("transaction", ResourceType::TransactionalId),
    ("token", ResourceType::DelegationToken),
    ("user", ResourceType::User),
];

/// Rights of one user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    pub principal: String,
    pub rights: Vec<Right>,
}

/// Operation that is allowed on some resources.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Right {
    pub operation: Operation,
    pub resource_type: ResourceType,
    pub pattern_type: PatternType,
    pub resource: String,
}

/// Reason why a string is not a valid grant.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GrantError {
    #[error("expected USER: PERMISSION, PERMISSION, for example 'alice: read orders, group app'")]
    NoUser,
    #[error(
        "invalid permission {0}: expected an operation and a topic, for example 'read orders' or 'create cluster'"
    )]
    Right(String),
    #[error("unknown operation {0}: expected {operations}", operations = operations())]
    Operation(String),
}

fn word(operation: Operation) -> String {
    operation.name().to_lowercase().replace('_', "-")
}

fn operations() -> String {
    Operation::ALL.iter().map(|operation| word(*operation)).collect::<Vec<_>>().join(", ")
}

impl Grant {
    /// Reads a grant.
    ///
    /// # Errors
    /// A sentence with an example.
    pub fn parse(text: &str) -> Result<Self, GrantError> {
        // Names of certificates contain colons only rarely, and spaces follow the one that counts.
        let (user, rights) =
            text.split_once(": ").or_else(|| text.split_once(':')).ok_or(GrantError::NoUser)?;
        let principal = match user.trim() {
            "" => return Err(GrantError::NoUser),
            WILDCARD => EVERYBODY.to_owned(),
            user => Principal::user(user).to_string(),
        };
        let rights: Vec<Vec<Right>> =
            rights.split(',').map(|right| parse_rights(right.trim())).collect::<Result<_, _>>()?;
        Ok(Self { principal, rights: rights.concat() })
    }

    /// ACLs of the grant.
    pub fn acls(self) -> impl Iterator<Item = AclParts> {
        let principal = self.principal;
        self.rights.into_iter().map(move |right| AclParts {
            resource_type: right.resource_type,
            pattern_type: right.pattern_type,
            resource: right.resource,
            principal: principal.clone(),
            host: WILDCARD.to_owned(),
            operation: right.operation,
            permission: Permission::Allow,
        })
    }
}

fn parse_rights(text: &str) -> Result<Vec<Right>, GrantError> {
    let problem = || GrantError::Right(text.to_owned());
    let kind = |word: &str| TYPES.iter().find(|(name, _)| *name == word).map(|(_, kind)| *kind);
    let words: Vec<&str> = text.split_whitespace().collect();
    let (operation, resource_type, name) = match words[..] {
        ["all"] => {
            let every = |resource_type| right(Operation::All, resource_type, WILDCARD);
            return Ok(TYPES.iter().map(|(_, resource_type)| every(*resource_type)).collect());
        }
        ["group", name] => (Operation::Read, ResourceType::Group, name),
        [operation, "cluster"] => (parse_operation(operation)?, ResourceType::Cluster, CLUSTER),
        [operation, name] => (parse_operation(operation)?, ResourceType::Topic, name),
        [operation, word, name] => (parse_operation(operation)?, kind(word).ok_or_else(problem)?, name),
        _ => return Err(problem()),
    };
    if resource_type == ResourceType::Cluster && name != CLUSTER {
        return Err(problem());
    }
    Ok(vec![right(operation, resource_type, name)])
}

fn parse_operation(text: &str) -> Result<Operation, GrantError> {
    let found = Operation::ALL.iter().find(|operation| word(**operation) == text.to_lowercase());
    found.copied().ok_or_else(|| GrantError::Operation(text.to_owned()))
}

fn right(operation: Operation, resource_type: ResourceType, name: &str) -> Right {
    let name = if resource_type == ResourceType::Cluster { CLUSTER } else { name };
    let (pattern_type, name) = match name.strip_suffix('*') {
        Some(prefix) if !prefix.is_empty() => (PatternType::Prefixed, prefix),
        _ => (PatternType::Literal, name),
    };
    Right { operation, resource_type, pattern_type, resource: name.to_owned() }
}

impl fmt::Display for Right {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let operation = word(self.operation);
        let kind = TYPES.iter().find(|(_, kind)| *kind == self.resource_type).map_or("", |(name, _)| name);
        let star = if self.pattern_type == PatternType::Prefixed { "*" } else { "" };
        if self.resource_type == ResourceType::Cluster {
            return write!(f, "{operation} cluster");
        }
        // A topic needs no type, unless its name is a word of this language.
        let is_plain = self.resource_type == ResourceType::Topic && self.resource != "cluster";
        let kind = if is_plain { String::new() } else { format!("{kind} ") };
        write!(f, "{operation} {kind}{}{star}", self.resource)
    }
}

impl fmt::Display for Grant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let user =
            if self.principal == EVERYBODY { WILDCARD } else { self.principal.trim_start_matches("User:") };
        let rights: Vec<_> = self.rights.iter().map(ToString::to_string).collect();
        write!(f, "{user}: {}", rights.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn rights(text: &str) -> Vec<String> {
        let grant = Grant::parse(text).unwrap_or_else(|error| panic!("{text}: {error}"));
        let acls = grant.acls().map(|acl| {
            let AclParts { principal, operation, resource_type, pattern_type, resource, .. } = acl;
            format!("{principal} {operation} {resource_type} {pattern_type} {resource}")
        });
        acls.collect()
    }

    #[test]
    fn words_become_acls() {
        assert_eq!(
            rights("alice: read orders-*, write payments, group app, create cluster"),
            [
                "User:alice READ TOPIC PREFIXED orders-",
                "User:alice WRITE TOPIC LITERAL payments",
                "User:alice READ GROUP LITERAL app",
                "User:alice CREATE CLUSTER LITERAL kafka-cluster",
            ]
        );
        assert_eq!(rights("*: describe-configs *"), ["User:* DESCRIBE_CONFIGS TOPIC LITERAL *"]);
        assert_eq!(rights("CN=a:b: write transaction t"), ["User:CN=a:b WRITE TRANSACTIONAL_ID LITERAL t"]);
        assert_eq!(rights("admin: all").len(), 6);
    }

    #[test]
    fn errors_say_what_to_write() {
        for text in
            ["", "alice", ": read a", "alice:", "alice: read", "alice: read a b c", "alice: read cluster x"]
        {
            assert!(Grant::parse(text).is_err(), "{text}");
        }
        let error = Grant::parse("alice: reed orders").expect_err("no operation").to_string();
        assert!(error.contains("unknown operation reed: expected all, read, write"), "{error}");
    }

    proptest! {
        #![proptest_config(klamm_base::testing::properties(256))]

        #[test]
        fn grants_are_written_as_they_are_read(
            user in "[a-z]{1,5}",
            rights in prop::collection::vec(
                (prop::sample::select(Operation::ALL), prop::sample::select(&TYPES[..]), "[a-z]{1,7}[*]?"),
                1..4,
            ),
        ) {
            let rights = rights.into_iter().map(|(operation, (_, kind), name)| right(operation, kind, &name));
            let grant = Grant { principal: format!("User:{user}"), rights: rights.collect() };
            prop_assert_eq!(Grant::parse(&grant.to_string()), Ok(grant));
        }
    }
}
