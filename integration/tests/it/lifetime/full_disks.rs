//! Disks fill up under load, and the operator frees space through the Kafka API, with a remedy that the manual names.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{fs, thread};

use integration::cluster::Cluster;
use integration::cluster::client::Routes;
use integration::cluster::work::Finish;
use kafka_protocol::messages::ProduceRequest;

use super::client::insist;
use super::health::page;
use super::life::{Life, note, within};
use super::model::{Checked, RETENTION, SHORT_RETENTION, Topic, batch, ensure, produce, request};
use super::records::Records;
use super::setup::MIN_ISR;

/// Topic with one partition on every broker, whose space the operator frees.
const FILLER: &str = "topic-filler";
const COMPACTION_LAG: &str = "min.compaction.lag.ms";
const RECORD_BYTES: usize = 900_000;
/// Space that a remedy frees beyond the reserve. Writes resume at an eighth of the reserve, and the load needs some too.
const SURPLUS_BYTES: u64 = 36 << 20;
/// Distance of the free space from the limit that it has passed.
const SHORTFALL_BYTES: u64 = 4 << 20;
/// Size of the write-ahead logs below which their deletion does not end a shortage.
const FLUSHED_WAL_BYTES: u64 = 4 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Remedy {
    TopicDeletion,
    RecordDeletion,
    RetentionTime,
    RetentionSize,
    LocalRetention,
    Compaction,
}

/// Retention by time is the most frequent one, as it is the runbook's example.
pub const REMEDIES: [Remedy; 8] = [
    Remedy::TopicDeletion,
    Remedy::RecordDeletion,
    Remedy::RetentionTime,
    Remedy::RetentionTime,
    Remedy::RetentionTime,
    Remedy::RetentionSize,
    Remedy::LocalRetention,
    Remedy::Compaction,
];

fn is_full(cluster: &Cluster, id: i32) -> bool {
    page(cluster, id, "/readyz").is_err_and(|error| error.contains("disk is full"))
}

fn wal_bytes(cluster: &Cluster, id: i32) -> Checked<u64> {
    let mut bytes = 0;
    for entry in fs::read_dir(cluster.node(id).data().join("store"))? {
        let entry = entry?;
        if entry.path().extension().is_some_and(|extension| extension == "log") {
            bytes += entry.metadata()?.len();
        }
    }
    Ok(bytes)
}

/// Sends the request to the leader again and again.
fn repeat(mut routes: Routes, request: &ProduceRequest, is_done: &AtomicBool) {
    while !is_done.load(Ordering::SeqCst) {
        if let Ok(mut leader) = routes.leader(FILLER, 0) {
            while !is_done.load(Ordering::SeqCst) && produce(&mut leader, request).is_ok() {
                thread::sleep(Duration::from_micros(500));
            }
        }
        thread::sleep(Duration::from_millis(20));
    }
}

impl Life {
    /// Fills the disk of this broker, or of all brokers.
    pub fn fill_disks(&mut self, cluster: &mut Cluster, id: i32) {
        // Records do not expire on a node whose clock is hours behind.
        let remedies = REMEDIES.into_iter().filter(|remedy| match remedy {
            Remedy::TopicDeletion | Remedy::RecordDeletion | Remedy::RetentionSize | Remedy::Compaction => {
                true
            }
            Remedy::RetentionTime => !self.setup.clock_jumps,
            Remedy::LocalRetention => !self.setup.clock_jumps && self.setup.tiering,
        });
        let remedy = self.random.pick(remedies);
        let mut victims = if self.random.one_in(4) { vec![id] } else { self.brokers(cluster) };
        victims = self.random.shuffled(victims);
        let is_leader_last = !self.random.one_in(4);

        // Below half of the reserve, coordinators and the cleaner cannot write either.
        let reserve = cluster.disk_bytes(id) / 20;
        let limit = if self.random.one_in(4) && remedy != Remedy::Compaction { reserve / 2 } else { reserve };
        let free_bytes = limit - SHORTFALL_BYTES;

        self.create_filler(cluster, remedy);
        let end = self.write_filler(cluster, reserve - free_bytes + SURPLUS_BYTES);
        for &victim in &victims {
            within(cluster, "a flush", |cluster| {
                let bytes = wal_bytes(cluster, victim)?;
                ensure(bytes < FLUSHED_WAL_BYTES, || format!("node {victim} has {bytes} bytes in its WAL"))
            });
        }

        // A leader that outlasts its followers is left with records that it cannot commit.
        if is_leader_last {
            let leader = within(cluster, "a leader", |cluster| {
                Ok(cluster.routes().partitions(FILLER).ok_or("no metadata")?[0].leader)
            });
            victims.sort_by_key(|victim| *victim == leader);
        }
        self.fill_under_load(cluster, &victims, free_bytes);

        self.apply_remedy(cluster, remedy, end);
        within(cluster, "the remedy to free space", |cluster| {
            let full = Vec::from_iter(victims.iter().filter(|id| is_full(cluster, **id)));
            ensure(full.is_empty(), || format!("the disks of the nodes {full:?} are still full"))
        });
        self.await_health(cluster);
        self.complete_writes(cluster);
        self.residents.await_writes(cluster);

        // The alerts of a healed cluster need more free space than writes do.
        for victim in victims {
            cluster.free_disk(victim);
        }
        if remedy != Remedy::TopicDeletion {
            self.settle(cluster);
            self.delete_filler(cluster);
        }
    }

    fn filler(&mut self) -> &mut Topic {
        self.model.topics.get_mut(FILLER).expect("the model has the topic")
    }

    fn create_filler(&mut self, cluster: &Cluster, remedy: Remedy) {
        let replicas = self.brokers(cluster).len();
        let min_isr = replicas.min(2).to_string();
        // Retention by size spares the newest records, and so the whole segment that has them.
        let has_small_segments = self.random.one_in(4) || remedy == Remedy::RetentionSize;
        let segment_bytes = if has_small_segments { "4000000" } else { "1000000000" };
        let mut config =
            vec![(MIN_ISR, &*min_isr), ("segment.bytes", segment_bytes), ("segment.ms", "604800000")];
        if remedy == Remedy::LocalRetention {
            config.push(("remote.storage.enable", "true"));
        }
        let mut topic = Topic { partitions: vec![Records::default()], replicas, ..Topic::default() };
        if remedy == Remedy::Compaction {
            config.extend([("cleanup.policy", "compact"), (COMPACTION_LAG, "604800000")]);
            topic.config.insert("cleanup.policy", "compact".to_owned());
        }
        cluster.routes().create_topic(FILLER, 1, i16::try_from(replicas).expect("few brokers"), &config);
        self.model.topics.insert(FILLER.to_owned(), topic);
    }

    /// Writes at least this much to all replicas. Returns the offset after it.
    fn write_filler(&mut self, cluster: &mut Cluster, bytes: u64) -> i64 {
        let records = &mut self.filler().partitions[0];
        for _ in 0..bytes.div_ceil(RECORD_BYTES as u64) {
            records.pending.push((0, Some(1)));
            let request = request(FILLER, 0, batch(&records.pending, RECORD_BYTES, None));
            let offset = within(cluster, "a large write", |cluster| {
                let leader = cluster.routes().leader(FILLER, 0);
                let result = leader.and_then(|mut leader| produce(&mut leader, &request));
                Ok(result.inspect_err(|_| records.failed())?)
            });
            records.acknowledged(offset, false);
        }
        records.end()
    }

    /// Fills the disks in turn. A busy producer leaves each replica with records beyond its high watermark.
    fn fill_under_load(&mut self, cluster: &mut Cluster, victims: &[i32], free_bytes: u64) {
        // With `acks=1`, any number of copies of this batch may be kept.
        self.model.prepare_batches(&mut self.values);
        let records = &mut self.filler().partitions[0];
        records.failed();
        let request = request(FILLER, 0, batch(&records.pending, 0, None)).with_acks(1);

        let routes = cluster.routes();
        let is_done = AtomicBool::new(false);
        thread::scope(|scope| {
            let _finish = Finish(&is_done);
            scope.spawn(|| repeat(routes, &request, &is_done));
            for &id in victims {
                self.write_for(cluster, &[], 500);
                note("Shortage", format!("node {id} has {free_bytes} bytes left"));
                within(cluster, "a node without space to say so", |cluster| {
                    cluster.leave_free(id, free_bytes);
                    ensure(is_full(cluster, id), || format!("{:?}", page(cluster, id, "/readyz")))
                });
            }
        });
    }

    /// Frees the space of the records below `end`, or of more.
    fn apply_remedy(&mut self, cluster: &mut Cluster, remedy: Remedy, end: i64) {
        note(format!("{remedy:?}"), FILLER);
        match remedy {
            Remedy::TopicDeletion => self.delete_filler(cluster),
            Remedy::RecordDeletion => {
                let line = self.filler().delete_records(FILLER, end);
                self.filler().is_changing = false;
                // The command prints the error of a partition, and succeeds.
                within(cluster, "the deletion of records", |cluster| {
                    let output = insist(&line, &self.bootstrap(cluster));
                    ensure(!output.contains("\terror: "), || output.clone())
                });
            }
            Remedy::RetentionTime => self.limit_filler(cluster, RETENTION, SHORT_RETENTION),
            Remedy::RetentionSize => self.limit_filler(cluster, "retention.bytes", "1000000"),
            Remedy::Compaction => {
                insist(
                    &format!("configs --alter --topic {FILLER} --add-config {COMPACTION_LAG}=0"),
                    &self.bootstrap(cluster),
                );
            }
            Remedy::LocalRetention => {
                // The model keeps every record, as the bucket must have them.
                let line = format!("configs --alter --topic {FILLER} --add-config local.retention.ms=1000");
                insist(&line, &self.bootstrap(cluster));
            }
        }
    }

    fn limit_filler(&mut self, cluster: &Cluster, key: &'static str, value: &str) {
        let line = self.filler().change_retention(FILLER, key, value);
        insist(&line, &self.bootstrap(cluster));
        self.filler().is_changing = false;
    }

    fn delete_filler(&mut self, cluster: &Cluster) {
        self.model.topics.remove(FILLER);
        insist(&format!("topics --delete --if-exists --topic {FILLER}"), &self.bootstrap(cluster));
    }
}
