//! Tests of the client, and a mock server for those of its users.

use std::fmt::Write as _;

use parking_lot::Mutex;
use tokio::io::{
    AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufStream,
};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tokio_util::task::AbortOnDropHandle;

use super::*;
use crate::config::java_options::JavaOptions;

/// HTTP server on the loopback interface. It also serves CONNECT to ports of that interface.
pub(crate) struct Server {
    pub(crate) url: String,
    requests: Arc<Mutex<Vec<String>>>,
    _task: AbortOnDropHandle<()>,
}

/// Self-signed certificate for 127.0.0.1 and its key, as PEM.
pub(crate) struct Identity {
    pub(crate) certificate: String,
    key: String,
}

impl Identity {
    pub(crate) fn new() -> Self {
        let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("a certificate");
        Self { certificate: made.cert.pem(), key: made.signing_key.serialize_pem() }
    }

    fn settings(&self) -> TlsSettings {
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

pub(crate) fn response(status: u16, body: &str) -> String {
    format!("HTTP/1.1 {status} X\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}", body.len())
}

pub(crate) fn redirect(location: &str) -> String {
    format!("HTTP/1.1 307 X\r\nconnection: close\r\ncontent-length: 0\r\nlocation: {location}\r\n\r\n")
}

impl Server {
    /// Starts a server. `answer` gets the text of each request; with an empty answer the server stays silent.
    pub(crate) async fn start(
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

    pub(crate) fn requests(&self) -> Vec<String> {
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

fn options(trusted: &Identity, redirects: Redirects) -> Options {
    Options {
        tls: trusted.settings(),
        proxies: Arc::default(),
        redirects,
        connect_timeout: crate::testing::PATIENCE,
    }
}

async fn get(options: &Options, url: &str) -> Result<String, Failure> {
    text(options.client().await?.get(url).send().await?).await
}

#[tokio::test]
async fn only_trusted_servers_are_read() {
    let identity = Identity::new();
    let server = Server::start(Some(&identity), |_| response(200, "keys")).await;
    assert_eq!(get(&options(&identity, Redirects::Any), &server.url).await.as_deref(), Ok("keys"));
    let failure = get(&options(&Identity::new(), Redirects::Any), &server.url).await.expect_err("untrusted");
    assert!(failure.is_permanent && failure.reason.contains("certificate"), "{failure:?}");
}

#[tokio::test]
async fn redirects_are_bounded_and_keep_tls_and_credentials() {
    let identity = Identity::new();
    let target = Server::start(None, |_| response(200, "keys")).await;
    let moved = |url: &str| {
        let url = url.to_owned();
        move |_: &str| redirect(&url)
    };
    let (any, same) = (options(&identity, Redirects::Any), options(&identity, Redirects::SameOrigin));

    let secure = Server::start(Some(&identity), moved(&target.url)).await;
    assert_eq!(get(&any, &secure.url).await, Err(Failure::permanent("redirect from https to http")));
    let plain = Server::start(None, moved(&target.url)).await;
    let failure = get(&same, &plain.url).await.expect_err("another origin");
    assert!(failure.reason.contains("credentials are not sent"), "{failure}");
    assert_eq!(target.requests(), [""; 0]);
    assert_eq!(get(&any, &plain.url).await.as_deref(), Ok("keys"));

    let endless = Server::start(None, moved("/again")).await;
    assert_eq!(get(&same, &endless.url).await, Err(Failure::permanent("more than 10 redirects")));
    assert_eq!(endless.requests().len(), 11);
}

#[tokio::test]
async fn requests_go_through_the_proxy() {
    let identity = Identity::new();
    let secure = Server::start(Some(&identity), |_| response(200, "tunneled")).await;
    let plain = Server::start(None, |_| response(200, "direct")).await;
    let proxy = Server::start(None, |request| {
        if request.starts_with("CONNECT") {
            "HTTP/1.1 200 OK\r\n\r\n".to_owned()
        } else {
            response(200, "proxied")
        }
    })
    .await;
    let port = proxy.url.rsplit(':').next().expect("a port");
    // An empty list of exceptions also sends loopback requests through the proxy.
    let mut properties = "-Dhttp.nonProxyHosts=".to_owned();
    for scheme in ["http", "https"] {
        write!(properties, " -D{scheme}.proxyHost=127.0.0.1 -D{scheme}.proxyPort={port}").expect("written");
    }
    let java = JavaOptions::read(|name| (name == "KAFKA_OPTS").then(|| properties.clone()));
    let options =
        Options { proxies: Arc::new(Proxies::new(&java, |_| None)), ..options(&identity, Redirects::Any) };
    assert_eq!(get(&options, &secure.url).await.as_deref(), Ok("tunneled"));
    assert_eq!(get(&options, &plain.url).await.as_deref(), Ok("proxied"));
    assert_eq!(proxy.requests().len(), 2);
}

#[tokio::test]
async fn long_responses_are_refused() {
    let server = Server::start(None, |_| response(200, &"x".repeat(BODY_BYTES_MAX + 1))).await;
    let outcome = get(&options(&Identity::new(), Redirects::Any), &server.url).await;
    assert_eq!(outcome, Err(Failure::permanent("response has more than 1048576 bytes")));
}

#[tokio::test(start_paused = true)]
async fn retries_back_off_until_the_time_is_up() {
    let backoff = Backoff::new("retry", 100, 1_000).expect("valid values");
    for (status, expected) in
        [(StatusCode::SERVICE_UNAVAILABLE, &[0, 100, 300, 700, 1_000][..]), (StatusCode::UNAUTHORIZED, &[0])]
    {
        let (began, mut attempts) = (Instant::now(), Vec::new());
        let outcome = backoff.retry(|| {
            attempts.push(began.elapsed().as_millis());
            std::future::ready(Err::<(), _>(Failure::status(status)))
        });
        assert_eq!(outcome.await, Err(Failure::status(status)));
        assert_eq!(attempts, expected);
    }
    assert!(Backoff::new("retry", 200, 100).is_err() && Backoff::new("retry", -1, 100).is_err());
}
