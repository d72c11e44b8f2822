//! Standard output and standard error for commands, whose work must continue if the reader of a pipe ends.
//!
//! Unlike those of [`output`](super::output), these writes block, so a slow reader misses nothing.

use std::fs::{File, Metadata};
use std::io::{self, ErrorKind, Stderr, Stdout, Write};

use crate::platform::{AsFd, is_same_file};

/// Discards what is written to a closed pipe, as Java's `System.out` does. Other errors are returned.
pub struct DiscardIfClosed<W>(W);

pub fn stdout() -> DiscardIfClosed<Stdout> {
    DiscardIfClosed(io::stdout())
}

pub fn stderr() -> DiscardIfClosed<Stderr> {
    DiscardIfClosed(io::stderr())
}

/// Prints a line to standard error that stands in for a part of the output.
///
/// # Errors
/// Those of [`stderr`], and a closed pipe if it is standard output too, as with `2>&1 | head`. Such lines may be all
/// that the command writes, so it would not notice otherwise.
pub fn print_instead_of_output(line: &str) -> io::Result<()> {
    match writeln!(io::stderr(), "{line}") {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => {
            let is_output = is_same_file(&metadata(io::stdout())?, &metadata(io::stderr())?);
            if is_output { Err(error) } else { Ok(()) }
        }
        written => written,
    }
}

fn metadata(stream: impl AsFd) -> io::Result<Metadata> {
    File::from(stream.as_fd().try_clone_to_owned()?).metadata()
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
