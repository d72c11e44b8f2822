//! No schema id is given twice or lost while clients register on three nodes, and the leader of `_schemas` is killed or
//! frozen.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use integration::cluster::{Cluster, Kind, Layout, Voters};
use integration::{http, report};
use serde_json::{Value, json};

const TOPIC: &str = "_schemas";

/// State that the clients share with the test.
#[derive(Default)]
struct Clients {
    urls: Mutex<BTreeMap<i32, String>>,
    /// The response to each acknowledged registration, by its id.
    acknowledged: Mutex<BTreeMap<i64, Value>>,
    /// Acknowledgements by node.
    counts: [AtomicUsize; 4],
    is_done: AtomicBool,
}

impl Clients {
    fn url(&self, node: i32) -> String {
        self.urls.lock().expect("no client has panicked")[&node].clone()
    }

    /// Waits until a node that was launched has announced a registry that responds.
    fn find(&self, cluster: &mut Cluster, node: i32) {
        let url = cluster.until("the ready line", |cluster| {
            let log = cluster.node(node).log_text();
            let url = log.rsplit_once(" schema-registry=")?.1.split_once(' ')?.0.to_owned();
            http::get(&url).map(|_| url)
        });
        self.urls.lock().expect("no client has panicked").insert(node, url);
    }

    /// Registers new schemas on one node. One whose request failed is not repeated.
    fn run(&self, node: i32) {
        for number in (0..).take_while(|_| !self.is_done.load(Ordering::Relaxed)) {
            let schema = json!({"type": "fixed", "name": format!("N{node}_{number}"), "size": 1});
            let url = format!("{}/subjects/s{node}-{number}/versions", self.url(node));
            match http::call("POST", &url, Some(&json!({"schema": schema.to_string()}))) {
                Ok(answer) if answer.status == 200 => {
                    let id = answer.json()["id"].as_i64().expect("an id");
                    let other =
                        self.acknowledged.lock().expect("no client has panicked").insert(id, answer.json());
                    assert_eq!(other, None, "id {id} was given twice");
                    self.count(node).fetch_add(1, Ordering::Relaxed);
                }
                Ok(answer) => assert!(answer.status >= 500, "{answer:?}"),
                Err(_) => thread::sleep(Duration::from_millis(20)),
            }
        }
    }

    fn count(&self, node: i32) -> &AtomicUsize {
        &self.counts[usize::try_from(node).expect("a node id")]
    }

    /// Waits for new acknowledgements from all nodes but one.
    fn await_progress(&self, cluster: &mut Cluster, except: i32) {
        for node in (1..=3).filter(|node| *node != except) {
            let goal = self.count(node).load(Ordering::Relaxed) + 5;
            cluster
                .until("registrations", |_| (self.count(node).load(Ordering::Relaxed) >= goal).then_some(()));
        }
    }
}

/// Ends the clients, also if the test panics.
struct Done<'a>(&'a Clients);

impl Drop for Done<'_> {
    fn drop(&mut self) {
        self.0.is_done.store(true, Ordering::Relaxed);
    }
}

fn leader(cluster: &mut Cluster) -> i32 {
    cluster.until("a leader", |cluster| {
        Some(cluster.routes().partitions(TOPIC)?.first()?.leader).filter(|id| *id > 0)
    })
}

#[test]
fn ids_survive_the_loss_of_the_leader() {
    let mut layout = Layout::three(Kind::Klamm, Voters::Fixed).quick();
    layout.environment.push(("KLAMM_SCHEMA_REGISTRY", "127.0.0.1:0".to_owned()));
    let (mut cluster, clients) = (Cluster::start(layout), &Clients::default());
    (1..=3).for_each(|node| clients.find(&mut cluster, node));
    thread::scope(|scope| {
        let _done = Done(clients);
        for node in 1..=3 {
            scope.spawn(move || clients.run(node));
        }
        clients.await_progress(&mut cluster, 0);
        let killed = leader(&mut cluster);
        cluster.kill9(killed);
        clients.await_progress(&mut cluster, killed);
        cluster.launch(killed);
        clients.find(&mut cluster, killed);
        cluster.await_in_sync(TOPIC);
        // It wakes up as a stale leader with a stale decision.
        let frozen = leader(&mut cluster);
        cluster.freeze(frozen);
        clients.await_progress(&mut cluster, frozen);
        cluster.thaw(frozen);
        clients.await_progress(&mut cluster, 0);
    });
    let acknowledged = clients.acknowledged.lock().expect("no client has panicked");
    for node in 1..=3 {
        let mut stored = BTreeMap::new();
        for offset in (0..=acknowledged.len()).step_by(1_000) {
            let page =
                http::get(&format!("{}/schemas?offset={offset}", clients.url(node))).expect("a list").json();
            for schema in page.as_array().expect("a list") {
                let other = stored.insert(schema["id"].as_i64().expect("an id"), schema["schema"].clone());
                assert_eq!(other, None, "{schema}");
            }
        }
        for (id, response) in acknowledged.iter() {
            assert_eq!(stored.get(id), Some(&response["schema"]), "id {id} on node {node}");
        }
        assert!(!cluster.node(node).log_text().contains("unreadable"), "two records have one id");
    }
    report(&format!("{} schemas were registered", acknowledged.len()));
}
