//! The subscriber that writes the process's log.

use std::io::{self, IsTerminal as _};

use super::{EscapedFields, LogLevels};
use klamm_base::process::output;

/// Starts logging to standard error. The returned levels can be changed later.
pub fn install_subscriber(is_json: bool, rust_log: Option<&str>, logs_requests: bool) -> LogLevels {
    let levels = LogLevels::from_environment(rust_log);
    if logs_requests {
        levels.log_requests();
    }

    // Otherwise the subscriber would panic when a line cannot be written.
    let lines = tracing_subscriber::fmt()
        .with_ansi(io::stderr().is_terminal())
        .with_writer(output::stderr)
        .log_internal_errors(false);
    // `reload` fails only after the subscriber is dropped, when nothing is logged any more.
    if is_json {
        let lines = lines.json().with_env_filter(levels.filter()).with_filter_reloading();
        let handle = lines.reload_handle();
        lines.init();
        levels.with_subscriber(move |filter| drop(handle.reload(filter)))
    } else {
        let lines = lines.fmt_fields(EscapedFields).with_env_filter(levels.filter()).with_filter_reloading();
        let handle = lines.reload_handle();
        lines.init();
        levels.with_subscriber(move |filter| drop(handle.reload(filter)))
    }
}
