//! Certificates and handshakes in memory, for tests.

use std::sync::Arc;
use std::time::Duration;

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, ConnectionCommon, ServerConfig, ServerConnection};

use super::{TlsError, TlsSettings, explain, subject};

/// Time at which all certificates without their own dates are valid.
pub(super) const NOW_SECONDS: i64 = 1_800_000_000;

/// Certificate with its key.
pub(super) struct Identity {
    pub(super) certificate: String,
    pub(super) key: String,
    issuer: Issuer<'static, KeyPair>,
}

impl Identity {
    pub(super) fn ca(name: &str) -> Self {
        Self::new(name, None, |params| params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained))
    }

    /// Issues a certificate for `localhost`.
    pub(super) fn issue(&self, name: &str) -> Self {
        Self::new(name, Some(self), |_| {})
    }

    /// Issues a certificate that is valid in these seconds since 1970.
    pub(super) fn issue_between(&self, name: &str, start: i64, end: i64) -> Self {
        let time =
            |seconds: i64| rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(seconds.unsigned_abs());
        Self::new(name, Some(self), |params| (params.not_before, params.not_after) = (time(start), time(end)))
    }

    pub(super) fn new(
        name: &str,
        issuer: Option<&Self>,
        change: impl FnOnce(&mut CertificateParams),
    ) -> Self {
        let mut params = CertificateParams::new(["localhost".to_owned()]).expect("a name");
        params.distinguished_name.push(DnType::CommonName, name);
        change(&mut params);
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a key");
        let certificate = match issuer {
            Some(issuer) => params.signed_by(&key, &issuer.issuer),
            None => params.self_signed(&key),
        };
        let certificate = certificate.expect("a certificate").pem();
        Self { certificate, key: key.serialize_pem(), issuer: Issuer::new(params, key) }
    }

    /// Content of a PEM keystore.
    pub(super) fn pem(&self) -> String {
        format!("{}{}", self.key, self.certificate)
    }
}

/// Settings with these keys.
pub(super) fn settings(keys: &[(&str, &str)]) -> Result<TlsSettings, TlsError> {
    TlsSettings::new(|name| keys.iter().rfind(|(key, _)| *key == name).map(|(_, value)| (*value).to_owned()))
}

/// Performs a handshake. Returns the server's connection, or the side that refused with its reason.
pub(super) fn connect(
    server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
    name: &str,
) -> Result<ServerConnection, String> {
    fn transfer<A, B>(from: &mut ConnectionCommon<A>, to: &mut ConnectionCommon<B>) -> Result<(), String> {
        let mut bytes = Vec::new();
        while from.wants_write() {
            from.write_tls(&mut bytes).expect("memory");
        }
        let mut read = &*bytes;
        while !read.is_empty() {
            to.read_tls(&mut read).expect("memory");
            to.process_new_packets().map_err(|error| explain(&error))?;
        }
        Ok(())
    }
    let name = ServerName::try_from(name.to_owned()).expect("a name");
    let mut server = ServerConnection::new(server).expect("a server");
    let mut client = ClientConnection::new(client, name).expect("a client");
    while client.wants_write() || server.wants_write() {
        transfer(&mut client, &mut server).map_err(|reason| format!("server: {reason}"))?;
        transfer(&mut server, &mut client).map_err(|reason| format!("client: {reason}"))?;
    }
    assert!(!server.is_handshaking() && !client.is_handshaking());
    Ok(server)
}

/// Subject of the client's certificate.
pub(super) fn client_of(server: &ServerConnection) -> Option<String> {
    server.peer_certificates().and_then(|chain| subject(chain.first()?))
}
