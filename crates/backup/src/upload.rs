//! Copies the files of a node's checkpoint that the repository lacks.

use std::time::Duration;

use crate::capture::Held;
use crate::checkpoints::IDLE_MS;
use crate::error::{BackupError, Result, failed};
use crate::manifest::{Checksum, Entry, inner_check};
use crate::pace::Stage;
use crate::parallel;
use crate::series::{Contents, Run};
use crate::source::{self, Condition};
use crate::wire::Request;
use klamm_remote::bucket::Upload;
use klamm_storage::FileCheck;

/// Chunks that a node verifies for one request.
const VERIFIED_CHUNKS: u64 = 16;
const RENEWAL_INTERVAL: Duration = Duration::from_millis(IDLE_MS.unsigned_abs() / 4);

/// What has to be done for a node.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Work {
    pub uploaded_bytes: u64,
    /// Size of the copies that are read back, as an earlier release has not checked them.
    pub verified_bytes: u64,
}

impl Work {
    pub fn of(Held { listing, .. }: &Held<'_>, contents: &Contents) -> Self {
        let mut work = Self::default();
        for (path, bytes) in &listing.files {
            let sum = match contents.copy_of(listing.origins.get(path), path, *bytes) {
                Some(copy) if copy.is_checked => continue,
                Some(_) => &mut work.verified_bytes,
                None => &mut work.uploaded_bytes,
            };
            *sum = sum.saturating_add(*bytes);
        }
        work
    }
}

/// Keeps checkpoints from becoming idle during some work, in which one request to the object store may take minutes.
pub(crate) fn with_renewals<T>(held: &[Held<'_>], work: impl FnOnce() -> T) -> T {
    let renew = || {
        for Held { node, listing, ask } in held {
            // The next real request reports a failure.
            drop(ask(
                *node,
                Request::Read { checkpoint: listing.checkpoint, file: 0, position: 0, bytes: 0 },
            ));
        }
    };
    parallel::with_timer(RENEWAL_INTERVAL, renew, work)
}

/// Returns the entries of all files of the checkpoint.
pub(crate) fn copy(held: &Held<'_>, run: &Run<'_>, stage: &Stage<'_>) -> Result<Vec<Entry>> {
    let (listing, repository) = (&held.listing, run.repository);
    parallel::map(
        listing.files.iter().enumerate().collect(),
        parallel::TRANSFERS,
        |(index, (path, bytes))| {
            let origin = listing.origins.get(path);
            match run.contents.copy_of(origin, path, *bytes) {
                Some(entry) if entry.is_checked => return Ok(entry.clone()),
                Some(entry) => match source::read(repository, entry, stage, |_| Ok(()))? {
                    Condition::Corrupt => repository.mark_corrupt(std::slice::from_ref(entry), &[entry])?,
                    Condition::Suspect => return Ok(entry.clone()),
                    Condition::Intact => return run.add(Entry { is_checked: true, ..entry.clone() }),
                },
                None => {}
            }
            let object = run.object_name(held.node, path);
            let mut upload = Upload::named(repository.bucket()?, object.clone());
            let sent = send(held, index, &mut upload, run, stage);
            repository.runtime.block_on(upload.abort());
            let (sha256, is_checked) = sent?;
            run.add(Entry {
                path: path.clone(),
                bytes: *bytes,
                sha256,
                object,
                origin: origin.cloned(),
                is_checked,
            })
        },
    )
}

/// Returns the checksum of the file, and whether those inside it match.
fn send(
    held: &Held<'_>,
    file: usize,
    upload: &mut Upload<'_>,
    run: &Run<'_>,
    stage: &Stage<'_>,
) -> Result<(String, bool)> {
    let Held { node, listing, ask } = held;
    let ((name, size), runtime) = (&listing.files[file], &run.repository.runtime);
    let (mut checksum, mut check, mut position) = (Checksum::new(), inner_check(name), 0);
    while position < *size {
        let bytes = stage.chunk_bytes().min(size - position);
        let chunk = ask(*node, Request::Read { checkpoint: listing.checkpoint, file, position, bytes })?;
        if chunk.len() as u64 != bytes {
            return failed(format!("node {node} sent {} bytes of {name} instead of {bytes}", chunk.len()));
        }
        checksum.add(&chunk);
        check.iter_mut().for_each(|check| check.add(&chunk));
        runtime.block_on(upload.write(chunk))?;
        position += bytes;
        stage.advance(bytes)?;
    }
    runtime.block_on(upload.finish())?;
    Ok((checksum.text(), check.is_none_or(FileCheck::passes)))
}

/// Has the node read its values. It then knows of their damage, and repairs it if it can.
pub(crate) fn verify(held: &Held<'_>, stage: &Stage<'_>) -> Result<()> {
    let Held { node, listing, ask } = held;
    // The store may grow faster than a throttle lets it be read.
    let mut left = listing.bytes().saturating_mul(2);
    while left > 0 {
        let request =
            Request::Verify { checkpoint: listing.checkpoint, bytes: stage.chunk_bytes() * VERIFIED_CHUNKS };
        let bytes: u64 = request.send(*node, *ask).map_err(|error| {
            BackupError::Failed(format!(
                "the copy of node {node} fails verification: {error}\nCheck that node's disk, and run the backup \
                 again: it copies other nodes if they have all partitions. Otherwise accept the loss with --allow-incomplete"
            ))
        })?;
        left = if bytes == 0 { 0 } else { left.saturating_sub(bytes) };
        stage.advance(bytes)?;
    }
    Ok(())
}
