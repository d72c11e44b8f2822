//! Steps in which a healthy cluster fails halfway: a node has a twin, a disk is hung, failed, full, damaged, old or missing, or
//! coordinators lose their state.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::Duration;

use integration::cluster::Cluster;
use integration::cluster::client::Routes;
use integration::cluster::fault::Fault;
use integration::committed::read_from;
use integration::transactions::Progress;
use kafka_protocol::messages::MetadataRequest;

use super::client::{Security, file};
use super::health::{await_controller, write_metadata};
use super::life::{DAMAGED, Life, ORDERS, note, within};
use super::model::{ARCHIVE, Checked, ensure};
use super::residents::VISITS;
use super::wrong_input::{StartOutcome, watch_starts};

#[derive(Clone, Copy, Debug)]
pub enum Mishap {
    HungController,
    ReplacedNodeReturns,
    FlippedBit,
    RolledBackVolume,
    MissingVolume,
    FailedStore,
    FullDisks,
    MovedCoordinators,
    CutOff,
    WrongClock,
    LostVolumes,
    LostEnvironment,
}

/// Those that have several variants, or that must hit a request in flight, are listed twice.
pub const MISHAPS: [Mishap; 18] = [
    Mishap::HungController,
    Mishap::ReplacedNodeReturns,
    Mishap::FlippedBit,
    Mishap::FlippedBit,
    Mishap::RolledBackVolume,
    Mishap::MissingVolume,
    Mishap::FailedStore,
    Mishap::FailedStore,
    Mishap::FullDisks,
    Mishap::FullDisks,
    Mishap::MovedCoordinators,
    Mishap::MovedCoordinators,
    Mishap::CutOff,
    Mishap::CutOff,
    Mishap::WrongClock,
    Mishap::WrongClock,
    Mishap::LostVolumes,
    Mishap::LostEnvironment,
];

/// With these, the first fetch of a follower outlasts the step, as if it had much to copy.
const SLOW_COPY: [&str; 4] = [
    "--override=replica.fetch.min.bytes=1000000000",
    "--override=replica.fetch.wait.max.ms=600000",
    "--override=replica.lag.time.max.ms=600000",
    "--override=replica.socket.timeout.ms=600000",
];
/// With these, a new node needs the newest records of the metadata log, as no snapshot has them.
const RARE_SNAPSHOTS: [&str; 2] = [
    "--override=metadata.log.max.snapshot.interval.ms=86400000",
    "--override=metadata.log.max.record.bytes.between.snapshots=1000000000",
];
/// Longest time for which a node keeps a new record in memory, with a margin.
const CACHED_MS: u64 = 32_000;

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

/// Flips a bit in each copy of a text in the blob files. Returns their number.
fn flip(store: &Path, text: &str, bit: u64) -> Checked<usize> {
    let mut copies = 0;
    for entry in fs::read_dir(store)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "blob") {
            // After a burst, the files are too large for a search by unoptimized code.
            let found = Command::new("grep").env("LC_ALL", "C").args(["-Fabo", text]).arg(&path).output()?;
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
    pub fn suffer_mishap(&mut self, cluster: &mut Cluster, transactions: &Progress<'_>) -> bool {
        let id = self.random.pick(self.brokers(cluster));
        let is_possible = |mishap: &Mishap| match mishap {
            Mishap::FullDisks => true,
            Mishap::LostEnvironment => self.setup.security != Security::None,
            Mishap::LostVolumes => self.members.len() > 1,
            _ if self.replicas == 1 => false,
            // Two clocks cannot outvote each other, and certificates are valid only for some time.
            Mishap::WrongClock => self.members.len() > 2 && self.setup.security != Security::Tls,
            Mishap::ReplacedNodeReturns => self.may_move(cluster, id),
            Mishap::HungController => self.controllers(cluster).len() > 2,
            Mishap::FlippedBit | Mishap::MovedCoordinators => true,
            // It may hit any broker.
            Mishap::FailedStore | Mishap::CutOff => {
                self.brokers(cluster).iter().all(|id| self.has_quorum_without(cluster, *id))
            }
            Mishap::RolledBackVolume | Mishap::MissingVolume => self.has_quorum_without(cluster, id),
        };
        let mut possible = Vec::from_iter(MISHAPS.into_iter().filter(is_possible));
        possible.retain(|mishap| self.setup.faults.contains(&format!("{mishap:?}")));
        let Some(mishap) = self.random.choose(possible) else { return false };
        self.await_health(cluster);
        let id = match mishap {
            Mishap::HungController => await_controller(cluster),
            Mishap::FailedStore | Mishap::CutOff => self.await_host_of_resident(cluster),
            Mishap::ReplacedNodeReturns
            | Mishap::FlippedBit
            | Mishap::RolledBackVolume
            | Mishap::MissingVolume
            | Mishap::FullDisks
            | Mishap::WrongClock
            | Mishap::LostVolumes
            | Mishap::LostEnvironment
            | Mishap::MovedCoordinators => id,
        };
        note(format!("{mishap:?}"), format!("node {id}"));
        match mishap {
            Mishap::HungController => self.fail_over(cluster, Fault::Hung, id),
            Mishap::FailedStore => self.fail_over(cluster, Fault::OverQuota, id),
            Mishap::CutOff => self.cut_off(cluster, id),
            Mishap::WrongClock => self.falsify_clock(cluster, id),
            Mishap::LostVolumes => self.lose_volumes(cluster),
            Mishap::LostEnvironment => self.lose_environment(cluster, id),
            Mishap::FullDisks => self.fill_disks(cluster, id),
            Mishap::MovedCoordinators => self.move_coordinators(cluster, transactions),
            Mishap::ReplacedNodeReturns => self.replace_paused_node(cluster, id),
            Mishap::FlippedBit => {
                if self.random.one_in(2) && self.controllers(cluster).len() > 2 {
                    self.flip_metadata_bit(cluster);
                } else {
                    self.flip_bit(cluster, id);
                }
            }
            Mishap::RolledBackVolume => self.roll_back(cluster, id),
            Mishap::MissingVolume => self.start_without_volume(cluster, id),
        }
        self.settle(cluster);
        true
    }

    /// Returns a broker to which a resident is connected.
    fn await_host_of_resident(&mut self, cluster: &mut Cluster) -> i32 {
        self.residents.await_writes(cluster);
        let partitions = within(cluster, VISITS, |cluster| {
            Ok(cluster.routes().partitions(VISITS).ok_or("no metadata")?)
        });
        self.random.pick(partitions).leader
    }

    /// The fault lasts until other nodes have taken the node's roles and clients.
    fn fail_over(&mut self, cluster: &mut Cluster, fault: Fault, id: i32) {
        fault.begin(cluster, &[id]);
        self.check_during(cluster, &[(fault, id)]);
        fault.end(cluster, id);
    }

    /// Real clients ask for metadata where they are connected, so a node that the others have fenced must not keep them.
    fn cut_off(&mut self, cluster: &mut Cluster, id: i32) {
        let controller = await_controller(cluster);
        let is_total = self.random.one_in(2) || controller == id;
        let fault = if is_total { Fault::Isolated } else { Fault::TwoWay(controller) };
        let mut client = within(cluster, "a connection", |cluster| {
            Ok(cluster.routes().open(&cluster.node(id).address())?)
        });

        fault.begin(cluster, &[id]);
        self.check_during(cluster, &[(fault, id)]);
        let others = self.routes_around(cluster, id);
        within(cluster, "a node that is cut off to give up its clients", |_| {
            let answers = client.call(12, &MetadataRequest::default()).is_ok();
            let is_listed = || others.brokers().is_some_and(|brokers| brokers.contains(&id));
            ensure(!answers || is_listed(), || {
                format!("node {id} is fenced, and still serves its old metadata")
            })
        });
        fault.end(cluster, id);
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
            .find(|(.., value)| flip(&store, &format!("{value} "), bit).expect("a store") > 0);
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

    /// A new node meets a damaged record in the metadata log of the active controller. It must get the metadata all the same.
    fn flip_metadata_bit(&mut self, cluster: &mut Cluster) {
        cluster.nodes.iter_mut().for_each(|node| node.options.extend(RARE_SNAPSHOTS.map(str::to_owned)));
        self.restart_all(cluster);

        // The list is long enough for a blob file.
        let mark = format!("{:09}:", self.random.below(1_000_000_000));
        let others = Vec::from_iter((100_000..100_200).map(|partition| format!("{partition}:1000")));
        let list = format!("{},1{mark}1000", others.join(","));
        let broker = self.brokers(cluster)[0];
        for list in [&*list, ""] {
            within(cluster, "a metadata change", |cluster| {
                write_metadata(cluster, broker, "leader.replication.throttled.replicas", list)
            });
        }

        // Then the record is only in a file.
        self.write_for(cluster, &[], CACHED_MS);
        self.await_health(cluster);
        let id = await_controller(cluster);
        let store = cluster.node(id).data().join("store");
        let reports = cluster.node(id).log_text().matches(DAMAGED).count();
        if within(cluster, "a search of the store", |_| flip(&store, &format!("1{mark}"), 0)) > 0 {
            note("MetadataDamage", format!("on node {id}"));
            self.damaged.insert(id);
        }

        let replaced = self.random.pick(self.controllers(cluster).into_iter().filter(|other| *other != id));
        note("ReplaceDisk", format!("node {replaced}"));
        self.model.lose_disk(cluster, replaced);
        cluster.kill9(replaced);
        cluster.replace_disk(replaced);
        self.join(cluster, replaced);
        self.await_health(cluster);

        // After an election nobody may have read the record, and the node would rightly refuse its next start.
        if cluster.node(id).log_text().matches(DAMAGED).count() == reports {
            within(cluster, "a search of the store", |_| flip(&store, &format!("0{mark}"), 0));
        }
        self.set_options(cluster);
        self.restart_all(cluster);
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
        let lasts_ms = self.random.pick([0, 3_000]);
        cluster.without_volume(id, |cluster| {
            cluster.launch(id);
            if watch_starts(cluster, &[id]) != [StartOutcome::Refused] {
                note("StandIn", format!("node {id}"));
                self.write_for(cluster, &[], lasts_ms);
                cluster.terminate(id);
            }
        });
        cluster.launch(id);
    }
}
