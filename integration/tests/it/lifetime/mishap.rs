//! Steps in which one node of a healthy cluster fails halfway: it has a twin, or its disk is hung, damaged, old or missing.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use integration::cluster::client::Routes;
use integration::cluster::fault::Fault;
use integration::cluster::{Cluster, Voters};
use integration::committed::read_from;

use super::client::file;
use super::health::{await_controller, page};
use super::life::{Life, ORDERS, PACE, note, within};
use super::model::{ARCHIVE, Checked, ensure};

#[derive(Clone, Copy, Debug)]
pub enum Mishap {
    HungController,
    ReplacedNodeReturns,
    FlippedBit,
    RolledBackVolume,
    MissingVolume,
}

pub const MISHAPS: [Mishap; 5] = [
    Mishap::HungController,
    Mishap::ReplacedNodeReturns,
    Mishap::FlippedBit,
    Mishap::RolledBackVolume,
    Mishap::MissingVolume,
];

/// With these, the first fetch of a follower outlasts the step, as if it had much to copy.
const SLOW_COPY: [&str; 4] = [
    "--override=replica.fetch.min.bytes=1000000000",
    "--override=replica.fetch.wait.max.ms=600000",
    "--override=replica.lag.time.max.ms=600000",
    "--override=replica.socket.timeout.ms=600000",
];
/// Time after which the operator stops a node that neither serves nor exits.
const START_TIME: Duration = Duration::from_secs(12);

/// Partitions of a topic that have a replica on this node, and whether that is in sync.
fn replicas_on(routes: &Routes, topic: &str, id: i32) -> Checked<Vec<(i32, bool)>> {
    let partitions = routes.partitions(topic).ok_or("no metadata")?.into_iter();
    Ok(partitions
        .filter(|one| one.replicas.contains(&id))
        .map(|one| (one.index, one.in_sync.contains(&id)))
        .collect())
}

/// Number of records that the replica on this node serves from an offset on.
fn read(cluster: &Cluster, id: i32, topic: &str, index: i32, offset: i64) -> Checked<usize> {
    let replica = &mut cluster.routes().open(&cluster.node(id).address())?;
    Ok(read_from(replica, topic, index, offset)?.records.len())
}

/// Flips a bit in each copy of a large value. Returns their number.
fn flip(store: &Path, value: u64, bit: u64) -> Checked<usize> {
    let (text, mut copies) = (format!("{value} "), 0);
    for entry in fs::read_dir(store)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "blob") {
            // After a burst, the files are too large for a search by unoptimized code.
            let found = Command::new("grep").env("LC_ALL", "C").args(["-Fabo", &text]).arg(&path).output()?;
            for line in String::from_utf8(found.stdout)?.lines() {
                let at = line.split_once(':').ok_or("no offset")?.0.parse()?;
                File::options()
                    .write(true)
                    .open(&path)?
                    .write_all_at(&[text.as_bytes()[0] ^ 1 << bit], at)?;
                copies += 1;
            }
        }
    }
    Ok(copies)
}

/// Makes a directory a copy of another one. It may be a mount point.
fn copy_over(from: &Path, to: &Path) {
    let script = r#"mkdir -p "$2" && find "$2" -mindepth 1 -delete && cp -a "$1/." "$2" && sync -f "$2""#;
    let status = Command::new("sh").args(["-c", script, "sh"]).args([from, to]).status();
    assert!(status.expect("a shell").success(), "cannot copy {}", from.display());
}

impl Life {
    /// Returns false if this cluster cannot survive any of this life's mishaps.
    pub fn suffer_mishap(&mut self, cluster: &mut Cluster) -> bool {
        let id = self.random.pick(self.brokers(cluster));
        let is_possible = |mishap: &Mishap| match mishap {
            Mishap::ReplacedNodeReturns => self.may_move(cluster, id),
            Mishap::HungController => self.controllers(cluster).len() > 2,
            Mishap::FlippedBit => true,
            Mishap::RolledBackVolume | Mishap::MissingVolume => self.has_quorum_without(cluster, id),
        };
        let mut possible = Vec::from_iter(MISHAPS.into_iter().filter(is_possible));
        possible.retain(|mishap| self.replicas > 1 && self.setup.faults.contains(&format!("{mishap:?}")));
        let Some(mishap) = self.random.choose(possible) else { return false };
        self.await_health(cluster);
        let id = if matches!(mishap, Mishap::HungController) { await_controller(cluster) } else { id };
        note(format!("{mishap:?}"), format!("node {id}"));
        match mishap {
            Mishap::HungController => {
                Fault::Hung.begin(cluster, &[id]);
                self.check_during(cluster, &[(Fault::Hung, id)]);
                Fault::Hung.end(cluster, id);
            }
            Mishap::ReplacedNodeReturns => self.replace_paused_node(cluster, id),
            Mishap::FlippedBit => self.flip_bit(cluster, id),
            Mishap::RolledBackVolume => self.roll_back(cluster, id),
            Mishap::MissingVolume => self.start_without_volume(cluster, id),
        }
        self.settle(cluster);
        true
    }

    fn routes_around(&self, cluster: &Cluster, id: i32) -> Routes {
        cluster.routes_to(self.members.iter().copied().filter(|other| *other != id))
    }

    /// The old process resumes while its replacement copies. It must retire, and not vouch for the replacement.
    fn replace_paused_node(&mut self, cluster: &mut Cluster, id: i32) {
        let others = self.routes_around(cluster, id);
        let await_listing = |cluster: &mut Cluster, what, expected| {
            within(cluster, what, |_| {
                others.each_broker().iter().try_for_each(|other| {
                    let brokers = other.brokers().ok_or("no metadata")?;
                    ensure(brokers.contains(&id) == expected, || format!("the brokers are {brokers:?}"))
                })
            });
        };
        self.model.lose_disk(cluster, id);
        cluster.freeze(id);
        await_listing(cluster, "the fencing of the paused node", false);
        let mut old = cluster.supersede(id);
        let options = &mut cluster.node_mut(id).options;
        // The old process still has that port.
        options.retain(|option| !option.starts_with("--schema-registry"));
        if !self.random.one_in(3) {
            options.extend(SLOW_COPY.map(str::to_owned));
        }
        self.join(cluster, id);
        await_listing(cluster, "the replacement", true);
        thread::sleep(Duration::from_millis(self.random.below(2_000)));
        note("Resume", format!("the replaced process of node {id}"));
        old.signal("CONT");
        let status = within(cluster, "the replaced process to retire", |cluster| {
            let status = old.ended();
            for (index, _) in replicas_on(&others, ARCHIVE, id)?.into_iter().filter(|(_, in_sync)| *in_sync) {
                within(cluster, "the records of a replica in the ISR", |cluster| {
                    let records = read(cluster, id, ARCHIVE, index, 0)?;
                    ensure(records > 0, || format!("the replacement has no record of {ARCHIVE}-{index}"))
                });
            }
            Ok(status.ok_or("it still runs")?)
        });
        assert_eq!(status.code(), Some(3), "exit code of the replaced process");
        // Clients and files have the old address.
        cluster.terminate(id);
        cluster.node_mut(id).inherit(&old);
        cluster.reconfigure(&[id], |layout| layout);
        self.set_options(cluster);
        cluster.launch(id);
    }

    /// A consumer meets a damaged record. Only that replica may leave the ISR, and it must be repaired.
    fn flip_bit(&mut self, cluster: &mut Cluster, id: i32) {
        let (others, mut records) = (self.routes_around(cluster, id), Vec::new());
        for (name, topic) in
            self.model.topics.iter().filter(|(_, topic)| topic.replicas > 1 && !topic.is_lost)
        {
            for (index, _) in within(cluster, name, |_| replicas_on(&others, name, id)) {
                let last = topic.partitions[usize::try_from(index).expect("an index")].last_large();
                records.extend(last.map(|(offset, value)| (name.clone(), index, offset, value)));
            }
        }
        let (bit, is_interrupted) = (self.random.below(8), self.random.one_in(3));
        cluster.terminate(id);
        // Compaction or tiering may have removed a record from the disk.
        let store = cluster.node(id).data().join("store");
        let flipped = self
            .values
            .shuffled(records)
            .into_iter()
            .find(|(.., value)| flip(&store, *value, bit).expect("a store") > 0);
        cluster.launch(id);
        if let Some((topic, index, offset, _)) = flipped {
            note("Damage", format!("offset {offset} of {topic}-{index}"));
            self.damaged.insert(id);
            self.await_health(cluster);
            if read(cluster, id, &topic, index, offset).is_err() && is_interrupted {
                note("Restart", format!("node {id}, with SIGKILL"));
                cluster.kill9(id);
                cluster.launch(id);
            }
            within(cluster, "the repair of only the damaged replica", |cluster| {
                let repaired = read(cluster, id, &topic, index, offset);
                let is_spared = replicas_on(&others, ORDERS, id)?.iter().all(|(_, in_sync)| *in_sync);
                ensure(is_spared, || format!("node {id} is out of the ISR of the undamaged topic {ORDERS}"))?;
                repaired
            });
        }
    }

    /// Ends the writes to topics with one replica for this step. They must keep what they have.
    fn spare_single_replicas(&mut self) {
        self.model.topics.values_mut().for_each(|topic| topic.is_changing |= topic.replicas == 1);
    }

    /// The node starts from a copy that is older than its last start, and perhaps than tombstones that are gone.
    fn roll_back(&mut self, cluster: &mut Cluster, id: i32) {
        let (data, copy) = (cluster.node(id).data(), file("volume"));
        self.spare_single_replicas();
        cluster.terminate(id);
        copy_over(&data, copy.as_ref());
        cluster.launch(id);
        self.await_health(cluster);
        let lasts_ms = self.random.pick([1_500, 9_000]);
        self.write_for(cluster, &[], lasts_ms);
        self.await_health(cluster);
        cluster.terminate(id);
        copy_over(copy.as_ref(), &data);
        note("Restart", format!("node {id}, from the copy"));
        cluster.launch(id);
    }

    /// The node starts once with an empty directory. It may refuse that, or stand in for itself.
    fn start_without_volume(&mut self, cluster: &mut Cluster, id: i32) {
        self.spare_single_replicas();
        cluster.terminate(id);
        // An empty voter must not help elect a leader.
        await_controller(cluster);
        // The production checklist keeps the first node from founding another cluster.
        if self.setup.voters == Voters::Founded && cluster.node(id).join.is_none() {
            cluster.node_mut(id).options.push("--override=klamm.cluster.auto.create=false".to_owned());
        }
        let lasts_ms = self.random.pick([0, 3_000]);
        cluster.without_volume(id, |cluster| {
            let (began, mut status) = (Instant::now(), None);
            cluster.launch(id);
            while status.is_none() && page(cluster, id, "/readyz").is_err() && began.elapsed() < START_TIME {
                thread::sleep(PACE);
                status = cluster.node_mut(id).ended();
            }
            if let Some(status) = status {
                note("RefusedStart", format!("node {id}"));
                assert_eq!(status.code(), Some(1), "exit code of node {id}");
                cluster.kill9(id);
            } else {
                note("StandIn", format!("node {id}"));
                self.write_for(cluster, &[], lasts_ms);
                cluster.terminate(id);
            }
        });
        self.set_options(cluster);
        cluster.launch(id);
    }
}
