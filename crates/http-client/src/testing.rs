//! Mock HTTP server for tests.

use parking_lot::Mutex;
use tokio::io::{
    AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufStream,
};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tokio_util::task::AbortOnDropHandle;

use super::*;

/// HTTP server on the loopback interface. It also serves CONNECT to ports of that interface.
pub struct Server {
    pub url: String,
    requests: Arc<Mutex<Vec<String>>>,
    _task: AbortOnDropHandle<()>,
}

/// Self-signed certificate for 127.0.0.1 and its key, as PEM.
pub struct Identity {
    pub certificate: String,
    key: String,
}

impl Identity {
    pub fn generate() -> Self {
        let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("a certificate");
        Self { certificate: made.cert.pem(), key: made.signing_key.serialize_pem() }
    }

    pub fn settings(&self) -> TlsSettings {
        let value = |name: &str| match name {
            "ssl.keystore.key" => Some(self.key.clone()),
            "ssl.keystore.certificate.chain" | "ssl.truststore.certificates" => {
                Some(self.certificate.clone())
            }
            _ => None,
        };
        TlsSettings::new(value).expect("valid settings")
    }
}

pub fn response(status: u16, body: &str) -> String {
    format!("HTTP/1.1 {status} X\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}", body.len())
}

pub fn redirect(location: &str) -> String {
    format!("HTTP/1.1 307 X\r\nconnection: close\r\ncontent-length: 0\r\nlocation: {location}\r\n\r\n")
}

impl Server {
    /// Starts a server. `answer` gets the text of each request; with an empty answer the server stays silent.
    pub async fn start(
        tls: Option<&Identity>,
        mut answer: impl FnMut(&str) -> String + Send + 'static,
    ) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let tls = tls.map(|identity| TlsAcceptor::from(Arc::new(identity.settings().server().expect("TLS"))));
        let scheme = if tls.is_some() { "https" } else { "http" };
        let url = format!("{scheme}://{}", listener.local_addr().expect("an address"));
        let requests = Arc::new(Mutex::new(Vec::new()));
        let seen = Arc::clone(&requests);
        let mut answer = move |request: &str| {
            seen.lock().push(request.to_owned());
            answer(request)
        };
        let task = tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                // Clients that give up are part of the tests.
                let _ = match &tls {
                    None => serve(stream, &mut answer).await,
                    Some(tls) => async { serve(tls.accept(stream).await?, &mut answer).await }.await,
                };
            }
        });
        Self { url, requests, _task: AbortOnDropHandle::new(task) }
    }

    pub fn requests(&self) -> Vec<String> {
        self.requests.lock().clone()
    }
}

async fn serve(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    answer: &mut impl FnMut(&str) -> String,
) -> io::Result<()> {
    let mut stream = BufStream::new(stream);
    let mut request = String::new();
    while !request.ends_with("\r\n\r\n") {
        if stream.read_line(&mut request).await? == 0 {
            return Ok(());
        }
    }
    let length = request.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    (&mut stream).take(length.unwrap_or(0)).read_to_string(&mut request).await?;
    stream.write_all(answer(&request).as_bytes()).await?;
    stream.flush().await?;
    if let Some(port) = request.strip_prefix("CONNECT 127.0.0.1:").and_then(|rest| rest.split(' ').next()) {
        let mut target = TcpStream::connect(format!("127.0.0.1:{port}")).await?;
        return tokio::io::copy_bidirectional(&mut stream.into_inner(), &mut target).await.map(drop);
    }
    stream.read_to_end(&mut Vec::new()).await.map(drop)
}
