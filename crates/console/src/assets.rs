//! Style sheet, scripts and icon. They are part of the binary.

use std::sync::LazyLock;

use axum::http::header;
use axum::response::{IntoResponse, Response};

const SCRIPT: &str = "text/javascript; charset=utf-8";
/// htmx processes the page right after its script has run. An extension in a later script would sometimes miss that.
const HTMX: &str =
    concat!(include_str!("../assets/htmx-4.0.1.min.js"), "\n", include_str!("../assets/hx-sse-4.0.1.min.js"));
/// Name, media type and contents.
const ASSETS: [(&str, &str, &str); 4] = [
    ("console.css", "text/css; charset=utf-8", include_str!("../assets/console.css")),
    ("console.js", SCRIPT, include_str!("../assets/console.js")),
    ("htmx.js", SCRIPT, HTMX),
    ("icon.svg", "image/svg+xml", include_str!("../assets/icon.svg")),
];

/// Checksum of all assets, which makes their addresses change with them.
static VERSION: LazyLock<u32> = LazyLock::new(|| {
    ASSETS.iter().fold(0, |sum, (.., contents)| crc32c::crc32c_append(sum, contents.as_bytes()))
});

pub(crate) fn url(name: &str) -> String {
    format!("/assets/{name}?v={:08x}", *VERSION)
}

pub(crate) fn get(name: &str) -> Option<Response> {
    let (_, media_type, contents) = ASSETS.iter().find(|(found, ..)| *found == name)?;
    let headers = [(header::CONTENT_TYPE, *media_type), (header::CACHE_CONTROL, "private, max-age=86400")];
    Some((headers, *contents).into_response())
}
