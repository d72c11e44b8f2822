//! The context of a request handler, and how it closes the connection.

use std::fmt;
use std::sync::Arc;

use tokio_util::sync::CancellationToken;

use super::activity::trace::RequestTrace;
use super::connection::ClientConnection;
use super::metered::RequestCost;
use super::permissions::PendingChecks;
use super::unencodable::EncodingFailure;
use crate::node::BrokerHandles;
use klamm_base::error::ErrorCode;

/// Context of a request.
pub(crate) struct RequestContext {
    pub(crate) broker: Arc<BrokerHandles>,
    pub(crate) connection: Arc<ClientConnection>,
    /// Name of the API.
    pub(crate) api: &'static str,
    /// Client id in the header of this request.
    pub(crate) client_id: Option<String>,
    /// Size of this request.
    pub(crate) request_bytes: usize,
    /// Data for client quotas; `None` without quotas.
    pub(crate) metered: Option<Arc<RequestCost>>,
    /// True if a broker forwarded the request to this node as the active controller.
    pub(crate) forwarded: bool,
    /// Authorization checks that the handler owes; `None` if no ACLs apply.
    pub(crate) checks: Option<Arc<PendingChecks>>,
    /// Ends the wait of a fetch when a test adds a fault rule.
    pub(crate) interrupt: Option<CancellationToken>,
    /// Record for the request log; `None` while that is off.
    pub(crate) trace: Option<Arc<RequestTrace>>,
}

impl RequestContext {
    /// Copy with what authorization needs.
    pub(super) fn for_checks(&self) -> Self {
        Self {
            broker: Arc::clone(&self.broker),
            connection: Arc::clone(&self.connection),
            client_id: None,
            metered: None,
            checks: self.checks.clone(),
            interrupt: None,
            trace: None,
            ..*self
        }
    }

    /// Client id; empty if there is none.
    pub(crate) fn client_id(&self) -> &str {
        self.client_id.as_deref().unwrap_or_default()
    }

    /// Adapts an error for a member of a group. A cluster that was rewound may lack the group: members join again after
    /// `UNKNOWN_MEMBER_ID`, while `GROUP_ID_NOT_FOUND` is fatal for them.
    pub(crate) fn error_for_member(&self, code: ErrorCode) -> ErrorCode {
        let is_lost = code == ErrorCode::GroupIdNotFound && self.broker.logs.is_rewound();
        if is_lost { ErrorCode::UnknownMemberId } else { code }
    }

    /// Address of the client without its port, in Kafka's format: `/127.0.0.1`.
    pub(crate) fn client_host(&self) -> String {
        format!("/{}", self.connection.host())
    }
}

/// Reason for closing a connection without a response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Disconnect {
    /// Invalid request, or unsupported API or version.
    Malformed(String),
    /// Failure of a request without a response: closing the connection is the only way to report it.
    FailedUnanswered(String),
    /// The response cannot be encoded in the requested version: a bug in klamm.
    Unencodable(EncodingFailure),
    /// The handler has not checked a permission that the client lacks.
    Withheld(String),
    /// A fault rule of the lab closes the connection.
    Injected,
    /// The broker has withdrawn from its clients.
    Withdrawn,
}

impl Disconnect {
    /// Reports a response that cannot be encoded.
    pub(super) fn unencodable(reason: impl fmt::Display) -> Self {
        Self::Unencodable(EncodingFailure::report(&reason.to_string()))
    }
}

impl fmt::Display for Disconnect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Malformed(reason) => write!(f, "{reason}"),
            Self::FailedUnanswered(reason) => write!(f, "request without response failed: {reason}"),
            Self::Unencodable(reason) => write!(f, "{reason}"),
            Self::Withheld(reason) => write!(f, "response withheld: {reason}"),
            Self::Injected => f.write_str("disconnected by a fault rule of the lab"),
            Self::Withdrawn => {
                f.write_str("this node's metadata is outdated, so the client has to ask another one")
            }
        }
    }
}
