//! Replacements for the items of `linux` on other systems.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::AsFd;
use std::os::unix::net::SocketAddr as UnixAddress;
use std::path::Path;
use std::time::Duration;

use socket2::{Domain, Socket, Type};

/// Timeout of a connection to this machine, which normally succeeds or is refused at once.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// False: [`read_cached`] cannot tell whether data is in the page cache.
pub const CAN_READ_CACHED: bool = false;
/// False: a bound socket also keeps a listener from its port.
pub const CAN_RESERVE_PORTS: bool = false;

/// Reads nothing, as any read may wait for the disk.
///
/// # Errors
/// Always `WouldBlock`.
pub fn read_cached(_file: &File, _start: u64, _buffer: &mut [u8]) -> io::Result<usize> {
    Err(ErrorKind::WouldBlock.into())
}

/// `None`: a volume that was mounted again cannot be told from one that stayed mounted.
pub fn local_mount_id(_path: &Path) -> Option<u64> {
    None
}

/// Leaves reading ahead to the operating system.
pub fn read_ahead(_file: &File, _start: u64, _length: usize) {}

/// Sends nothing: the caller copies the bytes.
///
/// # Errors
/// Always `Unsupported`.
pub fn send_file(_file: &File, _start: u64, _length: usize, _socket: impl AsFd) -> io::Result<usize> {
    Err(ErrorKind::Unsupported.into())
}

/// Does nothing: only Linux counts socket buffers towards the memory limit of a process.
pub fn limit_unsent_bytes(_socket: &Socket, _bytes: u32) {}

/// Does nothing, as `nice` would apply to the whole process.
pub fn lower_thread_priority() {}

/// Binds a socket that will listen, also while connections of an earlier listener linger.
///
/// With `SO_REUSEADDR`, macOS binds 127.0.0.1 beside another program's 0.0.0.0 on the same port, and that program
/// loses its clients. So the option is used only if the address is taken and nothing listens there.
///
/// # Errors
/// `AddrInUse` if another socket listens on this address or on an overlapping one.
pub fn bind_listener(socket: &Socket, address: SocketAddr) -> io::Result<()> {
    match socket.bind(&address.into()) {
        Err(error) if error.kind() == ErrorKind::AddrInUse && !has_listener(address) => {
            socket.set_reuse_address(true)?;
            socket.bind(&address.into())
        }
        bound => bound,
    }
}

/// True if connections to this local address, or to one that it covers, are accepted.
fn has_listener(address: SocketAddr) -> bool {
    let accepts = |address: SocketAddr| {
        Socket::new(Domain::for_address(address), Type::STREAM, None)
            .is_ok_and(|probe| probe.connect_timeout(&address.into(), PROBE_TIMEOUT).is_ok())
    };
    if !address.ip().is_unspecified() {
        return accepts(address);
    }
    let ipv4 = std::iter::once(Ipv4Addr::LOCALHOST).chain(super::local_addresses()).map(IpAddr::V4);
    let ipv6 = address.is_ipv6().then_some(IpAddr::V6(Ipv6Addr::LOCALHOST));
    ipv4.chain(ipv6).any(|covered| accepts((covered, address.port()).into()))
}

pub(super) fn abstract_address(_name: &[u8]) -> io::Result<UnixAddress> {
    Err(ErrorKind::Unsupported.into())
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use std::io::{Read as _, Write as _};
    use std::net::{TcpListener, TcpStream};
    use std::os::unix::net::UnixStream;

    use super::*;
    use crate::testing::PATIENCE;

    fn bind(address: SocketAddr) -> io::Result<Socket> {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
        bind_listener(&socket, address).map(|()| socket)
    }

    #[test]
    fn an_overlapping_listener_is_detected_by_connecting() {
        let (any, loopback) = (Ipv4Addr::UNSPECIFIED, Ipv4Addr::LOCALHOST);
        for (held, wanted) in [(any, loopback), (loopback, any), (loopback, loopback)] {
            let other = bind((held, 0).into()).unwrap();
            other.listen(8).unwrap();
            let port = other.local_addr().unwrap().as_socket().unwrap().port();
            let wanted = SocketAddr::from((wanted, port));
            assert_eq!(bind(wanted).unwrap_err().kind(), ErrorKind::AddrInUse);
            // Linux refuses the address in any case: only the probe shows that macOS would be safe too.
            other.set_read_timeout(Some(PATIENCE)).unwrap();
            other.accept().unwrap();
            assert!(has_listener(wanted));
        }
    }

    #[test]
    fn a_lingering_connection_does_not_block_the_port() {
        let earlier = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let address = earlier.local_addr().unwrap();
        let _client = TcpStream::connect(address).unwrap();
        let _accepted = earlier.accept().unwrap();
        drop(earlier);
        // A child process of another test holds the listener between its fork and its exec.
        let deadline = std::time::Instant::now() + PATIENCE;
        while has_listener(address) {
            assert!(std::time::Instant::now() < deadline);
        }
        bind(address).unwrap().listen(8).unwrap();
    }

    #[test]
    fn missing_system_calls_make_callers_use_ordinary_reads() {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(b"records").unwrap();
        read_ahead(&file, 0, 7);
        assert_eq!(read_cached(&file, 0, &mut [0]).unwrap_err().kind(), ErrorKind::WouldBlock);
        let (sender, mut receiver) = UnixStream::pair().unwrap();
        assert_eq!(send_file(&file, 0, 7, sender).unwrap_err().kind(), ErrorKind::Unsupported);
        assert_eq!(receiver.read(&mut [0]).unwrap(), 0);
        assert_eq!(abstract_address(b"name").unwrap_err().kind(), ErrorKind::Unsupported);
        assert_eq!([CAN_READ_CACHED, CAN_RESERVE_PORTS], [false; 2]);
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn only_linux_limits_unsent_bytes() {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
        crate::platform::limit_unsent_bytes(&socket, 4_096);
        limit_unsent_bytes(&socket, 8_192);
        assert_eq!(socket.tcp_notsent_lowat().unwrap(), 4_096);
    }

    #[test]
    fn the_process_keeps_its_priority() {
        let priority = || rustix::process::getpriority_process(None).unwrap();
        let before = priority();
        lower_thread_priority();
        assert_eq!(priority(), before);
    }
}
