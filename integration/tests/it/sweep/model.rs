//! Model of the acknowledged writes, and the comparison with what it serves.
//!
//! A request without an acknowledgement may or may not have had its effect. Once a consumer has seen such a batch, it
//! counts as acknowledged.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use bytes::{Bytes, BytesMut};
use integration::chance::Random;
use kafka_protocol::records::{Compression, Record, RecordBatchEncoder, RecordEncodeOptions, TimestampType};
use klamm_protocol::batch::{BatchView, MAGIC_AT};

use super::client::{Answer, Client, Partition, Refusal};
use super::points::poll;

pub const GROUP: &str = "sweep";
const FIRST_TIMESTAMP: i64 = 1_700_000_000_000;
const STORAGE_ERROR: Refusal = Refusal::Code(56);

/// Position of a request among all requests of a model.
type Step = u32;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Existence {
    Uncertain,
    Present,
    Deleted,
}

#[derive(Clone)]
struct Batch {
    step: Step,
    last_offset: i64,
    /// The bytes from the magic byte on, which are those of the producer.
    body: Bytes,
    /// Known after the first read.
    leader_epoch: Option<i32>,
}

#[derive(Clone)]
struct Log {
    existence: Existence,
    /// Step of the creation or deletion.
    step: Step,
    /// From the last acknowledged to the last requested log start offset.
    start: RangeInclusive<i64>,
    /// Step of the last DeleteRecords.
    start_step: Step,
    /// Acknowledged batches by base offset, deleted ones too.
    batches: BTreeMap<i64, Batch>,
    unacknowledged: Vec<Batch>,
}

impl Log {
    fn new(existence: Existence, step: Step, start: i64) -> Self {
        let (batches, unacknowledged) = (BTreeMap::new(), Vec::new());
        Self { existence, step, start: start..=start, start_step: step, batches, unacknowledged }
    }

    /// Compares a served batch with what was produced. Returns the step that produced it.
    fn compare(&mut self, partition: &Partition, served: &BatchView) -> Step {
        let (offset, body) = (served.base_offset(), served.bytes().slice(MAGIC_AT..));
        let batch = self.batches.entry(offset).or_insert_with(|| {
            let at = self.unacknowledged.iter().position(|batch| batch.body == body);
            let at =
                at.unwrap_or_else(|| panic!("{partition} has a batch at {offset} that was not sent there"));
            Batch { last_offset: offset, ..self.unacknowledged.remove(at) }
        });
        assert!(batch.body == body, "{partition} has wrong bytes at {offset}");
        let epoch = *batch.leader_epoch.get_or_insert(served.leader_epoch());
        assert_eq!(served.leader_epoch(), epoch, "{partition} has another leader epoch at {offset}");
        batch.step
    }

    /// Reads the whole partition, and continues after batches that cannot be read.
    fn read(&mut self, client: &mut Client, partition: &Partition, found: &mut Findings) -> Answer<()> {
        let start = client.log_start(partition)?;
        assert!(start <= *self.start.end(), "{partition} starts at {start}, not within {:?}", self.start);
        if start < *self.start.start() {
            found.lost(self.start_step, format!("deletion of {partition} before {}", self.start.start()));
        }
        let mut position = start;
        loop {
            let (batches, high_watermark) = match client.fetch(partition, position) {
                Err(STORAGE_ERROR) => {
                    found.unreadable.push(format!("{partition} at {position}"));
                    let Some((next, _)) = self.batches.range(position + 1..).next() else { return Ok(()) };
                    position = *next;
                    continue;
                }
                fetched => fetched?,
            };
            let before = position;
            for batch in BatchView::all(&batches) {
                let batch = batch.unwrap_or_else(|error| panic!("{partition} at {position}: {error:?}"));
                let offsets = batch.base_offset()..=batch.last_offset();
                assert!(
                    offsets.contains(&position),
                    "{partition} continues with {offsets:?}, not {position}"
                );
                found.newest_kept = found.newest_kept.max(self.compare(partition, &batch));
                position = batch.last_offset() + 1;
            }
            if position >= high_watermark {
                break;
            }
            assert!(position > before, "{partition} has nothing at {position}, below {high_watermark}");
        }
        if let Some((offset, batch)) = self.batches.iter().find(|(_, batch)| batch.last_offset >= position) {
            found.lost(batch.step, format!("{partition} from {offset} on"));
        }
        Ok(())
    }
}

#[derive(Clone)]
struct Commit {
    step: Step,
    value: (i64, String),
    is_acknowledged: bool,
}

/// Differences between the model and a broker. Wrong bytes and gaps are not among them: they panic at once.
#[derive(Debug, Default)]
pub struct Findings {
    /// Acknowledged changes that are gone.
    pub lost: Vec<String>,
    /// Fetches that answered `KAFKA_STORAGE_ERROR`.
    pub unreadable: Vec<String>,
    /// Requests that failed otherwise.
    pub unavailable: Vec<String>,
    oldest_lost: Option<Step>,
    newest_kept: Step,
}

impl Findings {
    fn lost(&mut self, step: Step, what: String) {
        self.oldest_lost = Some(self.oldest_lost.map_or(step, |oldest| oldest.min(step)));
        self.lost.push(what);
    }

    /// True if all that is lost is newer than all that is kept.
    pub fn is_earlier_state(&self) -> bool {
        self.oldest_lost.is_none_or(|oldest| oldest > self.newest_kept)
    }

    /// Succeeds if everything is served.
    pub fn complete(&self) -> Result<(), String> {
        let is_complete = self.lost.is_empty() && self.unreadable.is_empty() && self.unavailable.is_empty();
        if is_complete { Ok(()) } else { Err(format!("{self:?}")) }
    }
}

/// Expected contents of a broker. Its methods send one request each and note the outcome.
#[derive(Clone, Default)]
pub struct Model {
    step: Step,
    logs: BTreeMap<Partition, Log>,
    commits: BTreeMap<String, BTreeMap<Partition, Vec<Commit>>>,
}

/// A batch of one record with a value that no other step has.
fn encode(step: Step, value_bytes: usize) -> Bytes {
    let mut random = Random::new(u64::from(step));
    let pattern: Vec<u8> = (0..13).flat_map(|_| random.below(u64::MAX).to_le_bytes()).collect();
    let mut value = pattern.repeat(value_bytes.div_ceil(pattern.len()));
    value.truncate(value_bytes);
    let record = Record {
        transactional: false,
        control: false,
        delete_horizon: false,
        partition_leader_epoch: -1,
        producer_id: -1,
        producer_epoch: -1,
        timestamp_type: TimestampType::Creation,
        offset: 0,
        sequence: -1,
        timestamp: FIRST_TIMESTAMP + i64::from(step),
        key: Some(step.to_string().into()),
        value: Some(value.into()),
        headers: Default::default(),
    };
    let mut encoded = BytesMut::new();
    let options = RecordEncodeOptions { version: 2, compression: Compression::None };
    RecordBatchEncoder::encode(&mut encoded, [&record], &options).expect("a record can be encoded");
    encoded.freeze()
}

impl Model {
    /// Takes what a broker serves as acknowledged: the offsets of these groups, and all topics but `compacted`, which may
    /// change automatically.
    pub fn learn(client: &mut Client, groups: &[&str]) -> Answer<Self> {
        // Later steps differ from those that wrote what is served.
        let mut model = Self { step: 1_000, ..Self::default() };
        for partition in client.partitions()?.into_iter().filter(|partition| partition.0 != "compacted") {
            let mut position = client.log_start(&partition)?;
            let mut log = Log::new(Existence::Present, 0, position);
            loop {
                let (batches, high_watermark) = client.fetch(&partition, position)?;
                for batch in BatchView::all(&batches).map(|batch| batch.expect("a whole batch")) {
                    assert!(batch.crc_matches(), "{partition} at {position}");
                    let (last_offset, body) = (batch.last_offset(), batch.bytes().slice(MAGIC_AT..));
                    let leader_epoch = Some(batch.leader_epoch());
                    log.batches
                        .insert(batch.base_offset(), Batch { step: 0, last_offset, body, leader_epoch });
                    position = last_offset + 1;
                }
                if position >= high_watermark {
                    break;
                }
            }
            model.logs.insert(partition, log);
        }
        for group in groups {
            let offsets = client.committed(group)?.into_iter();
            let commits =
                offsets.map(|(at, value)| (at, vec![Commit { step: 0, value, is_acknowledged: true }]));
            model.commits.insert((*group).to_owned(), commits.collect());
        }
        Ok(model)
    }

    /// Sum of the log end offsets.
    pub fn offsets(&self) -> i64 {
        self.logs.values().filter_map(|log| Some(log.batches.last_key_value()?.1.last_offset + 1)).sum()
    }

    fn next_step(&mut self) -> Step {
        self.step += 1;
        self.step
    }

    fn log(&mut self, partition: &Partition) -> &mut Log {
        self.logs.get_mut(partition).unwrap_or_else(|| panic!("{partition} was never created"))
    }

    pub fn create_topic(
        &mut self,
        client: &mut Client,
        topic: &str,
        partitions: i32,
        is_synced: bool,
    ) -> Answer<()> {
        let (step, answer) = (self.next_step(), client.create_topic(topic, partitions, is_synced));
        let existence = answer.map_or(Existence::Uncertain, |()| Existence::Present);
        for index in 0..partitions {
            self.logs.insert(Partition(topic.to_owned(), index), Log::new(existence, step, 0));
        }
        answer
    }

    pub fn delete_topic(&mut self, client: &mut Client, topic: &str) -> Answer<()> {
        let (step, answer) = (self.next_step(), client.delete_topic(topic));
        for (_, log) in self.logs.iter_mut().filter(|(partition, _)| partition.0 == topic) {
            (log.existence, log.step) = (answer.map_or(Existence::Uncertain, |()| Existence::Deleted), step);
        }
        answer
    }

    /// Deletes the oldest `count` records of a partition.
    pub fn delete_records(&mut self, client: &mut Client, partition: &Partition, count: i64) -> Answer<()> {
        let (step, log) = (self.next_step(), self.log(partition));
        let before = log.start.end() + count;
        log.start = *log.start.start()..=before;
        client.delete_records(partition, before)?;
        (log.start, log.start_step) = (before..=before, step);
        Ok(())
    }

    pub fn produce(&mut self, client: &mut Client, partition: &Partition, value_bytes: usize) -> Answer<()> {
        let (step, log) = (self.next_step(), self.log(partition));
        let encoded = encode(step, value_bytes);
        let batch = Batch { step, last_offset: -1, body: encoded.slice(MAGIC_AT..), leader_epoch: None };
        let offset =
            client.produce(partition, encoded).inspect_err(|_| log.unacknowledged.push(batch.clone()))?;
        let last = log.batches.last_key_value().map_or(-1, |(_, batch)| batch.last_offset);
        assert!(offset > last, "{partition} acknowledges {offset} after {last}");
        log.batches.insert(offset, Batch { last_offset: offset, ..batch });
        Ok(())
    }

    pub fn commit(&mut self, client: &mut Client, partition: &Partition) -> Answer<()> {
        let step = self.next_step();
        let value = (i64::from(step), format!("step {step}"));
        let answer = client.commit(GROUP, partition, value.0, &value.1);
        let commits = self.commits.entry(GROUP.to_owned()).or_default().entry(partition.clone()).or_default();
        commits.push(Commit { step, value, is_acknowledged: answer.is_ok() });
        answer
    }

    /// Writes a record to an old topic, an offset, and a new topic.
    pub fn write_everything(&mut self, client: &mut Client) -> Result<(), String> {
        let old = self.logs.iter().find(|(_, log)| log.existence == Existence::Present);
        let old = old.expect("a topic exists").0.clone();
        client.partitions().map_err(|refusal| format!("no metadata: {refusal:?}"))?;
        self.produce(client, &old, 5_000).map_err(|refusal| format!("records are refused: {refusal:?}"))?;
        self.commit(client, &old).map_err(|refusal| format!("offsets are refused: {refusal:?}"))?;
        let topic = format!("topic-{}", self.step);
        self.create_topic(client, &topic, 1, false)
            .map_err(|refusal| format!("topics are refused: {refusal:?}"))
    }

    /// Repeats a request until it is acknowledged.
    pub fn insist(
        &mut self,
        client: &mut Client,
        mut request: impl FnMut(&mut Self, &mut Client) -> Answer<()>,
    ) {
        poll(|| {
            request(self, client).map_err(|refusal| {
                let _ = client.partitions();
                format!("a request is refused without a fault: {refusal:?}")
            })
        });
    }

    /// Reads everything once.
    pub fn compare(&mut self, client: &mut Client) -> Findings {
        let mut found = Findings::default();
        match client.partitions() {
            Ok(listed) => self.compare_logs(client, &listed, &mut found),
            Err(refusal) => found.unavailable.push(format!("metadata: {refusal:?}")),
        }
        for (group, expected) in &self.commits {
            match client.committed(group) {
                Ok(mut offsets) => expected.iter().for_each(|(partition, commits)| {
                    let what = format!("offset of {group} in {partition}");
                    compare_commits(commits, offsets.remove(partition), what, &mut found);
                }),
                Err(refusal) => found.unavailable.push(format!("offsets of {group}: {refusal:?}")),
            }
        }
        found
    }

    fn compare_logs(&mut self, client: &mut Client, listed: &[Partition], found: &mut Findings) {
        for (partition, log) in &mut self.logs {
            match (log.existence, listed.contains(partition)) {
                (Existence::Present, false) => found.lost(log.step, format!("creation of {partition}")),
                (Existence::Deleted, true) => found.lost(log.step, format!("deletion of {partition}")),
                (Existence::Deleted | Existence::Uncertain, false) => {}
                (Existence::Present | Existence::Uncertain, true) => {
                    if let Err(refusal) = log.read(client, partition, found) {
                        found.unavailable.push(format!("{partition}: {refusal:?}"));
                    }
                }
            }
        }
    }
}

fn compare_commits(commits: &[Commit], served: Option<(i64, String)>, what: String, found: &mut Findings) {
    let kept = served.map_or(0, |served| {
        let at = commits.iter().position(|commit| commit.value == served);
        at.unwrap_or_else(|| panic!("the {what} is {served:?}, which was never committed")) + 1
    });
    found.newest_kept = found.newest_kept.max(commits[..kept].last().map_or(0, |commit| commit.step));
    if let Some(commit) = commits[kept..].iter().find(|commit| commit.is_acknowledged) {
        found.lost(commit.step, what);
    }
}
