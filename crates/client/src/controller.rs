//! Requests to the active controller, whichever node it is (`NodeToControllerChannelManager`).

use std::ops::RangeInclusive;
use std::sync::{Arc, OnceLock, Weak};

use bytes::{Bytes, BytesMut};
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::{Address, ClientError, Peer, PeerOptions};
use klamm_base::clock::Clock;
use klamm_base::error::ErrorCode;
use klamm_protocol::header::RequestHeader;
use klamm_protocol::messages::*;

/// Pause before a node that is no longer the controller is asked again, if no other controller is known.
const RETRY_BACKOFF_MS: i64 = 50;

/// Active controller, as far as this node knows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum ActiveController {
    #[default]
    Unknown,
    /// This node.
    Local,
    Remote(Address),
}

/// Controller of this node, called without a socket.
pub trait LocalController: Send + Sync {
    /// Handles a request as if it came over the network. Header and length are not encoded.
    fn serve(&self, header: RequestHeader, body: Bytes) -> BoxFuture<'static, Result<Bytes, ClientError>>;
}

/// Response of the controller.
pub trait ControllerErrorCode {
    /// Error code of the response as a whole; 0 for none.
    fn error_code(&self) -> i16;
}

macro_rules! impl_error_code {
    ($($response:ident),* $(,)?) => {$(
        impl ControllerErrorCode for $response {
            fn error_code(&self) -> i16 {
                self.error_code
            }
        }
    )*};
}

impl_error_code! {
    AllocateProducerIdsResponse,  AlterPartitionResponse, ApiVersionsResponse, AssignReplicasToDirsResponse,
    BrokerHeartbeatResponse, BrokerRegistrationResponse, ControllerRegistrationResponse, EnvelopeResponse,
    UnregisterBrokerResponse, AlterPartitionReassignmentsResponse,
}

impl ControllerErrorCode for kafka_protocol::messages::CreateTopicsResponse {
    fn error_code(&self) -> i16 {
        let mut codes = self.topics.iter().map(|topic| topic.error_code);
        codes.find(|code| *code == ErrorCode::NotController.code()).unwrap_or(0)
    }
}

impl ControllerErrorCode for kafka_protocol::messages::DescribeAclsResponse {
    fn error_code(&self) -> i16 {
        self.error_code
    }
}

impl ControllerErrorCode for kafka_protocol::messages::DescribeQuorumResponse {
    fn error_code(&self) -> i16 {
        self.error_code
    }
}

fn first_error(mut codes: impl Iterator<Item = i16>) -> i16 {
    codes.find(|code| *code != 0).unwrap_or(0)
}

impl ControllerErrorCode for AlterUserScramCredentialsResponse {
    /// A missing credential is no error: another node has removed it.
    fn error_code(&self) -> i16 {
        let codes = self.results.iter().map(|result| result.error_code);
        first_error(codes.filter(|code| *code != ErrorCode::ResourceNotFound.code()))
    }
}

impl ControllerErrorCode for kafka_protocol::messages::IncrementalAlterConfigsResponse {
    fn error_code(&self) -> i16 {
        first_error(self.responses.iter().map(|response| response.error_code))
    }
}

impl ControllerErrorCode for CreateAclsResponse {
    fn error_code(&self) -> i16 {
        first_error(self.results.iter().map(|result| result.error_code))
    }
}

impl ControllerErrorCode for DeleteAclsResponse {
    fn error_code(&self) -> i16 {
        first_error(self.filter_results.iter().map(|result| result.error_code))
    }
}

/// Sends requests to the active controller. It follows controller changes, and repeats a request until its deadline
/// when the node is no longer the controller or cannot be reached.
pub struct ControllerChannel {
    active: watch::Receiver<ActiveController>,
    local: OnceLock<Weak<dyn LocalController>>,
    options: PeerOptions,
    peer: Mutex<Option<Arc<Peer>>>,
}

impl ControllerChannel {
    /// Creates a channel that follows `active`.
    pub fn new(active: watch::Receiver<ActiveController>, options: PeerOptions) -> Self {
        Self { active, local: OnceLock::new(), options, peer: Mutex::new(None) }
    }

    /// Sets the handler for the times when this node is the controller. Only the first call has an effect.
    pub fn serve_locally(&self, local: Weak<dyn LocalController>) {
        let _ = self.local.set(local);
    }

    /// Sends a request to the active controller and waits for its response, at most `timeout_ms` in all. If the
    /// response is lost, the request is sent again, so it has to be idempotent.
    ///
    /// # Errors
    /// The last error when the time is over, unless that only cut a retry short; errors that a retry cannot help are returned at once.
    pub async fn call<R>(
        &self,
        request: R,
        versions: RangeInclusive<i16>,
        timeout_ms: i64,
    ) -> Result<R::Response, ClientError>
    where
        R: Request + Clone + Send + 'static,
        R::Response: ControllerErrorCode,
    {
        self.call_with_grace(request, versions, timeout_ms, 0).await
    }

    /// Like [`call`](Self::call), but after a failover the previous controller still has `grace_ms` to respond.
    ///
    /// # Errors
    /// The same as `call`.
    pub async fn call_with_grace<R>(
        &self,
        request: R,
        versions: RangeInclusive<i16>,
        timeout_ms: i64,
        grace_ms: i64,
    ) -> Result<R::Response, ClientError>
    where
        R: Request + Clone + Send + 'static,
        R::Response: ControllerErrorCode,
    {
        let clock = &self.options.clock;
        let deadline_ms = clock.monotonic_ms() + timeout_ms;
        let mut last_error = ClientError::TimedOut(timeout_ms);
        let mut active = self.active.clone();

        loop {
            let controller = active.borrow_and_update().clone();
            let remaining_ms = deadline_ms - clock.monotonic_ms();
            if remaining_ms <= 0 {
                return Err(last_error);
            }

            let result = match &controller {
                ActiveController::Unknown => None,
                ActiveController::Local => {
                    Some(self.call_local(request.clone(), &versions, remaining_ms).await)
                }
                ActiveController::Remote(address) => {
                    let peer = self.peer(address);
                    let call = peer.call(request.clone(), versions.clone(), remaining_ms);
                    // A hanging controller is given up once another one is known.
                    let given_up = async {
                        changed(&mut active, &controller).await;
                        if grace_ms > 0 {
                            clock.sleep_for(grace_ms).await;
                        }
                    };
                    tokio::select! {
                        result = call => Some(result.map(|reply| reply.response)),
                        () = given_up => continue,
                    }
                }
            };

            match result {
                Some(Ok(response)) if response.error_code() != ErrorCode::NotController.code() => {
                    return Ok(response);
                }
                Some(Err(error @ (ClientError::Unsupported { .. } | ClientError::Unencodable(_)))) => {
                    return Err(error);
                }
                // The end of the time says less than the failure that used it up.
                Some(Err(ClientError::TimedOut(_))) if is_failure_of(&last_error, &controller) => {}
                Some(Err(ClientError::TimedOut(_)) | Ok(_)) => last_error = ClientError::TimedOut(timeout_ms),
                Some(Err(error)) => last_error = error,
                None => {}
            }

            let retry_at_ms = match controller {
                ActiveController::Unknown => deadline_ms,
                ActiveController::Local | ActiveController::Remote(_) => {
                    deadline_ms.min(clock.monotonic_ms() + RETRY_BACKOFF_MS)
                }
            };
            tokio::select! {
                () = changed(&mut active, &controller) => {}
                () = clock.sleep_until(retry_at_ms) => {}
            }
        }
    }

    /// Describes where requests go at the moment, for the log.
    pub fn destination(&self) -> String {
        match &*self.active.borrow() {
            ActiveController::Unknown => "unknown".to_owned(),
            ActiveController::Local => "this node".to_owned(),
            ActiveController::Remote(address) => address.to_string(),
        }
    }

    fn peer(&self, address: &Address) -> Arc<Peer> {
        let mut peer = self.peer.lock();
        match &*peer {
            Some(peer) if peer.address() == address => Arc::clone(peer),
            _ => Arc::clone(peer.insert(Peer::new(address.clone(), self.options.clone()))),
        }
    }

    async fn call_local<R: Request>(
        &self,
        request: R,
        versions: &RangeInclusive<i16>,
        timeout_ms: i64,
    ) -> Result<R::Response, ClientError> {
        let Some(local) = self.local.get().and_then(Weak::upgrade) else {
            return Err(ClientError::TimedOut(timeout_ms));
        };
        let version = *versions.end();
        let mut body = BytesMut::new();
        request.encode(&mut body, version).map_err(|error| ClientError::Unencodable(error.to_string()))?;
        let header = RequestHeader {
            api_key: R::KEY,
            api_version: version,
            correlation_id: 0,
            client_id: Some(self.options.client_id.to_string()),
        };
        let mut response =
            within(&self.options.clock, timeout_ms, local.serve(header, body.freeze())).await?;
        R::Response::decode(&mut response, version).map_err(|error| ClientError::Malformed(error.to_string()))
    }
}

/// True if the error is a failed connection to this controller.
fn is_failure_of(error: &ClientError, controller: &ActiveController) -> bool {
    matches!(
        (error, controller),
        (
            ClientError::Unreachable { address, .. } | ClientError::Disconnected { address, .. },
            ActiveController::Remote(active),
        ) if address == active
    )
}

async fn within(
    clock: &Clock,
    timeout_ms: i64,
    response: BoxFuture<'static, Result<Bytes, ClientError>>,
) -> Result<Bytes, ClientError> {
    tokio::select! {
        result = response => result,
        () = clock.sleep_for(timeout_ms) => {
            Err(ClientError::TimedOut(timeout_ms))
        }
    }
}

/// Waits until the active controller changes; forever once the channel is closed.
async fn changed(active: &mut watch::Receiver<ActiveController>, from: &ActiveController) {
    if active.wait_for(|now| now != from).await.is_err() {
        std::future::pending().await
    }
}
