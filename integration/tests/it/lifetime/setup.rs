//! The cluster that a seed stands for.

use std::time::Duration;

use integration::chance::Random;
use integration::cluster::{Disks, Kind, Layout, Voters};

use super::client::Security;
use super::step;

pub const COMBINED: &str = "broker,controller";
pub const MIN_ISR: &str = "min.insync.replicas";
/// Machines, of which those without a node can join.
pub const MACHINES: i32 = 5;
/// Longer than any fault and any difference between clocks, so that no transaction of the load times out.
pub const TRANSACTION_TIMEOUT: Duration = Duration::from_hours(24);

/// Intervals and thresholds, which age a cluster by hours or days per second.
const AGING: [(&str, &[&str]); 21] = [
    ("metadata.log.max.snapshot.interval.ms", &["1000", "8000", "30000", "3600000"]),
    (
        "metadata.log.max.record.bytes.between.snapshots",
        &["2048", "16384", "2000000", "20000000", "20000000"],
    ),
    ("log.roll.ms", &["300", "1000", "4000"]),
    ("log.initial.task.delay.ms", &["0", "2000"]),
    ("log.retention.check.interval.ms", &["300", "2000"]),
    ("log.cleaner.backoff.ms", &["200", "1000"]),
    ("log.cleaner.min.cleanable.ratio", &["0", "0.1", "0.5"]),
    ("log.cleaner.delete.retention.ms", &["0", "500", "5000"]),
    ("klamm.log.preserve.ms", &["5000", "259200000"]),
    ("leader.imbalance.check.interval.seconds", &["2", "10", "300"]),
    ("replica.high.watermark.checkpoint.interval.ms", &["200", "5000"]),
    ("replica.fetch.backoff.ms", &["100", "1000"]),
    ("replica.fetch.max.bytes", &["4096", "1048576"]),
    ("num.replica.fetchers", &["1", "2"]),
    ("offsets.retention.check.interval.ms", &["500", "5000"]),
    ("producer.id.expiration.check.interval.ms", &["500", "5000"]),
    ("transaction.abort.timed.out.transaction.cleanup.interval.ms", &["200", "1000"]),
    ("transaction.remove.expired.transaction.cleanup.interval.ms", &["500", "5000"]),
    ("remote.log.manager.task.interval.ms", &["500", "2000"]),
    ("klamm.remote.snapshot.interval.ms", &["3000", "10000"]),
    ("klamm.log.scrub.interval.ms", &["1000", "86400000"]),
];

/// Faults that replace the choice of every seed, separated by commas.
pub fn selected_faults() -> Option<String> {
    std::env::var("KLAMM_LIFETIME_FAULTS").ok().filter(|list| !list.is_empty())
}

#[derive(Debug)]
pub struct Setup {
    /// Controllers that are no brokers. Without them, the brokers are controllers.
    pub controllers: usize,
    pub brokers: usize,
    pub voters: Voters,
    /// The nodes start with the commands of the manual, without ids or addresses.
    pub as_printed: bool,
    /// Metrics and alerts are checked. Other lives are faster, and have no scrapes that could hide a fault.
    pub monitored: bool,
    pub min_isr: usize,
    pub fsync: bool,
    pub security: Security,
    pub tiering: bool,
    pub registry: bool,
    /// The cluster is founded by the previous main.
    pub upgrades: bool,
    pub delays: bool,
    pub clock_jumps: bool,
    /// Names of the faults that occur. A subset reaches states from which other faults would lead away.
    pub faults: Vec<String>,
    aging: Vec<(&'static str, &'static str)>,
}

impl Setup {
    pub fn of(seed: u64) -> Self {
        let random = &mut Random::new(seed);
        let (controllers, brokers) =
            random.pick([(0, 1), (0, 2), (0, 3), (0, 3), (0, 3), (0, 3), (0, 4), (0, 5), (1, 3), (3, 2)]);
        let security =
            random.pick([Security::None, Security::None, Security::None, Security::Sasl, Security::Tls]);
        let as_printed = random.one_in(3) && controllers == 0;
        let voters =
            random.pick([Voters::Fixed, Voters::Fixed, Voters::Initial, Voters::Joining, Voters::Founded]);
        let mut setup = Self {
            controllers,
            brokers,
            voters: if as_printed { Voters::Founded } else { voters },
            as_printed,
            monitored: random.one_in(2),
            min_isr: random.pick([1, 2, 2]).min(brokers),
            fsync: random.one_in(2),
            security,
            tiering: random.one_in(3),
            registry: random.one_in(3),
            upgrades: random.one_in(6),
            delays: random.one_in(2),
            // A certificate is not valid yet for a clock that is hours behind.
            clock_jumps: random.one_in(3) && security != Security::Tls,
            faults: step::fault_names().into_iter().filter(|_| !random.one_in(3)).collect(),
            aging: AGING.iter().map(|(key, values)| (*key, *random.pick(*values))).collect(),
        };
        if let Some(list) = selected_faults() {
            setup.faults = list.split(',').map(str::to_owned).collect();
            let names = step::fault_names();
            assert!(setup.faults.iter().all(|name| names.contains(name)), "FAULTS is a list of {names:?}");
        }
        setup
    }

    pub fn layout(&self) -> Layout {
        let (replicas, broker) =
            (self.brokers.min(3), if self.controllers == 0 { COMBINED } else { "broker" });
        let mut roles = [vec!["controller"; self.controllers], vec![broker; self.brokers]].concat();
        let voters_at_first = roles.len();
        roles.resize((1..=MACHINES).count(), if self.voters == Voters::Fixed { "broker" } else { broker });
        let mut layout = Layout {
            kinds: vec![Kind::Klamm; roles.len()],
            roles: roles.clone(),
            voters_at_first,
            isolated: true,
            as_printed: self.as_printed,
            disks: Disks::Images,
            handshake: self.security.handshake(),
            ..Layout::three(Kind::Klamm, self.voters).quick()
        };
        for (id, _) in
            (1..).zip(roles).filter(|(_, roles)| self.voters == Voters::Initial && *roles != "broker")
        {
            layout = layout.with_node_config(id, "controller.quorum.auto.join.enable", "true");
        }
        for topic in
            ["default", "offsets.topic", "transaction.state.log", "rlmm.config.remote.log.metadata.topic"]
        {
            layout = layout.with(&format!("{topic}.replication.factor"), &replicas.to_string());
        }
        // Producers are idempotent only until they expire, which a clock jump hastens.
        let expiry = if self.clock_jumps { "86400000" } else { "60000" };
        let fsync = self.fsync.then_some(&("log.flush.interval.messages", "1"));
        (self.aging.iter().chain(fsync).fold(layout, |layout, (key, value)| layout.with(key, value)))
            .with(MIN_ISR, &self.min_isr.to_string())
            .with("transaction.state.log.min.isr", &replicas.min(2).to_string())
            .with("transactional.id.expiration.ms", expiry)
            .with("producer.id.expiration.ms", expiry)
            .with("transaction.max.timeout.ms", &TRANSACTION_TIMEOUT.as_millis().to_string())
            .with("klamm.backup.allow.anonymous", &(self.security == Security::None).to_string())
            .with("log.message.timestamp.after.max.ms", "86400000")
            .with("rlmm.config.remote.log.metadata.topic.num.partitions", "2")
    }
}
