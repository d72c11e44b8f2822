//! `krb5.conf`: the default realm, where its KDCs are, and the encryption types of service tickets. Other settings have no effect.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use super::encryption::Encryption;

/// Depth up to which files may include others.
const DEPTH_MAX: usize = 8;
/// Port of KDCs.
const PORT: u16 = 88;

/// Realms that this machine knows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Realms {
    pub default_realm: Option<String>,
    /// Addresses `host:port` of the KDCs of a realm.
    kdcs: BTreeMap<String, Vec<String>>,
    /// Realms of hosts, and with a dot in front, of all hosts of a domain.
    hosts: BTreeMap<String, String>,
    tgs_encryptions: Option<String>,
    permitted_encryptions: Option<String>,
}

impl Realms {
    /// Reads the files that `KRB5_CONFIG` names, or `/etc/krb5.conf`. Files that do not exist are skipped, as MIT Kerberos does.
    #[must_use]
    pub fn of_machine() -> Self {
        let files = std::env::var_os("KRB5_CONFIG").unwrap_or_else(|| "/etc/krb5.conf".into());
        let mut realms = Self::default();
        std::env::split_paths(&files).for_each(|file| realms.read(&file, 0));
        realms
    }

    /// Reads one file.
    pub fn of_file(file: &Path) -> Self {
        let mut realms = Self::default();
        realms.read(file, 0);
        realms
    }

    fn read(&mut self, file: &Path, depth: usize) {
        if depth < DEPTH_MAX
            && let Ok(text) = std::fs::read_to_string(file)
        {
            self.add(&text, &mut |realms, included| realms.read(included, depth + 1));
        }
    }

    /// Adds the settings of a text. Those that are there already take precedence.
    fn add(&mut self, text: &str, include: &mut dyn FnMut(&mut Self, &Path)) {
        let mut section = String::new();
        let mut realm: Option<String> = None;
        for line in text.lines().map(str::trim) {
            if line.starts_with(['#', ';']) || line.is_empty() {
                continue;
            }

            if let Some(file) = line.strip_prefix("include ") {
                include(self, Path::new(file.trim()));
            } else if let Some(directory) = line.strip_prefix("includedir ") {
                for file in &included(Path::new(directory.trim())) {
                    include(self, file);
                }
            } else if let Some((name, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
                section = name.trim().to_owned();
                realm = None;
            } else if line.starts_with('}') {
                realm = None;
            } else if let Some((key, value)) = line.split_once('=') {
                let key = key.trim().trim_end_matches('*').trim_end();
                let value = value.trim().trim_matches('"');
                match (&*section, key, &realm) {
                    ("libdefaults", "default_realm", _) => {
                        self.default_realm.get_or_insert_with(|| value.to_owned());
                    }
                    ("libdefaults", "default_tgs_enctypes", _) => {
                        self.tgs_encryptions.get_or_insert_with(|| value.to_owned());
                    }
                    ("libdefaults", "permitted_enctypes", _) => {
                        self.permitted_encryptions.get_or_insert_with(|| value.to_owned());
                    }
                    ("realms", key, None) if value.starts_with('{') => realm = Some(key.to_owned()),
                    ("realms", "kdc", Some(realm)) => {
                        self.kdcs.entry(realm.clone()).or_default().extend(address(value));
                    }
                    ("domain_realm", host, _) => {
                        self.hosts.entry(host.to_lowercase()).or_insert_with(|| value.to_owned());
                    }
                    _ => {}
                }
            }
        }
    }

    /// Encryption types to request for service tickets, in order. All, if the file names only broken ones.
    #[must_use]
    pub fn encryptions(&self) -> Vec<Encryption> {
        let list = self.tgs_encryptions.as_deref().or(self.permitted_encryptions.as_deref());
        let mut chosen = Vec::new();
        for word in list.unwrap_or_default().split([' ', '\t', ',']) {
            for named in Encryption::ALL
                .into_iter()
                .filter(|encryption| encryption.has_name(word.trim_start_matches(['+', '-'])))
            {
                if word.starts_with('-') {
                    chosen.retain(|encryption| *encryption != named);
                } else if !chosen.contains(&named) {
                    chosen.push(named);
                }
            }
        }
        if chosen.is_empty() { Encryption::ALL.to_vec() } else { chosen }
    }

    /// Addresses of the KDCs of a realm.
    #[must_use]
    pub fn kdcs(&self, realm: &str) -> &[String] {
        self.kdcs.get(realm).map_or(&[], Vec::as_slice)
    }

    /// Realm of a host: its own, or that of the longest domain.
    #[must_use]
    pub fn of_host(&self, host: &str) -> Option<&str> {
        let host = host.to_lowercase();
        let domains = host.match_indices('.').flat_map(|(dot, _)| [&host[dot..], &host[dot + 1..]]);
        let found = std::iter::once(&*host).chain(domains).find_map(|name| self.hosts.get(name));
        found.or(self.default_realm.as_ref()).map(String::as_str)
    }
}

/// Files of a directory that `includedir` takes.
fn included(directory: &Path) -> Vec<PathBuf> {
    let is_taken = |file: &Path| {
        let name = file.file_name().and_then(OsStr::to_str).unwrap_or_default();
        let is_plain = |character: char| character.is_ascii_alphanumeric() || matches!(character, '-' | '_');
        !name.starts_with('.') && (name.chars().all(is_plain) || name.ends_with(".conf"))
    };
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let mut files: Vec<_> = entries.map(|entry| entry.path()).filter(|file| is_taken(file)).collect();
    files.sort();
    files
}

/// Address of a KDC with its port; `None` for one that is reached by HTTPS only.
fn address(value: &str) -> Option<String> {
    if value.contains("://") {
        return None;
    }
    let value = value.strip_prefix("tcp/").or_else(|| value.strip_prefix("udp/")).unwrap_or(value);
    let has_port = match value.rsplit_once(':') {
        Some((host, port)) => port.parse::<u16>().is_ok() && (!host.contains(':') || host.ends_with(']')),
        None => false,
    };
    let is_bare_ip6 = !has_port && value.contains(':') && !value.starts_with('[');
    Some(match (has_port, is_bare_ip6) {
        (true, _) => value.to_owned(),
        (false, true) => format!("[{value}]:{PORT}"),
        (false, false) => format!("{value}:{PORT}"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Realms {
        let mut realms = Realms::default();
        realms.add(text, &mut |_, _| ());
        realms
    }

    #[test]
    fn realms_are_read_as_administrators_write_them() {
        let realms = read(
            "# comment\n[logging]\n default = FILE:/var/log/krb5libs.log\n\n[libdefaults]\n\tdefault_realm = EXAMPLE.COM\n \
             dns_lookup_kdc = false\n default_realm = OTHER.COM\n[realms]\n EXAMPLE.COM = {\n  kdc = kdc1.example.com\n  \
             kdc = kdc2.example.com:750\n  kdc = tcp/[::1]:88\n  kdc = ::1\n  kdc = https://proxy/KdcProxy\n  \
             admin_server = kdc1.example.com\n }\n OTHER.COM={\n kdc=kdc.other.com\n}\n\n[domain_realm]\n .example.com = EXAMPLE.COM\n \
             Old.example.com = OTHER.COM\n other.com = OTHER.COM\n",
        );
        assert_eq!(realms.default_realm.as_deref(), Some("EXAMPLE.COM"));
        let expected = ["kdc1.example.com:88", "kdc2.example.com:750", "[::1]:88", "[::1]:88"];
        assert_eq!(realms.kdcs("EXAMPLE.COM"), expected);
        assert_eq!(realms.kdcs("OTHER.COM"), ["kdc.other.com:88"]);
        assert_eq!(realms.kdcs("MISSING"), [""; 0]);
        for (host, realm) in [
            ("Kafka1.example.com", "EXAMPLE.COM"),
            ("old.example.com", "OTHER.COM"),
            ("a.b.other.com", "OTHER.COM"),
            ("localhost", "EXAMPLE.COM"),
        ] {
            assert_eq!(realms.of_host(host), Some(realm), "{host}");
        }
    }

    #[test]
    fn encryption_types_follow_the_lists_of_the_file() {
        for (lines, codes) in [
            ("", &[20, 19, 18, 17][..]),
            ("permitted_enctypes = aes\ndefault_tgs_enctypes=aes128-cts-hmac-sha1-96", &[17]),
            ("permitted_enctypes = DEFAULT -aes-sha2 +aes256-sha2", &[18, 17, 20]),
            ("default_tgs_enctypes = rc4-hmac, 17,aes256-cts", &[17, 18]),
        ] {
            let found = read(&format!("[libdefaults]\n{lines}")).encryptions();
            assert_eq!(found.into_iter().map(Encryption::code).collect::<Vec<_>>(), codes, "{lines}");
        }
    }

    #[test]
    fn files_include_others_but_not_themselves_for_ever() {
        let directory = tempfile::TempDir::new().expect("a directory");
        let path = |name: &str| directory.path().join(name);
        std::fs::create_dir(path("more")).expect("a directory");
        std::fs::write(path("more/10-realm.conf"), "[libdefaults]\ndefault_realm = A\n").expect("a file");
        std::fs::write(path("more/realm.conf~"), "[libdefaults]\ndefault_realm = B\n").expect("a file");
        let main =
            format!("includedir {}\ninclude {}\n", path("more").display(), path("krb5.conf").display());
        std::fs::write(path("krb5.conf"), main).expect("a file");
        let mut realms = Realms::default();
        realms.read(&path("krb5.conf"), 0);
        assert_eq!(realms.default_realm.as_deref(), Some("A"));
    }
}
