//! Addresses that work wherever a proxy has mounted the console. Pages are written as if it were at `/`.

use std::sync::LazyLock;

use axum::http::request::Parts;
use axum::response::{IntoResponse, Redirect, Response};
use maud::Html;
use regex::{Captures, Regex};

use crate::browser;

/// The start of an address. Quotes in text are escaped, so this finds only attributes.
static ADDRESS: LazyLock<Option<Regex>> =
    LazyLock::new(|| Regex::new(r#"( (?:href|src|action|formaction|hx-get|hx-sse:connect)=")/"#).ok());

/// The way from a page to the console's `/`, without the last slash.
#[derive(Clone, Debug)]
pub struct Root(String);

impl Root {
    /// The prefix that a proxy announces, or else a relative path, which needs no help from the proxy.
    pub fn of(parts: &Parts) -> Self {
        // Anything else could lead to another site.
        let is_path = |prefix: &&str| {
            prefix.starts_with('/')
                && !prefix.contains("//")
                && prefix.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/-._~%".contains(&byte))
        };
        Self(match browser::text(&parts.headers, "x-forwarded-prefix").filter(is_path) {
            Some(prefix) => prefix.trim_end_matches('/').to_owned(),
            None => format!(".{}", "/..".repeat(parts.uri.path().matches('/').count().saturating_sub(1))),
        })
    }

    /// The root for markup that is inserted into the page one level above this request.
    pub(crate) fn for_parent(&self) -> Self {
        Self(self.0.strip_suffix("/..").unwrap_or(&self.0).to_owned())
    }

    pub(crate) fn render(&self, markup: Html) -> String {
        let markup = markup.into_string();
        let Some(address) = &*ADDRESS else { return markup };
        address.replace_all(&markup, |found: &Captures<'_>| format!("{}{}/", &found[1], self.0)).into_owned()
    }

    /// Redirects to a path of the console.
    pub fn redirect(&self, path: &str) -> Response {
        Redirect::to(&format!("{}{path}", self.0)).into_response()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn root(path: &str, prefix: &str) -> Root {
        let request = axum::http::Request::get(path).header("x-forwarded-prefix", prefix).body(());
        Root::of(&request.expect("a request").into_parts().0)
    }

    #[test]
    fn addresses_stay_below_the_root_and_text_is_unchanged() {
        let page = maud::html! { a href="/sql" title="/x" { " href=\"/y" } };
        assert_eq!(
            root("/", "/kafka/").render(page),
            r#"<a href="/kafka/sql" title="/x"> href=&quot;/y</a>"#
        );
        assert_eq!(root("/topics/t/tail", "").for_parent().0, root("/topics/t", "").0);
        for prefix in ["", "//other.test", "/\\other.test", "https://other.test", "/a\"b", "/a, /b"] {
            assert_eq!([root("/sql", prefix).0, root("/topics/t", prefix).0], [".", "./.."]);
        }
    }
}
