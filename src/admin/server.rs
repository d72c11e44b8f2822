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
use crate::net::login::handshake;
use crate::net::sockets::Sockets;
use crate::net::tls::{ClientStream, ListenerTls};
use crate::node::BrokerHandles;
use klamm_base::process::descriptors::Descriptors;

/// Lifetime of a connection. A client that scrapes regularly then opens another one.
const LIFETIME: Duration = Duration::from_secs(300);
/// Time for the response in flight when a connection reaches its lifetime or the broker stops.
const DRAIN: Duration = Duration::from_secs(1);
/// Maximum size of a request's head.
const HEAD_BYTES_MAX: usize = 16 << 10;
/// First byte of a TLS connection, with which no HTTP request begins.
const TLS_HANDSHAKE: u8 = 22;

/// Serves until the broker stops.
pub(super) async fn serve(
    mut sockets: Sockets,
    router: Router,
    broker: Arc<BrokerHandles>,
    tls: Option<Arc<ListenerTls>>,
    stopping: &CancellationToken,
) {
    let connections_max = usize::try_from(Descriptors::now().admin).unwrap_or(usize::MAX).max(1);
    let mut tasks = JoinSet::new();
    let mut connections: VecDeque<(AbortHandle, Lease)> = VecDeque::new();
    while let Some((stream, client)) = stopping.run_until_cancelled(sockets.accept()).await {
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
                connection(stream, router, &own, stopping).await;
            }
            own.end();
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
    let is_local =
        [stream.local_addr().ok()?, address].iter().all(|end| end.ip().to_canonical().is_loopback());
    if let Some(tls) = tls {
        let mut first = [0];
        tokio::time::timeout(LIFETIME, stream.peek(&mut first)).await.ok()?.ok()?;
        if first == [TLS_HANDSHAKE] {
            let (stream, certificate) = handshake(stream, tls, entrance(broker, address)).await?;
            return Some((stream, Client { address, is_local, certificate }));
        }
    }
    Some((ClientStream::Plain(stream), Client { address, is_local, certificate: None }))
}

async fn connection(stream: ClientStream, router: Router, lease: &Lease, stopping: CancellationToken) {
    let mut builder = http1::Builder::new();
    builder.max_buf_size(HEAD_BYTES_MAX);
    let mut serving = pin!(builder.serve_connection(TokioIo::new(stream), TowerToHyperService::new(router)));
    let ended = loop {
        tokio::select! {
            ended = serving.as_mut() => break ended,
            waited = tokio::time::timeout(LIFETIME, stopping.cancelled()) => {
                if waited.is_err() && lease.is_held() {
                    continue;
                }
                serving.as_mut().graceful_shutdown();
                break tokio::time::timeout(DRAIN, serving.as_mut()).await.unwrap_or(Ok(()));
            }
        }
    };
    if let Err(error) = ended {
        klamm_base::debug!(%error, "HTTP connection failed");
    }
}
