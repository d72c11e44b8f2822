//! Report of a response that cannot be encoded. Its client sees only a closed connection and retries, so neither an
//! operator nor a test would notice the bug.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// Variable with the path of a file for the report. The test runner fails a test that leaves this file.
const REPORT_FILE: &str = "TEST_RUNNER_BUG_FILE";
/// Shortest time between two lines in the log, as clients retry without a pause.
const INTERVAL: Duration = Duration::from_secs(1);

/// Reason why a response cannot be encoded. It exists only once it has been reported.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EncodingFailure(Arc<str>);

impl EncodingFailure {
    /// Logs the reason, and leaves it in a file for the test runner.
    ///
    /// # Panics
    /// In debug builds, for tests that lack the runner or its variable.
    pub(super) fn report(reason: &str) -> Self {
        static LOGGED: Mutex<Option<Instant>> = Mutex::new(None);
        let mut logged = LOGGED.lock();
        if logged.is_none_or(|logged| logged.elapsed() >= INTERVAL) {
            *logged = Some(Instant::now());
            tracing::error!(reason, "cannot encode response, closing the connection");
        }
        drop(logged);

        let unencodable = Self(reason.into());
        if let Some(path) = std::env::var_os(REPORT_FILE)
            && let Err(error) = std::fs::write(path, unencodable.to_string())
        {
            tracing::error!(%error, "cannot write the report for the test runner");
        }

        debug_assert!(false, "{unencodable}");
        unencodable
    }
}

impl fmt::Display for EncodingFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "cannot encode response: {}", self.0)
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "a test")]

    use std::process::Command;

    use bytes::Bytes;

    use super::*;
    use crate::api::response::EncodedResponse;
    use klamm_protocol::header::RequestHeader;
    use klamm_protocol::messages::JoinGroupResponse;

    const IS_CHILD: &str = "KLAMM_TEST_UNENCODABLE";

    /// Runs itself again in a child process, which has its own file.
    #[test]
    fn a_test_that_ignores_the_error_is_reported() {
        if std::env::var_os(IS_CHILD).is_some() {
            let mut join_group_v0 = Bytes::from_static(&[0, 11, 0, 0, 0, 0, 0, 1, 0, 0]);
            let header = RequestHeader::decode(&mut join_group_v0).unwrap();
            let _ =
                EncodedResponse::response(&header, &JoinGroupResponse::default().with_skip_assignment(true));
        } else {
            let file = tempfile::NamedTempFile::new().unwrap();
            let mut child = Command::new(std::env::current_exe().unwrap());
            child.arg("api::unencodable::tests::").env(IS_CHILD, "1").env(REPORT_FILE, file.path());
            assert_eq!(child.output().unwrap().status.success(), !cfg!(debug_assertions));
            let report = std::fs::read_to_string(&file).unwrap();
            assert!(report.starts_with("cannot encode response: api key 11: version 0"), "{report}");
        }
    }
}
