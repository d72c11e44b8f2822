//! Producers that keep their connection and ask for metadata on it, as real clients do. The other clients of a life connect
//! anew after every error, so they would never notice a broker that serves outdated metadata.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Instant;

use integration::cluster::Cluster;
use integration::cluster::client::{Routes, name};
use integration::wire::{Connection, assert_retriable};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{MetadataRequest, ProduceRequest};

use super::life::{BOUND, PACE};
use super::model::{batch, produce, request, try_produce};

/// Topic of the residents, each of which writes to one partition.
pub const VISITS: &str = "visits";
const PARTITIONS: i32 = 3;
/// Failures in a row after which a new client tries the same write.
const FAILURES_BEFORE_COMPARISON: u32 = 4;

fn visit(partition: i32) -> ProduceRequest {
    // As with real clients, the connection times out before the request does.
    request(VISITS, partition, batch(&[(0, Some(1))], 0, None)).with_timeout_ms(30_000)
}

/// Open connection to a broker.
struct Link {
    address: String,
    connection: Connection,
}

struct Resident {
    routes: Routes,
    partition: i32,
    link: Option<Link>,
    /// Bootstrap addresses. The first is tried next.
    bootstrap: Vec<String>,
}

impl Resident {
    fn run(&mut self, writes: &AtomicU64, is_stopped: &AtomicBool) {
        let mut failures = 0;
        let mut possible_since = None;
        while !is_stopped.load(Ordering::SeqCst) {
            thread::sleep(2 * PACE);
            if self.write().is_ok_and(|is_acknowledged| is_acknowledged) {
                writes.fetch_add(1, Ordering::SeqCst);
                failures = 0;
                possible_since = None;
                continue;
            }

            // A stall alone proves nothing, as faults may leave no quorum or too few replicas.
            failures += 1;
            if failures < FAILURES_BEFORE_COMPARISON || !self.can_new_client_write() {
                possible_since = None;
                continue;
            }
            let since = *possible_since.get_or_insert_with(Instant::now);
            assert!(
                since.elapsed() < BOUND,
                "for {BOUND:?}, new clients could write to {VISITS}-{}, but not the one that is connected to {}",
                self.partition,
                self.link.as_ref().map_or("no broker", |link| &link.address)
            );
        }
    }

    /// Returns whether the record was acknowledged. Only a failed connection, or another leader, ends the link.
    fn write(&mut self) -> io::Result<bool> {
        let mut link = match self.link.take() {
            Some(link) => link,
            None => self.connect()?,
        };

        let result = try_produce(&mut link.connection, &visit(self.partition))?;
        if let Err(code) = result {
            assert_retriable("Produce", code);
            if let Some(address) = self.ask_for_leader(&mut link.connection)?
                && address != link.address
                && let Ok(connection) = self.routes.open(&address)
            {
                link = Link { address, connection };
            }
        }

        self.link = Some(link);
        Ok(result.is_ok())
    }

    /// Connects to the next bootstrap address that accepts it.
    fn connect(&mut self) -> io::Result<Link> {
        for _ in 0..self.bootstrap.len() {
            let address = self.bootstrap[0].clone();
            self.bootstrap.rotate_left(1);
            if let Ok(connection) = self.routes.open(&address) {
                return Ok(Link { address, connection });
            }
        }
        Err(io::Error::other("no broker accepts a connection"))
    }

    fn ask_for_leader(&self, connection: &mut Connection) -> io::Result<Option<String>> {
        let topic = MetadataRequestTopic::default().with_name(Some(name(VISITS)));
        let metadata = connection.call(12, &MetadataRequest::default().with_topics(Some(vec![topic])))?;

        let mut partitions = metadata.topics.iter().flat_map(|topic| &topic.partitions);
        let leader_id = partitions.find(|one| one.partition_index == self.partition).map(|one| one.leader_id);
        let leader = metadata.brokers.iter().find(|broker| Some(broker.node_id) == leader_id);
        Ok(leader.map(|broker| format!("{}:{}", broker.host.as_str(), broker.port)))
    }

    /// True if a client succeeds that starts at any one of the brokers.
    fn can_new_client_write(&self) -> bool {
        self.routes.each_broker().into_iter().any(|mut routes| {
            let leader = routes.leader(VISITS, self.partition);
            leader.and_then(|mut leader| produce(&mut leader, &visit(self.partition))).is_ok()
        })
    }
}

/// The running residents. One that stalls for [`BOUND`] while new clients succeed ends the life.
#[derive(Default)]
pub struct Residents {
    threads: Vec<JoinHandle<()>>,
    /// Acknowledged writes of each resident.
    writes: Vec<Arc<AtomicU64>>,
    is_stopped: Arc<AtomicBool>,
}

impl Residents {
    pub fn start(cluster: &Cluster) -> Self {
        cluster.routes().create_topic(VISITS, PARTITIONS, -1, &[]);

        let mut residents = Self::default();
        for partition in 0..PARTITIONS {
            let bootstrap = cluster.bootstrap().split(',').map(str::to_owned).collect();
            let mut resident = Resident { routes: cluster.routes(), partition, link: None, bootstrap };
            let writes = Arc::new(AtomicU64::new(0));
            let is_stopped = Arc::clone(&residents.is_stopped);
            residents.writes.push(Arc::clone(&writes));
            residents.threads.push(thread::spawn(move || resident.run(&writes, &is_stopped)));
        }
        residents
    }

    /// Waits until each resident has written a record that it sent after this call.
    pub fn await_writes(&self, cluster: &mut Cluster) {
        let before = Vec::from_iter(self.writes.iter().map(|writes| writes.load(Ordering::SeqCst)));
        for (writes, before) in self.writes.iter().zip(before) {
            cluster.until("a write of every client that keeps its connection", |_| {
                (writes.load(Ordering::SeqCst) > before + 1).then_some(())
            });
        }
    }

    pub fn stop(&mut self) {
        self.is_stopped.store(true, Ordering::SeqCst);
        for thread in self.threads.drain(..) {
            thread.join().expect("a resident failed; see above");
        }
    }
}
