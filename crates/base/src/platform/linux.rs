//! System calls and socket semantics of Linux.

use std::fs::File;
use std::io;
use std::net::SocketAddr;
use std::num::NonZeroU64;
use std::os::fd::AsFd;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::SocketAddr as UnixAddress;
use std::path::Path;

use rustix::fs::{AtFlags, CWD, StatxFlags};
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

/// Id of the mount that holds a path, which is never reused within a boot (statx(2), Linux 6.8). `None` for network and
/// FUSE file systems, which can lose writes while they stay mounted.
pub fn local_mount_id(path: &Path) -> Option<u64> {
    const MNT_ID_UNIQUE: u32 = 0x4000;
    /// ext4, XFS, Btrfs, ZFS, F2FS, tmpfs and overlayfs.
    const LOCAL: [u32; 7] =
        [0xef53, 0x5846_5342, 0x9123_683e, 0x2fc1_2fc1, 0xf2f5_2010, 0x0102_1994, 0x794c_7630];
    let kind = u32::try_from(rustix::fs::statfs(path).ok()?.f_type).ok()?;
    let status =
        rustix::fs::statx(CWD, path, AtFlags::empty(), StatxFlags::from_bits_retain(MNT_ID_UNIQUE)).ok()?;
    (LOCAL.contains(&kind) && status.stx_mask & MNT_ID_UNIQUE != 0).then_some(status.stx_mnt_id)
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

/// Limits what a TCP socket buffers beyond the bytes that are under way. Accepted sockets inherit it. Only a hint.
pub fn limit_unsent_bytes(socket: &Socket, bytes: u32) {
    let _ = socket.set_tcp_notsent_lowat(bytes);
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
