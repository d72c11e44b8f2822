//! What the cluster has promised, the writes that add to it, and its comparison with every broker.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::time::{SystemTime, UNIX_EPOCH};
use std::{fs, io};

use bytes::{Bytes, BytesMut};
use integration::chance::Random;
use integration::cluster::Cluster;
use integration::cluster::client::{Routes, commit, committed, name};
use integration::committed::{log_start, read_from};
use integration::wire::{Connection, assert_retriable};
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    DescribeConfigsRequest, InitProducerIdRequest, MetadataRequest, ProduceRequest, TransactionalId,
};
use kafka_protocol::records::{Compression, Record, RecordBatchEncoder, RecordEncodeOptions, TimestampType};
use serde_json::{Value, json};

use super::client::{REGISTRY_PORT, Security, file, http, log_in, text};
use super::life::ORDERS;
use super::records::{Entry, LARGE, Records};

pub type Checked<T = ()> = Result<T, Box<dyn Error>>;

pub const RETENTION: &str = "retention.ms";
pub const SHORT_RETENTION: &str = "1500";
/// Start of the names of the model's topics.
pub const PREFIX: &str = "topic-";
/// Topic that gets large records once, and is idle from then on.
pub const ARCHIVE: &str = "topic-archive";

pub fn ensure(holds: bool, problem: impl FnOnce() -> String) -> Checked {
    if holds { Ok(()) } else { Err(problem().into()) }
}

#[derive(Default)]
pub struct Topic {
    pub partitions: Vec<Records>,
    pub replicas: usize,
    pub config: BTreeMap<&'static str, String>,
    /// It gets no writes until it is woken.
    pub is_idle: bool,
    /// It gets no writes in this step, for example as a command about it may not have taken effect yet.
    pub is_changing: bool,
    /// A fault may have destroyed its only replica.
    pub is_lost: bool,
}

impl Topic {
    pub fn is_compacted(&self) -> bool {
        self.config.contains_key("cleanup.policy")
    }

    pub fn expires(&self) -> bool {
        self.config.get(RETENTION).is_some_and(|value| value == SHORT_RETENTION)
    }

    /// Sets a key that may let retention delete any of the present records. Returns the command.
    pub fn change_retention(&mut self, name: &str, key: &'static str, value: &str) -> String {
        self.config.insert(key, value.to_owned());
        self.partitions.iter_mut().for_each(|records| records.kept_from = i64::MAX);
        self.is_changing = true;
        format!("configs --alter --entity-type topics --entity-name {name} --add-config {key}={value}")
    }

    /// Deletes the records of the first partition below an offset. Returns the command.
    pub fn delete_records(&mut self, name: &str, offset: i64) -> String {
        let records = &mut self.partitions[0];
        records.deleted_to = records.deleted_to.max(offset);
        records.kept_from = records.kept_from.max(records.deleted_to);
        self.is_changing = true;

        let partition = json!({"topic": name, "partition": 0, "offset": records.deleted_to});
        let offsets = json!({"version": 1, "partitions": [partition]});
        fs::write(file(&format!("{name}.json")), offsets.to_string()).expect("a file");
        format!("delete-records --offset-json-file {name}.json")
    }
}

#[derive(Clone, Debug, Default)]
pub struct User {
    /// The latest password, also after the user was removed.
    pub password: String,
    pub exists: bool,
    /// May describe [`ORDERS`].
    pub is_allowed: bool,
}

#[derive(Default)]
pub struct Model {
    pub topics: BTreeMap<String, Topic>,
    /// Settings that [`ORDERS`] inherits from the cluster or its files.
    pub defaults: BTreeMap<&'static str, String>,
    pub users: BTreeMap<String, User>,
    /// Whether each group has made its only commit, of its index.
    pub groups: Vec<bool>,
    /// Id of each schema, once it is registered.
    pub schemas: Vec<Option<i64>>,
}

impl Model {
    fn writable(&mut self) -> impl Iterator<Item = (&String, &mut Topic)> {
        self.topics.iter_mut().filter(|(_, topic)| !topic.is_changing && !topic.is_lost)
    }

    pub fn prepare_batches(&mut self, random: &mut Random) {
        self.writable()
            .filter(|(_, topic)| !topic.is_idle)
            .flat_map(|(_, topic)| &mut topic.partitions)
            .for_each(|records| records.prepare(random));
    }

    /// Gives up the topics whose only replica may be on this node.
    pub fn lose_disk(&mut self, cluster: &Cluster, id: i32) {
        for (name, topic) in self.topics.iter_mut().filter(|(_, topic)| topic.replicas == 1) {
            let partitions = cluster
                .routes()
                .partitions(name)
                .filter(|all| !topic.is_changing && all.len() == topic.partitions.len());
            topic.is_lost |= partitions.is_none_or(|all| all.iter().any(|one| one.replicas.contains(&id)));
        }
    }

    /// Tries each unacknowledged write once, starting at this broker. Returns the last error.
    pub fn write(&mut self, routes: &mut Routes, host: &str) -> Checked {
        let mut result = Ok(());
        for (name, topic) in self.writable() {
            let expires = topic.expires();
            for (index, records) in
                (0..).zip(&mut topic.partitions).filter(|(_, records)| !records.pending.is_empty())
            {
                let request = request(name, index, batch(&records.pending, 0, None));
                match routes.leader(name, index).and_then(|mut leader| produce(&mut leader, &request)) {
                    Ok(offset) => records.acknowledged(offset, expires),
                    Err(error) => {
                        records.failed();
                        result = Err(format!("{name}-{index}: {error}").into());
                    }
                }
            }
        }
        for (index, is_done) in (0..).zip(&mut self.groups).filter(|(_, is_done)| !**is_done) {
            *is_done = commit(&mut routes.coordinator(&group(index))?, &group(index), ORDERS, index)?;
            ensure(*is_done, || "an offset commit failed".to_owned())?;
        }
        if let Some(index) = self.schemas.iter().position(Option::is_none) {
            let body = json!({"schema": schema(index).to_string()}).to_string();
            let id =
                serde_json::from_str::<Value>(&http(&versions(host, index), Some(&body))?)?["id"].as_i64();
            assert!(!self.schemas.contains(&id), "schema id {id:?} is issued twice");
            self.schemas[index] = id;
        }
        result.and(ensure(!self.schemas.contains(&None), || "schemas remain".to_owned()))
    }

    /// Compares what one broker knows, apart from records.
    pub fn check_broker(&self, cluster: &Cluster, id: i32, security: Security) -> Checked {
        let (routes, address) = (cluster.routes_to([id]), cluster.node(id).address());
        let connection = &mut routes.open(&address)?;
        let mut found = topics(connection)?;
        found.retain(|name, _| name.starts_with(PREFIX));
        let expected = self
            .topics
            .iter()
            .map(|(name, topic)| (name.clone(), vec![topic.replicas; topic.partitions.len()]))
            .collect();
        ensure(found == expected, || format!("the replica counts are {found:?}, not {expected:?}"))?;
        for (name, config) in self
            .topics
            .iter()
            .map(|(name, topic)| (name.as_str(), &topic.config))
            .chain([(ORDERS, &self.defaults)])
        {
            let keys = Some(config.keys().map(|key| text(key)).collect());
            let resource = DescribeConfigsResource::default()
                .with_resource_type(2)
                .with_resource_name(text(name))
                .with_configuration_keys(keys);
            let found = connection
                .call(4, &DescribeConfigsRequest::default().with_resources(vec![resource]))?
                .results
                .remove(0)
                .configs;
            for (key, value) in config {
                let found = found
                    .iter()
                    .find(|entry| entry.name.as_str() == *key)
                    .and_then(|entry| entry.value.as_deref());
                ensure(found == Some(value), || format!("{key} of {name} is {found:?}, not {value}"))?;
            }
        }
        for (name, user) in &self.users {
            let connection = &mut routes.clone().with_handshake(security.transport()).open(&address)?;
            let exists = log_in(connection, name, &user.password)?;
            let found = (exists, exists && topics(connection)?.contains_key(ORDERS));
            ensure(found == (user.exists, user.exists && user.is_allowed), || {
                format!("login and access of {name}: {found:?}")
            })?;
        }
        for (index, id_of_schema) in self.schemas.iter().enumerate() {
            let found: Value = serde_json::from_str(&http(
                &format!("{}/latest", versions(cluster.node(id).host(), index)),
                None,
            )?)?;
            let is_same =
                serde_json::from_str::<Value>(found["schema"].as_str().unwrap_or_default())? == schema(index);
            ensure(is_same && found["version"] == 1 && found["id"].as_i64() == *id_of_schema, || {
                format!("schema {index} is {found}")
            })?;
        }
        Ok(())
    }

    /// Compares committed offsets, and the records of every replica.
    pub fn check_data(&mut self, cluster: &Cluster) -> Checked {
        for (index, _) in (0..).zip(&self.groups) {
            let found = committed(&mut cluster.routes().coordinator(&group(index))?, &group(index), ORDERS)?;
            ensure(found == Some((index, index.to_string())), || {
                format!("{} has committed {found:?}", group(index))
            })?;
        }
        let number = |bytes: &Option<Bytes>| {
            bytes.as_ref().map(|bytes| String::from_utf8_lossy(bytes).trim().parse().expect("a number"))
        };
        for (name, topic) in self.writable() {
            let is_compacted = topic.is_compacted();
            for (index, records) in (0..).zip(&mut topic.partitions) {
                each_replica(cluster, name, index, |start, found| {
                    let entries = found.iter().map(|record| {
                        (record.offset, (number(&record.key).unwrap_or(0), number(&record.value)))
                    });
                    Ok(records.check(start, &entries.collect(), is_compacted)?)
                })?;
            }
        }
        Ok(())
    }
}

/// Checks the log start and the committed records of each replica. No transaction may be open.
pub fn each_replica(
    cluster: &Cluster,
    topic: &str,
    index: i32,
    mut check: impl FnMut(i64, Vec<Record>) -> Checked,
) -> Checked {
    let routes = cluster.routes();
    let partition = routes.partitions(topic).into_iter().flatten().find(|partition| partition.index == index);

    for id in BTreeSet::from_iter(partition.ok_or("no metadata")?.replicas) {
        let mut read = || {
            let replica = &mut routes.open(&cluster.node(id).address())?;
            let start = log_start(replica, topic, index).ok_or("no log start")?;
            let found = read_from(replica, topic, index, start)?;
            ensure(found.last_stable_offset == found.high_watermark, || {
                format!("a transaction hangs at {}", found.last_stable_offset)
            })?;
            check(start, found.records)
        };
        read().map_err(|error| format!("{topic}-{index} on node {id}: {error}"))?;
    }
    Ok(())
}

/// Number of replicas of each partition, by visible topic.
fn topics(connection: &mut Connection) -> io::Result<BTreeMap<String, Vec<usize>>> {
    let topics = connection.call(12, &MetadataRequest::default().with_topics(None))?.topics.into_iter();
    Ok(topics
        .filter_map(|topic| {
            Some((
                topic.name?.to_string(),
                topic.partitions.iter().map(|one| one.replica_nodes.len()).collect(),
            ))
        })
        .collect())
}

pub fn group(index: i64) -> String {
    format!("dormant-{index}")
}

fn schema(index: usize) -> Value {
    json!({"type": "record", "name": format!("Event{index}"), "fields": [{"name": "id", "type": "long"}]})
}

fn versions(host: &str, index: usize) -> String {
    format!("http://{host}:{REGISTRY_PORT}/subjects/events-{index}/versions")
}

/// Encodes a batch. Values get this padding, and some more, so that they end up in both kinds of files of the store.
pub fn batch(entries: &[Entry], padding: usize, producer: Option<(i64, i16)>) -> Bytes {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let value = |value: u64| {
        format!("{value}{}", " ".repeat(padding + if value.is_multiple_of(LARGE) { 9_000 } else { 0 })).into()
    };
    let record = |(index, entry): (i32, &Entry)| Record {
        transactional: producer.is_some(),
        control: false,
        delete_horizon: false,
        partition_leader_epoch: -1,
        producer_id: producer.map_or(-1, |(id, _)| id),
        producer_epoch: producer.map_or(-1, |(_, epoch)| epoch),
        timestamp_type: TimestampType::Creation,
        offset: index.into(),
        sequence: index - i32::from(producer.is_none()),
        timestamp: i64::try_from(now.as_millis()).unwrap_or(i64::MAX),
        key: Some(entry.0.to_string().into()),
        value: entry.1.map(value),
        headers: Default::default(),
    };
    let (records, mut encoded): (Vec<_>, _) = ((0..).zip(entries).map(record).collect(), BytesMut::new());
    RecordBatchEncoder::encode(
        &mut encoded,
        &records,
        &RecordEncodeOptions { version: 2, compression: Compression::None },
    )
    .expect("a batch");
    encoded.freeze()
}

pub fn request(topic: &str, index: i32, batch: Bytes) -> ProduceRequest {
    let partition = PartitionProduceData::default().with_index(index).with_records(Some(batch));
    let topic = TopicProduceData::default().with_name(name(topic)).with_partition_data(vec![partition]);
    ProduceRequest::default().with_acks(-1).with_timeout_ms(4_000).with_topic_data(vec![topic])
}

/// Returns the base offset, or the error code.
pub fn try_produce(leader: &mut Connection, request: &ProduceRequest) -> io::Result<Result<i64, i16>> {
    let answer = leader.call(12, request)?.responses.remove(0).partition_responses.remove(0);
    Ok(if answer.error_code == 0 { Ok(answer.base_offset) } else { Err(answer.error_code) })
}

/// Returns the base offset. A fatal error ends the life.
pub fn produce(leader: &mut Connection, request: &ProduceRequest) -> io::Result<i64> {
    try_produce(leader, request)?.map_err(|code| {
        assert_retriable("Produce", code);
        io::Error::other(format!("error {code}"))
    })
}

/// Writes a record in a transaction that nobody ends. It must time out, and never be visible.
pub fn abandon(routes: &mut Routes, topic: &str) -> Checked {
    let id = Some(TransactionalId(text(topic)));
    let init =
        InitProducerIdRequest::default().with_transactional_id(id.clone()).with_transaction_timeout_ms(2_000);
    let producer = routes.open(&routes.coordinator_address(topic, 1)?)?.call(5, &init)?;
    ensure(producer.error_code == 0, || format!("InitProducerId: error {}", producer.error_code))?;
    let batch = batch(&[(0, Some(1))], 0, Some((producer.producer_id.0, producer.producer_epoch)));
    // The transaction may time out already, which justifies a fatal error.
    let result =
        try_produce(&mut routes.leader(topic, 0)?, &request(topic, 0, batch).with_transactional_id(id))?;
    ensure(result.is_ok(), || format!("Produce: {result:?}"))
}
