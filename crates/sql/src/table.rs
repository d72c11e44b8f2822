//! The result of a query, with an account of what it has read.

use std::fmt;
use std::io;
use std::ops::ControlFlow;

use serde::ser::Error as _;
use serde::{Serialize, Serializer};
use serde_json::value::RawValue;

use crate::engine::Sink;
use klamm_base::text::counted;
use klamm_base::types::{Offset, TimestampMs, datetime};

#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct ResultTable {
    /// Distinct names.
    pub columns: Vec<String>,
    pub rows: Vec<Vec<Cell>>,
    /// True if the result has more rows than the bounds allow.
    pub is_cut: bool,
    pub inputs: Vec<InputSummary>,
}

/// A value of a result. `Display` gives its text, without any escaping.
#[derive(Clone, Debug, PartialEq)]
pub enum Cell {
    Null,
    Boolean(bool),
    Integer(i64),
    Real(f64),
    /// An exact number, as JSON writes it.
    Decimal(String),
    Text(String),
    /// Valid JSON from `value`, `headers` or a field. It is serialized as such, not as a string.
    Json(String),
    /// Serialized as `{"hex": "00ff"}`, and displayed as `x'00ff'`.
    Blob(Vec<u8>),
}

/// The part of a topic that a query has read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct InputSummary {
    pub topic: String,
    /// Number of partitions that were selected.
    pub partitions: usize,
    /// Number of partitions that the topic has.
    pub partition_count: usize,
    pub since_ms: Option<TimestampMs>,
    pub records: u64,
    /// Size of the keys, values and headers.
    pub bytes: u64,
    /// Set if the limit on bytes ended the reading.
    pub cut: Option<Cut>,
    /// Offsets that were not read because they follow the start of an open transaction.
    pub pending: u64,
    /// Offsets that were deleted after the query began, and before their partition was read.
    pub expired: u64,
    /// Compacted partitions that kept growing, so that keys may be missing.
    pub unsettled: u64,
    /// Keys and values that the query uses, but that are neither text nor decoded by a schema.
    pub undecoded: u64,
    /// Position of the first of those, and the reason.
    pub first_undecoded: Option<String>,
    /// Values that are text, but not JSON.
    pub plain_text: u64,
    /// Records that the table of the newest records lacks because they have no key.
    pub keyless: u64,
    /// Names and values that may not mean what the user expects. The first input also has those of no single topic.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub doubts: Vec<String>,
}

/// The first record that was not read. Partitions are read in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Cut {
    /// The limit.
    pub bytes: u64,
    pub partition: i32,
    pub offset: Offset,
}

impl Cell {
    pub fn is_number(&self) -> bool {
        matches!(self, Self::Integer(_) | Self::Real(_) | Self::Decimal(_))
    }

    /// Memory that it takes.
    pub(crate) fn size(&self) -> usize {
        size_of::<Self>()
            + match self {
                Self::Null | Self::Boolean(_) | Self::Integer(_) | Self::Real(_) => 0,
                Self::Text(text) | Self::Json(text) | Self::Decimal(text) => text.len(),
                Self::Blob(bytes) => bytes.len(),
            }
    }
}

impl fmt::Display for Cell {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("NULL"),
            Self::Boolean(value) => write!(f, "{value}"),
            Self::Integer(number) => write!(f, "{number}"),
            Self::Real(number) => write!(f, "{number:?}"),
            Self::Text(text) | Self::Json(text) | Self::Decimal(text) => f.write_str(text),
            Self::Blob(bytes) => write!(f, "x'{}'", hex::encode(bytes)),
        }
    }
}

impl Serialize for Cell {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Null => serializer.serialize_none(),
            Self::Boolean(value) => serializer.serialize_bool(*value),
            Self::Integer(number) => serializer.serialize_i64(*number),
            Self::Real(number) if number.is_finite() => serializer.serialize_f64(*number),
            // JSON has no infinity, and null would hide it.
            Self::Real(_) => serializer.collect_str(self),
            Self::Text(text) => serializer.serialize_str(text),
            // Line breaks in JSON can only be whitespace.
            Self::Json(json) | Self::Decimal(json) => RawValue::from_string(json.replace(['\n', '\r'], " "))
                .map_err(S::Error::custom)?
                .serialize(serializer),
            Self::Blob(bytes) => serializer.collect_map([("hex", hex::encode(bytes))]),
        }
    }
}

impl InputSummary {
    /// One line that says what was read.
    pub fn summary(&self) -> String {
        let Self { topic, partitions, partition_count, .. } = self;
        let records = counted(self.records, "record");
        let bytes = counted(self.bytes, "byte");
        let selected = if partitions < partition_count { format!("{partitions} of ") } else { String::new() };
        let all = counted(*partition_count as u64, "partition");
        let since =
            self.since_ms.map(|ms| format!(" since {}", datetime::format_iso(ms))).unwrap_or_default();
        format!("{topic}: read {records} ({bytes}) from {selected}{all}{since}")
    }

    /// False if records were left out or not decoded.
    pub fn is_complete(&self) -> bool {
        self.cut.is_none() && [self.pending, self.expired, self.unsettled, self.undecoded] == [0; 4]
    }

    /// A line for each reason why the result may not be what the user expects.
    pub fn warnings(&self) -> Vec<String> {
        let topic = &self.topic;
        let mut warnings = Vec::new();

        if let Some(Cut { bytes, partition, offset }) = self.cut {
            warnings.push(format!(
"{topic}: the input is incomplete: the limit of {bytes} bytes ended it at partition {partition}, offset {offset}"
));
        }
        if let Some(first) = &self.first_undecoded {
            let count = self.undecoded;
            warnings.push(format!(
"{topic}: keys or values not decoded: {count}. Such a key is a blob or NULL, and such a value NULL. First, {first}"
));
        }

        let counts = [
            (self.pending, "offsets not read", "They follow the start of a transaction that is still open"),
            (self.expired, "offsets not read", "They were deleted before their partition was read"),
            (
                self.unsettled,
                "compacted partitions that kept growing",
                "Keys that compaction replaced meanwhile are missing: to be sure, pause the producers",
            ),
            (
                self.plain_text,
                "values that are not JSON",
                "They are JSON strings in value, and plain in value_text",
            ),
            (self.keyless, "records without a key", "They are not among the latest records"),
        ];
        for (count, subject, effect) in counts {
            if count > 0 {
                warnings.push(format!("{topic}: {subject}: {count}. {effect}"));
            }
        }

        warnings.extend(self.doubts.iter().cloned());
        warnings
    }
}

/// Collects rows up to a number and a size.
pub(crate) struct Collector {
    table: ResultTable,
    rows_max: usize,
    bytes_left: usize,
}

impl Collector {
    pub fn new(rows_max: usize, bytes_max: usize) -> Self {
        Self { table: ResultTable::default(), rows_max, bytes_left: bytes_max }
    }

    pub fn into_table(self, inputs: Vec<InputSummary>) -> ResultTable {
        ResultTable { inputs, ..self.table }
    }
}

impl Sink for Collector {
    fn begin(&mut self, columns: Vec<String>) -> io::Result<()> {
        self.table.columns = columns;
        Ok(())
    }

    fn row(&mut self, row: Vec<Cell>) -> io::Result<ControlFlow<()>> {
        let left = self.bytes_left.checked_sub(row.iter().map(Cell::size).sum());
        let Some(left) = left.filter(|_| self.table.rows.len() < self.rows_max) else {
            self.table.is_cut = true;
            return Ok(ControlFlow::Break(()));
        };
        self.bytes_left = left;
        self.table.rows.push(row);
        Ok(ControlFlow::Continue(()))
    }
}
