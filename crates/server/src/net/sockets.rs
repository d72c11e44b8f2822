//! Listening sockets: binding and accepting.

use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::task::{Context, Poll};
use std::time::Duration;

use socket2::{Domain, Protocol, SockRef, Socket, Type};
use tokio::net::{TcpListener, TcpStream};

use klamm_base::platform;
use klamm_config::BrokerConfig;

/// Pause after an accept error that another attempt would meet again, such as no file descriptors.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);
/// Number of free ports of the first address that are tried on the other addresses of the same host.
const PORT_ATTEMPTS: usize = 16;
/// A socket's unsent bytes may take this fraction of the memory limit, towards which they count in a container.
const UNSENT_DIVISOR: u64 = 512;
/// Size to which Linux grows a send buffer by default.
const SEND_BUFFER_BYTES_MAX: u32 = 4 << 20;

/// Options of a listening socket.
#[derive(Clone, Copy, Debug)]
pub struct SocketOptions {
    /// `socket.listen.backlog.size`.
    pub backlog: i32,
    /// `socket.receive.buffer.bytes`; if negative, the kernel's default applies.
    pub receive_buffer_bytes: i32,
    /// `socket.send.buffer.bytes`; if negative, the kernel's default applies.
    pub send_buffer_bytes: i32,
}

impl SocketOptions {
    pub fn of(config: &BrokerConfig) -> Self {
        Self {
            backlog: config.socket_listen_backlog_size,
            receive_buffer_bytes: config.socket_receive_buffer_bytes,
            send_buffer_bytes: config.socket_send_buffer_bytes,
        }
    }
}

/// Sockets of one listener: one port on every address of its host.
#[derive(Debug)]
pub struct ListenerSockets {
    sockets: Vec<TcpListener>,
    /// First address, which stands for all of them.
    local: SocketAddr,
    /// Index of the socket that is polled first, so that a busy one does not starve the rest.
    first: usize,
    /// True if the last accept failed. Only the first failure is logged.
    is_failing: bool,
    /// Connection that [`Self::wait_for_client`] has accepted.
    waiting: Option<(TcpStream, SocketAddr)>,
}

impl ListenerSockets {
    /// Binds every address of a host. An empty host means every interface. Port 0 means a free port, the same on
    /// all addresses.
    ///
    /// # Errors
    /// Errors of the operating system: the address is in use, not local, or not permitted.
    pub async fn bind(host: &str, port: u16, options: SocketOptions) -> io::Result<Self> {
        if host.is_empty() {
            // The IPv6 socket accepts IPv4 too; the second attempt is for systems without IPv6.
            return Self::bind_all(&[(Ipv6Addr::UNSPECIFIED, port).into()], options)
                .or_else(|_| Self::bind_all(&[(Ipv4Addr::UNSPECIFIED, port).into()], options));
        }
        Self::bind_all(&resolve_host(host, port).await?, options)
    }

    /// Binds a free port of 127.0.0.1.
    ///
    /// # Errors
    /// No port or no file descriptor is free.
    pub fn loopback(options: SocketOptions) -> io::Result<Self> {
        Self::bind_all(&[(Ipv4Addr::LOCALHOST, 0).into()], options)
    }

    /// Also accepts the connections of these sockets.
    pub fn extend(&mut self, other: Self) {
        self.sockets.extend(other.sockets);
    }

    /// Another handle of the same sockets. They listen until the last one is dropped.
    ///
    /// # Errors
    /// No file descriptor is free.
    pub fn try_clone(&self) -> io::Result<Self> {
        let duplicate = |socket| TcpListener::from_std(SockRef::from(socket).try_clone()?.into());
        let sockets = self.sockets.iter().map(duplicate).collect::<io::Result<_>>()?;
        Ok(Self { sockets, local: self.local, first: 0, is_failing: false, waiting: None })
    }

    fn bind_all(addresses: &[SocketAddr], options: SocketOptions) -> io::Result<Self> {
        let takes_any_port = addresses.iter().all(|address| address.port() == 0);
        let mut result = bind_once(addresses, options);
        for _ in 1..PORT_ATTEMPTS {
            // Another port may be free on all addresses.
            let should_retry = takes_any_port && result.as_ref().is_err_and(is_in_use);
            if !should_retry {
                break;
            }
            result = bind_once(addresses, options);
        }
        result
    }

    /// First address, which stands for all of them.
    pub fn local(&self) -> SocketAddr {
        self.local
    }

    /// Waits for a connection, and leaves it to the next [`Self::accept`].
    pub async fn wait_for_client(&mut self) {
        self.waiting = Some(self.accept().await);
    }

    /// Waits for the next connection. Errors are logged and retried.
    pub async fn accept(&mut self) -> (TcpStream, SocketAddr) {
        if let Some(accepted) = self.waiting.take() {
            return accepted;
        }

        loop {
            match std::future::poll_fn(|task| self.poll_accept(task)).await {
                Ok(accepted) => {
                    if self.is_failing {
                        self.is_failing = false;
                        tracing::info!(address = %self.local, "accepting connections again");
                    }
                    return accepted;
                }
                // The client closed the connection before it was accepted.
                Err(error) if affects_only_one_connection(&error) => {
                    tracing::debug!(address = %self.local, %error, "connection closed before accept");
                }
                Err(error) => {
                    if !self.is_failing {
                        self.is_failing = true;
                        tracing::warn!(address = %self.local, %error, "cannot accept connections");
                    }
                    tokio::time::sleep(ACCEPT_RETRY).await;
                }
            }
        }
    }

    fn poll_accept(&mut self, task: &mut Context<'_>) -> Poll<io::Result<(TcpStream, SocketAddr)>> {
        let count = self.sockets.len();
        for index in (self.first..count).chain(0..self.first) {
            if let Poll::Ready(accepted) = self.sockets[index].poll_accept(task) {
                self.first = (index + 1) % count;
                return Poll::Ready(accepted);
            }
        }
        Poll::Pending
    }
}

fn affects_only_one_connection(error: &io::Error) -> bool {
    [ErrorKind::ConnectionAborted, ErrorKind::ConnectionReset, ErrorKind::ConnectionRefused]
        .contains(&error.kind())
}

fn is_in_use(error: &io::Error) -> bool {
    error.kind() == ErrorKind::AddrInUse
}

/// Addresses of a host, IPv4 first as most clients try it first. `localhost` is both loopback addresses, even if
/// the hosts file lacks one of them.
async fn resolve_host(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    if host.eq_ignore_ascii_case("localhost") {
        return Ok(vec![(Ipv4Addr::LOCALHOST, port).into(), (Ipv6Addr::LOCALHOST, port).into()]);
    }
    let mut addresses: Vec<SocketAddr> = tokio::net::lookup_host((host, port)).await?.collect();
    addresses.sort_by_key(|address| (address.is_ipv6(), *address));
    addresses.dedup();
    Ok(addresses)
}

/// Binds the local ones of these addresses. The first one has to be free, as clients are sent to it.
fn bind_once(addresses: &[SocketAddr], options: SocketOptions) -> io::Result<ListenerSockets> {
    let mut last_error = io::Error::new(ErrorKind::AddrNotAvailable, "the host has no address");
    let mut bound: Option<ListenerSockets> = None;

    for address in addresses {
        let mut bind_to = *address;
        if let Some(bound) = &bound {
            bind_to.set_port(bound.local.port());
        }

        match bind_address(bind_to, options).and_then(|socket| Ok((socket.local_addr()?, socket))) {
            Ok((local, socket)) => {
                let sockets = bound.get_or_insert_with(|| ListenerSockets {
                    sockets: Vec::new(),
                    local,
                    first: 0,
                    is_failing: false,
                    waiting: None,
                });
                sockets.sockets.push(socket);
            }
            Err(error) if is_in_use(&error) && (bound.is_none() || address.port() == 0) => return Err(error),
            Err(error) => {
                if is_in_use(&error) {
                    tracing::warn!(address = %bind_to, "address in use by another process");
                }
                last_error = error;
            }
        }
    }

    bound.ok_or(last_error)
}

fn bind_address(address: SocketAddr, options: SocketOptions) -> io::Result<TcpListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    if address.is_ipv6() {
        socket.set_only_v6(!address.ip().is_unspecified())?;
    }

    // Accepted connections inherit the following options. Keepalive detects clients that vanished, as in Kafka.
    socket.set_keepalive(true)?;
    if let Ok(bytes) = usize::try_from(options.receive_buffer_bytes) {
        socket.set_recv_buffer_size(bytes)?;
    }
    if let Ok(bytes) = usize::try_from(options.send_buffer_bytes) {
        socket.set_send_buffer_size(bytes)?;
    } else if let Some(bytes) = platform::memory_limit().and_then(unsent_bytes_max) {
        platform::limit_unsent_bytes(&socket, bytes);
    }

    socket.set_nonblocking(true)?;
    platform::bind_listener(&socket, address)?;
    socket.listen(options.backlog)?;
    TcpListener::from_std(socket.into())
}

/// Returns what a socket may buffer for a client that does not read; `None` if the kernel's limit is low enough.
/// Unlike a smaller send buffer, this does not slow down distant clients.
fn unsent_bytes_max(memory_limit: u64) -> Option<u32> {
    u32::try_from(memory_limit / UNSENT_DIVISOR).ok().filter(|bytes| *bytes < SEND_BUFFER_BYTES_MAX)
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use std::net::IpAddr;

    use super::*;

    const OPTIONS: SocketOptions =
        SocketOptions { backlog: 50, receive_buffer_bytes: -1, send_buffer_bytes: -1 };

    /// Loopback addresses of this machine; some have no IPv6.
    fn loopbacks() -> Vec<IpAddr> {
        let all: [IpAddr; 2] = [Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
        all.into_iter().filter(|address| std::net::TcpListener::bind((*address, 0)).is_ok()).collect()
    }

    #[tokio::test]
    async fn localhost_binds_one_port_on_every_loopback() {
        let mut sockets = ListenerSockets::bind("localhost", 0, OPTIONS).await.unwrap();
        assert_eq!(sockets.local().ip(), Ipv4Addr::LOCALHOST);
        for address in loopbacks() {
            let client = std::net::TcpStream::connect((address, sockets.local().port())).unwrap();
            let (stream, peer) = sockets.accept().await;
            assert_eq!(peer, client.local_addr().unwrap());
            assert!(SockRef::from(&stream).keepalive().unwrap());
        }
        // The second listener fails, even if one of the two addresses is free.
        let port = sockets.local().port();
        let again = ListenerSockets::bind("localhost", port, OPTIONS).await.unwrap_err();
        assert_eq!(again.kind(), ErrorKind::AddrInUse);
        let everywhere = ListenerSockets::bind("", 0, OPTIONS).await.unwrap();
        for address in loopbacks() {
            std::net::TcpStream::connect((address, everywhere.local().port())).unwrap();
        }
    }

    #[tokio::test]
    async fn skips_addresses_that_are_not_local() {
        let foreign: SocketAddr = "192.0.2.1:0".parse().unwrap();
        let own: SocketAddr = "127.0.0.1:0".parse().unwrap();
        let sockets = ListenerSockets::bind_all(&[foreign, own], OPTIONS).unwrap();
        assert_eq!(sockets.local().ip(), own.ip());
        let error = ListenerSockets::bind_all(&[foreign], OPTIONS).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::AddrNotAvailable);
    }
}
