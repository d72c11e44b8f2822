//! The way in which a [`Peer`](super::Peer) opens its connections.

use std::fmt::Debug;
use std::io;

use futures_util::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite};

use super::connection::connect;
use super::{Address, PeerOptions};

/// Bidirectional byte stream.
pub trait Duplex: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Duplex for S {}

/// Authenticated connection that is ready for requests.
pub struct Link {
    pub stream: Box<dyn Duplex>,
    /// Time after which a new connection has to replace it, because its session expires.
    pub renewal_ms: Option<i64>,
}

/// Opens connections to nodes. A broker implements it for the clients in its process.
pub trait Transport: Debug + Send + Sync {
    /// Connects and authenticates. Errors of the kinds `PermissionDenied` and `InvalidData` are permanent.
    fn connect<'a>(
        &'a self,
        address: &'a Address,
        options: &'a PeerOptions,
    ) -> BoxFuture<'a, io::Result<Link>>;
}

/// TCP, with the TLS and SASL settings of the options.
#[derive(Debug)]
pub struct Tcp;

impl Transport for Tcp {
    fn connect<'a>(
        &'a self,
        address: &'a Address,
        options: &'a PeerOptions,
    ) -> BoxFuture<'a, io::Result<Link>> {
        Box::pin(async move {
            let (stream, renewal_ms) = connect(address, options).await?;
            Ok(Link { stream: Box::new(stream), renewal_ms })
        })
    }
}
