//! Text forms of the addresses in the configuration and in `meta.properties`.

use std::fmt;

use uuid::Uuid;

use super::{kafka_id, parse_kafka_id};
use crate::text::RedactedUrl;

/// Formats an address, with brackets around an IPv6 address.
pub fn host_port(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// Parses `host:port`. The host may be empty, a name, or an address with or without brackets.
pub fn parse_host_port(text: &str) -> Result<(String, u16), String> {
    let problem = || format!("invalid address \"{}\": expected HOST:PORT", RedactedUrl(text));
    let (host, port) = text.trim().rsplit_once(':').ok_or_else(problem)?;
    let port = port.parse::<u16>().map_err(|_| problem())?;
    let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    let plain = |letter: char| letter.is_ascii_alphanumeric() || "-._:%".contains(letter);
    if bare.chars().all(plain) { Ok((bare.to_owned(), port)) } else { Err(problem()) }
}

/// Entry of `controller.quorum.voters`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VoterAddress {
    pub id: i32,
    pub host: String,
    pub port: u16,
}

/// Initial controller of a new cluster (Kafka's `DynamicVoter`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialController {
    pub address: VoterAddress,
    /// Id of its data directory.
    pub directory_id: Uuid,
}

impl fmt::Display for InitialController {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let VoterAddress { id, host, port } = &self.address;
        write!(f, "{id}@{}:{}", host_port(host, *port), kafka_id(self.directory_id))
    }
}

/// Reads `id@host:port:directory,…`, as `--initial-controllers` and formatted directories have it.
///
/// # Errors
/// The text of an entry that is invalid, and the expected format.
pub fn initial_controllers(text: &str) -> Result<Vec<InitialController>, String> {
    let mut found: Vec<InitialController> = Vec::new();
    for item in text.split(',').map(str::trim).filter(|item| !item.is_empty()) {
        let problem = || format!("invalid controller {item}: expected ID@HOST:PORT:DIRECTORY_ID");
        let (address, directory_id) = item.rsplit_once(':').ok_or_else(problem)?;
        let directory_id = parse_kafka_id(directory_id).ok_or_else(problem)?;
        let address = voter(address).map_err(|_| problem())?;
        if found.iter().any(|other| other.address.id == address.id) {
            return Err(format!("duplicate controller {}", address.id));
        }
        found.push(InitialController { address, directory_id });
    }
    Ok(found)
}

/// Reads `id@host:port`.
pub fn voter(item: &str) -> Result<VoterAddress, String> {
    let form = "Each entry should be in the form `{id}@{host}:{port}`.";
    let (id, address) = item.split_once('@').ok_or_else(|| form.to_owned())?;
    let id = id.trim().parse::<i32>().ok().filter(|id| *id >= 0);
    let id = id.ok_or_else(|| format!("invalid voter id in {item}. {form}"))?;
    match parse_host_port(address) {
        Ok((host, port)) if !host.is_empty() && port > 0 => Ok(VoterAddress { id, host, port }),
        Ok(_) | Err(_) => Err(format!("invalid address in {item}. {form}")),
    }
}
