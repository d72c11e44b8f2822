//! Addresses of this machine.

use std::fs;
use std::net::Ipv4Addr;

/// Local IPv4 addresses with those of loopback. Empty on other systems than Linux.
#[must_use]
pub fn local_addresses() -> Vec<Ipv4Addr> {
    in_table(&fs::read_to_string("/proc/net/fib_trie").unwrap_or_default())
}

/// Local addresses in Linux' routing table, each once. A line with an address comes before those that say what it is.
fn in_table(table: &str) -> Vec<Ipv4Addr> {
    let (mut address, mut found) = (None, Vec::new());
    for line in table.lines().map(str::trim) {
        if let Some(text) = line.strip_prefix("|-- ") {
            address = text.parse().ok();
        } else if line == "/32 host LOCAL" {
            found.extend(address.filter(|address| !found.contains(address)));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_local_addresses_of_the_table_are_found() {
        let table = "Main:\n  +-- 0.0.0.0/0 3 0 5\n     |-- 127.0.0.1\n        /32 host LOCAL\n     \
                     |-- 172.18.0.0\n        /16 link UNICAST\n     |-- 172.18.0.2\n        /32 host LOCAL\n     \
                     |-- 172.18.255.255\n        /32 link BROADCAST\nLocal:\n     |-- 127.0.0.1\n        /32 host LOCAL\n";
        assert_eq!(in_table(table), [Ipv4Addr::LOCALHOST, Ipv4Addr::new(172, 18, 0, 2)]);
    }
}
