//! One request: its user's client, its parameters, and the forms of its response.

use std::convert::Infallible;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::body::Body;
use axum::http::{StatusCode, header};
use axum::response::{self, IntoResponse, Response};
use futures_util::stream;
use maud::Html;
use serde::Serialize;
use serde_json::{Value, json};
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::error::{Error, Result};
use crate::form::{FormData, url};
use crate::session::ConsoleSession;
use crate::ui::layout::{self, DoneNotice, NavSection, PageFrame};
use crate::{Console, Root};
use klamm_base::types::TimestampMs;
use klamm_client::cluster::Cluster;
use klamm_registry_client::RegistryClient;
use klamm_security::acl::{CLUSTER, Operation, ResourceType};

/// Time that a scan waits for its turn.
const TURN_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) struct Visit {
    pub(crate) console: Arc<Console>,
    pub(crate) session: Arc<dyn ConsoleSession>,
    pub(crate) cluster: Arc<Cluster>,
    /// Path of the request, percent-encoded.
    pub(crate) path: String,
    pub(crate) root: Root,
    /// Query of a GET request, or body of a POST request.
    pub(crate) form: FormData,
    /// Host by which the browser reached this node, without the port.
    pub(crate) host: String,
    pub(crate) wants_json: bool,
    /// Action that led to this page.
    pub(crate) done: Option<DoneNotice>,
    /// Why parts of the page are missing.
    pub(crate) warnings: Mutex<Vec<String>>,
}

pub(crate) fn json_response(status: StatusCode, value: &Value) -> Response {
    (status, [(header::CONTENT_TYPE, "application/json")], format!("{value}\n")).into_response()
}

pub(crate) fn to_json(data: &impl Serialize) -> Value {
    serde_json::to_value(data).unwrap_or_else(|error| json!({"error": error.to_string()}))
}

impl Visit {
    pub(crate) fn now_ms(&self) -> TimestampMs {
        self.session.now_ms()
    }

    pub(crate) fn may_on_cluster(&self, operation: Operation) -> bool {
        self.session.may(operation, (ResourceType::Cluster, CLUSTER))
    }

    /// True if the console offers an action that needs this permission.
    pub(crate) fn offers(&self, operation: Operation, resource: (ResourceType, &str)) -> bool {
        !self.console.is_read_only && self.session.may(operation, resource)
    }

    /// Refuses a page whose requests would be denied. Each refresh would count as a denial.
    pub(crate) fn require(&self, operation: Operation, resource: (ResourceType, &str)) -> Result<()> {
        if self.session.may(operation, resource) {
            return Ok(());
        }
        let (kind, name) = resource;
        let resource = if kind == ResourceType::Cluster {
            "the cluster".to_owned()
        } else {
            format!("{} {name:?}", kind.name().to_ascii_lowercase())
        };
        Err(Error::forbidden(format!(
            "This needs the permission {operation} on {resource}. Ask an administrator for an ACL."
        )))
    }

    /// Refuses a page that only has a form, if the form cannot be used.
    pub(crate) fn require_form(&self) -> Result<()> {
        if self.wants_json {
            return Err(Error::new(StatusCode::NOT_ACCEPTABLE, "This page is a form, and has no data."));
        }
        self.console.require_writable()
    }

    pub(crate) fn registry(&self) -> Option<Arc<RegistryClient>> {
        let built_in =
            || self.session.registry().map(|registry| Arc::new(RegistryClient::in_process(registry)));
        self.console.external_registry.clone().or_else(built_in)
    }

    /// Notes why a part of the page is missing.
    pub(crate) fn warn(&self, warning: String) {
        let mut warnings = self.warnings.lock().unwrap_or_else(PoisonError::into_inner);
        if !warnings.contains(&warning) {
            warnings.push(warning);
        }
    }

    /// The value, or else a warning that `what` is missing.
    pub(crate) fn or_warn<T>(
        &self,
        what: &str,
        result: std::result::Result<T, impl Into<Error>>,
    ) -> Option<T> {
        result.map_err(|error| self.warn(format!("Cannot get {what}: {}", error.into().message))).ok()
    }

    fn take_warnings(&self) -> Vec<String> {
        std::mem::take(&mut self.warnings.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// The address of this page with some parameters changed.
    pub(crate) fn url(&self, changes: &[(&str, &str)]) -> String {
        self.form.url(&self.path, changes)
    }

    /// Responds with the data as JSON, or with the page that shows it.
    pub(crate) fn page(
        &self,
        section: NavSection,
        title: &str,
        data: &impl Serialize,
        render: impl FnOnce() -> Html,
    ) -> Response {
        if self.wants_json {
            self.json(to_json(data))
        } else {
            self.html(StatusCode::OK, section, title, &render())
        }
    }

    fn json(&self, mut value: Value) -> Response {
        if let Some(object) = value.as_object_mut() {
            object.insert("warnings".to_owned(), self.take_warnings().into());
        }
        json_response(StatusCode::OK, &value)
    }

    pub(crate) fn html(
        &self,
        status: StatusCode,
        section: NavSection,
        title: &str,
        content: &Html,
    ) -> Response {
        let frame = PageFrame {
            section,
            title,
            node: self.console.node.id,
            user: self.session.user(),
            is_read_only: self.console.is_read_only,
            has_lab: self.session.lab().is_some(),
            done: self.done,
            warnings: self.take_warnings(),
        };
        (status, response::Html(self.root.render(layout::page(&frame, content)))).into_response()
    }

    /// Responds to an action that succeeded: with its result as JSON, or with the page to go to.
    pub(crate) fn finish(&self, done: DoneNotice, path: &str, result: Value) -> Response {
        tracing::info!(
            user = self.session.user(),
            path = self.path,
            topic = self.form.get("topic"),
            action = done.name(),
            "console action"
        );
        if self.wants_json {
            return self.json(result);
        }

        let redirect = self.root.redirect(&url(path, &[("done", done.name())]));
        let warnings = self.take_warnings();
        if warnings.is_empty() {
            return redirect;
        }
        // For a script that posts a form. A browser has shown the warnings in the preview.
        let (parts, _) = redirect.into_parts();
        (parts.status, parts.headers, format!("Warning: {}\n", warnings.join(" "))).into_response()
    }

    /// Runs CPU-heavy work on a thread of its own, so that it delays no Kafka request. Dropping the future stops it.
    pub(crate) async fn scan<T: Send + 'static>(
        &self,
        work: impl Future<Output = Result<T>> + Send + 'static,
    ) -> Result<T> {
        let permit =
            tokio::time::timeout(TURN_TIMEOUT, Arc::clone(&self.console.scans).acquire_owned()).await;
        let Ok(Ok(permit)) = permit else {
            return Err(Error::unavailable(
                "Too many searches and queries are running on this node. Try again.",
            ));
        };

        let runtime = Handle::current();
        let cancel = CancellationToken::new();
        let _guard = cancel.clone().drop_guard();
        let work = Box::pin(cancel.run_until_cancelled_owned(work));
        let task = tokio::task::spawn_blocking(move || {
            let result = runtime.block_on(work);
            // The thread holds the permit, as it can outlive a dropped request.
            drop(permit);
            result
        });

        match task.await {
            Ok(Some(result)) => result,
            Ok(None) | Err(_) => Err(Error::unavailable("The node is stopping.")),
        }
    }
}

/// Sends server-sent events.
#[derive(Clone)]
pub(crate) struct Events(mpsc::Sender<String>);

impl Events {
    /// Responds with the events that `produce` sends. It is dropped when the client disconnects.
    pub(crate) fn respond<F: Future<Output = ()> + Send + 'static>(
        produce: impl FnOnce(Self) -> F,
    ) -> Response {
        let (sender, mut receiver) = mpsc::channel(1);
        let work = Box::pin(produce(Self(sender.clone())));
        tokio::spawn(async move {
            tokio::select! {
                () = work => {}
                () = sender.closed() => {}
            }
        });
        let events =
            stream::poll_fn(move |task| receiver.poll_recv(task).map(|event| event.map(Ok::<_, Infallible>)));
        // The second header keeps nginx from buffering.
        let headers = [("content-type", "text/event-stream"), ("x-accel-buffering", "no")];
        (headers, Body::from_stream(events)).into_response()
    }

    /// Sends JSON or HTML. Returns without an error if the client has gone.
    pub(crate) async fn send(&self, data: &str) {
        // JSON has no line breaks, and in HTML these references mean the same.
        let line = data.replace('\n', "&#10;").replace('\r', "&#13;");
        let _ = self.0.send(format!("data: {line}\n\n")).await;
    }

    /// Tells the client not to reconnect.
    pub(crate) async fn end(&self) {
        let _ = self.0.send("event: end\ndata:\n\n".to_owned()).await;
    }
}
