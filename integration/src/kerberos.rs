//! A real KDC (MIT Kerberos) with principals for tests.

use std::fs;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use tempfile::TempDir;

use crate::ports::free_port;
use crate::process::until;

/// Realm of the KDC.
pub const REALM: &str = "TEST.LOCAL";

/// Running KDC. Dropping it ends it.
#[derive(Debug)]
pub struct Kdc {
    child: Child,
    directory: TempDir,
}

/// Folder with the unpacked packages.
fn packages() -> PathBuf {
    let cache = std::env::var_os("KLAMM_CACHE").map(PathBuf::from);
    let home = || PathBuf::from(std::env::var_os("HOME").unwrap_or_default()).join(".cache/klamm");
    cache.unwrap_or_else(home).join("kerberos")
}

/// Folder with the libraries of the packages.
fn libraries() -> PathBuf {
    let library = packages().join("usr/lib");
    let folders = fs::read_dir(&library).unwrap_or_else(|error| {
        panic!("{}: {error}: run `make setup-test`", library.display());
    });
    let found = folders.flatten().map(|entry| entry.path()).find(|folder| folder.join("krb5").exists());
    found.expect("a folder with the libraries of this architecture")
}

impl Kdc {
    /// Starts a KDC with these principals. Each service and each user has a keytab.
    ///
    /// # Panics
    /// If it does not start.
    #[must_use]
    pub fn start(principals: &[&str], encryption: &str) -> Self {
        let directory = TempDir::new().expect("a temporary directory");
        let (port, path) = (free_port(), directory.path().display().to_string());
        let settings = format!(
            "[libdefaults]\n default_realm = {REALM}\n dns_lookup_kdc = false\n dns_canonicalize_hostname = false\n rdns = false\n \
             udp_preference_limit = 1\n[realms]\n {REALM} = {{\n  kdc = 127.0.0.1:{port}\n }}\n[dbmodules]\n \
             db_module_dir = {}/krb5/plugins/kdb\n",
            libraries().display()
        );
        fs::write(directory.path().join("krb5.conf"), settings).expect("a file");
        let profile = format!(
            "[kdcdefaults]\n kdc_listen = 127.0.0.1:{port}\n kdc_tcp_listen = 127.0.0.1:{port}\n[realms]\n {REALM} = {{\n  \
             database_name = {path}/principal\n  key_stash_file = {path}/stash\n  supported_enctypes = {encryption}:normal\n }}\n"
        );
        fs::write(directory.path().join("kdc.conf"), profile).expect("a file");
        let run = |program: &str, arguments: &[&str]| {
            let output =
                command(directory.path(), program).args(arguments).output().expect("a program of the KDC");
            assert!(output.status.success(), "{program} {arguments:?}: {output:?}");
        };
        run("kdb5_util", &["create", "-s", "-P", "master", "-r", REALM]);
        for principal in principals {
            let keytab = format!("{path}/{}.keytab", principal.split('/').next().unwrap_or_default());
            run("kadmin.local", &["-q", &format!("addprinc -randkey {principal}")]);
            run("kadmin.local", &["-q", &format!("ktadd -k {keytab} {principal}")]);
        }
        let mut command = command(directory.path(), "krb5kdc");
        let child = command.arg("-n").stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("the KDC");
        until("the KDC to listen", Duration::from_secs(30), || TcpStream::connect(("127.0.0.1", port)).ok());
        Self { child, directory }
    }

    /// Path of a file of the KDC: `krb5.conf`, or a keytab such as `alice.keytab`.
    #[must_use]
    pub fn file(&self, name: &str) -> String {
        self.directory.path().join(name).display().to_string()
    }

    /// Value of `sasl.jaas.config` for a principal.
    #[must_use]
    pub fn login(&self, principal: &str) -> String {
        let keytab = self.file(&format!("{}.keytab", principal.split('/').next().unwrap_or_default()));
        format!(
            "com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true keyTab=\"{keytab}\" \
             principal=\"{principal}@{REALM}\";"
        )
    }

    /// Environment in which klamm, Java and kcat know the KDC. kcat logs in as this user.
    #[must_use]
    pub fn environment(&self, user: &str) -> Vec<(&'static str, String)> {
        let settings = self.file("krb5.conf");
        vec![
            ("JAVA_TOOL_OPTIONS", format!("-Djava.security.krb5.conf={settings}")),
            ("KRB5_CONFIG", settings),
            ("KRB5_CLIENT_KTNAME", self.file(&format!("{user}.keytab"))),
            ("KRB5CCNAME", self.file(&format!("{user}.tickets"))),
            ("SASL_PATH", libraries().join("sasl2").display().to_string()),
        ]
    }
}

impl Drop for Kdc {
    fn drop(&mut self) {
        // Both fail only if the process has already exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Program of the packages, with the settings in this directory.
fn command(directory: &Path, program: &str) -> Command {
    let mut command = Command::new(packages().join("usr/sbin").join(program));
    command
        .env("KRB5_CONFIG", directory.join("krb5.conf"))
        .env("KRB5_KDC_PROFILE", directory.join("kdc.conf"));
    command.env("LD_LIBRARY_PATH", libraries());
    command
}
