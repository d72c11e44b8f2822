//! HTTP client for identity providers and other servers: reqwest with klamm's TLS and its rules for proxies, redirects,
//! sizes and retries.

mod proxy;
#[cfg(any(test, feature = "test-util"))]
pub mod testing;
#[cfg(test)]
mod tests;

use std::error::Error;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use backon::Retryable as _;
use reqwest::redirect::Policy;
use reqwest::{Client, Proxy, Response, StatusCode, Url};
use tokio::time::Instant;

use klamm_base::clock::Backoff;
use klamm_security::tls::TlsSettings;
pub use proxy::Proxies;

/// Default for each of the timeouts.
pub const TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum size of a response that is read into memory.
const BODY_BYTES_MAX: usize = 1024 * 1024;
const REDIRECTS_MAX: usize = 10;
/// Statuses after which Kafka does not repeat a request (`HttpJwtRetriever`).
const PERMANENT_STATUSES: [u16; 17] =
    [400, 401, 402, 403, 404, 405, 406, 407, 409, 410, 411, 412, 413, 414, 415, 501, 505];

/// Failed request. The reason contains no URL, which could have a password in it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct HttpFailure {
    pub reason: String,
    /// True if an immediate retry would fail in the same way.
    pub is_permanent: bool,
}

impl HttpFailure {
    pub fn permanent(reason: impl Into<String>) -> Self {
        Self { reason: reason.into(), is_permanent: true }
    }

    pub fn status(status: StatusCode) -> Self {
        Self {
            reason: format!("status {status}"),
            is_permanent: PERMANENT_STATUSES.contains(&status.as_u16()),
        }
    }
}

impl From<reqwest::Error> for HttpFailure {
    fn from(error: reqwest::Error) -> Self {
        if error.is_timeout() {
            return Self { reason: "no response in time".to_owned(), is_permanent: false };
        }
        let error = error.without_url();
        let cause = root_cause(&error);
        let is_certificate = matches!(cause.downcast_ref(), Some(rustls::Error::InvalidCertificate(_)));
        Self {
            reason: cause.to_string(),
            is_permanent: is_certificate || error.is_redirect() || error.is_builder(),
        }
    }
}

fn root_cause<'a>(mut error: &'a (dyn Error + 'static)) -> &'a (dyn Error + 'static) {
    loop {
        // The `source` of an `io::Error` skips the error that it wraps.
        error = match (error.downcast_ref().and_then(io::Error::get_ref), error.source()) {
            (Some(wrapped), _) => wrapped,
            (None, Some(source)) => source,
            (None, None) => return error,
        };
    }
}

/// Redirects that a client follows. It never follows one from https to http.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Redirects {
    /// Those that keep scheme, host and port: for requests with credentials in a header or the body.
    SameOrigin,
    Any,
}

impl Redirects {
    /// Checks a redirect. `visited` begins with the URL of the first request.
    fn check(self, visited: &[Url], next: &Url) -> Result<(), String> {
        let origin = next.origin();
        if visited.len() > REDIRECTS_MAX {
            Err(format!("more than {REDIRECTS_MAX} redirects"))
        } else if next.scheme() != "https" && visited.iter().any(|url| url.scheme() == "https") {
            Err("redirect from https to http".to_owned())
        } else if self == Self::SameOrigin && visited.iter().any(|url| url.origin() != origin) {
            let origin = origin.ascii_serialization();
            Err(format!("redirect to {origin}, to which credentials are not sent: configure the final URL"))
        } else {
            Ok(())
        }
    }
}

/// Settings of a client.
#[derive(Clone)]
pub struct HttpClientOptions {
    pub tls: TlsSettings,
    pub proxies: Arc<Proxies>,
    pub redirects: Redirects,
    pub connect_timeout: Duration,
}

impl HttpClientOptions {
    /// Builds a client from the keystore and truststore as they are now. Callers limit the time of each request.
    ///
    /// # Errors
    /// A store that cannot be read.
    pub async fn client(&self) -> Result<Client, HttpFailure> {
        let settings = self.tls.clone();
        let tls =
            tokio::task::spawn_blocking(move || settings.client().map_err(|error| error.to_string())).await;
        let tls = tls.unwrap_or_else(|error| Err(error.to_string())).map_err(HttpFailure::permanent)?;

        let redirects = self.redirects;
        let proxies = Arc::clone(&self.proxies);
        let policy = Policy::custom(move |attempt| {
            let checked = redirects.check(attempt.previous(), attempt.url());
            match checked.and_then(|()| proxies.select(attempt.url())) {
                Ok(_) => attempt.follow(),
                Err(reason) => attempt.error(reason),
            }
        });

        let proxies = Arc::clone(&self.proxies);
        let builder = Client::builder()
            .tls_backend_preconfigured(tls)
            .proxy(Proxy::custom(move |url| proxies.select(url).ok().flatten()))
            .redirect(policy)
            .referer(false)
            .user_agent(concat!("klamm/", env!("CARGO_PKG_VERSION")))
            .connect_timeout(self.connect_timeout);
        Ok(builder.build()?)
    }
}

/// Reads the body of a short response.
///
/// # Errors
/// A body that is incomplete, too long or not UTF-8.
pub async fn text(mut response: Response) -> Result<String, HttpFailure> {
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        if body.len() + chunk.len() > BODY_BYTES_MAX {
            return Err(HttpFailure::permanent(format!("response has more than {BODY_BYTES_MAX} bytes")));
        }
        body.extend_from_slice(&chunk);
    }
    String::from_utf8(body).map_err(|_| HttpFailure::permanent("response is not UTF-8"))
}

/// Exponential backoff, as in Kafka's `Retry`.
#[derive(Clone, Copy, Debug)]
pub struct RetryBackoff {
    first: Duration,
    /// Time after the first attempt at which the last one starts.
    total: Duration,
}

impl RetryBackoff {
    /// Takes the values of the keys `PREFIX.backoff.ms` and `PREFIX.backoff.max.ms`.
    ///
    /// # Errors
    /// Values that Kafka refuses.
    pub fn new(prefix: &str, first_ms: i64, total_ms: i64) -> Result<Self, String> {
        if !(0..=total_ms).contains(&first_ms) {
            return Err(format!("{prefix}.backoff.ms must be between 0 and {prefix}.backoff.max.ms"));
        }
        // A pause of zero would never grow.
        let first = Duration::from_millis(first_ms.unsigned_abs().max(1));
        Ok(Self { first, total: Duration::from_millis(total_ms.unsigned_abs()) })
    }

    /// Repeats an attempt until it succeeds, fails permanently, or the time is up.
    ///
    /// # Errors
    /// The last failure.
    pub async fn retry<T, F>(self, attempt: impl FnMut() -> F) -> Result<T, HttpFailure>
    where
        F: Future<Output = Result<T, HttpFailure>>,
    {
        let began = Instant::now();
        attempt
            .retry(Backoff::new(self.first, self.total))
            .sleep(tokio::time::sleep)
            .when(|failure| !failure.is_permanent)
            .adjust(|_, pause| {
                let time_left = self.total.saturating_sub(began.elapsed());
                if time_left.is_zero() { None } else { Some(pause?.min(time_left)) }
            })
            .await
    }
}
