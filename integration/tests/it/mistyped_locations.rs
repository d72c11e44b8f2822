//! A URL in place of a directory, or an endpoint that is no URL, is refused before anything is written.

use std::fs;
use std::io::Read as _;
use std::net::TcpListener;
use std::path::Path;
use std::process::{Command, Stdio};

use integration::{Klamm, binary};
use tempfile::TempDir;

/// With these options a broker that does start takes free ports, and ends after its ready line.
const BROKER: &str = "--listen 127.0.0.1:0 --admin-listen 127.0.0.1:0 --end-with-stdin";

/// Exit code and standard error of klamm in this working directory.
fn run(directory: &Path, line: &str, variables: &[(&str, &str)]) -> (Option<i32>, String) {
    let mut command = Command::new(binary());
    command.current_dir(directory).args(line.split(' ')).env_clear().env("HOME", directory);
    command
        .envs(variables.iter().copied())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = command.spawn().expect("klamm can be started");
    // Standard input stays open until klamm prints or exits, as its end would preempt a refusal.
    child.stdout.as_mut().expect("a pipe").take(1).read_to_end(&mut Vec::new()).expect("the output");
    let output = child.wait_with_output().expect("klamm runs");
    (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
}

fn assert_refused(line: &str, variables: &[(&str, &str)], cause: &str) {
    let scratch = TempDir::new().expect("a temporary directory");
    let (code, message) = run(scratch.path(), line, variables);
    assert!(code == Some(1) && message.contains(cause), "{line}: {code:?} {message}");
    assert!(!message.contains("hidden"), "{line}: {message}");
    assert_eq!(fs::read_dir(scratch.path()).expect("a directory").count(), 0, "{line}");
}

#[test]
fn no_command_takes_a_url_for_a_directory() {
    let broker = Klamm::spawn(&[]);
    for (line, name) in [
        ("dump URL SERVER", "the dump"),
        ("restore monday --data-dir URL", "--data-dir"),
        ("export-metadata --data-dir data --to URL", "--to"),
        ("import kafka --data-dir URL", "--data-dir"),
        ("--data-dir URL BROKER", "--data-dir"),
        ("--override log.dirs=URL BROKER", "log.dirs"),
        ("--data-dir data --tls --secrets-dir URL BROKER", "--secrets-dir"),
    ] {
        let line = line.replace("URL", "s3://user:hidden@bucket/monday").replace("BROKER", BROKER);
        let line = line.replace("SERVER", &format!("--bootstrap-server {}", broker.bootstrap()));
        assert_refused(&line, &[], &format!("{name} must be the path of a local directory"));
    }
    for line in ["backup URL", "backup URL --dry-run", "backup URL --list", "restore URL --data-dir data"] {
        for (url, cause) in [
            ("s3://user:hidden@bucket", "the backup: "),
            ("s4://bucket", "the backup: "),
            ("s3//bucket", "without its colon"),
            ("s3://bucket", "AWS_ACCESS_KEY_ID"),
        ] {
            assert_refused(&line.replace("URL", url), &[], cause);
        }
    }
}

#[test]
fn a_bucket_without_its_colon_is_a_directory_only_if_an_earlier_release_has_created_it() {
    let options = "--remote s3//tier/kafka --data-dir data";
    for command in ["restore", BROKER] {
        assert_refused(&format!("{command} {options}"), &[], "without its colon");
    }
    let scratch = TempDir::new().expect("a temporary directory");
    fs::create_dir_all(scratch.path().join("s3/tier/kafka")).expect("a directory");
    let (_, log) =
        run(scratch.path(), &format!("{BROKER} {options}"), &[("RUST_LOG", "info,klamm_metadata=debug")]);
    assert!(log.contains("tiered storage is on the local disk") && log.contains("metadata loaded"), "{log}");
}

#[test]
fn what_an_earlier_release_wrote_under_a_url_can_be_read() {
    let (broker, scratch) = (Klamm::spawn(&[]), TempDir::new().expect("a temporary directory"));
    for line in [
        format!("backup ./s3:/bucket/monday --bootstrap-server {}", broker.bootstrap()).as_str(),
        "restore s3://bucket/monday --data-dir ./s3:/bucket/data",
        "export-metadata --data-dir s3://bucket/data --to exported",
    ] {
        let (code, message) = run(scratch.path(), line, &[]);
        assert_eq!(code, Some(0), "{line}: {message}");
    }
}

#[test]
fn a_mistyped_endpoint_or_token_is_refused_at_the_start() {
    let store = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = store.local_addr().expect("its address").to_string();
    let (url, quoted) = (format!("http://{address}"), format!("\"http://{address}\""));
    for wrong in [
        ("AWS_ENDPOINT_URL", address.as_str()),
        ("AWS_ENDPOINT_URL", quoted.as_str()),
        ("AWS_SESSION_TOKEN", "hidden\nhidden"),
    ] {
        let variables = [
            ("AWS_ACCESS_KEY_ID", "key"),
            ("AWS_SECRET_ACCESS_KEY", "hidden"),
            ("AWS_ENDPOINT_URL", url.as_str()),
            wrong,
        ];
        for command in ["restore", BROKER] {
            assert_refused(&format!("{command} --remote s3://bucket --data-dir data"), &variables, wrong.0);
        }
    }
}
