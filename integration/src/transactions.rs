//! Transactional producers and `read_committed` consumers while brokers and clients are killed. Consumers must see each
//! transaction completely or not at all, in accordance with what its producer was told.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use kafka_protocol::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_protocol::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, EndTxnRequest, GroupId,
    InitProducerIdRequest, OffsetFetchRequest, ProduceRequest, ProduceResponse, TopicName, TransactionalId,
    TxnOffsetCommitRequest, TxnOffsetCommitResponse,
};
use kafka_protocol::protocol::{Request, StrBytes};
use kafka_protocol::records::{Compression, Record, RecordBatchEncoder, RecordEncodeOptions, TimestampType};

use crate::chance::{self, Random};
use crate::cluster::client::Routes;
use crate::cluster::excuses::Excuses;
use crate::committed;
use crate::report;
use crate::until;
use crate::wire::{Connection, assert_retriable};

/// Topic that transactions write to.
pub const TOPIC: &str = "ledger";
/// Number of partitions.
pub const PARTITIONS: i32 = 4;
/// Number of producers that run throughout. Those with even numbers use transactions V2 (KIP-890), the others V1.
pub const WRITERS: u16 = 4;
/// Usual [`Work::timeout`].
pub const TIMEOUT: Duration = Duration::from_secs(60);
const PATIENCE: Duration = Duration::from_secs(120);
/// Pause before a request is sent again.
const BACKOFF: Duration = Duration::from_millis(10);
/// Small, so that responses often end within a transaction.
const FETCH_BYTES: i32 = 4_000;
const CONCURRENT_TRANSACTIONS: i16 = 51;
const DUPLICATE_SEQUENCE_NUMBER: i16 = 46;
const INVALID_PRODUCER_EPOCH: i16 = 47;
const INVALID_TXN_STATE: i16 = 48;
const PRODUCER_FENCED: i16 = 90;
const TRANSACTION_ABORTABLE: i16 = 120;

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

fn topic() -> TopicName {
    TopicName(StrBytes::from_static_str(TOPIC))
}

/// Identity of a record: its producer, its transaction, and its index in the transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Entry {
    writer: u16,
    transaction: i64,
    count: i32,
}

impl Entry {
    fn value(self) -> Bytes {
        format!("{} {} {}", self.writer, self.transaction, self.count).into()
    }

    fn parse(value: &[u8]) -> Self {
        let mut words = std::str::from_utf8(value).expect("text").split(' ');
        let mut next = || words.next().expect("three numbers");
        let (writer, transaction, count) = (next(), next(), next());
        Self {
            writer: writer.parse().expect("a number"),
            transaction: transaction.parse().expect("a number"),
            count: count.parse().expect("a number"),
        }
    }
}

/// End of a transaction as its producer knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    Committed,
    Aborted,
    /// The response to the commit was lost.
    Unknown,
}

#[derive(Debug)]
struct Transaction {
    end: End,
    entries: BTreeSet<(i32, Entry)>,
}

/// Reason for a producer to call InitProducerId again.
#[derive(Debug)]
enum Failure {
    Connection,
    Refused { request: &'static str, broker: String, code: i16 },
}

impl From<io::Error> for Failure {
    fn from(_: io::Error) -> Self {
        Self::Connection
    }
}

/// Configuration of the producers.
#[derive(Clone, Debug)]
pub struct Work {
    /// Client of the cluster.
    pub routes: Routes,
    /// Producers resend a request after a lost connection, as real clients do. If false, they call InitProducerId again.
    pub resends: bool,
    /// A producer that is refused with an excuse calls InitProducerId again. Any other fatal error fails the test.
    pub excuses: Excuses,
    /// `transaction.timeout.ms`. It must outlast every fault, as a transaction that has timed out is refused too.
    pub timeout: Duration,
    /// The cluster has brokers of Apache Kafka. These take the last stable offset before they read, so a response may hold
    /// records beyond it (`Partition.fetchRecords`).
    pub has_kafka: bool,
    /// Pause of a producer between two transactions.
    pub pace: Duration,
    /// Seed of all random choices.
    pub seed: u64,
}

/// State shared by all threads.
struct World {
    routes: Routes,
    resends: bool,
    excuses: Excuses,
    timeout: Duration,
    has_kafka: bool,
    pace: Duration,
    seed: u64,
    /// Number of producers that were started.
    writers: AtomicU16,
    finished: AtomicBool,
    ended: AtomicU64,
    zombies: AtomicU64,
    excused: AtomicU64,
    history: Mutex<BTreeMap<(u16, i64), Transaction>>,
}

/// Role of the broker that a request is for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Role {
    TransactionCoordinator(TransactionalId),
    GroupCoordinator(GroupId),
    Leader(i32),
}

/// Connections of a client, one per broker.
struct Connections {
    routes: Routes,
    addresses: BTreeMap<Role, String>,
    connections: BTreeMap<String, Connection>,
}

impl Connections {
    fn new(routes: &Routes) -> Self {
        Self { routes: routes.clone(), addresses: BTreeMap::new(), connections: BTreeMap::new() }
    }

    /// Sends a request to the broker with this role.
    fn call<R: Request>(&mut self, to: &Role, version: i16, request: &R) -> io::Result<R::Response> {
        let address = match self.addresses.get(to) {
            Some(address) => address.clone(),
            None => {
                let found = match to {
                    Role::TransactionCoordinator(id) => self.routes.coordinator_address(&id.0, 1),
                    Role::GroupCoordinator(id) => self.routes.coordinator_address(&id.0, 0),
                    Role::Leader(partition) => self.routes.leader_address(TOPIC, *partition),
                }?;
                self.addresses.insert(to.clone(), found.clone());
                found
            }
        };
        let mut connection = match self.connections.remove(&address) {
            Some(connection) => connection,
            None => self.routes.open(&address).inspect_err(|_| self.forget(to))?,
        };
        let response = connection.call(version, request).inspect_err(|_| self.forget(to))?;
        self.connections.insert(address, connection);
        Ok(response)
    }

    /// Looks up the broker with this role again before the next request.
    fn forget(&mut self, to: &Role) {
        self.addresses.remove(to);
    }

    /// Sends a request until it succeeds or fails with an error that is not retriable. `resends` also repeats it after a
    /// lost connection.
    fn call_until_done<R: Request>(
        &mut self,
        to: &Role,
        version: i16,
        request: &R,
        resends: bool,
        code: impl Fn(&R::Response) -> i16,
    ) -> Result<R::Response, Failure> {
        let since = Instant::now();
        loop {
            let is_late = since.elapsed() > PATIENCE;
            match self.call(to, version, request) {
                Ok(answer) => match code(&answer) {
                    0 => return Ok(answer),
                    code if is_transient(code) && !is_late => {
                        if code != CONCURRENT_TRANSACTIONS {
                            self.forget(to);
                            thread::sleep(BACKOFF);
                        }
                        thread::yield_now();
                    }
                    code => {
                        let broker = self.addresses.get(to).cloned().unwrap_or_default();
                        return Err(Failure::Refused { request: std::any::type_name::<R>(), broker, code });
                    }
                },
                Err(error) if !resends || is_late => return Err(error.into()),
                Err(_) => thread::sleep(BACKOFF),
            }
        }
    }
}

/// Producer id and epoch with the producer's connections.
struct Session {
    links: Connections,
    id: i64,
    epoch: i16,
    sequences: Vec<i32>,
}

struct Writer<'a> {
    world: &'a World,
    number: u16,
    is_newer: bool,
    random: Random,
    next: i64,
}

/// True for retriable error codes.
fn is_transient(code: i16) -> bool {
    // Topic, leader, timeout, network, coordinator, replicas, concurrent transactions, storage, leader epochs.
    matches!(code, 3 | 5..=7 | 13..=16 | 19 | 20 | CONCURRENT_TRANSACTIONS | 56 | 74 | 75)
}

impl<'a> Writer<'a> {
    fn new(world: &'a World) -> Self {
        let number = world.writers.fetch_add(1, Ordering::SeqCst);
        let random = Random::new(world.seed.wrapping_add(u64::from(number)));
        Self { world, number, is_newer: number.is_multiple_of(2), random, next: 0 }
    }

    fn transactional_id(&self) -> TransactionalId {
        TransactionalId(text(&format!("writer-{}", self.number)))
    }

    fn group(&self) -> GroupId {
        GroupId(text(&format!("group-{}", self.number)))
    }

    fn coordinator(&self) -> Role {
        Role::TransactionCoordinator(self.transactional_id())
    }

    fn begin(&self) -> Session {
        let request = InitProducerIdRequest::default()
            .with_transactional_id(Some(self.transactional_id()))
            .with_transaction_timeout_ms(i32::try_from(self.world.timeout.as_millis()).unwrap_or(i32::MAX));
        let mut links = Connections::new(&self.world.routes);
        let answer =
            links.call_until_done(&self.coordinator(), 5, &request, true, |answer| answer.error_code);
        let answer =
            answer.unwrap_or_else(|lost| panic!("InitProducerId of writer {} failed: {lost:?}", self.number));
        let sequences = vec![0; usize::try_from(PARTITIONS).unwrap_or(0)];
        Session { links, id: answer.producer_id.0, epoch: answer.producer_epoch, sequences }
    }

    /// Sends a request as [`Connections::call_until_done`] does.
    fn call<R: Request>(
        &self,
        session: &mut Session,
        to: &Role,
        version: i16,
        request: &R,
        code: impl Fn(&R::Response) -> i16,
    ) -> Result<R::Response, Failure> {
        session.links.call_until_done(to, version, request, self.world.resends, code)
    }

    fn run(&mut self, pace: Duration, finished: &AtomicBool) {
        let _alarm = Finish { finished: &self.world.finished, alarm: true };
        let mut session = self.begin();
        while !finished.load(Ordering::SeqCst) {
            thread::sleep(pace);
            let began = Instant::now();
            self.next += 1;
            let mut entries = BTreeSet::new();
            let written = self.write(&mut session, &mut entries);
            let choice = self.random.below(100);
            let told = match written {
                Err(lost) => {
                    self.expect_lost(&lost, began);
                    session = self.begin();
                    End::Aborted
                }
                Ok(()) if choice < 70 => match self.end(&mut session, true) {
                    Ok(()) => End::Committed,
                    Err(lost) => {
                        self.expect_lost(&lost, began);
                        session = self.begin();
                        End::Unknown
                    }
                },
                Ok(()) if choice < 85 => {
                    if let Err(lost) = self.end(&mut session, false) {
                        self.expect_lost(&lost, began);
                        session = self.begin();
                    }
                    End::Aborted
                }
                // The client is killed before it ends the transaction.
                Ok(()) if choice < 93 => {
                    session = self.begin();
                    End::Aborted
                }
                // The client is replaced by another one, and then goes on.
                Ok(()) => {
                    let mut zombie = std::mem::replace(&mut session, self.begin());
                    let late = self.write(&mut zombie, &mut BTreeSet::new());
                    assert!(late.is_err(), "a fenced producer of writer {} wrote", self.number);
                    let ended = self.end(&mut zombie, true);
                    assert!(ended.is_err(), "a fenced producer of writer {} committed", self.number);
                    self.world.zombies.fetch_add(1, Ordering::SeqCst);
                    End::Aborted
                }
            };
            let mut history = self.world.history.lock().unwrap_or_else(PoisonError::into_inner);
            history.insert((self.number, self.next), Transaction { end: told, entries });
            self.world.ended.fetch_add(1, Ordering::SeqCst);
        }
        // Aborts a transaction that is still open.
        self.begin();
    }

    /// Checks that a transaction failed for a valid reason. Each transactional id has one producer, so these are a lost
    /// connection, or a broker that has had an excuse since the transaction began.
    fn expect_lost(&self, lost: &Failure, began: Instant) {
        if let Failure::Refused { request, broker, code } = lost {
            let (number, next) = (self.number, self.next);
            let is_outdated = matches!(
                *code,
                INVALID_PRODUCER_EPOCH | INVALID_TXN_STATE | PRODUCER_FENCED | TRANSACTION_ABORTABLE
            );
            let what =
                format!("transaction {next} of writer {number}: {request} was refused by {broker}: {code}");
            let Some(excuse) = self.world.excuses.find(broker, began).filter(|_| is_outdated) else {
                panic!("{what}, a fatal error that no fault justifies");
            };
            report(&format!("{what}, excused by {excuse:?}"));
            self.world.excused.fetch_add(1, Ordering::SeqCst);
        }
    }

    /// Writes to some partitions and commits an offset.
    fn write(&mut self, session: &mut Session, entries: &mut BTreeSet<(i32, Entry)>) -> Result<(), Failure> {
        let mut count = 0;
        let first = self.random.below(4);
        for round in 0..=self.random.below(3) {
            let partition = i32::try_from((first + round) % 4).unwrap_or(0);
            if !self.is_newer {
                self.add_partition(session, partition)?;
            }
            for _ in 0..=self.random.below(2) {
                let batch: Vec<_> = (0..=self.random.below(3))
                    .map(|_| {
                        count += 1;
                        Entry { writer: self.number, transaction: self.next, count }
                    })
                    .collect();
                self.produce(session, partition, &batch)?;
                entries.extend(batch.into_iter().map(|entry| (partition, entry)));
            }
        }
        self.commit_offset(session)
    }

    fn add_partition(&self, session: &mut Session, partition: i32) -> Result<(), Failure> {
        let added = AddPartitionsToTxnTopic::default().with_name(topic()).with_partitions(vec![partition]);
        let request = AddPartitionsToTxnRequest::default()
            .with_v3_and_below_transactional_id(self.transactional_id())
            .with_v3_and_below_producer_id(session.id.into())
            .with_v3_and_below_producer_epoch(session.epoch)
            .with_v3_and_below_topics(vec![added]);
        let code = |answer: &AddPartitionsToTxnResponse| {
            answer.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
        };
        self.call(session, &self.coordinator(), 3, &request, code).map(drop)
    }

    fn produce(&self, session: &mut Session, partition: i32, batch: &[Entry]) -> Result<(), Failure> {
        let index = usize::try_from(partition).unwrap_or(0);
        let records = encode(batch, session.id, session.epoch, session.sequences[index]);
        let data = PartitionProduceData::default().with_index(partition).with_records(Some(records));
        let data = TopicProduceData::default().with_name(topic()).with_partition_data(vec![data]);
        let request = ProduceRequest::default()
            .with_transactional_id(Some(self.transactional_id()))
            .with_acks(-1)
            .with_timeout_ms(30_000)
            .with_topic_data(vec![data]);
        let version = if self.is_newer { 12 } else { 11 };
        let code = |answer: &ProduceResponse| match answer.responses[0].partition_responses[0].error_code {
            // DUPLICATE_SEQUENCE_NUMBER: an earlier attempt was stored.
            DUPLICATE_SEQUENCE_NUMBER => 0,
            code => code,
        };
        self.call(session, &Role::Leader(partition), version, &request, code)?;
        session.sequences[index] += i32::try_from(batch.len()).unwrap_or(0);
        Ok(())
    }

    fn commit_offset(&self, session: &mut Session) -> Result<(), Failure> {
        if !self.is_newer {
            let request = AddOffsetsToTxnRequest::default()
                .with_transactional_id(self.transactional_id())
                .with_producer_id(session.id.into())
                .with_producer_epoch(session.epoch)
                .with_group_id(self.group());
            self.call(session, &self.coordinator(), 3, &request, |answer| answer.error_code)?;
        }
        let partition = TxnOffsetCommitRequestPartition::default()
            .with_partition_index(0)
            .with_committed_offset(self.next);
        let offsets =
            TxnOffsetCommitRequestTopic::default().with_name(topic()).with_partitions(vec![partition]);
        let request = TxnOffsetCommitRequest::default()
            .with_transactional_id(self.transactional_id())
            .with_group_id(self.group())
            .with_producer_id(session.id.into())
            .with_producer_epoch(session.epoch)
            .with_topics(vec![offsets]);
        let version = if self.is_newer { 5 } else { 4 };
        let code = |answer: &TxnOffsetCommitResponse| answer.topics[0].partitions[0].error_code;
        self.call(session, &Role::GroupCoordinator(self.group()), version, &request, code).map(drop)
    }

    fn end(&self, session: &mut Session, is_commit: bool) -> Result<(), Failure> {
        let request = EndTxnRequest::default()
            .with_transactional_id(self.transactional_id())
            .with_producer_id(session.id.into())
            .with_producer_epoch(session.epoch)
            .with_committed(is_commit);
        let version = if self.is_newer { 5 } else { 4 };
        let answer =
            self.call(session, &self.coordinator(), version, &request, |answer| answer.error_code)?;
        if self.is_newer {
            assert!(
                (answer.producer_id.0, answer.producer_epoch) > (session.id, session.epoch),
                "every transaction gives a new epoch"
            );
            (session.id, session.epoch) = (answer.producer_id.0, answer.producer_epoch);
            session.sequences.fill(0);
        }
        Ok(())
    }
}

fn encode(batch: &[Entry], id: i64, epoch: i16, sequence: i32) -> Bytes {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let timestamp = i64::try_from(now.as_millis()).unwrap_or(i64::MAX);
    let records: Vec<_> = (0..)
        .zip(batch)
        .map(|(index, entry)| Record {
            transactional: true,
            control: false,
            delete_horizon: false,
            partition_leader_epoch: -1,
            producer_id: id,
            producer_epoch: epoch,
            timestamp_type: TimestampType::Creation,
            offset: i64::from(index),
            sequence: sequence + index,
            timestamp,
            key: None,
            value: Some(entry.value()),
            headers: Default::default(),
        })
        .collect();
    let mut encoded = BytesMut::new();
    let options = RecordEncodeOptions { version: 2, compression: Compression::None };
    RecordBatchEncoder::encode(&mut encoded, &records, &options).expect("plain records can be encoded");
    encoded.freeze()
}

/// `read_committed` consumer of one partition.
#[derive(Default)]
struct Reader {
    partition: i32,
    position: i64,
    seen: Vec<(i64, Entry)>,
}

impl Reader {
    /// Fetches once. Returns the last stable offset and the high watermark. `is_exact`: every record must lie below the
    /// last stable offset of the same response, and every error must be retriable.
    fn read(&mut self, links: &mut Connections, is_exact: bool) -> io::Result<(i64, i64)> {
        let leader = Role::Leader(self.partition);
        let request = committed::request(TOPIC, self.partition, self.position, FETCH_BYTES);
        let response = links.call(&leader, committed::FETCH_VERSION, &request)?;
        let answer = match committed::visible(response, self.position)? {
            Ok(answer) => answer,
            Err(code) => {
                assert_ne!(code, 1, "what was read of partition {} is lost", self.partition);
                if is_exact {
                    assert_retriable("Fetch", code);
                }
                links.forget(&leader);
                return Err(io::Error::other(format!("error {code}")));
            }
        };
        assert!(
            !is_exact || answer.next <= answer.last_stable_offset.max(self.position),
            "a record behind the last stable offset was read"
        );
        for record in &answer.records {
            let value = record.value.as_deref().expect("a value");
            self.seen.push((record.offset, Entry::parse(value)));
        }
        self.position = answer.next;
        Ok((answer.last_stable_offset, answer.high_watermark))
    }

    /// Reads everything from the beginning, after all transactions have ended.
    fn read_all(links: &mut Connections, partition: i32, is_exact: bool) -> Vec<(i64, Entry)> {
        let mut reader = Self { partition, ..Self::default() };
        let since = Instant::now();
        loop {
            let read = reader.read(links, is_exact);
            if matches!(read, Ok((stable, high)) if stable == high && reader.position == high) {
                return reader.seen;
            }
            let position = reader.position;
            assert!(
                since.elapsed() < PATIENCE,
                "a transaction of partition {partition} does not end: at {position}, last stable offset and high \
                 watermark {read:?}"
            );
        }
    }
}

fn readers(world: &World) -> Vec<Reader> {
    let mut readers: Vec<_> =
        (0..PARTITIONS).map(|partition| Reader { partition, ..Reader::default() }).collect();
    let mut links = Connections::new(&world.routes);
    while !world.finished.load(Ordering::SeqCst) {
        for reader in &mut readers {
            if reader.read(&mut links, !world.has_kafka).is_err() {
                thread::sleep(BACKOFF);
            }
        }
        thread::sleep(world.pace);
    }
    readers
}

fn committed_offset(links: &mut Connections, writer: u16) -> i64 {
    let id = GroupId(text(&format!("group-{writer}")));
    let asked = OffsetFetchRequestTopics::default().with_name(topic()).with_partition_indexes(vec![0]);
    let group = OffsetFetchRequestGroup::default().with_group_id(id.clone()).with_topics(Some(vec![asked]));
    let request = OffsetFetchRequest::default().with_groups(vec![group]).with_require_stable(true);
    let coordinator = Role::GroupCoordinator(id);
    until("a stable offset", PATIENCE, || {
        let answer = links.call(&coordinator, 8, &request).ok()?;
        let group = &answer.groups[0];
        let partition = group.topics.first().map(|topic| &topic.partitions[0]);
        let partition = partition.filter(|partition| group.error_code == 0 && partition.error_code == 0);
        if partition.is_none() {
            links.forget(&coordinator);
        }
        partition.map(|partition| partition.committed_offset)
    })
}

/// Totals of a run.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counts {
    pub committed: usize,
    pub aborted: usize,
    /// Transactions whose producer does not know how they ended.
    pub decided_later: usize,
    /// Fenced producers that tried to go on and were refused.
    pub zombies: u64,
    /// Transactions that a broker with an excuse has refused.
    pub excused: u64,
    /// Records in committed transactions.
    pub records: usize,
}

/// Compares the stored records with what the producers were told.
fn check(world: &World, readers: &[Reader]) -> Counts {
    let mut links = Connections::new(&world.routes);
    let mut seen = BTreeMap::<(u16, i64), BTreeSet<(i32, Entry)>>::new();
    let mut counts = Counts {
        zombies: world.zombies.load(Ordering::SeqCst),
        excused: world.excused.load(Ordering::SeqCst),
        ..Counts::default()
    };
    for reader in readers {
        let all = Reader::read_all(&mut links, reader.partition, !world.has_kafka);
        let before = &all[..reader.seen.len().min(all.len())];
        assert_eq!(reader.seen, before, "what was read as committed of {} changed", reader.partition);
        let mut last = BTreeMap::new();
        for (_, entry) in all {
            counts.records += 1;
            let before = last.insert(entry.writer, entry);
            assert!(before.is_none_or(|before| before < entry), "{entry:?} comes after {before:?}");
            let entries = seen.entry((entry.writer, entry.transaction)).or_default();
            assert!(entries.insert((reader.partition, entry)), "{entry:?} is duplicated");
        }
    }
    let history = world.history.lock().unwrap_or_else(PoisonError::into_inner);
    let mut offsets = BTreeMap::<u16, i64>::new();
    for ((writer, number), transaction) in history.iter() {
        let entries = seen.remove(&(*writer, *number)).unwrap_or_default();
        let what = format!("transaction {number} of writer {writer}, {:?}", transaction.end);
        let is_whole = entries == transaction.entries;
        match transaction.end {
            End::Committed => assert!(is_whole, "{what} is incomplete: {entries:?}"),
            End::Aborted => assert!(entries.is_empty(), "{what} is visible: {entries:?}"),
            End::Unknown => assert!(is_whole || entries.is_empty(), "{what} is incomplete: {entries:?}"),
        }
        if is_whole && transaction.end != End::Aborted {
            offsets.insert(*writer, *number);
        }
        match transaction.end {
            End::Committed => counts.committed += 1,
            End::Aborted => counts.aborted += 1,
            End::Unknown => counts.decided_later += 1,
        }
    }
    assert!(seen.is_empty(), "records of unknown transactions: {seen:?}");
    for writer in 0..world.writers.load(Ordering::SeqCst) {
        let want = offsets.get(&writer).copied().unwrap_or(-1);
        assert_eq!(committed_offset(&mut links, writer), want, "the offset of writer {writer}");
    }
    counts
}

/// Stops the other threads when dropped; an `alarm` does so only if its thread panics.
struct Finish<'a> {
    finished: &'a AtomicBool,
    alarm: bool,
}

impl Drop for Finish<'_> {
    fn drop(&mut self) {
        if !self.alarm || thread::panicking() {
            self.finished.store(true, Ordering::SeqCst);
        }
    }
}

/// Progress of the running producers.
pub struct Progress<'a>(&'a World);

impl Progress<'_> {
    /// Number of transactions that have ended so far, committed or not.
    ///
    /// # Panics
    /// If a producer or a consumer has failed.
    #[must_use]
    pub fn ended(&self) -> u64 {
        assert!(!self.0.finished.load(Ordering::SeqCst), "a writer or reader failed; see above");
        self.0.ended.load(Ordering::SeqCst)
    }

    /// Runs `harm` beside this many more producers, which do not pause between transactions.
    pub fn with_more_producers(&self, count: u16, harm: impl FnOnce()) {
        let finished = &AtomicBool::new(false);
        thread::scope(|scope| {
            let _finish = Finish { finished, alarm: false };
            for _ in 0..count {
                let mut writer = Writer::new(self.0);
                scope.spawn(move || writer.run(Duration::ZERO, finished));
            }
            harm();
        });
    }
}

/// Runs producers and consumers while `harm` injects faults, then checks every transaction.
///
/// # Panics
/// If a transaction differs from what its producer was told.
pub fn under_transactions(work: Work, harm: impl FnOnce(&Progress<'_>, &mut Random)) -> Counts {
    let Work { routes, resends, excuses, timeout, has_kafka, pace, seed } = work;
    let world = &World {
        routes,
        resends,
        excuses,
        timeout,
        has_kafka,
        pace,
        seed,
        writers: AtomicU16::new(0),
        finished: AtomicBool::new(false),
        ended: AtomicU64::new(0),
        zombies: AtomicU64::new(0),
        excused: AtomicU64::new(0),
        history: Mutex::default(),
    };
    let readers = thread::scope(|scope| {
        let finish = Finish { finished: &world.finished, alarm: false };
        let writers: Vec<_> = (0..WRITERS)
            .map(|_| {
                let mut writer = Writer::new(world);
                scope.spawn(move || writer.run(pace, &world.finished))
            })
            .collect();
        let readers = scope.spawn(|| {
            let _alarm = Finish { finished: &world.finished, alarm: true };
            readers(world)
        });
        harm(&Progress(world), &mut Random::new(!seed));
        drop(finish);
        for writer in writers {
            assert!(writer.join().is_ok(), "a writer failed; see above");
        }
        readers.join().expect("the reader failed; see above")
    });
    check(world, &readers)
}

/// Environment variable with the duration of transaction tests.
const LENGTH: &str = "KLAMM_TRANSACTION_SECONDS";

/// Seed of a transaction test, see [`chance::seed`].
#[must_use]
pub fn seed() -> u64 {
    chance::seed(LENGTH)
}

/// Duration of a transaction test: `KLAMM_TRANSACTION_SECONDS`, or the default.
#[must_use]
pub fn seconds(usual: u64) -> Duration {
    Duration::from_secs(chance::variable(LENGTH).unwrap_or(usual))
}
