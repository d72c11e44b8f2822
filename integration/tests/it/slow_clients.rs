//! Clients that stall in large requests and responses neither exhaust the memory nor keep others from being served.

use std::fs;
use std::io::{self, BufRead as _, BufReader, ErrorKind, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use integration::load::{self, Identity, Shape};
use integration::wire::Connection;
use integration::{binary, http, report, until};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::{BrokerId, FetchRequest, TopicName};
use kafka_protocol::protocol::StrBytes;
use serde_json::json;
use tempfile::TempDir;

const TOPIC: &str = "large";
const TOPIC_OPTION: &str = "large:32:max.message.bytes=64000000";
const LIMIT_BYTES: usize = 256 << 20;
const UPLOAD_BYTES: usize = 900_000;
const PATIENCE: Duration = Duration::from_secs(300);

/// Broker with default settings that sees [`LIMIT_BYTES`] as the machine's memory. Nothing enforces that limit, so the
/// test needs no cgroup.
struct LimitedBroker {
    child: Child,
    bootstrap: String,
    admin_url: String,
    /// Highest anonymous resident memory that was seen.
    peak_bytes: usize,
    _directory: TempDir,
}

impl LimitedBroker {
    fn start(arguments: &[&str]) -> Self {
        let directory = TempDir::new().expect("a temporary directory");
        let meminfo = directory.path().join("meminfo");
        fs::write(&meminfo, format!("MemTotal: {} kB\n", LIMIT_BYTES >> 10)).expect("the disk works");

        for flags in [&["-m"][..], &["-U", "-r", "-m"]] {
            let mut child = Command::new("unshare")
                .args(flags)
                .args(["sh", "-c", r#"mount --bind "$0" /proc/meminfo && exec "$@""#])
                .arg(&meminfo)
                .arg(binary())
                .args(["--listen", "127.0.0.1:0", "--admin-listen", "127.0.0.1:0"])
                .args(arguments)
                .arg("--data-dir")
                .arg(directory.path().join("data"))
                .stdout(Stdio::piped())
                .spawn()
                .expect("unshare is installed");
            let mut line = String::new();
            let output = child.stdout.as_mut().expect("the output is a pipe");
            BufReader::new(output).read_line(&mut line).expect("the output is text");
            let value = |name| line.split(' ').find_map(|word| word.strip_prefix(name)).map(str::to_owned);
            if let (Some(bootstrap), Some(admin_url)) = (value("kafka="), value("admin=")) {
                return Self { child, bootstrap, admin_url, peak_bytes: 0, _directory: directory };
            }
            child.wait().expect("it has ended");
        }
        panic!("klamm does not start in a mount namespace, which needs root or user namespaces");
    }

    fn connect(&self) -> Connection {
        Connection::open(&self.bootstrap).expect("the broker serves")
    }

    /// Anonymous resident memory.
    fn resident_bytes(&self) -> usize {
        let status =
            fs::read_to_string(format!("/proc/{}/status", self.child.id())).expect("the broker runs");
        let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).expect("the broker runs");
        let kilobytes: usize = line.trim_end_matches("kB").trim().parse().expect("a number");
        kilobytes << 10
    }

    fn check_memory(&mut self) {
        self.peak_bytes = self.peak_bytes.max(self.resident_bytes());
        assert!(self.peak_bytes < LIMIT_BYTES, "the broker uses {} MB", self.peak_bytes >> 20);
    }

    /// Bytes in the send buffers of the broker's connections, which count towards the limit of a container too.
    fn unsent_bytes(&self) -> usize {
        let address: SocketAddr = self.bootstrap.parse().expect("an IP address");
        let port = format!(":{:04X}", address.port());
        let mut bytes = 0;
        for line in fs::read_to_string("/proc/net/tcp").expect("Linux lists its sockets").lines() {
            let fields: Vec<&str> = line.split_whitespace().collect();
            if fields[1].ends_with(&port) {
                bytes += usize::from_str_radix(&fields[4][..8], 16).expect("the size of a queue");
            }
        }
        bytes
    }

    fn produce(&self, partition: i32, value_bytes: usize) {
        let shape = Shape { topic: TOPIC.into(), partitions: 1, batch_records: 1, value_bytes };
        let produced =
            load::produce(&mut self.connect(), &shape, partition, Identity { producer: 0, count: 0 });
        assert_eq!(produced.expect("the broker responds").0, 0);
    }

    /// Fetches until the first record of a partition arrives.
    fn consume(&self, partition: i32) {
        let mut connection = self.connect();
        until("a record", PATIENCE, || {
            load::fetch(&mut connection, TOPIC, partition, 0).expect("the broker responds").records.pop()
        });
    }

    /// Fetches the first record of a partition, and does not read the response.
    fn stalled_reader(&self, partition: i32) -> TcpStream {
        let wanted = FetchPartition::default().with_partition(partition).with_partition_max_bytes(1 << 20);
        let name = TopicName(StrBytes::from_static_str(TOPIC));
        let request = FetchRequest::default()
            .with_replica_id(BrokerId(-1))
            .with_topics(vec![FetchTopic::default().with_topic(name).with_partitions(vec![wanted])]);
        let socket = TcpStream::connect(&self.bootstrap).expect("the broker serves");
        let mut connection = Connection::over(socket.try_clone().expect("a descriptor"));
        connection.send(4, &request).expect("the broker serves");
        socket
    }
}

impl Drop for LimitedBroker {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Produce request that lacks its last byte.
struct StalledUpload {
    socket: TcpStream,
    unsent: usize,
}

impl StalledUpload {
    fn begin(bootstrap: &str) -> Self {
        let mut socket = TcpStream::connect(bootstrap).expect("the broker serves");
        let length = u32::try_from(UPLOAD_BYTES).expect("it is small");
        socket.write_all(&length.to_be_bytes()).expect("the broker serves");
        socket.set_nonblocking(true).expect("the socket is open");
        Self { socket, unsent: UPLOAD_BYTES - 1 }
    }

    /// Sends what the socket accepts. Returns false once the broker has closed the connection.
    fn advance(&mut self) -> bool {
        // The API key of Produce is 0.
        static ZEROS: [u8; UPLOAD_BYTES] = [0; UPLOAD_BYTES];
        if self.unsent > 0 {
            self.unsent -= self.socket.write(&ZEROS[..self.unsent]).unwrap_or(0);
        }
        self.socket.read(&mut [0]).is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
    }
}

#[test]
fn stalled_uploads_and_readers_of_one_record_fit_into_256_mb() {
    let mut broker = LimitedBroker::start(&["--topic", TOPIC_OPTION]);
    broker.produce(0, 20 << 20);
    let _readers: Vec<_> = (0..30).map(|_| broker.stalled_reader(0)).collect();
    let mut uploads: Vec<_> = (0..400).map(|_| StalledUpload::begin(&broker.bootstrap)).collect();
    uploads.retain_mut(StalledUpload::advance);

    broker.produce(1, 1_000);
    broker.consume(1);
    broker.consume(0);

    // Those that fit into the share of slow clients may stay.
    until("the end of most uploads", PATIENCE, || {
        broker.check_memory();
        uploads.retain_mut(StalledUpload::advance);
        (uploads.len() * UPLOAD_BYTES < LIMIT_BYTES / 4).then_some(())
    });
    assert!(broker.unsent_bytes() < LIMIT_BYTES / 8, "{} bytes in sockets", broker.unsent_bytes());

    broker.produce(2, UPLOAD_BYTES);
    broker.consume(2);
    report(&format!("the broker used up to {} MB", broker.peak_bytes >> 20));
}

#[test]
fn an_idle_broker_returns_the_memory_of_uploads_that_have_ended() {
    const UPLOADS: usize = 30;

    let broker = LimitedBroker::start(&[]);
    let idle_bytes = broker.resident_bytes();
    let added_uploads = || broker.resident_bytes().saturating_sub(idle_bytes) / UPLOAD_BYTES;

    let mut uploads: Vec<_> = (0..UPLOADS).map(|_| StalledUpload::begin(&broker.bootstrap)).collect();
    until("the uploads", PATIENCE, || {
        uploads.retain_mut(StalledUpload::advance);
        (added_uploads() > UPLOADS * 3 / 4).then_some(())
    });

    drop(uploads);
    until("the return of the memory", Duration::from_secs(60), || {
        (added_uploads() < UPLOADS / 4).then_some(())
    });
}

#[test]
fn stalled_readers_of_different_records_fit_into_256_mb() {
    let mut broker = LimitedBroker::start(&["--topic", TOPIC_OPTION]);
    let mut readers = Vec::new();
    for partition in 0..32 {
        broker.produce(partition, 10 << 20);
        readers.push(broker.stalled_reader(partition));
        broker.check_memory();
    }

    broker.consume(31);
    broker.check_memory();
    report(&format!("the broker used up to {} MB", broker.peak_bytes >> 20));
}

#[test]
fn a_stalled_reader_gives_way_to_the_reader_of_another_record() {
    // A lab cluster has no files, from which records could be sent without memory.
    let mut broker = LimitedBroker::start(&["--lab"]);
    let cluster = json!({ "topics": [TOPIC_OPTION], "keep": true });
    let created = http::call("POST", &format!("{}/lab/clusters", broker.admin_url), Some(&cluster));
    let cluster = created.expect("the lab responds").success().json();
    broker.bootstrap = cluster["bootstrap_servers"].as_str().expect("an address").to_owned();

    // This record takes all memory for large batches, including the share of slow clients.
    let record_bytes = LIMIT_BYTES / 16 * 3;
    broker.produce(0, record_bytes);
    let mut stalled = broker.stalled_reader(0);
    stalled.set_read_timeout(Some(PATIENCE)).expect("the socket is open");
    stalled.peek(&mut [0]).expect("the response begins");

    broker.produce(1, 7 << 20);
    broker.consume(1);
    let received = io::copy(&mut (&mut stalled).take(record_bytes as u64), &mut io::sink());
    assert!(received.expect("the connection ends") < record_bytes as u64);
}
