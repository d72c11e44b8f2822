//! Copies records into the tables of a topic.

use std::borrow::Cow;

use rusqlite::limits::Limit;
use rusqlite::{Connection, Statement, params};

use crate::columns::{self, Column, Content, Contents};
use crate::database::{LATEST, quoted};
use crate::error::Error;
use crate::plan::Source;
use crate::table::Input;
use klamm_protocol::batch::RecordView;
use klamm_registry::Part;
use klamm_tools::registry_client::part_name;

/// Table that finds the newest record of each key. No topic can have its name.
const KEYS: &str = "main.\"record keys\"";

pub(crate) struct Loader<'a> {
    database: &'a Connection,
    source: &'a Source,
    contents: &'a mut Contents,
    insert: Statement<'a>,
    insert_key: Option<Statement<'a>>,
    /// SQLite's limit for a value, which is checked before anything larger is built.
    bytes_max: usize,
    pub input: Input,
}

impl<'a> Loader<'a> {
    pub fn new(
        database: &'a Connection,
        source: &'a Source,
        contents: &'a mut Contents,
    ) -> Result<Self, Error> {
        database.execute_batch("BEGIN")?;
        let names: String =
            source.columns.iter().map(|column| format!(", {}", quoted(column.name()))).collect();
        let (table, places) = (quoted(&source.topic), ", ?".repeat(source.columns.len()));
        let insert =
            database.prepare(&format!("INSERT INTO main.{table} (rowid{names}) VALUES (NULL{places})"))?;
        let mut insert_key = None;
        if source.has_latest {
            database.execute_batch(&format!("CREATE TABLE {KEYS} (id, bytes, part, time, is_tombstone)"))?;
            insert_key = Some(database.prepare(&format!("INSERT INTO {KEYS} VALUES (?, ?, ?, ?, ?)"))?);
        }
        let input = Input { topic: source.topic.clone(), ..Input::default() };
        let bytes_max = usize::try_from(database.limit(Limit::SQLITE_LIMIT_LENGTH)?).unwrap_or(0);
        Ok(Self { database, source, contents, insert, insert_key, bytes_max, input })
    }

    /// Adds a record. Those of a partition must come in their order.
    pub async fn add(&mut self, partition: i32, record: &RecordView) -> Result<(), Error> {
        let uses = |column| self.source.columns.contains(&column);
        let (uses_key, uses_value) = (uses(Column::Key), uses(Column::Value) || uses(Column::ValueText));
        let key = if uses_key { self.decode(partition, record, Part::Key).await? } else { None };
        let value = if uses_value { self.decode(partition, record, Part::Value).await? } else { None };
        let insert = &mut self.insert;
        for (index, column) in (1_usize..).zip(&self.source.columns) {
            match column {
                Column::Partition => insert.raw_bind_parameter(index, partition),
                Column::Offset => insert.raw_bind_parameter(index, record.offset),
                // Kafka's -1 is no timestamp.
                Column::Timestamp => {
                    insert.raw_bind_parameter(index, Some(record.timestamp).filter(|ms| *ms != -1))
                }
                Column::Key => match key.as_ref().and_then(Content::text) {
                    Some(text) => insert.raw_bind_parameter(index, text.as_ref()),
                    // As a blob, a binary key can still be grouped and joined.
                    None => insert.raw_bind_parameter(index, record.key.as_deref()),
                },
                Column::Value => {
                    let json = value.as_ref().and_then(Content::json);
                    self.input.plain_text += u64::from(matches!(json, Some(Cow::Owned(_))));
                    insert.raw_bind_parameter(index, json.as_deref())
                }
                Column::Headers => {
                    insert.raw_bind_parameter(index, columns::headers(record, self.bytes_max)?)
                }
                Column::ValueText => {
                    insert.raw_bind_parameter(index, value.as_ref().and_then(Content::text).as_deref())
                }
                Column::RawKey => insert.raw_bind_parameter(index, record.key.as_deref()),
                Column::RawValue => insert.raw_bind_parameter(index, record.value.as_deref()),
            }?;
        }
        insert.raw_execute()?;
        self.input.records += 1;
        match (&mut self.insert_key, record.key.as_deref()) {
            (Some(insert), Some(key)) => {
                let id = self.database.last_insert_rowid();
                insert.execute(params![id, key, partition, record.timestamp, record.value.is_none()])?;
            }
            (Some(_), None) => self.input.keyless += 1,
            (None, _) => {}
        }
        Ok(())
    }

    async fn decode<'r>(
        &mut self,
        partition: i32,
        record: &'r RecordView,
        part: Part,
    ) -> Result<Option<Content<'r>>, Error> {
        let content = self.contents.decode(&self.source.topic, record, part, self.bytes_max).await?;
        if let Some(Content::Undecoded(reason)) = &content {
            self.input.undecoded += 1;
            self.input.first_undecoded.get_or_insert_with(|| {
                format!(
                    "the {} at partition {partition}, offset {}: {reason}",
                    part_name(part),
                    record.offset
                )
            });
        }
        Ok(content)
    }

    /// Fills the table of the newest records, and returns what was loaded.
    pub fn finish(self) -> Result<Input, Error> {
        if self.source.has_latest {
            let table = quoted(&self.source.topic);
            // In a partition the offset decides, as in compaction. Between partitions only timestamps can.
            self.database.execute_batch(&format!(
                "WITH of_partition AS (SELECT max(id) AS id, bytes, time, is_tombstone FROM {KEYS} GROUP BY bytes, part),
                      ranked AS (SELECT id, is_tombstone,
                                        row_number() OVER (PARTITION BY bytes ORDER BY time DESC, id DESC) AS place
                                 FROM of_partition)
                 INSERT INTO {LATEST}.{table} SELECT * FROM main.{table}
                 WHERE rowid IN (SELECT id FROM ranked WHERE place = 1 AND NOT is_tombstone);
                 DROP TABLE {KEYS}"
            ))?;
        }
        self.database.execute_batch("COMMIT")?;
        Ok(self.input)
    }
}
