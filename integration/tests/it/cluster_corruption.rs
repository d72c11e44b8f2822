//! A flipped bit in the WAL of one node loses nothing that a cluster has acknowledged, even if all nodes are killed.

use std::fs;
use std::process::Command;

use integration::cluster::client::{Reader, commit, committed};
use integration::cluster::{Cluster, Kind, Layout, Voters};
use integration::faults::Faults;
use integration::load::{Identity, Shape, produce};
use integration::{binary, report};

/// Partitions of each topic. Each node leads one of them, and follows the two others.
const PARTITIONS: i32 = 3;
const BATCHES: i32 = 10;
const BATCH_RECORDS: i32 = 2;
const GROUP: &str = "readers";
/// Limit of rounds for one case. A round damages nothing if the header of a WAL block splits its marker.
const ATTEMPTS: usize = 5;

const UNCLEAN: &str = "unclean shutdown, the latest writes may be missing";
const CATCHING_UP: &str = "not participating in elections until caught up";
const HANDED_OVER: &str = "handed partition over";

/// First write that the damaged node loses.
#[derive(Clone, Copy, Debug)]
enum Lost {
    /// Creation of the topic, which was fsynced.
    Topic,
    Records,
}

/// Start of the damaged node, relative to the others.
#[derive(Clone, Copy, Debug)]
enum Start {
    /// It runs before the others start.
    First,
    Together,
    /// The others have a quorum and are registered before.
    Last,
}

/// Cluster with the topics that it has acknowledged.
struct Test {
    cluster: Cluster,
    topics: Vec<String>,
    /// Owns the library that the nodes preload.
    _faults: Faults,
}

impl Test {
    fn start(layout: Layout) -> Self {
        // On a slow machine, a timed flush would empty the WAL before every kill.
        let faults = Faults::new();
        let layout = Layout { environment: faults.without_timed_flushes(), ..layout };
        Self {
            cluster: Cluster::start(layout.quick().with("replica.fetch.backoff.ms", "100")),
            topics: Vec::new(),
            _faults: faults,
        }
    }

    fn ids(&self) -> Vec<i32> {
        self.cluster.nodes.iter().map(|node| node.id).collect()
    }

    /// Creates a topic, fills it and commits an offset. Returns bytes of the write that is to be lost.
    fn write(&mut self, lost: Lost) -> String {
        let producer = u16::try_from(self.topics.len()).expect("few topics");
        let topic = format!("round-{producer}-records");
        let replicas = i16::try_from(self.cluster.nodes.len()).expect("few nodes");
        self.cluster.routes().create_topic(&topic, PARTITIONS, replicas, &[]);
        self.cluster.await_in_sync(&topic);
        let shape = Shape {
            topic: topic.clone(),
            partitions: PARTITIONS,
            batch_records: BATCH_RECORDS,
            value_bytes: 50,
        };
        for (batch, partition) in
            (0..BATCHES).flat_map(|batch| (0..PARTITIONS).map(move |index| (batch, index)))
        {
            self.cluster.until("an acknowledgement", |cluster| {
                let mut leader = cluster.routes().leader(&topic, partition).ok()?;
                let first = Identity { producer, count: batch * BATCH_RECORDS };
                (produce(&mut leader, &shape, partition, first).ok()?.0 == 0).then_some(())
            });
        }
        self.cluster.until("a committed offset", |cluster| {
            let mut coordinator = cluster.routes().coordinator(GROUP).ok()?;
            commit(&mut coordinator, GROUP, &topic, BATCHES.into()).ok()?.then_some(())
        });
        self.cluster.await_in_sync("__consumer_offsets");
        self.topics.push(topic.clone());
        match lost {
            Lost::Topic => topic,
            Lost::Records => format!("producer={producer} count=0 "),
        }
    }

    fn kill_all(&mut self) {
        // No node may react to the end of another one.
        self.ids().into_iter().for_each(|id| self.cluster.freeze(id));
        self.ids().into_iter().for_each(|id| self.cluster.kill9(id));
    }

    /// Flips a bit where the newest WAL of a node has these bytes first; returns false if it does not have them.
    fn flip(&self, id: i32, marker: &str) -> bool {
        let files = fs::read_dir(self.cluster.node(id).data().join("store")).expect("the node has a store");
        let paths = files.map(|file| file.expect("the store can be listed").path());
        let wal =
            paths.filter(|path| path.extension().is_some_and(|kind| kind == "log")).max().expect("a WAL");
        let mut bytes = fs::read(&wal).expect("the WAL can be read");
        let Some(at) = bytes.windows(marker.len()).position(|window| window == marker.as_bytes()) else {
            return false;
        };
        bytes[at] ^= 1;
        fs::write(&wal, bytes).expect("the WAL can be written");
        true
    }

    fn count(&self, id: i32, text: &str) -> usize {
        self.cluster.node(id).log_text().matches(text).count()
    }

    /// Starts nodes, and waits until each one has logged this text once more.
    fn launch_until(&mut self, ids: &[i32], text: &str) {
        let before: Vec<usize> = ids.iter().map(|id| self.count(*id, text)).collect();
        ids.iter().for_each(|id| self.cluster.launch(*id));
        for (id, before) in ids.iter().zip(before) {
            self.cluster.until(&format!("node {id} to log {text:?}"), |cluster| {
                (cluster.node(*id).log_text().matches(text).count() > before).then_some(())
            });
        }
    }

    /// Writes, kills all nodes, and damages the nodes that `choose` returns. Repeats that until it has hit their WALs.
    fn damage(&mut self, lost: Lost, choose: impl Fn(&mut Cluster) -> Vec<i32>) -> Vec<i32> {
        for _ in 0..ATTEMPTS {
            let marker = self.write(lost);
            let damaged = choose(&mut self.cluster);
            self.kill_all();
            if damaged.iter().all(|id| self.flip(*id, &marker)) {
                return damaged;
            }
            // A second flip restores the bit.
            let flipped = format!("{}{}", char::from(marker.as_bytes()[0] ^ 1), &marker[1..]);
            for id in damaged {
                self.flip(id, &flipped);
            }
            self.launch_until(&self.ids(), "klamm ready");
        }
        panic!("no WAL had the write in {ATTEMPTS} rounds");
    }

    fn round(&mut self, is_controller: bool, lost: Lost, start: Start) {
        let choose = |cluster: &mut Cluster| {
            let controller = cluster.controller();
            vec![if is_controller { controller } else { controller % 3 + 1 }]
        };
        let damaged = self.damage(lost, choose)[0];
        let others = [damaged % 3 + 1, (damaged + 1) % 3 + 1];
        let before = self.count(damaged, UNCLEAN) + self.count(damaged, CATCHING_UP);
        match start {
            Start::First => {
                self.launch_until(&[damaged], UNCLEAN);
                others.into_iter().for_each(|id| self.cluster.launch(id));
            }
            Start::Together => self.ids().into_iter().for_each(|id| self.cluster.launch(id)),
            Start::Last => {
                self.launch_until(&others, "registered broker");
                self.cluster.launch(damaged);
            }
        }
        self.cluster.await_brokers();
        self.check();
        let after = self.count(damaged, UNCLEAN) + self.count(damaged, CATCHING_UP);
        assert!(after > before, "node {damaged} reports its loss: {is_controller} {lost:?} {start:?}");
    }

    /// Checks that all replicas are in sync, and have everything that was acknowledged.
    fn check(&mut self) {
        self.cluster.await_in_sync("__consumer_offsets");
        let running: Vec<i32> = self.ids().into_iter().filter(|id| self.cluster.node(*id).is_up()).collect();
        for topic in &self.topics {
            self.cluster.await_in_sync(topic);
            for (id, partition) in running.iter().flat_map(|id| (0..PARTITIONS).map(move |index| (id, index)))
            {
                self.cluster.until(&format!("all records of {topic}-{partition} on node {id}"), |cluster| {
                    let mut reader = Reader::of_replica(topic, partition, cluster.node(*id).address());
                    let records = reader.read(&mut cluster.routes(), 0)?.records;
                    let has = |count| records.iter().any(|(_, identity)| identity.count == count);
                    (0..BATCHES * BATCH_RECORDS).all(has).then_some(())
                });
            }
            let (offset, _) = self.cluster.until("the committed offset", |cluster| {
                committed(&mut cluster.routes().coordinator(GROUP).ok()?, GROUP, topic).ok()?
            });
            assert_eq!(offset, i64::from(BATCHES), "{topic}");
        }
        for id in self.ids() {
            assert_eq!(self.count(id, "truncating committed records"), 0, "node {id}");
        }
    }
}

fn survives_a_flipped_bit(min_isr: &str, voters: Voters) {
    let mut test = Test::start(Layout::three(Kind::Klamm, voters).with("min.insync.replicas", min_isr));
    for (is_controller, lost, start) in [
        (true, Lost::Records, Start::Last),
        (false, Lost::Topic, Start::Last),
        (true, Lost::Topic, Start::First),
        (false, Lost::Records, Start::First),
        (true, Lost::Topic, Start::Together),
        (false, Lost::Records, Start::Together),
    ] {
        test.round(is_controller, lost, start);
    }
    let handovers: usize = test.ids().into_iter().map(|id| test.count(id, HANDED_OVER)).sum();
    report(&format!("min.insync.replicas={min_isr}: {} rounds, {handovers} handovers", test.topics.len()));
}

#[test]
fn a_flipped_bit_on_one_node_loses_nothing_with_min_isr_1() {
    survives_a_flipped_bit("1", Voters::Initial);
}

#[test]
fn a_flipped_bit_on_one_node_loses_nothing_with_min_isr_2() {
    survives_a_flipped_bit("2", Voters::Fixed);
}

#[test]
fn a_damaged_majority_waits_until_the_intact_node_is_recovered() {
    let mut test = Test::start(Layout::three(Kind::Klamm, Voters::Initial));
    let damaged = test.damage(Lost::Topic, |_| vec![1, 2]);
    test.launch_until(&damaged, CATCHING_UP);
    test.launch_until(&[3], "quorum has no leader");
    test.kill_all();
    let recover = |id: i32, arguments: &[&str]| {
        let mut command = Command::new(binary());
        command.arg("recover").arg("--config").arg(test.cluster.node(id).properties()).args(arguments);
        let output = command.output().expect("klamm can be started");
        assert!(output.status.success(), "{output:?}");
        String::from_utf8_lossy(&output.stdout).contains("lost its latest writes")
    };
    assert!(recover(1, &[]), "the report names the damage");
    assert!(!recover(3, &["--accept-data-loss"]));
    test.cluster.launch(3);
    test.check();
}
