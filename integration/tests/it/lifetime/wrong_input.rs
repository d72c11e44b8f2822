//! Mishaps in which nodes get a wrong input from their machines: the time, their volumes, or their environment.

use std::thread;
use std::time::{Duration, Instant};

use integration::cluster::Cluster;
use integration::cluster::fault::Fault;
use integration::faults::Condition;

use super::health::page;
use super::life::{Life, PACE, note, within};
use super::monitoring::alert_on;

/// Far beyond every retention of the cluster.
const MONTHS_S: i64 = 120 * 86_400;
/// Time after which the operator stops a node that neither serves nor exits.
const START_TIME: Duration = Duration::from_secs(12);
/// Several rounds of each task that expires something.
const EXPIRY_MS: u64 = 12_000;

/// Result of a start that a node may refuse.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartOutcome {
    Ready,
    Waiting,
    Refused,
}

/// Watches nodes that have just been launched. One that has exited can be launched again.
pub fn watch_starts(cluster: &mut Cluster, ids: &[i32]) -> Vec<StartOutcome> {
    let began = Instant::now();
    let mut watch = |id: i32| loop {
        if let Some(status) = cluster.node_mut(id).ended() {
            note("RefusedStart", format!("node {id}"));
            assert_eq!(status.code(), Some(1), "exit code of node {id}");
            cluster.kill9(id);
            return StartOutcome::Refused;
        }
        if page(cluster, id, "/readyz").is_ok() {
            return StartOutcome::Ready;
        }
        if began.elapsed() > START_TIME {
            return StartOutcome::Waiting;
        }
        thread::sleep(PACE);
    };
    ids.iter().map(|id| watch(*id)).collect()
}

fn without_volumes(cluster: &mut Cluster, ids: &[i32], work: &mut dyn FnMut(&mut Cluster)) {
    match ids.split_first() {
        Some((id, others)) => cluster.without_volume(*id, |cluster| without_volumes(cluster, others, work)),
        None => work(cluster),
    }
}

impl Life {
    /// The clock of one node is months off, from its start or after a jump. Nothing may expire, and an alert must name the node.
    pub fn falsify_clock(&mut self, cluster: &mut Cluster, id: i32) {
        let seconds = self.random.pick([MONTHS_S, MONTHS_S, -MONTHS_S]);
        let restarts = !self.random.one_in(3);
        note("ClockJump", format!("node {id} is {seconds} s ahead, and restarts: {restarts}"));
        self.members.iter().for_each(|id| cluster.set_condition(*id, Condition::ClockOffset, 0));

        if restarts {
            cluster.terminate(id);
        }
        cluster.set_condition(id, Condition::ClockOffset, seconds);
        if restarts {
            cluster.launch(id);
        }
        self.await_health(cluster);
        self.write_for(cluster, &[], EXPIRY_MS);
        self.complete_writes(cluster);
        within(cluster, "the promised data beside a wrong clock", |cluster| self.model.check_data(cluster));
        self.await_alerts(cluster, vec![alert_on("KlammNodeProblem", id)], None);

        cluster.set_condition(id, Condition::ClockOffset, 0);
    }

    /// After an outage, some nodes start without their volumes, and before the others. None may serve.
    pub fn lose_volumes(&mut self, cluster: &mut Cluster) {
        let members = Vec::from_iter(self.members.iter().copied());
        let ids = &members[..self.random.pick([1, members.len() - 1, members.len()])];
        note("Restart", format!("nodes {ids:?}, without their volumes"));

        Fault::Stopped.begin(cluster, &members);
        without_volumes(cluster, ids, &mut |cluster| {
            ids.iter().for_each(|id| cluster.launch(*id));
            for (id, outcome) in ids.iter().zip(watch_starts(cluster, ids)) {
                assert_ne!(outcome, StartOutcome::Ready, "node {id} serves an empty cluster");
                if outcome == StartOutcome::Waiting {
                    cluster.kill9(*id);
                }
            }
        });
        members.iter().for_each(|id| cluster.launch(*id));
    }

    /// A secured node restarts without the options that secure it. It must exit.
    pub fn lose_environment(&mut self, cluster: &mut Cluster, id: i32) {
        cluster.terminate(id);
        let kept = ["--remote", "--schema-registry"];
        cluster.node_mut(id).options.retain(|option| kept.iter().any(|name| option.starts_with(name)));
        cluster.launch(id);
        assert_eq!(watch_starts(cluster, &[id]), [StartOutcome::Refused], "node {id} without its protection");

        self.set_options(cluster);
        cluster.launch(id);
    }
}
