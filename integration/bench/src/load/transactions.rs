//! Transactional producers that commit one small transaction after the other, with transactions V2 (KIP-890).

use std::io;
use std::thread;
use std::time::{Duration, Instant};

use integration::cluster::client::Routes;
use integration::wire::Connection;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{EndTxnRequest, InitProducerIdRequest, ProduceRequest, TransactionalId};

use super::produce::Tally;
use super::{Broker, Limit, Shown, join, measure};
use crate::batch::{Compression, Stamp, Stamper, Values, set_transactional};
use crate::topic::{Leader, Topic, name, until};
use crate::wire::{PATIENCE, accepted, now_ms};

/// Partitions that a transaction writes a batch to.
const PARTITIONS: usize = 2;
const BATCH_RECORDS: usize = 10;
const VALUE_BYTES: usize = 100;
/// First versions with transactions V2.
const PRODUCE_VERSION: i16 = 12;
const END_TXN_VERSION: i16 = 5;
const INIT_PRODUCER_ID_VERSION: i16 = 5;
/// Key type of a transactional id in FindCoordinator.
const TRANSACTION_KEY: i8 = 1;
/// Pause before a request is repeated because the markers of the previous transaction are not written yet.
const BACKOFF: Duration = Duration::from_millis(1);

struct Producer {
    id: TransactionalId,
    stamp: Stamp,
    coordinator: Connection,
    /// Connections to leaders, each with a partition.
    partitions: Vec<(Connection, i32)>,
    batch: Vec<u8>,
    stamper: Stamper,
}

/// Runs producers on a new topic until the limit. A request of the result is a transaction.
///
/// # Errors
/// If the broker refuses a request, does not respond, or exits, or if the topic lacks a record or a commit marker.
pub fn commit(
    broker: &Broker,
    topic: &Topic,
    producers: usize,
    limit: impl FnOnce() -> Limit,
) -> io::Result<Shown> {
    let leaders = topic.leaders(&broker.bootstrap)?;
    let producers = (0..producers).map(|number| Producer::new(&broker.bootstrap, topic, &leaders, number));
    let producers = producers.collect::<io::Result<Vec<_>>>()?;
    let shown = measure(broker, || {
        let (limit, start) = (&limit(), Instant::now());
        let tallies = thread::scope(|scope| {
            join(producers.into_iter().map(|mut one| scope.spawn(move || one.run(topic, limit))).collect())
        })?;
        let mut sum = Tally::default();
        tallies.into_iter().for_each(|tally| sum.add(tally));
        Ok(sum.shown(start.elapsed()))
    })?;
    topic.verify(&broker.bootstrap, shown.records + shown.requests * PARTITIONS as u64)?;
    Ok(shown)
}

impl Producer {
    fn new(bootstrap: &str, topic: &Topic, leaders: &[Leader], number: usize) -> io::Result<Self> {
        let id = TransactionalId(format!("{}-{number}", topic.name).into());
        let request = InitProducerIdRequest::default()
            .with_transactional_id(Some(id.clone()))
            .with_transaction_timeout_ms(60_000);
        let routes = Routes::new(vec![bootstrap.to_owned()]);
        let (coordinator, stamp) = until(|| {
            let mut coordinator = Connection::open(&routes.coordinator_address(&id, TRANSACTION_KEY)?)?;
            let response = coordinator.call(INIT_PRODUCER_ID_VERSION, &request)?;
            accepted("a producer id", response.error_code)?;
            let stamp =
                Stamp { producer_id: response.producer_id.0, epoch: response.producer_epoch, sequence: 0 };
            Ok((coordinator, stamp))
        })?;
        let mut all: Vec<_> = leaders
            .iter()
            .flat_map(|leader| leader.partitions.iter().map(|partition| (*partition, &leader.address)))
            .collect();
        all.sort_unstable();
        let own = all.iter().cycle().skip(number * PARTITIONS).take(PARTITIONS);
        let partitions = own.map(|(partition, address)| Ok((Connection::open(address)?, *partition)));
        let partitions = partitions.collect::<io::Result<_>>()?;
        let mut batch =
            Values::new(number as u64, VALUE_BYTES).batch(BATCH_RECORDS, Compression::None, now_ms())?;
        set_transactional(&mut batch);
        Ok(Self { id, stamp, coordinator, partitions, stamper: Stamper::new(&batch), batch })
    }

    fn run(&mut self, topic: &Topic, limit: &Limit) -> io::Result<Tally> {
        let mut tally = Tally::default();
        let records = (PARTITIONS * BATCH_RECORDS) as u64;
        while limit.take(records * VALUE_BYTES as u64) {
            let start = Instant::now();
            self.produce(topic)?;
            self.end()?;
            tally.ack.push(start.elapsed());
            tally.requests += 1;
            tally.records += records;
            tally.value_bytes += records * VALUE_BYTES as u64;
            tally.batch_bytes += (PARTITIONS * self.batch.len()) as u64;
        }
        Ok(tally)
    }

    /// Writes to the partitions in turn: a coordinator adds only one of them to a transaction at a time.
    fn produce(&mut self, topic: &Topic) -> io::Result<()> {
        // Every transaction has a new epoch, so its sequence numbers start at 0.
        self.stamper.stamp(&mut self.batch, self.stamp);
        for (connection, partition) in &mut self.partitions {
            let records = Some(self.batch.clone().into());
            let data = PartitionProduceData::default().with_index(*partition).with_records(records);
            let data =
                TopicProduceData::default().with_name(name(&topic.name)).with_partition_data(vec![data]);
            let request = ProduceRequest::default()
                .with_transactional_id(Some(self.id.clone()))
                .with_acks(-1)
                .with_timeout_ms(30_000)
                .with_topic_data(vec![data]);
            repeated("a transactional batch", || {
                let response = connection.call(PRODUCE_VERSION, &request)?;
                let answer = response.responses.first().and_then(|topic| topic.partition_responses.first());
                Ok(answer.ok_or_else(|| io::Error::other("no answer for the partition"))?.error_code)
            })?;
        }
        Ok(())
    }

    fn end(&mut self) -> io::Result<()> {
        let request = EndTxnRequest::default()
            .with_transactional_id(self.id.clone())
            .with_producer_id(self.stamp.producer_id.into())
            .with_producer_epoch(self.stamp.epoch)
            .with_committed(true);
        repeated("a commit", || {
            let response = self.coordinator.call(END_TXN_VERSION, &request)?;
            (self.stamp.producer_id, self.stamp.epoch) = (response.producer_id.0, response.producer_epoch);
            Ok(response.error_code)
        })
    }
}

/// Repeats a request while its error code is CONCURRENT_TRANSACTIONS.
fn repeated(what: &str, mut request: impl FnMut() -> io::Result<i16>) -> io::Result<()> {
    let start = Instant::now();
    loop {
        let code = request()?;
        if code != ResponseError::ConcurrentTransactions.code() || start.elapsed() > PATIENCE {
            return accepted(what, code);
        }
        thread::sleep(BACKOFF);
    }
}
