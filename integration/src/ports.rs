//! Ports for servers that cannot choose one by themselves.

use std::fs::{self, File};
use std::net::TcpListener;
use std::sync::{Mutex, PoisonError};

/// Below the range of client ports: a client could otherwise take a server's port while that server is down.
const PORTS: std::ops::Range<u16> = 15_000..32_000;

/// Port locks of this process, and the next port to try.
static HELD: Mutex<(Vec<File>, u16)> = Mutex::new((Vec::new(), 0));

/// Returns a free port of 127.0.0.1 and reserves it for this process until it exits, also while no server listens on it.
///
/// # Panics
/// If there is no free port.
#[must_use]
pub fn free_port() -> u16 {
    free_ports(1)
}

/// Reserves `length` consecutive ports as [`free_port`] does, and returns the first.
///
/// # Panics
/// If there are no such ports.
#[must_use]
pub fn free_ports(length: u16) -> u16 {
    let directory = std::env::temp_dir().join("klamm-test-ports");
    fs::create_dir_all(&directory).expect("cannot create the directory for port locks");
    let mut held = HELD.lock().unwrap_or_else(PoisonError::into_inner);
    let (locks, next) = &mut *held;
    let count = PORTS.end - PORTS.start;
    if locks.is_empty() {
        // Processes that start at the same time begin at different ports.
        *next = u16::try_from(std::process::id() * 40 % u32::from(count)).unwrap_or(0);
    }
    let mut run = 0..0;
    for _ in 0..count {
        let port = PORTS.start + *next;
        *next = (*next + 1) % count;
        let lock = File::create(directory.join(port.to_string())).expect("cannot create a port lock");
        if lock.try_lock().is_ok() && TcpListener::bind(("127.0.0.1", port)).is_ok() {
            locks.push(lock);
            run = if run.end == port { run.start } else { port }..port + 1;
            if run.end - run.start == length {
                return run.start;
            }
        }
    }
    panic!("there is no free port in {PORTS:?}");
}
