//! The topic with a script's state, and the other names that belong to a script.
//!
//! Its first record is the [`ScriptRecord`]. That is never written again, so compaction keeps it first, and a topic
//! that begins otherwise has lost records. Each transaction ends with a [`Checkpoint`]. All other records are the core's.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::cursor::Horizon;
use super::fetcher::{InputFetcher, Workload};
use super::halt::Halt;
use super::input::TopicInput;
use super::status::StatusReporter;
use crate::continuous::operators::{QueryCore, StateRecord, is_state_key};
use crate::continuous::planner::ExternalDefinitions;
use klamm_base::text::clipped;
use klamm_base::types::{Offset, TimestampMs, invalid_topic_name};
use klamm_client::admin::configs::{self, ConfigResourceKind};
use klamm_client::admin::topics::NewTopic;
use klamm_client::cluster::Cluster;
use klamm_client::reader::{Extent, extents};
use klamm_protocol::batch::RecordView;

const FORMAT_VERSION: u32 = 1;
const SCRIPT_KEY: &[u8] = b"script";
const CHECKPOINT_KEY: &[u8] = b"checkpoint";
/// A start reads the whole active segment, which is never compacted.
const SEGMENT_BYTES: &str = "52428800";
const NAME_LENGTH_MAX: usize = 200;

#[derive(Clone, Debug)]
pub struct ScriptName(String);

impl ScriptName {
    pub fn parse(name: &str) -> Result<Self, String> {
        if name.len() > NAME_LENGTH_MAX || invalid_topic_name(name).is_some() {
            return Err(format!("expected 1 to {NAME_LENGTH_MAX} letters, digits, '.', '_' or '-'"));
        }
        Ok(Self(name.to_owned()))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    pub fn state_topic(&self) -> String {
        format!("_klamm_sql_{}", self.0)
    }

    pub fn skipped_topic(&self) -> String {
        format!("{}.skipped", self.0)
    }

    /// The transactional id, and the group that shows the lag.
    pub fn client_name(&self) -> String {
        format!("klamm-sql-{}", self.0)
    }
}

#[derive(Clone, Serialize, Deserialize)]
pub struct ScriptRecord {
    version: u32,
    /// In their canonical form.
    pub statements: String,
    /// From the first start, so that later schemas do not change the plan.
    pub definitions: ExternalDefinitions,
    /// Digests of the rows that `INSERT … VALUES` has written, also before a reset.
    pub inserted: Vec<u64>,
    /// By the name and id of a table's topic, its partitions when the script first wrote it, also before a reset.
    pub table_partitions: BTreeMap<String, i32>,
}

pub struct StoredState {
    pub script: ScriptRecord,
    pub checkpoint: Checkpoint,
    /// The time of the checkpoint.
    pub committed_ms: TimestampMs,
}

impl ScriptRecord {
    pub fn new(statements: &str, definitions: ExternalDefinitions) -> Self {
        Self {
            version: FORMAT_VERSION,
            statements: statements.to_owned(),
            definitions,
            inserted: Vec::new(),
            table_partitions: BTreeMap::new(),
        }
    }

    pub fn encode(&self) -> Result<StateRecord, Halt> {
        encode(SCRIPT_KEY, self)
    }

    /// Refuses other statements, and names the first that differs.
    pub fn check_statements(&self, statements: &str) -> Result<(), Halt> {
        if self.statements == statements {
            return Ok(());
        }

        let same =
            self.statements.lines().zip(statements.lines()).take_while(|(old, new)| old == new).count();
        let difference = match (self.statements.lines().nth(same), statements.lines().nth(same)) {
            (Some(old), _) => format!("it had {}", abbreviated(old)),
            (None, new) => format!("it did not have {}", abbreviated(new.unwrap_or_default())),
        };
        Err(Halt::NeedsReset(format!("the script has changed since its state was stored: {difference}")))
    }
}

fn abbreviated(statement: &str) -> String {
    const CHARACTERS_MAX: usize = 200;
    let statement = statement.trim_end_matches([' ', ';']);
    format!("\"{}\"", clipped(statement, CHARACTERS_MAX))
}

/// Offsets are listed by partition.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Checkpoint {
    /// By the name of the topic.
    pub topic_ids: BTreeMap<String, String>,
    /// For each query that writes a topic.
    pub positions: Vec<Vec<Offset>>,
    /// By the name of a joined table, the offsets before which its skipped records are listed. Each start reads it again.
    pub listed: BTreeMap<String, Vec<Offset>>,
    /// By the name of a joined table, the starts of its logs.
    pub table_starts: BTreeMap<String, Vec<Offset>>,
    /// The topics from which nothing but compaction could remove records.
    pub only_compacted: BTreeSet<String>,
}

impl Checkpoint {
    pub fn encode(&self) -> Result<StateRecord, Halt> {
        encode(CHECKPOINT_KEY, self)
    }
}

fn encode(key: &[u8], value: &impl Serialize) -> Result<StateRecord, Halt> {
    let value = serde_json::to_vec(value).map_err(std::io::Error::from)?;
    Ok(StateRecord { key: key.to_vec(), value: Some(value) })
}

pub fn definition(name: &ScriptName) -> NewTopic {
    NewTopic::new(&name.state_topic(), 1, -1)
        .with_configs([("cleanup.policy", "compact"), ("segment.bytes", SEGMENT_BYTES)])
}

/// With any other policy, retention would delete state.
pub async fn check_policy(cluster: &Cluster, topic: &str) -> Result<(), Halt> {
    let values = configs::values(cluster, ConfigResourceKind::Topic, topic).await;
    let values =
        values.map_err(|failure| failure.about(&format!("cannot describe the configuration of {topic}")))?;
    match values.get("cleanup.policy").map(|policy| policy.trim()) {
        Some("compact") => Ok(()),
        policy => Err(Halt::failed(format!(
            "the state topic {topic} has cleanup.policy={}, so retention would delete state: run {}",
            policy.unwrap_or_default(),
            super::settings::alter_command(topic, "cleanup.policy", "compact")
        ))),
    }
}

/// Reads the committed records of a state topic.
pub struct StateReader {
    extent: Extent,
    inputs: [TopicInput<()>; 1],
    fetcher: InputFetcher,
    horizon: Horizon,
}

impl StateReader {
    /// Only the holder of the transactional id can wait for [`Horizon::Written`].
    pub async fn open(
        cluster: &Arc<Cluster>,
        status: &StatusReporter,
        topic: &str,
        horizon: Horizon,
    ) -> Result<Self, Halt> {
        let extents =
            extents(cluster, topic).await.map_err(|failure| failure.about(&format!("topic {topic}")))?;
        let Some(extent) = extents.first() else {
            return Err(Halt::Retry(format!("{topic} has no partition")));
        };

        // Partitions that somebody has added are never written.
        let mut input = TopicInput::at(&extents[..1], &[extent.start], None);
        input.reads_added_partitions = false;
        let mut fetcher = InputFetcher::new(cluster, status);
        fetcher.watch(topic, extent.topic_id);
        Ok(Self { extent: extent.clone(), inputs: [input], fetcher, horizon })
    }

    async fn next(&mut self) -> Result<Option<RecordView>, Halt> {
        let mut has_moved = true;
        loop {
            if let Some(next) = self.inputs[0].next_undecoded()? {
                self.inputs[0].discard();
                return Ok(Some(next.record));
            }
            if self.inputs[0].completed_fetch(self.horizon) > 0 {
                return Ok(None);
            }

            self.fetcher.pause(&self.inputs, Workload::Blocked, has_moved).await;
            self.fetcher.fetch(&mut self.inputs).await?;
            has_moved = false;
        }
    }

    /// `None` if the script has never committed.
    pub async fn script(&mut self) -> Result<Option<ScriptRecord>, Halt> {
        #[derive(Deserialize)]
        struct Versioned {
            version: u32,
        }

        let first = match self.next().await? {
            None if self.extent.start == 0 => return Ok(None),
            Some(first) if first.key.as_deref() == Some(SCRIPT_KEY) => first,
            _ => return Err(self.damaged("has lost its first records")),
        };
        if self.decode::<Versioned>(&first)?.version > FORMAT_VERSION {
            return Err(self.damaged("was written by a newer version of klamm"));
        }
        self.decode(&first).map(Some)
    }

    /// Passes the state to the core. `check` may refuse the script before that.
    pub async fn restore(
        mut self,
        core: &mut QueryCore<'_>,
        check: impl FnOnce(&ScriptRecord) -> Result<(), Halt>,
    ) -> Result<Option<StoredState>, Halt> {
        let Some(script) = self.script().await? else { return Ok(None) };
        check(&script)?;

        let mut last_checkpoint = None;
        while let Some(record) = self.next().await? {
            last_checkpoint = match record.key.as_deref() {
                Some(CHECKPOINT_KEY) => Some(record),
                Some(key) if is_state_key(key) => {
                    core.restore(key, record.value.as_deref())?;
                    None
                }
                _ => return Err(self.damaged(&format!("has a foreign record at offset {}", record.offset))),
            };
        }

        let last_checkpoint = last_checkpoint.ok_or_else(|| self.damaged("has lost its last records"))?;
        Ok(Some(StoredState {
            script,
            checkpoint: self.decode(&last_checkpoint)?,
            committed_ms: last_checkpoint.timestamp,
        }))
    }

    fn decode<T: DeserializeOwned>(&self, record: &RecordView) -> Result<T, Halt> {
        serde_json::from_slice(record.value.as_deref().unwrap_or_default())
            .map_err(|_| self.damaged(&format!("has an unreadable record at offset {}", record.offset)))
    }

    fn damaged(&self, problem: &str) -> Halt {
        Halt::NeedsReset(format!("the state topic {} {problem}", self.extent.partition.topic))
    }
}
