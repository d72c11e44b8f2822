//! Accept loop, and the handling of each new connection.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::admission::{ConnectionAdmission, ConnectionLimits, ConnectionQuota};
use super::connection;
use super::request_memory::RequestMemory;
use super::sockets::ListenerSockets;
use super::tls::ListenerTls;
use crate::api::{AdvertisedListener, ClientConnection};
use crate::node::BrokerHandles;
use crate::node::cluster::broker_checks;
use crate::node::failure_log::ClientFailureKind;
use klamm_activity::explain::Explanation;
use klamm_activity::explain::connection::{too_fast, too_many};
use klamm_activity::refusals::RefusalSubject;
use klamm_activity::requests::LoggedRequest;
use klamm_base::metrics::OpenConnection;
use klamm_config::listener::ListenerKind;

/// Options that all listeners of a broker share.
#[derive(Clone)]
pub struct NetOptions {
    /// `socket.request.max.bytes`.
    pub request_bytes_max: usize,
    /// `connections.max.idle.ms`; unlimited if negative.
    pub idle_ms_max: i64,
    /// Time for requests in flight once the broker stops.
    pub drain: Duration,
    pub quota: Arc<ConnectionQuota>,
    /// Permits for connections that are closed after a delay, as their address exceeds its rate. Without a permit
    /// they are closed at once.
    pub throttled: Arc<Semaphore>,
    pub memory: RequestMemory,
    /// Certificates; `None` for a listener without TLS.
    pub tls: Option<Arc<ListenerTls>>,
    /// Cancelled when the broker stops.
    pub stopping: CancellationToken,
    /// Tracks the tasks, so that the broker can wait for them.
    pub tasks: TaskTracker,
}

/// Accepts connections until the broker stops.
pub fn serve(
    sockets: ListenerSockets,
    listener: Arc<AdvertisedListener>,
    broker: Arc<BrokerHandles>,
    options: NetOptions,
) {
    let tasks = options.tasks.clone();
    tasks.spawn(async move {
        let stopping = options.stopping.clone();
        let accepting = accept_all(sockets, listener, broker, options);
        stopping.run_until_cancelled(accepting).await;
    });
}

/// Accepts connections, and closes them all when the broker withdraws from its clients.
async fn accept_all(
    mut sockets: ListenerSockets,
    listener: Arc<AdvertisedListener>,
    broker: Arc<BrokerHandles>,
    options: NetOptions,
) {
    let counts = broker.metrics.listener(&listener.name);
    if listener.kind == ListenerKind::Broker {
        broker.caught_up.wait().await;
    }

    let mut withdrawal = broker.withdrawal.subscribe();
    loop {
        let options = NetOptions { stopping: options.stopping.child_token(), ..options.clone() };
        let serving = async {
            loop {
                let (stream, peer) = sockets.accept().await;
                accept(stream, peer, counts.opened(), &listener, &broker, &options).await;
            }
        };
        // The sender lives in the handles.
        let withdrawn = async {
            let _ = withdrawal.wait_for(|state| !state.refuses_clients).await;
            let _ = withdrawal.wait_for(|state| state.refuses_clients).await;
        };
        tokio::select! {
            () = serving => {}
            () = withdrawn => {}
        }

        // A closed connection is the one signal on which every client asks another node for the metadata.
        options.stopping.cancel();
    }
}

/// Admits a new connection and starts its task, or refuses it.
async fn accept(
    stream: TcpStream,
    peer: SocketAddr,
    open: OpenConnection,
    listener: &Arc<AdvertisedListener>,
    broker: &Arc<BrokerHandles>,
    options: &NetOptions,
) {
    let limits = || ConnectionLimits::of(&broker.metadata.broker_config(), &listener.name, peer.ip());
    let address_rates = broker.quotas.addresses();
    let admitted = match options.quota.admit(&listener.name, peer.ip(), &address_rates, limits).await {
        ConnectionAdmission::Admitted(admitted) => admitted,
        ConnectionAdmission::TooMany => {
            note_refusal(broker, peer, &too_many(&listener.name));
            let now_ms = broker.clock.monotonic_ms();
            if let Some(more) =
                broker.logins.failures.count(ClientFailureKind::ConnectionLimit, peer.ip(), now_ms)
            {
                tracing::info!(listener = %listener.name, %peer, more, "too many connections from this address");
            }
            return;
        }
        ConnectionAdmission::TooFast(throttle_ms) => {
            note_refusal(broker, peer, &too_fast(throttle_ms));
            tracing::debug!(listener = %listener.name, %peer, "connection creation rate of this address exceeded");
            close_later(stream, throttle_ms, broker, options);
            return;
        }
    };

    let local = match stream.set_nodelay(true).and_then(|()| stream.local_addr()) {
        Ok(local) => local,
        Err(error) => {
            tracing::debug!(%peer, %error, "cannot set up connection");
            return;
        }
    };

    let mut connection = ClientConnection::new(Arc::clone(listener), local, peer);
    connection.is_only_for_nodes = broker.withdrawal.borrow().refuses_clients;
    let connection = Arc::new(connection);
    let options = NetOptions { stopping: options.stopping.child_token(), ..options.clone() };
    admitted.mark_served(Arc::clone(&connection), options.stopping.clone());

    let connections_max = broker.metadata.broker_config().max_connections;
    options.quota.close_excess(usize::try_from(connections_max).unwrap_or(0));

    let tasks = options.tasks.clone();
    let broker = Arc::clone(broker);
    tasks.spawn(async move {
        // Created here, as a future that is moved into another one takes its memory twice.
        connection::serve(stream, Arc::clone(&connection), Arc::clone(&broker), options).await;
        drop(open);
        drop(admitted);

        if !broker.stopping.is_cancelled()
            && let Some((id, epoch)) = connection.heartbeat_broker()
        {
            broker_checks::on_heartbeat_connection_closed(&broker, id, epoch).await;
        }
    });
}

/// Records a refused connection for the console and in the request log.
fn note_refusal(broker: &BrokerHandles, peer: SocketAddr, explanation: &Explanation) {
    let host = peer.ip().to_canonical().to_string();
    broker.note_refusal(&RefusalSubject { host: &host, ..RefusalSubject::default() }, explanation);

    let at_ms = broker.clock.now_ms();
    let request = LoggedRequest { at_ms, host, port: peer.port(), ..LoggedRequest::default() };
    broker.log_failed_connection(request, explanation);
}

/// Closes a connection after its throttle time: its client would otherwise reconnect at once.
fn close_later(stream: TcpStream, throttle_ms: i32, broker: &Arc<BrokerHandles>, options: &NetOptions) {
    let Ok(permit) = Arc::clone(&options.throttled).try_acquire_owned() else { return };

    let clock = broker.clock.clone();
    let until_ms = clock.monotonic_ms() + i64::from(throttle_ms);
    let stopping = options.stopping.clone();
    options.tasks.spawn(async move {
        stopping.run_until_cancelled(clock.sleep_until(until_ms)).await;
        drop((stream, permit));
    });
}
