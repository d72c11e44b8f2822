//! The loss of a cluster, and its return from a backup or from one surviving node.

use std::fs;
use std::net::TcpStream;

use integration::Klamm;
use integration::cluster::work::Progress;
use integration::cluster::{Cluster, Layout, Voters};
use integration::committed::read_all;
use integration::faults::Condition;

use super::client::{file, insist, klamm};
use super::deletion::{PRESERVE, Undo};
use super::life::{Life, ORDERS, compare_transactions, note, within};
use super::operator::Action;
use super::setup::{COMBINED, MACHINES};

/// Number of backups that stay.
const KEPT: usize = 2;

/// Runs a command that must succeed.
fn expect(line: &str) -> String {
    klamm(line).unwrap_or_else(|error| panic!("klamm {line}: {error}"))
}

/// Checks that the older backups are gone, and that this has not damaged the others. Returns their ids.
fn verify_backups(may_lack_segments: bool) -> Vec<String> {
    let list = expect("backup backups --list");
    let ids: Vec<&str> =
        list.lines().filter_map(|line| line.split(' ').next()).filter(|id| id.ends_with('Z')).collect();
    assert!((1..=KEPT).contains(&ids.len()), "{list}");
    for id in &ids {
        if let Err(error) = klamm(&format!("backup backups --verify --id {id}")) {
            let lacks_segments =
                error.contains("nor in tiered storage") && error.contains("is verified, but");
            assert!(may_lack_segments && lacks_segments, "{error}");
        }
    }
    ids.into_iter().map(str::to_owned).collect()
}

/// Starts a copy of an older backup, with the original's backup job.
fn fork(id: &str) {
    note("ForkedCopy", format!("of backup {id}"));
    let report = expect(&format!("restore backups --id {id} --data-dir trial"));
    let node = format!("--override=node.id={}", restored_node(&report));
    let trial = Klamm::spawn_in(file("trial").as_ref(), &[&node]).expect("the copy starts");
    let refusal = klamm(&format!("backup backups --keep 1 -b {}", trial.bootstrap())).expect_err("a refusal");
    assert!(refusal.contains("--take-over"), "{refusal}");
}

fn restored_node(report: &str) -> i32 {
    report
        .split("Restored as node ")
        .nth(1)
        .and_then(|rest| rest.split(' ').next()?.parse().ok())
        .expect(report)
}

impl Life {
    /// Adds a backup. Returns the number of records of the continuous load that it must have.
    pub fn back_up(&self, cluster: &Cluster, progress: &Progress<'_>) -> u64 {
        note("Backup", "under load");
        let records = progress.records();
        insist(&format!("backup backups --keep {KEPT} --throttle 50M"), &self.bootstrap(cluster));
        records
    }

    pub fn restore(&mut self, cluster: &mut Cluster, records: u64) {
        let properties = fs::read_to_string(cluster.node(1).properties()).expect("a node's file");
        let may_lack_segments = properties.contains(&format!("{PRESERVE}=5000"));
        let ids = verify_backups(may_lack_segments);
        let deletes = !self.random.one_in(4);
        let adds_bucket = self.setup.tiering && self.random.one_in(2);
        if deletes {
            self.delete_by_mistake(
                cluster,
                ids.last().expect("a backup"),
                Undo { is_temporary: adds_bucket, may_lack_segments, orders: records },
            );
        }
        if let [older, _] = &ids[..] {
            fork(older);
        }
        assert_eq!(verify_backups(may_lack_segments), ids);
        let (machines, mut command) = (Vec::from_iter(1..=MACHINES), "restore backups".to_owned());
        if adds_bucket {
            note("RestoreWithBucket", "");
            command = format!("{command} --remote {}", file("bucket"));
        }
        // A restore refuses a static quorum of dedicated controllers.
        let members = if self.setup.voters == Voters::Fixed && self.setup.controllers == 0 {
            let voters = self.random.shuffled(self.controllers(cluster));
            note("RestoreStaticQuorum", format!("on the first of {voters:?}"));
            self.destroy(cluster, &machines);
            expect(&format!("{command} --config {}", cluster.node(voters[0]).properties().display()));
            voters
        } else {
            let id = restored_node(&expect("restore backups --data-dir restored"));
            note("Restore", format!("as node {id}"));
            self.forget_quorum(cluster, &machines);
            self.destroy(cluster, &machines);
            expect(&format!("{command} --data-dir {}", cluster.node(id).data().display()));
            vec![id]
        };
        if self.setup.tiering && !adds_bucket {
            fs::remove_file(file("bucket/klamm/owner")).expect("the lost cluster owns the bucket");
        }
        // The lost cluster has deleted segments since the backup.
        for topic in self.model.topics.values_mut().filter(|_| may_lack_segments) {
            topic.is_lost |= topic.expires() && topic.config.contains_key("remote.storage.enable");
        }
        self.rebuild(cluster, &members, records);
    }

    /// Loses all nodes but one, if that has a replica of the internal topics.
    pub fn maybe_recover(&mut self, cluster: &mut Cluster, records: u64) {
        if self.replicas > 1 && self.members.len() == self.replicas && self.random.one_in(2) {
            let id = self.random.pick(self.controllers(cluster));
            note("Recover", format!("node {id}"));
            self.await_health(cluster);
            let others = Vec::from_iter((1..=MACHINES).filter(|other| *other != id));
            self.forget_quorum(cluster, &others);
            self.destroy(cluster, &others);
            klamm(&format!("recover --data-dir {} --accept-data-loss", cluster.node(id).data().display()))
                .expect("a recovery");
            self.model.topics.values_mut().for_each(|topic| topic.is_lost |= topic.replicas < self.replicas);
            self.rebuild(cluster, &[id], records);
        }
    }

    /// Gives these machines files without a quorum.
    fn forget_quorum(&mut self, cluster: &mut Cluster, ids: &[i32]) {
        self.setup.voters = Voters::Founded;
        cluster.reconfigure(ids, |layout| Layout {
            voters: Voters::Founded,
            roles: vec![COMBINED; layout.roles.len()],
            ..layout
        });
        self.set_options(cluster);
    }

    /// Kills all nodes, and gives these machines empty disks.
    fn destroy(&self, cluster: &mut Cluster, ids: &[i32]) {
        self.members.iter().for_each(|id| cluster.freeze(*id));
        self.members.iter().for_each(|id| cluster.kill9(*id));
        for id in ids {
            cluster.wipe(*id);
            cluster.node_mut(*id).join = None;
            cluster.set_condition(*id, Condition::ClockOffset, 0);
        }
    }

    /// Starts the voters, of which only the first has data, and grows the cluster to at least three nodes.
    fn rebuild(&mut self, cluster: &mut Cluster, voters: &[i32], records: u64) {
        self.members = voters.iter().copied().collect();
        self.replicas = self.replicas.min(voters.len());
        self.model.topics.values_mut().for_each(|topic| topic.replicas = topic.replicas.min(voters.len()));
        let first = cluster.node(voters[0]).controller_address();
        cluster.launch(voters[0]);
        for id in &voters[1..] {
            cluster.until("the restored node to listen", |_| TcpStream::connect(&first).ok());
            cluster.node_mut(*id).options.push("--override=klamm.cluster.auto.create=true".to_owned());
            cluster.launch(*id);
        }
        self.set_options(cluster);
        let release = "configs --alter --broker-defaults --delete-config klamm.retention.hold.topics";
        insist(release, &self.bootstrap(cluster));
        self.settle(cluster);
        self.perform(cluster, &vec![Action::Join; 3_usize.saturating_sub(voters.len())]);
        self.perform(cluster, &[Action::Replicate, Action::RegisterSchema]);
        let found = within(cluster, ORDERS, |cluster| {
            Ok(read_all(&mut cluster.routes(), ORDERS).ok_or("a failed read")?)
        });
        let distinct: std::collections::BTreeSet<_> =
            found.iter().map(|record| (record.partition, &record.key, &record.value)).collect();
        assert_eq!(distinct.len(), found.len(), "duplicates");
        assert!(found.len() as u64 >= records, "{} of {records} records are left", found.len());
        assert!(compare_transactions(cluster) > 0, "no transaction is left");
    }
}
