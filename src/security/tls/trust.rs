//! Trust decisions by the rules of Java's `PKIXValidator`.
//!
//! The verifier of rustls decides differently in both directions: it lets any trusted certificate issue others and
//! ignores key usages, and it rejects version 1 certificates and end entities with `CA:TRUE`, which common `openssl`
//! commands produce. The integration test `trust` compares these rules with a JVM's, and lists the intended differences.

use std::sync::LazyLock;

use rustls::pki_types::{CertificateDer, TrustAnchor};
use rustls::{CertificateError, DistinguishedName};
use x509_parser::prelude::FromDer as _;
use x509_parser::x509::X509Name;

use super::algorithms::PublicKey;
use super::certificate::{Certificate, Purpose};
use super::names::Canonical;
use super::{constraints, der, rejected};

/// Maximum number of certificates that a peer may present (`jdk.tls.maxCertificateChainLength`).
const CHAIN_MAX: usize = 10;
/// Limit of the certificates tried and signatures verified for one chain, which an unauthenticated peer chooses.
const STEPS_MAX: u32 = 64;

/// CA whose signatures are trusted.
struct Anchor {
    subject: Canonical,
    key: Vec<u8>,
    name_constraints: Option<Vec<u8>>,
}

impl Anchor {
    /// `None` for a certificate that is trusted only as itself.
    fn of(certificate: &Certificate<'_>) -> Option<Self> {
        let is_old_root = certificate.lacks_extensions() && certificate.is_self_issued();
        (is_old_root || certificate.path_length().is_some()).then(|| Self {
            subject: certificate.subject.clone(),
            key: certificate.x509.public_key().raw.to_vec(),
            name_constraints: certificate.name_constraints().map(<[u8]>::to_vec),
        })
    }

    fn bundled(root: &TrustAnchor<'_>) -> Option<Self> {
        let sequence = |content: &[u8]| der::field(der::SEQUENCE, &[content]);
        let subject = sequence(&root.subject);
        Some(Self {
            subject: Canonical::of(&X509Name::from_der(&subject).ok()?.1),
            key: sequence(&root.subject_public_key_info),
            name_constraints: root.name_constraints.as_deref().map(sequence),
        })
    }
}

/// Content of a truststore. The default trusts nobody.
#[derive(Default)]
pub(super) struct Trust {
    pub(super) certificates: Vec<Vec<u8>>,
    /// Subjects of the certificates, by which clients choose their own.
    pub(super) subjects: Vec<DistinguishedName>,
    anchors: Vec<Anchor>,
}

impl Trust {
    /// Skips certificates that cannot be parsed.
    pub(super) fn new(certificates: impl IntoIterator<Item = Vec<u8>>) -> Self {
        let mut trust = Self::default();
        for bytes in certificates {
            let Ok(certificate) = Certificate::parse(&bytes) else { continue };
            trust.anchors.extend(Anchor::of(&certificate));
            trust.subjects.push(certificate.x509.subject().as_raw().to_vec().into());
            trust.certificates.push(bytes);
        }
        trust
    }

    /// CAs of the operating system, or those of `SSL_CERT_FILE` and `SSL_CERT_DIR`. They are read at the first use.
    pub(super) fn system() -> &'static Self {
        static SYSTEM: LazyLock<Trust> = LazyLock::new(|| {
            let found = rustls_native_certs::load_native_certs();
            let trust = Trust::new(found.certs.iter().map(|certificate| certificate.to_vec()));
            if !trust.certificates.is_empty() {
                return trust;
            }
            // These variables replace the public CAs, so a typo in them must not bring those back.
            if ["SSL_CERT_FILE", "SSL_CERT_DIR"].iter().any(|name| std::env::var_os(name).is_some()) {
                tracing::error!(errors = ?found.errors, "no certificate in SSL_CERT_FILE or SSL_CERT_DIR, no server is trusted");
                return trust;
            }
            Trust::bundled()
        });
        &SYSTEM
    }

    /// Mozilla's CAs, for a system that has none.
    fn bundled() -> Self {
        Self {
            anchors: webpki_roots::TLS_SERVER_ROOTS.iter().filter_map(Anchor::bundled).collect(),
            ..Self::default()
        }
    }

    /// Decides whether a certificate is trusted. `others` are the rest of its chain, in any order.
    pub(super) fn verify(
        &self,
        end_entity: &Certificate<'_>,
        others: &[CertificateDer<'_>],
        purpose: Purpose,
        now_seconds: i64,
    ) -> Result<(), CertificateError> {
        if others.len() >= CHAIN_MAX {
            return Err(rejected("the chain has more than 10 certificates"));
        }
        if self.certificates.iter().any(|trusted| trusted == end_entity.x509.as_raw()) {
            return end_entity.check_validity(now_seconds);
        }
        let others: Vec<_> =
            others.iter().map(|bytes| Certificate::parse(bytes)).collect::<Result<_, _>>()?;
        let error = CertificateError::UnknownIssuer;
        let mut search =
            Search { anchors: &self.anchors, others: &others, purpose, now_seconds, steps: 0, error };
        if search.completes(&mut vec![end_entity]) {
            end_entity.check_purpose(purpose)
        } else {
            Err(search.error)
        }
    }
}

/// Depth-first search for a valid path from an end entity to an anchor.
struct Search<'a> {
    anchors: &'a [Anchor],
    others: &'a [Certificate<'a>],
    purpose: Purpose,
    now_seconds: i64,
    steps: u32,
    /// The most telling reason so far.
    error: CertificateError,
}

impl<'a> Search<'a> {
    fn completes(&mut self, path: &mut Vec<&'a Certificate<'a>>) -> bool {
        let Some(&last) = path.last() else { return false };
        for anchor in self.anchors.iter().filter(|anchor| anchor.subject == last.issuer) {
            match self.validate(anchor, path) {
                Ok(()) => return true,
                Err(error) => {
                    // A bad signature usually means another CA of the same name.
                    if matches!(self.error, CertificateError::UnknownIssuer | CertificateError::BadSignature)
                    {
                        self.error = error;
                    }
                }
            }
        }
        for issuer in self.others.iter().filter(|other| other.subject == last.issuer) {
            if path.iter().any(|used| used.x509.as_raw() == issuer.x509.as_raw()) || self.step().is_err() {
                continue;
            }
            path.push(issuer);
            if self.completes(path) {
                return true;
            }
            path.pop();
        }
        false
    }

    fn step(&mut self) -> Result<(), CertificateError> {
        self.steps += 1;
        (self.steps <= STEPS_MAX)
            .then_some(())
            .ok_or_else(|| rejected("the chain has too many possible paths"))
    }

    /// Validates a path (RFC 5280, 6.1). It starts at the anchor, so that no unverified key or extension is used.
    fn validate(&mut self, anchor: &Anchor, path: &[&Certificate<'_>]) -> Result<(), CertificateError> {
        let mut issuer = PublicKey::parse(&anchor.key)?;
        let mut remaining_cas = u32::MAX;
        let mut name_constraints = Vec::new();
        for (depth, certificate) in path.iter().enumerate().rev() {
            self.step()?;
            certificate.check_signature(issuer)?;
            certificate.check_validity(self.now_seconds)?;
            certificate.check_extensions()?;
            let is_end_entity = depth == 0;
            if is_end_entity || !certificate.is_self_issued() {
                if let Some(limits) = &anchor.name_constraints {
                    // Java ignores these, so a common name counts only where it can serve as a host name.
                    constraints::check(
                        limits,
                        certificate,
                        is_end_entity && self.purpose == Purpose::Server,
                    )?;
                }
                name_constraints
                    .iter()
                    .try_for_each(|limits: &&[u8]| constraints::check(limits, certificate, true))?;
            }
            if is_end_entity {
                break;
            }
            let allowed = certificate.path_length().ok_or_else(|| {
                rejected("an issuer in the chain is not a CA: it needs CA:TRUE and the key usage keyCertSign")
            })?;
            remaining_cas = remaining_cas
                .checked_sub(u32::from(!certificate.is_self_issued()))
                .ok_or_else(|| rejected("the chain is longer than the path length of a CA allows"))?
                .min(allowed);
            name_constraints.extend(certificate.name_constraints());
            issuer = certificate.key;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, GeneralSubtree, IsCa, NameConstraints};

    use super::super::testing::{Identity, NOW_SECONDS};
    use super::super::{explain, pem};
    use super::*;

    fn der(identity: &Identity) -> Vec<u8> {
        pem::sections(&identity.certificate).expect("PEM").remove(0).der
    }

    fn verify(root: &Identity, chain: &[Vec<u8>]) -> Result<(), String> {
        let others: Vec<_> = chain[1..].iter().map(|bytes| CertificateDer::from(&bytes[..])).collect();
        let verified = Certificate::parse(&chain[0])
            .and_then(|first| Trust::new([der(root)]).verify(&first, &others, Purpose::Client, NOW_SECONDS));
        verified.map_err(|error| explain(&error.into()))
    }

    #[test]
    fn no_damaged_chain_is_accepted() {
        let root = Identity::ca("root");
        let issuer = Identity::new("issuer", Some(&root), |params| {
            params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
            let permitted_subtrees = vec![GeneralSubtree::DnsName("localhost".to_owned())];
            params.name_constraints =
                Some(NameConstraints { permitted_subtrees, excluded_subtrees: Vec::new() });
        });
        let chain = [der(&issuer.issue("leaf")), der(&issuer)];
        assert_eq!(verify(&root, &chain), Ok(()));
        for (position, bytes) in chain.iter().enumerate() {
            for (index, mask) in (0..bytes.len()).flat_map(|index| [(index, 0x01), (index, 0x80)]) {
                let mut damaged = chain.clone();
                damaged[position][index] ^= mask;
                assert!(
                    verify(&root, &damaged).is_err(),
                    "certificate {position}, byte {index}, mask {mask}"
                );
            }
        }
    }

    #[test]
    fn the_work_for_a_chain_is_limited() {
        let root = Identity::ca("ca");
        // Each of them could be the issuer of each other one.
        let chain: Vec<_> = (0..=CHAIN_MAX).map(|_| der(&Identity::ca("ca"))).collect();
        assert!(verify(&root, &chain).is_err_and(|reason| reason.contains("more than 10")));
        assert!(verify(&root, &chain[1..]).is_err_and(|reason| reason.contains("too many possible paths")));
    }

    #[test]
    fn all_bundled_roots_are_usable() {
        let trust = Trust::bundled();
        assert_eq!(trust.anchors.len(), webpki_roots::TLS_SERVER_ROOTS.len());
        for anchor in &trust.anchors {
            assert!(PublicKey::parse(&anchor.key).is_ok());
            assert!(
                anchor.name_constraints.as_deref().is_none_or(|limits| constraints::parse(limits).is_ok())
            );
        }
    }
}
