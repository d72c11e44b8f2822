//! Warnings about mistyped user names. Quotas, ACLs and credentials accept any name.

use std::collections::BTreeSet;
use std::io::{self, Write as _};

use klamm_base::text::similar;
use klamm_client::admin::access;
use klamm_client::cluster::Cluster;
use klamm_security::acl::Operation;

/// The users with SCRAM credentials; `None` if the caller may not list them. A cluster has no list of its other users.
pub(crate) struct Users(Option<BTreeSet<String>>);

impl Users {
    pub(crate) async fn of(cluster: &Cluster) -> Self {
        Self(if cluster.allows(Operation::Describe).await { access::users(cluster).await.ok() } else { None })
    }

    /// Warns if the name is not that of a user, but resembles one.
    pub(crate) fn warn_of_typo(&self, name: &str) -> io::Result<()> {
        let Some(meant) = self.meant_by(name) else { return Ok(()) };
        writeln!(io::stderr(), "Warning: there is no SCRAM user {name:?}. Did you mean {meant:?}?")
    }

    /// Warns of a principal that no client has. An ACL that denies it protects nothing.
    pub(crate) fn warn_of_principal(&self, principal: &str) -> io::Result<()> {
        match principal.split_once(':') {
            Some(("User", name)) => self.warn_of_typo(name),
            Some((_, name)) => writeln!(
                io::stderr(),
                "Warning: an ACL for {principal:?} has no effect in klamm, where every client has the principal type User. \
                 Did you mean {:?}?",
                format!("User:{name}")
            ),
            None => Ok(()),
        }
    }

    /// Reports a new user, as the command that changes a password also creates one.
    pub(crate) fn report_creation(&self, name: &str) -> io::Result<()> {
        if self.0.as_ref().is_none_or(|users| users.contains(name)) {
            return Ok(());
        }
        write!(io::stderr(), "Created the user {name:?}.")?;
        if let Some(meant) = self.meant_by(name) {
            write!(
                io::stderr(),
                " The password of {meant:?} is unchanged. If you meant that user, remove the new one with --delete-config."
            )?;
        }
        writeln!(io::stderr())
    }

    fn meant_by(&self, name: &str) -> Option<&str> {
        let users = self.0.as_ref().filter(|users| name != "*" && !users.contains(name))?;
        let principal = name.strip_prefix("User:").and_then(|name| users.get(name));
        principal.map(String::as_str).or_else(|| similar(name, users.iter().map(String::as_str)))
    }
}
