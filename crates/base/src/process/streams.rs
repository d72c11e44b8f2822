//! Standard output and standard error for commands, whose work must continue if the reader of a pipe ends.
//!
//! Unlike those of [`output`](super::output), these writes block, so a slow reader misses nothing.

use std::io::{self, ErrorKind, Stderr, Stdout, Write};

/// Discards what is written to a closed pipe, as Java's `System.out` does. Other errors are returned.
pub struct DiscardIfClosed<W>(W);

pub fn stdout() -> DiscardIfClosed<Stdout> {
    DiscardIfClosed(io::stdout())
}

pub fn stderr() -> DiscardIfClosed<Stderr> {
    DiscardIfClosed(io::stderr())
}

impl<W: Write> Write for DiscardIfClosed<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self.0.write(bytes) {
            Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(bytes.len()),
            written => written,
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self.0.flush() {
            Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
            flushed => flushed,
        }
    }
}
