//! Requests to a registry, with failover between its URLs.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use backon::Retryable as _;
use futures_util::future::BoxFuture;
use reqwest::header::{ACCEPT, CONTENT_TYPE};
use reqwest::{Method, StatusCode, Url};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{Definition, Error, RegistryClientSettings, SchemaId};
use klamm_base::clock::Backoff;
use klamm_http_client::HttpFailure;
use klamm_schema::limits::TOTAL_BYTES;

const MEDIA_TYPE: &str = "application/vnd.schemaregistry.v1+json";
/// Name of an [`InProcess`] registry in messages.
const IN_PROCESS_URL: &str = "klamm://registry/";
/// Characters of a registry's error message that are repeated. It may quote whole schemas.
const MESSAGE_CHARS_MAX: usize = 2_000;

/// Client of one registry.
pub struct RegistryClient(Backend);

enum Backend {
    Http(Box<Http>),
    InProcess(Arc<dyn InProcess>),
}

/// Registry in this process.
pub trait InProcess: Send + Sync {
    /// Status and body of the response to a request of the REST API.
    fn respond(
        &self,
        method: &str,
        path: &str,
        query: &str,
        body: Option<Vec<u8>>,
    ) -> BoxFuture<'_, (u16, Vec<u8>)>;
}

struct Http {
    settings: RegistryClientSettings,
    http: reqwest::Client,
    /// Index of the server that responded last.
    current: AtomicUsize,
}

/// A schema in a response. Each call leaves out some fields, and registries before Confluent's 8.0 more.
#[derive(Debug, Deserialize)]
pub(super) struct Found {
    pub id: Option<i32>,
    guid: Option<String>,
    pub subject: Option<String>,
    #[serde(flatten)]
    pub definition: Definition,
}

impl Found {
    pub fn guid(&self) -> Option<Uuid> {
        self.guid.as_ref()?.parse().ok()
    }
}

#[derive(Deserialize)]
struct Refusal {
    error_code: u32,
    #[serde(default)]
    message: String,
}

/// A request.
struct RegistryCall<'a> {
    method: Method,
    path: &'a [&'a str],
    query: &'a [(&'a str, &'a str)],
    body: Option<Vec<u8>>,
}

impl std::fmt::Debug for RegistryClient {
    /// The settings have credentials.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Client").finish_non_exhaustive()
    }
}

impl RegistryClient {
    /// Connects with the first request.
    ///
    /// # Errors
    /// A keystore or truststore that cannot be read.
    pub async fn new(settings: RegistryClientSettings) -> Result<Self, Error> {
        let http = settings.options.client().await;
        let http =
            http.map_err(|error| Error::Unavailable(format!("TLS to the schema registry: {error}")))?;
        Ok(Self(Backend::Http(Box::new(Http { settings, http, current: AtomicUsize::new(0) }))))
    }

    pub fn in_process(registry: Arc<dyn InProcess>) -> Self {
        Self(Backend::InProcess(registry))
    }

    /// Sends any GET request of the REST API. `path` has the segments, not yet percent-encoded.
    pub async fn get<T: DeserializeOwned>(&self, path: &[&str], query: &[(&str, &str)]) -> Result<T, Error> {
        self.request(&RegistryCall::new(Method::GET, path, query)).await
    }

    /// Sends any POST request, as [`Self::get`] does.
    pub async fn post<T: DeserializeOwned>(
        &self,
        path: &[&str],
        query: &[(&str, &str)],
        body: &impl Serialize,
    ) -> Result<T, Error> {
        self.request(&RegistryCall::new(Method::POST, path, query).with_body(body)?).await
    }

    /// Sends any PUT request, as [`Self::get`] does.
    pub async fn put<T: DeserializeOwned>(&self, path: &[&str], body: &impl Serialize) -> Result<T, Error> {
        self.request(&RegistryCall::new(Method::PUT, path, &[]).with_body(body)?).await
    }

    /// Sends any DELETE request, as [`Self::get`] does.
    pub async fn delete<T: DeserializeOwned>(
        &self,
        path: &[&str],
        query: &[(&str, &str)],
    ) -> Result<T, Error> {
        self.request(&RegistryCall::new(Method::DELETE, path, query)).await
    }

    async fn request<T: DeserializeOwned>(&self, call: &RegistryCall<'_>) -> Result<T, Error> {
        let (url, status, body) = self.send(call).await?;
        interpret(&url, status, &body)
    }

    /// `subject` selects the context, as each has its own ids.
    pub(super) async fn by_id(&self, id: SchemaId, subject: Option<&str>) -> Result<Found, Error> {
        let (kind, query) = match id {
            SchemaId::Id(_) => ("ids", subject.map(|subject| ("subject", subject))),
            // The response has no subject that would give the references their context.
            SchemaId::Guid(_) => ("guids", Some(("referenceFormat", "qualified"))),
        };
        let path = ["schemas", kind, &id.to_string()];
        let found = self.call(&RegistryCall::new(Method::GET, &path, query.as_slice())).await;
        let found = found.map_err(|error| error.map(|text| format!("cannot get schema {id}: {text}")))?;
        Ok(Found { subject: found.subject.or(subject.map(str::to_owned)), ..found })
    }

    /// A version of a subject, even a soft-deleted one; -1 is the latest live one.
    pub(super) async fn version(&self, subject: &str, number: i32) -> Result<Found, Error> {
        let (version, query) = match number {
            -1 => ("latest".to_owned(), None),
            _ => (number.to_string(), Some(("deleted", "true"))),
        };
        let path = ["subjects", subject, "versions", &version];
        let found = self.call(&RegistryCall::new(Method::GET, &path, query.as_slice())).await;
        found.map_err(|error| {
            error.map(|text| format!("cannot get version {version} of subject {subject:?}: {text}"))
        })
    }

    pub(super) async fn register(
        &self,
        subject: &str,
        definition: &Definition,
        normalize: bool,
    ) -> Result<Found, Error> {
        let found = self.submit(&["subjects", subject, "versions"], definition, normalize).await;
        found.map_err(|error| {
            error.map(|text| format!("cannot register the schema under subject {subject:?}: {text}"))
        })
    }

    pub(super) async fn look_up(
        &self,
        subject: &str,
        definition: &Definition,
        normalize: bool,
    ) -> Result<Found, Error> {
        let found = self.submit(&["subjects", subject], definition, normalize).await;
        found.map_err(|error| {
            error.map(|text| format!("cannot find the schema in subject {subject:?}: {text}"))
        })
    }

    async fn submit(&self, path: &[&str], definition: &Definition, normalize: bool) -> Result<Found, Error> {
        let query = [("normalize", if normalize { "true" } else { "false" })];
        self.call(&RegistryCall::new(Method::POST, path, &query).with_body(definition)?).await
    }

    async fn call(&self, call: &RegistryCall<'_>) -> Result<Found, Error> {
        let (url, status, body) = self.send(call).await?;
        let found: Found = interpret(&url, status, &body)?;
        let is_schema = found.id.is_some() || !found.definition.text.is_empty();
        if is_schema { Ok(found) } else { Err(foreign(&url, "the response has no schema")) }
    }

    /// Returns the server that responded, and its response.
    async fn send(&self, call: &RegistryCall<'_>) -> Result<(Url, StatusCode, Vec<u8>), Error> {
        let registry = match &self.0 {
            Backend::Http(http) => return http.send(call).await,
            Backend::InProcess(registry) => registry,
        };
        let unavailable =
            |reason: String| Error::Unavailable(format!("the schema registry is unavailable: {reason}"));
        let server = Url::parse(IN_PROCESS_URL).map_err(|error| unavailable(error.to_string()))?;
        let url = call.url(&server);
        let (status, body) = registry
            .respond(call.method.as_str(), url.path(), url.query().unwrap_or_default(), call.body.clone())
            .await;
        let status = StatusCode::from_u16(status).map_err(|error| unavailable(error.to_string()))?;
        if status.is_server_error() {
            return Err(unavailable(explain(status, &body)));
        }
        Ok((server, status, body))
    }
}

impl<'a> RegistryCall<'a> {
    fn new(method: Method, path: &'a [&'a str], query: &'a [(&'a str, &'a str)]) -> Self {
        Self { method, path, query, body: None }
    }

    fn with_body(self, body: &impl Serialize) -> Result<Self, Error> {
        let body = serde_json::to_vec(body).map_err(|error| Error::Invalid(error.to_string()))?;
        Ok(Self { body: Some(body), ..self })
    }

    fn url(&self, server: &Url) -> Url {
        let mut url = server.clone();
        if let Ok(mut path) = url.path_segments_mut() {
            path.pop_if_empty().extend(self.path);
        }
        if !self.query.is_empty() {
            url.query_pairs_mut().extend_pairs(self.query);
        }
        url
    }
}

impl Http {
    /// Tries each server in turn, and all of them again after a pause. Every call is idempotent.
    async fn send(&self, call: &RegistryCall<'_>) -> Result<(Url, StatusCode, Vec<u8>), Error> {
        let RegistryClientSettings { retries, first_pause, longest_pause, .. } = self.settings;
        let pauses = Backoff::new(first_pause, longest_pause).take(retries as usize);

        let response = (|| self.attempt_each_server(call))
            .retry(pauses)
            .sleep(tokio::time::sleep)
            .when(|failure| !failure.is_permanent)
            .await;
        response.map_err(|failure| {
            Error::Unavailable(format!(
                "the schema registry is unavailable ({failure}). Check that it runs, schema.registry.url, and for https \
                 schema.registry.ssl.truststore.location"
            ))
        })
    }

    /// Starts with the server that answered last. The failure is permanent if that of every server is.
    async fn attempt_each_server(
        &self,
        call: &RegistryCall<'_>,
    ) -> Result<(Url, StatusCode, Vec<u8>), HttpFailure> {
        let servers = &self.settings.servers;
        let first = self.current.load(Ordering::Relaxed);

        let mut reasons = Vec::new();
        let mut is_permanent = true;
        for index in (first..servers.len()).chain(0..first) {
            match self.attempt(index, call).await {
                Ok((status, body)) => {
                    self.current.store(index, Ordering::Relaxed);
                    return Ok((servers[index].0.clone(), status, body));
                }
                Err(failure) => {
                    is_permanent &= failure.is_permanent;
                    reasons.push(format!("{}: {failure}", servers[index].0));
                }
            }
        }
        Err(HttpFailure { reason: reasons.join("; "), is_permanent })
    }

    /// Returns a response that another server would give too.
    async fn attempt(
        &self,
        server: usize,
        call: &RegistryCall<'_>,
    ) -> Result<(StatusCode, Vec<u8>), HttpFailure> {
        let (url, headers) = &self.settings.servers[server];
        let mut request = self.http.request(call.method.clone(), call.url(url));
        if let Some(body) = &call.body {
            request = request.header(CONTENT_TYPE, MEDIA_TYPE).body(body.clone());
        }
        let request =
            request.header(ACCEPT, format!("{MEDIA_TYPE}, application/json")).headers(headers.clone());
        let mut response = request.timeout(self.settings.timeout).send().await?;

        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await? {
            if body.len() + chunk.len() > TOTAL_BYTES {
                return Err(HttpFailure::permanent(format!(
                    "the response has more than {TOTAL_BYTES} bytes"
                )));
            }
            body.extend_from_slice(&chunk);
        }

        let status = response.status();
        if status.is_server_error() || [408, 429].contains(&status.as_u16()) {
            return Err(HttpFailure { reason: explain(status, &body), is_permanent: false });
        }
        Ok((status, body))
    }
}

/// The registry's own message on one line, or else the status.
fn explain(status: StatusCode, body: &[u8]) -> String {
    let Ok(Refusal { error_code, message }) = serde_json::from_slice(body) else {
        return format!("status {status}");
    };
    let printable = message.chars().map(|character| if character.is_control() { ' ' } else { character });
    format!("{} (error {error_code})", printable.take(MESSAGE_CHARS_MAX).collect::<String>())
}

fn foreign(url: &Url, what: &str) -> Error {
    Error::Unavailable(format!(
        "{url} does not answer as a schema registry ({what}). Check schema.registry.url"
    ))
}

fn interpret<T: DeserializeOwned>(url: &Url, status: StatusCode, body: &[u8]) -> Result<T, Error> {
    if status.is_success() {
        return serde_json::from_slice(body).map_err(|error| foreign(url, &error.to_string()));
    }
    let text = explain(status, body);
    let code = serde_json::from_slice::<Refusal>(body).map(|refusal| refusal.error_code);
    Err(match (status.as_u16(), code) {
        (401, _) => Error::Unavailable(format!(
            "{url} refuses the login: {text}. Give a valid user, as USER:PASSWORD@ in the URL or in a client's \
             basic.auth.user.info"
        )),
        (403, _) => Error::Denied(format!("{url} denies access: {text}")),
        // A plain 404 is an unknown path.
        (404, Ok(40_400..)) => Error::NotFound(text),
        (400 | 409 | 413 | 422, Ok(_)) => Error::Invalid(text),
        _ => foreign(url, &text),
    })
}
