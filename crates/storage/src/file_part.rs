//! File ranges that are sent to a socket with sendfile.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use klamm_base::platform::{self, AsFd, FileExt as _, read_cached};

/// Immutable byte range of a file.
#[derive(Clone, Debug)]
pub struct FilePart {
    file: Arc<File>,
    start: u64,
    length: usize,
    /// True if the bytes were just loaded into the page cache of a file system without `RWF_NOWAIT`.
    is_cached: bool,
}

impl FilePart {
    /// False on platforms that cannot tell whether data is in the page cache.
    pub(crate) const CAN_PEEK: bool = platform::CAN_READ_CACHED;

    /// Creates a part. The range must lie within the file.
    pub fn new(file: Arc<File>, start: u64, length: usize) -> Self {
        Self { file, start, length, is_cached: false }
    }

    /// True if the file's file system supports reads that fail instead of blocking.
    pub(crate) fn has_nowait(file: &File) -> bool {
        read_cached(file, 0, &mut [0]).err().is_none_or(|error| error.kind() != io::ErrorKind::Unsupported)
    }

    /// Makes [`Self::peek`] use ordinary reads.
    pub(crate) fn assume_cached(&mut self) {
        self.is_cached = true;
    }

    /// Loads the bytes into the page cache without copying them. Blocks until the last byte is cached.
    pub(crate) fn prefetch(&self) -> bool {
        // Only a hint: without it, sendfile reads the rest.
        platform::read_ahead(&self.file, self.start, self.length);
        self.file.read_exact_at(&mut [0], self.start + self.length as u64 - 1).is_ok()
    }

    /// Number of bytes.
    #[expect(clippy::len_without_is_empty, reason = "nobody makes an empty one")]
    pub fn len(&self) -> usize {
        self.length
    }

    /// Returns a subrange of this part.
    pub fn slice(&self, range: Range<usize>) -> Self {
        Self { start: self.start + range.start as u64, length: range.len(), ..self.clone() }
    }

    /// Removes bytes from the start.
    pub fn advance(&mut self, bytes: usize) {
        self.start += bytes as u64;
        self.length -= bytes;
    }

    /// Fills `buffer` with the bytes at `at`. Returns false if that would block on the disk or read past the end.
    pub fn peek(&self, at: usize, buffer: &mut [u8]) -> bool {
        if at + buffer.len() > self.length {
            return false;
        }
        let start = self.start + at as u64;
        if self.is_cached {
            return self.file.read_exact_at(buffer, start).is_ok();
        }
        read_cached(&self.file, start, buffer).is_ok_and(|read| read == buffer.len())
    }

    /// Reads up to `bytes_max` bytes from the start.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn read(&self, bytes_max: usize) -> io::Result<Bytes> {
        let mut bytes = vec![0; self.length.min(bytes_max)];
        self.file.read_exact_at(&mut bytes, self.start)?;
        Ok(bytes.into())
    }

    /// Sends as many bytes as the socket accepts, with sendfile. Returns the number sent.
    ///
    /// # Errors
    /// `Unsupported` or `InvalidInput` if sendfile does not support this file.
    pub fn send_to(&self, socket: impl AsFd) -> io::Result<usize> {
        match platform::send_file(&self.file, self.start, self.length, socket)? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            sent => Ok(sent),
        }
    }
}
