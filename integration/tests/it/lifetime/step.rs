//! One step of a life: faults begin, work goes on, and the faults end in any order. Faults lose writes only where the
//! manual promises that acknowledged records survive it.

use std::collections::BTreeSet;
use std::thread;
use std::time::{Duration, Instant};

use integration::chance::Random;
use integration::cluster::Cluster;
use integration::cluster::fault::Fault;
use integration::faults::Condition;
use integration::transactions::Progress;

use super::client::insist;
use super::health::await_controller;
use super::life::{Life, note, within};
use super::mishap::MISHAPS;
use super::model::{batch, produce, request};
use super::operator::{ACTIONS, Work};

const BULK: &str = "bulk";
/// Bytes after which a burst ends; more than a node buffers in memory.
const BURST_BYTES: usize = 64_000_000;
const OUTAGES: [Fault; 3] = [Fault::Stopped, Fault::Killed, Fault::PowerCut];

/// Faults to choose from. About half are outages, as a start runs the most code that decides about data.
fn faults(other: i32, random: &mut Random) -> Vec<Fault> {
    [
        Fault::basic(other, random),
        vec![Fault::Slow, Fault::Slow, Fault::Detached, Fault::Detached, Fault::OverQuota, Fault::OverQuota],
        vec![Fault::Hung; 4],
        OUTAGES.repeat(6),
    ]
    .concat()
}

pub fn fault_names() -> BTreeSet<String> {
    faults(0, &mut Random::new(1))
        .into_iter()
        .map(Fault::name)
        .chain(MISHAPS.map(|mishap| format!("{mishap:?}")))
        .collect()
}

/// Faults that are active together.
#[derive(Default)]
struct Trouble {
    faults: Vec<(Fault, Vec<i32>)>,
    /// Node that loses acknowledged writes.
    loser: Option<i32>,
    /// That node does not return with its disk.
    is_replaced: bool,
}

impl Trouble {
    fn by_node(&self) -> Vec<(Fault, i32)> {
        self.faults.iter().flat_map(|(fault, ids)| ids.iter().map(|id| (*fault, *id))).collect()
    }
}

impl Life {
    pub fn step(&mut self, cluster: &mut Cluster, transactions: &Progress<'_>) {
        let is_mishap = |name: &String| MISHAPS.iter().any(|mishap| format!("{mishap:?}") == *name);
        let wants_mishap = self.random.one_in(2) || self.setup.faults.iter().all(is_mishap);
        if !(wants_mishap && self.suffer_mishap(cluster, transactions)) {
            self.work_in_trouble(cluster);
        }
    }

    fn work_in_trouble(&mut self, cluster: &mut Cluster) {
        let (reshapes, members, mut work) = (self.random.one_in(3), self.members.clone(), Work::default());
        let actions =
            self.random.shuffled(ACTIONS).into_iter().filter(|action| action.reshapes() == reshapes);
        actions
            .filter_map(|action| self.begin(cluster, action, &mut work))
            .take(if reshapes { 1 } else { 3 })
            .for_each(drop);

        let trouble = self.choose_trouble(cluster, &members, !reshapes);
        // Commands are hit in flight, or start in a cluster that is in trouble already.
        let early = self.random.one_in(2).then(|| self.start_commands(cluster, &work));
        thread::sleep(Duration::from_millis(self.random.below(300)));
        self.cause(cluster, &trouble);
        let running = early.unwrap_or_else(|| self.start_commands(cluster, &work));
        self.endure(cluster, &trouble, !reshapes);

        // More trouble while the nodes still start or catch up.
        if self.random.one_in(4) && !trouble.is_replaced {
            let mut more = self.choose_trouble(cluster, &members, false);
            more.faults.retain(|(fault, _)| !fault.may_exit());
            thread::sleep(Duration::from_millis(self.random.below(1_500)));
            self.cause(cluster, &more);
            self.endure(cluster, &more, false);
        }
        if trouble.faults.iter().any(|(fault, _)| *fault == Fault::Slow) {
            insist(&format!("topics --delete --if-exists --topic {BULK}"), &self.bootstrap(cluster));
        }
        self.finish(cluster, &work, running);
    }

    /// `is_steady`: the cluster is healthy, and keeps its shape.
    fn choose_trouble(&mut self, cluster: &Cluster, members: &BTreeSet<i32>, is_steady: bool) -> Trouble {
        let (mut trouble, mut spared) = (Trouble::default(), self.random.shuffled(members.iter().copied()));
        let (other, count) = (spared[0], self.random.pick([1, 1, 2]));
        // With a minimum of 1, a record is on two nodes only until something else has happened.
        let is_redundant = self.min_isr() > 1;
        let may_lose = is_steady && self.replicas > 1 && (is_redundant || count == 1);
        let loses = |fault| matches!(fault, Fault::PowerCut | Fault::Detached) && !self.setup.fsync;
        for index in 0..count {
            let has_cut = trouble.faults.iter().any(|(fault, _)| fault.cuts_network());
            let mut possible = faults(other, &mut self.random);
            possible.retain(|fault| self.setup.faults.contains(&fault.name()) && !spared.is_empty());
            possible.retain(|fault| !fault.cuts_network() || (!has_cut && spared.len() > 1));
            possible.retain(|fault| !loses(*fault) || (may_lose && trouble.loser.is_none()));
            possible.retain(|fault| *fault != Fault::Slow || (is_steady && index == 0));
            let Some(fault) = self.random.choose(possible) else { break };
            let is_single = loses(fault) || fault.cuts_network();
            let victims = if is_single { 1 } else { self.random.pick([1, 1, 2, spared.len(), spared.len()]) };
            let ids = spared.split_off(spared.len().saturating_sub(victims));
            let is_replaceable = OUTAGES.contains(&fault)
                && (is_redundant || ids.len() == 1)
                && self.has_quorum_without(cluster, ids[0]);
            if may_lose && trouble.loser.is_none() {
                trouble.is_replaced = is_replaceable && self.random.one_in(3);
                trouble.loser = (trouble.is_replaced || loses(fault)).then_some(ids[0]);
            }
            trouble.faults.push((fault, ids));
        }
        trouble
    }

    fn cause(&mut self, cluster: &mut Cluster, trouble: &Trouble) {
        if let Some(loser) = trouble.loser {
            self.await_health(cluster);
            self.model.lose_disk(cluster, loser);
        }
        for (fault, ids) in &trouble.faults {
            note(fault.name(), format!("nodes {ids:?} {}", &format!("{fault:?}")[fault.name().len()..]));
            fault.begin(cluster, ids);
            if matches!(fault, Fault::Failing(_) | Fault::Detached) {
                self.damaged.extend(ids);
            }
            if *fault == Fault::Slow {
                self.burst(cluster);
            }
        }
        if self.setup.clock_jumps && self.random.one_in(2) {
            let seconds = self.random.pick([-21_600, -60, 0, 60, 21_600]);
            let ids = if self.random.one_in(2) {
                self.members.clone()
            } else {
                [*self.random.pick(&self.members)].into()
            };
            note("ClockJump", format!("nodes {ids:?} are {seconds} s ahead"));
            ids.into_iter().for_each(|id| cluster.set_condition(id, Condition::ClockOffset, seconds));
        }
    }

    /// Produces to every broker with `acks=1`, as fast as it accepts.
    fn burst(&self, cluster: &mut Cluster) {
        note("Burst", "acks=1");
        let partitions = i32::try_from(self.brokers(cluster).len()).expect("few brokers");
        cluster.routes().create_topic(BULK, partitions, 1, &[]);
        let batch = batch(&[(1, Some(1))], 900_000, None);
        thread::scope(|scope| {
            for index in 0..partitions {
                let mut leader =
                    within(cluster, "a leader", |cluster| Ok(cluster.routes().leader(BULK, index)?));
                let (request, began, count) = (
                    request(BULK, index, batch.clone()).with_acks(1),
                    Instant::now(),
                    BURST_BYTES / batch.len(),
                );
                scope.spawn(move || {
                    (0..count)
                        .all(|_| began.elapsed().as_secs() < 10 && produce(&mut leader, &request).is_ok())
                });
            }
        });
    }

    /// Writes while the faults last, and ends them.
    fn endure(&mut self, cluster: &mut Cluster, trouble: &Trouble, is_steady: bool) {
        let faults = self.random.shuffled(trouble.by_node());
        let is_blackout = self.members.iter().all(|id| !cluster.node(*id).is_up());
        // The longest absence outlasts tombstones, retention and the metadata log.
        let lasts_ms = if is_blackout { 0 } else { self.random.pick([200, 1_500, 4_000, 9_000]) };
        // A node notices a hung disk only after longer than that.
        let is_long =
            lasts_ms >= 4_000 || (lasts_ms > 200 && faults.iter().any(|(fault, _)| *fault == Fault::Hung));
        if is_steady && is_long {
            self.check_during(cluster, &faults);
        }
        self.write_for(cluster, &faults, lasts_ms);
        if is_blackout && is_steady {
            // A minimum of 1 clears the ELR, so the loss of the last leader's data would need an unclean election.
            self.maybe_edit_files(cluster, trouble.loser.is_none());
        }
        let replaced = trouble.loser.filter(|_| trouble.is_replaced);
        for (index, (fault, id)) in faults.iter().enumerate().filter(|(_, (_, id))| replaced != Some(*id)) {
            note("End", format!("of {} on node {id}", fault.name()));
            fault.end(cluster, *id);
            let pause_ms = self.random.pick([0, 0, 0, 300, 2_500]);
            self.write_for(cluster, &faults[index + 1..], pause_ms);
        }
        if let Some(id) = replaced {
            // An empty voter must not help elect a leader.
            await_controller(cluster);
            note("ReplaceDisk", format!("node {id}"));
            cluster.replace_disk(id);
            self.join(cluster, id);
        }
    }

    pub fn write_for(&mut self, cluster: &mut Cluster, faults: &[(Fault, i32)], milliseconds: u64) {
        let end = Instant::now() + Duration::from_millis(milliseconds);
        let mut brokers = self.brokers(cluster);
        brokers.sort_by_key(|id| faults.iter().any(|(_, victim)| victim == id));
        let mut routes = cluster.routes_to([brokers[0]]).with_answer_timeout(Duration::from_millis(300));
        cluster.until("the end of a fault", |cluster| {
            if Instant::now() >= end {
                return Some(());
            }
            self.model.prepare_batches(&mut self.values);
            // Writes that fail stay pending.
            let _ = self.model.write(&mut routes, cluster.node(brokers[0]).host());
            thread::sleep(Duration::from_millis(250));
            None
        });
    }
}
