//! State and resources of the process, which all brokers in it share.
//!
//! - [`output`] writes lines to standard output and standard error without blocking on their readers.
//! - [`streams`] has the same two outputs for commands, which wait for a reader but outlive it.
//! - [`signals`] handles requests to stop.
//! - [`descriptors`] divides the limit of open files.
//! - [`temporary`] makes directories that are removed with the process, however it ends.
//! - [`private`] creates directories and files that only their owner can read; [`local_path`] refuses URLs as their paths.
//! - [`notify`] reports the state to the service manager.
//! - [`network`] finds the addresses of this machine; [`shell`] quotes words of commands for users.
//! - [`end`] exits at once, and defines which panics do so.

pub mod descriptors;
pub mod end;
pub mod local_path;
pub mod network;
pub mod notify;
pub mod output;
pub mod private;
pub mod shell;
pub mod signals;
pub mod streams;
pub mod temporary;
