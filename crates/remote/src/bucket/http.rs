//! Sends the object store's requests through klamm's HTTP client, for its TLS and its rules about proxies and redirects.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use http_body_util::BodyExt as _;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpResponseBody,
    HttpService,
};
use tokio::sync::OnceCell;

use klamm_http_client::{Failure, Options};

/// Limit for a request with its response. Neither is much larger than a part of an upload.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);

/// Builds its client on first use, as loading the system's certificates would delay the start.
#[derive(Clone)]
pub(super) struct Http(Arc<(Options, OnceCell<reqwest::Client>)>);

impl Http {
    pub fn new(options: Options) -> Self {
        Self(Arc::new((options, OnceCell::new())))
    }
}

impl fmt::Debug for Http {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Http")
    }
}

impl HttpConnector for Http {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait::async_trait]
impl HttpService for Http {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (options, client) = &*self.0;
        let client = client.get_or_try_init(|| options.client()).await;
        let client = client.map_err(|failure| HttpError::new(HttpErrorKind::Unknown, failure))?;
        let mut request = reqwest::Request::try_from(request.map(reqwest::Body::wrap)).map_err(convert)?;
        // An invalid proxy setting must not lead to a direct connection.
        let proxy = options.proxies.select(request.url());
        proxy.map_err(|reason| HttpError::new(HttpErrorKind::Unknown, Failure::permanent(reason)))?;
        *request.timeout_mut() = Some(REQUEST_TIMEOUT);
        let response: http::Response<reqwest::Body> = client.execute(request).await.map_err(convert)?.into();
        Ok(response.map(|body| HttpResponseBody::new(body.map_err(convert))))
    }
}

/// The kind tells the object store whether it may retry.
fn convert(error: reqwest::Error) -> HttpError {
    let kind = match (error.is_connect(), error.is_timeout()) {
        (true, _) => HttpErrorKind::Connect,
        (false, true) => HttpErrorKind::Timeout,
        (false, false) => HttpErrorKind::Interrupted,
    };
    let failure = Failure::from(error);
    HttpError::new(if failure.is_permanent { HttpErrorKind::Unknown } else { kind }, failure)
}
