//! `kafka-dump-log.sh`: prints the files of Apache Kafka's log directories, and the log of `klamm export-metadata`.

mod indexes;
mod segment;

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use bytes::Bytes;

use super::internal_records::{Decoded, InternalRecords};
use super::{Output, Tool};
use klamm_base::process::streams;
use klamm_base::types::Offset;
use klamm_client::failure::Failure;
use klamm_command::OnClosedOutput;
use klamm_protocol::batch::{BatchView, CONTROL_ABORT, CONTROL_COMMIT, RecordView, add_sequence};
use klamm_protocol::compression::Compression;
use klamm_records::control;
use klamm_records::metadata_record::Record;
use segment::SegmentFile;

const FOR_KLAMM: &str = "klamm's data directory has no segment files: read records with klamm console-consumer or klamm dump, \
                         and write the metadata log as a segment with klamm export-metadata";

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Files to print, separated by commas: .log, .checkpoint, .index, .timeindex, .txnindex and .snapshot
    #[arg(long, value_name = "FILE,…", value_delimiter = ',', required = true)]
    files: Vec<PathBuf>,
    /// Print each record, not only the batches
    #[arg(long)]
    deep_iteration: bool,
    /// Print keys and values too
    #[arg(long)]
    print_data_log: bool,
    /// Omit the offset, time and sizes of each record
    #[arg(long)]
    skip_record_metadata: bool,
    /// Read at most this many bytes of each log
    #[arg(long, value_name = "BYTES")]
    max_bytes: Option<u64>,
    /// No effect: batches of any size are read
    #[arg(long, value_name = "BYTES", hide = true)]
    max_message_size: Option<u32>,
    /// Compare indexes with their log without printing them
    #[arg(long)]
    verify_index_only: bool,
    /// Only check indexes as a broker does at startup
    #[arg(long)]
    index_sanity_check: bool,
    /// Decode records of `__consumer_offsets`
    #[arg(long, group = "decoder")]
    offsets_decoder: bool,
    /// Decode records of `__transaction_state`
    #[arg(long, group = "decoder")]
    transaction_log_decoder: bool,
    /// Decode records of `__share_group_state`
    #[arg(long, group = "decoder")]
    share_group_state_decoder: bool,
    /// Decode records of `__cluster_metadata`
    #[arg(long, group = "decoder")]
    cluster_metadata_decoder: bool,
    /// Not supported
    #[arg(long, hide = true)]
    remote_log_metadata_decoder: bool,
    /// Decoder of keys: org.apache.kafka.tools.api.StringDecoder, IntegerDecoder or LongDecoder
    #[arg(long, value_name = "CLASS", value_parser = ScalarDecoder::of_class, conflicts_with = "decoder")]
    key_decoder_class: Option<ScalarDecoder>,
    /// Decoder of values
    #[arg(long, value_name = "CLASS", value_parser = ScalarDecoder::of_class, conflicts_with = "decoder")]
    value_decoder_class: Option<ScalarDecoder>,
}

/// Kafka's decoders of keys and values.
#[derive(Clone, Copy, Debug, Default)]
enum ScalarDecoder {
    #[default]
    String,
    Integer,
    Long,
}

impl ScalarDecoder {
    fn of_class(class: &str) -> Result<Self, &'static str> {
        match class.trim_start_matches("org.apache.kafka.tools.api.").trim_start_matches("kafka.serializer.")
        {
            "StringDecoder" => Ok(Self::String),
            "IntegerDecoder" => Ok(Self::Integer),
            "LongDecoder" => Ok(Self::Long),
            _ => Err("klamm cannot load Java classes; it has StringDecoder, IntegerDecoder and LongDecoder"),
        }
    }

    fn read(self, bytes: &[u8]) -> Result<String, Failure> {
        let text = match self {
            Self::String => Some(String::from_utf8_lossy(bytes).into_owned()),
            Self::Integer => bytes.first_chunk().map(|bytes| i32::from_be_bytes(*bytes).to_string()),
            Self::Long => bytes.first_chunk().map(|bytes| i64::from_be_bytes(*bytes).to_string()),
        };
        text.ok_or_else(|| Failure::Failed(format!("{} bytes are not of the type {self:?}", bytes.len())))
    }
}

impl Tool for Options {
    fn on_closed_output(&self) -> OnClosedOutput {
        // A check must cover all files, and reports its findings on standard error.
        let is_check = self.index_sanity_check || self.verify_index_only;
        if is_check { OnClosedOutput::Continue } else { OnClosedOutput::Stop }
    }

    async fn run(self, output: Output<'_>) -> Result<(), Failure> {
        if self.remote_log_metadata_decoder {
            let text = "--remote-log-metadata-decoder is not supported: use Apache Kafka's tool";
            return Err(Failure::Usage(text.to_owned()));
        }

        for file in &self.files {
            let name = file.display();
            // RocksDB's write-ahead log ends with .log too.
            if file.is_dir() || file.with_file_name("CURRENT").exists() || !file.exists() {
                return Err(Failure::Failed(format!("{name} is not an Apache Kafka log file; {FOR_KLAMM}")));
            }

            writeln!(output, "Dumping {name}")?;
            let mode = indexes::IndexDumpMode {
                is_sanity_check: self.index_sanity_check,
                is_silent: self.verify_index_only,
            };
            match file.extension().and_then(|extension| extension.to_str()) {
                Some("log") => {
                    writeln!(output, "Log starting offset: {}", base_offset(file)?)?;
                    self.dump(file, output)?;
                }
                Some("checkpoint") => {
                    writeln!(output, "{}", snapshot_title(file)?)?;
                    self.dump(file, output)?;
                }
                Some("index") => indexes::offsets(file, mode, output)?,
                Some("timeindex") => indexes::times(file, mode, output)?,
                Some("txnindex") => indexes::transactions(file, output)?,
                Some("snapshot") => indexes::producers(file, output)?,
                _ => writeln!(streams::stderr(), "Ignoring unknown file {name}")?,
            }
        }
        Ok(())
    }
}

fn stem(file: &Path) -> &str {
    file.file_stem().and_then(|stem| stem.to_str()).unwrap_or_default()
}

fn base_offset(file: &Path) -> Result<Offset, Failure> {
    let wrong =
        |_| Failure::Failed(format!("{}: name the file by its first offset, as Kafka does", file.display()));
    stem(file).parse().map_err(wrong)
}

fn snapshot_title(file: &Path) -> Result<String, Failure> {
    if stem(file) == "bootstrap" {
        return Ok("KRaft bootstrap snapshot".to_owned());
    }
    match stem(file).split_once('-').map(|(offset, epoch)| (offset.parse::<Offset>(), epoch.parse::<i32>())) {
        Some((Ok(offset), Ok(epoch))) => Ok(format!("Snapshot end offset: {offset}, epoch: {epoch}")),
        _ => Err(Failure::Failed(format!("{}: name a snapshot OFFSET-EPOCH.checkpoint", file.display()))),
    }
}

/// A number as Java's `OptionalLong` prints it.
fn optional(number: Option<i64>) -> String {
    number.map_or_else(|| "OptionalLong.empty".to_owned(), |number| format!("OptionalLong[{number}]"))
}

fn time_type(batch: &BatchView) -> &'static str {
    if batch.is_log_append_time() { "LogAppendTime" } else { "CreateTime" }
}

impl Options {
    fn internal(&self) -> Option<InternalRecords> {
        let topics = [
            (self.offsets_decoder, InternalRecords::GROUPS),
            (self.transaction_log_decoder, InternalRecords::TRANSACTIONS),
            (self.share_group_state_decoder, InternalRecords::SHARE_STATE),
        ];
        topics.into_iter().find_map(|(is_chosen, records)| is_chosen.then_some(records))
    }

    fn dump(&self, file: &Path, output: Output<'_>) -> Result<(), Failure> {
        let has_decoder = self.key_decoder_class.or(self.value_decoder_class).is_some();
        let prints_data =
            self.print_data_log || has_decoder || self.cluster_metadata_decoder || self.internal().is_some();

        let mut segment = SegmentFile::open(file, self.max_bytes)?;
        let mut previous = None;
        let mut has_gaps = false;
        while let Some((position, batch)) = segment.next_batch()? {
            write_batch(&batch, position, output)?;
            if !(self.deep_iteration || prints_data) {
                continue;
            }

            let invalid =
                |error| Failure::Failed(format!("the batch at position {position} is invalid: {error}"));
            for record in batch.records().map_err(invalid)? {
                let record = record.map_err(invalid)?;
                if let Some(before) = previous
                    && before + 1 != record.offset
                {
                    if !has_gaps {
                        has_gaps = true;
                        writeln!(streams::stderr(), "Non-consecutive offsets in {}", file.display())?;
                    }
                    writeln!(streams::stderr(), "  {before} is followed by {}", record.offset)?;
                }

                previous = Some(record.offset);

                let mut parts = vec!["|".to_owned()];
                if !self.skip_record_metadata {
                    parts.push(record_metadata(&batch, &record));
                    if batch.is_control() {
                        parts.push(control_record(&record)?);
                    }
                }
                if prints_data && !batch.is_control() {
                    let (key, value) = self.contents(&record)?;
                    parts.extend(key.map(|key| format!("key: {key}")));
                    parts.extend(value.map(|value| format!("payload: {value}")));
                }
                writeln!(output, "{}", if parts.len() > 1 { parts.join(" ") } else { String::new() })?;
            }
        }

        let rest = segment.rest_bytes();
        if rest > 0 && self.max_bytes.is_none() {
            let name = file.file_name().unwrap_or_default().display();
            writeln!(output, "Found {rest} invalid bytes at the end of {name}")?;
        }
        Ok(())
    }

    /// The texts of key and value.
    fn contents(&self, record: &RecordView) -> Result<(Option<String>, Option<String>), Failure> {
        let offset = record.offset;
        if self.cluster_metadata_decoder {
            return Ok((None, Some(metadata_record(record))));
        }
        let Some(internal) = self.internal() else {
            let read = |decoder: Option<ScalarDecoder>, bytes: &Option<Bytes>| {
                bytes.as_ref().map(|bytes| decoder.unwrap_or_default().read(bytes)).transpose()
            };
            return Ok((
                read(self.key_decoder_class, &record.key)?,
                read(self.value_decoder_class, &record.value)?,
            ));
        };

        let skipped = match internal.decode(record) {
            Ok(Some(Decoded::Known { kind, key, value })) => {
                let value =
                    value.map(|(version, data)| format!(r#"{{"version":"{version}","data":{data}}}"#));
                let key = format!(r#"{{"type":"{kind}","data":{key}}}"#);
                return Ok((Some(key), Some(value.unwrap_or_else(|| "<DELETE>".to_owned()))));
            }
            Ok(Some(Decoded::Unknown(kind))) => {
                format!("Unknown record type {kind} at offset {offset}, skipping.")
            }
            Err(reason) => format!("Error at offset {offset}, skipping. {reason}"),
            Ok(None) => {
                return Err(Failure::Failed(format!(
                    "Failed to decode message at offset {offset} using the specified decoder (message had a missing key)"
                )));
            }
        };
        Ok((Some(skipped), None))
    }
}

fn write_batch(batch: &BatchView, position: u64, output: Output<'_>) -> io::Result<()> {
    let codec = match batch.compression() {
        Some(Compression::None) => "none",
        Some(Compression::Gzip) => "gzip",
        Some(Compression::Snappy) => "snappy",
        Some(Compression::Lz4) => "lz4",
        Some(Compression::Zstd) => "zstd",
        None => "unknown",
    };

    writeln!(
        output,
        "baseOffset: {} lastOffset: {} count: {} baseSequence: {} lastSequence: {} producerId: {} producerEpoch: {} \
         partitionLeaderEpoch: {} isTransactional: {} isControl: {} deleteHorizonMs: {} position: {position} {}: {} size: {} \
         magic: 2 compresscodec: {codec} crc: {} isvalid: {}",
        batch.base_offset(),
        batch.last_offset(),
        batch.record_count(),
        batch.base_sequence(),
        batch.last_sequence(),
        batch.producer_id(),
        batch.producer_epoch(),
        batch.leader_epoch(),
        batch.is_transactional(),
        batch.is_control(),
        optional(batch.delete_horizon_ms()),
        time_type(batch),
        batch.max_timestamp(),
        batch.len(),
        batch.crc(),
        batch.crc_matches(),
    )
}

fn record_metadata(batch: &BatchView, record: &RecordView) -> String {
    let size = |bytes: &Option<Bytes>| {
        bytes.as_ref().map_or_else(|| "-1".to_owned(), |bytes| bytes.len().to_string())
    };
    let delta = i32::try_from(record.offset - batch.base_offset()).unwrap_or(0);
    let sequence = if batch.base_sequence() < 0 { -1 } else { add_sequence(batch.base_sequence(), delta) };
    let names: Vec<_> =
        record.headers().map(|(name, _)| String::from_utf8_lossy(&name).into_owned()).collect();
    format!(
        "offset: {} {}: {} keySize: {} valueSize: {} sequence: {sequence} headerKeys: [{}]",
        record.offset,
        time_type(batch),
        record.timestamp,
        size(&record.key),
        size(&record.value),
        names.join(","),
    )
}

fn control_record(record: &RecordView) -> Result<String, Failure> {
    let invalid = || Failure::Failed(format!("the control record at offset {} is invalid", record.offset));
    let key = record.key.clone().unwrap_or_default();
    let value = record.value.clone().unwrap_or_default();

    // Key and value begin with their version.
    let kind = key
        .get(2..)
        .and_then(<[u8]>::first_chunk)
        .map(|kind| i16::from_be_bytes(*kind))
        .ok_or_else(invalid)?;

    if matches!(kind, CONTROL_ABORT | CONTROL_COMMIT) {
        let epoch = value.get(2..).and_then(<[u8]>::first_chunk).map(|epoch| i32::from_be_bytes(*epoch));
        let marker = if kind == CONTROL_ABORT { "ABORT" } else { "COMMIT" };
        return Ok(format!("endTxnMarker: {marker} coordinatorEpoch: {}", epoch.ok_or_else(invalid)?));
    }
    match control::json_decoder(kind) {
        Some((label, decode)) => Ok(format!("{label} {}", decode(value, 0).map_err(|_| invalid())?)),
        None => Ok(format!("controlType: UNKNOWN({kind})")),
    }
}

fn metadata_record(record: &RecordView) -> String {
    let (decoded, version) = match Record::decode(record.value.clone().unwrap_or_default()) {
        Ok(decoded) => decoded,
        Err(error) => return format!("Error at {}, skipping. {error}", record.offset),
    };
    let (name, data) = decoded.json(version);
    let mut kind = String::new();
    for letter in name.chars() {
        if letter.is_ascii_uppercase() && !kind.is_empty() {
            kind.push('_');
        }
        kind.push(letter.to_ascii_uppercase());
    }
    format!(r#"{{"type":"{kind}","version":{version},"data":{data}}}"#)
}
