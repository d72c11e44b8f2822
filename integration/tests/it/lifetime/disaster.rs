//! The loss of a cluster, and its return from a backup or from one surviving node.

use std::fs;

use integration::cluster::work::Progress;
use integration::cluster::{Cluster, Layout, Voters};
use integration::committed::read_all;
use integration::faults::Condition;

use super::client::{file, insist, klamm};
use super::life::{Life, ORDERS, compare_transactions, note, within};
use super::operator::Action;
use super::setup::{COMBINED, MACHINES};

impl Life {
    /// Returns the number of records of the continuous load that the backup must have.
    pub fn back_up(&self, cluster: &Cluster, progress: &Progress<'_>) -> u64 {
        note("Backup", "under load");
        let records = progress.records();
        insist("backup monday --throttle 50M", &self.bootstrap(cluster));
        records
    }

    pub fn restore(&mut self, cluster: &mut Cluster, records: u64) {
        let report = klamm("restore monday --data-dir restored").expect("a restore");
        let id = report
            .split("Restored as node ")
            .nth(1)
            .and_then(|rest| rest.split(' ').next()?.parse().ok())
            .expect(&report);
        note("Restore", format!("as node {id}"));
        self.destroy(cluster, &Vec::from_iter(1..=MACHINES));
        klamm(&format!("restore monday --data-dir {}", cluster.node(id).data().display()))
            .expect("a restore");
        if self.setup.tiering {
            fs::remove_file(file("bucket/klamm/owner")).expect("the lost cluster owns the bucket");
        }
        // The lost cluster has deleted segments since the backup.
        for topic in self.model.topics.values_mut() {
            topic.is_lost |= topic.expires() && topic.config.contains_key("remote.storage.enable");
        }
        self.rebuild(cluster, id, records);
    }

    /// Loses all nodes but one, if that has a replica of the internal topics.
    pub fn maybe_recover(&mut self, cluster: &mut Cluster, records: u64) {
        if self.replicas > 1 && self.members.len() == self.replicas && self.random.one_in(2) {
            let id = self.random.pick(self.controllers(cluster));
            note("Recover", format!("node {id}"));
            self.await_health(cluster);
            self.destroy(cluster, &Vec::from_iter((1..=MACHINES).filter(|other| *other != id)));
            klamm(&format!("recover --data-dir {} --accept-data-loss", cluster.node(id).data().display()))
                .expect("a recovery");
            self.model.topics.values_mut().for_each(|topic| topic.is_lost |= topic.replicas < self.replicas);
            self.rebuild(cluster, id, records);
        }
    }

    /// Kills all nodes, and gives these machines empty disks and files without a quorum.
    fn destroy(&mut self, cluster: &mut Cluster, ids: &[i32]) {
        self.members.iter().for_each(|id| cluster.freeze(*id));
        self.members.iter().for_each(|id| cluster.kill9(*id));
        self.setup.voters = Voters::Founded;
        cluster.reconfigure(ids, |layout| Layout {
            voters: Voters::Founded,
            roles: vec![COMBINED; layout.roles.len()],
            ..layout
        });
        self.set_options(cluster);
        for id in ids {
            cluster.wipe(*id);
            cluster.node_mut(*id).join = None;
            cluster.set_condition(*id, Condition::ClockOffset, 0);
        }
    }

    /// Starts the single node, and grows it to three again.
    fn rebuild(&mut self, cluster: &mut Cluster, id: i32, records: u64) {
        (self.members, self.replicas) = ([id].into(), 1);
        self.model.topics.values_mut().for_each(|topic| topic.replicas = 1);
        cluster.launch(id);
        self.settle(cluster);
        self.perform(cluster, &[Action::Join, Action::Join]);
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
