//! HTTP connections, bounded in number and lifetime. A client that sends half a request or reads half a response
//! holds a connection for a while, and blocks nobody. With certificates, the same port also speaks HTTPS.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::http::{Request, Version};
use axum::{Extension, Router};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service as _, service_fn};
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use socket2::SockRef;
use tokio::net::TcpStream;
use tokio::task::{AbortHandle, JoinSet};
use tokio_util::sync::CancellationToken;

use super::access::{HttpPeer, entrance};
use super::lease::Lease;
use klamm_base::metrics::HTTP_LISTENER;
use klamm_server::net::admission::{
    AdmittedConnection, ConnectionAdmission, ConnectionLimits, ConnectionQuota,
};
use klamm_server::net::login::handshake;
use klamm_server::net::sockets::ListenerSockets;
use klamm_server::net::tls::{ClientStream, ListenerTls};
use klamm_server::node::BrokerHandles;

/// Lifetime of a connection. A client that scrapes regularly then opens another one.
const LIFETIME: Duration = Duration::from_secs(300);
/// Time for the response in flight when the broker stops.
const DRAIN: Duration = Duration::from_secs(1);
/// First byte of a TLS connection, with which no HTTP request begins.
const TLS_HANDSHAKE: u8 = 22;

/// Limits of a port.
pub(super) struct PortLimits {
    pub(super) connections_max: usize,
    /// Maximum size of a request's head.
    pub(super) head_bytes_max: usize,
    /// Time for the request in flight when a connection reaches its lifetime, unless it extends its [`Lease`].
    pub(super) request: Duration,
    /// Limits that the connections share with those of Kafka clients.
    pub(super) quota: Option<Arc<ConnectionQuota>>,
}

/// Waits for the next connection that the quota admits.
async fn accept(
    sockets: &mut ListenerSockets,
    quota: Option<&Arc<ConnectionQuota>>,
    broker: &BrokerHandles,
) -> (TcpStream, SocketAddr, Option<AdmittedConnection>) {
    loop {
        let (stream, peer) = sockets.accept().await;
        let Some(quota) = quota else { return (stream, peer, None) };
        let limits = || ConnectionLimits::of(&broker.metadata.broker_config(), HTTP_LISTENER, peer.ip());
        match quota.admit(HTTP_LISTENER, peer.ip(), &broker.quotas.addresses(), limits).await {
            ConnectionAdmission::Admitted(admitted) => return (stream, peer, Some(admitted)),
            ConnectionAdmission::TooMany | ConnectionAdmission::TooFast(_) => {
                tracing::debug!(%peer, "too many HTTP connections from this address");
            }
        }
    }
}

/// Serves until the broker stops.
pub(super) async fn serve(
    mut sockets: ListenerSockets,
    router: Router,
    broker: Arc<BrokerHandles>,
    tls: Option<Arc<ListenerTls>>,
    limits: PortLimits,
) {
    let PortLimits { connections_max, head_bytes_max, request, quota } = limits;
    let stopping = &broker.stopping;
    let mut tasks = JoinSet::new();
    let mut connections: VecDeque<(AbortHandle, Lease)> = VecDeque::new();

    while let Some((stream, client, admitted)) =
        stopping.run_until_cancelled(accept(&mut sockets, quota.as_ref(), &broker)).await
    {
        while tasks.try_join_next().is_some() {}
        connections.retain(|(connection, _)| !connection.is_finished());

        // A new client is always served: the oldest connection is closed for it.
        if connections.len() >= connections_max
            && let Some(oldest) = connections.iter().position(|(_, lease)| !lease.is_held())
            && let Some((oldest, lease)) = connections.remove(oldest)
        {
            oldest.abort();
            lease.end();
        }

        let router = router.clone();
        let broker = Arc::clone(&broker);
        let tls = tls.clone();
        let stopping = stopping.clone();
        let lease = Lease::default();
        let task_lease = lease.clone();
        let task = tasks.spawn(async move {
            let secured =
                stopping.run_until_cancelled(secured(stream, client, tls.as_deref(), &broker)).await;
            if let Some((stream, client)) = secured.flatten() {
                let router = router.layer(Extension(client)).layer(Extension(task_lease.clone()));
                connection(stream, router, &task_lease, (head_bytes_max, request), stopping).await;
            }
            task_lease.end();
            drop(admitted);
        });
        connections.push_back((task, lease));
    }

    drop(sockets);
    while tasks.join_next().await.is_some() {}
}

/// Performs the handshake of clients that speak HTTPS.
async fn secured(
    stream: TcpStream,
    address: SocketAddr,
    tls: Option<&ListenerTls>,
    broker: &BrokerHandles,
) -> Option<(ClientStream, HttpPeer)> {
    stream.set_nodelay(true).ok()?;
    let is_local =
        [stream.local_addr().ok()?, address].iter().all(|end| end.ip().to_canonical().is_loopback());
    let session = Arc::default();
    if let Some(tls) = tls {
        let mut first = [0];
        tokio::time::timeout(LIFETIME, stream.peek(&mut first)).await.ok()?.ok()?;
        if first == [TLS_HANDSHAKE] {
            let (stream, certificate) = handshake(stream, tls, entrance(broker, address)).await?;
            return Some((stream, HttpPeer { address, is_local, is_encrypted: true, certificate, session }));
        }
    }
    Some((
        ClientStream::Plain(stream),
        HttpPeer { address, is_local, is_encrypted: false, certificate: None, session },
    ))
}

/// Stream that ends with a TCP reset if a response of HTTP/1.0 may have been cut. In that version a body of unknown
/// length ends with the connection, so a normal close would pass for its end.
struct ResettingStream {
    stream: ClientStream,
    resets: AtomicBool,
}

impl ResettingStream {
    fn new(stream: ClientStream) -> Self {
        let this = Self { stream, resets: AtomicBool::new(false) };
        // From the start, as a process that is killed drops nothing.
        this.set_linger(Some(Duration::ZERO));
        this
    }

    fn set_linger(&self, time: Option<Duration>) {
        let socket = match &self.stream {
            ClientStream::Plain(socket) => socket,
            ClientStream::Tls(tls) => tls.get_ref().0,
        };
        // It fails only if the connection has ended.
        let _ = SockRef::from(socket).set_linger(time);
    }
}

impl Drop for ResettingStream {
    fn drop(&mut self) {
        if !*self.resets.get_mut() {
            self.set_linger(None);
        }
    }
}

async fn connection(
    stream: ClientStream,
    router: Router,
    lease: &Lease,
    (head_bytes_max, request): (usize, Duration),
    stopping: CancellationToken,
) {
    let mut builder = http1::Builder::new();
    builder.max_buf_size(head_bytes_max);

    let mut guarded = ResettingStream::new(stream);
    let router = TowerToHyperService::new(router);
    let ResettingStream { stream, resets } = &mut guarded;
    let resets = &*resets;
    let service = service_fn(|request: Request<Incoming>| {
        resets.store(request.version() < Version::HTTP_11, Ordering::Relaxed);
        router.call(request)
    });

    let mut serving = pin!(builder.serve_connection(TokioIo::new(stream), service));
    let ended = loop {
        tokio::select! {
            ended = serving.as_mut() => break ended,
            waited = tokio::time::timeout(LIFETIME, stopping.cancelled()) => {
                if waited.is_err() && lease.is_held() {
                    continue;
                }
                serving.as_mut().graceful_shutdown();
                let stopped = async {
                    stopping.cancelled().await;
                    tokio::time::sleep(DRAIN).await;
                };
                break tokio::select! {
                    ended = serving.as_mut() => ended,
                    () = stopped => return,
                    () = lease.expiry(request) => return,
                };
            }
        }
    };

    match ended {
        Ok(()) => resets.store(false, Ordering::Relaxed),
        Err(error) => tracing::debug!(%error, "HTTP connection failed"),
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use axum::body::Body;
    use futures_util::{StreamExt as _, stream};
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn only_a_cut_response_of_http_1_0_ends_with_a_reset() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        for end in ["complete", "evicted", "stopped"] {
            let body = move || async move {
                let rest = stream::pending().take(usize::from(end != "complete"));
                Body::from_stream(stream::iter([Ok::<_, io::Error>("line\n")]).chain(rest))
            };
            let mut client = TcpStream::connect(listener.local_addr().expect("a port")).await.expect("open");
            let stream = ClientStream::Plain(listener.accept().await.expect("a client").0);
            let (router, stopping) = (Router::new().fallback(body), CancellationToken::new());
            let own = stopping.clone();
            let task = tokio::spawn(async move {
                connection(stream, router, &Lease::default(), (16 << 10, Duration::ZERO), own).await;
            });
            client.write_all(b"GET / HTTP/1.0\r\n\r\n").await.expect("sent");
            client.read_u8().await.expect("a response");
            match end {
                "evicted" => task.abort(),
                "stopped" => stopping.cancel(),
                _ => {}
            }
            let error = client.read_to_end(&mut Vec::new()).await.err().map(|error| error.kind());
            assert_eq!(error, (end != "complete").then_some(io::ErrorKind::ConnectionReset), "{end}");
        }
    }
}
