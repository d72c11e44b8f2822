//! One broker with SeaweedFS, Azurite or a directory. A server has a network namespace with nothing but loopback.

use std::process::Command;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use ring::hmac;

use super::{INTERVAL, METADATA_PARTITIONS, is_all_remote, klamm, offsets, tool};
use integration::cluster::PATIENCE;
use integration::cluster::client::Routes;
use integration::cluster::network::{self, Network};
use integration::frameworks::Framework;
use integration::{Klamm, committed, http, until};

const PORT: u16 = 9_000;
const ACCOUNT: &str = "tester";
/// Valid Base64, for Azure.
const SECRET: &str = "c2VjcmV0IG9mIHRoaXMgdGVzdA==";
const BUCKET: &str = "tier";

#[derive(Clone, Copy)]
enum Server {
    S3,
    Azure,
}

impl Server {
    fn variables(self, secret: &str) -> Vec<(String, String)> {
        let (names, path) = match self {
            Self::S3 => (["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_ENDPOINT_URL"], String::new()),
            Self::Azure => (
                ["AZURE_STORAGE_ACCOUNT_NAME", "AZURE_STORAGE_ACCOUNT_KEY", "AZURE_STORAGE_ENDPOINT"],
                format!("/{ACCOUNT}"),
            ),
        };
        let values = [ACCOUNT.to_owned(), secret.to_owned(), format!("http://127.0.0.1:{PORT}{path}")];
        names.map(str::to_owned).into_iter().zip(values).collect()
    }

    /// Sends a signed request about the bucket, with a client that shares no code with klamm's.
    fn request(self, method: &str, azure_query: &str) -> Option<String> {
        let mut curl = Command::new("curl");
        curl.args(["--silent", "--fail", "--max-time", "10", "--noproxy", "*", "--request", method]);
        match self {
            Self::S3 => {
                curl.args(["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", &format!("{ACCOUNT}:{SECRET}")]);
                curl.args(["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]);
                curl.arg(format!("http://127.0.0.1:{PORT}/{BUCKET}"))
            }
            Self::Azure => {
                let (version, empty_headers) = ("x-ms-version:2021-08-06", "\n".repeat(12));
                let parameters = azure_query.replace('&', "\n").replace('=', ":");
                let signed =
                    format!("{method}{empty_headers}{version}\n/{ACCOUNT}/{ACCOUNT}/{BUCKET}\n{parameters}");
                let key = hmac::Key::new(hmac::HMAC_SHA256, &BASE64_STANDARD.decode(SECRET).ok()?);
                let signature = BASE64_STANDARD.encode(hmac::sign(&key, signed.as_bytes()));
                curl.args([
                    "--header",
                    version,
                    "--header",
                    &format!("Authorization: SharedKey {ACCOUNT}:{signature}"),
                ]);
                curl.arg(format!("http://127.0.0.1:{PORT}/{ACCOUNT}/{BUCKET}?{azure_query}"))
            }
        };
        let done = curl.output().expect("curl can be started");
        done.status.success().then(|| String::from_utf8_lossy(&done.stdout).into_owned())
    }

    /// True if the bucket has an object of the topic.
    fn has_segments(self) -> bool {
        until("a listing", PATIENCE, || self.request("GET", "comp=list&restype=container"))
            .contains("prefix/t-")
    }
}

fn start(url: &str, data: &std::path::Path, variables: Vec<(String, String)>) -> Klamm {
    let settings = [INTERVAL, METADATA_PARTITIONS, ("klamm.remote.snapshot.interval.ms", "300")];
    let settings = settings.map(|(key, value)| format!("--override={key}={value}"));
    let arguments: Vec<&str> =
        ["--remote", url].into_iter().chain(settings.iter().map(String::as_str)).collect();
    Klamm::spawn_with(data, &arguments, variables).expect("klamm starts")
}

fn values(broker: &Klamm) -> Vec<String> {
    let mut routes = Routes::new(vec![broker.bootstrap().to_owned()]);
    let all = until("all records", PATIENCE, || committed::read_all(&mut routes, "t"));
    all.into_iter().map(|record| record.value).collect()
}

fn await_metric(broker: &Klamm, name: &str, is_reached: impl Fn(i64) -> bool) {
    until(name, PATIENCE, || {
        let page = http::get(&format!("{}/metrics", broker.admin_url()))?.body;
        let value = page.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok())?;
        is_reached(value).then_some(())
    });
}

fn life_cycle(server: Server, name: &str, url: &str) {
    let stores = Framework::new("object-stores");
    if !network::run_isolated() {
        return;
    }
    let _loopback = Network::create();
    let variables = server.variables(SECRET);
    let borrowed: Vec<(&str, &str)> = variables.iter().map(|(name, value)| (&**name, &**value)).collect();
    let store = stores.start_with(name, &format!("{name} {PORT}"), &borrowed);
    until("the bucket", PATIENCE, || server.request("PUT", "restype=container"));
    let data = tempfile::tempdir().expect("a temporary directory");

    // With a wrong key, records stay local. The segment is large enough for a multipart upload.
    let mut written: Vec<String> = (0..24).map(|number| format!("{number:07}").repeat(70_000)).collect();
    let mut broker = start(url, data.path(), server.variables("d3Jvbmc="));
    let _ = tool(broker.bootstrap(), "topics --create --topic t --config remote.storage.enable=true", "")
        .success();
    let _ = tool(broker.bootstrap(), "console-producer --topic t", &written.join("\n")).success();
    let _ = tool(broker.bootstrap(), "configs --alter --topic t --add-config local.retention.ms=100", "")
        .success();
    await_metric(&broker, "klamm_remote_failing_partitions", |count| count == 1);
    assert!(values(&broker) == written && offsets(broker.bootstrap(), "t", "earliest-local") == [0]);
    broker.terminate();
    assert!(broker.stderr().contains("tiered storage fails") && !broker.stderr().contains("d3Jvbmc"));

    let mut broker = start(url, data.path(), variables.clone());
    let address = broker.bootstrap().to_owned();
    until("the copy", PATIENCE, || is_all_remote(&address, "t").then_some(()));
    assert!(values(&broker) == written && server.has_segments());
    assert_eq!(["earliest", "latest-tiered", "1"].map(|time| offsets(&address, "t", time)), [[0], [23], [0]]);

    // While the store does not answer, clients write and read the local records.
    store.signal("STOP");
    written.push("during the outage".to_owned());
    let _ = tool(&address, "console-producer --topic t", &written[24]).success();
    await_metric(&broker, "klamm_remote_stalled_seconds", |seconds| seconds >= 1);
    tool(&address, "console-consumer --topic t --partition 0 --offset 24 --max-messages 1", "")
        .has(&written[24]);
    store.signal("CONT");
    until("the second copy", PATIENCE, || is_all_remote(&address, "t").then_some(()));

    broker.kill9();
    let restored = data.path().join("restored");
    let _ =
        klamm(&format!("restore --remote {url} --data-dir {}", restored.display()), "", &variables).success();
    let broker = start(url, &restored, variables);
    assert!(values(&broker) == written);

    let _ = tool(broker.bootstrap(), "topics --delete --topic t", "").success();
    until("the deletion of the objects", PATIENCE, || (!server.has_segments()).then_some(()));
}

#[test]
fn seaweedfs_stores_a_topic_through_s3() {
    life_cycle(Server::S3, "s3", "s3://tier/prefix");
}

#[test]
fn azurite_stores_a_topic() {
    life_cycle(Server::Azure, "azure", "az://tier/prefix");
}

#[test]
fn disabling_a_topic_deletes_its_remote_records_even_if_it_is_enabled_at_once() {
    let (bucket, data) = (tempfile::tempdir().expect("a bucket"), tempfile::tempdir().expect("a directory"));
    let url = bucket.path().display().to_string();
    let mut broker = start(&url, data.path(), Vec::new());
    let create =
        "topics --create --topic t --config remote.storage.enable=true --config local.retention.ms=100";
    let _ = tool(broker.bootstrap(), create, "").success();
    let _ = tool(broker.bootstrap(), "console-producer --topic t", "a\nb").success();
    until("the copy", PATIENCE, || is_all_remote(broker.bootstrap(), "t").then_some(()));
    broker.terminate();

    let settings = [(INTERVAL.0, "3600000"), METADATA_PARTITIONS];
    let [interval, partitions] = settings.map(|(key, value)| format!("--override={key}={value}"));
    let broker = Klamm::spawn_with(data.path(), &["--remote", &url, &interval, &partitions], Vec::new());
    let broker = broker.expect("klamm starts");
    assert_eq!(values(&broker), ["a", "b"]);
    let disable = "configs --alter --topic t --add-config remote.storage.enable=false,remote.log.delete.on.disable=true";
    let _ = tool(broker.bootstrap(), disable, "").success();
    let enable = "configs --alter --topic t --add-config remote.storage.enable=true";
    let _ = tool(broker.bootstrap(), enable, "").success();
    until("the deletion", PATIENCE, || (offsets(broker.bootstrap(), "t", "earliest") == [2]).then_some(()));
    let _ = tool(broker.bootstrap(), "console-producer --topic t", "c").success();
    drop(broker);

    // A start replays the metadata in which the topic was disabled.
    let mut broker = start(&url, data.path(), Vec::new());
    until("the copy", PATIENCE, || is_all_remote(broker.bootstrap(), "t").then_some(()));
    broker.terminate();
    assert_eq!(values(&start(&url, data.path(), Vec::new())), ["c"]);
}
