//! This process: its user, limits, I/O counters, children and exit.

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::os::unix::process::CommandExt as _;
use std::path::Path;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::process::Command;

/// Effective user id.
pub fn user_id() -> u32 {
    rustix::process::geteuid().as_raw()
}

/// Exits without running exit handlers.
pub(crate) fn exit(code: i32) -> ! {
    signal_hook::low_level::exit(code)
}

/// Replaces this process by a command. Returns only if that fails.
pub fn replace_process(command: &mut std::process::Command) -> io::Error {
    command.exec()
}

/// True if the permissions of a file or directory keep this user from writing to it.
pub fn is_write_denied(path: &Path) -> bool {
    rustix::fs::access(path, rustix::fs::Access::WRITE_OK) == Err(rustix::io::Errno::ACCESS)
}

/// True if the permissions keep this user from reading or writing a file or directory, or from entering the latter.
pub(crate) fn is_use_denied(path: &Path, is_directory: bool) -> bool {
    let mut access = rustix::fs::Access::READ_OK | rustix::fs::Access::WRITE_OK;
    access.set(rustix::fs::Access::EXEC_OK, is_directory);
    rustix::fs::access(path, access) == Err(rustix::io::Errno::ACCESS)
}

/// Command whose process gets no signals from the terminal, such as that of Ctrl-C.
pub fn command_in_own_group(program: &Path) -> Command {
    let mut command = Command::new(program);
    command.process_group(0);
    command
}

/// Moves this process into a group of its own, which gets no signals from the terminal.
pub fn leave_process_group() {
    // This fails only for the leader of a session, which has its own group already.
    let _ = rustix::process::setpgid(None, None);
}

/// Soft and hard limit of open files; `None` is unlimited.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OpenFilesLimit {
    pub current: Option<u64>,
    pub maximum: Option<u64>,
}

impl OpenFilesLimit {
    pub fn get() -> Self {
        let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
        Self { current, maximum }
    }

    pub fn set(self) -> io::Result<()> {
        Ok(setrlimit(Resource::Nofile, Rlimit { current: self.current, maximum: self.maximum })?)
    }
}

/// Counters of reads and writes. Only Linux has any.
#[derive(Debug)]
pub struct IoCounters(String);

impl IoCounters {
    pub fn read() -> Self {
        Self(std::fs::read_to_string("/proc/self/io").unwrap_or_default())
    }

    /// Counter with this name in `proc_pid_io(5)`.
    pub fn get(&self, name: &str) -> Option<i64> {
        self.0.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))?.parse().ok()
    }
}

/// Sends a datagram to a Unix socket: a path, or `@` and an abstract name.
pub(crate) fn send_datagram(socket: &OsStr, bytes: &[u8]) -> io::Result<()> {
    let address = match socket.as_bytes().strip_prefix(b"@") {
        Some(name) => super::system::abstract_address(name)?,
        None => SocketAddr::from_pathname(socket)?,
    };
    UnixDatagram::unbound()?.send_to_addr(bytes, &address).map(drop)
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;

    #[test]
    fn sends_a_datagram_to_the_socket() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("notify");
        let socket = UnixDatagram::bind(&path).unwrap();
        send_datagram(path.as_os_str(), b"READY=1").unwrap();
        let mut received = [0; 16];
        let length = socket.recv(&mut received).unwrap();
        assert_eq!(&received[..length], b"READY=1");
        std::fs::remove_file(&path).unwrap();
        assert!(send_datagram(path.as_os_str(), b"STOPPING=1").is_err());
    }

    #[test]
    fn counters_are_found_by_their_whole_name() {
        let counters = IoCounters("cancelled_write_bytes: 1\nwrite_bytes: 2\n".to_owned());
        assert_eq!(["write_bytes", "write", "rchar"].map(|name| counters.get(name)), [Some(2), None, None]);
    }
}
