//! Writes the records of a topic into a `.jsonl` file, for `klamm dump`.

use std::fs::File;
use std::io::{self, BufWriter, Write as _};
use std::path::PathBuf;

use futures_util::future::BoxFuture;

use super::limits::{Config, TopicLimits, stored_bytes};
use super::record::{Line, SeedRecord};
use super::schemas::is_marker;
use super::source::{BUFFER_BYTES, LINE_BYTES_MAX};
use klamm_base::process::private;
use klamm_base::types::{Offset, TimestampMs, TopicPartition};
use klamm_client::failure::Failure;
use klamm_client::reader::Scan;
use klamm_protocol::batch::RecordView;
use klamm_registry::TOPIC as SCHEMAS_TOPIC;

/// The file of one topic. It is created by the first record.
pub struct RecordFile {
    path: PathBuf,
    writer: Option<BufWriter<File>>,
    line: Vec<u8>,
    limits: TopicLimits,
    now_ms: TimestampMs,
    warn: fn(&str),
    /// Settings with which the topic accepts the records so far.
    pub load_config: Config,
}

/// What the file has of one partition.
#[derive(Debug, Default)]
pub struct WrittenPartition {
    pub records: u64,
    /// Lower bound for their size in the log.
    pub stored_bytes: u64,
    /// Number of records before each of the offsets that were asked for.
    pub records_before: Vec<u64>,
}

impl RecordFile {
    pub fn new(path: PathBuf, limits: TopicLimits, now_ms: TimestampMs, warn: fn(&str)) -> Self {
        Self { path, writer: None, line: Vec::new(), limits, now_ms, warn, load_config: Config::new() }
    }

    pub fn exists(&self) -> bool {
        self.writer.is_some()
    }

    /// Appends the records of a partition. `offsets` are in ascending order.
    pub fn append<'a>(
        &'a mut self,
        partition: &'a TopicPartition,
        scan: &'a mut Scan,
        offsets: &'a [Offset],
    ) -> BoxFuture<'a, Result<WrittenPartition, Failure>> {
        Box::pin(async move {
            let mut written = WrittenPartition::default();
            while let Some(view) = scan.next().await? {
                // A seeded marker would pass for a second registry, and block registrations.
                if &*partition.topic == SCHEMAS_TOPIC && is_marker(view.key.as_deref()) {
                    continue;
                }
                while offsets.get(written.records_before.len()).is_some_and(|offset| *offset <= view.offset) {
                    written.records_before.push(written.records);
                }

                let record = SeedRecord::from_view(&view);
                self.limits.relax(&record, self.now_ms, &mut self.load_config);
                self.write_line(partition, &view)?;
                written.records += 1;
                written.stored_bytes += stored_bytes(&record);
            }

            written.records_before.resize(offsets.len(), written.records);
            Ok(written)
        })
    }

    fn write_line(&mut self, partition: &TopicPartition, view: &RecordView) -> Result<(), Failure> {
        self.line.clear();
        serde_json::to_writer(&mut self.line, &Line::new(partition.partition, view))
            .map_err(io::Error::from)?;
        self.line.push(b'\n');

        let record = || {
            format!("topic {}, partition {}, offset {}", partition.topic, partition.partition, view.offset)
        };
        if self.line.len() > LINE_BYTES_MAX {
            let limit = LINE_BYTES_MAX >> 20;
            return Err(Failure::Failed(format!(
                "{}: the record takes more than {limit} MiB as JSON: leave the topic out with --topic",
                record()
            )));
        }
        if view.headers().any(|(name, _)| std::str::from_utf8(&name).is_err()) {
            (self.warn)(&format!("{}: invalid UTF-8 in the name of a header was replaced", record()));
        }

        let writer = match &mut self.writer {
            Some(writer) => writer,
            none => {
                none.insert(BufWriter::with_capacity(BUFFER_BYTES, private::create_new_file(&self.path)?))
            }
        };
        Ok(writer.write_all(&self.line)?)
    }

    /// Makes the file durable. Without records it is empty.
    pub fn finish(self) -> io::Result<()> {
        let file = match self.writer {
            Some(writer) => writer.into_inner().map_err(io::IntoInnerError::into_error)?,
            None => private::create_new_file(&self.path)?,
        };
        file.sync_all()
    }
}
