//! Certificates for development: a CA that is created once, and server certificates that it signs.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PKCS_ECDSA_P256_SHA256,
};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use klamm_base::process::private;

/// Years for which the certificates are valid.
const YEARS: i32 = 10;
const CA_CERTIFICATE: &str = "ca.pem";
const CA_KEY: &str = "ca-key.pem";

/// Files of the CA and of a server certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DevelopmentCertificates {
    /// Certificate that clients have to trust.
    pub authority: PathBuf,
    /// Key and chain of the broker.
    pub server: PathBuf,
}

/// Server certificate with its key, as PEM text.
pub struct ServerCertificate {
    pub key: String,
    pub chain: String,
}

impl DevelopmentCertificates {
    /// Creates a CA in the directory unless it has one, and writes a server certificate for these names there.
    ///
    /// # Errors
    /// Files that cannot be read or written.
    pub fn make(directory: &Path, names: &[String], year: i32) -> io::Result<Self> {
        Self::create_authority(directory, year)?;
        let ServerCertificate { key, chain } = Self::issue(directory, names, year)?;
        let paths = Self { authority: Self::authority_in(directory), server: directory.join("server.pem") };
        let _lock = lock(directory)?;
        private::replace_file(&paths.server, format!("{key}{chain}").as_bytes())?;
        Ok(paths)
    }

    /// Path of the CA's certificate.
    pub fn authority_in(directory: &Path) -> PathBuf {
        directory.join(CA_CERTIFICATE)
    }

    /// Creates a CA unless the directory has one. Processes that do so at the same time get the same CA.
    pub fn create_authority(directory: &Path, year: i32) -> io::Result<()> {
        // The certificate is written last: with it the CA is complete.
        let certificate_path = Self::authority_in(directory);
        if certificate_path.exists() {
            return Ok(());
        }
        fs::create_dir_all(directory)?;
        let _lock = lock(directory)?;
        if certificate_path.exists() {
            return Ok(());
        }
        let key = new_key()?;
        let certificate = authority(year).self_signed(&key).map_err(io::Error::other)?;
        private::replace_file(&directory.join(CA_KEY), key.serialize_pem().as_bytes())?;
        private::replace_file_with_mode(&certificate_path, certificate.pem().as_bytes(), 0o644)
    }

    /// Issues a server certificate with the CA of the directory. Writes nothing.
    pub fn issue(directory: &Path, names: &[String], year: i32) -> io::Result<ServerCertificate> {
        // Only the name of the CA counts here, which is always the same.
        let issuer = Issuer::new(authority(year), authority_key(directory)?);
        let key = new_key()?;
        let certificate = server(names, year).and_then(|params| params.signed_by(&key, &issuer));
        let chain = certificate.map_err(io::Error::other)?.pem();
        Ok(ServerCertificate { key: key.serialize_pem(), chain })
    }
}

/// Reads the key of the CA, and checks that it is that of its certificate.
fn authority_key(directory: &Path) -> io::Result<KeyPair> {
    let invalid = |name: &str, error: &dyn std::fmt::Display| io::Error::other(format!("{name}: {error}"));
    let read = |name: &str| fs::read_to_string(directory.join(name)).map_err(|error| invalid(name, &error));
    let key = KeyPair::from_pem(&read(CA_KEY)?).map_err(|_| invalid(CA_KEY, &"not a private key"))?;
    let certificate = CertificateDer::from_pem_slice(read(CA_CERTIFICATE)?.as_bytes())
        .map_err(|_| invalid(CA_CERTIFICATE, &"not a certificate"))?;
    let public = key.public_key_raw();
    if !certificate.windows(public.len()).any(|part| part == public) {
        return Err(invalid(CA_KEY, &format_args!("not the key of {CA_CERTIFICATE}")));
    }
    Ok(key)
}

/// Locks a directory until the returned file is closed.
fn lock(directory: &Path) -> io::Result<File> {
    let file = File::open(directory)?;
    file.lock()?;
    Ok(file)
}

/// The library's default, P-384, makes each handshake several times as expensive.
fn new_key() -> io::Result<KeyPair> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(io::Error::other)
}

fn authority(year: i32) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, "klamm development CA");
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    valid_from(&mut params, year);
    params
}

fn server(names: &[String], year: i32) -> Result<CertificateParams, rcgen::Error> {
    let mut params = CertificateParams::new(names)?;
    params.distinguished_name.push(DnType::CommonName, "klamm");
    params.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    params.use_authority_key_identifier_extension = true;
    valid_from(&mut params, year);
    Ok(params)
}

/// Clocks of clients may be behind: the certificate is valid since the year before.
fn valid_from(params: &mut CertificateParams, year: i32) {
    params.not_before = rcgen::date_time_ymd(year - 1, 1, 1);
    params.not_after = rcgen::date_time_ymd(year + YEARS, 1, 1);
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;

    #[test]
    fn concurrent_starts_share_one_ca() {
        let home = tempfile::tempdir().unwrap();
        let directory = home.path().join("tls");
        let start = || {
            let made = DevelopmentCertificates::make(&directory, &["a".to_owned()], 2030).unwrap();
            fs::read(made.authority).unwrap()
        };
        let seen =
            std::thread::scope(|scope| [(); 8].map(|()| scope.spawn(start)).map(|one| one.join().unwrap()));
        assert!(seen.iter().all(|one| *one == seen[0]));
    }

    #[test]
    fn refuses_the_key_of_another_ca() {
        let [one, other] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        for directory in [&one, &other] {
            DevelopmentCertificates::create_authority(directory.path(), 2030).unwrap();
        }
        fs::copy(other.path().join(CA_CERTIFICATE), one.path().join(CA_CERTIFICATE)).unwrap();
        let error = DevelopmentCertificates::issue(one.path(), &[], 2030).err().unwrap();
        assert_eq!(error.to_string(), "ca-key.pem: not the key of ca.pem");
    }
}
