//! Copies the files of a node's checkpoint that the repository lacks.

use crate::capture::Held;
use crate::error::{BackupError, Result, failed};
use crate::manifest::{Checksum, Entry};
use crate::pace::Stage;
use crate::parallel;
use crate::series::{Contents, Run};
use crate::wire::Request;
use klamm_remote::bucket::Upload;

/// Chunks that a node verifies for one request.
const VERIFIED_CHUNKS: u64 = 16;

/// What has to be done for a node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Work {
    pub uploaded_bytes: u64,
    /// Bytes that the node reads to find corruption on its disk. It does so if most of them are new to the repository, as
    /// they may be old. Later backups copy files soon after they are written, and never again.
    pub verified_bytes: u64,
}

impl Work {
    pub fn of(held: &Held<'_>, contents: &Contents) -> Self {
        let listing = &held.listing;
        let size_without = |is_known: &dyn Fn(Option<&String>, &str, u64) -> bool| {
            let files = listing.files.iter();
            let new = files.filter(|(path, bytes)| !is_known(listing.origins.get(path), path, *bytes));
            new.fold(0, |sum, (_, bytes)| bytes.saturating_add(sum))
        };
        let unpublished = size_without(&|origin, path, bytes| contents.is_published(origin, path, bytes));
        let verifies = listing.census.is_some() && unpublished >= listing.bytes() / 2;
        Self {
            uploaded_bytes: size_without(&|origin, path, bytes| {
                contents.copy_of(origin, path, bytes).is_some()
            }),
            verified_bytes: if verifies { listing.bytes() } else { 0 },
        }
    }
}

/// Returns the entries of all files of the checkpoint.
pub(crate) fn copy(held: &Held<'_>, run: &Run<'_>, stage: &Stage<'_>) -> Result<Vec<Entry>> {
    let listing = &held.listing;
    let entries =
        parallel::map(listing.files.iter().enumerate().collect(), parallel::TRANSFERS, |(index, file)| {
            let ((path, bytes), runtime) = (file, &run.repository.runtime);
            let origin = listing.origins.get(path);
            if let Some(entry) = run.contents.copy_of(origin, path, *bytes) {
                return Ok(entry.clone());
            }
            let object = run.object_name(held.node, path);
            let mut upload = Upload::named(run.repository.bucket()?, object.clone());
            let sent = send(held, index, &mut upload, run, stage);
            runtime.block_on(upload.abort());
            let entry =
                Entry { path: path.clone(), bytes: *bytes, sha256: sent?, object, origin: origin.cloned() };
            run.add(&entry).map(|()| entry)
        })?;
    verify(held, Work::of(held, &run.contents).verified_bytes, stage)?;
    Ok(entries)
}

/// Returns the checksum of the file.
fn send(
    held: &Held<'_>,
    file: usize,
    upload: &mut Upload<'_>,
    run: &Run<'_>,
    stage: &Stage<'_>,
) -> Result<String> {
    let Held { node, listing, ask } = held;
    let ((name, size), runtime) = (&listing.files[file], &run.repository.runtime);
    let (mut checksum, mut position) = (Checksum::new(), 0);
    while position < *size {
        let bytes = stage.chunk_bytes().min(size - position);
        let chunk = ask(*node, Request::Read { checkpoint: listing.checkpoint, file, position, bytes })?;
        if chunk.len() as u64 != bytes {
            return failed(format!("node {node} sent {} bytes of {name} instead of {bytes}", chunk.len()));
        }
        checksum.add(&chunk);
        runtime.block_on(upload.write(chunk))?;
        position += bytes;
        stage.advance(bytes)?;
    }
    runtime.block_on(upload.finish())?;
    Ok(checksum.text())
}

/// Has the node read its values. RocksDB's checksums are as old as the data.
fn verify(held: &Held<'_>, size: u64, stage: &Stage<'_>) -> Result<()> {
    let Held { node, listing, ask } = held;
    // The store may grow faster than a throttle lets it be read.
    let mut left = size.saturating_mul(2);
    while left > 0 {
        let request =
            Request::Verify { checkpoint: listing.checkpoint, bytes: stage.chunk_bytes() * VERIFIED_CHUNKS };
        let bytes: u64 = request.send(*node, *ask).map_err(|error| {
            BackupError::Failed(format!(
                "the copy of node {node} fails verification: {error}\nCheck that node's disk, or back up other nodes \
                 with --node if they have all its partitions"
            ))
        })?;
        left = if bytes == 0 { 0 } else { left.saturating_sub(bytes) };
        stage.advance(bytes)?;
    }
    Ok(())
}
