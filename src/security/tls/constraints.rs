//! Name constraints of CAs (RFC 5280, 4.2.1.10), as Java's `NameConstraintsExtension` applies them.

use std::mem::discriminant;
use std::net::IpAddr;

use rustls::CertificateError;
use x509_parser::extensions::{GeneralName, GeneralSubtree, NameConstraints};
use x509_parser::prelude::FromDer as _;

use super::certificate::Certificate;
use super::names::Canonical;
use super::{der, hosts, rejected};

pub(super) fn parse(extension: &[u8]) -> Result<NameConstraints<'_>, CertificateError> {
    let (_, limits) = NameConstraints::from_der(extension).map_err(|_| CertificateError::BadEncoding)?;
    let lists = [&limits.permitted_subtrees, &limits.excluded_subtrees];
    // The parser drops a list that it cannot read.
    let is_whole = der::fields(extension)
        .is_some_and(|fields| fields.len() == lists.into_iter().flatten().count())
        && !lists.into_iter().flatten().flatten().any(|tree| matches!(tree.base, GeneralName::Invalid(..)));
    if is_whole { Ok(limits) } else { Err(CertificateError::BadEncoding) }
}

/// Checks all names of a certificate. The common name can count as a host name, unless there is one of its kind.
pub(super) fn check(
    extension: &[u8],
    certificate: &Certificate<'_>,
    with_common_name: bool,
) -> Result<(), CertificateError> {
    let limits = parse(extension)?;
    let common_name = certificate.common_name().filter(|_| with_common_name);
    let address = common_name.as_deref().and_then(|name| name.parse::<IpAddr>().ok()).map(hosts::octets);
    let host = match &address {
        Some(address) => Some(GeneralName::IPAddress(address)),
        None => common_name.as_deref().filter(|name| hosts::is_pattern(name)).map(GeneralName::DNSName),
    };
    let subject = certificate.x509.subject();
    let mut names = certificate.alternative_names()?.to_vec();
    if names.is_empty() {
        names.extend(
            subject.iter_email().filter_map(|email| email.as_str().ok()).map(GeneralName::RFC822Name),
        );
    }
    names.extend(host.filter(|host| !names.iter().any(|name| discriminant(name) == discriminant(host))));
    names.extend(subject.iter().next().map(|_| GeneralName::DirectoryName(subject.clone())));
    let is_allowed = names.iter().all(|name| is_allowed(&limits, name));
    is_allowed
        .then_some(())
        .ok_or_else(|| rejected("a name of the certificate violates the name constraints of a CA"))
}

fn is_allowed(limits: &NameConstraints<'_>, name: &GeneralName<'_>) -> bool {
    let mut permitted = of_kind(limits.permitted_subtrees.as_deref(), name).peekable();
    let mut excluded = of_kind(limits.excluded_subtrees.as_deref(), name);
    let covers = |base: &GeneralName<'_>| matches!((name, base), (GeneralName::DNSName(pattern), GeneralName::DNSName(host)) if hosts::matches(pattern, host));
    !matches!(name, GeneralName::Invalid(..))
        && (permitted.peek().is_none() || permitted.any(|base| contains(base, name) == Some(true)))
        && excluded.all(|base| contains(base, name) == Some(false) && !covers(base))
}

fn of_kind<'a>(
    trees: Option<&'a [GeneralSubtree<'a>]>,
    name: &'a GeneralName<'a>,
) -> impl Iterator<Item = &'a GeneralName<'a>> {
    trees
        .into_iter()
        .flatten()
        .map(|tree| &tree.base)
        .filter(move |base| discriminant(*base) == discriminant(name))
}

/// True if a name lies in the subtree; `None` for kinds of names that are not supported.
fn contains(base: &GeneralName<'_>, name: &GeneralName<'_>) -> Option<bool> {
    Some(match (base, name) {
        (GeneralName::DNSName(base), GeneralName::DNSName(name)) => {
            let name = name.trim_end_matches('.');
            base.is_empty() || is_in_domain(base, name) || is_in_domain(&format!(".{base}"), name)
        }
        (GeneralName::RFC822Name(base), GeneralName::RFC822Name(name)) => {
            base.eq_ignore_ascii_case(name) || is_in_domain(base, name.rsplit_once('@')?.1)
        }
        (GeneralName::IPAddress(base), GeneralName::IPAddress(address)) => {
            let (network, mask) = base.split_at(base.len() / 2);
            let mut bytes = network.iter().zip(*address).zip(mask);
            network.len() == address.len()
                && bytes.all(|((network, address), mask)| (network ^ address) & mask == 0)
        }
        (GeneralName::DirectoryName(base), GeneralName::DirectoryName(name)) => {
            Canonical::of(name).starts_with(&Canonical::of(base))
        }
        _ => return None,
    })
}

/// A domain with a leading dot stands for the hosts below it, any other for one host.
fn is_in_domain(domain: &str, host: &str) -> bool {
    let (domain, host) = (domain.to_ascii_lowercase(), host.to_ascii_lowercase());
    if domain.starts_with('.') { host.ends_with(&domain) } else { host == domain }
}
