//! System calls and socket semantics of Linux.

use std::fs::File;
use std::io;
use std::net::SocketAddr;
use std::num::NonZeroU64;
use std::os::fd::AsFd;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::SocketAddr as UnixAddress;

use socket2::Socket;

/// True if [`read_cached`] can tell whether data is in the page cache.
pub const CAN_READ_CACHED: bool = true;
/// True if a socket that is bound and never listens keeps its port from being assigned, but not from a listener.
pub const CAN_RESERVE_PORTS: bool = true;

/// Reads from the page cache, without waiting for the disk.
///
/// # Errors
/// `WouldBlock` if the bytes are not cached, and `Unsupported` if the file system cannot tell.
#[inline]
pub fn read_cached(file: &File, start: u64, buffer: &mut [u8]) -> io::Result<usize> {
    let buffers = &mut [io::IoSliceMut::new(buffer)];
    Ok(rustix::io::preadv2(file, buffers, start, rustix::io::ReadWriteFlags::NOWAIT)?)
}

/// Starts loading a range into the page cache. Only a hint.
#[inline]
pub fn read_ahead(file: &File, start: u64, length: usize) {
    let _ = rustix::fs::fadvise(file, start, NonZeroU64::new(length as u64), rustix::fs::Advice::WillNeed);
}

/// Sends as much of a range as the socket accepts, with sendfile. Returns the number of bytes sent.
///
/// # Errors
/// `Unsupported` or `InvalidInput` if the caller has to copy the bytes instead.
#[inline]
pub fn send_file(file: &File, mut start: u64, length: usize, socket: impl AsFd) -> io::Result<usize> {
    Ok(rustix::fs::sendfile(socket, file, Some(&mut start), length)?)
}

/// Lets other threads go before this one, without starving it.
pub fn lower_thread_priority() {
    let _ = rustix::process::nice(5);
}

/// Binds a socket that will listen, also while connections of an earlier listener linger.
///
/// # Errors
/// `AddrInUse` if another socket listens on this address or on an overlapping one.
pub fn bind_listener(socket: &Socket, address: SocketAddr) -> io::Result<()> {
    socket.set_reuse_address(true)?;
    socket.bind(&address.into())
}

pub(super) fn abstract_address(name: &[u8]) -> io::Result<UnixAddress> {
    UnixAddress::from_abstract_name(name)
}
