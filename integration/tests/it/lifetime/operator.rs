//! What operators and their applications do, with the commands of the manual. The model changes at once; the commands are
//! repeated until the cluster has followed.

use std::thread;

use integration::cluster::{Cluster, Voters};

use super::client::{Security, insist};
use super::health::write_metadata;
use super::life::{Life, ORDERS, TIERED, note, within};
use super::model::{ARCHIVE, PREFIX, RETENTION, SHORT_RETENTION, Topic, User, abandon};
use super::setup::{MACHINES, MIN_ISR};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    CreateTopic,
    DeleteTopic,
    RecreateTopic,
    GrowTopic,
    ToggleIdle,
    ChangeRetention,
    DeleteRecords,
    AbandonTransaction,
    CommitOffset,
    RegisterSchema,
    ChangeUser,
    ChangeDefault,
    Churn,
    FullRestart,
    ChangeMinIsr,
    Join,
    Rebalance,
    Replicate,
    Decommission,
    RollingRestart,
    MoveNode,
}

pub const ACTIONS: [Action; 21] = {
    use Action::*;
    [
        CreateTopic,
        DeleteTopic,
        RecreateTopic,
        GrowTopic,
        ToggleIdle,
        ChangeRetention,
        DeleteRecords,
        AbandonTransaction,
        CommitOffset,
        RegisterSchema,
        ChangeUser,
        ChangeDefault,
        Churn,
        FullRestart,
        ChangeMinIsr,
        Join,
        Rebalance,
        Replicate,
        Decommission,
        RollingRestart,
        MoveNode,
    ]
};

impl Action {
    /// True if it changes the nodes, or which of them must have a record. Such an action is the only one of its step.
    pub fn reshapes(self) -> bool {
        self as usize >= Self::ChangeMinIsr as usize
    }
}

/// Work that remains to be done.
#[derive(Default)]
pub struct Work {
    pub commands: Vec<String>,
    /// Node that is stopped and removed after the commands.
    leaving: Option<i32>,
}

impl Life {
    /// Does the possible actions without a fault.
    pub fn perform(&mut self, cluster: &mut Cluster, actions: &[Action]) {
        let mut work = Work::default();
        actions.iter().for_each(|action| _ = self.begin(cluster, *action, &mut work));
        let running = self.start_commands(cluster, &work);
        self.finish(cluster, &work, running);
    }

    /// The thread returns the output of each command.
    pub fn start_commands(&self, cluster: &Cluster, work: &Work) -> thread::JoinHandle<Vec<String>> {
        let (commands, bootstrap) = (work.commands.clone(), self.bootstrap(cluster));
        thread::spawn(move || commands.iter().map(|line| insist(line, &bootstrap)).collect())
    }

    pub fn finish(&mut self, cluster: &mut Cluster, work: &Work, running: thread::JoinHandle<Vec<String>>) {
        self.await_health(cluster);
        cluster.until(&format!("{:?}", work.commands), |_| running.is_finished().then_some(()));
        for (line, output) in work.commands.iter().zip(running.join().expect("the commands")) {
            // Like Kafka's tool, delete-records prints the error of a partition, and succeeds.
            if let Some((_, error)) = output.split_once("\terror: ") {
                note("Retry", error);
                insist(line, &self.bootstrap(cluster));
            }
        }
        if let Some(id) = work.leaving {
            cluster.terminate(id);
            self.members.remove(&id);
            insist(&format!("decommission {id}"), &self.bootstrap(cluster));
            cluster.replace_disk(id);
        }
        self.settle(cluster);
    }

    /// Begins an action; `None` if it is not possible now.
    pub fn begin(&mut self, cluster: &mut Cluster, action: Action, work: &mut Work) -> Option<()> {
        let (brokers, event) = (self.brokers(cluster), format!("{action:?}"));
        let commands = match action {
            Action::CreateTopic => {
                let mut free = (0..6)
                    .map(|number| format!("{PREFIX}{number}"))
                    .filter(|name| !self.model.topics.contains_key(name));
                vec![self.create_topic(free.next()?)]
            }
            Action::DeleteTopic | Action::RecreateTopic => {
                let name = self.choose_topic(|_| true)?.0;
                self.model.topics.remove(&name);
                let delete = format!("topics --delete --if-exists --topic {name}");
                [delete]
                    .into_iter()
                    .chain((action == Action::RecreateTopic).then(|| self.create_topic(name)))
                    .collect()
            }
            Action::GrowTopic => {
                let (name, topic) = self.choose_topic(|_| true)?;
                topic.partitions.push(Default::default());
                vec![format!("topics --alter --topic {name} --partitions {}", topic.partitions.len())]
            }
            Action::ToggleIdle => {
                let (name, topic) = self.choose_topic(|_| true)?;
                topic.is_idle = !topic.is_idle;
                note(event, format!("{name} is {}", if topic.is_idle { "idle" } else { "busy" }));
                return Some(());
            }
            Action::ChangeRetention => vec![self.change_retention()?],
            Action::DeleteRecords => vec![self.delete_records()?],
            Action::AbandonTransaction => {
                let name = self.choose_topic(|_| true)?.0;
                within(cluster, "a transactional write", |cluster| abandon(&mut cluster.routes(), &name));
                note(event, name);
                return Some(());
            }
            Action::CommitOffset => {
                self.model.groups.push(false);
                note(event, "of a new group");
                return Some(());
            }
            Action::RegisterSchema => {
                self.setup.registry.then(|| self.model.schemas.push(None))?;
                note(event, "under a new subject");
                return Some(());
            }
            Action::ChangeUser => self.change_user()?,
            Action::ChangeDefault => {
                let value = self.random.below(200).to_string();
                vec![self.change_default("log.roll.jitter.ms", "segment.jitter.ms", value)]
            }
            Action::ChangeMinIsr => (self.replicas > 1)
                .then(|| vec![self.change_default(MIN_ISR, MIN_ISR, (3 - self.min_isr()).to_string())])?,
            Action::Join => {
                let id = (1..=MACHINES).find(|id| !self.members.contains(id))?;
                // It may give up if a fault hits the node that it joins through.
                cluster.allow_exit(id);
                self.join(cluster, id);
                note(event, format!("node {id}"));
                return Some(());
            }
            Action::Rebalance => vec!["rebalance --throttle 50M --allow-write-pause".to_owned()],
            Action::Replicate => (brokers.len() > 1).then(|| self.replicate(brokers.len().min(3)))?,
            Action::Decommission => {
                let may_lose_voter =
                    self.setup.voters != Voters::Fixed && self.controllers(cluster).len() > 2;
                let spare = brokers.iter().filter(|id| {
                    brokers.len() > self.replicas && (may_lose_voter || !cluster.node(**id).is_controller())
                });
                let id = work.leaving.insert(*self.random.choose(spare)?);
                vec![format!("decommission {id} --throttle 50M --allow-write-pause --no-wait")]
            }
            Action::RollingRestart => {
                note(event, "");
                self.maybe_edit_files(cluster, true);
                self.roll(cluster);
                return Some(());
            }
            Action::Churn => {
                self.churn(cluster);
                return Some(());
            }
            Action::FullRestart => {
                // Races at startup are rare, and a restart is cheap.
                let times = self.random.pick([1, 3, 8]);
                note(event, format!("{times} times"));
                (0..times).for_each(|_| self.restart_all(cluster));
                return Some(());
            }
            Action::MoveNode => return self.move_node(cluster),
        };
        note(event, format!("klamm {}", commands.join("; klamm ")));
        work.commands.extend(commands);
        Some(())
    }

    fn choose_topic(&mut self, fits: impl Fn(&Topic) -> bool) -> Option<(String, &mut Topic)> {
        let (name, topic) = self.random.choose(
            self.model
                .topics
                .iter_mut()
                .filter(|(name, topic)| *name != ARCHIVE && !topic.is_changing && fits(topic)),
        )?;
        Some((name.clone(), topic))
    }

    fn create_topic(&mut self, name: String) -> String {
        let tiered: &[_] = if self.setup.tiering { &TIERED } else { &[] };
        let compacted = &[("cleanup.policy", "compact")];
        let config = self.random.pick([&[], tiered, compacted, compacted, &[(RETENTION, SHORT_RETENTION)]]);
        let (partitions, replicas) =
            (self.random.pick(1..=2), self.random.pick([1, 2, 3, 3]).min(self.replicas));
        let options: Vec<String> =
            config.iter().map(|(key, value)| format!("--config {key}={value}")).collect();
        let line = format!(
            "topics --create --if-not-exists --topic {name} --partitions {partitions} --replication-factor {replicas} {}",
            options.join(" ")
        );
        let config = config.iter().map(|(key, value)| (*key, (*value).to_owned())).collect();
        let partitions = (0..partitions).map(|_| Default::default()).collect();
        self.model
            .topics
            .insert(name, Topic { partitions, replicas, config, is_changing: true, ..Topic::default() });
        line
    }

    fn change_retention(&mut self) -> Option<String> {
        let (name, topic) = self.choose_topic(|topic| !topic.is_compacted())?;
        let value = if topic.expires() { "-1" } else { SHORT_RETENTION };
        Some(topic.change_retention(&name, RETENTION, value))
    }

    fn delete_records(&mut self) -> Option<String> {
        let kept = self.random.pick([0, 1, 7]);
        let (name, topic) = self.choose_topic(|topic| !topic.is_compacted() && !topic.is_lost)?;
        let offset = topic.partitions[0].end() - kept;
        Some(topic.delete_records(&name, offset))
    }

    fn change_default(&mut self, broker_key: &str, topic_key: &'static str, value: String) -> String {
        let line = format!(
            "configs --alter --entity-type brokers --entity-default --add-config {broker_key}={value}"
        );
        self.model.defaults.insert(topic_key, value);
        line
    }

    /// Removes a user, or sets a password and grants or revokes access.
    fn alter_user(&mut self, kind: &str) -> Option<(String, User)> {
        let name =
            (self.setup.security != Security::None).then(|| format!("{kind}{}", self.random.below(2)))?;
        let user = self.model.users.entry(name.clone()).or_default();
        (user.exists, user.is_allowed) = (!user.exists || self.random.one_in(2), !self.random.one_in(3));
        if user.exists {
            user.password = format!("password{}", self.random.below(1_000));
        }
        Some((name, user.clone()))
    }

    fn change_user(&mut self) -> Option<Vec<String>> {
        let (name, User { password, exists, is_allowed }) = self.alter_user("tool")?;
        let change = if exists {
            format!("--add-config SCRAM-SHA-256=[password={password}]")
        } else {
            "--delete-config SCRAM-SHA-256".to_owned()
        };
        let verb = if is_allowed { "--add" } else { "--remove --force" };
        Some(vec![
            format!("configs --alter --entity-type users --entity-name {name} {change}"),
            format!("acls {verb} --allow-principal User:{name} --operation Describe --topic {ORDERS}"),
        ])
    }

    fn replicate(&mut self, replicas: usize) -> Vec<String> {
        self.replicas = replicas;
        self.model.topics.values_mut().for_each(|topic| topic.replicas = replicas);
        vec![
            format!("rebalance --replication-factor {replicas} --throttle 50M --allow-write-pause"),
            format!(
                "configs --alter --entity-type topics --entity-name __transaction_state --add-config {MIN_ISR}=2"
            ),
        ]
    }

    /// Edits the files and options of all nodes, which then have to restart.
    pub fn maybe_edit_files(&mut self, cluster: &mut Cluster, may_change_min_isr: bool) {
        if self.random.one_in(2) {
            // A dynamic value that differs from the files overrides them.
            let follows_files = self.replicas > 1 && self.min_isr() == self.min_isr_of_files;
            if follows_files && self.random.one_in(2) && may_change_min_isr {
                self.min_isr_of_files = 3 - self.min_isr_of_files;
                self.model.defaults.insert(MIN_ISR, self.min_isr_of_files.to_string());
            }
            let (min_isr, bytes) =
                (self.min_isr_of_files.to_string(), (self.random.pick(1..64) << 20).to_string());
            cluster.reconfigure(&Vec::from_iter(1..=MACHINES), |layout| {
                layout.with(MIN_ISR, &min_isr).with("log.segment.bytes", &bytes)
            });
            let user = self.alter_user("option");
            note("EditFiles", format!("{MIN_ISR}={min_isr} log.segment.bytes={bytes}, user {user:?}"));
            self.model.defaults.insert("segment.bytes", bytes);
            self.set_options(cluster);
        }
    }

    fn roll(&mut self, cluster: &mut Cluster) {
        for id in self.random.shuffled(self.members.clone()) {
            note("Restart", format!("node {id}"));
            cluster.terminate(id);
            cluster.launch(id);
            self.await_health(cluster);
        }
    }

    /// Grows the metadata log by up to 5 MB, as months of throttled reassignments do.
    fn churn(&mut self, cluster: &mut Cluster) {
        let (id, changes) = (self.brokers(cluster)[0], self.random.pick([2, 20, 170]));
        note("Churn", format!("{changes} changes of 30 KB"));
        let lists = (0..changes).map(|change| {
            (100_000_000..100_001_400)
                .map(|partition| format!("{partition}:{}", 1_000_000_000 + change))
                .collect::<Vec<_>>()
                .join(",")
        });
        for list in lists.chain([String::new()]) {
            within(cluster, "a metadata change", |cluster| {
                write_metadata(cluster, id, "leader.replication.throttled.replicas", &list)
            });
        }
    }

    pub fn restart_all(&self, cluster: &mut Cluster) {
        cluster.terminate_all();
        self.members.iter().for_each(|id| cluster.launch(*id));
        self.await_health(cluster);
    }

    pub fn upgrade(&mut self, cluster: &mut Cluster) {
        cluster.nodes.iter_mut().for_each(|node| node.binary = None);
        let is_rolling = !self.random.one_in(3);
        note("Upgrade", if is_rolling { "node by node" } else { "all nodes at once" });
        if is_rolling {
            self.roll(cluster);
        } else {
            self.restart_all(cluster);
        }
        self.settle(cluster);
    }

    pub fn may_move(&self, cluster: &Cluster, id: i32) -> bool {
        let is_pinned = self.setup.voters == Voters::Fixed && cluster.node(id).is_controller();
        self.replicas == 3 && !self.has_moved && !is_pinned && self.has_quorum_without(cluster, id)
    }

    /// Gives a node new addresses, once in a life: clients and files keep the old ones.
    fn move_node(&mut self, cluster: &mut Cluster) -> Option<()> {
        let movable = Vec::from_iter(self.members.iter().filter(|id| self.may_move(cluster, **id)));
        let id = *self.random.choose(movable)?;
        note("MoveNode", format!("node {id}"));
        self.has_moved = true;
        cluster.terminate(id);
        cluster.node_mut(id).change_ports();
        cluster.reconfigure(&[id], |layout| layout);
        self.join(cluster, id);
        self.await_health(cluster);
        Some(())
    }
}
