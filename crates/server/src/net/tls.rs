//! TLS of a listener.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use klamm_security::tls::stream::Stream;
use klamm_security::tls::{TlsSource, explain, subject};

/// Time for a handshake.
const HANDSHAKE: Duration = Duration::from_secs(30);

/// Accepts connections with the material that the source has at that time.
#[derive(Debug)]
pub struct ListenerTls(pub Arc<TlsSource>);

impl ListenerTls {
    /// Performs the handshake. Returns the stream, and the name in the client's certificate.
    ///
    /// # Errors
    /// The reason for the log.
    pub async fn accept(
        &self,
        stream: TcpStream,
    ) -> Result<(Box<TlsStream<TcpStream>>, Option<String>), String> {
        let acceptor = TlsAcceptor::from(self.0.server());
        let stream = tokio::time::timeout(HANDSHAKE, acceptor.accept(stream)).await;
        let stream = stream.map_err(|_| "handshake timed out".to_owned())?.map_err(|error| reason(&error))?;
        let certificate = stream.get_ref().1.peer_certificates().and_then(|chain| subject(chain.first()?));
        Ok((Box::new(stream), certificate))
    }
}

fn reason(error: &io::Error) -> String {
    let tls = error.get_ref().and_then(|inner| inner.downcast_ref::<tokio_rustls::rustls::Error>());
    tls.map_or_else(|| error.to_string(), explain)
}

/// Connection of a client.
pub type ClientStream = Stream<TcpStream, TlsStream<TcpStream>>;
