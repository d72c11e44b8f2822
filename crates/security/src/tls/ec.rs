//! Keys of elliptic curves as Java writes them: without the public key, which ring needs.

use x509_parser::der_parser::ber::BerObject;
use x509_parser::der_parser::der::parse_der;
use x509_parser::prelude::{FromDer as _, X509Certificate};

use super::der::{self, BIT_STRING, SEQUENCE, field};

const INTEGER: u8 = 0x02;
const OCTET_STRING: u8 = 0x04;
const OBJECT_IDENTIFIER: u8 = 0x06;
/// Field `publicKey` of `ECPrivateKey` (RFC 5915).
const PUBLIC_KEY: u8 = 0xa1;

/// Writes a PKCS#8 key. `algorithm` is the field of that name of another key.
fn encode(algorithm: &BerObject<'_>, secret: &[u8], public: Option<&[u8]>) -> Option<Vec<u8>> {
    let names = algorithm.as_sequence().ok()?.iter();
    let names: Result<Vec<_>, _> =
        names.map(|name| name.as_oid().map(|oid| field(OBJECT_IDENTIFIER, &[oid.as_bytes()]))).collect();
    let algorithm = field(SEQUENCE, &[&names.ok()?.concat()]);
    let public =
        public.map(|public| field(PUBLIC_KEY, &[&field(BIT_STRING, &[&[0], public])])).unwrap_or_default();
    let key = field(SEQUENCE, &[&field(INTEGER, &[&[1]]), &field(OCTET_STRING, &[secret]), &public]);
    Some(field(SEQUENCE, &[&field(INTEGER, &[&[0]]), &algorithm, &field(OCTET_STRING, &[&key])]))
}

/// Algorithm and secret of a PKCS#8 key.
fn decode(pkcs8: &[u8]) -> Option<(BerObject<'_>, Vec<u8>)> {
    let (_, info) = parse_der(pkcs8).ok()?;
    let [_, algorithm, key, ..] = &info.as_sequence().ok()?[..] else { return None };
    let (_, key) = parse_der(key.as_slice().ok()?).ok()?;
    let secret = key.as_sequence().ok()?.get(1)?.as_slice().ok()?.to_vec();
    Some((algorithm.clone(), secret))
}

/// Secret of a key in the format PKCS#8 or SEC1.
pub(super) fn secret(key: &[u8]) -> Option<Vec<u8>> {
    decode(key).map(|(_, secret)| secret).or_else(|| Some(der::fields(key)?.get(1)?.to_vec()))
}

/// Writes the public key of the certificate into a PKCS#8 key. `None` if this is no key of an elliptic curve.
pub(super) fn with_public_key(pkcs8: &[u8], certificate: &[u8]) -> Option<Vec<u8>> {
    let (algorithm, secret) = decode(pkcs8)?;
    let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
    encode(&algorithm, &secret, Some(&certificate.public_key().subject_public_key.data))
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair, PKCS_ECDSA_P256_SHA256, PKCS_ECDSA_P384_SHA384};
    use rustls::crypto::ring::sign::any_supported_type;
    use rustls::pki_types::PrivateKeyDer;

    use super::*;

    #[test]
    fn keys_without_a_public_key_take_that_of_the_certificate() {
        let accepts = |der: &[u8]| {
            PrivateKeyDer::try_from(der.to_vec()).is_ok_and(|key| any_supported_type(&key).is_ok())
        };
        for kind in [&PKCS_ECDSA_P256_SHA256, &PKCS_ECDSA_P384_SHA384] {
            let key = KeyPair::generate_for(kind).expect("a key");
            let certificate = CertificateParams::default().self_signed(&key).expect("a certificate");
            let whole = key.serialize_der();
            let (algorithm, secret) = decode(&whole).expect("a key of an elliptic curve");
            let short = encode(&algorithm, &secret, None).expect("a key");
            assert!(accepts(&whole) && !accepts(&short));
            assert!(accepts(
                &with_public_key(&short, certificate.der()).expect("a key of an elliptic curve")
            ));
        }
        assert_eq!(with_public_key(b"0", b"0"), None);
    }
}
