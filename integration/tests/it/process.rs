//! klamm as a process: signals, log output that cannot be written, limits on open files, and leftover files.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{Ipv6Addr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::thread;
use std::time::Duration;

use integration::chance::{Random, seed};
use integration::cluster::client::Routes;
use integration::load::{Identity, Shape, produce};
use integration::ports::free_port;
use integration::wire::Connection;
use integration::{binary, http, signal, until};
use tempfile::TempDir;

const PATIENCE: Duration = Duration::from_secs(120);

/// Running klamm, started from a shell. Dropping it kills the process.
struct Process {
    child: Child,
    lines: Receiver<String>,
}

/// Addresses in klamm's ready line.
struct Ready {
    kafka: String,
    admin: String,
    data: PathBuf,
}

impl Process {
    /// Starts klamm from a shell after the shell command `setup`. It listens on free ports of both loopback addresses.
    fn start(setup: &str, arguments: &[&str], stderr: Stdio) -> Self {
        let mut child = Command::new("sh")
            .arg("-c")
            .arg(format!("{setup} exec \"$0\" \"$@\""))
            .arg(binary())
            .args(["--listen", "localhost:0", "--admin-listen", "localhost:0"])
            .args(arguments)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(stderr)
            .spawn()
            .expect("the klamm binary can be started");
        let output = BufReader::new(child.stdout.take().expect("standard output is a pipe"));
        let (send, lines) = mpsc::channel();
        thread::spawn(move || output.lines().map_while(Result::ok).for_each(|line| drop(send.send(line))));
        Self { child, lines }
    }

    fn ready(&self) -> Ready {
        let line = self.lines.recv_timeout(PATIENCE).expect("klamm says that it is ready");
        let word = |name: &str| {
            let word = line.split(' ').find_map(|word| word.strip_prefix(name));
            word.unwrap_or_else(|| panic!("no {name} in: {line}")).to_owned()
        };
        Ready { kafka: word("kafka="), admin: word("admin="), data: word("data=").into() }
    }

    fn signal(&self, name: &str) {
        signal(name, self.child.id());
    }

    fn ended(&mut self) -> ExitStatus {
        until("klamm to end", PATIENCE, || self.child.try_wait().ok().flatten())
    }

    fn stop(&mut self, name: &str) -> ExitStatus {
        self.signal(name);
        self.ended()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Fails if the process has already exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Creates a topic and produces to it.
fn use_topic(kafka: &str, name: &str) {
    Routes::new(vec![kafka.to_owned()]).create_topic(name, 1, 1, &[]);
    let mut connection = Connection::open(kafka).expect("the broker listens");
    write_to(&mut connection, name);
}

fn write_to(connection: &mut Connection, topic: &str) {
    let shape = Shape { topic: topic.into(), partitions: 1, batch_records: 1, value_bytes: 100 };
    let first = Identity { producer: 0, count: 0 };
    let (code, _) = produce(connection, &shape, 0, first).expect("the broker serves");
    assert_eq!(code, 0);
}

#[test]
fn klamm_serves_while_its_log_cannot_be_written() {
    let scratch = TempDir::new().expect("a temporary directory");
    let full = || File::options().write(true).open("/dev/full").ok().map(Stdio::from);
    // A closed pipe, a pipe that nobody reads, and a full disk.
    for name in ["closed", "asleep", "full"] {
        let stderr = if name == "full" { full().unwrap_or_else(Stdio::null) } else { Stdio::piped() };
        let data = scratch.path().join(name).display().to_string();
        // Much output, so that a pipe is soon full.
        let mut klamm = Process::start("RUST_LOG=trace", &["--data-dir", &data], stderr);
        let mut reader = klamm.child.stderr.take();
        if name == "closed" {
            reader = None;
        }
        let ready = klamm.ready();
        for topic in ["one", "two"] {
            use_topic(&ready.kafka, topic);
        }
        assert_eq!(
            http::get(&format!("{}/readyz", ready.admin)).map(|answer| answer.body),
            Some("ready\n".into())
        );
        if let Some(reader) = reader {
            // Once the reader continues, it is told how many lines were dropped.
            let lines = BufReader::new(reader).lines().map_while(Result::ok);
            let (send, found) = mpsc::channel();
            thread::spawn(move || lines.for_each(|line| drop(send.send(line))));
            klamm.signal("TERM");
            until("the last line", PATIENCE, || found.recv().ok().filter(|line| line.contains("stopped")));
        }
        assert_eq!(klamm.stop("TERM").code(), Some(0), "{name}");
    }
}

#[test]
fn klamm_shuts_down_cleanly_on_each_signal() {
    let scratch = TempDir::new().expect("a temporary directory");
    let kept = scratch.path().join("data").display().to_string();
    let temporary = format!("TMPDIR={}", scratch.path().display());
    // If the tests run under `nohup`, klamm ignores SIGHUP too.
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:")).unwrap_or("1").trim();
    let hears_hangup = u64::from_str_radix(ignored, 16).is_ok_and(|mask| mask & 1 == 0);
    let names = ["TERM", "INT", "QUIT", "HUP"];
    for name in &names[..if hears_hangup { 4 } else { 3 }] {
        for data in [&["--ephemeral"][..], &["--data-dir", &kept]] {
            let mut klamm = Process::start(&temporary, data, Stdio::null());
            let ready = klamm.ready();
            let _idle =
                (TcpStream::connect(&ready.kafka), TcpStream::connect(ready.admin.replace("http://", "")));
            assert!(ready.data.exists());
            assert_eq!(klamm.stop(name).code(), Some(0), "{name} {data:?}");
            assert_eq!(ready.data.exists(), ready.data == Path::new(&kept), "{name}");
        }
    }
    // As under `nohup`.
    let mut klamm = Process::start("trap '' HUP;", &["--data-dir", &kept], Stdio::null());
    let ready = klamm.ready();
    klamm.signal("HUP");
    use_topic(&ready.kafka, "after");
    assert_eq!(klamm.stop("TERM").code(), Some(0));
}

/// Other systems have no /proc, so klamm knows no boot id and cannot read which signals it ignores.
#[test]
fn without_proc_only_a_graceful_shutdown_is_clean() {
    let hide = r#"unshare -r -m sh -c 'mount -t tmpfs none /proc && exec "$0" "$@"' "$0" "$@";"#;
    let scratch = TempDir::new().expect("a temporary directory");
    let (data, log) = (scratch.path().join("data").display().to_string(), scratch.path().join("log"));
    // Each run: the handling of SIGHUP, the signals that it gets, its exit code, and whether it starts as unclean.
    for (run, (hangup, signals, code, is_unclean)) in [
        ("default", &["HUP"][..], Some(0), false),
        ("ignore", &["HUP", "KILL"], None, false),
        ("default", &["TERM"], Some(0), true),
        ("default", &["TERM"], Some(0), false),
    ]
    .into_iter()
    .enumerate()
    {
        let stderr = File::create(&log).expect("a file for the log");
        let setup = format!("exec env --{hangup}-signal=HUP {hide}");
        let mut klamm = Process::start(&setup, &["--data-dir", &data], stderr.into());
        let ready = klamm.ready();
        for name in signals {
            use_topic(&ready.kafka, &format!("before-{name}-{run}"));
            klamm.signal(name);
        }
        assert_eq!(klamm.ended().code(), code, "run {run}");
        let logged = fs::read_to_string(&log).expect("the log");
        assert_eq!(logged.contains("unclean shutdown"), is_unclean, "run {run}: {logged}");
    }
}

#[test]
fn a_start_can_be_stopped_at_any_time() {
    let scratch = TempDir::new().expect("a temporary directory");
    let temporary = scratch.path().join("temporary");
    fs::create_dir(&temporary).expect("a directory");
    let setup = format!("TMPDIR={}", temporary.display());
    let mut random = Random::new(seed("KLAMM_STARTS"));
    for start in 0..24 {
        // Each start has a new data directory, and every second one a temporary one.
        let data = scratch.path().join(start.to_string()).display().to_string();
        let data = if start % 2 == 0 { vec!["--ephemeral"] } else { vec!["--data-dir", &data] };
        let mut klamm = Process::start(&setup, &data, Stdio::null());
        thread::sleep(Duration::from_millis(random.below(120)));
        // A start that has no signal handlers yet is simply killed by the signal.
        let ended = klamm.stop("TERM");
        assert!(ended.code().is_none_or(|code| code == 0), "start {start}: {ended}");
        if start % 2 == 1 {
            let mut again = Process::start(&setup, &data, Stdio::null());
            use_topic(&again.ready().kafka, "after");
            assert_eq!(again.stop("TERM").code(), Some(0));
        }
    }
    let left: Vec<_> = fs::read_dir(&temporary).expect("it is there").flatten().collect();
    assert!(left.is_empty(), "{left:?}");
}

#[test]
fn a_node_that_waits_for_others_can_be_stopped() {
    let scratch = TempDir::new().expect("a temporary directory");
    let data = scratch.path().join("data").display().to_string();
    // No node listens at this address.
    let nobody = format!("127.0.0.1:{}", free_port());
    for name in ["TERM", "INT"] {
        let mut klamm = Process::start("", &["--data-dir", &data, "--join", &nobody], Stdio::piped());
        let stderr = BufReader::new(klamm.child.stderr.take().expect("standard error is a pipe"));
        let mut lines = stderr.lines().map_while(Result::ok);
        assert!(
            lines.any(|line| line.contains("waiting for the cluster") && line.contains("without --join"))
        );
        assert_eq!(klamm.stop(name).code(), Some(0), "{name}");
    }
    // One of three voters, with its directory and metadata but without a majority.
    let port = free_port();
    let voters =
        format!("controller.quorum.voters=1@127.0.0.1:{port},2@{nobody},3@127.0.0.1:{}", free_port());
    let (listen, admin) = (format!("127.0.0.1:{port}"), format!("127.0.0.1:{}", free_port()));
    for name in ["TERM", "INT"] {
        let mut klamm = Command::new(binary())
            .args(["--data-dir", &data, "--listen", &listen, "--admin-listen", &admin])
            .args(["--override", &voters, "--override", "node.id=1"])
            .stderr(Stdio::null())
            .spawn()
            .map(|child| Process { child, lines: mpsc::channel().1 })
            .expect("the klamm binary can be started");
        until("it to wait for the metadata", PATIENCE, || {
            let answer = http::call("GET", &format!("http://{admin}/readyz"), None).ok()?;
            answer.body.contains("waiting for metadata").then_some(())
        });
        assert_eq!(klamm.stop(name).code(), Some(0), "{name}");
    }
}

#[test]
fn incomplete_admin_requests_do_not_block_others() {
    let reads_nothing = b"GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n".repeat(200);
    // Number of connections, more than klamm keeps open, and what is sent on each.
    let requests: [(usize, &[u8]); 5] = [
        (2, &reads_nothing),
        (50, b""),
        (50, b"GET /metrics HTT"),
        (50, b"GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n"),
        (50, b"POST /metrics HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\nabc"),
    ];
    let scratch = TempDir::new().expect("a temporary directory");
    let data = scratch.path().join("data").display().to_string();
    let mut klamm = Process::start("", &["--data-dir", &data], Stdio::null());
    let ready = klamm.ready();
    let address = ready.admin.replace("http://", "");
    let mut open = Vec::new();
    for (count, request) in requests {
        for _ in 0..count {
            let mut client = TcpStream::connect(&address).expect("the admin port listens");
            client.write_all(request).expect("klamm reads");
            open.push(client);
        }
    }
    assert!(http::get(&format!("{}/healthz", ready.admin)).is_some());
    let mut client = TcpStream::connect(&address).expect("the admin port listens");
    let _ = client.write_all(format!("GET / HTTP/1.1\r\nX: {}\r\n\r\n", "x".repeat(1 << 20)).as_bytes());
    let mut answer = [0; 12];
    // The connection may be closed before the response is read.
    if client.read_exact(&mut answer).is_ok() {
        assert_eq!(String::from_utf8_lossy(&answer), "HTTP/1.1 431");
    }
    assert_eq!(klamm.stop("TERM").code(), Some(0));
    drop(open);
}

/// Soft and hard limits of open files.
fn limits(pid: u32) -> Option<(u64, u64)> {
    let limits = fs::read_to_string(format!("/proc/{pid}/limits")).ok()?;
    let line = limits.lines().find_map(|line| line.strip_prefix("Max open files"))?;
    let mut numbers = line.split_whitespace().map_while(|word| word.parse().ok());
    Some((numbers.next()?, numbers.next()?))
}

#[test]
fn connections_leave_file_descriptors_for_the_store() {
    let scratch = TempDir::new().expect("a temporary directory");
    let data = scratch.path().join("data").display().to_string();
    let mut klamm = Process::start("ulimit -Sn 256; ulimit -Hn 512;", &["--data-dir", &data], Stdio::null());
    let ready = klamm.ready();
    if let Some(limits) = limits(klamm.child.id()) {
        assert_eq!(limits, (512, 512));
    }
    use_topic(&ready.kafka, "topic");
    let mut before = Connection::open(&ready.kafka).expect("the broker listens");
    write_to(&mut before, "topic");
    let address = ready.kafka.parse().expect("an address");
    // A connection that finds the backlog full is retried by the kernel after a second.
    let connect = |within| TcpStream::connect_timeout(&address, within).ok();
    let mut idle: Vec<_> = (0..300).map_while(|_| connect(PATIENCE)).collect();
    assert_eq!(idle.len(), 300);
    // klamm has reached its limit once the backlog stays full.
    idle.extend((0..300).map_while(|_| connect(Duration::from_millis(2500))));
    for topic in 0..20 {
        write_to(&mut before, "topic");
        let files = fs::read_dir(format!("/proc/{}/fd", klamm.child.id())).map_or(0, Iterator::count);
        assert!(files < 480, "{files} files are open at write {topic}");
    }
    drop(idle);
    use_topic(&ready.kafka, "after");
    assert_eq!(klamm.stop("TERM").code(), Some(0));
}

#[test]
fn localhost_is_served_on_both_loopback_addresses() {
    let mut klamm = Process::start("", &["--ephemeral"], Stdio::null());
    let ready = klamm.ready();
    let admin = ready.admin.replace("http://", "");
    let has_ipv6 = TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).is_ok();
    for address in [&ready.kafka, &admin] {
        assert!(address.starts_with("127.0.0.1:"), "{address}");
        assert!(TcpStream::connect(address).is_ok());
        let other = address.replace("127.0.0.1", "[::1]");
        assert_eq!(TcpStream::connect(&other).is_ok(), has_ipv6, "{other}");
    }
    if has_ipv6 {
        // A client is told the address that it connected to.
        let brokers = Routes::new(vec![ready.kafka.replace("127.0.0.1", "[::1]")]).brokers();
        assert_eq!(brokers.map(|brokers| brokers.len()), Some(1));
    }
    assert_eq!(klamm.stop("TERM").code(), Some(0));
}

#[test]
fn temporary_files_of_a_killed_klamm_are_removed_by_the_next_one() {
    let scratch = TempDir::new().expect("a temporary directory");
    let setup = format!("TMPDIR={}", scratch.path().display());
    let [mut killed, mut other] = [(); 2].map(|()| Process::start(&setup, &["--ephemeral"], Stdio::null()));
    let (left, used) = (killed.ready().data, other.ready().data);
    assert_eq!(killed.stop("KILL").code(), None);
    assert!(left.exists());
    let mut next = Process::start(&setup, &["--ephemeral"], Stdio::null());
    next.ready();
    until("what was left to go", PATIENCE, || (!left.exists()).then_some(()));
    assert!(used.exists());
    assert_eq!((next.stop("TERM").code(), other.stop("TERM").code()), (Some(0), Some(0)));
}

#[test]
fn klamm_exits_when_its_parent_closes_standard_input() {
    let scratch = TempDir::new().expect("a temporary directory");
    let mut klamm = Command::new(binary())
        .args(["--ephemeral", "--end-with-stdin", "--listen", "localhost:0", "--admin-listen", "localhost:0"])
        .env("TMPDIR", scratch.path())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .expect("the klamm binary can be started");
    let mut line = String::new();
    let mut output = BufReader::new(klamm.stdout.take().expect("standard output is a pipe"));
    output.read_line(&mut line).expect("klamm says that it is ready");
    assert!(line.starts_with("klamm ready: "), "{line}");
    drop(klamm.stdin.take());
    let ended = until("klamm to end", PATIENCE, || klamm.try_wait().ok().flatten());
    assert_eq!(ended.code(), Some(4));
    assert!(fs::read_dir(scratch.path()).expect("it is there").next().is_none());
}
