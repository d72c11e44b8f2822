//! One life of a cluster, and the schedule that it prints.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::path::PathBuf;
use std::sync::LazyLock;
use std::time::{Duration, Instant};
use std::{fs, thread};

use integration::chance::Random;
use integration::cluster::work::{Load, Progress, under_load};
use integration::cluster::{Cluster, Voters};
use integration::faults::Condition;
use integration::load::Shape;
use integration::report;
use integration::transactions::{self, Work, under_transactions};

use super::client::{REGISTRY_PORT, file};
use super::full_disks::REMEDIES;
use super::model::{ARCHIVE, Checked, Model, Topic, each_replica, ensure};
use super::monitoring::Scrape;
use super::operator::{ACTIONS, Action};
use super::records::{LARGE, Records};
use super::residents::Residents;
use super::setup::{MACHINES, MIN_ISR, Setup, TRANSACTION_TIMEOUT};
use super::step::fault_names;

/// Topic of the continuous load.
pub const ORDERS: &str = "orders";
pub const TIERED: [(&str, &str); 2] = [("remote.storage.enable", "true"), ("local.retention.ms", "1000")];
/// Time in which the cluster has to do what is expected of it.
pub const BOUND: Duration = Duration::from_secs(45);
pub const PACE: Duration = Duration::from_millis(250);

/// Rare states, and the log lines that show them.
const STATES: [(&str, &str); 17] = [
    ("SawSnapshotFetch", "fetched metadata snapshot"),
    ("SawUncleanStart", "unclean shutdown"),
    ("SawLogComparison", "no replica has a longer log"),
    ("SawHandover", "handed partition over"),
    ("SawDivergence", r#""diverged""#),
    ("SawLogRestart", "log restarted"),
    ("SawRetention", r#""retention""#),
    ("SawCompaction", "log cleaned"),
    ("SawTiering", r#""tiered""#),
    ("SawRemoteDeletion", "deleting remote segment"),
    ("SawReassignment", r#""reassigned""#),
    ("SawStray", "setting it aside"),
    ("SawStoreRecovery", "store recovered"),
    ("SawBackpressure", "the disk does not keep up"),
    ("SawRepair", "replica repaired"),
    ("SawRecopy", "copying the leader's log"),
    ("SawNoLeader", "partitions have no leader"),
];

pub const DAMAGED: &str = "records are damaged";
/// Log lines that no fault of this test justifies, apart from [`DAMAGED`] on the nodes in [`Life::damaged`].
const FORBIDDEN: [&str; 6] = [
    "panic",
    "truncating committed records",
    "stored data damaged",
    DAMAGED,
    "refusing to follow",
    "refusing clients",
];

/// Prints a line of the schedule.
pub fn note(event: impl Display, detail: impl Display) {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    report(&format!("{:6.1} s  {event}: {detail}", START.elapsed().as_secs_f64()));
}

/// Names of the events in a schedule.
pub fn events(schedule: &str) -> impl Iterator<Item = &str> {
    schedule.lines().filter_map(|line| Some(line.split_once(" s  ")?.1.split_once(": ")?.0))
}

/// Events that a long run has to reach.
pub fn all_events() -> impl Iterator<Item = String> {
    let others = [
        "Upgrade",
        "EditFiles",
        "ReplaceDisk",
        "ClockJump",
        "Burst",
        "CheckQuorum",
        "CheckFailover",
        "CheckResidents",
        "CheckUnready",
        "CheckAlerts",
        "AsPrinted",
        "Damage",
        "MetadataDamage",
        "RefusedStart",
        "StandIn",
        "MistakenDeletion",
        "RestoreTopics",
        "ForkedCopy",
        "Restore",
        "RestoreStaticQuorum",
        "RestoreWithBucket",
        "Recover",
    ];
    let named = others.into_iter().chain(STATES.map(|(name, _)| name)).map(str::to_owned);
    named
        .chain(ACTIONS.map(|action| format!("{action:?}")))
        .chain(REMEDIES.map(|remedy| format!("{remedy:?}")))
        .chain(fault_names())
}

/// Repeats a check until it passes, for at most [`BOUND`].
pub fn within<T>(cluster: &mut Cluster, what: &str, mut check: impl FnMut(&mut Cluster) -> Checked<T>) -> T {
    cluster.until_ok(what, BOUND, |cluster| {
        check(cluster).inspect_err(|_| thread::sleep(PACE)).map_err(|error| error.to_string())
    })
}

pub struct Life {
    pub setup: Setup,
    /// Source of the present step's choices. They never depend on timing, so that a seed repeats them.
    pub random: Random,
    /// Source of keys and values, whose number does depend on timing.
    pub values: Random,
    pub model: Model,
    pub members: BTreeSet<i32>,
    /// Replication factor of the internal topics and of the continuous load. No topic has a higher one.
    pub replicas: usize,
    pub min_isr_of_files: usize,
    pub has_moved: bool,
    /// Nodes that have had a flipped bit, or disk errors that may look like a bad sector.
    pub damaged: BTreeSet<i32>,
    /// Series on which the alerts were last evaluated.
    pub scraped: Scrape,
    pub residents: Residents,
    /// Options that all nodes keep for life.
    options: Vec<String>,
}

impl Life {
    pub fn brokers(&self, cluster: &Cluster) -> Vec<i32> {
        self.members.iter().copied().filter(|id| cluster.node(*id).is_broker()).collect()
    }

    pub fn controllers(&self, cluster: &Cluster) -> Vec<i32> {
        self.members.iter().copied().filter(|id| cluster.node(*id).is_controller()).collect()
    }

    pub fn has_quorum_without(&self, cluster: &Cluster, id: i32) -> bool {
        self.controllers(cluster).len() > 2 || !cluster.node(id).is_controller()
    }

    pub fn bootstrap(&self, cluster: &Cluster) -> String {
        self.brokers(cluster).iter().map(|id| cluster.node(*id).address()).collect::<Vec<_>>().join(",")
    }

    pub fn min_isr(&self) -> usize {
        self.model.defaults[MIN_ISR].parse().expect("a number")
    }

    /// Sets the command lines of the next starts.
    pub fn set_options(&self, cluster: &mut Cluster) {
        for node in &mut cluster.nodes {
            node.options.clone_from(&self.options);
            if self.setup.registry && node.is_broker() {
                node.options.push(format!("--schema-registry={}:{REGISTRY_PORT}", node.host()));
            }
            for (name, user) in
                self.model.users.iter().filter(|(name, user)| name.starts_with("option") && user.exists)
            {
                node.options.push(format!("--user={name}:{}", user.password));
                node.options.extend(user.is_allowed.then(|| format!("--allow={name}: read {ORDERS}")));
            }
        }
    }

    /// Starts a node that the cluster does not know, or not with this disk or address.
    pub fn join(&mut self, cluster: &mut Cluster, id: i32) {
        // Beside running producers, it would not pick the id by which the test knows it.
        cluster.node_mut(id).states_id = true;
        self.launch_joining(cluster, id);
    }

    fn launch_joining(&mut self, cluster: &mut Cluster, id: i32) {
        let other = self.members.iter().find(|other| **other != id).map(|other| cluster.node(*other));
        let address =
            other.map(|other| if other.is_broker() { other.address() } else { other.controller_address() });
        cluster.node_mut(id).join = address.filter(|_| self.setup.voters == Voters::Founded);
        cluster.launch(id);
        self.members.insert(id);
    }

    /// Waits until the cluster is healthy and agrees with the model, before and after a write to every partition.
    pub fn settle(&mut self, cluster: &mut Cluster) {
        self.await_health(cluster);
        self.complete_writes(cluster);
        for id in self.brokers(cluster) {
            within(cluster, &format!("the state of node {id}"), |cluster| {
                self.model.check_broker(cluster, id, self.setup.security)
            });
        }
        self.model.topics.values_mut().for_each(|topic| topic.is_changing = false);
        self.model.prepare_batches(&mut self.values);
        self.complete_writes(cluster);
        within(cluster, "the promised data", |cluster| self.model.check_data(cluster));
        self.await_silence(cluster);
        for id in 1..=MACHINES {
            cluster.forbid_exit(id);
            let log = cluster.node(id).log_text();
            let line = FORBIDDEN
                .iter()
                .filter(|text| **text != DAMAGED || !self.damaged.contains(&id))
                .find(|text| log.contains(**text))
                .and_then(|text| log.lines().find(|line| line.contains(text)));
            assert_eq!(line, None, "log of node {id}");
        }
    }

    pub fn complete_writes(&mut self, cluster: &mut Cluster) {
        let id = self.brokers(cluster)[0];
        within(cluster, "writes to a healthy cluster", |cluster| {
            self.model.write(&mut cluster.routes(), cluster.node(id).host())
        });
    }

    fn found(seed: u64, previous_main: Option<&PathBuf>) -> (Self, Cluster) {
        let setup = Setup::of(seed);
        note("Setup", format!("{setup:?}"));
        let mut cluster = Cluster::prepare(setup.layout());
        let mut options = setup.security.prepare();
        if setup.tiering {
            fs::create_dir(file("bucket")).expect("a directory");
            options.push(format!("--remote={}", file("bucket")));
        }
        let mut life = Self {
            random: Random::new(!seed),
            values: Random::new(seed),
            model: Model { defaults: [(MIN_ISR, setup.min_isr.to_string())].into(), ..Model::default() },
            members: BTreeSet::new(),
            replicas: setup.brokers.min(3),
            min_isr_of_files: setup.min_isr,
            has_moved: false,
            damaged: BTreeSet::new(),
            scraped: Scrape::default(),
            residents: Residents::default(),
            options,
            setup,
        };
        life.set_options(&mut cluster);
        for id in (1..=MACHINES).filter(|_| life.setup.delays) {
            cluster.set_condition(id, Condition::Delays, life.random.below(u64::MAX).cast_signed());
        }
        for id in (1..).take(life.setup.controllers + life.setup.brokers) {
            cluster.node_mut(id).binary = previous_main.cloned();
            life.launch_joining(&mut cluster, id);
            if life.setup.as_printed {
                note("AsPrinted", format!("node {id}"));
                within(&mut cluster, "the node to pick the next id", |cluster| {
                    let brokers = cluster.routes_to([id]).brokers().unwrap_or_default();
                    ensure(brokers.contains(&id), || format!("the brokers are {brokers:?}"))
                });
            }
        }
        life.await_health(&mut cluster);
        cluster.routes().create_topic(ORDERS, 2, -1, &[]);
        cluster.routes().create_topic(
            transactions::TOPIC,
            transactions::PARTITIONS,
            -1,
            if life.setup.tiering { &TIERED } else { &[] },
        );
        life.create_archive(&cluster);
        life.residents = Residents::start(&cluster);
        (life, cluster)
    }

    fn create_archive(&mut self, cluster: &Cluster) {
        cluster.routes().create_topic(ARCHIVE, 3, -1, &[]);
        let mut partitions = Vec::from(<[Records; 3]>::default());
        for records in &mut partitions {
            records
                .pending
                .extend((0..2).map(|key| (key, Some(self.values.below(u64::MAX / LARGE) * LARGE))));
        }
        let topic = Topic { partitions, replicas: self.replicas, is_idle: true, ..Topic::default() };
        self.model.topics.insert(ARCHIVE.to_owned(), topic);
    }

    /// Returns what [`Self::back_up`] did last, in a life that has backups.
    fn grow_old(
        &mut self,
        cluster: &mut Cluster,
        progress: &Progress<'_>,
        transactions: &transactions::Progress<'_>,
        seed: u64,
        steps: &[u64],
    ) -> Option<u64> {
        let first = [
            Action::Churn,
            Action::CreateTopic,
            Action::CreateTopic,
            Action::CreateTopic,
            Action::CommitOffset,
            Action::RegisterSchema,
            Action::ChangeUser,
        ];
        self.perform(cluster, &first);
        if self.setup.upgrades {
            self.upgrade(cluster);
        }
        // Each step has its own seed, so that leaving one out changes the others as little as possible.
        let random = |number: u64| Random::new(Random::new(seed).below(u64::MAX) ^ number);
        let (mut at_the_end, mut backed_up) = (random(0), None);
        let has_backups = at_the_end.one_in(3);
        for number in steps {
            note("Step", number);
            self.random = random(*number);
            self.step(cluster, transactions);
            progress.await_batches(cluster, 1);
            self.residents.await_writes(cluster);
            backed_up = has_backups.then(|| self.back_up(cluster, progress));
        }
        self.random = at_the_end;
        self.residents.stop();
        backed_up
    }
}

/// Reads the records of the transactional load, which must be the same on every replica. Returns their number.
pub fn compare_transactions(cluster: &mut Cluster) -> usize {
    let compare = |cluster: &Cluster, index| {
        let mut first = None;
        each_replica(cluster, transactions::TOPIC, index, |_, found| {
            ensure(*first.get_or_insert_with(|| found.clone()) == found, || "other records".to_owned())
        })?;
        Ok(first.map_or(0, |records| records.len()))
    };
    (0..transactions::PARTITIONS)
        .map(|index| within(cluster, "equal replicas", |cluster| compare(cluster, index)))
        .sum()
}

pub fn live(seed: u64, steps: &[u64], previous_main: Option<PathBuf>) {
    // The first failure of any thread ends the namespace and its processes, and leaves their logs.
    std::panic::set_hook(Box::new(|failure| {
        note("Failure", failure.payload_as_str().unwrap_or_default());
        std::process::exit(1);
    }));
    let (life, cluster) = &mut Life::found(seed, previous_main.as_ref());
    let load = Load {
        shape: Shape { topic: ORDERS.into(), partitions: 2, batch_records: 4, value_bytes: 300 },
        writers: 1,
        pace: PACE,
    };
    let work = Work {
        routes: cluster.routes(),
        resends: true,
        excuses: cluster.excuses.clone(),
        timeout: TRANSACTION_TIMEOUT,
        has_kafka: false,
        pace: 3 * PACE,
        seed,
    };
    let (mut backed_up, mut records) = (None, 0);
    let counts = under_transactions(work, |transactions, _| {
        let summary = under_load(cluster, &load, |cluster, progress| {
            backed_up = life.grow_old(cluster, progress, transactions, seed, steps);
        });
        records = summary.records;
    });
    assert_eq!(compare_transactions(cluster), counts.records);
    match backed_up {
        Some(records) => life.restore(cluster, records),
        None => life.maybe_recover(cluster, records),
    }
    let logs: String = cluster.nodes.iter().map(|node| node.log_text()).collect();
    STATES.iter().filter(|(_, line)| logs.contains(line)).for_each(|(name, line)| note(name, line));
}
