//! Snapshot routes.

use std::io;
use std::sync::Arc;

use axum::body::{Body, Bytes};
use axum::extract::{Path, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use serde::Deserialize;
use serde_json::json;
use tokio::io::DuplexStream;
use tokio_util::io::{ReaderStream, StreamReader, SyncIoBridge};

use super::{HandlerResult, LabErrorResponse, body, find, json_response, ok};
use crate::snapshots::ClusterSnapshot;
use crate::{Lab, LabError, check_name};

/// Buffer size between the thread that serializes a snapshot and the connection.
const PIPE_BYTES: usize = 256 << 10;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewSnapshot {
    name: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Reset {
    snapshot: Option<String>,
    like_a_restore: Option<bool>,
}

pub(super) async fn take(
    State(lab): State<Arc<Lab>>,
    Path(cluster): Path<String>,
    bytes: Bytes,
) -> HandlerResult {
    let name = match body::JsonOrLine::parse(&bytes)? {
        body::JsonOrLine::Text(name) => Some(name).filter(|name| !name.is_empty()),
        body::JsonOrLine::Object(NewSnapshot { name }) => name,
    };
    let name = name.unwrap_or_else(|| cluster.clone());
    lab.snapshot(&*find(&lab, &cluster)?, &name).await?;
    Ok(json_response(StatusCode::CREATED, &json!({"name": name})))
}

pub(super) async fn reset(
    State(lab): State<Arc<Lab>>,
    Path(name): Path<String>,
    bytes: Bytes,
) -> HandlerResult {
    let cluster = find(&lab, &name)?;
    let (snapshot, like_a_restore) = match body::JsonOrLine::parse(&bytes)? {
        body::JsonOrLine::Text(name) => (Some(name).filter(|name| !name.is_empty()), false),
        body::JsonOrLine::Object(Reset { snapshot, like_a_restore }) => {
            (snapshot, like_a_restore == Some(true))
        }
    };
    let snapshot = lab.find_snapshot(&snapshot.unwrap_or(name))?;
    let reset = cluster.reset(snapshot, &lab.new_directory(), like_a_restore).await;
    reset.map_err(|reason| LabErrorResponse(StatusCode::CONFLICT, reason))?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

pub(super) async fn list(State(lab): State<Arc<Lab>>) -> Response {
    ok(&lab.snapshots().into_iter().map(|(name, nodes)| json!({"name": name, "nodes": nodes})).collect())
}

pub(super) async fn remove(State(lab): State<Arc<Lab>>, Path(name): Path<String>) -> HandlerResult {
    lab.find_snapshot(&name)?;
    lab.snapshots.lock().remove(&name);
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Streams a snapshot as a file.
pub(super) async fn save(State(lab): State<Arc<Lab>>, Path(name): Path<String>) -> HandlerResult {
    let snapshot = lab.find_snapshot(&name)?;
    let body = streamed(move |writer| {
        snapshot
            .write_to(writer)
            .inspect_err(|error| tracing::warn!(snapshot = name, error, "cannot send snapshot"))
    });
    Ok(([(header::CONTENT_TYPE, "application/octet-stream")], body).into_response())
}

/// Body that a blocking thread writes. If that fails, the response is aborted, so that it does not look complete.
fn streamed(write: impl FnOnce(SyncIoBridge<DuplexStream>) -> Result<(), String> + Send + 'static) -> Body {
    let (reader, writer) = tokio::io::duplex(PIPE_BYTES);
    let writer = SyncIoBridge::new(writer);
    let written = tokio::task::spawn_blocking(move || write(writer));
    let end = async move { written.await?.map(|()| Bytes::new()).map_err(io::Error::other) };
    Body::from_stream(ReaderStream::new(reader).chain(stream::once(end)))
}

/// Loads a snapshot from an uploaded file.
pub(super) async fn load(State(lab): State<Arc<Lab>>, Path(name): Path<String>, body: Body) -> HandlerResult {
    /// Most bytes that are discarded before a refusal.
    const DISCARDED_MAX: u64 = 64 << 20;

    let mut reader = SyncIoBridge::new(StreamReader::new(body.into_data_stream().map_err(io::Error::other)));
    let directory = lab.new_directory();
    let name_check = check_name(&name);
    let reading = tokio::task::spawn_blocking(move || {
        let result = name_check.map(|()| ClusterSnapshot::read_from(&mut reader, &directory));
        // A client that is still sending would see a broken pipe instead of the reason.
        let _ = io::copy(&mut io::Read::take(reader, DISCARDED_MAX), &mut io::sink());
        result
    });

    let result = reading.await.map_err(|error| LabError::Failed(error.to_string()))??;
    let snapshot = result.map_err(LabError::Invalid)?;
    lab.store_snapshot(&name, snapshot)?;
    Ok(json_response(StatusCode::CREATED, &json!({"name": name})))
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    #[tokio::test]
    async fn a_body_fails_if_its_writer_fails() {
        for result in [Ok(()), Err("unreadable".to_owned())] {
            let expected = result.is_ok().then_some(Bytes::from("start"));
            let body = streamed(move |mut writer| {
                writer.write_all(b"start").expect("a reader");
                result
            });
            assert_eq!(axum::body::to_bytes(body, usize::MAX).await.ok(), expected);
        }
    }
}
