//! Host name verification by the rules of Java's `HostnameChecker`.

use std::net::IpAddr;

use rustls::CertificateError;
use rustls::pki_types::ServerName;
use x509_parser::extensions::GeneralName;

use super::certificate::Certificate;
use klamm_base::text::matches_wildcard;

/// Checks that a certificate names the server. The common name counts for a host name if there is no other DNS name,
/// and never for an IP address.
pub fn check(certificate: &Certificate<'_>, server: &ServerName<'_>) -> Result<(), CertificateError> {
    let mut patterns = Vec::new();
    let mut addresses = Vec::new();
    for name in certificate.alternative_names()? {
        if let GeneralName::DNSName(pattern) = name {
            patterns.push((*pattern).to_owned());
        } else if let GeneralName::IPAddress(bytes) = name {
            addresses.extend(address(bytes));
        } else if matches!(name, GeneralName::Invalid(..)) {
            return Err(CertificateError::BadEncoding);
        }
    }
    if patterns.is_empty() {
        patterns.extend(
            certificate.common_name().filter(|name| is_pattern(name) && name.parse::<IpAddr>().is_err()),
        );
    }

    let is_named = if let ServerName::IpAddress(address) = server {
        addresses.contains(&IpAddr::from(*address).to_canonical())
    } else {
        let host = server.to_str();
        patterns.iter().any(|pattern| matches(pattern, host.trim_end_matches('.')))
    };
    if is_named {
        return Ok(());
    }

    let patterns = patterns.iter().map(|pattern| pattern.escape_debug().to_string());
    let presented = patterns.chain(addresses.iter().map(IpAddr::to_string)).collect();
    Err(CertificateError::NotValidForNameContext { expected: server.to_owned(), presented })
}

fn address(bytes: &[u8]) -> Option<IpAddr> {
    let long = || <[u8; 16]>::try_from(bytes).map(IpAddr::from);
    <[u8; 4]>::try_from(bytes)
        .map(IpAddr::from)
        .or_else(|_| long())
        .ok()
        .map(|address| address.to_canonical())
}

/// True if the text can match a host name.
pub(super) fn is_pattern(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_*".contains(&byte);
    text.split('.').all(|label| !label.is_empty() && label.bytes().all(is_allowed))
}

/// Wildcards match within the first label, if other labels follow.
pub(super) fn matches(pattern: &str, host: &str) -> bool {
    let pattern = pattern.to_ascii_lowercase();
    let host = host.to_ascii_lowercase();
    match (pattern.split_once('.'), host.split_once('.')) {
        (Some((first, domain)), Some((label, rest))) => domain == rest && matches_wildcard(first, label),
        _ => pattern == host,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_asterisk_in_the_first_label_is_a_wildcard() {
        for pattern in ["*.kafka.test", "B*r-*.Kafka.test", "broker-1.kafka.test"] {
            assert!(matches(pattern, "Broker-1.kafka.test"), "{pattern}");
        }
        for pattern in ["broker-?.kafka.test", "broker-\0.kafka.test", "broker-1.*.test", "*.test", "*"] {
            assert!(!matches(pattern, "broker-1.kafka.test"), "{pattern:?}");
        }
    }
}
