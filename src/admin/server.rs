//! HTTP connections, bounded in number and lifetime. A client that sends half a request or reads half a response
//! holds a connection for a while, and blocks nobody. With certificates, the same port also speaks HTTPS.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::{Extension, Router};
use hyper::server::conn::http1;
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use tokio::net::TcpStream;
use tokio::task::{AbortHandle, JoinSet};
use tokio_util::sync::CancellationToken;

use super::access::{Client, entrance};
use super::lease::Lease;
use crate::net::admission::{Admission, AdmittedConnection, ConnectionLimits, ConnectionQuota};
use crate::net::login::handshake;
use crate::net::sockets::Sockets;
use crate::net::tls::{ClientStream, ListenerTls};
use crate::node::BrokerHandles;
use klamm_base::metrics::HTTP_LISTENER;

/// Lifetime of a connection. A client that scrapes regularly then opens another one.
const LIFETIME: Duration = Duration::from_secs(300);
/// Time for the response in flight when the broker stops.
const DRAIN: Duration = Duration::from_secs(1);
/// First byte of a TLS connection, with which no HTTP request begins.
const TLS_HANDSHAKE: u8 = 22;

/// Limits of a port.
pub(super) struct Limits {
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
    sockets: &mut Sockets,
    quota: Option<&Arc<ConnectionQuota>>,
    broker: &BrokerHandles,
) -> (TcpStream, SocketAddr, Option<AdmittedConnection>) {
    loop {
        let (stream, peer) = sockets.accept().await;
        let Some(quota) = quota else { return (stream, peer, None) };
        let limits = || ConnectionLimits::of(&broker.metadata.broker_config(), HTTP_LISTENER, peer.ip());
        match quota.admit(HTTP_LISTENER, peer.ip(), &broker.quotas.addresses(), limits).await {
            Admission::Admitted(admitted) => return (stream, peer, Some(admitted)),
            Admission::TooMany | Admission::TooFast(_) => {
                klamm_base::debug!(%peer, "too many HTTP connections from this address");
            }
        }
    }
}

/// Serves until the broker stops.
pub(super) async fn serve(
    mut sockets: Sockets,
    router: Router,
    broker: Arc<BrokerHandles>,
    tls: Option<Arc<ListenerTls>>,
    limits: Limits,
) {
    let Limits { connections_max, head_bytes_max, request, quota } = limits;
    let stopping = &broker.stopping;
    let mut tasks = JoinSet::new();
    let mut connections: VecDeque<(AbortHandle, Lease)> = VecDeque::new();
    while let Some((stream, client, admitted)) =
        stopping.run_until_cancelled(accept(&mut sockets, quota.as_ref(), &broker)).await
    {
        while tasks.try_join_next().is_some() {}
        connections.retain(|(connection, _)| !connection.is_finished());
        // A new client is always served: the oldest connection makes room.
        if connections.len() >= connections_max
            && let Some(oldest) = connections.iter().position(|(_, lease)| !lease.is_held())
            && let Some((oldest, lease)) = connections.remove(oldest)
        {
            oldest.abort();
            lease.end();
        }
        let (router, broker, tls, stopping) =
            (router.clone(), Arc::clone(&broker), tls.clone(), stopping.clone());
        let lease = Lease::default();
        let own = lease.clone();
        let task = tasks.spawn(async move {
            let secured =
                stopping.run_until_cancelled(secured(stream, client, tls.as_deref(), &broker)).await;
            if let Some((stream, client)) = secured.flatten() {
                let router = router.layer(Extension(client)).layer(Extension(own.clone()));
                connection(stream, router, &own, (head_bytes_max, request), stopping).await;
            }
            own.end();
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
) -> Option<(ClientStream, Client)> {
    stream.set_nodelay(true).ok()?;
    let is_local =
        [stream.local_addr().ok()?, address].iter().all(|end| end.ip().to_canonical().is_loopback());
    let session = Arc::default();
    if let Some(tls) = tls {
        let mut first = [0];
        tokio::time::timeout(LIFETIME, stream.peek(&mut first)).await.ok()?.ok()?;
        if first == [TLS_HANDSHAKE] {
            let (stream, certificate) = handshake(stream, tls, entrance(broker, address)).await?;
            return Some((stream, Client { address, is_local, is_encrypted: true, certificate, session }));
        }
    }
    Some((
        ClientStream::Plain(stream),
        Client { address, is_local, is_encrypted: false, certificate: None, session },
    ))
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
    let mut serving = pin!(builder.serve_connection(TokioIo::new(stream), TowerToHyperService::new(router)));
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
                    () = stopped => Ok(()),
                    () = lease.expiry(request) => Ok(()),
                };
            }
        }
    };
    if let Err(error) = ended {
        klamm_base::debug!(%error, "HTTP connection failed");
    }
}
