//! Turns records into the rows of a topic's table, and sends them to the worker.

use std::borrow::Cow;

use klamm_schema::value::connect::Envelope;
use rusqlite::types::ValueRef;

use crate::columns::{self, Column, Content, Contents};
use crate::error::Error;
use crate::fields::Shapes;
use crate::plan::Source;
use crate::process::Worker;
use crate::table::Input;
use crate::wire::{Frame, Loaded};
use klamm_protocol::batch::RecordView;
use klamm_registry::Part;
use klamm_registry_client::part_name;

pub(crate) struct Loader<'a> {
    worker: &'a mut Worker,
    pub source: &'a Source,
    contents: Contents,
    row: Frame,
    /// SQLite's limit for a value or a row, which is checked before anything larger is built.
    bytes_max: usize,
    /// Number of records at which to ask whether a `LIMIT` is reached.
    next_check: Option<u64>,
    /// The names in the first value.
    members: Option<Vec<String>>,
    pub input: Input,
}

impl<'a> Loader<'a> {
    pub fn new(worker: &'a mut Worker, source: &'a Source, contents: Contents) -> Self {
        let input = Input { topic: source.topic.clone(), ..Input::default() };
        Self {
            bytes_max: worker.limits.value_bytes(),
            worker,
            source,
            contents,
            row: Frame::default(),
            members: None,
            next_check: source.enough.map(u64::from),
            input,
        }
    }

    /// Adds a record, as [`Tables::insert`](crate::database::Tables::insert) takes it. Those of a partition must come in
    /// their order.
    pub async fn add(&mut self, partition: i32, record: &RecordView) -> Result<(), Error> {
        if self.members.is_none() && record.value.is_some() && !self.source.columns.is_empty() {
            // This only serves a warning, and the query may not need values.
            let first = self.contents.decode(record, Part::Value, self.bytes_max).await.ok().flatten();
            self.members = Some(first.iter().flat_map(Content::members).collect());
        }
        let uses = |column| self.source.columns.contains(&column);
        let (uses_key, uses_value) = (uses(Column::Key), uses(Column::Value) || uses(Column::ValueText));
        let key = if uses_key { self.decode(partition, record, Part::Key).await? } else { None };
        let value = if uses_value { self.decode(partition, record, Part::Value).await? } else { None };
        let (row, bytes_max) = (&mut self.row, self.bytes_max);
        let mut push = |value: ValueRef<'_>| {
            let bytes = value.as_bytes().map_or(0, <[u8]>::len);
            (row.size() + bytes <= bytes_max).then(|| row.push(value)).ok_or(Error::Size)
        };
        self.input.records += 1;
        push(ValueRef::Integer(self.input.records.cast_signed()))?;
        for column in &self.source.columns {
            match column {
                Column::Partition => push(ValueRef::Integer(partition.into())),
                Column::Offset => push(ValueRef::Integer(record.offset)),
                // Kafka's -1 is no timestamp.
                Column::Timestamp if record.timestamp == -1 => push(ValueRef::Null),
                Column::Timestamp => push(ValueRef::Integer(record.timestamp)),
                Column::Key => match key.as_ref().and_then(Content::text) {
                    Some(key) => push(text(Some(&key))),
                    // As a blob, a binary key can still be grouped and joined.
                    None => push(blob(record.key.as_deref())),
                },
                Column::Value => {
                    let json = value.as_ref().and_then(Content::json);
                    self.input.plain_text += u64::from(matches!(json, Some(Cow::Owned(_))));
                    push(text(json.as_deref()))
                }
                Column::Headers => push(text(Some(&columns::headers(record, bytes_max)?))),
                Column::ValueText => push(text(value.as_ref().and_then(Content::text).as_deref())),
                Column::RawKey => push(blob(record.key.as_deref())),
                Column::RawValue => push(blob(record.value.as_deref())),
            }?;
        }
        match record.key.as_deref() {
            Some(key) if self.source.has_latest => {
                push(ValueRef::Blob(key))?;
                for number in [
                    partition.into(),
                    record.timestamp,
                    record.value.as_deref().is_none_or(is_null_envelope).into(),
                ] {
                    push(ValueRef::Integer(number))?;
                }
            }
            Some(_) => {}
            None => self.input.keyless += u64::from(self.source.has_latest),
        }
        self.worker.send(row).await
    }

    async fn decode<'r>(
        &mut self,
        partition: i32,
        record: &'r RecordView,
        part: Part,
    ) -> Result<Option<Content<'r>>, Error> {
        let content = self.contents.decode(record, part, self.bytes_max).await?;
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

    /// True if further records cannot change the result. Each check runs the statement, so they become rarer.
    pub async fn has_enough(&mut self) -> Result<bool, Error> {
        if self.next_check.is_none_or(|records| self.input.records < records) {
            return Ok(false);
        }
        self.next_check = Some(self.input.records * 4);
        self.worker.has_enough(self.contents.shapes()).await
    }

    /// Ends the topic, and returns what was loaded.
    pub async fn finish(self) -> Result<Input, Error> {
        let shapes = Shapes { members: self.members.unwrap_or_default(), ..self.contents.shapes() };
        self.worker.send(&mut Frame::json(&Loaded { shapes, is_last: true })?).await?;
        Ok(self.input)
    }
}

/// Connect's `JsonConverter` writes the tombstone of a flattened Debezium record so, and reads it as null.
fn is_null_envelope(value: &[u8]) -> bool {
    value.ends_with(br#""payload":null}"#)
        && str::from_utf8(value).is_ok_and(|text| Envelope::split(text).is_some())
}

fn text(text: Option<&str>) -> ValueRef<'_> {
    text.map_or(ValueRef::Null, ValueRef::from)
}

fn blob(bytes: Option<&[u8]>) -> ValueRef<'_> {
    bytes.map_or(ValueRef::Null, ValueRef::Blob)
}
