//! Conformance of the broker, a file for each subject. All are one program, as each links all of klamm: a program for each file would take
//! 5 GB of disk and a minute of linking.
#![expect(
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "tests; some print counts, which are part of the result"
)]

mod admin;
mod advertised;
mod authentication;
mod authorization;
mod compaction;
mod connection;
mod consumer_groups;
mod denials;
mod errors;
mod fetch;
mod forwarding;
mod golden;
mod groups;
mod list_offsets;
mod metadata;
mod produce;
mod quotas;
mod releases;
mod removed;
mod request_memory;
mod security;
mod share_groups;
mod share_state;
mod share_version;
mod shares;
mod streams_groups;
mod transactions;
mod versions;
