//! A broker in this process, and a client that exchanges frames with it over a socket.
#![expect(clippy::unwrap_used, reason = "an error of the client must fail the test")]

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use kafka_protocol::messages::TopicName;
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::produce_response::PartitionProduceResponse;
use kafka_protocol::protocol::StrBytes;
use klamm_base::clock::Clock;
use klamm_broker::{AdminListen, Broker, DataDirectory, Settings, Startup};
use klamm_config::BrokerConfig;
use klamm_config::listener::listeners;
use klamm_protocol::batch::BatchBuilder;
use klamm_protocol::header::response_header_size;
use klamm_protocol::messages::{
    ApiVersionsRequest, CreateTopicsRequest, ListOffsetsRequest, ProduceRequest, Request, Response,
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest,
};
use klamm_server::logging::LogLevels;
use klamm_server::node::BrokerHandles;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};

/// Time limit for any response. Generous, as other tests run at the same time. Only failing tests wait that long.
pub const PATIENCE: Duration = Duration::from_secs(120);
/// [`PATIENCE`] as the timeout field of a request.
pub const PATIENCE_MS: i32 = 120_000;

/// Broker under test: one in this process, or the one at `KLAMM_TEST_BOOTSTRAP`, such as an Apache Kafka for comparison.
pub struct Server {
    address: String,
    broker: Option<Broker>,
}

impl Server {
    pub async fn start() -> Self {
        if let Ok(address) = std::env::var("KLAMM_TEST_BOOTSTRAP") {
            return Self { address, broker: None };
        }
        Self::with(&[]).await
    }

    /// Starts a broker in this process with this configuration, and ignores `KLAMM_TEST_BOOTSTRAP`.
    pub async fn with(config: &[(&str, &str)]) -> Self {
        Self::with_clock(config, Clock::system()).await
    }

    /// Starts a broker in this process with this configuration and clock.
    pub async fn with_clock(config: &[(&str, &str)], clock: Clock) -> Self {
        let mut values = BTreeMap::from([("listeners".to_owned(), "PLAINTEXT://127.0.0.1:0".to_owned())]);
        values.extend(config.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())));
        let config = BrokerConfig::from_static(values).unwrap();
        let listeners = listeners(&config).unwrap();
        let settings = Settings {
            controllers: config.controllers(&listeners),
            listeners,
            config,
            data: DataDirectory::Temporary(std::env::temp_dir()),
            cluster_id: None,
            topics: Vec::new(),
            users: Vec::new(),
            acls: Vec::new(),
            admin: AdminListen::Off,
            levels: LogLevels::default(),
        };
        let broker = Startup { clock, ..Startup::new(settings) }.start().await.unwrap();
        Self { address: broker.kafka_addr().to_string(), broker: Some(broker) }
    }

    /// True for a broker in this process, false for one at `KLAMM_TEST_BOOTSTRAP`.
    pub fn is_klamm(&self) -> bool {
        self.broker.is_some()
    }

    /// Host and port for clients.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Components of a broker in this process.
    pub fn handles(&self) -> Arc<BrokerHandles> {
        self.broker.as_ref().unwrap().handles().upgrade().unwrap()
    }

    pub async fn connect(&self) -> Client {
        Client::connect(&self.address).await
    }

    /// Connects with this client id.
    pub async fn connect_as(&self, client_id: &str) -> Client {
        Client { client_id: client_id.to_owned(), ..self.connect().await }
    }

    pub async fn stop(self) {
        if let Some(broker) = self.broker {
            broker.shutdown().await;
        }
    }
}

/// Binds a free port without listening: a broker can still listen there, and nobody else is given the port.
pub fn reserve_port() -> TcpSocket {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_reuseaddr(true).unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    socket
}

/// Broker in this process that checks ACLs, with a PLAINTEXT listener, whose user `ANONYMOUS` is a super user, and two
/// listeners with SASL. The user of PLAIN `NAME` has the password `NAME-secret`; `admin` is a super user too.
///
/// With `KLAMM_TEST_SECURED=PORT` it is the Apache Kafka that `integration/peer/secured DIR PORT` runs. Run one test at a time
/// then, each on a new broker.
pub struct SecuredServer {
    pub server: Server,
    /// Host and port of the listener with SASL for clients.
    pub sasl: String,
    /// Host and port of the controller, also with SASL.
    pub controller: String,
    /// Sockets that keep other processes away from the ports of these listeners.
    _reserved: Vec<TcpSocket>,
}

impl SecuredServer {
    /// Starts a broker with these users of PLAIN, this additional configuration, and this clock.
    pub async fn start(users: &[&str], config: &[(&str, &str)], clock: Clock) -> Self {
        if let Ok(port) = std::env::var("KLAMM_TEST_SECURED") {
            let address = |offset| format!("127.0.0.1:{}", port.parse::<u16>().unwrap() + offset);
            let server = Server { address: address(0), broker: None };
            return Self { server, sasl: address(2), controller: address(1), _reserved: Vec::new() };
        }
        // A broker tells the port of its first listener alone, so the others need a port that is known before.
        let reserved = [reserve_port(), reserve_port()];
        let [sasl, controller] = [0, 1].map(|index: usize| reserved[index].local_addr().unwrap().to_string());
        let listeners = format!("PLAINTEXT://127.0.0.1:0,SASL://{sasl},CONTROLLER://{controller}");
        let users: String = users.iter().map(|user| format!(" user_{user}=\"{user}-secret\"")).collect();
        let module = format!("org.apache.kafka.common.security.plain.PlainLoginModule required{users};");
        let mut values = vec![
            ("listeners", &*listeners),
            (
                "listener.security.protocol.map",
                "PLAINTEXT:PLAINTEXT,SASL:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
            ),
            ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512"),
            ("listener.name.sasl.plain.sasl.jaas.config", &module),
            ("listener.name.controller.plain.sasl.jaas.config", &module),
            ("connection.failed.authentication.delay.ms", "0"),
            ("delegation.token.secret.key", "secret of all nodes"),
            ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
            ("super.users", "User:ANONYMOUS;User:admin"),
        ];
        values.extend(config);
        let server = Server::with_clock(&values, clock).await;
        Self { server, sasl, controller, _reserved: reserved.into() }
    }

    /// Starts a broker in this process whose listener with SASL serves the controller's APIs too. Its user is `alice`.
    pub async fn without_controller_listener() -> Self {
        let reserved = reserve_port();
        let sasl = reserved.local_addr().unwrap().to_string();
        let listeners = format!("PLAINTEXT://127.0.0.1:0,SASL://{sasl}");
        let module = r#"org.apache.kafka.common.security.plain.PlainLoginModule required username="admin"
            password="admin-secret" user_admin="admin-secret" user_alice="alice-secret";"#;
        let config = [
            ("listeners", listeners.as_str()),
            ("inter.broker.listener.name", "SASL"),
            ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
            ("listener.name.sasl.plain.sasl.jaas.config", module),
        ];
        let started = Self::start(&[], &config, Clock::system()).await;
        Self { server: started.server, controller: sasl.clone(), sasl, _reserved: vec![reserved] }
    }

    /// Connects as a super user.
    pub async fn connect_as_admin(&self) -> Client {
        self.server.connect().await
    }

    /// Connects and logs in as this user of PLAIN.
    pub async fn connect_as(&self, user: &str) -> Client {
        let mut client = Client::connect(&self.sasl).await;
        client.log_in(user).await;
        client
    }
}

/// Connection that sends and receives frames.
pub struct Client {
    stream: TcpStream,
    client_id: String,
}

impl Client {
    /// Connects to this host and port.
    pub async fn connect(address: &str) -> Self {
        Self { stream: TcpStream::connect(address).await.unwrap(), client_id: "test".to_owned() }
    }

    pub async fn send_raw(&mut self, bytes: &[u8]) {
        self.stream.write_all(bytes).await.unwrap();
    }

    /// Sends a frame with its length prefix.
    pub async fn send_frame(&mut self, frame: &[u8]) {
        let mut bytes = BytesMut::new();
        bytes.put_i32(frame.len().try_into().unwrap());
        bytes.put_slice(frame);
        self.send_raw(&bytes).await;
    }

    /// Receives the next frame, without its length prefix; `None` if the connection is closed.
    pub async fn receive_frame(&mut self) -> Option<Bytes> {
        let receiving = async {
            let mut length = [0; 4];
            self.stream.read_exact(&mut length).await.ok()?;
            let mut frame = vec![0; usize::try_from(i32::from_be_bytes(length)).unwrap()];
            self.stream.read_exact(&mut frame).await.ok()?;
            Some(Bytes::from(frame))
        };
        tokio::time::timeout(PATIENCE, receiving).await.expect("an answer or the end of the connection")
    }

    /// Waits for data or the end of the connection. Returns true if the broker closes it without sending anything.
    pub async fn is_closed(&mut self) -> bool {
        self.receive_frame().await.is_none()
    }

    pub async fn send<R: Request>(&mut self, version: i16, correlation_id: i32, request: &R) {
        self.send_frame(&request_frame_of(&self.client_id, version, correlation_id, request)).await;
    }

    /// Sends a request and receives its response.
    pub async fn call<R: Request>(&mut self, version: i16, request: &R) -> R::Response {
        self.send(version, 7, request).await;
        let mut frame = self.receive_frame().await.expect("a response");
        assert_eq!(frame.get_i32(), 7, "correlation id");
        decode_response(R::KEY, version, frame)
    }
}

impl Client {
    /// Selects a SASL mechanism. Returns the error code.
    pub async fn choose_mechanism(&mut self, mechanism: &str) -> i16 {
        let name = StrBytes::from_string(mechanism.to_owned());
        self.call(1, &SaslHandshakeRequest::default().with_mechanism(name)).await.error_code
    }

    /// Sends a token of the selected mechanism.
    pub async fn authenticate(&mut self, token: &[u8]) -> SaslAuthenticateResponse {
        let token = Bytes::copy_from_slice(token);
        self.call(2, &SaslAuthenticateRequest::default().with_auth_bytes(token)).await
    }

    /// Logs in with PLAIN and this password.
    pub async fn log_in_with(&mut self, user: &str, password: &str) -> SaslAuthenticateResponse {
        assert_eq!(self.choose_mechanism("PLAIN").await, 0);
        self.authenticate(format!("\0{user}\0{password}").as_bytes()).await
    }

    /// Logs in as a user of [`SecuredServer`]. Returns the lifetime of the session in milliseconds.
    pub async fn log_in(&mut self, user: &str) -> i64 {
        let answer = self.log_in_with(user, &format!("{user}-secret")).await;
        assert_eq!(answer.error_code, 0, "{:?}", answer.error_message);
        answer.session_lifetime_ms
    }
}

/// Decodes the header and body of a response after its correlation id.
pub fn decode_response<A: Response>(key: i16, version: i16, mut frame: Bytes) -> A {
    if response_header_size(key, version) == 5 {
        assert_eq!(frame.get_u8(), 0, "no tagged fields in the header");
    }
    let answer = A::decode(&mut frame, version).unwrap();
    assert!(!frame.has_remaining(), "{} bytes after the response", frame.len());
    answer
}

/// Encodes a request with its header.
pub fn request_frame<R: Request>(version: i16, correlation_id: i32, request: &R) -> Bytes {
    request_frame_of("test", version, correlation_id, request)
}

/// Encodes a request with its header and this client id.
pub fn request_frame_of<R: Request>(
    client_id: &str,
    version: i16,
    correlation_id: i32,
    request: &R,
) -> Bytes {
    let mut frame = BytesMut::new();
    frame.put_i16(R::KEY);
    frame.put_i16(version);
    frame.put_i32(correlation_id);
    frame.put_i16(client_id.len().try_into().unwrap());
    frame.put_slice(client_id.as_bytes());
    if klamm_protocol::guard::is_flexible(R::KEY, version).unwrap() {
        frame.put_u8(0);
    }
    request.encode(&mut frame, version).unwrap();
    frame.freeze()
}

/// Returns a name that no other test uses.
pub fn unique(prefix: &str) -> String {
    format!("{prefix}-{}", uuid::Uuid::new_v4().simple())
}

/// Topic that was created for a test.
#[derive(Clone, Debug)]
pub struct Topic {
    pub name: String,
    pub id: uuid::Uuid,
}

impl Topic {
    /// The name as the type of message fields.
    pub fn wire_name(&self) -> TopicName {
        TopicName(StrBytes::from_string(self.name.clone()))
    }
}

impl Client {
    /// Creates a topic with a unique name and waits until it can be used.
    pub async fn create_topic(&mut self, partitions: i32, configs: &[(&'static str, &str)]) -> Topic {
        self.create_topic_named(unique("test"), partitions, configs).await
    }

    /// Creates a topic with this name and waits until it can be used.
    pub async fn create_topic_named(
        &mut self,
        name: String,
        partitions: i32,
        configs: &[(&'static str, &str)],
    ) -> Topic {
        let config = |(key, value): &(&'static str, &str)| {
            CreatableTopicConfig::default()
                .with_name(StrBytes::from_static_str(key))
                .with_value(Some(StrBytes::from_string((*value).to_owned())))
        };
        let topic = CreatableTopic::default()
            .with_name(TopicName(StrBytes::from_string(name.clone())))
            .with_num_partitions(partitions)
            .with_replication_factor(1)
            .with_configs(configs.iter().map(config).collect());
        let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(PATIENCE_MS);
        let answer = self.call(7, &request).await;
        let created = answer.topics.into_iter().next().unwrap();
        assert_eq!(created.error_code, 0, "{:?}", created.error_message);
        let topic = Topic { name, id: created.topic_id };
        // Apache Kafka responds before its broker has applied the change.
        for partition in 0..partitions {
            let asked = ListOffsetsPartition::default().with_partition_index(partition).with_timestamp(-1);
            let asked = ListOffsetsTopic::default().with_name(topic.wire_name()).with_partitions(vec![asked]);
            let request = ListOffsetsRequest::default().with_replica_id((-1).into()).with_topics(vec![asked]);
            while self.call(5, &request).await.topics[0].partitions[0].error_code != 0 {}
        }
        topic
    }

    /// Produces one batch to a partition.
    pub async fn produce(
        &mut self,
        version: i16,
        topic: &Topic,
        partition: i32,
        records: Option<Bytes>,
    ) -> PartitionProduceResponse {
        let request = produce_request(version, topic, partition, records);
        let mut answer = self.call(version, &request).await;
        answer.responses.remove(0).partition_responses.remove(0)
    }
}

/// Creates the first request of a client with this name.
pub fn versions_request(client: &str) -> ApiVersionsRequest {
    ApiVersionsRequest::default()
        .with_client_software_name(client.to_owned().into())
        .with_client_software_version("1".into())
}

/// Creates a request that produces one batch with `acks=-1`.
pub fn produce_request(
    version: i16,
    topic: &Topic,
    partition: i32,
    records: Option<Bytes>,
) -> ProduceRequest {
    let data = PartitionProduceData::default().with_index(partition).with_records(records);
    let named = TopicProduceData::default().with_partition_data(vec![data]);
    let named =
        if version >= 13 { named.with_topic_id(topic.id) } else { named.with_name(topic.wire_name()) };
    ProduceRequest::default().with_acks(-1).with_timeout_ms(PATIENCE_MS).with_topic_data(vec![named])
}

/// Encodes a batch with one record per value, without keys.
pub fn batch(values: &[&str]) -> Bytes {
    let now_ms = Clock::system().now_ms();
    let add = |builder: BatchBuilder, value: &&str| builder.record(now_ms, None, Some(value.as_bytes()));
    values.iter().fold(BatchBuilder::new(), add).build()
}
