//! Connects the schema registry to a node, and opens its port.

use std::sync::Arc;

use tokio_util::task::TaskTracker;

use super::listeners::bind_one;
use super::node::HttpSecurity;
use super::{Broker, LocalNode};
use crate::admin::registry::{self, Port};
use klamm_base::types::CONSUMER_OFFSETS_TOPIC;
use klamm_config::ConfigError;
use klamm_registry_server::{Link, RegistryHost, Server};
use klamm_security::caller::Caller;
use klamm_server::net::sockets::{ListenerSockets, SocketOptions};
use klamm_server::node::cluster::auto_create;
use klamm_server::node::{BrokerHandles, StartError};

const SOCKET: SocketOptions =
    SocketOptions { backlog: 1_024, receive_buffer_bytes: -1, send_buffer_bytes: -1 };

/// Gets the registry when its first client has connected.
type Started = Box<dyn FnOnce(Arc<Server>) + Send>;

/// Port of a schema registry. Its clients wait until a node serves it.
#[derive(Debug)]
pub struct RegistryListener(ListenerSockets);

impl RegistryListener {
    /// Binds every address of the host. Port 0 means a free port.
    ///
    /// # Errors
    /// [`StartError::Bind`].
    pub async fn bind(host: &str, port: u16) -> Result<Self, StartError> {
        bind_one(host, port, SOCKET).await.map(Self)
    }

    /// Binds further hosts and ports. The first one stays that of the URL.
    ///
    /// # Errors
    /// [`StartError::Bind`].
    pub async fn and(mut self, addresses: &[(String, u16)]) -> Result<Self, StartError> {
        for (host, port) in addresses {
            self.0.extend(bind_one(host, *port, SOCKET).await?);
        }
        Ok(self)
    }

    /// Binds a free port of 127.0.0.1.
    pub fn loopback() -> Result<Self, StartError> {
        ListenerSockets::loopback(SOCKET)
            .map(Self)
            .map_err(|error| StartError::Bind { address: "127.0.0.1:0".to_owned(), error })
    }

    /// Another handle of the port, which stays open until the last one is dropped.
    pub fn try_clone(&self) -> Result<Self, StartError> {
        self.0
            .try_clone()
            .map(Self)
            .map_err(|error| StartError::Bind { address: self.0.local().to_string(), error })
    }

    /// The port that is bound.
    pub fn port(&self) -> u16 {
        self.0.local().port()
    }
}

/// Lets the registry start on first use. Nothing runs before that.
pub(super) fn prepare(handles: &BrokerHandles, node: &LocalNode, tasks: &TaskTracker) {
    let metadata = Arc::downgrade(&handles.metadata);
    // Schemas are replicated as committed offsets are.
    let replicas = Arc::new(move || {
        let Some(metadata) = metadata.upgrade() else { return -1 };
        let offsets_topic = auto_create::topic(
            &metadata.broker_config(),
            metadata.expected_brokers(),
            CONSUMER_OFFSETS_TOPIC,
        );
        offsets_topic.replication_factor
    });

    let host = RegistryHost {
        cluster_id: handles.cluster_id.to_string(),
        clock: handles.logs.clock().clone(),
        tasks: tasks.clone(),
        stopping: handles.stopping.clone(),
    };
    let link = Link {
        transport: node.transport(Caller::Node),
        address: node.address.clone(),
        node_id: handles.node_id,
        replicas,
    };
    handles.schemas.home.get_or_init(|| (host, link));
}

impl LocalNode {
    /// Serves the schema registry until the node stops, and returns its URL once the first load has ended. A node that
    /// serves it already keeps its port.
    ///
    /// # Errors
    /// The node has stopped, is not a broker, or has no login that HTTP can carry.
    pub async fn serve_schema_registry(&self, listener: RegistryListener) -> Result<String, StartError> {
        let broker = self.local.broker().ok_or(StartError::Stopped)?;
        if !broker.metadata.broker_config().roles().broker {
            let text = "--schema-registry: this node is only a controller: serve the registry on a broker";
            return Err(ConfigError(text.to_owned()).into());
        }
        if self.registry.users.admits_nobody() {
            let text = "--schema-registry: clients must log in, and no listener has credentials that HTTP can carry: \
                        add PLAIN, SCRAM or signed OAUTHBEARER tokens to one, or client certificates to one without SASL";
            return Err(ConfigError(text.to_owned()).into());
        }
        let server = broker.schemas.server().ok_or(StartError::Stopped)?;
        let url = self.open_registry(&broker, listener, None);
        server.settled().await;
        Ok(url)
    }

    /// Like [`Self::serve_schema_registry`], but nothing runs until the first client connects. `started` is called before
    /// that client is served. It does nothing on a node that has stopped, or is not a broker.
    pub fn offer_schema_registry(
        &self,
        listener: RegistryListener,
        started: impl FnOnce(Arc<Server>) + Send + 'static,
    ) {
        if let Some(broker) =
            self.local.broker().filter(|broker| broker.metadata.broker_config().roles().broker)
        {
            self.open_registry(&broker, listener, Some(Box::new(started)));
        }
    }

    /// Returns the node's URL.
    fn open_registry(
        &self,
        broker: &Arc<BrokerHandles>,
        listener: RegistryListener,
        on_demand: Option<Started>,
    ) -> String {
        let url = broker.schemas.url.get_or_init(|| {
            let RegistryListener(mut sockets) = listener;
            let HttpSecurity { users, tls } = self.registry.clone();
            let url = format!("{}://{}", if tls.is_some() { "https" } else { "http" }, sockets.local());

            let options = &self.local.options;
            let hosts = Arc::clone(&self.hosts);
            let broker = Arc::clone(broker);
            let quota = Arc::clone(&options.quota);
            options.tasks.spawn(async move {
                if on_demand.is_some()
                    && broker.stopping.run_until_cancelled(sockets.wait_for_client()).await.is_none()
                {
                    return;
                }

                let Some(server) = broker.schemas.server() else { return };
                if let Some(started) = on_demand {
                    started(Arc::clone(&server));
                }
                server.keep_repaired();
                Box::pin(registry::run(sockets, Port { broker, server, users, hosts, tls, quota })).await;
            });
            url
        });
        url.clone()
    }
}

impl Broker {
    /// Opens a free port of 127.0.0.1 for the schema registry, which starts when the first client connects. It does nothing
    /// on a node that serves the registry already, or is only a controller.
    ///
    /// # Errors
    /// [`StartError::Bind`].
    pub fn offer_schema_registry(&self) -> Result<(), StartError> {
        self.node.offer_schema_registry(RegistryListener::loopback()?, drop);
        Ok(())
    }
}
