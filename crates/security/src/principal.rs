//! Users, as Apache Kafka names them: `User:alice`.

use std::fmt;
use std::sync::Arc;

/// Type of all principals that a broker makes. Other types may stand in ACLs, and match nobody.
const USER: &str = "User";
/// Name of a client that did not authenticate. ACLs and `super.users` may contain it as any other name.
const ANONYMOUS: &str = "ANONYMOUS";
/// Super user as which nodes that were started with `--user` authenticate to each other. No SCRAM user has this name.
pub const NODE_USER: &str = "__klamm_node";

/// A user with its type, `User:alice` as text.
///
/// Names are case-sensitive. A name may contain colons: the first one ends the type.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Principal {
    text: Arc<str>,
    type_bytes: usize,
}

impl Principal {
    /// Principal of the type `User`.
    #[must_use]
    pub fn user(name: &str) -> Self {
        Self::new(USER, name)
    }

    /// Principal of any type.
    #[must_use]
    pub fn new(kind: &str, name: &str) -> Self {
        Self { text: format!("{kind}:{name}").into(), type_bytes: kind.len() }
    }

    /// Principal of clients that did not authenticate.
    #[must_use]
    pub fn anonymous() -> Self {
        Self::user(ANONYMOUS)
    }

    /// Reads `TYPE:NAME`; `None` without a colon, a type or a name (`SecurityUtils.parseKafkaPrincipal`).
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (kind, name) = text.split_once(':')?;
        (!kind.is_empty() && !name.is_empty()).then(|| Self::new(kind, name))
    }

    /// Text before the first colon.
    #[must_use]
    pub fn kind(&self) -> &str {
        &self.text[..self.type_bytes]
    }

    /// Text after the first colon.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.text[self.type_bytes + 1..]
    }

    /// The whole: `User:alice`.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// True for a client that did not authenticate.
    #[must_use]
    pub fn is_anonymous(&self) -> bool {
        self.kind() == USER && self.name() == ANONYMOUS
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl fmt::Debug for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_colon_ends_the_type() {
        let principal = Principal::parse("User:CN=a:b").expect("a principal");
        assert_eq!((principal.kind(), principal.name()), ("User", "CN=a:b"));
        assert_eq!(principal, Principal::user("CN=a:b"));
        for text in ["", "alice", ":alice", "User:"] {
            assert_eq!(Principal::parse(text), None, "{text}");
        }
        assert!(Principal::anonymous().is_anonymous());
        assert!(!Principal::new("Group", "ANONYMOUS").is_anonymous());
    }
}
