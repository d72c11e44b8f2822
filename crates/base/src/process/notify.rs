//! State notifications to the service manager (systemd's `sd_notify`).

use crate::platform::send_datagram;

/// State after the start.
pub const READY: &str = "READY=1";
/// State during a shutdown.
pub const STOPPING: &str = "STOPPING=1";

/// Sends the state to the socket in `$NOTIFY_SOCKET`, if that is set.
pub fn notify(state: &str) {
    let Some(socket) = std::env::var_os("NOTIFY_SOCKET").filter(|socket| !socket.is_empty()) else { return };
    if let Err(error) = send_datagram(&socket, state.as_bytes()) {
        tracing::warn!(%error, state, "cannot notify service manager");
    }
}
