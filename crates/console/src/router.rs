//! The console's pages and actions by their paths.

use std::sync::{Arc, LazyLock};

use axum::body::Body;
use axum::extract::Request;
use axum::http::{Method, Uri};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodFilter, on};
use axum::{Extension, Router};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use tower::ServiceExt as _;

use crate::error::{Error, Result};
use crate::form::name_in;
use crate::pages::{
    clients, cluster, group, groups, lab, overview, requests, schemas, search, sql, topic, topics,
};
use crate::visit::Visit;

type Handler = for<'a> fn(&'a Arc<Visit>, &'a PathNames) -> BoxFuture<'a, Result<Response>>;

/// For GET and HEAD.
const PAGES: &[(&str, Handler)] = &[
    ("/", |visit, _| overview::page(visit).boxed()),
    ("/search", |visit, _| search::page(visit).boxed()),
    ("/topics", |visit, _| topics::list(visit).boxed()),
    ("/new-topic", |visit, _| topics::form(visit).boxed()),
    ("/topics/{name}", |visit, path| topic::records::page(visit, &path.name).boxed()),
    ("/topics/{name}/search", |visit, path| topic::records::search_events(visit, &path.name).boxed()),
    ("/topics/{name}/tail", |visit, path| topic::records::tail_events(visit, &path.name).boxed()),
    ("/topics/{name}/download", |visit, path| topic::download::records(visit, &path.name).boxed()),
    ("/topics/{name}/partitions", |visit, path| topic::partitions(visit, &path.name).boxed()),
    ("/topics/{name}/groups", |visit, path| topic::groups(visit, &path.name).boxed()),
    ("/topics/{name}/settings", |visit, path| topic::settings::page(visit, &path.name).boxed()),
    ("/topics/{name}/produce", |visit, path| topic::produce::form(visit, &path.name).boxed()),
    ("/topics/{name}/{partition}/{offset}", |visit, path| topic::record::page(visit, path.record()).boxed()),
    ("/topics/{name}/{partition}/{offset}/key", |visit, path| {
        topic::download::part(visit, path.record(), "key").boxed()
    }),
    ("/topics/{name}/{partition}/{offset}/value", |visit, path| {
        topic::download::part(visit, path.record(), "value").boxed()
    }),
    ("/topics/{name}/{partition}/{offset}/copy", |visit, path| {
        topic::produce::copy_form(visit, path.record()).boxed()
    }),
    ("/groups", |visit, _| groups::list(visit).boxed()),
    ("/groups/{name}", |visit, path| group::page(visit, &path.name).boxed()),
    ("/groups/{name}/reset", |visit, path| group::reset::preview(visit, &path.name).boxed()),
    ("/clients", |visit, _| clients::connected(visit).boxed()),
    ("/requests", |visit, _| requests::page(visit).boxed()),
    ("/refused", |visit, _| clients::refused(visit).boxed()),
    ("/schemas", |visit, _| schemas::list(visit).boxed()),
    ("/new-schema", |visit, _| schemas::change::form(visit).boxed()),
    ("/schemas/{name}", |visit, path| schemas::subject(visit, &path.name).boxed()),
    ("/cluster", |visit, _| cluster::nodes::page(visit).boxed()),
    ("/cluster/transactions", |visit, _| cluster::transactions(visit).boxed()),
    ("/cluster/acls", |visit, _| cluster::acls::page(visit).boxed()),
    ("/cluster/acls/new", |visit, _| cluster::acls::form(visit).boxed()),
    ("/cluster/quotas", |visit, _| cluster::quotas(visit).boxed()),
    ("/cluster/nodes/{name}", |visit, path| cluster::settings::page(visit, &path.name).boxed()),
    ("/sql", |visit, _| sql::page(visit).boxed()),
    ("/lab", |visit, _| lab::page(visit).boxed()),
];

/// For POST.
const ACTIONS: &[(&str, Handler)] = &[
    ("/topics", |visit, _| topics::create(visit).boxed()),
    ("/topics/{name}/produce", |visit, path| topic::produce::send(visit, &path.name).boxed()),
    ("/topics/{name}/settings", |visit, path| topic::settings::alter(visit, &path.name).boxed()),
    ("/topics/{name}/partitions", |visit, path| topic::settings::add_partitions(visit, &path.name).boxed()),
    ("/topics/{name}/empty", |visit, path| topic::delete::all_records(visit, &path.name).boxed()),
    ("/topics/{name}/delete", |visit, path| topic::delete::whole_topic(visit, &path.name).boxed()),
    ("/topics/{name}/delete-records", |visit, path| {
        topic::delete::records_of_partition(visit, &path.name).boxed()
    }),
    ("/topics/{name}/{partition}/{offset}/resend", |visit, path| {
        topic::produce::resend(visit, path.record()).boxed()
    }),
    ("/topics/{name}/{partition}/{offset}/copy", |visit, path| {
        topic::produce::send_copy(visit, path.record()).boxed()
    }),
    ("/sql", |visit, _| sql::page(visit).boxed()),
    ("/groups/{name}/reset", |visit, path| group::reset::apply(visit, &path.name).boxed()),
    ("/groups/{name}/delete", |visit, path| group::delete::whole_group(visit, &path.name).boxed()),
    ("/groups/{name}/delete-offsets", |visit, path| group::delete::offsets(visit, &path.name).boxed()),
    ("/schemas", |visit, _| schemas::change::register(visit).boxed()),
    ("/schemas/{name}/delete", |visit, path| schemas::change::delete(visit, &path.name).boxed()),
    ("/schemas/{name}/compatibility", |visit, path| {
        schemas::change::set_compatibility(visit, &path.name).boxed()
    }),
    ("/cluster/nodes/{name}", |visit, path| cluster::settings::alter(visit, &path.name).boxed()),
    ("/cluster/acls", |visit, _| cluster::acls::create(visit).boxed()),
    ("/cluster/acls/delete", |visit, _| cluster::acls::delete(visit).boxed()),
    ("/lab", |visit, _| lab::change(visit).boxed()),
];

static ROUTER: LazyLock<Router> = LazyLock::new(|| {
    let mut router = Router::new();
    for (method, routes) in [(MethodFilter::GET, PAGES), (MethodFilter::POST, ACTIONS)] {
        for &(path, handler) in routes {
            let endpoint = move |Extension(visit): Extension<Arc<Visit>>, uri: Uri| async move {
                match PathNames::new(path, uri.path()) {
                    Ok(names) => handler(&visit, &names).await.unwrap_or_else(carry),
                    Err(error) => carry(error),
                }
            };
            router = router.route(path, on(method, endpoint));
        }
    }
    router.method_not_allowed_fallback(no_such_page).fallback(no_such_page)
});

/// The variable parts of a path. Those that its route lacks are empty.
struct PathNames {
    /// Of a topic, group, subject or node.
    name: String,
    partition: String,
    offset: String,
}

impl PathNames {
    /// Reads the segments as they were sent: axum's captures are decoded, which would make `%7E` the escape `~`.
    fn new(route: &str, path: &str) -> Result<Self> {
        let capture =
            |wanted: &str| match route.split('/').zip(path.split('/')).find(|(part, _)| *part == wanted) {
                Some((_, segment)) => name_in(segment).map(String::from),
                None => Ok(String::new()),
            };
        Ok(Self {
            name: capture("{name}")?,
            partition: capture("{partition}")?,
            offset: capture("{offset}")?,
        })
    }

    fn record(&self) -> [&str; 3] {
        [&self.name, &self.partition, &self.offset]
    }
}

/// True if the path is that of a page or an action, or lies in a section that has several, such as `/topics`.
pub fn has_path(path: &str) -> bool {
    let section = path.split('/').nth(1).unwrap_or_default();
    PAGES.iter().chain(ACTIONS).any(|(route, _)| match route[1..].split_once('/') {
        Some((first, _)) => first == section,
        None => *route == path,
    })
}

/// Runs the page or action of an address.
pub(crate) async fn dispatch(uri: &Uri, is_action: bool, visit: Arc<Visit>) -> Result<Response> {
    let mut request = Request::new(Body::empty());
    *request.method_mut() = if is_action { Method::POST } else { Method::GET };
    *request.uri_mut() = uri.clone();
    request.extensions_mut().insert(visit);

    let Ok(mut response) = ROUTER.clone().oneshot(request).await;
    match response.extensions_mut().remove::<Error>() {
        Some(error) => Err(error),
        None => Ok(response),
    }
}

/// Takes an error through the router. Its page is rendered later, as it depends on the request and the user.
fn carry(error: Error) -> Response {
    (error.status, Extension(error)).into_response()
}

async fn no_such_page() -> Response {
    carry(Error::not_found("There is no such page."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_console_has_its_routes_and_all_of_their_sections() {
        for (route, _) in PAGES.iter().chain(ACTIONS) {
            assert!(has_path(route), "{route}");
        }
        for path in ["/topics/", "/groups/a/b/c", "/schemas/a/b", "/cluster/other"] {
            assert!(has_path(path), "{path}");
        }
        for path in ["", "//", "//topics", "/topic", "/topicsx/a", "/sql/", "/lab/clusters", "/metrics"] {
            assert!(!has_path(path), "{path}");
        }
    }

    #[test]
    fn only_a_literal_tilde_is_an_escape() {
        for (path, name) in
            [("/groups/~.", "."), ("/groups/%7E.", "~."), ("/groups/%7E", "~"), ("/groups/a%2Fb", "a/b")]
        {
            let found = PathNames::new("/groups/{name}", path).ok().map(|names| names.name);
            assert_eq!(found.as_deref(), Some(name), "{path}");
        }
    }

    #[tokio::test]
    async fn an_unknown_path_or_method_is_not_found() {
        let unknown = [("GET", "/cluster/other"), ("GET", "/topics/t/delete"), ("POST", "/topics/t")];
        // Without a visit, a route that matches fails before its handler.
        let known =
            [("GET", "/topics/search"), ("GET", "/topics/t/search/1"), ("POST", "/groups/a%2Fb/delete")];

        for (method, path) in unknown.into_iter().chain(known) {
            let request = Request::builder().method(method).uri(path).body(Body::empty()).expect("a request");
            let Ok(response) = ROUTER.clone().oneshot(request).await;
            let is_not_found = response.extensions().get::<Error>().is_some_and(|error| error.status == 404);
            assert_eq!(is_not_found, unknown.contains(&(method, path)), "{method} {path}");
        }
    }
}
