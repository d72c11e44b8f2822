//! Password changes and removals, through the API and through the users file.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::time::Duration;
use std::{fs, thread};

use integration::wire::Connection;
use integration::{Klamm, until};
use tempfile::TempDir;

use super::logins::{curl, log_in};
use super::tool;

const PATIENCE: Duration = Duration::from_secs(60);
const EVERY_WAY: &str = "PLAIN SCRAM-SHA-256 SCRAM-SHA-512 console";

/// Directory with the nodes' secrets, data and users files.
struct Site(TempDir);

impl Site {
    fn new() -> Self {
        Self(TempDir::new().expect("a temporary directory"))
    }

    fn write_users(&self, node: &str, users: &str) -> String {
        let file = self.0.path().join(format!("{node}.users"));
        fs::write(&file, format!("admin:secret\n{users}\n")).expect("a users file");
        format!("--users-file={}", file.display())
    }

    fn start(&self, node: &str, users: &str, more: &[&str]) -> Klamm {
        let (users, home) = (self.write_users(node, users), self.0.path());
        let secrets = format!("--secrets-dir={}", home.join("secrets").display());
        let arguments = [&[users.as_str(), secrets.as_str()], more].concat();
        Klamm::spawn_in(&home.join(node), &arguments).unwrap_or_else(|exit| panic!("{}", exit.stderr))
    }

    fn join(&self, node: &str, users: &str, first: &Klamm) -> Klamm {
        self.start(node, users, &["--join", first.bootstrap(), "--override=process.roles=broker"])
    }

    fn restart(&self, node: &str, users: &str, broker: &mut Klamm) {
        broker.terminate();
        self.write_users(node, users);
        broker.restart();
    }
}

fn properties(mechanism: &str, user: &str, password: &str) -> String {
    let module = if mechanism == "PLAIN" { "plain.Plain" } else { "scram.Scram" };
    format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism={mechanism}\nsasl.jaas.config=\
         org.apache.kafka.common.security.{module}LoginModule required username=\"{user}\" password=\"{password}\";"
    )
}

fn alter_bob(broker: &Klamm, change: &str) -> String {
    let line = format!("configs --alter --entity-type users --entity-name bob {change}");
    let (code, text) = tool(&line, broker.bootstrap(), &properties("PLAIN", "admin", "secret"), "");
    assert_eq!(code, Some(0), "{text}");
    text
}

/// The ways in which bob can log in with a password.
fn ways(broker: &Klamm, password: &str) -> String {
    let works = |way: &&str| match *way {
        "console" => {
            curl(&format!("{}/topics", broker.admin_url()), &[&["-u", &format!("bob:{password}")]]).0 == 200
        }
        way => tool("topics --list", broker.bootstrap(), &properties(way, "bob", password), "").0 == Some(0),
    };
    EVERY_WAY.split(' ').filter(works).collect::<Vec<_>>().join(" ")
}

fn expect_log(broker: &Klamm, text: &str) {
    let is_it = |line: &str| line.contains(text) && line.contains("bob");
    until(text, PATIENCE, || broker.stderr().lines().any(is_it).then_some(()));
    assert!(!broker.stderr().contains("hunter"), "a password is in the log");
}

#[test]
fn a_change_of_one_mechanism_ends_the_old_password() {
    let site = Site::new();
    let broker = site.start("1", "bob:hunter1", &[]);
    alter_bob(&broker, "--add-config SCRAM-SHA-512=[password=hunter2]");
    assert_eq!(ways(&broker, "hunter1"), "");
    assert_eq!(ways(&broker, "hunter2"), "PLAIN SCRAM-SHA-512 console");
    expect_log(&broker, "also removed");
}

#[test]
fn the_tool_warns_of_a_password_that_a_change_leaves_in_force() {
    let site = Site::new();
    let broker = site.start("1", "bob:hunter1", &[]);
    for (change, warns) in [
        ("--add-config SCRAM-SHA-512=[password=hunter2]", false),
        ("--delete-config SCRAM-SHA-256", true),
        ("--add-config SCRAM-SHA-256=[password=hunter3]", true),
        ("--delete-config SCRAM-SHA-512", false),
    ] {
        let text = alter_bob(&broker, change);
        assert_eq!(text.contains("Warning: the password of the other"), warns, "{change}: {text}");
    }
}

#[test]
fn the_tool_warns_if_a_new_password_disables_the_other_mechanism() {
    let site = Site::new();
    let broker = site.start("1", "bob:hunter1", &[]);
    for (change, warns) in [
        ("--add-config SCRAM-SHA-512=[password=hunter2]", true),
        ("--add-config SCRAM-SHA-256=[password=hunter2]", false),
        ("--delete-config SCRAM-SHA-512", false),
    ] {
        let text = alter_bob(&broker, change);
        assert_eq!(
            text.contains("Warning: the other SCRAM mechanism no longer works"),
            warns,
            "{change}: {text}"
        );
    }
}

#[test]
fn only_an_edit_of_the_file_overrides_the_api() {
    let site = Site::new();
    let mut broker = site.start("1", "bob:hunter1", &[]);
    for bits in [256, 512] {
        alter_bob(&broker, &format!("--add-config SCRAM-SHA-{bits}=[password=hunter2]"));
    }
    site.restart("1", "bob:hunter1", &mut broker);
    assert_eq!(ways(&broker, "hunter2"), EVERY_WAY);
    expect_log(&broker, "is outdated");
    site.restart("1", "bob:hunter3", &mut broker);
    assert_eq!(ways(&broker, "hunter3"), EVERY_WAY);
    expect_log(&broker, "replaced the password");
}

#[test]
fn a_node_with_an_outdated_file_does_not_bring_a_user_back() {
    let site = Site::new();
    let mut first = site.start("1", "bob:hunter1", &[]);
    let mut second = site.join("2", "bob:hunter1", &first);
    second.terminate();
    site.restart("1", "", &mut first);
    second.restart();
    for node in [second, site.join("3", "bob:hunter1", &first)] {
        assert_eq!(ways(&node, "hunter1"), "");
        expect_log(&node, "is outdated");
    }
}

#[test]
fn a_node_that_starts_without_a_user_never_lets_that_user_in() {
    let site = Site::new();
    let first = site.start("1", "", &[]);
    // Only the listener of a controller serves logins during the start.
    let mut second = site.start("2", "bob:hunter1", &["--join", first.bootstrap()]);
    second.terminate();
    // Hashing these passwords prolongs the time between loading the metadata and removing bob.
    site.write_users("2", &Vec::from_iter((0..30).map(|index| format!("user{index}:secret"))).join("\n"));
    let address = second.bootstrap().to_owned();
    thread::scope(|scope| {
        scope.spawn(|| second.restart());
        let attempt = || log_in(&mut Connection::open(&address).ok()?, "bob", "hunter1").ok();
        assert_eq!(until("the first answer", PATIENCE, attempt), 58, "SASL_AUTHENTICATION_FAILED");
    });
}

#[test]
fn a_live_tail_ends_with_its_session() {
    let site = Site::new();
    let broker = site.start("1", "", &["--topic=orders", "--override=connections.max.reauth.ms=1"]);
    let url = format!("{}/topics/orders/tail", broker.admin_url());
    let (status, events) = curl(&url, &[&["-u", "admin:secret", "--max-time", "60"]]);
    // Without an end event, the browser logs in again and continues.
    assert!(status == 200 && events.starts_with("data: ") && !events.contains("event: end"), "{events}");
}

#[test]
fn an_open_http_connection_does_not_keep_an_old_password() {
    let site = Site::new();
    let broker = site.start("1", "", &[]);
    alter_bob(&broker, "--add-config SCRAM-SHA-512=[password=old]");
    let mut stream =
        TcpStream::connect(broker.admin_url().trim_start_matches("http://")).expect("a connection");
    let mut status = || {
        // The login is bob:old.
        let request = b"HEAD /login HTTP/1.1\r\nHost: localhost\r\nAuthorization: Basic Ym9iOm9sZA==\r\n\r\n";
        stream.write_all(request).expect("a request");
        let lines = BufReader::new(&stream).lines().map(|line| line.expect("a response"));
        Vec::from_iter(lines.take_while(|line| !line.is_empty())).remove(0)
    };
    assert_eq!(status(), "HTTP/1.1 303 See Other");
    alter_bob(&broker, "--add-config SCRAM-SHA-512=[password=new]");
    assert_eq!(status(), "HTTP/1.1 401 Unauthorized");
}
