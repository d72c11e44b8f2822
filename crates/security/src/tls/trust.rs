//! Trust decisions. webpki builds and validates certificate paths; this module adds what Java does differently.
//!
//! - Only CAs in the truststore vouch for others, and each certificate in it is trusted as itself.
//! - Issuers need the key usage `keyCertSign`. Extended key usages count only in the end entity.
//! - webpki cannot validate version 1 certificates and end entities with `CA:TRUE`, which common `openssl` commands
//!   produce. They are accepted if a trusted CA without name constraints signed them directly.
//!
//! The integration test `trust` compares the decisions with a JVM's, and lists the intended differences.

use std::cell::Cell;
use std::sync::LazyLock;
use std::time::Duration;

use rustls::pki_types::{CertificateDer, TrustAnchor, UnixTime};
use rustls::{CertificateError, DistinguishedName};
use webpki::{EndEntityCert, ExtendedKeyUsageValidator, KeyPurposeIdIter, VerifiedPath};

use super::algorithms::{self, PublicKey};
use super::certificate::{Certificate, CertificatePurpose};
use super::{constraints, der, rejected};

/// Maximum number of certificates that a peer may present (`jdk.tls.maxCertificateChainLength`).
const CHAIN_MAX: usize = 10;

/// Maximum size of the subjects in a request for a certificate. Java accepts handshake messages of up to 32 KiB
/// (`jdk.tls.maxHandshakeMessageSize`), and TLS cannot encode more than 64 KiB.
const SUBJECTS_BYTES_MAX: usize = 30 * 1024;

/// `None` for a certificate that is trusted only as itself.
fn anchor(certificate: &Certificate<'_>) -> Option<TrustAnchor<'static>> {
    let is_old_root = certificate.lacks_extensions() && certificate.is_self_issued();
    let bytes = CertificateDer::from(certificate.x509.as_raw());
    let anchor = webpki::anchor_from_trusted_cert(&bytes).ok()?;
    (is_old_root || certificate.may_issue()).then(|| anchor.to_owned())
}

/// Restores the sequence around a field of an anchor.
fn sequence(content: &[u8]) -> Vec<u8> {
    der::field(der::SEQUENCE, &[content])
}

/// Content of a truststore. The default trusts nobody.
#[derive(Default)]
pub(super) struct Trust {
    pub(super) certificates: Vec<Vec<u8>>,
    /// Subjects of the certificates, by which clients choose their own. Empty, which means any, if they are too many.
    pub(super) subjects: Vec<DistinguishedName>,
    anchors: Vec<TrustAnchor<'static>>,
}

impl Trust {
    /// Skips certificates that cannot be parsed.
    pub(super) fn new(certificates: impl IntoIterator<Item = Vec<u8>>) -> Self {
        let mut trust = Self::default();
        for bytes in certificates {
            let Ok(certificate) = Certificate::parse(&bytes) else { continue };
            trust.anchors.extend(anchor(&certificate));
            trust.subjects.push(certificate.x509.subject().as_raw().to_vec().into());
            trust.certificates.push(bytes);
        }
        // Each has a length of two bytes.
        if trust.subjects.iter().map(|name| name.as_ref().len() + 2).sum::<usize>() > SUBJECTS_BYTES_MAX {
            trust.subjects = Vec::new();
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
        Self { anchors: webpki_roots::TLS_SERVER_ROOTS.to_vec(), ..Self::default() }
    }

    /// Decides whether a certificate is trusted. `others` are the rest of its chain, in any order.
    pub(super) fn verify(
        &self,
        end_entity: &Certificate<'_>,
        others: &[CertificateDer<'_>],
        purpose: CertificatePurpose,
        now_seconds: i64,
    ) -> Result<(), CertificateError> {
        if others.len() >= CHAIN_MAX {
            return Err(rejected("the chain has more than 10 certificates"));
        }
        if self.certificates.iter().any(|trusted| trusted == end_entity.x509.as_raw()) {
            return end_entity.check_validity(now_seconds);
        }
        if end_entity.lacks_extensions() || end_entity.is_marked_as_ca() {
            self.verify_direct_issuer(end_entity, now_seconds)?;
        } else {
            self.verify_path(end_entity, others, purpose, now_seconds)?;
        }
        end_entity.check_purpose(purpose)
    }

    fn verify_path(
        &self,
        end_entity: &Certificate<'_>,
        others: &[CertificateDer<'_>],
        purpose: CertificatePurpose,
        now_seconds: i64,
    ) -> Result<(), CertificateError> {
        let bytes = CertificateDer::from(end_entity.x509.as_raw());
        let now = UnixTime::since_unix_epoch(Duration::from_secs(u64::try_from(now_seconds).unwrap_or(0)));
        // The callback can return only errors of webpki.
        let reason = Cell::new(None);
        let check = |path: &VerifiedPath<'_>| {
            check_issuers(path, end_entity, purpose).map_err(|error| {
                reason.set(Some(error));
                webpki::Error::UnknownIssuer
            })
        };
        let verified = EndEntityCert::try_from(&bytes).and_then(|first| {
            first
                .verify_for_usage(&algorithms::ALL, &self.anchors, others, now, AnyUsage, None, Some(&check))
                .map(drop)
        });
        verified.map_err(|error| reason.take().unwrap_or_else(|| translate(error)))
    }

    fn verify_direct_issuer(
        &self,
        end_entity: &Certificate<'_>,
        now_seconds: i64,
    ) -> Result<(), CertificateError> {
        let is_issuer = |anchor: &&TrustAnchor<'_>| {
            anchor.name_constraints.is_none()
                && sequence(&anchor.subject) == end_entity.x509.issuer().as_raw()
        };
        let mut verified = Err(rejected(
            "the truststore does not contain the issuer of the certificate, as it must for one with version 1 or CA:TRUE",
        ));
        for anchor in self.anchors.iter().filter(is_issuer) {
            let key = sequence(&anchor.subject_public_key_info);
            verified = verified.or_else(|_| end_entity.check_signature(PublicKey::parse(&key)?));
        }
        verified?;
        end_entity.check_validity(now_seconds)?;
        end_entity.check_extensions()
    }
}

/// Leaves extended key usages to [`Certificate::check_purpose`].
struct AnyUsage;

impl ExtendedKeyUsageValidator for AnyUsage {
    fn validate(&self, mut usages: KeyPurposeIdIter<'_, '_>) -> Result<(), webpki::Error> {
        usages.try_for_each(|usage| usage.map(drop))
    }
}

/// Applies Java's further rules to a path that webpki has validated.
fn check_issuers(
    path: &VerifiedPath<'_>,
    end_entity: &Certificate<'_>,
    purpose: CertificatePurpose,
) -> Result<(), CertificateError> {
    for issuer in path.intermediate_certificates() {
        let bytes = issuer.der();
        let issuer = Certificate::parse(&bytes)?;
        if !issuer.may_issue() {
            return Err(rejected(NOT_A_CA));
        }
        issuer.check_extensions()?;
        issuer
            .name_constraints()
            .map_or(Ok(()), |limits| constraints::check_common_name(limits, end_entity))?;
    }
    // Java ignores the constraints of an anchor, so a common name counts only where it can serve as a host name.
    let limits = path.anchor().name_constraints.as_deref().filter(|_| purpose == CertificatePurpose::Server);
    limits.map_or(Ok(()), |limits| constraints::check_common_name(&sequence(limits), end_entity))
}

const NOT_A_CA: &str = "an issuer in the chain is not a CA: it needs CA:TRUE and the key usage keyCertSign";

#[expect(clippy::wildcard_enum_match_arm, reason = "the other errors are reported by their names")]
fn translate(error: webpki::Error) -> CertificateError {
    use webpki::Error;
    match error {
        Error::UnknownIssuer => CertificateError::UnknownIssuer,
        Error::CertExpired { .. } => CertificateError::Expired,
        Error::CertNotValidYet { .. } => CertificateError::NotValidYet,
        Error::InvalidSignatureForPublicKey => CertificateError::BadSignature,
        Error::UnsupportedCriticalExtension => CertificateError::UnhandledCriticalExtension,
        Error::EndEntityUsedAsCa | Error::UnsupportedCertVersion => rejected(NOT_A_CA),
        Error::PathLenConstraintViolated => {
            rejected("the chain is longer than the path length of a CA allows")
        }
        Error::NameConstraintViolation => {
            rejected("a name of the certificate violates the name constraints of a CA")
        }
        Error::UnsupportedSignatureAlgorithmContext(_)
        | Error::UnsupportedSignatureAlgorithmForPublicKeyContext(_) => rejected(algorithms::UNSUPPORTED),
        other => CertificateError::Other(rustls::OtherError(std::sync::Arc::new(other))),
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
        let verified = Certificate::parse(&chain[0]).and_then(|first| {
            Trust::new([der(root)]).verify(&first, &others, CertificatePurpose::Client, NOW_SECONDS)
        });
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
        assert_no_damage_is_accepted(&root, &[der(&issuer.issue("leaf")), der(&issuer)]);
        // A CA as end entity does not go through webpki.
        assert_no_damage_is_accepted(&root, &[der(&issuer)]);
    }

    fn assert_no_damage_is_accepted(root: &Identity, chain: &[Vec<u8>]) {
        assert_eq!(verify(root, chain), Ok(()));
        for (position, bytes) in chain.iter().enumerate() {
            for (index, mask) in (0..bytes.len()).flat_map(|index| [(index, 0x01), (index, 0x80)]) {
                let mut damaged = chain.to_vec();
                damaged[position][index] ^= mask;
                assert!(verify(root, &damaged).is_err(), "certificate {position}, byte {index}, mask {mask}");
            }
        }
    }

    #[test]
    fn the_work_for_a_chain_is_limited() {
        let root = Identity::ca("ca");
        // Each of them could be the issuer of each other one.
        let chain: Vec<_> = (0..=CHAIN_MAX).map(|_| der(&Identity::ca("ca"))).collect();
        assert!(verify(&root, &chain).is_err_and(|reason| reason.contains("more than 10")));
        assert!(verify(&root, &chain[1..]).is_err());
    }
}
