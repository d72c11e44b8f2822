//! Names of certificates as Java writes them (`X500Principal.getName()`, RFC 2253). ACLs and `super.users` contain this text.
//!
//! - The last part comes first: `CN=alice,OU=dev+UID=17,O=klamm,C=DE`.
//! - Only nine types have words. Others are numbers, with the value in hexadecimal DER:
//!   `1.2.840.113549.1.9.1=#16057840792e7a`.

use x509_parser::asn1_rs::{Tag, ToDer as _};
use x509_parser::x509::{AttributeTypeAndValue, X509Name};

/// Types with a word in RFC 2253.
const WORDS: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("2.5.4.9", "STREET"),
    ("0.9.2342.19200300.100.1.25", "DC"),
    ("0.9.2342.19200300.100.1.1", "UID"),
];

/// Name of the owner of a certificate, given as DER.
#[must_use]
pub fn subject(certificate: &[u8]) -> Option<String> {
    let (_, certificate) = x509_parser::parse_x509_certificate(certificate).ok()?;
    Some(text(certificate.subject()))
}

pub(super) fn text(name: &X509Name<'_>) -> String {
    let parts: Vec<_> =
        name.iter_rdn().map(|part| part.iter().map(attribute).collect::<Vec<_>>().join("+")).collect();
    parts.into_iter().rev().collect::<Vec<_>>().join(",")
}

fn attribute(attribute: &AttributeTypeAndValue<'_>) -> String {
    let number = attribute.attr_type().to_id_string();
    let word = WORDS.iter().find(|(oid, _)| *oid == number);
    if let (Some((_, word)), Some(value)) = (word, string(attribute)) {
        return format!("{word}={}", escaped(&value));
    }
    let der = attribute.attr_value().to_der_vec().unwrap_or_default();
    format!("{}=#{}", word.map_or(&*number, |(_, word)| word), hex::encode(der))
}

/// Value of an attribute, if it has one of the types that Java takes for text.
pub(super) fn string(attribute: &AttributeTypeAndValue<'_>) -> Option<String> {
    let tag = attribute.attr_value().tag();
    let bytes = attribute.attr_value().data;
    if tag == Tag::Utf8String {
        Some(String::from_utf8_lossy(bytes).into_owned())
    } else if tag == Tag::BmpString {
        let (pairs, rest) = bytes.as_chunks();
        let units: Vec<_> = pairs.iter().copied().map(u16::from_be_bytes).collect();
        rest.is_empty().then(|| String::from_utf16_lossy(&units))
    } else {
        let is_latin1 =
            [Tag::PrintableString, Tag::T61String, Tag::Ia5String, Tag::GeneralString].contains(&tag);
        is_latin1.then(|| bytes.iter().copied().map(char::from).collect())
    }
}

/// Escapes as Java's `AVA.toRFC2253String` does, which is more than the RFC asks for.
fn escaped(value: &str) -> String {
    let blank = [' ', '\r'];
    let inner = value.len() - value.trim_start_matches(blank).len()..value.trim_end_matches(blank).len();
    let mut text = String::with_capacity(value.len());
    for (index, character) in value.char_indices() {
        if character == '\0' {
            text.push_str("\\00");
            continue;
        }
        if !inner.contains(&index) || ",=+<>#;\"\\".contains(character) {
            text.push('\\');
        }
        text.push(character);
    }
    text
}

/// Name in the form in which Java compares names: case, repeated spaces and the choice between `PrintableString` and
/// `UTF8String` do not matter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Canonical(Vec<Vec<Attribute>>);

/// Type, tag and value.
type Attribute = (Vec<u8>, u32, Vec<u8>);

impl Canonical {
    pub(super) fn of(name: &X509Name<'_>) -> Self {
        let canonical_form = |attribute: &AttributeTypeAndValue<'_>| {
            let kind = attribute.attr_type().as_bytes().to_vec();
            let value = attribute.attr_value();
            match string(attribute).filter(|_| [Tag::PrintableString, Tag::Utf8String].contains(&value.tag()))
            {
                Some(text) => {
                    let words: Vec<_> = text.split(' ').filter(|word| !word.is_empty()).collect();
                    (kind, Tag::Utf8String.0, words.join(" ").to_lowercase().into_bytes())
                }
                None => (kind, value.tag().0, value.data.to_vec()),
            }
        };

        let parts = name.iter_rdn().map(|part| {
            let mut attributes: Vec<_> = part.iter().map(canonical_form).collect();
            attributes.sort();
            attributes
        });
        Self(parts.collect())
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DnType, DnValue, KeyPair};

    use super::*;

    fn name_of(parts: &[(DnType, &str)]) -> String {
        let mut params = CertificateParams::default();
        params.distinguished_name = rcgen::DistinguishedName::new();
        for (kind, value) in parts {
            params.distinguished_name.push(kind.clone(), DnValue::Utf8String((*value).to_owned()));
        }
        let key = KeyPair::generate().expect("a key");
        subject(params.self_signed(&key).expect("a certificate").der()).expect("a name")
    }

    #[test]
    fn names_are_written_as_java_writes_them() {
        let parts = [
            (DnType::CountryName, "DE"),
            (DnType::OrganizationName, "a, b+c"),
            (DnType::CustomDnType(vec![1, 2, 840, 113_549, 1, 9, 1]), "x@y.z"),
            (DnType::CommonName, "#alice "),
        ];
        assert_eq!(name_of(&parts), "CN=\\#alice\\ ,1.2.840.113549.1.9.1=#0c057840792e7a,O=a\\, b\\+c,C=DE");
        assert_eq!(name_of(&[(DnType::CommonName, "Jürgen")]), "CN=Jürgen");
        let parts = [(DnType::OrganizationName, "R#D"), (DnType::CommonName, "YWJj==")];
        assert_eq!(name_of(&parts), r"CN=YWJj\=\=,O=R\#D");
        assert_eq!(name_of(&[(DnType::CommonName, "  a\0 b  ")]), r"CN=\ \ a\00 b\ \ ");
        assert_eq!(subject(b"no certificate"), None);
    }
}
