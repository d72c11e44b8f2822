//! A broker without configured addresses in a container, which the host reaches only through a published port, as with
//! Docker Desktop. Bridge, network namespaces and proxy are real. Also the image's commands, which use fixed ports.

use std::fs;
use std::io;
use std::net::{Shutdown, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::Duration;

use integration::cluster::network::{Namespace, Network, run_isolated};
use integration::{binary, until};

const PATIENCE: Duration = Duration::from_secs(120);
const PORT: u16 = 9092;
/// `/etc/resolv.conf` of a container in Docker Desktop.
const NAMES: &str = "nameserver 127.0.0.11\n# ExtServers: [host(192.168.65.7)]\n";
/// Script that runs its arguments with the files of a container. A new sysfs shows the interfaces of the container.
const IN_CONTAINER: &str = r#"
names="$1"; shift
real="$(readlink -f /etc/resolv.conf)"
mount -t sysfs none /sys
mount -t tmpfs none /run && : >/run/.containerenv
mkdir -p "$(dirname "$real")"; [ -e "$real" ] || : >"$real"
mount --bind "$names" "$real" && exec "$@""#;

struct Broker(Child);

impl Broker {
    fn start(container: &Namespace, directory: &Path, arguments: &[&str]) -> Self {
        let names = directory.join("names");
        fs::write(&names, NAMES).expect("the directory is ours");
        let mut command = container.command(Path::new("unshare"));
        command.args(["--mount", "sh", "-euc", IN_CONTAINER, "sh"]).arg(names).arg(binary());
        command.args(arguments).args(["--topic", "orders", "--data-dir"]);
        command.arg(directory.join("data")).stdin(Stdio::null()).stdout(Stdio::null());
        Self(command.spawn().expect("klamm starts"))
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        // Fails if the process has already exited.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Forwards a port of the host to the container.
fn publish(container: String) {
    let socket = TcpListener::bind(("127.0.0.1", PORT)).expect("the namespace is ours");
    thread::spawn(move || {
        for client in socket.incoming().map_while(Result::ok) {
            let Ok(broker) = TcpStream::connect((container.as_str(), PORT)) else { continue };
            for (from, to) in [(&client, &broker), (&broker, &client)] {
                let (mut from, mut to) =
                    (from.try_clone().expect("a socket"), to.try_clone().expect("a socket"));
                thread::spawn(move || {
                    // Passes on the end of the connection.
                    let _ = io::copy(&mut from, &mut to);
                    let _ = to.shutdown(Shutdown::Write);
                });
            }
        }
    });
}

/// Standard output of kcat; `None` if it fails.
fn kcat(mut command: Command, arguments: &str) -> Option<String> {
    let output = command.args(arguments.split(' ')).stderr(Stdio::null()).output().expect("kcat runs");
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into_owned())
}

#[test]
fn host_and_neighbour_are_each_told_an_address_that_they_reach() {
    if !run_isolated() {
        return;
    }
    serves_host_and_neighbour(&["--listen", &format!("0.0.0.0:{PORT}")]);
}

#[test]
fn the_image_serves_host_and_neighbour_without_any_variable() {
    if !run_isolated() {
        return;
    }
    serves_host_and_neighbour(&["container", "entrypoint"]);
}

fn serves_host_and_neighbour(arguments: &[&str]) {
    let network = Network::create();
    let (container, neighbour) = (network.join(1), network.join(2));
    let directory = tempfile::tempdir().expect("a temporary directory");
    let _broker = Broker::start(&container, directory.path(), arguments);
    publish(container.address.clone());

    let host = || Command::new("kcat");
    let told = until("the broker", PATIENCE, || kcat(host(), "-L -b 127.0.0.1:9092"));
    assert!(told.contains(" at localhost:9092"), "{told}");
    let written = directory.path().join("record");
    fs::write(&written, "by the published port\n").expect("the directory is ours");
    let produce = format!("-P -b 127.0.0.1:9092 -t orders -l {}", written.display());
    kcat(host(), &produce).expect("the host can produce");

    let own = format!("{}:{PORT}", container.address);
    let by_neighbour = || neighbour.command(Path::new("kcat"));
    let told = kcat(by_neighbour(), &format!("-L -b {own}")).expect("the neighbour reaches the broker");
    assert!(told.contains(&format!(" at {own}")), "{told}");
    let read =
        kcat(by_neighbour(), &format!("-C -e -q -b {own} -t orders")).expect("the neighbour can consume");
    assert_eq!(read, "by the published port\n");
}

/// Runs a command of the image, and returns its exit code and all output.
fn in_image(line: &str, input: &Path) -> (Option<i32>, String) {
    let mut command = Command::new(binary());
    command.arg("container").args(line.split(' ')).stdin(fs::File::open(input).expect("a file"));
    let output = command.env_clear().env("PATH", "/usr/bin:/bin").output().expect("klamm runs");
    (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

#[test]
fn health_checks_and_init_containers_work_with_redpandas_start_command() {
    if !run_isolated() {
        return;
    }
    let _network = Network::create();
    let directory = tempfile::tempdir().expect("a temporary directory");
    let input = directory.path().join("input");
    fs::write(&input, "record\n").expect("the directory is ours");
    let check = |line: &str, code: i32, text: &str| {
        let (found, output) = in_image(line, &input);
        assert!(found == Some(code) && output.contains(text), "{line}: {found:?} {output}");
    };
    check("rpk cluster health", 1, "unable to request cluster health");
    check("nc -z localhost 19092", 1, "");
    check("curl -sS localhost:9644", 7, "curl: (7)");
    check("ub kafka-ready -b localhost:19092 1 0", 1, "not ready");

    let mut command = Command::new(binary());
    command.args(["container", "entrypoint", "redpanda start", "--kafka-addr a://0.0.0.0:19092", "--smp 1"]);
    command.args(["--schema-registry-addr", "a://0.0.0.0:8081,b://0.0.0.0:18081"]);
    command.env_clear().env("XDG_DATA_HOME", directory.path()).stdout(Stdio::null());
    let _broker = Broker(command.spawn().expect("klamm starts"));
    check("ub http-ready http://localhost:9644/v1/status/ready 120", 0, "");
    for (line, code, text) in [
        ("rpk cluster health", 0, "Healthy:                          true"),
        ("nc -vz localhost 19092", 0, "succeeded"),
        ("wait-for-port 19092", 0, ""),
        ("ub kafka-ready -b localhost:19092 1 120", 0, ""),
        ("ub kafka-ready -b localhost:19092 2 0", 1, "not ready"),
        ("curl -f localhost:9644/v1/status/ready", 0, r#"{"status":"ready"}"#),
        ("curl -fs -o /dev/null -w %{http_code} -X POST -d x localhost:9644/v1/other", 22, "404"),
        ("curl --upload-file x localhost:9644", 2, "--upload-file"),
        ("rpk topic create a.b axb -p 2 -c retention.ms=5000000", 0, "a.b    OK"),
        ("rpk topic create a.b", 1, "TOPIC_ALREADY_EXISTS"),
        ("rpk topic create a.b --if-not-exists", 0, ""),
        ("rpk topic produce axb -p 1 -k key", 0, "Produced to partition 1 at offset 0"),
        ("rpk topic produce axb -p 1 -f %kc%v\\n -H h:1 -o %k/%v/%o", 0, "re/ord/1"),
        ("rpk topic consume axb -n 1", 0, "\"key\": \"key\",\n  \"value\": \"record\",\n"),
        ("rpk topic consume axb -o :end -f <%p:%o:%v%h{,%k=%v}>", 0, "<1:0:record><1:1:ord,h=1>"),
        ("rpk topic consume axb -o -1 -n 1 -f <%v>", 0, "<ord>"),
        ("rpk topic consume axb -o @-1h:end -p 1 -f %o;", 0, "0;1;"),
        ("rpk topic consume axb -g group -n 1 -f <%v>", 0, "<record>"),
        ("rpk topic consume axb -g group -n 1 -f <%v>", 0, "<ord>"),
        ("rpk topic consume missing", 1, "missing: "),
        ("rpk topic describe axb -p", 0, "[1]       0                 2\n"),
        ("rpk topic describe missing", 1, "missing: "),
        ("rpk topic trim-prefix axb -o 1", 2, "klamm delete-records"),
        ("rpk topic alter-config axb --set cleanup.policy=compact,delete", 0, ""),
        ("rpk topic describe axb", 0, " compact,delete "),
        ("rpk topic add-partitions axb -n 1", 0, ""),
        ("rpk topic create ab", 0, ""),
        ("rpk topic delete -r a.?", 0, "STATUS\nab     OK\n"),
        ("rpk topic delete a.b", 0, "a.b    OK"),
        ("rpk topic delete a.b", 1, "UNKNOWN_TOPIC_OR_PARTITION"),
        ("rpk cluster info -X brokers=localhost:19092", 0, "REPLICAS\naxb   3           1\n"),
        ("curl -f localhost:8081/subjects", 0, "[]"),
        ("curl -f localhost:18081/subjects", 0, "[]"),
        ("rpk topic create typed -c redpanda.value.schema.id.validation=true", 0, "typed  OK"),
        ("rpk topic describe typed", 0, " DYNAMIC_TOPIC_CONFIG"),
        ("rpk cluster config set auto_create_topics_enabled true", 0, "already"),
        ("rpk cluster config set auto_create_topics_enabled false", 1, "only at startup"),
        ("rpk cluster config set enable_sasl true", 1, "only at startup"),
        ("rpk cluster config set log_retention_ms -1", 0, ""),
        ("timeout 0.1 sleep 600", 124, ""),
        ("timeout 600 false", 1, ""),
        ("entrypoint no-such-program", 127, "the image has no no-such-program"),
    ] {
        check(line, code, text);
    }
}
